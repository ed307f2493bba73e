/* The game of a replicated stream has teeth: with a mistake in the group it is lost. The linker puts the
 * functions below in the place of those that it calls (--wrap in CMakeLists.txt). */
#include "jetstream/group_log/consumer_group.h"
#include "jetstream/group_log/stream_group.h"
#include "sim/sim_seeds.h"
#include "simulations/group/group_sim.h"
#include "store/file_store.h"
#include "unit.h"

enum { SEEDS = 300 }; /* each is found in far fewer */

static enum {
    NO_BUG,
    NOT_SYNCED,       /* a snapshot takes the place of a log whose messages are nowhere else */
    DELETES_IGNORED,  /* what others have removed meanwhile stays */
    FAILED_FORGOTTEN, /* a snapshot does not say how many messages were refused */
    TOLD_EARLY,       /* a message goes out before others know of its delivery */
    NOT_LOOKED_AT,    /* a new leader removes nothing that consumers were done with before */
    NOT_MEASURED,     /* A leader proposes an entry that other replicas cannot read. */
} bug;

static struct store_ops hasty; /* one set for all streams */

static enum store_rc no_sync(struct store *s)
{
    (void)s;
    return STORE_OK;
}

enum store_rc __real_file_store_open(const struct file_store_options *o, struct store **out);
enum store_rc __wrap_file_store_open(const struct file_store_options *o, struct store **out);
enum store_rc __wrap_file_store_open(const struct file_store_options *o, struct store **out)
{
    struct file_store_options changed = *o;
    if (bug == NOT_SYNCED)
        changed.sync = STORE_SYNC_INTERVAL;
    enum store_rc rc = __real_file_store_open(&changed, out);
    if (rc == STORE_OK && bug == NOT_SYNCED) {
        hasty = *(*out)->ops;
        hasty.sync = no_sync;
        (*out)->ops = &hasty;
    }
    return rc;
}

enum store_rc __real_stream_trim(struct stream *s, uint64_t first, slice blocks);
enum store_rc __wrap_stream_trim(struct stream *s, uint64_t first, slice blocks);
enum store_rc __wrap_stream_trim(struct stream *s, uint64_t first, slice blocks)
{
    return bug == DELETES_IGNORED ? STORE_OK : __real_stream_trim(s, first, blocks);
}

enum entry_rc __real_entry_read_state(slice snapshot, struct entry_scratch *room, struct stream_state_head *h,
                                      slice *blocks);
enum entry_rc __wrap_entry_read_state(slice snapshot, struct entry_scratch *room, struct stream_state_head *h,
                                      slice *blocks);
enum entry_rc __wrap_entry_read_state(slice snapshot, struct entry_scratch *room, struct stream_state_head *h,
                                      slice *blocks)
{
    enum entry_rc rc = __real_entry_read_state(snapshot, room, h, blocks);
    if (bug == FAILED_FORGOTTEN)
        h->failed = 0;
    return rc;
}

struct consumer_group *__real_consumer_group_new(const struct consumer_group_options *o);
struct consumer_group *__wrap_consumer_group_new(const struct consumer_group_options *o);
struct consumer_group *__wrap_consumer_group_new(const struct consumer_group_options *o)
{
    struct consumer_group_options changed = *o;
    changed.at_once |= bug == TOLD_EARLY;
    return __real_consumer_group_new(&changed);
}

void __real_stream_check_interest(struct stream *s);
void __wrap_stream_check_interest(struct stream *s);
void __wrap_stream_check_interest(struct stream *s)
{
    if (bug != NOT_LOOKED_AT)
        __real_stream_check_interest(s);
}

__typeof__(entry_fits) __real_entry_fits, __wrap_entry_fits;
bool __wrap_entry_fits(slice bytes, char why[ENTRY_WHY_MAX])
{
    return bug == NOT_MEASURED || __real_entry_fits(bytes, why);
}

static void test_not_measured(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, NOT_MEASURED, SEEDS, group_sim_run));
}

static void test_not_synced(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, NOT_SYNCED, SEEDS, group_sim_run));
}

static void test_deletes_ignored(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, DELETES_IGNORED, SEEDS, group_sim_run));
}

static void test_failed_forgotten(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, FAILED_FORGOTTEN, SEEDS, group_sim_run));
}

static void test_told_early(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, TOLD_EARLY, SEEDS, group_sim_run));
}

static void test_not_looked_at(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, NOT_LOOKED_AT, SEEDS, group_sim_run));
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_not_synced), UNIT_TEST(test_deletes_ignored), UNIT_TEST(test_failed_forgotten),
    UNIT_TEST(test_told_early), UNIT_TEST(test_not_looked_at),   UNIT_TEST(test_not_measured),
};
UNIT_MAIN("mistakes that the game of a replicated stream finds", tests)
