/* help.h: turns the tables of commands and flags (arguments.h) into help texts and the man page. */
#ifndef SERVER_CLI_HELP_H
#define SERVER_CLI_HELP_H

#include "server/commands/cli/arguments.h"

#include <stdio.h>

/* `path` has the words that select the command, such as "midge stream add". */
void help_print(FILE *to, const char *path, const struct command *, const struct flag *common);
/* Prints docs/man/midge-cli.1. */
void help_print_man_page(const struct command *top, const struct flag *common);

#endif
