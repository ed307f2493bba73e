/* tier.h: one stream's messages, of which the older ones lie in a bucket (docs/internals/tier.md).
 *
 * A tier is a struct store that wraps the stream's file store, the *local* store. It differs from store.h in
 * these points:
 *
 * 1. Every read may return STORE_AGAIN, for as long as the bucket is unreachable. No write or removal does.
 * 2. While the manifest has segments, the local store has no limits. The leader's turn enforces them by
 *    records.
 * 3. A purge or delete reports the right count only after tier_prepare_purge or tier_prepare_remove. A purge
 *    with `keep` needs that step to reach the bucket at all.
 * 4. store_encode_state and store_remove_range concern the local store alone, as catch-ups and repairs do.
 *
 * A tier belongs to the thread of its local store. Closing or destroying its store ends it.
 *
 * Tests: test_tier_reads, test_tier_crashes, test_tier_recovery, test_tier_ownership, test_tier_space,
 * test_tier_sim */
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
    int64_t local_bytes; /* The most bytes that stay in the local store, or -1 for no limit. */
    int64_t local_age;   /* The age in ns after which messages leave the local store, or 0 for no limit. */
    int64_t upload_interval;
    bool compress;
    bool take_over; /* a recovered stream may delete the objects of the old one */
    struct tier_origin origin;
    bool read_only; /* the recovery leaves the bucket as it is */
    /* Commands from the operator. Each names the state that it applies to, so it has no further effect if it
     * stays in the stream's metadata. */
    /* If it equals tier_status.recoveries + 1, the stream takes its objects from every other writer. */
    uint64_t seize;
    /* A value of tier_status.version. The garbage up to that version has no grace period. */
    uint64_t reclaim;
    uint64_t skip; /* a sequence whose segment is dropped if its object is lost */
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
    struct store_limits limits; /* The limits that the local store has. */
    bool replicated;
    /* `changed`, `progress`, `ready` and `log` are required. The first two must cause a turn, as `ready`
     * does. */
    struct store_hooks hooks;
    /* These callbacks get hooks.ctx. `wake` requests a turn. `propose` proposes a record to the Raft log, or
     * returns false. `put_config` appends the stream's configuration as JSON. */
    void (*wake)(void *ctx);
    bool (*propose)(void *ctx, slice record);
    void (*put_config)(void *ctx, struct byte_buf *);
    /* `put_facts` appends the stream's extra state (its facts) for a checkpoint that ends at `last`.
     * `take_facts` gives those bytes, which may be empty, to each replica of a recovered stream, and returns
     * false on allocation failure. */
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

/* The stream's state, as the tier gets it for one turn. */
struct tier_view {
    int64_t now, wall; /* The present time on the monotonic clock and on the stream's wall clock. */
    bool replicated;
    bool leads;
    bool busy;     /* a removal is between two of its steps */
    bool outdated; /* this server may have missed an update of the stream */
    bool trusts_wall;
    uint64_t visible; /* The last sequence that readers may see. Later messages could still be rolled back. */
};
/* Does the work that is due. Returns the monotonic time for the next call, or INT64_MAX. */
int64_t tier_turn(struct tier *, const struct tier_view *);
/* Gives up the leader's work. Call it at every change of leader. */
void tier_step_down(struct tier *);
/* Makes a leader upload its present messages and a checkpoint at once, unless that fails. A follower gives
 * its leader time for that. The tier may be NULL. */
void tier_upload_now(struct tier *);
/* Requests a turn if the server's disk is nearly full and this stream could free some of it. Other streams
 * fill the disk without causing a turn, so call it about once a second. The tier may be NULL. */
void tier_wake_if_disk_full(struct tier *);
/* Returns whether the local store enforces the limits. */
bool tier_limits_are_local(const struct tier *);
/* Returns whether the stream still waits for the checkpoint of its origin. Reads wait meanwhile. */
bool tier_is_recovering(const struct tier *);
/* Works like tier_is_recovering for any store. During a recovery, the store's state and subjects lack the
 * recovered messages. */
bool tier_store_is_recovering(struct store *);
/* Returns true from the start of a recovery until its take-over. */
bool tier_is_borrowed(const struct tier *);

/* ---- requests ---- */

/* These load the indexes that the removal needs for its count. They return STORE_OK, an error, or STORE_AGAIN
 * as a read does. tier_prepare_purge also replaces *keep by the equivalent *below. */
enum store_rc tier_prepare_purge(struct tier *, slice filter, uint64_t *below, uint64_t *keep);
enum store_rc tier_prepare_remove(struct tier *, uint64_t seq);
#define TIER_OUTDATED_TEXT                                                                            \
    "is read-only, because its tier has a newer checkpoint than this store; choose with `midge tier " \
    "recover --replace` or `midge tier take-over`"
/* Returns STORE_OK if the leader may accept a message. Returns STORE_AGAIN for a few seconds while it checks
 * whether its store was restored from an outdated disk snapshot, and STORE_OLD_UPDATE if it was. */
enum store_rc tier_check_may_publish(const struct tier *);
/* Returns whether the message counts still include removed messages, and will soon be corrected from the
 * segments' indexes. hooks.ready is called when that is done, or when a download fails. */
bool tier_is_recounting_messages(struct tier *);
/* Returns true if the read that has just returned STORE_AGAIN waits for an object that has been unreadable
 * for seconds. A request should then fail, while a consumer keeps waiting. */
bool tier_is_stalled(const struct tier *);

/* Returns whether the store is a tier of which some object has been unreadable for seconds. */
bool tier_store_is_unavailable(struct store *);
/* Returns whether the store is a tier that needs downloads to answer for some subjects. store_subject_state
 * and store_filtered_state then return STORE_UNAVAILABLE for those. */
bool tier_store_is_folded(struct store *);
/* Sets *last to the sequence of the filter's last match, or 0. If that takes a download, it returns
 * STORE_AGAIN if `may_wait` is set and the bucket works, and otherwise STORE_UNAVAILABLE. */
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
/* Holds reads back, or releases them. That is needed because a catch-up leaves out messages that only later
 * records put in the manifest. */
void tier_hold_reads(struct tier *, bool hold);
/* Returns the first sequence that every replica must have on its disk. */
uint64_t tier_first_local(const struct tier *);

/* ---- monitoring ---- */

struct tier_status {
    const char *state;  /* "on", "recovering", "recalling" or "off" */
    const char *prefix; /* empty before the first upload */
    uint64_t segments, object_bytes, manifest_bytes, garbage;
    /* The number of garbage objects that are not deleted yet. During a reclaim, only those that it covers. */
    uint64_t retained;
    uint64_t version, recoveries; /* The manifest's version, and its count of recoveries. */
    bool read_only;
    uint64_t local_bytes, remote_bytes, remote_msgs;
    uint64_t uploaded;      /* the last sequence in the bucket */
    bool checkpointed;      /* a recovery would find all segments, removals and updates */
    bool is_estimate;       /* The counts may include removed messages, or the subjects were sampled. */
    bool borrowed;          /* The stream was recovered, and has not taken the objects over. */
    uint64_t pending_bytes; /* not uploaded yet */
    int64_t lag;            /* on the leader: the age of the oldest message that is not uploaded, in ns */
    uint64_t cache_hits, cache_misses, errors; /* since the stream was opened */
    const char *error;                         /* The present error, or NULL. */
};
/* Fills in the status. Its texts are valid until the next call of the tier. The cost is proportional to the
 * number of segments. */
void tier_status(struct tier *, struct tier_status *);

#endif
