/* view_request.h: one monitoring request, from its options to its response, and the state of the monitor. The
 * system account makes such requests too. monitor.h defines the terms.
 *
 * A request belongs to one thread at a time. It starts on its home loop, a->home, and its view may pass it
 * through other loops and jobs. The view must end it exactly once, with view_end, view_fail or
 * view_end_in_job, and must not use it afterwards. In those functions, `here` is the calling loop. */
#ifndef SERVER_MONITOR_VIEW_REQUEST_H
#define SERVER_MONITOR_VIEW_REQUEST_H

#include "server/monitor/access.h"
#include "server/monitor/monitor.h"
#include "server/monitor/stepper.h"
#include "server/monitor/problem_scan.h"
#include "server/monitor/put.h"
#include "server/monitor/query.h"
#include "server/monitor/text.h"
#include "server/config/options.h"

/* The bytes of the request's arena that a view may use in addition to the options' strings. */
#define VIEW_ARENA_EXTRA 2048

struct view_request {
    struct net_task task;
    struct work work;
    /* The next request in the queue of heavy requests that wait for a slot (view_begin_heavy). */
    struct view_request *next;
    void (*begin)(struct view_request *a);
    bool heavy; /* The request is an expensive one, and counts towards the limit MONITOR_HEAVY_MAX. */
    struct monitor *monitor;
    struct net_loop *home; /* the loop that made the request */
    enum monitor_form form;
    slice options, account;
    struct codec_arena arena; /* Holds the parsed options and their strings. */
    /* Any state that the view keeps between its steps, usually its parsed options. */
    void *view_options;
    int status;
    const char *type;
    struct text text;
    struct codec_json_writer json; /* writes to `text` */
    void (*done)(void *ctx, const struct monitor_result *answer);
    void *ctx;
};

struct monitor {
    struct monitor_config config;
    int64_t start, start_mono;  /* ns: wall clock and monotonic */
    _Atomic int64_t loaded;     /* ns of Unix time: the last start or reload */
    _Atomic bool reload_failed; /* the last reload was refused */
    /* Since the last reload, a survey of the cluster has found another server that has http_password set. */
    _Atomic bool peer_has_password;
    _Atomic uint64_t asked[MONITOR_VIEWS]; /* The number of HTTP requests for each view. */
    struct http_server *http, *profiling;
    _Atomic(struct js_node *) jetstream; /* NULL: no JetStream */
    const struct mqtt_host *mqtt;        /* NULL: no MQTT */
    /* The routes, gateways and leaf nodes, or NULL if the server has none. */
    const struct fabric *_Atomic fabric;
    struct mailbox *_Atomic requests; /* the system account's request queue, or NULL */
    pthread_mutex_t lock;             /* guards the fields up to `cpu` */
    struct net_tls_context *tls;      /* The TLS context of the HTTPS port, or NULL. */
    /* The ends of the queue of expensive (heavy) requests that wait for a slot, oldest first. */
    struct view_request *waiting, *waiting_last;
    /* The latest JetStream totals, which /varz shows while the API loop is stalled, or NULL if there are none
     * yet. */
    struct jsz_stats *last_sums;
    /* The number of heavy requests that are running, at most MONITOR_HEAVY_MAX. */
    unsigned heavy;
    /* The monotonic time and the processor time of the last CPU sample, in ns. */
    int64_t cpu_at, cpu_used;
    double cpu; /* The CPU usage between the last two samples, in percent. */
    struct problem_watch problems;
    /* The hash of the text of the last failed health check that was logged as a warning, or 0. */
    _Atomic uint64_t logged_trouble;
    struct access access;      /* authenticates HTTP requests */
    struct surveyor *surveyor; /* The surveyor and the history exist only with a monitoring port. */
    struct history *history;
    /* The free bytes and the size of the store's file system. The size is 0 if it has not been measured. */
    _Atomic uint64_t store_free, store_size;
    _Atomic int port, profiling_port;
    /* The schedulers for long work, one for each loop, indexed by the loop's slot. */
    struct stepper *stepper;
    struct arena *arena; /* lives as long as the monitor */
    slice base;          /* http_base_path: "" or "/a/b" */
};

/* Describes a view's options: `table` parses them from JSON, and `query` from a URL. */
struct view_option_parser {
    const struct codec_json_table *table;
    void (*query)(struct query *q, void *into);
};

/* [a->home] Parses the request's options into *into, which holds the defaults. Returns false after it has
 * ended the request with status 400. */
bool view_read_options(struct view_request *a, const struct view_option_parser *how, void *into);
/* Counts the request in /varz, if it came over HTTP. */
void view_count_request(struct view_request *a, enum monitor_view view);

/* [any loop] Ends the request with the text that was written. The callback runs on the home loop, which then
 * frees the request. */
void view_end(struct view_request *a, struct net_loop *here);
/* [any loop] Like view_end, but replaces the text by an error message with that HTTP status. */
__attribute__((format(printf, 4, 5))) void view_fail(struct view_request *a, struct net_loop *here,
                                                     int status, const char *fmt, ...);

/* [any loop] Returns the server's current options, valid for this turn. */
static inline const struct options *view_server_options(const struct view_request *a)
{
    return client_settings(a->monitor->config.host)->owner;
}
/* Returns whether the monitoring port must hide the data of other servers. A port without a password must not
 * show data that another server protects with one. */
static inline bool monitor_is_local_only(const struct monitor *m)
{
    const struct options *o = client_settings(m->config.host)->owner;
    return o->http_local_only || (o->http_password.len == 0 && atomic_load(&m->peer_has_password));
}
/* Writes the members `server_id` and `now`, with which most views begin. */
void view_put_server(struct view_request *a);

/* [a->home] Calls `begin` on the home loop, at once or when fewer than MONITOR_HEAVY_MAX heavy requests run.
 * A view that needs much memory uses it. The request counts until it ends. */
void view_begin_heavy(struct view_request *a, void (*begin)(struct view_request *a));

/* [any loop] Runs `write` in a job, so that a long text stalls no loop, and then ends the request. `write` is
 * always called, so it may free `ctx`. */
void view_end_in_job(struct view_request *a, struct net_loop *here, void (*write)(void *ctx), void *ctx);

/* profiling.c: [first loop] listens on `prof_port`, if that is set. Returns false after logging a failure. */
bool profiling_listen(struct monitor *m, struct net_tls_context *(*tls)(void *monitor));

/* Writes a member `"path": count` for each endpoint that was requested over HTTP. */
void monitor_put_requests(const struct monitor *m, struct codec_json_writer *w);

/* The views. Each is called on the home loop, and takes ownership of the request. */
typedef void (*view_fn)(struct view_request *a);
void view_varz(struct view_request *a);
void view_connz(struct view_request *a);
void view_routez(struct view_request *a);
void view_gatewayz(struct view_request *a);
void view_leafz(struct view_request *a);
/* Writes the member `gateway` of /varz. This is no view, and does not end the request. */
void gatewayz_put_config(struct view_request *a, const struct options *o);
void view_subsz(struct view_request *a);
void view_accountz(struct view_request *a);
void view_account_info(struct view_request *a);
void view_accstatz(struct view_request *a);
void view_jsz(struct view_request *a);
void view_healthz(struct view_request *a);
void view_ipqueuesz(struct view_request *a);
void view_raftz(struct view_request *a);
void view_expvarz(struct view_request *a);
void view_stacksz(struct view_request *a);
void view_profilez(struct view_request *a);
void view_metrics(struct view_request *a);
void view_openmetrics(struct view_request *a);
void view_root(struct view_request *a);
void view_dashboard(struct view_request *a);
void view_clusterz(struct view_request *a);

/* [any loop] Writes an account's statistics into an open object, for /accstatz and for events. */
void accounts_put_stat(struct codec_json_writer *w, const struct accounts *all, const struct account *acc);

/* [any] Returns whether the server accepts clients: it listens or is ready, and is not in lame duck mode. */
bool healthz_ok(const struct monitor *m);

#endif
