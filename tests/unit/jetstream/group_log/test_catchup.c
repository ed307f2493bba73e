/* Catch ups, byte for byte as between Go servers (docs/spec/jetstream-cluster.md 9). */
#include "base/ack_window.h"
#include "jetstream/group_log/catchup.h"
#include "unit/jetstream/stream/stream_rig.h"

#define SYNC "$JSC.SYNC.0P5UNlJ8"

/* What goes out, a line each: subject (reply) bytes. */
struct wire {
    char sent[1 << 16];
    char heard[CATCHUP_SUBJECT_MAX]; /* the last one */
    unsigned hears;
    bool counts; /* instead of keeping it */
    unsigned messages;
};

static void on_subscribe(void *ctx, slice subject, bool on)
{
    struct wire *w = ctx;
    w->hears += on ? 1 : (unsigned)-1;
    if (on)
        snprintf(w->heard, sizeof w->heard, "%.*s", (int)subject.len, (const char *)subject.ptr);
}

static void on_send(void *ctx, slice subject, slice reply, slice body)
{
    struct wire *w = ctx;
    size_t n = strlen(w->sent);
    w->messages++;
    if (w->counts)
        return;
    n += (size_t)snprintf(w->sent + n, sizeof w->sent - n, "%.*s (%.*s) ", (int)subject.len,
                          (const char *)subject.ptr, (int)reply.len, (const char *)slice_ptr(reply));
    bool text = body.len > 0 && body.ptr[0] >= ' ';
    for (size_t i = 0; i < body.len && n + 4 < sizeof w->sent; i++)
        n += (size_t)snprintf(w->sent + n, sizeof w->sent - n, text ? "%c" : "%02x", body.ptr[i]);
    snprintf(w->sent + n, sizeof w->sent - n, "\n");
}

static void on_random(void *ctx, void *buf, size_t len)
{
    (void)ctx;
    memset(buf, 10, len); /* AAAAAAAA */
}

static void on_log(void *ctx, int level, const char *line)
{
    (void)ctx;
    (void)level;
    (void)line;
}

static struct catchup_link link_of(struct wire *w)
{
    return (struct catchup_link){w, on_subscribe, on_send, on_random, on_log};
}

static void sent(struct wire *w, const char *want)
{
    if (strcmp(w->sent, want) != 0)
        fprintf(stderr, "\nsent:\n%swanted:\n%s", w->sent, want);
    CU_ASSERT_STRING_EQUAL(w->sent, want);
    w->sent[0] = 0;
}

/* covers: JC-135 (what is asked) */
static void test_request(void)
{
    static struct wire w;
    struct stream_rig r;
    struct catchup_fetch f = {0};
    const struct catchup_link link = link_of(&w);
    rig_start(&r, "\"subjects\":[\"s.>\"]", "memory");
    for (int i = 0; i < 12; i++)
        rig_publish(&r, "s.a", NULL, "");
    catchup_fetch_begin(&f, &link, r.stream, "BXScrY9i", 40, 50, r.now);
    catchup_fetch_turn(&f, SLICE_LIT(SYNC), r.now);
    sent(&w, SYNC
         " ($JSC.R.AAAAAAAA) "
         "{\"peer\":\"BXScrY9i\",\"midge_deletes\":true,\"midge_ids\":true," /* which a Go server ignores */
         "\"first_seq\":13,\"last_seq\":40,\"delete_ranges\":true,\"min_applied\":50}\n");
    CU_ASSERT_EQUAL(w.hears, 1);
    catchup_fetch_end(&f);
    CU_ASSERT_EQUAL(w.hears, 0);
    rig_stop(&r);
}

/* Messages 1 to 7, a microsecond apart, without 2 and 4 to 5. */
static void with_gaps(struct stream_rig *r)
{
    rig_start(r, "\"subjects\":[\"s.>\"]", "file");
    r->now = 1;
    for (int i = 0; i < 7; i++)
        rig_publish(r, "s.b", NULL, "m");
    bool removed;
    for (uint64_t seq = 2; seq < 6; seq += seq == 2 ? 2 : 1)
        (void)store_remove(stream_store(r->stream), seq, STORE_REMOVE, &removed);
}

#define MESSAGE(seq, ts)                        \
    "04" seq "00000000000000" ts "000000000000" \
    "0300732e62"                                \
    "0000"                                      \
    "0000"                                      \
    "01000000"                                  \
    "6d"                                        \
    "00"
#define GAP(seq)              \
    "04" seq "00000000000000" \
    "0000000000000000"        \
    "0000"                    \
    "0000"                    \
    "0000"                    \
    "00000000"                \
    "00"
#define IN "$JSC.R.x ($JSC.ACK.AAAAAAAA."

static void feed(const struct catchup_link *link, struct stream_rig *r, bool ranges)
{
    struct ledger total;
    bool more;
    const struct catchup_request q = {
        .peer = SLICE_LIT("BXScrY9i"), .first = 1, .last = 7, .ranges = ranges, .min_applied = 1};
    ledger_init(&total, 64 << 20);
    struct catchup_feed *f = catchup_feed_new(link, r->stream, &q, SLICE_LIT("$JSC.R.x"), &total, r->now);
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    CU_ASSERT_EQUAL(catchup_feed_lag(f), 7);
    CU_ASSERT_FALSE(catchup_feed_turn(f, 0, r->now, &more)); /* all of it at once */
    CU_ASSERT(catchup_feed_on_ack(f, SLICE_LIT("$JSC.ACK.AAAAAAAA.32"), SLICE_EMPTY, r->now));
    CU_ASSERT_FALSE(catchup_feed_on_ack(f, SLICE_LIT("$JSC.ACK.BAAAAAAA.32"), SLICE_EMPTY, r->now));
    catchup_feed_free(f);
}

/* covers: JC-135 JC-136 */
static void test_feed(void)
{
    static struct wire w;
    struct stream_rig r;
    const struct catchup_link link = link_of(&w);
    with_gaps(&r);
    feed(&link, &r, true);
    sent(&w, IN "32) " MESSAGE("01", "e903") "\n" IN "28) " GAP("02") "\n" IN "32) " MESSAGE(
                 "03", "b90b") "\n"
                               "$JSC.R.x () 0f7b224669727374223a342c224e756d223a327d0a\n" IN
                               "32) " MESSAGE("06", "7117") "\n" IN
                                                            "32) " MESSAGE("07", "591b") "\n$JSC.R.x () \n");
    feed(&link, &r, false);
    sent(&w, IN "32) " MESSAGE("01", "e903") "\n" IN "28) " GAP("02") "\n" IN "32) " MESSAGE(
                 "03", "b90b") "\n" IN
                               "28) " GAP("04") "\n" IN "28) " GAP("05") "\n" IN "32) " MESSAGE(
                                   "06", "7117") "\n" IN "32) " MESSAGE("07", "591b") "\n$JSC.R.x () \n");
    CU_ASSERT_EQUAL(w.hears, 0);
    rig_stop(&r);
}

/* What is no part of a catch up, or comes too early, is answered with the reason, and asked for again. */
static void test_bad_messages(void)
{
    static struct wire w;
    struct stream_rig r;
    struct catchup_fetch f = {0};
    const struct catchup_link link = link_of(&w);
    const struct entry_message late = {.lseq = 2, .ts = 5, .subject = SLICE_LIT("s.a")};
    struct byte_buf body = {0};
    rig_start(&r, "\"subjects\":[\"s.>\"]", "memory");
    catchup_fetch_begin(&f, &link, r.stream, "BXScrY9i", 2, 1, r.now);
    catchup_fetch_turn(&f, SLICE_LIT(SYNC), r.now);
    w.sent[0] = 0;
    slice inbox = SLICE_LIT("$JSC.R.AAAAAAAA");
    CU_ASSERT_FALSE(catchup_fetch_message(&f, inbox, SLICE_LIT("ack"), SLICE_LIT("\x06{}"), r.now));
    sent(&w, "ack () bad catchup msg\n");
    r.now += 3000000000;
    catchup_fetch_turn(&f, SLICE_LIT(SYNC), r.now);
    w.sent[0] = 0;
    entry_put_message(&body, &late, NULL, false);
    CU_ASSERT_FALSE(catchup_fetch_message(&f, inbox, SLICE_LIT("ack"), buf_view(&body), r.now));
    sent(&w, "ack () wrong sequence for skipped msg\n");
    r.now += 3000000000;
    catchup_fetch_turn(&f, SLICE_LIT(SYNC), r.now);
    w.sent[0] = 0;
    body.len = 0;
    entry_put_range(&body, 1, 2);
    CU_ASSERT_TRUE(catchup_fetch_message(&f, inbox, SLICE_EMPTY, buf_view(&body), r.now));
    sent(&w, "");
    catchup_fetch_end(&f);
    buf_free(&body);
    rig_stop(&r);
}

static struct catchup_feed *new_feed(const struct catchup_link *link, struct stream_rig *r, uint64_t last,
                                     struct ledger *total)
{
    const struct catchup_request q = {.peer = SLICE_LIT("BXScrY9i"), .first = 1, .last = last};
    struct catchup_feed *f = catchup_feed_new(link, r->stream, &q, SLICE_LIT("$JSC.R.x"), total, r->now);
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    return f;
}

struct pipe {
    struct wire wire; /* Must be the first member. */
    struct catchup_fetch *fetch;
    bool done;
};

static void pass_on(void *ctx, slice subject, slice reply, slice body)
{
    struct pipe *p = ctx;
    (void)reply;
    p->wire.messages++;
    p->done = p->done || catchup_fetch_message(p->fetch, subject, SLICE_EMPTY, body, 1);
}

/* The IDs take two parts. */
static void test_ids_of_removed_messages(void)
{
    enum { COUNT = 6000 };
    static struct wire w;
    struct stream_rig from, to;
    struct catchup_fetch fetch = {0};
    static struct pipe p;
    struct ledger total;
    bool more, removed;
    char hdr[64];
    const struct catchup_link asks = link_of(&w), feeds = {&p, on_subscribe, pass_on, on_random, on_log};
    const struct catchup_request q = {.first = 1, .last = COUNT, .ranges = true, .ids = true};
    rig_start(&from, "\"subjects\":[\"s.>\"]", "memory");
    rig_start(&to, "\"subjects\":[\"s.>\"]", "memory");
    for (unsigned i = 1; i <= COUNT; i++) {
        snprintf(hdr, sizeof hdr, "Nats-Msg-Id: %u\r\n", i);
        rig_publish(&from, "s.a", hdr, "");
        (void)store_remove(stream_store(from.stream), i, STORE_REMOVE, &removed);
    }
    p.fetch = &fetch;
    ledger_init(&total, 64 << 20);
    catchup_fetch_begin(&fetch, &asks, to.stream, "BXScrY9i", COUNT, 1, to.now);
    catchup_fetch_turn(&fetch, SLICE_LIT(SYNC), to.now);
    struct catchup_feed *f = catchup_feed_new(&feeds, from.stream, &q, slice_str(w.heard), &total, from.now);
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    while (catchup_feed_turn(f, 0, from.now, &more))
        CU_ASSERT_FATAL(catchup_feed_on_ack(f, SLICE_LIT("$JSC.ACK.AAAAAAAA.70000"), SLICE_EMPTY, from.now));
    CU_ASSERT(p.done && p.wire.messages == 4);
    CU_ASSERT_PTR_NOT_NULL(
        strstr(rig_publish(&to, "s.a", "Nats-Msg-Id: 7\r\n", ""), "\"seq\":7,\"duplicate\""));
    catchup_feed_free(f);
    catchup_fetch_end(&fetch);
    rig_stop(&from);
    rig_stop(&to);
}

/* How many messages go before it waits. */
static unsigned flood(struct wire *w, struct catchup_feed *f, int64_t now)
{
    bool more = true;
    w->messages = 0;
    while (more)
        CU_ASSERT_FATAL(catchup_feed_turn(f, 0, now, &more));
    return w->messages;
}

/* Acknowledges messages of `size` bytes. */
static void ack(struct catchup_feed *f, unsigned count, size_t size, int64_t now)
{
    char subject[64];
    snprintf(subject, sizeof subject, "$JSC.ACK.AAAAAAAA.%zu", size);
    while (count-- > 0)
        CU_ASSERT_FATAL(catchup_feed_on_ack(f, slice_str(subject), SLICE_EMPTY, now));
}

/* Acknowledges all that is in flight, `rounds` times. Returns the messages that the last round released. */
static unsigned open_window(struct wire *w, struct catchup_feed *f, unsigned rounds, size_t size, int64_t now)
{
    unsigned sent_now = flood(w, f, now);
    while (rounds-- > 0) {
        ack(f, sent_now, size, now);
        sent_now = flood(w, f, now);
    }
    return sent_now;
}

static void test_the_window_follows_the_acks(void)
{
    enum { GAP_SIZE = 28, FIRST = ACK_WINDOW_MIN / GAP_SIZE };
    static struct wire w = {.counts = true};
    struct stream_rig r;
    struct ledger total;
    const struct catchup_link link = link_of(&w);
    const struct stream_entry gap = {.kind = STREAM_SKIP, .seq = 1, .count = 1000000};
    ledger_init(&total, 1 << 30);
    rig_start(&r, "\"subjects\":[\"s.>\"]", "memory");
    CU_ASSERT_EQUAL(stream_apply(r.stream, &gap, r.now, NULL), STREAM_APPLIED);
    struct catchup_feed *f = new_feed(&link, &r, gap.count, &total);
    CU_ASSERT_EQUAL(open_window(&w, f, 3, GAP_SIZE, r.now), 4 * FIRST);
    r.now += 3000000000; /* the link has become slow */
    ack(f, 3 * FIRST, GAP_SIZE, r.now);
    CU_ASSERT_EQUAL(flood(&w, f, r.now), 2 * FIRST);
    catchup_feed_free(f);
    rig_stop(&r);
}

/* A reply that is late still counts after the request was repeated. */
static void test_a_timeout_keeps_the_inbox(void)
{
    static struct wire w = {.counts = true};
    struct stream_rig r;
    struct catchup_fetch f = {0};
    const struct catchup_link link = link_of(&w);
    struct byte_buf body = {0};
    rig_start(&r, "\"subjects\":[\"s.>\"]", "memory");
    catchup_fetch_begin(&f, &link, r.stream, "BXScrY9i", 2, 1, r.now);
    catchup_fetch_turn(&f, SLICE_LIT(SYNC), r.now);
    catchup_fetch_turn(&f, SLICE_LIT(SYNC), f.at);
    CU_ASSERT_EQUAL(w.messages, 2);
    CU_ASSERT_EQUAL(w.hears, 1);
    entry_put_range(&body, 1, 2);
    CU_ASSERT(catchup_fetch_message(&f, SLICE_LIT("$JSC.R.AAAAAAAA"), SLICE_EMPTY, buf_view(&body), r.now));
    catchup_fetch_end(&f);
    buf_free(&body);
    rig_stop(&r);
}

/* The window has upper bounds. covers: JC-137 JC-138 JC-146 (the sender) */
static void test_window(void)
{
    static struct wire w = {.counts = true};
    static char large[1 << 20];
    struct stream_rig r;
    struct ledger total, few;
    bool more;
    const struct catchup_link link = link_of(&w);
    const struct stream_entry gap = {
        .kind = STREAM_SKIP, .seq = 1, .count = UINT64_C(4) * CATCHUP_WINDOW_MSGS};
    ledger_init(&total, 1 << 30);
    rig_start(&r, "\"subjects\":[\"s.>\"]", "memory");
    CU_ASSERT_EQUAL(stream_apply(r.stream, &gap, r.now, NULL), STREAM_APPLIED);
    struct catchup_feed *f = new_feed(&link, &r, gap.count, &total);
    CU_ASSERT_EQUAL(open_window(&w, f, 10, 28, r.now), CATCHUP_WINDOW_MSGS);
    CU_ASSERT_EQUAL(flood(&w, f, r.now), 0);
    CU_ASSERT(catchup_feed_on_ack(f, SLICE_LIT("$JSC.ACK.AAAAAAAA.28"), SLICE_EMPTY, r.now));
    CU_ASSERT_EQUAL(flood(&w, f, r.now), 1);
    catchup_feed_free(f);
    rig_stop(&r);

    rig_start(&r, "\"subjects\":[\"s.>\"]", "memory");
    for (size_t i = 0; i < sizeof large - 100; i++) /* nothing that could be packed */
        large[i] = (char)(1 + sched_below(r.sched, 127));
    for (int i = 0; i < 200; i++)
        rig_publish(&r, "s.a", NULL, large);
    f = new_feed(&link, &r, 200, &total);
    const size_t size = sizeof large - 100 + 31; /* with the entry's header */
    CU_ASSERT_EQUAL(open_window(&w, f, 7, size, r.now), 64);
    ack(f, 1, size, r.now);
    CU_ASSERT_EQUAL(flood(&w, f, r.now), 1);
    ledger_init(&few, 3 << 20); /* what all replicas have on their way */
    struct catchup_feed *g = new_feed(&link, &r, 70, &few);
    CU_ASSERT_EQUAL(open_window(&w, g, 4, size, r.now), 3);
    ack(g, 1, size, r.now);
    CU_ASSERT_EQUAL(flood(&w, g, r.now), 1);
    w.messages = 0;
    CU_ASSERT(catchup_feed_on_ack(g, SLICE_LIT("$JSC.ACK.AAAAAAAA.2000000"), SLICE_LIT("no"), r.now));
    CU_ASSERT_FALSE(catchup_feed_turn(g, 0, r.now, &more)); /* it has told us to stop */
    CU_ASSERT_EQUAL(w.messages, 0);
    catchup_feed_free(g);
    CU_ASSERT_EQUAL(few.used, 0);
    catchup_feed_free(f);
    rig_stop(&r);
}

/* The shard serves its other streams between two turns. */
static void test_a_turn_is_bounded_by_bytes(void)
{
    enum { SIZE = 8000, COUNT = 200 };
    static struct wire w = {.counts = true};
    static char body[SIZE + 1];
    struct stream_rig r;
    struct ledger total;
    const struct catchup_link link = link_of(&w);
    ledger_init(&total, 1 << 30);
    rig_start(&r, "\"subjects\":[\"s.>\"]", "memory");
    for (size_t i = 0; i < SIZE; i++)
        body[i] = (char)(1 + sched_below(r.sched, 127));
    for (int i = 0; i < COUNT; i++)
        rig_publish(&r, "s.a", NULL, body);
    struct catchup_feed *f = new_feed(&link, &r, COUNT, &total);
    for (bool more, runs = true; runs;) {
        unsigned before = w.messages;
        runs = catchup_feed_turn(f, 0, r.now, &more);
        CU_ASSERT(w.messages - before <= CATCHUP_STEP_BYTES / SIZE + 1);
        CU_ASSERT_FATAL(w.messages > before);
        ack(f, w.messages - before, SIZE + 31, r.now);
    }
    CU_ASSERT_EQUAL(w.messages, COUNT + 1); /* with the end */
    catchup_feed_free(f);
    rig_stop(&r);
}

UNIT_ENTRY(argc, argv)
{
    static const struct unit_test tests[] = {
        UNIT_TEST(test_request),
        UNIT_TEST(test_feed),
        UNIT_TEST(test_ids_of_removed_messages),
        UNIT_TEST(test_bad_messages),
        UNIT_TEST(test_the_window_follows_the_acks),
        UNIT_TEST(test_a_timeout_keeps_the_inbox),
        UNIT_TEST(test_window),
        UNIT_TEST(test_a_turn_is_bounded_by_bytes),
    };
    return unit_run("catchup", tests, sizeof(tests) / sizeof(tests[0]), argc, argv);
}
