#include "base/memory_budget.h"
#include "delivery/stamp.h"
#include "base/time_text.h"
#include "delivery/msg_trace.h"
#include "delivery/train.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/stream/backpressure.h"

/* Publishers are paced (delivery/pacing.h) by the fill level, in thousandths, of the stream's queue or of the
 * memory that all queues share. At the level PACED_FROM, the allowed rate would fill an empty queue in
 * FASTEST_FILL. Each further PACE_STEP halves that rate. */
enum { FULL = 1000, PACED_FROM = 250, PACE_STEP = 40, URGENT_FROM = 800 };
#define FASTEST_FILL (32 * NS_PER_MS)
/* Pacing stops after this time without progress. The publishes have timed out by then, and pacing would only
 * delay their clients' other work. */
#define STUCK (5 * NS_PER_SECOND)

/* The queue size in bytes from which memory pressure applies to a queue. */
#define BACKLOG_MIN ((size_t)64 << 10)

static size_t size_of(const struct message *m)
{
    return m->subject.len + m->reply.len + m->hdr.len + m->data.len;
}

static void refuse(struct hosted_stream *h, struct delivery *d, const struct message *m, bool too_many)
{
    uint8_t text[STREAM_FAILURE_MAX];
    struct message_sizes sizes;
    struct origin own = {.from = FROM_INTERNAL};
    const struct stream_message answer = stream_overload_reply(slice_str(h->name), text);
    struct message out = {.subject = m->reply, .hdr = answer.hdr, .data = answer.data};
    const bool replies =
        m->reply.len > 0 && !atomic_load_explicit(&h->ingest.is_silent, memory_order_relaxed);
    atomic_fetch_add_explicit(replies ? &h->ingest.refused : &h->ingest.dropped, 1, memory_order_relaxed);
    log_limited_key(
        h->shard->node->options.log, LOG_WRN, slice_str(h->name),
        "Dropping messages due to excessive stream ingest rate on '%.*s' > '%s': IPQ %s limit reached",
        LOG_SLICE(h->account->name), h->name, too_many ? "len" : "size");
    if (!replies)
        return;
    message_sizes(&out, &sizes);
    struct msg_trace *trace = msg_trace_pause(d);
    delivery_publish_inside(d, &own, h->account, &out);
    msg_trace_resume(d, trace);
}

/* Queues the message in the stream's box. If that has no room, it ends the stream's part of the trace. */
static bool post(struct hosted_stream *h, struct delivery *d, struct origin *from, struct message *m)
{
    m->traced = d->trace != NULL ? msg_trace_part_new(d->trace) : NULL;
    bool taken = internal_sub_ops.take(d, from, h->ingest.enqueue_sub, m) == DELIVERY_YES;
    if (!taken && m->traced != NULL)
        msg_trace_part_end(m->traced, d, SLICE_EMPTY);
    m->traced = NULL;
    return taken;
}

static struct memory_budget *budget_of(const struct hosted_stream *h)
{
    return h->shard->node->options.env->memory;
}

static enum memory_pressure pressure_on(const struct hosted_stream *h, size_t bytes)
{
    return bytes < BACKLOG_MIN ? MEMORY_AMPLE : memory_budget_pressure_on(budget_of(h), MEMORY_QUEUES);
}

static int64_t share_of(int64_t time, int64_t parts)
{
    return time / parts < PACING_PAUSE_MAX ? time / parts : PACING_PAUSE_MAX;
}

void js_ingest_note_republish(struct hosted_stream *h, int64_t cost)
{
    /* The cost is reduced by an eighth, so that it fades if it circulates among streams that republish to
     * each other. */
    atomic_store_explicit(&h->ingest.republish_cost, cost - cost / 8 - (cost > 0), memory_order_relaxed);
    atomic_store_explicit(&h->ingest.republish_cost_until, h->shard->loop->now + PACING_PAUSE_MAX,
                          memory_order_relaxed);
}

/* Passes on to the publisher the pacing delay that the receivers of republished messages have imposed on the
 * stream. */
static void pace_for_republish(struct hosted_stream *h, struct delivery *d, size_t count)
{
    int64_t cost = atomic_load_explicit(&h->ingest.republish_cost, memory_order_relaxed);
    if (cost > 0 &&
        d->loop->now <= atomic_load_explicit(&h->ingest.republish_cost_until, memory_order_relaxed))
        pacing_charge(&d->pacing, (struct pace){cost, 0}, sub_subject(d->served), count, 0);
}

static struct pace publisher_pace_for_queue_fill(int64_t fill, int64_t most_msgs, int64_t room)
{
    if (fill < PACED_FROM)
        return (struct pace){0, 0};
    int64_t time = FASTEST_FILL << (((fill < FULL ? fill : FULL) - PACED_FROM) / PACE_STEP);
    return (struct pace){share_of(time, most_msgs), share_of(time * 1024, room)};
}

/* Returns how full the memory for all stream queues is, in thousandths, or 0 if `bytes` < BACKLOG_MIN. */
static int64_t permille_of_queue_memory_used(const struct hosted_stream *h, size_t bytes)
{
    const struct memory_budget *b = budget_of(h);
    return b == NULL || bytes < BACKLOG_MIN
               ? 0
               : b->parts[MEMORY_QUEUES] * FULL / memory_budget_stream_queue_bytes(b);
}

/* Charges the publisher for messages that it adds to the queue. */
static void pace(struct hosted_stream *h, struct delivery *d, size_t count, size_t size)
{
    const struct js_node_options *o = &h->shard->node->options;
    size_t msgs = atomic_load_explicit(&h->ingest.waiting, memory_order_relaxed),
           bytes = atomic_load_explicit(&h->ingest.waiting_bytes, memory_order_relaxed);
    int64_t room = memory_budget_share(budget_of(h), 8, (int64_t)o->max_buffered_size);
    int64_t shared = permille_of_queue_memory_used(h, bytes);
    if (shared <= PACED_FROM && msgs <= o->max_buffered_msgs / (FULL / PACED_FROM) &&
        (int64_t)bytes <= room / (FULL / PACED_FROM))
        return;
    if (d->loop->now - atomic_load_explicit(&h->ingest.moved_at, memory_order_relaxed) > STUCK)
        return;
    int64_t by_count = (int64_t)(msgs * FULL / o->max_buffered_msgs), by_size = (int64_t)bytes * FULL / room;
    int64_t fill = by_count > by_size ? by_count : by_size;
    struct pace pace = publisher_pace_for_queue_fill(fill, (int64_t)o->max_buffered_msgs, room);
    int64_t per_kib =
        shared > 0
            ? publisher_pace_for_queue_fill(shared, 1, memory_budget_stream_queue_bytes(budget_of(h))).per_kib
            : 0;
    pace.per_kib = per_kib > pace.per_kib ? per_kib : pace.per_kib;
    pacing_charge(&d->pacing, pace, sub_subject(d->served), count, size);
    d->pacing.is_urgent = fill >= URGENT_FROM || shared >= URGENT_FROM;
}

static void count(struct hosted_stream *h, struct delivery *d, size_t msgs, size_t size)
{
    pace_for_republish(h, d, msgs);
    pace(h, d, msgs, size);
    if (atomic_fetch_add_explicit(&h->ingest.waiting, msgs, memory_order_relaxed) == 0)
        atomic_store_explicit(&h->ingest.moved_at, d->loop->now, memory_order_relaxed);
    size_t before = atomic_fetch_add_explicit(&h->ingest.waiting_bytes, size, memory_order_relaxed);
    memory_budget_follow(budget_of(h), MEMORY_QUEUES, (int64_t)before, (int64_t)(before + size));
}

static void subtract_from_queue_size(struct hosted_stream *h, size_t size)
{
    atomic_fetch_sub_explicit(&h->ingest.waiting, 1, memory_order_relaxed);
    size_t before = atomic_fetch_sub_explicit(&h->ingest.waiting_bytes, size, memory_order_relaxed);
    memory_budget_follow(budget_of(h), MEMORY_QUEUES, (int64_t)before, (int64_t)(before - size));
}

static bool accepts(const struct hosted_stream *h)
{
    return atomic_load_explicit(&h->ingest.accepts, memory_order_relaxed);
}

static bool enqueue_with_unvouched_header(struct hosted_stream *h, struct delivery *d, struct origin *from,
                                          const struct message *m)
{
    struct message marked = *m;
    struct message_sizes sizes;
    SCOPED_BUF hdr = {0};
    marked.hdr = mqtt_hooks.node.mark(m->hdr, &hdr);
    marked.body = NULL; /* The shared body still has the old headers. */
    message_sizes(&marked, &sizes);
    const bool taken = !hdr.failed && post(h, d, from, &marked);
    body_drop(marked.body);
    return taken;
}

static inline enum delivery_verdict enqueue(struct delivery_service *ingress, struct delivery *d,
                                            struct origin *from, struct message *m)
{
    struct hosted_stream *h = CONTAINER_OF(ingress, struct hosted_stream, ingest.service);
    const struct js_node_options *o = &h->shard->node->options;
    if (!accepts(h))
        return DELIVERY_NO;
    bool marks = false;
    if (stream_kind_is_reserved(h->kind)) {
        const enum mqtt_ingress verdict = mqtt_hooks.node.screen(h, d, from, m);
        if (verdict == MQTT_INGRESS_IGNORE || (d == h->shard->delivery && h->ingest.ignores_own))
            return DELIVERY_NO;
        marks = verdict == MQTT_INGRESS_MARK;
    }
    slice reply = m->reply;
    if (from->capture != NULL && !from->imported && d->account == h->account) {
        m->reply = from->capture->reply;
        from->capture->was_taken = true;
    }
    size_t size = size_of(m) + (marks ? sizeof MQTT_UNVOUCHED_LINE - 1 : 0),
           msgs = atomic_load_explicit(&h->ingest.waiting, memory_order_relaxed),
           bytes = atomic_load_explicit(&h->ingest.waiting_bytes, memory_order_relaxed);
    bool too_many = msgs >= o->max_buffered_msgs;
    bool too_much = bytes + size > o->max_buffered_size || pressure_on(h, bytes) == MEMORY_EXHAUSTED;
    count(h, d, 1, size);
    if (too_many || too_much ||
        !(marks ? enqueue_with_unvouched_header(h, d, from, m) : post(h, d, from, m))) {
        subtract_from_queue_size(h, size);
        refuse(h, d, m, too_many);
    }
    m->reply = reply;
    return DELIVERY_YES;
}

/* Queues a message that a consumer delivers to the stream, without its stamp. The consumer's creator chose
 * the subject, so the stamp would name a publisher that never sent to it. */
static __attribute__((noinline)) enum delivery_verdict
enqueue_consumer_delivery(struct delivery_service *ingress, struct delivery *d, struct origin *from,
                          struct message *m)
{
    const struct hosted_stream *h = CONTAINER_OF(ingress, struct hosted_stream, ingest.service);
    struct stamped room;
    if (!stamp_is_enabled_for_account(account_share(h->account)))
        return enqueue(ingress, d, from, m);
    struct message *plain = stamp_strip(m, &room);
    const enum delivery_verdict verdict = plain != NULL ? enqueue(ingress, d, from, plain) : DELIVERY_NO;
    stamp_free_message_copy(&room);
    return verdict;
}

static enum delivery_verdict take(struct delivery_service *ingress, struct delivery *d, struct origin *from,
                                  struct message *m)
{
    return m->hdr.len > 0 && slice_starts(m->reply, SLICE_LIT("$JS.ACK."))
               ? enqueue_consumer_delivery(ingress, d, from, m)
               : enqueue(ingress, d, from, m);
}

/* Returns whether the stream's queue would stay below half full after the largest train. The queue needs that
 * margin, because a publisher can be paused only between trains. */
static bool can_accept_message_train(struct delivery_service *ingress)
{
    struct hosted_stream *h = CONTAINER_OF(ingress, struct hosted_stream, ingest.service);
    const struct js_node_options *o = &h->shard->node->options;
    return !stream_kind_is_reserved(h->kind) && accepts(h) &&
           h->ingest.waiting + TRAIN_MESSAGES_MAX < o->max_buffered_msgs / 2 &&
           h->ingest.waiting_bytes + TRAIN_BYTES_MAX < o->max_buffered_size / 2 &&
           permille_of_queue_memory_used(h, h->ingest.waiting_bytes) < FULL / 2;
}

static void ingest_message_train(struct delivery_service *ingress, struct delivery *d, struct origin *from,
                                 struct message_train train)
{
    struct hosted_stream *h = CONTAINER_OF(ingress, struct hosted_stream, ingest.service);
    size_t size = 0;
    for (size_t i = 0; i < train.count; i++)
        size += train.items[i].subject.len + train.items[i].reply.len + train.items[i].payload.len;
    count(h, d, train.count, size);
    for (size_t i = internal_sub_ops.take_train(d, from, h->ingest.enqueue_sub, train); i < train.count;
         i++) {
        const struct message m = message_train_at(train, i);
        subtract_from_queue_size(h, size_of(&m));
        refuse(h, d, &m, false);
    }
}

void js_ingest_init(struct hosted_stream *h)
{
    h->ingest.service = (struct delivery_service){.take = take,
                                                  .takes_trains = can_accept_message_train,
                                                  .take_train = ingest_message_train,
                                                  .traces = true};
    h->ingest.enqueue_sub = js_enqueue_sub_new(&h->box);
}

bool js_ingest_awaits_commits(const struct hosted_stream *h)
{
    const struct memory_budget *b = budget_of(h);
    return b != NULL && (int64_t)stream_bytes_in_flight(h->engine) > memory_budget_window(b, INT64_MAX);
}

void js_ingest_dequeued(struct hosted_stream *h, const struct internal_msg *l)
{
    atomic_store_explicit(&h->ingest.moved_at, h->shard->loop->now, memory_order_relaxed);
    subtract_from_queue_size(h, l->subject.len + l->reply.len + l->hdr.len + l->data.len);
}

/* ---- message traces ---- */

void js_trace_report(struct hosted_stream *h, struct delivery *d, struct msg_trace_part *part,
                     const struct stream_trace_event *event)
{
    char time[TIME_TEXT_MAX];
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_string(&w, "type", SLICE_LIT("js"));
    codec_json_put_string(&w, "ts", time_text(env_wall_ns(d->host->env), time));
    codec_json_put_string(&w, "stream", slice_str(h->name));
    if (event->subject.len > 0)
        codec_json_put_string(&w, "subject", event->subject);
    if (msg_trace_part_is_detailed(part)) /* Tell `midge trace` that the limits were checked. */
        codec_json_put_bool(&w, "midge_checked", true);
    if (event->no_interest)
        codec_json_put_bool(&w, "nointerest", true);
    if (event->error != NULL)
        codec_json_put_string(&w, "error", slice_str(event->error));
    codec_json_object_end(&w);
    msg_trace_part_end(part, d, codec_out_slice(&out));
}

bool js_trace_publish(struct hosted_stream *h, struct stream_publish *p, struct msg_trace_part *part,
                      int64_t now)
{
    static const struct stream_trace_event taken;
    p->trace = h->ingest.traced = part;
    p->trace_only = msg_trace_part_only(part);
    if (!stream_publish(h->engine, p, now))
        return false;
    if (h->ingest.traced != NULL) /* The message is part of a batch, whose outcome is not known yet. */
        js_trace_report(h, h->shard->delivery, part, &taken);
    h->ingest.traced = NULL;
    return true;
}
