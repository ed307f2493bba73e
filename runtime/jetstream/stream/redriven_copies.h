/* redriven_copies.h: the dead letters that a redrive has stored again, each for one consumer.
 *
 * Such a *copy* is hidden from other consumers, and from requests for the last message of a subject. A
 * FACT_REDRIVEN names its consumer and subject, so that counts and retention need not read it. A work queue
 * has no such facts, because a copy is an ordinary job there.
 *
 * Owner thread: the stream's. The facts are part of the stream's history. Private to this directory. */
#ifndef JETSTREAM_STREAM_REDRIVEN_COPIES_H
#define JETSTREAM_STREAM_REDRIVEN_COPIES_H

#include "jetstream/stream/facts.h"
#include "jetstream/stream/stream.h"

struct incoming;

/* Records a FACT_REDRIVEN if the message is a redriven one. Returns false on allocation failure. */
bool record_fact_for_redriven_copy(struct incoming *);
/* Returns the name of the consumer for which message `seq` was redriven, or an empty slice if it was not. */
slice redriven_copy_get_consumer_name(const struct stream *, uint64_t seq);
/* Calls the function for each redriven message in first..last, as consumer_stream.each_copy describes. */
bool redriven_copies_each(void *stream, uint64_t first, uint64_t last, consumer_copy_fn *, void *ctx);
bool redriven_copy_fact_is_obsolete(struct stream *, const struct fact *);
/* Works like store_load_last, as if the stream had no redriven messages. */
enum store_rc load_last_msg_skipping_redriven(struct stream *, slice filter, struct store_msg *);
/* Works like store_last_msgs, as if the stream had no redriven messages. */
enum store_rc list_last_msgs_skipping_redriven(struct stream *, struct store_filter, uint64_t min_seq,
                                               uint64_t max_seq, size_t allowed, store_msg_fn fn, void *ctx,
                                               uint64_t *total);

#endif
