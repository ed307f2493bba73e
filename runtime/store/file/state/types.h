/* types.h: the state of a file store in memory: its blocks, their images, and the jobs that it has with the
 * storage. docs/internals/file-store.md defines the terms.
 *
 * Owner thread: the store's. Only the files of store/file/ and tests may include this header. */
#ifndef STORE_FILE_TYPES_H
#define STORE_FILE_TYPES_H

#include "store/file_store.h"
#include "store/format/crypt.h"
#include "store/format/envelope.h"
#include "store/format/hash.h"
#include "store/format/record.h"
#include "store/format/seqset.h"
#include "base/due_heap.h"
#include "base/sync_exemption.h"
#include "base/table.h"
#include "base/turn_work.h"
#include "store/file/state/inherited.h"
#include "store/file/state/repair_state.h"
#include "store/files.h"
#include "store/keyring.h"
#include "store/consumer/seqmap.h"
#include "store/storage_job.h"
#include "store/subject_index.h"
#include "store/work.h"

struct file_store;
struct block;
struct block_job;

enum block_job_kind { BLOCK_JOB_COMPACT, BLOCK_JOB_COMPRESS, BLOCK_JOB_SUMMARY, BLOCK_JOB_KINDS };

/* A floor is a tombstone that also removes every earlier sequence (tombstones.c). Its timestamp is FLOOR_TIME
 * plus its offset in the block, a time in the year 1754. The offset makes two floors differ: index.db knows
 * the end of the last block by the checksum of the last record. */
#define FLOOR_TIME (RECORD_TIME_NONE + 1)

static inline bool is_floor_time(int64_t ts)
{
    return ts >= FLOOR_TIME && ts <= FLOOR_TIME + (int64_t)UINT32_MAX;
}
static inline bool record_is_floor(const struct record *r)
{
    return r->kind == RECORD_TOMBSTONE && is_floor_time(r->ts);
}

/* ---- images (cache.c) ---- */

/* Bytes that an image and a write under way share. */
struct image_buf {
    uint8_t *bytes;
    size_t cap;
    unsigned refs;
    bool mapped; /* not from the heap */
};

/* The content of a block in plain form, or a part of it: of the last block what lies from `base` on, or a
 * window (window.c). `offsets` are the places of message records, by rising sequence, relative to base. */
struct image {
    struct image_buf *buf;
    uint64_t base;
    size_t len;
    uint32_t *offsets;
    size_t count;
    size_t offset_cap;
    uint64_t first_seq; /* of offsets[0]; a look-up need not touch that record */
    struct block *block;
    struct table_item selection; /* has a key if the image is a selection (summary_query.c) */
    bool is_window;
    size_t place;   /* of a window: which one, */
    uint64_t since; /* and the sequences that it answers for */
    uint64_t until;
    struct image *older; /* in the cache's ring */
    struct image *newer;
    size_t charged;
    unsigned read; /* the cache's `rests` when somebody last wanted it */
    bool lasting;  /* somebody jumps about, and may come back: it is kept longer than what is written, or read
                    * on and on
                    */
};

struct store_ring {
    struct image ends; /* ends.newer: the oldest, ends.older: the newest */
    size_t used;
};

struct store_cache {
    size_t budget;
    struct store_cache_pool *pool; /* or NULL */
    size_t pooled;                 /* bytes that it has entered in pool->used */
    unsigned rests;                /* how often store_cache_rest was called */
    unsigned spared;               /* ... when `spare` came */
    struct store_ring rings[2];    /* by `lasting`; the first gets a quarter of the budget at most */
    struct image_buf *spare;
    size_t draft_bytes;                      /* summary_build.c */
    struct block_job *jobs[BLOCK_JOB_KINDS]; /* queues of its stores' jobs; only the first may be running */
};

static inline uint8_t *image_record(const struct image *m, size_t i)
{
    return m->buf->bytes + m->offsets[i];
}
static inline uint64_t image_seq(const struct image *m, size_t i)
{
    return get_u64(image_record(m, i) + 4);
}
/* The sequences that it answers for: what of its block has none of them in it is not there. */
static inline uint64_t image_since(const struct image *m)
{
    return m->is_window ? m->since : m->base > 0 && m->count > 0 ? image_seq(m, 0) : 0;
}
static inline uint64_t image_until(const struct image *m)
{
    return m->is_window ? m->until : UINT64_MAX;
}

/* ---- blocks ---- */

/* A Bloom filter over the tokens of subjects and their positions (signature.c). A filter can match a subject
 * only if the subject's signature has all bits of the filter's. Only blocks without a summary have them. */
struct signature {
    uint64_t bits[2];
};
static inline bool signature_has(const struct signature *s, const struct signature *part)
{
    return (s->bits[0] & part->bits[0]) == part->bits[0] && (s->bits[1] & part->bits[1]) == part->bits[1];
}

/* Where reading a block can begin: at some of its message records. */
struct place {
    struct image *window; /* from here to the next place, when it is in memory */
    uint32_t seq;         /* above places.first */
    uint32_t at;          /* in the plain content */
};
struct places {
    struct place *place;
    size_t count;
    size_t cap;
    uint64_t first;   /* sequence of the first one's record */
    uint64_t end;     /* of the plain content when that was learned */
    unsigned records; /* from the last one on */
    bool known;
    struct byte_buf signatures;   /* of the messages of each window; empty: any window may match */
    struct signature subjects;    /* the union of those */
    struct envelope_piece *piece; /* of a compressed block: where its pieces lie; NULL: not known */
    size_t piece_count;
};

#define BLOCK_GAPS_MAX 65536u /* deleted sequences above which a skip starts a new block */

struct block {
    struct file_store *fs;
    uint32_t index;
    uint64_t raw;   /* plain bytes, those not yet written included */
    uint64_t disk;  /* bytes of the file when it is not the last block */
    uint64_t bytes; /* of live messages */
    uint64_t msgs;
    uint64_t first; /* first live message; last + 1 without one */
    uint64_t last;
    uint64_t base; /* the first message's record in the file, live or not; 0: not known, UINT64_MAX: none */
    int64_t first_ts; /* 0 without a message */
    int64_t last_ts;
    struct seqset deleted; /* above first, up to last */
    uint64_t ttls;         /* messages with a TTL that were ever put here; an upper bound */
    uint64_t schedules;
    uint64_t tomb_max;    /* highest tombstone for a sequence below the block's own; 0: none */
    uint64_t top;         /* highest sequence that any record in the file names, or more; 0: none */
    uint64_t tomb_bytes;  /* of the tombstones that were still needed when maintenance last looked */
    uint64_t staged_last; /* with `shrinks`: a sequence that both the old and the new file reach */
    struct seqset
        kept; /* if not empty: the only messages that have a record in the file (after a compaction) */
    bool tombs_known; /* tomb_max and top are right (false: opened from index.db and never read) */
    bool compressed;  /* on disk */
    bool needs_sync;  /* bytes were written that are not synced */
    bool in_journal;  /* the journal may hold bytes of it */
    bool new_name;    /* its folder entry is not synced */
    bool shrinks;     /* a job is about to replace its file, so the inventory claims only `staged_last` */
    bool unrecorded;  /* no record tells of some of its removals, so only the unlink does */
    bool read_self;   /* fetching it has failed: the next to ask reads it, and finds out why */
    bool damaged;    /* some of its records are: what is lost was reported, and it is not rewritten unasked */
    bool key_waits;  /* it is N.key.new that `key` is from */
    bool key_loaded; /* `key` is valid, or the file is known to be plain */
    bool plain_file; /* not encrypted though the store is: from before a key was configured */
    bool rekey;      /* encrypted, but not as configured now: to be rewritten */
    bool ends_unknown; /* subjects' first and last messages in it are known as bounds only (from index.db) */
    struct crypt_key key;
    struct hash_key hash;
    struct image *image;
    struct places places;
    struct summary *summary; /* its head, once that is validated (summaries.h) */
    struct draft *draft;
    struct table selections;
    uint32_t end_searches;     /* while ends_unknown */
    uint32_t ends_page;        /* of the summary: where fs_learn_ends continues */
    bool summary_failed;       /* it could not be written or removed; maintenance tries again in minutes */
    struct storage_file *file; /* while it is written */
    uint64_t handed;           /* plain bytes handed to the storage */
    uint64_t durable;          /* plain bytes known to be on disk as far as the sync mode promises */
    uint64_t reserved;
    struct block *next_dropped;
};

/* ---- the store ---- */

struct lost_list {
    struct store_lost *ranges;
    size_t count;
    size_t cap;
    uint64_t bytes;
};

/* The one job of a store that the storage has: a run of bytes of one block. */
struct commit {
    struct storage_job job;
    struct storage_write write;
    struct block *block;
    struct image_buf *held; /* what write.ptr points into */
    uint8_t *cipher;        /* or this */
    char **unlinks;
    size_t unlink_count;
    uint64_t end;  /* plain length of the block behind the write */
    uint64_t mark; /* of the store, when this job completes all there was; else 0 */
    uint64_t last_seq;
    uint32_t named; /* the last block there was when the job went out, which may sync the folder */
    bool out;
};

/* The key of the next block, which the upkeep syncs ahead of time as N.new. */
struct spare_key {
    uint32_t number; /* of that block; 0: there is no spare */
    bool is_durable;
    struct crypt_key key;
    uint8_t file[CRYPT_KEY_FILE_MAX];
};

/* The store's second job (upkeep.c). */
struct upkeep {
    struct storage_job job;
    struct storage_write *writes; /* empty ones, for the files to sync */
    struct synced_block *blocks;  /* one for each */
    char **unlinks;
    size_t unlink_count;
    uint32_t named;              /* the last block there was when the job went out */
    struct byte_buf index, ttls; /* index.db and thw.db; empty: none is due */
    uint64_t index_mark;         /* the changes that they describe */
    uint64_t synced;  /* with a sync interval: the changes that a power cut does not undo, or fewer */
    uint64_t syncing; /* the same after the job that is out; 0: that job does not sync all blocks */
    enum store_rc index_rc;
    struct spare_key spare;
    struct storage_edits key_edits; /* follow the job that syncs the name of a rewritten block */
    bool has_index;                 /* the job that is out writes them */
    bool sync_wanted;
    bool out;
};

/* A file to remove once everything written before it is durable, and before anything written later is on its
 * way: so a removal keeps its place among the records. */
struct later_unlink {
    char *path;     /* NULL: sync the folder */
    uint32_t block; /* the last one, */
    uint64_t end;   /* and its plain bytes, when the file became useless */
};

/* A file whose tail a failed write has left. */
struct cut_file {
    uint32_t block;
    uint64_t size; /* UINT64_MAX: all is good that is there, if only it is on disk */
    bool again;    /* it was tried before: the file may show what is not on disk */
};

/* The removals that new limits still call for, in this order (limits.c). */
struct limit_work {
    bool totals;     /* by max_msgs and max_bytes */
    uint64_t excess; /* so many by the limit per subject, */
    uint64_t at;     /* between these sequences */
    uint64_t last;
};

enum { ABSENCE_BUCKETS = 32 };

struct file_store {
    struct store base;
    struct store_host host;
    char *dir;  /* the stream's folder */
    char *msgs; /* its msgs folder */
    char *name; /* NUL-terminated, name_len bytes */
    size_t name_len;
    struct store_limits limits;
    struct store_hooks hooks;
    uint8_t *key_bytes; /* server key, previous key, info: copies */
    struct store_keys keys;
    bool encrypted;
    struct crypt_key meta_key;
    uint64_t block_size;
    enum store_sync sync;
    int64_t sync_interval;
    bool compress;
    bool allow_schedules;
    bool is_copy;

    struct block **blocks; /* rising index; the last one takes appends; never empty once open */
    size_t block_count;
    size_t block_cap;
    /* Blocks that have left that list before they were written, by rising index (fs_retire_block). */
    struct block *dropped;
    size_t dropped_count;
    struct subject_index *subjects; /* NULL: not tracked */
    struct hash_key hash;           /* of the stream's name */

    uint64_t msg_count;
    uint64_t byte_count;
    uint64_t first;
    uint64_t last;
    int64_t first_ts; /* 0: none */
    int64_t last_ts;
    bool last_ts_set;

    struct due_heap ttl; /* by when messages expire */
    size_t ttl_sweep_at;
    struct store_work *works;
    struct store_work *gaps; /* what interrupted searches have ruled out (gaps.c) */
    struct env_loop *loop;   /* whose pool reads; NULL: nobody does it for us */
    struct fetch *fetches;   /* under way */
    bool may_ask;
    struct block_job *jobs[BLOCK_JOB_KINDS]; /* each for one block, or NULL */
    struct seqmap handed_up;                 /* expired messages that the owner was told of -> b: when */
    struct seqset summary_files;             /* the numbers of the blocks for which one may exist */
    uint64_t summary_min;
    size_t summaries_left; /* blocks whose summaries maintenance looks at without delay */
    struct lost_list lost;
    struct limit_work limit_work;
    uint64_t listed_through;  /* how far the pass that fills the subjects' lists has come; UINT64_MAX: it has
                                 ended */
    uint64_t floor_due;       /* the last message removed from the front, if no floor records that yet */
    bool from_index;          /* the state was read from index.db, and no floor was made due for that */
    struct seqset unrecorded; /* removed by a subject's limit; their tombstones are not written yet */
    int64_t opened_at;        /* a reload repeats the expiry that the opening did */
    uint64_t age_from;        /* every message below it is exempt from max_age */
    struct repair_state repair;
    struct inventory inventory;
    struct inherited inherited;

    uint64_t backlog; /* bytes of records that are not durable yet */
    uint64_t written; /* mark */
    uint64_t counted; /* `written` at the last storage_count_requests */
    uint64_t durable;
    uint64_t durable_seq;
    uint64_t committed;   /* as `durable`, which stays below the first of `erases` */
    struct erase *erases; /* that are not complete, oldest first */
    struct commit commit;
    struct upkeep upkeep;
    struct notes *notes; /* notes.c; NULL: there are none */
    /* Why store_keeps_up has refused. */
    enum { AWAITS_NOTHING, AWAITS_WATERMARK, AWAITS_KEY } writer;
    bool unlink_failed; /* an allocation failure kept a file off the list, so the next commit rolls back */
    bool unlinks_purge; /* the next unlinks are a purge of everything, and use the journal in any mode */
    bool unlinks_lead;  /* with a sync interval: no later record may be written before the unlinks */
    bool journaled;     /* the storage's journal may hold bytes or names of its blocks */
    uint64_t emptied_at[ABSENCE_BUCKETS]; /* marks of removals that left a subject empty, by its hash */
    uint64_t removed_many_at;
    struct byte_buf removals;     /* that are not durable yet (absence.c) */
    uint64_t unlogged_at;         /* the mark of the last one that found no room there */
    struct meta_save *meta_save;  /* or NULL */
    bool commit_wanted;           /* submit again when the job that is out is done */
    struct later_unlink *unlinks; /* in order */
    size_t unlink_count;
    size_t unlink_cap;

    enum store_rc (*reload)(struct file_store *); /* see fs_reload */
    unsigned generation;                          /* of the blocks: counts reloads */
    enum store_rc failed;                         /* why appends are refused; STORE_OK: they are not */
    bool loaded;                /* ... but what is durable is loaded since: only the disk is missing */
    bool partial;               /* a reload has not got as far as to describe all blocks */
    enum store_rc failure;      /* store_status.failure */
    enum store_rc last_failure; /* the same, but never cleared */
    uint64_t unadmitted;        /* the bytes that store_has_room has refused last; 0 once they fit */
    size_t refused;             /* size of a record for which there was no space; 0: none */
    unsigned failures;          /* counts those that were followed by a rollback */
    bool meta_in_doubt;         /* a write of meta.inf has failed, and the journal may still hold it */
    bool closed;
    bool hidden;           /* its folder has another name, and is being removed */
    bool index_stale;      /* something changed since index.db was written */
    bool lacks_marker;     /* doubt_mark has warned */
    bool index_on_disk;    /* there may be an index.db */
    bool ttl_counts_known; /* the blocks' `ttls` say which blocks need no look (index.db version 2 and later)
                            */
    bool quiet;            /* recovery: no hooks */
    bool recount;          /* ... and it is to begin again, from the blocks alone */
    bool over_limits;      /* there may be too much, because a removal has failed or has to wait */
    bool (*is_unfinished)(void *ctx, uint64_t last); /* see store_watch_tail; may be NULL */
    void *unfinished_ctx;
    int64_t index_due;
    int64_t sync_due;
    size_t maintain_at;              /* block to look at next */
    size_t maintain_left;            /* blocks to look at without delay: store_status.backlog */
    size_t compact_at, compact_left; /* the same for the compactions while a compression is pending */
    int64_t minor_at;                /* when a compaction of little use was last done */
    bool reclaimed;        /* records were deleted from the disk since `tomb_bytes` were last reset */
    uint64_t idle_mark;    /* `written` when it was last seen to change ... */
    int64_t idle_since;    /* ... and when */
    uint32_t next_number;  /* of a new block, at least */
    struct cut_file *cuts; /* cut before anything is read again */
    size_t cut_count;
    /* A rollback needs no allocation: `cuts` has room for each block that exists, and a reload that finds no
     * block lists `placeholder`. */
    size_t cut_cap, blocks_allocated;
    struct block placeholder;
};

static inline struct file_store *fs_of(struct store *s)
{
    return (struct file_store *)s;
}

/* Discards the state in memory and recovers it from the files, which undoes all that is not durable. Every
 * struct block is new afterwards. This is the only call from a lower part of the store to a higher one. */
static inline enum store_rc fs_reload(struct file_store *fs)
{
    return fs->reload(fs);
}

/* Returns why the store serves no reads, or STORE_OK. */
static inline enum store_rc fs_read_error(const struct file_store *fs)
{
    return fs->closed ? STORE_CLOSED : fs->partial ? fs->failed : STORE_OK;
}
static inline struct block *last_block(const struct file_store *fs)
{
    return fs->blocks[fs->block_count - 1];
}
static inline bool is_last(const struct block *b)
{
    return b->fs->block_count > 0 && b == last_block(b->fs);
}
static inline slice fs_name(const struct file_store *fs)
{
    return slice_make(fs->name, fs->name_len);
}

/* Returns true if the owner serves other streams, and so has to be spared every wait for the storage. */
static inline bool fs_is_async(const struct file_store *fs)
{
    return fs->hooks.ready != NULL && !fs->quiet && !storage_is_inline(fs->host.port);
}

static inline bool block_is_live(const struct block *b, uint64_t seq)
{
    return b->msgs > 0 && seq >= b->first && seq <= b->last && !seqset_has(&b->deleted, seq);
}

/* No block file is larger: a block of full size and one oversize record. */
#define BLOCK_FILE_MAX ((uint64_t)STORE_BLOCK_MAX + RECORD_SIZE_MAX + (1u << 20))
/* What any thread needs to read a block's file (block_file_plain). */
struct block_file {
    struct disk *disk;
    const char *path;
    uint64_t limit;              /* so many bytes of it count */
    const struct crypt_key *key; /* or NULL */
    uint64_t size;               /* what it has: */
    bool compressed;
    struct envelope_piece *piece; /* malloc'ed */
    size_t piece_count;
};

static inline bool fs_has_unrecorded(const struct file_store *fs)
{
    return fs->floor_due > 0 || fs->unrecorded.count > 0;
}

/* Returns true if the journal creates and removes the store's blocks. */
static inline bool fs_names_by_journal(const struct file_store *fs)
{
    return fs->sync == STORE_SYNC_ALWAYS;
}
/* An operation has changed the store. */
static inline void fs_changed(struct file_store *fs)
{
    fs->written++;
    fs->index_stale = true;
}

static inline bool fs_is_busy(const struct file_store *fs)
{
    return fs->commit.out || fs->upkeep.out;
}

/* Returns true if the files that wait are unlinked by the upkeep, while the appends go on. */
static inline bool fs_defers_unlinks(const struct file_store *fs)
{
    return fs->sync == STORE_SYNC_INTERVAL && !fs->quiet && !fs->unlinks_lead;
}

struct block_numbers {
    uint32_t *numbers; /* rising; malloc'ed */
    size_t count;
};

#endif
