/* held.h: releases the message that a consumer holds for a dead letter, when a command deletes that letter.
 *
 * Otherwise the server would keep the message undelivered, and its ordering key blocked. The console does the
 * same (views/dead_letter_changes.js). Results live in the current scope (cli.h). */
#ifndef SERVER_CLI_HELD_H
#define SERVER_CLI_HELD_H

#include "server/commands/cli/cli.h"

struct held_job {
    slice stream, consumer;
    int64_t seq; /* The held message's sequence, or 0 if there is none. */
};

/* Returns the message that a consumer holds for the dead letter `seq`. Finds none if `seq` is no dead letter
 * or only a sourced, mirrored or republished copy of one, or if the user may not see the held message. */
struct held_job held_message_of_dead_letter(const char *stream, int64_t seq);
void held_message_release(struct held_job);

#endif
