/* Exchanges subscription interest over a leaf connection: docs/spec/fabric.md 5.5.
 *
 * The interest that is advertised to a leaf node depends on its origin: it excludes the leaf node's own
 * interest, and that of the other servers of its cluster. So each account remembers which of its
 * subscriptions came from other servers, and a change of a subject tallies those once, and then costs one
 * step for each leaf node. A change that no leaf node can notice costs no such step. `adverts` records what
 * each connection has been sent.
 *
 * An isolated connection costs nothing for the interest of other leaf nodes, neither when that changes nor
 * when the connection is new: such interest has a table of its own, and is not in the catalog. */
#include "fabric/leaf/leaf_private.h"

#include "base/hash.h"
#include "base/list.h"
#include "base/must.h"
#include "fabric/link/interest_key.h"
#include "fabric/link/interest_line.h"
#include "fabric/link/no_memory.h"

#include <assert.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- the subscriptions of other servers ---- */

/* The origin of a remote subscription decides which leaf connections receive it. */
enum remote_sub_kind {
    REMOTE_SUB_IMPORT, /* An import or a mapping: advertised to all leaf connections. */
    /* From a client of another server: advertised to the connections on which this server is the hub. */
    REMOTE_SUB_SERVER,
    /* From another server's leaf node, or from our hub: like REMOTE_SUB_SERVER, but not to isolated
     * connections. */
    REMOTE_SUB_REMOTE,
    /* From a leaf node of this server: advertised to all connections that are not isolated. */
    REMOTE_SUB_LEAF,
    REMOTE_SUB_KINDS
};

static bool reaches_isolated(unsigned kind)
{
    return kind == REMOTE_SUB_IMPORT || kind == REMOTE_SUB_SERVER;
}

static struct table *table_for(struct leaf_account *a, unsigned kind)
{
    return reaches_isolated(kind) ? &a->server_subs : &a->leaf_subs;
}

static uint64_t hash_of(const struct leaf_account *a, slice subject, slice queue)
{
    return hash_bytes(subject, a->server_subs.seed) ^
           (queue.len == 0 ? 0 : hash_bytes(queue, ~a->server_subs.seed));
}

static bool has_subject_and_queue(const struct remote_sub *w, slice subject, slice queue)
{
    return slice_eq(sub_subject(w->sub), subject) && slice_eq(sub_queue(w->sub), queue);
}

static struct remote_sub *first_remote_sub(const struct table *t, uint64_t hash)
{
    return CONTAINER_OF(table_first(t, hash), struct remote_sub, link);
}

static struct remote_sub *next_remote_sub(const struct remote_sub *w)
{
    return w->next;
}

/* Walks both tables, the one that reaches isolated connections first. `w` is NULL at the start. */
static const struct remote_sub *remote_sub_after(const struct leaf_account *a, uint64_t hash,
                                                 const struct remote_sub *w)
{
    const struct remote_sub *next = w == NULL ? first_remote_sub(&a->server_subs, hash) : next_remote_sub(w);
    return next == NULL && (w == NULL || reaches_isolated(w->kind)) ? first_remote_sub(&a->leaf_subs, hash)
                                                                    : next;
}

/* Updates the subscription count that monitoring shows for the subscription's leaf connection. */
static void count_interest(const struct sub *sub, int64_t by)
{
    struct leaf *f = leaf_of_sub(sub);
    if (f != NULL)
        f->interests += (uint64_t)by;
}

static uint64_t hash_of_address(const struct leaf_account *a, const struct sub *sub)
{
    return table_hash_u64(&a->later_subs, (uint64_t)(uintptr_t)sub);
}

static void add_remote_sub(struct leaf_account *a, const struct sub *sub, unsigned kind)
{
    uint64_t hash = hash_of(a, sub_subject(sub), sub_queue(sub));
    struct remote_sub *w = must_malloc(sizeof *w), *head = first_remote_sub(table_for(a, kind), hash);
    *w = (struct remote_sub){.sub = sub, .kind = kind, .previous = head};
    if (head == NULL) {
        table_add(table_for(a, kind), &w->link, hash);
    } else {
        w->next = head->next;
        head->next = w;
        if (w->next != NULL)
            w->next->previous = w;
        table_add(&a->later_subs, &w->link, hash_of_address(a, sub));
    }
    count_interest(sub, 1);
}

static struct remote_sub *find_later_remote_sub(const struct leaf_account *a, const struct sub *sub)
{
    struct table_link *link = table_first(&a->later_subs, hash_of_address(a, sub));
    while (link != NULL && CONTAINER_OF(link, struct remote_sub, link)->sub != sub)
        link = table_next(link);
    return CONTAINER_OF(link, struct remote_sub, link);
}

/* Removes the record of a remote subscription in constant time, however many servers subscribe to the
 * subject. */
static void remove_remote_sub(struct leaf_account *a, const struct sub *sub, unsigned kind)
{
    uint64_t hash = hash_of(a, sub_subject(sub), sub_queue(sub));
    struct remote_sub *head = first_remote_sub(table_for(a, kind), hash);
    struct remote_sub *w = head != NULL && head->sub == sub ? head : find_later_remote_sub(a, sub);
    if (w == NULL)
        return; /* It was never recorded, because an allocation failed. */
    if (w->next != NULL)
        w->next->previous = w->previous;
    if (w != head) {
        w->previous->next = w->next;
    } else if (w->next != NULL) {
        table_remove(&a->later_subs, &w->next->link);
        table_add(table_for(a, kind), &w->next->link, hash);
    }
    table_remove(w == head ? table_for(a, kind) : &a->later_subs, &w->link);
    count_interest(sub, -1);
    free(w);
}

struct leaf_account *leaf_account_new(struct env *env)
{
    static const char letters[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    struct leaf_account *a = must_calloc(1, sizeof *a);
    uint8_t random[22];
    pthread_mutex_init(&a->lock, NULL);
    env_random(env, random, sizeof random);
    env_random(env, &a->server_subs.seed, sizeof a->server_subs.seed);
    a->leaf_subs.seed = a->later_subs.seed = a->accepted.seed = a->catalog.subjects.table.seed =
        a->server_subs.seed;
    char *to = stpcpy(a->loop_subject, "$LDS.");
    for (size_t i = 0; i < sizeof random; i++)
        *to++ = letters[random[i] % 62];
    return a;
}

void leaf_account_free(struct leaf_account *a)
{
    if (a == NULL)
        return;
    table_free_items(&a->server_subs);
    table_free_items(&a->leaf_subs);
    table_free_items(&a->later_subs);
    (void)table_take_all(&a->accepted);
    adverts_free(&a->catalog.subjects);
    pthread_mutex_destroy(&a->lock);
    free(a);
}

/* ---- the catalog for isolated connections ---- */

/* Records the present state of a subject, of which this server's clients have `local` subscriptions. */
static void catalog_update(struct leaf_account *a, slice subject, slice queue, uint64_t local)
{
    const struct adverts_key key = {0, subject, queue, SLICE_EMPTY};
    uint64_t before;
    if (a->catalog.users == 0)
        return;
    const struct remote_sub *w =
        local > 0 ? NULL : first_remote_sub(&a->server_subs, hash_of(a, subject, queue));
    while (w != NULL && !has_subject_and_queue(w, subject, queue))
        w = next_remote_sub(w);
    adverts_set(&a->catalog.subjects, &key, local > 0 || w != NULL ? local + 1 : 0, &before);
}

static void catalog_release(struct leaf_catalog *c)
{
    assert(c->users > 0);
    if (--c->users > 0)
        return;
    adverts_free(&c->subjects);
    c->filled = c->lossy = false;
}

/* ---- advertising to leaf nodes ---- */

/* Returns whether the subscription stands for a local service import or mapping, and not for another
 * server. */
static bool is_import(const struct sub *sub)
{
    return delivery_kind(sub) == DELIVERY_SERVICE_IMPORT;
}

/* Returns the leaf cluster that the subscription comes from, or an empty slice. For a route, it is the first
 * part of the sid. */
static slice cluster_of(const struct sub *sub)
{
    const struct delivery_peer *from = (const struct delivery_peer *)sub->target;
    if (delivery_kind(sub) == DELIVERY_LEAF)
        return from->cluster;
    if (!(sub->flags & DELIVERY_SUB_LEAF_ORIGIN))
        return SLICE_EMPTY;
    slice sid = sub_sid(sub);
    const uint8_t *end = memchr(sid.ptr, ' ', sid.len);
    return slice_first(sid, end == NULL ? sid.len : (size_t)(end - sid.ptr));
}

static enum remote_sub_kind kind_of(const struct sub *sub)
{
    const struct delivery_peer *from = (const struct delivery_peer *)sub->target;
    if (is_import(sub))
        return REMOTE_SUB_IMPORT;
    if (delivery_kind(sub) == DELIVERY_LEAF)
        return from->spoke ? REMOTE_SUB_REMOTE : REMOTE_SUB_LEAF;
    return cluster_of(sub).len > 0 ? REMOTE_SUB_REMOTE : REMOTE_SUB_SERVER;
}

bool leaf_is_sub_from_leaf_node(const struct sub *sub)
{
    const enum delivery_kind by = delivery_kind(sub);
    return (by == DELIVERY_LEAF || by == DELIVERY_ROUTE) && kind_of(sub) >= REMOTE_SUB_REMOTE;
}

static bool receives_kind(const struct leaf *to, enum remote_sub_kind kind)
{
    return kind == REMOTE_SUB_IMPORT || ((kind == REMOTE_SUB_SERVER || !to->link.peer.isolated) &&
                                         (kind == REMOTE_SUB_LEAF || !to->link.peer.spoke));
}

/* Returns the key of a remote subscription's owner: its leaf cluster or, without one, its connection. A
 * subscription is never advertised to its owner. */
static struct adverts_key owner_key(enum remote_sub_kind kind, const void *peer, slice cluster)
{
    uint64_t who = cluster.len > 0 ? 0 : (uint64_t)(uintptr_t)peer;
    return (struct adverts_key){.account = who * REMOTE_SUB_KINDS + kind, .subject = cluster};
}

static struct adverts_key owner_of(const struct sub *sub)
{
    return owner_key(kind_of(sub), sub->target, is_import(sub) ? SLICE_EMPTY : cluster_of(sub));
}

static bool same_owner(const struct adverts_key *a, const struct adverts_key *b)
{
    return a->account == b->account && slice_eq(a->subject, b->subject);
}

/* Returns the number of queue members on other servers that this connection may see, or 0 or 1 for plain
 * interest. It walks the subject's remote subscriptions. */
static uint64_t count_for(const struct leaf_account *a, const struct leaf *to, slice subject, slice queue)
{
    uint64_t hash = hash_of(a, subject, queue), n = 0;
    for (const struct remote_sub *w = remote_sub_after(a, hash, NULL); w != NULL && (n == 0 || queue.len > 0);
         w = remote_sub_after(a, hash, w)) {
        if (to->link.peer.isolated && !reaches_isolated(w->kind))
            break;
        if (!receives_kind(to, (enum remote_sub_kind)w->kind) || !has_subject_and_queue(w, subject, queue))
            continue;
        const struct adverts_key owner = owner_of(w->sub),
                                 own = owner_key((enum remote_sub_kind)w->kind, &to->link.peer,
                                                 to->link.peer.cluster);
        if (!same_owner(&owner, &own))
            n += queue.len > 0 ? w->sub->weight : 1;
    }
    return n;
}

/* The sums of the remote subscriptions of one subject, from which each connection's count takes one step. */
struct tally {
    uint64_t all[REMOTE_SUB_KINDS];
    struct adverts by_owner;
};

/* With fewer remote subscriptions than this, they are walked for each connection instead. */
enum { TALLY_FROM = 8 };

/* Adds up the subject's remote subscriptions, separately for each leaf cluster or other owner (owner_of).
 * Returns false if there are fewer than TALLY_FROM. The caller frees `by_owner` in any case. */
static bool count_subs_per_cluster_or_link(const struct leaf_account *a, slice subject, slice queue,
                                           struct tally *t)
{
    uint64_t hash = hash_of(a, subject, queue), before;
    size_t few = 0;
    *t = (struct tally){.by_owner.table.seed = a->server_subs.seed};
    for (const struct remote_sub *w = remote_sub_after(a, hash, NULL); w != NULL && few < TALLY_FROM;
         w = remote_sub_after(a, hash, w))
        few++;
    if (few < TALLY_FROM)
        return false;
    for (const struct remote_sub *w = remote_sub_after(a, hash, NULL); w != NULL;
         w = remote_sub_after(a, hash, w)) {
        if (!has_subject_and_queue(w, subject, queue))
            continue;
        const struct adverts_key owner = owner_of(w->sub);
        uint64_t members = queue.len > 0 ? w->sub->weight : 1;
        t->all[w->kind] += members;
        adverts_set(&t->by_owner, &owner, adverts_get(&t->by_owner, &owner) + members, &before);
    }
    return true;
}

static uint64_t tallied_for(const struct tally *t, const struct leaf *to)
{
    uint64_t n = 0;
    for (enum remote_sub_kind kind = 0; kind < REMOTE_SUB_KINDS; kind++) {
        const struct adverts_key own = owner_key(kind, &to->link.peer, to->link.peer.cluster);
        if (t->all[kind] > 0 && receives_kind(to, kind))
            n += t->all[kind] - adverts_get(&t->by_owner, &own);
    }
    return n;
}

/* Returns whether adding or removing this subscription may change what any connection is sent. It does not if
 * all connections are isolated from it, or if it is plain interest that two other owners of its kind have
 * too. */
static bool may_change_adverts(struct leaf_account *a, const struct sub *sub, enum remote_sub_kind kind)
{
    uint64_t hash = hash_of(a, sub_subject(sub), sub_queue(sub));
    struct adverts_key first = {0};
    bool seen = false;
    if ((reaches_isolated(kind) ? a->leafs : a->not_isolated) == NULL)
        return false;
    for (const struct remote_sub *w = first_remote_sub(table_for(a, kind), hash);
         w != NULL && !sub_has_queue(sub); w = next_remote_sub(w)) {
        if (w->sub == sub || w->kind != kind || !has_subject_and_queue(w, sub_subject(sub), SLICE_EMPTY))
            continue;
        const struct adverts_key owner = owner_of(w->sub);
        if (seen && !same_owner(&first, &owner))
            return false;
        first = owner;
        seen = true;
    }
    return true;
}

/* Returns whether this server imports or maps the subject. A hub advertises such a subject even if the
 * permissions would not. */
static bool is_imported(const struct leaf_account *a, slice subject, slice queue)
{
    uint64_t hash = hash_of(a, subject, queue);
    const struct remote_sub *w = first_remote_sub(&a->server_subs, hash);
    while (w != NULL && !(w->kind == REMOTE_SUB_IMPORT && has_subject_and_queue(w, subject, queue)))
        w = next_remote_sub(w);
    return w != NULL;
}

/* Returns whether the subject is an import, a mapping or the JetStream API, which a hub advertises despite
 * the permissions. The API is an import in a cluster, but a local subscription on a single server. */
static bool is_api(const struct leaf_account *a, const struct leaf *f, slice subject, slice queue,
                   uint64_t local)
{
    if (queue.len > 0 || !slice_eq_str(subject, "$JS.API.>"))
        return is_imported(a, subject, queue);
    return !f->hides_api && (local > 0 || is_imported(a, subject, queue));
}

/* Hides $JS.API.> from the peer if neither this server nor the account has JetStream, because a Go leaf node
 * that is sent this wildcard also applies its deny_imports to what it exports. Returns whether the setting
 * has changed. */
bool leaf_follow_jetstream(struct leaf *f)
{
    const struct account_jetstream *js =
        accounts_jetstream_of(accounts_now(f->link.params->accounts), f->principal.account->name);
    bool hides = !link_settings_of(f->link.params)->jetstream && js != NULL && !js->enabled;
    return atomic_exchange(&f->hides_api, hides) != hides;
}

static void write_line(struct leaf *f, struct touched *t, slice subject, slice queue, uint64_t number)
{
    struct codec_fabric_event e = {
        .kind = number > 0 ? CODEC_FABRIC_SUB : CODEC_FABRIC_UNSUB,
        .verb = number > 0 ? CODEC_VERB_LS_ADD : CODEC_VERB_LS_DEL,
        .interest = {.subject = subject,
                     .queue = queue,
                     .weight = number > UINT32_MAX ? UINT32_MAX : (uint32_t)number}};
    interest_line_write(&f->link, t, &e, subject.len + queue.len);
}

static void advertise(struct leaf *f, struct touched *t, slice subject, slice queue, uint64_t count)
{
    const struct adverts_key key = {0, subject, queue, SLICE_EMPTY};
    uint64_t before;
    adverts_set(&f->adverts, &key, count, &before);
    if (before != count)
        write_line(f, t, subject, queue, count);
}

/* Advertises what differs from what the connection has received. The caller holds a->lock. */
static void advertise_difference(struct leaf_account *a, struct leaf *f, struct touched *t, slice subject,
                                 slice queue, uint64_t local, const struct tally *tally)
{
    uint64_t now = local;
    if (local == 0 || queue.len > 0)
        now += tally != NULL ? tallied_for(tally, f) : count_for(a, f, subject, queue);
    if (mqtt_owns_subject(subject))
        now = mqtt_hooks.leaf.interest_to_peer(f, subject, queue, now);
    if (now > 0 && !leaf_rules_may_advertise(leaf_rules_of(f), subject, queue) &&
        (f->link.peer.spoke || !is_api(a, f, subject, queue, local) ||
         leaf_rules_peer_refuses(leaf_rules_of(f), subject, queue)))
        now = 0;
    if (queue.len == 0 && now > 0)
        now = 1;
    if (queue.len == 0 && leaf_choice_applies(f, subject)) {
        /* This comes first, so that the hub sends no message without choosing a server for it. */
        advertise(f, t, subject, slice_str(f->choice_group), now > 0 && is_imported(a, subject, queue));
    }
    advertise(f, t, subject, queue, now);
}

/* Advertises a change to every connection, or without `isolated_too` to those that are not isolated. */
static void advertise_to_leafs(struct leaf_account *a, struct epoch_reader *caller, slice subject,
                               slice queue, uint64_t local, bool isolated_too)
{
    struct notifier t;
    struct tally tally;
    if (a->leafs == NULL)
        return;
    bool tallied = count_subs_per_cluster_or_link(a, subject, queue, &tally);
    notifier_begin(&t, caller);
    for (struct leaf *f = isolated_too ? a->leafs : a->not_isolated; f != NULL;
         f = isolated_too ? f->next : f->next_not_isolated)
        advertise_difference(a, f, t.touched, subject, queue, local, tallied ? &tally : NULL);
    notifier_end(&t);
    adverts_free(&tally.by_owner);
}

void leaf_interest_changed(struct account_link *at, struct epoch_reader *caller, slice subject, slice queue,
                           uint64_t local)
{
    struct leaf_account *a = at->leafs;
    pthread_mutex_lock(&a->lock);
    catalog_update(a, subject, queue, local);
    advertise_to_leafs(a, caller, subject, queue, local, true);
    pthread_mutex_unlock(&a->lock);
}

/* ---- advertising to routes ---- */

/* Returns whether the subscription comes from a leaf node whose hub is this server. */
static bool is_from_own_leaf(const struct sub *sub)
{
    const struct delivery_peer *from = (const struct delivery_peer *)sub->target;
    return delivery_kind(sub) == DELIVERY_LEAF && !from->spoke;
}

static uint64_t count_of(const struct leaf_account *a, slice cluster, slice subject, slice queue)
{
    uint64_t hash = hash_of(a, subject, queue), n = 0;
    const struct remote_sub *w = first_remote_sub(&a->leaf_subs, hash);
    for (; w != NULL && (n == 0 || queue.len > 0); w = next_remote_sub(w)) {
        if (w->kind == REMOTE_SUB_LEAF && slice_eq(cluster_of(w->sub), cluster) &&
            has_subject_and_queue(w, subject, queue))
            n += queue.len > 0 ? w->sub->weight : 1;
    }
    return n;
}

static slice origin_text(slice cluster)
{
    return cluster.len > 0 ? cluster : SLICE_LIT("_");
}

static void advertise_to_routes(struct account_link *at, struct epoch_reader *caller, const struct sub *sub)
{
    slice cluster = cluster_of(sub), subject = sub_subject(sub), queue = sub_queue(sub);
    const struct route_set *routes = atomic_load_explicit(&at->fabric->routes, memory_order_acquire);
    /* A route that connects later gets all interest by a replay. */
    if (is_from_own_leaf(sub) && routes != NULL && routes->count > 0)
        route_leaf_interest(at, caller, origin_text(cluster), subject, queue,
                            count_of(at->leafs, cluster, subject, queue));
}

void leaf_each_origin(struct leaf_account *a, slice subject, slice queue,
                      void (*fn)(void *ctx, slice origin, slice subject, slice queue, uint64_t number),
                      void *ctx)
{
    uint64_t hash = hash_of(a, subject, queue);
    pthread_mutex_lock(&a->lock);
    const struct remote_sub *w = first_remote_sub(&a->leaf_subs, hash);
    for (; w != NULL; w = next_remote_sub(w)) { /* a cluster may come twice, with the same number */
        if (has_subject_and_queue(w, subject, queue) && is_from_own_leaf(w->sub))
            fn(ctx, origin_text(cluster_of(w->sub)), subject, queue,
               queue.len == 0 ? 1 : count_of(a, cluster_of(w->sub), subject, queue));
    }
    pthread_mutex_unlock(&a->lock);
}

/* ---- the sublist's hook for remote subscriptions ---- */

void leaf_remote_changed(void *ctx, struct epoch_reader *caller, const struct sub *sub, bool came,
                         uint64_t local)
{
    struct account_link *at = ctx;
    struct leaf_account *a = at->leafs;
    enum remote_sub_kind kind = kind_of(sub);
    pthread_mutex_lock(&a->lock);
    if (!came)
        remove_remote_sub(a, sub, kind);
    else
        add_remote_sub(a, sub, kind);
    if (reaches_isolated(kind))
        catalog_update(a, sub_subject(sub), sub_queue(sub), local);
    if (may_change_adverts(a, sub, kind))
        advertise_to_leafs(a, caller, sub_subject(sub), sub_queue(sub), local, reaches_isolated(kind));
    advertise_to_routes(at, caller, sub);
    pthread_mutex_unlock(&a->lock);
}

/* ---- a new leaf node ---- */

static void advertise_replayed_subject(void *ctx, struct epoch_reader *, slice subject, slice queue, uint64_t,
                                       uint64_t after)
{
    struct leaf *f = ctx;
    struct leaf_account *a = f->at->leafs;
    pthread_mutex_lock(&a->lock);
    if (f->link.peer.isolated)
        catalog_update(a, subject, queue, after);
    advertise_difference(a, f, &f->link.conn.loop->touched, subject, queue, after, NULL);
    pthread_mutex_unlock(&a->lock);
}

void leaf_advertise(struct leaf *f, slice subject)
{
    advertise_replayed_subject(f, NULL, subject, SLICE_EMPTY, 0, 1);
}

void leaf_advertise_subject_to_peer(struct leaf *f, slice subject)
{
    struct leaf_account *a = f->at->leafs;
    pthread_mutex_lock(&a->lock);
    advertise_difference(a, f, &f->link.conn.loop->touched, subject, SLICE_EMPTY, 1, NULL);
    pthread_mutex_unlock(&a->lock);
}

static void advertise_catalog_entry(void *ctx, const struct adverts_key *key, uint64_t value)
{
    struct leaf *f = ctx;
    advertise_difference(f->at->leafs, f, &f->link.conn.loop->touched, key->subject, key->queue, value - 1,
                         NULL);
}

/* Advertises the next subjects. Returns false after the last one. */
static bool replay_step(struct leaf *f)
{
    struct leaf_account *a = f->at->leafs;
    bool more =
        !f->from_catalog && sublist_replay_step(f->principal.account->sublist, &f->replay,
                                                &f->link.conn.loop->reader, advertise_replayed_subject, f);
    pthread_mutex_lock(&a->lock);
    if (f->from_catalog)
        more =
            adverts_walk(&a->catalog.subjects, &f->catalog_cursor, SUBLIST_BATCH, advertise_catalog_entry, f);
    else if (f->link.peer.isolated && !more)
        a->catalog.filled = true;
    pthread_mutex_unlock(&a->lock);
    return more;
}

/* Replays one page in each turn, so that a million subscriptions do not stall the loop. */
static void replay_some(void *ctx)
{
    struct leaf *f = ctx;
    struct net_loop *l = f->link.conn.loop;
    if (!f->link.conn.closing && replay_step(f) && !f->link.conn.closing)
        net_arm(l, &f->replay_timer, l->now, replay_some, f);
}

/* Advertises the loop detection subject and prepares replay_some. The caller holds a->lock. */
static void start_replay(const struct leaf_account *a, struct leaf *f)
{
    write_line(f, &f->link.conn.loop->touched, slice_str(a->loop_subject), SLICE_EMPTY, 1);
    f->replay = (struct sublist_scan){0};
    f->catalog_cursor = 0;
    f->from_catalog = f->link.peer.isolated && a->catalog.filled && !a->catalog.lossy;
}

/* Adds the connection to its account's lists. The caller holds a->lock, also for unregister_leaf. */
static void register_leaf(struct leaf_account *a, struct leaf *f)
{
    leaf_claim_name(a, f);
    f->next = a->leafs;
    f->previous = &a->leafs;
    if (f->next != NULL)
        f->next->previous = &f->next;
    a->leafs = f;
    if (f->link.peer.isolated) {
        a->catalog.users++;
    } else {
        f->next_not_isolated = a->not_isolated;
        a->not_isolated = f;
    }
}

static void unregister_leaf(struct leaf_account *a, struct leaf *f)
{
    leaf_release_name(a, f);
    *f->previous = f->next;
    if (f->next != NULL)
        f->next->previous = f->previous;
    if (f->link.peer.isolated)
        catalog_release(&a->catalog);
    else
        SLIST_UNLINK(&a->not_isolated, f, next_not_isolated);
}

static void refuse_loop(struct leaf *f)
{
    leaf_delay_redial(&f->link, LEAF_HOLD);
    link_refuse(&f->link, "Protocol Violation",
                "Loop detected for leafnode account=\"%.*s\". Delaying attempt to reconnect for 30s",
                LOG_SLICE(f->principal.account->name));
}

/* Returns whether the dialled hub's cluster is already connected as a leaf node of this server, which would
 * form a loop. */
static bool forms_loop(const struct leaf *f, const struct leaf *others)
{
    if (f->link.dial == NULL || f->cluster[0] == '\0')
        return false;
    while (others != NULL && (others->link.dial != NULL || strcmp(others->cluster, f->cluster) != 0))
        others = others->next;
    return others != NULL;
}

bool leaf_begin_interest(struct leaf *f)
{
    struct fabric *fabric = leaf_nodes_of(f)->fabric;
    if (fabric_account(fabric, f->principal.account) == NULL)
        fabric->events->accounts_needed(fabric); /* the account was loaded a moment ago */
    struct account_link *at = fabric_account(fabric, f->principal.account);
    if (at == NULL || at->leafs == NULL)
        return false;
    pthread_mutex_lock(&at->leafs->lock);
    bool round = forms_loop(f, at->leafs->leafs);
    pthread_mutex_unlock(&at->leafs->lock);
    if (round) {
        refuse_loop(f);
        return true;
    }
    f->at = at;
    link_register_for_surveys(&f->link);
    leaf_choice_begin(f);
    (void)leaf_follow_jetstream(f);
    pthread_mutex_lock(&at->leafs->lock);
    register_leaf(at->leafs, f);
    start_replay(at->leafs, f);
    pthread_mutex_unlock(&at->leafs->lock);
    replay_some(f);
    return true;
}

void leaf_readvertise(struct leaf *f)
{
    pthread_mutex_lock(&f->at->leafs->lock);
    adverts_free(&f->adverts);
    start_replay(f->at->leafs, f);
    pthread_mutex_unlock(&f->at->leafs->lock);
    replay_some(f);
}

/* ---- the peer's interest ---- */

/* Returns whether the subject is for loop detection or gateway replies. Such interest does not follow stream
 * imports. */
static bool is_link_internal_subject(slice subject)
{
    return slice_starts(subject, SLICE_LIT("$LDS.")) || slice_starts(subject, SLICE_LIT("_GR_."));
}

static void remove_interest(struct leaf *f, struct sub *sub)
{
    struct epoch_reader *r = &f->link.conn.loop->reader;
    sid_map_remove(&f->subs, sub);
    shadows_leave(&f->shadows, sub, r);
    sublist_remove(f->principal.account->sublist, r, sub);
}

/* `known` is the same queue interest with another weight, or NULL. It is removed last, so that no message in
 * between finds the group without this member. Returns false on allocation failure. */
static bool add_interest(struct leaf *f, const struct codec_fabric_interest *in, slice key, struct sub *known)
{
    struct epoch_reader *r = &f->link.conn.loop->reader;
    struct account *a = f->principal.account;
    struct sub *sub = sub_new(in->subject, in->queue, key, (struct sub_target *)&f->link.peer);
    if (sub == NULL)
        return false;
    delivery_set_kind(sub, DELIVERY_LEAF);
    sub->flags |= SUB_REMOTE;
    sub->born = sub_time(f->link.conn.loop->now);
    if (in->queue.len > 0)
        sub->weight = (uint16_t)(in->weight > SUB_WEIGHT_MAX ? SUB_WEIGHT_MAX
                                 : in->weight > 0            ? in->weight
                                                             : 1);
    if (sublist_insert(a->sublist, r, sub) < 0) {
        sub_free(sub);
        return false;
    }
    bool complete = is_link_internal_subject(in->subject) || shadows_follow(&f->shadows, a, sub, r);
    if (known != NULL)
        remove_interest(f, known);
    sid_map_insert(&f->subs, sub);
    return complete;
}

void leaf_follow_streams(struct leaf *f)
{
    const struct share *share = account_share(f->principal.account);
    size_t at = 0;
    if (f->shadows.table.count == 0 && (share == NULL || share->stream_count == 0))
        return;
    for (struct sub *sub; (sub = sid_map_next(&f->subs, &at)) != NULL;) {
        if (!is_link_internal_subject(sub_subject(sub)) &&
            !shadows_follow(&f->shadows, f->principal.account, sub, &f->link.conn.loop->reader))
            link_close_out_of_memory(&f->link);
    }
}

static bool is_refused(struct leaf *f, slice subject, slice queue)
{
    enum leaf_verdict v = leaf_rules_may_subscribe(leaf_rules_of(f), subject, queue);
    if (v == LEAF_VIOLATION && !f->narrowed)
        leaf_permission_violation(f, false, subject);
    return v != LEAF_ALLOW;
}

void leaf_on_interest(struct link *l, const struct codec_fabric_interest *in, bool gained)
{
    struct leaf *f = leaf_of(l);
    if (f->at == NULL)
        return;
    if (!codec_subject_is_subscription(in->subject)) {
        if (gained)
            net_conn_send(&l->conn, SLICE_LIT("-ERR 'Invalid Subscription'\r\n"));
        return;
    }
    const bool is_mqtt = mqtt_owns_subject(in->subject);
    if (gained && (is_refused(f, in->subject, in->queue) ||
                   (is_mqtt && mqtt_hooks.leaf.refuses_interest(f, in->subject))))
        return;
    if (gained && slice_eq_str(in->subject, f->at->leafs->loop_subject)) {
        refuse_loop(f);
        return;
    }
    struct interest_key made;
    interest_key_make(&made, CODEC_LEAF, in);
    const slice key = made.text;
    struct sub *known = key.len == 0 ? NULL : sid_map_find(&f->subs, key);
    bool ok = key.len > 0;
    if (known != NULL && !gained)
        remove_interest(f, known);
    else if (ok && gained && (known != NULL ? in->queue.len > 0 : leaf_has_room_for_sub(f)))
        ok = add_interest(f, in, key, known);
    interest_key_free(&made);
    if (!ok || (is_mqtt && in->queue.len == 0 && !mqtt_hooks.leaf.note_interest(f, in->subject, gained)))
        link_close_out_of_memory(l);
    else if (gained)
        leaf_extension_on_peer_subscription(f, in->subject);
}

void leaf_prefetch_interest(struct link *l, const struct codec_fabric_interest *in)
{
    const struct leaf *f = leaf_of(l);
    if (f->at != NULL)
        interest_prefetch(&f->subs, f->principal.account->sublist, CODEC_LEAF, in);
}

void leaf_drop_interest(struct leaf *f)
{
    struct epoch_reader *r = &f->link.conn.loop->reader;
    if (f->at != NULL) {
        struct leaf_account *a = f->at->leafs;
        pthread_mutex_lock(&a->lock);
        unregister_leaf(a, f);
        adverts_free(&f->adverts);
        pthread_mutex_unlock(&a->lock);
    }
    size_t at = 0;
    mqtt_hooks.leaf.close(f);
    shadows_clear(&f->shadows, SIZE_MAX, r);
    for (struct sub *sub; (sub = sid_map_next(&f->subs, &at)) != NULL;)
        sublist_remove(f->principal.account->sublist, r, sub);
    sid_map_free(&f->subs);
    f->at = NULL;
}
