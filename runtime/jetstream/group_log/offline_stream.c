#include "jetstream/group_log/offline.h"

#include "jetstream/config/tier_settings.h"
#include "jetstream/group_log/stream_group_private.h"
#include "jetstream/stream/history.h"

/* The most turns for applying one log index. Each turn takes thousands of steps. */
#define TURNS_MAX 1000000

/* ---- the engines' callbacks ---- */

static void ignore_wake(void *)
{
}

static void ignore_number(void *, int64_t)
{
}

static void ignore_pause(void *, bool)
{
}

static void ignore_message(void *, const struct stream_message *)
{
}

static void ignore_batch(void *, slice, const char *)
{
}

static void ignore_line(void *, int, const char *)
{
}

static void ignore_progress(void *, uint64_t, uint64_t)
{
}

/* The failure is ignored here, because `drain` checks the group's `stopped`. */
static void ignore_trouble(void *, enum stream_group_trouble, const char *)
{
}

static bool has_room(void *, bool)
{
    return true;
}

static enum js_error reserve(void *, int64_t)
{
    return JS_OK;
}

/* Only a leader needs the times of schedules. */
static bool find_no_zone(void *, slice, struct schedule_zone *)
{
    return false;
}

/* ---- applying ---- */

/* Gives the stream turns until it has applied all that is queued. */
static enum store_rc drain(struct stream_group *g)
{
    for (int turns = 0; turns < TURNS_MAX; turns++) {
        if (stream_ready(g->stream))
            (void)group_apply(g, OFFLINE_NOW);
        if (g->log.first == NULL && !g->stopped)
            return STORE_OK;
        stream_turn(g->stream, OFFLINE_NOW);
        enum store_rc rc = store_sync_now(stream_store(g->stream));
        if (rc != STORE_OK)
            return rc;
        if (g->stopped || catchup_fetch_runs(&g->fetch))
            break;
    }
    return STORE_BAD_STATE;
}

static enum store_rc feed_stream(struct stream_group *g, struct raft_log_reader *log)
{
    enum store_rc rc = STORE_OK;
    g->has_state = true; /* The log gets no further snapshot. */
    stream_group_delayed(g, UINT64_MAX);
    if (log->snapshot.index > 0)
        stream_group_state(g, log->snapshot.index, log->snapshot.data);
    while (rc == STORE_OK && raft_log_reader_has_next(log)) {
        rc = files_rc(raft_log_reader_next(log));
        if (rc != STORE_OK)
            return rc;
        stream_group_committed(g, log->index, log->entries.list, log->count, NULL);
        rc = drain(g);
    }
    return rc;
}

static enum store_rc open_and_feed(const struct store_root *r, const struct asset_name *name,
                                   struct stream *s, struct stream_group *g, struct raft_log_reader *log)
{
    const struct store_hooks hooks = stream_store_hooks(s);
    const struct store_limits limits = stream_replica_store_limits(stream_config(s));
    const slice no_checkpoints[CHECKPOINT_FILES] = {{0}};
    struct root_store files;
    enum store_rc rc = root_open_stream(r, name, &hooks, &limits, &files);
    if (rc == STORE_OK)
        rc = stream_history_open(s, files.store, no_checkpoints, OFFLINE_NOW);
    if (rc == STORE_OK) {
        stream_open(s, files.store, OFFLINE_NOW);
        stream_group_join(g, s);
        rc = feed_stream(g, log);
    }
    (void)stream_end(s);
    enum store_rc closed = root_close_stream(&files);
    return closed != STORE_OK ? closed : rc;
}

enum store_rc offline_apply_stream(const struct store_root *r, const struct asset_name *name,
                                   const struct stream_config *stored, struct raft_log_reader *log,
                                   int64_t now)
{
    if (!raft_log_reader_has_next(log)) /* The store is durable up to its own snapshot. */
        return STORE_OK;
    if (stream_wants_tier(stored))
        return STORE_BAD_STATE;
    struct stream_group *g =
        stream_group_new(&(struct stream_group_options){.sink = {.applied = ignore_progress,
                                                                 .trouble = ignore_trouble,
                                                                 .pause = ignore_pause,
                                                                 .wake = ignore_wake},
                                                        .decides = true});
    struct ledger batches;
    struct stream_config config = *stored;
    config.retention = RETENTION_LIMITS; /* No consumer has joined, so only the log may remove messages. */
    ledger_init(&batches, 1);
    struct stream_options o = {
        .config = &config,
        .wall_offset = now,
        .account = name->account,
        .max_payload = INT32_MAX,
        .sink = {.answer = ignore_message,
                 .republish = ignore_message,
                 .batch_abandoned = ignore_batch,
                 .log = ignore_line,
                 .wake_at = ignore_number},
        .quota = {.server_has_room = has_room, .reserve = reserve, .changed = ignore_number},
        .atomic_batches = &batches,
        .fast_batches = &batches,
        .log = stream_group_log(g),
        .find_zone = find_no_zone};
    r->random(r->random_ctx, o.hash_seed, sizeof o.hash_seed);
    struct stream *s = stream_new(&o);
    enum store_rc rc = s != NULL ? open_and_feed(r, name, s, g, log) : STORE_NO_MEMORY;
    stream_group_free(g);
    if (s != NULL)
        stream_free(s);
    return rc;
}
