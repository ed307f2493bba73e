/* problems.h: finds the problems of a consumer that this server leads (base/problem.h).
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_CONSUMER_PROBLEMS_H
#define JETSTREAM_CONSUMER_PROBLEMS_H

#include "base/problem.h"

struct consumer;

/* Lets a new leader report at once the problems that began under the previous leader. `followed` is the
 * monotonic time since which this replica has followed the log. */
void consumer_inherit_old_leader_problems(struct consumer *, int64_t followed, int64_t now);
/* Reports its findings under the names in `about`. It changes nothing, and its cost does not depend on the
 * number of messages. */
void consumer_find_problems(const struct consumer *, int64_t now, struct finding about,
                            const struct finding_sink *);
/* Returns true if the consumer has no problem, and the passing of time alone cannot cause one. */
bool consumer_can_skip_problem_scan(const struct consumer *);
/* Sets *is_calm to consumer_can_skip_problem_scan, and keeps the pointer. The consumer clears the flag at any
 * change that may cause a problem, so the flag must outlive the consumer. */
void consumer_register_skip_scan_flag(struct consumer *, bool *is_calm);
/* Returns how often an unacknowledged message was delivered. A finding of PROBLEM_MESSAGE_STUCK has the
 * sequence of its message as its stamp. */
uint64_t consumer_deliveries_of(const struct consumer *, uint64_t seq);
/* Returns how many unfinished messages a stream limit has removed since this replica became leader. */
uint64_t consumer_missed_message_count(const struct consumer *);
/* Returns the timestamp of the oldest message that is pending or undelivered, or STORE_TIME_NONE if there is
 * none or it is not known yet. It reads at most one message, and never waits for the disk. */
int64_t consumer_oldest_unacked_timestamp(struct consumer *);

#endif
