/* Keeps the meta groups of two installations apart, although their servers have the same names.
 *
 * The *cluster ID* names the history of a meta log, and is stored beside it (owner.h). The Go server's Raft
 * messages have no room for it, so a server states it in a *hello*: before each vote request and append entry
 * of the meta group once it has an ID or its group is founded, and on request. A server is *foreign* while
 * its latest hello has another ID than ours. A server without an ID is foreign to no server, and no server is
 * foreign to it.
 *
 *   1. The leader chooses the ID after every member has stated, in the leader's term, that it has none. If
 *      some have one and agree, the leader takes theirs. So a leader that crashes causes no second ID.
 *   2. A follower takes its leader's ID when it is current.
 *   3. The vote requests and append entries of a foreign server are dropped, and it counts as offline.
 *   4. A server with an ID comes online, and opens its streams, only after it has compared IDs.
 *   5. A server without a quorum is *kept out* if a foreign server has a leader. That ends without a restart,
 *      when a quorum has its ID or the foreign servers have gone.
 *   6. An *outsider* is a server that is no member of our meta group. A foreign outsider's API requests are
 *      dropped, because its own cluster serves them. So are those of all servers with its cluster name,
 *      unless one of them is a member.
 *   7. A member of a founded group is *blank* while it has neither an ID nor a stream. An outsider is a
 *      *rival* if either it or we are blank, and the other has an ID that no member of the blank one's group
 *      has stated. A rival's messages are dropped as in 3 and 6. A blank leader that meets one chooses an ID.
 *   8. A group can have streams and no ID, because rule 1 waits for every member. So members of two founded
 *      groups are also rivals if the groups share no member, one of the two has no ID, and one is not blank.
 *   9. Members that have lost their volumes can found a group without the others. So a blank group *yields*
 *      to an outsider that is not blank and lists it as members: each discards its log, and rejoins. Until
 *      then they are rivals.
 *  10. A quorum has reached the term of every entry. So a server is also kept out if at its start a quorum
 *      has a leader in an earlier term: its store has run elsewhere, as a clone or in another installation.
 *      So is a clone of a running member. A follower that has lost its Raft state states the highest term, so
 *      that it does not count here. The quorum needs no leader if it has started with clocks before a
 *      restart that only this server has seen: its streams may have had leaders, in terms that would lose.
 *  11. A log without an ID may be any installation's. A server discards it before it joins, if a member with
 *      an ID has last seen that server on another volume.
 *  12. All members can found a group on empty volumes. So a member with an ID *recalls* a server that it has
 *      last seen on another volume. A server that is blank when a recall begins yields as in 9; an empty
 *      replacement has no log yet at that time. Blank members are rivals of a recalled server, and of a
 *      member with streams that recalls them.
 *  13. A member has *branched* if its history contradicts ours, in terms that could lose (restarts.c and
 *      meetings.c). Either may be the one that clients have used since a rollback. So a server that has had
 *      no leader is kept out while such a member has a leader, or while there is no quorum without such
 *      members.
 *
 * A leader that has a rival derives the ID from the current time. Otherwise the ID is a hash of the oldest
 * stream's creation time. So blank groups that were founded apart can still merge, and a cluster that has
 * lost all copies of its ID usually gets the same again. */
#include "jetstream/raft_groups/manager_private.h"

#include "jetstream/config/document.h"
#include "jetstream/directory/owner.h"
#include "raft/wire.h"

#include <midge/raft.h>
#include <stdio.h>

#define HELLO_TTL (5 * RAFT_S)
/* How long a server waits for other servers to announce their cluster IDs. A Go server never does. */
#define GRACE RAFT_S

/* The offsets in a hello. Later releases may append fields. */
enum {
    AT_SERVER = 0,
    AT_ID = 8,
    AT_LEADER = 16,
    AT_TERM = 24,
    AT_WANTS_REPLY = 32,
    AT_BLANK,
    AT_CLUSTER,
    HELLO_SIZE = AT_CLUSTER + 8,  /* The minimum size of a hello. */
    AT_MEMBER_COUNT = HELLO_SIZE, /* 0 unless the sender is a member of a founded group */
    AT_MEMBERS = AT_MEMBER_COUNT + 8,
    HELLO_MAX = AT_MEMBERS + RAFT_PEERS_MAX * sizeof(raft_id) + JS_VOLUMES_SIZE(RAFT_PEERS_MAX) +
                JS_GENERATIONS_SIZE(RAFT_PEERS_MAX) + sizeof(uint64_t) /* the wall clock */ + 1 +
                JS_RESTARTS_MAX + JS_MEETINGS_HEAD + JS_MEETINGS_MAX
};

static struct js_wire *wire_of(const struct js_cluster *c)
{
    return &c->wires[c->api_loop->index];
}

static struct store_root root_of(const struct js_cluster *c)
{
    return (struct store_root){.disk = c->options.env->disk, .dir = c->options.dir};
}

/* Returns the creation time of the oldest stream, or 0 while the cluster has none. */
static int64_t oldest_stream(const struct js_cluster *c)
{
    const struct js_meta_upper *upper = c->options.meta;
    return upper == NULL || upper->oldest_stream == NULL ? 0 : upper->oldest_stream(c->options.meta_ctx);
}

static bool is_member(const struct js_cluster *c, raft_id server)
{
    const struct raft_status s = js_group_state(c->meta.group);
    return js_group_has_member(&s, server);
}

static bool is_founded(const struct js_cluster *c)
{
    const struct raft_status s = js_group_state(c->meta.group);
    return s.pindex > 0 && s.peers.count > 1 && is_member(c, c->self);
}

static bool is_blank(const struct js_cluster *c)
{
    return c->identity.id == 0 && is_founded(c) && oldest_stream(c) == 0;
}

static void send_hello(struct js_cluster *c, bool wants_reply)
{
    const struct raft_status s = js_group_state(c->meta.group);
    static_assert(HELLO_MAX <= sizeof c->hello);
    uint8_t *body = c->hello;
    body[AT_WANTS_REPLY] = wants_reply;
    body[AT_BLANK] = is_blank(c);
    memcpy(body + AT_SERVER, &c->self, sizeof c->self);
    memcpy(body + AT_ID, &c->identity.id, sizeof c->identity.id);
    memcpy(body + AT_LEADER, &s.leader, sizeof s.leader);
    raft_id cluster = js_peer_id(c->options.cluster);
    memcpy(body + AT_CLUSTER, &cluster, sizeof cluster);
    /* A member that has lost its disk may follow a deposed leader, so it is no witness for rule 10. */
    put_u64(body + AT_TERM, s.forgot && s.leader != c->self ? UINT64_MAX : s.term);
    size_t members = is_founded(c) ? s.peers.count : 0;
    put_u64(body + AT_MEMBER_COUNT, members);
    for (size_t i = 0; i < members; i++)
        memcpy(body + AT_MEMBERS + i * sizeof(raft_id), &s.peers.ids[i], sizeof(raft_id));
    size_t size = AT_MEMBERS + members * sizeof(raft_id);
    size += js_volumes_write(c, s.peers.ids, members, body + size);
    size += js_generations_encode(c, s.peers.ids, members, body + size);
    js_restarts_record_once_committed(c, &s);
    const uint64_t unled = c->restarts.unled * RAFT_MS, wall = (uint64_t)env_wall_ns(c->options.env);
    put_u64(body + size, unled != 0 && unled < wall ? unled : wall);
    size += sizeof(uint64_t);
    size += js_restarts_encode_for_hello(c, body + size);
    size += js_meetings_encode(c, body + size);
    js_wire_publish(wire_of(c), wire_of(c)->account, SLICE_LIT(JS_HELLO_SUBJECT), SLICE_EMPTY,
                    slice_make(body, size));
}

void js_identity_send_hello(struct js_cluster *c)
{
    if (c->meta.group != NULL)
        send_hello(c, false);
}

static uint64_t member_id_bounds(const struct js_cluster *c)
{
    uint32_t lowest = UINT32_MAX, highest = 0;
    if (c->meta.group == NULL || c->identity.kept_out || !is_founded(c))
        return 0;
    const struct raft_status s = js_group_state(c->meta.group);
    for (uint32_t i = 0; i < s.peers.count; i++) {
        uint32_t half = (uint32_t)s.peers.ids[i];
        lowest = half < lowest ? half : lowest;
        highest = half > highest ? half : highest;
    }
    return (uint64_t)highest << 32 | lowest;
}

/* Passes the cluster ID to the gateways, so that they can recognize other IDs (gateway_identity.c). A server
 * that is kept out passes 0: it serves no requests, so its clients may use the gateways of the cluster around
 * it. */
void js_identity_report(const struct js_cluster *c)
{
    if (c->options.identified != NULL)
        c->options.identified(c->options.connected_ctx, c->identity.kept_out ? 0 : c->identity.id,
                              member_id_bounds(c));
}

/* ---- the hellos of other servers ---- */

/* Returns the server's latest hello, or NULL if it has expired at that time. */
static const struct js_hello *hello_of(const struct js_cluster *c, raft_id server, int64_t now)
{
    for (size_t i = 0; i < c->identity.count; i++) {
        const struct js_hello *h = &c->identity.hellos[i];
        if (h->server == server)
            return h->until > now ? h : NULL;
    }
    return NULL;
}

/* Replaces the server's earlier hello or, in a full table, the oldest one. */
static void keep_hello(struct js_identity *d, const struct js_hello *h)
{
    size_t at = 0, oldest = 0;
    for (; at < d->count && d->hellos[at].server != h->server; at++)
        oldest = d->hellos[at].until < d->hellos[oldest].until ? at : oldest;
    d->count += at == d->count && at < RAFT_PEERS_MAX;
    d->hellos[at < RAFT_PEERS_MAX ? at : oldest] = *h;
}

static bool is_foreign(const struct js_cluster *c, const struct js_hello *h)
{
    return h != NULL && h->id != 0 && c->identity.id != 0 && h->id != c->identity.id;
}

/* Returns the IDs of the members that a hello lists. */
static slice members_of(slice hello)
{
    uint64_t count = hello.len < AT_MEMBERS ? 0 : get_u64(hello.ptr + AT_MEMBER_COUNT);
    bool valid = count > 0 && count <= RAFT_PEERS_MAX && hello.len >= AT_MEMBERS + count * sizeof(raft_id);
    return valid ? slice_make(hello.ptr + AT_MEMBERS, (size_t)count * sizeof(raft_id)) : SLICE_EMPTY;
}

/* Returns the server's position in the list of members, or SIZE_MAX if it is not in the list. */
static size_t place_among(slice members, raft_id server)
{
    for (size_t i = 0; i < members.len / sizeof server; i++) {
        if (raft_id_of((const char *)members.ptr + i * sizeof server) == server)
            return i;
    }
    return SIZE_MAX;
}

/* Returns true if the hello's sender and we are in founded groups that share no member. */
static bool is_disjoint(const struct js_cluster *c, slice members)
{
    for (size_t at = 0; at < members.len; at += sizeof(raft_id)) {
        if (is_member(c, raft_id_of((const char *)members.ptr + at)))
            return false;
    }
    return members.len > 0 && is_founded(c);
}

/* Returns whether this server has to yield to the hello's sender, if its whole group is blank. */
static bool claims_us(const struct js_cluster *c, const struct js_hello *h)
{
    return h->lists_us && !h->blank && !is_member(c, h->server) && is_blank(c);
}

static bool is_recalled(const struct js_cluster *c, int64_t now)
{
    for (size_t i = 0; i < c->identity.count; i++) {
        if (c->identity.hellos[i].recalls && c->identity.hellos[i].until > now)
            return true;
    }
    return false;
}

/* Applies rules 7 to 9, and 12. */
static bool is_rival(const struct js_cluster *c, const struct js_hello *h)
{
    if (h != NULL && h->blank && is_member(c, h->server) &&
        (c->identity.id != 0 ? h->moved && oldest_stream(c) != 0 : is_recalled(c, c->api_loop->now)))
        return true;
    if (h != NULL && h->blank && !h->lists_us && h->leader != c->self && is_member(c, h->server) &&
        is_founded(c) && !is_blank(c))
        return true;
    if (h != NULL && h->disjoint && (h->id == 0 || c->identity.id == 0) && !(h->blank && is_blank(c)))
        return true;
    if (h == NULL || (c->identity.id != 0 ? !h->blank : h->id == 0) || is_member(c, h->server))
        return false;
    if (c->identity.id != 0)
        return true;
    for (size_t i = 0; i < c->identity.count; i++) {
        if (c->identity.hellos[i].id == h->id && is_member(c, c->identity.hellos[i].server))
            return false;
    }
    return is_blank(c);
}

static bool has_rival(const struct js_cluster *c)
{
    for (size_t i = 0; i < c->identity.count; i++) {
        const struct js_hello *h = &c->identity.hellos[i];
        if (h->until > c->api_loop->now && is_rival(c, h) && !claims_us(c, h))
            return true;
    }
    return false;
}

struct census {
    /* A foreign server's hello, preferably one that names a leader; or NULL. */
    const struct js_hello *foreign;
    bool quorum_agrees;   /* a quorum has stated our ID */
    bool quorum_possible; /* a quorum is online and not foreign */
    bool all_agree;
    /* The number of members that have announced an earlier term than our last entry's (rule 10). */
    uint32_t behind;
    bool branched, branch_leads; /* A member's history contradicts ours (rule 13); it has a leader. */
};

static struct census take_census(const struct js_cluster *c, const struct raft_status *s)
{
    const struct js_hello *foreign = NULL;
    int64_t now = c->api_loop->now;
    uint32_t agree = 0, possible = 0, behind = 0;
    bool branched = false, branch_leads = false;
    for (size_t i = 0; i < c->identity.count; i++) {
        const struct js_hello *h = &c->identity.hellos[i];
        if (h->until > now && is_foreign(c, h) && (foreign == NULL || h->leader != 0))
            foreign = h;
    }
    for (uint32_t i = 0; i < s->peers.count; i++) {
        const struct js_hello *h = hello_of(c, s->peers.ids[i], now);
        const struct js_peer *p = js_peers_find(js_cluster_peers(c), s->peers.ids[i]);
        agree += s->peers.ids[i] == c->self || (h != NULL && h->id == c->identity.id);
        behind += h != NULL && h->behind && !h->blank && !is_foreign(c, h);
        branched |= h != NULL && h->branched;
        branch_leads |= h != NULL && h->branched && h->leader != 0;
        possible += h != NULL ? !is_foreign(c, h) && !h->branched : p != NULL && p->online;
    }
    return (struct census){foreign, agree >= s->quorum, possible >= s->quorum, agree == s->peers.count,
                           behind,  branched,           branch_leads};
}

/* ---- agreeing on the ID ---- */

/* Stores the cluster ID and announces it. A server that crashes before the write is durable has no ID again,
 * which the rules allow at any time. */
static void store_cluster_id(struct js_cluster *c, raft_id id)
{
    const struct store_root root = root_of(c);
    char text[OWNER_CLUSTER_ID_MAX];
    raft_id_text(id, text);
    enum store_rc rc =
        owner_write_cluster_id(&root, c->options.ports[c->api_loop->index], wire_of(c)->account->name, text);
    if (rc != STORE_OK) { /* The next hello repeats the attempt. */
        log_limited(c->options.log, LOG_WRN, "JetStream could not record the cluster ID: %s",
                    store_rc_text(rc));
        return;
    }
    c->identity.id = id;
    js_identity_report(c);
    log_inf(c->options.log, "JetStream cluster ID is %s", text);
    send_hello(c, false);
}

/* Derives a new cluster ID from the oldest stream's creation time, or from the current time if there is a
 * rival. Returns 0 while the cluster has neither a stream nor a rival. */
static raft_id derive_cluster_id(const struct js_cluster *c)
{
    int64_t created = has_rival(c) ? env_wall_ns(c->options.env) : oldest_stream(c);
    uint8_t bytes[8];
    put_u64(bytes, (uint64_t)created);
    return created == 0 ? 0 : js_peer_id(slice_make(bytes, sizeof bytes));
}

static void choose_cluster_id(struct js_cluster *c, const struct raft_status *s)
{
    raft_id id = 0;
    for (uint32_t i = 0; i < s->peers.count; i++) {
        const struct js_hello *h = hello_of(c, s->peers.ids[i], c->api_loop->now);
        if (s->peers.ids[i] == c->self)
            continue;
        if (h == NULL || h->leader != c->self || h->term != s->term || (h->id != 0 && id != 0 && h->id != id))
            return;
        id = h->id != 0 ? h->id : id;
    }
    id = id != 0 ? id : derive_cluster_id(c);
    if (id != 0)
        store_cluster_id(c, id);
}

/* ---- yielding ---- */

/* Discards the log, and joins those members. Returns false on allocation failure. */
static bool yield(struct js_cluster *c, slice members)
{
    struct js_identity *d = &c->identity;
    uint32_t count = (uint32_t)(members.len / sizeof(raft_id));
    memcpy(d->rejoined_ids, slice_ptr(members), members.len);
    d->rejoined = (struct raft_peers){.size = count, .count = count, .ids = d->rejoined_ids};
    if (!js_meta_discard(c, &d->rejoined))
        return false;
    log_wrn(c->options.log, "JetStream gives up the empty cluster that this server has founded: another "
                            "server has the data of an earlier one, "
                            "in which this server was a member");
    js_group_notify(c->meta.group, (struct raft_event){.type = RAFT_EV_TICK});
    return true;
}

/* Applies rule 9. A member that is still fetching its log looks blank too, but its leader does not. */
static void yield_if_all_blank(struct js_cluster *c, const struct raft_status *s, slice members)
{
    for (uint32_t i = 0; i < s->peers.count; i++) {
        const struct js_hello *h = hello_of(c, s->peers.ids[i], c->api_loop->now);
        if (s->peers.ids[i] != c->self && (h == NULL || h->id != 0 || (h->founded && !h->blank)))
            return;
    }
    if (s->role == RAFT_CLOSED || (s->leader != 0 && !is_member(c, s->leader)))
        return;
    (void)yield(c, members); /* The next hello repeats the attempt. */
}

/* Applies rule 12 to a hello that is not kept yet, and returns whether it recalls this server. */
static bool follow_recall(struct js_cluster *c, raft_id sender, slice members, int64_t now)
{
    if (!is_blank(c) || is_recalled(c, now))
        return true;
    return is_member(c, sender) && js_group_state(c->meta.group).role != RAFT_CLOSED && yield(c, members);
}

/* ---- keeping out ---- */

static void log_kept_out(const struct js_cluster *c, const struct js_hello *foreign, bool branched)
{
    const struct store_root root = root_of(c);
    SCOPED_OUT command = MUST_OUT;
    char ids[96];
    if (foreign != NULL)
        snprintf(ids, sizeof ids, "the cluster ID is %.8s in the store and %.8s in the cluster",
                 (const char *)&c->identity.id, (const char *)&foreign->id);
    owner_put_make_single(&command, &root, c->options.server);
    log_err(c->options.log,
            JS_KEPT_OUT_TEXT ": %s. Correct the volume, store_dir or the routes, or stop the server and move "
                             "its streams to this cluster on purpose %.*s",
            foreign != NULL       ? ids
            : c->volumes.is_clone ? "it is a clone of a running server's volume"
            : branched            ? "it has seen a restart that other members have lost in a restore"
                                  : "it has run elsewhere, as a clone does",
            ROOT_TEXT(codec_out_slice(&command)));
}

/* Logs that a foreign server is ignored. Returns false if its name is not known yet, which takes its first
 * STATSZ event. */
static bool log_foreign(const struct js_cluster *c, const struct js_hello *h)
{
    const struct js_peer *p = js_peers_find(js_cluster_peers(c), h->server);
    char ours[OWNER_CLUSTER_ID_MAX], theirs[OWNER_CLUSTER_ID_MAX];
    raft_id_text(c->identity.id, ours);
    raft_id_text(h->id, theirs);
    if (p != NULL && !c->identity.kept_out)
        log_wrn(c->options.log,
                "JetStream ignores server \"%.*s\": its store has the cluster ID %s, and ours has %s",
                LOG_SLICE(p->name), theirs, ours);
    return p != NULL;
}

/* Keeps this server out of the cluster if its cluster ID or history conflicts (rules 5, 10 and 13 above). */
static struct census update_kept_out(struct js_cluster *c)
{
    struct js_identity *d = &c->identity;
    const struct raft_status s = js_group_state(c->meta.group);
    const struct census seen = take_census(c, &s);
    bool out = seen.foreign != NULL && s.leader == 0 && !seen.quorum_agrees &&
               (d->kept_out || seen.foreign->leader != 0);
    d->ran_elsewhere |= !atomic_load(&c->online) && seen.behind >= s.quorum;
    out |= d->ran_elsewhere || c->volumes.is_clone;
    out |= seen.branched && !s.had_leader && (seen.branch_leads || !seen.quorum_possible);
    if (out == d->kept_out)
        return seen;
    d->kept_out = out;
    js_identity_report(c);
    if (out)
        log_kept_out(c, seen.foreign, seen.branched);
    else
        log_inf(c->options.log, "JetStream is no longer kept out by servers with another cluster ID");
    if (c->options.meta != NULL && c->options.meta->kept_out_changed != NULL)
        c->options.meta->kept_out_changed(c->options.meta_ctx);
    return seen;
}

bool js_cluster_is_kept_out(const struct js_cluster *c)
{
    return c->identity.kept_out;
}

/* Applies rule 11. Returns false on allocation failure. */
static bool discard_unknown_log(struct js_cluster *c)
{
    const struct js_identity *d = &c->identity;
    bool known = false;
    for (size_t i = 0; i < d->count; i++)
        known |= d->hellos[i].id != 0 && d->hellos[i].lists_us;
    if (d->id != 0 || !known || !js_cluster_had_other_volume(c))
        return true;
    log_wrn(c->options.log, "JetStream fetches the cluster's assignments again, because this volume has no "
                            "cluster ID. Streams that they lack are set aside");
    return js_meta_discard(c, NULL);
}

/* Returns whether enough members have stated our ID for this server to join. Without an ID that takes all
 * members, because the one that has not replied yet may have the real volume. */
static bool is_agreed(const struct js_identity *d, struct census seen)
{
    return (d->id != 0 ? seen.quorum_agrees : seen.all_agree) && seen.behind == 0 && !seen.branched &&
           !d->kept_out;
}

bool js_identity_may_join(struct js_cluster *c, bool connected)
{
    struct js_identity *d = &c->identity;
    if (c->meta.group == NULL || (d->id == 0 && oldest_stream(c) == 0))
        return connected;
    const struct census seen = update_kept_out(c);
    if (d->join_at == 0 || !connected || d->kept_out || (seen.foreign != NULL && !seen.quorum_possible))
        d->join_at = c->api_loop->now + GRACE;
    bool agreed = is_agreed(d, seen);
    send_hello(c, !agreed);
    return connected && (agreed || c->api_loop->now >= d->join_at) && discard_unknown_log(c);
}

/* ---- messages ---- */

/* Returns the hello message from its clock field onward, or an empty slice. */
static slice skip_to_clock_field(slice hello)
{
    const size_t count = members_of(hello).len / sizeof(raft_id);
    return slice_from(hello, AT_MEMBERS + count * sizeof(raft_id) + JS_VOLUMES_SIZE(count) +
                                 JS_GENERATIONS_SIZE(count));
}

/* Returns whether the sender's stored term and its start time both lie before the quorum restart at which
 * `term` began. They are comparable because a restart sets the term to the time in ms (raft/rollback.c). */
static bool is_senders_state_before_restart(const struct js_hello *h, slice hello, uint64_t term)
{
    const slice wall = skip_to_clock_field(hello);
    return h->founded && term - h->term > RAFT_TERM_LEAP && wall.len >= sizeof(uint64_t) &&
           (int64_t)get_u64(wall.ptr) / RAFT_MS < (int64_t)term;
}

static void compare_histories(const struct js_cluster *c, struct js_hello *h, slice hello)
{
    const slice wall = skip_to_clock_field(hello), restarts = slice_from(wall, sizeof(uint64_t));
    if (h->id != c->identity.id || !h->founded || h->blank || h->server == c->self || restarts.len == 0 ||
        !is_member(c, h->server) || is_blank(c))
        return;
    h->clock = get_u64(wall.ptr) / RAFT_MS;
    h->branched = js_restarts_has_member_diverged(c, restarts);
    js_meetings_compare_with_member(c, h, restarts);
}

bool js_identity_receive(struct js_cluster *c, const struct internal_msg *m)
{
    struct js_identity *d = &c->identity;
    const char *body = (const char *)m->data.ptr;
    if (c->meta.group == NULL || m->data.len < HELLO_SIZE)
        return false;
    slice members = members_of(m->data), volumes = slice_from(m->data, AT_MEMBERS + members.len);
    size_t own_place = place_among(members, c->self);
    struct js_hello h = {.server = raft_id_of(body + AT_SERVER),
                         .id = raft_id_of(body + AT_ID),
                         .leader = raft_id_of(body + AT_LEADER),
                         .cluster = raft_id_of(body + AT_CLUSTER),
                         .term = get_u64(m->data.ptr + AT_TERM),
                         .blank = body[AT_BLANK] != 0,
                         .disjoint = is_disjoint(c, members),
                         .founded = members.len > 0,
                         .lists_us = own_place != SIZE_MAX,
                         .until = m->came + HELLO_TTL};
    h.moved = js_volumes_sender_differs(c, h.server, volumes);
    h.recalls = h.id != 0 && js_volumes_own_differs(c, volumes, own_place) &&
                follow_recall(c, h.server, members, m->came);
    const struct raft_status s = js_group_state(c->meta.group);
    h.behind = h.term < s.pterm && (h.leader != 0 || is_senders_state_before_restart(&h, m->data, s.pterm));
    const slice restarts = slice_from(skip_to_clock_field(m->data), sizeof(uint64_t));
    compare_histories(c, &h, m->data);
    const struct js_hello *before = hello_of(c, h.server, m->came);
    bool foreign = is_foreign(c, &h), was_foreign = is_foreign(c, before);
    h.logged = foreign && was_foreign && (before->logged || log_foreign(c, &h));
    keep_hello(d, &h);
    if (foreign || was_foreign)
        js_peers_linked(c->peers, h.server, !foreign);
    if (!foreign && !d->kept_out && h.server == s.leader && h.leader == s.leader && h.term == s.term &&
        s.current) {
        js_restarts_adopt_leaders_list(c, restarts);
        js_meetings_adopt_leaders_list(c, js_restarts_bytes_after_list(restarts));
    }
    if (d->id == 0 && s.leading)
        choose_cluster_id(c, &s);
    else if (d->id == 0 && h.id != 0 && h.server == s.leader && h.leader == s.leader && h.term == s.term &&
             s.current)
        store_cluster_id(c, h.id);
    bool needed = !foreign && !is_rival(c, &h) && js_volumes_read(c, h.server, volumes, own_place);
    if (!foreign && !is_rival(c, &h))
        needed |= js_generations_merge_hello(
            c, h.server, members, slice_from(volumes, JS_VOLUMES_SIZE(members.len / sizeof(raft_id))));
    if (h.meets)
        needed |= js_meetings_merge_hello(c, js_restarts_bytes_after_list(restarts));
    if (needed || body[AT_WANTS_REPLY] != 0)
        send_hello(c, false);
    if (claims_us(c, &h))
        yield_if_all_blank(c, &s, members);
    if (c->volumes.is_clone || h.branched)
        (void)update_kept_out(c);
    return d->id != 0 && s.leader == 0 && is_agreed(d, update_kept_out(c));
}

static enum raft_place place_of(slice subject)
{
    return raft_wire_address(subject, SLICE_LIT("_meta_")).place;
}

void js_identity_send_hello_before(struct js_cluster *c, slice subject)
{
    enum raft_place to = place_of(subject);
    if ((to == RAFT_TO_VOTE || to == RAFT_TO_APPEND) && (c->identity.id != 0 || is_founded(c)))
        send_hello(c, false);
}

/* Returns the sender of a vote request or a live append entry, and otherwise 0. All other messages of the
 * group follow from one of these. */
static raft_id sender_of(const struct internal_msg *m)
{
    enum raft_place to = place_of(m->subject);
    struct codec_raft_event vote;
    if (to == RAFT_TO_VOTE && codec_raft_decode(CODEC_RAFT_VOTE_REQUEST, m->data, &vote))
        return raft_id_of((const char *)vote.vote_request.candidate);
    return to == RAFT_TO_APPEND && m->data.len >= CODEC_RAFT_ID_LEN ? raft_id_of((const char *)m->data.ptr)
                                                                    : 0;
}

/* Warns if a candidate's log has entries from a run of the cluster that this server has not seen. The term
 * leaps when a quorum starts (raft/rollback.c), which reveals such a run. The candidate may be a clone that
 * has run elsewhere. It may also be a real member, if this server has missed a whole run, and must then be
 * elected; so this only warns. */
static void warn_of_unseen_run(const struct js_cluster *c, const struct internal_msg *m)
{
    struct codec_raft_event vote;
    if (c->meta.group == NULL || place_of(m->subject) != RAFT_TO_VOTE ||
        !codec_raft_decode(CODEC_RAFT_VOTE_REQUEST, m->data, &vote))
        return;
    uint64_t own = js_group_state(c->meta.group).pterm;
    if (own == 0 || vote.vote_request.last_term <= own + RAFT_TERM_LEAP)
        return;
    raft_id sender = sender_of(m);
    const struct js_peer *p = js_peers_find(js_cluster_peers(c), sender);
    slice name = p != NULL ? p->name : slice_make(&sender, sizeof sender);
    log_limited(
        c->options.log, LOG_WRN,
        "JetStream server \"%.*s\" may become the meta leader with changes from a run of the cluster "
        "that this server has not seen. That is expected if this server was away for that run, or was "
        "restored. Otherwise that server is on a clone that has run elsewhere, whose changes and deletes "
        "then apply here",
        LOG_SLICE(name));
}

bool js_identity_admits(const struct js_cluster *c, const struct internal_msg *m)
{
    const struct js_hello *h = hello_of(c, sender_of(m), m->came);
    bool admits = !c->identity.kept_out && !is_foreign(c, h) && !is_rival(c, h);
    if (admits)
        warn_of_unseen_run(c, m);
    return admits;
}

static bool has_member_in(const struct js_cluster *c, slice cluster)
{
    const struct js_peers *peers = js_cluster_peers(c);
    for (size_t i = 0; i < peers->count; i++) {
        if (slice_eq(peers->list[i].cluster, cluster) && is_member(c, peers->list[i].id))
            return true;
    }
    return false;
}

bool js_cluster_admits_request(const struct js_cluster *c, slice origin, slice cluster,
                               const struct internal_msg *m)
{
    if ((m->from != FROM_ROUTE && m->from != FROM_GATEWAY) || c->meta.group == NULL)
        return true;
    for (size_t i = 0; i < c->identity.count; i++) {
        const struct js_hello *h = &c->identity.hellos[i];
        if (h->until <= m->came || !(is_foreign(c, h) || is_rival(c, h)) || is_member(c, h->server))
            continue;
        if (origin.len > 0 && h->server == js_peer_id(origin))
            return false;
        if (cluster.len > 0 && h->cluster == js_peer_id(cluster) && !has_member_in(c, cluster))
            return false;
        /* The system account's requests name no origin, and both clusters may have the account. */
        if (origin.len == 0 && slice_starts(m->subject, SLICE_LIT("$JS.API.ACCOUNT."))) {
            log_limited(
                c->options.log, LOG_WRN,
                "JetStream dropped a request to purge an account or move a stream, which may be for a "
                "connected cluster with another ID. Connect to the meta leader to send it");
            return false;
        }
    }
    return true;
}

void js_identity_tick(struct js_cluster *c, const struct raft_status *s)
{
    /* Followers normally receive hellos only from their leader. When a foreign server is present they request
     * them, because they must know their quorum before an election. */
    bool has_foreign = update_kept_out(c).foreign != NULL;
    js_identity_report(c);
    if (c->identity.id != 0 ? s->leader == 0 || has_foreign
                            : has_rival(c) || (s->leading && derive_cluster_id(c) != 0))
        send_hello(c, true);
}

/* ---- lifecycle ---- */

int js_identity_open(struct js_cluster *c)
{
    struct js_identity *d = &c->identity;
    struct js_wire *w = wire_of(c);
    const struct store_root root = root_of(c);
    char text[OWNER_CLUSTER_ID_MAX];
    enum store_rc rc = owner_read_cluster_id(&root, w->account->name, text);
    int error = files_trouble(rc) ? files_errno(rc) : js_volumes_open(c);
    if (error == 0)
        error = js_generations_open(c);
    if (error == 0)
        error = js_restarts_load_from_disk(c);
    if (error == 0)
        error = js_meetings_load(c);
    if (error != 0)
        return error;
    js_member_names_open(c);
    if (rc == STORE_OK) {
        d->id = raft_id_of(text);
        log_inf(c->options.log, "JetStream store has the cluster ID %s", text);
    } else if (rc != STORE_NOT_FOUND) {
        log_wrn(c->options.log, "JetStream could not read the cluster ID, and takes its leader's: %s",
                store_rc_text(rc));
    }
    d->sub =
        internal_sub_subscribe(&w->box, w->account, SLICE_LIT(JS_HELLO_SUBJECT), SLICE_EMPTY, JS_HELLO_TAG);
    return d->sub != NULL ? 0 : -ENOMEM;
}

void js_identity_close(struct js_cluster *c)
{
    if (c->identity.sub != NULL)
        internal_sub_unsubscribe(&wire_of(c)->box, wire_of(c)->account, c->identity.sub);
    c->identity.sub = NULL;
}
