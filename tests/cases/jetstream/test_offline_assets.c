/* A stream or consumer whose files are damaged or gone is offline, and no client is told that it is missing.
 */
#include "sim/json_edit.h"
#include "sim/rig_consumers.h"
#include "sim/sim_disk.h"
#include "sim/volume_snapshot.h"
#include "store/files.h"
#include "store/format/hash.h"
#include "unit.h"

#define API "$JS.API."

static struct cluster_rig rig;

static bool says(const char *subject, const char *body, const char *wanted)
{
    return rig_expect(&rig, 0, text_of(API "%s", subject), body, wanted);
}

static bool creates(const char *name, const char *more, const char *wanted)
{
    return says(text_of("STREAM.CREATE.%s", name), text_of("{\"name\":\"%s\",%s}", name, more), wanted);
}

static bool creates_consumer(const char *wanted)
{
    return says("CONSUMER.CREATE.S.C",
                "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\"}}",
                wanted);
}

/* Leaves the server stopped, with three messages in S, and returns its disk. */
static struct disk *fill(const char *jetstream, const char *retention)
{
    rig_open(&rig, 1, 1, jetstream);
    CU_ASSERT_FATAL(rig_create(&rig, 0, text_of("\"retention\":\"%s\"", retention)) &&
                    creates_consumer("num_pending"));
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_await(&rig, 0, "s.0", "", "\"seq\""));
    rig_stop(&rig, 0);
    return volume_disk(rig.servers[0]);
}

static void expect_offline(void)
{
    static const char *const requests[][2] = {
        {"STREAM.INFO.S", ""},     {"STREAM.UPDATE.S", "{\"name\":\"S\"}"},
        {"STREAM.PURGE.S", ""},    {"STREAM.MSG.GET.S", "{\"seq\":1}"},
        {"CONSUMER.INFO.S.C", ""}, {"STREAM.CREATE.S", "{\"name\":\"S\",\"storage\":\"memory\"}"}};
    for (size_t i = 0; i + 1 < sizeof requests / sizeof requests[0]; i++)
        CU_ASSERT(says(requests[i][0], requests[i][1], "10194"));
    CU_ASSERT(says(requests[5][0], requests[5][1], "\"error\"") && creates_consumer("10194"));
}

static void a_damaged_stream_is_offline(void)
{
    CU_ASSERT_EQUAL(files_write_plain(fill("", "limits"), RIG_STREAM_DIR "/meta.inf", SLICE_LIT("?")),
                    STORE_OK);
    rig_start(&rig, 0);
    expect_offline();
    CU_ASSERT(says("STREAM.INFO.T", "", "10059") && creates("S", "\"subjects\":[\"s.>\"]", "\"messages\":3"));
    rig_close(&rig);
}

#define CONSUMER_DIR RIG_STREAM_DIR "/obs/C"

/* Writes a copy of meta.inf, with the first `from` replaced by `to`, under `name`. With a key it also writes
 * the copy's checksum. */
static void edit_document(struct disk *disk, const char *dir, const char *name, const char *from,
                          const char *to, const struct hash_key *key)
{
    struct byte_buf old = {0};
    char sum[16];
    CU_ASSERT_EQUAL_FATAL(files_read(disk, text_of("%s/meta.inf", dir), 1 << 20, &old), STORE_OK);
    const char *text = text_append(&old, "%s", ""), *at = strstr(text, from);
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    const slice edited = slice_str(text_of("%.*s%s%s", (int)(at - text), text, to, at + strlen(from)));
    CU_ASSERT_EQUAL(files_write_plain(disk, text_of("%s/%s", dir, name), edited), STORE_OK);
    if (key != NULL) {
        hash_hex(key, edited, sum);
        CU_ASSERT_EQUAL(files_write_plain(disk, text_of("%s/meta.sum", dir), slice_make(sum, 16)), STORE_OK);
    }
    buf_free(&old);
}

static void unknown_values_of_a_newer_release_are_kept(void)
{
    const struct {
        const char *dir, *known, *unknown;
        struct hash_key key;
    } cases[] = {
        {RIG_STREAM_DIR, "\"discard\":\"old\"", "\"discard\":\"later\"", hash_key_of(SLICE_LIT("S"))},
        {RIG_STREAM_DIR, "\"storage\":\"file\"", "\"storage\":{\"on\":1}", hash_key_of(SLICE_LIT("S"))},
        {CONSUMER_DIR, "\"explicit\"", "\"some\"", hash_key_consumer(SLICE_LIT("S"), SLICE_LIT("C"))}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        edit_document(fill("", "limits"), cases[i].dir, "meta.inf", cases[i].known, cases[i].unknown,
                      &cases[i].key);
        rig_start(&rig, 0);
        CU_ASSERT(creates("S", "\"subjects\":[\"s.>\"],\"max_msgs\":1", "10194"));
        CU_ASSERT(creates("S", "\"subjects\":[\"s.>\"]", "10194") && creates_consumer("is offline"));
        CU_ASSERT(says("STREAM.UPDATE.S", "{\"name\":\"S\"}", "10194") &&
                  says("STREAM.LIST", "", "invalid value") == (i < 2));
        rig_stop(&rig, 0);
        edit_document(volume_disk(rig.servers[0]), cases[i].dir, "meta.inf", cases[i].unknown, cases[i].known,
                      &cases[i].key);
        rig_start(&rig, 0);
        CU_ASSERT(says("CONSUMER.INFO.S.C", "", "\"num_pending\":3"));
        rig_close(&rig);
    }
}

/* The Go server stages an update in meta.inf.new, and commits it by writing meta.sum. */
static void a_staged_update_counts_if_it_has_the_checksum(void)
{
    const struct hash_key stream = hash_key_of(SLICE_LIT("S")),
                          consumer = hash_key_consumer(SLICE_LIT("S"), SLICE_LIT("C"));
    for (int committed = 0; committed < 2; committed++) {
        struct disk *disk = fill("", "limits");
        edit_document(disk, RIG_STREAM_DIR, "meta.inf.new", "\"max_msgs\":-1", "\"max_msgs\":9",
                      committed ? &stream : NULL);
        edit_document(disk, CONSUMER_DIR, "meta.inf.new", "\"max_deliver\":-1", "\"max_deliver\":9",
                      committed ? &consumer : NULL);
        if (!committed)
            CU_ASSERT_EQUAL(files_write_plain(disk, RIG_STREAM_DIR "/meta.key.new", SLICE_LIT("x")),
                            STORE_OK);
        rig_start(&rig, 0);
        struct disk_stat left;
        CU_ASSERT(disk_stat(disk, RIG_STREAM_DIR "/meta.key.new", &left) < 0);
        CU_ASSERT(says("STREAM.INFO.S", "", committed ? "\"max_msgs\":9" : "\"max_msgs\":-1"));
        CU_ASSERT(says("CONSUMER.INFO.S.C", "", committed ? "\"max_deliver\":9" : "\"max_deliver\":-1"));
        rig_close(&rig);
    }
}

static void a_consumer_with_a_wrong_checksum_is_offline_until_it_is_created_again(void)
{
    for (int damages_sum = 0; damages_sum < 2; damages_sum++) {
        struct disk *disk = fill("", "limits");
        if (damages_sum) {
            CU_ASSERT_EQUAL(files_write_plain(disk, CONSUMER_DIR "/meta.sum", SLICE_LIT("0123456789abcdef")),
                            STORE_OK);
        } else {
            edit_document(disk, CONSUMER_DIR, "meta.inf", "\"max_waiting\":512", "\"max_waiting\":513", NULL);
        }
        rig_start(&rig, 0);
        CU_ASSERT(says("CONSUMER.INFO.S.C", "", "10195") && creates_consumer("\"num_pending\":3"));
        rig_stop(&rig, 0);
        rig_start(&rig, 0);
        CU_ASSERT(says("CONSUMER.INFO.S.C", "", "\"max_waiting\":512"));
        rig_close(&rig);
    }
}

/* The blocks have all that index.db has, so the store reads them instead. */
static void an_index_of_a_newer_version_is_not_read(void)
{
    const struct hash_key key = hash_key_of(SLICE_LIT("S"));
    struct byte_buf index = {0};
    struct disk *disk = fill("", "limits");
    CU_ASSERT_EQUAL_FATAL(files_read(disk, RIG_STREAM_DIR "/msgs/index.db", 1 << 20, &index), STORE_OK);
    index.ptr[1]++; /* the version */
    index.ptr[2]--; /* the number of messages, if the format were the same */
    hash_sum(&key, slice_make(index.ptr, index.len - STORE_SUM_SIZE), index.ptr + index.len - STORE_SUM_SIZE);
    CU_ASSERT_EQUAL(files_write_plain(disk, RIG_STREAM_DIR "/msgs/index.db", buf_view(&index)), STORE_OK);
    buf_free(&index);
    rig_start(&rig, 0);
    CU_ASSERT(says("STREAM.INFO.S", "", "\"messages\":3") && rig_expect(&rig, 0, "s.0", "", "\"seq\":4"));
    rig_close(&rig);
}

static void an_unreadable_stream_is_offline(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        unsigned order[RIG_SERVERS_MAX] = {0};
        rig_open(&rig, 1, servers, "");
        CU_ASSERT(creates("S", "\"subjects\":[\"s.>\"]", "\"state\"") &&
                  rig_await(&rig, 0, "s.0", "", "\"seq\":1"));
        CU_ASSERT(creates_consumer("num_pending") && (servers == 1 || rig_replicas(&rig, 0, order) == 1));
        rig_stop(&rig, order[0]);
        sim_disk_fail(sim_server_disk(rig.servers[order[0]]),
                      (struct sim_disk_rule){
                          .ops = SIM_OP(SIM_LIST), .path = RIG_STREAM_DIR "/msgs", .error = -EACCES});
        rig_start(&rig, order[0]);
        rig_run(&rig, 15 * RIG_SECOND);
        CU_ASSERT(says("STREAM.INFO.S", "", "stream is offline") &&
                  says("STREAM.PURGE.S", "", "stream is offline"));
        CU_ASSERT(says("CONSUMER.INFO.S.C", "", "is offline"));
        rig_close(&rig);
    }
}

static void a_missing_stream_is_offline_until_it_is_deleted(void)
{
    CU_ASSERT_EQUAL(files_remove_tree(fill("", "limits"), RIG_STREAM_DIR), STORE_OK);
    rig_start(&rig, 0);
    expect_offline();
    CU_ASSERT(creates("S", "\"subjects\":[\"s.>\"]", "directory is missing") &&
              says("STREAM.DELETE.S", "", "success"));
    CU_ASSERT(creates("S", "\"subjects\":[\"s.>\"]", "did_create") && creates_consumer("num_pending"));
    rig_close(&rig);
}

static void a_missing_consumer_is_offline(void)
{
    for (unsigned returns = 0; returns < 2; returns++) {
        struct disk *disk = fill("", "interest");
        CU_ASSERT_EQUAL(disk_rename(disk, RIG_STREAM_DIR "/obs/C", "/data/C"), 0);
        rig_start(&rig, 0);
        CU_ASSERT(says("CONSUMER.INFO.S.C", "", "directory is missing") &&
                  creates_consumer("directory is missing"));
        CU_ASSERT(says("CONSUMER.LIST.S", "", "\"missing\":[\"C\"]") &&
                  rig_await(&rig, 0, "s.0", "", "\"seq\":4"));
        CU_ASSERT(returns || says("CONSUMER.DELETE.S.C", "", "\"success\":true"));
        rig_stop(&rig, 0);
        CU_ASSERT(!returns ||
                  disk_rename(volume_disk(rig.servers[0]), "/data/C", RIG_STREAM_DIR "/obs/C") == 0);
        rig_start(&rig, 0);
        CU_ASSERT(says("CONSUMER.INFO.S.C", "", returns ? "\"num_pending\":4" : "10014"));
        rig_close(&rig);
    }
}

static void a_deleted_consumer_is_not_missing_after_a_power_cut(void)
{
    (void)fill("", "limits");
    for (unsigned round = 0; round < 12; round++) {
        rig_start(&rig, 0);
        CU_ASSERT(round == 0 || says("CONSUMER.INFO.S.C", "", "10014"));
        CU_ASSERT(creates_consumer("num_pending") &&
                  says(round % 3 == 2 ? "STREAM.DELETE.S" : "CONSUMER.DELETE.S.C", "", "success"));
        CU_ASSERT(creates("S", "\"subjects\":[\"s.>\"]", "\"state\""));
        sim_server_end(rig.servers[0], SIM_END_POWER);
    }
    rig_close(&rig);
}

static const char *monitored_streams(void)
{
    return rig_request(&rig, 0, true, "$SYS.REQ.SERVER.PING.JSZ",
                       "{\"accounts\":true,\"streams\":true,\"consumer\":true}", RIG_SECOND);
}

static void a_stream_that_cannot_be_loaded_again_reports_no_counts(void)
{
    (void)fill("", "limits");
    rig_start(&rig, 0);
    struct sim_disk *disk = sim_server_disk(rig.servers[0]);
    CU_ASSERT(says("CONSUMER.INFO.S.C", "", "\"num_pending\":3"));
    sim_disk_fail(disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_LIST), .path = "*/S/msgs", .error = -EIO});
    sim_disk_fail(disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_SYNC), .error = -EIO});
    CU_ASSERT(rig_expect(&rig, 0, "s.0", "", "10077") && says("CONSUMER.INFO.S.C", "", "\"error\""));
    CU_ASSERT(strstr(monitored_streams(), "\"name\":\"S\"") != NULL &&
              strstr(rig.reply, "\"state\"") == NULL && strstr(rig.reply, "num_pending") == NULL);
    sim_disk_heal(disk);
    CU_ASSERT(rig_await(&rig, 0, API "CONSUMER.INFO.S.C", "", "\"num_pending\":3"));
    CU_ASSERT_PTR_NOT_NULL(strstr(monitored_streams(), "\"state\":{\"messages\":3,"));
    rig_close(&rig);
}

static void a_failed_purge_states_no_number(void)
{
    for (unsigned encrypts = 0; encrypts < 2; encrypts++) {
        (void)fill(encrypts ? "key: first" : "", "limits");
        rig_start(&rig, 0);
        sim_disk_fail(sim_server_disk(rig.servers[0]),
                      (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .error = -ENOSPC});
        CU_ASSERT(says("STREAM.PURGE.S", "{\"keep\":1}", "\"error\"") &&
                  strstr(rig.reply, "\"purged\"") == NULL);
        rig_close(&rig);
    }
}

static void a_mistyped_key_encrypts_no_new_stream(void)
{
    (void)fill("key: first", "limits");
    rig.jetstream = "key: frist";
    rig_start(&rig, 0);
    CU_ASSERT(creates("T", "\"storage\":\"file\"", "jetstream.key") &&
              creates("M", "\"storage\":\"memory\"", "did_create"));
    CU_ASSERT(says("STREAM.DELETE.S", "", "success") && creates("T", "\"storage\":\"file\"", "did_create"));
    rig_close(&rig);
}

/* An operator knows such a key, so `prev_key` can bring the new stream back. */
static void a_former_key_encrypts_new_streams(void)
{
    static const char *const keys[] = {"key: second, prev_key: first", "key: first",
                                       "key: second, prev_key: first"};
    (void)fill("key: first", "limits");
    for (unsigned i = 0; i < 3; i++) {
        rig.jetstream = keys[i];
        rig_start(&rig, 0);
        CU_ASSERT(says("STREAM.INFO.S", "", i == 1 ? "10194" : "\"messages\":3"));
        CU_ASSERT(i == 0 || (i == 1 ? creates("T", "\"storage\":\"file\"", "did_create")
                                    : says("STREAM.INFO.T", "", "\"state\"")));
        rig_stop(&rig, 0);
    }
    rig_close(&rig);
}

static void an_unreadable_consumer_is_offline_until_it_is_deleted(void)
{
    static const char *const files[] = {"*/obs/C/meta.inf", "*/obs/C/o.dat"};
    for (size_t i = 0; i < 2; i++) {
        (void)fill("", "interest");
        struct sim_disk *disk = sim_server_disk(rig.servers[0]);
        sim_disk_fail(disk,
                      (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .path = files[i], .error = -EACCES});
        rig_start(&rig, 0);
        CU_ASSERT(says("CONSUMER.INFO.S.C", "", "consumer is offline") &&
                  says("STREAM.INFO.S", "", "\"messages\":3"));
        CU_ASSERT(says("CONSUMER.DELETE.S.C", "", "\"success\":true") &&
                  says("CONSUMER.INFO.S.C", "", "10014"));
        rig_stop(&rig, 0);
        sim_disk_heal(disk);
        rig_start(&rig, 0);
        CU_ASSERT(says("CONSUMER.INFO.S.C", "", "10014"));
        rig_close(&rig);
    }
}

static void an_unreadable_consumer_opens_when_it_is_created_again(void)
{
    (void)fill("", "workqueue");
    struct sim_disk *disk = sim_server_disk(rig.servers[0]);
    sim_disk_fail(disk,
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .path = "*/C/meta.inf", .error = -EIO});
    rig_start(&rig, 0);
    sim_disk_heal(disk);
    CU_ASSERT(says("CONSUMER.INFO.S.C", "", "consumer is offline") && creates_consumer("\"num_pending\":3"));
    rig_close(&rig);
}

static void a_consumer_that_cannot_count_again_reports_no_counts(void)
{
    static const char config[] =
        "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"num_replicas\":1,"
        "\"mem_storage\":true,\"ack_policy\":\"explicit\"}}";
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_publish(&rig, 0, 1, 3, 1, 20) &&
                    says("CONSUMER.CREATE.S.C", config, "\"num_pending\":3"));
    unsigned host = (unsigned)(strstr(rig.reply, "\"leader\":\"s")[sizeof "\"leader\":\"s" - 1] - '1');
    struct sim_disk *disk = sim_server_disk(rig.servers[host]);
    CU_ASSERT_FATAL(rig_lead(&rig, (host + 1) % 3));
    sim_disk_fail(disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_LIST), .path = "*/S/msgs", .error = -EIO});
    sim_disk_fail(disk, (struct sim_disk_rule){.ops = SIM_CHANGING_OPS, .path = "*/S/msgs/*", .error = -EIO});
    CU_ASSERT(rig_publish(&rig, (host + 1) % 3, 4, 4, 1, 20));
    rig_run(&rig, 70 * RIG_SECOND);
    (void)says("CONSUMER.RESET.S.C", "{\"seq\":1}", "reset_seq");
    CU_ASSERT(says("CONSUMER.INFO.S.C", "", "input/output error"));
    sim_disk_heal(disk);
    CU_ASSERT(rig_await(&rig, 0, API "CONSUMER.INFO.S.C", "", "\"num_pending\":4"));
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_damaged_stream_is_offline),
    UNIT_TEST(unknown_values_of_a_newer_release_are_kept),
    UNIT_TEST(a_staged_update_counts_if_it_has_the_checksum),
    UNIT_TEST(a_consumer_with_a_wrong_checksum_is_offline_until_it_is_created_again),
    UNIT_TEST(an_index_of_a_newer_version_is_not_read),
    UNIT_TEST(an_unreadable_stream_is_offline),
    UNIT_TEST(a_missing_stream_is_offline_until_it_is_deleted),
    UNIT_TEST(a_missing_consumer_is_offline),
    UNIT_TEST(a_deleted_consumer_is_not_missing_after_a_power_cut),
    UNIT_TEST(a_stream_that_cannot_be_loaded_again_reports_no_counts),
    UNIT_TEST(a_failed_purge_states_no_number),
    UNIT_TEST(a_mistyped_key_encrypts_no_new_stream),
    UNIT_TEST(a_former_key_encrypts_new_streams),
    UNIT_TEST(an_unreadable_consumer_is_offline_until_it_is_deleted),
    UNIT_TEST(an_unreadable_consumer_opens_when_it_is_created_again),
    UNIT_TEST(a_consumer_that_cannot_count_again_reports_no_counts),
};
UNIT_MAIN("offline streams and consumers", tests)
