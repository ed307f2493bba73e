/* generated_page.h: compares the generated part of a manual's page with what a test has made.
 * Single-threaded. */
#ifndef TESTS_GENERATED_PAGE_H
#define TESTS_GENERATED_PAGE_H

#include "unit.h"

/* Fails the test unless `wanted` is all that follows `marker` in the page. With UPDATE in the environment, it
 * rewrites that part instead. */
static inline void generated_page_check(const char *path, const char *marker, const char *wanted)
{
    char *page = NULL;
    size_t room = 0;
    FILE *file = fopen(path, "r");
    CU_ASSERT_FATAL(file != NULL && getdelim(&page, &room, '\0', file) > 0 && fclose(file) == 0);
    const char *generated = strstr(page, marker);
    CU_ASSERT_PTR_NOT_NULL_FATAL(generated);
    generated += strlen(marker);
    if (getenv("UPDATE") != NULL) {
        file = fopen(path, "w");
        CU_ASSERT(file != NULL && fprintf(file, "%.*s%s", (int)(generated - page), page, wanted) > 0 &&
                  fclose(file) == 0);
    } else if (strcmp(generated, wanted) != 0) {
        printf("\n  %s is stale. Run this test with UPDATE=1 in the environment.\n", path);
        CU_FAIL("the page differs from the server's tables");
    }
    free(page);
}

#endif
