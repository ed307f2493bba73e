/* jsz.h: JetStream; for jsz.c, jsz_gather.c and jsz_write.c.
 *
 * The loop that knows the accounts says which there are; then every loop walks over its streams in pieces,
 * adds up their numbers, and writes the documents of those that are asked for. Last, all is put together. */
#ifndef SERVER_MONITOR_JSZ_H
#define SERVER_MONITOR_JSZ_H

#include "jetstream/node/view.h"
#include "server/monitor/ask.h"

struct jsz_options {
    bool accounts, streams, consumers, direct, config, leader_only, raft, stream_leader_only;
    int64_t offset, limit;
    slice account;
};

/* The sums that varz shows, too. */
struct jsz_stats {
    uint64_t memory, storage, reserved_memory, reserved_storage, accounts, requests, errors;
    uint64_t ha_assets; /* raft groups of this server */
    struct text *meta;  /* in a cluster: the object of the meta group; else NULL */
};

struct jsz_stream {
    struct jsz_stream *next;
    slice account, name;
    struct text document; /* as a member of the answer */
    uint8_t bytes[];      /* account, name */
};

struct jsz {
    struct ask *ask;
    struct js_node *node;
    struct jsz_options options;
    int64_t now; /* ns of Unix time */
    struct jsz_stats stats;
    struct js_account_view *accounts; /* by name; the names lie in `arena` */
    size_t account_count, account_room;
    struct arena *arena;
    size_t first, shown; /* the page of accounts */
    bool refused;        /* only the leader was asked, and that is another server */
    uint64_t streams, consumers, messages, bytes, streams_led, consumers_led;
    struct jsz_stream *documents;
};

/* NULL: out of memory, and the question has ended with that. */
struct jsz *jsz_new(struct ask *a, const struct jsz_options *which);
/* [ask->home] Gather what the options ask for, then call `done` on some loop. */
void jsz_gather(struct jsz *z, void (*done)(struct jsz *z, struct net_loop *here));
/* Is the account on the page, with its streams? */
bool jsz_shows(const struct jsz *z, slice account);
/* [any] */
void jsz_write(struct jsz *z);
void jsz_free(struct jsz *z);

/* Sum up the accounts on the loop that knows them, then call `done` on a->home. While that loop is stalled,
 * `done` gets the previous sums, without the meta group. */
void jsz_sum(struct ask *a, void (*done)(struct ask *a, const struct jsz_stats *stats));

/* Parts that varz has, too: `config`, the members of `stats`, the meta group, `limits`. */
void jsz_put_config(struct codec_json_writer *w, const struct js_node *node, const struct options *o);
void jsz_put_stats(struct codec_json_writer *w, const struct jsz_stats *s, int level);
void jsz_put_meta(struct codec_json_writer *w, const char *key, const struct jsz_stats *s);
void jsz_put_limits(struct codec_json_writer *w, const struct options *o);

#endif
