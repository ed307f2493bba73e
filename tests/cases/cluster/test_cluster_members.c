/* Membership changes beside a dead server, and replicas whose disk was full. */
#include "sim/cluster_rig.h"
#include "sim/sim_disk.h"
#include "store/files.h"
#include "unit.h"

#include <errno.h>
#include <stdlib.h>

enum { MESSAGES = 50 };

static struct cluster_rig rig;
static unsigned order[RIG_SERVERS_MAX]; /* the leader, the other replicas, the other servers */

static uint64_t seeds(void)
{
    const char *text = getenv("SEEDS");
    return text == NULL ? 2 : strtoull(text, NULL, 10);
}

static const char *peer(unsigned server)
{
    static char body[32];
    snprintf(body, sizeof body, "{\"peer\":\"s%u\"}", server + 1);
    return body;
}

/* Five servers, a stream with a consumer on three of them, and order[2] is dead. */
static void open_with_dead_replica(uint64_t seed)
{
    rig_open(&rig, seed, 5, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3"));
    CU_ASSERT_FATAL(
        rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                  "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\"}}",
                  "num_pending"));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, MESSAGES, 1, 20));
    CU_ASSERT_EQUAL_FATAL(rig_replicas(&rig, 0, order), 3);
    rig_kill(&rig, order[2]);
}

/* The stream and its consumer work, and so many living servers have all messages. */
static void check_and_close(unsigned copies)
{
    unsigned client = order[4], found = 0;
    rig_run(&rig, 30 * RIG_SECOND);
    CU_ASSERT(rig_publish(&rig, client, MESSAGES + 1, MESSAGES + 1, 1, 20));
    CU_ASSERT(rig_await(&rig, client, "$JS.API.CONSUMER.MSG.NEXT.S.C", "1", "message-1-"));
    CU_ASSERT(rig_await(&rig, client, "$JS.API.STREAM.INFO.S", "", "\"leader\":"));
    CU_ASSERT_PTR_NULL(strstr(rig.reply, "\"desired\""));
    for (unsigned i = 0; i < rig.count; i++)
        found += i != order[2] && strstr(rig_monitor(&rig, i, "JSZ"), "\"state\":{\"messages\":51,") != NULL;
    CU_ASSERT_EQUAL(found, copies);
    rig_close(&rig);
}

static void a_dead_server_is_evacuated(void)
{
    for (uint64_t seed = 1; seed <= seeds(); seed++) {
        open_with_dead_replica(seed);
        CU_ASSERT(
            rig_await_system(&rig, order[4], "$JS.API.SERVER.EVACUATE", peer(order[2]), "\"success\":true"));
        check_and_close(3);
    }
}

static void placement_follows_reloaded_tags_at_once(void)
{
    rig_open(&rig, 1, 3, "");
    rig_run(&rig, 60 * RIG_SECOND); /* The periodic STATSZ events are now far apart. */
    rig.tag = "!jetstream";
    for (unsigned i = 0; i < rig.count; i++)
        CU_ASSERT(rig_reload(&rig, i));
    rig_run(&rig, 100 * RIG_MS);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\"}", "exclude tag set"));
    rig_close(&rig);
}

static void a_stream_grows_beside_a_dead_replica(void)
{
    for (uint64_t seed = 1; seed <= seeds(); seed++) {
        open_with_dead_replica(seed);
        CU_ASSERT(rig_await(&rig, order[4], "$JS.API.STREAM.UPDATE.S",
                            "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":5}",
                            "\"num_replicas\":5"));
        check_and_close(4);
    }
}

static void the_leader_is_replaced_beside_a_dead_replica(void)
{
    for (uint64_t seed = 1; seed <= seeds(); seed++) {
        open_with_dead_replica(seed);
        CU_ASSERT(
            rig_await(&rig, order[4], "$JS.API.STREAM.PEER.REMOVE.S", peer(order[0]), "\"success\":true"));
        check_and_close(2);
    }
}

static void all_replicas_are_replaced_beside_a_dead_one(void)
{
    for (uint64_t seed = 1; seed <= seeds(); seed++) {
        open_with_dead_replica(seed);
        rig_run(&rig, (int64_t)(seed % 2) * 10 * RIG_SECOND); /* its death is known, or not yet */
        CU_ASSERT(
            rig_await(&rig, order[4], "$JS.API.STREAM.PEER.REMOVE.S", peer(order[1]), "\"success\":true"));
        CU_ASSERT(
            rig_await(&rig, order[4], "$JS.API.STREAM.PEER.REMOVE.S", peer(order[0]), "\"success\":true"));
        CU_ASSERT(
            rig_await_system(&rig, order[4], "$JS.API.SERVER.REMOVE", peer(order[2]), "\"success\":true"));
        check_and_close(3);
    }
}

static void the_only_replica_is_replaced_with_its_messages(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}",
                              "did_create"));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, MESSAGES, 1, 20));
    CU_ASSERT_EQUAL_FATAL(rig_replicas(&rig, 0, order), 1);
    unsigned old = order[0];
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.PEER.REMOVE.S", peer(old), "\"success\":true"));
    rig_run(&rig, 20 * RIG_SECOND);
    CU_ASSERT_EQUAL(rig_replicas(&rig, 0, order), 1);
    CU_ASSERT_NOT_EQUAL(order[0], old);
    CU_ASSERT(rig_await_copy(&rig, order[0], MESSAGES));
    rig_close(&rig);
}

/* The removal waits for the server, which is down only for a while. */
static void the_only_replica_is_not_dropped_while_it_is_down(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}",
                              "did_create"));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, MESSAGES, 1, 20));
    CU_ASSERT_EQUAL_FATAL(rig_replicas(&rig, 0, order), 1);
    unsigned old = order[0], client = order[1];
    rig_stop(&rig, old);
    CU_ASSERT(rig_await(&rig, client, "$JS.API.STREAM.PEER.REMOVE.S", peer(old), "\"success\":true"));
    rig_run(&rig, 30 * RIG_SECOND);
    CU_ASSERT_PTR_NULL(strstr(rig_request(&rig, client, false, "s.0", "early", RIG_SECOND), "\"seq\""));
    rig_start(&rig, old);
    rig_run(&rig, 20 * RIG_SECOND);
    CU_ASSERT_EQUAL(rig_replicas(&rig, client, order), 1);
    CU_ASSERT_NOT_EQUAL(order[0], old);
    CU_ASSERT(rig_await_copy(&rig, order[0], MESSAGES));
    rig_close(&rig);
}

/* The operator gives the messages up by removing the server from the cluster, and letting the stream begin
 * again. */
static void the_removal_of_its_server_ends_that_wait(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}",
                              "did_create"));
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                              "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}", "num_pending"));
    CU_ASSERT_EQUAL_FATAL(rig_replicas(&rig, 0, order), 1);
    rig_kill(&rig, order[0]);
    CU_ASSERT(rig_await(&rig, order[1], "$JS.API.STREAM.PEER.REMOVE.S", peer(order[0]), "\"success\":true"));
    CU_ASSERT(rig_await_system(&rig, order[1], "$JS.API.SERVER.REMOVE", peer(order[0]), "\"success\":true"));
    CU_ASSERT(rig_await(&rig, order[1], "$JS.API.STREAM.BEGIN_AGAIN.S", "", "\"success\":true"));
    rig_run(&rig, 20 * RIG_SECOND);
    CU_ASSERT(rig_publish(&rig, order[1], 1, 1, 1, 20));
    CU_ASSERT(rig_await(&rig, order[1], "$JS.API.CONSUMER.MSG.NEXT.S.C", "1", "message-1-"));
    rig_close(&rig);
}

/* A consumer with one replica keeps its position while its server is up. It needs a reset if that is dead. */
static void a_single_consumer_leaves_a_removed_peer(void)
{
    for (int dead = 0; dead < 2; dead++) {
        rig_open(&rig, 1, 4, "");
        CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") &&
                        rig_publish(&rig, 0, 1, MESSAGES, 1, 20));
        CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                                  "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":"
                                  "\"none\",\"num_replicas\":1}}",
                                  "\"leader\":\"s"));
        unsigned host = (unsigned)(strstr(rig.reply, "\"leader\":\"s")[11] - '1'), client = (host + 1) % 4;
        CU_ASSERT_FATAL(rig_await(&rig, client, "$JS.API.CONSUMER.MSG.NEXT.S.C", "1", "message-1-"));
        if (dead)
            rig_kill(&rig, host);
        rig_run(&rig, 10 * RIG_SECOND);
        CU_ASSERT(rig_await(&rig, client, "$JS.API.STREAM.PEER.REMOVE.S", peer(host), "\"success\":true"));
        rig_run(&rig, 30 * RIG_SECOND);
        CU_ASSERT_EQUAL(rig_replicas(&rig, client, order), 3);
        CU_ASSERT(order[3] == host && strstr(rig.reply, "\"desired\"") == NULL);
        CU_ASSERT(!dead || rig_expect(&rig, client, "$JS.API.CONSUMER.RESET.S.C", "", "reset_seq"));
        CU_ASSERT_PTR_NOT_NULL(
            strstr(rig_request(&rig, client, false, "$JS.API.CONSUMER.MSG.NEXT.S.C", "1", RIG_SECOND),
                   dead ? "message-1-" : "message-2-"));
        rig_close(&rig);
    }
}

/* The account gets JetStream only after the start, as one does that a resolver has to fetch. */
static void a_late_account_runs_only_its_own_consumers(void)
{
    char config[512];
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_publish(&rig, 0, 1, MESSAGES, 1, 20));
    CU_ASSERT_FATAL(rig_await(
        &rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
        "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"num_replicas\":1}}", "\"leader\":\"s"));
    unsigned other = (unsigned)(strstr(rig.reply, "\"leader\":\"s")[11] - '0') % 3, n = other + 1;
    snprintf(config, sizeof config,
             "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nno_auth_user: a\nsystem_account: SYS\n"
             "accounts { SYS { users: [{user: s, password: s}] }, A { users: [{user: a, password: a}] } }\n"
             "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n"
             "cluster { name: c, ping_interval: \"2s\", listen: \"10.0.0.%u:6222\", routes: ["
             "\"nats://10.0.0.1:6222\", \"nats://10.0.0.2:6222\", \"nats://10.0.0.3:6222\"] }\n",
             n, n, n);
    rig_stop(&rig, other);
    rig.clients[other][0] = rig.clients[other][1] = NULL;
    sim_server_again(rig.servers[other], config);
    rig_run(&rig, 5 * RIG_SECOND);
    CU_ASSERT_FATAL(rig_reload(&rig, other) && rig_await_copy(&rig, other, MESSAGES));
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_monitor(&rig, other, "JSZ"), "\"streams\":1,\"consumers\":0,"));
    rig_close(&rig);
}

static void a_server_joins_beside_a_dead_one(void)
{
    rig_open(&rig, 1, 3, "");
    rig_kill(&rig, 2);
    rig_grow(&rig);
    CU_ASSERT(rig_await_monitor(&rig, 0, "JSZ", "\"cluster_size\":4"));
    CU_ASSERT(rig_create(&rig, 0, "\"num_replicas\":3"));
    rig_close(&rig);
}

static void fill_disk(unsigned server, bool full)
{
    struct sim_disk *disk = sim_server_disk(rig.servers[server]);
    sim_disk_limit(disk, full ? sim_disk_used(disk) : 0, 0);
}

/* The stream's log, its store and the meta group's log all fail, and a stream is assigned meanwhile. */
static void a_full_disk_needs_no_restart(void)
{
    static const char *const configs[] = {"\"num_replicas\":3", "\"num_replicas\":3,\"storage\":\"memory\""};
    for (uint64_t seed = 1; seed <= 2 * seeds(); seed++) {
        rig_open(&rig, seed, 3, "");
        CU_ASSERT_FATAL(rig_create(&rig, 0, configs[seed % 2]));
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, MESSAGES, 1, 2000));
        fill_disk(2, true);
        CU_ASSERT(rig_lead(&rig, 1) && rig_lead(&rig, 0));
        CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.T", "{\"name\":\"T\",\"num_replicas\":3}",
                            "raft_group"));
        CU_ASSERT(rig_publish(&rig, 0, MESSAGES + 1, 300, 1, 2000));
        rig_run(&rig, 5 * RIG_SECOND);
        CU_ASSERT_PTR_NULL(strstr(rig_monitor(&rig, 2, "HEALTHZ"), "\"status\":\"ok\""));
        fill_disk(2, false);
        CU_ASSERT(rig_await_copy(&rig, 2, 300));
        rig_kill(&rig, 1); /* it counts for the quorum again */
        CU_ASSERT(rig_lead(&rig, 2) && rig_publish(&rig, 2, 301, 301, 1, 20));
        CU_ASSERT(rig_await(&rig, 2, "T", "", "\"stream\":\"T\",\"seq\":"));
        rig_close(&rig);
    }
}

/* Only the stream's own files fail: its log goes on. */
static void a_replica_whose_store_failed_is_opened_again(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_lead(&rig, 0));
    CU_ASSERT_FATAL(
        rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                  "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\"}}",
                  "num_pending"));
    struct sim_disk *disk = sim_server_disk(rig.servers[2]);
    sim_disk_fail(disk, (struct sim_disk_rule){
                            .ops = SIM_OP(SIM_WRITE), .path = "*/streams/S/msgs/*", .error = -ENOSPC});
    CU_ASSERT(rig_publish(&rig, 0, 1, 300, 1, 2000));
    CU_ASSERT(rig_await_monitor(&rig, 2, "HEALTHZ", "write"));
    rig_run(&rig, 10 * RIG_SECOND); /* each reopening holds the messages again, until its next write fails */
    sim_disk_heal(disk);
    CU_ASSERT(rig_await_copy(&rig, 2, 300));
    rig_kill(&rig, 1);
    CU_ASSERT(rig_lead(&rig, 2));
    CU_ASSERT(rig_await(&rig, 2, "$JS.API.CONSUMER.MSG.NEXT.S.C", "1", "message-1-"));
    rig_close(&rig);
}

static void a_stream_that_shrinks_to_one_replica_is_no_ha_asset(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_lead(&rig, 0));
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_monitor(&rig, 0, "JSZ"), "\"ha_assets\":2,"));
    rig_request(&rig, 0, false, "$JS.API.STREAM.UPDATE.S",
                "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":1}", RIG_SECOND);
    for (int i = 0; i < 500 && strstr(rig_request(&rig, 0, false, "$JS.API.STREAM.INFO.S", "", RIG_SECOND),
                                      "\"peer\":") != NULL;)
        i++;
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_monitor(&rig, 0, "JSZ"), "\"ha_assets\":1,"));
    rig_close(&rig);
}

static bool leads_the_meta_group(unsigned server)
{
    char wanted[64];
    snprintf(wanted, sizeof wanted, "\"meta_cluster\":{\"name\":\"c\",\"leader\":\"s%u\"", server + 1);
    return strstr(rig_monitor(&rig, server, "JSZ"), wanted) != NULL;
}

/* Five servers, and a stream on three that do not lead the meta group. */
static void open_beside_the_meta_leader(void)
{
    unsigned leader = 0;
    rig_open(&rig, 1, 5, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3"));
    while (leader < 4 && !leads_the_meta_group(leader))
        leader++;
    rig_request(&rig, 0, false, "$JS.API.STREAM.PEER.REMOVE.S", peer(leader), RIG_SECOND); /* if it has one */
    rig_run(&rig, 5 * RIG_SECOND);
    CU_ASSERT_EQUAL_FATAL(rig_replicas(&rig, 0, order), 3);
    CU_ASSERT_FATAL(leader == order[3] || leader == order[4]);
}

/* One replica lags, one loses its disk, and the only one with the messages is cut off. The meta leader stays,
 * so it takes no snapshot, and the empty server gets the stream's creation from its log. */
static void an_empty_disk_elects_no_replica_that_lags(void)
{
    open_beside_the_meta_leader();
    rig_stop(&rig, order[1]);
    CU_ASSERT_FATAL(rig_publish(&rig, order[3], 1, MESSAGES, 1, 20));
    rig_isolate(&rig, order[1], true);
    rig_start(&rig, order[1]);
    rig_stop(&rig, order[2]);
    struct disk *disk = sim_disk_base(sim_server_disk(rig.servers[order[2]]));
    CU_ASSERT_EQUAL(files_remove_tree(disk, "/data/jetstream"), STORE_OK);
    rig_isolate(&rig, order[1], false);
    rig_isolate(&rig, order[0], true);
    rig_start(&rig, order[2]);
    rig_run(&rig, 30 * RIG_SECOND);
    CU_ASSERT_PTR_NULL(strstr(rig_request(&rig, order[3], false, "s.0", "early", RIG_SECOND), "\"seq\""));
    rig_isolate(&rig, order[0], false);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_await_copy(&rig, order[i], MESSAGES));
    rig_close(&rig);
}

static void replace(unsigned server)
{
    rig_kill(&rig, server);
    sim_server_wipe(rig.servers[server]);
    rig_start(&rig, server);
}

/* Of five servers one is dead, and the others get new disks in turn. */
static void a_new_disk_counts_beside_a_dead_server(void)
{
    rig_open(&rig, 1, 5, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":5") && rig_publish(&rig, 0, 1, MESSAGES, 1, 20));
    rig_kill(&rig, 4);
    for (unsigned server = 0; server < 4; server++) {
        replace(server);
        CU_ASSERT_FATAL(rig_await_copy(&rig, server, MESSAGES));
    }
    rig_stop(&rig, 3);
    CU_ASSERT(rig_await(&rig, 0, "s.0", "more", "\"seq\""));
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
    rig_close(&rig);
}

/* One server of three is no quorum, so the new disk has to wait for the dead server. */
static void a_new_disk_says_for_whom_it_waits(void)
{
    char *log = NULL;
    size_t size = 0;
    FILE *f = open_memstream(&log, &size);
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_publish(&rig, 0, 1, MESSAGES, 1, 20));
    CU_ASSERT_FATAL(rig_lead(&rig, 0) && rig_lead_meta(&rig, 0));
    rig_stop(&rig, 1);
    sim_server_wipe(rig.servers[1]);
    sim_server_stall(rig.servers[2], SIM_STALL_ALL);
    sim_server_log(rig.servers[0], f);
    rig_start(&rig, 1);
    rig_run(&rig, 30 * RIG_SECOND);
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_monitor(&rig, 1, "HEALTHZ"), "after a reply from s3"));
    sim_server_stall(rig.servers[2], SIM_STALL_NONE);
    CU_ASSERT(rig_await_copy(&rig, 1, MESSAGES));
    rig_close(&rig);
    fclose(f);
    CU_ASSERT_PTR_NOT_NULL(strstr(log, "JetStream meta group waits: this server has no record of its votes"));
    free(log);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_new_disk_counts_beside_a_dead_server),
    UNIT_TEST(a_new_disk_says_for_whom_it_waits),
    UNIT_TEST(a_dead_server_is_evacuated),
    UNIT_TEST(placement_follows_reloaded_tags_at_once),
    UNIT_TEST(a_stream_grows_beside_a_dead_replica),
    UNIT_TEST(the_leader_is_replaced_beside_a_dead_replica),
    UNIT_TEST(all_replicas_are_replaced_beside_a_dead_one),
    UNIT_TEST(the_only_replica_is_replaced_with_its_messages),
    UNIT_TEST(the_only_replica_is_not_dropped_while_it_is_down),
    UNIT_TEST(the_removal_of_its_server_ends_that_wait),
    UNIT_TEST(a_single_consumer_leaves_a_removed_peer),
    UNIT_TEST(a_late_account_runs_only_its_own_consumers),
    UNIT_TEST(a_server_joins_beside_a_dead_one),
    UNIT_TEST(a_stream_that_shrinks_to_one_replica_is_no_ha_asset),
    UNIT_TEST(an_empty_disk_elects_no_replica_that_lags),
    UNIT_TEST(a_full_disk_needs_no_restart),
    UNIT_TEST(a_replica_whose_store_failed_is_opened_again),
};
UNIT_MAIN("membership changes and full disks", tests)
