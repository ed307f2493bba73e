/* Requests get a reply when a change of leader is not planned or cannot finish, and a server that leaves gets
 * nothing new. planned_sim.h covers the handovers that succeed. All times are virtual. */
#include "sim/cluster_rig.h"
#include "sim/sim_disk.h"
#include "sim/sim_server_private.h"
#include "sim/rig_consumers.h"
#include "unit.h"

#define INFO "$JS.API.STREAM.INFO.S"
#define NEXT "$JS.API.CONSUMER.MSG.NEXT.S.C"

static struct cluster_rig rig;

/* Server 0 leads the meta group, the stream S and its consumer C. */
static void start(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3"));
    CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                               "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}", "num_pending"));
    CU_ASSERT_FATAL(rig_lead_meta(&rig, 0) && rig_lead(&rig, 0) && rig_lead_consumer(&rig, 0, "C"));
    rig_run(&rig, 3 * RIG_SECOND);
}

static void ask(struct sim_client *c, const char *subject, const char *body)
{
    sim_client_send(c, "PUB %s _A.1 %zu\r\n%s\r\n", subject, strlen(body), body);
}

/* Kills the leader and sends a request for each group. With `stalls` no election can succeed. */
static struct sim_client *ask_without_a_leader(bool stalls)
{
    start();
    struct sim_client *c = rig_client(&rig, 1, false);
    rig_stall(&rig, 2, 1, stalls);
    rig_kill(&rig, 0);
    rig_run(&rig, 10 * RIG_MS);
    ask(c, INFO, "");
    ask(c, "$JS.API.CONSUMER.INFO.S.C", "");
    ask(c, "$JS.API.STREAM.NAMES", "");
    rig_run(&rig, 100 * RIG_MS);
    return c;
}

static void requests_wait_for_an_election(void)
{
    struct sim_client *c = ask_without_a_leader(false);
    rig_run(&rig, 6 * RIG_SECOND);
    CU_ASSERT_PTR_NULL(strstr(sim_client_text(c), "err_code"));
    CU_ASSERT_EQUAL(sim_client_count(c, "MSG _A.1 "), 3);
    rig_close(&rig);
}

static void requests_fail_before_their_clients_give_up(void)
{
    struct sim_client *c = ask_without_a_leader(true);
    rig_run(&rig, 4200 * RIG_MS);
    CU_ASSERT_EQUAL(sim_client_count(c, "\"err_code\":10008"), 3);
    rig_close(&rig);
}

static void an_info_that_meets_the_creation_gets_a_reply(void)
{
    rig_open(&rig, 1, 3, "");
    struct sim_client *c = rig_client(&rig, 0, false);
    ask(c, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"num_replicas\":3}");
    for (unsigned i = 0; i < 60; i++) {
        sim_client_send(c, "PUB " INFO " _A.i%u 0\r\n\r\n", i);
        rig_run(&rig, i < 40 ? RIG_MS / 4 : 5 * RIG_MS);
    }
    rig_run(&rig, RIG_SECOND);
    for (unsigned i = 0; i < 60; i++) {
        char line[32];
        snprintf(line, sizeof line, "MSG _A.i%u ", i);
        CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(c), line));
    }
    rig_close(&rig);
}

static void a_leader_without_a_quorum_says_that_the_result_is_unknown(void)
{
    start();
    rig_isolate(&rig, 0, true);
    CU_ASSERT_PTR_NOT_NULL(
        strstr(rig_request(&rig, 0, false, "s.a", "", 30 * RIG_SECOND), "the result is unknown"));
    rig_close(&rig);
}

/* The successors' messages never arrive. */
static void a_handover_that_cannot_finish_ends(void)
{
    start();
    struct sim_client *c = rig_client(&rig, 0, false);
    ask(c, NEXT, "{\"batch\":5,\"expires\":60000000000}");
    rig_run(&rig, 100 * RIG_MS);
    rig_isolate(&rig, 0, true);
    server_end(sim_server_core(rig.servers[0]));
    rig_run(&rig, 100 * RIG_MS);
    ask(c, "s.a", "");
    ask(c, "$JS.API.STREAM.NAMES", "");
    rig_run(&rig, 5 * RIG_SECOND);
    CU_ASSERT(rig.servers[0]->done);
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(c), "409 Leadership Change"));
    CU_ASSERT_EQUAL(sim_client_count(c, "\"err_code\":10008"), 2);
    rig_close(&rig);
}

/* A plain subscriber draws each publish to the successor, too, where it arrives after the change. */
static void a_held_publish_is_stored_once_beside_a_subscriber(void)
{
    start();
    struct sim_client *c = rig_client(&rig, 1, false);
    sim_client_send(rig_client(&rig, 2, false), "SUB s.a 9\r\n");
    rig_run(&rig, 100 * RIG_MS);
    rig_stall(&rig, 1, 2, true);
    ask(c, "$JS.API.STREAM.LEADER.STEPDOWN.S", "{\"placement\":{\"preferred\":\"s3\"}}");
    for (unsigned ms = 0; ms < 1000 && sim_client_count(c, "success") == 0; ms++)
        rig_run(&rig, RIG_MS);
    rig_run(&rig, 3 * RIG_MS); /* The publisher's server numbers the publishes from now on. */
    for (unsigned i = 0; i < 50; i++) {
        rig_run(&rig, RIG_MS);
        sim_client_send(c, "PUB s.a _A.p%u 0\r\n\r\n", i);
    }
    rig_stall(&rig, 1, 2, false);
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, 1, INFO, "", "\"leader\":\"s3\""));
    CU_ASSERT(rig_expect(&rig, 1, INFO, "", "\"messages\":50,"));
    rig_close(&rig);
}

/* The old leader has stored the publish before the change begins, and the subscriber's copy is late. The
 * successor waits for that route, but not for ever. */
static void a_stored_publish_is_not_stored_again_from_a_slow_route(void)
{
    for (unsigned recovers = 0; recovers < 2; recovers++) {
        start();
        struct sim_client *c = rig_client(&rig, 1, false);
        sim_client_send(rig_client(&rig, 2, false), "SUB s.a 9\r\n");
        rig_run(&rig, 100 * RIG_MS);
        rig_stall(&rig, 1, 2, true);
        CU_ASSERT(rig_expect(&rig, 1, "s.a", "", "\"seq\":1"));
        ask(c, "$JS.API.STREAM.LEADER.STEPDOWN.S", "{\"placement\":{\"preferred\":\"s3\"}}");
        rig_run(&rig, 150 * RIG_MS);
        rig_stall(&rig, 1, 2, !recovers);
        CU_ASSERT(rig_expect(&rig, 0, "s.b", "", "\"seq\":2"));
        rig_run(&rig, RIG_SECOND);
        CU_ASSERT(rig_expect(&rig, 0, INFO, "", "\"leader\":\"s3\""));
        CU_ASSERT(rig_expect(&rig, 0, INFO, "", "\"messages\":2,"));
        rig_close(&rig);
    }
}

static void a_pull_keeps_its_remaining_batch_and_time(void)
{
    start();
    struct sim_client *c = rig_client(&rig, 1, false);
    ask(c, NEXT, "{\"batch\":5,\"expires\":10000000000,\"idle_heartbeat\":5000000000}");
    CU_ASSERT(rig_publish(&rig, 1, 1, 2, 1, 20));
    rig_run(&rig, 4 * RIG_SECOND);
    rig_stop(&rig, 0);
    CU_ASSERT(rig_publish(&rig, 1, 3, 3, 1, 20));
    rig_run(&rig, 7 * RIG_SECOND);
    CU_ASSERT_EQUAL(sim_client_count(c, "408 Request Timeout\r\nNats-Pending-Messages: 2\r\n"), 1);
    rig_close(&rig);
}

/* Each round is timed differently, and some ack is served in the turn in which the consumer gets its log. */
static void every_ack_is_confirmed_while_a_consumer_gets_replicas(void)
{
    enum { ACKS = 600 };
    for (uint64_t seed = 1; seed <= 4; seed++) {
        rig_open(&rig, seed, 3, "");
        CU_ASSERT(rig_create(&rig, 0, "\"num_replicas\":3"));
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                             "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":"
                             "\"explicit\",\"num_replicas\":1}}",
                             "num_pending"));
        struct sim_client *c = rig_client(&rig, 0, false);
        rig_run(&rig, 100 * RIG_MS);
        ask(c, "$JS.API.CONSUMER.CREATE.S.C",
            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\",\"num_"
            "replicas\":3}}");
        for (unsigned i = 0; i < ACKS; i++) {
            ask(c, "$JS.ACK.S.C.1.1.1.1.0", "+WPI");
            rig_run(&rig, RIG_MS / 100);
        }
        rig_run(&rig, 2 * RIG_SECOND);
        CU_ASSERT_EQUAL(sim_client_count(c, "MSG _A.1 "), ACKS + 1);
        rig_close(&rig);
    }
}

static void a_mirror_does_not_wait_for_missed_heartbeats(void)
{
    start();
    CU_ASSERT(rig_expect(&rig, 1, "$JS.API.STREAM.CREATE.M",
                         "{\"name\":\"M\",\"mirror\":{\"name\":\"S\"},\"num_replicas\":3}", "did_create"));
    CU_ASSERT(rig_await(&rig, 1, "$JS.API.STREAM.LEADER.STEPDOWN.M", "{\"placement\":{\"preferred\":\"s2\"}}",
                        "already leader"));
    rig_run(&rig, 5 * RIG_SECOND);
    rig_stop(&rig, 0);
    CU_ASSERT(rig_publish(&rig, 1, 1, 1, 1, 20));
    rig_run(&rig, 300 * RIG_MS);
    CU_ASSERT(rig_expect(&rig, 1, "$JS.API.STREAM.INFO.M", "", "\"messages\":1,"));
    rig_close(&rig);
}

static struct sim_client *watch(unsigned count)
{
    struct sim_client *c = rig_client(&rig, 1, false);
    for (unsigned i = 0; i < count; i++) {
        char body[160];
        snprintf(body, sizeof body,
                 "{\"stream_name\":\"S\",\"config\":{\"deliver_subject\":\"w.%u\",\"num_replicas\":1,\"mem_"
                 "storage\":true}}",
                 i);
        sim_client_send(c, "SUB w.%u w%u\r\n", i, i);
        ask(c, "$JS.API.CONSUMER.CREATE.S", body);
    }
    rig_run(&rig, RIG_SECOND);
    return c;
}

static void more_watchers_move_than_may_move_at_once(void)
{
    enum { WATCHERS = 450 };
    start();
    struct sim_client *c = watch(WATCHERS);
    rig_stop(&rig, 0);
    CU_ASSERT(rig_publish(&rig, 1, 1, 1, 1, 20));
    rig_run(&rig, 300 * RIG_MS);
    CU_ASSERT_EQUAL(sim_client_count(c, "message-1-"), WATCHERS);
    rig_close(&rig);
}

static void count_group_files(void *ctx, enum sim_disk_op op, const char *path, uint64_t bytes)
{
    (void)bytes;
    *(unsigned *)ctx += op == SIM_MKDIR && strstr(path, "/_js_/C-") != NULL;
}

/* Object reads leave such consumers. Server 0 leads the meta group, and server 2 does not. */
static void push_consumers_without_a_subscriber_stay_on_a_server_that_stops(void)
{
    enum { ABANDONED = 30, WATCHERS = 12 };
    for (unsigned stops = 0; stops <= 2; stops += 2) {
        unsigned directories = 0;
        start();
        for (unsigned i = 0; i < ABANDONED; i++)
            CU_ASSERT(rig_expect(&rig, 1, "$JS.API.CONSUMER.CREATE.S",
                                 "{\"stream_name\":\"S\",\"config\":{\"deliver_subject\":\"gone\",\"num_"
                                 "replicas\":1,\"inactive_threshold\":300000000000}}",
                                 "num_pending"));
        sim_disk_on_call(sim_server_disk(rig.servers[stops]), count_group_files, &directories);
        server_end(sim_server_core(rig.servers[stops]));
        rig_run(&rig, 2 * RIG_SECOND);
        CU_ASSERT(rig.servers[stops]->done);
        CU_ASSERT_EQUAL(directories, 0);
        sim_disk_on_call(sim_server_disk(rig.servers[stops]), NULL, NULL);
        rig_stop(&rig, stops);
        rig_start(&rig, stops);
        CU_ASSERT(rig_await_monitor(&rig, stops, "HEALTHZ", "\"status\":\"ok\""));

        struct sim_client *c = watch(WATCHERS);
        rig_stop(&rig, stops);
        CU_ASSERT(rig_publish(&rig, 1, 1, 1, 1, 20));
        rig_run(&rig, 300 * RIG_MS);
        CU_ASSERT_EQUAL(sim_client_count(c, "message-1-"), WATCHERS);
        rig_start(&rig, stops);
        CU_ASSERT(rig_await_monitor(&rig, stops, "HEALTHZ", "\"status\":\"ok\""));
        sim_client_send(c, "SUB gone g\r\n");
        rig_run(&rig, RIG_SECOND);
        CU_ASSERT_EQUAL(sim_client_count(c, "message-1-"), ABANDONED);
        rig_close(&rig);
    }
}

static void unfinished_moves_of_watchers_leave_the_others_healthy(void)
{
    for (int64_t after = 50; after <= 450; after += 100) {
        start();
        struct sim_client *c = watch(12);
        server_end(sim_server_core(rig.servers[2]));
        rig_run(&rig, after * RIG_MS);
        rig_kill(&rig, 2);
        rig_run(&rig, 15 * RIG_SECOND);
        for (unsigned i = 0; i < 2; i++)
            CU_ASSERT_PTR_NOT_NULL(strstr(rig_monitor(&rig, i, "HEALTHZ"), "\"status\":\"ok\""));
        CU_ASSERT(
            rig_await_system(&rig, 0, "$JS.API.SERVER.REMOVE", "{\"peer\":\"s3\"}", "\"success\":true"));
        sim_client_close(c);
        CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.NAMES.S", "", "\"total\":1,"));
        rig_close(&rig);
    }
}

static void replace_the_leader(struct sim_client *c)
{
    rig_grow(&rig);
    rig_run(&rig, 5 * RIG_SECOND);
    sim_client_send(c, "PUB $JS.API.STREAM.PEER.REMOVE.S _A.2 13\r\n{\"peer\":\"s1\"}\r\n");
}

static void a_replaced_leader_replies_until_it_has_a_successor(void)
{
    enum { ROUNDS = 200 };
    start();
    struct sim_client *c = rig_client(&rig, 1, false);
    replace_the_leader(c);
    for (unsigned i = 0; i < ROUNDS; i++) {
        sim_client_send(c, "PUB " INFO " _A.s%u 0\r\n\r\nPUB $JS.API.CONSUMER.INFO.S.C _A.c%u 0\r\n\r\n", i,
                        i);
        rig_run(&rig, 15 * RIG_MS);
    }
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_PTR_NULL(strstr(sim_client_text(c), "err_code"));
    CU_ASSERT_EQUAL(sim_client_count(c, "_info_response"), 2 * ROUNDS);
    rig_close(&rig);
}

static void watchers_outlast_the_replacement_of_their_server(void)
{
    start();
    struct sim_client *c = watch(12);
    replace_the_leader(c);
    rig_run(&rig, 5 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, 1, INFO, "", "\"s4\"") && strstr(rig.reply, "\"s1\"") == NULL);
    CU_ASSERT(rig_publish(&rig, 1, 1, 1, 1, 20));
    rig_run(&rig, 300 * RIG_MS);
    CU_ASSERT_EQUAL(sim_client_count(c, "message-1-"), 12);
    rig_close(&rig);
}

/* The followers apply the change before the handover begins, and the leader after it has stepped down. */
static void change_meets_step_down(const char *subject, const char *body, const char *step_down)
{
    start();
    CU_ASSERT(rig_lead_meta(&rig, 1));
    rig_run(&rig, 3 * RIG_SECOND);
    struct sim_client *c = rig_client(&rig, 1, false), *admin = rig_client(&rig, 0, false);
    rig_stall(&rig, 1, 0, true);
    ask(c, subject, body);
    rig_run(&rig, 50 * RIG_MS);
    ask(admin, step_down, "{\"placement\":{\"preferred\":\"s3\"}}");
    rig_run(&rig, 50 * RIG_MS);
    rig_stall(&rig, 1, 0, false);
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_EQUAL(sim_client_count(c, "\"description\":\"new\""), 1);
    rig_close(&rig);
}

static void an_update_that_meets_a_step_down_gets_one_reply(void)
{
    change_meets_step_down(
        "$JS.API.CONSUMER.CREATE.S.C",
        "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"description\":\"new\"}}",
        "$JS.API.CONSUMER.LEADER.STEPDOWN.S.C");
    change_meets_step_down("$JS.API.STREAM.UPDATE.S",
                           "{\"name\":\"S\",\"num_replicas\":3,\"description\":\"new\"}",
                           "$JS.API.STREAM.LEADER.STEPDOWN.S");
}

static void stop_two_servers_with_watchers(uint64_t seed)
{
    rig_open(&rig, seed, 5, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":5") && rig_lead_meta(&rig, 0));
    struct sim_client *c = watch(20);
    for (unsigned i = 1; i < rig.count; i++) /* Server 2 hears early that the meta leader leaves. */
        sim_delay(sim_server_host(rig.servers[0]), sim_server_host(rig.servers[i]),
                  i == 2 ? 0 : 150 * RIG_MS);
    server_end(sim_server_core(rig.servers[2]));
    rig_run(&rig, 50 * RIG_MS);
    server_end(sim_server_core(rig.servers[0]));
    for (unsigned i = 0; i < 600 && !rig.servers[2]->done; i++)
        rig_run(&rig, 10 * RIG_MS);
    sim_server_end(rig.servers[2], SIM_END_STOP);
    rig_run(&rig, 6 * RIG_SECOND);
    CU_ASSERT(rig_publish(&rig, 1, 1, 1, 1, 20));
    rig_run(&rig, 300 * RIG_MS);
    CU_ASSERT_EQUAL(sim_client_count(c, "message-1-"), 20);
    rig_close(&rig);
}

/* With some seeds, the meta leader moves a watcher to itself just before it begins to stop. */
static void watchers_move_although_the_meta_leader_stops_too(void)
{
    for (uint64_t seed = 1; seed <= 6; seed++)
        stop_two_servers_with_watchers(seed);
}

static void a_purge_waits_for_the_first_leader_of_a_scale_up(void)
{
    enum { PURGES = 300 };
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\"}", "did_create"));
    struct sim_client *c = rig_client(&rig, 1, false);
    ask(c, "$JS.API.STREAM.UPDATE.S", "{\"name\":\"S\",\"num_replicas\":3}");
    for (unsigned i = 0; i < PURGES; i++) {
        sim_client_send(c, "PUB $JS.API.STREAM.PURGE.S _A.p%u 0\r\n\r\n", i);
        rig_run(&rig, RIG_MS);
    }
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_EQUAL(sim_client_count(c, "\"success\":true"), PURGES);
    rig_close(&rig);
}

static void step_down_after_a_scale_up(const char *step_down, int64_t delay)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}",
                               "did_create"));
    CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                               "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}", "num_pending"));
    CU_ASSERT_FATAL(rig_expect(&rig, 0, "s.a", "", "\"seq\":1"));
    struct sim_client *c = rig_client(&rig, 1, false);
    ask(c, "$JS.API.STREAM.UPDATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3}");
    rig_run(&rig, delay);
    ask(c, step_down, "");
    rig_run(&rig, RIG_SECOND);
    ask(c, "s.a", "");
    ask(c, NEXT, "1");
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(c), "\"seq\":2"));
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(c), "$JS.ACK."));
    rig_close(&rig);
}

static void a_step_down_during_a_scale_up_leaves_a_leader(void)
{
    for (int64_t delay = RIG_MS; delay < 2 * RIG_SECOND; delay += delay / 2) {
        step_down_after_a_scale_up("$JS.API.STREAM.LEADER.STEPDOWN.S", delay);
        step_down_after_a_scale_up("$JS.API.CONSUMER.LEADER.STEPDOWN.S.C", delay);
    }
}

static void a_stopped_replica_is_not_current(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_lead(&rig, 2));
    rig_stop(&rig, 2);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.INFO.S", "", "\"offline\":true"));
    CU_ASSERT_PTR_NOT_NULL(strstr(rig.reply, "\"current\":false,\"offline\":true"));
    rig_close(&rig);
}

static void a_list_that_meets_a_creation_is_complete(void)
{
    rig_open(&rig, 1, 3, "");
    struct sim_client *c = rig_client(&rig, 1, false);
    ask(c, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"num_replicas\":3}");
    for (unsigned i = 0; i < 20; i++) {
        sim_client_send(c, "PUB $JS.API.STREAM.LIST _A.l%u 0\r\n\r\n", i);
        rig_run(&rig, 2 * RIG_MS);
    }
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_PTR_NULL(strstr(sim_client_text(c), "\"missing\""));
    CU_ASSERT_EQUAL(sim_client_count(c, "stream_list_response"), 20);
    rig_close(&rig);
}

static void publish_from_a_distant_hub(const char *subject, bool are_equal)
{
    enum { PUBLISHES = 800 };
    start();
    struct sim_server *hub = sim_server_beside(
        rig.servers[0], 1, "listen: \"10.0.0.4:4222\"\nleafnodes { listen: \"10.0.0.4:7422\" }");
    rig.more = "leafnodes { remotes: [{url: \"nats://10.0.0.4:7422\", account: A}] }";
    rig.limits = "enabled, mappings: {mapped: s.1}";
    if (strcmp(subject, "imported") == 0) {
        rig.more = "leafnodes { remotes: [{url: \"nats://10.0.0.4:7422\", account: B}] }";
        rig.limits = "enabled, exports: [{service: s.1}]";
        rig.accounts = "B { imports: [{service: {account: A, subject: s.1}, to: imported}] }";
    }
    for (unsigned i = 0; i < rig.count; i++) {
        sim_delay(sim_server_host(hub), sim_server_host(rig.servers[i]), 150 * RIG_MS);
        sim_delay(sim_server_host(rig.servers[i]), sim_server_host(hub), 150 * RIG_MS);
        rig_stop(&rig, i);
        rig_start(&rig, i);
        rig_run(&rig, 5 * RIG_SECOND);
    }
    struct sim_client *c = sim_client_new(hub, true);
    sim_client_send(c, "SUB _A.* 1\r\n");
    for (unsigned i = 0; i < PUBLISHES; i++) {
        if (i % 200 == 20)
            ask(rig_client(&rig, 1, false), "$JS.API.STREAM.LEADER.STEPDOWN.S", "");
        sim_client_send(c, "PUB %s _A.p%u 0\r\n\r\n", subject, are_equal ? 0 : i);
        rig_run(&rig, 10 * RIG_MS);
    }
    rig_run(&rig, RIG_SECOND);
    unsigned acks = sim_client_count(c, "\"seq\"");
    if (acks != PUBLISHES)
        printf("%u acks for %s\n", acks, subject);
    CU_ASSERT_EQUAL(acks, PUBLISHES);
    rig_close(&rig);
}

static void publishes_from_a_distant_hub_outlast_step_downs(void)
{
    publish_from_a_distant_hub("s.1", false);
    publish_from_a_distant_hub("s.1", true);
    publish_from_a_distant_hub("mapped", true);
    publish_from_a_distant_hub("imported", true);
}

/* The third server learns late what the old leader does, and at once what its successor does. */
static void equal_requests_are_served_once_beside_a_slow_route(void)
{
    enum { REQUESTS = 400 };
    for (unsigned pulls = 0; pulls < 2; pulls++) {
        start();
        CU_ASSERT_FATAL(!pulls || rig_publish(&rig, 0, 1, 2 * REQUESTS, 1, 20));
        struct sim_client *c = rig_client(&rig, 2, false);
        sim_delay(sim_server_host(rig.servers[0]), sim_server_host(rig.servers[2]), 400 * RIG_MS);
        for (unsigned i = 0; i < REQUESTS; i++) {
            if (i == 20)
                ask(rig_client(&rig, 1, false),
                    pulls ? "$JS.API.CONSUMER.LEADER.STEPDOWN.S.C" : "$JS.API.STREAM.LEADER.STEPDOWN.S",
                    "{\"placement\":{\"preferred\":\"s2\"}}");
            sim_client_send(c, "PUB %s _A.p 0\r\n\r\n", pulls ? "$JS.API.CONSUMER.MSG.NEXT.S.C" : "s.1");
            rig_run(&rig, 2 * RIG_MS);
        }
        rig_run(&rig, 3 * RIG_SECOND);
        CU_ASSERT_EQUAL(sim_client_count(c, pulls ? "$JS.ACK." : "\"seq\""), REQUESTS);
        rig_close(&rig);
    }
}

/* Creates six streams with one replica, and returns how many of them s3 got. */
static unsigned count_placed_on_s3(char prefix)
{
    unsigned count = 0;
    for (unsigned i = 0; i < 6; i++) {
        char subject[64], body[64];
        snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.%c%u", prefix, i);
        snprintf(body, sizeof body, "{\"name\":\"%c%u\"}", prefix, i);
        CU_ASSERT(rig_expect(&rig, 0, subject, body, "did_create"));
        count += strstr(rig.reply, "\"leader\":\"s3\"") != NULL;
    }
    return count;
}

static void restart(unsigned server)
{
    rig_stop(&rig, server);
    rig_start(&rig, server);
    rig_run(&rig, 5 * RIG_SECOND);
}

static void an_evacuated_server_gets_nothing_until_it_restarts(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT(rig_await_system(&rig, 0, "$JS.API.SERVER.EVACUATE", "{\"peer\":\"s3\"}", "\"success\":true"));
    CU_ASSERT_EQUAL(count_placed_on_s3('A'), 0);
    restart(1);
    CU_ASSERT(rig_lead_meta(&rig, 1));
    CU_ASSERT_EQUAL(count_placed_on_s3('B'), 0);
    restart(2);
    CU_ASSERT(count_placed_on_s3('C') > 0);
    rig_close(&rig);
}

static void a_delete_covers_a_replica_that_has_missed_its_scale_down(void)
{
    start();
    CU_ASSERT(rig_publish(&rig, 0, 1, 3, 1, 20));
    rig_stop(&rig, 2);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.UPDATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}",
                         "\"num_replicas\":1"));
    rig_run(&rig, 20 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
    restart(0);
    restart(1);
    rig_start(&rig, 2);
    rig_run(&rig, 70 * RIG_SECOND);
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_monitor(&rig, 2, "VARZ"), "\"jetstream\""));
    CU_ASSERT_PTR_NULL(strstr(rig.reply, "\"midge_set_aside_items\":1"));
    rig_close(&rig);
}

static void a_durable_with_one_replica_stays_and_is_listed(void)
{
    start();
    CU_ASSERT_FATAL(rig_expect(
        &rig, 0, "$JS.API.CONSUMER.CREATE.S.D",
        "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"D\",\"num_replicas\":1}}", "\"leader\":\"s"));
    unsigned host = (unsigned)(strstr(rig.reply, "\"leader\":\"s")[11] - '1');
    rig_stop(&rig, host);
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, (host + 1) % 3, "$JS.API.CONSUMER.LIST.S", "",
                         "\"stream_name\":\"S\",\"name\":\"D\""));
    CU_ASSERT(rig_expect(&rig, (host + 1) % 3, "$JS.API.CONSUMER.INFO.S.D", "", "offline"));
    rig_close(&rig);
}

/* The info waits for the stream's leader, while the consumer gets a new engine on the same server. */
static void a_waiting_info_outlasts_the_scaling_of_its_consumer(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_add_durable(&rig, "C", 3) &&
                    rig_lead_meta(&rig, 0) && rig_lead(&rig, 1) && rig_lead_consumer(&rig, 2, "C"));
    rig_run(&rig, 3 * RIG_SECOND);
    struct sim_client *c = rig_client(&rig, 2, false);
    rig_stall(&rig, 2, 1, true);
    const char *update = "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":"
                         "\"explicit\",\"num_replicas\":1}}";
    sim_client_send(rig_client(&rig, 0, false), "PUB $JS.API.CONSUMER.CREATE.S.C unread %zu\r\n%s\r\n",
                    strlen(update), update);
    unsigned requests = 0, replies = 0;
    for (; requests < 10; requests++) {
        sim_client_send(c, "PUB $JS.API.CONSUMER.INFO.S.C _A.1 0\r\n\r\n");
        rig_run(&rig, 100 * RIG_MS);
    }
    rig_stall(&rig, 2, 1, false);
    rig_run(&rig, 4 * RIG_SECOND);
    for (const char *at = sim_client_text(c); (at = strstr(at, "\"num_pending\"")) != NULL; at++)
        replies++;
    CU_ASSERT_EQUAL(replies, requests);
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_waiting_info_outlasts_the_scaling_of_its_consumer),
    UNIT_TEST(requests_wait_for_an_election),
    UNIT_TEST(requests_fail_before_their_clients_give_up),
    UNIT_TEST(an_info_that_meets_the_creation_gets_a_reply),
    UNIT_TEST(a_leader_without_a_quorum_says_that_the_result_is_unknown),
    UNIT_TEST(a_handover_that_cannot_finish_ends),
    UNIT_TEST(a_held_publish_is_stored_once_beside_a_subscriber),
    UNIT_TEST(a_stored_publish_is_not_stored_again_from_a_slow_route),
    UNIT_TEST(a_pull_keeps_its_remaining_batch_and_time),
    UNIT_TEST(every_ack_is_confirmed_while_a_consumer_gets_replicas),
    UNIT_TEST(a_mirror_does_not_wait_for_missed_heartbeats),
    UNIT_TEST(more_watchers_move_than_may_move_at_once),
    UNIT_TEST(push_consumers_without_a_subscriber_stay_on_a_server_that_stops),
    UNIT_TEST(unfinished_moves_of_watchers_leave_the_others_healthy),
    UNIT_TEST(a_replaced_leader_replies_until_it_has_a_successor),
    UNIT_TEST(watchers_outlast_the_replacement_of_their_server),
    UNIT_TEST(an_update_that_meets_a_step_down_gets_one_reply),
    UNIT_TEST(watchers_move_although_the_meta_leader_stops_too),
    UNIT_TEST(a_stopped_replica_is_not_current),
    UNIT_TEST(a_list_that_meets_a_creation_is_complete),
    UNIT_TEST(a_purge_waits_for_the_first_leader_of_a_scale_up),
    UNIT_TEST(a_step_down_during_a_scale_up_leaves_a_leader),
    UNIT_TEST(publishes_from_a_distant_hub_outlast_step_downs),
    UNIT_TEST(equal_requests_are_served_once_beside_a_slow_route),
    UNIT_TEST(an_evacuated_server_gets_nothing_until_it_restarts),
    UNIT_TEST(a_delete_covers_a_replica_that_has_missed_its_scale_down),
    UNIT_TEST(a_durable_with_one_replica_stays_and_is_listed),
};
UNIT_MAIN("changes of leader", tests)
