/* config.h: reads a stream's configuration from its meta.inf document, and opens the store by it. The
 * configuration is the server's own struct stream_config. The functions are pure. */
#ifndef STORE_TOOL_CONFIG_H
#define STORE_TOOL_CONFIG_H

#include "jetstream/config/stream_config.h"
#include "store/file_store.h"

/* Reads the document into *c; call stream_config_free in any case. Unknown members are skipped, and an
 * unknown word of an enumeration leaves its default, so that the messages of a newer server can be saved.
 * Returns false, with the reason in `why`, if the document cannot be read. */
bool config_read(slice json, struct stream_config *c, char why[CODEC_JSON_ERROR_MAX]);

/* Returns the options for opening the stream with all its limits. The caller sets host, dir, hooks, keys and
 * now. The strings point into the configuration. */
struct file_store_options config_options(const struct stream_config *, bool encrypted);

#endif
