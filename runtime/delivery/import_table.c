/* Manages the import subscriptions of an accounts table. They are inserted before the table is published, and
 * removed after every loop has stopped using it. Also sweeps the pending responses for expired ones. */
#include "delivery/import_private.h"

#include "base/container_of.h"
#include "base/duration.h"
#include "base/must.h"

#include <sodium.h>
#include <stdlib.h>

enum {
    SWEEP_STEPS = 16, /* The calls of answers_expire, of ANSWERS_STEP entries each, in one turn. */
    REMOVALS = 512,   /* subscriptions of an old table, in one turn */
};

struct import_set {
    struct net_task task; /* Visits every loop before the set is removed. */
    struct imports *imports;
    struct accounts *table;
    size_t count;
    struct {
        struct account *account;
        struct sub *sub;
    } subs[];
};

void imports_init(struct imports *im, struct delivery_host *host, struct accounts_ref *accounts,
                  slice server_name)
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    uint8_t sum[crypto_hash_sha256_BYTES];
    uint8_t *name = must_malloc(server_name.len + 1);
    memcpy(name, slice_ptr(server_name), server_name.len);
    *im = (struct imports){.host = host, .accounts = accounts, .server_name = {name, server_name.len}};
    /* libsodium's hash, because initializing OpenSSL would cost 2 MiB. */
    crypto_hash_sha256(sum, slice_ptr(server_name), server_name.len);
    for (int i = 0; i < IMPORT_HASH_CHARS; i++)
        im->server_hash[i] = digits[sum[i] % 62];
    pthread_mutex_init(&im->answering, NULL);
    host->imports = im;
}

/* ---- inserting the subscriptions ---- */

static struct sub *add_sub(const struct imports *im, struct account *a, slice subject, void *target,
                           uint8_t flags, struct epoch_reader *r)
{
    struct sub *s = sub_new(subject, SLICE_EMPTY, SLICE_EMPTY, target);
    if (s == NULL)
        return NULL;
    s->flags = flags;
    s->link.at.uncounted = (flags & IMPORT_SUB_MAPPED) != 0;
    delivery_set_kind(s, DELIVERY_SERVICE_IMPORT);
    delivery_set_created(s, im->host->env);
    if (sublist_insert(a->sublist, r, s) == 0)
        return s;
    sub_free(s);
    return NULL;
}

static struct sub *subscribe_to_responses(const struct imports *im, struct account *a, struct epoch_reader *r)
{
    char subject[REPLY_PREFIX_LEN + 1] = "_R_.";
    uint64_t random;
    env_random(im->host->env, &random, sizeof random);
    answer_id_text(random, subject + 4);
    subject[REPLY_PREFIX_LEN - 1] = '.';
    subject[REPLY_PREFIX_LEN] = '>';
    return add_sub(im, a, slice_make(subject, sizeof subject), a, IMPORT_SUB_ANSWERS, r);
}

const struct sub *imports_answers_sub(struct imports *im, struct account *a, struct epoch_reader *r)
{
    struct sub *s = atomic_load_explicit(&a->answers_sub, memory_order_acquire);
    if (s != NULL)
        return s;
    pthread_mutex_lock(&im->answering);
    s = atomic_load_explicit(&a->answers_sub, memory_order_relaxed);
    if (s == NULL) {
        s = subscribe_to_responses(im, a, r);
        atomic_store_explicit(&a->answers_sub, s, memory_order_release);
    }
    pthread_mutex_unlock(&im->answering);
    return s;
}

/* Removes up to `most` of the set's subscriptions. Returns true when none is left. */
static bool remove_import_subs(struct import_set *set, size_t most, struct epoch_reader *r)
{
    for (; set->count > 0 && most > 0; most--) {
        set->count--;
        sublist_remove(set->subs[set->count].account->sublist, r, set->subs[set->count].sub);
    }
    return set->count == 0;
}

/* Adds a subscription to the set. It is advertised to leaf nodes but not to routes, because each server of a
 * cluster applies imports itself. */
static struct sub *add_to_set(struct import_set *set, const struct share *s, slice subject,
                              const void *target, uint8_t flags, struct epoch_reader *r)
{
    struct sub *sub =
        add_sub(set->imports, s->account, subject, (void *)(uintptr_t)target, flags | SUB_REMOTE, r);
    if (sub == NULL)
        return NULL;
    set->subs[set->count].account = s->account;
    set->subs[set->count++].sub = sub;
    return sub;
}

static bool insert_import_subs(struct import_set *set, const struct share *s, struct epoch_reader *r)
{
    slice source;
    for (size_t i = 0; i < s->service_count; i++) {
        if (add_to_set(set, s, s->services[i].local, &s->services[i], 0, r) == NULL)
            return false;
    }
    for (size_t i = 0; (source = account_mappings_source(s->mappings, i)).len > 0; i++) {
        struct sub *sub = add_to_set(set, s, source, s, IMPORT_SUB_MAPPED, r);
        if (sub == NULL)
            return false;
        /* The subscription only advertises the mapping's source, and must not count as a receiver. */
        sub_close(sub);
    }
    return true;
}

static size_t count_subs(const struct share *s)
{
    size_t mappings = 0;
    while (account_mappings_source(s->mappings, mappings).len > 0)
        mappings++;
    return s->service_count + mappings;
}

/* Returns whether the table has the same imports as the current one, whose subscriptions then stay. */
static bool keeps_imports(const struct imports *im, const struct accounts *t)
{
    return im->now != NULL && accounts_sharing(im->now->table) == accounts_sharing(t);
}

struct import_set *imports_prepare(struct imports *im, struct accounts *t, struct epoch_reader *r)
{
    const struct sharing *sharing = accounts_sharing(t);
    size_t count = 0;
    for (size_t i = 0; i < sharing->count; i++)
        count += count_subs(&sharing->shares[i]);
    struct import_set *set = must_calloc(1, sizeof *set + count * sizeof set->subs[0]);
    set->imports = im;
    set->table = t;
    for (size_t i = 0; !keeps_imports(im, t) && i < sharing->count; i++) {
        if (!insert_import_subs(set, &sharing->shares[i], r)) {
            remove_import_subs(set, SIZE_MAX, r);
            free(set);
            return NULL;
        }
    }
    return set;
}

/* ---- removing the subscriptions ---- */

/* Drops the pending responses of accounts that are only in the old table, because the sweep no longer visits
 * them. */
static void drop_responses_of_removed_accounts(struct delivery *d, const struct accounts *old)
{
    const struct account *a;
    for (size_t i = 0; (a = accounts_at(old, i)) != NULL; i++) {
        if (account_share(a) == NULL)
            import_release_entries(d, answers_clear(&((struct account *)(uintptr_t)a)->answers), 0);
    }
}

/* Removes the old set's subscriptions, and then frees it. It works in steps, because ten thousand accounts
 * have many, and clients would wait meanwhile. */
static void remove_old_set(struct net_task *task, struct net_loop *l)
{
    struct import_set *set = CONTAINER_OF(task, struct import_set, task);
    if (!remove_import_subs(set, l->stopping ? SIZE_MAX : REMOVALS, &l->reader)) {
        net_post(l, task);
        return;
    }
    accounts_retire(set->table, &l->reader);
    free(set);
}

static void on_all_loops_visited(struct net_task *task, struct net_loop *l)
{
    struct import_set *set = CONTAINER_OF(task, struct import_set, task);
    drop_responses_of_removed_accounts(delivery_on(set->imports->host, l), set->table);
    task->fn = remove_old_set;
    remove_old_set(task, l);
}

/* Passes the task from loop to loop. A loop that has run it is no longer delivering any message under the old
 * table. */
static void visit_next_loop(struct net_task *task, struct net_loop *l)
{
    if (l->index + 1 < l->group->count) {
        net_post(&l->group->loops[l->index + 1], task);
        return;
    }
    struct net_loops *workers = net_workers(l->group);
    if (workers != NULL) {
        net_post(&workers->loops[0], task);
        return;
    }
    task->fn = on_all_loops_visited;
    net_post(net_connection_loop(l), task);
}

void imports_publish(struct imports *im, struct import_set *set, struct net_loops *loops)
{
    struct import_set *old = im->now;
    if (keeps_imports(im, set->table)) {
        memcpy(set->subs, old->subs, old->count * sizeof set->subs[0]);
        set->count = old->count;
        old->count = 0;
    }
    accounts_swap(im->accounts, set->table);
    im->now = set;
    if (old != NULL) {
        old->task.fn = visit_next_loop;
        net_post(&loops->loops[0], &old->task);
    }
}

void imports_end(struct imports *im, struct epoch_reader *r)
{
    struct import_set *set = im->now;
    struct account *a;
    free((void *)(uintptr_t)im->server_name.ptr);
    pthread_mutex_destroy(&im->answering);
    if (set == NULL)
        return;
    for (size_t i = 0; (a = accounts_at(set->table, i)) != NULL; i++) {
        for (struct answer *list = answers_clear(&a->answers), *next; list != NULL; list = next) {
            next = list->next;
            latency_end(NULL, list->latency, 0);
            answer_drop(list, r);
        }
    }
    remove_import_subs(set, SIZE_MAX, r);
    accounts_publish(im->accounts, NULL, r);
    free(set);
    im->now = NULL;
}

/* ---- expiry of pending responses ---- */

#define UNWANTED_SYSTEM_NS (10 * NS_PER_SECOND)

static bool is_wanted(void *ctx, const struct answer *a)
{
    struct delivery *d = ctx;
    return a->reply.len > 0 && sublist_has_interest(a->requestor->sublist, a->reply, d->scratch);
}

/* A new JetStream leader takes a missing entry for a request that was answered (import_is_pending). So the
 * entry of a client that does not listen for its reply stays for a while. */
static bool is_wanted_in_system(void *ctx, const struct answer *a)
{
    const struct delivery *d = ctx;
    return d->loop->now - (a->deadline - a->threshold) < UNWANTED_SYSTEM_NS || is_wanted(ctx, a);
}

/* Ends the removed entries: with status 504 if they have timed out, and 408 if the requestor has lost
 * interest. */
static void end_expired_entries(struct delivery *d, struct account *owner, struct answer *list)
{
    while (list != NULL) {
        struct answer *a = list;
        list = a->next;
        a->next = NULL;
        import_cancel_pull(d, owner, a);
        import_release_entries(d, a, a->deadline <= d->loop->now ? 504 : 408);
    }
}

/* Expires an account's pending responses, taking each call of answers_expire off *steps. */
static void sweep_account(struct delivery *d, struct account *a, int *steps)
{
    bool more = true;
    for (; *steps > 0 && more && answers_count(&a->answers) > 0; --*steps)
        end_expired_entries(
            d, a,
            answers_expire(&a->answers, d->loop->now, a->system ? is_wanted_in_system : is_wanted, d, &more));
}

static bool any_pending(const struct accounts *t)
{
    const struct account *a;
    for (size_t i = 0; (a = accounts_at(t, i)) != NULL; i++) {
        if (answers_count(&a->answers) > 0)
            return true;
    }
    return false;
}

static void sweep(void *ctx)
{
    struct imports *im = ctx;
    struct delivery *d = delivery_on(im->host, im->sweeper);
    const struct accounts *t = accounts_now(im->accounts);
    size_t count = accounts_sharing(t)->count;
    int steps = SWEEP_STEPS;
    for (size_t i = 0; i < count && steps > 0; i++)
        sweep_account(d, accounts_at(t, im->sweep_at++ % count), &steps);
    atomic_store(&im->sweeping, false);
    /* This is checked after `sweeping` is cleared, so a loop that adds an entry later arms the timer
     * itself. */
    if (any_pending(t))
        imports_sweep_soon(im, d);
}

static void arm_sweep(struct net_task *task, struct net_loop *l)
{
    struct imports *im = CONTAINER_OF(task, struct imports, arm);
    im->sweeper = l;
    net_arm(l, &im->timer, l->now + IMPORT_SWEEP_MS * INT64_C(1000000), sweep, im);
}

void imports_sweep_soon(struct imports *im, struct delivery *d)
{
    if (atomic_load_explicit(&im->sweeping, memory_order_relaxed) || atomic_exchange(&im->sweeping, true))
        return;
    struct net_loop *l = net_connection_loop(d->loop);
    im->arm.fn = arm_sweep;
    if (l == d->loop)
        arm_sweep(&im->arm, l);
    else
        net_post(l, &im->arm);
}
