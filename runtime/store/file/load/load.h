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
void block_free(struct block *); /* with its image and file */

/* ---- places.c ---- */

/* They are the block's. */
void places_take_pieces(struct block *, struct envelope_piece *, size_t count);
/* Returns false on allocation failure, or if the sequence is too far from the first. */
bool places_add(struct places *, uint64_t seq, uint64_t at);
void places_drop_signatures(struct places *);
uint64_t place_seq(const struct places *, size_t i);
/* The place behind which the sequence must lie; the first one for all before it. */
size_t place_of(const struct places *, uint64_t seq);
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

/* ---- part.c ---- */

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

/* ---- load.c ---- */

/* The block's whole content as an image; recently used afterwards. Damage is reported. */
enum store_rc block_load(struct block *, struct image **);
/* The same into the caller's buffer, which must have an allocation. The cache gets nothing. */
enum store_rc block_load_into(struct block *, struct byte_buf *);
/* Plain content of the file (decrypted, decompressed), whatever it holds. */
enum store_rc block_read_plain(struct block *, struct byte_buf *out);
enum store_rc block_file_plain(struct block_file *, struct byte_buf *out);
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

/* ---- window.c ---- */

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
/* All of the block, as block_load, or STORE_AGAIN. */
enum store_rc block_all(struct block *, struct image **);

/* ---- fetch.c ---- */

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

/* ---- summary_file.c ---- */

/* Returns true if the block should have a summary. */
bool block_deserves_summary(const struct block *);

#endif
