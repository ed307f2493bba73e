/* A whole server whose stream keeps one message, so that after a restart only its history knows the IDs. */
#include "sim/sim_disk.h"
#include "sim/sim_server.h"
#include "store/files.h"
#include "store/format/side_files.h"
#include "unit.h"

#include <errno.h>

#define SECOND         INT64_C(1000000000)
#define CONFIG_WITH(x) "listen: \"10.0.0.1:4222\"\njetstream { store_dir: \"/data\", max_file: 1G" x " }\n"
#define CONFIG         CONFIG_WITH("")
#define DIR            "/data/jetstream/$G/streams/S/"
#define IDS            DIR "ids.db"

struct world {
    struct sim_server *server;
    struct sim_client *client;
    const char *config;
};

static void connect_client(struct world *w)
{
    w->client = sim_client_new(w->server, true);
    sim_client_send(w->client, "SUB _A.* 1\r\n");
}

static bool says(struct world *w, const char *subject, const char *body, const char *wanted)
{
    return sim_client_ask(w->client, subject, body, wanted, 10, SECOND / 2) >= 0;
}

static void publish(struct world *w, unsigned id, const char *reply)
{
    sim_client_send(w->client, "HPUB S %s 32 32\r\nNATS/1.0\r\nNats-Msg-Id: %05u\r\n\r\n\r\n", reply, id);
}

static bool is_duplicate(struct world *w, unsigned id)
{
    publish(w, id, "_A.1");
    return strstr(sim_client_expect(w->client, "}\r\n"), "\"duplicate\"") != NULL;
}

static uint64_t size_of(struct world *w, const char *path)
{
    struct disk_stat st;
    return disk_stat(sim_disk_base(sim_server_disk(w->server)), path, &st) == 0 ? st.size : 0;
}

static void begin(struct world *w, uint64_t seed, const char *config, int window_s)
{
    char json[100];
    snprintf(json, sizeof json, "{\"name\":\"S\",\"max_msgs\":1,\"duplicate_window\":%d000000000}", window_s);
    *w = (struct world){.server = sim_server_with_disk(seed, 2, config), .config = config};
    connect_client(w);
    CU_ASSERT_FATAL(says(w, "$JS.API.STREAM.CREATE.S", json, "\"created\""));
    sim_client_sync(w->client);
}

/* Also checks the stream's info. */
static bool restart_with(struct world *w, enum sim_end how, const char *wanted)
{
    sim_server_end(w->server, how);
    sim_server_again(w->server, w->config);
    connect_client(w);
    bool found = says(w, "$JS.API.STREAM.INFO.S", "", wanted);
    sim_client_sync(w->client);
    return found;
}

static void restart(struct world *w, enum sim_end how)
{
    CU_ASSERT_FATAL(restart_with(w, how, "\"created\""));
}

static void publish_range(struct world *w, unsigned first, unsigned last)
{
    for (unsigned id = first; id < last; id++)
        publish(w, id, "");
    CU_ASSERT_FALSE(is_duplicate(w, last));
}

/* Whatever part of three unacknowledged messages a crash keeps, their retries complete it exactly. */
static void test_a_crash_at_each_call_keeps_ids_and_messages_together(void)
{
    static const struct {
        const char *config;
        enum sim_end how;
    } cases[] = {{CONFIG, SIM_END_KILL},
                 {CONFIG, SIM_END_POWER},
                 {CONFIG_WITH(", key: secret"), SIM_END_POWER},
                 {CONFIG_WITH(", sync_interval: 2m"), SIM_END_KILL}};
    for (unsigned i = 0; i < 4 * 12; i++) {
        struct world w;
        begin(&w, i + 1, cases[i % 4].config, 3600);
        publish_range(&w, 1, 2);
        sim_server_end_at(w.server, cases[i % 4].how, 1 + i / 4);
        for (unsigned id = 3; id <= 5; id++)
            publish(&w, id, "");
        sim_server_run(w.server, SECOND);
        restart(&w, cases[i % 4].how);
        CU_ASSERT(says(&w, "S", "x", "\"seq\"")); /* takes the sequence of a note that has no message */
        restart(&w, cases[i % 4].how);
        for (unsigned id = 1; id <= 5; id++)
            CU_ASSERT(is_duplicate(&w, id) || id > 2);
        CU_ASSERT(restart_with(&w, SIM_END_STOP, "\"last_seq\":6,"));
        sim_server_free(w.server);
    }
}

static void test_a_new_key_keeps_the_ids(void)
{
    static const char *const configs[] = {CONFIG_WITH(", key: a"), CONFIG_WITH(", key: b, prev_key: a"),
                                          CONFIG_WITH(", key: b")};
    struct world w;
    begin(&w, 1, CONFIG, 3600);
    publish_range(&w, 1, 3);
    for (size_t i = 0; i < 3; i++) {
        w.config = configs[i];
        restart(&w, SIM_END_KILL);
        CU_ASSERT(is_duplicate(&w, 1));
    }
    sim_server_free(w.server);
}

static void test_a_refused_message_leaves_no_id(void)
{
    struct world w;
    begin(&w, 1, CONFIG, 3600);
    publish_range(&w, 1, 3);
    sim_disk_fail(sim_server_disk(w.server),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .path = "*/notes.*", .error = -ENOSPC});
    publish(&w, 4, "_A.1");
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_expect(w.client, "}\r\n"), "10077"));
    sim_disk_heal(sim_server_disk(w.server));
    CU_ASSERT(says(&w, "S", "x", "\"seq\":4") && says(&w, "S", "x", "\"seq\":5"));
    restart(&w, SIM_END_KILL);
    CU_ASSERT(is_duplicate(&w, 1) && !is_duplicate(&w, 4));
    sim_server_free(w.server);
}

static void test_a_store_that_cannot_be_reloaded_keeps_its_ids(void)
{
    struct world w;
    begin(&w, 1, CONFIG, 3600);
    publish_range(&w, 1, 3);
    sim_disk_fail(sim_server_disk(w.server),
                  (struct sim_disk_rule){.ops = ~0u, .path = "*/S/*", .error = -EIO});
    CU_ASSERT(says(&w, "S", "x", "10077"));
    sim_server_run(w.server, 2 * SECOND);
    sim_disk_heal(sim_server_disk(w.server));
    CU_ASSERT(says(&w, "S", "x", "\"seq\":4"));
    sim_client_sync(w.client);
    CU_ASSERT(is_duplicate(&w, 1));
    sim_server_free(w.server);
}

static void test_a_checkpoint_ahead_of_the_store_is_removed(void)
{
    struct world w;
    struct byte_buf file = {0};
    begin(&w, 1, CONFIG, 60);
    side_put_head(&file, 0, 5);
    CU_ASSERT_EQUAL(
        files_replace(sim_disk_base(sim_server_disk(w.server)), DIR "sources.db", buf_view(&file)), STORE_OK);
    restart(&w, SIM_END_KILL);
    CU_ASSERT_EQUAL(size_of(&w, DIR "sources.db"), 0);
    buf_free(&file);
    sim_server_free(w.server);
}

static void test_a_large_window_spans_two_files_and_frees_them(void)
{
    enum { STEP = 5000, STEPS = 16 };
    struct world w;
    begin(&w, 1, CONFIG, 60);
    for (unsigned i = 0; i < STEPS; i++)
        publish_range(&w, i * STEP + 1, (i + 1) * STEP);
    CU_ASSERT(size_of(&w, DIR "notes.1") > 0 && size_of(&w, DIR "notes.2") > 0);
    restart(&w, SIM_END_POWER);
    for (unsigned id = 1; id < STEP * STEPS; id += 999)
        CU_ASSERT(is_duplicate(&w, id));
    sim_server_run(w.server, 70 * SECOND);
    CU_ASSERT(size_of(&w, DIR "notes.1") + size_of(&w, DIR "notes.2") + size_of(&w, DIR "notes.3") < 10000);
    sim_server_free(w.server);
}

static uint64_t bytes_of_a_start(struct world *w, bool with_file)
{
    struct sim_disk *disk = sim_server_disk(w->server);
    sim_server_end(w->server, SIM_END_STOP);
    if (!with_file)
        CU_ASSERT_EQUAL(disk_unlink(sim_disk_base(disk), IDS), 0);
    uint64_t before = sim_disk_counts(disk)->bytes_read;
    sim_server_again(w->server, CONFIG);
    connect_client(w);
    CU_ASSERT_FATAL(says(w, "S", "x", "\"seq\""));
    sim_client_sync(w->client);
    return sim_disk_counts(disk)->bytes_read - before;
}

enum { MESSAGES = 1000, SIZE = 10000 };

static struct world with_messages_without_ids(void)
{
    struct world w = {.server = sim_server_with_disk(1, 2, CONFIG), .config = CONFIG};
    connect_client(&w);
    CU_ASSERT_FATAL(says(&w, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\"}", "\"created\""));
    for (unsigned i = 0; i < MESSAGES; i++) {
        sim_client_send(w.client, "PUB S %u\r\n", SIZE);
        for (unsigned k = 0; k < SIZE / 100; k++)
            sim_client_send(w.client, "%0100u", k);
        sim_client_send(w.client, "\r\n");
        sim_client_sync(w.client);
    }
    CU_ASSERT_FATAL(says(&w, "$JS.API.STREAM.INFO.S", "", "\"messages\":1000"));
    sim_client_sync(w.client);
    return w;
}

/* Each start gets its own store, because the first message after a start begins the notes. */
static void test_a_clean_stop_spares_the_start_reading_messages_without_ids(void)
{
    struct world w = with_messages_without_ids();
    const uint64_t without = bytes_of_a_start(&w, false);
    sim_server_free(w.server);
    w = with_messages_without_ids();
    const uint64_t with_file = bytes_of_a_start(&w, true);
    CU_ASSERT(with_file + MESSAGES * SIZE / 2 < without);
    restart(&w, SIM_END_STOP);
    CU_ASSERT_FALSE(is_duplicate(&w, 1));
    restart(&w, SIM_END_KILL);
    CU_ASSERT_TRUE(is_duplicate(&w, 1));
    sim_server_free(w.server);
}

enum { LARGE = 20000 };

/* Leaves a stream of five messages, of which the last four have deferred notes. */
static void begin_deferring(struct world *w, uint64_t seed, const char *config, const char *json)
{
    *w = (struct world){.server = sim_server_with_disk(seed, 2, config), .config = config};
    connect_client(w);
    CU_ASSERT_FATAL(says(w, "$JS.API.STREAM.CREATE.S", json, "\"created\""));
    sim_client_sync(w->client);
    sim_server_run(w->server, 3 * SECOND / 2);
    CU_ASSERT_FALSE(is_duplicate(w, 1));
    uint64_t noted = size_of(w, DIR "notes.1");
    for (unsigned id = 2; id <= 5; id++) {
        sim_client_send(w->client, "HPUB S _A.1 32 %d\r\nNATS/1.0\r\nNats-Msg-Id: %05u\r\n\r\n%*s\r\n",
                        32 + LARGE, id, LARGE, "");
        sim_client_expect(w->client, "}\r\n");
    }
    CU_ASSERT_EQUAL(size_of(w, DIR "notes.1"), noted);
}

static void test_large_commits_defer_their_notes(void)
{
    struct world w;
    begin_deferring(&w, 1, CONFIG, "{\"name\":\"S\"}");
    uint64_t noted = size_of(&w, DIR "notes.1");
    sim_server_run(w.server, 2 * SECOND);
    CU_ASSERT(size_of(&w, DIR "notes.1") > noted);
    sim_server_free(w.server);
}

static void fail_one_write(struct world *w)
{
    sim_disk_fail(
        sim_server_disk(w->server),
        (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .path = "*.blk", .times = 1, .error = -EIO});
    CU_ASSERT(says(w, "S", "x", "10077"));
}

/* The removal follows the publishes directly, after a crash, or after a failed write. */
static void test_deferred_ids_survive_a_crash_during_any_removal(void)
{
    static const char *const removals[][2] = {
        {"PURGE", "{}"}, {"MSG.DELETE", "{\"seq\":3}"}, {"UPDATE", "{\"name\":\"S\",\"max_msgs\":1}"}};
    for (unsigned i = 0; i < 9 * 14; i++) {
        struct world w;
        const char *const *removal = removals[i % 3];
        enum sim_end how = i % 2 == 0 ? SIM_END_POWER : SIM_END_KILL;
        begin_deferring(&w, i + 1, i % 4 == 1 ? CONFIG_WITH(", sync_interval: 2m") : CONFIG,
                        "{\"name\":\"S\"}");
        if (i / 3 % 3 == 1)
            restart(&w, how);
        else if (i / 3 % 3 == 2)
            fail_one_write(&w);
        sim_server_end_at(w.server, how, 1 + i / 9 * 3);
        sim_client_send(w.client, "PUB $JS.API.STREAM.%s.S _A.1 %zu\r\n%s\r\n", removal[0],
                        strlen(removal[1]), removal[1]);
        sim_server_run(w.server, SECOND / 10);
        restart(&w, how);
        restart(&w, how);
        for (unsigned id = 1; id <= 5; id++)
            CU_ASSERT(is_duplicate(&w, id));
        sim_server_free(w.server);
    }
}

static void test_a_deferred_last_id_survives_its_expiry_before_the_start(void)
{
    struct world w;
    begin_deferring(&w, 1, CONFIG, "{\"name\":\"S\",\"max_age\":5000000000}");
    sim_server_end(w.server, SIM_END_POWER);
    sim_server_run(w.server, 10 * SECOND);
    sim_server_again(w.server, CONFIG);
    sim_server_run(w.server, SECOND);
    CU_ASSERT(restart_with(&w, SIM_END_POWER, "\"messages\":0,"));
    sim_client_send(w.client, "HPUB S _A.1 42 42\r\nNATS/1.0\r\nNats-Expected-Last-Msg-Id: x\r\n\r\n\r\n");
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_expect(w.client, "}\r\n"), "wrong last msg ID: 00005"));
    sim_server_free(w.server);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_clean_stop_spares_the_start_reading_messages_without_ids),
    UNIT_TEST(test_a_crash_at_each_call_keeps_ids_and_messages_together),
    UNIT_TEST(test_a_new_key_keeps_the_ids),
    UNIT_TEST(test_a_refused_message_leaves_no_id),
    UNIT_TEST(test_a_store_that_cannot_be_reloaded_keeps_its_ids),
    UNIT_TEST(test_a_checkpoint_ahead_of_the_store_is_removed),
    UNIT_TEST(test_a_large_window_spans_two_files_and_frees_them),
    UNIT_TEST(test_large_commits_defer_their_notes),
    UNIT_TEST(test_deferred_ids_survive_a_crash_during_any_removal),
    UNIT_TEST(test_a_deferred_last_id_survives_its_expiry_before_the_start),
};
UNIT_MAIN("JetStream message ids", tests)
