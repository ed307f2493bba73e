/* Settings that change: turning a tier on and off, replicas and keys. */
#include "cases.h"

static void unsupported_streams_are_refused(void)
{
    static const char *const cases[][2] = {
        {STREAM TIERED ",\"storage\":\"memory\"}", "memory storage"},
        {STREAM TIERED ",\"retention\":\"interest\"}", "interest or work queue"},
        {STREAM TIERED ",\"max_msgs_per_subject\":1}", "key-value"},
        {STREAM TIERED ",\"allow_msg_ttl\":true}", "TTLs"},
        {STREAM TIERED ",\"allow_msg_counter\":true}", "counters"},
        {STREAM TIERED ",\"allow_msg_schedules\":true}", "schedules"},
        {STREAM "\"metadata\":{\"midge.tier.local\":\"1\"}}", "is unknown"},
        {STREAM "\"metadata\":{\"midge.tier.local_bytes\":\"-1\"}}", "number of bytes"},
        {STREAM "\"metadata\":{\"midge.tier.local_age\":\"0s\"}}", "duration"},
        {STREAM "\"metadata\":{\"midge.tier.recover\":\"../../B/S\"}}", "midge tier recover"},
        {STREAM TIERED "}", "configuration has no tier"},
    };
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        open_with(servers, "", NULL);
        for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
            CU_ASSERT_TRUE(rig_expect(r, 0, CREATE, cases[i][0], cases[i][1]));
        NEED(create("\"num_replicas\":1"));
        CU_ASSERT_TRUE(rig_expect(r, 0, UPDATE, STREAM TIERED "}", "configuration has no tier"));
        r->jetstream = TIER;
        for (unsigned i = 0; i < servers; i++)
            NEED(rig_reload(r, i));
        CU_ASSERT_TRUE(
            rig_await(r, 0, UPDATE, STREAM TIERED ",\"max_bytes\":1000000000000}", "\"midge_tier\""));
        rig_close(r);
    }
}

static void a_stream_that_is_off_needs_no_tier(void)
{
    open_with(1, GRACEFUL, TIERED);
    evict(1, 20, 2);
    NEED(rig_expect(r, 0, UPDATE, STREAM UNTIERED ",\"num_replicas\":1}", "\"config\"") &&
         rig_await(r, 0, INFO, "", "\"state\":\"off\""));
    r->jetstream = "";
    restart(0, SIM_END_STOP);
    rig_run(r, 5 * RIG_SECOND);
    CU_ASSERT_TRUE(has_first(0) && rig_await_monitor(r, 0, "HEALTHZ", "\"status_code\":200}"));
    rig_close(r);
}

static void a_recall_downloads_whole_chunks(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 4000, 2);
    restart(0, SIM_END_STOP);
    uint64_t gets = bucket->segment_gets, segments = sim_bucket_count(bucket, ".seg");
    NEED(rig_expect(r, 0, UPDATE, STREAM UNTIERED ",\"num_replicas\":1}", "\"config\"") &&
         rig_await(r, 0, INFO, "", "\"local_bytes\":4"));
    CU_ASSERT_TRUE(bucket->segment_gets - gets <= 2 * segments + 4); /* An index, and a get for each MiB. */
    rig_close(r);
}

static void a_new_replica_fetches_only_the_tail(void)
{
    unsigned order[RIG_SERVERS_MAX];
    char move[128];
    open_with(4, TIER, TIERED);
    r->noise = true;
    evict(1, 3000, 4);
    NEED(rig_replicas(r, 0, order) == 1);
    uint64_t carried[RIG_SERVERS_MAX], gets = bucket->segment_gets;
    for (unsigned i = 0; i < r->count; i++)
        carried[i] = rig_carried(r, i);
    snprintf(move, sizeof move, "{\"server\":\"s%u\"}", order[0] + 1);
    NEED(rig_await_system(r, 0, "$JS.API.ACCOUNT.STREAM.MOVE.A.S", move, "\"config\""));
    NEED(rig_await_monitor(r, order[0], "JSZ", "\"streams\":0,"));
    NEED(rig_await(r, 0, UPDATE, STREAM TIERED ",\"num_replicas\":4}", "\"config\""));
    for (unsigned i = 0; i < r->count; i++)
        CU_ASSERT_TRUE(rig_await_copy(r, i, 3000) && rig_carried(r, i) - carried[i] < 300000);
    CU_ASSERT_EQUAL(bucket->segment_gets, gets);
    CU_ASSERT_TRUE(has_first(0));
    rig_close(r);
}

static void keys_can_be_added_and_changed(void)
{
    static const char *const steps[] = {TIER ", key: one", TIER ", key: two, prev_key: one",
                                        TIER ", key: two"};
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    for (size_t i = 0; i < 3; i++) {
        r->jetstream = steps[i];
        restart(0, SIM_END_STOP);
        wait_for_objections();
        rig_run(r, 10 * RIG_SECOND);
        CU_ASSERT_TRUE(has_first(0) && !sim_bucket_contains(bucket, "message-"));
    }
    rig_stop(r, 0);
    sim_server_wipe(r->servers[0]);
    rig_start(r, 0);
    CU_ASSERT_TRUE(rig_expect(r, 0, CREATE, recovering(STREAM, "A/S/", 5), "\"config\"") && has_first(0));
    rig_close(r);
}

/* One start with both keys converts the Raft logs too, however that run ends. */
static void a_cluster_needs_its_previous_key_once(void)
{
    static const char *const steps[] = {TIER ", key: two, prev_key: one", TIER ", key: two"};
    static const enum sim_end ends[] = {SIM_END_KILL, SIM_END_POWER, SIM_END_STOP};
    for (size_t end = 0; end < 3; end++) {
        open_with(3, TIER ", key: one", "\"num_replicas\":3," TIERED);
        NEED(rig_await(r, 0, "$JS.API.CONSUMER.CREATE.S.C",
                       "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}", "\"config\""));
        evict(1, 5, 1);
        for (size_t step = 0; step < 2; step++) {
            r->jetstream = steps[step];
            for (unsigned i = 0; i < 3; i++)
                sim_server_end(r->servers[i], ends[end]);
            for (unsigned i = 0; i < 3; i++)
                rig_start(r, i);
            CU_ASSERT_TRUE(has_first(0));
            CU_ASSERT_TRUE(rig_await(r, 0, "$JS.API.CONSUMER.INFO.S.C", "", "\"num_pending\":5"));
        }
        rig_close(r);
    }
}

/* The leader changes its key last, and writes a checkpoint under the old one just before. */
static void a_rolling_key_change_reaches_the_checkpoint(void)
{
    unsigned order[RIG_SERVERS_MAX];
    open_with(3, TIER ", key: one", "\"num_replicas\":3," TIERED);
    evict(1, 5, 1);
    NEED(rig_replicas(r, 0, order) == 3);
    r->jetstream = TIER ", key: two, prev_key: one";
    for (unsigned i = 3; i-- > 0;) {
        if (i == 0)
            evict(6, 10, 1);
        restart(order[i], SIM_END_STOP);
        rig_run(r, 30 * RIG_SECOND);
    }
    wait_for_objections();
    r->jetstream = TIER ", key: two";
    for (unsigned i = 0; i < 3; i++) {
        rig_stop(r, i);
        sim_server_wipe(r->servers[i]);
    }
    for (unsigned i = 0; i < 3; i++)
        rig_start(r, i);
    CU_ASSERT_TRUE(rig_await(r, 0, CREATE, recovering(STREAM, "A/S/", 10), "\"config\"") && has_first(0));
    rig_close(r);
}

static void replicas_recall_large_records(void)
{
    open_with(3, TIER, TIERED ",\"num_replicas\":3");
    evict(1, 2000, 2);
    NEED(rig_await(r, 0, UPDATE, STREAM UNTIERED ",\"num_replicas\":3}", "\"config\""));
    rig_run(r, 10 * RIG_SECOND);
    CU_ASSERT_EQUAL(objects(), 0);
    NEED(has_first(0) && rig_publish(r, 0, 2001, 2001, 2, 100));
    for (unsigned i = 0; i < r->count; i++)
        CU_ASSERT_TRUE(rig_await_copy(r, i, 2001));
    rig_close(r);
}

static void a_recall_keeps_the_checkpoint_until_it_ends(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    object_with(".seg")->bytes.ptr[0] ^= 1;
    NEED(rig_await(r, 0, UPDATE, STREAM UNTIERED ",\"num_replicas\":1}", "\"config\""));
    rig_run(r, 10 * RIG_SECOND);
    NEED(sim_bucket_count(bucket, ".ckpt") == 1);
    object_with(".seg")->bytes.ptr[0] ^= 1;
    rig_run(r, 20 * RIG_SECOND);
    CU_ASSERT_TRUE(objects() == 0 && has_first(0));
    rig_close(r);
}

static void a_recall_keeps_messages_that_never_expire(void)
{
    char update[320];
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        open_with(servers, TIER, servers == 1 ? TIERED : TIERED ",\"num_replicas\":3");
        /* Only a copy can bring a TTL into a stream that does not allow them. */
        NEED(rig_await(r, 0, "$JS.API.STREAM.CREATE.O",
                       "{\"name\":\"O\",\"subjects\":[\"o\"],\"allow_msg_ttl\":true}", "\"config\""));
        evict(1, 5, 1);
        snprintf(update, sizeof update, STREAM TIERED ",\"num_replicas\":%u,\"sources\":[{\"name\":\"O\"}]}",
                 servers);
        NEED(rig_await(r, 0, UPDATE, update, "\"config\""));
        sim_client_send(rig_client(r, 0, false), "HPUB o 29 29\r\nNATS/1.0\r\nNats-TTL: never\r\n\r\n\r\n");
        NEED(rig_await(r, 0, INFO, "", "\"last_seq\":6,"));
        evict(7, 10, 1);
        snprintf(update, sizeof update,
                 STREAM UNTIERED ",\"num_replicas\":%u,\"allow_msg_ttl\":true,\"max_age\":1000000000}",
                 servers);
        NEED(rig_await(r, 0, UPDATE, update, "\"config\""));
        rig_run(r, 20 * RIG_SECOND);
        CU_ASSERT_TRUE(rig_expect(r, 0, GET, "{\"seq\":6}", "\"subject\":\"o\""));
        for (unsigned i = 0; i < servers; i++) {
            NEED(servers == 1 || rig_lead(r, i));
            CU_ASSERT_TRUE(rig_await(r, i, INFO, "", "\"state\":{\"messages\":1,"));
        }
        rig_close(r);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(unsupported_streams_are_refused),
    UNIT_TEST(a_stream_that_is_off_needs_no_tier),
    UNIT_TEST(a_recall_downloads_whole_chunks),
    UNIT_TEST(a_new_replica_fetches_only_the_tail),
    UNIT_TEST(keys_can_be_added_and_changed),
    UNIT_TEST(a_cluster_needs_its_previous_key_once),
    UNIT_TEST(a_rolling_key_change_reaches_the_checkpoint),
    UNIT_TEST(replicas_recall_large_records),
    UNIT_TEST(a_recall_keeps_the_checkpoint_until_it_ends),
    UNIT_TEST(a_recall_keeps_messages_that_never_expire),
};
UNIT_MAIN("tiered streams: settings", tests)
