/* Queue groups behind an import or a mapping of a leaf cluster get each message from the hub once. */
#include "sim/sim_server.h"
#include "unit.h"

#define SECOND INT64_C(1000000000)
enum { SITES = 3, JOBS = 60 };

static struct sim_server *servers[1 + SITES]; /* the hub first */

static void start(const char *permissions)
{
    char text[1024];
    snprintf(text, sizeof text,
             "host: \"10.0.0.1\"\nleafnodes { listen: \"10.0.0.1:7422\" }\nno_auth_user: p\n"
             "authorization { users: [{user: p, password: p}, {user: l, password: p%s}] }\n",
             permissions);
    servers[0] = sim_server_new(1, 2, text);
    for (unsigned i = 1; i <= SITES; i++) {
        snprintf(text, sizeof text,
                 "host: \"10.0.0.%u\"\nserver_name: s%u\naccounts {\n"
                 "APP { users: [{user: APP, password: p}], exports: [{service: job}] }\n"
                 "UP { users: [{user: UP, password: p}], mappings { old: new, \"$SRV.old\": \"$SRV.new\" }\n"
                 "     imports: [{service: {account: APP, subject: job}}] } }\n"
                 "cluster { name: site, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.2:6222\"] }\n"
                 "leafnodes { remotes: [{url: \"nats://l:p@10.0.0.1:7422\", account: UP}] }\n",
                 i + 1, i, i + 1);
        servers[i] = sim_server_beside(servers[0], 2, text);
    }
    sim_server_run(servers[0], 5 * SECOND);
}

static unsigned count_of(const char *text, const char *part)
{
    unsigned n = 0;
    for (; (text = strstr(text, part)) != NULL; text++)
        n++;
    return n;
}

/* Returns how many messages the members on the first `with_members` servers get. Every server also has a
 * plain subscriber, which must get each message once. */
static unsigned deliveries(const char *user, const char *sent_on, const char *subject, unsigned with_members)
{
    struct sim_client *workers[SITES], *publisher = sim_client_new(servers[0], true);
    char plain[32], member[32];
    unsigned total = 0;
    for (unsigned i = 0; i < SITES; i++) {
        workers[i] = sim_client_new(servers[1 + i], false);
        sim_client_send(workers[i],
                        "CONNECT {\"verbose\":false,\"user\":\"%s\",\"pass\":\"p\"}\r\nSUB %s 1\r\n", user,
                        subject);
        if (i < with_members)
            sim_client_send(workers[i], "SUB %s q 2\r\n", subject);
    }
    sim_server_run(servers[0], SECOND);
    for (unsigned i = 0; i < JOBS; i++)
        sim_client_send(publisher, "PUB %s 0\r\n\r\n", sent_on);
    sim_server_run(servers[0], SECOND);
    snprintf(plain, sizeof plain, "MSG %s 1 ", subject);
    snprintf(member, sizeof member, "MSG %s 2 ", subject);
    for (unsigned i = 0; i < SITES; i++) {
        const char *text = sim_client_sync(workers[i]);
        CU_ASSERT_EQUAL(count_of(text, plain), JOBS);
        total += count_of(text, member);
    }
    return total;
}

static void a_group_gets_each_message_once(void)
{
    for (unsigned with_members = 1; with_members <= SITES; with_members++) {
        start("");
        CU_ASSERT_EQUAL(deliveries("APP", "job", "job", with_members), JOBS);
        CU_ASSERT_EQUAL(deliveries("UP", "old", "new", with_members), JOBS);
        CU_ASSERT_EQUAL(deliveries("UP", "$SRV.old", "$SRV.new", with_members), JOBS);
        sim_server_free(servers[0]);
    }
}

static void no_message_is_lost_when_the_hub_refuses_queue_groups(void)
{
    start(", permissions: {subscribe: {deny: [\"job >\"]}}");
    CU_ASSERT_EQUAL(deliveries("APP", "job", "job", 1), JOBS);
    sim_server_free(servers[0]);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_group_gets_each_message_once),
    UNIT_TEST(no_message_is_lost_when_the_hub_refuses_queue_groups),
};

UNIT_ENTRY(argc, argv)
{
    return unit_run("leaf_queues", tests, sizeof tests / sizeof tests[0], argc, argv);
}
