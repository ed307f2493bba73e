#include "base/array.h"
#include "unit.h"

#include <stdint.h>
#include <stdlib.h>

static void growth_doubles_and_keeps_the_items(void)
{
    size_t *items = NULL, cap = 0;
    for (size_t count = 0; count < 100; count++) {
        CU_ASSERT_FATAL(ARRAY_RESERVE(items, cap, count + 1, 4));
        items[count] = count;
    }
    CU_ASSERT_EQUAL(cap, 128);
    CU_ASSERT(ARRAY_RESERVE(items, cap, 1000, 4) && cap == 1000);
    for (size_t i = 0; i < 100; i++)
        CU_ASSERT_EQUAL(items[i], i);
    free(items);
}

static void a_size_that_overflows_changes_nothing(void)
{
    uint64_t *items = NULL;
    size_t cap = 0;
    CU_ASSERT_FATAL(ARRAY_RESERVE(items, cap, 1, 2));
    const uint64_t *before = items;
    CU_ASSERT_FALSE(ARRAY_RESERVE(items, cap, SIZE_MAX / 8 + 2, 2));
    CU_ASSERT(items == before && cap == 2);
    free(items);
}

static const struct unit_test tests[] = {
    UNIT_TEST(growth_doubles_and_keeps_the_items),
    UNIT_TEST(a_size_that_overflows_changes_nothing),
};
UNIT_MAIN("array", tests)
