/* log_reader.h: reads the snapshot and the entries of a group that is not open, committed or not.
 *
 * The caller has replayed the journal (replay.h). The log is cut at its first damaged entry, as at a start.
 * The calls block, and one thread may use a reader at a time. Results are 0 or -errno; -EBADMSG is damage. */
#ifndef RAFT_LOG_READER_H
#define RAFT_LOG_READER_H

#include "raft/files.h"
#include "raft/log.h"
#include "raft/wire.h"

struct raft_log_reader {
    /* The snapshot's index is 0 if there is none. Its peers are not kept. */
    struct raft_snapshot_file snapshot;
    struct raft_log *log;
    bool damaged;
    /* The result of raft_log_reader_next, without membership changes. It is valid until the next call. */
    uint64_t index;
    struct raft_wire_entries entries;
    size_t count;
};

/* Opens the group in `dir`. `keys` may be NULL. Close the reader after a failure too. */
int raft_log_reader_open(struct raft_log_reader *, struct disk *, const char *dir, slice group,
                         const struct raft_log_keys *keys);
static inline bool raft_log_reader_has_next(const struct raft_log_reader *r)
{
    return r->index < r->log->last;
}
int raft_log_reader_next(struct raft_log_reader *);
void raft_log_reader_close(struct raft_log_reader *);

#endif
