/* view.h: the connections to other servers, as monitoring and events show them. */
#ifndef FABRIC_VIEW_H
#define FABRIC_VIEW_H

#include <midge/memory.h>
#include <midge/slice.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct fabric;
struct sub;

/* Slices are good until the turn ends. */
struct route_view {
    uint64_t rid;
    slice remote_id, remote_name, ip;
    uint16_t port;
    bool did_solicit;               /* this side has dialled */
    bool is_configured;             /* ... because the configuration names it */
    int64_t started, last_activity; /* ns of Unix time */
    int64_t rtt;                    /* ns; 0: not measured yet */
    uint64_t pending, in_msgs, in_bytes, out_msgs, out_bytes, subscriptions;
    slice account, compression;   /* of the only account that it serves; empty: none */
    slice may_import, may_export; /* what the other side asks for and gives, as JSON; empty: all */
};

/* A leaf node, or a hub that this server has joined: a copy. */
struct leaf_view {
    uint64_t lid;
    char name[256], ip[64];
    char user[256], version[32]; /* of a leaf node that came in */
    char *jwt, *issuer;          /* of its user; NULL: none to show */
    char *tags;                  /* of its user, as a JSON array; NULL: none */
    char proxy[64];              /* the key of a trusted one, through which it came */
    int64_t started, last;       /* ns of Unix time: its begin, and the last bytes that came */
    uint64_t pending;            /* bytes to be sent */
    slice account;               /* of this server; good while the fabric lives */
    uint16_t port;
    bool is_spoke;    /* this side is */
    bool is_isolated; /* it hears of no other leaf nodes */
    bool websocket;
    slice compression;
    int64_t rtt; /* ns; 0: not measured yet */
    uint64_t in_msgs, in_bytes, out_msgs, out_bytes, subscriptions;
    struct codec_out subjects; /* that it wants, each with a NUL behind it, if they were asked for */
};

/* [any thread] Those of one account (empty: of all). false: there was no memory for all of them. The caller
 * frees the list, in either case. f may be NULL. */
bool fabric_leaf_views(const struct fabric *f, slice account, bool subjects, struct leaf_view **list,
                       size_t *count);
/* [any] That leaf nodes connect to; 0: none. */
int fabric_leaf_port(const struct fabric *f);
void fabric_free_leaf_views(struct leaf_view *list, size_t count);

/* [any, online] f may be NULL. */
void fabric_each_route(const struct fabric *f, void (*fn)(void *ctx, const struct route_view *v), void *ctx);
/* [any] Under the lock of its sublist: how a subscription that a route has brought is called. */
void route_put_sid(struct codec_out *out, const struct sub *s);
/* Connections, and servers at their other ends. */
size_t fabric_routes(const struct fabric *f);
size_t fabric_remotes(const struct fabric *f);
/* The cluster's present name, into a text of `size` bytes; empty without a fabric. */
void fabric_cluster_name(const struct fabric *f, char *name, size_t size);

#endif
