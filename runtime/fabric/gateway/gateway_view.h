/* gateway_view.h: read-only snapshots of the gateway connections, for monitoring and system events.
 *
 * "Online" means that the calling thread is an online epoch reader (base/epoch.h). Callbacks run before
 * the function returns and must not keep the view. */
#ifndef FABRIC_GATEWAY_VIEW_H
#define FABRIC_GATEWAY_VIEW_H

#include "fabric/view.h"

struct account;
struct epoch_reader;

/* One gateway connection. Its slices are valid until the end of the loop's current turn. */
struct gateway_view {
    uint64_t gid;
    bool outbound;
    bool is_configured;           /* outbound: the configuration names the cluster */
    slice cluster, remote_id, ip; /* The remote cluster's name, and the remote server's id and address. */
    uint16_t port;
    int64_t started, last_activity; /* ns of Unix time */
    int64_t rtt;                    /* ns; 0: not measured yet */
    uint64_t pending, in_msgs, in_bytes, out_msgs, out_bytes;
    slice tls_version, tls_cipher; /* empty without TLS */
    const void *gateway;           /* for gateway_each_account */
};

/* The interest state of one account on a gateway connection. */
struct gateway_account_view {
    slice name;
    const char *mode;              /* "Optimistic", "Transitioning" or "Interest-Only" */
    size_t misses;                 /* subjects known to have no interest */
    size_t plain, groups;          /* outbound: numbers of plain and of queue subscriptions */
    const struct account *account; /* outbound: the account that holds them; NULL: unknown to this server */
};

/* Stores this cluster's gateway name and its advertised host and port; the slices are borrowed from the
 * fabric. Returns false if `f` is NULL or has no gateways. */
bool fabric_gateway_self(const struct fabric *f, slice *name, slice *host, int *port);
/* [any, online] Calls `fn` for each inbound and outbound gateway connection. `f` may be NULL. */
void fabric_each_gateway(const struct fabric *f, void (*fn)(void *ctx, const struct gateway_view *v),
                         void *ctx);
/* [any, online] Calls `fn` for the account `name` on that connection, or for every account if `name` is
 * empty. `fn` may run under the connection's lock. */
void gateway_each_account(const struct gateway_view *v, slice name,
                          void (*fn)(void *ctx, const struct gateway_account_view *a), void *ctx);
/* [any] Calls `fn` for each known URL of `cluster`. `fn` runs under a lock and must be short. `f` may be
 * NULL. */
void gateway_each_url(const struct fabric *f, slice cluster, void (*fn)(void *ctx, slice url), void *ctx);
/* [any] Returns the gateway listen port, or 0 if there is none. `f` must not be NULL. */
int gateway_view_port(const struct fabric *f);
/* [any, online] Returns the number of outbound gateway connections. `f` may be NULL. */
size_t fabric_gateways(const struct fabric *f);

#endif
