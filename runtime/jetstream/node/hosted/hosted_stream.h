/* hosted_stream.h: a stream as it runs on this server. It connects the stream engine (stream/stream.h) to its
 * store, subscriptions, message queue and timer, and it owns the stream's consumers and replica.
 *
 * The object stands for one incarnation of a name: a stream that is deleted and created again gets a new one.
 * It outlives its engine when the same stream is reopened, as after a disk failure.
 *
 *     NEW --prepare--> PREPARED --open--> OPEN --close--> CLOSING --> CLOSED --release--> RELEASED
 *                          ^                                             |
 *                          '------------------ prepare ------------------'
 *
 * The table in hosted_stream.c also has the transitions of failures.
 *
 * Owner thread: the shard's loop, which other headers call the stream's loop. */
#ifndef JETSTREAM_NODE_HOSTED_STREAM_H
#define JETSTREAM_NODE_HOSTED_STREAM_H

#include "jetstream/node/core/waiter.h"
#include "jetstream/stream/batch_limits.h"
#include "jetstream/stream/direct_stale.h"
#include "jetstream/stream/stream.h"
#include "mqtt/hooks.h"

/* How long a group may lack a leader before requests get an error, while a quorum is online. */
#define HOSTED_LEADERLESS_NS (10 * NS_PER_SECOND)

/* The tags of the messages in a stream's queue. */
enum hosted_tag {
    HOSTED_TAG_PUBLISH,
    HOSTED_TAG_DIRECT,
    HOSTED_TAG_QUEUES,
    HOSTED_TAG_REDRIVE,
    HOSTED_TAG_COPIED
};

/* The Raft group name that a cluster assigns to an R1 stream or consumer, although no such group runs.
 * Monitoring shows it. It is empty on a standalone server. */
struct hosted_group {
    char name[32];
};

static inline void hosted_group_set(struct hosted_group *g, slice name)
{
    snprintf(g->name, sizeof g->name, "%.*s", (int)name.len, (const char *)slice_ptr(name));
}

/* Tasks that wait, oldest first. */
struct js_task_list {
    struct net_task *first, *last;
};

enum hosted_stream_state {
    HOSTED_STREAM_NEW,      /* It has no engine, and is not in the shard's list yet. */
    HOSTED_STREAM_PREPARED, /* It has an engine and subscriptions, but no store. Publishes wait. */
    HOSTED_STREAM_OPEN,     /* It has its store. It serves messages as soon as stream_ready is true. */
    HOSTED_STREAM_CLOSING,  /* Its consumers are closed; its replica, store and engine follow in this call. */
    HOSTED_STREAM_CLOSED,   /* It has no engine, and may be prepared again. */
    HOSTED_STREAM_RELEASED, /* It has left the shard's list, and will be freed. */
};

/* The queue of publishes to the stream (ingest.c). Publishers' loops use all fields but the last two. */
struct hosted_ingest {
    struct delivery_service service;       /* the subscriber for the stream's subjects */
    struct sub *enqueue_sub;               /* `service` queues through it; it is in no sublist */
    atomic_bool accepts;                   /* The stream leads, or hands over. */
    atomic_bool is_silent;                 /* The stream has no_ack, so a refusal gets no reply. */
    _Atomic size_t waiting, waiting_bytes; /* the publishes in the stream's `box` */
    /* The time at which a publish last left the queue, or entered it while it was empty. */
    _Atomic int64_t moved_at;
    /* The publishes for which the box had no room: those without a reply subject, and those with one. */
    _Atomic uint64_t dropped, refused;
    /* The pacing delay that the receivers of the last republished message imposed, and the time until which
     * it applies. */
    _Atomic int64_t republish_cost, republish_cost_until;
    struct msg_trace_part *traced; /* The trace part of the message that is being published, or NULL. */
    bool ignores_own; /* Set while the stream publishes a message that it must not store again. */
};

/* Times the confirmation of one publish for each scan of problems (view_streams.c). */
struct hosted_latency {
    int64_t began;  /* monotonic; 0: no publish is being timed */
    uint64_t goal;  /* the stream's progress (stream/service.h) that confirms the publish */
    uint64_t late;  /* The number of timed publishes that were confirmed late. */
    int64_t waited; /* How long the last late publish waited, in ns. */
};

/* The role of the stream's replica, as other code sees it. Any loop may read the atomic fields.
 *
 *   the stream                led_since  leader    leaderless  raft
 *   has no replica            not 0      0         0           NULL
 *   leads its group           not 0      0         usually 0   set
 *   follows                   0          its peer  usually 0   set
 *   knows no leader           0          0         not 0       set
 *   has not joined its group  0          0         any         NULL
 *
 * A stream that is being scaled up keeps its `led_since` until the first election. */
struct hosted_role {
    _Atomic int64_t led_since;  /* since when (monotonic) it serves clients here */
    _Atomic uint64_t leader;    /* the peer that its replica follows */
    _Atomic int64_t leaderless; /* since when (monotonic) its group has no leader that can serve */
    atomic_bool hands_over;     /* Its replica's handover takes the requests, also after the step-down. */
    atomic_bool awaits_copy;    /* as in its replica's struct group_member */
    /* The stream's next sequence while it is a current replica without damage or loss; otherwise 0. */
    _Atomic uint64_t whole_below;
    _Atomic int64_t whole_since; /* the time of its first message, or 0; written before `whole_below` */
    bool leaves_gets;            /* It lags or is damaged, so it is not subscribed to direct gets. */
    struct raft_group *raft;
    struct held_budget conflicts; /* the refusals that wait; leader_check.c */
};

/* hosted_stream.c and redrive.c. Only a stream with an engine is subscribed. */
struct hosted_subs {
    struct sub **subjects; /* one for each subject, or NULL after an allocation failure */
    size_t count;
    struct sub *direct[2];
    struct sub *redrives; /* in the account `redrives_in`, or NULL */
    struct account *redrives_in;
};

/* quota.c */
struct hosted_quota {
    /* The bytes that the stream has added to the usage; 0 unless it is open or has a staged batch. Any loop
     * may read it. */
    _Atomic int64_t bytes;
    int64_t in_flight; /* the bytes that this stream has added to account_usage.in_flight */
    int64_t reported;  /* `bytes` at the last JS_EVENT_SIZE_CHANGED */
    unsigned tier;     /* The account's usage tier in which `bytes` is counted. */
    bool is_extra;     /* see js_quota_set_extra */
    /* The stream's replica sets this while no quorum of replicas has room; see replica_rest.c. */
    bool replicas_at_limit;
};

/* consumers/. Only an open stream has hosted consumers or replicas. A name that is in `prepared` is in
 * neither `hosted` nor `members`. */
struct hosted_consumers {
    struct names hosted; /* The struct hosted_consumer of each consumer that delivers from this server. */
    /* The consumers that are subscribed and wait to be opened; see hosted_consumer_prepare. */
    struct names prepared;
    struct consumer_replica *replicas;
    struct names members;     /* the struct group_member of each replica */
    struct names kept_states; /* kept_states.c */
    struct confirmation *confirmations, *awaiting_removal, *awaiting_log, *confirmed; /* confirm.c */
};

/* What a replica has to know of the stream's tasks (control/task_queue.h). They also pause for the job of a
 * consumer, so `is_paused` is independent of the stream's state. */
struct hosted_tasks {
    bool is_paused;
    /* The queued tasks. It is empty unless the queue is paused or being resumed. */
    struct js_task_list deferred;
    /* The next stream in one of the shard's waiting lists, while the queue is paused. */
    struct hosted_stream *next_waiting;
    /* The mark of the last assigned goal of the stream or of one of its consumers. */
    uint64_t mark;
    /* The clients whose goals are reached and that wait for their reply; see js_goals_reply. */
    struct js_waiters clients;
};

struct hosted_stream {
    struct internal_sub box; /* must be first; the queue of publishes and direct gets */
    struct hosted_ingest ingest;
    struct hosted_role role;

    struct js_shard *shard;
    struct hosted_stream *next, **link; /* in the shard's list */
    struct account *account;            /* a counted reference */
    struct js_account *js_account;
    struct origin_client requester;         /* names the account in its requests to a cluster's API */
    _Atomic enum hosted_stream_state state; /* [any loop] may read it */
    struct stream *engine;                  /* not NULL exactly while it is PREPARED, OPEN or CLOSING */
    char *dir;                              /* NULL unless it has had file storage */
    /* The backup's directory while the stream opens from a backup, and otherwise NULL. */
    const char *restored;
    struct dormant_stream *dormant; /* what the stream had in memory before it was last closed, or NULL */
    bool just_created;              /* A goal has opened it as R1 since the server started. */
    /* The stream's messages and prepared consumers wait for a current table, because the meta log may still
     * hold a delete of the stream; see recovery/early.c. */
    bool awaits_table;
    /* An allocation for a subscription or for the sources has failed. hosted_stream_maintain tries again. */
    bool lacks_memory;
    bool has_new_clock; /* The next turn wakes its consumers. */
    bool turn_queued;
    struct net_task turn;
    struct net_timer timer;

    struct hosted_subs subs;
    struct hosted_quota quota;
    /* When the checkpoint files are written next, and which change of the store they hold. */
    struct {
        int64_t due;
        uint64_t written;
    } checkpoint;
    struct hosted_latency latency;
    int64_t withheld_at;          /* monotonic: when a republished message was last kept from the API; or 0 */
    struct hosted_source *source; /* NULL unless it runs a mirror or sources here */
    struct mqtt_hosted mqtt;

    /* The state of the layers above this directory. */
    struct replica *replica; /* NULL for an R1 stream */
    struct erasure *erasure; /* replica/erasure.h; NULL until the first erase */
    struct hosted_consumers consumers;
    struct js_snapshot *snapshots; /* the backups that are being sent */
    struct js_lease *leases;       /* The leases that keep the stream's messages for an account's backup. */
    struct hosted_tasks tasks;
    struct stream_control *control; /* Points into the stream's own allocation. */

    struct hosted_group group;
    /* The subject token of the stream's handovers: the hashes of the account's name and the stream's name. */
    char channel[16];
    enum stream_kind kind; /* [any] The kind never changes, and is known without an engine. */
    char name[JS_NAME_MAX + 1];
};

static inline bool hosted_stream_is_open(const struct hosted_stream *h)
{
    return h->state == HOSTED_STREAM_OPEN;
}

/* [any loop] Returns whether this server leads the stream, or has its only replica. */
static inline bool hosted_stream_leads(const struct hosted_stream *h)
{
    return atomic_load(&h->role.led_since) != 0;
}
/* Stores whether the stream leads, for other loops to read. */
void hosted_stream_publish_role(struct hosted_stream *, bool leads);
/* Changes the stream's state, and checks that the transition is legal. */
void hosted_stream_set_state(struct hosted_stream *, enum hosted_stream_state);

/* Returns whether the stream is open and has recovered its state from the store. */
static inline bool hosted_stream_is_ready(const struct hosted_stream *h)
{
    return hosted_stream_is_open(h) && stream_ready(h->engine);
}
/* Returns the state of an open stream's store. */
static inline struct store_state hosted_store_state(const struct hosted_stream *h)
{
    struct store_state st;
    store_state(stream_store(h->engine), &st);
    return st;
}

/* ---- a stream that has an engine ---- */

/* Subscribes to exactly the subjects of the current configuration, or to none on a follower, and updates the
 * subscriptions for direct gets. Returns false if some are missing after an allocation failure. */
bool hosted_stream_subscribe(struct hosted_stream *);
/* Calls hosted_stream_subscribe. After a failure it logs an error, and the next maintenance tries again. */
void hosted_stream_resubscribe(struct hosted_stream *);
/* Makes other servers send direct gets to other replicas, or to this one again. */
void hosted_stream_withdraw_gets(struct hosted_stream *, bool on);
/* Returns whether the server has just started, and may be unable to reply to other clusters. */
bool hosted_stream_awaits_gateways(const struct hosted_stream *);
/* Replies to a direct get from the local store, without a check that this replica is current. */
void hosted_stream_get(struct hosted_stream *, const struct stream_message *, int64_t now);
/* Works like hosted_stream_get, but can flag the reply as stale or refuse the get. */
void hosted_stream_get_as(struct hosted_stream *, const struct stream_message *, enum get_freshness,
                          int64_t now);

/* Returns the subject that follows "$JS.API.DIRECT.GET.<stream>.", or an empty slice. */
slice hosted_direct_subject(const struct hosted_stream *, slice subject);

/* Subscribes the internal_sub to the two direct get subjects of the stream `name`, and stores the
 * subscriptions in `subs`. Entries that are already set stay. Returns false if a subject is invalid. */
bool hosted_direct_subscribe(struct hosted_stream *, struct internal_sub *, struct sub *subs[2], slice name,
                             uint32_t tag);

/* ---- a stream in any state ---- */

/* Applies a reload: the batch limits, and the account's current imports. */
void hosted_stream_reload(struct hosted_stream *);
/* Returns whether new messages must wait: until the cluster's time is known, or until the prepared consumers
 * of an interest stream have opened. */
bool hosted_stream_holds_messages(struct hosted_stream *);
/* Schedules the stream's `turn` for the end of the loop's turn. */
void hosted_stream_wake(struct hosted_stream *);
/* Reports an event (core/events.h) about the stream, or about its consumer if that name is not empty. */
void hosted_stream_report(const struct hosted_stream *, enum js_event_kind, slice consumer, int64_t number);
/* Returns what its engines add to the monotonic clock for a timestamp. */
int64_t hosted_wall_offset(const struct hosted_stream *);
/* [any] Returns the server's current limits for batches. */
struct stream_batch_limits hosted_batch_limits(const struct js_node *);

/* [any] Returns the block size, in bytes, of a file store with that configuration. */
uint64_t hosted_block_size(const struct js_node *, const struct stream_config *);

/* ---- marks; clustered_marks.c sends them ---- */

/* A registration for js_marks_watch. Zero it before its first use. */
struct js_mark_watcher {
    struct js_mark_watcher *next, **link;
    struct hosted_stream *stream;
};

/* Returns the shard's last mark, or NULL while the stream's goals are behind it or ahead of
 * it. */
const struct js_mark *js_marks_reached(const struct hosted_stream *);
/* Makes each new mark of the shard wake the stream. A NULL stream ends the watch. */
void js_marks_watch(struct js_mark_watcher *, struct hosted_stream *);
/* Requests a barrier, and numbers it if *barrier is 0. The request may be lost; repeat it. */
void js_marks_request_barrier(const struct hosted_stream *, uint64_t *barrier);

/* ---- the streams of a shard ---- */

/* Follows a step of the wall clock, if there was one. Must not be called from inside an engine. */
void js_clock_follow(struct js_shard *);
/* Removes and returns the first stream of a list that has one. */
struct hosted_stream *js_stream_list_take(struct js_stream_list *);
/* Has a later turn of the shard resume the paused tasks of the stream (control/task_queue.h). */
void hosted_stream_resume_later(struct hosted_stream *);
/* Reports that a closed Raft group of the shard has released or deleted its files. */
void js_shard_group_closed(struct js_shard *);

#endif
