#include "jetstream/node/replica/replica_private.h"
#include "jetstream/stream/history.h"

#define POLL_MAX (500 * NS_PER_MS)
/* A midge leader proposes its policy at once. One that is cut off before that is replaced within this time.
 */
#define SILENCE (RAFT_ELECTION_MAX + 1000 * NS_PER_MS)
/* Several elections of the meta group. A stream must outlast an outage of that group. */
#define LAG_TIMEOUT (30 * RAFT_S)

/* The API loop counts an order before it publishes the index that caused it. So if no order is outstanding
 * after the index was read, the stream reflects that index. */
static void inform(struct config_watch *w, struct hosted_stream *h, struct stream_group *g)
{
    uint64_t index = atomic_load(&h->shard->node->clustered->ordered_index);
    if (atomic_load(&h->orders_posted) != h->orders_done || index < h->orders_index)
        return;
    stream_group_informed(g, index, w->informed_orders != h->orders_done);
    w->informed_orders = h->orders_done;
}

void config_watch_before(struct config_watch *w, struct hosted_stream *h, struct stream_group *g)
{
    inform(w, h, g);
    if (h->source == NULL && w->tracked_orders != h->orders_done + 1 && hosted_source_track(h))
        w->tracked_orders = h->orders_done + 1;
}

/* Returns the delay until the next check, or 0. */
static int64_t poll_meta(struct config_watch *w, const struct hosted_stream *h, const struct stream_group *g)
{
    if (!stream_group_awaits_meta(g) && w->informed_orders == h->orders_done)
        w->poll_delay = 0;
    else
        w->poll_delay =
            w->poll_delay < POLL_MAX / 2 ? w->poll_delay + w->poll_delay / 4 + NS_PER_MS : POLL_MAX;
    return w->poll_delay;
}

/* A server that follows the meta group's leader and still does not reach the log's index never will: that
 * group has lost entries, as it does in a rescue. */
static void watch_lag(struct config_watch *w, const struct hosted_stream *h, struct stream_group *g)
{
    const struct js_clustered *c = h->shard->node->clustered;
    int64_t now = h->shard->loop->now;
    uint64_t index = atomic_load(&c->ordered_index);
    bool lags = stream_group_awaits_meta(g) && stream_group_lags_meta(g);
    bool stuck = lags && atomic_load(&c->is_led) && index == w->stuck_index;
    w->stuck_index = index;
    w->lagging_since = !lags ? 0 : w->lagging_since == 0 ? now : w->lagging_since;
    w->stuck_since = !stuck ? 0 : w->stuck_since == 0 ? now : w->stuck_since;
    if (stuck && now - w->stuck_since >= LAG_TIMEOUT) {
        w->stuck_since = 0;
        stream_group_reset_meta(g);
    }
}

bool config_watch_may_lead(const struct config_watch *w, const struct hosted_stream *h,
                           const struct stream_group *g)
{
    return !stream_group_lags_meta(g) ||
           (w->lagging_since != 0 && h->shard->loop->now - w->lagging_since >= LAG_TIMEOUT);
}

/* Returns the delay until the next check, or 0. */
static int64_t watch_leader(struct config_watch *w, struct hosted_stream *h, struct stream_group *g,
                            struct raft_group *raft)
{
    int64_t now = h->shard->loop->now;
    const struct raft_status s = js_group_state(raft);
    if (!stream_group_awaits_policy(g, s.term)) {
        w->silent_term = 0;
        return 0;
    }
    bool current = s.current && s.role == RAFT_FOLLOWER && s.applied == s.pindex;
    if (!current || w->silent_term != s.term) {
        w->silent_term = current ? s.term : 0;
        w->silent_since = now;
    } else if (now - w->silent_since >= SILENCE) {
        stream_group_follow_configuration(g);
    }
    return RAFT_HEARTBEAT;
}

/* A snapshot names the positions; without one they are read from the messages. A leader's sourcing does that.
 */
static void find_positions(struct hosted_stream *h, const struct stream_group *g)
{
    struct stream_group_status s;
    if (h->source != NULL || stream_knows_positions(h->engine))
        return;
    stream_group_status(g, &s);
    if (s.processed > 0 && stream_track_step(h->engine) == STORE_MORE)
        hosted_stream_wake(h);
}

static void confirm_consumers(struct config_watch *w, const struct hosted_stream *h,
                              const struct stream_group *g)
{
    uint64_t index = stream_group_interest_index(g);
    if (index == w->interest_index)
        return;
    w->interest_index = index;
    for (struct consumer_replica *r = h->consumer_replicas; r != NULL; r = r->next)
        consumer_replica_reply(r);
}

int64_t config_watch_after(struct config_watch *w, struct hosted_stream *h, struct stream_group *g,
                           struct raft_group *raft, int64_t now)
{
    if (!stream_ready(h->engine))
        return STORE_TIME_NONE;
    find_positions(h, g);
    confirm_consumers(w, h, g);
    watch_lag(w, h, g);
    int64_t as_leader = poll_meta(w, h, g), as_follower = watch_leader(w, h, g, raft);
    return as_leader > 0 ? now + as_leader : as_follower > 0 ? now + as_follower : STORE_TIME_NONE;
}
