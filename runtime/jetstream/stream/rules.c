/* The validation rules for a message, one function each. admit.c puts them in order. */
#include "jetstream/stream/stream_private.h"

#include "base/memory_admit.h"
#include "jetstream/stream/redriven_copies.h"
#include "base/duration.h"
#include "jetstream/consumer/dead_copy.h"
#include "store/format/record.h"
#include "store/msg_ttl.h"
#include "store/room.h"
#include "jetstream/stream/backpressure.h"

#include <ctype.h>
#include <midge/headers.h>
#include <inttypes.h>
#include <midge/quote.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define HEADER_BLOCK_MAX 65535

enum verdict refuse(struct incoming *d, enum js_error error)
{
    js_fail(d->why, error);
    return VERDICT_REFUSED;
}

enum verdict refuse_text(struct incoming *d, enum js_error error, const char *text)
{
    js_fail_text(d->why, error, "%s", text);
    return VERDICT_REFUSED;
}

enum verdict refuse_no_memory(struct incoming *d)
{
    return refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(STORE_NO_MEMORY));
}

enum verdict refuse_sequence(struct incoming *d, enum header said, uint64_t actual)
{
    d->unmet = said;
    js_fail_text(d->why, JS_ERR_STREAM_WRONG_LAST_SEQUENCE, "%" PRIu64, actual);
    d->reveals_state = true;
    return VERDICT_REFUSED;
}

static enum verdict check_large_record(struct incoming *d, uint64_t size)
{
    const struct stream_log *log = &d->s->options.log;
    const struct stream_message m = {d->subject, d->entry->message.reply, d->hdr, d->data};
    if (size <= STORE_RECORD_MAX)
        return log->takes == NULL || log->takes(&m, d->why) ? VERDICT_PASS : VERDICT_REFUSED;
    js_fail_text(d->why, JS_ERR_STREAM_STORE_FAILED,
                 "%s: its record has %" PRIu64 " bytes, and the limit is %u", store_rc_text(STORE_TOO_LARGE),
                 size, STORE_RECORD_MAX);
    return VERDICT_REFUSED;
}

/* Refuses a message that the Raft log or the store could not write, or could not read again. */
enum verdict rule_record_size(struct incoming *d)
{
    if (d->subject.len > STORE_SUBJECT_MAX ||
        (is_replicated(d->s) && d->entry->message.subject.len > STORE_SUBJECT_MAX))
        return refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(STORE_TOO_LARGE));
    uint64_t size = message_size(d->s->config.storage, d->subject, d->hdr, d->data);
    if (size > STORE_RECORD_MAX / 2 && check_large_record(d, size) != VERDICT_PASS)
        return VERDICT_REFUSED;
    if (d->s->config.storage == STORE_FILE && d->hdr.len > 0 && record_headers_end_elsewhere(d->hdr, d->data))
        return refuse_text(d, JS_ERR_STREAM_STORE_FAILED, "message headers do not end with an empty line");
    return VERDICT_PASS;
}

enum verdict rule_sealed(struct incoming *d)
{
    return d->s->config.sealed ? refuse(d, JS_ERR_STREAM_SEALED) : VERDICT_PASS;
}

enum verdict rule_size(struct incoming *d)
{
    int32_t max = d->s->config.max_msg_size;
    if (max >= 0 && (copy_limits_of(d->entry->copy).body_only ? 0 : d->hdr.len) + d->data.len > (size_t)max)
        return refuse(d, JS_ERR_STREAM_MESSAGE_EXCEEDS_MAXIMUM);
    return rule_header_size(d);
}

enum verdict rule_header_size(struct incoming *d)
{
    return d->hdr.len > HEADER_BLOCK_MAX ? refuse(d, JS_ERR_STREAM_HEADER_EXCEEDS_MAXIMUM) : VERDICT_PASS;
}

enum verdict rule_expected_stream(struct incoming *d)
{
    slice name = header_value(&d->headers, HEADER_EXPECTED_STREAM);
    return name.len == 0 || slice_eq(name, d->s->config.name) ? VERDICT_PASS
                                                              : refuse(d, JS_ERR_STREAM_NOT_MATCH);
}

/* Refuses a TTL that the stream does not allow. rule_ttl refuses an invalid TTL later. */
enum verdict rule_ttl_allowed(struct incoming *d)
{
    int64_t ttl = msg_ttl_parse(header_value(&d->headers, HEADER_TTL));
    return ttl == 0 || ttl == MSG_TTL_INVALID || d->s->config.allow_msg_ttl
               ? VERDICT_PASS
               : refuse(d, JS_ERR_MESSAGE_TTL_DISABLED);
}

enum verdict rule_expected_subject_seq(struct incoming *d)
{
    uint64_t want, last = 0;
    slice subject = header_value(&d->headers, HEADER_EXPECTED_SUBJECT);
    if (!header_number(&d->headers, HEADER_EXPECTED_SUBJECT_SEQ, &want))
        return subject.len > 0 ? refuse(d, JS_ERR_STREAM_EXPECTED_LAST_SEQ_PER_SUBJECT_INVALID)
                               : VERDICT_PASS;
    if (d->s->tier != NULL && tiering_is_recovering(d->s))
        return refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(STORE_UNAVAILABLE));
    subject = subject.len > 0 ? subject : d->subject;
    enum store_rc rc = d->s->tier != NULL ? tiering_last_seq_of_subject(d->s, subject, true, &last)
                                          : stream_last_of(d->s, subject, &last);
    if (rc == STORE_OK && last != want &&
        redriven_copy_get_consumer_name(d->s, last).len > 0) { /* The client cannot see redriven messages. */
        struct store_msg m;
        rc = load_last_msg_skipping_redriven(d->s, subject, &m);
        last = rc == STORE_OK ? m.seq : 0;
        rc = rc == STORE_NOT_FOUND ? STORE_OK : rc;
    }
    if (rc == STORE_AGAIN)
        return VERDICT_LATER;
    if (rc != STORE_OK)
        return refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(rc));
    return last == want ? VERDICT_PASS : refuse_sequence(d, HEADER_EXPECTED_SUBJECT_SEQ, last);
}

enum verdict rule_no_source(struct incoming *d)
{
    return header_value(&d->headers, HEADER_STREAM_SOURCE).len > 0
               ? refuse(d, JS_ERR_MESSAGE_SOURCE_HDR_NOT_ALLOWED)
               : VERDICT_PASS;
}

int64_t id_window(const struct stream *s)
{
    const int64_t for_publishers = 120 * NS_PER_SECOND;
    return s->config.duplicate_window == 0 && s->config.sources.count > 0 ? for_publishers
                                                                          : s->config.duplicate_window;
}

bool keeps_id(const struct stream *s, slice hdr)
{
    slice origin;
    return s->config.duplicate_window > 0 || dead_copy_addressee(hdr).len > 0 ||
           (s->config.sources.count > 0 &&
            !codec_headers_get_unchecked(hdr, SLICE_LIT("Nats-Stream-Source"), &origin));
}

size_t lasting_ids(const struct stream *s)
{
    enum { RELEASES_KEPT = 16384 };
    return s->view.traits.has_queues ? RELEASES_KEPT : 0;
}

int64_t ids_expired_at(const struct stream *s, int64_t last, int64_t now)
{
    int64_t wall = stream_wall(s, now);
    return (lasting_ids(s) > 0 && last > 0 && last < wall ? last : wall) - id_window(s);
}

void stream_prefetch_id(const struct stream *s, slice hdr)
{
    enum { CACHED_IDS = 32768 }; /* Up to this many IDs, the table's slots fit into the processor's cache. */
    slice id;
    if (s->ids.count > CACHED_IDS && codec_headers_get_unchecked(hdr, SLICE_LIT("Nats-Msg-Id"), &id))
        msg_ids_prefetch(&s->ids, id);
}

enum verdict rule_duplicate(struct incoming *d)
{
    const struct stream *s = d->s;
    slice id = header_value(&d->headers, HEADER_MSG_ID);
    if (id.len == 0 || s->config.has_mirror || !keeps_id(s, d->hdr))
        return VERDICT_PASS;
    /* Without a duplicate window, replicas accept a repeated message ID, because a Go leader does so too. */
    if (s->config.duplicate_window == 0 && d->admitted && is_replicated(s) &&
        dead_copy_addressee(d->hdr).len == 0)
        return VERDICT_PASS;
    if (s->rewound) /* The table may have the IDs of lost messages. */
        return refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(STORE_WRITE_FAILED));
    d->duplicate_of = msg_ids_find(&s->ids, id, d->ts,
                                   lasting_ids(s) > 0 ? mqtt_hooks.stream.id_window(d, id) : id_window(s));
    return d->duplicate_of == 0 ? VERDICT_PASS : VERDICT_DUPLICATE;
}

/* Checks Nats-Expected-Last-Msg-Id. A midge leader does so before it proposes, against the last message in
 * flight. A Go leader leaves the check to each replica. A replica that has lost the last ID cannot refuse the
 * message, because the others may have stored it. */
enum verdict rule_expected_last_id(struct incoming *d)
{
    const struct stream *s = d->s;
    bool from_log = d->admitted && is_replicated(s);
    slice want = header_value(&d->headers, HEADER_EXPECTED_LAST_ID);
    slice last = codec_out_slice(!from_log && s->inflight.msgs > 0 ? &s->proposed_id : &s->last_id);
    if (want.len == 0 || history_matches_last_msg_id(last, want) ||
        (from_log && (d->entry->decision.made || s->last_id_lost)))
        return VERDICT_PASS;
    js_fail_two(d->why, JS_ERR_STREAM_WRONG_LAST_MSG_ID, last, SLICE_EMPTY);
    d->reveals_state = true;
    return VERDICT_REFUSED;
}

/* Refuses an invalid rollup value. The error quotes the value with its ASCII letters in lower case. */
static enum verdict bad_rollup(struct incoming *d, slice value)
{
    SCOPED_OUT lower = MUST_OUT, text = MUST_OUT;
    for (size_t i = 0; i < value.len && i < JS_FAILURE_TEXT; i++)
        codec_out_byte(&lower, (char)tolower(value.ptr[i]));
    codec_out_put(&text, SLICE_LIT("rollup value invalid: "));
    codec_quote(&text, codec_out_slice(&lower));
    js_fail_two(d->why, JS_ERR_STREAM_ROLLUP_FAILED, codec_out_slice(&text), SLICE_EMPTY);
    return VERDICT_REFUSED;
}

static bool is_word(slice text, const char *word)
{
    return text.len == strlen(word) && strncasecmp((const char *)text.ptr, word, text.len) == 0;
}

enum rollup rollup_requested(const struct incoming *d)
{
    slice value = header_value(&d->headers, HEADER_ROLLUP);
    return is_word(value, "sub") ? ROLLUP_SUBJECT : is_word(value, "all") ? ROLLUP_ALL : ROLLUP_NONE;
}

/* Handles a subject rollup on a subject with wildcards. Every server would apply it to all matching subjects,
 * so it must not get into the log. A sourced message only loses the header, because no publisher could send
 * it again. */
static enum verdict wildcard_rollup(struct incoming *d)
{
    if (!d->entry->sourced)
        return refuse_text(d, JS_ERR_STREAM_ROLLUP_FAILED, "rollup sub requires a subject without wildcards");
    return incoming_remove_header(d, HEADER_ROLLUP) ? VERDICT_PASS : refuse_no_memory(d);
}

enum verdict rule_rollup(struct incoming *d)
{
    slice value = header_value(&d->headers, HEADER_ROLLUP);
    bool allowed = d->admitted ? d->s->policy.current.rollups : stream_allows_rollups(&d->s->config);
    if (value.len == 0)
        return VERDICT_PASS;
    if (!d->admitted && !allowed && !d->entry->sourced)
        return refuse_text(d, JS_ERR_STREAM_ROLLUP_FAILED, "rollup not permitted");
    enum rollup rollup = rollup_requested(d);
    if (!d->admitted && rollup == ROLLUP_NONE)
        return bad_rollup(d, value);
    if (!d->admitted && rollup == ROLLUP_SUBJECT && codec_subject_has_wildcard(d->subject))
        return wildcard_rollup(d);
    if (!d->admitted && !d->entry->sourced && d->s->tier != NULL && tiering_is_recovering(d->s))
        return refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(STORE_UNAVAILABLE));
    d->rollup = allowed ? rollup : ROLLUP_NONE;
    return VERDICT_PASS;
}

/* Refuses a message for which the disk has no room. Such a leader also steps down, because another replica's
 * disk may have room. */
static enum verdict check_disk_room(struct incoming *d)
{
    enum { COPIES = 3 /* in the Raft log, the journal and the store */, STEP_DOWN_APART_S = 60 };
    struct stream *s = d->s;
    uint64_t bytes = message_size(s->config.storage, d->subject, d->hdr, d->data) + s->inflight.bytes;
    bytes *= is_replicated(s) ? COPIES : 1;
    bool has_room = store_has_room(s->store, bytes);
    if ((has_room && !s->replicas_full) ||
        (mqtt_hooks.stream.may_use_headroom(d) && store_has_headroom(s->store, bytes)))
        return VERDICT_PASS;
    if (!has_room && s->options.log.step_down != NULL && d->now >= s->may_step_down_at) {
        s->may_step_down_at = d->now + STEP_DOWN_APART_S * NS_PER_SECOND;
        s->steps_down = true;
        stream_wake(s, STREAM_NOW);
    }
    return refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(STORE_NO_SPACE));
}

/* Returns true if the stream is in memory, and storing the message removes another one. A full server must
 * take such messages, or a client could not even delete a key. */
static bool replaces_in_memory(const struct incoming *d)
{
    const struct stream_config *c = &d->s->config;
    struct store_state st;
    struct store_subject_state on = {0};
    if (c->storage != STORE_MEMORY)
        return false;
    store_state(d->s->store, &st);
    /* This fails only if the subject has no messages, and `on` then stays zero. */
    (void)store_subject_state(d->s->store, d->subject, &on);
    enum rollup rollup = stream_allows_rollups(c) ? rollup_requested(d) : ROLLUP_NONE;
    if ((rollup == ROLLUP_ALL && st.msgs > 0) || (rollup == ROLLUP_SUBJECT && on.msgs > 0) ||
        (c->max_msgs_per_subject > 0 && on.msgs >= (uint64_t)c->max_msgs_per_subject))
        return true;
    uint64_t bytes = st.bytes + message_size(c->storage, d->subject, d->hdr, d->data);
    return c->discard == STORE_DISCARD_OLD && ((c->max_msgs > 0 && st.msgs >= (uint64_t)c->max_msgs) ||
                                               (c->max_bytes > 0 && bytes > (uint64_t)c->max_bytes));
}

static bool is_new_subject_in_file_store(const struct incoming *d)
{
    struct store_subject_state on = {0};
    if (d->s->config.storage != STORE_FILE || d->entry == NULL)
        return false;
    enum store_rc rc = store_subject_state(d->s->store, d->subject, &on);
    return rc == STORE_NOT_FOUND || (rc == STORE_OK && on.msgs == 0);
}

/* The memory budget learns the sizes of subject indexes only at the periodic upkeep, so this also estimates
 * the current size of the stream's index. */
static bool has_memory_for_subject_index(const struct incoming *d)
{
    const struct memory_budget *b = d->s->options.memory;
    struct store_state st;
    if (memory_budget_pressure(b) < MEMORY_FULL)
        return true;
    store_state(d->s->store, &st);
    return memory_budget_admits_new_subject(b) &&
           (st.num_subjects * d->subject.len < (uint64_t)b->limit / 32 || memory_budget_admits(b, 0));
}

/* The table of message IDs doubles when it is full, and cannot drop IDs early. The memory check starts before
 * the table is full, because messages in flight add their IDs later. A small table always passes. */
static bool has_memory_for_msg_id(const struct incoming *d)
{
    enum { ENTRY_BYTES = 36, SMALL_PART = 256 };
    struct memory_budget *b = (struct memory_budget *)(uintptr_t)d->s->options.memory;
    const size_t cap = d->s->ids.ring.cap;
    if (header_value(&d->headers, HEADER_MSG_ID).len == 0 || b == NULL || d->s->ids.count < cap - cap / 8)
        return true;
    const int64_t doubled = 2 * (int64_t)cap * ENTRY_BYTES;
    return doubled < b->limit / SMALL_PART || memory_admits(b, MEMORY_FOR_OBJECT, 0, doubled);
}

enum verdict rule_server_room(struct incoming *d)
{
    const struct stream_quota *q = &d->s->options.quota;
    bool has_room = q->server_has_room(q->ctx, false) ||
                    (replaces_in_memory(d) && q->server_has_room(q->ctx, true)) ||
                    mqtt_hooks.stream.may_exceed_limit(d);
    has_room = has_room && (has_memory_for_subject_index(d) || !is_new_subject_in_file_store(d)) &&
               has_memory_for_msg_id(d);
    return has_room ? check_disk_room(d) : refuse(d, JS_ERR_INSUFFICIENT_RESOURCES);
}

enum verdict rule_ttl(struct incoming *d)
{
    const struct store_limits *limits = &d->s->policy.current.limits;
    d->ttl = msg_ttl_parse(header_value(&d->headers, HEADER_TTL));
    if (d->ttl == MSG_TTL_INVALID)
        return refuse(d, JS_ERR_MESSAGE_TTL_INVALID);
    /* The TTL is raised to that of the delete markers, so that no message expires before an older marker.
     * This is not needed with one message per subject. */
    int64_t least = limits->marker_ttl_ns / NS_PER_SECOND;
    if (d->ttl <= 0 || d->ttl >= least || limits->max_per_subject == 1 || d->entry->copied)
        return VERDICT_PASS;
    char text[24];
    int n = snprintf(text, sizeof(text), "%" PRId64, least);
    d->ttl = least;
    return incoming_set_header(d, HEADER_TTL, slice_make(text, (size_t)n)) ? VERDICT_PASS
                                                                           : refuse_no_memory(d);
}

uint64_t stream_bytes_in_flight(const struct stream *s)
{
    return s->inflight.bytes;
}

void stream_set_replicas_full(struct stream *s, bool on)
{
    s->replicas_full = on;
}
