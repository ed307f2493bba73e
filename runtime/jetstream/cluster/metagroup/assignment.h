/* assignment.h: which servers run a stream or a consumer, as the entries of the meta group say it.
 *
 * An entry is one byte, what it is (enum meta_op), and a JSON document that ends in a line feed; the bytes
 * are those of the Go server (docs/spec/jetstream-cluster.md 2, 3). An assignment is read from such an entry,
 * and from nothing else: a leader reads what it has written, so that all servers have the same.
 *
 * A configuration that this server can not honour (it has members that nobody here knows, or asks for a
 * higher API level) is no error: the assignment is kept, says why in `unsupported`, and is written on as it
 * came.
 *
 * An assignment owns what it points to, and does not change once it is in a table. Pure functions, any
 * thread. */
#ifndef JETSTREAM_CLUSTER_ASSIGNMENT_H
#define JETSTREAM_CLUSTER_ASSIGNMENT_H

#include "delivery/client_info.h"
#include "jetstream/config/consumer_config.h"

enum meta_op {
    META_ASSIGN_STREAM = 0,
    META_ASSIGN_CONSUMER = 1,
    META_REMOVE_STREAM = 2,
    META_REMOVE_CONSUMER = 3,
    META_ASSIGN_CONSUMER_PACKED = 9, /* the document as an S2 stream: of consumers that bring their state */
    META_UPDATE_STREAM = 11,
};

/* Of a packed entry, unpacked. */
#define META_ENTRY_MAX ((size_t)64 << 20)

/* What a group can go back to while it is on its way. */
struct group_origin {
    struct codec_json_strings peers;
    slice cluster;
    int64_t replicas;
    struct stream_placement placement;
    enum stream_retention retention;
    bool has_placement;
    bool has_retention; /* it changes; until the end the stream acts as with `limits` */
};

/* Where a group is going. */
struct group_desired {
    struct js_time created;
    slice id;                        /* another one at each step */
    uint64_t term;                   /* of the group's leader who drives it */
    struct codec_json_strings peers; /* with scale_down: to choose from */
    slice cluster;
    slice preferred;
    bool scale_down;
    bool move;
    bool cancel_move;
    bool has_origin;
    struct codec_json_strings removed; /* by an operator */
    struct codec_json_strings members; /* that have the data */
    struct group_origin origin;
};

/* The servers of a stream or a consumer, by the eight characters of their ids. */
struct asset_group {
    slice name; /* of its raft group */
    struct codec_json_strings peers;
    enum store_kind store;
    slice cluster;
    slice preferred;                    /* leads first */
    bool scale_up;                      /* a mark of older servers */
    bool has_desired;                   /* else it is where it should be */
    struct codec_json_strings excluded; /* an operator wants nothing there */
    struct group_desired desired;
};

struct stream_assignment {
    void *memory;
    unsigned sharers;          /* beside the first who has it */
    struct client_info client; /* who asked; never with jwt and issuer_key */
    struct js_time created;
    slice stream; /* the configuration as it came */
    struct asset_group group;
    slice sync;          /* subject for catch ups */
    slice subject;       /* of the request */
    slice reply;         /* where its answer goes */
    slice restore_state; /* JSON; empty: no restore */
    slice consumers;     /* of a snapshot: JSON */
    bool has_client;
    bool has_group;
    bool recovered; /* the engine's: known before the server was started, or from a snapshot: nobody waits for
                       an answer, and nobody is preferred any more */
    /* The engine's: this server may have been in the group before it started, with a disk that it has lost.
     */
    bool predates_start;
    struct stream_config config;
    char *unsupported; /* NULL: it can run here */
};

struct consumer_assignment {
    void *memory;
    unsigned sharers;
    struct client_info client;
    struct js_time created;
    slice name;
    slice stream_name;
    slice consumer; /* the configuration as it came */
    struct asset_group group;
    slice subject;
    slice reply;
    slice state; /* JSON: what a restored consumer begins with */
    bool has_client;
    bool has_group;
    bool recovered, predates_start; /* as a stream's */
    struct consumer_config config;
    char *unsupported;
};

/* The account that it belongs to. */
static inline slice client_info_owner(const struct client_info *c)
{
    return c->service.len > 0 ? c->service : c->account;
}

/* Is that server one of them? */
bool asset_group_has(const struct asset_group *, slice peer);
bool asset_group_equal(const struct asset_group *, const struct asset_group *);

/* From the document of an entry. NULL: it is not one, or there is no memory; `why` says it. */
struct stream_assignment *stream_assignment_read(slice json, struct js_failure *why);
struct consumer_assignment *consumer_assignment_read(enum meta_op, slice body, struct js_failure *why);
/* It goes when all who have it have freed it; NULL is fine. */
void stream_assignment_free(struct stream_assignment *);
void consumer_assignment_free(struct consumer_assignment *);
/* The configuration to run it with: until a stream has arrived somewhere it keeps messages as with `limits`,
 * when its retention changes. A copy; false without memory. */
bool stream_assignment_config(const struct stream_assignment *, struct stream_config *to);
/* One more has it, on the same thread. NULL stays NULL. */
struct stream_assignment *stream_assignment_share(struct stream_assignment *);
struct consumer_assignment *consumer_assignment_share(struct consumer_assignment *);

/* A whole entry. Of the assignment only what has a place in the document counts; without `stream` or
 * `consumer` that is written from the `config`. `out` full (codec_out_ok): no memory. */
void stream_assignment_write(struct codec_out *, enum meta_op, const struct stream_assignment *);
void consumer_assignment_write(struct codec_out *, enum meta_op, const struct consumer_assignment *);

/* ---- the snapshot of the meta group: one S2 block of a JSON array; of no streams nothing at all ---- */

/* Elements of the array; a stream is followed by its consumers. */
struct meta_snapshot {
    struct codec_out json;
    struct codec_json_writer w;
};
void meta_snapshot_begin(struct meta_snapshot *);
void meta_snapshot_stream(struct meta_snapshot *, const struct stream_assignment *);
void meta_snapshot_consumer(struct meta_snapshot *, const struct consumer_assignment *);
void meta_snapshot_stream_end(struct meta_snapshot *);
/* *block is malloc'ed, NULL when it is empty. false without memory. Frees what `s` has. */
bool meta_snapshot_end(struct meta_snapshot *s, uint8_t **block, size_t *len);

/* What reads one: it owns the assignments from then on. false: stop. */
struct meta_snapshot_reader {
    void *ctx;
    bool (*stream)(void *ctx, struct stream_assignment *);
    bool (*consumer)(void *ctx, struct consumer_assignment *); /* of the last stream */
};
/* false: it is damaged, or something said stop; what was read until then stays read. */
bool meta_snapshot_read(slice block, const struct meta_snapshot_reader *, struct js_failure *why);

#endif
