#include "jetstream/cluster/replication/stream_group_lost.h"

#include "jetstream/cluster/replication/stream_group_private.h"
#include "store/repair.h"

void stream_group_abandon_catchup(struct stream_group *g, int64_t now)
{
    uint64_t last = group_state(g).last;
    if (!catchup_fetch_runs(&g->fetch) || g->fetch.last <= last)
        return;
    const struct stream_entry skip = {.kind = STREAM_SKIP, .seq = last + 1, .count = g->fetch.last - last};
    if (store_repair_mark_lost_tail(stream_store(g->stream), g->fetch.last) != STORE_OK ||
        stream_apply(g->stream, &skip, now, NULL) != STREAM_APPLIED)
        return;
    catchup_fetch_end(&g->fetch);
    g->sink.pause(g->sink.ctx, false);
    g->sink.wake(g->sink.ctx);
}
