/* Implements struct stream_consumer_ops for a struct consumer (consumer.h). */
#include "jetstream/stream/stream_private.h"

#include "base/container_of.h"
#include "jetstream/stream/purge_report_private.h"

static void stored(void *c)
{
    consumer_stored(c);
}

static void no_match(void *c, uint64_t from, uint64_t before)
{
    consumer_no_match(c, from, before);
}

static void fetched(void *c)
{
    consumer_fetched(c);
}

static bool needs(void *c, uint64_t seq)
{
    return consumer_needs(c, seq);
}

static const struct consumer_state *state(void *c)
{
    return consumer_store_state(consumer_state_store(c));
}

static uint64_t floor_of(void *c)
{
    return consumer_needs_none_through(c);
}

static void removed(void *c, uint64_t seq, int64_t now)
{
    consumer_removed(c, seq, now);
}

static void purged(void *c, const struct stream_purged *p, int64_t now)
{
    /* `range` is the first member of the report. */
    const struct purge_report *report = CONTAINER_OF(p, struct purge_report, range);
    if (p->some)
        consumer_removed_unknown(c, now);
    else
        consumer_purged_listed(c, p->filter, p->first, p->last, report->list, now);
}

static void rewound(void *c, uint64_t last, int64_t now)
{
    consumer_rewound(c, last, now);
}

const struct stream_consumer_ops stream_consumer_engine = {.wake = stored,
                                                           .no_match = no_match,
                                                           .fetched = fetched,
                                                           .needs = needs,
                                                           .state = state,
                                                           .floor = floor_of,
                                                           .removed = removed,
                                                           .purged = purged,
                                                           .rewound = rewound};
