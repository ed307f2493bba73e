/* A power cut during a change, or the removal of a server, takes no stream's only copy. */
#include "sim/json_edit.h"
#include "sim/rig_consumers.h"
#include "sim/sim_disk.h"
#include "sim/volume_snapshot.h"
#include "store/files.h"
#include "unit.h"

#define API    "$JS.API."
#define GROUPS "/data/jetstream/SYS/_js_"
#define COMMIT GROUPS "/_meta_/commit.idx"

static struct cluster_rig rig;

static bool create(unsigned server, const char *config)
{
    return rig_await(&rig, server, API "STREAM.CREATE.S",
                     text_of("{\"name\":\"S\",\"subjects\":[\"s.>\"],%s}", config), "\"state\"");
}

/* Returns the only server of S, which has three messages. Another server leads the meta group. */
static unsigned open_cluster(unsigned servers, const char *config)
{
    unsigned order[RIG_SERVERS_MAX] = {0};
    rig_open(&rig, 1, servers, "");
    CU_ASSERT_FATAL(create(0, config) && rig_publish(&rig, 0, 1, 3, 1, 20) && rig_add_durable(&rig, "C", 0));
    CU_ASSERT_FATAL(rig_replicas(&rig, 0, order) == 1 && rig_lead_meta(&rig, (order[0] + 1) % servers));
    rig_run(&rig, 2 * RIG_SECOND);
    return order[0];
}

static bool acknowledges(unsigned server)
{
    return strstr(rig_request(&rig, server, false, "s.0", "x", RIG_SECOND), "\"seq\":4") != NULL;
}

static bool has_stream_log(struct disk *disk)
{
    struct files_list list = {0};
    bool has = false;
    CU_ASSERT_EQUAL(files_list_dir(disk, GROUPS, &list), STORE_OK);
    for (size_t i = 0; i < list.count; i++)
        has |= list.names[i][0] == 'S';
    files_free_list(&list);
    return has;
}

/* The commit index is not synced, so a power cut can leave the one from before the change. */
static void a_stream_waits_for_the_assignment_of_its_group(void)
{
    for (unsigned moves = 0; moves < 2; moves++) {
        unsigned host = open_cluster(5, "\"num_replicas\":1"), other = (host + 1) % 5;
        struct disk *disk = sim_disk_base(sim_server_disk(rig.servers[host]));
        struct byte_buf commit = {0};
        CU_ASSERT_EQUAL_FATAL(files_read(disk, COMMIT, 64, &commit), STORE_OK);
        (void)rig_request(&rig, other, moves, moves ? API "ACCOUNT.STREAM.MOVE.A.S" : API "STREAM.UPDATE.S",
                          moves ? text_of("{\"server\":\"s%u\"}", host + 1)
                                : "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3}",
                          0);
        for (unsigned i = 0; i < 1000 && !has_stream_log(disk); i++)
            rig_run(&rig, RIG_MS / 10);
        for (unsigned i = 0; i < 5; i++)
            rig_kill(&rig, (host + i) % 5);
        sim_disk_start(sim_server_disk(rig.servers[host]));
        CU_ASSERT_EQUAL(files_replace(disk, COMMIT, buf_view(&commit)), STORE_OK);
        buf_free(&commit);
        rig_start(&rig, host);
        rig_start(&rig, other); /* Two servers are no quorum. */
        rig_run(&rig, 15 * RIG_SECOND);
        CU_ASSERT_FALSE(acknowledges(host));
        for (unsigned i = 2; i < 5; i++)
            rig_start(&rig, (host + i) % 5);
        rig_run(&rig, 60 * RIG_SECOND);
        CU_ASSERT(rig_publish(&rig, host, 4, 4, 1, 20));
        rig_close(&rig);
    }
}

static void a_stream_without_a_change_needs_no_meta_leader(void)
{
    unsigned host = open_cluster(5, "\"num_replicas\":1");
    CU_ASSERT(rig_await(&rig, 0, API "STREAM.CREATE.T", "{\"name\":\"T\",\"num_replicas\":3}", "\"state\""));
    rig_run(&rig, 2 * RIG_SECOND);
    for (unsigned i = 0; i < 5; i++)
        rig_kill(&rig, i);
    rig_start(&rig, host);
    rig_start(&rig, (host + 1) % 5);
    rig_run(&rig, 15 * RIG_SECOND);
    CU_ASSERT(acknowledges(host));
    rig_close(&rig);
}

static bool removes(unsigned server, const char *more, const char *wanted)
{
    return rig_await_system(&rig, (server + 1) % 3, API "SERVER.REMOVE",
                            text_of("{\"peer\":\"s%u\"%s}", server + 1, more), wanted);
}

/* Returns the server that was removed. */
static unsigned remove_dead_host(const char *config, const char *more)
{
    unsigned host = open_cluster(3, config);
    rig_kill(&rig, host);
    CU_ASSERT_FATAL(removes(host, more, "\"success\":true"));
    rig_run(&rig, 5 * RIG_SECOND);
    return host;
}

static void a_running_server_with_an_only_copy_is_not_removed(void)
{
    unsigned host = open_cluster(3, "\"num_replicas\":1");
    CU_ASSERT(removes(host, "", "10075") && acknowledges(host));
    CU_ASSERT(removes(host, ",\"midge_keep_copies\":false", "\"success\":true"));
    CU_ASSERT(rig_await(&rig, (host + 1) % 3, "s.0", "", "\"seq\":1}"));
    rig_close(&rig);
}

static void a_stream_waits_for_its_removed_server(void)
{
    unsigned host = remove_dead_host("\"num_replicas\":1", ""), other = (host + 2) % 3;
    CU_ASSERT(rig_expect(&rig, other, API "STREAM.INFO.S", "", "was removed from the cluster"));
    CU_ASSERT(rig_lead_meta(&rig, other)); /* A new leader repairs the groups. */
    rig_run(&rig, 301 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, other, API "STREAM.INFO.S", "", "10194"));
    CU_ASSERT(rig_expect(&rig, other, API "STREAM.LIST", "", "\"missing\":[\"S\"]"));
    rig_start(&rig, host);
    CU_ASSERT(rig_await_copy(&rig, host, 3) && rig_publish(&rig, other, 4, 4, 1, 20));
    CU_ASSERT(rig_await(&rig, other, API "CONSUMER.INFO.S.C", "", "\"num_pending\":4"));
    rig_close(&rig);
}

static void a_client_gives_up_the_stream_of_a_removed_server(void)
{
    for (unsigned way = 0; way < 4; way++) {
        unsigned host = remove_dead_host(way == 3 ? "\"storage\":\"memory\"" : "\"num_replicas\":1",
                                         way == 2 ? ",\"midge_keep_copies\":false" : "");
        unsigned other = (host + 2) % 3;
        if (way == 0)
            CU_ASSERT(rig_expect(&rig, other, API "STREAM.BEGIN_AGAIN.S", "", "\"success\":true"));
        if (way == 1)
            CU_ASSERT(rig_expect(&rig, other, API "STREAM.DELETE.S", "", "\"success\":true") &&
                      create(other, "\"num_replicas\":1"));
        CU_ASSERT(rig_await(&rig, other, "s.0", "", "\"seq\":1}"));
        CU_ASSERT(way == 1 || rig_await(&rig, other, API "CONSUMER.INFO.S.C", "", "\"num_pending\":1"));
        rig_close(&rig);
    }
}

static void a_replicated_stream_waits_when_its_last_server_is_removed(void)
{
    unsigned order[RIG_SERVERS_MAX] = {0};
    rig_open(&rig, 1, 5, "");
    CU_ASSERT_FATAL(create(0, "\"num_replicas\":2") && rig_publish(&rig, 0, 1, 3, 1, 20) &&
                    rig_replicas(&rig, 0, order) == 2 && rig_lead_meta(&rig, order[2]));
    rig_kill(&rig, order[0]);
    rig_kill(&rig, order[1]);
    for (unsigned i = 0; i < 2; i++)
        CU_ASSERT(rig_await_system(&rig, order[2], API "SERVER.REMOVE",
                                   text_of("{\"peer\":\"s%u\"}", order[i] + 1), "\"success\":true"));
    rig_run(&rig, 60 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, order[2], API "STREAM.INFO.S", "", "was removed from the cluster"));
    CU_ASSERT_PTR_NULL(strstr(rig_request(&rig, order[2], false, "s.0", "", RIG_SECOND), "\"seq\":1"));
    CU_ASSERT(rig_expect(&rig, order[2], API "STREAM.BEGIN_AGAIN.S", "", "\"success\":true"));
    CU_ASSERT(rig_await(&rig, order[2], "s.0", "", "\"seq\":1}"));
    rig_close(&rig);
}

enum loss { SERVER_REMOVED, PEER_REMOVED, VOLUME_REPLACED, LOSSES };

static unsigned leader_in_reply(void)
{
    static const char key[] = "\"leader\":\"s";
    return (unsigned)(strstr(rig.reply, key)[sizeof key - 1] - '1');
}

/* Takes the only replica of consumer C, which has acknowledged two of three messages. */
static void lose_consumer(enum loss how)
{
    unsigned order[RIG_SERVERS_MAX] = {0}, host = 0;
    for (uint64_t seed = 1; host == 0; seed++) { /* The clients use the first server. */
        if (seed > 1)
            rig_close(&rig);
        rig_open(&rig, seed, 4, "");
        CU_ASSERT_FATAL(create(0, "\"num_replicas\":3") && rig_publish(&rig, 0, 1, 3, 1, 20) &&
                        rig_add_durable(&rig, "C", 1) && rig_consume(&rig, "C", 2) &&
                        rig_has_acked(&rig, "C", 2));
        host = leader_in_reply();
    }
    CU_ASSERT_FATAL(rig_lead_meta(&rig, 0) && rig_replicas(&rig, 0, order) == 3);
    rig_kill(&rig, host);
    rig_run(&rig, 15 * RIG_SECOND);
    const char *peer = text_of("{\"peer\":\"s%u\"}", host + 1);
    if (how == VOLUME_REPLACED) {
        CU_ASSERT_EQUAL(files_remove_tree(volume_disk(rig.servers[host]), "/data/jetstream"), STORE_OK);
        rig_start(&rig, host);
    }
    CU_ASSERT(how != SERVER_REMOVED ||
              rig_await_system(&rig, 0, API "SERVER.REMOVE", peer, "\"success\":true"));
    CU_ASSERT(how != PEER_REMOVED ||
              rig_await(&rig, 0, API "STREAM.PEER.REMOVE.S", peer, "\"success\":true"));
    rig_run(&rig, 30 * RIG_SECOND);
}

static void a_consumer_that_has_lost_its_state_waits_for_a_reset(void)
{
    for (enum loss how = 0; how < LOSSES; how++) {
        lose_consumer(how);
        CU_ASSERT(rig_await(&rig, 0, API "CONSUMER.INFO.S.C", "", "its state was lost"));
        CU_ASSERT_FALSE(rig_expect(&rig, 0, API "CONSUMER.MSG.NEXT.S.C", "{\"no_wait\":true}", "$JS.ACK"));
        CU_ASSERT(rig_expect(&rig, 0, API "CONSUMER.RESET.S.C", "{\"seq\":3}", "reset_seq"));
        CU_ASSERT(rig_consume(&rig, "C", 1) && rig_has_acked(&rig, "C", 3));
        const unsigned host = leader_in_reply();
        rig_stop(&rig, host);
        rig_start(&rig, host);
        CU_ASSERT(rig_has_acked(&rig, "C", 3) && strstr(rig.reply, "midge_problem") == NULL);
        rig_close(&rig);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_stream_waits_for_the_assignment_of_its_group),
    UNIT_TEST(a_stream_without_a_change_needs_no_meta_leader),
    UNIT_TEST(a_running_server_with_an_only_copy_is_not_removed),
    UNIT_TEST(a_stream_waits_for_its_removed_server),
    UNIT_TEST(a_client_gives_up_the_stream_of_a_removed_server),
    UNIT_TEST(a_replicated_stream_waits_when_its_last_server_is_removed),
    UNIT_TEST(a_consumer_that_has_lost_its_state_waits_for_a_reset),
};
UNIT_MAIN("only copies that are kept", tests)
