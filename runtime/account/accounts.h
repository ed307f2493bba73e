/* accounts.h: the table of accounts and users, replaced as a whole at reload.
 *
 * A `struct accounts` never changes after accounts_new. The current one is published in a `struct
 * accounts_ref`; a reader that is online in its epoch loads it and may use it until epoch_leave. What a
 * connection keeps longer (its account, its permissions) it holds by reference: see auth.h. */
#ifndef ACCOUNT_ACCOUNTS_H
#define ACCOUNT_ACCOUNTS_H

#include "account/account.h"
#include "account/permissions.h"
#include "account/proxies.h"
#include "account/share.h"
#include "identity/trust.h"

/* Kinds of connection that a user may come over. */
enum account_conn_type {
    ACCOUNT_CONN_STANDARD = 1 << 0,
    ACCOUNT_CONN_WEBSOCKET = 1 << 1,
    ACCOUNT_CONN_LEAFNODE = 1 << 2,
    ACCOUNT_CONN_LEAFNODE_WS = 1 << 3,
    ACCOUNT_CONN_MQTT = 1 << 4,
    ACCOUNT_CONN_MQTT_WS = 1 << 5,
    ACCOUNT_CONN_IN_PROCESS = 1 << 6,
};

/* ---- from configuration; slices are copied ---- */

/* What an account may have of JetStream; -1: no limit. */
struct account_jetstream {
    bool enabled;
    int64_t max_memory, max_storage; /* bytes */
    int64_t max_streams, max_consumers, max_ack_pending;
    int64_t memory_max_stream_bytes, storage_max_stream_bytes;
    bool max_bytes_required;
    bool owner_traffic; /* replicas talk in this account instead of the system account */
    /* The token has limits for each number of replicas ("R1", "R3"), and the numbers above are those of R1.
     * Lives as long as the account's claims; NULL: they hold for all. */
    const struct claim_account_limits *tiered;
};
#define ACCOUNT_JETSTREAM_UNLIMITED \
    ((struct account_jetstream){false, -1, -1, -1, -1, -1, -1, -1, false, false, NULL})

struct account_config {
    slice name; /* not $G */
    slice nkey; /* may be empty */
    struct account_limits limits;
    struct rate_limit rate; /* in operator mode the tags of `claims` hold it */
    struct account_jetstream jetstream;
    const struct export_config *exports;
    size_t export_count;
    const struct import_config *imports;
    size_t import_count;
    const struct mapping_config *mappings;
    size_t mapping_count;
    struct stamped_subjects stamped;
    slice trace_dest;   /* for messages with W3C trace headers; may be empty */
    int trace_sampling; /* percent of them */
    struct jwt *claims; /* operator mode: that describe it; the table takes a reference */
    /* The permissions of OIDC and auth callout users that have none of their own, or NULL. */
    const struct permissions_config *default_permissions;
};

struct user_config {
    slice user;                                   /* either this ... */
    slice nkey;                                   /* ... or this */
    slice password;                               /* plain or bcrypt */
    slice second_password;                        /* a second valid password, or empty */
    slice account;                                /* a configured one; empty: $G */
    const struct permissions_config *permissions; /* NULL: everything allowed. Equal pointers are shared */
    unsigned connection_types;                    /* ACCOUNT_CONN_*; 0: all */
    bool proxy_required;                          /* only through a trusted proxy */
    struct rate_limit rate;
};

struct oidc_config; /* oidc/config.h */

struct accounts_config {
    const struct account_config *accounts;
    size_t account_count;
    const struct mapping_config *mappings; /* of $G */
    size_t mapping_count;
    struct stamped_subjects stamped; /* of $G */
    slice cluster;                   /* that this server is in, for mappings; may be empty */
    bool jetstream_elsewhere; /* other servers of the cluster have it: requests go there by the system account
                               */
    const struct user_config *users;
    size_t user_count;
    slice user, password, token; /* the single forms; exclude `users` */
    bool proxy_required;         /* of the single forms */
    const slice *proxies;        /* public nkeys of trusted proxies */
    size_t proxy_count;
    unsigned refused;     /* the set of algorithms (identity/jwt.h) that logins may not use */
    slice no_auth_user;   /* name or nkey of one of the users */
    slice system_account; /* empty: $SYS, made when not configured */
    bool no_system_account;
    struct rate_limit default_rate; /* of each user that has no limit, in an account that has none */
    bool authorization_block;       /* the file has one: anonymous access is not kept up (22.3) */
    unsigned tls_map_types;         /* ACCOUNT_CONN_* of the listeners that have verify_and_map */
    /* Operator mode: users bring tokens, and what accounts give each other in vain is left out. NULL: none.
     * The table takes a reference. */
    struct trust *trust;
    const struct callout_config *callout;                 /* a service decides who comes in; NULL: none */
    const struct permissions_config *default_permissions; /* for callout users in $G; may be NULL */
    const struct oidc_config *oidc;            /* must live while the table is current; NULL: none */
    void (*note)(void *ctx, const char *text); /* told what is left out; may be NULL */
    void *note_ctx;

    /* How the process makes accounts. */
    unsigned slots;                            /* loops and others that match: see sublist.h */
    void (*random)(void *ctx, void *, size_t); /* hash seeds, the name of the hidden user */
    void *random_ctx;
    uint64_t *last_id; /* of the accounts ever made; counts on */
};

/* ---- the table ---- */

struct user {
    slice name; /* of the user, or the public nkey */
    slice password, second_password;
    bool is_nkey;
    bool bcrypt;               /* the password is a hash */
    unsigned connection_types; /* not 0: all are spelled out */
    bool cert_only; /* no password, and a mapping listener serves it: elsewhere it may not log in (7.4) */
    bool proxy_required;
    struct rate_limit rate;
    struct account *account;
    struct permissions *permissions; /* may be NULL */
};

struct accounts;
struct callout_config; /* callout.h */

/* Is the configured password or token a bcrypt hash? (`$2a$`, b, x or y, two digits and `$`) */
bool accounts_is_bcrypt(slice password);

/* Makes a table; accounts that `old` (may be NULL) has under the same name are taken over, with their new
 * limits only set by accounts_publish. NULL on failure with the reason in err (the Go server's text where it
 * has one). `r` is the caller's epoch record. */
struct accounts *accounts_new(const struct accounts_config *cfg, struct accounts *old, struct epoch_reader *r,
                              char *err, size_t err_size);

/* Of a table that was never published. */
void accounts_free(struct accounts *t, struct epoch_reader *r);

struct account_loader; /* loader.h */

struct accounts_ref {
    _Atomic(struct accounts *) now;
    struct account_loader *loader; /* loads accounts that the table lacks; NULL: nothing does */
};

/* Publishes `t` (NULL at the end of the process). The table before it, or NULL, is the caller's now, for
 * accounts_retire: readers may still look into it. One thread at a time. */
struct accounts *accounts_swap(struct accounts_ref *ref, struct accounts *t);

/* [any] Free a table that was published and is no more when its readers have gone. */
void accounts_retire(struct accounts *old, struct epoch_reader *r);

/* Both at once. */
void accounts_publish(struct accounts_ref *ref, struct accounts *t, struct epoch_reader *r);

/* [any, online] */
static inline struct accounts *accounts_now(const struct accounts_ref *ref)
{
    return atomic_load_explicit(&ref->now, memory_order_acquire);
}

/* Which table it is: grows with each. */
uint64_t accounts_generation(const struct accounts *t);

/* NULL when there is none. */
struct account *accounts_find(const struct accounts *t, slice name);
/* Returns the name of the account that this part of a subject stands for (base/name_escape.h). The result is
 * `text`, or lies in `room`. */
slice accounts_name_in_subject(const struct accounts *t, slice text, struct codec_out *room);
struct account *accounts_global(const struct accounts *t);
struct account *accounts_system(const struct accounts *t); /* NULL with no_system_account */

/* What the accounts give each other; its shares are in the order of accounts_at. */
const struct sharing *accounts_sharing(const struct accounts *t);

/* The i-th account, in the order of the file, $G first; NULL behind the last. */
struct account *accounts_at(const struct accounts *t, size_t i);
/* What it may have of JetStream. */
const struct account_jetstream *accounts_jetstream(const struct accounts *t, size_t i);
/* The same by its name; NULL: there is none. */
const struct account_jetstream *accounts_jetstream_of(const struct accounts *t, slice name);

/* Returns the rate limit that the configuration or its JWT gives the account. */
struct rate_limit accounts_rate_of(const struct accounts *t, slice name);
const struct rate_limit *accounts_default_rate(const struct accounts *t);

/* Operator mode, or NULL: whom the table trusts, and the claims of an account. */
struct trust *accounts_trust(const struct accounts *t);
struct jwt *accounts_claims(const struct accounts *t, slice account);

/* The configured one, or NULL. */
const struct callout_config *accounts_callout(const struct accounts *t);
/* Returns the permissions of a user of the configured auth callout whose JWT has none, in an account of the
 * table. The table owns them. NULL allows everything. */
struct permissions *accounts_callout_default_perms(const struct accounts *t, const struct account *a);
/* The configured OIDC issuers, or NULL. They are valid until epoch_leave, if `t` came from accounts_now. */
const struct oidc_config *accounts_oidc(const struct accounts *t);
/* The name that people gave an account, for the log and monitoring: else its own. */
slice accounts_tag(const struct accounts *t, const struct account *a);

/* A user by name or nkey. */
const struct user *accounts_user(const struct accounts *t, slice name, bool nkey);

/* The i-th user, in the order of the file; NULL behind the last. */
const struct user *accounts_user_at(const struct accounts *t, size_t i);

/* Whom connections without credentials become; NULL when there is no such user. */
const struct user *accounts_no_auth(const struct accounts *t);

/* Returns whether the name is that of the hidden user, whom anonymous clients become. */
bool accounts_is_hidden_user(const struct accounts *t, slice name);

/* The single forms; empty when not configured. */
struct accounts_single {
    slice user, password, token;
    bool proxy_required;
};
const struct accounts_single *accounts_single(const struct accounts *t);

/* After a reload: has a connection to go without a word (close reason "Client Closed")? So when the user or
 * nkey that its CONNECT named (or that no_auth_user gave it; both empty: it named none) is not in the table,
 * or in another account than the connection. Otherwise its authentication is run again (accounts-auth,
 * section 29). */
bool accounts_moved(const struct accounts *t, slice user, slice nkey, const struct account *bound);
/* The connection came through this proxy (NULL or empty: none), which is not trusted any more. Its
 * authentication says so, wherever its user is now. */
bool accounts_distrusts(const struct accounts *t, const char *proxy);
bool accounts_allow_algorithms(const struct accounts *t, unsigned algorithms);
bool accounts_has_callout_service(const struct accounts *t, const struct account *a);

bool accounts_has_users(const struct accounts *t);
bool accounts_has_nkeys(const struct accounts *t);

/* Must clients authenticate? (The auth timer runs, a first verb but CONNECT is refused.) */
bool accounts_auth_required(const struct accounts *t);

/* What INFO says: false with a no_auth_user from configuration. */
bool accounts_info_auth_required(const struct accounts *t);

/* Never NULL. */
struct proxies *accounts_proxies(const struct accounts *t);

/* Does INFO carry a nonce? */
bool accounts_nonce_required(const struct accounts *t);

/* "Plaintext passwords detected, use nkeys or bcrypt" is due at start. */
bool accounts_has_plaintext(const struct accounts *t);

#endif
