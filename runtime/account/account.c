/* An account's life. */
#include "account/account.h"

#include "base/container_of.h"
#include "base/must.h"

#include <stdlib.h>

struct account *account_new(slice name, slice nkey, uint64_t id, uint64_t seed, unsigned slots)
{
    struct sublist_options opt = {.id = id, .seed = seed, .slots = slots};
    struct account *a = must_calloc(1, sizeof(*a) + name.len + nkey.len);
    size_t size = slots * sizeof(struct account_cell);
    a->cells = must_aligned_alloc(alignof(struct account_cell), size);
    a->sublist = sublist_new(&opt);
    memset(a->cells, 0, size);
    answers_init(&a->answers);
    atomic_init(&a->refs, 1);
    a->id = id;
    a->rates.users.seed = seed;
    a->slots = slots;
    memcpy(a->bytes, name.ptr, name.len);
    a->name = slice_make(a->bytes, name.len);
    if (nkey.len > 0)
        memcpy(a->bytes + name.len, nkey.ptr, nkey.len);
    a->nkey = slice_make(a->bytes + name.len, nkey.len);
    atomic_init(&a->max_connections, LEDGER_UNLIMITED);
    atomic_init(&a->max_leafnodes, LEDGER_UNLIMITED);
    ledger_init(&a->connections, LEDGER_UNLIMITED);
    ledger_init(&a->leafnodes, LEDGER_UNLIMITED);
    atomic_init(&a->max_subscriptions, -1);
    atomic_init(&a->max_payload, -1);
    return a;
}

static int64_t left_of(int64_t max, int64_t elsewhere)
{
    return max < 0 ? LEDGER_UNLIMITED : max > elsewhere ? max - elsewhere : 0;
}

/* Whoever changes one of the numbers calls it behind that: the last one sees them all. */
static void share_limits(struct account *a)
{
    int64_t clients = atomic_load(&a->clients_elsewhere), leafnodes = atomic_load(&a->leafnodes_elsewhere);
    ledger_set_limit(&a->connections, left_of(atomic_load(&a->max_connections), clients + leafnodes));
    ledger_set_limit(&a->leafnodes, left_of(atomic_load(&a->max_leafnodes), leafnodes));
}

static void count_places(struct account *a)
{
    int64_t clients = 0, leafnodes = 0;
    for (const struct account_place *p = a->places; p != NULL; p = p->next) {
        clients += p->clients;
        leafnodes += p->leafnodes;
    }
    atomic_store(&a->clients_elsewhere, clients);
    atomic_store(&a->leafnodes_elsewhere, leafnodes);
    share_limits(a);
}

void account_set_place(struct account *a, slice server, int64_t clients, int64_t leafnodes, int64_t now)
{
    struct account_place *p = a->places;
    while (p != NULL && !slice_eq_str(server, p->server))
        p = p->next;
    if (p == NULL) {
        p = must_calloc(1, sizeof *p + server.len + 1);
        memcpy(p->server, slice_ptr(server), server.len);
        p->next = a->places;
        a->places = p;
    }
    p->clients = clients;
    p->leafnodes = leafnodes;
    p->heard = now;
    count_places(a);
}

void account_forget_place(struct account *a, slice server, int64_t since)
{
    if (a->places == NULL)
        return;
    for (struct account_place **at = &a->places, *p; (p = *at) != NULL;) {
        if (p->heard >= since && !slice_eq_str(server, p->server)) {
            at = &p->next;
            continue;
        }
        *at = p->next;
        free(p);
    }
    count_places(a);
}

void account_set_limits(struct account *a, const struct account_limits *limits)
{
    atomic_store(&a->max_connections, limits->connections);
    atomic_store(&a->max_leafnodes, limits->leafnodes);
    share_limits(a);
    atomic_store(&a->max_subscriptions, limits->subscriptions);
    atomic_store(&a->max_payload, limits->payload);
}

struct account *account_ref(struct account *a)
{
    int64_t refs = atomic_load_explicit(&a->refs, memory_order_relaxed);
    do {
        if (refs == 0)
            return NULL;
    } while (!atomic_compare_exchange_weak(&a->refs, &refs, refs + 1));
    return a;
}

static void account_dead(struct epoch_node *node)
{
    struct account *a = CONTAINER_OF(node, struct account, dead);
    sublist_free(a->sublist);
    answers_free(&a->answers);
    rate_buckets_free(&a->rates);
    for (struct account_place *p; (p = a->places) != NULL; free(p))
        a->places = p->next;
    free(a->cells);
    free(a);
}

void account_unref(struct account *a, struct epoch_reader *r)
{
    if (a != NULL && atomic_fetch_sub_explicit(&a->refs, 1, memory_order_acq_rel) == 1)
        epoch_retire(r, &a->dead, account_dead);
}

bool account_bind(struct account *a)
{
    if (!ledger_reserve(&a->connections, 1))
        return false;
    if (account_ref(a) == NULL) {
        ledger_release(&a->connections, 1);
        return false;
    }
    atomic_fetch_add_explicit(&a->clients_ever, 1, memory_order_relaxed);
    return true;
}

bool account_bind_again(struct account *a)
{
    ledger_take(&a->connections, 1);
    if (account_ref(a) != NULL)
        return true;
    ledger_release(&a->connections, 1);
    return false;
}

void account_unbind(struct account *a, struct epoch_reader *r)
{
    ledger_release(&a->connections, 1);
    account_unref(a, r);
}

static void add_twice(uint64_t *total, uint64_t *part, const _Atomic uint64_t *counter)
{
    uint64_t n = atomic_load_explicit(counter, memory_order_relaxed);
    *total += n;
    *part += n;
}

static void add_peer_traffic(struct account_traffic *all, struct account_peer_traffic *kind,
                             const struct account_peer_cell *c)
{
    add_twice(&all->in_msgs, &kind->in_msgs, &c->in_msgs);
    add_twice(&all->in_bytes, &kind->in_bytes, &c->in_bytes);
    add_twice(&all->out_msgs, &kind->out_msgs, &c->out_msgs);
    add_twice(&all->out_bytes, &kind->out_bytes, &c->out_bytes);
}

void account_traffic(const struct account *a, struct account_traffic *out)
{
    *out = (struct account_traffic){0};
    for (unsigned i = 0; i < a->slots; i++) {
        const struct account_cell *c = &a->cells[i];
        out->in_msgs += atomic_load_explicit(&c->in_msgs, memory_order_relaxed);
        out->in_bytes += atomic_load_explicit(&c->in_bytes, memory_order_relaxed);
        out->out_msgs += atomic_load_explicit(&c->out_msgs, memory_order_relaxed);
        out->out_bytes += atomic_load_explicit(&c->out_bytes, memory_order_relaxed);
        for (int k = 0; k < ACCOUNT_PEERS; k++)
            add_peer_traffic(out, &out->peers[k], &c->peers[k]);
        out->slow_consumers += atomic_load_explicit(&c->slow_consumers, memory_order_relaxed);
    }
}
