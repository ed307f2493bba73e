/* fs_private.h: the inside of the file store, shared by its files and by nobody else.
 *
 * A store is a row of blocks by rising number. A block is a file of records; the last one takes the appends.
 * What is known of every block stays in memory (struct block); its content is an image that comes and goes
 * with the cache.
 *
 *   append.c    new records           block.c    the row of blocks        file_store.c  open, close, meta.inf
 *   remove.c    one message goes      load.c     block file -> image      recover.c     opening
 *   purge.c     many go               cache.c    images and their budget  rebuild.c     from blocks alone
 *   truncate.c  the end goes          rewrite.c  block rewrite            index_file.c  index.db
 *   deletes.c   told and learned      commit.c   to the storage           replay.c      from the journal
 *   limits.c    what must go          read.c     messages out             salvage.c     damage in a block
 *   expire.c    what is too old       match.c    filters over blocks      lost.c        reported and repaired
 *   ttl.c       TTLs, thw.db          query.c    counts, subjects         maintain.c    background work
 *   window.c    parts of blocks       count.c    how many match           purge_some.c  many of them go
 *   destroy.c   all goes for good     compress.c compression by a job     compact.c     compaction
 *   places.c    where they begin      fetch.c    read by the pool         part.c        parts of files
 *
 *   search.c         the next match of a filter       tombstones.c  how removals are recorded
 *   signature.c      Bloom filters of subjects        erase.c       overwrites a removed record
 *   gaps.c           ranges without a match           block_job.c   jobs on a whole large block
 *   repair.c         what a replica lacks             failure.c     whether the store can write
 *   repair_insert.c  stores a peer's messages         doubt.c       markers of failed fsyncs
 *   scrub.c          the background check of blocks   unreadable.c  blocks with bad sectors
 *   tail.c           the last message after a start   absence.c     whether "not found" is durable
 *   upkeep.c         fsyncs that run beside the appends
 *   save_meta.c      a new meta.inf beside the appends   span.c  the sequences that blocks span
 *   match_ends.c     the ends of a filter's matches   notes.c       state that is written with the messages
 *   inventory.c  inventory_check.c  loss_record.c     the durable list of blocks and losses (inventory.h)
 *   inherited.c      removals that only the index.db of another server has recorded (inherited.h)
 *   summary_build.c  summary_file.c  summary_merge.c  summary_query.c   what sealed blocks hold (summaries.h)
 *
 * Order of writes, the whole argument. (1) Records reach a block file in the order of their operations,
 * through one job at a time, so that a file holds a prefix of them plus at most one torn record. (2) A new
 * block's bytes are only submitted in or after the job that completes its predecessor. (3) A removal is a
 * tombstone in the last block, so it is ordered like an append; a file is unlinked only behind the sync of
 * everything before (post-operations of a job). (4) A block is rewritten beside itself, synced, and renamed
 * over: old or new, never a mixture; only blocks whose bytes are all synced are rewritten. (5) index.db is
 * written after a sync of the blocks that it describes, beside itself and renamed; it names the last record,
 * so one that is out of date is noticed. */
#ifndef STORE_FILE_FS_PRIVATE_H
#define STORE_FILE_FS_PRIVATE_H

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
#include "store/file/inherited.h"
#include "store/file/repair_state.h"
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

struct image *image_new(struct store_cache *, struct block *, uint64_t base, size_t cap);
/* The same, of which somebody may need other parts later. */
struct image *image_new_lasting(struct store_cache *, struct block *, uint64_t base, size_t cap);
/* Is it what was used last, of those that are passed over? So it is for who reads on and on. */
bool image_is_newest(const struct store_cache *, const struct image *);
/* Around bytes of its own: takes them over (also when it fails). */
struct image *image_adopt(struct store_cache *, struct block *, struct byte_buf *);
void image_free(struct store_cache *, struct image *);
/* Room for n more bytes behind len: false when out of memory. Never moves bytes that a write under way uses.
 */
bool image_room(struct store_cache *, struct image *, size_t n);
bool image_add_offset(struct image *, uint32_t offset, uint64_t seq);
/* Charge what it has become, and drop others until the budget holds. */
void image_grown(struct store_cache *, struct image *);
/* The same for who reads it: it is wanted. */
void image_touch(struct store_cache *, struct image *);
/* What could not be dropped because it was not on disk may be now, and the block's image is. */
void image_settled(struct store_cache *, struct block *);
/* Returns false if, under a memory limit, the images being written leave no room for so many more bytes. */
bool cache_affords(const struct store_cache *, size_t bytes);
void image_buf_release(struct image_buf *);

static inline uint8_t *image_record(const struct image *m, size_t i)
{
    return m->buf->bytes + m->offsets[i];
}
static inline uint64_t image_seq(const struct image *m, size_t i)
{
    return get_u64(image_record(m, i) + 4);
}
/* Index of the first message record with sequence >= seq; m->count when there is none. */
size_t image_lower_bound(const struct image *m, uint64_t seq);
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
struct signature signature_of_subject(slice subject);
struct signature signature_of_filter(slice filter);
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

    unsigned generation;        /* of the blocks: counts reloads */
    enum store_rc failed;       /* why appends are refused; STORE_OK: they are not */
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

/* block.c */
struct block *block_new(struct file_store *, uint32_t index);
/* Gives a store whose list has become empty a last block. */
void block_list_placeholder(struct file_store *);
void block_free(struct block *); /* with its image and file */
bool block_append_to_list(struct file_store *, struct block *);
void block_unlist(struct file_store *, struct block *);
/* Position of the first block with last >= seq; block_count when none. */
size_t block_position(const struct file_store *, uint64_t seq);
/* The block that covers seq (first <= seq <= last); NULL when none does. */
struct block *block_of(const struct file_store *, uint64_t seq);
static inline bool block_is_live(const struct block *b, uint64_t seq)
{
    return b->msgs > 0 && seq >= b->first && seq <= b->last && !seqset_has(&b->deleted, seq);
}
void block_path(const struct block *, const char *suffix, char out[DISK_PATH_MAX]); /* suffix like ".blk" */

/* The first run of live sequences at or above `from`: false when there is none. */
bool block_live_run(const struct block *, uint64_t from, uint64_t *first, uint64_t *last);

/* How many live messages it has in first..last. */
uint64_t block_live_count(const struct block *, uint64_t first, uint64_t last);

/* load.c */
/* The block's whole content as an image; recently used afterwards. Damage is reported. */
enum store_rc block_load(struct block *, struct image **);
/* The same into the caller's buffer, which must have an allocation. The cache gets nothing. */
enum store_rc block_load_into(struct block *, struct byte_buf *);
/* No block file is larger: a block of full size and one oversize record. */
#define BLOCK_FILE_MAX ((uint64_t)STORE_BLOCK_MAX + RECORD_SIZE_MAX + (1u << 20))
/* Plain content of the file (decrypted, decompressed), whatever it holds. */
enum store_rc block_read_plain(struct block *, struct byte_buf *out);
/* The same for any thread. */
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
enum store_rc block_file_plain(struct block_file *, struct byte_buf *out);
/* They are the block's. */
void places_take_pieces(struct block *, struct envelope_piece *, size_t count);
/* The plain content becomes the image of a block that has none and is not the last. */
enum store_rc block_take_plain(struct block *, struct byte_buf *plain);
enum store_rc block_load_key(struct block *);
/* Loads the key from another file than N.key, in place of any that is loaded. */
enum store_rc block_load_key_file(struct block *, const char *path);
size_t block_key_context(const struct block *, char *out, size_t cap); /* "stream:N": its length */
/* Find the block's places and tombstones by reading it once; where it holds damage they stay unknown. */
enum store_rc block_learn(struct block *);
/* The live message seq of the block: STORE_NOT_FOUND when it is gone or damaged. */
enum store_rc block_message(struct block *, uint64_t seq, struct store_msg *);

/* places.c */
/* Returns false on allocation failure, or if the sequence is too far from the first. */
bool places_add(struct places *, uint64_t seq, uint64_t at);
void places_drop_signatures(struct places *);
uint64_t place_seq(const struct places *, size_t i);
/* The place behind which the sequence must lie; the first one for all before it. */
size_t place_of(const struct places *, uint64_t seq);

/* part.c */
/* A part of a block's file, as read by any thread. */
struct file_part {
    uint64_t at;
    size_t len;
    size_t packed;  /* so many bytes at its front are pieces of a compressed block */
    uint64_t plain; /* where in the plain content it begins */
};
/* What holds these bytes of the plain content, and perhaps some around them. */
struct file_part block_file_part(const struct block *, uint64_t at, uint64_t end);
/* Its plain form. The key may be NULL. `cached`: STORE_AGAIN when the disk would have to be asked. */
enum store_rc part_read(struct disk *, const char *path, const struct crypt_key *, const struct file_part *,
                        bool cached, struct byte_buf *out);
/* Reads from an open file in the same way. Returns STORE_CORRUPT if the file is too short. */
enum store_rc part_read_exactly(struct disk_file *, bool cached, uint64_t at, uint8_t *to, size_t len);

/* window.c */
/* What a window covers: bytes, and the sequences that it answers for. */
struct span {
    uint64_t at, end;
    uint64_t since, until;
};
struct span block_span(const struct block *, size_t i);
/* Those that are to be read together when the i-th is wanted: some more for who has read the one before, of
 * `most` bytes at most. *all is what they cover; returns how many there are. */
size_t windows_wanted(const struct block *, size_t i, uint64_t most, struct span *all);
/* The windows from place i on have these bytes of the plain content, which begin at `from`: as many of them
 * as are there whole. STORE_EOF when none is (the block has grown), STORE_CORRUPT when one is not sound. */
enum store_rc windows_adopt(struct block *, size_t i, uint64_t from, slice bytes);
/* A part of the block that answers for the sequence (image_since, image_until), which may be all of it. To go
 * on, ask for what lies behind or before that. */
enum store_rc block_part(struct block *, uint64_t seq, struct image **);
/* Returns true if that part is in memory. */
bool block_has_part(const struct block *, uint64_t seq);
/* Finds the places in the block's whole content, whose checksums were verified. */
void places_learn(struct block *, slice plain);
/* Like places_learn, but leaves out the signatures, which a summary does not use. */
void places_learn_unsigned(struct block *, slice plain);
/* The same for content as it was read. If a record is damaged, no place can be ruled out by its subjects. */
void places_learn_unverified(struct block *, struct byte_buf *plain);
/* A message record was put at the end of the block. */
void places_note(struct block *, uint64_t seq, uint64_t at, struct signature subject);
void tombstones_learn(struct block *, slice plain);
void places_forget(struct block *); /* with the windows */

/* All of the block, as block_load, or STORE_AGAIN. */
enum store_rc block_all(struct block *, struct image **);

/* fetch.c */
/* The pool reads the window at the place and, for who reads on, some behind it; or the whole block, of which
 * the places become known, and the image when that is wanted. true: the answer is STORE_AGAIN. false: nobody
 * does it for the caller. */
bool fetch_windows(struct block *, size_t place);
/* The caller can wait for the pool. */
bool fetch_possible(const struct block *);
bool fetch_block(struct block *, bool image);
/* Has hooks.ready called in a later turn, so that a long search can answer STORE_AGAIN. Returns false if the
 * caller has to continue instead. */
bool fetch_yield(struct file_store *);
void fetch_forget(const struct block *); /* what is being fetched of it is no longer true */
void fetch_forget_all(struct file_store *);
/* From here on calls may, or may not, be answered by STORE_AGAIN. */
void fs_may_ask(struct file_store *, bool);
enum store_rc fs_ask_load(struct store *, uint64_t seq, struct store_msg *);
enum store_rc fs_ask_load_last(struct store *, slice filter, struct store_msg *);
enum store_rc fs_ask_next(struct store *, struct store_filter, uint64_t from, struct store_msg *,
                          uint64_t *skip);
enum store_rc fs_ask_prev(struct store *, struct store_filter, uint64_t from, struct store_msg *,
                          uint64_t *skip);
enum store_rc fs_ask_batch(struct store *, struct store_filter, uint64_t from, struct store_msg *, size_t max,
                           size_t *count, uint64_t *next);
enum store_rc fs_ask_subject_at(struct store *, uint64_t seq, slice *subject);

/* append.c */
/* Returns up to how many messages of a subject the index lists; 0: none. */
uint32_t fs_listed_most(const struct file_store *);
enum store_rc fs_append(struct store *, const struct store_append *, int64_t now, uint64_t *seq);
enum store_rc fs_skip(struct store *, uint64_t first, uint64_t count, bool came, int64_t now);
/* A block at the end that has room for n bytes and an image to append to: the present one or a new one. */
enum store_rc fs_room(struct file_store *, size_t n, struct block **);
enum store_rc fs_new_block(struct file_store *);
/* Appends a tombstone record as it is given: a floor if is_floor_time(ts). */
enum store_rc fs_put_tombstone(struct file_store *, uint64_t seq, int64_t ts);

/* tombstones.c */
/* Records the removal of one sequence, after the removals that are not recorded yet. */
enum store_rc fs_tombstone(struct file_store *, uint64_t seq, int64_t ts);
static inline bool fs_has_unrecorded(const struct file_store *fs)
{
    return fs->floor_due > 0 || fs->unrecorded.count > 0;
}
/* Writes the floor and the tombstones that are due. After a failure the rest stays due. */
enum store_rc fs_record_removals(struct file_store *);
/* The tombstones of one block that must outlive it. */
struct needed_tombstones {
    struct seqset seqs;
    uint64_t oldest; /* fs_oldest_record */
};
/* [any thread] Adds the sequences of older blocks that the tombstones in a block's content name. Returns
 * false when out of memory. */
bool tombstones_collect(slice plain, struct seqset *all);
/* Finds the needed ones among those, or in the block's whole content. The caller frees out->seqs in any case.
 */
enum store_rc fs_find_needed(const struct block *, const struct seqset *all, struct needed_tombstones *out);
enum store_rc fs_find_needed_in(const struct block *, slice plain, struct needed_tombstones *out);
bool tombstone_is_needed(const struct needed_tombstones *, const struct record *);
/* Copies the block's needed tombstones to the end of the stream, so that its file can be deleted. If they
 * take more than `most` bytes, only sets the block's tomb_bytes. */
enum store_rc fs_carry_tombstones(struct block *, uint64_t most);
/* The same for the tombstones among `records`, which must include all needed ones. */
enum store_rc fs_carry_records(struct block *, slice records, uint64_t most);

/* absence.c */
/* Notes the removal of a message with that subject, or of unknown ones if it is empty. */
void fs_note_removal(struct file_store *, uint64_t seq, slice subject);
/* Forgets the removals that have become durable. */
void fs_trim_removals(struct file_store *);

/* erase.c */
/* Overwrites the record of a message whose removal is recorded. With fs_is_async the commits do that later,
 * before the durable watermark passes this change. */
enum store_rc block_erase(struct block *, uint64_t seq);
/* Repeats that for a removed message, in case a crash came between the tombstone and the overwriting. */
enum store_rc fs_erase_again(struct file_store *, uint64_t seq);
/* Returns the mark of the oldest incomplete erase, or UINT64_MAX. */
uint64_t fs_erase_mark(const struct file_store *);
/* Returns true if a step of an erase comes before the next records. */
bool fs_erase_is_due(const struct file_store *);
/* Takes that step, which may submit a job. No job may be out. */
enum store_rc fs_erase_step(struct file_store *);
bool block_awaits_erase(const struct block *);
void fs_forget_erases(struct file_store *);

/* save_meta.c */
/* Submits the new meta.inf, if there is one and the records before it are synced. */
void fs_advance_meta(struct file_store *);
void fs_abandon_meta(struct file_store *);

/* remove.c */
enum store_rc fs_remove(struct store *, uint64_t seq, enum store_remove_how, bool *removed);
/* How a removal is recorded. */
enum removal {
    REMOVAL_TOMBSTONE,  /* by a tombstone; the removal fails if that cannot be written */
    REMOVAL_ERASE,      /* the same, and the record is overwritten */
    REMOVAL_SUBJECT,    /* by a tombstone, later if need be: recovery repeats the removal meanwhile */
    REMOVAL_FRONT,      /* of the stream's first message: by the next floor */
    REMOVAL_UNRECORDED, /* it is recorded already, or the caller is about to drop the block */
};
/* Removes a live message of a block: counts, indexes, block bounds, tombstone, hook. */
enum store_rc fs_remove_message(struct file_store *, struct block *, uint64_t seq, enum removal);
/* Does the same with the message that block_message has just returned. */
enum store_rc fs_remove_loaded(struct file_store *, struct block *, const struct store_msg *, enum removal);
/* Removes a live message for its subject's limit without reading it. It is not the first of its block. */
enum store_rc fs_remove_superseded(struct file_store *, struct block *, uint64_t seq, slice subject,
                                   uint64_t size);
/* Drop a block with all that is in it (counts included), its file behind the next commit. */
enum store_rc fs_drop_block(struct file_store *, struct block *);
/* The same without reading the block, if `subject` is not empty: it must be that of all its live messages. */
enum store_rc fs_drop_block_of(struct file_store *, struct block *, slice subject);
/* The files go behind the next commit that succeeds. When none does (an open that fails, a reload, a close
 * after a failure) they stay, their names are forgotten (fs_forget_all), and the next open finds them useless
 * again. With `last` only when all files before it are gone for good. */
void fs_unlink_later(struct file_store *, const struct block *, bool last);
void fs_unlink_path_later(struct file_store *, const char *path); /* NULL: sync the folder in between */
void fs_forget_unlinks(struct file_store *);
/* The block's file may hold tombstones for messages whose records other files still hold. */
enum store_rc fs_tombstones_needed(struct block *, bool *needed);
/* Where the oldest record may be that a tombstone of the block is for: 0 when no older file has any. */
uint64_t fs_oldest_record(const struct block *);
/* A block without messages goes unless it is the last or holds tombstones that are needed. Where it is all
 * that tells of the stream's last sequence, that is remembered at the end first. */
enum store_rc fs_drop_if_useless(struct file_store *, struct block *);
/* Starts a new block if the last one holds only the records of removed messages. */
enum store_rc fs_drop_empty_last(struct file_store *);
enum store_rc fs_forget_subjects(struct file_store *, struct block *);
/* A message that damage took is to go: start again from the blocks, which leaves it out. In a recovery it is
 * fs_recover that does. */
enum store_rc fs_remove_lost(struct file_store *, uint64_t seq);
/* Rebuilds the state from the blocks, without the messages that cannot be read. */
enum store_rc fs_recount(struct file_store *);
/* A recount for the listed losses. A store without peers reads only their blocks, and those without a
 * summary. */
enum store_rc fs_drop_unreadable(struct file_store *);
/* Recomputes first and first_ts after the front changed. */
enum store_rc fs_update_first(struct file_store *);

/* purge.c */
enum store_rc fs_purge(struct store *, slice filter, uint64_t below, uint64_t keep, size_t budget,
                       struct store_cursor *);
enum store_rc fs_compact(struct store *, uint64_t first, uint64_t *purged);
enum store_rc fs_purge_all(struct file_store *, uint64_t first_seq, uint64_t *purged);
/* The same, but what it leaves behind goes in pieces: STORE_MORE. */
enum store_rc fs_purge_all_first(struct file_store *, uint64_t first_seq, struct store_cursor *);
enum store_rc fs_purge_all_next(struct file_store *, size_t budget, struct store_cursor *);
enum store_rc fs_finish_purge(struct file_store *); /* at open: one that was cut off */
enum store_rc fs_truncate(struct store *, uint64_t last, int64_t now, size_t budget, struct store_cursor *);
enum store_rc fs_remove_range(struct store *, uint64_t first, uint64_t last, uint64_t deadline);

/* limits.c */
enum store_rc fs_check_new(struct file_store *, const struct store_append *, uint64_t size);
enum store_rc fs_enforce(struct file_store *); /* messages and bytes */
enum store_rc fs_enforce_subject(struct file_store *, slice subject);
/* Advances the pass that lists each subject's messages after a start, if this subject lacks its list. */
void fs_learn_histories(struct file_store *, slice subject);
/* As fs_enforce_subject, after an append of `size` bytes, which it notes if the message is then the subject's
 * oldest. */
enum store_rc fs_enforce_appended(struct file_store *, slice subject, uint64_t seq, uint32_t size);
enum store_rc fs_enforce_all_subjects(struct file_store *);
/* Enforces the limit per subject and then the totals. Sets `over_limits` if that fails, or waits for an
 * unfinished write (store_watch_tail). */
enum store_rc fs_enforce_all(struct file_store *);
/* After opening: index.db may know of evictions that no floor records. */
void fs_suspect_front(struct file_store *);
/* Removes up to `budget` of the messages that exceed new limits. Returns true if more remain. A failure is
 * logged and left to maintenance. */
bool fs_apply_limits(struct file_store *, size_t budget);
/* Must precede every change whose result depends on which messages the store holds. */
static inline void fs_finish_limits(struct file_store *fs)
{
    if (fs->limit_work.totals || fs->limit_work.excess > 0) {
        TURN_EXEMPT(); /* A delete or ack must find what the new limits leave. */
        fs_apply_limits(fs, STORE_AT_ONCE);
    }
}
enum store_rc fs_expire(struct store *, int64_t now, struct store_age_range *, size_t max, int64_t *next_due);
uint64_t fs_age_bound(struct store *, int64_t cutoff);
void fs_enforce_limits(struct store *, slice subject);
enum store_rc fs_update(struct store *, const struct store_limits *, slice meta, int64_t now, size_t budget,
                        struct store_cursor *);

/* ttl.c */
bool ttl_add(struct file_store *, int64_t expires, uint64_t seq);
enum store_rc fs_write_side_files(struct file_store *);
void fs_encode_ttls(struct file_store *, struct byte_buf *out);
enum store_rc fs_drop_side_files(struct file_store *); /* the folder is not synced */
/* `trusted`: thw.db and the state were written together, so what it leaves out has no TTL. */
enum store_rc fs_recover_ttl(struct file_store *, bool trusted);

/* read.c, query.c */
enum store_rc fs_load(struct store *, uint64_t seq, struct store_msg *);
enum store_rc fs_load_last(struct store *, slice filter, struct store_msg *);
enum store_rc fs_next(struct store *, struct store_filter, uint64_t from, struct store_msg *, uint64_t *skip);
enum store_rc fs_prev(struct store *, struct store_filter, uint64_t from, struct store_msg *, uint64_t *skip);
enum store_rc fs_batch(struct store *, struct store_filter, uint64_t from, struct store_msg *, size_t max,
                       size_t *count, uint64_t *next);
enum store_rc fs_subject_at(struct store *, uint64_t seq, slice *subject);
enum store_rc fs_filtered_state(struct store *, slice filter, uint64_t from, struct store_subject_state *);
enum store_rc fs_subject_state(struct store *, slice subject, struct store_subject_state *);
enum store_rc fs_subjects(struct store *, slice filter, store_subject_fn, void *ctx);
enum store_rc fs_last_seqs(struct store *, struct store_filter, uint64_t max_seq, size_t allowed,
                           store_range_fn, void *ctx);
enum store_rc fs_last_msgs(struct store *, struct store_filter, uint64_t min_seq, uint64_t max_seq,
                           size_t allowed, store_msg_fn, void *ctx, uint64_t *total);
enum store_rc fs_seq_from_time(struct store *, int64_t ts, uint64_t *seq);
enum store_rc fs_pending(struct store *, struct store_filter, uint64_t from, bool last_per_subject,
                         size_t budget, struct store_cursor *);
struct subject_index *fs_index(struct store *);
enum store_rc fs_learn_ends_at(struct store *, uint64_t seq);
enum store_rc fs_deleted(struct store *, uint64_t from, store_range_fn, void *ctx);
enum store_rc fs_encode_state(struct store *, uint64_t failed, uint8_t **buf, size_t *len);
/* Make the bounds of an entry exact. */
enum store_rc fs_exact_first(struct file_store *, slice subject, struct subject_entry *);
enum store_rc fs_exact_last(struct file_store *, slice subject, struct subject_entry *);

/* Takes a step to make exact the ends of subjects for which index.db has named only this block. */
enum store_rc fs_learn_ends(struct file_store *, struct block *);
/* Those of the filter's last messages that are known as bounds, at or above `from`: when they are many. */
enum store_rc fs_settle_lasts(struct file_store *, struct store_filter, uint64_t from);

/* commit.c */
enum store_rc fs_commit(struct store *);
enum store_rc fs_sync_now(struct store *);
/* Returns true if the journal creates and removes the store's blocks. */
static inline bool fs_names_by_journal(const struct file_store *fs)
{
    return fs->sync == STORE_SYNC_ALWAYS;
}
/* Returns how many of the oldest blocks one job may unlink without holding up its group commit. */
size_t fs_unlink_batch(const struct file_store *);
/* Closes the file of a sealed block that is written, and returns its reserved space. */
void block_close_file(struct block *);
/* Frees a block that has left the list. The commits write its remaining records first, because those may
 * record removals, and because a crash must leave no gap. */
void fs_retire_block(struct block *);
/* Returns true if the owner may leave the writing of one more block to fs_retire_block. */
bool fs_may_retire_unwritten(const struct file_store *);
/* Submits an fsync of what the block's file has. `marked`: see doubt.h. STORE_NOT_FOUND: there is no file. */
enum store_rc fs_submit_sync(struct block *, bool marked);
/* Submits a void entry for a block that is synced. */
void fs_submit_void(struct block *);
/* Leaves the commit that is out to the storage. The blocks are freed, and the job holds its own file. */
void fs_detach_commit(struct file_store *);
/* Runs the edits as one job and waits for it. Frees them. */
enum store_rc fs_edit(struct file_store *, struct storage_edits *);
/* Until everything written so far is durable and the files that wait have gone. */
enum store_rc fs_commit_and_wait(struct file_store *);
/* Sync the blocks that need it and have all their bytes in the file, while nothing is with the storage. */
enum store_rc fs_sync_blocks(struct file_store *);
/* Put a copy of the block's first `size` bytes in its place: after a failed sync nothing else is sure to be
 * on disk (files_renew). Nothing of the store may be with the storage. STORE_NOT_FOUND: there is no file. */
enum store_rc fs_renew_block(struct file_store *, uint32_t number, uint64_t size);
/* ... all blocks of which the storage has found that out in the background; later, while a job is out. */
enum store_rc fs_renew_suspects(struct file_store *);
/* Wait until nothing of this store is with the storage. */
enum store_rc fs_wait_idle(struct file_store *);
/* An operation has failed in its middle: all that is not durable is undone and reported as failed, as after a
 * write that fails. Blocks are new ones afterwards. */
void fs_undo(struct file_store *, enum store_rc);
/* Hand over what waits when it is much; at the end of an operation. */
void fs_relieve(struct file_store *);
void fs_progress(struct store *, struct store_progress *);
/* An operation has changed the store. */
static inline void fs_changed(struct file_store *fs)
{
    fs->written++;
    fs->index_stale = true;
}

/* Returns true if only a marker could tell the next start that the block's fsync failed. */
bool fs_needs_marker(const struct block *);
/* A job has failed: undoes all that is not durable, and reloads the store. */
void fs_start_again(struct file_store *, enum store_rc);
/* Submits what waits, after a job has ended. */
void fs_resume(struct file_store *);
static inline bool fs_is_busy(const struct file_store *fs)
{
    return fs->commit.out || fs->upkeep.out;
}

/* upkeep.c */
/* Submits the next step that makes a full, written block independent of the journal: an fsync, and then a
 * void entry. Does nothing if no step is left. The job must not be out. */
enum store_rc upkeep_settle_block(struct block *);
/* Returns true if the files that wait are unlinked by the upkeep, while the appends go on. */
static inline bool fs_defers_unlinks(const struct file_store *fs)
{
    return fs->sync == STORE_SYNC_INTERVAL && !fs->quiet && !fs->unlinks_lead;
}
/* Syncs the directory after the rename of that block. No unlink or rewrite follows before that has ended. The
 * job must not be out. */
void upkeep_sync_name(struct block *, slice key_file);
/* Saves the key of a block's new content as N.key.new. upkeep_sync_name makes it N.key if it gets the same
 * bytes. The job must not be out. */
void upkeep_stage_key(struct block *, slice key_file);
/* Leaves the job that is out to the storage. */
void upkeep_detach(struct file_store *);
/* Makes the key of the block after the last one, unless the job is out. Without it fs_new_block syncs a key
 * itself. */
void upkeep_prepare_key(struct file_store *);
/* Gives a new block the spare key and its file. Returns false if there is none for it. */
bool upkeep_take_key(struct block *);
/* Forgets the spare key, and removes its file. The job must not be out. */
void upkeep_drop_key(struct file_store *);
/* Submits the job if there is work for it, and none is out. */
enum store_rc upkeep_start(struct file_store *);
/* Encodes index.db and thw.db, which the job writes when what they describe is durable. */
enum store_rc upkeep_plan_index(struct file_store *);
/* Drops them, unless the job has them already. */
void upkeep_cancel_index(struct file_store *);

/* gaps.c */
/* Must be called whenever a message appears at a sequence that is not above the last. */
void fs_forget_searches(struct file_store *);
/* Frees what no search has used for some seconds. */
void fs_age_searches(struct file_store *, int64_t now);

/* failure.c */
/* Records that a write has failed. `refused` is the size of the record that found no space, or 0. */
void fs_note_failure(struct file_store *, enum store_rc, size_t refused);
/* Lets a request find out that a full disk has room again, before the next maintenance does. */
void fs_retry_full_disk(struct file_store *);
/* Returns the error for an operation that a reload has rolled back. */
enum store_rc fs_rollback_cause(const struct file_store *);
/* After a failure: tests whether the disk accepts writes again, and if so clears the failure. */
void fs_probe_disk(struct file_store *);
void fs_status(struct store *, struct store_status *);

/* replay.c */
/* At open: bytes that only the journal of a crashed process has go into their blocks. */
enum store_rc fs_replay(struct file_store *);
/* ... and the journal's are void before anything else happens to the blocks (commit.c). */
enum store_rc fs_void_claims(struct file_store *);

/* rewrite.c */
/* All bytes of the block must be in the file and synced (fs_settle). `plain` may be its image's own bytes. */
enum store_rc block_rewrite(struct block *, slice plain, bool compress);
/* The same without a copy of the content, which is the caller's again afterwards. */
enum store_rc block_rewrite_in_place(struct block *, struct byte_buf *plain);
/* The same for content that should end up compressed. If that needs a job, this writes the content plain and
 * leaves the rest to maintenance, unless the disk is too full for that. `plain` is not the block's image. */
enum store_rc block_rewrite_compressible(struct block *, slice plain);
/* Records the removals that are due and settles the store, so that its blocks may be rewritten. */
enum store_rc fs_prepare_rewrite(struct file_store *);
/* Returns true if every change of the store is durable, and the block's bytes are in its file alone. */
bool block_is_settled(const struct block *);
enum store_rc block_compress(struct block *);
/* Replaces the file by `sealed`, the compressed form of its content, which this encrypts in place. Takes over
 * the places on success. Does nothing if block_compress would do nothing. */
enum store_rc block_take_compressed(struct block *, struct byte_buf *sealed, struct places *);
/* The same for content that the job has synced in its staged file. The caller has checked block_job_can_swap.
 * These make no fsync. */
enum store_rc block_swap_compressed(struct block *, const struct block_job *, uint64_t size, struct places *);
enum store_rc block_swap(struct block *, const struct block_job *, slice plain);
/* Records the sizes of a block whose file has turned out to be compressed; index.db does not say so. */
void block_found_compressed(struct block *, uint64_t plain_size, uint64_t file_size);

enum store_rc block_convert(struct block *); /* to the cipher and key that are configured */

/* compress.c */
/* Returns true if the store compresses, and a job has to do it for so many bytes. */
bool compression_needs_job(const struct file_store *, uint64_t size);
/* Queues the compression of a block, as block_job_start does. */
enum store_rc compression_start(struct block *);

/* compact.c */
/* Rewrites a block with messages if less than half of it is needed. Does nothing unless the block is settled.
 */
enum store_rc block_compact(struct block *);
/* Deletes a block without messages, after copying its needed tombstones if they are the smaller part of it.
 */
enum store_rc block_compact_empty(struct block *);
/* Returns true if the block is too large for the owner to do either of them in one step. */
bool compaction_needs_job(const struct block *);
/* Queues a job that leads to one of them. The store must have no other compaction job. */
enum store_rc compaction_start(struct block *);

/* recover.c, rebuild.c, index_file.c, file_store.c, maintain.c, lost.c, expire.c */
/* How much of the block's file of that size counts. */
uint64_t fs_sound_size(const struct block *, uint64_t size);
/* The block's file ends at `size` for good. Where that is seen and may not be on disk, the next reload sees
 * to it. */
enum store_rc fs_cut_file(const struct block *, uint64_t size);
/* Notes that the file of an existing block is to be cut before it is read again. */
void fs_note_cut(struct file_store *, struct cut_file);
struct block_numbers {
    uint32_t *numbers; /* rising; malloc'ed */
    size_t count;
};
bool block_numbers_have(const struct block_numbers *, uint32_t number);
uint32_t fs_block_number(const char *name, const char *suffix);
enum store_rc fs_list_blocks(struct file_store *, struct block_numbers *);
enum store_rc fs_recover(struct file_store *, int64_t now);
enum store_rc fs_reload(struct file_store *);
/* Gives each block with an N.key.old the key that opens it. Call it before fs_replay. */
enum store_rc fs_settle_old_keys(struct file_store *);
enum store_rc fs_rebuild(struct file_store *, const struct block_numbers *, bool use_summaries);
enum store_rc fs_add_unlisted(struct file_store *, const struct block_numbers *);
/* *fits: the state was taken from index.db. Otherwise *prior is what it said of the last sequence. */
enum store_rc fs_read_index(struct file_store *, uint32_t highest, struct store_state *prior, bool *fits);
enum store_rc fs_write_index(struct file_store *);
/* The bytes that it would write; none if the file is current, or the store had to be reloaded. */
enum store_rc fs_encode_index(struct file_store *, struct byte_buf *out);
bool fs_index_is_large(const struct file_store *);
/* Before blocks go away that an index.db on disk may name: it is the next file to be removed. */
void fs_drop_index(struct file_store *);
/* Before a block is rewritten without something that index.db still counts: gone when this returns. */
enum store_rc fs_drop_index_now(struct file_store *);
/* Before written bytes of blocks change or go: all is synced into the blocks, and what the storage's journal
 * holds for them is void. */
enum store_rc fs_settle(struct file_store *);
void fs_free(struct file_store *); /* the files stay */
/* The two halves of fs_free. Jobs that are out may outlive the first. Any thread may call the second. */
void fs_free_state(struct file_store *);
void fs_free_shell(struct file_store *);
enum store_rc fs_destroy(struct store *, size_t budget, struct store_cursor *);
void fs_add_meta(struct file_store *, struct storage_edits *, slice meta);
/* Makes all records durable, and after them the new document. Waits for that. */
enum store_rc fs_write_meta(struct file_store *, slice meta);
/* After such a write has failed: makes meta.inf whole, and keeps a start from repeating the write. */
enum store_rc fs_settle_meta(struct file_store *);
/* The block has lost a message or is no longer the last: it may be worth compacting or compressing. */
void fs_may_need_care(struct block *);
/* Returns true if the block has so much garbage that maintenance compacts it without a pause. */
bool block_needs_major_compaction(const struct block *);
enum store_rc fs_maintain(struct store *, int64_t now);
enum store_rc fs_expire_old(struct file_store *, int64_t now); /* at open, by max_age */
enum store_rc fs_repair(struct store *, const struct store_msg *);
enum store_rc fs_lost_data(struct store *, struct store_lost *out, size_t max, size_t *count,
                           uint64_t *bytes);
void fs_add_lost(struct file_store *, uint64_t first, uint64_t last, uint64_t bytes);
void fs_not_lost(struct file_store *, uint64_t first, uint64_t last);
void fs_log(struct file_store *, int level, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
void fs_report(struct file_store *, int64_t msgs, int64_t bytes, uint64_t seq, slice subject);
void fs_forget_all(struct file_store *); /* blocks, subjects, counts: before a reload */

#endif
