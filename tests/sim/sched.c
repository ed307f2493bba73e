#include "sim/sched.h"

#include "sim/sim_heap.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

/* A cluster under the load of a simulation has up to 20,000 events a second. */
enum { SECOND = 1000000000, STORM_EVENTS = 50000, STORM_SECONDS = 5 };

/* A binary heap ordered by (time, random tie, id). A cancelled event stays in the heap with fn NULL and is
 * dropped when it comes up: cancelling is a search among the pending, which simulations do rarely and over
 * few events. */
struct sched_event {
    int64_t at;
    uint64_t tie;
    uint64_t id;
    sched_fn fn;
    void *ctx;
};

struct sched {
    uint64_t seed;
    struct rng rng[RNG_SOURCES];
    bool shared; /* all sources draw from rng[RNG_CLIENTS] */
    int64_t now;
    uint64_t steps;
    uint64_t steps_before; /* `steps` when the present second began */
    unsigned busy_seconds; /* seconds in a row with more than STORM_EVENTS */
    uint64_t next_id;
    struct sched_event *heap;
    size_t count, cap;
};

struct sched *sched_new(uint64_t seed)
{
    struct sched *s = calloc(1, sizeof *s);
    if (s == NULL)
        abort();
    s->seed = seed;
    s->next_id = 1;
    for (unsigned i = 0; i < RNG_SOURCES; i++)
        s->rng[i] = rng_make(seed, i);
    return s;
}

struct sched *sched_new_shared(uint64_t seed)
{
    struct sched *s = sched_new(seed);
    s->shared = true;
    return s;
}

void sched_free(struct sched *s)
{
    if (s == NULL)
        return;
    free(s->heap);
    free(s);
}

uint64_t sched_seed(const struct sched *s)
{
    return s->seed;
}

int64_t sched_now(const struct sched *s)
{
    return s->now;
}

uint64_t sched_steps(const struct sched *s)
{
    return s->steps;
}

struct rng *sched_rng(struct sched *s, enum rng_source source)
{
    assert(source < RNG_SOURCES);
    return &s->rng[s->shared ? RNG_CLIENTS : source];
}

uint64_t sched_rand(struct sched *s)
{
    return rng_next(sched_rng(s, RNG_CLIENTS));
}

uint64_t sched_below(struct sched *s, uint64_t n)
{
    return rng_below(sched_rng(s, RNG_CLIENTS), n);
}

int64_t sched_between(struct sched *s, int64_t lo, int64_t hi)
{
    return rng_between(sched_rng(s, RNG_CLIENTS), lo, hi);
}

bool sched_chance(struct sched *s, double p)
{
    return rng_chance(sched_rng(s, RNG_CLIENTS), p);
}

void sched_bytes(void *sched, void *buf, size_t len)
{
    struct rng *r = sched_rng(sched, RNG_SERVER);
    for (size_t i = 0; i < len; i++)
        ((uint8_t *)buf)[i] = (uint8_t)rng_next(r);
}

static bool before(const struct sched_event *a, const struct sched_event *b)
{
    if (a->at != b->at)
        return a->at < b->at;
    if (a->tie != b->tie)
        return a->tie < b->tie;
    return a->id < b->id;
}

static void swap(struct sched_event *a, struct sched_event *b)
{
    struct sched_event t = *a;
    *a = *b;
    *b = t;
}

static void sift_up(struct sched *s, size_t i)
{
    while (i > 0 && before(&s->heap[i], &s->heap[(i - 1) / 2])) {
        swap(&s->heap[i], &s->heap[(i - 1) / 2]);
        i = (i - 1) / 2;
    }
}

static void sift_down(struct sched *s, size_t i)
{
    for (;;) {
        size_t least = i, l = 2 * i + 1, r = l + 1;
        if (l < s->count && before(&s->heap[l], &s->heap[least]))
            least = l;
        if (r < s->count && before(&s->heap[r], &s->heap[least]))
            least = r;
        if (least == i)
            return;
        swap(&s->heap[i], &s->heap[least]);
        i = least;
    }
}

uint64_t sched_after(struct sched *s, int64_t delay, sched_fn fn, void *ctx)
{
    if (s->count == s->cap) {
        s->cap = s->cap == 0 ? 64 : 2 * s->cap;
        s->heap = sim_realloc(s->heap, s->cap * sizeof *s->heap);
    }
    uint64_t id = s->next_id++, tie = rng_next(sched_rng(s, RNG_SCHEDULING));
    s->heap[s->count] = (struct sched_event){
        .at = s->now + (delay > 0 ? delay : 0), .tie = tie, .id = id, .fn = fn, .ctx = ctx};
    sift_up(s, s->count++);
    return id;
}

bool sched_cancel(struct sched *s, uint64_t id)
{
    for (size_t i = 0; i < s->count; i++) {
        if (s->heap[i].id == id && s->heap[i].fn != NULL) {
            s->heap[i].fn = NULL;
            return true;
        }
    }
    return false;
}

/* The next live event, or NULL; cancelled ones on the way are dropped. */
static struct sched_event *peek(struct sched *s)
{
    while (s->count > 0 && s->heap[0].fn == NULL) {
        s->heap[0] = s->heap[--s->count];
        sift_down(s, 0);
    }
    return s->count > 0 ? &s->heap[0] : NULL;
}

/* Servers that answer each other without a pause break no model, so the scheduler has to notice them. */
static void advance(struct sched *s, int64_t to)
{
    if (to / SECOND != s->now / SECOND) {
        s->busy_seconds = s->steps - s->steps_before > STORM_EVENTS ? s->busy_seconds + 1 : 0;
        s->steps_before = s->steps;
    }
    s->now = to;
    if (s->busy_seconds < STORM_SECONDS)
        return;
    fprintf(stderr, "seed %llu: a storm of events has lasted until second %lld\n",
            (unsigned long long)s->seed, (long long)(to / SECOND));
    abort();
}

bool sched_step(struct sched *s)
{
    struct sched_event *top = peek(s);
    if (top == NULL)
        return false;
    struct sched_event ev = *top;
    s->heap[0] = s->heap[--s->count];
    sift_down(s, 0);
    advance(s, ev.at);
    s->steps++;
    ev.fn(ev.ctx);
    return true;
}

uint64_t sched_run_until(struct sched *s, int64_t until, uint64_t max_steps)
{
    uint64_t ran = 0;
    while (ran < max_steps) {
        struct sched_event *top = peek(s);
        if (top == NULL || top->at > until)
            break;
        sched_step(s);
        ran++;
    }
    if (ran < max_steps && s->now < until)
        advance(s, until);
    return ran;
}
