/* The game of a cluster with JetStream has teeth: with a mistake in the server it is lost. The linker puts
 * the functions below in the place of those that it calls (--wrap in CMakeLists.txt). */
#include "jetstream/group_log/stream_group.h"
#include "jetstream/stream/msg_ids.h"
#include "sim/sim_seeds.h"
#include "simulations/cluster/cluster_sim.h"
#include "store/consumer/consumer_state.h"
#include "unit.h"

enum { SEEDS = 40 }; /* most are found in the first ones */

static enum {
    NO_BUG,
    IDS_FORGOTTEN, /* a message that is sent again is sometimes stored again */
    PENDING_LOST,  /* a consumer that comes back does not know what was not acknowledged */
    ENTRY_MISSED,  /* now and then a replica misses an entry of the log */
} bug;

bool __real_msg_ids_add(struct msg_ids *t, slice id, uint64_t seq, int64_t ts);
bool __wrap_msg_ids_add(struct msg_ids *t, slice id, uint64_t seq, int64_t ts);
bool __wrap_msg_ids_add(struct msg_ids *t, slice id, uint64_t seq, int64_t ts)
{
    return (bug == IDS_FORGOTTEN && seq % 10 == 0) || __real_msg_ids_add(t, id, seq, ts);
}

enum store_rc __real_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap);
enum store_rc __wrap_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap);
enum store_rc __wrap_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap)
{
    enum store_rc rc = __real_consumer_state_decode(s, bytes, text, cap);
    if (bug == PENDING_LOST && rc == STORE_OK)
        seqmap_remove_upto(&s->pending, UINT64_MAX - 1);
    return rc;
}

void __real_stream_group_committed(struct stream_group *g, uint64_t index, const struct raft_entry *entries,
                                   size_t count, struct body *buffer);
void __wrap_stream_group_committed(struct stream_group *g, uint64_t index, const struct raft_entry *entries,
                                   size_t count, struct body *buffer);
void __wrap_stream_group_committed(struct stream_group *g, uint64_t index, const struct raft_entry *entries,
                                   size_t count, struct body *buffer)
{
    static unsigned calls;
    bool missed = bug == ENTRY_MISSED && count > 0 && ++calls % 100 == 0;
    __real_stream_group_committed(g, index, entries, missed ? count - 1 : count, buffer);
}

static void test_ids_forgotten(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, IDS_FORGOTTEN, SEEDS, cluster_sim_run));
}

static void test_pending_lost(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, PENDING_LOST, SEEDS, cluster_sim_run));
}

static void test_entry_missed(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, ENTRY_MISSED, SEEDS, cluster_sim_run));
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_ids_forgotten),
    UNIT_TEST(test_pending_lost),
    UNIT_TEST(test_entry_missed),
};
UNIT_MAIN("mistakes that the game of a cluster with JetStream finds", tests)
