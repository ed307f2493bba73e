/* Removals that only an index.db records survive a rebuild (store/file/state/inherited.h). A store gets such
 * a file, as from the Go server, if a start enforces a limit and a stop follows at once. */
#include "store_rig.h"

#include "store/files.h"
#include "store/format/removed_list.h"
#include "store/prepend.h"
#include "store/repair.h"

#define INDEX "/js/S/msgs/index.db"
#define LIST  "/js/S/msgs/4294967294.idx"

/* Leaves a stopped store with the messages 3, 4, 6, 8 and 9, the records of all, and no limit. */
static void leave_store(struct rig *r)
{
    up(r);
    put(r, "kkxykzkwk");
    down(r);
    r->o.limits.max_per_subject = 1;
    up(r);
    down(r);
    r->o.limits.max_per_subject = 0;
}

static void delete_key_and_die(struct rig *r)
{
    drop(r, 9, STORE_REMOVE);
    CU_ASSERT_EQUAL(store_sync_now(r->s), STORE_OK);
    die(r, true);
}

static void rebuild(struct rig *r)
{
    down(r);
    (void)disk_unlink(r->disk, INDEX);
    up(r);
}

static void test_power_cut_in_the_first_start(void)
{
    bool was_cut = true;
    for (uint64_t call = 1; was_cut; call++) {
        struct rig r;
        start(&r, call);
        leave_store(&r);
        sim_disk_cut_at(r.sim, call);
        (void)try_up(&r);
        was_cut = sim_disk_is_off(r.sim);
        die(&r, true);
        delete_key_and_die(&r);
        CHECK(&r, 3, 4, 6, 8);
        rebuild(&r);
        CHECK(&r, 3, 4, 6, 8);
        stop(&r);
    }
}

static void test_first_start_changes_the_encryption(void)
{
    for (int had_key = 0; had_key < 2; had_key++) {
        struct rig r;
        start(&r, 1);
        r.o.keys.key = had_key ? SLICE_LIT("one") : SLICE_EMPTY;
        leave_store(&r);
        r.o.keys = (struct store_keys){.key = SLICE_LIT("two"), .prev_key = r.o.keys.key};
        up(&r);
        CHECK(&r, 3, 4, 6, 8, 9);
        delete_key_and_die(&r);
        CHECK(&r, 3, 4, 6, 8);
        stop(&r);
    }
}

static void test_full_disk(void)
{
    for (int gets_room = 0; gets_room < 2; gets_room++) {
        struct rig r;
        start(&r, 1);
        leave_store(&r);
        sim_disk_limit(r.sim, sim_disk_used(r.sim), 0);
        up(&r);
        CHECK(&r, 3, 4, 6, 8, 9);
        CU_ASSERT_FALSE(exists(&r, LIST));
        sim_disk_limit(r.sim, 0, 0);
        if (gets_room) {
            CU_ASSERT_EQUAL(store_maintain(r.s, NOW), STORE_OK);
            CU_ASSERT_TRUE(exists(&r, LIST));
        }
        delete_key_and_die(&r); /* Without the list, the outdated index.db is the evidence. */
        CHECK(&r, 3, 4, 6, 8);
        stop(&r);
    }
}

static void test_lost_list_is_written_again(void)
{
    for (int damaged = 0; damaged < 2; damaged++) {
        struct rig r;
        start(&r, 1);
        leave_store(&r);
        up(&r);
        down(&r);
        CU_ASSERT_EQUAL(damaged ? sim_disk_flip(r.sim, LIST, 3, 1) : disk_unlink(r.disk, LIST), 0);
        up(&r);
        rebuild(&r);
        CHECK(&r, 3, 4, 6, 8, 9);
        stop(&r);
    }
}

static void test_truncated_sequences_are_used_again(void)
{
    struct rig r;
    start(&r, 1);
    leave_store(&r);
    up(&r);
    CU_ASSERT_EQUAL(store_truncate(r.s, 4, NOW), STORE_OK);
    put(&r, "abc");
    rebuild(&r);
    CHECK(&r, 3, 4, 5, 6, 7);
    stop(&r);
}

static void test_index_of_another_history_removes_nothing(void)
{
    for (uint64_t last = 7; last <= 10; last += 3) {
        struct rig r;
        struct byte_buf index = {0};
        start(&r, 1);
        leave_store(&r);
        CU_ASSERT_EQUAL(files_read(r.disk, INDEX, 4096, &index), STORE_OK);
        up(&r);
        CU_ASSERT_EQUAL(store_truncate(r.s, 0, NOW), STORE_OK);
        for (uint64_t seq = 0; seq < last;) { /* The blocks are behind index.db, or have later messages. */
            const struct store_append a = {.ts = NOW + (last > 9), .subject = SLICE_LIT("a")};
            CU_ASSERT_EQUAL_FATAL(store_append(r.s, &a, NOW, &seq), STORE_OK);
        }
        down(&r);
        CU_ASSERT_EQUAL(files_write(r.disk, INDEX, buf_view(&index), NULL), STORE_OK);
        up(&r);
        CU_ASSERT(has(&r, 1) && has(&r, 2) && has(&r, 5) && has(&r, 7));
        buf_free(&index);
        stop(&r);
    }
}

static void test_messages_that_are_put_back_stay(void)
{
    struct rig r;
    uint64_t restored = 0;
    struct store_msg m = {.seq = 5, .ts = NOW, .subject = SLICE_LIT("k")};
    start(&r, 1);
    leave_store(&r);
    up(&r);
    CU_ASSERT_EQUAL(store_repair_insert(r.s, &m, 1, &restored), STORE_OK);
    rebuild(&r);
    CHECK(&r, 3, 4, 5, 6, 8, 9);
    m.seq = 2;
    CU_ASSERT_EQUAL(store_prepend(r.s, &m, 1), STORE_OK);
    rebuild(&r);
    CHECK(&r, 2, 3, 4, 5, 6, 8, 9);
    stop(&r);
}

static void test_list_goes_after_its_blocks(void)
{
    struct rig r;
    uint64_t purged;
    start(&r, 1);
    leave_store(&r);
    up(&r);
    CU_ASSERT_TRUE(exists(&r, LIST));
    put(&r, "abcdefg");
    CU_ASSERT_EQUAL(store_compact(r.s, 14, &purged), STORE_OK);
    down(&r);
    up(&r);
    CU_ASSERT_FALSE(exists(&r, LIST));
    stop(&r);
}

static void test_own_store_needs_no_list(void)
{
    struct rig r;
    start(&r, 1);
    r.o.limits.max_per_subject = 1;
    up(&r);
    put(&r, "kkxykzkwk");
    down(&r);
    up(&r);
    delete_key_and_die(&r);
    CHECK(&r, 3, 4, 6, 8);
    CU_ASSERT_FALSE(exists(&r, LIST));
    stop(&r);
}

static void fill(struct removed_list *l, unsigned bits)
{
    for (uint64_t seq = 1; bits != 0; bits >>= 1, seq++) {
        uint64_t first = seq;
        for (; (bits & 1) != 0; bits >>= 1)
            seq++;
        removed_list_add(l, first, seq - 1);
    }
}

static void test_subtraction_of_all_small_sets(void)
{
    const struct hash_key key = hash_key_of(SLICE_LIT("S"));
    for (unsigned a = 0; a < 128; a++) {
        for (unsigned b = 0; b < 128; b++) {
            struct removed_list from = {0}, out = {0}, wanted = {0}, rest = {0}, read = {0};
            struct store_range ranges[4];
            struct byte_buf file = {0};
            size_t count = 0;
            fill(&from, a);
            fill(&out, b);
            fill(&wanted, a & ~b);
            for (struct removed_cursor c = removed_list_begin(&out); removed_list_next(&c);)
                ranges[count++] = c.range;
            removed_list_subtract(&rest, &from, ranges, count);
            removed_list_put(&file, &key, &rest);
            CU_ASSERT_EQUAL(removed_list_read(buf_view(&file), &key, &read), STORE_OK);
            CU_ASSERT(slice_eq(buf_view(&read.ranges), buf_view(&wanted.ranges)));
            struct removed_list *all[] = {&from, &out, &wanted, &rest, &read};
            for (size_t i = 0; i < 5; i++)
                removed_list_free(all[i]);
            buf_free(&file);
        }
    }
}

static const struct unit_test tests[] = {UNIT_TEST(test_power_cut_in_the_first_start),
                                         UNIT_TEST(test_first_start_changes_the_encryption),
                                         UNIT_TEST(test_full_disk),
                                         UNIT_TEST(test_lost_list_is_written_again),
                                         UNIT_TEST(test_truncated_sequences_are_used_again),
                                         UNIT_TEST(test_index_of_another_history_removes_nothing),
                                         UNIT_TEST(test_messages_that_are_put_back_stay),
                                         UNIT_TEST(test_list_goes_after_its_blocks),
                                         UNIT_TEST(test_own_store_needs_no_list),
                                         UNIT_TEST(test_subtraction_of_all_small_sets)};
UNIT_MAIN("store inherited removals", tests)
