/* What a commit costs: fsyncs, looks at the store directory, and the journal's space. The clock is virtual.
 */
#include "base/descriptors.h"
#include "base/env.h"
#include "base/fence.h"
#include "store/files.h"
#include "store/storage_job.h"
#include "unit.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define MS          INT64_C(1000000)
#define JOURNALED   (16 << 10)
#define SMALL_BLOCK (256 << 10)
#define LARGE       (48 << 10)
#define SEGMENT     (UINT64_C(3) << 20)

static struct {
    char top[32], sentinel[64];
    struct disk_ops ops;
    struct disk counting, *disk;
    struct env env;
    struct storage *storage;
    struct storage_port *port;
    struct storage_file *block, *second;
    uint64_t size; /* the bytes of all commits */
    unsigned block_syncs, looks;
    int64_t now;
} w;

static int sync_counted(struct disk_file *f)
{
    w.block_syncs++;
    return disk_posix()->ops->sync(f);
}

static int open_counted(struct disk *d, const char *path, int flags, struct disk_file **out)
{
    int rc = disk_posix()->ops->open(d, path, flags, out);
    if (rc == 0 && strstr(path, ".blk") != NULL)
        (*out)->ops = &w.ops;
    return rc;
}

static int stat_counted(struct disk *d, const char *path, struct disk_stat *out)
{
    w.looks += strcmp(path, w.sentinel) == 0;
    return disk_posix()->ops->stat(d, path, out);
}

static int64_t virtual_now(struct env *e)
{
    (void)e;
    return w.now;
}

static void open_stream(void)
{
    char dir[64];
    snprintf(dir, sizeof dir, "%s/S", w.top);
    struct storage_job create = {.dir = dir, .sync = true};
    storage_edits_add(&create.edits, JOURNAL_MKDIR, dir, "msgs", 1, SLICE_EMPTY);
    CU_ASSERT_EQUAL(storage_run_job(w.port, &create), 0);
    storage_edits_free(&create.edits);
    CU_ASSERT_EQUAL_FATAL(storage_file_open(w.port, dir, 1, true, &w.block), 0);
    CU_ASSERT_EQUAL_FATAL(storage_file_open(w.port, dir, 2, true, &w.second), 0);
}

static void start(void)
{
    static const struct env_ops clocks = {.mono_ns = virtual_now, .wall_ns = virtual_now};
    struct disk_stat sentinel;
    memset(&w, 0, sizeof w);
    snprintf(w.top, sizeof w.top, "/tmp/midge-costs-XXXXXX");
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(w.top));
    w.ops = *disk_posix()->ops;
    w.ops.open = open_counted;
    w.ops.sync = sync_counted;
    w.ops.stat = stat_counted;
    w.counting.ops = &w.ops;
    w.disk = descriptors_new(&w.counting, 100);
    w.env.ops = &clocks;
    w.now = 1000000 * MS;
    snprintf(w.sentinel, sizeof w.sentinel, "%s/sentinel", w.top);
    CU_ASSERT_FATAL(mkdir(w.sentinel, 0700) == 0 && disk_stat(w.disk, w.sentinel, &sentinel) == 0);
    fence_set(disk_fence(w.disk), w.top, w.sentinel, sentinel.inode);
    const struct storage_options o = {
        .disk = w.disk, .dir = w.top, .env = &w.env, .ahead = true, .journal_bytes = SEGMENT};
    CU_ASSERT_EQUAL_FATAL(storage_open(&o, &w.storage), 0);
    w.port = storage_port_new(w.storage, NULL, NULL);
    open_stream();
}

static void stop(void)
{
    fence_set(disk_fence(w.disk), NULL, NULL, 0);
    storage_file_release(w.block);
    storage_file_release(w.second);
    storage_port_free(w.port);
    CU_ASSERT_EQUAL(storage_close(w.storage), 0);
    descriptors_free(w.disk);
    CU_ASSERT_EQUAL(files_remove_tree(disk_posix(), w.top), STORE_OK);
}

static void let_run(void)
{
    while (storage_run(w.storage)) {
    }
}

/* Writes `len` bytes to each of one or two blocks. */
static int commit_to(size_t blocks, size_t len)
{
    static const uint8_t bytes[LARGE];
    const struct storage_write writes[] = {{.file = w.block, .at = w.size, .ptr = bytes, .len = len},
                                           {.file = w.second, .at = w.size, .ptr = bytes, .len = len}};
    struct storage_job job = {.writes = writes, .write_count = blocks, .sync = true};
    int rc = storage_run_job(w.port, &job);
    CU_ASSERT(rc < 0 || job.journaled == (blocks > 1 || len <= JOURNALED || w.size + len <= SMALL_BLOCK));
    w.size += blocks * len;
    let_run();
    return rc;
}

static int commit(size_t len)
{
    return commit_to(1, len);
}

static uint64_t journal_bytes(void)
{
    uint64_t sum = 0;
    struct stat st;
    DIR *d = opendir(w.top);
    for (struct dirent *e; (e = readdir(d)) != NULL;) {
        if (strncmp(e->d_name, JOURNAL_PREFIX, strlen(JOURNAL_PREFIX)) == 0 &&
            fstatat(dirfd(d), e->d_name, &st, 0) == 0)
            sum += (uint64_t)st.st_size;
    }
    closedir(d);
    return sum;
}

static void a_lone_stream_commits_through_the_journal(void)
{
    start();
    CU_ASSERT_EQUAL(commit(LARGE), 0);
    for (int i = 0; i < 60; i++)
        CU_ASSERT_EQUAL(commit(4000), 0);
    CU_ASSERT_EQUAL(w.block_syncs, 0);
    CU_ASSERT_EQUAL(commit(JOURNALED + 1), 0);
    CU_ASSERT_EQUAL(w.block_syncs, 1);
    stop();
}

static void a_quiet_server_checks_its_directory_at_each_commit(void)
{
    start();
    for (int i = 0; i < 10; i++)
        CU_ASSERT_EQUAL(commit(1), 0);
    CU_ASSERT_EQUAL(rmdir(w.sentinel), 0);
    CU_ASSERT_EQUAL(commit(1), -ESTALE);
    stop();
}

static void a_busy_server_checks_its_directory_every_ten_milliseconds(void)
{
    char away[80];
    start();
    for (int i = 0; i < 120; i++)
        CU_ASSERT_EQUAL(commit(1), 0);
    w.looks = 0;
    for (int i = 0; i < 100; i++, w.now += MS / 2)
        CU_ASSERT_EQUAL(commit(1), 0);
    CU_ASSERT(w.looks >= 4 && w.looks <= 6);
    snprintf(away, sizeof away, "%s.away", w.sentinel);
    CU_ASSERT_EQUAL(rename(w.sentinel, away), 0);
    w.now += 10 * MS;
    for (int i = 0; i < 10; i++)
        CU_ASSERT_EQUAL(commit(1), -ESTALE);
    CU_ASSERT_EQUAL(rename(away, w.sentinel), 0);
    CU_ASSERT_EQUAL(commit(1), 0);
    stop();
}

static void large_groups_write_no_zeros_ahead(void)
{
    start();
    for (int i = 0; i < 25; i++)
        CU_ASSERT_EQUAL(commit_to(2, LARGE), 0);
    CU_ASSERT(journal_bytes() < w.size + (16 << 10));
    for (int i = 0; i < 40; i++)
        CU_ASSERT_EQUAL(commit(100), 0);
    CU_ASSERT(journal_bytes() > w.size + (512 << 10) && journal_bytes() < w.size + (1300 << 10));
    stop();
}

static void play_seconds(int seconds, size_t bytes_in_each)
{
    for (int i = 0; i < seconds; i++) {
        CU_ASSERT_EQUAL(commit_to(2, bytes_in_each), 0);
        w.now += 1000 * MS;
        storage_tick(w.storage, w.now);
        let_run();
    }
}

static void the_journal_shrinks_when_the_load_does(void)
{
    start();
    play_seconds(100, LARGE);
    CU_ASSERT(journal_bytes() > SEGMENT);
    play_seconds(11, 100);
    CU_ASSERT(journal_bytes() < SEGMENT / 8);
    const uint64_t generation = storage_generation(w.storage);
    play_seconds(100, 100);
    CU_ASSERT_EQUAL(storage_generation(w.storage), generation);
    stop();
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_lone_stream_commits_through_the_journal),
    UNIT_TEST(a_quiet_server_checks_its_directory_at_each_commit),
    UNIT_TEST(a_busy_server_checks_its_directory_every_ten_milliseconds),
    UNIT_TEST(large_groups_write_no_zeros_ahead),
    UNIT_TEST(the_journal_shrinks_when_the_load_does),
};

UNIT_MAIN("commit costs", tests)
