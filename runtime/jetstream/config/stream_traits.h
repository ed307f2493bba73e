/* stream_traits.h: decides what kind of stream a configuration describes, and what follows from that.
 *
 * Clients and the Go server give some streams a meaning by their names. Only stream_traits.c reads it from a
 * name; test_recipes.py checks that. A stream keeps its kind, and computes its traits when it opens and after
 * each update.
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
    STREAM_KIND_RESERVED, /* The name begins with `$`. So do the names of all kinds that follow. */
    STREAM_KIND_MQTT_OTHER,
    STREAM_KIND_MQTT_MESSAGES,
    STREAM_KIND_MQTT_SESSIONS,
    STREAM_KIND_MQTT_RETAINED,
    STREAM_KIND_MQTT_STAGED,   /* The stream holds messages of QoS 2 until their PUBREL. */
    STREAM_KIND_MQTT_RELEASES, /* The stream holds the PUBRELs for sessions with consumers. */
};

struct stream_traits {
    enum stream_kind kind;
    /* The stream holds the queues of MQTT sessions. Its store then has no max_msgs, max_bytes or max_age,
     * because the queues apply those (mqtt/queues/limits.c). */
    bool has_queues;
    /* Other streams or clients rely on each stored entry, so `replica_ack: written` does not apply. */
    bool must_sync;
    /* The stream has its own quota and may exceed it, so that devices can log in and drain a full store. */
    bool has_own_quota;
    /* The stream's push consumers belong to devices, so undelivered messages without a reader are normal. */
    bool has_offline_readers;
};

enum stream_kind stream_kind_of(slice name);
struct stream_traits stream_traits_of(const struct stream_config *);

/* A reserved stream accepts or refuses each message by its headers, and so takes no trains. */
static inline bool stream_kind_is_reserved(enum stream_kind kind)
{
    return kind >= STREAM_KIND_RESERVED;
}

static inline bool stream_kind_is_mqtt(enum stream_kind kind)
{
    return kind >= STREAM_KIND_MQTT_OTHER;
}

#endif
