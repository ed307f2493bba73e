/* cron.h: reads cron expressions (grammar/cron.re). The function is pure, takes linear time, and may be
 * called on any thread. See docs/spec/jetstream-semantics.md 7.3. */
#ifndef BASE_CRON_H
#define BASE_CRON_H

#include <midge/slice.h>

/* The cron fields as bit sets: bit n is set if the value n matches. */
struct cron {
    uint64_t second, minute, hour, day, month, weekday;
    /* If `any_day` or `any_weekday` is set, that field was "*", and a date must match both fields.
     * Otherwise either field suffices. */
    bool any_day;
    bool any_weekday;
};

/* Reads six fields, or an alias such as "@daily". Returns false if the text is invalid; *out is then
 * unspecified. */
bool cron_read(slice text, struct cron *out);

#endif
