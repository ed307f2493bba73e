/* meta_lead.h: the decisions of the meta leader: where new streams and consumers run, and how existing
 * ones are scaled, moved and repaired.
 *
 *     request --> decision --> proposed entry --committed--> table of every server (meta_engine.h)
 *
 * The leader decides on a private copy of the table that already includes its proposals, so that requests
 * need not wait for each other. The owner creates the engine when this server is elected, and frees it
 * when the server loses leadership. Callers validate the configuration and the account's limits first
 * (jetstream/catalog).
 *
 * Each decision returns true after proposing its entries, or false with the failure filled in. A refused
 * request proposes nothing, but a decision that needs several entries may fail after the first. The server
 * that carries out an assignment replies to the client.
 *
 * The engine has no I/O, and belongs to the meta group's thread.
 *
 * Tests: test_meta_lead, test_meta_bounds */
#ifndef JETSTREAM_CLUSTER_META_LEAD_H
#define JETSTREAM_CLUSTER_META_LEAD_H

#include "jetstream/assignments/meta_engine.h"
#include "jetstream/assignments/placement.h"

struct meta_lead;

struct meta_lead_options {
    const struct meta_engine *table; /* must include all entries committed before the election */
    void *ctx;
    /* Fills in the meta group's current members and the placement settings. The engine then computes each
     * member's load in place. The members must stay valid until the engine returns. */
    void (*look)(void *ctx, struct placement_state *);
    /* Optional. Returns about how many bytes a replica of the stream with this js_stream_key holds, or 0. */
    uint64_t (*bytes_of)(void *ctx, uint64_t stream);
    /* Proposes an entry, or returns false on allocation failure. If Raft later refuses an entry, the
     * private table is wrong, and the owner must free the engine. */
    bool (*propose)(void *ctx, slice entry);
    /* Optional. Called when a proposal could not be applied to the private table. The table is then wrong, so
     * this server must give up leadership. */
    void (*failed)(void *ctx);
    struct meta_sink follow; /* receives the changes of the private table; may be zeroed */
};

/* Creates the engine with a private copy of the options' table of assignments. */
struct meta_lead *meta_lead_new(const struct meta_lead_options *);
/* Frees the engine, which may be NULL. */
void meta_lead_free(struct meta_lead *);

/* Returns the private table, which includes the proposals. */
const struct meta_engine *meta_lead_table(const struct meta_lead *);

/* The API request that caused a decision. The assignment records it for the reply. */
struct meta_request {
    const struct client_info *client; /* its account owns the stream */
    slice subject, reply;
    int64_t now; /* ns of the Unix epoch */
    slice home;  /* a cluster to try before the client's, or empty */
    /* The caller can retry when new storage reports arrive. If a cluster looks full and its reports may be
     * outdated, the placement then fails instead of trying another cluster. */
    bool may_wait;
};

/* ---- streams ---- */

/* Places and assigns a new stream. If the stream exists, it repeats the assignment so that this request
 * also gets a reply. `restore` is the JSON state of a backup that will be restored, or empty. `bytes_of` must
 * know its size. */
bool meta_lead_create_stream(struct meta_lead *, const struct meta_request *, const struct stream_config *,
                             slice restore, struct js_failure *);
/* Assigns a new configuration. A change of the replicas, placement or retention may start a
 * reconfiguration. */
bool meta_lead_update_stream(struct meta_lead *, const struct meta_request *, const struct stream_config *,
                             struct js_failure *);
/* Removes the stream's assignment, or fails with JS_ERR_STREAM_NOT_FOUND. */
bool meta_lead_delete_stream(struct meta_lead *, const struct meta_request *, slice stream,
                             struct js_failure *);

/* ---- consumers ---- */

/* Places and assigns a new consumer, or assigns a new configuration to an existing one. */
bool meta_lead_put_consumer(struct meta_lead *, const struct meta_request *, slice stream, slice consumer,
                            const struct consumer_config *, struct js_failure *);
/* Removes the consumer's assignment, or fails if it or its stream does not exist. */
bool meta_lead_delete_consumer(struct meta_lead *, const struct meta_request *, slice stream, slice consumer,
                               struct js_failure *);

/* ---- operator requests and membership changes ---- */

/* Cancels the running reconfiguration by making its origin the target. The stream replies to the request. */
bool meta_lead_cancel_move(struct meta_lead *, const struct meta_request *, slice stream,
                           struct js_failure *);
/* A request to move a stream off a server, or off its first one if `server` is empty. The replacement must
 * also have `tags`, and may be in another cluster. */
struct meta_move {
    slice server, cluster, domain; /* names that identify the server; the last two may be empty */
    struct codec_json_strings tags;
};
/* Starts the move. The stream leaves the server once others have its data, and replies as to an update. */
bool meta_lead_move_stream(struct meta_lead *, const struct meta_request *, slice stream,
                           const struct meta_move *, struct js_failure *);
/* Replaces one server of a stream, or of a consumer if one is named. `peer` is the server's name or id.
 * With `wait`, the server stays until the others have the data. */
bool meta_lead_replace_peer(struct meta_lead *, const struct meta_request *, slice stream, slice consumer,
                            slice peer, bool wait, struct js_failure *);
/* Moves a server's streams and consumers to other servers that have room. `wait` is true if the server is
 * being drained. It is false if the server has left the meta group, and a file stream with no other replica
 * then stays assigned to that server. */
bool meta_lead_leave_server(struct meta_lead *, slice peer, bool wait, int64_t now, struct js_failure *);
/* Like meta_lead_leave_server without `wait`, but a stream with no other replica is recreated empty. */
bool meta_lead_abandon_server_data(struct meta_lead *, slice peer, int64_t now, struct js_failure *);
/* Returns whether the stream's only copies are on servers that have left the meta group. */
bool meta_lead_stream_awaits_removed_server(struct meta_lead *, const struct stream_assignment *);
/* Assigns a stream whose only copies are on removed servers to other servers, where it begins empty. */
bool meta_lead_recreate_stream_empty(struct meta_lead *, const struct stream_assignment *, int64_t now,
                                     struct js_failure *);
/* Checks what meta_lead_leave_server would do, without proposing anything. Fails with JS_ERR_PEER_REMAP and a
 * list of names if a stream or durable consumer would lose its only replica or, with `wait`, if a stream
 * would get no replacement. */
bool meta_lead_check_leave(struct meta_lead *, slice peer, bool wait, struct js_failure *);
/* [any server] Returns the servers to which an ephemeral consumer with one replica on `peer` can move, or the
 * one that it is moving to. Returns NULL for any other consumer. */
const struct codec_json_strings *meta_homes_of_ephemeral(const struct asset_stream *,
                                                         const struct asset_consumer *, slice peer);
/* Returns whether a consumer of the stream may stay on a server that stops. */
typedef bool meta_may_stay_fn(void *ctx, const struct asset_stream *, const struct consumer_assignment *);
/* Starts moving the next batch of single-replica ephemeral consumers off `peer`, with their state, to servers
 * that accept handovers. It skips those for which `may_stay` returns true; that function may be NULL. */
bool meta_lead_move_ephemerals(struct meta_lead *, slice peer, meta_may_stay_fn *may_stay, void *ctx,
                               int64_t now, struct js_failure *);
/* Adds servers to streams that have too few, and drops servers that are not in the meta group. Only
 * servers in `joined` are added, or any if it is NULL. Every new leader calls it first. */
bool meta_lead_repair(struct meta_lead *, const struct peer_set *joined, int64_t now, struct js_failure *);

/* ---- requests of other servers on $SYS.JSC.* (docs/spec/jetstream-cluster.md 7.3 and 10.3) ---- */

/* Advances a reconfiguration on a report from the group's leader (converge.h). It ignores invalid and
 * obsolete reports. Returns false if a proposal has failed. */
bool meta_lead_reconcile(struct meta_lead *, bool consumer, slice body, int64_t now, struct js_failure *);
/* Assigns a stream that a server had before it joined the cluster to that server, with one replica. The
 * caller has checked that its name and subjects are free. */
bool meta_lead_adopt_stream(struct meta_lead *, slice account, const struct stream_config *, int64_t created,
                            slice peer, struct js_failure *);
struct catalog_account;
/* Calls meta_lead_adopt_stream for a server's offer of a stream. It ignores the offer if it is invalid, if
 * `find` does not return its account, or if its name or subjects are taken in that account. The server sees
 * the outcome in the table. */
bool meta_lead_take_offer(struct meta_lead *, slice body,
                          struct catalog_account *(*find)(void *ctx, slice name), void *ctx,
                          struct js_failure *);
/* [any server] Appends the body of such an offer. After an allocation failure codec_out_ok is false. */
void meta_offer_write(struct codec_out *, slice account, slice stream, slice peer, int64_t created,
                      const struct stream_config *);
/* Handle CONSUMER.ASSIGNMENT.CREATE, for a consumer from a backup, and CONSUMER.ASSIGNMENT.DELETE, for an
 * inactive one. Both ignore invalid and obsolete requests. */
bool meta_lead_adopt_consumer(struct meta_lead *, slice body, struct js_failure *);
bool meta_lead_expire_consumer(struct meta_lead *, slice body, struct js_failure *);
/* [any server] Appends the body of such a request: a create, or with a NULL configuration a delete. `state`
 * is JSON, or empty. Only the names of the stream are used. After an allocation failure codec_out_ok is
 * false. Returns the size of the JSON, which it compresses if there is a state. */
size_t meta_consumer_request_write(struct codec_out *, const struct asset_stream *, slice name,
                                   int64_t created, const struct consumer_config *, slice state);
struct asset_name;
/* A server that cannot serve a consumer with one replica has stopped it, and sends its state on this subject
 * after $SYS.JSC. The Go server and earlier releases ignore that. */
#define META_MOVE_REQUEST "CONSUMER.ASSIGNMENT.MOVE"
/* Assigns the consumer, with that state, to another server of its stream. It ignores a request that is
 * invalid or obsolete, or if no other midge server can serve. */
bool meta_lead_move_consumer(struct meta_lead *, slice body, struct js_failure *);
/* [any server] Appends the body of such a request. `group` is the name in the consumer's assignment, and
 * `state` is JSON. After an allocation failure codec_out_ok is false. */
void meta_move_request_write(struct codec_out *, const struct asset_name *, slice group, slice state);
/* [any server] Returns whether all members can read an entry of `size` bytes, which has `json` bytes before
 * its compression. The failure names the size and the limit. */
bool meta_entry_fits(size_t size, size_t json, bool has_older_member, struct js_failure *);
/* Handles a server's report that it could not run an assignment, on STREAM.ASSIGNMENT.RESULT or
 * CONSUMER.ASSIGNMENT.RESULT. Passes the error for the client to `reply`. Proposes to delete the asset if its
 * restore has failed, or if it was created in the last five seconds and this was no update of a stream.
 * Ignores an invalid body. */
typedef void (*meta_reply_fn)(void *ctx, slice to, slice body);
void meta_lead_assignment_failed(struct meta_lead *, slice body, int64_t now, meta_reply_fn reply, void *ctx);
struct js_task;
/* [any server] Appends the body of such a report, for the task that has failed. After an update the asset
 * stays. */
void meta_failure_write(struct codec_out *, const struct js_task *, const struct js_failure *);
/* Works like meta_lead_adopt_consumer, but only if the stream has that creation time. */
bool meta_lead_adopt_consumer_of(struct meta_lead *, int64_t stream_created, slice body, struct js_failure *);
/* Gives a new cluster name to the streams and consumers whose servers all report it. Placement looks for
 * further servers under that name. */
bool meta_lead_rename_clusters(struct meta_lead *, struct js_failure *);
/* Proposes `holder` as the stream's asset_group.holder, if the server that it names has the stream's only
 * replica. */
bool meta_lead_record_holder(struct meta_lead *, const struct stream_assignment *, slice holder,
                             struct js_failure *);
/* Reassigns to `peer` the streams whose only replica is on `former`, with their consumers. It does nothing
 * while `former` is online, or if `peer` is not a member. */
bool meta_lead_rename_server(struct meta_lead *, slice former, slice peer, struct js_failure *);

#endif
