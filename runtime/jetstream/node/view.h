/* view.h: JetStream as monitoring shows it.
 *
 * Accounts are known on one loop, the streams of each shard on its own: whoever wants all of them asks them
 * one after another. Nothing here changes anything. */
#ifndef JETSTREAM_VIEW_H
#define JETSTREAM_VIEW_H

#include "jetstream/node/node.h"
#include <midge/json.h>

struct hosted_stream;
struct raft_group;

struct js_view_name {
    slice account, stream, consumer;
};

struct js_account_view {
    slice name;
    slice tag;                       /* what it is called by people: with an operator not the same */
    uint64_t memory, storage;        /* bytes in use */
    int64_t max_memory, max_storage; /* bytes; -1: no limit */
    uint64_t reserved_memory, reserved_storage; /* bytes that streams have set apart */
    uint64_t requests, errors;                  /* of the API */
};

/* The loop that knows the accounts. */
struct net_loop *js_view_home(const struct js_node *);
/* [that loop] Each account that has JetStream. */
void js_view_accounts(const struct js_node *, void (*fn)(void *ctx, const struct js_account_view *),
                      void *ctx);

/* [that loop] Requests to the API that nobody has begun to answer. */
size_t js_view_waiting(struct js_node *);

/* [that loop] The first of these that is not there: an account with JetStream, its stream, that one's
 * consumer. Empty names are not asked for. */
enum js_view_missing { JS_VIEW_ALL_THERE, JS_VIEW_NO_ACCOUNT, JS_VIEW_NO_STREAM, JS_VIEW_NO_CONSUMER };
enum js_view_missing js_view_missing(const struct js_node *, slice account, slice stream, slice consumer);

/* [that loop] Each stream of the store directory that could not be taken up at the start, or is not yet. */
void js_view_lost(const struct js_node *, void (*fn)(void *ctx, slice account, slice stream), void *ctx);

/* [the loop of those streams] Each stream there, and each consumer (empty: it is the stream), that can not
 * stand in for the others of its group now, with the reason. A standalone server reports the streams that
 * cannot write. The reason is valid during the call of fn. */
void js_view_behind(const struct js_node *, const struct net_loop *,
                    void (*fn)(void *ctx, const struct js_view_name *, const char *why), void *ctx);

/* A walk over the streams of a loop, which may take many turns: each that is there from begin to end is seen
 * once. All of it on that loop. */
struct js_view_walk {
    struct hosted_stream *at; /* the next one; NULL: none */
    struct js_view_walk *next;
};
void js_view_begin(struct js_node *, struct net_loop *, struct js_view_walk *);
/* NULL: there are no more. Good for this turn. */
struct hosted_stream *js_view_next(struct js_view_walk *);
void js_view_end(struct js_node *, struct net_loop *, struct js_view_walk *);
/* For hosted_stream.c: this one leaves its shard. */
void js_view_pass(struct js_view_walk *walks, const struct hosted_stream *);

struct js_stream_view {
    slice account, name; /* good for this turn */
    uint64_t messages, bytes, consumers;
    bool leads; /* also: it is alone */
    uint64_t consumers_led;
};
void js_view_stream(struct hosted_stream *, struct js_stream_view *);

/* What its document has. */
enum js_view_parts {
    JS_VIEW_CONFIG = 1,
    JS_VIEW_CONSUMERS = 2,
    JS_VIEW_DIRECT = 4, /* the consumers of mirrors and sources, too */
    JS_VIEW_RAFT = 8,   /* the names of its groups */
};
/* Each raft group of the stream and its consumers here, by name. */
void js_view_groups(const struct hosted_stream *,
                    void (*fn)(void *ctx, slice name, const struct raft_group *), void *ctx);
/* The stream as an object. */
void js_view_write(struct hosted_stream *, struct codec_json_writer *, int parts);

/* The folder of the streams; what streams may take in all, in bytes. */
const char *js_view_dir(const struct js_node *);
int64_t js_view_max(const struct js_node *, bool memory);
const struct js_node_options *js_view_options(const struct js_node *);
/* NULL: it is alone. */
struct js_cluster *js_node_cluster(const struct js_node *);

#endif
