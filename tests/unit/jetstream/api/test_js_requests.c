/* API requests that are large, or that depend on who sends them. */
#include "js_world.h"

#include "jetstream/catalog/restored_consumer.h"
#include "jetstream/config/overlap.h"

#include <midge/subject.h>

enum { TEXT = 32 };

struct list {
    char (*texts)[TEXT];
    slice *subjects;
};

static struct list list_new(size_t count)
{
    struct list l = {calloc(count, TEXT), calloc(count, sizeof(slice))};
    CU_ASSERT_FATAL(l.texts != NULL && l.subjects != NULL);
    return l;
}

static void list_free(struct list *l)
{
    free(l->texts);
    free(l->subjects);
}

static uint32_t below(uint64_t *seed, uint32_t n)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(*seed >> 33) % n;
}

/* The tokens include prefixes of one another, and bytes on both sides of the dot. */
static slice random_subject(char text[TEXT], uint64_t *seed)
{
    static const char *const tokens[] = {"a", "b", "c", "d", "e", "ab", "a-", "a!", "!", "*x", "*", ">"};
    size_t len = 0;
    for (uint32_t left = 2 + below(seed, 4); left > 0; left--)
        len += (size_t)snprintf(text + len, TEXT - len, "%s%s", len > 0 ? "." : "",
                                tokens[below(seed, left == 1 ? 12 : 11)]);
    return slice_make(text, len);
}

static void test_overlap_index_agrees_with_comparing_each(void)
{
    enum { COUNT = 120 };
    struct list l = list_new(COUNT);
    uint64_t seed = 1;
    size_t found = 0, work = 0, wrong = 0;
    for (int round = 0; round < 100; round++) {
        struct overlap_index set;
        subject_relation relation = round % 2 == 0 ? codec_subject_collide : codec_subject_subset;
        for (size_t i = 0; i < COUNT; i++)
            l.subjects[i] = random_subject(l.texts[i], &seed);
        overlap_index_init(&set, l.subjects, COUNT);
        for (size_t i = 0; i < COUNT; i++) {
            bool related = false;
            for (size_t j = 0; j < COUNT; j++)
                related |= i != j && relation(l.subjects[i], l.subjects[j]);
            wrong += related != (overlap_index_find(&set, &l.subjects[i], relation, &work) != NULL);
            found += related;
        }
        overlap_index_free(&set);
    }
    CU_ASSERT_EQUAL(wrong, 0);
    CU_ASSERT(found > 1000 && found < 11000);
    list_free(&l);
}

static size_t work_for(const char *before, const char *after, size_t count)
{
    struct list l = list_new(count);
    size_t work = 0, first;
    for (size_t i = 0; i < count; i++)
        l.subjects[i] =
            slice_make(l.texts[i], (size_t)snprintf(l.texts[i], TEXT, "%s%zu%s", before, i, after));
    CU_ASSERT_EQUAL(overlap_find(l.subjects, count, codec_subject_collide, &work, &first), OVERLAP_NONE);
    list_free(&l);
    return work;
}

static void test_overlap_check_grows_linearly(void)
{
    static const char *const shapes[][2] = {
        {"s.", ""}, {"s", ".*"}, {"s.", ".>"}, {"*.*.y", ""}, {"e.*.y", ".*"}};
    for (size_t i = 0; i < sizeof shapes / sizeof shapes[0]; i++)
        CU_ASSERT(work_for(shapes[i][0], shapes[i][1], 10000) <=
                  11 * work_for(shapes[i][0], shapes[i][1], 1000));
}

static const char *ask_as(struct js_world *w, const char *client, const char *subject, const char *body)
{
    const struct js_api_request r = {.account = SLICE_LIT("A"),
                                     .subject = slice_str(subject),
                                     .reply = SLICE_LIT("inbox"),
                                     .data = slice_str(body),
                                     .client = slice_str(client)};
    world_forget(w);
    js_api_request(w->api, &r, w->now);
    return w->sent_count == 0 ? "" : w->sent[w->sent_count - 1].data;
}

/* Creates a stream whose `member` lists `count` items, each a number between two texts. */
static const char *create_long(struct js_world *w, const char *name, const char *member, const char *before,
                               const char *after, size_t count)
{
    char subject[64];
    size_t room = 64 + count * TEXT;
    char *body = malloc(room);
    CU_ASSERT_PTR_NOT_NULL_FATAL(body);
    size_t len = (size_t)snprintf(body, room, "{\"name\":\"%s\",\"%s\":[", name, member);
    for (size_t i = 0; i < count; i++)
        len += (size_t)snprintf(body + len, room - len, "%s%zu%s%s", before, i, after,
                                i + 1 < count ? "," : "]}");
    snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.%s", name);
    const char *reply = ask_as(w, "", subject, body);
    free(body);
    return reply;
}

static void test_long_lists(void)
{
    struct js_world w;
    world_open(&w);
    CU_ASSERT_PTR_NOT_NULL(strstr(create_long(&w, "X", "subjects", "\"e.*.x", "\"", 50), "did_create"));
    CU_ASSERT_PTR_NOT_NULL(strstr(create_long(&w, "Y", "subjects", "\"e.*.y", "\"", 50), "did_create"));
    CU_ASSERT_PTR_NOT_NULL(
        strstr(create_long(&w, "Z", "subjects", "\"e.", ".y49\"", 50), "existing stream\""));
    CU_ASSERT_PTR_NOT_NULL(
        strstr(create_long(&w, "Z", "sources", "{\"name\":\"s", "\"}", 16385), "at most 16384 sources"));
    world_close(&w);
}

#define CLIENT "{\"acc\":\"A\",\"jwt\":\"secret\",\"kind\":\"Client\"}"
#define SERVER "{\"acc\":\"A\",\"kind\":\"JetStream\"}"
#define CREATE "$JS.API.CONSUMER.CREATE.S"
#define DIRECT "{\"stream_name\":\"S\",\"config\":{\"direct\":true,\"deliver_subject\":\"d\",\"name\":"

static void test_advisories_have_no_jwt(void)
{
    struct js_world w;
    world_open(&w);
    w.listens = "$JS.EVENT.ADVISORY.";
    const char *audit = ask_as(&w, CLIENT, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\"}");
    CU_ASSERT_PTR_NOT_NULL(strstr(audit, "\"client\":{\"acc\":\"A\",\"kind\":\"Client\"}"));
    ask_as(&w, CLIENT, "$JS.API.STREAM.SNAPSHOT.S", "{\"deliver_subject\":\"d\"}");
    CU_ASSERT(w.sent_count >= 3);
    for (size_t i = 0; i < w.sent_count; i++)
        CU_ASSERT_PTR_NULL(strstr(w.sent[i].data, "secret"));
    world_close(&w);
}

static void test_direct_consumers_of_clients_count(void)
{
    struct js_world w;
    world_open(&w);
    ask_as(&w, CLIENT, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"max_consumers\":1}");
    CU_ASSERT_PTR_NULL(strstr(ask_as(&w, CLIENT, CREATE, DIRECT "\"a\"}}"), "error"));
    CU_ASSERT_PTR_NOT_NULL(strstr(ask_as(&w, CLIENT, CREATE, DIRECT "\"b\"}}"), "10026"));
    CU_ASSERT_PTR_NOT_NULL(strstr(ask_as(&w, CLIENT, CREATE, DIRECT "\"b\",\"sourcing\":true}}"), "10026"));
    CU_ASSERT_PTR_NOT_NULL(
        strstr(ask_as(&w, CLIENT, CREATE, "{\"stream_name\":\"S\",\"config\":{}}"), "10026"));
    CU_ASSERT_PTR_NULL(strstr(ask_as(&w, SERVER, CREATE, DIRECT "\"b\",\"sourcing\":true}}"), "error"));
    world_close(&w);
}

static void test_a_sourcing_consumer_counts_after_an_update(void)
{
#define SOURCING(action, more)                    \
    "{\"stream_name\":\"S\",\"action\":\"" action \
    "\",\"config\":{\"durable_name\":\"a\",\"sourcing\":true" more "}}"
    static const char *const requests[] = {SOURCING("create", ""), SOURCING("create", ""),
                                           SOURCING("update", ",\"metadata\":{\"_nats.counted\":\"\"}")};
    struct js_world w;
    world_open(&w);
    ask_as(&w, CLIENT, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"max_consumers\":1}");
    CU_ASSERT_PTR_NULL(strstr(ask_as(&w, SERVER, CREATE, DIRECT "\"b\",\"sourcing\":true}}"), "error"));
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        CU_ASSERT_PTR_NOT_NULL(
            strstr(ask_as(&w, CLIENT, CREATE ".a", requests[i]), "\"_nats.counted\":\"true\""));
        CU_ASSERT_PTR_NOT_NULL(
            strstr(ask_as(&w, CLIENT, CREATE, "{\"stream_name\":\"S\",\"config\":{}}"), "10026"));
    }
    world_close(&w);
}

static void test_a_restore_counts_sourcing_consumers(void)
{
    for (int hardened = 0; hardened < 2; hardened++) {
        struct js_world w;
        unsigned restored = 0;
        world_open(&w);
        ask_as(&w, CLIENT, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\"}");
        js_meta_limit(w.meta,
                      &(struct js_server_limits){.default_max_consumers = 2, .limit_consumers = hardened},
                      INT32_MAX, INT32_MAX);
        struct catalog_stream *s =
            catalog_stream(catalog_find_account(w.meta, SLICE_LIT("A")), SLICE_LIT("S"));
        for (const char *name = "abc"; *name != '\0'; name++) {
            struct consumer_config config;
            struct js_failure f = {0};
            CU_ASSERT_FATAL(consumer_config_copy(
                &config, &(struct consumer_config){.durable_name = slice_str(name), .sourcing = true}));
            restored += catalog_consumer_restore(s, slice_str(name), &config, w.now, &f) != NULL;
            consumer_config_free(&config);
        }
        CU_ASSERT_EQUAL(restored, 2);
        world_close(&w);
    }
}

/* Returns how many of 1,001 new consumers the stream takes. */
static unsigned fill(struct js_world *w, const char *stream, const char *more)
{
    char subject[64], body[128];
    unsigned created = 0;
    snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.%s", stream);
    snprintf(body, sizeof body, "{\"name\":\"%s\"%s}", stream, more);
    ask_as(w, CLIENT, subject, body);
    struct catalog_stream *s =
        catalog_stream(catalog_find_account(w->meta, SLICE_LIT("A")), slice_str(stream));
    for (unsigned i = 0; i <= 1000; i++) {
        struct consumer_config config;
        struct catalog_consumer *c;
        struct js_failure f = {0};
        snprintf(body, sizeof body, "c%u", i);
        CU_ASSERT_FATAL(
            consumer_config_copy(&config, &(struct consumer_config){.durable_name = slice_str(body)}));
        created += catalog_consumer_upsert(s, slice_str(body), &config, ACTION_CREATE, false, w->now, &c,
                                           &f) == CATALOG_CREATED;
        CU_ASSERT(f.error == JS_OK || f.error == JS_ERR_MAXIMUM_CONSUMERS_LIMIT);
        consumer_config_free(&config);
    }
    return created;
}

static void test_the_default_limit_holds_only_for_new_consumers(void)
{
    struct js_world w;
    struct consumer_config config;
    struct js_failure f = {0};
    world_open(&w);
    CU_ASSERT_EQUAL(fill(&w, "S", ""), 1000);
    CU_ASSERT_EQUAL(fill(&w, "OWN", ",\"max_consumers\":2000"), 1001);
    CU_ASSERT_EQUAL(fill(&w, "$MQTT_out", ",\"subjects\":[\"$MQTT.out.>\"]"), 1001);
    struct catalog_stream *s = catalog_stream(catalog_find_account(w.meta, SLICE_LIT("A")), SLICE_LIT("S"));
    CU_ASSERT_FATAL(consumer_config_copy(&config, &(struct consumer_config){.durable_name = SLICE_LIT("r")}));
    CU_ASSERT_PTR_NOT_NULL(catalog_consumer_restore(s, SLICE_LIT("r"), &config, w.now, &f));
    consumer_config_free(&config);
    js_meta_limit(w.meta, &(struct js_server_limits){.default_max_consumers = -1}, INT32_MAX, INT32_MAX);
    CU_ASSERT_EQUAL(fill(&w, "FREE", ""), 1001);
    world_close(&w);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_the_default_limit_holds_only_for_new_consumers),
    UNIT_TEST(test_overlap_index_agrees_with_comparing_each),
    UNIT_TEST(test_overlap_check_grows_linearly),
    UNIT_TEST(test_long_lists),
    UNIT_TEST(test_advisories_have_no_jwt),
    UNIT_TEST(test_direct_consumers_of_clients_count),
    UNIT_TEST(test_a_sourcing_consumer_counts_after_an_update),
    UNIT_TEST(test_a_restore_counts_sourcing_consumers),
};
UNIT_MAIN("js_requests", tests)
