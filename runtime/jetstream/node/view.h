/* view.h: read-only access to JetStream for monitoring.
 *
 * The API loop knows the accounts, and each shard knows its own streams. A caller that wants all of them
 * visits the loops one after another. Slices and stream pointers are valid until the end of the turn. */
#ifndef JETSTREAM_NODE_VIEW_H
#define JETSTREAM_NODE_VIEW_H

#include "jetstream/raft_groups/manager.h"
#include "jetstream/node/node.h"
#include "raft/raft.h"

#include <midge/json.h>

struct hosted_stream;
struct raft_group;

struct js_view_name {
    slice account, stream, consumer;
};

struct js_account_view {
    slice name;
    slice tag;                       /* the display name; in operator mode it differs from `name` */
    uint64_t memory, storage;        /* bytes in use */
    int64_t max_memory, max_storage; /* bytes; -1: no limit */
    uint64_t reserved_memory, reserved_storage; /* bytes that streams have reserved with max_bytes */
    uint64_t requests, errors;                  /* The numbers of API requests and API errors. */
};

/* [any] Returns the API loop. */
struct net_loop *js_view_api_loop(const struct js_node *);
/* [API loop] Calls `fn` for each account that has JetStream. */
void js_view_accounts(const struct js_node *, void (*fn)(void *ctx, const struct js_account_view *),
                      void *ctx);
/* [any] Returns a nonzero hash of the name of the account's stream that captures the subject and sends
 * PubAcks, or 0 if there is none. *is_certain says whether all the account's streams are known. */
uint32_t js_view_find_capturing_stream(const struct js_node *, slice account, slice subject,
                                       bool *is_certain);
/* [API loop] Returns the number of requests in the API queues of the accounts. */
size_t js_view_queued_requests(struct js_node *);

enum js_view_missing { JS_VIEW_ALL_THERE, JS_VIEW_NO_ACCOUNT, JS_VIEW_NO_STREAM, JS_VIEW_NO_CONSUMER };
/* [API loop] Returns which of the account, the stream and the consumer is the first that this server lacks.
 * An empty name ends the check. */
enum js_view_missing js_view_missing(const struct js_node *, slice account, slice stream, slice consumer);

/* [API loop] Returns NULL on a standalone server, and on a member of the meta group that is current and
 * counts toward its quorum. Otherwise returns an error for the health check, which may lie in `text`. */
const char *js_view_member_error(const struct js_node *, char text[JS_HEALTH_TEXT]);
/* `why` is NULL, or the reason why the stream does not run. It is valid during the call. */
typedef void (*js_view_absent_fn)(void *ctx, slice account, slice stream, const char *why);
/* [API loop] Calls `fn` for each stream that is assigned to this server and does not run. It also reports the
 * streams of js_view_unserved that belong to a standalone server, or that a member still has to offer to its
 * cluster. An account that the server lacks is reported once, with an empty stream name. A stream that waits
 * for another volume is passed to `elsewhere` instead, also if it is assigned to another server. */
void js_view_absent(const struct js_node *, js_view_absent_fn fn, js_view_absent_fn elsewhere, void *ctx);
/* [API loop] Calls `fn` for each stream on the disk whose account is missing or has no JetStream. */
void js_view_unserved(const struct js_node *, js_view_absent_fn fn, void *ctx);
/* [API loop] Returns whether streams of the store directory are still being read or opened. */
bool js_view_is_recovering(const struct js_node *);
struct js_failed_stream; /* api.h */
/* [API loop] Calls `fn` for each stream in the store directory whose recovery has failed or not finished. The
 * name "*" stands for the streams of a directory that could not be listed. */
void js_view_unrecovered(const struct js_node *,
                         void (*fn)(void *ctx, slice account, struct js_failed_stream), void *ctx);
/* [API loop] Returns NULL, or a text for the health check while the cluster has yet to decide on streams that
 * this server brings along. */
const char *js_view_adoption(const struct js_node *);
/* [any] Returns an error if the store directory was gone at the last check, and otherwise NULL. */
const char *js_view_volume_error(const struct js_node *);

/* An iteration over the open streams of one worker, which may span many turns. It visits once each stream
 * that exists throughout. The caller owns the struct, which must stay in place until js_view_end. All
 * functions on a walk and on its streams run on that worker. */
struct js_view_walk {
    struct hosted_stream *at; /* the next stream; NULL: none */
    struct js_view_walk *next;
};
void js_view_begin(struct js_node *, struct net_loop *, struct js_view_walk *);
/* Returns the next stream, or NULL at the end. */
struct hosted_stream *js_view_next(struct js_view_walk *);
void js_view_end(struct js_node *, struct net_loop *, struct js_view_walk *);

struct js_stream_view {
    slice account, name;
    uint64_t messages, bytes, consumers;
    bool leads; /* this server leads the stream, or has its only replica */
    uint64_t consumers_led;
    const struct stream *engine;
};
/* Fills in the totals of a stream that js_view_next returned. */
void js_view_stream(struct hosted_stream *, struct js_stream_view *);

/* The optional parts of a stream's JSON object. */
enum js_view_parts {
    JS_VIEW_CONFIG = 1,
    JS_VIEW_CONSUMERS = 2,
    JS_VIEW_DIRECT = 4, /* the consumers that feed mirrors and sources */
    JS_VIEW_RAFT = 8,   /* The names of the Raft groups of the stream and its consumers. */
};
/* Calls `fn` for the Raft group of the stream, and for those of its consumers on this server. */
void js_view_groups(const struct hosted_stream *,
                    void (*fn)(void *ctx, slice name, const struct raft_group *), void *ctx);
/* Writes the members of the stream's object in /jsz, which the caller has opened. `parts` is a set of enum
 * js_view_parts. */
void js_view_write(struct hosted_stream *, struct codec_json_writer *, int parts);

struct js_set_aside_totals {
    uint64_t items, bytes;
};
/* [any] Returns how much is set aside in the store (set_aside.h). */
struct js_set_aside_totals js_view_set_aside(const struct js_node *);

/* [any] Returns how many messages the queues of MQTT sessions have dropped here since the start. */
uint64_t js_view_mqtt_dropped(const struct js_node *);

/* [any] Returns the directory that holds the accounts' streams. */
const char *js_view_dir(const struct js_node *);
/* [any] Returns the server's current limit for memory or file storage in bytes, or -1 for none. */
int64_t js_view_max(const struct js_node *, bool memory);
/* [any] Returns the options as they were at the start. */
const struct js_node_options *js_view_options(const struct js_node *);
/* [any] Returns the node's Raft groups, or NULL on a standalone server. */
struct js_cluster *js_node_cluster(const struct js_node *);

/* ==== view.c: what the meta group has assigned to whom, for monitoring.
 *
 * Every member of the meta group has the whole table, so it can list streams and consumers whose servers are
 * all down. Call these functions on js_view_api_loop, and not after that loop has begun to stop. They change
 * nothing, and find nothing on a standalone server. */

/* Valid until the end of the turn. */
struct js_assignment_view {
    struct js_view_name name;        /* the consumer is empty for a stream */
    slice config;                    /* JSON */
    struct codec_json_strings peers; /* Raft IDs, eight characters each */
    int64_t created;                 /* ns of Unix time */
    const char *stopped;             /* why this server cannot run it, or NULL */
    bool is_ephemeral;               /* a consumer without a durable name, and with one replica */
};

/* A position in the table; zero is the start. It may be kept across turns. If the table changes meanwhile,
 * the walk may skip or repeat as many entries as were removed or added. */
struct js_assignment_cursor {
    size_t account, stream, entry;
};

/* Reads the next stream or consumer and advances. Returns false at the end. */
bool js_view_next_assignment(const struct js_node *, struct js_assignment_cursor *,
                             struct js_assignment_view *);

/* Stores the IDs of at most `room` members of the meta group. Returns how many it stored. */
size_t js_view_meta_members(const struct js_node *, raft_id *ids, size_t room);

#endif
