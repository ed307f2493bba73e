/* reader.h: reads a stream's messages in order, from a chosen start.
 *
 * Reading removes nothing. If a consumer could remove messages, the reader gets the messages one by one
 * (reader_gets.c). Otherwise it pulls from an ephemeral consumer without acks. If a delivery is missing or
 * the consumer is gone, for example after a restart of the server, it creates another one at the next
 * message. If the stream has been replaced meanwhile, a reader that follows it starts again with the `replay`
 * policy. */
#ifndef SERVER_CLI_READER_H
#define SERVER_CLI_READER_H

#include "server/commands/cli/connection.h"

#include <midge/ack.h>

struct reader_options {
    const char *stream;
    slice filter;
    slice what;         /* names the stream in errors */
    const char *policy; /* the first consumer's deliver_policy */
    uint64_t start_seq; /* The sequence at which to start, or 0 to use `policy`. */
    slice start_time;   /* as JSON, for the policy by_start_time */
    /* The deliver_policy after the stream has been replaced. NULL means last_per_subject. */
    const char *replay;
    int batch;    /* the most messages in flight; 0: the default */
    int64_t idle; /* above 0: a reader that follows ends after this time without a message */
    bool headers_only;
    bool follows; /* The reader waits for new messages instead of ending after the stored ones. */
    /* Stop after the messages that were stored when the reading began, even if more arrive. A reader of each
     * subject's last message leaves this unset (see reader_lasts.c). */
    bool ends_as_begun;
    /* Called for each message, in a memory scope of its own. Returns false to stop. */
    bool (*each)(void *ctx, const struct nats_message *m, const struct codec_ack_reply *place);
    void *ctx;
};

void reader_run(const struct reader_options *o);

#endif
