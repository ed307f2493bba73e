/* Lets a replica without room stop following, so that its server keeps the space that it needs to recover.
 *
 * A follower whose server has reached its storage limit, or has only the disk's headroom left, asks the
 * leader once a second what to do. The request goes to the subject of the ReadIndex requests, and has the
 * follower's ID, its *allowance* (eight bytes each) and a byte of flags. The allowance is the size to which
 * the follower could let its replica grow. The reply is one byte, an enum rest_advice.
 *
 * A replica *rests* while the leader says that a quorum can do without it: it takes no entries and fetches no
 * messages. It still votes. The advice expires, so a replica whose leader is gone, or is a Go server or an
 * earlier release, follows as usual. When the stream has shrunk, the leader's snapshot and deleted set remove
 * the replica's old messages before it fetches new ones. */
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/node/replica/replica_private.h"
#include "store/format/bytes.h"
#include "store/room.h"

#define ASK_EVERY       NS_PER_SECOND
#define ADVICE_LIFETIME (3 * NS_PER_SECOND)
/* The time that a replica needs, after a rest, to request the entries that it has missed. */
#define RESUME_DELAY (2 * RAFT_HEARTBEAT)
/* The bytes by which a replica without room may still grow. Servers with equal limits fill up a few messages
 * apart, and a stream of constant size varies a little. */
#define GROWTH_TOLERATED (UINT64_C(64) << 10)

enum { REQUEST_LEN = 17 };
/* The flags of a request. The leader ignores unknown ones. */
enum {
    AT_LIMIT = 1,
    DISK_FULL = 2,
    DISK_EXHAUSTED = 4, /* Three quarters of the headroom are gone too. */
    HAS_GROWN = 8,      /* The follower's own replica exceeds the allowance. */
    RESTS = 16,
};

static void send_system(const struct replica *r, slice subject, slice reply, slice body)
{
    const struct js_outgoing out = {.to = subject, .reply = reply, .data = body};
    js_shard_send(r->member.stream->shard, r->system, &out);
}

/* ---- the leader ---- */

/* Returns the member's request if the stream exceeds its allowance, or else NULL. */
static const struct rest_request *find_shortage(const struct replica *r, raft_id member, int64_t now)
{
    for (const struct rest_request *q = r->rest.requests; q < r->rest.requests + RAFT_ASSIGNED_MAX; q++) {
        if (q->member == member && now < q->until)
            return hosted_store_state(r->member.stream).bytes > q->allowance ? q : NULL;
    }
    return NULL;
}

static void keep_request(struct replica_rest *rest, struct rest_request request)
{
    struct rest_request *slot = rest->requests;
    for (struct rest_request *q = slot;
         q < rest->requests + RAFT_ASSIGNED_MAX && slot->member != request.member; q++) {
        if (q->member == request.member || q->until < slot->until)
            slot = q;
    }
    *slot = request;
    rest->requests_until = request.until;
}

/* Returns whether a quorum with room remains without that member. A server that is still being added cannot
 * be spared, because it would never complete that change if it rested. */
static bool can_spare(const struct replica *r, raft_id member, int64_t now)
{
    const struct raft_status s = js_group_state(r->member.group);
    struct raft_peer_status p;
    uint32_t able = js_group_has_member(&s, js_cluster_self(r->member.node->cluster));
    for (size_t i = 0; raft_peer_at(raft_node_raft(raft_group_node(r->member.group)), i, &p); i++)
        able += p.member && p.caught_up && js_peer_is_available(js_node_peer(r->member.node, p.id)) &&
                find_shortage(r, p.id, now) == NULL;
    return js_group_has_member(&s, member) && able >= s.quorum;
}

/* Returns whether storage limits leave no quorum of members with room. An offline member counts as having
 * room, so a restart causes no refusals. If only disks are full, replica_room.c refuses the publishes
 * instead. */
static bool limits_leave_no_quorum(const struct replica *r, int64_t now)
{
    const struct raft_status s = js_group_state(r->member.group);
    uint32_t with_room = 0;
    bool any_limit = false;
    for (uint32_t i = 0; i < s.peers.count; i++) {
        const struct rest_request *q = find_shortage(r, s.peers.ids[i], now);
        with_room += q == NULL;
        any_limit |= q != NULL && q->at_limit;
    }
    return any_limit && with_room < s.quorum;
}

void replica_rest_advise(struct replica *r, const struct internal_msg *l)
{
    if (r->member.group == NULL || !replica_is_leader(r) || l->data.len < REQUEST_LEN || l->reply.len == 0)
        return;
    int64_t now = js_shard_now(r->member.stream->shard);
    raft_id member = raft_id_of((const char *)l->data.ptr);
    uint8_t flags = l->data.ptr[16];
    keep_request(&r->rest, (struct rest_request){.member = member,
                                                 .allowance = get_u64(l->data.ptr + 8),
                                                 .at_limit = (flags & AT_LIMIT) != 0,
                                                 .until = now + ADVICE_LIFETIME});
    const uint8_t advice = find_shortage(r, member, now) == NULL ? REST_FITS
                           : can_spare(r, member, now)           ? REST_SPARE
                                                                 : REST_NEEDED;
    /* The log is compacted, or the returning follower would store its messages before it reaches their
     * removal. */
    if (advice != REST_SPARE && (flags & RESTS) != 0)
        stream_group_compact_soon(r->engine, true);
    send_system(r, l->reply, SLICE_EMPTY, slice_make(&advice, 1));
    if (advice != REST_FITS || (flags & RESTS) != 0 || r->member.stream->quota.replicas_at_limit)
        hosted_stream_wake(r->member.stream);
}

/* ---- a follower ---- */

void replica_rest_receive(struct replica *r, const struct internal_msg *l)
{
    struct replica_rest *rest = &r->rest;
    if (r->member.group == NULL || l->data.len != 1 || l->data.ptr[0] > REST_SPARE)
        return;
    rest->advice = (enum rest_advice)l->data.ptr[0];
    rest->advice_until = js_shard_now(r->member.stream->shard) + ADVICE_LIFETIME;
    /* After REST_FITS the rest continues until it expires, which gives the leader time for its snapshot. */
    if (rest->advice != REST_FITS)
        rest->rests_until = rest->advice == REST_SPARE ? rest->advice_until : 0;
    hosted_stream_wake(r->member.stream);
}

static uint8_t shortages_of(const struct hosted_stream *h)
{
    struct storage *storage = h->shard->node->writer.storage;
    enum store_kind kind = stream_config(h->engine)->storage;
    uint8_t flags = js_quota_is_reached(h->shard->node, kind) ? AT_LIMIT : 0;
    if (kind == STORE_FILE && !storage_has_room(storage, 0))
        flags |= storage_has_headroom(storage, 0) ? DISK_FULL : DISK_FULL | DISK_EXHAUSTED;
    return flags;
}

/* Sends the leader a request to rest, once a second. It sends one at once when the flags or the leader have
 * changed, because a second of writes can exceed the headroom. */
static void send_rest_request(struct replica *r, uint8_t flags, int64_t now)
{
    struct replica_rest *rest = &r->rest;
    uint64_t bytes = hosted_store_state(r->member.stream).bytes;
    const struct raft_status s = js_group_state(r->member.group);
    raft_id self = js_cluster_self(r->member.node->cluster), leader = s.leader;
    char subject[32], reply[32];
    uint8_t body[REQUEST_LEN];
    if (rest->flags == 0 || bytes + GROWTH_TOLERATED < rest->allowance)
        rest->allowance = bytes + GROWTH_TOLERATED;
    if (leader != rest->asked) /* The next leader may need this member to commit its first entry. */
        rest->rests_until = 0;
    flags |= (bytes > rest->allowance ? HAS_GROWN : 0) | (now < rest->rests_until ? RESTS : 0);
    if (flags == rest->flags && leader == rest->asked && now < rest->ask_at)
        return;
    rest->flags = flags;
    rest->asked = leader;
    rest->ask_at = now + ASK_EVERY;
    if ((flags & DISK_FULL) != 0)
        stream_group_compact_soon(r->engine, false);
    if (rest->replies == NULL)
        js_shard_token(r->member.stream->shard, rest->inbox, sizeof rest->inbox);
    snprintf(reply, sizeof reply, "$JSC.R.%.8s", rest->inbox);
    snprintf(subject, sizeof subject, "$JSC.READ.%.8s", r->reads.name);
    memcpy(body, &self, sizeof self);
    /* On an exhausted disk the allowance is halved: following writes to the log, which is only worthwhile if
     * it frees much space. */
    put_u64(body + 8, (flags & DISK_EXHAUSTED) != 0 ? (bytes + s.log_bytes) / 2 : rest->allowance);
    body[16] = flags;
    if (r->reads.name[0] != 0 && js_subscribe(&r->box, r->system, &rest->replies, REST_TAG, "%s", reply))
        send_system(r, slice_str(subject), slice_str(reply), slice_make(body, sizeof body));
}

/* Returns whether the replica may fetch messages in a catch-up. A replica that may not, but does not rest,
 * still acknowledges entries, so its group can commit a purge. */
static bool may_fetch(const struct replica_rest *rest, int64_t now)
{
    /* The leader's snapshot first has to replace the old log, whose messages may be removed by now. */
    if (rest->rests || (rest->flags != 0 && now < rest->rests_until + RESUME_DELAY))
        return false;
    if (now >= rest->advice_until)
        return (rest->flags & DISK_EXHAUSTED) == 0;
    return rest->advice == REST_FITS || (rest->flags & DISK_FULL) == 0;
}

static void log_change(const struct replica *r)
{
    const struct hosted_stream *h = r->member.stream;
    if (r->rest.rests)
        log_about(r->member.node->options.log, LOG_WRN, hosted_names(h, SLICE_EMPTY),
                  "JetStream cluster stream '%.*s > %s': %s", LOG_SLICE(h->account->name), h->name,
                  replica_rest_health_error(r));
    else
        log_about(r->member.node->options.log, LOG_INF, hosted_names(h, SLICE_EMPTY),
                  "JetStream cluster stream '%.*s > %s' follows its leader again",
                  LOG_SLICE(h->account->name), h->name);
}

int64_t replica_rest_turn(struct replica *r, int64_t now)
{
    struct replica_rest *rest = &r->rest;
    struct hosted_stream *h = r->member.stream;
    bool leads = replica_leads(r), rested = rest->rests;
    bool refused = h->quota.replicas_at_limit;
    h->quota.replicas_at_limit = leads && now < rest->requests_until && limits_leave_no_quorum(r, now);
    if (h->quota.replicas_at_limit && !refused)
        log_about(r->member.node->options.log, LOG_ERR, hosted_names(h, SLICE_EMPTY),
                  "JetStream cluster stream '%.*s > %s' refuses messages: too many of its replicas have "
                  "reached the storage limit of their server",
                  LOG_SLICE(h->account->name), h->name);
    uint8_t shortages = leads || !stream_ready(h->engine) ? 0 : shortages_of(h);
    if (shortages != 0) {
        send_rest_request(r, shortages, now);
    } else if (rest->flags != 0) {
        js_unsubscribe(&r->box, r->system, &rest->replies, 1);
        rest->flags = 0;
        rest->rests_until = rest->advice_until = 0;
    }
    rest->rests = now < rest->rests_until && js_group_state(r->member.group).role == RAFT_FOLLOWER;
    /* The event is repeated in each turn, because a log that was reopened has forgotten it. */
    if (rest->rests || rested)
        js_group_notify(r->member.group, (struct raft_event){.type = RAFT_EV_RESOURCES, .on = rest->rests});
    if (rest->rests != rested)
        log_change(r);
    stream_group_postpone_fetch(r->engine, !may_fetch(rest, now), now);
    /* Without a leader the replica applies its log regardless, or it could not be elected. */
    bool fits = now < rest->advice_until && rest->advice == REST_FITS && may_fetch(rest, now);
    stream_group_spare_disk(r->engine, !fits && js_group_is_led_elsewhere(r->member.group));
    if (shortages != 0)
        return rest->ask_at;
    return h->quota.replicas_at_limit ? now + ASK_EVERY : STORE_TIME_NONE;
}

const char *replica_rest_health_error(const struct replica *r)
{
    struct stream_group_status s;
    stream_group_status(r->engine, &s);
    if (!r->rest.rests && !s.fetch_postponed)
        return NULL;
    return (r->rest.flags & DISK_FULL) != 0
               ? "replica has stopped following, because its disk is full; free space, or shrink the stream"
               : "replica has stopped following, because its server has reached its storage limit; raise "
                 "that, or shrink the stream";
}

bool replica_rest_awaits_limit(const struct replica *r)
{
    return r->rest.rests && (r->rest.flags & DISK_FULL) == 0;
}

void replica_rest_close(struct replica *r)
{
    js_unsubscribe(&r->box, r->system, &r->rest.replies, 1);
    r->member.stream->quota.replicas_at_limit = false;
}
