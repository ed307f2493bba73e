/* Moves a consumer back after its stream was rolled back (epochs.h). */
#include "jetstream/consumer/consumer_private.h"

#include "raft/raft.h"

#include <inttypes.h>

const struct stream_epoch *epochs_after(const struct stream_epochs *all, uint64_t term)
{
    const struct stream_epoch *first = NULL;
    for (const struct stream_epoch *e = all->slots; term < all->newest && e < all->slots + EPOCHS_KEPT; e++) {
        if (e->term > term && (first == NULL || e->term < first->term))
            first = e;
    }
    return first;
}

const struct stream_epoch *epochs_find_divergence(const struct stream_epochs *all, uint64_t term)
{
    const struct stream_epoch *next = epochs_after(all, term), *before = NULL;
    if (next == NULL || !next->continues)
        return next;
    for (const struct stream_epoch *e = all->slots; e < all->slots + EPOCHS_KEPT; e++) {
        if (e->term > 0 && e->term <= term && (before == NULL || e->term > before->term))
            before = e;
    }
    return before != NULL && term > before->term + RAFT_TERM_LEAP ? before : next;
}

/* Returns 0 if the state names no term of this group. */
static uint64_t term_of(const struct stream_epochs *all, const struct consumer_state *s)
{
    const struct remark r = remarks_get(&s->remarks, REMARK_EPOCH, REMARK_ONLY);
    return (r.b & ~(int64_t)EPOCH_UNCONFIRMED) == all->group ? r.a : 0;
}

uint64_t epochs_trusted_through(const struct stream_epochs *all, const struct consumer_config *config,
                                const struct consumer_state *s)
{
    uint64_t term = all->newest > 0 ? term_of(all, s) : 0;
    const struct stream_epoch *next = term > 0 ? epochs_find_divergence(all, term) : NULL;
    if (next == NULL)
        return UINT64_MAX;
    uint64_t reset = remarks_get(&s->remarks, REMARK_RESET, REMARK_ONLY).a;
    /* The requested start may lie beyond the end of the stream. */
    uint64_t start = reset > config->opt_start_seq ? reset : config->opt_start_seq;
    return start > next->last ? start - 1 : next->last;
}

bool epochs_date_initial_state(const struct stream_epochs *all, struct consumer_state *s)
{
    const struct remark first_term = {REMARK_EPOCH, REMARK_ONLY, .a = 1, .b = all->group | EPOCH_UNCONFIRMED};
    return all->group == 0 || term_of(all, s) > 0 || remarks_set(&s->remarks, &first_term) == STORE_OK;
}

/* Resets the consumer to the sequence after `trusted`, or after its floor if that is lower. A reset is used
 * because no other entry lowers the position on every kind of server. It forgets the acks above the floor.
 * Returns false if the state was not written. */
static bool move_back(struct consumer *c, uint64_t trusted, int64_t now)
{
    const struct remark beyond = remark_on(c, REMARK_RESET, REMARK_ONLY);
    uint64_t floor = consumer_floor(c), at = (floor < trusted ? floor : trusted) + 1;
    consumer_log(c, 2,
                 "goes back from sequence %" PRIu64 " to %" PRIu64
                 ", because its stream was rolled back to %" PRIu64,
                 stored_cursor(c), at, trusted);
    bool written = start_again(c, at, 0, now);
    if (state_of(c)->lasts_through > trusted) {
        const struct consumer_entry bound = {
            .kind = CONSUMER_ENTRY_SKIPPED, .stream = at, .count = trusted > 0 ? trusted : 1};
        written &= decide(c, &bound, now);
        (void)lasts_load(c, bound.count); /* If the load fails, find_next reports the failure. */
        count_restart(c);
    }
    return written && (beyond.a == 0 || remark(c, beyond, now));
}

void follow_epochs(struct consumer *c, int64_t now)
{
    const struct stream_epochs *all = &c->stream->epochs;
    if (all->group == 0 || c->config.direct)
        return;
    uint64_t term = term_of(all, state_of(c)), trusted = epochs_trusted_through(all, &c->config, state_of(c));
    if (term == 0 && stored_cursor(c) - 1 > c->stream->visible)
        return; /* This replica may lag, and then does not know the term of that position. */
    if ((stored_cursor(c) - 1 > trusted || state_of(c)->lasts_through > trusted) &&
        !move_back(c, trusted, now))
        return;
    term = term > 0 ? term : all->log_term;
    if (term > 0)
        (void)remark(c,
                     (struct remark){REMARK_EPOCH, REMARK_ONLY, .a = term > all->newest ? term : all->newest,
                                     .b = all->group},
                     now); /* If the remark is not stored, the next call tries again. */
}
