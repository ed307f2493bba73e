/* log_patience.h: writes log lines to a reader that may have stopped reading: a syslog daemon, a journal, a
 * paused pager.
 *
 * A server must not wait for its log. After a failed write that took longer than LOG_SLOW_NS, lines are
 * dropped for ten times as long as that write took, and for at least 5 s. The first line afterwards says how
 * many were dropped. One thread at a time. */
#ifndef BASE_LOG_PATIENCE_H
#define BASE_LOG_PATIENCE_H

#include "base/log_sink_private.h"

#define LOG_SLOW_NS INT64_C(100000000)
#define LOG_WAIT_MS 250 /* the timeout of one write */

struct log_patience {
    /* The start and the length of the period in which lines are dropped, in wall-clock ns. `muted_for` is 0
     * outside such a period. */
    int64_t muted_at, muted_for;
    uint64_t lost; /* The number of lines lost since the last successful write. */
};

/* Writes a line with one call of `send`, which must have a timeout, or drops it while the sink is muted.
 * Returns false if the line is lost. `who` names the reader in the warning about dropped lines. */
bool log_send_or_drop(struct log_patience *p, const struct log_line *line, struct log_sink *sink,
                      bool (*send)(struct log_sink *sink, const struct log_line *line), const char *who);

/* Returns the monotonic time in ns. */
int64_t log_patience_now(void);

#endif
