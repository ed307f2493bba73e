/* leaf_nodes.h: leaf node connections, each of which binds one account of this server to an account of
 * another NATS system.
 *
 * The side that dials is the spoke and the other is the hub, unless the remote sets `hub`. A hub
 * advertises all interest on its side to its spokes. A spoke advertises the interest of its own clients
 * and leaf nodes to its hub. See docs/spec/fabric.md, sections 1, 5 and 6.
 *
 * The threading rules are those of fabric.h, whose accounts the leaf nodes use.
 *
 * Tests: scenarios_fabric, test_leaf_isolation, test_leaf_limits, test_leaf_queues, test_leaf_sizes */
#ifndef FABRIC_LEAF_NODES_H
#define FABRIC_LEAF_NODES_H

#include "fabric/fabric.h"

struct client_host;
struct net_tls_context;
struct opt_tls;
struct opt_compression;

struct leaf_nodes;

/* A configured remote to dial. The strings of those in leaf_options must outlive the leaf_nodes. */
struct leaf_remote {
    struct fabric_url *urls;
    size_t url_count;
    slice account;          /* the local account */
    slice seed;             /* The seed of a user nkey that signs the nonce, or empty. */
    slice creds;            /* alternatively, the path of a file with the user's JWT and seed */
    bool hub;               /* this side is the hub */
    bool isolate;           /* this side receives no interest of other leaf nodes */
    bool request_isolation; /* ask the peer to isolate its side likewise */
    bool no_randomize;      /* try the URLs in their configured order */
    bool ignore_discovered; /* ignore the URLs that the hub's INFO lists */
    bool disabled;
    struct codec_json_strings deny_imports, deny_exports;
    bool migrate;               /* while the hub is unreachable, other servers lead the account's streams */
    int64_t migrate_delay;      /* ns before that migration; 0: at the second attempt */
    int64_t first_info_timeout; /* ns; 0: 1 s */
    int64_t dial_timeout;       /* ns; 0: that of leaf_options */
    const struct opt_tls *tls_block;        /* the configured block, from which the server builds `tls` */
    struct net_tls_context *tls;            /* NULL: `tls_default`, if the hub requires TLS */
    struct fabric_url proxy;                /* an HTTP proxy to connect through; empty host: none */
    const struct opt_tls *proxy_tls_block;  /* like `tls_block`, for an https proxy */
    struct net_tls_context *proxy_tls;      /* NULL: no TLS to the proxy */
    int64_t tls_timeout, proxy_tls_timeout; /* ns for these handshakes; 0: they count toward the next step */
    slice proxy_user, proxy_password;
    int64_t proxy_timeout;                     /* ns; 0: dial_timeout */
    bool ws_no_masking;                        /* ask the hub to accept unmasked frames */
    bool ws_compression;                       /* ask the hub for compressed frames */
    bool tls_first;                            /* the TLS handshake precedes INFO */
    const struct opt_compression *compression; /* as configured; NULL: the default */
    struct compression effective_compression;  /* the settings derived from `compression` */
};

/* Credentials that admit a leaf node, and the account to which it is bound. */
struct leaf_login {
    slice user, password; /* plain or bcrypt */
    slice nkey;           /* replaces user and password */
    slice account;        /* empty: $G */
    bool proxy_required;
    struct rate_limit rate;
};

/* The reloadable settings for inbound leaf node connections. */
struct leaf_inbound {
    struct net_tls_context *tls; /* NULL: none */
    bool tls_first;              /* the TLS handshake precedes INFO */
    int64_t tls_wait;            /* ns to wait for that handshake before INFO is sent; 0: no fallback */
    int64_t tls_timeout;         /* ns for the handshake; 0: only the login has a timeout */
    bool tls_map;                /* the certificate names the user */
    struct compression compression;
};

struct leaf_options {
    struct link_params params; /* `inbound` overrides its TLS and compression */
    struct leaf_inbound inbound;
    const char *host; /* the listen address; NULL: the server only dials */
    uint16_t port;    /* 0: any free port */
    const struct leaf_remote *remotes;
    size_t remote_count;
    const struct leaf_login *logins; /* if there are none, the server's users may connect */
    size_t login_count;
    slice account;     /* The account for leaf nodes that need no credentials. Empty means $G. */
    slice min_version; /* The lowest server version that a leaf node may have. Empty allows any. */
    bool isolate;      /* no leaf node receives the interest of another */
    bool advertised;   /* `info` holds an advertised host and port */
    bool no_advertise; /* INFO names no URL */
    /* The TLS context for a remote that has none of its own and whose hub requires TLS; may be NULL. */
    struct net_tls_context *tls_default;
    struct client_host *client_host; /* provides the fetching of accounts */
    int64_t reconnect;               /* ns between two attempts */
    int64_t dial_timeout;            /* ns for one attempt */
    slice cluster;                   /* the cluster name announced to peers; may be empty */
    struct codec_info info;          /* this server's INFO on leaf connections */
    /* Accounts that use the peer's JetStream without a domain, so that no JetStream subject is blocked. If
     * there are any, the system account does not extend the peer's JetStream. */
    const slice *open_accounts;
    size_t open_account_count;
    /* Keeps the system account from extending the peer's JetStream. It is set if this server has no
     * JetStream, and nothing indicates that its cluster has. */
    bool no_extension;
    bool mqtt_edge;         /* This is an MQTT edge server (mqtt/delivery/edge.h). */
    bool mqtt_site;         /* This server is an MQTT site (mqtt/delivery/forward.h). */
    bool serves_mqtt;       /* This server has an MQTT listener. */
    slice mqtt_domain;      /* The js_domain of the mqtt block, or empty. */
    bool mqtt_cluster_site; /* This server's cluster is an MQTT site for the hubs that it dials. */
    bool may_extend_hub;    /* The configuration lets this server extend the JetStream of a hub. */
    /* The accounts in default_js_domain. Their MQTT streams are in another domain, not at this MQTT site. */
    const slice *redirected_accounts;
    const slice *redirected_domains; /* The domain of each of those accounts, which may be empty. */
    size_t redirected_account_count;
    /* [any loop] Called when the system account has connected to a hub. Returns whether this server
     * extends the hub's JetStream. If NULL, `same_domain` decides. */
    bool (*joins)(void *ctx, bool same_domain);
    /* [any loop] Returns whether this server is known not to extend a hub's JetStream. May be NULL. */
    bool (*is_apart)(void *ctx);
    void *joins_ctx;
    /* [first loop] Reports that the hub of a remote with `migrate` is unreachable or, with `there`,
     * reachable again. The same state may be reported more than once. NULL if there is no JetStream. */
    void (*reached)(void *ctx, slice account, bool there);
    void *reached_ctx;
};

/* Creates the leaf nodes and attaches them to the fabric. They take ownership of the TLS contexts. Create
 * them before fabric_start and free them before fabric_free. */
struct leaf_nodes *leaf_nodes_new(const struct leaf_options *, struct fabric *);
/* [first loop] Starts listening and dialling. Returns 0 or -errno. */
int leaf_nodes_start(struct leaf_nodes *);
struct websocket_upgrade;
struct websocket_request;
/* [loop of `d`] Accepts a leaf node over WebSocket. Returns false if the argument is NULL or the server
 * has no leaf node listener. */
bool leaf_nodes_accept_websocket(struct leaf_nodes *, struct websocket_upgrade *d,
                                 const struct websocket_request *r);
/* [first loop] Stops listening and dialling. Open connections close when their loops end. */
void leaf_nodes_stop(struct leaf_nodes *);
/* [first loop] Replaces the remotes and closes connections to those no longer listed. Copies what it needs
 * and takes ownership of the TLS contexts. */
void leaf_nodes_set(struct leaf_nodes *, const struct leaf_remote *remotes, size_t count);
/* [first loop] Replaces the settings for inbound connections and takes ownership of the TLS context. Open
 * connections stay, unless compression must be negotiated again. */
void leaf_nodes_set_inbound(struct leaf_nodes *, const struct leaf_inbound *inbound);
/* [loop l] Has the leaf connections of this loop reauthenticated after the accounts have changed. On the
 * first loop it also enforces each account's connection limits. */
void leaf_nodes_loop_reloaded(struct leaf_nodes *, struct net_loop *l);
/* Returns whether both are the same remote: equal URLs, account, credentials file and seed. */
bool leaf_remote_same(const struct leaf_remote *a, const struct leaf_remote *b);
/* Frees the leaf nodes after the loops have ended. NULL is allowed. */
void leaf_nodes_free(struct leaf_nodes *);

/* [any, online] Call this after the cluster was renamed, so that the hubs learn the new name. The caller
 * flushes `t`. */
void leaf_nodes_renamed(struct leaf_nodes *, struct touched *t);
/* [any, online] Sends the cluster's current leaf node URLs to the leaf nodes in an INFO, after servers
 * have joined or left. The caller flushes `t`. */
void leaf_nodes_send_urls(struct leaf_nodes *, struct touched *t);
/* [any] Returns the leaf node listen port, or 0 if there is none. */
int leaf_nodes_port(const struct leaf_nodes *);

extern const struct delivery_ops leaf_delivery_ops; /* the delivery operations for DELIVERY_LEAF */

/* [any loop, online] Closes the account's newest leaf connections until they alone fit its limits. Returns
 * how many are closing; a call that is repeated meanwhile picks the same ones. */
int64_t leaf_nodes_evict(const struct account *a);

#endif
