/* forward_private.h: forward.c follows other streams, forward_topics.c computes the local subjects and
 * headers of their messages, and forward_responses.c validates the service responses among them.
 *
 * Owner thread: the stream's loop, online. After an allocation failure a buffer has `failed` set. */
#ifndef MQTT_NODE_FORWARD_PRIVATE_H
#define MQTT_NODE_FORWARD_PRIVATE_H

#include "mqtt/delivery/sealed.h"
#include "mqtt/delivery/forward.h"
#include "jetstream/node/hosted/hosted.h"
#include "mqtt/node/node.h"

/* ==== forward.c: follows the $MQTT_msgs of other domains and accounts. streams.c calls it. */

struct hosted_forwarder;
struct queues;

/* Creates the forwarder. `wants` has the filters of an edge server (mqtt/delivery/edge.h), or is NULL. */
struct hosted_forwarder *hosted_forward_new(struct hosted_stream *, struct queues *,
                                            const struct table *wants, uint64_t seed);
void hosted_forward_free(struct hosted_forwarder *);
/* Handles a message for the forwarder. Returns false if the message is a request to the queues instead. Sets
 * *taken to false if the caller must pass the message again after a turn. */
bool hosted_forward_handle_message(struct hosted_forwarder *, const struct internal_msg *, int64_t now,
                                   bool *taken);
/* Runs the forwarder after each turn of the queues. Returns when it is due again, or STORE_TIME_NONE. */
int64_t hosted_forward_turn(struct hosted_forwarder *, bool wants_have_changed, int64_t now);
/* Writes the key that encrypts reply subjects for the account `target`. Returns false on a store failure. */
bool hosted_forward_get_reply_key(struct hosted_forwarder *, slice target, uint8_t key[SEALED_KEY]);

/* A message that the forwarding queue of another domain or account has delivered. */
struct forward_message {
    struct account *from; /* the account that it comes from; NULL for a domain */
    slice target;         /* identifies that domain or account (enum mqtt_target and a hash) */
    const uint8_t *key;   /* the key with which this stream encrypts the sender's Response Topics, or NULL */
    slice subject, hdr, data;
    int64_t stored_at; /* when the sending stream stored it, by that stream's wall clock */
};

/* ==== mqtt/node/streams.c: Go servers and earlier releases do not support forwarding queues. */

/* Returns whether the stream's replicas and its domain's online servers all support forwarding queues. */
bool hosted_forward_may_use_queues(const struct hosted_stream *);
/* Returns whether an online server lacks forwarding queues. One that has not reported yet does not count. */
bool hosted_forward_has_unsupported_peer(const struct hosted_stream *);

/* ==== forward_responses.c. `term` is the result of queues_term, which changes when $MQTT_msgs may have lost
 * a write. The functions then reload struct forward_responses from the stream's facts. */

/* Validates stored responses to this account's requests. Initialize it as {.deadlines.seed = random}. */
struct forward_responses {
    uint64_t term;
    struct table deadlines;
    bool has_secret;
    uint8_t secret[SEALED_KEY];
};

/* Writes the key that encrypts reply subjects for the account `target`. Keys derive from one secret. The
 * first call stores that secret as a fact of the stream, and returns false if it cannot. */
bool forward_responses_get_encryption_key(struct forward_responses *, struct hosted_stream *, uint64_t term,
                                          slice target, uint8_t out[SEALED_KEY]);

enum forward_response { FORWARD_NO_RESPONSE, FORWARD_LATE_RESPONSE, FORWARD_RESPONSE_PASSES };
/* Decides whether a forwarded message is a valid response. If more responses may follow, it sets their
 * deadline from this message's timestamp, so a repeated call has the same result. The slices of *reply lie in
 * `room`, which the caller frees. */
enum forward_response forward_responses_validate(struct forward_responses *, struct hosted_stream *,
                                                 uint64_t term, const struct forward_message *,
                                                 struct byte_buf *room, struct sealed_reply *reply);

/* Returns the timestamp of the last message copied from the $MQTT_msgs of the account `target`, or INT64_MAX
 * if this stream does not read a forwarding queue there. */
typedef int64_t forward_time_fn(void *ctx, slice target);
void forward_responses_drop_old_deadlines(struct forward_responses *, struct hosted_stream *, uint64_t term,
                                          forward_time_fn *, void *ctx);
void forward_responses_free(struct forward_responses *);

/* ==== forward_topics.c */

/* Appends the filters with which this account opens its forwarding queue in the account `from`, or in another
 * domain if `from` is NULL. `wants` has the filters of an edge server, or is NULL. */
void forward_append_queue_filters(const struct hosted_stream *, const struct account *from,
                                  const struct table *wants, struct byte_buf *out);

/* The path by which a forwarded copy reaches this account. The response to a service import that allows only
 * one response is a separate case, because its message ID is derived from its reply subject. */
enum forward_way {
    FORWARD_DOMAIN,
    FORWARD_STREAM_IMPORT,
    FORWARD_SERVICE_IMPORT,
    FORWARD_SINGLETON_RESPONSE,
};

/* Appends the copies of a message that this stream must store. Each entry is a byte of enum forward_way, the
 * stored subject, and the Response Topic from a service import, which may be empty. Each string is preceded
 * by a varint length. `response` is NULL unless the message is a valid response. */
void forward_append_subjects_to_store(struct hosted_stream *, const struct forward_message *,
                                      const struct sealed_reply *response, int64_t now, struct byte_buf *out);

/* Appends a copy's headers, which it derives from `hdr`. `keeps_id` keeps Nats-Msg-Id; pass it only for the
 * first copy of a message. Returns false if the message has passed too many domains and accounts. */
bool forward_write_headers(const struct forward_message *, slice hdr, enum forward_way, bool keeps_id,
                           slice reply, struct byte_buf *out);

void forward_get_own_domain_hash(const struct js_node_options *, char out[MQTT_NAME_HASH]);

#endif
