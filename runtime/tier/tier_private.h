/* tier_private.h: the state of a tier, and the calls between its files.
 *
 *     tier.c      opening, turns, jobs and reports      apply.c    records, snapshots, and the disk's front
 *     save.c      tier.db and the durable watermark     fetch.c    indexes and chunks in memory
 *     read.c      reads of messages                     query.c    counts and subjects
 *     change.c    writes and removals                   lead.c     the leader's decisions
 *     upload.c    segments and checkpoints              trim.c     the stream's limits
 *     garbage.c   deleting objects                      recall.c   recovery, and turning the tier off
 *     members.c   whether the replicas share the bucket
 *     standing.c  whether the leader may write          probe.c    matches in folded segments
 *     census.c    lists of their subjects               inspect.c  whether objects still exist
 *     incomplete.c  uploaded messages that the disk lacks */
#ifndef TIER_TIER_PRIVATE_H
#define TIER_TIER_PRIVATE_H

#include "base/sync_exemption.h"
#include "store/listing.h"
#include "tier/claim.h"
#include "tier/fold.h"
#include "tier/frozen.h"
#include "tier/record.h"
#include "tier/service_private.h"
#include "tier/stored.h"
#include "tier/tier.h"

#include <assert.h>

/* A request fails when an object has been unreadable for so long. */
#define TIER_STALL_NS (3 * NS_PER_SECOND)
/* The leader treats a proposal as lost if it has not been applied within this time. */
#define TIER_PROPOSAL_NS (3 * NS_PER_SECOND)

/* Failures in a row. Zeroed after a success. */
struct backoff {
    unsigned failures;
    int64_t since, retry_at;
};

enum tier_activity {
    TIER_CLAIMING,
    TIER_UPLOADING,
    TIER_READING,
    TIER_DELETING,
    TIER_SAVING,
    TIER_SHARING,
    TIER_INSPECTING,
    TIER_ACTIVITIES
};

struct tier_trouble {
    struct backoff backoff;
    struct bucket_error error;
};

/* `work` runs on another thread, and may use the tier's constant members. `done` also runs after a close. */
struct tier_job {
    bool (*work)(struct tier_job *);
    void (*done)(struct tier_job *);
    struct tier *tier;
    struct ledger *slots;  /* The quota of job slots from which this job holds one, or NULL. */
    struct tier_job *next; /* The next job in the queue of jobs that wait for a slot. */
    bool ok;
    struct bucket_error error;
};

/* Counts of records. A *removal* is one whose confirmation waits for tier.db. */
struct record_counts {
    uint64_t all, removals;
};

struct tier_saving {
    struct byte_buf records; /* The records that no save batch has taken yet. */
    uint64_t watermark_cap;  /* The durable watermark before the first removal in `records`, or UINT64_MAX. */
    int64_t due;
    struct save_batch *batch;
    struct record_counts made, saved;
    uint64_t saved_version, saved_evicted;
    uint64_t saved_last; /* the stream's last sequence when the last saved batch was filled */
    /* The sizes of tier.db and of its first frame. 0 means that the file must be written whole. */
    size_t size, base_size;
    bool rolled_back;
    bool has_marked;      /* set_tier_flag_in_meta_inf has run since the stream was opened or updated. */
    pthread_mutex_t lock; /* Protects the writes to the file, and the members below. */
    uint64_t generation;  /* A batch of an earlier generation writes nothing. */
    bool has_directory;   /* the name of the stream's directory is durable */
};

/* The state that only the leader keeps. It is zeroed at a change of leader. */
struct tier_leading {
    /* The manifest version for which a numbered record is in flight. The proposal expires at
     * proposed_until. */
    uint64_t proposed_on;
    int64_t proposed_until;
    /* The bound of the cut that is in flight. The proposal expires at trimmed_until. */
    uint64_t trimmed_below;
    /* The bound of a deferred cut, and the sequence of the message that causes it and must be durable
     * first. */
    uint64_t excess_below, excess_of;
    int64_t trimmed_until, aged_at;
    struct upload *upload; /* The oldest upload of the current wave (upload.c), or NULL. */
    int64_t small_upload_at, checkpoint_at, rewrite_at, reviewed_at;
    /* The values of tier.changes when the segments were last examined, and when the last checkpoint was
     * started. */
    uint64_t reviewed, checkpointed;
    /* The stream's last sequence when the leader last counted a change because the newest messages were
     * removed before their upload. */
    uint64_t noted_last;
    struct frozen *frozen; /* The frozen clone of the manifest (frozen.h), or NULL. */
    bool knows_purges;     /* tier.purged_after also covers the purges from before this server started. */
    /* The stream's last sequence at the latest purge that did more than remove the oldest messages. Messages
     * up to it may be new versions of the purged data (see tier.purged_after). */
    uint64_t replaced_after;
    bool expects_purge;    /* A client has just requested a purge of the oldest messages. */
    int64_t compare_at;    /* When a replica next checks whether its disk lacks uploaded messages. */
    uint64_t review_from;  /* the sequence after the last rewrite that could not read its segments */
    bool rewrote;          /* the last segment that was uploaded replaced others */
    bool no_erase;         /* nothing was erased since the last wave of uploads began */
    uint64_t waiting_seq;  /* the first message that is not uploaded, or 0 */
    int64_t waiting_since; /* on the monotonic clock */
    /* The checkpoint at the last scan of the garbage list. The next scan is at collect_at. */
    uint64_t collected;
    int64_t collect_at;
    struct recall *recall;
    /* The size of the last segment if it reached the limit on messages or subjects, and otherwise 0. */
    uint64_t full_size;
    bool checkpoint_is_stuck; /* The put of the last checkpoint failed because the bucket is full. */
    /* A client has lowered a stream limit, and no checkpoint has been stored since it took effect. */
    bool has_lower_limit;
    /* The message count, the value of tier.requests and the last sequence at the previous checkpoint. They
     * decide which checkpoints stay for the grace period. */
    uint64_t checkpoint_msgs, checkpoint_requests, checkpoint_last;
    uint64_t kept_through; /* The last sequence of the newest checkpoint that is kept. */
    int64_t keep_at, keep_large_at;
    /* The fields below belong to the audits of the stream's right to write to the bucket (standing.c). */
    /* The last audit has proven, or refused, this stream's claim to write to the bucket. */
    bool proven, refused;
    /* The bucket has a later checkpoint than this store knows, so the stream takes no messages. */
    bool is_outdated;
    bool has_verdict;     /* The first check of the bucket has ended, or has taken too long. */
    int64_t verdict_by;   /* The deadline of the first check of the bucket, or 0 before it has begun. */
    int64_t proven_since; /* The time of the first successful audit, or 0. */
    /* `disputes`: a clone of this stream has written a newer checkpoint. `is_disputed`: a clone has reported
     * that this stream has overtaken it. */
    bool disputes, is_disputed;
    /* A clone has marked the stream as deleted in the bucket, and a new checkpoint must cancel that mark. */
    bool revives;
    int64_t audit_at, full_audit_at;
    struct tier_object audited; /* the checkpoint at the last full audit */
    int64_t seizing_since;      /* The time at which a take-over began to inspect the segments, or 0. */
    /* The checkpoint that preceded the first one that this leader wrote. It is passed on as
     * tier_claim.parent. */
    struct tier_object parent;
    uint64_t skipped; /* The sequence of the operator's last skip command that was refused, or 0. */
    /* The object that a skip command names, once the bucket has confirmed that it is lost. */
    struct tier_object lost;
};

struct tier_members {
    struct byte_buf ids;
    /* `checking`: a pool job is looking for the object that each replica writes to its bucket (members.h).
     * `share_bucket`: it has found them all, so all replicas use this bucket. */
    bool checking, share_bucket;
};

/* The state of a stopping follower, which stays up for as long as its leader keeps changing the manifest. */
struct tier_escort {
    /* True while the follower delays its stop. */
    bool runs;
    uint64_t version; /* The version of the manifest in the last turn. */
    int64_t until;    /* The deadline of the wait, or 0 before the first turn. */
};

struct tier {
    struct store_wrapper wrapper;
    struct store *local;
    struct tier_service *service; /* constant, like `options` */
    struct tier_options options;
    struct tier_settings settings;
    /* The tier was turned off, but its messages do not fit the disk. This leader keeps settings.on set
     * meanwhile. */
    bool recall_waits;
    struct manifest manifest;
    uint64_t changes; /* Counts the changes that may outdate the checkpoint, starting at 1. */
    /* After a purge, a checkpoint of the manifest could show a state that the stream never had (frozen.h),
     * until the messages up to this sequence are uploaded. */
    uint64_t purged_after;
    struct store_limits limits;
    bool limits_are_local;
    struct tier_view view;
    int64_t due;
    unsigned jobs;
    bool closed, held, stalled, deleting, adopting, auditing, inspecting;
    struct tier_job *queued; /* The jobs that wait for a slot, oldest first. */
    uint64_t requests;       /* counts the clients' removals and updates */
    enum place_finding place;
    /* The time by which a running original of a cloned stream would have objected to this process (claim.h).
     * It is 0 until this process has linked a checkpoint. */
    int64_t unopposed_at;
    bool is_vetted; /* This process has verified that the bucket has no later checkpoint than the store. */
    /* The clock for garbage grace periods, which runs only while the stream is open, and when it was read. */
    int64_t clock, clock_at;
    uint64_t loaded_version; /* The version of the manifest in tier.db when the tier was opened. */
    uint64_t uncompared;     /* the disk may lack messages of the segments up to this sequence */
    /* The last sequence of the newest segment of which the disk lacks messages, or 0. */
    uint64_t incomplete;
    uint64_t lost_bytes; /* The sum of the store's loss counters, which changes with each new loss. */
    struct store_range covered_loss; /* Sequences that the local store has lost but the bucket has. */
    /* True while this leader uploads its messages through `flush_through` for tier_upload_now. */
    bool flushes;
    uint64_t flush_through;
    struct tier_escort escort;

    /* Suppresses change reports to the owner while messages move between the disk and the bucket. */
    bool muted;
    uint64_t reported_msgs, reported_bytes, reported_remote;
    uint64_t local_subjects;
    /* The number of subjects with both local and remote messages. It is valid only if shared_known is set. */
    uint64_t shared_subjects;
    bool shared_known;
    /* The index of local and remote subjects together, or NULL. It is built when a listing needs it. */
    struct subject_index *merged;

    uint64_t reports; /* counts the changes of the messages */
    struct census *censuses;
    struct table tallies;
    /* The times of the next sweep of idle `tallies`, of the next search for subjects whose last sequence is
     * uncertain, and of the next attempt to fold segments (fold.h). */
    int64_t tallies_at, settle_at, fold_at;
    /* The value of manifest.reshaped when the purge bounds (cuts) were last checked for obsolete ones. */
    uint64_t cuts_reviewed;

    struct resident *residents;
    struct load *loads;
    int64_t sweep_at;
    struct tier_saving saving;
    struct tier_leading leading;
    struct tier_members members;
    struct tier_trouble troubles[TIER_ACTIVITIES];
    struct bucket_error wait_text; /* The buffer for the error about a lost object. */
    uint64_t cache_hits, cache_misses, errors;
    char texts[];
};

static inline struct tier *tier_of(struct store *s)
{
    return (struct tier *)s;
}
static inline struct store_state local_state(const struct tier *t)
{
    struct store_state st;
    store_state(t->local, &st);
    return st;
}
/* Returns the segment at a position if it is remote, and otherwise NULL. */
static inline struct tier_segment *remote_at(const struct tier *t, size_t i)
{
    const struct manifest *m = &t->manifest;
    return i < m->count && m->segments[i]->last <= m->split ? m->segments[i] : NULL;
}
static inline bool tier_may_be_torn(const struct tier *t)
{
    return t->purged_after > t->manifest.uploaded;
}
/* Returns true if the time has come, and otherwise asks for a turn then. */
static inline bool tier_is_time(struct tier *t, int64_t at)
{
    if (at > t->view.now && at < t->due)
        t->due = at;
    return at <= t->view.now;
}
static inline void tier_turn_in(struct tier *t, int64_t ns)
{
    t->due = t->view.now + ns < t->due ? t->view.now + ns : t->due;
}

/* ---- tier.c ---- */

__attribute__((format(printf, 3, 4))) void tier_log(const struct tier *, int level, const char *format, ...);
void tier_drop_merged(struct tier *);
/* Starts a job. A job for the bucket is queued until a turn ends with a free job slot, unless the caller has
 * reserved a slot and set job->slots. If the job cannot start, `done` runs at once with a failure. */
void tier_start_job(struct tier *, struct tier_job *, bool on_disk);
void backoff_fail(struct tier *, struct backoff *);
/* Records the outcome of an activity, and logs when it starts or stops failing. `error` is NULL for a
 * success. */
void tier_record_outcome(struct tier *, enum tier_activity, const char *error);
/* Connects a new manifest to the tier. */
void tier_observe(struct tier *);
/* Reports, as one change, by how much the totals differ from the reports so far. */
void tier_report(struct tier *);

/* ---- apply.c ---- */

/* Reads tier.db in place of the present manifest. */
enum store_rc tier_load(struct tier *);
/* Brings the local store in line with a manifest that was just read or installed. */
enum store_rc tier_align_local_store(struct tier *);
/* Drops the local copy of the next evicted segment, once its record is durable. */
void tier_drop_evicted(struct tier *);
/* Calls `fn` for each part of the range in which the local store has no message. Returns the number of
 * messages. */
uint64_t tier_local_gaps(struct tier *, struct store_range, store_range_fn fn, void *ctx);

/* ---- save.c ---- */

enum save_urgency {
    SAVE_LAZILY, /* The record may be lost in a crash, because the leader would repeat it. */
    SAVE_SOON,
    SAVE_REMOVAL, /* The durable watermark does not advance until the record is saved. */
};
/* Queues a record that the manifest has applied. With an empty record the file is written whole. */
void tier_save_record(struct tier *, slice record, enum save_urgency);
void tier_save_turn(struct tier *);
/* Makes the local store and then the whole manifest durable. It blocks. */
enum store_rc tier_save_now(struct tier *);
/* Waits for a write that has begun, and cancels the others. */
void tier_save_cancel(struct tier *);
/* Marks the present manifest as saved, without writing it. */
void tier_mark_all_saved(struct tier *);
void tier_progress(struct store *, struct store_progress *);

/* ---- fetch.c: results are STORE_OK, STORE_AGAIN or STORE_NO_MEMORY, and stay valid until the next turn ----
 */

enum store_rc tier_want_index(struct tier *, struct tier_segment *);
/* Gets a message of a segment that has its index. A reader that moves forward passes its filter, for
 * read-ahead. */
enum store_rc tier_want_message(struct tier *, struct tier_segment *, const struct index_entry *,
                                const struct store_filter *forward, struct store_msg *);
/* Works like tier_want_message for a reader that moves backward through all messages. It loads whole chunks,
 * and reads ahead. */
enum store_rc tier_want_backward(struct tier *, struct tier_segment *, const struct index_entry *,
                                 struct store_msg *);
/* Gets a message, and keeps a copy that outlasts the chunk, for a reader that needs many messages at once. */
enum store_rc tier_want_copy(struct tier *, struct tier_segment *, const struct index_entry *,
                             struct store_msg *);
/* Moves the index into a segment that lacks one. The caller's index is empty afterwards. */
void tier_take_index(struct tier *, struct tier_segment *, struct segment_index *);
/* Frees the segment's data that is loaded in memory. */
void tier_unload(struct tier *, struct tier_segment *);
/* Frees the loaded data of all segments, and forgets the downloads. */
void tier_unload_all(struct tier *);
void tier_fetch_turn(struct tier *);

/* Returns the entry after the last one whose bytes follow those that tier_want_message has just returned. */
const struct index_entry *tier_find_end_of_loaded_chunk(const struct tier_segment *,
                                                        const struct index_entry *);
/* Gets the pages of a segment's summary that can match. *whole says whether they are all. The caller releases
 * them after it has read them. */
enum store_rc tier_want_pages(struct tier *, struct tier_segment *, struct store_filter,
                              struct summary_cursor **, bool *whole);
void tier_release_pages(struct summary_cursor *);
/* Returns whether indexes and chunks exceed the server's budget. */
static inline bool tier_exceeds_memory_budget(const struct tier *t)
{
    return ledger_used(&t->service->memory) > ledger_limit(&t->service->memory);
}

/* ---- probe.c: searches in folded segments, with the same result codes as fetch.c ---- */

enum { PROBES_AHEAD = 12 }; /* downloads that one search keeps in flight */

/* Returns false if the segment is known to have no match. It downloads nothing. */
bool probe_may_match(const struct tier *, const struct tier_segment *, struct store_filter);
/* Reports the live messages of each matching subject, in one or more calls. `fn` returns false on allocation
 * failure. If it is NULL, the call only starts the download. */
typedef bool (*probe_fn)(void *ctx, slice subject, const struct tier_tally *);
enum store_rc probe_subjects(struct tier *, struct tier_segment *, struct store_filter, probe_fn fn,
                             void *ctx);
/* Both functions sum up a segment's matches, and remember the result. probe_tally_from_memory returns false
 * where probe_tally would download. */
bool probe_tally_from_memory(struct tier *, struct tier_segment *, struct store_filter, struct tier_tally *);
enum store_rc probe_tally(struct tier *, struct tier_segment *, struct store_filter, struct tier_tally *);
/* Starts the downloads for the segments in the range that follow or precede a position. */
void probe_ahead(struct tier *, size_t position, bool forward, struct store_filter, struct store_range);
/* Sets *last to the sequence of the filter's last match among the folded segments in the range, or 0. If that
 * needs a download and `loads` is false, returns STORE_UNAVAILABLE instead of STORE_AGAIN. */
enum store_rc probe_last(struct tier *, slice filter, struct store_range, bool loads, uint64_t *last);
/* Remembers which subjects a segment with an index has, if the ends do not track them all. */
void probe_learn(struct tier *, struct tier_segment *);
void probe_forget(struct tier *, struct tier_segment *);
/* Folds the segments that exceed the budget. */
void tier_fold(struct tier *);
void probe_turn(struct tier *);

/* ---- census.c ---- */

/* Gets an index with the matching subjects of the remote messages. It may lack recent removals. */
enum store_rc census_remote(struct tier *, slice filter, struct subject_index **);
/* Implements store_wrapper.index_for. */
enum store_rc tier_index_for(struct store *, slice filter, bool counts, bool begins, struct subject_index **);
/* Frees the indexes that are idle, or all. */
void census_sweep(struct tier *, bool all);

/* ---- standing.c ---- */

/* Returns false if the stream is read-only whatever the bucket says. */
bool tier_is_writer(const struct tier *);
/* Returns why the stream is read-only although the operator wants it writable, or NULL. */
const char *tier_standing_problem(const struct tier *);
void tier_time_out_first_bucket_check(struct tier *);
/* Returns whether the leader may upload, evict and delete in this turn. */
bool tier_standing_step(struct tier *);
/* Returns this stream's claim to write to the bucket (claim.h). The caller frees tier_claim.own. */
struct tier_claim tier_claim(const struct tier *);
/* Handles the claim verdict that a job other than an audit has got. Returns true if the claim was refused,
 * which an audit will then examine. */
bool tier_handle_refused_claim(struct tier *, enum claim_verdict);
/* Records that this leader has written a checkpoint as the successor of the claim's newest checkpoint (its
 * tip). */
void tier_note_link(struct tier *, const struct tier_claim *);
/* Returns the time until which the leader deletes nothing, because it may be a clone. */
int64_t tier_objections_end(const struct tier *);
/* Returns the token for a recovery or take-over, which is the same on all replicas. */
uint64_t tier_owner_token(const struct tier *);

/* ---- inspect.c ---- */

/* Returns the first of the positions from..to-1 whose segment has not been inspected since that time, or
 * `to`. Starts to inspect the segments from there on. */
size_t tier_inspect(struct tier *, size_t from, size_t to, int64_t since);
/* Returns whether the segment's object is lost, and the disk may lack some of its messages. The stream then
 * waits until the object is back, or the operator skips it. */
bool tier_must_wait_for_lost_object(struct tier *, const struct tier_segment *);
/* Returns whether the segment's object is lost, and can be uploaded again from the local messages. */
bool tier_can_repair(struct tier *, const struct tier_segment *);

/* ---- incomplete.c ---- */

/* Looks for messages that the disk lacks, in a manifest that was just read or installed. */
enum store_rc tier_compare_disk(struct tier *);
void tier_find_local_gaps(struct tier *);
/* Completes tier_compare_disk for the segments that were stale at the time, once their counts are exact. */
void tier_compare_turn(struct tier *);
/* Returns the position after the newest incomplete segment. */
size_t tier_end_of_incomplete(const struct tier *);
void tier_check_new_local_damage(struct tier *);
bool tier_may_disk_lack_segment_msgs(struct tier *, const struct tier_segment *);
/* Returns whether a read at `from` must wait until segments with gaps on disk are read from the bucket. */
bool tier_awaits_eviction(struct tier *, uint64_t from);
/* Returns whether a local read has skipped a message of this range that only the bucket may have. Sets
 * tier.stalled. */
bool tier_local_read_may_have_gap(struct tier *, struct store_range);
/* Returns a segment for which tier_must_wait_for_lost_object holds, or NULL. */
const struct tier_segment *tier_find_awaited_lost_segment(struct tier *);
/* Returns the text that explains why the stream waits for this segment. It is valid until the next call. */
const char *tier_format_lost_object_error(struct tier *, const struct tier_segment *);

/* Returns whether reads wait for an eviction (see tier_awaits_eviction) that keeps failing. */
bool tier_eviction_fails(struct tier *);
/* Returns the number of messages that the eviction will bring back, and estimates their bytes. */
uint64_t tier_count_missing_locally(struct tier *, uint64_t *bytes);

/* ---- members.c ---- */

void tier_members_turn(struct tier *);

/* ---- read.c ---- */

/* Returns false if a read must wait, as during a recovery, and so return STORE_AGAIN. Call it before each
 * read. `from` is the lowest sequence that the read depends on, or UINT64_MAX if the caller checks that later
 * with tier_local_read_may_have_gap. */
bool tier_may_read(struct tier *, uint64_t from);
/* Returns STORE_ALL for any filter that matches everything. */
struct store_filter tier_plain_filter(struct store_filter);
/* Returns the first row after `after`, which may be NULL, that has messages and matches. NULL: there is none.
 */
const struct tier_row *segment_next_match(const struct tier_segment *, struct store_filter,
                                          const struct tier_row *after);
/* Returns whether the entry is live and matches. */
bool segment_matches(const struct tier_segment *, struct store_filter, const struct index_entry *);
/* Returns bounds of the remote sequences that can match. */
struct store_range tier_bounds(const struct tier *, struct store_filter);

struct tier_hit {
    struct tier_segment *segment;
    const struct index_entry *entry;
};
/* These search the segments, remote or not, for the first or last match in a range. STORE_EOF: there is none.
 */
enum store_rc tier_find_first(struct tier *, struct store_filter, struct store_range, struct tier_hit *);
enum store_rc tier_find_last(struct tier *, struct store_filter, struct store_range, struct tier_hit *);

enum store_rc tier_load_msg(struct store *, uint64_t seq, struct store_msg *);
enum store_rc tier_load_last(struct store *, slice filter, struct store_msg *);
enum store_rc tier_next(struct store *, struct store_filter, uint64_t from, struct store_msg *,
                        uint64_t *skip);
enum store_rc tier_prev(struct store *, struct store_filter, uint64_t from, struct store_msg *,
                        uint64_t *skip);
enum store_rc tier_batch(struct store *, struct store_filter, uint64_t from, struct store_msg *, size_t max,
                         size_t *count, uint64_t *next);
enum store_rc tier_subject_at(struct store *, uint64_t seq, slice *subject);
enum store_rc tier_seq_from_time(struct store *, int64_t ts, uint64_t *seq);
enum store_rc tier_deleted(struct store *, uint64_t from, store_range_fn, void *ctx);

/* ---- query.c ---- */

/* Adds the segment's matches from a sequence on to *sum. Needs the index only if that divides a row. */
enum store_rc tier_tally(struct tier *, struct tier_segment *, struct store_filter, uint64_t from,
                         struct store_subject_state *sum);
void tier_state(struct store *, struct store_state *);
enum store_rc tier_filtered_state(struct store *, slice filter, uint64_t from, struct store_subject_state *);
enum store_rc tier_subject_state(struct store *, slice subject, struct store_subject_state *);
enum store_rc tier_subjects(struct store *, slice filter, store_subject_fn, void *ctx);
struct subject_index *tier_index(struct store *);
enum store_rc tier_learn_ends(struct store *, uint64_t seq);
enum store_rc tier_last_seqs(struct store *, struct store_filter, uint64_t max_seq, size_t allowed,
                             store_range_fn, void *ctx);
enum store_rc tier_last_msgs(struct store *, struct store_filter, uint64_t min_seq, uint64_t max_seq,
                             size_t allowed, store_msg_fn, void *ctx, uint64_t *total);
enum store_rc tier_pending(struct store *, struct store_filter, uint64_t from, bool last_per_subject,
                           size_t budget, struct store_cursor *);

/* ---- change.c ---- */

extern const struct store_ops tier_store_ops;
/* Gives the limits to the local store or takes them away, as the manifest requires. */
enum store_rc tier_update_local_limits(struct tier *);
/* Frees the tier, but not its local store, as soon as its jobs have ended. It is in tier.c. */
void tier_end(struct tier *);

/* ---- the leader: lead.c, trim.c, upload.c, garbage.c, recall.c ---- */

/* Does the leader's work for one turn. */
void tier_lead(struct tier *);
/* Returns false while a numbered record is in flight. */
bool tier_may_propose(struct tier *);
/* Proposes a record, or applies it if there is no log. Frees the buffer. */
void tier_propose(struct tier *, struct byte_buf *record);
uint64_t tier_pending_bytes(const struct tier *);
/* Returns whether the newest messages were removed before their upload, and the leader has not counted that
 * as a change that needs a checkpoint yet. */
bool tier_has_unnoted_last(const struct tier *);
/* Clones the manifest (frozen.h) if the purge or rollup that follows could leave it unfit for a
 * checkpoint. */
void tier_before_purge(struct tier *);
void tier_trim(struct tier *);

/* Starts to upload a segment of about `bytes` at most. If the range is uploaded already, the new segment
 * replaces the segments of that range. Otherwise up to `more` segments of that size follow it. */
void upload_start_segment(struct tier *, struct store_range, uint64_t bytes, unsigned more);
/* Starts a checkpoint, unless the last one says the same and `always` is false. It describes
 * tier_leading.frozen if there is one. */
void upload_start_checkpoint(struct tier *, bool always);
/* Returns whether the last checkpoint has the manifest's segments and removals. */
bool upload_is_up_to_date(struct tier *);
void upload_step(struct tier *);
/* Ends the upload if the manifest has recorded it. */
void upload_check_recorded(struct tier *);
void upload_abandon(struct tier *);

/* Returns whether the operator's reclaim command covers this garbage object, which then has no grace
 * period. */
static inline bool tier_reclaims(const struct tier *t, const struct tier_garbage *g)
{
    return max_u64(g->since, g->object.version) <= t->settings.reclaim;
}
void tier_collect_garbage(struct tier *);
/* Returns the time on the clock for grace periods, which advances only while the stream is open. */
static inline int64_t tier_read_grace_period_clock(const struct tier *t)
{
    return wrap_add(t->clock, t->view.now - t->clock_at);
}
void tier_resume_grace_period_clock(struct tier *);
/* Returns whether a checkpoint must save the grace period clock, so that a restart loses little of it. */
bool tier_must_save_grace_period_clock(struct tier *);

/* Advances a recovery: loads the checkpoint of the stream's origin, and proposes its manifest. */
void tier_adopt_step(struct tier *);
#define TIER_NO_ROOM_TEXT "its messages would exceed max_file_store, so they stay in the tier"
/* Returns why recall_waits is set. */
const char *tier_recall_obstacle(const struct tier *);
/* Sets recall_waits at the start of a turn. If the flag changes, the tier steps down, as it does for an
 * update of the settings. */
void tier_review_recall(struct tier *, bool leads);
/* Returns true once the disks have all messages again. */
bool tier_recall_step(struct tier *);
void tier_recall_abandon(struct tier *);
/* Stores the messages of a TIER_RECALL that are still live. */
enum store_rc tier_recall_store(struct tier *, struct byte_reader fields);

#endif
