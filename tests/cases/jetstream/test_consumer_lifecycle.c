/* What a restart, lame duck mode and the deletion of a stream do to consumers and their jobs. */
#include "sim/cluster_rig.h"
#include "unit.h"

#include <string.h>

#define CREATE "$JS.API.CONSUMER.CREATE.S.C"
#define NEXT   "$JS.API.CONSUMER.MSG.NEXT.S.C"
#define INFO   "$JS.API.STREAM.INFO.S"
#define CONSUMER(more) \
    "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\"" more "}}"

static struct cluster_rig rig;

static void open_with(const char *config)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", config, "did_create"));
}

static void finish_job(const char *body)
{
    char ack[128];
    CU_ASSERT_FATAL(rig_await(&rig, 0, NEXT, "1", body));
    const char *subject = strstr(rig.reply, "$JS.ACK.");
    CU_ASSERT_FATAL(subject != NULL && sscanf(subject, "%127s", ack) == 1);
    CU_ASSERT(rig_request(&rig, 0, false, ack, "", 5 * RIG_SECOND)[0] != 0);
}

static void restart_all(void)
{
    for (unsigned i = 0; i < 3; i++)
        rig_stop(&rig, i);
    for (unsigned i = 0; i < 3; i++)
        rig_start(&rig, i);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.INFO.S.C", "", "num_pending"));
    rig_run(&rig, 10 * RIG_SECOND);
}

/* The consumer passes four jobs, because its filter lacks their subject or a reset skips them. */
static void a_work_queue_keeps_jobs_that_its_consumer_has_passed(void)
{
    for (int i = 0; i < 4; i++) {
        open_with(
            i % 2 == 0
                ? "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"retention\":\"workqueue\"}"
                : "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"retention\":\"workqueue\",\"num_replicas\":3}");
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 5, 5, 20));
        if (i < 2) {
            CU_ASSERT(rig_await(&rig, 0, CREATE, CONSUMER(",\"filter_subject\":\"s.0\""), "num_pending"));
            finish_job("message-5-");
            CU_ASSERT(rig_await(&rig, 0, CREATE, CONSUMER(",\"filter_subject\":\"s.*\""), "num_pending"));
        } else {
            CU_ASSERT(rig_await(&rig, 0, CREATE, CONSUMER(""), "num_pending"));
            CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.RESET.S.C", "{\"seq\":5}", "\"leader\":\"s"));
            finish_job("message-5-");
        }
        rig_run(&rig, RIG_SECOND);
        restart_all();
        CU_ASSERT(rig_await(&rig, 0, INFO, "", "\"messages\":4,"));
        CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.RESET.S.C", "{\"seq\":1}", "num_pending"));
        finish_job("message-1-");
        CU_ASSERT(rig_await(&rig, 0, INFO, "", "\"messages\":3,"));
        rig_close(&rig);
    }
}

static void a_kill_just_after_a_new_filter_deletes_no_job(void)
{
    unsigned order[RIG_SERVERS_MAX];
    open_with("{\"name\":\"S\",\"subjects\":[\"s.>\"],\"retention\":\"workqueue\"}");
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 5, 5, 20));
    CU_ASSERT_EQUAL_FATAL(rig_replicas(&rig, 0, order), 1);
    CU_ASSERT(rig_await(&rig, 0, CREATE, CONSUMER(",\"filter_subject\":\"s.0\""), "num_pending"));
    finish_job("message-5-");
    rig_run(&rig, RIG_SECOND);
    struct sim_client *c = rig_client(&rig, 0, false);
    const char *wider = CONSUMER(",\"filter_subject\":\"s.*\"");
    sim_client_send(c, "PUB " CREATE " _A.1 %zu\r\n%s\r\n", strlen(wider), wider);
    sim_client_expect(c, "num_pending");
    rig_kill(&rig, order[0]);
    rig_start(&rig, order[0]);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.INFO.S.C", "", "num_pending"));
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT(rig_await(&rig, 0, INFO, "", "\"messages\":4,"));
    rig_close(&rig);
}

/* The consumer's leader dies, and the filters change before another one is elected. */
static void a_new_filter_without_a_leader_deletes_no_job(void)
{
    open_with("{\"name\":\"S\",\"subjects\":[\"s.>\"],\"retention\":\"workqueue\",\"num_replicas\":3}");
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 5, 5, 20));
    CU_ASSERT(rig_await(&rig, 0, CREATE, CONSUMER(",\"filter_subject\":\"s.0\""), "num_pending"));
    CU_ASSERT(rig_lead_meta(&rig, 0) && rig_lead(&rig, 2) && rig_lead_consumer(&rig, 2, "C"));
    finish_job("message-5-");
    rig_run(&rig, RIG_SECOND);
    rig_isolate(&rig, 2, true);
    (void)rig_request(&rig, 0, false, CREATE, CONSUMER(",\"filter_subject\":\"s.*\""), 100 * RIG_MS);
    rig_kill(&rig, 2);
    rig_run(&rig, 30 * RIG_SECOND);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.INFO.S.C", "", "\"filter_subject\":\"s.*\""));
    rig_isolate(&rig, 2, false);
    rig_start(&rig, 2);
    CU_ASSERT(rig_lead(&rig, 2));
    restart_all();
    CU_ASSERT(rig_await(&rig, 0, INFO, "", "\"messages\":4,"));
    rig_close(&rig);
}

static void a_backlog_without_a_reader_is_reported(void)
{
    open_with("{\"name\":\"S\",\"subjects\":[\"s.>\"]}");
    CU_ASSERT(rig_await(&rig, 0, CREATE, CONSUMER(""), "num_pending"));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 2, 1, 20));
    rig_run(&rig, 61 * RIG_SECOND);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.INFO.S.C", "", "\"consumer_unread\""));
    finish_job("message-1-");
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.INFO.S.C", "", "\"num_pending\":1"));
    CU_ASSERT_PTR_NULL(strstr(rig.reply, "midge_problem"));
    rig_close(&rig);
}

static void a_deleted_stream_sends_an_advisory_for_its_consumer(void)
{
    for (int replicated = 0; replicated < 2; replicated++) {
        open_with(replicated ? "{\"name\":\"S\",\"num_replicas\":3}" : "{\"name\":\"S\"}");
        CU_ASSERT(rig_await(&rig, 0, CREATE, CONSUMER(""), "num_pending"));
        struct sim_client *watcher = rig_client(&rig, 1, false);
        sim_client_send(watcher, "SUB $JS.EVENT.ADVISORY.CONSUMER.DELETED.> 2\r\n");
        rig_run(&rig, RIG_SECOND);
        CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
        rig_run(&rig, 2 * RIG_SECOND);
        CU_ASSERT_EQUAL(sim_client_count(watcher, "CONSUMER.DELETED.S.C"), 1);
        rig_close(&rig);
    }
}

static void a_consumer_whose_server_is_away_is_refused_with_10023(void)
{
    unsigned order[RIG_SERVERS_MAX];
    open_with("{\"name\":\"S\"}");
    CU_ASSERT_EQUAL_FATAL(rig_replicas(&rig, 0, order), 1);
    rig_kill(&rig, order[0]);
    CU_ASSERT(rig_await(&rig, order[1], INFO, "", "\"err_code\":10118"));
    CU_ASSERT(rig_await(&rig, order[1], CREATE, CONSUMER(""), "\"err_code\":10023"));
    rig_close(&rig);
}

/* The meta leader gets a description of the client, with its name and its JWT. */
static void a_client_with_a_long_description_creates_a_consumer(void)
{
    open_with("{\"name\":\"S\"}");
    rig.more = "max_control_line: 20000";
    CU_ASSERT_FATAL(rig_reload(&rig, 0) && rig_lead_meta(&rig, 1));
    struct sim_client *c = sim_client_new(rig.servers[0], false);
    sim_client_send(c, "CONNECT {\"verbose\":false,\"user\":\"a\",\"pass\":\"a\",\"name\":\"");
    for (int i = 0; i < 16; i++)
        sim_client_send(c, "%01000d", i);
    sim_client_send(c, "\"}\r\nSUB _A.* 1\r\n");
    CU_ASSERT(sim_client_ask(c, CREATE, CONSUMER(""), "num_pending", 5, RIG_SECOND) >= 0);
    rig_close(&rig);
}

static void a_carriage_return_in_a_subject_stops_no_consumer(void)
{
    unsigned order[RIG_SERVERS_MAX];
    open_with("{\"name\":\"S\",\"subjects\":[\"s.>\"]}");
    CU_ASSERT_EQUAL_FATAL(rig_replicas(&rig, 0, order), 1);
    CU_ASSERT(rig_expect(&rig, order[0], "s.x\ry\r", "", "\"seq\":1"));
    CU_ASSERT(rig_await(&rig, 0, CREATE, CONSUMER(""), "num_pending"));
    CU_ASSERT(rig_await(&rig, order[1], NEXT, "1", "MSG s.x\x1ay\x1a "));
    rig_close(&rig);
}

static void lame_duck_mode_expires_no_consumer(void)
{
    static const char config[] =
        "listen: \"10.0.0.1:4222\"\njetstream { store_dir: \"/data\", max_file: 1G }\n"
        "lame_duck_grace_period: \"20s\"\nlame_duck_duration: \"40s\"\n";
    struct sim_server *s = sim_server_with_disk(1, 2, config);
    struct sim_client *c = sim_client_new(s, true);
    sim_client_send(c, "SUB _A.* 1\r\n");
    CU_ASSERT(sim_client_ask(c, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\"}", "did_create", 5, RIG_SECOND) >=
              0);
    CU_ASSERT(sim_client_ask(c, CREATE, CONSUMER(",\"inactive_threshold\":3000000000"), "num_pending", 5,
                             RIG_SECOND) >= 0);
    server_lame_duck(sim_server_core(s));
    sim_server_run(s, 10 * RIG_SECOND);
    CU_ASSERT(sim_client_ask(c, "$JS.API.CONSUMER.NAMES.S", "", "[\"C\"]", 5, RIG_SECOND) >= 0);
    sim_server_free(s);
}

/* ---- dead letters ---- */

/* Creates the dead-letter stream D with more configuration, and lets the one job of S expire. */
static void expire_job(unsigned replicas, const char *more)
{
    char config[160];
    open_with("{\"name\":\"S\",\"subjects\":[\"s.>\"],\"retention\":\"workqueue\"}");
    snprintf(config, sizeof config, "{\"name\":\"D\",\"subjects\":[\"d\"],\"num_replicas\":%u,%s}", replicas,
             more);
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.D", config, "did_create"));
    CU_ASSERT_FATAL(
        rig_await(&rig, 0, CREATE,
                  CONSUMER(",\"metadata\":{\"midge.dead_letter\":\"d\",\"midge.expire_after\":\"2s\"}"),
                  "num_pending"));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 1, 1, 20));
    rig_run(&rig, 10 * RIG_SECOND);
}

static void an_interest_stream_without_a_consumer_refuses_a_dead_letter(void)
{
    for (unsigned replicas = 1; replicas <= 3; replicas += 2) {
        expire_job(replicas, "\"retention\":\"interest\"");
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.INFO.S.C", "", "no consumer for this dead letter"));
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.D.R",
                             "{\"stream_name\":\"D\",\"config\":{\"durable_name\":\"R\"}}", "num_pending"));
        CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.MSG.NEXT.D.R", "1", "message-1-"));
        CU_ASSERT(rig_await(&rig, 0, INFO, "", "\"messages\":0,"));
        rig_close(&rig);
    }
}

static void a_stream_without_acks_confirms_a_dead_letter(void)
{
    for (unsigned replicas = 1; replicas <= 3; replicas += 2) {
        expire_job(replicas, "\"no_ack\":true");
        CU_ASSERT(rig_expect(&rig, 0, INFO, "", "\"messages\":0,"));
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.INFO.D", "", "\"messages\":1,"));
        rig_close(&rig);
    }
}

static void the_info_names_a_long_blocked_key_whole(void)
{
    char subject[1000];
    snprintf(subject, sizeof subject, "s.%0990d", 7);
    open_with("{\"name\":\"S\",\"subjects\":[\"s.>\"]}");
    CU_ASSERT_FATAL(rig_await(&rig, 0, CREATE, CONSUMER(",\"metadata\":{\"midge.order_by\":\"subject\"}"),
                              "num_pending"));
    CU_ASSERT(rig_expect(&rig, 0, subject, "first", "\"seq\":1") &&
              rig_expect(&rig, 0, subject, "", "\"seq\":2"));
    CU_ASSERT(rig_await(&rig, 0, NEXT, "1", "first"));
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.INFO.S.C", "", subject));
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_work_queue_keeps_jobs_that_its_consumer_has_passed),
    UNIT_TEST(a_kill_just_after_a_new_filter_deletes_no_job),
    UNIT_TEST(a_new_filter_without_a_leader_deletes_no_job),
    UNIT_TEST(a_backlog_without_a_reader_is_reported),
    UNIT_TEST(a_deleted_stream_sends_an_advisory_for_its_consumer),
    UNIT_TEST(a_consumer_whose_server_is_away_is_refused_with_10023),
    UNIT_TEST(a_client_with_a_long_description_creates_a_consumer),
    UNIT_TEST(a_carriage_return_in_a_subject_stops_no_consumer),
    UNIT_TEST(lame_duck_mode_expires_no_consumer),
    UNIT_TEST(an_interest_stream_without_a_consumer_refuses_a_dead_letter),
    UNIT_TEST(a_stream_without_acks_confirms_a_dead_letter),
    UNIT_TEST(the_info_names_a_long_blocked_key_whole),
};
UNIT_MAIN("the lifecycle of consumers", tests)
