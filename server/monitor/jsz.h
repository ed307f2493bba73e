/* jsz.h: the view of JetStream, /jsz, and the parts of it that other views use. Private to this directory.
 *
 * JetStream's API loop lists the accounts. Then every shard walks its streams in steps, adds up their
 * statistics, and writes the JSON of the requested ones. Finally these are joined into the response. A struct
 * jsz belongs to the thread that holds its request. */
#ifndef SERVER_MONITOR_JSZ_H
#define SERVER_MONITOR_JSZ_H

#include "jetstream/node/view.h"
#include "server/monitor/view_request.h"

struct jsz_options {
    bool accounts, streams, consumers, direct, config, leader_only, raft, stream_leader_only;
    bool dead_letters; /* Report each stream's dead letters by consumer. */
    int64_t offset, limit;
    slice account;
};

/* The totals, which /varz shows too. */
struct jsz_stats {
    uint64_t memory, storage, reserved_memory, reserved_storage, accounts, requests, errors;
    uint64_t ha_assets; /* this server's Raft groups */
    /* How far this server's wall clock is ahead of the median of the online servers, in ns. */
    int64_t clock_ahead;
    struct text *meta; /* the JSON object of the meta group; NULL outside a cluster */
};

struct jsz_stream {
    struct jsz_stream *next;
    slice account, name;
    struct text document; /* its JSON, indented for its place in the response */
    uint8_t bytes[];      /* The storage for the bytes of `account` and `name`. */
};

struct jsz {
    /* The monitoring request to reply to. */
    struct view_request *ask;
    struct js_node *node;
    struct jsz_options options;
    int64_t now; /* ns of Unix time */
    struct jsz_stats stats;
    struct js_account_view *accounts; /* The accounts, sorted by name. The names are allocated in `arena`. */
    size_t account_count, account_room;
    struct arena *arena;
    /* The index of the first account on the requested page, and the number of accounts on that page. */
    size_t first, shown;
    bool refused; /* leader_only is set, and this server is not the meta leader */
    uint64_t streams, consumers, messages, bytes, streams_led, consumers_led;
    struct jsz_stream *documents;
    struct dead_letter_subjects *dead_letters; /* NULL unless the options ask for them */
    /* If this is set, each loop calls it for each of its streams. `loop` is that loop's index. */
    void (*visit)(void *ctx, unsigned loop, struct hosted_stream *);
    /* If this is set, the API loop calls it before the first call of `visit`. */
    void (*prepare_visits)(void *ctx);
    void *visit_ctx;
    /* The number of streams that the account `options.account` has on disk, if that account has no
     * JetStream. */
    uint64_t unserved;
};

/* Creates the state for a request, with a copy of the options. */
struct jsz *jsz_new(struct view_request *a, const struct jsz_options *which);
/* [the request's home loop] Collects what the options select, and then calls `done` on some loop. The server
 * must have JetStream. */
void jsz_gather(struct jsz *z, void (*done)(struct jsz *z, struct net_loop *here));
/* Returns whether the account is on the requested page. */
bool jsz_shows(const struct jsz *z, slice account);
/* [any] Writes the response to the request's JSON. */
void jsz_write(struct jsz *z);
/* Frees the state, but does not end the request. */
void jsz_free(struct jsz *z);

/* [a->home] Sums the accounts' usage on the API loop, and then calls `done` on a->home. `stats` is valid
 * during that call, and is NULL without JetStream. While the API loop is stalled, `stats` has the previous
 * totals and no data about the meta group. */
void jsz_sum(struct view_request *a, void (*done)(struct view_request *a, const struct jsz_stats *stats));

/* These write the parts that /varz has too: the member `config`, the members of `stats`, the meta group under
 * `key` if there is one, and the member `limits`. */
void jsz_put_config(struct codec_json_writer *w, const struct js_node *node, const struct options *o);
void jsz_put_stats(struct codec_json_writer *w, const struct jsz_stats *s, int level);
void jsz_put_meta(struct codec_json_writer *w, const char *key, const struct jsz_stats *s);
void jsz_put_limits(struct codec_json_writer *w, const struct options *o);

#endif
