/* Mirrors that are empty, full or promoted, each on one server and with three replicas. */
#include "sim/cluster_rig.h"
#include "sim/sim_conn.h"
#include "unit.h"

#include <stdlib.h>

#define API    "$JS.API."
#define ORIGIN "\"subjects\":[\"s.>\"]"
#define MIRROR "\"mirror\":{\"name\":\"S\"}"

static struct cluster_rig rig;

static void request(const char *subject, const char *body, const char *wanted)
{
    CU_ASSERT_FATAL(rig_await(&rig, 0, subject, body, wanted));
}

static void configure(const char *verb, const char *name, const char *more)
{
    request(text_of(API "STREAM.%s.%s", verb, name),
            text_of("{\"name\":\"%s\",\"num_replicas\":%u,%s}", name, rig.count, more), "\"state\"");
}

/* Publishes a message with one header, and returns whether the ack calls it a duplicate. */
static bool publish(const char *subject, const char *header)
{
    struct sim_conn c = {0};
    sim_conn_open(&c, rig.servers[0], false);
    struct json *ack =
        sim_conn_take_json(&c, sim_conn_request(&c, subject, header, SLICE_LIT("x")), RIG_SECOND);
    bool is_duplicate = json_true_at(ack, "duplicate");
    CU_ASSERT(json_int_at(ack, "seq") > 0);
    json_free(ack);
    sim_conn_close(&c);
    return is_duplicate;
}

static void restart(void)
{
    for (unsigned i = 0; i < rig.count; i++)
        rig_stop(&rig, i);
    for (unsigned i = 0; i < rig.count; i++)
        rig_start(&rig, i);
    rig_run(&rig, 15 * RIG_SECOND);
}

static void a_promoted_mirror_knows_its_message_ids(void)
{
#define WINDOW ",\"duplicate_window\":600000000000"
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        rig_open(&rig, 1, servers, "");
        configure("CREATE", "S", ORIGIN);
        configure("CREATE", "M", MIRROR WINDOW);
        CU_ASSERT_FALSE(publish("s.a", "Nats-Msg-Id: a\r\n"));
        request(API "STREAM.INFO.M", "", "\"messages\":1,");
        restart();
        CU_ASSERT_FALSE(publish("s.b", "Nats-Msg-Id: b\r\n"));
        request(API "STREAM.INFO.M", "", "\"messages\":2,");
        CU_ASSERT(strstr(rig.reply, WINDOW) != NULL);
        request(API "STREAM.DELETE.S", "", "success");
        configure("UPDATE", "M", ORIGIN WINDOW);
        rig_run(&rig, RIG_SECOND);
        CU_ASSERT(publish("s.a", "Nats-Msg-Id: a\r\n") && publish("s.b", "Nats-Msg-Id: b\r\n"));
        rig_close(&rig);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_promoted_mirror_knows_its_message_ids),
};
UNIT_MAIN("edges of mirrors", tests)
