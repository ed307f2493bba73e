/* The heap of base/: agreement with a search of all items, and the comparisons that it needs. */
#include "base/heap.h"
#include "unit.h"

enum { ITEMS = 20000, ABSENT = ITEMS };

static struct job {
    int key;
    size_t index;
} all[ITEMS];

static size_t comparisons;

static bool job_before(struct job *const *a, struct job *const *b)
{
    comparisons++;
    return (*a)->key < (*b)->key;
}

static void job_placed(struct job *const *job, size_t index)
{
    (*job)->index = index;
}

HEAP_STRUCT(jobs, struct job *);
HEAP_FUNCTIONS(jobs, job_before, job_placed)

static void agrees_with_a_search(void)
{
    enum { FEW = 100 };
    struct jobs h = {0};
    srand(1); /* NOLINT(bugprone-random-generator-seed): a test is repeatable. */
    for (size_t i = 0; i < FEW; i++)
        all[i].index = ABSENT;
    for (int step = 0; step < 20000; step++) {
        struct job *job = &all[rand() % FEW], *least = NULL;
        job->key = rand() % 50;
        if (job->index == ABSENT) {
            CU_ASSERT_FATAL(jobs_push(&h, job));
        } else if (rand() % 2 == 0) {
            jobs_fix(&h, job->index);
        } else {
            jobs_remove(&h, job->index);
            job->index = ABSENT;
        }
        for (size_t i = 0; i < FEW; i++) {
            if (all[i].index != ABSENT && (least == NULL || all[i].key < least->key))
                least = &all[i];
        }
        CU_ASSERT_FATAL(job->index == ABSENT || h.items[job->index] == job);
        CU_ASSERT_FATAL(least == NULL ? jobs_first(&h) == NULL : (*jobs_first(&h))->key == least->key);
    }
    jobs_free(&h);
}

static void ordering_is_linear_and_memory_returns(void)
{
    struct jobs h = {0};
    int last = -1;
    srand(2); /* NOLINT(bugprone-random-generator-seed): a test is repeatable. */
    for (size_t i = 0; i < ITEMS; i++) {
        all[i].key = rand();
        CU_ASSERT_FATAL(jobs_append(&h, &all[i]));
    }
    comparisons = 0;
    jobs_order(&h);
    CU_ASSERT(comparisons <= 2 * ITEMS);
    for (; h.count > 0; jobs_pop(&h), jobs_shrink(&h)) {
        CU_ASSERT_FATAL(h.items[0]->key >= last && h.items[0]->index == 0);
        last = h.items[0]->key;
    }
    CU_ASSERT(comparisons <= 2 * 16 * ITEMS);
    CU_ASSERT_EQUAL(h.cap, HEAP_ROOM_MIN);
    jobs_free(&h);
}

static const struct unit_test tests[] = {
    UNIT_TEST(agrees_with_a_search),
    UNIT_TEST(ordering_is_linear_and_memory_returns),
};
UNIT_MAIN("heap", tests)
