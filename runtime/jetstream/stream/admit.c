/* The table of rules by which a stream accepts a message (docs/spec/jetstream-semantics.md 1.4 and 1.6).
 *
 * A message is *direct* if it is stored at once. It is *staged* if it goes through the log or is part of a
 * batch, and the rules then also count the messages in flight. */
#include "jetstream/stream/replacement.h"
#include "jetstream/stream/stream_private.h"

#include "store/msg_ttl.h"

static enum verdict admit_ttl(struct incoming *d)
{
    if (msg_ttl_parse(header_value(&d->headers, HEADER_TTL)) != MSG_TTL_INVALID)
        return VERDICT_PASS;
    return refuse(d, d->s->config.allow_msg_ttl ? JS_ERR_MESSAGE_TTL_INVALID : JS_ERR_MESSAGE_TTL_DISABLED);
}

static enum verdict admit_id(struct incoming *d)
{
    slice id = header_value(&d->headers, HEADER_MSG_ID);
    if (id.len == 0)
        return VERDICT_PASS;
    if (inflight_has_id(d->batch, id))
        return refuse(d, JS_ERR_ATOMIC_PUBLISH_CONTAINS_DUPLICATE_MESSAGE);
    if (keeps_id(d->s, d->hdr) && inflight_has_id(&d->s->inflight, id))
        return refuse(d, JS_ERR_STREAM_DUPLICATE_MESSAGE_CONFLICT);
    return rule_duplicate(d);
}

static enum verdict admit_last_id(struct incoming *d)
{
    return d->s->options.log.decides ? rule_expected_last_id(d) : VERDICT_PASS;
}

static enum verdict admit_last_seq(struct incoming *d)
{
    uint64_t want;
    struct store_state st;
    if (!header_number(&d->headers, HEADER_EXPECTED_LAST_SEQ, &want))
        return VERDICT_PASS;
    store_state(d->s->store, &st);
    uint64_t last = st.last + d->s->inflight.msgs + d->batch->msgs;
    if (want != last)
        return refuse_sequence(d, HEADER_EXPECTED_LAST_SEQ, last);
    return d->batch->msgs > 0 ? refuse(d, JS_ERR_STREAM_WRONG_LAST_SEQUENCE_CONSTANT) : VERDICT_PASS;
}

/* A subject that is being written to or rolled up has no last sequence that could be expected. Within an
 * atomic batch, a wildcard refers to the stream before the batch, so each message may repeat it. */
static enum verdict admit_subject_seq(struct incoming *d)
{
    uint64_t want;
    slice other = header_value(&d->headers, HEADER_EXPECTED_SUBJECT),
          subject = other.len > 0 ? other : d->subject;
    if (header_number(&d->headers, HEADER_EXPECTED_SUBJECT_SEQ, &want) &&
        (inflight_find(d->batch, subject) != NULL || inflight_matches(&d->s->inflight, subject) ||
         (want > 0 && d->s->inflight.rollups > 0)))
        return refuse(d, JS_ERR_STREAM_WRONG_LAST_SEQUENCE_CONSTANT);
    return rule_expected_subject_seq(d);
}

static enum verdict admit_rollup(struct incoming *d)
{
    enum verdict v = rule_rollup(d);
    if (v != VERDICT_PASS)
        return v;
    if (d->rollup == ROLLUP_SUBJECT && inflight_find(d->batch, d->subject) != NULL)
        return refuse_text(d, JS_ERR_STREAM_ROLLUP_FAILED, "batch rollup sub invalid");
    if (d->rollup == ROLLUP_ALL && d->batch->msgs > 0)
        return refuse_text(d, JS_ERR_STREAM_ROLLUP_FAILED, "batch rollup all invalid");
    return VERDICT_PASS;
}

static uint64_t count_in_flight(const struct inflight *f, slice subject)
{
    const struct inflight_subject *s = inflight_find(f, subject);
    return s == NULL ? 0 : s->msgs;
}

/* Returns true if a message that exceeds a limit should wait, because messages in flight may free room
 * through max_msgs_per_subject. A message of a fast batch cannot wait: the batch has already counted it. */
static bool should_wait_for_room(const struct incoming *d)
{
    char text[FAST_REPLY_MAX];
    struct fast_position place;
    return d->s->config.max_msgs_per_subject > 0 && d->s->inflight.msgs > 0 && !d->entry->sourced &&
           !d->entry->mirrored && !fast_position_read(&d->entry->message, text, &place);
}

/* Refuses a message that exceeds a limit with discard new. */
static enum verdict admit_limits(struct incoming *d)
{
    const struct stream_config *c = &d->s->config;
    struct store_state st;
    struct store_subject_state on = {0};
    enum store_rc rc = STORE_OK;
    const struct copy_limits copy = copy_limits_of(d->entry->copy);
    if (c->discard != STORE_DISCARD_NEW && !copy.never_evicts)
        return VERDICT_PASS;
    store_state(d->s->store, &st);
    const struct consumer_registry *r = &d->s->consumer_registry;
    /* The comparison guards against underflow: a store that has failed reports no messages. */
    if (r->leaving.count <= st.msgs && r->leaving_bytes <= st.bytes) {
        st.msgs -= r->leaving.count;
        st.bytes -= r->leaving_bytes;
    }
    uint64_t msgs = st.msgs + d->s->inflight.growth.msgs + d->batch->msgs + 1;
    uint64_t bytes = st.bytes + d->s->inflight.growth.bytes + d->batch->bytes +
                     message_size(c->storage, d->subject, d->hdr, d->data);
    if (c->max_bytes > 0 && bytes > (uint64_t)c->max_bytes && !replacement_adds_no_bytes(d))
        rc = STORE_MAX_BYTES;
    if (c->max_msgs > 0 && msgs > (uint64_t)c->max_msgs && !replacement_keeps_message_count(d))
        rc = STORE_MAX_MSGS;
    if (rc != STORE_OK && should_wait_for_room(d))
        return VERDICT_LATER;
    if (rc == STORE_OK && (c->discard_new_per_subject || copy.never_evicts) && c->max_msgs_per_subject > 0 &&
        header_value(&d->headers, HEADER_ROLLUP).len == 0) {
        /* store_subject_state may set the count even if it fails to read the first or last message. */
        const enum store_rc read = store_subject_state(d->s->store, d->subject, &on);
        if (read != STORE_OK && read != STORE_NOT_FOUND && on.msgs == 0)
            return read == STORE_AGAIN ? VERDICT_LATER
                                       : refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(read));
        msgs = on.msgs + count_in_flight(&d->s->inflight, d->subject) +
               count_in_flight(d->batch, d->subject) + 1;
        uint64_t most = (uint64_t)c->max_msgs_per_subject;
        rc = msgs > most && msgs > most + retention_leaving_on(d->s, d->subject) ? STORE_MAX_PER_SUBJECT
                                                                                 : STORE_OK;
    }
    if (rc == STORE_OK ||
        (d->batch->msgs == 0 && !header_found(&d->headers, HEADER_BATCH_ID) && policy_skips(d)))
        return VERDICT_PASS; /* A message without interest takes no room. */
    return refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(rc));
}

/* A trace-only message is never appended, so the account's and the stream's limits are checked here. */
static enum verdict check_limits_for_trace_only_message(struct incoming *d)
{
    if (!d->entry->trace_only || policy_skips(d))
        return VERDICT_PASS;
    enum verdict v = admit_quota(d, message_size(d->s->config.storage, d->subject, d->hdr, d->data));
    return v == VERDICT_PASS ? admit_limits(d) : v;
}

/* Repeats the checks of size and quota for a message that a counter or a schedule has enlarged. */
static enum verdict recheck_limits_if_message_grew(struct incoming *d)
{
    const struct stream_message *m = &d->entry->message;
    if (d->hdr.len + d->data.len <= m->hdr.len + m->data.len)
        return VERDICT_PASS;
    enum verdict v = rule_record_size(d);
    return v == VERDICT_PASS ? batch_check_first(d) : v;
}

/* A message that is committed without a sequence left for it would fail on every replica. */
static enum verdict admit_sequence(struct incoming *d)
{
    struct store_state st;
    store_state(d->s->store, &st);
    if (st.last + d->s->inflight.msgs + d->batch->msgs < STORE_SEQUENCE_MAX)
        return VERDICT_PASS;
    return refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(STORE_INVALID));
}

enum {
    DIRECT = 1,
    STAGED = 2,
    BOTH = DIRECT | STAGED,
    APPLIED = 4, /* also when an admitted message is stored, on every replica */
    HEADERS = 8, /* only for a message with headers */
    CLIENTS = 16 /* not for a message from a source, a schedule or the stream itself */
};

/* The admission checks in order, for messages that are stored directly and for staged ones. The client gets
 * the first refusal, so a check has two rows if the Go server orders it differently on the two paths.
 * tests/programs/test_recipes.py requires a comment on any other row that is for one path only. */
static const struct rule {
    enum verdict (*check)(struct incoming *);
    int when;
} rules[] = {
    {rule_record_size, BOTH},
    {rule_sealed, DIRECT}, /* batch_check_first checks this for a staged message. */
    {rule_size, DIRECT},   /* batch_check_first checks this for a staged message. */
    {rule_header_size, BOTH | HEADERS},
    {rule_increment, BOTH | HEADERS},
    {rule_expected_stream, BOTH | HEADERS},
    {rule_ttl_allowed, BOTH | HEADERS | CLIENTS},
    {admit_ttl, STAGED | HEADERS | CLIENTS}, /* direct: rule_ttl, just before the append */
    /* Duplicates come before expected sequences: a retried publish expects a sequence that is outdated. */
    {admit_id, BOTH | HEADERS},
    {refuse_if_store_is_behind_tier, BOTH},
    {rule_no_source, STAGED | HEADERS | CLIENTS},
    {rule_counter, STAGED},
    {admit_last_seq, STAGED | HEADERS},
    {admit_subject_seq, BOTH | HEADERS},
    {admit_last_seq, DIRECT | HEADERS},
    {rule_schedule, BOTH | HEADERS | CLIENTS},
    {rule_scheduler, BOTH | HEADERS | CLIENTS},
    {rule_no_source, DIRECT | HEADERS | CLIENTS},
    {rule_expected_last_id, DIRECT | APPLIED | HEADERS}, /* staged: admit_last_id */
    {admit_rollup, BOTH | APPLIED | HEADERS},
    /* Checked again, because a counter or schedule changes the headers; direct: rule_size */
    {rule_header_size, STAGED | HEADERS},
    {recheck_limits_if_message_grew,
     STAGED | HEADERS},                /* DIRECT: rule_size, and the append reserves the quota */
    {admit_sequence, STAGED},          /* direct: the store checks it */
    {admit_limits, STAGED},            /* direct: the store checks them */
    {admit_last_id, STAGED | HEADERS}, /* direct: rule_expected_last_id */
    {rule_counter, DIRECT},
    {rule_size, DIRECT},                           /* again, for a counter's new body */
    {rule_server_room, DIRECT},                    /* staged: admit_quota */
    {check_limits_for_trace_only_message, DIRECT}, /* admit_limits checks a STAGED message. */
};

static const struct inflight no_batch;

/* Returns the first verdict other than VERDICT_PASS, if there is one. */
__attribute__((always_inline)) static inline enum verdict check(struct incoming *d, int path,
                                                                const struct inflight *batch)
{
    int skipped = (d->entry->sourced ? CLIENTS : 0) | (d->hdr.len == 0 ? HEADERS : 0);
    enum verdict v = VERDICT_PASS;
    d->batch = batch;
    /* Unrolled, the rows are constants. The loop took a twelfth of the instructions of a small publish. */
#pragma GCC unroll 32
    for (size_t i = 0; i < countof(rules); i++) {
        if ((rules[i].when & (path | skipped)) == path && (v = rules[i].check(d)) != VERDICT_PASS)
            break;
    }
    d->batch = NULL;
    return v;
}

enum verdict stream_validate(struct incoming *d)
{
    return d->admitted ? check(d, APPLIED, &no_batch) : check(d, DIRECT, &no_batch);
}

enum verdict stream_admit(struct incoming *d)
{
    return check(d, STAGED, &no_batch);
}

enum verdict stream_admit_with(struct incoming *d, struct inflight *batch)
{
    enum verdict v = check(d, STAGED, batch);
    if (v != VERDICT_PASS)
        return v;
    const struct inflight_message m = {.subject = d->subject,
                                       .id = header_value(&d->headers, HEADER_MSG_ID),
                                       .bytes =
                                           message_size(d->s->config.storage, d->subject, d->hdr, d->data),
                                       .schedule = header_value(&d->headers, HEADER_SCHEDULE).len > 0,
                                       .keep = d->s->config.allow_msg_counter,
                                       .hdr = d->hdr,
                                       .data = d->data};
    return inflight_add(batch, &m)
               ? VERDICT_PASS
               : refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(STORE_NO_MEMORY));
}

enum js_error quota_reserve(const struct incoming *d, int64_t bytes)
{
    const struct stream_options *o = &d->s->options;
    if (o->overdraw != NULL && d->entry != NULL &&
        slice_starts(d->entry->message.reply, SLICE_LIT(STREAM_OVERDRAFT_REPLY)) &&
        o->overdraw(o->quota.ctx, bytes))
        return JS_OK;
    enum js_error error = o->quota.reserve(o->quota.ctx, bytes);
    if (error == JS_OK && d->s->mqtt.drain_ceiling != 0)
        mqtt_hooks.stream.note_room(d->s);
    if (error != JS_ERR_ACCOUNT_RESOURCES_EXCEEDED ||
        !(mqtt_hooks.stream.may_exceed_limit(d) || replacement_adds_no_bytes(d)))
        return error;
    o->quota.changed(o->quota.ctx, bytes);
    return JS_OK;
}

enum verdict admit_quota(struct incoming *d, uint64_t bytes)
{
    const struct stream_quota *q = &d->s->options.quota;
    int64_t needed = (int64_t)(bytes + d->s->inflight.growth.bytes);
    enum verdict v = rule_server_room(d);
    if (v != VERDICT_PASS)
        return v;
    enum js_error error = quota_reserve(d, needed);
    if (error != JS_OK && d->entry != NULL && !header_found(&d->headers, HEADER_BATCH_ID) &&
        should_wait_for_room(d))
        return VERDICT_LATER;
    if (error != JS_OK)
        return refuse(d, error);
    q->changed(q->ctx, -needed);
    return VERDICT_PASS;
}

enum verdict batch_check_first(struct incoming *d)
{
    enum verdict v = rule_sealed(d);
    if (v == VERDICT_PASS)
        v = admit_quota(d, message_size(d->s->config.storage, d->subject, d->hdr, d->data));
    return v == VERDICT_PASS ? rule_size(d) : v;
}

enum verdict admit_mirrored(struct incoming *d)
{
    enum verdict v = incoming_begin(d) ? batch_check_first(d) : refuse_no_memory(d);
    if (v == VERDICT_PASS)
        v = rule_record_size(d);
    if (v != VERDICT_PASS || !is_replicated(d->s)) /* With one replica, the store checks the limits. */
        return v;
    d->batch = &no_batch;
    v = admit_limits(d);
    d->batch = NULL;
    return v;
}
