/* problem_scan.h: looks for this server's problems, and enters them in its book (problem_book.h).
 *
 * A scan checks the server on the first loop. It then visits JetStream's API loop and each shard in short
 * steps, and returns to the first loop. It does not visit a loop that waits for its disk, and reports that
 * instead.
 *
 * Every health check is a scan, so /healthz, /metrics and /clusterz show the present. Without such requests,
 * a timer starts a scan every PROBLEM_SCAN_EVERY_NS, or earlier if a delay ends. That needs no monitoring
 * port. */
#ifndef SERVER_MONITOR_PROBLEM_SCAN_H
#define SERVER_MONITOR_PROBLEM_SCAN_H

#include "base/duration.h"
#include "net/loop.h"
#include "server/monitor/problem_book.h"

#define PROBLEM_SCAN_EVERY_NS (10 * NS_PER_SECOND)

struct js_node;
struct monitor;

/* The state that all scans for problems share. Only the first loop uses it, except that any loop may read
 * `book`, the list of current problems. */
struct problem_watch {
    struct problem_book book;
    struct net_timer timer;
    /* The numbers of the latest scan started, and of the latest full scan recorded in the book. The results
     * of an older scan are discarded. */
    uint64_t started, entered;
    bool is_stopped;
};

enum problem_depth {
    SCAN_SERVER, /* Checks the server, but not JetStream. */
    SCAN_MEMBER, /* Also checks the server's membership of the meta group. */
    SCAN_ALL,
};

/* A request for a scan. `sink` receives each finding as soon as it is found. All callbacks get `sink.ctx`. */
struct problem_observer {
    enum problem_depth depth;
    struct finding_sink sink; /* It is called on each loop that the scan visits, never concurrently. */
    /* [API loop] Called only with SCAN_ALL, after the API loop has reported its findings about this
     * server. */
    void (*on_api_loop)(void *ctx, const struct js_node *);
    /* Is called once on the loop `home`, after the results are recorded. The scan is incomplete if the server
     * stops. */
    void (*done)(void *ctx, bool is_complete);
    struct net_loop *home;
};

/* [any loop] Starts a scan, and copies the observer. */
void problem_scan(struct monitor *, const struct problem_observer *);

/* [first loop] These start and stop the timer. */
void problem_watch_start(struct monitor *);
void problem_watch_stop(struct monitor *);

/* problem_checks.c: [first loop] reports what is wrong with the server apart from JetStream. */
void problem_check_server(struct monitor *, const struct finding_sink *);

#endif
