/* stream_traits.h: decides what kind of stream a configuration describes, and what follows from that.
 *
 * Clients and the Go server give some streams a meaning by their names. Only stream_traits.c may interpret a
 * name, which test_recipes.py checks. A stream's kind never changes. A stream computes its traits when it
 * opens and after each update.
 *
 * The functions are pure. Tests: test_stream_traits */
#ifndef JETSTREAM_STREAM_TRAITS_H
#define JETSTREAM_STREAM_TRAITS_H

#include "jetstream/config/stream_config.h"

/* stream_kind_is_reserved and stream_kind_is_mqtt rely on this order. */
enum stream_kind : uint8_t {
    STREAM_KIND_PLAIN,
    STREAM_KIND_KV,
    STREAM_KIND_OBJECTS,
    STREAM_KIND_RESERVED, /* The name begins with `$`, as for all kinds below. */
    STREAM_KIND_MQTT_OTHER,
    STREAM_KIND_MQTT_MESSAGES,
    STREAM_KIND_MQTT_SESSIONS,
    STREAM_KIND_MQTT_RETAINED,
    STREAM_KIND_MQTT_STAGED,   /* The stream holds messages of QoS 2 until their PUBREL. */
    STREAM_KIND_MQTT_RELEASES, /* $MQTT_out: PUBRELs for sessions whose feed is a consumer, not a queue. */
};

struct stream_traits {
    enum stream_kind kind;
    /* The stream holds the queues of MQTT sessions. Its store then has no max_msgs, max_bytes or max_age,
     * because the queues apply those (mqtt/queues/limits.c). */
    bool has_queues;
    /* Other streams or clients rely on each stored message, so `replica_ack: written` is ignored. */
    bool must_sync;
    /* The stream is MQTT's, with special quota rules, so that devices can log in and drain a full store. */
    bool has_own_quota;
    /* The stream's push consumers serve devices that may be offline, so undelivered messages are normal. */
    bool has_offline_readers;
};

enum stream_kind stream_kind_of(slice name);
struct stream_traits stream_traits_of(const struct stream_config *);

/* Returns whether the stream's name begins with `$`. Such a stream checks the headers of each message, so it
 * cannot store a train as a whole. */
static inline bool stream_kind_is_reserved(enum stream_kind kind)
{
    return kind >= STREAM_KIND_RESERVED;
}

static inline bool stream_kind_is_mqtt(enum stream_kind kind)
{
    return kind >= STREAM_KIND_MQTT_OTHER;
}

#endif
