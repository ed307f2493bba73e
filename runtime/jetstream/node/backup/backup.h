/* backup.h: sends backups of streams. store/backup.h defines their bytes, and requests/restore.c receives
 * them.
 *
 * Tests: client_js_backup, test_restored_origins, test_uncommitted */
#ifndef JETSTREAM_NODE_BACKUP_H
#define JETSTREAM_NODE_BACKUP_H

#include "jetstream/node/hosted/hosted_stream.h"

/* ==== snapshot.c: sends a backup of a stream to a client ($JS.API.STREAM.SNAPSHOT;
 * docs/spec/jetstream-api.md, section 12). This has nothing to do with a Raft snapshot.
 *
 * The stream's loop encodes one bounded step in each turn and sends it in chunks. At most the request's
 * window is unacknowledged. The transfer fails after five seconds without an ack. A snapshot frees itself at
 * its end.
 *
 * Owner thread: the stream's loop, unless a function names another. */

/* Prepares a backup of an open stream and its consumers as they are now, but sends nothing yet. Takes
 * ownership of `elsewhere`, the consumers that other servers may lead; the backup fails if any of their
 * states stays unknown. A request without a deliver subject only takes or releases a lease (lease.h). On
 * failure it returns false and fills in the js_failure. */
bool js_snapshot_begin(struct hosted_stream *, const struct js_task *, struct js_saved_consumer *elsewhere,
                       struct js_failure *);
/* Lets the oldest prepared snapshot send its chunks. Call it after the reply to its request was sent. */
void js_snapshot_start_sending(struct hosted_stream *, const struct js_args *none);
/* Fails all snapshots of a stream that is closing, notifies their receivers, and ends its leases. */
void js_snapshots_end(struct hosted_stream *);

#endif
