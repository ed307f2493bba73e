/* A member that has just started, and has no gateway yet on which it could reply. */
#include "sites_rig.h"

#define ACCOUNTS       "no_auth_user: a\naccounts { A { jetstream: on, users: [{user: a, password: a}] } }\n"
#define EAST(n, other) ACCOUNTS STORE("") MEMBER("east", n, other) GATEWAY("east", n, "west", 4)

static unsigned unanswered_gets(unsigned count)
{
    unsigned inboxes[100], unanswered = 0;
    for (unsigned i = 0; i < count; i++) {
        inboxes[i] = sim_conn_request(&conns[3], "$JS.API.DIRECT.GET.S.s", "", SLICE_EMPTY);
        run(20 * MS);
    }
    run(3 * SECOND);
    for (unsigned i = 0; i < count; i++)
        unanswered += take_all(&conns[3], inboxes[i]) == 0;
    return unanswered;
}

static void direct_gets_of_other_clusters_are_served_during_a_start(void)
{
    add_server(EAST(1, 2));
    add_server(EAST(2, 1));
    add_server(EAST(3, 1));
    add_server(ACCOUNTS "gateway { name: west, listen: \"10.0.0.4:7222\", gateways: [{ name: east, url: "
                        "\"nats://10.0.0.1:7222\" }] }\n");
    run(10 * SECOND);
    create(0, "S", "'subjects':['s'],'num_replicas':3,'allow_direct':true");
    publish(&conns[0], "s", "", 1, 1);
    run(5 * SECOND);
    CU_ASSERT_EQUAL(unanswered_gets(10), 0);
    for (unsigned is_slow = 0; is_slow < 2; is_slow++) {
        sim_conn_close(&conns[2]);
        sim_server_end(servers[2], SIM_END_STOP);
        run(10 * SECOND);
        sim_cut(sim_server_host(servers[2]), sim_server_host(servers[3]), is_slow);
        sim_server_again(servers[2], config_of(2, EAST(3, 1)));
        sim_conn_open(&conns[2], servers[2], false);
        CU_ASSERT_EQUAL(unanswered_gets(45), 0);
    }
    close_world();
}

static const struct unit_test tests[] = {UNIT_TEST(direct_gets_of_other_clusters_are_served_during_a_start)};
UNIT_MAIN("gateways at a start", tests)
