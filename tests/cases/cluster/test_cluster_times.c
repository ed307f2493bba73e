/* What clusters with JetStream do when: patience with silent servers, the way from one leader to the next,
 * how long the table's log grows. In virtual time, which clients can not wait for. */
#include "jetstream/raft_groups/manager.h"
#include "jetstream/node/view.h"
#include "server/server_private.h"
#include "sim/sim_disk.h"
#include "sim/sim_server_private.h"
#include "sim/sim_server.h"
#include "unit.h"

#include <errno.h>
#include <string.h>

#define SECOND  INT64_C(1000000000)
#define MS      INT64_C(1000000)
#define INFO    "$JS.API.STREAM.INFO.S"
#define STREAMS "/data/jetstream/A/streams/"
#define JSZ     "$SYS.REQ.SERVER.PING.JSZ"
#define STREAM  "{\"name\":\"S\",\"subjects\":[\"s\"],\"num_replicas\":3}"

enum { SERVERS = 3 };

struct cluster {
    struct sim_server *servers[SERVERS];
    struct sim_client *client, *operator; /* of the first server */
    char config[1024];                    /* of the last one */
};

static const char *config(struct cluster *c, unsigned number, const char *jetstream)
{
    snprintf(c->config, sizeof c->config,
             "server_name: s%u\nserver_tags: [s%u]\nlisten: \"10.0.0.%u:4222\"\nno_auth_user: "
             "a\nsystem_account: SYS\n"
             "accounts { SYS { users: [{user: s, password: s}] }, A { jetstream: enabled, users: [{user: a, "
             "password: a}] } }\n"
             "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [ \"nats://10.0.0.1:6222\", "
             "\"nats://10.0.0.2:6222\", \"nats://10.0.0.3:6222\" ] }\n%s",
             number, number, number, number, jetstream);
    return c->config;
}

static struct sim_client *operator_of(struct sim_server *s)
{
    struct sim_client *c = sim_client_new(s, false);
    sim_client_send(c, "CONNECT {\"verbose\":false,\"user\":\"s\",\"pass\":\"s\"}\r\nSUB _A.* 1\r\n");
    sim_client_sync(c);
    return c;
}

static struct sim_client *client_of(struct sim_server *s)
{
    struct sim_client *c = sim_client_new(s, true);
    sim_client_send(c, "SUB _A.* 1\r\n");
    sim_client_sync(c);
    return c;
}

static bool says(const struct cluster *c, const char *subject, const char *body, const char *wanted)
{
    return sim_client_ask(c->client, subject, body, wanted, 60, SECOND / 5) >= 0;
}

static void begin_servers(struct cluster *c, uint64_t seed, const char *limits)
{
    char jetstream[200];
    snprintf(jetstream, sizeof jetstream,
             "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, %s }\n", limits);
    for (unsigned i = 0; i < SERVERS; i++) {
        const char *text = config(c, i + 1, jetstream);
        c->servers[i] =
            i == 0 ? sim_server_with_disk(seed, 1, text) : sim_server_beside(c->servers[0], 1, text);
    }
    c->client = client_of(c->servers[0]);
    c->operator = operator_of(c->servers[0]);
}

static void begin(struct cluster *c, uint64_t seed, const char *limits)
{
    begin_servers(c, seed, limits);
    CU_ASSERT_FATAL(says(c, "$JS.API.STREAM.CREATE.S", STREAM, "raft_group"));
}

/* As at a signal: it says so, and goes. */
static void stop(struct cluster *c, unsigned server)
{
    c->servers[server]->done = false;
    server_end(sim_server_core(c->servers[server]));
    for (unsigned i = 0; i < 300 && !c->servers[server]->done; i++)
        sim_server_run(c->servers[server], 20 * MS);
    sim_server_end(c->servers[server], SIM_END_STOP);
}

static void lead(struct cluster *c, unsigned server)
{
    char body[64], wanted[32];
    snprintf(body, sizeof body, "{\"placement\":{\"preferred\":\"s%u\"}}", server + 1);
    snprintf(wanted, sizeof wanted, "\"leader\":\"s%u\"", server + 1);
    for (int i = 0; i < 10 && sim_client_ask(c->client, INFO, "", wanted, 5, SECOND / 5) < 0; i++)
        sim_client_ask(c->client, "$JS.API.STREAM.LEADER.STEPDOWN.S", body, "success", 1, SECOND / 5);
    CU_ASSERT_FATAL(says(c, INFO, "", wanted));
}

#define BETWEEN(x, low, high)                         \
    do {                                              \
        double value = x;                             \
        CU_ASSERT(value >= (low) && value <= (high)); \
    } while (0)

/* There is a leader, and all servers are to have the stream: one request is enough, also while some have not
 * told yet what room they have. Who wants more servers than there are hears so at once. */
static void first_stream_of_a_new_cluster(void)
{
    static struct cluster c;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        begin_servers(&c, seed, "");
        CU_ASSERT_FATAL(sim_client_ask(c.client, "$JS.API.INFO", "", "\"memory\"", 30, 10 * MS) >= 0);
        sim_client_send(c.client, "PUB $JS.API.STREAM.CREATE.S _A.1 %zu\r\n%s\r\n", strlen(STREAM), STREAM);
        sim_server_run(c.servers[0], 3 * SECOND);
        CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(c.client), "did_create"));
        sim_client_consume(c.client, strlen(sim_client_text(c.client)));
        BETWEEN(sim_client_ask(c.client, "$JS.API.STREAM.CREATE.M", "{\"name\":\"M\",\"num_replicas\":5}",
                               "no suitable peers", 5, SECOND / 10),
                0, 0.3);
        sim_server_free(c.servers[0]);
    }
}

/* A server that nobody hears of may still come back: it counts as one that is there until its connections are
 * given up, or for 150 seconds. One that leaves says so. covers: JC-6 */
static void silence_is_not_the_end(void)
{
    static struct cluster c;
    begin(&c, 1, "");
    for (int i = 0; i < 2; i++) {
        sim_cut(sim_server_host(c.servers[i]), sim_server_host(c.servers[2]), true);
        sim_cut(sim_server_host(c.servers[2]), sim_server_host(c.servers[i]), true);
    }
    BETWEEN(sim_client_ask(c.client, INFO, "", "\"offline\":true", 400, SECOND), 60, 260);
    for (int i = 0; i < 2; i++) {
        sim_cut(sim_server_host(c.servers[i]), sim_server_host(c.servers[2]), false);
        sim_cut(sim_server_host(c.servers[2]), sim_server_host(c.servers[i]), false);
    }
    sim_server_run(c.servers[0], 30 * SECOND);
    CU_ASSERT(sim_client_ask(c.client, INFO, "", "\"offline\":true", 3, SECOND) < 0);
    stop(&c, 2);
    BETWEEN(sim_client_ask(c.client, INFO, "", "\"offline\":true", 20, SECOND / 5), 0, 12);
    sim_server_free(c.servers[0]);
}

/* Who publishes hardly notices that the leader stops. When it dies an election has to come first.
 * covers: JC-159 RF-152 */
static void a_leader_that_stops_hands_over(void)
{
    static struct cluster c;
    begin(&c, 2, "");
    lead(&c, 2);
    CU_ASSERT(says(&c, "s", "", "\"seq\":1"));
    stop(&c, 2);
    BETWEEN(sim_client_ask(c.client, "s", "", "\"stream\":\"S\"", 60, 20 * MS), 0, 1);
    sim_server_again(c.servers[2], c.config);
    lead(&c, 2);
    sim_server_end(c.servers[2], SIM_END_KILL);
    BETWEEN(sim_client_ask(c.client, "s", "", "\"stream\":\"S\"", 60, 20 * MS), 2, 20);
    sim_server_free(c.servers[0]);
}

/* A server that goes slowly leads nothing any more, and nobody gives it anything. covers: RF-153 JC-6 */
static void a_lame_duck_leads_nobody(void)
{
    static struct cluster c;
    begin(&c, 3, "");
    struct sim_client *stays = client_of(c.servers[2]);
    lead(&c, 2);
    server_lame_duck(sim_server_core(c.servers[2]));
    BETWEEN(sim_client_ask(c.client, "s", "", "\"stream\":\"S\"", 60, 20 * MS), 0, 1);
    CU_ASSERT(sim_client_ask(c.client, INFO, "", "\"leader\":\"s3\"", 5, SECOND / 5) < 0);
    CU_ASSERT(says(&c, INFO, "", "\"name\":\"s3\",\"current\":true,\"offline\":true"));
    CU_ASSERT(says(&c, "$JS.API.STREAM.CREATE.T", "{\"name\":\"T\",\"num_replicas\":3}", "raft_group"));
    CU_ASSERT(sim_client_ask(c.client, "$JS.API.STREAM.LEADER.STEPDOWN.T",
                             "{\"placement\":{\"preferred\":\"s3\"}}", "no such", 5, SECOND) < 0);
    CU_ASSERT(sim_client_ask(c.client, "$JS.API.STREAM.INFO.T", "", "\"leader\":\"s3\"", 5, SECOND / 5) < 0);
    sim_client_close(stays);
    sim_server_free(c.servers[0]);
}

/* A loop that waited for this snapshot's fsync could not report that the disk hangs. */
static void the_periodic_meta_snapshot_is_left_to_the_storage(void)
{
    static struct cluster c;
    const char *compacted = "\"snapshot\":{\"pending_entries\":0";
    begin(&c, 3, "");
    sim_server_run(c.servers[0], 70 * SECOND);
    CU_ASSERT(says(&c, "$JS.API.STREAM.CREATE.A", "{\"name\":\"A\"}", "config"));
    sim_server_run(c.servers[0], SECOND);
    for (int i = 0; i < 3; i++)
        sim_server_stall(c.servers[i], SIM_STALL_JOBS);
    sim_server_run(c.servers[0], 70 * SECOND);
    CU_ASSERT(sim_client_ask(c.operator, JSZ, "", "\"pending_entries\":", 3, SECOND / 5) >= 0);
    CU_ASSERT(sim_client_ask(c.operator, JSZ, "", compacted, 3, SECOND / 5) < 0);
    for (int i = 0; i < 3; i++)
        sim_server_stall(c.servers[i], SIM_STALL_NONE);
    CU_ASSERT(sim_client_ask(c.operator, JSZ, "", compacted, 130, SECOND) >= 0);
    sim_server_free(c.servers[0]);
}

/* The log of the table grows until it has as many entries as the operator wants, or a server comes or goes.
 * covers: JC-35 JC-37 */
static void the_tables_log_is_as_long_as_configured(void)
{
    static struct cluster c;
    for (int patient = 0; patient < 2; patient++) {
        begin(&c, 4, patient ? "meta_compact: 1000" : "");
        sim_server_run(c.servers[0], 70 * SECOND);
        for (int name = 'A'; name < 'F'; name++) {
            char subject[64], body[64];
            snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.%c", name);
            snprintf(body, sizeof body, "{\"name\":\"%c\"}", name);
            CU_ASSERT(says(&c, subject, body, "config"));
        }
        sim_server_run(c.servers[0], 130 * SECOND);
        double short_log =
            sim_client_ask(c.operator, JSZ, "", "\"snapshot\":{\"pending_entries\":0", 3, SECOND / 5);
        CU_ASSERT(patient ? short_log < 0 : short_log >= 0);
        stop(&c, 2);
        sim_server_run(c.servers[0], 20 * SECOND);
        CU_ASSERT(sim_client_ask(c.operator, "$JS.API.SERVER.REMOVE", "{\"peer\":\"s3\"}", "success", 30,
                                 SECOND) >= 0);
        CU_ASSERT(sim_client_ask(c.operator, JSZ, "", "\"snapshot\":{\"pending_entries\":", 9, SECOND / 5) >=
                  0);
        sim_server_free(c.servers[0]);
    }
}

/* What a server that was removed has told of its use is forgotten. covers: JC-134 */
static void a_removed_server_uses_nothing(void)
{
    static struct cluster c;
    begin(&c, 6, "");
    CU_ASSERT(says(&c, "$JS.API.STREAM.DELETE.S", "", "success"));
    CU_ASSERT(says(&c, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s\"]}", "config"));
    for (int i = 0; i < 20; i++) { /* on any of them but ours */
        if (sim_client_ask(c.client, INFO, "", "\"leader\":\"s1\"", 2, SECOND / 5) < 0)
            break;
        CU_ASSERT(says(&c, "$JS.API.STREAM.DELETE.S", "", "success"));
        CU_ASSERT(says(&c, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s\"]}", "config"));
    }
    unsigned its = sim_client_ask(c.client, INFO, "", "\"leader\":\"s2\"", 2, SECOND / 5) >= 0 ? 1 : 2;
    CU_ASSERT(says(&c, "s", "0123456789", "\"seq\":1"));
    CU_ASSERT(sim_client_ask(c.client, "$JS.API.INFO", "", "\"storage\":0,", 3, SECOND) < 0 ||
              says(&c, "$JS.API.INFO", "", "\"streams\":1"));
    sim_server_end(c.servers[its], SIM_END_KILL);
    sim_server_run(c.servers[0], 20 * SECOND);
    CU_ASSERT(sim_client_ask(c.client, "$JS.API.INFO", "", "\"storage\":0,", 3, SECOND) < 0);
    char body[32];
    snprintf(body, sizeof body, "{\"peer\":\"s%u\"}", its + 1);
    CU_ASSERT(sim_client_ask(c.operator, "$JS.API.SERVER.REMOVE", body, "success", 30, SECOND) >= 0);
    CU_ASSERT(sim_client_ask(c.client, "$JS.API.INFO", "", "\"storage\":0,", 30, SECOND) >= 0);
    sim_server_free(c.servers[0]);
}

/* A disk that takes nothing more takes its replica out of the game, and the others go on. covers: JC-67
 * JC-152 (a stream) */
static void a_broken_disk_leads_nobody(void)
{
    static struct cluster c;
    begin(&c, 7, "");
    lead(&c, 2);
    CU_ASSERT(says(&c, "s", "", "\"seq\":1"));
    struct sim_client *o = operator_of(c.servers[2]);
    CU_ASSERT(sim_client_ask(o, "$SYS.REQ.SERVER.PING.HEALTHZ", "", "\"status\":\"ok\"", 20, SECOND) >= 0);
    sim_disk_fail(sim_server_disk(c.servers[2]),
                  (struct sim_disk_rule){
                      .ops = SIM_OP(SIM_WRITE) | SIM_OP(SIM_SYNC), .path = "*/streams/S/*", .error = -EIO});
    for (int i = 0; i < 20; i++)
        CU_ASSERT(says(&c, "s", "", "\"stream\":\"S\""));
    CU_ASSERT(sim_client_ask(o, "$SYS.REQ.SERVER.PING.HEALTHZ", "",
                             " S' is not current: stream write error\"", 60, SECOND) >= 0);
    CU_ASSERT(sim_client_ask(c.client, INFO, "", "\"leader\":\"s3\"", 5, SECOND) < 0);
    sim_server_free(c.servers[0]);
}

/* The streams of a server whose disk is full are led by the others, and its operator hears of it.
 * covers: JC-158 (no other stream stops) */
static void a_full_disk_leads_nobody(void)
{
    static struct cluster c;
    begin(&c, 8, "");
    CU_ASSERT(says(&c, "$JS.API.STREAM.CREATE.M",
                   "{\"name\":\"M\",\"subjects\":[\"m\"],\"storage\":\"memory\"}", "config"));
    lead(&c, 2);
    sim_client_send(c.operator, "SUB $JS.EVENT.ADVISORY.SERVER.> 2\r\n");
    sim_client_sync(c.operator);
    sim_disk_limit(sim_server_disk(c.servers[2]), 1, 0);
    for (int i = 0; i < 20; i++)
        CU_ASSERT(says(&c, "s", "some text", "\"stream\":\"S\""));
    CU_ASSERT(says(&c, "m", "", "\"stream\":\"M\""));
    sim_client_expect(c.operator, "server_out_of_space\"");
    sim_client_expect(c.operator, "\"server\":\"s3\"");
    sim_client_expect(c.operator, "\"stream\":\"S\",\"cluster\":\"c\"}");
    CU_ASSERT(sim_client_ask(c.client, INFO, "", "\"leader\":\"s3\"", 5, SECOND) < 0);
    sim_server_free(c.servers[0]);
}

/* Most servers of a stream are gone: it waits for them, until an operator says that they do not come back.
 * covers: JC-130 */
static void only_who_was_removed_is_given_up(void)
{
    static struct cluster c;
    begin(&c, 9, "");
    sim_server_end(c.servers[1], SIM_END_KILL);
    sim_server_end(c.servers[2], SIM_END_KILL);
    sim_server_run(c.servers[0], 200 * SECOND);
    CU_ASSERT(sim_client_ask(c.client, INFO, "", "\"leader\"", 10, SECOND) < 0);
    CU_ASSERT(sim_client_ask(c.operator, "$JS.API.META.RESCUE", "{\"quorum_needed\":1}", "new_quorum", 5,
                             SECOND) >= 0);
    CU_ASSERT(
        sim_client_ask(c.operator, "$JS.API.SERVER.REMOVE", "{\"peer\":\"s2\"}", "success", 60, SECOND) >= 0);
    CU_ASSERT(sim_client_ask(c.client, INFO, "", "\"leader\"", 60, SECOND) < 0);
    CU_ASSERT(
        sim_client_ask(c.operator, "$JS.API.SERVER.REMOVE", "{\"peer\":\"s3\"}", "success", 60, SECOND) >= 0);
    CU_ASSERT(sim_client_ask(c.client, INFO, "", "\"leader\":\"s1\"", 60, SECOND) >= 0);
    CU_ASSERT(says(&c, "s", "", "\"stream\":\"S\""));
    sim_server_free(c.servers[0]);
}

/* Most servers are gone for good, and as many new ones come as a new cluster would expect. They must not
 * elect one of themselves, whose table is empty. */
static void new_servers_do_not_found_a_cluster_beside_an_old_one(void)
{
    static struct cluster c;
    for (int64_t round = 0; round < 6; round++) {
        begin(&c, 20 + (uint64_t)round, "");
        CU_ASSERT(says(&c, "s", "", "\"seq\":1"));
        sim_server_end(c.servers[1], SIM_END_KILL);
        sim_server_end(c.servers[2], SIM_END_KILL);
        sim_server_run(c.servers[0], round * round * SECOND);
        for (unsigned number = 4; number <= 6; number++)
            sim_server_beside(c.servers[0], 1, config(&c, number, "jetstream { store_dir: \"/data\" }\n"));
        sim_server_run(c.servers[0], 60 * SECOND);
        CU_ASSERT(sim_client_ask(c.client, "$JS.API.STREAM.NAMES", "", "\"err_code\":10008", 1, SECOND) >= 0);
        CU_ASSERT(sim_client_ask(c.operator, "$JS.API.META.RESCUE", "{\"quorum_needed\":1}", "new_quorum", 5,
                                 SECOND) >= 0);
        CU_ASSERT(sim_client_ask(c.operator, "$JS.API.SERVER.REMOVE", "{\"peer\":\"s2\"}", "success", 60,
                                 SECOND) >= 0);
        CU_ASSERT(sim_client_ask(c.operator, "$JS.API.SERVER.REMOVE", "{\"peer\":\"s3\"}", "success", 60,
                                 SECOND) >= 0);
        CU_ASSERT(sim_client_ask(c.client, "s", "", "\"stream\":\"S\"", 120, SECOND) >= 0);
        CU_ASSERT(says(&c, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":1}", "\"subject\":\"s\""));
        sim_server_free(c.servers[0]);
    }
}

/* Streams that the table does not have may be all that is left of something: they stay on the disk. The one
 * that is missing comes from the others. covers: JC-154 (they stay) */
static void what_the_table_does_not_have_stays(void)
{
    static struct cluster c;
    struct disk_stat found;
    begin(&c, 10, "");
    CU_ASSERT(says(&c, "s", "", "\"seq\":1"));
    stop(&c, 2);
    struct disk *d = sim_disk_base(sim_server_disk(c.servers[2]));
    CU_ASSERT_EQUAL(disk_rename(d, STREAMS "S", STREAMS "X"), 0);
    sim_server_again(c.servers[2], c.config);
    sim_server_run(c.servers[0], 120 * SECOND);
    CU_ASSERT_EQUAL(disk_stat(d, STREAMS "X", &found), 0);
    CU_ASSERT(says(&c, "$JS.API.STREAM.INFO.X", "", "\"err_code\":10059"));
    lead(&c, 2);
    CU_ASSERT(says(&c, INFO, "", "\"messages\":1,"));
    sim_server_free(c.servers[0]);
}

/* An answer that waits for somebody who knows more is not given by a server that stops. covers: JC-89 */
static void who_stops_answers_nothing_late(void)
{
    static struct cluster c;
    static const char lost[] = "$JS.API.STREAM.INFO.T";
    begin(&c, 11, "");
    CU_ASSERT(
        says(&c, "$JS.API.STREAM.CREATE.T", "{\"name\":\"T\",\"placement\":{\"tags\":[\"s3\"]}}", "config"));
    for (int i = 0; i < 10 && sim_client_ask(c.operator, JSZ, "", "\"leader\":\"s2\"", 3, SECOND / 5) < 0;
         i++)
        sim_client_ask(c.operator, "$JS.API.META.LEADER.STEPDOWN", "{\"placement\":{\"preferred\":\"s2\"}}",
                       "success", 1, SECOND / 5);
    CU_ASSERT(sim_client_ask(c.operator, JSZ, "", "\"leader\":\"s2\"", 30, SECOND / 5) >= 0);
    stop(&c, 2);
    CU_ASSERT(sim_client_ask(c.client, lost, "", "\"err_code\":10118", 30, SECOND) >= 0);
    sim_server_run(c.servers[0], 2 * SECOND);
    sim_client_sync(c.client);
    sim_client_send(c.client, "PUB %s _A.1 0\r\n\r\n", lost);
    sim_server_run(c.servers[0], 100 * MS);
    stop(&c, 1);
    sim_server_run(c.servers[0], 3 * SECOND);
    CU_ASSERT_PTR_NULL(strstr(sim_client_text(c.client), "err_code"));
    sim_server_free(c.servers[0]);
}

/* A group of which more servers were expected than have JetStream gets a size that it can reach.
 * covers: JC-5 */
static void servers_without_jetstream_do_not_count(void)
{
    static struct cluster c;
    begin(&c, 12, "");
    for (int i = 0; i < SERVERS; i++) {
        const struct js_cluster *its = js_node_cluster(sim_server_core(c.servers[i])->jetstream);
        if (js_cluster_leads(its))
            (void)js_group_event(js_cluster_meta(its),
                                 (struct raft_event){.type = RAFT_EV_BOOT_SIZE, .index = SERVERS + 2});
    }
    CU_ASSERT(sim_client_ask(c.operator, JSZ, "", "\"cluster_size\":5", 10, SECOND / 5) >= 0);
    for (unsigned more = 1; more <= 2; more++)
        sim_server_beside(c.servers[0], 1, config(&c, SERVERS + more, ""));
    CU_ASSERT(sim_client_ask(c.operator, JSZ, "", "\"cluster_size\":3", 90, SECOND) >= 0);
    sim_server_free(c.servers[0]);
}

/* The members of a new consumer's group do not meet at once, and no server is ill for that. covers: JC-153 */
static void a_new_consumer_is_not_ill(void)
{
    static struct cluster c;
    static const char make[] = "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\"}}";
    begin(&c, 13, "");
    CU_ASSERT(
        sim_client_ask(c.operator, "$SYS.REQ.SERVER.PING.HEALTHZ", "", "\"status\":\"ok\"", 20, SECOND) >= 0);
    sim_client_send(c.client, "PUB $JS.API.CONSUMER.CREATE.S.c _A.1 %zu\r\n%s\r\n", strlen(make), make);
    CU_ASSERT(sim_client_ask(c.operator, "$SYS.REQ.SERVER.PING.HEALTHZ", "", "unavailable", 2, 5 * MS) < 0);
    CU_ASSERT(says(&c, "$JS.API.CONSUMER.INFO.S.c", "", "\"raft_group\":\"C-R3F-"));
    sim_server_free(c.servers[0]);
}

/* Who deletes a stream that nobody leads, or its consumer, is answered all the same. */
static void what_nobody_leads_can_be_deleted(void)
{
    static struct cluster c;
    static const char make[] = "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\"}}";
    begin(&c, 14, "");
    CU_ASSERT(says(&c, "$JS.API.CONSUMER.CREATE.S.c", make, "consumer_create_response"));
    sim_server_end(c.servers[1], SIM_END_KILL);
    sim_server_end(c.servers[2], SIM_END_KILL);
    CU_ASSERT(sim_client_ask(c.operator, "$JS.API.META.RESCUE", "{\"quorum_needed\":1}", "new_quorum", 60,
                             SECOND) >= 0);
    CU_ASSERT(says(&c, "$JS.API.CONSUMER.DELETE.S.c", "", "\"success\":true"));
    CU_ASSERT(says(&c, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
    sim_server_free(c.servers[0]);
}

static const struct unit_test tests[] = {
    UNIT_TEST(first_stream_of_a_new_cluster),
    UNIT_TEST(silence_is_not_the_end),
    UNIT_TEST(a_leader_that_stops_hands_over),
    UNIT_TEST(a_lame_duck_leads_nobody),
    UNIT_TEST(the_periodic_meta_snapshot_is_left_to_the_storage),
    UNIT_TEST(the_tables_log_is_as_long_as_configured),
    UNIT_TEST(a_removed_server_uses_nothing),
    UNIT_TEST(a_broken_disk_leads_nobody),
    UNIT_TEST(a_full_disk_leads_nobody),
    UNIT_TEST(only_who_was_removed_is_given_up),
    UNIT_TEST(new_servers_do_not_found_a_cluster_beside_an_old_one),
    UNIT_TEST(what_the_table_does_not_have_stays),
    UNIT_TEST(who_stops_answers_nothing_late),
    UNIT_TEST(servers_without_jetstream_do_not_count),
    UNIT_TEST(a_new_consumer_is_not_ill),
    UNIT_TEST(what_nobody_leads_can_be_deleted),
};
UNIT_MAIN("what clusters do when", tests)
