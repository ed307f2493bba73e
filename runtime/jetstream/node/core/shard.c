#include "jetstream/node/core/shard.h"

#include "jetstream/node/core/node_state.h"

#include <stdarg.h>

#define CACHE_PER_SHARD  ((size_t)8 << 20)
#define CACHE_SHARDS_MIN 8
#define CACHE_PART       8 /* The read caches take at most 1/CACHE_PART of a memory limit. */

/* ---- one shard ---- */

static void run_poll(struct net_task *task, struct net_loop *)
{
    struct js_shard *s = CONTAINER_OF(task, struct js_shard, poll);
    atomic_store(&s->poll_posted, false);
    storage_poll(s->host.port);
}

/* [any] Makes the shard's loop collect the completions of the storage threads. */
static void notify(void *ctx)
{
    struct js_shard *s = ctx;
    if (!atomic_exchange(&s->poll_posted, true))
        net_post(s->loop, &s->poll);
}

/* ---- the two clocks ---- */

#define STEP_MIN_NS    (50 * NS_PER_US) /* smaller differences are noise of the measurement */
#define STEP_LOGGED_NS NS_PER_SECOND
#define SAMPLES        3

/* Returns the wall clock minus the monotonic clock; the result is off by at most *error. The best of a few
 * samples counts, since the thread may be preempted between two readings. */
static int64_t measure(struct env *env, int64_t *error)
{
    int64_t offset = 0;
    *error = INT64_MAX;
    for (int i = 0; i < SAMPLES; i++) {
        int64_t before = env_mono_ns(env), wall = env_wall_ns(env), gap = env_mono_ns(env) - before;
        if (gap < *error) {
            *error = gap;
            offset = wall - before - gap / 2;
        }
    }
    return offset;
}

bool js_clock_measure(struct js_shard *s)
{
    JS_ASSERT_OWNER(s);
    if (s->clock_checked == s->loop->now)
        return false;
    s->clock_checked = s->loop->now;
    int64_t error, step = measure(s->loop->env, &error) - atomic_load(&s->clock_offset);
    step = llabs(step) <= STEP_MIN_NS + error ? 0 : step;
    const struct js_cluster_time time =
        js_cluster_time(s->node->cluster, atomic_load(&s->clock_offset) + step);
    if (step == 0 && time.offset == s->cluster_time.offset && time.known == s->cluster_time.known)
        return false;
    s->cluster_time = time;
    atomic_fetch_add(&s->clock_offset, step);
    if (s == s->node->api_shard && llabs(step) >= STEP_LOGGED_NS)
        log_wrn(s->node->options.log, "The system clock was stepped by %+.3f s", (double)step / 1e9);
    return true;
}

/* ---- time ---- */

void js_shard_arm(struct js_shard *s, struct net_timer *t, int64_t at, void (*fn)(void *ctx), void *ctx)
{
    JS_ASSERT_OWNER(s);
    int64_t now = js_shard_now(s);
    if (at == STORE_TIME_NONE)
        net_disarm(s->loop, t);
    else
        net_arm(s->loop, t, at > now ? at : now, fn, ctx);
}

/* ---- lifecycle ---- */

static void random_bytes(void *ctx, void *buf, size_t len)
{
    env_random(ctx, buf, len);
}

void js_shard_open(struct js_shard *s, struct js_node *node, const struct js_node_options *o,
                   struct js_writer *w, unsigned index)
{
    unsigned shards = o->loops->count - 1; /* The API loop has no streams. */
    w->cache.budget =
        o->cache != 0 ? o->cache : CACHE_PER_SHARD * (shards < CACHE_SHARDS_MIN ? CACHE_SHARDS_MIN : shards);
    w->cache.memory = o->env->memory;
    if (w->cache.memory != NULL && (int64_t)w->cache.budget > w->cache.memory->limit / CACHE_PART)
        w->cache.budget = (size_t)(w->cache.memory->limit / CACHE_PART);
    size_t cache = w->cache.budget / o->loops->count;
    s->node = node;
    s->loop = &o->loops->loops[index];
    s->delivery = delivery_on(o->delivery, s->loop);
    s->checked = o->loops->config.served->config.abort_on_blocking;
    s->poll.fn = run_poll;
    int64_t error;
    atomic_store(&s->clock_offset, measure(o->env, &error));
    s->cluster_time = js_cluster_time(NULL, atomic_load(&s->clock_offset));
    s->host = (struct store_host){.disk = o->env->disk,
                                  .port = storage_port_new(w->storage, notify, s),
                                  .cache = store_cache_new(cache),
                                  .random = random_bytes,
                                  .random_ctx = o->env};
    store_cache_join(s->host.cache, &w->cache);
}

void js_shard_close(struct js_shard *s)
{
    zone_cache_free(&s->zones);
    if (s->host.port != NULL)
        storage_port_free(s->host.port);
    if (s->host.cache != NULL)
        store_cache_free(s->host.cache);
}

/* ---- messages ---- */

enum delivery_verdict js_shard_send(struct js_shard *s, struct account *a, const struct js_outgoing *out)
{
    JS_ASSERT_OWNER(s);
    struct message_sizes sizes;
    struct origin from = {.from = FROM_INTERNAL,
                          .patient = out->may_retry,
                          .calls_api = out->calls_api,
                          .mqtt_copy = out->has_mqtt_copy ? MQTT_COPY_STORED : MQTT_COPY_DEFAULT,
                          .client = out->client,
                          .after = out->after};
    struct message m = {
        .subject = out->to, .shown = out->shown, .reply = out->reply, .hdr = out->hdr, .data = out->data};
    message_sizes(&m, &sizes);
    if (delivery_publish(s->delivery, &from, a, &m) > 0)
        return DELIVERY_YES;
    return from.stall > 0 ? DELIVERY_NOT_NOW : DELIVERY_NO;
}

void js_shard_log(void *shard, int level, const char *line)
{
    const struct js_shard *s = shard;
    static const enum log_level levels[] = {LOG_DBG, LOG_INF, LOG_WRN, LOG_ERR};
    log_at(s->node->options.log, levels[level & 3], "%s", line);
}

void js_shard_token(const struct js_shard *s, char *to, size_t len)
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    env_random(s->loop->env, to, len);
    for (size_t i = 0; i < len; i++)
        to[i] = digits[(uint8_t)to[i] % (sizeof digits - 1)];
}

bool js_subscribe(struct internal_sub *box, struct account *a, struct sub **sub, uint32_t tag,
                  const char *fmt, ...)
{
    char subject[1024];
    va_list args;
    va_start(args, fmt);
    if (*sub == NULL && (size_t)vsnprintf(subject, sizeof subject, fmt, args) < sizeof subject)
        *sub = internal_sub_subscribe(box, a, slice_str(subject), SLICE_EMPTY, tag);
    va_end(args);
    return *sub != NULL;
}

void js_unsubscribe(struct internal_sub *box, struct account *a, struct sub **subs, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (subs[i] != NULL)
            internal_sub_unsubscribe(box, a, subs[i]);
        subs[i] = NULL;
    }
}

struct sub *js_subscribe_service(struct js_shard *s, struct account *a,
                                 const struct delivery_service *service, slice subject, slice queue)
{
    JS_ASSERT_OWNER(s);
    struct sub *sub = sub_new(subject, queue, SLICE_EMPTY, (struct sub_target *)(uintptr_t)service);
    if (sub == NULL)
        return NULL;
    delivery_set_kind(sub, DELIVERY_SERVICE);
    if (sublist_insert(a->sublist, &s->loop->reader, sub) == 0)
        return sub;
    sub_free(sub);
    return NULL;
}

struct sub *js_enqueue_sub_new(struct internal_sub *box)
{
    struct sub *sub = sub_new(SLICE_LIT(">"), SLICE_EMPTY, SLICE_EMPTY, (struct sub_target *)box);
    assert(sub != NULL);
    delivery_set_kind(sub, DELIVERY_MAILBOX);
    return sub;
}
