/* translate.h: --translate, which passes each payload through a program of the user's before it is printed.
 */
#ifndef SERVER_CLI_TRANSLATE_H
#define SERVER_CLI_TRANSLATE_H

#include "server/commands/cli/cli.h"

#define FLAG_TRANSLATE                        \
    {"translate", FLAG_TEXT, "COMMAND", NULL, \
     "print what this shell command makes of each payload; it may use {{Subject}}"}

/* Returns the command's output, which lives in the current scope (cli.h), or without the flag the payload. If
 * the command fails, this warns and returns the payload. */
slice translate(slice subject, slice payload);
/* Returns whether the command has failed for any payload. */
bool translate_has_failed(void);

#endif
