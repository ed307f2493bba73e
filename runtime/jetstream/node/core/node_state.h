/* node_state.h: the state of JetStream on one server, as the parts of the node share it. Code outside
 * runtime/jetstream/node uses node.h and view.h instead.
 *
 *   node_state.c      lookups                   events.c          reports to the parts above
 *   shard.c           worker loops and clocks   post.c            calls on the API loop
 *   writer.c          the storage threads       open_job.c        jobs that open files
 *   held_queue.c      requests that wait        waiter.c          clients that wait
 *   checks.c          assertions                advise.c          advisories about this server
 *   removal_reason.c  removal causes              saved_consumer.c  the consumers of a backup
 *
 * The options, the directory, the shards, `cluster` and `clustered` do not change after js_node_new, and any
 * thread may read them. Any thread may use the atomic fields and the quota counters. The API loop owns the
 * rest, and calls the functions, unless a comment names another thread.
 *
 * Tests: test_node_checks, test_held_queue, test_js_clock */
#ifndef JETSTREAM_NODE_NODE_STATE_H
#define JETSTREAM_NODE_NODE_STATE_H

#include "base/duration.h"
#include "base/list.h"
#include "base/zone_cache.h"
#include "codec/bytes.h"
#include "jetstream/api/api.h"
#include "jetstream/raft_groups/manager.h"
#include "jetstream/config/document.h"
#include "jetstream/directory/set_aside.h"
#include "jetstream/directory/stored.h"
#include "jetstream/directory/volume.h"
#include "jetstream/node/core/account.h"
#include "jetstream/node/core/held_queue.h"
#include "jetstream/node/core/events.h"
#include "jetstream/node/core/removal_reason.h"
#include "jetstream/node/core/shard.h"
#include "jetstream/node/view.h"
#include "jetstream/stream/tiering.h"
#include "raft/log.h"
#include "store/files.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A restore in progress, as the parts below requests/restore.c see it. */
struct js_restoring {
    struct js_restoring *next;
    const struct js_account *account;
    const char *stream;
    int64_t created;
};

/* The state of this server's cluster membership that streams need. Any loop may use it. */
struct js_member {
    char r1_info[512]; /* see js_node_r1_info */
    size_t r1_info_len;
    atomic_bool is_led; /* The meta group has a leader, and the goals follow its log. */
    /* The number of barriers that streams have requested; see clustered_marks.c. */
    _Atomic uint64_t barriers;
    struct ledger catchups; /* bytes in flight to replicas that are catching up */
    struct ledger repairs;  /* for repair_sink.hold_slot */
};

/* The failed operations that recovery/retry.c repeats. */
struct js_retries {
    struct js_retry *first;
    struct net_timer timer;
    int64_t delay, tried;
};

struct js_node {
    struct js_node_options options; /* its strings are copies in `arena` */
    struct arena *arena;
    char *dir; /* <store directory>/jetstream */
    /* The same directory as `dir`, for access to the files of assets that are not open. */
    struct store_root root;
    struct stream_marks *stream_marks; /* NULL on a single server */
    struct volume volume;
    /* This server's name before a rename that was unfinished at the start, or empty. */
    slice former_server;
    struct js_set_aside *set_aside; /* set_aside_watch.c */
    struct js_writer writer;
    struct js_shard *shards;
    unsigned shard_count;
    struct net_loop *api_loop;
    struct js_shard *api_shard; /* the last shard; it runs on the API loop and has no streams */
    struct catalog *meta;
    struct js_api *api;
    _Atomic(struct js_account *) accounts; /* a list of all; account.h */
    struct names accounts_by_name;
    unsigned placed; /* streams assigned to shards so far */
    /* The number of running open jobs on all shards, indexed by js_open_job.recovers. */
    atomic_uint open_jobs[2];
    struct ledger atomic_batches, fast_batches;

    /* The current values of the options that a reload may change. */
    _Atomic int64_t max_ack_pending; /* 0 or less: no limit */
    _Atomic int64_t max_payload;     /* bytes; 0 or less: no limit */
    _Atomic size_t batch_per_stream, batch_msgs;
    _Atomic int64_t batch_timeout_ns, max_ha_assets, meta_entries, meta_bytes;
    _Atomic enum js_stale_reads stale_reads;
    atomic_bool acks_written;
    _Atomic struct js_features features;
    _Atomic uint64_t max_queued_messages, max_queued_bytes;
    atomic_bool queues_give_way_to_all;

    /* The number of messages that the queues of MQTT sessions have dropped since the start. */
    _Atomic uint64_t mqtt_dropped;
    atomic_int other_streams; /* The number of streams here that are not MQTT's own. */

    atomic_uint plain_warnings; /* The warnings about unencrypted data that plain_data.c has logged. */
    atomic_bool lame_duck;      /* js_node_lame_duck was called */
    /* The number of groups whose leadership this server is handing over, plus one until all handovers have
     * begun. */
    atomic_uint handovers;

    _Atomic int64_t memory, storage;         /* bytes in use */
    _Atomic int64_t max_memory, max_storage; /* bytes; -1: no limit */
    /* The time at which quota.c last logged a refusal by the server's limits. */
    _Atomic int64_t limit_logged;
    bool off;                       /* a reload has disabled JetStream */
    struct js_cluster *cluster;     /* the Raft groups; NULL on a standalone server */
    struct js_clustered *clustered; /* clustered.h; NULL on a standalone server */
    struct js_member member;
    void (*on_event)(struct js_event *); /* [API loop] events.h */
    struct raft_log_keys log_keys;
    struct net_task start;
    struct js_restoring *restores;
    struct js_retries retries;

    /* The progress of the start; start.c. */
    js_ready_fn ready; /* NULL after it was called */
    void *ready_ctx;
    bool has_clients; /* the server admits clients */
    struct net_timer progress;
    int64_t began;
    size_t opening, opened; /* counts of streams in the store directory */
    /* Of the streams that are opening: how many have no subscriptions yet, and how many are large
     * recoveries. */
    size_t subscribing, opening_large;
};

/* [API loop] Returns the shard for a new stream. Shards are chosen round-robin. */
struct js_shard *js_node_next_shard(struct js_node *);
/* These look up a stream by name: among the streams that this server hosts, and in its catalog. They return
 * NULL if there is none. */
struct hosted_stream *js_node_hosted(const struct js_node *, slice account, slice stream);
/* [any] Returns the system account of the current table of accounts, or NULL. */
struct account *js_node_system(const struct js_node *);
/* Returns the running restore of that stream, or NULL. */
struct js_restoring *js_restoring(const struct js_node *, slice account, slice stream);
/* Returns whether that stream is being restored. */
bool js_restore_is_running(const struct js_node *, slice account, slice stream);
/* Returns the creation time that the stream's running restore began with, or STORE_TIME_NONE if there is
 * none. */
int64_t js_restore_created(const struct js_node *, slice account, slice stream);
/* [any] Returns the `cluster` object in the info of an R1 asset on this server, or an empty slice on a
 * standalone server. It is valid as long as the node. */
slice js_node_r1_info(const struct js_node *);
/* Returns the account as the functions of stored.h take it. */
static inline struct stored_account js_stored(const struct js_account *a)
{
    return (struct stored_account){&a->node->root, a->node->options.log, a->account->name, NULL, NULL};
}
/* [any] Returns the wall clock. */
static inline int64_t js_node_wall(const struct js_node *n)
{
    return env_wall_ns(n->options.env);
}
/* [any] Returns the server of the cluster with that ID, or NULL if it is unknown. */
static inline const struct js_peer *js_node_peer(const struct js_node *n, raft_id id)
{
    return js_peers_find(js_cluster_peers(n->cluster), id);
}
/* Arms a timer of the API loop to fire after `delay`, in place of its earlier time. */
static inline void js_node_arm(const struct js_node *n, struct net_timer *t, int64_t delay,
                               void (*fn)(void *), void *ctx)
{
    net_arm(n->api_loop, t, n->api_loop->now + delay, fn, ctx);
}

/* ==== advise.c */

/* [any] Writes the fields `server` and `server_id` of a cluster's member. */
void js_put_server(const struct js_node *, struct codec_json_writer *);
/* [the shard's loop] Publishes an advisory about this server in the system account, if it has subscribers.
 * `put` may be NULL, or writes the fields that follow the server's name and ID. */
void js_advise_server(const struct js_shard *, slice subject, const char *type,
                      void (*put)(struct codec_json_writer *, const void *), const void *ctx);

/* ==== post.c: posts function calls to the API loop. For a stream's loop, see control/task_queue.h.
 *
 * Calls from one loop run in the order posted. The function gets a copy of the arguments, which is valid
 * until it returns. */

struct js_args {
    slice name, text;
    int64_t number;
    /* Only for comparing pointers, because the object may be freed before the call runs. */
    const void *identity;
    bool in_order; /* a call on a stream waits for the stream's earlier tasks (task_queue.c) */
};

/* [any] Calls `fn` on the API loop, with a copy of a stream's name. That stream may be gone by then. */
void js_call_api(struct js_account *, const char *stream,
                 void (*fn)(struct js_account *, slice stream, const struct js_args *), struct js_args);

/* ==== checks.c: run-time checks of two rules of the node: only the owner's loop touches an object, and an
 * object changes its state only as its table of transitions allows.
 *
 * A shard is "checked" in debug builds, sanitizer builds and the simulator, where a violation aborts the
 * process. A release server skips the check of the loop, logs an illegal transition and continues, so that a
 * mistake in a table cannot stop it. */

/* Asserts that the caller runs on the shard's loop. The simulator runs all loops in one thread, so the check
 * compares loops and not threads. */
#define JS_ASSERT_OWNER(shard) ((shard)->checked ? js_check_owner(shard, __func__) : (void)0)
/* Asserts that the caller runs on the API loop of a struct js_node. */
#define JS_ASSERT_API_LOOP(node) JS_ASSERT_OWNER((node)->api_shard)

/* [any] Implements JS_ASSERT_OWNER. `function` names the caller in the message. */
void js_check_owner(const struct js_shard *, const char *function);

/* One row of a table of transitions. The values of a state enum index the table. */
struct js_state {
    const char *name;
    unsigned next; /* the JS_TO bits of the states that may follow */
};
#define JS_TO(state) (1u << (state))

/* Checks that the table allows the step from `from` to `to`. `object` names the stream or consumer in the
 * message. The caller stores the new state. */
void js_check_transition(const struct js_shard *, const struct js_state *table, unsigned from, unsigned to,
                         const char *object);

#endif
