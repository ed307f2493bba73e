/* view.h: read-only snapshots of route and leaf node connections, for monitoring and system events.
 *
 * "Online" means that the calling thread is an online epoch reader (base/epoch.h). */
#ifndef FABRIC_VIEW_H
#define FABRIC_VIEW_H

#include "account/proxies.h"
#include "account/rate.h"

#include <midge/memory.h>
#include <midge/slice.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct fabric;
struct sub;

/* One route connection. Its slices are valid until the end of the loop's current turn. */
struct route_view {
    uint64_t rid;
    slice remote_id, remote_name, ip;
    uint16_t port;
    bool did_solicit;               /* this server dialled the connection */
    bool is_configured;             /* The configuration names the peer, as opposed to gossip. */
    int64_t started, last_activity; /* ns of Unix time */
    int64_t rtt;                    /* ns; 0: not measured yet */
    uint64_t pending, in_msgs, in_bytes, out_msgs, out_bytes, subscriptions;
    slice account, compression;   /* the pinned account (empty: none); the compression mode */
    slice may_import, may_export; /* the peer's route permissions as JSON; empty: unrestricted */
};

/* A copy of the state of one leaf node connection, accepted or solicited. */
struct leaf_view {
    uint64_t lid;
    char name[256], ip[64];
    char user[256], version[32]; /* The user and the server version of an accepted leaf node. */
    char *jwt, *issuer;          /* The user's JWT and its issuer, or NULL if there is none to show. */
    char *tags;                  /* The user's tags as a JSON array, or NULL. */
    char proxy[PROXY_KEY_TEXT];  /* the key of the trusted proxy through which it connected */
    int64_t started, last;       /* ns of Unix time: when it connected, and when it last sent bytes */
    uint64_t pending;            /* bytes to be sent */
    slice account;               /* the local account; valid while the fabric lives */
    uint16_t port;
    bool is_spoke;    /* this server is the spoke */
    bool is_isolated; /* it receives no interest of other leaf nodes */
    bool websocket;
    slice compression;
    int64_t rtt; /* ns; 0: not measured yet */
    uint64_t in_msgs, in_bytes, out_msgs, out_bytes, subscriptions;
    struct rate_view rate;
    struct codec_out subjects; /* the peer's subscribed subjects, each ended by NUL, if requested */
};

/* [any thread] Stores a new array of the leaf connections of `account` (empty: all accounts) in `*list`
 * and `*count`. `subjects` requests their subscriptions too. Returns false if an allocation failure left
 * the list incomplete. In either case the caller calls fabric_free_leaf_views. `f` may be NULL. */
bool fabric_leaf_views(const struct fabric *f, slice account, bool subjects, struct leaf_view **list,
                       size_t *count);
/* [any] Returns the leaf node listen port, or 0 if there is none. */
int fabric_leaf_port(const struct fabric *f);
/* Frees a list from fabric_leaf_views and what its entries own. */
void fabric_free_leaf_views(struct leaf_view *list, size_t count);

/* [any, online] Calls `fn` for each route connection; `fn` must not keep the view. `f` may be NULL. */
void fabric_each_route(const struct fabric *f, void (*fn)(void *ctx, const struct route_view *v), void *ctx);
/* [any] Appends the sid that monitoring shows for a subscription received over a route. The caller holds
 * the lock of the subscription's sublist. */
void route_put_sid(struct codec_out *out, const struct sub *s);
/* [any, online] Returns the number of route connections. `f` may be NULL. */
size_t fabric_routes(const struct fabric *f);
/* [any, online] Returns the number of distinct servers connected by routes. `f` may be NULL. */
size_t fabric_remotes(const struct fabric *f);
/* Copies the cluster's current name into `name`, truncated to `size` bytes with the NUL. The name is empty
 * if `f` is NULL. */
void fabric_cluster_name(const struct fabric *f, char *name, size_t size);

#endif
