/* tier_bucket.h: the bucket of a server's configuration, as `midge tier` reads it. Results live until the
 * exit. */
#ifndef SERVER_CLI_TIER_BUCKET_H
#define SERVER_CLI_TIER_BUCKET_H

#include "server/commands/cli/cli.h"
#include "tier/stored.h"

struct listed_object {
    const char *key;
    struct tier_object object; /* The version is 0 for a marker. */
    uint64_t size;
};

struct listed_checkpoint {
    struct listed_checkpoint *next;
    struct tier_object object;
    const char *name; /* The last part of the checkpoint's key. */
    struct checkpoint c;
    const char *problem; /* why it cannot be read, or NULL */
    bool deleted;        /* its stream was deleted */
    bool abandoned;      /* a take-over has decided against its history */
    uint64_t *named;     /* The sorted nonces of the objects that the checkpoint refers to. */
    size_t named_count;
};

/* The objects under one prefix, by their keys. */
struct listed_stream {
    const char *prefix, *id;
    const struct listed_object *objects;
    size_t count;
    /* The last checkpoint of each history, newest first. No other checkpoint continues them. */
    struct listed_checkpoint *heads;
    /* The head of the stream's current history. NULL if there is none, or the bucket does not determine
     * it. */
    struct listed_checkpoint *current;
};

struct tier_listing {
    struct bucket *bucket;
    struct store_keys keys;
    bool read_only;
    const char *directory; /* NULL for a bucket */
    struct listed_stream *streams;
    size_t count;
};

/* Returns an empty listing of the configuration's bucket. */
struct tier_listing *tier_connect(const char *config_file);
/* Lists the streams that have the account, name and id, each of which may be NULL, and reads their heads. */
const struct tier_listing *tier_list(const char *config_file, const char *account, const char *stream,
                                     const char *id);
/* Downloads a checkpoint. The caller may free its member `c`. */
struct listed_checkpoint *tier_read_checkpoint(const struct tier_listing *, const struct listed_stream *,
                                               struct tier_object);
/* Returns whether the checkpoint refers to the object, even if only as garbage. */
bool tier_checkpoint_names_object(const struct listed_checkpoint *, struct tier_object);
/* Returns whether the marker of the n-th recovery was listed. */
bool tier_has_owner(const struct listed_stream *, uint32_t recovery);
/* Returns whether two copies have run at once in the checkpoint's history. */
bool tier_is_disputed(const struct listed_stream *, const struct listed_checkpoint *);
/* Returns whether the stream was deleted by a server that may be a clone, whose original can still object. */
bool tier_deletion_is_unsure(const struct listed_stream *, const struct listed_checkpoint *);
/* Returns whether the stream has no checkpoint because a server has begun to delete its objects. */
bool tier_is_being_deleted(const struct listed_stream *);
/* tier_segment_is_missing returns whether a segment has messages but no object in the listing.
 * tier_count_lacking counts such segments of a checkpoint. */
bool tier_segment_is_missing(const struct listed_stream *, const struct tier_segment *);
size_t tier_count_lacking(const struct listed_stream *, const struct listed_checkpoint *);
/* Downloads a segment, or only its index, and compares it with the manifest. Returns NULL, or what is wrong.
 */
const char *tier_check_segment(const struct tier_listing *, const struct listed_stream *, struct manifest *,
                               struct tier_segment *, bool whole);

#endif
