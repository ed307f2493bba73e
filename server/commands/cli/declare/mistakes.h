/* mistakes.h: warns of settings that a server accepts, and that are probably not what the user meant.
 *
 * Only a setting that `after` adds to `before` is checked. `title` is a text such as
 * "stream ORDERS". Results live in the current scope (cli.h). */
#ifndef SERVER_CLI_DECLARE_MISTAKES_H
#define SERVER_CLI_DECLARE_MISTAKES_H

#include "server/commands/cli/cli.h"

/* Warns of the mistakes in a stream's configuration. `before` is empty for a creation. */
void mistakes_of_stream(slice title, slice before, slice after);
/* Warns if a consumer's backoff overrides the ack_wait in `declared`, also if nothing else changes. */
void mistakes_of_ack_wait(slice title, slice declared, slice after);
/* `info` is the consumer's before the change, or empty for a creation. `stream` is the configuration of its
 * stream, or empty if it is unknown. `is_stored` returns whether a stream takes a subject. */
void mistakes_of_consumer(slice title, slice info, slice after, slice stream,
                          bool (*is_stored)(slice subject));

/* Describes the other changes that are applied together with a stream's change. */
struct mistakes_plan {
    bool (*is_stored)(slice subject);
    slice (*config_of)(slice consumer_info); /* Returns the consumer's configuration after the changes. */
};
/* Warns of each consumer whose dead letters this stream stores now, but no stream would store after the
 * change. `plan` is NULL if nothing else changes. Examines all consumers that the user may list. */
void mistakes_warn_of_unstored_dead_letters(slice title, slice before, slice after,
                                            const struct mistakes_plan *plan);
/* Queries the server whether a stream stores the subject. Returns true if the query fails. */
bool mistakes_server_stores(slice subject);

#endif
