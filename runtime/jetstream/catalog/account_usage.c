#include "jetstream/catalog/account_usage.h"

#include <assert.h>
#include <stdckdint.h>

/* Values of `limit` besides a number of bytes. */
enum { UNLIMITED = -1, NO_SUCH_TIER = -2 };

static_assert((int)STORE_FILE < USAGE_KINDS && (int)STORE_MEMORY < USAGE_KINDS, "a store type is an index");

static int64_t get(const _Atomic int64_t *n)
{
    return atomic_load_explicit(n, memory_order_relaxed);
}

static uint64_t bytes_of(const _Atomic int64_t *counter)
{
    int64_t n = get(counter);
    return n > 0 ? (uint64_t)n : 0;
}

static uint64_t times(uint64_t bytes, unsigned replicas)
{
    uint64_t all;
    return ckd_mul(&all, bytes, replicas) || all > INT64_MAX ? INT64_MAX : all;
}

static int64_t limit_of(const struct catalog_limits *limits, unsigned tier, enum store_kind kind)
{
    unsigned at = limits->tiered ? tier : 0;
    int64_t bytes = kind == STORE_MEMORY ? limits->tier[at].max_memory : limits->tier[at].max_storage;
    return !limits->has[at] ? NO_SUCH_TIER : bytes < 0 ? UNLIMITED : bytes;
}

void account_usage_set_limits(struct account_usage *u, const struct catalog_limits *limits)
{
    int64_t least = 0;
    for (unsigned tier = 1; tier < USAGE_TIERS; tier++)
        atomic_store(&u->max_ack_pending[tier], limits->tier[limits->tiered ? tier : 0].max_ack_pending);
    for (unsigned kind = 0; kind < USAGE_KINDS; kind++) {
        int64_t all = 0;
        for (unsigned tier = 1; tier < USAGE_TIERS; tier++) {
            int64_t limit = limit_of(limits, tier, kind);
            atomic_store(&u->limit[tier][kind], limit);
            least = limit > 0 && (least == 0 || limit < least) ? limit : least;
            if (!limits->tiered || limit == UNLIMITED)
                all = limit;
            else if (limit != NO_SUCH_TIER && all != UNLIMITED)
                all = (int64_t)usage_sum((uint64_t)all, (uint64_t)limit);
        }
        atomic_store(&u->limit[USAGE_ALL][kind], all);
    }
    atomic_store(&u->tiered, limits->tiered);
    atomic_store(&u->least_limit, least);
    atomic_store(&u->limited, least > 0);
}

void account_usage_add(struct account_usage *u, unsigned tier, enum store_kind kind, int64_t bytes)
{
    assert(tier > USAGE_ALL && tier < USAGE_TIERS);
    atomic_fetch_add_explicit(&u->local[tier][kind], bytes, memory_order_relaxed);
}

static uint64_t local_tier_bytes(const struct account_usage *u, unsigned tier, enum store_kind kind)
{
    return bytes_of(&u->local[tier][kind]);
}

uint64_t account_usage_local(const struct account_usage *u, unsigned tier, enum store_kind kind)
{
    if (tier != USAGE_ALL)
        return local_tier_bytes(u, tier, kind);
    uint64_t all = 0;
    for (tier = 1; tier < USAGE_TIERS; tier++)
        all = usage_sum(all, local_tier_bytes(u, tier, kind));
    return all;
}

/* Returns the usage of a tier, or of USAGE_ALL, in the cluster. The other replicas of this server's streams
 * hold what it holds, so these count even before their servers have reported them. */
static uint64_t cluster_wide_usage(const struct account_usage *u, unsigned tier, enum store_kind kind)
{
    uint64_t reported = bytes_of(&u->remote[tier][kind]), replicated = 0;
    for (unsigned r = 1; r < USAGE_TIERS; r++) {
        uint64_t here = tier == USAGE_ALL || tier == r ? local_tier_bytes(u, r, kind) : 0;
        reported = usage_sum(reported, here);
        replicated = usage_sum(replicated, times(here, r));
    }
    return reported > replicated ? reported : replicated;
}

enum js_error account_usage_check(const struct account_usage *u, unsigned tier, enum store_kind kind,
                                  uint64_t bytes)
{
    return account_usage_check_overdraft(u, tier, kind, bytes, 0);
}

enum js_error account_usage_check_overdraft(const struct account_usage *u, unsigned tier,
                                            enum store_kind kind, uint64_t bytes, uint64_t overdraft)
{
    assert(tier > USAGE_ALL && tier < USAGE_TIERS);
    int64_t limit = get(&u->limit[tier][kind]);
    if (limit < 0)
        return limit == UNLIMITED ? JS_OK : JS_ERR_NO_LIMITS;
    bool tiered = atomic_load_explicit(&u->tiered, memory_order_relaxed);
    uint64_t after = usage_sum(cluster_wide_usage(u, tiered ? tier : USAGE_ALL, kind), times(bytes, tier));
    return after <= usage_sum(times((uint64_t)limit, tiered ? tier : 1), times(overdraft, tier))
               ? JS_OK
               : JS_ERR_ACCOUNT_RESOURCES_EXCEEDED;
}

uint64_t account_usage_excess(const struct account_usage *u, enum store_kind kind)
{
    bool tiered = atomic_load_explicit(&u->tiered, memory_order_relaxed);
    uint64_t excess = 0;
    for (unsigned r = 1; r < (tiered ? USAGE_TIERS : 2); r++) {
        unsigned tier = tiered ? r : USAGE_ALL;
        int64_t limit = get(&u->limit[r][kind]);
        uint64_t used = usage_sum(bytes_of(&u->remote[tier][kind]), account_usage_local(u, tier, kind));
        if (limit >= 0 && used > times((uint64_t)limit, r))
            excess = usage_sum(excess, used - times((uint64_t)limit, r));
    }
    return excess;
}

int64_t account_usage_limit(const struct account_usage *u, enum store_kind kind)
{
    return get(&u->limit[USAGE_ALL][kind]);
}

static uint64_t usage_per_replica(const struct account_usage *u, unsigned tier, enum store_kind kind)
{
    assert(tier > USAGE_ALL && tier < USAGE_TIERS);
    return cluster_wide_usage(u, atomic_load_explicit(&u->tiered, memory_order_relaxed) ? tier : USAGE_ALL,
                              kind) /
           tier;
}

uint64_t account_usage_room(const struct account_usage *u, unsigned tier, enum store_kind kind,
                            uint64_t *limit)
{
    assert(tier > USAGE_ALL && tier < USAGE_TIERS);
    bool tiered = atomic_load_explicit(&u->tiered, memory_order_relaxed);
    *limit = bytes_of(&u->limit[tier][kind]) / (tiered ? 1 : tier);
    uint64_t used = *limit == 0 ? 0 : usage_per_replica(u, tier, kind);
    return used < *limit ? *limit - used : 0;
}

bool account_usage_allows_replica_change(const struct account_usage *u, unsigned from, unsigned to,
                                         enum store_kind kind, uint64_t bytes, uint64_t assigned)
{
    assert(to > USAGE_ALL && to < USAGE_TIERS);
    const bool tiered = atomic_load(&u->tiered);
    const int64_t limit = get(&u->limit[to][kind]);
    if (limit < 0 || bytes == 0 || (tiered ? to == from : to <= from))
        return true;
    const uint64_t used = cluster_wide_usage(u, tiered ? to : USAGE_ALL, kind);
    return usage_sum(used > assigned ? used : assigned, times(bytes, tiered ? to : to - from)) <=
           times((uint64_t)limit, tiered ? to : 1);
}

/* ---- shares ---- */

/* Returns the bytes stored here in a limits tier (or USAGE_ALL), multiplied by their replica counts. */
static uint64_t bytes_on_all_replicas(const struct account_usage *u, unsigned tier, enum store_kind kind)
{
    uint64_t all = 0;
    for (unsigned r = 1; r < USAGE_TIERS; r++)
        all = usage_sum(all, tier == USAGE_ALL || tier == r ? times(local_tier_bytes(u, r, kind), r) : 0);
    return all;
}

void account_usage_begin_report_interval(struct account_usage *u, unsigned writers)
{
    for (unsigned tier = 0; tier < USAGE_TIERS; tier++) {
        for (unsigned kind = 0; kind < USAGE_KINDS; kind++)
            atomic_store(&u->round_began_with[tier][kind], (int64_t)bytes_on_all_replicas(u, tier, kind));
    }
    atomic_store(&u->writers, writers);
}

bool account_usage_must_pause_writes(const struct account_usage *u, unsigned tier, enum store_kind kind,
                                     bool is_alone)
{
    assert(tier > USAGE_ALL && tier < USAGE_TIERS);
    const unsigned writers = atomic_load_explicit(&u->writers, memory_order_relaxed);
    if (writers == 0 || get(&u->limit[tier][kind]) <= 0)
        return false;
    const bool tiered = atomic_load_explicit(&u->tiered, memory_order_relaxed);
    const unsigned counted = tiered ? tier : USAGE_ALL;
    const uint64_t limit = times(bytes_of(&u->limit[tier][kind]), tiered ? tier : 1),
                   began = bytes_of(&u->round_began_with[counted][kind]),
                   in_flight = bytes_of(&u->in_flight[kind]),
                   now = usage_sum(bytes_on_all_replicas(u, counted, kind), in_flight);
    /* Between two usage reports, the writers together may always add 1/USAGE_PARTS of the limit. */
    if (now <= began || now - began < limit / USAGE_PARTS / (is_alone ? 1 : writers))
        return false;
    const uint64_t used = cluster_wide_usage(u, counted, kind), grown = now - began;
    /* In one report interval, each writer may use an equal part of the free quota. What this server has
     * stored in the interval (`grown`) still counts as free. */
    return used < limit &&
           usage_sum(times(grown, is_alone ? 1 : writers), in_flight) >= usage_sum(limit - used, grown);
}
