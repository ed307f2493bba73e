/* /healthz is 200 exactly while a server runs all that is assigned to it and counts toward its quorums. */
#include "sim/cluster_rig.h"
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

static void a_removed_server_fails_until_it_is_admitted_again(void)
{
    open_with_stream();
    rig_stop(&rig, 2);
    CU_ASSERT(rig_await_system(&rig, 0, "$JS.API.SERVER.REMOVE", "{\"peer\":\"s3\"}", "\"success\":true"));
    rig_start(&rig, 2);
    CU_ASSERT(rig_await_monitor(&rig, 2, "HEALTHZ", "JetStream not enabled (10076)"));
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

static const struct unit_test tests[] = {
    UNIT_TEST(a_busy_cluster_stays_healthy),
    UNIT_TEST(a_removed_server_fails_until_it_is_admitted_again),
    UNIT_TEST(streams_of_a_missing_account_are_reported),
};
UNIT_MAIN("the health check", tests)
