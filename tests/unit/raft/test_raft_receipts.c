/* Receipts: a follower reports an entry before its fsync, and the leader commits only by firm ones. */
#include "raft/wire.h"
#include "unit.h"
#include "unit/raft/raft_probe.h"

static const uint64_t log_112[] = {1, 1, 2, 0};

/* Returns the leader of term 3, which has committed index 4 and proposed index 5. */
static struct probe *leader_of(const char *members)
{
    struct probe *p = probe_new(&(struct probe_setup){
        .members = members, .config = {.managed = true}, .stored = {.term = 2}, .terms = log_112});
    probe_elect(p);
    CU_ASSERT_FATAL(probe_propose(p, 1) == RAFT_OK && p->index == 5 && probe_status(p).term == 3);
    return p;
}

/* Passes a receipt to the leader, and returns whether that reports its log as written. */
static bool completes(struct probe *p, char from, uint64_t term, uint64_t index)
{
    const struct raft_msg m = {
        .type = RAFT_MSG_APPEND_RESPONSE,
        .append_response = {.term = term, .index = index, .peer = probe_id(from), .receipt = true}};
    (void)probe_step(p, (struct raft_event){.type = RAFT_EV_MESSAGE, .to = p->appends, .msg = &m});
    return probe_note(p, RAFT_NOTE_WRITTEN) != NULL;
}

static void a_receipt_follows_the_write(void)
{
    struct probe *p = probe_follower(log_112, 2);
    p->hold_disk = true;
    probe_append(p, 'B', 2, 2, 3, 0, 1);
    CU_ASSERT(probe_find(p, RAFT_DO_SEND) == NULL);
    (void)probe_step(p, (struct raft_event){.type = RAFT_EV_RECEIPTS, .on = true});
    probe_append(p, 'B', 2, 2, 4, 0, 1);
    const struct raft_effect *sent = probe_sent(p, RAFT_MSG_APPEND_RESPONSE);
    CU_ASSERT_FATAL(sent != NULL && probe_count(p, RAFT_DO_SEND) == 1);
    CU_ASSERT(probe_answer(p)->receipt && !probe_answer(p)->success && probe_answer(p)->index == 5);
    CU_ASSERT(probe_place(p, probe_find(p, RAFT_DO_APPEND)) < probe_place(p, sent));

    /* Other servers must read neither a success nor a request for a catch-up. */
    uint8_t wire[32];
    CU_ASSERT(raft_wire_encode(&sent->msg, wire, sizeof wire) == 25 && wire[24] != 1);
    CU_ASSERT(sent->reply.place == RAFT_TO_NOBODY);

    probe_append(p, 'B', 2, 2, 5, 0, 0); /* a heartbeat */
    CU_ASSERT(!probe_answer(p)->receipt);
    probe_append(p, 'C', 1, 2, 5, 0, 1); /* an earlier leader */
    CU_ASSERT(!probe_answer(p)->receipt);
    probe_append(p, 'B', 2, 2, 7, 0, 1); /* a gap */
    CU_ASSERT(!probe_answer(p)->receipt);
    probe_free(p);
}

static void only_members_count_and_only_for_the_last_entry(void)
{
    struct probe *p = leader_of("ABCDE");
    probe_response(p, 'X', 3, 4, true, PROBE_NOBODY);
    CU_ASSERT(!completes(p, 'B', 3, 5) && !completes(p, 'B', 3, 5) && !completes(p, 'X', 3, 5));
    CU_ASSERT(!completes(p, 'C', 2, 5) && !completes(p, 'C', 3, 4) && !completes(p, 'C', 3, 6));
    CU_ASSERT(completes(p, 'C', 3, 5));
    CU_ASSERT_EQUAL(probe_status(p).commit, 4);
    (void)probe_propose(p, 1);
    CU_ASSERT(!completes(p, 'D', 3, 5) && !completes(p, 'D', 3, 6));
    probe_free(p);
}

static void stalled_disks_end_the_reports(void)
{
    struct probe *p = leader_of("ABC");
    for (uint64_t index = 5; index < 5 + RAFT_WRITTEN_MAX; index++) {
        CU_ASSERT(completes(p, 'B', 3, index));
        (void)probe_propose(p, 1);
    }
    CU_ASSERT(!completes(p, 'B', 3, 5 + RAFT_WRITTEN_MAX));
    probe_free(p);
}

/* Passes a firm receipt to the leader, and returns its commit index. */
static uint64_t commit_after(struct probe *p, char from, uint64_t index, bool own_is_firm)
{
    const struct raft_msg m = {
        .type = RAFT_MSG_APPEND_RESPONSE,
        .append_response = {
            .term = 3, .index = index, .peer = probe_id(from), .receipt = true, .firm = true}};
    (void)probe_step(
        p, (struct raft_event){.type = RAFT_EV_MESSAGE, .firm = own_is_firm, .to = p->appends, .msg = &m});
    return probe_status(p).commit;
}

static struct probe *written_leader_of(const char *members)
{
    struct probe *p = leader_of(members);
    (void)probe_step(p, (struct raft_event){.type = RAFT_EV_COMMIT_WRITTEN, .on = true});
    return p;
}

static void firm_receipts_of_all_members_commit(void)
{
    struct probe *p = leader_of("ABC");
    CU_ASSERT(commit_after(p, 'B', 5, true) == 4 && commit_after(p, 'C', 5, true) == 4);
    probe_free(p);
    p = written_leader_of("ABC");
    (void)probe_propose(p, 1);
    CU_ASSERT_EQUAL(commit_after(p, 'B', 6, true), 4);
    completes(p, 'C', 3, 6); /* a plain one */
    CU_ASSERT(commit_after(p, 'X', 6, true) == 4 && commit_after(p, 'C', 7, true) == 4);
    CU_ASSERT_EQUAL(commit_after(p, 'C', 5, true), 5);
    CU_ASSERT_EQUAL(commit_after(p, 'C', 6, false), 5);
    probe_free(p);
}

static void a_firm_receipt_counts_for_100_ms(void)
{
    struct probe *p = written_leader_of("ABC");
    commit_after(p, 'B', 5, true);
    p->now += RAFT_FIRM_FOR + 1;
    (void)probe_propose(p, 1);
    CU_ASSERT_EQUAL(commit_after(p, 'C', 5, true), 4);
    for (uint64_t index = 6; index < 30; index++) { /* Each commits 40 ms after its proposal. */
        p->now += 40 * RAFT_MS;
        (void)probe_propose(p, 1);
        commit_after(p, 'B', index, true);
        CU_ASSERT_EQUAL(commit_after(p, 'C', index, true), index);
    }
    probe_free(p);
}

static void receipts_do_not_pass_an_entry_that_must_be_synced(void)
{
    const struct raft_entry purge = {RAFT_NORMAL, SLICE_LIT("purge")};
    for (int changes_members = 0; changes_members < 2; changes_members++) {
        struct probe *p = written_leader_of("ABCD");
        (void)probe_step(
            p, changes_members
                   ? (struct raft_event){.type = RAFT_EV_REMOVE_PEER, .peer = probe_id('D')}
                   : (struct raft_event){
                         .type = RAFT_EV_PROPOSE, .must_sync = true, .entries = &purge, .count = 1});
        (void)probe_propose(p, 1);
        for (char from = 'B'; from <= 'D'; from++)
            CU_ASSERT_EQUAL(commit_after(p, from, 7, true), 4);
        probe_response(p, 'B', 3, 6, true, PROBE_NOBODY);
        probe_response(p, 'C', 3, 6, true, PROBE_NOBODY);
        CU_ASSERT_EQUAL(probe_status(p).commit, 6);
        (void)probe_propose(p, 1);
        for (char from = 'B'; from <= 'D'; from++)
            commit_after(p, from, probe_status(p).pindex, true);
        CU_ASSERT_EQUAL(probe_status(p).commit, probe_status(p).pindex);
        probe_free(p);
    }
}

static void earlier_releases_read_a_firm_receipt_as_a_refusal(void)
{
    uint8_t wire[32];
    struct probe *p = probe_follower(log_112, 2);
    p->hold_disk = true;
    (void)probe_step(p, (struct raft_event){.type = RAFT_EV_COMMIT_WRITTEN, .on = true});
    probe_append(p, 'B', 2, 2, 3, 0, 1);
    const struct raft_effect *sent = probe_sent(p, RAFT_MSG_APPEND_RESPONSE);
    CU_ASSERT_FATAL(sent != NULL && probe_answer(p)->firm && sent->reply.place == RAFT_TO_NOBODY);
    CU_ASSERT(raft_wire_encode(&sent->msg, wire, sizeof wire) == 25 && wire[24] == 3);
    probe_append(p, 'B', 2, 2, 4, 0, 1);
    probe_durable(p);
    CU_ASSERT(probe_count(p, RAFT_DO_SEND) == 1 && probe_answer(p)->success && probe_answer(p)->index == 5);
    probe_free(p);
}

/* Its log may lack committed entries, so its history must not share a term with theirs. */
static void a_member_that_has_only_heard_of_a_leader_still_leaps(void)
{
    struct probe *p = probe_new(
        &(struct probe_setup){.members = "ABC",
                              .config = {.managed = true, .commits_written = true, .restart_term = 5000},
                              .stored = {.term = 2},
                              .terms = log_112});
    probe_append(p, 'B', 2, 2, 9, 9, 0);
    for (int i = 0; i < 20 && probe_status(p).role != RAFT_CANDIDATE; i++)
        probe_fire(p);
    CU_ASSERT_EQUAL(probe_status(p).term, 5000);
    probe_free(p);
}

/* Returns whether the last step has sent a heartbeat that allows the deferral of fsyncs, or one that ends it.
 */
static bool announces(const struct probe *p, bool deferral)
{
    for (size_t i = 0; i < p->count; i++) {
        const struct raft_effect *f = &p->out[i].f;
        if (f->type == RAFT_DO_SEND && f->msg.type == RAFT_MSG_APPEND && f->msg.append.count == 0)
            return f->msg.append.lterm == (deferral ? 3 : 0) && raft_may_defer_sync(p->r) == deferral;
    }
    return false;
}

static void a_leader_lets_fsyncs_wait_only_while_receipts_commit(void)
{
    enum { PURGE, REMOVAL, PLAIN_RECEIPT, OWN_LAG, ACK_WITHOUT_RECEIPT, OVERTAKEN, SETTING, CAUSES };
    const struct raft_entry purge = {RAFT_NORMAL, SLICE_LIT("purge")};
    for (int cause = 0; cause < CAUSES; cause++) {
        struct probe *p = written_leader_of("ABC");
        (void)probe_propose(p, 1);
        commit_after(p, 'B', 6, true);
        CU_ASSERT_FALSE(raft_may_defer_sync(p->r));
        CU_ASSERT(commit_after(p, 'C', 5, true) == 5 && announces(p, true));
        if (cause == PURGE)
            (void)probe_step(p,
                             (struct raft_event){
                                 .type = RAFT_EV_PROPOSE, .must_sync = true, .entries = &purge, .count = 1});
        else if (cause == REMOVAL)
            (void)probe_step(p, (struct raft_event){.type = RAFT_EV_REMOVE_PEER, .peer = probe_id('C')});
        else if (cause == PLAIN_RECEIPT)
            completes(p, 'C', 3, 6);
        else if (cause == OWN_LAG)
            commit_after(p, 'C', 6, false);
        else if (cause == SETTING)
            (void)probe_step(p, (struct raft_event){.type = RAFT_EV_COMMIT_WRITTEN, .on = false});
        else
            probe_response(p, cause == OVERTAKEN ? 'B' : 'C', 3, 6, true, PROBE_NOBODY);
        CU_ASSERT(announces(p, false));
        probe_free(p);
    }
}

static void a_follower_defers_only_as_its_leader_has_allowed(void)
{
    const struct raft_append allows = {
        .leader = probe_id('B'), .term = 2, .pterm = 2, .pindex = 3, .lterm = 2};
    for (int ends = 0; ends < 2; ends++) {
        struct probe *p =
            probe_new(&(struct probe_setup){.members = "ABC",
                                            .config = {.managed = true, .commits_written = true},
                                            .stored = {.term = 2},
                                            .terms = log_112});
        probe_append(p, 'B', 2, 2, 3, 0, 0);
        CU_ASSERT_FALSE(raft_may_defer_sync(p->r));
        probe_append_entry(p, PROBE_LIVE, PROBE_NOBODY, &allows);
        probe_append(p, 'B', 2, 2, 3, 0, 1);
        CU_ASSERT(raft_may_defer_sync(p->r));
        if (ends == 0)
            probe_append(p, 'B', 2, 2, 4, 0, 0);
        else
            probe_append(p, 'C', 3, 2, 4, 0, 1);
        CU_ASSERT_FALSE(raft_may_defer_sync(p->r));
        probe_free(p);
    }
}

/* Commits one more entry by a member's acknowledgement, and returns whether a heartbeat has announced that.
 */
static bool announces_next_commit(struct probe *p, bool must_sync)
{
    const struct raft_entry entry = {RAFT_NORMAL, SLICE_LIT("entry")};
    const uint64_t before = probe_status(p).commit;
    (void)probe_step(p, (struct raft_event){
                            .type = RAFT_EV_PROPOSE, .must_sync = must_sync, .entries = &entry, .count = 1});
    CU_ASSERT_EQUAL(probe_sent(p, RAFT_MSG_APPEND)->msg.append.commit, before);
    probe_response(p, 'B', 3, probe_status(p).pindex, true, PROBE_NOBODY);
    CU_ASSERT_EQUAL(probe_status(p).commit, probe_status(p).pindex);
    return announces(p, false);
}

static void a_busy_leader_announces_a_commit_with_its_next_append(void)
{
    struct probe *p = leader_of("ABC");
    CU_ASSERT(announces_next_commit(p, false) && announces_next_commit(p, false));
    (void)probe_step(p, (struct raft_event){.type = RAFT_EV_ANNOUNCE_LATE, .on = true});
    CU_ASSERT(!announces_next_commit(p, false) && !announces_next_commit(p, false));
    const int64_t committed_at = p->now;
    probe_fire(p);
    CU_ASSERT(announces(p, false) && p->now == committed_at + RAFT_COMMIT_DELAY);
    CU_ASSERT(announces_next_commit(p, false)); /* The leader has been idle. */
    CU_ASSERT(announces_next_commit(p, true) && !announces_next_commit(p, false));
    (void)probe_step(p, (struct raft_event){.type = RAFT_EV_ANNOUNCE_LATE, .on = false});
    CU_ASSERT(announces(p, false) && announces_next_commit(p, false));
    probe_free(p);
}

static void the_deferral_of_fsyncs_is_never_announced_late(void)
{
    struct probe *p = written_leader_of("ABC");
    (void)probe_step(p, (struct raft_event){.type = RAFT_EV_ANNOUNCE_LATE, .on = true});
    commit_after(p, 'B', 5, true);
    CU_ASSERT(commit_after(p, 'C', 5, true) == 5 && announces(p, true));
    probe_free(p);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_busy_leader_announces_a_commit_with_its_next_append),
    UNIT_TEST(the_deferral_of_fsyncs_is_never_announced_late),
    UNIT_TEST(a_leader_lets_fsyncs_wait_only_while_receipts_commit),
    UNIT_TEST(a_follower_defers_only_as_its_leader_has_allowed),
    UNIT_TEST(firm_receipts_of_all_members_commit),
    UNIT_TEST(a_firm_receipt_counts_for_100_ms),
    UNIT_TEST(receipts_do_not_pass_an_entry_that_must_be_synced),
    UNIT_TEST(earlier_releases_read_a_firm_receipt_as_a_refusal),
    UNIT_TEST(a_member_that_has_only_heard_of_a_leader_still_leaps),
    UNIT_TEST(a_receipt_follows_the_write),
    UNIT_TEST(only_members_count_and_only_for_the_last_entry),
    UNIT_TEST(stalled_disks_end_the_reports),
};
UNIT_MAIN("raft receipts", tests)
