/* profile.h: encodes sampled call stacks as a gzipped profile.proto for `go tool pprof`, or as text.
 *
 * The profile contains the function names, so it can be read without the program. One thread owns a profile.
 * It reads the names from disk, so that thread must be a job. */
#ifndef SERVER_MONITOR_PROFILE_H
#define SERVER_MONITOR_PROFILE_H

#include "server/monitor/text.h"

enum { PROFILE_VALUES_MAX = 2 };

/* The type and unit of a value, such as "cpu" and "nanoseconds". */
struct profile_unit {
    const char *type, *unit;
};

struct profile_kind {
    struct profile_unit values[PROFILE_VALUES_MAX];
    unsigned value_count;
    struct profile_unit period; /* the unit of the sampling period */
    /* The sampling period, in the unit `period`, or 0 if the samples have no period. */
    int64_t between;
};

struct profile;

/* Starts a profile, in the text format if `text` is set. */
struct profile *profile_new(const struct profile_kind *kind, bool text);
/* Adds a sample with kind->value_count values. The innermost frame comes first, and the others are return
 * addresses. */
void profile_add(struct profile *p, const uint64_t *frames, size_t depth, const int64_t *values);
/* Appends the profile to `to`, and frees it in any case. `at` is its Unix time, in ns like `duration`.
 * Returns false if an allocation has failed. */
bool profile_end(struct profile *p, int64_t at, int64_t duration, struct text *to);

#endif
