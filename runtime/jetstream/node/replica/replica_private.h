/* replica_private.h: the parts of a replica. replica.h has the map of the directory.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_REPLICA_PRIVATE_H
#define JETSTREAM_NODE_REPLICA_PRIVATE_H

#include "jetstream/group_log/read_index.h"
#include "jetstream/group_log/repair.h"
#include "jetstream/group_log/stream_group.h"
#include "jetstream/node/core/waiter.h"
#include "jetstream/node/replica/group_member.h"
#include "store/applied.h"

/* ==== term_probe.c: asks the members of a Raft group for their terms.
 *
 * The probe is a vote request of term 0. No member grants it, and every member, midge or Go, replies with its
 * own term. The replies go to a struct read_index (group_log/read_index.h), which also repeats a probe
 * that was lost.
 *
 * Zeroed memory with `shard`, `box` and `tag` set is the initial state. */

struct term_probe {
    struct js_shard *shard;
    struct internal_sub *box; /* receives the replies */
    uint32_t tag;             /* The tag of the replies in that queue. */

    struct sub *sub;
    struct account *account; /* A counted reference to the account of the subscription. */
    char inbox[32];
};

/* Sends a probe. With `new_inbox`, replies to earlier probes are ignored from now on. */
void term_probe_send(struct term_probe *, const struct group_member *, bool new_inbox);
/* Passes an internal message with the probe's tag on to the ReadIndex state. */
void term_probe_receive(const struct term_probe *, const struct internal_msg *, struct read_index *);
/* Unsubscribes. The probe may be used again. */
void term_probe_close(struct term_probe *);

/* ==== replica_reads.c: linearizable reads on any replica of a stream, by Raft's ReadIndex
 * (group_log/read_index.h).
 *
 * A direct get, or a request to a consumer, waits here until this replica has applied all that was
 * acknowledged before the request arrived. A replica that lags far behind passes direct gets to the other
 * replicas.
 *
 * The replica requests the read index with an empty message to $JSC.READ.<the last 8 characters of the sync
 * subject>. The leader replies with its ID, term and log index: eight bytes each, the numbers little-endian.
 * A Go leader does not subscribe there, and is queried on $JSC.SI.<account>.<stream> instead.
 *
 * Without a leader, a direct get is refused after two seconds, and requests to consumers wait. With
 * JS_STALE_ALL the get is answered with the header Midge-Stale, and requests to consumers wait only while a
 * quorum is online. */

#define READS_INBOX 64
/* The first tags of the internal subscriptions for reads. */
enum { READS_TERM_TAG = 1, READS_TAG };

/* Part of a replica, which zeroes it and fills in `terms` and the fields up to `name`. */
struct replica_reads {
    struct hosted_stream *stream;
    struct internal_sub *box;
    struct account *system;
    struct group_member *member;
    struct stream_group *engine;
    bool damaged; /* messages are missing here, so other replicas serve the gets */
    char name[8]; /* the last token of the $JSC.READ subject; empty: the group has none */

    /* The reads that arrived before the ReadIndex request in flight was sent, and those that arrived
     * later. */
    struct held_queue asked, later;
    unsigned served; /* The number of reads served without a leader in this turn. */
    bool due;        /* The reads in `asked` can be served. */
    /* The budget of both queues. Direct gets beyond its bound wait in the stream's own queue. */
    struct held_budget held;
    struct read_index point;
    struct sub *leader_sub, *answers;
    /* Asks the group's members for their Raft terms. The replies go to `point`. */
    struct term_probe terms;
    char inbox[8]; /* the random token in the subject of `answers` */
    /* Until this time the leader announces each commit at once, because a follower requested a read index. */
    int64_t prompt_until;
    struct { /* The state when this follower last asked the leader to announce commits at once. */
        int64_t at;
        uint64_t term, commit;
    } prompted;
};

/* Queues a copy of a request, with which `answer` is called in a later turn. If `answer` is
 * hosted_stream_get, another replica may get the request instead. Returns false if the queue is full. */
bool reads_enqueue(struct replica_reads *, const struct stream_message *,
                   void (*answer)(struct hosted_stream *, const struct stream_message *, int64_t now));
/* Calls `then` when a quorum has confirmed that this replica is current, or with `current` false when there
 * is no leader. It is not called if the stream closes first. Returns false if the queue is full. */
bool reads_confirm(struct replica_reads *, void (*then)(void *ctx, bool current), void *ctx);
/* Requests the read index and serves a bounded number of reads. Call it at the end of the stream's turn. */
void reads_turn(struct replica_reads *, int64_t now);
/* Returns the latest time for the next reads_turn, or STORE_TIME_NONE if it needs no timer. */
int64_t reads_at(const struct replica_reads *);
/* Handles an internal message with one of the tags above. */
void reads_receive(struct replica_reads *, const struct internal_msg *);
/* Starts or stops serving the ReadIndex requests of followers, when this server gains or loses leadership. */
void reads_lead(struct replica_reads *, bool on);
/* Unsubscribes and empties the queue. With `answer`, for a stream that continues as R1, it serves the reads;
 * otherwise it passes direct gets to other replicas, and drops the rest. */
void reads_close(struct replica_reads *, bool answer);

/* ==== replica_repair.c: connects a replica with its repair engine (group_log/repair.h), and paces
 * the scrub, a background check of its message files. A replica in memory has no repair engine.
 *
 * While the engine blocks the replica, an election that it wins is not passed on to the stream, its store
 * holds reads back, and no snapshot is saved. */

enum { REPAIR_TAG = 16 }; /* the tag of its internal subscriptions */

/* The notices of members whose disks are full (replica_room.c). It is part of a replica, and zeroed at
 * first. */
struct replica_room {
    struct {
        raft_id member;
        int64_t until; /* The member's disk counts as full until this time. */
    } notices[REPAIR_PEERS_MAX];
    int64_t until;       /* The latest `until` of all notices. */
    int64_t next_notice; /* The time at which this replica sends its next notice, or 0 while it has room. */
    struct net_timer timer;
};

struct replica_repair {
    struct replica_room room;
    struct replica_reads *reads; /* Gives access to the stream, its group and the replica's message queue. */
    char sync[CATCHUP_SUBJECT_MAX];
    struct repair *engine; /* NULL before the first turn */
    struct sub *subs[2];
    uint64_t current_at; /* the store reflects no entry above this index; 0: not known yet */
    bool was_catching_up;
    int64_t stuck_since; /* The time since which the replica's catch-up has brought no messages, or 0. */
    uint64_t stuck_at;   /* the store's last sequence at that time */
    struct net_timer timer;
    int64_t timer_at;
    struct net_timer scrub;
    /* The scrub timer is set to a time that the loop's scrub budget has reserved for the next block. */
    bool scrub_reserved;
};

/* Copies the group's catch-up subject. `reads` must stay valid until replica_repair_close. */
void replica_repair_init(struct replica_repair *, struct replica_reads *, slice sync);
/* Stops the scrub and frees the engine. The stream must still have its store. */
void replica_repair_close(struct replica_repair *);
/* These functions of replica_room.c, which uses the repair engine's subjects, run a turn, handle a member's
 * notice, and stop the timer. */
void replica_room_turn(struct replica_repair *, const struct repair_view *);
void replica_room_notified(struct replica_repair *, raft_id member, bool full, int64_t now);
void replica_room_close(struct replica_repair *);
/* Call it before the stream's turn. Returns whether the log must not be applied in that turn. */
bool replica_repair_before(struct replica_repair *);
/* Runs the engine. Call it after the stream's turn. */
void replica_repair_after(struct replica_repair *);
/* Handles an internal message with REPAIR_TAG. */
void replica_repair_receive(struct replica_repair *, const struct internal_msg *);
/* Returns whether the replica must not act on an election yet. */
bool replica_repair_blocks_lead(const struct replica_repair *);
/* Returns whether the replica may save a Raft snapshot now. */
bool replica_repair_allows_snapshot(const struct replica_repair *);
/* Returns a static text for the health check, or NULL if the store is intact and verified. */
const char *replica_repair_health_error(const struct replica_repair *, char text[JS_HEALTH_TEXT]);
/* Writes the field `repair` of a stream's `cluster` object, if there was any damage. */
void replica_repair_put(const struct replica_repair *, struct codec_json_writer *);

/* ==== replica_rest.c: suspends ("rests") a follower whose server has no room, while the group has a quorum
 * without it. */

enum { REST_TAG = 18 }; /* the tag of its internal subscription */

/* The leader's reply. Its values are part of the protocol. */
enum rest_advice {
    REST_FITS,   /* The leader's replica is within the follower's allowance. */
    REST_NEEDED, /* The stream exceeds the allowance, but no quorum has room without the follower. */
    REST_SPARE,
};

struct rest_request {
    raft_id member;
    uint64_t allowance;
    int64_t until; /* monotonic, like the times below */
    bool at_limit;
};

/* Part of a replica; zeroed at first. Invariant after a turn: while `flags` is 0, the replica does not rest,
 * and has neither advice nor a subscription. */
struct replica_rest {
    /* The fields for the follower's side. */
    uint8_t flags; /* The flags of the follower's last request, or 0 while it has room. */
    raft_id asked; /* The leader to which the last request went. */
    int64_t ask_at;
    uint64_t allowance;
    enum rest_advice advice;
    int64_t advice_until, rests_until;
    bool rests; /* Raft has been told to take no entries. */
    struct sub *replies;
    char inbox[8];

    /* The fields for the leader's side. */
    struct rest_request requests[RAFT_ASSIGNED_MAX];
    int64_t requests_until;
};

/* Call it after the stream's turn. Returns the latest time for the next one, or STORE_TIME_NONE. */
int64_t replica_rest_turn(struct replica *, int64_t now);
/* These handle a follower's request, and a message with REST_TAG. */
void replica_rest_advise(struct replica *, const struct internal_msg *);
void replica_rest_receive(struct replica *, const struct internal_msg *);
/* Returns a static text for the health check, or NULL if the replica follows. */
const char *replica_rest_health_error(const struct replica *);
/* Returns the `awaits_limit` of struct replica_damage. */
bool replica_rest_awaits_limit(const struct replica *);
void replica_rest_close(struct replica *);

/* ==== config_watch.c: keeps a replica's group in step with the configuration that comes from the meta group
 * (docs/internals/stream-apply.md). It tells the group how far this server has followed the meta group's log,
 * notices a leader that writes no policy entries, and has followers track the positions of sources.
 *
 * Zeroed memory is the initial state. */

struct config_watch {
    struct js_mark_watcher watcher;
    uint64_t informed_mark; /* hosted_tasks.mark when the group was last informed; 0: never */
    uint64_t tracked_mark;  /* hosted_tasks.mark when the tracking of the sources was last updated. */
    uint64_t
        interest_index; /* stream_group_interest_index at the last call of config_watch_interest_changed. */
    struct config_wait wait;
    /* The term whose leader has written no policy, and since when (monotonic) this follower is current in it.
     */
    uint64_t silent_term;
    int64_t silent_since;
};

/* Gives the group this server's position in the meta group's log. Call it before each stream_group_turn. */
void config_watch_before(struct config_watch *, struct hosted_stream *, struct stream_group *);
/* Checks the leader and the lag. Call it after stream_group_turn. Returns when the next turn is needed at the
 * latest, or STORE_TIME_NONE. */
int64_t config_watch_after(struct config_watch *, struct hosted_stream *, struct stream_group *,
                           struct raft_group *, int64_t now);
/* Returns whether the stream's leader has learned of more consumers since the last call. */
bool config_watch_interest_changed(struct config_watch *, const struct stream_group *);
/* Returns a static text for the health check if an elected replica lacks the configuration, or else NULL. */
const char *config_watch_health_error(const struct stream_group *);

/* ==== replica.c */

/* A stream's replica is in one of these states:
 *
 *   state   engine  member.group  hosted_stream.replica
 *   new     set     NULL          this one; the stream is PREPARED
 *   joined  set     set           this one; its role is that of group_log/role.h
 *   closed  NULL    NULL          not this one; its queue drops what still arrives, and then frees it */
struct replica {
    struct group_member member; /* must be first */
    struct internal_sub box;    /* the queue of messages from the system account */
    struct account *system;
    struct names subs; /* The subscriptions of the catch-ups, by subject. */
    struct sub *handovers;
    struct stream_group *engine;
    struct {
        uint64_t term;
        int64_t since;
    } witness; /* For replica_may_reopen: a term, and the time at which this member first saw its leader. */
    bool regrouped;        /* the group's members have changed since the last turn */
    bool awaits_consumers; /* as in replica_config */
    bool unrestored;       /* As in replica_config, until another server serves as leader. */
    raft_id founder;       /* As in replica_config, until the log shows that a leader has served. */
    struct net_timer timer;
    struct replica_reads reads;
    struct replica_repair repair;
    struct replica_rest rest;
    bool diverged; /* see replica_condemn_log */
    /* The last term, the commit index and the last sequence that the disk had at the start. The term is 0 if
     * the log was not whole. */
    struct stream_epoch opened;
    bool rolled_back;
    bool awaits_reset;    /* The replica has stopped applying, and is about to begin again as an empty one. */
    bool checks_snapshot; /* The queued snapshot is from a store that was copied while it ran. */
    struct store_applied noted;
    struct config_watch watch;
    struct js_lag lag;
    struct epoch_node dead;
    raft_id room[]; /* for group_member_init */
};

static inline enum group_role replica_role(const struct replica *r)
{
    return stream_group_lead(r->engine)->role;
}

static inline bool replica_is_leader(const struct replica *r)
{
    return replica_role(r) == GROUP_LEADER;
}

/* ==== replica_link.c: the transport of catch-ups. */

struct catchup_link replica_link(struct replica *);
/* Subscribes the replica's queue to a subject of the system account, or ends that. */
void replica_link_subscribe(void *ctx, slice subject, bool on);

/* ==== replica_rollback.c: notices that the disks of the members are from different times. */

/* Discards this replica, because it has entries that a rollback has taken from its peers. */
void replica_yield_to_rollback(struct replica *);
/* Implements stream_group_sink.check_epochs. */
void replica_check_epochs(void *ctx);
/* Records the applied index in the store. */
void replica_note_applied(struct replica *);
/* Adds the store's applied index to `opened`, if it is one of this log. */
void replica_load_applied(struct replica *);
/* Discards a log that was copied later than the messages. */
void replica_check_copied_snapshot(struct replica *);

/* ==== replica_lead.c: when an elected replica begins to serve, and what follows a change of leader. */

/* Returns whether this elected replica lacks the messages with which another member, the founder, began the
 * group. */
bool replica_awaits_founder(const struct replica *);
/* Returns the leadership to the founder. Returns true while this replica still waits for the founder. */
bool replica_follow_founder(struct replica *);
/* Implements stream_group_sink.may_lead. */
bool replica_may_lead(void *ctx);
/* Notes that a leader has served the stream. */
void replica_note_served(struct replica *);
/* Implements raft_upper.note. */
void replica_on_note(void *ctx, const struct raft_effect *note);
/* Starts or stops serving after a change of the replica's role. `before` is the role when the group's turn
 * began. */
void replica_follow_role(struct replica *, enum group_role before, int64_t now);

/* ==== replica_requests.c: purges, deletes and reads. */

/* These implement stream_group_sink.purged and .removed, and reply to the client. */
void replica_on_purged(void *ctx, const struct entry_purge *p, const struct js_failure *why, uint64_t count);
void replica_on_removed(void *ctx, const struct entry_remove *e, const struct js_failure *why);

#endif
