/* meta.h: which streams and consumers a server has, and whether there may be another one.
 *
 * Meta decides and remembers; it carries nothing out. What it admits counts at once: its name is taken, its
 * subjects, its bytes. Whoever then fails to make the thing takes it back (meta_stream_drop,
 * meta_stream_revert ...). So requests may come faster than they are carried out, as long as what is decided
 * of one stream is carried out in that order.
 *
 * In a cluster its leader asks this, and what is decided then comes by its log to the meta of each server
 * (meta_stream_follow). Where replicas are placed is not decided here.
 *
 * Owner thread: the API's. A pointer to an account, stream or consumer is good until that is dropped, a
 * configuration until it is changed. Names are sorted by bytes. */
#ifndef JETSTREAM_META_H
#define JETSTREAM_META_H

#include "jetstream/config/consumer_config.h"
#include "base/names.h"
#include "jetstream/meta/claims.h"

struct meta;

struct meta_options {
    struct js_server_limits limits;
    int64_t max_memory; /* bytes that streams may reserve by max_bytes */
    int64_t max_storage;
    bool clustered; /* streams may have replicas */
    /* Does anybody subscribe to this subject? */
    bool (*has_interest)(void *ctx, slice account, slice subject);
    /* account_mappings_all with the account's mappings. NULL: there are none. */
    bool (*all_mapped)(void *ctx, slice account, slice subject, bool (*fn)(void *fn_ctx, slice subject),
                       void *fn_ctx);
    void *ctx;
};

/* What an account may have: either flat limits, at tier 0, or some for each number of replicas. */
struct meta_limits {
    bool tiered;
    bool has[JS_REPLICAS_MAX + 1];
    struct js_account_limits tier[JS_REPLICAS_MAX + 1];
};

/* Sums of streams. Beyond 16 EiB reserved bytes begin anew. */
struct meta_totals {
    uint64_t streams;
    uint64_t consumers;
    uint64_t reserved[2]; /* bytes, by max_bytes and enum store_kind */
};

struct meta_account {
    slice name;
    struct meta *meta;
    struct meta_limits limits;
    struct names streams;                         /* of struct meta_stream */
    struct claims claims;                         /* their subjects */
    struct meta_totals sums[JS_REPLICAS_MAX + 1]; /* by number of replicas */
    uint64_t requests;                            /* to the API, answered and audited */
    uint64_t errors;
};

struct meta_stream {
    slice name;
    struct meta_account *account;
    struct stream_config config; /* checked */
    int64_t created;
    uint64_t serial;        /* no other stream or consumer has or had it */
    uint64_t revision;      /* nor has any other configuration this one */
    struct names consumers; /* of struct meta_consumer */
    char *offline;          /* why it can not run here (it needs a newer server ...), or NULL */
    bool hidden;            /* its backup is still coming in: only its name is taken */
};

struct meta_consumer {
    slice name; /* also when the configuration has none, because a client left it to the server */
    struct meta_stream *stream;
    struct consumer_config config; /* checked */
    int64_t created;
    uint64_t serial;
    uint64_t revision;
    char *offline;
    bool of_client; /* meta_consumer_claim */
};

/* NULL without memory. */
struct meta *js_meta_new(const struct meta_options *);
void js_meta_free(struct meta *); /* with everything in it */
/* What the server allows from now on; what there is stays. */
void js_meta_limit(struct meta *, const struct js_server_limits *, int64_t max_memory, int64_t max_storage);

/* ---- accounts ---- */

/* NULL: it has no JetStream. */
struct meta_account *meta_account(const struct meta *, slice name);
/* Give an account JetStream, or other limits. false without memory. */
bool meta_account_set(struct meta *, slice name, const struct meta_limits *);
void meta_account_drop(struct meta *, slice name);

/* The limits for so many replicas; NULL: none apply. */
const struct js_account_limits *meta_account_limits(const struct meta_account *, int64_t replicas);

/* Of the streams with so many replicas; 0: of all. */
struct meta_totals meta_account_totals(const struct meta_account *, int64_t replicas);

/* ---- streams ---- */

struct meta_stream *meta_stream(const struct meta_account *, slice name);

/* What stream_config_check is to know. */
struct stream_rules meta_stream_rules(const struct meta_account *, const struct stream_config *,
                                      bool pedantic);

enum meta_verdict {
    META_REFUSED, /* see the failure; the configuration is still the caller's */
    META_MADE,    /* a new one */
    META_CHANGED, /* it was there */
    META_SAME,    /* it was there, and just like that */
};

/* The configuration comes as the client wrote it. It is taken over when a stream is made (*config is empty
 * then). */
enum meta_verdict meta_stream_create(struct meta_account *, struct stream_config *config, bool pedantic,
                                     int64_t now, struct meta_stream **, struct js_failure *);
/* A stream whose backup is about to come in: it is `hidden`, and takes the configuration over. NULL: see the
 * failure. */
struct meta_stream *meta_stream_restore(struct meta_account *, struct stream_config *, int64_t now,
                                        struct js_failure *);
/* A checked configuration takes the place of the present one, which is *config afterwards: the caller's to
 * free, or to give to meta_stream_revert when the change could not be carried out. */
bool meta_stream_update(struct meta_stream *, struct stream_config *config, bool pedantic,
                        struct js_failure *);
void meta_stream_revert(struct meta_stream *, uint64_t revision, struct stream_config *old);
void meta_stream_drop(struct meta_stream *);
/* The cluster has decided so, whatever the rules say. Takes the configuration over; false without memory. */
bool meta_stream_follow(struct meta_stream *, struct stream_config *);

/* What was found on disk, whatever the limits say. Takes the configuration over; `offline` may be NULL and is
 * copied. NULL without memory, or when there is one of that name. */
struct meta_stream *meta_stream_load(struct meta_account *, struct stream_config *, int64_t created,
                                     const char *offline);

/* ---- consumers ---- */

struct meta_consumer *meta_consumer(const struct meta_stream *, slice name);

enum consumer_action { ACTION_ANY, ACTION_CREATE, ACTION_UPDATE };

/* As for streams, under a name that the caller knows; with META_CHANGED *config is the one before. */
enum meta_verdict meta_consumer_put(struct meta_stream *, slice name, struct consumer_config *config,
                                    enum consumer_action, bool pedantic, int64_t now, struct meta_consumer **,
                                    struct js_failure *);
void meta_consumer_revert(struct meta_consumer *, uint64_t revision, struct consumer_config *old);
/* Until when it pauses (STORE_TIME_NONE: not at all). *old gets the configuration before, as with an update.
 * false without memory: nothing has changed. */
bool meta_consumer_pause(struct meta_consumer *, int64_t until, struct consumer_config *old);
void meta_consumer_drop(struct meta_consumer *);
void meta_consumer_follow(struct meta_consumer *, struct consumer_config *); /* as with streams */
struct meta_consumer *meta_consumer_load(struct meta_stream *, slice name, struct consumer_config *,
                                         int64_t created, const char *offline);

/* Consumers that lists show: without those that fill mirrors and sources. */
bool meta_consumer_is_public(const struct meta_consumer *);
/* Notes that a client, not a server, has just created it. Then it counts against max_consumers even when it
 * is marked `direct` or `sourcing`. Returns false when it exceeds that limit; the caller drops it. */
bool meta_consumer_claim(struct meta_consumer *, struct js_failure *);

#endif
