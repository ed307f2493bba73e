/* trace_private.h: the parts of `midge trace`. Each returns JSON that lives until the process exits (cli.h).
 *
 * They use only requests that the user may send, and leave out what is denied. */
#ifndef SERVER_CLI_TRACE_PRIVATE_H
#define SERVER_CLI_TRACE_PRIVATE_H

#include "server/commands/cli/cli.h"

/* trace_streams.c: returns the stream with its limits and consumers, as they concern a message of `size`
 * bytes that it stores on this subject. An empty subject is unknown. The member `refusal` says why the stream
 * is certain to refuse the message, and `has_room` that none of its limits can. */
slice trace_describe_stream(slice name, slice subject, size_t size);
void trace_print_stream(slice description);

/* trace_nearest.c: returns an array of the subjects that a stream, a consumer of `streams` or a subscriber
 * takes, and that differ from `subject` by at most `most` typos. The nearest comes first. */
slice trace_find_similar_subjects(slice subject, slice streams, size_t most);

#endif
