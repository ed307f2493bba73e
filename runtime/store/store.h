/* store.h: the messages of one stream, in memory or in files.
 *
 * The interface has two implementations: mem_store.h (nothing survives a restart) and file_store.h (the Go
 * server's file format). A store keeps messages in sequence order, indexes their subjects, enforces the
 * stream's limits and reports every change of its totals. It knows nothing of networks, consumers or
 * clusters.
 *
 * Owner thread. A store belongs to one thread, its shard. Every call and every hook runs on that thread.
 *
 * Reads. A file store that was opened with a loop (file_store.h) reads from disk in jobs of that loop.
 * store_load, store_load_last, store_next, store_prev, store_batch, store_subject_at and the calls that take
 * a cursor then return STORE_AGAIN when they need data that is not cached, or when a search has run for too
 * long. The caller repeats the call after hooks.ready; a repeated search resumes where it stopped. All other
 * calls read synchronously. A memory store never returns STORE_AGAIN.
 *
 * Long work. An operation that can take long on a large stream has a second form with a cursor and a budget
 * (see "long work in pieces", and listing.h).
 *
 * Time. The store never reads a clock. Times are arguments, in nanoseconds since the Unix epoch.
 *
 * Lifetime of slices. Returned messages and subjects point into the store's memory. They are valid until the
 * next call on this store or on another store that shares its cache, and at most until the loop's turn ends.
 *
 * Sequences. Sequences increase by one, and 0 means "none". Only store_truncate lowers `last`. An emptied
 * store has first = last + 1. The sequence of a removed message is never reused.
 *
 * Durability. The owner can read an appended message at once; the message becomes durable later. Every change
 * advances the counter `written` (store_progress). The change survives a power cut once the durable watermark
 * has reached the value that `written` had after it. That holds for removals too, whatever their cause. In
 * STORE_SYNC_ALWAYS the owner must not acknowledge a change before it is durable. If a write or fsync fails,
 * every operation after the durable watermark is rolled back, hooks.progress reports the error, and the store
 * is reloaded from disk. It keeps serving reads, and accepts writes again when the disk does. Changes of a
 * memory store count as durable at once.
 *
 * Errors. Calls return STORE_OK or another store_rc; none aborts on bad input or damaged files. A refused
 * call has changed nothing. A failed system call keeps its errno: test for that class with store_rc_is_io,
 * not with == STORE_IO. store_rc_text returns the text for logs and clients.
 *
 * Limits. A record has at most STORE_RECORD_MAX bytes and a subject STORE_SUBJECT_MAX. The highest sequence
 * is STORE_SEQUENCE_MAX. */
#ifndef STORE_STORE_H
#define STORE_STORE_H

#include <midge/slice.h>

#define STORE_RECORD_MAX       (32u << 20) /* subject + headers + data + overhead (30 or 34 bytes in files) */
#define STORE_SUBJECT_MAX      65535u
#define STORE_SEQUENCE_MAX     ((UINT64_C(1) << 62) - 1) /* the bits above are a record's flags */
#define STORE_SYNC_INTERVAL_NS INT64_C(120000000000)     /* unless one is given */
#define STORE_TTL_NEVER        (-1)
#define STORE_TIME_NONE        INT64_MIN /* "no time": the Go zero time */

enum [[nodiscard]] store_rc {
    STORE_OK,
    STORE_CLOSED,    /* used after close */
    STORE_NOT_FOUND, /* no such message, or its record is damaged */
    STORE_EOF,       /* beyond the last (or before the first) match */
    STORE_MAX_MSGS,  /* discard new: refused by a limit; no sequence was used */
    STORE_MAX_BYTES,
    STORE_MAX_PER_SUBJECT,
    STORE_TOO_LARGE,    /* record above STORE_RECORD_MAX or subject above STORE_SUBJECT_MAX */
    STORE_BAD_SEQUENCE, /* an explicit sequence is not last + 1 */
    STORE_TOO_MANY,     /* more results than allowed */
    STORE_NO_SPACE,     /* ENOSPC */
    STORE_IO,           /* EIO */
    STORE_WRITE_FAILED, /* an earlier write failed and the store could not be reloaded */
    STORE_CORRUPT,      /* bytes that make no sense where they are needed */
    STORE_NO_MEMORY,
    STORE_NOT_SUPPORTED, /* e.g. a partial purge by sequence beyond what a memory store does */
    STORE_INVALID,       /* an argument out of its range */
    STORE_ACK_NONE,      /* consumer_store.h: the ack policy is none */
    STORE_OLD_UPDATE,    /* consumer_store.h */
    STORE_BAD_STATE,     /* state file or snapshot that cannot be decoded */
    STORE_NO_KEY,        /* encrypted, and no key was given */
    STORE_WRONG_KEY,     /* encrypted, and none of the keys opens it */
    STORE_AGAIN,         /* not in memory, but being fetched: ask again after hooks.ready */
    STORE_MORE,          /* a piece is done, and there is more to do: call again with the same cursor */
    STORE_UNAVAILABLE,   /* a request has given up waiting for a tier */
    STORE_RC_COUNT,
    /* STORE_ERRNO + errno: a system call failed with an error that has no name above. */
    STORE_ERRNO = 1000,
    STORE_ERRNO_LAST = STORE_ERRNO + 4095
};

/* Returns true if the result is that of a failed file operation, a full disk included. */
static inline bool store_rc_is_io(enum store_rc rc)
{
    return rc == STORE_IO || rc == STORE_NO_SPACE || rc > STORE_ERRNO;
}

enum store_kind { STORE_FILE, STORE_MEMORY };
enum store_discard { STORE_DISCARD_OLD, STORE_DISCARD_NEW };
enum store_sync {
    STORE_SYNC_ALWAYS,   /* synced in groups before `durable` moves: the default */
    STORE_SYNC_INTERVAL, /* written at once, synced by the timer (Go's default) */
    STORE_SYNC_NEVER,    /* written at once, synced at close only */
};

/* What the store enforces. Numbers <= 0 mean "no limit". Copied by the call that takes it. */
struct store_limits {
    int64_t max_msgs;
    int64_t max_bytes;
    int64_t max_age_ns;
    int64_t max_per_subject;
    enum store_discard discard;
    bool discard_new_per_subject;
    bool allow_ttl;        /* honour per-message TTLs */
    int64_t marker_ttl_ns; /* subject delete markers: expiry is handed to hooks.expired instead of done */
    /* For store_update: these are the limits that the messages were stored under, and the store was opened
     * without them. The limit per subject is then enforced first, as it is after an append. */
    bool restored;
};

static inline bool exceeds_limit(int64_t limit, uint64_t value)
{
    return limit > 0 && value > (uint64_t)limit;
}
static inline bool reaches_limit(int64_t limit, uint64_t value)
{
    return limit > 0 && value >= (uint64_t)limit;
}

/* Whole messages in and out. `hdr` is the complete header block or empty. */
struct store_msg {
    uint64_t seq;
    int64_t ts;
    slice subject;
    slice hdr;
    slice data;
};

struct store_append {
    uint64_t seq; /* 0: the next; otherwise it must be last + 1 */
    int64_t ts;
    int64_t ttl_s; /* seconds, 0 none, STORE_TTL_NEVER: survives max_age */
    slice subject;
    slice hdr;
    slice data;
    bool refuse_over_limit; /* apply discard-new checks (the leader does, followers take everything) */
    bool rollup;            /* carries Nats-Rollup: exempt from discard_new_per_subject */
    bool more; /* others follow that belong to it: nothing goes by limits before the last of them is there */
};

struct store_state {
    uint64_t msgs;
    uint64_t bytes;
    uint64_t first;
    uint64_t last;
    int64_t first_ts; /* STORE_TIME_NONE when empty */
    int64_t
        last_ts; /* of the last message stored, even when it is gone; STORE_TIME_NONE when there was none */
    uint64_t num_subjects;
    uint64_t num_deleted; /* last - first + 1 - msgs */
};

/* A set of subjects, each possibly with wildcards, that do not need to be disjoint. Count 0, an empty subject
 * or
 * ">" mean everything. The store copies nothing. */
struct store_filter {
    const slice *subjects;
    size_t count;
    /* Optional, for a large set: tests a subject without trying each member. It must outlive any cursor that
     * the filter is used with. */
    const struct store_filter_index *index;
};
struct store_filter_index {
    bool (*matches)(const struct store_filter_index *, slice subject);
};
bool store_filter_matches(struct store_filter, slice subject);
#define STORE_ALL ((struct store_filter){.subjects = NULL, .count = 0})

struct store_subject_state {
    uint64_t msgs;
    uint64_t first;
    uint64_t last;
};

/* Messages lost to damage: sequences first..last (0, 0 when unknown) and bytes of files. */
struct store_lost {
    uint64_t first;
    uint64_t last;
    uint64_t bytes;
};

struct store_progress {
    uint64_t written;     /* counts changes */
    uint64_t durable;     /* the durable watermark: changes up to here survive a power cut */
    uint64_t durable_seq; /* the highest sequence that may be shown when nothing undurable may be */
    /* Messages up to this sequence survive the rollback after a write error, even beyond `durable_seq`. */
    uint64_t kept_seq;
};

struct store_status {
    /* The error with which writes fail, or STORE_OK. store_maintain probes the disk and clears it. */
    enum store_rc failure;
    /* store_maintain has more blocks to compact or compress: call it again in the next turn. */
    bool backlog;
};

enum store_remove_how {
    STORE_REMOVE,       /* on request: remembered by a tombstone */
    STORE_REMOVE_ERASE, /* as REMOVE, and the bytes are overwritten (not in encrypted stores) */
    STORE_REMOVE_LIMIT, /* as a limit would: the oldest message needs no tombstone of its own */
};

enum store_expire_why { STORE_EXPIRED_AGE, STORE_EXPIRED_TTL };

/* The sequences to which store_expire_range applies max_age. */
struct store_age_range {
    uint64_t from;  /* 0 at first; the store advances it past messages that are too young */
    uint64_t below; /* from store_age_bound, usually that of another replica */
};

/* What the owner is told. All optional; called on the owner thread, inside the call that causes them
 * (progress: also from storage_poll). A hook must not call the store but where it says so. */
struct store_hooks {
    void *ctx;
    /* Totals changed: signed deltas. For one message its sequence and subject, else 0 and empty. */
    void (*changed)(void *ctx, int64_t msgs, int64_t bytes, uint64_t seq, slice subject);
    /* durable moved (rc STORE_OK), or a write failed and all behind `durable` was undone. */
    void (*progress)(void *ctx, struct store_progress p, enum store_rc rc);
    /* Damage was found. Called once for each range when it is found. */
    void (*lost)(void *ctx, struct store_lost what);
    /* A replica may have what was lost: true when it will be brought by store_repair. */
    bool (*can_repair)(void *ctx, uint64_t first, uint64_t last);
    /* With marker_ttl_ns: this message has expired; `last_of_subject` when all of its subject have. The owner
     * removes it (or replaces it by a marker) through calls of its own, later. */
    void (*expired)(void *ctx, const struct store_msg *m, enum store_expire_why why, bool last_of_subject);
    /* Returns the sequence from which on max_age must not remove messages. The store does not apply this
     * exemption when store_expire_range is given an explicit range. */
    uint64_t (*spared_from)(void *ctx);
    /* A line for the server's log. */
    void (*log)(void *ctx, int level, const char *line); /* 0 debug, 1 notice, 2 warning, 3 error */
    /* Something that calls have answered STORE_AGAIN for is there, or can not be had (then they say why): all
     * who wait ask again, now or later. This hook may call the store, but not close or destroy it. */
    void (*ready)(void *ctx);
};

/* Called for each result; return false to stop. */
typedef bool (*store_subject_fn)(void *ctx, slice subject, const struct store_subject_state *s);
typedef bool (*store_range_fn)(void *ctx, uint64_t first, uint64_t last);
/* `remaining`: how many results are still to come behind this one. */
typedef bool (*store_msg_fn)(void *ctx, const struct store_msg *m, uint64_t remaining);

static inline int store_compare_seqs(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* Where long work stands. Zeroed before the first piece; the same one goes to every further piece. */
struct store_cursor {
    uint64_t count;          /* messages purged or counted so far */
    struct store_work *work; /* the store's own; NULL when nothing is under way */
};
#define STORE_AT_ONCE SIZE_MAX /* the budget for everything in one piece, which never returns STORE_AGAIN */

struct store;
struct subject_index;

struct store_ops {
    enum store_rc (*append)(struct store *, const struct store_append *, int64_t now, uint64_t *seq);
    enum store_rc (*skip)(struct store *, uint64_t first, uint64_t count, bool came, int64_t now);
    enum store_rc (*remove)(struct store *, uint64_t seq, enum store_remove_how, bool *removed);
    enum store_rc (*purge)(struct store *, slice filter, uint64_t below, uint64_t keep, size_t budget,
                           struct store_cursor *);
    enum store_rc (*compact)(struct store *, uint64_t first, uint64_t *purged);
    enum store_rc (*truncate)(struct store *, uint64_t last, int64_t now, size_t budget,
                              struct store_cursor *);
    enum store_rc (*remove_range)(struct store *, uint64_t first, uint64_t last, uint64_t deadline);
    void (*enforce_limits)(struct store *, slice subject);
    enum store_rc (*update)(struct store *, const struct store_limits *, slice meta, int64_t now,
                            size_t budget, struct store_cursor *);
    enum store_rc (*expire)(struct store *, int64_t now, struct store_age_range *, size_t max,
                            int64_t *next_due);
    uint64_t (*age_bound)(struct store *, int64_t cutoff);
    enum store_rc (*repair)(struct store *, const struct store_msg *);

    enum store_rc (*load)(struct store *, uint64_t seq, struct store_msg *);
    enum store_rc (*load_last)(struct store *, slice filter, struct store_msg *);
    enum store_rc (*next)(struct store *, struct store_filter, uint64_t from, struct store_msg *,
                          uint64_t *skip);
    enum store_rc (*prev)(struct store *, struct store_filter, uint64_t from, struct store_msg *,
                          uint64_t *skip);
    enum store_rc (*batch)(struct store *, struct store_filter, uint64_t from, struct store_msg *, size_t max,
                           size_t *count, uint64_t *next);
    enum store_rc (*subject_at)(struct store *, uint64_t seq, slice *subject);
    void (*state)(struct store *, struct store_state *);
    enum store_rc (*deleted)(struct store *, uint64_t from, store_range_fn, void *ctx);
    enum store_rc (*filtered_state)(struct store *, slice filter, uint64_t from,
                                    struct store_subject_state *);
    enum store_rc (*subject_state)(struct store *, slice subject, struct store_subject_state *);
    enum store_rc (*subjects)(struct store *, slice filter, store_subject_fn, void *ctx);
    /* For listing.c. `index` may return NULL. `learn_ends` makes the bounds of subjects in the block of `seq`
     * exact, and returns STORE_MORE if that was work; a store whose index is always exact has none. */
    struct subject_index *(*index)(struct store *);
    enum store_rc (*learn_ends)(struct store *, uint64_t seq);
    enum store_rc (*last_seqs)(struct store *, struct store_filter, uint64_t max_seq, size_t allowed,
                               store_range_fn, void *ctx);
    enum store_rc (*last_msgs)(struct store *, struct store_filter, uint64_t min_seq, uint64_t max_seq,
                               size_t allowed, store_msg_fn, void *ctx, uint64_t *total);
    enum store_rc (*seq_from_time)(struct store *, int64_t ts, uint64_t *seq);
    enum store_rc (*pending)(struct store *, struct store_filter, uint64_t from, bool last_per_subject,
                             size_t budget, struct store_cursor *);
    void (*abandon)(struct store *, struct store_cursor *);
    enum store_rc (*encode_state)(struct store *, uint64_t failed, uint8_t **buf, size_t *len);
    enum store_rc (*lost)(struct store *, struct store_lost *out, size_t max, size_t *count, uint64_t *bytes);

    enum store_rc (*commit)(struct store *);
    enum store_rc (*sync)(struct store *);
    void (*progress)(struct store *, struct store_progress *);
    void (*status)(struct store *, struct store_status *);
    enum store_rc (*maintain)(struct store *, int64_t now);
    void (*utilization)(struct store *, uint64_t *total, uint64_t *live);
    enum store_rc (*close)(struct store *, int64_t now);
    enum store_rc (*destroy)(struct store *, size_t budget, struct store_cursor *);

    /* Only a tier has these: for store_local, and for store_trusted_first (repair.h). */
    struct store *(*local)(struct store *);
    uint64_t (*trusted_first)(struct store *);
};

/* Implementations embed this as their first member. */
struct store {
    const struct store_ops *ops;
    enum store_kind kind;
};

/* Returns the file store that a tier wraps (tier/tier.h), or else the store itself. The functions of
 * file_store.h, repair.h, absence.h and tail.h need that one, except store_destroy_later and
 * store_trusted_first. */
static inline struct store *store_local(struct store *s)
{
    return s->ops->local != NULL ? s->ops->local(s) : s;
}

/* Returns the Go server's text for a result, e.g. "no message found" or "permission denied". Any thread; the
 * string is static. */
const char *store_rc_text(enum store_rc rc);

/* ---- changing --------------------------------------------------------------------------------------------
 */

/* Append a message; *seq gets its sequence. Then the limits are enforced: per subject, messages, bytes (the
 * latter two by discard old only). Checks in order: closed, earlier failure, discard-new limits, sequence,
 * size, space. */
static inline enum store_rc store_append(struct store *s, const struct store_append *a, int64_t now,
                                         uint64_t *seq)
{
    return s->ops->append(s, a, now, seq);
}
/* Use up sequences first..first+count-1 without messages; first 0 means last + 1, otherwise it must be that.
 */
static inline enum store_rc store_skip(struct store *s, uint64_t first, uint64_t count, int64_t now)
{
    return s->ops->skip(s, first, count, false, now);
}
/* A message has come that nobody wants: it only uses up the next sequence, and is the last that came. */
static inline enum store_rc store_pass_over(struct store *s, int64_t now)
{
    return s->ops->skip(s, 0, 1, true, now);
}
/* STORE_OK with *removed false when it was gone already (or below the first). Beyond the last: file
 * STORE_EOF, memory OK/false. 0: file STORE_NOT_FOUND. */
static inline enum store_rc store_remove(struct store *s, uint64_t seq, enum store_remove_how how,
                                         bool *removed)
{
    return s->ops->remove(s, seq, how, removed);
}
/* Remove messages that match `filter`: all of them; those with a sequence below `below` (0: no bound; 1:
 * nothing happens); or all but the youngest `keep`. Without filter and with `below` it is a compact. */
static inline enum store_rc store_purge(struct store *s, slice filter, uint64_t below, uint64_t keep,
                                        uint64_t *purged)
{
    struct store_cursor c = {0};
    enum store_rc rc = s->ops->purge(s, filter, below, keep, STORE_AT_ONCE, &c);
    *purged = c.count;
    return rc;
}
/* Remove everything below `first`. 0 or above last: everything; above last + 1 the sequences move there.
 * STORE_INVALID when the last one would be beyond STORE_SEQUENCE_MAX. */
static inline enum store_rc store_compact(struct store *s, uint64_t first, uint64_t *purged)
{
    return s->ops->compact(s, first, purged);
}
/* Remove everything above `last`, which becomes the last sequence; 0 resets to "never used". STORE_INVALID
 * when above the present last. */
static inline enum store_rc store_truncate(struct store *s, uint64_t last, int64_t now)
{
    struct store_cursor c = {0};
    return s->ops->truncate(s, last, now, STORE_AT_ONCE, &c);
}
/* Removes the messages in first..last. Returns STORE_MORE if turn_spent reaches `deadline` after a part of
 * them; the same call then continues. */
static inline enum store_rc store_remove_range(struct store *s, uint64_t first, uint64_t last,
                                               uint64_t deadline)
{
    return s->ops->remove_range(s, first, last, deadline);
}
/* New limits, enforced at once. `meta` is the new meta.inf document; empty leaves it as it is. When it cannot
 * be written the old limits stay. */
static inline enum store_rc store_update(struct store *s, const struct store_limits *l, slice meta,
                                         int64_t now)
{
    struct store_cursor c = {0};
    return s->ops->update(s, l, meta, now, STORE_AT_ONCE, &c);
}
/* Does what appends with `more` have put off: enforces the limit of one subject or, when `subject` is empty,
 * max_msgs and max_bytes. A failure is logged, and store_maintain tries again. */
static inline void store_enforce_limits(struct store *s, slice subject)
{
    s->ops->enforce_limits(s, subject);
}
/* Remove (or hand up) at most `max` messages whose age or TTL has passed. *next_due is when to call again:
 * `now` if more messages are due, STORE_TIME_NONE if none will be before the next append. */
static inline enum store_rc store_expire(struct store *s, int64_t now, size_t max, int64_t *next_due)
{
    return s->ops->expire(s, now, NULL, max, next_due);
}
/* Like store_expire, which stops at the first message that is too young for max_age. This call instead judges
 * each message of the range by its own timestamp, so its result does not depend on which other messages the
 * store holds. Pass the same range again while *next_due is `now`. A NULL range means store_expire. */
static inline enum store_rc store_expire_range(struct store *s, int64_t now, struct store_age_range *range,
                                               size_t max, int64_t *next_due)
{
    return s->ops->expire(s, now, range, max, next_due);
}
/* Returns the sequence of a message whose timestamp is after `cutoff`, or last + 1. It is the first such
 * message unless timestamps are out of order. Reads at most the older messages of one block, synchronously.
 */
static inline uint64_t store_age_bound(struct store *s, int64_t cutoff)
{
    return s->ops->age_bound(s, cutoff);
}
/* Bring back a message that damage took. STORE_INVALID when that sequence is not lost. */
static inline enum store_rc store_repair(struct store *s, const struct store_msg *m)
{
    return s->ops->repair(s, m);
}

/* ---- reading ---------------------------------------------------------------------------------------------
 */

/* The message with that sequence (0: the first). STORE_EOF above the last, else STORE_NOT_FOUND. */
static inline enum store_rc store_load(struct store *s, uint64_t seq, struct store_msg *m)
{
    return s->ops->load(s, seq, m);
}
/* The last message that matches; with no filter the message at `last` and nothing else. */
static inline enum store_rc store_load_last(struct store *s, slice filter, struct store_msg *m)
{
    return s->ops->load_last(s, filter, m);
}
/* The first match with sequence >= from. None: STORE_EOF, and *skip (may be NULL) = last. */
static inline enum store_rc store_next(struct store *s, struct store_filter f, uint64_t from,
                                       struct store_msg *m, uint64_t *skip)
{
    return s->ops->next(s, f, from, m, skip);
}
/* The greatest match with sequence <= from. None: STORE_EOF, and *skip (may be NULL) = first. */
static inline enum store_rc store_prev(struct store *s, struct store_filter f, uint64_t from,
                                       struct store_msg *m, uint64_t *skip)
{
    return s->ops->prev(s, f, from, m, skip);
}
/* As many matches from `from` on as fit in `max` and lie together in memory, without copying. *next is where
 * to go on from, also after STORE_AGAIN (it may have passed sequences without a match; *count can be 0 with
 * STORE_OK then). STORE_EOF at the end. */
static inline enum store_rc store_batch(struct store *s, struct store_filter f, uint64_t from,
                                        struct store_msg *out, size_t max, size_t *count, uint64_t *next)
{
    return s->ops->batch(s, f, from, out, max, count, next);
}
/* The subject of a message. */
static inline enum store_rc store_subject_at(struct store *s, uint64_t seq, slice *subject)
{
    return s->ops->subject_at(s, seq, subject);
}
/* The totals, from memory. */
static inline void store_state(struct store *s, struct store_state *st)
{
    s->ops->state(s, st);
}
/* Every deleted range between first and last, ascending, adjacent ones merged. */
static inline enum store_rc store_deleted(struct store *s, store_range_fn fn, void *ctx)
{
    return s->ops->deleted(s, 0, fn, ctx);
}
/* The same for the sequences from `from` on. */
static inline enum store_rc store_deleted_from(struct store *s, uint64_t from, store_range_fn fn, void *ctx)
{
    return s->ops->deleted(s, from, fn, ctx);
}
/* Count, first and last of the matches with sequence >= from. From above last, or of an emptied stream: file
 * store count 0 with the stream's first and last, memory store all 0. */
static inline enum store_rc store_filtered_state(struct store *s, slice filter, uint64_t from,
                                                 struct store_subject_state *st)
{
    return s->ops->filtered_state(s, filter, from, st);
}
/* One literal subject; STORE_NOT_FOUND when it holds nothing. Exact, from memory where known. */
static inline enum store_rc store_subject_state(struct store *s, slice subject,
                                                struct store_subject_state *st)
{
    return s->ops->subject_state(s, subject, st);
}
/* Each subject that matches with its totals, in byte order of the subject. */
static inline enum store_rc store_subjects(struct store *s, slice filter, store_subject_fn fn, void *ctx)
{
    return s->ops->subjects(s, filter, fn, ctx);
}
/* For each matching subject its last sequence <= max_seq (0: the last), ascending, as ranges of one.
 * STORE_TOO_MANY above `allowed` (0: no bound), before anything was reported. */
static inline enum store_rc store_last_seqs(struct store *s, struct store_filter f, uint64_t max_seq,
                                            size_t allowed, store_range_fn fn, void *ctx)
{
    return s->ops->last_seqs(s, f, max_seq, allowed, fn, ctx);
}
/* Those messages, ascending from min_seq; *total is their number. One consistent view: nothing changes
 * meanwhile. */
static inline enum store_rc store_last_msgs(struct store *s, struct store_filter f, uint64_t min_seq,
                                            uint64_t max_seq, size_t allowed, store_msg_fn fn, void *ctx,
                                            uint64_t *total)
{
    return s->ops->last_msgs(s, f, min_seq, max_seq, allowed, fn, ctx, total);
}
/* The first message with timestamp >= ts, timestamps taken as rising; last + 1 when there is none. */
static inline enum store_rc store_seq_from_time(struct store *s, int64_t ts, uint64_t *seq)
{
    return s->ops->seq_from_time(s, ts, seq);
}
/* How many matches have a sequence >= from; with last_per_subject how many matching subjects have their last
 * message there. Each message counts once however many subjects of the filter match it. Valid through last.
 */
static inline enum store_rc store_pending(struct store *s, struct store_filter f, uint64_t from,
                                          bool last_per_subject, uint64_t *count)
{
    struct store_cursor c = {0};
    enum store_rc rc = s->ops->pending(s, f, from, last_per_subject, STORE_AT_ONCE, &c);
    *count = c.count;
    return rc;
}
/* The replicated-state document (spec/storage.md section 17); the caller frees *buf. */
static inline enum store_rc store_encode_state(struct store *s, uint64_t failed, uint8_t **buf, size_t *len)
{
    return s->ops->encode_state(s, failed, buf, len);
}
/* What damage took since the store was opened: up to max ranges, their real number, bytes of files. */
static inline enum store_rc store_lost_data(struct store *s, struct store_lost *out, size_t max,
                                            size_t *count, uint64_t *bytes)
{
    return s->ops->lost(s, out, max, count, bytes);
}

/* ---- long work in pieces ---------------------------------------------------------------------------------
 *
 * Each call does a piece and returns STORE_MORE (call again with the same arguments and cursor, at once or in
 * a later turn) or STORE_AGAIN (the same, after hooks.ready), and anything else when the work is over.
 * `budget` is about how many messages a piece looks at, at least 1; with 1,000 it takes about half a
 * millisecond, and some more where a block is met for the first time. Several works may be under way at a
 * time. Who gives up before the end calls store_abandon; a close or destroy ends all. */

/* As store_purge. The store may be used for everything between the pieces. What is stored meanwhile stays,
 * and of what matched at the first piece the youngest `keep` do. What has gone stays gone when a later piece
 * fails or is never asked for; but only the end makes it durable: some may be back after a crash before that.
 * A purge of everything has happened with its first piece. Its later pieces wait for hooks.progress. */
static inline enum store_rc store_purge_piece(struct store *s, slice filter, uint64_t below, uint64_t keep,
                                              size_t budget, struct store_cursor *c)
{
    return s->ops->purge(s, filter, below, keep, budget, c);
}
/* As store_update. The first piece sets the limits, and only that piece can fail. Later pieces remove what
 * exceeds the limits. The store may be used for everything between the pieces; a change first completes the
 * removals by count and size, so that the result does not depend on the size of the pieces. */
static inline enum store_rc store_update_piece(struct store *s, const struct store_limits *l, slice meta,
                                               int64_t now, size_t budget, struct store_cursor *c)
{
    return s->ops->update(s, l, meta, now, budget, c);
}
/* As store_pending. The store may be used for everything between the pieces: the count is right at the moment
 * of the call that returns STORE_OK, whatever was stored and removed before. */
static inline enum store_rc store_pending_piece(struct store *s, struct store_filter f, uint64_t from,
                                                bool last_per_subject, size_t budget, struct store_cursor *c)
{
    return s->ops->pending(s, f, from, last_per_subject, budget, c);
}
/* As store_truncate. Until it is over the store takes no other call but store_abandon, after which some of
 * what was to go may be there. A file store does all in one piece. */
static inline enum store_rc store_truncate_piece(struct store *s, uint64_t last, int64_t now, size_t budget,
                                                 struct store_cursor *c)
{
    return s->ops->truncate(s, last, now, budget, c);
}
/* As store_destroy. Behind the first piece the stream never comes back and its folder's name is free for
 * another one; until it is over the store takes no other call. It can not be abandoned. The first piece waits
 * for the disk's syncs. */
static inline enum store_rc store_destroy_piece(struct store *s, size_t budget, struct store_cursor *c)
{
    return s->ops->destroy(s, budget, c);
}
/* The work is given up. No harm when it was over or had not begun. */
static inline void store_abandon(struct store *s, struct store_cursor *c)
{
    s->ops->abandon(s, c);
}

/* ---- durability and life ---------------------------------------------------------------------------------
 */

/* Hand everything written so far to the storage (storage.h). Cheap; called once a turn. Returns before it is
 * durable unless the storage works inline. */
static inline enum store_rc store_commit(struct store *s)
{
    return s->ops->commit(s);
}
/* Write and sync everything now, in any mode. */
static inline enum store_rc store_sync_now(struct store *s)
{
    return s->ops->sync(s);
}
/* Where writing and durability stand. */
static inline void store_progress(struct store *s, struct store_progress *p)
{
    s->ops->progress(s, p);
}
/* Reports whether writes fail and whether background work is waiting. Reads no file. */
static inline void store_status(struct store *s, struct store_status *st)
{
    s->ops->status(s, st);
}
/* Background work: compress, compact, write index.db, close idle files, sync by interval. Call about once a
 * second; each call does a bounded piece. */
static inline enum store_rc store_maintain(struct store *s, int64_t now)
{
    return s->ops->maintain(s, now);
}
/* Bytes of all blocks, and the part that live messages use. */
static inline void store_utilization(struct store *s, uint64_t *total, uint64_t *live)
{
    s->ops->utilization(s, total, live);
}
/* Write all state, sync, free. The store is gone in any case; the result says whether all was saved. */
static inline enum store_rc store_close(struct store *s, int64_t now)
{
    return s->ops->close(s, now);
}
/* Remove it with all its files (meta.inf first, so that a crash never brings it back), and free. The full
 * negative delta is reported. */
static inline enum store_rc store_destroy(struct store *s)
{
    struct store_cursor c = {0};
    return s->ops->destroy(s, STORE_AT_ONCE, &c);
}

#endif
