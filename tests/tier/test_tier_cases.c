/* Tiered streams on simulated servers: what the tier's simulation does not reach. */
#include "jetstream/node/view.h"
#include "server/server_private.h"
#include "sim/cluster_rig.h"
#include "sim/sim_bucket.h"
#include "sim/sim_disk.h"
#include "store/files.h"
#include "tier/service_private.h"
#include "unit.h"

#define TIER      "tier { url: \"file:///tier\", deletion_grace: \"0s\" }"
#define GRACEFUL  "tier { url: \"file:///tier\", deletion_grace: \"5m\" }"
#define PURGE     "$JS.API.STREAM.PURGE.S"
#define READ_ONLY "\"read_only\":true"
#define KEYS      "\"midge.tier.local_bytes\":\"0\",\"midge.tier.upload_interval\":\"200ms\""
#define TIERED    "\"metadata\":{" KEYS "}"
#define STREAM    "{\"name\":\"S\",\"subjects\":[\"s.>\"],"
#define CREATE    "$JS.API.STREAM.CREATE.S"
#define UPDATE    "$JS.API.STREAM.UPDATE.S"
#define INFO      "$JS.API.STREAM.INFO.S"
#define GET       "$JS.API.STREAM.MSG.GET.S"
#define DELETE    "$JS.API.STREAM.DELETE.S"
#define SUCCESS   "\"success\":true"
#define EVICTED   "\"local_bytes\":0,"
#define MISSING   "last checkpoint is missing"
#define WITH(key) STREAM "\"metadata\":{" KEYS ",\"midge.tier." key "}}"
#define TAKE_OVER STREAM "\"metadata\":{" KEYS ",\"midge.tier.take_over\":\"true\"}}"
#define NEED      CU_ASSERT_TRUE_FATAL

static struct cluster_rig rig, *const r = &rig;
static struct sim_bucket *bucket;

static unsigned objects(void)
{
    return sim_bucket_count(bucket, "A/") - sim_bucket_count(bucket, ".deleting");
}

static bool create(const char *config)
{
    char body[512];
    snprintf(body, sizeof body, STREAM "%s}", config);
    return rig_await(r, 0, CREATE, body, "\"config\"");
}

static void open_with(unsigned servers, const char *jetstream, const char *config)
{
    rig_open(r, 1, servers, jetstream);
    bucket = sim_server_bucket(r->servers[0]);
    NEED(config == NULL || create(config));
}

static void evict(uint64_t first, uint64_t last, unsigned subjects)
{
    NEED(rig_publish(r, 0, first, last, subjects, 1000));
    NEED(rig_await(r, 0, INFO, "", EVICTED) && rig_await(r, 0, INFO, "", "\"checkpointed\":true"));
    rig_run(r, RIG_SECOND);
}

static void restart(unsigned server, enum sim_end how)
{
    sim_server_end(r->servers[server], how);
    rig_start(r, server);
}

/* The rig's clients answer no PING meanwhile. */
static void wait_minutes(int minutes)
{
    rig_run(r, RIG_SECOND * 60 * minutes);
    memset(r->clients, 0, sizeof r->clients);
}

static bool has_first(unsigned server)
{
    return rig_await(r, server, GET, "{\"seq\":1}", "\"data\":\"bWVzc2FnZS0xL"); /* "message-1-" */
}

/* Returns a configuration that starts with `head` and recovers the stream from its checkpoint. */
static const char *recovering(const char *head, const char *under, unsigned last)
{
    static char config[1024];
    const struct sim_object *o = bucket->objects;
    while (strstr(o->key, ".ckpt") == NULL || strstr(o->key, under) == NULL)
        o = o->next;
    snprintf(config, sizeof config, "%s\"metadata\":{" KEYS ",\"midge.tier.recover\":\"%s/%016x\"}}", head,
             o->key + strlen(under), last);
    return config;
}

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
    CU_ASSERT_TRUE(has_first(0) && rig_await_monitor(r, 0, "HEALTHZ", "\"status_code\":200}"));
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
    CU_ASSERT_TRUE(sim_bucket_count(bucket, ".seg") < 16 && has_first(0));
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

static bool publish_with(const char *header, const char *wanted)
{
    struct sim_client *c = rig_client(r, 0, false);
    size_t len = strlen(header) + strlen("NATS/1.0\r\n\r\n\r\n");
    sim_client_send(c, "HPUB s.0 _A.1 %zu %zu\r\nNATS/1.0\r\n%s\r\n\r\n\r\n", len, len, header);
    rig_run(r, RIG_SECOND);
    return strstr(sim_client_sync(c), wanted) != NULL;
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
    rig_run(r, 10 * RIG_SECOND);
    CU_ASSERT_EQUAL(objects(), 0);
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

static void the_last_of_each_subject_is_found(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 20, 4);
    restart(0, SIM_END_STOP);
    NEED(rig_expect(r, 0, "$JS.API.CONSUMER.CREATE.S.c",
                    "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\","
                    "\"deliver_policy\":\"last_per_subject\",\"filter_subject\":\"s.*\"}}",
                    "\"num_pending\":4"));
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.CONSUMER.MSG.NEXT.S.c", "", "message-17-"));
    NEED(rig_expect(r, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":17}", SUCCESS));
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.CONSUMER.INFO.S.c", "", "\"num_ack_pending\":0"));
    rig_close(r);
}

/* Returns a request to create the consumer with this name and these fields. */
static const char *consumer_with(const char *name, const char *fields)
{
    static char body[512];
    snprintf(body, sizeof body,
             "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"%s\",\"ack_policy\":\"explicit\",%s}}",
             name, fields);
    return body;
}

/* Mirrors and sources take an earlier position in this reply for a sign of a recreated origin. */
static void a_start_by_time_is_reported_after_a_download(void)
{
    char fields[128];
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        open_with(servers, TIER, servers == 1 ? "\"num_replicas\":1" : "\"num_replicas\":3");
        NEED(rig_publish(r, 0, 1, 10, 2, 100) && rig_publish(r, 0, 11, 15, 2, 100));
        NEED(rig_await(r, 0, UPDATE, servers == 1 ? STREAM TIERED "}" : STREAM TIERED ",\"num_replicas\":3}",
                       "\"config\""));
        evict(16, 20, 2);
        NEED(rig_await(r, 0, GET, "{\"seq\":11}", "\"time\":"));
        const char *time = strstr(r->reply, "\"time\":") + strlen("\"time\":");
        snprintf(fields, sizeof fields, "\"deliver_policy\":\"by_start_time\",\"opt_start_time\":%.*s",
                 (int)strcspn(time, ",}"), time);
        for (unsigned i = 0; i < servers; i++)
            restart(i, SIM_END_STOP);
        NEED(
            rig_await(r, 0, "$JS.API.CONSUMER.CREATE.S.c", consumer_with("c", fields), "\"num_pending\":10"));
        CU_ASSERT_PTR_NOT_NULL(strstr(r->reply, "\"delivered\":{\"consumer_seq\":0,\"stream_seq\":10}"));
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

static void replicas_recall_large_records(void)
{
    open_with(3, TIER, TIERED ",\"num_replicas\":3");
    evict(1, 2000, 2);
    NEED(rig_await(r, 0, UPDATE, STREAM "\"num_replicas\":3}", "\"config\""));
    rig_run(r, 10 * RIG_SECOND);
    CU_ASSERT_EQUAL(objects(), 0);
    NEED(has_first(0) && rig_publish(r, 0, 2001, 2001, 2, 100));
    for (unsigned i = 0; i < r->count; i++)
        CU_ASSERT_TRUE(rig_await_copy(r, i, 2001));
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

static struct sim_object *object_with(const char *suffix)
{
    struct sim_object *o = bucket->objects;
    while (strstr(o->key, suffix) == NULL)
        o = o->next;
    return o;
}

static void a_recall_keeps_the_checkpoint_until_it_ends(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    object_with(".seg")->bytes.ptr[0] ^= 1;
    NEED(rig_await(r, 0, UPDATE, STREAM "\"num_replicas\":1}", "\"config\""));
    rig_run(r, 10 * RIG_SECOND);
    NEED(sim_bucket_count(bucket, ".ckpt") == 1);
    object_with(".seg")->bytes.ptr[0] ^= 1;
    rig_run(r, 20 * RIG_SECOND);
    CU_ASSERT_TRUE(objects() == 0 && has_first(0));
    rig_close(r);
}

static void a_recall_keeps_messages_that_never_expire(void)
{
    char update[256];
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
                 STREAM "\"num_replicas\":%u,\"allow_msg_ttl\":true,\"max_age\":1000000000}", servers);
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

/* Returns true as soon as the bucket has two segments and the manifest none. That depends on the delays. */
static bool uploads_overtake(void)
{
    NEED(create("\"num_replicas\":1") && rig_publish(r, 0, 1, 400, 2, 1000));
    bucket->faults.delay = 5 * RIG_SECOND;
    NEED(rig_expect(r, 0, UPDATE, STREAM "\"metadata\":{\"midge.tier.local_bytes\":\"400000\"}}",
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
        }
        NEED(rig_expect(r, 0, DELETE, "", SUCCESS));
        rig_run(r, 10 * RIG_SECOND);
        NEED(objects() == 0);
    }
    CU_ASSERT_EQUAL(seen, 2);
    rig_close(r);
}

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

/* ---- a second installation, which is server 1 ---- */

static struct disk *disk_of(unsigned server)
{
    return sim_disk_base(sim_server_disk(r->servers[server]));
}

/* NOLINTNEXTLINE(misc-no-recursion) */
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
                                              {UPDATE, STREAM "\"num_replicas\":1}", "\"config\""},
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
        rig_run(r, 20 * RIG_SECOND);
        rig_start(r, 0);
        NEED(has_first(0));
        evict(6, 10, 1);
        NEED(rig_expect(r, 0, DELETE, "", SUCCESS));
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

static void a_rehearsed_recovery_spares_the_original(void)
{
    open_two();
    unsigned before = objects();
    NEED(rig_await(r, 1, CREATE, recovering(STREAM, "A/S/", 5), "\"config\"") && has_first(1));
    NEED(rig_expect(r, 1, "$JS.API.STREAM.PURGE.S", "", SUCCESS) && rig_publish(r, 1, 6, 9, 1, 100));
    sim_server_end(r->servers[1], SIM_END_STOP);
    rig_start(r, 1);
    rig_run(r, 20 * RIG_SECOND);
    CU_ASSERT_TRUE(rig_await_monitor(r, 1, "HEALTHZ", "midge tier take-over"));
    NEED(rig_await(r, 1, DELETE, "", SUCCESS));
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
    rig_run(r, 20 * RIG_SECOND);
    CU_ASSERT_EQUAL(objects(), 0);
    rig_close(r);
}

/* ---- a manifest that lags behind the disk ---- */

/* Five messages come back from the tier, and tier.db cannot be written. */
static void recall_without_saving(void)
{
    open_with(1, TIER, TIERED);
    evict(1, 5, 1);
    bucket->faults.down = true;
    NEED(rig_expect(r, 0, UPDATE, STREAM "\"max_msgs\":6,\"allow_rollup_hdrs\":true}", "\"config\""));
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
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .path = "*/tier.db*", .error = -EIO});
    (void)rig_request(r, 0, false, remove, tenth, RIG_SECOND);
    restart(0, SIM_END_KILL);
    rig_run(r, RIG_SECOND);
    CU_ASSERT_PTR_NULL(strstr(rig_request(r, 0, false, remove, tenth, RIG_SECOND), "not found"));
    sim_disk_heal(disk);
    rig_close(r);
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

/* ---- the grace period ---- */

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
        wait_minutes(i % 2 == 1 ? 6 : 2);
        CU_ASSERT_TRUE(i % 2 == 1 ? has_first(0) : sim_bucket_count(bucket, ".seg") == 0);
        rig_close(r);
    }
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

/* ---- scarce space and bandwidth ---- */

static void removals_free_a_full_bucket(void)
{
    for (uint64_t room = 0; room <= 3000; room += 3000) { /* A checkpoint fits only the second time. */
        open_with(1, GRACEFUL, TIERED);
        evict(1, 50, 1);
        bucket->faults.quota = sim_bucket_size(bucket) + room;
        NEED(rig_publish(r, 0, 51, 60, 1, 1000) && rig_await(r, 0, INFO, "", "cannot upload"));
        NEED(rig_expect(r, 0, PURGE, "{\"keep\":10}", SUCCESS));
        CU_ASSERT_TRUE(
            rig_await(r, 0, INFO, "", "\"uploaded_seq\":60,\"pending_bytes\":0,\"checkpointed\":true"));
        rig_close(r);
    }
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
         rig_expect(r, 0, UPDATE, STREAM "\"metadata\":{\"midge.tier.upload_interval\":\"1h\"}}",
                    "\"config\""));
    CU_ASSERT_TRUE(rig_publish(r, 0, 31, 415, 1, 1000) && has_first(0));
    CU_ASSERT_TRUE(rig_await_monitor(r, 0, "JSZ", "\"storage\":397705,"));
    rig_close(r);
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

/* ---- many subjects ---- */

static void folded_segments_answer_for_their_subjects(void)
{
    static const char *const tiers[] = {TIER, "tier { url: \"file:///tier\", subject_cache: 0 }"};
    for (unsigned i = 0; i < 2; i++) {
        open_with(1, tiers[i], TIERED);
        for (uint64_t first = 1; first < 9000; first += 3000)
            NEED(rig_publish(r, 0, first, first + 2999, 3000, 20) && rig_await(r, 0, INFO, "", EVICTED));
        restart(0, SIM_END_STOP);
        NEED(rig_await(r, 0, INFO, "", i == 0 ? "\"num_subjects\":3000," : EVICTED));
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

/* ---- recoveries and losses ---- */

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
    NEED(rig_expect(r, 0, UPDATE, STREAM "\"metadata\":{\"midge.tier.local_bytes\":\"20000\"}}",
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
    UNIT_TEST(a_mistake_can_be_undone_for_the_grace_period),
    UNIT_TEST(an_erase_and_a_reclaim_do_not_wait),
    UNIT_TEST(removals_free_a_full_bucket),
    UNIT_TEST(a_stuck_stream_holds_up_no_other),
    UNIT_TEST(the_cache_yields_to_writes),
    UNIT_TEST(a_clean_stop_uploads),
    UNIT_TEST(a_get_and_a_new_source_download_little),
    UNIT_TEST(consumers_report_during_an_outage),
    UNIT_TEST(folded_segments_answer_for_their_subjects),
    UNIT_TEST(a_recovery_ends_at_a_commit),
    UNIT_TEST(a_source_resumes_after_its_origin_is_recovered),
    UNIT_TEST(only_a_lost_segment_is_skipped),
    UNIT_TEST(a_take_over_replaces_a_lost_checkpoint),
    UNIT_TEST(a_follower_notices_that_it_has_lost_the_tier),
    UNIT_TEST(the_last_id_outlives_its_message_and_a_crash),
    UNIT_TEST(a_repeated_delete_completes_one_that_a_crash_has_cut),
    UNIT_TEST(a_replica_repeats_a_rollup_that_its_manifest_lacks),
    UNIT_TEST(unsupported_streams_are_refused),
    UNIT_TEST(old_messages_expire_without_a_download),
    UNIT_TEST(an_outage_shows_and_fails_only_requests),
    UNIT_TEST(filters_skip_segments_and_small_ones_merge),
    UNIT_TEST(a_new_replica_fetches_only_the_tail),
    UNIT_TEST(a_damaged_manifest_is_replaced_or_named),
    UNIT_TEST(the_tier_serves_what_a_disk_has_lost),
    UNIT_TEST(a_rollup_that_fails_removes_nothing),
    UNIT_TEST(publishes_remember_evicted_messages),
    UNIT_TEST(a_name_can_be_used_again),
    UNIT_TEST(keys_can_be_added_and_changed),
    UNIT_TEST(a_cluster_needs_its_previous_key_once),
    UNIT_TEST(a_rolling_key_change_reaches_the_checkpoint),
    UNIT_TEST(a_lost_server_spares_its_successor),
    UNIT_TEST(copies_read_the_tier_and_continue_after_a_recovery),
    UNIT_TEST(the_last_of_each_subject_is_found),
    UNIT_TEST(a_start_by_time_is_reported_after_a_download),
    UNIT_TEST(consumers_from_during_a_recovery_skip_nothing),
    UNIT_TEST(checkpointed_covers_the_configuration),
    UNIT_TEST(replicas_recall_large_records),
    UNIT_TEST(a_recall_keeps_messages_that_never_expire),
    UNIT_TEST(replicas_adopt_a_large_manifest),
    UNIT_TEST(a_recall_keeps_the_checkpoint_until_it_ends),
    UNIT_TEST(parallel_uploads_leave_no_orphans),
    UNIT_TEST(a_leader_leaves_another_bucket_alone),
    UNIT_TEST(an_old_copy_neither_writes_nor_deletes),
    UNIT_TEST(nothing_is_evicted_until_all_replicas_share_the_bucket),
    UNIT_TEST(a_copy_spares_the_running_original),
    UNIT_TEST(two_running_clones_keep_everything_until_a_take_over),
    UNIT_TEST(a_rehearsed_recovery_spares_the_original),
    UNIT_TEST(a_copy_spares_the_stopped_original),
    UNIT_TEST(the_operator_accepts_streams_that_have_moved),
    UNIT_TEST(limits_hold_after_a_recall_that_was_not_saved),
    UNIT_TEST(a_rollup_of_recalled_messages_waits_for_the_manifest),
    UNIT_TEST(a_crash_does_not_undo_a_limit),
};
UNIT_MAIN("tiered streams", tests)
