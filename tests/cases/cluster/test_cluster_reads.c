/* Reads on replicas: none passes for current when it may not be, and none is left unfinished. */
#include "sim/cluster_rig.h"
#include "unit.h"

#define GET           "$JS.API.DIRECT.GET.S"
#define STREAM_INFO   "$JS.API.STREAM.INFO.S"
#define CONSUMER_INFO "$JS.API.CONSUMER.INFO.S.C"
#define STALE         "\r\nMidge-Stale: true\r\n"

static struct cluster_rig rig;

static void open_stream(const char *jetstream, uint64_t messages)
{
    rig_open(&rig, 1, 3, jetstream);
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3,\"allow_direct\":true"));
    CU_ASSERT_FATAL(rig_lead(&rig, 0) && rig_publish(&rig, 0, 1, messages, 1, 20));
    rig_run(&rig, 10 * RIG_SECOND);
}

/* A request may go to a queue member behind a link that is cut, and is then repeated. */
static const char *get(unsigned server, const char *body)
{
    CU_ASSERT(rig_await(&rig, server, GET, body, "MSG "));
    return rig.reply;
}

static unsigned count_of(const char *text, const char *part)
{
    unsigned n = 0;
    for (; (text = strstr(text, part)) != NULL; text++)
        n++;
    return n;
}

static void a_batch_comes_whole_from_a_quiet_stream(void)
{
    open_stream("", 500);
    for (unsigned server = 0; server < 3; server++) {
        struct sim_client *c = rig_client(&rig, server, false);
        sim_client_send(c, "PUB " GET " _A.1 21\r\n{\"seq\":1,\"batch\":200}\r\n");
        rig_run(&rig, 50 * RIG_MS);
        CU_ASSERT_EQUAL(count_of(sim_client_text(c), "HMSG "), 201);
    }
    rig_close(&rig);
}

/* The routes carry the ReadIndex rounds, but none of the messages. */
static void the_replica_on_the_clients_server_serves_its_gets(void)
{
    enum { GETS = 60, SIZE = 3000 };
    open_stream("", 1);
    rig.noise = true;
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 2, 2, 1, SIZE));
    rig_run(&rig, RIG_SECOND);
    for (unsigned server = 0; server < 3; server++) {
        struct sim_client *c = rig_client(&rig, server, false);
        const uint64_t before = rig_carried(&rig, server);
        for (int i = 0; i < GETS; i++)
            sim_client_send(c, "PUB " GET " _A.1 9\r\n{\"seq\":2}\r\n");
        for (int i = 0; i < GETS; i++)
            sim_client_expect(c, "message-2-");
        CU_ASSERT(rig_carried(&rig, server) - before < 4 * SIZE);
    }
    rig_close(&rig);
}

static void a_cut_off_replica_marks_its_replies(void)
{
    open_stream("stale_reads: true", 1);
    CU_ASSERT_PTR_NULL(strstr(get(2, "{\"seq\":1}"), "Midge-Stale"));
    rig_isolate(&rig, 2, true);
    CU_ASSERT(rig_publish(&rig, 0, 2, 2, 1, 20));
    CU_ASSERT_PTR_NOT_NULL(
        strstr(get(2, "{\"last_by_subj\":\"s.0\"}"), "\r\nMidge-Stale: true\r\n\r\nmessage-1-"));
    CU_ASSERT_PTR_NOT_NULL(strstr(get(2, "{\"seq\":2}"), "404 Message Not Found\r\nMidge-Stale: true\r\n"));
    CU_ASSERT_PTR_NOT_NULL(strstr(get(2, "{\"seq\":1,\"no_hdr\":true}"), "Midge-Stale: true"));
    CU_ASSERT_EQUAL(count_of(get(2, "{\"seq\":1,\"batch\":5}"), "Midge-Stale: true"), 2);
    rig_isolate(&rig, 2, false);
    CU_ASSERT(rig_await(&rig, 2, GET, "{\"last_by_subj\":\"s.0\"}", "message-2-"));
    CU_ASSERT(rig_await_copy(&rig, 2, 2));
    CU_ASSERT_PTR_NULL(strstr(get(2, "{\"seq\":1}"), "Midge-Stale"));
    rig_close(&rig);
}

static void a_cut_off_meta_leader_lists_nothing(void)
{
    open_stream("", 1);
    CU_ASSERT_FATAL(rig_lead_meta(&rig, 2));
    struct sim_client *c = rig_client(&rig, 2, false);
    rig_isolate(&rig, 2, true);
    rig_run(&rig, 4 * RIG_SECOND);
    sim_client_send(c, "PUB $JS.API.STREAM.NAMES _A.1 0\r\n\r\nPUB $JS.API.STREAM.INFO.T _A.2 0\r\n\r\n");
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_EQUAL(count_of(sim_client_text(c), "\"err_code\":10008"), 2);
    rig_close(&rig);
}

static void a_cut_off_replica_refuses_gets(void)
{
    open_stream("", 1);
    rig_isolate(&rig, 2, true);
    CU_ASSERT_PTR_NOT_NULL(strstr(get(2, "{\"seq\":1}"), "NATS/1.0 503 No Quorum\r\n"));
    CU_ASSERT_PTR_NULL(strstr(rig.reply, "message-1-"));
    rig_isolate(&rig, 2, false);
    CU_ASSERT(rig_await(&rig, 2, GET, "{\"seq\":1}", "message-1-"));
    rig_close(&rig);
}

/* It still believes that it leads while the others elect another and acknowledge a write. */
static void a_cut_off_leader_gives_no_old_message(void)
{
    open_stream("", 1);
    struct sim_client *c = rig_client(&rig, 0, false);
    rig_isolate(&rig, 0, true);
    sim_client_send(c, "PUB $JS.API.STREAM.MSG.GET.S _A.1 22\r\n{\"last_by_subj\":\"s.0\"}\r\n");
    rig_run(&rig, 30 * RIG_SECOND);
    CU_ASSERT_PTR_NULL(strstr(sim_client_text(c), "\"message\":"));
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(c), "\"err_code\":10008"));
    rig_close(&rig);
}

static void a_reload_lets_a_cut_off_replica_answer(void)
{
    open_stream("stale_reads: false", 1);
    rig_isolate(&rig, 2, true);
    CU_ASSERT_PTR_NOT_NULL(strstr(get(2, "{\"seq\":1}"), "503 No Quorum"));
    rig.jetstream = "stale_reads: true";
    CU_ASSERT(rig_reload(&rig, 2));
    CU_ASSERT_PTR_NOT_NULL(strstr(get(2, "{\"seq\":1}"), STALE "\r\nmessage-1-"));
    rig_close(&rig);
}

static void create_consumer(void)
{
    CU_ASSERT_FATAL(
        rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                  "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\"}}",
                  "num_pending"));
}

/* Makes the first server lead the consumer, too. */
static void open_with_consumer(const char *jetstream)
{
    open_stream(jetstream, 1);
    create_consumer();
    if (strstr(rig.reply, "\"leader\":\"s1\"") == NULL)
        rig_request(&rig, 0, false, "$JS.API.CONSUMER.LEADER.STEPDOWN.S.C",
                    "{\"placement\":{\"preferred\":\"s1\"}}", RIG_SECOND);
    CU_ASSERT_FATAL(rig_await(&rig, 0, CONSUMER_INFO, "", "\"leader\":\"s1\""));
    CU_ASSERT_PTR_NULL(strstr(rig.reply, STALE));
    CU_ASSERT(rig_await(&rig, 0, STREAM_INFO, "", "\"leader\":\"s1\""));
    CU_ASSERT_PTR_NULL(strstr(rig.reply, STALE));
}

/* Returns what the first server replies to both info requests just after it is cut off. */
static const char *infos_of_a_cut_off_leader(void)
{
    struct sim_client *c = rig_client(&rig, 0, false);
    rig_isolate(&rig, 0, true);
    sim_client_send(c, "PUB " STREAM_INFO " _A.1 0\r\n\r\nPUB " CONSUMER_INFO " _A.2 0\r\n\r\n");
    rig_run(&rig, 3 * RIG_SECOND);
    return sim_client_text(c);
}

static void a_cut_off_leader_marks_its_infos(void)
{
    open_with_consumer("");
    const char *text = infos_of_a_cut_off_leader();
    CU_ASSERT_EQUAL(count_of(text, STALE), 2);
    CU_ASSERT(strstr(text, "\"messages\":1,") != NULL && strstr(text, "\"num_pending\":1,") != NULL);
    rig_run(&rig, 30 * RIG_SECOND); /* it has stepped down */
    CU_ASSERT(rig_await(&rig, 0, STREAM_INFO, "", "\"messages\":1,"));
    CU_ASSERT_PTR_NOT_NULL(strstr(rig.reply, STALE));
    rig_close(&rig);
}

static void a_cut_off_leader_can_refuse_infos(void)
{
    open_with_consumer("stale_reads: false");
    const char *text = infos_of_a_cut_off_leader();
    CU_ASSERT_EQUAL(count_of(text, "\"err_code\":10008"), 2);
    CU_ASSERT_PTR_NULL(strstr(text, "\"leader\":\"s1\""));
    rig_close(&rig);
}

/* The requests wait for a quorum while their stream goes, and while their server stops. */
static void infos_that_wait_end_with_their_stream(void)
{
    open_with_consumer("");
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_client_send(c, "PUB $JS.API.STREAM.DELETE.S _A.3 0\r\n\r\n");
    for (int i = 0; i < 200; i++) {
        sim_client_send(c, "PUB " STREAM_INFO " _A.1 0\r\n\r\nPUB " CONSUMER_INFO " _A.2 0\r\n\r\n");
        rig_run(&rig, RIG_MS / 5);
    }
    sim_client_expect(c, "\"success\":true");
    rig_close(&rig);
    open_with_consumer("");
    c = rig_client(&rig, 0, false);
    rig_isolate(&rig, 0, true);
    sim_client_send(c, "PUB " STREAM_INFO " _A.1 0\r\n\r\nPUB " CONSUMER_INFO " _A.2 0\r\n\r\n");
    rig_run(&rig, 50 * RIG_MS);
    CU_ASSERT_PTR_NULL(strstr(sim_client_text(c), "MSG "));
    rig_close(&rig);
}

/* The follower has the meta group's news but not the stream's: those come from two servers, and one is cut
 * off. Consumers with one replica land on random servers. */
static void a_new_consumer_on_a_lagging_replica_delivers_nothing_old(void)
{
    char body[256], subject[64];
    open_stream("", 1);
    if (strstr(rig_monitor(&rig, 1, "JSZ"), "\"meta_cluster\":{\"name\":\"c\",\"leader\":\"s2\"") == NULL)
        rig_request(&rig, 0, true, "$JS.API.META.LEADER.STEPDOWN", "{\"placement\":{\"preferred\":\"s2\"}}",
                    RIG_SECOND);
    CU_ASSERT(rig_await_monitor(&rig, 1, "JSZ", "\"meta_cluster\":{\"name\":\"c\",\"leader\":\"s2\""));
    struct sim_client *c = rig_client(&rig, 1, false);
    for (unsigned i = 0; i < 12; i++)
        sim_client_send(c, "SUB d.%u 1%u\r\n", i, i);
    sim_cut(sim_server_host(rig.servers[0]), sim_server_host(rig.servers[2]), true);
    CU_ASSERT(rig_publish(&rig, 1, 2, 2, 1, 20));
    for (unsigned i = 0; i < 12; i++) {
        snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.S.c%u", i);
        int len = snprintf(body, sizeof body,
                           "{\"stream_name\":\"S\",\"config\":{\"name\":\"c%u\",\"deliver_subject\":\"d.%u\","
                           "\"deliver_policy\":\"last\",\"ack_policy\":\"none\",\"num_replicas\":1}}",
                           i, i);
        sim_client_send(c, "PUB %s _A.1 %d\r\n%s\r\n", subject, len, body);
    }
    rig_run(&rig, 500 * RIG_MS);
    CU_ASSERT_PTR_NULL(strstr(sim_client_text(c), "message-1-"));
    CU_ASSERT(count_of(sim_client_text(c), "message-2-") < 12); /* some are on the third server */
    sim_cut(sim_server_host(rig.servers[0]), sim_server_host(rig.servers[2]), false);
    rig_run(&rig, 3 * RIG_SECOND);
    CU_ASSERT_EQUAL(count_of(sim_client_text(c), "message-2-"), 12);
    CU_ASSERT_PTR_NULL(strstr(sim_client_text(c), ".0 20\r\nmessage-1-")); /* with nothing pending */
    rig_close(&rig);
}

/* Without a leader the error is delayed by half a second, in case another server has a better reply. */
static void a_delayed_error_ignores_the_wall_clock(void)
{
    open_stream("", 1);
    rig_stop(&rig, 1);
    rig_stop(&rig, 2);
    rig_run(&rig, 20 * RIG_SECOND);
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_client_send(c, "PUB $JS.API.STREAM.INFO.T _A.1 0\r\n\r\n");
    rig_run(&rig, 100 * RIG_MS);
    CU_ASSERT_PTR_NULL(strstr(sim_client_text(c), "MSG "));
    sim_env_skew(sim_server_env(rig.servers[0]), -3600 * RIG_SECOND);
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(c), "\"err_code\":10008"));
    rig_close(&rig);
}

static void a_restarted_server_never_denies_a_stream(void)
{
    open_stream("", 1);
    create_consumer();
    for (unsigned server = 0; server < 3; server++) {
        rig_kill(&rig, server);
        rig_start(&rig, server);
        struct sim_client *c = rig_client(&rig, server, false);
        for (int i = 0; i < 200; i++) {
            sim_client_send(
                c, "PUB $JS.API.STREAM.INFO.S _A.1 0\r\n\r\nPUB $JS.API.CONSUMER.INFO.S.C _A.1 0\r\n\r\n");
            rig_run(&rig, (1 + i / 10) * RIG_MS);
        }
        CU_ASSERT_PTR_NULL(strstr(sim_client_sync(c), "not found"));
        CU_ASSERT(rig_await_copy(&rig, server, 1));
    }
    rig_close(&rig);
}

static const char *publish_expecting(struct sim_client *c, unsigned last)
{
    sim_client_send(c, "HPUB s.0 _A.1 44 45\r\nNATS/1.0\r\nNats-Expected-Last-Sequence: %u\r\n\r\nx\r\n",
                    last);
    rig_run(&rig, 300 * RIG_MS);
    return sim_client_sync(c);
}

/* The old leader cannot know whether the others have stored message 2 by now. */
static void a_cut_off_leader_refuses_no_correct_publish(void)
{
    open_stream("", 1);
    struct sim_client *c = rig_client(&rig, 0, false);
    CU_ASSERT_PTR_NOT_NULL(strstr(publish_expecting(c, 2), "wrong last sequence: 1"));
    rig_isolate(&rig, 0, true);
    CU_ASSERT_PTR_NULL(strstr(publish_expecting(c, 2), "wrong last sequence"));
    rig_stop(&rig, 0); /* with the refusal waiting */
    CU_ASSERT(rig_publish(&rig, 1, 2, 2, 1, 20));
    CU_ASSERT_PTR_NOT_NULL(
        strstr(publish_expecting(rig_client(&rig, 1, false), 1), "wrong last sequence: 2"));
    rig_close(&rig);
}

static void a_stalled_disk_leaves_the_gets_to_the_others(void)
{
    for (enum sim_stall how = SIM_STALL_JOBS; how <= SIM_STALL_ALL; how++) {
        open_stream("", 1);
        sim_server_stall(rig.servers[2], how);
        CU_ASSERT(rig_publish(&rig, 0, 2, 2, 1, 20));
        rig_run(&rig, 2 * RIG_SECOND);
        for (unsigned i = 0; i < 60; i++)
            CU_ASSERT(rig_expect(&rig, i % 3, GET, "{\"last_by_subj\":\"s.0\"}", "message-2-"));
        rig_close(&rig);
    }
}

static void a_cut_off_leader_does_not_call_the_stream_full(void)
{
    static const char *const limits[] = {"\"max_msgs\":2", "\"max_bytes\":120",
                                         "\"max_msgs_per_subject\":2,\"discard_new_per_subject\":true"};
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        char config[128];
        snprintf(config, sizeof config, "\"num_replicas\":3,\"discard\":\"new\",%s", limits[i]);
        rig_open(&rig, 1, 3, "");
        CU_ASSERT_FATAL(rig_create(&rig, 0, config) && rig_lead(&rig, 2) &&
                        rig_publish(&rig, 0, 1, 2, 1, 20));
        CU_ASSERT(rig_expect(&rig, 2, "s.0", "one too many", "exceeded"));
        rig_isolate(&rig, 2, true);
        CU_ASSERT_PTR_NULL(
            strstr(rig_request(&rig, 2, false, "s.0", "one too many", RIG_SECOND), "exceeded"));
        rig_close(&rig);
    }
}

/* The second server has voted for the third, and has lost that vote with its disk. */
static void a_new_disk_confirms_no_replaced_leader(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3,\"allow_direct\":true") && rig_lead(&rig, 0) &&
                    rig_lead_meta(&rig, 0) && rig_publish(&rig, 0, 1, 1, 1, 20));
    sim_env_freeze(sim_server_env(rig.servers[0]), true);
    rig_isolate(&rig, 0, true);
    CU_ASSERT_FATAL(rig_await(&rig, 2, "s.0", "new", "\"seq\""));
    rig_kill(&rig, 1);
    sim_server_wipe(rig.servers[1]);
    rig_isolate(&rig, 0, false);
    rig_isolate(&rig, 2, true);
    sim_env_freeze(sim_server_env(rig.servers[0]), false);
    rig_start(&rig, 1);
    for (unsigned i = 0; i < 40; i++) {
        const char *reply = rig_request(&rig, i % 2, false, GET, "{\"last_by_subj\":\"s.0\"}", 300 * RIG_MS);
        CU_ASSERT(strstr(reply, "message-1-") == NULL || strstr(reply, "Midge-Stale") != NULL);
    }
    rig_close(&rig);
}

/* The consumer's server misses a message, and is then online with a peer whose disk lets no election end. */
static void a_consumer_waits_for_a_leader_that_can_be_elected(void)
{
    static const char next[] = "$JS.API.CONSUMER.MSG.NEXT.S.C", now[] = "{\"batch\":1,\"no_wait\":true}";
    open_stream("stale_reads: true", 1);
    CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                               "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"num_replicas\":1,"
                               "\"ack_policy\":\"explicit\",\"deliver_policy\":\"new\"}}",
                               "\"leader\":\"s"));
    unsigned host = (unsigned)(strstr(rig.reply, "\"leader\":\"s")[11] - '1');
    unsigned leader = (host + 1) % 3, peer = (host + 2) % 3;
    CU_ASSERT_FATAL(rig_lead(&rig, leader));
    rig_stall(&rig, leader, host, true);
    CU_ASSERT(rig_publish(&rig, leader, 2, 2, 1, 20));
    sim_server_stall(rig.servers[peer], SIM_STALL_JOBS);
    rig_kill(&rig, leader);
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT_STRING_EQUAL(rig_request(&rig, host, false, next, now, 5 * RIG_SECOND), "");
    rig_kill(&rig, peer);
    CU_ASSERT(rig_await(&rig, host, next, now, "404 No Messages"));
    rig_close(&rig);
}

static void a_cut_off_meta_leader_does_not_say_not_found(void)
{
    static const char *const requests[] = {"$JS.API.STREAM.DELETE.T", "$JS.API.STREAM.INFO.T",
                                           "$JS.API.STREAM.PURGE.T", "$JS.API.CONSUMER.DELETE.S.C"};
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        open_stream("", 1);
        CU_ASSERT_FATAL(rig_lead_meta(&rig, 2) && rig_expect(&rig, 2, requests[i], "", "not found"));
        rig_isolate(&rig, 2, true);
        CU_ASSERT(rig_expect(&rig, 2, requests[i], "", "\"err_code\":10008"));
        rig_close(&rig);
    }
}

static void a_mirror_beside_its_origin_answers_only_in_its_silence(void)
{
    const char *last = "{\"last_by_subj\":\"s.0\"}";
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        unsigned order[RIG_SERVERS_MAX];
        rig_open(&rig, 1, servers, "");
        CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S",
                                  "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"allow_direct\":true}",
                                  "created") &&
                        rig_await(&rig, 0, "s.0", "x", "\"seq\":1"));
        CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.M",
                                  servers == 1
                                      ? "{\"name\":\"M\",\"mirror\":{\"name\":\"S\"}}"
                                      : "{\"name\":\"M\",\"mirror\":{\"name\":\"S\"},\"num_replicas\":3}",
                                  "\"mirror_direct\":true"));
        rig_run(&rig, 10 * RIG_SECOND);
        for (unsigned i = 0; i < 30; i++)
            CU_ASSERT(rig_expect(&rig, i % servers, GET, last, "Nats-Stream: S\r\n"));
        if (servers > 1 && rig_replicas(&rig, 0, order) == 1) {
            rig_kill(&rig, order[0]);
            CU_ASSERT(rig_await(&rig, order[1], GET, last, "Nats-Stream: M\r\n") && strstr(rig.reply, STALE));
        }
        rig_close(&rig);
    }
}

static void a_leader_whose_api_waits_for_the_disk_hands_over(void)
{
    open_stream("", 1);
    sim_server_stall(rig.servers[0], SIM_STALL_API);
    rig_run(&rig, 20 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, 1, STREAM_INFO, "", "\"leader\":\"s") &&
              !strstr(rig.reply, "\"leader\":\"s1"));
    CU_ASSERT(rig_publish(&rig, 1, 2, 3, 1, 20));
    sim_server_stall(rig.servers[0], SIM_STALL_NONE);
    CU_ASSERT(rig_await_copy(&rig, 0, 3) && rig_lead(&rig, 0));
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_leader_whose_api_waits_for_the_disk_hands_over),
    UNIT_TEST(a_cut_off_meta_leader_does_not_say_not_found),
    UNIT_TEST(a_mirror_beside_its_origin_answers_only_in_its_silence),
    UNIT_TEST(a_consumer_waits_for_a_leader_that_can_be_elected),
    UNIT_TEST(a_new_disk_confirms_no_replaced_leader),
    UNIT_TEST(a_stalled_disk_leaves_the_gets_to_the_others),
    UNIT_TEST(a_cut_off_leader_does_not_call_the_stream_full),
    UNIT_TEST(a_batch_comes_whole_from_a_quiet_stream),
    UNIT_TEST(the_replica_on_the_clients_server_serves_its_gets),
    UNIT_TEST(a_cut_off_replica_marks_its_replies),
    UNIT_TEST(a_cut_off_replica_refuses_gets),
    UNIT_TEST(a_cut_off_meta_leader_lists_nothing),
    UNIT_TEST(a_cut_off_leader_gives_no_old_message),
    UNIT_TEST(a_cut_off_leader_refuses_no_correct_publish),
    UNIT_TEST(a_reload_lets_a_cut_off_replica_answer),
    UNIT_TEST(a_cut_off_leader_marks_its_infos),
    UNIT_TEST(a_cut_off_leader_can_refuse_infos),
    UNIT_TEST(infos_that_wait_end_with_their_stream),
    UNIT_TEST(a_new_consumer_on_a_lagging_replica_delivers_nothing_old),
    UNIT_TEST(a_delayed_error_ignores_the_wall_clock),
    UNIT_TEST(a_restarted_server_never_denies_a_stream),
};
UNIT_MAIN("reads on replicas", tests)
