/* apply_logs.h: brings the replicas of a stopped member up to the ends of their Raft logs.
 *
 * After a crash only those logs have the latest messages and acks, so this must precede change_to_single. The
 * member's meta log says which log belongs to which replica. The rules of changes.h apply. */
#ifndef JETSTREAM_ASSIGNMENTS_APPLY_LOGS_H
#define JETSTREAM_ASSIGNMENTS_APPLY_LOGS_H

#include "jetstream/directory/changes.h"

/* Applies each Raft log to its replica. Fails on a disk error, on allocation failure, or if a tiered stream
 * has unapplied entries. A damaged log is only reported to `warn`, so that it does not prevent a recovery. */
bool apply_logs(struct store_change *, void (*warn)(void *ctx, const char *line), void *ctx);

#endif
