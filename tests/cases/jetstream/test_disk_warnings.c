/* What a server reports of its files: damage at a start, and data that stays readable. */
#include "sim/cluster_rig.h"
#include "sim/json_edit.h"
#include "sim/rig_consumers.h"
#include "sim/sim_disk.h"
#include "store/files.h"
#include "unit.h"

#include <stdio.h>

static struct cluster_rig rig;
static struct cluster_rig *const r = &rig;
static FILE *log_file;
static char *lines;
static size_t lines_size;

static void open_rig(unsigned servers, const char *jetstream)
{
    rig_open(r, 1, servers, jetstream);
    log_file = open_memstream(&lines, &lines_size);
    CU_ASSERT_PTR_NOT_NULL_FATAL(log_file);
    sim_server_log(r->servers[0], log_file);
}

static void close_rig(void)
{
    rig_close(r);
    fclose(log_file);
    free(lines);
}

static unsigned logged(const char *text)
{
    unsigned count = 0;
    fflush(log_file);
    for (const char *at = lines; (at = strstr(at, text)) != NULL; at++)
        count++;
    return count;
}

static struct disk *disk_of(unsigned server)
{
    return sim_disk_base(sim_server_disk(r->servers[server]));
}

static bool create(const char *config)
{
    return rig_await(r, 0, "$JS.API.STREAM.CREATE.S",
                     text_of("{\"name\":\"S\",\"subjects\":[\"s.>\"]%s}", config), "\"state\"");
}

/* ---- damage ---- */

#define JOURNAL        "/data/jetstream/midge.journal.01"
#define JOURNAL_DAMAGE "found damage in the journal"

static void crash(void)
{
    rig_kill(r, 0);
    sim_disk_start(sim_server_disk(r->servers[0]));
}

/* Overwrites two bytes of the text in the file, or its whole page. */
static void damage(const char *path, const char *text, bool page)
{
    struct byte_buf file = {0};
    CU_ASSERT_EQUAL_FATAL(files_read(disk_of(0), path, UINT32_MAX, &file), STORE_OK);
    const uint8_t *found = memmem(file.ptr, file.len, text, strlen(text));
    CU_ASSERT_PTR_NOT_NULL_FATAL(found);
    size_t at = (size_t)(found - file.ptr), from = page ? at / DISK_PAGE * DISK_PAGE : at;
    memset(file.ptr + from, 0, page ? (file.len - from < DISK_PAGE ? file.len - from : DISK_PAGE) : 2);
    CU_ASSERT_EQUAL(files_write_plain(disk_of(0), path, buf_view(&file)), STORE_OK);
    buf_free(&file);
}

static void damage_to_the_last_group_of_the_journal_is_reported(void)
{
    enum { INTACT, BYTES, PAGE };
    for (unsigned kind = INTACT; kind <= PAGE; kind++) {
        open_rig(1, "");
        CU_ASSERT(create(""));
        rig_run(r, 5 * RIG_SECOND);
        CU_ASSERT(rig_expect(r, 0, "$JS.API.STREAM.UPDATE.S",
                             "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"description\":\"last-group\"}",
                             "\"state\""));
        rig_run(r, 3 * RIG_SECOND);
        uint64_t writes = sim_disk_counts(sim_server_disk(r->servers[0]))->calls[SIM_WRITE];
        rig_run(r, 20 * RIG_SECOND);
        CU_ASSERT_EQUAL(sim_disk_counts(sim_server_disk(r->servers[0]))->calls[SIM_WRITE], writes);
        crash();
        if (kind != INTACT)
            damage(JOURNAL, "last-group", kind == PAGE);
        rig_start(r, 0);
        CU_ASSERT_EQUAL(logged(JOURNAL_DAMAGE), kind != INTACT);
        close_rig();
    }
}

static void a_lost_list_of_blocks_is_reported(void)
{
    for (unsigned deleted = 0; deleted < 2; deleted++) {
        open_rig(1, "");
        CU_ASSERT(create("") && rig_await(r, 0, "s.1", "", "\"seq\":3}"));
        rig_run(r, 3 * RIG_SECOND);
        rig_stop(r, 0);
        rig_start(r, 0);
        CU_ASSERT_EQUAL(logged("cannot notice a missing block"), 0);
        crash();
        CU_ASSERT_EQUAL(
            deleted ? disk_unlink(disk_of(0), RIG_STREAM_DIR "/blocks.db")
                    : sim_disk_flip(sim_server_disk(r->servers[0]), RIG_STREAM_DIR "/blocks.db", 8, 3),
            0);
        rig_start(r, 0);
        CU_ASSERT(rig_await(r, 0, "s.1", "", "\"seq\":4}") && logged("cannot notice a missing block") == 1);
        close_rig();
    }
}

/* A running store with more than 32,768 subjects writes no index.db. */
static void a_cut_end_of_the_last_block_is_reported_after_some_minutes(void)
{
    for (unsigned subjects = 1; subjects < 40000; subjects += 33000) {
        struct byte_buf file = {0};
        open_rig(1, "");
        CU_ASSERT(create(""));
        struct sim_client *c = rig_client(r, 0, false);
        for (unsigned i = 0; i < subjects; i++)
            sim_client_send(c, "PUB s.%u 0\r\n\r\n", i);
        CU_ASSERT(rig_await(r, 0, "$JS.API.STREAM.INFO.S", "", text_of("\"messages\":%u,", subjects)));
        rig_stop(r, 0);
        rig_start(r, 0);
        CU_ASSERT(rig_await(r, 0, "s.0", "", "\"seq\""));
        sim_client_send(rig_client(r, 0, false), "PUB s.0 300000\r\n%300000s\r\n", "bypasses the journal");
        rig_run(r, 160 * RIG_SECOND);
        crash();
        CU_ASSERT_EQUAL(files_read(disk_of(0), RIG_STREAM_DIR "/msgs/1.blk", UINT32_MAX, &file), STORE_OK);
        CU_ASSERT_EQUAL(files_write_plain(disk_of(0), RIG_STREAM_DIR "/msgs/1.blk",
                                          slice_first(buf_view(&file), file.len - 36)),
                        STORE_OK);
        buf_free(&file);
        rig_start(r, 0);
        CU_ASSERT(rig_await(r, 0, "$JS.API.STREAM.INFO.S", "", "\"lost\""));
        close_rig();
    }
}

/* ---- data that stays readable ---- */

#define KEY    "key: secret"
#define TIER   "tier { url: \"file:///tier\" }"
#define TIERED ",\"metadata\":{\"midge.tier.local_bytes\":\"0\",\"midge.tier.upload_interval\":\"200ms\"}"

static bool tree_has(unsigned server, const char *dir, const char *text)
{
    char path[DISK_PATH_MAX];
    struct files_list l;
    bool found = false;
    CU_ASSERT_EQUAL_FATAL(files_list_dir(disk_of(server), dir, &l), STORE_OK);
    for (size_t i = 0; !found && i < l.count && files_path(path, dir, l.names[i]); i++) {
        struct byte_buf file = {0};
        found = l.is_dir[i] ? tree_has(server, path, text)
                            : files_read(disk_of(server), path, UINT32_MAX, &file) == STORE_OK &&
                                  file.len > 0 && memmem(file.ptr, file.len, text, strlen(text)) != NULL;
        buf_free(&file);
    }
    files_free_list(&l);
    return found;
}

static bool remove_message(unsigned seq, bool erase)
{
    return rig_expect(r, 0, "$JS.API.STREAM.MSG.DELETE.S",
                      text_of("{\"seq\":%u,\"no_erase\":%s}", seq, erase ? "false" : "true"),
                      "\"success\":true");
}

static void await_checkpoint(void)
{
    rig_run(r, 20 * RIG_SECOND);
    CU_ASSERT(rig_await(r, 0, "$JS.API.STREAM.INFO.S", "", "\"checkpointed\":true"));
}

/* Some message is always in flight, so no snapshot covers the whole log. */
static void an_erased_message_leaves_the_raft_log(void)
{
    open_rig(3, "");
    CU_ASSERT(create(",\"num_replicas\":3") && rig_await(r, 0, "s.1", "to-be-erased", "\"seq\":1}"));
    CU_ASSERT(tree_has(0, "/data", "to-be-erased"));
    struct sim_client *c = rig_client(r, 0, false);
    for (unsigned i = 0; i < 3; i++) {
        for (unsigned step = 1; step < 3; step++)
            sim_delay(sim_server_host(r->servers[i]), sim_server_host(r->servers[(i + step) % 3]),
                      300 * RIG_MS);
    }
    for (unsigned i = 0; i < 10 * 4; i++) {
        if (i == 4)
            sim_client_send(c, "PUB $JS.API.STREAM.MSG.DELETE.S r 9\r\n{\"seq\":1}\r\n");
        sim_client_send(c, "PONG\r\nPUB s.1 0\r\n\r\n");
        rig_run(r, 250 * RIG_MS);
    }
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(!tree_has(i, "/data", "to-be-erased"));
    close_rig();
}

static void an_erased_subject_leaves_the_manifest(void)
{
    open_rig(1, TIER);
    CU_ASSERT(create(TIERED) && rig_await(r, 0, "s.to-be-erased", "", "\"seq\":1}") &&
              rig_await(r, 0, "s.kept", "", "\"seq\":2}"));
    await_checkpoint();
    CU_ASSERT(tree_has(0, RIG_STREAM_DIR, "to-be-erased") && remove_message(1, true));
    await_checkpoint();
    CU_ASSERT(!tree_has(0, RIG_STREAM_DIR, "to-be-erased"));
    close_rig();
}

static void the_first_erase_without_a_key_warns(void)
{
    for (unsigned i = 0; i < 4; i++) {
        bool tiered = i % 2, encrypted = i / 2;
        open_rig(1, encrypted ? TIER ", " KEY : TIER);
        CU_ASSERT(create(tiered ? TIERED : "") && rig_await(r, 0, "s.1", "", "\"seq\":3}") &&
                  remove_message(1, false) && logged("erased message") == 0);
        CU_ASSERT(remove_message(2, true) && remove_message(3, true));
        CU_ASSERT_EQUAL(logged("readable on a replica that is stopped"), !encrypted);
        CU_ASSERT_EQUAL(logged("readable in its tier"), !encrypted && tiered);
        close_rig();
    }
}

static void a_key_warns_of_what_it_does_not_cover(void)
{
    for (int encrypted = 0; encrypted < 2; encrypted++) {
        open_rig(1, encrypted ? KEY : "");
        CU_ASSERT(create("") && logged("its backup is not") == 0);
        CU_ASSERT(
            rig_expect(r, 0, "$JS.API.STREAM.SNAPSHOT.S", "{\"deliver_subject\":\"chunks\"}", "\"state\""));
        CU_ASSERT_EQUAL(logged("its backup is not"), (unsigned)encrypted);
        close_rig();
    }
}

static void a_new_key_warns_of_plain_objects(void)
{
    open_rig(1, TIER);
    CU_ASSERT(create(TIERED) && rig_await(r, 0, "s.1", "", "\"seq\":1}"));
    for (unsigned starts = 0; starts < 3; starts++) {
        await_checkpoint();
        rig_stop(r, 0);
        r->jetstream = starts == 0 ? TIER : TIER ", " KEY;
        rig_start(r, 0);
        CU_ASSERT(rig_await(r, 0, "s.1", "", "\"seq\""));
        CU_ASSERT_EQUAL(logged("before encryption was turned on"), starts > 0);
    }
    close_rig();
}

/* ---- incomplete writes ---- */

static void an_incomplete_end_of_the_journal_is_reported(void)
{
    for (unsigned damaged = 0; damaged < 2; damaged++) {
        open_rig(1, "");
        CU_ASSERT(create(",\"description\":\"last-group\""));
        crash();
        if (damaged)
            damage(JOURNAL, "last-group", false);
        rig_start(r, 0);
        CU_ASSERT_EQUAL(logged("discards an incomplete write"), damaged);
        close_rig();
    }
}

/* With a sync interval the journal does not have the record. */
static void check_incomplete_end(bool journaled)
{
    for (size_t cut = 0; cut < 36; cut += 7) {
        struct byte_buf file = {0};
        const bool lost = cut > 0 && !journaled;
        open_rig(1, journaled ? "" : "sync_interval: \"1h\"");
        CU_ASSERT(create("") && rig_await(r, 0, "s.0", "", "\"seq\":1}"));
        rig_stop(r, 0);
        rig_start(r, 0);
        CU_ASSERT(rig_await(r, 0, "s.0", "cut", "\"seq\":3}"));
        crash();
        CU_ASSERT_EQUAL(files_read(disk_of(0), RIG_STREAM_DIR "/msgs/1.blk", UINT32_MAX, &file), STORE_OK);
        file.len -= cut;
        CU_ASSERT_EQUAL(files_write_plain(disk_of(0), RIG_STREAM_DIR "/msgs/1.blk", buf_view(&file)),
                        STORE_OK);
        buf_free(&file);
        rig_start(r, 0);
        CU_ASSERT(rig_await(r, 0, "$JS.API.STREAM.INFO.S", "", lost ? "\"messages\":2," : "\"messages\":3,"));
        CU_ASSERT_EQUAL(logged("after sequence 2, are incomplete"), lost);
        close_rig();
    }
}

static void an_incomplete_end_of_the_last_block_is_reported(void)
{
    check_incomplete_end(false);
    check_incomplete_end(true);
}

/* ---- missing files ---- */

#define MISSING "stream 'A > S' is missing"

static void a_missing_stream_is_named_at_each_start(void)
{
    for (unsigned n = 0; n < 4; n++) {
        bool is_in_journal = n / 2;
        open_rig(1, "");
        CU_ASSERT(create("") && rig_await(r, 0, "s.0", "", "\"seq\":1}"));
        if (is_in_journal)
            crash();
        else
            rig_stop(r, 0);
        CU_ASSERT_EQUAL(files_remove_tree(disk_of(0), n % 2 ? "/data/jetstream/A" : RIG_STREAM_DIR),
                        STORE_OK);
        for (unsigned starts = 0; starts < 2; starts++) {
            rig_start(r, 0);
            CU_ASSERT(rig_await_monitor(r, 0, "HEALTHZ", "\"status\":\"ok\""));
            CU_ASSERT_EQUAL(logged(is_in_journal ? "'A > S' had no directory" : MISSING),
                            is_in_journal ? 1 : starts + 1);
            rig_run(r, 40 * RIG_SECOND);
            CU_ASSERT_EQUAL(logged("its directory is missing"), is_in_journal ? 0 : starts + 1);
            rig_stop(r, 0);
        }
        close_rig();
    }
}

static void a_delete_gives_a_missing_stream_up(void)
{
    for (unsigned n = 0; n < 3; n++) {
        open_rig(1, "");
        CU_ASSERT(create(""));
        rig_stop(r, 0);
        CU_ASSERT_EQUAL(files_remove_tree(disk_of(0), RIG_STREAM_DIR), STORE_OK);
        rig_start(r, 0);
        CU_ASSERT(rig_await(r, 0, "$JS.API.STREAM.NAMES", "", "\"missing\":[\"S\"]"));
        CU_ASSERT(rig_expect(r, 0, "$JS.API.STREAM.DELETE.S", "", "\"success\""));
        CU_ASSERT(n == 0 || create(n == 1 ? "" : ",\"storage\":\"memory\""));
        for (unsigned starts = 0; starts < 2; starts++) {
            CU_ASSERT(rig_await(r, 0, "$JS.API.STREAM.NAMES", "", "\"total\"") &&
                      !strstr(r->reply, "missing"));
            crash();
            rig_start(r, 0);
        }
        CU_ASSERT_EQUAL(logged(MISSING), 1);
        close_rig();
    }
}

/* The server ends in each call to the disk, and after the last one. */
static void a_deleted_stream_is_not_missing(void)
{
    for (unsigned n = 0; n < 8; n++) {
        bool purges = n / 2 % 2, interrupted = true;
        enum sim_end how = n % 2 ? SIM_END_POWER : SIM_END_KILL;
        for (unsigned call = 1; interrupted; call++) {
            open_rig(1, TIER);
            CU_ASSERT(create(n / 4 ? TIERED : "") && rig_await(r, 0, "s.0", "", "\"seq\":1}"));
            rig_stop(r, 0);
            CU_ASSERT_EQUAL(files_sync_tree(disk_of(0), "/data"), STORE_OK);
            rig_start(r, 0);
            struct sim_client *c = rig_client(r, 0, purges);
            sim_server_end_at(r->servers[0], how, call);
            sim_client_send(c, "PUB $JS.API.%s _A.1 0\r\n\r\n",
                            purges ? "ACCOUNT.PURGE.A" : "STREAM.DELETE.S");
            rig_run(r, 200 * RIG_MS);
            interrupted = sim_server_is_cut_off(r->servers[0]);
            sim_server_end(r->servers[0], how);
            rig_start(r, 0);
            CU_ASSERT(interrupted || rig_await(r, 0, "$JS.API.STREAM.INFO.S", "", "not found"));
            CU_ASSERT_EQUAL(logged(MISSING) + logged("had no directory") + logged("has lost tier.db"), 0);
            CU_ASSERT(rig_await(r, 0, "$JS.API.STREAM.NAMES", "", "\"total\"") &&
                      !strstr(r->reply, "is missing"));
            close_rig();
        }
    }
}

static void the_loss_of_both_files_of_a_tier_is_reported_at_each_start(void)
{
    open_rig(1, TIER);
    CU_ASSERT(create(TIERED) && rig_await(r, 0, "s.1", "", "\"seq\":3}"));
    await_checkpoint();
    rig_stop(r, 0);
    CU_ASSERT_EQUAL(disk_unlink(disk_of(0), RIG_STREAM_DIR "/tier.db"), 0);
    CU_ASSERT_EQUAL(disk_unlink(disk_of(0), RIG_STREAM_DIR "/tier.place"), 0);
    for (unsigned starts = 0; starts < 2; starts++) {
        rig_start(r, 0);
        CU_ASSERT(rig_await(r, 0, "$JS.API.STREAM.INFO.S", "", "is offline"));
        CU_ASSERT(logged("has lost tier.db") == starts + 1 && logged("before sequence 4") == starts + 1);
        rig_stop(r, 0);
    }
    close_rig();
}

static void a_directory_that_is_deleted_under_a_stream_stops_it(void)
{
    for (unsigned n = 0; n < 3; n++) {
        bool is_moved = n == 0;
        open_rig(1, "");
        CU_ASSERT(create("") && rig_await(r, 0, "s.0", "", "\"seq\":1}"));
        CU_ASSERT(rig_add_durable(r, "C", 0) && rig_consume(r, "C", 1));
        CU_ASSERT(is_moved ? disk_rename(disk_of(0), RIG_STREAM_DIR, "/data/away") == 0
                           : files_remove_tree(disk_of(0),
                                               n == 1 ? RIG_STREAM_DIR : RIG_STREAM_DIR "/msgs") == STORE_OK);
        rig_run(r, 1500 * RIG_MS);
        for (unsigned tries = 0; tries < 10; tries++) {
            CU_ASSERT(rig_expect(r, 0, "s.0", "", "\"error\""));
            rig_run(r, RIG_SECOND);
        }
        CU_ASSERT(rig_await_monitor(r, 0, "HEALTHZ", "A \\u003e S"));
        CU_ASSERT_EQUAL(logged("was deleted or moved"), 1);
        CU_ASSERT(is_moved ? disk_rename(disk_of(0), "/data/away", RIG_STREAM_DIR) == 0
                           : rig_expect(r, 0, "$JS.API.STREAM.DELETE.S", "", "\"success\"") && create(""));
        CU_ASSERT(rig_await(r, 0, "s.0", "", is_moved ? "\"seq\":2}" : "\"seq\":1}"));
        CU_ASSERT(!is_moved || rig_has_acked(r, "C", 1));
        CU_ASSERT(rig_await_monitor(r, 0, "HEALTHZ", "\"status\":\"ok\""));
        close_rig();
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_directory_that_is_deleted_under_a_stream_stops_it),
    UNIT_TEST(an_incomplete_end_of_the_journal_is_reported),
    UNIT_TEST(an_incomplete_end_of_the_last_block_is_reported),
    UNIT_TEST(a_missing_stream_is_named_at_each_start),
    UNIT_TEST(a_delete_gives_a_missing_stream_up),
    UNIT_TEST(a_deleted_stream_is_not_missing),
    UNIT_TEST(the_loss_of_both_files_of_a_tier_is_reported_at_each_start),
    UNIT_TEST(damage_to_the_last_group_of_the_journal_is_reported),
    UNIT_TEST(a_lost_list_of_blocks_is_reported),
    UNIT_TEST(a_cut_end_of_the_last_block_is_reported_after_some_minutes),
    UNIT_TEST(an_erased_message_leaves_the_raft_log),
    UNIT_TEST(an_erased_subject_leaves_the_manifest),
    UNIT_TEST(the_first_erase_without_a_key_warns),
    UNIT_TEST(a_key_warns_of_what_it_does_not_cover),
    UNIT_TEST(a_new_key_warns_of_plain_objects),
};
UNIT_MAIN("warnings about the disk", tests)
