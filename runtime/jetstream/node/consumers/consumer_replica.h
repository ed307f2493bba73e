/* consumer_replica.h: this server's replica of a replicated consumer. It connects the consumer to its
 * Raft group, through the engine of group_log/consumer_group.h.
 *
 * Every replica owns an instance (consumer_instance.c) with the committed state. While it leads the group, it
 * also runs a hosted consumer, which delivers the messages. The stream owns its consumer replicas.
 *
 *     OPENING --> JOINED --close--> CLOSING --the group has closed--> CLOSED
 *
 * Callers see only JOINED replicas, and only read their fields. consumer_replica.c has the table of
 * transitions.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_CONSUMER_REPLICA_H
#define JETSTREAM_NODE_CONSUMER_REPLICA_H

#include "jetstream/group_log/consumer_group.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/node/replica/replica.h"

enum consumer_replica_state {
    CONSUMER_REPLICA_OPENING,
    CONSUMER_REPLICA_JOINED,  /* It is in its group and in the stream's list, as follower or leader. */
    CONSUMER_REPLICA_CLOSING, /* It has no engine, and must not touch its stream in later turns. */
    CONSUMER_REPLICA_CLOSED,  /* Its group has closed. It is freed as soon as no turn is queued. */
};

struct consumer_replica {
    struct group_member member; /* must be first */
    struct js_shard *shard;
    struct consumer_replica *next; /* in hosted_consumers.replicas */
    struct consumer_group *engine;
    /* The hosted consumer that led until the step-down and still receives requests for the handover, or
     * NULL. */
    struct hosted_consumer *retired;
    struct hosted_consumer *suspended; /* see hosted_consumer_suspend; or NULL */
    struct consumer_instance instance;
    struct consumer_config config;
    int64_t created;
    int64_t young_until; /* monotonic: until then a new consumer may lack a leader without failing /healthz */
    struct net_task turn; /* The task for work that the Raft group's callbacks may not do themselves. */
    bool turn_queued;
    /* Entries are fsynced before they are acknowledged, regardless of the `replica_ack` option. */
    bool always_synced;
    bool goes_alone;   /* The consumer is scaling down to one replica. */
    bool turn_yielded; /* The queued turn has already yielded once to the consumer's run. */
    enum consumer_replica_state state;
    /* The reason that the hosted consumer is closed with when this replica stops leading. */
    enum consumer_end end;
    /* The meta log index of the consumer's creation, or of the last update that a client waits for. */
    uint64_t meta_index;
    uint64_t stored_index;        /* The last index of the replica's Raft log when it was opened. */
    uint64_t checked_at_delivery; /* The consumer sequence when beside_leader.c last considered a handover. */
    /* The clients that wait for the consumer's creation or update. Each continues with its `post` task. */
    struct js_waiters clients;
    struct config_wait wait;
    struct net_timer timer;
    char name[JS_NAME_MAX + 1];
    raft_id room[]; /* Storage for the peer IDs that group_member_init keeps. */
};

/* ---- lifecycle ---- */

/* Creates or recovers the replica on an open stream, and joins its group. If the consumer runs here as R1,
 * the replica takes over its state. Returns false with the failure. */
bool consumer_replica_open(struct hosted_stream *, slice name, const struct consumer_config *,
                           int64_t created, const struct replica_config *, const struct handover_ops *,
                           struct js_failure *);
/* Saves and applies a copy of a new configuration. After a failure the replica steps down, and its stream is
 * reopened. */
void consumer_replica_update(struct consumer_replica *, const struct consumer_config *);
/* Scales down: closes the replica, deletes its log, and continues the consumer as R1 with its state. Returns
 * false with the failure; the consumer may then be missing until the next start. */
bool consumer_replica_release(struct consumer_replica *, struct js_failure *);
/* Closes the replica and its hosted consumer, and frees them later. Its waiters get no reply. `destroy` also
 * steps down and deletes all files. */
void consumer_replica_close(struct consumer_replica *, bool destroy);

/* ---- events ---- */

/* Applies the retention policy of the stream's new configuration. */
void consumer_replica_stream_updated(struct consumer_replica *);
/* Replies to the clients that wait for its creation or update, if it leads and replica_knows_consumer. */
void consumer_replica_reply(struct consumer_replica *);
/* Schedules a turn, which retries the deliveries that met backpressure. */
void consumer_replica_wake(void *consumer_replica);

/* Closes `retired`, if there is one. */
void consumer_replica_stop_listening(struct consumer_replica *);

/* ---- queries; their results are valid as long as the replica ---- */

/* Returns the stream's consumer replica of that name, or NULL. */
struct consumer_replica *consumer_replica_find(const struct hosted_stream *, slice name);
/* Returns whether this server does not lead the consumer, and so runs no hosted consumer for it. */
bool consumer_replica_is_follower(const struct consumer_replica *);
/* Returns an error text for the health check, which may point into `text`, or NULL if the replica is healthy.
 * A new consumer has five seconds to elect a leader. */
const char *consumer_replica_health_error(const struct consumer_replica *, char text[JS_HEALTH_TEXT]);
/* Writes the fields of a follower's info, without `cluster`, into an open JSON object. `config` includes the
 * configuration. */
void consumer_replica_view(const struct consumer_replica *, struct codec_json_writer *, bool config);
/* Returns the group's leader, or 0 if none is known. */
raft_id consumer_replica_leader(const struct consumer_replica *);
/* Writes the `cluster` object of the consumer's info. */
void consumer_replica_put(const struct consumer_replica *, struct codec_json_writer *);

/* Returns whether this is an ephemeral consumer with one replica. Such a consumer has a Raft group only while
 * it moves off a server that is stopping. If that server stops first, the consumer waits for its return, as
 * it would without the move, so the missing quorum needs no operator. */
bool consumer_replica_is_moving_ephemeral(const struct consumer_replica *);

#endif
