/* Deleting objects, and scarce space and bandwidth. */
#include "jetstream/node/view.h"
#include "server/server_private.h"
#include "tier/service_private.h"

#include "cases.h"
#include "sim/operator_rig.h"

static void old_messages_expire_without_a_download(void)
{
    open_with(3, TIER,
              "\"num_replicas\":3,\"max_age\":60000000000,\"metadata\":{\"midge.tier.local_age\":\"5s\"}");
    evict(1, 1, 1);
    rig_run(r, 20 * RIG_SECOND);
    evict(2, 50, 3);
    uint64_t gets = bucket->segment_gets;
    NEED(rig_await(r, 0, INFO, "", "\"messages\":49,"));
    CU_ASSERT_EQUAL(bucket->segment_gets, gets);
    bucket->faults.down = true;
    NEED(rig_publish(r, 0, 51, 60, 1, 100));
    NEED(rig_await(r, 0, INFO, "", "\"messages\":10,") && rig_await(r, 0, INFO, "", "\"messages\":0,"));
    bucket->faults.down = false;
    rig_run(r, 20 * RIG_SECOND);
    CU_ASSERT_EQUAL(sim_bucket_count(bucket, ".seg"), 0);
    rig_close(r);
}

static void a_name_can_be_used_again(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    NEED(rig_expect(r, 0, DELETE, "", SUCCESS) && create(TIERED));
    evict(1, 7, 1);
    restart(0, SIM_END_POWER);
    rig_run(r, 10 * RIG_SECOND);
    CU_ASSERT_TRUE(rig_await_copy(r, 0, 7) && has_first(0) && sim_bucket_count(bucket, ".ckpt") == 1);
    NEED(rig_await_system(r, 0, "$JS.API.ACCOUNT.PURGE.A", "", "true"));
    wait_for_objections();
    rig_run(r, 10 * RIG_SECOND);
    CU_ASSERT_EQUAL(objects(), 0);
    rig_close(r);
}

/* Returns true as soon as the bucket has two segments and the manifest none. That depends on the delays. */
static bool uploads_overtake(void)
{
    NEED(create("\"num_replicas\":1") && rig_publish(r, 0, 1, 400, 2, 1000));
    bucket->faults.delay = 5 * RIG_SECOND;
    NEED(rig_expect(
        r, 0, UPDATE,
        STREAM "\"metadata\":{\"midge.tier.upload_interval\":\"\",\"midge.tier.local_bytes\":\"400000\"}}",
        "\"config\""));
    for (int i = 0; i < 6000 && sim_bucket_count(bucket, ".seg") < 2; i++)
        rig_run(r, 10 * RIG_MS);
    bucket->faults.delay = 0;
    return sim_bucket_count(bucket, ".seg") == 2 &&
           strstr(rig_request(r, 0, false, INFO, "", RIG_SECOND), "\"segments\":0,") != NULL;
}

static void parallel_uploads_leave_no_orphans(void)
{
    unsigned seen = 0;
    open_with(1, TIER, NULL);
    for (int round = 0; round < 60 && seen < 2; round++) {
        if (uploads_overtake() && ++seen == 2) {
            restart(0, SIM_END_POWER);
            NEED(rig_await(r, 0, INFO, "", "\"segments\":4,") && has_first(0));
            wait_for_objections();
        }
        NEED(rig_expect(r, 0, DELETE, "", SUCCESS));
        rig_run(r, 10 * RIG_SECOND);
        NEED(objects() == 0);
    }
    CU_ASSERT_EQUAL(seen, 2);
    rig_close(r);
}

/* The erased message is also in a segment that a merge has replaced. */
static void an_erase_and_a_reclaim_do_not_wait(void)
{
    open_with(1, GRACEFUL, TIERED);
    for (uint64_t n = 1; n < 20; n += 2)
        evict(n, n + 1, 1);
    NEED(sim_bucket_count(bucket, ".seg") > 10 &&
         rig_expect(r, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":3}", SUCCESS));
    rig_run(r, 8 * RIG_SECOND);
    CU_ASSERT_FALSE(sim_bucket_contains(bucket, "message-3-"));
    NEED(rig_expect(r, 0, PURGE, "", SUCCESS));
    rig_run(r, 8 * RIG_SECOND);
    NEED(sim_bucket_contains(bucket, "message-4-") &&
         rig_expect(r, 0, UPDATE, WITH("reclaim\":\"9999\""), "\"config\""));
    rig_run(r, 2 * RIG_SECOND);
    CU_ASSERT_EQUAL(sim_bucket_count(bucket, ".seg"), 0);
    rig_close(r);
}

static void removals_free_a_full_bucket(void)
{
    for (uint64_t room = 0; room <= 3000; room += 3000) { /* A checkpoint fits only the second time. */
        open_with(1, GRACEFUL, TIERED);
        evict(1, 50, 1);
        bucket->faults.quota = sim_bucket_size(bucket) + room;
        NEED(rig_publish(r, 0, 51, 60, 1, 1000) && rig_await(r, 0, INFO, "", "cannot upload"));
        NEED(rig_expect(r, 0, PURGE, "{\"keep\":10}", SUCCESS));
        if (room == 0) { /* The stored checkpoint needs the segment, so only the operator gives it up. */
            wait_minutes(1);
            CU_ASSERT_TRUE(sim_bucket_contains(bucket, "message-1-"));
            NEED(rig_expect(r, 0, UPDATE, WITH("reclaim\":\"9999\""), "\"config\""));
        }
        CU_ASSERT_TRUE(
            rig_await(r, 0, INFO, "", "\"uploaded_seq\":60,\"pending_bytes\":0,\"checkpointed\":true"));
        rig_close(r);
    }
}

/* Not even a checkpoint fits. Unlike the limit that it replaces, the lower one is the operator's word. */
static void a_lower_limit_frees_a_full_bucket(void)
{
    open_with(1, GRACEFUL, TIERED);
    evict(1, 50, 1);
    evict(51, 60, 1);
    bucket->faults.quota = sim_bucket_size(bucket) - 1000;
    NEED(rig_publish(r, 0, 61, 62, 1, 1000) && rig_await(r, 0, INFO, "", "cannot upload"));
    NEED(rig_expect(r, 0, UPDATE, STREAM "\"max_msgs\":12," TIERED "}", "\"config\""));
    CU_ASSERT_TRUE(
        rig_await(r, 0, INFO, "", "\"uploaded_seq\":62,\"pending_bytes\":0,\"checkpointed\":true"));
    CU_ASSERT(!sim_bucket_contains(bucket, "message-1-") && sim_bucket_contains(bucket, "message-51-"));
    rig_close(r);
}

/* The bucket has room for a checkpoint, but not for the new messages that replace the old ones. */
static void a_full_bucket_keeps_what_pending_messages_replace(void)
{
    for (unsigned rolls_up = 0; rolls_up < 2; rolls_up++) {
        open_with(1, GRACEFUL, TIERED ",\"allow_rollup_hdrs\":true");
        evict(1, 50, 1);
        bucket->faults.quota = sim_bucket_size(bucket) + 3000;
        NEED(rig_publish(r, 0, 51, 60, 1, 1000) && rig_await(r, 0, INFO, "", "cannot upload"));
        char header[5000] = "Nats-Rollup: all\r\nA: ";
        memset(header + strlen(header), 'x', 4000);
        NEED(rolls_up ? publish_with(header, "\"seq\":61")
                      : rig_expect(r, 0, PURGE, "{\"filter\":\"s.0\",\"seq\":51}", SUCCESS));
        wait_minutes(1);
        CU_ASSERT_TRUE(sim_bucket_contains(bucket, "message-1-"));
        NEED(rig_expect(r, 0, UPDATE,
                        STREAM "\"allow_rollup_hdrs\":true,\"metadata\":{\"midge.tier.reclaim\":\"9999\"}}",
                        "\"config\""));
        CU_ASSERT_TRUE(rig_await(r, 0, INFO, "", "\"pending_bytes\":0,\"checkpointed\":true"));
        rig_close(r);
    }
}

static void an_erase_takes_its_subject_out_of_older_checkpoints(void)
{
    open_with(1, GRACEFUL, TIERED);
    NEED(rig_expect(r, 0, "s.secret", "", "\"seq\":1"));
    evict(2, 5, 1);
    NEED(sim_bucket_contains(bucket, "s.secret") &&
         rig_expect(r, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":1}", SUCCESS));
    rig_run(r, 10 * RIG_SECOND);
    CU_ASSERT_FALSE(sim_bucket_contains(bucket, "s.secret"));
    rig_close(r);
}

/* The erase meets an outage, in which the tier is turned off, or a purge waits for newer messages. Its object
 * goes after a crash too, and without the grace period. */
static void a_late_erase_is_not_forgotten(void)
{
    for (unsigned i = 0; i < 4; i++) {
        const bool turns_off = i % 2 == 0;
        open_with(1, "tier { url: \"file:///tier\" }", TIERED);
        evict(1, 10, 2);
        evict(11, 20, 2);
        NEED(rig_expect(r, 0, GET, "{\"seq\":3}", "\"data\":"));
        bucket->faults.down = true;
        NEED(rig_publish(r, 0, 21, 30, 2, 1000));
        NEED(turns_off ? rig_expect(r, 0, UPDATE, STREAM UNTIERED "}", "\"config\"")
                       : rig_expect(r, 0, PURGE, "{\"filter\":\"s.0\",\"seq\":21}", SUCCESS));
        NEED(rig_expect(r, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":3}", SUCCESS));
        if (i >= 2)
            restart(0, SIM_END_POWER);
        NEED(sim_bucket_contains(bucket, "message-3-"));
        bucket->faults.down = false;
        wait_for_objections();
        wait_minutes(1);
        CU_ASSERT_FALSE(sim_bucket_contains(bucket, "message-3-"));
        rig_close(r);
    }
}

static void step_clock(int64_t ns)
{
    sim_env_skew(sim_server_env(r->servers[0]), ns);
}

static void a_jump_of_the_clock_does_not_shorten_the_grace_period(void)
{
    for (unsigned i = 0; i < 4; i++) {
        open_with(1, "tier { url: \"file:///tier\", deletion_grace: \"20m\" }", TIERED);
        evict(1, 5, 1);
        NEED(rig_expect(r, 0, i < 2 ? PURGE : DELETE, "", SUCCESS));
        wait_minutes(1);
        step_clock(3600 * RIG_SECOND);
        if (i % 2 == 1)
            restart(0, SIM_END_STOP);
        wait_minutes(15);
        CU_ASSERT_TRUE(sim_bucket_contains(bucket, "message-1-"));
        if (i % 2 == 1) /* Frequent restarts do not begin the period again. */
            restart(0, SIM_END_STOP);
        wait_minutes(15);
        CU_ASSERT_FALSE(sim_bucket_contains(bucket, "message-1-"));
        rig_close(r);
    }
}

static void a_clock_that_is_set_back_does_not_keep_messages_on_the_disk(void)
{
    open_with(1, TIER,
              "\"metadata\":{\"midge.tier.local_age\":\"1m\",\"midge.tier.upload_interval\":\"200ms\"}");
    NEED(rig_publish(r, 0, 1, 5, 1, 100) && rig_await(r, 0, INFO, "", "\"uploaded_seq\":5,"));
    step_clock(-3600 * RIG_SECOND);
    wait_minutes(2);
    CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "", EVICTED));
    rig_close(r);
}

/* The server has two threads for its streams' requests, and room for one upload. */
static void a_stuck_stream_holds_up_no_other(void)
{
    open_with(1, TIER, "\"metadata\":{\"midge.tier.upload_interval\":\"5s\"}");
    struct tier_service *service = js_view_options(sim_server_core(r->servers[0])->jetstream)->tier;
    ledger_set_limit(&service->uploads, 3 << 20);
    ledger_set_limit(&service->jobs, 2);
    NEED(rig_await(r, 0, INFO, "", "\"checkpointed\":true"));
    bucket->faults.denied = "A/S/";
    NEED(rig_publish(r, 0, 1, 25, 1, 100000) && rig_await(r, 0, INFO, "", "cannot upload"));
    NEED(rig_expect(r, 0, "$JS.API.STREAM.CREATE.M",
                    "{\"name\":\"M\",\"sources\":[{\"name\":\"S\"}],\"metadata\":{\"midge.tier.upload_"
                    "interval\":\"5s\"}}",
                    "\"config\""));
    CU_ASSERT_TRUE(rig_await(r, 0, "$JS.API.STREAM.INFO.M", "", "\"uploaded_seq\":25,"));
    bucket->faults.denied = NULL;
    CU_ASSERT_TRUE(rig_await(r, 0, INFO, "", "\"uploaded_seq\":25,"));
    rig_close(r);
}

static void the_cache_yields_to_writes(void)
{
    open_with(1, "max_file: 400000, tier { url: \"file:///tier\", cache: 100000 }", TIERED);
    evict(1, 30, 1);
    NEED(has_first(0) &&
         rig_expect(r, 0, UPDATE,
                    STREAM
                    "\"metadata\":{\"midge.tier.local_bytes\":\"\",\"midge.tier.upload_interval\":\"1h\"}}",
                    "\"config\""));
    CU_ASSERT_TRUE(rig_publish(r, 0, 31, 415, 1, 1000) && has_first(0));
    CU_ASSERT_TRUE(rig_await_monitor(r, 0, "JSZ", "\"storage\":397705,"));
    rig_close(r);
}

#define REMOVE "$JS.API.STREAM.MSG.DELETE.S"

/* A follower replays an erase, and gets a plain delete before it can load the rewritten segment's index. */
static void a_replayed_erase_causes_no_second_rewrite(void)
{
    char key[BUCKET_KEY_MAX];
    open_with(3, TIER, "\"num_replicas\":3,\"metadata\":{\"midge.tier.upload_interval\":\"200ms\"}");
    NEED(rig_lead(r, 0) && rig_publish(r, 0, 1, 20, 1, 100) &&
         rig_await(r, 0, INFO, "", "\"uploaded_seq\":20,"));
    NEED(rig_expect(r, 0, REMOVE, "{\"seq\":5}", SUCCESS));
    rig_run(r, 5 * RIG_SECOND);
    NEED(!sim_bucket_contains(bucket, "message-5-"));
    memcpy(key, object_with(".seg")->key, sizeof key);
    bucket->faults.down = true;
    restart(1, SIM_END_KILL);
    NEED(rig_await(r, 0, REMOVE, "{\"seq\":9,\"no_erase\":true}", SUCCESS) && rig_await_copy(r, 1, 18));
    restart(1, SIM_END_STOP);
    bucket->faults.down = false;
    NEED(rig_lead(r, 1));
    rig_run(r, 20 * RIG_SECOND);
    CU_ASSERT_EQUAL(sim_bucket_count(bucket, key), 1);
    rig_close(r);
}

static void an_erase_reaches_a_message_that_was_removed_before(void)
{
    static const char *const removals[][2] = {
        {PURGE, "{\"filter\":\"s.2\"}"}, {PURGE, "{\"seq\":4}"}, {REMOVE, "{\"seq\":2,\"no_erase\":true}"}};
    for (unsigned i = 0; i < 6; i++) {
        open_with(i < 3 ? 1 : 3, GRACEFUL, i < 3 ? TIERED : TIERED ",\"num_replicas\":3");
        evict(1, 20, 4);
        NEED(rig_expect(r, 0, removals[i % 3][0], removals[i % 3][1], SUCCESS));
        NEED(rig_expect(r, 0, REMOVE, "{\"seq\":2}", "found"));
        rig_run(r, 8 * RIG_SECOND);
        CU_ASSERT_FALSE(sim_bucket_contains(bucket, "message-2-"));
        rig_close(r);
    }
}

static void a_damaged_segment_holds_up_no_other_erase(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    evict(6, 10, 1);
    object_with(".seg")->bytes.ptr[0] ^= 1;
    NEED(rig_expect(r, 0, REMOVE, "{\"seq\":1}", SUCCESS) &&
         rig_expect(r, 0, REMOVE, "{\"seq\":7}", SUCCESS));
    wait_minutes(1);
    CU_ASSERT_FALSE(sim_bucket_contains(bucket, "message-7-"));
    rig_close(r);
}

static void uploaded_messages_yield_to_writes(void)
{
    open_with(1, "max_file: 400000, " TIER,
              "\"metadata\":{\"midge.tier.local_age\":\"1h\",\"midge.tier.upload_interval\":\"200ms\"}");
    for (uint64_t n = 1; n < 600; n += 20) {
        NEED(rig_publish(r, 0, n, n + 19, 1, 1000));
        rig_run(r, RIG_SECOND);
    }
    CU_ASSERT_TRUE(has_first(0));
    rig_close(r);
}

/* The tiered stream gets no request while the other one fills the disk. */
static void an_idle_stream_yields_to_writes(void)
{
    open_with(1, "max_file: 400000, " TIER,
              "\"metadata\":{\"midge.tier.local_age\":\"9h\",\"midge.tier.upload_interval\":\"1h\"}");
    NEED(rig_publish(r, 0, 1, 300, 1, 1000));
    wait_minutes(15);
    NEED(rig_expect(r, 0, "$JS.API.STREAM.CREATE.P", "{\"name\":\"P\",\"subjects\":[\"p\"]}", "\"config\""));
    char body[2000] = {0};
    memset(body, 'x', sizeof body - 1);
    for (int i = 0; i < 150; i++) {
        NEED(rig_expect(r, 0, "p", body, "\"seq\":") && strstr(r->reply, "error") == NULL);
        rig_run(r, 100 * RIG_MS);
    }
    CU_ASSERT_TRUE(has_first(0));
    rig_close(r);
}

static void a_recall_waits_for_room_and_says_so(void)
{
    open_with(1, "max_file: 100000, " TIER, TIERED);
    evict(1, 80, 1);
    evict(81, 160, 1);
    NEED(rig_expect(r, 0, UPDATE, STREAM UNTIERED ",\"num_replicas\":1}", "\"config\""));
    NEED(rig_await(r, 0, INFO, "", "would exceed max_file_store") && rig_publish(r, 0, 161, 161, 1, 1000));
    CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "", "\"state\":\"recalling\""));
    CU_ASSERT_PTR_NULL(strstr(r->reply, "\"pending_bytes\":0,"));
    NEED(rig_expect(r, 0, PURGE, "{\"keep\":50}", SUCCESS));
    CU_ASSERT_TRUE(rig_await(r, 0, INFO, "", "\"state\":\"off\"") && rig_await_copy(r, 0, 50));
    rig_close(r);
}

static void make_single_skips_no_log_of_a_tiered_stream(void)
{
    static struct operator_rig o;
    open_with(3, TIER, "\"num_replicas\":3," TIERED);
    evict(1, 5, 1);
    rig_kill(r, 0);
    o.rig = *r;
    CU_ASSERT_FALSE(operator_change(&o, 0, operator_make_single, NULL, 0));
    rig_start(r, 0);
    NEED(rig_await_copy(r, 0, 5));
    rig_stop(r, 0);
    CU_ASSERT_TRUE(operator_change(&o, 0, operator_make_single, NULL, 0));
    rig_close(r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(make_single_skips_no_log_of_a_tiered_stream),

    UNIT_TEST(an_idle_stream_yields_to_writes),
    UNIT_TEST(a_recall_waits_for_room_and_says_so),
    UNIT_TEST(a_damaged_segment_holds_up_no_other_erase),
    UNIT_TEST(uploaded_messages_yield_to_writes),
    UNIT_TEST(a_replayed_erase_causes_no_second_rewrite),
    UNIT_TEST(an_erase_reaches_a_message_that_was_removed_before),
    UNIT_TEST(old_messages_expire_without_a_download),
    UNIT_TEST(a_name_can_be_used_again),
    UNIT_TEST(parallel_uploads_leave_no_orphans),
    UNIT_TEST(an_erase_and_a_reclaim_do_not_wait),
    UNIT_TEST(a_full_bucket_keeps_what_pending_messages_replace),
    UNIT_TEST(an_erase_takes_its_subject_out_of_older_checkpoints),
    UNIT_TEST(a_late_erase_is_not_forgotten),
    UNIT_TEST(a_jump_of_the_clock_does_not_shorten_the_grace_period),
    UNIT_TEST(a_clock_that_is_set_back_does_not_keep_messages_on_the_disk),
    UNIT_TEST(removals_free_a_full_bucket),
    UNIT_TEST(a_lower_limit_frees_a_full_bucket),
    UNIT_TEST(a_stuck_stream_holds_up_no_other),
    UNIT_TEST(the_cache_yields_to_writes),
};
UNIT_MAIN("tiered streams: space", tests)
