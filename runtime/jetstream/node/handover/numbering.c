/* Asks all servers to number the requests of a handover (delivery/peers.h).
 *
 * The old leader and the successor both ask, each before the successor subscribes. A server that knows both
 * subscriptions therefore numbers its requests, however slow one of its routes is. After an allocation
 * failure the successor recognizes twins only by their contents. */
#include "jetstream/node/handover/handover_private.h"

#include "base/must.h"
#include "delivery/peers.h"
#include "jetstream/node/core/shard.h"

/* The successor holds the relayed requests while it waits for unnumbered ones on the routes. It stops waiting
 * long before it would have to drop one. */
#define ROUTE_WAIT       (HANDOVER_TIMEOUT / 4)
#define ROUTE_WAIT_BYTES ((size_t)32 << 20)

/* A service that never receives messages, because delivery skips the group PEERS_NUMBERED. Its subscriptions
 * only keep the messages from being delivered in trains. */
static const struct delivery_service numbering;

void numbering_end(struct handover *h)
{
    js_unsubscribe(h->numbered.box, h->numbered.account, h->numbered.subs, h->numbered.count);
    free(h->numbered.subs);
    h->numbered = (struct handover_numbering){0};
}

void handover_number_requests(struct handover *h, struct internal_sub *box, struct account *a,
                              const slice *subjects, size_t count)
{
    bool is_needed = handover_holds(h) || h->in.state >= HANDOVER_ACCEPTED;
    if (!is_needed)
        numbering_end(h);
    if (!is_needed || count == 0 || h->numbered.subs != NULL)
        return;
    struct sub **subs = must_calloc(count, sizeof(struct sub *));
    h->numbered = (struct handover_numbering){box, a, subs, count, 0};
    for (size_t i = 0; i < count; i++) {
        subs[i] = js_subscribe_service_in(h->shard, a, &numbering, subjects[i], SLICE_LIT(PEERS_NUMBERED));
        if (subs[i] != NULL)
            (void)internal_sub_follow(box, a, subs[i]);
    }
    h->numbered.since = env_mono_ns(h->shard->loop->env);
}

bool numbering_has_drained_older_requests(const struct handover *h)
{
    return h->numbered.subs == NULL || handover_now(h) >= h->numbered.since + ROUTE_WAIT ||
           h->in.relayed.bytes >= ROUTE_WAIT_BYTES ||
           h->shard->node->options.clustering.routes_are_drained(h->numbered.account, h->numbered.since,
                                                                 &h->shard->loop->touched);
}
