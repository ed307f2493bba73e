/* URL discovery: a hub advertises the URLs of all servers of its cluster to its leaf nodes, and a remote
 * stores them. See docs/spec/fabric.md 5.9 and 5.13. */
#include "fabric/leaf/leaf_private.h"
#include "base/must.h"
#include "codec/bytes.h"

#include <stdio.h>
#include <stdlib.h>

/* ---- the hub ---- */

struct counted {
    size_t items, bytes;
};

/* Counts the WebSocket URLs of the route peers and their bytes. The caller holds the fabric's lock, because
 * these URLs can change. */
static struct counted count_ws(const struct route_set *set)
{
    struct counted n = {0};
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        const struct codec_json_strings *ws = &set->routes[i]->urls.websocket;
        for (size_t k = 0; route_set_is_first(set, i) && k < ws->count; k++, n.items++)
            n.bytes += ws->items[k].len;
    }
    return n;
}

static void put_ws(const struct route_set *set, struct codec_json_strings *to, uint8_t *text)
{
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        const struct codec_json_strings *ws = &set->routes[i]->urls.websocket;
        for (size_t k = 0; route_set_is_first(set, i) && k < ws->count; k++)
            to->items[to->count++] = bytes_keep(&text, ws->items[k]);
    }
}

/* The URLs are those of this server and of its route peers. */
void *leaf_put_urls(const struct leaf_nodes *n, struct codec_info *info)
{
    const struct route_set *set = atomic_load_explicit(&n->fabric->routes, memory_order_acquire);
    size_t routes = set == NULL ? 0 : set->count;
    pthread_mutex_lock(&n->fabric->lock);
    struct counted ws = count_ws(set);
    slice *items = must_malloc((routes + 1 + ws.items) * sizeof *items + ws.bytes);
    info->ws_connect_urls = (struct codec_json_strings){.items = items + routes + 1};
    put_ws(set, &info->ws_connect_urls, (uint8_t *)(items + routes + 1 + ws.items));
    pthread_mutex_unlock(&n->fabric->lock);
    info->leafnode_urls = (struct codec_json_strings){.items = items};
    if (n->url[0] != '\0')
        items[info->leafnode_urls.count++] = slice_str(n->url);
    for (size_t i = 0; i < routes; i++) {
        if (set->routes[i]->leaf_url[0] != '\0' && route_set_is_first(set, i))
            items[info->leafnode_urls.count++] = slice_str(set->routes[i]->leaf_url);
    }
    return items;
}

void leaf_write_info(struct codec_out *out, const struct codec_info *info)
{
    codec_info_write(out, info, CODEC_INFO_SPACE);
    if (info->leafnode_urls.count > 0)
        return;
    while (out->len > 0 && out->ptr[--out->len] != '}') {
    }
    codec_out_put(out, SLICE_LIT(",\"leafnode_urls\":[]} \r\n"));
}

static void send_to_all(struct leaf_account *a, slice text, struct touched *t)
{
    pthread_mutex_lock(&a->lock);
    for (struct leaf *f = a->leafs; f != NULL; f = f->next) {
        if (f->link.dial == NULL)
            outbox_append(&f->link.conn.out, text, t);
    }
    pthread_mutex_unlock(&a->lock);
}

void leaf_nodes_send_urls(struct leaf_nodes *n, struct touched *t)
{
    SCOPED_OUT out = MUST_OUT;
    struct codec_info info = link_own_info(&n->options.params, &n->options.info);
    if (n->options.host == NULL)
        return;
    info.port = n->options.advertised ? info.port : leaf_nodes_port(n);
    info.auth_required = info.info_on_connect = true;
    struct leaf_inbound_state *e = leaf_inbound_state_use(n);
    info.tls_required = e->params.tls != NULL;
    leaf_inbound_state_drop(e);
    void *urls = leaf_put_urls(n, &info);
    leaf_write_info(&out, &info);
    for (struct account_link *at = fabric_first_link(n->fabric); at != NULL; at = at->next) {
        if (at->leafs != NULL)
            send_to_all(at->leafs, codec_out_slice(&out), t);
    }
    free(urls);
}

/* ---- a remote ---- */

static bool is_configured(const struct leaf_remote *r, slice host, uint16_t port)
{
    size_t i = 0;
    while (i < r->url_count && (r->urls[i].port != port || !slice_eq(r->urls[i].host, host)))
        i++;
    return i < r->url_count;
}

/* Returns the template for a discovered URL. It has the scheme and credentials of the first configured URL
 * with a user, or else of the last URL. */
static struct fabric_url discovered_url_template(const struct leaf_remote *r)
{
    size_t i = 0;
    while (i + 1 < r->url_count && r->urls[i].user.len == 0)
        i++;
    return (struct fabric_url){.scheme = r->urls[i].scheme,
                               .user = r->urls[i].user,
                               .password = r->urls[i].password,
                               .has_password = r->urls[i].has_password};
}

void leaf_store_urls(struct leaf_dial *d, const struct codec_info *info)
{
    const struct leaf_remote *r = &d->remote;
    const struct codec_json_strings *adverts =
        leaf_is_websocket(r) ? &info->ws_connect_urls : &info->leafnode_urls;
    size_t bytes = 0, configured = d->configured_count;
    if (r->ignore_discovered || info->leafnode_urls.count + info->ws_connect_urls.count == 0)
        return;
    for (size_t i = 0; i < adverts->count; i++)
        bytes += adverts->items[i].len;
    struct fabric_url *urls = must_malloc((adverts->count + configured) * sizeof *urls + bytes);
    uint8_t *text = (uint8_t *)(urls + adverts->count + configured);
    size_t count = 0;
    for (size_t i = 0; i < adverts->count; i++) {
        struct fabric_url url = discovered_url_template(r);
        if (!dial_read_address(adverts->items[i], &url.host, &url.port) ||
            is_configured(r, url.host, url.port))
            continue;
        url.host = bytes_keep(&text, url.host);
        urls[count++] = url;
    }
    memcpy(urls + count, d->configured, configured * sizeof *urls);
    free(d->announced);
    d->announced = urls;
    d->announced_count = count + configured;
}

void leaf_take_urls(struct leaf_dial *d)
{
    struct dial *dial = &d->dial;
    /* The dial moves on by itself only after a failed connect. But an address can also accept connections and
     * then end them, as a load balancer without servers does. */
    if (d->announced == NULL && dial->again && dial->attempts == 0)
        dial->url_at = (dial->url_at + 1) % dial->url_count;
    if (d->announced == NULL)
        return;
    /* The next attempt avoids the URL that was lost just now, if there is another. */
    bool lost_first = d->announced_count > 1 && dial_same_host_and_port(&d->announced[0], dial_url(dial));
    free(d->found);
    d->found = dial->urls = d->announced;
    dial->url_count = d->announced_count;
    dial->url_at = lost_first ? 1 : 0;
    d->announced = NULL;
}

const char *leaf_nodes_own_url(const struct leaf_nodes *n)
{
    return n->url;
}
