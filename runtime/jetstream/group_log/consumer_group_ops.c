/* Implements struct stream_consumer_ops for a replicated consumer, on every replica. */
#include "jetstream/group_log/consumer_group_private.h"

/* Returns the committed state. The leader's consumer may be ahead of it. */
static const struct consumer_state *state_of(const struct consumer_group *g)
{
    return consumer_store_state(g->options.state);
}

static uint64_t floor_of(void *member)
{
    const struct consumer_state *s = state_of(member);
    return s->pending.count == 0 ? s->delivered.stream : s->floor.stream;
}

/* Exhausted messages may lie below the floor. */
static uint64_t needs_none_through(void *member)
{
    const struct seqmap_entry *lowest = seqmap_after(&state_of(member)->redelivered, 0);
    uint64_t floor = floor_of(member);
    return lowest != NULL && lowest->key <= floor ? lowest->key - 1 : floor;
}

static const struct consumer_state *state(void *member)
{
    return state_of(member);
}

static bool needs(void *member, uint64_t seq)
{
    const struct consumer_group *g = member;
    const struct consumer_state *s = state_of(g);
    /* A message that has exhausted max_deliver is kept for a late ack. */
    if (seqmap_get(&s->redelivered, seq) != NULL)
        return true;
    return seq > s->delivered.stream || seqmap_get(&s->pending, seq) != NULL;
}

/* The remaining operations concern only the leader's consumer. Its resulting decisions reach the followers
 * through the log. */

static void wake(void *member)
{
    const struct consumer_group *g = member;
    if (g->engine != NULL)
        stream_consumer_engine.wake(g->engine);
}

static void no_match(void *member, uint64_t from, uint64_t before)
{
    const struct consumer_group *g = member;
    if (g->engine != NULL)
        stream_consumer_engine.no_match(g->engine, from, before);
}

static void fetched(void *member)
{
    const struct consumer_group *g = member;
    if (g->engine != NULL)
        stream_consumer_engine.fetched(g->engine);
}

static void removed(void *member, uint64_t seq, int64_t now)
{
    const struct consumer_group *g = member;
    if (g->engine != NULL)
        stream_consumer_engine.removed(g->engine, seq, now);
}

static void purged(void *member, const struct stream_purged *p, int64_t now)
{
    const struct consumer_group *g = member;
    if (g->engine != NULL)
        stream_consumer_engine.purged(g->engine, p, now);
}

static void rewound(void *member, uint64_t last, int64_t now)
{
    const struct consumer_group *g = member;
    if (g->engine != NULL)
        stream_consumer_engine.rewound(g->engine, last, now);
}

const struct stream_consumer_ops consumer_group_ops = {.wake = wake,
                                                       .no_match = no_match,
                                                       .fetched = fetched,
                                                       .needs = needs,
                                                       .state = state,
                                                       .floor = needs_none_through,
                                                       .removed = removed,
                                                       .purged = purged,
                                                       .rewound = rewound};
