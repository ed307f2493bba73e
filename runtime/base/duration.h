/* duration.h: units and a bound for durations, which are nanoseconds in an int64_t. The functions are pure.
 *
 * Users write the largest number for "never". A duration from a configuration, a JWT or a request passes one
 * of these functions where it is read, so that the code which adds it to a time needs no check. */
#ifndef BASE_DURATION_H
#define BASE_DURATION_H

#include <stdckdint.h>
#include <stdint.h>

#define NS_PER_US     INT64_C(1000)
#define NS_PER_MS     INT64_C(1000000)
#define NS_PER_SECOND INT64_C(1000000000)

/* A century. The Unix time plus two such durations still fits into an int64_t. */
#define DURATION_MAX (INT64_C(36500) * 24 * 3600 * NS_PER_SECOND)

static inline int64_t duration_clamp(int64_t ns)
{
    return ns > DURATION_MAX ? DURATION_MAX : ns < -DURATION_MAX ? -DURATION_MAX : ns;
}

/* Returns the clamped product. */
static inline int64_t duration_times(int64_t ns, int64_t factor)
{
    int64_t product;
    if (ckd_mul(&product, ns, factor))
        return (ns < 0) == (factor < 0) ? DURATION_MAX : -DURATION_MAX;
    return duration_clamp(product);
}

/* Returns the clamped duration, and 0 for NaN. */
static inline int64_t duration_of_seconds(double seconds)
{
    double ns = seconds * (double)NS_PER_SECOND;
    if (ns > -(double)DURATION_MAX && ns < (double)DURATION_MAX)
        return (int64_t)ns;
    return ns > 0 ? DURATION_MAX : ns < 0 ? -DURATION_MAX : 0;
}

#endif
