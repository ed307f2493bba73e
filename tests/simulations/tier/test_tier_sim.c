/* Tiered storage survives its simulation, and the simulation finds planted bugs. The linker puts the __wrap_
 * functions in the place of the server's own (--wrap in CMakeLists.txt). */
#include "jetstream/stream/tiering.h"
#include "sim/sim_seeds.h"
#include "tier/tier_private.h"
#include "tier_sim.h"
#include "unit.h"

enum { SEEDS = 12, SEEDS_TO_FIND = 80 };

static enum bug {
    NO_BUG,
    UNVERIFIED_UPLOAD, /* the bucket keeps other bytes than the server thinks */
    DAMAGE_ACCEPTED,   /* a download's checksum is not checked */
    UNAVAILABLE_IS_GONE,
    REMOVAL_NOT_SAVED, /* a removal is confirmed, but not written to tier.db */
    UNCONFIRMED,       /* removals during an upload do not reach the segment */
    DELETE_FORGOTTEN,  /* some objects are never deleted */
    NO_MANIFEST,       /* a Raft snapshot lacks the manifest */
    NOT_ENCRYPTED,     /* checkpoints are written without the key */
    ALWAYS_CLAIMED,    /* a stream takes its claim for granted */
    BUGS
} bug;
static unsigned sought; /* the bug of the search, also while it is taken out */

#define WRAP(type, name, ...)        \
    type __real_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__)

WRAP(bool, segment_finish, struct segment_builder *b, struct byte_buf *object, struct byte_buf *description)
{
    bool ok = __real_segment_finish(b, object, description);
    object->ptr[0] ^= bug == UNVERIFIED_UPLOAD;
    return ok;
}

WRAP(void, tier_frame_write, const struct store_keys *keys, struct env *env, slice plain,
     struct byte_buf *out)
{
    __real_tier_frame_write(bug == NOT_ENCRYPTED ? &(struct store_keys){0} : keys, env, plain, out);
}

WRAP(bool, segment_part_is_intact, struct segment_part part, slice bytes)
{
    return (bug == DAMAGE_ACCEPTED && part.plain_len > 0) || __real_segment_part_is_intact(part, bytes);
}

WRAP(enum store_rc, tier_want_index, struct tier *t, struct tier_segment *s)
{
    enum store_rc rc = __real_tier_want_index(t, s);
    return bug == UNAVAILABLE_IS_GONE && rc == STORE_AGAIN && t->troubles[TIER_READING].backoff.failures > 0
               ? STORE_EOF
               : rc;
}

WRAP(void, tier_save_record, struct tier *t, slice record, enum save_urgency urgency)
{
    if (bug != REMOVAL_NOT_SAVED || urgency != SAVE_REMOVAL)
        __real_tier_save_record(t, record, urgency);
}

WRAP(uint64_t, tier_local_gaps, struct tier *t, struct store_range range, store_range_fn fn, void *ctx)
{
    return __real_tier_local_gaps(t, range, bug == UNCONFIRMED ? NULL : fn, ctx);
}

WRAP(bool, service_remove, struct tier_service *s, const char *key, struct bucket_error *e)
{
    return (bug == DELETE_FORGOTTEN && strstr(key, "0.seg") != NULL) || __real_service_remove(s, key, e);
}

WRAP(void, stream_tier_encode, const struct stream *s, struct byte_buf *out)
{
    if (sought != NO_MANIFEST)
        __real_stream_tier_encode(s, out);
}

/* A replica without a manifest would otherwise reset itself again and again, which takes minutes to play. */
WRAP(enum store_rc, stream_tier_apply, struct stream *s, slice record)
{
    enum store_rc rc = __real_stream_tier_apply(s, record);
    return bug == NO_MANIFEST && rc == STORE_BAD_STATE ? STORE_OK : rc;
}

WRAP(enum claim_verdict, claim_prove, struct tier_service *s, struct tier_claim *c, struct bucket_error *e)
{
    enum claim_verdict v = __real_claim_prove(s, c, e);
    return bug == ALWAYS_CLAIMED && v > CLAIM_HOLDS ? CLAIM_HOLDS : v;
}

static void the_invariants_hold(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(SEEDS, tier_sim), 0);
}

/* Odd seeds have one server, which is cheaper, and enough for all bugs but one. */
static const char *play_suitable(uint64_t seed, FILE *log)
{
    return tier_sim(2 * seed - (bug != NO_MANIFEST), log);
}

static void planted_bugs_are_found(void)
{
    for (sought = NO_BUG + 1; sought < BUGS; sought++)
        CU_ASSERT(sim_seeds_find_bug(&bug, sought, SEEDS_TO_FIND, play_suitable));
}

static const struct unit_test tests[] = {UNIT_TEST(the_invariants_hold),
                                         UNIT_LONG_TEST(planted_bugs_are_found)};
UNIT_MAIN("tiered storage, simulated", tests)
