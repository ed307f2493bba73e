/* forward_private.h: hosted_forward.c follows other streams, and forward_topics.c knows the subjects and
 * headers that their messages get here.
 *
 * Owner thread: the stream's loop, online. After an allocation failure a buffer has `failed` set. */
#ifndef JETSTREAM_NODE_FORWARD_PRIVATE_H
#define JETSTREAM_NODE_FORWARD_PRIVATE_H

#include "delivery/mqtt_forward.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/hosted/hosted_mqtt.h"

/* ==== hosted_forward.c: follows the $MQTT_msgs of other domains and accounts. hosted_mqtt.c calls it. */

struct hosted_forwarder;
struct queues;

/* `wants` has the filters of an edge server, and is NULL on any other. */
struct hosted_forwarder *hosted_forward_new(struct hosted_stream *, struct queues *,
                                            const struct table *wants, uint64_t seed);
void hosted_forward_free(struct hosted_forwarder *);
/* Returns false if the message is a request to the queues. Otherwise it sets *taken to false if the message
 * must be offered again after a turn. */
bool hosted_forward_take(struct hosted_forwarder *, const struct internal_msg *, int64_t now, bool *taken);
/* Call it after each turn of the queues. Returns when it is due again, or STORE_TIME_NONE. */
int64_t hosted_forward_turn(struct hosted_forwarder *, bool wants_have_changed, int64_t now);

/* ==== hosted_mqtt.c: a Go server or an earlier release neither follows nor heeds a marker. */

/* Returns whether the stream's replicas and all online servers of its domain are known to take part. */
bool hosted_forward_is_supported(const struct hosted_stream *);
/* Returns whether an online server is known not to take part. One that has not reported yet does not count.
 */
bool hosted_forward_has_older_server(const struct hosted_stream *);

/* ==== forward_topics.c */

/* Appends the filters of a forwarding queue: for what this account gets from the account `from`, or from a
 * domain if that is NULL. `wants` has the filters of an edge server, and is NULL on any other. */
void forward_write_filters(const struct hosted_stream *, const struct account *from,
                           const struct table *wants, struct byte_buf *out);

enum forward_way { FORWARD_DOMAIN, FORWARD_STREAM_IMPORT, FORWARD_SERVICE_IMPORT };

/* Appends the copies that this stream is to store of a message on the stored subject `subject`. Each is a
 * byte of enum forward_way, its stored subject, and the Response Topic that a service import gives it, which
 * may be empty. Both follow a varint length. */
void forward_list_copies(struct hosted_stream *, const struct account *from, slice subject, slice hdr,
                         struct byte_buf *out);

/* Appends the headers of a copy that comes from this target (delivery/mqtt_forward.h). Only the first copy of
 * a message keeps its ID. Returns false if the message has made too many hops. */
bool forward_write_headers(slice hdr, slice from, enum forward_way, bool keeps_id, slice reply,
                           struct byte_buf *out);

/* Writes the hash of the server's domain, or of its site. */
void forward_own_hash(const struct js_node_options *, char out[MQTT_NAME_HASH]);

#endif
