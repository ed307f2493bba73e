/* A directory that cannot be changed stops only its stream and loses nothing (frozen_sim.h), and the
 * simulation finds planted bugs.
 *
 * SEEDS in the environment: how many are run; SEED: only that one. */
#include "simulations/frozen/frozen_sim.h"
#include "store/storage_private.h"
#include "unit.h"

static enum { NO_BUG, NOTHING_IS_HELD, EDITS_ARE_DROPPED } bug;

__typeof__(storage_hold) __real_storage_hold, __wrap_storage_hold;
__typeof__(storage_keep_held_edits) __real_storage_keep_held_edits, __wrap_storage_keep_held_edits;

int __wrap_storage_hold(struct storage *st, const bool *counts, slice path, int rc)
{
    return bug == NOTHING_IS_HELD ? rc : __real_storage_hold(st, counts, path, rc);
}

int __wrap_storage_keep_held_edits(struct storage *st, const bool *counts, bool has_skipped, slice before)
{
    return bug == EDITS_ARE_DROPPED ? 0 : __real_storage_keep_held_edits(st, counts, has_skipped, before);
}

static void nothing_is_lost(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(40, 6), frozen_sim), 0);
}

static void planted_bugs_are_found(void)
{
    for (unsigned which = NOTHING_IS_HELD; which <= EDITS_ARE_DROPPED; which++)
        CU_ASSERT(sim_seeds_find_bug(&bug, which, 60, frozen_sim));
}

static const struct unit_test tests[] = {UNIT_TEST(nothing_is_lost), UNIT_LONG_TEST(planted_bugs_are_found)};
UNIT_MAIN("a directory that cannot be changed", tests)
