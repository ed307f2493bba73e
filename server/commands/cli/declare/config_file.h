/* config_file.h: reads the file that --config names, with the checks that `apply` makes of its files.
 *
 * Results live in the current scope, and a failure ends the process (cli.h). */
#ifndef SERVER_CLI_DECLARE_CONFIG_FILE_H
#define SERVER_CLI_DECLARE_CONFIG_FILE_H

#include "server/commands/cli/cli.h"

/* Returns the configuration in the --config file, or `otherwise` without that flag. The file may hold a whole
 * info response. Keys are converted to the API's spelling. An unknown key is dropped with a warning if its
 * value is zero or empty, and otherwise sent, because the server may be newer than this program. */
slice config_file_read_stream_config(slice otherwise);
/* Does the same for a consumer. If the file has no ack policy, the result takes the one in the configuration
 * `otherwise`, because the server's default is no acks. */
slice config_file_read_consumer_config(slice otherwise);

#endif
