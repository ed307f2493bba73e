/* duration.h: units for durations, which are nanoseconds in an int64_t. */
#ifndef BASE_DURATION_H
#define BASE_DURATION_H

#include <stdint.h>

#define NS_PER_US     INT64_C(1000)
#define NS_PER_MS     INT64_C(1000000)
#define NS_PER_SECOND INT64_C(1000000000)

#endif
