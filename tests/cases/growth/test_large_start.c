/* The start of a server whose streams were written until it was killed. Jobs recover them, and here no job
 * ends until the test allows it. Clients are admitted meanwhile only if a store is large. What they send to a
 * stream or consumer then waits for it, and the loops sleep. */
#include "jetstream/directory/stored.h"
#include "net/mailbox.h"
#include "sim/sim_disk.h"
#include "sim/sim_server.h"
#include "unit.h"

#include <string.h>

#define SECOND  INT64_C(1000000000)
#define MS      INT64_C(1000000)
#define HEALTHZ "$SYS.REQ.SERVER.PING.HEALTHZ"
#define VARZ    "$SYS.REQ.SERVER.PING.VARZ"
#define INFO    "$JS.API.STREAM.INFO."
#define STREAMS "/data/jetstream/A/streams/"
#define NEXT    "$JS.API.CONSUMER.MSG.NEXT.Q.C"
#define WELL    "\"status\":\"ok\""

enum { SERVERS = 3, MESSAGES = 30, SIZE = 40000, MANY = 200 };

struct world {
    struct sim_server *servers[SERVERS];
    struct sim_client *client, *operator; /* of the first server */
    char config[1024];
};

static unsigned resumes;               /* of mailboxes that have messages left */
static struct sim_server *slow_server; /* It needs 10 ms to read a stream's metadata. NULL: none does. */
static unsigned read_before_ready;     /* streams that it has read before it opened its port */

void __real_mailbox_again(struct mailbox *m);
void __wrap_mailbox_again(struct mailbox *m);
bool __real_stored_read_config(struct stored_account account, const char *dir, const char *name,
                               int64_t *created, struct stream_config *config, char *offline);
bool __wrap_stored_read_config(struct stored_account account, const char *dir, const char *name,
                               int64_t *created, struct stream_config *config, char *offline);

void __wrap_mailbox_again(struct mailbox *m)
{
    resumes++;
    __real_mailbox_again(m);
}

static void thaw(void *server)
{
    sim_env_freeze(sim_server_env(server), false);
}

bool __wrap_stored_read_config(struct stored_account account, const char *dir, const char *name,
                               int64_t *created, struct stream_config *config, char *offline)
{
    if (slow_server != NULL && server_port(sim_server_core(slow_server)) == 0 &&
        ++read_before_ready % 16 == 0) {
        sim_env_freeze(sim_server_env(slow_server), true);
        sched_after(sim_server_sched(slow_server), 160 * MS, thaw, slow_server);
    }
    return __real_stored_read_config(account, dir, name, created, config, offline);
}

static const char *config(struct world *w, unsigned number, bool cluster)
{
    int n = snprintf(w->config, sizeof w->config,
                     "server_tags: [s%u]\nserver_name: s%u\nlisten: \"10.0.0.%u:4222\"\nno_auth_user: "
                     "a\nsystem_account: SYS\n"
                     "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n"
                     "accounts { SYS { users: [{user: s, password: s}] }, A { jetstream: enabled, users: "
                     "[{user: a, password: a}] } }\n",
                     number, number, number);
    if (cluster)
        snprintf(w->config + n, sizeof w->config - (size_t)n,
                 "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [ \"nats://10.0.0.1:6222\", "
                 "\"nats://10.0.0.2:6222\", \"nats://10.0.0.3:6222\" ] }\n",
                 number);
    return w->config;
}

static void join(struct world *w)
{
    w->client = sim_client_new(w->servers[0], true);
    sim_client_send(w->client, "SUB _A.* 1\r\n");
    w->operator = sim_client_new(w->servers[0], false);
    sim_client_send(w->operator,
                    "CONNECT {\"verbose\":false,\"user\":\"s\",\"pass\":\"s\"}\r\nSUB _A.* 1\r\n");
    sim_client_sync(w->operator);
}

static void ask(struct sim_client *who, const char *subject, const char *body)
{
    sim_client_send(who, "PUB %s _A.1 %zu\r\n%s\r\n", subject, strlen(body), body);
}

static bool says(struct sim_client *who, const char *subject, const char *body, const char *wanted)
{
    return sim_client_ask(who, subject, body, wanted, 60, SECOND / 5) >= 0;
}

/* What is asked once is answered at once with that text. */
#define ANSWERS(w, subject, wanted)                                             \
    do {                                                                        \
        ask((w)->operator, subject, "");                                        \
        sim_client_expect((w)->operator, "MSG _A.1 1 ");                        \
        CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_sync((w)->operator), wanted)); \
    } while (0)

/* A stream of several blocks. */
static void fill(struct world *w, const char *name, int replicas)
{
    static char body[SIZE + 1];
    char subject[64], make[200], count[32];
    memset(body, 'x', SIZE);
    snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.%s", name);
    snprintf(make, sizeof make,
             "{\"name\":\"%s\",\"subjects\":[\"%s\"],\"num_replicas\":%d,\"max_bytes\":2000000}", name, name,
             replicas);
    CU_ASSERT_FATAL(says(w->client, subject, make, "\"created\""));
    for (int i = 0; i < MESSAGES; i++)
        CU_ASSERT_FATAL(says(w->client, name, body, "\"seq\""));
    snprintf(subject, sizeof subject, INFO "%s", name);
    snprintf(count, sizeof count, "\"messages\":%d", MESSAGES);
    CU_ASSERT_FATAL(says(w->client, subject, "", count));
}

static void begin(struct world *w, uint64_t seed, bool cluster)
{
    w->servers[0] = sim_server_with_disk(seed, 2, config(w, 1, cluster));
    for (unsigned i = 1; cluster && i < SERVERS; i++)
        w->servers[i] = sim_server_beside(w->servers[0], 2, config(w, i + 1, true));
    join(w);
}

static void make_large(struct disk *disk)
{
    struct disk_file *f;
    CU_ASSERT_FATAL(disk_open(disk, STREAMS "S/msgs/padding", DISK_WRITE | DISK_CREATE, &f) == 0);
    CU_ASSERT_EQUAL(disk_truncate(f, UINT64_C(64) << 20), 0);
    disk_close(f);
}

/* The first server is killed, and starts again while no job ends. Nothing but the blocks tells what its
 * streams have. */
static void start_again(struct world *w, bool cluster)
{
    static const char *const indexes[] = {STREAMS "Q/msgs/index.db", STREAMS "R/msgs/index.db",
                                          STREAMS "S/msgs/index.db", STREAMS "T/msgs/index.db",
                                          STREAMS "U/msgs/index.db"};
    struct sim_disk *disk = sim_server_disk(w->servers[0]);
    sim_server_end(w->servers[0], SIM_END_KILL);
    sim_disk_start(disk);
    for (int i = 0; i < 5; i++)
        (void)disk_unlink(sim_disk_base(disk), indexes[i]); /* there may be none */
    if (!cluster)
        make_large(sim_disk_base(disk));
    sim_hold_jobs(sim_server_host(w->servers[0]), true);
    sim_server_again(w->servers[0], config(w, 1, cluster));
    join(w);
}

static unsigned count_of(const char *text, const char *wanted)
{
    unsigned count = 0;
    for (; (text = strstr(text, wanted)) != NULL; text++)
        count++;
    return count;
}

/* Makes the work queue Q with two jobs, of which the consumer C has delivered the first. Writes the subject
 * that acknowledges that job. */
static void make_queue(struct world *w, char ack[128])
{
    CU_ASSERT_FATAL(says(w->client, "$JS.API.STREAM.CREATE.Q",
                         "{\"name\":\"Q\",\"retention\":\"workqueue\","
                         "\"placement\":{\"tags\":[\"s1\"]}}",
                         "\"created\""));
    CU_ASSERT_FATAL(says(w->client, "$JS.API.CONSUMER.CREATE.Q.C",
                         "{\"stream_name\":\"Q\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":"
                         "\"explicit\",\"ack_wait\":3600000000000}}",
                         "\"created\""));
    CU_ASSERT_FATAL(says(w->client, "Q", "first", "\"seq\":1"));
    CU_ASSERT_FATAL(says(w->client, "Q", "second", "\"seq\":2"));
    ask(w->client, NEXT, "1");
    const char *line = strstr(sim_client_expect(w->client, "first"), "$JS.ACK.");
    CU_ASSERT_FATAL(line != NULL && sscanf(line, "%127s", ack) == 1);
    sim_server_run(w->servers[0], 2 * SECOND); /* The consumer saves its state. */
}

/* Sends what clients buffer during a restart, while Q is not open. All of it has to wait, and take effect. */
static void use_queue_while_it_opens(struct world *w, const char *ack)
{
    sim_client_send(w->client, "PUB %s 0\r\n\r\nPUB Q 5\r\nthird\r\n", ack);
    ask(w->client, NEXT, "2");
    sim_server_run(w->servers[0], SECOND);
    CU_ASSERT_EQUAL(sim_client_count(w->client, "MSG"), 0);
    resumes = 0;
    sim_server_run(w->servers[0], 100 * MS);
    CU_ASSERT(resumes < 100);
    sim_hold_jobs(sim_server_host(w->servers[0]), false);
    sim_client_expect(w->client, "second");
    sim_client_expect(w->client, "third");
    CU_ASSERT(says(w->client, INFO "Q", "", "\"messages\":2,"));
}

static void messages_wait_for_a_large_store(void)
{
    static struct world w;
    char ack[128];
    begin(&w, 1, false);
    fill(&w, "S", 1);
    make_queue(&w, ack);
    start_again(&w, false);
    ANSWERS(&w, HEALTHZ, "' is not recovered yet\""); /* Q or S, whichever the server lists first */
    ANSWERS(&w, VARZ, "\"server_id\"");
    use_queue_while_it_opens(&w, ack);
    CU_ASSERT(says(w.client, INFO "S", "", "\"messages\":30"));
    CU_ASSERT(says(w.operator, HEALTHZ, "", WELL));
    sim_server_free(w.servers[0]);
}

static void requests_wait_for_a_large_store(void)
{
    static struct world w;
    begin(&w, 1, false);
    fill(&w, "S", 1);
    start_again(&w, false);
    ANSWERS(&w, HEALTHZ,
            "\"status_code\":503,\"error\":\"JetStream stream 'A \\u003e S' is not recovered yet\"");
    ask(w.client, INFO "S", "");
    sim_server_run(w.servers[0], SECOND);
    CU_ASSERT_EQUAL(sim_client_count(w.client, "MSG"), 0);
    sim_hold_jobs(sim_server_host(w.servers[0]), false);
    sim_client_expect(w.client, "\"messages\":30");
    sim_server_free(w.servers[0]);
}

/* However long the metadata takes to read, the first client finds every stream. */
static void no_client_comes_before_all_streams_have_subscribed(void)
{
    static struct world w;
    char subject[64];
    begin(&w, 4, false);
    fill(&w, "S", 1);
    for (int i = 0; i < MANY; i++) {
        char config[32];
        snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.T%d", i);
        snprintf(config, sizeof config, "{\"name\":\"T%d\"}", i);
        CU_ASSERT_FATAL(says(w.client, subject, config, "\"created\""));
    }
    slow_server = w.servers[0];
    start_again(&w, false);
    slow_server = NULL;
    CU_ASSERT_EQUAL(read_before_ready, MANY + 1);
    for (int i = 0; i < MANY; i++) {
        snprintf(subject, sizeof subject, "T%d", i);
        ask(w.client, subject, "x");
    }
    sim_hold_jobs(sim_server_host(w.servers[0]), false);
    sim_server_run(w.servers[0], 2 * SECOND);
    CU_ASSERT_EQUAL(count_of(sim_client_sync(w.client), "\"seq\":1}"), MANY);
    sim_server_free(w.servers[0]);
}

static void a_member_holds_messages_for_its_own_streams(void)
{
    static struct world w;
    char ack[128];
    begin(&w, 5, true);
    CU_ASSERT_FATAL(says(w.operator, HEALTHZ, "", WELL));
    sim_server_run(w.servers[0], 3 * SECOND);
    make_queue(&w, ack);
    start_again(&w, true);
    CU_ASSERT(says(w.operator, HEALTHZ, "", "'A \\u003e Q' is not current: stream not found"));
    use_queue_while_it_opens(&w, ack);
    sim_server_free(w.servers[0]);
}

/* Streams with one and with three replicas. What is asked of them waits, in its order. */
static void in_a_cluster(void)
{
    static struct world w;
    begin(&w, 2, true);
    fill(&w, "R", 3);
    fill(&w, "S", 1);
    fill(&w, "T", 1);
    fill(&w, "U", 1);
    start_again(&w, true);
    CU_ASSERT(says(w.operator, HEALTHZ, "", "is not current: stream not found"));
    ANSWERS(&w, VARZ, "\"server_id\"");
    sim_hold_jobs(sim_server_host(w.servers[0]), false);
    CU_ASSERT(says(w.client, INFO "R", "", "\"messages\":30"));
    CU_ASSERT(says(w.client, INFO "S", "", "\"messages\":30"));
    CU_ASSERT(says(w.client, INFO "T", "", "\"messages\":30"));
    CU_ASSERT(says(w.client, INFO "U", "", "\"messages\":30"));
    CU_ASSERT(says(w.operator, HEALTHZ, "", WELL));
    sim_server_free(w.servers[0]);
}

/* It is stopped while it reads them, at any moment, and loses nothing. */
static void stopped_meanwhile(void)
{
    static struct world w;
    static const char *const names[] = {"R", "S", "T"};
    for (int cluster = 0; cluster < 2; cluster++) {
        begin(&w, 3, cluster);
        for (int i = 0; i < 3; i++)
            fill(&w, names[i], cluster && i == 0 ? 3 : 1);
        for (int i = 0; i < 12; i++) {
            start_again(&w, cluster);
            sim_server_run(w.servers[0], i * (cluster ? 500 : 1) * MS);
            sim_hold_jobs(sim_server_host(w.servers[0]), false);
            sim_server_run(w.servers[0], i % 4 * MS / 2);
            sim_server_end(w.servers[0], SIM_END_STOP);
            sim_server_again(w.servers[0], config(&w, 1, cluster));
            join(&w);
        }
        for (int i = 0; i < 3; i++) {
            char subject[64];
            snprintf(subject, sizeof subject, INFO "%s", names[i]);
            CU_ASSERT(says(w.client, subject, "", "\"messages\":30"));
        }
        sim_server_free(w.servers[0]);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(messages_wait_for_a_large_store),
    UNIT_TEST(requests_wait_for_a_large_store),
    UNIT_TEST(no_client_comes_before_all_streams_have_subscribed),
    UNIT_TEST(a_member_holds_messages_for_its_own_streams),
    UNIT_TEST(in_a_cluster),
    UNIT_TEST(stopped_meanwhile),
};
UNIT_MAIN("the start with large streams", tests)
