/* replica.h: what connects a stream that has several replicas with its raft group: the engine between them is
 * cluster/replication/stream_group.h. For node/.
 *
 * The stream is heard of by its account while this server leads the group, and direct gets always.
 *
 * Owner: the stream's loop. */
#ifndef JETSTREAM_REPLICA_H
#define JETSTREAM_REPLICA_H

#include "jetstream/cluster/groups/host.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/replica/leader_check.h"

struct js_account;
struct js_task;
struct js_clustered;
struct meta_change;

/* ---- who waits for something that the log of a group decides: clustered_waiter.c ---- */

struct js_waiter;
/* Copies the texts; NULL without memory. `consumer` may be empty. */
struct js_waiter *js_waiter_new(struct js_node *, slice account, slice subject, slice reply, slice client,
                                slice consumer);
void js_waiter_free(struct js_waiter *); /* NULL is fine */
/* [any loop] It is done: tell him what there is now; or just that. Both free it. */
void js_waiter_tell(struct js_waiter *);
void js_waiter_answer(struct js_waiter *, const struct js_failure *why, uint64_t count);

/* All who wait for a leader, in their order. Too many: the first ones have waited in vain long ago. */
struct js_waiters {
    struct js_waiter *first, *last; /* NULL: nobody */
    size_t count;
};
void js_waiters_add(struct js_waiters *, struct js_waiter *); /* it is theirs; NULL is fine */
void js_waiters_tell(struct js_waiters *);
void js_waiters_free(struct js_waiters *); /* another server answers; nobody waits any more */

/* ---- what is assigned to this server and others: clustered_replicas.c, on meta's loop ---- */

void js_replicas_stream(struct js_clustered *, const struct meta_change *);
/* The stream leaves its group, and stays. */
void js_replicas_alone(struct js_account *, slice stream);
void js_replicas_consumer(struct js_clustered *, const struct meta_change *);
/* [the stream's loop] It does not fit to its log: it begins anew, and gets all from the others. */
void js_replicas_reset(struct hosted_stream *);
/* [the stream's loop] The stream or one of its consumers could not write. When the disk works again they are
 * closed and opened as after a restart, and the log brings what is missing. */
void js_replicas_reopen(struct hosted_stream *);

/* ---- a stream with its raft group ---- */

struct replica;

struct replica_config {
    slice group; /* its name */
    const raft_id *peers;
    size_t peer_count;
    bool memory;
    bool fresh;
    bool preferred;
    bool learner;           /* it gets the data first, and is no member until then */
    slice sync;             /* $JSC.SYNC.<8> */
    size_t consumers;       /* so many were there before: with a retention that asks them they come first */
    slice state;            /* of a consumer that a backup has brought somewhere: consumer_seat_begin */
    uint64_t meta_index;    /* of a consumer's creation or update, for replica_knows_consumer */
    struct js_waiter *told; /* who waits for it: answered when it is led here; the replica's from now on; or
                               NULL */
};

/* Before its stream makes its engine, and when that has its store. false: see the log. */
struct replica *replica_new(struct hosted_stream *, const struct replica_config *);
bool replica_open(struct hosted_stream *);
/* A stream that runs alone here gets other replicas: it goes on while it joins its group. false: it goes on
 * alone, see the failure. */
bool replica_adopt(struct hosted_stream *, const struct replica_config *, struct js_failure *);
/* It is to be alone again. false: not yet, call it again in a later turn; until then it takes no messages. */
bool replica_release(struct hosted_stream *);
/* Messages wait: it is on its way out of its group. */
bool replica_holds(const struct hosted_stream *);
/* Is it of the group with that name? */
bool replica_is_of(const struct replica *, slice group);
/* It is a member now, whatever the log says of that. */
void replica_join(struct replica *);
/* In place of stream_turn. */
void replica_turn(struct hosted_stream *, int64_t now);
/* Before the stream ends. `destroy`: it leaves the group, whose files go. */
void replica_close(struct hosted_stream *, bool destroy);

/* What keeps it behind the others, as health checks have it; NULL: nothing. */
const char *replica_trouble(const struct replica *);
/* How many messages that server still gets from us, outside of the log. */
uint64_t replica_lag(const struct replica *, slice peer);

struct stream_log replica_log(struct replica *);
/* NULL: there is none. */
struct raft_group *replica_group(const struct replica *);
/* May this server lead it? One that had to give up never does. */
void replica_let_lead(struct replica *, bool on);
/* The stream's configuration changes at that index of the meta group's log. */
void replica_updated(struct replica *, uint64_t meta_index);
/* Is it certain that the stream's leader keeps the messages of a consumer that was created or updated at that
 * index of the meta group's log? When that changes, consumer_replica_reply is called. NULL: it is. */
bool replica_knows_consumer(const struct replica *, uint64_t meta_index);
/* Another request about the stream is done when it is led: all who wait for that are told. */
void replica_tell(struct hosted_stream *, struct js_waiter *);
/* Its members, as `cluster` of the stream's info: an object. */
void replica_put(const struct hosted_stream *, struct codec_json_writer *);
void replica_write(const struct hosted_stream *, struct codec_out *); /* nothing before it has joined them */
slice replica_group_name(const struct replica *);
/* A direct get: it is answered when this replica has what was acknowledged before. false: not now. */
bool replica_get(struct hosted_stream *, const struct stream_message *);
/* What only this replica can answer, of one of its consumers: `then` is called when it has what was
 * acknowledged before, or can not get it soon. false: it has, there is no replica, or no
 * room to wait: answer now. */
bool replica_ask(struct hosted_stream *, const struct stream_message *,
                 void (*then)(struct hosted_stream *, const struct stream_message *, int64_t now));
/* For a read that only the leader answers, which may have been replaced without knowing it: see
 * reads_confirm. */
void replica_confirm(struct hosted_stream *, void (*then)(void *ctx, bool current), void *ctx);
/* Calls the waiter as leader_check_wait does. A stream without other replicas is confirmed at once. */
void replica_check_lead(struct hosted_stream *, struct leader_waiter *);
/* Returns whether this server leads the stream. NULL does. */
bool replica_leads(const struct replica *);
/* Returns whether the stream's group has a leader that this server knows of. NULL has. */
bool replica_is_led(const struct replica *);
/* Others answer them for it. NULL never is. */
bool replica_is_behind(const struct replica *);
/* As leader: through the log, which answers. false: not now. */
bool replica_purge(struct hosted_stream *, const struct js_task *);
bool replica_remove(struct hosted_stream *, const struct js_task *);

#endif
