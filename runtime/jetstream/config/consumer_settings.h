/* consumer_settings.h: the settings that midge reads from a consumer's metadata (docs/ordering.md).
 *
 * Their keys begin with "midge.". The Go server stores them and ignores them. Pure functions; any thread.
 * Slices point into the configuration. */
#ifndef JETSTREAM_CONSUMER_SETTINGS_H
#define JETSTREAM_CONSUMER_SETTINGS_H

#include "jetstream/config/consumer_config.h"

enum {
    CONSUMER_LOOK_AHEAD = 65536,     /* the default of midge.look_ahead */
    CONSUMER_SETTING_MAX = 1000000,  /* of midge.look_ahead and midge.max_pending_per_key */
    CONSUMER_KEY_TOKENS = 64,        /* the highest token that midge.order_by may name */
    CONSUMER_SETTING_TEXT_MAX = 1024 /* bytes of a header name or a dead-letter subject */
};

enum consumer_order_by { ORDER_BY_NOTHING, ORDER_BY_SUBJECT, ORDER_BY_TOKENS, ORDER_BY_HEADER };

struct consumer_settings {
    enum consumer_order_by order_by;
    uint32_t per_key;    /* unacknowledged messages of one key */
    uint32_t look_ahead; /* messages that may wait for their keys */
    uint64_t tokens;     /* ORDER_BY_TOKENS: bit 0 is the first token */
    slice header;        /* ORDER_BY_HEADER */
    slice dead_letter;   /* empty: there is none */
};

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

#endif
