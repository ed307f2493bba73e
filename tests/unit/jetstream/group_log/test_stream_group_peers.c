/* Replicas that miss something: states in place of the log, and what the leader sends beside it. */
#include "group_rig.h"

#define SECOND INT64_C(1000000000)

static void put_many(struct world *w, int count, const char *hdr)
{
    for (int i = 0; i < count; i++)
        put(w, 0, "s.a", hdr, "x");
    commit(w);
}

static void pass(struct world *w, int64_t seconds)
{
    for (int k = 0; k < REPLICAS; k++)
        w->replicas[k].rig.now += seconds * SECOND;
    turns(w);
}

/* From here on it gets no entries, nor any other word. */
static void leave(struct world *w, int k)
{
    stream_group_save_at_shutdown(w->replicas[k].group, w->replicas[k].rig.now);
}

/* All that was proposed, to all but one. */
static void commit_without(struct world *w, int k)
{
    w->cut = 1u << k;
    turns(w);
    for (int i = 0; i < REPLICAS; i++) {
        if (i != k)
            give(w, &w->replicas[i], w->committed, w->proposed);
    }
    w->committed = w->proposed;
    turns(w);
    w->cut = 0;
}

/* The state of the first replica, in place of the log that the other one has missed. */
static void give_state(struct world *w, int k)
{
    struct replica *r = &w->replicas[0];
    stream_group_save_at_shutdown(r->group, r->rig.now);
    stream_group_state(w->replicas[k].group, r->state_index, buf_view(&r->state));
    turns(w);
}

/* covers: JC-143 */
static void a_state_removes_what_has_gone(void)
{
    static struct world w;
    const struct entry_purge p = {.has_request = true, .request = {.below = 3}};
    const struct entry_remove gone = {.seq = 5};
    start(&w, "\"subjects\":[\"s.*\"]");
    put_many(&w, 8, NULL);
    leave(&w, 2);
    CU_ASSERT(stream_group_purge(w.replicas[0].group, &p));
    CU_ASSERT(stream_group_remove(w.replicas[0].group, &gone));
    commit_without(&w, 2);
    IS(&w.replicas[0], "5 3 8");
    IS(&w.replicas[2], "8 1 8");
    give_state(&w, 2);
    equal(&w);
    stop(&w);
}

/* covers: JC-142 JC-144 JC-145 (the leader's word) */
static void what_is_missing_comes_from_the_leader(void)
{
    static struct world w;
    struct stream_group_status s;
    start(&w, "\"subjects\":[\"s.*\"]");
    put_many(&w, 3, NULL);
    leave(&w, 2);
    put(&w, 0, "s.a", "Nats-Msg-Id: x\n", "4");
    put(&w, 0, "s.a", "A: b\n", "5");
    commit_without(&w, 2);
    w.cut = 1; /* nobody leads, as far as the others know */
    give_state(&w, 2);
    stream_group_status(w.replicas[2].group, &s);
    CU_ASSERT(s.catching_up);
    SAYS(w.asked, "\"first_seq\":4,\"last_seq\":5,\"delete_ranges\":true,\"min_applied\":2}");
    IS(&w.replicas[2], "3 1 3");
    pass(&w, 3);
    w.cut = 0;
    for (int i = 0; i < 20; i++)
        pass(&w, 1);
    stream_group_status(w.replicas[2].group, &s);
    CU_ASSERT_FALSE(s.catching_up);
    equal(&w);
    choose(&w, 2, 2);
    put(&w, 2, "s.a", "Nats-Msg-Id: x\n", "4");
    SAYS(w.replicas[2].rig.answer, "\"seq\":4,\"duplicate\": true");
    stop(&w);
}

/* covers: JC-141 */
static void a_lost_message_is_asked_for_again(void)
{
    static struct world w;
    start(&w, "\"subjects\":[\"s.*\"]");
    put_many(&w, 1, NULL);
    leave(&w, 2);
    for (int i = 0; i < 9; i++)
        put(&w, 0, "s.a", NULL, "x");
    commit_without(&w, 2);
    w.lost = w.mailed + 4; /* a request, and two messages arrive */
    give_state(&w, 2);
    IS(&w.replicas[2], "3 1 3");
    w.asked[0] = 0;
    pass(&w, 1);
    CU_ASSERT_STRING_EQUAL(w.asked, "");
    pass(&w, 1);
    SAYS(w.asked, "\"first_seq\":4,\"last_seq\":10");
    equal(&w);
    stop(&w);
}

/* It had nothing when the log began. covers: JC-54 */
static void an_empty_replica_gets_what_was_before(void)
{
    static struct world w;
    start(&w, "\"subjects\":[\"s.*\"]");
    put(&w, 0, "s.a", NULL, "1");
    put(&w, 0, "s.a", NULL, "2");
    commit_without(&w, 2);
    put(&w, 0, "s.a", NULL, "3");
    commit(&w);
    for (int i = 0; i < 10; i++)
        pass(&w, 1);
    equal(&w);
    stop(&w);
}

/* Without the news the replica would pause for ten seconds after its third try. */
static void a_catch_up_asks_a_new_leader_at_once(void)
{
    static struct world w;
    struct stream_group_status s;
    start(&w, "\"subjects\":[\"s.*\"]");
    put(&w, 0, "s.a", NULL, "1");
    commit_without(&w, 2);
    put(&w, 0, "s.a", NULL, "2");
    w.cut = 1u << 2;
    commit(&w);
    for (int i = 0; i < 17; i++)
        pass(&w, 1);
    w.cut = 0;
    pass(&w, 1);
    stream_group_status(w.replicas[2].group, &s);
    CU_ASSERT(s.catching_up);
    stream_group_new_leader(w.replicas[2].group);
    turns(&w);
    pass(&w, 1);
    equal(&w);
    stop(&w);
}

static void request(struct world *w, uint64_t last, uint64_t min_applied)
{
    struct byte_buf b = {0};
    const struct catchup_request r = {
        .peer = SLICE_LIT("server09"), .first = 1, .last = last, .ranges = true, .min_applied = min_applied};
    catchup_put_request(&b, &r);
    w->cut = 7; /* what is sent is counted, and does not arrive */
    stream_group_message(w->replicas[0].group, SLICE_LIT(GROUP_SYNC), SLICE_LIT("$JSC.R.x"), buf_view(&b),
                         w->replicas[0].rig.now);
    buf_free(&b);
}

/* covers: JC-139 JC-140 JC-145 (the leader's word) */
static void leaders_know_what_they_can_send(void)
{
    static struct world w;
    struct replica *leader = &w.replicas[0];
    start(&w, "\"subjects\":[\"s.*\"]");
    put_many(&w, 5, NULL);
    size_t before = w.mailed;
    request(&w, 5, 9); /* it has not applied that */
    turns(&w);
    CU_ASSERT_EQUAL(w.mailed, before);
    CU_ASSERT_EQUAL(leader->given_away, 0);
    request(&w, 6, 1); /* it should have that, and has not */
    turns(&w);
    CU_ASSERT_EQUAL(w.mailed, before);
    CU_ASSERT_EQUAL(leader->given_away, 1);
    request(&w, 5, 1);
    CU_ASSERT_EQUAL(stream_group_lag(leader->group, SLICE_LIT("server09")), 5);
    request(&w, 3, 1); /* in place of the other */
    CU_ASSERT_EQUAL(stream_group_lag(leader->group, SLICE_LIT("server09")), 3);
    turns(&w);
    CU_ASSERT_EQUAL(w.mailed, before + 4);
    CU_ASSERT_EQUAL(stream_group_lag(leader->group, SLICE_LIT("server09")), 0);
    stop(&w);
}

/* So many entries that change nothing, each with an index of its own, to the second replica. */
static void fill(struct world *w, int count)
{
    struct byte_buf b = {0};
    entry_put_range(&b, 1, 0);
    const struct raft_entry e = {RAFT_NORMAL, buf_view(&b)};
    for (int i = 0; i < count; i++)
        stream_group_committed(w->replicas[1].group, ++w->index, &e, 1, NULL);
    for (int i = 0; i < 20; i++)
        turns(w);
    buf_free(&b);
}

/* covers: JC-64 */
static void states_take_the_place_of_a_long_log(void)
{
    static struct world w;
    static char large[1 << 20];
    struct replica *r = &w.replicas[1];
    start(&w, "\"subjects\":[\"s.*\"]");
    put_many(&w, 1, NULL);
    fill(&w, 10);
    unsigned n = r->snapshots; /* there was none */
    fill(&w, 65000);
    CU_ASSERT_EQUAL(r->snapshots, n);
    fill(&w, 600);
    CU_ASSERT_EQUAL(r->snapshots, n + 1);
    for (size_t i = 0; i + 100 < sizeof large; i++) /* nothing that could be packed */
        large[i] = (char)(1 + sched_below(r->rig.sched, 127));
    for (int i = 0; i < 7; i++)
        put(&w, 0, "s.a", NULL, large);
    commit(&w);
    CU_ASSERT_EQUAL(r->snapshots, n + 1);
    put(&w, 0, "s.a", NULL, large);
    put(&w, 0, "s.a", NULL, large);
    commit(&w);
    turns(&w);
    CU_ASSERT_EQUAL(r->snapshots, n + 2);
    fill(&w, 1);
    pass(&w, 110);
    CU_ASSERT_EQUAL(r->snapshots, n + 2);
    pass(&w, 80);
    CU_ASSERT_EQUAL(r->snapshots, n + 3);
    fill(&w, 1);
    stream_group_save_at_shutdown(r->group, r->rig.now);
    CU_ASSERT_EQUAL(r->snapshots, n + 4);
    stop(&w);
}

/* While others catch up the log stays for them, but not for ever. covers: JC-36 */
static void a_state_is_tried_again_and_then_forced(void)
{
    static struct world w;
    struct replica *r = &w.replicas[1];
    start(&w, "\"subjects\":[\"s.*\"]");
    put_many(&w, 1, NULL);
    put_many(&w, 1, NULL); /* The first snapshot precedes the second entry. */
    pass(&w, 1);
    r->busy = true;
    put_many(&w, 1, NULL);
    pass(&w, 200);
    unsigned n = r->snapshots;
    r->tries = 0;
    for (unsigned i = 1; i < 5; i++) {
        pass(&w, 10);
        CU_ASSERT_EQUAL(r->tries, i - 1);
        pass(&w, 6);
        CU_ASSERT_EQUAL(r->tries, i);
        CU_ASSERT_EQUAL(r->snapshots, n);
    }
    pass(&w, 16);
    CU_ASSERT_EQUAL(r->snapshots, n + 1);
    stop(&w);
}

/* A long log is no reason to try it in each turn, and to force it within moments. */
static void a_long_log_waits_for_who_catches_up(void)
{
    static struct world w;
    struct replica *r = &w.replicas[1];
    start(&w, "\"subjects\":[\"s.*\"]");
    put_many(&w, 1, NULL);
    fill(&w, 10);
    unsigned n = r->snapshots;
    r->busy = true;
    r->tries = 0;
    fill(&w, 66000);
    pass(&w, 10);
    CU_ASSERT(r->tries == 1 && r->snapshots == n);
    r->busy = false;
    pass(&w, 6);
    CU_ASSERT(r->tries == 2 && r->snapshots == n + 1);
    stop(&w);
}

/* The follower's own catch-up has put off the first attempt, and it would get the old log. */
static void a_returning_follower_does_not_wait_for_the_next_attempt(void)
{
    static struct world w;
    struct replica *r = &w.replicas[1];
    start(&w, "\"subjects\":[\"s.*\"]");
    put_many(&w, 1, NULL);
    fill(&w, 10);
    unsigned n = r->snapshots;
    r->busy = true;
    stream_group_compact_soon(r->group, true);
    pass(&w, 1);
    CU_ASSERT_EQUAL(r->snapshots, n);
    r->busy = false;
    stream_group_compact_soon(r->group, true);
    pass(&w, 1);
    CU_ASSERT_EQUAL(r->snapshots, n + 1);
    stop(&w);
}

/* What the log forgets must be safe in the store. */
static void a_draft_waits_until_the_store_is_durable(void)
{
    static struct world w;
    struct replica *r = &w.replicas[1];
    rig_slow_storage = true;
    start(&w, "\"subjects\":[\"s.*\"]");
    rig_slow_storage = false;
    put_many(&w, 1, NULL);
    fill(&w, 65000);
    while (storage_run(r->rig.storage) || storage_poll(r->rig.host.port) > 0) { /* the first snapshot */
    }
    turns(&w);
    unsigned n = r->snapshots, tries = r->tries;
    put_many(&w, 1, NULL);
    fill(&w, 600);
    CU_ASSERT(r->tries == tries + 1 && r->snapshots == n);
    while (storage_run(r->rig.storage) || storage_poll(r->rig.host.port) > 0) {
    }
    turns(&w);
    CU_ASSERT_EQUAL(r->snapshots, n + 1);
    stop(&w);
}

static void a_draft_is_not_saved_when_the_store_has_lost_something(void)
{
    static struct world w;
    struct replica *r = &w.replicas[1];
    start(&w, "\"subjects\":[\"s.*\"]");
    put_many(&w, 1, NULL);
    fill(&w, 65000);
    unsigned n = r->snapshots;
    put_many(&w, 1, NULL);
    sim_disk_fail(r->rig.disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_SYNC), .error = -EIO});
    fill(&w, 600);
    pass(&w, 200);
    CU_ASSERT(r->snapshots == n && w.replicas[2].snapshots > n);
    sim_disk_heal(r->rig.disk);
    stop(&w);
}

/* Who has stopped in order has all in its state. covers: JC-66 */
static void after_a_rest_nothing_is_replayed(void)
{
    static struct world w;
    struct replica *r = &w.replicas[1];
    start(&w, "\"subjects\":[\"s.*\"]");
    put_many(&w, 5, NULL);
    stream_group_save_at_shutdown(r->group, r->rig.now);
    CU_ASSERT_EQUAL(r->state_index, w.log[w.committed - 1].index);
    restart(&w, 1);
    equal(&w);
    put_many(&w, 1, NULL);
    equal(&w);
    stop(&w);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_state_removes_what_has_gone),
    UNIT_TEST(what_is_missing_comes_from_the_leader),
    UNIT_TEST(a_lost_message_is_asked_for_again),
    UNIT_TEST(an_empty_replica_gets_what_was_before),
    UNIT_TEST(a_catch_up_asks_a_new_leader_at_once),
    UNIT_TEST(leaders_know_what_they_can_send),
    UNIT_TEST(states_take_the_place_of_a_long_log),
    UNIT_TEST(a_state_is_tried_again_and_then_forced),
    UNIT_TEST(after_a_rest_nothing_is_replayed),
    UNIT_TEST(a_long_log_waits_for_who_catches_up),
    UNIT_TEST(a_returning_follower_does_not_wait_for_the_next_attempt),
    UNIT_TEST(a_draft_waits_until_the_store_is_durable),
    UNIT_TEST(a_draft_is_not_saved_when_the_store_has_lost_something),
};
UNIT_MAIN("replicas that miss something", tests)
