/* A consumer's files through the journal: what a write costs, and what a kill, a power cut, a failing disk or
 * damage leaves. */
#include "store_rig.h"
#include "jetstream/directory/stored.h"
#include "store/consumer_store.h"
#include "store/files.h"
#include "store/meta_file.h"
#include "store/storage_job.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#define MANY     500
#define STEP     CONSUMER_FLUSH_NS
#define INTERVAL (100 * STEP)
#define DIR      "/js/S/obs/c0"
#define OLD_META SLICE_LIT("{\"max_deliver\":1}")
#define NEW_META SLICE_LIT("{\"max_deliver\":22}")

static char fault[64];
static struct store_keys keys;

static enum store_rc try_open(struct rig *r, size_t i, int64_t interval, struct consumer_store **c)
{
    char dir[64], name[16];
    snprintf(dir, sizeof dir, "/js/S/obs/c%zu", i);
    snprintf(name, sizeof name, "c%zu", i);
    struct consumer_store_options o = {.host = &r->host,
                                       .dir = dir,
                                       .stream = SLICE_LIT("S"),
                                       .name = slice_str(name),
                                       .meta = OLD_META,
                                       .keys = keys,
                                       .policy = {.ack = CONSUMER_ACK_EXPLICIT},
                                       .sync_interval_ns = interval};
    return consumer_store_open(&o, c, fault);
}

static struct consumer_store *open_one(struct rig *r, size_t i, int64_t interval)
{
    struct consumer_store *c = NULL;
    CU_ASSERT_EQUAL_FATAL(try_open(r, i, interval, &c), STORE_OK);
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

static uint64_t syncs_of(const struct rig *r)
{
    return sim_disk_counts(r->sim)->calls[SIM_SYNC] + sim_disk_counts(r->sim)->calls[SIM_SYNC_DIR];
}

static void let_run(struct rig *r)
{
    while (storage_run(r->storage) || storage_poll(r->host.port) > 0) {
    }
}

struct wait {
    struct consumer_store_waiter waiter; /* first */
    bool ended;
    enum store_rc rc;
};

static void on_durable(struct consumer_store_waiter *w, enum store_rc rc)
{
    ((struct wait *)w)->ended = true;
    ((struct wait *)w)->rc = rc;
}

static enum store_rc confirm(struct rig *r, struct consumer_store *c)
{
    struct wait w = {.waiter.done = on_durable};
    consumer_store_when_durable(c, &w.waiter, NOW);
    while (!w.ended)
        storage_wait(r->host.port);
    return w.rc;
}

/* Closes the consumer after the process or the power has gone, and starts again. */
static void lose(struct rig *r, struct consumer_store *c, bool power)
{
    (power ? sim_disk_crash : sim_disk_kill)(r->sim);
    if (c != NULL)
        (void)consumer_store_close(c, NOW);
    sim_disk_heal(r->sim);
    die(r, power);
}

static void begin(struct rig *r, uint64_t seed, bool encrypted)
{
    keys = encrypted ? (struct store_keys){.key = SLICE_LIT("k"), .info = SLICE_LIT("$G")}
                     : (struct store_keys){0};
    start(r, seed);
    up(r);
    storage_begin(r->storage);
}

/* ---- costs ---- */

static void test_many_consumers_and_a_message_share_one_fsync(void)
{
    struct rig r;
    static struct consumer_store *c[MANY];
    int64_t due;
    begin(&r, 1, false);
    put(&r, "a");
    CU_ASSERT_EQUAL(store_sync_now(r.s), STORE_OK);
    uint64_t syncs = syncs_of(&r), changing = sim_disk_counts(r.sim)->changing;
    for (size_t i = 0; i < MANY; i++) {
        c[i] = open_one(&r, i, 0);
        deliver(c[i]);
        CU_ASSERT_EQUAL(consumer_store_flush(c[i], NOW, &due), STORE_OK);
        CU_ASSERT(due == NOW + STEP && !consumer_store_is_saved(c[i]));
    }
    CU_ASSERT_EQUAL(sim_disk_counts(r.sim)->changing, changing); /* The owner's thread writes nothing. */
    put(&r, "a");
    CU_ASSERT_EQUAL(store_commit(r.s), STORE_OK);
    let_run(&r);
    CU_ASSERT(r.durable_seq == 2 && syncs_of(&r) == syncs + 1);
    sim_disk_crash(r.sim);
    for (size_t i = 0; i < MANY; i++) {
        CU_ASSERT_TRUE(consumer_store_is_saved(c[i]));
        (void)consumer_store_close(c[i], NOW);
    }
    die(&r, true);
    for (size_t i = 0; i < MANY; i++) {
        struct consumer_store *again = open_one(&r, i, 0);
        CU_ASSERT_EQUAL(delivered(again), 1);
        CU_ASSERT_EQUAL(consumer_store_close(again, NOW), STORE_OK);
    }
    stop(&r);
}

static uint64_t bytes_of_100_acks(uint64_t pending)
{
    struct rig r;
    begin(&r, 1, false);
    struct consumer_store *c = open_one(&r, 0, 0);
    for (uint64_t i = 0; i < pending; i++)
        deliver(c);
    CU_ASSERT_EQUAL(confirm(&r, c), STORE_OK);
    uint64_t before = sim_disk_counts(r.sim)->bytes_written;
    for (uint64_t seq = 2; seq <= 200; seq += 2)
        CU_ASSERT(consumer_store_acked(c, seq, seq) == STORE_OK && confirm(&r, c) == STORE_OK);
    uint64_t bytes = sim_disk_counts(r.sim)->bytes_written - before;
    lose(&r, c, true);
    c = open_one(&r, 0, 0);
    CU_ASSERT_EQUAL(consumer_store_state(c)->pending.count, pending - 100);
    (void)consumer_store_close(c, NOW);
    stop(&r);
    return bytes;
}

static void test_an_ack_costs_the_same_among_any_number_of_pending_messages(void)
{
    CU_ASSERT(bytes_of_100_acks(200000) < bytes_of_100_acks(200) * 5 / 4);
}

static void test_an_ack_does_not_pay_for_the_changes_before_it(void)
{
    struct rig r;
    int64_t due = NOW;
    begin(&r, 1, false);
    struct consumer_store *c = open_one(&r, 0, 0);
    deliver(c);
    CU_ASSERT_EQUAL(confirm(&r, c), STORE_OK);
    for (int i = 0; i < 50000; i++)
        deliver(c);
    while (due != STORE_TIME_NONE) {
        CU_ASSERT_EQUAL_FATAL(consumer_store_flush(c, due, &due), STORE_OK);
        let_run(&r);
    }
    uint64_t before = sim_disk_counts(r.sim)->bytes_written;
    CU_ASSERT(consumer_store_acked(c, 2, 2) == STORE_OK && confirm(&r, c) == STORE_OK);
    CU_ASSERT(sim_disk_counts(r.sim)->bytes_written - before < 3 * DISK_PAGE);
    (void)consumer_store_close(c, NOW);
    stop(&r);
}

static void test_the_log_stays_small(void)
{
    struct rig r;
    struct disk_stat st;
    begin(&r, 1, false);
    struct consumer_store *c = open_one(&r, 0, 0);
    for (uint64_t seq = 1; seq <= 100000; seq++) {
        deliver(c);
        if (seq > 100)
            CU_ASSERT_EQUAL(consumer_store_acked(c, seq - 100, seq - 100), STORE_OK);
        if (seq % 50 == 0)
            CU_ASSERT_EQUAL(confirm(&r, c), STORE_OK);
    }
    CU_ASSERT(disk_stat(r.disk, DIR "/o.log", &st) == 0 && st.size < 300000);
    (void)consumer_store_close(c, NOW);
    stop(&r);
}

/* ---- the log holds the state ---- */

static void change_by_chance(struct rig *r, struct consumer_store *c)
{
    struct rng *rng = sched_rng(r->sched, RNG_DISK);
    const struct consumer_state *s = consumer_store_state(c);
    uint64_t old = s->floor.stream + rng_below(rng, delivered(c) - s->floor.stream + 1) + 1;
    struct consumer_delivery again = {s->delivered.consumer + 1, old, 2 + rng_below(rng, 3), NOW};
    struct consumer_delivery next = {again.dseq, delivered(c) + 1, 1,
                                     rng_below(rng, 4) ? NOW : CONSUMER_WAITING};
    uint64_t pick = rng_below(rng, 100);
    if (pick < 60)
        (void)consumer_store_delivered(c, pick < 45 ? &next : &again);
    else if (pick < 90)
        (void)consumer_store_acked(c, s->delivered.consumer, old);
    else if (pick < 96)
        consumer_store_forget(c, old);
    else if (pick < 97)
        (void)consumer_store_reconcile(c, old);
    else if (pick < 98)
        (void)consumer_store_reset(c, old, NOW);
    else
        consumer_store_set_lasts_through(c, delivered(c) + 5);
}

static void test_any_changes_come_back(void)
{
    for (uint64_t seed = 0; seed < 40; seed++) {
        struct rig r;
        begin(&r, seed, seed & 1);
        const struct consumer_policy policy = {.ack = seed & 2 ? CONSUMER_ACK_ALL : CONSUMER_ACK_EXPLICIT,
                                               .max_deliver = 3};
        struct consumer_store *c = open_one(&r, 0, 0);
        for (int round = 0; round < 5; round++) {
            struct byte_buf want = {0}, got = {0};
            consumer_store_set_policy(c, &policy);
            for (int i = 1; i <= 300; i++) {
                change_by_chance(&r, c);
                if (i % 10 == 0)
                    CU_ASSERT_EQUAL(confirm(&r, c), STORE_OK);
            }
            uint64_t waiting = consumer_store_state(c)->waiting;
            consumer_state_encode(consumer_store_state(c), NOW, &want);
            lose(&r, c, round % 2);
            c = open_one(&r, 0, 0);
            consumer_state_encode(consumer_store_state(c), NOW, &got);
            CU_ASSERT(slice_eq(buf_view(&got), buf_view(&want)) &&
                      consumer_store_state(c)->waiting == waiting);
            buf_free(&want);
            buf_free(&got);
        }
        (void)consumer_store_close(c, NOW);
        stop(&r);
    }
}

/* ---- a whole life, cut or failing at each call ---- */

struct life {
    uint64_t confirmed, handed; /* deliveries */
    bool tried, updated;        /* the new document */
    bool leaving, removed;
    struct consumer_store *c;
};

static bool deliver_some(struct rig *r, struct life *l)
{
    for (int i = 0; i < 2; i++) {
        deliver(l->c);
        l->handed++;
        if (confirm(r, l->c) != STORE_OK)
            return false;
        l->confirmed++;
    }
    return true;
}

static void live(struct rig *r, struct life *l)
{
    if (try_open(r, 0, 0, &l->c) != STORE_OK || !deliver_some(r, l))
        return;
    l->tried = true;
    l->updated = consumer_store_write_meta(l->c, NEW_META, NOW) == STORE_OK && confirm(r, l->c) == STORE_OK;
    if (!l->updated || consumer_store_sync_now(l->c, NOW) != STORE_OK || !deliver_some(r, l))
        return;
    l->leaving = true;
    enum store_rc rc = consumer_store_destroy(l->c);
    l->c = NULL;
    storage_await_edits(r->storage, DIR);
    l->removed = rc == STORE_OK && storage_removal_error(r->storage, 0) == 0;
    let_run(r);
}

static void check_found(struct rig *r, const struct life *l)
{
    struct meta_file m;
    const struct hash_key sum = hash_key_consumer(SLICE_LIT("S"), SLICE_LIT("c0"));
    enum meta_fault found = meta_read(r->disk, DIR, &sum, true, &keys, SLICE_LIT("S.c0"), &m);
    bool is_old = slice_eq(buf_view(&m.json), OLD_META), is_new = slice_eq(buf_view(&m.json), NEW_META);
    meta_free(&m);
    if (found == META_MISSING) {
        CU_ASSERT(l->confirmed == 0 || l->leaving);
        return;
    }
    CU_ASSERT(found == META_GOOD && !l->removed);
    CU_ASSERT((is_old && !l->updated) || (is_new && l->tried));
    struct consumer_store *c = open_one(r, 0, 0);
    CU_ASSERT(fault[0] == 0 && delivered(c) >= l->confirmed && delivered(c) <= l->handed);
    (void)consumer_store_close(c, NOW);
}

/* With a journal of 1 byte every group begins a segment, so the files are synced all along. */
static void begin_life(struct rig *r, uint64_t seed, unsigned how)
{
    keys = how & 1 ? (struct store_keys){.key = SLICE_LIT("k"), .info = SLICE_LIT("$G")}
                   : (struct store_keys){0};
    start(r, seed);
    r->journal_bytes = how & 2 ? 1 : 0;
    up(r);
}

static void test_the_power_goes_in_each_call(void)
{
    for (unsigned how = 0; how < 16; how++) {
        bool cut = true;
        for (uint64_t n = 1; cut; n++) {
            struct rig r;
            struct life l = {0};
            begin_life(&r, n * 16 + how, how);
            sim_disk_cut_at(r.sim, n);
            live(&r, &l);
            cut = sim_disk_is_off(r.sim);
            CU_ASSERT(cut || l.removed);
            lose(&r, l.c, true);
            check_found(&r, &l);
            stop(&r);
        }
    }
}

static void test_each_call_fails(void)
{
    for (unsigned how = 0; how < 16; how++) {
        bool failed = true;
        for (uint64_t n = 0; failed; n++) {
            struct rig r;
            struct life l = {0};
            begin_life(&r, n * 16 + how, how);
            sim_disk_fail(r.sim, (struct sim_disk_rule){.ops = SIM_ALL_OPS,
                                                        .after = n,
                                                        .times = how & 4 ? 1 : 0,
                                                        .error = how & 4 ? -EIO : -ENOSPC});
            live(&r, &l);
            failed = sim_disk_counts(r.sim)->faults > 0;
            CU_ASSERT(failed || l.removed);
            lose(&r, l.c, how & 8);
            check_found(&r, &l);
            stop(&r);
        }
    }
}

static void test_a_failed_write_is_reported_and_repeated(void)
{
    struct rig r;
    int64_t due;
    begin(&r, 1, false);
    struct consumer_store *c = open_one(&r, 0, 0);
    deliver(c);
    sim_disk_fail(r.sim, (struct sim_disk_rule){.ops = SIM_OP(SIM_SYNC), .times = 1, .error = -ENOSPC});
    CU_ASSERT_EQUAL(confirm(&r, c), STORE_NO_SPACE);
    CU_ASSERT_EQUAL(consumer_store_flush(c, NOW, &due), STORE_NO_SPACE);
    let_run(&r);
    CU_ASSERT(consumer_store_flush(c, due, &due) == STORE_OK && due == STORE_TIME_NONE);
    lose(&r, c, true);
    c = open_one(&r, 0, 0);
    CU_ASSERT_EQUAL(delivered(c), 1);
    (void)consumer_store_close(c, NOW);
    stop(&r);
}

/* The old removal is still in the journal, and must not take the successor's writes that are not. */
static void test_a_name_is_used_again(void)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct rig r;
        begin(&r, seed, false);
        struct consumer_store *c = open_one(&r, 0, 0);
        CU_ASSERT_EQUAL(consumer_store_reset(c, 70, NOW), STORE_OK);
        CU_ASSERT_EQUAL(consumer_store_destroy(c), STORE_OK);
        c = open_one(&r, 0, INTERVAL);
        CU_ASSERT_FALSE(consumer_store_has_state(c));
        for (int i = 0; i < 3; i++) {
            deliver(c);
            CU_ASSERT_EQUAL(confirm(&r, c), STORE_OK);
        }
        lose(&r, c, seed % 2);
        c = open_one(&r, 0, 0);
        CU_ASSERT(delivered(c) == 3 || (seed % 2 && delivered(c) >= 1 && delivered(c) < 3));
        (void)consumer_store_close(c, NOW);
        stop(&r);
    }
}

/* ---- with a sync interval ---- */

static void test_a_sync_interval_costs_one_fsync_and_bounds_the_loss(void)
{
    for (uint64_t seed = 0; seed < 4 * SEEDS; seed++) {
        struct rig r;
        int64_t due;
        begin(&r, seed, seed & 2);
        struct consumer_store *c = open_one(&r, 0, INTERVAL);
        CU_ASSERT(consumer_store_reset(c, 0, NOW) == STORE_OK && confirm(&r, c) == STORE_OK);
        uint64_t syncs = syncs_of(&r);
        for (int i = 1; i <= 20; i++) {
            deliver(c);
            CU_ASSERT_EQUAL(confirm(&r, c), STORE_OK);
            if (i != 10)
                continue;
            CU_ASSERT(consumer_store_flush(c, NOW, &due) == STORE_OK && due == NOW + INTERVAL);
            CU_ASSERT_EQUAL(syncs_of(&r), syncs);
            CU_ASSERT_EQUAL(consumer_store_flush(c, due, NULL), STORE_OK);
            let_run(&r);
        }
        CU_ASSERT_EQUAL(syncs_of(&r), syncs + 1);
        lose(&r, c, seed & 1);
        c = open_one(&r, 0, INTERVAL);
        CU_ASSERT(fault[0] == 0 && delivered(c) >= (seed & 1 ? 10 : 20));
        (void)consumer_store_close(c, NOW);
        stop(&r);
    }
}

/* Confirms a delivery while the storage does not run. */
static void deliver_and_confirm_at_once(struct consumer_store *c)
{
    static struct wait w;
    w = (struct wait){.waiter.done = on_durable};
    deliver(c);
    consumer_store_when_durable(c, &w.waiter, NOW);
    CU_ASSERT(w.ended && w.rc == STORE_OK);
}

/* The process ends before the checkpoint is in the journal, after that, or after the store has seen it end.
 * Each life starts with what the one before has left, and the first has no state yet. */
static void test_a_kill_during_a_checkpoint_keeps_what_was_confirmed(void)
{
    for (uint64_t seed = 0; seed < 8 * SEEDS; seed++) {
        struct rig r;
        uint64_t synced = 0;
        begin(&r, seed, seed & 1);
        struct rng *rng = sched_rng(r.sched, RNG_DISK);
        struct consumer_store *c = open_one(&r, 0, INTERVAL);
        CU_ASSERT_EQUAL(confirm(&r, c), STORE_OK);
        for (int life = 0; life < 6; life++) {
            uint64_t progress = rng_below(rng, 4);
            bool power = rng_below(rng, 4) == 0;
            deliver_and_confirm_at_once(c);
            CU_ASSERT_EQUAL(consumer_store_flush(c, NOW + INTERVAL, NULL), STORE_OK);
            CU_ASSERT_FALSE(consumer_store_is_saved(c));
            synced = progress > 0 ? delivered(c) : synced;
            deliver_and_confirm_at_once(c);
            CU_ASSERT_EQUAL(consumer_store_acked(c, delivered(c), delivered(c)), STORE_OK);
            if (progress > 0)
                storage_run(r.storage);
            deliver_and_confirm_at_once(c);
            if (progress > 1)
                storage_poll(r.host.port);
            if (progress > 2)
                deliver_and_confirm_at_once(c);
            uint64_t confirmed = delivered(c), pending = consumer_store_state(c)->pending.count;
            lose(&r, c, power);
            c = open_one(&r, 0, INTERVAL);
            CU_ASSERT(fault[0] == 0 && delivered(c) >= synced && delivered(c) <= confirmed);
            CU_ASSERT(power ||
                      (delivered(c) == confirmed && consumer_store_state(c)->pending.count == pending));
        }
        (void)consumer_store_close(c, NOW);
        stop(&r);
    }
}

/* ---- o.dat and the log disagree ---- */

static void test_a_bad_state_file_falls_back_to_the_log(void)
{
    static const struct {
        slice bytes;
        const char *fault;
        uint64_t delivered;
    } cases[] = {
        {{(const uint8_t *)"", 0}, "empty state file", 5},
        {{(const uint8_t *)"\26\2\0\0\5", 5}, "torn state file", 5},
        {{(const uint8_t *)"\0\0\0\0\0\0\0\0", 8}, "corrupt state file", 5},
        {{(const uint8_t *)"\26\2\11\11\11\11\0\0", 8}, "", 9}, /* Another server has written it. */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct rig r;
        begin(&r, i, false);
        struct consumer_store *c = open_one(&r, 0, 0);
        for (int n = 0; n < 5; n++)
            deliver(c);
        CU_ASSERT_EQUAL(consumer_store_close(c, NOW), STORE_OK);
        down(&r);
        CU_ASSERT_EQUAL(files_write(r.disk, DIR "/o.dat", cases[i].bytes, DIR), STORE_OK);
        up(&r);
        for (int opened = 0; opened < 2; opened++) { /* The first close repairs the file. */
            c = open_one(&r, 0, 0);
            CU_ASSERT_STRING_EQUAL(fault, opened == 0 ? cases[i].fault : "");
            CU_ASSERT_EQUAL(delivered(c), cases[i].delivered);
            (void)consumer_store_close(c, NOW);
        }
        stop(&r);
    }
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

/* A member tells the incarnations of a consumer apart by this time. */
static void test_the_creation_time_is_read_after_queued_edits(void)
{
    struct rig r;
    struct consumer_store *c = NULL;
    begin(&r, 1, false);
    const struct store_root root = {.disk = r.host.disk, .dir = "/js", .storage = r.storage};
    const struct stored_account account = {.root = &root, .name = SLICE_LIT("A")};
    const struct consumer_store_options o = {
        .host = &r.host,
        .dir = "/js/A/streams/S/obs/C",
        .stream = SLICE_LIT("S"),
        .name = SLICE_LIT("C"),
        .meta = SLICE_LIT("{\"Created\":\"1970-01-01T00:00:01Z\",\"Name\":\"C\"}")};
    sim_disk_mkdirs(r.sim, "/js/A/streams/S/obs");
    CU_ASSERT_EQUAL_FATAL(consumer_store_open(&o, &c, fault), STORE_OK);
    CU_ASSERT_EQUAL(confirm(&r, c), STORE_OK);
    CU_ASSERT_EQUAL(stored_created(account, o.stream, o.name), 1000000000);
    CU_ASSERT_EQUAL(consumer_store_destroy(c), STORE_OK);
    CU_ASSERT_EQUAL(stored_created(account, o.stream, o.name), STORE_TIME_NONE);
    let_run(&r);
    stop(&r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_the_creation_time_is_read_after_queued_edits),
    UNIT_TEST(test_many_consumers_and_a_message_share_one_fsync),
    UNIT_TEST(test_an_ack_costs_the_same_among_any_number_of_pending_messages),
    UNIT_TEST(test_an_ack_does_not_pay_for_the_changes_before_it),
    UNIT_TEST(test_the_log_stays_small),
    UNIT_TEST(test_any_changes_come_back),
    UNIT_TEST(test_the_power_goes_in_each_call),
    UNIT_TEST(test_each_call_fails),
    UNIT_TEST(test_a_failed_write_is_reported_and_repeated),
    UNIT_TEST(test_a_name_is_used_again),
    UNIT_TEST(test_a_sync_interval_costs_one_fsync_and_bounds_the_loss),
    UNIT_TEST(test_a_kill_during_a_checkpoint_keeps_what_was_confirmed),
    UNIT_TEST(test_a_bad_state_file_falls_back_to_the_log),
    UNIT_TEST(test_beside_a_thread),
};

UNIT_MAIN("store consumer jobs", tests)
