/* tier.h: one stream's messages, of which the older ones lie in a bucket (docs/internals/tier.md).
 *
 * A tier is a struct store that wraps the stream's file store, the *local* store. It differs from store.h in
 * these points:
 *
 * 1. Every read may return STORE_AGAIN, for as long as the bucket is away. No change does.
 * 2. While the manifest has segments, the local store has no limits. The leader's turn enforces them by
 * records.
 * 3. A purge or delete reports the right count only after tier_prepare_purge or tier_prepare_remove. A purge
 * with `keep` needs that step to reach the bucket at all.
 * 4. store_encode_state and store_remove_range concern the local store alone, as catch-ups and repairs do.
 *
 * A tier belongs to the thread of its local store. Closing or destroying its store ends it. */
#ifndef TIER_TIER_H
#define TIER_TIER_H

#include "tier/manifest.h"
#include "tier/service.h"

/* The checkpoint from which a new stream takes its messages. `checkpoint.version` is 0 if there is none. */
struct tier_origin {
    uint64_t id;
    char prefix[TIER_PREFIX_MAX]; /* empty, unless the stream has moved from another account */
    struct tier_object checkpoint;
    uint64_t last; /* the checkpoint's last sequence */
};

struct tier_settings {
    bool on;             /* false: the tier brings its messages back to the disks */
    bool is_possible;    /* the stream has no feature that rules a tier out */
    int64_t local_bytes; /* -1: no bound */
    int64_t local_age;   /* ns; 0: no bound */
    int64_t upload_interval;
    bool compress;
    bool take_over; /* a recovered stream may delete the objects of the old one */
    struct tier_origin origin;
    bool read_only; /* the recovery leaves the bucket as it is */
    /* Commands. Each names what it applies to, so that it does nothing when it stays in the metadata. */
    uint64_t seize;   /* tier_status.recoveries + 1: the stream takes its objects from every other writer */
    uint64_t reclaim; /* tier_status.version: the garbage up to here has no grace period */
    uint64_t skip;    /* a sequence whose segment is dropped if its object is lost */
};

/* Where a stream runs. `dir` must stay valid until the tier is opened. */
struct tier_host {
    struct tier_service *service;
    struct env_loop *loop;
    const char *dir;
};

struct tier_options {
    struct tier_host host;
    struct store *local;
    slice account, stream; /* copied */
    int64_t created;
    struct tier_settings settings;
    struct store_limits limits; /* that the local store has */
    bool replicated;
    /* `changed`, `progress`, `ready` and `log` are required. The first two must cause a turn, as `ready`
     * does. */
    struct store_hooks hooks;
    /* These get hooks.ctx. The first asks for a turn. The second proposes a record to the Raft log, or
     * returns false. The third appends the stream's configuration as JSON. */
    void (*wake)(void *ctx);
    bool (*propose)(void *ctx, slice record);
    void (*put_config)(void *ctx, struct byte_buf *);
    /* The first appends what a checkpoint that ends at `last` should know besides its messages. The second
     * gives those bytes, or none, to each replica of a recovered stream, and returns false on allocation
     * failure. */
    void (*put_facts)(void *ctx, uint64_t last, struct byte_buf *);
    bool (*take_facts)(void *ctx, slice facts);
};

/* Returns false if the directory is known to have no manifest. */
bool tier_is_stored(const struct tier_host *);
/* Reads the manifest, if there is one, and takes over the local store. The owner must pass that store's
 * reports to the two functions below as soon as *out is set, which happens during the call. Downloads
 * nothing. After a failure, which it logs, *out is NULL and the store is still the caller's. */
enum store_rc tier_open(const struct tier_options *, struct tier **out);
void tier_local_changed(struct tier *, int64_t msgs, int64_t bytes, uint64_t seq, slice subject);
void tier_local_progress(struct tier *, enum store_rc);
struct store *tier_store(struct tier *);
/* Call it after every update of the stream. */
void tier_configure(struct tier *, const struct tier_settings *);
/* After a failed write of the local store, undoes the changes of the manifest that are not durable. */
enum store_rc tier_roll_back(struct tier *);
/* Returns false while tier.db may lack a removal that the messages through sequence `seq` have caused. */
bool tier_has_saved_rollup(const struct tier *, uint64_t seq);

/* The stream in one turn. */
struct tier_view {
    int64_t now, wall; /* of the monotonic clock and of the stream's wall clock */
    bool replicated;
    bool leads;
    bool busy;     /* a removal is between two of its steps */
    bool outdated; /* this server may have missed an update of the stream */
    bool trusts_wall;
    uint64_t visible; /* later messages could still be rolled back */
};
/* Does the work that is due. Returns the monotonic time for the next call, or INT64_MAX. */
int64_t tier_turn(struct tier *, const struct tier_view *);
/* Gives up the leader's work. Call it at every change of leader. */
void tier_step_down(struct tier *);
/* Makes a leader upload its present messages and a checkpoint at once, unless that fails. A follower gives
 * its leader time for that. The tier may be NULL. */
void tier_flush(struct tier *);
/* Asks for a turn if the server's disk is nearly full and this stream could free some of it. Other streams
 * fill the disk without causing a turn, so call it about once a second. The tier may be NULL. */
void tier_watch_disk(struct tier *);
/* Returns whether the local store enforces the limits. */
bool tier_limits_are_local(const struct tier *);
/* Returns whether the stream still waits for the checkpoint of its origin. Reads wait meanwhile. */
bool tier_is_recovering(const struct tier *);
/* The same for any store. Its state and its subjects lack the recovered messages meanwhile. */
bool tier_store_is_recovering(struct store *);
/* Returns true from the start of a recovery until its take-over. */
bool tier_is_borrowed(const struct tier *);

/* ---- requests ---- */

/* These load the indexes that the removal needs for its count. They return STORE_OK, an error, or STORE_AGAIN
 * as a read does. The first also replaces *keep by the equivalent *below. */
enum store_rc tier_prepare_purge(struct tier *, slice filter, uint64_t *below, uint64_t *keep);
enum store_rc tier_prepare_remove(struct tier *, uint64_t seq);
/* Returns true if the read that has just returned STORE_AGAIN waits for an object that has been unreadable
 * for seconds. A request should then fail, while a consumer keeps waiting. */
bool tier_is_stalled(const struct tier *);

/* Returns whether the store is a tier of which some object has been unreadable for seconds. */
bool tier_store_is_away(struct store *);
/* Returns whether the store is a tier that needs downloads to answer for some subjects. store_subject_state
 * and store_filtered_state then return STORE_UNAVAILABLE for those. */
bool tier_store_is_folded(struct store *);
/* Sets the sequence of the filter's last match, or 0. If that takes a download, it returns STORE_AGAIN with
 * `may_wait` while the bucket works, and otherwise STORE_UNAVAILABLE. */
enum store_rc tier_last_of(struct tier *, slice filter, bool may_wait, uint64_t *last);
/* Returns the number of subjects that store_state leaves out, which is an estimate if there are very many. */
uint64_t tier_folded_subjects(struct tier *);

/* ---- replicas ---- */

/* Applies a committed record. STORE_BAD_STATE means that this replica's manifest is not the leader's. */
enum store_rc tier_apply(struct tier *, slice record);
/* Appends the manifest for a snapshot, or nothing if it is empty. */
void tier_encode(struct tier *, struct byte_buf *);
/* Takes the manifest of a snapshot whose local messages begin at `first`. Blocks until that is durable.
 * Returns STORE_OLD_UPDATE, and changes nothing, if this replica's manifest is newer. */
enum store_rc tier_install(struct tier *, slice manifest, uint64_t first);
/* Makes reads wait, or go on. A catch-up leaves out messages that only later records put in the manifest. */
void tier_hold_reads(struct tier *, bool hold);
/* Returns the first sequence that every replica must have on its disk. */
uint64_t tier_first_local(const struct tier *);

/* ---- monitoring ---- */

struct tier_status {
    const char *state;  /* "on", "recovering", "recalling" or "off" */
    const char *prefix; /* empty before the first upload */
    uint64_t segments, object_bytes, manifest_bytes, garbage;
    uint64_t retained;            /* garbage that is not deleted yet; during a reclaim, only its part */
    uint64_t version, recoveries; /* of the manifest */
    bool read_only;
    uint64_t local_bytes, remote_bytes, remote_msgs;
    uint64_t uploaded;      /* the last sequence in the bucket */
    bool checkpointed;      /* a recovery would find all segments, removals and updates */
    bool borrowed;          /* it was recovered, and has not taken the objects over */
    uint64_t pending_bytes; /* not uploaded yet */
    int64_t lag;            /* on the leader: the age of the oldest message that is not uploaded, in ns */
    uint64_t cache_hits, cache_misses, errors; /* since the stream was opened */
    const char *error;                         /* the present trouble, or NULL */
};
/* The texts are valid until the next call of the tier. The cost is proportional to the number of segments. */
void tier_status(struct tier *, struct tier_status *);

#endif
