/* waiter.h: a client that waits for the reply to an API request.
 *
 * A waiter is *local* if this server's API has a task for it, and *copied* if a committed entry names the
 * request. Every replica may have a copied waiter for the same request: the leader completes its own, and the
 * others drop theirs.
 *
 * A waiter has one owner at a time, on any loop. It collects its result on the stream's loop (task.c), and
 * the API loop sends the reply and frees it. */
#ifndef JETSTREAM_NODE_WAITER_H
#define JETSTREAM_NODE_WAITER_H

#include "jetstream/node/core/node_state.h"
#include "jetstream/node/core/saved_consumer.h"

struct hosted_consumer;

/* A request that waits for a consumer's count of pending messages. The caller owns it and sets `fn`. */
struct consumer_waiter {
    struct consumer_waiter *next;
    /* Identifies the waiter's wait for the stream's read index, or is 0 if it has no such wait. */
    uint64_t number;
    bool moved; /* the consumer has closed on this server, but was not deleted */
    /* The callback. Its consumer is NULL if the consumer has closed. */
    void (*fn)(struct consumer_waiter *, struct hosted_consumer *);
};

enum leader_verdict {
    LEADER_CONFIRMED, /* No other leader had been elected when the wait began. */
    LEADER_UNCONFIRMED,
    LEADER_CLOSED, /* the group is being closed; the callback must not use it */
};

/* A wait for the confirmation that this server still leads. It is embedded in the caller's request, which
 * must live until `fn` is called. */
struct leader_waiter {
    struct leader_waiter *next;
    void (*fn)(struct leader_waiter *, enum leader_verdict);
};

/* Clients that wait (waiter.h), oldest first; zeroed at first. */
struct js_waiters {
    struct js_waiter *first, *last;
    size_t count;
};

struct js_task_extras {
    /* The restore whose files a JS_STREAM_CREATE opens, or NULL. The result goes to js_restore_opened. */
    struct js_restore *restore;
    struct found_consumer *consumers; /* The consumers of that restore. */
    /* For a JS_STREAM_SNAPSHOT: the consumers that other servers may lead. */
    struct js_saved_consumer *saved;
    bool lingers; /* this server is removed from the group, and replies only if it still leads */
};

struct js_waiter {
    struct net_task post;   /* Runs the task on the stream's loop. Must be the first member. */
    struct js_event result; /* The event that returns the waiter to the API loop. */
    struct js_node *node;
    struct js_task *task;
    struct js_task_extras with;
    /* The number of the stream's consumers on all servers, or 0 if the stream counts its own. */
    uint64_t consumer_count;
    bool copied;
    /* The meta log index of a copied waiter's change, once its goal is reached. */
    uint64_t meta_index;
    struct hosted_stream *stream; /* NULL until the waiter is posted to a stream. */
    struct js_shard *shard;

    /* The result; see struct js_task_result. */
    struct js_failure failure;
    bool failed, elsewhere, stale, known;
    struct codec_out state, mirror, sources, object, cluster;
    uint64_t count;

    struct {
        uint64_t count, index;
        int64_t until;
    } erase; /* The reply awaits `count` local erases, and followers' reports of `index` up to `until`. */
    struct consumer_waiter counted;
    struct leader_waiter checked;
    /* The waiter is in stream_control.running while its task runs. A struct js_waiters uses only `next`. */
    struct js_waiter *next, **link;
};

/* Returns a waiter that borrows the task. */
struct js_waiter *js_waiter_new(struct js_node *, struct js_task *);
/* Returns a waiter with its own copy of the request's kind, names and reply information. */
struct js_waiter *js_waiter_copy(struct js_node *, const struct js_task *request);
/* Frees a waiter, which may be NULL, without a reply. A local task stays with the API. */
void js_waiter_free(struct js_waiter *);

/* Reports JS_EVENT_RESULT, whose handler sends the reply and frees the waiter. */
void js_waiter_return(struct js_waiter *);
/* Returns the result, which points into the waiter. */
struct js_task_result js_waiter_result(const struct js_waiter *);
/* Sets the result to the failure, or to success if that is NULL. */
void js_waiter_set_result(struct js_waiter *, const struct js_failure *);

/* Appends the waiter and takes ownership. A queue of 4,096 drops its oldest waiter if that is copied; the API
 * bounds the local ones. */
void js_waiters_add(struct js_waiters *, struct js_waiter *);
/* Removes and returns the oldest waiter of a queue that has one. */
struct js_waiter *js_waiters_take(struct js_waiters *);
/* Empties the queue. The clients get no reply from this server. */
void js_waiters_drop(struct js_waiters *);

#endif
