/* tools.h: the commands of `midge` other than the server: the client commands, `store`, `creds`, `decode` and
 * `capture`.
 *
 * An ordinary build has each tool as a program beside the server (tools.c). A static build has them inside
 * the one file, and links static/tools.c instead. Only main calls this, before it starts a thread. */
#ifndef SERVER_TOOLS_H
#define SERVER_TOOLS_H

#include <midge/slice.h>

/* Prints the part of --help that names the commands. */
void tools_print_usage(void);

/* Returns the tool that the arguments select, such as "cli" or "store", or NULL for the server. Connection
 * options and a request for help may precede the command. A command line that is valid for the server never
 * selects a tool. */
const char *tools_select(int argc, char **argv);
/* Moves the command to argv[1], where its tool expects it. */
void tools_put_command_first(int argc, char **argv);
/* Returns how many arguments the connection option at argv[0] takes up, or 0 if that is no such option. */
int tools_connection_option(int argc, char **argv);
/* Returns the command that a mistyped word resembles, or an empty slice. */
slice tools_nearest(slice word);

/* If the arguments select a tool, runs it with all but the first and ends the process with its exit code.
 * Otherwise it returns. */
void tools_run(int argc, char **argv);

#endif
