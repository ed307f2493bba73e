#include "jetstream/assignments/apply_logs.h"

#include "base/sync_exemption.h"
#include "jetstream/assignments/meta_engine.h"
#include "jetstream/consumer/consumer.h"
#include "jetstream/group_log/offline.h"
#include "jetstream/config/tier_settings.h"

#include <errno.h>
#include <stdio.h>

struct pass {
    const struct store_change *change;
    void (*warn)(void *ctx, const char *line);
    void *ctx;
};

/* Returns STORE_NOT_FOUND if this member has no such group. The caller closes the reader in any case. */
static enum store_rc open_log(const struct store_change *c, slice group, struct raft_log_reader *log)
{
    char dir[DISK_PATH_MAX];
    const struct store_root *r = c->root;
    const struct raft_log_keys keys = {r->keys.key, r->keys.prev_key, r->random, r->random_ctx};
    *log = (struct raft_log_reader){.log = NULL};
    if (!root_is_name(group) ||
        !root_path(r, dir, "%.*s/_js_/%.*s", ROOT_TEXT(c->found.owner.system_account), ROOT_TEXT(group)))
        return STORE_NOT_FOUND;
    enum store_rc settled = root_settle_edits(r, dir);
    if (settled != STORE_OK)
        return settled;
    int rc =
        raft_log_reader_open(log, r->disk, dir, group, keys.key.len + keys.prev_key.len > 0 ? &keys : NULL);
    return rc == -ENOKEY || rc == -EKEYREJECTED ? STORE_CORRUPT : files_rc(rc);
}

/* Closes the log. Returns the result if it ends the pass, and otherwise STORE_OK. */
static enum store_rc end_log(const struct pass *p, struct raft_log_reader *log, const struct asset_name *a,
                             enum store_rc rc)
{
    char line[3 * JS_NAME_MAX + 160];
    raft_log_reader_close(log);
    if (files_trouble(rc) && rc != files_rc(-EBADMSG))
        return rc;
    if ((rc == STORE_OK && !log->damaged) || rc == STORE_NOT_FOUND)
        return STORE_OK;
    snprintf(
        line, sizeof line,
        "The Raft log of '%.*s > %.*s%s%.*s' could not be applied to its end, so the latest changes may be "
        "missing",
        ROOT_TEXT(a->account), ROOT_TEXT(a->stream), a->consumer.len > 0 ? " > " : "",
        ROOT_TEXT(a->consumer));
    p->warn(p->ctx, line);
    return STORE_OK;
}

static enum store_rc read_table(const struct pass *p, struct meta_engine *table)
{
    const struct asset_name name = {.account = p->change->found.owner.system_account,
                                    .stream = SLICE_LIT("_meta_")};
    struct raft_log_reader log;
    struct js_failure why = {0};
    enum store_rc rc = open_log(p->change, name.stream, &log);
    bool ok = rc != STORE_OK || meta_engine_restore(table, log.snapshot.data, &why);
    while (ok && rc == STORE_OK && raft_log_reader_has_next(&log)) {
        rc = files_rc(raft_log_reader_next(&log));
        for (size_t i = 0; ok && i < log.count; i++)
            ok = log.entries.list[i].type != RAFT_NORMAL ||
                 meta_engine_apply(table, log.entries.list[i].data, &why);
    }
    return end_log(p, &log, &name, ok ? rc : meta_engine_has_failed(table) ? STORE_CORRUPT : STORE_NO_MEMORY);
}

static enum store_rc apply_to_consumer(const struct pass *p, const struct asset_stream *s,
                                       const struct consumer_assignment *k)
{
    const struct store_change *c = p->change;
    const struct asset_name name = {s->account, s->name, k->name};
    char dir[DISK_PATH_MAX];
    struct raft_log_reader log;
    if (k->group.store != STORE_FILE || !root_asset_path(c->root, &name, dir) || root_lacks(c->root, dir))
        return STORE_OK;
    enum store_rc rc = open_log(c, k->group.name, &log);
    if (rc == STORE_OK)
        rc = offline_apply_consumer(c->root, &name, consumer_policy_of(&k->config, &s->now->config), &log,
                                    c->now);
    return end_log(p, &log, &name, rc);
}

/* change_to_single reports a stream that cannot be read. */
static enum store_rc apply_to_stream(const struct pass *p, const struct asset_stream *s)
{
    const struct store_change *c = p->change;
    const struct asset_name name = {.account = s->account, .stream = s->name};
    struct raft_log_reader log = {.log = NULL};
    struct stream_config config;
    int64_t created;
    if (root_read_stream(c->root, &name, &created, &config) != META_GOOD)
        return STORE_OK;
    bool same = created == js_time_ns(s->now->created);
    enum store_rc rc = same ? open_log(c, s->now->group.name, &log) : STORE_NOT_FOUND;
    if (rc == STORE_OK)
        rc = s->stopped != NULL ? STORE_BAD_STATE
                                : offline_apply_stream(c->root, &name, &config, &log, c->now);
    stream_config_free(&config);
    rc = end_log(p, &log, &name, rc);
    for (size_t i = 0; same && s->stopped == NULL && rc == STORE_OK && i < s->consumers.count; i++)
        rc = apply_to_consumer(p, s, ((const struct asset_consumer *)s->consumers.items[i].value)->now);
    return rc;
}

/* Fails, with a message in c->err, if a tiered stream has unapplied entries, which need a running server. */
static bool check_tiered_streams_are_applied(struct store_change *c, struct meta_engine *table)
{
    for (struct meta_walk w = {.table = table}; meta_walk_next(&w);) {
        const struct asset_stream *s = w.stream;
        struct raft_log_reader log;
        if (!stream_wants_tier(&s->now->config))
            continue;
        const bool has_entries =
            open_log(c, s->now->group.name, &log) == STORE_OK && raft_log_reader_has_next(&log);
        raft_log_reader_close(&log);
        if (!has_entries)
            continue;
        snprintf(
            c->err, sizeof c->err,
            "the tiered stream '%.*s > %.*s' has unapplied changes; start this member in its cluster and "
            "stop it cleanly, or give them up by removing the directory _js_/%.*s",
            ROOT_TEXT(s->account), ROOT_TEXT(s->name), ROOT_TEXT(s->now->group.name));
        return false;
    }
    return true;
}

bool apply_logs(struct store_change *c, void (*warn)(void *ctx, const char *line), void *ctx)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    const struct pass p = {c, warn, ctx};
    if (!c->found.owner.member || !c->found.has_meta_group)
        return true;
    struct meta_engine *table = meta_engine_new(SLICE_EMPTY, &(struct meta_sink){.ctx = NULL});
    enum store_rc rc = root_replay_groups(c->root, c->found.owner.system_account);
    if (rc == STORE_OK)
        rc = read_table(&p, table);
    const bool may_apply = rc == STORE_OK && check_tiered_streams_are_applied(c, table);
    for (struct meta_walk w = {.table = table}; may_apply && rc == STORE_OK && meta_walk_next(&w);)
        rc = apply_to_stream(&p, w.stream);
    meta_engine_free(table);
    if (rc != STORE_OK)
        snprintf(c->err, sizeof c->err,
                 "the Raft logs could not be applied (%s); remove the cause and try again",
                 store_rc_text(rc));
    return may_apply && rc == STORE_OK;
}
