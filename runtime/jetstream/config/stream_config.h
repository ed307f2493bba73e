/* stream_config.h: a stream's configuration: its JSON form, defaults and validation.
 *
 * The fields have the names of the JSON document, which the API, meta.inf and the meta group share
 * (docs/spec/jetstream-api.md 7). Durations are nanoseconds. After validation a limit that does not apply
 * is -1, as in the Go server, unless its comment says otherwise.
 *
 * A configuration owns everything that it points to, in the single block `memory`. Assigning the struct
 * moves it, stream_config_copy duplicates it, and stream_config_free frees it. A zeroed struct is empty.
 * To edit one, change the slices of a shallow copy and pass that to stream_config_copy.
 *
 * The functions may be called on any thread.
 *
 * Tests: test_js_config, test_stream_fields */
#ifndef JETSTREAM_STREAM_CONFIG_H
#define JETSTREAM_STREAM_CONFIG_H

#include "jetstream/config/errors.h"
#include "jetstream/config/js_time.h"
#include "jetstream/config/limits.h"
#include "store/store.h"

enum stream_retention { RETENTION_LIMITS, RETENTION_INTEREST, RETENTION_WORKQUEUE };
enum stream_compression { COMPRESSION_NONE, COMPRESSION_S2 };
enum stream_persist { PERSIST_DEFAULT, PERSIST_ASYNC };

static inline bool js_list_has(const struct codec_json_strings *list, slice text)
{
    for (size_t i = 0; i < list->count; i++) {
        if (slice_eq(list->items[i], text))
            return true;
    }
    return false;
}

/* Returns true if both lists have the same items in the same order. */
static inline bool js_lists_equal(const slice *a, size_t a_count, const slice *b, size_t b_count)
{
    bool same = a_count == b_count;
    for (size_t i = 0; same && i < a_count; i++)
        same = slice_eq(a[i], b[i]);
    return same;
}

struct subject_mapping {
    slice src;
    slice dest;
};

/* The subject prefixes through which a stream of another account or domain is reached. */
struct external_stream {
    slice api;
    slice deliver;
};

/* An existing consumer on the origin that feeds a mirror or source. */
struct source_consumer {
    slice name;
    slice deliver_subject;
};

/* The origin of a mirror or source. */
struct stream_source {
    slice name;
    uint64_t opt_start_seq;
    struct js_time opt_start_time;
    slice filter_subject;
    struct codec_json_array subject_transforms; /* of struct subject_mapping */
    struct external_stream external;
    struct source_consumer consumer;
    bool has_opt_start_time;
    bool has_external;
    bool has_consumer;
};

struct stream_placement {
    slice cluster;
    struct codec_json_strings tags;
    slice preferred;
};

struct stream_republish {
    slice src;
    slice dest;
    bool headers_only;
};

/* The defaults and upper bounds for this stream's consumers. 0 means not set. */
struct stream_consumer_limits {
    int64_t inactive_threshold;
    int64_t max_ack_pending;
};

struct stream_config {
    void *memory;
    slice name;
    slice description;
    struct codec_json_strings subjects;
    enum stream_retention retention;
    enum store_discard discard;
    enum store_kind storage;
    enum stream_compression compression;
    enum stream_persist persist_mode;
    int32_t max_msg_size;
    int64_t max_consumers;
    int64_t max_msgs;
    int64_t max_bytes;
    int64_t max_age; /* 0: no limit */
    int64_t max_msgs_per_subject;
    int64_t num_replicas;
    int64_t duplicate_window; /* 0: duplicates are not detected */
    uint64_t first_seq;
    int64_t subject_delete_marker_ttl;
    struct stream_placement placement;
    struct stream_source mirror;
    struct codec_json_array sources; /* of struct stream_source */
    struct subject_mapping subject_transform;
    struct stream_republish republish;
    struct stream_consumer_limits consumer_limits;
    struct codec_json_map metadata;
    bool has_placement;
    bool has_mirror;
    bool has_subject_transform;
    bool has_republish;
    bool no_ack;
    bool allow_direct;
    bool mirror_direct;
    bool discard_new_per_subject;
    bool sealed;
    bool deny_delete;
    bool deny_purge;
    bool allow_rollup_hdrs;
    bool allow_msg_ttl;
    bool allow_msg_counter;
    bool allow_atomic;
    bool allow_msg_schedules;
    bool allow_batched;
};

/* Returns source number `i`, which must be below sources.count. */
static inline const struct stream_source *stream_config_source(const struct stream_config *c, size_t i)
{
    return &((const struct stream_source *)c->sources.items)[i];
}

/* A `republish` without a destination is valid, and publishes nothing. */
static inline bool stream_config_republishes(const struct stream_config *c)
{
    return c->has_republish && c->republish.dest.len > 0;
}

/* The JSON tables, for use inside other documents (config/document.h). */
extern const struct codec_json_table stream_config_table;
extern const struct codec_json_table stream_source_table;
extern const struct codec_json_table stream_placement_table;

/* A configuration with the fields that accompany it: `pedantic` in a create or update request
 * (stream_request_table), and `created` in meta.inf. */
struct stream_document {
    struct stream_config config;
    struct js_time created;
    bool pedantic;
};
extern const struct codec_json_table stream_request_table;

/* Parses a configuration into *out, which the caller frees. `strict` refuses unknown fields. On failure
 * *out is empty, and it returns false with JS_ERR_INVALID_JSON or JS_ERR_INSUFFICIENT_RESOURCES. */
bool stream_config_read(slice json, bool strict, struct stream_config *out, struct js_failure *);
/* Writes the configuration as a JSON object. */
void stream_config_write(struct codec_json_writer *, const struct stream_config *);

/* Makes a deep copy, and does not free what *to held. On allocation failure it empties *to and returns
 * false. */
bool stream_config_copy(struct stream_config *to, const struct stream_config *from);
/* Frees the memory and leaves an empty configuration. */
void stream_config_free(struct stream_config *);

/* The context of a validation. */
struct stream_rules {
    struct js_server_limits server;
    struct js_account_limits account; /* the limits of this configuration's tier */
    bool pedantic;                    /* refuse values that would have to be changed */
    bool restored;                    /* the configuration comes from a backup, and keeps its metadata */
    /* Returns the configuration of another stream of the account, or NULL. It must stay valid until the
     * validation returns. If `find` is NULL, the rules about other streams are skipped. */
    const struct stream_config *(*find)(void *ctx, slice name);
    void *ctx;
};

/* Fills in defaults and validates. On success it replaces the configuration's memory. Otherwise it returns
 * false with a failure and leaves the configuration unchanged. */
bool stream_config_check(struct stream_config *, const struct stream_rules *, struct js_failure *);

/* Returns true if an update from `old` to `next` is allowed, or false with a failure. Both must be
 * validated. If `next` is sealed, it also sets the fields that sealing implies. catalog/catalog.h checks the
 * update against other streams, consumers and limits. */
bool stream_config_check_update(const struct stream_config *old, struct stream_config *next,
                                struct js_failure *);

/* Compares all fields except the server's own metadata keys. Returns false on allocation failure. */
bool stream_config_equal(const struct stream_config *, const struct stream_config *);

/* Returns whether the update changes more than where the stream runs. */
bool stream_rules_differ(const struct stream_config *old, const struct stream_config *next);

/* Returns the lowest API level that supports the configuration. */
int stream_config_level(const struct stream_config *);

/* Parse and write meta.inf, which holds the creation time and the configuration. Parsing works like
 * stream_config_read. */
bool stream_meta_read(slice json, bool strict, int64_t *created, struct stream_config *out,
                      struct js_failure *);
void stream_meta_write(struct codec_out *, int64_t created, const struct stream_config *);

#endif
