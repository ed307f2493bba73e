/* log_patience.h: lines for somebody who may have stopped reading: a syslog daemon, a journal, a paused
 * pager.
 *
 * A server must not wait for its log. After a try that took longer than LOG_SLOW_NS none is made for a while:
 * at least 5 s, and ten times as long as was waited. Then the first line says how many are missing. One
 * thread at a time. */
#ifndef BASE_LOG_PATIENCE_H
#define BASE_LOG_PATIENCE_H

#include "base/log_sink_private.h"

#define LOG_SLOW_NS INT64_C(100000000)
#define LOG_WAIT_MS 250 /* what a try may take */

struct log_patience {
    int64_t muted_at, muted_for; /* ns of the lines' clock; 0: not muted */
    uint64_t lost;               /* lines since the last that went through */
};

/* Send a line by `send`, one bounded try, or not at all. false: it is lost. `who` names the reader. */
bool log_patiently(struct log_patience *p, const struct log_line *line, struct log_sink *sink,
                   bool (*send)(struct log_sink *sink, const struct log_line *line), const char *who);

/* Monotonic, ns. */
int64_t log_patience_now(void);

#endif
