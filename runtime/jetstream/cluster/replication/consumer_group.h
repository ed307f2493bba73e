/* consumer_group.h: a consumer with several replicas: what stands between a raft group and a struct consumer.
 *
 *     consumer (the leader's) --decides--> [entries of a turn] --> raft group
 *        |                                                            |
 *        '--effects--> [held until that is committed]     state <-----'  (on each replica)
 *
 * An engine without I/O. Each replica keeps the state that the log gives, in the consumer's own store. The
 * leader has a struct consumer beside it, which works on a copy that is ahead of the log; what it wants to
 * tell the world (messages, answers to acks) goes when all that it had decided by then is committed. Without
 * acks, and with flow control, messages go at once (docs/spec/jetstream-cluster.md 6).
 *
 * So a leader that is gone leaves nothing undone but what nobody was told of: the next one delivers from
 * there, and again what was delivered and not acknowledged in time.
 *
 *     consumer_group_new(options)          then js_group_open with its callbacks: _committed, _state, _led
 *     sink.lead(state)                     make a consumer on `state`: consumer_new with .sink =
 *                                          consumer_group_effects(real sink, ctx), .ctx = the group, .state =
 *                                          `state`; then consumer_group_join
 *     sink.lead(NULL)                      end it, consumer_free; what it still says goes at once
 *     stream_consumer_join(..., &consumer_group_member, group)      on each replica, whoever leads
 *
 * Owner thread: that of the stream. The raft group's callbacks only remember; all else happens in
 * consumer_group_turn. Times: nanoseconds of the Unix epoch. Slices that go in are copied. */
#ifndef JETSTREAM_CLUSTER_CONSUMER_GROUP_H
#define JETSTREAM_CLUSTER_CONSUMER_GROUP_H

#include "jetstream/cluster/replication/committed.h"
#include "jetstream/consumer/consumer.h"
#include "jetstream/stream/stream.h"

#define CONSUMER_GROUP_HELD (8u << 20) /* bytes that wait for the log; then the consumer waits, too */

struct consumer_group;

/* All must be there but the last. None may call the group. */
struct consumer_group_sink {
    void *ctx;
    /* As those of struct stream_group_sink: */
    enum raft_rc (*propose)(void *ctx, uint64_t term, const struct raft_entry *, size_t count);
    void (*applied)(void *ctx, uint64_t processed, uint64_t applied);
    enum raft_rc (*snapshot)(void *ctx, slice state, bool force); /* on disk at once only with `force` */
    void (*step_down)(void *ctx);
    /* Nothing more is applied: let another one lead, show it, close and open again after a while. */
    void (*trouble)(void *ctx, const char *why);
    void (*wake)(void *ctx); /* call consumer_group_turn in this turn */
    /* This replica leads from now on, or (NULL) no longer; see above. The state is the group's. false: it can
     * not, and the lead is given away. */
    bool (*lead)(void *ctx, struct consumer_store *state);
    /* The consumer is done with a message, or (0) may be with any: for stream_settled. On each replica. */
    void (*settled)(void *ctx, uint64_t seq);
    /* Do all replicas know of pull requests that wait? Servers before 2.7.1 take such an entry for damage.
     * NULL: they do. */
    bool (*notes_requests)(void *ctx);
};

struct consumer_group_options {
    struct consumer_group_sink sink;
    struct consumer_store *state; /* the consumer's own; lent until consumer_group_free */
    struct consumer_policy policy;
    bool keeps_interest; /* the stream's retention is not by limits */
    bool at_once;        /* ack policy none, or flow control */
};

/* NULL without memory. */
struct consumer_group *consumer_group_new(const struct consumer_group_options *);
void consumer_group_free(struct consumer_group *);
/* The consumer has another configuration. */
void consumer_group_update(struct consumer_group *, const struct consumer_policy *, bool keeps_interest,
                           bool at_once);

/* ---- from the raft group: struct raft_upper ---- */

void consumer_group_committed(struct consumer_group *, uint64_t index, const struct raft_entry *,
                              size_t count);
void consumer_group_state(struct consumer_group *, uint64_t index, slice snapshot);
void consumer_group_led(struct consumer_group *, bool we, uint64_t term);

/* ---- turns ---- */

void consumer_group_turn(struct consumer_group *, int64_t now);
/* When to call it at the latest; STORE_TIME_NONE: not before something happens. */
int64_t consumer_group_at(const struct consumer_group *);
/* Lead no longer: before a stop or a removal. */
void consumer_group_leave(struct consumer_group *);
/* Before a stop: the state takes the place of the log. */
void consumer_group_rest(struct consumer_group *, int64_t now);

/* ---- the leader's consumer ---- */

/* What it is to tell, `real` is told when it is committed; lent for the consumer's life. */
const struct consumer_sink *consumer_group_effects(struct consumer_group *, const struct consumer_sink *real,
                                                   void *ctx);
void consumer_group_join(struct consumer_group *, struct consumer *);
/* fn(ctx) when all that the consumer has decided so far is committed, as the answer to a reset; never, when
 * the lead is lost before: then `lost` is true. */
bool consumer_group_after(struct consumer_group *, void (*fn)(void *ctx, bool lost), void *ctx);

/* What the stream asks and tells each replica. */
extern const struct stream_consumer_ops consumer_group_member;

struct consumer_group_status {
    bool leads, broken;
    uint64_t term, applied;
};
void consumer_group_status(const struct consumer_group *, struct consumer_group_status *);

#endif
