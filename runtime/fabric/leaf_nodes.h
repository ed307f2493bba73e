/* leaf_nodes.h: connections that bind one account of this server to one of another system.
 *
 * Whoever dials is the spoke and the other side the hub, unless the remote says otherwise. A hub tells its
 * spokes all that is wanted at its end; a spoke tells its hub what is wanted by its own clients and by leaf
 * nodes of its own. Facts: docs/spec/fabric.md, sections 1, 5 and 6.
 *
 * Threads: as fabric.h, whose accounts it uses. */
#ifndef FABRIC_LEAF_NODES_H
#define FABRIC_LEAF_NODES_H

#include "fabric/fabric.h"

struct client_host;
struct net_tls_context;
struct opt_tls;
struct opt_compression;

struct leaf_nodes;

/* A system to join. Texts live as long as the leaf nodes. */
struct leaf_remote {
    struct fabric_url *urls;
    size_t url_count;
    slice account;          /* of this server */
    slice seed;             /* of a user nkey that signs the nonce; empty: none */
    slice creds;            /* ... or the file with that user's token and seed */
    bool hub;               /* this side is the hub */
    bool isolate;           /* this end hears of no other leaf nodes */
    bool request_isolation; /* ... nor the other one */
    bool no_randomize;      /* take the urls in their order */
    bool ignore_discovered; /* no other ones, that INFO names */
    bool disabled;
    struct codec_json_strings deny_imports, deny_exports;
    bool migrate;                    /* while the hub is out of reach others lead the account's streams ... */
    int64_t migrate_delay;           /* ns: ... after so long; 0: from the second attempt on */
    int64_t first_info_timeout;      /* ns; 0: 1 s */
    int64_t dial_timeout;            /* ns; 0: that of the block */
    const struct opt_tls *tls_block; /* as configured: the server makes of it: */
    struct net_tls_context *tls;     /* NULL: the default one, when the hub demands it */
    struct fabric_url proxy;         /* connect through it, by HTTP; without a host: none */
    const struct opt_tls *proxy_tls_block; /* of an https proxy, as `tls_block` */
    struct net_tls_context *proxy_tls;     /* NULL: the proxy is spoken to in clear text */
    slice proxy_user, proxy_password;
    int64_t proxy_timeout;                     /* ns; 0: dial_timeout */
    bool ws_no_masking;                        /* ask the hub to do without masks */
    bool ws_compression;                       /* ask the hub for compressed frames */
    bool tls_first;                            /* it comes before INFO */
    const struct opt_compression *compression; /* as configured; NULL: the default */
    struct compression packing;                /* ... and what that means */
};

/* Who may come in as a leaf node, and into which account. */
struct leaf_login {
    slice user, password; /* plain or bcrypt */
    slice nkey;           /* instead of both */
    slice account;        /* empty: $G */
    bool proxy_required;
};

/* What a reload may change for those who come in. */
struct leaf_door {
    struct net_tls_context *tls; /* NULL: none */
    bool tls_first;              /* it comes before INFO ... */
    int64_t tls_wait;            /* ns: ... if it begins so soon; 0: always */
    int64_t tls_timeout;         /* ns for the handshake; 0: only the login has a timeout */
    bool tls_map;                /* the certificate names the user */
    struct compression compression;
};

struct leaf_options {
    struct link_terms terms; /* but for what stands in: */
    struct leaf_door door;
    const char *host; /* to listen on; NULL: it only dials */
    uint16_t port;    /* 0: any free one */
    const struct leaf_remote *remotes;
    size_t remote_count;
    const struct leaf_login *logins; /* none: the users of the server may come in */
    size_t login_count;
    slice account;                       /* of those who need not say who they are; empty: $G */
    slice min_version;                   /* of leaf nodes; empty: any */
    bool isolate;                        /* no leaf node hears of another one */
    bool advertised;                     /* info has the host and port for others */
    bool no_advertise;                   /* INFO names no URL */
    struct net_tls_context *tls_default; /* towards hubs that demand TLS of a remote without; may be NULL */
    struct client_host *client_host;     /* who knows how accounts are fetched */
    int64_t reconnect;                   /* ns between two attempts */
    int64_t dial_timeout;                /* ns for one */
    slice cluster;                       /* the name for other systems; may be empty */
    struct codec_info info;              /* what a leaf node's INFO says of this server */
    /* Accounts whose JetStream is the other side's, without a domain: everything crosses. With any of them
     * the JetStream of the system is not extended. */
    const slice *open_accounts;
    size_t open_account_count;
    bool no_extension; /* neither: there is no JetStream here, and nothing says that its cluster has it */
    /* [any loop] The hub of the system account is there, with our JetStream domain or another one: is its
     * JetStream ours? NULL: the domain tells. */
    bool (*joins)(void *ctx, bool same_domain);
    void *joins_ctx;
    /* [first loop] The hub of an account whose remote has `migrate` is out of reach, or there again. It may
     * be said more than once. NULL: there is no JetStream. */
    void (*reached)(void *ctx, slice account, bool there);
    void *reached_ctx;
};

/* Must be made before the fabric is started, and freed before it. NULL without memory. */
struct leaf_nodes *leaf_nodes_new(const struct leaf_options *, struct fabric *);
/* [first loop] Listen and dial: 0 or -errno. */
int leaf_nodes_start(struct leaf_nodes *);
struct websocket_door;
struct websocket_request;
/* [the door's loop] A leaf node comes by WebSocket. false: nobody may. */
bool leaf_nodes_accept_websocket(struct leaf_nodes *, struct websocket_door *d,
                                 const struct websocket_request *r);
/* [first loop] Neither listen nor dial any more; connections end with their loops. */
void leaf_nodes_stop(struct leaf_nodes *);
/* [first loop] The hubs to dial from now on: connections to others are closed. Nothing of it need live on;
 * owns the TLS contexts. */
void leaf_nodes_set(struct leaf_nodes *, const struct leaf_remote *remotes, size_t count);
/* [first loop] Leaf nodes come in so from now on; owns the TLS context. Those that are in stay, unless both
 * ends must agree anew on compression. false without memory: it is as before. */
bool leaf_nodes_set_door(struct leaf_nodes *, const struct leaf_door *door);
/* [loop l] The accounts have changed: those that came in on this loop are asked again who they are. */
void leaf_nodes_loop_reloaded(struct leaf_nodes *, struct net_loop *l);
/* Do both name the same remote, whatever else is set for it? */
bool leaf_remote_same(const struct leaf_remote *a, const struct leaf_remote *b);
/* When the loops are gone; NULL is allowed. */
void leaf_nodes_free(struct leaf_nodes *);

/* [any, online] The cluster has another name: hubs are to hear it. */
void leaf_nodes_renamed(struct leaf_nodes *, struct touched *t);
/* [any, online] Servers of the cluster have come or gone: leaf nodes hear where they may go. */
void leaf_nodes_tell_urls(struct leaf_nodes *, struct touched *t);
/* [any] The port that leaf nodes connect to; 0: none. */
int leaf_nodes_port(const struct leaf_nodes *);

extern const struct delivery_ops leaf_delivery_ops; /* of DELIVERY_LEAF */

/* [any loop, online] Closes the account's newest leaf connections until they alone fit its limits. Returns
 * how many are closing; a call that is repeated meanwhile picks the same ones. */
int64_t leaf_nodes_shed(const struct account *a);

#endif
