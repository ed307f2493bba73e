/* embed_config.h: the options of an embedded server, from a configuration text. Any thread. */
#ifndef SERVER_EMBED_CONFIG_H
#define SERVER_EMBED_CONFIG_H

#include "base/log.h"
#include "server/config/options.h"

#include <midge.h>

/* Reads `text` as if it were the file at `path`, and checks the result. Blocks on the files that the text
 * names. Returns options that the caller owns, or NULL with the reasons in `error`. Warnings about a text
 * that is accepted go to the log. */
struct options *embed_config_load(const char *text, const char *path, struct log *log,
                                  struct midge_error *error);

#endif
