/* mistakes.h: warns of settings that a server accepts, and that are probably not what the user meant.
 *
 * Only a setting that `after` adds to `before` is checked. `title` is a text such as
 * "stream ORDERS". Results live in the current scope (cli.h). */
#ifndef SERVER_CLI_DECLARE_MISTAKES_H
#define SERVER_CLI_DECLARE_MISTAKES_H

#include "server/cli/cli.h"

/* Warns of the mistakes in a stream's configuration. `before` is empty for a creation. */
void mistakes_of_stream(slice title, slice before, slice after);
/* `stream` is the configuration of the consumer's stream, or empty if it is unknown. `is_stored` returns
 * whether a stream takes a subject. */
void mistakes_of_consumer(slice title, slice before, slice after, slice stream,
                          bool (*is_stored)(slice subject));
/* Queries the server whether a stream stores the subject. Returns true if the query fails. */
bool mistakes_server_stores(slice subject);

#endif
