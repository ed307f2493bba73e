/* bench_storage [SECTION...]: what makes bytes durable, each way beside the other that was open.
 *
 * Sections: lazy, consumers, groups (all of them without an argument). Works in the folder of the environment
 * variable BENCH_DIR (default: the current one), which should be on the disk in question. Other programs
 * change the absolute numbers, and little about the ratios. */
#include "raft/files.h"
#include "raft/log.h"
#include "store/consumer_store.h"
#include "store/files.h"
#include "store/storage_job.h"

#include <pthread.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static char top[512];

static void check(bool ok, const char *what)
{
    if (ok)
        return;
    fprintf(stderr, "bench_storage: %s\n", what);
    exit(1);
}

static double clock_us(clockid_t clock)
{
    struct timespec ts;
    clock_gettime(clock, &ts);
    return (double)ts.tv_sec * 1e6 + (double)ts.tv_nsec * 1e-3;
}

static int by_value(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

static double median(double *v, size_t n)
{
    qsort(v, n, sizeof *v, by_value);
    return v[n / 2];
}

/* ---- a storage with its thread ---- */

struct bench {
    struct storage *storage;
    struct store_host host;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t work;
    bool woken, ends;
};

static void wake(void *ctx)
{
    struct bench *b = ctx;
    pthread_mutex_lock(&b->lock);
    b->woken = true;
    pthread_cond_signal(&b->work);
    pthread_mutex_unlock(&b->lock);
}

static void *storage_thread(void *ctx)
{
    struct bench *b = ctx;
    for (bool ends = false; !ends;) {
        pthread_mutex_lock(&b->lock);
        while (!b->woken && !b->ends)
            pthread_cond_wait(&b->work, &b->lock);
        ends = !b->woken;
        b->woken = false;
        pthread_mutex_unlock(&b->lock);
        while (storage_run(b->storage)) {
        }
    }
    return NULL;
}

static void no_random(void *ctx, void *buf, size_t len)
{
    (void)ctx;
    memset(buf, 0, len);
}

static void begin(struct bench *b)
{
    *b = (struct bench){.lock = PTHREAD_MUTEX_INITIALIZER, .work = PTHREAD_COND_INITIALIZER};
    check(files_make_dirs(disk_posix(), top, false) == STORE_OK, "no folder to work in");
    struct storage_options o = {.disk = disk_posix(), .dir = top, .wake = wake, .wake_ctx = b};
    check(storage_open(&o, &b->storage) == 0, "storage");
    b->host = (struct store_host){
        .disk = disk_posix(), .port = storage_port_new(b->storage, NULL, NULL), .random = no_random};
    check(pthread_create(&b->thread, NULL, storage_thread, b) == 0, "thread");
}

static void end(struct bench *b)
{
    pthread_mutex_lock(&b->lock);
    b->ends = true;
    pthread_cond_signal(&b->work);
    pthread_mutex_unlock(&b->lock);
    pthread_join(b->thread, NULL);
    storage_port_free(b->host.port);
    check(storage_close(b->storage) == 0, "close");
    check(files_remove_tree(disk_posix(), top) == STORE_OK, "clean up");
}

/* ---- lazy: bytes that nobody syncs ---- */

static void on_done(struct storage_job *job, int rc)
{
    check(rc == 0, "a write");
    job->write_count = 0;
}

/* Microseconds from the write of `len` bytes to its completion. */
static double lazy_write(struct bench *b, struct storage_file *f, const uint8_t *bytes, size_t len, bool hop)
{
    enum { ROUNDS = 4001 };
    static double took[ROUNDS];
    size_t rounds = len > 100000 ? ROUNDS / 10 : ROUNDS;
    for (size_t i = 0; i < rounds; i++) {
        struct storage_write w = {.file = f, .at = i % 64 * len, .ptr = bytes, .len = len};
        struct storage_job job = {.writes = &w, .write_count = 1, .done = on_done};
        double t = clock_us(CLOCK_MONOTONIC);
        if (!hop) {
            check(storage_do_now(b->host.port, &job) && job.rc == 0, "a write");
        } else {
            storage_submit(b->host.port, &job);
            while (job.write_count > 0)
                storage_wait(b->host.port);
        }
        took[i] = clock_us(CLOCK_MONOTONIC) - t;
    }
    return median(took, rounds);
}

static void bench_lazy(void)
{
    static const size_t lens[] = {200, 4096, 65536, 1048576};
    char dir[600];
    struct bench b;
    struct storage_file *f;
    begin(&b);
    snprintf(dir, sizeof dir, "%s/S/msgs", top);
    check(files_make_dirs(disk_posix(), dir, false) == STORE_OK, "folder");
    snprintf(dir, sizeof dir, "%s/S", top);
    check(storage_file_open(b.host.port, dir, 1, true, &f) == 0, "file");
    uint8_t *bytes = calloc(1, lens[3]);
    for (size_t i = 0; i < sizeof lens / sizeof lens[0]; i++) {
        double direct = lazy_write(&b, f, bytes, lens[i], false),
               hop = lazy_write(&b, f, bytes, lens[i], true);
        printf("a write of %7zu bytes, not synced: %.1f us by its owner, %.1f us by the storage: %.1fx\n",
               lens[i], direct, hop, hop / direct);
    }
    free(bytes);
    storage_file_release(f);
    end(&b);
}

/* ---- consumers: their states ---- */

/* One by one on the owner's thread, each synced, as it was before the storage did it. */
static double write_and_sync(struct consumer_store *const *c, size_t count)
{
    double t = clock_us(CLOCK_MONOTONIC);
    for (size_t i = 0; i < count; i++) {
        char path[600];
        struct byte_buf bytes = {0};
        snprintf(path, sizeof path, "%s/c%zu/o.dat", top, i);
        consumer_state_encode(consumer_store_state(c[i]), 1, &bytes);
        check(files_write(disk_posix(), path, buf_view(&bytes), NULL) == STORE_OK, "a state");
        buf_free(&bytes);
    }
    return (clock_us(CLOCK_MONOTONIC) - t) / (double)count;
}

static double encode_only(struct consumer_store *const *c, size_t count)
{
    double t = clock_us(CLOCK_THREAD_CPUTIME_ID);
    for (size_t i = 0; i < count; i++) {
        struct byte_buf bytes = {0};
        consumer_state_encode(consumer_store_state(c[i]), 1, &bytes);
        buf_free(&bytes);
    }
    return (clock_us(CLOCK_THREAD_CPUTIME_ID) - t) / (double)count;
}

static void deliver(struct consumer_store *c, uint64_t count)
{
    uint64_t last = consumer_store_state(c)->delivered.stream;
    for (uint64_t seq = last + 1; seq <= last + count; seq++) {
        struct consumer_delivery d = {seq, seq, 1, (int64_t)seq * 1000};
        check(consumer_store_delivered(c, &d) == STORE_OK, "a delivery");
    }
}

static void bench_consumers(void)
{
    enum { COUNT = 300, SYNCED = 50, PENDING = 20 };
    static struct consumer_store *c[COUNT];
    struct bench b;
    begin(&b);
    for (size_t i = 0; i < COUNT; i++) {
        char dir[600], name[16], why[64];
        snprintf(dir, sizeof dir, "%s/c%zu", top, i);
        snprintf(name, sizeof name, "c%zu", i);
        check(files_make_dirs(disk_posix(), dir, false) == STORE_OK, "folder");
        struct consumer_store_options o = {.host = &b.host,
                                           .dir = dir,
                                           .stream = SLICE_LIT("S"),
                                           .name = slice_str(name),
                                           .meta = SLICE_LIT("{}"),
                                           .policy = {.ack = CONSUMER_ACK_EXPLICIT}};
        check(consumer_store_open(&o, &c[i], why) == STORE_OK, "consumer");
        deliver(c[i], PENDING);
    }
    double encoding = encode_only(c, COUNT), synced = write_and_sync(c, SYNCED);
    double t = clock_us(CLOCK_MONOTONIC), cpu = clock_us(CLOCK_THREAD_CPUTIME_ID);
    for (size_t i = 0; i < COUNT; i++)
        check(consumer_store_flush(c[i], (int64_t)(1000 + i) * CONSUMER_FLUSH_NS, NULL) == STORE_OK, "flush");
    double flush = (clock_us(CLOCK_THREAD_CPUTIME_ID) - cpu) / (double)COUNT;
    for (size_t i = 0; i < COUNT; i++) {
        while (!consumer_store_is_saved(c[i]))
            storage_wait(b.host.port);
    }
    double all = (clock_us(CLOCK_MONOTONIC) - t) * 1e-6;
    printf("a consumer's state with %d pending, on the stream's thread: %.1f us to encode, %.1f us to flush; "
           "%.0f us written and synced there: %.0fx\n",
           PENDING, encoding, flush, synced, synced / flush);
    printf("%d states are written %.2f s after the first flush\n", COUNT, all);
    for (size_t i = 0; i < COUNT; i++)
        check(consumer_store_close(c[i], 1) == STORE_OK, "close");
    end(&b);
}

/* ---- groups: an entry each of many raft groups ---- */

struct group {
    struct raft_log *log;
    struct raft_files files;
    struct storage_file *promise;
    struct storage_job job;
    uint8_t bytes[RAFT_PROMISE_SIZE];
    bool out;
};

static void group_open(struct bench *b, struct group *g, size_t number, bool journaled)
{
    char dir[600];
    bool fresh, damaged;
    snprintf(dir, sizeof dir, "%s/g%zu", top, number);
    check(raft_files_open(&g->files, disk_posix(), dir, SLICE_LIT("group"), &fresh) == 0, "group");
    struct raft_log_files c = {.disk = disk_posix(),
                               .dir = dir,
                               .group = SLICE_LIT("group"),
                               .block_size = RAFT_LOG_BLOCK,
                               .port = journaled ? b->host.port : NULL,
                               .edits = &g->files.edits};
    check(raft_log_open_files(&c, &g->log, &damaged) == 0, "log");
}

static void on_synced(struct storage_job *job, int rc)
{
    struct group *g = (struct group *)(void *)((char *)job - offsetof(struct group, job));
    check(rc == 0, "a sync");
    raft_log_sync_end(g->log);
    storage_edits_free(&job->edits);
    g->out = false;
}

static void sync_alone(struct group *g, const struct raft_promise *p)
{
    raft_log_sync_begin(g->log);
    check(raft_log_sync_run(g->log) == 0 && raft_files_put_promise(&g->files, p) == 0 &&
              raft_files_sync_promise(&g->files) == 0,
          "a sync");
}

static void sync_together(struct bench *b, struct group *g, const struct raft_promise *p)
{
    struct raft_log_told told;
    uint64_t at = 0;
    raft_log_sync_begin(g->log);
    check(raft_log_sync_told(g->log, &told) == 0 && raft_files_make_promise(&g->files, p, g->bytes, &at) == 0,
          "a sync");
    if (g->promise == NULL)
        check(storage_file_open(b->host.port, g->files.dir, 0, false, &g->promise) == 0, "promise");
    told.writes[told.count++] = (struct storage_write){
        .file = g->promise, .at = at, .ptr = g->bytes, .len = sizeof g->bytes, .told = RAFT_PROMISE_TOLD};
    g->job = (struct storage_job){.writes = told.writes,
                                  .write_count = told.count,
                                  .sync = true,
                                  .in_order = true,
                                  .edits = g->files.edits,
                                  .dir = g->files.dir,
                                  .done = on_synced};
    g->files.edits = (struct storage_edits){0};
    g->out = true;
    storage_submit(b->host.port, &g->job);
}

/* Milliseconds until an entry of each group, and the promise of it, are on the disk. */
static double groups_synced(size_t count, bool journaled)
{
    enum { ROUNDS = 41 };
    double took[ROUNDS];
    struct bench b;
    struct group *g = calloc(count, sizeof *g);
    begin(&b);
    for (size_t i = 0; i < count; i++)
        group_open(&b, &g[i], i, journaled);
    for (size_t round = 0; round <= ROUNDS; round++) { /* the first makes names durable */
        double t = clock_us(CLOCK_MONOTONIC);
        for (size_t i = 0; i < count; i++) {
            struct raft_promise p = {.term = 1, .promise_term = 1, .promise_index = round + 1};
            check(raft_log_append(g[i].log, SLICE_LIT("an entry of a consumer's group"), 1) == 0, "append");
            journaled ? sync_together(&b, &g[i], &p) : sync_alone(&g[i], &p);
        }
        for (size_t i = 0; i < count; i++) {
            while (g[i].out)
                storage_wait(b.host.port);
        }
        took[round > 0 ? round - 1 : 0] = (clock_us(CLOCK_MONOTONIC) - t) * 1e-3;
    }
    for (size_t i = 0; i < count; i++) {
        raft_log_close(g[i].log);
        if (g[i].promise != NULL)
            storage_file_release(g[i].promise);
        raft_files_close(&g[i].files);
    }
    end(&b);
    free(g);
    return median(took, ROUNDS);
}

static void bench_groups(void)
{
    static const size_t counts[] = {1, 10, 100};
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        double alone = groups_synced(counts[i], false), together = groups_synced(counts[i], true);
        printf(
            "an entry each of %3zu raft groups: %.1f ms synced one by one, %.1f ms by the journal: %.0fx\n",
            counts[i], alone, together, alone / together);
    }
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run)(void);
    } sections[] = {{"lazy", bench_lazy}, {"consumers", bench_consumers}, {"groups", bench_groups}};
    const char *dir = getenv("BENCH_DIR");
    setvbuf(stdout, NULL, _IOLBF, 0);
    snprintf(top, sizeof top, "%s/bench-storage", dir == NULL ? "." : dir);
    for (size_t i = 0; i < sizeof sections / sizeof sections[0]; i++) {
        bool asked = argc == 1;
        for (int k = 1; k < argc; k++)
            asked |= strcmp(argv[k], sections[i].name) == 0;
        if (asked)
            sections[i].run();
    }
    return 0;
}
