/* journal.h: the write-ahead log that all stores share, so that one fsync covers them all. For the storage.
 *
 * The journal is a row of segment files, <dir>/midge.journal.0GENERATION. A group of entries is one
 * synchronous write. A segment is retired when every file that its entries name has been fsynced itself.
 * docs/internals/file-formats.md has the bytes.
 *
 * A crash leaves segments whose entries are valid up to the first that is not (torn, zeros, or of an older
 * generation in a reused file). journal_open reads them into memory, as two classes:
 *
 *   claims  bytes of blocks. Only their store can check them, so it claims them when it is opened.
 *   edits   changes of small files and of names. The storage repeats them before anything reads the store.
 *
 * The claims are used under a lock of the caller's, everything else by one thread at a time. Errors are
 * -errno. */
#ifndef STORE_JOURNAL_H
#define STORE_JOURNAL_H

#include "base/disk.h"
#include "store/format/bytes.h"

#define JOURNAL_PREFIX "midge.journal."

struct journal;
struct memory_budget;
struct storage_file;

/* The file format stores these values plus 1. */
enum journal_kind {
    JOURNAL_BYTES, /* a claim: `bytes` belong at `offset` of block `block` of the store `path` */
    JOURNAL_VOID,  /* cancels the earlier claims of the store `path`, as MKDIR and REMOVE do; only those of
                      `block` if that is not 0. Without a path, the segment was durable up to `offset`. */
    /* The edits: */
    JOURNAL_PUT,    /* the file `path` holds exactly `bytes` */
    JOURNAL_WRITE,  /* the file has `bytes` at `offset`. Offset 0 starts the file, and creates it. */
    JOURNAL_MKDIR,  /* `path` is a new directory; up to `offset` missing parents are created, too */
    JOURNAL_REMOVE, /* the file, or with `offset` 1 the tree, `path` is gone */
    JOURNAL_FORGET, /* the earlier edits at and below `path` are durable in their files. Without a path,
                       `offset` is the Unix time of the group in ns. */
    JOURNAL_KINDS,
    /* The next edit has found the version `offset` of the file `path` (journal_basis.h). The file format
     * stores this as a void entry without a path, which earlier releases ignore. */
    JOURNAL_BASIS
};

struct journal_entry {
    enum journal_kind kind;
    slice path; /* on disk relative to the journal's directory when it lies below that */
    uint32_t block;
    uint64_t offset;
    slice bytes;
    bool continued; /* an edit that counts only together with the next entry */
};

/* Returns true if the edit gives a file a new content. */
static inline bool journal_replaces(const struct journal_entry *e)
{
    return e->kind == JOURNAL_PUT || (e->kind == JOURNAL_WRITE && e->offset == 0 && e->bytes.len > 0);
}

/* `dir` must exist or be creatable. Leftovers become claims. */
int journal_open(struct disk *, const char *dir, uint64_t segment_bytes, struct journal **out);
/* With `clean` every file behind it is synced: the segments go, but for those with claims nobody has taken.
 */
int journal_close(struct journal *, bool clean);

/* Makes the segments of this process follow that generation. Call it before journal_replayed. */
void journal_continue_after(struct journal *, uint64_t generation);

/* Adds an entry that names the oldest segment, if the present segment does not name that one yet. A start
 * ignores older segments, which only a copy can have brought back. */
void journal_add_oldest(struct journal *);
/* Collect entries, then write and sync them as one group. After a failure the group's bytes may or may not be
 * there. */
void journal_add(struct journal *, const struct journal_entry *);
int journal_flush(struct journal *);
size_t journal_group_size(const struct journal *);
/* Writes that the last group was durable, unless it has done so. Without a later group, a start would take
 * damage to that one for a write that the crash has interrupted. It fails as journal_flush does. */
int journal_confirm(struct journal *);
/* Call this before the first write. The budget then counts the journal's write buffer. */
void journal_set_memory_budget(struct journal *, struct memory_budget *);
void journal_shrink_write_buffer(struct journal *);

/* The generation that takes entries now; `full` when the next group begins a new one. */
uint64_t journal_generation(const struct journal *);
uint64_t journal_size(const struct journal *); /* bytes of it so far */
bool journal_is_full(const struct journal *);
/* Begin a new segment. */
int journal_roll(struct journal *);
/* Is there space in the present segment that journal_grow would write? */
bool journal_can_grow(const struct journal *);
/* Write and sync a piece of what the segment will need, so that groups overwrite: a file that grows has its
 * description synced with each of them, too. 1: done; 0: it is all there; -errno: the next group must begin a
 * new segment. */
int journal_grow(struct journal *);
/* All segments up to this generation are no longer needed. With `reuses` one file stays for the next segment.
 */
int journal_retire(struct journal *, uint64_t generation, bool reuses);
/* Unlinks that file. The present segment and the earlier ones are unlinked when they retire. */
int journal_end_reuse(struct journal *);

/* Returns the edits that a crash has left, in order, and sets *count. They are valid until journal_replayed.
 */
const struct journal_entry *journal_edits(const struct journal *, size_t *count);
/* Appends an edit to those. Its memory must stay valid as long as theirs is used. */
int journal_append_edit(struct journal *, const struct journal_entry *);
/* Replaces the segments with those edits by synced copies. The page cache may show a group whose fsync failed
 * or never ran, and a power cut during its replay would leave torn files and nothing to repair them. */
int journal_secure_edits(struct journal *);
/* Returns true if a leftover segment is older than the oldest that a later one names. */
bool journal_has_stale(const struct journal *);
/* Returns the size of the leftover segments. */
uint64_t journal_leftover_bytes(const struct journal *);
/* Writes durable copies of the leftover segments into an existing directory. */
int journal_copy_leftovers(const struct journal *, const char *dir);
/* Those edits are durable in their files. Removes the leftover segments without claims. A later start may
 * repeat the edits of the others, until this process has begun a segment. After journal_skip_claims, it moves
 * the remaining claims to a new segment instead. Call it before journal_roll. */
int journal_replayed(struct journal *);
/* [any thread] Returns true if a leftover segment has lost entries that were durable. */
bool journal_was_damaged(const struct journal *);
/* [any thread] Returns true if a leftover segment has a part of a write, whether that was durable or not. */
bool journal_was_torn(const struct journal *);
/* [any thread] Returns true if the last process has left a segment, as it does without a clean stop. */
bool journal_follows_crash(const struct journal *);
/* Returns true while a later start could repeat those edits. */
bool journal_may_repeat(const struct journal *);

/* Claims: call fn for each entry of the store, in order, until it returns non-zero, which is then the result.
 */
typedef int (*journal_claim_fn)(void *ctx, const struct journal_entry *);
int journal_claims(struct journal *, slice path, journal_claim_fn, void *ctx);
/* The same for the claims of all stores. */
int journal_all_claims(struct journal *, journal_claim_fn, void *ctx);
/* Drops the store's claims to that block and to later ones. Call it before journal_replayed. */
void journal_skip_claims(struct journal *, slice path, uint64_t from_block);
/* The store's claims are settled. Leftover segments without claims are removed. */
int journal_claimed(struct journal *, slice path);
bool journal_has_claims(struct journal *, slice path);

#endif
