/* secret.h: reads what a setting refers to, in the forms of the `nats` tool: file://PATH, env://NAME and
 * data:;base64,TEXT. Its op:// and nsc:// need other programs, and are refused.
 *
 * `what` names the setting in errors, which never show a secret. Results live in the current scope, and a
 * failure ends the process (cli.h). */
#ifndef SERVER_CLI_SECRET_H
#define SERVER_CLI_SECRET_H

#include "server/commands/cli/cli.h"

#define SECRET_FILE_SCHEME "file://"

/* Returns whether the text has one of these five schemes. */
bool secret_is_reference(const char *text);
/* Returns the bytes of a reference, or else of the file with that path. */
slice secret_read(const char *source, const char *what);
/* Returns the source for an error message. That is a description if the source is itself a secret, as when
 * the contents of a file were given in place of its path. */
const char *secret_shown(const char *source, const char *what);
void secret_fail_if_text_has_seed(slice text, const char *what);
/* Fails unless the source can be a path. */
void secret_need_path(const char *source, const char *what);

#endif
