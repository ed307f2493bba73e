/* Which configurations of streams and consumers are accepted, what becomes of them, and which updates.
 *
 * covers: JA-62 JA-63 JA-64 JA-65 JA-66 JA-67 JA-68 JA-69 JA-70 JA-71 JA-72 JA-73 JA-75 JA-76 JA-77 JA-78
 * JA-79 JA-80 JA-81 JA-82 JA-84 JA-85 JA-86 JA-87 JA-88 JA-90 JA-91 JA-92 JA-93 JA-100 JA-101 JA-104 JA-105
 * JA-106 JA-107 JA-108 JA-109 JA-110 JA-111 JA-112 JA-113 JA-114 JA-115 JA-116 JA-120 */
#include "jetstream/config/overlap_shapes.h"
#include <midge/subject.h>
#include "jetstream/config/consumer_config.h"
#include "jetstream/config/document.h"
#include "js_config_cases.h"
#include "unit.h"
#include <stdlib.h>

enum { STREAMS = sizeof(js_case_streams) / sizeof(js_case_streams[0]) };
#define COUNT(a) (sizeof(a) / sizeof((a)[0]))

static struct stream_config streams[STREAMS];
static struct js_failure failure;

/* ' into " */
static slice quoted(const char *text, char *buf, size_t size)
{
    size_t n = strlen(text);
    CU_ASSERT_FATAL(n < size);
    for (size_t i = 0; i <= n; i++)
        buf[i] = (char)(text[i] == '\'' ? '"' : text[i]);
    return slice_make(buf, n);
}

static const struct stream_config *find(void *ctx, slice name)
{
    (void)ctx;
    for (size_t i = 0; i < STREAMS; i++) {
        if (slice_eq(streams[i].name, name))
            return &streams[i];
    }
    return NULL;
}

static struct stream_rules stream_rules(bool pedantic)
{
    return (struct stream_rules){.account = JS_ACCOUNT_UNLIMITED, .pedantic = pedantic, .find = find};
}

static void read_streams(void)
{
    char buf[1024];
    const struct stream_rules rules = stream_rules(false);
    for (size_t i = 0; i < STREAMS; i++) {
        CU_ASSERT_TRUE_FATAL(
            stream_config_read(quoted(js_case_streams[i], buf, sizeof(buf)), true, &streams[i], &failure));
        CU_ASSERT_TRUE_FATAL(stream_config_check(&streams[i], &rules, &failure));
    }
}

static void free_streams(void)
{
    for (size_t i = 0; i < STREAMS; i++)
        stream_config_free(&streams[i]);
}

/* `document` has all the words, which are separated by blanks: "'a':1", and not those with a "!" before them.
 */
static bool has_all(const char *document, const char *words)
{
    char buf[1024];
    bool all = true;
    quoted(words, buf, sizeof(buf));
    for (char *word = strtok(buf, " "); word != NULL; word = strtok(NULL, " "))
        all = all && (word[0] == '!' ? strstr(document, word + 1) == NULL : strstr(document, word) != NULL);
    return all;
}

static void compare(const struct js_case *c, bool ok, const struct codec_json_table *table,
                    const void *config)
{
    struct codec_out out = js_out();
    if (ok) {
        struct codec_json_writer w = codec_json_writer_on(&out);
        w.keep_html = true;
        codec_json_write(&w, table, config);
        codec_out_byte(&out, 0);
        CU_ASSERT_FATAL(codec_out_ok(&out));
    }
    const char *got = ok ? (const char *)out.ptr : failure.text;
    int error = ok ? 0 : (int)failure.error;
    bool same = error == c->error && (ok ? has_all(got, c->text) : strcmp(got, c->text) == 0);
    if (!same)
        printf("\n  %s\n  want %d %s\n  got  %d %s\n", c->request, c->error, c->text, error, got);
    CU_ASSERT(same);
    free(out.ptr);
}

static void test_streams(void)
{
    char buf[1024];
    read_streams();
    for (size_t i = 0; i < COUNT(js_stream_cases); i++) {
        const struct js_case *c = &js_stream_cases[i];
        struct stream_document d = {.pedantic = false};
        slice request = quoted(c->request, buf, sizeof(buf));
        CU_ASSERT_TRUE_FATAL(js_document_read(&stream_request_table, &d, request, true, &failure));
        const struct stream_rules rules = stream_rules(d.pedantic);
        struct stream_config config = d.config;
        void *memory = config.memory;
        bool ok = stream_config_check(&config, &rules, &failure);
        compare(c, ok, &stream_config_table, &config);
        CU_ASSERT(ok || config.memory == memory);
        if (ok && !config.has_mirror) { /* what came out is left as it is */
            struct stream_config again;
            CU_ASSERT_TRUE_FATAL(stream_config_copy(&again, &config));
            CU_ASSERT_TRUE(stream_config_check(&again, &rules, &failure));
            CU_ASSERT_TRUE(stream_config_equal(&again, &config));
            stream_config_free(&again);
        }
        stream_config_free(&config);
    }
    free_streams();
}

struct consumer_request {
    void *memory;
    slice stream_name;
    struct consumer_config config;
    bool pedantic;
};

static void test_consumers(void)
{
    static const struct codec_json_field fields[] = {
        CODEC_JSON_FIELD(struct consumer_request, stream_name, "stream_name", CODEC_JSON_T_STRING, 0),
        {.name = "config",
         .name_len = 6,
         .type = CODEC_JSON_T_OBJECT,
         .offset = offsetof(struct consumer_request, config),
         .size = sizeof(struct consumer_config),
         .table = &consumer_config_table},
        CODEC_JSON_FIELD(struct consumer_request, pedantic, "pedantic", CODEC_JSON_T_BOOL, 0),
    };
    static const struct codec_json_table table =
        CODEC_JSON_TABLE("server.CreateConsumerRequest", struct consumer_request, fields);
    char buf[1024];
    read_streams();
    for (size_t i = 0; i < COUNT(js_consumer_cases); i++) {
        const struct js_case *c = &js_consumer_cases[i];
        struct consumer_request r = {0};
        struct consumer_config config;
        CU_ASSERT_TRUE_FATAL(
            js_document_read(&table, &r, quoted(c->request, buf, sizeof(buf)), true, &failure));
        CU_ASSERT_TRUE_FATAL(consumer_config_copy(&config, &r.config));
        const struct consumer_rules rules = {
            .account = JS_ACCOUNT_UNLIMITED, .pedantic = r.pedantic, .stream = find(NULL, r.stream_name)};
        bool ok = consumer_config_check(&config, &rules, &failure);
        compare(c, ok, &consumer_config_table, &config);
        consumer_config_free(&config);
        js_document_free(&table, &r);
    }
    free_streams();
}

/* A configuration as it would be created, of the members given. */
static void make_stream(const char *members, struct stream_config *c)
{
    char buf[1024];
    const struct stream_rules rules = stream_rules(false);
    CU_ASSERT_TRUE_FATAL(stream_config_read(quoted(members, buf, sizeof(buf)), true, c, &failure));
    c->name = SLICE_LIT("U");
    CU_ASSERT_TRUE_FATAL(stream_config_check(c, &rules, &failure));
}

static void test_stream_updates(void)
{
    read_streams();
    for (size_t i = 0; i < COUNT(js_stream_updates); i++) {
        const struct js_update_case *u = &js_stream_updates[i];
        const struct js_case c = {u->next, u->error, u->text};
        struct stream_config old, next;
        make_stream(u->old, &old);
        make_stream(u->next, &next);
        compare(&c, stream_config_check_update(&old, &next, &failure), &stream_config_table, &next);
        stream_config_free(&old);
        stream_config_free(&next);
    }
    free_streams();
}

static void make_consumer(const char *members, struct consumer_config *c)
{
    char buf[1024];
    const struct consumer_rules rules = {.account = JS_ACCOUNT_UNLIMITED,
                                         .stream = find(NULL, SLICE_LIT("O"))};
    CU_ASSERT_TRUE_FATAL(consumer_config_read(quoted(members, buf, sizeof(buf)), true, c, &failure));
    c->name = SLICE_LIT("u");
    CU_ASSERT_TRUE_FATAL(consumer_config_check(c, &rules, &failure));
}

static void test_consumer_updates(void)
{
    read_streams();
    for (size_t i = 0; i < COUNT(js_consumer_updates); i++) {
        const struct js_update_case *u = &js_consumer_updates[i];
        const struct js_case c = {u->next, u->error, u->text};
        struct consumer_config old, next;
        make_consumer(u->old, &old);
        make_consumer(u->next, &next);
        bool ok = consumer_config_check_update(&old, &next, false, &failure);
        compare(&c, ok, &consumer_config_table, &next);
        consumer_config_free(&old);
        consumer_config_free(&next);
    }
    free_streams();
}

/* covers: JA-121 JA-122 */
static void test_bound_and_paused_consumers(void)
{
    struct consumer_config old, next;
    read_streams();
    make_consumer("{'deliver_subject':'d','pause_until':'2030-01-01T02:00:00+02:00'}", &old);
    make_consumer("{'deliver_subject':'e','pause_until':'2031-01-01T00:00:00Z'}", &next);
    CU_ASSERT_FALSE(consumer_config_check_update(&old, &next, true, &failure));
    CU_ASSERT_EQUAL(failure.error, JS_ERR_CONSUMER_NAME_EXIST);
    CU_ASSERT_TRUE(consumer_config_check_update(&old, &next, false, &failure));
    consumer_config_keep_pause(&next, &old);
    CU_ASSERT(js_time_cmp(next.pause_until, old.pause_until) == 0 && next.pause_until.zone == 0);
    consumer_config_free(&old);
    consumer_config_free(&next);
    free_streams();
}

/* Texts of a length: `with` is the byte more that is too many. */
static void test_lengths(void)
{
    static char text[JS_METADATA_MAX + 1];
    const struct stream_rules rules = {.account = JS_ACCOUNT_UNLIMITED};
    memset(text, 'x', sizeof(text));
    for (size_t with = 0; with <= 1; with++) {
        struct codec_json_pair pair = {SLICE_LIT("k"), slice_make(text, JS_METADATA_MAX - 17 + with)};
        const struct stream_config cases[] = {
            {.name = slice_make(text, JS_NAME_MAX + with)},
            {.name = SLICE_LIT("A"), .description = slice_make(text, JS_DESCRIPTION_MAX + with)},
            {.name = SLICE_LIT("A"), .metadata = {&pair, 1}},
        };
        static const char *const errors[] = {"stream name is too long, maximum allowed is 255",
                                             "stream description is too long, maximum allowed is 4096",
                                             "stream metadata exceeds maximum size of 131072 bytes"};
        for (size_t i = 0; i < COUNT(cases); i++) {
            struct stream_config c = cases[i];
            CU_ASSERT_EQUAL(stream_config_check(&c, &rules, &failure), with == 0);
            if (with == 0)
                stream_config_free(&c);
            else
                CU_ASSERT_STRING_EQUAL(failure.text, errors[i]);
        }
    }
}

/* Limits of server and account. */
static void test_limits(void)
{
    struct stream_rules rules = {.server = {.duplicate_window = 60000000000},
                                 .account = JS_ACCOUNT_UNLIMITED};
    struct stream_config c = {.name = SLICE_LIT("A")};
    CU_ASSERT_TRUE(stream_config_check(&c, &rules, &failure));
    CU_ASSERT_EQUAL(c.duplicate_window, 60000000000);
    rules.pedantic = true;
    c.duplicate_window = 0;
    CU_ASSERT_FALSE(stream_config_check(&c, &rules, &failure));
    CU_ASSERT_STRING_EQUAL(failure.text,
                           "pedantic mode: duplicate window limits are higher than current limits");
    c.duplicate_window = 60000000001;
    CU_ASSERT_FALSE(stream_config_check(&c, &rules, &failure));
    CU_ASSERT_STRING_EQUAL(failure.text, "duplicates window can not be larger then server limit of 1m0s");
    c.duplicate_window = 60000000000;
    rules.account.max_bytes_required = true;
    CU_ASSERT_FALSE(stream_config_check(&c, &rules, &failure));
    CU_ASSERT_EQUAL(failure.error, JS_ERR_STREAM_MAX_BYTES_REQUIRED);
    rules.account.storage_max_stream_bytes = 100;
    c.max_bytes = 101;
    CU_ASSERT_FALSE(stream_config_check(&c, &rules, &failure));
    CU_ASSERT_EQUAL(failure.error, JS_ERR_STREAM_MAX_STREAM_BYTES_EXCEEDED);
    c.storage = STORE_MEMORY;
    CU_ASSERT_TRUE(stream_config_check(&c, &rules, &failure));

    struct consumer_rules k = {.server = {.max_ack_pending = 300, .max_request_batch = 7},
                               .account = JS_ACCOUNT_UNLIMITED,
                               .stream = &c};
    k.account.max_ack_pending = 200;
    struct consumer_config o = {.ack_policy = CONSUMER_ACK_EXPLICIT};
    CU_ASSERT_TRUE(consumer_config_check(&o, &k, &failure));
    CU_ASSERT(o.max_ack_pending == 200 && o.max_batch == 7);
    o.max_batch = 8;
    CU_ASSERT_FALSE(consumer_config_check(&o, &k, &failure));
    CU_ASSERT_STRING_EQUAL(failure.text, "consumer max request batch exceeds server limit of 7");
    o.max_batch = 7;
    o.max_ack_pending = 301;
    CU_ASSERT_FALSE(consumer_config_check(&o, &k, &failure));
    CU_ASSERT_STRING_EQUAL(failure.text, "consumer max ack pending exceeds system limit of 300");
    o.max_ack_pending = 201;
    CU_ASSERT_FALSE(consumer_config_check(&o, &k, &failure));
    CU_ASSERT_STRING_EQUAL(failure.text, "consumer max ack pending exceeds system limit of 200");
    consumer_config_free(&o);
    stream_config_free(&c);
}

static int64_t inherited_threshold(const struct stream_config *stream, bool sourcing)
{
    const struct consumer_rules rules = {.account = JS_ACCOUNT_UNLIMITED, .stream = stream};
    struct consumer_config c = {.durable_name = SLICE_LIT("c"),
                                .deliver_subject = SLICE_LIT("to"),
                                .ack_policy = CONSUMER_ACK_FLOW_CONTROL,
                                .sourcing = sourcing};
    CU_ASSERT_TRUE(consumer_config_check(&c, &rules, &failure));
    int64_t threshold = c.inactive_threshold;
    consumer_config_free(&c);
    return threshold;
}

static void test_source_outlasts_inactivity_limit(void)
{
    struct stream_config stream = {
        .retention = RETENTION_INTEREST, .num_replicas = 1, .consumer_limits.inactive_threshold = 5000};
    CU_ASSERT_EQUAL(inherited_threshold(&stream, true), 0);
    CU_ASSERT_EQUAL(inherited_threshold(&stream, false), 5000);
    stream.retention = RETENTION_WORKQUEUE;
    CU_ASSERT_EQUAL(inherited_threshold(&stream, true), 5000);
}

/* Many subjects are compared quickly, also if their wildcards cross, unless they have many shapes as well. */
static void test_many_subjects(void)
{
    enum { MANY = 20000, ROOM = 64, PLAIN = 0, CROSSED, CROSSED_AND_VARIED };
    const struct stream_rules rules = {.account = JS_ACCOUNT_UNLIMITED};
    char *text = malloc((size_t)MANY * ROOM);
    slice *subjects = malloc(MANY * sizeof(slice));
    CU_ASSERT_FATAL(text != NULL && subjects != NULL);
    for (int kind = PLAIN; kind <= CROSSED_AND_VARIED; kind++) {
        for (size_t i = 0; i < MANY; i++) {
            char *s = text + i * ROOM;
            int n = kind == PLAIN ? snprintf(s, ROOM, "s%zu.*", i)
                                  : snprintf(s, ROOM, i % 2 ? "s%zu.*.x" : "*.s%zu.y", i);
            for (size_t more = 0; kind == CROSSED_AND_VARIED && i < 20 && more <= i; more++)
                n += snprintf(s + n, (size_t)(ROOM - n), ".z");
            subjects[i] = slice_make(s, (size_t)n);
        }
        struct stream_config c = {.name = SLICE_LIT("A"), .subjects = {subjects, MANY}, .no_ack = true};
        CU_ASSERT_EQUAL(stream_config_check(&c, &rules, &failure), kind != CROSSED_AND_VARIED);
        if (kind != CROSSED_AND_VARIED)
            stream_config_free(&c);
        else
            CU_ASSERT_STRING_EQUAL(failure.text,
                                   "too many subjects to compare (the limit is 20971520 comparisons)");
    }
    free(text);
    free(subjects);
}

/* The suspects are exactly the subjects that a comparison of each with each finds. */
static void test_suspects(void)
{
    enum { COUNT = 12 };
    static const subject_relation relations[] = {codec_subject_collide, codec_subject_subset};
    unsigned related = 0, unrelated = 0;
    srand(5); /* NOLINT(bugprone-random-generator-seed): a test is repeatable. */
    for (int round = 0; round < 2000; round++) {
        subject_relation relation = relations[round % 2];
        char text[COUNT][8];
        slice subjects[COUNT];
        for (size_t i = 0; i < COUNT; i++) {
            size_t tokens = 2 + (size_t)rand() % 3;
            for (size_t k = 0; k < tokens; k++) {
                text[i][2 * k] = "abcdefg*>"[rand() % (k + 1 == tokens ? 9 : 8)];
                text[i][2 * k + 1] = '.';
            }
            subjects[i] = slice_make(text[i], 2 * tokens - 1);
        }
        bool *suspects = overlap_suspects(subjects, COUNT, relation);
        CU_ASSERT_PTR_NOT_NULL_FATAL(suspects);
        for (size_t i = 0; i < COUNT; i++) {
            bool is = false;
            for (size_t k = 0; k < COUNT; k++)
                is |= k != i && relation(subjects[i], subjects[k]);
            CU_ASSERT_EQUAL(suspects[i], is);
            *(is ? &related : &unrelated) += 1;
        }
        free(suspects);
    }
    CU_ASSERT(related > 1000 && unrelated > 1000);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_streams),
    UNIT_TEST(test_suspects),
    UNIT_TEST(test_consumers),
    UNIT_TEST(test_stream_updates),
    UNIT_TEST(test_consumer_updates),
    UNIT_TEST(test_bound_and_paused_consumers),
    UNIT_TEST(test_lengths),
    UNIT_TEST(test_limits),
    UNIT_TEST(test_source_outlasts_inactivity_limit),
    UNIT_TEST(test_many_subjects),
};
UNIT_MAIN("jetstream configurations", tests)
