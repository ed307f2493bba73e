/* consumer_instance.h: what every server that has a consumer keeps of it, whichever server delivers its
 * messages: the store with the consumer's state, and its registration with the stream, on which interest and
 * work queue retention depend.
 *
 * An instance is part of a hosted consumer (R1) or of a consumer replica, and moves between them when the
 * consumer is scaled. Zero it and set `logged`; then open, join, leave and close it. Functions with a struct
 * js_failure return false after filling it in. The caller must still leave and close the instance then.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_CONSUMER_INSTANCE_H
#define JETSTREAM_NODE_CONSUMER_INSTANCE_H

#include "base/disk.h"
#include "jetstream/consumer/consumer.h"
#include "jetstream/stream/stream.h"

struct hosted_stream;

struct consumer_instance {
    struct consumer_store *state;
    struct stream_consumer *member; /* its registration; NULL unless it has joined */
    struct consumer_config *lent;   /* the copy of the configuration that the stream reads */
    bool logged;                    /* a Raft log holds the state, too */
};

/* Creates the store, or recovers it from its directory. */
bool consumer_instance_open(struct consumer_instance *, struct hosted_stream *, slice name,
                            const struct consumer_config *, int64_t created, struct js_failure *);
/* Stores the state from a backup, given as JSON (consumer_state_json.h). Does nothing if `state` is empty or
 * the store already has a state. */
bool consumer_instance_set_initial_state(struct consumer_instance *, slice state, int64_t wall,
                                         struct js_failure *);
/* Registers with the stream, which calls the operations with `ctx` until the instance leaves. */
bool consumer_instance_join(struct consumer_instance *, struct hosted_stream *,
                            const struct consumer_config *, const struct stream_consumer_ops *, void *ctx,
                            struct js_failure *);
/* Starts to write a validated configuration to the store. Call it before consumer_instance_update. */
bool consumer_instance_save_config(struct consumer_instance *, const struct hosted_stream *, slice name,
                                   const struct consumer_config *, int64_t created, struct js_failure *);
/* Gives the stream a copy of the new configuration. After a failure the stream keeps the old one. */
bool consumer_instance_update(struct consumer_instance *, struct hosted_stream *,
                              const struct consumer_config *, struct js_failure *);
/* Makes the state durable in its own file, before the consumer's Raft log is deleted. */
enum store_rc consumer_instance_drop_log(struct consumer_instance *, int64_t wall);
/* Unregisters, if it has joined. With `deleted`, the stream may remove messages that only it still needed. */
void consumer_instance_leave(struct consumer_instance *, struct hosted_stream *, bool deleted);
/* Closes the store, if it is open, and with `deleted` removes its files. Returns the store's result. */
enum store_rc consumer_instance_close(struct consumer_instance *, bool deleted, int64_t wall);

#endif
