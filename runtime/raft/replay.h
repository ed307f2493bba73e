/* replay.h: at a start: what the storage's journal has of a group goes into its files, before they are read.
 *
 * The journal tells, sync by sync, where a block was cut and what it got since (log_runs.h), and the promise
 * behind that. Played in order this makes the files what they were at the last sync, or later. Unless the
 * last run is a cut, its block keeps what follows that run: receipts may have committed those entries, and
 * opening the log cuts off what is torn or does not continue it. Then copies
 * that are synced take their places, and the journal's part is void. Blocks on the owner's thread; 0 or
 * -errno, after which all can be tried again. */
#ifndef RAFT_REPLAY_H
#define RAFT_REPLAY_H

#include "raft/files.h"
#include "store/storage_job.h"

/* Nothing to do when the last stop was clean. */
int raft_replay(struct raft_files *files, struct storage_port *port);
/* Syncs into the group's files what this process has put into the journal for them, and voids it there.
 * Needed after raft_replay when a directory is opened a second time, because opening may rewrite the files.
 */
int raft_settle_journal(const struct raft_files *files, struct storage_port *port);

#endif
