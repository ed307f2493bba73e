/* backtrace.h: backtrace(3). musl lacks it, so there it is made from the compiler's unwinder. Any thread. */
#ifndef SERVER_MONITOR_BACKTRACE_H
#define SERVER_MONITOR_BACKTRACE_H

#include <stdint.h>

#ifdef __GLIBC__
#include <execinfo.h>
#else
#include <unwind.h>

struct backtrace_walk {
    void **frames;
    int count, room;
};

static _Unwind_Reason_Code backtrace_step(struct _Unwind_Context *context, void *arg)
{
    struct backtrace_walk *walk = arg;
    if (walk->count == walk->room)
        return _URC_END_OF_STACK;
    walk->frames[walk->count++] = (void *)(uintptr_t)_Unwind_GetIP(context);
    return _URC_NO_REASON;
}

/* It is always inlined, so that the first frame is the caller's, as with glibc. */
static inline __attribute__((always_inline)) int backtrace(void **frames, int room)
{
    struct backtrace_walk walk = {frames, 0, room};
    _Unwind_Backtrace(backtrace_step, &walk);
    return walk.count;
}
#endif

#endif
