/* On a file system that ignores case, no two accounts, streams or consumers share a directory. */
#include "sim/cluster_rig.h"
#include "sim/sim_disk.h"
#include "unit.h"

#define REFUSAL "only in case, which the file system ignores"

static struct cluster_rig rig;

/* The simulated disk tells all names apart, so this gives the server's probe what it looks for. */
static void open_rig(unsigned count, bool ignores_case)
{
    rig_open(&rig, 1, count, "");
    for (unsigned i = 0; ignores_case && i < count; i++) {
        rig_stop(&rig, i);
        sim_disk_mkdirs(sim_server_disk(rig.servers[i]), "/data/jetstream/.SNAP-STAGING");
        rig_start(&rig, i);
    }
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\"}", "\"created\""));
}

static bool create_consumer(const char *name, const char *wanted)
{
    char subject[64], body[128];
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.S.%s", name);
    snprintf(body, sizeof body, "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"%s\"}}", name);
    return rig_expect(&rig, 0, subject, body, wanted);
}

static void check_twins(unsigned count, bool ignores_case)
{
    const char *wanted = ignores_case ? REFUSAL : "\"created\"";
    open_rig(count, ignores_case);
    CU_ASSERT(
        rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.s", "{\"name\":\"s\",\"subjects\":[\"t\"]}", wanted));
    CU_ASSERT(create_consumer("\xc3\xa4rger", "\"created\""));
    CU_ASSERT(create_consumer("\xc3\xa4rger", "\"created\""));
    CU_ASSERT(create_consumer("\xc3\x84RGER", wanted));
    rig_close(&rig);
}

static void test_a_twin_is_refused(void)
{
    check_twins(1, true);
    check_twins(3, true);
}

/* The meta leader's file system tells the names apart, and that of the other members does not. */
static void test_a_member_refuses_a_twin_of_its_directory(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_lead_meta(&rig, 0));
    for (unsigned i = 1; i < 3; i++)
        sim_disk_ignore_case(sim_server_disk(rig.servers[i]));
    rig.tag = "folds";
    CU_ASSERT(rig_reload(&rig, 1));
    rig_run(&rig, 2 * RIG_SECOND);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S",
                        "{\"name\":\"S\",\"placement\":{\"tags\":[\"folds\"]}}", "\"created\""));
    CU_ASSERT(rig_await(&rig, 0, "S", "", "\"seq\":1") && create_consumer("c", "\"created\""));
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT(create_consumer("C", "takes its name for that of another"));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.s",
                         "{\"name\":\"s\",\"placement\":{\"tags\":[\"folds\"]}}",
                         "takes its name for that of another"));
    rig_run(&rig, RIG_SECOND);
    rig_stop(&rig, 1);
    rig_start(&rig, 1);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.INFO.S.c", "", "\"num_pending\":1"));
    rig_close(&rig);
}

static void test_other_file_systems_take_both_names(void)
{
    check_twins(1, false);
}

static void test_the_account_that_has_the_directory_keeps_it(void)
{
    open_rig(1, true);
    rig_stop(&rig, 0);
    sim_server_again(
        rig.servers[0],
        "listen: \"10.0.0.1:4222\"\njetstream { store_dir: \"/data\" }\nno_auth_user: twin\n"
        "system_account: SYS\naccounts { SYS {}, a { jetstream: on, users: [{user: twin, password: p}] },"
        " A { jetstream: on, users: [{user: a, password: a}] } }");
    memset(rig.clients, 0, sizeof rig.clients);
    struct sim_client *c = sim_client_new(rig.servers[0], true);
    sim_client_send(c, "SUB _A.* 1\r\n");
    CU_ASSERT(sim_client_ask(c, "$JS.API.INFO", "", "10039", 5, RIG_SECOND) >= 0);
    c = sim_client_new(rig.servers[0], false);
    sim_client_send(c, "CONNECT {\"user\":\"a\",\"pass\":\"a\"}\r\nSUB _A.* 1\r\n");
    CU_ASSERT(sim_client_ask(c, "$JS.API.STREAM.INFO.S", "", "\"state\"", 5, RIG_SECOND) >= 0);
    rig_close(&rig);
}

static const struct unit_test tests[] = {UNIT_TEST(test_a_twin_is_refused),
                                         UNIT_TEST(test_a_member_refuses_a_twin_of_its_directory),
                                         UNIT_TEST(test_other_file_systems_take_both_names),
                                         UNIT_TEST(test_the_account_that_has_the_directory_keeps_it)};
UNIT_MAIN("case_twins", tests)
