/* monitor.h: what the operator sees.
 *
 * Each question (varz, connz ...) has one view, gathered over the loops and written once: over HTTP for
 * people and scrapers, and by monitor_ask for the requests `$SYS.REQ.SERVER.*` and `$SYS.REQ.ACCOUNT.*`.
 * Names, order and texts are those of the Go server: docs/spec/monitoring-events.md.
 *
 * Everything runs on the server's loops, in pieces of a fraction of a millisecond with pauses between them;
 * long texts are written in jobs. Views that look at every connection or subscription wait for each other
 * beyond MONITOR_HEAVY_MAX at once. No answer has a password, token, signature or key. */
#ifndef SERVER_MONITOR_MONITOR_H
#define SERVER_MONITOR_MONITOR_H

#include "client/host.h"
#include "server/process/identity.h"

#define MONITOR_HEAVY_MAX 4

struct monitor;

struct monitor_config {
    struct client_host *host;
    const struct server_identity *identity;
    const atomic_int *port;   /* that clients connect to */
    const atomic_bool *ready; /* Clients are served, perhaps without a port. */
    unsigned loops;           /* with the workers */
    int argc;                 /* the command line, with nothing secret in it; may be 0 */
    char *const *argv;
};

/* Before the loops start. NULL when out of memory. */
struct monitor *monitor_new(const struct monitor_config *config);
struct js_node;
/* Before monitor_listen: the server has JetStream. It is used until the loops are joined. */
void monitor_jetstream(struct monitor *m, struct js_node *node);
struct mailbox;
/* [any] Requests to the system account come in here; it is there until the loops are joined. */
void monitor_requests(struct monitor *m, struct mailbox *box);
/* Publishes a request in the system account. The reply goes to monitor_peer_replied with the same token. */
typedef void (*monitor_request_fn)(void *ctx, slice subject, slice token, slice data);
/* [first loop] From now on the monitor can query other servers; NULL: no longer. */
void monitor_peer_requests(struct monitor *m, monitor_request_fn fn, void *ctx);
/* [first loop] `data` lies in `body`, of which the monitor takes a reference; without a body it is copied. */
void monitor_peer_replied(struct monitor *m, slice token, slice data, struct body *body);
struct fabric;
/* Likewise: the server belongs to a cluster. */
void monitor_fabric(struct monitor *m, const struct fabric *fabric);
const struct fabric *monitor_peers(const struct monitor *m);
/* [each loop] At its start and its end. */
void monitor_loop_start(struct monitor *m, struct net_loop *l);
void monitor_loop_stop(struct monitor *m, struct net_loop *l);
/* [first loop] Serve HTTP or HTTPS if the options say so. Failure is logged as the end of the server. */
bool monitor_listen(struct monitor *m);
/* [first loop] */
void monitor_close(struct monitor *m);
/* When the loops are joined; NULL is allowed. */
void monitor_free(struct monitor *m);
struct options;
/* [any] These options are in force now. */
void monitor_reloaded(struct monitor *m, const struct options *o);
/* [any] The port that is listened on; 0: none. */
int monitor_port(const struct monitor *m);
int monitor_profiling_port(const struct monitor *m);

/* ---- questions ---- */

enum monitor_view {
    MONITOR_VARZ,
    MONITOR_CONNZ,
    MONITOR_ROUTEZ,
    MONITOR_GATEWAYZ,
    MONITOR_LEAFZ,
    MONITOR_SUBSZ,
    MONITOR_ACCOUNTZ,
    MONITOR_ACCOUNT_INFO, /* the detail of one account: of $SYS.REQ.ACCOUNT.A.INFO alone */
    MONITOR_ACCSTATZ,     /* STATZ */
    MONITOR_JSZ,
    MONITOR_HEALTHZ,
    MONITOR_IPQUEUESZ,
    MONITOR_RAFTZ,
    MONITOR_EXPVARZ,
    MONITOR_STACKSZ,
    MONITOR_PROFILEZ,
    MONITOR_METRICS, /* the rest is for HTTP */
    MONITOR_OPENMETRICS,
    MONITOR_ROOT,
    MONITOR_DASHBOARD,
    MONITOR_CLUSTERZ,
    MONITOR_VIEWS,
};

enum monitor_form {
    MONITOR_QUERY, /* options as in a URL; the answer is indented */
    MONITOR_JSON,  /* options as a JSON object, or nothing; the answer is compact */
};

struct monitor_answer {
    int status;        /* as in HTTP */
    const char *type;  /* of the text: application/json for a view (healthz tells of trouble so, too), else a
                        * sentence about what is wrong */
    struct body *text; /* a reference for whoever is told; NULL: there was no memory */
};

struct monitor_question {
    enum monitor_view view;
    enum monitor_form form;
    slice options; /* copied */
    slice account; /* not empty: only this one, whatever the options say; copied */
    void (*done)(void *ctx, const struct monitor_answer *answer);
    void *ctx;
};

/* [loop] Ask. `done` is called once, on this loop, perhaps before this returns. */
void monitor_ask(struct monitor *m, struct net_loop *l, const struct monitor_question *q);

#endif
