/* Counts the messages that a limit of the stream has removed before the consumer had finished them.
 * problems.c reports them. A consumer with dead letters also logs them, at most once a minute, because it
 * promises that no job gets lost. */
#include "jetstream/consumer/consumer_private.h"

#include "jetstream/consumer/missed_undo.h"
#include "store/repair.h"

#define LOG_APART      (60 * NS_PER_SECOND)
#define NO_DEAD_LETTER "without a dead letter"

static bool has_limit_that_removes_messages(const struct stream_config *s)
{
    return s->max_age > 0 || s->allow_msg_ttl ||
           (s->discard == STORE_DISCARD_OLD && (s->max_msgs > 0 || s->max_bytes > 0));
}

/* MQTT's streams are left out, because they count lost messages for each session. */
static bool should_count_missed_messages(const struct consumer *c)
{
    const struct stream_config *s = c->stream->config;
    return (c->settings.dead_letter.len > 0 || (c->config.durable_name.len > 0 && !c->config.direct)) &&
           (has_limit_that_removes_messages(s) || s->max_msgs_per_subject > 0) &&
           !stream_kind_is_mqtt(stream_kind_of(s->name));
}

/* Returns true if the removal is a key-value bucket replacing a key's old value, which is by design. For a
 * bulk removal the subject is unknown, so this is assumed unless the bucket has a max_age. */
static bool is_replaced_value(const struct consumer *c)
{
    const struct stream_config *s = c->stream->config;
    struct store_subject_state on;
    if (stream_kind_of(s->name) != STREAM_KIND_KV || s->max_msgs_per_subject <= 0)
        return false;
    if (c->stream->removed_subject.len == 0 || !has_limit_that_removes_messages(s))
        return s->max_age <= 0;
    return store_subject_state(c->stream->store, c->stream->removed_subject, &on) == STORE_OK &&
           on.msgs >= (uint64_t)s->max_msgs_per_subject;
}

/* Adds the messages to the count of missed ones. `are_lost` is false if a client may still finish them.
 * Returns the level at which to log them, or 0 for no line. */
static int count(struct consumer *c, uint64_t messages, bool are_lost, int64_t now)
{
    struct missed *m = &c->missed;
    const bool warns = !is_replaced_value(c);
    m->count += warns ? messages : 0;
    enable_problem_scans(c);
    if (warns && are_lost)
        m->lost_at = now > 0 ? now : 1;
    if (c->settings.dead_letter.len == 0)
        return 0;
    m->without_letter += messages;
    if (now < m->log_at[warns])
        return 0;
    m->log_at[0] = m->log_at[warns] = now + LOG_APART;
    return warns ? 2 : 1;
}

static bool is_first_delivery_awaiting_ack(const struct consumer *c, uint64_t seq)
{
    return awaits_ack(c, seq) != NULL && redeliveries_of(c, seq) == 0 && !seq_queue_has(&c->again, seq) &&
           remark_on(c, REMARK_DELAYED, seq).a == 0;
}

static bool is_unfinished(const struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    if (e != NULL) /* A held or redriven message has a dead letter, and a removed one was counted. */
        return !consumer_is_held(e->b) && remark_on(c, REMARK_REDRIVEN, seq).a == 0 &&
               remark_on(c, REMARK_GONE, seq).a == 0;
    return (seq >= c->next && seq > state_of(c)->lasts_through) ||
           (keeps_interest(c) && redeliveries_of(c, seq) > 0);
}

/* Returns whether the removal counts as a missed message. A rollback may have undone it already. */
static bool is_removed_before_ack(const struct consumer *c, uint64_t seq)
{
    slice subject;
    return should_count_missed_messages(c) && is_unfinished(c, seq) &&
           (c->stream->lost_from == 0 || store_subject_at(c->stream->store, seq, &subject) != STORE_OK);
}

bool missed_count_includes_message(const struct consumer *c, uint64_t seq)
{
    return c->stream->evicted && is_removed_before_ack(c, seq) && !is_replaced_value(c);
}

void missed_subtract_restored(struct consumer *c, uint64_t messages)
{
    struct missed *m = &c->missed;
    const uint64_t first = store_trusted_first(c->stream->store);
    m->count -= messages < m->count ? messages : m->count;
    m->without_letter -= messages < m->without_letter ? messages : m->without_letter;
    if (first > 0 && m->through >= first)
        m->through = first - 1;
    if (m->count == 0)
        m->lost_at = 0;
}

void missed_count_removed_message(struct consumer *c, uint64_t seq, int64_t now)
{
    if (!is_removed_before_ack(c, seq))
        return;
    const uint64_t before = c->missed.count;
    if (seq > c->missed.through && seq < store_trusted_first(c->stream->store))
        c->missed.through = seq;
    int level = count(c, 1, keeps_interest(c) || !is_first_delivery_awaiting_ack(c, seq), now);
    if (seq >= c->next)
        undo_record_missed_messages(c, c->missed.count - before);
    if (level > 0)
        consumer_log(c, level,
                     "has lost message %llu to a limit of its stream, " NO_DEAD_LETTER " (%llu so far)",
                     (unsigned long long)seq, (unsigned long long)c->missed.without_letter);
}

/* The subjects of the removed messages are unknown, so at most the consumer's undelivered count is added.
 * Without filters, that count includes the messages that num_pending does not cover yet. */
void missed_count_before_first_sequence(struct consumer *c, int64_t now)
{
    if (!should_count_missed_messages(c))
        return;
    const uint64_t first = store_trusted_first(c->stream->store);
    const struct seqmap *pending = &state_of(c)->pending;
    for (const struct seqmap_entry *e = seqmap_after(pending, 0); e != NULL && e->key < first;
         e = seqmap_after(pending, e->key))
        missed_count_removed_message(c, e->key, now);
    const uint64_t from = c->next > c->missed.through ? c->next : c->missed.through + 1;
    const uint64_t backlog =
        c->ahead + (filter_of(c).count == 0 && first > c->counted ? first - c->counted : 0);
    uint64_t messages = from < first && !in_lasts(c) ? first - from : 0;
    messages = messages < backlog ? messages : backlog;
    if (messages == 0)
        return;
    c->missed.through = first - 1;
    const uint64_t before = c->missed.count;
    int level = count(c, messages, true, now);
    if (c->stream->evicted) /* Removals that a new leader finds are durable, and need no undo. */
        undo_record_missed_messages(c, c->missed.count - before);
    if (level > 0)
        consumer_log(c, level,
                     "had not read sequences %llu to %llu, which its stream has removed " NO_DEAD_LETTER,
                     (unsigned long long)from, (unsigned long long)first - 1);
}

/* Under interest or work queue retention, acks just before a crash can also explain missing messages. So they
 * count as missed only if nothing was delivered for max_age, and are reported as a problem only if nothing
 * was stored for that long either. */
void missed_count_expired_while_leaderless(struct consumer *c, int64_t now)
{
    const struct consumer_state *s = state_of(c);
    struct store_state st;
    const int64_t max_age = c->stream->config->max_age, expired = wall_of(c, now) - span(max_age);
    if (max_age <= 0 || (keeps_interest(c) && (s->delivered_at > expired || c->created > expired)))
        return;
    missed_count_before_first_sequence(c, now);
    store_state(c->stream->store, &st);
    if (keeps_interest(c) && st.last_ts > expired)
        c->missed.lost_at = 0;
}
