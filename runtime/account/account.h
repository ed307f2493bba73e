/* account.h: a tenant. It has its own subject space (sublist), its limits and its counters.
 *
 * Accounts are made from configuration by accounts.h and survive reloads under their name, so that their
 * connections and subscriptions do. An account is counted: each table that lists it and each connection
 * bound to it hold a reference; with the last one it is retired by epoch, so a reader that found it in a
 * table may use it until epoch_leave without a reference.
 *
 * Threads: all functions may be called from any thread. */
#ifndef ACCOUNT_ACCOUNT_H
#define ACCOUNT_ACCOUNT_H

#include "account/answers.h"
#include "account/rate.h"
#include "base/ledger.h"
#include "interest/sublist.h"

#define ACCOUNT_GLOBAL "$G"
#define ACCOUNT_SYSTEM "$SYS"

/* The kinds of connection to other servers whose traffic an account counts apart. */
enum account_peer { ACCOUNT_ROUTES, ACCOUNT_GATEWAYS, ACCOUNT_LEAFS, ACCOUNT_PEERS };

struct account_peer_cell {
    _Atomic uint64_t in_msgs, in_bytes, out_msgs, out_bytes;
};

/* Traffic of one loop: written by it alone (account_count), read by anybody. */
struct account_cell {
    alignas(64) _Atomic uint64_t in_msgs;
    _Atomic uint64_t in_bytes;
    _Atomic uint64_t out_msgs;
    _Atomic uint64_t out_bytes;
    _Atomic uint64_t slow_consumers;
    _Atomic uint64_t withheld;                     /* delivery/withheld.h */
    struct account_peer_cell peers[ACCOUNT_PEERS]; /* not included above */
};

struct account_limits {
    int64_t connections; /* clients and leaf nodes; -1: unlimited, as for all */
    int64_t leafnodes;
    int64_t subscriptions; /* of each connection */
    int64_t payload;       /* bytes of a message */
};

/* Its connections on another server: the limits hold for all servers together. */
struct account_place {
    struct account_place *next;
    int64_t clients, leafnodes;
    int64_t heard; /* monotonic ns */
    char server[]; /* its id */
};

struct account_link;

struct account {
    struct epoch_node dead; /* private */
    _Atomic int64_t refs;   /* private */
    uint64_t id;            /* unique while the process lives; the sublist's, too */
    struct sublist *sublist;
    _Atomic(const struct share *) share; /* what it gives and takes now: account_share */
    struct answers answers;              /* that its services owe to others */
    _Atomic(struct sub *) answers_sub;   /* takes them, for `_R_.AAAAAA.>`; the sublist's */
    _Atomic uint64_t abroad;             /* subscriptions that stand for other clusters */
    _Atomic(struct account_link *) link; /* the fabric's state for it; NULL: none yet */
    struct ledger connections;           /* reserved when a client binds; used / limit */
    struct ledger leafnodes;
    _Atomic int64_t max_connections, max_leafnodes; /* as configured; the ledgers have what is left here */
    _Atomic int64_t clients_elsewhere, leafnodes_elsewhere;
    _Atomic int64_t hub_rtt;           /* about the longest recent round trip to a hub, in ns; 0: none */
    atomic_uint streams;               /* that this server hosts */
    struct account_place *places;      /* [first loop] */
    _Atomic bool asked_elsewhere;      /* other servers were asked about theirs */
    _Atomic int64_t max_subscriptions; /* limits of each connection; -1: unlimited */
    _Atomic int64_t max_payload;
    _Atomic int64_t clients_ever;      /* connections that were ever bound */
    _Atomic uint64_t clients_refused;  /* because of max_connections */
    _Atomic uint64_t publishes_denied; /* refused by permissions, except on $JS.API and $SYS */
    struct rate_buckets rates;
    _Atomic bool system;
    /* A user or an OIDC rule of the account has had grants since the start. */
    _Atomic bool has_had_grants;
    unsigned slots; /* cells */
    struct account_cell *cells;
    slice nkey; /* in `bytes` */
    slice name;
    uint8_t bytes[]; /* private: name, nkey */
};

/* The caller owns one reference. `id` also becomes the ID of the account's sublist. */
struct account *account_new(slice name, slice nkey, uint64_t id, uint64_t seed, unsigned slots);

void account_set_limits(struct account *a, const struct account_limits *limits);

/* [first loop] So many are on that server now. */
void account_set_place(struct account *a, slice server, int64_t clients, int64_t leafnodes, int64_t now);
/* [first loop] That server has left (empty: none), or was not heard since. */
void account_forget_place(struct account *a, slice server, int64_t since);

/* A reference more, for who holds one or has found the account in a table and is online. NULL when it has
 * just lost its last one (the account was removed by a reload). */
struct account *account_ref(struct account *a);

/* Gives a reference back; with the last one the account is retired by `r`. NULL is allowed. */
void account_unref(struct account *a, struct epoch_reader *r);

/* Binds a client: takes a reference and a place among the connections. False when the limit is reached (or
 * the account was just removed). */
bool account_bind(struct account *a);

/* The same for one that had a place there until now, whatever the limit says. */
bool account_bind_again(struct account *a);

/* Undoes account_bind. */
void account_unbind(struct account *a, struct epoch_reader *r);

/* [any] Its clients: the connections that are not leaf nodes. Both numbers change by themselves. */
static inline int64_t account_clients(const struct account *a)
{
    int64_t n = ledger_used(&a->connections) - ledger_used(&a->leafnodes);
    return n > 0 ? n : 0;
}

/* [any, online] Its part of the present table (share.h); NULL when it has left that. */
static inline const struct share *account_share(const struct account *a)
{
    return atomic_load_explicit(&a->share, memory_order_acquire);
}

/* [the loop of that slot] */
static inline void account_add(_Atomic uint64_t *counter, uint64_t n)
{
    atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + n,
                          memory_order_relaxed);
}

struct account_traffic {
    uint64_t in_msgs, in_bytes, out_msgs, out_bytes, slow_consumers; /* of clients and peers together */
    struct account_peer_traffic {
        uint64_t in_msgs, in_bytes, out_msgs, out_bytes;
    } peers[ACCOUNT_PEERS];
};

void account_traffic(const struct account *a, struct account_traffic *out);

#endif
