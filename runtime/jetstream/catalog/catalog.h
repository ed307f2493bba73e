/* catalog.h: the catalog of a server's accounts, streams and consumers. It decides whether a create or an
 * update is allowed. It is not the meta group, which is the Raft group that places streams in a cluster
 * (assignments/).
 *
 * The catalog only decides and records. It reserves the name, subjects and bytes of an accepted stream or
 * consumer at once. If the caller then fails to carry out the change, it undoes it with catalog_stream_drop,
 * catalog_stream_revert or their equivalents for consumers. Requests can therefore be decided faster than
 * they are carried out, provided that the changes of one stream are carried out in order.
 *
 * In a cluster the meta leader's catalog decides. The results reach every server's catalog through the log
 * (catalog_stream_apply_cluster_config).
 *
 * The catalog belongs to the API loop. A pointer to an account, stream or consumer is valid until that is
 * dropped, and a configuration's contents until it is changed. Maps are sorted by the bytes of the names.
 *
 * Tests: test_js_meta */
#ifndef JETSTREAM_CATALOG_H
#define JETSTREAM_CATALOG_H

#include "jetstream/config/consumer_config.h"
#include "base/names.h"
#include "jetstream/catalog/subject_owners.h"

struct catalog;
struct catalog_stream;

struct catalog_options {
    struct js_server_limits limits;
    int64_t max_memory; /* bytes that all streams together may reserve with max_bytes */
    int64_t max_storage;
    bool clustered;    /* streams may have replicas */
    bool ignores_case; /* Names that differ only in case would share a directory. */
    /* Returns true if the subject has a subscriber in the account. Required. */
    bool (*has_interest)(void *ctx, slice account, slice subject);
    /* Calls `fn` for each subject that the account's mappings can turn `subject` into, and returns whether
     * all calls have returned true (account_mappings_all). May be NULL if there are no mappings. */
    bool (*all_mapped)(void *ctx, slice account, slice subject, bool (*fn)(void *fn_ctx, slice subject),
                       void *fn_ctx);
    /* Returns whether the account has room for the stream's data at `next`'s replica count. May be NULL. */
    bool (*fits_replicas)(void *ctx, const struct catalog_stream *, const struct stream_config *next);
    void *ctx;
    _Atomic uint64_t *changes; /* incremented whenever a stream's subjects are indexed; may be NULL */
};

/* An account's limits: either one set at index 0 or, if `tiered`, one for each number of replicas. */
struct catalog_limits {
    bool tiered;
    bool has[JS_REPLICAS_MAX + 1];
    struct js_account_limits tier[JS_REPLICAS_MAX + 1];
};

struct account_jetstream;
/* Returns the limits that an account has in the configuration or in its JWT. */
struct catalog_limits catalog_limits_of(const struct account_jetstream *);

/* Totals over a set of streams. The reserved bytes wrap around at 16 EiB. */
struct catalog_totals {
    uint64_t streams;
    uint64_t consumers;
    uint64_t reserved[2]; /* the sum of max_bytes, indexed by enum store_kind */
    /* The part of reserved[STORE_FILE] that stays on the local disk despite tiered storage. */
    uint64_t reserved_on_disk;
};

struct catalog_account {
    slice name;
    struct catalog *meta;
    struct catalog_limits limits;
    struct names streams;                            /* name -> struct catalog_stream */
    struct subject_owners subject_owners;            /* the subjects of these streams */
    struct catalog_stream *copies;                   /* the streams that have a mirror or sources */
    struct catalog_totals sums[JS_REPLICAS_MAX + 1]; /* indexed by number of replicas */
    uint64_t requests;                               /* audited API requests */
    /* The number of API requests that have failed. */
    uint64_t errors;
    uint64_t limit_refusals; /* API requests that a limit or a lack of resources has refused */
    const char *last_limit;  /* A static description of the limit that caused the last such refusal. */
};

struct catalog_stream {
    slice name;
    struct catalog_account *account;
    struct stream_config config; /* validated */
    int64_t created;
    uint64_t serial;        /* unique among all streams and consumers, past and present */
    uint64_t revision;      /* unique too, and changes with each configuration */
    struct names consumers; /* name -> struct catalog_consumer */
    /* The reason why the stream cannot run on this server, such as a newer API level, or NULL if it can. */
    char *offline;
    struct catalog_stream *next_copy, **copy_link; /* in the account's list of mirrors and sourcing streams */
    bool hidden; /* it is being restored: its name and subjects are taken, but the API hides it */
};

struct catalog_consumer {
    slice name; /* set even if the server chose it and the configuration has none */
    struct catalog_stream *stream;
    struct consumer_config config; /* validated */
    int64_t created;
    /* A number that is unique among all streams and consumers, past and present. */
    uint64_t serial;
    uint64_t revision;
    /* The reason why the consumer cannot run on this server, or NULL if it can. */
    char *offline;
};

struct catalog *js_meta_new(const struct catalog_options *);
/* Frees the catalog, which may be NULL, with all its contents. */
void js_meta_free(struct catalog *);
/* Replaces the server's limits. Existing streams and consumers stay. */
void js_meta_limit(struct catalog *, const struct js_server_limits *, int64_t max_memory,
                   int64_t max_storage);

/* ---- accounts ---- */

/* Returns the account, or NULL if it has no JetStream. */
struct catalog_account *catalog_find_account(const struct catalog *, slice name);
void catalog_upsert_account(struct catalog *, slice name, const struct catalog_limits *);
/* Removes and frees an account with its streams, if it exists. */
void catalog_account_drop(struct catalog *, slice name);

/* Returns the limits for that number of replicas, or NULL if the account has no such tier. */
const struct js_account_limits *catalog_account_limits(const struct catalog_account *, int64_t replicas);

/* Returns the totals of the streams with that number of replicas, or of all if it is 0. */
struct catalog_totals catalog_account_totals(const struct catalog_account *, int64_t replicas);

/* ---- streams ---- */

/* Returns the stream, even a hidden one, or NULL. */
struct catalog_stream *catalog_stream(const struct catalog_account *, slice name);
struct catalog_stream *catalog_find_stream(const struct catalog *, slice account, slice stream);

/* Returns the context in which stream_config_check validates a configuration of this account. */
struct stream_rules catalog_stream_validation_rules(const struct catalog_account *,
                                                    const struct stream_config *, bool pedantic);

enum catalog_verdict {
    CATALOG_REFUSED, /* the failure says why; the caller keeps the configuration */
    CATALOG_CREATED, /* it was created */
    CATALOG_CHANGED, /* it existed and was updated */
    CATALOG_SAME,    /* it existed with the same configuration */
};

/* Validates a client's configuration and creates the stream. With CATALOG_CREATED the catalog takes the
 * configuration and empties *config. With CATALOG_CREATED or CATALOG_SAME it returns the stream through the
 * pointer. */
enum catalog_verdict catalog_stream_create(struct catalog_account *, struct stream_config *config,
                                           bool pedantic, int64_t now, struct catalog_stream **,
                                           struct js_failure *);
/* Validates a configuration from a backup and creates a `hidden` stream, which takes the configuration.
 * Returns NULL with a failure if it is refused. */
struct catalog_stream *catalog_stream_restore(struct catalog_account *, struct stream_config *, int64_t now,
                                              struct js_failure *);
/* Validates an update and swaps the configurations, or returns false with a failure. On success *config is
 * the old one, which the caller frees or passes to catalog_stream_revert. */
bool catalog_stream_update(struct catalog_stream *, struct stream_config *config, bool pedantic,
                           struct js_failure *);
/* Restores `old` if the stream is still at the `revision` that the update gave it. It leaves *old freed in
 * either case. */
void catalog_stream_revert(struct catalog_stream *, uint64_t revision, struct stream_config *old);
/* Removes and frees the stream with its consumers. */
void catalog_stream_drop(struct catalog_stream *);
/* Takes ownership of a configuration from the meta group, and applies it without validation. */
void catalog_stream_apply_cluster_config(struct catalog_stream *, struct stream_config *);

/* Adds a stream from disk or from the cluster, without validation, and takes its configuration. `offline`
 * is copied and may be NULL. Returns NULL, without taking the configuration, if the name exists or an
 * allocation fails. */
struct catalog_stream *catalog_stream_load(struct catalog_account *, struct stream_config *, int64_t created,
                                           const char *offline);

/* ---- consumers ---- */

/* Returns the consumer, or NULL. */
struct catalog_consumer *catalog_consumer(const struct catalog_stream *, slice name);

enum consumer_action { ACTION_ANY, ACTION_CREATE, ACTION_UPDATE };

/* Validates a client's configuration and creates or updates the consumer `name`, as the action allows.
 * With CATALOG_CREATED the catalog takes the configuration. With CATALOG_CHANGED *config is the old one, for
 * the caller to free or to revert to. */
enum catalog_verdict catalog_consumer_upsert(struct catalog_stream *, slice name,
                                             struct consumer_config *config, enum consumer_action,
                                             bool pedantic, int64_t now, struct catalog_consumer **,
                                             struct js_failure *);
/* Undoes a consumer's update, as catalog_stream_revert does for a stream. */
void catalog_consumer_revert(struct catalog_consumer *, uint64_t revision, struct consumer_config *old);
/* Sets the end of the pause, or clears it with STORE_TIME_NONE. *old receives the previous configuration,
 * as in an update. Returns false, with no change, on allocation failure. */
bool catalog_consumer_pause(struct catalog_consumer *, int64_t until, struct consumer_config *old);
/* The next three functions are the consumer's versions of catalog_stream_drop,
 * catalog_stream_apply_cluster_config and catalog_stream_load. */
void catalog_consumer_drop(struct catalog_consumer *);
/* The `offline` reason of a consumer with unreadable files. A new create request retries reading them. */
#define CONSUMER_UNREADABLE_TEXT "its files could not be read; the server's log says why"
void catalog_consumer_apply_cluster_config(struct catalog_consumer *, struct consumer_config *);
struct catalog_consumer *catalog_insert_consumer(struct catalog_stream *, slice name,
                                                 struct consumer_config *, int64_t created,
                                                 const char *offline);

/* Returns true unless the consumer is marked `direct` or `sourcing`, to feed a mirror or source. */
bool catalog_consumer_is_public(const struct catalog_consumer *);
/* Returns whether the consumer counts against max_consumers: it is public, or its metadata has
 * JS_COUNTED_KEY. */
bool catalog_consumer_counts_toward_limit(const struct catalog_consumer *);
/* If the stream exceeds max_consumers, returns the newest direct consumer that counts against that limit.
 * Otherwise returns NULL. */
struct catalog_consumer *catalog_find_consumer_over_limit(const struct catalog_stream *);
/* Returns true for a `direct` consumer that counts toward max_consumers. A stream leader that steps down must
 * delete it, because the next leader would not know of it. */
bool catalog_must_delete_consumer_on_stepdown(const struct catalog_consumer *);
/* Returns whether the `direct` and `sourcing` consumers that are created through a leaf node count against
 * max_consumers, as those of clients do (hardening.limit_consumers, JS_COUNTED_KEY). */
bool catalog_must_count_leaf_consumers(const struct catalog_stream *);

#endif
