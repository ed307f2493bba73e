/* retained.h: the retained messages of an account, in memory. Any loop; the index has its own lock.
 *
 * The stream $MQTT_rmsgs is the authority. Each server follows it with a consumer, and applies its own
 * clients' publishes ahead of that, so that a SUBSCRIBE sees what was published before it on the same server.
 *
 * Limits: payloads of up to 128 MiB in all are kept. Beyond that a message is `partial`. */
#ifndef MQTT_RETAINED_H
#define MQTT_RETAINED_H

#include "mqtt/message.h"
#include "mqtt/mqtt_private.h"

#define MQTT_RETAINED_PREFIX "$MQTT.rmsgs."

struct mqtt_node;

/* Creates an empty index. Returns NULL on allocation failure. */
struct mqtt_retained *mqtt_retained_new(struct mqtt_account *a);
/* Frees the index after the loops have ended. NULL is allowed. */
void mqtt_retained_free(struct mqtt_retained *r);

/* [loop l] Starts a new consumer, whose messages replace the index. `done`, which may be NULL, is called when
 * the consumer exists or has failed; its `error` is NULL on success. */
void mqtt_retained_load(struct mqtt_account *a, struct net_loop *l,
                        void (*done)(struct mqtt_account *a, const char *error));

/* Returns whether a load is under way and making progress. A SUBSCRIBE waits for it. */
bool mqtt_retained_loading(struct mqtt_retained *r, int64_t now);

/* Consumers do not report purges and deletions. Returns true, at most once a second, when the caller should
 * request the stream's info and pass it to mqtt_retained_check, which reloads an index that disagrees. */
bool mqtt_retained_wants_check(struct mqtt_retained *r, int64_t now);
void mqtt_retained_check(struct mqtt_account *a, struct net_loop *l, const struct mqtt_js_response *info);

/* Applies a publish of this server, and returns the node to pass to mqtt_retained_stored when JetStream has
 * replied (`seq` is 0 after an error). Returns NULL on allocation failure. */
struct mqtt_node *mqtt_retained_publish(struct mqtt_retained *r, slice subject, slice hdr, slice payload,
                                        uint32_t *version);
void mqtt_retained_stored(struct mqtt_retained *r, struct mqtt_node *n, uint64_t seq);
/* Between those two calls: returns whether the topic has had another change since the publish. */
bool mqtt_retained_has_changed(struct mqtt_retained *r, const struct mqtt_node *n, uint32_t version);

struct mqtt_matches {
    struct mqtt_message *
        *items; /* references, sorted by subject; the caller drops them and frees the array */
    size_t count, cap;
    size_t total;      /* of the account */
    uint64_t last_seq; /* of the stream, as far as this server knows */
    bool failed;       /* some are missing after an allocation failure */
};
/* Fills *out with the messages that match `filter`, a subject with wildcards, or its parent
 * (mqtt_parent_of). */
void mqtt_retained_match(struct mqtt_retained *r, slice filter, struct mqtt_matches *out);

/* [loop l] Deletes the messages whose expiry interval has passed, from the index and the stream. */
void mqtt_retained_expire(struct mqtt_account *a, struct net_loop *l);

#endif
