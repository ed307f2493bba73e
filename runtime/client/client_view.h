/* client_view.h: a snapshot of a connection for monitoring, which can outlive the connection.
 *
 * The connection's loop makes a view; from then on any thread may read it. It is reference-counted, because a
 * closed connection's view can be in the ring (closed.h) and in monitoring replies at the same time. It
 * contains no secrets: a token is shown as "[REDACTED]", and passwords and signatures are left out.
 *
 * Subscriptions come in blocks, so that a connection with a million of them is copied in many turns. Facts:
 * docs/spec/monitoring-events.md 7.3 and 7.5. */
#ifndef CLIENT_CLIENT_VIEW_H
#define CLIENT_CLIENT_VIEW_H

#include "client/client.h"

#define CLIENT_VIEW_SUBS 1024 /* subscriptions of one block */

/* A certificate that a client has sent. */
struct client_cert_view {
    struct client_cert_view *next;
    char spki[65], whole[65]; /* The SHA-256 of the public key and of the whole certificate, in hex. */
    size_t subject_len;
    char subject[];
};

struct client_sub_view {
    slice subject, queue, sid;
    uint64_t delivered;
    uint32_t max; /* 0: none */
};

struct client_sub_block {
    struct client_sub_block *next;
    size_t count;
    struct client_sub_view subs[];
};

struct client_view {
    atomic_uint refs;
    uint64_t cid;
    int64_t start, last_active; /* ns of Unix time */
    int64_t stop;               /* ns of Unix time; 0 while the connection is open. */
    enum close_reason reason;
    slice left;                /* For a leaf connection, the close reason as text. */
    int64_t uptime, idle, rtt; /* ns; rtt 0: not measured */
    uint16_t port;
    enum client_kind kind;
    bool tls_first;
    /* The view is of a leaf connection, to a leaf node or a hub. `kind` does not apply then. */
    bool leaf;
    uint64_t pending; /* bytes */
    uint64_t in_msgs, in_bytes, out_msgs, out_bytes, stalls;
    struct rate_view rate;
    uint64_t sub_count;
    slice ip, name, mqtt_client, lang, version, tls_version, tls_cipher, user, account;
    /* Set in operator mode. Otherwise account_tag is the account's name. */
    slice jwt, issuer_key, account_tag;
    slice oidc_issuer;             /* The issuer of the OIDC token that admitted the client, or empty. */
    size_t oidc_rule;              /* The number, from 1, of the OIDC rule that admitted the client. */
    int64_t oidc_expires;          /* Unix seconds */
    slice tags;                    /* The tags of the user JWT as a JSON array, or empty. */
    slice proxy;                   /* key of the trusted proxy that it came through */
    struct client_sub_block *subs; /* The subscriptions that have been copied so far. */
    /* The client's certificate chain, after client_view_add_cert has added it, or NULL. */
    struct client_cert_view *cert;
    uint8_t strings[];
};

/* [the client's loop] Returns a view without subscriptions. The caller owns one reference. */
struct client_view *client_view_new(const struct client *c);

/* [the client's loop] Copies up to CLIENT_VIEW_SUBS more subscriptions into the view. The cursor *at starts
 * at 0. If subscriptions change between calls, some may be missed or copied twice. Returns false if there are
 * no more, and on allocation failure. */
bool client_view_add_subs(struct client_view *v, const struct client *c, size_t *at);

/* [the client's loop] Adds the certificates that the client has sent. */
void client_view_add_cert(struct client_view *v, const struct client *c);

struct client_view *client_view_ref(struct client_view *v);
void client_view_drop(struct client_view *v); /* NULL is allowed */

/* [loop] The client that this connection is, if it is one and not closing; else NULL. */
struct client *client_of_conn(struct net_conn *conn);
/* [the client's loop] The fields by which a search filters connections. Nothing is copied. */
struct client_key {
    uint64_t cid;
    const struct account *account; /* NULL: none yet */
    slice user;                    /* Empty if the client named no user. Valid for this turn. */
    slice mqtt_client;             /* its client id, when it speaks MQTT */
};
void client_key(const struct client *c, struct client_key *key);
/* [the client's loop] Updates the view's numeric fields, and leaves its strings unchanged. */
void client_view_update_counters(struct client_view *v, const struct client *c);
/* [the client's loop] Returns whether any subscription of the client overlaps the pattern. */
bool client_overlaps(const struct client *c, slice pattern);
/* [any, while the subscription is listed] Fills in the view of one subscription, without copying its strings.
 * Returns the cid of the client that owns it, or 0 if it is not a client's. */
uint64_t client_sub_view_fill(const struct sub *sub, struct client_sub_view *v);

#endif
