/* consumer_group_private.h: the state of a consumer group and the functions that its source files share.
 * Private to them. Everything runs on the stream's thread, and consumer_group.h defines the terms. */
#ifndef JETSTREAM_CLUSTER_CONSUMER_GROUP_PRIVATE_H
#define JETSTREAM_CLUSTER_CONSUMER_GROUP_PRIVATE_H

#include "jetstream/group_log/consumer_group.h"
#include "jetstream/group_log/proposals.h"
#include "jetstream/group_log/entry.h"

enum held_kind { HELD_MESSAGE, HELD_ANSWER, HELD_CALL, HELD_DEAD_LETTER };

/* An effect of the leader's consumer that waits for a commit. */
struct held {
    struct held *next;
    uint64_t mark; /* The effect is emitted when the group's `committed` reaches this count. */
    enum held_kind kind;
    void (*fn)(void *ctx, bool lost); /* For HELD_CALL, the function to call. */
    void *ctx;
    uint64_t seq;
    int64_t ts; /* For HELD_MESSAGE, the delivery time in its entry. */
    unsigned how;
    size_t to, subject, reply, hdr, data; /* the lengths of these parts of `bytes`, in order */
    uint8_t bytes[];
};

struct consumer_group {
    struct consumer_group_sink sink;
    struct consumer_group_options options;

    /* The log. */
    struct committed_queue log;
    uint64_t processed, reported;
    struct entry_scratch room;
    bool stopped;
    bool has_state;
    /* The stream's wall_offset to which the state's delivery times were last adjusted. */
    int64_t wall_offset;
    int64_t leader_ahead; /* how far the time in the last delivery was ahead of this server's clock, or 0 */
    uint64_t since_entries, since_bytes;
    int64_t saved_at, save_at;
    struct byte_buf requests; /* reply subjects of the leader's waiting pulls, each after a u32 length */

    /* Leadership. */
    struct group_lead lead;
    uint64_t led_to;              /* after the lead is lost: entries after this index are another leader's */
    struct consumer_store *ahead; /* the leader's copy of the state */
    struct consumer *engine;
    const struct consumer_sink *real;
    void *real_ctx;
    uint64_t decided, committed; /* counts of entries since this replica became the leader */
    uint64_t written;            /* The number of those entries that a quorum is reported to have written. */
    struct proposals out;
    struct held *held, *last_held;
    size_t held_bytes;
    bool full;   /* deliveries are paused because too many bytes are held */
    bool behind; /* the first held delivery has met backpressure */

    /* The deliveries that were still held when this replica last lost the lead, by stream sequence, with
     * their times in `b`. Their entries may be committed later. */
    struct {
        struct seqmap all;
        uint64_t after;   /* They are reported once an entry after this index is applied. */
        unsigned reports; /* The number of times that they are still to be reported. */
        int64_t report_at;
    } unsent;
};

static inline bool group_leads(const struct consumer_group *g)
{
    return group_role_proposes(g->lead.role);
}

static inline int64_t group_wall(const struct consumer_group *g, int64_t now)
{
    return now + g->options.stream->wall_offset;
}

/* ---- consumer_group.c ---- */
/* Stops applying entries and calls sink.trouble, once. */
void consumer_group_stop(struct consumer_group *, const char *why);

/* ---- consumer_group_apply.c ---- */
/* Applies all queued entries and snapshots to the consumer's state. */
void consumer_group_apply(struct consumer_group *, int64_t now);

/* ---- consumer_group_hold.c ---- */
/* Proposes this turn's entries, and steps down if that fails. */
void consumer_group_propose(struct consumer_group *);
/* Emits the held effects whose entries are committed, in order. */
void consumer_group_release(struct consumer_group *, int64_t now);
/* Drops all held effects and proposals after leadership was lost, and notes the deliveries in `unsent`. */
void consumer_group_drop_uncommitted(struct consumer_group *);
/* Sends "409 Leadership Change" to the pull requests that waited at the previous leader. */
void consumer_group_reject_old_pulls(struct consumer_group *);
/* Queues an entry that makes the consumer start at `seq`. */
void consumer_group_skip(struct consumer_group *, uint64_t seq);
/* On the leader, queues an entry that records options.rules, unless the state has that value already. */
void consumer_group_record_rules(struct consumer_group *);

#endif
