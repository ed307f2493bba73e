/* read_index.h: linearizable reads on any replica of a stream (Raft's ReadIndex).
 *
 * A publish is acknowledged once a quorum has it, so any one replica, including a deposed leader, may be
 * stale. Before a replica serves the reads that are waiting, it runs one *round* for all of them:
 *    1. It requests the leader's term and read index. A Go leader returns a stream sequence instead.
 *    2. It confirms with a quorum that no higher term exists. With three replicas, the leader and this
 *       replica are that quorum.
 *    3. It waits until it has applied the read index.
 *
 * Requests to the leader are numbered. Replies with a term are not, but each peer replies in order: the
 * engine counts the replies that a peer owes, and uses only the last.
 *
 * A request that times out is repeated, and replies to the earlier one no longer count. The timeout
 * therefore starts at the last round-trip time and doubles, so that a slow link gets its replies through.
 *
 * If no leader is known after READ_LEADERLESS_TICKS ticks, the engine reports READ_STALE until one is
 * elected.
 *
 * The engine has no I/O and runs on the stream's thread. `now` and deadlines are monotonic times. */
#ifndef JETSTREAM_CLUSTER_READ_INDEX_H
#define JETSTREAM_CLUSTER_READ_INDEX_H

#include "raft/raft.h"

#define READ_TICK             (100 * RAFT_MS) /* the length of a tick */
#define READ_TIMEOUT_MAX      32u             /* the longest timeout of a request, in ticks */
#define READ_LAG_TICKS        3u              /* ticks in step 3 after which the verdict is READ_LATE */
#define READ_LEADERLESS_TICKS 20u
/* The most peers whose terms are counted. A stream has at most five, or ten while it moves. */
#define READ_PEERS_MAX 16u

/* The replica's current view of its Raft group. */
struct read_view {
    raft_id leader; /* 0: unknown */
    uint64_t term;
    uint32_t quorum;
    raft_id self;
    const raft_id *members;
    size_t member_count;
    bool forgot;        /* this replica may have lost a vote, so its own term proves nothing */
    bool go_leads;      /* the leader is known to be a Go server */
    bool leads;         /* this replica leads, and has applied all entries of earlier terms */
    uint64_t processed; /* the last log index that the stream reflects */
    uint64_t last;      /* the stream's last sequence */
};

/* The callbacks that send a round's requests. All are required. */
struct read_link {
    void *ctx;
    /* Requests the term and read index from a midge leader. The reply goes to read_index_on_leader_reply. */
    void (*request_index)(void *ctx, uint32_t number);
    /* Requests the last sequence in the Go server's protocol, to which all replicas reply. The replies go
     * to read_index_on_sequence. */
    void (*request_sequences)(void *ctx, uint32_t number);
    /* Requests the term of every peer. The replies go to read_index_on_term. If the flag is set, the
     * owner must discard replies to earlier requests from now on. */
    void (*request_terms)(void *ctx, bool discard_earlier);
};

/* What one peer has replied. */
struct read_response {
    raft_id id;
    uint32_t owed; /* replies that are outstanding */
    uint64_t term; /* 0: no reply to the current request yet */
};

/* The state of the engine. Zeroed memory is idle, and nothing needs to be freed. */
struct read_index {
    uint32_t number; /* The number of the current request. It has at most nine digits. */
    bool open;       /* a round is running */
    bool known;      /* the leader has replied with `term` and `place` */
    bool by_sequence;
    bool abandoned; /* a round was cancelled, so the replies that peers owe may be lost */
    uint64_t term, place;
    int64_t again;          /* The time of the next tick. */
    unsigned age, timeout;  /* ticks since the request was sent, and until it is repeated */
    raft_id request_leader; /* This field and the next two record the view in which the request was sent. */
    uint64_t request_term;
    bool request_leading;
    /* The ticks spent waiting for replies, and the ticks spent waiting to apply the read index. */
    unsigned tries, waits;
    bool leaderless; /* no leader was found in time: reads are stale */
    struct read_response responses[READ_PEERS_MAX];
};

enum read_verdict {
    READ_WAIT,
    READ_NOW,   /* serve the reads that were waiting when the round began */
    READ_STALE, /* serve them, but there is no leader and the data may be stale */
    READ_LATE,  /* keep waiting, but this replica lags: let other replicas serve new reads */
};

/* Starts a round if none is running, handles timeouts, and returns the verdict. While reads are waiting,
 * call it after each reply, after applying entries, and at read_index_deadline. READ_NOW and READ_STALE end
 * the round. */
enum read_verdict read_index_turn(struct read_index *, const struct read_link *, const struct read_view *,
                                  int64_t now);
/* Abandons the round, because no read is waiting any more. */
static inline void read_index_cancel(struct read_index *p)
{
    p->abandoned |= p->open;
    p->open = false;
    p->tries = 0;
}
/* Returns true if the replica has applied the last read index that a leader reported. */
bool read_index_reached(const struct read_index *, const struct read_view *);
/* Returns the latest time for the next read_index_turn while reads are waiting. */
static inline int64_t read_index_deadline(const struct read_index *p)
{
    return p->again;
}

/* ---- replies; outdated ones are ignored ---- */

/* Records a midge leader's term and read index. */
void read_index_on_leader_reply(struct read_index *, uint32_t number, raft_id leader, uint64_t term,
                                uint64_t index);
/* Records a replica's last sequence. It counts only if that replica is the leader and a Go server. A new
 * midge leader also replies, before it has applied the entries of earlier terms. */
void read_index_on_sequence(struct read_index *, uint32_t number, raft_id from, uint64_t last,
                            const struct read_view *);
/* Records a peer's term. Pass 0 for a peer that may have lost a vote. */
void read_index_on_term(struct read_index *, raft_id from, uint64_t term);

#endif
