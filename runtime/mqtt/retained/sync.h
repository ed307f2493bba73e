/* sync.h: keeps the retained messages of two JetStream domains equal across their leaf connection.
 *
 * While the link is up, a retained write reaches the other domain's stream by interest. Each end *pulls* what
 * it may have missed: when the link returns, when a live write has not reached its index, and every five
 * minutes. Of two values or removals, the one with the later time wins (message.h). An edge server
 * (mqtt/delivery/edge.h) takes only the topics of its clients' filters and of its own values, and pulls those
 * of a new filter before its SUBACK. It takes all topics while a hub does not answer pulls.
 *
 * Owner thread: the first loop, unless a function is marked. `y` may be NULL: the server has no leaf
 * connections. */
#ifndef MQTT_SYNC_H
#define MQTT_SYNC_H

#include "mqtt/format/message.h"
#include "mqtt/core/core.h"

/* How long a SUBSCRIBE waits for the hub's values. mqtt_sync_announce sends those that come later. */
#define MQTT_HUB_WAIT (2 * NS_PER_SECOND)
/* How long a hub keeps the removal markers of retained values for a disconnected leaf node. */
#define MQTT_PEER_FORGET (NS_PER_SECOND * 7 * 86400)

/* [any, under the lock of struct mqtt_host] Creates a->sync if the account needs it. */
void mqtt_sync_new(struct mqtt_account *a);
/* [any, once] Starts the work after the account's streams are ready. */
void mqtt_sync_start(struct mqtt_sync *y);
void mqtt_sync_stop(struct mqtt_sync *y);
/* Frees the state after the loops have ended. */
void mqtt_sync_free(struct mqtt_sync *y);

/* [loop l] Records that a filter is in use, and returns a ticket for mqtt_sync_has_fetched. */
uint64_t mqtt_sync_want(struct mqtt_sync *y, struct net_loop *l, slice filter);
/* [loop l] Notes that this server retains a value on the topic. An edge server then follows the topic too,
 * because it would otherwise miss a removal, and offer the value to its hub again. */
void mqtt_sync_own(struct mqtt_sync *y, struct net_loop *l, slice topic);
/* [any] Records that the index has been loaded, and may therefore hold more values that were published in
 * this domain. Takes no lock. */
void mqtt_sync_note_load(struct mqtt_sync *y);
/* [any] Returns whether the hub's values for the filters up to this ticket are stored, or are unavailable for
 * now. */
bool mqtt_sync_has_fetched(const struct mqtt_sync *y, uint64_t ticket);
/* Returns whether removal markers must stay in the stream, because a link is down. */
bool mqtt_sync_needs_markers(const struct mqtt_sync *y);

/* Returns whether a server of the domain with this hash has requested this domain's retained values, over a
 * link that is still up. */
bool mqtt_sync_domain_has_pulled(const struct mqtt_sync *y, slice domain);
/* [any] Returns the hash of a domain that may still have an older value than the retained value or removal
 * with these headers, and could offer it to this hub. Returns an empty slice if there is none. */
slice mqtt_sync_domain_with_older_value(const struct mqtt_sync *y, slice hdr);

/* [any] Appends the header lines with the domain and time of a new retained message. `client` has the hash of
 * the publisher's client ID and the time of its connect, for the header MQTT_CLIENT_STAMP or MQTT_WILL_STAMP.
 */
void mqtt_sync_stamp(struct mqtt_sync *y, slice subject, struct mqtt_stamp client, bool is_will,
                     struct codec_out *hdr);
/* [any] Returns whether the headers have the stamp of another domain. */
bool mqtt_sync_is_foreign(const struct mqtt_sync *y, slice hdr);
/* [any] Returns whether the headers mark a retained value that was pulled from the hub for a new filter. */
bool mqtt_sync_is_value_for_new_filter(slice hdr);
/* [any] Returns whether the two values or removals are of different domains, and the first is the later one.
 */
bool mqtt_sync_outranks(const struct mqtt_message *a, const struct mqtt_message *b);
/* [any] Stores the value or removal again if an earlier one of another domain has replaced it, as when the
 * writes of two domains cross on their link. Takes the reference. Logs a warning if too many values wait for
 * this check. */
void mqtt_sync_defend(struct mqtt_sync *y, struct mqtt_message *m);
/* [any] Like mqtt_sync_defend, for a removal that this server is writing. This is needed because the index
 * never sees a removal that is replaced at once. */
void mqtt_sync_own_removal(struct mqtt_sync *y, slice subject, slice hdr);
/* [any] Returns whether the client that `client` describes has since reconnected in another domain, and has
 * written the subject's current retained message there. */
bool mqtt_sync_has_later_foreign_write(const struct mqtt_sync *y, slice subject, struct mqtt_stamp client);
/* [any] Returns whether the client that left `will` has since reconnected in another domain, and published
 * the retained message `value` there. `value` then wins over the will, whatever their timestamps are. */
bool mqtt_sync_is_will_superseded(const struct mqtt_message *will, const struct mqtt_message *value);
/* [within the delivery of `stored`] Sends a value that a pull has brought to this server's MQTT subscribers,
 * which have missed it too, and schedules a notification of the peers. Does nothing for other values. */
void mqtt_sync_announce(struct mqtt_sync *y, struct delivery *d, slice subject, const struct message *stored);

#endif
