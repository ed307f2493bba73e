/* Writes the largest formats at their bounds and reads them back, and checks that one more byte is refused.
 * These tests need several GiB of memory, so only the soak run plays them. */
#include "base/s2.h"
#include "raft/files.h"
#include "sim/sim_disk.h"
#include "store/backup_json.h"
#include "store/backup_read.h"
#include "store/mem_store.h"
#include "unit/jetstream/assignments/meta_cluster.h"

#include <errno.h>

#define GIB   ((size_t)1 << 30)
#define SMALL ((size_t)100) /* the size of a filling with which a test measures the rest of a document */

/* Returns a JSON object of `len` bytes. The caller frees it with release(). */
static slice filling(size_t len)
{
    char *json = malloc(len);
    CU_ASSERT_PTR_NOT_NULL_FATAL(json);
    memset(json, 'x', len);
    json[sprintf(json, "{\"description\":\"")] = 'x';
    json[len - 2] = '"';
    json[len - 1] = '}';
    return slice_make(json, len);
}

static void release(slice s)
{
    free((void *)(uintptr_t)s.ptr);
}

static bool is_filling(slice s, size_t len)
{
    slice expected = filling(len);
    bool same = slice_eq(s, expected);
    release(expected);
    return same;
}

/* ---- the Raft snapshot file ---- */

static void test_a_raft_snapshot_file_holds_1_gib(void)
{
    struct sched *sched = sched_new(1);
    struct sim_disk *sim = sim_disk_new(sched);
    struct disk *disk = sim_disk_base(sim);
    struct raft_files files;
    struct disk_file *file;
    struct disk_stat st;
    raft_id peer = raft_id_of("AAAAAAAA"), ids[RAFT_PEERS_MAX];
    struct raft_snapshot_file read,
        s = {.term = 1, .index = 1, .peers = {.size = 1, .count = 1, .ids = &peer}};
    bool fresh;
    CU_ASSERT_EQUAL_FATAL(raft_files_open(&files, disk, "/G", SLICE_LIT("G"), &fresh), 0);
    CU_ASSERT_EQUAL_FATAL(raft_files_save_snapshot(&files, &s), 0);
    CU_ASSERT_EQUAL_FATAL(disk_stat(disk, "/G/snapshots/snap.1.1", &st), 0);
    const size_t longest = GIB - (size_t)st.size;
    const slice data = filling(longest + 1);

    s.index = 2;
    s.data = slice_first(data, longest);
    CU_ASSERT_EQUAL(raft_files_save_snapshot(&files, &s), 0);
    CU_ASSERT(disk_stat(disk, "/G/snapshots/snap.1.2", &st) == 0 && st.size == GIB);
    s.index = 3;
    s.data = data;
    CU_ASSERT_EQUAL(raft_files_save_snapshot(&files, &s), -EFBIG);
    CU_ASSERT_EQUAL_FATAL(raft_files_load_snapshot(&files, UINT64_MAX, &read, ids), 0);
    CU_ASSERT(read.index == 2 && slice_eq(read.data, slice_first(data, longest)));
    free(read.bytes);
    release(data);

    CU_ASSERT_EQUAL_FATAL(disk_open(disk, "/G/snapshots/snap.1.2", DISK_WRITE, &file), 0);
    CU_ASSERT_EQUAL(disk_pwrite(file, "x", 1, GIB), 1);
    disk_close(file);
    CU_ASSERT_EQUAL(raft_files_load_snapshot(&files, UINT64_MAX, &read, ids), -EFBIG);
    raft_files_close(&files);
    sim_disk_free(sim);
    sched_free(sched);
}

/* ---- the meta group's snapshot ---- */

enum { CONSUMERS = 64, STATE = 16000000 };

/* Writes a stream with CONSUMERS consumers. The last one's state has `last` bytes, and the others' `each`. */
static bool write_meta_snapshot(size_t each, size_t last, uint8_t **block, size_t *len)
{
    struct meta_snapshot s;
    meta_snapshot_begin(&s);
    meta_snapshot_stream(&s, &(struct stream_assignment){.stream = SLICE_LIT("{\"name\":\"S\"}")});
    for (unsigned i = 1; i <= CONSUMERS; i++) {
        char name[16];
        snprintf(name, sizeof name, "c%u", i);
        const struct consumer_assignment a = {.name = slice_str(name),
                                              .stream_name = SLICE_LIT("S"),
                                              .consumer = SLICE_LIT("{}"),
                                              .state = filling(i < CONSUMERS ? each : last)};
        meta_snapshot_consumer(&s, &a);
        release(a.state);
    }
    meta_snapshot_stream_end(&s);
    CU_ASSERT(codec_out_ok(&s.json));
    return meta_snapshot_end(&s, block, len);
}

struct assignments {
    size_t last; /* the expected size of the last state */
    unsigned streams, consumers;
};

static bool check_stream(void *ctx, struct stream_assignment *a)
{
    ((struct assignments *)ctx)->streams++;
    CU_ASSERT(slice_eq_str(a->config.name, "S"));
    stream_assignment_free(a);
    return true;
}

static bool check_consumer(void *ctx, struct consumer_assignment *a)
{
    struct assignments *seen = ctx;
    seen->consumers++;
    CU_ASSERT(is_filling(a->state, seen->consumers < CONSUMERS ? STATE : seen->last));
    consumer_assignment_free(a);
    return true;
}

static void test_a_meta_snapshot_holds_1_gib_of_json(void)
{
    struct assignments seen = {0};
    const struct meta_snapshot_reader reader = {&seen, check_stream, check_consumer};
    struct js_failure why = {0};
    uint8_t *block;
    size_t len, json;
    CU_ASSERT_FATAL(write_meta_snapshot(SMALL, SMALL, &block, &len));
    CU_ASSERT_EQUAL_FATAL(s2_block_length(slice_make(block, len), &json, NULL), S2_OK);
    free(block);
    seen.last = GIB - (json - CONSUMERS * SMALL) - (size_t)(CONSUMERS - 1) * STATE;

    CU_ASSERT_FALSE(write_meta_snapshot(STATE, seen.last + 1, &block, &len));
    CU_ASSERT_PTR_NULL(block);
    CU_ASSERT_FATAL(write_meta_snapshot(STATE, seen.last, &block, &len));
    CU_ASSERT(s2_block_length(slice_make(block, len), &json, NULL) == S2_OK && json == GIB);
    CU_ASSERT(meta_snapshot_read(slice_make(block, len), &reader, &why));
    CU_ASSERT(seen.streams == 1 && seen.consumers == CONSUMERS);

    block[0]++; /* The block begins with the lowest bits of its decoded length. */
    CU_ASSERT_FALSE(meta_snapshot_read(slice_make(block, len), &reader, &why));
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "meta snapshot is larger than 1 GiB"));
    free(block);
}

/* ---- the meta group's entries ---- */

/* Asks the leader for a consumer with a state of `len` bytes. Returns the size of the request's JSON. */
static size_t request_consumer(struct meta_cluster *c, const char *name, size_t len, struct js_failure *why)
{
    const struct consumer_config config = {.durable_name = slice_str(name)};
    const slice state = filling(len);
    struct codec_out body = js_out();
    size_t json = meta_consumer_request_write(&body, cluster_stream(c, "S"), slice_str(name), CLUSTER_NOW,
                                              &config, state);
    release(state);
    *why = (struct js_failure){0};
    bool accepted = meta_lead_adopt_consumer(c->lead, codec_out_slice(&body), why);
    CU_ASSERT_EQUAL(accepted, why->error == JS_OK);
    free(body.ptr);
    return json;
}

/* Returns the size of the JSON in the last entry of the log, which must be a compressed one. */
static size_t last_entry_json(const struct meta_cluster *c)
{
    uint8_t *json;
    size_t len;
    CU_ASSERT_EQUAL_FATAL(s2_stream_decode(slice_from(c->log[c->proposed - 1], 1), GIB, &json, &len), S2_OK);
    free(json);
    return len;
}

static void open_meta_group(struct meta_cluster *c, bool upgraded)
{
    cluster_open(c, 2, 1);
    cluster_create(c, "{\"name\":\"S\",\"num_replicas\":2}", false);
    c->peers[0].is_midge = true;
    c->peers[1].is_midge = upgraded;
}

static void check_meta_entry(bool upgraded, size_t bound, const char *refusal)
{
    struct meta_cluster c;
    struct js_failure why;
    open_meta_group(&c, upgraded);
    request_consumer(&c, "a", SMALL, &why);
    const size_t longest = bound - (last_entry_json(&c) - SMALL), proposed = c.proposed;

    request_consumer(&c, "b", longest + 1, &why);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, refusal));
    CU_ASSERT_EQUAL(c.proposed, proposed);
    request_consumer(&c, "b", longest, &why);
    CU_ASSERT_EQUAL(last_entry_json(&c), bound);
    cluster_commit_all(&c);
    const struct asset_stream *s =
        meta_engine_stream(c.tables[1], cluster_client().account, SLICE_LIT("S")); /* on the follower */
    CU_ASSERT_FATAL(s != NULL && meta_engine_consumer(s, SLICE_LIT("b")) != NULL);
    CU_ASSERT(is_filling(meta_engine_consumer(s, SLICE_LIT("b"))->state, longest));
    cluster_close(&c);
}

static void test_a_meta_entry_holds_256_mib_of_json(void)
{
    check_meta_entry(true, META_ENTRY_MAX, "has 268435457 bytes, and the limit is 268435456");
}

static void test_a_meta_entry_holds_64_mib_of_json_beside_an_older_member(void)
{
    check_meta_entry(false, META_ENTRY_OLDER_MAX, "has 67108865 bytes, and the limit is 67108864 until");
}

/* The leader reads a request at the bound, and then refuses the assignment, which is longer. */
static void test_a_request_for_a_consumer_holds_256_mib_of_json(void)
{
    struct meta_cluster c;
    struct js_failure why;
    open_meta_group(&c, true);
    const size_t longest = META_ENTRY_MAX - (request_consumer(&c, "a", SMALL, &why) - SMALL);
    CU_ASSERT_EQUAL(request_consumer(&c, "b", longest, &why), META_ENTRY_MAX);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "too large to replicate"));
    request_consumer(&c, "b", longest + 1, &why);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "state is larger than the limit of 268435456 bytes"));
    cluster_close(&c);
}

/* ---- a document in a backup ---- */

struct document {
    size_t config; /* the size of the consumer's configuration */
    size_t read;   /* the size of the entry that the reader has found, with its name */
    char why[BACKUP_WHY_MAX];
};

static enum store_rc check_document(void *ctx, slice name, slice json)
{
    struct document *d = ctx;
    struct consumer_state state = {0};
    slice config = SLICE_EMPTY;
    enum store_rc rc = backup_get_consumer(json, &config, &state);
    CU_ASSERT(slice_eq_str(name, "c") && is_filling(config, d->config));
    d->read = strlen("consumers/c") + json.len;
    consumer_state_free(&state);
    return rc;
}

/* Writes the backup of an empty stream with one consumer, and reads it. Returns the writer's result. */
static enum store_rc write_and_read_backup(struct document *d)
{
    const struct consumer_state state = {0};
    const struct backup_consumer c = {.name = SLICE_LIT("c"), .config = filling(d->config), .state = &state};
    struct backup_reader reader = {.sink = {.ctx = d, .consumer = check_document}};
    struct byte_buf packed = {0};
    struct store *store;
    struct backup *b;
    enum store_rc rc = STORE_OK;
    CU_ASSERT_EQUAL_FATAL(mem_store_new(&(struct mem_store_options){0}, &store), STORE_OK);
    CU_ASSERT_EQUAL_FATAL(backup_new(store, &c, 1, CLUSTER_NOW, &b), STORE_OK);
    for (bool end = false; rc == STORE_OK && !end;)
        rc = backup_next(b, &packed, &end);
    snprintf(d->why, sizeof d->why, "%s", backup_why(b) != NULL ? backup_why(b) : "");
    backup_free(b);
    release(c.config);
    CU_ASSERT_EQUAL(store_close(store, CLUSTER_NOW), STORE_OK);
    if (rc == STORE_OK) {
        CU_ASSERT_EQUAL(backup_reader_feed(&reader, buf_view(&packed)), STORE_OK);
        CU_ASSERT_EQUAL(backup_reader_finish(&reader), STORE_OK);
    }
    backup_reader_free(&reader);
    buf_free(&packed);
    return rc;
}

static void test_a_backup_holds_a_consumer_of_1_gib(void)
{
    struct document d = {.config = SMALL};
    CU_ASSERT_EQUAL_FATAL(write_and_read_backup(&d), STORE_OK);
    d.config += BACKUP_DOCUMENT_MAX - d.read;
    CU_ASSERT_EQUAL(write_and_read_backup(&d), STORE_OK);
    CU_ASSERT_EQUAL(d.read, BACKUP_DOCUMENT_MAX);
    d.config++;
    CU_ASSERT_EQUAL(write_and_read_backup(&d), STORE_TOO_LARGE);
    CU_ASSERT_STRING_EQUAL(
        d.why,
        "archive entry \"consumers/c\" too large: it has 1073741825 bytes, and the limit is 1073741824");
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_raft_snapshot_file_holds_1_gib),
    UNIT_TEST(test_a_meta_snapshot_holds_1_gib_of_json),
    UNIT_TEST(test_a_meta_entry_holds_256_mib_of_json),
    UNIT_TEST(test_a_meta_entry_holds_64_mib_of_json_beside_an_older_member),
    UNIT_TEST(test_a_request_for_a_consumer_holds_256_mib_of_json),
    UNIT_TEST(test_a_backup_holds_a_consumer_of_1_gib)};
UNIT_MAIN("full_size_formats", tests)
