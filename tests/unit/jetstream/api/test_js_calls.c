/* What happens around requests to the JetStream API: who is told, what a failed task leaves, what many
 * requests do.
 *
 * covers: JA-96 JA-124 JA-125 JA-126 JA-127 JA-128 JA-129 JA-130 JA-135 JA-136 */
#include "jetstream/api/reset.h"
#include "js_world.h"

#define IDENTITY "7cbqSBBM"
#define TYPE(t)  "{\"type\":\"io.nats.jetstream.api.v1." t "\""

static const char *ask(struct js_world *w, const char *subject, const char *body)
{
    return world_ask(w, "A", subject, slice_str(body), "");
}

static bool has(const char *text, const char *part)
{
    return strstr(text, part) != NULL;
}

/* ----------------------------------------------------------------------------------- who may ask, and how */

static void test_accounts(void)
{
    static const struct {
        const char *account, *subject, *body, *answer;
    } cases[] = {
        {"N", "INFO", "", TYPE("account_info_response")},
        {"N", "STREAM.NAMES", "", TYPE("stream_names_response")},
        {"N", "CONSUMER.INFO.X.y", "", TYPE("consumer_info_response")},
        {"N", "BOGUS", "", ""},
        {"SYS", "INFO", "", TYPE("account_info_response")},
        {"SYS", "STREAM.CREATE.X", "{\"bad\"", TYPE("system_response")},
        {"SYS", "BOGUS", "", TYPE("system_response")},
        {"SYS", "META.LEADER.STEPDOWN", "", ""},
        {"SYS", "SERVER.REMOVE", "", ""},
        {"SYS", "ACCOUNT.PURGE.A.B", "", ""},
    };
    struct js_world w;
    world_open(&w);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const char *answer = world_ask(&w, cases[i].account, cases[i].subject, slice_str(cases[i].body), "");
        if (cases[i].answer[0] == 0)
            CU_ASSERT_STRING_EQUAL(answer, "");
        CU_ASSERT(has(answer, cases[i].answer));
        CU_ASSERT(answer[0] == 0 || has(answer, "\"err_code\":10039"));
    }
    /* Leaf nodes may know better. */
    const struct js_api_request r = {.account = SLICE_LIT("N"),
                                     .subject = SLICE_LIT("$JS.API.INFO"),
                                     .reply = SLICE_LIT("i"),
                                     .elsewhere = true};
    world_forget(&w);
    js_api_request(w.api, &r, w.now);
    CU_ASSERT_EQUAL(w.sent_count, 0);
    /* Everything of an account goes. */
    ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\"}");
    CU_ASSERT_STRING_EQUAL(world_ask(&w, "SYS", "ACCOUNT.PURGE.A", SLICE_EMPTY, ""),
                           TYPE("account_purge_response") ",\"initiated\":true}");
    CU_ASSERT(has(ask(&w, "STREAM.NAMES", ""), "\"total\":0"));
    CU_ASSERT(has(world_ask(&w, "SYS", "ACCOUNT.PURGE.nobody", SLICE_EMPTY, ""), "initiated"));
    CU_ASSERT(has(world_ask(&w, "SYS", "ACCOUNT.PURGE.a/b", SLICE_EMPTY, ""),
                  "{\"code\":500,\"err_code\":10051,\"description\":\"account name can not contain path "
                  "separators\"}"));
    world_close(&w);
}

static void test_api_levels(void)
{
    static const struct {
        const char *level;
        bool ok;
    } cases[] = {{"", true},   {"5", true},    {"+5", true},
                 {"-9", true}, {"6", false},   {"x", false},
                 {"+", false}, {"5.0", false}, {"99999999999999999999", false}};
    struct js_world w;
    world_open(&w);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char hdr[128];
        snprintf(hdr, sizeof(hdr), "NATS/1.0\r\nNats-Required-Api-Level: %s\r\n\r\n", cases[i].level);
        const char *answer = world_ask(&w, "A", "STREAM.NAMES", SLICE_EMPTY, hdr);
        CU_ASSERT_EQUAL(has(answer, "{\"code\":412,\"err_code\":10185"), !cases[i].ok);
    }
    world_close(&w);
}

static void test_lenient_server(void)
{
    struct js_world w;
    world_open(&w);
    struct js_api_options o = {.meta = w.meta, .sink = world_sink(&w), .lenient = true};
    js_api_free(w.api);
    w.api = js_api_new(&o);
    CU_ASSERT(has(ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\",\"fancy\":{\"new\":1}}"), "did_create"));
    CU_ASSERT_EQUAL(w.log_lines, 1);
    /* What is wrong in the one way is read in the other, whose sentences name no place. */
    CU_ASSERT(has(ask(&w, "STREAM.CREATE.T", "{\"name\":\"T\"}{}"), "did_create"));
    CU_ASSERT(has(ask(&w, "STREAM.CREATE.T", "{\"name\":x}"), "looking for beginning of value\""));
    world_close(&w);
}

/* ------------------------------------------------------------------------------------------- who is told */

static void test_advisories(void)
{
    static const char audit[] = "{\"type\":\"io.nats.jetstream.advisory.v1.api_audit\",\"id\":"
                                "\"MNOPQRSTUVWXYZabcdefgh\",\"timestamp\":"
                                "\"2027-01-15T08:00:00Z\",\"server\":\"midge\",\"client\":{\"acc\":\"A\"},"
                                "\"subject\":\"$JS.API.STREAM.CREATE."
                                "S\",\"request\":\"{\\\"name\\\":\\\"S\\\"}\",\"response\":\"{\\\"type\\\":";
    struct js_world w;
    world_open(&w);
    w.listens = "$JS.EVENT.ADVISORY.";
    ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\"}");
    CU_ASSERT_EQUAL_FATAL(w.sent_count, 3);
    CU_ASSERT_STRING_EQUAL(w.sent[0].subject, "$JS.EVENT.ADVISORY.STREAM.CREATED.S");
    CU_ASSERT_STRING_EQUAL(w.sent[0].data,
                           "{\"type\":\"io.nats.jetstream.advisory.v1.stream_action\",\"id\":"
                           "\"0123456789ABCDEFGHIJKL\",\"timestamp\":"
                           "\"2027-01-15T08:00:00Z\",\"stream\":\"S\",\"action\":\"create\"}");
    CU_ASSERT_STRING_EQUAL(w.sent[1].subject, "inbox");
    CU_ASSERT_STRING_EQUAL(w.sent[2].subject, "$JS.EVENT.ADVISORY.API");
    CU_ASSERT(strncmp(w.sent[2].data, audit, strlen(audit)) == 0);
    ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\"}"); /* it is there already */
    CU_ASSERT_STRING_EQUAL(w.sent[0].subject, "inbox");
    ask(&w, "STREAM.UPDATE.S", "{\"name\":\"S\"}");
    CU_ASSERT(has(w.sent[0].data, "\"action\":\"modify\""));
    /* A message that is read is nobody else's business. */
    ask(&w, "STREAM.MSG.GET.S", "{\"seq\":7}");
    CU_ASSERT_EQUAL_FATAL(w.sent_count, 1);
    CU_ASSERT_STRING_EQUAL(
        w.sent[0].data, TYPE("stream_msg_get_response") ",\"message\":{\"subject\":\"s\",\"seq\":7,\"hdrs\":"
                                                        "\"TkFUUy8xLjANCkE6IGINCg0K\",\"data\":\"aGk=\","
                                                        "\"time\":\"2027-01-15T08:00:00Z\"}}");
    CU_ASSERT(!has(ask(&w, "STREAM.MSG.GET.S", "{\"seq\":7,\"no_hdr\":true}"), "hdrs"));
    ask(&w, "STREAM.DELETE.S", "");
    CU_ASSERT_EQUAL_FATAL(w.sent_count, 3);
    CU_ASSERT(has(w.sent[0].data, "\"action\":\"delete\"") && has(w.sent[1].data, "\"success\":true"));
    CU_ASSERT(has(w.sent[2].data, "\"subject\":\"$JS.API.STREAM.DELETE.S\",\"response\":"));
    ask(&w, "STREAM.DELETE.S", "");
    CU_ASSERT_EQUAL(w.sent_count, 2);
    /* Nobody waits for the answer, but the work is done. */
    const struct js_api_request silent = {.account = SLICE_LIT("A"),
                                          .subject = SLICE_LIT("$JS.API.STREAM.CREATE.T"),
                                          .data = SLICE_LIT("{\"name\":\"T\"}")};
    world_forget(&w);
    js_api_request(w.api, &silent, w.now);
    CU_ASSERT(w.sent_count == 2 && has(ask(&w, "STREAM.NAMES", ""), "[\"T\"]") == false);
    CU_ASSERT(has(w.sent[0].data, "[\"T\"]"));
    world_close(&w);
}

/* ------------------------------------------------------------------------------- tasks that fail, or are
 * late */

static void test_failed_tasks(void)
{
    struct js_world w;
    struct js_failure failure;
    world_open(&w);
    js_fail_text(&failure, JS_ERR_STREAM_CREATE, "%s", "error creating store for stream");
    w.failure = &failure;
    CU_ASSERT(has(ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\",\"max_bytes\":5}"), "\"err_code\":10049"));
    CU_ASSERT(has(ask(&w, "INFO", ""), "\"reserved_storage\":0,\"streams\":0"));
    w.failure = NULL;
    ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\",\"max_bytes\":5}");
    ask(&w, "CONSUMER.CREATE.S.c",
        "{\"stream_name\":\"S\",\"config\":{\"name\":\"c\",\"description\":\"old\"}}");
    w.failure = &failure;
    CU_ASSERT(has(ask(&w, "STREAM.UPDATE.S", "{\"name\":\"S\",\"max_bytes\":9}"), "error"));
    CU_ASSERT(
        has(ask(&w, "CONSUMER.CREATE.S.c", "{\"stream_name\":\"S\",\"config\":{\"name\":\"c\"}}"), "error"));
    CU_ASSERT(has(ask(&w, "CONSUMER.PAUSE.S.c", "{\"pause_until\":\"2099-01-01T00:00:00Z\"}"), "error"));
    CU_ASSERT(
        has(ask(&w, "CONSUMER.CREATE.S.d", "{\"stream_name\":\"S\",\"config\":{\"name\":\"d\"}}"), "error"));
    w.failure = NULL;
    CU_ASSERT(has(ask(&w, "INFO", ""), "\"reserved_storage\":5,\"streams\":1,\"consumers\":1"));
    const char *info = ask(&w, "CONSUMER.INFO.S.c", "");
    CU_ASSERT(has(info, "\"description\":\"old\"") && !has(info, "pause"));
    world_close(&w);
}

/* A request whose stream goes, or is made anew, before its task is answered. */
static void test_late_tasks(void)
{
    struct js_world w;
    struct js_failure failure;
    js_fail(&failure, JS_ERR_INSUFFICIENT_RESOURCES);
    world_open(&w);
    w.later = true;
    ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\",\"description\":\"first\"}");
    ask(&w, "STREAM.INFO.S", "");
    ask(&w, "CONSUMER.CREATE.S.c", "{\"stream_name\":\"S\",\"config\":{\"name\":\"c\"}}");
    ask(&w, "STREAM.LIST", "");
    ask(&w, "STREAM.DELETE.S", "");
    ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\",\"description\":\"second\"}");
    CU_ASSERT_EQUAL(js_api_inflight(w.api), 6);
    world_forget(&w);
    /* The first three find their stream gone; the second one stays although the first's task fails. */
    w.failure = &failure;
    world_answer(&w, w.tasks[0]);
    w.failure = NULL;
    memmove(w.tasks, w.tasks + 1, --w.task_count * sizeof(w.tasks[0]));
    world_turn(&w);
    CU_ASSERT_EQUAL_FATAL(w.sent_count, 6);
    CU_ASSERT(has(w.sent[0].data, "\"err_code\":10023") && has(w.sent[1].data, "\"err_code\":10059"));
    CU_ASSERT(has(w.sent[2].data, "\"err_code\":10014") && has(w.sent[4].data, "\"success\":true"));
    CU_ASSERT(has(w.sent[5].data, "second") && has(w.sent[5].data, "did_create"));
    w.later = false;
    CU_ASSERT(has(ask(&w, "STREAM.INFO.S", ""), "second"));
    /* Of two updates the first fails: the second one stands. */
    w.later = true;
    ask(&w, "STREAM.UPDATE.S", "{\"name\":\"S\",\"description\":\"third\"}");
    ask(&w, "STREAM.UPDATE.S", "{\"name\":\"S\",\"description\":\"fourth\"}");
    w.failure = &failure;
    world_answer(&w, w.tasks[0]);
    w.failure = NULL;
    w.tasks[0] = w.tasks[1];
    w.task_count = 1;
    world_turn(&w);
    w.later = false;
    CU_ASSERT(has(ask(&w, "STREAM.INFO.S", ""), "fourth"));
    /* Whoever still waits is forgotten at the end. */
    w.later = true;
    ask(&w, "STREAM.LIST", "");
    world_close(&w);
}

/* covers: MO-145 MO-148 */
static void test_too_many_requests(void)
{
    struct js_world w;
    world_open(&w);
    struct js_api_options o = {.meta = w.meta,
                               .sink = world_sink(&w),
                               .server = SLICE_LIT("midge"),
                               .system_account = SLICE_LIT("SYS"),
                               .max_inflight = 2,
                               .max_info_inflight = 3};
    js_api_free(w.api);
    w.api = js_api_new(&o);
    ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\"}");
    w.later = true;
    w.listens = "$JS.EVENT.ADVISORY.API.LIMIT_REACHED";
    ask(&w, "STREAM.PURGE.S", ""); /* counted apart */
    ask(&w, "STREAM.INFO.S", "");
    ask(&w, "STREAM.INFO.S", "");
    CU_ASSERT_EQUAL(js_api_inflight(w.api), 3);
    CU_ASSERT(has(ask(&w, "STREAM.INFO.S", ""), "\"server\":\"midge\",\"dropped\":1}"));
    CU_ASSERT_STRING_EQUAL(w.sent[0].account, "SYS");
    CU_ASSERT_STRING_EQUAL(ask(&w, "STREAM.INFO.S", ""), "");
    w.now += 1000000000;
    CU_ASSERT(has(ask(&w, "STREAM.INFO.S", ""), "\"dropped\":2}"));
    CU_ASSERT_EQUAL(w.log_lines, 2);
    w.now += 1000000000;
    w.listens = NULL;
    CU_ASSERT_STRING_EQUAL(ask(&w, "STREAM.INFO.S", ""), ""); /* nobody would hear it */
    world_turn(&w);
    ask(&w, "STREAM.INFO.S", "");
    CU_ASSERT_EQUAL(js_api_inflight(w.api), 1);
    for (int i = 0; i < 5; i++)
        ask(&w, "STREAM.MSG.GET.S", "{\"seq\":1}");
    CU_ASSERT_EQUAL(js_api_inflight(w.api), 2);
    ask(&w, "STREAM.PURGE.S", ""); /* The gets have left room for it. */
    CU_ASSERT_EQUAL(js_api_inflight(w.api), 3);
    world_close(&w);
}

/* ------------------------------------------------------------------------------------------------- lists */

/* covers: JA-34 */
static void test_pages(void)
{
    enum { STREAMS = 1100 };
    struct js_world w;
    char subject[64], body[64];
    world_open(&w);
    for (int i = 0; i < STREAMS; i++) {
        snprintf(subject, sizeof(subject), "STREAM.CREATE.S%04d", (i * 7) % STREAMS);
        snprintf(body, sizeof(body), "{\"name\":\"S%04d\"}", (i * 7) % STREAMS);
        ask(&w, subject, body);
    }
    const char *names = ask(&w, "STREAM.NAMES", "");
    CU_ASSERT(has(names, "\"total\":1100,\"offset\":0,\"limit\":1024,\"streams\":[\"S0000\",\"S0001\","));
    CU_ASSERT(has(names, "\"S1023\"]}"));
    CU_ASSERT(has(ask(&w, "STREAM.NAMES", "{\"offset\":1024}"),
                  "\"offset\":1024,\"limit\":1024,\"streams\":[\"S1024\""));
    const char *list = ask(&w, "STREAM.LIST", "{\"offset\":10}");
    CU_ASSERT(
        has(list, "\"total\":1100,\"offset\":10,\"limit\":256,\"streams\":[{\"config\":{\"name\":\"S0010\""));
    CU_ASSERT(has(list, "\"name\":\"S0265\"") && !has(list, "\"name\":\"S0266\""));
    world_close(&w);
}

/* What was found on disk but needs a newer server. */
static void test_offline(void)
{
    struct js_world w;
    struct stream_config config = {.name = SLICE_LIT("OFF")}, copy;
    world_open(&w);
    ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\"}");
    CU_ASSERT_TRUE_FATAL(stream_config_copy(&copy, &config));
    struct catalog_account *a = catalog_find_account(w.meta, SLICE_LIT("A"));
    CU_ASSERT_PTR_NOT_NULL(
        catalog_stream_load(a, &copy, 1, "unsupported - required API level: 9, current API level: 5"));
    CU_ASSERT(
        has(ask(&w, "STREAM.INFO.OFF", ""),
            "\"err_code\":10194,\"description\":\"stream is offline: unsupported - required API level: 9"));
    const char *list = ask(&w, "STREAM.LIST", "");
    CU_ASSERT(has(list, "\"total\":2") && has(list, "\"name\":\"S\""));
    CU_ASSERT(has(list, "}],\"missing\":[\"OFF\"],\"offline\":{\"OFF\":\"unsupported"));
    w.failure = &(struct js_failure){.error = JS_ERR_CLUSTER_INCOMPLETE};
    CU_ASSERT(has(ask(&w, "STREAM.LIST", ""), "],\"missing\":[\"S\",\"OFF\"],\"offline\":{\"OFF\":"));
    w.failure = NULL;
    CU_ASSERT(has(ask(&w, "STREAM.DELETE.OFF", ""), "success"));
    world_close(&w);
}

/* --------------------------------------------------------------------------------------------- consumers */

static void test_names_of_consumers(void)
{
    struct js_world w;
    char body[512], subject[512], name[257];
    world_open(&w);
    ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\"}");
    const char *made = ask(&w, "CONSUMER.CREATE.S", "{\"stream_name\":\"S\",\"config\":{}}");
    CU_ASSERT(has(made, "\"stream_name\":\"S\",\"name\":\"01234567\"") &&
              has(made, "\"config\":{\"deliver_policy\""));
    CU_ASSERT(has(ask(&w, "CONSUMER.INFO.S.01234567", ""), "\"name\":\"01234567\""));
    memset(name, 'n', 256);
    name[256] = 0;
    snprintf(subject, sizeof(subject), "CONSUMER.CREATE.S.%s", name);
    snprintf(body, sizeof(body), "{\"stream_name\":\"S\",\"config\":{\"name\":\"%s\"}}", name);
    CU_ASSERT(has(ask(&w, subject, body), "10012,\"description\":\"error creating store for consumer\""));
    snprintf(body, sizeof(body), "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"%s\"}}", name);
    CU_ASSERT(has(ask(&w, subject, body),
                  "10102,\"description\":\"consumer name is too long, maximum allowed is 255\""));
    world_close(&w);
}

/* As other servers ask for them to fill mirrors and sources. */
static void test_sourcing_consumers(void)
{
    static const char body[] =
        "{\"stream_name\":\"%s\",\"config\":{\"name\":\"src\",\"direct\":true,\"sourcing\":true,"
        "\"deliver_subject\":\"d\",\"ack_wait\":5}}";
    char text[256], hdr[128];
    struct js_world w;
    world_open(&w);
    ask(&w, "STREAM.CREATE.L", "{\"name\":\"L\"}");
    ask(&w, "STREAM.CREATE.I", "{\"name\":\"I\",\"retention\":\"interest\"}");
    snprintf(text, sizeof(text), body, "L");
    const char *limits = ask(&w, "CONSUMER.CREATE.L.src", text);
    CU_ASSERT(has(limits, "\"name\":\"src-01234567\"") && has(limits, "\"direct\":true"));
    /* The identity of a stream is made of the time of its creation, 2027-01-15T08:00:00Z. */
    CU_ASSERT_STRING_EQUAL(w.sent[0].hdr, "NATS/1.0\r\nNats-Stream-Identity: " IDENTITY "\r\n\r\n");
    CU_ASSERT(has(ask(&w, "CONSUMER.NAMES.L", ""), "\"total\":0"));
    snprintf(text, sizeof(text), body, "I");
    const char *interest = ask(&w, "CONSUMER.CREATE.I.src", text);
    CU_ASSERT(has(interest, "\"durable_name\":\"src\",\"name\":\"src\"") && !has(interest, "\"direct\""));
    CU_ASSERT(has(interest, "\"ack_policy\":\"flow_control\"") && !has(interest, "\"ack_wait\""));
    snprintf(hdr, sizeof(hdr), "NATS/1.0\r\nNats-Stream-Identity: another0\r\n\r\n");
    CU_ASSERT(has(world_ask(&w, "A", "CONSUMER.CREATE.I.src", slice_str(text), hdr),
                  "10225,\"description\":\"consumer's stream identity does not match: " IDENTITY "\""));
    world_close(&w);
}

static void test_reset_documents(void)
{
    struct consumer_config c = {.name = SLICE_LIT("c"), .num_replicas = 1};
    struct js_failure f;
    uint64_t seq = 9;
    char buf[1024];
    struct codec_out out = codec_out_on(buf, sizeof(buf));
    CU_ASSERT(js_reset_read(SLICE_EMPTY, &seq, &f) && seq == 0);
    CU_ASSERT(js_reset_read(SLICE_LIT("{\"seq\":7,\"more\":1}"), &seq, &f) && seq == 7);
    js_reset_write(&out, NULL, &c, SLICE_LIT("2.15.1"),
                   SLICE_LIT("{\"name\":\"c\",\"config\":{},\"num\":[1]}"), seq);
    CU_ASSERT(slice_eq_str(
        codec_out_slice(&out),
        TYPE("consumer_reset_response") ",\"name\":\"c\",\"config\":{\"name\":\"c\",\"deliver_policy\":"
                                        "\"all\",\"ack_policy\":\"none\",\"replay_policy\":\"instant\",\"num_"
                                        "replicas\":1,\"metadata\":"
                                        "{\"_nats.level\":\"5\",\"_nats.ver\":\"2.15.1\"}},\"num\":[1],"
                                        "\"reset_seq\":7}"));
    CU_ASSERT_FALSE(js_reset_read(SLICE_LIT("{\"seq\":\"x\"}"), &seq, &f));
    out.len = 0;
    js_reset_write(&out, &f, NULL, SLICE_EMPTY, SLICE_EMPTY, 7);
    CU_ASSERT(slice_eq_str(
        codec_out_slice(&out),
        TYPE("consumer_reset_response") ",\"error\":{\"code\":400,\"err_code\":10025,\"description\":"
                                        "\"invalid JSON: json: cannot unmarshal string into Go struct field "
                                        "JSApiConsumerResetRequest."
                                        "seq of type uint64\"},\"reset_seq\":0}"));
}

/* ----------------------------------------------------------------------------------------------- backups */

static void test_snapshot(void)
{
    struct js_world w;
    world_open(&w);
    ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\"}");
    w.later = true;
    w.listens = "$JS.EVENT.ADVISORY.STREAM.SNAPSHOT";
    ask(&w, "STREAM.SNAPSHOT.S", "{\"deliver_subject\":\"to.me\",\"chunk_size\":5000000,\"window_size\":10}");
    CU_ASSERT_EQUAL_FATAL(w.task_count, 1);
    const struct js_snapshot_request *r = &w.tasks[0]->snapshot;
    CU_ASSERT(r->chunk_size == 1 << 20 && r->window_size == 1 << 20 &&
              slice_eq_str(r->deliver_subject, "to.me"));
    world_turn(&w);
    CU_ASSERT_EQUAL_FATAL(w.sent_count, 2);
    CU_ASSERT(has(w.sent[0].data, "snapshot_create\"") && has(w.sent[0].data, "\"state\":{\"messages\":0"));
    CU_ASSERT(has(w.sent[1].data, TYPE("stream_snapshot_response") ",\"config\":{\"name\":\"S\""));
    CU_ASSERT(has(w.sent[1].data, "\"metadata\":{\"_nats.req.level\":\"0\"}},\"state\":{"));
    world_forget(&w);
    const struct js_transfer t = {.account = SLICE_LIT("A"), .stream = SLICE_LIT("S"), .start = w.now};
    js_api_snapshot_ended(w.api, &t, "no interest", w.now);
    CU_ASSERT(has(w.sent[0].data,
                  "\"start\":\"2027-01-15T08:00:00Z\",\"end\":\"2027-01-15T08:00:00Z\",\"client\":null,"
                  "\"error\":\"no interest\"}"));
    world_close(&w);
}

static void test_restore(void)
{
    struct js_world w;
    struct js_failure failure;
    struct js_task_result good = {.state = SLICE_LIT("{\"messages\":3}")}, bad = {.failure = &failure};
    struct js_transfer t = {.account = SLICE_LIT("A"),
                            .stream = SLICE_LIT("S"),
                            .reply = SLICE_LIT("last"),
                            .answer = &bad,
                            .created = STORE_TIME_NONE};
    js_fail_text(&failure, JS_ERR_STREAM_RESTORE, "%s", "s2: corrupt input");
    world_open(&w);
    const char *answer =
        ask(&w, "STREAM.RESTORE.S", "{\"config\":{\"subjects\":[\"s\"]},\"state\":{\"messages\":3}}");
    CU_ASSERT_STRING_EQUAL(
        answer, TYPE("stream_restore_response") ",\"deliver_subject\":\"$JS.SNAPSHOT.RESTORE.x\"}");
    /* Until it is there only its name and subjects are taken. */
    CU_ASSERT(has(ask(&w, "STREAM.INFO.S", ""), "10059"));
    CU_ASSERT(has(ask(&w, "STREAM.NAMES", ""), "\"total\":0"));
    CU_ASSERT(has(ask(&w, "STREAM.RESTORE.S", "{\"config\":{}}"), "10130"));
    CU_ASSERT(has(ask(&w, "STREAM.CREATE.T", "{\"name\":\"T\",\"subjects\":[\"s\"]}"), "10065"));
    world_forget(&w);
    js_api_restore_ended(w.api, &t, false, w.now);
    CU_ASSERT_STRING_EQUAL(
        w.sent[0].data,
        TYPE("stream_create_response") ",\"error\":{\"code\":500,\"err_code\":10062,\"description\":"
                                       "\"restore failed: s2: corrupt input\"}}");
    /* Its metadata is that of the request: what level it needs was said when it was made. */
    ask(&w, "STREAM.RESTORE.S",
        "{\"config\":{\"allow_msg_ttl\":true,\"metadata\":{\"_nats.level\":\"7\",\"_nats.req.level\":\"99\"}}"
        "}");
    world_forget(&w);
    t.answer = &good;
    js_api_restore_ended(w.api, &t, false, w.now);
    CU_ASSERT(
        has(w.sent[0].data, "\"metadata\":{\"_nats.level\":\"5\",\"_nats.req.level\":\"99\",\"_nats.ver\""));
    CU_ASSERT(has(w.sent[0].data, "\"state\":{\"messages\":3},\"ts\"") && !has(w.sent[0].data, "did_create"));
    CU_ASSERT(has(ask(&w, "STREAM.NAMES", ""), "[\"S\"]"));
    world_close(&w);
}

/* ----------------------------------------------------------------------------------------------- nonsense */

static uint32_t below(uint64_t *seed, uint32_t n)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(*seed >> 33) % n;
}

/* Change some characters of a text into others that requests are made of. */
static void spoil(char *text, uint64_t *seed)
{
    static const char alphabet[] = "{}[]\":,.*>0123456789-abcdnulltrue\\\t\x01\xff";
    size_t len = strlen(text);
    for (uint32_t i = below(seed, 4); len > 0 && i > 0; i--)
        text[below(seed, (uint32_t)len)] = alphabet[below(seed, sizeof(alphabet) - 1)];
}

/* Whatever comes, each request has one answer or none, and nothing waits for ever. */
static void test_nonsense(void)
{
    static char lines[400][1024];
    size_t count = 0;
    uint64_t seed = 42;
    struct js_world w;
    FILE *f = fopen("tests/unit/jetstream/api/js_api.txt", "r");
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    while (count < 400 && fgets(lines[count], sizeof(lines[0]), f) != NULL)
        count += lines[count][0] == '>';
    fclose(f);
    world_open(&w);
    for (int i = 0; i < 40000; i++) {
        char line[1024];
        memcpy(line, lines[below(&seed, (uint32_t)count)], sizeof(line));
        line[strcspn(line, "\n")] = 0;
        char *body = strchr(line + 2, ' ');
        if (body != NULL)
            *body++ = 0;
        if (below(&seed, 4) == 0)
            spoil(line + 2, &seed);
        if (body != NULL)
            spoil(body, &seed);
        const char *answer = ask(&w, line + 2, body == NULL ? "" : body);
        struct codec_json p;
        struct codec_json_token token;
        codec_json_init(&p, slice_str(answer));
        CU_ASSERT(w.sent_count <= 1 && js_api_inflight(w.api) == 0);
        if (answer[0] != 0)
            CU_ASSERT(codec_json_skip(&p, codec_json_next(&p, &token), &token, NULL) &&
                      codec_json_next(&p, &token) == CODEC_JSON_END);
    }
    world_close(&w);
}

/* The assignment of a Go meta leader names the subject of the move itself. */
static void test_an_applied_move_replies_with_the_stream_info(void)
{
    const struct js_api_request r = {.account = SLICE_LIT("A"),
                                     .subject = SLICE_LIT("$JS.API.ACCOUNT.STREAM.MOVE.A.S"),
                                     .reply = SLICE_LIT("inbox")};
    struct js_world w;
    world_open(&w);
    CU_ASSERT(has(ask(&w, "STREAM.CREATE.S", "{\"name\":\"S\"}"), "did_create"));
    world_forget(&w);
    js_api_reply_applied(w.api, &r, SLICE_EMPTY, &(struct js_task_result){.state = SLICE_LIT("{}")}, w.now);
    CU_ASSERT_FATAL(w.sent_count > 0);
    CU_ASSERT(
        has(w.sent[w.sent_count - 1].data, TYPE("stream_update_response") ",\"config\":{\"name\":\"S\""));
    world_close(&w);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_accounts),
    UNIT_TEST(test_api_levels),
    UNIT_TEST(test_lenient_server),
    UNIT_TEST(test_advisories),
    UNIT_TEST(test_failed_tasks),
    UNIT_TEST(test_late_tasks),
    UNIT_TEST(test_too_many_requests),
    UNIT_TEST(test_pages),
    UNIT_TEST(test_offline),
    UNIT_TEST(test_names_of_consumers),
    UNIT_TEST(test_sourcing_consumers),
    UNIT_TEST(test_reset_documents),
    UNIT_TEST(test_snapshot),
    UNIT_TEST(test_restore),
    UNIT_TEST(test_an_applied_move_replies_with_the_stream_info),
    UNIT_TEST(test_nonsense),
};
UNIT_MAIN("jetstream calls", tests)
