/* held.h: releases the job that a consumer holds for a dead letter, when a command deletes that letter.
 *
 * The server runs no job without its letter, but keeps it, and keeps its key stopped. The console does the
 * same as this file (views/dead_letter_changes.js). Results live in the current scope (cli.h). */
#ifndef SERVER_CLI_HELD_H
#define SERVER_CLI_HELD_H

#include "server/commands/cli/cli.h"

struct held_job {
    slice stream, consumer;
    int64_t seq; /* 0: there is no such job */
};

/* Returns the job that is held for this message. It finds none if the message is no dead letter, or only a
 * sourced, mirrored or republished copy of one, or if the user may not see the job. */
struct held_job held_job_of_dead_letter(const char *stream, int64_t seq);
void held_job_release(struct held_job);

#endif
