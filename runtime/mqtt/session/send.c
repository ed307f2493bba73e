/* Sends the entries of a session's delivery queue, in order and within the client's window. See
 * queue_private.h. */
#include "mqtt/session/queue_private.h"

#include "mqtt/retained/retained.h"
#include "mqtt/retained/sync.h"
#include <midge/headers.h>
#include <stdio.h>
#include <stdlib.h>

#define MERGE_TIMEOUT NS_PER_SECOND

enum {
    TURN_BUDGET = 1024, /* entries that one turn of the loop handles */
    /* Retained messages that may wait in one session, beyond the number of all retained messages in the
     * account. */
    RETAINED_EXTRA = 1000000,
};

static void on_wake_timer(void *ctx)
{
    mqtt_session_wake(ctx);
}

static void wake_at(struct mqtt_session *s, int64_t at)
{
    net_arm(s->loop, &s->queue.wake_timer, at, on_wake_timer, s);
}

uint32_t mqtt_window_room(const struct mqtt_session *s, size_t publishes)
{
    uint32_t window = atomic_load_explicit(&s->account->host->max_ack_pending, memory_order_relaxed);
    uint32_t receive_max = mqtt_of(s->client)->receive_max;
    size_t used = publishes + (mqtt_is_v5(s->client) ? s->queue.releases.count : 0);
    if (receive_max > 0 && receive_max < window)
        window = receive_max;
    return used < window ? window - (uint32_t)used : 0;
}

static bool must_wait_for_save(const struct mqtt_session *s, const struct mqtt_entry *e)
{
    /* The message is sent even after a failed save, so that a full store can be drained. */
    if (e->needs_save && e->change > s->saved)
        return !s->abandoned && (s->saving || e->change > s->saving_changes);
    return e->qos == 2 && !s->lifecycle.clean && e->change > s->saved;
}

/* ---- retained messages ---- */

/* A message published with QoS 1 or 2 after the SUBSCRIBE also comes through the filter's feed, in its order.
 */
static bool is_superseded(const struct mqtt_message *m, uint64_t subscribed_at)
{
    return m->qos > 0 && m->seq > subscribed_at;
}

static bool is_retained_for(struct mqtt_session *s, const struct mqtt_filter *f, const struct mqtt_message *m)
{
    if (mqtt_starts_with_wildcard(f->subject) && m->subject.ptr[0] == '$')
        return false;
    if (m->qos < 2 || f->qos < 2 || !mqtt_settings_now(s->account->host).reject_qos2_publish)
        return true;
    client_log(s->client, LOG_WRN,
               "Rejecting retained message with QoS2 for subscription \"%.*s\", as configured",
               LOG_SLICE(f->subject));
    return false;
}

static bool is_newer_retained_from_hub(const struct mqtt_message *m, uint64_t seq)
{
    return m->seq > seq && mqtt_sync_is_value_for_new_filter(m->hdr);
}

/* Queues a retained message. If it was pulled from the hub, `retained_seq` rises to its sequence, so that it
 * is not queued again. Such a message has no stored copy in $MQTT_msgs. */
static void queue_retained_message(struct mqtt_session *s, struct mqtt_filter *f, struct mqtt_message *m)
{
    if (is_newer_retained_from_hub(m, f->retained_seq))
        f->retained_seq = m->seq;
    mqtt_queue_add_retained(s, f, m);
}

void mqtt_queue_add_retained_from_hub(struct mqtt_session *s, struct mqtt_filter *f, slice subject)
{
    struct mqtt_message *m = mqtt_retained_find(s->account->retained, subject);
    const bool is_due =
        m != NULL && is_newer_retained_from_hub(m, f->retained_seq) && is_retained_for(s, f, m);
    if (is_due)
        queue_retained_message(s, f, m);
    mqtt_message_drop(m);
    s->changes += is_due;
    mqtt_order_update(s);
    mqtt_session_wake(s);
}

void mqtt_queue_retained(struct mqtt_session *s, struct mqtt_filter *f, const char *from)
{
    struct mqtt_matches found;
    mqtt_queue_drop_retained(s, f);
    mqtt_retained_match(s->account->retained, f->subject, &found);
    mqtt_order_omit_superseded_retained(s, f, &found);
    bool ok = !found.failed && s->queue.retained.count + found.count <= found.total + RETAINED_EXTRA;
    if (from == NULL)
        f->retained_seq = found.last_seq;
    const uint64_t seen = f->retained_seq;
    f->takes_fetched = f->qos > 0 && mqtt_settings_now(s->account->host).is_edge;
    for (size_t i = 0; i < found.count; i++) {
        struct mqtt_message *m = found.items[i];
        bool done = from != NULL && !is_newer_retained_from_hub(m, seen) &&
                    (slice_cmp(m->subject, slice_str(from)) < 0 || is_superseded(m, seen));
        if (ok && !done && is_retained_for(s, f, m))
            queue_retained_message(s, f, m);
        mqtt_message_drop(m);
    }
    free(found.items);
    s->changes += f->qos > 0 && (found.count > 0 || (from == NULL && f->takes_fetched));
    if (!ok)
        mqtt_fail_for(s->client, MQTT_QUOTA, "too many retained messages are waiting for the session");
    mqtt_order_update(s);
    mqtt_session_wake(s);
}

/* Looks up the message of a retained entry in the index, because the session record has only its subject. */
static void find_retained(struct mqtt_session *s, struct mqtt_entry *e)
{
    struct mqtt_matches found;
    struct mqtt_message *same = NULL;
    mqtt_retained_match(s->account->retained, e->message->subject, &found);
    for (size_t i = 0; i < found.count; i++) {
        if (same == NULL && slice_eq(found.items[i]->subject, e->message->subject) &&
            !is_superseded(found.items[i], e->source.seq))
            same = found.items[i];
        else
            mqtt_message_drop(found.items[i]);
    }
    free(found.items);
    if (same != NULL)
        mqtt_entry_set_message(&s->queue, e, same);
    else
        mqtt_entry_give_up(s, e);
}

/* ---- loading by sequence ---- */

struct mqtt_message *mqtt_loaded_message(const struct mqtt_entry *e, const struct mqtt_js_message *m)
{
    if (e->has_copy && !slice_starts(m->subject, SLICE_LIT(QUEUES_TOPICS)))
        return mqtt_parse_saved_unacked_message(m->data);
    if (e->retained)
        return mqtt_message_of_retained(e->message->subject, m->hdrs, m->data);
    return mqtt_message_new(slice_from(m->subject, sizeof "$MQTT.msgs." - 1), m->hdrs, m->data,
                            mqtt_stored_qos(m->hdrs));
}

static void load_msg_by_sequence(struct mqtt_session *s, slice api, uint64_t seq, mqtt_session_reply_fn *fn,
                                 void *ctx)
{
    char body[MQTT_NAME];
    snprintf(body, sizeof body, "{\"seq\":%llu}", (unsigned long long)seq);
    const struct mqtt_request q = {.kind = "ML", .subject = api, .body = slice_str(body)};
    mqtt_session_request(s, &q, fn, ctx);
}

void mqtt_load_stored_message(struct mqtt_session *s, uint64_t seq, mqtt_session_reply_fn *fn, void *ctx)
{
    load_msg_by_sequence(s, SLICE_LIT("$JS.API.STREAM.MSG.GET.$MQTT_msgs"), seq, fn, ctx);
}

void mqtt_entry_load(struct mqtt_session *s, const struct mqtt_entry *e, mqtt_session_reply_fn *fn)
{
    if (e->retained)
        load_msg_by_sequence(s, SLICE_LIT("$JS.API.STREAM.MSG.GET.$MQTT_rmsgs"), e->message->seq, fn, NULL);
    else if (e->has_copy)
        mqtt_load_saved_unacked_message(s, e, fn);
    else
        mqtt_load_stored_message(s, e->source.seq, fn, NULL);
}

/* Returns whether a side message (copies.c) might hold the entry's message although the session's record does
 * not list one. That happens after a crash between deleting a consumer and saving the record. */
static bool may_have_unlisted_side_message(const struct mqtt_session *s, const struct mqtt_entry *e)
{
    return e->restored && !e->has_copy && !e->retained && s->reader == NULL;
}

static void on_loaded(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    struct mqtt_entry *e = s->queue.loading;
    char why[MQTT_ERROR_MAX];
    s->queue.loading = NULL;
    s->queue.load_is_open = false;
    if (e == NULL || e->sent_at != 0 || e->state == MQTT_ENTRY_PARKED || s->closed)
        return;
    if (mqtt_response_has(answer, answer->has_message && answer->message.subject.len > sizeof "$MQTT.msgs")) {
        struct mqtt_message *m = mqtt_loaded_message(e, &answer->message);
        if (m != NULL)
            mqtt_entry_set_message(&s->queue, e, m);
        else
            mqtt_fail(s->client, "out of memory");
    } else if (answer->outcome == MQTT_ABSENT && may_have_unlisted_side_message(s, e)) {
        e->has_copy = true;
    } else if (answer->outcome == MQTT_ABSENT) {
        e->is_gone = true;
    } else {
        mqtt_fail(s->client, "unable to load a stored message: %s", mqtt_error_text(&answer->error, why));
    }
}

/* Takes a step to obtain the entry's message, or gives up an entry whose message is gone. Returns false if it
 * has to wait for a reply. */
static bool load(struct mqtt_session *s, struct mqtt_entry *e)
{
    if (e->is_gone) {
        mqtt_entry_give_up(s, e);
        return true;
    }
    if (e->retained && e->message->seq == 0) {
        find_retained(s, e);
        return true;
    }
    if (s->queue.load_is_open)
        return false;
    s->queue.loading = e;
    s->queue.load_is_open = true;
    mqtt_entry_load(s, e, on_loaded);
    return false;
}

static bool needs_load(const struct mqtt_entry *e)
{
    return e->message == NULL || e->message->partial;
}

/* ---- sending ---- */

static slice group_of(const struct mqtt_entry *e)
{
    return e->filter != NULL ? e->filter->group : SLICE_EMPTY;
}

/* Returns false when the message cannot be sent to this client at all. */
static bool put_entry(struct mqtt_session *s, const struct mqtt_entry *e, const struct mqtt_message *m,
                      bool dup)
{
    struct client *c = s->client;
    struct mqtt_match all = {.options = e->options};
    if (!client_may_receive(c, client_delivery(c), client_account(c), m->subject, group_of(e)))
        return false;
    if (e->overlaps && (e->options & MQTT_OPTIONS_ID) == 0)
        mqtt_match_stored(s, e->source.seq, m, &all, NULL);
    const struct mqtt_out out = {.subject = m->subject,
                                 .payload = m->payload,
                                 .hdr = m->hdr,
                                 .stored = true,
                                 .options = all.options,
                                 .flags =
                                     (uint8_t)((dup && e->qos > 0 ? 8 : 0) | e->qos << 1 |
                                               (e->retained ? 1 : mqtt_retain_flag(all.options, m->hdr))),
                                 .id = e->id};
    outbox_lock(&c->conn.out);
    bool sent = c->conn.out.state != OUTBOX_OPEN || mqtt_put_publish(c, &out, NULL, client_delivery(c));
    outbox_unlock(&c->conn.out);
    if (sent)
        mqtt_pace_sent(s, m);
    return sent;
}

void mqtt_entry_resend(struct mqtt_session *s, struct mqtt_entry *e, const struct mqtt_message *m)
{
    if (mqtt_socket_is_full(s))
        return;
    e->sent_at = s->loop->now;
    e->dup = true;
    if (!put_entry(s, e, m, true))
        mqtt_entry_decline(s, e);
}

/* Frees the payload of a sent message, which is loaded again if it is needed. A retained entry keeps its
 * subject for the session record. */
static void drop_payload(struct mqtt_session *s, struct mqtt_entry *e)
{
    if (!e->retained) {
        mqtt_entry_set_message(&s->queue, e, NULL);
    } else if (e->message->refs == 1) {
        struct mqtt_message *subject =
            mqtt_message_new(e->message->subject, SLICE_EMPTY, SLICE_EMPTY, e->qos);
        if (subject != NULL)
            mqtt_entry_set_message(&s->queue, e, subject);
    }
}

/* Handles the first entry that has a packet id and is not sent. Returns false when there is nothing to do. */
static bool send_next(struct mqtt_session *s)
{
    struct mqtt_entries *list = &s->queue.publishes;
    struct mqtt_entry *e = list->unsent;
    /* The window of a new connection may be smaller than that of the last one. */
    if (e == NULL || must_wait_for_save(s, e) || mqtt_window_room(s, list->count - list->unsent_count) == 0)
        return false;
    if (needs_load(e))
        return load(s, e);
    if (put_entry(s, e, e->message, e->dup)) {
        mqtt_entries_sent(list, s->loop->now);
        s->order.progress_at = s->loop->now;
        drop_payload(s, e);
    } else {
        mqtt_entry_decline(s, e);
    }
    return true;
}

static void send_pubrels(struct mqtt_session *s)
{
    struct mqtt_entries *list = &s->queue.releases;
    const struct mqtt_entry *e;
    while ((e = list->unsent) != NULL && (e->ack != NULL || e->restored) && !must_wait_for_save(s, e)) {
        mqtt_send_id(s->client, CODEC_MQTT_PUBREL, e->id, MQTT_OK);
        mqtt_entries_sent(list, s->loop->now);
    }
}

/* ---- admitting waiting entries ---- */

static void clear_backlog(struct mqtt_feed *f)
{
    mqtt_queue_set_backlog(f, 0);
}

/* The backlogs of several feeds are merged by stream sequence, which needs the next message of each. */
static bool waits_for_feeds(struct mqtt_session *s)
{
    struct mqtt_queue *q = &s->queue;
    if (q->behind > 0 && q->merge_since == 0)
        q->merge_since = s->loop->now;
    if (q->behind > 0 && s->loop->now - q->merge_since < MERGE_TIMEOUT) {
        wake_at(s, q->merge_since + MERGE_TIMEOUT);
        return true;
    }
    if (q->behind > 0)
        mqtt_each_feed(s, clear_backlog);
    q->merge_since = 0;
    return false;
}

static void assign(struct mqtt_entry *e, const struct mqtt_match *to)
{
    e->filter = to->filter;
    e->parent = to->parent;
    e->overlaps = to->count > 1;
}

static void choose_qos(struct mqtt_entry *e)
{
    e->qos = e->message->qos < e->filter->qos ? e->message->qos : e->filter->qos;
    e->options = e->filter->options;
}

/* Chooses the filter with the highest QoS to deliver a message from the session's queue in $MQTT_msgs, and
 * lists the other filters that need a packet in `others`. Returns false if no matching filter still has to
 * deliver the message. */
static bool choose_filter(struct mqtt_session *s, struct mqtt_entry *e, struct byte_buf *others)
{
    struct mqtt_match found, other;
    mqtt_match_stored(s, e->source.seq, e->message, &found, others);
    if (found.filter == NULL && others->len > 0)
        memcpy(&found, others->ptr + (others->len -= sizeof found), sizeof found);
    for (size_t at = 0; at < others->len; at += sizeof other) {
        memcpy(&other, others->ptr + at, sizeof other);
        if (other.filter->qos > found.filter->qos) {
            memcpy(others->ptr + at, &found, sizeof found);
            found = other;
        }
    }
    assign(e, &found);
    return e->filter != NULL || others->failed;
}

/* Queues a copy of the entry for each further filter that matches it, as listed in `others`. The copies go
 * first, because the ack of the original removes the message from the stored queue. Returns false if the
 * entry has to wait, or the connection has failed. */
static bool enqueue_copies_for_other_filters(struct mqtt_session *s, const struct mqtt_entry *e, slice others)
{
    struct mqtt_match other;
    if (others.len / sizeof other >= UINT16_MAX - s->queue.by_id.count && s->queue.by_id.count > 0)
        return false;
    for (size_t at = 0; at < others.len; at += sizeof other) {
        struct mqtt_entry copy = {.source.seq = e->source.seq, .message = e->message, .dup = e->dup};
        memcpy(&other, others.ptr + at, sizeof other);
        assign(&copy, &other);
        choose_qos(&copy);
        if (copy.qos == 0) {
            (void)put_entry(s, &copy, e->message, false); /* Sending `e` next would report a failure. */
        } else if (!mqtt_queue_add_extra_publish(s, &copy)) {
            mqtt_fail_for(s->client, MQTT_BUSY, "unable to queue a message for all its subscriptions");
            return false;
        }
    }
    return true;
}

static bool is_wanted(struct mqtt_session *s, struct mqtt_entry *e, struct byte_buf *others)
{
    const struct mqtt_message *m = e->message;
    slice publisher;
    if (!mqtt_has_topic(m->subject) || mqtt_has_expired(m->hdr, mqtt_wall_ns(s->account->host) / 1000000))
        return false;
    /* A replaced message is skipped: the client has received the newer one live, perhaps ahead of this
     * queue. */
    if (e->retained)
        return !m->replaced;
    if (e->source.feed == s->reader)
        return choose_filter(s, e, others);
    if ((e->filter->options & MQTT_NO_LOCAL) &&
        codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nmqtt-From"), &publisher) &&
        slice_eq_str(publisher, s->hash))
        return false;
    return !(mqtt_starts_with_wildcard(e->filter->subject) && m->subject.ptr[0] == '$');
}

static void stop_delaying_retained_for_feed(struct mqtt_feed *f)
{
    if (f->owed > 0)
        clear_backlog(f);
}

/* Returns true if stored messages must be sent before the retained ones, because they are older, as when a
 * filter is subscribed again. The session waits only MERGE_TIMEOUT for stored messages, which may have been
 * dropped. It waits longer while the client's window is full, because a consumer then delivers nothing. */
static bool must_send_stored_first(struct mqtt_session *s)
{
    struct mqtt_queue *q = &s->queue;
    int64_t since = q->sent_at > s->saved_at ? q->sent_at : s->saved_at;
    if (q->owed > 0 && q->acked_at > since)
        since = q->acked_at;
    if ((q->heap.count > 0 && q->heap.items[0]->source.seq <= q->retained_after) ||
        (q->owed > 0 && mqtt_window_room(s, q->publishes.count) == 0))
        return true;
    if ((s->reader != NULL ? s->reading.last < q->retained_after : q->owed > 0) &&
        s->loop->now < since + MERGE_TIMEOUT) {
        wake_at(s, since + MERGE_TIMEOUT);
        return true;
    }
    if (q->owed > 0)
        mqtt_each_feed(s, stop_delaying_retained_for_feed);
    q->retained_after = 0;
    return false;
}

/* Sends or discards a loaded entry, or gives it a packet id. Returns false if the entry has to wait. */
static bool dispatch_entry(struct mqtt_session *s, struct mqtt_entry *e, bool has_room,
                           struct byte_buf *others)
{
    if (!is_wanted(s, e, others)) {
        mqtt_entry_finish(s, e);
        return true;
    }
    if (others->failed) {
        mqtt_fail(s->client, "out of memory");
        return false;
    }
    if (!client_may_receive(s->client, client_delivery(s->client), client_account(s->client),
                            e->message->subject, group_of(e))) {
        mqtt_entry_decline(s, e);
        return true;
    }
    choose_qos(e);
    if (!(e->qos > 0 ? has_room : s->queue.publishes.unsent == NULL) ||
        !enqueue_copies_for_other_filters(s, e, buf_view(others)))
        return false;
    if (e->qos > 0)
        return mqtt_entry_admit(s, e);
    s->order.progress_at = s->loop->now;
    if (put_entry(s, e, e->message, false))
        mqtt_entry_finish(s, e);
    else
        mqtt_entry_decline(s, e);
    return true;
}

/* Handles the first entry that waits. Returns false when there is nothing to do. */
static bool admit_next(struct mqtt_session *s)
{
    struct mqtt_queue *q = &s->queue;
    struct mqtt_entry *e = q->retained.first != NULL && !must_send_stored_first(s) ? q->retained.first
                           : q->heap.count > 0                                     ? q->heap.items[0]
                                                                                   : NULL;
    bool has_room = mqtt_window_room(s, q->publishes.count) > 0;
    /* While the PUBRELs of a Go server's session arrive, their packet ids are not known. */
    bool merges = e != NULL && (!e->retained || (s->pubrel != NULL && s->pubrel->behind));
    if (e == NULL || (merges && (!has_room || waits_for_feeds(s))))
        return false;
    /* The messages of a new filter follow its SUBACK and its retained messages. */
    if (!e->retained && e->source.feed == s->reader && (s->batch != NULL || mqtt_order_is_next(s)))
        return false;
    if (needs_load(e))
        return has_room && q->publishes.unsent == NULL && load(s, e);
    SCOPED_BUF others = {0};
    return dispatch_entry(s, e, has_room, &others);
}

static bool has_work(const struct mqtt_queue *q)
{
    return q->publishes.unsent != NULL || q->retained.first != NULL || q->heap.count > 0;
}

void mqtt_queue_pump(struct mqtt_session *s)
{
    struct mqtt_queue *q = &s->queue;
    send_pubrels(s);
    for (unsigned budget = TURN_BUDGET; !s->closed && has_work(q); budget--) {
        if (budget == 0 || mqtt_socket_is_full(s)) {
            wake_at(s, s->loop->now + (budget < TURN_BUDGET ? 0 : mqtt_backoff(s->loop->now - q->sent_at)));
            break;
        }
        mqtt_order_send(s);
        if (!send_next(s) && !admit_next(s))
            break;
    }
    if (s->closed)
        return;
    int64_t live_due = mqtt_order_send(s);
    if (live_due != 0 && q->wake_timer.slot == 0)
        wake_at(s, live_due);
    mqtt_order_update(s);
    mqtt_reader_acknowledge(s);
    mqtt_reader_update_pinned_messages(s);
    mqtt_plan_resend(s);
    if (!s->lifecycle.clean && q->must_save > (s->saving ? s->saving_changes : s->saved))
        mqtt_session_save(s, true);
    else if (!s->saving && q->publishes.unsent != NULL && must_wait_for_save(s, q->publishes.unsent))
        mqtt_session_save(s, false);
    mqtt_feeds_pull(s, mqtt_window_room(s, q->publishes.count + q->heap.count));
}
