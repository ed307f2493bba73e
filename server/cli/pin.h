/* pin.h: pins the `midge.` settings that a command gives to a stream or consumer, so that an
 * application's update does not remove them (docs/jetstream.md).
 *
 * Configurations are JSON texts. The functions run on the command's thread, and fail as api.h does. */
#ifndef CLI_PIN_H
#define CLI_PIN_H

#include <midge/slice.h>

#define PIN_FLAG                                                                                            \
    {                                                                                                       \
        "pin", FLAG_SWITCH, NULL, NULL, "keep midge's settings when an update omits them (on for new ones)" \
    }

/* Returns the key of a setting that `after` adds or changes, or an empty slice. */
slice pin_first_new_setting(slice before, slice after);
/* Applies --pin and --no-pin to `after`, the configuration that the flags have made of `before`. Without
 * either flag it pins a new or changed setting, unless `after` names midge.pin. */
slice pin_new_settings(slice before, slice after);
/* Returns `after`, a consumer's or a stream's configuration. If `after` adds a dead-letter subject and has no
 * midge.expire_after, that is set to "auto", so that the messages which max_age would remove become dead
 * letters too. */
slice pin_expiry(const char *stream, slice before, slice after);
/* Returns whether `after` omits a `midge.` key of `before`. */
bool pin_omits_setting(slice before, slice after);
/* Returns the consumer configuration `after` with the settings of `before` that an update cannot remove by
 * omitting them: those that are pinned, and those that the metadata of `stream` gives to the consumer.
 * `stream` is a configuration, or empty if it is unknown. */
slice pin_kept_settings(slice stream, slice before, slice after);
/* A server with `pin_settings` pins a configuration whose update omits a setting. Returns the configuration
 * to send once more if that has undone a removal in `sent`, and otherwise an empty slice. `info` is the
 * reply. */
slice pin_repeat_removal(slice before, slice sent, slice info);

#endif
