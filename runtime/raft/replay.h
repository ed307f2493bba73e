/* replay.h: at a start, writes a group's part of the storage's journal into the group's files, before they
 * are read.
 *
 * For each sync, the journal records where a block was cut and which bytes it got since (log_extents.h), and
 * then the promise. Replaying these in order restores the files to their state at the last sync, or a later
 * one. Entries in the file after the journal's last append are kept, because receipts may have committed
 * them. Opening the log later drops any that are torn or out of order. Then fsynced copies replace the files,
 * and the group's journal entries are cancelled. The calls block on the owner's thread. They return 0 or
 * -errno, and can be repeated after a failure.
 *
 * Tests: test_raft_journal */
#ifndef RAFT_REPLAY_H
#define RAFT_REPLAY_H

#include "raft/files.h"
#include "store/storage_job.h"

/* Replays the group's journal entries. After a clean stop there are none. */
int raft_replay(struct raft_files *files, struct storage_port *port);
/* Syncs into the group's files what this process has put into the journal for them, and voids it there.
 * Needed after raft_replay when a directory is opened a second time, because opening may rewrite the files.
 */
int raft_settle_journal(const struct raft_files *files, struct storage_port *port);

#endif
