/* An account that loses JetStream keeps what its streams and consumers have in memory. */
#include "sim/json_edit.h"
#include "sim/rig_consumers.h"
#include "unit.h"

#define API "$JS.API."

static struct cluster_rig rig;

static bool create(unsigned server, const char *config)
{
    return rig_await(&rig, server, API "STREAM.CREATE.S",
                     text_of("{\"name\":\"S\",\"subjects\":[\"s.>\"],%s}", config), "\"state\"");
}

static void set_jetstream(unsigned first, unsigned last, bool on)
{
    rig.limits = on ? NULL : "disabled";
    for (unsigned i = first; i <= last; i++)
        CU_ASSERT_FATAL(rig_reload(&rig, i));
    rig_run(&rig, 2 * RIG_SECOND);
}

/* S has the messages 1 to 10 without the fifth, and its consumer C has acknowledged three of them. */
static void fill(uint64_t seed, unsigned servers, const char *config)
{
    rig_open(&rig, seed, servers, "");
    CU_ASSERT_FATAL(create(0, config) && rig_publish(&rig, 0, 1, 10, 1, 20));
    CU_ASSERT(
        rig_await(&rig, 0, API "CONSUMER.CREATE.S.C",
                  "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\","
                  "\"mem_storage\":true}}",
                  "num_pending"));
    CU_ASSERT(rig_consume(&rig, "C", 3) &&
              rig_expect(&rig, 0, API "STREAM.MSG.DELETE.S", "{\"seq\":5}", "success"));
}

static void check_whole(unsigned last)
{
    CU_ASSERT(rig_await(&rig, 0, API "STREAM.INFO.S", "", text_of("\"state\":{\"messages\":%u,", last - 1)));
    CU_ASSERT(rig_has_acked(&rig, "C", 3));
    CU_ASSERT(rig_await(&rig, 0, "s.0", "", text_of("\"seq\":%u}", last + 1)));
}

static void streams_and_consumers_return(void)
{
    static const char *const configs[] = {"\"storage\":\"memory\"", "\"storage\":\"file\"",
                                          "\"storage\":\"memory\",\"num_replicas\":3",
                                          "\"storage\":\"file\",\"num_replicas\":3"};
    for (unsigned n = 0; n < 6; n++) {
        unsigned servers = n < 2 ? 1 : 3;
        fill(n + 1, servers, configs[n < 2 ? n : n - 2]);
        for (unsigned last = 10; last < 12; last++) {
            set_jetstream(0, servers - 1, false);
            CU_ASSERT_PTR_NULL(strstr(rig_request(&rig, 0, false, "s.0", "", RIG_SECOND), "\"seq\""));
            set_jetstream(0, servers - 1, true);
            check_whole(last);
        }
        rig_close(&rig);
    }
}

/* The first server misses messages, and is the first to have JetStream again. */
static void the_newest_replica_counts(void)
{
    for (unsigned seed = 1; seed <= 4; seed++) {
        fill(seed, 3, "\"storage\":\"memory\",\"num_replicas\":3");
        set_jetstream(0, 0, false);
        CU_ASSERT(rig_publish(&rig, 1, 11, 20, 1, 20));
        set_jetstream(1, 2, false);
        for (unsigned i = 0; i < 3; i++) {
            set_jetstream(i, i, true);
            rig_run(&rig, 15 * RIG_SECOND);
        }
        check_whole(20);
        for (unsigned i = 0; i < 3; i++)
            CU_ASSERT(rig_await_copy(&rig, i, 20));
        rig_close(&rig);
    }
}

static void a_purge_of_the_account_deletes_them(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        fill(1, servers, "\"storage\":\"memory\"");
        set_jetstream(0, servers - 1, false);
        CU_ASSERT(rig_await_system(&rig, 0, API "ACCOUNT.PURGE.A", "", "\"initiated\":true"));
        rig_run(&rig, RIG_SECOND);
        set_jetstream(0, servers - 1, true);
        CU_ASSERT(rig_await(&rig, 0, API "STREAM.INFO.S", "", "10059"));
        rig_close(&rig);
    }
}

static void a_server_without_jetstream_keeps_them_too(void)
{
    fill(1, 1, "\"storage\":\"memory\"");
    rig.jetstream = "enabled: false";
    CU_ASSERT(rig_reload(&rig, 0));
    rig_run(&rig, RIG_SECOND);
    rig.jetstream = "";
    CU_ASSERT(rig_reload(&rig, 0));
    check_whole(10);
    set_jetstream(0, 0, false); /* The server stops with a dormant stream. */
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(streams_and_consumers_return),
    UNIT_TEST(the_newest_replica_counts),
    UNIT_TEST(a_purge_of_the_account_deletes_them),
    UNIT_TEST(a_server_without_jetstream_keeps_them_too),
};
UNIT_MAIN("streams of an account without JetStream", tests)
