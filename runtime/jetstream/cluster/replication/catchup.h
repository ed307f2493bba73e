/* catchup.h: a replica gets from its leader what its log no longer has.
 *
 * A snapshot names the last sequence of the stream; the messages themselves go beside the log, as they are
 * stored (docs/spec/jetstream-cluster.md 9). Two engines without I/O, one for each side:
 *
 *     fetch  --{"peer":..,"first_seq":..}--> $JSC.SYNC.<8>        feed
 *            <--messages, gaps, an empty end-- $JSC.R.<8>
 *            --empty, or why not--> $JSC.ACK.<8>.<bytes>
 *
 * Owner thread: that of the stream. Times: nanoseconds of the Unix epoch. Slices that go in are copied when
 * they are needed longer. */
#ifndef JETSTREAM_CLUSTER_CATCHUP_H
#define JETSTREAM_CLUSTER_CATCHUP_H

#include "base/ledger.h"
#include "jetstream/cluster/replication/entry.h"
#include "jetstream/stream/stream.h"

#define CATCHUP_SUBJECT_MAX 64
#define CATCHUP_NAME        8                   /* characters that tell one from the others */
#define CATCHUP_WINDOW      (INT64_C(64) << 20) /* bytes on their way to one replica */
#define CATCHUP_WINDOW_MSGS 262144u

/* The first byte of a message that carries the feeder's state (store_encode_state). The feeder is ahead of
 * the snapshot, so it sends gaps for messages that later entries removed. Without them a limit would spare
 * older messages here that it evicted there; the state removes those, too. It precedes the last message.
 * In place of the count of failed entries, the state has the last log index that has changed the feeder. */
#define CATCHUP_DELETES 0xd1

/* How messages go to the other servers, in the system account. */
struct catchup_link {
    void *ctx;
    void (*subscribe)(void *ctx, slice subject, bool on);
    void (*send)(void *ctx, slice subject, slice reply, slice body); /* reply may be empty */
    void (*random)(void *ctx, void *buf, size_t len);
    void (*log)(void *ctx, int level, const char *line); /* levels of store_hooks.log */
};

struct catchup_request {
    slice peer; /* who asks: its id */
    uint64_t first;
    uint64_t last;
    bool ranges;          /* it understands ENTRY_REMOVE_RANGE */
    bool deletes;         /* it understands CATCHUP_DELETES; other servers ignore this member */
    uint64_t min_applied; /* only who has applied this index of the log has all that is asked for */
};
void catchup_put_request(struct byte_buf *, const struct catchup_request *);
enum entry_rc catchup_read_request(slice body, struct entry_room *, struct catchup_request *);

/* ---- the replica that misses something ---- */

struct catchup_fetch {
    const struct catchup_link *link;
    struct stream *stream;
    struct entry_room room;
    uint64_t last;
    uint64_t min_applied;
    uint64_t
        feeder_index; /* the store has removals of the log up to this index; 0 if no feeder has said so */
    int64_t at;       /* when catchup_fetch_turn is to be called; STORE_TIME_NONE: nothing is missing */
    unsigned tries;
    bool asked; /* and the inbox is open */
    char inbox[CATCHUP_SUBJECT_MAX];
    char peer[CATCHUP_NAME];
};

/* Get all through `last`. The engine is zeroed, or was ended. `link` and `stream` are lent until then. */
void catchup_fetch_begin(struct catchup_fetch *, const struct catchup_link *, struct stream *,
                         const char peer[CATCHUP_NAME], uint64_t last, uint64_t min_applied, int64_t now);
static inline bool catchup_fetch_runs(const struct catchup_fetch *f)
{
    return f->stream != NULL;
}
/* At f->at: ask, or ask again. `sync`: the subject that the others listen to. */
void catchup_fetch_turn(struct catchup_fetch *, slice sync, int64_t now);
/* What came to its inbox. true: all is there. */
bool catchup_fetch_message(struct catchup_fetch *, slice subject, slice reply, slice body, int64_t now);
void catchup_fetch_end(struct catchup_fetch *);

/* ---- the leader ---- */

struct catchup_feed;

/* Begin to send. `outstanding`: bytes on their way from this server to all replicas. NULL without memory. */
struct catchup_feed *catchup_feed_new(const struct catchup_link *, struct stream *,
                                      const struct catchup_request *, slice inbox, struct ledger *outstanding,
                                      int64_t now);
void catchup_feed_free(struct catchup_feed *);
/* Sends the next messages. `index` is the last log index that may have changed the store. Returns false when
 * the feed has ended or failed, and sets *more if there is more to send in this turn. */
bool catchup_feed_turn(struct catchup_feed *, uint64_t index, int64_t now, bool *more);
/* When to call catchup_feed_turn at the latest. */
int64_t catchup_feed_at(const struct catchup_feed *);
void catchup_feed_clock_stepped(struct catchup_feed *, int64_t step);
/* An answer; false: it was not for this one. */
bool catchup_feed_answer(struct catchup_feed *, slice subject, slice body, int64_t now);
slice catchup_feed_peer(const struct catchup_feed *);
/* How many messages are still to be sent. */
uint64_t catchup_feed_lag(const struct catchup_feed *);

#endif
