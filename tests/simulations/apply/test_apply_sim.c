/* Replicas stay equal while everything about their streams changes (apply_sim.h), and the game notices
 * when they do not. The linker puts the functions below in the place of the real ones (CMakeLists.txt).
 *
 * SEEDS in the environment: how many are played; SEED: only that one. */
#include "jetstream/stream/history.h"
#include "jetstream/stream/policy.h"
#include "jetstream/stream/stream_private.h"
#include "sim/sim_seeds.h"
#include "simulations/apply/apply_sim.h"
#include "unit.h"

enum { SEARCHED_SEEDS = 60 }; /* each bug is found in far fewer */

static enum bug {
    NO_BUG,
    REPLAY_DECIDES_AGAIN, /* a restart truncates the store and applies the log under today's configuration */
    EACH_CHECKS_THE_ID,   /* each replica checks the expected id, which it finds in its last message */
    LIMITS_FROM_CONFIG,   /* a replica enforces its own configuration, by its own clock */
    POSITIONS_FORGOTTEN,  /* a snapshot's source positions are not used */
} bug;

static unsigned compared, sourced, wipes;

enum stream_applied __real_stream_replay(struct stream *s, const struct stream_entry *e, uint64_t seq,
                                         bool finish);
enum stream_applied __wrap_stream_replay(struct stream *s, const struct stream_entry *e, uint64_t seq,
                                         bool finish);
enum stream_applied __wrap_stream_replay(struct stream *s, const struct stream_entry *e, uint64_t seq,
                                         bool finish)
{
    if (bug != REPLAY_DECIDES_AGAIN)
        return __real_stream_replay(s, e, seq, finish);
    (void)stream_set_policy(s, NULL);
    return STREAM_DUPLICATE; /* which truncates */
}

enum verdict __real_rule_expected_last_id(struct incoming *d);
enum verdict __wrap_rule_expected_last_id(struct incoming *d);
enum verdict __wrap_rule_expected_last_id(struct incoming *d)
{
    if (bug != EACH_CHECKS_THE_ID || !d->admitted)
        return __real_rule_expected_last_id(d);
    slice want = header_value(&d->headers, HEADER_EXPECTED_LAST_ID);
    return want.len == 0 || slice_eq(want, codec_out_slice(&d->s->last_id))
               ? VERDICT_PASS
               : refuse(d, JS_ERR_STREAM_WRONG_LAST_MSG_ID);
}

bool __real_stream_history_read(struct stream *s, slice bytes, uint64_t last);
bool __wrap_stream_history_read(struct stream *s, slice bytes, uint64_t last);
bool __wrap_stream_history_read(struct stream *s, slice bytes, uint64_t last)
{
    bool ok = __real_stream_history_read(s, bytes, last);
    if (bug == EACH_CHECKS_THE_ID)
        recover_last_id(s, last);
    return ok;
}

enum store_rc __real_stream_set_policy(struct stream *s, const struct stream_policy *p);
enum store_rc __wrap_stream_set_policy(struct stream *s, const struct stream_policy *p);
enum store_rc __wrap_stream_set_policy(struct stream *s, const struct stream_policy *p)
{
    return __real_stream_set_policy(s, bug == LIMITS_FROM_CONFIG ? NULL : p);
}

bool __real_stream_restore_position(struct stream *s, slice name, uint64_t seq, slice identity,
                                    uint64_t as_of);
bool __wrap_stream_restore_position(struct stream *s, slice name, uint64_t seq, slice identity,
                                    uint64_t as_of);
bool __wrap_stream_restore_position(struct stream *s, slice name, uint64_t seq, slice identity,
                                    uint64_t as_of)
{
    return bug == POSITIONS_FORGOTTEN || __real_stream_restore_position(s, name, seq, identity, as_of);
}

static bool is_position(void *ctx, const struct fact *f)
{
    (void)ctx;
    return f->kind == FACT_POSITION;
}

enum store_rc __real_stream_facts_read(struct stream *s, slice bytes, uint64_t last);
enum store_rc __wrap_stream_facts_read(struct stream *s, slice bytes, uint64_t last);
enum store_rc __wrap_stream_facts_read(struct stream *s, slice bytes, uint64_t last)
{
    enum store_rc rc = __real_stream_facts_read(s, bytes, last);
    if (bug == POSITIONS_FORGOTTEN) {
        facts_settle(&s->facts, UINT64_MAX);
        facts_prune(&s->facts, is_position, NULL);
    }
    return rc;
}

static const char *play(uint64_t seed, FILE *log)
{
    static struct apply_result r;
    apply_sim(seed, &r, log);
    compared += r.compared;
    sourced += r.sourced;
    wipes += r.wipes;
    return r.failed ? r.violation : NULL;
}

static void test_seeds(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(25, 6), play), 0);
    printf("%u digests compared, %u messages sourced, %u disks wiped\n", compared, sourced, wipes);
    CU_ASSERT(compared > 0 && sourced > 0 && wipes > 0);
}

static void test_replay_decides_again(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, REPLAY_DECIDES_AGAIN, SEARCHED_SEEDS, play));
}

static void test_each_checks_the_id(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, EACH_CHECKS_THE_ID, SEARCHED_SEEDS, play));
}

static void test_limits_from_config(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, LIMITS_FROM_CONFIG, SEARCHED_SEEDS, play));
}

static void test_positions_forgotten(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, POSITIONS_FORGOTTEN, SEARCHED_SEEDS, play));
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_seeds),
    UNIT_LONG_TEST(test_replay_decides_again),
    UNIT_LONG_TEST(test_each_checks_the_id),
    UNIT_LONG_TEST(test_limits_from_config),
    UNIT_LONG_TEST(test_positions_forgotten),
};
UNIT_MAIN("replicas of streams that keep changing, simulated", tests)
