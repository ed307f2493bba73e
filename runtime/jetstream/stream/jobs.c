#include "jetstream/stream/stream_private.h"

#include "base/turn_work.h"
#include "store/msg_ttl.h"

#define PASS_STEP 256 /* The most messages that one step of a scan examines. */
/* Each scan rereads all messages older than max_age, so the pause between scans grows with their number. */
#define REST_MIN     (200 * (NS_PER_SECOND / 1000))
#define REST_PER_JOB (20 * (NS_PER_SECOND / 1000000))

static bool may_have_unknown_consumers(const struct stream *s)
{
    const struct consumer_registry *m = &s->consumer_registry;
    return s->ended || !s->jobs.knows_consumers || s->policy.uninformed || m->migrating ||
           m->unopened[0] != '\0' || absent_awaits_assignments(s);
}

static uint64_t first_seq_unread_by_consumer(const struct stream *s, const struct stream_consumer *c)
{
    const struct consumer_state *state = c->ops->state(c->consumer);
    uint64_t trusted = epochs_trusted_through(&s->view.epochs, c->config, state);
    return (trusted < state->delivered.stream ? trusted : state->delivered.stream) + 1;
}

uint64_t jobs_first_seq_to_keep(void *stream)
{
    const struct stream *s = stream;
    uint64_t from = UINT64_MAX;
    if (!s->jobs.are_spared)
        return from;
    if (may_have_unknown_consumers(s))
        return 1;
    for (const struct stream_consumer *c = s->consumer_registry.with_dead_letters; c != NULL;
         c = c->next_with_dead_letters) {
        const struct seqmap_entry *pending = seqmap_after(&c->ops->state(c->consumer)->pending, 0);
        uint64_t first = first_seq_unread_by_consumer(s, c);
        first = pending != NULL && pending->key < first ? pending->key : first;
        from = c->spares_jobs && first < from ? first : from;
    }
    return from;
}

static bool has_overdue_message(const struct stream *s, int64_t now)
{
    struct store_state st;
    int64_t age = s->policy.current.limits.max_age_ns;
    if (!s->jobs.are_spared || age <= 0)
        return false;
    store_state(s->store, &st);
    return st.msgs > 0 && time_after(st.first_ts, age) <= stream_wall(s, now);
}

/* ---- the start ---- */

void jobs_run_initial_expiry(struct stream *s, int64_t now)
{
    const struct stream_sink *sink = &s->options.sink;
    if (s->jobs.knows_consumers || (sink->knows_consumers != NULL && !sink->knows_consumers(sink->ctx)))
        return;
    s->jobs.knows_consumers = true;
    if (is_replicated(s) || !has_overdue_message(s, now) || s->policy.current.limits.marker_ttl_ns > 0 ||
        !stream_may_expire(s))
        return;
    TURN_EXEMPT(); /* All at once, so that no client gets a message that has already expired. */
    if (store_expire(s->store, stream_wall(s, now), STORE_AT_ONCE, &s->expire_at) != STORE_OK)
        s->expire_at = stream_wall(s, now);
}

bool jobs_must_expire_after_open(const struct stream *s, int64_t now)
{
    return !s->jobs.knows_consumers && !is_replicated(s) && has_overdue_message(s, now);
}

/* ---- scans of overdue messages ---- */

struct unread_search {
    const struct stream *stream;
    uint64_t seq;
};

static bool consumer_does_not_need_message(void *ctx, void *who)
{
    const struct unread_search *search = ctx;
    const struct stream_consumer *c = who;
    return !c->spares_jobs || search->seq < first_seq_unread_by_consumer(search->stream, c);
}

/* Returns whether max_age must keep the message, because a consumer may still make it a dead letter. Once
 * that letter is stored, the message may expire, even if stop_key makes it block later messages of its key.
 */
static bool must_keep_for_dead_letter(const struct stream *s, const struct store_msg *m)
{
    for (const struct stream_consumer *c = s->consumer_registry.with_dead_letters; c != NULL;
         c = c->next_with_dead_letters) {
        const struct consumer_state *state = c->ops->state(c->consumer);
        const struct seqmap_entry *e = c->spares_jobs ? seqmap_get(&state->pending, m->seq) : NULL;
        if (e != NULL && (e->b != CONSUMER_HELD || !c->stops_keys ||
                          remarks_get(&state->remarks, REMARK_REASON, m->seq).text.len > 0))
            return true;
    }
    return !filter_index_each(s->consumer_registry.filters, m->subject, consumer_does_not_need_message,
                              &(struct unread_search){s, m->seq});
}

bool stream_msg_awaits_dead_letter(const struct stream *s, const struct store_msg *m)
{
    return s->jobs.are_spared && must_keep_for_dead_letter(s, m);
}

static bool may_scan_messages_past_max_age(const struct stream *s)
{
    return s->leads && s->jobs.are_spared && s->policy.current.limits.max_age_ns > 0 &&
           !s->policy.suspended && !s->rewound && !may_have_unknown_consumers(s);
}

void jobs_begin_overdue_scan(struct stream *s, int64_t now)
{
    struct stream_jobs *j = &s->jobs;
    if (j->pass_at != 0 || now < j->rest_until || !may_scan_messages_past_max_age(s) ||
        !has_overdue_message(s, now))
        return;
    uint64_t from = jobs_first_seq_to_keep(s);
    j->pass_at = from != UINT64_MAX ? from : 0;
    j->counting = (struct overdue_jobs){0};
    if (j->pass_at == 0)
        j->overdue = j->counting;
    else
        stream_wake(s, STREAM_NOW);
}

bool jobs_continue_overdue_scan(struct stream *s, size_t, int64_t now)
{
    struct stream_jobs *j = &s->jobs;
    const struct store_limits *limits = &s->policy.current.limits;
    struct store_msg m[PASS_STEP];
    size_t count = 0, at = 0;
    if (j->pass_at == 0 || !may_scan_messages_past_max_age(s) || !stream_may_expire(s)) {
        j->pass_at = 0;
        return false;
    }
    enum store_rc rc = store_batch(s->store, STORE_ALL, j->pass_at, m, PASS_STEP, &count, &j->pass_at);
    for (; at < count && time_after(m[at].ts, limits->max_age_ns) <= stream_wall(s, now); at++) {
        if (msg_outlives_max_age(m[at].hdr, limits->allow_ttl, limits->marker_ttl_ns > 0))
            continue;
        if (!must_keep_for_dead_letter(s, &m[at]))
            on_expired(s, &m[at], STORE_EXPIRED_AGE, limits->marker_ttl_ns > 0);
        else if (j->counting.count++ == 0)
            j->counting = (struct overdue_jobs){1, m[at].seq, time_after(m[at].ts, limits->max_age_ns)};
    }
    expiry_remove_queued_messages(s, now);
    /* After STORE_AGAIN the scan continues once the block is loaded. A read error ends this scan. */
    if (at == count && (rc == STORE_OK || rc == STORE_AGAIN))
        return rc == STORE_OK;
    j->pass_at = 0;
    j->overdue = j->counting;
    j->rest_until = now + REST_MIN + (int64_t)j->overdue.count * REST_PER_JOB;
    return false;
}

struct overdue_jobs stream_overdue_jobs(const struct stream *s)
{
    struct store_state st;
    store_state(s->store, &st);
    return may_scan_messages_past_max_age(s) && st.first <= s->jobs.overdue.first ? s->jobs.overdue
                                                                                  : (struct overdue_jobs){0};
}
