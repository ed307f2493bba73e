/* fabric.h: the routes between the servers of a cluster. "Fabric" is the name for routes, gateways and
 * leaf nodes together; gateways.h and leaf_nodes.h attach to the struct fabric created here.
 *
 * A route advertises this server's interest (the subjects that have subscribers, per account) and forwards
 * messages that match the peer's interest. A message received from a route is never forwarded to another
 * route. If both servers enable pooling, the accounts are spread over a pool of connections, and each
 * pinned account has a connection of its own. See docs/spec/fabric.md, sections 1, 3 and 6.
 *
 * Threads: a route belongs to the loop of its connection. The thread that changes interest advertises it,
 * holding the lock of the account's sublist and then that of the route. The publisher's thread writes
 * messages to the route's outbox. The first loop dials and keeps the list of known servers. "Online" means
 * that the caller is an online epoch reader (base/epoch.h).
 *
 * The fabric_set functions apply a configuration reload. They copy the strings they are given.
 *
 * Tests: scenarios_fabric, test_fabric_sim, test_fabric_times */
#ifndef FABRIC_FABRIC_H
#define FABRIC_FABRIC_H

#include "client/urls.h"
#include "fabric/link/link.h"

/* Bytes of the name of a server, a cluster or a pinned account that routes and gateways keep. */
enum { FABRIC_NAME_MAX = 1023 };
#include <midge/info.h>

struct fabric;

/* The strings and arrays must live as long as the fabric. */
struct fabric_options {
    struct link_params params;
    const char *host; /* the listen address; NULL: the server only dials */
    uint16_t port;    /* 0: any free port */
    struct fabric_url *urls;
    size_t url_count;
    slice cluster; /* empty: if there are routes, a name is generated, which may yield to a peer's */
    struct peer_login login;
    unsigned pool_size;    /* pooled connections to each server; 0: one connection, no pooling */
    const slice *accounts; /* with a pool: the pinned accounts */
    size_t account_count;
    bool backoff;           /* double the time between attempts, up to 30 s */
    unsigned retries;       /* further attempts to reach a server that was discovered, not configured */
    struct codec_info info; /* this server's INFO on routes */
    /* Receives the other servers' client URLs, to advertise them to its clients. */
    struct client_host *clients;
    /* Route permissions: the subjects that this server accepts from peers and that it sends to them. NULL
     * allows all. INFO carries them as import and export. */
    const struct codec_permission *import, *export;
    bool advertised;   /* `info` holds an advertised host, and perhaps a port */
    bool no_advertise; /* client URLs are neither sent to other servers nor passed on to our clients */
    /* [any] Called with `there` true when the first route to a server is established, and with false when
     * the last one closes. Must not call back into the fabric. */
    void (*linked)(void *ctx, slice server_name, bool there);
    void *linked_ctx;
};

/* Creates the fabric, which takes ownership of the TLS context. */
struct fabric *fabric_new(const struct fabric_options *);
/* [first loop] Starts listening and dialling. Returns 0 or -errno. It copies `urls`, this server's client
 * URLs. */
int fabric_start(struct fabric *, const struct client_places *urls);
/* [first loop] Stops listening and dialling. Open connections close when their loops end. */
void fabric_stop(struct fabric *);
/* Frees the fabric after the loops have ended. `r` is the calling thread's epoch reader. A NULL fabric is
 * allowed. */
void fabric_free(struct fabric *, struct epoch_reader *r);

/* [any, online] Starts to advertise and serve the interest of accounts that have been added. */
void fabric_accounts_changed(struct fabric *);

/* [first loop] Replaces the configured route URLs. Does nothing after fabric_stop. */
void fabric_set_urls(struct fabric *, const struct fabric_url *urls, size_t count);

/* [first loop] Replaces the credentials required of inbound routes. Accepted routes that no longer qualify
 * get an authorization error and are closed. Dialled routes stay. */
void fabric_set_login(struct fabric *, const struct peer_login *asked);

/* [first loop] Renames the cluster. An empty or unchanged name is ignored. */
void fabric_set_cluster(struct fabric *, slice name);

/* [first loop] Replaces the route permissions, also on open routes. NULL allows all subjects. */
void fabric_set_permissions(struct fabric *, const struct codec_permission *import,
                            const struct codec_permission *export);
/* [first loop] Changes the compression. Routes that must negotiate it again close and reconnect. */
void fabric_set_compression(struct fabric *, const struct compression *);

/* [first loop] Changes the pool size and the pinned accounts. Routes that no longer fit are closed; the
 * next fabric_set_urls dials their replacements. */
void fabric_set_pool(struct fabric *, unsigned size, const slice *accounts, size_t count);

/* [first loop] Changes TLS for new connections; open ones stay. `tls` may be NULL, and `name` is the
 * `tls_name` of struct link_params. Takes over the reference to `tls`, even on failure. */
void fabric_set_tls(struct fabric *, struct net_tls_context *tls, slice name);

/* [first loop] Copies this server's client URLs, and turns their exchange on or off (the inverse of
 * `no_advertise`). Clients get a change at once, and peers after fabric_renew_routes. */
void fabric_set_client_urls(struct fabric *, const struct client_places *urls, bool advertises);

/* [first loop] Sets the route address announced to servers that connect from now on. A `port` of 0 means
 * the listen port. */
void fabric_set_address(struct fabric *, slice host, int64_t port, bool advertised);
/* [first loop] Changes the options `backoff` and `retries`. */
void fabric_set_dialling(struct fabric *, bool backoff, unsigned retries);
/* [first loop] Makes each route apply the reloaded settings on its own loop. */
void fabric_renew_routes(struct fabric *);

/* [first loop] Announces lame duck mode to each server, so that it stops directing clients here. */
void fabric_lame_duck(struct fabric *);

/* [any loop, online] Returns whether every midge server on the account's routes has answered a PING sent
 * after the monotonic time `since`. All messages that they sent before have then arrived. If not, it sends
 * PINGs, so that a later call can return true. */
bool fabric_routes_answered_ping(const struct account *, int64_t since, struct touched *);

/* [any] Returns the route listen port, or 0 if there is none. */
int fabric_port(const struct fabric *);
/* [any] Returns the routes' current TLS context, for certificate renewal, or NULL. It is borrowed. */
struct net_tls_context *fabric_tls(const struct fabric *);

extern const struct delivery_ops route_delivery_ops; /* the delivery operations for DELIVERY_ROUTE */

#endif
