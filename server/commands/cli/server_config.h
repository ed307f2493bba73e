/* server_config.h: a server's configuration file, for the commands that work without that server. */
#ifndef SERVER_CLI_SERVER_CONFIG_H
#define SERVER_CLI_SERVER_CONFIG_H

#include "server/config/options.h"

/* Returns the options, which the caller may free with options_free. Fails with the file's first error. */
struct options *server_config_load(const char *path);

#endif
