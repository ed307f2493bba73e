/* A client whose server stops gets the acks of all stored messages, and its pull outlasts the reconnect. */
#include "sim/rig_consumers.h"
#include "sim/sim_conn.h"
#include "unit.h"

#include <stdlib.h>

#define NEED CU_ASSERT_TRUE_FATAL
#define NEXT "$JS.API.CONSUMER.MSG.NEXT.S.C"

static struct cluster_rig rig;
static struct sim_conn conn;

static int64_t api_number(unsigned server, const char *endpoint, const char *path)
{
    struct sim_conn c = {0};
    sim_conn_open(&c, rig.servers[server], false);
    struct json *reply = sim_conn_api(&c, endpoint, "");
    CU_ASSERT_EQUAL(sim_error_of(reply), 0);
    int64_t n = json_int_at(reply, path);
    json_free(reply);
    sim_conn_close(&c);
    return n;
}

/* Keeps `window` publishes in flight until the server closes the connection. Returns the number of acks. */
static int64_t publish_until_closed(unsigned window, void (*stop)(struct server *))
{
    unsigned inbox = sim_conn_subscribe(&conn, "acks.*"), sent = 0, acked = 0;
    for (struct sim_msg *ack;; acked++) {
        for (; sent - acked < window; sent++)
            sim_conn_publish(&conn, "s.a", text_of("acks.%u", sent), "", SLICE_LIT("reading"));
        if (acked == 100)
            stop(sim_server_core(conn.server));
        if ((ack = sim_conn_take(&conn, inbox, 5 * RIG_SECOND)) == NULL)
            break;
        CU_ASSERT_PTR_NULL(strstr(ack->data, "error"));
        free(ack);
    }
    CU_ASSERT_FALSE(sim_conn_poll(&conn));
    return acked;
}

static void check_stop(unsigned servers, unsigned leader, unsigned window, void (*stop)(struct server *))
{
    rig_open(&rig, 1, servers, "");
    rig.more = "lame_duck_grace_period: \"100ms\"";
    rig_stop(&rig, 0);
    rig_start(&rig, 0);
    NEED(rig_create(&rig, 0, text_of("\"num_replicas\":%u", servers)) &&
         (servers == 1 || rig_lead(&rig, leader)));
    sim_conn_open(&conn, rig.servers[0], false);
    int64_t acked = publish_until_closed(window, stop);
    sim_conn_close(&conn);
    rig_stop(&rig, 0);
    rig_start(&rig, 0);
    NEED(rig_await(&rig, 0, "$JS.API.STREAM.INFO.S", "", servers == 1 ? "last_seq" : "\"leader\""));
    CU_ASSERT(acked > 100);
    CU_ASSERT_EQUAL(api_number(0, "STREAM.INFO.S", "state.last_seq"), acked);
    rig_close(&rig);
}

static void a_stop_acknowledges_what_it_has_stored(void)
{
    static const unsigned windows[] = {1, 30};
    for (unsigned i = 0; i < 4; i++) {
        void (*stop)(struct server *) = i < 2 ? server_end : server_lame_duck;
        check_stop(1, 0, windows[i % 2], stop);
        check_stop(3, 0, windows[i % 2], stop);
        check_stop(3, 1, windows[i % 2], stop);
    }
}

/* The client reads a value, writes one at once, and pauses. Returns false if a request got no reply. */
static bool is_closed_in_a_pause(void (*stop)(struct server *))
{
    for (unsigned round = 0; round < 1000 && sim_conn_poll(&conn); round++) {
        if (round == 3)
            stop(sim_server_core(conn.server));
        for (int i = 0; i < 2; i++) {
            unsigned inbox =
                sim_conn_request(&conn, i == 0 ? "$JS.API.STREAM.INFO.S" : "s.a", "", SLICE_EMPTY);
            struct sim_msg *reply = sim_conn_take(&conn, inbox, RIG_SECOND);
            if (reply == NULL)
                return false;
            free(reply);
        }
        rig_run(&rig, RIG_SECOND / 20);
    }
    return !sim_conn_poll(&conn);
}

static void a_stop_waits_for_a_pause_between_requests(void)
{
    for (unsigned i = 0; i < 2; i++) {
        rig_open(&rig, 1, 1, "");
        rig.more = "lame_duck_grace_period: \"100ms\"";
        rig_stop(&rig, 0);
        rig_start(&rig, 0);
        NEED(rig_create(&rig, 0, "\"num_replicas\":1"));
        sim_conn_open(&conn, rig.servers[0], false);
        CU_ASSERT_TRUE(is_closed_in_a_pause(i == 0 ? server_end : server_lame_duck));
        sim_conn_close(&conn);
        rig_close(&rig);
    }
}

/* The worker has a pull waiting and is gone, and a job has arrived meanwhile. */
static void leave_a_pull(unsigned servers)
{
    rig_open(&rig, 1, servers, "");
    NEED(rig_create(&rig, 0, text_of("\"num_replicas\":%u", servers)) && rig_add_durable(&rig, "C", servers));
    sim_conn_open(&conn, rig.servers[0], false);
    (void)sim_conn_subscribe(&conn, "jobs");
    sim_conn_publish(&conn, NEXT, "jobs", "", SLICE_LIT("{\"batch\":5,\"expires\":120000000000}"));
    rig_run(&rig, RIG_SECOND);
    sim_conn_close(&conn);
    rig_run(&rig, RIG_SECOND);
    NEED(rig_publish(&rig, 0, 1, 1, 1, 16));
    CU_ASSERT_EQUAL(api_number(0, "CONSUMER.INFO.S.C", "num_waiting"), 0);
}

static bool worker_returns_to_a_job(unsigned server)
{
    sim_conn_open(&conn, rig.servers[server], false);
    struct sim_msg *job = sim_conn_take(&conn, sim_conn_subscribe(&conn, "jobs"), 10 * RIG_SECOND);
    bool got = job != NULL && job->status == 0;
    free(job);
    sim_conn_close(&conn);
    rig_close(&rig);
    return got;
}

static void a_pull_outlasts_a_reconnect(void)
{
    leave_a_pull(1);
    rig_run(&rig, 2 * RIG_SECOND);
    CU_ASSERT_TRUE(worker_returns_to_a_job(0));
    leave_a_pull(3);
    NEED(rig_expect(&rig, 0, "$JS.API.CONSUMER.LEADER.STEPDOWN.S.C", "", "success"));
    rig_run(&rig, 2 * RIG_SECOND);
    CU_ASSERT_TRUE(worker_returns_to_a_job(2));
}

static void an_abandoned_pull_holds_no_job_and_ends(void)
{
    leave_a_pull(1);
    CU_ASSERT_TRUE(rig_consume(&rig, "C", 1));
    NEED(rig_publish(&rig, 0, 2, 2, 1, 16));
    rig_run(&rig, 40 * RIG_SECOND);
    CU_ASSERT_FALSE(worker_returns_to_a_job(0));
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_stop_acknowledges_what_it_has_stored), UNIT_TEST(a_stop_waits_for_a_pause_between_requests),
    UNIT_TEST(a_pull_outlasts_a_reconnect), UNIT_TEST(an_abandoned_pull_holds_no_job_and_ends)};
UNIT_MAIN("departures", tests)
