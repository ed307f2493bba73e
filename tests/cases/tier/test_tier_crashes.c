/* Disks that fail or lose files, and a manifest that lags behind its disk. */
#include "cases.h"
#include "store/files.h"

static void a_damaged_manifest_is_replaced_or_named(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        open_with(servers, TIER, servers == 1 ? TIERED : TIERED ",\"num_replicas\":3");
        evict(1, 20, 2);
        rig_stop(r, 0);
        NEED(sim_disk_flip(sim_server_disk(r->servers[0]), RIG_STREAM_DIR "/tier.db", 40, 1) == 0);
        rig_start(r, 0);
        CU_ASSERT_TRUE(servers == 1 ? rig_await_monitor(r, 0, "HEALTHZ", "could not be recovered")
                                    : rig_await_copy(r, 0, 20) && rig_lead(r, 0) && has_first(0));
        rig_close(r);
    }
}

/* A recall has ended the tier in the configuration, but the bucket still has the only copy. */
static void a_deleted_manifest_is_replaced_or_named(void)
{
    for (unsigned i = 0; i < 3; i++) {
        bool replicated = i == 0, recalls = i == 2;
        open_with(replicated ? 3 : 1, TIER, replicated ? TIERED ",\"num_replicas\":3" : TIERED);
        struct disk *disk = sim_disk_base(sim_server_disk(r->servers[0]));
        evict(1, 20, 2);
        bucket->faults.down = recalls;
        NEED(!recalls || rig_expect(r, 0, UPDATE, STREAM UNTIERED ",\"num_replicas\":1}", "\"config\""));
        rig_stop(r, 0);
        NEED(disk_unlink(disk, RIG_STREAM_DIR "/tier.db") == 0);
        rig_start(r, 0);
        CU_ASSERT_TRUE(replicated ? rig_await_copy(r, 0, 20) && rig_lead(r, 0) && has_first(0)
                                  : rig_await_monitor(r, 0, "HEALTHZ", "could not be recovered"));
        rig_close(r);
    }
}

static void a_crash_in_the_first_save_is_no_loss_of_the_manifest(void)
{
    for (unsigned call = 1; call <= 40; call++) {
        open_with(1, TIER, TIERED);
        NEED(rig_publish(r, 0, 1, 1, 1, 100));
        struct sim_disk *disk = sim_server_disk(r->servers[0]);
        sim_disk_cut_at(disk, call);
        rig_run(r, 3 * RIG_SECOND);
        sim_disk_cut_at(disk, 0);
        restart(0, SIM_END_POWER);
        CU_ASSERT_TRUE(has_first(0));
        evict(2, 3, 1);
        rig_close(r);
    }
}

static void the_tier_serves_what_a_disk_has_lost(void)
{
    open_with(1, TIER, "\"metadata\":{\"midge.tier.upload_interval\":\"200ms\"}");
    NEED(rig_publish(r, 0, 1, 20, 2, 100) && rig_await(r, 0, INFO, "", "\"uploaded_seq\":20,"));
    rig_stop(r, 0);
    NEED(files_remove_tree(sim_disk_base(sim_server_disk(r->servers[0])), RIG_STREAM_DIR "/msgs") ==
         STORE_OK);
    rig_start(r, 0);
    CU_ASSERT_TRUE(has_first(0) && rig_expect(r, 0, "s.1", "", "\"seq\":21}"));
    rig_close(r);
}

/* The object may come back, so only the operator gives its messages up. */
static void messages_that_neither_disk_nor_bucket_has_stay_in_the_manifest(void)
{
    for (unsigned is_down = 0; is_down < 2; is_down++) {
        open_with(1, TIER, "\"metadata\":{\"midge.tier.upload_interval\":\"200ms\"}");
        NEED(rig_publish(r, 0, 1, 20, 2, 100) && rig_await(r, 0, INFO, "", "\"uploaded_seq\":20,"));
        rig_stop(r, 0);
        NEED(files_remove_tree(sim_disk_base(sim_server_disk(r->servers[0])), RIG_STREAM_DIR "/msgs") ==
             STORE_OK);
        sim_bucket_lose(bucket, ".seg");
        bucket->faults.down = is_down;
        rig_start(r, 0);
        rig_run(r, 10 * RIG_SECOND);
        CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "", "\"messages\":20,"));
        CU_ASSERT_TRUE(publish_with("Nats-Expected-Last-Subject-Sequence: 0", "wrong last sequence: 20"));
        rig_close(r);
    }
}

static void consumers_and_limits_count_what_only_the_tier_has(void)
{
    open_with(1, TIER,
              "\"discard\":\"new\",\"max_msgs\":20,\"metadata\":{\"midge.tier.upload_interval\":\"200ms\"}");
    NEED(rig_publish(r, 0, 1, 20, 2, 100) && rig_await(r, 0, INFO, "", "\"uploaded_seq\":20,"));
    NEED(rig_expect(r, 0, "$JS.API.CONSUMER.CREATE.S.P",
                    consumer_with("P", "\"deliver_policy\":\"last_per_subject\",\"filter_subject\":\"s.*\""),
                    "\"config\""));
    rig_stop(r, 0);
    NEED(files_remove_tree(sim_disk_base(sim_server_disk(r->servers[0])), RIG_STREAM_DIR "/msgs") ==
         STORE_OK);
    bucket->faults.down = true;
    rig_start(r, 0);
    rig_run(r, 5 * RIG_SECOND);
    CU_ASSERT_TRUE(rig_expect(r, 0, "s.0", "", "maximum messages exceeded"));
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.CONSUMER.CREATE.S.A",
                              consumer_with("A", "\"deliver_policy\":\"all\""), "\"config\""));
    /* The reply waits for the true start. */
    (void)rig_request(r, 0, false, "$JS.API.CONSUMER.CREATE.S.L",
                      consumer_with("L", "\"deliver_policy\":\"last\",\"filter_subject\":\"s.1\""),
                      RIG_SECOND);
    CU_ASSERT_TRUE(rig_expect(r, 0, PURGE, "{\"seq\":3}", SUCCESS));
    bucket->faults.down = false;
    wait_minutes(1);
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.CONSUMER.MSG.NEXT.S.A", "1", "message-3-"));
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.CONSUMER.MSG.NEXT.S.L", "1", "message-19-"));
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.CONSUMER.MSG.NEXT.S.P", "1", "message-19-"));
    rig_close(r);
}

static void a_rollup_that_fails_removes_nothing(void)
{
    open_with(1, TIER, TIERED ",\"allow_rollup_hdrs\":true");
    evict(1, 5, 1);
    struct sim_disk *disk = sim_server_disk(r->servers[0]);
    sim_disk_fail(disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .error = -ENOSPC});
    CU_ASSERT_TRUE(publish_with("Nats-Rollup: sub", "no space"));
    sim_disk_heal(disk);
    CU_ASSERT_TRUE(rig_await_copy(r, 0, 5) && has_first(0));
    CU_ASSERT_TRUE(publish_with("Nats-Rollup: sub", "\"seq\":6}") && rig_await_copy(r, 0, 1));
    rig_close(r);
}

/* Five messages come back from the tier, and tier.db cannot be written. */
static void recall_without_saving(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    bucket->faults.down = true;
    NEED(rig_expect(r, 0, UPDATE, STREAM UNTIERED ",\"max_msgs\":6,\"allow_rollup_hdrs\":true}",
                    "\"config\""));
    rig_run(r, 2 * RIG_SECOND);
    sim_disk_fail(sim_server_disk(r->servers[0]),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .path = "*/tier.db*", .error = -EIO});
    bucket->faults.down = false;
    rig_run(r, 20 * RIG_SECOND);
    NEED(sim_disk_counts(sim_server_disk(r->servers[0]))->faults > 0);
}

static void limits_hold_after_a_recall_that_was_not_saved(void)
{
    recall_without_saving();
    sim_disk_heal(sim_server_disk(r->servers[0]));
    rig_run(r, 40 * RIG_SECOND);
    NEED(rig_publish(r, 0, 6, 9, 1, 100));
    CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "", "\"messages\":6,"));
    rig_close(r);
}

static void a_rollup_of_recalled_messages_waits_for_the_manifest(void)
{
    recall_without_saving();
    struct sim_client *c = rig_client(r, 0, false);
    sim_client_send(c, "HPUB s.0 _A.1 30 30\r\nNATS/1.0\r\nNats-Rollup: sub\r\n\r\n\r\n");
    rig_run(r, RIG_SECOND);
    NEED(strstr(sim_client_text(c), "\"seq\":6") == NULL);
    CU_ASSERT_PTR_NULL(strstr(rig_monitor(r, 0, "HEALTHZ"), "\"status\":\"ok\""));
    sim_disk_heal(sim_server_disk(r->servers[0]));
    sim_client_expect(c, "\"seq\":6");
    restart(0, SIM_END_POWER);
    CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "", "\"messages\":1,"));
    rig_close(r);
}

/* The limit removes all remote messages. A confirmed delete then makes room for one of them. */
static void a_crash_does_not_undo_a_limit(void)
{
    open_with(1, TIER, "\"max_msgs\":5,\"metadata\":{" KEYS "}");
    evict(1, 5, 1);
    sim_hold_jobs(sim_server_host(r->servers[0]), true); /* No job saves the manifest. */
    NEED(rig_publish(r, 0, 6, 10, 1, 10) && rig_await(r, 0, INFO, "", "\"first_seq\":6,"));
    NEED(rig_expect(r, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":8,\"no_erase\":true}", SUCCESS));
    sim_disk_kill(sim_server_disk(r->servers[0]));
    sim_hold_jobs(sim_server_host(r->servers[0]), false);
    restart(0, SIM_END_KILL);
    CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "", "\"messages\":4,"));
    rig_close(r);
}

/* The purge leaves the segment stale after a crash, so the start cannot see that the disk lacks a message. */
static void a_repeated_delete_completes_one_that_a_crash_has_cut(void)
{
    const char *remove = "$JS.API.STREAM.MSG.DELETE.S", *tenth = "{\"seq\":10,\"no_erase\":true}";
    open_with(1, TIER, "\"metadata\":{\"midge.tier.upload_interval\":\"200ms\"}");
    struct sim_disk *disk = sim_server_disk(r->servers[0]);
    NEED(rig_publish(r, 0, 1, 20, 2, 100) && rig_await(r, 0, INFO, "", "\"uploaded_seq\":20,"));
    NEED(rig_expect(r, 0, PURGE, "{\"filter\":\"s.1\",\"seq\":4}", SUCCESS));
    bucket->faults.down = true;
    sim_disk_fail(disk,
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .path = "*/tier.db*", .error = -EROFS});
    (void)rig_request(r, 0, false, remove, tenth, RIG_SECOND);
    restart(0, SIM_END_KILL);
    rig_run(r, RIG_SECOND);
    CU_ASSERT_PTR_NULL(strstr(rig_request(r, 0, false, remove, tenth, RIG_SECOND), "not found"));
    sim_disk_heal(disk);
    rig_close(r);
}

/* Uploads two segments of `size` messages, and kills the server when only its disk has deleted the last but
 * one. */
static void interrupt_a_delete(unsigned size, char first_object[BUCKET_KEY_MAX])
{
    char text[64];
    open_with(1, TIER, "\"metadata\":{\"midge.tier.upload_interval\":\"200ms\"}");
    struct sim_disk *disk = sim_server_disk(r->servers[0]);
    for (unsigned last = size; last <= 2 * size; last += size) {
        snprintf(text, sizeof text, "\"uploaded_seq\":%u,", last);
        NEED(rig_publish(r, 0, last - size + 1, last, 2, 100) && rig_await(r, 0, INFO, "", text));
        rig_run(r, 3 * RIG_SECOND);
        if (last == size)
            memcpy(first_object, object_with(".seg")->key, BUCKET_KEY_MAX);
    }
    bucket->faults.down = true;
    sim_disk_fail(disk,
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .path = "*/tier.db*", .error = -EROFS});
    snprintf(text, sizeof text, "{\"seq\":%u,\"no_erase\":true}", 2 * size - 1);
    (void)rig_request(r, 0, false, "$JS.API.STREAM.MSG.DELETE.S", text, RIG_SECOND);
    sim_server_end(r->servers[0], SIM_END_KILL);
    sim_disk_heal(disk);
    bucket->faults.down = false;
}

static bool has_message(unsigned seq)
{
    char body[32];
    snprintf(body, sizeof body, "{\"seq\":%u}", seq);
    return rig_expect(r, 0, GET, body, "\"data\":");
}

static void an_incomplete_disk_keeps_the_messages_of_lost_objects(void)
{
    enum { ONE, ALL_SEGMENTS, WHOLE_BUCKET, KINDS };
    char first[BUCKET_KEY_MAX];
    for (unsigned size = 20; size <= 2000; size *= 100) {
        for (unsigned kind = ONE; kind < KINDS; kind++) {
            interrupt_a_delete(size, first);
            sim_bucket_lose(bucket, kind == ONE ? first : kind == ALL_SEGMENTS ? ".seg" : "A/");
            rig_start(r, 0);
            CU_ASSERT_TRUE(has_message(1));
            rig_run(r, 30 * RIG_SECOND);
            CU_ASSERT_TRUE(kind != ONE || has_message(2 * size - 1));
            restart(0, SIM_END_POWER);
            CU_ASSERT_TRUE(has_message(1) && has_message(size) && has_message(2 * size));
            rig_close(r);
        }
    }
}

static void only_reads_of_an_incomplete_segment_wait_for_the_bucket(void)
{
    enum { RUNS_ON, RESTARTS, TURNS_OFF, KINDS };
    char first[BUCKET_KEY_MAX];
    for (unsigned kind = RUNS_ON; kind < KINDS; kind++) {
        interrupt_a_delete(20, first);
        bucket->faults.down = true;
        rig_start(r, 0);
        CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "", "\"messages\":40,"));
        CU_ASSERT_TRUE(rig_expect(r, 0, "s.new", "x", "\"seq\":41}") && has_message(41));
        CU_ASSERT_TRUE(rig_expect(r, 0, GET, "{\"last_by_subj\":\"s.new\"}", "\"seq\":41,"));
        rig_run(r, 5 * RIG_SECOND);
        CU_ASSERT_TRUE(rig_expect(r, 0, GET, "{\"seq\":39}", store_rc_text(STORE_UNAVAILABLE)));
        CU_ASSERT_TRUE(rig_expect(r, 0, GET, "{\"last_by_subj\":\"s.1\"}", store_rc_text(STORE_UNAVAILABLE)));
        if (kind == TURNS_OFF)
            sim_bucket_lose(bucket, first);
        if (kind == RESTARTS)
            restart(0, SIM_END_POWER);
        NEED(kind != TURNS_OFF || rig_expect(r, 0, UPDATE, STREAM UNTIERED "}", "\"config\""));
        rig_run(r, 5 * RIG_SECOND);
        bucket->faults.down = false;
        wait_minutes(1);
        CU_ASSERT_TRUE(has_message(39) && rig_expect(r, 0, INFO, "", "\"messages\":41,"));
        rig_close(r);
    }
}

static void a_replica_repeats_a_rollup_that_its_manifest_lacks(void)
{
    open_with(3, TIER, TIERED ",\"num_replicas\":3,\"allow_rollup_hdrs\":true");
    NEED(rig_lead(r, 0));
    evict(1, 5, 2);
    bucket->faults.down = true;
    sim_disk_fail(sim_server_disk(r->servers[1]),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .path = "*/tier.db*", .error = -EIO});
    NEED(publish_with("Nats-Rollup: sub", "\"seq\":6}") && rig_publish(r, 0, 7, 8, 1, 10));
    rig_run(r, 3 * RIG_SECOND);
    rig_kill(r, 1);
    sim_disk_heal(sim_server_disk(r->servers[1]));
    rig_start(r, 1);
    NEED(rig_await_monitor(r, 1, "HEALTHZ", "\"status\":\"ok\""));
    CU_ASSERT_TRUE(rig_await_copy(r, 1, 6));
    rig_close(r);
}

/* The limit passes all uploaded messages, none of which is evicted. The disk then enforces it on later ones.
 */
static void a_crash_brings_back_no_uploaded_message_that_a_limit_has_removed(void)
{
    open_with(1, TIER, "\"max_msgs\":5,\"metadata\":{\"midge.tier.upload_interval\":\"200ms\"}");
    NEED(rig_publish(r, 0, 1, 5, 1, 10) && rig_await(r, 0, INFO, "", "\"uploaded_seq\":5,"));
    rig_run(r, 3 * RIG_SECOND);
    sim_hold_jobs(sim_server_host(r->servers[0]), true);
    NEED(rig_publish(r, 0, 6, 12, 1, 10) && rig_await(r, 0, INFO, "", "\"first_seq\":8,"));
    NEED(rig_expect(r, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":9,\"no_erase\":true}", SUCCESS));
    sim_disk_kill(sim_server_disk(r->servers[0]));
    sim_hold_jobs(sim_server_host(r->servers[0]), false);
    restart(0, SIM_END_KILL);
    CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "", "\"messages\":4,"));
    rig_close(r);
}

/* The commands take such a checkpoint for the stream's newest. It may be the first, or follow a take-over. */
static void a_deletion_marks_a_checkpoint_without_a_link(void)
{
    enum { FIRST, LATER, AFTER_CRASH, AFTER_TAKE_OVER, REPLICATED, KINDS };
    for (unsigned kind = FIRST; kind < KINDS; kind++) {
        open_with(kind == REPLICATED ? 3 : 1, GRACEFUL, NULL);
        bucket->faults.denied = kind == FIRST ? ".next" : NULL;
        NEED(create(kind == REPLICATED ? TIERED ",\"num_replicas\":3" : TIERED));
        if (kind != FIRST)
            evict(1, 5, 1);
        unsigned checkpoints = sim_bucket_count(bucket, ".ckpt");
        bucket->faults.denied = ".next";
        NEED(kind != AFTER_TAKE_OVER || rig_expect(r, 0, UPDATE, WITH("take_over\":\"1\""), "\"config\""));
        NEED(rig_expect(r, 0, "s.0", "", "\"seq\":"));
        rig_run(r, 3 * RIG_SECOND);
        NEED(sim_bucket_count(bucket, ".ckpt") > (kind == FIRST ? 0 : checkpoints));
        if (kind == AFTER_CRASH)
            restart(0, SIM_END_POWER);
        NEED(sim_bucket_shows_live_stream(bucket) && rig_await(r, 0, DELETE, "", SUCCESS));
        rig_run(r, 10 * RIG_SECOND);
        CU_ASSERT_TRUE(sim_bucket_count(bucket, ".ckpt") > 0 && !sim_bucket_shows_live_stream(bucket));
        wait_minutes(6);
        CU_ASSERT_EQUAL(objects(), 0);
        rig_close(r);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_deletion_marks_a_checkpoint_without_a_link),
    UNIT_TEST(a_crash_brings_back_no_uploaded_message_that_a_limit_has_removed),
    UNIT_TEST(a_damaged_manifest_is_replaced_or_named),
    UNIT_TEST(a_deleted_manifest_is_replaced_or_named),
    UNIT_TEST(a_crash_in_the_first_save_is_no_loss_of_the_manifest),
    UNIT_TEST(the_tier_serves_what_a_disk_has_lost),
    UNIT_TEST(an_incomplete_disk_keeps_the_messages_of_lost_objects),
    UNIT_TEST(only_reads_of_an_incomplete_segment_wait_for_the_bucket),
    UNIT_TEST(messages_that_neither_disk_nor_bucket_has_stay_in_the_manifest),
    UNIT_TEST(consumers_and_limits_count_what_only_the_tier_has),
    UNIT_TEST(a_rollup_that_fails_removes_nothing),
    UNIT_TEST(limits_hold_after_a_recall_that_was_not_saved),
    UNIT_TEST(a_rollup_of_recalled_messages_waits_for_the_manifest),
    UNIT_TEST(a_crash_does_not_undo_a_limit),
    UNIT_TEST(a_repeated_delete_completes_one_that_a_crash_has_cut),
    UNIT_TEST(a_replica_repeats_a_rollup_that_its_manifest_lacks),
};
UNIT_MAIN("tiered streams: crashes", tests)
