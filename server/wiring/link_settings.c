#include "server/wiring/link_settings.h"

#include "base/duration.h"
#include "base/must.h"
#include "base/size.h"
#include "codec/bytes.h"
#include "fabric/link/link.h"
#include "server/wiring/settings.h"

#include <stdlib.h>

/* The options of one kind of link: routes, gateways or leaf nodes. Unset ping and write deadline options fall
 * back on the server's, but `late`, the write timeout policy, does not. */
struct own {
    int64_t ping_interval, ping_max, write_deadline;
    enum opt_write_timeout late;
    const struct opt_tls *tls;
    double auth_timeout_s;
};

/* Without a timeout of its own, a peer gets one second more than its TLS handshake, or two seconds. */
static int64_t auth_timeout(const struct own *own)
{
    if (own->auth_timeout_s > 0)
        return duration_of_seconds(own->auth_timeout_s);
    if (own->tls == NULL)
        return 2 * NS_PER_SECOND;
    return duration_of_seconds(own->tls->timeout_s > 0 ? own->tls->timeout_s : 2) + NS_PER_SECOND;
}

/* Returns the control line limit of links: sixteen times that of clients, as in the Go server, and at least
 * CODEC_FABRIC_LINE_LIMIT. */
static uint32_t max_control_line(const struct options *o)
{
    const uint32_t least = CODEC_FABRIC_LINE_LIMIT;
    int64_t bytes = (int64_t)o->max_control_line * 16;
    bytes = bytes > o->max_connect_line ? bytes : o->max_connect_line;
    return bytes < least ? least : bytes < INT32_MAX ? (uint32_t)bytes : INT32_MAX;
}

static struct link_settings *make(const struct client_settings *server, const struct options *o,
                                  const struct own *own)
{
    static const struct opt_list none;
    const struct opt_list *pins = own->tls == NULL ? &none : &own->tls->pinned;
    size_t size = sizeof(struct link_settings) + pins->count * sizeof(slice);
    for (size_t i = 0; i < pins->count; i++)
        size += pins->items[i].len;
    struct link_settings *w = must_malloc(size);
    *w = (struct link_settings){
        .ping_interval = own->ping_interval > 0 ? own->ping_interval : server->ping_interval,
        .ping_max = own->ping_max > 0 ? count_clamp(own->ping_max) : server->ping_max,
        .write_deadline = own->write_deadline > 0 ? own->write_deadline : server->write_deadline,
        .auth_timeout = auth_timeout(own),
        .max_payload = o->max_payload,
        .max_control_line = max_control_line(o),
        .jetstream = o->jetstream.enabled,
        .late_closes = own->late == OPT_WRITE_CLOSE,
        .pin_count = pins->count};
    uint8_t *at = (uint8_t *)(w->pins + pins->count);
    for (size_t i = 0; i < pins->count; i++)
        w->pins[i] = bytes_keep(&at, pins->items[i]);
    return w;
}

static void free_retired_settings(struct epoch_node *n)
{
    free(n);
}

void link_settings_apply(struct client_host *h, const struct client_settings *server, struct epoch_reader *r)
{
    const struct options *o = settings_options(server);
    const struct opt_cluster *c = &o->cluster;
    const struct opt_gateway *g = &o->gateway;
    const struct opt_leafnodes *l = &o->leafnodes;
    const struct own own[PEER_KINDS] = {
        [PEER_ROUTES] = {c->ping_interval_ns, c->ping_max, c->write_deadline_ns, c->write_timeout, c->tls,
                         c->auth_timeout_s},
        [PEER_GATEWAYS] = {g->ping_interval_ns, g->ping_max, g->write_deadline_ns, g->write_timeout, g->tls,
                           g->auth_timeout_s},
        [PEER_LEAFS] = {l->ping_interval_ns, l->ping_max, l->write_deadline_ns, l->write_timeout, l->tls,
                        l->auth_timeout_s}};
    for (int i = 0; i < PEER_KINDS; i++) {
        struct link_settings *old = atomic_exchange(&h->link_settings[i], make(server, o, &own[i]));
        if (old != NULL)
            epoch_retire(r, &old->dead, free_retired_settings);
    }
}

void link_settings_free(struct client_host *h)
{
    for (int i = 0; i < PEER_KINDS; i++)
        free(atomic_load(&h->link_settings[i]));
}
