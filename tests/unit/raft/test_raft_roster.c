/* A log that has lost its end may have lost the entries that added members. */
#include "unit.h"
#include "unit/raft/raft_probe.h"

static const uint64_t log_11[] = {1, 1, 0};

/* "A" has acknowledged entries up to `promised`, and finds two. */
static struct probe *restarted(const char *members, const char *roster, uint64_t promised, bool promise_lost)
{
    return probe_new(&(struct probe_setup){.members = members,
                                           .roster = roster,
                                           .config = {.managed = true},
                                           .stored = {.term = 1,
                                                      .state_saved = true,
                                                      .peers_saved = true,
                                                      .promise_known = true,
                                                      .promise_lost = promise_lost,
                                                      .promise_term = 1,
                                                      .promise_index = promised},
                                           .terms = log_11,
                                           .offline = true});
}

static void go_online(struct probe *p)
{
    (void)probe_step(p, (struct raft_event){.type = RAFT_EV_NETWORK, .on = true});
}

static bool wins_with(struct probe *p, const char *voters)
{
    uint64_t term = probe_status(p).term;
    for (int timers = 0; timers < 100 && probe_status(p).term == term; timers++)
        probe_fire(p);
    for (; *voters != '\0'; voters++)
        probe_vote(p, probe_status(p).term, *voters, true, false);
    return probe_status(p).role == RAFT_LEADER;
}

static void add(struct probe *p, uint64_t pindex, char who)
{
    raft_id id = probe_id(who);
    probe_append_one(p, 'B', 1, 1, pindex, (struct raft_entry){RAFT_ADD_PEER, slice_make(&id, sizeof id)});
}

/* "A" leads "AB", and adds "C", which then abstains in elections until it has that entry. */
static void a_third_member_counts_only_with_the_entry_that_adds_it(void)
{
    struct probe *p = restarted("AB", "AB", 2, false);
    go_online(p);
    probe_elect(p);
    probe_commit_all(p);
    const struct raft_status s = probe_status(p);
    CU_ASSERT_EQUAL(probe_propose(p, 1), RAFT_OK);
    CU_ASSERT_EQUAL(probe_step(p, (struct raft_event){.type = RAFT_EV_ADD_PEER, .peer = probe_id('C')}),
                    RAFT_OK);
    probe_response(p, 'C', s.term, s.pindex + 1, true, PROBE_NOBODY);
    CU_ASSERT_EQUAL(probe_status(p).commit, s.pindex);
    probe_response(p, 'C', s.term, s.pindex + 2, true, PROBE_NOBODY);
    CU_ASSERT_EQUAL(probe_status(p).commit, s.pindex + 2);
    probe_free(p);
}

static void reply(struct probe *p, struct raft_vote_response a)
{
    a.term = probe_status(p).term;
    const struct raft_msg msg = {.type = RAFT_MSG_VOTE_RESPONSE, .vote_response = a};
    (void)probe_step(p, (struct raft_event){.type = RAFT_EV_MESSAGE, .to = p->votes, .msg = &msg});
}

static void an_empty_vote_in_a_pair_waits_for_the_other_assigned_servers(void)
{
    struct probe *p = restarted("AB", "AB", 2, false);
    go_online(p);
    CU_ASSERT(!wins_with(p, ""));
    reply(p, (struct raft_vote_response){.peer = probe_id('B'), .granted = true, .empty = true, .others = 2});
    reply(p, (struct raft_vote_response){.peer = probe_id('C'), .granted = true});
    reply(p, (struct raft_vote_response){.peer = probe_id('D')});
    CU_ASSERT_EQUAL(probe_status(p).role, RAFT_CANDIDATE);
    reply(p, (struct raft_vote_response){.peer = probe_id('D'), .abstains = true});
    CU_ASSERT_EQUAL(probe_status(p).role, RAFT_LEADER);
    probe_free(p);
}

/* "A" has the best log, but is no member by it. */
static void a_former_member_counts_the_vote_of_each_assigned_member(void)
{
    for (const char *third = "CD"; *third != '\0'; third++) {
        const struct raft_assignment assigned = {.servers = {probe_id('A'), probe_id('B'), probe_id(*third)}};
        struct probe *p = restarted("BC", NULL, 2, false);
        go_online(p);
        (void)probe_step(p, (struct raft_event){.type = RAFT_EV_ASSIGNMENT, .assignment = &assigned});
        probe_vote_request(p, 2, 1, 1, 'C');
        CU_ASSERT(!wins_with(p, ""));
        reply(p, (struct raft_vote_response){
                     .peer = probe_id('B'), .granted = true, .empty = true, .others = 1});
        reply(p, (struct raft_vote_response){.peer = probe_id('C'), .granted = true});
        CU_ASSERT_EQUAL(probe_status(p).role, *third == 'C' ? RAFT_LEADER : RAFT_CANDIDATE);
        probe_free(p);
    }
}

static void a_learner_campaigns_after_it_has_refused_an_empty_candidate(void)
{
    for (uint64_t entries = 0; entries < 2; entries++) {
        struct probe *p = restarted("B", NULL, 2, false);
        (void)probe_step(p, (struct raft_event){.type = RAFT_EV_LEARNER, .on = true});
        go_online(p);
        probe_vote_request(p, 2, entries, entries, 'C');
        CU_ASSERT(!wins_with(p, ""));
        CU_ASSERT_EQUAL(probe_status(p).role, entries == 0 ? RAFT_CANDIDATE : RAFT_FOLLOWER);
        probe_free(p);
    }
}

static void only_a_server_that_is_no_member_abstains(void)
{
    for (int is_member = 0; is_member < 2; is_member++) {
        struct probe *p = restarted(is_member ? "ABC" : "BC", NULL, 2, false);
        go_online(p);
        probe_vote_request(p, 2, 1, 1, 'B');
        const struct raft_vote_response a = probe_sent(p, RAFT_MSG_VOTE_RESPONSE)->msg.vote_response;
        CU_ASSERT(!a.granted && a.abstains == !is_member);
        probe_free(p);
    }
}

static void the_first_member_does_not_lead_alone_again(void)
{
    for (int promise_lost = 0; promise_lost < 2; promise_lost++) {
        struct probe *p = restarted("A", "ABC", promise_lost ? 0 : 9, promise_lost);
        CU_ASSERT_PTR_NULL(probe_find(p, RAFT_DO_SAVE_PEERS)); /* the next start must know it, too */
        go_online(p);
        CU_ASSERT_EQUAL(probe_status(p).term, 1); /* the leader is not disturbed */
        CU_ASSERT_FALSE(wins_with(p, ""));
        CU_ASSERT_FALSE(wins_with(p, "B"));
        CU_ASSERT(wins_with(p, "BC")); /* nobody has more */
        probe_free(p);
    }
}

/* The third member was added by the first and itself. */
static void nor_with_a_second_that_lags(void)
{
    struct probe *p = restarted("AB", "ABC", 9, false);
    go_online(p);
    CU_ASSERT_FALSE(wins_with(p, "B"));
    probe_free(p);
}

/* As many new servers as it once expected are not the group. */
static void nor_as_the_group_that_it_was_when_it_booted(void)
{
    struct probe *p = probe_new(&(struct probe_setup){
        .members = "A",
        .size = 3,
        .roster = "ABCDE",
        .stored = {.term = 1, .promise_known = true, .promise_term = 1, .promise_index = 9},
        .terms = log_11});
    CU_ASSERT_FALSE(wins_with(p, "DE"));
    CU_ASSERT(wins_with(p, "BCDE"));
    probe_free(p);
}

static void a_majority_that_forgot_nothing_is_enough(void)
{
    struct probe *p = restarted("ABCD", "ABCDE", 9, false);
    go_online(p);
    CU_ASSERT(wins_with(p, "BCD"));
    probe_free(p);
}

static void who_always_was_alone_leads(void)
{
    struct probe *p = restarted("A", "A", 9, false);
    go_online(p);
    CU_ASSERT_EQUAL(probe_status(p).role, RAFT_LEADER);
    probe_free(p);
}

/* peers.idx is written before the log is synced. */
static void a_whole_log_corrects_the_roster(void)
{
    struct probe *p = restarted("A", "AB", 2, false);
    const struct raft_effect *saved = probe_find(p, RAFT_DO_SAVE_PEERS);
    CU_ASSERT(saved != NULL && saved->peers.count == 1);
    go_online(p);
    CU_ASSERT_EQUAL(probe_status(p).role, RAFT_LEADER);
    probe_free(p);
}

static void the_roster_stands_until_the_log_is_back(void)
{
    struct probe *p = restarted("A", "ABC", 4, false);
    go_online(p);
    add(p, 2, 'B');
    CU_ASSERT(probe_status(p).size == 2 && probe_find(p, RAFT_DO_SAVE_PEERS) == NULL);
    add(p, 3, 'D');
    const struct raft_effect *saved = probe_find(p, RAFT_DO_SAVE_PEERS);
    CU_ASSERT(saved != NULL && saved->peers.count == 3 && saved->peers.ids[2] == probe_id('D'));
    probe_free(p);
}

static void damage_that_is_found_while_running_is_the_same(void)
{
    struct probe *p = restarted("A", "A", 2, false);
    (void)probe_step(p, (struct raft_event){.type = RAFT_EV_OBSERVER, .on = true});
    go_online(p);
    add(p, 2, 'B');
    add(p, 3, 'C');
    (void)probe_step(p, (struct raft_event){.type = RAFT_EV_DAMAGED, .index = 3});
    CU_ASSERT(probe_status(p).size == 1 && probe_find(p, RAFT_DO_SAVE_PEERS) == NULL);
    (void)probe_step(p, (struct raft_event){.type = RAFT_EV_OBSERVER, .on = false});
    CU_ASSERT_FALSE(wins_with(p, ""));
    CU_ASSERT_EQUAL(probe_status(p).role, RAFT_CANDIDATE);
    probe_free(p);
}

static void an_operator_may_give_the_others_up(void)
{
    raft_id gone[] = {probe_id('B'), probe_id('C')};
    struct probe *p = restarted("A", "ABC", 9, false);
    go_online(p);
    struct raft_event evict = {.type = RAFT_EV_EVICT, .peers = {.count = 1, .ids = gone}};
    CU_ASSERT_EQUAL(probe_step(p, evict), RAFT_OK);
    CU_ASSERT_FALSE(wins_with(p, ""));
    evict.peers.count = 2;
    CU_ASSERT_EQUAL(probe_step(p, evict), RAFT_OK);
    CU_ASSERT(wins_with(p, ""));
    probe_free(p);

    p = restarted("A", "ABC", 9, false);
    go_online(p);
    CU_ASSERT_EQUAL(probe_step(p, (struct raft_event){.type = RAFT_EV_RESCUE, .index = 1}), RAFT_OK);
    CU_ASSERT(wins_with(p, ""));
    probe_free(p);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_third_member_counts_only_with_the_entry_that_adds_it),
    UNIT_TEST(an_empty_vote_in_a_pair_waits_for_the_other_assigned_servers),
    UNIT_TEST(a_former_member_counts_the_vote_of_each_assigned_member),
    UNIT_TEST(a_learner_campaigns_after_it_has_refused_an_empty_candidate),
    UNIT_TEST(only_a_server_that_is_no_member_abstains),
    UNIT_TEST(the_first_member_does_not_lead_alone_again),
    UNIT_TEST(nor_with_a_second_that_lags),
    UNIT_TEST(nor_as_the_group_that_it_was_when_it_booted),
    UNIT_TEST(a_majority_that_forgot_nothing_is_enough),
    UNIT_TEST(who_always_was_alone_leads),
    UNIT_TEST(a_whole_log_corrects_the_roster),
    UNIT_TEST(the_roster_stands_until_the_log_is_back),
    UNIT_TEST(damage_that_is_found_while_running_is_the_same),
    UNIT_TEST(an_operator_may_give_the_others_up),
};

UNIT_MAIN("raft: the roster", tests)
