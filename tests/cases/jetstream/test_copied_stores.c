/* What a start does with files of different ages. The simulation `copy` has the random cases. */
#include "jetstream/directory/set_aside.h"
#include "raft/files.h"
#include "sim/json_edit.h"
#include "sim/live_copy.h"
#include "sim/rig_consumers.h"
#include "sim/sim_disk.h"
#include "sim/volume_snapshot.h"
#include "unit.h"

#define ROOT         "/data/jetstream"
#define COPY         LIVE_COPY_DIR "/jetstream"
#define JOURNAL      "midge.journal.01"
#define LATE_JOURNAL "midge.journal.03"
#define MISFIT       "journal does not fit"
#define BUCKET       "\"max_msgs_per_subject\":1,\"max_bytes\":127000"

enum { KEYS = 20, VALUE = 300 };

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
    if (getenv("LOG") != NULL)
        fputs(lines, stdout);
    free(lines);
}

static bool logged(const char *text)
{
    fflush(log_file);
    return strstr(lines, text) != NULL;
}

static struct disk *disk_of(unsigned server)
{
    return volume_disk(r->servers[server]);
}

static bool exists(const char *path)
{
    return disk_stat(disk_of(0), path, &(struct disk_stat){0}) == 0;
}

static void copy_file(unsigned server, const char *from, const char *to)
{
    struct byte_buf bytes = {0};
    CU_ASSERT_EQUAL_FATAL(files_read(disk_of(server), from, UINT32_MAX, &bytes), STORE_OK);
    CU_ASSERT_EQUAL(files_write_plain(disk_of(server), to, buf_view(&bytes)), STORE_OK);
    buf_free(&bytes);
}

static unsigned items_for(const char *reason)
{
    struct set_aside_list list;
    unsigned count = 0;
    CU_ASSERT_EQUAL(set_aside_list(&(struct store_root){.disk = disk_of(0), .dir = ROOT}, &list), STORE_OK);
    for (size_t i = 0; i < list.count; i++)
        count += slice_eq_str(list.items[i].reason, reason);
    set_aside_list_free(&list);
    return count;
}

static bool configure(const char *verb, const char *name, const char *config)
{
    return rig_await(r, 0, text_of("$JS.API.STREAM.%s.%s", verb, name),
                     text_of("{\"name\":\"%s\",\"subjects\":[\"%c.>\"],%s}", name, name[0] | 0x20, config),
                     "\"state\"");
}

static bool has_messages(const char *stream, unsigned count)
{
    return rig_await(r, 0, text_of("$JS.API.STREAM.INFO.%s", stream), "", text_of("\"messages\":%u,", count));
}

static bool is_healthy(unsigned server)
{
    return rig_await_monitor(r, server, "HEALTHZ", "\"status\":\"ok\"");
}

/* One at a time, so that each value has a commit of its own. */
static void put_values(unsigned first, unsigned last)
{
    for (unsigned n = first; n <= last; n++)
        CU_ASSERT_FATAL(rig_publish(r, 0, n, n, KEYS, VALUE));
}

/* Ends the server, and starts it on its copy. */
static void start_on_copy(void)
{
    rig_kill(r, 0);
    live_copy_install(r->servers[0]);
    rig_start(r, 0);
}

/* ---- two passes ---- */

static void a_second_pass_brings_nothing_back(void)
{
    open_rig(1, "");
    CU_ASSERT(configure("CREATE", "S", "\"max_msgs\":5") && configure("CREATE", "T", "\"max_msgs\":5"));
    CU_ASSERT(rig_add_durable(r, "C", 0) && rig_add_durable(r, "GONE", 0) && rig_publish(r, 0, 1, 5, 1, 20));
    live_copy_all(r->servers[0]);
    CU_ASSERT(configure("UPDATE", "S", "\"max_msgs\":50") && rig_publish(r, 0, 6, 20, 1, 20));
    CU_ASSERT(rig_consume(r, "C", 12));
    CU_ASSERT(rig_expect(r, 0, "$JS.API.STREAM.DELETE.T", "", "\"success\""));
    CU_ASSERT(rig_expect(r, 0, "$JS.API.CONSUMER.DELETE.S.GONE", "", "\"success\""));
    rig_stop(r, 0);
    live_copy_all(r->servers[0]);
    live_copy_install(r->servers[0]);
    rig_start(r, 0);
    CU_ASSERT(has_messages("S", 20) && rig_has_acked(r, "C", 12) && is_healthy(0));
    CU_ASSERT(rig_expect(r, 0, "$JS.API.STREAM.INFO.T", "", "10059"));
    CU_ASSERT(rig_expect(r, 0, "$JS.API.CONSUMER.INFO.S.GONE", "", "10014"));
    CU_ASSERT(rig_expect(r, 0, "$JS.API.STREAM.NAMES", "", "\"total\"") && !strstr(r->reply, "missing"));
    CU_ASSERT(logged("The second copy is complete") && !logged("is missing") && !logged(MISFIT));
    CU_ASSERT_EQUAL(items_for(SET_ASIDE_LEFTOVER), 2); /* T, and the other files */
    CU_ASSERT(volume_has(r->servers[0], ROOT "/A/set-aside", "MIDGEJNL"));
    close_rig();
}

static void a_power_cut_while_leftovers_move_loses_nothing(void)
{
    bool has_started = false;
    for (uint64_t cut = 1; !has_started; cut += 3) {
        open_rig(1, "");
        CU_ASSERT(configure("CREATE", "S", "\"max_msgs\":5") && rig_add_durable(r, "GONE", 0));
        live_copy_all(r->servers[0]);
        CU_ASSERT(configure("UPDATE", "S", "\"max_msgs\":50") && rig_publish(r, 0, 1, 20, 1, 20));
        CU_ASSERT(rig_expect(r, 0, "$JS.API.CONSUMER.DELETE.S.GONE", "", "\"success\""));
        rig_stop(r, 0);
        live_copy_all(r->servers[0]);
        live_copy_install(r->servers[0]);
        sim_server_end_at(r->servers[0], SIM_END_POWER, cut);
        has_started = rig_try_start(r, 0);
        if (has_started)
            sim_server_end(r->servers[0], SIM_END_POWER);
        sim_server_end_at(r->servers[0], SIM_END_POWER, 0);
        rig_start(r, 0);
        CU_ASSERT(has_messages("S", 20) && rig_expect(r, 0, "$JS.API.CONSUMER.INFO.S.GONE", "", "10014"));
        close_rig();
    }
}

static void an_interrupted_second_pass_is_reported(void)
{
    open_rig(1, "");
    CU_ASSERT(configure("CREATE", "S", "\"max_msgs\":50") && rig_publish(r, 0, 1, 5, 1, 20));
    live_copy_all(r->servers[0]);
    CU_ASSERT(rig_publish(r, 0, 6, 9, 1, 20));
    rig_stop(r, 0);
    copy_file(0, ROOT "/.snap-staging/stopped", COPY "/.snap-staging/stopped");
    live_copy_install(r->servers[0]);
    rig_start(r, 0);
    CU_ASSERT(has_messages("S", 5) && logged("If the second pass of a copy was interrupted"));
    close_rig();
}

/* Nothing shows that such a directory is left over, and an operator may have put it there. */
static void a_stream_that_is_added_to_a_stopped_store_is_served(void)
{
    open_rig(1, "");
    CU_ASSERT(configure("CREATE", "S", "\"max_msgs\":5") && rig_publish(r, 0, 1, 5, 1, 20));
    rig_stop(r, 0);
    live_copy_all(r->servers[0]);
    rig_start(r, 0);
    CU_ASSERT(rig_expect(r, 0, "$JS.API.STREAM.DELETE.S", "", "\"success\""));
    rig_stop(r, 0);
    volume_copy(r->servers[0], COPY "/A/streams/S", RIG_STREAM_DIR);
    rig_start(r, 0);
    CU_ASSERT(has_messages("S", 5));
    CU_ASSERT_EQUAL(items_for(SET_ASIDE_LEFTOVER), 0);
    close_rig();
}

/* The marks are those of two passes, but the files are the earlier ones. */
static void a_backup_that_is_restored_over_a_stopped_store_keeps_its_streams(void)
{
    open_rig(1, "");
    CU_ASSERT(configure("CREATE", "S", "\"max_msgs\":50") && configure("CREATE", "T", "\"max_msgs\":5"));
    CU_ASSERT(rig_publish(r, 0, 1, 5, 1, 20));
    volume_copy(r->servers[0], "/data", "/backup");
    CU_ASSERT(rig_publish(r, 0, 6, 9, 1, 20) &&
              rig_expect(r, 0, "$JS.API.STREAM.DELETE.T", "", "\"success\""));
    rig_stop(r, 0);
    live_copy_all(r->servers[0]);
    volume_copy(r->servers[0], "/backup", "/data");
    live_copy_all(r->servers[0]);
    live_copy_install(r->servers[0]);
    rig_start(r, 0);
    CU_ASSERT(has_messages("T", 0));
    CU_ASSERT_EQUAL(items_for(SET_ASIDE_LEFTOVER), 0);
    close_rig();
}

/* The second pass follows a kill, so only the journal itself shows which segments are old. */
static void a_retired_segment_is_not_replayed(void)
{
    open_rig(1, "");
    CU_ASSERT(configure("CREATE", "S", "\"max_msgs\":5") && configure("CREATE", "T", "\"max_msgs\":5"));
    CU_ASSERT(rig_expect(r, 0, "$JS.API.STREAM.DELETE.T", "", "\"success\""));
    live_copy_all(r->servers[0]);
    CU_ASSERT(configure("UPDATE", "S", "\"max_msgs\":50") && rig_publish(r, 0, 1, 20, 1, 20));
    rig_stop(r, 0);
    rig_start(r, 0);
    CU_ASSERT(configure("CREATE", "U", "\"max_msgs\":5"));
    rig_kill(r, 0);
    live_copy_all(r->servers[0]);
    live_copy_install(r->servers[0]);
    CU_ASSERT(exists(ROOT "/" JOURNAL) && exists(ROOT "/midge.journal.02"));
    rig_start(r, 0);
    CU_ASSERT(has_messages("S", 20) && has_messages("U", 0) && logged("segments that were retired"));
    CU_ASSERT_EQUAL(items_for(SET_ASIDE_JOURNAL), 1);
    close_rig();
}

/* ---- one pass ---- */

static void a_journal_that_was_read_first_changes_no_later_file(void)
{
    open_rig(1, "");
    CU_ASSERT(configure("CREATE", "S", "\"max_msgs\":3") && configure("CREATE", "T", "\"max_msgs\":5"));
    CU_ASSERT(rig_add_durable(r, "C", 0));
    rig_stop(r, 0); /* The journal then lacks the creations. */
    rig_start(r, 0);
    CU_ASSERT(configure("UPDATE", "S", "\"max_msgs\":5") && rig_publish(r, 0, 1, 5, 1, 20));
    CU_ASSERT(rig_consume(r, "C", 2) && rig_expect(r, 0, "$JS.API.STREAM.DELETE.T", "", "\"success\""));
    copy_file(0, ROOT "/midge.journal.02", "/journal");
    CU_ASSERT(configure("UPDATE", "S", "\"max_msgs\":50") && rig_publish(r, 0, 6, 20, 1, 20));
    CU_ASSERT(rig_consume(r, "C", 10) && configure("CREATE", "T", "\"max_msgs\":5"));
    CU_ASSERT(rig_expect(r, 0, "t.1", "kept", "\"seq\":1"));
    live_copy_all(r->servers[0]);
    copy_file(0, "/journal", COPY "/midge.journal.02");
    start_on_copy();
    CU_ASSERT(has_messages("S", 20) && rig_has_acked(r, "C", 12) && has_messages("T", 1) && is_healthy(0));
    CU_ASSERT(logged("\"A/streams/S\" has files") && logged("\"A/streams/T\" has files"));
    CU_ASSERT_EQUAL(items_for(SET_ASIDE_JOURNAL), 1);
    close_rig();
}

/* The journal is read first. Every block that the copy has listed is replaced before it is read. */
static void copy_without_blocks(unsigned last)
{
    struct files_list l = {0};
    const char *const msgs = COPY "/A/streams/S/msgs";
    CU_ASSERT_EQUAL(files_list_dir(disk_of(0), ROOT, &l), STORE_OK);
    char journal[64] = "";
    for (size_t i = 0; i < l.count; i++) {
        if (strncmp(l.names[i], "midge.journal.0", strlen("midge.journal.0")) == 0)
            snprintf(journal, sizeof journal, "%s", l.names[i]);
    }
    files_free_list(&l);
    copy_file(0, text_of(ROOT "/%s", journal), "/journal");
    put_values(last + 1, last + 15 * KEYS);
    live_copy_all(r->servers[0]);
    copy_file(0, "/journal", text_of(COPY "/%s", journal));
    CU_ASSERT_EQUAL(files_list_dir(disk_of(0), msgs, &l), STORE_OK);
    for (size_t i = 0; i < l.count; i++) {
        if (strstr(l.names[i], ".blk") != NULL)
            CU_ASSERT_EQUAL(disk_unlink(disk_of(0), text_of("%s/%s", msgs, l.names[i])), 0);
    }
    files_free_list(&l);
    start_on_copy();
}

static void the_journal_restores_the_values_of_a_copy_without_blocks(void)
{
    for (int is_encrypted = 0; is_encrypted < 2; is_encrypted++) {
        open_rig(1, is_encrypted ? "key: \"secret\"" : "");
        CU_ASSERT(configure("CREATE", "S", BUCKET) && rig_publish(r, 0, 1, KEYS, KEYS, VALUE));
        copy_without_blocks(KEYS);
        CU_ASSERT(has_messages("S", KEYS) && rig_expect(r, 0, "s.0", "next", "\"seq\":21"));
        CU_ASSERT(logged("lacks blocks"));
        close_rig();
    }
}

static void a_copy_without_any_block_reports_its_loss(void)
{
    open_rig(1, "");
    CU_ASSERT(configure("CREATE", "S", BUCKET) && rig_publish(r, 0, 1, KEYS, KEYS, VALUE));
    rig_stop(r, 0); /* The journal then lacks the creation of the block. */
    rig_start(r, 0);
    CU_ASSERT(rig_publish(r, 0, KEYS + 1, 2 * KEYS, KEYS, VALUE));
    copy_without_blocks(2 * KEYS);
    CU_ASSERT(has_messages("S", 0) && strstr(r->reply, "\"last_seq\":0") == NULL);
    CU_ASSERT(rig_await_monitor(r, 0, "HEALTHZ", "accept_loss"));
    close_rig();
}

static void a_consumer_continues_from_the_further_of_its_files(void)
{
    static const char *const names[] = {"o.dat", "o.log"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        open_rig(1, "");
        CU_ASSERT(configure("CREATE", "S", "\"max_msgs\":50") && rig_publish(r, 0, 1, 20, 1, 20));
        CU_ASSERT(rig_add_durable(r, "C", 0) && rig_consume(r, "C", 2));
        copy_file(0, text_of(RIG_STREAM_DIR "/obs/C/%s", names[i]), "/early");
        rig_stop(r, 0); /* It writes a checkpoint. */
        rig_start(r, 0);
        CU_ASSERT(rig_consume(r, "C", 3));
        rig_run(r, 200 * RIG_SECOND);
        rig_stop(r, 0);
        rig_start(r, 0);
        CU_ASSERT(rig_publish(r, 0, 21, 21, 1, 20));
        live_copy_all(r->servers[0]);
        copy_file(0, "/early", text_of(COPY "/A/streams/S/obs/C/%s", names[i]));
        start_on_copy();
        CU_ASSERT(has_messages("S", 21) && rig_has_acked(r, "C", 5));
        close_rig();
    }
}

/* Values of this size bypass the journal, which gets only the names and removals of their blocks. */
static void check_journal_read_last(const char *jetstream)
{
    enum { LARGE = 100000 };
    open_rig(1, jetstream);
    CU_ASSERT(configure("CREATE", "S", "\"max_msgs_per_subject\":1") &&
              configure("CREATE", "T", "\"max_msgs\":5"));
    for (unsigned n = 1; n <= 8 * KEYS; n++) {
        CU_ASSERT_FATAL(rig_publish(r, 0, n, n, KEYS, LARGE));
        if (n == KEYS)
            live_copy_all(r->servers[0]);
    }
    rig_run(r, 3 * RIG_SECOND);
    CU_ASSERT(configure("UPDATE", "T", "\"max_msgs\":7"));
    copy_file(0, ROOT "/" JOURNAL, COPY "/" JOURNAL);
    start_on_copy();
    CU_ASSERT(has_messages("S", KEYS) && is_healthy(0) && logged("\"A/streams/S\" lacks writes"));
    CU_ASSERT(rig_expect(r, 0, "$JS.API.STREAM.INFO.T", "", "\"max_msgs\":7")); /* Its entries still apply. */
    CU_ASSERT_EQUAL(items_for(SET_ASIDE_JOURNAL), 1);
    rig_kill(r, 0); /* The next start must not find the skipped entries. */
    rig_start(r, 0);
    CU_ASSERT(has_messages("S", KEYS) && is_healthy(0));
    CU_ASSERT_EQUAL(items_for(SET_ASIDE_JOURNAL), 1);
    close_rig();
}

static void a_journal_that_was_read_last_removes_nothing(void)
{
    check_journal_read_last("");
    check_journal_read_last("key: secret");
}

static void a_journal_that_follows_a_retired_one_removes_nothing(void)
{
    open_rig(1, "");
    CU_ASSERT(configure("CREATE", "S", BUCKET));
    put_values(1, KEYS);
    live_copy_all(r->servers[0]);
    put_values(KEYS + 1, 3 * KEYS);
    /* An erase retires two segments, so the copy has those values neither in the block nor in the journal. */
    CU_ASSERT(
        rig_expect(r, 0, "$JS.API.STREAM.MSG.DELETE.S", text_of("{\"seq\":%d}", 3 * KEYS), "\"success\""));
    rig_run(r, 3 * RIG_SECOND);
    put_values(3 * KEYS + 1, 15 * KEYS);
    rig_run(r, 3 * RIG_SECOND);
    copy_file(0, ROOT "/" LATE_JOURNAL, COPY "/" LATE_JOURNAL);
    start_on_copy();
    CU_ASSERT(has_messages("S", KEYS));
    CU_ASSERT(is_healthy(0) && logged(MISFIT));
    close_rig();
}

static void a_whole_journal_that_was_read_last_completes_the_copy(void)
{
    open_rig(1, "");
    CU_ASSERT(configure("CREATE", "S", BUCKET));
    put_values(1, KEYS);
    live_copy_all(r->servers[0]);
    put_values(KEYS + 1, 15 * KEYS);
    rig_run(r, 3 * RIG_SECOND);
    copy_file(0, ROOT "/" JOURNAL, COPY "/" JOURNAL);
    start_on_copy();
    CU_ASSERT(has_messages("S", KEYS) && strstr(r->reply, text_of("\"last_seq\":%d,", 15 * KEYS)) != NULL);
    CU_ASSERT(is_healthy(0) && !logged(MISFIT));
    close_rig();
}

/* The block and blocks.db are later than the journal's first key of that block. */
static void a_key_of_the_journal_does_not_replace_the_one_that_opens_the_block(void)
{
    open_rig(1, "key: secret");
    CU_ASSERT(configure("CREATE", "S", "\"max_bytes\":127000"));
    CU_ASSERT(rig_publish(r, 0, 1, 150, 1, VALUE));
    rig_run(r, RIG_SECOND);
    live_copy_all(r->servers[0]);
    for (unsigned seq = 2; seq < 80; seq++)
        CU_ASSERT(rig_expect(r, 0, "$JS.API.STREAM.MSG.DELETE.S",
                             text_of("{\"seq\":%u,\"no_erase\":true}", seq), "\"success\""));
    rig_run(r, 5 * RIG_SECOND);
    copy_file(0, RIG_STREAM_DIR "/msgs/1.blk", COPY "/A/streams/S/msgs/1.blk");
    copy_file(0, RIG_STREAM_DIR "/msgs/1.key", COPY "/A/streams/S/msgs/1.key");
    start_on_copy();
    CU_ASSERT(rig_await(r, 0, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":1}", "\"data\""));
    CU_ASSERT(has_messages("S", 150 - 78));
    CU_ASSERT_FALSE(exists(RIG_STREAM_DIR "/msgs/1.key.old"));
    close_rig();
}

/* The journal is the only copy of what T has acknowledged. */
static void one_restored_directory_costs_the_others_nothing_after_a_power_cut(void)
{
    open_rig(1, "key: secret");
    CU_ASSERT(configure("CREATE", "S", "\"max_msgs\":5") && rig_publish(r, 0, 1, 5, 1, 20));
    rig_stop(r, 0);
    live_copy_all(r->servers[0]);
    rig_start(r, 0);
    CU_ASSERT(configure("UPDATE", "S", "\"max_msgs\":4"));
    rig_stop(r, 0);
    rig_start(r, 0);
    CU_ASSERT(configure("UPDATE", "S", "\"max_msgs\":1") && configure("CREATE", "T", "\"max_msgs\":5"));
    CU_ASSERT(rig_expect(r, 0, "t.1", "kept", "\"seq\":1"));
    sim_server_end(r->servers[0], SIM_END_POWER);
    volume_copy(r->servers[0], COPY "/A/streams/S", RIG_STREAM_DIR);
    rig_start(r, 0);
    CU_ASSERT(has_messages("S", 5) && has_messages("T", 1) && logged("does not fit 1 of"));
    close_rig();
}

/* ---- clusters ---- */

static bool find_group(void *dir, slice account, slice group)
{
    if (!slice_starts(group, SLICE_LIT("S-")))
        return true;
    snprintf(dir, DISK_PATH_MAX, ROOT "/%.*s/_js_/%.*s", ROOT_TEXT(account), ROOT_TEXT(group));
    return false;
}

static uint64_t term_of_stream(unsigned server)
{
    char dir[DISK_PATH_MAX] = "";
    struct raft_files files;
    struct raft_vote_state vote = {0};
    bool fresh;
    CU_ASSERT_EQUAL(
        root_each(&(struct store_root){.disk = disk_of(server), .dir = ROOT}, "_js_", find_group, dir),
        STORE_OK);
    CU_ASSERT_EQUAL_FATAL(
        raft_files_open(&files, disk_of(server), dir, slice_str(strrchr(dir, '/') + 1), &fresh), 0);
    CU_ASSERT_EQUAL(raft_files_load_vote(&files, &vote), 0);
    raft_files_close(&files);
    return vote.vote_lost ? 0 : vote.p.term;
}

/* The streams are read first, and the Raft groups and journals after a snapshot has replaced the log. */
static void a_later_raft_snapshot_removes_no_key(void)
{
    open_rig(3, "");
    CU_ASSERT(configure("CREATE", "S", BUCKET ",\"num_replicas\":3"));
    put_values(1, KEYS);
    rig_run(r, 3 * RIG_SECOND);
    for (unsigned i = 0; i < 3; i++)
        volume_copy(r->servers[i], RIG_STREAM_DIR, "/stream");
    put_values(KEYS + 1, 15 * KEYS);
    for (unsigned i = 0; i < 3; i++) { /* A stop takes a snapshot and retires the journal. */
        rig_stop(r, i);
        rig_start(r, i);
        CU_ASSERT(is_healthy(i));
    }
    for (unsigned i = 0; i < 3; i++)
        live_copy_all(r->servers[i]);
    for (unsigned i = 0; i < 3; i++) {
        rig_kill(r, i);
        live_copy_install(r->servers[i]);
        volume_copy(r->servers[i], "/stream", RIG_STREAM_DIR);
    }
    for (unsigned i = 0; i < 3; i++)
        rig_start(r, i);
    CU_ASSERT(is_healthy(0) && is_healthy(1) && is_healthy(2) && has_messages("S", KEYS));
    CU_ASSERT(logged("discards its Raft log") && rig_expect(r, 0, "s.0", "next", "\"seq\":21"));
    close_rig();
}

/* The group's files are from before several elections, of which only the journal knows. */
static void a_member_keeps_the_vote_that_only_the_journal_has(void)
{
    open_rig(3, "");
    CU_ASSERT(configure("CREATE", "S", "\"num_replicas\":3") && rig_publish(r, 0, 1, 5, 1, 20));
    volume_copy(r->servers[0], ROOT "/SYS", "/groups");
    CU_ASSERT(rig_publish(r, 0, 6, 10, 1, 20));
    rig_stop(r, 0);
    rig_start(r, 0);
    CU_ASSERT(is_healthy(0) && rig_lead(r, 1) && rig_lead(r, 0) && rig_lead(r, 2));
    rig_run(r, RIG_SECOND);
    rig_kill(r, 0);
    uint64_t term = term_of_stream(0);
    volume_copy(r->servers[0], "/groups", ROOT "/SYS");
    CU_ASSERT(term_of_stream(0) < term);
    rig_isolate(r, 0, true);
    rig_start(r, 0);
    rig_run(r, RIG_SECOND);
    CU_ASSERT(logged("lacks writes"));
    rig_stop(r, 0);
    struct storage *storage;
    const struct storage_options o = {.disk = disk_of(0), .dir = ROOT};
    CU_ASSERT_EQUAL_FATAL(storage_open(&o, &storage),
                          0); /* The isolated server may not have opened the group. */
    CU_ASSERT_EQUAL(root_replay_groups(&(struct store_root){.disk = o.disk, .dir = ROOT, .storage = storage},
                                       SLICE_LIT("SYS")),
                    STORE_OK);
    CU_ASSERT_EQUAL(storage_close(storage), 0);
    CU_ASSERT(term_of_stream(0) >= term);
    rig_isolate(r, 0, false);
    rig_start(r, 0);
    CU_ASSERT(rig_await_copy(r, 0, 10));
    close_rig();
}

/* tar lists the root first and reads the segments last, when a busy server has retired them. */
static void a_cluster_without_journals_elects_leaders(void)
{
    open_rig(3, "");
    CU_ASSERT(configure("CREATE", "S", "\"num_replicas\":3") && rig_publish(r, 0, 1, 5, 1, 20));
    char dir[DISK_PATH_MAX] = "";
    CU_ASSERT_EQUAL(root_each(&(struct store_root){.disk = disk_of(0), .dir = ROOT}, "_js_", find_group, dir),
                    STORE_OK);
    rig_run(r, RIG_SECOND);
    for (unsigned i = 0; i < 3; i++)
        live_copy_all(r->servers[i]);
    CU_ASSERT(rig_publish(r, 0, 6, 10, 1, 20));
    rig_run(r, RIG_SECOND);
    for (unsigned i = 0; i < 3; i++) {
        rig_kill(r, i);
        copy_file(i, text_of("%s/promise.idx", dir), "/promise");
        live_copy_install(r->servers[i]);
        copy_file(i, "/promise", text_of("%s/promise.idx", dir));
        CU_ASSERT_EQUAL(disk_unlink(disk_of(i), ROOT "/" JOURNAL), 0);
    }
    for (unsigned i = 0; i < 3; i++)
        rig_start(r, i);
    CU_ASSERT(has_messages("S", 5) && rig_await(r, 0, "s.0", "next", "\"seq\":6") &&
              logged("has no journal"));
    close_rig();
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_second_pass_brings_nothing_back),
    UNIT_TEST(a_power_cut_while_leftovers_move_loses_nothing),
    UNIT_TEST(an_interrupted_second_pass_is_reported),
    UNIT_TEST(a_stream_that_is_added_to_a_stopped_store_is_served),
    UNIT_TEST(a_backup_that_is_restored_over_a_stopped_store_keeps_its_streams),
    UNIT_TEST(a_retired_segment_is_not_replayed),
    UNIT_TEST(a_journal_that_was_read_first_changes_no_later_file),
    UNIT_TEST(the_journal_restores_the_values_of_a_copy_without_blocks),
    UNIT_TEST(a_copy_without_any_block_reports_its_loss),
    UNIT_TEST(a_consumer_continues_from_the_further_of_its_files),
    UNIT_TEST(a_journal_that_was_read_last_removes_nothing),
    UNIT_TEST(a_journal_that_follows_a_retired_one_removes_nothing),
    UNIT_TEST(a_whole_journal_that_was_read_last_completes_the_copy),
    UNIT_TEST(a_key_of_the_journal_does_not_replace_the_one_that_opens_the_block),
    UNIT_TEST(one_restored_directory_costs_the_others_nothing_after_a_power_cut),
    UNIT_TEST(a_later_raft_snapshot_removes_no_key),
    UNIT_TEST(a_member_keeps_the_vote_that_only_the_journal_has),
    UNIT_TEST(a_cluster_without_journals_elects_leaders),
};
UNIT_MAIN("copied stores", tests)
