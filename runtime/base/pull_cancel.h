/* pull_cancel.h: the message that cancels a pull request which came through a service import.
 *
 * Other servers see only a wildcard subscription for an import's responses, so a consumer there cannot tell
 * that one requestor has left. The importing server therefore publishes a message on the request's subject.
 * Its body is PULL_CANCEL followed by the request's `_R_.` reply subject. The message has no reply subject,
 * so the Go server ignores it. Any thread may call these functions. */
#ifndef BASE_PULL_CANCEL_H
#define BASE_PULL_CANCEL_H

#include <midge/slice.h>

#define PULL_CANCEL "-CANCEL "

/* Returns the reply subject that `body` cancels, which points into it, or an empty slice. */
static inline slice pull_cancel_target(slice body)
{
    return slice_starts(body, SLICE_LIT(PULL_CANCEL "_R_.")) ? slice_from(body, sizeof PULL_CANCEL - 1)
                                                             : SLICE_EMPTY;
}

/* Returns whether `reply` is the cancelled reply subject `target`, possibly with a prefix that a gateway has
 * added. */
static inline bool pull_cancel_matches(slice target, slice reply)
{
    return target.len > 0 && reply.len >= target.len &&
           slice_eq(slice_from(reply, reply.len - target.len), target);
}

#endif
