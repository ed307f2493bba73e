/* hosted_dead_letter.h: sends what a consumer emits for its dead letters and redrives, and receives the
 * redriven messages of a stream.
 *
 * The consumer's leader may not be the stream's. A redriven message therefore travels to the stream's leader
 * on $JSC.REDRIVE.<account>.<stream> in the system account, where no client of the account can publish. Its
 * PubAck returns in the stream's own account.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_HOSTED_DEAD_LETTER_H
#define JETSTREAM_NODE_HOSTED_DEAD_LETTER_H

#include "jetstream/node/hosted/hosted_consumer.h"
#include "jetstream/node/hosted/hosted_stream.h"

/* Implements consumer_sink.dead_letter. `inbox` is the consumer's subscription for the replies, whose last
 * token is a wildcard; it may be empty for a check or a reply. */
enum consumer_verdict hosted_dead_letter_send(struct hosted_consumer *, const struct consumer_message *,
                                              slice inbox);
/* Subscribes the stream's queue to its redriven messages with `tag` while it leads a group, and unsubscribes
 * it otherwise. Returns false on allocation failure. */
bool hosted_redrive_listen(struct hosted_stream *, bool leads, uint32_t tag);
/* Takes a message of that subscription. The result is that of stream_redrive. */
bool hosted_redrive_take(struct hosted_stream *, const struct stream_message *, int64_t now);

#endif
