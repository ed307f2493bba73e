/* schedule.h: parses the pattern of a message schedule and computes when it fires.
 *
 * A pattern is "@at TIME", "@every DURATION" (at least a second), six cron fields, or an alias such as
 * "@daily". The functions are pure and may be called on any thread. See docs/spec/jetstream-semantics.md
 * 7.3. */
#ifndef JETSTREAM_SCHEDULE_H
#define JETSTREAM_SCHEDULE_H

#include "base/cron.h"

enum schedule_kind { SCHEDULE_AT, SCHEDULE_EVERY, SCHEDULE_CRON };

struct schedule {
    enum schedule_kind kind;
    int64_t ns; /* the Unix time of SCHEDULE_AT, or the interval of SCHEDULE_EVERY */
    struct cron cron;
};

/* A time zone. `ahead` returns its offset from UTC in seconds at the Unix time `at`, also in seconds. A
 * NULL zone or function means UTC. */
struct schedule_zone {
    int32_t (*ahead)(void *ctx, int64_t at);
    void *ctx;
};

/* Parses a pattern. Returns false if it is invalid. */
bool schedule_read(slice pattern, struct schedule *out);
/* Sets *due to the first firing after `last`. A repeating schedule skips the firings that lie before
 * `now`. Times are nanoseconds of the Unix epoch. Returns false if a cron pattern has no match in about
 * six years. */
bool schedule_next(const struct schedule *, const struct schedule_zone *, int64_t last, int64_t now,
                   int64_t *due);

#endif
