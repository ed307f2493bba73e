/* varz.h: a snapshot of the server's counters and gauges, for /varz, /metrics and STATSZ. */
#ifndef SERVER_MONITOR_VARZ_H
#define SERVER_MONITOR_VARZ_H

#include "server/monitor/view_request.h"

struct varz {
    int64_t now, uptime; /* ns */
    uint64_t mem;        /* resident bytes */
    double cpu;          /* percent of one processor */
    unsigned cores;
    int64_t connections;
    uint64_t total_connections;
    /* The traffic of clients, routes, gateways and leaf nodes together. */
    uint64_t in_msgs, in_bytes, out_msgs, out_bytes;
    uint64_t in_client_msgs, in_client_bytes, out_client_msgs, out_client_bytes;
    uint64_t slow_consumers, stale, stalled;
    /* The parts of `slow_consumers` and `stale` that are not clients. */
    uint64_t slow_links[PEER_KINDS], stale_links[PEER_KINDS];
    uint64_t routes, remotes, leafs;
    uint64_t subscriptions;
};

/* [any loop] Fills *v. The counters of other loops may be slightly stale. */
void varz_gather(struct monitor *m, struct varz *v);

#endif
