/* The peer's interest on a route, kept by account: docs/spec/fabric.md 3.10.
 *
 * The subscriptions of a loaded account stand in its sublist. Those of any other account are held here
 * (held_interest.h) while the account is requested from the resolver, and enter the sublist when it is
 * loaded. */
#include "fabric/route/route.h"

#include "base/must.h"
#include "account/loader.h"
#include "fabric/link/interest_key.h"
#include "fabric/link/no_memory.h"

#include <midge/subject.h>
#include <stdlib.h>

struct route_account {
    struct account *account; /* a reference; NULL: not loaded, and `subs` are held */
    struct sid_map subs;     /* by interest_key */
    struct held_account held;
    slice name; /* in `text` */
    uint8_t text[];
};

static struct epoch_reader *reader_of(const struct route *r)
{
    return &r->link.conn.loop->reader;
}

/* ---- subscriptions ---- */

static struct sub *make_sub(struct route *r, slice subject, slice queue, slice key, uint32_t weight)
{
    struct sub *sub = sub_new(subject, queue, key, (struct sub_target *)&r->link.peer);
    if (sub == NULL)
        return NULL;
    delivery_set_kind(sub, DELIVERY_ROUTE);
    sub->flags |= SUB_REMOTE | (key.ptr[0] != ' ' ? DELIVERY_SUB_LEAF_ORIGIN : 0);
    if (queue.len > 0)
        sub->weight = (uint16_t)(weight > SUB_WEIGHT_MAX ? SUB_WEIGHT_MAX : weight > 0 ? weight : 1);
    return sub;
}

/* Puts a subscription into the sublist, or holds it. Frees it and returns false when neither is possible. */
static bool insert_or_hold_sub(struct route *r, struct route_account *a, struct sub *sub)
{
    bool placed = a->account != NULL ? sublist_insert(a->account->sublist, reader_of(r), sub) >= 0
                                     : held_add(&r->link, &r->held, &a->held, a->name, sub);
    if (!placed)
        sub_free(sub);
    else if (a->account != NULL)
        atomic_fetch_add_explicit(&r->interests, 1, memory_order_relaxed);
    return placed;
}

/* Undoes insert_or_hold_sub and frees the subscription. */
static void release(struct route *r, struct route_account *a, struct sub *sub)
{
    if (a->account != NULL) {
        atomic_fetch_sub_explicit(&r->interests, 1, memory_order_relaxed);
        sublist_remove(a->account->sublist, reader_of(r), sub);
    } else {
        held_remove(&r->held, &a->held, sub);
        sub_free(sub);
    }
}

static void remove_sub(struct route *r, struct route_account *a, struct sub *sub)
{
    sid_map_remove(&a->subs, sub);
    release(r, a, sub);
}

/* Adds a subscription of the peer. `known` is the same interest with another weight, or NULL. It is removed
 * last, so that leaf nodes and other clusters never see the group without members. Returns false on
 * allocation failure. */
static bool add_sub(struct route *r, struct route_account *a, struct sub *sub, struct sub *known)
{
    if (sub == NULL)
        return false;
    if (!insert_or_hold_sub(r, a, sub))
        return a->account == NULL; /* held_add records what it could not hold. */
    if (known != NULL)
        remove_sub(r, a, known);
    sid_map_insert(&a->subs, sub);
    return true;
}

/* ---- accounts ---- */

/* Requests the accounts that are still missing, for as long as there are any. */
static void retry_missing_accounts(void *ctx)
{
    struct route *r = ctx;
    struct net_loop *l = r->link.conn.loop;
    bool missing = false;
    for (size_t i = 0; r->held.names > 0 && i < r->accounts.count; i++) {
        const struct route_account *a = r->accounts.items[i].value;
        if (a->account == NULL && accounts_can_load(r->link.params->accounts, a->name)) {
            accounts_lookup(r->link.params->accounts, a->name);
            missing = true;
        }
    }
    if (missing)
        net_arm(l, &r->retry_timer, l->now + ACCOUNTS_RETRY_NS, retry_missing_accounts, r);
}

static void bind_account(struct route *r, struct route_account *a, struct account *account)
{
    struct net_loop *l = r->link.conn.loop;
    a->account = account == NULL ? NULL : account_ref(account);
    if (a->account != NULL)
        return;
    r->held.names++;
    if (r->retry_timer.slot == 0)
        net_arm(l, &r->retry_timer, l->now + ACCOUNTS_RETRY_NS, retry_missing_accounts, r);
}

/* Removes all of the peer's subscriptions in the account and drops the reference to the account. */
static void unbind_account(struct route *r, struct route_account *a)
{
    size_t at = 0;
    for (struct sub *sub; (sub = sid_map_next(&a->subs, &at)) != NULL;)
        release(r, a, sub);
    sid_map_free(&a->subs);
    r->held.names -= a->account == NULL;
    account_unref(a->account, reader_of(r));
}

static struct route_account *add_account(struct route *r, slice name)
{
    struct account *account = accounts_lookup(r->link.params->accounts, name);
    if (account == NULL && !held_has_room(&r->link, &r->held, name))
        return NULL;
    struct route_account *a = must_calloc(1, sizeof *a + name.len);
    memcpy(a->text, slice_ptr(name), name.len);
    a->name = slice_make(a->text, name.len);
    a->subs.seed = r->seed;
    names_put(&r->accounts, a->name, a);
    bind_account(r, a, account);
    return a;
}

static void remove_account(struct route *r, struct route_account *a)
{
    names_take(&r->accounts, a->name);
    unbind_account(r, a);
    free(a);
}

/* Moves the interest to the account that has its name now, if that has changed. Returns false when it has
 * closed the route. */
static bool rebind_account_if_changed(struct route *r, struct route_account *a)
{
    struct account *now = accounts_find(accounts_now(r->link.params->accounts), a->name);
    if (now == a->account)
        return true;
    if (now != NULL && a->held.incomplete) {
        held_resync(&r->link, a->name);
        return false;
    }
    struct route_account before = *a;
    size_t at = 0;
    a->subs = (struct sid_map){.seed = r->seed};
    a->held = (struct held_account){0};
    bind_account(r, a, now);
    for (const struct sub *s; (s = sid_map_next(&before.subs, &at)) != NULL;) {
        if (!add_sub(r, a, make_sub(r, sub_subject(s), sub_queue(s), sub_sid(s), s->weight), NULL))
            link_close_out_of_memory(&r->link);
    }
    unbind_account(r, &before);
    return true;
}

void route_follow_accounts(struct route *r)
{
    size_t i = 0;
    while (i < r->accounts.count && rebind_account_if_changed(r, r->accounts.items[i].value))
        i++;
}

/* ---- what the peer advertises ---- */

void route_on_interest(struct link *l, const struct codec_fabric_interest *said, bool gained)
{
    struct route *r = route_of(l);
    struct codec_fabric_interest in = *said;
    if (r->account[0] != '\0')
        in.account = slice_str(r->account);
    if (!codec_subject_is_subscription(in.subject)) {
        link_log(l, LOG_DBG, "interest in an invalid subject was ignored");
        return;
    }
    if (gained && !route_permits_subject(route_permissions_of(fabric_of(r))->export, in.subject)) {
        link_log(l, LOG_DBG, "interest in \"%.*s\" was ignored: it is not exported", LOG_SLICE(in.subject));
        return;
    }
    struct route_account *a = names_get(&r->accounts, in.account);
    if (a == NULL && gained)
        a = add_account(r, in.account);
    if (a == NULL || !rebind_account_if_changed(r, a))
        return;
    struct interest_key made;
    interest_key_make(&made, CODEC_ROUTE, &in);
    const slice key = made.text;
    struct sub *known = key.len == 0 ? NULL : sid_map_find(&a->subs, key);
    bool ok = key.len > 0;
    if (known != NULL && !gained)
        remove_sub(r, a, known);
    else if (key.len > 0 && gained && (known == NULL || in.queue.len > 0))
        ok = add_sub(r, a, make_sub(r, in.subject, in.queue, key, in.weight), known);
    interest_key_free(&made);
    if (a->account == NULL && a->subs.count == 0 && !a->held.incomplete)
        remove_account(r, a);
    if (!ok)
        link_close_out_of_memory(l);
}

void route_prefetch_interest(struct link *l, const struct codec_fabric_interest *said)
{
    const struct route *r = route_of(l);
    struct codec_fabric_interest in = *said;
    if (r->account[0] != '\0')
        in.account = slice_str(r->account);
    const struct route_account *a = names_get(&r->accounts, in.account);
    if (a != NULL && a->account != NULL)
        interest_prefetch(&a->subs, a->account->sublist, CODEC_ROUTE, &in);
}

void route_drop_unexported(struct route *r)
{
    const struct codec_permission *export = route_permissions_of(fabric_of(r))->export;
    for (size_t i = 0; i < r->accounts.count; i++) {
        struct route_account *a = r->accounts.items[i].value;
        size_t at = 0;
        for (struct sub *sub; (sub = sid_map_next(&a->subs, &at)) != NULL;) {
            if (route_permits_subject(export, sub_subject(sub)))
                continue;
            remove_sub(r, a, sub);
            at--; /* Another subscription may have moved into the freed slot. */
        }
    }
}

void route_drop_account(struct route *r, slice account)
{
    struct route_account *a = names_get(&r->accounts, account);
    if (a != NULL)
        remove_account(r, a);
}

void route_drop_interest(struct route *r)
{
    net_disarm(r->link.conn.loop, &r->retry_timer);
    while (r->accounts.count > 0)
        remove_account(r, r->accounts.items[r->accounts.count - 1].value);
    free(r->accounts.items);
    r->accounts = (struct names){0};
}
