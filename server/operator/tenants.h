/* tenants.h: the accounts of operator mode.
 *
 * Accounts are loaded on demand (account/loader.h): for a login, for an account that imports from them, and
 * when a route, a gateway, a leaf remote or a JetStream request or assignment names them. What is loaded
 * is a set of tokens, and each set becomes a table of accounts (account/accounts.h) that replaces the one
 * before as a whole, as a reload does; connections whose account has not changed notice nothing.
 *
 * Threads. Wishes come to the first loop. It hands them, as many as have gathered, to one job at a time,
 * which reads tokens, makes the table and publishes it. A reload does the same on the control thread; both
 * hold the lock meanwhile. No loop ever waits for it.
 *
 * Limits: TENANTS_WISHES logins that wait for an account, TENANTS_TASKS requests; more are refused.
 * Background loads are counted apart, and at most TENANTS_REMOTE of them wait for a remote resolver, so that
 * accounts that never resolve cannot crowd out logins or accounts that are stored here. Facts:
 * docs/spec/accounts-auth.md, 13.4, 14 and 16. */
#ifndef SERVER_TENANTS_H
#define SERVER_TENANTS_H

#include "client/host.h"
#include "delivery/import.h"
#include "server/wiring/settings.h"

enum { TENANTS_WISHES = 4096, TENANTS_TASKS = 4096, TENANTS_REMOTE = 256 };

struct tenants;
struct tenant_set;
struct url_resolver;

struct tenants_config {
    struct client_host *host;
    struct imports *imports;
    struct epoch_domain *epochs;
    unsigned slots;            /* of accounts: the number of loops */
    uint64_t *last_account_id; /* under the lock */
    /* [any thread, online] A new table counts: every loop must look at its connections. */
    void (*changed)(void *ctx);
    void *ctx;
};

/* NULL when out of memory. */
struct tenants *tenants_new(const struct tenants_config *cfg);
void tenants_free(struct tenants *t); /* when the loops have ended; NULL is fine */

/* [first loop] */
void tenants_start(struct tenants *t, struct net_loop *first);
void tenants_stop(struct tenants *t);

/* [any] Returns a reference to the URL resolver of the current configuration, or NULL if it has none. */
struct url_resolver *tenants_url_resolver(struct tenants *t);

/* ---- changes, by requests ---- */

struct resolver;
struct tenant_demands;

/* What a task may look at and change. */
struct tenant_work {
    struct tenant_set *set;
    struct resolver *resolver;
    struct tenant_demands *demands;
    int64_t now;  /* Unix seconds */
    bool changed; /* out: the set is another one, and a table must be made of it */
};

struct tenant_task {
    struct tenant_task *next;                                     /* private */
    void (*run)(struct tenant_task *task, struct tenant_work *w); /* [job, locked] */
    void (*done)(struct tenant_task *task); /* [first loop] the table counts, if there is a new one */
};

/* [first loop] Both functions are called, the first one not when the server ends. false: too many are
 * waiting, and neither is. */
bool tenants_ask(struct tenants *t, struct tenant_task *task);

/* Somebody who may know accounts that are not here. [first loop] He takes the wish and gives it back by
 * tenants_grant when he has asked tenants_ask to take the account in, or knows none. */
struct tenant_source {
    void (*look)(struct tenant_source *s, struct account_wish *w);
};
void tenants_set_source(struct tenants *t, struct tenant_source *s);
void tenants_grant(struct tenants *t, struct account_wish *w);

/* Who the trusted operators are, and which preloaded accounts are no good, at the start; `now` in Unix
 * seconds. */
void tenants_log_operators(const struct options *o, struct log *log, int64_t now);

/* ---- for who makes tables: a start or a reload ---- */

/* Nobody else makes one until tenants_unlock. */
void tenants_lock(struct tenants *t);
void tenants_unlock(struct tenants *t);

/* [locked] What is loaded, as these options want it. *set is NULL without operators. false with a sentence in
 * err. */
bool tenants_prepare(struct tenants *t, const struct options *o, struct tenant_set **set,
                     char err[SETTINGS_ERROR_MAX]);
/* [locked] It has been published, or (free) not. */
void tenants_commit(struct tenants *t, struct tenant_set *set);
void tenant_set_free(struct tenant_set *set); /* NULL is fine */

/* Puts the accounts of the set into the configuration of a table. What it points to lies in the arena and in
 * the set. false when out of memory. */
bool tenant_set_describe(struct tenant_set *set, int64_t now, struct arena *arena,
                         struct accounts_config *cfg);

#endif
