/* A delivery that has certainly reached no client does not count toward max_deliver. */
#include "sim/cluster_rig.h"
#include "sim/json_edit.h"
#include "unit.h"

#define CONSUMER "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",%s}}"
#define ONCE     "\"ack_policy\":\"explicit\",\"max_deliver\":1,\"ack_wait\":%d000000000"
#define PULL     "PUB $JS.API.CONSUMER.MSG.NEXT.S.C %s 2\r\n10\r\n"

/* ---- a worker's deny list ---- */

static struct sim_server *server;
static struct sim_client *owner, *worker;

/* The stream gets a message that the worker may not receive, and then one that it may. */
static void begin_with_denied_message(const char *consumer)
{
    server = sim_server_with_disk(
        1, 1,
        "listen: \"10.0.0.1:4222\"\nno_auth_user: a\njetstream { store_dir: \"/data\" }\n"
        "authorization { users: [{user: a, password: a},\n"
        "{user: w, password: w, permissions { subscribe { deny: \"*.*.audit\" } }}] }\n");
    owner = sim_client_new(server, true);
    worker = sim_client_new(server, false);
    sim_client_send(owner, "SUB _A.* 1\r\nSUB own 2\r\n");
    sim_client_send(worker, "CONNECT {\"verbose\":false,\"user\":\"w\",\"pass\":\"w\"}\r\n"
                            "SUB _INBOX.w.* 1\r\n");
    const char *const steps[][3] = {
        {"$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}", "created"},
        {"$JS.API.CONSUMER.CREATE.S.C", text_of(CONSUMER, consumer), "num_pending"},
        {"s.1.audit", "x", "\"seq\""},
        {"s.2.job", "x", "\"seq\""}};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++)
        CU_ASSERT(sim_client_ask(owner, steps[i][0], steps[i][1], steps[i][2], 5, RIG_SECOND) >= 0);
}

static void a_denied_message_does_not_block_the_others(void)
{
    static const char *const consumers[] = {"\"ack_policy\":\"explicit\"", "\"ack_policy\":\"none\""};
    for (size_t i = 0; i < sizeof consumers / sizeof consumers[0]; i++) {
        begin_with_denied_message(consumers[i]);
        sim_client_send(worker, PULL, "_INBOX.w.1");
        sim_server_run(server, RIG_SECOND);
        const char *got = sim_client_text(worker);
        CU_ASSERT(strstr(got, "MSG s.2.job") != NULL && strstr(got, "MSG s.1.audit") == NULL);
        /* Readers without acks take a gap in the consumer sequence for a loss. */
        CU_ASSERT(i == 0 || strstr(got, "$JS.ACK.S.C.1.2.1.") != NULL);
        sim_server_free(server);
    }
}

static void a_denied_message_keeps_its_deliveries_for_another_worker(void)
{
    begin_with_denied_message(text_of(ONCE, 1));
    sim_client_send(worker, PULL, "_INBOX.w.1");
    sim_server_run(server, 10 * RIG_SECOND);
    CU_ASSERT_EQUAL(sim_client_count(worker, "MSG s."), 1);
    sim_client_send(owner, PULL, "own");
    sim_server_run(server, 10 * RIG_SECOND);
    CU_ASSERT_EQUAL(sim_client_count(owner, "MSG s.1.audit 2 $JS.ACK.S.C.1.1."), 1);
    CU_ASSERT_EQUAL(sim_client_count(worker, "MSG s."), 0);
    sim_server_free(server);
}

static void a_denied_message_goes_to_a_waiting_worker_at_once(void)
{
    begin_with_denied_message(
        "\"ack_policy\":\"none\",\"opt_start_seq\":3,\"deliver_policy\":\"by_start_sequence\"");
    sim_client_send(worker, PULL, "_INBOX.w.1");
    sim_server_run(server, RIG_SECOND);
    sim_client_send(owner, PULL "PUB s.3.audit 1\r\nx\r\n", "own");
    sim_server_run(server, RIG_SECOND);
    CU_ASSERT_EQUAL(sim_client_count(owner, "MSG s.3.audit"), 1);
    sim_server_free(server);
}

/* ---- a leader that loses the lead ---- */

static struct cluster_rig rig;
static struct cluster_rig *const r = &rig;

/* Server 0 leads a consumer that has one message to deliver, and may deliver it once. */
static void begin_cluster(uint64_t seed, int ack_wait_s)
{
    rig_open(r, seed, 3, "");
    CU_ASSERT_FATAL(rig_create(r, 0, "\"num_replicas\":3") && rig_publish(r, 0, 1, 1, 1, 20));
    CU_ASSERT(rig_expect(r, 0, "$JS.API.CONSUMER.CREATE.S.C", text_of(CONSUMER, text_of(ONCE, ack_wait_s)),
                         "num_pending"));
    CU_ASSERT(rig_lead(r, 0) && rig_lead_consumer(r, 0, "C"));
    rig_run(r, RIG_SECOND);
    worker = rig_client(r, 0, false);
    sim_client_send(worker, "SUB own 2\r\n");
}

static void stall_replies(bool on)
{
    rig_stall(r, 1, 0, on);
    rig_stall(r, 2, 0, on);
}

static void expect_one_delivery(void)
{
    unsigned got = 0;
    for (unsigned pulls = 0; pulls < 12; pulls++) {
        rig_run(r, 10 * RIG_SECOND);
        const char *text = sim_client_text(worker);
        for (const char *at = text; (at = strstr(at, "$JS.ACK.S.C.")) != NULL; at++, got++)
            CU_ASSERT(slice_starts(slice_str(at), SLICE_LIT("$JS.ACK.S.C.1.1.")));
        sim_client_consume(worker, strlen(text));
        sim_client_send(worker, "PONG\r\n" PULL, "own");
    }
    CU_ASSERT_EQUAL(got, 1);
    rig_close(r);
}

/* The followers get the entry, and commit it under a new leader. */
static void a_former_leader_reports_what_it_has_not_sent(void)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        begin_cluster(seed, 60);
        stall_replies(true);
        sim_client_send(worker, PULL, "own");
        rig_run(r, 25 * RIG_SECOND);
        CU_ASSERT_EQUAL(sim_client_count(worker, "$JS.ACK."), 0);
        stall_replies(false);
        expect_one_delivery();
    }
}

/* Only the old leader has the entry. It commits that after its next election, long after the ack wait. */
static void a_leader_that_regains_its_quorum_delivers_what_it_has_not_sent(void)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        begin_cluster(seed, 2);
        rig_kill(r, 1);
        rig_kill(r, 2);
        sim_client_send(worker, PULL, "own");
        rig_run(r, 40 * RIG_SECOND);
        CU_ASSERT_EQUAL(sim_client_count(worker, "$JS.ACK."), 0);
        rig_start(r, 1);
        expect_one_delivery();
    }
}

/* The old leader's entry is discarded, and the next leader's delivery has the same sequences. */
static void a_report_does_not_take_back_the_delivery_of_another_leader(void)
{
    begin_cluster(1, 60);
    rig_isolate(r, 0, true);
    sim_client_send(worker, PULL, "own");
    worker = rig_client(r, 1, false);
    rig_run(r, 25 * RIG_SECOND);
    sim_client_send(worker, "SUB other 2\r\nSUB own 3\r\n" PULL, "other");
    rig_run(r, RIG_SECOND);
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(worker), "$JS.ACK.S.C.1.1."));
    rig_isolate(r, 0, false);
    expect_one_delivery();
}

static void crash_the_leader(void)
{
    rig_kill(r, 0);
    stall_replies(false);
    worker = rig_client(r, 1, false);
    sim_client_send(worker, "SUB own 2\r\n");
}

static void a_new_leader_repeats_a_last_delivery_that_may_not_have_been_sent(void)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        begin_cluster(seed, 2);
        stall_replies(true);
        sim_client_send(worker, PULL, "own");
        rig_run(r, RIG_SECOND / 2);
        CU_ASSERT_EQUAL(sim_client_count(worker, "$JS.ACK."), 0);
        crash_the_leader();
        expect_one_delivery();
    }
}

static void a_new_leader_repeats_no_last_delivery_that_was_sent(void)
{
    begin_cluster(1, 2);
    sim_client_send(worker, PULL, "own");
    rig_run(r, RIG_SECOND / 20);
    CU_ASSERT_EQUAL(sim_client_count(worker, "$JS.ACK."), 1);
    crash_the_leader();
    rig_run(r, 20 * RIG_SECOND);
    sim_client_send(worker, PULL, "own");
    rig_run(r, 10 * RIG_SECOND);
    CU_ASSERT_EQUAL(sim_client_count(worker, "$JS.ACK."), 0);
    CU_ASSERT(rig_expect(r, 1, "$JS.API.CONSUMER.INFO.S.C", "", "\"num_ack_pending\":0"));
    rig_close(r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_denied_message_does_not_block_the_others),
    UNIT_TEST(a_denied_message_keeps_its_deliveries_for_another_worker),
    UNIT_TEST(a_denied_message_goes_to_a_waiting_worker_at_once),
    UNIT_TEST(a_former_leader_reports_what_it_has_not_sent),
    UNIT_TEST(a_leader_that_regains_its_quorum_delivers_what_it_has_not_sent),
    UNIT_TEST(a_report_does_not_take_back_the_delivery_of_another_leader),
    UNIT_TEST(a_new_leader_repeats_a_last_delivery_that_may_not_have_been_sent),
    UNIT_TEST(a_new_leader_repeats_no_last_delivery_that_was_sent),
};
UNIT_MAIN("deliveries that no client got", tests)
