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
    static const char *const consumers[] = {
        "\"ack_policy\":\"explicit\"", "\"ack_policy\":\"none\""};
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
    begin_with_denied_message("\"ack_policy\":\"none\",\"opt_start_seq\":3,\"deliver_policy\":\"by_start_sequence\"");
    sim_client_send(worker, PULL, "_INBOX.w.1");
    sim_server_run(server, RIG_SECOND);
    sim_client_send(owner, PULL "PUB s.3.audit 1\r\nx\r\n", "own");
    sim_server_run(server, RIG_SECOND);
    CU_ASSERT_EQUAL(sim_client_count(owner, "MSG s.3.audit"), 1);
    sim_server_free(server);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_denied_message_does_not_block_the_others),
    UNIT_TEST(a_denied_message_keeps_its_deliveries_for_another_worker),
    UNIT_TEST(a_denied_message_goes_to_a_waiting_worker_at_once),
};
UNIT_MAIN("deliveries that no client got", tests)
