/* unfinished.h: the protocol by which a client lists a consumer's unfinished messages, and skips one or makes
 * it a dead letter (docs/api.md).
 *
 * The requests use subjects that clients use anyway: the list is a pull request with UNFINISHED_LEVEL, and
 * the other two are payloads of an ack. So permissions, grants, imports and leaf nodes need no rule for them,
 * and a server that does not know them refuses or ignores them without a delivery. Any thread.
 *
 * Tests: test_unfinished, test_consumer_growth, commands_why */
#ifndef JETSTREAM_CONSUMER_UNFINISHED_H
#define JETSTREAM_CONSUMER_UNFINISHED_H

#include "codec/sink.h"

#define UNFINISHED_LEVEL_HEADER "Nats-Required-Api-Level"
#define UNFINISHED_LEVEL        "midge"
#define UNFINISHED_SKIP         "+SKIP"
#define UNFINISHED_DEAD_LETTER  "+DEAD" /* A blank and a reason may follow. */

/* The server of a requester, and each leaf connection on the way, adds one such header for each entry of its
 * subscribe deny list. The list omits the subjects that they match. A client's pull for messages has the
 * headers too, unless its list is long, and the consumer then sends it no message that they cover. It
 * passes such a message to its sink's `survey` with an empty `to`, so that the owner can count it. */
#define UNFINISHED_DENIED_HEADER "Midge-Denied"
/* A client's server adds this header, with the value "CID SERVER ID", to a pull for another server. ID is the
 * beginning of the server's ID, because a server that has restarted uses its connection IDs again. */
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
