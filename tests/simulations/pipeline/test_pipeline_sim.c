/* Pipelines agree with their model, and the model finds each planted fault. The linker puts the __wrap_
 * functions in the place of the server's own (--wrap in CMakeLists.txt). */
#include "jetstream/source/source_private.h"
#include "jetstream/stream/stream_private.h"
#include "sim/sim_seeds.h"
#include "simulations/pipeline/pipeline_sim.h"
#include "unit.h"

enum { SEEDS_TO_FIND = 400 }; /* each fault is found in far fewer */

static enum fault {
    NO_FAULT,
    POSITION_TRUSTED,  /* a copy goes on at its old sequence, whatever the origin has there */
    IDENTITY_TRUSTED,  /* a restored origin counts as another stream */
    SEAL_IGNORED,      /* a sealed mirror goes on copying */
    STALE_ANSWERS,     /* a mirror answers for its origin whatever its state */
    SKIPS_FORGOTTEN,   /* a work queue takes the jobs that its consumer has passed for acknowledged */
    POSITIONS_UNSAVED, /* a source saves its position only in checkpoints */
    FAULTS
} fault;

void __real_verify_begin(struct upstream *in, int64_t now);
void __wrap_verify_begin(struct upstream *in, int64_t now);
void __wrap_verify_begin(struct upstream *in, int64_t now)
{
    if (fault == POSITION_TRUSTED)
        in->identity.len = 0;
    if (fault == POSITION_TRUSTED || fault == IDENTITY_TRUSTED) {
        in->last.seq = in->seq;
        in->last.latest = STORE_TIME_NONE;
    }
    __real_verify_begin(in, now);
}

bool __real_sourcing_update(struct sourcing *s, int64_t now);
bool __wrap_sourcing_update(struct sourcing *s, int64_t now);
bool __wrap_sourcing_update(struct sourcing *s, int64_t now)
{
    return fault == SEAL_IGNORED || __real_sourcing_update(s, now);
}

enum verdict __real_admit_mirrored(struct incoming *d);
enum verdict __wrap_admit_mirrored(struct incoming *d);
enum verdict __wrap_admit_mirrored(struct incoming *d)
{
    return fault == SEAL_IGNORED ? VERDICT_PASS : __real_admit_mirrored(d);
}

enum mirror_service __real_sourcing_mirror_service(const struct sourcing *s);
enum mirror_service __wrap_sourcing_mirror_service(const struct sourcing *s);
enum mirror_service __wrap_sourcing_mirror_service(const struct sourcing *s)
{
    return fault == STALE_ANSWERS ? MIRROR_SERVES_CURRENT : __real_sourcing_mirror_service(s);
}

struct consumer_policy __real_consumer_policy_of(const struct consumer_config *c,
                                                 const struct stream_config *s);
struct consumer_policy __wrap_consumer_policy_of(const struct consumer_config *c,
                                                 const struct stream_config *s);
struct consumer_policy __wrap_consumer_policy_of(const struct consumer_config *c,
                                                 const struct stream_config *s)
{
    struct consumer_policy policy = __real_consumer_policy_of(c, s);
    policy.work_queue &= fault != SKIPS_FORGOTTEN;
    return policy;
}

static unsigned filters_trusted; /* a replica takes its own filters for those that the consumer has used */

uint64_t __real_consumer_config_filter_digest(const struct consumer_config *c);
uint64_t __wrap_consumer_config_filter_digest(const struct consumer_config *c);
uint64_t __wrap_consumer_config_filter_digest(const struct consumer_config *c)
{
    return filters_trusted ? 1 : __real_consumer_config_filter_digest(c);
}

bool __real_history_log_fact(struct stream *s, const struct fact *f);
bool __wrap_history_log_fact(struct stream *s, const struct fact *f);
bool __wrap_history_log_fact(struct stream *s, const struct fact *f)
{
    return fault == POSITIONS_UNSAVED || __real_history_log_fact(s, f);
}

static void pipelines_agree_with_the_model(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(16, 4), pipeline_sim), 0);
}

static const char *play_on_one_server(uint64_t seed, FILE *log)
{
    return pipeline_sim(2 * seed - 1, log);
}

static void the_model_finds_planted_faults(void)
{
    for (enum fault which = NO_FAULT + 1; which < FAULTS; which++) {
        CU_ASSERT(sim_seeds_find_bug(&fault, which, SEEDS_TO_FIND, play_on_one_server));
    }
}

/* The filters reach a server through the meta group, and the consumer's position through its own group. */
static void a_leader_with_an_old_filter_keeps_passed_jobs(void)
{
    /* The script needs a seed with which s1 leads the meta group. The bug's seed must pass without it. */
    CU_ASSERT(sim_seeds_find_bug(&filters_trusted, 1, 20, pipeline_sim_old_filter));
}

/* With these seeds, a message reaches the interest stream F before its consumer is open again. */
static void a_source_waits_for_consumers_at_a_start(void)
{
    CU_ASSERT_PTR_NULL(pipeline_sim(710532, NULL));
    CU_ASSERT_PTR_NULL(pipeline_sim(713272, NULL));
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_source_waits_for_consumers_at_a_start),
    UNIT_TEST(a_leader_with_an_old_filter_keeps_passed_jobs),
    UNIT_TEST(pipelines_agree_with_the_model),
    UNIT_LONG_TEST(the_model_finds_planted_faults),
};
UNIT_MAIN("pipelines, simulated", tests)
