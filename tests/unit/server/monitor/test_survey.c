/* Merging the replies of a cluster: states that real servers reach only with damage or much time, replies
 * that make no sense, and the bounds on what is requested. tests/clients/monitoring.mjs has the real servers.
 */
#include "base/arena.h"
#include "server/monitor/survey_problems.h"
#include "server/monitor/survey_private.h"
#include "unit.h"

#include <math.h>

#define SERVERS 8
#define NOW     "2026-01-01T00:10:00Z"

static struct survey *survey;
static struct survey_replies replies[SERVERS];
static struct text banner;

/* Quotes are written as ' in this file. */
static slice json(slice text)
{
    slice copy = arena_copy(survey->arena, text);
    for (uint8_t *p = (uint8_t *)(uintptr_t)copy.ptr; *p != '\0'; p++)
        *p = *p == '\'' ? '"' : *p;
    return copy;
}

static void reply(size_t server, enum survey_request what, const char *view)
{
    replies[server].json[what] = json(arena_printf(survey->arena, server == 0 ? "%s" : "{'data':%s}", view));
}

static void reply_streams(size_t server, const char *streams)
{
    slice view = arena_printf(survey->arena,
                              "{'account_details':[{'id':'A','reserved_storage':1000,'stream_detail':[%s]}]}",
                              streams);
    reply(server, SURVEY_JSZ, (const char *)view.ptr);
}

/* Makes healthy servers s0, s1 and so on without streams. s0 leads the meta group. */
static void begin(size_t count)
{
    struct arena *arena = arena_new(0);
    survey = arena_alloc(arena, sizeof *survey);
    *survey = (struct survey){.refs = 1,
                              .arena = arena,
                              .time = INT64_C(1767226200000000000),
                              .clustered = true,
                              .server_count = count};
    survey->servers = arena_array(arena, count, sizeof *survey->servers);
    arena = arena_new(0);
    survey->table = arena_alloc(arena, sizeof *survey->table);
    survey->table->arena = arena;
    for (size_t i = 0; i < count; i++) {
        struct survey_server *v = &survey->servers[i];
        *v = (struct survey_server){.item = survey_blank_item(),
                                    .peer = "peerid-0",
                                    .member = true,
                                    .jetstream = true,
                                    .queried = true,
                                    .requested = SURVEY_EVERYTHING};
        v->peer[7] = (char)('0' + i);
        v->item.name = arena_printf(survey->arena, "s%zu", i);
        reply(i, SURVEY_VARZ, "{'now':'" NOW "','jetstream':{'meta':{'leader':'s0'}}}");
        reply(i, SURVEY_HEALTHZ, "{'status':'ok'}");
        reply_streams(i, "");
    }
}

/* Assigns the stream S, or a consumer of it, to the first three servers. */
static void assign(const char *consumer, const char *config)
{
    struct survey_table *t = survey->table;
    struct survey_assignment *a = arena_alloc(t->arena, sizeof *a + 3 * sizeof a->peers[0]);
    *a = (struct survey_assignment){.next = t->assignments,
                                    .name = {SLICE_LIT("A"), SLICE_LIT("S"), slice_str(consumer)},
                                    .config = json(slice_str(config))};
    for (; a->peer_count < 3; a->peer_count++)
        a->peers[a->peer_count] = raft_id_of(survey->servers[a->peer_count].peer);
    t->assignments = a;
}

static void merge(void)
{
    CU_ASSERT_FATAL(survey_merge(survey, replies));
    text_init(&banner);
    struct codec_json_writer w = codec_json_writer_on(&banner.out);
    w.keep_html = true;
    survey_write_problems(&w, survey);
    codec_out_byte(&banner.out, '\0');
}

static bool says(const char *sentence)
{
    return strstr((const char *)banner.out.ptr, sentence) != NULL;
}

static void end(void)
{
    text_free(&banner);
    survey_drop(survey);
}

#define LED_BY_S0 \
    "'cluster':{'leader':'s0','replicas':[{'name':'s1','current':true},{'name':'s2','current':true}]}"

static void test_the_newer_leader_wins(void)
{
    begin(3);
    assign("", "{}");
    reply_streams(0, "{'name':'S','state':{'last_seq':5,'messages':5}," LED_BY_S0 "}");
    reply_streams(1, "{'name':'S','state':{'last_seq':9,'messages':9},'cluster':{'leader':'s1','replicas':[{'"
                     "name':'s0','lag':4},{'name':'s2','current':true}]}}");
    reply_streams(2, "{'name':'S','state':{'last_seq':10,'messages':10},'cluster':{'leader':'s1'}}");
    merge();
    CU_ASSERT_EQUAL_FATAL(survey->streams.count, 1);
    const struct survey_item *s = survey->streams.items;
    CU_ASSERT(slice_eq_str(s->leader, "s1"));
    CU_ASSERT_EQUAL(s->state, SURVEY_DEGRADED);
    CU_ASSERT_DOUBLE_EQUAL(s->numbers[SURVEY_MESSAGES], 9, 0);
    CU_ASSERT_DOUBLE_EQUAL(s->numbers[SURVEY_LAG], 4, 0);
    end();
}

static void test_damage_on_a_follower_and_limits(void)
{
    begin(3);
    assign("", "{}");
    reply_streams(0, "{'name':'S','state':{'bytes':310}," LED_BY_S0 "}");
    reply_streams(2, "{'name':'S','cluster':{'leader':'s0','repair':{'damaged':true,'lost':2}}}");
    reply(
        1, SURVEY_VARZ,
        "{'midge_store_free_bytes':1,'midge_store_size_bytes':100,'connections':9,'max_connections':10,"
        "'tls_cert_not_after':'2036-01-01T00:00:00Z','cluster':{'tls_cert_not_after':'2026-01-03T00:10:00Z'},"
        "'jetstream':{'config':{'max_storage':100,'max_memory':-1},'stats':{'storage':95,'memory':5}}}");
    merge();
    CU_ASSERT(says("1 stream has a damaged replica: A > S."));
    CU_ASSERT(slice_eq_str(survey->streams.items[0].error, "the replica on s2 is damaged"));
    CU_ASSERT(says("1 account is at or near its limit: A.")); /* three replicas count */
    CU_ASSERT(says("Server s1 has an almost full disk: 99% is in use."));
    CU_ASSERT(says("Server s1 is at or near its limit for file storage: 95% is in use."));
    CU_ASSERT(says("Server s1 is at or near its limit for connections: 90% is in use."));
    CU_ASSERT(says("Server s1 has a certificate that expires soon: 2.0 days are left."));
    CU_ASSERT_FALSE(says("memory"));
    end();
}

static void test_consumer_states(void)
{
#define AT_LIMIT "'num_pending':1,'num_ack_pending':2,"
    static const struct {
        const char *members;
        enum survey_state state;
    } cases[] = {
        {AT_LIMIT "'ack_floor':{'last_active':'2026-01-01T00:09:59Z'}", SURVEY_OK},
        {AT_LIMIT "'ack_floor':{'last_active':'2026-01-01T00:09:00Z'}", SURVEY_STALLED},
        {AT_LIMIT "'num_redelivered':2", SURVEY_STALLED},
        {AT_LIMIT "'num_redelivered':2,'paused':true", SURVEY_PAUSED},
        {"'num_pending':1,'num_ack_pending':1,'num_redelivered':1", SURVEY_OK},
        {"'midge_ordering':{'blocked_keys':3}", SURVEY_OK},
        {"'midge_ordering':{'look_ahead_full':true}", SURVEY_LOOK_AHEAD_FULL},
        {"'midge_dead_letter':{'failures':3}", SURVEY_OK},
        {"'midge_dead_letter':{'error':'no stream'}", SURVEY_DEAD_LETTERS_FAILING},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        begin(3);
        assign("", "{}");
        assign("c", "{'max_ack_pending':2}");
        slice stream = arena_printf(
            survey->arena, "{'name':'S'," LED_BY_S0 ",'consumer_detail':[{'name':'c'," LED_BY_S0 ",%s}]}",
            cases[i].members);
        reply_streams(0, (const char *)stream.ptr);
        merge();
        CU_ASSERT_EQUAL_FATAL(survey->consumers.count, 1);
        CU_ASSERT_EQUAL(survey->consumers.items[0].state, cases[i].state);
        CU_ASSERT_EQUAL(says("S > c"), cases[i].state > SURVEY_UNKNOWN);
        end();
    }
}

static void test_states_of_copies(void)
{
    static const struct {
        const char *members;
        enum survey_state state;
    } cases[] = {
        {"'mirror':{'name':'O','lag':9999}", SURVEY_OK},
        {"'mirror':{'name':'O','lag':10000}", SURVEY_LAGGING},
        {"'mirror':{'name':'O','error':{'description':'stream not found'}}", SURVEY_NOT_COPYING},
        {"'sources':[{'name':'O'},{'name':'P','midge_problem':'silent'}]", SURVEY_NOT_COPYING},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        begin(3);
        assign("", "{}");
        slice stream = arena_printf(survey->arena, "{'name':'S'," LED_BY_S0 ",%s}", cases[i].members);
        reply_streams(0, (const char *)stream.ptr);
        merge();
        CU_ASSERT_EQUAL_FATAL(survey->streams.count, 1);
        CU_ASSERT_EQUAL(survey->streams.items[0].state, cases[i].state);
        CU_ASSERT_EQUAL(says("1 stream"), cases[i].state != SURVEY_OK);
        end();
    }
}

/* A follower's backlog of 0 must not be shown when the leader's report is useless. */
static void test_replies_that_make_no_sense(void)
{
    static const char *const bad[] = {"null", "[]", "{", "{'account_details':7}",
                                      "{'account_details':[{'stream_detail':[{'state':{'bytes':1e999}}]}]}"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        begin(3);
        assign("", "{'max_bytes':'much'}");
        assign("c", "[]");
        reply_streams(0, "{},{'name':'S','cluster':{'leader':'s1'},'consumer_detail':[{},{'name':'c','num_"
                         "pending':0,'cluster':{'leader':'s1'}}]}");
        reply(1, SURVEY_JSZ, bad[i]);
        reply(2, SURVEY_HEALTHZ, bad[i]);
        merge();
        CU_ASSERT_FATAL(survey->streams.count == 1 && survey->consumers.count == 1);
        const struct survey_item *c = survey->consumers.items;
        CU_ASSERT(c->state == SURVEY_UNKNOWN && slice_eq_str(c->leader, "s1") &&
                  isnan(c->numbers[SURVEY_PENDING]));
        CU_ASSERT(says("server s1 did not send them in time"));
        CU_ASSERT(says("Server s2 is not healthy"));
        end();
    }
}

static void test_requests_are_bounded(void)
{
    enum { EACH = SURVEY_REPLICAS_EACH };
    static const struct {
        size_t streams, consumers;
        enum survey_detail detail;
    } cases[] = {
        {EACH + EACH, 0, SURVEY_EVERYTHING}, /* this server */
        {EACH + 1, 0, SURVEY_NOTHING},
        {1, EACH, SURVEY_ONLY_STREAMS},
        {1, EACH - 1, SURVEY_EVERYTHING},
    };
    begin(4);
    for (size_t i = 0; i < survey->server_count; i++) {
        survey->table->loads[survey->table->load_count++] =
            (struct survey_load){raft_id_of(survey->servers[i].peer), cases[i].streams, cases[i].consumers};
        survey->servers[i].requested = i == 0 ? SURVEY_EVERYTHING : SURVEY_NOTHING;
    }
    survey_choose_details(survey);
    for (size_t i = 0; i < survey->server_count; i++)
        CU_ASSERT_EQUAL(survey->servers[i].requested, cases[i].detail);
    merge();
    CU_ASSERT(says("server s1 has too many") && says("server s2 has too many") && !says("server s3"));
    end();

    begin(SERVERS); /* seven others that each fit, but not together */
    size_t complete = 0;
    for (size_t i = 1; i < SERVERS; i++) {
        survey->table->loads[survey->table->load_count++] =
            (struct survey_load){raft_id_of(survey->servers[i].peer), 1, EACH - 1};
        survey->servers[i].requested = SURVEY_NOTHING;
    }
    survey_choose_details(survey);
    for (size_t i = 1; i < SERVERS; i++) {
        CU_ASSERT_NOT_EQUAL(survey->servers[i].requested, SURVEY_NOTHING);
        complete += survey->servers[i].requested == SURVEY_EVERYTHING;
    }
    CU_ASSERT_EQUAL(complete, 5);
    survey_drop(survey);
}

static const struct unit_test tests[] = {UNIT_TEST(test_the_newer_leader_wins),
                                         UNIT_TEST(test_damage_on_a_follower_and_limits),
                                         UNIT_TEST(test_consumer_states),
                                         UNIT_TEST(test_states_of_copies),
                                         UNIT_TEST(test_replies_that_make_no_sense),
                                         UNIT_TEST(test_requests_are_bounded)};

UNIT_ENTRY(argc, argv)
{
    return unit_run("survey", tests, sizeof tests / sizeof tests[0], argc, argv);
}
