#include "server/process/loop_count.h"

#include "base/array.h"
#include "base/log.h"
#include "net/loop.h"
#include "server/process/processors.h"

#include <stdlib.h>
#include <sys/resource.h>

struct process_limits process_limits(void)
{
    struct rlimit r;
    bool is_limited = getrlimit(RLIMIT_NOFILE, &r) == 0 && r.rlim_cur < INT64_MAX;
    return (struct process_limits){.memory = memory_usable(""),
                                   .descriptors = is_limited ? (int64_t)r.rlim_cur : 0,
                                   .threads = thread_limit("")};
}

unsigned loop_count_within(unsigned wanted, struct process_limits limits, struct log *log)
{
    const struct share {
        int64_t limit, for_one_loop;
        const char *unit;
    } shares[] = {{(limits.memory + (1 << 20) - 1) >> 20, 16, "MiB of memory"},
                  {limits.descriptors, 80, "file descriptors"},
                  {limits.threads, 8, "threads"}};
    const struct share *tightest = NULL;
    unsigned count = wanted;
    for (const struct share *s = shares; s < shares + countof(shares); s++) {
        int64_t fitting = s->limit > s->for_one_loop ? s->limit / s->for_one_loop : 1;
        if (s->limit > 0 && fitting < count) {
            count = (unsigned)fitting;
            tightest = s;
        }
    }
    if (tightest != NULL && log != NULL)
        log_inf(log,
                "Using %u loops instead of %u, to fit the limit of %lld %s. MIDGE_LOOPS sets another number",
                count, wanted, (long long)tightest->limit, tightest->unit);
    return count;
}

/* Returns 0 for a variable that is not set or is no positive number, as Go does. */
static long number_in(const char *variable)
{
    const char *text = getenv(variable);
    long n = text != NULL ? strtol(text, NULL, 10) : 0;
    return n > 0 ? n : 0;
}

/* GOMAXPROCS replaces only the number of processors, and the other limits still apply, because deployments of
 * the Go server set it to that number. */
unsigned loop_count_of_program(struct log *log)
{
    bool is_explicit = getenv("MIDGE_LOOPS") != NULL;
    long n = number_in(is_explicit ? "MIDGE_LOOPS" : "GOMAXPROCS");
    if (n == 0)
        n = is_explicit ? 1 : (long)processors_usable("");
    unsigned wanted = n < NET_LOOPS_MAX ? (unsigned)n : NET_LOOPS_MAX;
    unsigned count = is_explicit ? wanted : loop_count_within(wanted, process_limits(), log);
    if (n > NET_LOOPS_MAX && count == wanted)
        log_inf(log, "Using %d loops, the limit of MIDGE_LOOPS, instead of %ld", NET_LOOPS_MAX, n);
    return count;
}
