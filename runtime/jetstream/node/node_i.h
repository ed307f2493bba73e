/* node_i.h: what the files of this folder share. Private to it.
 *
 *     node.c             life, and what the API needs (meta's loop)
 *     account.c          accounts: requests from them, and what a reload makes of them; account_end.c
 *     folder.c           the store directory
 *     start.c            who waits for the start
 *     load.c             what the store directory holds, at the start (meta's loop)
 *     task.c             what the API wants done, on the loop of the stream
 *     ingest.c           what publishers meet before their message waits for its stream
 *     hosted_stream.c    a stream on its loop; hosted_consumer.c, consumer_seat.c: a consumer
 *     hosted_source.c    a stream that is filled from others
 *     open_job.c, preload.c, slow_open.c   files that other threads create and open
 *     confirm.c          answers to acknowledgements that have to wait
 *     own.c              what streams do without being asked
 *     traced.c           what a traced message meets in its stream
 *     shard.c            what the streams of a loop share, and the storage thread
 *     snapshot.c, restore.c   backups, out and in; refill.c: of what lives in memory
 *     quota.c            what accounts and the server still have room for
 *     clustered.c        a server among others: its raft groups */
#ifndef JETSTREAM_NODE_I_H
#define JETSTREAM_NODE_I_H

#include "jetstream/api/api.h"
#include "jetstream/cluster/groups/host.h"
#include "jetstream/node/hosted/hosted.h"
#include "raft/log.h"

enum js_account_state {
    JS_ACCOUNT_OFF,
    JS_ACCOUNT_LOADING, /* requests wait */
    JS_ACCOUNT_ON,
    JS_ACCOUNT_ENDING,  /* its streams are being closed */
    JS_ACCOUNT_PURGING, /* and removed; requests wait */
};

/* An account that is, or was, in the configuration. Lives as long as the node. */
struct js_account {
    struct letterbox box;         /* first: requests to the API; on meta's loop */
    struct delivery_service door; /* [any loop] what requesters meet: it leads to the box */
    struct js_node *node;
    struct account *account; /* a reference */
    struct sub *asked;       /* of $JS.API.>; NULL: no present account */
    struct sub *letter;      /* in no sublist: with it the door puts requests into the box */
    enum js_account_state state;
    atomic_bool has_jetstream; /* [any loop] */
    struct names streams;      /* of struct hosted_stream */
    size_t closing;            /* streams that are not closed yet */
    enum store_rc closing_rc;
    struct js_task *purge; /* to be answered then */
    struct js_loader *loader;
    struct js_lost *lost; /* load.c's: streams of the store directory that are not taken up (yet) */
    /* Bytes; of any loop. Limits: -1: none. */
    _Atomic int64_t memory, storage, max_memory, max_storage;
    _Atomic int64_t limit_logged; /* quota.c: when a refusal by those limits was last logged */
    uint8_t told_usage[32];       /* clustered_usage.c's: what the other servers know */
    unsigned usage_turns;
    struct js_account *next;
    uint8_t name[]; /* its key in accounts_by_name */
};

struct js_node {
    struct js_node_options options; /* whose texts are the arena's */
    struct arena *arena;
    char *dir; /* store directory/jetstream */
    struct js_writer writer;
    struct js_shard *shards;
    unsigned shard_count;
    struct net_loop *home; /* meta's */
    struct js_shard *home_shard;
    struct meta *meta;
    struct js_api *api;
    struct js_account *accounts;
    struct names accounts_by_name;
    unsigned placed;            /* streams given to shards so far */
    atomic_uint stores_opening; /* slow_open.c's: by jobs, of all shards */
    atomic_uint open_jobs;      /* open_job.h: running, on all shards */
    struct ledger atomic_batches, fast_batches;
    /* The current values of the options that a reload may change. Any thread reads them. */
    _Atomic size_t batch_per_stream, batch_msgs;
    _Atomic int64_t batch_timeout_ns, max_ha_assets, meta_entries, meta_bytes;
    atomic_bool no_stale_reads;
    _Atomic int64_t memory, storage;         /* bytes in use */
    _Atomic int64_t max_memory, max_storage; /* now; -1: no limit */
    _Atomic int64_t limit_logged;            /* quota.c: when a refusal by those limits was last logged */
    bool off;                                /* by a reload */
    struct js_cluster *cluster;              /* NULL: it is alone */
    struct js_clustered *clustered;          /* clustered.h: with it */
    struct raft_log_keys log_keys;
    struct net_task start;
    struct js_restore *restores; /* on their way in: transfer.h */
    /* start.c's: */
    void (*ready)(void *ctx); /* NULL: it has been told */
    void *ready_ctx;
    struct net_timer patience, progress;
    int64_t began;
    size_t opening, opened; /* streams of the store directory */
};

/* [meta's loop] The next shard in the circle. */
struct js_shard *js_node_place(struct js_node *);

/* ---- task.c ---- */

/* [meta's loop] Carry a task out on the loop of its stream, which answers the API. */
void js_task_run(void *node, struct js_task *);
/* [meta's loop] The same for JS_STREAM_CREATE with what a backup has left in a folder; js_restore_opened gets
 * the answer. Takes the consumers over. */
struct js_restore;
struct found_consumer;
void js_task_restored(struct js_node *, struct js_task *, struct js_restore *, struct found_consumer *);
/* [meta's loop] A JS_STREAM_SNAPSHOT, with the consumers that others may lead (transfer.h); taken over. */
struct js_saved_consumer;
void js_task_snapshot(struct js_node *, struct js_task *, struct js_saved_consumer *);
/* [the stream's loop] It is closed: those who wait for it are told that it is not there. */
void js_task_abandon(struct hosted_stream *);

/* ---- ingest.c ---- */

bool js_ingest_open(struct hosted_stream *); /* false without memory */
/* [the stream's loop] Hear what is published to that subject. */
struct sub *js_ingest_subscribe(struct hosted_stream *, slice subject);
/* [the stream's loop] This one does not wait any more. */
void js_ingest_taken(struct hosted_stream *, const struct letter *);

/* ---- traced.c ---- */

struct msg_trace_part;
/* [any loop] The stream's part of a trace. */
void js_trace_tell(struct hosted_stream *, struct delivery *, struct msg_trace_part *,
                   const struct stream_trace_event *);
/* [the stream's loop] stream_publish of a traced message. */
bool js_trace_publish(struct hosted_stream *, struct stream_publish *, struct msg_trace_part *, int64_t now);

/* ---- confirm.c ---- */

/* [the stream's loop] Answer an acknowledgement when what it has removed is gone for good. */
void js_confirm(struct hosted_stream *, slice to);
void js_confirm_turn(struct hosted_stream *); /* behind stream_turn */
void js_confirm_close(struct hosted_stream *);

/* ---- folder.c ---- */

/* [at the start] Creates and locks the store directory. Returns false with a sentence in err. */
bool js_folder_open(struct js_node *, char err[256]);
void js_folder_tell_sync(const struct js_node *); /* a line with what a sync costs on this disk */

/* ---- start.c ---- */

/* [meta's loop] */
void js_start_begin(struct js_node *);
void js_start_go_on(struct js_node *); /* something is there that was waited for */
void js_start_end(struct js_node *);

/* ---- load.c ---- */

/* [meta's loop] Take up what the store directory has of this account, some of it a turn; then
 * js_account_loaded. false without memory. */
bool js_load_begin(struct js_account *);
void js_load_end(struct js_account *); /* at the node's end: it may be under way */
/* [meta's loop] There is a stream of that name after all; empty: forget all that were lost. */
void js_load_regained(struct js_account *, slice name);
/* [meta's loop] The consumers of a restored stream that lies in a folder: checked, and known to meta from now
 * on. */
struct found_consumer *js_load_consumers(struct js_account *, struct meta_stream *, const char *dir,
                                         struct js_failure *);
/* [the stream's loop] Open them, beside their stream. [any] Forget them. */
void js_load_open(struct hosted_stream *, struct found_consumer *);
void js_load_forget(struct found_consumer *);

/* [meta's loop] The folder of a stream. false: it can have none. */
bool js_load_dir(const struct js_account *, const char *stream, char dir[DISK_PATH_MAX]);
/* A stream that lies there and could not be taken up goes. false: there is none, or it can not be removed. */
bool js_load_remove(const struct js_account *, slice stream);
/* [meta's loop] The configuration of the stream that lies there, and when it was made; STORE_TIME_NONE: there
 * is none that can be read. */
int64_t js_load_stream(struct js_account *, slice stream, struct stream_config *);
/* [meta's loop] Its consumers: a list for js_load_forget. */
struct found_consumer *js_load_found(struct js_account *, slice stream);
const struct found_consumer *js_load_next(const struct found_consumer *);
struct found_named {
    slice name;
    int64_t created;
    const struct consumer_config *config;
    const struct codec_out *state; /* JSON; of a restored one in a cluster */
};
struct found_named js_load_named(const struct found_consumer *);
/* [meta's loop] When that was made which lies there of this stream, or of its consumer when one is named;
 * STORE_TIME_NONE: nothing does that can be read. */
int64_t js_load_created(struct js_account *, slice stream, slice consumer);

/* ---- account.c ---- */

/* [meta's loop] Make true what the present table of accounts says: who may ask, who has JetStream and how
 * much of it. */
void js_accounts_follow(struct js_node *);
/* [meta's loop] The same for one account, whose loading or closing has just ended. */
void js_account_follow(struct js_account *);
void js_account_loaded(struct js_account *);
struct js_account *js_account_find(const struct js_node *, slice name); /* NULL: it was never there */
/* [meta's loop, at its end] */
void js_account_close(struct js_account *, struct net_loop *);
void js_account_free(struct js_account *);

/* ---- account_end.c ---- */

/* [meta's loop] Close its streams; their files stay. */
void js_account_end(struct js_account *);
/* [meta's loop] Remove them, and whatever else lies in the account's folder: JS_ACCOUNT_PURGE. */
void js_account_purge(struct js_node *, struct js_task *);

/* ---- quota.c ---- */

struct stream_quota js_node_quota(struct hosted_stream *);
/* What the stream has in its store counts from now on, or no longer. */
void js_node_count(struct hosted_stream *, bool on);

/* ---- own.c ---- */

/* [a shard] What streams do without being asked: an advisory; a consumer goes. */
void js_node_batch_abandoned(struct hosted_stream *, slice batch, const char *reason);
void js_node_consumer_inactive(struct hosted_consumer *);

/* ---- clustered.c ---- */

struct js_clustered;
/* What clients are told of who runs it, where one server does: an object; empty when there is no cluster. */
slice js_clustered_alone(const struct js_node *);
/* [meta's loop] A task that the cluster wanted is done, and gone. */
void js_clustered_done(struct js_node *, struct js_task *, const struct js_answer *);
/* [meta's loop] Nobody uses this consumer: the leader is asked to remove it. */
void js_clustered_expire(struct js_node *, const struct meta_consumer *);
/* [meta's loop] At its end. */
void js_clustered_stop(struct js_node *, struct net_loop *);
void js_clustered_free(struct js_node *);
/* [meta's loop] The account has JetStream now: its streams are taken up. */
void js_clustered_account(struct js_node *, struct js_account *);

/* Where the node is one of a cluster. false: see err. */
bool js_clustered_open(struct js_node *, char err[256]);
/* [meta's loop] Join the others. */
void js_clustered_start(struct js_node *);

#endif
