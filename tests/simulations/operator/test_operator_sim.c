/* An operator's changes and mistakes lose no message (operator_sim.h), and the simulation finds planted
 * bugs.
 *
 * SEEDS in the environment: how many are run; SEED: only that one. */
#include "jetstream/directory/changes.h"
#include "jetstream/node/clustered/clustered.h"
#include "simulations/operator/operator_sim.h"
#include "unit.h"

static enum { NO_BUG, ANY_SERVER_STARTS, SET_ASIDE_DELETES, ID_IS_FORGOTTEN, NOTHING_IS_ANNOUNCED } bug;

__typeof__(owner_admits) __real_owner_admits, __wrap_owner_admits;
__typeof__(set_aside) __real_set_aside, __wrap_set_aside;
__typeof__(announcements_have_stream) __real_announcements_have_stream, __wrap_announcements_have_stream;
__typeof__(owner_read_cluster_id) __real_owner_read_cluster_id, __wrap_owner_read_cluster_id;

enum store_rc __wrap_owner_read_cluster_id(const struct store_root *r, slice system_account,
                                           char id[OWNER_CLUSTER_ID_MAX])
{
    return bug == ID_IS_FORGOTTEN ? STORE_NOT_FOUND : __real_owner_read_cluster_id(r, system_account, id);
}

bool __wrap_owner_admits(const struct store_root *r, const struct owner_survey *v,
                         const struct store_owner *server, char err[OWNER_ERROR_MAX])
{
    return bug == ANY_SERVER_STARTS || __real_owner_admits(r, v, server, err);
}

enum store_rc __wrap_set_aside(const struct store_root *r, const struct asset_name *a, const char *reason,
                               int64_t now, char id[SET_ASIDE_ID_MAX])
{
    char path[DISK_PATH_MAX];
    if (bug != SET_ASIDE_DELETES || a->stream.len == 0 || !root_asset_path(r, a, path))
        return __real_set_aside(r, a, reason, now, id);
    id[0] = '\0';
    return root_delete(r, path);
}

bool __wrap_announcements_have_stream(const struct announcements *all, slice account, slice stream,
                                      int64_t now)
{
    return bug != NOTHING_IS_ANNOUNCED && __real_announcements_have_stream(all, account, stream, now);
}

static void nothing_is_lost(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(25, 6), operator_sim), 0);
}

static void planted_bugs_are_found(void)
{
    for (unsigned which = ANY_SERVER_STARTS; which <= NOTHING_IS_ANNOUNCED; which++)
        CU_ASSERT(sim_seeds_find_bug(&bug, which, 60, operator_sim));
}

static const struct unit_test tests[] = {UNIT_TEST(nothing_is_lost), UNIT_LONG_TEST(planted_bugs_are_found)};
UNIT_MAIN("an operator's changes", tests)
