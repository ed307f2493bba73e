#include "jetstream/node/clustered/clustered.h"

#include "jetstream/node/checks.h"
#include "jetstream/node/clustered/clustered_accounts.h"
#include "jetstream/node/clustered/clustered_adopt.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_converge.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_usage.h"
#include "jetstream/node/node.h"
#include "jetstream/node/node_state.h"
#include "jetstream/node/view.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CATCHUPS_MAX (INT64_C(64) << 20)

slice js_clustered_r1_info(const struct js_node *n)
{
    return n->clustered == NULL ? SLICE_EMPTY : slice_make(n->clustered->r1_info, n->clustered->r1_info_len);
}

static bool make_clustered(struct js_node *n)
{
    const struct js_node_options *o = &n->options;
    struct js_clustered *c = n->clustered = calloc(1, sizeof(*c));
    if (c == NULL)
        return false;
    struct codec_out out = codec_out_on(c->r1_info, sizeof(c->r1_info));
    struct codec_json_writer w = codec_json_writer_on(&out);
    c->node = n;
    ledger_init(&c->catchups, CATCHUPS_MAX);
    codec_json_object(&w);
    codec_json_put_string(&w, "name", o->clustering.name);
    codec_json_put_string(&w, "leader", o->server);
    codec_json_object_end(&w);
    c->r1_info_len = codec_out_ok(&out) ? out.len : 0;
    return true;
}

static int find_key(void *found, const char *name, bool is_dir)
{
    size_t len = strlen(name);
    *(bool *)found = !is_dir && len > 4 && strcmp(name + len - 4, ".key") == 0;
    return *(bool *)found;
}

/* Without the table of streams this server would join the others as a new one. */
static bool is_locked(const struct js_node *n)
{
    static const char *const dirs[] = {"", "/msgs"};
    char path[DISK_PATH_MAX];
    bool found = false;
    for (size_t i = 0; i < 2 && n->options.keys.key.len == 0 && !found; i++) {
        int len = snprintf(path, sizeof path, "%s/%.*s/_js_/_meta_%s", n->dir,
                           LOG_SLICE(n->options.system_account), dirs[i]);
        if (len > 0 && (size_t)len < sizeof path) /* there may be none yet */
            (void)disk_list(n->options.env->disk, path, find_key, &found);
    }
    return found;
}

bool js_clustered_open(struct js_node *n, char err[256])
{
    const struct js_node_options *o = &n->options;
    struct storage_port *ports[NET_LOOPS_MAX + 1];
    if (!o->clustering.on)
        return true;
    if (is_locked(n)) {
        snprintf(err, 256, "encrypted store encountered with no main key");
        return false;
    }
    for (unsigned i = 0; i < n->shard_count; i++)
        ports[i] = n->shards[i].host.port;
    n->log_keys = (struct raft_log_keys){.key = o->keys.key,
                                         .prev_key = o->keys.prev_key,
                                         .random = n->shards[0].host.random,
                                         .random_ctx = n->shards[0].host.random_ctx};
    if (!make_clustered(n))
        return false;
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
        .connected = o->clustering.connected,
        .connected_ctx = o->clustering.ctx,
        .has_hub = o->clustering.has_hub,
        .meta = &js_clustered_upper,
        .meta_ctx = n->clustered,
    };
    n->cluster = js_cluster_new(&co);
    if (n->cluster == NULL)
        return false;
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

void js_clustered_start(struct js_node *n)
{
    JS_ASSERT_API_LOOP(n);
    struct log *log = n->options.log;
    if (!js_clustered_open_table(n->clustered) || !js_clustered_listen(n->clustered)) {
        log_err(log, "out of memory, or no system account, for JetStream in a cluster");
        return;
    }
    js_clustered_adopt(n->clustered);
    int rc = js_cluster_start(n->cluster, n->options.clustering.expected);
    if (rc != 0)
        log_err(log, "Could not start metadata controller: %s", strerror(-rc));
}

void js_clustered_stop(struct js_node *n, struct net_loop *l)
{
    if (n->clustered != NULL)
        js_clustered_end(n->clustered, l);
}

void js_clustered_free(struct js_node *n)
{
    struct js_clustered *c = n->clustered;
    if (c == NULL)
        return;
    meta_engine_free(c->table);
    js_clustered_accounts_free(c);
    js_clustered_usage_free(c);
    js_converge_free(c);
    free(c->members);
    free(c->shown);
    free(c);
}

struct js_cluster *js_node_cluster(const struct js_node *n)
{
    return n->cluster;
}
