/* reader.h: reads the last message of each subject of a stream, and then those that follow, in order.
 *
 * It pulls from an ephemeral consumer without acks. If a delivery is missing or the consumer is gone, for
 * example after a restart of the server, it creates another one at the next message. If the stream
 * has been replaced meanwhile, a reader that follows it starts again with the last message of each subject.
 */
#ifndef SERVER_CLI_READER_H
#define SERVER_CLI_READER_H

#include "server/cli/connection.h"

#include <midge/ack.h>

struct reader_options {
    const char *stream;
    slice filter;
    slice what;         /* names the stream in errors */
    const char *policy; /* the first consumer's deliver_policy */
    bool headers_only;
    bool follows; /* it waits for new messages instead of ending after the stored ones */
    /* Is called in a scope of its own. Returns false to stop. */
    bool (*each)(void *ctx, const struct nats_message *m, const struct codec_ack_reply *place);
    void *ctx;
};

void reader_run(const struct reader_options *o);

#endif
