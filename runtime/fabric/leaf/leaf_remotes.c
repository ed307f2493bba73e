/* The set of hubs that this server dials, and its update on a reload. [first loop] */
#include "fabric/leaf/leaf_private.h"

#include "base/arena.h"
#include "base/container_of.h"
#include "base/duration.h"
#include "base/must.h"
#include "identity/jwt.h"

#include <stdlib.h>

/* The limit for the whole handshake. Each step has a shorter timeout. */
#define HUB_TIMEOUT (60 * NS_PER_SECOND)

/* ---- cloning a remote, which outlives the configuration ---- */

static struct codec_json_strings copy_strings(struct arena *a, const struct codec_json_strings *from)
{
    struct codec_json_strings to = {.items = arena_array(a, from->count + 1, sizeof *to.items)};
    for (; to.items != NULL && to.count < from->count; to.count++)
        to.items[to.count] = arena_copy(a, from->items[to.count]);
    return to;
}

static struct fabric_url *copy_urls(struct arena *a, const struct leaf_remote *from)
{
    struct fabric_url *urls = arena_array(a, from->url_count + 1, sizeof *urls);
    for (size_t i = 0; urls != NULL && i < from->url_count; i++) {
        const struct fabric_url *u = &from->urls[i];
        urls[i] = *u;
        urls[i].scheme = arena_copy(a, u->scheme);
        urls[i].path = arena_copy(a, u->path);
        urls[i].host = arena_copy(a, u->host);
        urls[i].user = arena_copy(a, u->user);
        urls[i].password = arena_copy(a, u->password);
    }
    return urls;
}

static bool copy_remote(struct leaf_dial *d, const struct leaf_remote *from)
{
    struct arena *a = d->arena;
    d->remote = *from;
    d->remote.urls = copy_urls(a, from);
    d->remote.account = arena_copy(a, from->account);
    d->remote.seed = arena_copy(a, from->seed);
    d->remote.creds = arena_copy(a, from->creds);
    d->remote.proxy.host = arena_copy(a, from->proxy.host);
    d->remote.proxy_user = arena_copy(a, from->proxy_user);
    d->remote.proxy_password = arena_copy(a, from->proxy_password);
    d->remote.deny_imports = copy_strings(a, &from->deny_imports);
    d->remote.deny_exports = copy_strings(a, &from->deny_exports);
    d->remote.tls_block = NULL;
    d->remote.compression = NULL;
    if (from->tls != NULL)
        net_tls_context_ref(from->tls);
    if (from->proxy_tls != NULL)
        net_tls_context_ref(from->proxy_tls);
    return !arena_failed(a);
}

static void free_dial(struct leaf_dial *d)
{
    leaf_forget_key(d);
    free(d->announced);
    free(d->found);
    net_tls_context_drop(d->remote.tls);
    net_tls_context_drop(d->remote.proxy_tls);
    arena_free(d->arena);
    free(d);
}

static void free_dead(struct epoch_node *n)
{
    free_dial(CONTAINER_OF(n, struct leaf_dial, dead));
}

/* ---- dialling ---- */

/* Returns the remote's first host that is not an IP address, or an empty slice. It is the TLS name for a hub
 * that is dialled by address. */
static slice first_host_name(const struct leaf_remote *remote)
{
    for (size_t i = 0; i < remote->url_count; i++) {
        if (!net_addr_is_literal((const char *)remote->urls[i].host.ptr))
            return remote->urls[i].host;
    }
    return SLICE_EMPTY;
}

/* Randomizes the order of the URLs, so that leaf nodes spread over all hubs of a cluster. */
static void shuffle(struct leaf_nodes *n, struct fabric_url *urls, size_t count)
{
    for (size_t i = count; i > 1; i--) {
        uint32_t random;
        env_random(n->options.params.env, &random, sizeof random);
        struct fabric_url last = urls[i - 1];
        urls[i - 1] = urls[random % i];
        urls[random % i] = last;
    }
}

static void set_link_params(struct leaf_nodes *n, struct leaf_dial *d)
{
    d->params = link_params_copy(&n->options.params);
    d->params.auth_timeout = HUB_TIMEOUT + d->remote.tls_timeout + d->remote.proxy_tls_timeout;
    d->params.compression = d->remote.effective_compression;
    d->params.tls_name = first_host_name(&d->remote);
}

/* Returns whether the JWT in the remote's credentials file restricts its user. A file that cannot be read is
 * reported when the hub is dialled. */
static bool has_restricted_user(struct leaf_dial *d)
{
    char err[JWT_ERROR_MAX];
    leaf_read_key(&d->dial);
    struct jwt *t = d->jwt.len == 0 ? NULL : jwt_read_kind(d->jwt, JWT_USER, err);
    const struct claim_permissions *p = t == NULL ? NULL : &t->user.limits.permissions;
    bool restricted =
        p != NULL && (p->has_responses || p->publish.allow.count > 0 || p->publish.deny.count > 0 ||
                      p->subscribe.allow.count > 0 || p->subscribe.deny.count > 0);
    jwt_unref(t);
    leaf_forget_key(d);
    return restricted;
}

/* Restrictions may silently keep JetStream's API or its Raft traffic from crossing, so the log names them. */
static void log_restrictions(struct leaf_dial *d)
{
    const struct leaf_remote *r = &d->remote;
    const struct account *account = accounts_system(accounts_now(d->params.accounts));
    bool system = account != NULL && slice_eq(account->name, r->account);
    if (system && r->deny_exports.count > 0)
        log_inf(d->params.log, "Remote for System Account uses restricted export permissions");
    if (system && r->deny_imports.count > 0)
        log_inf(d->params.log, "Remote for System Account uses restricted import permissions");
    if (r->creds.len == 0 || !has_restricted_user(d))
        return;
    log_inf(d->params.log,
            "LeafNode Remote for %s%.*s uses credentials file \"%.*s\" with restricted permissions",
            system ? "System Account" : "Account ", system ? 0 : (int)r->account.len,
            (const char *)slice_ptr(r->account), LOG_SLICE(r->creds));
}

static void add_hub(struct leaf_nodes *n, const struct leaf_remote *from)
{
    struct leaf_dial *d = must_calloc(1, sizeof *d);
    d->arena = arena_new(0);
    struct fabric_url *urls = arena_array(d->arena, from->url_count + 1, sizeof *urls);
    if (urls == NULL || !copy_remote(d, from)) {
        log_err(n->options.params.log, "out of memory for a leafnode remote");
        free_dial(d);
        return;
    }
    memcpy(urls, d->remote.urls, from->url_count * sizeof *urls);
    if (!from->no_randomize)
        shuffle(n, urls, from->url_count);
    d->configured = urls;
    d->configured_count = from->url_count;
    set_link_params(n, d);
    d->dial = (struct dial){.kind = &n->dialling,
                            .owner = n,
                            .urls = urls,
                            .url_count = from->url_count,
                            .timeout = from->dial_timeout > 0 ? from->dial_timeout : n->dialling.timeout};
    if (d->remote.proxy.host.len > 0)
        d->dial.through = &d->remote.proxy;
    log_restrictions(d);
    d->next = n->dials;
    n->dials = d;
    dial_begin(&d->dial);
}

static void drop_hub(struct leaf_dial *d)
{
    dial_stop(&d->dial);
    leaf_cancel_migration(d);
    if (d->leaf != NULL)
        link_close(&d->leaf->link, "Client Closed");
}

/* Unlinks and retires the dials that are stopped and no longer busy. */
static void retire_stopped_dials(struct leaf_nodes *n)
{
    struct leaf_dial **at = &n->dials;
    while (*at != NULL) {
        struct leaf_dial *d = *at;
        if (d->dial.over && !d->dial.busy) {
            *at = d->next;
            epoch_retire(&n->options.params.loops->loops[0].reader, &d->dead, free_dead);
        } else {
            at = &d->next;
        }
    }
}

/* ---- updating the set of remotes ---- */

static bool same_url(const struct fabric_url *a, const struct fabric_url *b)
{
    return a->port == b->port && slice_eq(a->host, b->host) && slice_eq(a->scheme, b->scheme) &&
           slice_eq(a->user, b->user) && slice_eq(a->password, b->password) && slice_eq(a->path, b->path);
}

bool leaf_remote_same(const struct leaf_remote *a, const struct leaf_remote *b)
{
    bool same = a->url_count == b->url_count && slice_eq(a->account, b->account) &&
                slice_eq(a->creds, b->creds) && slice_eq(a->seed, b->seed);
    for (size_t i = 0; same && i < a->url_count; i++)
        same = same_url(&a->urls[i], &b->urls[i]);
    return same;
}

static bool is_wanted(const struct leaf_dial *d, const struct leaf_remote *remotes, size_t count)
{
    size_t i = 0;
    while (i < count && (remotes[i].disabled || !leaf_remote_same(&remotes[i], &d->remote)))
        i++;
    return i < count;
}

static struct leaf_dial *dial_of(const struct leaf_nodes *n, const struct leaf_remote *remote)
{
    struct leaf_dial *d = n->dials;
    while (d != NULL && (d->dial.over || !leaf_remote_same(&d->remote, remote)))
        d = d->next;
    return d;
}

static void replace_tls(struct net_tls_context **old, struct net_tls_context *new)
{
    if (new != NULL)
        net_tls_context_ref(new);
    net_tls_context_drop(*old);
    *old = new;
}

/* Applies a reload to a remote. Certificate pins and compression take effect at once, the other TLS settings
 * from the next attempt on. */
static void reload_remote(struct leaf_dial *d, const struct leaf_remote *r)
{
    replace_tls(&d->remote.tls, r->tls);
    replace_tls(&d->remote.proxy_tls, r->proxy_tls);
    d->remote.tls_first = r->tls_first;
    d->remote.effective_compression = d->params.compression = r->effective_compression;
    d->remote.proxy_tls_timeout = r->proxy_tls_timeout;
    if (d->leaf != NULL && d->leaf->secured && r->tls != NULL &&
        !net_tls_is_pinned(r->tls, d->leaf->link.conn.tls))
        link_close(&d->leaf->link, "TLS Handshake Failure");
    else if (d->leaf != NULL && (!d->leaf->secured || link_check_ca_still_trusted(&d->leaf->link, r->tls)))
        link_update_compression(&d->leaf->link, &r->effective_compression);
}

/* Records whether an earlier `remotes` entry connects the same account to a hub. If so, and this hub has no
 * domain, MQTT tells it apart from the first by an alias (mqtt/leaf/domains.c). */
static void mark_if_not_first_hub_of_account(struct leaf_dial *d, const struct leaf_remote *remotes,
                                             size_t at)
{
    bool is_further = false;
    for (size_t i = 0; i < at && !remotes[at].hub; i++)
        is_further |= !remotes[i].hub && slice_eq(remotes[i].account, remotes[at].account);
    if (is_further && !d->is_further_hub && d->leaf != NULL && d->leaf->mqtt.peer_follows)
        link_close(&d->leaf->link, "Client Closed"); /* Its forwarding queue may pass to the earlier hub. */
    d->is_further_hub = is_further;
}

void leaf_nodes_set(struct leaf_nodes *n, const struct leaf_remote *remotes, size_t count)
{
    for (struct leaf_dial *d = n->dials; d != NULL && !n->stopped; d = d->next) {
        if (!d->dial.over && !is_wanted(d, remotes, count))
            drop_hub(d);
    }
    retire_stopped_dials(n);
    for (size_t i = 0; i < count; i++) {
        const struct leaf_remote *r = &remotes[i];
        struct leaf_dial *d = dial_of(n, r);
        if (!n->stopped && !r->disabled && d != NULL)
            reload_remote(d, r);
        else if (!n->stopped && !r->disabled && r->url_count > 0)
            add_hub(n, r);
        if ((d = dial_of(n, r)) != NULL && !r->disabled)
            mark_if_not_first_hub_of_account(d, remotes, i);
        net_tls_context_drop(r->tls);
        net_tls_context_drop(r->proxy_tls);
    }
}

void leaf_remotes_stop(struct leaf_nodes *n)
{
    n->stopped = true;
    for (struct leaf_dial *d = n->dials; d != NULL; d = d->next) {
        dial_stop(&d->dial);
        net_disarm(&n->options.params.loops->loops[0], &d->migration_timer);
    }
}

void leaf_remotes_free(struct leaf_nodes *n)
{
    while (n->dials != NULL) {
        struct leaf_dial *d = n->dials;
        n->dials = d->next;
        free_dial(d);
    }
}
