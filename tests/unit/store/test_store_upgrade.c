/* Store directories of earlier releases open whole, stopped cleanly, crashed or copied twice, alone and as
 * a cluster. tests/golden/store/README.md says what they hold. */
#include "midge_process.h"

#include <poll.h>

#define SERVERS_MAX 3

struct upgrade {
    char dir[64];
    int count;
    int route_port[SERVERS_MAX];
    struct go_server server[SERVERS_MAX];
};

static char out[8192];

/* Binds the ports with SO_REUSEADDR and does not listen: the servers can take them, other tests get others.
 */
static int reserve_port(int *fd)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    *fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    CU_ASSERT_FATAL(*fd >= 0 && setsockopt(*fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0 &&
                    bind(*fd, (struct sockaddr *)&at, len) == 0 &&
                    getsockname(*fd, (struct sockaddr *)&at, &len) == 0);
    return ntohs(at.sin_port);
}

static void start_all(struct upgrade *u)
{
    for (int i = 0; i < u->count; i++) {
        char dir[128], more[512];
        const int *port = u->route_port;
        snprintf(dir, sizeof dir, "%s/s%d", u->dir, i + 1);
        int n = snprintf(more, sizeof more, "server_name: s%d\n", i + 1);
        if (u->count > 1)
            snprintf(more + n, sizeof more - (size_t)n,
                     "cluster { name: C, listen: \"127.0.0.1:%d\", routes: [\"nats://127.0.0.1:%d\", "
                     "\"nats://127.0.0.1:%d\", \"nats://127.0.0.1:%d\"] }",
                     port[i], port[0], port[1], port[2]);
        go_start(&u->server[i], dir, "", more, "");
    }
}

/* Returns the reply if one comes within half a second and is no error; else NULL. */
static struct json *try_request(struct go_server *g, const char *subject, const char *hdr, const char *body)
{
    char line[512], inbox[32];
    unsigned id = ++g->next_inbox;
    snprintf(inbox, sizeof inbox, "MSG _INBOX.%u ", id);
    int n = snprintf(line, sizeof line, "SUB _INBOX.%u %u\r\nHPUB %s _INBOX.%u %zu %zu\r\n%s%s\r\n", id, id,
                     subject, id, strlen(hdr), strlen(hdr) + strlen(body), hdr, body);
    go_write(g, line, (size_t)n);
    struct pollfd readable = {.fd = g->fd, .events = POLLIN};
    while (g->len > 0 || poll(&readable, 1, 500) > 0) {
        char *text = go_line(g);
        bool ours = strncmp(text, inbox, strlen(inbox)) == 0;
        if (strcmp(text, "PING") == 0)
            go_write(g, "PONG\r\n", 6);
        free(text);
        if (!ours)
            continue;
        text = go_line(g);
        struct json *reply = json_parse(text);
        free(text);
        if (json_get(reply, "error") == NULL)
            return reply;
        json_free(reply);
        usleep(50000);
        break;
    }
    return NULL;
}

#define NO_HEADERS "NATS/1.0\r\n\r\n"

/* Repeats the request while the cluster elects its leaders. */
static struct json *request(struct go_server *g, const char *subject, const char *hdr, const char *body)
{
    struct json *reply = NULL;
    for (int i = 0; i < 600 && reply == NULL; i++)
        reply = try_request(g, subject, hdr, body);
    if (reply == NULL)
        go_die(g, subject);
    return reply;
}

static uint64_t number(const struct json *reply, const char *object, const char *name)
{
    return json_u64(json_get(object != NULL ? json_get(reply, object) : reply, name));
}

/* A new leader may answer before it has applied the last entries of its log. */
static void check_state(struct go_server *g, const char *stream, uint64_t msgs, uint64_t first, uint64_t last)
{
    char subject[64];
    bool right = false;
    snprintf(subject, sizeof subject, "$JS.API.STREAM.INFO.%s", stream);
    for (int i = 0; i < 400 && !right; i++) {
        struct json *info = request(g, subject, NO_HEADERS, "");
        right = number(info, "state", "messages") == msgs && number(info, "state", "first_seq") == first &&
                number(info, "state", "last_seq") == last;
        json_free(info);
        usleep(right ? 0 : 50000);
    }
    CU_ASSERT_TRUE(right);
}

static void check_message(struct go_server *g, const char *stream, int seq, int round)
{
    char subject[64], body[32], want[32];
    size_t len;
    snprintf(subject, sizeof subject, "$JS.API.STREAM.MSG.GET.%s", stream);
    snprintf(body, sizeof body, "{\"seq\":%d}", seq);
    snprintf(want, sizeof want, "text %d", round);
    struct json *reply = request(g, subject, NO_HEADERS, body);
    uint8_t *data = go_base64(json_text(json_get(json_get(reply, "message"), "data")), &len);
    CU_ASSERT(slice_eq_str(slice_make(data, len), want));
    free(data);
    json_free(reply);
}

static void check_duplicate(struct go_server *g, const char *subject, const char *hdr, uint64_t seq)
{
    struct json *ack = request(g, subject, hdr, "again");
    CU_ASSERT(json_get(ack, "duplicate") != NULL && number(ack, NULL, "seq") == seq);
    json_free(ack);
}

static void check_all(struct go_server *g, bool alone)
{
    check_state(g, "S", 10, 1, 12);
    check_state(g, "K", 3, 10, 12);
    check_state(g, "F", 5, 8, 12);
    check_state(g, "Q", 12, 2, 13);
    for (int round = 1; round <= 12; round++) {
        if (round != 8 && round != 9)
            check_message(g, "S", round, round);
        if (round >= 10)
            check_message(g, "K", round, round);
        if (round >= 8)
            check_message(g, "F", round, round);
        check_message(g, "Q", round + 1, round);
    }
    struct json *info = request(g, "$JS.API.CONSUMER.INFO.S.C", NO_HEADERS, "");
    CU_ASSERT(number(info, "delivered", "stream_seq") == 6 && number(info, "ack_floor", "stream_seq") == 4);
    CU_ASSERT(number(info, NULL, "num_ack_pending") == 2 && number(info, NULL, "num_pending") == 4);
    json_free(info);
    check_duplicate(g, "s", "NATS/1.0\r\nNats-Msg-Id: id12\r\n\r\n", 12);
    if (alone) /* from ids.db, as its message is gone; the release's replicas did not always save such ids */
        check_duplicate(g, "q", "NATS/1.0\r\nNats-Msg-Id: done\r\n\r\n", 1);
}

/* The second life begins after a kill of the first, on files of both versions. */
static void open_twice(const char *fixture, int count)
{
    struct upgrade u = {.dir = "/tmp/midge-upgrade-XXXXXX", .count = count};
    int reserved[SERVERS_MAX];
    use_midge();
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(u.dir));
    CU_ASSERT_EQUAL_FATAL(shell(out, "tar -xzf tests/golden/store/midge-%s.tar.gz -C %s", fixture, u.dir), 0);
    for (int i = 0; i < count; i++)
        u.route_port[i] = reserve_port(&reserved[i]);
    for (int life = 0; life < 2; life++) {
        start_all(&u);
        check_all(&u.server[0], count == 1);
        for (int i = 0; i < count; i++)
            go_stop(&u.server[i], life == 0 ? SIGKILL : SIGTERM);
    }
    for (int i = 0; i < count; i++)
        close(reserved[i]);
    CU_ASSERT_EQUAL(shell(out, "rm -r %s", u.dir), 0);
}

static void test_one_server(void)
{
    open_twice("315967e/stopped", 1);
    open_twice("9438a35c/stopped", 1);
    open_twice("315967e/killed", 1);
    open_twice("9438a35c/killed", 1);
}

static void test_one_server_of_0_4_0(void)
{
    open_twice("153b45f7/stopped", 1);
    open_twice("153b45f7/killed", 1);
    open_twice("153b45f7/power-cut", 1);
    open_twice("153b45f7/went-back-power-cut", 1);
    open_twice("153b45f7/copied-twice", 1);
}

static void test_cluster_of_0_4_0(void)
{
    open_twice("153b45f7/cluster-stopped", SERVERS_MAX);
    open_twice("153b45f7/cluster-killed", SERVERS_MAX);
    open_twice("153b45f7/cluster-copied-twice", SERVERS_MAX);
}

static void test_stores_of_0_5_0(void)
{
    open_twice("91a790f2/stopped", 1);
    open_twice("91a790f2/killed", 1);
    open_twice("91a790f2/cluster-stopped", SERVERS_MAX);
    open_twice("91a790f2/cluster-killed", SERVERS_MAX);
}

static void test_stores_of_0_6_0(void)
{
    open_twice("9a8e9bc0/stopped", 1);
    open_twice("9a8e9bc0/killed", 1);
    open_twice("9a8e9bc0/cluster-stopped", SERVERS_MAX);
    open_twice("9a8e9bc0/cluster-killed", SERVERS_MAX);
}

/* Runs `midge store verify` on a fixture, after a shell command in its directory `jetstream`. */
static int verify(const char *fixture, const char *command)
{
    return shell(
        out,
        "d=$(mktemp -d) && tar -xzf tests/golden/store/midge-153b45f7/%s.tar.gz -C $d && "
        "(cd $d/s1/jetstream && %s) && \"$NATS_SERVER\" store verify $d/s1; code=$?; rm -r $d; exit $code",
        fixture, command);
}

static void test_a_gap_that_the_journal_fills_is_no_damage(void)
{
    use_midge();
    CU_ASSERT(verify("power-cut", "true") == 0 && strstr(out, "restores 146 bytes from the journal") != NULL);
    CU_ASSERT(verify("power-cut", "rm midge.journal.*") == 2 && strstr(out, "not a complete record") != NULL);
}

/* A copy that keeps no times may give the journal any time. */
static void test_file_times_alone_prove_nothing(void)
{
    const char *const journal_first = "touch -d '1 hour ago' midge.journal.* && find . -type f ! -name "
                                      "'midge.journal.*' -exec touch {} +";
    use_midge();
    CU_ASSERT(verify("power-cut", journal_first) == 0 && strstr(out, "no damage\n") != NULL);
    CU_ASSERT(verify("went-back-power-cut", journal_first) == 0 && strstr(out, "no damage\n") != NULL);
    CU_ASSERT(verify("copied-twice", "find . -exec touch {} + && touch midge.journal.*") == 0 &&
              strstr(out, "S/obs/C has files that are later than the journal") != NULL);
    CU_ASSERT(verify("copied-twice", "true") == 0 &&
              strstr(out, "streams/F has files that are later") != NULL);
}

static void test_cluster(void)
{
    open_twice("315967e/cluster-stopped", SERVERS_MAX);
    open_twice("9438a35c/cluster-stopped", SERVERS_MAX);
    open_twice("315967e/cluster-killed", SERVERS_MAX);
    open_twice("9438a35c/cluster-killed", SERVERS_MAX);
}

/* Sends the request once, because a repeat after a slow reply would have another effect. */
static void change(struct go_server *g, const char *subject, const char *body)
{
    struct json *reply = go_request(g, subject, SLICE_EMPTY, slice_str(body));
    CU_ASSERT(reply != NULL && json_get(reply, "error") == NULL);
    json_free(reply);
}

/* The way back: the Go server reads today's tombstones, floors and erased records, from the blocks alone. */
static void test_go_server_reads_recorded_removals(void)
{
    static const char *const subjects[] = {"k.a", "k.b", "k.a", "k.c", "k.a", "f", "f", "f", "f", "f"};
    char dir[] = "/tmp/midge-upgrade-XXXXXX", go[PATH_MAX];
    struct go_server g;
    UNIT_REQUIRE(go_server_program() != NULL, "NATS_SERVER names no Go server");
    snprintf(go, sizeof go, "%s", go_server_program());
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(dir));
    use_midge();
    go_start(&g, dir, "", "", "");
    json_free(go_api(&g, "STREAM.CREATE", "K",
                     "{\"name\":\"K\",\"subjects\":[\"k.*\"],\"max_msgs_per_subject\":1}"));
    json_free(go_api(&g, "STREAM.CREATE", "F", "{\"name\":\"F\",\"subjects\":[\"f\"],\"max_msgs\":3}"));
    for (size_t i = 0; i < sizeof subjects / sizeof subjects[0]; i++)
        change(&g, subjects[i], "text 1");
    change(&g, "$JS.API.STREAM.MSG.DELETE.K", "{\"seq\":5}");
    change(&g, "$JS.API.STREAM.PURGE.F", "{\"seq\":4}");
    change(&g, "f", "text 2");
    go_stop(&g, SIGTERM);
    CU_ASSERT_EQUAL(shell(out, "rm %s/jetstream/*/streams/*/msgs/index.db", dir), 0);
    setenv("NATS_SERVER", go, 1);
    go_start(&g, dir, "", "", "");
    check_state(&g, "K", 2, 2, 5);
    check_state(&g, "F", 3, 4, 6);
    check_message(&g, "K", 4, 1);
    check_message(&g, "F", 6, 2);
    go_stop(&g, SIGTERM);
    CU_ASSERT_EQUAL(shell(out, "rm -r %s", dir), 0);
}

/* The first test needs NATS_SERVER as it was given. */
static const struct unit_test tests[] = {UNIT_TEST(test_go_server_reads_recorded_removals),
                                         UNIT_TEST(test_one_server),
                                         UNIT_LONG_TEST(test_cluster),
                                         UNIT_TEST(test_one_server_of_0_4_0),
                                         UNIT_LONG_TEST(test_cluster_of_0_4_0),
                                         UNIT_LONG_TEST(test_stores_of_0_5_0),
                                         UNIT_TEST(test_stores_of_0_6_0),
                                         UNIT_TEST(test_a_gap_that_the_journal_fills_is_no_damage),
                                         UNIT_TEST(test_file_times_alone_prove_nothing)};
UNIT_MAIN("store upgrade", tests)
