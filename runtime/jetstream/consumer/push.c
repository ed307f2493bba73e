/* Push consumers: interest, heartbeats, flow control and pacing (semantics 13.6, 13.16, 13.17). */
#include "jetstream/consumer/consumer_private.h"

#include "base/memory_budget.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/probe.h"

#include <inttypes.h>
#include <midge/headers.h>
#include <stdio.h>

/* The first flow control window for a mirror or source in another domain. Such a stream is fed over a leaf
 * connection, which may be slow or rate-limited and carries all other traffic too. The window grows while
 * replies show no queueing delay. If they do, a probe measures this consumer's own part of the delay, so that
 * the window does not shrink because of other traffic. */
#define REMOTE_WINDOW_MIN (4 << 10)
/* One probe can open the window this far. Then it only doubles, because both requests can still arrive
 * together. */
#define REMOTE_WINDOW_LEAP (64 << 10)
#define REMOTE_QUEUEING    (NS_PER_SECOND / 2) /* what one window may add to a round trip */
/* A longer round trip includes a queue, or its reply is not permitted. */
#define LONGEST_PATH (2 * NS_PER_SECOND)
/* No window grows once the round trip is this long, because many mirrors and sources may share the link. */
#define LONGEST_QUEUE (5 * NS_PER_SECOND)
/* From this round trip on, the competing traffic may be that of other mirrors or sources, so the consumer no
 * longer claims a longer queue. */
#define CROWDED_MAX (2 * NS_PER_SECOND)
/* Deliveries pause this long after a flow control request that a probe will follow, so that the request
 * leaves in a write of its own. In one compressed block or TLS record with the messages, it would arrive
 * together with the probe. */
#define HEAD_START (10 * MS)
/* With ack policy flow_control, the consumer requests acks at most this long after a delivery. */
#define ACK_DELAY FLOW_HEARTBEAT_MIN

static void set_flow_window(struct consumer *c, int64_t bytes);
static void request_flow_control(struct consumer *c, int64_t now);

/* ---- interest ---- */

void consumer_bound(struct consumer *c, bool bound, int64_t now)
{
    if (!is_push(c) || bound == c->bound)
        return;
    c->bound = bound;
    c->bound_at = now;
    c->blocked = false;
    if (bound) {
        set_timer(c, TIMER_INACTIVE, CONSUMER_IDLE);
        if (c->config.idle_heartbeat > 0)
            set_timer(c, TIMER_HEARTBEAT, now + span(c->config.idle_heartbeat));
        make_ready(c);
    } else if (c->inactive_after > 0) {
        used(c, now);
        set_timer(c, TIMER_INACTIVE, now + c->inactive_after);
    }
}

void consumer_resume(struct consumer *c)
{
    for (struct request *r = c->blocked ? c->waiting.first : NULL; r != NULL; r = r->next)
        r->blocked = false;
    c->blocked = false;
    make_ready(c);
}

/* ---- heartbeats ---- */

void consumer_continue_heartbeats(struct consumer *c, int64_t now)
{
    if (!c->bound || c->config.idle_heartbeat <= 0)
        return;
    int64_t interval = span(c->config.idle_heartbeat), wall = wall_of(c, now);
    int64_t left = c->created >= wall              ? interval
                   : c->created <= wall - interval ? 0
                                                   : interval - (wall - c->created);
    /* A backlog must come first, because clients take a heartbeat for the end of the messages. */
    int64_t soon = interval / 2 < NS_PER_SECOND ? interval / 2 : NS_PER_SECOND;
    set_timer(c, TIMER_HEARTBEAT, now + (left > soon ? left : soon));
}

/* Returns whether the consumer feeds a mirror and has sent every message. If so, *st is the store's state. */
static bool mirror_has_all_messages(const struct consumer *c, struct store_state *st)
{
    if (!c->config.sourcing || js_metadata_get(&c->config.metadata, "_nats.mirror.stream").len == 0)
        return false;
    store_state(c->stream->store, st);
    return c->next > st->last && c->stream->visible == st->last && c->stream->lost_from == 0;
}

void send_heartbeat(struct consumer *c, slice to)
{
    uint8_t text[REPLY_MAX];
    char contents[128] = "";
    struct store_state st;
    int64_t per_subject = c->stream->config->max_msgs_per_subject;
    if (mirror_has_all_messages(c, &st))
        snprintf(contents, sizeof contents,
                 CONTENTS_HEADER ": %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRId64 "\r\n",
                 st.msgs > 0 ? st.first : st.last + 1, st.msgs, st.num_subjects,
                 per_subject > 0 ? per_subject : 0);
    slice stalled = c->flow.open ? flow_subject(c, text) : SLICE_EMPTY;
    answer(
        c, to,
        "NATS/1.0 100 Idle Heartbeat\r\nNats-Last-Consumer: %llu\r\nNats-Last-Stream: %llu\r\n%s%s%.*s%s\r\n",
        (unsigned long long)(next_delivery(c) - 1), (unsigned long long)(c->next - 1), contents,
        stalled.len > 0 ? "Nats-Consumer-Stalled: " : "", (int)stalled.len, (const char *)slice_ptr(stalled),
        stalled.len > 0 ? "\r\n" : "");
}

/* Returns true if no heartbeat is to be sent, because the consumer waits for a download from a tier. Clients
 * would take a heartbeat for the end of the messages. Mirrors and sources do get heartbeats, because they
 * would otherwise keep replacing the consumer. */
static bool withholds_heartbeat(const struct consumer *c)
{
    bool has_tier = store_local(c->stream->store) != c->stream->store;
    return has_tier && c->fetching && !c->config.direct && !c->config.sourcing &&
           c->config.ack_policy != CONSUMER_ACK_FLOW_CONTROL;
}

void push_send_mirror_heartbeat_if_due(struct consumer *c, int64_t now)
{
    struct store_state st;
    if (!c->config.sourcing || c->config.idle_heartbeat <= 0 || now < c->flow.report_at || c->flow.open ||
        !mirror_has_all_messages(c, &st))
        return;
    if (c->flow.report_at != 0)
        send_heartbeat(c, c->config.deliver_subject);
    c->flow.report_at = now + span(c->config.idle_heartbeat);
}

void push_restart_heartbeat_timer(struct consumer *c, int64_t now)
{
    const struct consumer_config *k = &c->config;
    c->flow.awaits_pause = k->ack_policy == CONSUMER_ACK_FLOW_CONTROL && k->idle_heartbeat > ACK_DELAY;
    if (k->idle_heartbeat > 0)
        set_timer(c, TIMER_HEARTBEAT, now + (c->flow.awaits_pause ? ACK_DELAY : span(k->idle_heartbeat)));
}

static void request_acks(struct consumer *c, int64_t now)
{
    if (c->config.ack_policy == CONSUMER_ACK_FLOW_CONTROL && state_of(c)->pending.count > 0 && !c->flow.open)
        request_flow_control(c, now);
}

void push_heartbeat(struct consumer *c, int64_t now)
{
    if (!c->bound)
        return;
    if (c->flow.awaits_pause) {
        c->flow.awaits_pause = false;
        request_acks(c, now);
        set_timer(c, TIMER_HEARTBEAT, now + span(c->config.idle_heartbeat));
        return;
    }
    if (withholds_heartbeat(c)) { /* A short download must not cost a whole interval. */
        set_timer(c, TIMER_HEARTBEAT, now + span(c->config.idle_heartbeat) / 4);
        return;
    }
    send_heartbeat(c, c->config.deliver_subject);
    c->flow.report_at = now + span(c->config.idle_heartbeat);
    request_acks(c, now);
    /* If the client has never replied to flow control, the window doubles at each heartbeat up to the Go
     * server's initial size. */
    if (c->flow.open && c->flow.fastest == 0 && now - c->flow.asked_at >= LONGEST_PATH &&
        c->flow.window < FLOW_WINDOW_MIN && window_is_full(c)) {
        set_flow_window(c, 2 * c->flow.window);
        make_ready(c);
    }
    set_timer(c, TIMER_HEARTBEAT, now + span(c->config.idle_heartbeat));
}

/* ---- flow control ---- */

bool window_is_full(const struct consumer *c)
{
    return c->flow.window > 0 && c->flow.bytes > c->flow.window;
}

/* Sets the flow control window. For a mirror or source it is limited by the memory budget, because a whole
 * window waits in memory whenever that stream's disk lags. */
static void set_flow_window(struct consumer *c, int64_t bytes)
{
    bool feeds_stream = c->config.direct || c->config.sourcing;
    c->flow.window = feeds_stream ? memory_budget_share(c->stream->memory, 256, bytes) : bytes;
}

static bool feeds_other_domain(const struct consumer *c)
{
    const struct codec_json_map *m = &c->config.metadata;
    bool mirror = js_metadata_get(m, "_nats.mirror.stream").len > 0;
    slice domain = js_metadata_get(m, mirror ? "_nats.mirror.domain" : "_nats.src.domain");
    return (mirror || js_metadata_get(m, "_nats.src.stream").len > 0) && !slice_eq(domain, c->stream->domain);
}

void begin_flow_control(struct consumer *c)
{
    set_flow_window(c, feeds_other_domain(c) ? REMOTE_WINDOW_MIN : FLOW_WINDOW_MIN);
}

/* Resizes the window of a mirror or source in another domain. `took` is the round trip, and `own` the part of
 * it that this consumer's data has caused. The window is halved, kept, or doubled at most `doublings`
 * times. */
static void resize_window(struct consumer *c, int64_t own, int64_t took, unsigned doublings)
{
    int64_t window = c->flow.window;
    /* If other traffic has built up a queue, this consumer needs an equally long queue to get an equal share
     * of the link. */
    bool is_crowded_out = took - own > REMOTE_QUEUEING && took < CROWDED_MAX;
    int64_t allowed = is_crowded_out ? 2 * REMOTE_QUEUEING : REMOTE_QUEUEING;
    if (own > allowed && window / 2 >= REMOTE_WINDOW_MIN)
        window /= 2;
    /* Further doublings keep a margin, because many consumers on the link may double their windows at
     * once. */
    for (unsigned i = 0; i < doublings && took < LONGEST_QUEUE && own < allowed / (i == 0 ? 2 : 4); i++) {
        window *= 2;
        own *= 2;
    }
    set_flow_window(c, window < FLOW_WINDOW_MAX ? window : FLOW_WINDOW_MAX);
}

/* Returns the part of the round-trip time `took` that is certainly queueing delay. */
static int64_t queueing_delay_in_round_trip(const struct flow *f, int64_t took)
{
    return took - (f->fastest < LONGEST_PATH ? f->fastest : LONGEST_PATH);
}

static void end_probe(struct consumer *c, int64_t now)
{
    struct flow_probe *p = &c->flow.probe;
    int64_t own = now - p->asked_at - p->first_took, half = c->flow.window / 2;
    /* With a long round trip the flow control window is resized rarely, so it may quadruple at once. */
    bool is_far = p->first_took > REMOTE_QUEUEING &&
                  queueing_delay_in_round_trip(&c->flow, p->first_took) < REMOTE_QUEUEING / 2;
    unsigned doublings = is_far ? 2 : 1;
    p->open = false;
    if (p->between > 0 && p->between < half) /* Usually half of the window follows a request. */
        own = own / p->between * half;
    /* Other traffic can fall between the two requests, and only adds time. So the lower of two results
     * counts. */
    int64_t earlier_cost = c->flow.byte_cost;
    c->flow.byte_cost = own / half;
    if (earlier_cost > 0 && earlier_cost < c->flow.byte_cost)
        own = earlier_cost * half;
    while (c->flow.window << doublings < REMOTE_WINDOW_LEAP)
        doublings++;
    resize_window(c, own, p->first_took, doublings);
}

/* Resizes the window after a flow control reply whose round trip was `took`. */
static void adapt_window(struct consumer *c, int64_t took, int64_t now)
{
    struct flow *f = &c->flow;
    f->fastest = f->fastest == 0 || took < f->fastest ? took : f->fastest;
    if (!feeds_other_domain(c)) {
        set_flow_window(c, f->window >= FLOW_WINDOW_MAX / 2 ? FLOW_WINDOW_MAX : f->window * 2);
        return;
    }
    int64_t queued = queueing_delay_in_round_trip(f, took);
    /* Even the fastest reply may have been queued behind other traffic. Only a probe (a second flow control
     * request) can tell queueing delay from a long round trip. */
    f->queued = queued >= REMOTE_QUEUEING / 2 || took > REMOTE_QUEUEING;
    if (f->probe.open && f->probe.first_took == 0)
        f->probe.first_took = took;
    /* A mirror or source replies only to the last of the requests that wait for its disk, so this reply ends
     * the probe. */
    else if (f->probe.open)
        end_probe(c, now);
    else if (!f->queued && window_is_full(c))
        resize_window(c, queued, took, 1);
}

/* Draws the id of a request, and sends it. */
static void send_flow_request(struct consumer *c, uint8_t id[sizeof c->flow.id])
{
    uint8_t text[REPLY_MAX];
    random_text(c, id, sizeof c->flow.id);
    slice subject = flow_subject(c, text);
    memcpy(text + subject.len - sizeof c->flow.id, id, sizeof c->flow.id);
    c->sink->answer(c->ctx, c->config.deliver_subject, subject,
                    SLICE_LIT("NATS/1.0 100 FlowControl Request\r\n\r\n"));
}

static void request_flow_control(struct consumer *c, int64_t now)
{
    c->flow.open = true;
    c->flow.asked_at = now;
    c->flow.asked = c->flow.bytes;
    send_flow_request(c, c->flow.id);
}

void push_probe_if_consumer_is_in_use(struct consumer *c, int64_t now)
{
    if (c->config.sourcing && c->config.ack_policy == CONSUMER_ACK_FLOW_CONTROL && c->bound && !c->flow.open)
        request_flow_control(c, now);
}

/* Returns true if a consumer with the flow control ack policy must now send a flow control request, whose
 * reply acks its deliveries. A timer sends one when deliveries pause, but never fires while they are steady.
 */
static bool acks_are_due(const struct consumer *c, int64_t now)
{
    const struct consumer_config *k = &c->config;
    return k->ack_policy == CONSUMER_ACK_FLOW_CONTROL &&
           (now - c->flow.asked_at >= ACK_DELAY ||
            (k->max_ack_pending > 0 && state_of(c)->pending.count >= (uint64_t)k->max_ack_pending));
}

void count_flow(struct consumer *c, size_t size, int64_t now)
{
    struct flow *f = &c->flow;
    if (f->window == 0)
        return;
    if (!f->open && f->bytes == 0)
        f->asked_at = now;
    f->bytes += (int64_t)size;
    if (!f->open && (f->bytes > f->window / 2 || acks_are_due(c, now)))
        request_flow_control(c, now);
    else if (f->open && f->bytes - f->asked >= f->window)
        f->asked += (int64_t)size;
    /* A few bytes between the requests would measure only noise, unless one message fills the window. */
    int64_t between = f->bytes - f->asked;
    if (f->queued && !f->probe.open && window_is_full(c) &&
        (between >= f->window / 4 || (int64_t)size > f->window)) {
        /* A second flow control request, the probe, measures the network time of the bytes sent since the
         * first. If the probe is sent late, some of them have already arrived, so its recorded send time is
         * at most HEAD_START after the first request. */
        int64_t from = now < f->asked_at + HEAD_START ? now : f->asked_at + HEAD_START;
        f->probe = (struct flow_probe){.asked_at = from, .between = between, .open = true};
        send_flow_request(c, f->probe.id);
    }
}

static bool read_header_number(slice hdr, slice name, uint64_t *out)
{
    slice v;
    *out = 0;
    if (!codec_headers_get_unchecked(hdr, name, &v) || v.len == 0 || v.len > 18)
        return false;
    for (size_t i = 0; i < v.len; i++) {
        if (v.ptr[i] < '0' || v.ptr[i] > '9')
            return *out = 0, false;
        *out = *out * 10 + (uint64_t)(v.ptr[i] - '0');
    }
    return true;
}

/* Returns true if the subject's last token is this id. Both forms of the flow control subject end with the
 * request's id. */
static bool has_id(slice subject, const uint8_t *id, size_t n)
{
    return subject.len > n && subject.ptr[subject.len - n - 1] == '.' &&
           memcmp(subject.ptr + subject.len - n, id, n) == 0;
}

/* Opens the window by the bytes that the outstanding request covers. */
static void confirm_window(struct consumer *c, int64_t now)
{
    struct flow *f = &c->flow;
    adapt_window(c, now > f->asked_at ? now - f->asked_at : 1, now);
    f->bytes = f->bytes > f->asked ? f->bytes - f->asked : 0;
    f->asked = 0;
    f->open = false;
    f->replies++;
    /* A full window allows no delivery that would trigger the next request, so it is sent here. */
    if (window_is_full(c))
        request_flow_control(c, now);
}

void consumer_flow(struct consumer *c, const struct consumer_request *r, int64_t now)
{
    struct flow *f = &c->flow;
    uint64_t dseq, seq;
    bool is_probe = f->probe.open && has_id(r->subject, f->probe.id, sizeof f->probe.id);
    if (!is_probe && !(f->open && has_id(r->subject, f->id, sizeof f->id)))
        return;
    if (!is_probe || f->probe.first_took == 0) /* A probe's reply can stand for that of the first request. */
        confirm_window(c, now);
    if (is_probe)
        end_probe(c, now);
    make_ready(c);
    if (c->config.ack_policy != CONSUMER_ACK_FLOW_CONTROL)
        return;
    (void)read_header_number(r->hdr, SLICE_LIT("Nats-Last-Consumer"), &dseq);
    if (read_header_number(r->hdr, SLICE_LIT("Nats-Last-Stream"), &seq) && seq > 0)
        acknowledge(c, dseq, seq, now);
}

/* ---- pace ---- */

/* The bucket of the rate limit holds one message of the largest size, or 1 MiB if sizes have no limit. */
static int64_t burst(const struct consumer *c)
{
    int64_t most =
        c->stream->config->max_msg_size > 0 ? c->stream->config->max_msg_size : c->stream->max_payload;
    return most > 0 ? most : 1 << 20;
}

static void fill_bucket(struct consumer *c, int64_t now)
{
    int64_t passed = now > c->rate_at ? now - c->rate_at : 0;
    uint64_t bytes_a_second = c->config.rate_limit_bps / 8;
    double more = (double)passed / (double)NS_PER_SECOND * (double)bytes_a_second;
    double room = (double)(burst(c) - c->rate_tokens);
    if (more < 1 && room >= 1)
        return; /* Less than one byte has accrued, so rate_at is left unchanged. */
    c->rate_tokens = more >= room ? burst(c) : c->rate_tokens + (int64_t)more;
    c->rate_at = now;
}

static int64_t rate_limit_ready_at(struct consumer *c, size_t size, int64_t now)
{
    uint64_t rate = c->config.rate_limit_bps / 8;
    if (c->config.rate_limit_bps == 0)
        return now;
    fill_bucket(c, now);
    int64_t need = (int64_t)size < burst(c) ? (int64_t)size : burst(c);
    if (need <= c->rate_tokens)
        return now;
    double wait = (double)(need - c->rate_tokens) / (double)(rate > 0 ? rate : 1) * (double)NS_PER_SECOND;
    return now + (wait < (double)SPAN_MAX ? (int64_t)wait + 1 : SPAN_MAX);
}

int64_t pace(struct consumer *c, const struct store_msg *m, size_t size, int64_t now)
{
    if (c->next > c->replay_until)
        c->replay_ts = STORE_TIME_NONE;
    if (c->replay_ts != STORE_TIME_NONE && m->ts > c->replay_ts + MS) {
        int64_t at = c->replay_at + span(m->ts - c->replay_ts);
        if (at > now)
            return at;
    }
    if (c->flow.queued && c->flow.open && now < c->flow.asked_at + HEAD_START)
        return c->flow.asked_at + HEAD_START;
    return rate_limit_ready_at(c, size, now);
}

void note_pace(struct consumer *c, const struct store_msg *m, size_t size, int64_t now)
{
    c->rate_tokens -= (int64_t)size;
    if (c->next <= c->replay_until) {
        c->replay_ts = m->ts;
        c->replay_at = now;
    }
}

void reset_pace(struct consumer *c, int64_t now)
{
    struct store_state st;
    store_state(c->stream->store, &st);
    c->replay_until = c->config.replay_policy == REPLAY_ORIGINAL ? st.last : 0;
    c->replay_ts = STORE_TIME_NONE;
    c->rate_tokens = burst(c);
    c->rate_at = now;
}

uint64_t stream_raft_history_fingerprint(const struct consumer *c)
{
    return c->stream->epochs.newest + (uint64_t)c->stream->epochs.group;
}

/* Returns whether the consumer must send nothing until the midge mirror or source that reads it reconnects.
 * That holds after a durable consumer was reopened or the stream's replicas have restarted (epochs.h), so
 * that the reader checks for a rollback before it gets more messages (stream/runs.h). */
static bool must_wait_for_source_reconnect(const struct consumer *c)
{
    return ((!c->was_attached && !c->config.direct) ||
            c->attached_epoch != stream_raft_history_fingerprint(c)) &&
           js_metadata_get(&c->config.metadata, OWNER_KEY).len > 0 &&
           js_metadata_get(&c->config.metadata, "_nats.src.stream").len > 0;
}

/* Mirrors and sources, also the Go server's, request a new consumer when a heartbeat shows a missed delivery.
 */
bool push_force_reattach(struct consumer *c)
{
    if (!c->config.sourcing ||
        !((c->config.direct && keeps_interest(c)) || must_wait_for_source_reconnect(c)))
        return false;
    answer(c, c->config.deliver_subject, "NATS/1.0 100 Idle Heartbeat\r\nNats-Last-Consumer: %llu\r\n\r\n",
           (unsigned long long)next_delivery(c));
    return true;
}
