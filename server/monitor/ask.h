/* ask.h: one question on its way from its options to its answer. For the views; nobody else includes it.
 *
 * A question belongs to one thread at a time: a view may take it over loops and jobs, and ends it by ask_end
 * or ask_fail, once. */
#ifndef SERVER_MONITOR_ASK_H
#define SERVER_MONITOR_ASK_H

#include "server/monitor/access.h"
#include "server/monitor/monitor.h"
#include "server/monitor/pieces.h"
#include "server/monitor/put.h"
#include "server/monitor/query.h"
#include "server/monitor/text.h"
#include "server/config/options.h"

#define ASK_ROOM 2048 /* bytes of an arena beside what the texts of the options take */

struct ask {
    struct net_task task;
    struct work work;
    struct ask *next; /* waiting for its turn among the heavy ones */
    void (*begin)(struct ask *a);
    bool heavy; /* counts as one of MONITOR_HEAVY_MAX */
    struct monitor *monitor;
    struct net_loop *home; /* where it was asked */
    enum monitor_form form;
    slice options, account;
    struct codec_arena arena; /* for options and their strings; ASK_ROOM bytes and more */
    void *view_options;       /* the view's own */
    int status;
    const char *type;
    struct text text;
    struct codec_json_writer json; /* on `text` */
    void (*done)(void *ctx, const struct monitor_answer *answer);
    void *ctx;
};

struct monitor {
    struct monitor_config config;
    int64_t start, start_mono;             /* ns: wall clock and monotonic */
    _Atomic int64_t loaded;                /* wall clock: when the present settings came */
    _Atomic uint64_t asked[MONITOR_VIEWS]; /* over HTTP */
    struct http_server *http, *profiling;
    _Atomic(struct js_node *) jetstream; /* NULL: there is none */
    const struct fabric *_Atomic fabric; /* likewise */
    struct mailbox *_Atomic requests;    /* of the system account; NULL: there is none */
    pthread_mutex_t lock;                /* of what follows */
    struct net_tls_context *tls;         /* of HTTPS */
    struct ask *waiting, *waiting_last;  /* heavy ones, oldest first */
    struct jsz_stats *last_sums;         /* for /varz while the API loop is stalled; NULL: none yet */
    unsigned heavy;                      /* under way */
    int64_t cpu_at, cpu_used;            /* the last look at the processor time: monotonic, and used; ns */
    double cpu;                          /* percent between the last two */
    struct access access;                /* who may use the HTTP ports */
    struct surveyor *surveyor;           /* these two exist while the monitoring port does */
    struct history *history;
    _Atomic uint64_t store_free, store_size; /* bytes of the store's file system; size 0: not measured */
    _Atomic int port, profiling_port;
    struct pieces *pieces; /* one for each loop */
    struct arena *arena;   /* for what lives as long */
    slice base;            /* path before all others; "" or "/a/b" */
};

/* What a view reads its options into, and how. */
struct ask_options {
    const struct codec_json_table *table;
    void (*query)(struct query *q, void *into);
};

/* [a->home] Read the options into *into, which holds the defaults. false: the question has ended with what is
 * wrong. */
bool ask_read(struct ask *a, const struct ask_options *how, void *into);
/* It was asked over HTTP: varz counts it. */
void ask_count(struct ask *a, enum monitor_view view);

/* [any loop] The text is written. */
void ask_end(struct ask *a, struct net_loop *here);
/* [any loop] A sentence instead, with a status that is not 200. */
__attribute__((format(printf, 4, 5))) void ask_fail(struct ask *a, struct net_loop *here, int status,
                                                    const char *fmt, ...);

static inline const struct options *ask_server_options(const struct ask *a)
{
    return client_settings(a->monitor->config.host)->owner;
}
/* `"server_id": ..., "now": ...`, with which most views begin. */
void ask_put_server(struct ask *a);

/* [a->home] For views that hold much memory: `begin` is called on a->home when there is room for one more; it
 * ends with the question. */
void ask_heavy(struct ask *a, void (*begin)(struct ask *a));

/* [any loop] Run `write` in a job, so that a long text holds up no loop, then ask_end. */
void ask_end_in_job(struct ask *a, struct net_loop *here, void (*write)(void *ctx), void *ctx);

/* profiling.c: the port of `prof_port`. [first loop] false: it can not listen, and has said why. */
bool profiling_listen(struct monitor *m);

/* `"path": count` for each path that was asked for over HTTP. */
void monitor_put_requests(const struct monitor *m, struct codec_json_writer *w);

/* The views. Each is called on the loop where it was asked. */
typedef void (*ask_view_fn)(struct ask *a);
void ask_varz(struct ask *a);
void ask_connz(struct ask *a);
void ask_routez(struct ask *a);
void ask_gatewayz(struct ask *a);
void ask_leafz(struct ask *a);
/* The member `gateway` of varz. */
void gatewayz_put_config(struct ask *a, const struct options *o);
void ask_subsz(struct ask *a);
void ask_accountz(struct ask *a);
void ask_account_info(struct ask *a);
void ask_accstatz(struct ask *a);
void ask_jsz(struct ask *a);
void ask_healthz(struct ask *a);
void ask_ipqueuesz(struct ask *a);
void ask_raftz(struct ask *a);
void ask_expvarz(struct ask *a);
void ask_stacksz(struct ask *a);
void ask_profilez(struct ask *a);
void ask_metrics(struct ask *a);
void ask_openmetrics(struct ask *a);
void ask_root(struct ask *a);
void ask_dashboard(struct ask *a);
void ask_clusterz(struct ask *a);

/* [any] An account in numbers: the members of /accstatz and of events, into an open object. */
void accounts_put_stat(struct codec_json_writer *w, const struct accounts *all, const struct account *acc);

/* [any] Does the server accept clients? */
bool healthz_ok(const struct monitor *m);

#endif
