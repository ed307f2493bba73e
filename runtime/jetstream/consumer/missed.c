/* Counts the messages that a stream limit removed before the consumer finished them. problems.c reports them.
 * A consumer with midge.dead_letter also logs them, at most once a minute, because its user expects to lose
 * no message. */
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

/* Adds `messages` to the count of missed messages. `are_lost` is false if a client may still ack them.
 * Returns the level at which to log them, or 0 to log nothing. */
static int add_missed_messages(struct consumer *c, uint64_t messages, bool are_lost, int64_t now)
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
    if (e != NULL) /* Skip messages with a dead letter, and those counted already (REMARK_GONE). */
        return !consumer_is_held(e->b) && remark_on(c, REMARK_REDRIVEN, seq).a == 0 &&
               remark_on(c, REMARK_GONE, seq).a == 0;
    return (seq >= c->next && seq > state_of(c)->lasts_through) ||
           (keeps_interest(c) && redeliveries_of(c, seq) > 0);
}

/* Returns whether the message was removed before the consumer finished it, and no rollback has restored it.
 */
static bool counts_as_missed(const struct consumer *c, uint64_t seq)
{
    slice subject;
    return should_count_missed_messages(c) && is_unfinished(c, seq) &&
           (c->stream->lost_from == 0 || store_subject_at(c->stream->store, seq, &subject) != STORE_OK);
}

bool missed_is_removal_counted(const struct consumer *c, uint64_t seq)
{
    return c->stream->evicted && counts_as_missed(c, seq) && !is_replaced_value(c);
}

void missed_uncount_restored_messages(struct consumer *c, uint64_t messages)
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

void missed_add_removed_message(struct consumer *c, uint64_t seq, int64_t now)
{
    if (!counts_as_missed(c, seq))
        return;
    const uint64_t before = c->missed.count;
    if (seq > c->missed.through && seq < store_trusted_first(c->stream->store))
        c->missed.through = seq;
    int level = add_missed_messages(c, 1, keeps_interest(c) || !is_first_delivery_awaiting_ack(c, seq), now);
    if (seq >= c->next)
        undo_record_missed_messages(c, c->missed.count - before);
    if (level > 0)
        consumer_log(c, level,
                     "has lost message %llu to a limit of its stream, " NO_DEAD_LETTER " (%llu so far)",
                     (unsigned long long)seq, (unsigned long long)c->missed.without_letter);
}

/* Counts the unfinished messages below the stream's first sequence as missed. Their subjects are gone, so
 * each undelivered sequence counts, but no more in all than the consumer had left to deliver. Without
 * filters, that number includes the sequences after c->counted. */
void missed_count_below_first_seq(struct consumer *c, int64_t now)
{
    if (!should_count_missed_messages(c))
        return;
    const uint64_t first = store_trusted_first(c->stream->store);
    const struct seqmap *pending = &state_of(c)->pending;
    for (const struct seqmap_entry *e = seqmap_after(pending, 0); e != NULL && e->key < first;
         e = seqmap_after(pending, e->key))
        missed_add_removed_message(c, e->key, now);
    const uint64_t from = c->next > c->missed.through ? c->next : c->missed.through + 1;
    const uint64_t backlog =
        c->ahead + (filter_of(c).count == 0 && first > c->counted ? first - c->counted : 0);
    uint64_t messages = from < first && !in_lasts(c) ? first - from : 0;
    messages = messages < backlog ? messages : backlog;
    if (messages == 0)
        return;
    c->missed.through = first - 1;
    const uint64_t before = c->missed.count;
    int level = add_missed_messages(c, messages, true, now);
    if (c->stream->evicted) /* Else the removals predate this leader, and no rollback can undo them. */
        undo_record_missed_messages(c, c->missed.count - before);
    if (level > 0)
        consumer_log(c, level,
                     "had not read sequences %llu to %llu, which its stream has removed " NO_DEAD_LETTER,
                     (unsigned long long)from, (unsigned long long)first - 1);
}

/* Counts as missed the messages that max_age removed while the consumer had no leader. In an interest stream
 * or work queue, an ack just before a crash may be the cause instead. So such a consumer counts them only if
 * it delivered nothing for max_age, and reports a problem only if nothing was stored either. */
void missed_add_expired_while_leaderless(struct consumer *c, int64_t now)
{
    const struct consumer_state *s = state_of(c);
    struct store_state st;
    const int64_t max_age = c->stream->config->max_age, expired = wall_of(c, now) - span(max_age);
    if (max_age <= 0 || (keeps_interest(c) && (s->delivered_at > expired || c->created > expired)))
        return;
    missed_count_below_first_seq(c, now);
    store_state(c->stream->store, &st);
    if (keeps_interest(c) && st.last_ts > expired)
        c->missed.lost_at = 0;
}
