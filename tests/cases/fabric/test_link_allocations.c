/* Linked servers exchange messages after any one allocation has failed, while clients subscribe, the link is
 * made again, or a reload adds an account. Under a sanitizer, only a sample of the allocations fails. */
#include "fabric/gateway/gateway_private.h"
#include "server/server_private.h"
#include "sim/sim_alloc.h"
#include "sim/sim_server.h"
#include "unit.h"

#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define SECOND INT64_C(1000000000)

enum kind { ROUTE, GATEWAY, LEAF };
enum operation { SUBSCRIBE, RECONNECT, ADD_ACCOUNT };
enum outcome { DELIVERED = 10, LOST, PAST_THE_END };
enum { LONG_SUBJECT = 600, SUBJECTS = 4 };

struct pair {
    enum kind kind;
    struct sim_server *servers[2];     /* those of the clients */
    struct sim_server *second;         /* servers[1], or the hub of that leaf node */
    struct sim_client *subscribers[2]; /* NULL: none, or it was refused */
};

static const char *config_of(enum kind kind, unsigned n, bool has_account)
{
    static const char *const links[][2] = {
        [ROUTE] = {"cluster { name: c, listen: \"10.0.0.1:6222\" }",
                   "cluster { name: c, listen: \"10.0.0.2:6222\", routes: [\"nats://10.0.0.1:6222\"] }"},
        [GATEWAY] = {"gateway { name: a, listen: \"10.0.0.1:7222\", gateways: [{name: b, url: "
                     "\"nats://10.0.0.2:7222\"}] }",
                     "gateway { name: b, listen: \"10.0.0.2:7222\", gateways: [{name: a, url: "
                     "\"nats://10.0.0.1:7222\"}] }"},
        [LEAF] = {"leafnodes { listen: \"10.0.0.1:7422\" }",
                  "leafnodes { remotes: [{url: \"nats://a:p@10.0.0.1:7422\", account: A}] }"}};
    static const char *const leaf_links[] = {
        "system_account: B", "system_account: B\nleafnodes { listen: \"10.0.0.2:7422\" }",
        "leafnodes { remotes: [{url: \"nats://a:p@10.0.0.2:7422\", account: A}] }"};
    static char text[512];
    snprintf(text, sizeof text,
             "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\n%s\n%s\naccounts { B { users: [{user: b, "
             "password: p}], exports: [{stream: \"shared.*\"}] } %s }",
             n + 1, n + 1, n < 2 ? links[kind][n] : "", kind != LEAF ? leaf_links[n] : "",
             has_account ? ", A { users: [{user: a, password: p}], imports: [{stream: {account: B, subject: "
                           "\"shared.*\"}}] }"
                         : "");
    return text;
}

static struct sim_client *log_in(struct sim_server *s, char user)
{
    struct sim_client *c = sim_client_new(s, false);
    sim_client_send(c, "CONNECT {\"verbose\":false,\"user\":\"%c\",\"pass\":\"p\"}\r\n", user);
    sim_client_sync(c);
    return c;
}

static void subscribe(struct pair *p)
{
    for (unsigned i = 0; i < 2; i++) {
        const char *text;
        if (p->subscribers[i] == NULL)
            continue;
        sim_client_send(p->subscribers[i], "SUB %u.plain 1\r\nSUB %u.queue q 2\r\nSUB %u.%0*d 3\r\n", i, i, i,
                        LONG_SUBJECT, 0);
        sim_client_send(p->subscribers[i], "SUB shared.%u 4\r\n", i);
        if (!sim_client_settle(p->subscribers[i], &text) || strstr(text, "-ERR") != NULL)
            p->subscribers[i] = NULL;
    }
    sim_server_run(p->servers[0], SECOND / 2);
}

static bool delivers_to(const struct pair *p, unsigned i)
{
    const char *text;
    if (p->subscribers[i] == NULL || !sim_client_settle(p->subscribers[i], &text))
        return true; /* The client knows of its failure. */
    struct sim_client *publisher = log_in(p->servers[1 - i], 'a');
    sim_client_send(log_in(p->servers[i], 'b'), "PUB shared.%u 0\r\n\r\n", i);
    sim_client_send(publisher, "PUB %u.plain 0\r\n\r\nPUB %u.queue 0\r\n\r\nPUB %u.%0*d 0\r\n\r\n", i, i, i,
                    LONG_SUBJECT, 0);
    sim_server_run(p->servers[0], SECOND / 10);
    return sim_client_count(p->subscribers[i], "MSG ") == SUBJECTS;
}

static enum outcome play(struct pair *p, enum operation operation, uint64_t n)
{
    bool refused = false;
    sim_alloc_fail(NULL, n);
    if (operation == SUBSCRIBE)
        subscribe(p);
    else if (operation == RECONNECT)
        sim_reset(sim_server_host(p->servers[0]), sim_server_host(p->second));
    else
        refused = !sim_server_reload(p->servers[0], config_of(p->kind, 0, true));
    sim_server_run(p->servers[0], operation == RECONNECT ? 3 * SECOND : SECOND / 10);
    bool has_failed = sim_alloc_has_failed();
    sim_alloc_fail(NULL, 0);
    if (refused && !sim_server_reload(p->servers[0], config_of(p->kind, 0, true)))
        return LOST;
    sim_server_run(p->servers[0], 40 * SECOND);
    bool delivered = delivers_to(p, 0) && delivers_to(p, 1);
    sim_server_free(p->servers[0]);
    if (!delivered)
        sim_alloc_print_failure();
    return !delivered ? LOST : has_failed ? DELIVERED : PAST_THE_END;
}

static void sweep(enum kind kind, bool has_leaf, enum operation operation)
{
    struct pair p = {.kind = kind};
    p.servers[0] = sim_server_new(1, 1, config_of(kind, 0, operation != ADD_ACCOUNT));
    p.second = sim_server_beside(p.servers[0], 1, config_of(kind, 1, true));
    p.servers[1] = has_leaf ? sim_server_beside(p.second, 1, config_of(kind, 2, true)) : p.second;
    sim_server_run(p.servers[0], 5 * SECOND);
    for (unsigned i = operation == ADD_ACCOUNT; i < 2; i++)
        p.subscribers[i] = log_in(p.servers[i], 'a');
    if (operation != SUBSCRIBE)
        subscribe(&p);
    unsigned delivered = 0, lost = 0;
    for (uint64_t n = 1; lost < 100; n += unit_amount(1, 13)) {
        int status = 0;
        fflush(stdout);
        pid_t child = fork();
        if (child == 0)
            exit((int)play(&p, operation, n));
        CU_ASSERT_FATAL(child > 0 && waitpid(child, &status, 0) == child);
        int outcome = WIFEXITED(status) ? WEXITSTATUS(status) : LOST;
        if (outcome == PAST_THE_END)
            break;
        *(outcome == DELIVERED ? &delivered : &lost) += 1;
        if (outcome != DELIVERED)
            printf("link %u, operation %u, allocation %u: wait status %d\n", kind, operation, (unsigned)n,
                   status);
    }
    printf("%u failed allocations, %u with a loss\n", delivered + lost, lost);
    CU_ASSERT(delivered > 0 && lost == 0);
    sim_server_free(p.servers[0]);
}

static void new_subscriptions_reach_the_peer(void)
{
    for (enum kind kind = ROUTE; kind <= LEAF; kind++)
        sweep(kind, false, SUBSCRIBE);
}

static void a_hub_passes_subscriptions_on(void)
{
    sweep(ROUTE, true, SUBSCRIBE);
    sweep(GATEWAY, true, SUBSCRIBE);
}

static void a_new_link_gets_all_subscriptions(void)
{
    for (enum kind kind = ROUTE; kind <= LEAF; kind++)
        sweep(kind, false, RECONNECT);
}

static void a_new_account_gets_the_held_subscriptions(void)
{
    sweep(GATEWAY, false, ADD_ACCOUNT);
}

/* Other loops read the set of gateways without a lock, so a change must publish another set. */
static void a_closed_gateway_leaves_the_published_set_alone(void)
{
    for (uint64_t n = 1; n <= 20; n++) {
        struct sim_server *a = sim_server_new(1, 1, config_of(GATEWAY, 0, true));
        struct sim_client *peer = sim_peer_new(a, 7222);
        sim_client_expect(peer, "INFO");
        sim_client_send(
            peer,
            "CONNECT {\"gateway\":\"b\",\"name\":\"B\"}\r\nINFO {\"server_id\":\"B\",\"gateway\":\"b\"}\r\n");
        sim_server_run(a, SECOND / 2);
        const struct gateways *gs = sim_server_core(a)->gateways;
        uintptr_t before = (uintptr_t)gateways_now(gs);
        CU_ASSERT_FATAL(gateways_now(gs)->count == 1);
        sim_alloc_fail(sim_server_host(a), n);
        sim_client_close(peer);
        sim_server_run(a, SECOND / 10);
        sim_alloc_fail(NULL, 0);
        CU_ASSERT(gateways_now(gs)->count == 0 && (uintptr_t)gateways_now(gs) != before);
        sim_server_free(a);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(new_subscriptions_reach_the_peer),
    UNIT_TEST(a_hub_passes_subscriptions_on),
    UNIT_TEST(a_new_link_gets_all_subscriptions),
    UNIT_TEST(a_closed_gateway_leaves_the_published_set_alone),
    UNIT_TEST(a_new_account_gets_the_held_subscriptions),
};
UNIT_MAIN("failed allocations on links", tests)
