/* What the streams of MQTT have beyond other streams: the queues of the sessions (mqtt_queues/queues.h), and
 * a check of the domain of staged QoS 2 messages. */
#include "jetstream/raft_groups/manager.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/mqtt_queues/queues.h"
#include "jetstream/mqtt_queues/wire.h"
#include "store/format/hash.h"

#include <midge/headers.h>

#define START_POLL (100 * NS_PER_MS)

struct hosted_queues {
    struct queues *engine;
    struct sub *requests; /* NULL on a follower */
    struct net_timer timer;
};

static void reply(void *ctx, slice to, slice data)
{
    struct hosted_stream *h = ctx;
    js_shard_send(h->shard, h->account, &(struct js_outgoing){.to = to, .data = data});
}

static bool deliver(void *ctx, slice inbox, const struct stream_message *m)
{
    struct hosted_stream *h = ctx;
    const struct js_outgoing out = {.to = inbox,
                                    .shown = m->subject,
                                    .reply = m->reply,
                                    .hdr = m->hdr,
                                    .data = m->data,
                                    .may_retry = true};
    return js_shard_send(h->shard, h->account, &out) != DELIVERY_NOT_NOW;
}

static struct queues_room room(void *ctx)
{
    const struct hosted_stream *h = ctx;
    const struct js_node *n = h->shard->node;
    const struct stream_config *c = stream_config(h->engine);
    bool memory = c->storage == STORE_MEMORY;
    int64_t limit = atomic_load_explicit(memory ? &n->max_memory : &n->max_storage, memory_order_relaxed);
    int64_t used = atomic_load_explicit(memory ? &n->memory : &n->storage, memory_order_relaxed);
    struct queues_room server = {limit > 0 ? (uint64_t)limit : 0,
                                 limit > used ? (uint64_t)(limit - used) : 0},
                       account;
    account.free =
        account_usage_room(&h->js_account->usage, usage_tier(c->num_replicas), c->storage, &account.limit);
    return account.limit > 0 && (server.limit == 0 || account.free < server.free) ? account : server;
}

/* A server without JetStream counts too, since it may serve MQTT clients. */
static bool is_supported(void *ctx)
{
    const struct js_cluster *c = ((const struct hosted_stream *)ctx)->shard->node->cluster;
    if (c == NULL)
        return true;
    const struct js_peers *peers = js_cluster_peers(c);
    const struct raft_group *g = replica_group(ctx);
    struct raft_status status = {.quorum = 0};
    if (g != NULL)
        js_group_status(g, &status);
    for (size_t i = 0; i < status.peers.count; i++) {
        const struct js_peer *p = js_peers_find(peers, status.peers.ids[i]);
        if (p == NULL || !p->mqtt_queues)
            return false;
    }
    for (size_t i = 0; i < peers->count; i++) {
        if (peers->list[i].online && !peers->list[i].mqtt_queues)
            return false;
    }
    return true;
}

static void count_drop(void *ctx)
{
    atomic_fetch_add_explicit(&((struct hosted_stream *)ctx)->shard->node->mqtt_dropped, 1,
                              memory_order_relaxed);
}

static void warn(void *ctx, const char *line)
{
    const struct hosted_stream *h = ctx;
    log_wrn(h->shard->node->options.log, "MQTT account \"%.*s\": %s", LOG_SLICE(h->account->name), line);
}

bool hosted_queues_open(struct hosted_stream *h)
{
    const struct queues_sink sink = {h, reply, deliver, room, is_supported, count_drop, warn};
    uint64_t seed;
    if (strcmp(h->name, QUEUES_STREAM) != 0 || stream_config(h->engine)->subjects.count == 0)
        return true;
    env_random(h->shard->loop->env, &seed, sizeof seed);
    struct hosted_queues *q = calloc(1, sizeof *q);
    if (q == NULL ||
        (q->engine = queues_new(h->engine, h->shard->node->options.domain, seed, &sink)) == NULL) {
        free(q);
        return false;
    }
    h->queues = q;
    return true;
}

void hosted_queues_close(struct hosted_stream *h)
{
    if (h->queues == NULL)
        return;
    js_unsubscribe(&h->box, h->account, &h->queues->requests, 1);
    net_disarm(h->shard->loop, &h->queues->timer);
    queues_free(h->queues->engine);
    free(h->queues);
    h->queues = NULL;
}

bool hosted_queues_listen(struct hosted_stream *h, bool leads, uint32_t tag)
{
    struct hosted_queues *q = h->queues;
    char subject[QUEUE_INBOX_MAX];
    if (q != NULL && !leads)
        js_unsubscribe(&h->box, h->account, &q->requests, 1);
    if (q == NULL || !leads || q->requests != NULL)
        return true;
    snprintf(subject, sizeof subject, "%s.*", queues_address(q->engine));
    q->requests = internal_sub_subscribe(&h->box, h->account, slice_str(subject), SLICE_EMPTY, tag);
    return q->requests != NULL;
}

bool hosted_queues_take(struct hosted_stream *h, const struct stream_message *m, int64_t now)
{
    return h->queues == NULL || !hosted_stream_leads(h) || queues_request(h->queues->engine, m, now);
}

static void on_timer(void *ctx)
{
    hosted_stream_wake(ctx);
}

void hosted_queues_turn(struct hosted_stream *h, int64_t now)
{
    const struct js_node *n = h->shard->node;
    if (h->queues == NULL || !hosted_stream_is_ready(h))
        return;
    const struct queue_limits limits = {atomic_load(&n->max_queued_messages),
                                        atomic_load(&n->max_queued_bytes)};
    /* The queues must release no message that a consumer which has yet to open may need. */
    bool waits = h->prepared_consumers.count > 0 || h->awaits_table;
    int64_t due =
        waits ? now + START_POLL : queues_turn(h->queues->engine, hosted_stream_leads(h), limits, now);
    if (due == STREAM_NOW)
        hosted_stream_wake(h);
    else if (h->queues->timer.slot == 0 || due != h->queues->timer.at)
        js_shard_arm(h->shard, &h->queues->timer, due, on_timer, h);
}

bool hosted_queues_admit(const struct hosted_stream *h)
{
    if (h->queues == NULL || queues_admit(h->queues->engine))
        return true;
    log_limited_key(
        h->shard->node->options.log, LOG_WRN, SLICE_LIT("mqtt reserve"),
        "MQTT account \"%.*s\": messages are refused, because the rest of the store is kept for logins",
        LOG_SLICE(h->account->name));
    return false;
}

bool hosted_is_staged_elsewhere(const struct hosted_stream *h, slice hdr)
{
    char own[8];
    slice domain;
    if (strcmp(h->name, "$MQTT_qos2in") != 0 || !codec_headers_get(hdr, SLICE_LIT("Nmqtt-Domain"), &domain))
        return false;
    hash_name8(h->shard->node->options.domain, own);
    return !slice_eq(domain, slice_make(own, sizeof own));
}
