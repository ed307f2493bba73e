/* What a key of `safe_defaults` once had to turn on. */
#include "sim/cluster_rig.h"
#include "sim/events.h"
#include "sim/sim_conn.h"
#include "unit.h"

#define API  "$JS.API."
#define NEED CU_ASSERT_TRUE_FATAL

static struct cluster_rig rig;

/* Replaces each ' by a double quote. */
static const char *json(const char *text)
{
    char *copy = (char *)(uintptr_t)text_of("%s", text);
    for (char *at = copy; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    return copy;
}

static bool says(const char *subject, const char *body, const char *wanted)
{
    bool said = rig_await(&rig, 0, subject, json(body), json(wanted));
    if (!said)
        printf("%u servers: %s lacks %s: %s\n", rig.count, subject, wanted, rig.reply);
    return said;
}

/* The stream's subjects begin with the last letter of its name, in lower case. */
static void stream(const char *verb, const char *name, const char *more)
{
    NEED(says(text_of(API "STREAM.%s.%s", verb, name),
              text_of("{'name':'%s','subjects':['%c.>'],'num_replicas':%u%s}", name,
                      name[strlen(name) - 1] - 'A' + 'a', rig.count, more),
              "'state'"));
}

static void crash(void)
{
    for (unsigned i = 0; i < rig.count; i++)
        rig_kill(&rig, i);
    for (unsigned i = 0; i < rig.count; i++)
        rig_start(&rig, i);
    NEED(says(API "STREAM.INFO.S", "", "'messages'"));
    rig_run(&rig, 10 * RIG_SECOND);
}

/* Plays on one server and on three. */
static void play(void (*steps)(void))
{
    for (unsigned count = 1; count <= 3; count += 2) {
        rig_open(&rig, 1, count, "");
        steps();
        rig_close(&rig);
    }
}

static int64_t error_of_publish(const char *headers)
{
    struct sim_conn c = {0};
    sim_conn_open(&c, rig.servers[0], false);
    struct json *reply =
        sim_conn_take_json(&c, sim_conn_request(&c, "s.a", headers, SLICE_EMPTY), 5 * RIG_SECOND);
    int error = sim_error_of(reply);
    CU_ASSERT(error != 0 || json_int_at(reply, "seq") == 1);
    json_free(reply);
    sim_conn_close(&c);
    return error;
}

static void retry_a_conditional_publish(void)
{
#define FIRST "Nats-Expected-Last-Subject-Sequence: 0\r\n"
    stream("CREATE", "S", "");
    CU_ASSERT_EQUAL(error_of_publish("Nats-Msg-Id: a\r\n" FIRST), 0);
    CU_ASSERT_EQUAL(error_of_publish("Nats-Msg-Id: a\r\n" FIRST), 0);
    crash();
    CU_ASSERT_EQUAL(error_of_publish("Nats-Msg-Id: a\r\nNats-Expected-Last-Sequence: 0\r\n"), 0);
    CU_ASSERT_EQUAL(error_of_publish("Nats-Msg-Id: b\r\n" FIRST), 10071);
}

static void the_retry_of_a_stored_publish_is_a_duplicate(void)
{
    play(retry_a_conditional_publish);
}

static const struct unit_test tests[] = {
    UNIT_TEST(the_retry_of_a_stored_publish_is_a_duplicate),
};
UNIT_MAIN("safe defaults", tests)
