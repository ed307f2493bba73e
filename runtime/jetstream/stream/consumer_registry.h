/* consumer_registry.h: a stream's registry of its consumers. Private to this directory; stream.h has the
 * interface that consumers use.
 *
 * The registry matches stored and removed messages against the consumers' filters and notifies the
 * consumers once per turn. It also drives interest and work queue retention (retention.c). A *sweep* is a
 * pass over a range of messages that removes those that no consumer needs.
 *
 * All functions run on the stream's thread. */
#ifndef JETSTREAM_CONSUMER_REGISTRY_H
#define JETSTREAM_CONSUMER_REGISTRY_H

#include "jetstream/consumer/filter_index.h"
#include "jetstream/stream/holder.h"
#include "jetstream/stream/unmatched.h"
#include "store/format/bytes.h"
#include "store/consumer/seqmap.h"

/* One registered consumer. */
struct stream_consumer {
    const struct consumer_config *config;
    uint64_t filter_digest; /* of `config` */
    const struct stream_consumer_ops *ops;
    void *consumer;
    uint64_t first_new; /* the first match that the consumer has not been woken for; 0: none */
    uint64_t last_new;
    /* No message from here up to first_new matches, or up to the stream's end when first_new is 0. */
    uint64_t quiet_from;
    struct stream_consumer *next_new; /* the next consumer that has new matches */
    struct stream_consumer *next_with_dead_letters;
    bool spares_jobs; /* max_age keeps messages until this consumer has dead-lettered them (jobs.h). */
    bool stops_keys;  /* midge.stop_key: a dead letter stops the delivery of its key until a redrive. */
};

static inline bool consumer_is_copier(const struct consumer_config *c)
{
    return c->direct || c->sourcing || c->ack_policy == CONSUMER_ACK_FLOW_CONTROL;
}

struct consumer_registry {
    struct stream_consumer **list; /* sorted by name */
    size_t count;
    size_t internal; /* how many are direct consumers of mirrors and sources */
    size_t copiers;  /* how many belong to mirrors and sources, direct or not */
    /* The sum of the filter digests of all consumers that are not counted in `copiers`. */
    uint64_t workers;
    uint64_t proposed_workers; /* `workers` plus 1 while the fact that records this sum is in flight. */
    struct byte_buf lost;      /* the names from absent_find_lost, each after its length */
    /* This leader's progress with the assignments of a restored stream's durable consumers. `deleted_early`
     * lists those consumers that have already been deleted. */
    enum { ASSIGNMENTS_KNOWN, ASSIGNMENTS_AWAITED, ASSIGNMENTS_PROPOSED } assignments;
    struct byte_buf deleted_early;
    uint64_t latest_start; /* An upper bound of the consumers' opt_start_seq. */
    struct filter_index *filters;
    struct stream_holder *holder; /* NULL: none */
    /* The name of a stored consumer that could not be opened; "*": several or unknown ones; empty: none. */
    char unopened[256];
    unsigned holds;       /* see stream_hold_retention */
    unsigned leases;      /* the number of backup leases; see stream_lease_take */
    uint64_t lease_token; /* Identifies the current backup leases. It changes when they lapse. */
    /* The value of FACT_LEASED that this leader has last proposed. */
    enum { LEASED_UNPROPOSED, LEASED_NO, LEASED_YES } proposed_leased;
    bool migrating; /* see stream_set_migrating */
    /* The consumers that have new matches. */
    struct stream_consumer *with_matches;
    uint64_t noted_through;                    /* the last sequence that was recorded as stored */
    struct stream_consumer *with_dead_letters; /* the consumers that have midge.dead_letter */
    struct byte_buf gone;                      /* removed messages that consumers have not been notified of */
    /* Too many messages were removed to list them, so consumers must count again. */
    bool many_gone;
    bool some_requested;     /* not all of the queued removals are evictions */
    struct byte_buf settled; /* acknowledged sequences that retention has yet to check */
    /* The acknowledged sequences whose removal may not be durable yet, and which no sweep would find. */
    struct byte_buf unproven;
    /* The messages whose removal this leader has proposed, in a stream with discard new. `a` is the size, or
     * 0 if it is not known, and `b` the hash of the subject. */
    struct seqmap leaving;
    uint64_t leaving_bytes;
    uint64_t sweep_from; /* the next sequence of the sweep; 0: no sweep is running */
    uint64_t sweep_to;
    uint64_t released_from; /* the lowest sequence that retention has tried to remove; 0: none */
    bool owes_sweep;        /* A removal by retention has failed, or may have been rolled back. */
    /* The range of sequences that were acknowledged before this replica stored them, or 0. */
    uint64_t early_from, early_to;
    struct unmatched_jobs unmatched;
};

/* Initializes a zeroed registry. `seed` is random. */
void registry_init(struct consumer_registry *, uint64_t seed);
/* Takes a message out of `leaving`, or all of them for 0. */
void registry_forget_leaving(struct consumer_registry *, uint64_t seq);
/* Frees the registry. All consumers must have left. */
void registry_free(struct consumer_registry *);

/* Returns NULL if no consumer has that name. */
const struct stream_consumer *registry_find(const struct consumer_registry *, slice name);
/* Notifies all consumers that the store has completed a read from disk. */
void registry_fetched(const struct consumer_registry *);
/* Records a stored message for the consumers whose filters match. registry_notify wakes them.
 * Returns false if no filter matches. */
bool registry_stored(struct consumer_registry *, uint64_t seq, slice subject);
/* Records every sequence after the last recorded one, through `last`, as a possible match of all consumers. A
 * replica's catch-up skips the messages in the tier, which it gets only through the manifest. */
void registry_assume_stored(struct consumer_registry *, uint64_t last);
/* Queues the removal of a message for registry_notify. Sequence 0 stands for a bulk removal.
 * `evicted` says that no request has caused it. */
void registry_removed(struct consumer_registry *, uint64_t seq, slice subject, bool evicted);
bool registry_has_interest(struct consumer_registry *, slice subject);

/* Calls `interrupted` of the holder, if there is one. */
void registry_interrupted(const struct consumer_registry *);

/* Reports the queued removals, then wakes the consumers that have new visible messages. */
void registry_notify(struct stream *, int64_t now);
/* Reports the queued removals and then a purge to all consumers, at once. */
void registry_purged(struct stream *, const struct stream_purged *, int64_t now);
/* Wakes all consumers after a change of the retention policy, and starts a sweep for interest retention. */
void registry_retention_changed(struct stream *);
/* Notifies all consumers that the store now ends at `last`. */
void registry_rewound(struct stream *, uint64_t last, int64_t now);
void retention_end_leases(struct consumer_registry *);
/* Takes one bounded step of retention. Returns true if more work is ready. */
bool retention_step(struct stream *);
/* Returns for at least how many messages on this subject the leader has proposed the removal. */
uint64_t retention_leaving_on(const struct stream *, slice subject);
/* Starts a sweep from sequence `from` to the stream's current end, or extends the running sweep. */
void retention_sweep(struct stream *, uint64_t from);
/* Call it before a deleted consumer leaves. A follower of a work queue records the jobs that the consumer has
 * acknowledged and that are still stored, because the next leader's sweep cannot find them without it. */
void retention_note_deletion(struct stream *, const struct stream_consumer *);
/* Starts the sweep that is owed, if any. Maintenance calls it, so a failing disk causes no busy loop. */
void retention_retry(struct stream *);

#endif
