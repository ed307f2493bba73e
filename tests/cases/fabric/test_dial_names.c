/* Routes, gateways and leaf remotes whose host name has several addresses. */
#include "sim/sim_server.h"
#include "unit.h"

#define SECOND INT64_C(1000000000)

enum { SEEDS = 8, CLUSTER_SEEDS = 400, PODS = 5 };

/* Returns whether a message that is published on one server reaches a subscriber on the other. */
static bool reaches(struct sim_server *from, struct sim_server *to)
{
    struct sim_client *publisher = sim_client_new(from, true), *subscriber = sim_client_new(to, true);
    sim_client_send(subscriber, "SUB news 1\r\n");
    sim_server_run(to, SECOND / 2);
    sim_client_send(publisher, "PUB news 2\r\nhi\r\n");
    sim_server_run(to, SECOND / 2);
    bool reached = sim_client_count(subscriber, "MSG news") == 1;
    sim_client_close(publisher);
    sim_client_close(subscriber);
    return reached;
}

static void pod_config(char text[200], int n)
{
    snprintf(text, 200,
             "listen: \"10.0.0.%d:4222\"\ncluster { name: c, listen: \"10.0.0.%d:6222\", "
             "routes: [ \"nats://pods:6222\" ] }\n",
             n, n);
}

/* The one route of each server names all of them, itself included, as a headless service does. With some
 * seeds two servers dial each other for the same slot of their pool, and close both connections. */
static void test_one_name_forms_one_cluster(void)
{
    for (uint64_t seed = 1; seed <= unit_amount(CLUSTER_SEEDS, 40); seed++) {
        struct sim_server *pods[PODS];
        char config[200], ip[24];
        for (int i = 0; i < PODS; i++) {
            pod_config(config, i + 1);
            pods[i] = i == 0 ? sim_server_new(seed, 1, config) : sim_server_beside(pods[0], 1, config);
        }
        for (int i = 0; i < PODS; i++) {
            snprintf(ip, sizeof ip, "10.0.0.%d", i + 1);
            sim_name(sim_server_world(pods[0]), "pods", ip);
        }
        sim_server_run(pods[0], 10 * SECOND);
        for (int i = 0; i < PODS; i++)
            CU_ASSERT(reaches(pods[i], pods[(i + 1) % PODS]));
        sim_server_free(pods[0]);
    }
}

static void passes_dead_addresses(const char *first, const char *second)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim_server *a = sim_server_new(seed, 1, first);
        sim_name(sim_server_world(a), "far", "10.0.0.8");
        sim_name(sim_server_world(a), "far", "10.0.0.1");
        sim_name(sim_server_world(a), "far", "10.0.0.9");
        struct sim_server *b = sim_server_beside(a, 1, second);
        sim_server_run(a, 10 * SECOND);
        CU_ASSERT(reaches(b, a));
        sim_server_free(a);
    }
}

static void test_a_remote_passes_dead_addresses(void)
{
    passes_dead_addresses(
        "listen: \"10.0.0.1:4222\"\nleafnodes { listen: \"10.0.0.1:7422\" }\n",
        "listen: \"10.0.0.2:4222\"\nleafnodes { remotes: [ { url: \"nats://far:7422\" } ] }\n");
}

static void test_a_gateway_passes_dead_addresses(void)
{
    passes_dead_addresses("listen: \"10.0.0.1:4222\"\ngateway { name: a, listen: \"10.0.0.1:7222\" }\n",
                          "listen: \"10.0.0.2:4222\"\ngateway { name: b, listen: \"10.0.0.2:7222\", "
                          "gateways: [ { name: a, url: \"nats://far:7222\" } ] }\n");
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_one_name_forms_one_cluster),
    UNIT_TEST(test_a_remote_passes_dead_addresses),
    UNIT_TEST(test_a_gateway_passes_dead_addresses),
};
UNIT_MAIN("names with several addresses", tests)
