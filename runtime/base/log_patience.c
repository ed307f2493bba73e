#include "base/log_patience.h"

#include "base/duration.h"

#include <stdio.h>
#include <time.h>

#define MUTE_NS INT64_C(5000000000)

int64_t log_patience_now(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * NS_PER_SECOND + t.tv_nsec;
}

static bool is_muted(const struct log_patience *p, const struct log_line *line)
{
    int64_t since = line->wall_ns - p->muted_at;
    /* Setting the clock back ends the muting. */
    return p->muted_for > 0 && since >= 0 && since < p->muted_for;
}

bool log_send_or_drop(struct log_patience *p, const struct log_line *line, struct log_sink *sink,
                      bool (*send)(struct log_sink *sink, const struct log_line *line), const char *who)
{
    bool ok = !is_muted(p, line);
    int64_t start = log_patience_now();
    if (ok && p->muted_for > 0) {
        char text[96];
        int n = snprintf(text, sizeof text, "%s was too slow: %llu lines were dropped", who,
                         (unsigned long long)p->lost);
        const struct log_line note = log_note(line, LOG_WRN, slice_make(text, (size_t)n));
        ok = send(sink, &note);
    }
    ok = ok && send(sink, line);
    int64_t spent = log_patience_now() - start;
    if (ok) {
        *p = (struct log_patience){.lost = 0};
        return true;
    }
    p->lost++;
    if (spent > LOG_SLOW_NS) {
        p->muted_at = line->wall_ns;
        p->muted_for = 10 * spent > MUTE_NS ? 10 * spent : MUTE_NS;
    }
    return false;
}
