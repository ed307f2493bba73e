/* The entries of a session's delivery queue: how they arrive, change state and leave. See queue_private.h. */
#include "mqtt/session/queue_private.h"

#include "base/must.h"

#include <assert.h>
#include <midge/ack.h>
#include <midge/headers.h>
#include <stdio.h>
#include <stdlib.h>

/* The packet ids of QoS 1 are saved once a message has been unacknowledged for this long, and for longer with
 * a large record. A client that acknowledges promptly therefore causes no writes. */
#define CHECKPOINT_DELAY       (NS_PER_SECOND / 10)
#define CHECKPOINT_NS_PER_BYTE 4000

/* ---- lists and the heap ---- */

static void append(struct mqtt_entries *list, struct mqtt_entry *e)
{
    e->prev = list->last;
    e->next = NULL;
    e->sent_at = 0;
    e->skipped = false;
    *(list->last != NULL ? &list->last->next : &list->first) = e;
    list->last = e;
    list->unsent = list->unsent != NULL ? list->unsent : e;
    list->count++;
    list->unsent_count++;
}

static void unlink_entry(struct mqtt_entries *list, struct mqtt_entry *e)
{
    *(e->prev != NULL ? &e->prev->next : &list->first) = e->next;
    *(e->next != NULL ? &e->next->prev : &list->last) = e->prev;
    list->unsent = list->unsent == e ? e->next : list->unsent;
    list->count--;
    list->unsent_count -= e->sent_at == 0;
}

void mqtt_entries_sent(struct mqtt_entries *list, int64_t now)
{
    list->unsent->sent_at = now > 0 ? now : 1;
    list->unsent = list->unsent->next;
    list->unsent_count--;
}

static bool is_older(struct mqtt_entry *const *a, struct mqtt_entry *const *b)
{
    return (*a)->source.seq < (*b)->source.seq;
}

HEAP_FUNCTIONS(mqtt_heap, is_older, HEAP_UNPLACED)

static void update_lagging_count(struct mqtt_feed *f)
{
    bool behind = f->backlog > 0 && f->waiting == 0;
    f->session->queue.behind += (uint32_t)behind - (uint32_t)f->behind;
    f->behind = behind;
}

static void set_msgs_due_before_retained(struct mqtt_feed *f, uint64_t owed)
{
    f->session->queue.owed += owed - f->owed;
    f->owed = owed;
}

void mqtt_queue_set_backlog(struct mqtt_feed *f, uint64_t backlog)
{
    f->backlog = backlog;
    if (f->owed > backlog)
        set_msgs_due_before_retained(f, backlog);
    update_lagging_count(f);
}

static void hold_retained_msgs_until_seq(struct mqtt_queue *q, uint64_t seq)
{
    q->retained_after = seq > q->retained_after ? seq : q->retained_after;
}

void mqtt_queue_count_delivery(struct mqtt_feed *f, uint64_t seq, uint64_t backlog)
{
    if (f->owed > 0) {
        set_msgs_due_before_retained(f, f->owed - 1);
        hold_retained_msgs_until_seq(&f->session->queue, seq);
    }
    mqtt_queue_set_backlog(f, backlog);
}

void mqtt_queue_retained_after_backlog(struct mqtt_feed *f)
{
    if (f->filter == NULL || f->shared)
        return;
    set_msgs_due_before_retained(f, f->backlog);
    if (f->waiting > 0)
        hold_retained_msgs_until_seq(&f->session->queue, f->accepted);
}

static struct mqtt_entries *list_of(struct mqtt_queue *q, const struct mqtt_entry *e)
{
    switch ((enum mqtt_entry_state)e->state) {
    case MQTT_ENTRY_WAITING:
        return &q->retained;
    case MQTT_ENTRY_PUBLISH:
        return &q->publishes;
    case MQTT_ENTRY_RELEASED:
        return &q->releases;
    case MQTT_ENTRY_PARKED:
        break;
    }
    return &q->parked;
}

/* Takes the entry out of its list, or off the top of the heap, which moves its feed's cursor. */
static void remove_from_list_or_heap(struct mqtt_queue *q, struct mqtt_entry *e)
{
    if (e->state != MQTT_ENTRY_WAITING || e->retained) {
        if (e->state == MQTT_ENTRY_WAITING)
            e->filter->retained_waiting--;
        unlink_entry(list_of(q, e), e);
        return;
    }
    assert(q->heap.items[0] == e && e->source.feed != NULL);
    mqtt_heap_pop(&q->heap);
    e->source.feed->cursor = e->source.seq;
    e->source.feed->waiting--;
    update_lagging_count(e->source.feed);
}

static void move(struct mqtt_session *s, struct mqtt_entry *e, enum mqtt_entry_state state)
{
    remove_from_list_or_heap(&s->queue, e);
    e->state = (uint8_t)state;
    e->change = ++s->changes;
    append(list_of(&s->queue, e), e);
}

/* ---- entries ---- */

static struct mqtt_entry *find_id(const struct mqtt_queue *q, uint16_t id)
{
    return table_get(&q->by_id, slice_make(&id, sizeof id));
}

static void set_id(struct mqtt_queue *q, struct mqtt_entry *e, uint16_t id)
{
    e->id = id;
    table_put(&q->by_id, &e->by_id, slice_make(&e->id, sizeof e->id));
}

uint16_t mqtt_queue_next_id(struct mqtt_queue *q)
{
    if (q->by_id.count == UINT16_MAX)
        return 0;
    do
        q->last_id++;
    while (q->last_id == 0 || find_id(q, q->last_id) != NULL);
    return q->last_id;
}

static void clear_source(struct mqtt_queue *q, struct mqtt_entry *e)
{
    if (e->source.feed != NULL)
        table_drop(&q->by_source, &e->by_source);
    e->source.feed = NULL;
}

static slice source_key(const struct mqtt_entry *e)
{
    return slice_make(&e->source, sizeof e->source);
}

void mqtt_entry_set_feed(struct mqtt_session *s, struct mqtt_entry *e, struct mqtt_feed *f)
{
    clear_source(&s->queue, e);
    e->source.feed = f;
    if (f == NULL || table_get(&s->queue.by_source, source_key(e)) != NULL)
        e->source.feed = NULL;
    else
        table_put(&s->queue.by_source, &e->by_source, source_key(e));
}

void mqtt_entry_set_message(struct mqtt_queue *q, struct mqtt_entry *e, struct mqtt_message *m)
{
    if (!e->retained && e->message != NULL)
        atomic_fetch_sub_explicit(&q->bytes, mqtt_message_size(e->message), memory_order_relaxed);
    if (!e->retained && m != NULL)
        atomic_fetch_add_explicit(&q->bytes, mqtt_message_size(m), memory_order_relaxed);
    mqtt_message_drop(e->message);
    e->message = m;
}

void mqtt_entry_free(struct mqtt_session *s, struct mqtt_entry *e)
{
    if (s->queue.loading == e)
        s->queue.loading = NULL;
    mqtt_entry_set_message(&s->queue, e, NULL);
    free(e->ack);
    free(e);
}

/* Frees an entry that is in the tables but in no list. */
static void destroy(struct mqtt_session *s, struct mqtt_entry *e)
{
    clear_source(&s->queue, e);
    if (e->id != 0)
        table_drop(&s->queue.by_id, &e->by_id);
    mqtt_entry_free(s, e);
}

/* Sends `body` to the entry's ack subject, if it has one. An empty body acknowledges the message. */
static void send_to_ack_subject(struct mqtt_session *s, const struct mqtt_entry *e, slice body)
{
    if (e->ack != NULL)
        mqtt_publish_internal(s->account, s->loop, slice_str(e->ack), SLICE_EMPTY, body);
}

static void acknowledge(struct mqtt_session *s, struct mqtt_entry *e)
{
    send_to_ack_subject(s, e, SLICE_EMPTY);
    free(e->ack);
    e->ack = NULL;
}

/* ---- checkpoints ---- */

static int64_t checkpoint_delay(const struct mqtt_session *s)
{
    return CHECKPOINT_DELAY + (int64_t)s->filter_bytes * CHECKPOINT_NS_PER_BYTE;
}

static void on_checkpoint(void *ctx);

static void schedule_checkpoint(struct mqtt_session *s)
{
    if (!s->lifecycle.clean && !s->closed && s->queue.save_timer.slot == 0)
        net_arm(s->loop, &s->queue.save_timer, s->loop->now + checkpoint_delay(s), on_checkpoint, s);
}

/* Saves the session's record if it lists a completed packet, or lacks one that has been unacknowledged for a
 * while. */
static void on_checkpoint(void *ctx)
{
    struct mqtt_session *s = ctx;
    bool due = s->queue.outdated > s->saving_changes, unsaved = false;
    for (const struct mqtt_entry *e = s->queue.publishes.last; e != NULL && e->change > s->saving_changes;
         e = e->prev) {
        unsaved = unsaved || !mqtt_entry_is_shared(e);
        due = due || (!mqtt_entry_is_shared(e) && e->sent_at != 0 &&
                      s->loop->now - e->sent_at >= checkpoint_delay(s) / 2);
    }
    if (due && !s->closed)
        mqtt_session_save(s, false);
    else if (unsaved)
        schedule_checkpoint(s);
}

/* ---- changes of state ---- */

/* Chooses a packet id, or returns 0 if none is free. A stored message of QoS 1 must get the same id after a
 * crash. An id that is derived from its sequence needs no write for that. A session's first ids come from a
 * counter, as in the Go server, and so does the substitute for a derived id that is in use. Such ids are
 * saved before they are sent, unless the record implies them. */
static uint16_t choose_id(struct mqtt_session *s, struct mqtt_entry *e)
{
    enum { COUNTED_IDS = 32 };
    struct mqtt_queue *q = &s->queue;
    /* 0 means that the retained message is still being stored. */
    uint64_t seq = e->retained ? e->message->seq : e->source.seq;
    uint16_t derived = (uint16_t)((seq + q->id_offset) % UINT16_MAX + 1);
    bool is_kept = e->qos == 1 && !s->lifecycle.clean;
    bool is_stored = is_kept && !mqtt_entry_is_shared(e);
    if (is_stored && seq != 0 && q->last_id >= COUNTED_IDS && find_id(q, derived) == NULL)
        return derived;
    if (is_stored && q->last_id < COUNTED_IDS) /* The derived ids continue where the counted ones end. */
        q->id_offset = (uint16_t)((q->last_id + 0u + UINT16_MAX - seq % UINT16_MAX) % UINT16_MAX);
    bool is_implied =
        !e->retained && s->changes == s->saved && q->last_id < COUNTED_IDS && s->feed_count == 1;
    e->needs_save = (is_stored && !is_implied) || (is_kept && q->last_id + 1 == COUNTED_IDS);
    return mqtt_queue_next_id(q);
}

bool mqtt_entry_admit(struct mqtt_session *s, struct mqtt_entry *e)
{
    uint16_t id = choose_id(s, e);
    if (id == 0)
        return false;
    move(s, e, MQTT_ENTRY_PUBLISH);
    set_id(&s->queue, e, id);
    if (e->qos == 2)
        s->queue.must_save = e->change;
    else
        schedule_checkpoint(s);
    return true;
}

bool mqtt_queue_add_extra_publish(struct mqtt_session *s, const struct mqtt_entry *copy)
{
    struct mqtt_queue *q = &s->queue;
    uint16_t id = mqtt_queue_next_id(q);
    if (id == 0)
        return false;
    struct mqtt_entry *e = must_malloc(sizeof *e);
    *e = *copy;
    e->message = NULL;
    mqtt_entry_set_message(q, e, mqtt_message_ref(copy->message));
    e->state = MQTT_ENTRY_PUBLISH;
    e->change = ++s->changes;
    e->needs_save = !s->lifecycle.clean; /* The new packet id must be saved in the record. */
    set_id(q, e, id);
    append(&q->publishes, e);
    return true;
}

void mqtt_entry_finish(struct mqtt_session *s, struct mqtt_entry *e)
{
    s->changes++;
    /* After a crash, the queue's position shows that such a message is complete. */
    bool is_in_queue = e->qos == 1 && s->reader != NULL && e->source.feed == s->reader;
    if (e->id != 0 && e->change <= s->saving_changes && !is_in_queue && !mqtt_entry_is_shared(e)) {
        s->queue.outdated = s->changes;
        schedule_checkpoint(s);
    }
    remove_from_list_or_heap(&s->queue, e);
    acknowledge(s, e);
    mqtt_discard_unacked_copy(s, e);
    destroy(s, e);
    mqtt_session_wake(s);
}

/* Moves a QoS 2 entry to the PUBREL stage: acknowledges its message to JetStream, and keeps only its packet
 * id. */
static void release(struct mqtt_session *s, struct mqtt_entry *e)
{
    move(s, e, MQTT_ENTRY_RELEASED);
    acknowledge(s, e);
    mqtt_discard_unacked_copy(s, e);
    clear_source(&s->queue, e);
    mqtt_entry_set_message(&s->queue, e, NULL);
    if (s->queue.loading == e)
        s->queue.loading = NULL;
    e->filter = NULL;
    e->retained = false;
    s->queue.must_save = e->change;
    mqtt_session_wake(s);
}

void mqtt_entry_give_up(struct mqtt_session *s, struct mqtt_entry *e)
{
    if (e->qos != 2 || !e->dup || e->id == 0) {
        mqtt_entry_finish(s, e);
        return;
    }
    release(s, e);
    e->restored = true;
}

/* Lets the consumer deliver the message again after `delay` ns, unless it is acknowledged before. */
static void nak_with_delay(struct mqtt_session *s, const struct mqtt_entry *e, uint64_t delay)
{
    char body[64];
    snprintf(body, sizeof body, "-NAK {\"delay\":%llu}", (unsigned long long)delay);
    send_to_ack_subject(s, e, slice_str(body));
}

/* The consumer may choose the same member again. So the message is redelivered after a pause that doubles
 * each time. The pause has a random part, so that it does not stay in step with the members' pull
 * requests. */
void mqtt_entry_decline(struct mqtt_session *s, struct mqtt_entry *e)
{
    enum { DOUBLINGS_MAX = 11 /* The pause starts at one millisecond. */ };
    struct codec_ack_reply ack;
    if (!mqtt_entry_is_shared(e) || e->ack == NULL || !codec_ack_reply_read(slice_str(e->ack), &ack)) {
        mqtt_entry_give_up(s, e);
        return;
    }
    mqtt_note_declined(s->client);
    uint64_t random, pause = (uint64_t)NS_PER_SECOND / 1000
                             << (ack.delivered < DOUBLINGS_MAX ? ack.delivered : DOUBLINGS_MAX);
    env_random(s->loop->env, &random, sizeof random);
    nak_with_delay(s, e, pause / 2 + random % (pause / 2));
    remove_from_list_or_heap(&s->queue, e);
    destroy(s, e);
    mqtt_session_wake(s);
}

/* ---- the client's acknowledgements ---- */

/* Records an acknowledgement as progress, and returns its entry or NULL. A client may acknowledge a packet
 * from its previous connection before that packet is sent again. */
static struct mqtt_entry *take_ack(struct mqtt_session *s, uint16_t id, enum mqtt_entry_state state)
{
    struct mqtt_entry *e = find_id(&s->queue, id);
    if (e == NULL || e->state != state || (e->sent_at == 0 && !e->restored))
        return NULL;
    mqtt_pace_acked(s, e);
    return e;
}

void mqtt_queue_puback(struct mqtt_session *s, uint16_t id)
{
    struct mqtt_entry *e = take_ack(s, id, MQTT_ENTRY_PUBLISH);
    if (e != NULL)
        mqtt_entry_finish(s, e);
}

void mqtt_queue_pubcomp(struct mqtt_session *s, uint16_t id)
{
    struct mqtt_entry *e = take_ack(s, id, MQTT_ENTRY_RELEASED);
    if (e != NULL)
        mqtt_entry_finish(s, e);
}

static void on_pubrel_stored(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    char why[MQTT_ERROR_MAX];
    if (mqtt_response_has(answer, answer->seq > 0))
        return;
    s->abandoned |= !s->active; /* A conversion must not continue without the stored PUBREL. */
    if (s->client != NULL)
        mqtt_fail(s->client, "unable to store PUBREL: %s", mqtt_error_text(&answer->error, why));
}

void mqtt_queue_store_pubrel(struct mqtt_session *s, uint16_t id)
{
    char subject[MQTT_NAME], hdr[MQTT_NAME];
    snprintf(subject, sizeof subject, "$MQTT.out.pubrel.%s", s->hash);
    snprintf(hdr, sizeof hdr, "NATS/1.0\r\nNmqtt-PubRel:%u\r\n\r\n", id);
    const struct mqtt_request q = {.kind = "MS", .subject = slice_str(subject), .hdr = slice_str(hdr)};
    mqtt_session_request(s, &q, on_pubrel_stored, NULL);
}

void mqtt_queue_pubrec(struct mqtt_session *s, uint16_t id, uint8_t reason)
{
    struct mqtt_entry *e = take_ack(s, id, MQTT_ENTRY_PUBLISH);
    const struct mqtt_entry *known = find_id(&s->queue, id);
    if (reason >= MQTT_UNSPECIFIED) { /* the client refuses the message */
        mqtt_queue_puback(s, id);
    } else if (e != NULL && e->qos == 2) {
        release(s, e);
        e->restored = s->pubrel == NULL || s->pubrel->listener == NULL;
        if (!e->restored)
            mqtt_queue_store_pubrel(s, id);
    } else if (known == NULL || known->sent_at != 0) {
        mqtt_send_id(s->client, CODEC_MQTT_PUBREL, id, known != NULL ? MQTT_OK : MQTT_NO_SUCH_ID);
    }
}

/* ---- deliveries of consumers ---- */

/* Moves the JetStream ack subject of a new delivery to the entry that the session already has for it. */
static void take_ack_subject(struct mqtt_entry *known, struct mqtt_entry *delivery)
{
    free(known->ack);
    known->ack = delivery->ack;
    delivery->ack = NULL;
}

static uint16_t pubrel_id(const struct mqtt_message *m)
{
    slice value;
    unsigned id = 0;
    if (m == NULL || !codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nmqtt-PubRel"), &value))
        return 0;
    for (size_t i = 0; i < value.len && id <= UINT16_MAX; i++)
        id = id * 10 + (unsigned)(value.ptr[i] - '0');
    return id <= UINT16_MAX ? (uint16_t)id : 0;
}

static void accept_pubrel(struct mqtt_session *s, struct mqtt_entry *e, uint64_t delivered)
{
    struct mqtt_feed *f = e->source.feed;
    uint16_t id = pubrel_id(e->message);
    struct mqtt_entry *known = find_id(&s->queue, id);
    bool is_new = e->source.seq > f->accepted;
    if (is_new)
        f->cursor = f->accepted = e->source.seq;
    e->source.feed = NULL;
    /* The record of a Go server does not list this PUBREL. */
    if (known == NULL && id != 0 && is_new && s->adopted) {
        mqtt_entry_set_message(&s->queue, e, NULL);
        e->state = MQTT_ENTRY_RELEASED;
        e->qos = 2;
        s->queue.must_save = e->change = ++s->changes;
        set_id(&s->queue, e, id);
        append(&s->queue.releases, e);
        return;
    }
    if (known != NULL && known->state == MQTT_ENTRY_RELEASED) {
        if (is_new)
            acknowledge(s, known); /* Acknowledges an earlier stored PUBREL with the same packet id. */
        take_ack_subject(known, e);
        if (delivered > 1 && mqtt_entry_is_overdue(s, known, f->consumer->ack_wait))
            mqtt_send_id(s->client, CODEC_MQTT_PUBREL, id, MQTT_OK);
    }
    acknowledge(s, e);
    mqtt_entry_free(s, e);
}

static void accept_redelivery(struct mqtt_session *s, struct mqtt_entry *known, struct mqtt_entry *e,
                              uint64_t delivered)
{
    take_ack_subject(known, e);
    if (e->message == NULL)
        return;
    if (known->sent_at == 0 && known->message == NULL)
        mqtt_entry_set_message(&s->queue, known, mqtt_message_ref(e->message));
    else if (delivered > 1 && known->state == MQTT_ENTRY_PUBLISH &&
             mqtt_entry_is_overdue(s, known, e->source.feed->consumer->ack_wait))
        mqtt_entry_resend(s, known, e->message);
}

/* Sends in-progress acks for the messages of shared subscriptions, so that their consumer does not redeliver
 * them to another member. */
static void send_in_progress_acks(void *ctx)
{
    struct mqtt_session *s = ctx;
    struct mqtt_queue *q = &s->queue;
    int64_t wait = 0;
    for (struct table_item *item = table_item_after(&q->by_source, NULL); item != NULL && !s->closed;
         item = table_item_after(&q->by_source, item)) {
        const struct mqtt_entry *e = CONTAINER_OF(item, struct mqtt_entry, by_source);
        if (!mqtt_entry_is_shared(e))
            continue;
        send_to_ack_subject(s, e, SLICE_LIT("+WPI"));
        wait = e->source.feed->consumer->ack_wait;
    }
    if (wait > 0)
        net_arm(s->loop, &q->hold_timer, s->loop->now + wait / 2, send_in_progress_acks, s);
    /* This server may have missed a takeover while it was cut off. The save then fails and closes the
     * session. */
    if (wait > 0 && !s->account->host->alone)
        mqtt_session_save(s, false);
}

static void accept_new(struct mqtt_session *s, struct mqtt_entry *e, uint64_t delivered)
{
    struct mqtt_queue *q = &s->queue;
    struct mqtt_feed *f = e->source.feed;
    if (!mqtt_heap_push(&q->heap, e)) {
        mqtt_entry_free(s, e);
        mqtt_fail(s->client, "out of memory");
        return;
    }
    table_put(&q->by_source, &e->by_source, source_key(e));
    e->filter = f->filter;
    e->parent = f->kind == MQTT_FEED_PARENT;
    e->dup = f->shared ? delivered > 1 : e->source.seq <= f->maybe_sent;
    f->accepted = e->source.seq;
    f->waiting++;
    update_lagging_count(f);
    if (f->shared && q->hold_timer.slot == 0)
        net_arm(s->loop, &q->hold_timer, s->loop->now + f->consumer->ack_wait / 2, send_in_progress_acks, s);
}

void mqtt_queue_accept(struct mqtt_session *s, struct mqtt_entry *e, uint64_t delivered)
{
    const struct mqtt_feed *f = e->source.feed;
    struct table_item *known = table_get(&s->queue.by_source, source_key(e));
    mqtt_session_wake(s);
    if (f->kind == MQTT_FEED_PUBREL) {
        accept_pubrel(s, e, delivered);
    } else if (known == NULL && (f->shared || e->source.seq > f->accepted)) {
        accept_new(s, e, delivered);
    } else {
        if (known != NULL)
            accept_redelivery(s, CONTAINER_OF(known, struct mqtt_entry, by_source), e, delivered);
        acknowledge(s, e); /* A delivery without an entry has been completed already. */
        mqtt_entry_free(s, e);
    }
}

/* ---- retained messages and the record ---- */

void mqtt_queue_add_retained(struct mqtt_session *s, struct mqtt_filter *f, struct mqtt_message *m)
{
    struct mqtt_entry *e = must_calloc(1, sizeof *e);
    e->retained = true;
    e->filter = f;
    e->source.seq = f->retained_seq;
    e->message = mqtt_message_ref(m);
    append(&s->queue.retained, e);
    f->retained_waiting++;
}

bool mqtt_queue_restore(struct mqtt_session *s, const struct mqtt_entry *saved, slice subject)
{
    struct mqtt_queue *q = &s->queue;
    bool taken = find_id(q, saved->id) != NULL || table_get(&q->by_source, source_key(saved)) != NULL;
    if (saved->id == 0 || taken)
        return false;
    struct mqtt_entry *e = must_malloc(sizeof *e);
    *e = *saved;
    e->restored = e->dup = true;
    if (e->retained && (e->message = mqtt_message_new(subject, SLICE_EMPTY, SLICE_EMPTY, e->qos)) == NULL) {
        free(e);
        return false;
    }
    if (e->retained)
        e->message->partial = true;
    set_id(q, e, e->id);
    append(list_of(q, e), e);
    if (e->source.feed != NULL)
        table_put(&q->by_source, &e->by_source, source_key(e));
    return true;
}

/* ---- suspended and removed feeds and filters ---- */

/* Drops the feed's waiting entries. Its consumer delivers them again, to this session or another of the
 * group. */
void mqtt_queue_drop_waiting(struct mqtt_feed *f)
{
    struct mqtt_session *s = f->session;
    struct mqtt_queue *q = &s->queue;
    size_t kept = 0;
    f->accepted = f->cursor;
    mqtt_queue_set_backlog(f, 0);
    if (f->waiting == 0)
        return;
    for (size_t i = 0; i < q->heap.count; i++) {
        struct mqtt_entry *e = q->heap.items[i];
        if (e->source.feed != f) {
            q->heap.items[kept++] = e;
            continue;
        }
        if (f->shared)
            send_to_ack_subject(s, e, SLICE_LIT("-NAK"));
        destroy(s, e);
    }
    f->waiting = 0;
    q->heap.count = kept;
    mqtt_heap_order(&q->heap);
}

/* Calls `fn` for the entries of a list that come from the feed. `fn` may remove the entry from the list. */
static void each_entry_of_feed(struct mqtt_entries *list, struct mqtt_feed *f,
                               void (*fn)(struct mqtt_session *, struct mqtt_entry *))
{
    for (struct mqtt_entry *e = list->first, *next; e != NULL; e = next) {
        next = e->next;
        if (e->source.feed == f)
            fn(f->session, e);
    }
}

static void nak_and_destroy(struct mqtt_session *s, struct mqtt_entry *e)
{
    send_to_ack_subject(s, e, SLICE_LIT("-NAK"));
    remove_from_list_or_heap(&s->queue, e);
    destroy(s, e);
}

/* Sets an unacknowledged entry aside, without its message, while its filter is not permitted. */
static void park(struct mqtt_session *s, struct mqtt_entry *e)
{
    e->dup = e->restored = e->restored || e->sent_at != 0;
    mqtt_entry_set_message(&s->queue, e, NULL);
    move(s, e, MQTT_ENTRY_PARKED);
}

/* Returns an entry that was set aside to the list of PUBLISH packets to send. */
static void unpark(struct mqtt_session *s, struct mqtt_entry *e)
{
    move(s, e, MQTT_ENTRY_PUBLISH);
    s->queue.must_save = e->change;
}

void mqtt_queue_suspend(struct mqtt_feed *f)
{
    struct mqtt_queue *q = &f->session->queue;
    mqtt_queue_drop_waiting(f);
    if (f->suspended)
        each_entry_of_feed(&q->publishes, f, f->shared ? nak_and_destroy : park);
    else
        each_entry_of_feed(&q->parked, f, unpark);
    mqtt_session_wake(f->session);
}

void mqtt_queue_pause(struct mqtt_session *s, struct mqtt_filter *f)
{
    for (struct mqtt_entry *e = f->paused ? s->queue.publishes.first : s->queue.parked.first, *next;
         e != NULL; e = next) {
        next = e->next;
        if (e->filter == f && e->source.feed != NULL)
            (f->paused ? park : unpark)(s, e);
    }
    mqtt_session_wake(s);
}

void mqtt_entry_pin(struct mqtt_session *s, struct mqtt_entry *e)
{
    mqtt_reader_stop(s);
    clear_source(&s->queue, e);
    s->reading.pinned_at = ++s->changes;
}

/* Detaches an entry from its feed and filter. A sent message is still completed after an UNSUBSCRIBE, if need
 * be over a later connection. An MQTT 3.1.1 client does not track QoS 1 messages in flight, so its unshared
 * QoS 1 entry is dropped, unless it was sent from a persistent session's consumer. */
static void detach_entry(struct mqtt_session *s, struct mqtt_entry *e)
{
    bool shared = mqtt_entry_is_shared(e);
    const bool lasts =
        !s->lifecycle.clean && !shared && e->source.feed != NULL && e->source.feed != s->reader;
    if (e->state == MQTT_ENTRY_PARKED ||
        (!shared && e->qos == 1 && s->client != NULL && !mqtt_is_v5(s->client) &&
         !(lasts && (e->sent_at != 0 || e->restored)))) {
        remove_from_list_or_heap(&s->queue, e);
        mqtt_discard_unacked_copy(s, e);
        destroy(s, e);
        return;
    }
    if (lasts && !e->has_copy && e->source.feed->state == MQTT_FEED_DELETE)
        e->copy_before = e->source.feed;
    /* Otherwise the consumer would redeliver the message to another member as soon as this one has left. */
    if (shared)
        nak_with_delay(s, e, (uint64_t)e->source.feed->consumer->ack_wait);
    clear_source(&s->queue, e);
    e->filter = NULL;
    if (!shared) {
        free(e->ack);
        e->ack = NULL;
    }
}

void mqtt_queue_forget_feed(struct mqtt_feed *f)
{
    const bool ends_pins = f->kind == MQTT_FEED_QUEUE && f->state == MQTT_FEED_DELETE;
    for (struct mqtt_entry *e = f->session->queue.publishes.first; ends_pins && e != NULL; e = e->next) {
        if (mqtt_entry_is_pinned(e) && !e->has_copy)
            e->copy_before = f;
    }
    mqtt_queue_drop_waiting(f);
    each_entry_of_feed(&f->session->queue.publishes, f, detach_entry);
    each_entry_of_feed(&f->session->queue.parked, f, detach_entry);
}

void mqtt_queue_drop_retained(struct mqtt_session *s, struct mqtt_filter *f)
{
    for (struct mqtt_entry *e = s->queue.retained.first, *next; e != NULL && f->retained_waiting > 0;
         e = next) {
        next = e->next;
        if (e->filter == f)
            nak_and_destroy(s, e);
    }
}

void mqtt_queue_forget_filter(struct mqtt_session *s, struct mqtt_filter *f)
{
    mqtt_queue_drop_retained(s, f);
    for (int parked = 0; parked < 2; parked++) {
        for (struct mqtt_entry *e = parked ? s->queue.parked.first : s->queue.publishes.first, *next;
             e != NULL; e = next) {
            next = e->next;
            const bool is_adrift = e->filter == NULL && e->source.feed != NULL; /* Its filter is gone. */
            if ((e->filter != f && !is_adrift) || (e->source.feed != NULL && e->source.feed != s->reader))
                continue;
            /* A sent message stays in flight until it is acknowledged, even without its filter. For a
             * retained message that holds only in a persistent session. */
            const bool is_begun = !parked && (e->retained ? !s->lifecycle.clean : s->reader != NULL) &&
                                  (e->sent_at != 0 || e->restored);
            if (is_begun && e->source.feed != NULL)
                mqtt_entry_pin(s, e);
            if (is_begun || (e->overlaps && !parked)) /* Other matching filters still need the entry. */
                e->filter = NULL;
            else
                detach_entry(s, e);
        }
    }
}

void mqtt_queue_lose_stream(struct mqtt_session *s)
{
    for (struct mqtt_entry *e = s->queue.publishes.first, *next; e != NULL; e = next) {
        next = e->next;
        if (e->source.feed == s->reader || mqtt_entry_is_pinned(e))
            mqtt_entry_give_up(s, e);
    }
}

void mqtt_queue_close(struct mqtt_session *s)
{
    mqtt_reader_leave(s);
    mqtt_order_send(s);
    for (struct mqtt_feed *f = s->shared; f != NULL; f = f->next) {
        each_entry_of_feed(&s->queue.publishes, f, nak_and_destroy);
        mqtt_queue_drop_waiting(f);
    }
    for (struct mqtt_entry *e = s->queue.publishes.first, *next; e != NULL; e = next) {
        next = e->next;
        /* The entry is from a shared subscription that the session has left. */
        if (e->source.feed == NULL && e->ack != NULL)
            nak_and_destroy(s, e);
    }
}

void mqtt_queue_clear(struct mqtt_session *s)
{
    struct mqtt_queue *q = &s->queue;
    struct mqtt_entries *lists[] = {&q->retained, &q->publishes, &q->releases, &q->parked};
    for (size_t i = 0; i < countof(lists); i++) {
        for (struct mqtt_entry *e = lists[i]->first, *next; e != NULL; e = next) {
            next = e->next;
            destroy(s, e);
        }
        *lists[i] = (struct mqtt_entries){.first = NULL};
    }
    for (size_t i = 0; i < q->heap.count; i++) {
        q->heap.items[i]->source.feed->waiting = 0;
        destroy(s, q->heap.items[i]);
    }
    mqtt_heap_free(&q->heap);
    q->last_id = 0;
    net_disarm(s->loop, &q->wake_timer);
    net_disarm(s->loop, &q->save_timer);
    net_disarm(s->loop, &q->hold_timer);
    net_disarm(s->loop, &q->resend_timer);
}
