/* owed.h: the replies that a replicated stream's leader owes until its proposals are committed.
 *
 * A publisher whose message is in flight when the lead ends gets an error which says that the result is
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

/* Drops the open atomic batches, and passes their messages to `keep` for the next leader. A batch of which
 * that lacks a message is refused as incomplete. */
void stream_yield_batches(struct stream *, void (*keep)(void *ctx, const struct stream_message *), void *ctx);

/* ---- for the stream's own files ---- */

/* Notes the publisher of the latest proposal. On allocation failure it gets a reply only after a commit. */
void owed_note_proposal(struct stream *, slice reply);
/* Postpones the refusal of a message that has met a write in flight. In an atomic batch, `reply` is that of
 * the commit. Returns false if the caller must send the refusal: for any other cause, beyond 64 MiB, and on
 * allocation failure. */
bool owed_postpone_refusal(const struct incoming *, slice reply);
/* Sends the refusals that are due. If the lead `ends`, it replies to every publisher. */
void owed_settle(struct stream *, bool ends);

#endif
