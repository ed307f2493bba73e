#include "jetstream/raft_groups/group_load.h"

#include "base/must.h"
#include "jetstream/raft_groups/manager_private.h"
#include "store/files.h"
#include "store/storage.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

/*   state   ran  node                             wire->offered
 *   new     no   NULL                             not this load
 *   loaded  yes  the opened files, unless rc < 0  this load after js_group_load_offer
 *   taken   yes  NULL                             not this load */
struct js_group_load {
    struct js_cluster *cluster;
    struct js_wire *wire;
    struct raft_node_config config;
    int64_t now;
    bool ran, is_new;
    int rc;
    struct raft_node *node;
    char dir[DISK_PATH_MAX];
    raft_id peers[]; /* The peer IDs, followed by the group's name. */
};

struct js_group_load *js_group_load_new(struct js_cluster *c, unsigned loop, const struct js_group_config *g,
                                        struct storage *storage)
{
    size_t ids = g->peer_count * sizeof(raft_id);
    if (!c->wires[loop].open || js_cluster_is_closing_groups(c, loop))
        return NULL;
    struct js_group_load *l = must_calloc(1, sizeof *l + ids + g->name.len);
    struct js_group_config copy = *g;
    copy.peers = ids == 0 ? l->peers : memcpy(l->peers, g->peers, ids);
    copy.name = slice_make(memcpy(&l->peers[g->peer_count], slice_ptr(g->name), g->name.len), g->name.len);
    l->cluster = c;
    l->wire = &c->wires[loop];
    l->config = js_group_node_config(&copy);
    l->now = raft_shard_configure(c->shards[loop], &l->config);
    if (js_cluster_configure_group(c, loop, &l->config, l->dir) == 0) {
        l->config.opening_port = storage_port_new(storage, NULL, NULL);
        return l;
    }
    free(l);
    return NULL;
}

void js_group_load_run(struct js_group_load *l)
{
    struct env *env = l->cluster->options.env;
    struct disk_stat st;
    assert(!l->ran && l->node == NULL);
    l->ran = true;
    l->is_new = disk_stat(env->disk, l->dir, &st) == -ENOENT;
    l->rc = js_cluster_make_group_parent(l->cluster, l->dir);
    if (l->rc == 0)
        l->rc = raft_node_open(&l->config, l->now, env_wall_ns(env), &l->node);
}

void js_group_load_offer(struct js_group_load *l)
{
    if (l->ran)
        l->wire->offered = l;
}

int js_group_load_take(struct js_wire *w, slice group, struct raft_node **node)
{
    struct js_group_load *l = w->offered;
    *node = NULL;
    if (l == NULL || !slice_eq(l->config.group, group))
        return 0;
    assert(l->ran && l->wire == w);
    w->offered = NULL;
    *node = l->node;
    l->node = NULL;
    return l->rc;
}

void js_group_load_free(struct js_group_load *l)
{
    if (l == NULL)
        return;
    if (l->wire->offered == l)
        l->wire->offered = NULL;
    raft_node_close(l->node);
    /* If the removal fails, the files are only those of a group that has never voted. */
    if (l->node != NULL && l->is_new)
        (void)files_remove_tree(l->cluster->options.env->disk, l->dir);
    storage_port_free(l->config.opening_port);
    free(l);
}
