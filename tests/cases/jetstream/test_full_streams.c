/* A message that replaces another needs no room in a full stream or account, and a restore keeps the IDs of
 * removed messages. Each case runs on one server and on three. */
#include "sim/cluster_rig.h"
#include "sim/events.h"
#include "unit.h"

#define NEED    CU_ASSERT_TRUE_FATAL
#define MARKERS "\"allow_msg_ttl\":true,\"allow_rollup_hdrs\":true,\"subject_delete_marker_ttl\":600000000000"
#define BUCKET  "\"discard\":\"new\",\"max_msgs_per_subject\":1"

static struct cluster_rig rig;
static struct event_site site;

/* `quota` is the account's limit for one replica, or 0. */
static void begin(unsigned servers, unsigned quota, const char *config)
{
    static char limits[64];
    char all[512];
    snprintf(all, sizeof all, "\"num_replicas\":%u,%s", servers, config);
    rig_open(&rig, 1, servers, "");
    snprintf(limits, sizeof limits, "{max_file: %u, max_mem: 1M}", quota * servers);
    rig.limits = quota > 0 ? limits : NULL;
    for (unsigned i = 0; quota > 0 && i < servers; i++)
        NEED(rig_reload(&rig, i));
    rig_site(&rig, &site, NULL);
    NEED(rig_create(&rig, 0, all));
}

static void end(void)
{
    site_disconnect(&site);
    rig_close(&rig);
}

static unsigned send_one(const char *subject, const char *headers, size_t size)
{
    static const uint8_t zeros[1024];
    return sim_conn_request(site_conn(&site, false), subject, headers, slice_make(zeros, size));
}

/* Returns the acknowledged sequence, or the negated error. */
static int64_t outcome(unsigned inbox)
{
    struct json *reply = sim_conn_take_json(site_conn(&site, false), inbox, 5 * RIG_SECOND);
    int64_t result = sim_error_of(reply) != 0 ? -sim_error_of(reply) : json_int_at(reply, "seq");
    json_free(reply);
    return result;
}

static int64_t publish(const char *subject, const char *headers, size_t size)
{
    return outcome(send_one(subject, headers, size));
}

static bool has_state(const char *part)
{
    bool has = rig_await(&rig, 0, "$JS.API.STREAM.INFO.S", "", part);
    if (!has)
        printf("%u servers: %s is not in %s\n", rig.count, part, rig.reply);
    return has;
}

/* Each message takes 100 bytes. */
static void a_full_bucket_replaces_values(void)
{
    static const struct {
        const char *config;
        unsigned quota;
    } rows[] = {
        {BUCKET ",\"max_bytes\":300", 0}, {BUCKET ",\"max_msgs\":3", 0}, {BUCKET ",\"max_bytes\":300", 300}};
    for (unsigned n = 0; n < 2 * sizeof rows / sizeof rows[0]; n++) {
        unsigned inboxes[6];
        begin(1 + n % 2 * 2, rows[n / 2].quota, rows[n / 2].config);
        CU_ASSERT(publish("s.a", "", 67) == 1 && publish("s.b", "", 67) == 2);
        /* The replacements in flight must not take the room of the last key. */
        for (unsigned i = 0; i < 6; i++)
            inboxes[i] = send_one(i == 2 ? "s.c" : "s.a", "", 67);
        for (unsigned i = 0; i < 6; i++)
            CU_ASSERT_EQUAL(outcome(inboxes[i]), 3 + i);
        rig_run(&rig, 3 * RIG_SECOND);
        CU_ASSERT_EQUAL(publish("s.b", "", 60), 9);
        CU_ASSERT(publish("s.d", "", 67) < 0);
        CU_ASSERT(n / 2 == 1 || publish("s.b", "", 200) < 0);
        CU_ASSERT(has_state("\"messages\":3,\"bytes\":293,"));
        end();
    }
}

static void a_log_that_takes_the_whole_quota_takes_batches(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        begin(servers, 2000, "\"max_bytes\":2000,\"allow_atomic\":true");
        for (unsigned i = 1; i <= 25; i++)
            CU_ASSERT_EQUAL(publish("s.a", "", 67), i);
        rig_run(&rig, 3 * RIG_SECOND);
        sim_conn_publish(site_conn(&site, false), "s.a", "", "Nats-Batch-Id: b\r\nNats-Batch-Sequence: 1\r\n",
                         SLICE_LIT("x"));
        CU_ASSERT_EQUAL(publish("s.b", "", 67), 26);
        CU_ASSERT_EQUAL(
            publish("s.a", "Nats-Batch-Id: b\r\nNats-Batch-Sequence: 2\r\nNats-Batch-Commit: 1\r\n", 1), 28);
        end();
    }
}

static void a_marker_may_be_larger_than_its_message(void)
{
    for (unsigned n = 0; n < 4; n++) {
        begin(1 + n % 2 * 2, n < 2 ? 0 : 200, MARKERS ",\"max_bytes\":200,\"discard\":\"new\"");
        CU_ASSERT(publish("s.a", "", 67) == 1 && publish("s.b", "Nats-TTL: 600s\r\n", 0) == 2);
        rig_run(&rig, 610 * RIG_SECOND);
        CU_ASSERT(
            rig_expect(&rig, 0, "$JS.API.STREAM.MSG.GET.S", "{\"last_by_subj\":\"s.b\"}", "\"seq\":3,"));
        CU_ASSERT(has_state("\"messages\":2,"));
        end();
    }
}

static void the_last_message_of_a_schedule_takes_its_place(void)
{
    static const char *const configs[] = {"\"max_msgs\":3", "\"max_msgs\":3,\"storage\":\"memory\"",
                                          "\"max_bytes\":400"};
    for (unsigned n = 0; n < 2 * sizeof configs / sizeof configs[0]; n++) {
        begin(1 + n % 2 * 2, 0, text_of("\"allow_msg_schedules\":true,%s", configs[n / 2]));
        for (unsigned seq = 1; seq <= 2; seq++)
            CU_ASSERT(publish("s.a", "", 67) == seq);
        struct json *info = sim_conn_api(site_conn(&site, false), "STREAM.INFO.S", "");
        const char *headers = text_of("Nats-Schedule: @at %.11s23:59:59Z\r\nNats-Schedule-Target: s.due\r\n",
                                      json_text_at(info, "ts"));
        json_free(info);
        CU_ASSERT_EQUAL(publish("s.once", headers, 0), 3);
        for (unsigned i = 0; i < rig.count; i++)
            sim_server_skew(rig.servers[i], 86400 * RIG_SECOND);
        CU_ASSERT(has_state("\"last_seq\":4,") && has_state("\"messages\":3,") &&
                  has_state("\"first_seq\":1,"));
        for (unsigned i = 0; n / 2 != 1 && i < rig.count; i++) {
            CU_ASSERT_EQUAL(event_apply_any(&site, EVENT_BIT(EVENT_KILL), i, NULL), EVENT_APPLIED);
            site_start(&site, i);
            CU_ASSERT(rig_await_copy(&rig, i, 3));
        }
        end();
    }
}

static void a_restore_keeps_the_ids_of_removed_messages(void)
{
    for (unsigned n = 0; n < 4; n++) {
        begin(1 + n % 2 * 2, 0, n < 2 ? "\"max_msgs\":1" : "\"max_msgs\":1,\"storage\":\"memory\"");
        CU_ASSERT(publish("s.a", "Nats-Msg-Id: a\r\n", 1) == 1 &&
                  publish("s.a", "Nats-Msg-Id: b\r\n", 1) == 2);
        CU_ASSERT_EQUAL(event_apply_any(&site, EVENT_BIT(EVENT_RESTORE), 0, "S"), EVENT_APPLIED);
        for (unsigned i = 0; i < rig.count; i++) {
            CU_ASSERT(rig_await_copy(&rig, i, 1) && (rig.count == 1 || rig_lead(&rig, i)));
            CU_ASSERT_EQUAL(publish("s.a", "Nats-Msg-Id: a\r\n", 1), 1);
        }
        end();
    }
}

static void a_stream_with_sources_knows_the_retries_of_its_publishers(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        begin(servers, 0, "\"sources\":[{\"name\":\"O\"}]");
        NEED(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.O", "{\"name\":\"O\",\"subjects\":[\"o\"]}",
                       "\"state\""));
        CU_ASSERT_EQUAL(publish("s.a", "Nats-Msg-Id: a\r\n", 1), 1);
        CU_ASSERT_EQUAL(publish("s.a", "Nats-Msg-Id: a\r\n", 1), 1);
        /* The IDs of copied messages belong to their origin. */
        CU_ASSERT_EQUAL(publish("o", "Nats-Msg-Id: a\r\n", 1), 1);
        CU_ASSERT_EQUAL(publish("o", "Nats-Msg-Id: b\r\n", 1), 2);
        CU_ASSERT(has_state("\"messages\":3,"));
        CU_ASSERT_EQUAL(publish("s.a", "Nats-Msg-Id: b\r\n", 1), 4);
        CU_ASSERT_EQUAL(event_apply_any(&site, EVENT_BIT(EVENT_KILL), 0, "S"), EVENT_APPLIED);
        events_end(&site);
        rig_run(&rig, 15 * RIG_SECOND);
        CU_ASSERT(has_state("\"messages\":4,"));
        CU_ASSERT_EQUAL(publish("s.a", "Nats-Msg-Id: a\r\n", 1), 1);
        end();
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_full_bucket_replaces_values),
    UNIT_TEST(a_log_that_takes_the_whole_quota_takes_batches),
    UNIT_TEST(a_marker_may_be_larger_than_its_message),
    UNIT_TEST(the_last_message_of_a_schedule_takes_its_place),
    UNIT_TEST(a_restore_keeps_the_ids_of_removed_messages),
    UNIT_TEST(a_stream_with_sources_knows_the_retries_of_its_publishers),
};
UNIT_MAIN("full streams", tests)
