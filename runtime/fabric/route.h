/* route.h: one connection to another server of the cluster. Private to this folder.
 *
 *     fabric.c    who is connected; the interest hook
 *     servers.c   which servers are dialled
 *     pool.c      several connections to one server: which accounts each serves
 *     route.c     life of a route
 *     hello.c     INFO and CONNECT: is this the right server?
 *     route_login.c  ... and may it come in?
 *     interest.c  this server's interest
 *     route_subs.c  the peer's interest
 *     carry.c     messages */
#ifndef FABRIC_ROUTE_H
#define FABRIC_ROUTE_H

#include "client/sid_map.h"
#include "fabric/fabric.h"
#include "fabric/held_interest.h"
#include "fabric/told.h"
#include "base/names.h"
#include "net/listener.h"
#include <midge/route.h>

#define ROUTE_TEXT  64 /* bytes of a server's id; names are cut to ROUTE_NAME */
#define ROUTE_NAME  256
#define ROUTE_SLOTS 1024 /* connections of a pool */

/* How a server that hears of another one tells it on. */
enum { GOSSIP_DISABLED = 1, GOSSIP_OVERRIDE = 2 };

struct peer_check;
struct route_login;
struct route_said;

struct route {
    struct link link;        /* first; its owner is the fabric */
    struct route_said *said; /* by its CONNECT; set once, before it is registered. NULL: nothing */
    struct names accounts;   /* the peer's interest by account (route_subs.c) */
    uint64_t seed;           /* of their maps */
    struct held_total held;  /* ... of accounts that are not loaded */
    struct net_timer retry_timer;
    _Atomic uint64_t interests; /* subscriptions in loaded accounts */
    pthread_mutex_t lock;
    struct told told; /* under the lock */
    bool tells;       /* under the lock: interest is told */
    struct net_timer replay_timer;
    struct sublist_scan replay;     /* where telling the present interest stands */
    struct account_link *replay_at; /* ... and in which account */
    bool retells;                   /* ... and tells what was told before, too */
    uint64_t rights_number;         /* of this side's rights that it goes by */
    /* One of several connections to that server (pool.c). Set before it is registered. */
    bool pooled;
    unsigned slot, slots;     /* ... of so many that both sides may use */
    unsigned pool_number;     /* ... by what was configured then */
    char account[ROUTE_NAME]; /* the only account that it serves; empty: those of its slot */
    bool asked_more;          /* its first PONG has come, and the next of the pool was dialled */
    bool heard_info;          /* of this connection's server */
    uint8_t gossip;           /* GOSSIP_* of that, or 0 */
    bool auth_required;       /* ... by the peer, of routes */
    bool registered;          /* it stands in the fabric's list */
    /* What the peer understands. Its INFO says so, and messages may leave for it before. */
    atomic_bool headers, leafs;
    atomic_bool forgets_leafs; /* ... by the name of their cluster */
    atomic_bool unnamed_leafs; /* ... those without a cluster, too */
    char id[ROUTE_TEXT], name[ROUTE_NAME];
    char address[300];                         /* where its own routes are to go */
    char gateway_url[300];                     /* ... and gateways of other clusters; empty: it has none */
    _Atomic(struct said_rights *) said_rights; /* set before it is registered, replaced as a whole */
    char leaf_url[300]; /* ... and leaf nodes; empty: it takes none, or does not say so */
    int64_t port;
    struct client_places urls; /* of its clients; each list one block of memory */
};

/* What this side asks the others for, and what it gives them; NULL: all. Immutable, replaced as a whole. */
struct route_rights {
    struct epoch_node dead; /* first */
    uint64_t number;
    const struct codec_permission *import, *export;
    struct codec_permission in, out; /* private */
    slice room[];                    /* private */
};

/* The same as the peer's INFO says it, in JSON; empty: all. */
struct said_rights {
    struct epoch_node dead; /* first */
    slice import, export;
    uint8_t json[];
};

/* All registered routes: immutable, replaced as a whole. */
struct route_set {
    struct epoch_node dead;
    size_t count;
    struct route *routes[];
};

/* The hook's context: one an account. */
struct account_link {
    struct account_link *next;
    struct fabric *fabric;
    struct account *account;            /* a reference */
    atomic_bool dedicated;              /* it has a connection of its own to each server */
    atomic_uint slot;                   /* ... or shares this one */
    struct leaf_account *_Atomic leafs; /* leaf.h; NULL without leaf nodes */
    struct gateway_account *gateways;   /* gateway.h; NULL without gateways */
    bool gateways_know; /* what other servers wanted when the account came; read by who has set it */
};

/* A server that is dialled: one that the configuration names, or one that others have told of. */
struct known_server {
    struct epoch_node dead;
    struct known_server *next;
    struct dial dial; /* its owner is the fabric */
    bool explicit;
    bool extra;     /* one more for a pool: given up when that is full */
    bool unpooled;  /* a server without a pool has named it, which knows nothing of single accounts */
    uint8_t gossip; /* how it was heard of: GOSSIP_*, or 0 */
    slice account;  /* the connection is for this one alone; empty: for the pool */
    struct fabric_url url;
    char id[ROUTE_TEXT]; /* when there is a route to it already, that it has made itself: no need to dial */
    uint8_t text[];      /* of the URL */
};

/* How routes are made since a reload. Connections look at them as long as they live. */
struct route_terms {
    struct link_terms terms;
    struct route_terms *before;
    uint8_t tls_name[];
};

/* Where other servers are told to find this one: immutable, replaced as a whole. */
struct route_address {
    struct epoch_node dead; /* first */
    slice host;
    int64_t port;    /* 0: the one that it listens on */
    bool advertised; /* it is not simply the address that it listens on */
    uint8_t text[];
};

/* The accounts that have connections of their own: immutable, replaced as a whole. */
struct own_accounts {
    struct epoch_node dead; /* first */
    size_t count;
    slice names[]; /* the texts follow */
};

struct fabric {
    struct fabric_options options;
    _Atomic(struct own_accounts *) own;       /* never NULL */
    atomic_uint pool_number;                  /* grows when the pool or `own` changes */
    _Atomic(const struct link_terms *) terms; /* of connections from now on: the options', or made[0]'s */
    struct route_terms *made;                 /* first loop */
    struct net_listener *listener;
    atomic_int port;
    _Atomic(struct route_set *) routes;
    _Atomic(struct route_rights *) rights;   /* never NULL */
    _Atomic(struct route_address *) address; /* never NULL */
    atomic_uint retries;                     /* of options, as a reload may have changed it */
    pthread_mutex_t lock;                    /* of what follows, and of changes to `routes` */
    struct compression compression;          /* of connections from now on */
    atomic_uint pool_size;
    atomic_bool advertises; /* where clients find the servers */
    struct account_link *links;
    struct route_login *login; /* of those who connect */
    char cluster[ROUTE_NAME];  /* the present name */
    bool cluster_dynamic;
    struct dial_kind dialling;
    struct known_server *servers; /* first loop */
    bool stopped;                 /* first loop */
    _Atomic uint64_t next_rid;
    struct leaf_nodes *_Atomic leafs; /* NULL: none; a reload may bring the first */
    struct gateways *gateways;        /* the same */
};

/* ---- route_login.c ---- */

/* [its loop] CONNECT has said who it is: peer_weigh, by what is asked at present. */
void route_weigh(struct link *l, struct peer_check *c);
/* [its loop, when it is registered] A reload may have come in between. */
bool route_may_stay(struct route *r);
/* [any] Is there a user that routes have to name? */
bool route_must_log_in(struct fabric *f);

/* ---- fabric.c ---- */

/* Is it the first connection to its server? */
bool route_set_is_first(const struct route_set *set, size_t at);

/* The peer is who it says. Chooses the slot of a route that was dialled. false when there is such a route to
 * it already, or no memory. */
bool fabric_register(struct route *r);
void fabric_unregister(struct route *r);
/* [the route's loop] Its peer's clients have other addresses now: takes them over. */
void route_set_urls(struct route *r, const struct codec_info *info);
/* [the route's loop] Its server is about to leave: clients are to go elsewhere. */
void route_forget_urls(struct route *r);
/* [any, online] Is there a route to that server, for that account alone (empty: for those that share)? */
bool fabric_knows(const struct fabric *f, const char *id, slice account);
/* [any] What links to it know of an account; NULL for one that has left the configuration. */
struct account_link *fabric_account(struct fabric *f, const struct account *a);
/* [any] Of all accounts: they stay where they are as long as the fabric lives. */
struct account_link *fabric_first_link(struct fabric *f);
/* [any] The present one. */
struct compression fabric_compression(struct fabric *f);
/* [any loop] The cluster has another name: who has heard the old one, but for `by` (may be NULL), begins
 * anew. */
void fabric_renamed(struct fabric *f, const struct route *by, struct net_loop *l);
/* This server's cluster, and whether that name may change. */
void fabric_cluster(const struct fabric *f, char name[ROUTE_NAME], bool *dynamic);

/* ---- servers.c ---- */

/* [first loop] Dial what the configuration names, or nothing any more. */
void servers_start(struct fabric *f);
void servers_stop(struct fabric *f);
/* [first loop] A reload has brought other URLs. */
void servers_set(struct fabric *f, const struct fabric_url *urls, size_t count);
void servers_free(struct fabric *f);
/* [the route's loop] It has named another server: connects to that, for one account or for all (empty). */
void servers_heard_of(const struct route *by, slice host, uint16_t port, slice account, uint8_t gossip);
/* [the route's loop] One more connection to the same server. */
void servers_one_more(struct route *r);
/* [first loop, of a dialled route] The connections of single accounts to the same server, where nobody will
 * name them. */
void servers_add_dedicated(struct route *r);

/* ---- pool.c ---- */

/* How many connections this server wants with each peer, beside those of single accounts; 0: one for all. */
static inline unsigned pool_size(const struct fabric *f)
{
    return atomic_load_explicit(&f->pool_size, memory_order_relaxed);
}
bool pool_is_dedicated(const struct fabric *f, slice account);
/* Good for this turn. */
static inline const struct own_accounts *pool_own(const struct fabric *f)
{
    return atomic_load_explicit(&f->own, memory_order_acquire);
}
/* NULL without memory. */
struct own_accounts *pool_own_new(const slice *accounts, size_t count);
/* Is it one of a single account that is to have one at present? It stays when the pool changes. */
bool pool_keeps(const struct route *r);
/* Is it such a connection as this server wants at present? */
bool pool_wants(const struct route *r);
/* The slot of an account that shares. */
unsigned pool_slot(const struct fabric *f, slice account);
/* [any] Does this connection tell of the account's interest? */
bool pool_serves(const struct route *r, const struct account_link *link);
/* Is there a route like this one in the set? */
bool pool_has(const struct route_set *set, const struct route *r);
/* The lowest slot without a connection to r's server; pool_size when there is none. */
unsigned pool_free_slot(const struct route_set *set, const struct route *r);
/* [the route's loop] What the peer's first INFO says of the pool. false: the link was closed. */
bool pool_agree(struct route *r, const struct codec_info *info);
void pool_on_pong(struct link *l);

/* ---- route.c ---- */

/* [its loop] Goes by the present rights and compression; does nothing if it does already. May close it. */
void route_follow(struct route *r);

/* ---- rights.c: docs/spec/fabric.md 3.11 ---- */

/* `p` may be NULL. The subject of an interest counts as if it were no pattern. */
bool route_may(const struct codec_permission *p, slice subject);
/* Is the message kept back, though a wider interest was taken? */
bool route_denies(const struct codec_permission *p, slice subject);
/* NULL without memory. */
struct route_rights *rights_new(const struct codec_permission *import, const struct codec_permission *export);
/* [any loop, online] Good for this turn. */
static inline const struct route_rights *rights_of(const struct fabric *f)
{
    return atomic_load_explicit(&f->rights, memory_order_acquire);
}
/* [the route's loop] What the peer says of its own. true: it may take more interest than it did, so all of
 * ours is to be told once more. */
bool route_hear_rights(struct route *r, const struct codec_info *info);

void route_accept(struct net_loop *l, struct env_pipe *pipe, void *fabric);
bool route_dialled(struct dial *d, struct net_loop *l, struct env_pipe *pipe);

/* ---- hello.c ---- */

void route_greet(struct route *r); /* what this side says first */
void route_send_info(struct route *r);
/* The same, under the fabric's lock, for who has not said it yet: before anything else that it says. */
void route_introduce(struct route *r);
/* [any loop] This server is about to leave. */
void route_tell_lame_duck(struct route *r, struct touched *t);
/* [any loop] Tell one peer of another; `gossip`: whether it is to pass that on (GOSSIP_*, or 0). */
void route_tell_of(struct route *to, const struct route *of, uint8_t gossip, struct touched *t);
void route_on_connect(struct link *l, slice json);
void route_on_info(struct link *l, slice json);

/* ---- interest.c ---- */

void route_begin_interest(struct route *r);
/* [the route's loop] Somebody's rights have changed: tells what is missing, and takes back what is too much.
 * `all`: and tells again what was told. */
void route_tell_anew(struct route *r, bool all);
/* The route ends: nothing more is advertised on it. */
void route_end_interest(struct route *r);

/* ---- route_subs.c ---- */

/* [the route's loop] Accounts have been loaded or removed: moves the peer's interest along. May close it. */
void route_follow_accounts(struct route *r);
/* [the route's loop] Drops the peer's interest in what is not exported any more. */
void route_drop_unexported(struct route *r);
void route_on_interest(struct link *l, const struct codec_fabric_interest *in, bool gained);
void route_drop_interest(struct route *r);
/* [the route's loop] What the peer wants in one account it will say elsewhere. */
void route_drop_account(struct route *r, slice account);

/* ---- interest.c: the hooks ---- */

/* The hook of sublists; ctx is a struct account_link. */
void route_interest_changed(void *ctx, struct epoch_reader *caller, slice subject, slice queue,
                            uint64_t before, uint64_t after);

/* Leaf nodes of that cluster ("_": without one) want something, `number` members of a queue group or any. The
 * lock of the account's sublist is held. */
void route_leaf_interest(struct account_link *at, const struct epoch_reader *caller, slice origin,
                         slice subject, slice queue, uint64_t number);

/* ---- carry.c ---- */

void route_on_message(struct link *l, const struct codec_fabric_msg *m, slice payload, struct body *body);

static inline struct route *route_of(struct link *l)
{
    return (struct route *)l;
}
static inline struct fabric *fabric_of(const struct route *r)
{
    return r->link.owner;
}
static inline struct known_server *server_of(struct dial *d)
{
    return (struct known_server *)((char *)d - offsetof(struct known_server, dial));
}
/* Was it dialled because the configuration names it? */
static inline bool route_explicit(const struct route *r)
{
    return r->link.dial != NULL && server_of(r->link.dial)->explicit;
}

#endif
