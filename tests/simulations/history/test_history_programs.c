/* Generated programs and saved scripts pass, and each exempt defect still exists. */
#include "sim/json_edit.h"
#include "sim/sim_seeds.h"
#include "simulations/history/program/program.h"
#include "unit.h"

#include <glob.h>

#define SCRIPTS "tests/simulations/history/scripts/"

enum { ALLOCATIONS = 96, ATTEMPTS_TO_SHOW = 400 };

static struct program_result totals;

static const char *play_seed(uint64_t seed, bool clustered)
{
    static struct program_result result;
    char *program = program_generate(seed, clustered);
    result = program_play(program, true, NULL);
    program_add(&totals, &result, seed);
    free(program);
    return result.failure[0] != '\0' ? result.failure : NULL;
}

static const char *play_single(uint64_t seed, FILE *log)
{
    (void)log;
    return play_seed(seed, false);
}

static const char *play_cluster(uint64_t seed, FILE *log)
{
    (void)log;
    return play_seed(seed, true);
}

static void programs_pass_and_are_compared(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(160, 24), play_single), 0);
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(40, 6), play_cluster), 0);
    program_print_totals(&totals, stdout);
    CU_ASSERT(program_compared_enough(&totals));
}

static void too_few_compared_steps_fail(void)
{
    CU_ASSERT(program_compared_enough(&(struct program_result){.steps = 2000, .compared = 1900}));
    CU_ASSERT_FALSE(program_compared_enough(&(struct program_result){.steps = 2000, .compared = 1899}));
}

/* ---- scripts ---- */

/* Returns the script with another value for the last member of that name, unless the value is 0. */
static const char *with_number(const char *script, const char *member, unsigned value)
{
    const char *at = NULL;
    for (const char *next = script; (next = strstr(next, member)) != NULL;)
        at = next += strlen(member);
    if (at == NULL || value == 0)
        return script;
    return text_of("%.*s%u%s", (int)(at - script), script, value, at + strspn(at, "0123456789"));
}

/* Plays a script, with its own seed and dice where these are 0. */
static struct program_result play_script(const char *path, unsigned seed, unsigned dice, bool exemptions)
{
    size_t size;
    char *script = json_read_file(path, &size);
    if (script == NULL)
        return (struct program_result){.failure = "the script is missing"};
    struct program_result r = program_play(
        with_number(with_number(script, "\"seed\":", seed), "\"dice\":", dice), exemptions, NULL);
    free(script);
    return r;
}

static void expect_pass(const char *path, unsigned seed, unsigned dice)
{
    const struct program_result r = play_script(path, seed, dice, false);
    if (r.failure[0] != '\0')
        printf("%s, seed %u, dice %u: %s\n", path, seed, dice, r.failure);
    CU_ASSERT(r.failure[0] == '\0' && r.steps > 0);
}

/* Any change of the server moves the allocation that an event hits, so a script about memory fails each in
 * turn. */
static void saved_scripts_pass(void)
{
    glob_t files;
    CU_ASSERT_FATAL(glob(SCRIPTS "*.txt", 0, NULL, &files) == 0);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        for (unsigned seed = 0; seed < unit_amount(3, 1); seed++)
            expect_pass(files.gl_pathv[i], seed, 0);
        for (unsigned n = 1; n <= ALLOCATIONS && strstr(files.gl_pathv[i], "without-memory") != NULL;
             n += unit_amount(1, 12))
            expect_pass(files.gl_pathv[i], 0, 4 * n);
    }
    globfree(&files);
}

/* Returns whether a defect's script shows it. Any change of the server moves the write or allocation that an
 * event hits, so later attempts also give the last event other dice. */
static bool shows_defect(const char *name)
{
    bool shown = false;
    for (unsigned n = 0; n < ATTEMPTS_TO_SHOW && !shown; n++) {
        const struct program_result r =
            play_script(text_of(SCRIPTS "defects/%s.txt", name), n, n < 20 ? 0 : 4 * n, true);
        shown = program_tally_of(&r.excuses, name) > 0;
    }
    return shown;
}

static void each_exempt_defect_still_exists(void)
{
    const char *name;
    bool defect;
    for (unsigned n = 0; (name = program_exemption(n, &defect)) != NULL; n++) {
        bool shown = !defect || shows_defect(name);
        if (!shown)
            printf("defects/%s.txt does not show its defect. If that is fixed, delete the exemption and move "
                   "the script up.\n",
                   name);
        CU_ASSERT(shown);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(saved_scripts_pass),
    UNIT_TEST(programs_pass_and_are_compared),
    UNIT_TEST(too_few_compared_steps_fail),
    UNIT_LONG_TEST(each_exempt_defect_still_exists),
};
UNIT_MAIN("generated programs", tests)
