#include "delivery/train.h"

#include "account/share.h"
#include "delivery/internal_sub.h"
#include "delivery/msg_trace_request.h"
#include "delivery/peers.h"
#include "delivery/stray_inbox.h"
#include "mqtt/hooks.h"

#include <assert.h>
#include <string.h>

/* The targets that have been seen, in an open-addressed table. */
struct receivers {
    size_t mask;
    const void *slots[2 * TRAIN_RECEIVERS_MAX];
};

bool delivery_train_allows_headers(struct account *a, slice hdr)
{
    const struct share *share = account_share(a);
    return !mqtt_copy_is_announced(hdr) &&
           !msg_trace_may_be_requested(hdr, share != NULL && share->trace_dest.len > 0);
}

static bool sub_accepts_trains(const struct sub *sub)
{
    if (delivery_kind(sub) >= DELIVERY_ROUTE) {
        /* A peer with `behind` set stands for a leaf connection that also gets messages directly
         * (import_stream.h). Two trains to one connection could reorder its messages. */
        const struct delivery_peer *peer = (const struct delivery_peer *)sub->target;
        return !sub_has_queue(sub) && peer->behind == NULL && !peer->answers;
    }
    if (delivery_kind(sub) == DELIVERY_MAILBOX) {
        const struct internal_sub *box = (const struct internal_sub *)sub->target;
        return box->wants == NULL && box->choose == NULL;
    }
    if (delivery_kind(sub) != DELIVERY_SERVICE)
        return delivery_kind(sub) == DELIVERY_CLIENT;
    struct delivery_service *service = (struct delivery_service *)sub->target;
    return service->takes_trains != NULL && service->takes_trains(service);
}

/* Adds the subscriptions' receivers to `seen`. Returns false if one accepts no trains or occurs twice. */
static bool add_train_receivers(struct receivers *seen, struct sub *const *subs, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const void *target = subs[i]->target;
        size_t at = (size_t)((uintptr_t)target * UINT64_C(0x9e3779b97f4a7c15) >> 40) & seen->mask;
        while (seen->slots[at] != NULL && seen->slots[at] != target)
            at = (at + 1) & seen->mask;
        if (!sub_accepts_trains(subs[i]) || seen->slots[at] != NULL)
            return false;
        seen->slots[at] = target;
    }
    return true;
}

static bool all_subs_accept_trains(const struct sublist_result *r)
{
    size_t count = r->plain_count, size = 2;
    for (uint32_t i = 0; i < r->group_count; i++)
        count += r->groups[i].count;
    if (count > TRAIN_RECEIVERS_MAX)
        return false;
    while (size < 2 * count)
        size *= 2;
    struct receivers seen;
    seen.mask = size - 1;
    memset(seen.slots, 0, size * sizeof seen.slots[0]);
    bool possible = add_train_receivers(&seen, r->plain, r->plain_count);
    for (uint32_t i = 0; i < r->group_count && possible; i++)
        possible = add_train_receivers(&seen, r->groups[i].members, r->groups[i].count);
    return possible;
}

/* Returns whether a train is possible for this origin. A gateway's messages without subscribers are published
 * one by one, because that path sends the no-interest reply. So are a leaf cluster's messages that could
 * return to that cluster over a route. */
static bool origin_allows_train(const struct origin *from, const struct sublist_result *r)
{
    for (uint32_t i = 0; from->cluster.len > 0 && i < r->plain_count; i++) {
        if (r->plain[i]->flags & DELIVERY_SUB_LEAF_ORIGIN)
            return false;
    }
    return from->from != FROM_GATEWAY || r->plain_count > 0;
}

static bool needs_single_delivery(const struct delivery *d, const struct origin *from, slice subject)
{
    return (delivery_screens(d, subject) && d->host->needs_screen(subject)) ||
           delivery_may_leave_unmatched(d, from, subject);
}

enum train_scope delivery_train_begin(struct delivery *d, const struct origin *from, struct account *a,
                                      slice subject)
{
    struct sublist_result *r = &d->levels[d->depth].result;
    if (needs_single_delivery(d, from, subject))
        return TRAIN_IMPOSSIBLE;
    bool by_patterns = sublist_match_pattern_only(a->sublist, subject, d->scratch, r);
    if (!by_patterns)
        delivery_match(d, a, subject);
    if (!all_subs_accept_trains(r) || !origin_allows_train(from, r))
        return TRAIN_IMPOSSIBLE;
    return by_patterns ? TRAIN_MANY_SUBJECTS : TRAIN_ONE_SUBJECT;
}

bool delivery_train_may_add_subject(const struct delivery *d, const struct origin *from,
                                    const struct account *a, slice subject)
{
    return sublist_matches_alike(a->sublist, subject, d->scratch) && !needs_single_delivery(d, from, subject);
}

/* For a client's message, peers_may_forward does not depend on the subject. */
static size_t forward(struct delivery *d, struct origin *from, struct delivery_peer *to,
                      struct message_train train)
{
    const struct delivery_ops *ops = d->ops[to->kind];
    if (!peers_may_forward(from, to, train.items[0].subject))
        return 0;
    size_t sent = from->from == FROM_CLIENT && ops->send_train != NULL
                      ? ops->send_train(d, from, d->account, to, train)
                      : 0;
    if (sent > 0)
        return sent;
    struct message m = message_train_at(train, 0);
    return delivery_send(d, from, d->account, to, &m);
}

static size_t offer(struct delivery *d, struct origin *from, struct sub *sub, struct message_train train)
{
    if (delivery_kind(sub) >= DELIVERY_ROUTE)
        return forward(d, from, (struct delivery_peer *)sub->target, train);
    if (delivery_kind(sub) != DELIVERY_SERVICE)
        return d->ops[delivery_kind(sub)]->take_train(d, from, sub, train);
    for (size_t i = 0; sub_subject(sub).ptr[0] == '*' && i < train.count; i++) {
        if (is_inbox_under_leading_wildcard(sub, train.items[i].subject))
            train.count = i;
    }
    if (train.count == 0)
        return 0;
    struct delivery_service *service = (struct delivery_service *)sub->target;
    d->served = sub;
    if (service->take_train == NULL) {
        struct message m = message_train_at(train, 0);
        return service->take(service, d, from, &m) == DELIVERY_YES;
    }
    service->take_train(service, d, from, train);
    return train.count;
}

static_assert(TRAIN_MESSAGES_MAX <= 64, "each message has a bit");

/* Gives each message to one of the subscriptions, and skips a message that all refuse. Returns a bit for each
 * message that was taken. */
static uint64_t offer_in_turn(struct delivery *d, struct origin *from, struct sub *const *subs,
                              uint32_t count, struct message_train train)
{
    assert(count > 0);
    size_t share = train.count > count ? train.count / count : 1;
    uint32_t at = count == 1 ? 0 : sublist_queue_start(count, delivery_random(d)), refused = 0;
    uint64_t reached = 0;
    for (size_t done = 0; done < train.count; at = sublist_queue_next(at, count)) {
        size_t left = train.count - done;
        size_t taken =
            offer(d, from, subs[at], (struct message_train){train.items + done, left < share ? left : share});
        if (taken > 0) {
            reached |= UINT64_MAX >> (64 - taken) << done;
            done += taken;
            refused = 0;
        } else if (++refused == count) {
            done++;
            refused = 0;
        }
    }
    return reached;
}

uint64_t delivery_train_publish(struct delivery *d, struct origin *from, struct account *a,
                                struct message_train train)
{
    const struct sublist_result *r = &d->levels[d->depth].result;
    struct account *before = d->account;
    uint64_t reached = 0;
    assert(from->group_count == 0);
    d->account = a;
    d->offers += train.count * delivery_cost(r);
    for (uint32_t i = 0; i < r->plain_count; i++)
        reached |= offer_in_turn(d, from, &r->plain[i], 1, train);
    for (uint32_t i = 0; i < r->group_count && from->from == FROM_CLIENT; i++)
        reached |= offer_in_turn(d, from, r->groups[i].members, r->groups[i].count, train);
    d->account = before;
    return reached;
}
