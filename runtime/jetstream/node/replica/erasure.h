/* erasure.h: delays the reply to an erase until the message's bytes have left the disks.
 *
 * The store overwrites the record itself. The Raft log and the journal have copies, which a *round* removes:
 * it compacts the log, and then drops the journal segments. All erases that precede a round share it.
 *
 * Each replica runs its own rounds. A follower reports the log index of its last erase to the leader, on the
 * subject of ReadIndex requests: its ID and the index, eight bytes each. The leader replies to the client
 * when its own round has ended and every running replica has reported. After three seconds it stops waiting
 * for the reports, and logs a warning.
 * Snapshots carry the erase until every member has reported it (group_log/stream_group_erases.c).
 *
 * A stream without replicas uses the same rounds. Owner thread: the stream's loop.
 *
 * Tests: test_guards, test_few_descriptors */
#ifndef JETSTREAM_NODE_ERASURE_H
#define JETSTREAM_NODE_ERASURE_H

#include "jetstream/node/core/waiter.h"

enum { ERASURE_REPORT_LEN = 16 };

/* Takes the waiter of an erase that has just succeeded, and returns it to the API loop later. */
void erasure_hold_reply(struct hosted_stream *, struct js_waiter *);
/* Purges the log and the journal after each new erase. Call it after each turn of the replica's group. */
void erasure_check_log_for_new_erases(struct hosted_stream *);
/* Records a follower's report, which has ERASURE_REPORT_LEN bytes. */
void erasure_on_report(struct hosted_stream *, slice report);
/* Abandons the unfinished erases of a stream that closes. Its waiting clients get no reply. */
void erasure_close(struct hosted_stream *);

#endif
