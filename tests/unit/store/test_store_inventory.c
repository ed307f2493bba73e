/* A store tells a lost block file from a deleted one, and remembers what it has lost. test_store_crash checks
 * that no crash raises a false alarm. */
#include "store_rig.h"
#include "store/file/state/inventory.h"
#include "store/files.h"
#include "store/format/record.h"
#include "store/loss.h"
#include "store/storage_edit.h"

#define MSGS        "/js/S/msgs/"
#define RECORDS_MAX 279620 /* in a block */

static void sync_all(struct rig *r)
{
    CU_ASSERT_EQUAL(store_sync_now(r->s), STORE_OK);
}

/* Leaves the store closed, with 11 messages in four blocks and without index.db. */
static void fill(struct rig *r, enum store_sync sync)
{
    start(r, 1);
    r->o.sync = sync;
    up(r);
    put(r, "abcabcabcab");
    down(r);
    CU_ASSERT_EQUAL(disk_unlink(r->disk, MSGS "index.db"), 0);
}

static void cut_file(struct rig *r, const char *path, uint64_t size)
{
    struct disk_file *f;
    CU_ASSERT_EQUAL_FATAL(disk_open(r->disk, path, DISK_WRITE, &f), 0);
    CU_ASSERT(disk_truncate(f, size) == 0 && disk_sync(f) == 0);
    disk_close(f);
}

static void remove_file(struct rig *r, const char *path)
{
    CU_ASSERT(disk_unlink(r->disk, path) == 0 && disk_sync_dir(r->disk, "/js/S/msgs") == 0);
}

static bool lacks_files(struct rig *r, uint64_t first, uint64_t last)
{
    const struct store_loss loss = store_loss_of(r->s);
    return loss.of_files && loss.span.first == first && loss.span.last == last;
}

static bool is_whole(struct rig *r)
{
    return store_loss_of(r->s).span.first == 0;
}

static void a_missing_file_is_reported_until_the_loss_is_accepted(void)
{
    static const char *const files[] = {MSGS "1.blk", MSGS "2.blk", MSGS "3.blk", MSGS "4.blk"};
    for (uint64_t i = 0; i < 8; i++) {
        struct rig r;
        uint64_t first = 1 + 3 * (i % 4), last = i % 4 == 3 ? first + RECORDS_MAX : first + 2;
        fill(&r, i < 4 ? STORE_SYNC_ALWAYS : STORE_SYNC_INTERVAL);
        remove_file(&r, files[i % 4]);
        up(&r);
        CU_ASSERT(lacks_files(&r, first, last));
        die(&r, true);
        CU_ASSERT(lacks_files(&r, first, last));
        down(&r);
        up(&r);
        CU_ASSERT(lacks_files(&r, first, last));
        CU_ASSERT(store_forget_loss(r.s));
        sync_all(&r);
        die(&r, true);
        CU_ASSERT(is_whole(&r));
        stop(&r);
    }
}

static void a_purge_ends_the_losses_that_it_passes(void)
{
    struct rig r;
    fill(&r, STORE_SYNC_ALWAYS);
    remove_file(&r, MSGS "2.blk");
    up(&r);
    for (uint64_t below = 6; below <= 7; below++) {
        struct store_cursor c = {0};
        CU_ASSERT(lacks_files(&r, 4, 6));
        for (enum store_rc rc = STORE_MORE; rc == STORE_MORE || rc == STORE_AGAIN; sync_all(&r))
            rc = store_purge_piece(r.s, SLICE_EMPTY, below, 0, 100, &c);
    }
    die(&r, true);
    CU_ASSERT(is_whole(&r));
    stop(&r);
}

static void a_file_that_is_cut_between_records_is_damage(void)
{
    for (uint64_t kept = 0; kept < 3; kept++) {
        struct rig r;
        fill(&r, STORE_SYNC_ALWAYS);
        cut_file(&r, MSGS "2.blk", 100 * kept);
        up(&r);
        CU_ASSERT(lacks_files(&r, 4, 6));
        CU_ASSERT_EQUAL(store_repair_missing(r.s), 3 - kept);
        stop(&r);
    }
}

static void the_sequences_of_lost_full_blocks_are_not_used_again(void)
{
    struct rig r;
    fill(&r, STORE_SYNC_ALWAYS);
    CU_ASSERT_EQUAL(files_remove_tree(r.disk, "/js/S/msgs"), STORE_OK);
    up(&r);
    CU_ASSERT(lacks_files(&r, 1, 10 + RECORDS_MAX));
    check_next(&r, 10);
    stop(&r);
}

/* The journal has the name and the first records of a block, but not the later ones, which were synced there.
 */
static void a_replay_does_not_hide_a_lost_last_block(void)
{
    struct rig r;
    start(&r, 1);
    r.journal_above = 1;
    r.o.block_size = STORE_BLOCK_MAX;
    up(&r);
    for (int i = 0; i < 100; i++) {
        put(&r, "a");
        sync_all(&r);
    }
    sim_disk_kill(r.sim);
    down(&r);
    sim_disk_start(r.sim);
    remove_file(&r, MSGS "1.blk");
    up(&r);
    CU_ASSERT(store_loss_of(r.s).of_files);
    stop(&r);
}

static void what_another_server_removes_raises_no_alarm(void)
{
    struct rig r;
    fill(&r, STORE_SYNC_ALWAYS);
    remove_file(&r, MSGS INVENTORY_WITNESS);
    remove_file(&r, MSGS "1.blk");
    cut_file(&r, MSGS "2.blk", 100);
    up(&r);
    CU_ASSERT(is_whole(&r));
    down(&r);
    remove_file(&r, MSGS "3.blk");
    up(&r);
    CU_ASSERT(lacks_files(&r, 7, 9));
    stop(&r);
}

/* The Go server leaves index.db in place while it deletes blocks. */
static void the_index_of_a_crashed_server_raises_no_alarm(void)
{
    struct rig r;
    fill(&r, STORE_SYNC_ALWAYS);
    up(&r);
    down(&r);
    up(&r);
    put(&r, "a");
    sync_all(&r);
    remove_file(&r, MSGS INVENTORY_WITNESS);
    remove_file(&r, MSGS "2.blk");
    die(&r, false);
    CU_ASSERT_EQUAL(store_repair_missing(r.s), 0);
    stop(&r);
}

static void a_damaged_list_raises_no_alarm(void)
{
    struct rig r;
    struct byte_buf file = {0};
    uint64_t purged;
    fill(&r, STORE_SYNC_ALWAYS);
    up(&r);
    CU_ASSERT_EQUAL(store_compact(r.s, 7, &purged), STORE_OK);
    CU_ASSERT_EQUAL(store_sync_now(r.s), STORE_OK);
    CU_ASSERT_EQUAL_FATAL(files_read(r.disk, "/js/S/" INVENTORY_FILE, 9999, &file), STORE_OK);
    for (size_t i = 0; i < file.len; i++) {
        down(&r);
        file.ptr[i] ^= 1;
        CU_ASSERT_EQUAL(files_write_plain(r.disk, "/js/S/" INVENTORY_FILE, buf_view(&file)), STORE_OK);
        file.ptr[i] ^= 1;
        up(&r);
        CU_ASSERT(is_whole(&r));
    }
    buf_free(&file);
    stop(&r);
}

static void a_replica_knows_its_gaps_after_a_crash(void)
{
    struct rig r;
    struct store_damage found;
    uint64_t purged;
    fill(&r, STORE_SYNC_ALWAYS);
    r.o.has_peers = true;
    up(&r);
    CU_ASSERT_EQUAL(store_compact(r.s, 7, &purged), STORE_OK);
    sync_all(&r);
    die(&r, true);
    store_repair_status(r.s, &found);
    CU_ASSERT(!found.damaged && !found.unverified);
    stop(&r);
}

static void the_list_stays_small_while_blocks_come_and_go(void)
{
    struct rig r;
    struct disk_stat st;
    start(&r, 1);
    r.o.limits.max_msgs = 9;
    up(&r);
    for (int i = 0; i < 500; i++) {
        put(&r, "abc");
        sync_all(&r);
    }
    CU_ASSERT(disk_stat(r.disk, "/js/S/" INVENTORY_FILE, &st) == 0 && st.size < 4500);
    die(&r, true);
    CU_ASSERT(is_whole(&r));
    stop(&r);
}

static void a_sequence_far_ahead_takes_no_memory(void)
{
    const uint64_t far = UINT64_C(1) << 31;
    const struct hash_key key = hash_key_block(SLICE_LIT("S"), 4);
    for (int is_tombstone = 0; is_tombstone < 2; is_tombstone++) {
        struct rig r;
        uint8_t record[RECORD_MIN], *state;
        size_t len;
        fill(&r, STORE_SYNC_ALWAYS);
        record_encode_mark(record, &key, is_tombstone ? RECORD_TOMBSTONE : RECORD_ERASED, far, NOW);
        CU_ASSERT_EQUAL(storage_write_at(r.disk, MSGS "4.blk", 0, 200, slice_make(record, sizeof record)), 0);
        r.o.block_size = STORE_BLOCK_MAX;
        up(&r);
        put(&r, "a");
        CU_ASSERT(has(&r, 11) && has(&r, is_tombstone ? far + 1 : 12));
        CU_ASSERT_EQUAL_FATAL(store_encode_state(r.s, 0, &state, &len), STORE_OK);
        CU_ASSERT(len < 1000);
        free(state);
        stop(&r);
    }
}

static void restart(struct rig *r, bool crashes, const char *from, const char *to)
{
    sync_all(r);
    if (crashes)
        sim_disk_kill(r->sim);
    down(r);
    if (crashes)
        sim_disk_start(r->sim);
    CU_ASSERT(disk_rename(r->disk, from, to) == 0 && disk_sync_dir(r->disk, "/js/S/msgs") == 0);
    up(r);
    for (int64_t i = 0; i < 20; i++) {
        CU_ASSERT_EQUAL(store_maintain(r->s, NOW + i * 100000000000), STORE_OK);
        sync_all(r);
    }
}

/* Block 3 has only the tombstone of message 4, which must outlast the absence of block 2. */
static void lose_and_return(const char *file, bool encrypted, bool crash_before, bool crash_after)
{
    struct rig r;
    struct store_state st;
    start(&r, 1);
    r.o.keys.key = encrypted ? SLICE_LIT("key") : SLICE_EMPTY;
    up(&r);
    put(&r, "abcabcab");
    drop(&r, 4, STORE_REMOVE);
    drop(&r, 7, STORE_REMOVE);
    put(&r, "ab");
    drop(&r, 8, STORE_REMOVE);
    down(&r);
    up(&r);
    restart(&r, crash_before, file, "/js/away");
    CU_ASSERT(store_loss_of(r.s).of_files);
    put(&r, "a");
    restart(&r, crash_after, "/js/away", file);
    for (int i = 0; i < 2; i++) {
        store_state(r.s, &st);
        CU_ASSERT(is_whole(&r) && st.last == 11);
        CHECK(&r, 1, 2, 3, 5, 6, 9, 10, 11);
        die(&r, true);
    }
    stop(&r);
}

static void a_file_that_returns_ends_its_loss(void)
{
    static const char *const files[] = {MSGS "1.blk", MSGS "2.blk", MSGS "4.blk"};
    for (unsigned i = 0; i < 3 * 8; i++)
        lose_and_return(files[i / 8], i & 1, i & 2, i & 4);
}

static void a_block_of_zeros_is_a_lost_file(void)
{
    static const struct {
        const char *file;
        uint64_t kept, size, first, last;
    } cases[] = {{MSGS "2.blk", 0, 300, 4, 6},
                 {MSGS "2.blk", 100, 300, 5, 6},
                 {MSGS "4.blk", 0, 200, 10, 11},
                 {MSGS "4.blk", 100, 200, 11, 11}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct rig r;
        fill(&r, STORE_SYNC_ALWAYS);
        if (cases[i].last == 11) { /* Only index.db knows the end of the last block. */
            up(&r);
            down(&r);
        }
        cut_file(&r, cases[i].file, cases[i].kept);
        cut_file(&r, cases[i].file, cases[i].size);
        up(&r);
        die(&r, true);
        const struct store_loss loss = store_loss_of(r.s);
        CU_ASSERT(loss.span.first == cases[i].first && loss.span.last == cases[i].last);
        CU_ASSERT_EQUAL(store_repair_missing(r.s), cases[i].last - cases[i].first + 1);
        CU_ASSERT_EQUAL(loss.of_files, cases[i].kept == 0);
        stop(&r);
    }
}

static void an_older_copy_over_the_directory_is_a_loss(void)
{
    static const char *const files[] = {"/js/S/" INVENTORY_FILE, MSGS "4.blk"};
    struct byte_buf old[2] = {{0}};
    struct rig r;
    fill(&r, STORE_SYNC_ALWAYS);
    for (size_t i = 0; i < 2; i++)
        CU_ASSERT_EQUAL(files_read(r.disk, files[i], 4096, &old[i]), STORE_OK);
    up(&r);
    put(&r, "abc");
    down(&r);
    remove_file(&r, MSGS "index.db");
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(files_write(r.disk, files[i], buf_view(&old[i]), "/js/S"), STORE_OK);
        buf_free(&old[i]);
    }
    up(&r);
    CU_ASSERT(lacks_files(&r, 12, 12));
    stop(&r);
}

static void the_copy_of_a_replica_inherits_its_damage(void)
{
    struct rig old, copy;
    struct store_damage d;
    fill(&old, STORE_SYNC_ALWAYS);
    remove_file(&old, MSGS "2.blk");
    start(&copy, 1);
    old.o.has_peers = copy.o.has_peers = true;
    copy.o.sync = STORE_SYNC_INTERVAL;
    up(&old);
    up(&copy);
    put(&copy, "abc");
    CU_ASSERT_EQUAL(store_skip(copy.s, 4, 3, 1), STORE_OK);
    put(&copy, "abcab");
    store_repair_inherit(copy.s, old.s, 0);
    down(&copy);
    up(&copy);
    store_repair_status(copy.s, &d);
    CU_ASSERT(d.damaged && store_repair_missing(copy.s) == 3);
    stop(&old);
    stop(&copy);
}

static void the_loss_of_a_repairs_tombstones_is_damage(void)
{
    struct rig r;
    struct store_damage d;
    fill(&r, STORE_SYNC_ALWAYS);
    r.o.has_peers = true;
    up(&r);
    store_repair_mark_damaged(r.s);
    drop(&r, 5, STORE_REMOVE);
    CU_ASSERT_EQUAL(store_repair_finish(r.s, true), STORE_OK);
    down(&r);
    remove_file(&r, MSGS "index.db");
    cut_file(&r, MSGS "4.blk", 200);
    up(&r);
    store_repair_status(r.s, &d);
    CU_ASSERT(d.damaged);
    stop(&r);
}

static void the_applied_index_is_never_ahead_of_the_messages(void)
{
    bool was_cut = true;
    for (uint64_t call = 1; was_cut; call++) {
        struct rig r;
        fill(&r, STORE_SYNC_ALWAYS);
        up(&r);
        put(&r, "a");
        store_note_applied(r.s, (struct store_applied){7, 3, 40});
        sim_disk_cut_at(r.sim, call);
        if (store_maintain(r.s, NOW) == STORE_OK)
            (void)store_sync_now(r.s);
        was_cut = sim_disk_is_off(r.sim);
        sim_disk_cut_at(r.sim, 0);
        die(&r, true);
        const struct store_applied a = store_applied(r.s);
        CU_ASSERT(a.index == 0 ? was_cut : a.group == 7 && a.term == 3 && a.index == 40 && has(&r, 12));
        stop(&r);
    }
}

static void an_older_copy_of_a_compressed_block_is_damage(void)
{
    for (int has_index = 0; has_index < 2; has_index++) {
        struct rig r;
        struct byte_buf old = {0};
        struct disk_stat st;
        start(&r, 1);
        r.o.compress = true;
        r.o.block_size = 1050;
        up(&r);
        put(&r, "aaaaaaaaa");
        sync_all(&r);
        CU_ASSERT_EQUAL(files_read(r.disk, MSGS "1.blk", 1050, &old), STORE_OK);
        put(&r, "aa");
        for (int i = 0; i < 3; i++, sync_all(&r))
            CU_ASSERT_EQUAL(store_maintain(r.s, NOW), STORE_OK);
        down(&r);
        CU_ASSERT(disk_stat(r.disk, MSGS "1.blk", &st) == 0 && st.size < old.len);
        CU_ASSERT_EQUAL(files_replace(r.disk, MSGS "1.blk", buf_view(&old)), STORE_OK);
        if (!has_index)
            remove_file(&r, MSGS "index.db");
        up(&r);
        CU_ASSERT(lacks_files(&r, 1, 10) && store_repair_missing(r.s) == 1 && has(&r, 9));
        buf_free(&old);
        stop(&r);
    }
}

static void a_file_that_is_cut_while_the_store_runs_is_reported(void)
{
    struct rig r;
    fill(&r, STORE_SYNC_ALWAYS);
    up(&r);
    cut_file(&r, MSGS "2.blk", 100);
    CU_ASSERT(!has(&r, 5) && lacks_files(&r, 4, 6));
    stop(&r);
}

static void a_torn_erase_beside_a_gap_is_no_loss(void)
{
    struct rig r;
    bool removed;
    start(&r, 1);
    up(&r);
    put(&r, "ab");
    CU_ASSERT_EQUAL(store_skip(r.s, 0, 2, NOW), STORE_OK);
    put(&r, "c");
    CU_ASSERT_EQUAL(store_remove(r.s, 2, STORE_REMOVE_ERASE, &removed), STORE_OK);
    down(&r);
    CU_ASSERT_EQUAL(storage_write_at(r.disk, MSGS "1.blk", 0, 180, SLICE_LIT("the old end")), 0);
    remove_file(&r, MSGS "index.db");
    up(&r);
    CU_ASSERT(is_whole(&r) && has(&r, 1) && !has(&r, 2) && has(&r, 5));
    stop(&r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_missing_file_is_reported_until_the_loss_is_accepted),
    UNIT_TEST(a_purge_ends_the_losses_that_it_passes),
    UNIT_TEST(a_file_that_is_cut_between_records_is_damage),
    UNIT_TEST(the_sequences_of_lost_full_blocks_are_not_used_again),
    UNIT_TEST(a_replay_does_not_hide_a_lost_last_block),
    UNIT_TEST(what_another_server_removes_raises_no_alarm),
    UNIT_TEST(the_index_of_a_crashed_server_raises_no_alarm),
    UNIT_TEST(a_damaged_list_raises_no_alarm),
    UNIT_TEST(a_replica_knows_its_gaps_after_a_crash),
    UNIT_TEST(the_list_stays_small_while_blocks_come_and_go),
    UNIT_TEST(a_sequence_far_ahead_takes_no_memory),
    UNIT_TEST(a_file_that_returns_ends_its_loss),
    UNIT_TEST(a_block_of_zeros_is_a_lost_file),
    UNIT_TEST(an_older_copy_over_the_directory_is_a_loss),
    UNIT_TEST(the_copy_of_a_replica_inherits_its_damage),
    UNIT_TEST(the_loss_of_a_repairs_tombstones_is_damage),
    UNIT_TEST(the_applied_index_is_never_ahead_of_the_messages),
    UNIT_TEST(an_older_copy_of_a_compressed_block_is_damage),
    UNIT_TEST(a_file_that_is_cut_while_the_store_runs_is_reported),
    UNIT_TEST(a_torn_erase_beside_a_gap_is_no_loss),
};
UNIT_MAIN("the inventory of a store", tests)
