/* A stream keeps its messages while it is scaled and moved beside crashes (resize_sim.h), and the
 * simulation finds planted bugs. The linker puts the __wrap_ functions in the place of the server's own
 * (--wrap in CMakeLists.txt).
 *
 * In the environment, SEEDS sets the number of seeds, and SEED selects one. */
#include "jetstream/assignments/converge.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "simulations/resize/resize_sim.h"
#include "store/consumer/consumer_state.h"
#include "unit.h"

enum { SEARCHED_SEEDS = 60 };

static enum bug {
    NO_BUG,
    LEADER_STAYS,   /* a leader that must leave its group does not hand over */
    ACKS_FORGOTTEN, /* a consumer's state is empty when it is read from a file or a snapshot */
    OLD_ASSIGNMENT, /* after a power cut, a stream runs alone although it has founded a Raft group */
} bug;

bool __real_js_stored_has_unassigned_raft_log(const struct js_clustered *c);
bool __wrap_js_stored_has_unassigned_raft_log(const struct js_clustered *c);
bool __wrap_js_stored_has_unassigned_raft_log(const struct js_clustered *c)
{
    return bug != OLD_ASSIGNMENT && __real_js_stored_has_unassigned_raft_log(c);
}

void __real_converge_next(const struct converge_input *in, struct converge_step *step);
void __wrap_converge_next(const struct converge_input *in, struct converge_step *step);
void __wrap_converge_next(const struct converge_input *in, struct converge_step *step)
{
    __real_converge_next(in, step);
    if (bug == LEADER_STAYS && step->act == CONVERGE_STEP_DOWN)
        step->act = CONVERGE_WAIT;
}

enum store_rc __real_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap);
enum store_rc __wrap_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap);
enum store_rc __wrap_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap)
{
    return bug == ACKS_FORGOTTEN ? STORE_OK : __real_consumer_state_decode(s, bytes, text, cap);
}

static void nothing_is_lost_and_every_change_ends(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(25, 6), resize_sim), 0);
}

static void a_move_that_never_ends_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, LEADER_STAYS, SEARCHED_SEEDS, resize_sim));
}

static void forgotten_acks_are_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, ACKS_FORGOTTEN, SEARCHED_SEEDS, resize_sim));
}

/* Only about one seed in 150 of the full simulation finds this bug, and one in ten of the short run. */
static void a_stream_that_runs_past_its_log_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, OLD_ASSIGNMENT, SEARCHED_SEEDS, resize_sim_founding));
}

static const struct unit_test tests[] = {
    UNIT_TEST(nothing_is_lost_and_every_change_ends),
    UNIT_LONG_TEST(a_move_that_never_ends_is_found),
    UNIT_LONG_TEST(forgotten_acks_are_found),
    UNIT_LONG_TEST(a_stream_that_runs_past_its_log_is_found),
};
UNIT_MAIN("scaling and moving beside crashes", tests)
