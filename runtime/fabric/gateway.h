/* gateway.h: one connection to or from another cluster. Private to this folder.
 *
 *     gateways.c          the listener, who is connected, accounts that come
 *     gateway_clusters.c  which clusters are dialled, and where
 *     gateway.c           life of a connection
 *     gateway_hello.c     INFO, CONNECT and commands
 *     gateway_tell.c      inbound: what is wanted here
 *     gateway_hear.c      outbound: what is wanted there
 *     gateway_carry.c     messages, and answers that know their way */
#ifndef FABRIC_GATEWAY_H
#define FABRIC_GATEWAY_H

#include "delivery/way_back.h"
#include "fabric/gateways.h"
#include "fabric/route.h"
#include <midge/gateway.h>

#define GATEWAY_PING_MOST (15 * INT64_C(1000000000)) /* ns between two PINGs */

/* gateway_cmd of INFO. */
enum { GATEWAY_GOSSIP = 1, GATEWAY_ALL_BEGIN = 2, GATEWAY_ALL_END = 3 };

struct gateway_hash {
    char text[WAY_BACK_HASH + 1];
};

/* What the other cluster has said of one account. */
struct heard {
    struct table_item item; /* first; its key is `name` */
    enum heard_mode {
        HEARD_MISSES,  /* it wants all but what `misses` has, if it ever sends such messages */
        HEARD_NOTHING, /* A-: it wants nothing */
        HEARD_SOME,    /* it has begun to say all that it wants */
        HEARD_ALL,     /* it has said it */
    } mode;
    bool again; /* A+ took A- back: it wants more than it says */
    struct told misses;
    size_t plain, groups;     /* subscriptions */
    struct account *account;  /* NULL: this server has none of that name */
    struct held_account held; /* its interest while `account` is NULL */
    bool moves;               /* during gateway_adopt: `account` is about to change */
    size_t len;
    char name[];
};

struct gateway {
    struct link link; /* first; its owner is the gateways */
    bool registered;  /* it stands in the set */
    bool headers;     /* the peer understands them */
    bool heard_info;
    bool iom; /* the peer says all that it wants, from the start */
    char id[ROUTE_TEXT], server[ROUTE_NAME];
    char name[ROUTE_NAME];                /* of the other cluster */
    const char *tls_version, *tls_cipher; /* static; empty without TLS */
    pthread_mutex_t lock;
    /* Outbound: there is a dial. */
    struct gateway_hash hash; /* of the cluster */
    slice user, password;     /* of the URL that was dialled */
    struct sid_map subs;      /* the other side's interest; keys are "account subject queue" */
    struct table heard;       /* by account, under the lock */
    struct held_total held;
    _Atomic size_t again; /* accounts with that mark */
    /* Inbound. */
    struct told told; /* under the lock; also how far each account has come (gateway_tell.c) */
    size_t strangers; /* under the lock: unknown accounts that it was told of */
    struct net_timer replay_timer;
    struct account_link *replay_first, *replay_at; /* the walk over the accounts */
    struct sublist_scan replay;                    /* ... and over the one at hand */
    bool replay_within;                            /* that one has begun */
    bool replay_plain; /* the first walk is for queue groups, the second one for the rest */
    bool greeted;      /* it has heard of other clusters */
};

/* All registered gateways: immutable, replaced as a whole. */
struct gateway_set {
    struct epoch_node dead;
    size_t count;
    struct gateway *gateways[];
};

/* What gateways need of an account; guarded by the lock of its sublist. */
struct gateway_account {
    struct told others; /* what other servers of this cluster and leaf nodes want: how often */
    bool answers;       /* first loop: `answers` of the gateways is subscribed */
};

/* An address of a cluster. */
struct gateway_url {
    struct gateway_url *next;
    struct fabric_url url;
    bool configured;
    char text[]; /* "host:port" */
};

/* Another cluster, and the series of connections to it. */
struct gateway_cluster {
    struct epoch_node dead;
    struct gateway_cluster *next;
    struct dial dial; /* its owner is the gateways */
    struct link_terms terms;
    bool explicit;             /* the configuration names it */
    struct gateway_url *known; /* under the gateways' lock */
    struct fabric_url *urls;   /* the dial's copy; one block of memory */
    char tls_name[256];        /* for addresses without a name */
    struct gateway_hash hash;
    char name[ROUTE_NAME];
};

/* By which connections are secured. What a reload brings renews the context, which connections may know. */
struct gateway_tls {
    struct net_tls_context *context; /* NULL: there never was one */
    bool on;
};

struct gateways {
    struct gateways_options options; /* its contexts stand in `tls` */
    struct link_terms secured;       /* the terms with TLS */
    struct fabric *fabric;
    struct net_listener *listener;
    atomic_int port;
    struct dial_kind dialling;
    struct net_timer begin_timer;
    struct gateway_hash cluster, server; /* of this one */
    char url[300];                       /* where others find it: "host:port" */
    struct delivery_peer answers;        /* subscribed in each account to all answers for other clusters */
    _Atomic uint64_t next_gid;
    _Atomic(struct gateway_set *) set;
    pthread_mutex_t lock;             /* of what follows, and of changes to `set` */
    struct gateway_cluster *clusters; /* changed by the first loop alone */
    bool stopped;                     /* first loop */
    struct gateway_tls tls[];         /* under the lock: of all, then of each remote */
};

/* ---- gateways.c ---- */

/* false: there is one to that cluster, or no memory. */
bool gateways_register(struct gateway *g);
void gateways_unregister(struct gateway *g);
/* [any, online] May be NULL. */
static inline const struct gateway_set *gateways_now(const struct gateways *gs)
{
    return atomic_load_explicit(&gs->set, memory_order_acquire);
}
/* Does any cluster get messages that it has not asked for? After each change. */
void gateways_weigh(struct gateways *gs);
struct gateway_hash gateway_hash_of(slice name);
/* [any] From fabric.c: accounts may have come. */
void gateways_accounts_changed(struct gateways *gs);
/* [any, online] The servers of this cluster have changed: all who connect hear where they are. */
void gateways_tell_urls(struct gateways *gs, struct touched *t);

/* [any] How those are made that come in. */
const struct link_terms *gateways_terms(struct gateways *gs);
/* [any] Towards that cluster; NULL: without TLS. */
struct net_tls_context *gateways_tls_to(struct gateways *gs, slice cluster);

/* ---- gateway_clusters.c ---- */

void clusters_start(struct gateways *gs);
void clusters_stop(struct gateways *gs);
void clusters_free(struct gateways *gs);
/* [any] Is the cluster configured, or was it heard of? */
bool clusters_know(struct gateways *gs, slice name);
/* [any] A cluster was heard of: dial it, if it is new, or take over its new addresses. */
void clusters_heard_of(struct gateways *gs, const struct codec_info *info);
/* [first loop] What the cluster itself says of its addresses takes the place of what was heard. */
void clusters_set_urls(struct gateway_cluster *c, const struct codec_json_strings *urls);
/* [any] For each cluster with an address: an INFO that tells of it. `server_id` and the rest of `like` are
 * kept. */
void clusters_each(struct gateways *gs, const struct codec_info *like,
                   void (*fn)(void *ctx, const struct codec_info *info), void *ctx);

static inline struct gateway_cluster *cluster_of(struct dial *d)
{
    return (struct gateway_cluster *)((char *)d - offsetof(struct gateway_cluster, dial));
}

/* ---- gateway.c ---- */

void gateway_accept(struct net_loop *l, struct env_pipe *pipe, void *gateways);
bool gateway_dialled(struct dial *d, struct net_loop *l, struct env_pipe *pipe);

static inline bool gateway_outbound(const struct gateway *g)
{
    return g->link.dial != NULL;
}

/* ---- gateway_hello.c ---- */

void gateway_send_info(struct gateway *g, struct touched *t);
void gateway_on_connect(struct link *l, slice json);
void gateway_on_info(struct link *l, slice json);
/* [any, online] Tell the other servers of this cluster of a cluster, or a new one of them (`to`) of all. */
void gateways_gossip(struct gateways *gs, const struct codec_info *info, struct touched *t);
void gateways_greet_route(struct gateways *gs, struct route *to, struct touched *t);

/* ---- gateway_tell.c ---- */

/* NULL without memory. */
struct gateway_account *gateway_account_new(struct env *env);
void gateway_account_free(struct gateway_account *a);
/* [the connection's loop] Tell of all accounts that have not been told of. */
void gateway_begin_telling(struct gateway *g);
void gateway_end_telling(struct gateway *g);
/* A message came for an account where nobody wants anything. */
void gateway_tell_nobody(struct gateway *g, slice account, const struct account_link *at);
/* How far it has been told of each account: gateway_view.h. */
struct gateway_account_view;
void gateway_each_told(struct gateway *g, slice name,
                       void (*fn)(void *ctx, const struct gateway_account_view *a), void *ctx);
/* The hooks of sublists. */
void gateway_interest_changed(struct account_link *at, struct epoch_reader *caller, slice subject,
                              slice queue, uint64_t before, uint64_t after);
void gateway_remote_changed(struct account_link *at, struct epoch_reader *caller, const struct sub *sub,
                            bool came, uint64_t local);

/* ---- gateway_hear.c ---- */

void gateway_on_interest(struct link *l, const struct codec_fabric_interest *in, bool gained);
/* A+ and A-. */
void gateway_on_account(struct link *l, slice account, bool gained);
/* It begins to say all that it wants in an account, or has ended. */
void gateway_on_all(struct gateway *g, slice account, bool ended);
/* [the connection's loop] Accounts have come or gone. */
void gateway_adopt(struct gateway *g);
void gateway_forget(struct gateway *g);
/* delivery_gateways_fn; ctx is the gateways. */
void gateways_guess(void *ctx, struct delivery *d, struct account *a, slice subject);

/* ---- gateway_carry.c ---- */

void gateway_on_message(struct link *l, const struct codec_fabric_msg *m, slice payload, struct body *body);
/* A message from a route or gateway: is it an answer that knows its way? Then it was seen to. */
bool gateways_take_answer(struct gateways *gs, struct delivery *d, struct origin *from, struct account *a,
                          struct message *m);

static inline struct gateway *gateway_of(struct link *l)
{
    return (struct gateway *)l;
}
static inline struct gateways *gateways_of(const struct gateway *g)
{
    return g->link.owner;
}

#endif
