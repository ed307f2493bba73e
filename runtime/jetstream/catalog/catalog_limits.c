/* Counts what an account has, and checks streams against its limits (docs/spec/jetstream-api.md 6). */
#include "jetstream/catalog/catalog_private.h"
#include "jetstream/catalog/account_usage.h"
#include "jetstream/config/tier_settings.h"

#include "account/accounts.h"
#include "identity/claims.h"
#include <stdckdint.h>

static int64_t limit_or_unlimited(int64_t n)
{
    return n > 0 ? n : -1;
}

/* Copies a JWT's tiers. "R3" is for streams with three replicas; a tier with another name has no effect. */
static void copy_jwt_tiers(const struct claim_account_limits *from, struct catalog_limits *to)
{
    *to = (struct catalog_limits){.tiered = true};
    for (size_t i = 0; i < from->tier_count; i++) {
        const struct claim_jetstream *l = &from->tiers[i].limits;
        slice name = from->tiers[i].name;
        int r = name.len == 2 && name.ptr[0] == 'R' ? name.ptr[1] - '0' : 0;
        if (r < 1 || r > JS_REPLICAS_MAX)
            continue;
        to->has[r] = true;
        to->tier[r] =
            (struct js_account_limits){.max_memory = l->memory,
                                       .max_storage = l->disk,
                                       .max_streams = limit_or_unlimited(l->streams),
                                       .max_consumers = limit_or_unlimited(l->consumers),
                                       .max_ack_pending = limit_or_unlimited(l->max_ack_pending),
                                       .memory_max_stream_bytes = limit_or_unlimited(l->memory_max_stream),
                                       .storage_max_stream_bytes = limit_or_unlimited(l->disk_max_stream),
                                       .max_bytes_required = l->max_bytes_required};
    }
}

struct catalog_limits catalog_limits_of(const struct account_jetstream *js)
{
    struct catalog_limits limits = {.has = {true},
                                    .tier = {{.max_memory = js->max_memory,
                                              .max_storage = js->max_storage,
                                              .max_streams = js->max_streams,
                                              .max_consumers = js->max_consumers,
                                              .max_ack_pending = js->max_ack_pending,
                                              .memory_max_stream_bytes = js->memory_max_stream_bytes,
                                              .storage_max_stream_bytes = js->storage_max_stream_bytes,
                                              .max_bytes_required = js->max_bytes_required}}};
    if (js->tiered != NULL)
        copy_jwt_tiers(js->tiered, &limits);
    return limits;
}

const struct js_account_limits *catalog_account_limits(const struct catalog_account *a, int64_t replicas)
{
    int64_t tier = !a->limits.tiered ? 0 : replicas <= 0 ? 1 : replicas;
    return tier <= JS_REPLICAS_MAX && a->limits.has[tier] ? &a->limits.tier[tier] : NULL;
}

/* ---- totals ---- */

void catalog_adjust_totals_for_stream(const struct catalog_stream *s, int sign)
{
    struct catalog_totals *t = &s->account->sums[usage_tier(s->config.num_replicas)];
    uint64_t one = (uint64_t)(int64_t)sign,
             bytes = s->config.max_bytes > 0 ? (uint64_t)s->config.max_bytes : 0;
    t->streams += one;
    t->consumers += one * s->consumers.count;
    t->reserved[s->config.storage] += one * bytes;
    if (s->config.storage == STORE_FILE)
        t->reserved_on_disk += one * (uint64_t)stream_reserved_bytes(&s->config);
    s->account->meta->reserved[s->config.storage] += one * (uint64_t)stream_reserved_bytes(&s->config);
}

struct catalog_totals catalog_account_totals(const struct catalog_account *a, int64_t replicas)
{
    struct catalog_totals all = {0};
    if (replicas != 0)
        return a->sums[usage_tier(replicas)];
    for (size_t r = 1; r <= JS_REPLICAS_MAX; r++) {
        all.streams += a->sums[r].streams;
        all.consumers += a->sums[r].consumers;
        all.reserved[STORE_FILE] += a->sums[r].reserved[STORE_FILE];
        all.reserved_on_disk += a->sums[r].reserved_on_disk;
        all.reserved[STORE_MEMORY] += a->sums[r].reserved[STORE_MEMORY];
    }
    return all;
}

/* ---- limits ---- */

static int64_t add(int64_t a, int64_t b)
{
    int64_t sum;
    return ckd_add(&sum, a, b) ? INT64_MAX : sum;
}

/* Returns the bytes that a stream counts against its account's limits. Flat limits count each replica. */
static int64_t charged_bytes(const struct catalog_account *a, int64_t replicas, int64_t bytes)
{
    int64_t all;
    if (bytes <= 0 || a->limits.tiered || replicas <= 1)
        return bytes <= 0 ? 0 : bytes;
    return ckd_mul(&all, bytes, replicas) ? INT64_MAX : all;
}

/* The totals of the account's other streams under the same limits. */
struct others {
    int64_t streams;
    int64_t bytes; /* Their reserved bytes on the same kind of storage. */
};

static struct others count_others(const struct catalog_account *a, const struct stream_config *c)
{
    const struct catalog_stream *same = catalog_stream(a, c->name);
    struct others o = {0, 0};
    for (size_t r = 1; r <= JS_REPLICAS_MAX; r++) {
        uint64_t streams = a->sums[r].streams, bytes = a->sums[r].reserved[c->storage];
        if (a->limits.tiered && r != usage_tier(c->num_replicas))
            continue;
        if (same != NULL && usage_tier(same->config.num_replicas) == r) {
            streams--;
            if (same->config.storage == c->storage && same->config.max_bytes > 0)
                bytes -= (uint64_t)same->config.max_bytes;
        }
        o.streams += (int64_t)streams;
        o.bytes = add(o.bytes, charged_bytes(a, (int64_t)r, bytes > INT64_MAX ? INT64_MAX : (int64_t)bytes));
    }
    return o;
}

/* Checks that `bytes` more fit the account's limit, of which `taken` is in use, and that `on_disk` more fit
 * the server's limit. A stream without max_bytes counts as one byte. */
static bool check_bytes(const struct catalog_account *a, const struct js_account_limits *limits,
                        const struct stream_config *c, int64_t bytes, int64_t on_disk, int64_t taken,
                        struct js_failure *f)
{
    bool memory = c->storage == STORE_MEMORY;
    const struct catalog_options *o = &a->meta->options;
    int64_t most = memory ? limits->max_memory : limits->max_storage, here = bytes < 0 ? 1 : bytes;
    uint64_t server = (uint64_t)(memory ? o->max_memory : o->max_storage),
             reserved = a->meta->reserved[c->storage];
    bool fits = most < 0 || (taken <= most && charged_bytes(a, c->num_replicas, here) <= most - taken);
    if (fits && o->clustered) /* In a cluster, placement checks the limits of the servers. */
        return true;
    if (fits && reserved <= server && (uint64_t)(bytes < 0 ? 1 : on_disk) <= server - reserved)
        return true;
    return js_fail(f, memory ? JS_ERR_MEMORY_RESOURCES_EXCEEDED : JS_ERR_STORAGE_RESOURCES_EXCEEDED);
}

static bool check_consumers(const struct js_account_limits *limits, const struct stream_config *c,
                            struct js_failure *f)
{
    return c->max_consumers <= 0 || limits->max_consumers <= 0 || c->max_consumers <= limits->max_consumers ||
           js_fail(f, JS_ERR_MAXIMUM_CONSUMERS_LIMIT);
}

bool catalog_check_new_stream_limits(const struct catalog_account *a, const struct stream_config *c,
                                     struct js_failure *f)
{
    const struct js_account_limits *limits = catalog_account_limits(a, c->num_replicas);
    if (limits == NULL)
        return js_fail(f, JS_ERR_NO_LIMITS);
    struct others others = count_others(a, c);
    if (limits->max_streams > 0 && others.streams >= limits->max_streams)
        return js_fail(f, JS_ERR_MAXIMUM_STREAMS_LIMIT);
    return check_consumers(limits, c, f) &&
           check_bytes(a, limits, c, c->max_bytes, stream_reserved_bytes(c), others.bytes, f);
}

bool catalog_check_stream_update_limits(const struct catalog_account *a, const struct stream_config *old,
                                        const struct stream_config *c, struct js_failure *f)
{
    const struct js_account_limits *limits = catalog_account_limits(a, c->num_replicas);
    int64_t now = c->max_bytes < 0 ? 0 : c->max_bytes, before = old->max_bytes < 0 ? 0 : old->max_bytes;
    int64_t more = now > before ? now - before : 0;
    if (limits == NULL)
        return js_fail(f, JS_ERR_NO_LIMITS);
    struct others others = count_others(a, c);
    bool new_tier = a->limits.tiered && usage_tier(c->num_replicas) != usage_tier(old->num_replicas);
    if (new_tier && limits->max_streams > 0 && others.streams >= limits->max_streams)
        return js_fail(f, JS_ERR_MAXIMUM_STREAMS_LIMIT);
    int64_t taken = add(others.bytes, charged_bytes(a, c->num_replicas, c->max_bytes - more));
    int64_t on_disk = stream_reserved_bytes(c) - stream_reserved_bytes(old);
    /* An update that takes nothing more passes, so that an account can shrink toward a lowered limit. */
    bool grows = more > 0 || on_disk > 0 || (now == 0 && before > 0) || new_tier ||
                 c->num_replicas > old->num_replicas;
    const struct catalog_options *o = &a->meta->options;
    const struct catalog_stream *s = catalog_stream(a, c->name);
    if (s != NULL && o->fits_replicas != NULL && !o->fits_replicas(o->ctx, s, c)) {
        js_fail(f, c->storage == STORE_MEMORY ? JS_ERR_MEMORY_RESOURCES_EXCEEDED
                                              : JS_ERR_STORAGE_RESOURCES_EXCEEDED);
        f->is_provisional = true;
        return false;
    }
    return check_consumers(limits, c, f) &&
           (!grows || check_bytes(a, limits, c, more, on_disk > 0 ? on_disk : 0, taken, f));
}
