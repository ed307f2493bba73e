/* message.h: a copy of a stored or retained message, shared by reference count. Any thread. */
#ifndef MQTT_MESSAGE_H
#define MQTT_MESSAGE_H

#include <midge/slice.h>
#include <stdatomic.h>

/* Immutable once it is shared, apart from the atomic members. */
struct mqtt_message {
    atomic_uint refs;
    atomic_bool replaced; /* For a retained message: it has been replaced or removed. */
    /* For a retained message: its stream sequence, or 0 until JetStream has confirmed it. */
    _Atomic uint64_t seq;
    int64_t time;  /* retained: when it was published, in ns of Unix time */
    uint32_t seen; /* [first loop] For a retained message: the last pull that brought it (sync.c). */
    uint8_t qos;   /* The QoS with which it was published. */
    /* [first loop] The hub has lost this retained value, and gets it in its next pull (sync_pull.c). */
    bool is_owed;
    bool partial;  /* the payload was left out to save memory: load it by sequence */
    slice subject; /* The subject without the stream's prefix. */
    slice hdr, payload;
    uint8_t bytes[];
};

/* Returns a copy with one reference, or NULL on allocation failure. */
struct mqtt_message *mqtt_message_new(slice subject, slice hdr, slice payload, uint8_t qos);
/* Adds a reference and returns `m`. */
struct mqtt_message *mqtt_message_ref(struct mqtt_message *m);
/* Drops a reference; the last one frees the message. NULL is allowed. */
void mqtt_message_drop(struct mqtt_message *m);

static inline size_t mqtt_message_size(const struct mqtt_message *m)
{
    return m->hdr.len + m->payload.len;
}

/* Returns the QoS with which MQTT published a message with these headers; 0 for other publishers. */
uint8_t mqtt_published_qos(slice hdr);
/* Returns the QoS of a message in $MQTT_msgs: 2 if its header says so, and otherwise 1. */
uint8_t mqtt_stored_qos(slice hdr);

/* With leaf connections, a retained message has this header: the hash of its publisher's domain, and its
 * time. */
#define MQTT_STAMP "Nmqtt-RStamp"
struct mqtt_stamp {
    slice domain; /* empty: there is no stamp */
    int64_t time;
};
struct mqtt_stamp mqtt_stamp_of(slice hdr);

/* A retained message with MQTT_STAMP also has MQTT_WILL_STAMP if it is a will, and else MQTT_CLIENT_STAMP.
 * Both have MQTT_STAMP's format, with the hash of the client ID and the time when that client connected. */
#define MQTT_CLIENT_STAMP "Nmqtt-RClient"
#define MQTT_WILL_STAMP   "Nmqtt-RWill"
/* A retained message has this header if an earlier value on its topic came from another domain, which may
 * still hold that value. The header has the MQTT_STAMP of the latest such value. */
#define MQTT_RIVAL_STAMP "Nmqtt-RAfter"
struct mqtt_stamp mqtt_stamp_from_header(slice hdr, const char *name);

/* Returns whether the first stamp is the later one. The domain decides between equal times. */
bool mqtt_stamp_is_later(struct mqtt_stamp a, struct mqtt_stamp b);

/* Decodes a message of the retained stream, also in the JSON form of Go servers before 2.10. Returns NULL
 * when it is malformed or a removal marker, and on allocation failure. */
struct mqtt_message *mqtt_message_of_retained(slice subject, slice hdr, slice data);

#endif
