/* Atomic batches, whose messages are stored either all or not at all (docs/spec/jetstream-semantics.md 8).
 *
 * An open batch is kept in memory. At its commit, every message is admitted against the stream and the
 * earlier messages of the batch. Only then are they stored, within one call, so that no reader sees a
 * part. Limits and rollups remove nothing before the last message is stored. After a power cut, recovery
 * can therefore cut off the partial batch (recover.c) and leave the stream as it was. */
#include "jetstream/stream/stream_private.h"

#include "base/duration.h"
#include "base/must.h"

#include <assert.h>
#include <inttypes.h>
#include <midge/headers.h>
#include <stdlib.h>

#define OPEN_MAX   50
#define MSGS_MAX   1000
#define TIMEOUT_NS (10 * NS_PER_SECOND)
#define STAGED_MAX (256u << 20) /* bytes of all open batches of a stream */

struct atomic_batch {
    struct atomic_batch *next;
    uint64_t count;
    int64_t touched;
    int64_t charged;          /* The bytes that are charged through stream_options.stage. */
    struct byte_buf messages; /* subject, headers, data; a u32 length before each */
    /* The error for which the batch's messages were dropped. The next message with a reply subject gets
     * it. */
    enum js_error shortage;
    size_t id_len;
    uint8_t id[BATCH_ID_MAX];
};

/* One message of an open batch. */
struct staged {
    slice subject;
    slice hdr;
    slice data;
};

static size_t open_max(const struct stream *s)
{
    return s->options.batches.atomic_per_stream > 0 ? s->options.batches.atomic_per_stream : OPEN_MAX;
}

static uint64_t msgs_max(const struct stream *s)
{
    return s->options.batches.max_msgs > 0 ? s->options.batches.max_msgs : MSGS_MAX;
}

int64_t batch_timeout(const struct stream *s)
{
    return s->options.batches.timeout_ns > 0 ? s->options.batches.timeout_ns : TIMEOUT_NS;
}

static void put_staged(struct byte_buf *b, const struct staged *m)
{
    const slice parts[3] = {m->subject, m->hdr, m->data};
    for (int i = 0; i < 3; i++) {
        buf_u32(b, (uint32_t)parts[i].len);
        buf_slice(b, parts[i]);
    }
}

static struct staged take_staged(struct byte_reader *r)
{
    struct staged m;
    m.subject = take_bytes(r, take_u32(r));
    m.hdr = take_bytes(r, take_u32(r));
    m.data = take_bytes(r, take_u32(r));
    return m;
}

/* ---- open batches ---- */

static struct atomic_batch **find(struct stream *s, slice id)
{
    struct atomic_batch **at = &s->atomic;
    while (*at != NULL && !slice_eq(slice_make((*at)->id, (*at)->id_len), id))
        at = &(*at)->next;
    return at;
}

static enum js_error charge(struct stream *s, struct atomic_batch *b, int64_t bytes)
{
    enum js_error error = s->options.stage != NULL ? s->options.stage(s->options.quota.ctx, bytes) : JS_OK;
    b->charged += error == JS_OK ? bytes : 0;
    return error;
}

static void drop_messages(struct stream *s, struct atomic_batch *b)
{
    (void)charge(s, b, -b->charged);
    s->staged_bytes -= b->messages.len;
    buf_free(&b->messages);
}

static void drop(struct stream *s, struct atomic_batch **at)
{
    struct atomic_batch *b = *at;
    *at = b->next;
    s->atomic_open--;
    drop_messages(s, b);
    free(b);
    ledger_release(s->options.atomic_batches, 1);
}

void atomic_batches_drop(struct stream *s)
{
    while (s->atomic != NULL)
        drop(s, &s->atomic);
}

void stream_yield_batches(struct stream *s, void (*keep)(void *ctx, const struct stream_message *), void *ctx)
{
    for (; s->atomic != NULL; drop(s, &s->atomic)) {
        for (struct byte_reader r = byte_reader_of(buf_view(&s->atomic->messages)); reader_left(&r) > 0;) {
            const struct staged m = take_staged(&r);
            keep(ctx, &(struct stream_message){.subject = m.subject, .hdr = m.hdr, .data = m.data});
        }
    }
}

void atomic_batches_expire(struct stream *s, int64_t now)
{
    int64_t timeout = batch_timeout(s);
    if (s->atomic != NULL && now < s->atomic_at)
        return;
    s->atomic_at = STORE_TIME_NONE;
    for (struct atomic_batch **at = &s->atomic; *at != NULL;) {
        struct atomic_batch *b = *at;
        if (now - b->touched < timeout) {
            s->atomic_at = sooner(s->atomic_at, b->touched + timeout);
            at = &b->next;
            continue;
        }
        s->options.sink.batch_abandoned(s->options.sink.ctx, slice_make(b->id, b->id_len), "timeout");
        drop(s, at);
    }
}

static bool open_batch(struct stream *s, slice id, int64_t now)
{
    if (s->atomic_open >= open_max(s) || !ledger_reserve(s->options.atomic_batches, 1))
        return false;
    struct atomic_batch *b = must_calloc(1, sizeof(*b));
    b->id_len = id.len;
    memcpy(b->id, slice_ptr(id), id.len);
    b->touched = now;
    b->next = s->atomic;
    s->atomic = b;
    s->atomic_open++;
    s->atomic_at = sooner(s->atomic_at, now + batch_timeout(s));
    return true;
}

/* ---- commit ---- */

/* Writes the messages to `out` as they will be stored. Empties `*reply` if a refusal is sent later. */
static enum verdict admit_all(struct stream *s, const struct atomic_batch *b, int64_t now, slice *reply,
                              struct js_failure *why, struct byte_buf *out)
{
    struct byte_reader r = byte_reader_of(buf_view(&b->messages));
    struct inflight batch = {.seed = s->ids.seed};
    enum verdict v = VERDICT_PASS;
    while (v == VERDICT_PASS && reader_left(&r) > 0) {
        struct staged m = take_staged(&r);
        const struct stream_entry e = {.kind = STREAM_STORE,
                                       .ts = stream_wall(s, now),
                                       .message = {.subject = m.subject, .hdr = m.hdr, .data = m.data}};
        struct incoming d = {.s = s, .entry = &e, .now = now, .ts = e.ts, .why = why};
        if (!incoming_begin(&d)) {
            js_fail_text(why, JS_ERR_STREAM_STORE_FAILED, "%s", store_rc_text(STORE_NO_MEMORY));
            v = VERDICT_REFUSED;
        } else if (header_value(&d.headers, HEADER_EXPECTED_LAST_ID).len > 0) {
            js_fail_two(why, JS_ERR_ATOMIC_PUBLISH_UNSUPPORTED_HEADER_BATCH,
                        header_name(HEADER_EXPECTED_LAST_ID), SLICE_EMPTY);
            v = VERDICT_REFUSED;
        } else {
            v = stream_admit_with(&d, &batch);
            if (v == VERDICT_REFUSED && owed_postpone_refusal(&d, *reply))
                *reply = SLICE_EMPTY;
        }
        /* Replicas transform the subject when they store it. */
        put_staged(out, &(struct staged){is_replicated(s) ? m.subject : d.subject, d.hdr, d.data});
        if (v == VERDICT_PASS)
            mqtt_hooks.stream.prepare_copy(&d);
    }
    if (v == VERDICT_PASS)
        v = admit_quota(&(struct incoming){.s = s, .now = now, .why = why}, batch.bytes);
    inflight_free(&batch);
    if (v == VERDICT_DUPLICATE)
        js_fail(why, JS_ERR_ATOMIC_PUBLISH_CONTAINS_DUPLICATE_MESSAGE);
    if (v == VERDICT_PASS && out->failed) {
        js_fail_text(why, JS_ERR_STREAM_STORE_FAILED, "%s", store_rc_text(STORE_NO_MEMORY));
        v = VERDICT_REFUSED;
    }
    return v;
}

/* Returns `hdr` with the commit header set, for the last message of a batch that was ended by "eob". Returns
 * an empty slice on allocation failure. */
static slice with_commit_header(struct stream *s, slice hdr)
{
    struct codec_out *out = &s->copy_hdr;
    out->len = 0;
    codec_headers_set_unchecked(out, hdr, header_name(HEADER_BATCH_COMMIT), SLICE_LIT("1"));
    return codec_out_ok(out) ? codec_out_slice(out) : SLICE_EMPTY;
}

static bool store_or_propose(struct stream *s, const struct stream_entry *e, int64_t now)
{
    struct incoming d = {.s = s, .entry = e, .now = now, .ts = e->ts};
    if (!is_replicated(s))
        return stream_apply(s, e, now, NULL) == STREAM_APPLIED;
    return incoming_begin(&d) && propose_message(&d, e);
}

/* Rolls back the part of a batch that follows sequence `last`. Replicas drop a batch without its end, and a
 * new leader no longer counts its messages as in flight. */
static void roll_back_partial_batch(struct stream *s, uint64_t last, int64_t now)
{
    if (!is_replicated(s)) {
        recover_from_partial_write(s, last, STORE_WRITE_FAILED, now);
        return;
    }
    s->steps_down = true;
    stream_wake(s, STREAM_NOW);
}

/* Stores or proposes all messages of the batch. `d` is the message that ends it. Returns false after it has
 * rolled the batch back and replied with an error. */
static bool store_all(struct incoming *d, const struct atomic_batch *b, const struct byte_buf *checked,
                      bool eob)
{
    struct stream *s = d->s;
    slice reply = d->entry->message.reply;
    struct byte_reader r = byte_reader_of(buf_view(checked));
    struct store_state st;
    store_state(s->store, &st);
    d->why->error = JS_OK;
    for (uint64_t n = 1; reader_left(&r) > 0; n++) {
        struct staged m = take_staged(&r);
        bool last = n == b->count;
        struct stream_entry e = {.kind = STREAM_STORE,
                                 .admitted = true,
                                 .as_stored = !is_replicated(s),
                                 .more = !last,
                                 .ts = d->ts,
                                 .message = {.subject = m.subject,
                                             .reply = last ? reply : SLICE_EMPTY,
                                             .hdr = last && eob ? with_commit_header(s, m.hdr) : m.hdr,
                                             .data = m.data},
                                 .batch = slice_make(b->id, b->id_len),
                                 .count = b->count,
                                 .why = is_replicated(s) ? NULL : d->why};
        if (e.message.hdr.len > 0 && store_or_propose(s, &e, d->now))
            continue;
        /* If stream_apply has refused the last message, it has also replied. */
        bool refused = d->why->error != JS_OK;
        if (!refused)
            refuse_no_memory(d);
        roll_back_partial_batch(s, st.last, d->now);
        if (!last || !refused)
            reply_error(s, reply, d->why, 0);
        return false;
    }
    if (is_replicated(s))
        owed_note_proposal(s, reply);
    return true;
}

/* No message is republished before the whole batch is durable, because a failure rolls back all of it. */
static void store_and_republish(struct incoming *d, const struct atomic_batch *b,
                                const struct byte_buf *checked, bool eob)
{
    struct stream *s = d->s;
    size_t waiting = reply_queue_size(&s->waiting);
    bool stored = store_all(d, b, checked, eob);
    reply_queue_resolve(&s->waiting, waiting, reply_mark(s), stored ? STORE_OK : STORE_WRITE_FAILED);
    if (reply_queue_size(&s->waiting) > waiting)
        stream_wake(s, STREAM_NOW);
}

/* ---- a message of a batch ---- */

/* Runs the checks that every message of a batch must pass before its batch is looked up. */
static enum verdict check_first(struct incoming *d)
{
    const struct stream_config *c = &d->s->config;
    uint64_t seq;
    enum verdict v = batch_check_first(d);
    if (v != VERDICT_PASS)
        return v;
    if (!c->allow_atomic)
        return refuse(d, JS_ERR_ATOMIC_PUBLISH_DISABLED);
    if (header_value(&d->headers, HEADER_BATCH_ID).len > BATCH_ID_MAX)
        return refuse(d, JS_ERR_ATOMIC_PUBLISH_INVALID_BATCH_ID);
    if (!header_number(&d->headers, HEADER_BATCH_SEQ, &seq) || seq == HEADER_NO_NUMBER)
        return refuse(d, JS_ERR_ATOMIC_PUBLISH_MISSING_SEQ);
    return VERDICT_PASS;
}

static enum verdict too_large(struct incoming *d)
{
    js_fail_text(d->why, JS_ERR_ATOMIC_PUBLISH_TOO_LARGE_BATCH, "%" PRIu64, msgs_max(d->s));
    return VERDICT_REFUSED;
}

/* Adds the message to its batch. After a refusal, `*abandoned` holds the reason for the batch's advisory, if
 * one is due. */
static enum verdict stage(struct incoming *d, struct atomic_batch *b, uint64_t seq, bool eob,
                          const char **abandoned)
{
    struct stream *s = d->s;
    uint64_t level, size = eob ? seq - 1 : seq;
    slice commit = header_value(&d->headers, HEADER_BATCH_COMMIT);
    if (header_found(&d->headers, HEADER_BATCH_COMMIT) && !eob && !slice_eq_str(commit, "1"))
        return refuse(d, JS_ERR_ATOMIC_PUBLISH_INVALID_BATCH_COMMIT);
    if (header_number(&d->headers, HEADER_API_LEVEL, &level)) {
        *abandoned = "unsupported";
        if (level > JS_API_LEVEL)
            return refuse(d, JS_ERR_REQUIRED_API_LEVEL);
        if (!incoming_remove_header(d, HEADER_API_LEVEL))
            return refuse(d, JS_ERR_ATOMIC_PUBLISH_INCOMPLETE_BATCH);
    }
    *abandoned = "incomplete";
    if (seq != b->count + 1 || (seq == 1 && eob))
        return refuse(d, JS_ERR_ATOMIC_PUBLISH_INCOMPLETE_BATCH);
    *abandoned = "large";
    if (size > msgs_max(s) || s->staged_bytes + d->hdr.len + d->data.len > STAGED_MAX)
        return too_large(d);
    size_t before = b->messages.len;
    b->touched = d->now;
    if (eob)
        return VERDICT_PASS;
    put_staged(&b->messages, &(struct staged){d->entry->message.subject, d->hdr, d->data});
    s->staged_bytes += b->messages.len - before;
    b->count++;
    *abandoned = "incomplete";
    return b->messages.failed ? refuse(d, JS_ERR_ATOMIC_PUBLISH_INCOMPLETE_BATCH) : VERDICT_PASS;
}

static enum verdict find_or_open(struct incoming *d, uint64_t seq, bool eob, struct atomic_batch ***at)
{
    slice id = header_value(&d->headers, HEADER_BATCH_ID);
    *at = find(d->s, id);
    if (**at != NULL)
        return VERDICT_PASS;
    if (seq != 1)
        return (eob ? seq - 1 : seq) > msgs_max(d->s) ? too_large(d)
                                                      : refuse(d, JS_ERR_ATOMIC_PUBLISH_INCOMPLETE_BATCH);
    if (!open_batch(d->s, id, d->now))
        return refuse(d, JS_ERR_ATOMIC_PUBLISH_TOO_MANY_INFLIGHT);
    *at = find(d->s, id);
    return VERDICT_PASS;
}

/* Admits and stores a complete batch. After VERDICT_LATER, the caller restores the batch to its state before
 * the last message. */
static enum verdict commit(struct incoming *d, struct atomic_batch *b, bool eob, slice *reply)
{
    SCOPED_BUF checked = {0};
    (void)charge(d->s, b, -b->charged);
    enum verdict v = admit_all(d->s, b, d->now, reply, d->why, &checked);
    if (v == VERDICT_PASS)
        store_and_republish(d, b, &checked, eob);
    return v;
}

/* Charges the message to the quota. The message that ends the batch is not charged, because the commit checks
 * the quota for the whole batch. */
static enum verdict charge_message(struct incoming *d, struct atomic_batch *b, bool ends)
{
    assert(b != NULL);
    enum js_error error =
        b->shortage != JS_OK || ends ? b->shortage : charge(d->s, b, (int64_t)(d->hdr.len + d->data.len));
    return error == JS_OK ? VERDICT_PASS : refuse(d, error);
}

/* Frees the messages of a batch that exceeds a quota. The batch itself stays until the error can be sent to a
 * reply subject. */
static void abandon_if_over_quota(struct incoming *d)
{
    struct stream *s = d->s;
    struct atomic_batch **at = find(s, header_value(&d->headers, HEADER_BATCH_ID)), *b = *at;
    enum js_error error = d->why->error;
    if (b == NULL || (error != JS_ERR_ACCOUNT_RESOURCES_EXCEEDED && error != JS_ERR_INSUFFICIENT_RESOURCES))
        return;
    b->shortage = error;
    drop_messages(s, b);
    if (d->entry->message.reply.len > 0)
        drop(s, at);
}

bool atomic_publish(struct incoming *d)
{
    struct stream *s = d->s;
    struct atomic_batch **at = NULL;
    uint64_t seq;
    slice reply = d->entry->message.reply, end = header_value(&d->headers, HEADER_BATCH_COMMIT);
    bool eob = slice_eq_str(end, "eob"), ends = header_found(&d->headers, HEADER_BATCH_COMMIT);
    const char *abandoned = NULL;
    enum verdict v = check_first(d);
    header_number(&d->headers, HEADER_BATCH_SEQ, &seq);
    if (v == VERDICT_PASS)
        v = find_or_open(d, seq, eob, &at);
    if (v == VERDICT_PASS)
        v = charge_message(d, *at, ends);
    if (v != VERDICT_PASS) {
        abandon_if_over_quota(d);
        trace_outcome(d);
        reply_error(s, reply, d->why, 0);
        return true;
    }
    struct atomic_batch *b = *at;
    size_t before = b->messages.len;
    v = stage(d, b, seq, eob, &abandoned);
    if (v == VERDICT_PASS && !ends) {
        reply_to_publisher(s, reply, SLICE_EMPTY, 0);
        return true;
    }
    if (v == VERDICT_PASS) {
        abandoned = NULL;
        v = commit(d, b, eob, &reply);
    }
    if (v == VERDICT_LATER) {
        s->staged_bytes -= b->messages.len - before;
        b->count -= b->messages.len > before;
        b->messages.len = before;
        return false;
    }
    if (abandoned != NULL)
        s->options.sink.batch_abandoned(s->options.sink.ctx, slice_make(b->id, b->id_len), abandoned);
    drop(s, at);
    if (v != VERDICT_PASS) {
        trace_outcome(d);
        reply_error(s, reply, d->why, d->reveals_state ? reply_mark(s) : 0);
    }
    return true;
}
