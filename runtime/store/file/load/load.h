/* load.h: brings blocks and their summaries from the disk into memory.
 *
 *   block_life.c       creates and frees blocks
 *   places.c           where the windows of a block begin
 *   part.c             reads a part of a file
 *   salvage.c          finds the intact records in a damaged block
 *   unreadable.c       blocks with bad sectors
 *   doubt.c            markers of failed fsyncs
 *   load.c             reads a whole block into an image
 *   window.c           reads a part of a block into an image
 *   fetch.c            lets the pool of threads do those reads
 *   summary_file.c     opens, validates and removes a summary
 *   summary_query.c    reads from a summary
 *   summary_merge.c    fills the subject index from summaries
 *   span.c             the sequences that the blocks of a backup span
 *
 * docs/internals/file-store.md has the terms, the order of the parts and the invariants.
 * Tests: test_store_windows, test_store_summaries and test_store_doubt.
 *
 * Owner thread: the store's, unless a comment names another. */
#ifndef STORE_FILE_LOAD_H
#define STORE_FILE_LOAD_H

#include "store/file/load/summaries.h"

/* ---- block_life.c ---- */

struct block *block_new(struct file_store *, uint32_t index);
/* Gives a store whose list has become empty a last block. */
void block_list_placeholder(struct file_store *);
void block_free(struct block *); /* Also frees the block's image, and releases its file. */

/* ---- places.c ---- */

/* Gives the block the table of its compressed pieces. The block then owns the array. */
void places_take_pieces(struct block *, struct envelope_piece *, size_t count);
/* Records the first sequence and the file offset of a window (a part of a block that can be read alone).
 * Returns false if the sequence is too far above that of the first window. */
bool places_add(struct places *, uint64_t seq, uint64_t at);
/* Frees each window's subject Bloom filter and latest timestamp. A block with a summary needs neither. */
void places_drop_signatures(struct places *);
/* Returns a lower bound for the sequence of the block's first message at or after `ts`. Returns 0 if the
 * timestamps of the block's windows are unknown. */
uint64_t places_seq_lower_bound_for_time(const struct places *, int64_t ts);
uint64_t place_seq(const struct places *, size_t i);
/* Returns the index of the window that would hold the sequence. It is 0 for a sequence before the first
 * window. */
size_t place_of(const struct places *, uint64_t seq);
/* Finds the places (where each separately readable window begins) in the block's whole content, whose
 * checksums were verified. */
void places_learn(struct block *, slice plain);
/* Like places_learn, but leaves out the signatures, which a summary does not use. */
void places_learn_without_signatures(struct block *, slice plain);
/* Like places_learn, for content whose checksums are not verified yet. If a record is damaged the signatures
 * are dropped, so no window is skipped because of its subjects. */
void places_learn_unverified(struct block *, struct byte_buf *plain);
/* Updates the places after a message record was appended to the block at offset `at`. */
void places_note(struct block *, uint64_t seq, uint64_t at, int64_t ts, struct signature subject);
/* Scans the block's whole plain content for tombstones (records of deleted messages), and updates the block's
 * figures about them. */
void tombstones_learn(struct block *, slice plain);
void places_close_block_file(struct places *);
void places_forget(struct block *); /* Frees the block's table of window positions, and its cached windows. */

/* ---- part.c ---- */

/* A part of a block's file, as read by any thread. */
struct file_part {
    uint64_t at;
    size_t len;
    size_t packed;  /* The number of bytes at the part's front that are compressed pieces. */
    uint64_t plain; /* The offset in the block's plain content at which the part begins. */
};
/* Returns the part of the file that holds the plain bytes from `at` to `end`, and perhaps some around
 * them. */
struct file_part block_file_part(const struct block *, uint64_t at, uint64_t end);
/* Reads the part into `out`, decrypted and decompressed. The key may be NULL. With `cached`, it returns
 * STORE_AGAIN unless the page cache has the bytes. */
enum store_rc part_read(struct disk_file *, const struct crypt_key *, const struct file_part *, bool cached,
                        struct byte_buf *out);
/* Opens `path` and calls part_read, which may block on the disk. */
enum store_rc part_open_file_and_read(struct disk *, const char *path, const struct crypt_key *,
                                      const struct file_part *, struct byte_buf *out);
/* Reads `len` bytes from an open file, with `cached` as for part_read. Returns STORE_CORRUPT if the file is
 * too short. */
enum store_rc part_read_exactly(struct disk_file *, bool cached, uint64_t at, uint8_t *to, size_t len);

/* ---- load.c ---- */

/* Loads the block's whole content as an image, and marks that as recently used. Damage is reported. */
enum store_rc block_load(struct block *, struct image **);
/* Works like block_load, but reads into the caller's buffer, which must be allocated already. The cache gets
 * nothing. */
enum store_rc block_load_into(struct block *, struct byte_buf *);
/* Reads the file's content, decrypted and decompressed, without verifying its records. */
enum store_rc block_read_plain(struct block *, struct byte_buf *out);
enum store_rc block_file_plain(struct block_file *, struct byte_buf *out);
/* Makes `plain` the image of a block that has none and is not the last. */
enum store_rc block_take_plain(struct block *, struct byte_buf *plain);
enum store_rc block_load_key(struct block *);
/* Loads the key from another file than N.key, in place of any that is loaded. */
enum store_rc block_load_key_file(struct block *, const char *path);
/* Writes "stream:N", and returns its length. */
size_t block_key_context(const struct block *, char *out, size_t cap);
/* Reads the block once to find its places and tombstones. They stay unknown if the block is damaged. */
enum store_rc block_learn(struct block *);
/* Loads the block's live message `seq`. Returns STORE_NOT_FOUND if it was removed or is damaged. */
enum store_rc block_message(struct block *, uint64_t seq, struct store_msg *);

/* ---- window.c ---- */

/* The range of bytes and the range of sequences that a window covers. */
struct span {
    uint64_t at, end;
    uint64_t since, until;
};
struct span block_span(const struct block *, size_t i);
/* Returns how many windows to read together when window `i` is wanted. A sequential reader gets some more, up
 * to `most` bytes. Sets *all to the span that they cover. */
size_t windows_wanted(const struct block *, size_t i, uint64_t most, struct span *all);
/* Caches the windows from place `i` on that lie wholly in `bytes`, which is the plain content from offset
 * `from`. Returns STORE_EOF if there is no whole window (the block has grown), and STORE_CORRUPT if one is
 * damaged. */
enum store_rc windows_adopt(struct block *, size_t i, uint64_t from, slice bytes);
/* Gets an image that covers the sequence: a window, or the whole block. image_since and image_until give its
 * range. To continue, call it with a sequence beyond that range. */
enum store_rc block_part(struct block *, uint64_t seq, struct image **);
/* Returns true if block_part would find its image in memory. */
bool block_has_part(const struct block *, uint64_t seq);
/* Gets the whole block as block_load does, but may return STORE_AGAIN. */
enum store_rc block_all(struct block *, struct image **);

/* ---- fetch.c ---- */

/* Starts a job that reads the window at `place`, and some later ones for a sequential reader. fetch_block
 * reads the whole block, to learn its places and, with `image`, to cache it. Both return true if the caller
 * should return STORE_AGAIN, and false if it must read the data itself. */
bool fetch_windows(struct block *, size_t place);
/* Returns true if the current caller can wait for a job to read this block. */
bool fetch_possible(const struct block *);
bool fetch_block(struct block *, bool image);
/* Has hooks.ready called in a later turn, so that a long search can return STORE_AGAIN. Returns false if the
 * caller has to continue instead. */
bool fetch_yield(struct file_store *);
/* Discards the results of the block's fetches, which are out of date. */
void fetch_forget(const struct block *);
void fetch_forget_all(struct file_store *);
/* Sets whether the following reads may start a job and return STORE_AGAIN. */
static inline void fs_allow_async_reads(struct file_store *fs, bool may)
{
    fs->async_reads_allowed = may && fs->loop != NULL;
}

/* ---- summary_file.c ---- */

/* Returns true if the block should have a summary. */
bool block_deserves_summary(const struct block *);

#endif
