#include "server/operator/jwt_account_demands_private.h"

#include "base/container_of.h"
#include "base/must.h"
#include "base/table.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

/* The backoff after a failed load, in ns. The first pause is below ACCOUNTS_RETRY_NS, so that a caller's
 * first retry starts a new load. */
#define PAUSE_FIRST INT64_C(900000000)
#define PAUSE_MAX   INT64_C(16000000000)
/* An account may be dropped from the set when it has not been demanded for this long. */
#define UNUSED_EXPIRY_NS (4 * ACCOUNTS_RETRY_NS)

struct demand {
    struct table_item item; /* Must be the first member. Its key is wish.account. */
    struct account_load_request wish;
    struct jwt_account_demands *set;
    /* The monotonic times of the last demand and of the earliest next load, and the current backoff, all in
     * ns. */
    int64_t named, retry_at, pause;
    bool pending; /* The load request `wish` is in flight. */
    bool missing; /* the last load found no usable JWT */
};

struct jwt_account_demands {
    struct env *env;
    struct account_loader *loader;
    /* Guards the members below and every struct demand, except for a load request that is in flight. */
    pthread_mutex_t lock;
    struct net_loop *loop;
    struct table demands;
    bool seeded; /* The table's hash seed is set. That happens when the first account is added. */
    int64_t swept;
};

static bool is_current(void *now_ns, struct table_link *link)
{
    struct demand *e = CONTAINER_OF(link, struct demand, item.link);
    int64_t now = *(const int64_t *)now_ns;
    /* Missing accounts are kept while there is room, because a health probe reads the result of the load that
     * the previous probe started, however long ago that was. */
    if (e->missing && e->set->demands.count < JWT_ACCOUNT_DEMANDS_MAX / 2)
        return true;
    if (e->pending || now - e->named <= UNUSED_EXPIRY_NS || now < e->retry_at)
        return true;
    free(e);
    return false;
}

/* Drops the accounts that have not been demanded recently. It walks the set at most once a second. */
static void sweep(struct jwt_account_demands *d, int64_t now)
{
    if (now - d->swept < ACCOUNTS_RETRY_NS)
        return;
    d->swept = now;
    table_sweep(&d->demands, is_current, &now);
}

static void on_outcome(struct net_task *task, struct net_loop *)
{
    struct demand *e = CONTAINER_OF(task, struct demand, wish.task);
    struct jwt_account_demands *d = e->set;
    pthread_mutex_lock(&d->lock);
    e->pending = false;
    if (!e->wish.busy)
        e->missing = !e->wish.found;
    e->retry_at = env_mono_ns(d->env) + e->pause;
    e->pause = e->pause < PAUSE_MAX / 2 ? 2 * e->pause : PAUSE_MAX;
    if (e->wish.found) {
        table_drop(&d->demands, &e->item);
        free(e);
    }
    pthread_mutex_unlock(&d->lock);
}

static struct demand *find_or_add(struct jwt_account_demands *d, slice account, int64_t now)
{
    if (!d->seeded)
        env_random(d->env, &d->demands.seed, sizeof d->demands.seed);
    d->seeded = true;
    sweep(d, now);
    struct demand *e = table_get(&d->demands, account);
    if (e != NULL || d->demands.count == JWT_ACCOUNT_DEMANDS_MAX)
        return e;
    e = must_calloc(1, sizeof *e);
    e->set = d;
    e->pause = PAUSE_FIRST;
    e->retry_at = now;
    memcpy(e->wish.account, account.ptr, account.len);
    table_put(&d->demands, &e->item, slice_make(e->wish.account, account.len));
    return e;
}

void jwt_account_demands_add(struct jwt_account_demands *d, slice account)
{
    assert(account.len <= NKEY_ID_MAX);
    pthread_mutex_lock(&d->lock);
    int64_t now = env_mono_ns(d->env);
    struct demand *e = d->loop == NULL ? NULL : find_or_add(d, account, now);
    if (e != NULL)
        e->named = now;
    if (e != NULL && !e->pending && now >= e->retry_at) {
        e->wish.task = (struct net_task){.fn = on_outcome};
        e->wish.loop = d->loop;
        e->wish.background = true;
        e->pending = d->loader->fetch(d->loader, &e->wish);
    }
    pthread_mutex_unlock(&d->lock);
}

bool jwt_account_demands_has(struct jwt_account_demands *d, slice account)
{
    pthread_mutex_lock(&d->lock);
    bool has = table_get(&d->demands, account) != NULL;
    pthread_mutex_unlock(&d->lock);
    return has;
}

bool jwt_account_demands_is_missing(struct jwt_account_demands *d, slice account)
{
    pthread_mutex_lock(&d->lock);
    const struct demand *e = table_get(&d->demands, account);
    bool missing = e != NULL && e->missing;
    pthread_mutex_unlock(&d->lock);
    return missing;
}

void jwt_account_demands_run_on(struct jwt_account_demands *d, struct net_loop *loop)
{
    pthread_mutex_lock(&d->lock);
    d->loop = loop;
    pthread_mutex_unlock(&d->lock);
}

struct jwt_account_demands *jwt_account_demands_new(struct env *env, struct account_loader *loader)
{
    struct jwt_account_demands *d = must_calloc(1, sizeof *d);
    d->env = env;
    d->loader = loader;
    pthread_mutex_init(&d->lock, NULL);
    return d;
}

void jwt_account_demands_free(struct jwt_account_demands *d)
{
    if (d == NULL)
        return;
    table_free_items(&d->demands);
    pthread_mutex_destroy(&d->lock);
    free(d);
}
