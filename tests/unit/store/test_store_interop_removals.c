/* What the Go server's limits have removed stays gone under midge: after further removals, higher limits, a
 * kill and a new key. Needs NATS_SERVER. */
#include "midge_process.h"

#define KEY_ONE "key: one"
#define KEY_TWO "key: two, prev_key: one"

static const struct {
    const char *name, *limit;
    int64_t left; /* after remove_more */
} streams[] = {{"KEYS", "\"max_msgs_per_subject\":1", 1},
               {"HISTORY", "\"max_msgs_per_subject\":2", 2},
               {"COUNT", "\"max_msgs\":2", 1},
               {"BYTES", "\"max_bytes\":100", 1},
               {"ROLLUP", "\"allow_rollup_hdrs\":true", 1}};
enum { STREAMS = sizeof streams / sizeof streams[0] };

static char dir[64], out[8192], go[PATH_MAX];
static const char *midge;
static struct go_server server;

static void start(const char *program, const char *jetstream)
{
    setenv("NATS_SERVER", program, 1);
    go_start(&server, dir, jetstream, "server_name: s1", "");
}

static void restart(int signal, const char *program, const char *jetstream)
{
    go_stop(&server, signal);
    start(program, jetstream);
}

static void succeed(struct json *reply)
{
    CU_ASSERT_PTR_NULL(json_get(reply, "error"));
    json_free(reply);
}

static void configure(const char *api, const char *name, const char *limit)
{
    char body[256];
    snprintf(body, sizeof body, "{\"name\":\"%s\",\"subjects\":[\"%s.*\"],%s}", name, name, limit);
    succeed(go_api(&server, api, name, body));
}

static void publish(const char *name, const char *key, const char *hdr)
{
    char subject[64];
    snprintf(subject, sizeof subject, "%s.%s", name, key);
    succeed(go_request(&server, subject, slice_str(hdr), SLICE_LIT("value")));
}

static void create(const char *program, const char *jetstream)
{
    snprintf(dir, sizeof dir, "/tmp/midge-removals-XXXXXX");
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(dir));
    start(program, jetstream);
    for (int i = 0; i < STREAMS; i++) {
        configure("STREAM.CREATE", streams[i].name, streams[i].limit);
        publish(streams[i].name, "other", "");
    }
}

/* The key gets the sequences 2 to 5. */
static void overwrite(void)
{
    for (int i = 0; i < STREAMS; i++) {
        bool rolls_up = strcmp(streams[i].name, "ROLLUP") == 0;
        for (int k = 0; k < 4; k++)
            publish(streams[i].name, "key", rolls_up ? "NATS/1.0\r\nNats-Rollup: sub\r\n\r\n" : "");
    }
}

static void lift_limits(void)
{
    for (int i = 0; i < STREAMS; i++)
        configure("STREAM.UPDATE", streams[i].name, "\"allow_rollup_hdrs\":true");
}

static void remove_more(void)
{
    for (int i = 0; i < STREAMS; i++)
        succeed(go_api(&server, "STREAM.MSG.DELETE", streams[i].name, "{\"seq\":5,\"no_erase\":true}"));
}

static void check(void)
{
    for (int i = 0; i < STREAMS; i++) {
        int64_t msgs = api_number(&server, "STREAM.INFO", streams[i].name, "", "state", "messages");
        if (msgs != streams[i].left)
            printf("%s has %lld messages\n", streams[i].name, (long long)msgs);
        CU_ASSERT_EQUAL(msgs, streams[i].left);
    }
}

static void check_and_end(void)
{
    check();
    go_stop(&server, SIGTERM);
    CU_ASSERT_EQUAL(shell(out, "rm -r %s", dir), 0);
}

static bool find_servers(void)
{
    if (midge == NULL && go_server_program() != NULL) {
        snprintf(go, sizeof go, "%s", go_server_program());
        midge = use_midge();
    }
    return midge != NULL;
}

static void test_kill_and_the_way_back(void)
{
    UNIT_REQUIRE(find_servers(), "NATS_SERVER names no Go server");
    create(go, "");
    overwrite();
    restart(SIGTERM, midge, "");
    remove_more();
    lift_limits();
    restart(SIGKILL, midge, "");
    check();
    go_stop(&server, SIGTERM);
    CU_ASSERT_EQUAL(shell(out, "%s store verify %s", midge, dir), 0);
    CU_ASSERT_PTR_NULL(strstr(out, "left over"));
    start(go, "");
    check();
    CU_ASSERT_EQUAL(shell(out, "grep -E '[[](ERR|WRN|FTL)]' %s", server.log), 1);
    restart(SIGKILL, midge, ""); /* The Go server has deleted the list, and has left midge's index.db. */
    go_stop(&server, SIGKILL);
    CU_ASSERT_EQUAL(shell(out, "rm -f %s/jetstream/*/streams/*/msgs/index.db", dir), 0);
    start(midge, "");
    check_and_end();
}

static void test_limits_lifted_under_go(void)
{
    UNIT_REQUIRE(find_servers(), "NATS_SERVER names no Go server");
    create(midge, "");
    restart(SIGTERM, go, "");
    overwrite();
    lift_limits();
    restart(SIGTERM, midge, "");
    remove_more();
    restart(SIGKILL, midge, "");
    check_and_end();
}

static void test_killed_go_server(void)
{
    UNIT_REQUIRE(find_servers(), "NATS_SERVER names no Go server");
    for (int has_index = 0; has_index < 2; has_index++) {
        create(go, "");
        overwrite();
        if (has_index) {
            restart(SIGTERM, go, "");
            remove_more();
        }
        restart(SIGKILL, midge, "");
        restart(SIGTERM, midge, "");
        if (!has_index)
            remove_more();
        restart(SIGKILL, midge, "");
        check_and_end();
    }
}

static void test_new_key(void)
{
    UNIT_REQUIRE(find_servers(), "NATS_SERVER names no Go server");
    for (int at_once = 0; at_once < 2; at_once++) {
        create(go, KEY_ONE);
        overwrite();
        if (!at_once)
            restart(SIGTERM, midge, KEY_ONE);
        remove_more();
        restart(SIGTERM, midge, KEY_TWO);
        check();
        restart(SIGKILL, midge, "key: two");
        check_and_end();
    }
}

static const struct unit_test tests[] = {UNIT_TEST(test_kill_and_the_way_back),
                                         UNIT_TEST(test_limits_lifted_under_go),
                                         UNIT_TEST(test_killed_go_server), UNIT_TEST(test_new_key)};
UNIT_MAIN("store removals of the Go server", tests)
