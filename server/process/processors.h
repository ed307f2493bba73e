/* processors.h: how many processors and how much memory this process may use. Any thread. */
#ifndef SERVER_PROCESSORS_H
#define SERVER_PROCESSORS_H

#include <stdint.h>

/* The processors that its affinity leaves it; at least 1. */
unsigned processors_allowed(void);

/* The same, or what the quotas of its control groups grant when that is
 * less, rounded up; at least 1. `root` is "" (a test has a folder with files of its own). Reads files. */
unsigned processors_usable(const char *root);

/* Returns GOMEMLIMIT in bytes ("512MiB"), or 0 if it is unset, "off" or malformed. */
int64_t memory_limit_of_environment(void);

/* Returns the least of the physical memory, the limits of the control groups and GOMEMLIMIT, in bytes; 0 if
 * none is known. `root` is as above. Reads files. */
int64_t memory_usable(const char *root);

#endif
