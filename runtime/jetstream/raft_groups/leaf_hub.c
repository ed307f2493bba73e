/* Decides whether a leaf node that shares its hub's system account joins the hub's meta group. With the
 * same JetStream domain both form one cluster, which the hub's servers lead
 * (docs/spec/jetstream-cluster.md 1.1). This server does not campaign until it knows the hub's domain. It
 * saves the result, so that the next start need not wait. */
#include "jetstream/raft_groups/manager_private.h"

#include "base/sync_exemption.h"
#include "account/accounts.h"
#include "base/container_of.h"
#include "store/files.h"

#include <midge/raft.h>
#include <stdio.h>
#include <stdlib.h>

/* This server's relation to its hub. The Go server stores these values in the meta group's peers.idx. midge
 * stores them as a digit in a file of its own, because its peers.idx follows the log. */
enum hub { UNHEARD, JOINED, APART };

#define HUB_FILE       "hub.idx"
#define PEERS_FILE_MAX 65536 /* The most bytes that are read from peers.idx. */

static void write_hub_state(const struct js_cluster *c, enum hub what)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char path[DISK_PATH_MAX], digit = (char)('0' + what);
    if (!files_path(path, c->options.dir, HUB_FILE) ||
        files_write(c->options.env->disk, path, slice_make(&digit, 1), c->options.dir) != STORE_OK)
        log_wrn(c->options.log, "JetStream could not write \"%s\": it will wait for its hub once more", path);
}

/* Returns the relation to the hub that the meta group's peers.idx shows. A server that has been in a cluster
 * without joining a hub has streams of its own, and so is APART. */
static enum hub read_peers(const struct js_cluster *c)
{
    const struct account *system = accounts_system(accounts_now(c->options.accounts));
    char path[DISK_PATH_MAX];
    SCOPED_BUF bytes = {0};
    struct codec_raft_event e;
    enum hub found = UNHEARD;
    int n = system == NULL ? -1
                           : snprintf(path, sizeof path, "%s/%.*s/_js_/_meta_/peers.idx", c->options.dir,
                                      LOG_SLICE(system->name));
    if (n > 0 && (size_t)n < sizeof path &&
        files_read(c->options.env->disk, path, PEERS_FILE_MAX, &bytes) != STORE_NOT_FOUND)
        found =
            codec_raft_decode(CODEC_RAFT_PEER_STATE, buf_view(&bytes), &e) && e.peer_state.extension == JOINED
                ? JOINED
                : APART;
    return found;
}

void js_hub_open(struct js_cluster *c)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF text = {0};
    atomic_store(&c->hub.known, APART);
    if (!c->options.has_hub)
        return;
    bool noted = files_path(path, c->options.dir, HUB_FILE) &&
                 files_read(c->options.env->disk, path, 1, &text) == STORE_OK && text.len == 1 &&
                 text.ptr[0] >= '0' + UNHEARD && text.ptr[0] <= '0' + APART;
    enum hub known = noted ? (enum hub)(text.ptr[0] - '0') : read_peers(c);
    if (!noted)
        write_hub_state(c, known);
    atomic_store(&c->hub.known, (int)known);
    if (known == UNHEARD)
        log_inf(c->options.log,
                "JetStream is waiting for the hub of its system account, whose domain decides whether this "
                "cluster joins it; `extension_hint: no_extend` skips the wait");
}

bool js_hub_leads(const struct js_cluster *c)
{
    return atomic_load(&c->hub.known) != APART;
}

static void on_hub_separate(struct net_task *task, struct net_loop *)
{
    struct js_cluster *c = CONTAINER_OF(task, struct js_cluster, hub.free);
    js_hub_save(c);
    if (c->meta.group == NULL)
        return; /* The meta group will be opened with the right to campaign. */
    js_group_notify(c->meta.group, (struct raft_event){.type = RAFT_EV_OBSERVER});
    js_meta_campaign(c);
}

void js_hub_save(struct js_cluster *c)
{
    if (atomic_load_explicit(&c->hub.unsaved, memory_order_relaxed) &&
        atomic_exchange(&c->hub.unsaved, false))
        write_hub_state(c, (enum hub)atomic_load(&c->hub.known));
}

static void run_joined(struct net_task *task, struct net_loop *)
{
    js_hub_save(CONTAINER_OF(task, struct js_cluster, hub.joined));
}

/* Runs on a connection loop, so the API loop writes the file. */
bool js_cluster_joins(struct js_cluster *c, bool same_domain)
{
    int known = UNHEARD;
    if (!same_domain) {
        if (atomic_exchange(&c->hub.known, APART) != APART) {
            atomic_store(&c->hub.unsaved, true);
            c->hub.free.fn = on_hub_separate;
            net_post(c->api_loop, &c->hub.free);
        }
        return false;
    }
    if (atomic_compare_exchange_strong(&c->hub.known, &known, JOINED)) {
        atomic_store(&c->hub.unsaved, true);
        c->hub.joined.fn = run_joined;
        net_post(c->api_loop, &c->hub.joined);
    } else if (known == APART) {
        log_wrn(c->options.log,
                "JetStream of this cluster stays independent, although its hub has the same domain");
    }
    return known != APART;
}
