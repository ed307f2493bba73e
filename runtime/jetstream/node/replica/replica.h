/* replica.h: this server's replica of a replicated stream. It connects the hosted stream to its Raft group,
 * through the engine of group_log/stream_group.h.
 *
 * Only the leader subscribes to the stream's subjects, but any replica serves direct gets. The stream owns
 * its replica. A function that takes a stream requires it to have one, unless its comment says otherwise.
 *
 * The group's role (group_log/role.h) says whether the replica leads.
 *
 *   replica.c           lifecycle and turns          replica_reads.c     linearizable reads
 *   replica_lead.c      changes of leader            replica_requests.c  purges, deletes and reads
 *   replica_link.c      the transport of catch-ups   replica_rollback.c  disks from different times
 *   replica_repair.c    repair and scrub             replica_room.c      notices of a full disk
 *   group_member.c      shared with consumers      leader_check.c      confirms the leadership
 *   group_advise.c      advisories                   term_probe.c        the terms of the members
 *   replica_rest.c      a follower without room      config_watch.c      the meta group's configuration
 *   erasure.c           the copies of an erased message
 *
 * Owner thread: the stream's loop.
 *
 * Tests: test_cluster_reads, test_repair_sim, test_no_room, test_rollback */
#ifndef JETSTREAM_NODE_REPLICA_H
#define JETSTREAM_NODE_REPLICA_H

#include "jetstream/node/replica/group_member.h"

struct replica;

/* ==== replica.c */

/* ---- lifecycle ---- */

/* Returns a replica, which the caller stores in the stream before hosted_stream_prepare. Returns NULL on
 * allocation failure or without a system account. */
struct replica *replica_new(struct hosted_stream *, const struct replica_config *,
                            const struct handover_ops *);
/* Joins the Raft group, after hosted_stream_open. Returns false after logging the reason; the caller must
 * then close the stream. */
bool replica_open(struct hosted_stream *);
/* Scales up: gives an open R1 stream a replica. The stream keeps serving while its group forms. Returns false
 * with the failure, and the stream then remains R1. */
bool replica_adopt(struct hosted_stream *, const struct replica_config *, const struct handover_ops *,
                   struct js_failure *);
/* Scales down: deletes the replica and its log, and the stream continues as R1. Returns false while entries
 * are outstanding; the caller must repeat the call after the stream's next turn. */
bool replica_release(struct hosted_stream *);
/* Returns whether replica_release has begun, so that publishes must wait. An R1 stream returns false. */
bool replica_is_leaving(const struct hosted_stream *);
/* Closes and frees the stream's replica, if it has one, before the engine ends. Unless it
 * scales down, the stream's clients get no reply.
 * `destroy` also steps down and deletes the group's files. */
void replica_close(struct hosted_stream *, bool destroy);
/* Makes replica_close delete the Raft log even if the stream's files stay. The replica may be NULL. */
void replica_condemn_log(struct replica *);
/* Returns whether the replica has messages or entries that a rollback has taken from its peers. */
bool replica_is_rolled_back(const struct replica *);

/* ---- events ---- */

/* Runs the stream's turn in place of stream_turn: applies committed entries, follows changes of the leader,
 * and serves waiting reads. Returns true if the result of replica_knows_consumer may have changed. */
bool replica_turn(struct hosted_stream *, int64_t now);
/* For checked builds, at the end of a turn of any open stream: asserts that Raft, the group, the stream's
 * engine and its host agree on whether this server leads. */
void replica_check_role(const struct hosted_stream *);
/* Reports that the stream's configuration changes at that index of the meta group's log. */
void replica_updated(struct replica *, uint64_t meta_index);

/* ---- requests ---- */

/* Queues a copy of a direct get until this replica has applied all that was acknowledged before. Returns
 * false if the queue is full; the caller must offer the request again later. */
bool replica_get(struct hosted_stream *, const struct stream_message *);
/* Defers a consumer's request in the same way, or until that wait times out, and then calls `then` with a
 * copy of the message. Returns false if the request was not deferred, because the stream is R1, this server
 * is no follower or the queue is full. The caller must then serve it at once. */
bool replica_defer_read(struct hosted_stream *, const struct stream_message *,
                        void (*then)(struct hosted_stream *, const struct stream_message *, int64_t now));
/* Calls `then`, perhaps before it returns, with whether a read is now linearizable; see reads_confirm. For an
 * R1 stream it always is. */
void replica_confirm(struct hosted_stream *, void (*then)(void *ctx, bool current), void *ctx);
/* Calls the waiter as leader_check_wait does. An R1 stream is confirmed at once. */
void replica_check_lead(struct hosted_stream *, struct leader_waiter *);
/* These propose a purge or the deletion of a message. The client gets its reply when the entry is applied.
 * They fail if this server cannot propose now, or the entry is too large. The caller keeps the task. */
bool replica_purge(struct hosted_stream *, const struct js_task *, struct js_failure *);
bool replica_remove(struct hosted_stream *, const struct js_task *, struct js_failure *);
/* Returns whether a replica that has failed may be closed and opened again. That empties a memory stream. So
 * after an entry has failed, another member must have shown that it leads with the messages. Call it
 * repeatedly until it does. */
bool replica_may_reopen(struct hosted_stream *);

/* ---- queries that accept NULL for an R1 stream ---- */

/* Returns whether this server leads the stream; true for NULL. */
bool replica_leads(const struct replica *);
/* Returns whether the stream still serves without its Raft log, as it does until the first election of a
 * scale-up. */
bool replica_serves_alone(const struct replica *);
/* Returns whether this server leads the group, and the log has the stream's configuration; true for NULL. */
bool replica_is_configured_leader(const struct replica *);
/* Returns whether this server knows a leader of the stream; true for NULL. */
bool replica_has_leader(const struct replica *);
/* Returns whether the stream's leader certainly retains messages for a consumer that was created or updated
 * at that index of the meta group's log; true for NULL. */
bool replica_knows_consumer(const struct replica *, uint64_t meta_index);

/* ---- other queries ---- */

/* Returns an error text for the health check, which may point into `text`, or NULL if the replica is
 * healthy. */
const char *replica_health_error(const struct replica *, char text[JS_HEALTH_TEXT]);
struct replica_damage {
    bool is_broken;    /* The replica cannot write. */
    bool is_damaged;   /* The replica lacks messages, and is being repaired. */
    uint64_t lost;     /* An upper bound on the number of damaged messages that no replica could supply. */
    bool rests;        /* The replica has stopped following its leader for lack of room. */
    bool awaits_limit; /* The replica has stopped following only because of the server's storage limit. */
    bool awaits_reset; /* The replica is broken only because it has diverged, which it repairs by itself. */
};
struct replica_damage replica_damage_of(const struct replica *);
void replica_apply_reloaded_features(struct replica *);
/* Returns only the `is_broken` of replica_damage_of. */
bool replica_is_broken(const struct replica *);
/* Returns whether the stream has made proposals that are not in the log yet. */
bool replica_has_proposals(const struct replica *);
/* Records whether the replica is current, and returns that record. */
const struct js_lag *replica_check_lag(struct replica *);
/* Returns whether the stream has a tier, which this server cannot use. */
bool replica_lacks_tier(const struct replica *);

enum { HANDOVER_TAG = 17 }; /* The tag of a stream replica's subscription to its handover channel. */
/* Returns how many messages this server has yet to send to that peer in a catch-up. */
uint64_t replica_lag(const struct replica *, slice peer);
/* Returns the callbacks through which the stream's engine proposes entries. */
struct stream_log replica_log(struct replica *);
/* Writes the `cluster` object of the stream's info. The replica must have joined its group. */
void replica_put(const struct hosted_stream *, struct codec_json_writer *);

/* ==== leader_check.c: holds the refusal of a publish for a wrong expected sequence or message id, or for a
 * full stream or account, until a quorum has confirmed that this server still leads the stream.
 *
 * Such a refusal is a read: a leader that was replaced would refuse a correct publish, and name an old
 * sequence. Without the confirmation the publisher gets no reply, as for any publish that finds no quorum.
 * Nor does it get one while 64 MiB of the stream's refusals wait. */

/* Implements stream_sink.conflict for a hosted stream. It copies the reply. */
void js_conflict_reply(void *hosted_stream, const struct stream_message *);

#endif
