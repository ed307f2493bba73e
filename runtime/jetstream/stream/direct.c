/* Serves direct gets (docs/spec/jetstream-semantics.md 15).
 *
 * A get runs until it is complete, the store must read from disk, or its step is used up. It then
 * continues as a task of the stream's long work. */
#include "jetstream/stream/stream_private.h"

#include "jetstream/stream/redriven_copies.h"
#include "store/absence.h"
#include "store/tail.h"

#include "jetstream/config/get_request.h"
#include "jetstream/consumer/denials.h"
#include "jetstream/stream/direct_stale.h"
#include "jetstream/stream/expansion.h"

#include <inttypes.h>
#include <midge/headers.h>
#include <stdio.h>
#include <stdlib.h>

#define STEP_SIZE 64 /* messages that one turn sends for one get */
/* Bytes that one turn sends for one get, so that the client's connection is flushed in between. */
#define STEP_BYTES (256 << 10)
/* How often one get retries after a full receiver has refused a message. This amounts to some seconds. */
#define OFFERS_MAX 20000
#define MULTI_MAX  1024 /* subjects of one request */
/* Bytes of one response, unless the request's max_bytes or the server's max_pending sets another limit. */
#define BYTES_MAX (64 << 20)

/* ---- the request ---- */

#define NO_SUBJECT SLICE_LIT("\r") /* a filter that no message matches */

/* Returns the error status for an invalid request, or NULL for a valid one. */
static const char *check_request(const struct get_request *r)
{
    bool last = r->last_by_subj.len > 0, next = r->next_by_subj.len > 0, multi = r->multi_last.count > 0;
    if (r->seq == 0 && !last && !next && !multi && !r->has_start_time)
        return "408 Empty Request";
    if ((r->seq > 0 && (last || r->has_start_time)) ||
        (last && (r->has_start_time || next || r->batch > 0 || multi)) || (next && multi) ||
        (r->up_to_seq > 0 && r->has_up_to_time))
        return "408 Bad Request";
    return NULL;
}

/* Validates a request that has its subject after the stream name in the API subject. That form allows no
 * other selector. Returns an error status or NULL. */
static const char *check_subject(const struct get_request *r, slice subject)
{
    bool alone = r->seq == 0 && r->last_by_subj.len == 0 && r->next_by_subj.len == 0 && r->batch == 0 &&
                 r->multi_last.count == 0 && !r->has_start_time && r->up_to_seq == 0 && !r->has_up_to_time;
    return alone && subject.len > 0 ? NULL : "408 Bad Request";
}

/* ---- a get in progress ---- */

enum step { STEP_SEEK, STEP_COUNT, STEP_SEND, STEP_COUNT_AGAIN, STEP_END };

struct direct_get {
    struct long_task task;
    struct stream *stream;
    struct get_request request;
    struct permissions *denials; /* the deny entries in the request (denials.h), or NULL */
    enum step step;
    /* A reply is queued until its data is durable, so all later replies must be queued after it. */
    bool queued;
    bool stale; /* The get is served with GET_STALE. */
    struct store_cursor cursor;
    struct expansion expansion; /* The literal subjects for the filters of multi_last. */
    uint64_t first;             /* Messages below this sequence are treated as absent. */
    uint64_t seq;               /* The sequence at which the get continues. */
    uint64_t pending;           /* The number of matches that are still to be sent. */
    uint64_t valid_through;     /* The stream's last sequence when `pending` was counted. */
    uint64_t last;              /* The sequence of the last message that was sent. */
    unsigned refusals;          /* How often a nearly full receiver has refused a message of this get. */
    int64_t sent;
    int64_t bytes;
    size_t reply_len;
    uint8_t reply[];
};

static slice reply_of(const struct direct_get *g)
{
    return slice_make(g->reply, g->reply_len);
}

static const char *stale_line(const struct direct_get *g)
{
    return g->stale ? "Midge-Stale: true\r\n" : "";
}

/* Sends one reply of the get. `safe` means that no crash can undo what it reports. An unsafe reply, and every
 * reply after it, is queued. */
static void send_reply(struct stream *s, struct direct_get *g, slice hdr, slice data, bool safe)
{
    const struct stream_message m = {.subject = reply_of(g), .hdr = hdr, .data = data};
    g->queued |= !safe;
    if (g->queued)
        reply_to_get(s, &m);
    else
        s->options.sink.answer(s->options.sink.ctx, &m);
}

/* A batch waits for a receiver that is slower than the shard. Returns false if nothing was sent. */
static bool send_with_backpressure(struct stream *s, struct direct_get *g, slice hdr, slice data, bool safe)
{
    const struct stream_message m = {.subject = reply_of(g), .hdr = hdr, .data = data};
    bool waits = g->request.batch > 0 && g->request.multi_last.count == 0 && g->refusals < OFFERS_MAX;
    if (!waits || !safe || g->queued || s->options.sink.offer == NULL) {
        send_reply(s, g, hdr, data, safe);
        return true;
    }
    bool taken = s->options.sink.offer(s->options.sink.ctx, &m);
    g->refusals += !taken;
    return taken;
}

/* Returns true if no crash can give a match to a request that has none. */
static bool absence_is_durable(struct stream *s, const struct get_request *r)
{
    const slice *subject = r->last_by_subj.len > 0 ? &r->last_by_subj : &r->next_by_subj;
    if (r->multi_last.count > 0)
        return store_absence_is_durable(
            s->store, (struct store_filter){.subjects = r->multi_last.items, .count = r->multi_last.count}, 0,
            UINT64_MAX);
    uint64_t first = r->has_start_time || r->last_by_subj.len > 0 ? 0 : r->seq;
    bool is_one = first > 0 && subject->len == 0 && r->batch <= 0;
    return store_absence_is_durable(s->store, (struct store_filter){.subjects = subject, .count = 1}, first,
                                    is_one ? first : UINT64_MAX);
}

static void send_status(struct stream *s, struct direct_get *g, const char *status)
{
    char hdr[160];
    int n = snprintf(hdr, sizeof(hdr), "NATS/1.0 %s\r\n%s\r\n", status, stale_line(g));
    bool safe = reply_mark(s) == 0 || (s->tier == NULL && absence_is_durable(s, &g->request));
    send_reply(s, g, slice_make(hdr, (size_t)n), SLICE_EMPTY, safe);
}

/* Returns false if the message has to be sent again later. */
static bool send_message(struct stream *s, struct direct_get *g, const struct store_msg *m, bool several)
{
    struct codec_out *out = &s->copy_hdr;
    struct store_msg emptied;
    const bool is_denied =
        g->denials != NULL && permissions_is_stored_subject_denied(g->denials, m->subject, SLICE_EMPTY);
    if (is_denied) {
        emptied = (struct store_msg){.subject = m->subject, .seq = m->seq, .ts = m->ts};
        m = &emptied;
    }
    out->len = 0;
    headers_of_copy(out, s->config.name, m);
    if (several) {
        header_put_number(out, "Nats-Num-Pending", g->pending);
        header_put_number(out, "Nats-Last-Sequence", g->last);
    }
    if (g->stale)
        codec_out_put(out, slice_str(stale_line(g)));
    codec_headers_end(out);
    bool bare = g->request.no_hdr && g->request.multi_last.count == 0 && !is_denied;
    if (!bare && !codec_out_ok(out)) {
        send_status(s, g, "500 no memory");
        return true;
    }
    slice least = g->stale ? SLICE_LIT("NATS/1.0\r\nMidge-Stale: true\r\n\r\n") : SLICE_EMPTY;
    if (!send_with_backpressure(s, g, bare ? least : codec_out_slice(out), m->data,
                                m->seq <= stream_visible(s)))
        return false;
    g->last = m->seq;
    g->sent++;
    g->bytes += (int64_t)(m->subject.len + m->hdr.len + m->data.len);
    return true;
}

static bool response_is_full(const struct stream *s, const struct direct_get *g)
{
    int64_t max = g->request.max_bytes > 0     ? g->request.max_bytes
                  : s->options.max_pending > 0 ? s->options.max_pending
                                               : BYTES_MAX;
    return g->bytes >= max || (g->request.batch > 0 && g->sent >= g->request.batch);
}

static void send_end(struct stream *s, struct direct_get *g, uint64_t up_to)
{
    char more[64] = "", hdr[256];
    if (up_to > 0)
        snprintf(more, sizeof(more), "Nats-UpTo-Sequence: %" PRIu64 "\r\n", up_to);
    int n = snprintf(hdr, sizeof(hdr),
                     "NATS/1.0 204 EOB\r\nNats-Num-Pending: %" PRIu64 "\r\nNats-Last-Sequence: %" PRIu64
                     "\r\n%s%s\r\n",
                     g->pending, g->last, more, stale_line(g));
    send_reply(s, g, slice_make(hdr, (size_t)n), SLICE_EMPTY, true);
}

/* ---- the last message of each of several subjects ---- */

struct multi {
    struct stream *s;
    struct direct_get *g;
};

static bool on_multi(void *ctx, const struct store_msg *m, uint64_t remaining)
{
    struct multi *x = ctx;
    x->g->pending = remaining;
    send_message(x->s, x->g, m, true);
    return !response_is_full(x->s, x->g);
}

static bool only_count(void *, const struct store_msg *, uint64_t)
{
    return false;
}

/* Sets `*out` to the filters of multi_last. They are expanded to literal subjects if they would cost too much
 * for one store call. */
static enum store_rc filters_of(struct stream *s, struct direct_get *g, size_t budget, uint64_t up_to,
                                struct store_filter *out)
{
    const struct store_filter asked = {.subjects = g->request.multi_last.items,
                                       .count = g->request.multi_last.count};
    *out = asked;
    if (!g->expansion.begun && !expansion_is_needed(s->store, asked))
        return STORE_OK;
    return expansion_step(&g->expansion, s->store, asked, up_to, budget, out);
}

static enum store_rc get_multi(struct stream *s, struct direct_get *g, size_t budget)
{
    const struct get_request *r = &g->request;
    struct store_state st;
    struct multi x = {s, g};
    uint64_t up_to = r->up_to_seq, total = 0;
    store_state(s->store, &st);
    if (r->has_up_to_time) {
        enum store_rc rc = store_seq_from_time(s->store, js_time_ns(r->up_to_time), &up_to);
        if (rc != STORE_OK)
            return rc;
        if (up_to <= st.first) {
            send_status(s, g, "404 No Results");
            return STORE_OK;
        }
        up_to--;
    }
    /* The Go server's memory store accepts a sequence beyond its end. */
    if (up_to > st.last && s->config.storage == STORE_FILE) {
        send_status(s, g, "404 No Results");
        return STORE_OK;
    }
    up_to = up_to == 0 ? st.last : up_to;
    struct store_filter filter;
    enum store_rc rc = filters_of(s, g, budget, up_to, &filter);
    if (rc == STORE_OK) {
        rc = list_last_msgs_skipping_redriven(s, filter, r->seq > g->first ? r->seq : g->first, up_to,
                                              MULTI_MAX, on_multi, &x, &total);
        if (rc == STORE_OK && total == 0 && r->seq > 0) /* Matches below `seq` make an empty batch. */
            rc = list_last_msgs_skipping_redriven(s, filter, g->first, up_to, MULTI_MAX, only_count, NULL,
                                                  &total);
    } else if (rc == STORE_NOT_FOUND) {
        rc = STORE_OK; /* No subject matches, so the reply is "No Results". */
    }
    if (rc != STORE_OK && rc != STORE_TOO_MANY && rc != STORE_NOT_FOUND && rc != STORE_EOF)
        return rc;
    if (rc == STORE_OK && total > 0) {
        send_end(s, g, up_to);
        return STORE_OK;
    }
    send_status(s, g,
                rc == STORE_OK         ? "404 No Results"
                : rc == STORE_TOO_MANY ? "413 Too Many Results"
                                       : "404 Message Not Found");
    return STORE_OK;
}

/* ---- one message, or a batch ---- */

static enum store_rc seek(struct stream *s, struct direct_get *g)
{
    enum store_rc rc = store_seq_from_time(s->store, js_time_ns(g->request.start_time), &g->seq);
    g->seq = rc == STORE_OK ? g->seq : 0;
    return rc;
}

static bool is_get_of_next_msg(const struct get_request *r)
{
    return r->has_start_time || r->next_by_subj.len > 0 || r->batch > 0;
}

static enum store_rc load_next(struct stream *s, struct direct_get *g, struct store_msg *m)
{
    const struct get_request *r = &g->request;
    enum store_rc rc;
    if (r->last_by_subj.len > 0)
        return load_last_msg_skipping_redriven(s, r->last_by_subj, m);
    if (r->next_by_subj.len > 0)
        rc = store_next(s->store, (struct store_filter){.subjects = &r->next_by_subj, .count = 1}, g->seq, m,
                        NULL);
    else if (r->batch > 0)
        rc = store_next(s->store, STORE_ALL, g->seq, m, NULL);
    else
        rc = store_load(s->store, g->seq, m);
    if (rc == STORE_OK)
        g->seq = m->seq + 1;
    return rc;
}

static enum store_rc count_pending(struct stream *s, struct direct_get *g, size_t budget)
{
    struct store_state st;
    const struct get_request *r = &g->request;
    const struct store_filter filter =
        r->next_by_subj.len > 0 ? (struct store_filter){.subjects = &r->next_by_subj, .count = 1} : STORE_ALL;
    enum store_rc rc = store_pending_piece(s->store, filter, g->seq, false, budget, &g->cursor);
    if (rc == STORE_OK) {
        store_state(s->store, &st);
        g->valid_through = st.last;
        g->pending = g->cursor.count;
        g->cursor = (struct store_cursor){0};
    }
    return rc;
}

/* Sends the next messages. Returns STORE_OK if nothing is left to send, and STORE_MORE if the get continues
 * in a later turn. */
static enum store_rc send_step(struct stream *s, struct direct_get *g)
{
    struct store_msg m;
    int64_t before = g->bytes;
    for (int i = 0; i < STEP_SIZE && g->bytes - before < STEP_BYTES; i++) {
        enum store_rc rc = load_next(s, g, &m);
        if (rc == STORE_OK && m.seq < g->first)
            rc = STORE_NOT_FOUND;
        if (rc != STORE_OK && rc != STORE_NOT_FOUND && rc != STORE_EOF)
            return rc;
        if (rc != STORE_OK) {
            if (g->sent == 0)
                send_status(s, g, "404 Message Not Found");
            return STORE_OK;
        }
        uint64_t pending = g->pending;
        if (g->request.batch > 0 && !g->request.no_hdr && g->pending > 0)
            g->pending--;
        if (!send_message(s, g, &m, g->request.batch > 0)) {
            g->seq = m.seq;
            g->pending = pending;
            return STORE_MORE;
        }
        if (g->request.batch <= 0 || response_is_full(s, g))
            return STORE_OK;
    }
    return STORE_MORE;
}

/* Runs the get as far as possible in this turn. Returns STORE_OK at the end, STORE_MORE, STORE_AGAIN, or an
 * error to reply with. */
static enum store_rc advance(struct stream *s, struct direct_get *g, size_t budget)
{
    struct store_state st;
    enum store_rc rc = STORE_OK;
    if (g->request.multi_last.count > 0)
        return get_multi(s, g, budget);
    while (rc == STORE_OK) {
        switch (g->step) {
        case STEP_SEEK:
            rc = g->request.has_start_time ? seek(s, g) : STORE_OK;
            if (g->seq < g->first && is_get_of_next_msg(&g->request))
                g->seq = g->first;
            break;
        case STEP_COUNT:
            rc = g->request.batch > 0 ? count_pending(s, g, budget) : STORE_OK;
            break;
        case STEP_SEND:
            rc = send_step(s, g);
            break;
        case STEP_COUNT_AGAIN: /* Messages that were stored during the get are pending too. */
            if (g->request.batch <= 0 || g->sent == 0)
                return STORE_OK;
            store_state(s->store, &st);
            rc = st.last > g->valid_through ? count_pending(s, g, budget) : STORE_OK;
            break;
        case STEP_END:
            send_end(s, g, 0);
            return STORE_OK;
        }
        g->step += rc == STORE_OK;
    }
    return rc;
}

static void free_get(struct long_task *task)
{
    struct direct_get *g = CONTAINER_OF(task, struct direct_get, task);
    if (g->request.batch > 0)
        store_abandon(g->stream->store, &g->cursor);
    if (g->request.multi_last.count > 0)
        expansion_free(&g->expansion);
    if (g->request.memory != NULL)
        js_document_free(&get_request_table, &g->request);
    if (g->denials != NULL)
        permissions_unref(g->denials);
    free(g);
}

static void send_error(struct stream *s, struct direct_get *g, enum store_rc rc)
{
    char text[96];
    snprintf(text, sizeof text, "500 %s", store_rc_text(rc));
    send_status(s, g, text);
}

static enum long_step get_step(struct long_task *task, size_t budget, int64_t)
{
    struct direct_get *g = CONTAINER_OF(task, struct direct_get, task);
    enum store_rc rc = stream_read_error(g->stream);
    if (rc == STORE_OK)
        rc = tiering_result(g->stream, advance(g->stream, g, budget));
    enum long_step result = step_result(rc);
    if (rc == STORE_UNAVAILABLE)
        send_status(g->stream, g, "500 Tier Unavailable");
    else if (rc != STORE_OK && result == LONG_DONE)
        send_error(g->stream, g, rc);
    if (result == LONG_DONE)
        free_get(task);
    return result;
}

/* ---- */

static bool level_is_too_high(slice hdr)
{
    struct headers h;
    uint64_t level;
    headers_read(&h, hdr);
    return header_number(&h, HEADER_API_LEVEL, &level) && level > JS_API_LEVEL;
}

/* Parses and validates the request. Returns the error status to reply with, or NULL. */
static const char *read_request(struct get_request *r, const struct stream_message *m, const slice *subject)
{
    if (m->hdr.len > 0 && level_is_too_high(m->hdr))
        return "412 Required Api Level";
    if (m->data.len == 0)
        return subject == NULL ? "408 Empty Request" : check_subject(r, *subject);
    struct js_failure why = {0};
    if (!js_document_read(&get_request_table, r, m->data, false, &why))
        return why.error == JS_ERR_INSUFFICIENT_RESOURCES ? "500 Out Of Memory" : "408 Malformed Request";
    for (size_t i = 0; i < r->multi_last.count; i++) {
        if (r->multi_last.items[i].len == 0) /* To the store, an empty filter means all subjects. */
            r->multi_last.items[i] = NO_SUBJECT;
    }
    return subject == NULL ? check_request(r) : check_subject(r, *subject);
}

void stream_direct_get(struct stream *s, const struct stream_message *m, const slice *subject, int64_t now)
{
    stream_direct_get_as(s, m, subject, GET_CURRENT, now);
}

void stream_direct_get_as(struct stream *s, const struct stream_message *m, const slice *subject,
                          enum get_freshness freshness, int64_t now)
{
    stream_direct_get_from_seq(s, m, subject, freshness, 0, now);
}

void stream_direct_get_from_seq(struct stream *s, const struct stream_message *m, const slice *subject,
                                enum get_freshness freshness, uint64_t first, int64_t now)
{
    size_t more = subject == NULL ? 0 : subject->len;
    struct direct_get *g = m->reply.len == 0 ? NULL : malloc(sizeof(*g) + m->reply.len + more);
    if (g == NULL)
        return;
    stream_roll_back(s, now);
    *g = (struct direct_get){.task = {.step = get_step, .cancel = free_get},
                             .stream = s,
                             .first = first,
                             .reply_len = m->reply.len};
    memcpy(g->reply, m->reply.ptr, m->reply.len);
    const char *refused = read_request(&g->request, m, subject);
    if (refused == NULL && freshness == GET_REFUSED)
        refused = "503 No Quorum";
    g->stale = refused == NULL && freshness == GET_STALE;
    if (refused != NULL) {
        send_status(s, g, refused);
        free_get(&g->task);
        return;
    }
    if (subject != NULL) {
        memcpy(g->reply + g->reply_len, subject->ptr, subject->len);
        g->request.last_by_subj = slice_make(g->reply + g->reply_len, subject->len);
    }
    if (m->hdr.len > 0)
        g->denials = denials_parse_from_headers(m->hdr);
    g->seq = g->request.seq;
    stream_start_task(s, &g->task, now);
}
