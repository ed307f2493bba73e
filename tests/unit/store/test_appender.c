/* Appends that pass the system's cache by, on the simulated disk and on the real one. */
#include "base/huge_pages.h"
#include "base/memory_budget.h"
#include "sim/sim_disk.h"
#include "store/appender.h"
#include "unit.h"

#include <stdlib.h>
#include <unistd.h>

enum { FLAGS = DISK_WRITE | DISK_CREATE | DISK_DIRECT };

static uint8_t byte_at(uint64_t at)
{
    return (uint8_t)(1 + at % 251);
}

static void gather(struct appender *a, size_t n)
{
    uint64_t at = a->size + a->gathered;
    uint8_t *p = appender_room(a, n);
    CU_ASSERT_FATAL(p != NULL);
    for (size_t i = 0; i < n; i++)
        p[i] = byte_at(at + i);
}

/* The file begins with so many of these bytes; when `alone`, zeros fill the last page. */
static bool holds(struct disk *d, const char *path, uint64_t size, bool alone)
{
    static uint8_t bytes[1 << 20];
    struct disk_file *f;
    CU_ASSERT_EQUAL_FATAL(disk_open(d, path, DISK_READ, &f), 0);
    ssize_t n = disk_pread(f, bytes, sizeof bytes, 0);
    disk_close(f);
    uint64_t end = alone ? disk_whole_pages(size) : size;
    bool good = alone ? n == (ssize_t)end : n >= (ssize_t)end;
    for (uint64_t i = 0; good && i < end; i++)
        good = bytes[i] == (i < size ? byte_at(i) : 0);
    return good;
}

static void pieces_of_any_length_follow_each_other(void)
{
    static const size_t lengths[] = {48, 1, DISK_PAGE - 49, DISK_PAGE, DISK_PAGE + 1, 0, 100000, 7};
    char path[] = "/tmp/appender-XXXXXX";
    struct appender a = {0};
    struct disk_file *f;
    close(mkstemp(path));
    CU_ASSERT_EQUAL_FATAL(disk_open(disk_posix(), path, FLAGS, &f), 0);
    for (size_t i = 0; i < sizeof lengths / sizeof *lengths; i++) {
        uint64_t before = a.size;
        gather(&a, lengths[i] / 2);
        gather(&a, lengths[i] - lengths[i] / 2);
        CU_ASSERT_EQUAL(appender_flush(&a, f), 0);
        CU_ASSERT(a.size == before + lengths[i] && holds(disk_posix(), path, a.size, true));
    }
    disk_close(f);
    appender_free(&a);
    unlink(path);
}

static void a_restart_keeps_only_a_small_buffer_and_no_byte(void)
{
    char path[] = "/tmp/appender-XXXXXX";
    struct appender a = {0};
    struct disk_file *f;
    close(mkstemp(path));
    for (size_t length = 3 * DISK_PAGE + 5; length > 5; length -= DISK_PAGE + 1) {
        CU_ASSERT_EQUAL_FATAL(disk_open(disk_posix(), path, FLAGS | DISK_TRUNC, &f), 0);
        gather(&a, length);
        CU_ASSERT(appender_flush(&a, f) == 0 && holds(disk_posix(), path, length, true));
        disk_close(f);
        gather(&a, 9);
        appender_reset_for_new_file(&a, a.cap);
        CU_ASSERT(a.pages != NULL && a.size == 0 && a.gathered == 0);
    }
    appender_reset_for_new_file(&a, a.cap - 1);
    CU_ASSERT(a.pages == NULL && a.cap == 0);
    unlink(path);
}

static int64_t measure(void *, bool)
{
    return 1 << 20;
}

static void a_large_buffer_has_huge_pages_only_while_memory_is_ample(void)
{
    enum { IDLE, TIGHT, SMALL_LIMIT, CASES, LARGE = 200'001, MIB = 1 << 20 };
    for (int which = 0; which < CASES; which++) {
        char path[] = "/tmp/appender-XXXXXX";
        struct memory_budget budget = {.limit = which == SMALL_LIMIT ? 64 * MIB : 128 * MIB,
                                       .measure = measure};
        struct appender a = {.memory = &budget};
        struct disk_file *f;
        close(mkstemp(path));
        CU_ASSERT_EQUAL_FATAL(disk_open(disk_posix(), path, FLAGS, &f), 0);
        gather(&a, LARGE);
        CU_ASSERT(appender_flush(&a, f) == 0 && a.is_huge == (which != SMALL_LIMIT));
        CU_ASSERT(!a.is_huge || ((uintptr_t)a.pages % HUGE_PAGE == 0 && a.cap == HUGE_PAGE));
        CU_ASSERT(budget.parts[MEMORY_CACHES] > (int64_t)a.cap - (64 << 10));
        budget.pressure = which == TIGHT ? MEMORY_TIGHT : MEMORY_AMPLE;
        gather(&a, 7);
        CU_ASSERT_EQUAL(appender_flush(&a, f), 0);
        if (which != TIGHT)
            appender_shrink(&a);
        CU_ASSERT(!a.is_huge && a.cap == DISK_PAGE && budget.parts[MEMORY_CACHES] == 0);
        gather(&a, LARGE); /* The partial page has moved with each buffer. */
        CU_ASSERT(appender_flush(&a, f) == 0 && holds(disk_posix(), path, 2 * LARGE + 7, true));
        disk_close(f);
        appender_free(&a);
        CU_ASSERT_EQUAL(budget.parts[MEMORY_CACHES], 0);
        unlink(path);
    }
}

/* As with a disk whose sectors are larger than our pages. */
static void what_the_system_refuses_goes_through_its_cache(void)
{
    uint8_t bytes[] = {byte_at(0), byte_at(1), byte_at(2)};
    char path[] = "/tmp/appender-XXXXXX";
    struct disk_file *f;
    close(mkstemp(path));
    CU_ASSERT_EQUAL_FATAL(disk_open(disk_posix(), path, FLAGS, &f), 0);
    CU_ASSERT_EQUAL(disk_pwritev_synced(f, &(struct iovec){bytes, sizeof bytes}, 1, 0), 0);
    CU_ASSERT(holds(disk_posix(), path, sizeof bytes, false));
    disk_close(f);
    unlink(path);
}

static void a_power_cut_spares_what_shares_a_page_with_the_next_piece(void)
{
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct sched *s = sched_new(seed);
        struct sim_disk *sim = sim_disk_new(s);
        struct disk *d = sim_disk_base(sim);
        struct appender a = {0};
        struct disk_file *f;
        CU_ASSERT_EQUAL_FATAL(disk_open(d, "/f", FLAGS, &f), 0);
        CU_ASSERT_EQUAL(disk_sync_dir(d, "/"), 0);
        sim_disk_cut_at(sim, 3 + sched_below(s, 20));
        do
            gather(&a, 1 + (size_t)sched_below(s, 6000));
        while (appender_flush(&a, f) == 0);
        disk_close(f);
        sim_disk_start(sim);
        CU_ASSERT(a.size > 0 && a.gathered == 0 && holds(d, "/f", a.size, false));
        appender_free(&a);
        sim_disk_free(sim);
        sched_free(s);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(pieces_of_any_length_follow_each_other),
    UNIT_TEST(a_restart_keeps_only_a_small_buffer_and_no_byte),
    UNIT_TEST(a_large_buffer_has_huge_pages_only_while_memory_is_ample),
    UNIT_TEST(what_the_system_refuses_goes_through_its_cache),
    UNIT_TEST(a_power_cut_spares_what_shares_a_page_with_the_next_piece),
};
UNIT_MAIN("appender", tests)
