/* What a start does with files that an operator has put into the store. */
#include "sim/json_edit.h"
#include "sim/operator_rig.h"
#include "sim/rig_consumers.h"
#include "sim/sim_disk.h"
#include "sim/volume_snapshot.h"
#include "store/storage_edit.h"
#include "unit.h"

#define CONSUMER_DIR RIG_STREAM_DIR "/obs/C"

static struct operator_rig op;
static struct cluster_rig *const r = &op.rig;
static FILE *log_file;
static char *lines;
static size_t lines_size;

/* Leaves a running server with the stream S, which has 20 messages and a consumer C that has acked 5. A copy
 * of its stopped store is in /saved. */
static void open_rig(uint64_t seed)
{
    op = (struct operator_rig){0};
    rig_open(r, seed, 1, "");
    log_file = open_memstream(&lines, &lines_size);
    CU_ASSERT_PTR_NOT_NULL_FATAL(log_file);
    sim_server_log(r->servers[0], log_file);
    CU_ASSERT_FATAL(rig_create(r, 0, "\"num_replicas\":1") && rig_publish(r, 0, 1, 20, 1, 20));
    CU_ASSERT_FATAL(rig_add_durable(r, "C", 0) && rig_consume(r, "C", 5));
    rig_stop(r, 0);
    volume_copy(r->servers[0], "/data", "/saved");
    rig_start(r, 0);
}

static void close_rig(void)
{
    rig_close(r);
    fclose(log_file);
    if (getenv("LOG") != NULL)
        fputs(lines, stdout);
    free(lines);
}

static bool logged(const char *text)
{
    fflush(log_file);
    return strstr(lines, text) != NULL;
}

static bool has_messages(unsigned count)
{
    return rig_await(r, 0, "$JS.API.STREAM.INFO.S", "", text_of("\"messages\":%u,", count));
}

static bool lacks_stream(void)
{
    return rig_await(r, 0, "$JS.API.STREAM.INFO.S", "", "10059");
}

/* ---- a directory that is put back ---- */

static void put_back_after_a_kill(const char *request, const char *dir)
{
    CU_ASSERT(rig_await(r, 0, request, "", "\"success\""));
    rig_kill(r, 0);
    volume_copy(r->servers[0], text_of("/saved%s", dir + strlen("/data")), dir);
}

static void restore_items(void)
{
    CU_ASSERT_EQUAL(operator_items(&op, 0), 1);
    CU_ASSERT(logged("is a copy that was put back") && logged("midge store restore"));
    rig_stop(r, 0);
    CU_ASSERT(operator_change(&op, 0, operator_restore_all, NULL, 0));
    rig_start(r, 0);
    CU_ASSERT(has_messages(20) && rig_has_acked(r, "C", 5));
}

static void a_stream_that_is_put_back_is_set_aside(void)
{
    open_rig(1);
    put_back_after_a_kill("$JS.API.STREAM.DELETE.S", RIG_STREAM_DIR);
    rig_start(r, 0);
    CU_ASSERT(lacks_stream());
    restore_items();
    close_rig();
}

static void a_purge_is_not_repeated_on_a_copy_that_is_put_back(void)
{
    static const char *const purges[] = {"", "{\"keep\":3}", "{\"filter\":\"s.0\",\"seq\":15}"};
    for (size_t i = 0; i < 2 * sizeof purges / sizeof purges[0]; i++) {
        bool is_moved = i % 2 == 1; /* The purged directory itself comes back, as from another disk. */
        open_rig(1);
        CU_ASSERT(rig_await(r, 0, "$JS.API.STREAM.PURGE.S", purges[i / 2], "\"success\""));
        rig_run(r, 100 * RIG_MS);
        rig_kill(r, 0);
        if (is_moved)
            volume_copy(r->servers[0], RIG_STREAM_DIR, "/saved/jetstream/A/streams/S");
        volume_copy(r->servers[0], "/saved/jetstream/A/streams/S", RIG_STREAM_DIR);
        rig_start(r, 0);
        CU_ASSERT(has_messages(!is_moved ? 20 : 3 * (unsigned)(i / 2)));
        CU_ASSERT_EQUAL(logged("put back after messages were removed"), !is_moved);
        close_rig();
    }
}

/* After a crash the stream has no index.db, and this purge removes no block either. */
static void a_purge_without_a_removed_file_is_not_repeated(void)
{
    open_rig(1);
    rig_stop(r, 0);
    CU_ASSERT_EQUAL(disk_unlink(volume_disk(r->servers[0]), RIG_STREAM_DIR "/msgs/index.db"), 0);
    rig_start(r, 0);
    CU_ASSERT(rig_await(r, 0, "$JS.API.STREAM.PURGE.S", "{\"filter\":\"s.0\",\"seq\":5}", "\"success\""));
    rig_kill(r, 0);
    volume_copy(r->servers[0], "/saved/jetstream/A/streams/S", RIG_STREAM_DIR);
    rig_start(r, 0);
    CU_ASSERT(has_messages(20) && logged("put back after messages were removed"));
    close_rig();
}

static void a_consumer_that_is_put_back_is_set_aside(void)
{
    open_rig(1);
    put_back_after_a_kill("$JS.API.CONSUMER.DELETE.S.C", CONSUMER_DIR);
    rig_start(r, 0);
    CU_ASSERT(has_messages(20) && rig_expect(r, 0, "$JS.API.CONSUMER.INFO.S.C", "", "10014"));
    restore_items();
    close_rig();
}

static void without_room_for_an_item_it_is_renamed(void)
{
    open_rig(1);
    put_back_after_a_kill("$JS.API.STREAM.DELETE.S", RIG_STREAM_DIR);
    sim_disk_fail(sim_server_disk(r->servers[0]),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_MKDIR), .path = "*/set-aside*", .error = -ENOSPC});
    rig_start(r, 0);
    CU_ASSERT(lacks_stream() && logged("/A/streams/S" SET_ASIDE_KEPT));
    CU_ASSERT(volume_has(r->servers[0], OPERATOR_DIR "/A/streams", "message-20-"));
    close_rig();
}

static void a_power_cut_while_it_is_set_aside_loses_nothing(void)
{
    bool has_started = false;
    for (uint64_t cut = 1; !has_started; cut += 3) {
        open_rig(cut);
        put_back_after_a_kill("$JS.API.STREAM.DELETE.S", RIG_STREAM_DIR);
        sim_server_end_at(r->servers[0], SIM_END_POWER, cut);
        has_started = rig_try_start(r, 0);
        if (has_started)
            sim_server_end(r->servers[0], SIM_END_POWER);
        sim_server_end_at(r->servers[0], SIM_END_POWER, 0);
        rig_start(r, 0);
        CU_ASSERT(lacks_stream() && volume_has(r->servers[0], OPERATOR_DIR "/A/set-aside", "message-20-"));
        close_rig();
    }
}

/* Some of these cuts bring the deleted directory back. */
static void a_power_cut_after_a_delete_sets_nothing_aside(void)
{
    for (uint64_t seed = 1; seed <= 16; seed++) {
        open_rig(seed);
        CU_ASSERT(rig_await(r, 0, seed % 2 ? "$JS.API.STREAM.DELETE.S" : "$JS.API.CONSUMER.DELETE.S.C", "",
                            "\"success\""));
        sim_server_end(r->servers[0], SIM_END_POWER);
        rig_start(r, 0);
        CU_ASSERT(rig_await(r, 0, "$JS.API.CONSUMER.INFO.S.C", "", seed % 2 ? "10059" : "10014"));
        CU_ASSERT_EQUAL(operator_items(&op, 0), 0);
        close_rig();
    }
}

/* ---- files that nobody has synced ---- */

/* Copies as cp does, without an fsync. */
static void copy_unsynced(const char *from, const char *to)
{
    char source[DISK_PATH_MAX], target[DISK_PATH_MAX];
    struct disk *d = volume_disk(r->servers[0]);
    struct files_list l = {0};
    CU_ASSERT_FATAL(files_list_dir(d, from, &l) == STORE_OK && disk_mkdir(d, to) == 0);
    for (size_t i = 0; i < l.count; i++) {
        struct byte_buf bytes = {0};
        CU_ASSERT_FATAL(files_path(source, from, l.names[i]) && files_path(target, to, l.names[i]));
        if (l.is_dir[i])
            copy_unsynced(source, target);
        else
            CU_ASSERT(files_read(d, source, UINT32_MAX, &bytes) == STORE_OK &&
                      storage_write_at(d, target, DISK_CREATE, 0, buf_view(&bytes)) == 0);
        buf_free(&bytes);
    }
    files_free_list(&l);
}

static void survives_a_power_cut(const char *dir, enum sim_end end)
{
    for (uint64_t seed = 1; seed <= 4; seed++) {
        open_rig(seed);
        CU_ASSERT(has_messages(20));
        (end == SIM_END_STOP ? rig_stop : rig_kill)(r, 0);
        rig_run(r, RIG_SECOND);
        struct disk *d = volume_disk(r->servers[0]);
        CU_ASSERT(disk_rename(d, dir, "/original") == 0 && disk_sync_dir(d, "/") == 0);
        copy_unsynced("/original", dir);
        rig_start(r, 0);
        CU_ASSERT(has_messages(20) && rig_publish(r, 0, 21, 25, 1, 20));
        sim_server_end(r->servers[0], SIM_END_POWER);
        rig_start(r, 0);
        CU_ASSERT(has_messages(25) && rig_has_acked(r, "C", 5));
        close_rig();
    }
}

static void a_copied_store_survives_a_power_cut(void)
{
    survives_a_power_cut("/data", SIM_END_STOP);
    survives_a_power_cut("/data", SIM_END_KILL);
}

static void a_copied_stream_survives_a_power_cut(void)
{
    survives_a_power_cut(RIG_STREAM_DIR, SIM_END_STOP);
    survives_a_power_cut(RIG_STREAM_DIR, SIM_END_KILL);
}

static void count_meta_syncs(void *count, enum sim_disk_op call, const char *path, uint64_t bytes)
{
    (void)bytes;
    *(unsigned *)count += call == SIM_SYNC && strstr(path, "/meta.") != NULL;
}

static void an_ordinary_start_syncs_no_old_file(void)
{
    unsigned syncs = 0;
    open_rig(1);
    sim_disk_on_call(sim_server_disk(r->servers[0]), count_meta_syncs, &syncs);
    for (int is_kill = 0; is_kill < 2; is_kill++) {
        CU_ASSERT(has_messages(20));
        (is_kill ? rig_kill : rig_stop)(r, 0);
        rig_start(r, 0);
    }
    CU_ASSERT(has_messages(20));
    CU_ASSERT_EQUAL(syncs, 0);
    close_rig();
}

static void a_real_directory_differs_from_its_successor(void)
{
    char top[] = "/tmp/midge-identity-XXXXXX", other[64], moved[64];
    struct disk *d = disk_posix();
    struct disk_stat first = {0}, second = {0};
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(top));
    snprintf(other, sizeof other, "%s/a", top);
    snprintf(moved, sizeof moved, "%s/b", top);
    CU_ASSERT(disk_mkdir(d, other) == 0 && disk_stat(d, other, &first) == 0 && first.identity != 0);
    CU_ASSERT(disk_rename(d, other, moved) == 0 && disk_stat(d, moved, &second) == 0);
    CU_ASSERT_EQUAL(first.identity, second.identity);
    /* Directories that are born within one tick of the kernel's clock are alike. */
    for (unsigned i = 0; i < 100000 && second.identity == first.identity; i++) {
        CU_ASSERT_FATAL(disk_mkdir(d, other) == 0 && disk_stat(d, other, &second) == 0);
        CU_ASSERT_FATAL(disk_rmdir(d, other) == 0);
    }
    CU_ASSERT_NOT_EQUAL(first.identity, second.identity);
    CU_ASSERT_EQUAL(files_remove_tree(d, top), STORE_OK);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_stream_that_is_put_back_is_set_aside),
    UNIT_TEST(a_purge_is_not_repeated_on_a_copy_that_is_put_back),
    UNIT_TEST(a_purge_without_a_removed_file_is_not_repeated),
    UNIT_TEST(a_consumer_that_is_put_back_is_set_aside),
    UNIT_TEST(without_room_for_an_item_it_is_renamed),
    UNIT_TEST(a_power_cut_while_it_is_set_aside_loses_nothing),
    UNIT_TEST(a_power_cut_after_a_delete_sets_nothing_aside),
    UNIT_TEST(a_copied_store_survives_a_power_cut),
    UNIT_TEST(a_copied_stream_survives_a_power_cut),
    UNIT_TEST(an_ordinary_start_syncs_no_old_file),
    UNIT_TEST(a_real_directory_differs_from_its_successor),
};
UNIT_MAIN("inherited files", tests)
