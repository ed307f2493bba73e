/* The special behaviour of MQTT's streams: the sessions' queues (mqtt/queues/queues.h), and the checks that
 * session records and staged QoS 2 messages belong to this domain. */
#include "mqtt/delivery/copy.h"
#include "mqtt/delivery/edge.h"
#include "base/must.h"
#include "jetstream/catalog/captures.h"
#include "mqtt/queues/queues.h"
#include "mqtt/queues/wire.h"
#include "mqtt/node/forward_private.h"
#include "jetstream/raft_groups/manager.h"
#include "jetstream/stream/holder.h"
#include "store/format/hash.h"
#include "jetstream/node/hosted/hosted_problems.h"
#include "jetstream/stream/backpressure.h"
#include "mqtt/delivery/capture_request.h"
#include "mqtt/queues/retained_fence.h"
#include "mqtt/stream/stream.h"

#include <midge/headers.h>
#include <midge/subject.h>

#define START_POLL (100 * NS_PER_MS)
/* A larger disk counts as this large, so that the session queues drop messages only in its last 64 MiB. */
#define DISK_LIMIT_MAX (UINT64_C(640) << 20)

#define REPORT_FRESH (2 * NS_PER_SECOND)
#define REPORT_POLL  (100 * NS_PER_MS)

enum { SHARES_MAX = 8 };

struct peer_share {
    raft_id id;
    int64_t limit; /* the server's max_file_store */
    struct queues_share share;
};

struct hosted_queues {
    struct queues *engine;
    struct hosted_forwarder *forwarder;
    struct sub *requests; /* The subscription for the requests to the queues, or NULL on a follower. */
    struct net_timer timer;
    uint64_t dropped;   /* The number of messages dropped since the stream was opened. */
    uint64_t disk_size; /* The disk's size in bytes, or 0 if it is not known yet. */
    /* The storage that this stream can use on each replica's server, the time of the last sample, and the
     * stream's size at that time. */
    struct peer_share shares[SHARES_MAX];
    int64_t sampled_at, sampled_bytes;
    /* On an edge server: the filters for which the hub is to send messages. */
    struct table wants;
    bool wants_have_changed;
    int64_t renew_at;
    size_t consumers; /* The number of the stream's consumers at the last renewal. */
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

static struct queues_room tighter_limit(struct queues_room a, struct queues_room b)
{
    return a.limit > 0 && (b.limit == 0 || a.free < b.free) ? a : b;
}

static struct queues_room room_on_disk(const struct hosted_stream *h)
{
    const struct js_node *n = h->shard->node;
    uint64_t uncached = 0, *size = h->mqtt.queues != NULL ? &h->mqtt.queues->disk_size : &uncached, unused;
    if (!storage_is_scarce(n->writer.storage) ||
        (*size == 0 && disk_space(n->options.env->disk, n->dir, &unused, size) < 0))
        return (struct queues_room){.limit = 0};
    uint64_t limit = *size < DISK_LIMIT_MAX ? *size : DISK_LIMIT_MAX,
             left = storage_check_space(n->writer.storage);
    return (struct queues_room){.limit = limit, .free = left < limit ? left : limit, .is_disk = true};
}

static struct queues_room room(void *ctx)
{
    const struct hosted_stream *h = ctx;
    const struct js_node *n = h->shard->node;
    const struct stream_config *c = stream_config(h->engine);
    bool memory = c->storage == STORE_MEMORY;
    int64_t limit = atomic_load_explicit(memory ? &n->max_memory : &n->max_storage, memory_order_relaxed);
    int64_t used = atomic_load_explicit(memory ? &n->memory : &n->storage, memory_order_relaxed);
    /* The tier's cache does not count, because it is evicted when messages need the room. */
    used -= memory ? 0 : tier_service_cached(n->options.tier);
    struct queues_room server = {.limit = limit > 0 ? (uint64_t)limit : 0,
                                 .free = limit > used ? (uint64_t)(limit - used) : 0},
                       account = {.limit = 0};
    account.free =
        account_usage_room(&h->js_account->usage, usage_tier(c->num_replicas), c->storage, &account.limit);
    const struct queues_room quota = tighter_limit(account, server), disk = memory ? quota : room_on_disk(h);
    /* The queues use the limit of which the smaller fraction is free. */
    bool disk_is_nearer =
        disk.limit > 0 && (double)disk.free * (double)quota.limit <= (double)quota.free * (double)disk.limit;
    return disk_is_nearer ? disk : quota;
}

/* Returns how much of a server's limit this stream can use. A server that other streams have filled has no
 * share, because dropping queued messages would gain it nothing. */
static struct queues_share share_of(int64_t limit, int64_t used, int64_t own)
{
    int64_t others = used > own ? used - own : 0;
    return limit > 0 && limit - others > limit / 50
               ? (struct queues_share){(uint64_t)limit, (uint64_t)(limit - others)}
               : (struct queues_share){0, 0};
}

/* Updates how much storage the other replicas' servers have for this stream. A peer's reported usage includes
 * its own replica, which is assumed to be as large as the local one and is subtracted. The usage of a peer
 * with a tier is ignored, because it includes a cache of unknown size. */
static void update_replica_quotas(struct hosted_stream *h, const struct raft_group *g, int64_t now)
{
    struct hosted_queues *q = h->mqtt.queues;
    const struct js_peers *peers = js_cluster_peers(h->shard->node->cluster);
    int64_t own = h->quota.bytes > q->sampled_bytes ? h->quota.bytes : q->sampled_bytes;
    bool was_watching = now - q->sampled_at < REPORT_FRESH;
    struct raft_status status;
    js_group_status(g, &status);
    for (size_t i = 0; i < SHARES_MAX; i++) {
        const struct js_peer *p = i < status.peers.count ? js_peers_find(peers, status.peers.ids[i]) : NULL;
        struct peer_share *s = &q->shares[i];
        bool counts = was_watching && p != NULL && p != peers->list && p->online;
        if (!counts) {
            *s = (struct peer_share){.id = 0};
            continue;
        }
        if (s->id != p->id || s->limit != p->max_storage)
            *s = (struct peer_share){.id = p->id, .limit = p->max_storage};
        if (p->reported_at > q->sampled_at)
            s->share = share_of(p->max_storage, p->has_tier ? 0 : (int64_t)p->storage, own);
    }
    q->sampled_at = now;
    q->sampled_bytes = h->quota.bytes;
}

static struct queues_share smallest_share(void *ctx)
{
    const struct hosted_stream *h = ctx;
    const struct js_node *n = h->shard->node;
    if (h->replica == NULL || stream_config(h->engine)->storage == STORE_MEMORY)
        return (struct queues_share){0, 0};
    struct queues_share least =
        share_of(n->max_storage, n->storage - tier_service_cached(n->options.tier), h->quota.bytes);
    for (const struct peer_share *s = h->mqtt.queues->shares; s < h->mqtt.queues->shares + SHARES_MAX; s++) {
        if (s->share.limit > 0 && (least.limit == 0 || s->share.usable < least.usable))
            least = s->share;
    }
    return least;
}

/* Returns whether the peer has a feature. `own` is this server. */
typedef bool peer_feature_fn(const struct js_peer *, const struct js_peer *own);

static bool supports_session_queues(const struct js_peer *p, const struct js_peer *)
{
    return p->is_midge;
}

/* Returns whether the peer belongs to another JetStream, such as that of a hub or leaf node that shares the
 * system account. An unclustered peer that does not announce itself as midge counts as such. */
static bool is_in_another_jetstream(const struct js_peer *p, const struct js_peer *own)
{
    return p->jetstream &&
           (p->is_outsider || (p->cluster.len == 0 && !p->is_midge) || !slice_eq(p->domain, own->domain));
}

static bool supports_forwarding(const struct js_peer *p, const struct js_peer *own)
{
    return p->is_midge || is_in_another_jetstream(p, own);
}

/* Returns an online server whose release lacks the feature, or NULL. A server without JetStream counts too,
 * since it may serve MQTT clients. */
static const struct js_peer *find_older_server(const struct js_cluster *c, peer_feature_fn *knows)
{
    const struct js_peers *peers = c != NULL ? js_cluster_peers(c) : NULL;
    for (size_t i = 0; peers != NULL && i < peers->count; i++) {
        if (peers->list[i].online && !knows(&peers->list[i], peers->list))
            return &peers->list[i];
    }
    return NULL;
}

/* Returns the name of a server that lacks the session queues, or an empty slice. A peer that has sent no
 * statistics yet is not named, because it may just have started. */
static slice older_server(void *ctx)
{
    const struct js_peer *p =
        find_older_server(((const struct hosted_stream *)ctx)->shard->node->cluster, supports_session_queues);
    return p != NULL && p->reported_at != 0 ? p->name : SLICE_EMPTY;
}

/* Returns whether the stream's replicas and all online servers have the feature. */
static bool all_servers_support(const struct hosted_stream *h, peer_feature_fn *knows)
{
    const struct js_cluster *c = h->shard->node->cluster;
    if (c == NULL)
        return true;
    const struct js_peers *peers = js_cluster_peers(c);
    const struct raft_group *g = h->role.raft;
    struct raft_status status = {.quorum = 0};
    if (g != NULL)
        js_group_status(g, &status);
    for (size_t i = 0; i < status.peers.count; i++) {
        const struct js_peer *p = js_peers_find(peers, status.peers.ids[i]);
        if (p == NULL || is_in_another_jetstream(p, peers->list) || !knows(p, peers->list))
            return false;
    }
    return find_older_server(c, knows) == NULL;
}

static bool is_supported(void *ctx)
{
    return all_servers_support(ctx, supports_session_queues);
}

static bool may_forward(void *ctx)
{
    return all_servers_support(ctx, supports_forwarding);
}

bool hosted_forward_may_use_queues(const struct hosted_stream *h)
{
    return all_servers_support(h, supports_forwarding);
}

bool hosted_forward_has_unsupported_peer(const struct hosted_stream *h)
{
    const struct js_cluster *c = h->shard->node->cluster;
    const struct js_peers *peers = c != NULL ? js_cluster_peers(c) : NULL;
    for (size_t i = 0; peers != NULL && i < peers->count; i++) {
        const struct js_peer *p = &peers->list[i];
        if (p->online && p->reported_at != 0 && !supports_forwarding(p, peers->list))
            return true;
    }
    return false;
}

static void count_drop(void *ctx)
{
    struct hosted_stream *h = ctx;
    h->mqtt.queues->dropped++;
    atomic_fetch_add_explicit(&h->shard->node->mqtt_dropped, 1, memory_order_relaxed);
}

void hosted_queues_find_problems(const struct hosted_stream *h, const struct finding_sink *sink)
{
    char text[FINDING_DETAIL_MAX];
    struct codec_out names = codec_out_on(text, sizeof text);
    if (h->mqtt.queues != NULL && queues_list_largest_if_space_is_low(h->mqtt.queues->engine, &names))
        problem_report(sink, PROBLEM_MQTT_FILLING, (struct finding){.account = h->account->name}, "%.*s",
                       LOG_SLICE(codec_out_slice(&names)));
    if (h->mqtt.queues != NULL && h->mqtt.queues->dropped > 0)
        problem_report(sink, PROBLEM_MQTT_DROPPING,
                       (struct finding){.account = h->account->name, .stamp = h->mqtt.queues->dropped},
                       "messages dropped: %llu", (unsigned long long)h->mqtt.queues->dropped);
}

static void warn(void *ctx, const char *line)
{
    const struct hosted_stream *h = ctx;
    log_wrn(h->shard->node->options.log, "MQTT account \"%.*s\": %s", LOG_SLICE(h->account->name), line);
}

static bool account_captures_subject(void *ctx, slice subject)
{
    const struct hosted_stream *h = ctx;
    struct catalog *catalog = h->shard->node->meta;
    bool unused;
    return subject.len == 0 ? catalog_has_capturing_streams(catalog, h->account->name)
                            : catalog_find_capturing_stream(catalog, h->account->name, subject, &unused) != 0;
}

static bool reply_key(void *ctx, slice target, uint8_t key[QUEUES_REPLY_KEY])
{
    static_assert((int)QUEUES_REPLY_KEY == (int)SEALED_KEY);
    return hosted_forward_get_reply_key(((struct hosted_stream *)ctx)->mqtt.queues->forwarder, target, key);
}

/* ---- the interest of an edge server ---- */

/* On an edge server, registers or renews interest in a subject, so that the hub sends its messages. */
static void register_hub_interest(void *ctx, slice subject)
{
    struct hosted_stream *h = ctx;
    const size_t before = h->mqtt.queues->wants.count;
    struct mqtt_want *w = h->shard->node->options.mqtt_edge ? mqtt_want(&h->mqtt.queues->wants, h->account,
                                                                        &h->shard->loop->reader, subject)
                                                            : NULL;
    if (w != NULL)
        w->used_at = h->mqtt.queues->renew_at;
    h->mqtt.queues->wants_have_changed |= h->mqtt.queues->wants.count != before;
}

/* Registers interest in a session's filter, and in the retained values for it, which the session also needs
 * while its client is offline. */
static void register_filter_interest(void *ctx, slice subject)
{
    SCOPED_BUF retained = {0};
    if (!((const struct hosted_stream *)ctx)->shard->node->options.mqtt_edge)
        return;
    register_hub_interest(ctx, subject);
    buf_slice(&retained, SLICE_LIT("$MQTT.rmsgs."));
    buf_slice(&retained, slice_from(subject, sizeof QUEUES_TOPICS - 1));
    if (!retained.failed)
        register_hub_interest(ctx, buf_view(&retained));
}

static void renew_hub_interest(struct hosted_stream *h, int64_t now)
{
    const slice all = SLICE_LIT(QUEUES_TOPICS ">");
    struct hosted_queues *q = h->mqtt.queues;
    struct holder_consumer c;
    if (now < q->renew_at && q->consumers == stream_consumer_count(h->engine))
        return;
    q->renew_at = now + NS_PER_SECOND;
    for (q->consumers = 0; stream_consumer_from(h->engine, SLICE_EMPTY, q->consumers, &c); q->consumers++) {
        if (queues_is_session_consumer(c.name) && slice_starts(c.filter, SLICE_LIT(QUEUES_TOPICS)))
            register_filter_interest(h, c.filter);
        else
            register_hub_interest(h, slice_starts(c.filter, SLICE_LIT(QUEUES_TOPICS)) ? c.filter : all);
    }
    if (!queues_report_filters(q->engine) || stream_config(h->engine)->retention != RETENTION_INTEREST)
        register_hub_interest(h, all);
    const size_t before = q->wants.count;
    mqtt_wants_expire(&q->wants, h->account, &h->shard->loop->reader, q->renew_at);
    q->wants_have_changed |= q->wants.count != before;
}

/* ---- the stream's calls ---- */

/* Returns a number that the replicas of this stream share, and streams that get the same messages do not. */
static uint32_t queue_store_id(const struct hosted_stream *h)
{
    const struct js_node *n = h->shard->node;
    uint64_t server = n->cluster == NULL ? hash_bytes(n->options.server, 0) : 0;
    return (uint32_t)hash_bytes(h->account->name, hash_bytes(n->options.domain, server)) | 1;
}

void hosted_queues_open(struct hosted_stream *h)
{
    const struct queues_sink sink = {h,           reply,          deliver,
                                     room,        smallest_share, is_supported,
                                     may_forward, older_server,   register_filter_interest,
                                     count_drop,  warn,           account_captures_subject,
                                     reply_key};
    uint64_t seed;
    char hash[MQTT_NAME_HASH];
    forward_get_own_domain_hash(&h->shard->node->options, hash);
    if (!stream_traits(h->engine)->has_queues)
        return;
    env_random(h->shard->loop->env, &seed, sizeof seed);
    struct hosted_queues *q = must_calloc(1, sizeof *q);
    q->engine = queues_new(h->engine, h->shard->node->options.domain, hash, queue_store_id(h), seed, &sink);
    q->wants.seed = seed;
    h->mqtt.queues = q;
    q->forwarder =
        hosted_forward_new(h, q->engine, h->shard->node->options.mqtt_edge ? &q->wants : NULL, seed);
}

void hosted_mqtt_close(struct hosted_stream *h)
{
    table_free_items(&h->mqtt.fence.numbers);
    table_free_items(&h->mqtt.publishers.numbers);
    h->mqtt.publishers = (struct mqtt_writers){0};
    h->mqtt.led_since = 0;
    if (h->mqtt.queues == NULL)
        return;
    js_unsubscribe(&h->box, h->account, &h->mqtt.queues->requests, 1);
    net_disarm(h->shard->loop, &h->mqtt.queues->timer);
    mqtt_wants_expire(&h->mqtt.queues->wants, h->account, &h->shard->loop->reader, INT64_MAX);
    hosted_forward_free(h->mqtt.queues->forwarder);
    queues_free(h->mqtt.queues->engine);
    free(h->mqtt.queues);
    h->mqtt.queues = NULL;
}

bool hosted_mqtt_update_leader_subscriptions(struct hosted_stream *h, bool leads)
{
    struct hosted_queues *q = h->mqtt.queues;
    if (!leads)
        js_unsubscribe(&h->box, h->account, &h->mqtt.copied, 1);
    if (q != NULL && !leads)
        js_unsubscribe(&h->box, h->account, &q->requests, 1);
    return q == NULL || !leads ||
           js_subscribe(&h->box, h->account, &q->requests, HOSTED_TAG_QUEUES, "%s.*",
                        queues_address(q->engine));
}

bool hosted_mqtt_try_handle_message(struct hosted_stream *h, const struct internal_msg *l, int64_t now)
{
    const struct stream_message m = {l->subject, l->reply, l->hdr, l->data};
    bool taken;
    if (l->tag == HOSTED_TAG_COPIED) {
        mqtt_copies_on_puback(h->engine, &m);
        return true;
    }
    if (!stream_keeps_up(h->engine, m.data.len))
        return false;
    if (h->mqtt.queues == NULL || !hosted_stream_leads(h))
        return true;
    if (l->shown.len > 0 && js_ingest_awaits_commits(h))
        return false;
    return hosted_forward_handle_message(h->mqtt.queues->forwarder, l, now, &taken)
               ? taken
               : queues_request(h->mqtt.queues->engine, &m, now);
}

/* Returns whether the subject is that of a session record of another domain. A $MQTT_sess stream that was
 * created without a domain also matches the records of the domains beyond its leaf links. */
static bool is_foreign_record(const struct hosted_stream *h, slice subject)
{
    const struct codec_json_strings *own = &stream_config(h->engine)->subjects;
    slice rest = slice_from(subject, sizeof "$MQTT.sess." - 1), domain;
    return h->kind == STREAM_KIND_MQTT_SESSIONS && own->count == 1 &&
           slice_eq_str(own->items[0], "$MQTT.sess.>") && codec_subject_token(&rest, &domain) &&
           rest.len > 0 && !slice_eq_str(domain, "$share") &&
           !slice_eq(domain, h->shard->node->options.domain);
}

/* Returns whether an edge server would add a topic to its copies of other domains' retained values. */
static bool is_new_foreign_retained_topic(const struct hosted_stream *h, const struct stream_message *m)
{
    struct store_subject_state found;
    char own[8];
    slice stamp;
    hash_name8(h->shard->node->options.domain, own);
    return h->shard->node->options.mqtt_edge &&
           codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nmqtt-RStamp"), &stamp) &&
           !slice_starts(stamp, slice_make(own, sizeof own)) &&
           store_subject_state(stream_store(h->engine), m->subject, &found) == STORE_NOT_FOUND;
}

/* Returns whether this is a retained value that would take the last hundredth of the store, which is kept for
 * logins and removals. The queues stop earlier, so they cause no refusal here. A stream that is too small to
 * use up the reserve may go on. */
static bool would_use_space_kept_for_logins(struct hosted_stream *h, const struct stream_message *m)
{
    if (m->data.len == 0 || h->kind != STREAM_KIND_MQTT_RETAINED || !hosted_stream_is_ready(h) ||
        !hosted_stream_leads(h))
        return false;
    const struct queues_room left = room(h);
    uint64_t reserve = left.limit / 100, size = m->subject.len + m->hdr.len + m->data.len;
    /* Retained values of other domains must leave this site a fifth of its store, or half of what other
     * streams have left. */
    if (left.limit > 0 && left.free < left.limit / 5 + size &&
        left.free < (uint64_t)h->quota.bytes + 2 * size && is_new_foreign_retained_topic(h, m)) {
        log_limited_key(
            h->shard->node->options.log, LOG_WRN, SLICE_LIT("mqtt copies"),
            "MQTT account \"%.*s\": the store has no room for more retained topics of other domains",
            LOG_SLICE(h->account->name));
        return true;
    }
    return left.limit > 0 && left.free < reserve + size &&
           (left.free < size || (uint64_t)h->quota.bytes + size > reserve / 2);
}

bool hosted_mqtt_publish(struct hosted_stream *h, struct stream_publish *p, int64_t now)
{
    slice id;
    if (p->message.hdr.len > 0 && mqtt_capture_parse_reply_subject(p->message.reply, &id))
        return hosted_store_captured_message(h, p, id, now);
    if (!stream_kind_is_reserved(h->kind))
        return stream_publish(h->engine, p, now);
    if (h->mqtt.queues != NULL && hosted_stream_leads(h))
        return queues_publish(h->mqtt.queues->engine, p, now);
    if (would_use_space_kept_for_logins(h, &p->message)) {
        if (p->message.reply.len > 0)
            reply(h, p->message.reply,
                  SLICE_LIT("{\"error\":{\"code\":503,\"err_code\":10023,\"description\":"
                            "\"insufficient resources\"},\"stream\":\"$MQTT_rmsgs\",\"seq\":0}"));
        return true;
    }
    if (h->kind == STREAM_KIND_MQTT_RETAINED &&
        !retained_fence_admit_write(&h->mqtt.fence, p->message.subject, p->message.reply, now)) {
        reply(h, p->message.reply,
              SLICE_LIT("{\"error\":{\"code\":503,\"err_code\":10008,\"description\":\"" QUEUE_LATE_VALUE
                        "\"},\"stream\":\"$MQTT_rmsgs\",\"seq\":0}"));
        return true;
    }
    return is_foreign_record(h, p->message.subject) || stream_publish(h->engine, p, now);
}

static void on_timer(void *ctx)
{
    hosted_stream_wake(ctx);
}

void hosted_queues_turn(struct hosted_stream *h, int64_t now)
{
    const struct js_node *n = h->shard->node;
    if (h->mqtt.queues == NULL || !hosted_stream_is_ready(h))
        return;
    const struct queue_limits limits = {atomic_load(&n->max_queued_messages),
                                        atomic_load(&n->max_queued_bytes),
                                        atomic_load(&n->queues_give_way_to_all)};
    if (h->role.raft != NULL && hosted_stream_leads(h) && now - h->mqtt.queues->sampled_at >= REPORT_POLL)
        update_replica_quotas(h, h->role.raft, now);
    /* The queues must release no message that a consumer which has yet to open may need. */
    bool waits = h->consumers.prepared.count > 0 || h->awaits_table;
    int64_t due =
        waits ? now + START_POLL : queues_turn(h->mqtt.queues->engine, hosted_stream_leads(h), limits, now);
    if (n->options.mqtt_edge) {
        renew_hub_interest(h, now);
        due = due == STORE_TIME_NONE ? h->mqtt.queues->renew_at : due;
    }
    const int64_t polls_at =
        waits ? STORE_TIME_NONE
              : hosted_forward_turn(h->mqtt.queues->forwarder, h->mqtt.queues->wants_have_changed, now);
    h->mqtt.queues->wants_have_changed &= waits;
    if (polls_at != STORE_TIME_NONE && due != STREAM_NOW && (due == STORE_TIME_NONE || polls_at < due))
        due = polls_at;
    if (due == STREAM_NOW)
        hosted_stream_wake(h);
    else if (h->mqtt.queues->timer.slot == 0 || due != h->mqtt.queues->timer.at)
        js_shard_arm(h->shard, &h->mqtt.queues->timer, due, on_timer, h);
}

/* Returns whether other streams exist and $MQTT_msgs uses over 85 % of the storage limit that it shares with
 * them. With leaf links it is 94 %, as forwarding queues begin to drop messages only at 90 %. */
static bool do_queues_crowd_out_other_streams(struct hosted_stream *h)
{
    const struct js_node *n = h->shard->node;
    if (atomic_load_explicit(&n->other_streams, memory_order_relaxed) == 0 || n->queues_give_way_to_all)
        return false;
    const struct queues_room r = room(h);
    const uint64_t percent = n->options.has_leaf_links ? 94 : 85;
    return !r.is_disk && r.limit > 0 && (uint64_t)h->quota.bytes > r.limit / 100 * percent;
}

bool hosted_queues_admit(struct hosted_stream *h)
{
    const bool keeps_logins = queues_admit(h->mqtt.queues->engine);
    if (keeps_logins && !do_queues_crowd_out_other_streams(h))
        return true;
    log_limited_key(
        h->shard->node->options.log, LOG_WRN, SLICE_LIT("mqtt reserve"),
        "MQTT account \"%.*s\": messages are refused, because the rest of the store is kept for %s",
        LOG_SLICE(h->account->name), keeps_logins ? "other streams" : "logins");
    return false;
}

static bool is_qos2_staged_for_other_domain(const struct hosted_stream *h, slice hdr)
{
    char own[8];
    slice domain;
    if (h->kind != STREAM_KIND_MQTT_STAGED ||
        !codec_headers_get_unchecked(hdr, SLICE_LIT("Nmqtt-Domain"), &domain))
        return false;
    hash_name8(h->shard->node->options.domain, own);
    return !slice_eq(domain, slice_make(own, sizeof own));
}

enum mqtt_ingress hosted_mqtt_classify_incoming(const struct hosted_stream *h, const struct delivery *d,
                                                const struct origin *from, const struct message *m)
{
    if (h->kind != STREAM_KIND_MQTT_MESSAGES || m->hdr.len == 0)
        return is_qos2_staged_for_other_domain(h, m->hdr) ? MQTT_INGRESS_IGNORE : MQTT_INGRESS_TAKE;
    const bool is_vouched = !from->imported && d->account == h->account &&
                            mqtt_copy_is_confirmed(from->capture != NULL ? from->capture->reply : m->reply);
    return is_vouched || memmem(m->hdr.ptr, m->hdr.len, "Nmqtt-Reply", sizeof "Nmqtt-Reply" - 1) == NULL
               ? MQTT_INGRESS_TAKE
               : MQTT_INGRESS_MARK;
}

/* Adds the header MQTT_UNVOUCHED. It goes after the first two lines, which other code reads by position. */
slice hosted_mqtt_mark_reply_untrusted(slice hdr, struct byte_buf *out)
{
    size_t at = 0;
    for (unsigned lines = 0; at < hdr.len && lines < 2; at++)
        lines += hdr.ptr[at] == '\n' && at > 0 && hdr.ptr[at - 1] == '\r';
    buf_slice(out, slice_first(hdr, at));
    buf_slice(out, SLICE_LIT(MQTT_UNVOUCHED_LINE));
    buf_slice(out, slice_from(hdr, at));
    return buf_view(out);
}

/* Returns by how many bytes $MQTT_sess or $MQTT_rmsgs may exceed the storage limit
 * (mqtt_hooks.node.overdraft), so that clients can still log in and remove retained values. New retained
 * values are refused. The result is INT64_MAX while all of $MQTT_sess would fit into those extra bytes. */
int64_t hosted_mqtt_max_bytes_over_quota(const struct hosted_stream *h, int64_t bytes, int64_t limit,
                                         int64_t most)
{
    const bool has_one = stream_config(h->engine)->storage != STORE_MEMORY && limit > 0;
    if (h->kind != STREAM_KIND_MQTT_SESSIONS)
        return has_one && h->kind == STREAM_KIND_MQTT_RETAINED ? most / 2 : 0;
    const int64_t overdraft = has_one && h->quota.bytes < limit / 10 ? most : 0;
    return h->quota.bytes + bytes < overdraft ? INT64_MAX : overdraft;
}
