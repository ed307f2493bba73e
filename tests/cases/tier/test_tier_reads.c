/* Reads, consumers and publishes that need messages in the tier. */
#include "cases.h"

#define RESET "$JS.API.CONSUMER.RESET.S.c"
#define NEXT  "$JS.API.CONSUMER.MSG.NEXT.S.c"

static void an_outage_shows_and_fails_only_requests(void)
{
    open_with(1, TIER, TIERED ",\"allow_direct\":true,\"discard\":\"new\",\"max_msgs\":30");
    evict(1, 20, 2);
    bucket->faults.down = true;
    restart(0, SIM_END_STOP);
    NEED(rig_publish(r, 0, 21, 30, 2, 100));
    CU_ASSERT_TRUE(rig_expect(r, 0, "s.1", "", "maximum messages exceeded"));
    CU_ASSERT_TRUE(rig_await(r, 0, GET, "{\"seq\":1}", "the tier is unavailable"));
    CU_ASSERT_TRUE(rig_await(r, 0, "$JS.API.DIRECT.GET.S", "{\"seq\":1}", "500 Tier Unavailable"));
    CU_ASSERT_TRUE(rig_await(r, 0, "$JS.API.STREAM.PURGE.S", "{\"seq\":9}", "the tier is unavailable"));
    CU_ASSERT_TRUE(rig_await_monitor(r, 0, "HEALTHZ", "200,\"midge_warning\":\"JetStream stream"));
    CU_ASSERT_TRUE(rig_await_system(r, 0, "$SYS.REQ.SERVER.PING.HEALTHZ",
                                    "{\"account\":\"A\",\"stream\":\"S\"}", "\"status_code\":503"));
    bucket->faults.down = false;
    CU_ASSERT_TRUE(
        has_first(0) &&
        rig_await_monitor(r, 0, "HEALTHZ", "200,\"midge_warning\":\"1 stream is at or near its limit"));
    CU_ASSERT_PTR_NULL(strstr(r->reply, "tier"));
    rig_close(r);
}

static void filters_skip_segments_and_small_ones_merge(void)
{
    open_with(1, TIER, TIERED);
    for (uint64_t first = 1; first <= 41; first += 10)
        evict(first, first + 9, first == 41 ? 2 : 1);
    restart(0, SIM_END_STOP);
    uint64_t gets = bucket->segment_gets;
    CU_ASSERT_TRUE(rig_expect(r, 0, GET, "{\"seq\":1,\"next_by_subj\":\"*.1\"}", "\"seq\":41,"));
    CU_ASSERT_EQUAL(bucket->segment_gets - gets, 2); /* one index and one chunk */
    for (uint64_t first = 51; first < 400; first += 10)
        evict(first, first + 9, 2);
    wait_for_objections();
    CU_ASSERT_TRUE(sim_bucket_count(bucket, ".seg") < 16 && has_first(0));
    rig_close(r);
}

static void publishes_remember_evicted_messages(void)
{
    open_with(1, TIER, TIERED);
    NEED(publish_with("Nats-Msg-Id: a", "\"seq\":1}") && publish_with("Nats-Msg-Id: b", "\"seq\":2}"));
    NEED(rig_await(r, 0, INFO, "", EVICTED));
    bucket->faults.down = true;
    restart(0, SIM_END_KILL);
    CU_ASSERT_TRUE(publish_with("Nats-Msg-Id: b", "duplicate"));
    CU_ASSERT_TRUE(publish_with("Nats-Expected-Last-Subject-Sequence: 2", "\"seq\":3}"));
    rig_close(r);
}

static void the_last_of_each_subject_is_found(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 20, 4);
    restart(0, SIM_END_STOP);
    NEED(rig_expect(r, 0, "$JS.API.CONSUMER.CREATE.S.c",
                    "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\","
                    "\"deliver_policy\":\"last_per_subject\",\"filter_subject\":\"s.*\"}}",
                    "\"num_pending\":4"));
    CU_ASSERT_TRUE(rig_expect(r, 0, NEXT, "", "message-17-"));
    NEED(rig_expect(r, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":17}", SUCCESS));
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.CONSUMER.INFO.S.c", "", "\"num_ack_pending\":0"));
    rig_close(r);
}

static void restart_all(unsigned servers, enum sim_end how)
{
    for (unsigned i = 0; i < servers; i++)
        restart(i, how);
}

/* Creates the consumer c, which starts at the time of message 11 of 20, in the middle of a segment. */
static void open_with_a_start_by_time(unsigned servers)
{
    char fields[128];
    open_with(servers, TIER, servers == 1 ? "\"num_replicas\":1" : "\"num_replicas\":3");
    NEED(rig_publish(r, 0, 1, 10, 2, 100) && rig_publish(r, 0, 11, 15, 2, 100));
    NEED(rig_await(r, 0, UPDATE, servers == 1 ? STREAM TIERED "}" : STREAM TIERED ",\"num_replicas\":3}",
                   "\"config\""));
    evict(16, 20, 2);
    NEED(rig_await(r, 0, GET, "{\"seq\":11}", "\"time\":"));
    const char *time = strstr(r->reply, "\"time\":") + strlen("\"time\":");
    snprintf(fields, sizeof fields, "\"deliver_policy\":\"by_start_time\",\"opt_start_time\":%.*s",
             (int)strcspn(time, ",}"), time);
    restart_all(servers, SIM_END_STOP);
    NEED(rig_await(r, 0, "$JS.API.CONSUMER.CREATE.S.c", consumer_with("c", fields), "\"num_pending\":10"));
}

/* Mirrors and sources take an earlier position in this reply for a sign of a recreated origin. */
static void a_start_by_time_is_reported_after_a_download(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        open_with_a_start_by_time(servers);
        CU_ASSERT_PTR_NOT_NULL(strstr(r->reply, "\"delivered\":{\"consumer_seq\":0,\"stream_seq\":10}"));
        rig_close(r);
    }
}

/* Leaves c at the stream's end, so that no server has a reason to download the index of its start. */
static void forget_the_start(unsigned servers)
{
    NEED(rig_expect(r, 0, RESET, "{\"seq\":20}", "\"reset_seq\":20") &&
         rig_expect(r, 0, NEXT, "", "message-20-"));
    rig_run(r, RIG_SECOND);
    restart_all(servers, SIM_END_KILL);
    NEED(rig_await(r, 0, "$JS.API.CONSUMER.INFO.S.c", "", "\"num_pending\":0"));
    rig_run(r, 15 * RIG_SECOND);
}

static void a_reset_waits_for_the_index_of_its_start_time(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        open_with_a_start_by_time(servers);
        bucket->faults.delay = RIG_SECOND / 4;
        forget_the_start(servers);
        CU_ASSERT_TRUE(rig_expect(r, 0, RESET, "{\"seq\":10}", "below start time"));
        forget_the_start(servers);
        NEED(servers == 1 || rig_expect(r, 0, "$JS.API.CONSUMER.LEADER.STEPDOWN.S.c", "", SUCCESS));
        CU_ASSERT_TRUE(rig_expect(r, 0, RESET, "{\"seq\":11}", "\"reset_seq\":11"));
        CU_ASSERT_TRUE(rig_expect(r, 0, NEXT, "", "message-11-"));
        forget_the_start(servers);
        bucket->faults.down = true;
        CU_ASSERT_TRUE(rig_await(r, 0, RESET, "{\"seq\":12}", "the tier is unavailable"));
        NEED(rig_publish(r, 0, 21, 21, 2, 100));
        CU_ASSERT_TRUE(rig_expect(r, 0, NEXT, "", "message-21-"));
        rig_close(r);
    }
}

static void a_get_and_a_new_source_download_little(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 2000, 2);
    restart(0, SIM_END_KILL);
    uint64_t before = bucket->segment_bytes;
    NEED(has_first(0) && rig_expect(r, 0, "$JS.API.STREAM.CREATE.O", "{\"name\":\"O\"}", "\"config\"") &&
         rig_expect(r, 0, "O", "", "\"seq\":1"));
    NEED(rig_expect(r, 0, UPDATE, STREAM TIERED ",\"sources\":[{\"name\":\"O\"}]}", "\"config\""));
    CU_ASSERT_TRUE(rig_await(r, 0, INFO, "", "\"messages\":2001,") &&
                   bucket->segment_bytes - before < 100000);
    rig_close(r);
}

static void a_source_resumes_after_a_crash_during_an_outage(void)
{
    open_with(1, TIER, TIERED ",\"sources\":[{\"name\":\"O\"}]");
    NEED(rig_expect(r, 0, "$JS.API.STREAM.CREATE.O", "{\"name\":\"O\"}", "\"config\"") &&
         rig_expect(r, 0, "O", "", "\"seq\":1") && rig_await(r, 0, INFO, "", "\"messages\":1,"));
    evict(2, 20, 2);
    bucket->faults.down = true;
    restart(0, SIM_END_POWER);
    NEED(rig_await(r, 0, "O", "new", "\"seq\":2"));
    CU_ASSERT_TRUE(rig_await(r, 0, GET, "{\"seq\":21}", "\"data\":\"bmV3\""));
    rig_close(r);
}

static void consumers_report_during_an_outage(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 20, 2);
    bucket->faults.down = true;
    restart(0, SIM_END_STOP);
    CU_ASSERT_TRUE(rig_expect(
        r, 0, "$JS.API.CONSUMER.CREATE.S.c",
        consumer_with(
            "c", "\"filter_subject\":\"s.1\",\"deliver_policy\":\"by_start_sequence\",\"opt_start_seq\":9"),
        "\"num_pending\":10"));
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.CONSUMER.LIST.S", "", "num_pending"));
    bucket->faults.down = false;
    CU_ASSERT_TRUE(rig_await(r, 0, "$JS.API.CONSUMER.INFO.S.c", "", "\"num_pending\":6"));
    rig_close(r);
}

/* Clients take a count of 0 for an empty list. */
static void a_list_that_waits_for_the_tier_is_not_empty(void)
{
    open_with(1, "tier { url: \"file:///tier\", subject_cache: 0 }", TIERED);
    NEED(rig_publish(r, 0, 1, 3000, 3000, 20) && rig_await(r, 0, INFO, "", EVICTED));
    bucket->faults.down = true;
    restart(0, SIM_END_STOP);
    const char *config =
        consumer_with("c", "\"deliver_policy\":\"last_per_subject\",\"filter_subject\":\"s.*\"");
    CU_ASSERT_TRUE(rig_await(r, 0, "$JS.API.CONSUMER.CREATE.S.c", config, "\"num_pending\":3000,"));
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.CONSUMER.INFO.S.c", "", "\"num_pending\":3000,"));
    rig_close(r);
}

static void a_mirror_gets_heartbeats_during_an_outage(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 20, 2);
    bucket->faults.down = true;
    restart(0, SIM_END_STOP);
    NEED(rig_expect(r, 0, "$JS.API.STREAM.CREATE.M", "{\"name\":\"M\",\"mirror\":{\"name\":\"S\"}}",
                    "\"config\""));
    rig_run(r, 8 * RIG_SECOND);
    NEED(rig_expect(r, 0, "$JS.API.STREAM.INFO.M", "", "\"active\":"));
    int64_t active = strtoll(strstr(r->reply, "\"active\":") + strlen("\"active\":"), NULL, 10);
    CU_ASSERT_TRUE(active >= 0 && active < 2 * RIG_SECOND);
    rig_close(r);
}

static void folded_segments_answer_for_their_subjects(void)
{
    static const char *const tiers[] = {TIER, "tier { url: \"file:///tier\", subject_cache: 0 }"};
    for (unsigned i = 0; i < 2; i++) {
        open_with(1, tiers[i], TIERED);
        for (uint64_t first = 1; first < 9000; first += 3000)
            NEED(rig_publish(r, 0, first, first + 2999, 3000, 20) && rig_await(r, 0, INFO, "", EVICTED));
        restart(0, SIM_END_STOP);
        NEED(rig_await(r, 0, INFO, "", i == 0 ? "\"num_subjects\":3000," : EVICTED));
        CU_ASSERT_EQUAL(strstr(r->reply, "\"counts_estimated\":true") != NULL, i == 1);
        CU_ASSERT_TRUE(strtoul(strstr(r->reply, "manifest_bytes\":") + 16, NULL, 10) <
                       (i == 0 ? 125000 : 2000));
        CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "{\"subjects_filter\":\"*.77\"}", "{\"s.77\":3}"));
        CU_ASSERT_TRUE(rig_expect(r, 0, PURGE, "{\"filter\":\"s.78\"}", "\"purged\":3") &&
                       rig_expect(r, 0, INFO, "", "\"messages\":8997,"));
        CU_ASSERT_TRUE(publish_with("Nats-Expected-Last-Subject-Sequence: 0", "sequence: 9000"));
        CU_ASSERT_TRUE(
            rig_expect(r, 0, "$JS.API.CONSUMER.CREATE.S.a",
                       consumer_with("a", "\"deliver_policy\":\"last\",\"filter_subject\":\"s.5\""),
                       "\"num_pending\":1,"));
        CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.CONSUMER.MSG.NEXT.S.a", "", "message-6005-"));
        CU_ASSERT_TRUE(rig_expect(
            r, 0, "$JS.API.CONSUMER.CREATE.S.b",
            consumer_with("b", "\"deliver_policy\":\"last_per_subject\",\"filter_subject\":\"s.*\""),
            "\"num_pending\":2999,"));
        CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.CONSUMER.MSG.NEXT.S.b", "", "message-6001-"));
        rig_close(r);
    }
}

static void the_last_id_outlives_its_message_and_a_crash(void)
{
    open_with(1, TIER, TIERED);
    NEED(publish_with("Nats-Msg-Id: a", "\"seq\":1}") && rig_await(r, 0, INFO, "", EVICTED));
    bucket->faults.down = true;
    restart(0, SIM_END_KILL);
    CU_ASSERT_TRUE(publish_with("Nats-Expected-Last-Msg-Id: a", "\"seq\":2}"));
    rig_close(r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_outage_shows_and_fails_only_requests),
    UNIT_TEST(filters_skip_segments_and_small_ones_merge),
    UNIT_TEST(publishes_remember_evicted_messages),
    UNIT_TEST(the_last_of_each_subject_is_found),
    UNIT_TEST(a_start_by_time_is_reported_after_a_download),
    UNIT_TEST(a_reset_waits_for_the_index_of_its_start_time),
    UNIT_TEST(a_get_and_a_new_source_download_little),
    UNIT_TEST(a_source_resumes_after_a_crash_during_an_outage),
    UNIT_TEST(consumers_report_during_an_outage),
    UNIT_TEST(a_list_that_waits_for_the_tier_is_not_empty),
    UNIT_TEST(a_mirror_gets_heartbeats_during_an_outage),
    UNIT_TEST(folded_segments_answer_for_their_subjects),
    UNIT_TEST(the_last_id_outlives_its_message_and_a_crash),
};
UNIT_MAIN("tiered streams: reads", tests)
