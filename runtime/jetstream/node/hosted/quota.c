#include "base/memory_budget.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/stream/backpressure.h"

/* How far MQTT's streams may exceed the server's storage limit. It is generous, because the last message and
 * the writes of replicas can have taken a server well above its limit. */
#define SERVER_OVERDRAFT (4 * STREAM_OVERDRAFT)
#define LOG_APART        (10 * NS_PER_SECOND)

static bool in_memory(const struct hosted_stream *h)
{
    return stream_config(h->engine)->storage == STORE_MEMORY;
}

/* Rate-limits a log line across all loops: returns true at most once in LOG_APART for each `logged`. */
static bool may_log(const struct hosted_stream *h, _Atomic int64_t *logged)
{
    int64_t now = env_mono_ns(h->shard->loop->env) | 1, last = atomic_load(logged);
    return (last == 0 || now - last >= LOG_APART) && atomic_compare_exchange_strong(logged, &last, now);
}

static bool fits_in_memory(const struct hosted_stream *h, int64_t bytes)
{
    struct js_node *n = h->shard->node;
    if (memory_budget_admits(n->options.env->memory, bytes))
        return true;
    if (may_log(h, &n->limit_logged))
        log_err(n->options.log,
                "JetStream memory resource limits exceeded for server (the process may use %lld bytes)",
                (long long)memory_budget_ceiling(n->options.env->memory));
    return false;
}

static int64_t limit_of(struct js_node *n, bool memory)
{
    return atomic_load_explicit(memory ? &n->max_memory : &n->max_storage, memory_order_relaxed);
}

static int64_t usage_of(struct js_node *n, bool memory)
{
    return atomic_load_explicit(memory ? &n->memory : &n->storage, memory_order_relaxed);
}

/* Returns whether `used` is below the limit. The tier's cache does not count, because it is evicted when
 * messages need the room. */
static bool is_within(struct js_node *n, bool memory, int64_t used, int64_t limit)
{
    return limit < 0 || used < limit || (!memory && used - tier_service_cached(n->options.tier) < limit);
}

bool js_quota_is_reached(struct js_node *n, enum store_kind kind)
{
    bool memory = kind == STORE_MEMORY;
    int64_t used = usage_of(n, memory);
    return used > 0 && (!is_within(n, memory, used, limit_of(n, memory)) ||
                        (memory && !memory_budget_admits(n->options.env->memory, 0)));
}

static bool server_has_room(void *ctx, bool replaces)
{
    struct hosted_stream *h = ctx;
    struct js_node *n = h->shard->node;
    bool memory = in_memory(h);
    int64_t limit = limit_of(n, memory), used = usage_of(n, memory);
    /* MQTT's other streams have their own rules for a full server, which let clients log in and make room. */
    if (h->quota.replicas_at_limit && !replaces &&
        (h->mqtt.queues != NULL || !stream_traits(h->engine)->has_own_quota))
        return false;
    bool in_margin = replaces && memory_budget_pressure(n->options.env->memory) < MEMORY_EXHAUSTED;
    if (is_within(n, memory, used, limit))
        return (!memory || in_margin || fits_in_memory(h, 0)) &&
               (h->mqtt.queues == NULL || mqtt_hooks.node.queues_admit(h));
    if (used - limit < mqtt_hooks.node.overdraft(h, 0, limit, SERVER_OVERDRAFT))
        return true;
    if (may_log(h, &n->limit_logged))
        log_err(n->options.log, "JetStream %s resource limits exceeded for server (%s is %lld bytes)",
                memory ? "memory" : "file", memory ? "max_memory_store" : "max_file_store", (long long)limit);
    return false;
}

/* Moves the stream's bytes to the tier of its current number of replicas, and returns that tier. */
static unsigned follow_tier(struct hosted_stream *h)
{
    const struct stream_config *config = stream_config(h->engine);
    unsigned tier = usage_tier(config->num_replicas);
    if (tier != h->quota.tier && h->quota.bytes != 0 && !h->quota.is_extra) {
        account_usage_add(&h->js_account->usage, h->quota.tier, config->storage, -h->quota.bytes);
        account_usage_add(&h->js_account->usage, tier, config->storage, h->quota.bytes);
    }
    h->quota.tier = tier;
    return tier;
}

static inline void count_on_server(struct hosted_stream *h, int64_t bytes)
{
    struct js_node *n = h->shard->node;
    atomic_store_explicit(&h->quota.bytes, h->quota.bytes + bytes, memory_order_relaxed);
    int64_t before =
        atomic_fetch_add_explicit(in_memory(h) ? &n->memory : &n->storage, bytes, memory_order_relaxed);
    if (in_memory(h))
        memory_budget_follow(n->options.env->memory, MEMORY_STREAMS, before, before + bytes);
}

/* Reports the stream's size at once after a large change, instead of waiting for the next usage report. */
static void report_large_size_change(struct hosted_stream *h)
{
    const int64_t limit = atomic_load_explicit(&h->js_account->usage.least_limit, memory_order_relaxed);
    if (limit == 0 || !h->shard->node->options.clustering.on ||
        llabs(h->quota.bytes - h->quota.reported) <= limit / USAGE_PARTS)
        return;
    h->quota.reported = h->quota.bytes;
    hosted_stream_report(h, JS_EVENT_SIZE_CHANGED, SLICE_EMPTY, 0);
}

/* Adds a change of the stream's size to the usage of its account and server. Changes while the stream opens
 * are ignored, because js_quota_count adds the size that remains afterwards. */
static void changed(void *ctx, int64_t bytes)
{
    struct hosted_stream *h = ctx;
    if (!hosted_stream_is_open(h))
        return;
    if (!h->quota.is_extra)
        account_usage_add(&h->js_account->usage, follow_tier(h), stream_config(h->engine)->storage, bytes);
    count_on_server(h, bytes);
    report_large_size_change(h);
}

static int64_t room_below_max_bytes(const struct hosted_stream *h)
{
    const struct stream_config *c = stream_config(h->engine);
    return c->max_bytes <= 0 ? INT64_MAX : c->max_bytes > h->quota.bytes ? c->max_bytes - h->quota.bytes : 0;
}

static void set_in_flight_quota_bytes(struct hosted_stream *h, int64_t bytes)
{
    if (bytes != h->quota.in_flight)
        atomic_fetch_add(&h->js_account->usage.in_flight[stream_config(h->engine)->storage],
                         bytes - h->quota.in_flight);
    h->quota.in_flight = bytes;
}

void js_quota_update_bytes_in_flight(struct hosted_stream *h)
{
    if (h->quota.in_flight == 0 &&
        atomic_load_explicit(&h->js_account->usage.writers, memory_order_relaxed) == 0)
        return;
    const int64_t bytes =
        hosted_stream_is_open(h) && hosted_stream_leads(h) ? (int64_t)stream_bytes_in_flight(h->engine) : 0;
    set_in_flight_quota_bytes(h, (bytes < room_below_max_bytes(h) ? bytes : room_below_max_bytes(h)) *
                                     usage_tier(stream_config(h->engine)->num_replicas));
}

bool js_quota_must_pause_stream(struct hosted_stream *h)
{
    struct account_usage *u = &h->js_account->usage;
    if (atomic_load_explicit(&u->writers, memory_order_relaxed) == 0 || !hosted_stream_leads(h) ||
        stream_traits(h->engine)->has_own_quota || room_below_max_bytes(h) == 0)
        return false;
    js_quota_update_bytes_in_flight(h);
    const bool is_alone =
        atomic_load(&u->alone_at) == atomic_load(&h->shard->delivery->host->catalog_changes) + 1;
    if (!account_usage_must_pause_writes(u, follow_tier(h), stream_config(h->engine)->storage, is_alone))
        return false;
    atomic_store(&u->has_paused, true);
    return true;
}

static enum js_error check_overdraft(struct hosted_stream *h, int64_t bytes)
{
    const struct account_usage *u = &h->js_account->usage;
    enum store_kind kind = stream_config(h->engine)->storage;
    uint64_t limit;
    (void)account_usage_room(u, follow_tier(h), kind, &limit);
    int64_t most = limit / 10 < STREAM_OVERDRAFT ? (int64_t)limit / 10 : STREAM_OVERDRAFT;
    int64_t overdraft = mqtt_hooks.node.overdraft(h, bytes, (int64_t)limit, most);
    if (overdraft == INT64_MAX)
        return JS_OK;
    return account_usage_check_overdraft(u, follow_tier(h), kind, (uint64_t)bytes, (uint64_t)overdraft);
}

/* Adds `bytes` to the usage if the account has room for `growth`, the part of them that will stay. */
static enum js_error charge(struct hosted_stream *h, int64_t bytes, int64_t growth)
{
    struct js_account *a = h->js_account;
    enum js_error error =
        account_usage_check(&a->usage, follow_tier(h), stream_config(h->engine)->storage, (uint64_t)growth);
    if (error == JS_ERR_ACCOUNT_RESOURCES_EXCEEDED)
        error = growth == 0 && bytes > 0 ? JS_OK : check_overdraft(h, growth);
    if (error == JS_OK)
        changed(h, bytes);
    else if (error == JS_ERR_ACCOUNT_RESOURCES_EXCEEDED && may_log(h, &a->limit_logged))
        log_wrn(h->shard->node->options.log, "JetStream %s resource limits exceeded for account: \"%.*s\"",
                in_memory(h) ? "memory" : "file", LOG_SLICE(h->account->name));
    return error;
}

/* Reserves room for `bytes` in the account's limits. A stream that discards old messages needs room only up
 * to its max_bytes. */
static enum js_error reserve(void *ctx, int64_t bytes)
{
    struct hosted_stream *h = ctx;
    const struct stream_config *c = stream_config(h->engine);
    if (c->max_bytes <= 0 || c->discard != STORE_DISCARD_OLD || h->quota.bytes + bytes <= c->max_bytes)
        return charge(h, bytes, bytes);
    return charge(h, bytes, h->quota.bytes < c->max_bytes ? c->max_bytes - h->quota.bytes : 0);
}

bool js_quota_overdraw(void *stream, int64_t bytes)
{
    struct hosted_stream *h = stream;
    bool fits = account_usage_check_overdraft(&h->js_account->usage, follow_tier(h),
                                              stream_config(h->engine)->storage, (uint64_t)bytes,
                                              STREAM_OVERDRAFT) == JS_OK;
    if (fits)
        changed(h, bytes);
    return fits;
}

/* Reserves room for an atomic batch. The memory check triples its bytes, because a commit makes two copies.
 * The account needs no room for bytes that max_bytes will discard at the commit, unless the stream and the
 * batch together reach twice max_bytes. */
enum js_error js_quota_reserve_batch(void *stream, int64_t bytes)
{
    struct hosted_stream *h = stream;
    struct memory_budget *budget = h->shard->node->options.env->memory;
    enum js_error error = JS_OK;
    if (bytes <= 0)
        changed(h, bytes);
    else if (budget != NULL &&
             !fits_in_memory(h, 3 * bytes + 2 * atomic_load(&budget->parts[MEMORY_BATCHES])))
        error = JS_ERR_INSUFFICIENT_RESOURCES;
    else if ((h->quota.bytes + bytes) / 2 < stream_config(h->engine)->max_bytes)
        error = reserve(h, bytes);
    else
        error = charge(h, bytes, bytes);
    if (error == JS_OK)
        memory_budget_add(budget, MEMORY_BATCHES, bytes);
    return error;
}

struct stream_quota js_quota_of(struct hosted_stream *h)
{
    return (struct stream_quota){h, server_has_room, reserve, changed};
}

void js_quota_set_extra(struct hosted_stream *h, bool extra)
{
    if (extra != h->quota.is_extra)
        account_usage_add(&h->js_account->usage, follow_tier(h), stream_config(h->engine)->storage,
                          extra ? -h->quota.bytes : h->quota.bytes);
    h->quota.is_extra = extra;
}

void js_quota_count(struct hosted_stream *h, bool on)
{
    JS_ASSERT_OWNER(h->shard);
    if (!on) {
        set_in_flight_quota_bytes(h, 0);
        changed(h, -h->quota.bytes);
        return;
    }
    int64_t bytes = (int64_t)hosted_store_state(h).bytes;
    if (!h->quota.is_extra)
        account_usage_add(&h->js_account->usage, follow_tier(h), stream_config(h->engine)->storage, bytes);
    count_on_server(h, bytes);
}
