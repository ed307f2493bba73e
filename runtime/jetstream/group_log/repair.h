/* repair.h: a replica gets back from its peers the messages that damage took from its files.
 *
 * An engine without I/O of its own, beside the stream's group. docs/internals/replication.md has the
 * protocol.
 *
 * A store is *damaged* when it knows that messages are missing, and *unverified* when it was rebuilt without
 * a list of its blocks, as after another server's crash (store/repair.h). In both states the replica is
 * *blocked*: it must not lead, answer reads or save a snapshot, which would list its holes as deleted. It
 * then makes a *round*: it asks one member after the other for all sequences that it cannot show, until a
 * verified member has answered or none is left.
 *
 * Invariants:
 *  1. A peer replies only when it has applied at least as much of the log as the requester. A message that it
 *     still holds then was not deleted by an entry that the requester has applied.
 *  2. Messages are stored only if the requester has applied nothing since it asked (repair_holds_log).
 *  3. A missing message counts as deleted only if a peer lacks it and does not miss it.
 *  4. It counts as lost only after every member has answered, or the operator has given it up
 *     (stream/loss.h). Until then the replica stays blocked, also across restarts.
 *
 * Only for file stores. Owner thread: the stream's. Times are monotonic nanoseconds unless named `wall`.
 *
 * Tests: test_repair_rounds, test_repair_sim */
#ifndef JETSTREAM_CLUSTER_REPAIR_H
#define JETSTREAM_CLUSTER_REPAIR_H

#include "jetstream/group_log/catchup.h"
#include "raft/raft.h"

#define REPAIR_NEVER     INT64_MAX
#define REPAIR_PEERS_MAX 16 /* a stream has at most five replicas, and twice that while it moves */
/* The server has one slot for repair rounds per this many bytes of its memory limit. A round uses about a
 * fifth of them. */
#define REPAIR_SLOT_BYTES (INT64_C(128) << 20)

/* All functions are required, and none may call the engine. */
struct repair_sink {
    void *ctx;
    void (*subscribe)(void *ctx, slice subject, bool on);
    /* Returns false when it is certain that no server listens. */
    bool (*send)(void *ctx, slice subject, slice reply, slice body);
    void (*log)(void *ctx, int level, const char *line); /* levels of store_hooks.log */
    /* Steps down if this replica leads the Raft group. */
    void (*step_down)(void *ctx);
    /* Reports that a repair has finished, so that messages may be back in the store. */
    void (*restored)(void *ctx);
    /* Requests a restart with an empty store. Either this store cannot take the fetched messages and a
     * verified peer has them all, or this store has no message and its last sequence is above the
     * leader's. */
    void (*reset)(void *ctx);
    /* Takes or returns one of the server's slots for rounds that store messages. Returns false if none is
     * free. */
    bool (*hold_slot)(void *ctx, bool hold);
};

/* The replica's current state, which the owner passes to each call. */
struct repair_view {
    int64_t now, wall;
    raft_id leader; /* 0: unknown */
    const raft_id *members;
    size_t member_count;
    uint32_t offline;   /* bit i: the server of members[i] is known to be down */
    uint64_t processed; /* the store reflects all entries up to this index */
    uint64_t begun;     /* if `current` is set, it reflects no entry above this index */
    bool complete;      /* no catch-up is running, and the log is being applied */
    bool current;
    bool leads; /* this replica assigns the sequences */
};

struct repair_status {
    bool damaged, blocked;
    uint64_t missing;                        /* sequences in the ranges that are known to be damaged now */
    uint64_t repaired;                       /* messages restored here since the stream was opened */
    uint64_t lost;                           /* sequences that no replica had */
    uint64_t supplied;                       /* messages sent to peers that were damaged */
    raft_id damaged_peers[REPAIR_PEERS_MAX]; /* peers that requested a repair in the last five seconds */
    size_t damaged_peer_count;
};

struct repair;

/* Creates the engine and subscribes to repair requests. `sync` is the assignment's catch-up subject, and
 * `random` makes the inbox unique. The stream must have its store and outlive the engine. */
struct repair *repair_new(const struct repair_sink *, struct stream *, raft_id self, slice sync,
                          uint64_t random);
/* Unsubscribes and frees the engine. */
void repair_free(struct repair *);

/* Starts or continues a round. Returns the latest time for the next call, or REPAIR_NEVER. */
int64_t repair_turn(struct repair *, const struct repair_view *);
/* Takes a message that came on one of the engine's subscriptions. Call repair_turn afterwards. */
void repair_message(struct repair *, const struct repair_view *, slice subject, slice reply, slice body);
/* Sends this replica's id and a flag to the other members as a *notice*, which the engine itself ignores. */
void repair_send_notice(struct repair *, const struct repair_view *, bool flag);
/* Returns the sender if the message is a notice, and otherwise 0. */
raft_id repair_notice_from(const struct repair *, slice subject, slice body, bool *flag);
/* Schedules a round that blocks nothing, as after a catch-up from a peer that may have had holes. */
void repair_recheck(struct repair *);

/* Returns true if the store is damaged or unverified. */
bool repair_is_blocked(const struct repair *);
/* Returns the unresponsive member that is the only one that may still have the missing messages, or 0. */
raft_id repair_awaited(const struct repair *);
/* Returns whether the log must not be applied now. */
bool repair_holds_log(const struct repair *);
/* Fills in the status for monitoring. */
void repair_status(const struct repair *, int64_t now, struct repair_status *);

#endif
