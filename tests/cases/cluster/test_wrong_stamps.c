/* A clock that was ahead delays no expiry, and makes no replica forget its message IDs. */
#include "sim/cluster_rig.h"
#include "sim/sim_conn.h"
#include "unit.h"

#define NEED CU_ASSERT_TRUE_FATAL
#define INFO "$JS.API.STREAM.INFO.S"
#define DAY  (86400 * RIG_SECOND)

static struct cluster_rig rig;

static void skew_all(int64_t ns)
{
    for (unsigned i = 0; i < rig.count; i++)
        sim_server_skew(rig.servers[i], ns);
    rig_run(&rig, 15 * RIG_SECOND);
}

static void future_messages_expire_with_the_next(void)
{
    for (unsigned n = 0; n < 4; n++) {
        rig_open(&rig, 1, 1 + n % 2 * 2, "");
        skew_all(DAY);
        NEED(rig_create(&rig, 0,
                        text_of("\"num_replicas\":%u,\"max_age\":120000000000,\"storage\":\"%s\"", rig.count,
                                n < 2 ? "file" : "memory")));
        NEED(rig_publish(&rig, 0, 1, 5, 1, 20));
        skew_all(0);
        NEED(rig_publish(&rig, 0, 6, 7, 1, 20));
        rig_run(&rig, 100 * RIG_SECOND);
        NEED(rig_publish(&rig, 0, 8, 8, 1, 20));
        CU_ASSERT(rig_expect(&rig, 0, INFO, "", "\"messages\":8,"));
        rig_run(&rig, 30 * RIG_SECOND);
        for (unsigned i = 0; i < rig.count; i++)
            CU_ASSERT(rig_await_copy(&rig, i, 1));
        CU_ASSERT(rig_expect(&rig, 0, INFO, "", "\"first_seq\":8,"));
        rig_close(&rig);
    }
}

static int64_t publish_with_id(unsigned server)
{
    struct sim_conn c = {0};
    sim_conn_open(&c, rig.servers[server], false);
    struct json *reply = sim_conn_take_json(
        &c, sim_conn_request(&c, "s.a", "Nats-Msg-Id: a\r\n", SLICE_EMPTY), 5 * RIG_SECOND);
    int64_t seq = json_int_at(reply, "seq");
    json_free(reply);
    sim_conn_close(&c);
    return seq;
}

static void a_replica_that_starts_ahead_keeps_its_ids(void)
{
    rig_open(&rig, 1, 3, "");
    NEED(rig_create(&rig, 0, "\"num_replicas\":3,\"duplicate_window\":600000000000") && rig_lead(&rig, 0));
    CU_ASSERT_EQUAL(publish_with_id(0), 1);
    rig_run(&rig, RIG_SECOND);
    rig_stop(&rig, 2);
    sim_server_skew(rig.servers[2], DAY);
    rig_start(&rig, 2);
    rig_run(&rig, 30 * RIG_SECOND);
    skew_all(0);
    NEED(rig_lead(&rig, 2));
    CU_ASSERT_EQUAL(publish_with_id(0), 1);
    rig_run(&rig, 600 * RIG_SECOND);
    CU_ASSERT_EQUAL(publish_with_id(0), 2);
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(future_messages_expire_with_the_next),
    UNIT_TEST(a_replica_that_starts_ahead_keeps_its_ids),
};
UNIT_MAIN("wrong stamps", tests)
