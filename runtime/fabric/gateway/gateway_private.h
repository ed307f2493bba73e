/* gateway_private.h: one connection to or from another cluster. gateways.h defines the terms and the
 * threading rules. Private to this directory.
 *
 *     gateways.c           the listener, the set of connections, new accounts
 *     gateway_clusters.c   which clusters are dialled, and where
 *     gateway.c            the lifecycle of a connection
 *     gateway_handshake.c  INFO, CONNECT and commands
 *     gateway_identity.c   keeps separately founded JetStreams apart
 *     gateway_advertise.c  inbound: advertises this cluster's interest
 *     gateway_interest.c   outbound: stores the remote cluster's interest
 *     gateway_forward.c    messages, and gateway reply mapping */
#ifndef FABRIC_GATEWAY_PRIVATE_H
#define FABRIC_GATEWAY_PRIVATE_H

#include "base/container_of.h"
#include "base/duration.h"
#include "delivery/mapped_reply.h"
#include "fabric/gateway/gateway_hooks.h"
#include <midge/gateway.h>

#define GATEWAY_PING_INTERVAL_MAX (15 * NS_PER_SECOND) /* the longest ping interval, in ns */

struct gateway_hash {
    char text[MAPPED_REPLY_HASH + 1];
};

/* The remote cluster's interest in one account. */
struct remote_interest {
    struct table_item item; /* first; its key is `name` */
    enum interest_mode {
        INTEREST_OPTIMISTIC,    /* optimistic mode: it receives every subject except those in `misses` */
        INTEREST_NONE,          /* after A-: it has no interest */
        INTEREST_TRANSITIONING, /* it is switching to interest-only mode and sending its subscriptions */
        INTEREST_ONLY,          /* interest-only mode */
    } mode;
    bool again; /* A+ has cancelled A-, so it also receives subjects that it has not advertised */
    struct adverts misses;
    size_t plain, groups;     /* subscriptions */
    struct account *account;  /* NULL: this server has no account of that name */
    struct held_account held; /* its interest while `account` is NULL */
    bool moves;               /* during gateway_rebind_accounts: `account` is about to change */
    size_t len;
    char name[];
};

struct gateway {
    struct link link; /* first; its owner is the gateways */
    bool registered;  /* it is in gateways.set */
    bool headers;     /* the peer supports headers */
    bool peer_is_midge;
    bool received_info;
    bool iom; /* the peer uses interest-only mode from the start */
    char id[ROUTE_TEXT], server[ROUTE_NAME];
    char name[ROUTE_NAME];                /* The name of the remote cluster. */
    const char *tls_version, *tls_cipher; /* static; empty without TLS */
    pthread_mutex_t lock;
    /* Outbound connections, which have a dial. */
    struct gateway_hash hash;     /* The hash of the remote cluster's name. */
    slice user, password;         /* The credentials in the URL that was dialled. */
    struct sid_map subs;          /* the other side's interest; keys are "account subject queue" */
    struct table remote_interest; /* by account, under the lock */
    struct held_total held;
    _Atomic uint64_t cluster_id; /* the JetStream cluster ID that the peer has stated, or 0 */
    /* The meta group members that the peer has stated (gateways_set_cluster_id), or 0. */
    _Atomic uint64_t members;
    atomic_bool foreign, disjoint; /* see gateway_identity.c */
    _Atomic size_t again;          /* the number of accounts whose `again` is set */
    /* Inbound. */
    struct adverts adverts; /* under the lock; also holds each account's stage (gateway_advertise.c) */
    size_t strangers;       /* under the lock: unknown accounts for which A- was sent */
    struct net_timer replay_timer;
    struct account_link *replay_first, *replay_at; /* the walk that advertises existing interest */
    struct sublist_scan replay;                    /* its position in the current account */
    bool replay_within;                            /* the walk of that account has begun */
    bool replay_plain; /* the first walk is for queue groups, the second one for the rest */
    bool greeted;      /* the peer has been sent the other clusters */
};

/* All registered gateways: immutable, replaced as a whole. */
struct gateway_set {
    struct epoch_node dead;
    struct gateway_set *next_spare;
    size_t count;
    struct gateway *gateways[];
};

/* The gateways' state for one account, guarded by the lock of its sublist. */
struct gateway_account {
    struct adverts others; /* subscription counts of this cluster's other servers and of leaf nodes */
    bool answers;          /* first loop: gateways.answers is subscribed in this account */
};

/* An address of a cluster. */
struct gateway_url {
    struct gateway_url *next;
    struct fabric_url url;
    bool configured;
    char text[]; /* "host:port" */
};

/* A remote cluster and the dial that connects to it. */
struct gateway_cluster {
    struct epoch_node dead;
    struct gateway_cluster *next;
    struct dial dial; /* its owner is the gateways */
    struct link_params params;
    bool explicit;             /* the configuration names it */
    struct gateway_url *known; /* under the gateways' lock */
    struct fabric_url *urls;   /* the dial's copy; one block of memory */
    uint64_t last_url;         /* the hash of the URL that was dialled last */
    char tls_name[256];        /* the TLS server name for URLs with an IP address */
    struct gateway_hash hash;
    char name[ROUTE_NAME];
};

/* A TLS setting. A reload renews the context in place, because connections may refer to it. */
struct gateway_tls {
    struct net_tls_context *context; /* NULL: there never was one */
    bool on;
};

struct gateways {
    struct gateways_options options; /* its TLS contexts have moved to `tls` */
    struct link_params secured;      /* the link parameters with TLS */
    struct fabric *fabric;
    struct net_listener *listener;
    atomic_int port;
    struct dial_kind dialling;
    struct net_timer begin_timer;
    struct gateway_hash cluster, server; /* hashes of this cluster and this server */
    char url[300];                       /* the advertised "host:port" */
    struct delivery_peer answers; /* subscribed in each account to the mapped replies of other clusters */
    _Atomic uint64_t next_gid;
    _Atomic uint64_t cluster_id, members; /* see gateways_set_cluster_id */
    struct gateway_hash system;           /* The hash of the system account's name. */
    _Atomic(struct gateway_set *) set;
    /* One unused set for each gateway in `set`, the largest first, so that a removal cannot fail. Under the
     * lock. */
    struct gateway_set *spares;
    pthread_mutex_t lock;             /* guards the following fields and changes to `set` */
    struct gateway_cluster *clusters; /* changed by the first loop alone */
    bool stopped;                     /* first loop */
    struct gateway_tls tls[];         /* under the lock: the default, then one for each remote */
};

/* ---- gateways.c ---- */

/* [its loop] Returns false, and adds nothing, for a second outbound connection to a cluster. */
bool gateways_register(struct gateway *g);
/* [its loop] Removes the connection from the set, if it is registered. */
void gateways_unregister(struct gateway *g);
/* [any, online] Returns the current set, which may be NULL. */
static inline const struct gateway_set *gateways_now(const struct gateways *gs)
{
    return atomic_load_explicit(&gs->set, memory_order_acquire);
}
/* [any] Recomputes delivery_host.gateways_optimistic: whether any cluster receives messages optimistically.
 * Call it after each change. */
void gateways_update_optimistic(struct gateways *gs);
/* Returns the hash of a cluster name or server id that is used in mapped replies. */
struct gateway_hash gateway_hash_of(slice name);

/* [any] Returns the link parameters for a new inbound connection. */
const struct link_params *gateways_params(struct gateways *gs);
/* [any] Returns the borrowed TLS context for dialling that cluster, or NULL for no TLS. */
struct net_tls_context *gateways_tls_to(struct gateways *gs, slice cluster);

/* ---- gateway_clusters.c ---- */

/* [first loop] Start dialling the configured clusters after one second, and stop all dials. clusters_free
 * frees them after the loops have ended. */
void clusters_start(struct gateways *gs);
void clusters_stop(struct gateways *gs);
void clusters_free(struct gateways *gs);
/* [any] Handles gossip about a cluster: the first loop dials it if it is new, or adds its URLs. */
void clusters_discovered(struct gateways *gs, const struct codec_info *info);
/* [any] Returns whether the cluster is configured or has been discovered. */
bool clusters_know(struct gateways *gs, slice name);
/* [first loop] Replaces the discovered URLs with those that the cluster itself announces. Configured URLs
 * stay. */
void clusters_set_urls(struct gateway_cluster *c, const struct codec_json_strings *urls);
/* [any] Calls `fn`, under the lock, with an INFO for each cluster that has a URL. The INFO is a copy of
 * `like` with the cluster's name and URLs. */
void clusters_each(struct gateways *gs, const struct codec_info *like,
                   void (*fn)(void *ctx, const struct codec_info *info), void *ctx);

static inline struct gateway_cluster *cluster_of(struct dial *d)
{
    return CONTAINER_OF(d, struct gateway_cluster, dial);
}

/* ---- gateway.c ---- */

/* [loop l] Create a gateway on an accepted or a dialled pipe, and take ownership of the pipe. */
void gateway_accept(struct net_loop *l, struct env_pipe *pipe, void *gateways);
bool gateway_dialled(struct dial *d, struct net_loop *l, struct env_pipe *pipe);

static inline bool gateway_outbound(const struct gateway *g)
{
    return g->link.dial != NULL;
}

/* ---- gateway_handshake.c ---- */

/* [any, online] Queues this server's INFO, with the cluster's gateway URLs. */
void gateway_send_info(struct gateway *g, struct touched *t);
/* The link_kind callbacks for CONNECT and INFO. */
void gateway_on_connect(struct link *l, slice json);
void gateway_on_info(struct link *l, slice json);
/* [any, online] Gossips the remote cluster in `info` to the other servers of this cluster. */
void gateways_gossip(struct gateways *gs, const struct codec_info *info, struct touched *t);
/* [any, online] Sends the route gossip that names this cluster itself, and has only a payload. */
void gateways_gossip_payload(struct gateways *gs, struct route *to, slice payload, struct touched *t);

/* ---- gateway_identity.c ---- */

/* Returns whether a foreign or disjoint peer must not get the message. */
bool gateway_is_for_own_jetstream(const struct gateway *g, const struct message *);
enum { GATEWAY_STATEMENT = 2 * sizeof(uint64_t) + MAPPED_REPLY_HASH };
/* [any, online] Returns the payload that states the local cluster ID, in `room`. It is empty without an ID.
 */
slice gateways_statement(const struct gateways *gs, uint8_t room[GATEWAY_STATEMENT]);
/* [the route's loop] Sends this server's own JetStream cluster ID on the route. */
void gateways_state_to_route(struct gateways *gs, struct route *to, struct touched *t);
/* [its loop] Records the ID in an outbound connection's INFO. */
void gateway_check_identity(struct gateway *g, const struct codec_info *info);
/* [any loop, online] Compares the JetStream cluster IDs of the outbound gateways after one has changed. */
void gateways_recheck_jetstream_ids(struct gateways *gs);

/* ---- gateway_advertise.c ---- */

/* [the connection's loop] Starts advertising the interest of all accounts that were not advertised yet. */
void gateway_begin_advertising(struct gateway *g);
/* [the connection's loop] Stops advertising and frees the record of what was advertised. */
void gateway_end_advertising(struct gateway *g);
/* [the connection's loop] Call this when a message found no receiver. Sends A- once if the account has no
 * interest at all, or is unknown (`at` is NULL). */
void gateway_send_no_interest(struct gateway *g, slice account, const struct account_link *at);
/* gateway_each_advertised implements gateway_each_account (gateway_view.h) for an inbound connection. */
struct gateway_account_view;
void gateway_each_advertised(struct gateway *g, slice name,
                             void (*fn)(void *ctx, const struct gateway_account_view *a), void *ctx);

/* ---- gateway_interest.c ---- */

/* The link_kind callback for RS+ and RS-. It closes an inbound connection that sends them. */
void gateway_on_interest(struct link *l, const struct codec_fabric_interest *in, bool gained);
/* The link_kind callback for a line that gateway_on_interest will get soon. */
void gateway_prefetch_interest(struct link *l, const struct codec_fabric_interest *in);
/* The link_kind callback for A+ and A-. */
void gateway_on_account(struct link *l, slice account, bool gained);
/* [the connection's loop] Records that the peer starts, or has `ended`, sending all its interest in an
 * account. */
void gateway_on_all_subs_command(struct gateway *g, slice account, bool ended);
/* [the connection's loop] Moves the peer's interest after accounts were loaded or removed. May close the
 * connection. */
void gateway_rebind_accounts(struct gateway *g);
/* [the connection's loop] Removes all of the peer's interest. */
void gateway_remove_interest(struct gateway *g);
/* The delivery_gateways_fn: collects the gateways in optimistic mode. `ctx` is the struct gateways. */
void gateways_optimistic(void *ctx, struct delivery *d, struct account *a, slice subject);

/* ---- gateway_forward.c ---- */

/* The link_kind callback that publishes a message from the peer. */
void gateway_on_message(struct link *l, const struct codec_fabric_msg *m, slice payload, struct body *body);
/* Implements link_kind.account_of_train. */
struct account *gateway_account_of_train(struct link *l, slice account, struct origin *from);

static inline struct gateway *gateway_of(struct link *l)
{
    return CONTAINER_OF(l, struct gateway, link);
}
static inline struct gateways *gateways_of(const struct gateway *g)
{
    return g->link.owner;
}

#endif
