/* jemalloc returns a page after it has been free for a while, and does that on a thread of its own. */
#include "server/heap/allocator.h"
#include "server/heap/heap.h"

#include <jemalloc/jemalloc.h>
#include <sys/resource.h>

#define TEXT_OF(number)  #number
#define ARENA_CALL(i, f) "arena." TEXT_OF(i) "." f

/* jemalloc reads these settings before main starts; MALLOC_CONF in the environment overrides them. Outboxes
 * free and reallocate chunks in every turn, so freed pages are kept briefly (dirty_decay_ms), and chunks must
 * fit the thread cache (tcache_max). A longer decay would only keep the garbage of a burst.
 *
 * By default jemalloc does not split a free extent that is 64 times as large as a request. A draining queue
 * of large messages leaves such extents, so the next messages would get new pages from the kernel.
 * lg_extent_max_active_fit removes that limit. */
#define SETTINGS                                                                      \
    "dirty_decay_ms:500,muzzy_decay_ms:0,max_background_threads:1,tcache_max:131072," \
    "lg_extent_max_active_fit:64"
const char *malloc_conf = SETTINGS;

/* By default a jemalloc arena never unmaps its address ranges. Under a limit on the address space, one arena
 * would starve the others, so `retain` is turned off in that case. */
static void choose_jemalloc_settings(void)
{
    struct rlimit space, data;
    if (getrlimit(RLIMIT_AS, &space) == 0 && getrlimit(RLIMIT_DATA, &data) == 0 &&
        (space.rlim_cur != RLIM_INFINITY || data.rlim_cur != RLIM_INFINITY))
        malloc_conf = SETTINGS ",retain:false";
}

/* The loader calls this before library constructors, which allocate. If the C library allocates even earlier,
 * jemalloc has already read its settings, and `retain` stays on. */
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

int64_t allocator_unused_address_space(void)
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
