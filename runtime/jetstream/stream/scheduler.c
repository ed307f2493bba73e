/* Validates, tracks and fires message schedules (docs/spec/jetstream-semantics.md 7). */
#include "jetstream/stream/stream_private.h"
#include "delivery/stamp_lines.h"

#include "jetstream/config/js_time.h"
#include "jetstream/consumer/dead_copy.h"
#include "store/msg_ttl.h"

#include <inttypes.h>
#include <midge/headers.h>
#include <midge/subject.h>
#include <strings.h>

#define NS_PER_S (1000 * NS_PER_MS)
/* The pause before the next check, after all due schedules have fired. */
#define CHECK_INTERVAL_NS (250 * NS_PER_MS)
#define FAILURE_RETRY_NS  NS_PER_S /* The delay before a retry after a failure of the store or the log. */
#define REFUSAL_RETRY_NS \
    (5 * NS_PER_S) /* The delay before a schedule whose message was refused fires again. */
#define UNREADABLE_RETRY_NS (60 * NS_PER_S) /* The delay before an unreadable schedule is read again. */
#define WARN_INTERVAL_NS    (60 * NS_PER_S)
#define FIRE_COST           40   /* The cost of firing one schedule, in the units of a budget. */
#define SCAN_STEP           4096 /* messages that one turn reads */
/* A leader pauses while so many messages are proposed and not yet applied. */
#define PROPOSED_MAX   8192
#define PROPOSED_PAUSE (5 * NS_PER_MS)

/* ---- reading ---- */

/* Looks up the time zone that the headers name. Returns false if it is unknown. */
static bool find_zone(const struct stream *s, const struct headers *h, struct schedule_zone *z)
{
    slice name = header_value(h, HEADER_SCHEDULE_ZONE);
    *z = (struct schedule_zone){0};
    if (!header_found(h, HEADER_SCHEDULE_ZONE) || slice_eq_str(name, "UTC"))
        return true;
    return name.len > 0 && s->options.find_zone != NULL && s->options.find_zone(s->options.zone_ctx, name, z);
}

/* Sets `*due` to the first firing of a message with these headers. For a message that is no schedule, `*due`
 * is STORE_TIME_NONE, and the result is JS_OK unless its time zone header is invalid. */
static enum js_error read_schedule(const struct stream *s, const struct headers *h, int64_t ts, int64_t wall,
                                   int64_t *due)
{
    struct schedule p;
    struct schedule_zone zone;
    slice pattern = header_value(h, HEADER_SCHEDULE);
    *due = STORE_TIME_NONE;
    if (!find_zone(s, h, &zone))
        return JS_ERR_MESSAGE_SCHEDULES_TIME_ZONE_INVALID;
    if (pattern.len == 0)
        return JS_OK;
    if (!schedule_read(pattern, &p) || (p.kind != SCHEDULE_CRON && header_found(h, HEADER_SCHEDULE_ZONE)) ||
        !schedule_next(&p, &zone, ts, wall, due))
        return JS_ERR_MESSAGE_SCHEDULES_PATTERN_INVALID;
    return JS_OK;
}

/* ---- rules ---- */

static bool stream_covers_subject(const struct stream *s, slice subject)
{
    for (size_t i = 0; i < s->config.subjects.count; i++) {
        if (codec_subject_collide(s->config.subjects.items[i], subject))
            return true;
    }
    return false;
}

static enum js_error check_schedule(const struct incoming *d)
{
    const struct headers *h = &d->headers;
    slice ttl = header_value(h, HEADER_SCHEDULE_TTL), rollup = header_value(h, HEADER_SCHEDULE_ROLLUP);
    slice target = header_value(h, HEADER_SCHEDULE_TARGET), source = header_value(h, HEADER_SCHEDULE_SOURCE);
    if (ttl.len > 0 && msg_ttl_parse(ttl) == MSG_TTL_INVALID)
        return JS_ERR_MESSAGE_SCHEDULES_TTL_INVALID;
    if (rollup.len > 0 && !slice_eq_str(rollup, "sub"))
        return JS_ERR_MESSAGE_SCHEDULES_ROLLUP_INVALID;
    if (ttl.len > 0 && !d->s->config.allow_msg_ttl)
        return JS_ERR_MESSAGE_TTL_DISABLED;
    if (!codec_subject_is_destination(target) || slice_eq(target, d->subject))
        return JS_ERR_MESSAGE_SCHEDULES_TARGET_INVALID;
    if (source.len > 0 &&
        (slice_eq(source, target) || slice_eq(source, d->subject) || !codec_subject_is_destination(source)))
        return JS_ERR_MESSAGE_SCHEDULES_SOURCE_INVALID;
    if (!stream_covers_subject(d->s, target))
        return JS_ERR_MESSAGE_SCHEDULES_TARGET_INVALID;
    return source.len > 0 && !stream_covers_subject(d->s, source) ? JS_ERR_MESSAGE_SCHEDULES_SOURCE_INVALID
                                                                  : JS_OK;
}

/* Returns true if max_age would remove the schedule before `due`. */
static bool expires_unfired(const struct incoming *d, int64_t due)
{
    const struct stream_config *c = &d->s->config;
    return c->max_age > 0 && due >= time_after(d->ts, c->max_age) &&
           !(c->allow_msg_ttl && msg_ttl_parse(header_value(&d->headers, HEADER_TTL)) == STORE_TTL_NEVER);
}

enum verdict rule_schedule(struct incoming *d)
{
    int64_t due;
    bool allowed = d->s->config.allow_msg_schedules;
    slice rollup = header_value(&d->headers, HEADER_ROLLUP);
    enum js_error error = read_schedule(d->s, &d->headers, d->ts, d->ts, &due);
    if (error == JS_OK && due == STORE_TIME_NONE)
        return VERDICT_PASS;
    if (!allowed)
        return refuse(d, JS_ERR_MESSAGE_SCHEDULES_DISABLED);
    if (error == JS_OK)
        error = check_schedule(d);
    if (error == JS_OK && rollup.len > 0 &&
        (rollup.len != 3 || strncasecmp((const char *)rollup.ptr, "sub", 3) != 0))
        error = JS_ERR_MESSAGE_SCHEDULES_ROLLUP_INVALID;
    if (error != JS_OK)
        return refuse(d, error);
    if (expires_unfired(d, due))
        return refuse_text(d, JS_ERR_STREAM_STORE_FAILED,
                           "schedule would be removed by max_age before it is due; set Nats-TTL: never");
    if (expires_unfired(d, INT64_MAX) && d->now >= d->s->warn_of_age_at &&
        !slice_starts(header_value(&d->headers, HEADER_SCHEDULE), SLICE_LIT("@at "))) {
        d->s->warn_of_age_at = d->now + WARN_INTERVAL_NS;
        stream_log(d->s, 2, "JetStream schedule '%.*s' of stream '%.*s' ends at max_age; set Nats-TTL: never",
                   (int)d->subject.len, (const char *)d->subject.ptr, (int)d->s->config.name.len,
                   (const char *)d->s->config.name.ptr);
    }
    /* A subject holds one schedule, so a new one rolls up its predecessor. */
    return rollup.len > 0 || incoming_set_header(d, HEADER_ROLLUP, SLICE_LIT("sub")) ? VERDICT_PASS
                                                                                     : refuse_no_memory(d);
}

/* Returns true if the subject holds a message that is not a schedule. */
static bool holds_other_message(const struct incoming *d, slice subject)
{
    uint64_t seq;
    int64_t next;
    struct store_subject_state st = {0};
    const struct inflight_subject *on = d->batch == NULL ? NULL : inflight_find(d->batch, subject);
    if (on == NULL)
        on = inflight_find(&d->s->inflight, subject);
    if (on != NULL)
        return !on->schedule;
    struct store_msg last;
    slice pattern;
    if (d->s->schedules_scan &&
        store_load_last(d->s->store, subject, &last) == STORE_OK) /* The table is incomplete during a scan. */
        return !codec_headers_get_unchecked(last.hdr, header_name(HEADER_SCHEDULE), &pattern) ||
               pattern.len == 0;
    return store_subject_state(d->s->store, subject, &st) == STORE_OK && st.msgs > 0 &&
           (d->s->schedules == NULL || !schedule_table_find(d->s->schedules, subject, &seq, &next));
}

enum verdict rule_scheduler(struct incoming *d)
{
    slice next = header_value(&d->headers, HEADER_SCHEDULE_NEXT),
          subject = header_value(&d->headers, HEADER_SCHEDULER);
    if (next.len == 0)
        return subject.len == 0 ? VERDICT_PASS : refuse(d, JS_ERR_MESSAGE_SCHEDULES_SCHEDULER_INVALID);
    if (!slice_eq_str(next, "purge") || slice_eq(subject, d->subject) ||
        !codec_subject_is_destination(subject))
        return refuse(d, JS_ERR_MESSAGE_SCHEDULES_SCHEDULER_INVALID);
    if (!d->s->config.allow_msg_schedules)
        return refuse(d, JS_ERR_MESSAGE_SCHEDULES_DISABLED);
    return holds_other_message(d, subject) ? refuse(d, JS_ERR_MESSAGE_SCHEDULES_SCHEDULER_INVALID)
                                           : VERDICT_PASS;
}

/* ---- the table ---- */

struct reading {
    struct stream *s;
    int64_t now;
};

static void warn_kept(struct stream *s, slice subject, const char *what, const char *why, int64_t now)
{
    if (now < s->warn_again)
        return;
    s->warn_again = now + WARN_INTERVAL_NS;
    stream_log(s, 2, "JetStream schedule '%.*s' of stream '%.*s > %.*s' %s, and is kept: %s",
               (int)subject.len, (const char *)subject.ptr, (int)s->account.len, (const char *)s->account.ptr,
               (int)s->config.name.len, (const char *)s->config.name.ptr, what, why);
}

/* Reports a stored schedule that cannot be read, such as one whose zone this machine lacks, and returns when
 * to read it again. That time is not a whole second, which distinguishes it from a time at which a cron
 * pattern fires. */
static int64_t keep_unreadable(struct stream *s, const struct store_msg *m, enum js_error why, int64_t now)
{
    warn_kept(s, m->subject, "cannot be read", js_error_text(why), now);
    buf_free(&s->unreadable_subject);
    buf_slice(&s->unreadable_subject, m->subject);
    s->unreadable_seq = m->seq;
    return (stream_wall(s, now) + UNREADABLE_RETRY_NS) / NS_PER_S * NS_PER_S + 1;
}

static void read_message(void *ctx, const struct store_msg *m, struct schedule_message *out)
{
    const struct reading *r = ctx;
    struct headers h;
    struct js_time t;
    headers_read(&h, m->hdr);
    slice next = header_value(&h, HEADER_SCHEDULE_NEXT);
    *out = (struct schedule_message){.seq = m->seq, .subject = m->subject, .move_to = STORE_TIME_NONE};
    if (dead_copy_addressee(m->hdr).len > 0) /* A redriven message does not cancel its subject's schedule. */
        out->subject = SLICE_EMPTY;
    /* Without a record of its firings, a schedule skips the occurrences in the past. */
    const struct fact *f = facts_get(&r->s->facts, FACT_SCHEDULE, m->subject);
    int64_t from = f != NULL && f->as_of >= m->seq ? m->ts : stream_wall(r->s, r->now);
    enum js_error error = read_schedule(r->s, &h, m->ts, from, &out->next);
    if (error != JS_OK && header_value(&h, HEADER_SCHEDULE).len > 0)
        out->next = keep_unreadable(r->s, m, error, r->now);
    out->scheduler = header_value(&h, HEADER_SCHEDULER);
    out->purge = slice_eq_str(next, "purge");
    if (next.len > 0 && !out->purge && js_time_read(next, &t))
        out->move_to = js_time_ns(t);
}

slice stream_unreadable_schedule(const struct stream *s)
{
    uint64_t held;
    int64_t next;
    slice subject = buf_view(&s->unreadable_subject);
    bool still_stored = s->unreadable_seq != 0 && s->schedules != NULL &&
                        schedule_table_find(s->schedules, subject, &held, &next) && held == s->unreadable_seq;
    return s->leads && still_stored ? subject : SLICE_EMPTY;
}

bool schedule_is_needed(const struct stream *s, slice hdr)
{
    return s->config.allow_msg_schedules && msg_has_schedule(hdr);
}

bool schedule_may_be_needed(const struct stream *s, slice subject, uint64_t seq)
{
    uint64_t held;
    int64_t next;
    if (!s->config.allow_msg_schedules)
        return false;
    return s->schedules == NULL || s->schedules_scan ||
           (schedule_table_find(s->schedules, subject, &held, &next) && held == seq);
}

/* Sets the time of the next check for due schedules. An earlier planned time is kept, because clients that
 * keep storing schedules would otherwise postpone it for ever. */
void schedules_plan(struct stream *s, int64_t now)
{
    int64_t due, planned = s->schedule_at, earliest = stream_wall(s, now) + CHECK_INTERVAL_NS;
    s->schedule_at = STORE_TIME_NONE;
    if (s->schedules == NULL || s->schedules_scan || !schedule_table_due(s->schedules, &due))
        return;
    s->schedule_at = due < earliest ? earliest : due;
    if (planned != STORE_TIME_NONE && planned < s->schedule_at && due <= planned)
        s->schedule_at = planned;
}

void schedules_stored(struct stream *s, const struct store_msg *m, int64_t now)
{
    struct schedule_message said;
    struct reading r = {s, now};
    if (s->schedules == NULL || s->schedules_scan) /* The scan will reach this message too. */
        return;
    read_message(&r, m, &said);
    if (schedule_table_stored(s->schedules, &said) != STORE_OK)
        s->schedules_scan = s->schedules_invalid = true; /* schedules_fire builds the table again. */
    schedules_plan(s, now);
}

/* Makes a schedule of the table due at `at`, and clears its in-flight state. STORE_TIME_NONE removes it. */
static void reschedule(struct stream *s, slice subject, uint64_t seq, int64_t at)
{
    const struct schedule_message m = {
        .seq = seq, .subject = subject, .next = at, .move_to = STORE_TIME_NONE};
    (void)schedule_table_stored(s->schedules, &m); /* The schedule's entry exists, so nothing is allocated. */
}

/* ---- facts: what the schedule's own message does not show ---- */

/* A message from a catch-up ends no schedule: the catch-up includes the removals, and its messages may be
 * older than the current policy. */
slice schedule_ended_by(const struct incoming *d)
{
    bool ends = !d->entry->copied && d->s->policy.current.rollups &&
                slice_eq_str(header_value(&d->headers, HEADER_SCHEDULE_NEXT), "purge");
    return ends ? header_value(&d->headers, HEADER_SCHEDULER) : SLICE_EMPTY;
}

void schedules_follow(struct stream *s, const struct fact *f, bool exact)
{
    uint64_t seq;
    int64_t known, next = unzigzag(fact_number(f));
    if (s->schedules != NULL && !s->schedules_scan &&
        schedule_table_find(s->schedules, f->name, &seq, &known) && seq <= f->as_of &&
        (exact || next == STORE_TIME_NONE || next > known))
        reschedule(s, f->name, seq, next);
}

static bool note_next(struct incoming *d, slice subject, int64_t next)
{
    uint8_t room[UV_MAX_BYTES];
    const struct fact f = {FACT_SCHEDULE, subject, slice_make(room, put_uv(room, zigzag(next))), d->seq};
    if (d->replayed)
        schedules_follow(d->s, &f, true);
    return history_note(d, f.kind, f.name, f.value);
}

static bool cancels_schedule(const struct incoming *d)
{
    uint64_t seq;
    int64_t next;
    const struct stream *s = d->s;
    const struct fact *f = facts_get(&s->facts, FACT_SCHEDULE, d->subject);
    bool exists =
        (f != NULL && unzigzag(fact_number(f)) != STORE_TIME_NONE) ||
        (s->schedules != NULL && schedule_table_find(s->schedules, d->subject, &seq, &next) && seq < d->seq);
    return exists && !d->no_interest && dead_copy_addressee(d->hdr).len == 0;
}

bool schedules_note(struct incoming *d)
{
    const struct headers *h = &d->headers;
    slice pattern = header_value(h, HEADER_SCHEDULE), scheduler = header_value(h, HEADER_SCHEDULER);
    struct js_time t;
    int64_t due;
    if (!d->s->config.allow_msg_schedules)
        return true;
    /* A catch-up does not show how often the schedule has fired since, so no fact is recorded for it. */
    if (pattern.len > 0)
        return d->entry->copied || slice_starts(pattern, SLICE_LIT("@at ")) ||
               read_schedule(d->s, h, d->ts, d->ts, &due) != JS_OK || note_next(d, d->subject, due);
    if (scheduler.len > 0 && js_time_read(header_value(h, HEADER_SCHEDULE_NEXT), &t) &&
        !note_next(d, scheduler, js_time_ns(t)))
        return false;
    return slice_eq(scheduler, d->subject) || !cancels_schedule(d) ||
           note_next(d, d->subject, STORE_TIME_NONE);
}

bool schedule_fact_is_obsolete(void *stream, const struct fact *f)
{
    struct store_subject_state st;
    if (f->kind != FACT_SCHEDULE)
        return false;
    enum store_rc rc = store_subject_state(((struct stream *)stream)->store, f->name, &st);
    return rc == STORE_NOT_FOUND || (rc == STORE_OK && st.first > f->as_of);
}

/* ---- recovery ---- */

void schedules_read(struct stream *s, slice bytes)
{
    enum side_fault fault;
    if (!s->config.allow_msg_schedules || bytes.len == 0)
        return;
    s->schedules = schedule_table_new(s->options.hash_seed);
    if (schedule_table_read(s->schedules, bytes, &fault) == STORE_OK && fault != SIDE_GOOD)
        stream_log(s, 2, "Error decoding message scheduling state: %s",
                   fault == SIDE_VERSION ? "msg scheduling: encoded version not known" : "unexpected EOF");
}

bool schedules_write(const struct stream *s, struct byte_buf *out)
{
    struct store_state st;
    store_state(s->store, &st);
    /* The file must not cover messages that are not durable, because other messages may get their sequences
     * after a crash. */
    if (s->schedules == NULL || s->schedules_scan || stream_visible(s) < st.last)
        return false;
    schedule_table_encode(s->schedules, st.last, out);
    return true;
}

/* Starts a scan of the messages that the schedule table does not cover yet. Creates a missing table. */
static void begin_scan(struct stream *s)
{
    struct store_state st;
    if (s->schedules_invalid) {
        schedule_table_free(s->schedules);
        s->schedules = NULL;
    }
    s->schedules_invalid = s->schedules_stale = false;
    if (s->schedules == NULL)
        s->schedules = schedule_table_new(s->options.hash_seed);
    s->schedules_scan = true;
    uint64_t from = schedule_table_begin(s->schedules, s->store);
    store_state(s->store, &st);
    if (from > 0 && !s->ready && s->config.storage == STORE_FILE)
        stream_log(
            s, 2,
            "Message scheduling state is outdated; attempting to recover using linear scan (seq %" PRIu64
            " to %" PRIu64 ")",
            from, st.last);
}

enum store_rc schedules_recover(struct stream *s, int64_t now)
{
    struct reading r = {s, now};
    if (!s->config.allow_msg_schedules)
        return STORE_OK;
    if (!s->schedules_scan || s->schedules_invalid || s->schedules == NULL)
        begin_scan(s);
    enum store_rc rc = schedule_table_piece(s->schedules, s->store, SCAN_STEP, read_message, &r);
    s->schedules_scan = rc == STORE_MORE || rc == STORE_AGAIN;
    for (const struct fact *f = NULL; !s->schedules_scan && (f = facts_next(&s->facts, f)) != NULL;) {
        if (f->kind == FACT_SCHEDULE && f->as_of >= schedule_table_stamp(s->schedules))
            schedules_follow(s, f, false);
    }
    schedules_plan(s, now);
    return rc;
}

/* ---- firing ---- */

/* Copies the headers for a fired message, except those that only concern the storing of the original. */
static void copy_headers(struct codec_out *out, slice hdr, bool keeps_stamp)
{
    codec_headers_begin(out, 0, SLICE_EMPTY);
    for (size_t at = 0; at + 2 < hdr.len;) {
        const uint8_t *end = memchr(hdr.ptr + at, '\n', hdr.len - at);
        size_t len = end == NULL ? hdr.len - at : (size_t)(end - hdr.ptr) + 1 - at;
        slice line = slice_make(hdr.ptr + at, len);
        if (at > 0 && len > 2 && copy_action_for(COPY_SCHEDULE, line, NULL) == COPY_KEEP &&
            (keeps_stamp || !stamp_is_in_headers(line)))
            codec_out_put(out, line);
        at += len;
    }
}

static void add(struct codec_out *out, enum header name, slice value)
{
    if (value.len > 0)
        codec_headers_field_unchecked(out, header_name(name), value);
}

/* Formats a time as JSON does, and returns the text without its quotes. */
static slice time_text(uint8_t text[64], int64_t ns)
{
    struct codec_out out = codec_out_on(text, 64);
    struct codec_json_writer w = codec_json_writer_on(&out);
    js_time_write(&w, js_time_at(ns));
    return slice_make(text + 1, out.len - 2);
}

/* Writes the headers of the message that a schedule fires. `from` is the schedule itself, or the last message
 * on its source subject. */
static void write_headers(struct codec_out *out, const struct store_msg *schedule,
                          const struct store_msg *from, int64_t next)
{
    struct headers h;
    uint8_t text[64];
    headers_read(&h, schedule->hdr);
    out->len = 0;
    /* A message copied from the Nats-Schedule-Source subject gets another subject, and so loses its stamp. */
    copy_headers(out, from->hdr, from->seq == schedule->seq);
    add(out, HEADER_SCHEDULER, schedule->subject);
    add(out, HEADER_SCHEDULE_NEXT, next == STORE_TIME_NONE ? SLICE_LIT("purge") : time_text(text, next));
    add(out, HEADER_TTL, header_value(&h, HEADER_SCHEDULE_TTL));
    add(out, HEADER_ROLLUP, header_value(&h, HEADER_SCHEDULE_ROLLUP));
    codec_headers_end(out);
}

/* Copies the message into `buf`, so that it outlives further store calls. Returns false on allocation
 * failure. */
static bool copy_to_buffer(struct codec_out *buf, struct store_msg *m)
{
    buf->len = 0;
    codec_out_put(buf, m->subject);
    codec_out_put(buf, m->hdr);
    codec_out_put(buf, m->data);
    if (!codec_out_ok(buf))
        return false;
    m->subject.ptr = buf->ptr;
    m->hdr.ptr = buf->ptr + m->subject.len;
    m->data.ptr = m->hdr.ptr + m->hdr.len;
    return true;
}

/* Stores or proposes the message that a schedule makes. `next` is STORE_TIME_NONE for its last one. */
static enum store_rc make_message(struct stream *s, const struct store_msg *schedule, const struct headers *h,
                                  int64_t next, int64_t now)
{
    struct store_msg from;
    struct js_failure why = {0};
    slice source = header_value(h, HEADER_SCHEDULE_SOURCE);
    enum store_rc rc = source.len > 0 ? store_load_last(s->store, source, &from) : STORE_NOT_FOUND;
    if (rc != STORE_OK && rc != STORE_NOT_FOUND && rc != STORE_EOF)
        return rc;
    if (rc != STORE_OK)
        from = *schedule;
    write_headers(&s->copy_hdr, schedule, &from, next);
    out_set(&s->fired, from.data);
    if (!codec_out_ok(&s->fired) || !codec_out_ok(&s->copy_hdr))
        return STORE_NO_MEMORY;
    const struct stream_entry e = {.kind = STREAM_STORE,
                                   .sourced = true,
                                   .copy = COPY_SCHEDULE,
                                   .ts = stream_wall(s, now),
                                   .message = {.subject = header_value(h, HEADER_SCHEDULE_TARGET),
                                               .hdr = codec_out_slice(&s->copy_hdr),
                                               .data = codec_out_slice(&s->fired)},
                                   .why = &why};
    enum stream_applied came = stream_ingest(s, &e, now);
    if (came == STREAM_REFUSED) { /* A limit or the quota has refused the message, and may have room later. */
        warn_kept(s, schedule->subject, "could not fire", why.text, now);
        reschedule(s, schedule->subject, schedule->seq,
                   (stream_wall(s, now) + REFUSAL_RETRY_NS) / NS_PER_S * NS_PER_S);
    }
    return came == STREAM_LATER || came == STREAM_BROKEN ? STORE_WRITE_FAILED : STORE_OK;
}

/* Fires the schedule in message `seq`, which was due at `due`. */
static enum store_rc fire(struct stream *s, uint64_t seq, int64_t due, int64_t now)
{
    struct store_msg schedule;
    struct headers h;
    int64_t next = STORE_TIME_NONE;
    enum store_rc rc = store_load(s->store, seq, &schedule);
    if (rc != STORE_OK)
        return rc;
    if (!copy_to_buffer(&s->firing, &schedule))
        return STORE_NO_MEMORY;
    headers_read(&h, schedule.hdr);
    slice pattern = header_value(&h, HEADER_SCHEDULE);
    if (pattern.len == 0) /* A checkpoint file has listed a message that is no schedule. */
        return STORE_NOT_FOUND;
    bool once = slice_starts(pattern, SLICE_LIT("@at "));
    enum js_error error = read_schedule(s, &h, due, stream_wall(s, now), &next);
    if (error == JS_OK && seq == s->unreadable_seq)
        s->unreadable_seq = 0;
    bool was_unreadable = header_found(&h, HEADER_SCHEDULE_ZONE) && due % NS_PER_S != 0;
    if (error == JS_OK && !was_unreadable)
        return make_message(s, &schedule, &h, once ? STORE_TIME_NONE : next, now);
    reschedule(s, schedule.subject, seq, error == JS_OK ? next : keep_unreadable(s, &schedule, error, now));
    return STORE_OK;
}

static void fire_when_fetched(void *ctx, const struct js_failure *failure, uint64_t)
{
    struct stream *s = ctx;
    if (failure == NULL)
        s->schedule_at = STREAM_NOW;
}

/* Fires the next schedule that is due. STORE_EOF: none is. After a failure the schedule is still due. */
static enum store_rc fire_next(struct stream *s, int64_t now)
{
    slice subject;
    uint64_t seq;
    int64_t due, wall = stream_wall(s, now);
    if (!schedule_table_due(s->schedules, &due) || !schedule_table_fire(s->schedules, wall, &subject, &seq))
        return STORE_EOF;
    /* The schedule waits while a write on its subject is in flight. The fired message would follow that
     * write, and move or purge the schedule that replaces this one. */
    bool replaced = inflight_find(&s->inflight, subject) != NULL;
    if (replaced)
        reschedule(s, subject, seq, (wall / NS_PER_S + 1) * NS_PER_S);
    enum store_rc rc = replaced ? STORE_OK : fire(s, seq, due, now);
    if (rc == STORE_OK || rc == STORE_NOT_FOUND || rc == STORE_EOF)
        return STORE_OK;
    /* In a replicated stream, or after STORE_AGAIN, nothing was stored. So the table is unchanged, and
     * `subject` is still valid. */
    if (is_replicated(s) || rc == STORE_AGAIN)
        reschedule(s, subject, seq, due);
    else if (s->schedules != NULL)
        schedule_table_reset(s->schedules); /* No other schedule is in flight. */
    return rc;
}

/* Fires a bounded number of due schedules. Returns true when more may be due now. */
static bool fire_step(struct stream *s, size_t budget, int64_t now)
{
    enum store_rc rc = STORE_OK;
    for (size_t i = 0; i < budget / FIRE_COST && rc == STORE_OK && !s->rewound; i++)
        rc = fire_next(s, now);
    s->schedule_at =
        rc == STORE_EOF ? STORE_TIME_NONE : stream_wall(s, now) + (rc == STORE_OK ? 0 : FAILURE_RETRY_NS);
    if (rc == STORE_EOF)
        schedules_plan(s, now);
    if (rc == STORE_AGAIN)
        stream_when_ready(s, fire_when_fetched, s);
    return rc == STORE_OK;
}

bool schedules_fire(struct stream *s, size_t budget, int64_t now)
{
    if (s->rewound)
        return false;
    /* The table must be built first, for example because an update has just allowed schedules. */
    if (s->schedules_scan && s->ready)
        return schedules_recover(s, now) == STORE_MORE;
    if (s->schedules_stale) {
        schedule_table_removed_many(s->schedules, s->store);
        s->schedules_stale = false;
        schedules_plan(s, now);
    }
    if (s->schedule_at == STORE_TIME_NONE || s->schedule_at > stream_wall(s, now))
        return false;
    if (s->schedules == NULL || !s->leads) {
        s->schedule_at = STORE_TIME_NONE; /* stream_set_leader plans again */
        return false;
    }
    if (s->inflight.msgs < PROPOSED_MAX)
        return fire_step(s, budget, now);
    s->schedule_at = stream_wall(s, now) + PROPOSED_PAUSE;
    return false;
}
