/* Consumers' states on their way through the storage: flush returns at once, streams go first, and whoever
 * leaves takes back what has not begun. */
#include "store_rig.h"
#include "store/consumer_store.h"
#include "store/files.h"
#include "store/storage_job.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#define MANY 500
#define STEP CONSUMER_FLUSH_NS

static struct consumer_store *open_one(struct store_host *host, size_t i, bool sync)
{
    char dir[64], name[16], why[64];
    snprintf(dir, sizeof dir, "/js/S/obs/c%zu", i);
    snprintf(name, sizeof name, "c%zu", i);
    struct consumer_store_options o = {.host = host,
                                       .dir = dir,
                                       .stream = SLICE_LIT("S"),
                                       .name = slice_str(name),
                                       .meta = SLICE_LIT("{}"),
                                       .policy = {.ack = CONSUMER_ACK_EXPLICIT},
                                       .sync = sync};
    struct consumer_store *c = NULL;
    CU_ASSERT_EQUAL_FATAL(consumer_store_open(&o, &c, why), STORE_OK);
    return c;
}

static uint64_t delivered(const struct consumer_store *c)
{
    return consumer_store_state(c)->delivered.stream;
}

static void deliver(struct consumer_store *c)
{
    uint64_t seq = delivered(c) + 1;
    struct consumer_delivery d = {seq, seq, 1, NOW};
    CU_ASSERT_EQUAL(consumer_store_delivered(c, &d), STORE_OK);
}

static uint64_t calls_of(const struct rig *r)
{
    uint64_t n = 0;
    for (int op = 0; op < SIM_OP_COUNT; op++)
        n += sim_disk_counts(r->sim)->calls[op];
    return n;
}

static void let_run(struct rig *r)
{
    while (storage_run(r->storage)) {
    }
    storage_poll(r->host.port);
}

/* The owner's thread does not touch the disk, and a message does not wait for thousands of states. */
static void test_flush_returns_at_once(void)
{
    struct rig r;
    static struct consumer_store *c[MANY];
    int64_t due;
    start(&r, 1);
    up(&r);
    for (size_t i = 0; i < MANY; i++) {
        c[i] = open_one(&r.host, i, i % 2);
        deliver(c[i]);
    }
    uint64_t before = calls_of(&r);
    for (size_t i = 0; i < MANY; i++) {
        int64_t now =
            NOW - (int64_t)(MANY - i) * STORAGE_REPLACE_GAP_NS; /* so that none waits for its turn */
        CU_ASSERT_EQUAL(consumer_store_flush(c[i], now, &due), STORE_OK);
        CU_ASSERT_EQUAL(due, now + STEP);
        CU_ASSERT_FALSE(consumer_store_is_saved(c[i]));
    }
    CU_ASSERT_EQUAL(calls_of(&r), before);
    put(&r, "a");
    CU_ASSERT_EQUAL(store_commit(r.s), STORE_OK);
    storage_run(r.storage);
    storage_poll(r.host.port);
    CU_ASSERT_EQUAL(r.durable_seq, 1);
    CU_ASSERT_FALSE(consumer_store_is_saved(c[MANY - 1]));
    let_run(&r);
    for (size_t i = 0; i < MANY; i++) {
        CU_ASSERT_TRUE(consumer_store_is_saved(c[i]));
        CU_ASSERT_EQUAL(consumer_store_flush(c[i], NOW + STEP, &due), STORE_OK);
        CU_ASSERT_EQUAL(due, STORE_TIME_NONE);
    }
    sim_disk_kill(r.sim);
    for (size_t i = 0; i < MANY; i++)
        consumer_store_close(c[i], NOW);
    die(&r, false);
    for (size_t i = 0; i < MANY; i++) {
        struct consumer_store *again = open_one(&r.host, i, false);
        CU_ASSERT_EQUAL(delivered(again), 1);
        CU_ASSERT_EQUAL(consumer_store_close(again, NOW), STORE_OK);
    }
    stop(&r);
}

/* One write at a time; what changes meanwhile is written by the next. */
static void test_changes_while_it_is_written(void)
{
    struct rig r;
    int64_t due;
    start(&r, 1);
    up(&r);
    struct consumer_store *c = open_one(&r.host, 0, false);
    deliver(c);
    CU_ASSERT_EQUAL(consumer_store_flush(c, NOW, &due), STORE_OK);
    deliver(c);
    CU_ASSERT_EQUAL(consumer_store_flush(c, NOW + 5 * STEP, &due), STORE_OK);
    let_run(&r);
    CU_ASSERT_FALSE(consumer_store_is_saved(c));
    CU_ASSERT_EQUAL(consumer_store_flush(c, NOW + 6 * STEP, &due), STORE_OK);
    CU_ASSERT_EQUAL(due, NOW + 7 * STEP);
    let_run(&r);
    CU_ASSERT_TRUE(consumer_store_is_saved(c));
    CU_ASSERT_EQUAL(consumer_store_close(c, NOW), STORE_OK);
    c = open_one(&r.host, 0, false);
    CU_ASSERT_EQUAL(delivered(c), 2);
    CU_ASSERT_EQUAL(consumer_store_close(c, NOW), STORE_OK);
    stop(&r);
}

/* A write that fails is told by the next flush, and made again. */
static void test_failure_is_told_later(void)
{
    struct rig r;
    int64_t due;
    start(&r, 1);
    up(&r);
    struct consumer_store *c = open_one(&r.host, 0, true);
    deliver(c);
    sim_disk_fail(r.sim, (struct sim_disk_rule){
                             .ops = SIM_OP(SIM_SYNC), .path = "*o.dat*", .times = 1, .error = -ENOSPC});
    CU_ASSERT_EQUAL(consumer_store_flush(c, NOW, &due), STORE_OK);
    let_run(&r);
    CU_ASSERT_FALSE(consumer_store_is_saved(c));
    CU_ASSERT_EQUAL(consumer_store_flush(c, due, &due), STORE_NO_SPACE);
    CU_ASSERT_EQUAL(due, NOW + 2 * STEP);
    let_run(&r);
    CU_ASSERT_EQUAL(consumer_store_flush(c, due, &due), STORE_OK);
    CU_ASSERT_EQUAL(due, STORE_TIME_NONE);
    CU_ASSERT_TRUE(consumer_store_is_saved(c));
    CU_ASSERT_EQUAL(consumer_store_close(c, NOW), STORE_OK);
    stop(&r);
}

/* Whoever closes or removes a consumer does not wait for all the others, and an old state comes not behind
 * it. */
static void test_leaving_takes_back(void)
{
    struct rig r;
    struct consumer_store *c[4];
    start(&r, 1);
    up(&r);
    for (size_t i = 0; i < 4; i++) {
        c[i] = open_one(&r.host, i, false);
        deliver(c[i]);
        CU_ASSERT_EQUAL(consumer_store_flush(c[i], NOW, NULL), STORE_OK);
    }
    deliver(c[1]);
    CU_ASSERT_EQUAL(consumer_store_close(c[1], NOW), STORE_OK);
    CU_ASSERT_EQUAL(consumer_store_destroy(c[2]), STORE_OK);
    CU_ASSERT_EQUAL(consumer_store_reset(c[3], 70, NOW), STORE_OK); /* on disk when it returns */
    CU_ASSERT_FALSE(consumer_store_is_saved(c[0]));
    CU_ASSERT_TRUE(consumer_store_is_saved(c[3]));
    let_run(&r);
    CU_ASSERT_FALSE(exists(&r, "/js/S/obs/c2"));
    c[1] = open_one(&r.host, 1, false);
    CU_ASSERT_EQUAL(delivered(c[1]), 2);
    CU_ASSERT_EQUAL(consumer_store_close(c[3], NOW), STORE_OK);
    c[3] = open_one(&r.host, 3, false);
    CU_ASSERT_EQUAL(delivered(c[3]), 70);
    CU_ASSERT_EQUAL(consumer_store_close(c[0], NOW), STORE_OK);
    CU_ASSERT_EQUAL(consumer_store_close(c[1], NOW), STORE_OK);
    CU_ASSERT_EQUAL(consumer_store_close(c[3], NOW), STORE_OK);
    stop(&r);
}

/* ---- with a thread of its own ---- */

struct worker {
    struct storage *storage;
    pthread_mutex_t lock;
    pthread_cond_t work;
    bool woken, ends;
};

static void wake_worker(void *ctx)
{
    struct worker *w = ctx;
    pthread_mutex_lock(&w->lock);
    w->woken = true;
    pthread_cond_signal(&w->work);
    pthread_mutex_unlock(&w->lock);
}

static void *work(void *ctx)
{
    struct worker *w = ctx;
    for (;;) {
        pthread_mutex_lock(&w->lock);
        while (!w->woken && !w->ends)
            pthread_cond_wait(&w->work, &w->lock);
        bool ends = w->ends && !w->woken;
        w->woken = false;
        pthread_mutex_unlock(&w->lock);
        if (ends)
            return NULL;
        while (storage_run(w->storage)) {
        }
    }
}

static void key_bytes(void *ctx, void *buf, size_t len)
{
    (void)ctx;
    memset(buf, 7, len);
}

static void test_beside_a_thread(void)
{
    enum { CONSUMERS = 20, STEPS = 4000 };
    struct worker w = {.lock = PTHREAD_MUTEX_INITIALIZER, .work = PTHREAD_COND_INITIALIZER};
    struct consumer_store *c[CONSUMERS];
    uint64_t want[CONSUMERS] = {0};
    char top[] = "/tmp/midge-jobs-XXXXXX", dir[64], name[16], why[64];
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(top));
    struct storage_options so = {.disk = disk_posix(), .dir = top, .wake = wake_worker, .wake_ctx = &w};
    CU_ASSERT_EQUAL_FATAL(storage_open(&so, &w.storage), 0);
    struct store_host host = {
        .disk = disk_posix(), .port = storage_port_new(w.storage, NULL, NULL), .random = key_bytes};
    pthread_t thread;
    CU_ASSERT_EQUAL_FATAL(pthread_create(&thread, NULL, work, &w), 0);
    memset(c, 0, sizeof c);
    int64_t now = NOW;
    for (unsigned step = 0; step < STEPS; step++, now += STEP / 4) {
        size_t i = step * 7 % CONSUMERS;
        if (c[i] == NULL) {
            snprintf(dir, sizeof dir, "%s/c%zu", top, i);
            snprintf(name, sizeof name, "c%zu", i);
            struct consumer_store_options o = {.host = &host,
                                               .dir = dir,
                                               .stream = SLICE_LIT("S"),
                                               .name = slice_str(name),
                                               .meta = SLICE_LIT("{}"),
                                               .policy = {.ack = CONSUMER_ACK_EXPLICIT}};
            CU_ASSERT_EQUAL_FATAL(consumer_store_open(&o, &c[i], why), STORE_OK);
            CU_ASSERT_EQUAL(delivered(c[i]), want[i]);
        }
        deliver(c[i]);
        want[i]++;
        CU_ASSERT_EQUAL(consumer_store_flush(c[i], now, NULL), STORE_OK);
        if (step % 31 == 0 || step + CONSUMERS >= STEPS) {
            bool gone = step % 3 == 0;
            CU_ASSERT_EQUAL(gone ? consumer_store_destroy(c[i]) : consumer_store_close(c[i], now), STORE_OK);
            c[i] = NULL;
            want[i] = gone ? 0 : want[i];
        }
        storage_poll(host.port);
    }
    for (size_t i = 0; i < CONSUMERS; i++)
        CU_ASSERT_PTR_NULL(c[i]);
    pthread_mutex_lock(&w.lock);
    w.ends = true;
    pthread_cond_signal(&w.work);
    pthread_mutex_unlock(&w.lock);
    pthread_join(thread, NULL);
    storage_port_free(host.port);
    CU_ASSERT_EQUAL(storage_close(w.storage), 0);
    CU_ASSERT_EQUAL(files_remove_tree(disk_posix(), top), STORE_OK);
}

/* A time in the past would make the consumer's timer fire in every turn until the write has ended. */
static void test_a_slow_write_is_not_polled_in_a_loop(void)
{
    struct rig r;
    int64_t due;
    start(&r, 1);
    up(&r);
    struct consumer_store *c = open_one(&r.host, 0, false);
    deliver(c);
    for (int64_t now = NOW; now < NOW + 5 * STEP; now += STEP) {
        if (now == NOW + 3 * STEP)
            deliver(c);
        CU_ASSERT_EQUAL(consumer_store_flush(c, now, &due), STORE_OK);
        CU_ASSERT_EQUAL(due, now + STEP);
    }
    let_run(&r);
    CU_ASSERT_EQUAL(consumer_store_flush(c, due, &due), STORE_OK);
    let_run(&r);
    CU_ASSERT_TRUE(consumer_store_is_saved(c));
    CU_ASSERT_EQUAL(consumer_store_close(c, NOW), STORE_OK);
    stop(&r);
}

/* ---- many busy consumers ---- */

enum { CROWD_MAX = 3000 };

struct crowd {
    unsigned writes;
    int64_t longest_lag; /* from a change to its write */
};

/* Each consumer changes again as soon as it was written, and flushes when it is due, for two seconds. */
static struct crowd keep_busy(size_t count, bool sync)
{
    static struct consumer_store *c[CROWD_MAX];
    static int64_t changed[CROWD_MAX], due[CROWD_MAX];
    struct crowd seen = {0};
    struct rig r;
    start(&r, 1);
    up(&r);
    for (size_t i = 0; i < count; i++) {
        c[i] = open_one(&r.host, i, sync);
        deliver(c[i]);
        changed[i] = NOW;
        due[i] = NOW + STEP;
    }
    for (int64_t now = NOW; now <= NOW + 20 * STEP; now += STEP / 20) {
        for (size_t i = 0; i < count; i++) {
            if (due[i] > now)
                continue;
            CU_ASSERT_EQUAL(consumer_store_flush(c[i], now, &due[i]), STORE_OK);
            CU_ASSERT(due[i] > now);
            let_run(&r);
            seen.longest_lag = now - changed[i] > seen.longest_lag ? now - changed[i] : seen.longest_lag;
            if (!consumer_store_is_saved(c[i]))
                continue;
            seen.writes++;
            deliver(c[i]);
            changed[i] = now;
        }
    }
    sim_disk_kill(r.sim);
    for (size_t i = 0; i < count; i++)
        consumer_store_close(c[i], NOW);
    stop(&r);
    return seen;
}

static void test_busy_consumers_share_one_rate_of_writes(void)
{
    const unsigned rate = (unsigned)(20 * STEP / STORAGE_REPLACE_GAP_NS);
    struct crowd few = keep_busy(STORAGE_REPLACE_BURST, false), many = keep_busy(1000, false);
    CU_ASSERT(few.writes == 20 * STORAGE_REPLACE_BURST && few.longest_lag == STEP);
    CU_ASSERT(many.writes > rate * 9 / 10 && many.writes <= rate && many.longest_lag <= 6 * STEP);
    CU_ASSERT_EQUAL(keep_busy(CROWD_MAX, false).longest_lag, CONSUMER_FLUSH_MAX_NS);
    CU_ASSERT_EQUAL(keep_busy(STORAGE_REPLACE_BURST + 20, true).longest_lag, STEP);
}

static void test_what_ends_the_wait_for_a_turn(void)
{
    struct rig r;
    struct consumer_store *c[3];
    int64_t due;
    start(&r, 1);
    up(&r);
    for (int i = 0; i < 1000; i++)
        (void)storage_book_replacement(r.host.port, NOW, CONSUMER_FLUSH_MAX_NS);
    for (size_t i = 0; i < 3; i++) {
        c[i] = open_one(&r.host, i, false);
        deliver(c[i]);
        CU_ASSERT_EQUAL(consumer_store_flush(c[i], NOW, &due), STORE_OK);
        let_run(&r);
        CU_ASSERT_FALSE(consumer_store_is_saved(c[i]));
    }
    CU_ASSERT_EQUAL(consumer_store_close(c[0], NOW), STORE_OK);
    c[0] = open_one(&r.host, 0, false);
    CU_ASSERT_EQUAL(delivered(c[0]), 1);
    CU_ASSERT_TRUE(consumer_store_reconcile(c[1], 0)); /* the stream will use that sequence again */
    CU_ASSERT_EQUAL(consumer_store_flush(c[1], due, NULL), STORE_OK);
    CU_ASSERT_EQUAL(consumer_store_flush(c[2], NOW - 600 * STEP, NULL), STORE_OK); /* the clock is set back */
    let_run(&r);
    CU_ASSERT(consumer_store_is_saved(c[1]) && consumer_store_is_saved(c[2]));
    for (size_t i = 0; i < 3; i++)
        CU_ASSERT_EQUAL(consumer_store_close(c[i], NOW), STORE_OK);
    stop(&r);
}

/* ---- large states ---- */

struct large {
    struct rig rig;
    struct consumer_store *c;
    int64_t now;
    uint64_t acked;
};

/* Lets one step pass, and returns whether the state was written then. */
static bool step_writes(struct large *l)
{
    int64_t due;
    l->now += STEP;
    CU_ASSERT_EQUAL(consumer_store_flush(l->c, l->now, &due), STORE_OK);
    CU_ASSERT_EQUAL(due, l->now + STEP);
    let_run(&l->rig);
    return consumer_store_is_saved(l->c);
}

static void begin_large(struct large *l, uint64_t pending)
{
    *l = (struct large){.now = NOW};
    start(&l->rig, 1);
    up(&l->rig);
    l->c = open_one(&l->rig.host, 0, false);
    for (uint64_t seq = 1; seq <= pending; seq++)
        (void)consumer_store_delivered(l->c, &(struct consumer_delivery){seq, seq, 1, NOW});
    CU_ASSERT_EQUAL(consumer_store_state(l->c)->pending.count, pending);
    CU_ASSERT_TRUE(step_writes(l));
}

static void ack_next(struct large *l, uint64_t count)
{
    for (; count > 0; count--) {
        l->acked++;
        CU_ASSERT_EQUAL(consumer_store_acked(l->c, l->acked, l->acked), STORE_OK);
    }
}

/* A close writes what has waited. */
static void end_large(struct large *l)
{
    uint64_t last = delivered(l->c);
    ack_next(l, 1);
    CU_ASSERT_EQUAL(consumer_store_close(l->c, l->now), STORE_OK);
    l->c = open_one(&l->rig.host, 0, false);
    CU_ASSERT_EQUAL(consumer_store_state(l->c)->floor.stream, l->acked);
    CU_ASSERT_EQUAL(consumer_store_state(l->c)->pending.count, last - l->acked);
    CU_ASSERT_EQUAL(consumer_store_close(l->c, l->now), STORE_OK);
    stop(&l->rig);
}

/* Returns the writes of two seconds with one ack in each step. */
static unsigned writes_of_a_trickle(uint64_t pending)
{
    struct large l;
    unsigned writes = 0;
    begin_large(&l, pending);
    for (int64_t end = l.now + 20 * STEP; l.now < end; writes += step_writes(&l))
        ack_next(&l, 1);
    end_large(&l);
    return writes;
}

static void test_a_trickle_of_acks_costs_the_same_among_more_pending(void)
{
    CU_ASSERT_EQUAL(writes_of_a_trickle(CONSUMER_FLUSH_ENTRIES), 20);
    CU_ASSERT_EQUAL(writes_of_a_trickle(UINT64_C(4) * CONSUMER_FLUSH_ENTRIES), 5);
    CU_ASSERT_EQUAL(writes_of_a_trickle(UINT64_C(11) * CONSUMER_FLUSH_ENTRIES), 2); /* once a second */
}

static void test_only_a_trickle_waits(void)
{
    enum { PENDING = 3 * CONSUMER_FLUSH_ENTRIES, ENOUGH = PENDING / CONSUMER_FLUSH_SHARE };
    struct large l;
    begin_large(&l, PENDING);
    ack_next(&l, 1);
    CU_ASSERT_FALSE(step_writes(&l));
    ack_next(&l, ENOUGH);
    CU_ASSERT_TRUE(step_writes(&l));

    consumer_store_set_policy(l.c, &(struct consumer_policy){.ack = CONSUMER_ACK_ALL});
    l.acked += ENOUGH;
    ack_next(&l, 1); /* one ack that settles many */
    CU_ASSERT_TRUE(step_writes(&l));

    CU_ASSERT_TRUE(consumer_store_reconcile(l.c, PENDING - 1)); /* the stream will use that sequence again */
    CU_ASSERT_TRUE(step_writes(&l));

    l.now += 3 * STEP; /* the first change after a pause */
    ack_next(&l, 1);
    CU_ASSERT_TRUE(step_writes(&l));
    end_large(&l);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_flush_returns_at_once),
    UNIT_TEST(test_changes_while_it_is_written),
    UNIT_TEST(test_failure_is_told_later),
    UNIT_TEST(test_leaving_takes_back),
    UNIT_TEST(test_beside_a_thread),
    UNIT_TEST(test_a_slow_write_is_not_polled_in_a_loop),
    UNIT_TEST(test_busy_consumers_share_one_rate_of_writes),
    UNIT_TEST(test_what_ends_the_wait_for_a_turn),
    UNIT_TEST(test_a_trickle_of_acks_costs_the_same_among_more_pending),
    UNIT_TEST(test_only_a_trickle_waits),
};

UNIT_MAIN("store consumer jobs", tests)
