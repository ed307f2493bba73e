/* The remote clusters that this server dials, and their URLs: docs/spec/fabric.md 4.2 and 4.6. */
#include "fabric/gateway/gateway_private.h"

#include "base/container_of.h"
#include "base/duration.h"
#include "base/must.h"

#include <stdio.h>
#include <stdlib.h>

/* ---- addresses ---- */

static struct gateway_url *find_url(const struct gateway_cluster *c, slice text)
{
    struct gateway_url *u = c->known;
    while (u != NULL && !slice_eq_str(text, u->text))
        u = u->next;
    return u;
}

static bool is_host_name(slice host)
{
    char text[256];
    snprintf(text, sizeof text, "%.*s", LOG_SLICE(host));
    return !net_addr_is_literal(text);
}

/* Adds a URL to the cluster, unless it is known or invalid. The caller holds the gateways' lock if the
 * cluster is in their list. */
static void add_url(struct gateway_cluster *c, slice text, const struct fabric_url *configured)
{
    struct fabric_url url = {.port = 0};
    if (find_url(c, text) != NULL || (configured == NULL && !dial_read_address(text, &url.host, &url.port)))
        return;
    struct gateway_url *u = must_calloc(1, sizeof *u + text.len + 1);
    memcpy(u->text, text.ptr, text.len);
    u->configured = configured != NULL;
    if (configured != NULL)
        u->url = *configured;
    else
        dial_read_address(slice_str(u->text), &u->url.host, &u->url.port);
    if (c->tls_name[0] == '\0' && is_host_name(u->url.host))
        snprintf(c->tls_name, sizeof c->tls_name, "%.*s", LOG_SLICE(u->url.host));
    u->next = c->known;
    c->known = u;
}

static bool is_among(const struct codec_json_strings *urls, const char *text)
{
    size_t i = 0;
    while (i < urls->count && !slice_eq_str(urls->items[i], text))
        i++;
    return i < urls->count;
}

void clusters_set_urls(struct gateway_cluster *c, const struct codec_json_strings *urls)
{
    struct gateways *gs = c->dial.owner;
    pthread_mutex_lock(&gs->lock);
    for (struct gateway_url **at = &c->known; *at != NULL;) {
        struct gateway_url *u = *at;
        if (u->configured || is_among(urls, u->text)) {
            at = &u->next;
        } else {
            *at = u->next;
            free(u);
        }
    }
    for (size_t i = 0; i < urls->count; i++)
        add_url(c, urls->items[i], NULL);
    pthread_mutex_unlock(&gs->lock);
}

static uint64_t url_hash(const struct fabric_url *u)
{
    return hash_bytes(u->host, u->port);
}

/* Gives the dial a shuffled copy of the cluster's URLs, because the list may change while it resolves one.
 * The URL of the last attempt is not put first, because a frozen server still accepts connections. Returns
 * false if the dial has no URLs. */
static bool copy_urls(struct gateways *gs, struct gateway_cluster *c)
{
    size_t count = 0, bytes = 0;
    pthread_mutex_lock(&gs->lock);
    for (const struct gateway_url *u = c->known; u != NULL; u = u->next, count++)
        bytes += u->url.host.len;
    struct fabric_url *urls = count == 0 ? NULL : must_malloc(count * sizeof *urls + bytes);
    char *text = urls == NULL ? NULL : (char *)(urls + count);
    size_t n = 0;
    for (const struct gateway_url *u = c->known; urls != NULL && u != NULL; u = u->next, n++) {
        uint32_t random;
        env_random(gs->options.params.env, &random, sizeof random);
        size_t at = random % (n + 1);
        memcpy(text, u->url.host.ptr, u->url.host.len);
        urls[n] = urls[at];
        urls[at] = u->url;
        urls[at].host = slice_make(text, u->url.host.len);
        text += u->url.host.len;
    }
    pthread_mutex_unlock(&gs->lock);
    if (urls == NULL)
        return c->urls != NULL;
    if (url_hash(&urls[0]) == c->last_url) {
        const struct fabric_url last = urls[0];
        urls[0] = urls[count - 1];
        urls[count - 1] = last;
    }
    free(c->urls);
    c->urls = c->dial.urls = urls;
    c->dial.url_count = count;
    c->dial.url_at = 0;
    return true;
}

/* ---- attempts ---- */

static bool begin_round(struct dial *d)
{
    return !copy_urls(d->owner, cluster_of(d));
}

static void log_dial_attempt(const struct dial *d, const char *before, const char *after)
{
    const struct gateway_cluster *c = cluster_of((struct dial *)(uintptr_t)d);
    const struct fabric_url *u = dial_url(d);
    enum log_level level = !dial_reports(d) ? LOG_DBG : after[0] == '\0' ? LOG_INF : LOG_ERR;
    char ip[NET_ADDR_TEXT];
    net_addr_text(&d->addr, ip);
    log_at(d->kind->log, level, "%s %s gateway \"%s\" (%.*s:%u) at %s:%u (attempt %u)%s", before,
           c->explicit ? "explicit" : "implicit", c->name, LOG_SLICE(u->host), u->port, ip, u->port,
           d->attempts, after);
}

static void on_connecting(struct dial *d)
{
    cluster_of(d)->last_url = url_hash(dial_url(d));
    log_dial_attempt(d, "Connecting to", "");
}

static bool has_inbound(const struct gateways *gs, const char *name)
{
    const struct gateway_set *set = gateways_now(gs);
    size_t i = 0;
    while (set != NULL && i < set->count &&
           (gateway_outbound(set->gateways[i]) || strcmp(set->gateways[i]->name, name) != 0))
        i++;
    return set != NULL && i < set->count;
}

/* Logs the failure. After its retries, a discovered cluster is given up, unless it has an inbound connection
 * to this server. */
static void on_failed(struct dial *d, const char *why, bool round)
{
    struct gateways *gs = d->owner;
    struct gateway_cluster *c = cluster_of(d);
    char after[520];
    snprintf(after, sizeof after, ": %s", why);
    log_dial_attempt(d, "Error connecting to", after);
    if (round && !c->explicit && d->attempts > gs->options.retries && !has_inbound(gs, c->name))
        dial_stop(d);
}

/* ---- clusters ---- */

static void free_cluster(struct epoch_node *n)
{
    struct gateway_cluster *c = CONTAINER_OF(n, struct gateway_cluster, dead);
    while (c->known != NULL) {
        struct gateway_url *u = c->known;
        c->known = u->next;
        free(u);
    }
    free(c->urls);
    free(c);
}

static struct gateway_cluster *find(const struct gateways *gs, slice name)
{
    struct gateway_cluster *c = gs->clusters;
    while (c != NULL && (c->dial.over || !slice_eq_str(name, c->name)))
        c = c->next;
    return c;
}

/* [first loop, under the lock] Frees the clusters whose dials were given up. */
static void prune(struct gateways *gs)
{
    struct gateway_cluster **at = &gs->clusters;
    while (*at != NULL) {
        struct gateway_cluster *c = *at;
        if (c->dial.over && !c->dial.busy) {
            *at = c->next;
            epoch_retire(&gs->options.params.loops->loops[0].reader, &c->dead, free_cluster);
        } else {
            at = &c->next;
        }
    }
}

static struct gateway_cluster *new_cluster(struct gateways *gs, slice name)
{
    struct gateway_cluster *c = must_calloc(1, sizeof *c);
    snprintf(c->name, sizeof c->name, "%.*s", LOG_SLICE(name));
    c->hash = gateway_hash_of(name);
    c->params = link_params_copy(&gs->options.params);
    c->dial = (struct dial){.kind = &gs->dialling, .owner = gs};
    return c;
}

static void add_configured(struct gateways *gs, const struct gateway_remote *remote)
{
    struct gateway_cluster *c = new_cluster(gs, remote->name);
    c->explicit = true;
    if (remote->tls_timeout > 0)
        c->params.auth_timeout = remote->tls_timeout; /* on a dialled link it covers only TLS */
    for (size_t i = 0; i < remote->url_count; i++) {
        const struct fabric_url *u = &remote->urls[i];
        char text[300];
        bool v6 = memchr(u->host.ptr, ':', u->host.len) != NULL;
        snprintf(text, sizeof text, v6 ? "[%.*s]:%u" : "%.*s:%u", LOG_SLICE(u->host), u->port);
        add_url(c, slice_str(text), u);
    }
    c->next = gs->clusters;
    gs->clusters = c;
}

static void dial_configured_clusters(void *ctx)
{
    struct gateways *gs = ctx;
    for (struct gateway_cluster *c = gs->clusters; c != NULL; c = c->next) {
        if (c->explicit)
            dial_begin(&c->dial);
    }
}

void clusters_start(struct gateways *gs)
{
    const struct gateways_options *o = &gs->options;
    struct net_loop *l = &o->params.loops->loops[0];
    gs->dialling = (struct dial_kind){.env = o->params.env,
                                      .log = o->params.log,
                                      .loops = o->params.loops,
                                      .reports = o->params.dial_reports,
                                      .wait = NS_PER_SECOND,
                                      .timeout = NS_PER_SECOND,
                                      .backoff = o->backoff,
                                      .rounds = true,
                                      .connected = gateway_dialled,
                                      .needless = begin_round,
                                      .connecting = on_connecting,
                                      .failed = on_failed};
    pthread_mutex_lock(&gs->lock);
    for (size_t i = 0; i < o->remote_count; i++) {
        /* All clusters may share one list of remotes, so this cluster's own entry is skipped. Of two entries
         * with one name, the first counts. */
        if (!slice_eq(o->remotes[i].name, o->name) && find(gs, o->remotes[i].name) == NULL)
            add_configured(gs, &o->remotes[i]);
    }
    pthread_mutex_unlock(&gs->lock);
    /* The delay lets the cluster's routes form first, so that the first INFO can list the gateway URLs of all
     * its servers. */
    net_arm(l, &gs->begin_timer, l->now + NS_PER_SECOND, dial_configured_clusters, gs);
}

void clusters_stop(struct gateways *gs)
{
    gs->stopped = true;
    net_disarm(&gs->options.params.loops->loops[0], &gs->begin_timer);
    for (struct gateway_cluster *c = gs->clusters; c != NULL; c = c->next)
        dial_stop(&c->dial);
}

void clusters_free(struct gateways *gs)
{
    while (gs->clusters != NULL) {
        struct gateway_cluster *c = gs->clusters;
        gs->clusters = c->next;
        free_cluster(&c->dead);
    }
}

bool clusters_know(struct gateways *gs, slice name)
{
    pthread_mutex_lock(&gs->lock);
    bool known = find(gs, name) != NULL;
    pthread_mutex_unlock(&gs->lock);
    return known;
}

/* ---- clusters discovered by gossip ---- */

static void add_discovered_cluster(struct net_task *task, struct net_loop *)
{
    struct gateway_cluster *c = cluster_of(CONTAINER_OF(task, struct dial, task));
    struct gateways *gs = c->dial.owner;
    pthread_mutex_lock(&gs->lock);
    prune(gs);
    struct gateway_cluster *known = find(gs, slice_str(c->name));
    for (const struct gateway_url *u = known == NULL ? NULL : c->known; u != NULL; u = u->next)
        add_url(known, slice_str(u->text), NULL);
    bool add = known == NULL && !gs->stopped;
    if (add) {
        c->next = gs->clusters;
        gs->clusters = c;
    }
    pthread_mutex_unlock(&gs->lock);
    if (add)
        dial_begin(&c->dial);
    else
        free_cluster(&c->dead);
}

void clusters_discovered(struct gateways *gs, const struct codec_info *info)
{
    if (slice_eq(info->gateway, gs->options.name) || info->gateway.len == 0 ||
        info->gateway.len >= ROUTE_NAME)
        return;
    struct gateway_cluster *c = new_cluster(gs, info->gateway);
    for (size_t i = 0; i < info->gateway_urls.count; i++)
        add_url(c, info->gateway_urls.items[i], NULL);
    if (c->known == NULL) {
        free_cluster(&c->dead);
        return;
    }
    c->dial.task.fn = add_discovered_cluster;
    net_post(&gs->options.params.loops->loops[0], &c->dial.task);
}

void clusters_each(struct gateways *gs, const struct codec_info *like,
                   void (*fn)(void *ctx, const struct codec_info *info), void *ctx)
{
    pthread_mutex_lock(&gs->lock);
    for (const struct gateway_cluster *c = gs->clusters; c != NULL; c = c->next) {
        struct codec_info info = *like;
        size_t count = 0;
        for (const struct gateway_url *u = c->known; u != NULL; u = u->next)
            count++;
        if (c->dial.over || count == 0)
            continue;
        slice *items = must_malloc(count * sizeof *items);
        info.gateway = slice_str(c->name);
        info.gateway_urls.items = items;
        for (const struct gateway_url *u = c->known; u != NULL; u = u->next)
            items[info.gateway_urls.count++] = slice_str(u->text);
        fn(ctx, &info);
        free(items);
    }
    pthread_mutex_unlock(&gs->lock);
}
