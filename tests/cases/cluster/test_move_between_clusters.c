/* A stream that has to leave a server goes to another cluster if its own has no other server. A new
 * stream does so only for its tags. */
#include "sim/cluster_rig.h"
#include "unit.h"

/* Servers 1 and 2 are cluster c0, and servers 3 and 4 are cluster c1. */
static const char *config_of(unsigned server)
{
    static char text[1024];
    snprintf(
        text, sizeof text,
        "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\njetstream { store_dir: \"/data\", max_file: 1M }\n"
        "server_tags: [any, in%u]\n"
        "accounts { A { jetstream: on, users: [{user: a, password: a}] }\n"
        "           $SYS { users: [{user: s, password: s}] } }\n"
        "cluster { name: c%u, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }\n"
        "gateway { name: c%u, listen: \"10.0.0.%u:7222\", gateways: [\n"
        "  {name: c0, urls: [\"nats://10.0.0.1:7222\", \"nats://10.0.0.2:7222\"]},\n"
        "  {name: c1, urls: [\"nats://10.0.0.3:7222\", \"nats://10.0.0.4:7222\"]}] }\n",
        server + 1, server + 1, server / 2, server / 2, server + 1, (server ^ 1) + 1, server / 2, server + 1);
    return text;
}

static struct cluster_rig rig;

static void open_clusters(void)
{
    rig = (struct cluster_rig){.count = 4};
    rig.servers[0] = sim_server_with_disk(1, 1, config_of(0));
    for (unsigned i = 1; i < rig.count; i++)
        rig.servers[i] = sim_server_beside(rig.servers[0], 1, config_of(i));
    rig_run(&rig, 20 * RIG_SECOND);
}

static void a_move_leaves_a_cluster_without_a_spare_server(void)
{
    open_clusters();
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":2") && rig_publish(&rig, 0, 1, 5, 1, 20));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.INFO.S", "", "\"cluster\":{\"name\":\"c0\""));
    CU_ASSERT(
        rig_await_system(&rig, 0, "$JS.API.ACCOUNT.STREAM.MOVE.A.S", "{\"server\":\"s1\"}", "\"config\""));
    CU_ASSERT(rig_await_copy(&rig, 2, 5) && rig_await_copy(&rig, 3, 5));
    CU_ASSERT(rig_await_monitor(&rig, 0, "JSZ", "\"streams\":0,") &&
              rig_await_monitor(&rig, 1, "JSZ", "\"streams\":0,"));
    CU_ASSERT(rig_publish(&rig, 0, 6, 6, 1, 20));
    rig_close(&rig);
}

#define TAGGED(tag) ",\"placement\":{\"tags\":[\"" tag "\"]}"
#define LARGE(more) "{\"name\":\"L\",\"num_replicas\":2,\"max_bytes\":900000" more "}"
#define IN(cluster) "\"cluster\":{\"name\":\"" cluster "\""

static bool creates_and_deletes(const char *config, const char *wanted)
{
    return rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.L", config, wanted) &&
           rig_expect(&rig, 0, "$JS.API.STREAM.DELETE.L", "", "success");
}

static void tags_choose_among_all_clusters(void)
{
    open_clusters();
    CU_ASSERT(creates_and_deletes(LARGE(TAGGED("any")), IN("c0")));
    CU_ASSERT(creates_and_deletes(LARGE(TAGGED("in1")), IN("c1")));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.L", LARGE(TAGGED("in2")), "tags not matched"));
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":2") && rig_publish(&rig, 0, 1, 5, 1, 20));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.UPDATE.S",
                         "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":2" TAGGED("in1") "}",
                         "\"config\""));
    CU_ASSERT(rig_await_copy(&rig, 2, 5) && rig_await_copy(&rig, 3, 5));
    rig_close(&rig);
}

static void a_new_stream_leaves_its_cluster_only_if_that_is_still_full(void)
{
    open_clusters();
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":2") && rig_publish(&rig, 0, 1, 80, 1, 10000));
    rig_run(&rig, 11 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.L", LARGE(""), "insufficient storage"));
    CU_ASSERT(creates_and_deletes(LARGE(TAGGED("any")), IN("c1")));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.DELETE.S", "", "success"));
    CU_ASSERT(creates_and_deletes(LARGE(TAGGED("any")), IN("c0")));
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(tags_choose_among_all_clusters),
    UNIT_TEST(a_new_stream_leaves_its_cluster_only_if_that_is_still_full),
    UNIT_TEST(a_move_leaves_a_cluster_without_a_spare_server),
};
UNIT_MAIN("moves between clusters", tests)
