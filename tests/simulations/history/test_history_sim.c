/* Seeded histories on simulated servers agree with the reference model, and planted faults make them
 * disagree. The linker puts the __wrap_ functions in the place of the server's own (--wrap in
 * CMakeLists.txt). */
#include "jetstream/consumer/consumer.h"
#include "jetstream/consumer/purge_list.h"
#include "sim/sim_seeds.h"
#include "simulations/history/history.h"
#include "unit.h"

enum { SEEDS_TO_FIND = 400 }; /* each fault is found in far fewer */

static enum fault {
    NO_FAULT,
    PURGE_AS_REQUESTED, /* consumers hear that all matches are gone, whatever a purge has kept */
    REMOVAL_UNREPORTED,
    LIST_BOUND_NOT_STORED, /* of a last_per_subject consumer */
} fault;

void __real_consumer_purged_listed(struct consumer *c, slice filter, uint64_t first, uint64_t last,
                                   const struct purge_list *list, int64_t now);
void __wrap_consumer_purged_listed(struct consumer *c, slice filter, uint64_t first, uint64_t last,
                                   const struct purge_list *list, int64_t now);
void __wrap_consumer_purged_listed(struct consumer *c, slice filter, uint64_t first, uint64_t last,
                                   const struct purge_list *list, int64_t now)
{
    /* One message too many is the smallest form of the fault. */
    __real_consumer_purged_listed(c, filter, first, last + (fault == PURGE_AS_REQUESTED), list, now);
}

void __real_consumer_removed(struct consumer *c, uint64_t seq, int64_t now);
void __wrap_consumer_removed(struct consumer *c, uint64_t seq, int64_t now);
void __wrap_consumer_removed(struct consumer *c, uint64_t seq, int64_t now)
{
    if (fault != REMOVAL_UNREPORTED)
        __real_consumer_removed(c, seq, now);
}

enum store_rc __real_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap);
enum store_rc __wrap_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap);
enum store_rc __wrap_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap)
{
    enum store_rc rc = __real_consumer_state_decode(s, bytes, text, cap);
    if (fault == LIST_BOUND_NOT_STORED)
        s->lasts_through = 0;
    return rc;
}

static const char *play(uint64_t seed, FILE *log)
{
    return history_run(history_sim_target(seed), seed, log);
}

static const char *play_on_one_server(uint64_t seed, FILE *log)
{
    return history_sim_target(seed)->replicas == 1 ? play(seed, log) : NULL;
}

static void histories_agree_with_the_model(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(160, 32), play), 0);
}

/* Returns the first seed that fails with the fault and passes without it. */
static uint64_t find(enum fault which)
{
    fault = which;
    uint64_t seed = sim_seeds_find(SEEDS_TO_FIND, play_on_one_server);
    fault = NO_FAULT;
    CU_ASSERT_FATAL(seed != 0 && play(seed, NULL) == NULL);
    return seed;
}

static void the_purge_fault_is_found_and_shrunk(void)
{
    uint64_t seed = find(PURGE_AS_REQUESTED);
    fault = PURGE_AS_REQUESTED;
    CU_ASSERT(history_shrink(history_sim_target(seed), seed, stdout) <= 10);
    fault = NO_FAULT;
}

static void an_unreported_removal_is_found(void)
{
    (void)find(REMOVAL_UNREPORTED);
}

static void state_that_a_restart_loses_is_found(void)
{
    (void)find(LIST_BOUND_NOT_STORED);
}

static const struct unit_test tests[] = {
    UNIT_TEST(histories_agree_with_the_model),
    UNIT_LONG_TEST(the_purge_fault_is_found_and_shrunk),
    UNIT_LONG_TEST(an_unreported_removal_is_found),
    UNIT_LONG_TEST(state_that_a_restart_loses_is_found),
};
UNIT_MAIN("histories against the reference model", tests)
