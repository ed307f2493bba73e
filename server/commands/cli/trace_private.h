/* trace_private.h: the parts of `midge trace`. Each returns JSON that lives until the process exits (cli.h).
 *
 * They use only requests that the user may send, and leave out what is denied. */
#ifndef SERVER_CLI_TRACE_PRIVATE_H
#define SERVER_CLI_TRACE_PRIVATE_H

#include "server/commands/cli/cli.h"

/* trace_streams.c: describes a stream's limits and consumers for a message of `size` bytes on `subject`,
 * which is empty if unknown. In the result, `refusal` says why the stream will certainly refuse the message,
 * and `has_room` is true if no limit can refuse it. */
slice trace_describe_stream(slice name, slice subject, size_t size);
void trace_print_stream(slice description);

/* trace_nearest.c: returns an array of the subjects of streams, subscribers and the consumers of `streams`
 * that differ from `subject` by at most `most` edits. The most similar comes first. */
slice trace_find_similar_subjects(slice subject, slice streams, size_t most);

#endif
