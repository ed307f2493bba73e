/* Messages between clusters: docs/spec/fabric.md 4.9 and 4.10. */
#include "delivery/receivers.h"
#include "delivery/train.h"
#include "delivery/stamp.h"
#include "delivery/api_guard.h"
#include "fabric/link/frame.h"
#include "fabric/gateway/gateway_private.h"
#include "fabric/link/traced.h"

#include "account/loader.h"
#include "base/duration.h"

#include <stdlib.h>

/* The ns within which other clusters are assumed to learn of a new subscription. */
#define RECENT (2 * NS_PER_SECOND)

/* ---- to the peer ---- */

static bool is_new(const struct sub *s, uint32_t now)
{
    return s->born != 0 && (int32_t)(now - s->born) < (int32_t)sub_time(RECENT);
}

/* Returns whether a subscription on the reply subject is so new that the other cluster may not know it
 * yet. */
static bool has_recent_reply_interest(struct delivery *d, struct account *a, slice reply)
{
    uint32_t now = sub_time(d->loop->now);
    bool recent = false;
    if (d->depth + 1 == DELIVERY_DEPTH_MAX)
        return false;
    d->depth++; /* the match of the message itself is still in use */
    const struct sublist_result *r = delivery_match(d, a, reply);
    for (uint32_t i = 0; !recent && i < r->plain_count; i++)
        recent = is_new(r->plain[i], now);
    for (uint32_t i = 0; !recent && i < r->group_count; i++) {
        for (uint32_t k = 0; !recent && k < r->groups[i].count; k++)
            recent = is_new(r->groups[i].members[k], now);
    }
    d->depth--;
    return recent;
}

/* Sets m->mapped_reply to the reply subject with this server's _GR_ prefix. The caller frees made->ptr. */
static void make_mapped_reply(const struct gateways *gs, struct message *m, struct codec_out *made)
{
    codec_out_put(made, SLICE_LIT(MAPPED_REPLY_PREFIX));
    codec_out_put(made, slice_str(gs->cluster.text));
    codec_out_put(made, SLICE_LIT("."));
    codec_out_put(made, slice_str(gs->server.text));
    codec_out_put(made, SLICE_LIT("."));
    codec_out_put(made, m->reply);
    m->mapped_reply = codec_out_slice(made);
}

static bool has_other_jetstream(struct gateway *g)
{
    return atomic_load_explicit(&g->foreign, memory_order_relaxed) ||
           atomic_load_explicit(&g->disjoint, memory_order_relaxed);
}

static bool write_frame(struct gateway *g, struct delivery *d, struct account *a,
                        const struct delivery_frame *to, struct frame_marks marks, struct message *whole)
{
    if (has_other_jetstream(g) && gateway_is_for_own_jetstream(g, whole))
        return false;
    message_share(whole); /* The body is created on the original message, so that all peers share it. */
    struct message copy = *whole, *m = &copy;
    SCOPED_OUT reply = MUST_OUT;
    if (!g->headers)
        m->hdr = SLICE_EMPTY;
    if (m->reply.len > 0 && m->mapped_reply.len == 0 && has_recent_reply_interest(d, a, m->reply))
        make_mapped_reply(gateways_of(g), m, &reply);
    struct codec_fabric_event e = {.verb = m->hdr.len > 0 ? CODEC_VERB_HMSG : CODEC_VERB_RMSG,
                                   .msg = {.account = a->name}};
    struct frame_texts texts;
    frame_fill(&e, &texts, to, marks, m);
    bool sent = link_send(&g->link, d, &e, m);
    frame_texts_free(&texts);
    if (sent)
        frame_count_out(d, a, ACCOUNT_GATEWAYS, m);
    return sent;
}

static bool send_to(struct gateway *g, struct delivery *d, struct account *a, const struct delivery_frame *to,
                    struct frame_marks marks, struct message *m)
{
    const size_t limit = frame_max_size_with_stamp(&g->link, g->peer_is_midge);
    if (message_size(m) <= limit)
        return write_frame(g, d, a, to, marks, m);
    struct stamped room;
    const bool sent =
        write_frame(g, d, a, to, marks, frame_strip_stamp_if_too_large(&g->link, m, limit, &room));
    stamp_free_message_copy(&room);
    return sent;
}

/* Returns the gateway to the cluster that the reply's `_GR_.` prefix names, or NULL. */
static struct gateway *gateway_for_mapped_reply(const struct gateways *gs, slice subject)
{
    const struct gateway_set *set = gateways_now(gs);
    slice hash = slice_make(subject.ptr + MAPPED_REPLY_CLUSTER, MAPPED_REPLY_HASH);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct gateway *g = set->gateways[i];
        if (gateway_outbound(g) && slice_eq_str(hash, g->hash.text))
            return g;
    }
    return NULL;
}

static bool send_message(struct delivery *d, struct origin *from, struct account *a,
                         const struct delivery_frame *to, struct message *m)
{
    struct link *leaf = from->from == FROM_LEAF && !from->imported ? link_of_peer(from->self) : NULL;
    /* The leaf cluster has not seen what an import or a mapping has made of its message. */
    slice via = leaf != NULL && !from->mapped ? leaf->kind->via(leaf) : SLICE_EMPTY;
    if (via.len == 0 && leaf != NULL && leaf->peer.isolated)
        via = SLICE_LIT(FRAME_VIA);
    if (to->peer->answers) {
        struct gateway *g = gateway_for_mapped_reply(d->host->gateways_ctx, m->subject);
        return g != NULL && send_to(g, d, a, to, (struct frame_marks){0}, m);
    }
    return send_to(gateway_of(link_of_peer(to->peer)), d, a, to,
                   (struct frame_marks){via, api_guard_needs_mark(from, m), 0, NULL}, m);
}

/* A request is left to send_to, because its reply may need a prefix. */
static size_t send_train(struct delivery *d, struct origin *, struct account *a, struct delivery_peer *to,
                         struct message_train train)
{
    struct gateway *g = gateway_of(link_of_peer(to));
    size_t count = 0, pending;
    if (!g->headers || has_other_jetstream(g) ||
        frame_max_size_with_stamp(&g->link, g->peer_is_midge) < TRAIN_BYTES_MAX)
        return 0;
    while (count < train.count && train.items[count].reply.len == 0)
        count++;
    return count == 0 ? 0
                      : link_send_train(&g->link, d, a, a->name, (struct message_train){train.items, count},
                                        &pending);
}

/* ---- responses to this cluster's requests ---- */

static struct route *route_to(const struct gateways *gs, slice hash, const struct account_link *at)
{
    const struct route_set *set = atomic_load_explicit(&gs->fabric->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && at != NULL && i < set->count; i++) {
        struct route *r = set->routes[i];
        if (pool_serves(r, at) && slice_eq_str(hash, gateway_hash_of(slice_str(r->id)).text))
            return r;
    }
    return NULL;
}

static bool is_for_own_cluster(const struct gateways *gs, slice subject)
{
    return slice_eq_str(slice_make(subject.ptr + MAPPED_REPLY_CLUSTER, MAPPED_REPLY_HASH), gs->cluster.text);
}

/* Returns the route to the server that a `_GR_.` reply names, or NULL if the reply is published here. */
static struct route *route_for_mapped_reply(const struct gateways *gs, const struct origin *from,
                                            struct account *a, slice subject)
{
    slice server = slice_make(subject.ptr + MAPPED_REPLY_SERVER, MAPPED_REPLY_HASH);
    return from->from != FROM_GATEWAY || slice_eq_str(server, gs->server.text)
               ? NULL
               : route_to(gs, server, fabric_account(gs->fabric, a));
}

bool gateways_route_mapped_reply(struct gateways *gs, struct delivery *d, struct origin *from,
                                 struct account *a, struct message *m)
{
    if (!is_mapped_reply(m->subject))
        return false;
    if (!is_for_own_cluster(gs, m->subject))
        return true; /* The response is for another cluster, and is dropped. */
    struct route *route = route_for_mapped_reply(gs, from, a, m->subject);
    if (route != NULL) {
        delivery_send(d, from, a, &route->link.peer, m);
        return true;
    }
    m->subject = slice_from(m->subject, MAPPED_REPLY_LEN);
    from->answer = from->unrequested = true;
    delivery_publish(d, from, a, m);
    return true;
}

/* ---- surveys (delivery/receivers.h) ---- */

static void survey_gateway(struct delivery *d, const struct origin *, struct account *a,
                           const struct sub *sub, slice subject, struct survey *s)
{
    struct delivery_peer *to = (struct delivery_peer *)sub->target;
    struct gateway *g =
        to->answers ? gateway_for_mapped_reply(d->host->gateways_ctx, subject) : gateway_of(link_of_peer(to));
    if (g != NULL)
        receivers_survey_peer(d, a, &g->link.peer, subject, s);
}

static void survey_reply_from_gateway(struct delivery *d, const struct origin *from, struct account *a,
                                      slice subject, struct survey *s)
{
    if (!is_for_own_cluster(d->host->gateways_ctx, subject))
        return;
    struct route *route = route_for_mapped_reply(d->host->gateways_ctx, from, a, subject);
    struct origin answer = *from;
    answer.answer = true;
    if (route != NULL)
        receivers_survey_peer(d, a, &route->link.peer, subject, s);
    else
        receivers_survey(d, &answer, a, slice_from(subject, MAPPED_REPLY_LEN), s);
}

const struct delivery_ops gateway_delivery_ops = {.send = send_message,
                                                  .note = link_send_note_to_peer,
                                                  .send_train = send_train,
                                                  .survey = survey_gateway,
                                                  .survey_mapped_reply = survey_reply_from_gateway};

/* ---- from the peer ---- */

struct account *gateway_account_of_train(struct link *l, slice account, struct origin *from)
{
    struct gateway *g = gateway_of(l);
    *from = (struct origin){.from = FROM_GATEWAY, .self = &l->peer};
    return g->registered && !gateway_outbound(g) ? accounts_lookup(l->params->accounts, account) : NULL;
}

void gateway_on_message(struct link *l, const struct codec_fabric_msg *in, slice payload, struct body *body)
{
    struct gateway *g = gateway_of(l);
    struct gateways *gs = gateways_of(g);
    struct delivery *d = delivery_on(l->params->delivery, l->conn.loop);
    struct account *a = g->registered ? accounts_lookup(l->params->accounts, in->account) : NULL;
    struct origin from = {.from = FROM_GATEWAY, .self = &l->peer};
    struct frame_message f;
    struct traced t;
    if (gateway_outbound(g)) {
        link_close(l, "Protocol Violation"); /* Messages may arrive only on inbound connections. */
        return;
    }
    if (!g->registered)
        return;
    if (a == NULL) {
        link_log(l, LOG_DBG, "Unknown account \"%.*s\" for gateway message on subject: \"%.*s\"",
                 LOG_SLICE(in->account), LOG_SLICE(in->subject));
        gateway_send_no_interest(g, in->account, NULL);
        return;
    }
    frame_read(&f, &from, in, payload, body);
    frame_count_in(d, a, ACCOUNT_GATEWAYS, &f.message);
    if (traced_begin(&t, l, d, a, &f.message) && !gateways_route_mapped_reply(gs, d, &from, a, &f.message) &&
        delivery_publish(d, &from, a, &f.message) == 0)
        gateway_send_no_interest(g, a->name, fabric_account(gs->fabric, a));
    traced_end(&t, d);
    frame_read_free(&f, &from);
}
