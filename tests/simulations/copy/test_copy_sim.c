/* Servers start on copies of their running stores (copy_sim.h), and the simulation finds the faults of a
 * replay that does not compare the journal with the files.
 *
 * In the environment, SEEDS sets the number of seeds, and SEED selects one. */
#include "jetstream/directory/run_marks.h"
#include "simulations/copy/copy_sim.h"
#include "store/journal_fit.h"
#include "unit.h"

enum { SEARCHED_SEEDS = 100 };

static enum bug {
    NO_BUG,
    REPLAYS_OLD_JOURNAL, /* leftovers stay, and the journal is replayed over later files */
    REPLAYS_NEW_JOURNAL, /* the journal is replayed over files that lack its earlier writes */
} bug;

__typeof__(run_marks_find_leftovers) __real_run_marks_find_leftovers, __wrap_run_marks_find_leftovers;
enum store_rc __wrap_run_marks_find_leftovers(const struct store_root *r, const struct run_marks *m,
                                              bool *is_overlaid, struct leftovers *out)
{
    return __real_run_marks_find_leftovers(r, bug == REPLAYS_OLD_JOURNAL ? &(struct run_marks){0} : m,
                                           is_overlaid, out);
}

__typeof__(journal_find_misfits) __real_journal_find_misfits, __wrap_journal_find_misfits;
int __wrap_journal_find_misfits(const struct fit_request *q, bool *counts, struct misfits *out)
{
    *out = (struct misfits){0};
    return bug == NO_BUG ? __real_journal_find_misfits(q, counts, out) : 0;
}

static const char *two_passes(uint64_t n, FILE *log)
{
    return copy_sim(3 * n, log);
}

/* Counts only a message that the replay has destroyed. */
static const char *one_pass(uint64_t n, FILE *log)
{
    const char *failure = copy_sim(3 * n + 1, log);
    return failure != NULL && (bug == NO_BUG || strstr(failure, "intact in the copied files") != NULL)
               ? failure
               : NULL;
}

static void copies_serve_what_they_hold(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(42, 9), copy_sim), 0);
}

static void an_old_journal_over_later_files_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, REPLAYS_OLD_JOURNAL, SEARCHED_SEEDS, two_passes));
}

static void a_new_journal_over_earlier_files_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, REPLAYS_NEW_JOURNAL, SEARCHED_SEEDS, one_pass));
}

static const struct unit_test tests[] = {
    UNIT_TEST(copies_serve_what_they_hold),
    UNIT_LONG_TEST(an_old_journal_over_later_files_is_found),
    UNIT_LONG_TEST(a_new_journal_over_earlier_files_is_found),
};
UNIT_MAIN("copies of running stores", tests)
