/* Stores the interest that a remote cluster advertises: docs/spec/fabric.md 4.7.
 *
 * Each RS+ becomes a subscription of the account here, whose target is the gateway: one match finds clients,
 * routes and other clusters alike. Old servers use optimistic mode, and do not advertise all their interest.
 * For them, and for an account that A+ has restored, the subjects without interest are recorded, and all
 * others are sent (gateways_optimistic). */
#include "fabric/gateway/gateway_private.h"

#include "base/must.h"
#include "account/loader.h"
#include "fabric/link/interest_key.h"
#include "fabric/link/no_memory.h"

#include <midge/subject.h>
#include <stdlib.h>

#define MISSES_MAX 100000

/* ---- accounts ---- */

static struct remote_interest *find(const struct gateway *g, slice account)
{
    return table_get(&g->remote_interest, account);
}

static struct account *account_of(const struct gateway *g, slice name)
{
    return accounts_find(accounts_now(g->link.params->accounts), name);
}

/* Returns the peer's interest in the account, and creates the record if needed. Returns NULL at the limit of
 * records for accounts that are not loaded here. The caller holds the gateway's lock. */
static struct remote_interest *find_or_add_interest(struct gateway *g, slice account, enum interest_mode mode)
{
    struct remote_interest *h = find(g, account);
    if (h != NULL)
        return h;
    struct account *loaded = account_of(g, account);
    if (loaded == NULL && !held_has_room(&g->link, &g->held, account))
        return NULL;
    h = must_calloc(1, sizeof *h + account.len);
    g->held.names += loaded == NULL;
    h->mode = mode;
    h->misses.table.seed = g->subs.seed;
    h->account = loaded;
    h->len = account.len;
    if (account.len > 0)
        memcpy(h->name, account.ptr, account.len);
    table_put(&g->remote_interest, &h->item, slice_make(h->name, h->len));
    return h;
}

/* Sets h->again and updates the gateway's count of such accounts. The caller holds the gateway's lock. */
static void set_again(struct gateway *g, struct remote_interest *h, bool again)
{
    if (h->again != again)
        atomic_fetch_add(&g->again, again ? 1 : SIZE_MAX);
    h->again = again;
}

/* ---- subscriptions ---- */

static struct sub *make_sub(struct gateway *g, slice subject, slice queue, slice key)
{
    struct sub *sub = sub_new(subject, queue, key, (struct sub_target *)&g->link.peer);
    if (sub == NULL) {
        link_close_out_of_memory(&g->link);
        return NULL;
    }
    delivery_set_kind(sub, DELIVERY_ROUTE);
    sub->flags |= SUB_REMOTE;
    return sub;
}

static slice name_of(const struct remote_interest *h)
{
    return slice_make(h->name, h->len);
}

/* Returns the record of the account that the subscription's key begins with. */
static struct remote_interest *record_of_sub(const struct gateway *g, const struct sub *sub)
{
    slice key = sub_sid(sub);
    const uint8_t *end = memchr(key.ptr, ' ', key.len);
    return find(g, slice_first(key, (size_t)(end - key.ptr)));
}

static void count(struct gateway *g, struct remote_interest *h, slice queue, size_t change)
{
    pthread_mutex_lock(&g->lock);
    *(queue.len > 0 ? &h->groups : &h->plain) += change;
    pthread_mutex_unlock(&g->lock);
}

/* Puts a new subscription into its account's sublist, or holds it until the account is loaded. Frees it when
 * neither is possible. */
static void add(struct gateway *g, struct remote_interest *h, struct sub *sub)
{
    if (sub == NULL)
        return;
    sid_map_insert(&g->subs, sub);
    if (h->account != NULL ? sublist_insert(h->account->sublist, &g->link.conn.loop->reader, sub) >= 0
                           : held_add(&g->link, &g->held, &h->held, name_of(h), sub)) {
        count(g, h, sub_queue(sub), 1);
    } else {
        sid_map_remove(&g->subs, sub);
        sub_free(sub);
        if (h->account != NULL) /* held_add records what it could not hold. */
            link_close_out_of_memory(&g->link);
    }
}

/* Frees a subscription that is no longer in g->subs. */
static void release(struct gateway *g, struct remote_interest *h, struct sub *sub)
{
    count(g, h, sub_queue(sub), SIZE_MAX);
    if (h->account != NULL) {
        sublist_remove(h->account->sublist, &g->link.conn.loop->reader, sub);
    } else {
        held_remove(&g->held, &h->held, sub);
        sub_free(sub);
    }
}

static void drop(struct gateway *g, struct remote_interest *h, struct sub *sub)
{
    sid_map_remove(&g->subs, sub);
    release(g, h, sub);
}

static void apply_interest_line(struct gateway *g, struct remote_interest *h,
                                const struct codec_fabric_interest *in, bool gained)
{
    struct interest_key made;
    interest_key_make(&made, CODEC_GATEWAY, in);
    const slice key = made.text;
    struct sub *known = sid_map_find(&g->subs, key);
    /* Held interest serves the first local login. An account that only other clusters use is not fetched, as
     * its JWT would then spread to every resolver, unless its interest comes near the bounds. */
    if (gained && h->account == NULL &&
        (h->held.bytes > HELD_ACCOUNT_MAX / 8 || g->held.bytes > HELD_TOTAL_MAX / 4))
        accounts_lookup(g->link.params->accounts, in->account);
    if (gained && known == NULL)
        add(g, h, make_sub(g, in->subject, in->queue, key));
    else if (!gained && known != NULL)
        drop(g, h, known);
    interest_key_free(&made);
}

/* Records an RS+ or RS- for a plain subject in optimistic mode, in which only the subjects without interest
 * are stored. */
static void note_miss(struct gateway *g, struct remote_interest *h, slice subject, bool gained)
{
    const struct adverts_key key = {.subject = subject};
    uint64_t before;
    pthread_mutex_lock(&g->lock);
    if (gained)
        adverts_forget(&h->misses, subject);
    else if (h->misses.table.count < MISSES_MAX)
        adverts_set(&h->misses, &key, 1, &before);
    pthread_mutex_unlock(&g->lock);
}

void gateway_on_interest(struct link *l, const struct codec_fabric_interest *in, bool gained)
{
    struct gateway *g = gateway_of(l);
    if (!gateway_outbound(g)) {
        link_close(l, "Protocol Violation"); /* Interest may arrive only on outbound connections. */
        return;
    }
    if (!g->registered || !codec_subject_is_subscription(in->subject))
        return;
    bool plain = in->queue.len == 0;
    pthread_mutex_lock(&g->lock);
    struct remote_interest *h =
        plain && gained ? find(g, in->account) : find_or_add_interest(g, in->account, INTEREST_OPTIMISTIC);
    if (h != NULL && h->mode == INTEREST_NONE && !plain && gained)
        h->mode = INTEREST_OPTIMISTIC;
    pthread_mutex_unlock(&g->lock);
    if (h == NULL || (h->mode == INTEREST_NONE && plain))
        return; /* The account gets either every message or none, so single subjects do not matter. */
    if (plain && h->mode != INTEREST_ONLY)
        note_miss(g, h, in->subject, gained);
    if (!plain || h->mode >= INTEREST_TRANSITIONING)
        apply_interest_line(g, h, in, gained);
}

void gateway_prefetch_interest(struct link *l, const struct codec_fabric_interest *in)
{
    const struct gateway *g = gateway_of(l);
    const struct remote_interest *h = find(g, in->account); /* only this loop changes the table */
    if (h != NULL && h->account != NULL)
        interest_prefetch(&g->subs, h->account->sublist, CODEC_GATEWAY, in);
}

/* ---- whole accounts ---- */

/* Removes the peer's plain subscriptions in an account. */
static void drop_plain(struct gateway *g, struct remote_interest *h)
{
    size_t at = 0;
    for (struct sub *sub; h->plain > 0 && (sub = sid_map_next(&g->subs, &at)) != NULL;) {
        slice key = sub_sid(sub);
        if (sub_has_queue(sub) || key.len <= h->len || key.ptr[h->len] != ' ' ||
            memcmp(key.ptr, h->name, h->len) != 0)
            continue;
        drop(g, h, sub);
        at--;
    }
}

void gateway_on_account(struct link *l, slice account, bool gained)
{
    struct gateway *g = gateway_of(l);
    if (!gateway_outbound(g)) {
        link_close(l, "Protocol Violation");
        return;
    }
    if (!g->registered)
        return;
    pthread_mutex_lock(&g->lock);
    struct remote_interest *h = gained ? find(g, account) : find_or_add_interest(g, account, INTEREST_NONE);
    if (h != NULL) {
        adverts_free(&h->misses);
        set_again(g, h, gained);
        h->mode = gained || h->groups > 0 ? INTEREST_OPTIMISTIC : INTEREST_NONE;
    }
    pthread_mutex_unlock(&g->lock);
    if (h != NULL)
        drop_plain(g, h);
    gateways_update_optimistic(gateways_of(g));
}

void gateway_on_all_subs_command(struct gateway *g, slice account, bool ended)
{
    pthread_mutex_lock(&g->lock);
    struct remote_interest *h =
        ended ? find(g, account) : find_or_add_interest(g, account, INTEREST_TRANSITIONING);
    if (h != NULL) {
        h->mode = ended ? INTEREST_ONLY : INTEREST_TRANSITIONING;
        if (ended) {
            adverts_free(&h->misses);
            set_again(g, h, false);
        }
    }
    pthread_mutex_unlock(&g->lock);
    if (ended)
        gateways_update_optimistic(gateways_of(g));
}

/* ---- local accounts that are loaded or removed ---- */

/* Marks the accounts that were loaded, removed or replaced, and returns how many subscriptions they have. */
static size_t mark_moves(struct gateway *g, const struct accounts *t)
{
    size_t subs = 0;
    for (struct remote_interest *h = table_item_after(&g->remote_interest, NULL); h != NULL;
         h = table_item_after(&g->remote_interest, &h->item)) {
        h->moves = accounts_find(t, name_of(h)) != h->account;
        subs += h->moves ? h->plain + h->groups : 0;
    }
    return subs;
}

/* Binds the marked records to their current accounts. Returns a record whose held interest is incomplete
 * although its account is loaded now, or NULL. */
static const struct remote_interest *rebind(struct gateway *g, const struct accounts *t)
{
    const struct remote_interest *incomplete = NULL;
    for (struct remote_interest *h = table_item_after(&g->remote_interest, NULL); h != NULL;
         h = table_item_after(&g->remote_interest, &h->item)) {
        if (!h->moves)
            continue;
        g->held.names -= h->account == NULL;
        h->account = accounts_find(t, name_of(h));
        g->held.names += h->account == NULL;
        incomplete = h->account != NULL && h->held.incomplete ? h : incomplete;
    }
    return incomplete;
}

/* Costs one pass over the subscriptions, however many accounts have changed. */
void gateway_rebind_accounts(struct gateway *g)
{
    const struct accounts *t = accounts_now(g->link.params->accounts);
    size_t moving = mark_moves(g, t), copied = 0, at = 0;
    struct sub **copies = must_calloc(moving + 1, sizeof(struct sub *));
    for (struct sub *sub; copied < moving && (sub = sid_map_next(&g->subs, &at)) != NULL;) {
        struct remote_interest *h = record_of_sub(g, sub);
        if (!h->moves)
            continue;
        copies[copied++] = make_sub(g, sub_subject(sub), sub_queue(sub), sub_sid(sub));
        drop(g, h, sub);
        at--; /* Another subscription may have moved into the freed slot. */
    }
    const struct remote_interest *incomplete = rebind(g, t);
    for (size_t i = 0; i < copied; i++) {
        if (copies[i] != NULL)
            add(g, record_of_sub(g, copies[i]), copies[i]);
    }
    free(copies);
    if (incomplete != NULL)
        held_resync(&g->link, name_of(incomplete));
}

void gateway_remove_interest(struct gateway *g)
{
    size_t at = 0;
    for (struct sub *sub; (sub = sid_map_next(&g->subs, &at)) != NULL;)
        release(g, record_of_sub(g, sub), sub);
    sid_map_free(&g->subs);
    pthread_mutex_lock(&g->lock);
    for (struct remote_interest *h = table_item_after(&g->remote_interest, NULL); h != NULL;
         h = table_item_after(&g->remote_interest, &h->item))
        adverts_free(&h->misses);
    table_free_items(&g->remote_interest);
    pthread_mutex_unlock(&g->lock);
}

/* ---- optimistic mode ---- */

static bool may_want(struct gateway *g, slice account, slice subject)
{
    const struct adverts_key key = {.subject = subject};
    pthread_mutex_lock(&g->lock);
    const struct remote_interest *h = find(g, account);
    bool wants = h == NULL ? !g->iom
                           : (h->mode == INTEREST_OPTIMISTIC || h->mode == INTEREST_TRANSITIONING) &&
                                 (!g->iom || h->again) && adverts_get(&h->misses, &key) == 0;
    pthread_mutex_unlock(&g->lock);
    return wants;
}

void gateways_optimistic(void *ctx, struct delivery *d, struct account *a, slice subject)
{
    const struct gateway_set *set = gateways_now(ctx);
    for (size_t i = 0; set != NULL && i < set->count && !is_mapped_reply(subject); i++) {
        struct gateway *g = set->gateways[i];
        if (gateway_outbound(g) && (!g->iom || atomic_load_explicit(&g->again, memory_order_relaxed) > 0) &&
            may_want(g, a->name, subject))
            delivery_collect(d, &g->link.peer);
    }
}
