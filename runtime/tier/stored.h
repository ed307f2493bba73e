/* stored.h: the two places where a manifest is stored: the file tier.db in the stream's directory, and the
 * checkpoint in the bucket.
 *
 * Both consist of *frames*, which have checksums and are encrypted if the server has a key. tier.db is a
 * frame with a manifest, followed by frames with records. A checkpoint is one frame.
 *
 * The functions keep no state, so any thread may call them. The readers accept any bytes. */
#ifndef TIER_STORED_H
#define TIER_STORED_H

#include "base/env.h"
#include "store/file_store.h"
#include "tier/manifest.h"

#define TIER_FILE "tier.db"
/* This empty file lies among the blocks, and shows that they may be only the end of their stream. */
#define TIER_WITNESS "msgs/tiered"
/* An operator creates this file to let a stream go on without its lost manifest. */
#define TIER_CONSENT "tier.lost"
#define CHECKPOINT_MAX \
    ((size_t)256 << 20) /* Release 0.3.0 could exceed MANIFEST_SIZE_MAX by three segments. */
/* `midge tier recover` looks for these reasons in the problem of a stream. */
#define TIER_ABSENT_TEXT  "it does not exist"
#define TIER_FOREIGN_TEXT "it belongs to another account or stream"

/* Appends a frame. A failure sets out->failed. */
void tier_frame_write(const struct store_keys *, struct env *, slice plain, struct byte_buf *out);

/* Decodes the bytes of tier.db into an empty manifest, which the caller frees in any case. A torn last frame
 * is ignored. Sets *outdated if the file should be written again, because it has records or another key.
 * Returns STORE_CORRUPT for damage, and STORE_NO_KEY or STORE_WRONG_KEY. */
enum store_rc tier_file_decode(const struct store_keys *, slice bytes, struct manifest *, bool *outdated);
/* Returns STORE_OK if the directory has a file of that name, STORE_NOT_FOUND, or an error. It blocks. */
enum store_rc tier_file_find(struct disk *, const char *dir, const char *name);
/* Reads and decodes the tier.db of a directory, and blocks. Returns STORE_NOT_FOUND if there has never been
 * one. tier.db is written before tier.place (place.h), so tier.place alone gives STORE_CORRUPT. */
enum store_rc tier_file_read(struct disk *, const struct store_keys *, const char *dir, struct manifest *,
                             bool *outdated);
/* Creates the file that marks the stream as tiered, without an fsync, unless it exists. Removes an operator's
 * consent to a lost manifest (TIER_CONSENT). tier.db must be durable. */
enum store_rc tier_witness_create(struct disk *, const char *dir);

struct checkpoint {
    slice account, stream;
    slice config; /* the stream's configuration, as JSON */
    int64_t time;
    slice facts; /* The stream's extra state, which tier_options.take_facts receives. It may be empty. */
    struct manifest manifest;
    struct byte_buf bytes; /* The plain bytes of a decoded checkpoint. The slices point here. */
};

/* Appends the contents of a checkpoint's frame. It takes the manifest from the second argument. */
void checkpoint_encode(const struct checkpoint *, struct manifest *, struct byte_buf *out);
/* Decodes an object into a zeroed struct, which the caller frees in any case. Fails as tier_file_decode does.
 */
enum store_rc checkpoint_decode(const struct store_keys *, slice object, struct checkpoint *);
void checkpoint_free(struct checkpoint *);
/* Returns the reason for a result of the decoders, for a message to the operator. */
const char *tier_stored_error(enum store_rc);

#endif
