/* subsz.h: the subscription statistics that several views show. The functions may run on any loop, and read
 * counters that other loops may be changing. */
#ifndef SERVER_MONITOR_SUBSZ_H
#define SERVER_MONITOR_SUBSZ_H

#include "server/monitor/view_request.h"

/* Writes the eight members from num_subscriptions to avg_fanout into an open object. `cached` becomes
 * num_cache. */
void put_sublist_stats(struct codec_json_writer *w, const struct sublist_stats *s, uint64_t cached);

/* Stores the statistics of one account in *out, with the count of subsz_count. */
void subsz_stats(const struct account *a, struct sublist_stats *out);
/* Returns the account's number of subscriptions, without those of other clusters. */
static inline uint64_t subsz_count(const struct account *a)
{
    uint64_t out = atomic_load(&a->abroad);
    uint64_t all = sublist_count(a->sublist);
    return all > out ? all - out : 0;
}

/* Stores the totals of all accounts in *sum. */
void subsz_gather(const struct monitor *m, struct sublist_stats *sum);
/* Returns the number of subjects in the loops' match caches, which all accounts share. */
uint64_t subsz_cached(const struct client_host *h);

#endif
