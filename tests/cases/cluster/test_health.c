/* /healthz is 200 exactly while a server runs all that is assigned to it and counts toward its quorums. */
#include "sim/cluster_rig.h"
#include "sim/json_edit.h"
#include "unit.h"

#include <string.h>

#define WELL "\"status\":\"ok\""

static struct cluster_rig rig;

static bool is_well(unsigned server)
{
    return strstr(rig_monitor(&rig, server, "HEALTHZ"), WELL) != NULL;
}

static void open_with_stream(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3"));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 10, 1, 20));
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT_FATAL(rig_await_copy(&rig, i, 10));
}

static void a_busy_cluster_stays_healthy(void)
{
    open_with_stream();
    struct sim_client *publisher = rig_client(&rig, 0, false);
    for (unsigned round = 0; round < 150; round++) {
        for (int i = 0; i < 300; i++)
            sim_client_send(publisher, "PUB s.0 1\r\nx\r\n");
        rig_run(&rig, round % 10 * RIG_MS / 5);
        CU_ASSERT(is_well(round % 3));
    }
    rig_close(&rig);
}

static void new_streams_leave_servers_healthy(void)
{
    open_with_stream();
    struct sim_client *owner = rig_client(&rig, 0, false);
    for (unsigned round = 0; round < 120; round++) {
        const char *config =
            text_of("{\"name\":\"N%u\",\"num_replicas\":%d}", round, round % 12 == 0 ? 1 : 3);
        if (round % 4 == 0)
            sim_client_send(owner, "PUB $JS.API.STREAM.CREATE.N%u _A.0 %zu\r\n%s\r\n", round, strlen(config),
                            config);
        CU_ASSERT(is_well(round % 3));
    }
    rig_close(&rig);
}

static void a_step_down_leaves_servers_healthy(void)
{
    open_with_stream();
    rig_run(&rig, 6 * RIG_SECOND);
    struct sim_client *owner = rig_client(&rig, 0, false);
    for (unsigned round = 0; round < 120; round++) {
        if (round % 20 == 0)
            sim_client_send(owner, "PUB $JS.API.STREAM.LEADER.STEPDOWN.S _A.0 0\r\n\r\n");
        CU_ASSERT(is_well(round % 3));
    }
    rig_close(&rig);
}

static void a_step_down_to_a_hung_server_ends_soon(void)
{
    open_with_stream();
    CU_ASSERT_FATAL(rig_lead(&rig, 0) && rig_lead_meta(&rig, 0));
    sim_server_stall(rig.servers[2], SIM_STALL_PROCESS);
    (void)rig_request(&rig, 0, false, "$JS.API.STREAM.LEADER.STEPDOWN.S",
                      "{\"placement\":{\"preferred\":\"s3\"}}", RIG_MS);
    rig_run(&rig, 2 * RIG_SECOND);
    CU_ASSERT(strstr(rig_request(&rig, 0, false, "s.0", "", 1200 * RIG_MS), "\"seq\":11") != NULL);
    sim_server_stall(rig.servers[2], SIM_STALL_NONE);
    rig_close(&rig);
}

static void a_removed_server_fails_until_it_is_admitted_again(void)
{
    open_with_stream();
    rig_stop(&rig, 2);
    CU_ASSERT(rig_await_system(&rig, 0, "$JS.API.SERVER.REMOVE", "{\"peer\":\"s3\"}", "\"success\":true"));
    rig_start(&rig, 2);
    CU_ASSERT(rig_await_monitor(&rig, 2, "HEALTHZ", "JetStream not enabled (10076)"));
    CU_ASSERT(strstr(rig.reply, "five minutes") != NULL);
    CU_ASSERT(rig_reload(&rig, 2));
    CU_ASSERT(!is_well(2));
    rig_run(&rig, 310 * RIG_SECOND);
    CU_ASSERT(rig_await_copy(&rig, 2, 10));
    rig_kill(&rig, 1); /* The stream now needs the vote and the disk of s3. */
    CU_ASSERT(rig_publish(&rig, 2, 11, 12, 1, 20));
    rig_close(&rig);
}

static const char *config(const char *account, const char *jetstream, unsigned member)
{
    static char text[600];
    int n = snprintf(text, sizeof text,
                     "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nno_auth_user: a\nsystem_account: SYS\n"
                     "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n"
                     "accounts { SYS { users: [{user: s, password: s}] }, "
                     "%s { jetstream: %s, users: [{user: a, password: a}] } }\n",
                     member > 0 ? member : 1, member > 0 ? member : 1, account, jetstream);
    if (member > 0)
        snprintf(text + n, sizeof text - (size_t)n,
                 "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [ \"nats://10.0.0.1:6222\", "
                 "\"nats://10.0.0.2:6222\" ] }\n",
                 member);
    return text;
}

/* Restarts the first server with that account, and returns whether its health check comes to say `wanted`. */
static bool restart_says(struct sim_server *s, const char *text, const char *wanted)
{
    sim_server_end(s, SIM_END_STOP);
    sim_server_again(s, text);
    struct sim_client *c = sim_client_new(s, false);
    sim_client_send(c, "CONNECT {\"verbose\":false,\"user\":\"s\",\"pass\":\"s\"}\r\nSUB _A.* 1\r\n");
    return sim_client_ask(c, "$SYS.REQ.SERVER.PING.HEALTHZ", "{\"server_name\":\"s1\"}", wanted, 60,
                          RIG_SECOND) >= 0;
}

static void streams_of_a_missing_account_are_reported(void)
{
    for (unsigned member = 0; member < 2; member++) {
        struct sim_server *s = sim_server_with_disk(1, 2, config("SHOP", "enabled", member));
        if (member)
            sim_server_beside(s, 2, config("SHOP", "enabled", 2));
        struct sim_client *c = sim_client_new(s, true);
        sim_client_send(c, "SUB _A.* 1\r\n");
        CU_ASSERT_FATAL(sim_client_ask(c, "$JS.API.STREAM.CREATE.S",
                                       member ? "{\"name\":\"S\",\"num_replicas\":2}" : "{\"name\":\"S\"}",
                                       "\"created\"", 60, RIG_SECOND) >= 0);
        CU_ASSERT(restart_says(s, config("SHPO", "enabled", member),
                               member ? "can not lookup account \\\"SHOP\\\": account missing"
                                      : "account 'SHOP' could not be resolved"));
        CU_ASSERT(restart_says(s, config("SHOP", "disabled", member),
                               member ? "S' is not current: stream not found" : "S' could not be recovered"));
        CU_ASSERT(restart_says(s, config("SHOP", "enabled", member), WELL));
        sim_server_free(s);
    }
}

static void change(const char *subject, const char *body)
{
    CU_ASSERT_FATAL(rig_await(&rig, 0, subject, body, body[0] == '\0' ? "\"success\":true" : "\"created\""));
}

static void update_often(int count)
{
    char body[4096];
    for (int i = 0; i < count; i++) {
        snprintf(body, sizeof body, "{\"name\":\"U\",\"num_replicas\":3,\"description\":\"%03000d\"}", i);
        change("$JS.API.STREAM.UPDATE.U", body);
    }
}

/* The third server has S, and begins a slow catch-up of the meta log. The entries after its snapshot remove
 * S.c and the stream T. */
static void open_with_staged_removals(void)
{
    rig_open(&rig, 1, 3, "meta_compact: 150");
    CU_ASSERT_FATAL(rig_lead_meta(&rig, 0));
    rig.tag = "third";
    CU_ASSERT_FATAL(rig_reload(&rig, 2));
    change("$JS.API.STREAM.CREATE.S",
           "{\"name\":\"S\",\"max_bytes\":1000,\"placement\":{\"tags\":[\"third\"]}}");
    change("$JS.API.CONSUMER.CREATE.S.c", "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\"}}");
    change("$JS.API.STREAM.CREATE.T", "{\"name\":\"T\",\"num_replicas\":3}");
    change("$JS.API.STREAM.CREATE.U", "{\"name\":\"U\",\"num_replicas\":3}");
    rig_isolate(&rig, 2, true);
    update_often(160);
    rig_run(&rig, 150 * RIG_SECOND);
    rig_request(&rig, 0, false, "$JS.API.CONSUMER.DELETE.S.c", "", RIG_SECOND);
    change("$JS.API.STREAM.DELETE.T", "");
    update_often(100);
    rig_narrow(&rig, 2, 200000);
    rig_isolate(&rig, 2, false);
}

static void requests_are_served_while_a_catch_up_removes_assets(void)
{
    static const struct {
        const char *subject, *body, *at_the_end;
    } requests[] = {
        {"$SYS.REQ.SERVER.PING.JSZ", "{\"server_name\":\"s3\",\"consumer\":true}",
         "\"reserved_storage\":1000"},
        {"$SYS.REQ.SERVER.PING.HEALTHZ",
         "{\"server_name\":\"s3\",\"account\":\"A\",\"stream\":\"S\",\"consumer\":\"c\"}", "not found"},
        {"$JS.API.STREAM.INFO.S", "", "\"consumer_count\":0"},
        {"$JS.API.STREAM.SNAPSHOT.S", "{\"deliver_subject\":\"backup\"}", "snapshot_response"},
    };
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        open_with_staged_removals();
        for (int n = 0; n < 200; n++) {
            rig_request(&rig, 2, requests[i].subject[1] == 'S', requests[i].subject, requests[i].body,
                        100 * RIG_MS);
            rig_run(&rig, 100 * RIG_MS);
        }
        CU_ASSERT_PTR_NOT_NULL(strstr(rig.reply, requests[i].at_the_end));
        CU_ASSERT(rig_await_monitor(&rig, 2, "HEALTHZ", WELL));
        rig_close(&rig);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_busy_cluster_stays_healthy),
    UNIT_TEST(new_streams_leave_servers_healthy),
    UNIT_TEST(a_step_down_leaves_servers_healthy),
    UNIT_TEST(a_step_down_to_a_hung_server_ends_soon),
    UNIT_TEST(a_removed_server_fails_until_it_is_admitted_again),
    UNIT_TEST(streams_of_a_missing_account_are_reported),
    UNIT_TEST(requests_are_served_while_a_catch_up_removes_assets),
};
UNIT_MAIN("the health check", tests)
