/* client_view.h: what monitoring shows of a connection: a copy that outlives it.
 *
 * The connection's loop makes a view; from then on any thread may read it. It is counted, since a closed
 * connection's view stands in the ring (closed.h) and in answers at the same time. Nothing secret is in it:
 * a token is shown as "[REDACTED]", and passwords and signatures are left out.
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
    char spki[65], whole[65]; /* SHA-256 of its key and of all of it, in hex */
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
    int64_t stop;               /* the same; 0: it is open */
    enum close_reason reason;
    slice left;                /* of a leaf node: the reason in words */
    int64_t uptime, idle, rtt; /* ns; rtt 0: not measured */
    uint16_t port;
    enum client_kind kind;
    bool tls_first;
    bool leaf;        /* a leaf node or hub, made by the fabric or who looks at it: it has no `kind` */
    uint64_t pending; /* bytes */
    uint64_t in_msgs, in_bytes, out_msgs, out_bytes, stalls;
    struct rate_view rate;
    uint64_t sub_count;
    slice ip, name, mqtt_client, lang, version, tls_version, tls_cipher, user, account;
    slice jwt, issuer_key, account_tag; /* operator mode; account_tag: its name else */
    slice oidc_issuer;                  /* empty: no OIDC token has admitted it */
    size_t oidc_rule;                   /* that has decided, from 1 */
    int64_t oidc_expires;               /* Unix seconds */
    slice tags;                         /* of its JWT, as a JSON array; empty: none */
    slice proxy;                        /* key of the trusted proxy that it came through */
    struct client_sub_block *subs;      /* what was copied of them */
    struct client_cert_view *cert;      /* client_view_add_cert; NULL: none */
    uint8_t strings[];
};

/* [the client's loop] Without subscriptions. One reference is the caller's; NULL when out of memory. */
struct client_view *client_view_new(const struct client *c);

/* [the client's loop] Copy CLIENT_VIEW_SUBS more of its subscriptions. *at is 0 at first; when subscriptions
 * come or go between the calls, some may be missed or seen twice. false: there are no more, or no memory. */
bool client_view_add_subs(struct client_view *v, const struct client *c, size_t *at);

/* [the client's loop] Adds the certificates that the client has sent. */
void client_view_add_cert(struct client_view *v, const struct client *c);

struct client_view *client_view_ref(struct client_view *v);
void client_view_drop(struct client_view *v); /* NULL is allowed */

/* [loop] The client that this connection is, if it is one and not closing; else NULL. */
struct client *client_of_conn(struct net_conn *conn);
/* [the client's loop] What the search for connections compares, without a copy. */
struct client_key {
    uint64_t cid;
    const struct account *account; /* NULL: none yet */
    slice user;                    /* "" when it named nobody; good for this turn */
    slice mqtt_client;             /* its client id, when it speaks MQTT */
};
void client_key(const struct client *c, struct client_key *key);
/* [the client's loop] The numbers of a view alone; its strings stay as they are. */
void client_view_numbers(struct client_view *v, const struct client *c);
/* [the client's loop] Has it a subscription that has a literal in common with the pattern? */
bool client_overlaps(const struct client *c, slice pattern);
/* [any, while the subscription is listed] Look at one; its strings stay where they are. Returns the cid of
 * the client behind it; 0: there is none. */
uint64_t client_sub_look(const struct sub *sub, struct client_sub_view *v);

#endif
