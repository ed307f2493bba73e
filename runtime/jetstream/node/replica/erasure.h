/* erasure.h: delays the reply to an erase until the message's bytes have left the disks.
 *
 * The store overwrites the record itself. The Raft log and the journal have copies, which a *round* removes:
 * it compacts the log, and then drops the journal segments. One round covers all erases made before it.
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

/* Takes over the waiter of a successful erase, and returns it to the API loop when the reply is due. */
void erasure_hold_reply(struct hosted_stream *, struct js_waiter *);
/* Starts to clean the log and the journal if there is a new erase. Call it after each turn of the group. */
void erasure_check_log_for_new_erases(struct hosted_stream *);
/* Records up to which log index a follower has done its erases. `report` has ERASURE_REPORT_LEN bytes. */
void erasure_on_report(struct hosted_stream *, slice report);
/* Abandons the unfinished erases of a stream that closes. Its waiting clients get no reply. */
void erasure_free_stream_state(struct hosted_stream *);

#endif
