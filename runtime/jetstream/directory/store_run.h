/* store_run.h: begins and ends a process's use of a store directory, which may be a copy of a running one.
 *
 *   store_run_prepare   sets aside the leftovers of an earlier copy (run_marks.h)
 *   storage_open        with store_run_options: sets aside a journal that does not fit (store/journal_fit.h)
 *                       and a directory that was put back, and fsyncs the files that midge has not written
 *   store_run_begin     marks a server as running
 *   store_run_end       closes the storage, and lists the files
 *
 * After a crash in any step, the next start repeats it. root.h says who may call these functions. */
#ifndef JETSTREAM_DIRECTORY_STORE_RUN_H
#define JETSTREAM_DIRECTORY_STORE_RUN_H

#include "jetstream/directory/root.h"
#include "store/storage.h"

enum copy_finding_kind {
    COPY_LEFTOVER,       /* A file or directory remains from an earlier copy, and nothing is lost. */
    COPY_JOURNAL_BEHIND, /* Files are later than the journal, or of an unknown time. */
    COPY_JOURNAL_AHEAD,  /* Files lack writes that the journal relies on. */
};

struct copy_finding {
    enum copy_finding_kind kind;
    slice path;       /* below the root; empty if it concerns the whole store */
    const char *text; /* the end of a sentence that begins with the path, or with "The store" */
};

/* The struct must not move in memory until storage_open has returned. */
struct store_run {
    /* The caller sets these fields, and zeroes the rest. `root` needs no storage. */
    const struct store_root *root;
    int64_t now;
    /* Gets each finding, which is valid during the call. If it is NULL, `warn` gets the first few. */
    void (*found)(void *ctx, const struct copy_finding *);
    void (*warn)(void *ctx, const char *line); /* may be NULL */
    void *ctx;
    unsigned threads; /* How many threads may list the store's files at shutdown; 0 means only the caller. */
    bool is_dry;      /* The disk keeps its changes in memory, so the journal is not copied. */

    uint64_t last_generation;
    enum storage_origin origin;
    enum storage_inherited inherited;
    int64_t synced_ns;
    size_t findings;
};

enum store_rc store_run_prepare(struct store_run *);
/* Sets the options that storage_open needs for this root. */
void store_run_options(struct store_run *, struct storage_options *);
/* Call it after storage_begin has succeeded, and after the owner is recorded. */
void store_run_begin(struct store_run *, const struct storage *);
/* Closes the storage, and returns the result of that. With `lists`, it records the clean stop. */
int store_run_end(struct store_run *, struct storage *, bool lists);

#endif
