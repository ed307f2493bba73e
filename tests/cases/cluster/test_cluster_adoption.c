/* A server brings its own streams into its first cluster, and nothing that the cluster has deleted since
 * (clustered_adopt.c). All times are virtual. */
#include "jetstream/directory/adopt_list.h"
#include "jetstream/directory/set_aside.h"
#include "sim/cluster_rig.h"
#include "sim/sim_disk.h"
#include "unit.h"

#define DIR      "/data/jetstream"
#define META_LOG DIR "/SYS/_js_/_meta_/msgs"
#define NAMES    "$JS.API.STREAM.NAMES"
#define CONSUMER "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"%s\"}}"
#define ALONE                                                                                           \
    "server_name: s3\nlisten: \"10.0.0.3:4222\"\nno_auth_user: a\njetstream { store_dir: \"/data\" }\n" \
    "accounts { A { jetstream: enabled, users: [{user: a, password: a}] } }\n"

enum { FIRST, SECOND, LATE /* joins a cluster of the other two */ };

static struct cluster_rig rig;

static void demand(unsigned server, const char *subject, const char *body, const char *wanted)
{
    CU_ASSERT_FATAL(rig_await(&rig, server, subject, body, wanted));
}

static void create_stream(unsigned server, const char *name, const char *subject, unsigned replicas)
{
    char api[64], body[128];
    snprintf(api, sizeof api, "$JS.API.STREAM.CREATE.%s", name);
    snprintf(body, sizeof body, "{\"name\":\"%s\",\"subjects\":[\"%s\"],\"num_replicas\":%u}", name, subject,
             replicas);
    demand(server, api, body, "\"created\"");
}

static void create_consumer(unsigned server, const char *name)
{
    char api[64], body[128];
    snprintf(api, sizeof api, "$JS.API.CONSUMER.CREATE.S.%s", name);
    snprintf(body, sizeof body, CONSUMER, name);
    demand(server, api, body, "\"created\"");
}

/* The first reply is lost if the asset's leader is down. */
static void delete_asset(const char *subject)
{
    demand(FIRST, subject, "", "not found");
}

static struct disk *late_disk(void)
{
    return sim_disk_base(sim_server_disk(rig.servers[LATE]));
}

static bool list_is(slice wanted)
{
    struct byte_buf list = {0};
    enum store_rc rc = adopt_list_read(late_disk(), DIR, &list);
    bool same = wanted.len == 0 ? rc == STORE_NOT_FOUND : rc == STORE_OK && slice_eq(buf_view(&list), wanted);
    buf_free(&list);
    return same;
}

/* Starts a cluster of two, and LATE alone with the streams S and T and the consumers c and d of S. */
static void open_apart(void)
{
    rig_open(&rig, 1, 2, "");
    rig.servers[rig.count++] = sim_server_beside(rig.servers[FIRST], 1, ALONE);
    create_stream(LATE, "S", "s.>", 1);
    create_stream(LATE, "T", "t", 1);
    create_consumer(LATE, "c");
    create_consumer(LATE, "d");
    CU_ASSERT_FATAL(strstr(rig_request(&rig, LATE, false, "s.1", "kept", RIG_SECOND), "\"seq\":1") != NULL);
    rig_stop(&rig, LATE);
}

/* The other servers replace their meta logs by snapshots, so LATE will not see the entries of the deletes. */
static void return_after_snapshots(void)
{
    rig_run(&rig, 130 * RIG_SECOND);
    rig_start(&rig, LATE);
    CU_ASSERT_FATAL(rig_await_monitor(&rig, LATE, "HEALTHZ", "\"status\":\"ok\""));
    rig_run(&rig, 10 * RIG_SECOND);
}

static void await_adoption_of_s(void)
{
    demand(FIRST, "$JS.API.STREAM.INFO.S", "", "\"messages\":1,");
    demand(FIRST, "$JS.API.CONSUMER.NAMES.S", "", "[\"c\",\"d\"]");
    rig_run(&rig, 3 * RIG_SECOND);
}

/* The server dies before it has taken the adopted consumers off its list. */
static void a_delete_waits_for_a_joining_server(void)
{
    open_apart();
    sim_disk_fail(sim_server_disk(rig.servers[LATE]),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_UNLINK), .path = "*adopt", .error = -EIO});
    rig_start(&rig, LATE);
    await_adoption_of_s();
    rig_kill(&rig, LATE);
    sim_disk_heal(sim_server_disk(rig.servers[LATE]));
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, FIRST, "$JS.API.CONSUMER.DELETE.S.c", "", "10008"));
    demand(FIRST, "$JS.API.CONSUMER.NAMES.S", "", "[\"c\",\"d\"]");
    return_after_snapshots();
    demand(FIRST, "$JS.API.CONSUMER.DELETE.S.c", "", "\"success\":true");
    rig_kill(&rig, LATE);
    return_after_snapshots();
    demand(FIRST, "$JS.API.CONSUMER.NAMES.S", "", "[\"d\"]");
    rig_close(&rig);
}

/* The server dies at several points of its first seconds in the cluster. */
static void an_empty_server_brings_back_nothing(void)
{
    for (int64_t life = 0; life <= 3 * RIG_SECOND; life += RIG_SECOND) {
        rig_open(&rig, 1, 2, "");
        rig_grow(&rig);
        create_stream(FIRST, "S", "s.>", 3);
        create_stream(FIRST, "T", "t", 3);
        create_consumer(FIRST, "c");
        rig_run(&rig, 100 * RIG_MS + life);
        sim_server_end(rig.servers[LATE], SIM_END_POWER);
        delete_asset("$JS.API.STREAM.DELETE.T");
        delete_asset("$JS.API.CONSUMER.DELETE.S.c");
        return_after_snapshots();
        demand(FIRST, NAMES, "", "[\"S\"]");
        demand(FIRST, "$JS.API.CONSUMER.NAMES.S", "", "\"total\":0");
        CU_ASSERT(list_is(SLICE_EMPTY));
        rig_close(&rig);
    }
}

/* The removal of the meta log stands in for a power cut that takes its last entries. Only the consumer's
 * directory then tells of the consumer. */
static void a_server_that_lost_its_disk_brings_back_nothing(void)
{
    struct disk_stat st;
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_lead_meta(&rig, FIRST));
    create_stream(FIRST, "S", "s.>", 3);
    rig_stop(&rig, LATE);
    CU_ASSERT_EQUAL_FATAL(files_remove_tree(late_disk(), DIR), STORE_OK);
    rig_start(&rig, LATE);
    CU_ASSERT_FATAL(rig_await_copy(&rig, LATE, 0));
    create_consumer(FIRST, "c");
    rig_run(&rig, 100 * RIG_MS);
    CU_ASSERT_EQUAL_FATAL(disk_stat(late_disk(), RIG_STREAM_DIR "/obs/c/meta.sum", &st), 0);
    rig_kill(&rig, LATE);
    CU_ASSERT_EQUAL_FATAL(disk_stat(late_disk(), META_LOG, &st), 0);
    CU_ASSERT_EQUAL_FATAL(files_remove_tree(late_disk(), META_LOG), STORE_OK);
    delete_asset("$JS.API.CONSUMER.DELETE.S.c");
    return_after_snapshots();
    demand(FIRST, "$JS.API.CONSUMER.NAMES.S", "", "\"total\":0");
    rig_close(&rig);
}

/* T is set aside, because the cluster has a stream with its subject. */
static void a_refused_adoption_brings_back_nothing(void)
{
    open_apart();
    create_stream(FIRST, "U", "t", 1);
    rig_start(&rig, LATE);
    await_adoption_of_s();
    CU_ASSERT(list_is(SLICE_EMPTY));
    CU_ASSERT(rig_await_monitor(&rig, LATE, "VARZ", "\"midge_set_aside_items\":1,"));
    create_stream(FIRST, "V", "v", 3);
    create_consumer(FIRST, "e");
    rig_stop(&rig, LATE);
    delete_asset("$JS.API.STREAM.DELETE.V");
    delete_asset("$JS.API.CONSUMER.DELETE.S.c");
    delete_asset("$JS.API.CONSUMER.DELETE.S.e");
    return_after_snapshots();
    demand(FIRST, NAMES, "", "[\"S\",\"U\"]");
    demand(FIRST, "$JS.API.CONSUMER.NAMES.S", "", "[\"d\"]");

    delete_asset("$JS.API.STREAM.DELETE.U");
    rig_run(&rig, 3 * RIG_SECOND);
    demand(FIRST, NAMES, "", "[\"S\"]");
    CU_ASSERT(rig_await_monitor(&rig, LATE, "VARZ", "\"midge_set_aside_items\":1,"));
    rig_close(&rig);
}

static void an_adoption_survives_power_cuts(void)
{
    for (int64_t life = 0; life <= 5 * RIG_SECOND; life += 1100 * RIG_MS) {
        open_apart();
        rig_start(&rig, LATE);
        rig_run(&rig, life);
        sim_server_end(rig.servers[LATE], SIM_END_POWER);
        rig_start(&rig, LATE);
        await_adoption_of_s();
        demand(FIRST, NAMES, "", "[\"S\",\"T\"]");
        CU_ASSERT(list_is(SLICE_EMPTY));
        rig_close(&rig);
    }
}

static void the_empty_file_of_an_earlier_release_lists_everything(void)
{
    open_apart();
    rig_start(&rig, LATE);
    rig_run(&rig, RIG_SECOND);
    rig_stop(&rig, LATE);
    CU_ASSERT_EQUAL(files_write(late_disk(), DIR "/" ADOPT_LIST_FILE, SLICE_EMPTY, DIR), STORE_OK);
    rig_start(&rig, LATE);
    await_adoption_of_s();
    CU_ASSERT(list_is(SLICE_EMPTY));
    rig_close(&rig);
}

/* ---- a stream that has started again without its only copy ---- */

/* Creates S with one replica and five messages, and stops its server. Returns that server. */
static unsigned stop_only_copy(void)
{
    unsigned order[RIG_SERVERS_MAX];
    rig_open(&rig, 1, 3, "");
    create_stream(FIRST, "S", "s.>", 1);
    create_consumer(FIRST, "c");
    CU_ASSERT_FATAL(rig_publish(&rig, FIRST, 1, 5, 1, 20) && rig_replicas(&rig, FIRST, order) == 1);
    CU_ASSERT_FATAL(rig_lead_meta(&rig, (order[0] + 1) % 3));
    rig_stop(&rig, order[0]);
    return order[0];
}

static size_t items_set_aside(unsigned server)
{
    const struct store_root root = {.disk = sim_disk_base(sim_server_disk(rig.servers[server])), .dir = DIR};
    struct set_aside_list list = {0};
    CU_ASSERT_EQUAL(set_aside_list(&root, &list), STORE_OK);
    size_t count = list.count;
    set_aside_list_free(&list);
    return count;
}

static void expect_one_item(unsigned server)
{
    CU_ASSERT_FATAL(rig_await_monitor(&rig, server, "HEALTHZ", "\"status\":\"ok\""));
    rig_run(&rig, 130 * RIG_SECOND);
    CU_ASSERT_EQUAL(items_set_aside(server), 1);
    rig_close(&rig);
}

static void a_delete_of_the_empty_stream_spares_the_removed_servers_copy(void)
{
    char peer[64];
    unsigned host = stop_only_copy(), other = (host + 1) % 3;
    snprintf(peer, sizeof peer, "{\"peer\":\"s%u\",\"midge_keep_copies\":false}", host + 1);
    CU_ASSERT_FATAL(rig_await_system(&rig, other, "$JS.API.SERVER.REMOVE", peer, "\"success\":true"));
    demand(other, "$JS.API.STREAM.INFO.S", "", "\"messages\":0,");
    demand(other, "$JS.API.STREAM.DELETE.S", "", "\"success\":true");
    rig_run(&rig, 400 * RIG_SECOND); /* The cluster admits a removed server again after five minutes. */
    rig_start(&rig, host);
    expect_one_item(host);
}

static void a_scale_up_without_the_volume_spares_its_copy(void)
{
    unsigned host = stop_only_copy();
    struct disk *disk = sim_disk_base(sim_server_disk(rig.servers[host]));
    CU_ASSERT_EQUAL_FATAL(disk_rename(disk, DIR, "/data/volume"), 0);
    rig.jetstream = "confirm_change: \"empty-volume=any\"";
    rig_start(&rig, host);
    CU_ASSERT_FATAL(rig_await_copy(&rig, host, 0));
    demand(host, "$JS.API.STREAM.UPDATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3}",
           "\"created\"");
    rig_run(&rig, 20 * RIG_SECOND);
    rig_stop(&rig, host);
    CU_ASSERT_EQUAL_FATAL(files_remove_tree(disk, DIR), STORE_OK);
    CU_ASSERT_EQUAL_FATAL(disk_rename(disk, "/data/volume", DIR), 0);
    rig_start(&rig, host);
    expect_one_item(host);
}

/* The cluster gets a stream of that name before the server joins, or afterwards. */
static void a_damaged_stream_never_becomes_the_clusters(void)
{
    for (unsigned before = 0; before < 2; before++) {
        open_apart();
        CU_ASSERT_EQUAL(files_replace(late_disk(), RIG_STREAM_DIR "/meta.inf", SLICE_LIT("damaged")),
                        STORE_OK);
        if (before)
            create_stream(FIRST, "S", "s.>", 1);
        rig_start(&rig, LATE);
        demand(FIRST, "$JS.API.STREAM.INFO.T", "", "\"created\"");
        rig_run(&rig, 5 * RIG_SECOND);
        demand(FIRST, before ? "$JS.API.STREAM.UPDATE.S" : "$JS.API.STREAM.CREATE.S",
               "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3}", "\"created\"");
        CU_ASSERT(rig_await_copy(&rig, LATE, 0));
        expect_one_item(LATE);
    }
}

static void a_consumer_that_is_created_again_under_an_earlier_clock_is_not_set_aside(void)
{
    static const char body[] =
        "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"num_replicas\":3}}";
    for (unsigned snapshots = 0; snapshots < 2; snapshots++) {
        rig_open(&rig, 1, 3, "");
        create_stream(FIRST, "S", "s.>", 3);
        demand(FIRST, "$JS.API.CONSUMER.CREATE.S.c", body, "\"created\"");
        CU_ASSERT(rig_publish(&rig, FIRST, 1, 1, 1, 20));
        demand(FIRST, "$JS.API.CONSUMER.MSG.NEXT.S.c", "", "message-1-");
        rig_run(&rig, 3 * RIG_SECOND);
        rig_stop(&rig, LATE);
        for (unsigned i = 0; i < 3; i++)
            sim_server_skew(rig.servers[i], -3600 * RIG_SECOND);
        rig_run(&rig, 10 * RIG_SECOND);
        delete_asset("$JS.API.CONSUMER.DELETE.S.c");
        demand(FIRST, "$JS.API.CONSUMER.CREATE.S.c", body, "\"created\"");
        rig_run(&rig, snapshots ? 130 * RIG_SECOND : 0);
        rig_start(&rig, LATE);
        CU_ASSERT(rig_await_copy(&rig, LATE, 1) && rig_lead_consumer(&rig, LATE, "c"));
        demand(FIRST, "$JS.API.CONSUMER.MSG.NEXT.S.c", "", "message-1-");
        CU_ASSERT_EQUAL(items_set_aside(LATE), 0);
        rig_close(&rig);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_consumer_that_is_created_again_under_an_earlier_clock_is_not_set_aside),
    UNIT_TEST(a_damaged_stream_never_becomes_the_clusters),
    UNIT_TEST(a_delete_of_the_empty_stream_spares_the_removed_servers_copy),
    UNIT_TEST(a_scale_up_without_the_volume_spares_its_copy),
    UNIT_TEST(a_delete_waits_for_a_joining_server),
    UNIT_TEST(an_empty_server_brings_back_nothing),
    UNIT_TEST(a_server_that_lost_its_disk_brings_back_nothing),
    UNIT_TEST(a_refused_adoption_brings_back_nothing),
    UNIT_TEST(an_adoption_survives_power_cuts),
    UNIT_TEST(the_empty_file_of_an_earlier_release_lists_everything),
};
UNIT_MAIN("streams that a server brings into a cluster", tests)
