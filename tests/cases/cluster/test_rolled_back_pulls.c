/* Pulls wait at a member whose replica is replaced, because the other members were rolled back. */
#include "sim/rig_consumers.h"
#include "sim/volume_snapshot.h"
#include "unit.h"

#define PULL "PUB $JS.API.CONSUMER.MSG.NEXT.S.C own 28\r\n{\"batch\":100,\"no_wait\":true}\r\n"

enum { PULLS = 200 };

/* Returns the member that has the consumer, and is ahead of the others. It is stopped. */
static unsigned roll_back_the_others(struct cluster_rig *r)
{
    CU_ASSERT(rig_create(r, 0, "\"num_replicas\":3") && rig_add_durable(r, "C", 1));
    CU_ASSERT_FATAL(rig_await(r, 0, "$JS.API.CONSUMER.INFO.S.C", "", "\"leader\":\"s"));
    unsigned host = (unsigned)(strstr(r->reply, "\"leader\":\"s")[11] - '1');
    CU_ASSERT(rig_publish(r, 0, 1, 5, 1, 20));
    rig_run(r, 2 * RIG_SECOND);
    for (unsigned i = 0; i < 3; i++)
        volume_snapshot_take(r->servers[i]);
    CU_ASSERT(rig_publish(r, 0, 6, 10, 1, 20) && rig_consume(r, "C", 10));
    rig_run(r, 2 * RIG_SECOND);
    for (unsigned i = 0; i < 3; i++)
        rig_stop(r, i);
    for (unsigned i = 1; i < 3; i++) {
        volume_snapshot_restore(r->servers[(host + i) % 3]);
        rig_start(r, (host + i) % 3);
    }
    rig_run(r, 30 * RIG_SECOND);
    return host;
}

static void each_pull_gets_a_status(void)
{
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct cluster_rig r;
        rig_open(&r, seed, 3, "");
        unsigned host = roll_back_the_others(&r);
        rig_start(&r, host);
        struct sim_client *c = rig_client(&r, host, false);
        sim_client_send(c, "SUB own 2\r\n");
        for (unsigned n = 0; n < PULLS; n++) {
            sim_client_send(c, PULL);
            rig_run(&r, 50 * RIG_MS);
        }
        rig_run(&r, 30 * RIG_SECOND);
        CU_ASSERT_EQUAL(sim_client_count(c, "NATS/1.0 "), PULLS);
        rig_close(&r);
    }
}

static const struct unit_test tests[] = {UNIT_TEST(each_pull_gets_a_status)};
UNIT_MAIN("pulls after a rollback", tests)
