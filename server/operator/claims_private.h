/* claims_private.h: the state of claims.h. Private to this directory.
 *
 *    claims.c         receives requests and sends replies, on the first loop
 *    claims_update.c  executes a request, in a pool job
 *    claims_lookup.c  fetches JWTs from other servers or an account server
 *    claims_refresh.c requests the updates and deletions that a cache has missed */
#ifndef SERVER_CLAIMS_PRIVATE_H
#define SERVER_CLAIMS_PRIVATE_H

#include "base/names.h"
#include "base/table.h"
#include "server/operator/account_searches_private.h"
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
};
enum { CLAIMS_SUBS = 8, CLAIMS_INBOX_MAX = 48 };

#define CLAIMS_PACK_SUBJECT "$SYS.REQ.CLAIMS.PACK"
#define CLAIMS_PACK_QUEUE   "responder"
#define CLAIMS_PACK_INBOX   "PACK" /* The last token of the reply subject of a PACK request. */
/* With this payload, a lookup of a deleted account gets the reply "-<account>|<JWT of the delete request>".
 * The Go server ignores the payload. */
#define CLAIMS_WANTS_DELETION "-"

struct claims {
    struct internal_sub box; /* Must be the first member. */
    struct account_source source;
    struct client_host *host;
    struct server_info *info;
    struct jwt_accounts *jwt_accounts;
    struct net_loop *loop;
    struct delivery *delivery;
    struct account *account; /* the system account, a reference; NULL: not started */
    struct sub *subs[CLAIMS_SUBS];
    struct opt_resolver resolver; /* a copy of only the kind and the durations */
    bool running;                 /* in operator mode, between claims_start and claims_stop */
    struct net_task reload, catch_up;
    _Atomic bool reload_posted, catch_up_posted;
    int64_t
        sync_retry; /* after a server has joined: the growing pause between synchronizations; otherwise 0 */
    struct net_timer sync, expiry, refresh;
    int64_t refresh_retry; /* The delay before a refresh request that no server has received is repeated. */
    enum {
        CONTACT_NONE,
        CONTACT_SERVER,
        CONTACT_RESOLVER,
        CONTACT_WARNED
    } contact;                        /* see warn_of_isolation */
    size_t refreshed;                 /* accounts that the current round has requested */
    struct table lookups;             /* of struct claims_lookup, by account */
    struct account_search *unfetched; /* The searches that wait for their turn to query the account server. */
    unsigned fetching[NEEDS];         /* requests in flight */
    char inbox[CLAIMS_INBOX_MAX];     /* "$SYS._INBOX.XXXXXXXX." */
};

/* A request that a job executes. It frees itself after the first loop has sent the reply. */
struct claims_call {
    struct jwt_account_task task; /* Must be the first member. */
    struct claims *claims;
    enum claims_tag tag;
    enum opt_resolver_kind resolver; /* the kind for which the JWT was requested */
    slice account, data, reply;      /* in `bytes` */
    /* The result is a status, in `about`, `message` and `error`. `error` is empty on success. */
    bool told;
    char about[NKEY_ID_MAX + 1];
    char message[256], error[JWT_ERROR_MAX];
    /* The result if `told` is false: a list of texts, each preceded by its length. */
    struct codec_out texts;
    struct account_search *search; /* the search that waits for this JWT, or NULL */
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
/* Returns whether the module runs with a system account and a full or cache resolver. */
bool claims_has_directory(const struct claims *c);
/* Requests an account's JWT from other servers, and returns the number of receivers. */
uint32_t claims_request_jwt(struct claims *c, slice account);
/* The account_source callback that searches on other servers. */
void claims_look_up(struct account_source *s, struct account_search *q);
/* The account_source callback that fetches from an account server. */
void claims_fetch(struct account_source *s, struct account_search *q);
/* Starts the waiting fetches for which there is capacity. */
void claims_start_fetches(struct account_source *s);
/* Schedules the first round of claims_refresh.c, which then repeats itself on the timer `refresh`. */
void claims_refresh_soon(struct claims *c);
/* Handles the reply to a lookup, or the JWTs that another full resolver sends to synchronize. */
void claims_on_reply(struct claims *c, const struct internal_msg *l);
/* Fails all lookups, and the fetches that have not started. */
void claims_drop_lookups(struct claims *c);

#endif
