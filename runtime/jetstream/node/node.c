#include "jetstream/node/node.h"

#include "account/mapping.h"
#include "account/share.h"
#include "base/arena.h"
#include "jetstream/assignments/meta_view.h"
#include "jetstream/directory/known_streams.h"
#include "jetstream/node/accounts.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_decide.h"
#include "jetstream/node/clustered/clustered_leaving.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_sizes.h"
#include "jetstream/node/clustered/clustered_usage.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/control/removal.h"
#include "jetstream/node/handler.h"
#include "jetstream/node/recovery/recovery.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/node/requests/requests.h"
#include "jetstream/raft_groups/balance.h"
#include "base/must.h"
#include "base/refusal.h"

#include <midge/subject.h>

#define ATOMIC_BATCHES 1000
#define FAST_BATCHES   50000

/* ---- the callbacks of the API ---- */

static struct account *find_account(struct js_node *n, slice name)
{
    return accounts_find(accounts_now(n->options.accounts), name);
}

static void api_run(void *ctx, struct js_task *t)
{
    if (t->kind == JS_ACCOUNT_PURGE)
        js_account_purge(ctx, t);
    else
        js_task_run(ctx, t);
}

static void api_send(void *ctx, slice account, slice subject, slice hdr, slice data, slice after)
{
    struct js_node *n = ctx;
    struct account *a = find_account(n, account);
    const struct js_outgoing out = {
        .to = subject, .hdr = hdr, .data = data, .after = after.len > 0 ? find_account(n, after) : NULL};
    if (a != NULL)
        js_shard_send(n->api_shard, a, &out);
}

static bool api_interest(void *ctx, slice account, slice subject)
{
    struct js_node *n = ctx;
    struct account *a = find_account(n, account);
    return a != NULL && sublist_has_interest(a->sublist, subject, n->api_shard->delivery->scratch);
}

static bool api_all_mapped(void *ctx, slice account, slice subject, bool (*fn)(void *, slice), void *fn_ctx)
{
    struct account *a = find_account(ctx, account);
    const struct share *share = a == NULL ? NULL : account_share(a);
    return account_mappings_all(share == NULL ? NULL : share->mappings, subject, fn, fn_ctx);
}

static bool has_account_quota_for_replicas(void *ctx, const struct catalog_stream *s,
                                           const struct stream_config *next)
{
    const struct js_node *n = ctx;
    return n->clustered == NULL || js_sizes_fits_quota_after_scaling(n->clustered, s, next);
}

static struct js_usage api_usage(void *ctx, slice account, int64_t replicas)
{
    struct js_node *n = ctx;
    struct js_account *a = js_account_find(n, account);
    unsigned tier = replicas == 0 ? USAGE_ALL : usage_tier(replicas);
    if (a == NULL)
        return (struct js_usage){0};
    struct js_usage used = {.memory = account_usage_local(&a->usage, tier, STORE_MEMORY),
                            .storage = account_usage_local(&a->usage, tier, STORE_FILE)};
    if (n->clustered != NULL)
        js_clustered_usage_add(n->clustered, account, tier, &used);
    return used;
}

static void api_alternates(void *ctx, slice account, slice stream, slice asker, struct codec_json_writer *w)
{
    const struct js_node *n = ctx;
    meta_view_put_alternates(meta_engine_streams(js_clustered_table(n->clustered), account),
                             n->options.domain, stream, asker, w);
}

static size_t api_failed_streams(void *ctx, slice account, struct js_failed_stream *to, size_t most)
{
    const struct js_account *a = js_account_find(ctx, account);
    return a != NULL ? js_load_failed_streams(a, to, most) : 0;
}

static bool api_has_failed(void *ctx, slice account, slice stream)
{
    const struct js_account *a = js_account_find(ctx, account);
    return a != NULL && js_load_has_failed(a, stream);
}

static void api_random(void *ctx, void *buf, size_t len)
{
    env_random(((struct js_node *)ctx)->options.env, buf, len);
}

static void api_log(void *ctx, int level, const char *line)
{
    js_shard_log(((struct js_node *)ctx)->api_shard, level, line);
}

/* [API loop] */
static void run_start(struct net_task *task, struct net_loop *)
{
    struct js_node *n = CONTAINER_OF(task, struct js_node, start);
    char err[JS_NODE_ERROR_MAX] = "out of memory";
    js_start_begin(n);
    if (!js_accounts_apply_config(n) || (n->cluster != NULL && !js_clustered_start(n, err))) {
        n->off = true;
        js_accounts_apply_config(n);
        js_start_fail(n, err);
        return;
    }
    js_set_aside_start(n);
    js_start_check_ready(n);
}

/* ---- lifecycle ---- */

static void make_engines(struct js_node *n)
{
    const struct js_node_options *o = &n->options;
    const struct catalog_options mo = {.limits = o->limits,
                                       .max_memory = o->max_memory,
                                       .max_storage = o->max_storage,
                                       .clustered = o->clustering.on,
                                       .ignores_case = root_ignores_case(&n->root),
                                       .has_interest = api_interest,
                                       .all_mapped = api_all_mapped,
                                       .fits_replicas = has_account_quota_for_replicas,
                                       .ctx = n,
                                       .changes = &o->delivery->catalog_changes};
    if (mo.ignores_case)
        log_wrn(o->log,
                "The file system of \"%s\" ignores case. JetStream refuses an account, stream or consumer "
                "whose name "
                "differs from another only in case",
                n->dir);
    atomic_store(&n->max_ack_pending, o->limits.max_ack_pending);
    n->meta = js_meta_new(&mo);
    const struct js_api_options ao = {.meta = n->meta,
                                      .memory = o->env->memory,
                                      .sink = {.ctx = n,
                                               .run = o->clustering.on ? js_clustered_task : api_run,
                                               .send = api_send,
                                               .interest = api_interest,
                                               .usage = api_usage,
                                               .random = api_random,
                                               .log = api_log,
                                               .disposition = js_clustered_responder,
                                               .postpone = js_clustered_defer_error_reply,
                                               .alternates = api_alternates,
                                               .failed_streams = api_failed_streams,
                                               .has_failed = api_has_failed},
                                      .change_log = o->log,
                                      .server = o->server,
                                      .version = o->version,
                                      .domain = o->domain,
                                      .system_account = o->system_account,
                                      .cluster = o->clustering.name,
                                      .clustered = o->clustering.on,
                                      .task_room = js_task_room(),
                                      .lenient = o->lenient,
                                      .max_inflight = o->max_requests,
                                      .max_info_inflight = o->max_infos};
    n->api = js_api_new(&ao);
}

static void make_shards(struct js_node *n)
{
    /* The count is kept, because the loops are gone when the node is freed. */
    unsigned count = n->shard_count = n->options.loops->count;
    n->shards = must_calloc(count, sizeof *n->shards);
    for (unsigned i = 0; i < count; i++) {
        js_shard_open(&n->shards[i], n, &n->options, &n->writer, i);
    }
}

/* Copies the strings of the options, because a reload frees the settings that they come from. */
static bool keep_options(struct js_node *n, const struct js_node_options *o)
{
    struct arena *arena = n->arena = arena_new(0);
    n->options = *o;
    atomic_init(&n->max_memory, o->max_memory);
    atomic_init(&n->max_storage, o->max_storage);
    n->options.dir = (const char *)arena_copy(arena, slice_str(o->dir)).ptr;
    n->dir = must_asprintf("%s/jetstream", o->dir);
    n->options.keys.key = arena_copy(arena, o->keys.key);
    n->options.keys.prev_key = arena_copy(arena, o->keys.prev_key);
    n->options.server = arena_copy(arena, o->server);
    n->options.version = arena_copy(arena, o->version);
    n->options.domain = arena_copy(arena, o->domain);
    n->options.system_account = arena_copy(arena, o->system_account);
    n->options.clustering.name = arena_copy(arena, o->clustering.name);
    n->options.tier = tier_service_new(o->env, o->log, o->dir, n->options.keys, &n->storage, &n->max_storage);
    return !arena_failed(arena);
}

/* Publishes the limits that are read where they are used. Streams copy theirs in hosted_stream_reload. */
static void publish_limits(struct js_node *n, const struct js_node_limits *l)
{
    ledger_set_limit(&n->atomic_batches, l->batches.total > 0 ? l->batches.total : ATOMIC_BATCHES);
    ledger_set_limit(&n->fast_batches, l->batches.total > 0 ? l->batches.total : FAST_BATCHES);
    atomic_store(&n->max_payload, l->max_payload);
    atomic_store(&n->batch_per_stream, l->batches.per_stream);
    atomic_store(&n->batch_msgs, l->batches.max_msgs);
    atomic_store(&n->batch_timeout_ns, l->batches.timeout_ns);
    atomic_store(&n->max_queued_messages, l->max_queued_messages);
    atomic_store(&n->max_queued_bytes, l->max_queued_bytes);
    atomic_store(&n->queues_give_way_to_all, l->queues_give_way_to_all);
    atomic_store(&n->max_ha_assets, l->max_ha_assets);
    atomic_store(&n->meta_entries, l->meta_entries);
    atomic_store(&n->meta_bytes, l->meta_bytes);
    atomic_store(&n->stale_reads, l->stale_reads);
    atomic_store(&n->acks_written, l->acks_written);
    atomic_store(&n->features, l->features);
    if (n->cluster != NULL)
        js_balance_enable(n->cluster, l->balances_leaders);
}

/* Replays the journal, and warns of the streams whose directories are missing. */
static bool open_storage(struct js_node *n, const struct js_node_options *o, char err[JS_NODE_ERROR_MAX])
{
    SCOPED_BUF missing = {0};
    if (!js_writer_prepare(&n->writer, o, &n->root, err))
        return false;
    known_streams_find_missing(&n->root, &missing, o->log);
    bool ok = js_writer_open(&n->writer, o, err);
    if (ok)
        known_streams_report(&n->root, buf_view(&missing), o->log);
    if (ok && o->clustering.on)
        known_streams_clear(&n->root, o->log);
    return ok;
}

struct js_node *js_node_new(const struct js_node_options *o, char err[JS_NODE_ERROR_MAX])
{
    struct js_node *n = must_calloc(1, sizeof *n);
    struct owner_survey found = {.recorded = false};
    snprintf(err, JS_NODE_ERROR_MAX, "out of memory");
    n->start.fn = run_start;
    n->on_event = js_node_on_event;
    ledger_init(&n->atomic_batches, 0);
    ledger_init(&n->fast_batches, 0);
    publish_limits(n, &(struct js_node_limits){.batches = o->batches,
                                               .max_payload = o->max_payload,
                                               .features = o->features,
                                               .max_queued_messages = o->max_queued_messages,
                                               .max_queued_bytes = o->max_queued_bytes,
                                               .queues_give_way_to_all = o->queues_give_way_to_all,
                                               .max_ha_assets = o->clustering.max_ha_assets,
                                               .meta_entries = o->clustering.meta_entries,
                                               .meta_bytes = o->clustering.meta_bytes,
                                               .acks_written = o->clustering.acks_written,
                                               .stale_reads = o->clustering.stale_reads});
    bool ok = keep_options(n, o) && js_store_dir_open(n, err) && js_store_dir_survey(n, &found, err) &&
              open_storage(n, o, err) && (!found.before_replay || js_store_dir_survey(n, &found, err));
    if (ok) {
        make_shards(n);
        ok = js_store_dir_claim(n, &found, err);
    }
    if (ok) {
        js_set_aside_open(n);
        make_engines(n);
        ok = js_clustered_open(n);
    }
    owner_survey_free(&found);
    if (!ok) {
        refusal_explain(err, JS_NODE_ERROR_MAX);
        js_node_free(n);
        return NULL;
    }
    js_store_dir_log_fsync(n);
    n->api_loop = &o->loops->loops[o->loops->count - 1];
    n->api_shard = &n->shards[o->loops->count - 1];
    o->delivery->catalog_is_current = o->clustering.on ? &n->member.is_led : NULL;
    atomic_store(&o->delivery->catalog, n->meta);
    return n;
}

static void begin_shard(struct net_loop *l, void *ctx)
{
    struct js_node *n = ctx;
    js_shard_begin(&n->shards[l->index]);
    if (n->cluster != NULL)
        js_cluster_begin(n->cluster, l->index);
}

/* Starts JetStream after all loops are ready for streams. */
static void all_begun(void *ctx)
{
    struct js_node *n = ctx;
    net_post(n->api_loop, &n->start);
}

void js_node_start(struct js_node *n, js_ready_fn ready, void *ctx)
{
    n->ready = ready;
    n->ready_ctx = ctx;
    net_gather(n->options.loops, begin_shard, all_begun, n);
}

void js_node_start_late(struct js_node *n, js_ready_fn ready, void *ctx)
{
    n->has_clients = true;
    js_node_start(n, ready, ctx);
}

static void hand_over(struct net_loop *l, void *ctx)
{
    struct js_node *n = ctx;
    if (n->shards[l->index].stopped)
        return;
    group_members_hand_over(&n->shards[l->index]);
    if (l == n->api_loop)
        js_leaving_begin(n->clustered);
}

static void on_handover_begun(void *ctx)
{
    atomic_fetch_sub(&((struct js_node *)ctx)->handovers, 1);
}

void js_node_lame_duck(struct js_node *n)
{
    atomic_store(&n->lame_duck, true);
    if (n->cluster == NULL)
        return;
    atomic_fetch_add(&n->handovers, 1);
    net_gather(n->options.loops, hand_over, on_handover_begun, n);
}

static void withdraw_gets(struct net_loop *l, void *ctx)
{
    const struct js_node *n = ctx;
    for (struct hosted_stream *h = n->shards[l->index].streams; h != NULL; h = h->next) {
        if (h->replica != NULL)
            hosted_stream_withdraw_gets(h, true);
    }
}

void js_node_prepare_stop(struct js_node *n)
{
    if (n->cluster != NULL)
        net_gather(n->options.loops, withdraw_gets, NULL, n);
    js_node_lame_duck(n);
}

static void flush_tiers(struct net_loop *l, void *ctx)
{
    struct js_node *n = ctx;
    for (struct hosted_stream *h = n->shards[l->index].streams; h != NULL; h = h->next)
        stream_tier_upload_now(hosted_stream_is_open(h) ? h->engine : NULL);
}

static void flushes_begun(void *ctx)
{
    tier_service_count_flush(((struct js_node *)ctx)->options.tier, -1);
}

void js_node_flush_tiers(struct js_node *n)
{
    struct tier_service_stats stats;
    tier_service_stats(n->options.tier, &stats);
    tier_service_count_flush(n->options.tier, 1);
    if (!stats.configured)
        flushes_begun(n);
    else
        net_gather(n->options.loops, flush_tiers, flushes_begun, n);
}

bool js_node_is_flushing(const struct js_node *n)
{
    return tier_service_count_flush(n->options.tier, 0) > 0;
}

bool js_node_is_handing_over(const struct js_node *n)
{
    return atomic_load(&n->handovers) > 0 ||
           (n->clustered != NULL && atomic_load(&n->clustered->leaving->moves_consumers));
}

static void end_consumers(struct net_loop *l, void *ctx)
{
    struct js_node *n = ctx;
    if (n->cluster != NULL)
        js_cluster_leave(n->cluster, l->index);
    for (struct hosted_stream *h = n->shards[l->index].streams; h != NULL; h = h->next) {
        for (size_t i = 0; i < h->consumers.hosted.count; i++)
            hosted_consumer_announce_shutdown(h->consumers.hosted.items[i].value);
    }
}

/* The shards' last messages must be in the outboxes before the connections close. */
void js_node_end(struct js_node *n)
{
    net_loops_stop_after(n->options.loops->config.served, end_consumers, n);
}

struct limit_task {
    struct net_task post; /* Must be the first member. */
    struct js_node *node;
    struct js_node_limits limits;
};

static void run_limit(struct net_task *task, struct net_loop *)
{
    const struct limit_task *t = (const struct limit_task *)task;
    struct js_node *n = t->node;
    n->off = !t->limits.on;
    atomic_store(&n->max_memory, t->limits.max_memory);
    atomic_store(&n->max_storage, t->limits.max_storage);
    atomic_store(&n->max_ack_pending, t->limits.server.max_ack_pending);
    js_meta_limit(n->meta, &t->limits.server, t->limits.max_memory, t->limits.max_storage);
    js_accounts_apply_config(n);
    free(task);
}

void js_node_limit(struct js_node *n, const struct js_node_limits *limits)
{
    struct limit_task *t = must_malloc(sizeof *t);
    *t = (struct limit_task){.post = {.fn = run_limit}, .node = n, .limits = *limits};
    publish_limits(n, limits);
    net_post(n->api_loop, &t->post);
}

void js_node_loop_reloaded(struct js_node *n, struct net_loop *l)
{
    JS_ASSERT_OWNER(&n->shards[l->index]);
    if (l == n->api_loop)
        js_accounts_apply_config(n);
    if (n->cluster != NULL)
        js_cluster_reloaded(n->cluster, l->index);
    for (struct hosted_stream *h = n->shards[l->index].streams; h != NULL; h = h->next) {
        hosted_stream_reload(h);
        if (h->replica != NULL)
            replica_apply_reloaded_features(h->replica);
    }
}

void js_node_loop_stop(struct js_node *n, struct net_loop *l)
{
    JS_ASSERT_OWNER(&n->shards[l->index]);
    if (l == n->api_loop)
        js_clustered_stop(n, l);
    js_shard_stop(&n->shards[l->index]);
    tier_service_stop(n->options.tier);
    if (n->cluster != NULL) /* The streams have left their Raft groups by now. */
        js_cluster_stop(n->cluster, l->index);
    if (l != n->api_loop)
        return;
    js_restores_stop(n);
    js_retries_stop(n);
    net_disarm(l, &n->progress);
    js_set_aside_stop(n);
    for (struct js_account *a = n->accounts; a != NULL; a = a->next)
        js_account_close(a, l);
}

void js_node_free(struct js_node *n)
{
    if (n->api != NULL)
        js_api_free(n->api);
    free(n->accounts_by_name.items);
    while (n->accounts != NULL) {
        struct js_account *a = n->accounts;
        n->accounts = a->next;
        js_account_free(a);
    }
    if (n->meta != NULL)
        js_meta_free(n->meta);
    if (n->cluster != NULL)
        js_cluster_free(n->cluster);
    js_clustered_free(n);
    js_set_aside_free(n);
    for (unsigned i = 0; n->shards != NULL && i < n->shard_count; i++)
        js_shard_close(&n->shards[i]);
    js_writer_close(&n->writer);
    volume_close(&n->volume);
    tier_service_free(n->options.tier);
    arena_free(n->arena);
    free(n->shards);
    free(n->dir);
    free(n);
}
