/* Chooses the first sequence of a new consumer (semantics 13.4). */
#include "jetstream/consumer/consumer_private.h"

#include "jetstream/consumer/dead_copy.h"
#include "store/match_ends.h"
#include "store/repair.h"
#include "store/tail.h"
#include "tier/tier.h"

bool needs_lasts(const struct consumer *c)
{
    return c->config.deliver_policy == DELIVER_LAST_PER_SUBJECT && c->config.opt_start_seq == 0 &&
           c->stream->config->max_msgs_per_subject != 1;
}

static enum store_rc last_of_each(struct consumer *c, const struct store_state *st, uint64_t *start)
{
    if (!needs_lasts(c)) {
        *start = st->first;
        return STORE_OK;
    }
    enum store_rc rc = lasts_load(c, st->last);
    c->lasts.sets_start = c->lasts.loading;
    *start = c->lasts.loading ? st->first : c->lasts.left > 0 ? lasts_next(c) : st->last;
    return rc;
}

/* Adjusts *start to the filters. With `last`, sets it to the last message that matches any filter. Otherwise
 * raises it to the first match, if that lies above *start. A filter with matches on both sides of *start
 * leaves it unchanged. */
static enum store_rc adjust_start_to_filters(struct consumer *c, const struct store_state *st, bool last,
                                             uint64_t *start)
{
    const struct store_filter f = filter_of(c);
    uint64_t found = last ? st->first : st->last;
    for (size_t i = 0; i < f.count; i++) {
        struct store_subject_state match = {0};
        enum store_rc rc =
            store_match_ends(c->stream->store, f.subjects[i], last ? NULL : &match.first, &match.last);
        if (rc == STORE_UNAVAILABLE) { /* A tier has to download, so seek_start finds the last match. */
            c->seeking |= last;
            *start = last ? st->first : *start;
            return STORE_OK;
        }
        if (rc != STORE_OK)
            return rc;
        if (last && match.last > found)
            found = match.last;
        if (match.last > 0 && !last && match.last >= *start && match.first < found)
            found = match.first;
    }
    if (last || (found > *start && found < st->last))
        *start = found;
    return STORE_OK;
}

static enum store_rc start_at_time(struct consumer *c, const struct store_state *st, uint64_t *start)
{
    enum store_rc rc = store_seq_from_time(c->stream->store, js_time_ns(c->config.opt_start_time), start);
    c->seeking = rc == STORE_AGAIN;
    if (c->seeking) /* A tier has given a lower bound, from which seek_start continues. */
        return STORE_OK;
    return rc == STORE_OK && has_filter(c) ? adjust_start_to_filters(c, st, false, start) : rc;
}

bool start_may_be_early(const struct consumer *c)
{
    if (c->config.deliver_policy == DELIVER_LAST)
        return has_filter(c) && state_of(c)->delivered.consumer == 0 &&
               tier_store_is_folded(c->stream->store);
    return c->config.deliver_policy == DELIVER_BY_START_TIME && c->config.opt_start_seq == 0 &&
           js_time_ns(c->config.opt_start_time) <= c->created && state_of(c)->delivered.consumer == 0 &&
           store_local(c->stream->store) != c->stream->store;
}

void raise_start(struct consumer *c, uint64_t start, int64_t now)
{
    if (start <= c->next)
        return;
    c->next = start;
    (void)decide(c, &(struct consumer_entry){.kind = CONSUMER_ENTRY_SKIPPED, .stream = start}, now);
    c->begun = state_of(c)->delivered;
}

static bool stop_iteration_at_first_match(void *, uint64_t, slice, slice)
{
    return false;
}

/* For deliver policy `last`: if *start is a redriven message, moves it to the previous original one. */
static enum store_rc rewind_start_past_redriven(struct consumer *c, uint64_t *start)
{
    struct store_msg m;
    if (c->stream->each_copy == NULL ||
        c->stream->each_copy(c->stream->owner, *start, *start, stop_iteration_at_first_match, NULL))
        return STORE_OK;
    enum store_rc rc = store_load(c->stream->store, *start, &m);
    if (rc == STORE_OK &&
        (rc = dead_copy_find_last_not_redriven(c->stream->store, filter_of(c), &m)) == STORE_OK)
        *start = m.seq;
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

static enum store_rc find_start_for_deliver_last(struct consumer *c, const struct store_state *st,
                                                 uint64_t *start)
{
    *start = st->last;
    enum store_rc rc = has_filter(c) ? adjust_start_to_filters(c, st, true, start) : STORE_OK;
    if (rc == STORE_OK && !c->seeking && (rc = rewind_start_past_redriven(c, start)) == STORE_AGAIN) {
        c->seeking = true; /* seek_start continues when the block has been read. */
        *start = st->first;
        return STORE_OK;
    }
    return rc;
}

/* Finds the last match from before the consumer's creation. */
static enum store_rc seek_last(struct consumer *c, uint64_t *start)
{
    struct store_msg m;
    enum store_rc rc = store_seq_from_time(c->stream->store, c->created + 1, start);
    if (rc == STORE_OK && *start > 1 &&
        (rc = store_prev(c->stream->store, filter_of(c), *start - 1, &m, NULL)) == STORE_OK)
        *start = m.seq;
    return rc == STORE_OK ? rewind_start_past_redriven(c, start) : rc == STORE_EOF ? STORE_OK : rc;
}

bool seek_start(struct consumer *c, int64_t now)
{
    uint64_t start;
    enum store_rc rc =
        c->config.deliver_policy == DELIVER_LAST
            ? seek_last(c, &start)
            : store_seq_from_time(c->stream->store, js_time_ns(c->config.opt_start_time), &start);
    if (rc != STORE_OK) {
        wait_for_store(c, rc, now);
        return false;
    }
    c->seeking = false;
    raise_start(c, start, now);
    return true;
}

static enum store_rc start_of(struct consumer *c, const struct store_state *st, uint64_t *start)
{
    bool recovering = tier_store_is_recovering(c->stream->store);
    switch (c->config.deliver_policy) {
    case DELIVER_ALL:
        *start = recovering ? 1 : st->first;
        return STORE_OK;
    case DELIVER_LAST:
        return recovering ? STORE_UNAVAILABLE : find_start_for_deliver_last(c, st, start);
    case DELIVER_LAST_PER_SUBJECT:
        return recovering ? STORE_UNAVAILABLE : last_of_each(c, st, start);
    case DELIVER_BY_START_TIME:
        return start_at_time(c, st, start);
    case DELIVER_BY_START_SEQUENCE:
    case DELIVER_NEW:
        break;
    }
    *start = st->last + 1;
    return STORE_OK;
}

void consumer_stream_caught_up(struct consumer *c, int64_t now)
{
    struct store_state st;
    uint64_t start;
    follow_epochs(c, now); /* The new start belongs to the stream's present term. */
    store_state(c->stream->store, &st);
    if (!c->is_new || state_of(c)->delivered.consumer > 0 || c->config.opt_start_seq > 0 ||
        c->config.deliver_policy == DELIVER_ALL || st.last < c->next || st.last <= state_of(c)->lasts_through)
        return;
    /* After a failure the consumer keeps its earlier start, which skips no message. */
    if (start_of(c, &st, &start) != STORE_OK)
        return;
    uint64_t lasts_through = c->lasts.loading || c->lasts.left > 0 ? st.last : 0;
    if (start <= c->next && lasts_through == 0)
        return;
    c->next = start > c->next ? start : c->next;
    (void)decide(
        c,
        &(struct consumer_entry){.kind = CONSUMER_ENTRY_SKIPPED, .stream = c->next, .count = lasts_through},
        now);
    c->begun = state_of(c)->delivered;
    count_restart(c);
}

uint64_t choose_start_again(struct consumer *c)
{
    struct store_state st;
    uint64_t start = c->config.opt_start_seq, next = c->next;
    store_state(c->stream->store, &st);
    /* The list of last messages is loaded from c->next on, so this makes it cover the whole stream. */
    c->next = 0;
    enum store_rc rc = start > 0 ? STORE_OK : start_of(c, &st, &start);
    c->next = next;
    if (rc == STORE_OK && (c->lasts.loading || c->lasts.left > 0))
        consumer_store_set_lasts_through(c->store, st.last);
    return rc == STORE_OK && start > 0 ? start : 1;
}

enum store_rc choose_start(struct consumer *c, int64_t now)
{
    struct store_state st;
    store_state(c->stream->store, &st);
    uint64_t start = c->config.opt_start_seq;
    enum store_rc rc = store_read_error(store_local(c->stream->store));
    if (rc == STORE_OK && start == 0)
        rc = start_of(c, &st, &start);
    if (rc != STORE_OK)
        return rc;
    if (c->config.opt_start_seq == 0 && start > st.last)
        start = st.last + 1;
    st.first = store_trusted_first(c->stream->store);
    if (start < st.first)
        start = st.first;
    c->next = start > 0 ? start : 1;
    undo_note_start(c, 0, false);
    const struct consumer_entry e = {.kind = CONSUMER_ENTRY_RESET,
                                     .stream = c->next,
                                     .count = c->lasts.loading || c->lasts.left > 0 ? st.last : 0};
    rc = consumer_apply(c->store, &e, wall_of(c, now));
    /* Record the stream's Raft term now, so that a rollback is detected (epochs.h) even if this replica
     * closes before the first consumer_run. */
    const struct stream_epochs *epochs = &c->stream->epochs;
    if (rc != STORE_OK || epochs->group == 0 || epochs->log_term == 0 || c->config.direct)
        return rc;
    /* `log_term` can be one turn behind the messages that the replica has applied. */
    const uint64_t term = epochs->log_term > epochs->newest ? epochs->log_term : epochs->newest;
    return consumer_store_remark(c->store,
                                 &(struct remark){REMARK_EPOCH, REMARK_ONLY, .a = term, .b = epochs->group});
}
