/* unfinished.h: the protocol by which a client lists a consumer's unfinished messages, skips one, or makes
 * one a dead letter (docs/api.md).
 *
 * The requests use subjects that clients use anyway: a pull request with UNFINISHED_LEVEL gets the list, and
 * special ack payloads do the rest. So permissions, grants, imports and leaf nodes need no rule for them, and
 * a server that does not know them refuses or ignores them without a delivery. Any thread.
 *
 * Tests: test_unfinished, test_consumer_growth, commands_why */
#ifndef JETSTREAM_CONSUMER_UNFINISHED_H
#define JETSTREAM_CONSUMER_UNFINISHED_H

#include "codec/sink.h"

#define UNFINISHED_LEVEL_HEADER "Nats-Required-Api-Level"
#define UNFINISHED_LEVEL        "midge"
#define UNFINISHED_SKIP         "+SKIP"
#define UNFINISHED_DEAD_LETTER  "+DEAD" /* A blank and a reason may follow. */

/* The client's server, and each leaf connection on the path, adds this header once per entry of the subscribe
 * deny list that applies to the client or to that connection. The list of unfinished messages omits the
 * matching subjects. An ordinary pull also gets the headers, unless the deny list is too long. The consumer
 * does not deliver a matching message to that pull, but passes it to sink->survey with an empty `to`, so that
 * the owner can count it. */
#define UNFINISHED_DENIED_HEADER "Midge-Denied"
/* A client's server adds this header to a pull that goes to another server. The value is the connection ID,
 * the server's name, and a prefix of the server's ID, because connection IDs repeat after a restart. */
#define UNFINISHED_WORKER_HEADER "Midge-Worker"

enum { /* bytes */
       UNFINISHED_NAME_MAX = 256,
       UNFINISHED_ID_MAX = 10,
       UNFINISHED_SERVER_MAX = UNFINISHED_NAME_MAX + 1 + UNFINISHED_ID_MAX,
       UNFINISHED_WORKER_MAX = 21 + UNFINISHED_SERVER_MAX
};

/* Returns the value of UNFINISHED_WORKER_HEADER, in `room`. `id` is empty for a local client. */
static inline slice format_pull_client_header(char room[UNFINISHED_WORKER_MAX], uint64_t cid, slice server,
                                              slice id)
{
    uint8_t digits[20];
    const slice parts[] = {sink_digits(digits, cid), slice_first(server, UNFINISHED_NAME_MAX),
                           slice_first(id, UNFINISHED_ID_MAX)};
    size_t len = 0;
    for (size_t i = 0; i < 3 && parts[i].len > 0; i++) {
        if (i > 0)
            room[len++] = ' ';
        memcpy(room + len, parts[i].ptr, parts[i].len);
        len += parts[i].len;
    }
    return slice_make(room, len);
}

#endif
