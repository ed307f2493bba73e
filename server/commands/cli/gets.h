/* gets.h: reads many messages of a stream by message gets, without waiting for each reply.
 *
 * It creates no consumer. It reports no failure: the caller goes on with a single get, which repeats a
 * request and explains an error. At most 1,024 requests are in flight, and fewer if messages are large. */
#ifndef SERVER_CLI_GETS_H
#define SERVER_CLI_GETS_H

#include "server/commands/cli/cli.h"

struct gets {
    const char *stream;
    slice filter;
    int64_t next; /* the first sequence that has not been read */
    int64_t last; /* the last sequence to read */
    size_t width; /* The number of requests in the next batch. It starts at 0. */
    /* The size of the largest reply in bytes. The caller initializes it with the size of a reply that it has
     * seen. */
    size_t largest;
};

/* Returns the sequence of the last message that matches the filter, or 0. An error ends the process, with a
 * message that begins with `what`. */
int64_t gets_request_last_sequence(const char *stream, slice filter, slice what);
/* Reads up to `most` further messages, and returns their number. *messages then has their JSON objects in
 * order, in the current scope. 0 means that the stream has no more, or that a request has failed. */
size_t gets_next(struct gets *, size_t most, slice **messages);

#endif
