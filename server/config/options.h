/* options.h: what the server was told to do, from its config file and its command line.
 *
 * options_load() reads the file (if any), checks it with Go's rules and texts, lays the flags over it and
 * fills in Go's defaults. The result is plain data: one struct, owned with everything it points to by one
 * arena that options_free() drops at once. It never changes after it was loaded, so any thread may read it
 * while it lives; a reload loads a second one and compares (options_diff.h).
 *
 * Strings are slices; each is followed by a NUL that is not counted, so that paths can go to the system. An
 * absent string is empty. Durations are nanoseconds, sizes bytes. Field comments give the config keys (first
 * name) and the default that stands after loading.
 *
 * Facts: docs/spec/config.md sections 2 to 6, 16 to 18.
 *
 * Tests: test_options, test_options_diff, test_options_reference, test_config_parity */
#ifndef SERVER_OPTIONS_H
#define SERVER_OPTIONS_H

#include "fabric/fabric.h"
#include "account/accounts.h"
#include "account/hardening.h"
#include "server/config/options_operator.h"
#include <midge/slice.h>

struct arena;
struct cfg_source;
struct flags;
struct options_report;

#define OPTIONS_VERSION "2.15.4" /* the release of nats-server that this server stands in for */

/* Names that Go gives to the account of users without one, and of the system. */
#define OPTIONS_GLOBAL_ACCOUNT "$G"
#define OPTIONS_SYSTEM_ACCOUNT "$SYS"

struct opt_list {
    slice *items;
    size_t count;
};

struct opt_pair {
    slice key, value;
};

struct opt_pairs {
    struct opt_pair *items;
    size_t count;
};

/* What feature_flags switches. */
enum opt_feature {
    OPT_FEATURE_ACK_FC_V2,         /* js_ack_fc_v2 */
    OPT_FEATURE_API_REPLY_V2,      /* js_api_reply_v2 */
    OPT_FEATURE_RAFT_DELETE_RANGE, /* js_raft_delete_range */
    OPT_FEATURE_SNAPSHOT_SOURCES,  /* js_snapshot_sources */
    OPT_FEATURES,
};

struct opt_flag {
    slice name;
    bool on;
};

/* ---- TLS --------------------------------------------------------------------------------------------------
 */

struct opt_tls_cert {
    slice cert_file, key_file;
};

enum opt_tls_first {
    OPT_TLS_FIRST_OFF,  /* INFO in clear text, then the handshake */
    OPT_TLS_FIRST_ON,   /* handshake, then INFO */
    OPT_TLS_FIRST_AUTO, /* handshake when a byte arrives within first_delay_ns, else INFO in clear text */
};

/* ocsp_peer: whoever shows a certificate is let in when its authority says that it still holds. */
struct opt_ocsp_peer {
    bool verify;
    bool warn_only;                  /* refuse nobody */
    bool unknown_is_good;            /* what the authority does not know holds */
    bool allow_unreachable;          /* ... and what it does not answer about, unless it was revoked before */
    double timeout_s, skew_s, ttl_s; /* 2, 30, 3600 (of answers that do not say how long they hold) */
};

#define OPT_HTTP_CREDENTIAL_MAX 256 /* bytes of http_user and of http_password */

struct opt_tls {
    struct opt_tls_cert *certs; /* cert_file and key_file, or certs; checked to load and to match */
    size_t cert_count;
    slice ca_file;
    bool verify;          /* demand and verify a client certificate (verify_and_map implies it) */
    bool verify_optional; /* A client certificate is optional, but verified if it is sent. */
    bool verify_and_map;  /* the certificate names the user */
    bool known_urls;  /* of a cluster or gateway: the certificate must bear the host of a configured URL */
    bool insecure;    /* do not verify the remote of a solicited connection */
    double timeout_s; /* handshake limit in seconds, 2 */
    enum opt_tls_first first;
    int64_t first_delay_ns; /* 50 ms for "auto" */
    int min_version;        /* 0x0303 or 0x0304 */
    slice ciphers;   /* TLS 1.2 suites in OpenSSL's notation, in order of preference; empty: its default */
    slice ciphers13; /* the same of TLS 1.3 */
    slice curves;    /* groups in OpenSSL's notation; empty: its default */
    struct opt_list pinned; /* lower-case hex SHA-256 of SubjectPublicKeyInfo; none: any */
    uint8_t content[32];    /* SHA-256 over the files, so that a reload sees what changed in them */
    int64_t not_after;      /* expiry of the first certificate in seconds of Unix time; 0: there is none */
    int64_t rate_limit;     /* connection_rate_limit: handshakes a second, 0: no limit */
    struct opt_ocsp_peer ocsp_peer;
};

/* Both accept NULL, which stands for a listener without TLS. */
static inline bool opt_tls_verifies(const struct opt_tls *tls)
{
    return tls != NULL && tls->verify;
}

static inline bool opt_tls_maps_users(const struct opt_tls *tls)
{
    return tls != NULL && tls->verify_and_map;
}

/* ocsp: whether the server shows, beside its certificate, that it still holds. */
enum opt_ocsp_mode {
    OPT_OCSP_DEFAULT, /* nothing said: as AUTO */
    OPT_OCSP_AUTO,    /* when the certificate asks for it */
    OPT_OCSP_MUST,    /* ... and end when it is revoked */
    OPT_OCSP_ALWAYS,  /* always, and end when it is revoked */
    OPT_OCSP_NEVER,
};

struct opt_ocsp_cache {
    bool none;  /* keep no answers about peers */
    slice dir;  /* local_store, "_rc_" */
    bool keeps; /* preserve_revoked */
    int64_t save_s;
};

/* ---- JetStream --------------------------------------------------------------------------------------------
 */

enum opt_sync {
    OPT_SYNC_DEFAULT, /* nothing said: what was acknowledged is on disk */
    OPT_SYNC_ALWAYS,  /* the same */
    OPT_SYNC_INTERVAL,
};

struct opt_jetstream_limits { /* 0: none, or the default of docs/spec/config.md 12.1 */
    int64_t max_ack_pending;
    int64_t max_ha_assets;
    int64_t max_request_batch;
    int64_t duplicate_window_ns;
    int64_t default_max_consumers;
    int64_t batch_per_stream, batch_total, batch_msgs, batch_timeout_ns;
};

struct opt_tier {
    bool given;
    slice url, endpoint, region, address_style, ca_file;
    slice access_key, secret_key, session_token;
    slice server_side_encryption, kms_key_id;
    bool instance_credentials, has_cache, read_only;
    int64_t cache, subject_cache, deletion_grace_ns;
};

struct opt_jetstream {
    bool enabled;
    slice store_dir;     /* empty: a temporary one */
    int64_t max_memory;  /* bytes, if given */
    int64_t max_storage; /* bytes, if given */
    bool has_max_memory, has_max_storage;
    slice domain;
    bool strict; /* true */
    enum opt_sync sync;
    int64_t sync_interval_ns;
    slice key, prev_key;
    bool aes;
    struct {
        slice keys_file, encryption_password, srk_password;
        int64_t pcr;
    } tpm; /* a chip that has the key; with keys_file JetStream does not start: as the Go server on Linux */
    slice extension_hint;
    slice unique_tag;
    slice confirm_change;
    struct opt_jetstream_limits limits;
    struct opt_tier tier;
    int64_t max_catchup, max_buffered_size, max_buffered_msgs, request_queue, info_queue; /* 0: the default */
    int64_t max_concurrent_io, meta_compact, meta_compact_size;
    bool meta_compact_sync;
    bool has_stale_reads, stale_reads;
    bool acks_written; /* `replica_ack: written` */
    bool balance_leaders;
};

/* ---- cluster ----------------------------------------------------------------------------------------------
 */

enum opt_write_timeout {
    OPT_WRITE_DEFAULT, /* what the kind of connection does: clients close, other servers stay */
    OPT_WRITE_CLOSE,
    OPT_WRITE_RETRY,
};

/* As it stands in the file: opt_compression_of says what it means. */
struct opt_compression {
    slice mode;   /* empty: the default */
    int64_t *rtt; /* ns */
    size_t rtt_count;
};

struct opt_cluster {
    /* `publish` is the import, what this server asks others for; `subscribe` the export. NULL: none */
    const struct permissions_config *permissions;
    slice name; /* empty: one is made */
    slice host; /* 0.0.0.0 */
    int port;   /* 0: no other server can connect; -1: any free one */
    slice user, password;
    double auth_timeout_s;     /* 0: the default */
    const struct opt_tls *tls; /* NULL: none */
    struct fabric_url *routes; /* to connect to */
    size_t route_count;
    slice advertise;
    bool no_advertise;
    int64_t connect_retries;
    bool connect_backoff;
    int64_t pool_size;        /* 0: the default; -1: none */
    struct opt_list accounts; /* with connections of their own; the system account is one of them */
    int64_t ping_interval_ns, ping_max, write_deadline_ns; /* 0: as for clients */
    struct opt_compression compression;
    enum opt_write_timeout write_timeout; /* DEFAULT: the server's */
};

/* ---- listeners of their own -------------------------------------------------------------------------------
 */

struct opt_listener {
    slice host;                /* 0.0.0.0 when there is a port */
    int port;                  /* 0: off; -1: any free port */
    const struct opt_tls *tls; /* NULL: none */
    slice user, password, token, no_auth_user;
    double auth_timeout_s; /* 0: the server's */
};

struct opt_websocket {
    struct opt_listener l; /* first */
    slice advertise;
    bool no_tls, same_origin, compress;
    struct opt_list origins;      /* allowed_origins */
    int64_t handshake_timeout_ns; /* 0: none */
    slice jwt_cookie, user_cookie, pass_cookie, token_cookie;
    struct opt_pairs headers;
    int64_t ping_interval_ns; /* 0: the server's */
    bool console;
    slice console_url;
    bool http_publish;
    struct opt_list http_publish_headers, http_publish_id_headers;
    bool by_flag;       /* --console or --http_publish has made this listener */
    bool flag_conflict; /* --console or --http_publish was given beside a configured listener. */
    bool flags_differ;  /* --console and --http_publish name different ports. */
};

/* The default time for the TLS handshake and the login of an MQTT device, which may be small and far away. */
enum { OPT_DEVICE_TIMEOUT_S = 15 };

struct opt_mqtt {
    struct opt_listener l;                /* first */
    int64_t ack_wait_ns, api_timeout_ns;  /* 0: the default */
    int64_t max_ack_pending, max_filters; /* the same */
    slice js_domain;
    int64_t stream_replicas;
    bool consumer_memory_storage;
    int64_t consumer_inactive_ns;
    int64_t max_queued_messages, max_queued_bytes, session_expiry_ns; /* 0: no limit */
    bool queues_give_way_to_all;
    bool ack_when_stream_full;
    struct opt_list confirmed_subjects;
    slice session_form; /* "queues", "consumers" or empty */
    bool reject_qos2_publish, downgrade_qos2_subscribe;
    int64_t version;        /* 5: clients of both versions; 3: only 3.1.1 */
    bool by_flag;           /* --mqtt */
    slice server_reference; /* where clients go when the server ends */
};

/* ---- leafnodes --------------------------------------------------------------------------------------------
 */

struct leaf_remote;
struct leaf_login;

struct opt_leafnodes {
    slice host; /* 0.0.0.0 */
    int port;   /* 0: nobody can connect; -1: any free one */
    struct leaf_login *logins;
    size_t login_count;
    bool blank_login;            /* The authorization block has an empty `user` or `password`. */
    slice account;               /* of who needs no login */
    double auth_timeout_s;       /* 0: the default */
    struct leaf_remote *remotes; /* to connect to */
    size_t remote_count;
    slice advertise;
    bool no_advertise, isolate;
    slice min_version;
    const struct opt_tls *tls; /* NULL: none */
    struct opt_compression compression;
    enum opt_write_timeout write_timeout;                     /* DEFAULT: the server's */
    bool user_list;                                           /* the logins are those of a list `users` */
    int64_t reconnect_ns, dial_timeout_ns, write_deadline_ns; /* 0: the defaults */
    int64_t ping_interval_ns, ping_max;                       /* 0: as for clients */
};

/* ---- gateway ----------------------------------------------------------------------------------------------
 */

struct gateway_remote;

struct opt_gateway {
    slice name; /* of this cluster; empty: no gateways */
    slice host; /* 0.0.0.0 */
    int port;   /* -1: any free one */
    slice user, password;
    double auth_timeout_s;     /* 0: the default */
    const struct opt_tls *tls; /* NULL: none */
    slice advertise;
    int64_t connect_retries;
    bool connect_backoff;
    struct gateway_remote *remotes; /* clusters to connect to */
    size_t remote_count;
    bool reject_unknown;
    int64_t ping_interval_ns, ping_max;   /* 0: as for clients */
    int64_t write_deadline_ns;            /* 0: the server's */
    enum opt_write_timeout write_timeout; /* DEFAULT: the server's */
};

/* ---- the whole --------------------------------------------------------------------------------------------
 */

/* A place in the file where midge is stricter than the Go server or an earlier release. */
struct opt_notice {
    slice text;
    struct opt_notice *next;
};

enum opt_port_kind {
    OPT_PORT_MQTT,
    OPT_PORT_WEBSOCKET,
    OPT_PORT_NATS,
    OPT_PORT_LEAF,
    OPT_PORT_ROUTE,
    OPT_PORT_GATEWAY,
    OPT_PORT_MONITORING,
};
const char *options_port_name(enum opt_port_kind);

struct options {
    struct arena *arena;
    struct opt_notice *notices; /* for -t, in the order in which they were found */
    slice config_file;          /* -c as given; empty: none */
    slice digest;               /* "sha256:" + 64 hex digits; empty without a file */
    /* The earliest expiry among the files of all TLS blocks, in seconds of Unix time; 0: there is none. */
    int64_t tls_not_after;
    /* Unix time: when the first certificate comes close to its expiry (base/problem.h), and that expiry. */
    int64_t tls_renew_by, tls_renewal_expiry;

    /* Sets of 1 << opt_port_kind. `unwritten_hosts`: the ports whose host is not configured. `private_ports`:
     * those of them that need no login, and so refuse peers with public addresses. `private_over_websocket`:
     * MQTT and leaf nodes, if they need no login, so that the WebSocket port must refuse such peers. */
    unsigned unwritten_hosts, private_ports, private_over_websocket;

    /* listener and identity */
    slice host;                       /* host, 0.0.0.0 */
    int port;                         /* 4222; -1: any free port; may be out of range, listening then fails */
    slice server_name;                /* empty: the server id */
    slice client_advertise;           /* host[:port] */
    struct opt_list tags;             /* server_tags: in small letters, each once */
    struct opt_pairs metadata;        /* server_metadata: sorted by key */
    struct opt_pairs default_domains; /* default_js_domain: of accounts, sorted by their names */
    struct opt_flag *flags;           /* feature_flags: as configured, sorted by name; ask options_feature */
    size_t flag_count;

    /* monitoring */
    slice http_host;                /* http, https; the client host */
    int http_port;                  /* 0: off; -1: any free port */
    int https_port;                 /* the same */
    slice http_base_path;           /* as configured */
    slice http_user, http_password; /* both or neither; the password may be a bcrypt hash */
    struct opt_list http_origins;   /* Web origins that may read a monitoring port on loopback. */
    bool http_local_only;           /* /clusterz does not query other servers */
    int64_t max_closed_clients;     /* 10000; that monitoring remembers */
    int prof_port;                  /* 0: off; -1: any free port */
    slice prof_host;                /* read it through options_prof_host */
    bool prof_tls;

    /* limits */
    int64_t max_connections;       /* 65536; 0 (0 or less in the file): all are refused, as in Go */
    int64_t max_connections_given; /* the same as the file has it, for the text of a reload */
    int64_t max_subscriptions;     /* a connection; 0: unlimited */
    int max_sub_tokens;            /* 0: unlimited */
    int32_t max_control_line;      /* 4096; below 0: as it stands in the file, and 4096 holds */
    int32_t max_connect_line;      /* 0: the default; read it through options_max_connect_line */
    int32_t max_payload;           /* 1 MiB; -1: unlimited */
    int64_t max_pending;           /* 64 MiB */
    int64_t max_traced_msg_len;    /* 0: unlimited */
    int64_t prof_block_rate;       /* no effect */

    /* Of failed attempts to connect to another server, every how manieth is an error in the log: of a first
     * connection (3600), and of one after it (1). Below 0 as above. */
    int64_t connect_reports, reconnect_reports;

    /* behaviour of connections */
    int64_t ping_interval_ns;  /* 2 minutes */
    int64_t ping_max;          /* 2 */
    int64_t write_deadline_ns; /* 10 s */
    enum opt_write_timeout write_timeout;
    bool no_header_support;
    bool no_sublist_cache; /* disable_sublist_cache */
    bool no_fast_producer_stall;
    struct rate_limit rate_limit; /* the default of users */
    bool allow_non_tls;
    bool proxy_protocol;
    struct opt_list proxy_senders; /* proxy_protocol_from; if empty, the private networks */
    int64_t lame_duck_duration_ns; /* 2 minutes */
    int64_t lame_duck_grace_ns;    /* lame_duck_grace_period, 10 s */

    /* TLS of clients; NULL: none */
    const struct opt_tls *tls;
    enum opt_ocsp_mode ocsp;
    slice ocsp_url; /* of the responder, instead of that in the certificate */
    bool has_ocsp_skew;
    int64_t ocsp_skew_s; /* allowed_clockskew */
    struct opt_ocsp_cache ocsp_cache;

    /* who may connect; users and accounts are in the form that accounts_new takes */
    slice user, password, token; /* single credentials */
    double auth_timeout_s;       /* 2, or the TLS timeout + 1 */
    bool auth_timeout_given;
    bool authorization;        /* there is an authorization block */
    bool blank_login;          /* its user, password or token stands there and is empty */
    struct user_config *users; /* of it and of all accounts; default permissions are filled in */
    size_t user_count;
    struct account_config *accounts; /* in the order of the file; never $G, $SYS only when configured */
    size_t account_count;
    const struct mapping_config *mappings; /* of $G, the account of who has none */
    size_t mapping_count;
    struct stamped_subjects stamped; /* of $G */
    bool proxy_required;             /* of the single credentials */
    struct opt_list proxies;         /* public nkeys of trusted proxies */
    slice no_auth_user;              /* name or nkey of one of users */
    slice system_account;            /* as configured; empty: $SYS is made */
    bool no_system_account;
    struct opt_list algorithms;           /* allowed_algorithms as written; none: all */
    unsigned refused_algorithms;          /* the algorithms (identity/jwt.h) not in allowed_algorithms */
    struct opt_operator operator;         /* or users bring tokens */
    const struct callout_config *callout; /* auth_callout; NULL: none */
    const struct oidc_config *oidc;       /* account/oidc/config.h; NULL: none */
    const struct permissions_config *default_permissions;
    slice safe_defaults; /* a release; empty: none */
    struct hardening hardening;
    struct opt_list
        dead_letter_subjects; /* pairs of an account and a pattern, which may be empty; none: all */

    struct opt_cluster cluster;
    struct opt_leafnodes leafnodes;
    struct opt_gateway gateway;
    struct opt_jetstream jetstream;
    struct opt_websocket websocket;
    struct opt_mqtt mqtt;

    bool busy_poll, busy_poll_given;

    /* log */
    bool debug, trace, trace_verbose, trace_headers;
    bool logtime; /* true */
    bool logtime_utc;
    bool log_json; /* log_format */
    slice log_file;
    int64_t log_size_limit; /* 0: no rotation */
    int64_t log_max_files;  /* log_max_num, 0: keep all */
    bool syslog;
    slice remote_syslog;

    /* files */
    slice pid_file;
    slice ports_file_dir;
};

/* Reads and checks. `flags` may hold a config file; src says where files and variables come from. Warnings
 * and errors go to the report (options_report.h). NULL when there were errors; a result with warnings is
 * complete. Cross-option checks are not made (options_check). Blocks on the disk. */
struct options *options_load(const struct flags *flags, const struct cfg_source *src,
                             struct options_report *report);
/* NULL is fine. */
void options_free(struct options *o);

/* Go's checks over several options, made at start and at reload but not by -t: NULL, or the text (which lives
 * as long as the options) of the first that fails. */
const char *options_check(const struct options *o);

/* What is allowed but hardly meant, for the log and -t: the texts from i = 0 on, then NULL. */
const char *options_advice(const struct options *o, size_t i);
/* Returns in the same way what else could be hardened. Only --advice prints it. */
const char *options_hints(const struct options *o, size_t i);
/* Returns the path of the i-th key that `safe_defaults` sets, or NULL after the last one. `on` is false if
 * the file overrides that key. */
const char *options_safe_default(const struct options *o, size_t i, bool *on);
/* Returns the latest value of `safe_defaults`, or NULL if the options have it. */
const char *options_newer_safe_defaults(const struct options *o);

/* Returns the host on which the profiling port listens. A NUL byte follows the text. */
slice options_prof_host(const struct options *o);
/* Returns whether the TLS block `own` (or NULL) requires a client certificate or a pinned key that the
 * WebSocket port does not require. */
bool options_websocket_skips_client_certs(const struct options *o, const struct opt_tls *own);
/* Returns whether the WebSocket port admits a peer whose certificate this block, which may be NULL, refuses.
 */
bool options_websocket_tls_is_weaker(const struct options *o, const struct opt_tls *own);
/* Returns whether the option guard_websocket refuses NATS clients (or with `for_leaf`, leaf nodes) on the
 * WebSocket port. It refuses them if they would need no login there, while MQTT clients need one. */
bool options_websocket_admits_only_mqtt(const struct options *o, bool for_leaf);
/* Returns whether dead_letter_subjects allows the account this subject. */
bool options_allow_dead_letter(const struct options *, slice account, slice subject);

/* client_advertise taken apart: "host", "host:port" or "[v6]:port"; port 0, -1 or none is default_port. The
 * host points into the options. NULL, or what Go says is wrong with it, in the arena of the options. */
const char *options_advertise(const struct options *o, int default_port, slice *host, int64_t *port);

/* Is the feature on, by its flag or by default? */
bool options_feature(const struct options *o, enum opt_feature f);
const char *options_feature_name(enum opt_feature f);
struct codec_json_writer;
/* The members `tags` and `metadata`, if there are any, and `feature_flags`. */
void options_put_labels(const struct options *o, struct codec_json_writer *w);
/* The configured flags that are known, with what was chosen, or those that are not; empty: none. In the
 * arena. */
slice options_features_text(const struct options *o, bool known, struct arena *arena);

/* True when clients must authenticate. */
bool options_auth_required(const struct options *o);
/* True when a configured password or token is not a bcrypt hash. */
bool options_plaintext_passwords(const struct options *o);

/* Returns the name of the system account, also where the configuration names none. */
static inline slice options_system_account(const struct options *o)
{
    return o->system_account.len > 0 ? o->system_account : SLICE_LIT(OPTIONS_SYSTEM_ACCOUNT);
}

#endif
