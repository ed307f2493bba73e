#include "jetstream/raft_groups/manager_private.h"
#include "base/memory_budget.h"

#include "base/must.h"
#include "base/sync_exemption.h"
#include "base/arena.h"
#include "base/container_of.h"
#include "store/files.h"
#include "store/storage_job.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define ONLINE_CHECK_NS INT64_C(100000000)

#define SCRUB_BYTES_PER_SECOND (8u << 20)   /* The scrub's read rate for the whole server. */
#define SCRUB_BYTES_MIN        (128u << 10) /* A smaller file costs this many bytes of the scrub budget. */

/* ---- groups ---- */

int js_cluster_configure_group(const struct js_cluster *c, unsigned loop, struct raft_node_config *config,
                               char dir[DISK_PATH_MAX])
{
    int n = snprintf(dir, DISK_PATH_MAX, "%s/%.*s/_js_/%.*s", c->options.dir,
                     LOG_SLICE(c->wires[loop].account->name), LOG_SLICE(config->group));
    config->disk = c->options.env->disk;
    config->dir = dir;
    config->keys = c->options.keys;
    config->port = c->options.ports[loop];
    config->raft.id = c->self;
    if (c->options.env->memory != NULL)
        config->raft.catchup_window = memory_budget_share(c->options.env->memory, 512, RAFT_CATCHUP_WINDOW);
    int64_t wall = env_wall_ns(c->options.env);
    config->raft.restart_term = wall > 0 ? (uint64_t)(wall / RAFT_MS) : 0;
    env_random(c->options.env, &config->raft.seed, sizeof config->raft.seed);
    return n < 0 || n >= DISK_PATH_MAX ? -ENAMETOOLONG : 0;
}

/* Only the call for the first group fsyncs directories that exist already, because a killed process may just
 * have changed them. */
int js_cluster_make_group_parent(struct js_cluster *c, const char *dir)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char parent[DISK_PATH_MAX];
    snprintf(parent, sizeof parent, "%.*s", (int)(strrchr(dir, '/') - dir), dir);
    bool is_first = !atomic_load(&c->parent_synced);
    int rc = files_errno(files_make_dirs(c->options.env->disk, parent, is_first));
    if (rc == 0 && is_first)
        rc = disk_sync_dir(c->options.env->disk, parent);
    atomic_store(&c->parent_synced, rc == 0);
    return rc;
}

int js_cluster_open_group(struct js_cluster *c, unsigned loop, struct raft_node_config *config,
                          const struct raft_upper *upper, void *ctx, struct traffic *traffic,
                          struct raft_group **out)
{
    char dir[DISK_PATH_MAX];
    struct raft_node *loaded = NULL;
    struct js_wire *w = &c->wires[loop];
    assert(loop < c->count && (traffic == NULL) == (out == &c->meta.group));
    int rc = w->open ? js_cluster_configure_group(c, loop, config, dir) : -ENOTCONN;
    if (rc == 0)
        rc = js_group_load_take(w, config->group, &loaded);
    if (rc == 0 && loaded == NULL)
        rc = js_cluster_make_group_parent(c, dir);
    if (rc == 0 && loaded != NULL)
        raft_group_start(c->shards[loop], config, loaded, upper, ctx, out);
    else if (rc == 0)
        rc = raft_group_open(c->shards[loop], config, upper, ctx, out);
    config->dir = NULL;
    if (rc != 0)
        return rc;
    if (traffic != NULL)
        js_traffic_attach(w, traffic, *out);
    js_wire_join(w, *out);
    return 0;
}

struct raft_node_config js_group_node_config(const struct js_group_config *g)
{
    return (struct raft_node_config){
        .group = g->name,
        .block_size = RAFT_LOG_BLOCK,
        .former_log = g->former_log,
        .raft = {.managed = true,
                 .initializing = g->fresh,
                 .preferred = g->preferred,
                 .learner = g->learner,
                 .volatile_log = g->memory},
        .boot = {.size = (uint32_t)g->peer_count, .count = (uint32_t)g->peer_count, .ids = g->peers},
    };
}

int js_group_open(struct js_cluster *c, unsigned loop, const struct js_group_config *g,
                  struct raft_group **out)
{
    struct raft_node_config config = js_group_node_config(g);
    struct traffic *traffic = js_traffic_new(g->account, g->stream);
    int rc = js_cluster_open_group(c, loop, &config, g->upper, g->ctx, traffic, out);
    if (rc != 0)
        free(traffic);
    return rc;
}

bool js_cluster_is_closing_groups(const struct js_cluster *c, unsigned loop)
{
    return raft_shard_is_closing_groups(c->shards[loop]);
}

enum raft_rc js_group_step_down(struct js_cluster *c, struct raft_group *g, raft_id preferred)
{
    raft_id online[RAFT_PEERS_MAX];
    const struct js_peers *all = js_cluster_peers(c);
    struct raft_event e = {.type = RAFT_EV_STEP_DOWN, .peer = preferred, .peers.ids = online};
    uint64_t stream = js_traffic_stream(&c->wires[raft_group_loop(g)], g);
    bool only_able = js_group_has_able_peer(c, g);
    for (size_t i = 0; i < all->count && e.peers.count < RAFT_PEERS_MAX; i++) {
        const struct js_peer *p = &all->list[i];
        if (only_able && p->id != preferred ? js_peer_can_serve(p, stream) : js_peer_is_available(p))
            online[e.peers.count++] = p->id;
    }
    return js_group_event(g, e);
}

int64_t js_cluster_reserve_scrub(struct js_cluster *c, unsigned loop, uint64_t bytes)
{
    int64_t *free_at = &c->wires[loop].scrub_free_at, now = c->options.loops->loops[loop].now;
    uint64_t cost =
        (bytes > SCRUB_BYTES_MIN ? bytes : SCRUB_BYTES_MIN) * c->count; /* the loops share the disk */
    *free_at = (*free_at > now ? *free_at : now) + (int64_t)(cost * 1000 / SCRUB_BYTES_PER_SECOND) * RAFT_MS;
    return *free_at;
}

/* ---- queries ---- */

const struct js_peers *js_cluster_peers(const struct js_cluster *c)
{
    return js_peers_now(c->peers);
}

raft_id js_cluster_self(const struct js_cluster *c)
{
    return c->self;
}

/* ---- coming online ---- */

static void bring_loop_online(struct net_loop *l, void *ctx)
{
    struct js_cluster *c = ctx;
    js_wire_online(&c->wires[l->index]);
    if (l == c->api_loop)
        js_meta_online(c);
}

/* Brings the groups online once this server may join its cluster, and otherwise checks again later. Groups
 * neither vote nor campaign before another server is connected, unless this server is a quorum by itself, as
 * after a rescue. */
static void try_to_come_online(void *ctx)
{
    struct js_cluster *c = ctx;
    const struct js_cluster_options *o = &c->options;
    bool alone = c->meta.group != NULL && js_group_state(c->meta.group).quorum == 1;
    bool connected = alone || o->connected(o->connected_ctx) || js_hub_leads(c);
    if (!connected)
        log_limited(o->log, LOG_WRN, "Waiting for routing to be established...");
    if (js_identity_may_join(c, connected)) {
        if (c->meta.group != NULL)
            js_restarts_save_start_time(c);
        atomic_store(&c->online, true);
        net_gather(o->loops, bring_loop_online, NULL, c);
        return;
    }
    net_arm(c->api_loop, &c->look, c->api_loop->now + ONLINE_CHECK_NS, try_to_come_online, c);
}

void js_cluster_check_online_soon(struct js_cluster *c)
{
    if (!atomic_load(&c->online) && c->options.connected(c->options.connected_ctx))
        net_arm(c->api_loop, &c->look, c->api_loop->now, try_to_come_online, c);
}

struct link_task {
    struct net_task post; /* Must be the first member. */
    struct js_cluster *cluster;
    raft_id server;
    bool there;
};

static void run_linked(struct net_task *task, struct net_loop *l)
{
    const struct link_task *t = CONTAINER_OF(task, struct link_task, post);
    struct js_cluster *c = t->cluster;
    if (l == c->api_loop)
        js_peers_linked(c->peers, t->server, t->there);
    if (!t->there && !l->stopping)
        raft_shard_peer_gone(c->shards[l->index], t->server);
    free(task);
}

void js_cluster_linked(struct js_cluster *c, slice server_name, bool there)
{
    for (unsigned i = 0; i < c->count; i++) {
        struct link_task *t = must_malloc(sizeof *t);
        *t = (struct link_task){{.fn = run_linked}, c, js_peer_id(server_name), there};
        net_post(&c->options.loops->loops[i], &t->post);
    }
}

/* ---- lifecycle ---- */

/* Copies the options, including their strings, which live only as long as the settings that they come from.
 * Returns false on allocation failure. */
static bool keep_options(struct js_cluster *c, const struct js_cluster_options *o)
{
    struct arena *arena = c->arena = arena_new(0);
    c->options = *o;
    c->options.dir = (const char *)arena_copy(arena, slice_str(o->dir)).ptr;
    c->options.server = arena_copy(arena, o->server);
    c->options.cluster = arena_copy(arena, o->cluster);
    c->options.domain = arena_copy(arena, o->domain);
    struct storage_port **ports = arena_array(arena, c->count, sizeof(struct storage_port *));
    for (unsigned i = 0; ports != NULL && i < c->count; i++)
        ports[i] = o->ports[i];
    c->options.ports = ports;
    return !arena_failed(arena);
}

static void make_shards(struct js_cluster *c)
{
    c->wires = must_calloc(c->count, sizeof *c->wires);
    c->shards = must_calloc(c->count, sizeof(struct raft_shard *));
    for (unsigned i = 0; i < c->count; i++) {
        const struct raft_shard_config config = {.loop = &c->options.loops->loops[i],
                                                 .transport = &js_wire_transport,
                                                 .transport_ctx = &c->wires[i]};
        c->shards[i] = raft_shard_new(&config);
    }
}

struct js_cluster *js_cluster_new(const struct js_cluster_options *o)
{
    struct js_cluster *c = must_calloc(1, sizeof *c);
    pthread_mutex_init(&c->fitness.lock, NULL);
    c->count = o->loops->count;
    c->api_loop = &o->loops->loops[c->count - 1];
    c->self = js_peer_id(o->server);
    if (keep_options(c, o)) {
        make_shards(c);
        c->peers = js_peers_new(c);
        js_hub_open(c);
        js_clocks_trust_own(c);
        return c;
    }
    js_cluster_free(c);
    return NULL;
}

bool js_cluster_begin(struct js_cluster *c, unsigned loop)
{
    const bool ok = js_wire_open(&c->wires[loop], c, loop);
    if (ok && loop != c->api_loop->index && c->options.review != NULL)
        js_fitness_watch_for_api_loop_hang(&c->wires[loop]);
    return ok;
}

/* Warns if the store was written by a clock that was ahead of this one. A large term reveals that, because it
 * is the time of a restart in milliseconds (raft/rollback.c). */
static void warn_of_early_clock(const struct js_cluster *c)
{
    int64_t behind_s =
        (int64_t)(js_group_state(c->meta.group).term / 1000) - env_wall_ns(c->options.env) / RAFT_S;
    if (behind_s > 60)
        log_wrn(
            c->options.log,
            "JetStream's store was written by a clock that was %lld seconds ahead of this one. Correct the "
            "clocks before you start from volume snapshots, or new messages can be lost",
            (long long)behind_s);
}

int js_cluster_start(struct js_cluster *c, unsigned expected)
{
    const struct js_wire *w = &c->wires[c->api_loop->index];
    if (!w->open)
        return -ENOTCONN;
    int rc = js_peers_listen(c->peers, w->account) ? js_identity_open(c) : -ENOMEM;
    if (rc != 0)
        return rc;
    net_arm(c->api_loop, &c->look, c->api_loop->now + ONLINE_CHECK_NS, try_to_come_online, c);
    rc = js_meta_open(c, expected);
    if (rc == 0 && c->meta.group != NULL)
        warn_of_early_clock(c);
    js_identity_report(c);
    return rc;
}

void js_cluster_leave(struct js_cluster *c, unsigned loop)
{
    raft_shard_leave(c->shards[loop]);
}

static void note_stopped(void *ctx)
{
    *(bool *)ctx = true;
}

void js_cluster_stop(struct js_cluster *c, unsigned loop)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    struct net_loop *l = &c->options.loops->loops[loop];
    bool stopped = false;
    net_disarm(l, &c->wires[loop].watch);
    if (l == c->api_loop) {
        net_disarm(l, &c->look);
        js_meta_close(c);
        js_identity_close(c);
        js_generations_close(c);
        js_peers_close(c->peers);
    }
    raft_shard_stop(c->shards[loop], note_stopped, &stopped);
    net_drain_inbox(l);
    while (!stopped) { /* Fsyncs of the groups are still in flight. */
        storage_wait(c->options.ports[loop]);
        net_drain_inbox(l);
    }
    js_wire_close(&c->wires[loop]);
}

void js_cluster_free(struct js_cluster *c)
{
    for (unsigned i = 0; i < c->count; i++) {
        if (c->shards != NULL)
            raft_shard_free(c->shards[i]);
        if (c->wires != NULL)
            js_wire_free(&c->wires[i]);
    }
    if (c->peers != NULL)
        js_peers_free(c->peers);
    assert(c->fitness.lags == NULL);
    pthread_mutex_destroy(&c->fitness.lock);
    arena_free(c->arena);
    free(c->wires);
    free(c->shards);
    free(c);
}
