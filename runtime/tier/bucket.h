/* bucket.h: the place where a tier keeps its objects. There are three implementations: S3 (server/s3/s3.h), a
 * directory (below), and a simulated one that the env supplies (tests/sim/sim_bucket.h).
 *
 * Every call blocks, so only jobs and tools make them. Any number of threads may call one bucket at a time. A
 * call that fails returns false and leaves the reason, which contains no secret, in the error. A put that has
 * failed may still take effect, up to BUCKET_LATE_NS after it began.
 *
 * Keys consist of letters, digits, "-", "_", "=", "." and "/". No part of a key is empty or starts with a
 * dot. */
#ifndef TIER_BUCKET_H
#define TIER_BUCKET_H

#include "base/disk.h"
#include "store/format/bytes.h"

enum { BUCKET_KEY_MAX = 512, BUCKET_ERROR_MAX = 400 }; /* Both sizes include the NUL. */
#define BUCKET_LATE_NS INT64_C(600000000000)

struct bucket;

struct bucket_error {
    char text[BUCKET_ERROR_MAX];
    bool absent; /* a get has found that the object does not exist */
    bool full;   /* a put has met a quota or a full disk */
};

typedef void (*bucket_key_fn)(void *ctx, const char *key, uint64_t size);

struct bucket_ops {
    /* Stores an object durably. Readers see all of it or nothing. */
    bool (*put)(struct bucket *, const char *key, slice bytes, struct bucket_error *);
    /* Reads `len` bytes, or fewer at the object's end, into an empty buffer. The caller frees it in any case.
     */
    bool (*get)(struct bucket *, const char *key, uint64_t offset, size_t len, struct byte_buf *out,
                struct bucket_error *);
    /* Deletes an object. An absent one is no error. */
    bool (*remove)(struct bucket *, const char *key, struct bucket_error *);
    /* Reports the objects under a prefix, which is empty or ends in "/", in any order. Only tools list. */
    bool (*list)(struct bucket *, const char *prefix, bucket_key_fn, void *ctx, struct bucket_error *);
    /* Makes present and future calls fail soon, and does not block. May be NULL. */
    void (*cancel)(struct bucket *);
    /* Frees the bucket, which no thread uses any more. */
    void (*free)(struct bucket *);
    /* Stores a small object unless the key exists, which is no error. A store without conditional writes
     * replaces the object. */
    bool (*create)(struct bucket *, const char *key, slice bytes, struct bucket_error *);
};

struct log;

/* Implementations embed this as their first member. */
struct bucket {
    const struct bucket_ops *ops;
};

/* Writes the reason, with "?" in place of every byte that is not printable ASCII. Returns false. */
__attribute__((format(printf, 2, 3))) bool bucket_fail(struct bucket_error *, const char *format, ...);

/* Returns a bucket whose objects are files under `dir`. The first put creates `dir`, but not its parent,
 * writes a marker file there, and records this in the local directory `witness`. From then on, a missing
 * marker means that `dir` is not mounted. Before that, a missing mount can only be guessed (base/mounts.h),
 * so writing the marker logs a warning. `witness` and `log` may be NULL. */
struct bucket *bucket_directory(struct disk *, const char *dir, const char *witness, struct log *log);
#define BUCKET_MARKER "midge.directory"

#endif
