/* A consumer with several replicas: what its leader tells waits for the log, and the next leader goes on. The
 * log is a list here that gives everything back when the test says so. */
#include "jetstream/group_log/consumer_group.h"
#include "jetstream/group_log/entry.h"
#include "unit/jetstream/consumer/consumer_rig.h"

enum { REPLICAS = 3, LOG_MAX = 200 };

struct world;

struct replica {
    struct world *w;
    struct consumer_group *group;
    struct consumer_store *state;
    uint64_t settled; /* the last one */
    struct byte_buf snapshot;
    unsigned snapshots;
    uint64_t applied;
    bool unable; /* to lead */
    bool may_stop;
};

struct world {
    struct rig rig;
    struct replica replicas[REPLICAS];
    const char *config;
    struct {
        uint8_t type;
        struct byte_buf data;
    } log[LOG_MAX];
    size_t proposed, committed;
    uint64_t index;
    unsigned given_away;
};

static enum raft_rc propose(void *ctx, uint64_t term, const struct raft_entry *entries, size_t count)
{
    struct world *w = ((struct replica *)ctx)->w;
    (void)term;
    CU_ASSERT_FATAL(w->proposed + count <= LOG_MAX);
    for (size_t i = 0; i < count; i++) {
        w->log[w->proposed].type = entries[i].type;
        buf_slice(&w->log[w->proposed++].data, entries[i].data);
    }
    return RAFT_OK;
}

static void applied(void *ctx, uint64_t processed, uint64_t up_to)
{
    struct replica *r = ctx;
    CU_ASSERT_EQUAL(processed, up_to);
    r->applied = up_to;
}

static enum raft_rc snapshot(void *ctx, slice state, bool force)
{
    struct replica *r = ctx;
    (void)force;
    r->snapshot.len = 0;
    r->snapshots++;
    buf_slice(&r->snapshot, state);
    return RAFT_OK;
}

static void step_down(void *ctx)
{
    ((struct replica *)ctx)->w->given_away++;
}

static void trouble(void *ctx, const char *why)
{
    if (((struct replica *)ctx)->may_stop)
        return;
    CU_FAIL("trouble");
    fprintf(stderr, "%s\n", why);
}

static void wake(void *ctx)
{
    (void)ctx; /* turns are taken until nothing changes */
}

static bool lead(void *ctx, struct consumer_store *state)
{
    struct replica *r = ctx;
    struct rig *rig = &r->w->rig;
    if (r->unable)
        return false;
    if (state == NULL) {
        consumer_free(rig->c);
        rig->c = NULL;
        return true;
    }
    const struct consumer_options o = {.stream = &rig->view,
                                       .sink = consumer_group_effects(r->group, &rig_sink, rig),
                                       .ctx = r->group,
                                       .state = state,
                                       .config = rig_config(rig, r->w->config),
                                       .name = SLICE_LIT("c"),
                                       .created = rig->now};
    rig->c = consumer_new(&o, rig->now);
    CU_ASSERT_PTR_NOT_NULL_FATAL(rig->c);
    consumer_group_join(r->group, rig->c);
    return true;
}

static void settled(void *ctx, uint64_t seq)
{
    ((struct replica *)ctx)->settled = seq;
}

static bool with_older; /* servers among the members */

static bool notes_requests(void *ctx)
{
    (void)ctx;
    return !with_older;
}

static enum consumer_ack ack_policy = CONSUMER_ACK_EXPLICIT;

static void open_replica(struct replica *r)
{
    char why[64];
    const struct consumer_store_options o = {.policy = {.ack = ack_policy}};
    CU_ASSERT_EQUAL_FATAL(consumer_store_open(&o, &r->state, why), STORE_OK);
    static const struct consumer_stream one_clock = {.wall_offset = 0};
    const struct consumer_group_options g = {.sink = {r, propose, applied, snapshot, step_down, trouble, wake,
                                                      lead, settled, notes_requests, NULL, NULL},
                                             .stream = &one_clock,
                                             .state = r->state,
                                             .policy = o.policy,
                                             .keeps_interest = true};
    r->group = consumer_group_new(&g);
    CU_ASSERT_PTR_NOT_NULL_FATAL(r->group);
}

static void start(struct world *w, const char *config)
{
    memset(w, 0, sizeof *w);
    rig_stream(&w->rig, false, "{\"name\":\"S\",\"subjects\":[\"a.>\"],\"retention\":\"interest\"}");
    w->config = config;
    for (int i = 0; i < REPLICAS; i++) {
        w->replicas[i].w = w;
        open_replica(&w->replicas[i]);
    }
}

static void turns(struct world *w)
{
    for (int i = 0; i < 4; i++) {
        for (int k = 0; k < REPLICAS; k++)
            consumer_group_turn(w->replicas[k].group, w->rig.now);
        turn(&w->rig);
    }
}

/* All that was proposed, to all replicas, an index each. */
static void commit(struct world *w)
{
    turns(w);
    while (w->committed < w->proposed) {
        const struct raft_entry e = {w->log[w->committed].type, buf_view(&w->log[w->committed].data)};
        w->committed++;
        w->index++;
        for (int k = 0; k < REPLICAS; k++)
            consumer_group_committed(w->replicas[k].group, w->index, &e, 1);
        turns(w);
    }
}

static void choose(struct world *w, int leader, uint64_t term)
{
    w->index++;
    for (int k = 0; k < REPLICAS; k++) {
        consumer_group_committed(w->replicas[k].group, w->index, NULL, 0);
        if (k != leader)
            consumer_group_on_leader_change(w->replicas[k].group, false, 0);
    }
    turns(w);
    consumer_group_on_leader_change(w->replicas[leader].group, true, term);
    commit(w);
}

static void stop(struct world *w)
{
    for (int k = 0; k < REPLICAS; k++)
        consumer_group_on_leader_change(w->replicas[k].group, false, 0);
    turns(w);
    for (int k = 0; k < REPLICAS; k++) {
        struct replica *r = &w->replicas[k];
        const struct consumer_state *a = consumer_store_state(w->replicas[0].state),
                                    *b = consumer_store_state(r->state);
        CU_ASSERT_EQUAL(a->delivered.consumer, b->delivered.consumer);
        CU_ASSERT_EQUAL(a->delivered.stream, b->delivered.stream);
        CU_ASSERT_EQUAL(a->floor.stream, b->floor.stream);
        CU_ASSERT_EQUAL(a->pending.count, b->pending.count);
    }
    for (int k = 0; k < REPLICAS; k++) {
        consumer_group_free(w->replicas[k].group);
        (void)consumer_store_close(w->replicas[k].state, w->rig.now);
        buf_free(&w->replicas[k].snapshot);
    }
    for (size_t i = 0; i < LOG_MAX; i++)
        buf_free(&w->log[i].data);
    rig_stop(&w->rig);
}

#define PULL "{\"durable_name\":\"c\",\"ack_policy\":\"explicit\"}"

/* Nobody hears of a delivery or an ack before the log has it. covers: JC-73 */
static void test_waits_for_the_log(void)
{
    static struct world w;
    start(&w, PULL);
    choose(&w, 0, 1);
    put(&w.rig, "a.x", "one");
    fetch(&w.rig, "to", "{\"batch\":2}");
    turns(&w);
    says(&w.rig, "");
    commit(&w);
    says(&w.rig, "to a.x 1.1.1.0 one\n");
    ack_as(&w.rig, 1, 1, "+ACK", "acked");
    turns(&w);
    says(&w.rig, "");
    CU_ASSERT_EQUAL(w.replicas[1].settled, 0);
    CU_ASSERT_TRUE(consumer_group_ops.needs(w.replicas[1].group, 1));
    commit(&w);
    says(&w.rig, "acked +\n");
    CU_ASSERT_EQUAL(w.replicas[1].settled, 1);
    CU_ASSERT_FALSE(consumer_group_ops.needs(w.replicas[1].group, 1));
    CU_ASSERT_TRUE(consumer_group_ops.needs(w.replicas[2].group, 2));
    stop(&w);
}

/* The next leader tells those who wait, delivers what comes next, and again what nobody has acknowledged.
 * covers: JC-74 JC-75 */
static void test_next_leader(void)
{
    static struct world w;
    start(&w, PULL);
    choose(&w, 0, 1);
    put(&w.rig, "a.x", "one");
    put(&w.rig, "a.x", "two");
    put(&w.rig, "a.x", "three");
    fetch(&w.rig, "to", "{\"batch\":2}");
    commit(&w);
    says(&w.rig, "to a.x 1.1.1.2 one\nto a.x 1.2.2.1 two\n");
    ack(&w.rig, 1, "+ACK");
    commit(&w);
    fetch(&w.rig, "later", "{\"batch\":5,\"no_wait\":false}");
    commit(&w);
    says(&w.rig, "later a.x 1.3.3.0 three\n");
    choose(&w, 1, 2);
    says(&w.rig, "later NATS/1.0 409 Leadership Change||\n");
    put(&w.rig, "a.x", "four");
    fetch(&w.rig, "to", "{\"batch\":1}");
    commit(&w);
    says(&w.rig, "to a.x 1.4.4.0 four\n");
    fetch(&w.rig, "to", "{\"batch\":2}");
    for (int i = 0; i < 40; i++) {
        pass_time(&w.rig, SECOND);
        commit(&w);
    }
    says(&w.rig, "to a.x 2.2.5.0 two\nto a.x 2.3.6.0 three\n");
    stop(&w);
}

/* Older servers could not read that somebody waits: then he waits in vain. covers: JC-76 */
static void test_older_members(void)
{
    static struct world w;
    start(&w, PULL);
    choose(&w, 0, 1);
    with_older = true;
    fetch(&w.rig, "later", "{\"batch\":5,\"no_wait\":false}");
    commit(&w);
    choose(&w, 1, 2);
    says(&w.rig, "");
    with_older = false;
    fetch(&w.rig, "later", "{\"batch\":5,\"no_wait\":false}");
    commit(&w);
    choose(&w, 0, 3);
    says(&w.rig, "later NATS/1.0 409 Leadership Change||\n");
    stop(&w);
}

/* What a leader has decided and the log never took has not happened. */
static void test_lost_lead(void)
{
    static struct world w;
    start(&w, PULL);
    choose(&w, 0, 1);
    put(&w.rig, "a.x", "one");
    fetch(&w.rig, "to", "{\"batch\":1}");
    turns(&w);
    w.committed = w.proposed; /* gone with its leader */
    choose(&w, 2, 2);
    says(&w.rig, "");
    fetch(&w.rig, "new", "{\"batch\":1}");
    commit(&w);
    says(&w.rig, "new a.x 1.1.1.0 one\n");
    stop(&w);
}

/* A replica that begins from a snapshot has the state of the others. covers: ST-217 (a consumer's: what o.dat
 * of version 2 has) */
static void test_snapshot(void)
{
    static struct world w;
    start(&w, PULL);
    choose(&w, 0, 1);
    for (int i = 0; i < 5; i++)
        put(&w.rig, "a.x", "x");
    fetch(&w.rig, "to", "{\"batch\":3}");
    commit(&w);
    ack(&w.rig, 2, "+ACK");
    commit(&w);
    consumer_group_save_at_shutdown(w.replicas[1].group, w.rig.now);
    slice text = buf_view(&w.replicas[1].snapshot);
    CU_ASSERT_FATAL(text.len > 2 && text.ptr[0] == 22 && text.ptr[1] == 2);
    consumer_group_free(w.replicas[2].group);
    (void)consumer_store_close(w.replicas[2].state, w.rig.now);
    open_replica(&w.replicas[2]);
    consumer_group_state(w.replicas[2].group, w.index, buf_view(&w.replicas[1].snapshot));
    turns(&w);
    CU_ASSERT_EQUAL(w.replicas[2].applied, w.index);
    CU_ASSERT_EQUAL(consumer_store_state(w.replicas[2].state)->pending.count, 2);
    CU_ASSERT_EQUAL(w.given_away, 0);
    stop(&w);
}

/* covers: JC-79 */
static void test_unable(void)
{
    static struct world w;
    struct consumer_group_status s;
    start(&w, PULL);
    w.replicas[0].unable = true;
    choose(&w, 0, 1);
    CU_ASSERT_EQUAL(w.given_away, 1);
    consumer_group_status(w.replicas[0].group, &s);
    CU_ASSERT_FALSE(s.leads);
    w.replicas[0].unable = false;
    choose(&w, 1, 2);
    put(&w.rig, "a.x", "one");
    fetch(&w.rig, "to", "{\"batch\":1}");
    commit(&w);
    says(&w.rig, "to a.x 1.1.1.0 one\n");
    stop(&w);
}

/* So many entries, each with an index of its own, to the second replica. */
static void many(struct world *w, const struct byte_buf *b, int count)
{
    const struct raft_entry e = {RAFT_NORMAL, buf_view(b)};
    for (int i = 0; i < count; i++)
        consumer_group_committed(w->replicas[1].group, ++w->index, &e, 1);
    consumer_group_turn(w->replicas[1].group, w->rig.now);
}

/* A state takes the place of a log that has grown, but not too often. covers: JC-78 */
static void test_many_entries(void)
{
    static struct world w;
    static char text[1000];
    struct byte_buf small = {0}, large = {0};
    start(&w, PULL);
    choose(&w, 0, 1);
    struct replica *r = &w.replicas[1];
    CU_ASSERT_EQUAL(r->snapshots, 1); /* there was none */
    memset(text, 'x', sizeof text);
    entry_put_request(&small, SLICE_LIT("_INBOX.1"), false);
    entry_put_request(&large, slice_make(text, sizeof text), false);
    static const struct {
        int64_t passed;
        bool large;
        int count;
        unsigned snapshots;
    } steps[] = {{10, false, 1020, 1}, {0, false, 10, 2},  {5, false, 1030, 2},
                 {5, false, 1, 3},     {10, true, 60, 3},  {0, true, 10, 4},
                 {0, false, 1, 4},     {119, false, 1, 4}, {2, false, 1, 5}};
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        w.rig.now += steps[i].passed * SECOND;
        many(&w, steps[i].large ? &large : &small, steps[i].count);
        CU_ASSERT_EQUAL(r->snapshots, steps[i].snapshots);
    }
    buf_free(&small);
    buf_free(&large);
    stop(&w);
}

/* It saves no snapshot, so the time of the next one would stay in the past and spin its owner's timer. */
static void test_stopped_group_has_no_deadline(void)
{
    static struct world w;
    const struct raft_entry unknown = {RAFT_NORMAL, SLICE_LIT("\x7f")};
    struct replica *r = &w.replicas[1];
    start(&w, PULL);
    choose(&w, 0, 1);
    put(&w.rig, "a.x", "one");
    fetch(&w.rig, "to", "{\"batch\":2}");
    commit(&w);
    put(&w.rig, "a.x", "two");
    commit(&w);
    CU_ASSERT(consumer_group_deadline(r->group) != STORE_TIME_NONE);
    r->may_stop = true;
    consumer_group_committed(r->group, w.index + 1, &unknown, 1);
    turns(&w);
    CU_ASSERT_EQUAL(consumer_group_deadline(r->group), STORE_TIME_NONE);
    stop(&w);
}

/* A Go leader has delivered three messages, of which the last then leaves the stream. */
static void test_single_ack_keeps_earlier_messages(void)
{
    static const enum consumer_ack policies[] = {CONSUMER_ACK_ALL, CONSUMER_ACK_FLOW_CONTROL,
                                                 CONSUMER_ACK_EXPLICIT};
    static struct world w;
    const struct raft_entry entries[] = {{RAFT_NORMAL, SLICE_LIT("\x07\x01\x01\x01\x02")},
                                         {RAFT_NORMAL, SLICE_LIT("\x07\x02\x02\x01\x02")},
                                         {RAFT_NORMAL, SLICE_LIT("\x07\x03\x03\x01\x02")},
                                         {RAFT_NORMAL, SLICE_LIT("\x08\x03\x03\x01")}};
    for (size_t i = 0; i < 3; i++) {
        ack_policy = policies[i];
        start(&w, PULL);
        for (size_t r = 0; r < REPLICAS; r++)
            consumer_group_committed(w.replicas[r].group, w.index + 1, entries, 4);
        turns(&w);
        const struct consumer_state *s = consumer_store_state(w.replicas[1].state);
        CU_ASSERT(s->pending.count == 2 && seqmap_get(&s->pending, 3) == NULL && s->floor.stream == 0);
        stop(&w);
    }
}

UNIT_ENTRY(argc, argv)
{
    static const struct unit_test tests[] = {
        UNIT_TEST(test_single_ack_keeps_earlier_messages),
        UNIT_TEST(test_waits_for_the_log),
        UNIT_TEST(test_next_leader),
        UNIT_TEST(test_older_members),
        UNIT_TEST(test_lost_lead),
        UNIT_TEST(test_snapshot),
        UNIT_TEST(test_unable),
        UNIT_TEST(test_many_entries),
        UNIT_TEST(test_stopped_group_has_no_deadline),
    };
    return unit_run("consumer_group", tests, sizeof(tests) / sizeof(tests[0]), argc, argv);
}
