#include "jetstream/node/consumers/hosted_consumer.h"

#include "base/must.h"
#include "base/turn_work.h"
#include "codec/ack_text.h"
#include "delivery/receivers.h"
#include "delivery/targets.h"
#include "jetstream/config/effects.h"
#include "jetstream/api/reset.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/consumer/unfinished.h"
#include "jetstream/consumer/yield_pulls.h"
#include "jetstream/directory/stored.h"
#include "jetstream/group_log/consumer_group.h"
#include "jetstream/node/consumers/consumer_replica.h"
#include "jetstream/node/consumers/verdict.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/stream/history.h"
#include "jetstream/stream/runs.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/probe.h"
#include "jetstream/stream/policy.h"
#include "jetstream/stream/sync.h"
#include "store/format/bytes.h"

#include <inttypes.h>
#include <midge/headers.h>

/* The most messages that one consumer delivers before the others get their turn. */
#define DELIVERIES_PER_TURN 256
#define RETRY_NS      (2 * NS_PER_MS) /* The delay before a delivery that met backpressure is retried. */
#define DELIVERY_COST 8               /* The cost of one delivery, in the units of turn_work.h. */
#define WAITING_MSGS  ((size_t)1 << 20)
#define WAITING_BYTES ((size_t)256 << 20)

/* The tags of a consumer's subscriptions. It subscribes to both forms of the ack and flow control subjects,
 * whichever form it sends. */
enum tag {
    TAG_PULL,
    TAG_RESET,
    TAG_ACK,
    TAG_ACK_V2,
    TAG_FLOW,
    TAG_FLOW_V2,
    TAG_DEAD_LETTER,
    TAG_OVERDRAFT,
    TAG_REDRIVE,
    TAG_RELEASE
};

static const struct js_state states[] = {
    [HOSTED_CONSUMER_STARTING] = {"starting consumer", JS_TO(HOSTED_CONSUMER_AWAITING_STREAM) |
                                                           JS_TO(HOSTED_CONSUMER_RUNNING) |
                                                           JS_TO(HOSTED_CONSUMER_CLOSED)},
    [HOSTED_CONSUMER_AWAITING_STREAM] = {"waiting consumer",
                                         JS_TO(HOSTED_CONSUMER_RUNNING) | JS_TO(HOSTED_CONSUMER_STARTING) |
                                             JS_TO(HOSTED_CONSUMER_RETIRED) | JS_TO(HOSTED_CONSUMER_CLOSED)},
    [HOSTED_CONSUMER_RUNNING] = {"running consumer", JS_TO(HOSTED_CONSUMER_STARTING) |
                                                         JS_TO(HOSTED_CONSUMER_RETIRED) |
                                                         JS_TO(HOSTED_CONSUMER_CLOSED)},
    [HOSTED_CONSUMER_RETIRED] = {"retired consumer", JS_TO(HOSTED_CONSUMER_CLOSED)},
    [HOSTED_CONSUMER_CLOSED] = {"closed consumer", 0},
};

static void set_state(struct hosted_consumer *c, enum hosted_consumer_state next)
{
    js_check_transition(c->stream->shard, states, c->state, next, c->stream->name);
    c->state = next;
}

static int64_t now_of(const struct hosted_consumer *c)
{
    return js_shard_now(c->stream->shard);
}

/* ---- effects ---- */

static void on_retry(void *ctx)
{
    struct hosted_consumer *c = ctx;
    if (c->replica != NULL)
        consumer_replica_wake(c->replica);
    consumer_resume(c->engine);
}

static enum consumer_verdict schedule_delivery_retry(struct hosted_consumer *c)
{
    struct net_loop *l = c->stream->shard->loop;
    net_arm(l, &c->retry, l->now + RETRY_NS, on_retry, c);
    return CONSUMER_BACKPRESSURE;
}

static enum consumer_verdict check_receiver_deny_lists(void *ctx, const struct consumer_message *m,
                                                       uint64_t since)
{
    static const struct origin from = {.from = FROM_INTERNAL};
    struct hosted_consumer *c = ctx;
    struct delivery *d = c->stream->shard->delivery;
    if (m->to.len == 0) { /* Count a message that a pull's deny list withholds, and send nothing. */
        atomic_fetch_add_explicit(&c->stream->account->cells[d->slot].withheld, 1, memory_order_relaxed);
        return CONSUMER_FORBIDDEN;
    }
    if (!receivers_may_have_deny_lists(d))
        return CONSUMER_TAKEN;
    struct survey s = {.stored = m->subject, .seq = m->seq, .since = since};
    receivers_survey(d, &from, c->stream->account, m->to, &s);
    if (survey_is_pending(&s))
        return schedule_delivery_retry(c);
    /* If the survey has found no receiver, send nothing. Otherwise the message could reach a client whose
     * deny list was not checked, such as one that has left since its pull. */
    return s.takes ? CONSUMER_TAKEN : s.denies ? CONSUMER_FORBIDDEN : CONSUMER_NO_INTEREST;
}

static enum consumer_verdict deliver(void *ctx, const struct consumer_message *m)
{
    struct hosted_consumer *c = ctx;
    struct js_shard *s = c->stream->shard;
    const struct js_outgoing out = {.to = m->to,
                                    .shown = m->subject,
                                    .reply = m->reply,
                                    .hdr = m->hdr,
                                    .data = m->data,
                                    .may_retry = true};
    assert(!s->loop->env->one_thread || consumer_config(c->engine)->deliver_subject.len == 0 ||
           consumer_has_effect(consumer_config(c->engine), EFFECT_DELIVER, m->to));
    if (js_imported_pull_is_abandoned(c, m->to))
        return CONSUMER_NO_INTEREST;
    s->delivery->denied_shown = false;
    switch (js_shard_send(s, c->stream->account, &out)) {
    case DELIVERY_YES:
        return CONSUMER_TAKEN;
    case DELIVERY_NO:
        return s->delivery->denied_shown ? CONSUMER_FORBIDDEN : CONSUMER_NO_INTEREST;
    case DELIVERY_NOT_NOW:
        break;
    }
    return schedule_delivery_retry(c);
}

static void answer(void *ctx, slice to, slice reply, slice hdr)
{
    struct hosted_consumer *c = ctx;
    const struct js_outgoing out = {.to = to, .reply = reply, .hdr = hdr};
    if (hdr.len == 0 && c->replica == NULL) /* Only acks get a reply without a header. */
        js_confirm(c->stream, consumer_name(c->engine), to, SLICE_EMPTY);
    else
        js_shard_send(c->stream->shard, c->stream->account, &out);
}

static void confirm(void *ctx, slice to, uint64_t seq)
{
    struct hosted_consumer *c = ctx;
    if (c->replica == NULL)
        js_confirm(c->stream, consumer_name(c->engine), to, SLICE_EMPTY);
    else
        js_confirm_ack_after_removal(c->stream, to, seq);
}

static bool interest(void *ctx, slice subject)
{
    return js_reply_has_interest(ctx, subject);
}

static void advise(void *ctx, slice subject, slice json)
{
    struct hosted_consumer *c = ctx;
    const struct js_outgoing out = {.to = subject, .data = json};
    js_shard_send(c->stream->shard, c->stream->account, &out);
}

/* The replies to dead letters come to _INBOX.<random>.<sequence>. */
static bool open_inbox(struct hosted_consumer *c, enum tag tag)
{
    uint64_t id[2];
    if (c->subs[tag] != NULL)
        return true;
    env_random(c->stream->shard->loop->env, id, sizeof id);
    return js_subscribe(&c->box, c->stream->account, &c->subs[tag], tag, "%s%016" PRIx64 "%016" PRIx64 ".*",
                        tag == TAG_OVERDRAFT ? STREAM_OVERDRAFT_REPLY : "_INBOX.", id[0], id[1]);
}

static uint64_t sequence_in(slice inbox)
{
    uint64_t seq = 0;
    for (size_t i = 0; i < inbox.len; i++)
        seq = inbox.ptr[i] >= '0' && inbox.ptr[i] <= '9' ? seq * 10 + (uint64_t)(inbox.ptr[i] - '0') : 0;
    return seq;
}

static enum consumer_verdict dead_letter(void *ctx, const struct consumer_message *m)
{
    struct hosted_consumer *c = ctx;
    enum tag tag = (m->how & CONSUMER_SEND_OVERDRAW) != 0 ? TAG_OVERDRAFT : TAG_DEAD_LETTER;
    if ((m->how & (CONSUMER_SEND_CHECK | CONSUMER_SEND_REPLY)) != 0)
        return hosted_dead_letter_send(c, m, SLICE_EMPTY);
    return open_inbox(c, tag) ? hosted_dead_letter_send(c, m, sub_subject(c->subs[tag]))
                              : CONSUMER_BACKPRESSURE;
}

static void settled(void *ctx, uint64_t seq)
{
    struct hosted_consumer *c = ctx;
    if (c->engine == NULL) /* consumer_new has not returned yet. */
        stream_settled(c->stream->engine, seq);
    else
        stream_settled_by(c->stream->engine, consumer_config(c->engine), seq);
    hosted_stream_wake(c->stream);
}

/* Calls the waiters whose wait has ended, or all of them if `counted` is NULL because the consumer closes. */
static void call_waiters(struct hosted_consumer *c, struct hosted_consumer *counted)
{
    struct consumer_waiter **at = &c->waiters;
    while (*at != NULL) {
        struct consumer_waiter *w = *at;
        if (counted != NULL && w->number != 0) {
            at = &w->next;
            continue;
        }
        *at = w->next;
        w->fn(w, counted);
    }
}

static void call_waiters_if_counted(struct hosted_consumer *c)
{
    if (c->waiters != NULL && consumer_update_count(c->engine, now_of(c)))
        call_waiters(c, c);
}

/* Runs when the local replica has all messages that were acknowledged before a waiter arrived, and ends that
 * waiter's wait for the read index. `m` has the consumer's name as its subject, and the waiter's number as
 * its data. */
static void on_count_read_index(struct hosted_stream *h, const struct stream_message *m, int64_t)
{
    struct hosted_consumer *c = hosted_consumer_find(h, m->subject);
    for (struct consumer_waiter *w = c == NULL ? NULL : c->waiters; w != NULL; w = w->next) {
        if (w->number == get_u64(m->data.ptr))
            w->number = 0;
    }
    if (c != NULL && c->engine != NULL)
        call_waiters_if_counted(c);
}

void hosted_consumer_when_counted(struct hosted_consumer *c, struct consumer_waiter *w)
{
    JS_ASSERT_OWNER(c->stream->shard);
    uint8_t number[8];
    put_u64(number, ++c->asked);
    const struct stream_message m = {.subject = consumer_name(c->engine), .data = slice_make(number, 8)};
    bool defers = replica_defer_read(c->stream, &m, on_count_read_index);
    *w = (struct consumer_waiter){.next = c->waiters, .number = defers ? c->asked : 0, .fn = w->fn};
    c->waiters = w;
    call_waiters_if_counted(c);
}

static void run_engine(struct net_task *task, struct net_loop *)
{
    unsigned budget = (unsigned)turn_budget((size_t)DELIVERIES_PER_TURN * DELIVERY_COST) / DELIVERY_COST;
    struct hosted_consumer *c = CONTAINER_OF(task, struct hosted_consumer, run);
    c->run_queued = false;
    if (c->state != HOSTED_CONSUMER_RUNNING)
        return;
    /* A reset request may be waiting in this queue for a download from the tier. */
    internal_sub_resume(&c->box);
    if (c->replica != NULL && handover_holds(&c->replica->member.handover) && !consumer_counting(c->engine))
        return; /* A delivery that the step-down overtakes would be repeated only after its ack wait. */
    consumer_run(c->engine, now_of(c), budget);
    call_waiters_if_counted(c);
}

void hosted_consumer_wake(struct hosted_consumer *c)
{
    if (c->run_queued)
        return;
    c->run_queued = true;
    /* Long work runs in the next turn; see hosted_stream_wake. */
    if (c->engine != NULL && consumer_has_long_work(c->engine))
        net_post(c->stream->shard->loop, &c->run);
    else
        net_soon(c->stream->shard->loop, &c->run);
}

static void queue_run(void *ctx)
{
    hosted_consumer_wake(ctx);
}

static void stream_is_current(struct hosted_stream *h, const struct stream_message *m, int64_t now)
{
    struct hosted_consumer *c = hosted_consumer_find(h, m->subject);
    if (c == NULL || (uint64_t)consumer_created(c->engine) != get_u64(m->data.ptr))
        return;
    if (c->state == HOSTED_CONSUMER_AWAITING_STREAM) {
        set_state(c, HOSTED_CONSUMER_RUNNING);
        consumer_stream_caught_up(c->engine, now);
    }
    queue_run(c);
}

/* Returns whether a new consumer has to wait until this follower has all messages that were acknowledged
 * before its creation. A client such as a key-value watcher assumes that it has the current state once a
 * delivery shows no pending messages. */
static bool await_stream(struct hosted_consumer *c)
{
    uint8_t created[8];
    put_u64(created, (uint64_t)consumer_created(c->engine));
    const struct stream_message m = {.subject = consumer_name(c->engine), .data = slice_make(created, 8)};
    return replica_defer_read(c->stream, &m, stream_is_current);
}

static void wake(void *ctx, int64_t at)
{
    struct hosted_consumer *c = ctx;
    net_disarm(c->stream->shard->loop, &c->timer);
    if (at == CONSUMER_NOW)
        queue_run(c);
    else if (at != CONSUMER_IDLE)
        js_shard_arm(c->stream->shard, &c->timer, at, queue_run, c);
}

static void random_bytes(void *ctx, void *buf, size_t len)
{
    struct hosted_consumer *c = ctx;
    env_random(c->stream->shard->loop->env, buf, len);
}

void hosted_consumer_refuse(const struct hosted_stream *h, const struct internal_msg *l)
{
    const struct js_outgoing out = {.to = l->reply, .hdr = SLICE_LIT(CONSUMER_LEADER_LOST_STATUS)};
    if (l->tag == TAG_PULL && l->reply.len > 0)
        js_shard_send(h->shard, h->account, &out);
}

static struct internal_msg pull_of(slice reply, slice body)
{
    return (struct internal_msg){.tag = TAG_PULL, .from = FROM_ROUTE, .reply = reply, .data = body};
}

static bool keep_for_successor(void *handover, slice reply, slice body)
{
    const struct internal_msg l = pull_of(reply, body);
    return handover_hold(handover, &l);
}

static bool keep_while_suspended(void *hosted_consumer, slice reply, slice body)
{
    struct early_pulls *e = &((struct hosted_consumer *)hosted_consumer)->early;
    const struct internal_msg l = pull_of(reply, body);
    return held_add(&e->queue, &e->budget, HELD_HANDOVER, sizeof(struct held_request), &l) != NULL;
}

void hosted_consumer_yield_pulls(struct hosted_consumer *c)
{
    struct handover *h = &c->replica->member.handover;
    if (c->engine != NULL)
        consumer_yield_pulls(c->engine, keep_for_successor, h, now_of(c));
    while (c->early.queue.first != NULL && handover_hold(h, &c->early.queue.first->msg))
        held_drop_first(&c->early.queue);
}

static void serve_deferred_pull(struct hosted_stream *h, const struct stream_message *m, int64_t now)
{
    struct hosted_consumer *c = hosted_consumer_find(h, m->subject);
    struct consumer_replica *r = consumer_replica_find(h, m->subject);
    const struct internal_msg l = pull_of(m->reply, m->data);
    bool taken = c != NULL;
    if (r != NULL && handover_holds(&r->member.handover))
        taken = handover_hold(&r->member.handover, &l);
    else if (r != NULL && r->suspended != NULL)
        taken = keep_while_suspended(r->suspended, m->reply, m->data);
    else if (c != NULL)
        consumer_pull(
            c->engine,
            &(struct consumer_request){.reply = m->reply, .hdr = m->hdr, .data = m->data, .late = true}, now);
    if (!taken)
        hosted_consumer_refuse(h, &l);
}

static bool postpone(void *ctx, const struct consumer_request *r)
{
    struct hosted_consumer *c = ctx;
    struct stream_message m = {
        .subject = consumer_name(c->engine), .reply = r->reply, .hdr = r->hdr, .data = r->data};
    uint8_t room[1024];
    struct codec_out hdr = codec_out_on(room, sizeof room);
    /* A deferred pull keeps only its message, not r->cid and r->server. So a header carries the local
     * client's identity, which the list of unfinished messages shows. */
    if (r->cid != 0 && c->stream->replica != NULL) {
        char worker[UNFINISHED_WORKER_MAX];
        codec_headers_set(&hdr, r->hdr, SLICE_LIT(UNFINISHED_WORKER_HEADER),
                          format_pull_client_header(worker, r->cid, r->server, SLICE_EMPTY));
        m.hdr = codec_out_ok(&hdr) ? codec_out_slice(&hdr) : m.hdr;
    }
    return replica_defer_read(c->stream, &m, serve_deferred_pull);
}

static void on_stream_replica_current(struct hosted_stream *h, const struct stream_message *m, int64_t)
{
    const struct hosted_consumer *c = hosted_consumer_find(h, m->subject);
    if (c != NULL)
        consumer_on_replica_up_to_date(c->engine, (int64_t)get_u64(m->data.ptr));
}

static bool check_replica(void *ctx, int64_t ticket)
{
    struct hosted_consumer *c = ctx;
    uint8_t bytes[8];
    put_u64(bytes, (uint64_t)ticket);
    const struct stream_message m = {.subject = consumer_name(c->engine), .data = slice_make(bytes, 8)};
    return replica_defer_read(c->stream, &m, on_stream_replica_current);
}

static void log_line(void *ctx, int level, const char *line)
{
    const struct hosted_consumer *c = ctx;
    hosted_log_line(c->stream, c->engine != NULL ? consumer_name(c->engine) : c->starting_name, level, line);
}

static void on_inactive(void *ctx)
{
    const struct hosted_consumer *c = ctx;
    hosted_stream_report(c->stream, JS_EVENT_CONSUMER_INACTIVE, consumer_name(c->engine),
                         consumer_created(c->engine));
}

/* Returns the limit that applies if max_ack_pending is -1. The configuration keeps the client's -1. */
static int64_t default_max_ack_pending(void *ctx, const struct consumer_config *config)
{
    const struct hosted_stream *h = ((const struct hosted_consumer *)ctx)->stream;
    const struct stream_config *stream = stream_config(h->engine);
    const unsigned tier = usage_tier(consumer_config_replicas(config, stream));
    const int64_t limits[] = {atomic_load(&h->shard->node->max_ack_pending),
                              atomic_load(&h->js_account->usage.max_ack_pending[tier]),
                              stream->consumer_limits.max_ack_pending};
    int64_t least = 0;
    for (size_t i = 0; i < countof(limits); i++)
        least = limits[i] > 0 && (least == 0 || limits[i] < least) ? limits[i] : least;
    return least;
}

static const struct consumer_sink sink = {.deliver = deliver,
                                          .survey = check_receiver_deny_lists,
                                          .answer = answer,
                                          .confirm = confirm,
                                          .interest = interest,
                                          .advise = advise,
                                          .settled = settled,
                                          .wake = wake,
                                          .inactive = on_inactive,
                                          .random = random_bytes,
                                          .postpone = postpone,
                                          .check_replica = check_replica,
                                          .log = log_line,
                                          .ack_limit = default_max_ack_pending,
                                          .dead_letter = dead_letter};

/* ---- incoming messages ---- */

bool hosted_consumer_describe(const struct hosted_consumer *c, bool as_created, struct codec_out *info)
{
    SCOPED_OUT cluster = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&cluster);
    if (c->replica != NULL)
        consumer_replica_put(c->replica, &w);
    else
        codec_out_put(&cluster, js_node_r1_info(c->stream->shard->node));
    w = codec_json_writer_on(info);
    codec_json_object(&w);
    (as_created ? consumer_create_info_write : consumer_info_write)(&w, c->engine, codec_out_slice(&cluster),
                                                                    now_of(c));
    hosted_consumer_put_verdict(c, &w);
    bool feeds_copy = consumer_config(c->engine)->sourcing || consumer_config(c->engine)->direct;
    if (feeds_copy)
        stream_ancestors_write(c->stream->engine, &w);
    if (feeds_copy && as_created) /* source/verify.c reads this field. */
        codec_json_put_int(&w, "midge_started", c->stream->shard->node->writer.run.now);
    const struct consumer_config *config = consumer_config(c->engine);
    const slice site = c->stream->shard->node->options.clustering.name;
    if (feeds_copy && as_created && site.len > 0 &&
        js_metadata_get(&config->metadata, "_nats.mirror.stream").len > 0)
        codec_json_put_string(&w, "midge_cluster", site); /* sourcing_mirror_service reads this field. */
    if (feeds_copy && as_created && js_metadata_get(&config->metadata, "_nats.src.stream").len > 0) {
        stream_write_server_runs(c->stream->engine, &w);
        stream_exchange_rollback_markers(c->stream->engine, js_metadata_get(&config->metadata, MARK_KEY), &w);
    }
    codec_json_object_end(&w);
    return codec_out_ok(info);
}

/* A reply that waits until the change that it reports is committed. */
struct reply {
    struct hosted_consumer *consumer;
    struct codec_out text;
    size_t to_len;
    uint8_t to[];
};

static void send_reply(void *ctx, bool lost)
{
    struct reply *r = ctx;
    const struct js_outgoing out = {.to = slice_make(r->to, r->to_len), .data = codec_out_slice(&r->text)};
    if (!lost)
        js_shard_send(r->consumer->stream->shard, r->consumer->stream->account, &out);
    free(r->text.ptr);
    free(r);
}

/* Sends a reply once the consumer's changes are durable or committed. Takes ownership of the text. On
 * allocation failure no reply is sent. */
static void reply_when_safe(struct hosted_consumer *c, slice to, struct codec_out text)
{
    if (codec_out_ok(&text) && c->replica == NULL)
        js_confirm(c->stream, consumer_name(c->engine), to, codec_out_slice(&text));
    struct reply *r = codec_out_ok(&text) && c->replica != NULL ? must_malloc(sizeof *r + to.len) : NULL;
    if (r == NULL) {
        free(text.ptr);
        return;
    }
    *r = (struct reply){.consumer = c, .text = text, .to_len = to.len};
    memcpy(r->to, slice_ptr(to), to.len);
    if (!consumer_group_when_committed(c->replica->engine, send_reply, r))
        send_reply(r, true);
}

/* Replies to a reset request. `at` is the sequence to which the consumer was reset, or 0 after the failure in
 * *why. */
static void reply_to_reset(struct hosted_consumer *c, slice to, uint64_t at, struct js_failure *why)
{
    struct codec_out info = js_out(), text = js_out();
    bool done =
        at > 0 && (hosted_consumer_describe(c, false, &info) || js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES));
    js_reset_write(&text, done ? NULL : why, consumer_config(c->engine),
                   c->stream->shard->node->options.version, done ? codec_out_slice(&info) : SLICE_EMPTY, at);
    free(info.ptr);
    reply_when_safe(c, to, text);
}

struct reset_waiter {
    struct consumer_waiter waiter; /* Must be the first member. */
    uint64_t at;
    size_t len;
    uint8_t reply[];
};

static void on_reset_counted(struct consumer_waiter *waiter, struct hosted_consumer *c)
{
    struct reset_waiter *w = (struct reset_waiter *)waiter;
    struct js_failure why = {0};
    if (c != NULL)
        reply_to_reset(c, slice_make(w->reply, w->len), w->at, &why);
    free(w);
}

/* Serves $JS.API.CONSUMER.RESET. That happens here and not in the API, so that it is ordered with acks and
 * deliveries. If counting the pending messages takes more than one step, the reply waits for the count.
 * Returns false if the request has to wait for a download from the tier. */
static bool reset(struct hosted_consumer *c, const struct consumer_request *r, int64_t now)
{
    struct js_failure why = {0};
    uint64_t seq = 0, at = 0;
    if (r->reply.len == 0)
        return true;
    bool valid = js_reset_read(r->data, &seq, &why) &&
                 (stream_sync_removals_blocking(c->stream->engine, now) ||
                  js_fail_text(&why, JS_ERR_CONSUMER_STORE_FAILED, "%s", store_rc_text(STORE_WRITE_FAILED)));
    stream_report_removals(c->stream->engine, now);
    if (valid && stream_tier_can_download(c->stream->engine) && consumer_reset_waits(c->engine, seq))
        return false;
    bool done = valid && consumer_reset(c->engine, seq, now, &at, &why);
    struct reset_waiter *w =
        done && !consumer_update_count(c->engine, now) ? must_malloc(sizeof *w + r->reply.len) : NULL;
    if (w == NULL) {
        reply_to_reset(c, r->reply, done ? at : 0, &why);
        return true;
    }
    *w = (struct reset_waiter){.waiter.fn = on_reset_counted, .at = at, .len = r->reply.len};
    memcpy(w->reply, r->reply.ptr, w->len);
    hosted_consumer_when_counted(c, &w->waiter);
    return true;
}

struct consumer_request hosted_consumer_request_from_msg(const struct hosted_consumer *c,
                                                         const struct internal_msg *l)
{
    struct consumer_request r = {.subject = l->subject, .reply = l->reply, .hdr = l->hdr, .data = l->data};
    if (l->reply.len > 0 && l->from == FROM_CLIENT) {
        r.cid = l->client;
        r.server = c->stream->shard->node->options.server;
    }
    return r;
}

bool hosted_consumer_serve(struct hosted_consumer *c, const struct internal_msg *l)
{
    const struct consumer_request r = hosted_consumer_request_from_msg(c, l);
    if (c->state == HOSTED_CONSUMER_CLOSED || c->state == HOSTED_CONSUMER_RETIRED)
        return true;
    if (c->state == HOSTED_CONSUMER_STARTING || !stream_ready(c->stream->engine))
        return false; /* hosted_consumer_start or the stream resumes the queue. */
    if (l->tag == TAG_PULL && early_pulls_hold(c, l))
        return true;
    if ((l->tag == TAG_ACK || l->tag == TAG_ACK_V2) && targets_ack_is_pull(l->data))
        js_save_inbox_of_imported_pull(c, l);
    int64_t now = now_of(c);
    if (l->tag == TAG_RESET)
        return reset(c, &r, now);
    if (l->tag == TAG_PULL)
        consumer_pull(c->engine, &r, now);
    else if (l->tag == TAG_ACK || l->tag == TAG_ACK_V2)
        consumer_ack(c->engine, &r, now);
    else if (l->tag == TAG_REDRIVE || l->tag == TAG_RELEASE)
        consumer_redrive(c->engine, &r, l->tag == TAG_RELEASE, now);
    else if (l->tag == TAG_DEAD_LETTER || l->tag == TAG_OVERDRAFT)
        consumer_dead_letter_reply(c->engine, sequence_in(l->subject), &r, now);
    else
        consumer_flow(c->engine, &r, now);
    return true;
}

/* Serves a queued request, or passes it to an active handover. Replies to dead letters are never handed over,
 * because they concern only this leader. */
static bool on_internal_msg(struct internal_sub *box, const struct internal_msg *l)
{
    struct hosted_consumer *c = (struct hosted_consumer *)box;
    enum handover_verdict verdict = HANDOVER_SERVE;
    if (c->replica != NULL && c->state != HOSTED_CONSUMER_CLOSED && l->tag != TAG_DEAD_LETTER &&
        l->tag != TAG_OVERDRAFT && handover_is_active(&c->replica->member.handover))
        verdict = handover_take(&c->replica->member.handover, l);
    return verdict == HANDOVER_SERVE ? hosted_consumer_serve(c, l) : verdict == HANDOVER_TAKEN;
}

static bool subscribe(struct hosted_consumer *c, slice name, enum tag tag, const char *prefix,
                      const char *suffix)
{
    return js_subscribe(&c->box, c->stream->account, &c->subs[tag], tag, "%s%s.%.*s%s", prefix,
                        c->stream->name, LOG_SLICE(name), suffix);
}

/* Adds the subscriptions that the consumer lacks. Returns false if a subject is invalid. */
static bool subscribe_all(struct hosted_consumer *c, slice name, const struct consumer_config *config)
{
    const struct consumer_stream *s = stream_for_consumers(c->stream->engine);
    slice domain = ack_domain_token(s->domain);
    char ack[ACK_DOMAIN_MAX + 32], flow[ACK_DOMAIN_MAX + 32];
    snprintf(ack, sizeof ack, "$JS.ACK.%.*s.%.*s.", LOG_SLICE(domain), LOG_SLICE(s->account_hash));
    snprintf(flow, sizeof flow, "$JS.FC.%.*s.%.*s.", LOG_SLICE(domain), LOG_SLICE(s->account_hash));
    return subscribe(c, name, TAG_PULL, "$JS.API.CONSUMER.MSG.NEXT.", "") &&
           subscribe(c, name, TAG_RESET, "$JS.API.CONSUMER.RESET.", "") &&
           (consumer_settings_of(config).dead_letter.len == 0 ||
            (open_inbox(c, TAG_DEAD_LETTER) && /* Other servers must know the inbox before the first reply. */
             subscribe(c, name, TAG_REDRIVE, "$JS.API.CONSUMER.REDRIVE.", "") &&
             subscribe(c, name, TAG_RELEASE, "$JS.API.CONSUMER.RELEASE.", ""))) &&
           (!consumer_takes_acks(config) || (subscribe(c, name, TAG_ACK, "$JS.ACK.", ".*.*.*.*.*") &&
                                             subscribe(c, name, TAG_ACK_V2, ack, ".*.*.*.*.>"))) &&
           (!config->flow_control ||
            (subscribe(c, name, TAG_FLOW, "$JS.FC.", ".*") && subscribe(c, name, TAG_FLOW_V2, flow, ".*")));
}

/* ---- push consumers: interest in the deliver subject ---- */

static void report_push_interest(struct hosted_consumer *c)
{
    if (c->watch != NULL)
        consumer_bound(c->engine, atomic_load(&c->bound), now_of(c));
}

static void heard(struct net_task *task, struct net_loop *)
{
    struct hosted_consumer *c = CONTAINER_OF(task, struct hosted_consumer, heard);
    atomic_store(&c->heard_posted, false);
    report_push_interest(c);
    if (c->early.queue.first != NULL)
        early_pulls_release(c);
}

void hosted_consumer_notify(void *ctx, bool)
{
    struct hosted_consumer *c = ctx;
    if (!atomic_exchange(&c->heard_posted, true))
        net_post(c->stream->shard->loop, &c->heard);
}

/* [any loop, under the lock of the account's sublist] */
static void on_interest(void *ctx, bool there)
{
    struct hosted_consumer *c = ctx;
    atomic_store(&c->bound, there);
    hosted_consumer_notify(c, there);
}

/* Starts to watch the interest in a push consumer's deliver subject. Returns false if a subject is invalid.
 * The caller calls `report_push_interest` once the engine has this configuration. */
static bool watch_push_interest(struct hosted_consumer *c, const struct consumer_config *config)
{
    bool there = false;
    if (config->deliver_subject.len == 0)
        return true;
    atomic_store(&c->bound, false);
    c->watch = sublist_watch_new(c->stream->account->sublist, config->deliver_subject, config->deliver_group,
                                 on_interest, c, &there);
    if (there)
        atomic_store(&c->bound, true);
    return c->watch != NULL;
}

static void unwatch(struct hosted_consumer *c)
{
    if (c->watch != NULL)
        sublist_watch_free(c->stream->account->sublist, c->watch);
    c->watch = NULL;
}

/* ---- lifecycle ---- */

/* Registers the consumer with its stream. A replicated consumer registers with its group instead, because the
 * stream goes by the state that the replicas have committed. */
static bool join(struct hosted_consumer *c, const struct consumer_config *config, struct js_failure *why)
{
    if (c->replica == NULL)
        return consumer_instance_join(&c->instance, c->stream, config, &stream_consumer_engine, c->engine,
                                      why);
    consumer_group_join(c->replica->engine, c->engine);
    return true;
}

static bool start_engine(struct hosted_consumer *c, slice name, const struct consumer_config *config,
                         int64_t created, struct consumer_store *state, struct js_failure *why)
{
    struct hosted_stream *s = c->stream;
    struct consumer_group *group = c->replica == NULL ? NULL : c->replica->engine;
    enum store_rc rc = STORE_NO_MEMORY;
    struct consumer_options o = {.stream = stream_for_consumers(s->engine),
                                 .sink = group == NULL ? &sink : consumer_group_effects(group, &sink, c),
                                 .ctx = group == NULL ? (void *)c : group,
                                 .state = state,
                                 .name = name,
                                 .created = created,
                                 .why = &rc};
    int64_t now = now_of(c);
    if (!consumer_config_copy(&o.config, config))
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    stream_report_removals(s->engine, now);
    bool is_new = consumer_store_state(state)->delivered.consumer == 0;
    c->starting_name = name;
    c->engine = consumer_new(&o, now);
    c->starting_name = SLICE_EMPTY;
    if (c->engine == NULL) {
        consumer_config_free(&o.config);
        return rc == STORE_NO_MEMORY
                   ? js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES)
                   : js_fail_text(why, JS_ERR_CONSUMER_STORE_FAILED, "%s", store_rc_text(rc));
    }
    set_state(c, is_new && await_stream(c) ? HOSTED_CONSUMER_AWAITING_STREAM : HOSTED_CONSUMER_RUNNING);
    bool ok = join(c, config, why) && ((subscribe_all(c, name, config) && watch_push_interest(c, config)) ||
                                       js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES));
    report_push_interest(c);
    if (!config->direct && !config->sourcing) /* A mirror or source tolerates the pause. */
        consumer_continue_heartbeats(c->engine, now);
    return ok;
}

static struct hosted_consumer *allocate(struct hosted_stream *s)
{
    struct hosted_consumer *c = must_calloc(1, sizeof *c);
    c->stream = s;
    c->run.fn = run_engine;
    c->heard.fn = heard;
    internal_sub_init(&c->box, s->shard->delivery, WAITING_MSGS, WAITING_BYTES, on_internal_msg);
    return c;
}

void hosted_consumer_prepare(struct hosted_stream *s, slice name, const struct consumer_config *config)
{
    JS_ASSERT_OWNER(s->shard);
    if (s->engine == NULL || name.len > JS_NAME_MAX || names_get(&s->consumers.prepared, name) != NULL ||
        hosted_consumer_find(s, name) != NULL || consumer_replica_find(s, name) != NULL)
        return;
    struct hosted_consumer *c = allocate(s);
    if (subscribe_all(c, name, config)) {
        /* This subject ends with the consumer's name, and lives as long as the subscription, so it can hold
         * the key. */
        slice pulls = sub_subject(c->subs[TAG_PULL]);
        names_put(&s->consumers.prepared, slice_from(pulls, pulls.len - name.len), c);
        return;
    }
    (void)hosted_consumer_close(c, CONSUMER_SHUTDOWN); /* The storage logs a failure. */
}

void hosted_consumers_advise_deleted(const struct hosted_stream *s)
{
    JS_ASSERT_OWNER(s->shard);
    for (size_t i = 0; i < s->consumers.hosted.count; i++) {
        const struct hosted_consumer *c = s->consumers.hosted.items[i].value;
        consumer_advise_action(c->engine, false, now_of(c));
    }
}

void hosted_consumers_drop_prepared(struct hosted_stream *s)
{
    struct names *all = &s->consumers.prepared;
    if (all->count > 0)
        internal_sub_resume(&s->box);
    while (all->count > 0)
        /* The storage logs a failure. */
        (void)hosted_consumer_close(names_take(all, all->items[all->count - 1].name), CONSUMER_SHUTDOWN);
    hosted_source_resume(s);
}

/* Keeps retention from removing the messages of a stored consumer that could not be started. */
static void keep_messages_of(struct hosted_stream *s, slice name, const struct consumer_origin *from)
{
    if (from->replica == NULL && s->dir != NULL && stored_has_consumer(&s->shard->node->root, s->dir, name))
        stream_note_unopened(s->engine, name);
}

struct hosted_consumer *hosted_consumer_start(struct hosted_stream *s, slice name,
                                              const struct consumer_config *config, int64_t created,
                                              const struct consumer_origin *from, struct js_failure *why)
{
    JS_ASSERT_OWNER(s->shard);
    struct hosted_consumer *c =
        from->suspended != NULL ? from->suspended : names_take(&s->consumers.prepared, name);
    if (c == NULL)
        c = allocate(s);
    c->replica = from->replica;
    if (from->instance != NULL)
        c->instance = *from->instance;
    internal_sub_resume(&c->box);
    bool opens = from->replica == NULL && from->instance == NULL;
    bool ok = !opens || consumer_instance_open(&c->instance, s, name, config, created, why);
    /* A failure deletes only a consumer that this call has created. */
    bool existed = c->instance.state != NULL && (consumer_store_has_state(c->instance.state) ||
                                                 consumer_store_is_created(c->instance.state));
    if (ok && consumer_instance_set_initial_state(&c->instance, s, from->initial, why) &&
        start_engine(c, name, config, created, from->replica != NULL ? from->state : c->instance.state,
                     why)) {
        c->is_calm = false;
        names_put(&s->consumers.hosted, consumer_name(c->engine), c);
        if (c->early.queue.first != NULL)
            early_pulls_release(c);
        return c;
    }
    if (existed)
        keep_messages_of(s, name, from);
    /* The storage logs a failure. */
    (void)hosted_consumer_close(c, existed ? CONSUMER_SHUTDOWN : CONSUMER_DELETED);
    return NULL;
}

struct hosted_consumer *hosted_consumer_find(const struct hosted_stream *s, slice name)
{
    JS_ASSERT_OWNER(s->shard);
    return names_get(&s->consumers.hosted, name);
}

bool hosted_consumer_save_config(struct hosted_consumer *c, const struct consumer_config *config,
                                 struct js_failure *why)
{
    JS_ASSERT_OWNER(c->stream->shard);
    consumer_prepare_update(c->engine, config, now_of(c));
    return consumer_instance_save_config(&c->instance, c->stream, consumer_name(c->engine), config,
                                         consumer_created(c->engine), why);
}

static void undo_update(struct hosted_consumer *c)
{
    const struct consumer_config *old = consumer_config(c->engine);
    struct js_failure why = {0};
    unwatch(c);
    bool saved = c->replica != NULL || hosted_consumer_save_config(c, old, &why);
    if (!watch_push_interest(c, old) || !saved)
        log_err(c->stream->shard->node->options.log,
                "JetStream could not undo a failed update of consumer '%s > %.*s': repeat the update",
                c->stream->name, LOG_SLICE(consumer_name(c->engine)));
}

bool hosted_consumer_update(struct hosted_consumer *c, const struct consumer_config *config,
                            struct js_failure *why)
{
    JS_ASSERT_OWNER(c->stream->shard);
    struct consumer_config next = {0};
    int64_t now = now_of(c);
    bool alone = c->replica == NULL;
    if (consumer_config_equal(consumer_config(c->engine), config))
        return true;
    unwatch(c);
    stream_report_removals(c->stream->engine, now);
    /* Every step that can fail precedes the change. A spare subscription does no harm. */
    bool ok = (consumer_config_copy(&next, config) && subscribe_all(c, consumer_name(c->engine), config) &&
               watch_push_interest(c, config)) ||
              js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    ok = ok && (!alone || (hosted_consumer_save_config(c, config, why) &&
                           consumer_instance_update(&c->instance, c->stream, config, why)));
    if (ok)
        consumer_update(c->engine, &next, now);
    else
        undo_update(c);
    consumer_config_free(&next);
    report_push_interest(c);
    return ok;
}

static void stop_engine(struct hosted_consumer *c, enum consumer_end why)
{
    JS_ASSERT_OWNER(c->stream->shard);
    struct hosted_stream *s = c->stream;
    struct net_loop *l = s->shard->loop;
    for (struct consumer_waiter *w = c->waiters; w != NULL; w = w->next)
        w->moved = why != CONSUMER_DELETED;
    call_waiters(c, NULL);
    unwatch(c);
    consumer_instance_leave(&c->instance, s, why == CONSUMER_DELETED);
    if (c->engine != NULL) {
        names_take(&s->consumers.hosted, consumer_name(c->engine));
        if (why != CONSUMER_LEADER_LOST) /* After a change of leader, the next leader notifies the readers. */
            consumer_end(c->engine, why);
        consumer_free(c->engine);
        c->engine = NULL;
    }
    net_disarm(l, &c->timer);
    net_disarm(l, &c->retry);
}

/* Sends a heartbeat that shows a missed delivery. The mirror or source then requests a new consumer from the
 * stream's next leader. */
void hosted_consumer_redirect_mirror_or_source(struct hosted_consumer *c)
{
    const struct consumer_config *config = consumer_config(c->engine);
    char hdr[96];
    if (!config->direct || config->deliver_subject.len == 0 || replica_leads(c->stream->replica))
        return;
    snprintf(hdr, sizeof hdr, "NATS/1.0 100 Idle Heartbeat\r\nNats-Last-Consumer: %" PRIu64 "\r\n\r\n",
             consumer_store_state(consumer_state_store(c->engine))->delivered.consumer + 1);
    answer(c, config->deliver_subject, SLICE_EMPTY, slice_str(hdr));
}

void hosted_consumer_announce_shutdown(struct hosted_consumer *c)
{
    consumer_end(c->engine, CONSUMER_SHUTDOWN);
    hosted_consumer_redirect_mirror_or_source(c);
}

void hosted_consumer_suspend(struct hosted_consumer *c, struct consumer_instance *to)
{
    consumer_yield_pulls(c->engine, keep_while_suspended, c, now_of(c));
    stop_engine(c, CONSUMER_LEADER_LOST);
    if (c->replica == NULL)
        *to = c->instance;
    c->instance = (struct consumer_instance){.state = NULL};
    c->group = (struct hosted_group){0};
    c->replica = NULL;
    set_state(c, HOSTED_CONSUMER_STARTING);
}

void hosted_consumer_retire(struct hosted_consumer *c)
{
    stop_engine(c, CONSUMER_LEADER_LOST);
    set_state(c, HOSTED_CONSUMER_RETIRED);
}

/* Returns whether this is a direct consumer of a limits stream, whose files are deleted at shutdown. It has
 * files only if an earlier release has created it, or the stream had another retention policy. */
static bool is_disposable(const struct hosted_consumer *c)
{
    return c->engine != NULL && consumer_config(c->engine)->direct &&
           stream_config(c->stream->engine)->retention == RETENTION_LIMITS;
}

enum store_rc hosted_consumer_close(struct hosted_consumer *c, enum consumer_end why)
{
    struct hosted_stream *s = c->stream;
    bool destroys = why == CONSUMER_DELETED || (why == CONSUMER_SHUTDOWN && is_disposable(c));
    js_unsubscribe(&c->box, s->account, c->subs, countof(c->subs));
    if (c->state != HOSTED_CONSUMER_RETIRED)
        stop_engine(c, why);
    for (const struct held_request *p = c->early.queue.first; p != NULL; p = p->next)
        hosted_consumer_refuse(s, &p->msg);
    early_pulls_close(c);
    set_state(c, HOSTED_CONSUMER_CLOSED);
    enum store_rc rc = consumer_instance_close(&c->instance, destroys, js_shard_wall(s->shard));
    internal_sub_free(&c->box, &c->run_queued); /* This also waits for a `heard` that is in flight. */
    return rc;
}
