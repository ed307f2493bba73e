#include "delivery/run.h"

#include <assert.h>
#include <string.h>

/* The targets that have been seen, in an open-addressed table. */
struct receivers {
    size_t mask;
    const void *slots[2 * RUN_RECEIVERS_MAX];
};

static bool takes_runs(const struct sub *sub)
{
    if (delivery_kind(sub) != DELIVERY_SERVICE)
        return delivery_kind(sub) == DELIVERY_CLIENT;
    struct delivery_service *service = (struct delivery_service *)sub->target;
    return service->takes_runs != NULL && service->takes_runs(service);
}

/* Adds the subscriptions' targets. Returns false if one takes no runs, or is there already. */
static bool add_targets(struct receivers *seen, struct sub *const *subs, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const void *target = subs[i]->target;
        size_t at = (size_t)((uintptr_t)target * UINT64_C(0x9e3779b97f4a7c15) >> 40) & seen->mask;
        while (seen->slots[at] != NULL && seen->slots[at] != target)
            at = (at + 1) & seen->mask;
        if (!takes_runs(subs[i]) || seen->slots[at] != NULL)
            return false;
        seen->slots[at] = target;
    }
    return true;
}

bool delivery_run_begin(struct delivery *d, const struct origin *from, struct account *a, slice subject)
{
    if (delivery_screens(d, subject) || delivery_may_leave_unmatched(d, from, subject))
        return false;
    const struct sublist_result *r = delivery_match(d, a, subject);
    size_t count = r->plain_count, size = 2;
    for (uint32_t i = 0; i < r->group_count; i++)
        count += r->groups[i].count;
    if (count > RUN_RECEIVERS_MAX)
        return false;
    while (size < 2 * count)
        size *= 2;
    struct receivers seen;
    seen.mask = size - 1;
    memset(seen.slots, 0, size * sizeof seen.slots[0]);
    bool possible = add_targets(&seen, r->plain, r->plain_count);
    for (uint32_t i = 0; i < r->group_count && possible; i++)
        possible = add_targets(&seen, r->groups[i].members, r->groups[i].count);
    return possible;
}

static size_t offer(struct delivery *d, struct origin *from, struct sub *sub, struct message_run run)
{
    if (delivery_kind(sub) == DELIVERY_CLIENT)
        return d->ops[DELIVERY_CLIENT]->take_run(d, from, sub, run);
    struct delivery_service *service = (struct delivery_service *)sub->target;
    service->take_run(service, d, from, run);
    return run.count;
}

/* Returns how many messages the members have taken. */
static size_t offer_to_group(struct delivery *d, struct origin *from, const struct sublist_group *g,
                             struct message_run run)
{
    assert(g->count > 0);
    size_t done = 0, share = run.count > g->count ? run.count / g->count : 1;
    uint32_t at = sublist_queue_start(g->count, delivery_random(d));
    for (uint32_t refused = 0; done < run.count && refused < g->count;
         at = sublist_queue_next(at, g->count)) {
        size_t count = run.count - done < share ? run.count - done : share;
        size_t taken =
            offer(d, from, g->members[at], (struct message_run){run.subject, run.items + done, count});
        done += taken;
        refused = taken > 0 ? 0 : refused + 1;
    }
    return done;
}

size_t delivery_run_publish(struct delivery *d, struct origin *from, struct account *a,
                            struct message_run run)
{
    const struct sublist_result *r = &d->levels[d->depth].result;
    struct account *before = d->account;
    size_t reached = 0;
    d->account = a;
    d->offers += run.count * delivery_cost(r);
    for (uint32_t i = 0; i < r->plain_count + r->group_count; i++) {
        size_t taken = i < r->plain_count ? offer(d, from, r->plain[i], run)
                                          : offer_to_group(d, from, &r->groups[i - r->plain_count], run);
        reached = taken > reached ? taken : reached;
    }
    d->account = before;
    return reached;
}
