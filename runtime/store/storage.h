/* storage.h: makes writes durable, many at a time (group commit).
 *
 * Stores hand over extents of bytes for their blocks, and edits of their small files (storage_edit.h). The
 * storage writes all waiting jobs as one *group*, syncs once, and completes them in order of submission,
 * except that pure appends come first. The next group collects meanwhile. A group is written to its files and
 * to the shared journal. Only the journal is synced, and the files follow in the background. A large write
 * syncs its own file instead. A crash leaves what was acknowledged in the files or in the journal:
 * storage_open repeats the edits, and file_store_open puts journalled bytes back into the blocks.
 *
 * Threads. storage_run is called by one thread at a time (a storage thread, or the only thread there is).
 * With `wake_bulk` a second thread calls storage_run_bulk. That *bulk thread* does the large writes and the
 * fsyncs for which no reply waits, so that they never delay a group. Each shard has a port: what it submits
 * completes on it, when the shard calls storage_poll. `wake` tells the storage thread that there is work,
 * `notify` tells the shard that completions wait; both may be called from any thread and do nothing but
 * signal. Without a wake hook the storage works inline: storage_submit runs the group itself and storage_poll
 * has its completions at once (tests, simulators, tools).
 *
 * Memory handed over stays untouched until the completion. Errors are -errno. */
#ifndef STORE_STORAGE_H
#define STORE_STORAGE_H

#include "base/disk.h"

struct env;
struct misfits;
struct storage;
struct storage_port;
struct storage_run;

/* What the start has learned about the origin of the files. Each value includes those before it. */
enum storage_origin {
    STORAGE_IN_PLACE, /* A stop or a crash may have left them. */
    STORAGE_IN_DOUBT, /* They may be a copy: some lack writes, or they have moved without a clean stop. */
    STORAGE_COPIED,   /* They were copied while a server ran, and so are of different ages. */
};

/* The files that somebody else may have written without an fsync. storage_open fsyncs them. */
enum storage_inherited {
    INHERITED_NONE,
    INHERITED_SINCE_STOP,    /* those whose ctime is after `synced_ns` */
    INHERITED_SINCE_JOURNAL, /* those whose ctime is after the last write of the journal */
    INHERITED_ALL,
};

struct storage_options {
    struct disk *disk;
    const char *dir;        /* folder of the journal; created when missing */
    unsigned journal_above; /* A group of up to so many blocks syncs those, and not the journal. */
    uint64_t journal_bytes; /* size at which a journal segment is retired; 0: 64 MiB */
    bool ahead;         /* write a segment's space before it is needed, when there is nothing else to do */
    bool parallel;      /* short-lived threads may help with many fsyncs, and a group may wait (gather.h) */
    unsigned syncs_max; /* the most fsyncs that those threads and their caller have in flight; 0: 33 */
    bool dry_run;       /* the disk keeps its changes in memory, so a start need not copy the journal */
    bool keeps_room;    /* keep a headroom and a reserve on the disk (storage_space.c) */
    /* A file below `dir` that any other server deletes when it starts, or NULL. Without that file a start
     * skips the edits of the directories that another server has changed (storage_foreign.c). */
    const char *witness;
    /* A file below `dir` for the edits that a start cannot repeat (storage_hold.h). With NULL such a start
     * fails. */
    const char *holds;
    /* If set, a start compares the journal with the files (journal_fit.h). Before it skips anything, it calls
     * this with the misfits and the size of the journal. The function creates a directory for a copy of the
     * journal and writes its path, or leaves `dir` empty if no copy is wanted. Returns 0 or -errno. */
    int (*set_aside)(void *ctx, const struct misfits *, uint64_t bytes, char dir[DISK_PATH_MAX]);
    /* If set, a start calls this for a directory that the journal removes, if it has a meta.inf and is not
     * the one that was deleted. `path` is as the journal names it. The function moves the directory away, and
     * returns 0 or -errno. */
    int (*keep_directory)(void *ctx, slice path);
    void *set_aside_ctx; /* of both */
    enum storage_inherited inherited;
    int64_t synced_ns;            /* with INHERITED_SINCE_STOP */
    uint64_t last_generation;     /* 0, or a generation of the journal that an earlier process has used */
    enum storage_origin origin;   /* what the caller knows already */
    struct env *env;              /* its wall clock dates the edits for that check; may be NULL */
    void (*wake)(void *ctx);      /* NULL: inline */
    void (*wake_bulk)(void *ctx); /* NULL: storage_run does all */
    void *wake_ctx;
    /* [any thread] Logs a warning, such as the failure of a detached job. May be NULL. */
    void (*warn)(void *ctx, const char *line);
    void *warn_ctx;
    void (*help)(
        void *ctx); /* called instead of blocking when a store must wait for its job: where there is but one
                       thread, it calls storage_run. NULL: there is a storage thread, wait for it */
};

/* Opens the journal. If a crash has left one, this repeats its edits, and keeps the bytes of blocks for the
 * stores to claim. */
int storage_open(const struct storage_options *, struct storage **out);
/* Creates the first segment before any job needs it. An earlier release refuses the store from then on, until
 * storage_close. Call it before the first job. Returns false after a failure, and the first job tries again.
 */
bool storage_begin(struct storage *);
/* Returns the last generation of the journal that was used. No other thread may be using the storage. */
uint64_t storage_generation(const struct storage *);

/* [any] */
enum storage_origin storage_origin(const struct storage *);

/* The caller must have completed every job that is not detached. Runs the detached jobs, syncs all files that
 * lag behind the journal, removes the journal, and frees the storage. */
int storage_close(struct storage *);

/* [any] Measures the free space, and takes or releases the reserve. Returns the bytes above the headroom.
 * Call it when taking much space, after a failed write, and before a change that frees space. */
uint64_t storage_check_space(struct storage *);
/* [any] Returns true if the last measurement was near the headroom. */
bool storage_is_scarce(const struct storage *);
/* [any] Returns true if so many bytes of new messages leave the headroom free. */
bool storage_has_room(struct storage *, uint64_t bytes);

/* A port for one shard. */
struct storage_port *storage_port_new(struct storage *, void (*notify)(void *ctx), void *ctx);
void storage_port_free(struct storage_port *);
/* [owner of the port] Deliver the completions that wait: how many there were. */
size_t storage_poll(struct storage_port *);

/* [owner of the port] The jobs that the port submits between these two calls wake the storage thread once, at
 * the end, so that they share a group. */
void storage_plug(struct storage_port *);
void storage_unplug(struct storage_port *);

/* [storage thread] Work off one group: true when there was one. */
bool storage_run(struct storage *);
/* [second storage thread] Work off one job: true when there was one. */
bool storage_run_bulk(struct storage *);
/* [any] Ends the writing ahead for good, so that a storage thread that is to be joined runs out of work. */
void storage_stop_growing(struct storage *);

#endif
