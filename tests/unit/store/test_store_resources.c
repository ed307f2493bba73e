/* What a file store keeps for its next writes and reads, and that it gives all of it back: the buffers of
 * large images, the descriptors of blocks, and its deadlines. */
#include "base/descriptors.h"
#include "base/huge_pages.h"
#include "base/memory_budget.h"
#include "store/maintenance.h"
#include "store_job_rig.h"

#define MIB (INT64_C(1) << 20)

static struct rig rig;
static unsigned mappings;

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names
void *__real_huge_pages_map(size_t);
void *__wrap_huge_pages_map(size_t);

void *__wrap_huge_pages_map(size_t size)
{
    mappings++;
    return __real_huge_pages_map(size);
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

/* Appends messages that begin with their sequence. */
static void put(unsigned count, size_t size)
{
    static uint8_t data[128 << 10];
    for (unsigned i = 0; i < count; i++) {
        uint64_t seq = fixture_state(rig.s).last + 1;
        memcpy(data, &seq, sizeof seq);
        const struct store_append a = {
            .ts = FIXTURE_NOW, .subject = SLICE_LIT("s"), .data = slice_make(data, size)};
        CU_ASSERT_EQUAL_FATAL(store_append(rig.s, &a, FIXTURE_NOW, &seq), STORE_OK);
    }
}

static void sync_all(void)
{
    CU_ASSERT_EQUAL_FATAL(store_sync_now(rig.s), STORE_OK);
}

/* ---- buffers ---- */

static struct memory_budget budget;
static struct store_cache_pool pool;

static int64_t measure(void *, bool)
{
    return MIB;
}

static void start_with_limit(int64_t limit, size_t cache)
{
    start_world(&rig, 1);
    budget = (struct memory_budget){.limit = limit, .measure = measure};
    pool = (struct store_cache_pool){.budget = cache, .memory = &budget};
    store_cache_free(rig.f.host.cache);
    rig.f.host.cache = store_cache_new(cache / 3);
    store_cache_join(rig.f.host.cache, &pool);
    defer_storage(&rig);
    rig.o = fixture_plain(&rig.f, rig.dir, sizeof rig.dir);
    rig.o.sync = STORE_SYNC_INTERVAL;
    open_with_loop(&rig);
}

/* Writes two blocks while the disk lags, and empties the stream. */
static void burst(void)
{
    uint64_t purged;
    put(120, 128 << 10);
    sync_all();
    CU_ASSERT_EQUAL(store_purge(rig.s, SLICE_EMPTY, 0, 0, &purged), STORE_OK);
    sync_all();
}

static size_t memory_after_rests(unsigned rests)
{
    for (unsigned i = 0; i < rests; i++)
        store_cache_rest(rig.f.host.cache);
    return store_cache_memory(rig.f.host.cache);
}

static void bursts_reuse_their_mappings(void)
{
    start_with_limit(4096 * MIB, 64 * MIB);
    burst();
    burst();
    mappings = 0;
    for (int i = 0; i < 3; i++)
        burst();
    CU_ASSERT_EQUAL(mappings, 0);
    const int64_t held = (int64_t)memory_after_rests(1);
    CU_ASSERT(held > 8 * MIB && held < 32 * MIB && budget.parts[MEMORY_CACHES] > held - MIB);
    CU_ASSERT(memory_after_rests(10) == 0 && budget.parts[MEMORY_CACHES] == 0);
    stop(&rig);
}

static void scarce_memory_frees_the_spare_buffers(void)
{
    start_with_limit(128 * MIB, 16 * MIB);
    burst();
    burst();
    CU_ASSERT(memory_after_rests(1) > MIB && memory_after_rests(0) < 9 * MIB);
    budget.pressure = MEMORY_TIGHT;
    CU_ASSERT(memory_after_rests(1) < MIB && budget.parts[MEMORY_CACHES] < MIB);
    stop(&rig);
}

/* ---- descriptors ---- */

static const struct disk_ops *sim_ops;
static struct disk_ops cached_ops;
static unsigned opens;

/* Opens a file whose bytes are all in the page cache. */
static int open_cached(struct disk *d, const char *path, int flags, struct disk_file **out)
{
    const int rc = sim_ops->open(d, path, flags, out);
    opens += strstr(path, ".blk") != NULL;
    if (rc == 0)
        (*out)->ops = &cached_ops;
    return rc;
}

enum { BLOCKS = 8, MESSAGES = BLOCKS * 1000, SIZE = 69 }; /* A record has 100 bytes. */

static void start_with_descriptors(size_t most)
{
    start_world(&rig, 1);
    sim_ops = rig.f.disk->ops;
    cached_ops = *sim_ops;
    cached_ops.open = open_cached;
    cached_ops.pread_cached = sim_ops->pread;
    rig.f.disk->ops = &cached_ops;
    rig.f.host.disk = descriptors_new(rig.f.disk, most);
    rig.o = fixture_plain(&rig.f, rig.dir, sizeof rig.dir);
    rig.o.block_size = 100'000;
    open_with_loop(&rig);
    put(MESSAGES, SIZE);
    sync_all();
}

static void stop_with_descriptors(void)
{
    fixture_close(rig.s);
    CU_ASSERT_EQUAL_FATAL(descriptors_held(rig.f.host.disk), 0);
    descriptors_free(rig.f.host.disk);
    rig.f.host.disk = rig.f.disk;
    rig.s = fixture_open(&rig.o);
    stop(&rig);
}

static void get_at_random(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        const uint64_t seq = 1 + sched_below(rig.sched, fixture_state(rig.s).last);
        struct store_msg m;
        enum store_rc rc;
        while ((rc = store_load(rig.s, seq, &m)) == STORE_AGAIN)
            run_jobs(&rig);
        CU_ASSERT_EQUAL_FATAL(rc, rig.gone[seq] ? STORE_NOT_FOUND : STORE_OK);
        CU_ASSERT(rc != STORE_OK || memcmp(m.data.ptr, &seq, sizeof seq) == 0);
    }
}

static size_t descriptors_after_a_pause(void)
{
    for (int i = 0; i < 10; i++)
        descriptors_close_idle(rig.f.host.disk);
    return descriptors_held(rig.f.host.disk);
}

static void random_reads_open_each_block_once(void)
{
    start_with_descriptors(100);
    opens = 0;
    get_at_random(2000);
    CU_ASSERT(opens <= BLOCKS && descriptors_held(rig.f.host.disk) >= BLOCKS - 1);
    CU_ASSERT_EQUAL(descriptors_after_a_pause(), 0);
    get_at_random(2000);
    CU_ASSERT(opens <= 2 * BLOCKS);
    stop_with_descriptors();
}

static void readers_leave_half_of_the_descriptors(void)
{
    start_with_descriptors(6);
    CU_ASSERT_EQUAL(descriptors_after_a_pause(), 0);
    get_at_random(2000);
    CU_ASSERT_EQUAL(descriptors_held(rig.f.host.disk), 3);
    stop_with_descriptors();
}

static void readers_follow_rewritten_blocks(void)
{
    start_with_descriptors(100);
    const uint64_t before = file_bytes(rig.s);
    for (int round = 0; round < 20; round++) {
        get_at_random(300);
        for (int i = 0; i < 800; i++) {
            bool removed;
            const uint64_t seq = 1 + sched_below(rig.sched, MESSAGES);
            CU_ASSERT_EQUAL(store_remove(rig.s, seq, i == 0 ? STORE_REMOVE_ERASE : STORE_REMOVE, &removed),
                            STORE_OK);
            rig.gone[seq] = true;
        }
        sync_all();
        for (int i = 0; i < 4; i++, run_jobs(&rig))
            CU_ASSERT_EQUAL(store_maintain(rig.s, FIXTURE_NOW + (4 * round + i) * SECOND), STORE_OK);
    }
    CU_ASSERT(file_bytes(rig.s) < before && rig.f.lost_calls == 0 && rig.f.log[0] == '\0');
    stop_with_descriptors();
}

/* ---- deadlines ---- */

/* Maintains the store only when it asks for that. Returns how often it has. */
static unsigned maintain_until_idle(int64_t *now)
{
    unsigned calls = 0;
    for (int64_t due = *now; due != STORE_TIME_NONE && calls < 100; calls++) {
        *now = due > *now ? due : *now + SECOND;
        CU_ASSERT_EQUAL(store_maintain(rig.s, *now), STORE_OK);
        run_storage(&rig);
        storage_poll(rig.f.host.port);
        due = store_maintenance_due(rig.s, *now);
    }
    return calls;
}

static uint64_t changes_on_disk(void)
{
    const struct sim_disk_counts *c = sim_disk_counts(rig.disk);
    return c->calls[SIM_WRITE] + c->calls[SIM_SYNC] + c->calls[SIM_CLOSE];
}

static void the_deadlines_cover_all_work(void)
{
    for (int has_interval = 0; has_interval < 2; has_interval++) {
        int64_t now = FIXTURE_NOW;
        start_world(&rig, 1);
        defer_storage(&rig);
        rig.o = fixture_plain(&rig.f, rig.dir, sizeof rig.dir);
        rig.o.sync = has_interval ? STORE_SYNC_INTERVAL : STORE_SYNC_ALWAYS;
        open_with_loop(&rig);
        for (int round = 0; round < 2; round++) {
            put(3, SIZE);
            CU_ASSERT_EQUAL(store_commit(rig.s), STORE_OK);
            const unsigned calls = maintain_until_idle(&now);
            CU_ASSERT(calls > 1 && calls < 12);
            while (storage_run(rig.f.storage)) {
            }
            const uint64_t changes = changes_on_disk();
            for (int i = 0; i < 600; i++, run_storage(&rig))
                CU_ASSERT_EQUAL(store_maintain(rig.s, now += SECOND), STORE_OK);
            CU_ASSERT_EQUAL(changes_on_disk(), changes);
        }
        sim_disk_crash(rig.disk);
        recover(&rig);
        CU_ASSERT_EQUAL(fixture_state(rig.s).msgs, 6);
        stop(&rig);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(bursts_reuse_their_mappings),       UNIT_TEST(scarce_memory_frees_the_spare_buffers),
    UNIT_TEST(random_reads_open_each_block_once), UNIT_TEST(readers_leave_half_of_the_descriptors),
    UNIT_TEST(readers_follow_rewritten_blocks),   UNIT_TEST(the_deadlines_cover_all_work),
};
UNIT_MAIN("resources of a store", tests)
