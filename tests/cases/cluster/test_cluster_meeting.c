/* Two clusters that were founded apart get a gateway (cluster_id.c). All times are virtual. */
#include "sim/cluster_rig.h"
#include "unit.h"

#define INFO  "$JS.API.STREAM.INFO.S"
#define PURGE "$JS.API.ACCOUNT.PURGE.A"

enum { SIZE = 3, EAST = 0, WEST = SIZE, SERVERS = 2 * SIZE };

static struct cluster_rig rig;
static bool has_domains;

static const char *config_of(unsigned server, bool gateway)
{
    static char text[1024];
    unsigned host = server + 1, first = server / SIZE * SIZE + 1;
    const char *name = server < WEST ? "east" : "west";
    int at = snprintf(text, sizeof text,
                      "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nno_auth_user: a\nsystem_account: SYS\n"
                      "accounts { SYS { users: [{user: s, password: s}] }\n"
                      "A { jetstream: enabled, users: [{user: a, password: a}] } }\n"
                      "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: %s }\n"
                      "cluster { name: %s, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\", "
                      "\"nats://10.0.0.%u:6222\", \"nats://10.0.0.%u:6222\"] }\n",
                      host, host, has_domains ? name : "both", name, host, first, first + 1, first + 2);
    if (gateway)
        snprintf(text + at, sizeof text - (size_t)at,
                 "gateway { name: %s, listen: \"10.0.0.%u:7222\", gateways: [\n"
                 "{name: east, url: \"nats://10.0.0.1:7222\"}\n"
                 "{name: west, url: \"nats://10.0.0.4:7222\"}] }\n",
                 name, host);
    return text;
}

static void fill(unsigned server, uint64_t messages)
{
    CU_ASSERT_FATAL(rig_create(&rig, server, "\"num_replicas\":3"));
    CU_ASSERT_FATAL(rig_publish(&rig, server, 1, messages, 1, 20));
    rig_run(&rig, 5 * RIG_SECOND);
}

static void open_empty(uint64_t seed, bool domains)
{
    has_domains = domains;
    rig = (struct cluster_rig){.count = SERVERS};
    rig.servers[0] = sim_server_with_disk(seed, 1, config_of(0, false));
    sim_server_log(rig.servers[0], getenv("LOG") != NULL ? stdout : NULL);
    for (unsigned i = 1; i < SERVERS; i++)
        rig.servers[i] = sim_server_beside(rig.servers[0], 1, config_of(i, false));
    rig_run(&rig, 10 * RIG_SECOND);
}

/* The east has S with three messages. */
static void open_apart(uint64_t seed, bool domains)
{
    open_empty(seed, domains);
    fill(EAST, 3);
}

static void restart_with_gateways(bool rolling)
{
    for (unsigned i = 0; !rolling && i < SERVERS; i++)
        rig_stop(&rig, i);
    for (unsigned i = 0; i < SERVERS; i++) {
        unsigned server = (WEST + i) % SERVERS;
        if (rolling)
            rig_stop(&rig, server);
        rig.clients[server][0] = rig.clients[server][1] = NULL;
        sim_server_again(rig.servers[server], config_of(server, true));
        rig_run(&rig, rolling ? 10 * RIG_SECOND : RIG_MS);
    }
}

static void add_gateways(bool rolling)
{
    restart_with_gateways(rolling);
    rig_run(&rig, 30 * RIG_SECOND);
}

static bool each_has_its_own(void)
{
    for (unsigned i = 0; i < SERVERS; i++) {
        if (!rig_expect(&rig, i, INFO, "", i < WEST ? "\"messages\":3," : "\"messages\":0,"))
            return false;
    }
    return true;
}

static void a_request_stays_in_its_cluster(void)
{
    for (unsigned domains = 0; domains < 2; domains++) {
        open_apart(1, domains);
        fill(WEST, 0);
        add_gateways(false);
        CU_ASSERT(each_has_its_own());
        CU_ASSERT(rig_expect(&rig, EAST, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
        rig_run(&rig, RIG_SECOND);
        CU_ASSERT(rig_expect(&rig, WEST, INFO, "", "\"messages\":0,"));
        for (unsigned i = EAST; i < WEST; i++)
            CU_ASSERT(strstr(rig_request(&rig, i, true, PURGE, "", RIG_SECOND), "\"initiated\":true") !=
                      NULL);
        rig_run(&rig, RIG_SECOND);
        CU_ASSERT(rig_expect(&rig, WEST, INFO, "", "\"messages\":0,"));
        rig_close(&rig);
    }
}

static void a_server_without_jetstream_belongs_to_its_cluster(void)
{
    open_apart(1, false);
    fill(WEST, 0);
    add_gateways(false);
    rig_stop(&rig, EAST + 2);
    sim_server_again(rig.servers[EAST + 2],
                     "server_name: plain\nlisten: \"10.0.0.3:4222\"\nno_auth_user: a\nsystem_account: SYS\n"
                     "accounts { SYS {}, A { jetstream: enabled, users: [{user: a, password: a}] } }\n"
                     "cluster { name: east, listen: \"10.0.0.3:6222\", routes: [\"nats://10.0.0.1:6222\"] }\n"
                     "gateway { name: east, listen: \"10.0.0.3:7222\"\n"
                     "gateways: [{name: west, url: \"nats://10.0.0.4:7222\"}] }\n");
    rig_run(&rig, 15 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, EAST + 2, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, EAST, INFO, "", "stream not found"));
    CU_ASSERT(rig_expect(&rig, WEST, INFO, "", "\"messages\":0,"));
    rig_close(&rig);
}

static void no_request_crosses_while_the_gateways_connect(void)
{
    for (unsigned seed = 0; seed < 4; seed++) {
        open_apart(seed, seed % 2);
        fill(WEST, 0);
        restart_with_gateways(false);
        rig_run(&rig, 100 * RIG_MS);
        for (unsigned i = 0; i < 600; i++) {
            rig_request(&rig, i % SIZE, false, "$JS.API.STREAM.DELETE.S", "", 10 * RIG_MS);
            rig_run(&rig, 10 * RIG_MS);
        }
        CU_ASSERT(rig_await(&rig, EAST, INFO, "", "stream not found"));
        CU_ASSERT(rig_await(&rig, WEST, INFO, "", "\"messages\":0,"));
        rig_close(&rig);
    }
}

/* A member of the west stays down, so that cluster never gets an ID. */
static void no_request_leaves_a_cluster_without_an_id(void)
{
    open_apart(1, false);
    CU_ASSERT(rig_expect(&rig, EAST, "$JS.API.STREAM.UPDATE.S",
                         "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3,\"allow_direct\":true}",
                         "\"state\""));
    restart_with_gateways(false);
    rig_stop(&rig, WEST + 2);
    rig_run(&rig, 100 * RIG_MS);
    for (unsigned i = 0; i < 300; i++) {
        rig_request(&rig, WEST + i % 2, false, "$JS.API.STREAM.DELETE.S", "", 10 * RIG_MS);
        CU_ASSERT_PTR_NULL_FATAL(
            strstr(rig_request(&rig, WEST + i % 2, false, "$JS.API.DIRECT.GET.S", "{\"seq\":1}", 10 * RIG_MS),
                   "Nats-Stream"));
        rig_run(&rig, 40 * RIG_MS);
    }
    CU_ASSERT(rig_await(&rig, EAST, "$JS.API.DIRECT.GET.S", "{\"seq\":1}", "Nats-Stream"));
    rig_close(&rig);
}

/* Starts the last server again as a third cluster without JetStream. */
static void become_north(const char *system_account)
{
    char text[1024];
    snprintf(text, sizeof text,
             "server_name: plain\nlisten: \"10.0.0.6:4222\"\nno_auth_user: a\nsystem_account: %s\n"
             "accounts { SYS {}, OWN {}, A { jetstream: enabled, users: [{user: a, password: a}] } }\n"
             "gateway { name: north, listen: \"10.0.0.6:7333\", gateways: [\n"
             "{name: east, url: \"nats://10.0.0.1:7222\"}, {name: west, url: \"nats://10.0.0.4:7222\"}] }\n",
             system_account);
    rig_stop(&rig, SERVERS - 1);
    sim_server_again(rig.servers[SERVERS - 1], text);
    rig_run(&rig, 15 * RIG_SECOND);
}

static void a_third_cluster_does_not_guess_its_jetstream(void)
{
    for (unsigned seed = 0; seed < 4; seed++) {
        open_apart(seed, false);
        fill(WEST, 0);
        add_gateways(false);
        become_north("SYS");
        CU_ASSERT_FALSE(rig_expect(&rig, SERVERS - 1, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
        rig_run(&rig, RIG_SECOND);
        CU_ASSERT(rig_expect(&rig, EAST, INFO, "", "\"messages\":3,"));
        CU_ASSERT(rig_expect(&rig, WEST, INFO, "", "\"messages\":0,"));
        /* Without the cluster that it has reached second, it serves the first. */
        bool served = false;
        for (unsigned gone = 0; !served && gone <= WEST; gone += WEST) {
            for (unsigned i = gone; i < gone + SIZE && i < SERVERS - 1; i++)
                rig_stop(&rig, i);
            served = rig_await(&rig, SERVERS - 1, INFO, "", "\"messages\":");
            for (unsigned i = gone; !served && i < gone + SIZE && i < SERVERS - 1; i++)
                sim_server_again(rig.servers[i], config_of(i, true));
            rig_run(&rig, 30 * RIG_SECOND);
        }
        CU_ASSERT(served);
        rig_close(&rig);
    }
}

static void another_system_account_is_not_refused(void)
{
    open_apart(1, false);
    fill(WEST, 0);
    add_gateways(false);
    become_north("OWN");
    CU_ASSERT(rig_expect(&rig, SERVERS - 1, "s.0", "", "\"seq\":"));
    CU_ASSERT(rig_await(&rig, EAST, INFO, "", "\"messages\":4,"));
    CU_ASSERT(rig_await(&rig, WEST, INFO, "", "\"messages\":1,"));
    rig_close(&rig);
}

static void an_empty_cluster_replaces_no_assignments(void)
{
    for (unsigned seed = 0; seed < unit_amount(24, 8); seed++) {
        open_apart(seed, seed % 3 == 0);
        for (unsigned i = 0; i < seed / 2 % 4 * 3; i++)
            CU_ASSERT(rig_await_system(&rig, WEST, "$JS.API.META.LEADER.STEPDOWN", "", "\"success\":true"));
        add_gateways(seed % 2);
        fill(WEST, 0);
        bool apart = each_has_its_own();
        if (!apart)
            printf("seed %u: %s\n", seed, rig.reply);
        CU_ASSERT(apart);
        CU_ASSERT(rig_expect(&rig, EAST, "s.0", "", "\"seq\":")); /* This is core NATS, which crosses. */
        rig_run(&rig, RIG_SECOND);
        CU_ASSERT(rig_expect(&rig, EAST, INFO, "", "\"messages\":4,"));
        CU_ASSERT(rig_expect(&rig, WEST, INFO, "", "\"messages\":1,"));
        rig_close(&rig);
    }
}

/* A cluster has no ID if one member has been down since before its first stream. */
static void clusters_with_streams_and_no_id_stay_apart(void)
{
    for (unsigned seed = 0; seed < unit_amount(24, 8); seed++) {
        const bool down[SERVERS] = {[EAST + 2] = seed % 3 != 0, [WEST + 2] = seed % 3 != 1};
        bool west_is_blank = seed % 4 >= 2;
        open_empty(seed, false);
        for (unsigned i = 0; i < SERVERS; i++) {
            if (down[i])
                rig_stop(&rig, i);
        }
        rig_run(&rig, 10 * RIG_SECOND);
        CU_ASSERT_FATAL(rig_create(&rig, EAST, "\"num_replicas\":2"));
        CU_ASSERT_FATAL(rig_publish(&rig, EAST, 1, 3, 1, 20));
        CU_ASSERT_FATAL(west_is_blank || rig_create(&rig, WEST, "\"num_replicas\":2"));
        for (unsigned i = 0; i < SERVERS; i++) {
            if (down[i])
                continue;
            rig_stop(&rig, i);
            sim_server_again(rig.servers[i], config_of(i, true));
            rig_run(&rig, seed % 2 ? 10 * RIG_SECOND : RIG_MS);
        }
        rig_run(&rig, 30 * RIG_SECOND);
        rig_request(&rig, WEST, false, "$JS.API.STREAM.PURGE.S", "", RIG_SECOND);
        CU_ASSERT(rig_expect(&rig, EAST, INFO, "", "\"messages\":3,"));
        CU_ASSERT(rig_expect(&rig, WEST, INFO, "", west_is_blank ? "stream not found" : "\"messages\":0,"));
        for (unsigned i = 0; i < SERVERS; i++) {
            if (down[i])
                sim_server_again(rig.servers[i], config_of(i, true));
        }
        rig_run(&rig, 30 * RIG_SECOND);
        CU_ASSERT(!west_is_blank || rig_create(&rig, WEST, "\"num_replicas\":2"));
        CU_ASSERT(each_has_its_own());
        rig_close(&rig);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_request_stays_in_its_cluster),
    UNIT_TEST(a_server_without_jetstream_belongs_to_its_cluster),
    UNIT_TEST(no_request_crosses_while_the_gateways_connect),
    UNIT_TEST(no_request_leaves_a_cluster_without_an_id),
    UNIT_TEST(a_third_cluster_does_not_guess_its_jetstream),
    UNIT_TEST(another_system_account_is_not_refused),
    UNIT_TEST(an_empty_cluster_replaces_no_assignments),
    UNIT_TEST(clusters_with_streams_and_no_id_stay_apart),
};
UNIT_MAIN("two clusters meet", tests)
