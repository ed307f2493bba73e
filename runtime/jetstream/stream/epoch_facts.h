/* epoch_facts.h: keeps a replicated stream's epochs (consumer/epochs.h) among its facts, so that its log and
 * its snapshots carry them. Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_EPOCH_FACTS_H
#define JETSTREAM_STREAM_EPOCH_FACTS_H

#include "jetstream/consumer/epochs.h"
#include "jetstream/stream/history.h"

/* Returns the epochs, whose `log_term` the replica keeps up to date. */
struct stream_epochs *stream_epochs(struct stream *);
/* Forgets all epochs, when the stream joins the Raft group of that name, or leaves one if the name is empty.
 */
void stream_epochs_reset(struct stream *, slice group);
/* [leader] Proposes a stream epoch (consumer/epochs.h) if the Raft term has jumped by more than
 * RAFT_TERM_LEAP, or if runs_recorded_before_first_epoch says so. Call it before the term's first message,
 * with a log index of that term. If the proposal fails, the next leader repeats it. */
void stream_epochs_begin(struct stream *, uint64_t term, uint64_t index);
/* Updates the epochs from a fact, and ignores facts of other kinds. A new epoch wakes the consumers. */
void stream_epochs_apply_fact(struct stream *, const struct fact *);
/* Updates the epochs from the encoded facts that stream_facts_write has produced. */
void stream_epochs_read(struct stream *, slice facts);

#endif
