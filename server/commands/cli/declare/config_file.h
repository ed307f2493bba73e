/* config_file.h: reads the file that --config names, with the checks that `apply` makes of its files.
 *
 * Results live in the current scope, and a failure ends the process (cli.h). */
#ifndef SERVER_CLI_DECLARE_CONFIG_FILE_H
#define SERVER_CLI_DECLARE_CONFIG_FILE_H

#include "server/commands/cli/cli.h"

/* Return the file's configuration, or `otherwise` without the flag. The file may be an asset's whole info.
 * Keys get the API's spelling. An unknown member with a zero or empty value is dropped with a warning; any
 * other is left to the server, which may be newer than this program. */
slice config_file_read_stream_config(slice otherwise);
/* A file without an ack policy gets that of `otherwise`, because a server would turn acks off. */
slice config_file_read_consumer_config(slice otherwise);

#endif
