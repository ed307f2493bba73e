/* Lists a consumer's unfinished messages, and lets a client skip one or make it a dead letter (unfinished.h).
 *
 * A message is *unfinished* while it is pending or exhausted. A page of the list never waits for the disk: it
 * ends before a message that the store has to read first, and the client's next request finds it cached. */
#include "jetstream/consumer/unfinished.h"

#include "base/log.h"
#include "codec/ack_text.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/consumer/consumer_private.h"
#include "tier/tier.h"

#include <midge/headers.h>
#include <midge/subject.h>

enum {
    PAGE_DEFAULT = 100,
    PAGE_MAX = 1000,
    PAGE_BYTES = 256 << 10,
    EXAMINED_MAX = 16384, /* the most messages examined for a list request that filters by state */
    SUBJECT_MAX = 4096,   /* bytes; a longer subject is cut */
    BODY_MAX = 1024,
    DENIED_MAX = 64, /* If the client has more deny entries, the list shows no subjects. */
};

enum state {
    WITH_WORKER,
    DUE,
    DELAYED,
    EXHAUSTED,
    AWAITS_KEY,
    AWAITS_DEAD_LETTER,
    HELD,
    WITHHELD,
    NOT_UNFINISHED
};
static const char *const state_names[] = {"with_worker",        "due",  "delayed", "exhausted", "awaits_key",
                                          "awaits_dead_letter", "held", "withheld"};

static enum state state_of_message(const struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    if (e == NULL)
        return redeliveries_of(c, seq) == 0      ? NOT_UNFINISHED
               : seq_queue_has(&c->revived, seq) ? DUE
                                                 : EXHAUSTED;
    if (consumer_is_mark(e->b))
        return e->b == CONSUMER_WAITING ? AWAITS_KEY : consumer_is_held(e->b) ? HELD : AWAITS_DEAD_LETTER;
    return is_withheld_by_deny_list(c, seq)           ? WITHHELD
           : seq_queue_has(&c->again, seq)            ? DUE
           : remark_on(c, REMARK_DELAYED, seq).a != 0 ? DELAYED
                                                      : WITH_WORKER;
}

static struct codec_json_writer begin_reply(struct codec_out *out, const char *type)
{
    *out = js_out();
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    codec_json_put_string(&w, "type", slice_str(type));
    return w;
}

/* Closes the JSON object, and sends it once the consumer's state is saved or committed. Frees the writer's
 * buffer. If sending fails, the client repeats its request. */
static void close_json_and_send_reply(const struct consumer *c, slice to, struct codec_json_writer *w)
{
    codec_json_object_end(w);
    if (codec_out_ok(w->out) && to.len > 0)
        (void)c->sink->dead_letter(c->ctx, &(struct consumer_message){.how = CONSUMER_SEND_REPLY,
                                                                      .to = to,
                                                                      .data = codec_out_slice(w->out)});
    free(w->out->ptr);
}

/* ---- the list ---- */

struct body {
    void *memory;
    uint64_t start_seq, limit;
    slice state;
};
static const struct codec_json_field body_rows[] = {
    FIELD(struct body, start_seq, CODEC_JSON_T_UINT, KEEP),
    FIELD(struct body, limit, CODEC_JSON_T_UINT, KEEP),
    FIELD(struct body, state, CODEC_JSON_T_STRING, KEEP),
};
static const struct codec_json_table body_table =
    CODEC_JSON_TABLE("server.JSApiConsumerPendingRequest", struct body, body_rows);

struct page {
    uint64_t start_seq, limit;
    enum state only; /* the state to list; NOT_UNFINISHED lists all */
    slice denied[DENIED_MAX];
    size_t denied_count;
};

static void parse_denied_subject_headers(slice hdr, struct page *p)
{
    const slice name = SLICE_LIT(UNFINISHED_DENIED_HEADER);
    for (slice value; hdr.len > 0 && codec_headers_get_unchecked(hdr, name, &value);) {
        if (p->denied_count == DENIED_MAX) {
            p->denied[0] = SLICE_LIT(">");
            return;
        }
        p->denied[p->denied_count++] = value;
        hdr = slice_from(hdr, (size_t)(value.ptr - hdr.ptr) + value.len);
    }
}

static bool read_page(const struct consumer_request *r, struct page *p, struct js_failure *why)
{
    struct body b = {.memory = NULL};
    if (r->data.len > BODY_MAX)
        return js_fail(why, JS_ERR_BAD_REQUEST);
    if (r->data.len > 0 && !js_document_read(&body_table, &b, r->data, true, why))
        return false;
    *p = (struct page){.start_seq = b.start_seq > 0 ? b.start_seq : 1,
                       .limit = b.limit == 0         ? PAGE_DEFAULT
                                : b.limit < PAGE_MAX ? b.limit
                                                     : PAGE_MAX};
    while (p->only < NOT_UNFINISHED && !slice_eq_str(b.state, state_names[p->only]))
        p->only++;
    const bool is_known = p->only != NOT_UNFINISHED || b.state.len == 0;
    js_document_free(&body_table, &b);
    parse_denied_subject_headers(r->hdr, p);
    return is_known || js_fail(why, JS_ERR_BAD_REQUEST);
}

static bool is_subject_denied(const struct page *p, slice subject)
{
    for (size_t i = 0; i < p->denied_count; i++) {
        if (codec_subject_matches(p->denied[i], subject))
            return true;
    }
    return false;
}

/* Returns the first message after `seq` that is pending or has a redelivery count, or 0. */
static uint64_t next_unfinished(const struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *pending = seqmap_after(&state_of(c)->pending, seq),
                              *redelivered = seqmap_after(&state_of(c)->redelivered, seq);
    if (pending == NULL || (redelivered != NULL && redelivered->key < pending->key))
        return redelivered != NULL ? redelivered->key : 0;
    return pending->key;
}

static uint64_t delivery_count_of_message(const struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    const bool is_undelivered =
        e == NULL || e->b == CONSUMER_WAITING || consumer_mark(e->b) == CONSUMER_EXPIRED;
    return redeliveries_of(c, seq) + !is_undelivered;
}

/* Writes the JSON members `since`, `until` and `worker` of a message that awaits an ack. */
static void write_delivery_times_and_client(struct codec_json_writer *w, const struct consumer *c,
                                            uint64_t seq, enum state state, int64_t now)
{
    const struct seqmap_entry *e = awaits_ack(c, seq);
    if (e == NULL)
        return;
    const int64_t sent = wall_of(c, delivered_at(c, e)), due = sent + ack_wait_of(c, seq);
    const uint64_t delayed_at = remark_on(c, REMARK_DELAYED, seq).a;
    if (state == WITH_WORKER || state == WITHHELD)
        js_time_put(w, "since", sent);
    else if (state == DUE)
        js_time_put(w, "since", due <= wall_of(c, now) ? due : sent);
    else if (delayed_at > 1 && delayed_at < INT64_MAX / NS_PER_SECOND) /* 0.6.0 stored 1, not a time. */
        js_time_put(w, "since", (int64_t)delayed_at * NS_PER_SECOND);
    if (state != DUE && c->config.ack_wait > 0)
        js_time_put(w, "until", due);
    workers_write_client_json(w, c, seq);
}

/* Writes one list entry. Returns false, and writes nothing, if the store is still reading the message. */
static bool write_list_entry(struct codec_json_writer *w, const struct consumer *c, const struct page *p,
                             uint64_t seq, enum state state, int64_t now)
{
    struct store_msg m;
    const enum store_rc rc = store_load(c->stream->store, seq, &m);
    if (rc == STORE_AGAIN && !tier_store_is_unavailable(c->stream->store))
        return false;
    codec_json_object(w);
    codec_json_put_uint(w, "stream_seq", seq);
    if (rc == STORE_OK && !is_subject_denied(p, m.subject))
        codec_json_put_string(w, "subject", slice_first(m.subject, SUBJECT_MAX));
    if (rc == STORE_OK)
        js_time_put(w, "stored", m.ts);
    codec_json_put_string(w, "state", slice_str(state_names[state]));
    codec_json_put_uint(w, "deliveries", delivery_count_of_message(c, seq));
    if (state == WITHHELD && rc == STORE_OK && c->workers.deny_entry != NULL &&
        codec_subject_matches(slice_str(c->workers.deny_entry), m.subject))
        codec_json_put_string(w, "deny_entry", slice_str(c->workers.deny_entry));
    write_delivery_times_and_client(w, c, seq, state, now);
    codec_json_object_end(w);
    return true;
}

/* Writes the prefix of this consumer's ack subjects. With `is_long` it has the domain and account hash. */
static void put_ack_subject_prefix(struct codec_json_writer *w, const struct consumer *c, const char *key,
                                   bool is_long)
{
    const struct consumer_stream *s = c->stream;
    const slice domain = ack_domain_token(s->domain);
    SCOPED_OUT prefix = is_long
                            ? js_format("$JS.ACK.%.*s.%.*s.", LOG_SLICE(domain), LOG_SLICE(s->account_hash))
                            : js_format("$JS.ACK.");
    codec_out_put(&prefix, s->config->name);
    codec_out_byte(&prefix, '.');
    codec_out_put(&prefix, name_of(c));
    codec_json_put_string(w, key, codec_out_slice(&prefix));
}

static void put_page(struct codec_json_writer *w, const struct consumer *c, const struct page *p, int64_t now)
{
    const int64_t payload = c->stream->max_payload;
    const size_t room = payload > 0 && payload / 2 < PAGE_BYTES ? (size_t)payload / 2 : PAGE_BYTES;
    uint64_t seq = next_unfinished(c, p->start_seq - 1), listed = 0;
    js_time_put(w, "ts", wall_of(c, now));
    put_ack_subject_prefix(w, c, "ack_prefix", c->stream->ack_v2);
    if (c->stream->domain.len > 0)
        put_ack_subject_prefix(w, c, "domain_ack_prefix", true);
    workers_write_client_json(w, c, 0);
    const uint64_t timed_out = oldest_message_past_ack_wait(c);
    if (timed_out != 0)
        codec_json_put_uint(w, "timed_out_seq", timed_out);
    codec_json_key(w, SLICE_LIT("messages"));
    codec_json_array(w);
    for (unsigned examined = 0;
         seq != 0 && listed < p->limit && examined < EXAMINED_MAX && (listed == 0 || w->out->len < room);
         examined++, seq = next_unfinished(c, seq)) {
        const enum state state = state_of_message(c, seq);
        if (p->only != NOT_UNFINISHED && state != p->only)
            continue;
        if (!write_list_entry(w, c, p, seq, state, now))
            break;
        listed++;
    }
    codec_json_array_end(w);
    if (seq != 0)
        codec_json_put_uint(w, "next_seq", seq);
}

void unfinished_send_message_list(struct consumer *c, const struct consumer_request *r, int64_t now)
{
    struct page p = {.limit = 0};
    struct js_failure why = {0};
    struct codec_out out;
    struct codec_json_writer w = begin_reply(&out, "io.midge.jetstream.api.v1.consumer_pending_response");
    if (read_page(r, &p, &why)) {
        catch_up(c, now);
        put_page(&w, c, &p, now);
    } else {
        codec_json_key(&w, SLICE_LIT("error"));
        js_failure_write(&w, &why);
    }
    close_json_and_send_reply(c, r->reply, &w);
}

/* ---- skips and dead letters ---- */

struct outcome {
    const char *result, *description;
};

/* Returns why the message cannot be skipped or made a dead letter, or a zeroed outcome if it can. */
static struct outcome check_skip_or_dead_letter_request(const struct consumer *c, uint64_t seq,
                                                        enum state state, bool skips)
{
    if (state == NOT_UNFINISHED && seq >= c->next)
        return (struct outcome){"not_delivered", "the consumer has not reached the message"};
    if (state == NOT_UNFINISHED)
        return (struct outcome){"finished", "the message is finished already, is removed, or does not match"};
    if (state == AWAITS_DEAD_LETTER)
        return (struct outcome){"awaits_dead_letter", "the message is becoming a dead letter already"};
    if (state == HELD)
        return (struct outcome){"held", "the message has a dead letter; redrive or release it"};
    if (skips && c->config.ack_policy != CONSUMER_ACK_EXPLICIT && seq != next_unfinished(c, 0))
        return (struct outcome){"not_oldest",
                                "with the ack policy all, only the oldest message can be skipped"};
    if (!skips && c->settings.dead_letter.len == 0)
        return (struct outcome){"no_dead_letter_subject", "the consumer has no midge.dead_letter"};
    if (!skips && remark_on(c, REMARK_GONE, seq).a != 0)
        return (struct outcome){"removed", "the stream has removed the message; skip it"};
    if (!skips && awaits_ack(c, seq) == NULL)
        return (struct outcome){"not_in_delivery",
                                "the message is exhausted or waits for its key; it can only be skipped"};
    return (struct outcome){NULL, NULL};
}

static struct outcome make_dead_letter(struct consumer *c, uint64_t seq, slice reason, int64_t now)
{
    advise_terminated(c, awaits_ack(c, seq)->a, seq, delivery_count_of_message(c, seq), reason, now);
    dead_letter(c, seq, CONSUMER_TERMINATED, reason, now);
    return (struct outcome){"dead_letter", "the message is becoming a dead letter"};
}

bool unfinished_skip_or_dead_letter(struct consumer *c, const struct consumer_request *r, uint64_t seq,
                                    bool is_outdated, int64_t now)
{
    const slice with_reason = SLICE_LIT(UNFINISHED_DEAD_LETTER " ");
    const bool skips = slice_eq_str(r->data, UNFINISHED_SKIP);
    if (!skips && !slice_eq_str(r->data, UNFINISHED_DEAD_LETTER) && !slice_starts(r->data, with_reason))
        return false;
    catch_up(c, now);
    const enum state before = state_of_message(c, seq);
    struct outcome o = is_outdated
                           ? (struct outcome){"delivered_again", "the message has been delivered again"}
                           : check_skip_or_dead_letter_request(c, seq, before, skips);
    bool has_changed = o.result == NULL;
    if (has_changed && skips) {
        acknowledge(c, 0, seq, now);
        o = (struct outcome){"skipped", "the message counts as acknowledged"};
    } else if (has_changed) {
        o = make_dead_letter(c, seq, slice_from(r->data, with_reason.len), now);
    }
    if (has_changed && state_of_message(c, seq) == before) {
        has_changed = false;
        o = (struct outcome){"failed", "the consumer could not keep its state"};
    }
    struct codec_out out;
    struct codec_json_writer w = begin_reply(&out, "io.midge.jetstream.api.v1.consumer_settle_response");
    codec_json_put_uint(&w, "stream_seq", seq);
    codec_json_put_bool(&w, "changed", has_changed);
    codec_json_put_string(&w, "result", slice_str(o.result));
    codec_json_put_string(&w, "description", slice_str(o.description));
    if (before != NOT_UNFINISHED)
        codec_json_put_string(&w, "previous_state", slice_str(state_names[before]));
    close_json_and_send_reply(c, r->reply, &w);
    return true;
}
