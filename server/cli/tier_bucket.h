/* tier_bucket.h: the bucket of a server's configuration, as `midge tier` reads it. Results live until the
 * exit. */
#ifndef SERVER_CLI_TIER_BUCKET_H
#define SERVER_CLI_TIER_BUCKET_H

#include "server/cli/cli.h"
#include "tier/stored.h"

struct listed_object {
    slice prefix;
    struct tier_object object;
    uint64_t size;
};

/* The objects under one prefix, by their versions. */
struct listed_stream {
    const char *prefix, *id;
    const struct listed_object *objects;
    size_t count;
    struct tier_object newest; /* its newest checkpoint; the version is 0 if it has none */
    struct checkpoint checkpoint;
    const char *problem; /* why that cannot be read, or NULL */
};

struct tier_listing {
    struct bucket *bucket;
    struct store_keys keys;
    struct listed_stream *streams;
    size_t count;
};

/* Lists the streams that have the account, name and id, each of which may be NULL, and reads their
 * checkpoints. */
const struct tier_listing *tier_list(const char *config_file, const char *account, const char *stream,
                                     const char *id);
/* Downloads a segment, or only its index, and compares it with the manifest. Returns NULL, or what is wrong.
 */
const char *tier_check_segment(const struct tier_listing *, struct listed_stream *, struct tier_segment *,
                               bool whole);

#endif
