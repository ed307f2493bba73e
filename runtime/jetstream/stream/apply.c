/* Applies entries to a stream. Every change takes this path: validation, the write to the store, and then its
 * effects, such as rollups and the PubAck. */
#include "jetstream/stream/stream_private.h"

#include "base/duration.h"
#include "store/match_ends.h"
#include "store/sync_mode.h"
#include "codec/sink.h"
#include "jetstream/consumer/dead_copy.h"
#include "jetstream/stream/loops.h"
#include "jetstream/stream/replacement.h"
#include "jetstream/stream/republished.h"

#include <inttypes.h>
#include <midge/headers.h>
#include <midge/quote.h>
#include <midge/subject.h>
#include <stdio.h>

#define CLOCKS_AGREE_NS NS_PER_SECOND

uint64_t message_size(enum store_kind kind, slice subject, slice hdr, slice data)
{
    uint64_t bytes = (uint64_t)subject.len + hdr.len + data.len;
    return kind == STORE_MEMORY ? bytes + 16 : bytes + (hdr.len > 0 ? 34 : 30);
}

enum store_rc stream_last_of(struct stream *s, slice subject, uint64_t *last)
{
    struct store_subject_state st = {0};
    if (s->tier != NULL)
        return tiering_last_seq_of_subject(s, subject, false, last);
    if (codec_subject_has_wildcard(subject))
        return store_match_ends(s->store, subject, NULL, last);
    enum store_rc rc = store_subject_state(s->store, subject, &st);
    *last = rc == STORE_OK && st.msgs > 0 ? st.last : 0;
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

/* ---- replies ---- */

void reply_puback(const struct incoming *d, uint64_t seq, bool duplicate)
{
    struct stream *s = d->s;
    struct codec_out *out = &s->ack;
    char number[40];
    uint8_t digits[20];
    if (is_replicated(s) && !duplicate && fast_applied(d, seq))
        return;
    if (!s->leads || d->entry->message.reply.len == 0 ||
        (duplicate && mqtt_hooks.stream.republish_duplicate(d, seq)))
        return;
    out->len = 0;
    codec_out_put(out, codec_out_slice(&s->ack_head));
    codec_out_put(out, sink_digits(digits, seq));
    if (duplicate)
        codec_out_put(out, SLICE_LIT(",\"duplicate\": true"));
    if (d->total.len > 0 && d->entry->batch.len == 0) {
        codec_out_put(out, SLICE_LIT(",\"val\":\""));
        codec_out_put(out, d->total);
        codec_out_byte(out, '"');
    }
    if (d->entry->batch.len > 0) {
        codec_out_put(out, SLICE_LIT(",\"batch\":"));
        codec_quote(out, d->entry->batch);
        codec_out_put(out, slice_make(number, (size_t)snprintf(number, sizeof(number), ",\"count\":%" PRIu64,
                                                               d->entry->count)));
    }
    codec_out_byte(out, '}');
    /* Without a PubAck, a consumer would send its dead letter for ever. */
    if (!codec_out_ok(out) || (s->config.no_ack && dead_copy_hops(d->hdr) == 0))
        return;
    if (d->hdr.len > 0 && !is_replicated(s) && !store_syncs_each_commit(s->store) &&
        dead_copy_must_sync_before_ack(d->hdr))
        reply_when_synced(s, d->entry->message.reply, codec_out_slice(out));
    else
        send_puback_when_durable(s, d->entry->message.reply, codec_out_slice(out), seq);
}

/* ---- storing ---- */

/* Returns when the message's duplicate window begins by this server's clock. That is its timestamp, unless
 * the leader's clock differs. */
static int64_t window_start(const struct stream *s, const struct incoming *d)
{
    int64_t wall = stream_wall(s, d->now);
    return d->entry->recent && (d->ts < wall - CLOCKS_AGREE_NS || d->ts > wall + CLOCKS_AGREE_NS) ? wall
                                                                                                  : d->ts;
}

/* Allocates what `record_msg_id` needs for the message's ID. Returns false on allocation failure. */
static bool reserve_id(struct stream *s, const struct incoming *d)
{
    slice id = header_value(&d->headers, HEADER_MSG_ID);
    return id.len == 0 || ((id.len <= s->last_id.cap || s->last_id.grow(&s->last_id, id.len)) &&
                           (!keeps_id(s, d->hdr) || msg_ids_reserve(&s->ids)));
}

/* Adds the ID of a stored message to the duplicate window. Follows reserve_id. */
static void record_msg_id(struct stream *s, const struct incoming *d, uint64_t seq)
{
    slice id = header_value(&d->headers, HEADER_MSG_ID);
    out_set(&s->last_id, id);
    s->last_id_lost = false;
    if (id.len > 0 && keeps_id(s, d->hdr))
        (void)msg_ids_add(&s->ids, id, seq, window_start(s, d));
}

/* Logs a failed rollup. Returns an error only if memory or the disk has failed. */
static enum store_rc rollup_result(struct stream *s, enum store_rc rc)
{
    if (rc != STORE_OK)
        stream_log(s, 3, "Rollup failed: %s", store_rc_text(rc));
    return rc == STORE_NO_MEMORY || store_rc_is_io(rc) ? rc : STORE_OK;
}

/* Removes what is older than a message on its subject, or in the stream if `filter` is empty. */
static enum store_rc remove_older(struct stream *s, slice filter, uint64_t seq)
{
    return seq <= 1 ? STORE_OK : rollup_result(s, bulk_removal_roll_up(s, filter, seq));
}

static enum store_rc end_batch(struct stream *s)
{
    enum store_rc rc = rollup_result(s, bulk_removal_end_batch(s));
    return rc == STORE_OK && s->rewound ? STORE_WRITE_FAILED : rc;
}

/* Replaces the messages older than `seq`: now, or when the batch is complete. */
static enum store_rc replace(struct stream *s, const struct incoming *d, uint64_t seq, enum rollup rollup,
                             slice subject)
{
    /* A limit of one message per subject has already removed the previous message. */
    if (d->entry->batch.len == 0 && rollup == ROLLUP_SUBJECT && s->store->kind != STORE_FILE &&
        !is_replicated(s) && s->policy.current.limits.max_per_subject == 1 && !d->no_interest &&
        slice_eq(subject, d->subject))
        return STORE_OK;
    if (d->entry->batch.len > 0)
        return bulk_removal_after_batch(s, seq, rollup, subject);
    if (rollup == ROLLUP_NONE)
        return STORE_OK;
    bool is_expiry = header_found(&d->headers, HEADER_MARKER_REASON);
    s->on_request += !is_expiry;
    enum store_rc rc = remove_older(s, rollup == ROLLUP_SUBJECT ? subject : SLICE_EMPTY, seq);
    s->on_request -= !is_expiry;
    return rc;
}

/* Removes what the message replaces, and the schedule that it ends. After an error the message must not be
 * acknowledged: it has been rolled back, or the replica has to replay it. */
static enum store_rc roll_up(struct stream *s, const struct incoming *d, uint64_t seq)
{
    const struct stream_policy *policy = &s->policy.current;
    slice scheduler = schedule_ended_by(d);
    enum store_rc rc = STORE_OK;
    struct store_state st;
    if (d->rollup != ROLLUP_NONE || (d->entry->batch.len > 0 && policy->limits.max_per_subject > 0))
        rc = replace(s, d, seq, d->rollup, d->subject);
    if (rc == STORE_OK && scheduler.len > 0)
        rc = replace(s, d, seq, ROLLUP_SUBJECT, scheduler);
    if (rc == STORE_OK && d->entry->batch.len > 0 && !d->entry->more)
        rc = end_batch(s);
    if (rc == STORE_OK || is_replicated(s) || d->entry->more)
        return rc;
    recover_from_partial_write(s, seq - 1, rc, d->now);
    store_state(s->store, &st);
    /* A message that the rollback has kept was already durable, so it must not be refused. */
    return st.last < seq ? rc : STORE_OK;
}

/* Reserves the message's size in the account's quota. The store's later report of these bytes is not charged
 * again. */
static enum verdict reserve(struct stream *s, struct incoming *d)
{
    int64_t bytes = (int64_t)message_size(s->config.storage, d->subject, d->hdr, d->data);
    enum js_error error = d->admitted ? JS_OK : quota_reserve(d, bytes);
    if (error != JS_OK) {
        js_fail(d->why, error);
        return VERDICT_REFUSED;
    }
    s->reserved = d->admitted ? 0 : bytes;
    return VERDICT_PASS;
}

static void release_reserved_quota(struct stream *s)
{
    if (s->reserved != 0)
        s->options.quota.changed(s->options.quota.ctx, -s->reserved);
    s->reserved = 0;
}

static enum stream_applied reply_refusal(struct stream *s, const struct incoming *d)
{
    republished_note_refusal(d);
    if (!is_replicated(s) || !fast_applied(d, 0))
        reply_error(s, d->entry->message.reply, d->why, d->reveals_state ? reply_mark(s) : 0);
    return STREAM_REFUSED;
}

/* Returns true for a refusal by a limit, which is the same on all replicas. Any other error is a failure of
 * this replica. */
static bool is_limit(enum store_rc rc)
{
    return rc == STORE_MAX_MSGS || rc == STORE_MAX_BYTES || rc == STORE_MAX_PER_SUBJECT ||
           rc == STORE_TOO_LARGE;
}

static enum stream_applied handle_store_error(struct stream *s, const struct incoming *d, enum store_rc rc)
{
    release_reserved_quota(s);
    js_fail_text(d->why, JS_ERR_STREAM_STORE_FAILED, "%s", store_rc_text(rc));
    if (d->entry->why != NULL)
        *d->entry->why = *d->why;
    if (!is_limit(rc))
        stream_log(s, 3, "JetStream failed to store a msg on stream '%.*s': %s", (int)s->config.name.len,
                   (const char *)s->config.name.ptr, store_rc_text(rc));
    /* The other replicas store a committed message, so a refusal would be false. */
    if (is_limit(rc) || !is_replicated(s))
        reply_refusal(s, d);
    /* With messages in flight, owed_settle replies when the leadership ends. */
    else if (s->leads && s->inflight.msgs == 0)
        stream_reply_unavailable(s, &d->entry->message, true);
    return is_limit(rc) ? STREAM_REFUSED : STREAM_BROKEN;
}

/* A replica that refused a committed message for an allocation failure would differ from the others. */
static enum stream_applied refused_by_rule(struct stream *s, const struct incoming *d)
{
    bool own = is_replicated(s) && strcmp(d->why->text, store_rc_text(STORE_NO_MEMORY)) == 0;
    return own ? handle_store_error(s, d, STORE_NO_MEMORY) : reply_refusal(s, d);
}

static bool must_store_enforce_discard_new(const struct incoming *d)
{
    if (d->admitted)
        return d->entry->mirrored && !d->entry->copied && !is_replicated(d->s);
    return (d->entry->copy != COPY_MARKER && d->entry->copy != COPY_SCHEDULE) ||
           !replacement_adds_no_bytes(d);
}

static enum stream_applied append_incoming(struct stream *s, struct incoming *d, int64_t now, uint64_t *seq)
{
    if (reserve(s, d) != VERDICT_PASS || rule_ttl(d) != VERDICT_PASS) {
        release_reserved_quota(s);
        return refused_by_rule(s, d);
    }
    const bool defers_limits = must_end_schedule_before_limits(d);
    struct store_append a = {.seq = d->entry->mirrored ? d->entry->seq : 0,
                             .ts = d->ts,
                             .ttl_s = d->ttl,
                             .subject = d->subject,
                             .hdr = d->hdr,
                             .data = d->data,
                             .refuse_over_limit = must_store_enforce_discard_new(d),
                             .more = d->entry->more || d->entry->batch.len > 0 || defers_limits,
                             .rollup = header_found(&d->headers, HEADER_ROLLUP)};
    slice copy_to;
    uint64_t last = 0;
    bool copied = republish_to(s, d->subject, now, &copy_to) && dead_copy_addressee(d->hdr).len == 0 &&
                  (stream_last_of(s, d->subject, &last) == STORE_OK || s->tier != NULL);
    if (copied && !is_replicated(s))
        mqtt_hooks.stream.prepare_copy(d);
    enum store_rc rc = history_begin(d) ? store_append(s->store, &a, d->ts, seq) : STORE_NO_MEMORY;
    if (rc != STORE_OK) {
        history_abort(d);
        return handle_store_error(s, d, rc);
    }
    record_msg_id(s, d, *seq);
    expiry_stored(s, d->ttl, sooner(d->ts, stream_wall(s, now)));
    if (s->tier != NULL && is_replicated(s))
        registry_assume_stored(&s->consumer_registry, *seq - 1);
    if (!registry_stored(&s->consumer_registry, *seq, d->subject) &&
        s->config.retention == RETENTION_WORKQUEUE)
        unmatched_add_unconsumed_subject(&s->consumer_registry.unmatched, d->subject);
    schedules_stored(s, &(struct store_msg){*seq, d->ts, d->subject, d->hdr, d->data}, now);
    rc = roll_up(s, d, *seq);
    if (rc != STORE_OK)
        return handle_store_error(s, d, rc);
    if (defers_limits) {
        store_enforce_limits(s->store, d->subject);
        store_enforce_limits(s->store, SLICE_EMPTY);
    }
    /* True within an unfinished batch of an unreplicated stream. */
    bool is_revocable = d->entry->more && d->entry->as_stored;
    if (copied && !loop_ends_republish(s, &d->entry->message, now)) {
        const struct store_msg m = {*seq, d->ts, d->subject, d->hdr, d->data};
        const uint64_t mark = is_revocable ? REPLY_MARK_OPEN : reply_mark(s);
        if (!mqtt_copy_is_announced(d->hdr))
            republish(s, copy_to, &m, last, mark);
        else if (mqtt_hooks.stream.republish(d, copy_to, &m, last, mark))
            return STREAM_APPLIED;
    }
    reply_puback(d, *seq, false);
    return STREAM_APPLIED;
}

/* Handles a message in which no consumer is interested: it uses up a sequence but is not stored
 * (docs/spec/jetstream-semantics.md 1.5). */
static enum stream_applied skip_incoming(struct stream *s, struct incoming *d, uint64_t *seq)
{
    enum store_rc rc = history_begin(d) ? store_pass_over(s->store, d->ts) : STORE_NO_MEMORY;
    if (rc != STORE_OK) {
        history_abort(d);
        return handle_store_error(s, d, rc);
    }
    *seq = stream_last(s);
    record_msg_id(s, d, *seq);
    /* The schedule has fired even though its message is not stored. */
    if (header_found(&d->headers, HEADER_SCHEDULER))
        schedules_stored(s, &(struct store_msg){*seq, d->ts, d->subject, d->hdr, d->data}, d->now);
    rc = roll_up(s, d, *seq);
    if (rc != STORE_OK)
        return handle_store_error(s, d, rc);
    reply_puback(d, *seq, false);
    return STREAM_APPLIED;
}

/* ---- entries ---- */

bool incoming_is_unwanted(const struct incoming *d)
{
    struct stream *s = d->s;
    return s->config.retention == RETENTION_INTEREST && !stream_may_lack_consumers(s) &&
           !registry_has_interest(&s->consumer_registry, d->subject) && !schedule_is_needed(s, d->hdr);
}

/* Returns true if the message is to be skipped for lack of interest. The leader's decision is final. If the
 * last consumer of a kept message has been deleted since, the message is removed through the log like that
 * consumer's other messages. So is a message that precedes the start sequence of its consumers. */
static bool lacks_interest(const struct incoming *d)
{
    struct stream *s = d->s;
    const struct stream_decision *decision = &d->entry->decision;
    if (decision->made && (decision->no_interest || !s->leads))
        return decision->no_interest;
    bool none = incoming_is_unwanted(d);
    bool precedes_a_start = !none && s->config.retention == RETENTION_INTEREST &&
                            stream_last(s) + 1 < s->consumer_registry.latest_start;
    if ((none && decision->made) || precedes_a_start) {
        struct store_state st;
        store_state(s->store, &st);
        stream_settled(s, st.last + 1);
    }
    return none && !decision->made;
}

static enum stream_applied validate_and_store(struct incoming *d, int64_t now, uint64_t *seq)
{
    struct stream *s = d->s;
    switch (stream_validate(d)) {
    case VERDICT_PASS:
        d->checked = true;
        d->no_interest = lacks_interest(d);
        if (d->entry->trace_only)
            return STREAM_REFUSED; /* A trace-only message is validated but not stored. */
        return d->no_interest ? skip_incoming(s, d, seq) : append_incoming(s, d, now, seq);
    case VERDICT_DUPLICATE:
        *seq = d->duplicate_of;
        reply_puback(d, *seq, true);
        return STREAM_DUPLICATE;
    case VERDICT_LATER:
        return STREAM_LATER;
    case VERDICT_REFUSED:
        break;
    }
    return refused_by_rule(s, d);
}

static enum stream_applied apply_store(struct stream *s, const struct stream_entry *e, int64_t now,
                                       uint64_t *seq)
{
    struct js_failure why;
    struct incoming d = {.s = s,
                         .entry = e,
                         .now = now,
                         .ts = e->ts == STORE_TIME_NONE ? stream_wall(s, now) : e->ts,
                         .admitted = is_replicated(s) || e->mirrored || e->admitted,
                         .why = &why};
    why.error = JS_OK; /* `why` is about a kilobyte large, so it is not zeroed for each message. */
    why.text[0] = 0;
    if (!incoming_begin(&d) || !reserve_id(s, &d))
        return handle_store_error(s, &d, STORE_NO_MEMORY);
    if (e->copied)
        return append_incoming(s, &d, now, seq);
    if (is_replicated(s)) {
        inflight_resolved(&d);
        policy_expire_before(s, d.ts);
        d.total = counter_total(&d);
    }
    enum stream_applied came = validate_and_store(&d, now, seq);
    if (e->why != NULL && why.error != JS_OK)
        *e->why = why;
    if (came != STREAM_LATER)
        trace_outcome(&d);
    return came;
}

/* A tier's manifest is saved after the messages, so a crash can undo a rollup although later messages are
 * stored. */
static void repeat_rollup(struct stream *s, struct incoming *d, uint64_t seq)
{
    (void)rule_rollup(d);
    if (d->rollup != ROLLUP_NONE)
        /* remove_older logs a failure, and the older messages then stay. */
        (void)remove_older(s, d->rollup == ROLLUP_SUBJECT ? d->subject : SLICE_EMPTY, seq);
}

enum stream_applied stream_replay(struct stream *s, const struct stream_entry *e, uint64_t seq, bool finish)
{
    struct js_failure why;
    struct store_msg m;
    struct incoming d = {.s = s,
                         .entry = e,
                         .ts = e->ts,
                         .admitted = true,
                         .why = &why,
                         .seq = seq,
                         .replayed = true,
                         .no_interest = e->decision.no_interest};
    bool found = store_load(store_local(s->store), seq, &m) == STORE_OK, same = found && m.ts == e->ts;
    if (!incoming_begin(&d) || !reserve_id(s, &d))
        return STREAM_BROKEN;
    bool passes = rule_expected_last_id(&d) == VERDICT_PASS &&
                  (e->decision.no_interest || rule_ttl(&d) == VERDICT_PASS);
    if (!same && !passes)
        return STREAM_REFUSED;
    /* Without the leader's decision, a lost last ID may hide that this message was refused. */
    if (!same && found)
        return !e->decision.made && header_found(&d.headers, HEADER_EXPECTED_LAST_ID) ? STREAM_REFUSED
                                                                                      : STREAM_DUPLICATE;
    if (!history_begin(&d))
        return STREAM_BROKEN;
    record_msg_id(s, &d, seq);
    d.total = counter_total(&d);
    (void)fast_applied(&d, seq);
    if (!finish && s->tier != NULL)
        repeat_rollup(s, &d, seq);
    if (!finish)
        return STREAM_APPLIED;
    const bool defers_limits = must_end_schedule_before_limits(&d);
    if (e->batch.len == 0 && !defers_limits && stream_resume_policy(s) != STORE_OK)
        return STREAM_BROKEN;
    (void)rule_rollup(&d); /* sets d.rollup, and refuses nothing that was admitted */
    return roll_up(s, &d, seq) == STORE_OK && (!defers_limits || stream_resume_policy(s) == STORE_OK)
               ? STREAM_APPLIED
               : STREAM_BROKEN;
}

static enum stream_applied applied_from_store_rc(enum store_rc rc)
{
    bool refused_alike = is_limit(rc) || rc == STORE_NOT_FOUND || rc == STORE_EOF;
    return rc == STORE_OK ? STREAM_APPLIED : refused_alike ? STREAM_REFUSED : STREAM_BROKEN;
}

/* With delete markers, the stream removes expired messages by entries of its own. */
static enum store_rc apply_removal(struct stream *s, const struct stream_entry *e, uint64_t *count)
{
    bool removed = false, is_expiry = e->sourced && s->policy.current.limits.marker_ttl_ns > 0;
    s->on_request += !is_expiry;
    enum store_rc rc = e->kind == STREAM_PURGE
                           ? store_purge(s->store, e->message.subject, e->seq, e->count, count)
                           : remove_one(s, e->seq, e->erase, e->why, &removed);
    s->on_request -= !is_expiry;
    if (e->kind == STREAM_REMOVE) {
        *count = removed;
        /* This applies even if the message was not removed. */
        registry_forget_leaving(&s->consumer_registry, e->seq);
    }
    return rc;
}

enum stream_applied stream_apply(struct stream *s, const struct stream_entry *e, int64_t now, uint64_t *seq)
{
    uint64_t number;
    if (seq == NULL)
        seq = &number;
    bool is_free = s->removal == NULL || e->kind == STREAM_REMOVE || stream_finish_removal(s) == STORE_OK;
    if (!(stream_roll_back(s, now) && is_free) && e->kind != STREAM_REMOVE) {
        struct js_failure why = {0};
        return handle_store_error(s, &(struct incoming){.s = s, .entry = e, .why = &why}, STORE_WRITE_FAILED);
    }
    switch (e->kind) {
    case STREAM_STORE:
        return apply_store(s, e, now, seq);
    case STREAM_SKIP:
        s->history.deferrable = 0; /* Recovery does not search beyond a long gap. */
        return applied_from_store_rc(history_log_prepare(s)
                                         ? store_skip(s->store, e->seq, e->count, stream_wall(s, now))
                                         : STORE_NO_MEMORY);
    case STREAM_FACT:
        return applied_from_store_rc(stream_apply_fact(s, e->message.data, stream_last(s)));
    case STREAM_REMOVE:
    case STREAM_PURGE:
        return applied_from_store_rc(apply_removal(s, e, seq));
    }
    return STREAM_REFUSED;
}

bool stream_submit(struct stream *s, const struct stream_entry *e, int64_t now)
{
    struct incoming d = {.s = s, .entry = e, .now = now, .ts = stream_wall(s, now)};
    if (!is_replicated(s))
        stream_apply(s, e, now, NULL);
    else if (e->kind == STREAM_STORE)
        return incoming_begin(&d) && propose_message(&d, e);
    else
        return s->options.log.propose(s->options.log.ctx, e);
    return true;
}
