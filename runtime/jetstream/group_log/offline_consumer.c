#include "jetstream/group_log/consumer_group_private.h"
#include "jetstream/group_log/offline.h"

static void ignore_wake(void *)
{
}

/* The failure is ignored here, because feed_consumer checks the group's `stopped`. */
static void ignore_trouble(void *, const char *)
{
}

static enum store_rc feed_consumer(struct consumer_group *g, struct raft_log_reader *log)
{
    if (log->snapshot.index > 0)
        consumer_group_state(g, log->snapshot.index, log->snapshot.data);
    for (;;) {
        consumer_group_apply(g, OFFLINE_NOW);
        if (g->stopped || !raft_log_reader_has_next(log))
            return g->stopped ? STORE_BAD_STATE : STORE_OK;
        int rc = raft_log_reader_next(log);
        if (rc != 0)
            return files_rc(rc);
        consumer_group_committed(g, log->index, log->entries.list, log->count);
    }
}

enum store_rc offline_apply_consumer(const struct store_root *r, const struct asset_name *name,
                                     struct consumer_policy policy, struct raft_log_reader *log, int64_t now)
{
    char dir[DISK_PATH_MAX], why[64];
    const struct store_host host = {.disk = r->disk, .random = r->random, .random_ctx = r->random_ctx};
    const struct consumer_stream clock = {.wall_offset = now};
    struct consumer_store_options files = {.host = &host,
                                           .dir = dir,
                                           .stream = name->stream,
                                           .name = name->consumer,
                                           .keys = r->keys,
                                           .policy = policy};
    struct consumer_group_options o = {
        .sink = {.trouble = ignore_trouble, .wake = ignore_wake}, .stream = &clock, .policy = policy};
    files.keys.info = name->account;
    enum store_rc rc = root_asset_path(r, name, dir) ? root_settle_edits(r, dir) : STORE_INVALID;
    if (rc == STORE_OK)
        rc = consumer_store_open(&files, &o.state, why);
    if (rc != STORE_OK)
        return rc;
    struct consumer_group *g = consumer_group_new(&o);
    rc = feed_consumer(g, log);
    consumer_group_free(g);
    enum store_rc closed = consumer_store_close(o.state, now);
    return closed != STORE_OK ? closed : rc;
}
