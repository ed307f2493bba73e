/* log_repeats.h: counts equal log lines, so that a mistake that is repeated does not fill the log.
 *
 * The first LOG_REPEATS_FREE equal lines are written. Further ones are counted, and one line gives the count
 * after 10 seconds and then once a minute. A line that has not come for 15 seconds is forgotten. The log
 * follows LOG_REPEATS_ROWS different lines at once, and writes others as usual.
 *
 * Any thread may call these functions. They do not allocate and cannot fail. The log has no timer: it writes
 * a count that is due when log_report_repeats is called, before any other line, and when it is freed.
 * log_limited and its relatives count their equal lines by themselves. */
#ifndef BASE_LOG_REPEATS_H
#define BASE_LOG_REPEATS_H

#include "base/log.h"

enum {
    LOG_REPEATS_FREE = 5,
    LOG_REPEATS_FREE_NOTICES = 20, /* for LOG_INF, because a healthy peer opens several connections at once */
    LOG_REPEATS_ROWS = 64,
};

/* Returns true if the line has been counted, and the caller must not write it. `line` is its text without
 * what differs each time, such as a port or the ID of a connection. Debug and trace lines are never counted.
 */
bool log_count_repeat(struct log *l, enum log_level level, slice line);
/* Writes the counts that are due, or `all` of them. Returns whether any is left. */
bool log_report_repeats(struct log *l, bool all);

#endif
