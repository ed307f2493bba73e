/* host.h: what all client connections of one server share.
 *
 * The host outlives its connections. Settings are an immutable snapshot, replaced as a whole by a reload: a
 * connection reads host->settings when it needs them and keeps no pointer to them beyond the turn (a replaced
 * snapshot is retired by epoch). Counters are sharded by loop; whoever wants sums gathers. */
#ifndef CLIENT_HOST_H
#define CLIENT_HOST_H

#include "account/accounts.h"
#include "account/auth.h"
#include "account/hardening.h"
#include "account/loader.h"
#include "base/ledger.h"
#include "base/log.h"
#include "base/log_budget.h"
#include "client/guesses.h"
#include "client/log_summary.h"
#include "client/login_queue.h"
#include "delivery/delivery.h"
#include "identity/nkey_text.h"
#include "net/tls.h"
#include <midge/info.h>

enum client_tls_mode {
    CLIENT_TLS_OFF,
    CLIENT_TLS_REQUIRED,
    CLIENT_TLS_AVAILABLE, /* allow_non_tls: the first byte decides */
};

/* By which port and in which language a client came. */
enum client_kind {
    CLIENT_PLAIN,
    CLIENT_WEBSOCKET,
    CLIENT_MQTT,
    CLIENT_MQTT_WEBSOCKET,
    CLIENT_HTTP, /* The client sends POST requests to the WebSocket port. */
};

/* What the websocket or mqtt block has in place of what the server says for all. */
struct client_listener {
    slice host;
    int port;
    bool tls, tls_verify, tls_map;
    const char **tls_pins;               /* as below */
    int64_t ping_interval, auth_timeout; /* ns; 0: the server's */
    struct net_tls_context *tls_context; /* of a port of its own that begins with TLS; NULL: none */
    bool tls_optional;                   /* ... of whoever begins with it: allow_non_tls */
    int64_t tls_timeout;                 /* ns */
    struct auth_own auth;
    bool standard; /* its clients have the connection type of the client port */
};

struct websocket_upgrade_config;

struct client_settings {
    struct epoch_node dead; /* when they are replaced */
    void *owner;            /* of the strings that they point to; whoever made them frees it with them */
    int64_t max_payload;    /* bytes; -1: no limit */
    size_t max_pending;     /* bytes */
    uint32_t max_control_line;
    uint32_t max_connect_line; /* the limit of a control line before the login */
    uint32_t max_subs;         /* a connection; 0: no limit */
    uint32_t max_sub_tokens;   /* 0: no limit */
    int64_t ping_interval;     /* ns */
    uint32_t ping_max;
    int64_t write_deadline;                    /* ns */
    bool write_retry;                          /* write_timeout: retry instead of close */
    const struct rate_limit *leaf_login_rates; /* of the leaf listener's own users, in their order */
    size_t leaf_login_count;
    bool no_stall; /* no_fast_producer_stall */
    bool headers;
    int64_t auth_timeout; /* ns */
    bool trace_headers;
    uint32_t max_traced_msg_len; /* 0: no limit */

    bool proxy_protocol;                     /* a load balancer may say who the client is */
    struct codec_json_strings proxy_senders; /* allowed PROXY senders; empty: private networks */
    struct hardening hardening;
    enum client_tls_mode tls_mode;
    struct net_tls_context *tls;
    int64_t tls_timeout; /* ns */
    bool tls_verify, tls_map;
    bool tls_first;             /* handshake_first */
    int64_t tls_first_fallback; /* ns to wait for a first byte; 0: no fallback */
    uint32_t tls_rate_limit;    /* handshakes a second; 0: no limit */
    const char **tls_pins;      /* lower-case hex, NULL-terminated; NULL: no pinning */

    struct client_listener websocket, mqtt;
    struct websocket_upgrade_config *upgrade; /* of the WebSocket port; NULL: it has none */

    struct codec_info info;         /* what every INFO says; the rest is the connection's */
    struct codec_json_strings tags; /* of the server, for who is asked about its clients */
};

/* Counters of one loop; only that loop writes, anybody may read. */
struct client_counters {
    _Atomic uint64_t in_msgs, in_bytes, out_msgs, out_bytes, slow_consumers, stale, stalled, total;
};

/* Add to a counter that only this loop writes. */
static inline void counter_add(_Atomic uint64_t *n, uint64_t by)
{
    atomic_store_explicit(n, atomic_load_explicit(n, memory_order_relaxed) + by, memory_order_relaxed);
}

/* What happened to a client, for who tells it on. Everything lives during the call. */
enum client_event_kind {
    CLIENT_CAME,    /* it was let in, or again after a reload */
    CLIENT_REFUSED, /* ... or not; CLIENT_LEFT follows */
    CLIENT_LEFT,
    CLIENT_LEAF, /* a leaf node has come to this hub */
};
struct client_report {
    enum client_event_kind news;
    struct account *account;  /* where it is; $G before it is anywhere */
    struct client_info *info; /* of its own strings; may be changed */
    uint64_t in_msgs, in_bytes, out_msgs, out_bytes;
    const char *reason; /* why it was refused or left */
    bool silent;        /* refused before it has said CONNECT */
    bool joined;        /* it is or was one of the account's connections; false: there was no room */
};

struct closed_ring;
struct leaving;
struct client_callouts;

/* What a loop owns for its clients. */
struct client_loop {
    struct client_host *host;
    struct client_counters counters;
    struct net_timer rate_timer;            /* tells of TLS connections turned away, once a second */
    struct leaving *leaving, *leaving_last; /* large sets of subscriptions being taken out, oldest first */
    struct net_timer leave_timer;
    struct client_callouts
        *callouts;             /* questions to the auth callout service; made when the first is asked */
    int64_t checks_at;         /* the turn, by its `now`, of these: */
    unsigned checks;           /* signatures that the loop has checked itself */
    struct login_queue logins; /* of its clients and leaf nodes */
};

/* Kinds of connections to other servers. */
enum { PEER_ROUTES, PEER_GATEWAYS, PEER_LEAFS, PEER_KINDS };
struct link_settings;

enum { LOGIN_SECRETS_MAX = 128 };

struct client_host {
    struct env *env;
    struct log *log;
    struct net_loops *loops;
    struct delivery_host *delivery;
    _Atomic(const struct client_settings *) settings;
    _Atomic(struct client_urls *) urls; /* urls.h; NULL: no other server is known */
    struct accounts_ref accounts;       /* tenants, users and how to log in */
    _Atomic uint64_t next_cid;
    struct ledger connections;  /* open client connections */
    struct closed_ring *closed; /* connections that are gone, for monitoring; closed.h */
    /* [the client's loop] NULL: nobody is told. */
    void (*report)(void *ctx, struct delivery *d, const struct client_report *r);
    void *report_ctx;
    /* [any loop] Is called when a new link carries the system account. May be NULL. */
    void (*peer_joined)(void *ctx);
    void *peer_joined_ctx;
    /* [any loop] Is called once for each ML-DSA key that server_key makes. May be NULL. */
    void (*key_made)(void *ctx, enum nkey_alg);
    void *key_made_ctx;
    _Atomic bool lame_duck;
    /* Of the attempts in a row to connect to another server that fail, every how manieth is an error in the
     * log: before there ever was a connection, and after one ended. */
    _Atomic uint32_t dial_reports[2];
    _Atomic(struct link_settings *) link_settings[PEER_KINDS]; /* fabric/link/link.h */
    /* How often a link of each kind has been a slow consumer, and how many were closed as stale. */
    _Atomic uint64_t slow_links[PEER_KINDS], stale_links[PEER_KINDS];
    const uint8_t *seed, *xseed;                      /* of the server's own keys: Ed25519 and X25519 */
    _Atomic(struct server_key *) keys[NKEY_ALGS + 1]; /* see server_keys.h */
    /* The keys for password digests (login_record.h). The first is this server's. 0 means no key. */
    _Atomic uint64_t login_secrets[LOGIN_SECRETS_MAX];
    atomic_uint peer_secrets;          /* how many secrets of other servers were ever added */
    _Atomic int callouts;              /* logins that the auth callout service is asked about */
    _Atomic uint64_t callout_timeouts; /* since the last reply of that service */
    _Atomic int reload_checks;         /* password hashes under way because of a reload */
    _Atomic int64_t tls_window_start;  /* the rate limit's fixed window */
    _Atomic int64_t tls_window_count, tls_rejected;
    struct log_budget log_budget; /* of all clients together */
    struct log_summary log_summary;
    struct client_loop *per_loop; /* one for each loop of the group */
    struct ocsp *ocsp;            /* for who makes TLS contexts: server/ocsp/ocsp.h */
    struct oidc_key_source *oidc_keys;
    struct guesses guesses;
    _Atomic uint64_t refused_logins[AUTH_REFUSAL_KINDS]; /* of clients and leaf nodes */
};

/* Returns the share of a loop that serves connections. */
static inline struct client_loop *client_loop_of(const struct net_loop *l)
{
    return l->user;
}

static inline const struct client_settings *client_settings(struct client_host *h)
{
    return atomic_load_explicit(&h->settings, memory_order_acquire);
}

/* Set up the per-loop part before the loop starts; end on the loop, after its last connection has closed,
 * what it still has to do; tear it down when the loop has ended. */
void client_loop_init(struct client_loop *l, struct client_host *h);
void client_loop_stop(struct client_loop *l);
void client_loop_free(struct client_loop *l);

/* Deliveries to clients, for delivery_host.ops. */
extern const struct delivery_ops client_delivery_ops;
extern const struct delivery_ops client_traced_ops; /* struct delivery_host.traced_clients */

#endif
