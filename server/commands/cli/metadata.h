/* metadata.h: the `midge.` settings in a command's update of a stream or consumer. A server keeps the
 * settings that an update omits, and removes those with an empty value (docs/jetstream.md).
 *
 * Configurations are JSON texts. The functions run on the command's thread, and exit on a failure. */
#ifndef CLI_METADATA_H
#define CLI_METADATA_H

#include <midge/slice.h>

#define PIN_FLAG \
    {"pin", FLAG_SWITCH, NULL, NULL, "set midge.pin (--no-pin: updates remove the settings they omit)"}

/* Returns the key of a setting that `after` adds or changes, or an empty slice. */
slice metadata_first_changed_setting(slice before, slice after);
slice metadata_apply_pin_option(slice config);
/* Returns the configuration that results if a server updates `before` with `given`. */
slice metadata_keep_omitted_settings(slice before, slice given);
/* Returns the update that changes `before` to exactly `after`: each removed setting gets an empty value. */
slice metadata_blank_removed_settings(slice before, slice after);

#endif
