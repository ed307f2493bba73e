#include "jetstream/node/clustered/clustered.h"

#include "base/errtext.h"
#include "base/memory_budget.h"
#include "base/must.h"
#include "jetstream/directory/adopt_list.h"
#include "jetstream/directory/confirmed.h"
#include "jetstream/group_log/repair.h"
#include "jetstream/node/clustered/clustered_accounts.h"
#include "jetstream/node/clustered/clustered_adopt.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_converge.h"
#include "jetstream/node/clustered/clustered_deleted.h"
#include "jetstream/node/clustered/clustered_holder.h"
#include "jetstream/node/clustered/clustered_late.h"
#include "jetstream/node/clustered/clustered_leaving.h"
#include "jetstream/node/clustered/clustered_marks.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_restored.h"
#include "jetstream/node/clustered/clustered_sizes.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/clustered/clustered_system.h"
#include "jetstream/node/clustered/clustered_usage.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/raft_groups/balance.h"
#include "store/room.h"

#include <errno.h>

#define CATCHUPS_MAX (INT64_C(64) << 20)

struct clustered_parts {
    struct js_clustered shared; /* Must be the first member. */
    struct clustered_api api;
    struct clustered_meta log;
    struct clustered_late late;
    struct clustered_accounts accounts;
    struct clustered_usage usage;
    struct clustered_holder holder;
    struct clustered_restored restored;
    struct clustered_leaving leaving;
    struct clustered_system removal;
    struct clustered_deleted deleted;
};

static struct js_clustered *allocate(void)
{
    struct clustered_parts *p = must_calloc(1, sizeof *p);
    p->shared.api = &p->api;
    p->shared.log = &p->log;
    p->shared.late = &p->late;
    p->shared.accounts = &p->accounts;
    p->shared.usage = &p->usage;
    p->shared.holder = &p->holder;
    p->shared.restored = &p->restored;
    p->shared.leaving = &p->leaving;
    p->shared.removal = &p->removal;
    p->shared.deleted = &p->deleted;
    return &p->shared;
}

static void make_clustered(struct js_node *n)
{
    const struct js_node_options *o = &n->options;
    struct js_clustered *c = n->clustered = allocate();
    struct codec_out out = codec_out_on(n->member.r1_info, sizeof(n->member.r1_info));
    struct codec_json_writer w = codec_json_writer_on(&out);
    c->node = n;
    c->is_loss_confirmed = confirmed_empty_volume(o->confirm_change, n->volume.id);
    int64_t catchups = o->clustering.max_catchup > 0 ? o->clustering.max_catchup : CATCHUPS_MAX;
    ledger_init(&n->member.catchups, memory_budget_share(o->env->memory, 16, catchups));
    int64_t slots = memory_budget_share(o->env->memory, REPAIR_SLOT_BYTES, INT32_MAX);
    ledger_init(&n->member.repairs, slots > 0 ? slots : 1);
    codec_json_object(&w);
    codec_json_put_string(&w, "name", o->clustering.name);
    codec_json_put_string(&w, "leader", o->server);
    codec_json_object_end(&w);
    n->member.r1_info_len = codec_out_ok(&out) ? out.len : 0;
}

static void follow_cluster_time(struct net_loop *l, void *clustered)
{
    if (!l->stopping)
        js_clock_follow(&((struct js_clustered *)clustered)->node->shards[l->index]);
}

static struct js_disk_state disk_state(void *clustered)
{
    struct js_node *n = ((struct js_clustered *)clustered)->node;
    struct js_writer *w = &n->writer;
    return (struct js_disk_state){js_writer_check_progress(w), storage_failed_jobs(w->storage),
                                  storage_is_full(w->storage),
                                  js_quota_is_reached(n, STORE_FILE) || js_quota_is_reached(n, STORE_MEMORY)};
}

/* Reviews the Raft groups of this loop's shard. On the API loop it also starts a handover of the meta group's
 * leadership, if the review of that group calls for one. */
static void review_groups(struct net_loop *l, void *clustered)
{
    struct js_clustered *c = clustered;
    struct js_shard *s = &c->node->shards[l->index];
    if (l->stopping)
        return;
    group_members_review(s);
    struct raft_group *meta = s == c->node->api_shard ? js_cluster_meta(c->node->cluster) : NULL;
    if (meta != NULL && js_group_review(c->node->cluster, meta, NULL) &&
        c->handover.out.state == HANDOVER_STAYS)
        (void)handover_begin(&c->handover, 0); /* The result is ignored, because this server leads here. */
}

bool js_clustered_open(struct js_node *n)
{
    const struct js_node_options *o = &n->options;
    struct storage_port *ports[NET_LOOPS_MAX + 1];
    if (!o->clustering.on)
        return true;
    for (unsigned i = 0; i < n->shard_count; i++)
        ports[i] = n->shards[i].host.port;
    n->log_keys = (struct raft_log_keys){.key = o->keys.key,
                                         .prev_key = o->keys.prev_key,
                                         .random = n->shards[0].host.random,
                                         .random_ctx = n->shards[0].host.random_ctx};
    make_clustered(n);
    const struct js_cluster_options co = {
        .env = o->env,
        .log = o->log,
        .loops = o->loops,
        .delivery = o->delivery,
        .accounts = o->accounts,
        .dir = n->dir,
        .ports = ports,
        .keys = o->keys.key.len > 0 || o->keys.prev_key.len > 0 ? &n->log_keys : NULL,
        .server = o->server,
        .cluster = o->clustering.name,
        .domain = o->domain,
        .volume = n->volume.id[0] != '\0' ? raft_id_of(n->volume.id) : 0,
        .connected = o->clustering.connected,
        .identified = o->clustering.identified,
        .connected_ctx = o->clustering.ctx,
        .knows_volume = o->knows_volume,
        .knows_volume_ctx = o->knows_volume_ctx,
        .has_hub = o->clustering.has_hub,
        .meta = &js_clustered_upper,
        .meta_ctx = n->clustered,
        .time_is_known = follow_cluster_time,
        .disk_state = disk_state,
        .review = review_groups,
    };
    n->cluster = js_cluster_new(&co);
    if (n->cluster == NULL)
        return false;
    js_balance_enable(n->cluster, o->clustering.balances_leaders);
    raft_id_text(js_cluster_self(n->cluster), n->clustered->self);
    return true;
}

void js_node_route_changed(struct js_node *n, slice server_name, bool there)
{
    if (n->cluster != NULL)
        js_cluster_linked(n->cluster, server_name, there);
}

bool js_node_joins(struct js_node *n, bool same_domain)
{
    return n->cluster == NULL ? same_domain : js_cluster_joins(n->cluster, same_domain);
}

bool js_node_is_outside_hub_meta_group(const struct js_node *n)
{
    return n->cluster != NULL && !js_hub_leads(n->cluster);
}

/* Returns 0 or -errno. */
static int start_meta_group(struct js_clustered *c)
{
    const struct js_node *n = c->node;
    js_deleted_open(c);
    int rc = js_holder_open(c);
    if (rc != 0)
        return rc;
    js_marks_open(c);
    js_stored_open(c);
    js_clustered_open_table(c);
    if (!js_clustered_listen(c))
        return -ENOMEM;
    return js_cluster_start(n->cluster, n->options.clustering.expected);
}

bool js_clustered_start(struct js_node *n, char err[JS_NODE_ERROR_MAX])
{
    JS_ASSERT_API_LOOP(n);
    char cause[ERRTEXT_MAX];
    slice system = n->options.system_account;
    if (accounts_find(accounts_now(n->options.accounts), system) == NULL) {
        snprintf(err, JS_NODE_ERROR_MAX, "a JetStream cluster needs the account \"%.*s\" (system_account)",
                 LOG_SLICE(system));
        return false;
    }
    enum store_rc listed = js_adopt_open(n->clustered);
    if (listed != STORE_OK) {
        snprintf(err, JS_NODE_ERROR_MAX, "could not read \"%s/" ADOPT_LIST_FILE "\" (store_dir): %s", n->dir,
                 store_rc_text(listed));
        return false;
    }
    listed = stream_marks_open(&n->root, &n->stream_marks);
    if (listed != STORE_OK) {
        snprintf(err, JS_NODE_ERROR_MAX, "could not read \"%s/" ROOT_STAGING "\" (store_dir): %s", n->dir,
                 store_rc_text(listed));
        return false;
    }
    int rc = start_meta_group(n->clustered);
    if (rc == 0)
        js_stored_wake(n->clustered);
    else if (rc == -ENOKEY || rc == -EKEYREJECTED)
        snprintf(err, JS_NODE_ERROR_MAX,
                 "could not start the metadata controller: neither jetstream.key nor jetstream.prev_key "
                 "opens its log");
    else
        snprintf(err, JS_NODE_ERROR_MAX,
                 "could not start the metadata controller in \"%s/%.*s/_js_/_meta_\" (store_dir): %s", n->dir,
                 LOG_SLICE(system), errtext(rc, cause));
    return rc == 0;
}

void js_clustered_free(struct js_node *n)
{
    struct js_clustered *c = n->clustered;
    if (c == NULL)
        return;
    meta_engine_free(c->table);
    meta_engine_free(c->rebuilt);
    js_clustered_accounts_free(c);
    js_clustered_usage_free(c);
    js_sizes_free(c);
    js_converge_free(c);
    js_stored_free(c);
    js_adopt_free(c);
    announcements_free(&c->announcements);
    js_holder_free(c);
    buf_free(&c->deleted->tombstones.kept);
    free(c->marks);
    free(c);
}

struct js_cluster *js_node_cluster(const struct js_node *n)
{
    return n->cluster;
}
