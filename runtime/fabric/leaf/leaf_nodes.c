#include "fabric/leaf/leaf_private.h"

#include "base/must.h"
#include "websocket/websocket.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

static void on_accept_error(int err, int, void *ctx)
{
    struct leaf_nodes *n = ctx;
    log_limited_key(n->options.params.log, LOG_ERR, SLICE_LIT("leafnode accept"),
                    "Temporary Leafnode Accept Error: %s", strerror(-err));
}

/* ---- the settings of inbound connections ---- */

struct leaf_inbound_state *leaf_inbound_state_use(struct leaf_nodes *n)
{
    pthread_mutex_lock(&n->entry_lock);
    struct leaf_inbound_state *e = n->entry;
    atomic_fetch_add(&e->users, 1);
    pthread_mutex_unlock(&n->entry_lock);
    return e;
}

void leaf_inbound_state_drop(struct leaf_inbound_state *e)
{
    if (e == NULL || atomic_fetch_sub(&e->users, 1) > 1)
        return;
    net_tls_context_drop(e->inbound.tls);
    free(e);
}

static void replace_inbound_state(struct leaf_nodes *n, const struct leaf_inbound *inbound)
{
    struct leaf_inbound_state *e = must_calloc(1, sizeof *e);
    e->params = link_params_copy(&n->options.params);
    e->params.tls = inbound->tls;
    e->params.compression = inbound->compression;
    e->inbound = *inbound;
    atomic_init(&e->users, 1);
    pthread_mutex_lock(&n->entry_lock);
    struct leaf_inbound_state *old = n->entry;
    n->entry = e;
    pthread_mutex_unlock(&n->entry_lock);
    leaf_inbound_state_drop(old);
}

static void each_leaf(struct leaf_nodes *n, void (*fn)(struct link *l, struct touched *t), struct touched *t)
{
    for (struct account_link *at = fabric_first_link(n->fabric); at != NULL; at = at->next) {
        if (at->leafs == NULL)
            continue;
        pthread_mutex_lock(&at->leafs->lock);
        for (struct leaf *f = at->leafs->leafs; f != NULL; f = f->next)
            fn(&f->link, t);
        pthread_mutex_unlock(&at->leafs->lock);
    }
}

static void reload_if_accepted(struct link *l, struct touched *t)
{
    if (l->dial == NULL)
        link_renew(l, t);
}

/* Applies the reloaded settings to the link if it runs on the loop that owns `t`. */
static void reload_if_on_loop(struct link *l, struct touched *t)
{
    if (t == &l->conn.loop->touched)
        link_renew(l, t);
}

void leaf_nodes_loop_reloaded(struct leaf_nodes *n, struct net_loop *l)
{
    each_leaf(n, reload_if_on_loop, &l->touched);
    for (struct account_link *at = l->index == 0 ? fabric_first_link(n->fabric) : NULL; at != NULL;
         at = at->next)
        leaf_nodes_evict(at->account);
}

void leaf_nodes_set_inbound(struct leaf_nodes *n, const struct leaf_inbound *inbound)
{
    replace_inbound_state(n, inbound);
    each_leaf(n, reload_if_accepted, &n->options.params.loops->loops[0].touched);
}

static void leave_hub(struct link *l, struct touched *t)
{
    if (l->dial != NULL)
        link_request_close(l, t, "Cluster Name Conflict");
}

void leaf_nodes_renamed(struct leaf_nodes *n, struct touched *t)
{
    each_leaf(n, leave_hub, t);
}

/* ---- lifecycle ---- */

struct leaf_nodes *leaf_nodes_new(const struct leaf_options *o, struct fabric *fabric)
{
    static const struct net_listener_handler handler = {.accepted = leaf_accept, .trouble = on_accept_error};
    struct leaf_nodes *n = must_calloc(1, sizeof *n);
    n->options = *o;
    n->fabric = fabric;
    pthread_mutex_init(&n->entry_lock, NULL);
    pthread_mutex_init(&n->alias_lock, NULL);
    n->dialling = (struct dial_kind){.env = o->params.env,
                                     .log = o->params.log,
                                     .loops = o->params.loops,
                                     .reports = o->params.dial_reports,
                                     .error = "Error trying to connect as leafnode to remote server",
                                     .names_server = true,
                                     .trying = "Trying to connect as leafnode to remote server on",
                                     .wait = o->reconnect,
                                     .spread = o->reconnect,
                                     .timeout = o->dial_timeout,
                                     .prepare = leaf_read_key,
                                     .needless = leaf_next_attempt,
                                     .connected = leaf_dialled};
    n->listener = net_listener_new(o->params.loops, &handler, n);
    net_listener_set_accept_guard(n->listener, o->params.guard);
    replace_inbound_state(n, &o->inbound);
    fabric->leafs = n;
    return n;
}

/* Builds this listener's URL and puts it into the INFO that routes advertise. */
static void make_url(struct leaf_nodes *n)
{
    const struct codec_info *info = &n->options.info;
    bool v6 = memchr(info->host.ptr, ':', info->host.len) != NULL;
    int port = n->options.advertised ? (int)info->port : leaf_nodes_port(n);
    snprintf(n->url, sizeof n->url, v6 ? "[%.*s]:%d" : "%.*s:%d", LOG_SLICE(info->host), port);
    n->url_item = slice_str(n->url);
    n->fabric->options.info.leafnode_urls = (struct codec_json_strings){&n->url_item, 1};
}

static int listen_on(struct leaf_nodes *n)
{
    const struct leaf_options *o = &n->options;
    int port = net_listener_open_host(n->listener, o->params.env, o->host, o->port);
    if (port < 0)
        return port;
    atomic_store(&n->port, port);
    if (!o->no_advertise)
        make_url(n);
    log_inf(o->params.log, "Listening for leafnode connections on %s:%d", o->host, leaf_nodes_port(n));
    return 0;
}

int leaf_nodes_start(struct leaf_nodes *n)
{
    const struct leaf_options *o = &n->options;
    /* Leaf connections can register only in accounts that the fabric knows. */
    n->fabric->events->accounts_needed(n->fabric);
    int rc = o->host == NULL ? 0 : listen_on(n);
    if (rc == 0)
        leaf_nodes_set(n, o->remotes, o->remote_count);
    n->took_remotes = rc == 0;
    return rc;
}

void leaf_nodes_stop(struct leaf_nodes *n)
{
    net_listener_close(n->listener);
    leaf_remotes_stop(n);
}

void leaf_nodes_free(struct leaf_nodes *n)
{
    if (n == NULL)
        return;
    if (n->listener != NULL)
        net_listener_free(n->listener);
    for (size_t i = 0; !n->took_remotes && i < n->options.remote_count; i++) {
        net_tls_context_drop(n->options.remotes[i].tls);
        net_tls_context_drop(n->options.remotes[i].proxy_tls);
    }
    net_tls_context_drop(n->options.tls_default);
    leaf_inbound_state_drop(n->entry);
    pthread_mutex_destroy(&n->entry_lock);
    leaf_aliases_free(n);
    leaf_remotes_free(n);
    websocket_loop_free(n->websocket);
    free(n);
}

int leaf_nodes_port(const struct leaf_nodes *n)
{
    return atomic_load(&n->port);
}
