/* repair_private.h: the state of the repair engine and the functions that its source files share. Private to
 * them. Everything runs on the stream's thread, and repair.h defines the terms.
 *
 * repair.c runs the rounds, repair_fetch.c makes one *pass* over the wanted ranges with one peer, and
 * repair_serve.c replies to peers. Numbers on the wire are little-endian:
 *
 *     request  u8 version, u8 flags, 8 bytes requester, u64 log index, then u64 first, u64 last ...
 *     reply    u8 version, u8 flags, u64 last sequence examined, then u32 length, ENTRY_MESSAGE ...
 *              and with REPLY_MISSING at the end: u64 first, u64 last ..., u32 bytes of these ranges */
#ifndef JETSTREAM_CLUSTER_REPAIR_PRIVATE_H
#define JETSTREAM_CLUSTER_REPAIR_PRIVATE_H

#include "base/ack_window.h"
#include "jetstream/group_log/repair.h"
#include "store/repair.h"
#include "jetstream/stream/tiering.h"

#define REPAIR_VERSION    1
#define REPAIR_RANGES_MAX 1024 /* The most ranges in one request. */
/* A reply ends with the message that passes this size, halved as often as the request's flags say from bit
 * REQUEST_HALVINGS_AT on. */
#define REPAIR_REPLY_BYTES  (1u << 20)
#define REQUEST_HALVINGS_AT 4
#define REPAIR_RANGE_BYTES  ((size_t)16)

enum {
    REQUEST_DAMAGED = 1,
    /* The request has one range, and asks for the peer's deletions. A verified peer without losses replies
     * with its encoded store state instead of messages. This is needed because damage can also destroy
     * tombstones, which brings deleted messages back. */
    REQUEST_DELETIONS = 2,
    REQUEST_MISSING = 4, /* The reply should list ranges of missing messages (REPLY_MISSING). */
};
enum {
    REPLY_VERIFIED = 1, /* the peer has no reason to doubt its store */
    REPLY_INTACT = 2,   /* None of the peer's known damage overlaps the requested ranges. */
    /* The peer leads and has applied the requested index, but its last sequence is below the end of the
     * ranges. */
    REPLY_UNASSIGNED = 4,
    /* The reply ends with the ranges in which a message that the peer lacks may be lost rather than
     * deleted. */
    REPLY_MISSING = 16,
};

enum pass_state {
    PASS_WAITING,  /* waits for a reply until `at` */
    PASS_PAUSED,   /* sends the next request at `at` */
    PASS_DONE,     /* the peer has answered for all ranges */
    PASS_FAILED,   /* the peer timed out, stayed behind or sent a malformed reply */
    PASS_UNSTORED, /* the store has refused the messages with `rc` */
    PASS_DIVERGED, /* the store has no message, and ends after the leader's */
};

struct repair_pass {
    enum pass_state state;
    raft_id peer;
    bool by_catchup; /* the peer is a leader that only knows the catch-up protocol */
    bool heard, verified, intact;
    bool for_deletions;       /* REQUEST_DELETIONS comes before the ranges */
    uint64_t from;            /* the peer has replied for all sequences below this */
    struct store_range asked; /* from the first to the last sequence of the open request */
    int64_t at;
    int64_t progress_at;
    enum store_rc rc;
    struct byte_buf fetched;             /* entries that are not stored yet, a u32 length before each */
    size_t fetched_count, fetched_bytes; /* the bytes as they will be stored */
    uint64_t fetched_last;
    /* The ranges, in wire format, that were missing here when the pass began, and in which the peer reports
     * no damage. A message there that the peer does not send was deleted. */
    struct byte_buf vouched;
};

struct repair_round {
    bool runs;
    bool stores; /* the store was damaged at the start: the log is held, and replies are stored */
    raft_id peers[REPAIR_PEERS_MAX];
    size_t count, next;
    raft_id silent;        /* a peer that has not completed its pass, or 0 */
    bool silent_is_online; /* the server of such a peer is running */
};

struct repair {
    struct repair_sink sink;
    struct stream *stream;
    struct store *store;
    raft_id self;
    char sync[CATCHUP_SUBJECT_MAX];
    char requests[CATCHUP_SUBJECT_MAX]; /* $JSC.REPAIR.<8 of sync>.<our id> */
    char inbox[CATCHUP_SUBJECT_MAX];    /* $JSC.R.<8>.*; the last token is the request's number */
    bool inbox_open;
    uint32_t number;
    struct ack_window window; /* Measures the throughput of replies, to choose their size. */
    int64_t sent_at;          /* The time at which the last request was sent. */
    /* The number of a request that has timed out, and the time at which it was sent, or 0 if there is none.
     * The inbox stays subscribed for its reply, whose delay lengthens later timeouts. */
    uint32_t overdue;
    int64_t overdue_since;
    int64_t slow_reply; /* how long the last late reply took */
    struct entry_scratch room;

    struct repair_round round;
    struct repair_pass pass;
    int64_t next_round;
    raft_id leader; /* The Raft leader at the last turn. */
    raft_id holder; /* the peer at which a comparison has last found a missing message, or 0 */
    /* Another server implementation has written the store, and it has not been compared with a Go leader
     * yet. */
    bool is_inherited;
    bool announced;       /* the current damage has been logged */
    raft_id awaited;      /* see repair_awaited */
    unsigned rechecks;    /* background rounds that are still to be made */
    int64_t recheck_wait; /* The delay before the next background round. */
    /* Since the store was last in doubt, a round has heard from every peer that could help, or the background
     * rounds are used up. */
    bool compared;
    bool wants_deletions; /* REQUEST_DELETIONS has had no answer since the last damage */

    uint64_t repaired, repaired_before, lost, supplied;
    struct {
        raft_id id;
        int64_t at;
    } damaged_peers[REPAIR_PEERS_MAX];
};

/* Returns whether the store has used sequences and holds no message. */
bool repair_store_is_emptied(const struct repair *);
/* Returns whether the store itself suggests that messages are missing. */
bool repair_suspects_loss(const struct repair *);
void repair_log(const struct repair *, int level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Appends the store's missing ranges in the form of the wire. */
void repair_put_missing(const struct repair *, struct byte_buf *);
/* Writes the subject on which a member receives repair requests. */
void repair_subject(const struct repair *, raft_id member, char out[CATCHUP_SUBJECT_MAX]);

/* ---- repair_fetch.c ---- */
/* These three functions start a pass with a peer, send its requests and handle their timeouts, and handle a
 * reply. */
void repair_pass_begin(struct repair *, const struct repair_view *, raft_id peer);
void repair_pass_turn(struct repair *, const struct repair_view *);
void repair_pass_message(struct repair *, const struct repair_view *, slice subject, slice reply, slice body);
/* Lengthens the timeout if the subject is that of the overdue request. */
void repair_pass_late(struct repair *, slice subject, int64_t now);
/* Drops what was fetched and not stored. */
void repair_pass_end(struct repair *);

/* ---- repair_serve.c ---- */
/* Replies to a peer's request, and ignores a malformed one. */
void repair_serve(struct repair *, const struct repair_view *, slice reply, slice body);

#endif
