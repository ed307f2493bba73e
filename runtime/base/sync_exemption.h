/* sync_exemption.h: the only occasions on which a worker loop may wait for an fsync.
 *
 * Such a wait stops every stream of the loop. In the simulator and in checked builds, a worker therefore
 * aborts the process at blocking_sync (blocking.h), unless a function on its stack has declared an exemption.
 * docs/internals/storage.md says what each costs. New code gives its fsyncs to the storage or to a job.
 *
 * The exemption is thread-local. */
#ifndef BASE_SYNC_EXEMPTION_H
#define BASE_SYNC_EXEMPTION_H

enum sync_exemption {
    SYNC_NOT_EXEMPT,
    SYNC_FOR_LIFECYCLE, /* a store or Raft group is opened, closed, moved, restored or scaled */
    SYNC_FOR_REPAIR,    /* a write has failed, a file is damaged, or a replica has diverged */
    SYNC_FOR_REQUEST,   /* a tiered stream is updated or deleted, or an update scales a stream */
    SYNC_FOR_BACKLOG,   /* a stream's writers are ahead of the disk */
    SYNC_FOR_REWRITE,   /* a block or its key has to be written, and no job could do it */
    SYNC_FOR_SNAPSHOT,  /* a Raft group cannot go on without a snapshot */
    SYNC_FOR_META,      /* the meta group saves its peers or a key, which a start reads before the journal */
};

/* Exempts the calling thread until the end of the enclosing block. */
#define BLOCKING_EXEMPT(why)                                                                         \
    __attribute__((cleanup(sync_exemption_end), unused)) const enum sync_exemption outer_exemption = \
        sync_exemption_begin(why)

/* Returns the calling thread's outermost exemption. */
enum sync_exemption sync_exemption_current(void);

/* Only BLOCKING_EXEMPT calls these. */
enum sync_exemption sync_exemption_begin(enum sync_exemption why);
void sync_exemption_end(const enum sync_exemption *outer);

#endif
