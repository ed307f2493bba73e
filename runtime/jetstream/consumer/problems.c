#include "jetstream/consumer/problems.h"

#include "jetstream/consumer/consumer_private.h"

#define UNREAD_AFTER      (60 * NS_PER_SECOND)
#define EXHAUSTED_COUNTED 1000 /* redelivered messages that a scan looks at */
/* The most marked pending messages that the search for the oldest unacknowledged message skips. */
#define MARKS_SKIPPED 16

/* ---- a backlog without a reader ---- */

/* Returns true if a backlog without a reader is a problem for this consumer. It is not for an ephemeral
 * consumer, which is deleted when abandoned, nor for MQTT's consumers, whose devices may be offline. */
static bool needs_reader(const struct consumer *c)
{
    return c->config.durable_name.len > 0 && !c->config.direct &&
           !(is_push(c) && c->stream->traits.has_offline_readers);
}

static bool lacks_reader(const struct consumer *c, int64_t now)
{
    return (is_push(c) ? !c->bound : c->waiting.count == 0) && needs_reader(c) && !consumer_paused(c, now);
}

static bool has_backlog(const struct consumer *c)
{
    return num_pending(c) + seq_queue_count(&c->again) > 0;
}

/* Returns the longest time for which a client may hold a message without an ack or a progress report. */
static int64_t longest_ack_wait(const struct consumer *c)
{
    const struct codec_json_ints *backoff = &c->config.backoff;
    int64_t last = backoff->count > 0 ? backoff->items[backoff->count - 1] : 0;
    return span(last > c->config.ack_wait ? last : c->config.ack_wait);
}

void watch_readers(struct consumer *c, int64_t now)
{
    if (c->timers[TIMER_UNREAD] == CONSUMER_IDLE && !c->unread && lacks_reader(c, now) &&
        (c->next <= c->stream->visible || has_backlog(c)))
        set_timer(c, TIMER_UNREAD, now + UNREAD_AFTER);
}

void check_readers(struct consumer *c, int64_t now)
{
    if (!count_new(c) || !lacks_reader(c, now) || !has_backlog(c))
        return;
    bool is_working = consumer_state_unacked(state_of(c)) > seq_queue_count(&c->again);
    int64_t timeout = is_working && longest_ack_wait(c) > UNREAD_AFTER ? longest_ack_wait(c) : UNREAD_AFTER;
    if (now - c->last_use < timeout) {
        int64_t due = c->last_use + timeout;
        set_timer(c, TIMER_UNREAD, due < now + UNREAD_AFTER ? due : now + UNREAD_AFTER);
        return;
    }
    c->unread = true;
    enable_problem_scans(c);
}

/* A message that is not in the store's cache counts as old: it has not been written or read lately. */
static bool is_next_message_older_than(const struct consumer *c, int64_t time)
{
    struct store_msg next;
    enum store_rc rc = store_next(c->stream->store, filter_of(c), c->next, &next, NULL);
    return rc == STORE_AGAIN || (rc == STORE_OK && next.ts < time);
}

void consumer_inherit_old_leader_problems(struct consumer *c, int64_t followed, int64_t now)
{
    const struct consumer_state *s = state_of(c);
    const struct seqmap_entry *oldest = seqmap_after(&s->pending, 0);
    const int64_t delay = problem_table[PROBLEM_DEAD_LETTERS_FAILING].delay * NS_PER_SECOND;
    const int64_t idle_before = wall_of(c, now) - UNREAD_AFTER;
    if (now - followed >= delay && oldest != NULL && consumer_is_dying(oldest->b))
        c->inherits_until = now + 2 * delay;
    c->unread = now - followed >= UNREAD_AFTER && s->delivered_at < idle_before &&
                s->acked_at < idle_before &&
                (consumer_state_unacked(s) == 0 || longest_ack_wait(c) <= UNREAD_AFTER) &&
                is_next_message_older_than(c, idle_before);
    enable_problem_scans(c);
}

bool is_unread(const struct consumer *c, int64_t now)
{
    return c->unread && lacks_reader(c, now) && has_backlog(c);
}

/* ---- messages that are not acknowledged ---- */

/* Returns the sequence of the oldest unacknowledged message, or 0. */
static uint64_t oldest_unacked(const struct consumer *c)
{
    const struct seqmap *pending = &state_of(c)->pending;
    const struct seqmap_entry *e = seqmap_after(pending, 0);
    for (int i = 0; e != NULL && consumer_is_mark(e->b) && i < MARKS_SKIPPED; i++)
        e = seqmap_after(pending, e->key);
    return e == NULL || consumer_is_mark(e->b) ? 0 : e->key;
}

/* Returns true if the message has failed often enough to count as late. A message in its first ack wait is
 * never late. If the ack wait is long, a second attempt is allowed too, as after a client's restart. A NAK
 * with a delay shows that the client is alive. */
static bool has_failed_attempts(const struct consumer *c, uint64_t seq)
{
    uint64_t allowed = ack_wait_of(c, seq) > PROBLEM_STALL_SECONDS * NS_PER_SECOND ? 1 : 0;
    return redeliveries_of(c, seq) > allowed && remark_on(c, REMARK_DELAYED, seq).a == 0;
}

static bool awaits_planned_retry(const struct consumer *c, uint64_t seq)
{
    const int64_t long_wait = problem_table[PROBLEM_MESSAGE_STUCK].delay * NS_PER_SECOND / 2;
    if (c->settings.backoff.len > 0 &&
        consumer_settings_backoff(&c->settings, redeliveries_of(c, seq) + 1) >= long_wait)
        return true;
    return (c->config.backoff.count > 0 || remark_on(c, REMARK_DELAYED, seq).a != 0) &&
           ack_wait_of(c, seq) >= long_wait;
}

/* Reports the problems that missing acks cause. A finding's stamp changes whenever the consumer makes
 * progress, which restarts the delay that problem_table sets for that problem. */
static void find_late_acks(const struct consumer *c, struct finding about, const struct finding_sink *sink)
{
    uint64_t seq = oldest_unacked(c);
    bool is_late = seq != 0 && has_failed_attempts(c, seq);
    about.stamp = (uint64_t)c->last_ack + c->progress_reports;
    if (order_is_full(c) &&
        (is_late || state_of(c)->held > 0 || longest_ack_wait(c) <= PROBLEM_STALL_SECONDS * NS_PER_SECOND))
        problem_report(sink, PROBLEM_LOOK_AHEAD_FULL, about, "%llu messages wait for their keys",
                       (unsigned long long)state_of(c)->waiting);
    if (is_late && is_at_ack_limit(c) && num_pending(c) > 0)
        problem_report(sink, PROBLEM_CONSUMER_STALLED, about, "message %llu is not acknowledged",
                       (unsigned long long)seq);
    about.stamp = seq;
    /* A long backoff, or a long delay that a worker has asked for, is a planned wait. */
    if (seq != 0 && redeliveries_of(c, seq) > 0 && !awaits_planned_retry(c, seq))
        problem_report(sink, PROBLEM_MESSAGE_STUCK, about, "message %llu was delivered %llu times",
                       (unsigned long long)seq, (unsigned long long)redeliveries_of(c, seq) + 1);
}

/* A work queue or an interest stream keeps an exhausted message, which is redelivered but no longer pending.
 */
static void find_exhausted(const struct consumer *c, struct finding about, const struct finding_sink *sink)
{
    const struct consumer_state *s = state_of(c);
    const struct seqmap_entry *e = seqmap_after(&s->redelivered, 0);
    unsigned long long count = 0, first = 0;
    if (!keeps_interest(c) || c->config.max_deliver <= 0)
        return;
    for (int i = 0; e != NULL && i < EXHAUSTED_COUNTED; i++, e = seqmap_after(&s->redelivered, e->key)) {
        if (!may_deliver_again(c, e->a) && seqmap_get(&s->pending, e->key) == NULL && count++ == 0)
            first = e->key;
    }
    if (count > 0)
        problem_report(sink, PROBLEM_MESSAGES_EXHAUSTED, about, "%s%llu, of which the first is message %llu",
                       e != NULL ? "at least " : "", count, first);
}

static void report_withheld_message(const struct consumer *c, struct finding about,
                                    const struct finding_sink *sink)
{
    const char *entry = c->workers.deny_entry;
    about.stamp = c->workers.withheld;
    if (is_withheld_by_deny_list(c, c->workers.withheld))
        problem_report(sink, PROBLEM_MESSAGE_WITHHELD, about, "message %llu%s%.200s",
                       (unsigned long long)c->workers.withheld, entry != NULL ? ", by the deny entry " : "",
                       entry != NULL ? entry : "");
}

/* Under limits retention removals are normal, so missed messages are reported only for a consumer in use. */
static void report_missed_messages(const struct consumer *c, int64_t now, struct finding about,
                                   const struct finding_sink *sink)
{
    const int64_t lasts = problem_table[PROBLEM_MESSAGES_MISSED].lasts * NS_PER_SECOND;
    const bool is_in_use = c->waiting.count > 0 || c->bound || c->last_delivery > wall_of(c, now) - lasts;
    if (c->missed.lost_at == 0 || now - c->missed.lost_at >= lasts || !needs_reader(c) ||
        !(keeps_interest(c) || is_in_use))
        return;
    about.stamp = (uint64_t)c->missed.lost_at;
    problem_report(sink, PROBLEM_MESSAGES_MISSED, about, "messages removed unfinished: %llu",
                   (unsigned long long)c->missed.count);
}

static void report_consumer_without_client(const struct consumer *c, struct finding about,
                                           const struct finding_sink *sink)
{
    const unsigned long long waiting = num_pending(c) + seq_queue_count(&c->again),
                             seq = oldest_message_past_ack_wait(c);
    if (seq == 0)
        problem_report(sink, PROBLEM_CONSUMER_UNREAD, about, "messages that wait: %llu", waiting);
    else
        problem_report(sink, PROBLEM_CONSUMER_UNREAD, about,
                       "messages that wait: %llu; the worker of message %llu hangs or has stopped", waiting,
                       seq);
}

void consumer_find_problems(const struct consumer *c, int64_t now, struct finding about,
                            const struct finding_sink *sink)
{
    const char *error = dead_letters_error(c);
    struct finding failing = about;
    failing.is_inherited = now < c->inherits_until;
    if (awaits_reset(c)) {
        problem_report(sink, PROBLEM_CONSUMER_OFFLINE, about, "%s", LOST_STATE_TEXT);
        return;
    }
    if (error != NULL)
        problem_report(sink, PROBLEM_DEAD_LETTERS_FAILING, failing, "%s", error);
    if (state_of(c)->held > 0 && is_ordered(c))
        problem_report(sink, PROBLEM_KEY_STOPPED, about, "dead letters that hold a key: %llu",
                       (unsigned long long)state_of(c)->held);
    find_exhausted(c, about, sink);
    report_withheld_message(c, about, sink);
    report_missed_messages(c, now, about, sink);
    /* The consumer of a mirror or source gets its own text, because the operator has not created it. A pause
     * counts too, because it stops that mirror or source without an error. */
    if (c->config.sourcing && (is_unread(c, now) || (consumer_paused(c, now) && has_backlog(c))))
        problem_report(
            sink, PROBLEM_CONSUMER_UNREAD, about,
            "%llu messages wait for a mirror or source, and deleting the consumer can lose them; %s",
            (unsigned long long)num_pending(c) + seq_queue_count(&c->again),
            consumer_paused(c, now) ? "resume it" : "that stream is not connected");
    else if (is_unread(c, now))
        report_consumer_without_client(c, about, sink);
    else if (!consumer_paused(c, now))
        find_late_acks(c, about, sink);
}

/* Keep this in step with consumer_find_problems: it must return false whenever a problem is possible. */
bool consumer_can_skip_problem_scan(const struct consumer *c)
{
    const struct consumer_state *s = state_of(c);
    return !awaits_reset(c) && c->dead == NULL && c->order == NULL && !is_ordered(c) &&
           s->redelivered.count == 0 && c->workers.withheld == 0 && c->missed.lost_at == 0 && !c->unread &&
           !c->config.sourcing;
}

void consumer_register_skip_scan_flag(struct consumer *c, bool *is_calm)
{
    c->is_calm = is_calm;
    *is_calm = consumer_can_skip_problem_scan(c);
}

uint64_t consumer_deliveries_of(const struct consumer *c, uint64_t seq)
{
    return redeliveries_of(c, seq) + 1;
}

uint64_t consumer_missed_message_count(const struct consumer *c)
{
    return c->missed.count;
}

int64_t consumer_oldest_unacked_timestamp(struct consumer *c)
{
    const struct seqmap_entry *pending = seqmap_after(&state_of(c)->pending, 0);
    struct store_state st;
    struct store_msg m;
    c->oldest.is_reading = false;
    if (pending == NULL && num_pending(c) == 0)
        return STORE_TIME_NONE;
    store_state(c->stream->store, &st);
    /* Reuse the last result if the consumer has not moved. Rereading would keep a block in the cache. */
    if (pending != NULL ? c->oldest.seq == pending->key
                        : c->oldest.seq >= st.first && c->oldest.seq >= c->next &&
                              c->oldest.next == c->next && st.num_deleted == 0)
        return c->oldest.ts;
    enum store_rc rc = pending != NULL ? store_load(c->stream->store, pending->key, &m)
                       : in_lasts(c)   ? STORE_NOT_FOUND
                                       : store_next(c->stream->store, filter_of(c), c->next, &m, NULL);
    c->oldest.is_reading = rc == STORE_AGAIN;
    if (rc != STORE_OK) /* While the store reads, the previous result is the best estimate. */
        return rc == STORE_AGAIN && c->oldest.seq != 0 ? c->oldest.ts : STORE_TIME_NONE;
    c->oldest.seq = m.seq;
    c->oldest.next = c->next;
    c->oldest.ts = m.ts;
    return m.ts;
}
