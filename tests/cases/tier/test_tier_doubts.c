/* Where the tier waits or asks instead of guessing: outdated stores, gaps on the disk and missing objects. */
#include "cases.h"
#include "sim/volume_snapshot.h"
#include "store/files.h"
#include "store/storage_edit.h"

#define COPY_ONLY "\"metadata\":{\"midge.tier.upload_interval\":\"200ms\"}"
#define BLOCK     RIG_STREAM_DIR "/msgs/1.blk"
#define NEXT      "$JS.API.CONSUMER.MSG.NEXT.S.C"

static struct disk *disk_of(unsigned server)
{
    return volume_disk(r->servers[server]);
}

/* With a grace period the snapshot's checkpoint has a successor, and without one it is gone. */
static void a_restored_snapshot_takes_no_message_before_a_choice(void)
{
    for (unsigned i = 0; i < 4; i++) {
        open_with(i < 2 ? 1 : 3, i % 2 == 0 ? TIER : GRACEFUL, i < 2 ? TIERED : TIERED ",\"num_replicas\":3");
        evict(1, 5, 1);
        for (unsigned k = 0; k < r->count; k++)
            volume_snapshot_take(r->servers[k]);
        evict(6, 10, 1);
        for (unsigned k = 0; k < r->count; k++)
            rig_kill(r, k);
        bucket->faults.delay = 100 * RIG_MS;
        for (unsigned k = 0; k < r->count; k++) {
            volume_snapshot_restore(r->servers[k]);
            rig_start(r, k);
        }
        CU_ASSERT_TRUE(rig_await(r, 0, "s.0", "", "\"stream\"") &&
                       strstr(r->reply, "has a newer checkpoint") != NULL);
        NEED(rig_await(r, 0, UPDATE,
                       i < 2 ? WITH("take_over\":\"1\"")
                             : STREAM "\"num_replicas\":3,\"metadata\":{\"midge.tier.take_over\":\"1\"}}",
                       "\"config\""));
        CU_ASSERT_TRUE(rig_await(r, 0, "s.0", "", "\"seq\":6}"));
        rig_close(r);
    }
}

static void a_start_takes_messages_while_the_bucket_hangs(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    rig_stop(r, 0);
    bucket->faults.delay = 600 * RIG_SECOND;
    rig_start(r, 0);
    CU_ASSERT_TRUE(rig_expect(r, 0, "s.0", "", "\"seq\":6}"));
    rig_close(r);
}

/* Uploads 20 messages that stay on the disk, and returns the server that has them. */
static unsigned upload(unsigned servers)
{
    unsigned order[RIG_SERVERS_MAX] = {0};
    open_with(servers, TIER, COPY_ONLY);
    NEED(rig_publish(r, 0, 1, 20, 2, 100) && rig_await(r, 0, INFO, "", "\"uploaded_seq\":20,"));
    rig_run(r, 3 * RIG_SECOND);
    NEED(servers == 1 || rig_replicas(r, 0, order) == 1);
    return order[0];
}

static void damage_tenth(unsigned server)
{
    struct byte_buf block = {0};
    NEED(files_read(disk_of(server), BLOCK, UINT32_MAX, &block) == STORE_OK);
    const uint8_t *at = memmem(block.ptr, block.len, "message-10-", 11);
    NEED(at != NULL);
    for (uint64_t i = 0; i < 4; i++) /* The store repairs a single bit by itself. */
        NEED(sim_disk_flip(sim_server_disk(r->servers[server]), BLOCK, (uint64_t)(at - block.ptr) + i,
                           0x5a) == 0);
    buf_free(&block);
}

/* Creates the consumer C, which begins at the tenth message. Its reply may wait for the bucket. */
static void read_from_tenth(unsigned server)
{
    (void)rig_request(r, server, false, "$JS.API.CONSUMER.CREATE.S.C",
                      consumer_with("C", "\"deliver_policy\":\"by_start_sequence\",\"opt_start_seq\":10"),
                      3 * RIG_SECOND);
}

static void a_damaged_message_is_read_from_the_tier(void)
{
    upload(1);
    rig_stop(r, 0);
    damage_tenth(0);
    rig_start(r, 0);
    read_from_tenth(0);
    CU_ASSERT_TRUE(rig_expect(r, 0, NEXT, "1", "message-10-"));
    CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "", "\"messages\":20,") && strstr(r->reply, "\"lost\"") == NULL);
    rig_close(r);
}

static void a_missing_block_that_the_tier_has_is_no_loss(void)
{
    upload(1);
    rig_stop(r, 0);
    NEED(disk_unlink(disk_of(0), BLOCK) == 0);
    rig_start(r, 0);
    CU_ASSERT_TRUE(has_first(0) && rig_await_copy(r, 0, 20));
    restart(0, SIM_END_POWER);
    CU_ASSERT_TRUE(rig_await_copy(r, 0, 20));
    rig_close(r);
}

/* The purge leaves the segment's count unknown until its index is loaded. */
static void a_reader_waits_at_a_gap_in_a_stale_segment(void)
{
    upload(1);
    bucket->faults.down = true;
    wait_minutes(2);
    NEED(rig_expect(r, 0, PURGE, "{\"filter\":\"s.1\",\"seq\":4}", SUCCESS));
    rig_stop(r, 0);
    damage_tenth(0);
    rig_start(r, 0);
    read_from_tenth(0);
    CU_ASSERT_FALSE(rig_expect(r, 0, NEXT, "{\"batch\":1,\"expires\":2000000000}", "message-"));
    bucket->faults.down = false;
    CU_ASSERT_TRUE(rig_await(r, 0, NEXT, "{\"batch\":1,\"expires\":500000000}", "message-") &&
                   strstr(r->reply, "message-10-") != NULL);
    rig_close(r);
}

static void a_new_replica_waits_at_a_gap_that_the_tier_can_fill(void)
{
    unsigned holder = upload(3), other = (holder + 1) % 3;
    rig_stop(r, holder);
    damage_tenth(holder);
    bucket->faults.down = true;
    rig_start(r, holder);
    (void)rig_await(r, other, GET, "{\"seq\":10}", "error");
    rig_run(r, 10 * RIG_SECOND);
    NEED(rig_await(r, other, UPDATE, STREAM COPY_ONLY ",\"num_replicas\":3}", "\"config\""));
    rig_run(r, 10 * RIG_SECOND);
    NEED(rig_lead(r, other));
    CU_ASSERT_FALSE(rig_expect(r, other, GET, "{\"seq\":10}", "no message found"));
    bucket->faults.down = false;
    CU_ASSERT_TRUE(rig_await(r, other, GET, "{\"seq\":10}", "\"data\":"));
    rig_close(r);
}

static void a_part_of_a_missing_object_does_not_replace_it(void)
{
    for (unsigned returns = 0; returns < 2; returns++) {
        upload(1);
        rig_stop(r, 0);
        damage_tenth(0);
        char *suffix = strstr(object_with(".seg")->key, ".seg");
        suffix[1] = 'x';
        rig_start(r, 0);
        CU_ASSERT_TRUE(rig_await(r, 0, GET, "{\"seq\":10}", store_rc_text(STORE_UNAVAILABLE)));
        wait_minutes(1);
        CU_ASSERT_TRUE(sim_bucket_count(bucket, ".seg") == 0 && has_first(0));
        CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "", "`midge tier skip S 10`"));
        if (returns)
            suffix[1] = 's';
        else
            NEED(rig_expect(r, 0, UPDATE, STREAM "\"metadata\":{\"midge.tier.skip\":\"10\"}}", "\"config\""));
        CU_ASSERT_TRUE(rig_await(r, 0, GET, "{\"seq\":10}", returns ? "\"data\":" : "no message found"));
        CU_ASSERT_TRUE(rig_await(r, 0, INFO, "", returns ? "\"messages\":20," : "\"messages\":19,") &&
                       has_first(0));
        rig_close(r);
    }
}

static void check_only_copy_without_manifest(bool is_updated)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    if (is_updated)
        NEED(rig_expect(r, 0, UPDATE, STREAM "\"description\":\"d\"," TIERED "}", "\"config\""));
    rig_stop(r, 0);
    NEED(disk_unlink(disk_of(0), RIG_STREAM_DIR "/tier.db") == 0 &&
         disk_unlink(disk_of(0), RIG_STREAM_DIR "/tier.place") == 0);
    for (unsigned i = 0; i < 2; i++) {
        rig_start(r, 0);
        CU_ASSERT_TRUE(rig_await(r, 0, INFO, "", "10194"));
        rig_stop(r, 0);
    }
    NEED(disk_unlink(disk_of(0), RIG_STREAM_DIR "/msgs/tiered") == 0);
    rig_start(r, 0);
    CU_ASSERT_TRUE(rig_await(r, 0, INFO, "", "10194"));
    rig_stop(r, 0);
    NEED(storage_write_at(disk_of(0), RIG_STREAM_DIR "/tier.lost", DISK_CREATE, 0, SLICE_EMPTY) == 0);
    rig_start(r, 0);
    CU_ASSERT_TRUE(rig_await(r, 0, INFO, "", "\"messages\":0,"));
    evict(6, 10, 1);
    rig_stop(r, 0);
    CU_ASSERT_EQUAL(disk_unlink(disk_of(0), RIG_STREAM_DIR "/tier.lost"), -ENOENT);
    rig_close(r);
}

static void an_only_copy_stays_offline_without_its_manifest(void)
{
    check_only_copy_without_manifest(false);
    check_only_copy_without_manifest(true);
}

/* The replay of the purge leaves the segment's count an upper bound. */
static void a_count_is_exact_or_marked(void)
{
    for (unsigned is_down = 0; is_down < 2; is_down++) {
        open_with(1, TIER, TIERED);
        evict(1, 20, 2);
        NEED(rig_expect(r, 0, PURGE, "{\"filter\":\"s.1\",\"seq\":8}", SUCCESS));
        rig_kill(r, 0);
        bucket->faults = (struct sim_bucket_faults){.down = is_down, .delay = RIG_SECOND};
        rig_start(r, 0);
        CU_ASSERT_TRUE(
            rig_expect(r, 0, INFO, "", is_down ? "\"counts_estimated\":true" : "\"messages\":16,"));
        rig_close(r);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_restored_snapshot_takes_no_message_before_a_choice),
    UNIT_TEST(a_start_takes_messages_while_the_bucket_hangs),
    UNIT_TEST(a_damaged_message_is_read_from_the_tier),
    UNIT_TEST(a_missing_block_that_the_tier_has_is_no_loss),
    UNIT_TEST(a_reader_waits_at_a_gap_in_a_stale_segment),
    UNIT_TEST(a_new_replica_waits_at_a_gap_that_the_tier_can_fill),
    UNIT_TEST(a_part_of_a_missing_object_does_not_replace_it),
    UNIT_TEST(an_only_copy_stays_offline_without_its_manifest),
    UNIT_TEST(a_count_is_exact_or_marked),
};
UNIT_MAIN("tiered streams: doubts", tests)
