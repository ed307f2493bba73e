#include "jetstream/cluster/replication/clock_step.h"

#include "jetstream/cluster/replication/consumer_group_private.h"
#include "jetstream/cluster/replication/stream_group_private.h"
#include "jetstream/stream/clock_step.h"

void stream_group_clock_stepped(struct stream_group *g, int64_t step)
{
    time_shift(&g->state_at, step);
    time_shift(&g->save_after, step);
    time_shift(&g->fetch.at, step);
    for (const struct feed *f = g->feeds; f != NULL; f = f->next)
        catchup_feed_clock_stepped(f->engine, step);
}

void consumer_group_clock_stepped(struct consumer_group *g, int64_t step)
{
    time_shift(&g->saved_at, step);
    time_shift(&g->save_at, step);
}
