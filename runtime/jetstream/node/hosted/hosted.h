/* hosted.h: a stream and its consumers on their loop: what connects the engines with mailboxes,
 * subscriptions, files and timers. For node/.
 *
 * Owner: the shard's loop. */
#ifndef JETSTREAM_HOSTED_H
#define JETSTREAM_HOSTED_H

#include "delivery/letters.h"
#include "base/names.h"
#include "jetstream/consumer/consumer.h"
#include "jetstream/node/hosted/early_pulls.h"
#include "jetstream/node/shard.h"
#include "jetstream/stream/stream.h"
#include "store/file_store.h"

#include <stdio.h>

struct hosted_consumer;
struct hosted_source;
struct js_account;
struct work;
struct confirmation;
struct replica;
struct consumer_replica;

/* The name of a raft group; also of one that a cluster's table has for what runs on one server alone. Empty:
 * there is none. */
struct hosted_group {
    char name[32];
};
static inline void hosted_group_set(struct hosted_group *g, slice name)
{
    snprintf(g->name, sizeof g->name, "%.*s", (int)name.len, (const char *)slice_ptr(name));
}

struct hosted_stream {
    struct letterbox box;         /* first: what is published to its subjects, and direct gets */
    struct delivery_service door; /* [any loop] ingest.c's, as the five below: leads to the box */
    struct sub *letter;           /* in no sublist: with it the door puts messages into the box */
    atomic_bool hears;
    atomic_bool leads;          /* [any loop] it is asked about the stream: also without replicas */
    _Atomic int64_t leaderless; /* [any loop] monotonic: since when nobody leads it; 0: somebody does */
    struct replica *replica;    /* NULL: it has no others */
    struct consumer_replica *consumer_replicas;
    bool waits;                            /* to begin anew */
    _Atomic size_t waiting, waiting_bytes; /* published and not yet taken */
    struct js_shard *shard;
    struct hosted_stream *prev, *next; /* of the shard */
    struct account *account;           /* a reference */
    char *dir;                         /* of a stream on files */
    struct stream *engine;             /* NULL: there is none */
    bool open;                         /* it has its store */
    struct sub **subs;                 /* of its subjects */
    size_t sub_count;
    struct sub *direct[2];
    struct net_task turn;
    struct long_task upkeep; /* shard.c: queued while the store has a backlog */
    bool turn_queued;
    bool receiver_full; /* a direct get was refused: the turn that repeats it waits a moment */
    struct net_timer timer;
    struct names consumers; /* of struct hosted_consumer */
    struct js_account *tenant;
    struct hosted_group group;          /* without a replica */
    struct work *works;                 /* task.c's */
    struct confirmation *confirmations; /* confirm.c's: the latest first */
    struct hosted_source *source;       /* NULL: it is not filled by others */
    struct msg_trace_part *traced;      /* of the message in hand: traced.c */
    struct js_snapshot *snapshots;      /* on their way out: transfer.h */
    int64_t ids_due; /* hosted_ids.c's: when to write them next, and of which state they are */
    uint64_t ids_newest, ids_losses;
    int64_t schedules_due; /* hosted_schedules.c's, as the next */
    uint64_t schedules_of;
    struct js_found *found;    /* a job has opened its store: slow_open.c's, as the next two */
    bool opening;              /* it is about to */
    struct net_task *deferred; /* what waits for that: the first one */
    struct net_task *deferred_last;
    struct js_preload *preloads; /* preload.h: those of the deferred tasks */
    const char *restored;        /* while it opens: the folder of a backup that it comes from; or NULL */
    struct js_refill *refill;    /* what memory is to hold of that, on its way: refill.c's */
    bool fresh;                  /* just made, not taken up */
    unsigned making;             /* [meta's loop] tasks on their way that make it (anew) */
    /* Changes from the meta group: posted by meta's loop, and finished on the stream's (config_watch.c). */
    _Atomic uint64_t orders_given;
    uint64_t orders_done;
    uint64_t orders_index; /* the highest meta index among them */
    bool listed;           /* among the shard's */
    struct net_task last;  /* its memory goes */
    struct epoch_node dead;
    char name[JS_NAME_MAX + 1];
};

/* [meta's loop] A stream that is not open yet. NULL without memory. */
struct hosted_stream *hosted_stream_new(struct js_shard *, struct js_account *, slice name);

/* Subscribe to its subjects: what is published waits until it is open. false: close it. */
bool hosted_stream_prepare(struct hosted_stream *, const struct stream_config *, int64_t created,
                           struct js_failure *);
/* How its store is opened, but for the host and what that has; `meta` gets the document. */
struct file_store_options hosted_store_options(const struct hosted_stream *, const struct stream_config *,
                                               int64_t created, struct codec_out *meta);

/* ---- slow_open.c ---- */

/* A prepared stream whose store is new, or has much to look through: a job opens that. fn is called on the
 * stream's loop when hosted_stream_open has it, perhaps before this returns, or when the shard has stopped;
 * then the stream is gone. false: no job is needed. */
bool hosted_stream_slow_open(struct hosted_stream *, const struct stream_config *, int64_t created,
                             void (*fn)(void *ctx), void *ctx);
/* Whatever is to be done with the stream waits meanwhile, in its order: call this first. false: go on. */
bool hosted_stream_defer(struct hosted_stream *, struct net_task *);
/* The current task has to wait for a job: it goes back to the head of those that wait. */
void hosted_stream_hold(struct hosted_stream *, struct net_task *);
/* They go on. For the shard's end, too. */
void hosted_stream_resume(struct hosted_stream *);
/* What the job has opened, or why it could not; *store NULL with STORE_OK: there was none. */
enum store_rc hosted_stream_found(struct hosted_stream *, const struct store_hooks *, struct store **store);
/* The shard has stopped: what no job has begun with is given up. */
void hosted_streams_stop_opening(struct js_shard *);

/* ---- life ---- */

/* Make it, or take up what lies in its folder. Its messages are looked through in the turns that follow.
 * false: close it. */
bool hosted_stream_open(struct hosted_stream *, const struct stream_config *, int64_t created,
                        struct js_failure *);
/* How large the blocks of such a stream are, in bytes. */
uint64_t hosted_block_size(const struct js_node_options *, const struct stream_config *);
/* Subscribe to the subjects of its present configuration, and to no others; one who does not lead, to none.
 * false without memory: some are missing. */
bool hosted_stream_subscribe(struct hosted_stream *);
/* Answer a direct get from what is here. */
void hosted_stream_get(struct hosted_stream *, const struct stream_message *, int64_t now);
/* Hear what the account imports now. */
void hosted_stream_follow(struct hosted_stream *);
void hosted_stream_maintain(struct hosted_stream *, int64_t now);
/* End it, with its consumers; `destroy`: with all its files. It may be closed already. */
enum store_rc hosted_stream_close(struct hosted_stream *, bool destroy);
/* It is closed, and nobody will ask for it any more: it frees itself when no loop can see it. */
void hosted_stream_release(struct hosted_stream *);

/* It has something to do, behind the others of this turn. */
void hosted_stream_wake(struct hosted_stream *);
/* The same at once. */
void hosted_stream_run(struct hosted_stream *);

/* ---- message ids behind a restart: hosted_ids.c ---- */

void hosted_ids_load(struct hosted_stream *); /* before the stream has its store */
void hosted_ids_turn(struct hosted_stream *,
                     int64_t now); /* at the end of each turn: writes them now and then */
void hosted_ids_save(struct hosted_stream *);

/* ---- schedules behind a restart, in the Go server's sched.db: hosted_schedules.c ---- */

void hosted_schedules_load(struct hosted_stream *);              /* before the stream has its store */
void hosted_schedules_turn(struct hosted_stream *, int64_t now); /* as hosted_ids_turn */
/* What a stop leaves: taken while the stream still has its store, written when that is closed. */
void hosted_schedules_take(struct hosted_stream *, struct byte_buf *);
void hosted_schedules_leave(struct hosted_stream *, struct byte_buf *);

/* ---- mirrors and sources: hosted_source.c ---- */

/* Who answers direct gets does so in this queue group: a mirror may stand in for its origin. */
#define HOSTED_DIRECT_GROUP "_sys_"

/* At the end of each turn of the stream. */
void hosted_source_turn(struct hosted_stream *, int64_t now);
/* Hear what the account imports now. */
void hosted_source_follow(struct hosted_stream *);
/* The stream has another configuration. false without memory. */
bool hosted_source_update(struct hosted_stream *, int64_t now);
/* Call fn when its origins keep messages for it, or can not now; after a second at the latest. Until then an
 * origin may throw away what nobody else wants. One at a time waits, others are told at once. */
void hosted_source_when_asked(struct hosted_stream *, void (*fn)(void *ctx), void *ctx);
/* The same as a question, for a leader. After false, the stream gets a turn when the answer changes. */
bool hosted_source_has_asked(struct hosted_stream *);
/* The values of `mirror` and `sources` in its info; nothing where it has none. */
void hosted_source_write(struct hosted_stream *, struct codec_out *mirror, struct codec_out *sources);
/* Makes a follower track the positions of the sources that it has now. Returns false on allocation failure.
 */
bool hosted_source_track(struct hosted_stream *);
/* Write down how far the sources were read: where the messages that tell it are gone, nothing else does. */
void hosted_source_save(struct hosted_stream *);
/* The stream is deleted, before hosted_source_close: its origins forget it. */
void hosted_source_leave(struct hosted_stream *);
void hosted_source_close(struct hosted_stream *);

/* ---- consumers ---- */

/* Who waits until a consumer can tell what is pending. */
struct consumer_waiter {
    struct consumer_waiter *next;
    uint64_t number; /* while others may have messages that count, too; 0: they do not */
    bool moved; /* set before `fn` is told NULL: the consumer is not deleted, it only runs here no more */
    void (*fn)(struct consumer_waiter *, struct hosted_consumer *); /* NULL: the consumer is gone */
};

/* consumer_instance.h */
struct consumer_seat {
    struct consumer_store *state;
    struct stream_member *member;
    struct consumer_config *lent; /* to the stream */
    bool logged;                  /* by a raft group, which has the state, too */
};

struct hosted_consumer {
    struct letterbox box; /* first: requests, acks and answers to flow control */
    struct hosted_stream *stream;
    struct consumer_replica *replica; /* NULL: it has no others */
    struct consumer *engine;
    struct consumer_seat seat; /* empty with a replica, which has its own */
    struct hosted_group group; /* as its stream's */
    struct sub *subs[7];       /* by the tag of their letters */
    struct net_task run;
    bool run_queued;
    bool awaits_stream; /* it is new, and delivers nothing before this replica of the stream is current */
    struct net_timer timer;
    struct net_timer retry; /* of a delivery whose reader was behind */
    struct early_pulls early;
    struct consumer_waiter *waiters;
    uint64_t asked; /* the last one's number */
    struct sublist_watch *watch;
    atomic_bool bound; /* somebody subscribes to the deliver subject */
    struct net_task heard;
    atomic_bool heard_posted;
    struct net_task last; /* its memory goes */
    struct epoch_node dead;
};

/* Make it, or take up what lies in its folder. NULL: see the failure. */
struct hosted_consumer *hosted_consumer_open(struct hosted_stream *, slice name,
                                             const struct consumer_config *, int64_t created,
                                             struct js_failure *);
/* The same for the leader of several, which goes on from `state`: lent until it is closed. */
struct hosted_consumer *hosted_consumer_lead(struct hosted_stream *, slice name,
                                             const struct consumer_config *, int64_t created,
                                             struct consumer_replica *, struct consumer_store *state,
                                             struct js_failure *);
/* What is known of it goes on elsewhere (consumer_replica_open), and comes back. */
void hosted_consumer_yield(struct hosted_consumer *, struct consumer_seat *to);
struct hosted_consumer *hosted_consumer_resume(struct hosted_stream *, slice name,
                                               const struct consumer_config *, int64_t created,
                                               struct consumer_seat *, struct js_failure *);
struct hosted_consumer *hosted_consumer_find(const struct hosted_stream *, slice name);
/* A checked configuration in place of the present one. */
bool hosted_consumer_update(struct hosted_consumer *, const struct consumer_config *, struct js_failure *);
/* On a large stream it counts for some turns what is pending, and a replica has to have what was
 * acknowledged: called at once, or then. */
void hosted_consumer_when_counted(struct hosted_consumer *, struct consumer_waiter *);
enum store_rc hosted_consumer_close(struct hosted_consumer *, enum consumer_end why);

#endif
