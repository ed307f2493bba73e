/* queue_private.h: what queue.c, which keeps the entries of a session's delivery queue, shares with send.c,
 * which sends them. Owner thread: the session's loop.
 *
 *     retained (in order) --+
 *                           +--> publishes --PUBREC--> releases
 *     heap (by sequence) ---+        |PUBACK              |PUBCOMP
 *
 * An entry gets its packet id when it enters `publishes`, which it does as soon as the window has room. */
#ifndef MQTT_QUEUE_PRIVATE_H
#define MQTT_QUEUE_PRIVATE_H

#include "mqtt/session/session.h"

/* Gives a waiting entry, the first of its list or of the heap, a packet id. `e->qos` is above 0. Returns
 * false if all ids are in use. */
bool mqtt_entry_admit(struct mqtt_session *s, struct mqtt_entry *e);
/* Queues an extra PUBLISH of a stored message, for another filter. Returns false if no packet id is free. */
bool mqtt_queue_add_extra_publish(struct mqtt_session *s, const struct mqtt_entry *copy);
/* Acknowledges a completed or unwanted entry to JetStream, and frees it. A waiting entry must be the first of
 * its list or of the heap. */
void mqtt_entry_finish(struct mqtt_session *s, struct mqtt_entry *e);
/* Ends an entry whose message cannot be sent. If the client may have seen its QoS 2 packet id, the entry
 * moves on to PUBREL; otherwise it is freed. */
void mqtt_entry_give_up(struct mqtt_session *s, struct mqtt_entry *e);

/* Ends an entry that cannot be sent to this client. The entry of a shared subscription goes back to the group
 * for another member. Any other is passed to mqtt_entry_give_up. */
void mqtt_entry_decline(struct mqtt_session *s, struct mqtt_entry *e);
/* Notes that the first unsent entry of the list is sent. */
void mqtt_entries_sent(struct mqtt_entries *list, int64_t now);
/* Sends an unacknowledged PUBLISH again, unless the outbox is full. */
void mqtt_entry_resend(struct mqtt_session *s, struct mqtt_entry *e, const struct mqtt_message *m);

/* Requests the entry's message by its sequence, like mqtt_session_request. */
void mqtt_entry_load(struct mqtt_session *s, const struct mqtt_entry *e, mqtt_session_reply_fn *fn);
/* Returns the message of the response for the caller to drop, or NULL on allocation failure. */
struct mqtt_message *mqtt_loaded_message(const struct mqtt_entry *e, const struct mqtt_js_message *m);

/* Requests the message with this sequence of $MQTT_msgs. */
void mqtt_load_stored_message(struct mqtt_session *s, uint64_t seq, mqtt_session_reply_fn *fn, void *ctx);

/* Requests the copy that copies.c has saved of the entry's message. It works like mqtt_session_request. */
void mqtt_load_saved_unacked_message(struct mqtt_session *s, const struct mqtt_entry *e,
                                     mqtt_session_reply_fn *fn);
/* Parses a copy from mqtt_load_saved_unacked_message. The caller drops the result, which is NULL on any
 * failure. */
struct mqtt_message *mqtt_parse_saved_unacked_message(slice body);
void mqtt_discard_unacked_copy(struct mqtt_session *s, struct mqtt_entry *e);

/* pace.c: returns whether the next stored message has to wait for the socket. */
bool mqtt_socket_is_full(struct mqtt_session *s);
/* These note a message that was sent, and an entry that the client is acknowledging. */
void mqtt_pace_sent(struct mqtt_session *s, const struct mqtt_message *m);
void mqtt_pace_acked(struct mqtt_session *s, const struct mqtt_entry *e);
/* Returns whether the entry's packet is to be sent again. */
bool mqtt_entry_is_overdue(const struct mqtt_session *s, const struct mqtt_entry *e, int64_t ack_wait);
/* Arms the timer that resends overdue packets from the session's queue. A consumer redelivers its messages
 * itself. */
void mqtt_plan_resend(struct mqtt_session *s);

/* Moves an entry that has a packet id to another feed, or to none if that has the same message already. */
void mqtt_entry_set_feed(struct mqtt_session *s, struct mqtt_entry *e, struct mqtt_feed *f);
/* Stores an open PUBREL in $MQTT_out, where the Go server looks for it. */
void mqtt_queue_store_pubrel(struct mqtt_session *s, uint16_t id);
/* Returns how many more messages may be unacknowledged, if `publishes` messages already are. */
uint32_t mqtt_window_room(const struct mqtt_session *s, size_t publishes);

/* Returns whether the entry comes from a shared subscription. */
static inline bool mqtt_entry_is_shared(const struct mqtt_entry *e)
{
    return e->source.feed != NULL && e->source.feed->shared;
}

/* Pins a sent message (mqtt/queues/wire.h), so that the session's queue can move past it while it stays in
 * the stream. The caller must save the record and open the queue again. */
void mqtt_entry_pin(struct mqtt_session *s, struct mqtt_entry *e);
/* For an entry in `publishes`: returns whether it has left its feed, so that only a pin keeps its message. */
static inline bool mqtt_entry_is_pinned(const struct mqtt_entry *e)
{
    return e->source.feed == NULL && e->source.seq != 0 && !e->retained && e->ack == NULL;
}

#endif
