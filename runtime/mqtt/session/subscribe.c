/* SUBSCRIBE and UNSUBSCRIBE. Packets of one kind that have arrived together form a *batch*, which takes the
 * steps below once. The connection is not read until the batch is answered, except for pings and
 * acknowledgements if that takes long.
 *
 * SUBSCRIBE: add the filters, save the record, create the consumers or open the queue, remove the filters
 * that failed, wait for the index of retained messages, send SUBACK and queue the retained messages.
 * UNSUBSCRIBE: delete the consumers, save the record, open the queue, send UNSUBACK. */
#include "mqtt/retained/retained.h"
#include "mqtt/session/crossing.h"
#include "mqtt/session/session.h"
#include "mqtt/retained/sync.h"

#include "base/list.h"
#include "base/memory_admit.h"
#include "base/must.h"
#include <stdlib.h>

#define RECORD_MAX ((size_t)1 << 20) /* Bytes of a session record, unless max_payload is larger. */
/* How long a PINGRESP is held back to keep its place after the batch's replies. */
#define PING_DELAY  (3 * NS_PER_SECOND)
#define READER_POLL (NS_PER_SECOND / 10)

enum {
    FILTER_COST =
        400, /* the most bytes that a filter adds to the record, beside three copies of its subject */
    FILTERS_SAVED = 64, /* a clean session with more filters is saved only when its consumers change */
};

/* One filter of the packet. */
struct item {
    /* The filter as a NATS subject, with its share group if it has one. It is empty if the filter is not
     * valid. */
    slice key;
    uint32_t options;
    uint8_t qos;
    uint8_t retain_handling;
    uint8_t code; /* The reason code for SUBACK or UNSUBACK. */
    bool is_new;
};

struct packet {
    struct packet *next;
    uint16_t id;
    size_t count;
    struct item items[]; /* The bytes of the items' keys follow the array. */
};

struct mqtt_batch {
    struct packet *first, *last;
    enum codec_mqtt_type type;
    /* The session record must be saved before the batch is acknowledged. */
    bool must_save;
    /* has_started: the batch's steps have begun, so no packet can join it. has_parked: the batch has stopped
     * the reading of the connection. */
    bool has_started, has_parked;
    struct net_timer timer; /* Resumes reading after PING_DELAY, so that pings get their replies. */
    int64_t since;          /* when the present wait began */
    uint64_t backlog_end;   /* The newest sequence in the session's queue when these SUBSCRIBEs began. */
    uint64_t ticket;        /* The ticket that the present wait is for (sync.h, retained.h). */
};

#define EACH_ITEM(batch, item)                                                  \
    for (struct packet *each = (batch)->first; each != NULL; each = each->next) \
        for (struct item * (item) = each->items; (item) < each->items + each->count; (item)++)

/* ---- the packet ---- */

static void read_item(struct client *c, const struct codec_mqtt_filter *f, uint32_t id, uint8_t **text,
                      struct item *item)
{
    char quoted[MQTT_FAULT_MAX];
    slice key =
        slice_make(*text, mqtt_filter_is_valid(f->filter) ? mqtt_subject_of(f->filter, true, *text) : 0);
    slice subject = key;
    bool shared = mqtt_take_group(&subject).len > 0, bridge = mqtt_of(c)->bridge;
    *text += key.len;
    *item = (struct item){.key = key,
                          .qos = shared && f->qos == 2 ? 1 : f->qos,
                          .retain_handling = f->retain_handling,
                          .options = id | (f->no_local || (bridge && !shared) ? MQTT_NO_LOCAL : 0) |
                                     (f->retain_as_published || bridge ? MQTT_AS_PUBLISHED : 0)};
    if (key.len == 0) {
        mqtt_quoted(quoted, "", f->filter);
        client_log(c, LOG_ERR, "invalid topic filter %s", quoted);
    } else if (item->qos == 2 && mqtt_settings_now(mqtt_of(c)->host).downgrade_qos2_subscribe) {
        mqtt_quoted(quoted, "", f->filter);
        client_log(c, LOG_WRN, "Downgrading subscription QoS2 to QoS1 for %s, as configured", quoted);
        item->qos = 1;
    }
}

static uint64_t newest_queued_seq(const struct mqtt_session *s)
{
    return s->reading.newest > 0 ? s->reading.newest : s->reading.backlog;
}

/* Adds a packet to the batch, with its filters as subjects. Returns NULL after closing the connection. */
static struct packet *add_packet(struct client *c, const struct codec_mqtt_filters *p,
                                 enum codec_mqtt_type type)
{
    struct mqtt_session *s = mqtt_of(c)->session;
    if (s->batch == NULL) {
        s->batch = must_malloc(sizeof *s->batch);
        *s->batch =
            (struct mqtt_batch){.type = type, .since = s->loop->now, .backlog_end = newest_queued_seq(s)};
    }
    struct packet *b =
        calloc(1, sizeof *b + p->count * sizeof b->items[0] + MQTT_SUBJECT_ROOM(p->filters.len));
    struct codec_mqtt_property q;
    struct codec_mqtt_filter f;
    if (b == NULL) {
        mqtt_fail(c, "out of memory");
        return NULL;
    }
    uint32_t id = mqtt_property_find(p->properties, CODEC_MQTT_SUBSCRIPTION_ID, &q) ? q.number : 0;
    uint8_t *text = (uint8_t *)&b->items[p->count];
    b->id = p->packet_id;
    for (slice rest = p->filters;
         b->count < p->count && codec_mqtt_filter_next(&rest, type == CODEC_MQTT_SUBSCRIBE, &f);)
        read_item(c, &f, id, &text, &b->items[b->count++]);
    QUEUE_APPEND(s->batch, b, next);
    return b;
}

void mqtt_batch_free(struct mqtt_session *s)
{
    for (struct packet *p = s->batch != NULL ? s->batch->first : NULL, *next; p != NULL; p = next) {
        next = p->next;
        free(p);
    }
    if (s->batch != NULL)
        net_disarm(s->loop, &s->batch->timer);
    free(s->batch);
    s->batch = NULL;
    s->order.subscribes = false;
}

static void send_reason_codes(struct client *c, const struct packet *b, enum codec_mqtt_type type)
{
    size_t room = b->count + CODEC_MQTT_HEAD_MAX + 3;
    uint8_t *codes = must_malloc(b->count + room);
    for (size_t i = 0; i < b->count; i++)
        codes[i] = b->items[i].code > 2 && !mqtt_is_v5(c) ? MQTT_UNSPECIFIED : b->items[i].code;
    size_t count = mqtt_is_v5(c) || type == CODEC_MQTT_SUBACK ? b->count : 0;
    const struct codec_mqtt_event ev = {.type = type,
                                        .version = mqtt_is_v5(c) ? 5 : 4,
                                        .codes = {.packet_id = b->id, .codes = slice_make(codes, count)}};
    if (client_tracing(c))
        mqtt_trace_out(c, &ev);
    mqtt_send(c, codes + b->count, codec_mqtt_encode(&ev, codes + b->count, room));
    free(codes);
}

/* Sends what is queued before the next packet is read, so that retained messages follow their SUBACK. */
static void end_batch(struct mqtt_session *s)
{
    bool has_parked = s->batch->has_parked;
    mqtt_batch_free(s);
    if (!s->closed)
        mqtt_queue_pump(s);
    if (!s->closed && has_parked)
        net_conn_resume(&s->client->conn);
}

/* Returns false, after closing the connection, when a consumer could not be deleted. */
static bool check_not_abandoned(struct mqtt_session *s)
{
    if (s->abandoned)
        mqtt_fail(s->client, "unable to delete a consumer of the session");
    return !s->abandoned;
}

static int64_t batch_wait_time(const struct mqtt_session *s)
{
    return s->loop->now - s->batch->since;
}

/* Returns whether the session's queue has its present filters. Otherwise `again` runs later, or the
 * connection is closed. A client subscribes again after a disconnect, whereas most clients treat a refusal in
 * SUBACK as final. */
static bool queue_is_current(struct mqtt_session *s, mqtt_step *again)
{
    if (s->reader == NULL || s->reader->state == MQTT_FEED_READY)
        return true;
    if (batch_wait_time(s) >= s->account->host->api_timeout) {
        mqtt_fail_for(s->client, MQTT_BUSY, "unable to store the filters of the session");
    } else if (s->reader->timer.slot != 0 || s->reader->state == MQTT_FEED_FAILED) {
        mqtt_session_after(s, READER_POLL, again);
    } else {
        mqtt_feed_sync(s->reader);
        mqtt_session_then(s, again);
    }
    return false;
}

/* ---- SUBSCRIBE ---- */

static struct mqtt_filter *filter_of(const struct mqtt_session *s, const struct item *item)
{
    return item->code > 2 ? NULL : table_get(&s->filters, item->key);
}

/* Starts to receive from a feed, which is one of the session's JetStream consumers. `f` may be NULL. */
static void start_feed(struct mqtt_feed *f)
{
    if (f == NULL)
        return;
    f->fresh = false;
    mqtt_feed_listen(f);
}

static bool must_send_retained(const struct mqtt_filter *f, const struct item *item)
{
    return f->group.len == 0 && (item->retain_handling == 0 || (item->retain_handling == 1 && item->is_new));
}

/* After a crash, the first message of the backlog must also get the next packet id again. */
static void schedule_retained_after_backlog(struct mqtt_session *s, const struct item *item)
{
    if (!item->is_new || (s->uncertain && s->queue.sent_at == 0) ||
        newest_queued_seq(s) < s->batch->backlog_end)
        s->queue.retained_after = newest_queued_seq(s);
    else if (s->queue.retained_after < s->batch->backlog_end)
        s->queue.retained_after = s->batch->backlog_end;
}

static void send_suback_and_retained(struct mqtt_session *s, const struct packet *b)
{
    send_reason_codes(s->client, b, CODEC_MQTT_SUBACK);
    start_feed(s->pubrel);
    for (size_t i = 0; i < b->count && !s->closed; i++) {
        const struct item *item = &b->items[i];
        struct mqtt_filter *f = filter_of(s, item);
        if (f == NULL)
            continue;
        if (s->queued)
            schedule_retained_after_backlog(s, item);
        f->awaits_retained = false;
        if (must_send_retained(f, item)) {
            mqtt_queue_retained(s, f, NULL);
            mqtt_crossing_watch(s, f);
        }
        start_feed(f->feeds[0]);
        start_feed(f->feeds[1]);
    }
    if (b->next != NULL && !s->closed)
        mqtt_queue_pump(s);
}

static void answer_subscribe(struct mqtt_session *s)
{
    if (mqtt_retained_is_current(s->account, s->loop, s->batch->ticket)) {
        if (!s->queued)
            mqtt_each_feed(s, mqtt_queue_retained_after_backlog);
        for (const struct packet *p = s->batch->first; p != NULL && !s->closed; p = p->next)
            send_suback_and_retained(s, p);
        end_batch(s);
    } else if (batch_wait_time(s) < s->account->host->api_timeout ||
               mqtt_retained_loading(s->account->retained, s->loop->now)) {
        mqtt_session_after(s, mqtt_backoff(batch_wait_time(s)), answer_subscribe);
    } else {
        mqtt_fail_for(s->client, MQTT_BUSY, "unable to read the retained messages");
    }
}

/* Waits, for MQTT_HUB_WAIT at most, until the retained messages for the new filters have been fetched from
 * the hub. */
static void await_hub(struct mqtt_session *s)
{
    if (batch_wait_time(s) < MQTT_HUB_WAIT && !mqtt_sync_has_fetched(s->account->sync, s->batch->ticket)) {
        mqtt_session_after(s, mqtt_backoff(batch_wait_time(s)), await_hub);
        return;
    }
    s->batch->ticket = mqtt_retained_ticket(s->account->retained, s->loop->now);
    answer_subscribe(s);
}

/* Requests the retained messages that match the batch's filters. The filters are active by now, so a retained
 * message that is not yet in the index arrives later as an ordinary message. */
static void find_retained(struct mqtt_session *s)
{
    struct mqtt_batch *b = s->batch;
    if (!queue_is_current(s, find_retained))
        return;
    b->since = s->loop->now;
    EACH_ITEM(b, item)
    {
        const struct mqtt_filter *f = filter_of(s, item);
        uint64_t ticket = f != NULL ? mqtt_sync_want(s->account->sync, s->loop, f->subject) : 0;
        b->ticket = ticket > b->ticket ? ticket : b->ticket;
    }
    await_hub(s);
}

static void save_if_needed(struct mqtt_session *s, mqtt_step *next)
{
    if (s->batch->must_save)
        mqtt_session_save(s, true);
    s->batch->must_save = false;
    mqtt_session_then(s, next);
}

static void save_after_refusals(struct mqtt_session *s)
{
    if (check_not_abandoned(s))
        save_if_needed(s, find_retained);
}

static bool has_failed(const struct mqtt_feed *f)
{
    return f != NULL && f->state == MQTT_FEED_FAILED;
}

/* A filter is refused if its consumers could not be created. It is downgraded to QoS 1 if the PUBREL consumer
 * could not be created. */
static void check_consumers(struct mqtt_session *s)
{
    struct mqtt_batch *b = s->batch;
    if (!queue_is_current(s, check_consumers))
        return;
    EACH_ITEM(b, item)
    {
        struct mqtt_filter *f = filter_of(s, item);
        if (f != NULL && (has_failed(f->feeds[0]) || has_failed(f->feeds[1]) ||
                          !mqtt_listen(s->client, item->key, mqtt_filter_is_stored(f), f->options))) {
            mqtt_filter_remove(s, f);
            f = NULL;
            b->must_save = true;
        }
        if (f != NULL)
            mqtt_match_follow(s, f);
        if (f == NULL && item->code <= 2)
            item->code = MQTT_UNSPECIFIED;
        if (f != NULL && item->code == 2 && has_failed(s->pubrel)) {
            item->code = 1;
            f->qos = f->qos == 2 ? 1 : f->qos;
        }
    }
    mqtt_set_subscribing(s->client, false);
    if (has_failed(s->pubrel)) {
        mqtt_feed_delete(s->pubrel);
        b->must_save = true;
    }
    mqtt_session_then(s, save_after_refusals);
}

static void create_consumers(struct mqtt_session *s)
{
    if (s->pubrel != NULL)
        mqtt_feed_sync(s->pubrel);
    EACH_ITEM(s->batch, item)
    {
        const struct mqtt_filter *f = filter_of(s, item);
        for (size_t k = 0; f != NULL && k < 2; k++) {
            if (f->feeds[k] != NULL)
                mqtt_feed_sync(f->feeds[k]);
        }
    }
    mqtt_session_then(s, check_consumers);
}

static void save_filters(struct mqtt_session *s)
{
    if (check_not_abandoned(s))
        save_if_needed(s, create_consumers);
}

/* Returns whether the session has room for the filter, and logs a refusal. Besides max_filters, the record's
 * size is limited, because it travels between servers as one message. */
static bool has_room(struct mqtt_session *s, const struct item *item, bool is_new)
{
    const struct mqtt_settings settings = mqtt_settings_now(s->account->host);
    uint32_t max_filters = settings.max_filters;
    int64_t configured = client_settings(s->client->host)->max_payload;
    size_t max_payload = configured > 0 ? (size_t)configured : 0;
    size_t least = s->account->host->alone ? 8 * RECORD_MAX : RECORD_MAX;
    if (settings.hubs > 0 && max_payload > 0) /* Unlike a route, a leaf connection enforces max_payload. */
        least = 0;
    size_t max_bytes = (max_payload > least ? max_payload : least) / 3 * 2;
    if ((!is_new || s->filters.count < max_filters) &&
        s->filter_bytes + 3 * mqtt_filter_key_bytes(item->key) + FILTER_COST <= max_bytes)
        return true;
    log_limited_key(s->client->host->log, LOG_ERR, slice_str(s->hash),
                    "%s - Subscription refused: the session has %zu filters, the most that %s allows",
                    s->client->label, s->filters.count,
                    s->filters.count >= max_filters ? "mqtt.max_filters" : "max_payload");
    return false;
}

/* Returns whether the memory budget allows another filter, and logs a refusal. The check is needed because a
 * queue's filters stay in memory after the connection has ended. */
static bool has_memory(struct mqtt_session *s, const struct item *item)
{
    enum { FILTER_BYTES = 512, KEY_COPIES = 4 };
    const bool lasts = item->qos > 0 && !s->lifecycle.clean;
    if (memory_admits(s->client->host->env->memory, lasts ? MEMORY_FOR_OBJECT : MEMORY_FOR_CLIENT,
                      FILTER_BYTES + KEY_COPIES * (int64_t)item->key.len, 0))
        return true;
    log_limited(s->client->host->log, LOG_ERR,
                "%s - Subscription refused: the server is near its memory limit", s->client->label);
    return false;
}

/* Returns the code for SUBACK. */
static uint8_t add_filter(struct mqtt_session *s, struct item *item)
{
    struct mqtt_filter *f = table_get(&s->filters, item->key);
    slice subject = item->key;
    mqtt_take_group(&subject);
    item->is_new = f == NULL;
    if (item->key.len == 0)
        return MQTT_BAD_FILTER;
    if ((f == NULL || item->qos > f->qos) && (!has_room(s, item, f == NULL) || !has_memory(s, item)))
        return MQTT_QUOTA;
    bool was_stored = f != NULL && mqtt_filter_is_stored(f);
    if (!was_stored && item->qos > 0 && subject.len == item->key.len && mqtt_reader_lacks_rules(s, subject) &&
        mqtt_settings_now(s->account->host).limits_queues) {
        client_log(s->client, LOG_ERR,
                   "Subscription refused: with limited queues, a filter of QoS 1 or 2 may overlap "
                   "at most 4 MiB of the subscribe lists");
        return MQTT_QUOTA;
    }
    bool lowered = was_stored && item->qos == 0 && s->queued && f->group.len == 0;
    /* A filter that is raised from QoS 0 gets messages directly until its consumer exists. */
    bool stored_now = lowered || (item->qos > 0 && (f == NULL || was_stored));
    if (slice_starts(subject, SLICE_LIT("$MQTT.")) ||
        !mqtt_listen(s->client, item->key, stored_now,
                     item->options | (item->retain_handling == 2 ? MQTT_NO_RETAINED : 0)))
        return MQTT_NOT_AUTHORIZED;
    if (f == NULL)
        f = mqtt_filter_add(s, item->key);
    bool changed = item->is_new || f->qos != item->qos || f->options != item->options;
    size_t feeds = s->feed_count;
    bool changes_queue = s->queued && f->group.len == 0 && !was_stored && item->qos > 0;
    if (changes_queue) {
        mqtt_reader_stop(s);
        /* The record is saved before the queue names the filter's start. A queue that is restored from that
         * record must not repeat what the other filters have delivered. */
        f->positions[0] = f->positions[1] = s->reading.passed;
    }
    if (lowered && !f->lowered)
        mqtt_queue_forget_filter(s, f);
    f->lowered = lowered;
    f->awaits_retained |= must_send_retained(f, item);
    f->qos = item->qos;
    f->options = item->options;
    mqtt_filter_adjust_feeds(s, f);
    if (!s->closed)
        mqtt_filter_authorize(s, f);
    if (!s->closed && (s->feed_count > feeds || changes_queue))
        mqtt_set_subscribing(s->client, true);
    s->changes += changed;
    if (s->feed_count != feeds || (changed && (!s->lifecycle.clean || s->filters.count <= FILTERS_SAVED)))
        s->batch->must_save = true;
    return item->qos;
}

void mqtt_on_subscribe(struct client *c, const struct codec_mqtt_filters *p)
{
    struct mqtt_session *s = mqtt_of(c)->session;
    struct packet *b = add_packet(c, p, CODEC_MQTT_SUBSCRIBE);
    s->order.subscribes = b != NULL;
    mqtt_order_update(s);
    for (size_t i = 0; b != NULL && i < b->count && !s->closed; i++)
        b->items[i].code = add_filter(s, &b->items[i]);
}

/* ---- UNSUBSCRIBE ---- */

static void answer_unsubscribe(struct mqtt_session *s)
{
    if (!queue_is_current(s, answer_unsubscribe))
        return;
    for (const struct packet *p = s->batch->first; p != NULL; p = p->next) {
        if (mqtt_is_v5(s->client))
            send_reason_codes(s->client, p, CODEC_MQTT_UNSUBACK);
        else
            mqtt_send_id(s->client, CODEC_MQTT_UNSUBACK, p->id, MQTT_OK);
    }
    end_batch(s);
}

static void save_removals(struct mqtt_session *s)
{
    if (check_not_abandoned(s))
        save_if_needed(s, answer_unsubscribe);
}

void mqtt_on_unsubscribe(struct client *c, const struct codec_mqtt_filters *p)
{
    struct mqtt_session *s = mqtt_of(c)->session;
    struct packet *b = add_packet(c, p, CODEC_MQTT_UNSUBSCRIBE);
    for (size_t i = 0; b != NULL && i < b->count; i++) {
        struct item *item = &b->items[i];
        struct mqtt_filter *f = table_get(&s->filters, item->key);
        item->code = f != NULL ? MQTT_OK : item->key.len > 0 ? MQTT_NO_SUBSCRIPTION : MQTT_BAD_FILTER;
        if (f == NULL)
            continue;
        s->batch->must_save |= !s->lifecycle.clean || s->filters.count <= FILTERS_SAVED;
        mqtt_filter_bequeath(s, f);
        if (s->closed)
            return;
        mqtt_filter_remove(s, f);
    }
}

/* ---- the batch ---- */

bool mqtt_batch_admits(const struct client *c, uint8_t first)
{
    const struct mqtt_session *s = mqtt_of(c)->session;
    enum codec_mqtt_type type = (enum codec_mqtt_type)(first >> 4);
    return s == NULL || s->batch == NULL ||
           type == (s->batch->has_started ? CODEC_MQTT_PINGREQ : s->batch->type) ||
           type == CODEC_MQTT_PUBACK || type == CODEC_MQTT_PUBCOMP;
}

static void on_batch_timer(void *ctx)
{
    struct mqtt_session *s = ctx;
    s->batch->has_parked = false;
    if (!s->closed)
        net_conn_resume(&s->client->conn);
}

void mqtt_batch_start(struct client *c, slice unread)
{
    struct mqtt_session *s = mqtt_of(c)->session;
    struct mqtt_batch *b = s != NULL ? s->batch : NULL;
    if (b == NULL || b->has_parked ||
        (b->has_started && (unread.len == 0 || mqtt_batch_admits(c, unread.ptr[0]))))
        return;
    b->has_parked = true;
    net_conn_park(&c->conn);
    if (b->has_started)
        return;
    b->has_started = true;
    net_arm(s->loop, &b->timer, s->loop->now + PING_DELAY, on_batch_timer, s);
    mqtt_session_then(s, b->type == CODEC_MQTT_SUBSCRIBE ? save_filters : save_removals);
}
