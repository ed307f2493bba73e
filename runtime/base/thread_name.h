/* thread_name.h: names a thread for `top -H`, debuggers and profiles. docs/performance.md lists the names. */
#ifndef BASE_THREAD_NAME_H
#define BASE_THREAD_NAME_H

#include <pthread.h>

enum { THREAD_NAME_MAX = 16 }; /* bytes with the final NUL */

/* Names the calling thread. Nothing depends on the name, so a refusal is ignored. */
static inline void thread_set_name(const char *name)
{
#ifdef __linux__
    (void)pthread_setname_np(pthread_self(), name);
#else
    (void)name;
#endif
}

#endif
