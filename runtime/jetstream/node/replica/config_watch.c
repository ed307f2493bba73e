#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/replica/replica_private.h"
#include "jetstream/stream/history.h"

/* How long a follower waits for a leader's policy before it uses its own configuration. A midge leader
 * proposes its policy at once, and one that is cut off before that is replaced within this time. */
#define SILENCE (RAFT_ELECTION_MAX + 1000 * NS_PER_MS)
/* The interval at which an elected replica acts on a configuration that it still lacks. It only paces those
 * steps. */
#define LAG_RETRY (5 * RAFT_S)

#define LAG_TEXT                                                                              \
    "waits for its configuration from the meta group; if that has lost its quorum for good, " \
    "run `midge cluster rescue`"

void config_watch_before(struct config_watch *w, struct hosted_stream *h, struct stream_group *g)
{
    const struct js_mark *mark = js_marks_reached(h);
    if (mark != NULL) {
        stream_group_informed(g, mark->index, w->informed_mark != h->tasks.mark);
        w->informed_mark = h->tasks.mark;
    }
    if (h->source == NULL && w->tracked_mark != h->tasks.mark && hosted_source_track(h) && mark != NULL)
        w->tracked_mark = h->tasks.mark;
}

static bool lacks_configuration(const struct stream_group *g)
{
    return stream_group_lead(g)->role == GROUP_ELECTED && stream_group_lags_meta(g);
}

const char *config_watch_health_error(const struct stream_group *g)
{
    return lacks_configuration(g) ? "stream " LAG_TEXT : NULL;
}

static bool has_passed_barrier(const struct config_wait *w, const struct hosted_stream *h)
{
    const struct js_mark *mark = js_marks_reached(h);
    return w->barrier != 0 && mark != NULL && mark->barrier >= w->barrier;
}

bool config_watch_confirms_consumer(struct group_member *m, struct config_wait *wait)
{
    const struct hosted_stream *h = m->stream;
    int64_t now = h->shard->loop->now;
    if (has_passed_barrier(wait, h))
        return true;
    if (wait->due == 0)
        wait->due = now + LAG_RETRY;
    if (atomic_load(&h->shard->node->member.is_led)) {
        js_marks_request_barrier(h, &wait->barrier);
    } else if (now >= wait->due) { /* Another replica may have a newer configuration. */
        log_limited_key(h->shard->node->options.log, LOG_WRN, slice_str(h->name),
                        "JetStream cluster '%.*s > %s > %s': consumer " LAG_TEXT, LOG_SLICE(h->account->name),
                        h->name, m->consumer);
        group_member_step_down(m);
    }
    return false;
}

/* An elected replica serves no client while its log names a meta index that this server lacks. If the index
 * is still missing after a barrier, the meta group has lost it, as in a rescue, and this server's
 * configuration is the valid one. Without a meta leader another replica may know more. Returns the delay
 * until the next check, or 0. */
static int64_t watch_lag(struct config_watch *w, struct hosted_stream *h, struct stream_group *g, int64_t now)
{
    if (!lacks_configuration(g)) {
        w->wait = (struct config_wait){0};
        return 0;
    }
    if (has_passed_barrier(&w->wait, h)) {
        w->wait.barrier = 0;
        stream_group_reset_meta(g);
    }
    if (now < w->wait.due)
        return w->wait.due - now;
    if (w->wait.due != 0 && atomic_load(&h->shard->node->member.is_led)) {
        js_marks_request_barrier(h, &w->wait.barrier);
    } else if (w->wait.due != 0) {
        log_limited_key(h->shard->node->options.log, LOG_WRN, slice_str(h->name),
                        "JetStream cluster '%.*s > %s': stream " LAG_TEXT, LOG_SLICE(h->account->name),
                        h->name);
        group_member_step_down(replica_member(h));
    }
    w->wait.due = now + LAG_RETRY;
    return LAG_RETRY;
}

/* Makes a current follower use its own configuration if the leader has proposed no policy for SILENCE.
 * Returns the delay until the next check, or 0. */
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

/* Lets a follower find the positions of the stream's sources in its messages, unless a snapshot has named
 * them. On a leader the sourcing engine does that. */
static void find_positions(struct hosted_stream *h, const struct stream_group *g)
{
    struct stream_group_status s;
    if (h->source != NULL || stream_knows_positions(h->engine))
        return;
    stream_group_status(g, &s);
    if (s.processed > 0 && stream_track_step(h->engine) == STORE_MORE)
        hosted_stream_wake(h);
}

bool config_watch_interest_changed(struct config_watch *w, const struct stream_group *g)
{
    uint64_t before = w->interest_index;
    w->interest_index = stream_group_interest_index(g);
    return w->interest_index != before;
}

int64_t config_watch_after(struct config_watch *w, struct hosted_stream *h, struct stream_group *g,
                           struct raft_group *raft, int64_t now)
{
    js_marks_watch(&w->watcher, w->informed_mark != h->tasks.mark || stream_group_awaits_meta(g) ? h : NULL);
    if (!stream_ready(h->engine))
        return STORE_TIME_NONE;
    find_positions(h, g);

    int64_t as_leader = watch_lag(w, h, g, now), as_follower = watch_leader(w, h, g, raft);
    return as_leader > 0 ? now + as_leader : as_follower > 0 ? now + as_follower : STORE_TIME_NONE;
}
