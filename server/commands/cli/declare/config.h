/* config.h: understands the JSON configuration of a stream or consumer as a server does.
 *
 * It uses the server's own tables and checks (jetstream/config/), without a server's or account's limits.
 * Results live in the current scope (cli.h). */
#ifndef SERVER_CLI_DECLARE_CONFIG_H
#define SERVER_CLI_DECLARE_CONFIG_H

#include "jetstream/config/consumer_config.h"
#include "server/commands/cli/cli.h"

/* Says whether a configuration belongs to a stream or a consumer. A zeroed struct means a stream. */
struct config_kind {
    bool is_consumer;
    slice stream; /* the configuration of a consumer's stream; empty if it is unknown */
    const struct stream_config *(*find)(void *ctx, slice name); /* as in struct stream_rules; may be NULL */
};

/* A duration without a unit is in ns. One below this value is refused, because it probably means seconds. */
#define CONFIG_PLAIN_DURATION_MIN (NS_PER_SECOND / 1000)

/* ---- config.c ---- */

const struct codec_json_table *config_table(const struct config_kind *);
/* Returns NULL if the table has no such field. */
const struct codec_json_field *config_field(const struct codec_json_table *, slice key);
bool config_field_is_duration(const struct codec_json_field *);
bool config_field_is_size(const struct codec_json_field *);

/* Returns the configuration with its defaults, or an empty slice and the reason why it is not valid. */
slice config_with_defaults(const struct config_kind *, slice json, struct js_failure *);
/* Returns whether a server allows this update. Both configurations must be results of config_with_defaults.
 */
bool config_allows_update(const struct config_kind *, slice before, slice after, struct js_failure *);
/* Returns the consumer's configuration with the `midge.` settings that a server adds from the stream's. */
slice config_inherit(slice stream, slice consumer);
/* Returns the configuration with sizes and durations as texts, and without the metadata that a server
 * adds. */
slice config_readable(const struct codec_json_table *, slice json);

/* ---- changes.c ---- */

struct config_changes {
    slice before, after; /* The configurations, with their defaults filled in if both are valid. */
    slice list;          /* a JSON array with the readable `field`, `from` and `to` of each change */
    size_t count;
};

/* Returns whether the compact JSON is absent, null, false, zero or empty. */
bool config_value_is_unset(slice json);
/* Compares by meaning: defaults, formatting and the order of sets do not count. */
struct config_changes config_compare(const struct config_kind *, slice before, slice after);
/* Ends the command if the server would refuse the update. Only a dry run needs that. */
void config_check_update(const struct config_kind *, const struct config_changes *, slice title);
/* Formats an element of config_changes.list as a line, such as `max_age: "1h" -> "2h"`. */
slice config_change_text(slice change);
/* Formats the `from` or `to` value of a change, with "unlimited" and "unset" as words. */
slice config_value_text(slice field, slice value);
/* Shows the changes on stderr, and returns whether there are any. */
bool config_note_changes(const struct config_changes *);

#endif
