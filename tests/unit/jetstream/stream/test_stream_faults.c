/* A stream on a disk that fails and a machine that loses its power: what was acknowledged is there, and who
 * publishes again after an error is never told "duplicate" of a message that is nowhere.
 *
 * Publishers repeat what they have no good answer for, under the same id. Each answer is a promise, which is
 * looked after until the end. With a deliberate mistake between store and stream the same histories must
 * break it. */
#include "unit.h"
#include "sim/sim_disk.h"
#include "jetstream/stream/stream.h"
#include "store/file_store.h"

#include <inttypes.h>
#include <stdlib.h>

#define SEEDS     150
#define STEPS     400
#define MESSAGES  2000
#define BATCH_MAX 5
#define NOW       1795500000000000000LL

enum mistake {
    NO_MISTAKE,
    TELL_AT_ONCE,  /* the store says that all is safe when it is not */
    HIDE_FAILURES, /* nobody tells the stream that a write has failed */
};

struct message {
    uint64_t promised; /* the sequence that its publisher was told; 0: none yet */
    unsigned batch;    /* the messages of one have the same number, in a row; 0: none */
    bool waits;        /* for an answer */
    bool leaves;       /* its removal was asked for: until that is answered nobody knows */
    bool removed;
    bool damaged; /* of the first one of a batch */
};

struct world {
    struct sched *sched;
    struct sim_disk *sim;
    struct storage *storage;
    struct store_host host;
    struct stream *stream;
    struct store *store;
    struct store_hooks hooks; /* the stream's */
    struct store_ops ops;
    struct ledger batches;
    enum mistake mistake;
    int64_t now;
    struct message messages[MESSAGES];
    size_t count;
    uint64_t lost_first, lost_last; /* what the store has found damaged */
    unsigned broken;                /* promises */
    unsigned acks, duplicates, errors, crashes;
};

/* ---- promises ---- */

static bool holds(struct world *w, size_t i, uint64_t seq)
{
    struct store_msg m;
    char want[32];
    snprintf(want, sizeof(want), "%zu", i);
    return store_load(w->store, seq, &m) == STORE_OK && slice_eq_str(m.data, want);
}

static void on_answer(void *ctx, const struct stream_message *m)
{
    struct world *w = ctx;
    char text[256], *at;
    snprintf(text, sizeof(text), "%.*s", (int)m->subject.len, (const char *)m->subject.ptr);
    size_t i = strtoull(text, NULL, 10);
    snprintf(text, sizeof(text), "%.*s", (int)m->data.len, (const char *)m->data.ptr);
    w->messages[i].waits = false;
    if (text[0] == 0)
        return; /* part of a batch */
    if (strstr(text, "\"error\"") != NULL || (at = strstr(text, "\"seq\":")) == NULL) {
        w->errors++;
        return;
    }
    uint64_t seq = strtoull(at + 6, NULL, 10);
    w->acks++;
    w->duplicates += strstr(text, "duplicate") != NULL;
    for (size_t first = i; w->messages[i].batch != 0 && w->messages[first].batch == w->messages[i].batch;
         first--)
        w->messages[first].promised = seq - (i - first);
    w->messages[i].promised = seq;
}

static void broken(struct world *w, const char *what, size_t which, uint64_t detail)
{
    if (w->broken++ == 0 && w->mistake == NO_MISTAKE)
        fprintf(stderr, "%s %zu, %" PRIu64 "\n", what, which, detail);
}

static void check_promises(struct world *w)
{
    for (size_t i = 1; i < w->count; i++) {
        const struct message *m = &w->messages[i];
        if (m->promised != 0 && m->leaves == m->removed && holds(w, i, m->promised) == m->removed) {
            broken(w, "message", i, m->promised);
        }
    }
}

/* Of a batch all messages are there, or none; but for what the store has found damaged: a failed write may
 * have left a hole, and a power cut right after it leaves that to the next start. */
static void check_batches(struct world *w)
{
    struct store_state st;
    struct store_msg m;
    size_t found[MESSAGES] = {0}, size[MESSAGES] = {0};
    store_state(w->store, &st);
    for (uint64_t seq = st.first; st.msgs > 0 && seq <= st.last; seq++) {
        if (store_load(w->store, seq, &m) != STORE_OK)
            continue;
        char text[32];
        snprintf(text, sizeof(text), "%.*s", (int)m.data.len, (const char *)m.data.ptr);
        unsigned batch = w->messages[strtoull(text, NULL, 10)].batch;
        found[batch]++;
        if (seq + BATCH_MAX >= w->lost_first && seq <= w->lost_last + BATCH_MAX)
            w->messages[batch].damaged = true;
    }
    for (size_t i = 1; i < w->count; i++)
        size[w->messages[i].batch]++;
    for (size_t b = 1; b < w->count; b++) {
        if (found[b] != 0 && found[b] != size[b] && !w->messages[b].damaged)
            broken(w, "batch", b, found[b]);
    }
}

/* ---- the stream ---- */

static void on_message(void *ctx, const struct stream_message *m)
{
    (void)ctx;
    (void)m;
}
static void on_batch(void *ctx, slice batch, const char *reason)
{
    (void)ctx;
    (void)batch;
    (void)reason;
}
static void on_log(void *ctx, int level, const char *line)
{
    (void)ctx;
    (void)level;
    (void)line;
}
static void on_wake_at(void *ctx, int64_t at)
{
    (void)ctx;
    (void)at;
}
static void on_wake(void *ctx)
{
    (void)ctx;
}
static void on_help(void *ctx)
{
    storage_run(((struct world *)ctx)->storage);
}
static bool has_room(void *ctx, bool replaces)
{
    (void)replaces;
    (void)ctx;
    return true;
}
static enum js_error reserve(void *ctx, int64_t bytes)
{
    (void)ctx;
    (void)bytes;
    return JS_OK;
}
static void changed(void *ctx, int64_t bytes)
{
    (void)ctx;
    (void)bytes;
}

static void on_progress(void *ctx, struct store_progress p, enum store_rc rc)
{
    struct world *w = ctx;
    if (w->mistake != HIDE_FAILURES || rc == STORE_OK)
        w->hooks.progress(w->hooks.ctx, p, rc);
}

static void on_lost(void *ctx, struct store_lost what)
{
    struct world *w = ctx;
    w->lost_first = w->lost_first == 0 || what.first < w->lost_first ? what.first : w->lost_first;
    w->lost_last = what.last > w->lost_last ? what.last : w->lost_last;
}

static void on_changed(void *ctx, int64_t msgs, int64_t bytes, uint64_t seq, slice subject)
{
    struct world *w = ctx;
    w->hooks.changed(w->hooks.ctx, msgs, bytes, seq, subject);
}

static void all_is_safe(struct store *s, struct store_progress *p)
{
    struct store_state st;
    store_state(s, &st);
    *p = (struct store_progress){1, 1, st.last, 0};
}

/* false: the disk did not let it; then the machine starts once more. */
static bool up(struct world *w)
{
    static const struct stream_config config = {.name = {(const uint8_t *)"S", 1},
                                                .max_msgs = -1,
                                                .max_bytes = -1,
                                                .max_msgs_per_subject = -1,
                                                .max_msg_size = -1,
                                                .allow_atomic = true,
                                                .duplicate_window = 120000000000};
    struct storage_options so = {
        .disk = sim_disk_base(w->sim), .dir = "/js", .wake = on_wake, .wake_ctx = w, .help = on_help};
    struct stream_options o = {
        .config = &config,
        .max_payload = 1 << 20,
        .sink = {.ctx = w,
                 .answer = on_answer,
                 .republish = on_message,
                 .batch_abandoned = on_batch,
                 .log = on_log,
                 .wake_at = on_wake_at},
        .quota = {w, has_room, reserve, changed},
        .atomic_batches = &w->batches,
    };
    w->storage = NULL;
    w->stream = NULL;
    w->store = NULL;
    if (storage_open(&so, &w->storage) != 0)
        return false;
    w->host = (struct store_host){.disk = so.disk,
                                  .port = storage_port_new(w->storage, NULL, NULL),
                                  .cache = store_cache_new(1 << 20),
                                  .random = sched_bytes,
                                  .random_ctx = w->sched};
    w->stream = stream_new(&o);
    w->hooks = stream_store_hooks(w->stream);
    struct file_store_options f = {
        .host = &w->host,
        .dir = "/js/S",
        .name = config.name,
        .meta = SLICE_LIT("{}"),
        .limits = stream_store_limits(&config),
        .hooks = {.ctx = w, .progress = on_progress, .changed = on_changed, .lost = on_lost},
        .block_size = 2000,
        .track_subjects = true,
        .now = w->now};
    if (file_store_open(&f, &w->store) != STORE_OK) {
        w->store = NULL;
        return false;
    }
    if (w->mistake == TELL_AT_ONCE) {
        w->ops = *w->store->ops;
        w->ops.progress = all_is_safe;
        w->store->ops = &w->ops;
    }
    stream_open(w->stream, w->store, w->now);
    while (!stream_ready(w->stream))
        stream_turn(w->stream, w->now);
    return true;
}

static void down(struct world *w)
{
    if (w->stream != NULL)
        (void)stream_end(w->stream);
    if (w->store != NULL)
        (void)store_close(w->store, w->now);
    if (w->stream != NULL)
        stream_free(w->stream);
    if (w->storage == NULL)
        return;
    storage_port_free(w->host.port);
    storage_close(w->storage);
    store_cache_free(w->host.cache);
}

/* ---- what happens to it ---- */

static void crash(struct world *w)
{
    w->crashes++;
    if (!sim_disk_is_off(w->sim))
        (sched_below(w->sched, 4) == 0 ? sim_disk_kill : sim_disk_crash)(w->sim);
    sim_disk_heal(w->sim);
    do {
        down(w);
        sim_disk_cut_at(w->sim, 0);
        sim_disk_start(w->sim);
    } while (!up(w));
    for (size_t i = 1; i < w->count; i++)
        w->messages[i].waits = false; /* the connections are gone */
    check_promises(w);
    check_batches(w);
}

static void publish(struct world *w, size_t i, unsigned number, bool last)
{
    char reply[24], hdr[200], data[24];
    unsigned batch = w->messages[i].batch;
    int n = snprintf(hdr, sizeof(hdr), "NATS/1.0\r\nNats-Msg-Id: %zu\r\n", i);
    if (batch != 0)
        n += snprintf(hdr + n, sizeof(hdr) - (size_t)n, "Nats-Batch-Id: %u\r\nNats-Batch-Sequence: %u\r\n%s",
                      batch, number, last ? "Nats-Batch-Commit: 1\r\n" : "");
    n += snprintf(hdr + n, sizeof(hdr) - (size_t)n, "\r\n");
    snprintf(reply, sizeof(reply), "%zu", i);
    snprintf(data, sizeof(data), "%zu", i);
    const struct stream_publish p = {.message = {.subject = SLICE_LIT("s"),
                                                 .reply = slice_str(reply),
                                                 .hdr = slice_make(hdr, (size_t)n),
                                                 .data = slice_str(data)}};
    w->messages[i].waits = true;
    CU_ASSERT_TRUE(stream_publish(w->stream, &p, ++w->now));
}

/* A new message, a new batch, or one that got no good answer once more. */
static void publish_something(struct world *w)
{
    size_t i = w->count, size = sched_below(w->sched, 5) == 0 ? 2 + sched_below(w->sched, BATCH_MAX - 1) : 1;
    if (w->count > 1 && sched_below(w->sched, 3) == 0) {
        i = 1 + sched_below(w->sched, w->count - 1);
        if (w->messages[i].promised == 0 && !w->messages[i].waits && w->messages[i].batch == 0)
            publish(w, i, 0, false);
        return;
    }
    if (w->count + size > MESSAGES)
        return;
    w->count += size;
    for (size_t k = 0; k < size; k++)
        w->messages[i + k].batch = size == 1 ? 0 : (unsigned)i;
    for (size_t k = 0; k < size; k++)
        publish(w, i + k, (unsigned)k + 1, k + 1 == size);
}

static void on_removed(void *ctx, const struct js_failure *failure, uint64_t count)
{
    (void)count;
    if (failure == NULL)
        ((struct message *)ctx)->removed = true;
}

static void remove_something(struct world *w)
{
    struct message *m = &w->messages[1 + sched_below(w->sched, w->count)];
    if (m->promised == 0 || m->leaves || m->batch != 0)
        return;
    m->leaves = true;
    stream_remove(w->stream, m->promised, false, on_removed, m, w->now);
}

static void fail_something(struct world *w)
{
    static const unsigned ops[] = {SIM_OP(SIM_SYNC), SIM_OP(SIM_WRITE), SIM_OP(SIM_SYNC) | SIM_OP(SIM_WRITE)};
    sim_disk_heal(w->sim);
    sim_disk_fail(w->sim, (struct sim_disk_rule){.ops = ops[sched_below(w->sched, 3)],
                                                 .after = sched_below(w->sched, 6),
                                                 .times = 1 + sched_below(w->sched, 3),
                                                 .error = -EIO});
}

static void step(struct world *w)
{
    switch (sched_below(w->sched, 16)) {
    case 0:
        storage_run(w->storage);
        break;
    case 1:
    case 2:
        while (storage_run(w->storage)) {
        }
        storage_poll(w->host.port);
        break;
    case 3:
        remove_something(w);
        break;
    case 4:
        if (sched_below(w->sched, 4) == 0)
            fail_something(w);
        break;
    case 5:
        if (sched_below(w->sched, 6) == 0)
            sim_disk_cut_at(w->sim, 1 + sched_below(w->sched, 20));
        break;
    default:
        publish_something(w);
    }
    if (sched_below(w->sched, 2) == 0)
        stream_turn(w->stream, w->now);
    if (sim_disk_is_off(w->sim) || sched_below(w->sched, 100) == 0)
        crash(w);
}

static void begin(struct world *w, uint64_t seed, enum mistake mistake)
{
    *w = (struct world){.sched = sched_new(seed), .now = NOW, .count = 1, .mistake = mistake};
    w->sim = sim_disk_new(w->sched);
    ledger_init(&w->batches, LEDGER_UNLIMITED);
    sim_disk_mkdirs(w->sim, "/js");
    CU_ASSERT_TRUE_FATAL(up(w));
}

static void end(struct world *w)
{
    down(w);
    sim_disk_free(w->sim);
    sched_free(w->sched);
}

static void live(struct world *w, uint64_t seed, enum mistake mistake)
{
    begin(w, seed, mistake);
    for (int i = 0; i < STEPS; i++)
        step(w);
    crash(w);
    end(w);
}

static void test_promises(void)
{
    struct world *w = malloc(sizeof(*w));
    unsigned acks = 0, duplicates = 0, errors = 0;
    for (uint64_t seed = getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : 1; seed <= SEEDS; seed++) {
        live(w, seed, NO_MISTAKE);
        CU_ASSERT_EQUAL(w->broken, 0);
        if (w->broken > 0)
            fprintf(stderr, "seed %" PRIu64 ": %u promises broken\n", seed, w->broken);
        acks += w->acks;
        duplicates += w->duplicates;
        errors += w->errors;
    }
    CU_ASSERT_TRUE(acks > 1000 && duplicates > 10 && errors > 10); /* else this shows nothing */
    free(w);
}

/* The same histories find a mistake. */
static void test_mistakes(void)
{
    struct world *w = malloc(sizeof(*w));
    for (enum mistake m = TELL_AT_ONCE; m <= HIDE_FAILURES; m++) {
        unsigned broken = 0;
        for (uint64_t seed = 1; seed <= SEEDS && broken == 0; seed++) {
            live(w, seed, m);
            broken += w->broken;
        }
        CU_ASSERT_TRUE(broken > 0);
    }
    free(w);
}

#define PART(id, n)         "Nats-Batch-Id: " #id "\r\nNats-Batch-Sequence: " #n "\r\n"
#define SCHEDULER(of, next) "Nats-Scheduler: " of "\r\nNats-Schedule-Next: " next "\r\n"
#define FIRED               SCHEDULER("gone", "purge")
#define SOURCED             "Nats-Stream-Source: O 1 > > s\r\n"

/* Each store has a message on "timer", and then these. An empty text stands for a skipped sequence. */
static void test_only_an_unfinished_batch_is_cut_off(void)
{
    static const struct {
        uint64_t last; /* after the next start */
        const char *headers[3];
    } cases[] = {
        {1, {PART(a, 1), PART(a, 2)}},
        {1, {PART(a, 1), "", PART(a, 3)}},
        {1, {PART(a, 1), PART(a, 2) FIRED}}, /* a client's batch that cancels schedules */
        {1, {PART(a, 1) SCHEDULER("timer", "purge")}},
        {1, {SCHEDULER("gone", "purge") PART(a, 1)}},
        {2, {PART(a, 1) FIRED}},
        {2, {PART(a, 2) FIRED}},
        {2, {PART(a, 1) SCHEDULER("timer", "2030-01-01T00:00:00Z")}},
        {4, {PART(a, 1) FIRED, PART(a, 2) FIRED, PART(a, 3) FIRED}},
        {3, {PART(a, 1) SOURCED, PART(a, 2) SOURCED}},
        {3, {PART(a, 1) FIRED, PART(a, 2) SCHEDULER("timer", "purge")}}, /* a crash before its removal */
        {2, {PART(a, 2)}},
        {3, {PART(a, 1), PART(b, 2)}},
        {3, {PART(a, 2), PART(a, 2)}},
        {3, {PART(a, 1) "Nats-Batch-Commit: 1\r\n", PART(a, 2)}},
        {3, {PART(a, 1), ""}},
    };
    static struct world w;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct store_append a = {.ts = NOW, .subject = SLICE_LIT("timer")};
        struct store_state st;
        char hdr[256];
        uint64_t seq;
        begin(&w, 1, NO_MISTAKE);
        CU_ASSERT_EQUAL(store_append(w.store, &a, NOW, &seq), STORE_OK);
        for (size_t k = 0; k < 3 && cases[i].headers[k] != NULL; k++) {
            snprintf(hdr, sizeof hdr, "NATS/1.0\r\n%s\r\n", cases[i].headers[k]);
            a = (struct store_append){.ts = NOW, .subject = SLICE_LIT("s"), .hdr = slice_str(hdr)};
            bool skips = cases[i].headers[k][0] == 0;
            CU_ASSERT_EQUAL(skips ? store_pass_over(w.store, NOW) : store_append(w.store, &a, NOW, &seq),
                            STORE_OK);
        }
        down(&w);
        CU_ASSERT_TRUE_FATAL(up(&w));
        store_state(w.store, &st);
        if (st.last != cases[i].last)
            printf("case %zu ends at %" PRIu64 "\n", i, st.last);
        CU_ASSERT_EQUAL(st.last, cases[i].last);
        end(&w);
    }
}

#define LONG_BATCH 100 /* It fills several blocks. */

static void break_disk(struct world *w, unsigned after)
{
    const unsigned ops = SIM_OP(SIM_SYNC) | SIM_OP(SIM_WRITE) | SIM_OP(SIM_TRUNCATE) | SIM_OP(SIM_UNLINK);
    sim_disk_fail(w->sim,
                  (struct sim_disk_rule){.ops = ops, .after = after, .times = 1000000, .error = -EIO});
}

/* Returns 1 if the store ends within the batch, which no consumer or get may then see. */
static unsigned check_part_is_hidden(struct world *w)
{
    struct store_state st;
    store_state(w->store, &st);
    bool has_part = st.last > 1 && st.last <= LONG_BATCH;
    CU_ASSERT(stream_visible(w->stream) % LONG_BATCH <= 1);
    CU_ASSERT(!has_part || stream_read_error(w->stream) != STORE_OK);
    return has_part;
}

static void test_a_batch_that_cannot_be_cut_off_stays_hidden(void)
{
    static struct world w;
    unsigned parts = 0;
    uint64_t seq;
    for (unsigned run = 0; run < 24; run++) {
        begin(&w, 1, NO_MISTAKE);
        CU_ASSERT_EQUAL(
            store_append(w.store, &(struct store_append){.ts = NOW, .subject = SLICE_LIT("s")}, NOW, &seq),
            STORE_OK);
        stream_turn(w.stream, w.now);
        while (storage_run(w.storage))
            storage_poll(w.host.port);
        break_disk(&w, run);
        for (unsigned n = 1; n <= LONG_BATCH; n++) {
            w.messages[n].batch = 1;
            publish(&w, n, n, n == LONG_BATCH);
        }
        do {
            storage_poll(w.host.port);
            stream_turn(w.stream, w.now);
            parts += check_part_is_hidden(&w);
        } while (storage_run(w.storage));
        sim_disk_heal(w.sim);
        end(&w);
    }
    CU_ASSERT(parts > 0);
}

UNIT_ENTRY(argc, argv)
{
    static const struct unit_test tests[] = {
        UNIT_TEST(test_promises),
        UNIT_TEST(test_mistakes),
        UNIT_TEST(test_only_an_unfinished_batch_is_cut_off),
        UNIT_TEST(test_a_batch_that_cannot_be_cut_off_stays_hidden),
    };
    return unit_run("stream_faults", tests, sizeof(tests) / sizeof(tests[0]), argc, argv);
}
