/* message_json.h: --json of the commands that print messages. Results live in the current scope (cli.h). */
#ifndef SERVER_CLI_MESSAGE_JSON_H
#define SERVER_CLI_MESSAGE_JSON_H

#include "server/commands/cli/connection.h"

#include <midge/ack.h>

#define FLAG_JSON_LINES {"json j", FLAG_SWITCH, NULL, NULL, "print a line of JSON for each message"}

/* Returns the message as the JSON object of a message get, plus `headers` and `text`, which are not base64.
 * `payload` replaces the message's payload. `place` is the parsed ack subject of a delivery, or NULL. */
slice message_format_json(const struct nats_message *, slice payload, const struct codec_ack_reply *place);
void message_print_json(slice json);

#endif
