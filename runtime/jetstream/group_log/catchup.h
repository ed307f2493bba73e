/* catchup.h: transfers the messages that a replica lacks when the Raft log no longer has them.
 *
 * A snapshot names only the last sequence of the stream. The messages themselves travel outside the log
 * (docs/spec/jetstream-cluster.md 9). Each side has an engine without I/O: the *fetch* runs on the replica
 * that is behind, and the *feed* on the leader.
 *
 *     fetch --{"peer":..,"first_seq":..}-->   $JSC.SYNC.<8>          feed
 *           <--messages, gaps, an empty end-- $JSC.R.<8>
 *           --an empty ack, or an error-->    $JSC.ACK.<8>.<bytes>
 *
 * Both engines run on the stream's thread. `now` and deadlines are monotonic times. The engines copy the
 * slices that they keep. */
#ifndef JETSTREAM_CLUSTER_CATCHUP_H
#define JETSTREAM_CLUSTER_CATCHUP_H

#include "base/ledger.h"
#include "jetstream/group_log/entry.h"
#include "jetstream/stream/stream.h"

#define CATCHUP_SUBJECT_MAX 64
#define CATCHUP_NAME        8 /* length of a peer id, and of the random part of a subject */
/* The unacknowledged bytes for one replica follow its acks (base/ack_window.h), up to these bounds. */
#define CATCHUP_WINDOW      (INT64_C(64) << 20)
#define CATCHUP_WINDOW_MSGS 262144u
/* A turn of a feed ends once it has sent this many bytes. */
#define CATCHUP_STEP_BYTES (INT64_C(256) << 10)

/* The first byte of a message that carries the sending leader's store state (store_encode_state). That leader
 * is ahead of the snapshot, so it sends gaps for messages that later log entries have removed. Without those
 * messages, a limit on the replica would spare older messages that it evicted on the leader. The state
 * removes them too. It is sent before the last message. Its count of failed entries holds instead the last
 * log index that has changed the leader's store. */
#define CATCHUP_DELETES 0xd1
/* The type byte of a catch-up message that holds a chunk of the duplicate window. Two varints follow: the
 * chunk's offset and the total size. A replica whose Raft snapshot had no message IDs requests these chunks,
 * and gets them before the catch-up's last stream message. */
#define CATCHUP_IDS 0xd3

/* The transport to the other servers, in the system account. All functions are required. */
struct catchup_link {
    void *ctx;
    void (*subscribe)(void *ctx, slice subject, bool on);
    void (*send)(void *ctx, slice subject, slice reply, slice body); /* reply may be empty */
    void (*random)(void *ctx, void *buf, size_t len);
    void (*log)(void *ctx, int level, const char *line); /* levels of store_hooks.log */
};

struct catchup_request {
    slice peer; /* the requester's id */
    uint64_t first;
    uint64_t last;
    bool ranges;          /* the requester understands ENTRY_REMOVE_RANGE */
    bool deletes;         /* the requester understands CATCHUP_DELETES; Go servers ignore this field */
    bool ids;             /* The requester wants CATCHUP_IDS. */
    uint64_t min_applied; /* the feeder must have applied the log up to this index */
};
/* Appends the request as JSON. */
void catchup_put_request(struct byte_buf *, const struct catchup_request *);
/* Parses and validates a request. Its `peer` points into the scratch memory. */
enum entry_rc catchup_read_request(slice body, struct entry_scratch *, struct catchup_request *);

/* ---- the fetch ---- */

struct catchup_fetch {
    const struct catchup_link *link;
    struct byte_buf ids; /* The chunks of the duplicate window (CATCHUP_IDS) that have arrived. */
    struct stream *stream;
    struct entry_scratch room;
    uint64_t last;
    uint64_t min_applied;
    /* The store has the removals of the log up to this index; 0 if no feeder has said so. */
    uint64_t feeder_index;
    int64_t at; /* when catchup_fetch_turn is due; STORE_TIME_NONE after catchup_fetch_end */
    unsigned tries;
    bool asked; /* a request is outstanding, and `inbox` is subscribed */
    char inbox[CATCHUP_SUBJECT_MAX];
    char peer[CATCHUP_NAME];
};

/* Starts fetching all messages up to `last`. The struct must be zeroed or ended. It borrows the link and
 * the stream until catchup_fetch_end. `peer` is this server's id. */
void catchup_fetch_begin(struct catchup_fetch *, const struct catchup_link *, struct stream *,
                         const char peer[CATCHUP_NAME], uint64_t last, uint64_t min_applied, int64_t now);
static inline bool catchup_fetch_runs(const struct catchup_fetch *f)
{
    return f->stream != NULL;
}
/* Sends the request to the stream's `sync` subject, or repeats it after a timeout. Call it at the
 * time in `at`. The fetch retries until it is ended. */
void catchup_fetch_turn(struct catchup_fetch *, slice sync, int64_t now);
/* Abandons the current request or pause, and schedules a new request soon. Does nothing if no fetch is
 * running. */
void catchup_fetch_restart(struct catchup_fetch *, int64_t now);
/* Stores and acknowledges a message from the inbox, and ignores other subjects. Returns true once the
 * stream has reached `last`. */
bool catchup_fetch_message(struct catchup_fetch *, slice subject, slice reply, slice body, int64_t now);
/* Unsubscribes and resets the struct. Does nothing if no fetch is running. */
void catchup_fetch_end(struct catchup_fetch *);

/* ---- the feed ---- */

struct catchup_feed;

/* Creates the sender of a catch-up, which sends the requested range to `inbox`. `outstanding` limits the
 * unacknowledged bytes of all this server's catch-ups. The sender borrows it, the link and the stream. */
struct catchup_feed *catchup_feed_new(const struct catchup_link *, struct stream *,
                                      const struct catchup_request *, slice inbox, struct ledger *outstanding,
                                      int64_t now);
/* Unsubscribes, releases the feed's share of `outstanding`, and frees it. */
void catchup_feed_free(struct catchup_feed *);
/* Sends a bounded number of messages, and sets *more if it could send more at once. `index` is the last log
 * index that may have changed the store. Returns false when the feed has finished, failed or timed out; the
 * caller then frees it. */
bool catchup_feed_turn(struct catchup_feed *, uint64_t index, int64_t now, bool *more);
/* Returns the latest time for the next catchup_feed_turn. */
int64_t catchup_feed_deadline(const struct catchup_feed *);
/* Handles an ack or an error from the replica. Returns false if the subject is not this feed's. */
bool catchup_feed_on_ack(struct catchup_feed *, slice subject, slice body, int64_t now);
/* Returns whether a request only repeats the feed's own, whose messages are in flight. */
bool catchup_feed_serves(const struct catchup_feed *, const struct catchup_request *, slice inbox);
/* Returns the id of the replica that is being fed. */
slice catchup_feed_peer(const struct catchup_feed *);
/* Returns the number of sequences that are not sent yet or not acknowledged. */
uint64_t catchup_feed_lag(const struct catchup_feed *);

#endif
