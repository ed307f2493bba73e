/* Feeds: their lifetime, the order of their requests to JetStream, and the handling of their consumers'
 * deliveries. session.h defines a feed. */
#include "mqtt/session/session.h"

#include "base/must.h"
#include "base/pull_cancel.h"
#include "delivery/withheld.h"
#include <midge/ack.h>
#include <stdio.h>
#include <stdlib.h>

#define QUEUE_BYTES_MAX \
    ((size_t)16 << 20) /* beyond this a session's waiting messages are loaded by sequence */
#define RETRY_DELAY  (NS_PER_SECOND / 2)
#define GAP_DELAY    (NS_PER_SECOND / 20)
#define PULL_SUBJECT "$JS.API.CONSUMER.MSG.NEXT.$MQTT_msgs.%s"
#define PULL_EXPIRY  (4 * NS_PER_SECOND)

enum {
    REQUESTS_MAX = 64, /* Open requests of one session. */
    PULL_MAX = 32,     /* messages of one pull request */
    /* max_ack_pending of a shared subscription's consumer. Each member keeps to its own window, so this only
     * has to leave room beside members that are stuck. */
    GROUP_PENDING_MAX = 1 << 17,
    FEED_BYTES = 120, /* Bytes that a feed takes in the session record, without its subject. */
};

/* The target of the subscription to a feed's deliveries. Other loops use it until its epoch has passed. */
struct mqtt_listener {
    struct delivery_service service; /* Must be the first member. */
    struct epoch_node dead;
    struct mqtt_feed *feed; /* a reference */
    struct sub *sub;
};

/* ---- lifetime ---- */

slice mqtt_feed_subject(const struct mqtt_feed *f)
{
    return f->kind == MQTT_FEED_PARENT ? mqtt_parent_of(f->filter->subject) : f->filter->subject;
}

/* Names the consumer of a shared subscription, which all members find by that name. It has two hashes, so
 * that it does not collide with another group's. */
static void name_group(struct mqtt_feed *f)
{
    char first[MQTT_HASH + 1], second[MQTT_HASH + 1];
    mqtt_hash(f->filter->link.key, first);
    mqtt_hash(slice_from(f->filter->link.key, 1), second);
    snprintf(f->consumer->durable, MQTT_NAME, QUEUES_GROUPS "%s%s%s", first, second,
             f->kind == MQTT_FEED_PARENT ? "_parent" : "");
}

static void new_consumer(struct mqtt_feed *f)
{
    const struct mqtt_session *s = f->session;
    const struct mqtt_settings settings = mqtt_settings_now(s->account->host);
    char token[MQTT_TOKEN + 1];
    /* A session with an expiry keeps its consumers until the reaper ends it. */
    *f->consumer = (struct mqtt_consumer){
        .ack_wait = settings.ack_wait,
        .inactive = s->lifecycle.expiry > 0 && !f->shared ? 0 : settings.consumer_inactive,
        .max_pending = settings.max_ack_pending,
        .in_memory = settings.consumers_in_memory};
    mqtt_token(s->account->host, token);
    snprintf(f->consumer->durable, MQTT_NAME, "%s_%s", s->hash, token);
    snprintf(f->consumer->deliver, MQTT_NAME, "$MQTT.sub.%s", token);
    if (f->shared) {
        name_group(f);
        f->consumer->max_pending = GROUP_PENDING_MAX;
    }
    if (f->kind == MQTT_FEED_PUBREL) {
        snprintf(f->consumer->durable, MQTT_NAME, "$MQTT_PUBREL_%s", s->hash);
        snprintf(f->consumer->deliver, MQTT_NAME, "$MQTT.deliver.pubrel.%s", s->hash);
    }
}

/* Returns the session's list that holds the feed, or NULL if only its filter refers to it. */
static struct mqtt_feed **list_of(const struct mqtt_feed *f)
{
    struct mqtt_session *s = f->session;
    return f->shared                     ? &s->shared
           : f->kind == MQTT_FEED_QUEUE  ? &s->reader
           : f->kind == MQTT_FEED_PUBREL ? &s->pubrel
           : f->kind == MQTT_FEED_STRAY  ? &s->strays
                                         : NULL;
}

static size_t bytes_in_record(const struct mqtt_feed *f)
{
    return FEED_BYTES + (f->filter == NULL ? 0 : mqtt_filter_key_bytes(f->filter->link.key));
}

struct mqtt_feed *mqtt_feed_new(struct mqtt_session *s, enum mqtt_feed_kind kind, struct mqtt_filter *filter,
                                const struct mqtt_consumer *existing)
{
    struct mqtt_feed *f = must_calloc(1, sizeof *f + (kind == MQTT_FEED_QUEUE ? 0 : sizeof *f->consumer));
    atomic_init(&f->refs, 1);
    f->session = mqtt_session_ref(s);
    f->kind = kind;
    f->filter = filter;
    f->shared = filter != NULL && filter->group.len > 0;
    f->state = existing != NULL ? MQTT_FEED_CHECK : MQTT_FEED_CREATE;
    f->fresh = s->batch != NULL && kind != MQTT_FEED_QUEUE;
    if (existing != NULL)
        *f->consumer = *existing;
    else if (kind != MQTT_FEED_QUEUE)
        new_consumer(f);
    struct mqtt_feed **list = list_of(f);
    if (list != NULL) {
        f->next = *list;
        *list = f;
    }
    if (filter != NULL)
        filter->feeds[kind == MQTT_FEED_PARENT] = f;
    s->feed_count++;
    s->filter_bytes += bytes_in_record(f);
    s->changes++;
    return f;
}

static struct mqtt_feed *ref(struct mqtt_feed *f)
{
    atomic_fetch_add_explicit(&f->refs, 1, memory_order_relaxed);
    return f;
}

static void drop(struct mqtt_feed *f)
{
    if (atomic_fetch_sub_explicit(&f->refs, 1, memory_order_acq_rel) != 1)
        return;
    mqtt_session_drop(f->session);
    free(f->config);
    free(f);
}

static void detach(struct mqtt_feed *f)
{
    struct mqtt_session *s = f->session;
    mqtt_feed_mute(f);
    mqtt_queue_forget_feed(f);
    for (struct mqtt_feed **at = list_of(f); at != NULL && *at != NULL; at = &(*at)->next) {
        if (*at == f) {
            *at = f->next;
            break;
        }
    }
    s->feed_count--;
    s->filter_bytes -= bytes_in_record(f);
    s->changes++;
    if (f->filter != NULL)
        f->filter->feeds[f->kind == MQTT_FEED_PARENT] = NULL;
    f->filter = NULL;
}

void mqtt_feed_close(struct mqtt_feed *f)
{
    detach(f);
    drop(f);
}

void mqtt_feed_delete(struct mqtt_feed *f)
{
    f->session->deletions++;
    f->state = MQTT_FEED_DELETE;
    detach(f);
    mqtt_feed_sync(f);
    drop(f);
}

/* ---- requests ---- */

static bool needs_request(const struct mqtt_feed *f)
{
    if (f->state == MQTT_FEED_DELETE)
        return true;
    return f->state < MQTT_FEED_READY && !f->suspended && !f->session->closed && !f->session->abandoned;
}

static void start_requests(struct mqtt_session *s)
{
    if (s->starting_requests)
        return; /* This is a nested call: a request in the loop below has failed at once. */
    s->starting_requests = true;
    while (s->requests != NULL && s->open_requests < REQUESTS_MAX) {
        struct mqtt_feed *f = s->requests;
        s->requests = f->next_request;
        s->open_requests++;
        if (!needs_request(f))
            mqtt_feed_request_ended(f, true);
        else if (f->state != MQTT_FEED_DELETE || !mqtt_save_unacked_as_side_messages(f))
            (f->kind == MQTT_FEED_QUEUE ? mqtt_reader_request : mqtt_consumer_request)(f);
    }
    s->starting_requests = false;
}

void mqtt_feed_sync(struct mqtt_feed *f)
{
    struct mqtt_session *s = f->session;
    if (f->requested || !needs_request(f))
        return;
    f->requested = true;
    f->next_request = NULL;
    if (s->requests == NULL)
        s->requests_end = &s->requests;
    *s->requests_end = ref(f);
    s->requests_end = &f->next_request;
    start_requests(s);
}

static void on_timer(void *ctx)
{
    struct mqtt_feed *f = ctx;
    if (f->state == MQTT_FEED_READY && f->shared)
        f->state = MQTT_FEED_CREATE; /* a pull request got no reply, or an error: the consumer may be gone */
    else if (f->state == MQTT_FEED_READY && f->gap)
        f->state = MQTT_FEED_CHECK;
    f->gap = false;
    f->credit = 0;
    mqtt_feed_sync(f);
}

void mqtt_feed_retry(struct mqtt_feed *f, int64_t delay)
{
    struct mqtt_session *s = f->session;
    if (!s->closed && s->client != NULL)
        net_arm(s->loop, &f->timer, s->loop->now + delay, on_timer, f);
}

void mqtt_feed_request_ended(struct mqtt_feed *f, bool ok)
{
    struct mqtt_session *s = f->session;
    s->open_requests--;
    f->requested = false;
    if (f->state == MQTT_FEED_DELETED && --s->deletions == 0 && s->save_again)
        mqtt_session_save(s, false);
    if (ok || f->state == MQTT_FEED_DELETE)
        mqtt_feed_sync(f);
    else if (f->fresh)
        f->state = MQTT_FEED_FAILED;
    else if (needs_request(f))
        mqtt_feed_retry(f, RETRY_DELAY);
    if (f->gap && f->state == MQTT_FEED_READY)
        mqtt_feed_retry(f, RETRY_DELAY);
    if (s->active && !f->fresh)
        mqtt_feed_listen(f);
    start_requests(s);
    drop(f);
}

/* ---- shared subscriptions pull ---- */

static void pull(struct mqtt_feed *f, uint32_t batch)
{
    struct mqtt_session *s = f->session;
    char subject[2 * MQTT_NAME], body[MQTT_NAME];
    snprintf(subject, sizeof subject, PULL_SUBJECT, f->consumer->durable);
    snprintf(body, sizeof body, "{\"batch\":%u,\"expires\":%lld}", batch, (long long)PULL_EXPIRY);
    f->credit = batch;
    mqtt_feed_retry(f, PULL_EXPIRY + NS_PER_SECOND);
    mqtt_call_unawaited(s->account, s->loop, slice_str(subject), slice_str(f->consumer->deliver),
                        slice_str(body));
}

/* Cancels the pull request explicitly. Otherwise a subscriber of `#` on this server would keep it alive at a
 * consumer on another server. */
static void cancel_pull(const struct mqtt_feed *f)
{
    char subject[2 * MQTT_NAME], body[2 * MQTT_NAME];
    snprintf(subject, sizeof subject, PULL_SUBJECT, f->consumer->durable);
    snprintf(body, sizeof body, PULL_CANCEL "%s", f->consumer->deliver);
    mqtt_call_unawaited(f->session->account, f->session->loop, slice_str(subject), SLICE_EMPTY,
                        slice_str(body));
}

void mqtt_feeds_pull(struct mqtt_session *s, uint32_t room)
{
    for (struct mqtt_feed *f = s->shared; f != NULL && room > 0; f = f->next) {
        if (f->listener != NULL && f->state == MQTT_FEED_READY && f->credit == 0 && f->waiting == 0)
            pull(f, room < PULL_MAX ? room : PULL_MAX);
    }
}

/* Subtracts `used` from the number of messages that the feed's open pull request may still deliver, and wakes
 * the session. */
static void use_credit(struct mqtt_feed *f, uint32_t used)
{
    f->credit -= used < f->credit ? used : f->credit;
    if (f->credit == 0 && f->state == MQTT_FEED_READY)
        net_disarm(f->session->loop, &f->timer);
    mqtt_session_wake(f->session);
}

/* ---- deliveries ---- */

/* A delivery that is posted to the session's loop. */
struct arrival {
    struct net_task task;
    struct mqtt_feed *feed;   /* a reference */
    struct mqtt_entry *entry; /* NULL: the status message that ends a pull request */
    uint64_t consumer_seq, delivered, pending;
    bool timed_out; /* the status is 408 */
    bool withheld;  /* The delivery is a placeholder for a message that a leaf connection has withheld. */
};

/* A route can lose deliveries. The later ones are then ignored, and the consumer is rewound. */
static bool is_in_order(struct mqtt_feed *f, const struct arrival *a)
{
    if (a->consumer_seq > f->next_delivery) {
        if (!f->gap && f->state == MQTT_FEED_READY)
            mqtt_feed_retry(f, GAP_DELAY);
        f->gap = true;
        return false;
    }
    f->gap = false;
    f->next_delivery = a->consumer_seq + 1;
    return true;
}

/* Settles a message that a leaf connection has withheld. A member of the group elsewhere may still read it.
 */
static void skip_withheld_message(struct mqtt_feed *f, struct mqtt_entry *e, uint64_t delivered)
{
    enum { DOUBLINGS_MAX = 8 };
    struct mqtt_session *s = f->session;
    char body[64] = "";
    if (f->shared)
        snprintf(body, sizeof body, "-NAK {\"delay\":%lld}",
                 (long long)NS_PER_SECOND / 4 << (delivered < DOUBLINGS_MAX ? delivered : DOUBLINGS_MAX));
    mqtt_publish_internal(s->account, s->loop, slice_str(e->ack), SLICE_EMPTY, slice_str(body));
    mqtt_entry_free(s, e);
    mqtt_session_wake(s);
}

static void handle_arrival(struct mqtt_feed *f, const struct arrival *a)
{
    struct mqtt_session *s = f->session;
    struct mqtt_entry *e = a->entry;
    if (e == NULL) {
        if (f->listener != NULL && f->shared && a->timed_out)
            use_credit(f, f->credit);
        else if (f->listener != NULL && f->shared)
            mqtt_feed_retry(f, RETRY_DELAY);
    } else if (f->listener == NULL || (!f->shared && !is_in_order(f, a))) {
        if (f->shared)
            mqtt_publish_internal(s->account, s->loop, slice_str(e->ack), SLICE_EMPTY, SLICE_LIT("-NAK"));
        mqtt_entry_free(s, e);
    } else {
        if (f->shared)
            use_credit(f, 1);
        else if (a->delivered == 1)
            mqtt_queue_count_delivery(f, e->source.seq,
                                      f->kind != MQTT_FEED_PUBREL || f->backlog > 0 ? a->pending : 0);
        if (a->withheld)
            skip_withheld_message(f, e, a->delivered);
        else
            mqtt_queue_accept(s, e, a->delivered);
    }
}

static void run_arrival(struct net_task *task, struct net_loop *)
{
    struct arrival *a = CONTAINER_OF(task, struct arrival, task);
    handle_arrival(a->feed, a);
    drop(a->feed);
    free(a);
}

/* [any loop] Beyond QUEUE_BYTES_MAX the new queue entry holds only the sequence, and not the message. */
static struct mqtt_entry *new_entry(struct mqtt_feed *f, const struct message *m, uint64_t seq)
{
    const slice prefix = SLICE_LIT("$MQTT.msgs.");
    struct mqtt_queue *q = &f->session->queue;
    slice subject = message_shown(m);
    struct mqtt_entry *e = must_calloc(1, sizeof *e);
    e->ack = must_copy_as_string(m->reply.ptr, m->reply.len);
    e->source = (struct mqtt_source){.feed = f, .seq = seq};
    if (f->kind != MQTT_FEED_PUBREL &&
        atomic_load_explicit(&q->bytes, memory_order_relaxed) > QUEUE_BYTES_MAX)
        return e;
    subject = slice_starts(subject, prefix) ? slice_from(subject, prefix.len) : SLICE_EMPTY;
    mqtt_entry_set_message(q, e, mqtt_message_new(subject, m->hdr, m->data, mqtt_stored_qos(m->hdr)));
    return e;
}

/* [any loop] Posts a consumer's delivery or status message to the session's loop. */
static enum delivery_verdict on_consumer_delivery(struct delivery_service *service, struct delivery *,
                                                  struct origin *, struct message *m)
{
    struct mqtt_feed *f = CONTAINER_OF(service, struct mqtt_listener, service)->feed;
    struct codec_ack_reply ack = {.delivered = 0};
    uint32_t size;
    bool is_status = m->reply.len == 0 && slice_starts(m->hdr, SLICE_LIT("NATS/1.0 "));
    if (!is_status && !codec_ack_reply_read(m->reply, &ack))
        return DELIVERY_NO;
    struct mqtt_entry *e = is_status ? NULL : new_entry(f, m, ack.stream_seq);
    struct arrival *a = must_malloc(sizeof *a);
    *a = (struct arrival){.task = {.fn = run_arrival},
                          .feed = ref(f),
                          .entry = e,
                          .consumer_seq = ack.consumer_seq,
                          .delivered = ack.delivered,
                          .pending = ack.pending,
                          .withheld = placeholder_read(m, &size),
                          .timed_out = slice_starts(m->hdr, SLICE_LIT("NATS/1.0 408"))};
    net_post(f->session->loop, &a->task);
    return DELIVERY_YES;
}

void mqtt_feed_listen(struct mqtt_feed *f)
{
    struct mqtt_session *s = f->session;
    if (f->listener != NULL || f->state != MQTT_FEED_READY || f->suspended || s->closed || f == s->reader)
        return;
    struct mqtt_listener *l = must_malloc(sizeof *l);
    *l = (struct mqtt_listener){.service = {.take = on_consumer_delivery}, .feed = f};
    l->sub = mqtt_subscribe(s->account, &s->loop->reader, slice_str(f->consumer->deliver), &l->service);
    if (l->sub == NULL) {
        free(l);
        mqtt_fail(s->client, "out of memory");
        return;
    }
    ref(f)->listener = l;
    mqtt_session_wake(s);
}

static void free_listener(struct epoch_node *node)
{
    struct mqtt_listener *l = CONTAINER_OF(node, struct mqtt_listener, dead);
    drop(l->feed);
    free(l);
}

void mqtt_feed_mute(struct mqtt_feed *f)
{
    struct mqtt_session *s = f->session;
    struct mqtt_listener *l = f->listener;
    net_disarm(s->loop, &f->timer);
    if (f->shared && f->credit > 0)
        cancel_pull(f);
    f->listener = NULL;
    f->credit = 0;
    f->gap = false;
    if (l == NULL)
        return;
    sublist_remove(s->account->account->sublist, &s->loop->reader, l->sub);
    epoch_retire(&s->loop->reader, &l->dead, free_listener);
}
