/* retained.h: the retained messages of an account, in memory. Any loop; the index has its own lock.
 *
 * The stream $MQTT_rmsgs is the authority. Each server follows it with a consumer, and applies its own
 * clients' publishes ahead of that, so that a SUBSCRIBE sees what was published before it on the same server.
 * Unless the server is alone, each SUBSCRIBE also waits until the index has reached the stream's present end.
 *
 * Limits: an index keeps payloads of up to 128 MiB, and all indexes a quarter of the memory limit. Beyond
 * that a message is `partial`. With leaf connections the index remembers at least the last 32,768 removals,
 * as messages without a payload.
 *
 * Tests: test_mqtt_edges, test_mqtt_cases, test_mqtt_ids, tests/scenarios/mqtt/mqtt_kept.scn */
#ifndef MQTT_RETAINED_H
#define MQTT_RETAINED_H

#include "mqtt/format/message.h"
#include "mqtt/core/core.h"

#define MQTT_RETAINED_PREFIX "$MQTT.rmsgs."

struct mqtt_node;

struct mqtt_retained *mqtt_retained_new(struct mqtt_account *a);
/* Frees the index after the loops have ended. NULL is allowed. */
void mqtt_retained_free(struct mqtt_retained *r);

/* [loop l] Starts a new consumer, whose messages replace the index. The stream is known to have reached
 * `end`. `done`, which may be NULL, is called when the consumer exists or has failed; its `error` is NULL on
 * success. */
void mqtt_retained_load(struct mqtt_account *a, struct net_loop *l, uint64_t end,
                        void (*done)(struct mqtt_account *a, const char *error));

/* Returns whether a load is under way and making progress. A SUBSCRIBE waits for it. */
bool mqtt_retained_loading(struct mqtt_retained *r, int64_t now);

/* Returns a ticket that stands for the stream's contents at this moment, for mqtt_retained_is_current. */
uint64_t mqtt_retained_ticket(struct mqtt_retained *r, int64_t now);
/* [loop l] Returns whether the index has caught up with the ticket. If not, it requests the stream's info or
 * replaces a silent consumer, and the caller checks again later. */
bool mqtt_retained_is_current(struct mqtt_account *a, struct net_loop *l, uint64_t ticket);

/* Puts a retained message of a local client into the index. Returns the node to pass to mqtt_retained_stored
 * when JetStream has replied (`seq` is 0 after an error). */
struct mqtt_node *mqtt_retained_publish(struct mqtt_retained *r, slice subject, slice hdr, slice payload);
void mqtt_retained_stored(struct mqtt_retained *r, struct mqtt_node *n, uint64_t seq);

struct mqtt_matches {
    struct mqtt_message *
        *items; /* references, sorted by subject; the caller drops them and frees the array */
    size_t count, cap;
    size_t total;      /* The number of retained messages in the account. */
    uint64_t last_seq; /* The stream's last sequence, as far as this server knows. */
    bool failed;       /* Some matches are missing because of an allocation failure. */
};
/* Fills *out with the messages that match `filter`, a subject with wildcards, or its parent
 * (mqtt_parent_of). */
void mqtt_retained_match(struct mqtt_retained *r, slice filter, struct mqtt_matches *out);

/* Returns the sequence up to which the index has followed the stream. */
uint64_t mqtt_retained_last_seq(struct mqtt_retained *r);

/* Adds the messages and removals that match `filter` itself to *out, unsorted. */
void mqtt_retained_collect(struct mqtt_retained *r, slice filter, struct mqtt_matches *out);
/* Drops the messages, and empties the list. */
void mqtt_matches_free(struct mqtt_matches *list);
/* Returns a reference to the subject's message or removal, or NULL. */
struct mqtt_message *mqtt_retained_find(struct mqtt_retained *r, slice subject);
/* Returns whether a client of this server has published the message with these headers. */
bool mqtt_retained_is_from_here(const struct mqtt_host *h, slice hdr);

/* [loop l] Deletes from the stream the removal markers that had arrived before the last call. */
void mqtt_retained_delete_markers(struct mqtt_account *a, struct net_loop *l);
/* [first loop] Deletes up to 4,096 retained messages of other domains whose `seen` differs from the argument
 * and whose sequence is at most `through`. Returns their number. It leaves no removal markers, so a pull can
 * bring them back. */
size_t mqtt_retained_evict(struct mqtt_account *a, struct net_loop *l, uint32_t seen, uint64_t through);
/* [loop l] Deletes the messages whose expiry interval has passed, from the index and the stream. */
void mqtt_retained_expire(struct mqtt_account *a, struct net_loop *l);

/* The advice in the error for a stream that a Go server before 2.15 has left in its old layout. */
#define MQTT_OLD_LAYOUT_REMEDY \
    "run the Go server 2.15 on this store once, and log in to it with an MQTT client of the account"

/* layout.c: [loop] Gives $MQTT_rmsgs the subjects and the limit that MQTT needs, unless it holds messages in
 * the layout of an old Go server. `info` is its STREAM.INFO response. Calls `done`, perhaps before it
 * returns, with NULL or the reason why the stream is unusable. */
void mqtt_retained_check_layout(struct mqtt_account *a, struct net_loop *l, slice info,
                                void (*done)(struct mqtt_account *, const char *error));

#endif
