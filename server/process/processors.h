/* processors.h: finds how many processors and threads and how much memory this process may use. Any thread
 * may call the functions.
 *
 * Tests: test_processors */
#ifndef SERVER_PROCESSORS_H
#define SERVER_PROCESSORS_H

#include <stdbool.h>
#include <stdint.h>

struct memory_budget;

/* Returns the number of processors in the affinity mask; at least 1. */
unsigned processors_allowed(void);

/* Like processors_allowed, but limited by the CPU quotas of the process's control groups, rounded up. It
 * reads files below `root`, which is "" except in tests. */
unsigned processors_usable(const char *root);

/* Returns how many loops may poll at once (net/busy_poll.h). That is none on one processor or under a CPU
 * quota below two, and at most four. Polling takes at most half of a quota. */
unsigned processors_for_polling(const char *root);

/* Returns the lower of RLIMIT_NPROC and the control groups' limit on tasks; 0 without either. */
int64_t thread_limit(const char *root);

/* Returns GOMEMLIMIT in bytes ("512MiB"), or 0 if it is unset, "off" or malformed. */
int64_t memory_limit_of_environment(void);

/* Returns the smallest of the cgroup limits, address_limits_lowest_bytes and GOMEMLIMIT in bytes, or 0 if
 * there is none. */
int64_t memory_limit(const char *root);

/* Returns the bytes of socket buffers that count toward the nearest cgroup's memory limit. */
int64_t memory_used_by_sockets(const char *root);

/* Returns the least of the physical memory and memory_limit, in bytes; 0 if
 * none is known. `root` is as above. Reads files. */
int64_t memory_usable(const char *root);
/* Like memory_usable, but ignores GOMEMLIMIT, which is a soft limit. */
int64_t memory_ceiling(const char *root);

/* Gives the budget the present limit and ceiling. Returns false, and changes nothing, if there is no limit or
 * it cannot be read, as for lack of descriptors. */
bool memory_follow_limits(struct memory_budget *, const char *root);

#endif
