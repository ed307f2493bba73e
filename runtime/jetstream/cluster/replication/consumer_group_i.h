/* consumer_group_i.h: the inside of a consumer group.
 *
 *     consumer_group.c        life, turns, who leads, snapshots
 *     consumer_group_member.c what its stream sees of it
 *     consumer_group_apply.c  what is committed, into the state
 *     consumer_group_hold.c   the leader's decisions, and effects that wait for them */
#ifndef JETSTREAM_CLUSTER_CONSUMER_GROUP_I_H
#define JETSTREAM_CLUSTER_CONSUMER_GROUP_I_H

#include "jetstream/cluster/replication/consumer_group.h"
#include "jetstream/cluster/replication/entry.h"

enum held_kind { HELD_MESSAGE, HELD_ANSWER, HELD_CALL, HELD_DEAD_LETTER };

struct held {
    struct held *next;
    uint64_t mark; /* goes when so many of the leader's entries are committed */
    enum held_kind kind;
    void (*fn)(void *ctx, bool lost); /* HELD_CALL */
    void *ctx;
    uint64_t seq;
    size_t to, subject, reply, hdr, data; /* lengths, in this order in bytes */
    uint8_t bytes[];
};

struct consumer_group {
    struct consumer_group_sink sink;
    struct consumer_group_options options;

    /* the log */
    struct committed_queue log;
    uint64_t processed, reported;
    struct entry_room room;
    bool stopped;
    bool has_state;
    uint64_t since_entries, since_bytes;
    int64_t saved_at, save_at;
    struct byte_buf requests; /* reply subjects of pulls that wait at the leader, a u32 length before each */

    /* the lead */
    bool changed, will_lead, leads;
    uint64_t will_term, term;
    uint64_t led_to;              /* `changed`: what is committed behind this index is not ours */
    struct consumer_store *ahead; /* what the consumer works on */
    struct consumer *engine;
    const struct consumer_sink *real;
    void *real_ctx;
    uint64_t decided, committed; /* entries since we lead */
    struct byte_buf out;         /* those of this turn, a u32 length before each */
    size_t out_count;
    struct held *held, *last_held;
    size_t held_bytes;
    bool full;   /* the consumer was told "not now" because of that */
    bool behind; /* a reader is: what is held waits, too */
};

/* ---- consumer_group.c */
void consumer_group_stop(struct consumer_group *, const char *why);

/* ---- consumer_group_apply.c */
void consumer_group_apply(struct consumer_group *, int64_t now);

/* ---- consumer_group_hold.c */
void consumer_group_propose(struct consumer_group *);
/* What is committed by now may be told. */
void consumer_group_release(struct consumer_group *, int64_t now);
void consumer_group_forget(struct consumer_group *); /* all that is held; the lead is lost */
/* Those who wait at a leader that is gone ask the new one. */
void consumer_group_tell_requests(struct consumer_group *);
void consumer_group_skip(struct consumer_group *, uint64_t seq);

#endif
