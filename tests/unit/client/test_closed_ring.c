/* The ring of closed connections: its limits, and its order while it grows. */
#include "client/closed.h"
#include "unit.h"

#include <stdlib.h>

/* Adds the connections with the IDs from `first` to `last`, each with `subs` subscriptions. */
static void add(struct closed_ring *r, uint64_t first, uint64_t last, size_t subs)
{
    for (uint64_t cid = first; cid <= last; cid++) {
        struct client_view *v = calloc(1, sizeof *v);
        CU_ASSERT_PTR_NOT_NULL_FATAL(v);
        atomic_init(&v->refs, 1);
        v->cid = cid;
        v->subs = calloc(1, sizeof *v->subs); /* The ring reads only the count. */
        CU_ASSERT_PTR_NOT_NULL_FATAL(v->subs);
        v->subs->count = subs;
        closed_ring_add(r, v);
    }
}

/* Returns whether the ring has exactly the IDs from `first` to `last`, in that order. */
static bool has(struct closed_ring *r, uint64_t first, uint64_t last)
{
    size_t count = 0;
    struct client_view **all = closed_ring_all(r, &count);
    bool same = count == last + 1 - first;
    for (size_t i = 0; i < count; i++) {
        same = same && all[i]->cid == first + i;
        client_view_drop(all[i]);
    }
    free(all);
    return same;
}

static void test_the_ring_keeps_the_newest_connections(void)
{
    static const size_t limits[] = {0, 1, 7, 10000, 10001, 20000, 45000};
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        struct closed_ring *r = closed_ring_new(limits[i]);
        CU_ASSERT_PTR_NOT_NULL_FATAL(r);
        add(r, 1, limits[i], 0);
        CU_ASSERT(has(r, 1, limits[i]));
        add(r, limits[i] + 1, limits[i] + 10, 0);
        CU_ASSERT(has(r, 11, limits[i] + 10));
        closed_ring_free(r);
    }
}

/* The size of that many slots would wrap around. */
static void test_a_huge_limit_needs_no_huge_allocation(void)
{
    struct closed_ring *r = closed_ring_new(SIZE_MAX / sizeof(void *) + 2);
    CU_ASSERT_PTR_NOT_NULL_FATAL(r);
    add(r, 1, 50000, 0);
    CU_ASSERT(has(r, 1, 50000));
    closed_ring_free(r);
}

/* The limit on subscriptions drops views first, so the oldest one is not in the first slot. */
static void test_a_ring_that_has_wrapped_keeps_its_order_when_it_grows(void)
{
    const uint64_t fit = CLOSED_SUBS_TOTAL / CLIENT_VIEW_SUBS;
    struct closed_ring *r = closed_ring_new(100000);
    CU_ASSERT_PTR_NOT_NULL_FATAL(r);
    add(r, 1, fit + 50, CLIENT_VIEW_SUBS);
    CU_ASSERT(has(r, 51, fit + 50));
    add(r, fit + 51, 30000, 0);
    CU_ASSERT(has(r, 51, 30000));
    closed_ring_free(r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_the_ring_keeps_the_newest_connections),
    UNIT_TEST(test_a_huge_limit_needs_no_huge_allocation),
    UNIT_TEST(test_a_ring_that_has_wrapped_keeps_its_order_when_it_grows)};
UNIT_MAIN("closed_ring", tests)
