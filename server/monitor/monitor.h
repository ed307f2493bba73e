/* monitor.h: the monitoring endpoints of the server.
 *
 * A view produces the response of one endpoint, such as /varz or /connz. The same view serves HTTP and,
 * through monitor_run, the requests `$SYS.REQ.SERVER.*` and `$SYS.REQ.ACCOUNT.*`. Names, order and texts are
 * those of the Go server (docs/spec/monitoring-events.md). No response contains a password, token, signature
 * or private key.
 *
 * Views run on the server's loops, in steps of a fraction of a millisecond with pauses between them, and jobs
 * write long texts. A heavy view is one that visits every connection, subscription or stream; at most
 * MONITOR_HEAVY_MAX of them run at once, and the others wait. The control thread calls the functions that are
 * not marked.
 *
 * Tests: test_monitor_pages, test_monitor_parity, scenarios_monitor, client_js_monitoring */
#ifndef SERVER_MONITOR_MONITOR_H
#define SERVER_MONITOR_MONITOR_H

#include "client/host.h"
#include "server/process/identity.h"

#define MONITOR_HEAVY_MAX 4

struct monitor;

/* What the fields point to must outlive the monitor. */
struct monitor_config {
    struct client_host *host;
    const struct server_identity *identity;
    const atomic_int *port;   /* the client port */
    const atomic_bool *ready; /* Clients are served, perhaps without a port. */
    unsigned loops;           /* the number of loops, including the workers */
    int argc;                 /* the command line, with secrets redacted; may be 0 */
    char *const *argv;
};

/* Creates the monitor before the loops start. Returns NULL on allocation failure. */
struct monitor *monitor_new(const struct monitor_config *config);
struct js_node;
/* Sets the JetStream node that the views show, or NULL for none. The node must live until the loops have
 * ended. */
void monitor_jetstream(struct monitor *m, struct js_node *node);
struct mqtt_host;
/* Sets the MQTT state that /varz reports, before the loops start. It must live until they have ended. */
void monitor_mqtt(struct monitor *m, const struct mqtt_host *host);
struct mailbox;
/* [any] Sets the system account's request queue, which monitoring reports. It must live until the loops have
 * ended. */
void monitor_requests(struct monitor *m, struct mailbox *box);
/* Publishes a request in the system account. The reply goes to monitor_peer_replied with the same token. */
typedef void (*monitor_request_fn)(void *ctx, slice subject, slice token, slice data);
/* [first loop] Sets the function by which the monitor queries other servers; NULL removes it. */
void monitor_peer_requests(struct monitor *m, monitor_request_fn fn, void *ctx);
/* [first loop] Passes the reply to a monitor_request_fn request to the monitor. If `data` points into `body`,
 * the monitor takes a reference to `body`. With a NULL body it copies the data. */
void monitor_peer_replied(struct monitor *m, slice token, slice data, struct body *body);
struct fabric;
/* Sets the routes, gateways and leaf nodes (the fabric) that the views show, or NULL for none. The fabric
 * must live until the loops have ended. */
void monitor_fabric(struct monitor *m, const struct fabric *fabric);
/* [any] Returns the fabric that monitor_fabric has set, or NULL. */
const struct fabric *monitor_peers(const struct monitor *m);
/* [each loop] Call these when the loop starts and before it ends. The second completes the loop's pending
 * work. */
void monitor_loop_start(struct monitor *m, struct net_loop *l);
void monitor_loop_stop(struct monitor *m, struct net_loop *l);
/* [first loop] Starts looking for problems, and opens the HTTP or HTTPS port and the profiling port, as far
 * as they are configured. Returns false after logging a fatal error. */
bool monitor_listen(struct monitor *m);
/* [first loop] Closes the listeners, and stops the history, the surveyor and the search for problems. */
void monitor_close(struct monitor *m);
/* Frees the monitor after the loops have ended. NULL is allowed. */
void monitor_free(struct monitor *m);
struct options;
/* [any] Records the time of a reload, and renews the HTTPS certificate from the new options. */
void monitor_reloaded(struct monitor *m, const struct options *o);
/* [any] Shows a failed reload in /varz until the next monitor_reloaded. */
void monitor_reload_failed(struct monitor *m);
struct codec_json_writer;
/* [any loop] Writes the member `midge_problems` with the problems that the users of an account may see. The
 * system account sees all, and any other its own. The global account also sees the server's, without their
 * causes. */
void monitor_put_problems(struct monitor *m, struct codec_json_writer *w, slice account);
struct finding;
/* [any loop] Returns whether the finding has become an active problem of this server. Sets *age to the ns
 * since a scan first reported the finding with its current stamp, or to 0. */
bool monitor_recall_finding(struct monitor *m, const struct finding *, int64_t *age);
/* [any] Return the bound monitoring port and profiling port, or 0 if there is none. */
int monitor_port(const struct monitor *m);
int monitor_profiling_port(const struct monitor *m);

/* ---- running a view ---- */

enum monitor_view {
    MONITOR_VARZ,
    MONITOR_CONNZ,
    MONITOR_ROUTEZ,
    MONITOR_GATEWAYZ,
    MONITOR_LEAFZ,
    MONITOR_SUBSZ,
    MONITOR_ACCOUNTZ,
    MONITOR_ACCOUNT_INFO, /* one account in detail; only for $SYS.REQ.ACCOUNT.A.INFO */
    MONITOR_ACCSTATZ,     /* /accstatz, which also serves the accounts' STATZ requests. */
    MONITOR_JSZ,
    MONITOR_HEALTHZ,
    MONITOR_IPQUEUESZ,
    MONITOR_RAFTZ,
    MONITOR_EXPVARZ,
    MONITOR_STACKSZ,
    MONITOR_PROFILEZ,
    MONITOR_METRICS, /* this and the following views are served only over HTTP */
    MONITOR_OPENMETRICS,
    MONITOR_ROOT,
    MONITOR_DASHBOARD,
    MONITOR_CLUSTERZ,
    MONITOR_VIEWS,
};

enum monitor_form {
    MONITOR_QUERY, /* the options are a URL query; the response is indented */
    MONITOR_JSON,  /* the options are a JSON object or empty; the response is compact */
};

struct monitor_result {
    int status; /* an HTTP status */
    /* The content type. It is text/plain for an error message; a failed health check is still
     * application/json. */
    const char *type;
    struct body *text; /* a reference that the callback must drop; NULL: allocation failure */
};

struct monitor_query {
    enum monitor_view view;
    enum monitor_form form;
    slice options; /* copied */
    slice account; /* if not empty, overrides the account in the options; copied */
    void (*done)(void *ctx, const struct monitor_result *answer);
    void *ctx;
};

/* [loop l] Runs a view. `done` is called exactly once on this loop, perhaps before the function returns. `q`
 * need not outlive the call. */
void monitor_run(struct monitor *m, struct net_loop *l, const struct monitor_query *q);

#endif
