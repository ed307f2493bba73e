/* bench_store_readers [SECTION...]: what it costs others when somebody reads, counts or purges much, in a
 * stream that is larger than the cache.
 *
 * Sections: readers, keys, pieces, pool (all of them without an argument). Works in the folder of the
 * environment variable BENCH_DIR (default: the current one). `pieces` writes BENCH_PIECES_MSGS (10 million)
 * messages. Rates are those of a core, by processor time, but in `pool`. The last lines are a table of
 * targets. */
#include "store_bench.h"
#include "net/env_uv.h"

#include <fcntl.h>

/* ---- readers at different places ---- */

/* Readers in turn take 64 messages each, from places that lie as far apart as can be: messages a second of
 * processor time. */
static double read_apart(struct store *s, size_t readers, uint64_t total)
{
    struct store_state st;
    uint64_t from[64], got = 0;
    store_state(s, &st);
    for (size_t i = 0; i < readers; i++)
        from[i] = 1 + st.last / readers * i;
    double t = cpu_now();
    while (got < total && cpu_now() - t < 3) {
        for (size_t i = 0; i < readers; i++) {
            struct store_msg msgs[64];
            size_t n = 0;
            enum store_rc rc = store_batch(s, STORE_ALL, from[i], msgs, 64, &n, &from[i]);
            check(rc == STORE_OK || rc == STORE_EOF, "batch");
            from[i] = rc == STORE_EOF ? 1 : from[i];
            got += n;
        }
    }
    return (double)got / (cpu_now() - t);
}

static void bench_readers(void)
{
    char path[600];
    struct shard sh;
    snprintf(path, sizeof path, "%s/readers", top);
    fill(path, 1500000, 1000);
    shard_start(&sh, false, 64 << 20);
    static const struct {
        const char *how;
        size_t readers;
        bool compressed, encrypted;
    } cases[] = {{"plain", 1, false, false},      {"plain", 4, false, false},
                 {"plain", 8, false, false},      {"plain", 30, false, false},
                 {"compressed", 30, true, false}, {"compressed and encrypted", 30, true, true}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct file_store_options o = options(&sh, path, "bench", STORE_SYNC_NEVER);
        o.compress = cases[i].compressed;
        o.keys.key = cases[i].encrypted ? SLICE_LIT("secret") : SLICE_EMPTY;
        struct store *s = open_store(&o);
        for (int k = 0; k < 100; k++)
            check(store_maintain(s, 1) == STORE_OK, "maintain");
        double rate = read_apart(s, cases[i].readers, 1500000);
        char what[64];
        snprintf(what, sizeof what, "%zu readers apart, %s", cases[i].readers, cases[i].how);
        printf("%s, 1.5 M messages of 128 B, cache 64 MiB: %.0f msgs/s\n", what, rate);
        if (cases[i].readers >= 8)
            row(what, ">= 200,000 msgs/s", rate >= 200000, "%.0f msgs/s", rate);
        check(store_close(s, 1) == STORE_OK, "close");
    }
    run("rm -rf '%s'", path);
    shard_stop(&sh);
}

/* ---- a bucket of keys ---- */

static double get_keys(struct store *s, uint64_t keys, uint64_t count)
{
    uint64_t chance = 88172645463325252ull, i = 0;
    double t = cpu_now();
    for (; i < count && cpu_now() - t < 3; i++) {
        char key[64];
        struct store_msg m;
        chance ^= chance << 13;
        chance ^= chance >> 7;
        chance ^= chance << 17;
        int n = snprintf(key, sizeof key, "$KV.bench.key-%llu", (unsigned long long)(chance % keys));
        check(store_load_last(s, slice_make(key, (size_t)n), &m) == STORE_OK, "get");
    }
    return (double)i / (cpu_now() - t);
}

static void bench_keys(void)
{
    static uint8_t body[BODY];
    uint64_t keys = 1000000;
    char path[600];
    struct shard sh;
    snprintf(path, sizeof path, "%s/keys", top);
    shard_start(&sh, false, 64 << 20);
    struct file_store_options o = options(&sh, path, "bench", STORE_SYNC_NEVER);
    struct store *s = open_store(&o);
    for (uint64_t i = 0; i < keys; i++) {
        char key[64];
        int n = snprintf(key, sizeof key, "$KV.bench.key-%llu", (unsigned long long)i);
        struct store_append a = {
            .ts = (int64_t)i, .subject = slice_make(key, (size_t)n), .data = slice_make(body, BODY)};
        uint64_t seq;
        check(store_append(s, &a, a.ts, &seq) == STORE_OK, "append");
    }
    check(store_sync_now(s) == STORE_OK, "sync");
    double rate = get_keys(s, keys, 1000000);
    printf("random gets of 1 M keys, cache 64 MiB: %.0f/s\n", rate);
    row("random gets of 1 M keys, beyond the cache", ">= 100,000/s", rate >= 100000, "%.0f/s", rate);
    check(store_close(s, 1) == STORE_OK, "close");
    s = open_store(&o);
    printf("... after a start: %.0f/s\n", get_keys(s, keys, 1000000));
    check(store_destroy(s) == STORE_OK, "destroy");
    shard_stop(&sh);
}

/* ---- long work ---- */

#define PIECE 1000

struct piece {
    struct store *s;
    slice filter;
    uint64_t from; /* or below */
    struct store_cursor c;
    size_t budget;
};

static enum store_rc count_piece(struct piece *p)
{
    return store_pending_piece(p->s, (struct store_filter){.subjects = &p->filter, .count = 1}, p->from,
                               false, p->budget, &p->c);
}

static enum store_rc purge_piece(struct piece *p)
{
    return store_purge_piece(p->s, p->filter, p->from, 0, p->budget, &p->c);
}

static enum store_rc destroy_piece(struct piece *p)
{
    return store_destroy_piece(p->s, p->budget, &p->c);
}

/* Until it is over: the longest call in milliseconds of processor time. */
static double in_pieces(const char *what, enum store_rc (*piece)(struct piece *), struct piece p)
{
    double longest = 0, total = 0;
    size_t calls = 0;
    enum store_rc rc;
    do {
        double t = cpu_now();
        rc = piece(&p);
        t = (cpu_now() - t) * 1e3;
        total += t;
        longest = t > longest ? t : longest;
        calls++;
    } while (rc == STORE_MORE);
    check(rc == STORE_OK, what);
    printf("%-40s %8lu in %6zu calls, %7.0f ms, the longest %.2f ms\n", what, p.c.count, calls, total,
           longest);
    return longest;
}

static void bench_pieces(void)
{
    uint64_t count = (uint64_t)from_env("BENCH_PIECES_MSGS", 10000000);
    char path[600];
    struct shard sh;
    snprintf(path, sizeof path, "%s/pieces", top);
    fill(path, count, 2);
    shard_start(&sh, false, 64 << 20);
    struct file_store_options o = options(&sh, path, "bench", STORE_SYNC_NEVER);
    struct store *s = open_store(&o);
    slice some = SLICE_LIT("bench.*.1"), none = SLICE_EMPTY;
    double longest = 0, t;
    (void)in_pieces("number pending, at once", count_piece,
                    (struct piece){s, some, count / 2, {0}, STORE_AT_ONCE});
    t = in_pieces("number pending", count_piece, (struct piece){s, some, count / 2, {0}, PIECE});
    longest = t > longest ? t : longest;
    t = in_pieces("purge by filter", purge_piece, (struct piece){s, some, 0, {0}, PIECE});
    longest = t > longest ? t : longest;
    t = in_pieces("purge up to a sequence", purge_piece, (struct piece){s, none, count / 4, {0}, PIECE});
    longest = t > longest ? t : longest;
    row("longest call of a purge or count in pieces", "<= 5 ms", longest <= 5, "%.1f ms", longest);
    (void)in_pieces("... the same number at once", purge_piece,
                    (struct piece){s, none, count / 2, {0}, STORE_AT_ONCE});
    (void)in_pieces("purge of everything", purge_piece, (struct piece){s, none, 0, {0}, PIECE});
    check(store_close(s, 1) == STORE_OK, "close");
    for (int at_once = 0; at_once < 2; at_once++) {
        fill(path, count, 2);
        s = open_store(&o);
        (void)in_pieces(at_once ? "destroy, at once" : "destroy", destroy_piece,
                        (struct piece){s, none, 0, {0}, at_once ? STORE_AT_ONCE : PIECE});
    }
    shard_stop(&sh);
}

/* ---- the pool reads ---- */

#define POOL_READERS 30

struct pool_run {
    struct shard shard;
    const char *path;
    struct env_loop *loop; /* NULL: the owner reads */
    struct store *s;
    uint64_t from[POOL_READERS];
    uint64_t got, total;
    double longest, took, began;
};

/* The disk has to be asked: what the system remembers of the files goes. */
static void forget_files(const char *path)
{
    for (int n = 1; n < 1000; n++) {
        char file[700];
        snprintf(file, sizeof file, "%s/msgs/%d.blk", path, n);
        int fd = open(file, O_RDONLY);
        if (fd < 0)
            continue;
        check(fdatasync(fd) == 0 && posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED) == 0, file);
        close(fd);
    }
}

/* Of this thread: what others do meanwhile does not count. */
static double thread_cpu_now(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &ts);
    return (double)ts.tv_sec + (double)ts.tv_nsec * 1e-9;
}

/* Every reader takes a batch, unless it has to wait: false when nobody got any. */
static bool round_of_batches(struct pool_run *r)
{
    uint64_t before = r->got;
    for (size_t i = 0; i < POOL_READERS; i++) {
        struct store_msg msgs[64];
        size_t n = 0;
        double t = thread_cpu_now();
        enum store_rc rc = store_batch(r->s, STORE_ALL, r->from[i], msgs, 64, &n, &r->from[i]);
        t = thread_cpu_now() - t;
        r->longest = t > r->longest ? t : r->longest;
        check(rc == STORE_OK || rc == STORE_EOF || rc == STORE_AGAIN, "batch");
        r->from[i] = rc == STORE_EOF ? 1 : r->from[i];
        r->got += n;
    }
    return r->got > before;
}

static void read_on(void *ctx)
{
    struct pool_run *r = ctx;
    while (r->got < r->total && round_of_batches(r)) {
    }
}

static void begin(void *ctx)
{
    struct pool_run *r = ctx;
    struct file_store_options o = options(&r->shard, r->path, "bench", STORE_SYNC_NEVER);
    struct store_state st;
    o.loop = r->loop;
    o.hooks = (struct store_hooks){.ctx = r, .ready = read_on};
    r->s = open_store(&o);
    store_state(r->s, &st);
    for (size_t i = 0; i < POOL_READERS; i++)
        r->from[i] = 1 + st.last / POOL_READERS * i;
    r->began = seconds_now();
    read_on(r);
}

static void end_when_read(void *ctx)
{
    struct pool_run *r = ctx;
    if (r->s == NULL || r->got < r->total)
        return;
    r->took = seconds_now() - r->began;
    check(store_close(r->s, 1) == STORE_OK, "close");
    r->s = NULL;
    if (r->loop != NULL)
        env_loop_stop(r->loop);
}

static void bench_pool(void)
{
    char path[600];
    double longest = 0;
    snprintf(path, sizeof path, "%s/pool", top);
    fill(path, 1500000, 1000);
    for (int pool = 0; pool < 2; pool++) {
        static const struct env_loop_handler handler = {.wake = begin, .turn_end = end_when_read};
        struct pool_run r = {.path = path, .total = 1500000};
        shard_start(&r.shard, false, 64 << 20);
        forget_files(path);
        if (pool == 0) {
            begin(&r);
            end_when_read(&r);
        } else {
            struct env *env = env_uv_new();
            check(env != NULL && env_loop_new(env, &handler, &r, &r.loop) == 0, "no loop");
            env_loop_wake(r.loop);
            env_loop_join(r.loop);
            env_loop_free(r.loop);
            env_uv_free(env);
        }
        longest = r.longest * 1e3;
        printf("%d readers, files not in memory, %s reads: %.0f msgs/s, the longest call %.2f ms\n",
               POOL_READERS, pool == 0 ? "the owner" : "the pool", (double)r.got / r.took, longest);
        shard_stop(&r.shard);
    }
    row("longest read while the pool reads", "<= 1 ms", longest <= 1, "%.2f ms", longest);
    run("rm -rf '%s'", path);
}

static const struct section sections[] = {
    {"readers", bench_readers},
    {"keys", bench_keys},
    {"pieces", bench_pieces},
    {"pool", bench_pool},
};

int main(int argc, char **argv)
{
    return run_sections(sections, sizeof sections / sizeof sections[0], argc, argv);
}
