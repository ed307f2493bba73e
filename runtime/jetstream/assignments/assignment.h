/* assignment.h: the entries and snapshots of the meta group, which assign streams and consumers to
 * servers.
 *
 * An entry is an operation byte (enum meta_op) and a JSON document that ends in a line feed, in the Go
 * server's format (docs/spec/jetstream-cluster.md 2 and 3). Assignments in a table are always parsed from
 * entries, also on the leader, so that all servers hold the same.
 *
 * A configuration with unknown fields or a higher API level is not an error. The assignment keeps the
 * original JSON, and `unsupported` says why this server cannot run it.
 *
 * A parsed assignment owns its memory, is reference counted, and does not change once it is in a table.
 * The count is not atomic, so one thread must own all references. The other functions may be called on any
 * thread.
 *
 * Tests: test_assignment */
#ifndef JETSTREAM_CLUSTER_ASSIGNMENT_H
#define JETSTREAM_CLUSTER_ASSIGNMENT_H

#include "delivery/client_info.h"
#include "jetstream/config/consumer_config.h"

enum meta_op {
    META_ASSIGN_STREAM = 0,
    META_ASSIGN_CONSUMER = 1,
    META_REMOVE_STREAM = 2,
    META_REMOVE_CONSUMER = 3,
    META_ASSIGN_CONSUMER_COMPRESSED = 9, /* compressed as an S2 stream, for a consumer with its state */
    META_UPDATE_STREAM = 11,
};

/* The limits of an entry's JSON before its compression, in bytes. The lower limit applies while a member
 * is a Go server. */
#define META_ENTRY_MAX       ((size_t)256 << 20)
#define META_ENTRY_OLDER_MAX ((size_t)64 << 20)

/* The state of a group before its reconfiguration, to which a cancellation returns. */
struct group_origin {
    struct codec_json_strings peers;
    slice cluster;
    int64_t replicas;
    struct stream_placement placement;
    enum stream_retention retention;
    bool has_placement;
    bool has_retention; /* the retention is changing; until the end the stream acts as with `limits` */
};

/* The target of a group that is being reconfigured: scaled, moved or repaired. */
struct group_desired {
    struct js_time created;
    slice id;                        /* changes with each step */
    uint64_t term;                   /* the term of the group's leader that drives the change */
    struct codec_json_strings peers; /* with `scale_down`, the candidates to keep */
    slice cluster;
    slice preferred;
    bool scale_down;
    bool move;
    bool cancel_move;
    bool has_origin;
    struct codec_json_strings removed; /* servers that an operator has removed */
    struct codec_json_strings members; /* servers that have the data */
    struct group_origin origin;
};

/* The servers of a stream or consumer, each named by its eight-character id. */
struct asset_group {
    slice name; /* the name of its Raft group */
    struct codec_json_strings peers;
    enum store_kind store;
    slice cluster;
    slice preferred;                    /* the first leader */
    bool scale_up;                      /* how older servers mark a group that is growing */
    bool has_desired;                   /* a reconfiguration is running, and `desired` is valid */
    struct codec_json_strings excluded; /* servers that an operator has excluded */
    struct group_desired desired;
    /* Set when a file stream has changed its servers or its volume, so that a server without its data knows
     * that it is not new. It is "*" for several replicas. For one it is that server's ID, to which the server
     * has its volume's ID appended. Go servers and midge up to 0.3.0 drop it. */
    slice holder;
};
#define GROUP_HOLDER_LEN 16 /* The length of `holder` with both the server's and the volume's ID. */

struct stream_assignment {
    void *memory;
    unsigned extra_refs;       /* the number of references, minus one */
    struct client_info client; /* the requester, without `jwt` and `issuer_key` */
    struct js_time created;
    slice stream; /* the configuration's original JSON */
    struct asset_group group;
    slice sync;             /* the subject for catch-up requests */
    slice subject;          /* the subject of the API request */
    slice reply;            /* its reply subject */
    slice restore_state;    /* JSON; empty unless a backup is being restored */
    slice consumers;        /* in a snapshot, the JSON array of its consumers */
    bool had_restore_state; /* A snapshot of the meta group stores this flag instead of `restore_state`. */
    bool has_client;
    bool has_group;
    /* Set by the meta engine if the assignment was replayed at startup or came from a snapshot. No client
     * waits for a reply then, and `preferred` no longer applies. */
    bool recovered;
    /* Set by the meta engine if this server may have been in the group before it started, with a disk that
     * it has lost. */
    bool predates_start;
    struct stream_config config;
    char *unsupported; /* why it cannot run on this server, or NULL */
};

struct consumer_assignment {
    void *memory;
    unsigned extra_refs;
    struct client_info client;
    struct js_time created;
    slice name;
    slice stream_name;
    slice consumer; /* the configuration's original JSON */
    struct asset_group group;
    slice subject;
    slice reply;
    slice state; /* the initial state of a restored consumer, as JSON */
    bool has_client;
    bool has_group;
    bool recovered, predates_start; /* as in struct stream_assignment */
    struct consumer_config config;
    char *unsupported;
};

/* Returns the name of the account that owns what this client creates. */
static inline slice client_info_owner(const struct client_info *c)
{
    return c->service.len > 0 ? c->service : c->account;
}

/* Returns true if the server is one of the group's current `peers`. */
bool asset_group_has(const struct asset_group *, slice peer);
/* Returns true if both groups have the same JSON. Returns false on allocation failure. */
bool asset_group_equal(const struct asset_group *, const struct asset_group *);

/* Parse the body of an entry. Both return an assignment with one reference, or NULL with `why` set if the
 * body is invalid or an allocation fails. */
struct stream_assignment *stream_assignment_read(slice json, struct js_failure *why);
struct consumer_assignment *consumer_assignment_read(enum meta_op, slice body, struct js_failure *why);
/* Drop a reference, and free the assignment with the last one. Both accept NULL. */
void stream_assignment_free(struct stream_assignment *);
void consumer_assignment_free(struct consumer_assignment *);
/* Copies the configuration with which the stream is to run; the caller frees it. While a reconfiguration
 * changes the retention, the copy has limits retention. Returns false on allocation failure. */
bool stream_assignment_config(const struct stream_assignment *, struct stream_config *to);
/* Add a reference and return the argument, which may be NULL. */
struct stream_assignment *stream_assignment_ref(struct stream_assignment *);
struct consumer_assignment *consumer_assignment_ref(struct consumer_assignment *);

/* Append a whole entry. If `stream` or `consumer` is empty, they write the JSON from `config`. The caller
 * checks codec_out_ok for allocation failure. The second returns the size of the JSON that it has
 * compressed, or 0. */
void stream_assignment_write(struct codec_out *, enum meta_op, const struct stream_assignment *);
size_t consumer_assignment_write(struct codec_out *, enum meta_op, const struct consumer_assignment *);

/* ---- snapshots: one S2 block of a JSON array, or no bytes if there is no stream ---- */

/* A snapshot being written. Call meta_snapshot_begin. For each stream call meta_snapshot_stream, then
 * meta_snapshot_consumer for each of its consumers, then meta_snapshot_stream_end. Finish with
 * meta_snapshot_end. */
struct meta_snapshot {
    struct codec_out json;
    struct codec_json_writer w;
};
void meta_snapshot_begin(struct meta_snapshot *);
void meta_snapshot_stream(struct meta_snapshot *, const struct stream_assignment *);
void meta_snapshot_consumer(struct meta_snapshot *, const struct consumer_assignment *);
void meta_snapshot_stream_end(struct meta_snapshot *);
/* Compresses the snapshot into *block and frees the writer's memory. The caller frees *block, which is
 * NULL for an empty snapshot. Returns false on allocation failure, and if meta_snapshot_read would refuse its
 * size. */
bool meta_snapshot_end(struct meta_snapshot *s, uint8_t **block, size_t *len);

/* The callbacks of meta_snapshot_read. Each takes ownership of the assignment, and returns false to stop. */
struct meta_snapshot_reader {
    void *ctx;
    bool (*stream)(void *ctx, struct stream_assignment *);
    bool (*consumer)(void *ctx, struct consumer_assignment *); /* belongs to the last stream */
};
/* Parses a snapshot. Returns false if it is damaged, with `why` set, or if a callback stopped it. The
 * callbacks keep what they have received. */
bool meta_snapshot_read(slice block, const struct meta_snapshot_reader *, struct js_failure *why);

/* Returns the initial state that makes a consumer wait for a reset after it has lost all its replicas.
 * Returns an empty slice if the consumer may simply start over, such as when its messages are lost too. */
slice consumer_assignment_state_after_loss(const struct consumer_assignment *, const struct stream_config *);

#endif
