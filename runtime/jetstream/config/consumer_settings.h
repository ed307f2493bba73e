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
    /* The ns after which an undelivered message becomes a dead letter, one of the two values below, or 0 for
     * the default. */
    int64_t expire_after;
    slice backoff; /* valid durations with commas between them, or empty */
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
/* Returns the ns that a message waits after this many failed deliveries. `backoff` must not be empty. */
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
bool stream_is_bucket(const struct stream_config *);
/* Returns whether the stream's max_age waits for the dead letters of its consumers (stream/jobs.h). */
bool stream_max_age_awaits_dead_letters(const struct stream_config *);

/* ---- settings that a stream's metadata holds for its consumers ---- */

/* Returns a consumer configuration that has only the stream's settings, for the functions above. The caller
 * provides the room for its metadata. Keys that midge does not know are left out. */
enum { CONSUMER_SETTINGS = 7 };
struct consumer_config consumer_settings_of_stream(const struct stream_config *,
                                                   struct codec_json_pair room[CONSUMER_SETTINGS]);
/* Adds the stream's settings that the consumer does not name itself, if they apply to it: it is durable, has
 * the ack policy explicit, and is listed in the stream's midge.consumers if there is such a key. The metadata
 * then points to the returned array, which the caller frees. Returns NULL if none applies. */
struct codec_json_pair *consumer_settings_inherit(struct consumer_config *, const struct stream_config *);
/* Returns the settings that the stream gives to this consumer. The caller provides their room. */
struct codec_json_map consumer_settings_from_stream(const struct consumer_config *,
                                                    const struct stream_config *,
                                                    struct codec_json_pair room[CONSUMER_SETTINGS]);
/* Returns whether the request `c` overrides a setting that the stream provides, with a value that the `old`
 * metadata lacks. Such a value survives later updates only with JS_PIN_KEY. */
bool consumer_settings_differ_from_stream(const struct consumer_config *c, const struct codec_json_map *old,
                                          const struct stream_config *);

#endif
