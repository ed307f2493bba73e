/* claims_private.h: the state of claims.h. Private to this directory.
 *
 *    claims.c         receives requests and sends replies, on the first loop
 *    claims_update.c  executes a request, in a job
 *    claims_lookup.c  fetches JWTs from other servers or an account server */
#ifndef SERVER_CLAIMS_PRIVATE_H
#define SERVER_CLAIMS_PRIVATE_H

#include "server/operator/claims.h"
#include "server/operator/jwt_account_set_private.h"

/* The kind of a message, and the tag of the subscription that receives it. */
enum claims_tag {
    CLAIMS_UPDATE,     /* for the account in the subject */
    CLAIMS_UPDATE_ANY, /* for any account */
    CLAIMS_DELETE,
    CLAIMS_LIST,
    CLAIMS_LOOKUP,
    CLAIMS_PACK,
    CLAIMS_REPLY, /* a reply to a request of this server */
    CLAIMS_SUBS,
};
enum { CLAIMS_INBOX_MAX = 48 };

struct claims {
    struct internal_sub box; /* first */
    struct jwt_account_source source;
    struct client_host *host;
    struct server_info *info;
    struct jwt_accounts *jwt_accounts;
    struct net_loop *loop;
    struct delivery *delivery;
    struct account *account; /* the system account, a reference; NULL: not started */
    struct sub *subs[CLAIMS_SUBS + 1];
    struct opt_resolver resolver; /* a copy of only the kind and the durations */
    bool running;                 /* in operator mode, between claims_start and claims_stop */
    struct net_task reload;
    _Atomic bool reload_posted;
    struct net_timer sync, expiry;
    struct claims_lookup *lookups;
    /* Requests to an account server, by account_load_request.background: how many are in flight, and which
     * wait. */
    struct claims_queue {
        unsigned fetching;
        struct account_load_request *first, **last;
    } queues[2];
    uint64_t next_lookup;
    char inbox[CLAIMS_INBOX_MAX]; /* "$SYS._INBOX.XXXXXXXX." */
};

/* A request that a job executes. It frees itself after the first loop has sent the reply. */
struct claims_call {
    struct jwt_account_task task; /* first */
    struct claims *claims;
    enum claims_tag tag;
    enum opt_resolver_kind resolver; /* the kind for which the JWT was requested */
    slice account, data, reply;      /* in `bytes` */
    /* The result is either a status, if this flag is set, with an error if the request failed ... */
    bool told;
    char about[CODEC_NKEY_PUBLIC + 1];
    char message[256], error[JWT_ERROR_MAX];
    /* ... or a list of texts, each preceded by its length. */
    struct codec_out texts;
    struct account_load_request *wish; /* the load request that waits for this JWT, or NULL */
    uint8_t bytes[];
};

/* Returns a call with copies of the slices, for jwt_accounts_submit, or NULL on allocation failure. If it is
 * not accepted there, the caller frees it. */
struct claims_call *claims_call_new(struct claims *c, enum claims_tag tag, slice account, slice data,
                                    slice reply);
/* [job] Executes the claims_call that begins with `task`. */
void claims_run(struct jwt_account_task *task, struct jwt_account_work *w);
/* [job] Appends a text to the result. */
void claims_put_text(struct claims_call *call, slice text);

/* [first loop, like the rest] Publishes in the system account. *taken, unless NULL, gets the number of
 * receivers. */
void claims_send(struct claims *c, slice subject, slice reply, slice data, uint32_t *taken);
/* The jwt_account_source callback that requests an account's JWT from other servers. */
void claims_look_up(struct jwt_account_source *s, struct account_load_request *w);
/* The jwt_account_source callback that fetches it from an account server. */
void claims_fetch(struct jwt_account_source *s, struct account_load_request *w);
/* Handles the reply to a lookup, or the JWTs that another full resolver sends to synchronize. */
void claims_on_reply(struct claims *c, const struct internal_msg *l);
/* Fails all lookups, and the fetches that have not started. */
void claims_drop_lookups(struct claims *c);

#endif
