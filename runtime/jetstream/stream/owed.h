/* owed.h: the replies that a replicated stream's leader owes until its proposals are committed.
 *
 * A publisher whose message is in flight when the leadership ends gets an error which says that the result is
 * unknown. The loser of a compare-and-set gets error 10071 after the winner's write is committed, as it does
 * with one replica.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_OWED_H
#define JETSTREAM_STREAM_OWED_H

#include "jetstream/stream/stream.h"

struct incoming;

/* Replies to a publish with error 10008, also if the stream does not lead. Unless the result is `unknown`,
 * the message is not stored. */
void stream_reply_unavailable(struct stream *, const struct stream_message *, bool unknown);

/* Drops the open atomic batches, and passes their messages to `keep` for the next leader. That leader refuses
 * a batch as incomplete if one of its messages is missing. */
void stream_yield_batches(struct stream *, void (*keep)(void *ctx, const struct stream_message *), void *ctx);

/* ---- for the stream's own files ---- */

/* Records the reply subject of the latest proposal. After an allocation failure, the publisher gets a reply
 * only if the proposal is committed. */
void owed_note_proposal(struct stream *, slice reply);
/* Postpones the refusal of a message that conflicts with a write in flight. In an atomic batch, `reply` is
 * that of the commit. Returns false if the caller must send the refusal: for any other cause, beyond 64 MiB,
 * and on allocation failure. */
bool owed_postpone_refusal(const struct incoming *, slice reply);
/* Sends the refusals that are due. `ends` means that the leadership is ending, and then every waiting
 * publisher gets a reply. */
void owed_settle(struct stream *, bool ends);

#endif
