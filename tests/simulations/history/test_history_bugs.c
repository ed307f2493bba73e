/* The generated programs find planted faults of durability and of duplicate detection. The linker puts the
 * __wrap_ functions in the place of the server's own. */
#include "jetstream/stream/msg_ids.h"
#include "sim/sim_seeds.h"
#include "simulations/history/program/program.h"
#include "store/file_store.h"
#include "unit.h"

enum { SEEDS = 1500 }; /* each is found in far fewer */

static enum {
    NO_BUG,
    TOLD_AT_ONCE,         /* the store calls safe what is on its way to the disk */
    FAILURES_HIDDEN,      /* nobody tells the stream that a write has failed */
    IDS_OF_THE_LOST_KEPT, /* ... and it remembers the ids of what is gone */
    IDS_FORGOTTEN,
} bug;

static struct store_ops sound, hasty; /* one set for all streams on files */
static void (*progress_hook)(void *ctx, struct store_progress p, enum store_rc rc);

static void all_is_safe(struct store *s, struct store_progress *p)
{
    struct store_state state;
    sound.state(s, &state);
    *p = (struct store_progress){1, 1, state.last, 0};
}

static void only_good_news(void *ctx, struct store_progress p, enum store_rc rc)
{
    if (rc == STORE_OK)
        progress_hook(ctx, p, rc);
}

enum store_rc __real_file_store_open(const struct file_store_options *o, struct store **out);
enum store_rc __wrap_file_store_open(const struct file_store_options *o, struct store **out);
enum store_rc __wrap_file_store_open(const struct file_store_options *o, struct store **out)
{
    struct file_store_options changed = *o;
    if (bug == FAILURES_HIDDEN && o->hooks.progress != NULL) {
        progress_hook = o->hooks.progress;
        changed.hooks.progress = only_good_news;
    }
    enum store_rc rc = __real_file_store_open(&changed, out);
    if (rc == STORE_OK && bug == TOLD_AT_ONCE) {
        sound = hasty = *(*out)->ops;
        hasty.progress = all_is_safe;
        (*out)->ops = &hasty;
    }
    return rc;
}

void __real_msg_ids_undo(struct msg_ids *t, uint64_t last);
void __wrap_msg_ids_undo(struct msg_ids *t, uint64_t last);
void __wrap_msg_ids_undo(struct msg_ids *t, uint64_t last)
{
    if (bug != IDS_OF_THE_LOST_KEPT)
        __real_msg_ids_undo(t, last);
}

bool __real_msg_ids_add(struct msg_ids *t, slice id, uint64_t seq, int64_t ts);
bool __wrap_msg_ids_add(struct msg_ids *t, slice id, uint64_t seq, int64_t ts);
bool __wrap_msg_ids_add(struct msg_ids *t, slice id, uint64_t seq, int64_t ts)
{
    return (bug == IDS_FORGOTTEN && seq % 10 == 0) || __real_msg_ids_add(t, id, seq, ts);
}

static void test_told_at_once(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, TOLD_AT_ONCE, SEEDS, program_run_single));
}

static void test_failures_hidden(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, FAILURES_HIDDEN, SEEDS, program_run_single));
}

static void test_ids_of_the_lost_kept(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, IDS_OF_THE_LOST_KEPT, SEEDS, program_run_single));
}

static void test_ids_forgotten(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, IDS_FORGOTTEN, SEEDS, program_run_single));
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_told_at_once),
    UNIT_TEST(test_failures_hidden),
    UNIT_TEST(test_ids_of_the_lost_kept),
    UNIT_TEST(test_ids_forgotten),
};
UNIT_MAIN("faults that the generated programs find", tests)
