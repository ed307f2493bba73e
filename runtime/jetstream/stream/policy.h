/* policy.h: the part of a stream's configuration that decides which messages a replica keeps.
 *
 * The configuration reaches each replica through the meta group, at any point of the stream's own log. A
 * midge leader therefore repeats this part in the stream's log, and replicas follow that copy alone
 * (docs/internals/stream-apply.md). A stream is in one of two modes:
 *
 *     local     The policy is the configuration's, and messages expire by the server's clock. For streams
 *               without replicas, and while a Go server or an earlier release leads.
 *     ordered   The policy is the log's, and messages expire only when the log names a time.
 *
 * In either mode the policy is *suspended* while the store is not at the log position (after a
 * restart, and during a catch-up): it may change, but removes nothing until it is resumed.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_POLICY_H
#define JETSTREAM_STREAM_POLICY_H

#include "jetstream/stream/stream.h"

struct stream_policy {
    struct store_limits limits;
    bool rollups;  /* Nats-Rollup removes messages */
    bool interest; /* retention: interest */
};

/* Extracts the policy from a configuration. */
struct stream_policy stream_policy_of(const struct stream_config *);

static inline bool stream_allows_rollups(const struct stream_config *c)
{
    return c->allow_rollup_hdrs && !c->deny_purge;
}

bool stream_policy_equal(const struct stream_policy *, const struct stream_policy *);
/* Appends the policy in the encoding of the stream's log. */
void stream_policy_write(const struct stream_policy *, struct byte_buf *);
/* Decodes a policy. Sets the reader's `bad` if the bytes are malformed. */
void stream_policy_read(struct byte_reader *, struct stream_policy *);

/* Returns the policy that the log has set, or NULL in local mode. */
const struct stream_policy *stream_ordered_policy(const struct stream *);
/* Enters ordered mode with a copy of the policy, or local mode with NULL. Enforces the limits unless the
 * policy is suspended; returns the store's error. */
enum store_rc stream_set_policy(struct stream *, const struct stream_policy *);

/* Lifts the store's limits. Returns the store's error. */
enum store_rc stream_suspend_policy(struct stream *);
/* Enforces the limits, if the policy was suspended. Returns the store's error. */
enum store_rc stream_resume_policy(struct stream *);

/* Returns the sequence below which a leader's entry for `time` lets the max_age of `policy` remove messages.
 */
uint64_t stream_age_bound(struct stream *, const struct stream_policy *policy, int64_t time);
/* Removes messages that had expired at `time`, which an entry of the log names. `range` holds the entry's
 * bound, or is NULL if there is none. Returns STORE_MORE if the caller has to call again with the same range,
 * in a later turn, before it applies the next entry. */
enum store_rc stream_expire_at(struct stream *, int64_t time, struct store_age_range *range);
/* Returns true if a message is due to expire, so that the leader must propose the current time. The call
 * clears the request. */
bool stream_take_expiry_request(struct stream *);

/* Says whether this server has seen every change of the stream and its consumers that the log knows of. Until
 * it has, a leader of an interest stream keeps all messages. */
void stream_set_informed(struct stream *, bool informed);

/* Records that a stored consumer could not be opened; "*" stands for unknown ones. An interest stream then
 * keeps all messages until a consumer of that name joins. After "*" or a second name, it keeps them until it
 * is opened again. */
void stream_note_unopened(struct stream *, slice consumer);
/* Returns true while a consumer that was passed to stream_note_unopened has not joined. */
bool stream_has_unopened(const struct stream *);
/* Returns the name of the unopened consumer for which an interest stream keeps all messages, or NULL. The
 * stream owns the text. */
const char *stream_awaited_consumer(const struct stream *);
/* Says whether the stream is changing its servers. Consumers reach a server after their stream and leave it
 * first, so an interest stream keeps all messages until the change has ended. */
void stream_set_migrating(struct stream *, bool migrating);
/* Postpones the removals of interest retention. Calls nest: the removals resume when each call with `on` true
 * has been matched by one with `on` false. */
void stream_hold_retention(struct stream *, bool on);
/* While a backup holds a lease, interest and work queue retention remove nothing. stream_lease_take returns
 * the lease's token. All leases lapse when the leader changes, or when the kept messages could make a limit
 * evict other messages or refuse a publish. It is safe to release a lease that has lapsed. */
uint64_t stream_lease_take(struct stream *);
bool stream_lease_is_valid(const struct stream *, uint64_t token);
void stream_lease_release(struct stream *, uint64_t token);
/* Returns true if a replicated stream's leader is going to remove the acknowledged message `seq`, because no
 * consumer needs it. This replica may have yet to receive the message. */
bool stream_will_remove_acked(struct stream *, uint64_t seq);
/* Returns true for a work queue with a mirror or source, where a job can wait for several consumers. */
bool stream_is_copied_queue(const struct stream *);
/* Returns true for an interest stream that may have consumers which are not registered on this server. */
bool stream_may_lack_consumers(const struct stream *);

#endif
