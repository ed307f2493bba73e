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

static void a_joined_text_goes_on_growing(void)
{
    SCOPED_OUT out = MUST_JOIN(SLICE_LIT("$JS."), SLICE_EMPTY, SLICE_LIT("API"));
    CU_ASSERT(slice_eq_str(codec_out_slice(&out), "$JS.API"));
    for (size_t i = 0; i < 1000; i++)
        codec_out_put(&out, SLICE_LIT(".x"));
    CU_ASSERT(codec_out_ok(&out) && out.len == 2007);
    CU_ASSERT(slice_starts(codec_out_slice(&out), SLICE_LIT("$JS.API.x.x")));
}

static const struct unit_test tests[] = {
    UNIT_TEST(growth_doubles_and_keeps_the_items),
    UNIT_TEST(a_size_that_overflows_changes_nothing),
    UNIT_TEST(a_joined_text_goes_on_growing),
};
UNIT_MAIN("array", tests)
