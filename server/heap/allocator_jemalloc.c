/* jemalloc returns a page after it has been free for a while, and does that on a thread of its own. */
#include "server/heap/allocator.h"
#include "server/heap/heap.h"

#include <jemalloc/jemalloc.h>
#include <sys/resource.h>

#define TEXT_OF(number)  #number
#define ARENA_CALL(i, f) "arena." TEXT_OF(i) "." f

/* jemalloc reads this before main starts; MALLOC_CONF in the environment overrides it. Outboxes free their
 * chunks in every turn, so pages must stay for a moment, and chunks must fit into a thread's cache. A longer
 * decay time would only retain the memory of the tables and queues that were reallocated during a burst.
 *
 * By default jemalloc does not split an extent of free pages that is 64 times as large as a request. A queue
 * of large messages leaves such extents whenever it drains, and the next messages would get new pages from
 * the kernel. lg_extent_max_active_fit removes that limit. */
#define SETTINGS                                                                      \
    "dirty_decay_ms:500,muzzy_decay_ms:0,max_background_threads:1,tcache_max:131072," \
    "lg_extent_max_active_fit:64"
const char *malloc_conf = SETTINGS;

/* Each of jemalloc's arenas maps ever larger ranges, and never unmaps them. Under a limit on the address
 * space, one arena would thus starve the others, so that case needs other settings. */
static void choose_jemalloc_settings(void)
{
    struct rlimit space, data;
    if (getrlimit(RLIMIT_AS, &space) == 0 && getrlimit(RLIMIT_DATA, &data) == 0 &&
        (space.rlim_cur != RLIM_INFINITY || data.rlim_cur != RLIM_INFINITY))
        malloc_conf = SETTINGS ",retain:false";
}

/* The loader calls this before the constructors of libraries, which allocate. Where the C library allocates
 * even earlier, the first settings hold. */
[[gnu::used,
  gnu::section(".preinit_array")]] static void (*const before_malloc)(void) = choose_jemalloc_settings;

static bool in_background;

void allocator_start(void)
{
    bool on = true;
    in_background = mallctl("background_thread", NULL, NULL, &on, sizeof on) == 0;
}

/* Without its thread, jemalloc returns pages only inside of malloc and free, which an idle server does not
 * call. */
void allocator_tick(void)
{
    if (!in_background)
        (void)mallctl(ARENA_CALL(MALLCTL_ARENAS_ALL, "decay"), NULL, NULL, NULL, 0);
}

/* A thread's cache holds up to a few MiB, and shrinks only while that thread allocates. */
void allocator_thread_idle(void)
{
    (void)mallctl("thread.tcache.flush", NULL, NULL, NULL, 0);
}

void allocator_reclaim(void)
{
    (void)mallctl(ARENA_CALL(MALLCTL_ARENAS_ALL, "purge"), NULL, NULL, NULL, 0);
}

/* Returns 0 if jemalloc was built without statistics. */
static size_t statistic(const char *name)
{
    size_t value = 0, size = sizeof value;
    return mallctl(name, &value, &size, NULL, 0) == 0 ? value : 0;
}

static void refresh_statistics(void)
{
    uint64_t epoch = 1;
    (void)mallctl("epoch", NULL, NULL, &epoch, sizeof epoch);
}

int64_t allocator_unused_space(void)
{
    bool retains = true;
    size_t size = sizeof retains;
    if (mallctl("opt.retain", &retains, &size, NULL, 0) == 0 && !retains)
        return 0;
    refresh_statistics();
    return (int64_t)statistic("stats.retained");
}

void heap_usage(struct heap_usage *out)
{
    refresh_statistics();
    *out = (struct heap_usage){.used = statistic("stats.allocated"), .held = statistic("stats.resident")};
}
