/* principal.h: the result of a login, as a connection keeps it.
 *
 * NATS, WebSocket and MQTT clients and leaf connections each own one principal. It holds the account, the
 * permissions, the limits and the expiry, and decides what a change of the accounts means for the connection.
 * A new way into the server gets every guard by owning a principal, and a new guard belongs here.
 *
 * Owner: the connection's loop. Loops that deliver to the connection read `perms` and write `replies` under
 * the lock of its outbox, which is therefore passed to the functions that touch them. A struct of zeroes is a
 * principal without an account. */
#ifndef ACCOUNT_PRINCIPAL_H
#define ACCOUNT_PRINCIPAL_H

#include "account/login.h"
#include "net/conn.h"

struct principal {
    /* The account that the connection is bound to (account_bind), or NULL before the login and after
     * unbinding. */
    struct account *account;
    struct permissions *perms; /* a reference; NULL: everything is allowed */
    struct permissions_cache *publish_cache;
    struct reply_memo *reply_memo;      /* caches checks of reply subjects (delivery/targets.h), or NULL */
    struct permissions_replies replies; /* the reply subjects that the user may respond to or forward */
    struct principal_login *login;      /* private; NULL: it logged in without a JWT */
    struct rate_gate *rate;             /* NULL: no rate limit applies */
    uint64_t judged_by;                 /* the generation of the accounts that it was last checked against */
    uint32_t max_payload;               /* bytes; UINT32_MAX: no limit */
    /* The number of acks that may bypass the rate limits. The outbox lock guards this field and `limited`. */
    uint32_t free_acks;
    bool limited;                /* True if `rate` is set. */
    bool checks_deliveries;      /* A client's principal_must_check_deliveries, under the outbox lock. */
    bool denies_reading;         /* caches permissions_have_subscribe_deny(perms); same lock as `perms` */
    atomic_uint withheld_logged; /* delivery/withheld.h */
    uint32_t max_subs;           /* The subscription limit. 0 means no limit, unless `no_subs` is set. */
    bool has_second_password;    /* The login matched the second entry of the user's `password` list. */
    bool no_subs;                /* The user's or the account's JWT allows no subscription at all. */
};

/* ---- permissions ---- */

/* Replaces the permissions, taking the reference, and forgets the replies that the old ones had opened. */
void principal_set_permissions(struct principal *p, struct outbox *o, struct permissions *perms);

/* [online] Returns whether grants_withhold_delivery applies to a user of the account with these permissions,
 * which may be NULL. Nothing shows that a user with plain lists has lost its last grant, perhaps with another
 * token or on another server. So it applies to all users of an account that has had grants, which this
 * function also records. */
bool principal_must_check_deliveries(struct account *a, const struct permissions *perms);

/* Returns whether allow_responses lets the connection publish to this subject now. With `count` a true result
 * uses up one response. `now` is monotonic. */
bool principal_may_respond(struct principal *p, struct outbox *o, slice subject, int64_t now, bool count);

/* Calls permissions_may_forward_reply under the connection's lock. The principal must have permissions. */
bool principal_may_forward_reply_subject(struct principal *p, struct outbox *o, slice reply, int64_t now,
                                         bool count);

/* A delivery may be answered by a progress report and an ack. */
enum { PRINCIPAL_ACKS_PER_DELIVERY = 2, PRINCIPAL_FREE_ACKS_MAX = 1 << 20, PRINCIPAL_ACK_BYTES = 256 };

/* [any loop, under the outbox lock] Records the reply subject of a message delivered to the connection. */
static inline void principal_note_reply(struct principal *p, slice reply, int64_t now)
{
    if (reply.len == 0)
        return;
    if (p->limited && p->free_acks < PRINCIPAL_FREE_ACKS_MAX && slice_starts(reply, SLICE_LIT("$JS.ACK.")))
        p->free_acks += PRINCIPAL_ACKS_PER_DELIVERY;
    if (p->perms != NULL && (reply.ptr[0] == '_' || permissions_tracks_replies(p->perms)))
        permissions_note_reply(p->perms, &p->replies, reply, now);
}

/* ---- limits ---- */

/* Sets the limits to the smallest of the server's, the account's and the JWT's. The server's are -1 bytes and
 * 0 subscriptions when it has none. */
void principal_set_limits(struct principal *p, int64_t server_payload, uint32_t server_subs);

/* Returns whether a connection with `count` subscriptions may not add another. */
static inline bool principal_is_full(const struct principal *p, size_t count)
{
    return p->no_subs || (p->max_subs > 0 && count >= p->max_subs);
}

/* ---- rate limits ---- */

/* A user of the configuration. An empty name makes the connection a user of its own. */
struct principal_user {
    slice name;
    struct rate_limit rate;
};

/* [online] Sets the rate limits of a principal that has an account. If they change, a paused connection
 * resumes. `user` is ignored after a JWT login, and is NULL for an anonymous user. */
void principal_set_rate(struct principal *p, struct net_conn *c, const struct accounts *t,
                        const struct principal_user *user);
/* Removes the rate limits. Call it before the principal leaves its account. */
void principal_end_rate(struct principal *p);

/* For a principal with `rate`: returns whether it may publish a message of `size` bytes now. If not, the
 * connection is paused, and the caller must leave the message unread and ask again when it is offered next.
 */
bool principal_within_rate(struct principal *p, struct net_conn *c, uint32_t size);
/* For a principal with `rate`: returns whether the message is an ack or a flow control reply for which an
 * earlier delivery has paid, and counts it. It then passes without principal_within_rate, because a timer
 * waits for it. */
bool principal_take_free_ack(struct principal *p, struct outbox *o, slice subject, slice reply,
                             uint32_t size);
/* For a held connection that is to be closed. If its peer has closed already, lets the remaining input pass
 * on credit and returns true: the connection then ends by itself, after that input or when the credit is
 * spent. */
bool principal_finish_input(struct principal *p, struct net_conn *c);

/* ---- the JWT and its expiry ---- */

/* Called when the login expires. `account` is true if the account's JWT has expired, and false for the
 * user's. */
typedef void (*principal_expired_fn)(void *ctx, bool account);

/* Replaces the principal's login, takes ownership of the new one, and calls `expired` on the loop when it
 * expires. In the last second before that, rate limits no longer delay input. If `login` has neither a user
 * JWT nor an OIDC rule, the call only ends the previous login. */
void principal_begin_login(struct principal *p, struct net_conn *c, struct env *env, struct login *login,
                           principal_expired_fn expired, void *ctx);
void principal_end_login(struct principal *p, struct net_loop *loop);
/* Returns the login, or NULL if the connection logged in without a JWT. */
const struct login *principal_login(const struct principal *p);
/* Returns the login, or NULL if the connection logged in without an OIDC token. An OIDC user is an ordinary
 * user, except that its login expires. */
const struct login *principal_oidc_login(const struct principal *p);

/* ---- after a reload, a JWT update or a revocation ---- */

enum principal_review {
    PRINCIPAL_CURRENT,      /* it has been checked against this table already */
    PRINCIPAL_STAYS,        /* its login holds; its account's limits and imports may have changed */
    PRINCIPAL_AUTHENTICATE, /* run the authentication again, with principal_login in operator mode */
    PRINCIPAL_GONE,         /* its user, its account or its auth callout service has gone: close it */
};

/* The identity that the connection presented at its login. */
struct principal_claim {
    slice user, nkey;  /* both empty: it named no user of the table */
    const char *proxy; /* the trusted proxy that it came through; NULL or empty: none */
};

/* [online] Decides what the table means for the connection. Updates `judged_by` when it stays. */
enum principal_review principal_review(struct principal *p, const struct accounts *t,
                                       const struct principal_claim *claim);

#endif
