/* What a client does after a confirmation sees the change, also on a server that lags. */
#include "sim/cluster_rig.h"
#include "sim/events.h"
#include "unit.h"

#define NEED CU_ASSERT_TRUE_FATAL
#define NEXT "$JS.API.CONSUMER.MSG.NEXT.S."
#define PULL "{\"batch\":1,\"expires\":3000000000}"

static struct cluster_rig rig;
static struct event_site site;
static struct sim_conn conn;

static const char *consumer_config(const char *name, unsigned replicas)
{
    return text_of("{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"%s\",\"ack_policy\":\"explicit\","
                   "\"num_replicas\":%u}}",
                   name, replicas);
}

/* The first server leads the meta group and the stream, and the third leads the consumer C. */
static void begin_with(uint64_t seed, const char *config)
{
    rig_open(&rig, seed, 3, "");
    rig_site(&rig, &site, NULL);
    NEED(rig_create(&rig, 0, config));
    NEED(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C", consumer_config("C", 3), "num_pending"));
    NEED(rig_lead_meta(&rig, 0) && rig_lead(&rig, 0) && rig_lead_consumer(&rig, 2, "C"));
    NEED(rig_publish(&rig, 0, 1, 1, 1, 20));
    sim_conn_open(&conn, rig.servers[1], false);
    rig_run(&rig, RIG_SECOND);
}

static void begin(uint64_t seed)
{
    begin_with(seed, "\"num_replicas\":3,\"allow_rollup_hdrs\":true");
}

static void end(void)
{
    sim_conn_close(&conn);
    site_disconnect(&site);
    rig_close(&rig);
}

/* Returns whether a reply arrives in time, and frees it. */
static bool is_answered(unsigned inbox, int64_t timeout)
{
    struct sim_msg *m = sim_conn_take(&conn, inbox, timeout);
    bool answered = m != NULL && m->status == 0 && strstr(m->data, "\"error\"") == NULL;
    free(m);
    return answered;
}

/* A delivery has the subject of its message, so it needs a subscription of its own. */
static unsigned pull_from(const char *consumer)
{
    char reply[32];
    snprintf(reply, sizeof reply, "to.%s", consumer);
    unsigned inbox = sim_conn_subscribe(&conn, reply);
    sim_conn_publish(&conn, text_of(NEXT "%s", consumer), reply, "", SLICE_LIT(PULL));
    return inbox;
}

static void a_pause_is_confirmed_when_it_holds(void)
{
    begin(1);
    rig_stall(&rig, 0, 2, true);
    unsigned pause =
        sim_conn_send_api(&conn, "CONSUMER.PAUSE.S.C", "{\"pause_until\":\"2200-01-01T00:00:00Z\"}");
    CU_ASSERT_FALSE(is_answered(pause, 500 * RIG_MS));
    rig_stall(&rig, 0, 2, false);
    CU_ASSERT(is_answered(pause, RIG_SECOND));
    CU_ASSERT_FALSE(is_answered(pull_from("C"), 4 * RIG_SECOND));
    CU_ASSERT(is_answered(sim_conn_send_api(&conn, "CONSUMER.PAUSE.S.C", ""), RIG_SECOND));
    end();
}

static void a_pull_gets_nothing_that_a_rollup_has_replaced(void)
{
    begin(1);
    rig_stall(&rig, 0, 2, true);
    CU_ASSERT(
        is_answered(sim_conn_request(&conn, "s.0", "Nats-Rollup: sub\r\n", SLICE_LIT("new")), RIG_SECOND));
    unsigned pull = pull_from("C");
    rig_run(&rig, 300 * RIG_MS);
    rig_stall(&rig, 0, 2, false);
    struct sim_msg *m = sim_conn_take(&conn, pull, 2 * RIG_SECOND);
    CU_ASSERT(m != NULL && strcmp(m->data, "new") == 0);
    free(m);
    end();
}

static void the_first_pull_finds_its_consumer(void)
{
    for (uint64_t seed = 1; seed <= 4; seed++) {
        begin(seed);
        for (unsigned i = 0; i < 18; i++) {
            char name[8];
            snprintf(name, sizeof name, "N%u", i);
            sim_conn_open(&conn, rig.servers[i % 3], false);
            unsigned create = sim_conn_send_api(&conn, text_of("CONSUMER.CREATE.S.%s", name),
                                                consumer_config(name, i % 2 == 0 ? 1 : 3));
            CU_ASSERT(is_answered(create, 5 * RIG_SECOND));
            CU_ASSERT(is_answered(pull_from(name), RIG_SECOND));
        }
        end();
    }
}

static void a_restored_consumer_reports_its_backlog(void)
{
    for (uint64_t seed = 1; seed <= 4; seed++) {
        begin(seed);
        CU_ASSERT_EQUAL(event_apply_any(&site, EVENT_BIT(EVENT_RESTORE), 0, "S"), EVENT_APPLIED);
        for (unsigned i = 0; i < 50; i++) {
            struct json *info = sim_conn_api(&conn, "CONSUMER.INFO.S.C", "");
            CU_ASSERT(sim_error_of(info) != 0 || json_int_at(info, "num_pending") == 1);
            json_free(info);
        }
        end();
    }
}

static void a_pull_gets_nothing_that_was_purged_or_deleted(void)
{
    for (unsigned deletes = 0; deletes < 2; deletes++) {
        begin_with(1, "\"num_replicas\":3");
        rig_stall(&rig, 0, 2, true);
        CU_ASSERT(is_answered(sim_conn_send_api(&conn, deletes ? "STREAM.MSG.DELETE.S" : "STREAM.PURGE.S",
                                                deletes ? "{\"seq\":1,\"no_erase\":true}" : ""),
                              RIG_SECOND));
        unsigned pull = pull_from("C");
        rig_run(&rig, 300 * RIG_MS);
        rig_stall(&rig, 0, 2, false);
        CU_ASSERT_FALSE(is_answered(pull, 4 * RIG_SECOND));
        end();
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_pause_is_confirmed_when_it_holds),
    UNIT_TEST(a_pull_gets_nothing_that_a_rollup_has_replaced),
    UNIT_TEST(the_first_pull_finds_its_consumer),
    UNIT_TEST(a_restored_consumer_reports_its_backlog),
    UNIT_TEST(a_pull_gets_nothing_that_was_purged_or_deleted),
};
UNIT_MAIN("confirmed changes", tests)
