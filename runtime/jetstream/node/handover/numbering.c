/* Subscribes to PEERS_NUMBERED (delivery/peers.h), so that all servers number their requests in a handover.
 *
 * The old leader and the successor each do so before the successor subscribes for requests. So any server
 * that sends a request to both also numbers it, however slow a route is. Without numbers, the successor can
 * detect duplicates only by their contents. */
#include "jetstream/node/handover/handover_private.h"

#include "base/must.h"
#include "delivery/peers.h"
#include "jetstream/node/core/shard.h"

/* While unnumbered requests may still be on the routes, the successor queues those that the old leader
 * relays. These limits end that wait long before the queue would drop a request. */
#define ROUTE_WAIT       (HANDOVER_TIMEOUT / 4)
#define ROUTE_WAIT_BYTES ((size_t)32 << 20)

/* A service that never receives messages, because delivery skips the queue group PEERS_NUMBERED. Its
 * subscriptions only signal that requests need numbers, and keep them out of trains. */
static const struct delivery_service numbering;

void numbering_unsubscribe(struct handover *h)
{
    js_unsubscribe(h->numbered.box, h->numbered.account, h->numbered.subs, h->numbered.count);
    free(h->numbered.subs);
    h->numbered = (struct handover_numbering){0};
}

void handover_update_request_numbering(struct handover *h, struct internal_sub *box, struct account *a,
                                       const slice *subjects, size_t count)
{
    bool is_needed = handover_holds(h) || h->in.state >= HANDOVER_ACCEPTED;
    if (!is_needed)
        numbering_unsubscribe(h);
    if (!is_needed || count == 0 || h->numbered.subs != NULL)
        return;
    struct sub **subs = must_calloc(count, sizeof(struct sub *));
    h->numbered = (struct handover_numbering){box, a, subs, count, 0};
    for (size_t i = 0; i < count; i++) {
        subs[i] = js_subscribe_service(h->shard, a, &numbering, subjects[i], SLICE_LIT(PEERS_NUMBERED));
        if (subs[i] != NULL)
            (void)internal_sub_follow(box, a, subs[i]);
    }
    h->numbered.since = env_mono_ns(h->shard->loop->env);
}

bool handover_are_routes_drained(const struct handover *h)
{
    return h->numbered.subs == NULL || handover_now(h) >= h->numbered.since + ROUTE_WAIT ||
           h->in.relayed.bytes >= ROUTE_WAIT_BYTES ||
           h->shard->node->options.clustering.routes_are_drained(h->numbered.account, h->numbered.since,
                                                                 &h->shard->loop->touched);
}
