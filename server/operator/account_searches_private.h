/* account_searches_private.h: obtains the accounts that this server lacks from a remote source. Private to
 * this directory.
 *
 * All load requests for one account share one search. Its JWT enters the accounts table only after the
 * searches for the accounts from which it imports have ended, so no client sees it without its imports.
 *
 *     ASKING --source ends--> FETCHED --exporters have ended--> LOADING --job ends--> (freed)
 *                                                                   '--not found--> MISSING --> (freed)
 *
 * A MISSING search answers further requests for ACCOUNT_MISSING_NS.
 *
 * Limits: ACCOUNT_SEARCHES_MAX accounts at a time, ACCOUNT_SEARCHES_BACKGROUND_MAX of them in the background,
 * and ACCOUNT_SEARCH_WAITERS_MAX requests for each. A request beyond these ends as `busy`. A search waits for
 * ACCOUNT_SEARCH_EXPORTERS_MAX exporters; further ones are loaded in the background.
 *
 * Owner thread: the first loop. */
#ifndef SERVER_ACCOUNT_SEARCHES_PRIVATE_H
#define SERVER_ACCOUNT_SEARCHES_PRIVATE_H

#include "base/table.h"
#include "server/operator/jwt_accounts.h"

#define ACCOUNT_MISSING_NS INT64_C(500000000)

enum {
    ACCOUNT_SEARCHES_MAX = 2048,
    ACCOUNT_SEARCHES_BACKGROUND_MAX = 256,
    ACCOUNT_SEARCH_WAITERS_MAX = 4096,
    ACCOUNT_SEARCH_EXPORTERS_MAX = 64,
};

/* Why an account is needed, most urgent first. A source keeps capacity for each. */
enum account_need { NEED_LOGIN, NEED_EXPORTER, NEED_BACKGROUND, NEEDS };

enum account_search_state { SEARCH_ASKING, SEARCH_FETCHED, SEARCH_LOADING, SEARCH_MISSING };

struct account_search {
    struct table_item item; /* Must be the first member. Its key is `account`. */
    char account[NKEY_ID_MAX + 1];
    enum account_need need; /* it can become more urgent at any time */

    /* The source may write these until it calls account_search_finish. */
    struct jwt *jwt;                 /* a reference to the JWT that was found, or NULL */
    enum opt_resolver_kind resolver; /* the kind for which `jwt` was requested */
    bool busy;                       /* overload prevented an answer */
    struct account_search *next;

    /* private */
    struct account_searches *owner;
    enum account_search_state state;
    struct jwt_account_task task;
    struct account_load_request *waiters;
    size_t waiter_count;
    bool background, blocked, found;
    int64_t until; /* The monotonic time at which a MISSING search is forgotten. */
};

/* A remote source of account JWTs. */
struct account_source {
    /* Takes over a search, and passes it to account_search_finish now or later. */
    void (*look)(struct account_source *, struct account_search *);
    /* Called when the `need` of a search that the source is handling has become more urgent. */
    void (*hurry)(struct account_source *);
};

/* All members but `source` are private. */
struct account_searches {
    struct account_source *source; /* NULL: there is none */
    struct jwt_accounts *loader;
    struct client_host *host;
    struct net_loop *loop; /* NULL before the start and after the stop */
    struct table all;
    struct account_search *fetched;                /* those that are FETCHED */
    struct account_search *missing, *last_missing; /* those that are MISSING, oldest first */
    size_t running, background;
    struct net_timer review;
};

/* Starts a zeroed set. */
void account_searches_start(struct account_searches *, struct jwt_accounts *, struct client_host *,
                            struct net_loop *);
/* Fails the searches that the source does not have. The others fail when the source finishes them. */
void account_searches_stop(struct account_searches *);
/* [after the loops have ended] Frees what is left. */
void account_searches_free(struct account_searches *);

/* Takes over a load request, and passes it to jwt_accounts_finish_load now or later. */
void account_searches_add(struct account_searches *, struct account_load_request *);
/* Forgets that the account was missing, because a JWT for it has been seen. */
void account_searches_retry(struct account_searches *, slice account);
/* The source calls this when it is done with a search, whether or not it has found a JWT. */
void account_search_finish(struct account_search *);

/* ---- implemented by jwt_accounts.c ---- */

struct account_searches *jwt_accounts_searches(struct jwt_accounts *);
/* While `on`, submitted tasks wait, so that they can share a job. */
void jwt_accounts_hold(struct jwt_accounts *, bool on);
/* Completes a list of load requests that have the same result, and logs a failure. */
void jwt_accounts_finish_load(struct jwt_accounts *, struct account_load_request *);

#endif
