/* What a mirror or source makes of messages that no real origin would send, and of a disk that fails. The
 * origin is this test. (tests/clients/sourcing.mjs and origin.mjs have what can be seen from outside.) */
#include "jetstream/source/problems.h"
#include "unit/jetstream/stream/stream_rig.h"

#include "jetstream/source/source.h"

#define SECOND INT64_C(1000000000)

struct world {
    struct stream_rig rig;
    struct sourcing *sourcing;
    int64_t wake_at;
    uint32_t tag;       /* of the last subscription */
    unsigned listening; /* subscriptions */
    unsigned deletes;
    uint32_t delete_tag; /* for the reply to the last one */
    unsigned requests;
    char request[STREAM_TEXT]; /* the last one: subject|headers|data */
    char sent[STREAM_TEXT];    /* the last answer to flow control */
    char log[STREAM_TEXT];
    unsigned warnings;
};

static bool serves_gets(const struct sourcing *s)
{
    return sourcing_mirror_service(s) == MIRROR_SERVES_CURRENT;
}

static bool take_sent(void *ctx, const struct stream_message *m)
{
    struct world *w = ctx;
    if (memmem(slice_ptr(m->subject), m->subject.len, ".DELETE.", 8) != NULL) {
        w->deletes++;
        w->delete_tag = w->tag;
    }
    bool request = slice_starts(m->subject, SLICE_LIT("$JS.API."));
    char *to = request ? w->request : w->sent;
    w->requests += request;
    to[0] = 0;
    rig_text(to, m->subject, m->hdr, m->data);
    return true;
}

static void *hear(void *ctx, slice subject, uint32_t tag)
{
    struct world *w = ctx;
    (void)subject;
    w->tag = tag;
    w->listening++;
    return w;
}

static void unhear(void *ctx, void *subscription)
{
    struct world *w = ctx;
    CU_ASSERT_PTR_EQUAL(subscription, w);
    w->listening--;
}

static void wake_at(void *ctx, int64_t at)
{
    ((struct world *)ctx)->wake_at = at;
}

static void random_bytes(void *ctx, void *buf, size_t len)
{
    (void)ctx;
    memset(buf, 7, len);
}

static void take_log(void *ctx, int level, const char *line)
{
    struct world *w = ctx;
    w->warnings += level >= 2;
    snprintf(w->log, sizeof w->log, "%s", line);
}

static void turn(struct world *w)
{
    stream_turn(w->rig.stream, w->rig.now);
    sourcing_run(w->sourcing, w->rig.now);
}

/* Time passes until the next request. */
static void await_request(struct world *w)
{
    unsigned before = w->requests;
    for (int i = 0; i < 1000 && w->requests == before; i++) {
        w->rig.now += SECOND / 10;
        turn(w);
    }
    CU_ASSERT_EQUAL(w->requests, before + 1);
}

static bool receive(struct world *w, const char *subject, const char *reply, const char *hdr,
                    const char *data)
{
    char block[STREAM_TEXT];
    const struct sourcing_msg l = {.tag = w->tag,
                                   .subject = slice_str(subject),
                                   .reply = slice_str(reply),
                                   .hdr = rig_hdr(hdr, block, sizeof block),
                                   .data = slice_str(data)};
    bool taken = sourcing_receive(w->sourcing, &l, w->rig.now);
    turn(w);
    return taken;
}

/* The consumer is there, and has delivered what comes before `seq`. */
static void grant(struct world *w, const char *name, unsigned seq)
{
    char json[512];
    snprintf(json, sizeof json,
             "{\"name\":\"%s\",\"config\":{\"deliver_subject\":\"to\",\"ack_policy\":\"none\"},"
             "\"delivered\":{\"consumer_seq\":0,\"stream_seq\":%u}}",
             name, seq - 1);
    receive(w, "answer", "", "Nats-Stream-Identity: id\n", json);
}

static bool asks_for(const struct world *w, const char *text)
{
    return strstr(w->request, text) != NULL;
}

/* The next request is the probe. The origin's first message that is newer than the last copy is `seq`. */
static void probe(struct world *w, unsigned seq)
{
    await_request(w);
    CU_ASSERT(asks_for(w, "\"by_start_time\"") && !asks_for(w, "\"sourcing\""));
    grant(w, "probe", seq);
}

static void deliver(struct world *w, const char *name, unsigned count, unsigned seq, unsigned delivery)
{
    char reply[128], text[16];
    snprintf(reply, sizeof reply, "$JS.ACK.O.%s.%u.%u.%u.1700000000000000000.3", name, count, seq, delivery);
    snprintf(text, sizeof text, "%u", seq);
    CU_ASSERT_TRUE(receive(w, "o.x", reply, "Nats-Expected-Stream: O\nA: b\nNats-Batch-Id: x\n", text));
}

static void open_sourcing(struct world *w)
{
    const struct sourcing_options o = {.stream = w->rig.stream,
                                       .account = SLICE_LIT("A"),
                                       .cluster = SLICE_LIT("far"), /* The origin is at another site. */
                                       .sink = {.ctx = w,
                                                .send = take_sent,
                                                .subscribe = hear,
                                                .unsubscribe = unhear,
                                                .wake_at = wake_at,
                                                .random = random_bytes,
                                                .log = take_log}};
    w->sourcing = sourcing_new(&o, w->rig.now);
    CU_ASSERT_PTR_NOT_NULL_FATAL(w->sourcing);
}

static void begin_sourcing(struct world *w)
{
    open_sourcing(w);
    await_request(w);
}

static void start(struct world *w, const char *members, const char *storage)
{
    *w = (struct world){.wake_at = 0};
    rig_start(&w->rig, members, storage);
    begin_sourcing(w);
}

static void stop(struct world *w)
{
    sourcing_free(w->sourcing);
    CU_ASSERT_EQUAL(w->listening, 0);
    rig_stop(&w->rig);
}

static void state_is(struct world *w, const char *want)
{
    const struct step s = {.subject = "?state"};
    CU_ASSERT_STRING_EQUAL(rig_ask(&w->rig, &s), want);
}

static void message_is(struct world *w, const char *seq, const char *want)
{
    const struct step s = {.subject = "?get", .hdr = seq};
    CU_ASSERT_STRING_EQUAL(rig_ask(&w->rig, &s), want);
}

#define MIRROR  "\"mirror\":{\"name\":\"O\"}"
#define SOURCES "\"sources\":[{\"name\":\"O\"}]"

/* covers: JS-203 JS-204 JS-208 */
static void test_mirror(void)
{
    struct world w;
    start(&w, MIRROR, "memory");
    grant(&w, "c", 7);
    state_is(&w, "0 7 6");
    deliver(&w, "c", 1, 7, 1);
    deliver(&w, "c", 1, 7, 1);       /* again */
    deliver(&w, "another", 1, 8, 2); /* of a consumer that was given up */
    deliver(&w, "c", 2, 8, 2);       /* not for the first time */
    deliver(&w, "c", 1, 10, 2);      /* 8 and 9 are gone there */
    state_is(&w, "2 7 10");
    message_is(&w, "10", "o.x|NATS/1.0;A: b;;|10");
    deliver(&w, "c", 1, 12, 5); /* others were lost on the way */
    state_is(&w, "2 7 10");
    probe(&w, 11);
    CU_ASSERT(asks_for(&w, "\"opt_start_seq\":10,"));
    grant(&w, "d", 10);
    deliver(&w, "d", 1, 10, 1);
    deliver(&w, "d", 1, 11, 2);
    receive(&w, "to", "", NULL, "no delivery at all");
    state_is(&w, "3 7 11");
    probe(&w, 12); /* nothing is heard any more */
    CU_ASSERT(asks_for(&w, "\"opt_start_seq\":11,"));
    stop(&w);
}

/* The origin's limits remove the last copied message and four more while the source has no consumer. */
static void test_source_logs_a_gap_when_it_attaches(void)
{
    struct world w;
    start(&w, SOURCES, "memory");
    grant(&w, "c", 1);
    deliver(&w, "c", 1, 1, 1);
    probe(&w, 6);
    grant(&w, "d", 6);
    CU_ASSERT_PTR_NOT_NULL(strstr(w.log, "source 'O' skipped sequences 2 to 5"));
    stop(&w);
}

/* covers: JS-209 JS-212 */
static void copy_detail(void *text, const struct finding *f)
{
    snprintf(text, FINDING_DETAIL_MAX, "%.*s", (int)f->detail.len, (const char *)f->detail.ptr);
}

static void test_source(void)
{
    struct world w;
    start(&w, SOURCES ",\"max_msgs\":2,\"discard\":\"new\"", "memory");
    grant(&w, "c", 1);
    deliver(&w, "c", 1, 3, 1);
    CU_ASSERT_PTR_NULL(strstr(w.log, "skipped"));
    deliver(&w, "c", 1, 5, 2);
    CU_ASSERT_PTR_NOT_NULL(strstr(w.log, "source 'O' skipped sequences 4 to 4"));
    message_is(&w, "1", "o.x|NATS/1.0;A: b;Nats-Stream-Source: O 3 > > o.x id;;|3");
    deliver(&w, "c", 1, 6, 3); /* there is no room */
    state_is(&w, "2 1 2");
    probe(&w, 6);
    char cause[FINDING_DETAIL_MAX] = "";
    sourcing_find_problems(w.sourcing, w.rig.now, (struct finding){0},
                           &(struct finding_sink){copy_detail, cause});
    CU_ASSERT_STRING_EQUAL(cause, "nothing is copied from O: maximum messages exceeded");
    CU_ASSERT(asks_for(&w, "\"opt_start_seq\":5,"));
    CU_ASSERT_PTR_NOT_NULL(strstr(w.request, "Nats-Stream-Identity: id;"));
    stop(&w);
}

/* An origin removes what it was told that we have: so it is told when that is safe. */
static void test_flow_control_waits(void)
{
    struct world w;
    start(&w, SOURCES, "file");
    grant(&w, "c", 1);
    deliver(&w, "c", 1, 1, 1);
    receive(&w, "to", "flow", NULL, ""); /* no status: it is nothing */
    CU_ASSERT_STRING_EQUAL(w.sent, "");
    const char *status = "NATS/1.0 100 FlowControl Request\r\n\r\n";
    const struct sourcing_msg l = {.tag = w.tag,
                                   .reply = SLICE_LIT("$JS.FC.O.c.id"),
                                   .hdr = slice_str(status),
                                   .subject = SLICE_LIT("to")};
    char reply[] = "$JS.ACK.O.c.1.2.2.1700000000000000000.3";
    const struct sourcing_msg m = {
        .tag = w.tag, .reply = slice_str(reply), .subject = SLICE_LIT("o.x"), .data = SLICE_LIT("2")};
    CU_ASSERT_TRUE(sourcing_receive(w.sourcing, &m, w.rig.now));
    CU_ASSERT_TRUE(sourcing_receive(w.sourcing, &l, w.rig.now));
    CU_ASSERT_STRING_EQUAL(w.sent, ""); /* the second message has not been written yet */
    turn(&w);
    turn(&w);
    CU_ASSERT_STRING_EQUAL(w.sent, "$JS.FC.O.c.id|NATS/1.0;Nats-Last-Consumer: 2;Nats-Last-Stream: 2;;|");
    stop(&w);
}

/* covers: JS-217 */
static void test_updates(void)
{
    struct world w;
    start(&w, SOURCES, "memory");
    grant(&w, "c", 1);
    deliver(&w, "c", 1, 1, 1);
    unsigned listening = w.listening;
    rig_update(&w.rig, SOURCES ",\"max_msgs\":100");
    CU_ASSERT_TRUE(sourcing_update(w.sourcing, w.rig.now));
    CU_ASSERT_EQUAL(w.listening, listening); /* the same sources: nothing has happened */
    deliver(&w, "c", 1, 2, 2);
    state_is(&w, "2 1 2");
    uint32_t tag = w.tag;
    rig_update(&w.rig, "\"sources\":[{\"name\":\"P\"},{\"name\":\"O\"}]");
    CU_ASSERT_TRUE(sourcing_update(w.sourcing, w.rig.now));
    await_request(&w);
    CU_ASSERT_PTR_NOT_NULL(strstr(w.request, "$JS.API.CONSUMER.CREATE.P|"));
    CU_ASSERT_EQUAL(w.listening, listening + 1);
    w.tag = tag;
    deliver(&w, "c", 1, 3, 3); /* the other one has gone on */
    state_is(&w, "3 1 3");
    rig_update(&w.rig, "\"sources\":[{\"name\":\"P\"}]");
    CU_ASSERT_TRUE(sourcing_update(w.sourcing, w.rig.now));
    CU_ASSERT_PTR_NOT_NULL(strstr(w.request, "$JS.API.CONSUMER.DELETE.O.JS_SRC_"));
    CU_ASSERT_EQUAL(w.listening, 1);
    stop(&w);
}

/* A reset consumer counts from 1 again. One of its numbers then fits by chance, after messages were passed
 * over. */
static void test_reset_consumer_is_asked_again(void)
{
    struct world w;
    start(&w, "\"sources\":[{\"name\":\"O\"}]", "memory");
    grant(&w, "c", 1);
    receive(&w, "o", "$JS.ACK.O.c.1.1.1.1000.0", NULL, "one");
    receive(&w, "o", "$JS.ACK.O.c.1.2.1.1000.0", NULL, "two");
    CU_ASSERT_EQUAL(w.listening, 0);
    probe(&w, 2);
    CU_ASSERT(asks_for(&w, "\"opt_start_seq\":1,"));
    stop(&w);
}

/* An origin that has not reset the consumer names deliveries that never arrived. */
static void test_mirror_skips_only_what_was_acknowledged(void)
{
    struct world w;
    struct store_state st;
    start(&w, "\"mirror\":{\"name\":\"O\"}", "memory");
    receive(&w, "r", "", NULL,
            "{\"name\":\"c\",\"config\":{\"deliver_subject\":\"to\",\"ack_policy\":\"flow_control\"},"
            "\"delivered\":{\"consumer_seq\":9,\"stream_seq\":9},\"ack_floor\":{\"stream_seq\":4}}");
    store_state(stream_store(w.rig.stream), &st);
    CU_ASSERT_EQUAL(st.last, 4);
    CU_ASSERT_PTR_NULL(strstr(w.log, "can lose its backlog"));
    stop(&w);
}

static void test_mirror_warns_of_a_durable_consumer_that_expires(void)
{
    struct world w;
    start(&w, "\"mirror\":{\"name\":\"O\"}", "memory");
    receive(&w, "r", "", NULL,
            "{\"name\":\"c\",\"config\":{\"deliver_subject\":\"to\",\"ack_policy\":\"flow_control\","
            "\"inactive_threshold\":5000000000}}");
    CU_ASSERT_PTR_NOT_NULL(strstr(w.log, "can lose its backlog"));
    stop(&w);
}

static void test_first_retry_comes_soon(void)
{
    struct world w;
    start(&w, "\"mirror\":{\"name\":\"O\"}", "memory");
    int64_t waited[6];
    for (int i = 0; i < 6; i++) {
        int64_t failed = w.rig.now;
        receive(&w, "r", "", NULL, "{\"error\":{\"err_code\":10059,\"description\":\"stream not found\"}}");
        await_request(&w);
        waited[i] = w.rig.now - failed;
    }
    CU_ASSERT(waited[0] < SECOND && waited[5] >= 8 * SECOND);
    stop(&w);
}

static void test_a_refusal_is_one_warning_unless_it_passes_by_itself(void)
{
    static const unsigned codes[] = {10008, 10013, 10059, 10059};
    struct world w;
    start(&w, "\"mirror\":{\"name\":\"O\"}", "memory");
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        char reply[80];
        snprintf(reply, sizeof reply, "{\"error\":{\"err_code\":%u,\"description\":\"no\"}}", codes[i]);
        receive(&w, "r", "", NULL, reply);
        CU_ASSERT_EQUAL(w.warnings, codes[i] == 10059);
        await_request(&w);
    }
    stop(&w);
}

/* The request may have gone to a server that died. */
static void test_lost_request_is_repeated_soon(void)
{
    struct world w;
    start(&w, "\"mirror\":{\"name\":\"O\"}", "memory");
    int64_t asked = w.rig.now;
    await_request(&w);
    CU_ASSERT(w.rig.now - asked < 6 * SECOND);
    stop(&w);
}

/* The stream copies messages 1 and 2, and then gets a new engine, as after a change of leader. */
static void start_again(struct world *w, const char *members)
{
    start(w, members, "memory");
    grant(w, "c", 1);
    deliver(w, "c", 1, 1, 1);
    deliver(w, "c", 1, 2, 2);
    sourcing_free(w->sourcing);
    begin_sourcing(w);
    CU_ASSERT(asks_for(w, "\"by_start_time\""));
}

/* The origin has another identity, and its first message is far after the mirror's last. */
static void test_mirror_trusts_a_backup_with_all_its_copies(void)
{
    for (unsigned last = 1; last <= 2; last++) {
        struct world w;
        char json[256];
        snprintf(json, sizeof json,
                 "{\"name\":\"c\",\"config\":{\"deliver_subject\":\"to\"},\"delivered\":{\"stream_seq\":9},"
                 "\"midge_restored_from\":\"older 9 id %u\"}",
                 last);
        start_again(&w, MIRROR);
        for (int reply = 0; reply < 2; reply++)
            receive(&w, "answer", "", "Nats-Stream-Identity: new\n", json);
        CU_ASSERT_EQUAL(strstr(w.log, "is another stream") != NULL, last < 2);
        stop(&w);
    }
}

static void test_a_restored_fact_deletes_only_a_source_consumer(void)
{
    static const char *const values[] = {"\1\1$JS.API.STREAM.DELETE.JS_SRC_x",
                                         "\1\1$JS.API.CONSUMER.DELETE.P.JS_SRC_x"};
    for (unsigned valid = 0; valid < 2; valid++) {
        struct world w;
        start(&w, MIRROR, "memory");
        sourcing_free(w.sourcing);
        CU_ASSERT(stream_record(w.rig.stream, FACT_ATTACHMENT, SLICE_LIT("P > >"), slice_str(values[valid])));
        w.deletes = 0;
        begin_sourcing(&w);
        CU_ASSERT_EQUAL(w.deletes, valid);
        w.tag = w.delete_tag;
        receive(&w, "answer", "", NULL, "{\"success\":true}");
        CU_ASSERT_PTR_NULL(facts_get(stream_facts(w.rig.stream), FACT_ATTACHMENT, SLICE_LIT("P > >")));
        stop(&w);
    }
}

static void test_mirror_verifies_its_origin(void)
{
    struct world w;
    start_again(&w, MIRROR);
    grant(&w, "probe", 3);
    grant(&w, "c", 2);
    CU_ASSERT(!serves_gets(w.sourcing));
    deliver(&w, "c", 1, 2, 1);
    CU_ASSERT(slice_eq_str(facts_get(stream_facts(w.rig.stream), FACT_ORIGIN, SLICE_EMPTY)->value, "id") &&
              serves_gets(w.sourcing));
    stop(&w);

    start_again(&w, MIRROR);
    grant(&w, "probe", 3);
    grant(&w, "c", 2);
    receive(&w, "o.x", "$JS.ACK.O.c.1.2.1.1600000000000000000.1", NULL, "of an older stream");
    deliver(&w, "c", 1, 3, 2);
    state_is(&w, "2 1 2");
    CU_ASSERT_PTR_NOT_NULL(strstr(w.log, "midge.mirror_resume=2"));
    rig_update(&w.rig, MIRROR ",\"metadata\":{\"midge.mirror_resume\":\"2\"}");
    CU_ASSERT_TRUE(sourcing_update(w.sourcing, w.rig.now));
    await_request(&w);
    CU_ASSERT(asks_for(&w, "\"opt_start_seq\":3,"));
    grant(&w, "c", 3);
    deliver(&w, "c", 1, 3, 1);
    state_is(&w, "3 1 3");
    CU_ASSERT_FALSE(serves_gets(w.sourcing)); /* it lacks the origin's first messages */
    stop(&w);
}

static void request_flow(struct world *w)
{
    const struct sourcing_msg l = {.tag = w->tag,
                                   .reply = SLICE_LIT("$JS.FC.O.c.id"),
                                   .hdr = SLICE_LIT("NATS/1.0 100 FlowControl Request\r\n\r\n")};
    CU_ASSERT_TRUE(sourcing_receive(w->sourcing, &l, w->rig.now));
}

static void test_source_begins_again_and_acknowledges_nothing_unverified(void)
{
    struct world w;
    start_again(&w, SOURCES);
    grant(&w, "probe", 2); /* the origin ends at 1 */
    await_request(&w);
    CU_ASSERT(asks_for(&w, "\"deliver_policy\":\"all\""));
    grant(&w, "c", 1);
    deliver(&w, "c", 1, 1, 1);
    state_is(&w, "3 1 3");
    stop(&w);

    start_again(&w, SOURCES);
    grant(&w, "probe", 3);
    grant(&w, "c", 1);
    receive(&w, "o.x", "$JS.ACK.O.c.1.1.1.1000.1", NULL, "of an older stream");
    request_flow(&w);
    CU_ASSERT_STRING_EQUAL(w.sent, "$JS.FC.O.c.id||");
    receive(&w, "o.x", "$JS.ACK.O.c.1.2.2.1000.0", NULL, "not what was copied");
    await_request(&w);
    CU_ASSERT(asks_for(&w, "\"deliver_policy\":\"all\""));
    stop(&w);
}

static void test_mirror_obeys_its_stream(void)
{
    static const char *const rules[] = {MIRROR ",\"max_msgs\":1,\"discard\":\"new\"",
                                        MIRROR ",\"max_bytes\":60,\"discard\":\"new\"",
                                        MIRROR ",\"max_msg_size\":19", MIRROR};
    for (size_t i = 0; i < 4; i++) {
        struct world w;
        start(&w, rules[i], "memory");
        grant(&w, "c", 9);
        deliver(&w, "c", 1, 9, 1);
        if (i == 3)
            rig_update(&w.rig, MIRROR ",\"sealed\":true");
        deliver(&w, "c", 1, 10, 2);
        state_is(&w, "1 9 9");
        CU_ASSERT_FALSE(serves_gets(w.sourcing));
        stop(&w);
    }
}

static void update(struct world *w, const char *members)
{
    rig_update(&w->rig, members);
    CU_ASSERT(sourcing_update(w->sourcing, w->rig.now));
}

/* The stream drops its first message before the origin replies. */
static void test_a_late_source_starts_as_it_was_configured(void)
{
    struct world w;
    start(&w, SOURCES ",\"max_msgs\":1,\"subjects\":[\"own\"]", "memory");
    for (int i = 0; i < 2; i++)
        rig_publish(&w.rig, "own", NULL, "x");
    state_is(&w, "1 2 2");
    await_request(&w);
    CU_ASSERT(asks_for(&w, "\"deliver_policy\":\"all\""));
    sourcing_free(w.sourcing);
    begin_sourcing(&w);
    CU_ASSERT(asks_for(&w, "\"deliver_policy\":\"all\""));
    update(&w, "\"sources\":[{\"name\":\"O\",\"filter_subject\":\"o.a\"}]");
    await_request(&w);
    CU_ASSERT(asks_for(&w, "\"deliver_policy\":\"all\""));
    update(&w, "\"sources\":[{\"name\":\"P\"}]");
    await_request(&w);
    CU_ASSERT(asks_for(&w, "\"deliver_policy\":\"all\""));
    stop(&w);
}

/* A second source of the same origin changes the name of the first one's consumer. */
static void test_a_renamed_consumer_is_deleted_after_a_restart(void)
{
    struct world w;
    start(&w, SOURCES, "memory");
    grant(&w, "c", 1);
    sourcing_free(w.sourcing);
    rig_update(&w.rig, "\"sources\":[{\"name\":\"O\",\"filter_subject\":\"b\"},{\"name\":\"O\"}]");
    open_sourcing(&w);
    turn(&w);
    w.rig.now += SECOND;
    turn(&w);
    CU_ASSERT_EQUAL(w.deletes, 0);
    grant(&w, "d", 1);
    CU_ASSERT_EQUAL(w.deletes, 1);
    stop(&w);
}

/* Passes so many seconds with a turn in each tenth. */
static void pass_seconds(struct world *w, int seconds)
{
    for (int i = 0; i < 10 * seconds; i++) {
        w->rig.now += SECOND / 10;
        turn(w);
    }
}

/* A mirror that waits longer serves no direct gets meanwhile. */
static void test_the_timeout_follows_recent_pauses(void)
{
    struct world w;
    unsigned seq = 1;
    start(&w, MIRROR, "memory");
    grant(&w, "c", 1);
    await_request(&w); /* The first message takes more than three seconds. */
    grant(&w, "d", 1);
    unsigned requests = w.requests;
    for (; seq <= 3; seq++) {
        pass_seconds(&w, 5);
        CU_ASSERT_FALSE(serves_gets(w.sourcing));
        deliver(&w, "d", 1, seq, seq);
        CU_ASSERT_TRUE(serves_gets(w.sourcing));
    }
    for (; seq <= 40; seq++) {
        pass_seconds(&w, 1);
        deliver(&w, "d", 1, seq, seq);
    }
    state_is(&w, "40 1 40");
    CU_ASSERT_EQUAL(w.requests, requests);
    pass_seconds(&w, 4);
    CU_ASSERT_EQUAL(w.requests, requests + 1);
    stop(&w);
}

UNIT_ENTRY(argc, argv)
{
    static const struct unit_test tests[] = {
        UNIT_TEST(test_mirror),
        UNIT_TEST(test_source),
        UNIT_TEST(test_source_logs_a_gap_when_it_attaches),
        UNIT_TEST(test_flow_control_waits),
        UNIT_TEST(test_updates),
        UNIT_TEST(test_a_late_source_starts_as_it_was_configured),
        UNIT_TEST(test_a_renamed_consumer_is_deleted_after_a_restart),
        UNIT_TEST(test_mirror_trusts_a_backup_with_all_its_copies),
        UNIT_TEST(test_a_restored_fact_deletes_only_a_source_consumer),
        UNIT_TEST(test_mirror_verifies_its_origin),
        UNIT_TEST(test_source_begins_again_and_acknowledges_nothing_unverified),
        UNIT_TEST(test_mirror_obeys_its_stream),
        UNIT_TEST(test_lost_request_is_repeated_soon),
        UNIT_TEST(test_reset_consumer_is_asked_again),
        UNIT_TEST(test_mirror_skips_only_what_was_acknowledged),
        UNIT_TEST(test_mirror_warns_of_a_durable_consumer_that_expires),
        UNIT_TEST(test_first_retry_comes_soon),
        UNIT_TEST(test_a_refusal_is_one_warning_unless_it_passes_by_itself),
        UNIT_TEST(test_the_timeout_follows_recent_pauses),
    };
    return unit_run("source_engine", tests, sizeof(tests) / sizeof(tests[0]), argc, argv);
}
