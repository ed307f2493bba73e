/* Keeps a leader from filling the disks of its followers, which must store whatever it commits.
 *
 * A replica whose disk has only its headroom left notifies the other members once a second, and once more
 * when it has room again. Notices go to the repair subjects without a reply subject, so earlier releases
 * ignore them. */
#include "jetstream/node/replica/replica_private.h"
#include "jetstream/stream/backpressure.h"

#define NOTICE_EVERY    NS_PER_SECOND
#define NOTICE_LIFETIME (3 * NS_PER_SECOND)

static void on_time(void *ctx)
{
    hosted_stream_wake(((struct replica_repair *)ctx)->reads->stream);
}

static bool is_full(const struct replica_room *room, raft_id member, int64_t now)
{
    for (size_t i = 0; i < REPAIR_PEERS_MAX; i++) {
        if (room->notices[i].member == member && now < room->notices[i].until)
            return true;
    }
    return false;
}

static bool lacks_quorum_with_room(const struct replica_repair *r, const struct repair_view *v)
{
    const struct js_peers *peers = js_cluster_peers(r->reads->member->node->cluster);
    size_t with_room = 0;
    for (size_t i = 0; i < v->member_count; i++) {
        const struct js_peer *p = js_peers_find(peers, v->members[i]);
        with_room += p != NULL && p->online && !is_full(&r->room, v->members[i], v->now);
    }
    return with_room <= v->member_count / 2;
}

void replica_room_turn(struct replica_repair *r, const struct repair_view *v)
{
    struct hosted_stream *h = r->reads->stream;
    bool full = !storage_has_room(h->shard->node->writer.storage, 0), notified = v->now < r->room.until;
    stream_set_replicas_full(h->engine, notified && lacks_quorum_with_room(r, v));
    if (full ? v->now >= r->room.next_notice : r->room.next_notice != 0) {
        r->room.next_notice = full ? v->now + NOTICE_EVERY : 0;
        repair_send_notice(r->engine, v, full);
    }
    if ((full || notified) && !net_timer_armed(&r->room.timer))
        net_arm(h->shard->loop, &r->room.timer, v->now + NOTICE_EVERY, on_time, r);
}

void replica_room_notified(struct replica_repair *r, raft_id member, bool full, int64_t now)
{
    struct replica_room *room = &r->room;
    size_t slot = 0;
    for (size_t i = 0; i < REPAIR_PEERS_MAX && room->notices[slot].member != member; i++) {
        if (room->notices[i].member == member || room->notices[i].until < room->notices[slot].until)
            slot = i;
    }
    room->notices[slot].member = member;
    room->notices[slot].until = full ? now + NOTICE_LIFETIME : 0;
    room->until = now + NOTICE_LIFETIME;
    /* The log is compacted, because the full member has to store it before it can help to commit a purge. */
    if (full)
        stream_group_compact_soon(r->reads->engine, false);
}

void replica_room_close(struct replica_repair *r)
{
    net_disarm(r->reads->stream->shard->loop, &r->room.timer);
    stream_set_replicas_full(r->reads->stream->engine, false);
}
