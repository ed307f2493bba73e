/* gateways.h: the gateway connections that join clusters into a super-cluster.
 *
 * Each server has one outbound connection to every other cluster, over which it forwards messages that
 * have interest there. It accepts any number of inbound connections, over which it advertises its own
 * cluster's interest. A message crosses at most one gateway. Clusters that are not configured are
 * discovered through gossip. See docs/spec/fabric.md, sections 1, 4 and 6.
 *
 * The threading rules are those of fabric.h, whose accounts and routes the gateways use.
 *
 * Tests: scenarios_fabric, test_fabric_sim */
#ifndef FABRIC_GATEWAYS_H
#define FABRIC_GATEWAYS_H

#include "fabric/fabric.h"

struct net_tls_context;
struct opt_tls;

struct gateways;

/* A configured remote cluster. Its strings must live as long as the gateways. */
struct gateway_remote {
    slice name;
    struct fabric_url *urls;
    size_t url_count;
    const struct opt_tls *tls_block; /* the remote's tls block; NULL: that of the gateway block */
    /* the context that the server builds from `tls_block` */
    struct net_tls_context *tls;
    int64_t tls_timeout; /* ns for the handshake; 0: that of the gateway block */
};

struct gateways_options {
    struct link_params params; /* its TLS context, if any, serves both directions */
    const char *host;          /* the listen address */
    uint16_t port;             /* 0: any free port */
    slice name;                /* of this cluster */
    slice system_account;      /* The name of the system account. */
    struct peer_login login;   /* the credentials required of peers and presented to them */
    const struct gateway_remote *remotes;
    size_t remote_count;
    bool reject_unknown;    /* refuse clusters that are not configured */
    bool backoff;           /* double the time between rounds of attempts, up to 30 s */
    unsigned retries;       /* further rounds of attempts to reach a discovered cluster */
    struct codec_info info; /* this server's INFO; a port of 0 means the listen port */
};

/* Creates the gateways and attaches them to the fabric. They take ownership of the TLS contexts. Create them
 * before fabric_start and free them before fabric_free. */
struct gateways *gateways_new(const struct gateways_options *, struct fabric *);
/* [first loop] Starts listening, and dialling one second later. Call it before fabric_start. Returns 0 or
 * -errno. */
int gateways_start(struct gateways *);
/* [first loop] Stops listening and dialling. Open connections close when their loops end. */
void gateways_stop(struct gateways *);
/* Frees the gateways after the loops have ended. NULL is allowed. */
void gateways_free(struct gateways *);

/* [any] Returns the gateway listen port, or 0 if there is none. */
int gateways_port(const struct gateways *);
/* [any] Sets the TLS context (NULL: no TLS) of new connections to `remote`, and takes over its reference.
 * An empty `remote` means all inbound connections and those to clusters without a context of their own. */
void gateways_set_tls(struct gateways *, slice remote, struct net_tls_context *tls);
/* [any] Sets this server's JetStream cluster ID: eight characters, or 0 for none. The halves of `members`
 * stand for the lowest and the highest member of its meta group; it is 0 outside a founded group. Clusters
 * with another JetStream get only core NATS. NULL is allowed. */
void gateways_set_cluster_id(struct gateways *, uint64_t id, uint64_t members);
/* [any loop] Returns whether any gateway connection exists. NULL is allowed. */
bool gateways_connected(const struct gateways *);

extern const struct delivery_ops gateway_delivery_ops; /* the delivery operations for DELIVERY_GATEWAY */

#endif
