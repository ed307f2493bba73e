#include "server/operator/tenant_demands.h"

#include "base/container_of.h"
#include "base/hash.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

/* In ns. The first pause is below ACCOUNTS_RETRY_NS, so that a caller's first retry counts. */
#define PAUSE_FIRST INT64_C(900000000)
#define PAUSE_MAX   INT64_C(16000000000)
/* A name may be dropped after so long without a mention. */
#define FORGET (4 * ACCOUNTS_RETRY_NS)

enum { BUCKETS = 1024 };

struct demand {
    struct account_wish wish; /* first */
    struct demand *next;      /* in its bucket */
    struct tenant_demands *set;
    int64_t named, retry_at, pause; /* monotonic ns */
    bool pending;                   /* the loader has the wish */
};

struct tenant_demands {
    struct env *env;
    struct account_loader *loader;
    uint64_t seed;
    pthread_mutex_t lock; /* guards what follows, and the demands but for a pending wish */
    struct net_loop *loop;
    struct demand **buckets; /* allocated for the first name */
    size_t count;
    int64_t swept;
};

/* Returns the link that points to the account's demand, or the NULL at the end of its bucket. */
static struct demand **link_to(const struct tenant_demands *d, slice account)
{
    struct demand **at = &d->buckets[hash_bytes(account, d->seed) % BUCKETS];
    while (*at != NULL && !slice_eq_str(account, (*at)->wish.account))
        at = &(*at)->next;
    return at;
}

static void drop(struct tenant_demands *d, struct demand **at)
{
    struct demand *e = *at;
    *at = e->next;
    d->count--;
    free(e);
}

/* Drops the names that nobody has mentioned lately. Walks the set at most once a second. */
static void sweep(struct tenant_demands *d, int64_t now)
{
    if (now - d->swept < ACCOUNTS_RETRY_NS)
        return;
    d->swept = now;
    for (size_t i = 0; i < BUCKETS; i++) {
        for (struct demand **at = &d->buckets[i]; *at != NULL;) {
            if (!(*at)->pending && now - (*at)->named > FORGET && now >= (*at)->retry_at)
                drop(d, at);
            else
                at = &(*at)->next;
        }
    }
}

static void on_outcome(struct net_task *task, struct net_loop *l)
{
    struct demand *e = CONTAINER_OF(task, struct demand, wish.task);
    struct tenant_demands *d = e->set;
    (void)l;
    pthread_mutex_lock(&d->lock);
    e->pending = false;
    e->retry_at = env_mono_ns(d->env) + e->pause;
    e->pause = e->pause < PAUSE_MAX / 2 ? 2 * e->pause : PAUSE_MAX;
    if (e->wish.found)
        drop(d, link_to(d, slice_str(e->wish.account)));
    pthread_mutex_unlock(&d->lock);
}

static struct demand *find_or_add(struct tenant_demands *d, slice account, int64_t now)
{
    if (d->buckets == NULL) {
        env_random(d->env, &d->seed, sizeof d->seed);
        d->buckets = calloc(BUCKETS, sizeof(struct demand *));
    }
    if (d->buckets == NULL)
        return NULL;
    sweep(d, now);
    struct demand **at = link_to(d, account);
    if (*at != NULL || d->count == TENANT_DEMANDS_MAX || (*at = calloc(1, sizeof **at)) == NULL)
        return *at;
    (*at)->set = d;
    (*at)->pause = PAUSE_FIRST;
    (*at)->retry_at = now;
    memcpy((*at)->wish.account, account.ptr, account.len);
    d->count++;
    return *at;
}

void tenant_demands_add(struct tenant_demands *d, slice account)
{
    assert(account.len == CODEC_NKEY_PUBLIC);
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

bool tenant_demands_has(struct tenant_demands *d, slice account)
{
    pthread_mutex_lock(&d->lock);
    bool has = d->buckets != NULL && *link_to(d, account) != NULL;
    pthread_mutex_unlock(&d->lock);
    return has;
}

void tenant_demands_run_on(struct tenant_demands *d, struct net_loop *loop)
{
    pthread_mutex_lock(&d->lock);
    d->loop = loop;
    pthread_mutex_unlock(&d->lock);
}

struct tenant_demands *tenant_demands_new(struct env *env, struct account_loader *loader)
{
    struct tenant_demands *d = calloc(1, sizeof *d);
    if (d == NULL)
        return NULL;
    d->env = env;
    d->loader = loader;
    pthread_mutex_init(&d->lock, NULL);
    return d;
}

void tenant_demands_free(struct tenant_demands *d)
{
    if (d == NULL)
        return;
    for (size_t i = 0; d->buckets != NULL && i < BUCKETS; i++) {
        while (d->buckets[i] != NULL)
            drop(d, &d->buckets[i]);
    }
    free(d->buckets);
    pthread_mutex_destroy(&d->lock);
    free(d);
}
