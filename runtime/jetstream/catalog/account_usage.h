/* account_usage.h: the bytes that one account stores in the whole cluster, and its limits on them.
 *
 * A tier is the set of an account's streams that have the same number of replicas. An account has either flat
 * limits, which cover all tiers and count every replica, or limits for each tier, which count a stream's
 * bytes once. Usage is always counted for every replica, so a tier's limit is multiplied by its replicas.
 *
 * This server's share is exact. The share of the others is their latest report (clustered_usage.c).
 *
 * Threads: any. The counters are atomic, but a check and the addition after it are two steps. */
#ifndef JETSTREAM_CATALOG_ACCOUNT_USAGE_H
#define JETSTREAM_CATALOG_ACCOUNT_USAGE_H

#include "jetstream/catalog/catalog.h"
#include "store/store.h"

#include <stdatomic.h>

/* Index 0 stands for all tiers together, and index r for the streams with r replicas. */
enum { USAGE_ALL = 0, USAGE_TIERS = JS_REPLICAS_MAX + 1, USAGE_KINDS = 2 /* enum store_kind */ };

struct account_usage {
    _Atomic int64_t local[USAGE_TIERS][USAGE_KINDS]; /* the bytes that this server stores for the account */
    /* The bytes that the other servers have reported. The entry USAGE_ALL includes bytes that they report
     * without a tier. */
    _Atomic int64_t remote[USAGE_TIERS][USAGE_KINDS];
    /* The limit that applies to a stream with that many replicas. USAGE_ALL has the sum, for monitoring. */
    _Atomic int64_t limit[USAGE_TIERS][USAGE_KINDS];
    _Atomic int64_t least_limit;                  /* the smallest positive value in `limit`, or 0 */
    _Atomic int64_t max_ack_pending[USAGE_TIERS]; /* by replica count; 0 or less means no limit */
    /* The result of bytes_on_all_replicas when the current usage report interval began, and the number of
     * servers among which the free quota is divided. account_usage_must_pause_writes reads both. */
    _Atomic int64_t round_began_with[USAGE_TIERS][USAGE_KINDS];
    atomic_uint writers;
    /* The bytes that stream leaders on this server have proposed but not stored, counting all replicas. */
    _Atomic int64_t in_flight[USAGE_KINDS];
    /* While this equals catalog_changes + 1, this server leads all the account's streams, and need not share
     * the free quota with other servers. Each usage report sets it to that value, or else to 0. */
    _Atomic uint64_t alone_at;
    atomic_bool has_paused; /* Writes wait for the next report interval, as this server's quota is used. */
    atomic_bool tiered;
    atomic_bool limited; /* at least one limit is finite */
};

/* Returns the index for a stream's `num_replicas`. */
static inline unsigned usage_tier(int64_t replicas)
{
    return replicas < 1 ? 1 : replicas > JS_REPLICAS_MAX ? JS_REPLICAS_MAX : (unsigned)replicas;
}

/* [API loop] Replaces the limits. */
void account_usage_set_limits(struct account_usage *, const struct catalog_limits *);
/* Adds `bytes`, which may be negative, to this server's share of a tier. */
void account_usage_add(struct account_usage *, unsigned tier, enum store_kind, int64_t bytes);
/* Checks whether every replica of a stream in that tier may store `bytes` more. Returns JS_OK,
 * JS_ERR_ACCOUNT_RESOURCES_EXCEEDED, or JS_ERR_NO_LIMITS if the account has no such tier. */
enum js_error account_usage_check(const struct account_usage *, unsigned tier, enum store_kind,
                                  uint64_t bytes);
/* Works like account_usage_check with a limit that is higher by `overdraft` bytes for each replica. */
enum js_error account_usage_check_overdraft(const struct account_usage *, unsigned tier, enum store_kind,
                                            uint64_t bytes, uint64_t overdraft);
/* Returns the bytes by which the reported usage exceeds the account's limits, or 0. */
uint64_t account_usage_excess(const struct account_usage *, enum store_kind);
/* Returns the bytes of a tier, or of USAGE_ALL, on this server. */
uint64_t account_usage_local(const struct account_usage *, unsigned tier, enum store_kind);
/* Returns the limit of all tiers together, or -1 if there is none. */
int64_t account_usage_limit(const struct account_usage *, enum store_kind);

/* Returns the bytes that each replica of a stream in this tier may still add, and sets *limit to the most
 * that one may have. *limit is 0 if there is no such limit. */
uint64_t account_usage_room(const struct account_usage *, unsigned tier, enum store_kind, uint64_t *limit);

/* Returns whether a stream of `bytes` fits the limits if its replica count changes from `from` to `to`.
 * `assigned` is what the new limits tier (or USAGE_ALL) will use once all replicas have caught up. */
bool account_usage_allows_replica_change(const struct account_usage *, unsigned from, unsigned to,
                                         enum store_kind, uint64_t bytes, uint64_t assigned);

/* ---- shares ----
 *
 * A publish does not wait for the other servers' usage. So that they cannot each fill what is left of a
 * limit, a server adds only its share of that in one round of reports. */

/* A stream that has changed by limit / USAGE_PARTS bytes triggers a usage report at once. */
enum { USAGE_PARTS = 64 };

/* [API loop] Begins an interval between usage reports, in which `writers` servers may add to the usage. */
void account_usage_begin_report_interval(struct account_usage *, unsigned writers);
/* Returns whether this server has used its part of the free quota. With `is_alone` it is the only writer and
 * may use all of it. Returns false once the limit is reached, because account_usage_check then refuses. */
bool account_usage_must_pause_writes(const struct account_usage *, unsigned tier, enum store_kind,
                                     bool is_alone);

/* Returns a + b, capped at INT64_MAX. */
static inline uint64_t usage_sum(uint64_t a, uint64_t b)
{
    return a > INT64_MAX || b > INT64_MAX - a ? INT64_MAX : a + b;
}

#endif
