/* What the meta group's entries say: against the recordings of a real cluster, and by hand.
 * covers: JC-12 JC-13 JC-14 JC-15 JC-16 JC-17 JC-161 */
#include "base/s2.h"
#include "jetstream/assignments/assignment.h"
#include "jetstream/group_log/consumer_state_json.h"
#include "jetstream/config/document.h"
#include "meta_recorded.h"

/* ---- recordings ---- */

struct counts {
    unsigned of[16];
};

static void write_again(void *ctx, uint8_t type, slice data)
{
    struct counts *n = ctx;
    struct js_failure why = {0};
    struct codec_out out = js_out();
    if (type != CODEC_RAFT_ENTRY_NORMAL)
        return;
    CU_ASSERT_FATAL(data.len > 0 && data.ptr[0] < 16);
    enum meta_op op = (enum meta_op)data.ptr[0];
    n->of[op]++;
    if (op == META_ASSIGN_CONSUMER || op == META_REMOVE_CONSUMER) {
        struct consumer_assignment *a = consumer_assignment_read(op, slice_from(data, 1), &why);
        CU_ASSERT_PTR_NOT_NULL_FATAL(a);
        CU_ASSERT_PTR_NULL(a->unsupported);
        consumer_assignment_write(&out, op, a);
        CU_ASSERT(slice_eq(codec_out_slice(&out), data));
        /* The configuration written anew is the same text. */
        a->consumer = SLICE_EMPTY;
        out.len = 0;
        consumer_assignment_write(&out, op, a);
        consumer_assignment_free(a);
    } else {
        struct stream_assignment *a = stream_assignment_read(slice_from(data, 1), &why);
        CU_ASSERT_PTR_NOT_NULL_FATAL(a);
        CU_ASSERT_PTR_NULL(a->unsupported);
        stream_assignment_write(&out, op, a);
        CU_ASSERT(slice_eq(codec_out_slice(&out), data));
        a->stream = SLICE_EMPTY;
        out.len = 0;
        stream_assignment_write(&out, op, a);
        stream_assignment_free(a);
    }
    CU_ASSERT(slice_eq(codec_out_slice(&out), data));
    if (!slice_eq(codec_out_slice(&out), data))
        fprintf(stderr, "%.*s%.*s", (int)data.len, (const char *)data.ptr, (int)out.len, (char *)out.ptr);
    free(out.ptr);
}

static void recorded_entries_are_written_again(void)
{
    struct counts n = {{0}};
    for (size_t f = 0; f < REC_FILES; f++)
        recorded_meta(rec_files[f], write_again, &n);
    CU_ASSERT(n.of[META_ASSIGN_STREAM] >= 4);
    CU_ASSERT(n.of[META_ASSIGN_CONSUMER] >= 4);
    CU_ASSERT(n.of[META_REMOVE_STREAM] >= 1);
    CU_ASSERT(n.of[META_REMOVE_CONSUMER] >= 1);
    CU_ASSERT(n.of[META_UPDATE_STREAM] >= 20);
}

/* ---- snapshots ---- */

struct copy {
    struct meta_snapshot to;
    bool open;
    unsigned streams, consumers;
};

static bool copy_stream(void *ctx, struct stream_assignment *a)
{
    struct copy *c = ctx;
    if (c->open)
        meta_snapshot_stream_end(&c->to);
    c->open = true;
    c->streams++;
    meta_snapshot_stream(&c->to, a);
    stream_assignment_free(a);
    return true;
}

static bool copy_consumer(void *ctx, struct consumer_assignment *a)
{
    struct copy *c = ctx;
    c->consumers++;
    meta_snapshot_consumer(&c->to, a);
    consumer_assignment_free(a);
    return true;
}

static char *unpack(slice block)
{
    size_t len;
    CU_ASSERT_EQUAL_FATAL(s2_block_length(block, &len, NULL), S2_OK);
    char *text = calloc(1, len + 1);
    CU_ASSERT_EQUAL_FATAL(s2_block_decode(block, (uint8_t *)text, len), S2_OK);
    return text;
}

/* Read and write; what comes out is the caller's. */
static slice copy_snapshot(slice block, struct copy *c)
{
    const struct meta_snapshot_reader reader = {c, copy_stream, copy_consumer};
    struct js_failure why = {0};
    uint8_t *out;
    size_t len;
    *c = (struct copy){.open = false};
    meta_snapshot_begin(&c->to);
    CU_ASSERT_TRUE(meta_snapshot_read(block, &reader, &why));
    if (c->open)
        meta_snapshot_stream_end(&c->to);
    CU_ASSERT_TRUE_FATAL(meta_snapshot_end(&c->to, &out, &len));
    return slice_make(out, len);
}

static void snapshot_again(void *ctx, slice block)
{
    unsigned *snapshots = ctx;
    struct copy c;
    slice again = copy_snapshot(block, &c);
    char *was = unpack(block), *is = unpack(again);
    CU_ASSERT(c.streams > 0 && c.consumers > 0);
    CU_ASSERT_STRING_EQUAL(is, was);
    free(was);
    free(is);
    free((void *)(uintptr_t)again.ptr);
    ++*snapshots;
}

/* covers: ST-217 (of the meta group) */
static void recorded_snapshots_are_written_again(void)
{
    unsigned snapshots = 0;
    recorded_snapshot(snapshot_again, &snapshots);
    CU_ASSERT(snapshots > 0);
}

static slice pack(const char *json, uint8_t room[4096])
{
    static struct s2_table t;
    CU_ASSERT_FATAL(s2_block_bound(strlen(json)) <= 4096);
    return slice_make(room, s2_block_encode(&t, slice_str(json), true, room));
}

static void no_streams_are_no_bytes(void)
{
    uint8_t room[4096];
    struct copy c;
    slice out = copy_snapshot(SLICE_EMPTY, &c);
    CU_ASSERT_EQUAL(out.len, 0);
    out = copy_snapshot(pack("[]", room), &c);
    CU_ASSERT_EQUAL(out.len, 0);
}

static bool expect_parent(void *ctx, struct consumer_assignment *a)
{
    CU_ASSERT(slice_eq_str(a->stream_name, "S"));
    return copy_consumer(ctx, a);
}

static void consumers_take_their_streams_name(void)
{
    uint8_t room[4096];
    struct copy c = {.open = false};
    const struct meta_snapshot_reader reader = {&c, copy_stream, expect_parent};
    struct js_failure why = {0};
    uint8_t *out;
    size_t len;
    meta_snapshot_begin(&c.to);
    slice block =
        pack("[{\"client\":{\"acc\":\"A\"},\"stream\":{\"name\":\"S\"},\"group\":null,\"Consumers\":"
             "[{\"name\":\"c\",\"consumer\":{}}]}]",
             room);
    CU_ASSERT_TRUE(meta_snapshot_read(block, &reader, &why));
    CU_ASSERT_EQUAL(c.consumers, 1);
    meta_snapshot_stream_end(&c.to);
    CU_ASSERT_TRUE_FATAL(meta_snapshot_end(&c.to, &out, &len));
    free(out);
}

static void damaged_snapshots_are_refused(void)
{
    static const char *const bad[] = {
        "{}",
        "[1]",
        "[{\"stream\":{\"name\":\"S\"}",
        "[{\"stream\":{\"name\":7}}]",
        "[{\"stream\":{}}]",
        "[{}]",
        "[{\"stream\":{\"name\":\"S\"},\"Consumers\":{}}]",
        "[{\"stream\":{\"name\":\"S\"},\"Consumers\":[{}]}]",
        "[{\"stream\":{\"name\":\"S\"},\"Consumers\":[{\"name\":\"c\",\"consumer\":7}]}]",
    };
    uint8_t room[4096];
    uint8_t *out;
    size_t len;
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        struct copy c = {.open = false};
        const struct meta_snapshot_reader reader = {&c, copy_stream, copy_consumer};
        struct js_failure why = {0};
        meta_snapshot_begin(&c.to);
        CU_ASSERT_FALSE(meta_snapshot_read(pack(bad[i], room), &reader, &why));
        CU_ASSERT_NOT_EQUAL(why.error, JS_OK);
        CU_ASSERT_TRUE(meta_snapshot_end(&c.to, &out, &len));
        free(out);
    }
    struct js_failure why = {0};
    const struct meta_snapshot_reader nobody = {NULL, NULL, NULL};
    CU_ASSERT_FALSE(meta_snapshot_read(SLICE_LIT("\xff\xff\xff\xff\x0f xyz"), &nobody, &why));
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "larger than 1 GiB"));
}

/* ---- by hand ---- */

#define HEAD                                                                                                \
    "{\"client\":{\"acc\":\"A\",\"jwt\":\"secret\",\"issuer_key\":\"key\"},\"created\":\"2026-01-01T00:00:" \
    "00Z\","

static struct stream_assignment *read_stream(const char *json)
{
    struct js_failure why = {0};
    return stream_assignment_read(slice_str(json), &why);
}

static void secrets_are_not_passed_on(void)
{
    struct stream_assignment *a =
        read_stream(HEAD "\"stream\":{\"name\":\"<S>\"},\"group\":null,\"sync\":\"\"}");
    struct codec_out out = js_out();
    CU_ASSERT_PTR_NOT_NULL_FATAL(a);
    a->client.jwt = a->client.issuer_key = SLICE_LIT("again");
    stream_assignment_write(&out, META_ASSIGN_STREAM, a);
    codec_out_byte(&out, 0);
    CU_ASSERT_STRING_EQUAL((char *)out.ptr + 1,
                           "{\"client\":{\"acc\":\"A\"},\"created\":\"2026-01-01T00:00:00Z\","
                           "\"stream\":{\"name\":\"<S>\"},\"group\":null,\"sync\":\"\"}\n");
    free(out.ptr);
    stream_assignment_free(a);
}

/* covers: JC-163 (a round trip) */
static void every_member_of_a_group_survives(void)
{
    static const char json[] =
        "{\"created\":\"2026-01-01T00:00:00Z\",\"stream\":{\"name\":\"S\"},\"group\":{\"name\":\"S-R3M-x\","
        "\"peers\":[\"aaaaaaaa\",\"bbbbbbbb\"],\"store\":\"memory\",\"cluster\":\"C\",\"preferred\":"
        "\"aaaaaaaa\","
        "\"scale_up\":true,\"excluded\":[\"cccccccc\"],\"desired\":{\"created\":\"2026-01-02T03:04:05."
        "000000006Z\","
        "\"id\":\"ID\",\"term\":7,\"peers\":[\"aaaaaaaa\"],\"cluster\":\"D\",\"preferred\":\"bbbbbbbb\","
        "\"scale_down\":true,\"move\":true,\"cancel_move\":true,\"removed\":[\"dddddddd\"],"
        "\"members\":[\"eeeeeeee\"],\"origin\":{\"peers\":[\"ffffffff\"],\"cluster\":\"E\",\"replicas\":3,"
        "\"placement\":{\"cluster\":\"E\",\"tags\":[\"t\"],\"preferred\":\"p\"},\"retention\":\"limits\"}}},"
        "\"sync\":\"$JSC.SYNC.x\",\"subject\":\"s\",\"reply\":\"r\",\"restore_state\":{\"messages\":1}}\n";
    struct stream_assignment *a = read_stream(json);
    struct codec_out out = js_out();
    CU_ASSERT_PTR_NOT_NULL_FATAL(a);
    CU_ASSERT(asset_group_has(&a->group, SLICE_LIT("bbbbbbbb")));
    CU_ASSERT_FALSE(asset_group_has(&a->group, SLICE_LIT("cccccccc")));
    stream_assignment_write(&out, META_UPDATE_STREAM, a);
    codec_out_byte(&out, 0);
    CU_ASSERT_EQUAL(out.ptr[0], 11);
    CU_ASSERT_STRING_EQUAL((char *)out.ptr + 1, json);
    free(out.ptr);
    stream_assignment_free(a);
}

static void consumers_with_a_state_are_packed(void)
{
    static const char json[] =
        HEAD "\"name\":\"c\",\"stream\":\"S\",\"consumer\":{\"deliver_policy\":\"all\"},"
             "\"group\":null,\"state\":{\"delivered\":{\"consumer_seq\":1}}}\n";
    struct js_failure why = {0};
    struct codec_out out = js_out();
    struct consumer_assignment *a = consumer_assignment_read(META_ASSIGN_CONSUMER, slice_str(json), &why);
    CU_ASSERT_PTR_NOT_NULL_FATAL(a);
    consumer_assignment_write(&out, META_ASSIGN_CONSUMER_COMPRESSED, a);
    consumer_assignment_free(a);
    CU_ASSERT_EQUAL(out.ptr[0], 9);
    CU_ASSERT(slice_starts(slice_from(codec_out_slice(&out), 1), SLICE_LIT("\xff\x06\x00\x00S2sTwO")));
    a = consumer_assignment_read(META_ASSIGN_CONSUMER_COMPRESSED, slice_from(codec_out_slice(&out), 1), &why);
    CU_ASSERT_PTR_NOT_NULL_FATAL(a);
    CU_ASSERT(slice_eq_str(a->state, "{\"delivered\":{\"consumer_seq\":1}}"));
    consumer_assignment_free(a);
    CU_ASSERT_PTR_NULL(
        consumer_assignment_read(META_ASSIGN_CONSUMER_COMPRESSED, SLICE_LIT("no stream"), &why));
    free(out.ptr);
}

/* It is about the beginning: nobody goes back there later. */
static void only_packed_entries_carry_a_state(void)
{
    struct codec_out out = js_out();
    const struct consumer_assignment a = {.name = SLICE_LIT("c"), .state = SLICE_LIT("{\"delivered\":1}")};
    consumer_assignment_write(&out, META_ASSIGN_CONSUMER, &a);
    codec_out_byte(&out, 0);
    CU_ASSERT_PTR_NULL(strstr((char *)out.ptr + 1, "delivered"));
    free(out.ptr);
}

static void states_are_told_as_json(void)
{
    static const char json[] =
        "{\"delivered\":{\"consumer_seq\":5,\"stream_seq\":12},\"ack_floor\":{\"consumer_seq\":1,"
        "\"stream_seq\":6},\"pending\":{\"7\":{\"Sequence\":2,\"Timestamp\":1700000000000000001},"
        "\"12\":{\"Sequence\":5,\"Timestamp\":-1}},\"redelivered\":{\"7\":3}}";
    static const char *const bad[] = {"",
                                      "[]",
                                      "{\"delivered\":7}",
                                      "{\"pending\":[]}",
                                      "{\"pending\":{\"x\":{}}}",
                                      "{\"pending\":{\"0\":{}}}",
                                      "{\"pending\":{\"18446744073709551616\":{}}}",
                                      "{\"pending\":{\"7\":1}}",
                                      "{\"redelivered\":{\"7\":-1}}",
                                      "{\"redelivered\":{\"7\":{}}}"};
    struct consumer_state s = {0};
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    CU_ASSERT_TRUE(consumer_state_read_json(&s, slice_str(json)));
    CU_ASSERT(s.delivered.stream == 12 && s.floor.consumer == 1 && s.pending.count == 2);
    CU_ASSERT_EQUAL(seqmap_get(&s.redelivered, 7)->a, 3);
    CU_ASSERT_TRUE(consumer_state_put_json(&w, &s));
    CU_ASSERT(slice_eq_str(codec_out_slice(&out), json));
    consumer_state_free(&s);
    free(out.ptr);
    const struct consumer_state bounded = {.lasts_through = 9, .skipped_through = 4};
    out = js_out();
    w = codec_json_writer_on(&out);
    CU_ASSERT_TRUE(consumer_state_put_json(&w, &bounded));
    CU_ASSERT_TRUE(consumer_state_read_json(&s, codec_out_slice(&out)));
    CU_ASSERT(s.lasts_through == 9 && s.skipped_through == 4);
    consumer_state_free(&s);
    free(out.ptr);
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        CU_ASSERT_FALSE(consumer_state_read_json(&s, slice_str(bad[i])));
        CU_ASSERT(s.pending.count == 0 && s.redelivered.count == 0);
    }
    CU_ASSERT_TRUE(consumer_state_read_json(&s, SLICE_LIT("{\"pending\":null}")));
}

static void what_we_do_not_know_is_unsupported(void)
{
    static const struct {
        const char *config, *why;
    } cases[] = {
        {"{\"name\":\"S\"}", NULL},
        {"{\"name\":\"S\",\"metadata\":{\"_nats.req.level\":\"5\"}}", NULL},
        {"{\"name\":\"S\",\"metadata\":{\"_nats.req.level\":\"\"}}", NULL},
        {"{\"name\":\"S\",\"metadata\":{\"_nats.req.level\":\"6\"}}",
         "unsupported - required API level: 6, current API level: 5"},
        {"{\"name\":\"S\",\"metadata\":{\"_nats.req.level\":\"x\"}}",
         "unsupported - required API level: x, current API level: 5"},
        {"{\"name\":\"S\",\"teleport\":true}", "unsupported - config error: unknown field \"teleport\""},
        {"{\"discard\":\"later\",\"name\":\"S\",\"storage\":\"tape\"}",
         "unsupported - config error: invalid value \"later\" for field \"discard\""},
        {"{\"name\":\"S\",\"max_msgs\":[1]}",
         "unsupported - config error: invalid value for field \"max_msgs\""},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char json[512];
        snprintf(json, sizeof(json), "{\"stream\":%s,\"group\":null,\"sync\":\"\"}", cases[i].config);
        struct stream_assignment *a = read_stream(json);
        struct codec_out out = js_out();
        CU_ASSERT_PTR_NOT_NULL_FATAL(a);
        CU_ASSERT_STRING_EQUAL(a->unsupported == NULL ? "" : a->unsupported,
                               cases[i].why == NULL ? "" : cases[i].why);
        /* Whoever knows it, finds it in what we write. */
        stream_assignment_write(&out, META_UPDATE_STREAM, a);
        codec_out_byte(&out, 0);
        CU_ASSERT_PTR_NOT_NULL(strstr((char *)out.ptr + 1, cases[i].config));
        free(out.ptr);
        stream_assignment_free(a);
    }
    CU_ASSERT_PTR_NULL(read_stream("{\"stream\":{\"name\":7}}"));
    CU_ASSERT_PTR_NULL(read_stream("{\"stream\":null}"));
    CU_ASSERT_PTR_NULL(read_stream("{}"));
    CU_ASSERT_PTR_NULL(read_stream(""));
}

static const struct unit_test tests[] = {
    UNIT_TEST(recorded_entries_are_written_again),
    UNIT_TEST(recorded_snapshots_are_written_again),
    UNIT_TEST(no_streams_are_no_bytes),
    UNIT_TEST(consumers_take_their_streams_name),
    UNIT_TEST(damaged_snapshots_are_refused),
    UNIT_TEST(secrets_are_not_passed_on),
    UNIT_TEST(every_member_of_a_group_survives),
    UNIT_TEST(consumers_with_a_state_are_packed),
    UNIT_TEST(only_packed_entries_carry_a_state),
    UNIT_TEST(states_are_told_as_json),
    UNIT_TEST(what_we_do_not_know_is_unsupported),
};
UNIT_MAIN("assignments of the meta group", tests)
