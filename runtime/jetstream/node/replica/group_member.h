/* group_member.h: this server as a member of the Raft group of a stream or a consumer. It is what both kinds
 * of replica share.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_GROUP_MEMBER_H
#define JETSTREAM_NODE_GROUP_MEMBER_H

#include "jetstream/node/handover/handover.h"
#include "jetstream/node/handover/leader_wait.h"
#include "jetstream/node/hosted/hosted_stream.h"

struct group_lead;
struct leader_check;

/* How a stream or consumer joins its Raft group. Functions copy what they keep of it. */
struct replica_config {
    struct js_group_config group; /* without `account`, `upper` and `ctx` */
    slice sync;                   /* the subject for catch-up requests, $JSC.SYNC.<8 characters> */
    /* The stream applies no entry until the consumers that were assigned with it are open, because interest
     * and work queue retention depend on them. */
    bool awaits_consumers;
    bool migrating;   /* The stream's assignment has a migration target; see stream_set_migrating. */
    bool creates;     /* the assignment creates the stream, so no update has changed its configuration */
    bool extra;       /* see js_quota_set_extra */
    raft_id founder;  /* the only member that had the messages when the group began, or 0 */
    bool awaits_copy; /* the stream has had data, so this replica must not lead while it is empty */
    struct raft_assignment assignment; /* without `lost_copy` */
    bool unrestored;                   /* see copy_lacks_backup */
    slice state; /* a restored consumer's initial state; see consumer_instance_set_initial_state */
    /* The meta log index of a consumer's creation or update, for replica_knows_consumer. */
    uint64_t meta_index;
};

/* The first field of both kinds of replica. */
struct group_member {
    struct hosted_stream *stream;
    struct js_node *node;
    struct raft_group *group;      /* NULL: not joined yet, or closed */
    struct js_group_config config; /* The group's name and peers point into the replica's allocation. */
    bool creates;                  /* as in replica_config */
    bool gave_up;                  /* A write has failed, so this member must not be elected again. */
    bool barred;                   /* js_node_allow_leadership has barred this member from leading. */
    /* The member does not campaign until it has data; see group_member_check_copy. */
    bool awaits_copy;
    bool commits_written;              /* see group_member_follow_replica_ack */
    bool announces_late;               /* see group_member_allow_late_commit_notice */
    struct raft_assignment assignment; /* as in replica_config */
    int64_t since;                     /* The wall time at which this member began to lead. */
    /* A removed replica that may have the only copy of acknowledged data, or 0; see struct migration. */
    raft_id awaited;
    struct leader_check *check;
    /* The sum of the assigned peers' IDs, which serves to compare them with the group's members. */
    uint64_t assigned;
    const char *consumer; /* The consumer's name, or NULL for a stream. */
    struct handover handover;
    struct leader_wait unled;
    /* The meta index of the last change whose reply this member has left to the leader. */
    uint64_t left_to_leader;
};

/* Lets a stream's member and its consumers campaign again once a leader has sent entries. Until then an empty
 * replica on a new volume votes, but neither it nor its consumers campaign. Otherwise a group that has only
 * such members would begin a second history with the terms and indexes of the first. */
void group_member_check_copy(struct group_member *);

/* Returns the stream's member, or NULL for an R1 stream. */
static inline struct group_member *replica_member(const struct hosted_stream *h)
{
    return (struct group_member *)h->replica;
}
/* Returns the stream's Raft group, or NULL if it has joined none. */
static inline struct raft_group *replica_group(const struct hosted_stream *h)
{
    return h->replica == NULL ? NULL : replica_member(h)->group;
}
/* Returns whether the member belongs to the wanted group. If so, a learner that `wanted` no longer names as
 * one becomes a voting member, whatever its log says. `member` and `wanted` may be NULL. */
bool group_member_stays(struct group_member *, const struct replica_config *wanted);
/* Queues the rest of the log to be applied, for a follower that is about to continue as R1. After a restart
 * it does not know that its last entries are committed. The member may be NULL. */
void group_member_apply_log_tail(const struct group_member *);
/* Starts a migration if this server leads other members than the assigned ones, as after a rollback. */
void group_member_check_peers(const struct group_member *);

/* Tells the Raft group if its mode has changed. The mode is the stream's `midge.replica_ack`, or else the
 * server's `replica_ack`. It is `synced` whatever those say with `always_synced`, and for the streams that
 * docs/durability.md lists. The stream must be open. */
void group_member_follow_replica_ack(struct group_member *, bool always_synced);

/* Sets whether the leader may delay its commit notices to followers. It never delays them if a member is a Go
 * server, because a Go follower serves gets without checking with the leader. */
void group_member_allow_late_commit_notice(struct group_member *, bool on);

/* For a leader: returns whether that peer cannot serve and is still being sent entries or messages. Such a
 * peer would not campaign if it were handed the leadership. */
bool group_member_is_catching_up(const struct group_member *, raft_id);

/* Returns the member of the consumer, or of the stream if that name is empty, or NULL. */
struct group_member *group_member_find(const struct hosted_stream *, slice consumer);
/* Discards a replica whose store does not match its log. In later turns its files are
 * deleted, and it is created again and catches up from its peers. */
void js_replicas_reset(struct hosted_stream *);

/* ---- for the two kinds of replica ---- */

/* Returns the bytes that group_member_init needs for its copies. */
static inline size_t group_member_room(const struct replica_config *c)
{
    return c->group.peer_count * sizeof(raft_id) + c->group.name.len;
}
/* Initializes a member that has not joined its group. */
void group_member_init(struct group_member *, struct hosted_stream *, const struct replica_config *,
                       raft_id *room);
/* Opens the group, whose callbacks get the member as their context. Returns 0 or -errno. */
int group_member_join(struct group_member *, const struct raft_upper *);
/* Records a failed write. The member steps down for good, and its stream is reopened. */
void group_member_give_up(struct group_member *);
/* Begins the `cluster` object of an info, and leaves it open. `leader` is 0 if none is to be named. */
void group_member_put(const struct group_member *, raft_id leader, bool leads, struct codec_json_writer *);

/* Returns an error text for the health check, which may point into `text`, or NULL. */
const char *group_member_health_error(const struct group_member *, char text[JS_HEALTH_TEXT]);
/* For checked builds: asserts that Raft and the group agree on the term in which this member leads, and that
 * Raft's indexes are in order. */
void group_member_check(const struct group_member *, const struct group_lead *);

/* The callbacks that both replication engines need. Their context is a member. */
enum raft_rc group_member_propose(const struct group_member *, uint64_t term, const struct raft_entry *,
                                  size_t count, bool must_sync);
void group_member_applied(void *, uint64_t processed, uint64_t applied);
void group_member_step_down(void *);

/* ==== leader_check.c: confirms that this server still leads a Raft group, before it replies to an info
 * request or refuses a publish (leader_check.c).
 *
 * A leader that is cut off does not know that the others have replaced it. The check asks a quorum for their
 * terms, once for all requests that wait. It gives up after two seconds, and at once when this server does
 * not lead or a quorum is known to be offline, because operators need the info most during an outage.
 *
 * A check is allocated by its first use. The callers bound the number of
 * waiters. */

/* Checks that this member still leads, and calls the waiter exactly once, perhaps before returning. The
 * member must have joined its group. A member without a stream stands for the meta group. */
void leader_check_wait(struct group_member *, struct leader_waiter *);
/* Calls all waiters and frees the member's check, if it has one. */
void leader_check_close(struct group_member *);

/* ==== group_advise.c: publishes the advisories about the Raft group of a stream or consumer. */

enum group_advisory { GROUP_LEADER_ELECTED, GROUP_QUORUM_LOST };

/* Publishes the advisory in the stream's account and in the system account, where it has subscribers.
 * `consumer` is NULL for the stream's own group. GROUP_LEADER_ELECTED names this server as the leader. */
void group_advise(const struct group_member *, const char *consumer, enum group_advisory);
/* Call it after a failed write. If less than 1 MiB of the disk is free, it logs an error and publishes
 * OUT_OF_STORAGE in the system account. */
void group_advise_full(const struct hosted_stream *);

/* ==== config_watch.c */

/* The wait of an elected replica whose server may lack its configuration. Zeroed memory does not wait. */
struct config_wait {
    int64_t due; /* The monotonic time of the next step of the wait. */
    uint64_t barrier;
};

/* Takes a step for an elected consumer whose log names other rules than its configuration. Returns true once
 * a barrier has shown that this server's configuration is the valid one. */
bool config_watch_confirms_consumer(struct group_member *, struct config_wait *);

#endif
