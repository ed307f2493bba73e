#include "client/urls.h"

#include "base/must.h"
#include "client/client_private.h"
#include "codec/bytes.h"

#include <stdlib.h>

static void free_set(struct epoch_node *n)
{
    free(n);
}

static size_t text_size(const struct codec_json_strings *s)
{
    size_t size = 0;
    for (size_t i = 0; i < s->count; i++)
        size += s->items[i].len;
    return size;
}

/* Stores this server's addresses and then the others' in `items`, and copies their texts to *text. */
static struct client_url_list fill_list(slice *items, uint8_t **text, const struct codec_json_strings *own,
                                        const struct codec_json_strings *others)
{
    struct client_url_list list = {.own = own->count, .items = items};
    for (size_t i = 0; i < own->count; i++)
        items[list.count++] = bytes_keep(text, own->items[i]);
    for (size_t i = 0; i < others->count; i++)
        items[list.count++] = bytes_keep(text, others->items[i]);
    return list;
}

static struct client_urls *new_url_set(slice cluster, const struct client_places *own,
                                       const struct client_places *others)
{
    size_t plain = own->plain.count + others->plain.count;
    size_t count = plain + own->websocket.count + others->websocket.count;
    struct client_urls *u =
        must_malloc(sizeof *u + count * sizeof(slice) + text_size(&own->plain) + text_size(&others->plain) +
                    text_size(&own->websocket) + text_size(&others->websocket) + cluster.len + 1);
    uint8_t *text = (uint8_t *)&u->items[count];
    u->plain = fill_list(u->items, &text, &own->plain, &others->plain);
    u->websocket = fill_list(u->items + plain, &text, &own->websocket, &others->websocket);
    u->cluster = bytes_keep(&text, cluster);
    return u;
}

static bool same_urls(const struct client_url_list *a, const struct client_url_list *b)
{
    size_t i = 0;
    while (i < a->count && i < b->count && slice_eq(a->items[i], b->items[i]))
        i++;
    return i == a->count && i == b->count;
}

/* Bits of what has changed. */
enum { PLAIN = 1, WEBSOCKET = 2 };

static bool send_info_if_changed(struct client *c, void *changed)
{
    int mine = c->kind == CLIENT_WEBSOCKET ? WEBSOCKET : PLAIN;
    if ((*(const int *)changed & mine) && !c->conn.closing && c->protocol >= 1 && c->first_pong_sent)
        client_send_info(c, INFO_CHANGED);
    return true;
}

static void notify_loop_clients(struct net_loop *l, void *changed)
{
    client_each(l, send_info_if_changed, changed);
}

/* Returns the own addresses to advertise: none, unless other servers are known or have been. */
static struct codec_json_strings own_urls_to_advertise(const struct codec_json_strings *own,
                                                       const struct codec_json_strings *others,
                                                       const struct client_url_list *before)
{
    static const struct codec_json_strings none = {0};
    return others->count == 0 && before->count == 0 ? none : *own;
}

void client_set_urls(struct client_host *h, struct epoch_reader *r, slice cluster,
                     const struct client_places *own, const struct client_places *others)
{
    static const struct client_urls none = {0};
    /* Static, because the loops read the value after this call has returned. */
    static int changes[] = {0, PLAIN, WEBSOCKET, PLAIN | WEBSOCKET};
    struct client_urls *old = atomic_load_explicit(&h->urls, memory_order_relaxed);
    const struct client_urls *before = old == NULL ? &none : old;
    const struct client_places told = {
        .plain = own_urls_to_advertise(&own->plain, &others->plain, &before->plain),
        .websocket = own_urls_to_advertise(&own->websocket, &others->websocket, &before->websocket)};
    struct client_urls *new = new_url_set(cluster, &told, others);
    int changed = (same_urls(&before->plain, &new->plain) ? 0 : PLAIN) |
                  (same_urls(&before->websocket, &new->websocket) ? 0 : WEBSOCKET);
    atomic_store_explicit(&h->urls, new, memory_order_release);
    if (old != NULL)
        epoch_retire(r, &old->dead, free_set);
    if (changed != 0)
        net_gather(h->loops, notify_loop_clients, NULL, &changes[changed]);
}

static void set_info_urls(const struct client_url_list *list, bool lame_duck, struct codec_json_strings *out)
{
    size_t skip = lame_duck ? list->own : 0;
    if (list->count > skip)
        *out = (struct codec_json_strings){.items = list->items + skip, .count = list->count - skip};
}

void client_urls_fill(const struct client_host *h, bool lame_duck, struct codec_info *info)
{
    const struct client_urls *u = atomic_load_explicit(&h->urls, memory_order_acquire);
    if (u == NULL)
        return;
    info->cluster = u->cluster;
    set_info_urls(&u->plain, lame_duck, &info->connect_urls);
    set_info_urls(&u->websocket, lame_duck, &info->ws_connect_urls);
}

void client_free_urls(struct client_host *h)
{
    free(atomic_load(&h->urls));
    atomic_store(&h->urls, NULL);
}
