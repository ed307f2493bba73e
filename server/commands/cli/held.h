/* held.h: when a command deletes a dead letter, releases the original message that its consumer has kept.
 *
 * Otherwise that message would stay undelivered, and block its ordering key. The console does this too
 * (views/dead_letter_changes.js). Results live in the current scope (cli.h). */
#ifndef SERVER_CLI_HELD_H
#define SERVER_CLI_HELD_H

#include "server/commands/cli/cli.h"

struct held_job {
    slice stream, consumer;
    int64_t seq; /* The original message's sequence, or 0 if the consumer keeps none. */
};

/* Returns the original message that a consumer keeps for the dead letter `seq`. Finds none if `seq` is no
 * dead letter or only a sourced, mirrored or republished copy of one, or if the user may not read the
 * original. */
struct held_job held_find_original_of_dead_letter(const char *stream, int64_t seq);
void held_send_release_request(struct held_job);

#endif
