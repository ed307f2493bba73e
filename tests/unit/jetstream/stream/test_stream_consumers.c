/* A stream with real consumers: who is woken, and which messages go when they are done. */
#include "stream_rig.h"

struct reader {
    struct stream_rig *rig;
    struct consumer *c;
    struct consumer_store *state;
    struct stream_consumer *member;
    struct consumer_config config; /* lent to the stream */
    uint64_t got[64];              /* sequences, in the order of their delivery */
    char ack[64][128];
    size_t count;
    unsigned woken;
};

static enum consumer_verdict on_deliver(void *ctx, const struct consumer_message *m)
{
    struct reader *r = ctx;
    snprintf(r->ack[r->count], sizeof(r->ack[0]), "%.*s", (int)m->reply.len, (const char *)m->reply.ptr);
    r->got[r->count++] = m->seq;
    return CONSUMER_TAKEN;
}

static void on_answer(void *ctx, slice to, slice reply, slice hdr)
{
    (void)ctx;
    (void)to;
    (void)reply;
    (void)hdr;
}

static bool on_interest(void *ctx, slice subject)
{
    (void)ctx;
    return !slice_starts(subject, SLICE_LIT("$JS."));
}

static void on_advise(void *ctx, slice subject, slice json)
{
    (void)ctx;
    (void)subject;
    (void)json;
}

static void on_settled(void *ctx, uint64_t seq)
{
    stream_settled(((struct reader *)ctx)->rig->stream, seq);
}

static void on_wake(void *ctx, int64_t at)
{
    ((struct reader *)ctx)->woken += at == CONSUMER_NOW;
}

static void on_inactive(void *ctx)
{
    (void)ctx;
}

static void on_random(void *ctx, void *buf, size_t len)
{
    sched_bytes(((struct reader *)ctx)->rig->sched, buf, len);
}

static const struct consumer_sink sink = {.deliver = on_deliver,
                                          .answer = on_answer,
                                          .interest = on_interest,
                                          .advise = on_advise,
                                          .settled = on_settled,
                                          .wake = on_wake,
                                          .inactive = on_inactive,
                                          .random = on_random};

static struct consumer_config read_config(const char *name, const char *members)
{
    char json[512];
    struct consumer_config config;
    struct js_failure why = {0};
    snprintf(json, sizeof(json),
             "{\"name\":\"%s\",\"ack_policy\":\"explicit\",\"ack_wait\":30000000000,\"max_deliver\":-1,"
             "\"max_waiting\":512,\"max_ack_pending\":1000%s}",
             name, members);
    CU_ASSERT_FATAL(consumer_config_read(slice_str(json), true, &config, &why));
    return config;
}

static void enter(struct reader *r, struct stream_rig *rig, const char *name, const char *members)
{
    char why[64];
    struct consumer_store_options so = {
        .stream = SLICE_LIT("S"), .name = slice_str(name), .policy = {.ack = CONSUMER_ACK_EXPLICIT}};
    *r = (struct reader){.rig = rig, .config = read_config(name, members)};
    CU_ASSERT_EQUAL_FATAL(consumer_store_open(&so, &r->state, why), STORE_OK);
    struct consumer_options o = {.stream = stream_for_consumers(rig->stream),
                                 .sink = &sink,
                                 .ctx = r,
                                 .state = r->state,
                                 .config = read_config(name, members),
                                 .name = slice_str(name),
                                 .created = rig->now};
    r->c = consumer_new(&o, rig->now);
    CU_ASSERT_PTR_NOT_NULL_FATAL(r->c);
    r->member = stream_consumer_join(rig->stream, &r->config, &stream_consumer_engine, r->c);
    CU_ASSERT_PTR_NOT_NULL_FATAL(r->member);
}

static void join(struct reader *r, struct stream_rig *rig, const char *name, const char *members)
{
    enter(r, rig, name, members);
    stream_turn(rig->stream, rig->now);
}

static void leave(struct reader *r, bool deleted)
{
    stream_consumer_leave(r->rig->stream, r->member, deleted);
    consumer_free(r->c);
    (void)consumer_store_close(r->state, r->rig->now);
    consumer_config_free(&r->config);
    stream_turn(r->rig->stream, r->rig->now);
}

static void fetch(struct reader *r, const char *count)
{
    struct consumer_request q = {.reply = SLICE_LIT("here"), .data = slice_str(count)};
    consumer_pull(r->c, &q, r->rig->now);
    consumer_run(r->c, r->rig->now, 100);
    stream_turn(r->rig->stream, r->rig->now);
}

static void ack(struct reader *r, size_t i)
{
    struct consumer_request q = {.subject = slice_str(r->ack[i]), .data = SLICE_LIT("+ACK")};
    consumer_ack(r->c, &q, r->rig->now);
    stream_turn(r->rig->stream, r->rig->now);
}

static void check_state(struct stream_rig *r, const char *want)
{
    struct step s = STATE(want);
    rig_check("state", &s, 0, rig_ask(r, &s));
}

static void each_store(const char *members, void (*story)(struct stream_rig *))
{
    const char *storages[] = {"memory", "file"};
    for (int i = 0; i < 2; i++) {
        struct stream_rig r;
        rig_start(&r, members, storages[i]);
        story(&r);
        CU_ASSERT_STRING_EQUAL(r.log, "");
        rig_stop(&r);
    }
}

/* A consumer that joins when a message is stored, and not yet safe, hears of it when it is. */
static void join_early(struct stream_rig *rig)
{
    struct reader r;
    const struct stream_publish p = {.message = {.subject = SLICE_LIT("s.a"), .data = SLICE_LIT("x")}};
    const struct consumer_request q = {.reply = SLICE_LIT("here"), .data = SLICE_LIT("1")};
    CU_ASSERT(stream_publish(rig->stream, &p, rig->now));
    enter(&r, rig, "a", "");
    consumer_pull(r.c, &q, rig->now);
    consumer_run(r.c, rig->now, 100);
    CU_ASSERT_EQUAL(r.count, 0);
    r.woken = 0;
    for (int i = 0; i < 10 && r.woken == 0; i++)
        stream_turn(rig->stream, rig->now);
    CU_ASSERT_EQUAL(r.woken, 1);
    consumer_run(r.c, rig->now, 100);
    CU_ASSERT_EQUAL(r.count, 1);
    leave(&r, true);
}

static void test_join_early(void)
{
    each_store("\"retention\":\"limits\"", join_early);
}

/* covers: JS-113 JS-114 JS-116 */
static void interest(struct stream_rig *r)
{
    struct reader a, b;
    join(&a, r, "a", ",\"filter_subject\":\"s.a\"");
    join(&b, r, "b", ",\"filter_subjects\":[\"s.a\",\"s.*.b\"]");
    rig_publish(r, "s.a", NULL, "");
    rig_publish(r, "s.x", NULL, "");
    rig_publish(r, "s.x.b", NULL, "");
    rig_publish(r, "s.a", NULL, "");
    check_state(r, "3 1 4");
    fetch(&a, "5");
    CU_ASSERT_EQUAL(a.count, 2);
    CU_ASSERT_EQUAL(a.got[1], 4);
    ack(&a, 0);
    check_state(r, "3 1 4");
    fetch(&b, "5");
    CU_ASSERT_EQUAL(b.count, 3);
    ack(&b, 0);
    check_state(r, "2 3 4");
    ack(&b, 2);
    check_state(r, "2 3 4");
    leave(&a, true); /* 4 was kept for it alone */
    check_state(r, "1 3 4");
    leave(&b, false); /* a stop is no deletion */
    check_state(r, "1 3 4");
}

static void test_interest(void)
{
    each_store("\"subjects\":[\"s.>\"],\"retention\":\"interest\"", interest);
}

/* The stream has not yet acted on a consumer's update when its retention changes. */
static void interest_to_limits(struct stream_rig *r)
{
    struct reader a;
    join(&a, r, "a", "");
    rig_publish(r, "s.a", NULL, "");
    rig_publish(r, "s.b", NULL, "");
    struct consumer_config narrower = read_config("a", ",\"filter_subject\":\"s.a\"");
    stream_consumer_update(r->stream, a.member, &narrower);
    rig_update(r, "\"subjects\":[\"s.>\"],\"retention\":\"limits\"");
    CU_ASSERT_EQUAL(stream_config(r->stream)->retention, RETENTION_LIMITS);
    leave(&a, true);
    check_state(r, "2 1 2");
    consumer_config_free(&narrower);
}

static void test_interest_to_limits(void)
{
    each_store("\"subjects\":[\"s.>\"],\"retention\":\"interest\"", interest_to_limits);
}

/* covers: JS-120 */
static void work_queue(struct stream_rig *r)
{
    struct reader a;
    rig_publish(r, "s.a", NULL, "");
    rig_publish(r, "s.b", NULL, "");
    check_state(r, "2 1 2");
    join(&a, r, "a", ",\"filter_subject\":\"s.a\"");
    fetch(&a, "5");
    CU_ASSERT_EQUAL(a.count, 1);
    ack(&a, 0);
    check_state(r, "1 2 2");
    rig_publish(r, "s.a", NULL, "");
    leave(&a, true);
    check_state(r, "2 2 3");
}

static void test_work_queue(void)
{
    each_store("\"subjects\":[\"s.>\"],\"retention\":\"workqueue\"", work_queue);
}

/* A message wakes those whose filters match, and nobody else. */
static void news(struct stream_rig *r)
{
    struct reader a, b;
    join(&a, r, "a", ",\"filter_subject\":\"s.a\"");
    join(&b, r, "b", ",\"filter_subject\":\"s.b\"");
    fetch(&a, "9");
    fetch(&b, "9");
    a.woken = b.woken = 0;
    rig_publish(r, "s.a", NULL, "");
    CU_ASSERT_EQUAL(a.woken, 1);
    CU_ASSERT_EQUAL(b.woken, 0);
    consumer_run(a.c, r->now, 100);
    CU_ASSERT_EQUAL(a.count, 1);
    CU_ASSERT_PTR_EQUAL(stream_consumer_find(r->stream, SLICE_LIT("b")), b.c);
    CU_ASSERT_PTR_NULL(stream_consumer_find(r->stream, SLICE_LIT("c")));
    CU_ASSERT_EQUAL(stream_consumer_count(r->stream), 2);
    leave(&b, true);
    leave(&a, true);
}

static void test_news(void)
{
    each_store("\"subjects\":[\"s.>\"]", news);
}

UNIT_ENTRY(argc, argv)
{
    static const struct unit_test tests[] = {
        UNIT_TEST(test_join_early), UNIT_TEST(test_interest), UNIT_TEST(test_interest_to_limits),
        UNIT_TEST(test_work_queue), UNIT_TEST(test_news),
    };
    return unit_run("stream_consumers", tests, sizeof(tests) / sizeof(tests[0]), argc, argv);
}
