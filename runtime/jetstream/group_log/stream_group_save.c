/* Decides when a snapshot replaces the log (docs/spec/jetstream-cluster.md 4). The store must be durable
 * before the log is compacted. Unless it is urgent, a snapshot is encoded first and saved once the store
 * has caught up. */
#include "jetstream/group_log/stream_group_private.h"

#include "base/duration.h"
#include "base/sync_exemption.h"
#include "store/sync_mode.h"

#include <stdlib.h>

#define STATE_ENTRIES 65536u
#define STATE_BYTES   (8u << 20)
#define SHORT_LOG     (128u << 10)
#define STATE_EVERY   (120 * NS_PER_SECOND)
/* Up to this many seconds are added at random, so that the replicas do not all save at once. */
#define STATE_SPREAD 60
#define STATE_RETRY  (15 * NS_PER_SECOND)
/* After this many failed attempts, a snapshot is forced even while other replicas catch up. */
#define STATE_TRIES 5

/* Returns true if the stream's state corresponds exactly to one log index, so that a snapshot can be
 * taken. */
static bool is_between_entries(const struct stream_group *g)
{
    return g->batch.count == 0 && (g->log.first == NULL || g->log.first->at == 0) &&
           !catchup_fetch_runs(&g->fetch) && !g->policy.expiring && !g->purging && !g->trimming &&
           !group_is_replaying(g) && g->processed >= g->ahead_through;
}

static bool schedule_next_snapshot(struct stream_group *g, enum raft_rc rc, int64_t now)
{
    uint64_t spread = 0;
    g->link.random(g->link.ctx, &spread, sizeof spread);
    /* RAFT_NO_SNAPSHOT means that the saved snapshot is already up to date. */
    bool done = rc == RAFT_OK || rc == RAFT_NO_SNAPSHOT;
    g->state_at = now + (done ? STATE_EVERY + (int64_t)(spread % STATE_SPREAD) * NS_PER_SECOND : STATE_RETRY);
    g->save_after = done ? STORE_TIME_NONE : now + STATE_RETRY;
    g->unsaved = done ? 0 : g->unsaved + 1;
    if (done)
        g->since_entries = g->since_bytes = 0;
    return done;
}

bool group_save(struct stream_group *g, int64_t now)
{
    BLOCKING_EXEMPT(SYNC_FOR_SNAPSHOT);
    uint8_t *state = NULL;
    enum raft_rc rc = RAFT_WRITE_ERROR;
    if (!is_between_entries(g))
        return false;
    if (store_sync_now(stream_store(g->stream)) == STORE_OK &&
        group_encode(g, &state, &g->state_len) == STORE_OK)
        rc = g->sink.snapshot(g->sink.ctx, slice_make(state, g->state_len), true);
    free(state);
    g->has_state |= rc == RAFT_OK;
    if (!schedule_next_snapshot(g, rc, now))
        return false;
    g->save_soon = g->snapshot_unsynced = g->snapshot_pending = false;
    g->saved_failed = g->failed;
    return true;
}

bool group_draft(struct stream_group *g, int64_t now)
{
    struct store *store = stream_store(g->stream);
    struct store_progress p;
    uint8_t *state = NULL;
    enum raft_rc rc = RAFT_WRITE_ERROR;
    if (!is_between_entries(g))
        return false;
    if (store_commit(store) == STORE_OK && group_encode(g, &state, &g->state_len) == STORE_OK)
        rc = g->sink.draft(g->sink.ctx, slice_make(state, g->state_len));
    free(state);
    store_progress(store, &p);
    g->pending_snapshot_mark = p.written;
    g->pending_sync_mark = store_sync_later(store);
    g->snapshot_pending = rc == RAFT_OK;
    g->snapshot_unsynced |= rc == RAFT_OK;
    return schedule_next_snapshot(g, rc, now);
}

/* Returns true if a snapshot is due by time or by the log's size. A state with many gaps is large, so the
 * size counts only once the log is at least as large as the last snapshot. */
static bool is_due(struct stream_group *g, int64_t now)
{
    if (g->since_entries == 0)
        return false;
    if (g->state_at == STORE_TIME_NONE)
        g->state_at = now + STATE_EVERY;
    bool full = g->since_entries >= STATE_ENTRIES ||
                g->since_bytes >= (g->log_bytes > 0 ? g->log_bytes : STATE_BYTES);
    return now >= g->state_at || (full && g->since_bytes >= g->state_len && now >= g->save_after);
}

void group_save_when_due(struct stream_group *g, int64_t now)
{
    /* A time in the past would fire the owner's timer again and again, for example during a long catch-up. */
    if (g->state_at != STORE_TIME_NONE && g->state_at <= now && (g->stopped || !is_between_entries(g)))
        g->state_at = now + NS_PER_SECOND;
    if (g->stopped)
        return;
    /* A changed count of refused messages is saved at once, because it cannot be derived from the stored
     * messages. */
    bool drafts = g->unsaved == 0;
    if (((g->save_soon && !drafts) || g->saved_failed != g->failed) && now >= g->save_after)
        (void)group_save(g, now);
    else if (g->save_soon && now >= g->save_after && !g->snapshot_pending && group_draft(g, now))
        g->save_soon = false;
    if (!g->snapshot_pending && is_due(g, now)) {
        if (g->unsaved >= STATE_TRIES)
            (void)group_save(g, now);
        else
            (void)group_draft(g, now);
    }
    if (g->snapshot_pending && stream_losses(g->stream) == g->losses &&
        stream_is_durable(g->stream, g->pending_snapshot_mark) &&
        store_is_synced(stream_store(g->stream), g->pending_sync_mark)) {
        g->snapshot_pending = false;
        g->sink.save_pending_snapshot(g->sink.ctx);
    }
}

void stream_group_compact_now(struct stream_group *g)
{
    g->save_soon = true;
    g->save_after = STORE_TIME_NONE;
}

/* Requests a snapshot, which compacts the log. `always` is for a follower that needs it within seconds: the
 * snapshot then skips the STATE_RETRY delay that an earlier, postponed attempt may have started. */
void stream_group_compact_soon(struct stream_group *g, bool always)
{
    if (always && g->since_entries > 0)
        stream_group_compact_now(g);
    g->save_soon |= g->since_bytes >= SHORT_LOG && g->since_bytes >= g->state_len;
}

void stream_group_save_at_shutdown(struct stream_group *g, int64_t now)
{
    if (g->stream != NULL && stream_ready(g->stream) && !g->stopped &&
        (g->since_entries > 0 || g->snapshot_unsynced))
        (void)group_save(g, now);
}
