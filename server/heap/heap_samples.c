/* Wraps the allocator's malloc, calloc, realloc and free, to sample allocations for heap profiles
 * (server/heap/heap.h). */
#include "server/heap/heap.h"

#include "base/bulk_alloc.h"
#include "server/heap/backtrace.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>

#ifdef HEAP_ON_JEMALLOC
#include <jemalloc/jemalloc.h>
#define BACKING(name) jemalloc_##name /* renamed by cmake/allocator.cmake */
#else
#define BACKING(name) __libc_##name
#endif

extern void *BACKING(malloc)(size_t n);
extern void *BACKING(calloc)(size_t n, size_t size);
extern void *BACKING(realloc)(void *p, size_t n);
extern void BACKING(free)(void *p);

enum {
    /* The maximum number of live samples, which represent 4 GiB of memory. Further allocations are not
     * sampled. */
    SAMPLES_MAX = 8192,
    MARKS = 16384,
    OWN_FRAMES = 2, /* The profiler's own stack frames, which a sample omits: sample() and malloc(). */
};

struct entry {
    struct heap_sample sample;
    void *memory; /* The sampled allocation, or NULL if the entry is unused. */
    struct entry *next;
};

/* The table of live samples. It is global, because a process has one heap. */
static struct {
    pthread_mutex_t lock;
    struct entry *chains[MARKS]; /* Hash chains, keyed by the address of the allocation. */
    struct entry *unused;
    unsigned used; /* The number of elements of `entries` that have ever been used. */
    struct entry entries[SAMPLES_MAX];
} held = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* The number of samples in each hash chain. Every free() reads it without the lock, so the array is kept to
 * 16 KiB. A free() cannot miss a sample, because an address is returned only after its sample is recorded. */
static _Atomic uint8_t chain_lengths[MARKS];

static _Thread_local int64_t left; /* bytes until the next sample */
/* The random state from which the distance to the next sample is drawn. */
static _Thread_local uint64_t seed;
/* True while this thread records a sample, so that the allocations of the recording are not sampled. */
static _Thread_local bool in_sampler;

/* The first backtrace loads a library. It must not happen inside of an allocation, which may be that of a
 * library that is being loaded. */
static bool ready;
static __attribute__((constructor)) void preload_backtrace(void)
{
    void *frames[4];
    backtrace(frames, 4);
    ready = true;
}

static size_t chain_of(const void *p)
{
    return (size_t)(((uintptr_t)p >> 4) * UINT64_C(0x9E3779B97F4A7C15) >> 50);
}

static struct entry *take_entry(void)
{
    struct entry *e = held.unused;
    if (e != NULL)
        held.unused = e->next;
    else if (held.used < SAMPLES_MAX)
        e = &held.entries[held.used++];
    return e;
}

/* Draws the number of bytes until the next sample, from 0 to twice HEAP_STEP. It is random so that periodic
 * allocation patterns do not bias the profile. */
static void next_distance(void)
{
    seed = seed * UINT64_C(6364136223846793005) + (uintptr_t)&seed + 1;
    left = (int64_t)(seed >> 33) % (2 * (int64_t)HEAP_STEP);
}

static __attribute__((noinline)) void sample(void *p, size_t n)
{
    void *frames[HEAP_FRAMES_MAX + OWN_FRAMES];
    bool first = seed == 0; /* On a thread's first call, no distance has been drawn yet. */
    if (in_sampler)
        return;
    next_distance();
    if (first || !ready)
        return;
    in_sampler = true;
    int depth = backtrace(frames, HEAP_FRAMES_MAX + OWN_FRAMES) - OWN_FRAMES;
    size_t chain = chain_of(p);
    pthread_mutex_lock(&held.lock);
    struct entry *e =
        depth <= 0 || atomic_load_explicit(&chain_lengths[chain], memory_order_relaxed) == UINT8_MAX
            ? NULL
            : take_entry();
    if (e != NULL) {
        e->memory = p;
        e->sample.size = n;
        e->sample.depth = (unsigned)depth;
        for (int i = 0; i < depth; i++)
            e->sample.frames[i] = (uintptr_t)frames[OWN_FRAMES + i];
        e->next = held.chains[chain];
        held.chains[chain] = e;
        atomic_fetch_add_explicit(&chain_lengths[chain], 1, memory_order_relaxed);
    }
    pthread_mutex_unlock(&held.lock);
    in_sampler = false;
}

static void remove_sample(const void *p)
{
    size_t chain = chain_of(p);
    pthread_mutex_lock(&held.lock);
    struct entry **at = &held.chains[chain];
    while (*at != NULL && (*at)->memory != p)
        at = &(*at)->next;
    struct entry *e = *at;
    if (e != NULL) {
        *at = e->next;
        e->memory = NULL;
        e->next = held.unused;
        held.unused = e;
        atomic_fetch_sub_explicit(&chain_lengths[chain], 1, memory_order_relaxed);
    }
    pthread_mutex_unlock(&held.lock);
}

/* Sampling starts with the first request for a heap profile, so that other servers do not pay for it. */
static _Atomic bool sampling_enabled;

static inline void track_allocation(void *p, size_t n)
{
    if (!atomic_load_explicit(&sampling_enabled, memory_order_relaxed))
        return;
    left -= (int64_t)n;
    if (__builtin_expect(left < 0, 0) && p != NULL)
        sample(p, n);
}

static inline void track_free(void *p)
{
    if (!atomic_load_explicit(&sampling_enabled, memory_order_relaxed))
        return;
    if (__builtin_expect(atomic_load_explicit(&chain_lengths[chain_of(p)], memory_order_relaxed) != 0, 0) &&
        p != NULL)
        remove_sample(p);
}

void *malloc(size_t n)
{
    void *p = BACKING(malloc)(n);
    track_allocation(p, n);
    return p;
}

#ifdef HEAP_ON_JEMALLOC
/* jemalloc starts a block of four pages or more at a random offset in its first page, so that 16 KiB take
 * five pages. An aligned block takes four. It bypasses the thread's cache, so malloc must not do the same. */
void *bulk_alloc(size_t size)
{
    enum { PAGE = 4096, LARGE_MIN = 4 * PAGE };
    void *p = size >= LARGE_MIN ? mallocx(size, MALLOCX_ALIGN(PAGE)) : BACKING(malloc)(size);
    track_allocation(p, size);
    return p;
}
#endif

void *calloc(size_t n, size_t size)
{
    void *p = BACKING(calloc)(n, size);
    track_allocation(p, n * size); /* If the product overflows, p is NULL and no sample is taken. */
    return p;
}

void *realloc(void *old, size_t n)
{
    track_free(old);
    void *p = BACKING(realloc)(old, n);
    track_allocation(p, n);
    return p;
}

void free(void *p)
{
    track_free(p);
    BACKING(free)(p);
}

size_t heap_samples(struct heap_sample *out, size_t room)
{
    size_t n = 0;
    atomic_store(&sampling_enabled, true);
    pthread_mutex_lock(&held.lock);
    for (unsigned i = 0; i < held.used && n < room; i++) {
        if (held.entries[i].memory != NULL)
            out[n++] = held.entries[i].sample;
    }
    pthread_mutex_unlock(&held.lock);
    return n;
}
