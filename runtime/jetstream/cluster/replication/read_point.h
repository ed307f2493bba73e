/* read_point.h: how far a replica has to be before it answers who wants a message.
 *
 * Publishers are answered when most replicas have their message: any one may be behind, and one who led until
 * a moment ago may not know yet that another one does. So a replica asks first, once for all who wait:
 *
 *     who leads:  how far are you?   he tells his term, and an index of the log (or, a Go server, a sequence)
 *     the others: which term is it?  as long as most know of no later one, nobody else has acknowledged a
 * thing
 *
 * With three replicas the leader's answer is enough: he and the one who asks are most of them. Questions are
 * numbered. Terms are told without a number, but a member answers in order: what it still owes us is counted,
 * and only its last answer is one to the last question.
 *
 * A question without a reply is repeated, and replies to the earlier one no longer count. The timeout
 * therefore starts at the last round-trip time and doubles, so that a slow link gets its replies through.
 *
 * Without a leader nobody can tell. Then a replica waits for READ_PATIENCE ticks, and from there on it
 * reports READ_STALE until somebody leads again.
 *
 * An engine without I/O. Owner thread: that of the stream. Times: nanoseconds of the Unix epoch. */
#ifndef JETSTREAM_CLUSTER_READ_POINT_H
#define JETSTREAM_CLUSTER_READ_POINT_H

#include "raft/raft.h"

#define READ_AGAIN       (100 * RAFT_MS) /* one tick */
#define READ_TIMEOUT_MAX 32u             /* ticks */
#define READ_BEHIND      3u              /* times as long: who has not come there then lets others answer */
#define READ_PATIENCE    20u
#define READ_VOICES \
    16u /* members whose terms are counted: a stream has at most five, twice that on its way */

/* What this replica knows now. */
struct read_scene {
    raft_id leader; /* 0: nobody that we know of */
    uint64_t term;
    uint32_t quorum;
    raft_id self;
    const raft_id *members;
    size_t member_count;
    bool leads;         /* we do, and have applied all that was before us */
    uint64_t processed; /* of the log */
    uint64_t last;      /* sequence */
};

struct read_link {
    void *ctx;
    void (*ask_leader)(void *ctx, uint32_t number);
    /* The same in words that Go servers know, which all replicas answer. */
    void (*ask_all)(void *ctx, uint32_t number);
    /* `anew`: answers to earlier questions must not be heard any more. */
    void (*ask_terms)(void *ctx, bool anew);
};

struct read_voice {
    raft_id id;
    uint32_t owed; /* answers */
    uint64_t term; /* 0: it has not answered this question */
};

/* Zeroed, it is at rest. */
struct read_point {
    uint32_t number; /* of the question: of nine digits at most */
    bool open;       /* it is under way */
    bool known;      /* the leader has answered it: */
    bool by_sequence;
    uint64_t term, place;
    int64_t again;         /* the next tick */
    unsigned age, timeout; /* ticks since the question was sent, and until it is repeated */
    raft_id asked_leader;  /* the scene in which it was sent */
    uint64_t asked_term;
    bool asked_leading;
    unsigned tries, waits; /* of READ_AGAIN: for an answer; for what it says */
    bool blind;            /* nobody leads, and we have waited long enough */
    raft_id speaks;        /* a leader that knows our words */
    struct read_voice voices[READ_VOICES];
};

enum read_verdict {
    READ_WAIT,
    READ_NOW,   /* all who waited when the question was asked get their answer, from what is here now */
    READ_STALE, /* the same, but nobody leads, and what is here may be old */
    READ_LATE,  /* the same as wait, but it will be long */
};

/* Somebody waits. Asks when no question is under way. */
enum read_verdict read_point_turn(struct read_point *, const struct read_link *, const struct read_scene *,
                                  int64_t now);
/* Nobody waits any more. */
static inline void read_point_forget(struct read_point *p)
{
    p->open = false;
    p->tries = 0;
}
/* Are we where the last answer wanted us? */
bool read_point_reached(const struct read_point *, const struct read_scene *);
/* When to call it at the latest, while somebody waits. */
static inline int64_t read_point_at(const struct read_point *p)
{
    return p->again;
}

/* ---- what was answered ---- */

void read_point_told(struct read_point *, uint32_t number, raft_id leader, uint64_t term, uint64_t index);
void read_point_told_sequence(struct read_point *, uint32_t number, raft_id from, uint64_t last,
                              const struct read_scene *);
void read_point_told_term(struct read_point *, raft_id from, uint64_t term);

#endif
