/* route.h: the state of a route (a connection to another server of the cluster) and of the fabric, shared
 * by the files below. fabric.h defines the terms and the threading rules. Gateways and leaf nodes use it too.
 *
 *     route_set.c    the set of routes
 *     route_settings.c  reloads
 *     servers.c      which servers are dialled
 *     pool.c         several connections to one server: which accounts each serves
 *     route.c        the lifecycle of a route
 *     handshake.c    the handshake: INFO and CONNECT
 *     route_login.c  authentication
 *     interest.c     this server's interest
 *     route_subs.c   the peer's interest
 *     forward.c      messages
 *
 * Tests: scenarios_fabric, test_fabric_sim, test_fabric_times */
#ifndef FABRIC_ROUTE_H
#define FABRIC_ROUTE_H

#include "base/container_of.h"
#include "client/sid_map.h"
#include "fabric/fabric.h"
#include "fabric/link/held_interest.h"
#include "fabric/link/adverts.h"
#include "base/names.h"
#include "net/listener.h"
#include <midge/route.h>

#define ROUTE_TEXT  64 /* bytes of a server id; names are truncated to ROUTE_NAME */
#define ROUTE_NAME  (FABRIC_NAME_MAX + 1)
#define ROUTE_SLOTS 1024 /* the most connections in a pool */

/* Gossip modes: whether a server that learns of another one passes that on. */
enum { GOSSIP_DISABLED = 1, GOSSIP_OVERRIDE = 2 };

/* gateway_cmd of INFO. */
enum { GATEWAY_GOSSIP = 1, GATEWAY_ALL_BEGIN = 2, GATEWAY_ALL_END = 3 };

struct peer_check;
struct route_login;
struct route_credentials;

struct route {
    struct link link; /* It must be the first member. Its `owner` is the fabric. */
    struct route_credentials
        *said;              /* the credentials in its CONNECT, or NULL; set once, before registration */
    struct names accounts;  /* the peer's interest by account (route_subs.c) */
    uint64_t seed;          /* The hash seed of the subscription maps in `accounts`. */
    struct held_total held; /* the interest kept for accounts that are not loaded */
    /* The timer that requests accounts again which the peer has interest in, but which are not loaded. */
    struct net_timer retry_timer;
    _Atomic uint64_t interests; /* The number of the peer's subscriptions in loaded accounts. */
    pthread_mutex_t lock;
    struct adverts adverts; /* The interest that has been advertised to the peer. Guarded by `lock`. */
    bool advertising;       /* under the lock: interest is being advertised */
    /* The warning that the peer does not support MQTT shared subscriptions has been logged. Guarded by
     * `lock`. */
    bool has_warned_of_sharing;
    struct net_timer replay_timer;
    struct sublist_scan replay;     /* position of the walk that advertises existing interest */
    struct account_link *replay_at; /* the account that the walk is in */
    bool readvertises;              /* the walk also repeats interest that was already advertised */
    /* The version of this server's client URLs in the last INFO sent on the route. */
    uint64_t urls_version;
    uint64_t permissions_version; /* the version of this server's permissions that it applies */
    /* The reasons for withholding a message that have been logged (delivery/withheld.h). */
    atomic_uint withheld_logged;
    /* The route's place in the pool (pool.c). Set before registration. */
    bool pooled;
    unsigned slot, slots;     /* its index, and the pool size agreed with the peer */
    unsigned pool_number;     /* The value of fabric.pool_number when the pool was negotiated. */
    char account[ROUTE_NAME]; /* the pinned account; empty: it serves the accounts of its slot */
    bool dialled_next;        /* the first PONG has arrived and the pool's next route was dialled */
    bool received_info;       /* the peer's own INFO has arrived */
    uint8_t gossip;           /* the GOSSIP_* mode of that INFO, or 0 */
    bool auth_required;       /* the peer requires routes to authenticate */
    bool registered;          /* it is in fabric.routes */
    bool duplicate;           /* this server has refused it as a duplicate */
    /* Monotonic ns, or 0: when this server last refused another route as a duplicate of this one. */
    _Atomic int64_t duplicated_at;
    /* Whether the peer supports headers, and leaf node interest with an origin cluster, according to its
     * INFO. Messages may be sent to the peer before its INFO arrives. */
    atomic_bool headers, leafs;
    /* The peer accepts an origin cluster in LS-, which removes leaf node interest. */
    atomic_bool forgets_leafs;
    atomic_bool unnamed_leafs; /* The peer also accepts leaf interest of leaf nodes without a cluster. */
    char id[ROUTE_TEXT], name[ROUTE_NAME];
    char address[300];           /* the peer's route address */
    char gateway_url[300];       /* its gateway address; empty: none */
    _Atomic uint64_t cluster_id; /* its JetStream cluster ID, or 0 (gateway_identity.c) */
    _Atomic(struct peer_permissions *)
        peer_permissions; /* set before it is registered, replaced as a whole */
    char leaf_url[300];   /* its leaf node address; empty: none or not advertised */
    int64_t port;
    struct client_places urls; /* its client URLs; each list is one allocation */
};

/* This server's route permissions; NULL allows all. Immutable, replaced as a whole. */
struct route_permissions {
    struct epoch_node dead; /* first */
    uint64_t number;
    const struct codec_permission *import, *export;
    struct codec_permission in, out; /* private */
    slice room[];                    /* private */
};

/* The peer's route permissions as JSON from its INFO; empty allows all. */
struct peer_permissions {
    struct epoch_node dead; /* first */
    slice import, export;
    struct codec_permission in; /* the lists of `import` */
    slice room[];               /* private */
};

/* All registered routes: immutable, replaced as a whole. */
struct route_set {
    struct epoch_node dead;
    /* Memory for the set with one route less, which has a spare of its own. So a removal cannot fail. The
     * current set owns this chain, under the fabric's lock. */
    struct route_set *spare;
    size_t count;
    struct route *routes[];
};

/* The fabric's state for one account, and the context of its interest hook. */
struct account_link {
    struct account_link *next;
    struct fabric *fabric;
    struct account *account;            /* a reference */
    atomic_bool dedicated;              /* the account is pinned to its own route to each server */
    atomic_uint slot;                   /* otherwise, its slot in the pool */
    struct leaf_account *_Atomic leafs; /* leaf_hooks.h; NULL without leaf nodes */
    struct gateway_account *gateways;   /* gateway_hooks.h; NULL without gateways */
    /* The account's existing remote interest has been passed to the gateways. Only the thread that sets this
     * flag reads it. */
    bool gateways_know;
};

/* A server to dial, either configured (`explicit`) or discovered through gossip. */
struct known_server {
    struct epoch_node dead;
    struct known_server *next;
    struct dial dial; /* its owner is the fabric */
    bool explicit;
    bool extra;     /* an additional pool connection, abandoned when the pool is full */
    bool unpooled;  /* announced by a server without pooling, which knows no pinned accounts */
    uint8_t gossip; /* the GOSSIP_* mode with which it was discovered, or 0 */
    slice account;  /* the pinned account to dial for; empty: the pool */
    struct fabric_url url;
    char id[ROUTE_TEXT]; /* set if that server has already connected to us, so no dial is needed */
    uint8_t text[];      /* The storage for the strings of `url` and `account`. */
};

/* The route parameters after a reload. They are kept, because links refer to them while they live. */
struct route_params {
    struct link_params params;
    struct route_params *before;
    uint8_t tls_name[];
};

/* The route address announced to other servers. Immutable, replaced as a whole. */
struct route_address {
    struct epoch_node dead; /* first */
    slice host;
    int64_t port;    /* 0: the listen port */
    bool advertised; /* it was configured, rather than being the listen address */
    uint8_t text[];
};

/* This server's client URLs. Immutable, replaced as a whole. */
struct own_client_urls {
    struct epoch_node dead; /* first */
    uint64_t number;        /* grows with each change */
    bool advertises;        /* client URLs are exchanged; otherwise `urls` is empty */
    struct client_places urls;
};

/* The pinned accounts. Immutable, replaced as a whole. */
struct pinned_accounts {
    struct epoch_node dead; /* first */
    size_t count;
    slice names[]; /* the texts follow */
};

struct leaf_nodes;
struct gateways;

/* The fabric's layers are, from the top: leaf nodes, gateways, routes, links. A layer calls only lower ones,
 * except through these events. fabric.c forwards most of them to leaf_hooks.h and gateway_hooks.h, which
 * document them. */
struct fabric_events {
    /* [the route's loop] The first route to a server has opened, or the last one has closed. */
    void (*server_changed)(struct route *, bool came);
    /* [any loop] The cluster has a new name. */
    void (*renamed)(struct leaf_nodes *, struct touched *);
    /* [the link's loop] A route or gateway has received a note whose verb the link layer does not handle. */
    void (*note)(struct fabric *, struct link *from, slice verb, slice words);
    /* [under the sublist's lock] Calls `fn` for each leaf cluster with this interest, for a new route. */
    void (*each_leaf_origin)(struct leaf_account *, slice subject, slice queue,
                             void (*fn)(void *ctx, slice origin, slice subject, slice queue, uint64_t number),
                             void *ctx);
    /* [the route's loop] A route has received gossip about gateways. */
    void (*gateway_gossip)(struct gateways *, struct route *from, const struct codec_info *);
    /* [the route's loop] A route has received a message. Returns true if it was a gateway's mapped reply. */
    bool (*mapped_reply)(struct gateways *, struct delivery *, struct origin *, struct account *,
                         struct message *);
    /* [any, online] Creates the fabric's state for new accounts at once, so that a leaf node can register. */
    void (*accounts_needed)(struct fabric *);
};

struct fabric {
    struct fabric_options options;
    const struct fabric_events *events;
    _Atomic(struct pinned_accounts *) own; /* The accounts that are pinned to dedicated routes. Never NULL. */
    atomic_uint pool_number;               /* grows when the pool or `own` changes */
    /* The parameters for new connections. They point into `options` or `made`. */
    _Atomic(const struct link_params *) params;
    /* The parameters that reloads have created. Only the first loop uses them. */
    struct route_params *made;
    struct net_listener *listener;
    atomic_int port;
    _Atomic(struct route_set *) routes;
    _Atomic(struct route_permissions *) permissions; /* never NULL */
    _Atomic(struct route_address *) address;         /* never NULL */
    /* The configured number of connect retries, which a reload may change. */
    atomic_uint retries;
    pthread_mutex_t lock;           /* guards the following fields and changes to `routes` */
    struct compression compression; /* The compression settings for new connections. */
    atomic_uint pool_size;
    _Atomic(struct own_client_urls *) client_urls; /* NULL until the start; reading needs no lock */
    /* The list of the per-account states. */
    struct account_link *links;
    struct route_login *login; /* The login that inbound routes must present. */
    char cluster[ROUTE_NAME];  /* the present name */
    bool cluster_dynamic;
    /* The settings and callbacks that all route dials share. */
    struct dial_kind dialling;
    struct known_server *servers; /* The servers to dial. Only the first loop uses the list. */
    bool stopped;                 /* Dialling has been stopped. Only the first loop uses this. */
    _Atomic uint64_t next_rid;
    /* The leaf node state, or NULL if no leaf nodes are configured. A reload may set it. */
    struct leaf_nodes *_Atomic leafs;
    struct gateways *gateways; /* NULL: none */
};

/* ---- route_login.c ---- */

/* [its loop] Keeps the credentials of the CONNECT and checks them with peer_check_login against the current
 * login. A dialled route is always accepted. */
void route_check_login(struct link *l, struct peer_check *c);
/* [its loop, after registration] Returns whether the route is still authorized, as a reload may have
 * intervened. */
bool route_may_stay(struct route *r);
/* [any] Returns whether inbound routes must authenticate, by user or certificate. */
bool route_must_log_in(struct fabric *f);

/* ---- route_settings.c ---- */

/* Frees a struct own_client_urls. NULL is allowed. */
void fabric_free_client_urls(struct epoch_node *);

/* ---- route_set.c ---- */

/* [under the fabric's lock] Advertises the URLs of all connected servers to the clients. */
void fabric_advertise_urls(struct fabric *f, struct epoch_reader *r);
/* Returns a deep copy in one allocation. The caller frees `items`. */
struct codec_json_strings fabric_copy_strings(const struct codec_json_strings *);
/* Returns whether routes[at] is the first route to its server in the set. */
bool route_set_is_first(const struct route_set *set, size_t at);

/* [its loop] Adds an authenticated route to the fabric and gossips it. Chooses the slot of a dialled
 * route. Returns false for a duplicate route. */
bool fabric_register(struct route *r);
/* [its loop] Removes the route from the fabric and updates the client URLs. */
void fabric_unregister(struct route *r);
/* [the route's loop] Copies the peer's client URLs from `info` and updates our clients. */
void route_set_urls(struct route *r, const struct codec_info *info);
/* [the route's loop] Withdraws the client URLs of a peer in lame duck mode. */
void route_forget_urls(struct route *r);
/* [any, online] Returns whether there is a route to server `id` for that pinned account (empty: a shared
 * route). */
bool fabric_knows(const struct fabric *f, const char *id, slice account);
/* [any] Returns the fabric's state for the account, or NULL for one that has left the configuration. */
struct account_link *fabric_account(struct fabric *f, const struct account *a);
/* [any] Returns the head of the list of all account_links. They stay valid while the fabric lives. */
struct account_link *fabric_first_link(struct fabric *f);
/* [any] Returns the current compression settings. */
struct compression fabric_compression(struct fabric *f);
/* [any loop] After the cluster was renamed, closes all routes but `by` (may be NULL) so that they
 * reconnect, and notifies clients and leaf nodes. */
void fabric_renamed(struct fabric *f, const struct route *by, struct net_loop *l);
/* [any] Copies the cluster's name. `*dynamic` says whether it may still change. Takes the fabric's lock. */
void fabric_cluster(const struct fabric *f, char name[ROUTE_NAME], bool *dynamic);

/* ---- servers.c ---- */

/* [first loop] Start dialling the configured URLs, and stop all dials. */
void servers_start(struct fabric *f);
void servers_stop(struct fabric *f);
/* [first loop] Replaces the configured URLs after a reload. */
void servers_set(struct fabric *f, const struct fabric_url *urls, size_t count);
/* Frees the known servers after the loops have ended. */
void servers_free(struct fabric *f);
/* [online] Returns whether a registered route was dialled for this server. */
bool servers_has_route(const struct fabric *f, const struct known_server *s);
/* [the route's loop] Dials a server that `by` has gossiped, for a pinned account or (empty) for the pool. */
void servers_discovered(const struct route *by, slice host, uint16_t port, slice account, uint8_t gossip);
/* [the route's loop] Dials another pool connection to the server of the dialled route `r`. */
void servers_dial_next(struct route *r);
/* [first loop] If `r` was dialled through a configured host name with many addresses, dials that name again.
 * Servers that start together could otherwise split into clusters that never dial each other. */
void servers_dial_other_addresses(struct route *r);
/* [first loop, for a dialled route] Dials the missing routes of pinned accounts to the same server, where
 * gossip will not announce them. */
void servers_add_dedicated(struct route *r);

/* ---- pool.c ---- */

/* Returns the number of pooled routes to each peer, not counting pinned accounts; 0: no pooling. */
static inline unsigned pool_size(const struct fabric *f)
{
    return atomic_load_explicit(&f->pool_size, memory_order_relaxed);
}
/* [online] Returns whether the account is pinned. */
bool pool_is_dedicated(const struct fabric *f, slice account);
/* [online] Returns the pinned accounts, valid for this turn. */
static inline const struct pinned_accounts *pool_pinned(const struct fabric *f)
{
    return atomic_load_explicit(&f->own, memory_order_acquire);
}
/* Returns a copy of the names in one allocation. */
struct pinned_accounts *pool_pinned_new(const slice *accounts, size_t count);
/* Returns whether the route serves an account that is still pinned. Such a route survives a pool change. */
bool pool_route_is_pinned(const struct route *r);
/* Returns whether the route fits the current pool configuration. */
bool pool_route_is_current(const struct route *r);
/* Returns the pool slot of an account that is not pinned. */
unsigned pool_slot(const struct fabric *f, slice account);
/* [any] Returns whether this route carries the account's interest. */
bool pool_serves(const struct route *r, const struct account_link *link);
/* Returns the set's route with the same server, account and slot, or NULL. */
struct route *pool_find(const struct route_set *set, const struct route *r);
/* Returns the lowest slot without a route to r's server, or r->slots if there is none. */
unsigned pool_free_slot(const struct route_set *set, const struct route *r);
/* [first loop] Returns whether the dial must continue after reaching an already connected server. It must if
 * its host name has several addresses and some server's route pool lacks a connection. */
bool pool_must_dial_next_address(const struct dial *);
/* [the route's loop] Negotiates pooling from the peer's first INFO. Returns false if it closed the link. */
bool pool_negotiate(struct route *r, const struct codec_info *info);
/* [the route's loop] At the first PONG of a dialled pool route, dials the next one and the pinned
 * accounts. */
void pool_on_pong(struct link *l);

/* ---- route.c ---- */

/* [its loop] Applies the current pins, pool, compression and permissions, if they changed. May close the
 * route. */
void route_apply_settings(struct route *r);

/* ---- permissions.c: docs/spec/fabric.md 3.11 ---- */

/* Returns whether `p` (may be NULL) allows the subject. Wildcards in it are treated as literal tokens. */
bool route_permits_subject(const struct codec_permission *p, slice subject);
/* Returns whether `p` (may be NULL) lets a message cross. The interest in it may be wider than the lists. */
bool route_permits_message(const struct codec_permission *p, slice subject);
bool route_strings_equal(const struct codec_json_strings *a, const struct codec_json_strings *b);
/* Returns a copy of the permissions in one allocation. */
struct route_permissions *route_permissions_new(const struct codec_permission *import,
                                                const struct codec_permission *export);
/* [any loop, online] Returns the current permissions, valid for this turn. */
static inline const struct route_permissions *route_permissions_of(const struct fabric *f)
{
    return atomic_load_explicit(&f->permissions, memory_order_acquire);
}
/* [the route's loop] Stores the permissions in the peer's INFO. Returns true if the peer may now accept
 * more interest, so that all of ours must be advertised again. */
bool route_store_permissions(struct route *r, const struct codec_info *info);

/* [loop l] Create a route on an accepted or a dialled pipe, and take ownership of the pipe. */
void route_accept(struct net_loop *l, struct env_pipe *pipe, void *fabric);
bool route_dialled(struct dial *d, struct net_loop *l, struct env_pipe *pipe);

/* ---- handshake.c ---- */

/* [its loop] Starts the handshake: sends CONNECT if this side dialled, and INFO unless that is deferred. */
void route_begin_handshake(struct route *r);
void route_send_info(struct route *r);
/* [under the fabric's lock] Sends a deferred INFO, before anything else can be written to the route. */
void route_send_deferred_info(struct route *r);
/* [any loop] Sends an INFO that announces lame duck mode. */
void route_send_lame_duck(struct route *r, struct touched *t);
/* [any loop] Sends `to` an INFO about the server of `of`. `gossip` (GOSSIP_* or 0) says whether to pass it
 * on. */
void route_send_gossip(struct route *to, const struct route *of, uint8_t gossip, struct touched *t);
/* The link_kind callbacks for CONNECT and INFO. */
void route_on_connect(struct link *l, slice json);
void route_on_info(struct link *l, slice json);

/* ---- interest.c ---- */

/* [the route's loop] Starts advertising this server's interest, beginning with what exists. */
void route_begin_interest(struct route *r);
/* [the route's loop] After permissions have changed, advertises missing interest and withdraws what is no
 * longer allowed. With `all`, also repeats what was advertised. */
void route_readvertise(struct route *r, bool all);
/* Stops advertising interest on a route that is closing. */
void route_end_interest(struct route *r);

/* ---- route_subs.c ---- */

/* [the route's loop] Moves the peer's interest after accounts were loaded or removed. May close the route. */
void route_follow_accounts(struct route *r);
/* [the route's loop] Drops the peer's interest in what is not exported any more. */
void route_drop_unexported(struct route *r);
/* The link_kind callback that adds (`gained`) or removes a subscription of the peer. */
void route_on_interest(struct link *l, const struct codec_fabric_interest *in, bool gained);
/* The link_kind callback that prefetches the memory which route_on_interest will soon need for this line. */
void route_prefetch_interest(struct link *l, const struct codec_fabric_interest *in);
/* [the route's loop] Removes all of the peer's interest. */
void route_drop_interest(struct route *r);
/* [the route's loop] Removes the peer's interest in one account, which another route will carry. */
void route_drop_account(struct route *r, slice account);

/* ---- interest.c: the hooks ---- */

/* The sublists' hook, which advertises a change of interest on the routes. `ctx` is a struct account_link. */
void route_interest_changed(void *ctx, struct epoch_reader *caller, slice subject, slice queue,
                            uint64_t before, uint64_t after);
/* Prefetches what route_interest_changed will read for plain interest in these subjects. */
void route_prefetch_adverts(const struct account_link *at, const slice *subjects, size_t count);

/* Advertises the interest of leaf nodes in cluster `origin` ("_": no cluster). `number` counts queue
 * members, is nonzero for plain interest, and 0 to withdraw. The caller holds the account's sublist lock. */
void route_leaf_interest(struct account_link *at, const struct epoch_reader *caller, slice origin,
                         slice subject, slice queue, uint64_t number);

/* ---- forward.c ---- */

/* The link_kind callback that publishes a message from the peer. One for an unknown account is dropped. */
void route_on_message(struct link *l, const struct codec_fabric_msg *m, slice payload, struct body *body);
/* The link_kind callback for a batch of received messages. Fills in *from and returns their account. Returns
 * NULL if the account is unknown, or if import permissions require a check of each message. */
struct account *route_account_of_train(struct link *l, slice account, struct origin *from);

static inline struct route *route_of(struct link *l)
{
    return CONTAINER_OF(l, struct route, link);
}
static inline struct fabric *fabric_of(const struct route *r)
{
    return r->link.owner;
}
static inline struct known_server *server_of(struct dial *d)
{
    return CONTAINER_OF(d, struct known_server, dial);
}
/* Returns whether the route was dialled to a configured URL. */
static inline bool route_explicit(const struct route *r)
{
    return r->link.dial != NULL && server_of(r->link.dial)->explicit;
}

#endif
