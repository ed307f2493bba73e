#include "server/wiring/mqtt.h"

#include "fabric/leaf/leaf_nodes.h"
#include "base/duration.h"
#include "base/errtext.h"
#include "base/must.h"
#include "jetstream/node/view.h"
#include "jetstream/raft_groups/peer_clocks.h"
#include "net/addr.h"
#include "net/listener.h"
#include "server/wiring/jetstream.h"
#include "server/wiring/exposure.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define REPLICAS_MAX 3

struct mqtt_server {
    struct client_host *clients;
    struct mqtt_host *host;
    struct js_node *_Atomic const *jetstream;
    bool alone;
    struct net_listener *listener; /* NULL: it does not listen */
};

/* Returns the minimum replica count of the MQTT streams: the number of configured routes, from 1 to
 * REPLICAS_MAX. A cluster that is still forming must not create them with fewer. */
static int64_t least_replicas(const struct options *o)
{
    size_t routes = o->jetstream.enabled ? o->cluster.route_count : 0;
    return routes < 1 ? 1 : routes > REPLICAS_MAX ? REPLICAS_MAX : (int64_t)routes;
}

static unsigned cluster_size(const void *ctx, slice domain, bool for_queues)
{
    const struct js_node *node = *((const struct mqtt_server *)ctx)->jetstream;
    const struct js_cluster *cluster = node != NULL ? js_node_cluster(node) : NULL;
    if (cluster == NULL || (domain.len > 0 && !slice_eq(domain, js_view_options(node)->domain)))
        return 0;
    const struct js_peers *all = js_cluster_peers(cluster);
    unsigned size = 0;
    for (const struct js_peer *p = all->list; p < all->list + all->count; p++) {
        if (!p->jetstream || !slice_eq(p->cluster, all->list[0].cluster) || (for_queues && !p->online))
            continue;
        if (for_queues && !p->is_midge)
            return 0;
        size++;
    }
    return size;
}

static bool cluster_time(const void *ctx, int64_t *ahead)
{
    const struct js_node *node = *((const struct mqtt_server *)ctx)->jetstream;
    const struct js_cluster *cluster = node != NULL ? js_node_cluster(node) : NULL;
    *ahead = 0;
    return cluster == NULL || js_cluster_majority_time(cluster, ahead);
}

static struct mqtt_captor find_capturing_stream(const void *ctx, slice account, slice subject)
{
    const struct js_node *node = *((const struct mqtt_server *)ctx)->jetstream;
    struct mqtt_captor c = {.stream = 0};
    if (node != NULL)
        c.stream = js_view_find_capturing_stream(node, account, subject, &c.is_certain);
    c.is_clustered = c.stream != 0 && js_view_options(node)->clustering.on;
    return c;
}

static bool default_domain(const void *ctx, slice account, slice *domain)
{
    const struct opt_pairs *all = &((const struct options *)ctx)->default_domains;
    for (size_t i = 0; i < all->count; i++) {
        if (slice_eq(all->items[i].key, account)) {
            *domain = all->items[i].value;
            return true;
        }
    }
    return false;
}

bool mqtt_is_edge(const struct options *o)
{
    return o->mqtt.l.port != 0 && o->jetstream.enabled && o->jetstream.domain.len > 0 &&
           (o->mqtt.js_domain.len == 0 || slice_eq(o->mqtt.js_domain, o->jetstream.domain)) &&
           o->default_domains.count == 0 && o->leafnodes.remote_count > 0 && o->leafnodes.port == 0 &&
           o->cluster.port == 0 && o->gateway.name.len == 0;
}

bool mqtt_is_leaf_with_own_streams(const struct options *o)
{
    return o->mqtt.l.port != 0 && o->jetstream.enabled && o->jetstream.domain.len == 0 &&
           o->mqtt.js_domain.len == 0 && o->leafnodes.remote_count > 0 && o->server_name.len > 0 &&
           !jetstream_is_clustered(o);
}

/* A cluster member qualifies if it runs either MQTT or JetStream, because other members may run the other. A
 * single server that extends its hub's JetStream counts as a cluster. */
bool mqtt_is_leaf_cluster_with_own_streams(const struct options *o)
{
    return (o->mqtt.l.port != 0 || o->jetstream.enabled) && o->jetstream.domain.len == 0 &&
           o->mqtt.js_domain.len == 0 && o->leafnodes.remote_count > 0 &&
           (o->cluster.port != 0
                ? o->cluster.name.len > 0
                : o->gateway.port == 0 && jetstream_is_clustered(o) && o->server_name.len > 0);
}

static bool is_alone(const struct options *o)
{
    return o->cluster.port == 0 && o->gateway.name.len == 0 && o->leafnodes.port == 0 &&
           o->leafnodes.remote_count == 0;
}

bool mqtt_server_is_needed(const struct options *o)
{
    return o->mqtt.l.port != 0 || !is_alone(o);
}

static slice mqtt_site_name(const struct options *o)
{
    if (mqtt_is_leaf_with_own_streams(o))
        return o->server_name;
    return !mqtt_is_leaf_cluster_with_own_streams(o) ? SLICE_EMPTY
           : o->cluster.name.len > 0                 ? o->cluster.name
                                                     : o->server_name;
}

static struct mqtt_settings settings_of(const struct mqtt_server *s, const struct options *o)
{
    const struct opt_mqtt *m = &o->mqtt;
    const bool alone = is_alone(o);
    return (struct mqtt_settings){
        .no_v5 = m->version == 3,
        .reject_qos2_publish = m->reject_qos2_publish,
        .downgrade_qos2_subscribe = m->downgrade_qos2_subscribe,
        .ack_when_stream_full = m->ack_when_stream_full,
        .confirmed = m->confirmed_subjects.items,
        .confirmed_count = m->confirmed_subjects.count,
        .ack_wait = m->ack_wait_ns > 0 ? m->ack_wait_ns : 30 * NS_PER_SECOND,
        .api_timeout = m->api_timeout_ns > 0 ? m->api_timeout_ns : 30 * NS_PER_SECOND,
        .max_ack_pending = m->max_ack_pending > 0 ? (uint32_t)m->max_ack_pending : 1024,
        .max_filters = m->max_filters > 0 && m->max_filters < UINT32_MAX ? (uint32_t)m->max_filters : 10000,
        .alone = alone,
        .is_clustered = o->cluster.port != 0,
        .is_edge = mqtt_is_edge(o),
        .site = mqtt_site_name(o),
        .may_extend_hub = jetstream_is_clustered(o) && jetstream_has_hub(o),
        .only_relays = m->l.port == 0,
        .hubs = o->leafnodes.remote_count,
        .is_hub = o->leafnodes.port != 0,
        .replicas = m->stream_replicas > 0 ? m->stream_replicas
                    : alone                ? 1
                                           : REPLICAS_MAX,
        .least_replicas = least_replicas(o),
        .cluster_size = cluster_size,
        .cluster_time = cluster_time,
        .find_captor = find_capturing_stream,
        .cluster_ctx = s,
        .replicas_are_given = m->stream_replicas > 0,
        .domain = m->js_domain,
        .default_domain = default_domain,
        .ctx = o,
        .consumers_in_memory = m->consumer_memory_storage,
        .consumer_inactive = m->consumer_inactive_ns,
        .uses_consumers = m->session_form.len > 0 ? slice_eq_str(m->session_form, "consumers")
                                                  : m->consumer_inactive_ns > 0,
        .converts_consumers = slice_eq_str(m->session_form, "queues"),
        .limits_queues = m->max_queued_messages > 0 || m->max_queued_bytes > 0,
        .session_expiry = m->session_expiry_ns,
        .server_reference = m->server_reference,
    };
}

struct mqtt_server *mqtt_server_new(struct client_host *h, const struct options *o,
                                    struct js_node *_Atomic const *jetstream)
{
    struct mqtt_server *s = must_calloc(1, sizeof *s);
    const struct mqtt_settings settings = settings_of(s, o);
    s->jetstream = jetstream;
    s->clients = h;
    s->alone = settings.alone;
    s->host = mqtt_host_new(h, &settings);
    return s;
}

struct mqtt_host *mqtt_server_host(struct mqtt_server *s)
{
    return s->host;
}

static void on_accepted(struct net_loop *l, struct env_pipe *pipe, void *ctx)
{
    mqtt_accept(((struct mqtt_server *)ctx)->host, l, pipe);
}

static void on_accept_error(int err, int sleep_ms, void *ctx)
{
    const struct mqtt_server *s = ctx;
    char reason[ERRTEXT_MAX];
    if (sleep_ms <= NET_LISTENER_PAUSE_MS)
        log_limited_key(s->clients->log, LOG_ERR, SLICE_LIT("mqtt accept"),
                        "Temporary MQTT Accept Error (%s), sleeping %dms", errtext(err, reason), sleep_ms);
}

int mqtt_server_listen(struct mqtt_server *s, const struct options *o)
{
    static const struct net_listener_handler handler = {.accepted = on_accepted, .trouble = on_accept_error};
    const struct opt_listener *l = &o->mqtt.l;
    char reason[ERRTEXT_MAX];
    uint16_t port = l->port < 0 ? 0 : (uint16_t)l->port;
    s->listener = net_listener_new(s->clients->loops, &handler, s);
    net_listener_set_accept_guard(s->listener, exposure_listener_guard(s->clients, OPT_PORT_MQTT));
    int bound = net_listener_open_host(s->listener, s->clients->env, (const char *)l->host.ptr, port);
    if (bound < 0) {
        log_ftl(s->clients->log, "Unable to listen for MQTT connections: listen tcp %.*s:%u: bind: %s",
                LOG_SLICE(l->host), port, errtext(bound, reason));
        return -1;
    }
    log_inf(s->clients->log, "Listening for MQTT clients on %s://%.*s:%d", l->tls != NULL ? "tls" : "mqtt",
            LOG_SLICE(l->host), bound);
    if (o->mqtt.by_flag && o->jetstream.enabled && s->alone)
        mqtt_host_prepare(s->host);
    mqtt_host_start(s->host);
    return bound;
}

void mqtt_server_close(struct mqtt_server *s)
{
    if (s != NULL && s->listener != NULL)
        net_listener_close(s->listener);
}

void mqtt_server_reloaded(struct mqtt_server *s, const struct options *o)
{
    const struct mqtt_settings settings = settings_of(s, o);
    if (s != NULL)
        mqtt_host_reloaded(s->host, &settings);
}

void mqtt_server_free(struct mqtt_server *s, struct epoch_reader *r)
{
    if (s == NULL)
        return;
    if (s->listener != NULL)
        net_listener_free(s->listener);
    mqtt_host_free(s->host, r);
    free(s);
}
