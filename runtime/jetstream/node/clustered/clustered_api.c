#include "jetstream/node/clustered/clustered_api.h"

#include "base/hash.h"
#include "delivery/client_info.h"
#include "jetstream/assignments/group_builder.h"
#include "jetstream/node/clustered/clustered_accounts.h"
#include "jetstream/node/clustered/clustered_begin.h"
#include "jetstream/node/clustered/clustered_converge.h"
#include "jetstream/node/clustered/clustered_decide.h"
#include "jetstream/node/clustered/clustered_deferred.h"
#include "jetstream/node/clustered/clustered_handover.h"
#include "jetstream/node/clustered/clustered_holder.h"
#include "jetstream/node/clustered/clustered_late.h"
#include "jetstream/node/clustered/clustered_leaving.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_query.h"
#include "jetstream/node/clustered/clustered_restored.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/clustered/clustered_system.h"
#include "jetstream/node/clustered/clustered_usage.h"

#include <midge/headers.h>

#define REQUESTS_MAX       100000
#define REQUESTS_MAX_BYTES ((size_t)256 << 20)
#define ROOM_WAIT          (2 * NS_PER_SECOND) /* A request awaits quota this long: over one report round. */
#define ROOM_STEP          (200 * NS_PER_MS)

enum tag { TAG_API, TAG_STREAM_INFO, TAG_CONSUMER_INFO, TAG_REPORT, TAG_ANSWER, TAG_USAGE, TAG_HANDOVER };

/* ---- which server replies ---- */

const struct js_peer *js_clustered_peer(const struct js_clustered *c, slice id)
{
    return id.len == sizeof(raft_id) ? js_node_peer(c->node, raft_id_of((const char *)id.ptr)) : NULL;
}

bool js_clustered_has_failed(const struct js_clustered *c)
{
    return js_peer_has_failed(js_clustered_peer(c, slice_str(c->self)));
}

bool js_clustered_defers(const struct js_clustered *c, const struct asset_stream *s,
                         const struct asset_consumer *a)
{
    const struct asset_group *g =
        a != NULL && a->now->group.peers.count > 1 ? &a->now->group : &s->now->group;
    bool has_failed = js_clustered_has_failed(c);
    for (size_t i = 0; has_failed && i < g->peers.count; i++) {
        if (js_peer_is_sound(js_clustered_peer(c, g->peers.items[i])))
            return true;
    }
    return false;
}

bool js_clustered_is_online(void *ctx, slice peer)
{
    const struct js_peer *p = js_clustered_peer(ctx, peer);
    return p != NULL && p->online;
}

size_t js_clustered_online(const struct js_clustered *c, const struct asset_group *g)
{
    size_t online = 0;
    for (size_t i = 0; i < g->peers.count; i++)
        online += js_clustered_is_online((void *)(uintptr_t)c, g->peers.items[i]);
    return online;
}

bool js_clustered_on_midge(const struct js_clustered *c, slice account, slice stream)
{
    const struct asset_stream *s = meta_engine_stream(c->table, account, stream);
    bool all = s != NULL && s->now != NULL;
    for (size_t i = 0; all && i < s->now->group.peers.count; i++) {
        const struct js_peer *p = js_clustered_peer(c, s->now->group.peers.items[i]);
        all = p != NULL && p->is_midge;
    }
    return all;
}

/* Returns true if a group that has had no leader from the time `since` on has waited too long for one. The
 * limit depends on whether a quorum is online. A `since` of 0 means that the group has a leader. */
static bool is_leaderless_too_long(const struct js_clustered *c, int64_t since, bool quorum)
{
    return since != 0 &&
           c->node->api_loop->now - since > (quorum ? HOSTED_LEADERLESS_NS : CLUSTERED_NO_QUORUM_NS);
}

/* Returns true if the meta group has had no leader for too long. A member that has failed cannot judge that,
 * and returns false while another member is healthy. */
static bool is_leaderless(const struct js_clustered *c)
{
    const struct js_cluster *cluster = c->node->cluster;
    const struct raft_group *meta = js_cluster_meta(cluster);
    return c->lead == NULL && c->log->leaderless != 0 &&
           is_leaderless_too_long(c, c->log->leaderless, js_cluster_quorum_is_online(cluster, meta)) &&
           !(js_clustered_has_failed(c) && js_group_has_sound_peer(cluster, meta));
}

static bool leads_stream(struct hosted_stream *h)
{
    return h != NULL && (atomic_load(&h->role.hands_over) || hosted_stream_leads(h));
}

/* Returns the role of a replica that the assignment has removed. It can still lead until the others have
 * taken over. */
static enum api_role role_of_removed(const struct js_clustered *c, const struct asset_stream *s,
                                     const struct asset_consumer *a)
{
    struct hosted_stream *h = js_node_hosted(c->node, s->account, s->name);
    return (h != NULL && a != NULL) || leads_stream(h) ? API_LEADS : API_ABSENT;
}

enum api_role js_clustered_role(void *ctx, const struct asset_stream *s, const struct asset_consumer *a)
{
    const struct js_clustered *c = ctx;
    const struct asset_group *g = a != NULL ? &a->now->group : &s->now->group;
    if (!asset_group_has(g, slice_str(c->self)))
        return group_lingers(g, slice_str(c->self)) ? role_of_removed(c, s, a) : API_ABSENT;
    struct hosted_stream *h = js_node_hosted(c->node, s->account, s->name);
    const struct catalog_account *shown = h == NULL ? catalog_find_account(c->node->meta, s->account) : NULL;
    if (h == NULL && s->stopped == NULL && (shown == NULL || catalog_stream(shown, s->name) == NULL))
        /* The table is still being read or caught up, so the API does not know the stream yet. */
        return API_FOLLOWS;
    if (h != NULL && !hosted_stream_leads(h) && js_holder_has_announced(c, s))
        /* This replica is still empty. The server that holds the stream's data replies, and names the
         * operator's options. */
        return API_FOLLOWS;
    /* This server has failed. A healthy member leads, or reports that there is no leader. */
    if (js_clustered_defers(c, s, a))
        return (h != NULL && a != NULL) || leads_stream(h) ? API_LEADS : API_FOLLOWS;
    int64_t since = h == NULL ? 0 : atomic_load(&h->role.leaderless);
    size_t members = s->now->group.peers.count;
    /* A stream without a leader makes its consumers count as leaderless too. */
    if (is_leaderless_too_long(c, since, js_clustered_online(c, &s->now->group) > members / 2))
        return API_LEADERLESS;
    /* Only the stream's loop knows whether this replica leads the consumer, and a follower does not reply. */
    if (a != NULL)
        return API_LEADS;
    return h == NULL || leads_stream(h) ? API_LEADS : API_FOLLOWS;
}

/* Returns true if a stream of this name may be about to move from the global account, which no longer has
 * JetStream, into another account. After accounts were configured, the stream's only server may offer it in
 * one of them. That server announces this before it replies to the meta leader, so the result is false once
 * it has caught up. */
static bool may_have_moved(const struct js_clustered *c, const struct meta_engine *table, slice stream)
{
    const struct asset_stream *old = meta_engine_stream(table, SLICE_LIT("$G"), stream);
    if (old == NULL || catalog_find_account(c->node->meta, old->account) != NULL ||
        old->now->group.peers.count != 1)
        return false;
    const struct raft *meta = raft_node_raft(raft_group_node(js_cluster_meta(c->node->cluster)));
    struct raft_peer_status p;
    for (size_t i = 0; raft_peer_at(meta, i, &p); i++) {
        if (slice_eq(old->now->group.peers.items[0], slice_make(&p.id, sizeof p.id)))
            return !p.caught_up || !js_clustered_online(c, &old->now->group);
    }
    return false;
}

/* Returns whether the request concerns a stream or consumer that a server is about to offer for adoption, so
 * that the meta leader must not decide it yet. */
static bool awaits_adoption(const struct js_clustered *c, const struct meta_engine *table,
                            enum js_request_scope asked, slice account, slice stream, slice consumer)
{
    if (asked == JS_SCOPE_SYSTEM || stream.len == 0)
        return false;
    const struct asset_stream *s = meta_engine_stream(table, account, stream);
    if (!announcements_have_stream(&c->announcements, account, stream, c->node->api_loop->now))
        return s == NULL && may_have_moved(c, table, stream);
    return s == NULL || asked == JS_SCOPE_META ||
           (consumer.len > 0 && meta_engine_consumer(s, consumer) == NULL);
}

static bool has_asset(const struct meta_engine *table, const struct asset_name *name)
{
    const struct asset_stream *s = meta_engine_stream(table, name->account, name->stream);
    return s != NULL && (name->consumer.len == 0 || meta_engine_consumer(s, name->consumer) != NULL);
}

/* Notes what a request must wait for if no other server may be able to serve it now. */
static void note_what_request_awaits(struct js_clustered *c, struct api_view view,
                                     enum js_request_scope asked, const struct asset_name *name)
{
    const struct raft_status meta = js_group_state(js_cluster_meta(c->node->cluster));
    struct js_failure unused = {0};
    view.leader = true;
    if (c->api->asks_handover ||
        (c->lead == NULL && !c->failed && leader_wait_is_needed(c->node, meta.leader)))
        c->api->needs_lead = api_responder(&view, asked, name->account, name->stream, name->consumer,
                                           &unused) != JS_HANDLE_ELSEWHERE;
    if (!has_asset(c->table, name)) {
        c->api->needs_commit =
            (asked == JS_SCOPE_STREAM_INFO || asked == JS_SCOPE_CONSUMER_INFO) && meta.pindex > c->applied;
    } else if (asked == JS_SCOPE_STREAM || asked == JS_SCOPE_STREAM_INFO) {
        struct hosted_stream *h = js_node_hosted(c->node, name->account, name->stream);
        if (h != NULL && leader_wait_is_needed(c->node, atomic_load(&h->role.leader)) &&
            !hosted_stream_leads(h))
            c->api->needs_stream = h;
    }
}

/* Returns true if this server must not serve the info of a leaderless stream. The members of such a stream
 * reply from their own state, but a member whose disk hangs may never finish that reply. */
static bool cannot_describe(struct js_clustered *c, slice account, slice stream)
{
    if (!js_clustered_has_failed(c) || !js_cluster_disk_fails(c->node->cluster))
        return false;
    const struct asset_stream *s = meta_engine_stream(c->table, account, stream);
    return s != NULL && js_clustered_role(c, s, NULL) == API_LEADERLESS;
}

/* Returns true if no quorum is online, or none has responded for nearly an election timeout. */
static bool may_have_lost_leadership(const struct js_clustered *c)
{
    const struct raft_group *meta = js_cluster_meta(c->node->cluster);
    const struct raft *raft = raft_node_raft(raft_group_node(meta));
    const int64_t since = c->node->api_loop->now - (RAFT_ELECTION_MIN - RAFT_HEARTBEAT);
    struct raft_peer_status p;
    uint32_t heard = 1;
    for (size_t i = 0; raft_peer_at(raft, i, &p); i++)
        heard += p.member && p.last_heard >= since;
    return (heard < js_group_state(meta).quorum && c->log->led_since < since) ||
           !js_cluster_quorum_is_online(c->node->cluster, meta);
}

enum js_disposition js_clustered_responder(void *node, enum js_request_scope asked, slice account,
                                           slice stream, slice consumer, struct js_failure *why)
{
    struct js_clustered *c = ((struct js_node *)node)->clustered;
    struct api_view scene = {.table = js_clustered_table(c),
                             .leader = c->lead != NULL && !c->api->asks_handover,
                             .leaderless = is_leaderless(c),
                             .ctx = c,
                             .part = js_clustered_role,
                             .online = js_clustered_is_online};
    if (scene.leader && awaits_adoption(c, scene.table, asked, account, stream, consumer)) {
        js_fail(why, JS_ERR_CLUSTER_NOT_AVAIL);
        return JS_REFUSE;
    }
    if (scene.leader && (asked == JS_SCOPE_STREAM || asked == JS_SCOPE_STREAM_INFO) &&
        js_clustered_find_abandoned_stream(c, account, stream) != NULL)
        return JS_HANDLE_HERE;
    enum js_disposition d = api_responder(&scene, asked, account, stream, consumer, why);
    if (d == JS_HANDLE_HERE && asked == JS_SCOPE_STREAM_INFO && cannot_describe(c, account, stream)) {
        js_fail(why, JS_ERR_CLUSTER_NOT_AVAIL);
        return JS_REFUSE_LATER;
    }
    /* A member that cannot write its log follows no leader, although others that have failed may have one. */
    if (d == JS_REFUSE && asked == JS_SCOPE_META &&
        raft_node_error(raft_group_node(js_cluster_meta(c->node->cluster))) != 0)
        return JS_REFUSE_LATER;
    const struct asset_name name = {account, stream,
                                    asked == JS_SCOPE_CONSUMER_INFO ? consumer : SLICE_EMPTY};
    if (scene.leader && (asked == JS_SCOPE_STREAM_INFO || asked == JS_SCOPE_CONSUMER_INFO) &&
        !has_asset(c->table, &name) && has_asset(scene.table, &name)) {
        js_fail(why, name.consumer.len > 0 ? JS_ERR_CONSUMER_NOT_FOUND : JS_ERR_STREAM_NOT_FOUND);
        return JS_REFUSE_LATER; /* The creation is not committed, so its servers may not know of it. */
    }
    /* A newer meta leader may have created streams or consumers that a reply from here would miss. */
    if (d == JS_HANDLE_HERE && scene.leader && c->api->is_read && asked != JS_SCOPE_SYSTEM &&
        (asked == JS_SCOPE_META || !has_asset(scene.table, &name)) &&
        atomic_load(&c->node->stale_reads) != JS_STALE_ALL && may_have_lost_leadership(c)) {
        js_fail(why, JS_ERR_CLUSTER_NOT_AVAIL);
        return JS_REFUSE_LATER;
    }
    if (d == JS_HANDLE_ELSEWHERE)
        note_what_request_awaits(c, scene, asked, &name);
    return d;
}

/* ---- requests ---- */

static void send_due_replies(void *ctx)
{
    struct js_clustered *c = ctx;
    int64_t next = js_api_tick(c->node->api, js_node_wall(c->node), c->node->api_loop->now);
    net_disarm(c->node->api_loop, &c->api->timer);
    if (next != INT64_MAX)
        net_arm(c->node->api_loop, &c->api->timer, next, send_due_replies, c);
}

/* Returns true for the system account's own API requests that every server must consider. Its other requests
 * are handled only by the server to which the client is connected. */
static bool is_for_every_server(slice subject)
{
    slice rest = slice_from(subject, sizeof("$JS.API.") - 1);
    return slice_eq_str(rest, "INFO") || slice_starts(rest, SLICE_LIT("ACCOUNT.")) ||
           slice_starts(rest, SLICE_LIT("META.")) || slice_starts(rest, SLICE_LIT("SERVER."));
}

/* Returns true if the account has a leaf connection on any server. The request may then be meant for the
 * JetStream beyond that connection. */
static bool has_leafs(const struct js_clustered *c, slice account)
{
    const struct account *a = accounts_find(accounts_now(c->node->options.accounts), account);
    return a != NULL && ledger_used(&a->leafnodes) + atomic_load(&a->leafnodes_elsewhere) > 0;
}

/* Returns whether an earlier meta leader has served this change of the system account. */
static bool was_served(struct js_clustered *c, const struct internal_msg *m, enum request_stage stage)
{
    slice stream;
    if (!is_for_every_server(m->subject) || !js_api_is_change(m->subject, true, &stream))
        return false;
    bool late = stage == REQUEST_RECEIVED && served_is_late(&c->api->served, m, c->node->api_loop->now);
    if (c->lead != NULL && late)
        log_wrn(c->node->options.log, "JetStream request \"%.*s\" dropped: an earlier leader has served it",
                LOG_SLICE(m->subject));
    else if (c->lead != NULL && stage == REQUEST_HANDED_OVER)
        served_announce_relayed(&c->api->served, m, c->node->api_loop->now);
    else if (c->lead != NULL)
        served_announce(&c->api->served, m, c->node->api_loop->now);
    return late;
}

bool js_clustered_defer_error_reply(void *node, slice reply, const struct js_failure *f)
{
    const struct js_clustered *c = ((struct js_node *)node)->clustered;
    if (c == NULL)
        return false;
    struct clustered_api *api = c->api;
    if (f->is_provisional)
        return api->needs_room = api->may_wait_for_room;
    if (reply.len == 0 || !slice_eq(reply, api->serving) || c->lead == NULL ||
        (f->error != JS_ERR_STREAM_NOT_FOUND && f->error != JS_ERR_CONSUMER_NOT_FOUND) ||
        (api->is_read && atomic_load(&c->node->stale_reads) == JS_STALE_ALL))
        return false;
    api->unknown_name = f->error;
    return true;
}

/* A "not found" reply, delayed until a quorum confirms this meta leader. A newer one may know the name. */
struct unknown_name {
    struct held_request held; /* Must be the first member. */
    struct leader_waiter waiter;
    struct js_clustered *clustered;
    enum js_error error;
};

/* Sends the delayed "not found", or error 10008 if no quorum has confirmed this leader. The server does not
 * execute the request again, because it could then take effect after later requests. */
static void send_deferred_not_found(struct leader_waiter *w, enum leader_verdict verdict)
{
    struct unknown_name *u = CONTAINER_OF(w, struct unknown_name, waiter);
    struct js_clustered *c = u->clustered;
    if (verdict != LEADER_CLOSED && js_cluster_meta(c->node->cluster) != NULL) {
        c->api->refusal = verdict == LEADER_CONFIRMED ? u->error : JS_OK;
        js_clustered_request(c, &u->held.msg, REQUEST_OVERDUE);
        c->api->refusal = JS_OK;
    }
    held_free(&u->held);
}

static void defer_error_until_leader_confirmed(struct js_clustered *c, const struct internal_msg *m,
                                               enum js_error error)
{
    struct group_member *meta = &c->api->meta;
    struct unknown_name *u = held_new(&c->api->unconfirmed, HELD_CONFLICTS, sizeof *u, m);
    if (u == NULL) {
        js_clustered_request(c, m, REQUEST_OVERDUE);
        return;
    }
    u->waiter.fn = send_deferred_not_found;
    u->clustered = c;
    u->error = error;
    meta->node = c->node;
    meta->config.name = SLICE_LIT("_meta_");
    leader_check_wait(meta, &u->waiter);
}

/* Delays a request that failed for lack of storage, because new usage reports may show freed space. */
static void wait_for_usage_reports(struct js_clustered *c, const struct internal_msg *m)
{
    const bool is_first = c->api->for_room.queue.first == NULL;
    leader_wait_add(&c->api->for_room, c->node->api_shard, m);
    if (!is_first)
        return;
    js_clustered_publish(c, SLICE_LIT("$SYS.REQ.SERVER.PING.STATSZ"), SLICE_EMPTY, SLICE_EMPTY);
    leader_wait_retry_after_delay(&c->api->for_room, ROOM_STEP);
}

void js_clustered_request(struct js_clustered *c, const struct internal_msg *l, enum request_stage stage)
{
    JS_ASSERT_API_LOOP(c->node);
    uint8_t room[CLIENT_INFO_ROOM];
    struct client_info info = {.server = SLICE_EMPTY};
    struct js_api_request r = {.account = c->system->name,
                               .subject = l->subject,
                               .reply = l->reply,
                               .reply_in = c->system->name,
                               .hdr = l->hdr,
                               .data = l->data};
    if (codec_headers_get_unchecked(l->hdr, SLICE_LIT(CLIENT_INFO_HEADER), &r.client)) {
        /* A request with an unreadable header must not be taken for one of the system account. */
        if (!client_info_read(l->hdr, &info, room)) {
            log_limited_key(c->node->options.log, LOG_WRN, SLICE_LIT(CLIENT_INFO_HEADER),
                            "JetStream request dropped: its " CLIENT_INFO_HEADER " header cannot be read");
            return;
        }
        r.account = client_info_owner(&info);
    } else if (!is_for_every_server(l->subject) && l->from != FROM_CLIENT && l->from != FROM_LEAF) {
        return;
    }
    if (!js_cluster_admits_request(c->node->cluster, info.server, info.cluster, l) ||
        (stage < REQUEST_FETCHED && js_clustered_hold_request(c, r.account, l)) ||
        (stage < REQUEST_CONFIRMED && js_clustered_hold_late(c, r.account, info.server, l)))
        return;
    r.elsewhere = has_leafs(c, r.account);
    if (slice_eq(r.account, c->system->name) && slice_eq_str(l->subject, "$JS.API.META.RESCUE")) {
        js_clustered_rescue(c, l);
        return;
    }
    if (r.client.len == 0 && stage != REQUEST_OVERDUE && was_served(c, l, stage))
        return;
    bool asks = stage < REQUEST_HANDED_OVER &&
                (handover_holds(&c->handover) || (c->lead != NULL && handover_is_active(&c->handover)));
    slice changed;
    c->api->asks_handover = asks;
    c->api->is_read = !js_api_is_change(l->subject, slice_eq(r.account, c->system->name), &changed);
    c->api->needs_lead = c->api->needs_commit = c->api->needs_room = false;
    c->api->may_wait_for_room = c->node->api_loop->now - l->came < ROOM_WAIT;
    c->api->needs_stream = NULL;
    c->api->serving = stage != REQUEST_OVERDUE ? l->reply : SLICE_EMPTY;
    c->api->unknown_name = JS_OK;
    if (stage == REQUEST_OVERDUE ||
        (info.joining && c->lead != NULL && !slice_eq(r.account, c->system->name) &&
         !announcements_have_server(&c->announcements, info.server, c->node->api_loop->now)))
        js_api_refuse(c->node->api, &r, c->api->refusal != JS_OK ? c->api->refusal : JS_ERR_CLUSTER_NOT_AVAIL,
                      js_node_wall(c->node));
    else
        js_api_request(c->node->api, &r, js_node_wall(c->node));
    c->api->asks_handover = false;
    if (c->api->needs_lead && !asks)
        leader_wait_add(&c->api->for_lead, c->node->api_shard, l);
    else if (c->api->needs_lead && handover_take(&c->handover, l) == HANDOVER_SERVE)
        js_api_request(c->node->api, &r, js_node_wall(c->node));
    else if (!c->api->needs_lead && c->api->needs_commit && stage == REQUEST_RECEIVED)
        leader_wait_add(&c->api->for_commit, c->node->api_shard, l);
    else if (c->api->needs_stream != NULL)
        js_clustered_await_stream_leader(c->api->needs_stream, l);
    c->api->may_wait_for_room = false;
    c->api->serving = SLICE_EMPTY;
    if (c->api->needs_room)
        wait_for_usage_reports(c, l);
    else if (c->api->unknown_name != JS_OK)
        defer_error_until_leader_confirmed(c, l, c->api->unknown_name);
    send_due_replies(c);
}

static bool on_internal_msg(struct internal_sub *box, const struct internal_msg *l)
{
    struct js_clustered *c = ((struct clustered_api *)box)->owner;
    /* The meta group is NULL if its start has failed. */
    if (js_clustered_is_excluded(c) || js_cluster_meta(c->node->cluster) == NULL)
        return true;
    switch (l->tag) {
    case TAG_API:
        js_clustered_request(c, l, REQUEST_RECEIVED);
        break;
    case TAG_STREAM_INFO:
    case TAG_CONSUMER_INFO:
        js_clustered_on_query(c, l, l->tag == TAG_CONSUMER_INFO);
        break;
    case TAG_REPORT:
        if (slice_eq_str(l->subject, SERVED_SUBJECT))
            served_receive(&c->api->served, l->data, c->node->api_loop->now);
        else
            js_clustered_report(c, l->subject, l->data);
        break;
    case TAG_HANDOVER:
        (void)handover_receive(&c->handover, l); /* A request beyond the bound is dropped. */
        break;
    case TAG_USAGE:
        js_clustered_usage_receive(c, l->subject, l->data);
        break;
    default:
        if (!js_clustered_late_on_reply(c, l))
            js_clustered_on_reply(c, l->subject, l->data);
    }
    return true;
}

static bool on_lane_msg(struct internal_sub *box, const struct internal_msg *l)
{
    return on_internal_msg(&((struct clustered_lane *)box)->owner->api->box, l);
}

/* [any loop] An account's requests wait in its lane, so that they delay neither other accounts nor the
 * servers' own messages. */
static struct internal_sub *choose_lane(struct internal_sub *box, uint32_t tag, const struct message *m)
{
    uint8_t room[CLIENT_INFO_ROOM];
    struct client_info info = {.server = SLICE_EMPTY};
    if (tag != TAG_API || !client_info_read(m->hdr, &info, room))
        return box;
    return &((struct clustered_api *)box)
                ->lanes[hash_bytes(client_info_owner(&info), 0) % CLUSTERED_LANES]
                .box;
}

void js_clustered_publish(struct js_clustered *c, slice subject, slice reply, slice data)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct js_outgoing out = {.to = subject, .reply = reply, .data = data, .calls_api = reply.len > 0};
    if (!c->ended)
        js_shard_send(c->node->api_shard, c->system, &out);
}

void js_clustered_send(struct js_clustered *c, slice subject, struct codec_out *body)
{
    if (codec_out_ok(body))
        js_clustered_publish(c, subject, SLICE_EMPTY, codec_out_slice(body));
    free(body->ptr);
}

static void publish_served_notice(void *ctx, slice notice)
{
    js_clustered_publish(ctx, SLICE_LIT(SERVED_SUBJECT), SLICE_EMPTY, notice);
}

/* ---- lifecycle ---- */

bool js_clustered_listen(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    char inbox[40];
    snprintf(inbox, sizeof(inbox), "$SYS._INBOX.%s.*", c->self);
    const char *const subjects[CLUSTERED_SUBS] = {"$JS.API.>",  "$JSC.SI.>", "$JSC.CI.>",
                                                  "$SYS.JSC.>", inbox,       "$JSC.ARU.>"};
    struct account *system =
        accounts_find(accounts_now(c->node->options.accounts), c->node->options.system_account);
    if (system == NULL)
        return false;
    c->system = account_ref(system);
    c->handover = (struct handover){.ops = &js_clustered_handover_ops,
                                    .ctx = c,
                                    .shard = c->node->api_shard,
                                    .channel = SLICE_LIT("_meta_")};
    env_random(c->node->options.env, &c->late->serial, sizeof c->late->serial);
    c->api->served = (struct served){
        .send = publish_served_notice, .ctx = c, .since = c->node->api_loop->now, .last_id = c->late->serial};
    internal_sub_init(&c->api->box, c->node->api_shard->delivery, REQUESTS_MAX, REQUESTS_MAX_BYTES,
                      on_internal_msg);
    c->api->owner = c;
    c->api->box.choose = choose_lane;
    for (size_t i = 0; i < CLUSTERED_LANES; i++) {
        c->api->lanes[i].owner = c;
        internal_sub_init(&c->api->lanes[i].box, c->api->box.delivery, REQUESTS_MAX, REQUESTS_MAX_BYTES,
                          on_lane_msg);
    }
    for (uint32_t i = 0; i < CLUSTERED_SUBS; i++) {
        c->api->subs[i] =
            internal_sub_subscribe(&c->api->box, c->system, slice_str(subjects[i]), SLICE_EMPTY, i);
        if (c->api->subs[i] == NULL)
            return false;
    }
    js_clustered_usage_tick(c);
    return handover_subscribe(&c->handover, &c->api->box, c->system, &c->api->handover_sub, TAG_HANDOVER);
}

void js_clustered_stop(struct js_node *n, struct net_loop *l)
{
    JS_ASSERT_API_LOOP(n);
    struct js_clustered *c = n->clustered;
    if (c == NULL)
        return;
    c->ended = true;
    net_disarm(l, &c->api->timer);
    net_disarm(l, &c->usage->timer);
    net_disarm(l, &c->leaving->timer);
    net_disarm(l, &c->holder->timer);
    leader_wait_drop(&c->api->for_lead);
    leader_wait_drop(&c->api->for_commit);
    leader_wait_drop(&c->api->for_room);
    leader_check_close(&c->api->meta);
    js_stored_end(c);
    net_disarm(l, &c->accounts->timer);
    js_clustered_close_table(c);
    js_clustered_drop_queries(c);
    js_clustered_drop_deferred(c);
    js_clustered_drop_late(c);
    js_clustered_drop_restored(c);
    js_converge_end(c);
    if (c->system == NULL)
        return;
    handover_close(&c->handover);
    js_unsubscribe(&c->api->box, c->system, &c->api->handover_sub, 1);
    js_unsubscribe(&c->api->box, c->system, c->api->subs, CLUSTERED_SUBS);
    internal_sub_close(&c->api->box, NULL);
    for (size_t i = 0; i < CLUSTERED_LANES; i++)
        internal_sub_close(&c->api->lanes[i].box, NULL);
    account_unref(c->system, &l->reader);
}
