/* Group commit: what was reported durable is there after a crash, whether a file's own sync or the shared
 * journal holds it. A crash is played by taking the bytes away from the block files that only the page cache
 * had. */
#include "store_fixture.h"
#include "store/files.h"
#include "store/format/record.h"
#include "store/journal.h"
#include "store/storage_job.h"

#include <dirent.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <sys/stat.h>

#define STREAMS 20

/* A storage with a thread of its own, played by this one: jobs wait until the test lets them run. */
struct manual {
    struct fixture f;
    bool woken;
    struct store *stores[STREAMS];
    uint64_t durable[STREAMS];
    unsigned failures;
};

struct hook {
    struct manual *m;
    size_t i;
};
static struct hook hooks[STREAMS];

static void on_wake(void *ctx)
{
    ((struct manual *)ctx)->woken = true;
}

static void on_help(void *ctx)
{
    struct manual *m = ctx;
    storage_run(m->f.storage);
    storage_run_bulk(m->f.storage);
}

static void on_progress(void *ctx, struct store_progress p, enum store_rc rc)
{
    struct hook *h = ctx;
    if (rc == STORE_OK)
        h->m->durable[h->i] = p.durable_seq;
    else
        h->m->failures++;
}

static void open_storage(struct manual *m, struct storage_options so)
{
    so.disk = m->f.disk;
    so.dir = m->f.dir;
    so.wake = on_wake;
    so.wake_ctx = m;
    so.help = on_help;
    CU_ASSERT_EQUAL_FATAL(storage_open(&so, &m->f.storage), 0);
    m->f.host.port = storage_port_new(m->f.storage, NULL, NULL);
}

static void start_with(struct manual *m, struct storage_options so)
{
    *m = (struct manual){0};
    fixture_start(&m->f, NULL);
    storage_port_free(m->f.host.port);
    CU_ASSERT_EQUAL(storage_close(m->f.storage), 0);
    open_storage(m, so);
}

static void start(struct manual *m, unsigned journal_above)
{
    start_with(m, (struct storage_options){.journal_above = journal_above});
}

static void open_one(struct manual *m, size_t i, const char *key)
{
    static char dir[512];
    hooks[i] = (struct hook){m, i};
    snprintf(dir, sizeof dir, "%s/jetstream/$G/streams/S%zu", m->f.dir, i);
    struct file_store_options o = {.host = &m->f.host,
                                   .dir = dir,
                                   .name = SLICE_LIT("S"),
                                   .meta = SLICE_LIT("{}"),
                                   .block_size = 32000,
                                   .track_subjects = true,
                                   .hooks = {.ctx = &hooks[i], .progress = on_progress}};
    o.keys = (struct store_keys){.key = slice_str(key), .info = SLICE_LIT("$G")};
    CU_ASSERT_EQUAL_FATAL(file_store_open(&o, &m->stores[i]), STORE_OK);
}

static void open_all(struct manual *m, const char *key)
{
    for (size_t i = 0; i < STREAMS; i++)
        open_one(m, i, key);
}

static void close_all(struct manual *m)
{
    for (size_t i = 0; i < STREAMS; i++)
        CU_ASSERT_EQUAL(store_close(m->stores[i], 1), STORE_OK);
    storage_port_free(m->f.host.port);
    CU_ASSERT_EQUAL(storage_close(m->f.storage), 0);
}

/* The folder and what is left of the fixture; the stores are closed. */
static void sweep(struct manual *m)
{
    store_cache_free(m->f.host.cache);
    fixture_shell("rm -rf '%s'%s", m->f.dir, "");
}

static void append(struct manual *m, size_t i, const char *text)
{
    struct store_append a = {.ts = 7, .subject = SLICE_LIT("a.b"), .data = slice_str(text)};
    uint64_t seq;
    CU_ASSERT_EQUAL(store_append(m->stores[i], &a, 7, &seq), STORE_OK);
    CU_ASSERT_EQUAL(store_commit(m->stores[i]), STORE_OK);
}

static void let_run(struct manual *m)
{
    while (storage_run(m->f.storage)) {
    }
    storage_poll(m->f.host.port);
}

static size_t journal_files(const struct manual *m)
{
    size_t n = 0;
    DIR *d = opendir(m->f.dir);
    for (struct dirent *e; (e = readdir(d)) != NULL;)
        n += strncmp(e->d_name, JOURNAL_PREFIX, strlen(JOURNAL_PREFIX)) == 0;
    closedir(d);
    return n;
}

/* Of the segment that takes entries now. */
static off_t present_size(const struct manual *m)
{
    struct stat st = {0};
    char path[512];
    unsigned long long newest = 0;
    DIR *d = opendir(m->f.dir);
    for (struct dirent *e; (e = readdir(d)) != NULL;) {
        unsigned long long n = 0;
        if (strncmp(e->d_name, JOURNAL_PREFIX, strlen(JOURNAL_PREFIX)) == 0)
            n = strtoull(e->d_name + strlen(JOURNAL_PREFIX), NULL, 10);
        newest = n > newest ? n : newest;
    }
    closedir(d);
    snprintf(path, sizeof path, "%s/%s0%llu", m->f.dir, JOURNAL_PREFIX, newest);
    CU_ASSERT_EQUAL(stat(path, &st), 0);
    return st.st_size;
}

/* The process dies here: another folder with what was on disk then goes on. Block files lose what came after
 * `keep` bytes (-1: nothing), as if it had only been in the page cache. */
static void crash_to(struct manual *m, struct manual *after, long keep)
{
    char cmd[1024];
    *after = (struct manual){0};
    fixture_start(&after->f, NULL);
    storage_port_free(after->f.host.port);
    CU_ASSERT_EQUAL(storage_close(after->f.storage), 0);
    fixture_shell("cp -r '%s/.' '%s'", m->f.dir, after->f.dir);
    if (keep >= 0) {
        snprintf(cmd, sizeof cmd, "find '%s' -name '*.blk' -size +%ldc -exec truncate -s %ld {} +",
                 after->f.dir, keep, keep);
        fixture_shell("%s%s", cmd, "");
    }
    open_storage(after, (struct storage_options){.journal_above = 2});
}

static void check_texts(struct manual *m, size_t i, size_t count)
{
    struct store_state st;
    store_state(m->stores[i], &st);
    CU_ASSERT_EQUAL(st.msgs, count);
    CU_ASSERT_EQUAL(st.last, count);
    for (size_t k = 1; k <= count; k++) {
        struct store_msg msg;
        char want[32];
        snprintf(want, sizeof want, "text %zu of %zu", k, i);
        CU_ASSERT_EQUAL_FATAL(store_load(m->stores[i], k, &msg), STORE_OK);
        CU_ASSERT(slice_eq_str(msg.data, want));
    }
}

static void append_round(struct manual *m, size_t k)
{
    for (size_t i = 0; i < STREAMS; i++) {
        char text[32];
        snprintf(text, sizeof text, "text %zu of %zu", k, i);
        append(m, i, text);
    }
}

/* One group, one sync for all: nothing is durable before it ran, everything is after. covers: ST-147 */
static void test_marks(void)
{
    struct manual m;
    start(&m, 2);
    open_all(&m, NULL);
    append_round(&m, 1);
    for (size_t i = 0; i < STREAMS; i++) {
        CU_ASSERT_EQUAL(m.durable[i], 0);
        struct store_msg msg;
        CU_ASSERT_EQUAL(store_load(m.stores[i], 1, &msg), STORE_OK); /* the owner sees its own */
    }
    CU_ASSERT(m.woken);
    let_run(&m);
    for (size_t i = 0; i < STREAMS; i++)
        CU_ASSERT_EQUAL(m.durable[i], 1);
    CU_ASSERT(journal_files(&m) > 0);
    close_all(&m);
    CU_ASSERT_EQUAL(journal_files(&m), 0); /* a clean stop empties it */
    sweep(&m);
}

/* Nobody asks for it: but its messages may soon go, and its file with them. */
static void test_full_blocks_are_written(void)
{
    struct manual m;
    static uint8_t data[20000];
    const struct store_append a = {.ts = 7, .subject = SLICE_LIT("a.b"), .data = {data, sizeof data}};
    uint64_t seq;
    start(&m, 2);
    open_one(&m, 0, NULL);
    let_run(&m);
    CU_ASSERT_EQUAL(store_append(m.stores[0], &a, 7, &seq), STORE_OK);
    let_run(&m);
    CU_ASSERT_EQUAL(m.durable[0], 0);
    CU_ASSERT_EQUAL(store_append(m.stores[0], &a, 7, &seq), STORE_OK);
    let_run(&m); /* a block a job */
    let_run(&m);
    CU_ASSERT_EQUAL(m.durable[0], 2);
    CU_ASSERT_EQUAL(store_close(m.stores[0], 1), STORE_OK);
    storage_port_free(m.f.host.port);
    CU_ASSERT_EQUAL(storage_close(m.f.storage), 0);
    sweep(&m);
}

static void journal_saves(const char *key)
{
    struct manual m, after;
    start(&m, 2);
    open_all(&m, key);
    for (size_t k = 1; k <= 5; k++) {
        append_round(&m, k);
        let_run(&m);
    }
    for (long keep = -1; keep < 120; keep += 17) { /* blocks that lost everything, a part, or nothing */
        crash_to(&m, &after, keep);
        open_all(&after, key);
        for (size_t i = 0; i < STREAMS; i++)
            check_texts(&after, i, 5);
        close_all(&after);
        CU_ASSERT_EQUAL(journal_files(&after), 0);
        /* And once more, now from the blocks alone. */
        open_storage(&after, (struct storage_options){.journal_above = 2});
        open_all(&after, key);
        check_texts(&after, 3, 5);
        close_all(&after);
        sweep(&after);
    }
    close_all(&m);
    sweep(&m);
}

static void test_journal_saves(void)
{
    journal_saves(NULL);
    journal_saves("secret");
}

/* Streams that are not opened after the crash keep their claims, through clean stops, and others get nothing
 * twice. */
static void test_claims_wait(void)
{
    struct manual m, after;
    start(&m, 2);
    open_all(&m, NULL);
    append_round(&m, 1);
    let_run(&m);
    crash_to(&m, &after, 0);
    for (int round = 0; round < 3; round++) {
        open_one(&after, 4, NULL);
        bool removed;
        if (round == 0) {
            check_texts(&after, 4, 1);
            CU_ASSERT_EQUAL(store_remove(after.stores[4], 1, STORE_REMOVE, &removed), STORE_OK);
        }
        struct store_state st;
        store_state(after.stores[4], &st);
        CU_ASSERT(st.msgs == 0 && st.last == 1);
        CU_ASSERT_EQUAL(store_close(after.stores[4], 1), STORE_OK);
        storage_port_free(after.f.host.port);
        CU_ASSERT_EQUAL(storage_close(after.f.storage), 0);
        CU_ASSERT_EQUAL(journal_files(&after), 1);
        open_storage(&after, (struct storage_options){.journal_above = 2});
    }
    for (size_t i = 0; i < STREAMS; i++) {
        open_one(&after, i, NULL);
        if (i != 4)
            check_texts(&after, i, 1);
    }
    close_all(&after);
    CU_ASSERT_EQUAL(journal_files(&after), 0);
    close_all(&m);
    sweep(&m);
    sweep(&after);
}

/* The Go server went on with a stream after midge had crashed: its messages win. */
static void test_other_writer(void)
{
    struct manual m, after;
    start(&m, 2);
    open_all(&m, NULL);
    append_round(&m, 1);
    let_run(&m);
    crash_to(&m, &after, 0);
    char path[512];
    uint8_t rec[128];
    struct hash_key key = hash_key_block(SLICE_LIT("S"), 1);
    size_t len = record_encode_message(rec, &key, 1, 9, SLICE_LIT("a.b"), SLICE_EMPTY, SLICE_LIT("another"));
    snprintf(path, sizeof path, "%s/jetstream/$G/streams/S7/msgs/1.blk", after.f.dir);
    FILE *f = fopen(path, "wb");
    CU_ASSERT_EQUAL(fwrite(rec, 1, len, f), len);
    fclose(f);
    open_all(&after, NULL);
    struct store_msg msg;
    CU_ASSERT_EQUAL(store_load(after.stores[7], 1, &msg), STORE_OK);
    CU_ASSERT(slice_eq_str(msg.data, "another"));
    check_texts(&after, 8, 1);
    close_all(&after);
    close_all(&m);
    sweep(&m);
    sweep(&after);
}

/* Rewriting a block voids what the journal holds for it: a crash after it brings nothing back. covers: ST-57
 */
static void test_void(void)
{
    struct manual m, after;
    bool removed;
    uint64_t purged;
    start(&m, 2);
    open_all(&m, NULL);
    append_round(&m, 1);
    append_round(&m, 2);
    let_run(&m);
    CU_ASSERT_EQUAL(store_remove(m.stores[0], 1, STORE_REMOVE_ERASE, &removed), STORE_OK);
    CU_ASSERT_EQUAL(store_truncate(m.stores[1], 1, 7), STORE_OK);
    CU_ASSERT_EQUAL(store_purge(m.stores[2], SLICE_EMPTY, 0, 0, &purged), STORE_OK);
    CU_ASSERT_EQUAL(store_destroy(m.stores[3]), STORE_OK);
    crash_to(&m, &after, -1);
    open_all(&after, NULL);
    struct store_state st;
    struct store_msg msg;
    CU_ASSERT_EQUAL(store_load(after.stores[0], 1, &msg), STORE_NOT_FOUND);
    CU_ASSERT_EQUAL(store_load(after.stores[0], 2, &msg), STORE_OK);
    store_state(after.stores[1], &st);
    CU_ASSERT(st.last == 1 && st.msgs == 1);
    store_state(after.stores[2], &st);
    CU_ASSERT(st.last == 2 && st.msgs == 0);
    store_state(after.stores[3], &st);
    CU_ASSERT(st.last == 0 && st.msgs == 0);
    check_texts(&after, 4, 2);
    close_all(&after);
    open_one(&m, 3, NULL);
    close_all(&m);
    sweep(&m);
    sweep(&after);
}

/* Segments are retired behind the syncs of their files: the journal does not grow for ever. Returns the
 * first round after which a segment has its full size. */
static size_t check_segments(bool ahead)
{
    struct manual m;
    start_with(&m, (struct storage_options){.journal_above = 2, .journal_bytes = 20000, .ahead = ahead});
    size_t whole = 0;
    open_all(&m, NULL);
    for (size_t k = 1; k <= 200; k++) {
        append_round(&m, k);
        let_run(&m);
        CU_ASSERT(journal_files(&m) <= 4);
        if (whole == 0 && present_size(&m) >= 20000)
            whole = k;
    }
    for (size_t i = 0; i < STREAMS; i++)
        check_texts(&m, i, 200);
    struct manual after;
    crash_to(&m, &after, -1);
    open_all(&after, NULL);
    for (size_t i = 0; i < STREAMS; i++)
        check_texts(&after, i, 200);
    close_all(&after);
    close_all(&m);
    sweep(&m);
    sweep(&after);
    return whole;
}

static void test_segments(void)
{
    size_t ahead = check_segments(true);
    CU_ASSERT(ahead > 0 && ahead < check_segments(false));
}

/* A server that stops does not first fill its journal segment with zeros. */
static void test_stop_growing(void)
{
    struct manual m;
    start_with(&m, (struct storage_options){.journal_above = 2, .journal_bytes = 1 << 20, .ahead = true});
    open_all(&m, NULL);
    storage_stop_growing(m.f.storage);
    append_round(&m, 1);
    let_run(&m);
    CU_ASSERT(present_size(&m) > 0 && present_size(&m) < 1 << 18);
    for (size_t i = 0; i < STREAMS; i++)
        check_texts(&m, i, 1);
    close_all(&m);
    sweep(&m);
}

/* What is large is synced by itself: the others' groups do not wait for it. */
static void test_bulk(void)
{
    static char large[600000];
    struct manual m;
    start_with(&m, (struct storage_options){.wake_bulk = on_wake});
    open_one(&m, 0, NULL);
    open_one(&m, 1, NULL);
    memset(large, 'x', sizeof large - 1);
    append(&m, 0, large);
    append(&m, 1, "small");
    let_run(&m);
    CU_ASSERT(m.durable[0] == 0 && m.durable[1] == 1);
    CU_ASSERT(storage_run_bulk(m.f.storage));
    CU_ASSERT(!storage_run_bulk(m.f.storage));
    storage_poll(m.f.host.port);
    CU_ASSERT_EQUAL(m.durable[0], 1);
    for (size_t i = 0; i < 2; i++)
        CU_ASSERT_EQUAL(store_close(m.stores[i], 1), STORE_OK);
    storage_port_free(m.f.host.port);
    CU_ASSERT_EQUAL(storage_close(m.f.storage), 0);
    sweep(&m);
}

static void edit_later(struct manual *m, enum journal_kind kind, const char *dir)
{
    struct storage_edits edits = {0};
    storage_edits_add(&edits, kind, dir, NULL, 1, SLICE_EMPTY);
    CU_ASSERT_EQUAL(storage_edit_later(m->f.host.port, dir, &edits), 0);
}

/* The bulk thread syncs the removal of the old directory. The edits of the new one keep their order, also if
 * the storage closes first. */
static void test_a_name_that_is_used_again_holds_up_no_group(void)
{
    for (int closes = 0; closes < 2; closes++) {
        struct manual m;
        struct stat st;
        char dir[DISK_PATH_MAX], file[DISK_PATH_MAX];
        start_with(&m, (struct storage_options){.wake_bulk = on_wake});
        CU_ASSERT_FATAL(files_path(dir, m.f.dir, "again") && files_path(file, dir, "file"));
        open_one(&m, 0, NULL);
        edit_later(&m, JOURNAL_MKDIR, dir);
        edit_later(&m, JOURNAL_REMOVE, dir);
        let_run(&m);
        edit_later(&m, JOURNAL_MKDIR, dir);
        CU_ASSERT_EQUAL(storage_put_later(m.f.host.port, file, SLICE_LIT("new")), 0);
        append(&m, 0, "small");
        let_run(&m);
        CU_ASSERT(m.durable[0] == 1 && stat(dir, &st) != 0);
        storage_await_edits(m.f.storage, dir);
        CU_ASSERT_EQUAL(store_close(m.stores[0], 1), STORE_OK);
        if (closes) {
            edit_later(&m, JOURNAL_REMOVE, dir);
            storage_await_edits(m.f.storage, dir);
            edit_later(&m, JOURNAL_MKDIR, dir);
            CU_ASSERT_EQUAL(storage_put_later(m.f.host.port, file, SLICE_LIT("new")), 0);
        }
        storage_port_free(m.f.host.port);
        CU_ASSERT_EQUAL(storage_close(m.f.storage), 0);
        CU_ASSERT(stat(file, &st) == 0 && st.st_size == 3);
        sweep(&m);
    }
}

/* ---- a thread of its own ---- */

struct worker {
    struct manual m;
    sem_t work;
    _Atomic bool ends, notifies;
};

static void wake_worker(void *ctx)
{
    sem_post(&((struct worker *)ctx)->work);
}

static void notify_slowly(void *ctx)
{
    struct worker *w = ctx;
    atomic_store(&w->notifies, true);
    usleep(2000);
    atomic_store(&w->notifies, false);
}

static void *work(void *ctx)
{
    struct worker *w = ctx;
    while (!atomic_load(&w->ends)) {
        sem_wait(&w->work);
        while (storage_run(w->m.f.storage)) {
        }
    }
    return NULL;
}

/* Who has its last completion may free the port: nobody uses it any more. */
static void test_notified_before_done(void)
{
    static struct worker w;
    pthread_t thread;
    start(&w.m, 0);
    storage_port_free(w.m.f.host.port);
    CU_ASSERT_EQUAL(storage_close(w.m.f.storage), 0);
    struct storage_options so = {.disk = w.m.f.disk, .dir = w.m.f.dir, .wake = wake_worker, .wake_ctx = &w};
    CU_ASSERT_EQUAL_FATAL(storage_open(&so, &w.m.f.storage), 0);
    w.m.f.host.port = storage_port_new(w.m.f.storage, notify_slowly, &w);
    sem_init(&w.work, 0, 0);
    CU_ASSERT_EQUAL_FATAL(pthread_create(&thread, NULL, work, &w), 0);
    open_one(&w.m, 0, "");
    for (uint64_t seq = 1; seq <= 20; seq++) {
        append(&w.m, 0, "x");
        while (w.m.durable[0] < seq) {
            storage_wait(w.m.f.host.port);
            CU_ASSERT(!atomic_load(&w.notifies));
        }
    }
    CU_ASSERT_EQUAL(store_close(w.m.stores[0], 1), STORE_OK);
    atomic_store(&w.ends, true);
    sem_post(&w.work);
    pthread_join(thread, NULL);
    storage_port_free(w.m.f.host.port);
    CU_ASSERT_EQUAL(storage_close(w.m.f.storage), 0);
    sem_destroy(&w.work);
    sweep(&w.m);
}

static int rmdir_as_on_nfs(struct disk *d, const char *path)
{
    return strstr(path, "/S/msgs") != NULL ? -ENOTEMPTY : disk_posix()->ops->rmdir(d, path);
}

static void test_a_stream_is_removed_where_open_files_stay(void)
{
    struct disk_ops ops = *disk_posix()->ops;
    struct disk disk = {&ops};
    struct storage *storage;
    char top[] = "/tmp/midge-nfs-XXXXXX", dir[64];
    ops.rmdir = rmdir_as_on_nfs;
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(top));
    snprintf(dir, sizeof dir, "%s/streams/S", top);
    CU_ASSERT_EQUAL_FATAL(storage_open(&(struct storage_options){.disk = &disk, .dir = top}, &storage), 0);
    struct storage_port *port = storage_port_new(storage, NULL, NULL);
    for (int i = 0; i < 2; i++) {
        struct storage_job create = {.dir = dir, .sync = true}, removal = create;
        storage_edits_add(&create.edits, JOURNAL_MKDIR, dir, "msgs", 2, SLICE_EMPTY);
        storage_edits_add(&removal.edits, JOURNAL_REMOVE, dir, NULL, 1, SLICE_EMPTY);
        CU_ASSERT(storage_run_job(port, &create) == 0 && access(dir, F_OK) == 0);
        CU_ASSERT(storage_run_job(port, &removal) == 0 && access(dir, F_OK) != 0);
        storage_edits_free(&create.edits);
        storage_edits_free(&removal.edits);
    }
    storage_port_free(port);
    CU_ASSERT_EQUAL(storage_close(storage), 0);
    CU_ASSERT_EQUAL(files_remove_tree(disk_posix(), top), STORE_OK);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_stream_is_removed_where_open_files_stay),
    UNIT_TEST(test_marks),
    UNIT_TEST(test_full_blocks_are_written),
    UNIT_TEST(test_journal_saves),
    UNIT_TEST(test_claims_wait),
    UNIT_TEST(test_other_writer),
    UNIT_TEST(test_void),
    UNIT_TEST(test_segments),
    UNIT_TEST(test_stop_growing),
    UNIT_TEST(test_bulk),
    UNIT_TEST(test_a_name_that_is_used_again_holds_up_no_group),
    UNIT_TEST(test_notified_before_done),
};

UNIT_MAIN("store storage", tests)
