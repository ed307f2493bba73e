/* A stream with several replicas: its leader admits and proposes, all apply what the log gives back. */
#include "stream_rig.h"

#include "base/hash.h"

#include <midge/subject.h>

#define REPLICAS 2
#define LOG_MAX  32

struct entry {
    struct stream_entry e;
    char subject[64], reply[64], hdr[512], data[64], batch[64];
};

struct group {
    struct stream_rig replica[REPLICAS]; /* the first leads */
    struct entry log[LOG_MAX];
    size_t proposed, applied;
};

static slice keep(char *to, size_t cap, slice text)
{
    CU_ASSERT_FATAL(text.len <= cap);
    memcpy(to, slice_ptr(text), text.len);
    return slice_make(to, text.len);
}

static bool on_propose(void *ctx, const struct stream_entry *e)
{
    struct group *g = ctx;
    struct entry *n = &g->log[g->proposed++];
    CU_ASSERT_FATAL(g->proposed <= LOG_MAX);
    n->e = *e;
    n->e.message =
        (struct stream_message){.subject = keep(n->subject, sizeof(n->subject), e->message.subject),
                                .reply = keep(n->reply, sizeof(n->reply), e->message.reply),
                                .hdr = keep(n->hdr, sizeof(n->hdr), e->message.hdr),
                                .data = keep(n->data, sizeof(n->data), e->message.data)};
    n->e.batch = keep(n->batch, sizeof(n->batch), e->batch);
    return true;
}

static void start(struct group *g, const char *members)
{
    memset(g, 0, sizeof(*g));
    for (int i = 0; i < REPLICAS; i++) {
        const struct stream_log log = {.ctx = g, .propose = on_propose};
        rig_start_log(&g->replica[i], members, i == 0 ? "memory" : "file", &log);
    }
    stream_set_leader(g->replica[0].stream, true, g->replica[0].now);
}

/* The log gives back what was proposed; the leader's answer. */
static const char *commit(struct group *g)
{
    for (; g->applied < g->proposed; g->applied++) {
        enum stream_applied came[REPLICAS];
        for (int i = 0; i < REPLICAS; i++) {
            struct stream_rig *r = &g->replica[i];
            r->answer[0] = 0;
            came[i] = stream_apply(r->stream, &g->log[g->applied].e, g->replica[0].now, NULL);
            stream_turn(r->stream, r->now);
        }
        CU_ASSERT_EQUAL(came[0], came[1]); /* they agree, also on what they refuse */
        CU_ASSERT_STRING_EQUAL(g->replica[1].answer, "");
    }
    return g->replica[0].answer;
}

static void stop(struct group *g)
{
    struct store_state a, b;
    store_state(stream_store(g->replica[0].stream), &a);
    store_state(stream_store(g->replica[1].stream), &b);
    CU_ASSERT_EQUAL(a.last, b.last);
    CU_ASSERT_EQUAL(a.msgs, b.msgs);
    for (int i = 0; i < REPLICAS; i++)
        rig_stop(&g->replica[i]);
}

#define SAYS(text, part) CU_ASSERT_PTR_NOT_NULL(strstr(text, part))

static void test_propose(void)
{
    static struct group g;
    struct stream_rig *leader = &g.replica[0];
    start(&g, "\"subjects\":[\"s.>\"]");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.a", "Nats-Msg-Id: x\n", "1"), "");
    SAYS(rig_publish(leader, "s.a", "Nats-Msg-Id: x\n", "1"), "10158");
    SAYS(rig_publish(leader, "s.b", "Nats-Expected-Last-Sequence: 0\n", ""), "wrong last sequence: 1");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.b", "Nats-Expected-Last-Sequence: 1\n", "2"), "");
    CU_ASSERT_EQUAL(g.proposed, 2);
    CU_ASSERT_STRING_EQUAL(commit(&g), "{\"stream\":\"S\",\"seq\":2}");
    SAYS(rig_publish(leader, "s.a", "Nats-Msg-Id: x\n", "1"), "\"duplicate\": true");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.a", "Nats-Expected-Last-Msg-Id: y\n", ""), "");
    SAYS(commit(&g), "10070"); /* refused when it is applied, by all */
    CU_ASSERT_STRING_EQUAL(rig_publish(&g.replica[1], "s.a", NULL, ""), ""); /* does not lead */
    CU_ASSERT_EQUAL(g.proposed, g.applied);
    stop(&g);
}

#define EXPECTS(seq, filter) \
    "Nats-Expected-Last-Subject-Sequence: " seq "\nNats-Expected-Last-Subject-Sequence-Subject: " filter "\n"

static void test_expectation_sees_proposals(void)
{
    static struct group g;
    struct stream_rig *leader = &g.replica[0];
    start(&g, "\"subjects\":[\"s.>\"],\"allow_atomic\":true,\"allow_rollup_hdrs\":true");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.a.1", EXPECTS("0", "s.a.*"), ""), "");
    CU_ASSERT_STRING_EQUAL(
        rig_publish(leader, "s.a.2",
                    EXPECTS("0", "s.>") "Nats-Batch-Id: x\nNats-Batch-Sequence: 1\nNats-Batch-Commit: 1\n",
                    ""),
        "");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.b.1", EXPECTS("0", "s.b.*"), ""), "");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.a.2", EXPECTS("0", "s.a.*"), ""), "");
    CU_ASSERT_EQUAL(g.proposed, 2);
    SAYS(commit(&g), "wrong last sequence: 1");
    rig_publish(leader, "s.c", "Nats-Rollup: ALL\n", "");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.a.1", EXPECTS("1", "s.a.1"), ""), "");
    stream_proposal_dropped(leader->stream, &g.log[--g.proposed].e);
    stream_turn(leader->stream, leader->now);
    SAYS(leader->answer, "10164");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.a.2", EXPECTS("1", "s.a.*"), ""), "");
    SAYS(commit(&g), "\"seq\":3}");
    stop(&g);
}

#define IN_BATCH(id, seq) "Nats-Batch-Id: " id "\nNats-Batch-Sequence: " #seq "\n"
#define COMMITS           "Nats-Batch-Commit: 1\n"

static void test_racing_batches(void)
{
    static struct group g;
    struct stream_rig *leader = &g.replica[0];
    start(&g, "\"subjects\":[\"s.>\"],\"allow_atomic\":true");
    rig_publish(leader, "s.a", IN_BATCH("won", 1) EXPECTS("0", "s.a"), "");
    rig_publish(leader, "s.b", IN_BATCH("lost", 1), "");
    rig_publish(leader, "s.a", IN_BATCH("lost", 2) EXPECTS("0", "s.a"), "");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.a", IN_BATCH("won", 2) COMMITS, ""), "");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.b", IN_BATCH("lost", 3) COMMITS, ""), "");

    /* A batch that contradicts itself has lost no race. */
    rig_publish(leader, "s.c", IN_BATCH("own", 1), "");
    SAYS(rig_publish(leader, "s.c", IN_BATCH("own", 2) EXPECTS("3", "s.c") COMMITS, ""), "10164");
    CU_ASSERT_EQUAL(g.proposed, 2);
    SAYS(commit(&g), "\"err_code\":10071,\"description\":\"wrong last sequence: 2\"");
    stop(&g);
}

/* Returns the last sequence that matches the filter once the first `count` entries of the log are applied. */
static size_t last_in_log(const struct group *g, size_t count, const char *filter)
{
    for (; count > 0; count--) {
        const struct entry *n = &g->log[count - 1];
        if (codec_subject_matches(slice_str(filter), n->e.message.subject))
            return count;
        if (strstr(n->hdr, "Nats-Rollup: all") != NULL)
            break;
    }
    return 0;
}

/* Writers expect what is applied while the log lags. An admitted expectation must hold at its place in the
 * log, and only a conflicting proposal may refuse one. */
static void test_racing_writers(void)
{
    static const char *const filters[] = {"s.a.1", "s.a.2", "s.b.1", "s.b.2", "s.a.*", "s.b.>", "s.*.1", ">"};
    static struct group g;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        start(&g, "\"subjects\":[\"s.>\"],\"allow_rollup_hdrs\":true");
        for (uint64_t step = 0; step < LOG_MAX; step++) {
            uint64_t draw = hash_bytes(slice_make(&step, sizeof step), seed);
            const char *filter = filters[draw % 8];
            size_t before = g.proposed, seen = last_in_log(&g, g.applied, filter);
            char hdr[200];
            snprintf(hdr, sizeof hdr, EXPECTS("%zu", "%s") "%s", seen, filter,
                     (draw >> 8) % 8 == 0 ? "Nats-Rollup: all\n" : "");
            bool written = false;
            for (size_t i = g.applied; i < before; i++)
                written |= codec_subject_matches(slice_str(filter), g.log[i].e.message.subject);
            rig_publish(&g.replica[0], filters[(draw >> 16) % 4], hdr, "");
            CU_ASSERT_EQUAL(g.proposed > before, !written && last_in_log(&g, before, filter) == seen);
            if ((draw >> 24) % 4 == 0)
                commit(&g);
        }
        commit(&g);
        stop(&g);
    }
}

static void test_counter(void)
{
    static struct group g;
    struct stream_rig *leader = &g.replica[0];
    start(&g, "\"subjects\":[\"s.>\"],\"allow_msg_counter\":true");
    rig_publish(leader, "s.a", "Nats-Incr: 2\n", "");
    rig_publish(leader, "s.a", "Nats-Incr: 3\n", "");
    CU_ASSERT_STRING_EQUAL(commit(&g), "{\"stream\":\"S\",\"seq\":2,\"val\":\"5\"}");
    stop(&g);
}

/* A new leader knows nothing of what the old one had on its way. */
static void test_step_down(void)
{
    static struct group g;
    start(&g, "\"subjects\":[\"s.>\"],\"discard\":\"new\",\"max_msgs\":1");
    rig_publish(&g.replica[0], "s.a", NULL, "");
    SAYS(rig_publish(&g.replica[0], "s.b", NULL, ""), "maximum messages exceeded");
    stream_proposal_dropped(g.replica[0].stream, &g.log[0].e);
    g.proposed = 0;
    CU_ASSERT_STRING_EQUAL(rig_publish(&g.replica[0], "s.b", NULL, ""), "");
    stream_set_leader(g.replica[0].stream, false, g.replica[0].now);
    stream_set_leader(g.replica[0].stream, true, g.replica[0].now);
    g.proposed = 0;
    CU_ASSERT_STRING_EQUAL(rig_publish(&g.replica[0], "s.c", NULL, ""), "");
    CU_ASSERT_STRING_EQUAL(commit(&g), "{\"stream\":\"S\",\"seq\":1}");
    stop(&g);
}

static bool has_to_wait(struct stream_rig *r, const char *subject, const char *data)
{
    const struct stream_publish p = {.message = {.subject = slice_str(subject), .data = slice_str(data)}};
    return !stream_publish(r->stream, &p, r->now);
}

/* Puts that replace each other in flight do not fill a bucket. Puts of different keys do. */
static void check_burst_of_puts(const char *limit, int64_t quota, const char *error)
{
    static struct group g;
    struct stream_rig *leader = &g.replica[0];
    struct store_state st;
    char members[128];
    snprintf(members, sizeof members,
             "\"subjects\":[\"s.>\"],\"discard\":\"new\",\"max_msgs_per_subject\":2%s", limit);
    start(&g, members);
    leader->limit = quota;
    for (int i = 0; i < 20; i++)
        CU_ASSERT_STRING_EQUAL(rig_publish(leader, i % 2 ? "s.a" : "s.b", NULL, "1"), "");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.c", NULL, "1"), "");
    CU_ASSERT(has_to_wait(leader, "s.d", "1"));
    CU_ASSERT_STRING_EQUAL(commit(&g), "{\"stream\":\"S\",\"seq\":21}");
    store_state(stream_store(leader->stream), &st);
    CU_ASSERT_EQUAL(st.msgs, 5);
    CU_ASSERT_EQUAL(st.bytes, 100);
    SAYS(rig_publish(leader, "s.d", NULL, "1"), error);
    stop(&g);
}

static void test_burst_of_puts(void)
{
    check_burst_of_puts(",\"max_msgs\":5", 0, "maximum messages exceeded");
    check_burst_of_puts(",\"max_bytes\":100", 0, "maximum bytes exceeded");
    check_burst_of_puts("", 100, "10002");
}

/* The later, smaller put may be refused when it is applied, so the larger one keeps its room. */
static void test_larger_put_keeps_its_room(void)
{
    static struct group g;
    struct stream_rig *leader = &g.replica[0];
    start(&g, "\"subjects\":[\"s.>\"],\"discard\":\"new\",\"max_msgs_per_subject\":1,\"max_bytes\":50");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.a", NULL, "0123456789"), "");
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.a", NULL, "1"), "");
    CU_ASSERT(has_to_wait(leader, "s.b", "0123456789"));
    commit(&g);
    CU_ASSERT_STRING_EQUAL(rig_publish(leader, "s.b", NULL, "0123456789"), "");
    commit(&g);
    stop(&g);
}

static void test_batch(void)
{
    static struct group g;
    struct stream_rig *leader = &g.replica[0];
    start(&g, "\"subjects\":[\"s.>\"],\"allow_atomic\":true");
    rig_publish(leader, "s.a", "Nats-Batch-Id: x\nNats-Batch-Sequence: 1\n", "1");
    CU_ASSERT_EQUAL(g.proposed, 0);
    rig_publish(leader, "s.b", "Nats-Batch-Id: x\nNats-Batch-Sequence: 2\nNats-Batch-Commit: 1\n", "2");
    CU_ASSERT_EQUAL(g.proposed, 2);
    CU_ASSERT_STRING_EQUAL(commit(&g), "{\"stream\":\"S\",\"seq\":2,\"batch\":\"x\",\"count\":2}");
    stop(&g);
}

/* ---- fast batches ---- */

/* A message of one comes to the leader: the end of its reply subject, and what is answered at once. */
static void fast(struct group *g, const char *place, const char *hdr, const char *want)
{
    const struct step s = {"?fast", hdr, place, want};
    CU_ASSERT_STRING_EQUAL(rig_ask(&g->replica[0], &s), want);
}

/* So many of what was proposed come back from the log: what the leader says then. */
static void land(struct group *g, size_t count, const char *want)
{
    for (int i = 0; i < REPLICAS; i++) {
        struct stream_rig *r = &g->replica[i];
        r->answer[0] = 0;
        r->all = r->any_reply = true;
        for (size_t n = 0; n < count; n++) {
            stream_apply(r->stream, &g->log[g->applied + n].e, r->now, NULL);
            stream_turn(r->stream, r->now);
        }
        r->all = r->any_reply = false;
        CU_ASSERT_STRING_EQUAL(r->answer, i == 0 ? want : "");
    }
    g->applied += count;
}

#define BATCHED          "\"subjects\":[\"s.>\"],\"allow_batched\":true"
#define FLOW(seq, msgs)  "{\"type\":\"ack\",\"seq\":" #seq ",\"msgs\":" #msgs "}\n"
#define GAP(last, seq)   "{\"type\":\"gap\",\"last_seq\":" #last ",\"seq\":" #seq "}\n"
#define DONE(seq, id, n) "{\"stream\":\"S\",\"seq\":" #seq ",\"batch\":\"" id "\",\"count\":" #n "}\n"
#define UNKNOWN                                                                                  \
    "{\"error\":{\"code\":400,\"err_code\":10208,\"description\":\"batch publish ID unknown\"}," \
    "\"stream\":\"S\",\"seq\":0}\n"
#define WRONG_ID "\"error\":{\"code\":400,\"err_code\":10070,\"description\":\"wrong last msg ID: \"}"
#define ID       "Nats-Msg-Id: i\n"
#define LATE     "Nats-Expected-Last-Msg-Id: y\n" /* refused when it is applied */

/* Acks tell what is in the stream; a batch ends when all before its end is there. */
static void test_fast(void)
{
    static struct group g;
    start(&g, BATCHED);
    fast(&g, "x.2.fail.1.0", NULL, FLOW(0, 2));
    fast(&g, "x.2.fail.2.1", NULL, "");
    fast(&g, "x.2.fail.3.2", NULL, "");
    fast(&g, "x.2.fail.4.1", NULL, ""); /* the end is near: it takes nothing in any more */
    land(&g, 1, "");
    land(&g, 1, FLOW(2, 2));
    fast(&g, "x.2.fail.3.4", NULL, FLOW(2, 2));
    land(&g, 1, DONE(3, "x", 3));
    fast(&g, "x.2.fail.1.0", NULL, FLOW(0, 2));
    fast(&g, "x.2.fail.2.3", NULL, "");
    land(&g, 1, DONE(4, "x", 1));
    fast(&g, "x.9.ok.1.0", NULL, FLOW(0, 9));
    fast(&g, "x.9.ok.1.0", NULL, GAP(2, 1));
    land(&g, 1, DONE(5, "x", 1));
    CU_ASSERT_EQUAL(ledger_used(&g.replica[0].fast), 0);
    stop(&g);
}

/* The first message of that id need not be there yet. */
static void test_fast_duplicates(void)
{
    static struct group g;
    start(&g, BATCHED);
    fast(&g, "x.2.fail.1.0", ID, FLOW(0, 2));
    fast(&g, "x.2.fail.2.1", ID, "");
    fast(&g, "x.2.fail.3.1", ID, "");
    land(&g, 1, FLOW(2, 2));
    fast(&g, "x.2.fail.4.1", ID, FLOW(4, 2));
    fast(&g, "x.2.fail.5.3", NULL, DONE(1, "x", 4));
    rig_publish(&g.replica[0], "s.a", "Nats-Msg-Id: j\n", "");
    fast(&g, "y.1.fail.1.2", "Nats-Msg-Id: j\n",
         "{\"error\":{\"code\":409,\"err_code\":10158,\"description\":\"duplicate message id is in "
         "process\"},\"stream\":\"S\",\"seq\":0}\n");
    fast(&g, "y.2.ok.1.2", "Nats-Msg-Id: j\n",
         ""); /* The stream defers it until the original is committed. */
    land(&g, 1, "{\"stream\":\"S\",\"seq\":2}\n");
    fast(&g, "y.2.ok.1.2", "Nats-Msg-Id: j\n", DONE(0, "y", 1));
    CU_ASSERT_EQUAL(g.proposed, g.applied);
    stop(&g);
}

static void test_fast_refused_late(void)
{
    static struct group g;
    start(&g, BATCHED);
    fast(&g, "x.9.fail.1.0", LATE, FLOW(0, 9));
    land(&g, 1, "{" WRONG_ID ",\"stream\":\"S\",\"seq\":0}\n");
    fast(&g, "x.9.fail.1.0", NULL, FLOW(0, 9));
    fast(&g, "x.9.fail.2.1", LATE, "");
    fast(&g, "x.9.fail.3.1", NULL, "");
    land(&g, 2, "{\"type\":\"err\",\"seq\":2," WRONG_ID "}\n");
    fast(&g, "x.9.fail.4.1", NULL, "");
    land(&g, 1, DONE(2, "x", 3));
    fast(&g, "x.9.ok.1.0", NULL, FLOW(0, 9));
    fast(&g, "x.9.ok.2.1", LATE, "");
    fast(&g, "x.9.ok.3.3", NULL, "");
    land(&g, 2, "{\"type\":\"err\",\"seq\":2," WRONG_ID "}\n" DONE(3, "x", 2));
    CU_ASSERT_EQUAL(ledger_used(&g.replica[0].fast), 0);
    stop(&g);
}

/* A former leader can still receive a message that its successor serves. */
static void test_follower_stages_nothing(void)
{
    static struct group g;
    start(&g, BATCHED ",\"allow_atomic\":true");
    struct step first = {"?fast", NULL, "x.9.fail.1.0", ""};
    rig_check("first", &first, 0, rig_ask(&g.replica[1], &first));
    CU_ASSERT_EQUAL(ledger_used(&g.replica[1].fast), 0);
    const struct stream_publish p = {
        .message = {.subject = SLICE_LIT("s.a"),
                    .hdr = SLICE_LIT("NATS/1.0\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: 1\r\n\r\n")}};
    CU_ASSERT(stream_publish(g.replica[1].stream, &p, g.replica[1].now));
    CU_ASSERT_EQUAL(ledger_used(&g.replica[1].atomic), 0);
    stop(&g);
}

/* The next leader tells how far the batch has come, and goes on with it. */
static void test_fast_next_leader(void)
{
    static struct group g;
    struct stream_rig *r = &g.replica[0];
    start(&g, BATCHED);
    stream_set_leader(r->stream, false, r->now);
    stream_set_leader(g.replica[1].stream, true, r->now);
    struct step first = {"?fast", NULL, "x.9.fail.1.0", FLOW(0, 9)},
                second = {"?fast", NULL, "x.9.fail.2.1", ""};
    rig_check("first", &first, 0, rig_ask(&g.replica[1], &first));
    rig_check("second", &second, 0, rig_ask(&g.replica[1], &second));
    CU_ASSERT_EQUAL(g.proposed, 2);
    for (int i = 0; i < 2; i++)
        stream_apply(r->stream, &g.log[i].e, r->now, NULL);
    r->any_reply = true;
    stream_set_leader(r->stream, true, r->now);
    CU_ASSERT_STRING_EQUAL(r->answer, "{\"type\":\"ack\",\"seq\":2,\"msgs\":9}");
    for (int i = 0; i < 2; i++)
        stream_apply(g.replica[1].stream, &g.log[i].e, r->now, NULL);
    stream_set_leader(g.replica[1].stream, false, r->now);
    g.applied = 2;
    fast(&g, "x.9.fail.3.2", NULL, "");
    land(&g, 1, DONE(3, "x", 3));
    CU_ASSERT_EQUAL(ledger_used(&r->fast), 0);
    CU_ASSERT_EQUAL(ledger_used(&g.replica[1].fast), 0);
    stop(&g);
}

static void test_dropped_copy_is_not_committed(void)
{
    static struct group g;
    struct stream_rig *r = &g.replica[0];
    const struct stream_entry copy = {
        .kind = STREAM_STORE, .sourced = true, .message.subject = SLICE_LIT("s.a")};
    start(&g, BATCHED);
    CU_ASSERT_EQUAL(stream_ingest(r->stream, &copy, r->now), STREAM_APPLIED);
    uint64_t mark = stream_proposal_mark(r->stream);
    CU_ASSERT_FALSE(stream_has_committed(r->stream, mark));
    stream_proposal_dropped(r->stream, &g.log[0].e);
    g.proposed = 0;
    CU_ASSERT_FALSE(stream_has_committed(r->stream, mark));
    CU_ASSERT_FALSE(stream_has_committed(r->stream, stream_proposal_mark(r->stream)));
    stream_set_leader(r->stream, false, r->now);
    stream_set_leader(r->stream, true, r->now);
    CU_ASSERT_TRUE(stream_has_committed(r->stream, stream_proposal_mark(r->stream)));
    stop(&g);
}

/* What the log never gives back is missing in its batch. */
static void test_fast_lost(void)
{
    static struct group g;
    start(&g, BATCHED);
    fast(&g, "x.9.fail.1.0", NULL, FLOW(0, 9));
    stream_proposal_dropped(g.replica[0].stream, &g.log[0].e);
    g.proposed = 0;
    fast(&g, "x.9.fail.2.1", NULL, UNKNOWN);
    stop(&g);
}

/* An import has put a subject of its own in place of the one that says where the message belongs. */
static void test_fast_hidden(void)
{
    static struct group g;
    char block[300];
    struct stream_rig *r = &g.replica[0];
    struct store_msg m;
    const struct stream_publish p = {
        .message = {.subject = SLICE_LIT("s.a"),
                    .reply = SLICE_LIT("_R_.abc"),
                    .hdr =
                        rig_hdr("A: b\nNats-Request-Info: {\"acc\":\"A\",\"rply\":\"in.x.9.ok.1.2.$FI\"}\n",
                                block, sizeof(block))}};
    start(&g, BATCHED);
    CU_ASSERT_TRUE(stream_publish(r->stream, &p, r->now));
    land(&g, 1, DONE(1, "x", 1));
    CU_ASSERT_EQUAL(store_load(stream_store(r->stream), 1, &m), STORE_OK);
    CU_ASSERT_TRUE(slice_eq_str(m.hdr, "NATS/1.0\r\nA: b\r\n\r\n"));
    stop(&g);
}

UNIT_ENTRY(argc, argv)
{
    static const struct unit_test tests[] = {
        UNIT_TEST(test_propose),
        UNIT_TEST(test_expectation_sees_proposals),
        UNIT_TEST(test_racing_batches),
        UNIT_TEST(test_racing_writers),
        UNIT_TEST(test_counter),
        UNIT_TEST(test_step_down),
        UNIT_TEST(test_burst_of_puts),
        UNIT_TEST(test_larger_put_keeps_its_room),
        UNIT_TEST(test_batch),
        UNIT_TEST(test_fast),
        UNIT_TEST(test_fast_duplicates),
        UNIT_TEST(test_fast_refused_late),
        UNIT_TEST(test_fast_next_leader),
        UNIT_TEST(test_follower_stages_nothing),
        UNIT_TEST(test_fast_lost),
        UNIT_TEST(test_dropped_copy_is_not_committed),
        UNIT_TEST(test_fast_hidden),
    };
    return unit_run("stream_replicas", tests, sizeof(tests) / sizeof(tests[0]), argc, argv);
}
