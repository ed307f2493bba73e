/* Copies of API requests that a stalled route delays past an election (clustered_late.c). All times are
 * virtual. */
#include "sim/cluster_rig.h"
#include "unit.h"

#define INFO        "$JS.API.STREAM.INFO.S"
#define UPDATE      "$JS.API.STREAM.UPDATE.S"
#define DELETE      "$JS.API.STREAM.DELETE.S"
#define PURGE       "$JS.API.STREAM.PURGE.S"
#define CREATE_C    "$JS.API.CONSUMER.CREATE.S.c"
#define CONSUMER    "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\"}}"
#define CONFIG(max) "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3,\"max_msgs\":" #max "}"
#define SETTLE      (6 * RIG_SECOND) /* longer than a request is held */

/* The server of the client, the first leader, and the leader that gets the delayed copies. */
enum { ORIGIN, OLD, NEW, SERVERS };

static struct cluster_rig rig;

static void stall(unsigned from, unsigned to, bool on)
{
    sim_cut(sim_server_host(rig.servers[from]), sim_server_host(rig.servers[to]), on);
}

static void request(unsigned server, const char *subject, const char *body, const char *wanted)
{
    CU_ASSERT_PTR_NOT_NULL_FATAL(strstr(rig_request(&rig, server, false, subject, body, RIG_SECOND), wanted));
}

static void lead_meta(unsigned server)
{
    char body[64], wanted[32];
    snprintf(body, sizeof body, "{\"placement\":{\"preferred\":\"s%u\"}}", server + 1);
    snprintf(wanted, sizeof wanted, "\"leader\":\"s%u\"", server + 1);
    rig_request(&rig, server, true, "$JS.API.META.LEADER.STEPDOWN", body, RIG_SECOND);
    rig_run(&rig, 300 * RIG_MS);
    const char *meta = strstr(rig_monitor(&rig, server, "JSZ"), "\"meta_cluster\"");
    CU_ASSERT_PTR_NOT_NULL_FATAL(meta);
    CU_ASSERT_PTR_EQUAL_FATAL(strstr(meta, wanted), strstr(meta, "\"leader\":"));
}

/* With `stream`, OLD leads S, which has the messages 1 to 3. */
static void open_cluster(bool stream)
{
    rig_open_with(&rig, 1, SERVERS, "",
                  "ping_max: 5,"); /* A stalled route outlives the four-second timeout. */
    lead_meta(OLD);
    if (!stream)
        return;
    CU_ASSERT_FATAL(rig_create(&rig, OLD, "\"num_replicas\":3"));
    CU_ASSERT_FATAL(rig_lead(&rig, OLD));
    CU_ASSERT_FATAL(rig_publish(&rig, OLD, 1, 3, 1, 20));
}

static void deliver_the_copies(void)
{
    stall(ORIGIN, NEW, false);
    rig_run(&rig, SETTLE);
}

/* The origin is alive in the first round. In the second it has stopped, and cannot be asked. */
static void an_update_does_not_return(void)
{
    for (int stopped = 0; stopped < 2; stopped++) {
        open_cluster(true);
        stall(ORIGIN, NEW, true);
        request(ORIGIN, UPDATE, CONFIG(3), "\"max_msgs\":3");
        request(OLD, UPDATE, CONFIG(-1), "\"max_msgs\":-1");
        CU_ASSERT_FATAL(rig_publish(&rig, OLD, 4, 6, 1, 20));
        lead_meta(NEW);
        if (stopped)
            rig_stop(&rig, ORIGIN);
        deliver_the_copies();
        request(OLD, INFO, "", "\"max_msgs\":-1");
        request(OLD, INFO, "", "\"messages\":6");
        rig_close(&rig);
    }
}

/* The first leader refused the request, so no log has a trace of it. */
static void a_refused_delete_spares_a_later_stream(void)
{
    open_cluster(false);
    stall(ORIGIN, NEW, true);
    request(ORIGIN, DELETE, "", "stream not found");
    CU_ASSERT_FATAL(rig_create(&rig, OLD, "\"num_replicas\":3"));
    lead_meta(NEW);
    deliver_the_copies();
    request(OLD, INFO, "", "\"messages\":0");
    rig_close(&rig);
}

/* The delayed request repeats the creation. OLD leads the consumer, because a reply of NEW would not reach
 * the origin. */
static void a_deleted_consumer_does_not_return(void)
{
    open_cluster(true);
    request(OLD, CREATE_C, CONSUMER, "\"created\"");
    rig_request(&rig, OLD, false, "$JS.API.CONSUMER.LEADER.STEPDOWN.S.c",
                "{\"placement\":{\"preferred\":\"s2\"}}", RIG_SECOND);
    CU_ASSERT_FATAL(rig_await(&rig, OLD, "$JS.API.CONSUMER.INFO.S.c", "", "\"leader\":\"s2\""));
    stall(ORIGIN, NEW, true);
    request(ORIGIN, CREATE_C, CONSUMER, "\"created\"");
    request(OLD, "$JS.API.CONSUMER.DELETE.S.c", "", "\"success\":true");
    lead_meta(NEW);
    deliver_the_copies();
    request(OLD, INFO, "", "\"consumer_count\":0");
    rig_close(&rig);
}

static void a_purge_spares_later_messages(void)
{
    open_cluster(true);
    stall(ORIGIN, NEW, true);
    request(ORIGIN, PURGE, "", "\"purged\":3");
    CU_ASSERT_FATAL(rig_publish(&rig, OLD, 4, 5, 1, 20));
    CU_ASSERT_FATAL(rig_lead(&rig, NEW));
    deliver_the_copies();
    request(OLD, INFO, "", "\"messages\":2");
    rig_close(&rig);
}

static void a_purge_without_a_reply_subject_runs_once(void)
{
    open_cluster(true);
    struct sim_client *c = rig_client(&rig, ORIGIN, false);
    stall(ORIGIN, NEW, true);
    sim_client_send(c, "PUB " PURGE " 0\r\n\r\n");
    rig_run(&rig, 100 * RIG_MS);
    request(OLD, INFO, "", "\"messages\":0");
    CU_ASSERT_FATAL(rig_publish(&rig, OLD, 4, 5, 1, 20));
    CU_ASSERT_FATAL(rig_lead(&rig, NEW));
    deliver_the_copies();
    request(OLD, INFO, "", "\"messages\":2");
    rig_close(&rig);
}

/* In the second round the client's server is the first leader, so NEW has the notice only from the second. */
static void an_account_purge_spares_a_later_stream(void)
{
    for (int twice = 0; twice < 2; twice++) {
        open_cluster(true);
        if (twice)
            lead_meta(ORIGIN);
        stall(ORIGIN, NEW, true);
        const char *reply = rig_request(&rig, ORIGIN, true, "$JS.API.ACCOUNT.PURGE.A", "", RIG_SECOND);
        CU_ASSERT_PTR_NOT_NULL_FATAL(strstr(reply, "\"initiated\":true"));
        lead_meta(OLD);
        CU_ASSERT_FATAL(rig_create(&rig, OLD, "\"num_replicas\":3"));
        lead_meta(NEW);
        deliver_the_copies();
        request(OLD, INFO, "", "\"messages\":0");
        rig_close(&rig);
    }
}

/* The purge arrives while OLD hands over to `successor`, and NEW gets its copy late. */
static void purge_during_a_handover(unsigned successor, int64_t after)
{
    rig_open_with(&rig, 1, SERVERS + 1, "", "ping_max: 5,");
    lead_meta(OLD);
    rig_run(&rig, SETTLE);
    struct sim_client *c = rig_client(&rig, ORIGIN, true);
    stall(ORIGIN, NEW, true);
    sim_client_send(rig_client(&rig, OLD, true),
                    "PUB $JS.API.META.LEADER.STEPDOWN _A.1 32\r\n{\"placement\":{\"preferred\":\"s%u\"}}\r\n",
                    successor + 1);
    rig_run(&rig, after);
    sim_client_send(c, "PUB $JS.API.ACCOUNT.PURGE.A _A.2 0\r\n\r\n");
    rig_run(&rig, RIG_SECOND);
    /* A request that only a stalled leader could serve is still due. */
    if (strstr(sim_client_text(c), "\"initiated\":true") != NULL) {
        CU_ASSERT_FATAL(rig_create(&rig, OLD, "\"num_replicas\":3"));
        lead_meta(NEW);
        deliver_the_copies();
        request(OLD, INFO, "", "\"messages\":0");
    } else {
        CU_ASSERT(successor == NEW && after > 100 * RIG_MS);
    }
    rig_close(&rig);
}

static void an_account_purge_during_a_handover_runs_once(void)
{
    for (int64_t after = 0; after < 250 * RIG_MS; after += after < 20 * RIG_MS ? 2 * RIG_MS : 40 * RIG_MS) {
        purge_during_a_handover(NEW, after);
        purge_during_a_handover(SERVERS, after);
    }
}

static void an_operator_may_repeat_a_request_under_each_leader(void)
{
    open_cluster(false);
    for (unsigned i = 0; i < 2 * SERVERS; i++) {
        if (i == SERVERS) {
            rig_stop(&rig, NEW);
            rig_start(&rig, NEW);
            rig_run(&rig, SETTLE);
        }
        CU_ASSERT_FATAL(rig_create(&rig, OLD, "\"num_replicas\":3"));
        lead_meta(i % SERVERS);
        sim_client_send(rig_client(&rig, ORIGIN, true), "PUB $JS.API.ACCOUNT.PURGE.A 0\r\n\r\n");
        rig_run(&rig, RIG_SECOND);
        request(OLD, INFO, "", "stream not found");
    }
    rig_close(&rig);
}

static void a_delayed_request_without_a_reply_is_served(void)
{
    open_cluster(true);
    struct sim_client *c = rig_client(&rig, ORIGIN, false);
    stall(ORIGIN, OLD, true);
    stall(ORIGIN, NEW, true);
    sim_client_send(c, "PUB " UPDATE " _A.1 %zu\r\n%s\r\n", strlen(CONFIG(2)), CONFIG(2));
    lead_meta(NEW);
    stall(ORIGIN, OLD, false);
    stall(ORIGIN, NEW, false);
    sim_client_expect(c, "\"max_msgs\":2");
    rig_close(&rig);
}

/* A source deletes its consumer in this way. The query takes longer than a sweep of the response mappings. */
static void a_request_whose_reply_nobody_reads_is_served(void)
{
    open_cluster(true);
    CU_ASSERT_FATAL(rig_lead(&rig, NEW));
    sim_delay(sim_server_host(rig.servers[NEW]), sim_server_host(rig.servers[ORIGIN]), 400 * RIG_MS);
    sim_client_send(rig_client(&rig, ORIGIN, false), "PUB " PURGE " nobody 0\r\n\r\n");
    rig_run(&rig, RIG_SECOND);
    request(OLD, INFO, "", "\"messages\":0");
    rig_close(&rig);
}

#define WITHOUT_JETSTREAM                                                                            \
    "server_name: s4\nlisten: \"10.0.0.4:4222\"\nno_auth_user: a\nsystem_account: SYS\n"             \
    "accounts { SYS { users: [{user: s, password: s}] }, A { jetstream: enabled, users: [{user: a, " \
    "password: a}] } }\n"                                                                            \
    "cluster { name: c, listen: \"10.0.0.4:6222\", routes: [\"nats://10.0.0.2:6222\"] }\n"

/* After its restart it gets its routes between two of its STATSZ events, so the leader knows only its old id.
 */
static void the_origin_may_be_a_server_without_jetstream(void)
{
    enum { PLAIN = SERVERS };
    open_cluster(true);
    rig.servers[rig.count++] = sim_server_beside(rig.servers[ORIGIN], 1, WITHOUT_JETSTREAM);
    rig_run(&rig, 5 * RIG_SECOND);
    stall(PLAIN, NEW, true);
    request(PLAIN, PURGE, "", "\"purged\":3");
    CU_ASSERT_FATAL(rig_publish(&rig, OLD, 4, 5, 1, 20));
    CU_ASSERT_FATAL(rig_lead(&rig, NEW));
    stall(PLAIN, NEW, false);
    rig_run(&rig, SETTLE);
    request(OLD, INFO, "", "\"messages\":2");

    rig_stop(&rig, PLAIN);
    CU_ASSERT_FATAL(rig_lead(&rig, OLD));
    rig_isolate(&rig, PLAIN, true);
    rig.clients[PLAIN][0] = NULL;
    sim_server_again(rig.servers[PLAIN], WITHOUT_JETSTREAM);
    rig_run(&rig, 16 * RIG_SECOND);
    rig_isolate(&rig, PLAIN, false);
    CU_ASSERT_FATAL(rig_await(&rig, PLAIN, INFO, "", "\"messages\":2"));
    request(PLAIN, PURGE, "", "\"purged\":2");
    rig_close(&rig);
}

/* More requests than are queried at once. Each purge removes one message only if they keep their order. */
static void a_burst_after_an_election_keeps_its_order(void)
{
    enum { PURGES = 2500 };
    open_cluster(true);
    CU_ASSERT_FATAL(rig_publish(&rig, OLD, 4, PURGES, 1, 20));
    CU_ASSERT_FATAL(rig_lead(&rig, NEW));
    struct sim_client *c = rig_client(&rig, ORIGIN, false);
    sim_delay(sim_server_host(rig.servers[NEW]), sim_server_host(rig.servers[ORIGIN]), 100 * RIG_MS);
    for (unsigned n = 1; n <= PURGES; n++)
        sim_client_send(c, "PUB " PURGE " _A.1 12\r\n{\"seq\":%4u}\r\n", n + 1);
    for (unsigned n = 1; n <= PURGES; n++)
        sim_client_expect(c, "\"purged\":1}");
    rig_run(&rig, RIG_SECOND); /* OLD's client gets copies of those replies. */
    request(OLD, INFO, "", "\"messages\":0");
    rig_close(&rig);
}

/* The origin's requests arrive, but the queries do not. */
static void a_silent_origin_loses_only_its_first_requests(void)
{
    open_cluster(true);
    lead_meta(NEW);
    stall(NEW, ORIGIN, true);
    rig_request(&rig, ORIGIN, false, UPDATE, CONFIG(1), 4400 * RIG_MS);
    request(OLD, INFO, "", "\"messages\":3");
    rig_request(&rig, ORIGIN, false, UPDATE, CONFIG(2), 100 * RIG_MS);
    request(OLD, INFO, "", "\"messages\":2");
    rig_close(&rig);
}

static void a_server_stops_with_held_requests(void)
{
    open_cluster(true);
    lead_meta(NEW);
    stall(NEW, ORIGIN, true);
    rig_request(&rig, ORIGIN, false, DELETE, "", 100 * RIG_MS);
    rig_stop(&rig, NEW);
    CU_ASSERT(rig_await(&rig, OLD, INFO, "", "\"messages\":3"));
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_update_does_not_return),
    UNIT_TEST(a_refused_delete_spares_a_later_stream),
    UNIT_TEST(a_deleted_consumer_does_not_return),
    UNIT_TEST(a_purge_spares_later_messages),
    UNIT_TEST(an_account_purge_spares_a_later_stream),
    UNIT_TEST(an_account_purge_during_a_handover_runs_once),
    UNIT_TEST(an_operator_may_repeat_a_request_under_each_leader),
    UNIT_TEST(a_purge_without_a_reply_subject_runs_once),
    UNIT_TEST(a_delayed_request_without_a_reply_is_served),
    UNIT_TEST(a_request_whose_reply_nobody_reads_is_served),
    UNIT_TEST(the_origin_may_be_a_server_without_jetstream),
    UNIT_TEST(a_burst_after_an_election_keeps_its_order),
    UNIT_TEST(a_silent_origin_loses_only_its_first_requests),
    UNIT_TEST(a_server_stops_with_held_requests),
};
UNIT_MAIN("API requests that arrive after an election", tests)
