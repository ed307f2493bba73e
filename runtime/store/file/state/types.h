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
 * plus its offset in the block, a time in the year 1754. The offset makes two floors differ: index.db
 * identifies the end of the last block by the checksum of the last record. */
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

/* A buffer that an image shares with a write in flight. */
struct image_buf {
    uint8_t *bytes;
    size_t cap;
    unsigned refs;
    bool mapped; /* The bytes are a memory mapping, and not from the heap. */
    struct image_buf *next_spare;
    unsigned spared; /* When the buffer became unused, in ticks of store_cache_rest (one a second). */
};

/* A block's plain content in memory, or a part of it: the last block's bytes from `base` on, or a window
 * (window.c). `offsets` has the offsets of the message records, by rising sequence, relative to `base`. */
struct image {
    struct image_buf *buf;
    uint64_t base;
    size_t len;
    uint32_t *offsets;
    size_t count;
    size_t offset_cap;
    /* The sequence of the record at offsets[0], so that a look-up need not touch that record. */
    uint64_t first_seq;
    struct block *block;
    struct table_item selection; /* has a key if the image is a selection (summary_query.c) */
    bool is_window;
    size_t place;   /* For a window: its index in the block's places. */
    uint64_t since; /* For a window: `since` to `until` are the sequences that it covers. */
    uint64_t until;
    struct image *older; /* The links in the cache's LRU ring. */
    struct image *newer;
    size_t charged;
    unsigned read; /* The cache's `rests` at the last read of the image. */
    /* The image was loaded for a random read, which may recur. It is kept longer than images that are written
     * or read sequentially. */
    bool lasting;
};

struct store_ring {
    struct image ends; /* The ring's sentinel. ends.newer is the oldest image, and ends.older the newest. */
    size_t used;
};

struct store_cache {
    size_t budget;
    struct store_cache_pool *pool; /* The shared pool, or NULL. */
    size_t pooled;                 /* The bytes that this cache has added to pool->used. */
    unsigned rests;                /* how often store_cache_rest was called */
    /* Indexed by image.lasting. The first ring gets at most a quarter of the budget. */
    struct store_ring rings[2];
    struct image_buf *spares; /* Large unused buffers for block images, kept for reuse, newest first. */
    size_t spare_bytes;
    size_t draft_bytes; /* The memory of the draft summaries (summary_build.c). */
    /* For each kind, the queue of the jobs of all stores that use the cache. Only the first may be
     * running. */
    struct block_job *jobs[BLOCK_JOB_KINDS];
};

static inline uint8_t *image_record(const struct image *m, size_t i)
{
    return m->buf->bytes + m->offsets[i];
}
static inline uint64_t image_seq(const struct image *m, size_t i)
{
    return get_u64(image_record(m, i) + 4);
}
/* image_since and image_until return the range of sequences that the image covers. A sequence in that range
 * without a record in the image has none in the block. */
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
 * only if the subject's signature has all bits of the filter's. Only blocks without a summary have
 * signatures. */
struct signature {
    uint64_t bits[2];
};
static inline bool signature_has(const struct signature *s, const struct signature *part)
{
    return (s->bits[0] & part->bits[0]) == part->bits[0] && (s->bits[1] & part->bits[1]) == part->bits[1];
}

/* The start of a window: a message record at which reading a block can begin. */
struct place {
    struct image *window; /* The image from here to the next place, or NULL if it is not in memory. */
    uint32_t seq;         /* The record's sequence minus places.first. */
    uint32_t at;          /* The record's offset in the plain content. */
};
struct places {
    struct place *place;
    size_t count;
    size_t cap;
    uint64_t first;   /* The sequence of the first place's record. */
    uint64_t end;     /* The size of the plain content when the places were learned. */
    unsigned records; /* The number of message records in the last window. */
    bool known;
    struct byte_buf signatures; /* One signature for each window. If it is empty, any window may match. */
    /* One int64_t for each window: the latest timestamp in it or in an earlier window. May be empty. */
    struct byte_buf latest;
    struct signature subjects; /* The union of `signatures`. */
    /* For a compressed block: the offsets of its pieces, or NULL if they are not known. */
    struct envelope_piece *piece;
    size_t piece_count;
    /* The block's file, kept open for further reads (window.c), or NULL. */
    struct disk_file *reader;
};

/* A skip starts a new block if the block would get more deleted sequences than this. */
#define BLOCK_GAPS_MAX 65536u

struct block {
    struct file_store *fs;
    uint32_t index;
    uint64_t raw;   /* The plain size in bytes, including those that are not written yet. */
    uint64_t disk;  /* The size of the file, unless this is the last block. */
    uint64_t bytes; /* The size of the live messages. */
    uint64_t msgs;
    uint64_t first; /* The sequence of the first live message, or last + 1 if there is none. */
    uint64_t last;
    /* The sequence of the file's first message record, live or not. It is 0 if unknown, and UINT64_MAX if
     * there is none. */
    uint64_t base;
    int64_t first_ts; /* 0 without a message */
    int64_t last_ts;
    struct seqset deleted; /* The removed sequences above `first`, up to `last`. */
    /* An upper bound of the number of messages with a TTL that were ever stored in the block. */
    uint64_t ttls;
    uint64_t schedules;
    /* The highest sequence of a floor, or of a tombstone for an earlier block. 0 if there is none. */
    uint64_t tomb_max;
    /* An upper bound of the sequences that the file's records name. 0 if there is none. */
    uint64_t top;
    /* The size of the tombstones that were still needed at the last check by maintenance. */
    uint64_t tomb_bytes;
    uint64_t staged_last; /* with `shrinks`: a sequence that both the old and the new file reach */
    struct seqset
        kept; /* if not empty: the only messages that have a record in the file (after a compaction) */
    /* tomb_max and top are valid. It is false for a block that came from index.db and was never read. */
    bool tombs_known;
    bool compressed; /* The file is compressed. */
    bool needs_sync; /* bytes were written that are not synced */
    bool in_journal; /* The journal may hold bytes of the block. */
    bool new_name;   /* The file's directory entry is not synced yet. */
    bool shrinks;    /* a job is about to replace its file, so the inventory claims only `staged_last` */
    /* Some removals from the block have no record, so only unlinking the file makes them durable. */
    bool unrecorded;
    /* A job has failed to read the block. The next caller reads it synchronously, which diagnoses the
     * cause. */
    bool must_read_inline;
    /* Some records are damaged. The losses were reported, and only a repair or a recount rewrites the
     * block. */
    bool damaged;
    bool key_waits;  /* `key` was loaded from N.key.new. */
    bool key_loaded; /* `key` is valid, or the file is known to be plain */
    bool plain_file; /* The file is not encrypted although the store is, because it predates the key. */
    bool rekey;      /* The file is not encrypted as the configuration now says, and is to be rewritten. */
    /* For subjects whose first or last message is in this block, index.db has given only bounds. */
    bool ends_unknown;
    struct crypt_key key;
    struct hash_key hash;
    struct image *image;
    struct places places;
    struct summary *summary; /* The head of the block's summary, once it is validated (summaries.h). */
    struct draft *draft;
    struct table selections;
    /* The number of searches for a subject's first or last message in the block while `ends_unknown`. */
    uint32_t end_searches;
    uint32_t ends_page; /* The page of the summary at which fs_learn_ends continues. */
    /* The summary could not be written or removed. Maintenance tries again after some minutes. */
    bool summary_failed;
    struct storage_file *file; /* The open file, while the block is being written. */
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

/* The store's commit job, which writes an extent to one block. At most one job is in flight, and `out` is set
 * while it is. */
struct commit {
    struct storage_job job;
    struct storage_write write;
    struct block *block;
    struct image_buf *held; /* The image buffer that write.ptr points into. */
    uint8_t *cipher;        /* For an encrypted block: the ciphertext that write.ptr points to. */
    char **unlinks;
    size_t unlink_count;
    uint64_t end; /* The block's plain length after the write. */
    /* The store's mark that becomes durable with this job, or 0 if the job does not write all changes. */
    uint64_t mark;
    uint64_t last_seq; /* This job and the earlier ones have written all messages up to this sequence. */
    /* The number of the last block when the job was submitted. A directory sync in the job covers the names
     * up to it. */
    uint32_t named;
    bool out;
};

/* The key of the next block, which the upkeep syncs ahead of time as N.new. */
struct spare_key {
    uint32_t number; /* The number of that block, or 0 if there is no spare key. */
    bool is_durable;
    struct crypt_key key;
    uint8_t file[CRYPT_KEY_FILE_MAX];
};

/* The store's second job (upkeep.c). */
struct upkeep {
    struct storage_job job;
    struct storage_write *writes; /* Empty writes that name the files to sync. */
    struct synced_block *blocks;  /* One entry for each of `writes`. */
    char **unlinks;
    size_t unlink_count;
    uint32_t named; /* The number of the last block when the job was submitted. */
    /* The contents of index.db and thw.db that wait to be written. They are empty if none is due. */
    struct byte_buf index, ttls;
    uint64_t index_mark; /* The mark of the changes that `index` and `ttls` describe. */
    uint64_t synced;     /* With a sync interval: a mark up to which a power cut undoes no change. */
    /* The value of `synced` after the job in flight, or 0 if that job does not sync all blocks. */
    uint64_t syncing;
    enum store_rc index_rc;
    struct spare_key spare;
    /* Edits of key files. They follow the job that syncs the name of a rewritten block. */
    struct storage_edits key_edits;
    bool has_index; /* The job in flight writes `index` and `ttls`. */
    bool sync_wanted;
    bool out;
};

/* A file to unlink after all earlier records are durable, and before any later record is submitted. So the
 * unlink keeps its order among the records. */
struct later_unlink {
    char *path;     /* NULL stands for a sync of the directory. */
    uint32_t block; /* The number of the last block when the unlink was queued. */
    uint64_t end;   /* That block's plain size at that time. */
    uint64_t last;  /* The last sequence in `block` when the unlink was queued. */
};

/* A file in which a failed write has left an invalid tail. */
struct cut_file {
    uint32_t block;
    /* The length to truncate to. UINT64_MAX means that all bytes are valid, but may not be durable. */
    uint64_t size;
    /* An earlier attempt has failed, so the page cache may show bytes that are not on the disk. */
    bool again;
};

/* The removals that new limits still call for, in this order (limits.c). */
struct limit_work {
    bool totals;     /* max_msgs and max_bytes are still to be enforced. */
    uint64_t excess; /* The number of messages that exceed the limit per subject. */
    uint64_t at;     /* Those messages lie between `at` and `last`. */
    uint64_t last;
};

enum { ABSENCE_BUCKETS = 32 };

struct file_store {
    struct store base;
    struct store_host host;
    char *dir;  /* The stream's directory. */
    char *msgs; /* The stream's msgs directory. */
    char *name; /* NUL-terminated, name_len bytes */
    size_t name_len;
    struct store_limits limits;
    struct store_hooks hooks;
    uint8_t *key_bytes; /* The store's own copies of the server key, the previous key and the info. */
    struct store_keys keys;
    bool encrypted;
    struct crypt_key meta_key;
    uint64_t block_size;
    enum store_sync sync;
    int64_t sync_interval;
    bool compress;
    bool allow_schedules;
    bool is_copy;

    /* The blocks, by rising index. The last one takes the appends. An open store has at least one. */
    struct block **blocks;
    size_t block_count;
    size_t block_cap;
    /* Blocks that have left `blocks` before they were written, by rising index (fs_retire_block). */
    struct block *dropped;
    size_t dropped_count;
    struct subject_index *subjects; /* NULL if the store does not track subjects. */
    struct hash_key hash;           /* The checksum key, derived from the stream's name. */

    uint64_t msg_count;
    uint64_t byte_count;
    uint64_t first;
    uint64_t last;
    int64_t first_ts; /* 0: none */
    int64_t last_ts;
    bool last_ts_set;

    struct due_heap ttl; /* The messages with a TTL, by their time of expiry. */
    size_t ttl_sweep_at;
    struct store_work *works;
    struct store_work *gaps; /* what interrupted searches have ruled out (gaps.c) */
    /* The loop whose pool runs the store's jobs. If it is NULL, all reads are synchronous. */
    struct env_loop *loop;
    struct fetch *fetches; /* The read jobs in flight. */
    bool async_reads_allowed;
    struct block_job *jobs[BLOCK_JOB_KINDS]; /* For each kind, the store's job or NULL. */
    /* The expired messages that were reported to the owner, by sequence. `b` is the time of the report. */
    struct seqmap handed_up;
    struct seqset summary_files; /* The numbers of the blocks that may have a summary file. */
    uint64_t summary_min;
    size_t summaries_left; /* The number of blocks whose summaries maintenance checks without delay. */
    struct lost_list lost;
    struct limit_work limit_work;
    /* The last sequence that the pass of fs_learn_histories has read, or UINT64_MAX after its end. */
    uint64_t listed_through;
    uint64_t floor_due; /* the last message removed from the front, if no floor records that yet */
    /* The state was read from index.db, and fs_suspect_front has not scheduled a floor for it yet. */
    bool from_index;
    /* The messages that a subject's limit has removed, and whose tombstones are not written yet. */
    struct seqset unrecorded;
    int64_t opened_at; /* The time of the opening. A reload repeats the expiry that the opening did. */
    uint64_t age_from; /* Every message below this sequence is exempt from max_age. */
    struct repair_state repair;
    struct inventory inventory;
    struct inherited inherited;

    uint64_t backlog; /* bytes of records that are not durable yet */
    uint64_t written; /* The mark of the last change. */
    uint64_t counted; /* `written` at the last storage_count_requests */
    uint64_t durable;
    uint64_t durable_seq;
    uint64_t kept_seq; /* The last message above `durable_seq` that a write error cannot undo, or 0. */
    /* The mark up to which commits have completed. `durable` equals it, but stays below the mark of the first
     * of `erases`. */
    uint64_t committed;
    struct erase *erases; /* The incomplete erases, oldest first. */
    struct commit commit;
    struct upkeep upkeep;
    struct notes *notes; /* notes.c; NULL: there are none */
    /* What the writer waits for after store_keeps_up has returned false. */
    enum { AWAITS_NOTHING, AWAITS_WATERMARK, AWAITS_KEY } writer;
    bool unlinks_purge; /* the next unlinks are a purge of everything, and use the journal in any mode */
    bool unlinks_lead;  /* with a sync interval: no later record may be written before the unlinks */
    bool journaled;     /* The storage's journal may hold bytes or names of the store's blocks. */
    /* The mark of the last removal that left a subject empty, indexed by the subject's hash. */
    uint64_t emptied_at[ABSENCE_BUCKETS];
    uint64_t removed_many_at;
    struct byte_buf removals;     /* The log of the removals that are not durable yet (absence.c). */
    uint64_t unlogged_at;         /* The mark of the last removal that did not fit into `removals`. */
    struct meta_save *meta_save;  /* The store_save_meta in progress, or NULL. */
    bool commit_wanted;           /* Another commit is to be submitted when the job in flight has ended. */
    struct later_unlink *unlinks; /* The files that wait to be unlinked, in order. */
    size_t unlink_count;
    size_t unlink_cap;

    enum store_rc (*reload)(struct file_store *); /* see fs_reload */
    /* The number of reloads. Each reload replaces all blocks. */
    unsigned generation;
    enum store_rc failed; /* The reason why appends are refused, or STORE_OK. */
    /* Despite `failed`, the durable state has been loaded again, so only writes are impossible. */
    bool loaded;
    bool partial;               /* A reload has failed before it had loaded all blocks. */
    enum store_rc failure;      /* store_status.failure */
    enum store_rc last_failure; /* The latest value of `failure`. It is never cleared. */
    uint64_t unadmitted;        /* the bytes that store_has_room has refused last; 0 once they fit */
    size_t refused;             /* size of a record for which there was no space; 0: none */
    unsigned failures;          /* The number of failed writes that caused a rollback. */
    bool meta_in_doubt;         /* a write of meta.inf has failed, and the journal may still hold it */
    bool closed;
    bool hidden;             /* The store's directory was renamed, and is being removed. */
    bool index_stale;        /* something changed since index.db was written */
    struct seqset unrenewed; /* Blocks to rewrite once the disk has room, as their fsync may have failed. */
    bool lacks_marker;       /* doubt_mark has warned */
    bool index_on_disk;      /* there may be an index.db */
    /* The hash of index.db's plaintext at open, to skip rewriting it unchanged; 0 once it may differ. */
    uint64_t opened_index;
    /* The blocks' `ttls` tell which blocks have no message with a TTL (index.db version 2 and later). */
    bool ttl_counts_known;
    bool quiet;       /* A recovery is running, so no hooks are called. */
    bool recount;     /* The recovery is to begin again, from the blocks alone. */
    bool over_limits; /* The store may exceed its limits, because a removal has failed or has to wait. */
    bool (*is_unfinished)(void *ctx, uint64_t last); /* see store_watch_tail; may be NULL */
    void *unfinished_ctx;
    int64_t index_due;
    int64_t sync_due;
    size_t maintain_at; /* The position of the block that maintenance checks next. */
    /* The number of blocks that maintenance checks without delay (store_status.backlog). */
    size_t maintain_left;
    /* Like maintain_at and maintain_left, for the compactions while a compression is pending. */
    size_t compact_at, compact_left;
    int64_t minor_at;      /* The time of the last minor compaction (block_compaction_is_minor). */
    bool reclaimed;        /* records were deleted from the disk since `tomb_bytes` were last reset */
    uint64_t idle_mark;    /* The value of `written` when it was last seen to change. */
    int64_t idle_since;    /* The time at which `written` was last seen to change. */
    uint32_t next_number;  /* The lowest number that a new block may get. */
    struct cut_file *cuts; /* The files to truncate before anything is read again. */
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
    uint64_t limit;              /* Only so many bytes of the file are read. */
    const struct crypt_key *key; /* NULL if the file is not encrypted. */
    uint64_t size;               /* This field and the following ones are results of the read. */
    bool compressed;
    struct envelope_piece *piece; /* The table of compressed pieces, which the caller frees. */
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
/* Records that an operation has changed the store. */
static inline void fs_changed(struct file_store *fs)
{
    fs->written++;
    fs->index_stale = true;
}

static inline bool fs_is_busy(const struct file_store *fs)
{
    return fs->commit.out || fs->upkeep.out;
}

/* Returns true if the upkeep job unlinks the queued files, while the appends continue. */
static inline bool fs_defers_unlinks(const struct file_store *fs)
{
    return fs->sync == STORE_SYNC_INTERVAL && !fs->quiet && !fs->unlinks_lead;
}

struct block_numbers {
    uint32_t *numbers; /* rising; malloc'ed */
    size_t count;
};

#endif
