/* Checkpoints, and streams that are recovered from them. */
#include "store/files.h"
#include "tier/stored.h"

#include "cases.h"

/* The server that returns learns that its stream was deleted. */
static void a_lost_server_spares_its_successor(void)
{
    unsigned order[RIG_SERVERS_MAX];
    open_with(3, TIER, TIERED);
    evict(1, 5, 1);
    NEED(rig_replicas(r, 0, order) == 1);
    rig_stop(r, order[0]);
    NEED(rig_await(r, order[1], DELETE, "", "stream not found"));
    NEED(rig_await(r, order[1], CREATE, recovering(STREAM, "A/S/", 5), "\"config\"") && has_first(order[1]));
    rig_start(r, order[0]);
    NEED(rig_await(r, order[1], UPDATE, TAKE_OVER, "\"config\""));
    rig_run(r, 30 * RIG_SECOND);
    CU_ASSERT_TRUE(sim_bucket_count(bucket, ".seg") == 1 && has_first(order[1]));
    NEED(rig_await(r, order[1], DELETE, "", SUCCESS));
    rig_run(r, 10 * RIG_SECOND);
    CU_ASSERT_EQUAL(objects(), 0);
    rig_close(r);
}

#define RARELY "\"metadata\":{\"midge.tier.upload_interval\":\"1h\",\"midge.tier.local_bytes\":\"\"}"

static uint64_t last_of_checkpoint(const struct sim_object *o)
{
    struct checkpoint c = {0};
    NEED(checkpoint_decode(&(struct store_keys){0}, buf_view(&o->bytes), &c) == STORE_OK);
    uint64_t last = c.manifest.uploaded;
    checkpoint_free(&c);
    return last;
}

static void a_recovery_continues_after_messages_that_were_never_uploaded(void)
{
    char config[512];
    for (unsigned n = 0; n < 4; n++) {
        unsigned servers = 1 + n % 2 * 2, uploaded = n / 2 * 5;
        const char *head = servers == 1 ? STREAM : STREAM "\"num_replicas\":3,";
        open_with(servers, TIER, servers == 1 ? TIERED : "\"num_replicas\":3," TIERED);
        if (uploaded > 0)
            evict(1, uploaded, 1);
        snprintf(config, sizeof config, "%s" RARELY "}", head);
        NEED(rig_await(r, 0, UPDATE, config, "\"config\"") &&
             rig_await(r, 0, INFO, "", "\"checkpointed\":true"));
        NEED(rig_publish(r, 0, uploaded + 1, 8, 1, 20));
        for (unsigned seq = uploaded + 1; seq <= 8; seq++) {
            snprintf(config, sizeof config, "{\"seq\":%u,\"no_erase\":true}", seq);
            NEED(rig_expect(r, 0, "$JS.API.STREAM.MSG.DELETE.S", config, SUCCESS));
        }
        NEED(rig_await(r, 0, INFO, "", "\"pending_bytes\":0,\"checkpointed\":true"));
        CU_ASSERT_EQUAL(last_of_checkpoint(sim_bucket_newest_checkpoint(bucket)), 8);
        restart(0, SIM_END_KILL);
        rig_run(r, 30 * RIG_SECOND);
        const struct sim_object *newest = sim_bucket_newest_checkpoint(bucket);
        snprintf(config, sizeof config, "%s\"metadata\":{" KEYS ",\"midge.tier.recover\":\"%s/%016x\"}}",
                 head, newest->key + strlen("A/S/"), (unsigned)last_of_checkpoint(newest));
        for (unsigned i = 0; i < servers; i++)
            rig_kill(r, i);
        for (unsigned i = 0; i < servers; i++)
            sim_server_wipe(r->servers[i]);
        for (unsigned i = 0; i < servers; i++)
            rig_start(r, i);
        NEED(rig_await(r, 0, CREATE, config, "\"config\"") && rig_await(r, 0, INFO, "", "\"state\":\"on\""));
        CU_ASSERT_TRUE(rig_expect(r, 0, "s.0", "", "\"seq\":9}") && (uploaded == 0 || has_first(0)));
        rig_close(r);
    }
}

static void copies_read_the_tier_and_continue_after_a_recovery(void)
{
    static const char *const heads[] = {"{\"name\":\"M\",\"mirror\":{\"name\":\"S\"},",
                                        "{\"name\":\"M\",\"sources\":[{\"name\":\"S\"}],"};
    char config[256];
    for (size_t i = 0; i < 2; i++) {
        open_with(1, TIER, TIERED);
        evict(1, 20, 2);
        snprintf(config, sizeof config, "%s" TIERED "}", heads[i]);
        NEED(rig_expect(r, 0, "$JS.API.STREAM.CREATE.M", config, "\"config\""));
        NEED(rig_await(r, 0, "$JS.API.STREAM.INFO.M", "", "\"remote_messages\":20,"));
        rig_run(r, 3 * RIG_SECOND);
        rig_stop(r, 0);
        NEED(files_remove_tree(sim_disk_base(sim_server_disk(r->servers[0])),
                               "/data/jetstream/A/streams/M") == STORE_OK);
        rig_start(r, 0);
        NEED(rig_expect(r, 0, "$JS.API.STREAM.CREATE.M", recovering(heads[i], "A/M/", 20), "\"config\""));
        evict(21, 25, 2);
        CU_ASSERT_TRUE(rig_await(r, 0, "$JS.API.STREAM.INFO.M", "", "\"messages\":25,"));
        rig_close(r);
    }
}

/* Replaces S by a stream that waits for its checkpoint, because the bucket is down. */
static void open_recovering(unsigned servers)
{
    open_with(1, TIER, TIERED);
    evict(1, 20, 4);
    struct sim_object *kept = bucket->objects;
    bucket->objects = NULL;
    rig_close(r);
    rig_open(r, 2, servers, TIER);
    bucket = sim_server_bucket(r->servers[0]);
    struct sim_object **end = &bucket->objects;
    while (*end != NULL)
        end = &(*end)->next;
    *end = kept;
    bucket->faults.down = true;
    NEED(rig_await(r, 0, CREATE, recovering(servers == 1 ? STREAM : STREAM "\"num_replicas\":3,", "A/S/", 20),
                   "\"config\""));
}

static void consumers_from_during_a_recovery_skip_nothing(void)
{
    static const char *const cases[][2] = {
        {"\"deliver_policy\":\"all\"", "message-1-"},
        {"\"deliver_policy\":\"last\"", "message-20-"},
        {"\"deliver_policy\":\"last\",\"filter_subject\":\"s.2\"", "message-18-"},
        {"\"deliver_policy\":\"last_per_subject\",\"filter_subject\":\"s.*\"", "message-17-"},
        {"\"deliver_policy\":\"by_start_sequence\",\"opt_start_seq\":5", "message-5-"},
        {"\"deliver_policy\":\"by_start_time\",\"opt_start_time\":\"1990-01-01T00:00:00Z\"", "message-1-"},
    };
    for (size_t i = 0; i < 2 * (sizeof cases / sizeof *cases); i++) {
        open_recovering(i % 2 == 0 ? 1 : 3);
        const char *body = consumer_with("c", cases[i / 2][0]);
        NEED(rig_await(r, 0, "$JS.API.STREAM.CREATE.M", "{\"name\":\"M\",\"sources\":[{\"name\":\"S\"}]}",
                       "\"config\""));
        CU_ASSERT_FALSE(rig_expect(r, 0, "$JS.API.CONSUMER.CREATE.S.c", body, "num_pending"));
        bucket->faults.down = false;
        NEED(rig_await(r, 0, "$JS.API.CONSUMER.CREATE.S.c", body, "num_pending"));
        CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.CONSUMER.MSG.NEXT.S.c", "", cases[i / 2][1]));
        CU_ASSERT_TRUE(rig_await(r, 0, "$JS.API.STREAM.INFO.M", "", "\"messages\":20,"));
        rig_close(r);
    }
}

static void checkpointed_covers_the_configuration(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    bucket->faults.down = true;
    NEED(rig_expect(r, 0, UPDATE, STREAM TIERED ",\"sealed\":true}", "\"config\""));
    rig_run(r, RIG_SECOND);
    CU_ASSERT_TRUE(rig_expect(r, 0, INFO, "", "\"checkpointed\":false"));
    bucket->faults.down = false;
    NEED(rig_await(r, 0, INFO, "", "\"checkpointed\":true"));
    CU_ASSERT_TRUE(sim_bucket_contains(bucket, "\"sealed\":true"));
    rig_close(r);
}

static void replicas_adopt_a_large_manifest(void)
{
    open_with(3, TIER, TIERED ",\"num_replicas\":3");
    evict(1, 1, 1);
    struct sim_client *c = rig_client(r, 0, false);
    for (unsigned i = 0; i < 2000; i++)
        sim_client_send(c, "PUB s.%u.%0600d 0\r\n\r\n", i, 0);
    NEED(rig_await(r, 0, INFO, "", "\"remote_messages\":2001,"));
    rig_run(r, 20 * RIG_SECOND);
    for (unsigned i = 0; i < r->count; i++) {
        rig_stop(r, i);
        sim_server_wipe(r->servers[i]);
    }
    for (unsigned i = 0; i < r->count; i++)
        rig_start(r, i);
    NEED(rig_await(r, 0, CREATE, recovering(STREAM "\"num_replicas\":3,", "A/S/", 2001), "\"config\""));
    CU_ASSERT_TRUE(has_first(0));
    rig_stop(r, 2);
    sim_server_wipe(r->servers[2]);
    rig_start(r, 2);
    CU_ASSERT_TRUE(rig_await_copy(r, 2, 2001));
    rig_close(r);
}

static void wipe(void)
{
    sim_server_end(r->servers[0], SIM_END_KILL);
    sim_server_wipe(r->servers[0]);
    rig_start(r, 0);
}

/* Returns a configuration that recovers the newest checkpoint. */
static const char *recovering_newest(unsigned last)
{
    struct sim_object *all = bucket->objects;
    for (struct sim_object *o = all; o != NULL; o = o->next)
        bucket->objects = strstr(o->key, ".ckpt") != NULL ? o : bucket->objects;
    const char *config = recovering(STREAM, "A/S/", last);
    bucket->objects = all;
    return config;
}

static void a_mistake_can_be_undone_for_the_grace_period(void)
{
    static const char *const mistakes[][2] = {
        {PURGE, ""}, {DELETE, ""}, {UPDATE, STREAM TIERED ",\"max_age\":1000000000}"}};
    for (unsigned i = 0; i < 6; i++) {
        open_with(1, GRACEFUL, TIERED);
        evict(1, 5, 1);
        const char *before = recovering_newest(5);
        NEED(rig_expect(r, 0, mistakes[i / 2][0], mistakes[i / 2][1], "_response"));
        wait_minutes(2);
        restart(0, SIM_END_POWER);
        wait_minutes(2);
        if (i % 2 == 1)
            NEED(rig_expect(r, 0, DELETE, "", "_response") && rig_expect(r, 0, CREATE, before, "\"config\""));
        wait_minutes(i % 2 == 1 ? 6 : 4); /* The time since the last checkpoint counts again after a crash. */
        CU_ASSERT_TRUE(i % 2 == 1 ? has_first(0) : sim_bucket_count(bucket, ".seg") == 0);
        rig_close(r);
    }
}

static void a_clean_stop_uploads(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        open_with(servers, TIER,
                  servers == 1 ? "\"metadata\":{\"midge.tier.local_age\":\"1h\"}"
                               : "\"num_replicas\":3,\"metadata\":{\"midge.tier.local_age\":\"1h\"}");
        NEED((servers == 1 || rig_lead(r, 0)) && rig_publish(r, 0, 1, 20, 2, 100));
        for (unsigned i = 0; i < servers; i++) {
            rig_stop(r, i);
            sim_server_wipe(r->servers[i]);
        }
        for (unsigned i = 0; i < servers; i++)
            rig_start(r, i);
        CU_ASSERT_TRUE(rig_await(r, 0, CREATE, recovering_newest(20), "\"config\"") && has_first(0));
        rig_close(r);
    }
}

static void a_recovery_ends_at_a_commit(void)
{
    open_with(1, TIER, "\"allow_atomic\":true");
    struct sim_client *c = rig_client(r, 0, false);
    for (unsigned n = 0; n < 6; n++) {
        char head[128];
        int len =
            snprintf(head, sizeof head, "NATS/1.0\r\nNats-Batch-Id: %u\r\nNats-Batch-Sequence: %u\r\n%s\r\n",
                     n / 3, n % 3 + 1, n % 3 == 2 ? "Nats-Batch-Commit: 1\r\n" : "");
        sim_client_send(c, "HPUB s.0 _A.1 %d %d\r\n%s%01000d\r\n", len, len + 1000, head, 0);
    }
    sim_client_expect(c, "\"seq\":6");
    NEED(rig_expect(
        r, 0, UPDATE,
        STREAM "\"metadata\":{\"midge.tier.upload_interval\":\"\",\"midge.tier.local_bytes\":\"20000\"}}",
        "\"config\""));
    rig_run(r, 5 * RIG_SECOND);
    wipe();
    NEED(rig_expect(r, 0, CREATE, recovering_newest(5), "\"config\""));
    CU_ASSERT_TRUE(rig_await(r, 0, INFO, "", "\"messages\":3,"));
    rig_close(r);
}

static void a_source_resumes_after_its_origin_is_recovered(void)
{
    open_with(1, GRACEFUL, TIERED);
    NEED(rig_expect(r, 0, "$JS.API.STREAM.CREATE.M", "{\"name\":\"M\",\"sources\":[{\"name\":\"S\"}]}",
                    "\"config\""));
    evict(1, 20, 2);
    bucket->faults.denied = ".seg";
    NEED(rig_publish(r, 0, 21, 25, 2, 100) &&
         rig_await(r, 0, "$JS.API.STREAM.INFO.M", "", "\"messages\":25,"));
    NEED(rig_expect(r, 0, DELETE, "", SUCCESS) &&
         rig_expect(r, 0, CREATE, recovering_newest(20), "\"config\""));
    NEED(has_first(0) && rig_publish(r, 0, 21, 22, 2, 100));
    wait_minutes(2);
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.STREAM.INFO.M", "", "\"messages\":27,"));
    rig_close(r);
}

static void only_a_lost_segment_is_skipped(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    evict(6, 10, 1);
    NEED(rig_expect(r, 0, UPDATE, WITH("skip\":\"7\""), "\"config\""));
    rig_run(r, 5 * RIG_SECOND);
    NEED(rig_expect(r, 0, INFO, "", "\"messages\":10,"));
    object_with(".seg")->key[0] = 'X';
    NEED(rig_expect(r, 0, UPDATE, WITH("skip\":\"2\""), "\"config\""));
    CU_ASSERT_TRUE(rig_await(r, 0, INFO, "", "\"first_seq\":6,"));
    rig_close(r);
}

/* Replaces an object as an object store does. Version n has the sequences 2n - 1 and 2n. */
static void replace_object(struct sim_client *c, unsigned n)
{
    sim_client_send(
        c, "PUB s.chunk.%05u 1\r\nx\r\nHPUB s.meta 30 30\r\nNATS/1.0\r\nNats-Rollup: sub\r\n\r\n\r\n", n);
    rig_run(r, 15 * RIG_MS);
    sim_client_send(c, "PONG\r\nPUB " PURGE " nobody 26\r\n{\"filter\":\"s.chunk.%05u\"}\r\n", n - 1);
    rig_run(r, 15 * RIG_MS);
}

/* Returns the version of the object that the newest checkpoint has whole, or 0. Sets its last sequence. */
static unsigned recoverable_version(unsigned *last)
{
    char key[BUCKET_KEY_MAX];
    struct checkpoint c = {0};
    const struct manifest *m = &c.manifest;
    slice newest = SLICE_EMPTY;
    uint64_t meta = 0;
    for (const struct sim_object *o = bucket->objects; o != NULL; o = o->next)
        newest = strstr(o->key, ".ckpt") != NULL ? buf_view(&o->bytes) : newest;
    NEED(checkpoint_decode(&(struct store_keys){0}, newest, &c) == STORE_OK);
    for (size_t i = 0; i < m->count; i++) {
        const struct tier_row *row = segment_row(m->segments[i], SLICE_LIT("s.meta"));
        meta = row != NULL && segment_may_have(m->segments[i], row->last) ? row->last : meta;
        tier_key(m->prefix, m->segments[i]->object, key);
        NEED(sim_bucket_count(bucket, key) == 1);
    }
    const struct tier_segment *s = manifest_find(m, meta - 1);
    snprintf(key, sizeof key, "s.chunk.%05u", (unsigned)meta / 2);
    bool whole = s != NULL && segment_is_live(s, segment_row(s, slice_str(key)), meta - 1);
    *last = (unsigned)m->uploaded;
    checkpoint_free(&c);
    return whole ? (unsigned)meta / 2 : 0;
}

/* An upload takes longer than several replacements. In the middle, the leader crashes during an outage. */
static void every_checkpoint_has_an_object_that_is_replaced_without_a_pause(void)
{
    for (unsigned servers = 1, last; servers <= 3; servers += 2) {
        open_with(servers, TIER,
                  servers == 1 ? TIERED ",\"allow_rollup_hdrs\":true"
                               : TIERED ",\"allow_rollup_hdrs\":true,\"num_replicas\":3");
        NEED(servers == 1 || rig_lead(r, 0));
        struct sim_client *c = rig_client(r, 0, false);
        replace_object(c, 1);
        rig_run(r, 3 * RIG_SECOND);
        bucket->faults.delay = 60 * RIG_MS;
        for (unsigned n = 2; n <= 900; n++) {
            bucket->faults.down = n > 290 && n <= 300;
            if (n == 300) {
                restart(0, SIM_END_KILL);
                NEED(rig_await(r, 0, INFO, "", "\"last_seq\":598,") && (servers == 1 || rig_lead(r, 0)));
                c = rig_client(r, 0, false);
            }
            replace_object(c, n);
            NEED(recoverable_version(&last) > 0);
        }
        CU_ASSERT_TRUE(recoverable_version(&last) > 800);
        wait_for_objections();
        CU_ASSERT_TRUE(sim_bucket_count(bucket, ".seg") < 8);
        if (servers == 1) {
            wipe();
            (void)recoverable_version(&last);
            NEED(rig_await(r, 0, CREATE, recovering_newest(last), "\"config\""));
            CU_ASSERT_TRUE(rig_await(r, 0, GET, "{\"last_by_subj\":\"s.meta\"}", "\"seq\":"));
        }
        rig_close(r);
    }
}

#define FOR_A_DAY "tier { url: \"file:///tier\" }"

static void some_checkpoint_has_each_message_that_a_limit_has_pushed_out(void)
{
    uint64_t covered = 0;
    open_with(1, FOR_A_DAY, TIERED ",\"max_msgs\":20");
    for (uint64_t n = 1; n < 70; n += 2)
        evict(n, n + 1, 1);
    for (const struct sim_object *o = bucket->objects; o != NULL; o = o->next) {
        struct checkpoint c = {0};
        if (checkpoint_decode(&(struct store_keys){0}, buf_view(&o->bytes), &c) == STORE_OK &&
            c.manifest.uploaded - c.manifest.msgs <= covered)
            covered = c.manifest.uploaded;
        checkpoint_free(&c);
    }
    CU_ASSERT_TRUE(covered == 70 && sim_bucket_count(bucket, ".next") < 8);
    rig_close(r);
}

static void a_series_of_small_purges_keeps_few_large_checkpoints(void)
{
    char body[64];
    open_with(1, FOR_A_DAY, TIERED);
    evict(1, 30, 30);
    struct sim_client *c = rig_client(r, 0, false);
    for (unsigned i = 0; i < 1500; i++)
        sim_client_send(c, "PUB s.%u.%0600d 0\r\n\r\n", i, 0);
    for (unsigned i = 0; i < 14; i++) {
        rig_run(r, 3 * RIG_SECOND);
        snprintf(body, sizeof body, "{\"filter\":\"s.%u\"}", i);
        NEED(rig_expect(r, 0, PURGE, body, SUCCESS));
    }
    CU_ASSERT_TRUE(sim_bucket_size(bucket) < 10 << 20);
    rig_close(r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(some_checkpoint_has_each_message_that_a_limit_has_pushed_out),
    UNIT_TEST(a_series_of_small_purges_keeps_few_large_checkpoints),
    UNIT_TEST(every_checkpoint_has_an_object_that_is_replaced_without_a_pause),
    UNIT_TEST(a_lost_server_spares_its_successor),
    UNIT_TEST(a_recovery_continues_after_messages_that_were_never_uploaded),
    UNIT_TEST(copies_read_the_tier_and_continue_after_a_recovery),
    UNIT_TEST(consumers_from_during_a_recovery_skip_nothing),
    UNIT_TEST(checkpointed_covers_the_configuration),
    UNIT_TEST(replicas_adopt_a_large_manifest),
    UNIT_TEST(a_mistake_can_be_undone_for_the_grace_period),
    UNIT_TEST(a_clean_stop_uploads),
    UNIT_TEST(a_recovery_ends_at_a_commit),
    UNIT_TEST(a_source_resumes_after_its_origin_is_recovered),
    UNIT_TEST(only_a_lost_segment_is_skipped),
};
UNIT_MAIN("tiered streams: recovery", tests)
