#include "server/wiring/evict.h"

#include "base/array.h"
#include "base/must.h"
#include "client/client.h"
#include "fabric/leaf/leaf_nodes.h"
#include <pthread.h>
#include <stdlib.h>

struct eviction {
    struct client_host *host;
    /* Closes the client if it is no longer allowed, and returns whether it did. */
    bool (*closes)(struct client *c);
    const char *before, *behind; /* The log text before and after the number of closed clients. */
    _Atomic int64_t closed;
};

static bool evict_if_disallowed(struct client *c, void *ctx)
{
    struct eviction *eviction = ctx;
    if (eviction->closes(c))
        atomic_fetch_add(&eviction->closed, 1);
    return true;
}

static void on_loop(struct net_loop *l, void *ctx)
{
    client_each(l, evict_if_disallowed, ctx);
}

static void on_end(void *ctx)
{
    struct eviction *eviction = ctx;
    long long closed = (long long)atomic_load(&eviction->closed);
    if (closed > 0)
        log_inf(eviction->host->log, "%s %lld %s", eviction->before, closed, eviction->behind);
    free(eviction);
}

static void start_eviction(const struct eviction *what)
{
    struct eviction *eviction = must_calloc(1, sizeof *eviction);
    *eviction = *what;
    net_gather(eviction->host->loops, on_loop, on_end, eviction);
}

void evict_excess(struct client_host *h)
{
    start_eviction(&(struct eviction){.host = h,
                                      .closes = client_shed,
                                      .before = "Closed",
                                      .behind = "connections to fall within max_connections"});
}

static bool close_unpinned(struct client *c)
{
    if (client_check_pin(c))
        return false;
    client_close(c, CLOSE_TLS);
    return true;
}

void evict_unpinned(struct client_host *h)
{
    start_eviction(&(struct eviction){.host = h,
                                      .closes = close_unpinned,
                                      .before = "Disconnect",
                                      .behind = "clients due to pinned certs reload"});
}

static bool check_token(struct client *c)
{
    client_check_oidc_token(c);
    return false; /* The check is asynchronous, and logs a refusal itself. */
}

void evict_withdrawn_keys(void *host)
{
    start_eviction(&(struct eviction){.host = host, .closes = check_token});
}

/* ---- closing the newest connections of an account that exceeds its limit ---- */

struct newest {
    struct client_host *host;
    uint64_t account;
    size_t excess;
    pthread_mutex_t lock; /* Protects the members below while the loops collect the client numbers. */
    uint64_t *numbers;    /* The numbers of the account's clients. A newer client has a higher number. */
    size_t count, room;
    uint64_t oldest; /* The number of the oldest client that is to be closed. */
};

static void free_newest(void *ctx)
{
    struct newest *n = ctx;
    pthread_mutex_destroy(&n->lock);
    free(n->numbers);
    free(n);
}

static bool collect_client_number(struct client *c, void *ctx)
{
    struct newest *n = ctx;
    uint64_t number = client_number_in(c, n->account);
    if (number == 0)
        return true;
    ARRAY_MUST_RESERVE(n->numbers, n->room, n->count + 1, 64);
    n->numbers[n->count++] = number;
    return true;
}

static void collect_client_numbers(struct net_loop *l, void *ctx)
{
    struct newest *n = ctx;
    pthread_mutex_lock(&n->lock);
    client_each(l, collect_client_number, n);
    pthread_mutex_unlock(&n->lock);
}

static bool shed_newest(struct client *c, void *ctx)
{
    const struct newest *n = ctx;
    if (client_number_in(c, n->account) >= n->oldest)
        client_shed_by(c, n->account);
    return true;
}

static void shed_all_newest(struct net_loop *l, void *ctx)
{
    client_each(l, shed_newest, ctx);
}

static int newest_first(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x > y ? -1 : x < y;
}

static void on_numbers_collected(void *ctx)
{
    struct newest *n = ctx;
    size_t going = n->excess < n->count ? n->excess : n->count;
    if (going > 0) {
        qsort(n->numbers, n->count, sizeof *n->numbers, newest_first);
        n->oldest = n->numbers[going - 1];
        net_gather(n->host->loops, shed_all_newest, free_newest, n);
        return;
    }
    free_newest(n);
}

static int64_t excess_of(const struct ledger *l)
{
    int64_t limit = ledger_limit(l), used = ledger_used(l);
    return limit >= 0 && used > limit ? used - limit : 0;
}

bool evict_is_due(const struct account *a)
{
    return excess_of(&a->connections) > 0 || excess_of(&a->leafnodes) > 0;
}

void evict_account(struct client_host *h, const struct account *a)
{
    int64_t excess = excess_of(&a->connections);
    excess -= leaf_nodes_evict(a);
    if (excess <= 0)
        return;
    struct newest *n = must_calloc(1, sizeof *n);
    *n = (struct newest){.host = h, .account = a->id, .excess = (size_t)excess};
    pthread_mutex_init(&n->lock, NULL);
    net_gather(h->loops, collect_client_numbers, on_numbers_collected, n);
}

void evict_accounts(struct client_host *h)
{
    const struct accounts *all = accounts_now(&h->accounts);
    const struct account *a;
    for (size_t i = 0; (a = accounts_at(all, i)) != NULL; i++)
        evict_account(h, a);
}
