/* One turn of a loop does a bounded amount of work, so that other streams and clients do not wait. Each case
 * runs a simulated server and counts calls in each turn, which the linker routes through this file (--wrap in
 * CMakeLists.txt). Steps of long work get a small budget here, so that few messages make many steps. */
#include "delivery/delivery.h"
#include "jetstream/consumer/consumer.h"
#include "jetstream/node/control/task_queue.h"
#include "net/conn.h"
#include "sim/sim_disk.h"
#include "sim/sim_server.h"
#include "sim/sim_world.h"
#include "store/consumer_store.h"
#include "store/file/fs_private.h"
#include "unit.h"

#include <stdarg.h>

#define SECOND INT64_C(1000000000)
#define CONFIG "host: \"10.0.0.1\"\njetstream { store_dir: \"/js\", max_mem: 64M, max_file: 1G }\n"

enum { SMALL_BUDGET = 10, MESSAGES = 1000, CONSUMERS = 200 };
enum kind { PURGE_STEPS, COUNT_STEPS, CONSUMER_OPENS, CONSUMER_RUNS, FLUSHES, PUBLISHES, KINDS };

static struct {
    unsigned in_turn, most_in_a_turn, total;
} counts[KINDS];
static unsigned sealed_by_loops, sealed_by_jobs, examined_by_loops, examined_by_jobs;
static unsigned counts_without_budget;
static struct sim_server *server;
static struct sim_client *client;

/* ---- counting ---- */

static void count(enum kind kind)
{
    counts[kind].total++;
    if (++counts[kind].in_turn > counts[kind].most_in_a_turn)
        counts[kind].most_in_a_turn = counts[kind].in_turn;
}

/* Every turn of a loop ends with this call, and simulated turns do not overlap. */
__typeof__(epoch_collect) __real_epoch_collect, __wrap_epoch_collect;
size_t __wrap_epoch_collect(struct epoch_reader *r, size_t most)
{
    for (int i = 0; i < KINDS; i++)
        counts[i].in_turn = 0;
    return __real_epoch_collect(r, most);
}

static size_t reduced(size_t budget)
{
    return budget == STORE_AT_ONCE ? budget : SMALL_BUDGET;
}

__typeof__(fs_purge) __real_fs_purge, __wrap_fs_purge;
enum store_rc __wrap_fs_purge(struct store *s, slice filter, uint64_t below, uint64_t keep, size_t budget,
                              struct store_cursor *cursor)
{
    enum store_rc rc = __real_fs_purge(s, filter, below, keep, reduced(budget), cursor);
    if (rc == STORE_MORE)
        count(PURGE_STEPS);
    return rc;
}

__typeof__(fs_pending) __real_fs_pending, __wrap_fs_pending;
enum store_rc __wrap_fs_pending(struct store *s, struct store_filter f, uint64_t from, bool last_per_subject,
                                size_t budget, struct store_cursor *cursor)
{
    enum store_rc rc = __real_fs_pending(s, f, from, last_per_subject, reduced(budget), cursor);
    if (rc == STORE_MORE)
        count(COUNT_STEPS);
    counts_without_budget += budget == STORE_AT_ONCE && from > 0;
    return rc;
}

__typeof__(consumer_store_open) __real_consumer_store_open, __wrap_consumer_store_open;
enum store_rc __wrap_consumer_store_open(const struct consumer_store_options *o, struct consumer_store **out,
                                         char why[64])
{
    count(CONSUMER_OPENS);
    return __real_consumer_store_open(o, out, why);
}

__typeof__(consumer_run) __real_consumer_run, __wrap_consumer_run;
void __wrap_consumer_run(struct consumer *c, int64_t now, unsigned budget)
{
    count(CONSUMER_RUNS);
    __real_consumer_run(c, now, budget);
}

__typeof__(net_conn_flush) __real_net_conn_flush, __wrap_net_conn_flush;
void __wrap_net_conn_flush(struct net_conn *c)
{
    count(FLUSHES);
    __real_net_conn_flush(c);
}

__typeof__(delivery_publish_matched) __real_delivery_publish_matched, __wrap_delivery_publish_matched;
uint32_t __wrap_delivery_publish_matched(struct delivery *d, struct origin *from, struct account *a,
                                         struct message *m)
{
    count(PUBLISHES);
    return __real_delivery_publish_matched(d, from, a, m);
}

__typeof__(envelope_seal) __real_envelope_seal, __wrap_envelope_seal;
enum store_rc __wrap_envelope_seal(slice plain, struct byte_buf *out)
{
    ++*(sim_server_world(server)->running != NULL ? &sealed_by_loops : &sealed_by_jobs);
    return __real_envelope_seal(plain, out);
}

/* A compaction that the owner does itself starts with this call, and one by a job with the next. */
__typeof__(block_compact) __real_block_compact, __wrap_block_compact;
enum store_rc __wrap_block_compact(struct block *b)
{
    examined_by_loops++;
    return __real_block_compact(b);
}

__typeof__(tombstones_collect) __real_tombstones_collect, __wrap_tombstones_collect;
void __wrap_tombstones_collect(slice plain, struct seqset *all)
{
    examined_by_jobs += sim_server_world(server)->running == NULL;
    __real_tombstones_collect(plain, all);
}

/* ---- a server and a client ---- */

__attribute__((format(printf, 2, 3))) static void send_request(const char *what, const char *fmt, ...)
{
    static char body[32 * CONSUMERS];
    va_list args;
    va_start(args, fmt);
    int len = vsnprintf(body, sizeof body, fmt, args);
    va_end(args);
    CU_ASSERT_FATAL(len < (int)sizeof body);
    sim_client_send(client, "PUB $JS.API.%s reply %d\r\n%s\r\n", what, len, body);
}

/* Starts a server with one shard, and a stream S with these members in its configuration. */
static void start(const char *members)
{
    server = sim_server_with_disk(1, 1, CONFIG);
    client = sim_client_new(server, true);
    sim_client_send(client, "SUB reply 1\r\n");
    send_request("STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]%s}", members);
    sim_client_expect(client, "did_create");
    memset(counts, 0, sizeof counts);
}

/* Publishes to s.0.x and s.1.x in turn, and waits until all are stored. */
static void publish(unsigned messages, int size)
{
    for (unsigned i = 0; i < messages; i++)
        sim_client_send(client, "PUB s.%u.x %s %d\r\n%*u\r\n", i % 2, i + 1 == messages ? "reply" : "", size,
                        size, i);
    sim_client_expect(client, "\"seq\":");
}

static void check_counts(enum kind kind, unsigned least_in_all, unsigned most_in_a_turn)
{
    printf("%u in all, at most %u in a turn\n", counts[kind].total, counts[kind].most_in_a_turn);
    CU_ASSERT(counts[kind].total >= least_in_all);
    CU_ASSERT(counts[kind].most_in_a_turn <= most_in_a_turn);
}

/* ---- cases ---- */

/* The turn in which the request arrives may take one more step. */
static void test_a_purge_takes_one_step_in_a_turn(void)
{
    start("");
    publish(MESSAGES, 4);
    send_request("STREAM.PURGE.S", "{\"filter\":\"s.0.*\"}");
    sim_client_expect(client, "\"purged\":500");
    check_counts(PURGE_STEPS, 20, 2);
    sim_server_free(server);
}

static void test_a_first_count_takes_one_step_in_a_turn(void)
{
    start("");
    publish(MESSAGES, 4);
    send_request("CONSUMER.CREATE.S",
                 "{\"stream_name\":\"S\",\"config\":{\"filter_subject\":\"s.0.*\","
                 "\"deliver_policy\":\"by_start_sequence\",\"opt_start_seq\":%d}}",
                 MESSAGES / 2 + 1);
    sim_client_expect(client, "\"num_pending\":250,");
    check_counts(COUNT_STEPS, 20, 2);
    sim_server_free(server);
}

static void test_the_consumers_of_many_sources_take_many_turns(void)
{
    char sources[32 * CONSUMERS], what[32];
    int len = 0;
    start("");
    for (int i = 0; i < CONSUMERS; i++) {
        snprintf(what, sizeof what, "STREAM.CREATE.S%d", i);
        send_request(what, "{\"name\":\"S%d\"}", i);
        sim_client_expect(client, "did_create");
        len += snprintf(sources + len, sizeof sources - (size_t)len, ",{\"name\":\"S%d\"}", i);
    }
    send_request("STREAM.CREATE.ALL", "{\"name\":\"ALL\",\"sources\":[%s]}", sources + 1);
    sim_client_expect(client, "did_create");
    sim_server_run(server, SECOND);
    check_counts(CONSUMER_OPENS, CONSUMERS, 2 * JS_THROTTLE_TASKS);
    sim_server_free(server);
}

static void request_consumers(void)
{
    for (int i = 0; i < CONSUMERS; i++)
        send_request("CONSUMER.CREATE.S", "{\"stream_name\":\"S\",\"config\":{\"name\":\"C%d\"}}", i);
}

static void test_requests_that_wait_keep_their_order(void)
{
    char wanted[32];
    start("");
    request_consumers();
    send_request("STREAM.INFO.S", "{}");
    for (int i = 0; i < CONSUMERS; i++) {
        snprintf(wanted, sizeof wanted, "\"name\":\"C%d\",\"created\"", i);
        sim_client_expect(client, wanted);
    }
    sim_client_expect(client, "\"consumer_count\":200");
    check_counts(CONSUMER_OPENS, CONSUMERS, 2 * JS_THROTTLE_TASKS);
    sim_server_free(server);
}

static bool a_turn_was_full(void *ctx)
{
    (void)ctx;
    return counts[CONSUMER_OPENS].most_in_a_turn >= JS_THROTTLE_TASKS;
}

static void test_the_server_stops_while_requests_wait(void)
{
    start("");
    request_consumers();
    CU_ASSERT(sim_run_until(sim_server_world(server), a_turn_was_full, NULL, SECOND));
    CU_ASSERT(counts[CONSUMER_OPENS].total < CONSUMERS);
    sim_server_free(server); /* checks that nothing is left */
}

/* Maintenance runs once a second; the blocks after the first must not wait for it. */
static void test_jobs_compress_one_block_after_the_other(void)
{
    enum { SIZE = 50000, FULL_BLOCKS = 3 };
    start(",\"compression\":\"s2\",\"retention\":\"workqueue\"");
    sim_hold_jobs(sim_server_host(server), true);
    publish((FULL_BLOCKS * (4 << 20)) / SIZE + 10, SIZE);
    sim_server_run(server, 2 * SECOND);
    sim_hold_jobs(sim_server_host(server), false);
    sim_server_run(server, SECOND / 5);
    CU_ASSERT_EQUAL(sealed_by_jobs, FULL_BLOCKS);
    CU_ASSERT_EQUAL(sealed_by_loops, 0);
    sim_server_free(server);
}

/* A run delivers 256 messages, each of which may need a search. */
static void test_a_long_delivery_takes_one_run_in_a_turn(void)
{
    start("");
    publish(10 * MESSAGES, 4);
    sim_client_send(client, "SUB push 2\r\n");
    send_request("CONSUMER.CREATE.S.C", "{\"stream_name\":\"S\",\"config\":{\"name\":\"C\",\"deliver_"
                                        "subject\":\"push\",\"ack_policy\":\"none\"}}");
    sim_client_expect(client, "\r\n9999\r\n");
    check_counts(CONSUMER_RUNS, 10 * MESSAGES / 256, 2);
    sim_server_free(server);
}

/* Each block is compacted once, after the purge has passed it, and no compaction waits for the shard's tick.
 */
static void test_jobs_compact_one_block_after_the_other(void)
{
    enum { SIZE = 50000, FULL_BLOCKS = 4 };
    start("");
    for (unsigned i = 0; i < FULL_BLOCKS * STORE_BLOCK_MAX / SIZE + 10; i++) {
        sim_client_send(client, "PUB s.%s reply %d\r\n%*u\r\n", i % 10 == 0 ? "stays" : "goes", SIZE, SIZE,
                        i);
        sim_client_expect(client, "\"seq\":");
    }
    send_request("STREAM.PURGE.S", "{\"filter\":\"s.goes\"}");
    sim_client_expect(client, "\"purged\":");
    for (int i = 0; i < 200 && examined_by_jobs == 0; i++)
        sim_server_run(server, SECOND / 100);
    sim_server_run(server, SECOND / 2);
    CU_ASSERT_EQUAL(examined_by_jobs, FULL_BLOCKS);
    CU_ASSERT_EQUAL(examined_by_loops, 0);
    CU_ASSERT(sim_disk_used(sim_server_disk(server)) < FULL_BLOCKS * STORE_BLOCK_MAX * 3 / 4);
    sim_server_free(server);
}

enum { SUBSCRIBERS = 3 * NET_FLUSHES_PER_TURN };
static struct sim_client *subscribers[SUBSCRIBERS];

static void start_subscribers(void)
{
    server = sim_server_new(1, 1, "host: \"10.0.0.1\"\n");
    client = sim_client_new(server, true);
    for (int i = 0; i < SUBSCRIBERS; i++) {
        subscribers[i] = sim_client_new(server, true);
        sim_client_send(subscribers[i], "SUB news 1\r\n");
        sim_client_sync(subscribers[i]);
    }
    memset(counts, 0, sizeof counts);
}

static bool a_turn_has_flushed_its_share(void *ctx)
{
    (void)ctx;
    return counts[FLUSHES].most_in_a_turn >= NET_FLUSHES_PER_TURN;
}

static void test_a_fan_out_takes_several_turns(void)
{
    start_subscribers();
    sim_client_send(client, "PUB news 5\r\nfirst\r\n");
    CU_ASSERT(sim_run_until(sim_server_world(server), a_turn_has_flushed_its_share, NULL, SECOND));
    sim_client_send(client, "PUB news 6\r\nsecond\r\n");
    for (int i = 0; i < SUBSCRIBERS; i += 2) /* some leave while their outboxes wait */
        sim_client_close(subscribers[i]);
    for (int i = 1; i < SUBSCRIBERS; i += 2)
        sim_client_expect(subscribers[i], "first\r\nMSG news 1 6\r\nsecond\r\n");
    check_counts(FLUSHES, SUBSCRIBERS, 2 * NET_FLUSHES_PER_TURN);

    /* Large outboxes do not wait. */
    memset(counts, 0, sizeof counts);
    sim_client_send(client, "PUB news 20000\r\n%20000s\r\n", "large");
    sim_client_expect(subscribers[1], "large");
    CU_ASSERT(counts[FLUSHES].most_in_a_turn >= SUBSCRIBERS / 2);
    sim_server_free(server);
}

static void test_the_server_stops_during_a_fan_out(void)
{
    start_subscribers();
    sim_client_send(client, "PUB news 4\r\nlast\r\n");
    CU_ASSERT(sim_run_until(sim_server_world(server), a_turn_has_flushed_its_share, NULL, SECOND));
    CU_ASSERT(counts[FLUSHES].total < SUBSCRIBERS);
    sim_server_end(server, SIM_END_STOP);
    for (int i = 0; i < SUBSCRIBERS; i++)
        sim_client_expect(subscribers[i], "last");
    sim_server_free(server);
}

/* The subscriptions are the publisher's own, without echo, so that nothing has to be written. */
static void test_a_read_with_a_large_fan_out_takes_several_turns(void)
{
    enum { SUBS = 4096, BURST = 400 };
    server = sim_server_new(1, 1, "host: \"10.0.0.1\"\n");
    client = sim_client_new(server, false);
    sim_client_send(client, "CONNECT {\"verbose\":false,\"echo\":false}\r\n");
    for (int i = 0; i < SUBS; i++)
        sim_client_send(client, "SUB a %d\r\n", i);
    sim_client_sync(client);
    memset(counts, 0, sizeof counts);
    for (int i = 0; i < BURST; i++)
        sim_client_send(client, "PUB a 0\r\n\r\n");
    sim_client_sync(client);
    check_counts(PUBLISHES, BURST, 2 * (DELIVERY_OFFERS_PER_READ / SUBS + 1));
    sim_server_free(server);
}

/* The consumer has no reader, and starts in the middle, where the subject index cannot count for it. */
static void test_a_backlog_is_counted_as_it_arrives(void)
{
    start("");
    publish(4 * MESSAGES, 4);
    send_request("CONSUMER.CREATE.S.C", "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\","
                                        "\"filter_subject\":\"s.0.*\",\"deliver_policy\":\"new\"}}");
    sim_client_expect(client, "\"num_pending\":0,");
    counts_without_budget = 0;
    publish(MESSAGES, 4);
    sim_server_run(server, SECOND);
    unsigned steps = counts[COUNT_STEPS].total;
    send_request("CONSUMER.INFO.S.C", "%s", "");
    sim_client_expect(client, "\"num_pending\":500,");
    CU_ASSERT_EQUAL(counts[COUNT_STEPS].total, steps);

    /* A message that is counted already goes while the next burst is counted in steps. */
    publish(2 * MESSAGES, 4);
    send_request("STREAM.MSG.DELETE.S", "{\"seq\":%d,\"no_erase\":true}", 4 * MESSAGES + 1);
    send_request("CONSUMER.LIST.S", "{}");
    sim_client_expect(client, "\"num_pending\":1499,");
    CU_ASSERT_EQUAL(counts_without_budget, 0);
    check_counts(COUNT_STEPS, 20, 2);
    sim_server_free(server);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_read_with_a_large_fan_out_takes_several_turns),
    UNIT_TEST(test_a_fan_out_takes_several_turns),
    UNIT_TEST(test_the_server_stops_during_a_fan_out),
    UNIT_TEST(test_a_purge_takes_one_step_in_a_turn),
    UNIT_TEST(test_a_first_count_takes_one_step_in_a_turn),
    UNIT_TEST(test_the_consumers_of_many_sources_take_many_turns),
    UNIT_TEST(test_a_long_delivery_takes_one_run_in_a_turn),
    UNIT_TEST(test_requests_that_wait_keep_their_order),
    UNIT_TEST(test_the_server_stops_while_requests_wait),
    UNIT_TEST(test_jobs_compress_one_block_after_the_other),
    UNIT_TEST(test_jobs_compact_one_block_after_the_other),
    UNIT_TEST(test_a_backlog_is_counted_as_it_arrives),
};
UNIT_MAIN("the work of a turn", tests)
