/* consumer_settings.h: the settings that midge reads from a consumer's metadata (docs/workers.md).
 *
 * Their keys begin with "midge.". The Go server stores them and ignores them. Pure functions; any thread.
 * Slices point into the configuration. */
#ifndef JETSTREAM_CONSUMER_SETTINGS_H
#define JETSTREAM_CONSUMER_SETTINGS_H

#include "jetstream/config/consumer_config.h"

enum {
    CONSUMER_LOOK_AHEAD = 65536,     /* the default of midge.look_ahead */
    CONSUMER_SETTING_MAX = 1000000,  /* The maximum of midge.look_ahead and midge.max_pending_per_key. */
    CONSUMER_BACKOFF_STEPS = 1000,   /* the most durations in midge.backoff */
    CONSUMER_KEY_TOKENS = 64,        /* the highest token that midge.order_by may name */
    CONSUMER_SETTING_TEXT_MAX = 1024 /* bytes of a header name or a dead-letter subject */
};

enum consumer_order_by { ORDER_BY_NOTHING, ORDER_BY_SUBJECT, ORDER_BY_TOKENS, ORDER_BY_HEADER };

struct consumer_settings {
    enum consumer_order_by order_by;
    uint32_t per_key;    /* The maximum number of unacknowledged messages of one key. */
    uint32_t look_ahead; /* messages that may wait for their keys */
    uint64_t tokens;     /* ORDER_BY_TOKENS: bit 0 is the first token */
    slice header;        /* The header name for ORDER_BY_HEADER. */
    slice dead_letter;   /* empty: there is none */
    bool keyed;          /* `dead_letter` ends in CONSUMER_KEY_PLACEHOLDER */
    bool stop_key;       /* a dead letter holds its key until it is redriven or released */
    /* The age in ns at which an undelivered message becomes a dead letter, or one of the two constants below.
     * 0 selects the default. */
    int64_t expire_after;
    slice backoff; /* a validated, comma-separated list of durations; or empty */
};

#define CONSUMER_EXPIRE_AUTO  (-1) /* an expire_after that follows the stream's max_age */
#define CONSUMER_EXPIRE_NEVER (-2)

#define CONSUMER_KEY_PLACEHOLDER ".{{key}}"

/* Returns the dead-letter subject without its placeholder. */
static inline slice consumer_settings_prefix(const struct consumer_settings *s)
{
    return slice_first(s->dead_letter,
                       s->dead_letter.len - (s->keyed ? sizeof CONSUMER_KEY_PLACEHOLDER - 1 : 0));
}
/* Returns the redelivery delay in ns after this many failed deliveries. `backoff` must not be empty. */
int64_t consumer_settings_backoff(const struct consumer_settings *, uint64_t deliveries);
/* Appends the pattern that matches the subjects of all dead letters. */
void consumer_settings_put_pattern(const struct consumer_settings *, struct codec_out *);

/* Returns false, with the first reason, if a key is unknown or a value is bad. *out has the usable settings
 * even then, because a configuration that another server stored was never checked. */
bool consumer_settings_read(const struct consumer_config *, struct consumer_settings *out,
                            struct js_failure *);
/* Returns the usable settings and ignores errors. */
struct consumer_settings consumer_settings_of(const struct consumer_config *);

/* Returns whether any key of the metadata begins with "midge.", known or not. */
bool consumer_settings_named(const struct consumer_config *);
/* Returns whether the consumer would behave differently on a server that ignores the settings. */
bool consumer_needs_midge(const struct consumer_config *);

/* Returns whether the stream is a key-value or object bucket, whose messages expire by design. */
bool stream_is_kv_or_object_store(const struct stream_config *);
/* Returns whether max_age keeps a message until its consumers have made it a dead letter (stream/jobs.h). */
bool stream_max_age_awaits_dead_letters(const struct stream_config *);

/* ---- settings that a stream's metadata holds for its consumers ---- */

/* Returns a consumer configuration that has only the stream's settings, for the functions above. The caller
 * provides the room for its metadata. Keys that midge does not know are left out. */
enum { CONSUMER_SETTINGS = 7 };
struct consumer_config consumer_settings_of_stream(const struct stream_config *,
                                                   struct codec_json_pair room[CONSUMER_SETTINGS]);
/* Copies the stream's consumer settings into the consumer's metadata, except those that it sets itself. The
 * consumer must be durable, use explicit acks, and be listed in the stream's midge.consumers if that key
 * exists. The metadata then points to the returned array, which the caller frees. Returns NULL if no setting
 * applies. */
struct codec_json_pair *consumer_settings_inherit(struct consumer_config *, const struct stream_config *);
/* Returns the settings that this consumer inherits from the stream. The result points into `room`. */
struct codec_json_map consumer_settings_from_stream(const struct consumer_config *,
                                                    const struct stream_config *,
                                                    struct codec_json_pair room[CONSUMER_SETTINGS]);
/* Returns whether the requested configuration `c` sets a value that differs from both the stream's setting
 * and the consumer's `old` metadata. Later updates keep such an override only with JS_PIN_KEY. */
bool consumer_overrides_stream_settings(const struct consumer_config *c, const struct codec_json_map *old,
                                        const struct stream_config *);

#endif
