/* The storage that servers and accounts report equals what their streams hold, also when messages expire
 * while servers are down. An account's limit holds for all servers together. */
#include "sim/cluster_rig.h"
#include "sim/rng.h"
#include "unit.h"

#include <stdlib.h>

enum { SERVERS = 3, BRIEF = 20, LASTING = 3 };

static struct cluster_rig rig;

/* Returns the number after the first `key` that follows `from`, or 0 if there is none. */
static uint64_t number(const char *text, const char *from, const char *key)
{
    const char *at = strstr(text, from);
    at = at == NULL ? NULL : strstr(at, key);
    return at == NULL ? 0 : strtoull(at + strlen(key), NULL, 10);
}

/* Stores messages that expire after five seconds, and some that stay. */
static void fill(const char *config)
{
    char text[192];
    snprintf(text, sizeof text, "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"allow_msg_ttl\":true,%s}", config);
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", text, "\"created\""));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, LASTING, 1, 20));
    struct sim_client *c = rig_client(&rig, 0, false);
    for (unsigned i = 0; i < BRIEF; i++)
        sim_client_send(c, "HPUB s.brief _A.1 25 26\r\nNATS/1.0\r\nNats-TTL: 5\r\n\r\nx\r\n");
    snprintf(text, sizeof text, "\"seq\":%d}", LASTING + BRIEF);
    sim_client_expect(c, text);
    sim_client_close(c);
}

/* `kind` is the JSON key of the usage, with its colon. */
static void check_usage(const char *kind, unsigned replicas)
{
    char wanted[32];
    snprintf(wanted, sizeof wanted, "\"messages\":%d,", LASTING);
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.INFO.S", "", wanted));
    uint64_t bytes = number(rig.reply, "\"state\":", "\"bytes\":"), all = 0;
    CU_ASSERT(bytes > 0);
    rig_run(&rig,
            10 * RIG_SECOND); /* the replicas have caught up, and the servers have exchanged their usage */
    for (unsigned i = 0; i < SERVERS; i++) {
        CU_ASSERT_FATAL(rig_await_monitor(&rig, i, "JSZ", "\"meta_cluster\""));
        uint64_t used = number(rig.reply, "\"data\":", kind);
        CU_ASSERT_EQUAL(used, number(rig.reply, "\"state\":{\"messages\"", "\"bytes\":"));
        all += used;
        CU_ASSERT_FATAL(rig_await(&rig, i, "$JS.API.INFO", "", kind));
        CU_ASSERT_EQUAL(number(rig.reply, "{", kind), replicas * bytes);
    }
    CU_ASSERT_EQUAL(all, replicas * bytes);
}

/* The first `down` servers end in that way, and start again after the messages have expired. */
static void play(enum sim_end how, unsigned down, unsigned replicas, bool memory)
{
    char config[64];
    snprintf(config, sizeof config, "\"num_replicas\":%u,\"storage\":\"%s\"", replicas,
             memory ? "memory" : "file");
    rig_open(&rig, 1 + (uint64_t)how, SERVERS, "");
    fill(config);
    for (unsigned i = 0; i < down; i++)
        sim_server_end(rig.servers[i], how);
    rig_run(&rig, 10 * RIG_SECOND);
    for (unsigned i = 0; i < down; i++)
        rig_start(&rig, i);
    check_usage(memory ? "\"memory\":" : "\"storage\":", replicas);
    rig_close(&rig);
}

static void play_each_end(unsigned down, unsigned replicas, bool memory)
{
    play(SIM_END_STOP, down, replicas, memory);
    play(SIM_END_KILL, down, replicas, memory);
    play(SIM_END_POWER, down, replicas, memory);
}

static void a_single_replica_expires_messages_as_it_opens(void)
{
    play_each_end(SERVERS, 1, false);
}

static void one_replica_of_three_was_down(void)
{
    play_each_end(1, 3, false);
    play(SIM_END_KILL, 1, 3, true);
}

static void all_replicas_were_down(void)
{
    play_each_end(SERVERS, 3, false);
}

/* ---- limits ---- */

enum { LIMIT = 40000, BODY = 1000, STORED_MAX = BODY + 40 /* with its subject and record */ };

static void open_limited(void)
{
    rig_open(&rig, 7, SERVERS, "");
    rig.limits = "{max_store: 40000, max_mem: 40000}";
    for (unsigned i = 0; i < SERVERS; i++)
        CU_ASSERT_FATAL(rig_reload(&rig, i));
    rig_run(&rig, 2 * RIG_SECOND);
}

/* Creates a stream whose name is its subject, and returns its leader. */
static unsigned create(const char *name, unsigned replicas, const char *storage)
{
    char subject[64], config[128];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.%s", name);
    snprintf(config, sizeof config, "{\"name\":\"%s\",\"num_replicas\":%u,\"storage\":\"%s\"}", name,
             replicas, storage);
    CU_ASSERT_FATAL(rig_await(&rig, 0, subject, config, "\"leader\":\"s"));
    return (unsigned)number(rig.reply, "\"cluster\"", "\"leader\":\"s") - 1;
}

/* Publishes until the account's limit refuses a message, and returns how many were stored. */
static unsigned fill_up(const char *subject)
{
    char body[BODY + 1] = "";
    unsigned stored = 0;
    memset(body, 'x', BODY);
    while (stored < 1000 &&
           strstr(rig_request(&rig, 0, false, subject, body, RIG_SECOND), "\"error\"") == NULL)
        stored++;
    CU_ASSERT(strstr(rig.reply, "\"err_code\":10002") != NULL);
    return stored;
}

static void check_limit_across_servers(const char *storage)
{
    char other[8] = "B";
    open_limited();
    unsigned first = create("A", 1, storage), second;
    while ((second = create(other, 1, storage)) == first && other[0] < 'Z')
        other[0]++;
    CU_ASSERT_NOT_EQUAL_FATAL(first, second);
    unsigned stored = fill_up("A");
    CU_ASSERT(stored >= LIMIT / STORED_MAX && stored <= LIMIT / BODY);
    rig_run(&rig, 300 * RIG_MS);
    CU_ASSERT_EQUAL(fill_up(other), 0);

    /* A server that starts again learns the usage although that does not change. */
    char info[64];
    snprintf(info, sizeof info, "$JS.API.STREAM.INFO.%s", other);
    rig_stop(&rig, second);
    rig_start(&rig, second);
    CU_ASSERT_FATAL(rig_await(&rig, 0, info, "", "\"created\""));
    rig_run(&rig, 2 * RIG_SECOND);
    CU_ASSERT_EQUAL(fill_up(other), 0);

    CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.STREAM.PURGE.A", "", "\"success\":true"));
    rig_run(&rig, 300 * RIG_MS);
    CU_ASSERT_EQUAL(fill_up(other), stored);
    rig_close(&rig);
}

static void a_limit_holds_for_streams_on_different_servers(void)
{
    check_limit_across_servers("file");
    check_limit_across_servers("memory");
}

static void usage_above_the_limit_is_logged_once(void)
{
    static char log[1 << 16];
    const char *warning = "bytes above its file limit";
    FILE *f = fmemopen(log, sizeof log, "w");
    open_limited();
    sim_server_log(rig.servers[0], f);
    create("A", 1, "file");
    fill_up("A");
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT(fflush(f) == 0 && strstr(log, warning) == NULL);
    rig.limits = "{max_store: 20000, max_mem: 40000}";
    for (unsigned i = 0; i < SERVERS; i++)
        CU_ASSERT_FATAL(rig_reload(&rig, i));
    rig_run(&rig, 60 * RIG_SECOND);
    unsigned lines = 0;
    fflush(f);
    for (const char *at = log; (at = strstr(at, warning)) != NULL; at++)
        lines++;
    CU_ASSERT_EQUAL(lines, SERVERS);
    rig_close(&rig);
    fclose(f);
}

/* Six streams with different leaders get a burst of three times the quota, in one moment or in several. */
static void play_burst(uint64_t seed)
{
    struct rng rng = rng_make(seed, 0);
    char name[2] = "A", body[BODY / 10 + 1] = "";
    const unsigned replicas = seed % 3 == 2 ? 3 : 1;
    memset(body, 'x', sizeof body - 1);
    open_limited();
    for (; name[0] <= 'F'; name[0]++)
        create(name, replicas, seed % 2 == 0 ? "file" : "memory");
    rig_run(&rig, rng_between(&rng, 0, RIG_SECOND));
    struct sim_client *c = rig_client(&rig, 0, false);
    for (unsigned n = 0; n < 30 * LIMIT / BODY; n++) {
        sim_client_send(c, "PUB %c %zu\r\n%s\r\n", 'A' + n % 6, strlen(body), body);
        if (seed > 2 && rng_chance(&rng, 0.01))
            rig_run(&rig, rng_between(&rng, 0, 200 * RIG_MS));
    }
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.INFO", "", "\"storage\":"));
    const uint64_t used = number(rig.reply, "{", "\"storage\":") + number(rig.reply, "{", "\"memory\":");
    const uint64_t message = (sizeof body + STORED_MAX - BODY) * replicas; /* Each server may add one more. */
    CU_ASSERT(used > LIMIT - LIMIT / 50 && used < LIMIT + LIMIT / 50 + SERVERS * message);
    rig_close(&rig);
}

static void streams_with_different_leaders_share_what_is_left(void)
{
    for (uint64_t seed = 0; seed < 9; seed++)
        play_burst(seed);
}

static bool scales(const char *name, unsigned replicas)
{
    char subject[64], config[128];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.UPDATE.%s", name);
    snprintf(config, sizeof config, "{\"name\":\"%s\",\"num_replicas\":%u}", name, replicas);
    const char *reply = rig_request(&rig, 0, false, subject, config, 5 * RIG_SECOND);
    CU_ASSERT(strstr(reply, "\"created\"") != NULL || strstr(reply, "\"err_code\":10047") != NULL);
    return strstr(reply, "\"created\"") != NULL;
}

static void more_replicas_need_room_for_the_present_bytes(void)
{
    char body[9 * BODY + 1] = "";
    memset(body, 'x', sizeof body - 1);
    open_limited();
    const unsigned leader = create("A", 1, "file");
    create("B", 1, "file");
    CU_ASSERT_FATAL(rig_lead_meta(&rig, (leader + 1) % SERVERS));
    CU_ASSERT(rig_expect(&rig, 0, "A", body, "\"seq\":1") && rig_expect(&rig, 0, "B", body, "\"seq\":1"));
    CU_ASSERT(scales("B", 3) && !scales("A", 2) && !scales("A", 3));
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT(scales("B", 1));
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT(scales("A", 3));
    rig_close(&rig);
}

/* Removes the bytes of S, and asks for more replicas of A before the third server can report that. */
static void scale_after(const char *call)
{
    static const char config[] = "{\"name\":\"A\",\"num_replicas\":3}";
    char body[11 * BODY + 1] = "";
    memset(body, 'x', sizeof body - 1);
    open_limited();
    while (create("A", 1, "file") == 2)
        CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.STREAM.DELETE.A", "", "success"));
    CU_ASSERT_FATAL(rig_expect(&rig, 0, "A", body, "\"seq\":1") && rig_lead_meta(&rig, 0));
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_lead(&rig, 0));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 1, 1, 9 * BODY));
    CU_ASSERT_FALSE(scales("A", 3));
    struct sim_client *c = rig_client(&rig, 0, false);
    rig_stall(&rig, 2, 0, true);
    CU_ASSERT_FATAL(rig_expect(&rig, 0, call, "", "success"));
    sim_client_send(c, "PUB $JS.API.STREAM.UPDATE.A _A.1 %zu\r\n%s\r\n", strlen(config), config);
    rig_run(&rig, 500 * RIG_MS);
    rig_stall(&rig, 2, 0, false);
    rig_run(&rig, 3 * RIG_SECOND);
    const char *replies = sim_client_sync(c);
    CU_ASSERT(strstr(replies, "\"num_replicas\":3") != NULL && strstr(replies, "\"error\"") == NULL);
    rig_close(&rig);
}

static void more_replicas_get_the_room_of_a_removal_that_is_reported_late(void)
{
    scale_after("$JS.API.STREAM.DELETE.S");
    scale_after("$JS.API.STREAM.PURGE.S");
}

static void a_flat_limit_counts_every_replica_at_once(void)
{
    open_limited();
    create("A", 3, "file");
    unsigned stored = fill_up("A");
    CU_ASSERT(stored >= LIMIT / 3 / STORED_MAX && stored <= LIMIT / 3 / BODY);
    rig_close(&rig);
}

/* A stream that discards old messages keeps accepting bursts if its max_bytes fit what other streams leave of
 * the quota. If they do not, the quota holds. */
static void play_full_stream(uint64_t seed)
{
    struct rng rng = rng_make(seed, 0);
    unsigned replicas = seed % 2 == 0 ? 1 : 3, most = LIMIT / replicas - (unsigned)rng_below(&rng, 50);
    const char *storage = seed / 2 % 2 == 0 ? "file" : "memory";
    char config[128];
    open_limited();
    snprintf(
        config, sizeof config,
        "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":%u,\"max_bytes\":%u,\"storage\":\"%s\"}",
        replicas, most, storage);
    create("A", 1, storage);
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", config, "\"created\""));
    for (uint64_t sent = 0, burst; sent < 300; sent += burst) {
        burst = 1 + rng_below(&rng, 60);
        CU_ASSERT_FATAL(
            rig_publish(&rig, (unsigned)rng_below(&rng, SERVERS), sent + 1, sent + burst, 1, BODY));
        rig_run(&rig, rng_between(&rng, 0, RIG_SECOND));
    }
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.PURGE.S", "{\"keep\":5}", "\"success\":true"));
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT(fill_up("A") > 0);
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_EQUAL(fill_up("s.0"), 0);
    rig_close(&rig);
}

static void a_stream_as_large_as_the_quota_keeps_discarding(void)
{
    for (uint64_t seed = 0; seed < 4; seed++)
        play_full_stream(seed);
}

/* ---- reservations ---- */

/* Creates or updates the stream R<n>, and returns whether that was accepted. */
static bool reserve(const char *call, unsigned n, bool memory, unsigned replicas, uint64_t bytes)
{
    char subject[64], config[128];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.%s.R%u", call, n);
    snprintf(config, sizeof config,
             "{\"name\":\"R%u\",\"storage\":\"%s\",\"num_replicas\":%u,\"max_bytes\":%llu}", n,
             memory ? "memory" : "file", replicas, (unsigned long long)bytes);
    bool accepted =
        strstr(rig_request(&rig, 0, false, subject, config, 5 * RIG_SECOND), "\"created\"") != NULL;
    CU_ASSERT(accepted || strstr(rig.reply, "insufficient") != NULL);
    return accepted;
}

struct reservation {
    unsigned replicas; /* 0: the stream does not exist */
    unsigned servers;  /* a bit set */
    uint64_t bytes;
};

enum { RESERVATIONS = 5 };

static unsigned servers_of(unsigned n)
{
    char text[64];
    unsigned servers = 0;
    snprintf(text, sizeof text, "$JS.API.STREAM.INFO.R%u", n);
    CU_ASSERT_FATAL(rig_await(&rig, 0, text, "", "\"leader\":\"s"));
    for (unsigned i = 0; i < SERVERS; i++) {
        snprintf(text, sizeof text, "\"s%u\"", i + 1);
        servers |= strstr(rig.reply, text) != NULL ? 1u << i : 0;
    }
    return servers;
}

static uint64_t reserved_on(const struct reservation all[RESERVATIONS], unsigned server)
{
    uint64_t sum = 0;
    for (unsigned n = 0; n < RESERVATIONS; n++)
        sum += (all[n].servers >> server & 1) * all[n].bytes;
    return sum;
}

/* Returns whether stream `n` has room to become `next`: on all its servers, and on enough of them. */
static bool has_room(const struct reservation all[RESERVATIONS], unsigned n, struct reservation next,
                     uint64_t capacity)
{
    unsigned servers = 0;
    for (unsigned i = 0; i < SERVERS; i++) {
        bool holds = all[n].servers >> i & 1;
        if (reserved_on(all, i) - (holds ? all[n].bytes : 0) + next.bytes <= capacity)
            servers++;
        else if (holds)
            return false;
    }
    return servers >= next.replicas;
}

/* Creates, resizes and scales streams at random. A request succeeds exactly if the servers have room, and
 * each server reports what its own streams reserve. */
static void play_reservations(uint64_t seed)
{
    struct rng rng = rng_make(seed, 0);
    struct reservation all[RESERVATIONS] = {{0}};
    bool memory = seed % 2 == 0;
    uint64_t capacity = memory ? 64000000 : 1000000000;
    rig_open(&rig, seed, SERVERS, "");
    for (unsigned step = 0; step < 25; step++) {
        unsigned n = (unsigned)rng_below(&rng, RESERVATIONS);
        struct reservation next = all[n];
        bool is_new = next.replicas == 0, scales = rng_chance(&rng, 0.4);
        if (is_new || scales)
            next.replicas = 1 + (unsigned)rng_below(&rng, SERVERS);
        if (is_new || !scales)
            next.bytes = capacity / 10 * (1 + rng_below(&rng, 7));
        bool accepted = reserve(is_new ? "CREATE" : "UPDATE", n, memory, next.replicas, next.bytes);
        CU_ASSERT_EQUAL(accepted, has_room(all, n, next, capacity));
        rig_run(&rig, 15 * RIG_SECOND); /* The change is complete, and the servers have reported it. */
        if (accepted) {
            next.servers = servers_of(n);
            all[n] = next;
        }
        for (unsigned i = 0; i < SERVERS; i++) {
            const char *key = memory ? "\"reserved_memory\":" : "\"reserved_storage\":";
            CU_ASSERT_EQUAL(number(rig_monitor(&rig, i, "JSZ"), "\"data\":", key), reserved_on(all, i));
        }
    }
    rig_close(&rig);
}

static void each_server_reserves_for_its_own_streams(void)
{
    for (uint64_t seed = 1; seed <= 4; seed++)
        play_reservations(seed);
}

static void streams_can_shrink_toward_a_lowered_quota(void)
{
    rig_open(&rig, 1, SERVERS, "");
    CU_ASSERT(reserve("CREATE", 0, false, 3, 90000) && reserve("CREATE", 1, false, 1, 90000));
    rig.limits = "{max_store: 40000}";
    for (unsigned i = 0; i < SERVERS; i++)
        CU_ASSERT_FATAL(rig_reload(&rig, i));
    rig_run(&rig, 2 * RIG_SECOND);
    CU_ASSERT_FALSE(reserve("UPDATE", 1, false, 1, 90001));
    CU_ASSERT_FALSE(reserve("UPDATE", 1, false, 2, 90000));
    CU_ASSERT(reserve("UPDATE", 1, false, 1, 10000));
    CU_ASSERT(reserve("UPDATE", 0, false, 1, 90000));
    rig_close(&rig);
}

static void api_errors_are_summed_over_the_servers(void)
{
    rig_open(&rig, 1, SERVERS, "");
    for (unsigned i = 0; i < SERVERS; i++) {
        CU_ASSERT_FATAL(rig_lead_meta(&rig, i));
        CU_ASSERT(rig_expect(&rig, i, "$JS.API.STREAM.DELETE.S", "", "stream not found"));
    }
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.INFO", "", "\"errors\":3"));
    rig_close(&rig);
}

static void an_evacuation_adds_no_usage(void)
{
    unsigned order[RIG_SERVERS_MAX];
    char peer[32];
    rig_open(&rig, 1, SERVERS, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":2") && rig_publish(&rig, 0, 1, 400, 1, 10000));
    CU_ASSERT_FATAL(rig_replicas(&rig, 0, order) == 2 && rig_lead_meta(&rig, order[1]));
    rig_run(&rig, 5 * RIG_SECOND);
    CU_ASSERT(rig_await(&rig, order[1], "$JS.API.INFO", "", "\"storage\":"));
    uint64_t before = number(rig.reply, "{", "\"storage\":");
    rig_narrow(&rig, SERVERS - order[0] - order[1], 500000);
    snprintf(peer, sizeof peer, "{\"peer\":\"s%u\"}", order[0] + 1);
    CU_ASSERT(rig_await_system(&rig, order[1], "$JS.API.SERVER.EVACUATE", peer, "\"success\":true"));
    for (unsigned i = 0; i < 20; i++) {
        rig_run(&rig, 2 * RIG_SECOND);
        CU_ASSERT(rig_await(&rig, order[1], "$JS.API.INFO", "", "\"storage\":"));
        CU_ASSERT(number(rig.reply, "{", "\"storage\":") <= before);
    }
    CU_ASSERT_EQUAL(number(rig.reply, "{", "\"storage\":"), before);
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(each_server_reserves_for_its_own_streams),
    UNIT_TEST(streams_can_shrink_toward_a_lowered_quota),
    UNIT_TEST(an_evacuation_adds_no_usage),
    UNIT_TEST(api_errors_are_summed_over_the_servers),
    UNIT_TEST(a_limit_holds_for_streams_on_different_servers),
    UNIT_TEST(usage_above_the_limit_is_logged_once),
    UNIT_TEST(streams_with_different_leaders_share_what_is_left),
    UNIT_TEST(more_replicas_need_room_for_the_present_bytes),
    UNIT_TEST(more_replicas_get_the_room_of_a_removal_that_is_reported_late),
    UNIT_TEST(a_flat_limit_counts_every_replica_at_once),
    UNIT_TEST(a_single_replica_expires_messages_as_it_opens),
    UNIT_TEST(one_replica_of_three_was_down),
    UNIT_TEST(all_replicas_were_down),
    UNIT_TEST(a_stream_as_large_as_the_quota_keeps_discarding),
};
UNIT_MAIN("usage after stops and crashes", tests)
