/* Runs written_sim.h, also with two planted bugs. In the environment, SEEDS sets the number of seeds, and
 * SEED selects one. */
#include "raft/node.h"
#include "raft/shared_buffer.h"
#include "simulations/written/written_sim.h"
#include "store/storage_job.h"
#include "unit.h"

enum { BUG_SEEDS = 60, RESPONSE_SIZE = 25, PEER_AT = 16, FIRM_RECEIPT = 3 };

static enum {
    NO_BUG,
    QUORUM_OF_RECEIPTS,  /* the leader commits when a quorum has written an entry */
    START_DROPS_ENTRIES, /* a start cuts each Raft log back to the journal */
} bug;

/* In a group of three, one follower's receipt makes a quorum. The bug lets it stand for both. */
__typeof__(raft_node_shared_message) __real_raft_node_shared_message, __wrap_raft_node_shared_message;
bool __wrap_raft_node_shared_message(struct raft_node *n, int64_t now, slice subject, slice reply, slice body,
                                     struct body *buffer)
{
    struct raft_status s;
    struct raft_peer_status peer;
    uint8_t copy[RESPONSE_SIZE];
    raft_get_status(raft_node_raft(n), &s);
    bool forges = bug == QUORUM_OF_RECEIPTS && s.size == 3 && body.len == sizeof copy &&
                  body.ptr[RESPONSE_SIZE - 1] == FIRM_RECEIPT;
    for (size_t i = 0; forges && raft_peer_at(raft_node_raft(n), i, &peer); i++) {
        memcpy(copy, body.ptr, sizeof copy);
        memcpy(copy + PEER_AT, &peer.id, sizeof peer.id);
        __real_raft_node_shared_message(n, now, subject, reply, slice_make(copy, sizeof copy), NULL);
    }
    return __real_raft_node_shared_message(n, now, subject, reply, body, buffer);
}

static int note_end(void *end, const struct journal_entry *e)
{
    if (e->block != 0)
        *(struct journal_entry *)end =
            (struct journal_entry){.block = e->block, .offset = e->offset + e->bytes.len};
    return 0;
}

/* The bug makes each group's claims end with a cut. */
__typeof__(storage_claims) __real_storage_claims, __wrap_storage_claims;
int __wrap_storage_claims(struct storage_port *port, const char *dir, journal_claim_fn fn, void *ctx)
{
    struct journal_entry end = {.block = 0};
    int rc = __real_storage_claims(port, dir, fn, ctx);
    if (rc == 0 && bug == START_DROPS_ENTRIES && strstr(dir, "/_js_/") != NULL)
        rc = __real_storage_claims(port, dir, note_end, &end);
    return rc == 0 && end.block != 0 ? fn(ctx, &end) : rc;
}

static void test_seeds(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(10, written_sim), 0);
    printf("%u acknowledged, %u of them while every disk hung; %u lost with a quorum's power\n",
           written_totals.acked, written_totals.acked_unsynced, written_totals.lost);
    CU_ASSERT(written_totals.acked_unsynced > 0);
}

static void test_a_commit_on_a_quorum_of_receipts_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, QUORUM_OF_RECEIPTS, BUG_SEEDS, written_sim));
}

static void test_a_start_that_drops_written_entries_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, START_DROPS_ENTRIES, BUG_SEEDS, written_sim));
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_seeds),
    UNIT_LONG_TEST(test_a_commit_on_a_quorum_of_receipts_is_found),
    UNIT_LONG_TEST(test_a_start_that_drops_written_entries_is_found),
};
UNIT_MAIN("replica_ack: written, simulated", tests)
