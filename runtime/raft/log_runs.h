/* log_runs.h: the changes to a log's blocks since the last sync, in the form in which the journal records
 * them.
 *
 * A run says that the block was cut (or ended) at `at`, and has got these bytes since. A block has several
 * consecutive runs if they do not fit one buffer. Replaying the runs of all syncs in order restores the
 * blocks to their state at the last sync (replay.h). Owner: the log's thread. Runs that were handed to the
 * storage are read-only. */
#ifndef RAFT_LOG_RUNS_H
#define RAFT_LOG_RUNS_H

#include "store/format/bytes.h"
#include "store/storage_job.h"

struct log_run {
    struct storage_file *file; /* The run holds a reference to the file. */
    uint32_t block;
    uint64_t at;
    struct byte_buf bytes;
};

struct log_runs {
    struct log_run *runs;
    size_t count, cap;
};

/* Returns the buffer to which the caller appends the block's bytes from `at` on. It has room for `size`
 * bytes. Returns NULL on allocation failure. */
struct byte_buf *log_runs_tail(struct log_runs *r, struct storage_file *file, uint32_t block, uint64_t at,
                               size_t size);
/* Records that the block was cut to `size`, as a last run without bytes. Returns 0 or -ENOMEM. */
int log_runs_cut(struct log_runs *r, struct storage_file *file, uint32_t block, uint64_t size);
/* Moves all runs of `from` to the end of `to`. Calls no function of the storage. Returns false, and changes
 * nothing, on allocation failure. */
bool log_runs_move(struct log_runs *to, struct log_runs *from);
/* Removes all runs of a block that was deleted. */
void log_runs_drop(struct log_runs *r, uint32_t block);
/* Removes all runs, and keeps small buffers for reuse. */
void log_runs_clear(struct log_runs *r);
void log_runs_free(struct log_runs *r);

#endif
