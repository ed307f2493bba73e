/* jwt_accounts.h: loads the accounts of operator mode from their JWTs.
 *
 * Accounts are loaded on demand (account/loader.h): for a login, for an account that imports from them, and
 * when a route, gateway, leaf remote, JetStream request or assignment names them. Each set of loaded JWTs
 * becomes an accounts table (account/accounts.h) that replaces the previous one as a whole, as in a reload.
 * Connections whose account is unchanged are not affected.
 *
 * Threads: load requests arrive on the first loop. It passes all that have gathered to one job at a time,
 * which reads the JWTs, builds the table and publishes it. A reload does the same on the control thread. Both
 * hold the lock meanwhile, and no loop ever waits for it. "[locked]" means that the caller holds that lock.
 *
 * Limits: JWT_ACCOUNTS_LOGINS_MAX logins may wait for accounts, and JWT_ACCOUNTS_TASKS_MAX tasks may be
 * queued; more are refused as busy. Background loads are counted separately. account_searches_private.h has
 * the limits for remote resolvers. See docs/spec/accounts-auth.md, 13.4, 14 and 16. */
#ifndef SERVER_JWT_ACCOUNTS_H
#define SERVER_JWT_ACCOUNTS_H

#include "client/host.h"
#include "delivery/import.h"
#include "server/wiring/settings.h"

enum { JWT_ACCOUNTS_LOGINS_MAX = 65536, JWT_ACCOUNTS_TASKS_MAX = 4096 };

struct jwt_accounts;
struct jwt_account_set;
struct url_resolver;

struct jwt_accounts_config {
    struct client_host *host;
    struct imports *imports;
    struct epoch_domain *epochs;
    unsigned slots;            /* the number of loops, for the accounts' counters */
    uint64_t *last_account_id; /* under the lock */
    /* [any thread, online] Called after a new table was published. Every loop must recheck its
     * connections. */
    void (*changed)(void *ctx);
    void *ctx;
};

/* [control thread] Creates the loader and installs it in cfg->host. */
struct jwt_accounts *jwt_accounts_new(const struct jwt_accounts_config *cfg);
/* Frees the loader after the loops have ended. NULL is allowed. */
void jwt_accounts_free(struct jwt_accounts *t);

/* [first loop] Starts serving load requests and tasks. */
void jwt_accounts_start(struct jwt_accounts *t, struct net_loop *first);
/* [first loop] Fails the queued load requests and tasks, and refuses further ones. */
void jwt_accounts_stop(struct jwt_accounts *t);

/* [any] Returns a reference to the URL resolver of the current configuration, or NULL if it has none. */
struct url_resolver *jwt_accounts_url_resolver(struct jwt_accounts *t);

/* ---- tasks that change the accounts ---- */

struct resolver;
struct jwt_account_demands;

/* The state that a task may read and change. */
struct jwt_account_work {
    struct jwt_account_set *set;
    struct resolver *resolver;
    struct jwt_account_demands *demands;
    int64_t now;  /* Unix seconds */
    bool changed; /* output: the task changed the set, so the table must be rebuilt */
};

struct jwt_account_task {
    struct jwt_account_task *next;                                          /* private */
    void (*run)(struct jwt_account_task *task, struct jwt_account_work *w); /* [job, locked] */
    void (*done)(struct jwt_account_task *task); /* [first loop] after a new table, if any, is published */
};

/* [first loop] Queues a task, which must live until its `done` is called. `run` is skipped if the server is
 * stopping or the job cannot run. Returns false, and calls neither, if the queue is full or the loader has
 * stopped. */
bool jwt_accounts_submit(struct jwt_accounts *t, struct jwt_account_task *task);

/* Logs the trusted operators and the invalid preloaded accounts at startup. `now` is in Unix seconds. */
void jwt_accounts_log_operators(const struct options *o, struct log *log, int64_t now);
/* Logs a warning for each operator JWT that has an expiry, because no user can log in afterwards. JWTs that
 * the previous options `before` (or NULL) already had are skipped. */
void jwt_accounts_warn_of_expiry(const struct options *o, const struct options *before, struct log *log);

/* ---- building a table at startup or in a reload, on the control thread ---- */

/* Keeps the job from building a table until jwt_accounts_unlock. Blocks while the job runs. */
void jwt_accounts_lock(struct jwt_accounts *t);
void jwt_accounts_unlock(struct jwt_accounts *t);

/* [locked] Opens the resolver of `o`, and loads the accounts that are in use or needed at once into a new
 * *set, which the caller owns. *set is NULL outside operator mode. It may block on the disk or an account
 * server. Returns false with a message in `err` on failure. */
bool jwt_accounts_prepare(struct jwt_accounts *t, const struct options *o, struct jwt_account_set **set,
                          char err[SETTINGS_ERROR_MAX]);
/* [locked] Makes the prepared set and resolver current, after their table was published. Takes ownership of
 * `set`. */
void jwt_accounts_commit(struct jwt_accounts *t, struct jwt_account_set *set);
/* Frees a set that was not committed. NULL is allowed. */
void jwt_account_set_free(struct jwt_account_set *set);

/* Sets the accounts, the trust and the system account of `cfg` from the set. They point into the arena and
 * the set. Returns false on allocation failure. */
bool jwt_account_set_describe(struct jwt_account_set *set, int64_t now, struct arena *arena,
                              struct accounts_config *cfg);

#endif
