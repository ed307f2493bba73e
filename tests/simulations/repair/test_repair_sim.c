/* Replicas heal damaged message files from each other, in the simulator. Planted mistakes show that the game
 * would notice if they did not. The link replaces file_store_block_size, so that a small stream has many
 * blocks. */
#include "sim/sim_disk.h"
#include "sim/sim_seeds.h"
#include "simulations/repair/repair_sim.h"
#include "store/file_store.h"
#include "store/files.h"
#include "store/repair.h"
#include "unit.h"

#include <errno.h>

enum { MESSAGES = 300, SIZE = 400 };

static enum { NO_MISTAKE, IGNORE_DAMAGE, TRUST_AFTER_CRASH } mistake;
static uint64_t block_size = REPAIR_BLOCK_SIZE;
static struct cluster_rig rig;
static bool present[MESSAGES + 2];

uint64_t __wrap_file_store_block_size(const struct file_store_sizing *);
void __real_store_repair_status(struct store *, struct store_damage *);
void __wrap_store_repair_status(struct store *, struct store_damage *);
size_t __real_store_repair_wanted(struct store *, uint64_t, bool, struct store_range *, size_t);
size_t __wrap_store_repair_wanted(struct store *, uint64_t, bool, struct store_range *, size_t);

uint64_t __wrap_file_store_block_size(const struct file_store_sizing *sizing)
{
    (void)sizing;
    return block_size;
}

void __wrap_store_repair_status(struct store *s, struct store_damage *out)
{
    __real_store_repair_status(s, out);
    if (mistake == IGNORE_DAMAGE && (out->damaged || out->unverified) &&
        store_repair_finish(s, false) == STORE_OK)
        *out = (struct store_damage){0};
}

size_t __wrap_store_repair_wanted(struct store *s, uint64_t from, bool whole_blocks, struct store_range *out,
                                  size_t max)
{
    struct store_damage found;
    __real_store_repair_status(s, &found);
    bool skipped = mistake == IGNORE_DAMAGE || (mistake == TRUST_AFTER_CRASH && !found.damaged);
    return skipped ? 0 : __real_store_repair_wanted(s, from, whole_blocks, out, max);
}

static void damage_heals(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(16, 4), repair_sim_run), 0);
}

/* A compressed block could not be read and was removed; its subjects still counted, and evicted restored
 * messages. */
static void a_seed_that_found_a_fault(void)
{
    CU_ASSERT_PTR_NULL(repair_sim_run(122, NULL));
}

static void the_game_finds_ignored_damage(void)
{
    CU_ASSERT(sim_seeds_find_bug(&mistake, IGNORE_DAMAGE, 10, repair_sim_run));
}

/* A block file that is missing after the crash of another server leaves no trace in the store. */
static void the_game_finds_an_unchecked_restart(void)
{
    CU_ASSERT(sim_seeds_find_bug(&mistake, TRUST_AFTER_CRASH, 60, repair_sim_run));
}

/* The first server leads. No message has an id, and without a duplicate window a start reads none of them. */
static void open_stream(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(
        rig_create(&rig, 0, "\"num_replicas\":3,\"allow_direct\":true,\"duplicate_window\":100000000"));
    CU_ASSERT_FATAL(rig_lead(&rig, 0) && rig_publish(&rig, 0, 1, MESSAGES, 1, SIZE));
    for (unsigned n = 1; n <= MESSAGES + 1; n++)
        present[n] = true;
    rig_run(&rig, 2 * RIG_SECOND);
}

static void check_messages(unsigned server, uint64_t last)
{
    const char *wrong = repair_check_messages(&rig, server, present, last);
    if (wrong != NULL)
        printf("%s\n", wrong);
    CU_ASSERT_PTR_NULL(wrong);
}

static void the_scrub_finds_damage_that_nobody_reads(void)
{
    open_stream();
    CU_ASSERT(repair_damage(&rig, 1, DAMAGE_PAGE, 2, 30));
    CU_ASSERT(
        rig_await_monitor(&rig, 1, "JSZ", "\"repair\":{\"damaged\":false,\"missing\":0,\"repaired\":1"));
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.INFO.S", "", "\"supplied\":1"));
    rig_close(&rig);
}

static void the_read_that_finds_damage_gets_its_message(void)
{
    open_stream();
    rig_stop(&rig, 1);
    CU_ASSERT(repair_damage(&rig, 1, DAMAGE_PAGE, 0, 0));
    rig_start(&rig, 1);
    CU_ASSERT(rig_lead(&rig, 1));
    CU_ASSERT_PTR_NULL(strstr(rig_monitor(&rig, 1, "JSZ"), "\"repair\""));
    CU_ASSERT_PTR_NOT_NULL(strstr(
        rig_request(&rig, 1, false, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":2}", RIG_SECOND), "\"seq\":2,"));
    rig_close(&rig);
}

/* A block file with bad sectors, which are gone when another file takes its name. */
static char bad_path[DISK_PATH_MAX];

static void heal_at_rename(void *disk, enum sim_disk_op op, const char *path, uint64_t bytes)
{
    (void)bytes;
    if (op == SIM_RENAME && strncmp(path, bad_path, strlen(bad_path)) == 0)
        sim_disk_heal(disk);
}

static void make_unreadable(unsigned server, unsigned block)
{
    struct sim_disk *disk = sim_server_disk(rig.servers[server]);
    snprintf(bad_path, sizeof bad_path, RIG_STREAM_DIR "/msgs/%u.blk", block);
    sim_disk_fail(disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_READ), .path = bad_path, .error = -EIO});
    sim_disk_on_call(disk, heal_at_rename, disk);
}

static void the_scrub_repairs_a_block_that_fails_with_eio(void)
{
    open_stream();
    make_unreadable(1, 2);
    CU_ASSERT(rig_await_monitor(&rig, 1, "JSZ", "\"damaged\":false,\"missing\":0,\"repaired\":37,"));
    check_messages(1, MESSAGES);
    rig_close(&rig);
}

static void a_read_that_fails_with_eio_gets_its_message(void)
{
    open_stream();
    rig_stop(&rig, 1);
    rig_start(&rig, 1);
    CU_ASSERT(rig_lead(&rig, 1));
    make_unreadable(1, 1);
    rig_request(&rig, 1, false, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":2}", RIG_SECOND);
    CU_ASSERT_PTR_NOT_NULL(strstr(rig.reply, "\"seq\":2,"));
    check_messages(1, MESSAGES);
    rig_close(&rig);
}

/* The last block is the ninth. After a stop the start trusts index.db; after a kill it reads every block. */
static void a_replica_starts_with_a_block_that_fails_with_eio(void)
{
    for (unsigned i = 0; i < 4; i++) {
        open_stream();
        (i % 2 == 0 ? rig_stop : rig_kill)(&rig, 1);
        make_unreadable(1, i < 2 ? 3 : 9);
        rig_start(&rig, 1);
        rig_run(&rig, 10 * RIG_SECOND);
        CU_ASSERT(rig_await_copy(&rig, 1, MESSAGES));
        check_messages(1, MESSAGES);
        rig_close(&rig);
    }
}

/* Without peers the file is the only copy, and the error may pass. */
static void eio_takes_nothing_from_a_stream_with_one_replica(void)
{
    unsigned order[RIG_SERVERS_MAX];
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S",
                              "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"duplicate_window\":100000000}",
                              "did_create"));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, MESSAGES, 1, SIZE));
    rig_replicas(&rig, 0, order);
    rig_run(&rig, 30 * RIG_SECOND); /* the cache forgets the blocks */
    make_unreadable(order[0], 1);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":2}", "input/output error"));
    sim_disk_heal(sim_server_disk(rig.servers[order[0]]));
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":2}", "\"seq\":2,"));
    rig_close(&rig);
}

/* Messages 1 to 10 share the first page. */
static void lose_first_page(unsigned server)
{
    rig_stop(&rig, server);
    CU_ASSERT(repair_damage(&rig, server, DAMAGE_PAGE, 0, 0));
}

static void a_loss_on_all_replicas_is_reported_and_the_stream_goes_on(void)
{
    open_stream();
    for (unsigned i = 0; i < 3; i++)
        lose_first_page(i);
    for (unsigned i = 0; i < 3; i++)
        rig_start(&rig, i);
    for (unsigned n = 1; n <= 10; n++)
        present[n] = false;
    for (unsigned i = 0; i < 3; i++) {
        CU_ASSERT(rig_await_monitor(&rig, i, "JSZ", "\"lost\":{\"msgs\":[1,2,3,4,5,6,7,8,9,10]"));
        CU_ASSERT(rig_await_monitor(&rig, i, "JSZ", "\"repaired\":0,\"lost\":10,"));
        CU_ASSERT(rig_await_copy(&rig, i, MESSAGES - 10));
    }
    CU_ASSERT(rig_publish(&rig, 0, MESSAGES + 1, MESSAGES + 1, 1, SIZE));
    check_messages(2, MESSAGES + 1);
    rig_close(&rig);
}

/* The third server stays down. The others lose the same file and their index.db, and return. */
static void lose_a_file_twice(void)
{
    for (unsigned i = 0; i < 2; i++) {
        rig_stop(&rig, i);
        CU_ASSERT(repair_damage(&rig, i, DAMAGE_FILE, 1, 0));
        CU_ASSERT_EQUAL(
            disk_unlink(sim_disk_base(sim_server_disk(rig.servers[i])), RIG_STREAM_DIR "/msgs/index.db"), 0);
    }
    rig_start(&rig, 0);
    rig_start(&rig, 1);
}

static void check_waiting(void)
{
    CU_ASSERT(
        rig_await_monitor(&rig, 0, "HEALTHZ", "midge stream edit S --metadata midge.accept_loss=38-74"));
    CU_ASSERT_PTR_NULL(strstr(rig_request(&rig, 0, false, "s.0", "refused", RIG_SECOND), "\"seq\""));
    CU_ASSERT_PTR_NULL(
        strstr(rig_request(&rig, 0, false, "$JS.API.DIRECT.GET.S", "{\"seq\":50}", RIG_SECOND), "404"));
}

static void check_all_whole(uint64_t last)
{
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_await_copy(&rig, i, last));
    check_messages(0, last);
}

static void the_only_whole_replica_is_waited_for(void)
{
    open_stream();
    rig_stop(&rig, 2);
    lose_a_file_twice();
    rig_run(&rig, 900 * RIG_SECOND);
    check_waiting();
    for (unsigned i = 0; i < 2; i++) {
        (i == 0 ? rig_kill : rig_stop)(&rig, i);
        rig_start(&rig, i);
    }
    check_waiting();
    rig_start(&rig, 2);
    check_all_whole(MESSAGES);
    rig_close(&rig);
}

/* It needs a catch-up from the damaged replicas before it can repair them. */
static void the_only_whole_replica_may_be_behind(void)
{
    open_stream();
    rig_stop(&rig, 2);
    CU_ASSERT(rig_publish(&rig, 0, MESSAGES + 1, MESSAGES + 1, 1, SIZE));
    rig_run(&rig, 200 * RIG_SECOND); /* The log is compacted. */
    lose_a_file_twice();
    check_waiting();
    rig_start(&rig, 2);
    check_all_whole(MESSAGES + 1);
    rig_close(&rig);
}

static void a_replica_that_returns_empty_ends_the_wait(void)
{
    open_stream();
    rig_stop(&rig, 2);
    lose_a_file_twice();
    check_waiting();
    CU_ASSERT_EQUAL(files_remove_tree(sim_disk_base(sim_server_disk(rig.servers[2])), "/data/jetstream"),
                    STORE_OK);
    rig_start(&rig, 2);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_await_copy(&rig, i, MESSAGES - 37));
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.INFO.S", "", "\"lost\":{\"msgs\":[38,"));
    rig_close(&rig);
}

static bool accept_loss(unsigned replicas, const char *range)
{
    char body[256];
    snprintf(body, sizeof body,
             "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":%u,\"allow_direct\":true,"
             "\"metadata\":{\"midge.accept_loss\":\"%s\"}}",
             replicas, range);
    return strstr(rig_request(&rig, 0, false, "$JS.API.STREAM.UPDATE.S", body, 5 * RIG_SECOND), range) !=
           NULL;
}

static void an_operator_ends_the_wait(void)
{
    open_stream();
    rig_stop(&rig, 2);
    lose_a_file_twice();
    check_waiting();
    (void)accept_loss(3, "38-73");
    rig_run(&rig, 10 * RIG_SECOND);
    check_waiting();
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.INFO.S", "", "\"config\"")); /* `stream edit` begins so. */
    CU_ASSERT(accept_loss(3, "38-74"));
    CU_ASSERT(rig_publish(&rig, 0, MESSAGES + 1, MESSAGES + 1, 1, SIZE));
    CU_ASSERT(rig_await_copy(&rig, 0, MESSAGES + 1 - 37) && rig_await_copy(&rig, 1, MESSAGES + 1 - 37));
    rig_close(&rig);
}

/* Each lost file had a deleted message, which the other replica has to tell from one that it misses too. */
static void two_replicas_repair_each_other_without_the_third(void)
{
    open_stream();
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":50,\"no_erase\":true}", "true"));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":90,\"no_erase\":true}", "true"));
    present[50] = present[90] = false;
    rig_run(&rig, RIG_SECOND);
    for (unsigned i = 0; i < 3; i++)
        rig_stop(&rig, i);
    for (unsigned i = 0; i < 2; i++) {
        CU_ASSERT(repair_damage(&rig, i, DAMAGE_FILE, 1 + i, 0));
        rig_start(&rig, i);
    }
    CU_ASSERT(rig_await_copy(&rig, 0, MESSAGES - 2) && rig_await_copy(&rig, 1, MESSAGES - 2));
    check_messages(1, MESSAGES);
    rig_close(&rig);
}

static bool backup_fails(void)
{
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_client_send(c, "SUB chunks 3\r\n");
    sim_client_sync(c);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.SNAPSHOT.S",
                         "{\"deliver_subject\":\"chunks\",\"jsck\":true}", "\"config\""));
    rig_run(&rig, RIG_SECOND);
    bool fails = strstr(sim_client_sync(c), "message 1 is damaged") != NULL;
    sim_client_close(c);
    return fails;
}

static void a_single_server_reports_a_lost_first_file(void)
{
    rig_open(&rig, 1, 1, "");
    CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}",
                               "did_create") &&
                    rig_publish(&rig, 0, 1, MESSAGES, 1, SIZE));
    for (unsigned i = 0; i < 2; i++) {
        rig_stop(&rig, 0);
        CU_ASSERT(i > 0 || repair_damage(&rig, 0, DAMAGE_FILE, 0, 0));
        rig_start(&rig, 0);
        CU_ASSERT(rig_await_monitor(&rig, 0, "HEALTHZ", "midge.accept_loss=1-37"));
        CU_ASSERT(backup_fails());
    }
    CU_ASSERT(accept_loss(1, "1-37") && rig_await_copy(&rig, 0, MESSAGES - 37));
    CU_ASSERT_PTR_NULL(strstr(rig_monitor(&rig, 0, "JSZ"), "\"lost\""));
    rig_close(&rig);
}

/* After a crash without index.db the stores end earlier than the snapshots say, and no replica can serve a
 * catch-up.
 */
static void an_end_that_all_replicas_lost_does_not_stop_the_stream(void)
{
    enum { IN_LAST_BLOCK = MESSAGES % 37, IN_BLOCK = 37 };
    open_stream();
    for (unsigned i = 0; i < 3; i++)
        rig_stop(&rig, i);
    for (unsigned i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(
            disk_unlink(sim_disk_base(sim_server_disk(rig.servers[i])), RIG_STREAM_DIR "/msgs/index.db"), 0);
        CU_ASSERT(repair_damage(&rig, i, DAMAGE_FILE, MESSAGES / IN_BLOCK, 0));
        if (i > 0) /* only the first server has the block before it */
            CU_ASSERT(repair_damage(&rig, i, DAMAGE_FILE, MESSAGES / IN_BLOCK - 1, 0));
    }
    for (unsigned i = 0; i < 3; i++)
        rig_start(&rig, i);
    for (unsigned n = MESSAGES - IN_LAST_BLOCK + 1; n <= MESSAGES; n++)
        present[n] = false;
    for (unsigned i = 0; i < 3; i++) {
        CU_ASSERT(rig_await_monitor(&rig, i, "JSZ", "\"lost\":4,"));
        CU_ASSERT(rig_await_copy(&rig, i, MESSAGES - IN_LAST_BLOCK));
    }
    CU_ASSERT(rig_publish(&rig, 0, MESSAGES + 1, MESSAGES + 1, 1, SIZE));
    check_messages(1, MESSAGES + 1);
    rig_close(&rig);
}

/* These stores are unverified and have gaps, and they are ahead of a log that never had their messages. */
static void a_store_that_is_older_than_its_log_gets_a_leader(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.T",
                        "{\"name\":\"T\",\"num_replicas\":3,\"first_seq\":10}", "did_create"));
    CU_ASSERT(rig_await(&rig, 0, "T", "", "\"seq\":10}"));
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S",
                              "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"max_msgs\":10}", "did_create"));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 20, 1, SIZE));
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.UPDATE.S",
                        "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"max_msgs\":10,\"num_replicas\":3}",
                        "\"num_replicas\":3"));
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_await_copy(&rig, i, 10));
    rig_close(&rig);
}

static void remove_stream_files(unsigned server)
{
    struct sim_disk *disk = sim_server_disk(rig.servers[server]);
    CU_ASSERT_EQUAL(files_remove_tree(sim_disk_base(disk), RIG_STREAM_DIR), STORE_OK);
}

/* The leader does not know of its hole before it reads the messages for the empty replica. */
static void a_hole_does_not_spread_to_an_empty_replica(void)
{
    open_stream();
    lose_first_page(1);
    rig_start(&rig, 1);
    CU_ASSERT(rig_lead(&rig, 1));
    rig_stop(&rig, 2);
    remove_stream_files(2);
    rig_start(&rig, 2);
    CU_ASSERT(rig_await_copy(&rig, 2, MESSAGES));
    check_messages(2, MESSAGES);
    rig_close(&rig);
}

/* More is missing than one block can hold. */
static void all_files_of_a_large_stream_come_back(void)
{
    block_size = STORE_BLOCK_MAX;
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") &&
                    rig_publish(&rig, 0, 1, MESSAGES, 1, 100000));
    rig_stop(&rig, 1);
    CU_ASSERT(repair_damage(&rig, 1, DAMAGE_ALL_FILES, 0, 0));
    rig_start(&rig, 1);
    CU_ASSERT(rig_await_monitor(&rig, 1, "JSZ", "\"missing\":0,\"repaired\":300,"));
    rig_kill(&rig, 1);
    rig_start(&rig, 1);
    CU_ASSERT(rig_await_copy(&rig, 1, MESSAGES));
    CU_ASSERT_PTR_NULL(strstr(rig_monitor(&rig, 1, "JSZ"), "\"repair\""));
    rig_close(&rig);
    block_size = REPAIR_BLOCK_SIZE;
}

/* No replica has the first page, so the first round ends with a recount. That reads a later block, which is
 * cut. */
static void holes_that_a_recount_finds_are_repaired_too(void)
{
    open_stream();
    for (unsigned i = 0; i < 3; i += 2) {
        lose_first_page(i);
        rig_start(&rig, i);
        rig_run(&rig, RIG_SECOND / 2);
    }
    lose_first_page(1);
    CU_ASSERT(repair_damage(&rig, 1, DAMAGE_HALF, 6, 0));
    rig_run(&rig, 60 * RIG_SECOND);
    rig_start(&rig, 1);
    /* A read finds the first hole before the scrub begins. */
    CU_ASSERT(rig_await(&rig, 1, "$JS.API.STREAM.LEADER.STEPDOWN.S", "{\"placement\":{\"preferred\":\"s2\"}}",
                        "\"success\":true"));
    for (unsigned i = 0; i < 40 && strstr(rig_monitor(&rig, 1, "JSZ"), "\"repair\"") == NULL; i++) {
        rig_request(&rig, 1, false, "$JS.API.DIRECT.GET.S", "{\"seq\":2}", 50 * RIG_MS);
        rig_run(&rig, 100 * RIG_MS);
    }
    rig_run(&rig, 100 * RIG_MS);
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_monitor(&rig, 1, "JSZ"), "\"messages\":290,"));
    memset(present + 1, 0, 10);
    check_messages(1, MESSAGES);
    rig_close(&rig);
}

/* Two replicas have lost the same file, and the disk of the third is stalled. */
static void a_gap_waits_for_the_peer_that_is_reading_it(void)
{
    open_stream();
    rig_run(&rig, 200 * RIG_SECOND); /* The log is compacted, and the cache forgets the blocks. */
    for (unsigned i = 1; i < 3; i++) {
        rig_stop(&rig, i); /* After a kill the journal would restore the file. */
        CU_ASSERT(repair_damage(&rig, i, DAMAGE_FILE, 3, 0));
        int rc = disk_unlink(sim_disk_base(sim_server_disk(rig.servers[i])), RIG_STREAM_DIR "/msgs/index.db");
        CU_ASSERT(rc == 0 || rc == -ENOENT);
    }
    sim_hold_jobs(sim_server_host(rig.servers[0]), true);
    rig_start(&rig, 1);
    rig_start(&rig, 2);
    rig_run(&rig, 20 * RIG_SECOND);
    sim_hold_jobs(sim_server_host(rig.servers[0]), false);
    check_messages(1, MESSAGES);
    check_messages(2, MESSAGES);
    rig_close(&rig);
}

static uint64_t publish_one(void)
{
    const char *seq = strstr(rig_request(&rig, 0, false, "s.0", "newest", 5 * RIG_SECOND), "\"seq\":");
    return seq != NULL ? strtoull(seq + strlen("\"seq\":"), NULL, 10) : 0;
}

static void a_single_server_does_not_reuse_the_sequences_of_its_last_block(void)
{
    for (int crashes = 0; crashes < 2; crashes++) {
        rig_open(&rig, 1, 1, "");
        CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.S",
                                   "{\"name\":\"S\",\"subjects\":[\"s.>\"]}", "did_create") &&
                        rig_publish(&rig, 0, 1, MESSAGES, 1, SIZE));
        rig_stop(&rig, 0);
        rig_start(&rig, 0);
        CU_ASSERT_EQUAL(publish_one(), MESSAGES + 1);
        CU_ASSERT(rig_expect(
            &rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"deliver_policy\":\"new\"}}",
            "num_pending"));
        (crashes ? rig_kill : rig_stop)(&rig, 0);
        CU_ASSERT(repair_damage(&rig, 0, DAMAGE_FILE, MESSAGES / 37, 0));
        rig_start(&rig, 0);
        CU_ASSERT(rig_await_monitor(&rig, 0, "HEALTHZ", "midge.accept_loss="));
        uint64_t seq = publish_one();
        CU_ASSERT(crashes ? seq > MESSAGES + 1 : seq == MESSAGES + 2);
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.MSG.NEXT.S.C", "1", "newest"));
        rig_kill(&rig, 0);
        rig_start(&rig, 0);
        CU_ASSERT_EQUAL(publish_one(), seq + 1);
        rig_close(&rig);
    }
}

static void an_encrypted_replica_replaces_its_damaged_metadata(void)
{
    static const char *const files[] = {RIG_STREAM_DIR "/meta.inf", RIG_STREAM_DIR "/meta.key",
                                        RIG_STREAM_DIR "/obs/C/meta.inf"};
    rig_open(&rig, 1, 3, "key: secret");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_publish(&rig, 0, 1, 5, 1, SIZE));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                         "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}", "num_pending"));
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        rig_run(&rig, RIG_SECOND);
        rig_stop(&rig, 1);
        CU_ASSERT_EQUAL(
            files_write_plain(sim_disk_base(sim_server_disk(rig.servers[1])), files[i], SLICE_EMPTY),
            STORE_OK);
        rig_start(&rig, 1);
        CU_ASSERT(rig_await_copy(&rig, 1, 5) && rig_lead_consumer(&rig, 1, "C"));
    }
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(damage_heals),
    UNIT_TEST(a_seed_that_found_a_fault),
    UNIT_LONG_TEST(the_game_finds_ignored_damage),
    UNIT_LONG_TEST(the_game_finds_an_unchecked_restart),
    UNIT_TEST(the_scrub_finds_damage_that_nobody_reads),
    UNIT_TEST(the_read_that_finds_damage_gets_its_message),
    UNIT_TEST(the_scrub_repairs_a_block_that_fails_with_eio),
    UNIT_TEST(a_read_that_fails_with_eio_gets_its_message),
    UNIT_TEST(a_replica_starts_with_a_block_that_fails_with_eio),
    UNIT_TEST(eio_takes_nothing_from_a_stream_with_one_replica),
    UNIT_TEST(a_loss_on_all_replicas_is_reported_and_the_stream_goes_on),
    UNIT_TEST(the_only_whole_replica_is_waited_for),
    UNIT_TEST(the_only_whole_replica_may_be_behind),
    UNIT_TEST(a_replica_that_returns_empty_ends_the_wait),
    UNIT_TEST(an_operator_ends_the_wait),
    UNIT_TEST(two_replicas_repair_each_other_without_the_third),
    UNIT_TEST(a_single_server_reports_a_lost_first_file),
    UNIT_TEST(an_end_that_all_replicas_lost_does_not_stop_the_stream),
    UNIT_TEST(a_store_that_is_older_than_its_log_gets_a_leader),
    UNIT_TEST(a_hole_does_not_spread_to_an_empty_replica),
    UNIT_TEST(all_files_of_a_large_stream_come_back),
    UNIT_TEST(holes_that_a_recount_finds_are_repaired_too),
    UNIT_TEST(a_gap_waits_for_the_peer_that_is_reading_it),
    UNIT_TEST(a_single_server_does_not_reuse_the_sequences_of_its_last_block),
    UNIT_TEST(an_encrypted_replica_replaces_its_damaged_metadata),
};
UNIT_MAIN("repair of damaged replicas", tests)
