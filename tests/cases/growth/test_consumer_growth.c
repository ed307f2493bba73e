/* The work of a consumer follows what it does, not how much is pending or how many filters there are. Each
 * case runs a simulated server at two sizes and counts calls, which the linker routes through this file
 * (--wrap in CMakeLists.txt). */
#include "jetstream/catalog/catalog.h"
#include "sim/sim_server.h"
#include "store/consumer/seqmap.h"
#include "store/store.h"
#include "unit.h"

#include <stdlib.h>

#define SECOND INT64_C(1000000000)

enum { SMALL = 100, LARGE = 10 * SMALL, OPERATIONS = 50, BODY_MAX = 32 * LARGE };

static uint64_t map_work, match_work, catalog_work;

struct seqmap_entry *__real_seqmap_get(const struct seqmap *m, uint64_t key);
struct seqmap_entry *__wrap_seqmap_get(const struct seqmap *m, uint64_t key);
struct seqmap_entry *__wrap_seqmap_get(const struct seqmap *m, uint64_t key)
{
    map_work++;
    return __real_seqmap_get(m, key);
}

struct seqmap_entry *__real_seqmap_after(const struct seqmap *m, uint64_t key);
struct seqmap_entry *__wrap_seqmap_after(const struct seqmap *m, uint64_t key);
struct seqmap_entry *__wrap_seqmap_after(const struct seqmap *m, uint64_t key)
{
    map_work++;
    return __real_seqmap_after(m, key);
}

void __real_seqmap_copy(struct seqmap *to, const struct seqmap *from);
void __wrap_seqmap_copy(struct seqmap *to, const struct seqmap *from);
void __wrap_seqmap_copy(struct seqmap *to, const struct seqmap *from)
{
    map_work += from->count;
    __real_seqmap_copy(to, from);
}

bool __real_store_filter_matches(struct store_filter f, slice subject);
bool __wrap_store_filter_matches(struct store_filter f, slice subject);
bool __wrap_store_filter_matches(struct store_filter f, slice subject)
{
    match_work += f.index != NULL ? 1 : f.count;
    return __real_store_filter_matches(f, subject);
}

bool __real_catalog_consumer_is_public(const struct catalog_consumer *c);
bool __wrap_catalog_consumer_is_public(const struct catalog_consumer *c);
bool __wrap_catalog_consumer_is_public(const struct catalog_consumer *c)
{
    catalog_work++;
    return __real_catalog_consumer_is_public(c);
}

struct rig {
    struct sim_server *server;
    struct sim_client *client;
};

static void request(struct rig *r, const char *subject, const char *body, const char *wanted)
{
    sim_client_send(r->client, "PUB %s reply %zu\r\n%s\r\n", subject, strlen(body), body);
    sim_client_expect(r->client, wanted);
    sim_client_sync(r->client);
}

/* A stream S with these members in its configuration. */
static struct rig start(unsigned loops, const char *members)
{
    char body[256];
    struct rig r = {
        .server = sim_server_with_disk(
            1, loops, "host: \"10.0.0.1\"\njetstream { store_dir: \"/js\", max_mem: 64M, max_file: 1G }\n")};
    r.client = sim_client_new(r.server, true);
    sim_client_send(r.client, "SUB reply 1\r\nSUB out 2\r\n");
    (void)snprintf(body, sizeof body, "{\"name\":\"S\",\"subjects\":[\"s.>\"],%s}", members);
    request(&r, "$JS.API.STREAM.CREATE.S", body, "did_create");
    return r;
}

/* A push consumer with these members in its configuration. */
static void consume(struct rig *r, unsigned number, const char *members)
{
    static char body[BODY_MAX + 256];
    char subject[64];
    (void)snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.S.C%u", number);
    (void)snprintf(body, sizeof body,
                   "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C%u\",\"deliver_subject\":\"out\","
                   "\"mem_storage\":true,%s}}",
                   number, members);
    request(r, subject, body, "\"num_pending\"");
}

/* Publishes round the subjects s.0.x to s.<subjects - 1>.x and returns the number of deliveries. */
static unsigned publish(struct rig *r, unsigned count, unsigned subjects)
{
    for (unsigned i = 0; i < count; i++)
        sim_client_send(r->client, "PUB s.%u.x 1\r\nx\r\n", i % subjects);
    sim_server_run(r->server, SECOND);
    return sim_client_count(r->client, " $JS.ACK.");
}

static void must_not_grow(const char *what, uint64_t small, uint64_t large)
{
    printf("%s: %llu, and %llu at ten times the size\n", what, (unsigned long long)small,
           (unsigned long long)large);
    CU_ASSERT(small > 0 && large <= 2 * small);
}

/* `pending` messages are out. Then the oldest are acknowledged, or pushed out by the stream's limit. */
static uint64_t work_of_settling(unsigned loops, const char *policy, unsigned pending, bool by_limit)
{
    char text[256];
    (void)snprintf(text, sizeof text, "\"max_msgs\":%u", 5 * pending);
    struct rig r = start(loops, text);
    (void)snprintf(text, sizeof text,
                   "\"ack_policy\":\"%s\",\"max_ack_pending\":-1,\"filter_subject\":\"s.0.x\"", policy);
    consume(&r, 0, text);
    CU_ASSERT_EQUAL(publish(&r, 5 * pending, 5), pending);
    map_work = 0;
    for (unsigned i = 0; i < OPERATIONS && !by_limit; i++)
        sim_client_send(r.client, "PUB $JS.ACK.S.C0.1.%u.%u.1.0 0\r\n\r\n", 5 * i + 1, i + 1);
    (void)publish(&r, by_limit ? 5 * OPERATIONS : 0, 5);
    uint64_t work = map_work;
    (void)snprintf(text, sizeof text, "\"ack_floor\":{\"consumer_seq\":%d,", OPERATIONS);
    request(&r, "$JS.API.CONSUMER.INFO.S.C0", "", text);
    sim_server_free(r.server);
    return work;
}

static void an_ack_or_a_removal_costs_what_it_settles(void)
{
    for (unsigned i = 0; i < 8; i++) {
        const char *policy = i & 1 ? "all" : "explicit";
        unsigned loops = i & 4 ? 16 : 1;
        must_not_grow(policy, work_of_settling(loops, policy, SMALL, i & 2),
                      work_of_settling(loops, policy, LARGE, i & 2));
    }
}

static uint64_t work_of_filters(unsigned loops, const char *storage, unsigned filters)
{
    static char members[BODY_MAX];
    struct rig r = start(loops, storage);
    int len = snprintf(members, sizeof members, "\"ack_policy\":\"none\",\"filter_subjects\":[");
    for (unsigned i = 0; i < filters; i++)
        len += snprintf(members + len, sizeof members - (size_t)len, "\"s.%u.%s\"%s", 2 * i,
                        i % 2 == 0 ? "x" : "*", i + 1 < filters ? "," : "]");
    consume(&r, 0, members);
    match_work = 0;
    CU_ASSERT_EQUAL(publish(&r, 2 * LARGE, 2 * filters), LARGE);
    sim_server_free(r.server);
    return match_work;
}

static void a_message_costs_the_same_with_many_filters(void)
{
    for (unsigned i = 0; i < 4; i++) {
        const char *storage = i & 1 ? "\"storage\":\"memory\"" : "\"storage\":\"file\"";
        unsigned loops = i & 2 ? 16 : 1;
        must_not_grow(storage, work_of_filters(loops, storage, SMALL),
                      work_of_filters(loops, storage, LARGE));
    }
}

/* Each message is for one of the consumers, and is delivered before the next one comes. */
static uint64_t work_of_consumers(unsigned loops, unsigned consumers)
{
    char text[128];
    struct rig r = start(loops, "\"storage\":\"file\"");
    for (unsigned i = 0; i < consumers; i++) {
        (void)snprintf(text, sizeof text, "\"ack_policy\":\"none\",\"filter_subject\":\"s.%u.*\"", i);
        consume(&r, i, text);
    }
    match_work = 0;
    for (unsigned i = 0; i < 3 * SMALL; i++) {
        sim_client_send(r.client, "PUB s.%u.x 1\r\nx\r\n", i % consumers);
        sim_client_expect(r.client, " $JS.ACK.");
    }
    sim_server_free(r.server);
    return match_work;
}

static void a_woken_consumer_starts_at_its_message(void)
{
    for (unsigned loops = 1; loops <= 16; loops += 15)
        must_not_grow("consumers", work_of_consumers(loops, SMALL / 10), work_of_consumers(loops, SMALL));
}

static void a_creation_does_not_count_the_other_consumers(void)
{
    struct rig r = start(1, "\"max_consumers\":100");
    catalog_work = 0;
    for (unsigned i = 0; i < SMALL; i++)
        consume(&r, i, "\"ack_policy\":\"none\"");
    CU_ASSERT(catalog_work <= SMALL);
    request(&r, "$JS.API.CONSUMER.CREATE.S.X", "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"X\"}}",
            "maximum consumers limit");
    CU_ASSERT(catalog_work >= SMALL);
    sim_server_free(r.server);
}

static void list_page(struct rig *r, const char *body, const char *wanted)
{
    const char *hdr = "NATS/1.0\r\nNats-Required-Api-Level: midge\r\n\r\n";
    sim_client_send(r->client, "HPUB $JS.API.CONSUMER.MSG.NEXT.S.C reply %zu %zu\r\n%s%s\r\n", strlen(hdr),
                    strlen(hdr) + strlen(body), hdr, body);
    sim_client_expect(r->client, wanted);
}

/* A worker has `unfinished` messages. Returns the work of two pages of the list, a skip, the counts of the
 * info, and the scans for problems of ten seconds. */
static uint64_t work_of_listing(unsigned unfinished, uint64_t *work_of_rare_state)
{
    enum { BATCH = 5000 };
    char text[256];
    struct rig r = start(1, "\"storage\":\"memory\",\"retention\":\"workqueue\",\"max_age\":86400000000000");
    request(&r, "$JS.API.CONSUMER.CREATE.S.C",
            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\",\"mem_"
            "storage\":true,"
            "\"max_ack_pending\":-1,\"ack_wait\":86400000000000}}",
            "\"num_pending\"");
    for (unsigned sent = 0; sent < unfinished; sent += BATCH) {
        sim_client_send(r.client, "PUB $JS.API.CONSUMER.MSG.NEXT.S.C out 4\r\n%d\r\n", BATCH);
        for (unsigned i = 0; i < BATCH; i++)
            sim_client_send(r.client, "PUB s.x 0\r\n\r\n");
        snprintf(text, sizeof text, " $JS.ACK.S.C.1.%u.", sent + BATCH);
        sim_client_expect(r.client, text);
    }
    sim_server_run(r.server, SECOND);
    sim_client_sync(r.client);
    map_work = 0;
    list_page(&r, "{\"limit\":50}", "\"next_seq\":51}");
    snprintf(text, sizeof text, "{\"start_seq\":%u}", unfinished - 9);
    list_page(&r, text, "\"worker\":{");
    snprintf(text, sizeof text, "$JS.ACK.S.C.0.%u.0.0.0", unfinished / 2);
    request(&r, text, "+SKIP", "\"result\":\"skipped\"");
    snprintf(text, sizeof text, "\"num_ack_pending\":%u,", unfinished - 1);
    request(&r, "$JS.API.CONSUMER.INFO.S.C", "", text);
    sim_server_run(r.server, 11 * SECOND);
    const uint64_t work = map_work;
    list_page(&r, "{\"state\":\"held\"}", "\"messages\":[],\"next_seq\":");
    *work_of_rare_state = map_work - work;
    sim_server_free(r.server);
    return work;
}

static void a_page_costs_the_same_with_a_million_unfinished_messages(void)
{
    uint64_t few, many;
    must_not_grow("pages", work_of_listing(100000, &few), work_of_listing(1000000, &many));
    must_not_grow("pages of a rare state", few, many);
}

static const struct unit_test tests[] = {
    UNIT_LONG_TEST(a_page_costs_the_same_with_a_million_unfinished_messages),
    UNIT_TEST(an_ack_or_a_removal_costs_what_it_settles),
    UNIT_TEST(a_message_costs_the_same_with_many_filters),
    UNIT_TEST(a_woken_consumer_starts_at_its_message),
    UNIT_TEST(a_creation_does_not_count_the_other_consumers),
};
UNIT_MAIN("growth of a consumer's work", tests)
