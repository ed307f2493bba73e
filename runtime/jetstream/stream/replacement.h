/* replacement.h: decides whether a message takes the place of a stored one, and so needs no room in a full
 * stream or account.
 *
 * A message replaces the oldest of its subject under max_msgs_per_subject. A delete marker replaces the
 * message that has expired, and a schedule's last message replaces the schedule. Those two may be larger by
 * the headers that the server adds, so a stream can exceed its limits by that much for each.
 *
 * The functions run on the stream's thread, and change nothing. If the store cannot tell, they return false.
 *
 * Tests: test_full_streams */
#ifndef JETSTREAM_STREAM_REPLACEMENT_H
#define JETSTREAM_STREAM_REPLACEMENT_H

#include <stdbool.h>

struct incoming;

bool replacement_adds_no_message(const struct incoming *);
bool replacement_adds_no_bytes(const struct incoming *);
/* Returns true if the message ends a schedule, which must be removed before the limits are enforced. */
bool replacement_must_precede_limits(const struct incoming *);

#endif
