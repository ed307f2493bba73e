/* An operation costs what it changes. Each shape runs a simulated server at a size N and at 10 N, with 1 and
 * with 16 loops, and counts the instructions of one job. The job is either the same at both sizes, or ten
 * times as large; its cost may grow 1.5 times as fast as that.
 *
 * The program runs itself under callgrind, which writes its count to a new file at each call of growth_mark.
 * The simulation has one thread and a seed, so the counts do not depend on the machine's load. */
#include "sim/sim_disk.h"
#include "sim/sim_server.h"
#include "unit.h"

#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#define SECOND    INT64_C(1000000000)
#define HOST      "host: \"10.0.0.1\"\n"
#define JETSTREAM HOST "jetstream { store_dir: \"/js\", max_mem: 1G, max_file: 1G }\n"

enum { JOB = 100, TEXT_MAX = 1 << 18, SKIPPED = 77 };

/* ---- counting ---- */

static const char *directory;
static volatile unsigned marks;

void growth_mark(void);
__attribute__((noinline)) void growth_mark(void)
{
    marks++;
}

/* Returns the instructions since the last call. */
static uint64_t count(void)
{
    char path[PATH_MAX], line[256];
    uint64_t n = 0;
    growth_mark();
    snprintf(path, sizeof path, "%s/count.%u", directory, marks);
    FILE *f = fopen(path, "r");
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    while (n == 0 && fgets(line, sizeof line, f) != NULL)
        n = strncmp(line, "summary: ", 9) == 0 ? strtoull(line + 9, NULL, 10) : 0;
    fclose(f);
    unlink(path);
    return n;
}

/* ---- a server and a client ---- */

static struct sim_server *server;
static struct sim_client *client;
static char text[TEXT_MAX];
static size_t text_len;

__attribute__((format(printf, 1, 2))) static void write_text(const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    text_len += (size_t)vsnprintf(text + text_len, TEXT_MAX - text_len, fmt, args);
    va_end(args);
    CU_ASSERT_FATAL(text_len < TEXT_MAX);
}

static const char *take_text(void)
{
    text_len = 0;
    return text;
}

/* Sends the text that was written as an API request, and waits for `wanted` in the reply. */
static void request(const char *what, const char *wanted)
{
    size_t len = text_len;
    sim_client_send(client, "PUB $JS.API.%s reply %zu\r\n%.*s\r\n", what, len, (int)len, take_text());
    sim_client_expect(client, wanted);
}

static void start(unsigned loops, const char *config)
{
    server = sim_server_with_disk(1, loops, config);
    client = sim_client_new(server, true);
    sim_client_send(client, "SUB reply 1\r\nSUB out 2\r\n");
}

static void start_stream(unsigned loops, const char *members)
{
    start(loops, JETSTREAM);
    write_text("{\"name\":\"S\",\"subjects\":[\"s.>\"]%s}", members);
    request("STREAM.CREATE.S", "did_create");
}

/* Publishes `messages` round the subjects s.0.x to s.<subjects - 1>.x, and waits until all are stored. */
static void publish(unsigned messages, unsigned subjects, const char *header)
{
    size_t len = header == NULL ? 0 : strlen(header) + strlen("NATS/1.0\r\n\r\n\r\n");
    for (unsigned i = 0; i < messages; i++) {
        const char *reply = i + 1 == messages ? "reply" : "";
        if (header == NULL)
            sim_client_send(client, "PUB s.%u.x %s 1\r\nx\r\n", i % subjects, reply);
        else
            sim_client_send(client, "HPUB s.%u.x %s %zu %zu\r\nNATS/1.0\r\n%s\r\n\r\nx\r\n", i % subjects,
                            reply, len, len + 1, header);
    }
    sim_client_expect(client, "\"seq\":");
}

static void begin_consumer(void)
{
    write_text("{\"stream_name\":\"S\",\"config\":{\"deliver_subject\":\"out\",\"mem_storage\":true,");
}

static void end_consumer(void)
{
    write_text("}}");
    request("CONSUMER.CREATE.S", "\"num_pending\"");
}

/* ---- shapes: each returns the instructions of its job ---- */

static uint64_t acks(unsigned loops, unsigned n, const char *policy)
{
    start_stream(loops, "");
    publish(2 * n, 2, NULL);
    begin_consumer();
    write_text("\"name\":\"C\",\"filter_subject\":\"s.0.x\",\"max_ack_pending\":-1,\"ack_policy\":\"%s\"",
               policy);
    end_consumer();
    sim_server_run(server, SECOND);
    sim_client_sync(client);
    count();
    for (unsigned i = 0; i < JOB; i++)
        sim_client_send(client, "PUB $JS.ACK.S.C.1.%u.%u.1.0 %s 0\r\n\r\n", 2 * i + 1, i + 1,
                        i + 1 == JOB ? "reply" : "");
    sim_client_expect(client, "MSG reply");
    uint64_t cost = count();
    char wanted[64];
    snprintf(wanted, sizeof wanted, "\"num_ack_pending\":%u,", n - JOB);
    request("CONSUMER.INFO.S.C", wanted);
    return cost;
}

static uint64_t explicit_acks_among_n_pending(unsigned loops, unsigned n)
{
    return acks(loops, n, "explicit");
}

static uint64_t cumulative_acks_among_n_pending(unsigned loops, unsigned n)
{
    return acks(loops, n, "all");
}

static uint64_t deliveries(unsigned subjects)
{
    count();
    publish(JOB, subjects, NULL);
    sim_server_run(server, SECOND / 10);
    return count();
}

static uint64_t deliveries_through_n_filters(unsigned loops, unsigned n)
{
    start_stream(loops, "");
    begin_consumer();
    write_text("\"name\":\"C\",\"ack_policy\":\"none\",\"filter_subjects\":[\"s.0.*\"");
    for (unsigned i = 1; i < n; i++)
        write_text(",\"s.%u.*\"", i);
    write_text("]");
    end_consumer();
    uint64_t cost = deliveries(JOB);
    request("CONSUMER.INFO.S.C", "\"delivered\":{\"consumer_seq\":100,");
    return cost;
}

static uint64_t deliveries_among_n_consumers(unsigned loops, unsigned n)
{
    start_stream(loops, "");
    for (unsigned i = 0; i < n; i++) {
        begin_consumer();
        write_text("\"name\":\"C%u\",\"ack_policy\":\"none\",\"filter_subject\":\"s.%u.*\"", i, i);
        end_consumer();
    }
    uint64_t cost = deliveries(10);
    request("CONSUMER.INFO.S.C9", "\"delivered\":{\"consumer_seq\":10,");
    return cost;
}

static uint64_t a_search_past_n_messages(unsigned loops, unsigned n)
{
    start_stream(loops, "");
    sim_client_send(client, "PUB s.rare.a 1\r\nx\r\n");
    publish(n, 10, NULL);
    sim_client_send(client, "PUB s.rare.a reply 5\r\nfound\r\n");
    sim_client_expect(client, "\"seq\":");
    count();
    begin_consumer();
    write_text("\"ack_policy\":\"none\",\"filter_subject\":\"s.rare.*\"}}");
    request("CONSUMER.CREATE.S", "found");
    return count();
}

/* With 100 subjects the signatures of many windows allow a match that is not there. */
static uint64_t a_literal_search_past_n_messages(unsigned loops, unsigned n)
{
    start_stream(loops, "");
    sim_client_send(client, "PUB s.rare.x 1\r\nx\r\n");
    publish(n, 100, NULL);
    sim_client_send(client, "PUB s.rare.x reply 5\r\nfound\r\n");
    sim_client_expect(client, "\"seq\":");
    count();
    write_text("{\"seq\":2,\"next_by_subj\":\"s.rare.x\"}");
    request("STREAM.MSG.GET.S", "Zm91bmQ="); /* "found" */
    return count();
}

/* The consumer stands in the middle of its subjects, where counting again would take a walk. */
static uint64_t small_purge(unsigned loops, unsigned n, const char *members)
{
    char wanted[32];
    start_stream(loops, members);
    publish(n, 2, NULL);
    sim_client_send(client, "PUB s.0.gone 1\r\nx\r\nPUB s.0.gone reply 1\r\nx\r\n");
    sim_client_expect(client, "\"seq\":");
    write_text(
        "{\"stream_name\":\"S\",\"config\":{\"name\":\"C\",\"mem_storage\":true,\"filter_subject\":\"s.0.*\","
        "\"deliver_policy\":\"by_start_sequence\",\"opt_start_seq\":%u",
        n / 2 + 1);
    end_consumer();
    snprintf(wanted, sizeof wanted, "\"num_pending\":%u,", n / 4);
    count();
    write_text("{\"filter\":\"s.0.gone\"}");
    request("STREAM.PURGE.S", "\"purged\":2");
    request("CONSUMER.INFO.S.C", wanted);
    return count();
}

static uint64_t a_small_purge_among_n_messages(unsigned loops, unsigned n)
{
    return small_purge(loops, n, "");
}

static uint64_t a_small_purge_among_n_in_memory(unsigned loops, unsigned n)
{
    return small_purge(loops, n, ",\"storage\":\"memory\"");
}

/* The larger size is one at which the purge prefetches subjects. */
static uint64_t a_burst_of_n_subjects_in_memory(unsigned loops, unsigned n)
{
    char wanted[32];
    start_stream(loops, ",\"storage\":\"memory\"");
    count();
    publish(n, n, NULL);
    write_text("{\"keep\":7}");
    snprintf(wanted, sizeof wanted, "\"purged\":%u", n - 7);
    request("STREAM.PURGE.S", wanted);
    request("STREAM.INFO.S", "\"num_subjects\":7,");
    return count();
}

static uint64_t overwrites_among_n_keys(unsigned loops, unsigned n)
{
    start_stream(loops, ",\"max_msgs_per_subject\":1");
    publish(n, n, NULL);
    count();
    publish(JOB, JOB, NULL);
    return count();
}

static uint64_t the_last_page_of_n_subjects(unsigned loops, unsigned n)
{
    char wanted[32];
    start_stream(loops, "");
    publish(n, n, NULL);
    count();
    write_text("{\"subjects_filter\":\"s.>\",\"offset\":%u}", n - JOB);
    snprintf(wanted, sizeof wanted, "\"total\":%u,", n);
    request("STREAM.INFO.S", wanted);
    return count();
}

static uint64_t a_list_of_n_last_messages(unsigned loops, unsigned n)
{
    char wanted[32];
    start_stream(loops, "");
    publish(n + JOB, n, NULL);
    count();
    write_text(
        "{\"stream_name\":\"S\",\"config\":{\"deliver_policy\":\"last_per_subject\",\"mem_storage\":true,"
        "\"filter_subject\":\"s.>\"}}");
    snprintf(wanted, sizeof wanted, "\"num_pending\":%u,", n);
    request("CONSUMER.CREATE.S", wanted);
    return count();
}

static uint64_t expiry(unsigned loops, unsigned n, const char *members, const char *header)
{
    start_stream(loops, members);
    publish(n, n, header);
    count();
    sim_server_run(server, 2 * SECOND);
    request("STREAM.INFO.S", "\"messages\":0,");
    return count();
}

static uint64_t expiry_of_n_messages_by_age(unsigned loops, unsigned n)
{
    return expiry(loops, n, ",\"max_age\":1000000000", NULL);
}

static uint64_t expiry_of_n_messages_by_ttl(unsigned loops, unsigned n)
{
    return expiry(loops, n, ",\"allow_msg_ttl\":true", "Nats-TTL: 1s");
}

/* The time lies just before the last message, so a scan would pass all others. */
static uint64_t gets_by_time_among_n_messages(unsigned loops, unsigned n)
{
    char time[40];
    start_stream(loops, ",\"allow_direct\":true");
    publish(n, 10, NULL);
    sim_server_run(server, SECOND);
    sim_client_send(client, "PUB s.last reply 5\r\nfound\r\n");
    sim_client_expect(client, "\"seq\":");
    write_text("{\"last_by_subj\":\"s.last\"}");
    request("DIRECT.GET.S", "Nats-Time-Stamp: ");
    snprintf(time, sizeof time, "%s", sim_client_expect(client, "\r\n"));
    sim_client_expect(client, "found");
    count();
    for (unsigned i = 0; i < JOB; i++) {
        write_text("{\"start_time\":\"%s\"}", time);
        request("DIRECT.GET.S", "found");
    }
    return count();
}

static uint64_t finding_a_subject_among_n_streams(unsigned loops, unsigned n)
{
    char name[48];
    start(loops, JETSTREAM);
    for (unsigned i = 0; i < n; i++) {
        snprintf(name, sizeof name, "STREAM.CREATE.S%u", i);
        write_text("{\"name\":\"S%u\",\"storage\":\"memory\",\"subjects\":[\"s.%u.>\",\"t.%u\"]}", i, i, i);
        request(name, "did_create");
    }
    count();
    for (unsigned i = 0; i < JOB; i++) {
        snprintf(name, sizeof name, "\"streams\":[\"S%u\"]", i % n);
        write_text(i % 2 == 0 ? "{\"subject\":\"s.%u.*\"}" : "{\"subject\":\"t.%u\"}", i % n);
        request("STREAM.NAMES", name);
    }
    return count();
}

static uint64_t a_stream_with_n_crossing_subjects(unsigned loops, unsigned n)
{
    start(loops, JETSTREAM);
    write_text("{\"name\":\"S\",\"storage\":\"memory\",\"subjects\":[\"s\"");
    for (unsigned i = 0; i < n / 2; i++)
        write_text(",\"s.a%u.*.x\",\"s.*.b%u.y\"", i, i);
    write_text("]}");
    count();
    request("STREAM.CREATE.S", "did_create");
    return count();
}

static uint64_t a_start_with_n_accounts(unsigned loops, unsigned n)
{
    write_text(JETSTREAM "no_auth_user: u0\naccounts {\n");
    for (unsigned i = 0; i < n; i++)
        write_text("A%u { jetstream: enabled, users: [{user: u%u, password: p}] }\n", i, i);
    write_text("}\n");
    count();
    start(loops, take_text());
    request("INFO", "\"streams\":0");
    return count();
}

static struct sim_client *join_leaf(unsigned i, bool isolated)
{
    struct sim_client *leaf = sim_peer_new(server, 7422);
    sim_client_expect(leaf, "\r\n");
    sim_client_send(
        leaf,
        "CONNECT {\"server_id\":\"L%u\",\"name\":\"l%u\",\"cluster\":\"l%u\",\"version\":\"2.15.1\","
        "\"remote_account\":\"$G\",\"isolate\":%s,\"protocol\":1}\r\n"
        "LS+ fleet.a\r\nLS+ fleet.b\r\nLS+ $SYS.REQ.USER.INFO\r\nLS+ out\r\nLS+ device.%u\r\n",
        i, i, i, isolated ? "true" : "false", i);
    sim_client_sync(leaf);
    return leaf;
}

static struct sim_client *start_fleet(unsigned loops, unsigned n)
{
    start(loops, HOST "leafnodes { listen: \"10.0.0.1:7422\", compression: off }\n");
    for (unsigned i = 1; i < n; i++)
        join_leaf(i, true);
    return join_leaf(0, true);
}

static uint64_t changes_of_interest(struct sim_client *leaf)
{
    count();
    for (unsigned i = 0; i < JOB; i++)
        sim_client_send(leaf, "LS+ jobs.%u\r\nLS- jobs.%u\r\n", i, i);
    sim_client_sync(leaf);
    return count();
}

static uint64_t interest_of_an_isolated_leaf_among_n(unsigned loops, unsigned n)
{
    return changes_of_interest(start_fleet(loops, n));
}

static uint64_t interest_of_a_leaf_among_n_isolated(unsigned loops, unsigned n)
{
    start_fleet(loops, n);
    return changes_of_interest(join_leaf(n, false));
}

static void change_shared_interest(struct sim_client *leaf, char sign)
{
    for (unsigned i = 0; i < JOB / 3; i++)
        sim_client_send(leaf, "LS%c shared.%u\r\n", sign, i);
    sim_client_sync(leaf);
}

/* The leaf has joined in the middle of the fleet, so a search from either end would be long. */
static uint64_t a_leaf_drops_what_n_others_want(unsigned loops, unsigned n)
{
    struct sim_client *middle = start_fleet(loops, 1);
    for (unsigned i = 1; i < n; i++) {
        struct sim_client *leaf = join_leaf(i, true);
        change_shared_interest(leaf, '+');
        middle = i == n / 2 ? leaf : middle;
    }
    count();
    change_shared_interest(middle, '-');
    return count();
}

/* Each leaf has a subject of its own, and shares others with the rest and with a client of the hub. */
static uint64_t an_isolated_leaf_joins_n_others(unsigned loops, unsigned n)
{
    start_fleet(loops, n);
    count();
    join_leaf(n, true);
    return count();
}

/* ---- */

static void check_shape(const char *name, uint64_t (*shape)(unsigned, unsigned), unsigned n,
                        unsigned job_grows)
{
    for (unsigned loops = 1; loops <= 16; loops *= 16) {
        uint64_t cost[2];
        for (unsigned large = 0; large < 2; large++) {
            cost[large] = shape(loops, large ? 10 * n : n);
            sim_server_free(server);
        }
        printf("%s, %u loops: %llu instructions for N = %u, %.2f times as many for 10 N\n", name, loops,
               (unsigned long long)cost[0], n, (double)cost[1] / (double)cost[0]);
        CU_ASSERT(cost[0] > 0 && 2 * cost[1] <= 3 * cost[0] * job_grows);
    }
}

#define SHAPES(X)                                 \
    X(explicit_acks_among_n_pending, 200, 1)      \
    X(cumulative_acks_among_n_pending, 200, 1)    \
    X(deliveries_through_n_filters, 100, 1)       \
    X(deliveries_among_n_consumers, 20, 1)        \
    X(a_search_past_n_messages, 500, 1)           \
    X(a_literal_search_past_n_messages, 500, 1)   \
    X(a_small_purge_among_n_messages, 500, 1)     \
    X(a_small_purge_among_n_in_memory, 500, 1)    \
    X(a_burst_of_n_subjects_in_memory, 500, 10)   \
    X(overwrites_among_n_keys, 300, 1)            \
    X(the_last_page_of_n_subjects, 300, 1)        \
    X(a_list_of_n_last_messages, 300, 10)         \
    X(expiry_of_n_messages_by_age, 300, 10)       \
    X(expiry_of_n_messages_by_ttl, 300, 10)       \
    X(gets_by_time_among_n_messages, 500, 1)      \
    X(finding_a_subject_among_n_streams, 50, 1)   \
    X(a_stream_with_n_crossing_subjects, 200, 10) \
    X(a_start_with_n_accounts, 30, 10)            \
    X(an_isolated_leaf_joins_n_others, 10, 1)     \
    X(a_leaf_drops_what_n_others_want, 30, 1)     \
    X(interest_of_a_leaf_among_n_isolated, 10, 1) \
    X(interest_of_an_isolated_leaf_among_n, 10, 1)

#define AS_FUNCTION(shape, n, job_grows)          \
    static void test_##shape(void)                \
    {                                             \
        check_shape(#shape, shape, n, job_grows); \
    }
SHAPES(AS_FUNCTION)

/* The shards share one read cache: with any number of loops, a second pass over 12 MB reads nothing. */
static void test_reading_again_hits_the_cache(void)
{
    enum { MESSAGES = 400, SIZE = 30000 };
    for (unsigned loops = 1; loops <= 16; loops *= 16) {
        uint64_t read[3];
        start_stream(loops, ",\"allow_direct\":true");
        for (unsigned i = 0; i < MESSAGES; i++) {
            sim_client_send(client, "PUB s.%u reply %d\r\n%*s\r\n", i, SIZE, SIZE, "");
            sim_client_expect(client, "\"seq\":");
        }
        sim_server_run(server, 10 * SECOND); /* what nobody reads leaves the cache */
        for (int pass = 0; pass < 3; pass++) {
            read[pass] = sim_disk_counts(sim_server_disk(server))->bytes_read;
            for (unsigned i = 0; pass < 2 && i < MESSAGES; i++) {
                write_text("{\"seq\":%u}", 1 + i * 37 % MESSAGES);
                request("DIRECT.GET.S", "Nats-Sequence");
            }
        }
        printf("two passes, %u loops: %llu and %llu bytes read\n", loops,
               (unsigned long long)(read[1] - read[0]), (unsigned long long)(read[2] - read[1]));
        CU_ASSERT(read[1] - read[0] > MESSAGES * SIZE / 2);
        CU_ASSERT_EQUAL(read[2], read[1]);
        sim_server_free(server);
    }
}

/* Two streams that write together share the journal, which then has an entry for each message. */
static void test_a_replay_reads_each_block_once(void)
{
    enum { MESSAGES = 400, SIZE = 2000 };
    start_stream(1, "");
    write_text("{\"name\":\"T\"}");
    request("STREAM.CREATE.T", "did_create");
    for (unsigned i = 0; i < MESSAGES; i++) {
        sim_client_send(client, "PUB T 0\r\n\r\nPUB s.a reply %d\r\n%*s\r\n", SIZE, SIZE, "");
        sim_client_expect(client, "\"seq\":");
    }
    sim_server_end(server, SIM_END_KILL);
    sim_server_again(server, JETSTREAM);
    client = sim_client_new(server, true);
    sim_client_send(client, "SUB reply 1\r\n");
    write_text("{}");
    request("STREAM.INFO.S", "\"messages\":400,");
    uint64_t read = sim_disk_counts(sim_server_disk(server))->bytes_read;
    printf("a start after a kill: %llu bytes read\n", (unsigned long long)read);
    CU_ASSERT(read < (uint64_t)20 * MESSAGES * SIZE);
    sim_server_free(server);
}

/* Returns the program's exit code. */
static int run_under_callgrind(char *self, char *name)
{
    char made[] = "/tmp/midge-growth-XXXXXX", out[64];
    int status = 0;
    if (mkdtemp(made) == NULL || setenv("GROWTH_COUNTS", made, 1) != 0)
        return 1;
    snprintf(out, sizeof out, "--callgrind-out-file=%s/count", made);
    pid_t child = fork();
    if (child == 0) {
        execlp("valgrind", "valgrind", "-q", "--tool=callgrind", "--dump-before=growth_mark",
               "--dump-line=no", out, self, name, (char *)NULL);
        perror("SKIP valgrind");
        _exit(SKIPPED);
    }
    bool ended = child > 0 && waitpid(child, &status, 0) == child && WIFEXITED(status);
    unlink(strchr(out, '=') + 1);
    rmdir(made);
    return ended ? WEXITSTATUS(status) : 1;
}

UNIT_ENTRY(argc, argv)
{
#define AS_TEST(shape, n, job_grows) UNIT_TEST(test_##shape),
    static const struct unit_test counted[] = {SHAPES(AS_TEST)};
    static const struct unit_test plain[] = {UNIT_TEST(test_reading_again_hits_the_cache),
                                             UNIT_TEST(test_a_replay_reads_each_block_once)};
    directory = getenv("GROWTH_COUNTS");
    if (directory != NULL)
        return unit_run("growth", counted, sizeof counted / sizeof counted[0], argc, argv);
    if (argc > 1 && strcmp(argv[1], "reads") == 0)
        return unit_run("growth", plain, sizeof plain / sizeof plain[0], 1, argv);
    return run_under_callgrind(argv[0], argv[1]);
}
