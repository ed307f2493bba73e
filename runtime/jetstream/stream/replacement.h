/* replacement.h: decides whether a message takes the place of a stored one, and so needs no room in a full
 * stream or account.
 *
 * A message replaces the oldest of its subject under max_msgs_per_subject. A delete marker replaces the
 * message that has expired, and a schedule's last message replaces the schedule. The server adds headers to
 * these two, so each can take a stream over its limits by those bytes.
 *
 * The functions run on the stream's thread, and change nothing. If the store cannot tell, they return false.
 *
 * Tests: test_full_streams */
#ifndef JETSTREAM_STREAM_REPLACEMENT_H
#define JETSTREAM_STREAM_REPLACEMENT_H

#include <stdbool.h>

struct incoming;

bool replacement_keeps_message_count(const struct incoming *);
bool replacement_adds_no_bytes(const struct incoming *);
/* Returns true if the message ends a schedule that must be removed before the limits are enforced. */
bool must_end_schedule_before_limits(const struct incoming *);

#endif
