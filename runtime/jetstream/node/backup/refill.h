/* refill.h: loads a restored stream or consumer with memory storage from the files of its backup.
 *
 * A restore always unpacks to disk, into the directory that the stream's `restored` names. The messages are
 * copied in bounded steps during the turns of the stream, which is PREPARED, and keep their sequences.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_REFILL_H
#define JETSTREAM_NODE_REFILL_H

#include "jetstream/node/hosted/hosted_stream.h"

struct consumer_store;

/* Starts the copy, and pauses the stream's tasks. `fn` is called once: when the copy has finished or failed,
 * or when the shard stops. Returns false with the failure if nothing was
 * started. */
bool js_refill_begin(struct hosted_stream *, const struct stream_config *, void (*fn)(void *ctx), void *ctx,
                     struct js_failure *);
/* Copies the next messages, if a copy is running, and wakes the stream if more remain. */
void js_refill_step(struct hosted_stream *);
/* Gives the filled store, with the hooks installed, to the caller. Returns NULL with the error in *rc if the
 * copy has failed, or with STORE_OK if the stream had none. */
struct store *js_refill_take(struct hosted_stream *, const struct store_hooks *, enum store_rc *rc);
/* Cancels and frees the copy, if the stream has one. */
void js_refill_end(struct hosted_stream *);
/* Copies a consumer's state from the backup into `to`, and deletes that consumer's files. Returns the first
 * error of either store. */
enum store_rc js_refill_consumer(struct hosted_stream *, slice name, struct consumer_store *to);

#endif
