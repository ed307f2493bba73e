/* replaced.h: keeps the streams that a command deletes until their successors work.
 *
 * The API cannot rehearse a restore, and two streams cannot share a name. So the existing streams are backed
 * up to a temporary directory first, in the format of `midge account backup`. With --no-keep nothing is
 * saved. A command replaces streams once, and calls these functions outside any scope (cli.h). */
#ifndef SERVER_CLI_REPLACED_H
#define SERVER_CLI_REPLACED_H

#include "server/commands/cli/account.h"

#define FLAG_KEEP                     \
    {"keep", FLAG_SWITCH, NULL, NULL, \
     "with --replace, save the old streams until the new ones work (on; --no-keep turns it off)"}
#define FLAG_KEEP_IN {"keep-in", FLAG_TEXT, "DIRECTORY", NULL, "... in this directory (one that has room)"}

/* Returns false after --no-keep. */
bool replaced_are_kept(void);
/* Backs up the streams that have an `info`, and fails if it cannot. It prefers the directory that contains
 * `beside`, which may be NULL. If the command fails afterwards, or gets a signal, the backups stay. With
 * `puts_back`, each stream that is then missing is also restored from its backup. */
void replaced_save(struct account_streams, const char *beside, bool puts_back);
/* Lets a single server set aside the files of a stream that it could not recover, and frees the name. */
void replaced_set_aside(const char *stream);
/* Removes the temporary backups. Call it once the new streams work. */
void replaced_drop(void);

#endif
