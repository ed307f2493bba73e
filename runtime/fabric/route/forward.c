/* Messages over a route: docs/spec/fabric.md 3.12. */
#include "delivery/train.h"
#include "delivery/stamp.h"
#include "delivery/api_guard.h"
#include "base/must.h"
#include "fabric/link/frame.h"
#include "fabric/route/route.h"
#include "fabric/link/traced.h"

#include "delivery/peers.h"
#include "delivery/withheld.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* Returns the route to the same server that serves the account `after`, unless that route is dedicated to one
 * account. Otherwise returns `r`. */
static struct route *route_serving_account(struct route *r, const struct account *after)
{
    struct fabric *f = fabric_of(r);
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_acquire);
    const struct account_link at = {.account = (struct account *)after,
                                    .dedicated = pool_is_dedicated(f, after->name),
                                    .slot = pool_slot(f, after->name)};
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct route *o = set->routes[i];
        if (o->account[0] == '\0' && strcmp(o->id, r->id) == 0 && pool_serves(o, &at))
            return o;
    }
    return r;
}

/* Data that waits long in a route's outbox has left the CPU caches when it is written, and the write then
 * takes twice as long. So a client that publishes faster than the other server reads is paused briefly. There
 * is no pause when that server is far behind, because it would only delay the other subscribers of these
 * messages. */
#define PACE_BACKLOG_MIN ((size_t)512 << 10)
#define PACE_BACKLOG_MAX ((size_t)16 << 20)
/* Smaller messages are not paced, because their cost does not depend mainly on their bytes. */
#define PACE_MESSAGE_MIN 256

static void pace(struct origin *from, size_t waits, size_t size)
{
    if (from->from == FROM_CLIENT && from->stall == 0 && size >= PACE_MESSAGE_MIN &&
        waits >= PACE_BACKLOG_MIN && waits < PACE_BACKLOG_MAX)
        from->stall = ORIGIN_PACING_NS;
}

enum list { OWN_IMPORT, OWN_EXPORT, PEER_IMPORT };

static bool check_route_permission(const struct delivery *d, struct account *a, struct route *r,
                                   enum list which, const struct codec_permission *list, slice subject)
{
    static const char *const names[] = {"this server's import", "this server's export", "the peer's import"};
    if (list == NULL || route_permits_message(list, subject))
        return true;
    if (withheld_count(d, a, &r->withheld_logged, which))
        link_log(&r->link, LOG_WRN,
                 "Withheld a message on \"%.*s\" (%s permissions); further ones are only counted",
                 LOG_SLICE(slice_first(subject, 256)), names[which]);
    return false;
}

/* Returns whether both this server's export permissions and the peer's import permissions allow the subject.
 * The peer would drop a message that it does not import, so checking that here lets another queue member
 * receive the message. */
static bool is_exported(const struct delivery *d, struct account *a, struct route *r, slice subject)
{
    const struct peer_permissions *peer = atomic_load_explicit(&r->peer_permissions, memory_order_acquire);
    return check_route_permission(d, a, r, OWN_EXPORT, route_permissions_of(fabric_of(r))->export, subject) &&
           (peer == NULL || peer->import.len == 0 ||
            check_route_permission(d, a, r, PEER_IMPORT, &peer->in, subject));
}

/* Sends one message over the route, and returns whether it was queued. `mark` is a marker that is put in
 * front of the frame's list of queue groups, and may be empty. */
static bool write_frame(struct delivery *d, struct origin *from, struct account *a, slice mark,
                        const struct delivery_frame *to, struct message *whole)
{
    struct route *r = route_of(link_of_peer(to->peer));
    if (from->after != NULL)
        r = route_serving_account(r, from->after);
    if (!is_exported(d, a, r, whole->subject))
        return false;
    message_share(whole); /* The shared body is created once for all peers. */
    struct message bare, *m = whole;
    if (!r->headers && whole->hdr.len > 0) {
        bare = *whole;
        bare.hdr = SLICE_EMPTY;
        m = &bare;
    }
    /* The reserved name "_" stands for a leaf node that has named no cluster. */
    const bool is_unnamed = from->cluster.len == 0 && from->from == FROM_LEAF && r->unnamed_leafs;
    const slice origin = is_unnamed ? SLICE_LIT("_") : from->cluster;
    bool leaf = origin.len > 0 && !from->imported && r->leafs;
    struct codec_fabric_event e = {.verb = leaf             ? CODEC_VERB_LMSG
                                           : m->hdr.len > 0 ? CODEC_VERB_HMSG
                                                            : CODEC_VERB_RMSG,
                                   .msg = {.origin = leaf ? origin : SLICE_EMPTY,
                                           .account = r->account[0] != '\0' ? SLICE_EMPTY : a->name}};
    struct frame_texts texts;
    const bool is_midge = atomic_load_explicit(&to->peer->requeues, memory_order_relaxed);
    const struct frame_marks marks = {mark, api_guard_needs_mark(from, m) && is_midge,
                                      is_midge && to->plain ? m->number : 0, NULL};
    frame_fill(&e, &texts, to, marks, m);
    size_t waits = link_send(&r->link, d, &e, m);
    frame_texts_free(&texts);
    pace(from, waits, message_size(m));
    if (waits > 0)
        frame_count_out(d, a, ACCOUNT_ROUTES, m);
    return waits > 0;
}

static size_t max_stamped_message_size(const struct delivery_peer *to)
{
    return frame_max_size_with_stamp(link_of_peer(to),
                                     atomic_load_explicit(&to->requeues, memory_order_relaxed));
}

/* Sends the message as a frame, without its stamp if the stamp makes it too large for the peer. */
static bool send_frame(struct delivery *d, struct origin *from, struct account *a, slice mark,
                       const struct delivery_frame *to, struct message *m)
{
    const size_t limit = max_stamped_message_size(to->peer);
    if (message_size(m) <= limit)
        return write_frame(d, from, a, mark, to, m);
    struct stamped room;
    const bool sent = write_frame(d, from, a, mark, to,
                                  frame_strip_stamp_if_too_large(link_of_peer(to->peer), m, limit, &room));
    stamp_free_message_copy(&room);
    return sent;
}

#define MARK_MAX (sizeof PEERS_TRIED + ROUTE_TEXT)

/* Returns the marker, written to `text`, that tells a peer that this server has already tried its queue
 * members. */
static slice own_mark(const struct delivery_frame *to, char text[MARK_MAX])
{
    snprintf(text, MARK_MAX, PEERS_TRIED "%.*s",
             LOG_SLICE(fabric_of(route_of(link_of_peer(to->peer)))->options.info.server_id));
    return slice_str(text);
}

/* Returns whether the publisher is itself a member of a queue group for the subject. */
static bool publisher_is_queue_member(struct delivery *d, const struct origin *from, struct account *a,
                                      slice subject)
{
    bool found = false;
    if (d->depth + 1 == DELIVERY_DEPTH_MAX)
        return true;
    /* The next depth has its own match result, so the result for the message being delivered stays intact. */
    d->depth++;
    const struct sublist_result *r = delivery_match(d, a, subject);
    for (uint32_t i = 0; !found && i < r->group_count; i++) {
        for (uint32_t k = 0; !found && k < r->groups[i].count; k++)
            found = (const void *)r->groups[i].members[k]->target == from->self;
    }
    d->depth--;
    return found;
}

/* Forwards a message that no queue member on this server has taken. The frame lists the servers that have
 * tried it so far, including this one (peers.h). */
static bool requeue(struct delivery *d, struct origin *from, struct account *a,
                    const struct delivery_frame *to, struct message *m)
{
    char own[MARK_MAX];
    struct delivery_frame marked = *to;
    slice *groups = must_malloc((to->group_count + from->group_count + 1) * sizeof *groups);
    memcpy(groups, to->groups, to->group_count * sizeof *groups);
    for (size_t i = 0; i < from->group_count; i++) {
        if (peers_is_tried_mark(from->groups[i]))
            groups[marked.group_count++] = from->groups[i];
    }
    groups[marked.group_count++] = own_mark(to, own);
    marked.groups = groups;
    bool sent = send_frame(d, from, a, peers_get_origin_tag(from), &marked, m);
    free(groups);
    return sent;
}

static bool send_message(struct delivery *d, struct origin *from, struct account *a,
                         const struct delivery_frame *to, struct message *m)
{
    char own[MARK_MAX];
    bool marks = to->group_count > 0 && atomic_load_explicit(&to->peer->requeues, memory_order_relaxed);
    if (marks && (from->from == FROM_ROUTE || from->choice == HUB_CHOSE_THIS || from->requeued) && !to->plain)
        return requeue(d, from, a, to, m);
    /* The publisher wants no echo, but a message that was requeued back here would not be recognized as its
     * own. This server's mark at the start of the list prevents that, without making the frame a requeued
     * one. */
    if (marks && from->no_echo && publisher_is_queue_member(d, from, a, m->subject))
        return send_frame(d, from, a, own_mark(to, own), to, m);
    return send_frame(d, from, a, peers_get_origin_tag(from), to, m);
}

static bool accepts(struct delivery *d, const struct delivery_peer *to, slice subject, slice)
{
    return is_exported(d, d->account, route_of(link_of_peer(to)), subject);
}

/* Sends a batch of messages over the route, and returns how many it has sent. Returns 0 if the messages need
 * individual handling by send_frame, for example because of permissions. */
static size_t send_train(struct delivery *d, struct origin *from, struct account *a, struct delivery_peer *to,
                         struct message_train train)
{
    struct route *r = route_of(link_of_peer(to));
    const struct peer_permissions *peer = atomic_load_explicit(&r->peer_permissions, memory_order_acquire);
    size_t waits;
    if (!r->headers || from->after != NULL || route_permissions_of(fabric_of(r))->export != NULL ||
        (peer != NULL && peer->import.len > 0) || max_stamped_message_size(to) < TRAIN_BYTES_MAX)
        return 0;
    size_t sent =
        link_send_train(&r->link, d, a, r->account[0] != '\0' ? SLICE_EMPTY : a->name, train, &waits);
    pace(from, waits, train.items[0].payload.len);
    return sent;
}

const struct delivery_ops route_delivery_ops = {
    .send = send_message, .note = link_send_note_to_peer, .send_train = send_train, .accepts = accepts};

static struct account *account_of(struct route *r, slice named)
{
    return accounts_find(accounts_now(r->link.params->accounts),
                         r->account[0] != '\0' ? slice_str(r->account) : named);
}

struct account *route_account_of_train(struct link *l, slice account, struct origin *from)
{
    struct route *r = route_of(l);
    *from = (struct origin){.from = FROM_ROUTE, .self = &l->peer};
    return route_permissions_of(fabric_of(r))->import == NULL ? account_of(r, account) : NULL;
}

void route_on_message(struct link *l, const struct codec_fabric_msg *in, slice payload, struct body *body)
{
    struct delivery *d = delivery_on(l->params->delivery, l->conn.loop);
    struct route *r = route_of(l);
    struct account *a = account_of(r, in->account);
    struct origin from = {.from = FROM_ROUTE, .self = &l->peer, .cluster = in->origin};
    struct frame_message f;
    struct traced t;
    if (a == NULL ||
        !check_route_permission(d, a, r, OWN_IMPORT, route_permissions_of(fabric_of(r))->import, in->subject))
        return;
    frame_read(&f, &from, in, payload, body);
    frame_count_in(d, a, ACCOUNT_ROUTES, &f.message);
    f.message.number = peers_extract_message_number(&from);
    from.requeued = from.group_count > 1 && peers_is_tried_mark(from.groups[from.group_count - 1]);
    struct gateways *gateways = fabric_of(r)->gateways;
    if (traced_begin(&t, l, d, a, &f.message) &&
        (gateways == NULL || !fabric_of(r)->events->mapped_reply(gateways, d, &from, a, &f.message)))
        delivery_publish(d, &from, a, &f.message);
    traced_end(&t, d);
    frame_read_free(&f, &from);
}
