/* A whole server that saves a large duplicate window in steps. The stream keeps one message, so after a
 * restart only ids.db knows the ids. */
#include "jetstream/node/hosted/hosted.h"
#include "sim/sim_disk.h"
#include "sim/sim_server.h"
#include "unit.h"

#include <errno.h>

#define SECOND INT64_C(1000000000)
#define CONFIG "listen: \"10.0.0.1:4222\"\njetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n"
#define STREAM "{\"name\":\"S\",\"max_msgs\":1,\"duplicate_window\":3600000000000}"
#define IDS    "/data/jetstream/$G/streams/S/ids.db"

enum { COUNT = HOSTED_IDS_STEP * 3 / 2 };

struct world {
    struct sim_server *server;
    struct sim_client *client;
    unsigned writes; /* to the temporary file */
    unsigned kill_at;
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

static void on_call(void *ctx, enum sim_disk_op op, const char *path, uint64_t bytes)
{
    struct world *w = ctx;
    (void)bytes;
    if (op == SIM_WRITE && strcmp(path, IDS ".tmp") == 0 && ++w->writes == w->kill_at)
        sim_server_end_at(w->server, SIM_END_KILL, 1);
}

/* A save starts in a turn of the stream after its time has come. */
static void let_save(struct world *w, unsigned id)
{
    sim_server_run(w->server, 15 * SECOND);
    publish(w, id, "");
    sim_server_run(w->server, SECOND);
}

/* Saves the first id, and publishes the others. */
static void begin(struct world *w)
{
    *w = (struct world){.server = sim_server_with_disk(1, 2, CONFIG)};
    connect_client(w);
    CU_ASSERT_FATAL(says(w, "$JS.API.STREAM.CREATE.S", STREAM, "\"created\""));
    sim_client_sync(w->client);
    CU_ASSERT_FALSE(is_duplicate(w, 0));
    let_save(w, 0);
    for (unsigned id = 1; id < COUNT; id++)
        publish(w, id, "");
    CU_ASSERT_FALSE(is_duplicate(w, COUNT));
    CU_ASSERT_FATAL(size_of(w, IDS) < 1000);
    sim_disk_on_call(sim_server_disk(w->server), on_call, w);
}

static void restart(struct world *w, enum sim_end how)
{
    sim_server_end(w->server, how);
    sim_server_again(w->server, CONFIG);
    connect_client(w);
    CU_ASSERT_FATAL(says(w, "$JS.API.STREAM.INFO.S", "", "\"created\""));
    sim_client_sync(w->client);
}

static void check_all_known(struct world *w)
{
    for (unsigned id = 0; id <= COUNT; id += COUNT / 16)
        CU_ASSERT_TRUE(is_duplicate(w, id));
    CU_ASSERT_FALSE(is_duplicate(w, 2 * COUNT));
}

static void test_a_kill_after_the_save(void)
{
    struct world w;
    begin(&w);
    let_save(&w, COUNT + 1);
    CU_ASSERT(w.writes > 1 && size_of(&w, IDS ".tmp") == 0);
    restart(&w, SIM_END_KILL);
    check_all_known(&w);
    sim_server_free(w.server);
}

static void test_a_kill_during_the_save_leaves_the_old_file(void)
{
    struct world w;
    begin(&w);
    uint64_t size = size_of(&w, IDS);
    w.kill_at = 1;
    let_save(&w, COUNT + 1);
    CU_ASSERT_TRUE(sim_server_is_cut_off(w.server));
    restart(&w, SIM_END_KILL);
    CU_ASSERT(size > 0 && size_of(&w, IDS) >= size && is_duplicate(&w, 0));
    sim_server_free(w.server);
}

static void test_a_failed_write_is_repeated(void)
{
    struct world w;
    begin(&w);
    sim_disk_fail(sim_server_disk(w.server),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .path = "*/ids.db.tmp", .error = -ENOSPC});
    let_save(&w, COUNT + 1);
    CU_ASSERT(size_of(&w, IDS) < 1000 && size_of(&w, IDS ".tmp") == 0);
    sim_disk_heal(sim_server_disk(w.server));
    CU_ASSERT_FALSE(is_duplicate(&w, COUNT + 2));
    let_save(&w, COUNT + 3);
    restart(&w, SIM_END_KILL);
    check_all_known(&w);
    sim_server_free(w.server);
}

static void test_a_failed_write_is_repeated_at_shutdown(void)
{
    struct world w;
    begin(&w);
    sim_disk_fail(sim_server_disk(w.server),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .path = "*/ids.db.tmp", .error = -ENOSPC});
    let_save(&w, 1); /* a duplicate, so that no id is newer than the failed save */
    CU_ASSERT(size_of(&w, IDS) < 1000);
    sim_disk_heal(sim_server_disk(w.server));
    restart(&w, SIM_END_STOP);
    check_all_known(&w);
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

static void test_a_clean_stop_spares_the_start_reading_messages_without_ids(void)
{
    enum { MESSAGES = 1000, SIZE = 10000 };
    struct world w = {.server = sim_server_with_disk(1, 2, CONFIG)};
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
    uint64_t with_file = bytes_of_a_start(&w, true), without = bytes_of_a_start(&w, false);
    CU_ASSERT(with_file + MESSAGES * SIZE / 2 < without);
    restart(&w, SIM_END_STOP);
    CU_ASSERT_FALSE(is_duplicate(&w, 1));
    restart(&w, SIM_END_KILL);
    CU_ASSERT_TRUE(is_duplicate(&w, 1));
    sim_server_free(w.server);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_clean_stop_spares_the_start_reading_messages_without_ids),
    UNIT_TEST(test_a_kill_after_the_save),
    UNIT_TEST(test_a_kill_during_the_save_leaves_the_old_file),
    UNIT_TEST(test_a_failed_write_is_repeated),
    UNIT_TEST(test_a_failed_write_is_repeated_at_shutdown),
};
UNIT_MAIN("JetStream message ids", tests)
