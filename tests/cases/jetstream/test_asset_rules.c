/* Rules of streams and consumers in which the Go server 2.15.4 differs from 2.15.1, so that no scenario can
 * check them on both. Most tests run on one server and on three. JSON is written with single quotes. */
#include "sim/cluster_rig.h"
#include "sim/sim_conn.h"
#include "unit.h"

#define SECONDS "000000000"

static struct cluster_rig rig;
static struct sim_conn conn;
static struct json *reply; /* of the last request */

static void begin(unsigned servers, const char *jetstream)
{
    rig_open(&rig, 1, servers, jetstream);
    sim_conn_open(&conn, rig.servers[0], false);
}

static void end(void)
{
    json_free(reply);
    reply = NULL;
    sim_conn_close(&conn);
    rig_close(&rig);
}

static int keep_reply(struct json *next)
{
    json_free(reply);
    reply = next;
    return sim_error_of(reply);
}

/* These functions return the err_code of the reply, or 0. */
static int api(const char *endpoint, const char *body)
{
    char text[1024];
    snprintf(text, sizeof text, "%s", body);
    for (char *quote; (quote = strchr(text, '\'')) != NULL;)
        *quote = '"';
    return keep_reply(sim_conn_api(&conn, endpoint, text));
}

static int stream(const char *verb, const char *name, const char *more)
{
    return api(text_of("STREAM.%s.%s", verb, name),
               text_of("{'name':'%s','num_replicas':%u,%s}", name, rig.count, more));
}

static int consumer(const char *name, const char *action, const char *more)
{
    return api(
        text_of("CONSUMER.CREATE.S.%s", name),
        text_of("{'stream_name':'S','action':'%s','config':{'durable_name':'%s',%s}}", action, name, more));
}

static int publish(const char *subject, const char *headers)
{
    return keep_reply(
        sim_conn_take_json(&conn, sim_conn_request(&conn, subject, headers, SLICE_EMPTY), RIG_SECOND));
}

static void load(unsigned count, unsigned subjects)
{
    for (unsigned i = 0; i < count; i++)
        CU_ASSERT_EQUAL(publish(text_of("s.%u", i % subjects), ""), 0);
}

static int64_t info(const char *endpoint, const char *path)
{
    CU_ASSERT_EQUAL(api(endpoint, ""), 0);
    return json_int_at(reply, path);
}

/* Takes the messages of an inbox until none comes for `wait`, and returns how many of them had that status.
 */
static unsigned drain(unsigned inbox, unsigned status, int64_t wait)
{
    unsigned count = 0;
    for (struct sim_msg *m; (m = sim_conn_take(&conn, inbox, wait)) != NULL; free(m))
        count += m->status == status;
    return count;
}

static unsigned pull(const char *body)
{
    static unsigned pulls;
    const char *to = text_of("pull.%u", ++pulls);
    const unsigned inbox = sim_conn_subscribe(&conn, to);
    sim_conn_publish(&conn, "$JS.API.CONSUMER.MSG.NEXT.S.C", to, "", slice_str(body));
    return inbox;
}

/* Fetches one message of C, and keeps its ack subject. */
static void fetch(char ack[128])
{
    struct sim_msg *m = sim_conn_take(&conn, pull("1"), RIG_SECOND);
    CU_ASSERT_PTR_NOT_NULL_FATAL(m);
    snprintf(ack, 128, "%s", m->reply);
    free(m);
}

static void settle(const char *ack, const char *verdict)
{
    CU_ASSERT_EQUAL(keep_reply(sim_conn_take_json(&conn, sim_conn_request(&conn, ack, "", slice_str(verdict)),
                                                  RIG_SECOND)),
                    0);
}

/* ---- configurations ---- */

static void an_update_is_checked_like_a_creation(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        begin(servers, "");
        CU_ASSERT_EQUAL(stream("CREATE", "S", "'subjects':['s.>'],'retention':'workqueue'"), 0);
        CU_ASSERT_EQUAL(consumer("A", "", "'ack_policy':'explicit','filter_subject':'s.a'"), 0);
        CU_ASSERT_EQUAL(consumer("B", "", "'ack_policy':'explicit','filter_subject':'s.b'"), 0);
        CU_ASSERT_EQUAL(consumer("B", "update", "'ack_policy':'explicit'"), 10099);
        CU_ASSERT_EQUAL(consumer("B", "", "'ack_policy':'explicit'"), 10099);
        CU_ASSERT_EQUAL(api("CONSUMER.DELETE.S.A", ""), 0);
        CU_ASSERT_EQUAL(consumer("B", "update", "'ack_policy':'explicit'"), 0);
        CU_ASSERT_EQUAL(stream("CREATE", "T", "'sources':[{'name':'S','filter_subject':'s..>'}]"), 10145);
        CU_ASSERT_EQUAL(stream("CREATE", "T", "'sources':[{'name':'S','filter_subject':'s.>'}]"), 0);
        CU_ASSERT_EQUAL(stream("UPDATE", "T", "'sources':[{'name':'S','filter_subject':'s..>'}]"), 10145);
        end();
    }
}

static void a_repeated_creation_succeeds(void)
{
    begin(1, "");
    CU_ASSERT_EQUAL(stream("CREATE", "S", "'subjects':['s.>']"), 0);
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(consumer("C", "create", "'pause_until':'2140-01-01T02:00:00+02:00'"), 0);
        CU_ASSERT(json_is_at(reply, "config.pause_until", "2140-01-01T00:00:00Z"));
        CU_ASSERT_EQUAL(
            api("CONSUMER.CREATE.S.E", "{'stream_name':'S','action':'create','config':{'name':'E'}}"), 0);
    }
    end();
}

static void nothing_is_sent_to_reserved_subjects(void)
{
    static const char *const reserved[] = {"$JS.ACK.x", "$JS.FC.x", "$JS.SNAPSHOT.x", "$JS.EVENT.x",
                                           "_R_.x",     "_GR_.x",   "$JS.API.INFO",   "$JS.hub.API.x"};
    begin(1, "");
    CU_ASSERT_EQUAL(
        stream("CREATE", "S", "'subjects':['s.>'],'republish':{'src':'s.*.*','dest':'$JS.$1.$2'}"), 0);
    CU_ASSERT_EQUAL(consumer("C", "", "'deliver_subject':'$JS.ACKS.API2'"), 0);
    for (size_t i = 0; i < sizeof reserved / sizeof reserved[0]; i++) {
        CU_ASSERT_EQUAL(consumer("C", "update", text_of("'deliver_subject':'%s'", reserved[i])), 10112);
        CU_ASSERT_EQUAL(consumer("D", "create", text_of("'deliver_subject':'%s'", reserved[i])), 10112);
        CU_ASSERT_EQUAL(api("STREAM.SNAPSHOT.S", text_of("{'deliver_subject':'%s'}", reserved[i])), 10015);
    }
    const unsigned copies = sim_conn_subscribe(&conn, "$JS.*.x");
    CU_ASSERT(publish("s.EVENT.x", "") == 0 && publish("s.ACK.x", "") == 0 && publish("s.other.x", "") == 0);
    CU_ASSERT_EQUAL(drain(copies, 0, RIG_SECOND), 1);
    end();
}

static void a_reload_switches_feature_flags(void)
{
    char before[128], after[128];
    begin(1, "domain: edge");
    CU_ASSERT(stream("CREATE", "S", "'subjects':['s.>']") == 0 &&
              consumer("C", "", "'ack_policy':'explicit'") == 0);
    CU_ASSERT_EQUAL(stream("CREATE", "M", "'mirror':{'name':'O','external':{'api':'$JS.hub.API'}}"), 0);
    load(2, 1);
    fetch(before);
    rig.more = "feature_flags { js_ack_fc_v2: true, js_api_reply_v2: true }";
    CU_ASSERT(rig_reload(&rig, 0));
    fetch(after);
    CU_ASSERT(strstr(before, "$JS.ACK.S.C.") == before && strstr(after, "$JS.ACK.edge.") == after);
    settle(before, "");
    settle(after, "");
    CU_ASSERT_EQUAL(info("CONSUMER.INFO.S.C", "num_ack_pending"), 0);
    /* The reply subject names the domain of the mirror, and not that of its origin. */
    struct sim_msg *request =
        sim_conn_take(&conn, sim_conn_subscribe(&conn, "$JS.hub.API.>"), 20 * RIG_SECOND);
    CU_ASSERT(request != NULL && strstr(request->reply, "$JSC.R.edge.") == request->reply);
    free(request);
    end();
}

/* ---- consumers ---- */

#define FEED "'ack_policy':'flow_control','deliver_subject':'feed','idle_heartbeat':"

static void a_source_uses_a_consumer_with_a_long_heartbeat(void)
{
    begin(1, "");
    CU_ASSERT_EQUAL(stream("CREATE", "S", "'subjects':['s.>'],'retention':'workqueue'"), 0);
    CU_ASSERT(consumer("C", "", FEED "61" SECONDS) == 10052 && consumer("C", "", FEED "999000000") == 10052);
    CU_ASSERT(consumer("C", "", FEED "60" SECONDS) == 0 &&
              json_int_at(reply, "config.idle_heartbeat") == 60 * RIG_SECOND);
    CU_ASSERT_EQUAL(
        stream("CREATE", "T", "'sources':[{'name':'S','consumer':{'name':'C','deliver_subject':'feed'}}]"),
        0);
    rig_run(&rig, 3 * RIG_SECOND);
    const unsigned resets = sim_conn_subscribe(&conn, "$JS.API.CONSUMER.RESET.>"),
                   feed = sim_conn_subscribe(&conn, "feed");
    load(5, 1);
    rig_run(&rig, 2 * RIG_SECOND);
    CU_ASSERT(info("STREAM.INFO.T", "state.messages") == 5 && info("STREAM.INFO.S", "state.messages") == 0);
    CU_ASSERT_EQUAL(drain(feed, 100, 50 * RIG_SECOND), 1); /* the request for the acks, and no heartbeat */
    CU_ASSERT(api("STREAM.INFO.T", "") == 0 && strstr(json_show(reply), "midge_problem") == NULL);
    CU_ASSERT_EQUAL(drain(feed, 100, 20 * RIG_SECOND), 1);
    CU_ASSERT_EQUAL(drain(resets, 0, RIG_MS), 0);
    end();
}

static void a_reset_finds_the_last_values_again(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        begin(servers, "");
        CU_ASSERT_EQUAL(stream("CREATE", "S", "'subjects':['s.>']"), 0);
        load(4, 2);
        CU_ASSERT_EQUAL(
            consumer("C", "",
                     "'ack_policy':'explicit','deliver_policy':'last_per_subject','filter_subject':'s.*'"),
            0);
        load(30, 3);
        CU_ASSERT_EQUAL(info("CONSUMER.RESET.S.C", "num_pending"), 3);
        if (servers == 1) {
            rig_kill(&rig, 0);
            rig_start(&rig, 0);
            sim_conn_open(&conn, rig.servers[0], false);
        } else {
            CU_ASSERT_EQUAL(api("CONSUMER.LEADER.STEPDOWN.S.C", ""), 0);
        }
        rig_run(&rig, 2 * RIG_SECOND);
        CU_ASSERT_EQUAL(drain(pull("99"), 0, RIG_SECOND), 3);
        end();
    }
}

static void the_floor_stays_below_pending_deliveries(void)
{
    char acks[6][128];
    begin(1, "");
    CU_ASSERT(stream("CREATE", "S", "'subjects':['s.>']") == 0 &&
              consumer("C", "", "'ack_policy':'all'") == 0);
    load(5, 1);
    for (int i = 0; i < 5; i++)
        fetch(acks[i]);
    settle(acks[0], "-NAK");
    fetch(acks[5]);
    settle(acks[5], "");
    CU_ASSERT_EQUAL(info("CONSUMER.INFO.S.C", "ack_floor.consumer_seq"), 1);
    settle(acks[2], "");
    CU_ASSERT_EQUAL(info("CONSUMER.INFO.S.C", "ack_floor.consumer_seq"), 3);
    settle(acks[4], "");
    CU_ASSERT_EQUAL(info("CONSUMER.INFO.S.C", "ack_floor.consumer_seq"), 6);
    end();
}

static void replicated_deliveries_that_found_nobody_go_to_the_next_subscriber(void)
{
    begin(3, "");
    CU_ASSERT_EQUAL(stream("CREATE", "S", "'subjects':['s.>']"), 0);
    CU_ASSERT_EQUAL(
        consumer("C", "", "'ack_policy':'explicit','deliver_subject':'work','ack_wait':300" SECONDS), 0);
    CU_ASSERT(rig_lead_consumer(&rig, 0, "C"));
    load(20, 1);
    sim_client_send(rig_client(&rig, 0, false), "SUB work 9\r\nUNSUB 9 1\r\n");
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_EQUAL(drain(sim_conn_subscribe(&conn, "work"), 0, RIG_SECOND), 19);
    end();
}

/* ---- streams ---- */

static void a_fired_message_cancels_the_schedule_on_its_subject(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        begin(servers, "");
        CU_ASSERT_EQUAL(stream("CREATE", "S", "'subjects':['s.>'],'allow_msg_schedules':true"), 0);
        CU_ASSERT_EQUAL(
            publish("s.deadline", "Nats-Schedule: @every 30s\r\nNats-Schedule-Target: s.alarm\r\n"), 0);
        CU_ASSERT_EQUAL(
            publish("s.approval",
                    "Nats-Schedule: @at 2001-01-01T00:00:00Z\r\nNats-Schedule-Target: s.deadline\r\n"),
            0);
        for (int round = 0; round < 2; round++) {
            rig_run(&rig, 40 * RIG_SECOND);
            sim_conn_open(&conn, rig.servers[0], false);
            CU_ASSERT(info("STREAM.INFO.S", "state.last_seq") == 3 &&
                      api("STREAM.MSG.GET.S", "{'seq':3}") == 0);
            for (unsigned i = 0; round == 0 && i < servers; i++) {
                rig_kill(&rig, i);
                rig_start(&rig, i);
            }
        }
        end();
    }
}

static void a_stream_without_acks_drops_silently(void)
{
    begin(1, "max_buffered_msgs: 5");
    CU_ASSERT_EQUAL(stream("CREATE", "S", "'subjects':['s.>']"), 0);
    for (int no_ack = 0; no_ack < 2; no_ack++) {
        const unsigned replies = sim_conn_subscribe(&conn, text_of("replies.%d", no_ack));
        sim_server_stall(rig.servers[0], SIM_STALL_ALL);
        for (int i = 0; i < 40; i++)
            sim_conn_publish(&conn, "s.0", text_of("replies.%d", no_ack), "", SLICE_EMPTY);
        CU_ASSERT_EQUAL(drain(replies, 429, 20 * RIG_SECOND) == 0, no_ack);
        sim_server_stall(rig.servers[0], SIM_STALL_NONE);
        CU_ASSERT_EQUAL(stream("UPDATE", "S", "'subjects':['s.>'],'no_ack':true"), 0);
    }
    end();
}

static void quotas_count_replicas_and_the_values_of_counters(void)
{
    begin(3, "");
    rig.limits = "{max_mem: 3000, max_file: 4000000}";
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_reload(&rig, i));
    CU_ASSERT_EQUAL(stream("CREATE", "F", "'max_bytes':1000000"), 0);
    CU_ASSERT_EQUAL(info("INFO", "reserved_storage"), 3000000);
    CU_ASSERT_EQUAL(stream("CREATE", "S", "'subjects':['s.*'],'storage':'memory','allow_msg_counter':true"),
                    0);
    for (int i = 0; i < 10 && publish(text_of("s.%d", i), text_of("Nats-Incr: 9%059d\r\n", 0)) == 0; i++)
        rig_run(&rig, 2 * RIG_SECOND);
    const int64_t bytes = info("STREAM.INFO.S", "state.bytes");
    CU_ASSERT(bytes > 500 && bytes <= 1000);
    end();
}

static void a_stalled_restore_sends_its_advisory(void)
{
    begin(1, "");
    const unsigned advisories = sim_conn_subscribe(&conn, "$JS.EVENT.ADVISORY.STREAM.RESTORE_COMPLETE.S");
    CU_ASSERT_EQUAL(api("STREAM.RESTORE.S", "{'config':{'name':'S','storage':'file'},'state':{}}"), 0);
    CU_ASSERT_EQUAL(drain(advisories, 0, 20 * RIG_SECOND), 1);
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_update_is_checked_like_a_creation),
    UNIT_TEST(a_repeated_creation_succeeds),
    UNIT_TEST(nothing_is_sent_to_reserved_subjects),
    UNIT_TEST(a_reload_switches_feature_flags),
    UNIT_TEST(a_source_uses_a_consumer_with_a_long_heartbeat),
    UNIT_TEST(a_reset_finds_the_last_values_again),
    UNIT_TEST(the_floor_stays_below_pending_deliveries),
    UNIT_TEST(replicated_deliveries_that_found_nobody_go_to_the_next_subscriber),
    UNIT_TEST(a_fired_message_cancels_the_schedule_on_its_subject),
    UNIT_TEST(a_stream_without_acks_drops_silently),
    UNIT_TEST(quotas_count_replicas_and_the_values_of_counters),
    UNIT_TEST(a_stalled_restore_sends_its_advisory),
};
UNIT_MAIN("rules of streams and consumers", tests)
