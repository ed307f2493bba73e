/* run_marks.h: records whether a server runs on the store, and which files its last clean stop has left.
 *
 *   ROOT_STAGING/running   exists from a start to its clean stop, and has the run's first journal generation
 *   ROOT_STAGING/stopped   has the last generation of the last clean stop, and lists the store's files
 *   ROOT_STAGING/marked    has the ctime of the later of the two, which a copy changes
 *
 * A server removes `running` durably before it writes `stopped`, and its next run has a later generation. So
 * a `stopped` that is no older than `running` proves two copies in one directory: one of the running server,
 * and over it one of the stopped server, which has deleted nothing. The files that are not listed are then
 * *leftovers* of the first copy, such as its journal.
 *
 * The marks only add proof, so they are written without an fsync, and a damaged one counts as absent. Their
 * names lack ROOT_OWN_PREFIX. So the Go server and release 0.4.0 delete them, and they cannot go stale there.
 * root.h says who may call these functions. */
#ifndef JETSTREAM_DIRECTORY_RUN_MARKS_H
#define JETSTREAM_DIRECTORY_RUN_MARKS_H

#include "jetstream/directory/root.h"

struct run_marks {
    bool is_running, is_stopped; /* The mark exists and is intact. */
    uint64_t running, stopped;   /* The journal generations that the two marks record. */
    bool has_moved; /* `running` was written in a directory with another inode, so it is a copy. */
    /* The ctime of `running`, or else of `stopped`. It is 0 unless that file is known not to have been
     * copied. */
    int64_t original_ns;
    struct byte_buf files; /* The list of files that the `stopped` mark contains. */
};

static inline bool run_marks_prove_two_copies(const struct run_marks *m)
{
    return m->is_running && m->is_stopped && m->stopped >= m->running;
}

/* Returns true for the name of a mark in ROOT_STAGING. */
bool run_mark_is_named(const char *name);

/* The caller frees `files` in any case. */
enum store_rc run_marks_read(const struct store_root *, struct run_marks *);
enum store_rc run_mark_running(const struct store_root *, uint64_t generation);
/* Removes `running`, and fsyncs that. */
enum store_rc run_mark_not_running(const struct store_root *);
/* Writes the `stopped` file, which lists the store's files and costs a stat for each. No thread may be
 * changing the files. A large directory is walked by up to `threads` threads. */
enum store_rc run_mark_stopped(const struct store_root *, uint64_t generation, unsigned threads);

/* The paths of leftovers below the root, each followed by a NUL. A directory stands for all that it holds. */
struct leftovers {
    struct byte_buf paths;
    size_t count;
    uint64_t bytes;
};

/* Sets *is_overlaid if the marks prove two copies, and each listed file is there with its size. Only then
 * does it collect the leftovers. The caller frees `paths` in any case. */
enum store_rc run_marks_find_leftovers(const struct store_root *, const struct run_marks *, bool *is_overlaid,
                                       struct leftovers *);

#endif
