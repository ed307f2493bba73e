/* A server keeps to its budgets of memory and descriptors. The simulated process has the size of the budget's
 * parts, plus a base that a test may raise. */
#include "base/descriptors.h"
#include "base/memory_budget.h"
#include "sim/cluster_rig.h"
#include "sim/json_edit.h"
#include "sim/sim_bytes.h"
#include "unit.h"

#define MIB (INT64_C(1) << 20)

enum { SIZE = 8000, STUCK = 8 };

static struct cluster_rig rig;
static struct memory_budget budget;
static int64_t base, peak;
static unsigned unlimited_servers; /* So many of the next servers start without the budget. */

static int64_t measure(void *ctx, bool reclaim)
{
    int64_t size = base;
    (void)ctx;
    (void)reclaim;
    for (int i = 0; i < MEMORY_PARTS; i++)
        size += budget.parts[i];
    peak = size > peak ? size : peak;
    return size;
}

struct sim_env *__real_sim_env_new(struct sim_host *, struct disk *);
struct sim_env *__wrap_sim_env_new(struct sim_host *, struct disk *);

struct sim_env *__wrap_sim_env_new(struct sim_host *host, struct disk *disk)
{
    struct sim_env *e = __real_sim_env_new(host, disk);
    if (disk != NULL && unlimited_servers > 0)
        unlimited_servers--;
    else if (disk != NULL && budget.limit > 0)
        sim_env_base(e)->memory = &budget;
    return e;
}

static void open_limited(void)
{
    budget = (struct memory_budget){.limit = 16 * MIB, .measure = measure};
    base = peak = 4 * MIB;
    rig_open(&rig, 1, 1, "");
}

/* Whatever was counted has been given back. */
static void close_limited(void)
{
    CU_ASSERT(peak < budget.limit);
    rig_close(&rig);
    for (int i = 0; i < MEMORY_INDEXES; i++)
        CU_ASSERT_EQUAL(budget.parts[i], 0);
    budget.limit = 0;
}

static void create_stream(const char *storage)
{
    char body[128];
    snprintf(body, sizeof body,
             "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"allow_atomic\":true,\"storage\":\"%s\"}", storage);
    CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.S", body, "did_create"));
}

static void create_consumer(unsigned n)
{
    char subject[64], body[128];
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.S.C%u", n);
    snprintf(body, sizeof body, "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C%u\"}}", n);
    CU_ASSERT(rig_expect(&rig, 0, subject, body, "num_pending"));
}

static struct sim_client *subscriber(const char *subject, unsigned n)
{
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_client_send(c, "SUB %s.%u 3\r\n", subject, n);
    sim_client_sync(c);
    sim_client_pause(c, true);
    return c;
}

static void publish(struct sim_client *c, const char *subject, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        sim_client_send(c, "PUB %s %d\r\n%0*d\r\n", subject, SIZE, SIZE, 0);
        if (i % 10 == 9)
            sim_client_sync(c);
    }
}

static unsigned read_all(struct sim_client *c, const char *text)
{
    sim_client_pause(c, false);
    rig_run(&rig, RIG_SECOND / 2);
    return sim_client_count(c, text);
}

static void the_largest_backlogs_are_closed(void)
{
    open_limited();
    struct sim_client *publisher = rig_client(&rig, 0, false), *small = subscriber("small", 0);
    for (unsigned i = 0; i < STUCK; i++)
        subscriber("large", 0);
    publish(publisher, "small.0", 100);
    publish(publisher, "large.0", 400);
    CU_ASSERT(budget.closed > 0 && budget.closed < STUCK);
    CU_ASSERT_EQUAL(read_all(small, "MSG small.0"), 100);
    CU_ASSERT_PTR_NULL(strstr(rig_monitor(&rig, 0, "VARZ"), "\"slow_consumers\":0"));
    close_limited();
}

static void a_backlog_that_is_not_the_cause_stays(void)
{
    open_limited();
    base = 15 * MIB;
    struct sim_client *c = subscriber("small", 0);
    publish(rig_client(&rig, 0, false), "small.0", 50);
    rig_run(&rig, 2 * RIG_SECOND);
    CU_ASSERT_EQUAL(read_all(c, "MSG small.0"), 50);
    close_limited();
}

static void consumers_pause_and_lose_nothing(void)
{
    struct sim_client *workers[STUCK];
    open_limited();
    create_stream("file");
    CU_ASSERT(rig_publish(&rig, 0, 1, 250, 1, SIZE));
    for (unsigned i = 0; i < STUCK; i++) {
        create_consumer(i);
        workers[i] = subscriber("to", i);
        sim_client_send(workers[i], "PUB $JS.API.CONSUMER.MSG.NEXT.S.C%u to.%u 3\r\n250\r\n", i, i);
    }
    rig_run(&rig, 2 * RIG_SECOND);
    CU_ASSERT_EQUAL(memory_budget_pressure(&budget), MEMORY_SHORT);
    CU_ASSERT(budget.parts[MEMORY_CACHES] < MIB / 2);
    for (unsigned i = 0; i < STUCK; i++)
        CU_ASSERT_EQUAL(read_all(workers[i], "message-"), 250);
    CU_ASSERT_EQUAL(budget.closed, 0);
    close_limited();
}

static void a_memory_stream_refuses_messages_until_there_is_room(void)
{
    open_limited();
    create_stream("memory");
    publish(rig_client(&rig, 0, false), "s.0", 2000);
    CU_ASSERT(rig_expect(&rig, 0, "s.0", "x", "10023"));
    CU_ASSERT(budget.parts[MEMORY_STREAMS] > 9 * MIB);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.PURGE.S", "", "\"success\":true"));
    CU_ASSERT(rig_await(&rig, 0, "s.0", "x", "{\"stream\""));
    close_limited();
}

/* Returns true if a publish to the subject is stored, and false if it is refused for lack of memory. */
static bool is_stored(const char *subject, const char *headers)
{
    struct sim_client *c = rig_client(&rig, 0, false);
    size_t len = strlen(headers) + sizeof "NATS/1.0\r\n\r\n" - 1;
    sim_client_send(c, "HPUB %s _A.p %zu %zu\r\nNATS/1.0\r\n%s\r\nx\r\n", subject, len, len + 1, headers);
    rig_run(&rig, RIG_SECOND / 2);
    const char *reply = sim_client_sync(c);
    CU_ASSERT_PTR_NOT_NULL(strstr(reply, "\"seq\""));
    return strstr(reply, "10023") == NULL;
}

static void set_base(int64_t percent)
{
    base = budget.limit / 100 * percent;
    rig_run(&rig, 2 * RIG_SECOND);
}

static void a_soft_limit_refuses_nothing_below_the_ceiling(void)
{
    open_limited();
    budget.ceiling = 2 * budget.limit;
    create_stream("memory");
    set_base(120);
    CU_ASSERT(is_stored("s.0", "") && memory_budget_pressure(&budget) == MEMORY_SHORT);
    struct sim_client *slow = subscriber("small", 0);
    publish(rig_client(&rig, 0, false), "small.0", 400);
    CU_ASSERT_EQUAL(read_all(slow, "MSG small.0"), 400);
    set_base(175);
    CU_ASSERT(!is_stored("s.0", ""));
    CU_ASSERT(peak < budget.ceiling);
    peak = 0;
    base = 4 * MIB;
    close_limited();
}

static void backlogs_alone_do_not_exceed_a_soft_limit(void)
{
    open_limited();
    budget.ceiling = 100 * budget.limit;
    for (unsigned i = 0; i < STUCK; i++)
        subscriber("large", 0);
    publish(rig_client(&rig, 0, false), "large.0", 400);
    CU_ASSERT(budget.closed > 0 && budget.closed < STUCK);
    close_limited();
}

static void a_full_server_takes_messages_that_replace_others(void)
{
    static const struct {
        const char *limit, *headers;
        bool same_subject, other_subject;
    } cases[] = {
        {"\"max_msgs_per_subject\":1", "", true, false},
        {"\"max_msgs_per_subject\":2", "", false, false},
        {"\"max_msgs\":1", "", true, true},
        {"\"max_msgs\":2", "", false, false},
        {"\"max_bytes\":40", "", true, true},
        {"\"max_bytes\":4000", "", false, false},
        {"\"allow_rollup_hdrs\":true", "Nats-Rollup: sub\r\n", true, false},
        {"\"allow_rollup_hdrs\":true", "Nats-Rollup: all\r\n", true, true},
    };
    char body[128];
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        open_limited();
        snprintf(body, sizeof body, "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"storage\":\"memory\",%s}",
                 cases[i].limit);
        CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.S", body, "did_create"));
        CU_ASSERT(is_stored("s.0", ""));
        set_base(87);
        CU_ASSERT_EQUAL(is_stored("s.0", cases[i].headers), cases[i].same_subject);
        CU_ASSERT_EQUAL(is_stored("s.1", cases[i].headers), cases[i].other_subject);
        set_base(92);
        CU_ASSERT(!is_stored("s.0", cases[i].headers));
        close_limited();
    }
}

/* Returns how many of so many messages an atomic batch takes before a reply has the error. */
static unsigned stage(const char *id, unsigned count, const char *error)
{
    char hdr[96];
    struct sim_client *c = rig_client(&rig, 0, false);
    for (unsigned n = 0; n < count; n++) {
        int len = snprintf(hdr, sizeof hdr,
                           "NATS/1.0\r\nNats-Batch-Id: %s\r\nNats-Batch-Sequence: %u\r\n\r\n", id, n + 1);
        sim_client_send(c, "HPUB s.0 _A.b %d %d\r\n%s%0*d\r\n", len, len + SIZE, hdr, SIZE, 0);
        rig_run(&rig, 5 * RIG_MS);
        if (strstr(sim_client_sync(c), error) != NULL)
            return n;
    }
    return count;
}

static void open_batches_keep_to_the_memory_limit(void)
{
    open_limited();
    create_stream("file");
    unsigned taken = stage("a", 900, "10023");
    CU_ASSERT(taken > 300 && taken < 500);
    CU_ASSERT_EQUAL(stage("b", 10, "err_code"), 10);
    close_limited();
}

static void open_batches_share_the_quota_of_their_account(void)
{
    rig_open(&rig, 1, 1, "");
    rig.limits = "{max_file: 100000}";
    CU_ASSERT(rig_reload(&rig, 0));
    create_stream("file");
    CU_ASSERT_EQUAL(stage("a", 8, "err_code"), 8);
    CU_ASSERT_EQUAL(stage("b", 8, "10002"), 4);
    rig_run(&rig, 11 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.INFO", "", "\"storage\":0,"));
    rig_close(&rig);
}

static size_t descriptors_of(unsigned server)
{
    return descriptors_held(sim_env_base(sim_server_env(rig.servers[server]))->disk);
}

static void idle_replicas_hold_no_descriptor(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3"));
    for (unsigned i = 0; i < 10; i++)
        create_consumer(i);
    rig_kill(&rig, 1);
    rig_start(&rig, 1);
    CU_ASSERT(rig_await_copy(&rig, 1, 0) && rig_publish(&rig, 0, 1, 5, 1, 100));
    CU_ASSERT(descriptors_of(1) > 0 && descriptors_of(1) <= 6);
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT_EQUAL(descriptors_of(0) + descriptors_of(1) + descriptors_of(2), 0);
    rig_close(&rig);
}

static void many_new_mirrors_keep_to_the_memory_limit(void)
{
    enum { MIRRORS = 12 };
    char text[64];
    open_limited();
    create_stream("file");
    struct sim_client *c = rig_client(&rig, 0, false);
    publish(c, "s.0", 400);
    for (unsigned i = 0; i < MIRRORS; i++) {
        int len = snprintf(text, sizeof text, "{\"name\":\"M%u\",\"mirror\":{\"name\":\"S\"}}", i);
        sim_client_send(c, "PUB $JS.API.STREAM.CREATE.M%u _A.m %d\r\n%s\r\n", i, len, text);
    }
    for (unsigned i = 0; i < MIRRORS; i++) {
        snprintf(text, sizeof text, "$JS.API.STREAM.INFO.M%u", i);
        CU_ASSERT(rig_await(&rig, 0, text, "", "\"messages\":400,"));
    }
    close_limited();
}

static void a_consumer_pauses_before_it_would_be_closed(void)
{
    open_limited();
    create_stream("file");
    CU_ASSERT(rig_publish(&rig, 0, 1, 250, 1, SIZE));
    create_consumer(0);
    rig_run(&rig, 10 * RIG_SECOND);
    base = 29 * MIB / 2;
    rig_run(&rig, 2 * RIG_SECOND);
    struct sim_client *c = subscriber("to", 0);
    sim_client_send(c, "PUB $JS.API.CONSUMER.MSG.NEXT.S.C0 to.0 3\r\n250\r\n");
    rig_run(&rig, 2 * RIG_SECOND);
    CU_ASSERT_EQUAL(read_all(c, "message-"), 250);
    CU_ASSERT_EQUAL(budget.closed, 0);
    close_limited();
}

static void large_deliveries_wait_for_room(void)
{
    enum { LARGE = 900000, WORKERS = 12 };
    struct sim_client *workers[WORKERS];
    open_limited();
    create_stream("memory");
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_client_send(c, "PUB s.0 %d\r\n%0*d\r\n", LARGE, LARGE, 0);
    sim_client_sync(c);
    set_base(50);
    for (unsigned i = 0; i < WORKERS; i++) {
        create_consumer(i);
        workers[i] = subscriber("to", i);
        sim_client_send(workers[i], "PUB $JS.API.CONSUMER.MSG.NEXT.S.C%u to.%u 1\r\n1\r\n", i, i);
    }
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_EQUAL_FATAL(budget.closed, 0);
    for (unsigned i = 0; i < WORKERS; i++)
        sim_client_pause(workers[i], false);
    for (unsigned i = 0; i < WORKERS; i++)
        CU_ASSERT_EQUAL(read_all(workers[i], "MSG s.0"), 1);
    close_limited();
}

/* Together the bursts are larger than the limit, but none fills the queue of its stream by half. */
static void many_streams_share_the_room_for_queues(void)
{
    enum { STREAMS = 30, EACH = 100 };
    struct sim_client *publishers[STREAMS];
    open_limited();
    for (unsigned i = 0; i < STREAMS; i++) {
        CU_ASSERT_FATAL(rig_expect(&rig, 0, text_of("$JS.API.STREAM.CREATE.S%u", i),
                                   text_of("{\"name\":\"S%u\"}", i), "did_create"));
        publishers[i] = rig_client(&rig, 0, false);
    }
    sim_server_stall(rig.servers[0], SIM_STALL_ALL);
    for (unsigned n = 0; n < STREAMS * EACH; n++)
        sim_client_send(publishers[n % STREAMS], "PUB S%u %d\r\n%0*d\r\n", n % STREAMS, SIZE, SIZE, 0);
    rig_run(&rig, RIG_SECOND);
    sim_server_stall(rig.servers[0], SIM_STALL_NONE);
    for (unsigned i = 0; i < STREAMS; i++)
        CU_ASSERT_FATAL(rig_await(&rig, 0, text_of("$JS.API.STREAM.INFO.S%u", i), "", "\"messages\":100,"));
    close_limited();
}

static void connections_and_subscriptions_end_at_the_limit(void)
{
    open_limited();
    struct sim_client *c = rig_client(&rig, 0, false);
    set_base(94);
    unsigned admitted = 0;
    for (unsigned i = 0; i < 40; i++) {
        struct sim_client *other = sim_client_new(rig.servers[0], false);
        sim_client_send(c, "SUB many.%u %u\r\n", i, 100 + i);
        rig_run(&rig, RIG_MS);
        admitted += strstr(sim_client_text(other), "maximum connections exceeded") == NULL;
    }
    CU_ASSERT(admitted > 20 && admitted < 32);
    unsigned refused = sim_client_count(c, "maximum subscriptions exceeded");
    CU_ASSERT(refused >= 8 && refused < 20);
    set_base(50);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.INFO", "", "\"streams\":0"));
    CU_ASSERT_FALSE(sim_client_is_closed(rig_client(&rig, 0, false)));
    close_limited();
}

static void a_large_index_takes_no_more_subjects(void)
{
    open_limited();
    create_stream("file");
    struct sim_client *c = rig_client(&rig, 0, false);
    for (unsigned i = 0; i < 10000; i++)
        sim_client_send(c, "PUB s.%u.%060u 0\r\n\r\n", i, 0u);
    CU_ASSERT(rig_expect(&rig, 0, "s.known", "x", "\"seq\""));
    rig_run(&rig, 30 * RIG_SECOND);
    set_base(82);
    CU_ASSERT(rig_expect(&rig, 0, "s.new", "x", "10023"));
    CU_ASSERT(rig_expect(&rig, 0, "s.known", "x", "\"seq\""));
    set_base(50);
    CU_ASSERT(rig_expect(&rig, 0, "s.new", "x", "\"seq\""));
    close_limited();
}

static void unfinished_messages_keep_to_the_memory_limit(void)
{
    enum { SENDERS = 40 };
    struct sim_client *senders[SENDERS];
    open_limited();
    struct sim_client *quiet = rig_client(&rig, 0, false);
    for (unsigned i = 0; i < SENDERS; i++)
        senders[i] = rig_client(&rig, 0, false);
    sim_client_send(quiet, "SUB small 7\r\nPUB small %d\r\n%0*d", SIZE, SIZE - 1, 0);
    for (unsigned i = 0; i < SENDERS; i++) {
        sim_client_send(senders[i], "PUB x 1000000\r\n");
        for (unsigned part = 0; part < 100; part++)
            sim_client_send(senders[i], "%0*d", SIZE, 0);
    }
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT(budget.closed > SENDERS / 2 && budget.closed < SENDERS);
    sim_client_send(quiet, "0\r\n");
    CU_ASSERT_EQUAL(sim_client_count(quiet, "MSG small 7"), 1);
    close_limited();
}

static void a_full_server_creates_nothing_but_deletes(void)
{
    const char *consumer = "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"N\"}}";
    open_limited();
    create_stream("file");
    create_consumer(0);
    base = budget.limit / 100 * 86; /* Memory streams have stopped, and a new consumer may drain them. */
    memory_budget_refresh(&budget);
    create_consumer(1);
    base = budget.limit / 100 * 89;
    memory_budget_refresh(&budget);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S.N", consumer, "10023"));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.T", "{\"name\":\"T\"}", "10023"));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.RESTORE.T", "{\"config\":{\"name\":\"T\"}}", "10023"));
    create_consumer(0); /* It exists already. */
    struct sim_client *c = rig_client(&rig, 0, false);
    for (unsigned i = 0; i < 20; i++)
        sim_client_send(c, "PUB $JS.API.CONSUMER.MSG.NEXT.S.C0 _A.%u 1\r\n1\r\n", i);
    CU_ASSERT_EQUAL(read_all(c, "409 Exceeded MaxWaiting"), 12);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.INFO.S.C0", "", "\"num_waiting\":8"));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.PURGE.S", "", "\"success\":true"));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.DELETE.S.C1", "", "\"success\":true"));
    base = 4 * MIB;
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.N", consumer, "num_pending"));
    close_limited();
}

static void lists_are_refused_before_they_are_built(void)
{
    enum { LISTS = 200 };
    open_limited();
    create_stream("file");
    for (unsigned i = 0; i < 50; i++)
        create_consumer(i);
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_server_stall(rig.servers[0], SIM_STALL_ALL);
    for (unsigned i = 0; i < LISTS; i++)
        sim_client_send(c, "PUB $JS.API.CONSUMER.LIST.S _A.%u 0\r\n\r\n", i);
    rig_run(&rig, RIG_SECOND / 10);
    sim_server_stall(rig.servers[0], SIM_STALL_NONE);
    const unsigned refused = read_all(c, "10023");
    CU_ASSERT(refused > 0 && refused < LISTS);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.LIST.S", "", "\"total\":50"));
    close_limited();
}

static unsigned count_in(const char *text, const char *part)
{
    unsigned n = 0;
    for (; (text = strstr(text, part)) != NULL; text++)
        n++;
    return n;
}

/* The gets that find the message are those for which the other client's purge has waited. */
static void a_flood_of_requests_is_slowed(void)
{
    enum { REQUESTS = 6000 };
    rig_open(&rig, 1, 1, "");
    create_stream("file");
    CU_ASSERT(rig_expect(&rig, 0, "s.1", "x", "\"seq\":1"));
    struct sim_client *c = rig_client(&rig, 0, false), *quiet = rig_client(&rig, 0, false);
    sim_server_stall(rig.servers[0], SIM_STALL_ALL);
    for (unsigned i = 0; i < REQUESTS; i++)
        sim_client_send(c, "PUB $JS.API.STREAM.MSG.GET.S _A.%u 9\r\n{\"seq\":1}\r\n", i);
    rig_run(&rig, RIG_SECOND);
    sim_client_send(quiet, "PUB $JS.API.STREAM.PURGE.S 0\r\n\r\n");
    rig_run(&rig, RIG_SECOND / 10);
    sim_server_stall(rig.servers[0], SIM_STALL_NONE);
    rig_run(&rig, 5 * RIG_SECOND);
    const char *replies = sim_client_sync(c);
    const unsigned waited_for = count_in(replies, "\"subject\":\"s.1\"");
    CU_ASSERT(waited_for > 0 && waited_for < REQUESTS / 3);
    CU_ASSERT_EQUAL(waited_for + count_in(replies, "no message found"), REQUESTS);
    rig_close(&rig);
}

static void a_full_member_gets_no_stream_or_consumer(void)
{
    enum { FULL = 2 };
    const char *consumer = "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"N\"}}";
    budget = (struct memory_budget){.limit = 16 * MIB, .measure = measure};
    base = peak = 4 * MIB;
    unlimited_servers = FULL;
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_lead_meta(&rig, 0) && rig_create(&rig, 0, "\"num_replicas\":3"));
    base = budget.limit / 100 * 89;
    rig_run(&rig, 3 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S.N", consumer, "10023"));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.R", "{\"name\":\"R\",\"num_replicas\":3}", "10005"));
    for (unsigned i = 0; i < 6; i++) {
        CU_ASSERT(rig_expect(&rig, 0, text_of("$JS.API.STREAM.CREATE.T%u", i),
                             text_of("{\"name\":\"T%u\"}", i), "did_create"));
        CU_ASSERT_PTR_NULL(strstr(rig.reply, "\"s3\""));
    }
    base = 4 * MIB;
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.N", consumer, "num_pending"));
    close_limited();
}

static void publish_ids(struct sim_client *c, unsigned from, unsigned to)
{
    for (unsigned i = from; i < to; i++)
        sim_client_send(c, "HPUB s.1 _A.1 31 31\r\nNATS/1.0\r\nNats-Msg-Id: %04u\r\n\r\n\r\n", i);
}

static void the_table_of_ids_does_not_grow_past_the_limit(void)
{
    open_limited();
    create_stream("file");
    struct sim_client *c = rig_client(&rig, 0, false);
    set_base(89);
    publish_ids(c, 0, 2000);
    const unsigned refused = read_all(c, "10023");
    CU_ASSERT(refused > 1000 && refused < 1500);
    CU_ASSERT(rig_expect(&rig, 0, "s.1", "x", "\"seq\":") && strstr(rig.reply, "error") == NULL);
    set_base(50);
    publish_ids(c, 0, 2000);
    CU_ASSERT_EQUAL(read_all(c, "duplicate"), 2000 - refused);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.INFO.S", "", "\"messages\":2001,"));
    close_limited();
}

static const struct unit_test tests[] = {
    UNIT_TEST(the_table_of_ids_does_not_grow_past_the_limit),
    UNIT_TEST(a_flood_of_requests_is_slowed),
    UNIT_TEST(a_full_member_gets_no_stream_or_consumer),
    UNIT_TEST(unfinished_messages_keep_to_the_memory_limit),
    UNIT_TEST(a_full_server_creates_nothing_but_deletes),
    UNIT_TEST(lists_are_refused_before_they_are_built),
    UNIT_TEST(many_streams_share_the_room_for_queues),
    UNIT_TEST(connections_and_subscriptions_end_at_the_limit),
    UNIT_TEST(a_large_index_takes_no_more_subjects),
    UNIT_TEST(the_largest_backlogs_are_closed),
    UNIT_TEST(a_backlog_that_is_not_the_cause_stays),
    UNIT_TEST(consumers_pause_and_lose_nothing),
    UNIT_TEST(a_memory_stream_refuses_messages_until_there_is_room),
    UNIT_TEST(a_soft_limit_refuses_nothing_below_the_ceiling),
    UNIT_TEST(backlogs_alone_do_not_exceed_a_soft_limit),
    UNIT_TEST(a_full_server_takes_messages_that_replace_others),
    UNIT_TEST(open_batches_keep_to_the_memory_limit),
    UNIT_TEST(open_batches_share_the_quota_of_their_account),
    UNIT_TEST(idle_replicas_hold_no_descriptor),
    UNIT_TEST(many_new_mirrors_keep_to_the_memory_limit),
    UNIT_TEST(a_consumer_pauses_before_it_would_be_closed),
    UNIT_TEST(large_deliveries_wait_for_room),
};
UNIT_MAIN("budgets of memory and descriptors", tests)
