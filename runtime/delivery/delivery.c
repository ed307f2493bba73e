#include "delivery/internal_sub.h"
#include "delivery/delivery.h"

#include "base/must.h"
#include "delivery/api_guard.h"
#include "delivery/latency_remote.h"
#include "delivery/peer_streams.h"
#include "delivery/peers.h"
#include "delivery/receivers.h"
#include "delivery/reply_notes.h"
#include "delivery/stray_inbox.h"
#include "delivery/mapped_reply.h"
#include "mqtt/hooks.h"

#include <stdlib.h>

/* ---- lifecycle ---- */

static void init_one(struct delivery *d, struct delivery_host *h, unsigned slot)
{
    *d = (struct delivery){.host = h, .slot = slot, .ops = h->ops};
    env_random(h->env, &d->rng, sizeof d->rng);
    d->rng |= 1;
    d->last_number = d->rng;
    d->local_subject.grow = d->mapped_reply.grow = array_grow_out;
    for (unsigned i = 0; i < DELIVERY_DEPTH_MAX; i++)
        d->levels[i].subject.grow = d->levels[i].mapped.grow = d->levels[i].hdr.grow = array_grow_out;
    d->scratch = sublist_scratch_new(slot);
}

void delivery_host_init(struct delivery_host *h, struct env *env, unsigned loops)
{
    h->env = env;
    h->per_loop = must_calloc(loops, sizeof *h->per_loop);
    h->reply_map = reply_notes_new(env, REPLY_MAP_TTL, REPLY_MAP_MAX_BYTES, &h->reply_map_count);
    h->measured = reply_notes_new(env, LATENCY_REMOTE_TTL, LATENCY_REMOTE_MAX_BYTES, &h->measured_count);
    h->peer_verdicts = reply_notes_new(env, PEER_STREAMS_TTL, PEER_STREAMS_MAX_BYTES, &h->peer_verdict_count);
    h->receivers = receivers_new(env);
    for (; h->count < loops; h->count++) {
        init_one(&h->per_loop[h->count], h, h->count);
    }
}

void delivery_host_free(struct delivery_host *h)
{
    for (unsigned i = 0; i < h->count; i++) {
        struct delivery *d = &h->per_loop[i];
        for (unsigned depth = 0; depth < DELIVERY_DEPTH_MAX; depth++) {
            sublist_result_free(&d->levels[depth].result);
            peer_list_free(d->levels[depth].peers);
            free(d->levels[depth].subject.ptr);
            free(d->levels[depth].mapped.ptr);
            free(d->levels[depth].hdr.ptr);
        }
        free(d->local_subject.ptr);
        free(d->mapped_reply.ptr);
        sublist_scratch_free(d->scratch);
    }
    free(h->per_loop);
    reply_notes_free(h->reply_map);
    reply_notes_free(h->measured);
    reply_notes_free(h->peer_verdicts);
    receivers_free(h->receivers);
    h->receivers = NULL;
    h->reply_map = h->measured = h->peer_verdicts = NULL;
    h->per_loop = NULL;
    h->count = 0;
}

/* ---- small parts ---- */

uint32_t delivery_random(struct delivery *d)
{
    uint64_t x = d->rng;
    x ^= x << 13;
    x ^= x >> 7;
    x ^= x << 17;
    d->rng = x;
    return (uint32_t)(x >> 32);
}

static inline const struct sublist_result *match(struct delivery *d, struct account *a, slice subject)
{
    struct sublist_result *r = &d->levels[d->depth].result;
    sublist_match(a->sublist, subject, d->scratch, r);
    return r;
}

const struct sublist_result *delivery_match(struct delivery *d, struct account *a, slice subject)
{
    return match(d, a, subject);
}

const struct sublist_result *delivery_match_while_delivering(struct delivery *d, struct account *a,
                                                             slice subject)
{
    static const struct sublist_result none;
    if (d->depth + 1 >= DELIVERY_DEPTH_MAX)
        return &none;
    struct sublist_result *r = &d->levels[d->depth + 1].result;
    sublist_match(a->sublist, subject, d->scratch, r);
    return r;
}

/* Adds a peer, and optionally a queue group, to the receivers of the current message. The list is allocated
 * at its first use. */
static void collect_peer(struct delivery *d, struct delivery_peer *to, const slice *group)
{
    struct peer_list **list = &d->levels[d->depth].peers;
    if (*list == NULL)
        *list = peer_list_new();
    peer_list_add(*list, to, group);
}

static inline bool is_remote(const struct sub *s)
{
    return delivery_kind(s) >= DELIVERY_ROUTE;
}

static struct delivery_peer *peer_of(const struct sub *s)
{
    return (struct delivery_peer *)s->target;
}

static inline bool is_gateway(const struct sub *s)
{
    return peer_of(s)->kind == DELIVERY_GATEWAY;
}

void delivery_collect(struct delivery *d, struct delivery_peer *to)
{
    collect_peer(d, to, NULL);
}

static enum delivery_verdict serve(struct delivery *d, struct origin *from, struct sub *sub,
                                   struct message *m)
{
    struct delivery_service *s = (struct delivery_service *)sub->target;
    d->served = sub;
    return is_inbox_under_leading_wildcard(sub, m->subject) ? DELIVERY_NO : s->take(s, d, from, m);
}

const struct delivery_ops delivery_service_ops = {.take = serve};

/* Records the reply subject of a request from another server, for gateway reply mapping and for latency
 * tracking. */
static __attribute__((noinline)) void note_reply(struct delivery *d, const struct sub *sub,
                                                 const struct message *m)
{
    if (m->mapped_reply.len > 0)
        reply_map_add(d, sub, m);
    latency_remote_on_request(d, sub, m);
}

/* Delivers the message to a local subscriber. */
static inline enum delivery_verdict deliver_local(struct delivery *d, struct origin *from, struct sub *sub,
                                                  struct message *m)
{
    if (from->from >= FROM_ROUTE && m->reply.len > 0)
        note_reply(d, sub, m);
    return delivery_take(d, from, sub, m);
}

/* ---- queue groups ---- */

/* Returns whether this server must serve the queue group. A peer's frame names the groups to serve; the
 * others were served elsewhere. */
static bool must_serve_group(const struct origin *from, slice queue)
{
    if (from->from == FROM_CLIENT || from->from == FROM_INTERNAL || from->imported || from->answer ||
        from->mapped)
        return from->choice != HUB_CHOSE_OTHER; /* No frame names the groups of this account or subject. */
    for (size_t i = 0; i < from->group_count; i++) {
        if (slice_eq(from->groups[i], queue))
            return true;
    }
    return false;
}

/* Returns whether a remote queue member is chosen only if there is no other. That applies to members across a
 * leaf connection. */
static bool is_last_resort(const struct origin *from, const struct sub *s)
{
    if (delivery_kind(s) == DELIVERY_ROUTE)
        return (s->flags & DELIVERY_SUB_LEAF_ORIGIN) != 0;
    bool unnamed_counts = from->from == FROM_GATEWAY || from->from == FROM_INTERNAL;
    return !unnamed_counts || peer_of(s)->cluster.len > 0;
}

/* Returns whether the subscription belongs to the leaf cluster that the message came from. An imported
 * message does not count, because that cluster has not seen it. */
static bool is_from_origin_cluster(const struct origin *from, const struct sub *s)
{
    slice sid = sub_sid(s), cluster = from->cluster;
    return (s->flags & DELIVERY_SUB_LEAF_ORIGIN) && !from->imported && cluster.len > 0 &&
           slice_starts(sid, cluster) && (sid.len == cluster.len || sid.ptr[cluster.len] == ' ');
}

static bool peer_accepts(struct delivery *d, const struct sub *s, const struct message *m)
{
    const struct delivery_ops *ops = d->host->ops[peer_of(s)->kind];
    return ops->accepts == NULL || ops->accepts(d, peer_of(s), m->subject, sub_queue(s));
}

/* Returns whether a deny list would withhold a consumer's delivery from this queue member, so that another
 * member should get it. If so, *kept is set to this member as a fallback. */
static inline bool would_queue_member_deny_message(struct delivery *d, const struct origin *from,
                                                   struct sub *s, const struct message *m, struct sub **kept)
{
    if (m->shown.len == 0 || !receivers_member_would_deny(d, from, s, m))
        return false;
    *kept = s;
    return true;
}

/* Adds the peer of the chosen remote member, if any, to the receivers. Returns 0, the number of local
 * receivers. */
static uint32_t choose_remote(struct delivery *d, const struct sub *s)
{
    if (s != NULL) {
        slice queue = sub_queue(s);
        collect_peer(d, peer_of(s), &queue);
    }
    return 0;
}

/* Returns how many adjacent slots the member at `at` fills. A peer has one slot per unit of its weight. */
static uint32_t count_repeats_of_queue_member(const struct sublist_group *g, uint32_t at)
{
    const struct sub *s = g->members[at];
    uint32_t last = at;
    for (uint32_t step = s->weight > 1 ? (SUB_WEIGHT_MAX + 1) / 2 : 0; step > 0; step /= 2) {
        if (step < g->count - last && g->members[last + step] == s)
            last += step;
    }
    return last - at + 1;
}

/* Returns the index of a random local member, or of any member if none is local. Scanning from a random index
 * instead would favor a local member that follows several remote ones. */
static uint32_t random_local_member(struct delivery *d, const struct sublist_group *g)
{
    uint32_t here = 0, at = 0;
    /* A few random picks usually find one, without a walk over a large group. */
    for (int tries = 0; tries < 8; tries++) {
        uint32_t any = sublist_queue_start(g->count, delivery_random(d));
        if (!is_remote(g->members[any]))
            return any;
    }
    for (uint32_t i = 0; i < g->count; i += count_repeats_of_queue_member(g, i))
        here += !is_remote(g->members[i]);
    if (here == 0)
        return sublist_queue_start(g->count, delivery_random(d));
    uint32_t skip = sublist_queue_start(here, delivery_random(d));
    while (is_remote(g->members[at]) || skip-- > 0)
        at += count_repeats_of_queue_member(g, at);
    return at;
}

/* Chooses the route for a message that no member here takes. A server that understands requeueing is
 * preferred: any other delivers the message to its plain subscribers a second time. */
static struct sub *choose_requeue_route(struct delivery *d, const struct origin *from,
                                        const struct sublist_group *g, const struct message *m,
                                        bool members_here)
{
    struct sub *other = NULL;
    uint32_t at = sublist_queue_start(g->count, delivery_random(d));
    for (uint32_t tried = 0, n; tried < g->count; tried += n, at = sublist_queue_next(at + n - 1, g->count)) {
        struct sub *s = g->members[at];
        n = count_repeats_of_queue_member(g, at);
        if (delivery_kind(s) != DELIVERY_ROUTE || is_gateway(s) || is_from_origin_cluster(from, s) ||
            !peers_may_requeue(from, peer_of(s), members_here) || !peer_accepts(d, s, m))
            continue;
        if (atomic_load_explicit(&peer_of(s)->requeues, memory_order_relaxed))
            return s;
        /* The route that sent the message is the last choice. */
        other = other == NULL || (const void *)peer_of(other) == from->self ? s : other;
    }
    return other;
}

/* Delivers a message from a route to a local queue member, else to one across a leaf connection, else to
 * another server. Returns the number of local members that received it. */
static uint32_t group_from_route(struct delivery *d, struct origin *from, const struct sublist_group *g,
                                 struct message *m)
{
    struct sub *leaf = NULL, *denied = NULL;
    bool members_here = false;
    uint32_t at = random_local_member(d, g);
    for (uint32_t tried = 0, n; tried < g->count; tried += n, at = sublist_queue_next(at + n - 1, g->count)) {
        struct sub *s = g->members[at];
        n = count_repeats_of_queue_member(g, at);
        if (delivery_kind(s) == DELIVERY_ROUTE)
            continue;
        if (!is_remote(s) && deliver_local(d, from, s, m) == DELIVERY_YES)
            return 1;
        if (is_remote(s) && leaf == NULL && peers_may_forward(from, peer_of(s), m->subject) &&
            peer_accepts(d, s, m) && !would_queue_member_deny_message(d, from, s, m, &denied))
            leaf = s;
        members_here = members_here || !sub_closed(s);
    }
    leaf = leaf != NULL ? leaf : denied;
    return choose_remote(d, leaf != NULL ? leaf : choose_requeue_route(d, from, g, m, members_here));
}

static struct sub *nearer_gateway(struct sub *a, struct sub *b)
{
    return a == NULL || atomic_load_explicit(&peer_of(b)->distance, memory_order_relaxed) <
                            atomic_load_explicit(&peer_of(a)->distance, memory_order_relaxed)
               ? b
               : a;
}

/* Returns the index of the member to try first, which is usually random. A direct get prefers a replica on
 * the client's own server: that saves two hops, and a burst of gets shares one ReadIndex. */
static uint32_t choose_first_queue_member(struct delivery *d, const struct origin *from,
                                          const struct sublist_group *g)
{
    const bool is_get = from->from == FROM_CLIENT && slice_eq(g->queue, SLICE_LIT(INTERNAL_QUEUE));
    for (uint32_t i = 0; is_get && i < g->count; i++) {
        const struct sub *s = g->members[i];
        if (delivery_kind(s) == DELIVERY_MAILBOX &&
            atomic_load_explicit(&((const struct internal_sub *)s->target)->serves_own_clients,
                                 memory_order_relaxed))
            return i;
    }
    return sublist_queue_start(g->count, delivery_random(d));
}

/* Delivers the message to one member of the group: usually a random one, or the next that can take it. A
 * gateway is chosen only if this cluster has no member. Returns the number of local members that received it.
 */
static uint32_t deliver_to_group(struct delivery *d, struct origin *from, const struct sublist_group *g,
                                 struct message *m)
{
    if (from->from == FROM_ROUTE)
        return group_from_route(d, from, g, m);
    struct sub *last_resort = NULL, *gateway = NULL, *denied = NULL;
    uint32_t at = choose_first_queue_member(d, from, g);
    for (uint32_t tried = 0, n; tried < g->count; tried += n, at = sublist_queue_next(at + n - 1, g->count)) {
        struct sub *s = g->members[at];
        n = count_repeats_of_queue_member(g, at);
        if (!is_remote(s)) {
            if (deliver_local(d, from, s, m) == DELIVERY_YES)
                return 1;
            continue;
        }
        if (!peers_may_forward(from, peer_of(s), m->subject) || is_from_origin_cluster(from, s) ||
            !peer_accepts(d, s, m) || would_queue_member_deny_message(d, from, s, m, &denied))
            continue;
        if (is_gateway(s))
            gateway = nearer_gateway(gateway, s);
        else if (!is_last_resort(from, s))
            return choose_remote(d, s);
        else
            last_resort = last_resort == NULL ? s : last_resort;
    }
    if (last_resort == NULL && from->choice == HUB_CHOSE_THIS && (from->imported || from->mapped)) {
        struct sub *route = choose_requeue_route(d, from, g, m, true);
        if (route != NULL && atomic_load_explicit(&peer_of(route)->requeues, memory_order_relaxed))
            last_resort = route; /* A Go server gets the message from the hub, and serves its own members. */
    }
    return choose_remote(d, last_resort != NULL ? last_resort : gateway != NULL ? gateway : denied);
}

/* ---- publish ---- */

static uint32_t deliver_plain(struct delivery *d, struct origin *from, const struct sublist_result *r,
                              struct message *m)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < r->plain_count; i++) {
        struct sub *s = r->plain[i];
        if (!is_remote(s))
            n += deliver_local(d, from, s, m) == DELIVERY_YES;
        else if (peers_may_forward(from, peer_of(s), m->subject) && !is_from_origin_cluster(from, s))
            collect_peer(d, peer_of(s), NULL);
    }
    return n;
}

/* Offers a resent MQTT message (mqtt/delivery/capture_request.h) only to local streams, and to servers that
 * may have a stream for it. Among the local services, only streams set the `traces` flag. */
static __attribute__((noinline)) uint32_t deliver_mqtt_resend(struct delivery *d, struct origin *from,
                                                              const struct sublist_result *r,
                                                              struct message *m)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < r->plain_count; i++) {
        const struct sublist_result one = {.plain = &r->plain[i], .plain_count = 1};
        if (is_remote(r->plain[i]) || (delivery_kind(r->plain[i]) == DELIVERY_SERVICE &&
                                       ((const struct delivery_service *)r->plain[i]->target)->traces))
            n += deliver_plain(d, from, &one, m);
    }
    return n;
}

static inline bool asks_for_numbers(const struct sublist_group *g)
{
    return slice_eq(g->queue, SLICE_LIT(PEERS_NUMBERED));
}

/* Numbers a message that enters the cluster here, so that servers can recognize duplicates (peers.h). Servers
 * ask for that by subscribing in a reserved queue group. A stream's leader does so during a handover. The
 * servers of a leaf cluster do so for the subjects that they map or import, because each of them gets a copy
 * (leaf_choice.c). */
static __attribute__((noinline)) void number_message_if_needed(struct delivery *d, const struct origin *from,
                                                               struct message *m)
{
    const struct sublist_result *r = &d->levels[d->depth].result;
    for (uint32_t i = 0; from->from != FROM_ROUTE && from->from != FROM_SPOKE && i < r->group_count; i++) {
        if (slice_starts(r->groups[i].queue, SLICE_LIT(PEERS_ONCE)))
            m->number = ++d->last_number;
    }
}

static __attribute__((noinline)) uint32_t deliver_groups(struct delivery *d, struct origin *from,
                                                         struct message *m)
{
    const struct sublist_result *r = &d->levels[d->depth].result;
    uint32_t n = 0;
    for (uint32_t i = 0; i < r->group_count; i++) {
        if (must_serve_group(from, r->groups[i].queue) && !asks_for_numbers(&r->groups[i]))
            n += deliver_to_group(d, from, &r->groups[i], m);
    }
    return n;
}

/* The payload pointers of a message before a delivery. A receiver may move the payload into a shared body, so
 * they are restored afterwards for the publisher. */
struct payload {
    struct body *body;
    const uint8_t *hdr, *data;
};

static inline struct payload payload_of(const struct message *m)
{
    return (struct payload){m->body, m->hdr.ptr, m->data.ptr};
}

static inline void restore_payload(struct message *m, const struct payload *before)
{
    if (m->body == before->body)
        return;
    body_drop(m->body);
    m->body = before->body;
    m->hdr.ptr = before->hdr;
    m->data.ptr = before->data;
}

/* Returns whether the message must also go to gateways in optimistic mode, which have not advertised their
 * interest. */
static inline bool is_for_gateways(const struct delivery_host *h, const struct origin *from)
{
    return atomic_load_explicit(&h->gateways_optimistic, memory_order_relaxed) && from->from != FROM_ROUTE &&
           from->from != FROM_GATEWAY;
}

enum { SPREAD_MIN = 32, SPREAD_SAMPLES = 8, SPREAD_DISCOUNT = 32 };

/* Returns what a large fan-out counts toward DELIVERY_OFFERS_PER_READ. A pause makes the loop write to every
 * receiver, so a fan-out over many connections counts less: it would otherwise cause many small writes. */
static __attribute__((noinline)) uint32_t cost_of_fan_out(const struct sublist_result *r)
{
    size_t step = r->plain_count / SPREAD_SAMPLES;
    for (size_t i = 1; i < SPREAD_SAMPLES; i++) {
        for (size_t k = 0; k < i; k++) {
            if (r->plain[i * step]->target == r->plain[k * step]->target)
                return r->plain_count;
        }
    }
    return r->plain_count / SPREAD_DISCOUNT;
}

uint32_t delivery_cost(const struct sublist_result *r)
{
    return r->group_count + (r->plain_count < SPREAD_MIN ? r->plain_count : cost_of_fan_out(r));
}

static __attribute__((noinline)) uint32_t deliver_all(struct delivery *d, struct origin *from,
                                                      struct account *a, struct message *m)
{
    struct delivery_level *l = &d->levels[d->depth];
    const uint64_t number = m->number;
    struct passed_imports passed, *outer = d->passed;
    passed.service_count = 0;
    passed.exporter = NULL;
    d->passed = &passed; /* cppcheck-suppress autoVariables; until the end of this call */
    d->offers += delivery_cost(&l->result);
    if (l->result.group_count > 0)
        number_message_if_needed(d, from, m);
    const bool is_repeat = from->capture != NULL && from->capture->is_repeat;
    uint32_t n = from->requeued ? 0
                 : is_repeat    ? deliver_mqtt_resend(d, from, &l->result, m)
                                : deliver_plain(d, from, &l->result, m);
    if (l->result.group_count > 0 && !is_repeat)
        n += deliver_groups(d, from, m);
    if (is_for_gateways(d->host, from))
        d->host->gateways(d->host->gateways_ctx, d, a, m->subject);
    if (l->peers != NULL)
        n += peer_list_send(l->peers, d, from, a, m);
    m->number = number;
    d->passed = outer;
    return n;
}

/* Most messages have one receiver, which is on this server: a reply, a consumer's delivery, or a publish to a
 * stream. */
static inline uint32_t deliver(struct delivery *d, struct origin *from, struct account *a, struct message *m)
{
    const struct sublist_result *r = &d->levels[d->depth].result;
    if (r->plain_count != 1 || r->group_count > 0 || is_remote(r->plain[0]) || from->requeued ||
        from->capture != NULL || is_for_gateways(d->host, from))
        return deliver_all(d, from, a, m);
    d->offers++;
    return deliver_local(d, from, r->plain[0], m) == DELIVERY_YES;
}

bool delivery_send(struct delivery *d, struct origin *from, struct account *a, struct delivery_peer *to,
                   struct message *m)
{
    const struct payload before = payload_of(m);
    const struct delivery_frame frame = {.peer = to, .plain = true};
    bool sent = d->host->ops[to->kind]->send(d, from, a, &frame, m);
    restore_payload(m, &before);
    return sent;
}

/* Sends a response to a request from another cluster on its mapped reply subject, through a gateway or this
 * leaf node's hub. Both subscribe to all such subjects. Returns 0 if the message is no such response. */
static __attribute__((noinline)) uint32_t send_mapped_response(struct delivery *d, struct origin *from,
                                                               struct account *a, const struct message *m)
{
    latency_remote_on_response(d, from, a, m->subject);
    slice subject = reply_map_find(d, from, a, m->subject);
    if (subject.len == 0)
        return 0;
    struct message there = *m;
    there.subject = subject;
    const struct payload before = payload_of(&there);
    const struct sublist_result *r = delivery_match(d, a, subject);
    for (uint32_t i = 0; i < r->plain_count; i++) {
        struct sub *s = r->plain[i];
        if (is_remote(s) && (peer_of(s)->answers || peer_of(s)->spoke))
            collect_peer(d, peer_of(s), NULL);
    }
    struct peer_list *peers = d->levels[d->depth].peers;
    uint32_t n = peers == NULL ? 0 : peer_list_send(peers, d, from, a, &there);
    restore_payload(&there, &before);
    return n;
}

/* Returns whether the message may be a response with a recorded reply mapping or latency measurement.
 * Measurements are kept for two minutes, so the prefix test spares other messages the lookup. */
static inline bool may_be_tracked_response(const struct delivery *d, slice subject)
{
    return atomic_load_explicit(&d->host->reply_map_count, memory_order_relaxed) > 0 ||
           (atomic_load_explicit(&d->host->measured_count, memory_order_relaxed) > 0 &&
            slice_starts(subject, SLICE_LIT("_R_.")));
}

bool delivery_may_leave_unmatched(const struct delivery *d, const struct origin *from, slice subject)
{
    return is_for_gateways(d->host, from) || may_be_tracked_response(d, subject);
}

static inline bool is_wanted(struct delivery *d, const struct origin *from, struct account *a, slice subject)
{
    const struct sublist_result *r = match(d, a, subject);
    return r->plain_count + r->group_count > 0 || delivery_may_leave_unmatched(d, from, subject);
}

bool delivery_has_interest(struct delivery *d, const struct origin *from, struct account *a,
                           const struct share *share, slice subject)
{
    d->generation = share == NULL ? 0 : share->generation;
    return is_wanted(d, from, a, subject);
}

/* Publishes to the subscriptions that is_wanted has left in the current level's result. */
static inline __attribute__((always_inline)) uint32_t publish_matched(struct delivery *d, struct origin *from,
                                                                      struct account *a, struct message *m)
{
    if (api_guard_withholds(d, from, a, m->subject))
        return 0;
    if (may_be_tracked_response(d, m->subject)) {
        uint32_t n = send_mapped_response(d, from, a, m);
        if (n > 0)
            return n;
        match(d, a, m->subject);
    }
    struct account *before = d->account;
    const struct payload payload = payload_of(m);
    d->account = a;
    uint32_t n = deliver(d, from, a, m);
    restore_payload(m, &payload);
    d->account = before;
    return n;
}

uint32_t delivery_publish_matched(struct delivery *d, struct origin *from, struct account *a,
                                  struct message *m)
{
    return publish_matched(d, from, a, m);
}

uint32_t delivery_publish(struct delivery *d, struct origin *from, struct account *a, struct message *m)
{
    /* The share must be read before the match. */
    const struct share *share = m->share != NULL ? m->share : account_share(a);
    return delivery_has_interest(d, from, a, share, m->subject) ? publish_matched(d, from, a, m) : 0;
}

uint32_t delivery_publish_inside(struct delivery *d, struct origin *from, struct account *a,
                                 struct message *m)
{
    if (d->depth + 1 == DELIVERY_DEPTH_MAX)
        return 0;
    d->depth++;
    uint32_t n = is_wanted(d, from, a, m->subject) ? delivery_publish_matched(d, from, a, m) : 0;
    d->depth--;
    return n;
}
