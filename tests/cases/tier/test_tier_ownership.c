/* Who may write and delete: copies, clones, rehearsals and wrong buckets. A second installation is server 1.
 */
#include "cases.h"
#include "store/files.h"

static void misplace(unsigned server)
{
    bucket->stray = sim_server_host(r->servers[server]);
    bucket->elsewhere = sim_bucket_new(bucket->sched);
}

static void put_back(void)
{
    bucket->stray = NULL;
    sim_bucket_free(bucket->elsewhere);
}

static void nothing_is_evicted_until_all_replicas_share_the_bucket(void)
{
    for (unsigned leader = 0; leader < 2; leader++) {
        open_with(3, "", NULL);
        misplace(0);
        r->jetstream = TIER;
        NEED(rig_reload(r, 0) && rig_reload(r, 1) && rig_reload(r, 2));
        NEED(create("\"num_replicas\":3") && rig_lead(r, leader));
        NEED(rig_await(r, 0, UPDATE, STREAM TIERED ",\"num_replicas\":3}", "\"config\""));
        for (unsigned i = 0; i < r->count; i++)
            CU_ASSERT_TRUE(rig_await_monitor(r, i, "HEALTHZ", "not shared with peer"));
        NEED(rig_publish(r, 0, 1, 5, 1, 100));
        rig_run(r, 10 * RIG_SECOND);
        CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "", "\"remote_messages\":0,"));
        for (const struct sim_object *o = bucket->elsewhere->objects; o != NULL; o = o->next)
            sim_bucket_store(bucket, o->key, buf_view(&o->bytes));
        put_back();
        rig_stop(r, 2);
        CU_ASSERT_TRUE(rig_await(r, 0, INFO, "", EVICTED) && has_first(0));
        rig_start(r, 2);
        rig_close(r);
    }
}

/* A server starts without its volume, or a new leader has a directory of its own. */
static void a_leader_leaves_another_bucket_alone(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        open_with(servers, TIER, servers == 1 ? TIERED : TIERED ",\"num_replicas\":3");
        NEED(servers == 1 || rig_lead(r, 1));
        evict(1, 5, 1);
        misplace(0);
        if (servers == 1)
            restart(0, SIM_END_STOP);
        NEED((servers == 1 || rig_lead(r, 0)) && rig_publish(r, 0, 6, 10, 1, 100));
        rig_run(r, 10 * RIG_SECOND);
        CU_ASSERT_TRUE(rig_await_monitor(r, 0, "HEALTHZ", MISSING));
        NEED(rig_expect(r, 0, INFO, "", "\"remote_messages\":5,") &&
             sim_bucket_count(bucket->elsewhere, "A/") == 0);
        put_back();
        rig_run(r, 10 * RIG_SECOND);
        evict(11, 15, 1);
        wait_for_objections();
        CU_ASSERT_TRUE(has_first(0) && sim_bucket_count(bucket, ".ckpt") == 1);
        rig_close(r);
    }
}

static void an_old_copy_neither_writes_nor_deletes(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    char *version = strrchr(object_with(".ckpt")->key, '/') + 1;
    *version = '1'; /* The original has replaced the checkpoint. */
    unsigned before = objects();
    NEED(rig_publish(r, 0, 6, 10, 1, 100) && rig_await(r, 0, INFO, "", MISSING));
    NEED(rig_expect(r, 0, DELETE, "", SUCCESS));
    rig_run(r, 10 * RIG_SECOND);
    NEED(objects() == before);
    *version = '0';
    rig_run(r, 40 * RIG_SECOND);
    CU_ASSERT_EQUAL(objects(), 0);
    rig_close(r);
}

static struct disk *disk_of(unsigned server)
{
    return sim_disk_base(sim_server_disk(r->servers[server]));
}

static void copy_tree(const char *dir)
{
    char path[DISK_PATH_MAX];
    struct files_list l;
    NEED(files_list_dir(disk_of(0), dir, &l) == STORE_OK &&
         files_make_dirs(disk_of(1), dir, true) == STORE_OK);
    for (size_t i = 0; i < l.count && files_path(path, dir, l.names[i]); i++) {
        struct byte_buf bytes = {0};
        if (l.is_dir[i])
            copy_tree(path);
        else
            NEED(files_read(disk_of(0), path, UINT32_MAX, &bytes) == STORE_OK &&
                 files_write(disk_of(1), path, buf_view(&bytes), dir) == STORE_OK);
        buf_free(&bytes);
    }
    files_free_list(&l);
}

static void open_two(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    rig_grow(r);
}

static void copy_server(void)
{
    sim_server_end(r->servers[1], SIM_END_STOP);
    sim_server_wipe(r->servers[1]);
    copy_tree("/data");
}

static void a_copy_spares_the_running_original(void)
{
    static const char *const removals[][3] = {{DELETE, "", SUCCESS},
                                              {"$JS.API.STREAM.PURGE.S", "", SUCCESS},
                                              {UPDATE, STREAM UNTIERED ",\"num_replicas\":1}", "\"config\""},
                                              {"$JS.API.ACCOUNT.PURGE.A", "", "true"}};
    for (size_t i = 0; i < 4; i++) {
        open_two();
        copy_server();
        rig_start(r, 1);
        CU_ASSERT_TRUE(rig_await_monitor(r, 1, "HEALTHZ", "files are a copy"));
        NEED((i < 3 ? rig_await : rig_await_system)(r, 1, removals[i][0], removals[i][1], removals[i][2]));
        rig_run(r, 20 * RIG_SECOND);
        rig_stop(r, 0);
        sim_server_end(r->servers[1], SIM_END_KILL);
        rig_start(r, 1);
        wait_for_objections();
        rig_run(r, 20 * RIG_SECOND);
        rig_start(r, 0);
        NEED(has_first(0));
        evict(6, 10, 1);
        NEED(rig_expect(r, 0, DELETE, "", SUCCESS));
        wait_for_objections();
        rig_run(r, 10 * RIG_SECOND);
        CU_ASSERT_EQUAL(sim_bucket_count(bucket, ".seg"), 0);
        rig_close(r);
    }
}

/* Nothing but the bucket tells such a clone from its original. */
static void start_clone(void)
{
    NEED(files_write_plain(disk_of(1), "/data/jetstream-tier/identity",
                           SLICE_LIT("as long as one of 0.3.0.")) == STORE_OK &&
         disk_unlink(disk_of(1), RIG_STREAM_DIR "/tier.place") == 0);
    rig_start(r, 1);
}

static void two_running_clones_keep_everything_until_a_take_over(void)
{
    for (unsigned i = 0; i < 3; i++) {
        open_with(1, GRACEFUL, TIERED);
        bucket->ignores_conditions = i == 1;
        evict(1, 5, 1);
        rig_grow(r);
        copy_server();
        start_clone();
        NEED(rig_await(r, 1, i < 2 ? PURGE : DELETE, "", SUCCESS));
        wait_minutes(8);
        NEED(has_first(0));
        if (i < 2) {
            CU_ASSERT_TRUE(rig_await(r, 0, INFO, "", READ_ONLY) &&
                           rig_await(r, 1, INFO, "", "at the same time"));
            NEED(rig_expect(r, 0, UPDATE, WITH("take_over\":\"1\""), "\"config\""));
        }
        evict(6, 10, 1);
        wait_minutes(8);
        CU_ASSERT_TRUE(has_first(0) && (i == 2 || rig_await(r, 1, INFO, "", READ_ONLY)));
        rig_close(r);
    }
}

#define DAY_OF_GRACE "tier { url: \"file:///tier\", deletion_grace: \"24h\" }"
#define REMOVE       "$JS.API.STREAM.MSG.DELETE.S"

/* The original is quiet, so only its audits can show it the clone. */
static void a_clone_deletes_nothing_before_the_original_could_object(void)
{
    static const struct {
        const char *jetstream, *requests[2][2];
        bool restarts;
    } cases[] = {
        {DAY_OF_GRACE, {{REMOVE, "{\"seq\":3}"}}, false},
        {DAY_OF_GRACE, {{REMOVE, "{\"seq\":3}"}}, true},
        {DAY_OF_GRACE, {{PURGE, ""}, {UPDATE, WITH("reclaim\":\"999999\"")}}, false},
        {DAY_OF_GRACE, {{REMOVE, "{\"seq\":3}"}, {DELETE, ""}}, false},
        {TIER, {{PURGE, ""}}, false},
        {TIER, {{PURGE, "{\"seq\":5}"}}, false}, /* The segment is rewritten. */
        {TIER, {{UPDATE, STREAM TIERED ",\"max_age\":1000000000}"}}, false},
        {TIER, {{UPDATE, STREAM UNTIERED ",\"num_replicas\":1}"}}, false},
        {TIER, {{DELETE, ""}}, false},
        {TIER, {{DELETE, ""}}, true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        open_with(1, cases[i].jetstream, TIERED);
        evict(1, 5, 1);
        wait_minutes(12);
        rig_grow(r);
        copy_server();
        start_clone();
        wait_minutes(i % 2 == 0 ? 0 : 4);
        for (size_t k = 0; k < 2 && cases[i].requests[k][0] != NULL; k++)
            NEED(rig_await(r, 1, cases[i].requests[k][0], cases[i].requests[k][1],
                           strcmp(cases[i].requests[k][0], UPDATE) == 0 ? "\"config\"" : SUCCESS));
        rig_run(r, 3 * RIG_SECOND);
        if (cases[i].restarts)
            restart(1, SIM_END_KILL);
        wait_minutes(15);
        restart(0, SIM_END_STOP); /* It must not read from its memory. */
        if (!has_first(0))
            CU_FAIL("the original has lost its segment");
        rig_close(r);
    }
}

static void only_the_first_deletions_after_a_start_wait_for_objections(void)
{
    open_with(1, DAY_OF_GRACE, TIERED);
    evict(1, 5, 1);
    restart(0, SIM_END_STOP);
    NEED(rig_await(r, 0, REMOVE, "{\"seq\":2}", SUCCESS));
    wait_minutes(2);
    CU_ASSERT_TRUE(sim_bucket_contains(bucket, "message-2-"));
    wait_minutes(2);
    CU_ASSERT_FALSE(sim_bucket_contains(bucket, "message-2-"));
    NEED(rig_await(r, 0, REMOVE, "{\"seq\":3}", SUCCESS));
    rig_run(r, 10 * RIG_SECOND);
    CU_ASSERT_FALSE(sim_bucket_contains(bucket, "message-3-"));
    restart(0, SIM_END_STOP);
    NEED(rig_await(r, 0, REMOVE, "{\"seq\":4}", SUCCESS) && rig_expect(r, 0, DELETE, "", SUCCESS));
    wait_minutes(2);
    CU_ASSERT_TRUE(sim_bucket_contains(bucket, "message-4-") && sim_bucket_count(bucket, ".unsure") > 0);
    wait_minutes(2);
    CU_ASSERT_FALSE(sim_bucket_contains(bucket, "message-4-") || sim_bucket_count(bucket, ".unsure") > 0);
    rig_close(r);
}

/* The original sees the clone at its audit or its next upload. The clone sees the dispute at its own audit.
 */
static void both_clones_report_each_other(void)
{
    for (unsigned idle = 0; idle < 2; idle++) {
        open_with(1, DAY_OF_GRACE, TIERED);
        evict(1, 5, 1);
        wait_minutes(15);
        rig_grow(r);
        copy_server();
        start_clone();
        NEED(rig_await(r, 1, "s.0", "of the clone", "\"seq\":6}"));
        rig_run(r, 3 * RIG_SECOND);
        NEED(idle || rig_publish(r, 0, 6, 7, 1, 100));
        wait_minutes(1);
        CU_ASSERT_TRUE(rig_await_monitor(r, 0, "HEALTHZ", "another copy"));
        wait_minutes(3);
        CU_ASSERT_TRUE(rig_await_monitor(r, 1, "HEALTHZ", "at the same time"));
        NEED(rig_expect(r, 1, UPDATE, WITH("take_over\":\"1\""), "\"config\""));
        CU_ASSERT_TRUE(rig_await_monitor(r, 1, "HEALTHZ", "\"status_code\":200}"));
        rig_close(r);
    }
}

static void a_rehearsed_recovery_spares_the_original(void)
{
    open_two();
    unsigned before = objects();
    NEED(rig_await(r, 1, CREATE, recovering(STREAM, "A/S/", 5), "\"config\"") && has_first(1));
    NEED(rig_expect(r, 1, "$JS.API.STREAM.PURGE.S", "", SUCCESS) && rig_publish(r, 1, 6, 9, 1, 100));
    sim_server_end(r->servers[1], SIM_END_STOP);
    rig_start(r, 1);
    wait_for_objections();
    rig_run(r, 20 * RIG_SECOND);
    CU_ASSERT_TRUE(rig_await_monitor(r, 1, "HEALTHZ", "midge tier take-over"));
    NEED(rig_await(r, 1, DELETE, "", SUCCESS));
    wait_for_objections();
    rig_run(r, 10 * RIG_SECOND);
    NEED(objects() == before && has_first(0));
    evict(6, 10, 1);
    rig_close(r);
}

/* Server 1 gets only the directory `jetstream`. The original is stopped. */
static void open_with_foreign_streams(void)
{
    open_two();
    rig_run(r, 5 * RIG_SECOND);
    rig_stop(r, 0);
    rig_stop(r, 1);
    sim_server_wipe(r->servers[1]);
    copy_tree("/data/jetstream");
    rig_start(r, 1);
}

static void a_copy_spares_the_stopped_original(void)
{
    for (unsigned i = 0; i < 2; i++) {
        open_with_foreign_streams();
        CU_ASSERT_TRUE(rig_await(r, 1, INFO, "", READ_ONLY));
        unsigned before = objects();
        NEED(rig_await(r, 1, i == 0 ? DELETE : PURGE, "", SUCCESS));
        rig_run(r, 20 * RIG_SECOND);
        restart(1, SIM_END_POWER);
        wait_for_objections();
        rig_run(r, 20 * RIG_SECOND);
        rig_start(r, 0);
        CU_ASSERT_TRUE(objects() == before && has_first(0));
        rig_close(r);
    }
}

static void the_operator_accepts_streams_that_have_moved(void)
{
    open_with_foreign_streams();
    NEED(has_first(1) && rig_expect(r, 1, UPDATE, WITH("take_over\":\"1\""), "\"config\""));
    rig_run(r, 25 * RIG_SECOND);
    CU_ASSERT_PTR_NULL(strstr(rig_monitor(r, 1, "HEALTHZ"), "copy"));
    restart(1, SIM_END_POWER);
    NEED(rig_await(r, 1, DELETE, "", SUCCESS));
    wait_for_objections();
    rig_run(r, 20 * RIG_SECOND);
    CU_ASSERT_EQUAL(objects(), 0);
    rig_close(r);
}

static void a_take_over_replaces_a_lost_checkpoint(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    sim_bucket_lose(bucket, ".ckpt");
    NEED(rig_publish(r, 0, 6, 9, 1, 100) && rig_await(r, 0, INFO, "", MISSING));
    NEED(rig_expect(r, 0, UPDATE, WITH("take_over\":\"1\""), "\"config\""));
    evict(10, 10, 1);
    CU_ASSERT_TRUE(has_first(0));
    rig_close(r);
}

static void a_follower_notices_that_it_has_lost_the_tier(void)
{
    open_with(3, TIER, TIERED ",\"num_replicas\":3");
    NEED(rig_lead(r, 1));
    evict(1, 5, 1);
    misplace(0);
    CU_ASSERT_TRUE(rig_await_monitor(r, 0, "HEALTHZ", "not mounted"));
    put_back();
    CU_ASSERT_TRUE(rig_await_monitor(r, 0, "HEALTHZ", "\"status_code\":200}"));
    rig_close(r);
}

static void a_take_over_needs_its_segments(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    evict(6, 10, 1);
    object_with(".seg")->key[0] = 'X';
    sim_bucket_lose(bucket, ".ckpt");
    NEED(rig_expect(r, 0, UPDATE, WITH("skip\":\"1\""), "\"config\"")); /* The bucket may be the wrong one. */
    rig_run(r, 5 * RIG_SECOND);
    NEED(rig_expect(r, 0, UPDATE, WITH("take_over\":\"1\""), "\"messages\":10,"));
    NEED(rig_await(r, 0, INFO, "", "missing between the sequences 1 and 5"));
    CU_ASSERT_EQUAL(sim_bucket_count(bucket, ".owner"), 0);
    NEED(rig_expect(r, 0, PURGE, "{\"seq\":6}", SUCCESS));
    evict(11, 12, 1);
    rig_close(r);
}

/* The bucket loses a segment, or everything. A purge then leaves the segment stale. */
static void a_lost_segment_is_uploaded_again_from_the_disk(void)
{
    char config[256];
    for (unsigned i = 0; i < 8; i++) {
        unsigned servers = i % 2 == 0 ? 1 : 3;
        bool all = i >= 4, purges = i % 4 >= 2;
        snprintf(config, sizeof config,
                 "\"num_replicas\":%u,\"metadata\":{\"midge.tier.upload_interval\":\"200ms\"}", servers);
        open_with(servers, TIER, config);
        NEED(rig_publish(r, 0, 1, 20, 2, 100));
        rig_run(r, 20 * RIG_SECOND);
        sim_bucket_lose(bucket, all ? "A/" : ".seg");
        NEED(!purges || rig_expect(r, 0, PURGE, "{\"filter\":\"s.0\",\"seq\":5}", SUCCESS));
        snprintf(config, sizeof config, STREAM "\"num_replicas\":%u,\"metadata\":{%s}}", servers,
                 all ? "\"midge.pin\":\"true\",\"midge.tier.local_age\":\"1h\",\"midge.tier.take_over\":\"1\""
                     : KEYS);
        NEED(rig_await(r, 0, UPDATE, config, "\"config\""));
        rig_run(r, 10 * RIG_SECOND);
        NEED(sim_bucket_contains(bucket, "message-20-") && (all || rig_await(r, 0, INFO, "", EVICTED)) &&
             has_first(0));
        for (unsigned server = 0; server < servers; server++)
            CU_ASSERT_TRUE(rig_await_copy(r, server, purges ? 18 : 20));
        rig_close(r);
    }
}

static void a_copy_does_not_complete_a_deletion(void)
{
    open_with(1, GRACEFUL, TIERED);
    evict(1, 5, 1);
    NEED(rig_expect(r, 0, DELETE, "", SUCCESS));
    rig_grow(r);
    rig_run(r, 5 * RIG_SECOND);
    copy_server();
    r->jetstream = TIER;
    rig_start(r, 1);
    wait_minutes(1);
    CU_ASSERT_EQUAL(sim_bucket_count(bucket, ".seg"), 1);
    wait_minutes(5);
    CU_ASSERT_EQUAL(objects(), 0);
    rig_close(r);
}

static void a_lost_segment_without_messages_holds_up_no_eviction(void)
{
    open_with(1, TIER, "\"metadata\":{\"midge.tier.upload_interval\":\"200ms\"}");
    NEED(rig_publish(r, 0, 1, 1, 1, 100));
    rig_run(r, 20 * RIG_SECOND);
    sim_bucket_lose(bucket, ".seg");
    NEED(rig_expect(r, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":1}", SUCCESS) &&
         rig_expect(r, 0, UPDATE, STREAM TIERED "}", "\"config\""));
    evict(2, 5, 1);
    rig_close(r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_lost_segment_without_messages_holds_up_no_eviction),
    UNIT_TEST(a_copy_does_not_complete_a_deletion),
    UNIT_TEST(a_take_over_needs_its_segments),
    UNIT_TEST(a_lost_segment_is_uploaded_again_from_the_disk),
    UNIT_TEST(nothing_is_evicted_until_all_replicas_share_the_bucket),
    UNIT_TEST(a_leader_leaves_another_bucket_alone),
    UNIT_TEST(an_old_copy_neither_writes_nor_deletes),
    UNIT_TEST(a_copy_spares_the_running_original),
    UNIT_TEST(two_running_clones_keep_everything_until_a_take_over),
    UNIT_TEST(a_clone_deletes_nothing_before_the_original_could_object),
    UNIT_TEST(only_the_first_deletions_after_a_start_wait_for_objections),
    UNIT_TEST(both_clones_report_each_other),
    UNIT_TEST(a_rehearsed_recovery_spares_the_original),
    UNIT_TEST(a_copy_spares_the_stopped_original),
    UNIT_TEST(the_operator_accepts_streams_that_have_moved),
    UNIT_TEST(a_take_over_replaces_a_lost_checkpoint),
    UNIT_TEST(a_follower_notices_that_it_has_lost_the_tier),
};
UNIT_MAIN("tiered streams: ownership", tests)
