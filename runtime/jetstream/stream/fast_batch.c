/* Fast batches, whose messages are acknowledged many at a time. Each reply subject encodes the message's
 * position (docs/spec/jetstream-semantics.md 9).
 *
 * Each message is stored separately, and a batch records only its publisher's progress. On a replicated
 * stream, acks are sent when the messages are applied. Every replica tracks the batch, so that a new
 * leader can continue it. */
#include "jetstream/stream/stream_private.h"

#include "base/must.h"

#include <inttypes.h>
#include <midge/headers.h>
#include <midge/quote.h>
#include <stdio.h>
#include <stdlib.h>

#define ID_MAX   64
#define OPEN_MAX 1000
#define FLOW_MAX 500 /* messages between two acks, of all open batches together */

struct fast_batch {
    struct fast_batch *next;
    uint64_t last;   /* The highest batch sequence that was received. */
    uint64_t landed; /* All messages through this batch sequence are stored or refused. */
    uint64_t acked;  /* The batch sequence in the last ack. */
    uint64_t stored; /* The stream sequence of the batch's last stored message, or 0. */
    uint64_t coming; /* messages that were proposed and are not applied yet */
    uint64_t mark;   /* the reply_mark of its latest message */
    /* The stream's last sequence after the batch's latest message. A rollback below it fails the batch. */
    uint64_t through;
    /* STORE_OK, or the error of a failed write that has rolled back some of the batch's messages. */
    enum store_rc failed;
    int64_t touched;
    bool gap_ok;
    bool ends;         /* The batch accepts no more messages, and ends when `coming` reaches 0. */
    uint16_t flow;     /* The current number of messages between two acks. */
    uint16_t flow_max; /* The highest `flow` that the publisher allows. */
    size_t id_len;
    uint8_t id[ID_MAX];
    /* The reply subject of the batch's last message. A new leader reports the batch's progress there. */
    struct codec_out reply;
};

/* ---- open batches ---- */

static struct fast_batch **find(struct stream *s, slice id)
{
    struct fast_batch **at = &s->fast;
    while (*at != NULL && !slice_eq(slice_make((*at)->id, (*at)->id_len), id))
        at = &(*at)->next;
    return at;
}

static void drop(struct stream *s, struct fast_batch **at)
{
    struct fast_batch *b = *at;
    *at = b->next;
    s->fast_open--;
    free(b->reply.ptr);
    free(b);
    ledger_release(s->options.fast_batches, 1);
}

void fast_batches_drop(struct stream *s)
{
    while (s->fast != NULL)
        drop(s, &s->fast);
}

void fast_batches_fail(struct stream *s, uint64_t from, uint64_t kept_seq, enum store_rc rc)
{
    for (struct fast_batch *b = s->fast; b != NULL; b = b->next) {
        if (b->mark >= from && (kept_seq == 0 || b->through > kept_seq))
            b->failed = rc;
    }
}

void fast_batches_expire(struct stream *s, int64_t now)
{
    int64_t timeout = batch_timeout(s);
    if (s->fast != NULL && now < s->fast_at)
        return;
    s->fast_at = STORE_TIME_NONE;
    for (struct fast_batch **at = &s->fast; *at != NULL;) {
        const struct fast_batch *b = *at;
        if (!b->ends && now - b->touched >= timeout) {
            drop(s, at);
            continue;
        }
        if (!b->ends) /* A batch that is ending only waits for the Raft log, and does not time out. */
            s->fast_at = sooner(s->fast_at, b->touched + timeout);
        at = &(*at)->next;
    }
}

/* Returns the number of messages between two acks with which a batch begins. */
static uint16_t first_flow(const struct stream *s, uint16_t max)
{
    return s->fast_open > 1 ? 1 : max < FLOW_MAX ? max : FLOW_MAX;
}

/* Opens a batch and returns its link in the list. Returns NULL if too many are open. */
static struct fast_batch **open_batch(struct stream *s, const struct fast_position *p, int64_t now)
{
    size_t max = s->options.batches.fast_per_stream > 0 ? s->options.batches.fast_per_stream : OPEN_MAX;
    if (s->fast_open >= max || !ledger_reserve(s->options.fast_batches, 1))
        return NULL;
    struct fast_batch *b = must_calloc(1, sizeof(*b));
    b->id_len = p->id.len;
    memcpy(b->id, slice_ptr(p->id), p->id.len);
    b->gap_ok = p->gap_ok;
    b->through = stream_last(s);
    b->reply = MUST_OUT;
    b->touched = now;
    b->next = s->fast;
    s->fast = b;
    s->fast_open++;
    s->fast_at = sooner(s->fast_at, now + batch_timeout(s));
    b->flow_max = p->flow;
    b->flow = first_flow(s, p->flow);
    return &s->fast;
}

/* ---- replies to the publisher ---- */

static void send_ack(struct stream *s, slice reply, const struct fast_batch *b)
{
    char text[100];
    int n =
        snprintf(text, sizeof(text), "{\"type\":\"ack\",\"seq\":%" PRIu64 ",\"msgs\":%u}", b->acked, b->flow);
    if (reply.len > 0 && s->leads)
        send_puback_when_durable(s, reply, slice_make(text, (size_t)n), b->through);
}

static void send_gap(const struct incoming *d, uint64_t expected, uint64_t seq)
{
    char text[120];
    int n = snprintf(text, sizeof(text), "{\"type\":\"gap\",\"last_seq\":%" PRIu64 ",\"seq\":%" PRIu64 "}",
                     expected, seq);
    reply_despite_no_ack(d->s, d->entry->message.reply, slice_make(text, (size_t)n), 0);
}

static void send_error(const struct incoming *d, uint64_t seq)
{
    uint8_t text[STREAM_FAILURE_MAX];
    struct codec_out out = codec_out_on(text, sizeof text);
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_string(&w, "type", SLICE_LIT("err"));
    codec_json_put_uint(&w, "seq", seq);
    codec_json_key(&w, SLICE_LIT("error"));
    js_failure_write(&w, d->why);
    codec_json_object_end(&w);
    if (codec_out_ok(&out))
        reply_despite_no_ack(d->s, d->entry->message.reply, codec_out_slice(&out),
                             d->reveals_state ? reply_mark(d->s) : 0);
}

/* Sends the final PubAck of a batch. `seq` is the stream sequence of its last message. */
static void send_batch_end(const struct incoming *d, const struct fast_batch *b, uint64_t seq, bool duplicate,
                           uint64_t count)
{
    struct codec_out *out = &d->s->ack;
    char text[60];
    out->len = 0;
    codec_out_put(out, codec_out_slice(&d->s->ack_head));
    codec_out_put(out, slice_make(text, (size_t)snprintf(text, sizeof(text), "%" PRIu64 "%s,\"batch\":", seq,
                                                         duplicate ? ",\"duplicate\": true" : "")));
    codec_quote(out, slice_make(b->id, b->id_len));
    codec_out_put(out,
                  slice_make(text, (size_t)snprintf(text, sizeof(text), ",\"count\":%" PRIu64 "}", count)));
    if (codec_out_ok(out) && d->entry->message.reply.len > 0 && d->s->leads)
        send_puback_when_durable(d->s, d->entry->message.reply, codec_out_slice(out), b->through);
}

/* Sends an ack if one is due, with the ack interval adapted to the number of open batches. Returns true if it
 * has sent one. */
static bool acknowledge(const struct incoming *d, struct fast_batch *b)
{
    if (b->landed < b->acked + b->flow)
        return false;
    b->acked += (b->landed - b->acked) / b->flow * b->flow;
    size_t share = FLOW_MAX / d->s->fast_open;
    unsigned target = share < 1 ? 1 : share < b->flow_max ? (unsigned)share : b->flow_max;
    if (b->flow < target)
        b->flow = (uint16_t)(b->flow * 2u < target ? b->flow * 2u : target);
    else if (b->flow > target)
        b->flow = (uint16_t)(b->flow / 2u > target ? b->flow / 2u : target);
    send_ack(d->s, d->entry->message.reply, b);
    return true;
}

/* Advances `landed` over duplicates and refused messages, once no message of the batch is in flight. */
static void advance_landed(struct fast_batch *b)
{
    if (b->coming == 0)
        b->landed = b->last;
}

/* Sends the final PubAck and frees the batch if it is ending and has no message in flight. Returns true if it
 * was freed. */
static bool end_if_none_in_flight(const struct incoming *d, struct fast_batch **at)
{
    if (!(*at)->ends || (*at)->coming > 0)
        return false;
    send_batch_end(d, *at, (*at)->stored, false, (*at)->last);
    drop(d->s, at);
    return true;
}

static bool finish(const struct incoming *d, struct fast_batch **at)
{
    (*at)->ends = true;
    return end_if_none_in_flight(d, at);
}

/* Ends a batch that has lost messages with an error, because any further ack would cover them. Returns
 * whether it has. */
static bool end_if_failed(struct incoming *d, struct fast_batch **at)
{
    if ((*at)->failed == STORE_OK)
        return false;
    struct codec_out *out = &d->s->ack;
    (void)refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text((*at)->failed));
    out->len = 0;
    reply_write_failure(d->s->config.name, d->why, out);
    if (codec_out_ok(out))
        reply_despite_no_ack(d->s, d->entry->message.reply, codec_out_slice(out), 0);
    drop(d->s, at);
    return true;
}

/* ---- the outcome of a message ---- */

static void stored(const struct incoming *d, const struct fast_position *p, struct fast_batch **at,
                   uint64_t seq)
{
    struct fast_batch *b = *at;
    b->stored = b->through = seq;
    b->mark = reply_mark(d->s);
    b->landed = p->seq;
    advance_landed(b);
    out_set(&b->reply, d->entry->message.reply);
    if (!end_if_none_in_flight(d, at))
        acknowledge(d, b);
}

static void refused(const struct incoming *d, const struct fast_position *p, struct fast_batch **at)
{
    struct fast_batch *b = *at;
    b->through = stream_last(d->s); /* The refusal may rest on any stored message, so a rollback voids it. */
    advance_landed(b);
    if (!p->gap_ok && b->last == 1) {
        reply_error(d->s, d->entry->message.reply, d->why, d->reveals_state ? reply_mark(d->s) : 0);
        drop(d->s, at);
        return;
    }
    send_error(d, p->seq);
    if (!p->gap_ok || p->op == FAST_COMMIT) {
        b->last -= b->last == p->seq;
        b->ends = true;
    }
    end_if_none_in_flight(d, at);
}

/* Handles a duplicate. `of` is the sequence of the original, or 0 if the original is still in flight. */
static void handle_duplicate(const struct incoming *d, const struct fast_position *p, struct fast_batch **at,
                             uint64_t of)
{
    struct fast_batch *b = *at;
    b->mark = reply_mark(d->s);
    b->through = stream_last(d->s);
    advance_landed(b);
    if (b->coming == 0 && (of > 0 || d->s->inflight.msgs == 0))
        acknowledge(d, b);
    if (p->op != FAST_COMMIT)
        return;
    if (p->gap_ok || b->last > 1) {
        finish(d, at);
        return;
    }
    if (of > 0)
        send_batch_end(d, b, of, true, p->seq);
    else
        reply_error(d->s, d->entry->message.reply, d->why, 0);
    drop(d->s, at);
}

/* ---- with several replicas ---- */

/* Proposes a message of the batch. Every replica reads the position in the batch from the reply subject. An
 * imported message has the publisher's reply subject in Nats-Request-Info, so that header is kept. */
static bool propose(struct incoming *d)
{
    struct stream_entry e = {
        .kind = STREAM_STORE, .admitted = true, .ts = d->ts, .message = d->entry->message};
    struct codec_out *out = &d->s->copy_hdr;
    slice info;
    e.message.hdr = d->hdr;
    e.message.data = d->data;
    if (codec_headers_get_unchecked(d->entry->message.hdr, header_name(HEADER_REQUEST_INFO), &info)) {
        out->len = 0;
        codec_headers_set_unchecked(out, d->hdr, header_name(HEADER_REQUEST_INFO), info);
        e.message.hdr = codec_out_slice(out);
        if (!codec_out_ok(out))
            return false;
    }
    return propose_message(d, &e);
}

/* Tracks the progress of a batch without sending acks, for a message that another replica has admitted as the
 * leader. */
static void track_as_follower(const struct incoming *d, const struct fast_position *p, struct fast_batch **at,
                              uint64_t seq)
{
    if (p->op == FAST_COMMIT) {
        if (*at != NULL)
            drop(d->s, at);
        return;
    }
    if (*at == NULL && (at = open_batch(d->s, p, d->now)) == NULL)
        return; /* If this replica becomes the leader, the publisher has to start the batch again. */
    struct fast_batch *b = *at;
    b->last = b->landed = p->seq;
    b->stored = seq;
    b->touched = d->now;
    out_set(&b->reply, d->entry->message.reply);
}

bool fast_applied(const struct incoming *d, uint64_t seq)
{
    char text[FAST_REPLY_MAX];
    struct fast_position p;
    if (!fast_position_read(&d->entry->message, text, &p) || !p.good || p.id.len > ID_MAX)
        return false;
    struct fast_batch **at = find(d->s, p.id);
    if (seq == 0 && (*at == NULL || !d->s->leads))
        return false;
    if (*at == NULL || !d->s->leads) {
        track_as_follower(d, &p, at, seq);
        return true;
    }
    (*at)->coming -= (*at)->coming > 0;
    if (seq == 0)
        refused(d, &p, at);
    else
        stored(d, &p, at, seq);
    return true;
}

void fast_lost(const struct incoming *d)
{
    char text[FAST_REPLY_MAX];
    struct fast_position p;
    if (!fast_position_read(&d->entry->message, text, &p) || !p.good)
        return;
    struct fast_batch **at = find(d->s, p.id);
    if (*at != NULL)
        drop(d->s, at);
}

void fast_batches_lead(struct stream *s, int64_t now)
{
    fast_batches_expire(s, now);
    for (struct fast_batch *b = s->fast; b != NULL; b = b->next) {
        if (b->failed != STORE_OK)
            continue;
        b->coming = 0;
        b->ends = false;
        b->last = b->acked = b->landed;
        b->flow = first_flow(s, b->flow_max);
        b->touched = now;
        s->fast_at = sooner(s->fast_at, now + batch_timeout(s));
        send_ack(s, codec_out_slice(&b->reply), b);
    }
}

/* ---- a message of a batch ---- */

static void ping(const struct incoming *d, const struct fast_position *p, struct fast_batch **at)
{
    struct fast_batch *b = *at;
    if (p->seq > b->last && !b->ends) {
        send_gap(d, b->last + 1, p->seq + 1);
        if (b->gap_ok) {
            b->last = p->seq;
            advance_landed(b);
            if (acknowledge(d, b))
                return;
        } else if (finish(d, at)) {
            return;
        }
    }
    send_ack(d->s, d->entry->message.reply, b);
}

static enum verdict admit(struct incoming *d)
{
    enum verdict v = header_found(&d->headers, HEADER_BATCH_ID) && !incoming_remove_header(d, HEADER_BATCH_ID)
                         ? refuse_no_memory(d)
                         : stream_admit(d);
    if (v == VERDICT_LATER && d->s->tier != NULL) /* The batch has counted the message, and cannot wait. */
        return refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(STORE_UNAVAILABLE));
    /* A message whose ID is already in flight counts as a duplicate. */
    return v == VERDICT_REFUSED && d->why->error == JS_ERR_STREAM_DUPLICATE_MESSAGE_CONFLICT
               ? VERDICT_DUPLICATE
               : v;
}

static void store_one(struct incoming *d, const struct fast_position *p, struct fast_batch **at)
{
    uint64_t seq;
    enum verdict v = admit(d);
    if (end_if_failed(d, at))
        return;
    if (v == VERDICT_DUPLICATE) {
        handle_duplicate(d, p, at, d->duplicate_of);
        return;
    }
    if (v != VERDICT_PASS) {
        refused(d, p, at);
        return;
    }
    js_fail_text(d->why, JS_ERR_STREAM_STORE_FAILED, "%s",
                 is_replicated(d->s) ? "the stream's log is temporarily unavailable"
                                     : store_rc_text(STORE_WRITE_FAILED));
    if (is_replicated(d->s)) {
        (*at)->coming++;
        if (propose(d))
            return;
        (*at)->coming--;
        refused(d, p, at);
        return;
    }
    const struct stream_entry e = {.kind = STREAM_STORE,
                                   .admitted = true,
                                   .as_stored = true,
                                   .ts = d->ts,
                                   .message = {.subject = d->subject, .hdr = d->hdr, .data = d->data},
                                   .why = d->why};
    d->reveals_state = true;
    enum stream_applied applied = stream_apply(d->s, &e, d->now, &seq);
    if (end_if_failed(d, at))
        return;
    if (applied == STREAM_APPLIED)
        stored(d, p, at, seq);
    else
        refused(d, p, at);
}

/* Accepts a message that is next in its batch, or that follows a gap which the publisher allows. Any other
 * message ends the batch. */
static void accept_message(struct incoming *d, const struct fast_position *p, struct fast_batch **at)
{
    struct fast_batch *b = *at;
    if (b->ends)
        return; /* The publisher is about to get the final PubAck. */
    if (p->seq != b->last + 1) {
        send_gap(d, b->last + 1, p->seq);
        if (!b->gap_ok || p->seq <= b->last) {
            finish(d, at);
            return;
        }
    }
    if (p->op == FAST_END) {
        b->last = p->seq - 1;
        finish(d, at);
        return;
    }
    b->last = p->seq;
    b->ends = p->op == FAST_COMMIT;
    if (p->seq == 1 && !b->ends && !d->s->config.no_ack)
        send_ack(d->s, d->entry->message.reply, b);
    store_one(d, p, at);
}

static enum verdict find_or_open(struct incoming *d, const struct fast_position *p, struct fast_batch ***at)
{
    enum verdict v = batch_check_first(d);
    uint64_t level;
    if (v != VERDICT_PASS)
        return v;
    if (!d->s->config.allow_batched)
        return refuse(d, JS_ERR_BATCH_PUBLISH_DISABLED);
    if (!p->good)
        return refuse(d, JS_ERR_BATCH_PUBLISH_INVALID_PATTERN);
    if (p->id.len > ID_MAX)
        return refuse(d, JS_ERR_BATCH_PUBLISH_INVALID_BATCH_ID);
    fast_batches_expire(d->s, d->now);
    *at = find(d->s, p->id);
    if (**at == NULL) {
        if (p->seq != 1 || p->op == FAST_PING)
            return refuse(d, JS_ERR_BATCH_PUBLISH_UNKNOWN_BATCH_ID);
        if ((*at = open_batch(d->s, p, d->now)) == NULL)
            return refuse(d, JS_ERR_BATCH_PUBLISH_TOO_MANY_INFLIGHT);
    }
    /* A batch that is ending must stay until its final reply is sent. */
    if ((**at)->ends || !header_number(&d->headers, HEADER_API_LEVEL, &level))
        return VERDICT_PASS;
    if (level <= JS_API_LEVEL && incoming_remove_header(d, HEADER_API_LEVEL))
        return VERDICT_PASS;
    drop(d->s, *at);
    return refuse(d, JS_ERR_REQUIRED_API_LEVEL);
}

/* A duplicate counts as stored, so it waits while the original may be another publisher's uncommitted
 * proposal. A strict batch of one message gets error 10158 instead. */
static bool awaits_original(const struct incoming *d, const struct fast_position *p)
{
    slice id = header_value(&d->headers, HEADER_MSG_ID);
    if (!p->good || id.len == 0 || !inflight_has_id(&d->s->inflight, id))
        return false;
    const struct fast_batch *b = *find(d->s, p->id);
    return b != NULL ? b->coming < d->s->inflight.msgs : p->gap_ok || p->op != FAST_COMMIT;
}

bool fast_publish(struct incoming *d, const struct fast_position *p)
{
    struct fast_batch **at = NULL;
    if (!d->s->leads)
        return true;
    /* A message cannot be deferred after its batch has counted it. */
    if (counter_must_wait(d) || awaits_original(d, p))
        return false;
    if (find_or_open(d, p, &at) != VERDICT_PASS) {
        reply_error(d->s, d->entry->message.reply, d->why, 0);
        return true;
    }
    /* find_or_open has found it: NOLINTNEXTLINE(clang-analyzer-core.NullDereference) */
    (*at)->touched = d->now;
    if (end_if_failed(d, at))
        return true;
    if (p->op == FAST_PING)
        ping(d, p, at);
    else
        accept_message(d, p, at);
    return true;
}
