/* num_pending: how many messages that match are still to be delivered (semantics 13.11).
 *
 * `ahead` counts those from count_from through `counted`. It follows each delivery, each single removal
 * and each small purge, and is counted again, in steps, after a bulk removal. Messages that are stored and
 * not yet visible count. New messages are added as they arrive, also without a reader, because they are then
 * still in the cache. No call looks at more than STEP_SIZE messages. While `counting` is set, steps count the
 * messages after `counted`, and nothing is delivered.
 * The count must only advance after catch_up: a queued removal would be subtracted from a count that never
 * included the message. */
#include "jetstream/consumer/consumer_private.h"

#include "base/turn_work.h"
#include "tier/tier.h"

#define STEP_SIZE   65536               /* The number of messages that one step examines. */
#define CREATION_NS INT64_C(5000000000) /* how long clients wait for a reply */
/* Up to this many new messages are counted by reading each of them. */
#define ONE_BY_ONE 256

static uint64_t stream_last_seq(const struct consumer *c)
{
    struct store_state st;
    store_state(c->stream->store, &st);
    return st.last;
}

/* Returns the first sequence that `ahead` covers. The list of a last_per_subject consumer is excluded,
 * because it keeps its own count. */
static uint64_t count_from(const struct consumer *c)
{
    return in_lasts(c) ? state_of(c)->lasts_through + 1 : c->next;
}

uint64_t num_pending(const struct consumer *c)
{
    return (c->ahead > c->foreign.count ? c->ahead - c->foreign.count : 0) + c->lasts.left +
           seq_queue_count(&c->revived) + state_of(c)->waiting;
}

static uint64_t first_uncounted(const struct consumer *c)
{
    return c->counted < count_from(c) ? count_from(c) : c->counted + 1;
}

uint64_t num_pending_at_most(const struct consumer *c)
{
    struct store_cursor total = {0};
    /* Any message may belong on a list that is still being read. */
    uint64_t first = c->lasts.loading ? c->next : first_uncounted(c);
    if (!c->counting || stream_last_seq(c) < first)
        return num_pending(c);
    uint64_t most = num_pending(c) + stream_last_seq(c) - first + 1;
    /* The subject index usually has the total at once. */
    bool known = store_pending_piece(c->stream->store, filter_of(c), 0, false, 1, &total) == STORE_OK;
    uint64_t matches = total.count;
    store_abandon(c->stream->store, &total);
    return known && matches < most ? matches : most;
}

void count_decrement_undelivered(struct consumer *c, uint64_t seq)
{
    c->ahead -= c->ahead > 0;
    if (c->foreign.count > 0)
        seqmap_remove(&c->foreign, seq);
}

static bool record_other_consumers_redrive(void *ctx, uint64_t seq, slice consumer, slice subject)
{
    struct consumer *c = ctx;
    bool is_own = !c->config.direct && !c->config.sourcing && slice_eq(consumer, name_of(c));
    if (!is_own && consumer_matches(c, subject))
        seqmap_put(&c->foreign, seq);
    return true;
}

/* `matches` is the number of matching messages from c->counted + 1 to the stream's last sequence. */
static void add_to_undelivered_count(struct consumer *c, uint64_t matches)
{
    uint64_t last = stream_last_seq(c);
    if (matches > 0 && c->stream->each_copy != NULL)
        (void)c->stream->each_copy(c->stream->owner, first_uncounted(c), last, record_other_consumers_redrive,
                                   c);
    c->ahead += matches;
    c->counted = last;
}

/* Takes one step through the messages after `counted`, and sets `counting` if more steps have to follow. */
static enum store_rc count_some(struct consumer *c)
{
    enum store_rc rc = store_pending_piece(c->stream->store, filter_of(c), first_uncounted(c), false,
                                           turn_budget(STEP_SIZE), &c->cursor);
    c->counting = rc == STORE_MORE || rc == STORE_AGAIN;
    c->fetching |= rc == STORE_AGAIN;
    if (rc == STORE_MORE)
        make_ready(c);
    if (rc == STORE_OK)
        add_to_undelivered_count(c, c->cursor.count);
    return rc;
}

void count_restart(struct consumer *c)
{
    store_abandon(c->stream->store, &c->cursor);
    c->cursor = (struct store_cursor){0};
    c->gap.before = 0;
    c->ahead = c->counted = 0;
    seqmap_free(&c->foreign);
    c->counting = true;
    (void)count_step(c);
}

bool count_step(struct consumer *c)
{
    if (!c->counting)
        return true;
    if (c->lasts.loading || c->seeking)
        return false;
    enum store_rc rc = count_some(c);
    if (c->counting)
        return false;
    c->count_has_failed = rc != STORE_OK;
    if (rc != STORE_OK)
        consumer_log(c, 3, "could not count what is pending: %s", store_rc_text(rc));
    /* After an allocation failure, count_new tries again. After any other error the count is given up,
     * because each new attempt on a damaged store would stall the deliveries. */
    if (rc != STORE_OK && rc != STORE_NO_MEMORY)
        c->counted = stream_last_seq(c);
    make_ready(c);
    return true;
}

bool more_to_come(const struct consumer *c)
{
    return c->lasts.stale || (c->ahead + c->lasts.left > 0 && c->stream->visible < stream_last_seq(c));
}

bool consumer_num_pending_is_unknown(const struct consumer *c)
{
    return c->count_has_failed;
}

bool consumer_counting(const struct consumer *c)
{
    return c->counting || order_building(c);
}

/* Counts the few matches from a sequence on by reading them. Returns false when that is not possible now. */
static bool count_by_reading(const struct consumer *c, uint64_t from, uint64_t last, uint64_t *count)
{
    struct store_msg m;
    enum store_rc rc = STORE_OK;
    while (from <= last && (rc = store_next(c->stream->store, filter_of(c), from, &m, NULL)) == STORE_OK) {
        ++*count;
        from = m.seq + 1;
    }
    return rc == STORE_OK || rc == STORE_EOF;
}

bool count_new(struct consumer *c)
{
    uint64_t last = stream_last_seq(c), count = 0;
    if (c->lasts.stale)
        /* If the load fails, find_next reports the failure. */
        (void)lasts_load(c, state_of(c)->lasts_through);
    if (c->counting)
        return false;
    c->counted = first_uncounted(c) - 1;
    if (c->counted + 1 >= c->gap.from && c->counted + 1 < c->gap.before)
        c->counted = c->gap.before - 1;
    if (last <= c->counted)
        return true;
    if (has_filter(c) && last - c->counted <= ONE_BY_ONE &&
        count_by_reading(c, c->counted + 1, last, &count)) {
        add_to_undelivered_count(c, count);
        return true;
    }
    c->cursor = (struct store_cursor){0};
    (void)count_some(c); /* The next call repeats a step that has failed. */
    return !c->counting;
}

bool consumer_update_count(struct consumer *c, int64_t now)
{
    catch_up(c, now);
    if (undo_must_delay_send_for_removal(c, 0, now))
        return false;
    /* While the storage tier is unreachable, the info may show an upper bound. But the reply to a create
     * request needs the true start and the true length of a last_per_subject list, by which clients detect
     * the end of that list. */
    /* `created` may be STORE_TIME_NONE, so it is not subtracted. */
    bool is_new = c->created > wall_of(c, now) - CREATION_NS;
    bool must_wait = (c->seeking && (c->config.direct || is_new)) || (c->lasts.loading && is_new);
    return (count_new(c) && !consumer_counting(c)) ||
           (!must_wait && tier_store_is_unavailable(c->stream->store));
}
