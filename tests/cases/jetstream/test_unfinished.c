/* The list of unfinished messages and midge.backoff, on virtual time, on one server and on three. */
#include "sim/cluster_rig.h"
#include "unit.h"

#define NEED CU_ASSERT_TRUE_FATAL
#define NEXT "$JS.API.CONSUMER.MSG.NEXT.S.c"

static struct cluster_rig rig;

static void begin(unsigned servers, unsigned messages, const char *consumer)
{
    char body[512];
    rig_open(&rig, 1, servers, "");
    snprintf(body, sizeof body, "\"retention\":\"workqueue\",\"num_replicas\":%u", servers);
    NEED(rig_create(&rig, 0, body) && rig_publish(&rig, 0, 1, messages, 2, 20));
    snprintf(body, sizeof body,
             "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\",%s}}",
             consumer);
    NEED(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.c", body, "\"config\""));
}

/* Returns whether the consumer has a message to deliver now. */
static bool takes_one(void)
{
    return strstr(rig_request(&rig, 0, false, NEXT, "{\"batch\":1,\"expires\":200000000}", RIG_SECOND),
                  "$JS.ACK.") != NULL;
}

static bool replies(uint64_t seq, const char *ack, const char *wanted)
{
    char subject[64];
    snprintf(subject, sizeof subject, "$JS.ACK.S.c.0.%llu.0.0.0", (unsigned long long)seq);
    return rig_expect(&rig, 0, subject, ack, wanted);
}

static bool lists(const char *body, const char *wanted)
{
    const char *hdr = "NATS/1.0\r\nNats-Required-Api-Level: midge\r\n\r\n";
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_client_send(c, "HPUB " NEXT " _A.list %zu %zu\r\n%s%s\r\n", strlen(hdr), strlen(hdr) + strlen(body),
                    hdr, body);
    sim_client_expect(c, "consumer_pending_response");
    const bool has_it = strstr(sim_client_expect(c, "\r\n"), wanted) != NULL;
    sim_client_close(c);
    return has_it;
}

static void waits(int seconds)
{
    rig_run(&rig, (seconds - 1) * RIG_SECOND);
    CU_ASSERT(!takes_one());
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT(takes_one());
}

static void a_backoff_follows_naks_and_timeouts(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        begin(servers, 1,
              "\"ack_wait\":7000000000,\"max_deliver\":5,\"metadata\":{\"midge.backoff\":\"4s, 10s\"}");
        NEED(takes_one() && replies(1, "-NAK", "MSG"));
        CU_ASSERT(lists("", "\"state\":\"delayed\",\"deliveries\":1,\"since\""));
        waits(4);
        waits(7 + 10); /* The ack wait is apart from the backoff. */
        NEED(replies(1, "-NAK {\"delay\":3000000000}", "MSG"));
        waits(3);
        NEED(replies(1, "-NAK", "MSG"));
        waits(10);
        NEED(replies(1, "-NAK", "MSG")); /* The last delivery is given up at once. */
        CU_ASSERT(lists("", "\"state\":\"exhausted\",\"deliveries\":5"));
        CU_ASSERT(replies(1, "+SKIP", "\"previous_state\":\"exhausted\"") && lists("", "\"messages\":[]}"));
        rig_close(&rig);
    }
}

static void the_list_names_the_message_without_any_reply(void)
{
    static const char *const naks[] = {"-NAK", "-NAK {\"delay\":200000000}", "-NAK {\"delay\":600000000000}"};
    static const char *const configs[] = {
        "\"ack_wait\":30000000000", "\"ack_wait\":30000000000,\"metadata\":{\"midge.backoff\":\"10m\"}"};
    for (unsigned i = 0; i < 6; i++) {
        begin(i == 5 ? 3 : 1, 2, configs[i / 3]);
        NEED(takes_one() && takes_one() && replies(1, naks[i % 3], "MSG"));
        CU_ASSERT(!lists("", "timed_out_seq"));
        rig_run(&rig, 31 * RIG_SECOND);
        CU_ASSERT(lists("", "\"timed_out_seq\":2,"));
        CU_ASSERT(replies(2, "-NAK", "MSG") && !lists("", "timed_out_seq"));
        rig_close(&rig);
    }
}

static void a_backoff_outlasts_a_restart_and_an_election(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        begin(servers, 1, "\"ack_wait\":1000000000,\"metadata\":{\"midge.backoff\":\"60s\"}");
        NEED(servers == 1 || rig_lead_consumer(&rig, 0, "c"));
        NEED(takes_one() && replies(1, "-NAK", "MSG"));
        rig_stop(&rig, 0);
        rig_start(&rig, 0);
        rig_run(&rig, 20 * RIG_SECOND);
        CU_ASSERT(!takes_one());
        rig_run(&rig, 45 * RIG_SECOND);
        CU_ASSERT(takes_one());
        rig_close(&rig);
    }
}

static void a_consumer_without_the_setting_repeats_a_nak_at_once(void)
{
    begin(1, 1, "\"backoff\":[60000000000]");
    CU_ASSERT(takes_one() && replies(1, "-NAK", "MSG") && takes_one());
    CU_ASSERT(
        rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S.c",
                   "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\","
                   "\"metadata\":{\"midge.backoff\":\"1s,,soon\"}}}",
                   "must list 1 to 1000 durations"));
    rig_close(&rig);
}

static void the_states_of_keys_and_dead_letters_are_listed(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        begin(servers, 4,
              "\"metadata\":{\"midge.order_by\":\"subject\",\"midge.dead_letter\":\"dead\",\"midge.stop_"
              "key\":\"true\"}");
        NEED(takes_one() && takes_one() && !takes_one());
        CU_ASSERT(lists("{\"start_seq\":3,\"limit\":1}",
                        "\"state\":\"awaits_key\",\"deliveries\":0}],\"next_seq\":4"));
        CU_ASSERT(replies(3, "+DEAD", "not_in_delivery") && replies(3, "+SKIP", "\"changed\":true"));
        CU_ASSERT(replies(1, "+DEAD why", "\"result\":\"dead_letter\""));
        CU_ASSERT(lists("{\"state\":\"awaits_dead_letter\"}", "[{\"stream_seq\":1,"));
        NEED(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.dead", "{\"name\":\"dead\"}", "\"config\""));
        rig_run(&rig, 5 * RIG_SECOND);
        CU_ASSERT(lists("{\"state\":\"held\"}", "[{\"stream_seq\":1,") &&
                  replies(1, "+SKIP", "\"result\":\"held\""));
        CU_ASSERT(replies(2, "+SKIP", "skipped") && takes_one() &&
                  lists("{\"start_seq\":4}", "\"worker\":{\"server\":\"s1\""));
        CU_ASSERT(lists("{\"state\":\"lost\"}", "\"error\"") && lists("{\"batch\":1}", "\"error\"") &&
                  lists("[", "\"error\""));
        rig_close(&rig);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_backoff_follows_naks_and_timeouts),
    UNIT_TEST(the_list_names_the_message_without_any_reply),
    UNIT_TEST(a_backoff_outlasts_a_restart_and_an_election),
    UNIT_TEST(a_consumer_without_the_setting_repeats_a_nak_at_once),
    UNIT_TEST(the_states_of_keys_and_dead_letters_are_listed),
};
UNIT_MAIN("unfinished messages", tests)
