/* unit.h: the frame of a test file.
 *
 * A file lists its tests and ends with UNIT_MAIN; CUnit runs them. The files of a directory share one
 * program, so all that a file defines is static. A process runs only one file: the one whose name it was
 * started under, through a link that the build makes. A single test is run with its name as argument.
 *
 * With UNIT_SAMPLE in the environment, as the gate sets it under a sanitizer, a file plays only a sample: no
 * UNIT_LONG_TEST, and the smaller number of each unit_amount. UNIT_PART=short leaves out only the long tests,
 * and UNIT_PART=long plays only those.
 *
 * The last line printed is "N passed, N failed[, N skipped]", counted in tests (not assertions), and the exit
 * code is non-zero when one failed or none ran. */
#ifndef TESTS_UNIT_H
#define TESTS_UNIT_H

#include <CUnit/Basic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct unit_test {
    const char *name;
    void (*run)(void);
    bool is_long;
};

#define UNIT_TEST(fn) {#fn, fn, false}
/* For a search for a planted bug, or a test that takes seconds to repeat paths that others take. */
#define UNIT_LONG_TEST(fn) {#fn, fn, true}

static inline bool unit_plays_sample(void)
{
    return getenv("UNIT_SAMPLE") != NULL;
}

/* Returns a number of seeds, or the step of a sweep. */
static inline unsigned unit_amount(unsigned whole, unsigned sample)
{
    return unit_plays_sample() ? sample : whole;
}

static inline bool unit_plays(const struct unit_test *test)
{
    const char *part = unit_plays_sample() ? "short" : getenv("UNIT_PART");
    return part == NULL || strcmp(part, test->is_long ? "long" : "short") == 0;
}

/* Names each test before it runs, so that the last line of a program that hangs or crashes shows where. */
static inline void unit_announce(void)
{
    printf("RUN %s\n", CU_get_current_test()->pName);
    fflush(stdout);
}

static inline unsigned *unit_skipped(void)
{
    static unsigned count;
    return &count;
}

/* Ends the test and counts it as skipped unless `present` holds. `missing` names the absent peer or tool. Use
 * it in the test's own function, before its first assertion can fail. */
#define UNIT_REQUIRE(present, missing)                                      \
    do {                                                                    \
        if (!(present)) {                                                   \
            printf("SKIP %s: %s\n", CU_get_current_test()->pName, missing); \
            ++*unit_skipped();                                              \
            return;                                                         \
        }                                                                   \
    } while (0)

static inline int unit_run(const char *suite, const struct unit_test *tests, size_t count, int argc,
                           char **argv)
{
    if (CU_initialize_registry() != CUE_SUCCESS)
        return 2;
    CU_pSuite s = CU_add_suite_with_setup_and_teardown(suite, NULL, NULL, unit_announce, NULL);
    for (size_t i = 0; i < count; i++) {
        if (argc < 2 ? unit_plays(&tests[i]) : strcmp(argv[1], tests[i].name) == 0)
            CU_add_test(s, tests[i].name, tests[i].run);
    }
    CU_basic_set_mode(CU_BRM_NORMAL);
    CU_basic_run_tests();
    unsigned ran = CU_get_number_of_tests_run();
    unsigned failed = CU_get_number_of_tests_failed();
    CU_cleanup_registry();
    printf("\n%u passed, %u failed", ran - failed - *unit_skipped(), failed);
    if (*unit_skipped() > 0)
        printf(", %u skipped", *unit_skipped());
    putchar('\n');
    return ran == 0 || failed != 0;
}

struct unit_file {
    const char *path;
    int (*run)(int argc, char **argv);
    struct unit_file *next;
};

/* Adds a file to the program, before main runs. */
void unit_register(struct unit_file *file);

/* The head of the function that stands for main, in a file that prepares something before it calls unit_run.
 */
#define UNIT_ENTRY(argc, argv)                                        \
    static int unit_entry(int, char **);                              \
    __attribute__((constructor)) static void unit_register_file(void) \
    {                                                                 \
        static struct unit_file file = {__FILE__, unit_entry, NULL};  \
        unit_register(&file);                                         \
    }                                                                 \
    static int unit_entry(int(argc), char **(argv))

#define UNIT_MAIN(suite, tests)                                                        \
    UNIT_ENTRY(argc, argv)                                                             \
    {                                                                                  \
        return unit_run(suite, tests, sizeof(tests) / sizeof((tests)[0]), argc, argv); \
    }

#endif
