/* What a server does on a full disk, and at a start that finds a journal without the owner's record. */
#include "jetstream/directory/owner.h"
#include "sim/cluster_rig.h"
#include "sim/sim_conn.h"
#include "sim/sim_disk.h"
#include "store/storage_edit.h"
#include "unit.h"

#define API      "$JS.API."
#define ROOT     "/data/jetstream/"
#define NO_SPACE "no space left on device"
#define CAPACITY (UINT64_C(8) << 20)
#define QUEUE    "\"retention\":\"workqueue\""

static struct cluster_rig rig;
static const char *const modes[] = {"", "key: \"secret\"", "sync_interval: \"2m\""};

static struct sim_disk *disk(unsigned server)
{
    return sim_server_disk(rig.servers[server]);
}

static void open_small(uint64_t seed, unsigned servers, const char *jetstream)
{
    rig_open(&rig, seed, servers, jetstream);
    for (unsigned i = 0; i < servers; i++)
        sim_disk_limit(disk(i), CAPACITY, 0);
}

/* Another program takes all free space. */
static void fill(unsigned server)
{
    sim_disk_limit(disk(server), sim_disk_used(disk(server)), 0);
}

static void crash(enum sim_end how)
{
    (how == SIM_END_POWER ? sim_disk_crash : sim_disk_kill)(disk(0));
    sim_server_end(rig.servers[0], how);
    sim_disk_start(disk(0));
}

static bool stream_has(const char *text)
{
    return rig_await(&rig, 0, API "STREAM.INFO.S", "", text);
}

static bool create(const char *config)
{
    char body[128];
    snprintf(body, sizeof body, "{\"name\":\"S\",\"subjects\":[\"s.>\"],%s}", config);
    return rig_await(&rig, 0, API "STREAM.CREATE.S", body, "\"created\"");
}

static bool create_with_durable(const char *config)
{
    return create(config) &&
           rig_await(
               &rig, 0, API "CONSUMER.CREATE.S.C",
               "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\"}}",
               "num_pending");
}

/* Fetches so many messages, and has the ack of each confirmed. */
static bool work(unsigned count)
{
    bool good = true;
    for (unsigned i = 0; good && i < count; i++) {
        char ack[128];
        good = rig_expect(&rig, 0, API "CONSUMER.MSG.NEXT.S.C", "1", "$JS.ACK.") &&
               sscanf(strstr(rig.reply, "$JS.ACK."), "%127s", ack) == 1 &&
               rig_expect(&rig, 0, ack, "+ACK", "MSG");
    }
    return good;
}

/* Publishes until ten messages in a row are refused for lack of space. Returns how many were stored. */
static unsigned flood(void)
{
    char body[900] = {0};
    unsigned stored = 0, refused = 0;
    memset(body, 'x', sizeof body - 1);
    for (unsigned i = 0; refused < 10 && i < stored + 200; i++) {
        const char *reply = rig_request(&rig, 0, false, "s.a", body, RIG_SECOND);
        bool good = strstr(reply, "\"seq\"") != NULL && strstr(reply, "\"error\"") == NULL;
        stored += good;
        refused = strstr(reply, NO_SPACE) != NULL ? refused + 1 : 0;
        if (!good)
            rig_run(&rig, 100 * RIG_MS);
    }
    CU_ASSERT_EQUAL(refused, 10);
    return stored;
}

/* ---- a start ---- */

static void confirm_changes(void)
{
    CU_ASSERT_FATAL(create_with_durable("\"num_replicas\":1") && rig_publish(&rig, 0, 1, 20, 1, 100) &&
                    work(3));
}

static bool has_changes(void)
{
    return stream_has("\"messages\":20,") &&
           rig_await(&rig, 0, API "CONSUMER.INFO.S.C", "", "\"ack_floor\":{\"consumer_seq\":3,");
}

static void remove_file(const char *path)
{
    CU_ASSERT_EQUAL(disk_unlink(sim_disk_base(disk(0)), path), 0);
}

static void journal_is_replayed_without_the_owners_record(void)
{
    for (uint64_t seed = 1; seed <= unit_amount(20, 6); seed++) {
        rig_open(&rig, seed, 1, modes[seed % 2]);
        confirm_changes();
        crash(SIM_END_POWER);
        remove_file(ROOT OWNER_FILE);
        rig_start(&rig, 0);
        CU_ASSERT(has_changes());
        rig_close(&rig);
    }
}

static void note_warning(void *text, const char *line)
{
    snprintf(text, 256, "%.255s", line);
}

static bool file_is(struct disk *d, const char *path, const char *text)
{
    struct byte_buf there = {0};
    bool same = files_read(d, path, 100, &there) == STORE_OK && slice_eq_str(buf_view(&there), text);
    buf_free(&there);
    return same;
}

/* The journal creates, replaces or removes `edited`, and then another server writes `written`. */
static void play_other_server(enum journal_kind kind, const char *edited, const char *written)
{
    char warning[256] = "";
    struct storage *st;
    struct storage_edits edits = {0};
    rig_open(&rig, 1, 1, ""); /* for its clock */
    struct sim_disk *sim = sim_disk_new(sim_server_sched(rig.servers[0]));
    struct disk *d = sim_disk_base(sim);
    const struct storage_options o = {
        .disk = d, .dir = "/j", .witness = "gone", .warn = note_warning, .warn_ctx = warning};
    sim_disk_mkdirs(sim, "/j/S/msgs");
    sim_disk_mkdirs(sim, "/j/T");
    CU_ASSERT_EQUAL_FATAL(storage_open(&o, &st), 0);
    struct storage_port *port = storage_port_new(st, NULL, NULL);
    storage_edits_add(&edits, kind, edited, NULL, strcmp(edited, "/j/S") == 0, SLICE_LIT("ours"));
    storage_edits_add(&edits, JOURNAL_PUT, "/j/T/meta.inf", NULL, 0, SLICE_LIT("ours"));
    CU_ASSERT_EQUAL(storage_edit_later(port, "/j", &edits), 0);
    sim_disk_kill(sim);
    storage_port_free(port);
    CU_ASSERT(storage_close(st) < 0);
    sim_disk_start(sim);
    rig_run(&rig, RIG_SECOND);
    sim_disk_mkdirs(sim, "/j/S/msgs");
    if (kind == JOURNAL_WRITE)
        CU_ASSERT_EQUAL(disk_unlink(d, edited), 0);
    CU_ASSERT_EQUAL(files_write_plain(d, written, SLICE_LIT("theirs")), STORE_OK);
    CU_ASSERT_EQUAL(files_write_plain(d, "/j/T/meta.inf", SLICE_LIT("ou")), STORE_OK); /* new, but torn */
    CU_ASSERT_EQUAL_FATAL(storage_open(&o, &st), 0);
    CU_ASSERT(file_is(d, written, "theirs") && file_is(d, "/j/T/meta.inf", "ours"));
    CU_ASSERT_PTR_NOT_NULL(strstr(warning, "skips the journal's changes of \"S"));
    CU_ASSERT_EQUAL(storage_close(st), 0);
    sim_disk_free(sim);
    rig_close(&rig);
}

static void another_servers_files_are_kept(void)
{
    play_other_server(JOURNAL_PUT, "/j/S/meta.inf", "/j/S/meta.inf");
    play_other_server(JOURNAL_PUT, "/j/S/o.dat", "/j/S/o.dat");
    play_other_server(JOURNAL_PUT, "/j/S/msgs/1.key", "/j/S/msgs/1.key");
    play_other_server(JOURNAL_WRITE, "/j/S/msgs/1.blk", "/j/S/msgs/index.db");
    play_other_server(JOURNAL_REMOVE, "/j/S/msgs/1.blk", "/j/S/msgs/1.blk");
    play_other_server(JOURNAL_REMOVE, "/j/S", "/j/S/msgs/1.blk");
    play_other_server(JOURNAL_REMOVE, "/j/S", "/j/S/meta.inf");
}

/* The fsync of an edit fails, the process is killed, and the power fails in call `cut` of the next start. */
static void play_cut_replay(uint64_t cut)
{
    struct storage *st;
    struct sim_disk *sim = sim_disk_new(sim_server_sched(rig.servers[0]));
    const struct storage_options o = {.disk = sim_disk_base(sim), .dir = "/j"};
    sim_disk_mkdirs(sim, "/j");
    CU_ASSERT_EQUAL(files_write(o.disk, "/j/f", SLICE_LIT("old"), "/j"), STORE_OK);
    CU_ASSERT_EQUAL_FATAL(storage_open(&o, &st), 0);
    storage_begin(st);
    struct storage_port *port = storage_port_new(st, NULL, NULL);
    sim_disk_fail(sim, (struct sim_disk_rule){.ops = SIM_OP(SIM_SYNC), .times = 1, .error = -EIO});
    CU_ASSERT_EQUAL(storage_put_later(port, "/j/f", SLICE_LIT("new")), 0);
    sim_disk_kill(sim);
    storage_port_free(port);
    storage_close(st);
    sim_disk_start(sim);
    sim_disk_cut_at(sim, cut);
    if (storage_open(&o, &st) == 0)
        storage_close(st);
    sim_disk_cut_at(sim, 0);
    sim_disk_start(sim);
    CU_ASSERT_EQUAL_FATAL(storage_open(&o, &st), 0);
    CU_ASSERT(file_is(o.disk, "/j/f", "old") || file_is(o.disk, "/j/f", "new"));
    CU_ASSERT_EQUAL(storage_close(st), 0);
    sim_disk_free(sim);
}

static void replay_of_an_unsynced_edit_tears_no_file(void)
{
    rig_open(&rig, 1, 1, ""); /* for its random numbers */
    for (uint64_t i = 0; i < 2000; i++)
        play_cut_replay(1 + i % 16);
    rig_close(&rig);
}

/* A real file system commits an allocation within seconds, but the simulated one forgets it at a power cut.
 */
static void keep_allocation(const char *path, uint64_t size)
{
    struct disk_file *f;
    CU_ASSERT_EQUAL_FATAL(disk_open(sim_disk_base(disk(0)), path, DISK_WRITE, &f), 0);
    CU_ASSERT(disk_reserve(f, size) == 0 && disk_sync_dir(sim_disk_base(disk(0)), "/data/jetstream") == 0);
    disk_close(f);
}

static void server_starts_on_a_full_disk(void)
{
    enum { POWER_CUT, KILL, KILL_WITHOUT_RESERVE, POWER_CUT_WITHOUT_RESERVE, CASES };
    for (uint64_t seed = 1; seed <= unit_amount(16, 8); seed++) {
        open_small(seed, 1, modes[seed / CASES % 2]);
        confirm_changes();
        keep_allocation(ROOT "midge.reserve.start", 0);
        if (seed % CASES >= KILL_WITHOUT_RESERVE)
            remove_file(ROOT "midge.reserve");
        fill(0);
        crash(seed % CASES == KILL || seed % CASES == KILL_WITHOUT_RESERVE ? SIM_END_KILL : SIM_END_POWER);
        keep_allocation(ROOT "midge.reserve.start", CAPACITY / 64);
        fill(0); /* The other program also takes what the crash has freed. */
        rig_start(&rig, 0);
        CU_ASSERT(has_changes());
        sim_disk_limit(disk(0), 0, 0);
        CU_ASSERT(rig_await(&rig, 0, "s.a", "x", "\"seq\":21"));
        rig_close(&rig);
    }
}

/* ---- freeing the disk ---- */

static void workers_drain_a_queue_that_filled_the_disk(void)
{
    for (unsigned mode = 0; mode < 3; mode++) {
        open_small(1, 1, modes[mode]);
        CU_ASSERT_FATAL(create_with_durable(QUEUE));
        unsigned stored = flood();
        CU_ASSERT(stored > 5000 && rig_await_monitor(&rig, 0, "HEALTHZ", NO_SPACE));
        CU_ASSERT(work(stored) && stream_has("\"messages\":0,"));
        CU_ASSERT(rig_await_monitor(&rig, 0, "HEALTHZ", "\"status\":\"ok\""));
        rig_close(&rig);
    }
}

static void purge_and_delete(unsigned servers, const char *jetstream)
{
    open_small(1, servers, jetstream);
    CU_ASSERT_FATAL(create(servers > 1 ? "\"num_replicas\":3" : "\"num_replicas\":1"));
    flood();
    CU_ASSERT(rig_expect(&rig, 0, API "STREAM.PURGE.S", "{\"keep\":100}", "success") &&
              stream_has("\"messages\":100,"));
    flood();
    if (servers == 1)
        fill(0);
    CU_ASSERT(rig_expect(&rig, 0, API "STREAM.PURGE.S", "{\"filter\":\"s.a\"}", "success") &&
              stream_has("\"messages\":0,"));
    CU_ASSERT(flood() > 0);
    CU_ASSERT(rig_expect(&rig, 0, API "STREAM.DELETE.S", "", "success"));
    rig_close(&rig);
}

static void full_server_purges_and_deletes(void)
{
    purge_and_delete(1, modes[0]);
    purge_and_delete(1, modes[1]);
}

static void full_cluster_purges_and_deletes(void)
{
    purge_and_delete(3, "");
}

static void cluster_that_others_filled_purges(void)
{
    open_small(1, 3, "");
    CU_ASSERT_FATAL(create("\"num_replicas\":3") && rig_publish(&rig, 0, 1, 1000, 1, 900));
    for (unsigned i = 0; i < 3; i++)
        fill(i);
    CU_ASSERT(rig_await(&rig, 0, API "STREAM.PURGE.S", "", "success"));
    rig_close(&rig);
}

static void leader_without_room_steps_down(void)
{
    char body[900] = {0};
    bool good = true;
    memset(body, 'x', sizeof body - 1);
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(create("\"num_replicas\":3") && rig_lead(&rig, 1));
    sim_disk_limit(disk(1), CAPACITY / 4, 0);
    for (unsigned i = 0; good && i < 3000; i++)
        good = rig_await(&rig, 0, "s.a", body, "{\"stream\":\"S\"");
    CU_ASSERT(good);
    rig_close(&rig);
}

/* With `uneven` disks the first follower is full, and has dropped out, before the second runs short. */
static void fill_followers(bool uneven)
{
    char body[4000] = {0};
    unsigned stored = 0;
    memset(body, 'x', sizeof body - 1);
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(create("\"num_replicas\":3") && rig_lead(&rig, 0) && rig_lead_meta(&rig, 0));
    sim_disk_limit(disk(1), uneven ? CAPACITY / 2 : CAPACITY, 0);
    sim_disk_limit(disk(2), CAPACITY, 0);
    while (strstr(rig_request(&rig, 0, false, "s.a", body, RIG_SECOND), "{\"stream\":\"S\"") != NULL)
        stored++;
    CU_ASSERT(stored > 100 && strstr(rig.reply, "no space left") != NULL);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.PURGE.S", "", "\"success\":true"));
    CU_ASSERT(rig_await(&rig, 0, "s.a", body, "{\"stream\":\"S\""));
    rig_close(&rig);
}

static void leader_leaves_its_followers_room_to_purge(void)
{
    fill_followers(false);
    fill_followers(true);
}

/* ---- rollbacks ---- */

static void fail_block_writes(uint64_t times)
{
    sim_disk_fail(disk(0), (struct sim_disk_rule){
                               .ops = SIM_OP(SIM_WRITE), .path = "*.blk", .times = times, .error = -ENOSPC});
}

static void removal_of_an_acknowledged_job_is_repeated(void)
{
    rig_open(&rig, 1, 1, modes[2]);
    CU_ASSERT_FATAL(create_with_durable(QUEUE) && rig_publish(&rig, 0, 1, 20, 1, 100));
    fail_block_writes(0);
    CU_ASSERT(work(5));
    rig_run(&rig, 5 * RIG_SECOND);
    CU_ASSERT(stream_has("\"messages\":20,"));
    sim_disk_heal(disk(0));
    CU_ASSERT(stream_has("\"messages\":15,"));
    rig_close(&rig);
}

static void purge_that_was_rolled_back_reports_it(void)
{
    rig_open(&rig, 1, 1, modes[2]);
    CU_ASSERT_FATAL(create("\"num_replicas\":1") && rig_publish(&rig, 0, 1, 30000, 1, 20));
    fail_block_writes(1);
    CU_ASSERT(rig_expect(&rig, 0, API "STREAM.PURGE.S", "{\"keep\":100}", NO_SPACE));
    CU_ASSERT(rig_expect(&rig, 0, API "STREAM.PURGE.S", "{\"keep\":100}", "success") &&
              stream_has("\"messages\":100,"));
    rig_close(&rig);
}

/* Publishes the first message while the server can open only so many more files. */
static void publish_without_descriptors(unsigned opens, bool cut)
{
    rig_open(&rig, 1 + opens, 1, "");
    CU_ASSERT_FATAL(create("\"num_replicas\":1"));
    sim_disk_fail(disk(0),
                  (struct sim_disk_rule){
                      .ops = SIM_OP(SIM_OPEN), .path = "*/streams/S/*", .after = opens, .error = -EMFILE});
    const char *reply = rig_request(&rig, 0, false, "s.a", "x", 2 * RIG_SECOND);
    bool refused = strstr(reply, "10077") != NULL;
    CU_ASSERT(refused || strstr(reply, "\"seq\":1") != NULL);
    if (cut)
        crash(SIM_END_POWER);
    sim_disk_heal(disk(0));
    if (cut)
        rig_start(&rig, 0);
    rig_run(&rig, 20 * RIG_SECOND);
    CU_ASSERT(stream_has(refused ? "\"messages\":0," : "\"messages\":1,"));
    CU_ASSERT(rig_expect(&rig, 0, "s.a", "y", refused ? "\"seq\":1" : "\"seq\":2"));
    rig_stop(&rig, 0);
    rig_start(&rig, 0);
    CU_ASSERT(rig_await(&rig, 0, API "STREAM.MSG.GET.S", "{\"seq\":1}", refused ? "eQ==" : "eA=="));
    rig_close(&rig);
}

static void publish_refused_for_descriptors_is_not_stored(void)
{
    for (unsigned opens = 0; opens < 5; opens++) {
        publish_without_descriptors(opens, false);
        publish_without_descriptors(opens, true);
    }
}

struct burst {
    const char *config;
    unsigned stored, sent; /* The messages before the lack of descriptors, and those during it. */
    size_t size;
};

static unsigned send_with_id(struct sim_conn *c, unsigned n, size_t size)
{
    static const uint8_t body[600000];
    char subject[16], id[32];
    snprintf(subject, sizeof subject, "s.%u", n);
    snprintf(id, sizeof id, "Nats-Msg-Id: %u\r\n", n);
    return sim_conn_request(c, subject, id, slice_make(body, size));
}

static bool is_acknowledged(struct sim_conn *c, unsigned inbox)
{
    struct json *reply = sim_conn_take_json(c, inbox, 5 * RIG_SECOND);
    const int error = sim_error_of(reply);
    CU_ASSERT(error == 0 || error == 10077);
    json_free(reply);
    return error == 0;
}

/* Sends messages with IDs while the server can open only so many more files. */
static void burst_without_descriptors(const char *mode, const struct burst *b, unsigned opens, bool cut)
{
    struct sim_conn c = {0};
    unsigned inboxes[16], acknowledged = 0;
    rig_open(&rig, 1 + opens, 1, mode);
    CU_ASSERT_FATAL(create(b->config));
    sim_conn_open(&c, rig.servers[0], false);
    for (unsigned n = 0; n < b->stored; n++)
        CU_ASSERT_FATAL(is_acknowledged(&c, send_with_id(&c, 100 + n, b->size)));
    sim_disk_fail(disk(0),
                  (struct sim_disk_rule){
                      .ops = SIM_OP(SIM_OPEN), .path = "*/streams/S/*", .after = opens, .error = -EMFILE});
    for (unsigned n = 0; n < b->sent; n++)
        inboxes[n] = send_with_id(&c, n, b->size);
    for (unsigned n = 0; n < b->sent; n++)
        acknowledged += is_acknowledged(&c, inboxes[n]);
    sim_conn_close(&c);
    if (cut)
        crash(SIM_END_POWER);
    sim_disk_heal(disk(0));
    if (cut)
        rig_start(&rig, 0);
    rig_run(&rig, 3 * RIG_SECOND);
    char wanted[32];
    snprintf(wanted, sizeof wanted, "\"last_seq\":%u,", b->stored + acknowledged);
    if (!rig_expect(&rig, 0, API "STREAM.INFO.S", "", wanted)) {
        printf("With %s, %s, %u of %zu bytes, %u opens, cut %d: no %s\n", mode, b->config, b->sent, b->size,
               opens, cut, wanted);
        CU_FAIL("The stream has other messages than the acknowledged ones");
    }
    rig_close(&rig);
}

static void publishes_with_ids_are_stored_only_if_acknowledged(void)
{
    static const struct burst bursts[] = {
        {"\"num_replicas\":1", 0, 1, 1},
        {"\"num_replicas\":1", 1, 3, 1},
        {"\"num_replicas\":1", 0, 1, 600000},                /* It bypasses the journal. */
        {"\"max_bytes\":120000", 1, 8, 7000},                /* These cross into new blocks. */
        {"\"max_bytes\":120000,\"max_msgs\":1", 4, 1, 7000}, /* This one also removes a block. */
    };
    for (size_t i = 0; i < sizeof bursts / sizeof bursts[0]; i++) {
        for (unsigned opens = 0; opens < 8; opens++) {
            for (unsigned kind = 0; kind < 5; kind++) /* A sync interval promises nothing for a power cut. */
                burst_without_descriptors(modes[kind / 2], &bursts[i], opens, kind % 2 != 0);
        }
    }
}

/* Sends a fast batch with an ack for each message, and its end after those acks. */
static void fast_batch_without_descriptors(const char *mode, const struct burst *b, unsigned opens)
{
    static const uint8_t body[7000];
    struct sim_conn c = {0};
    char text[64];
    unsigned acknowledged = 0;
    rig_open(&rig, 1 + opens, 1, mode);
    CU_ASSERT_FATAL(create(b->config));
    sim_conn_open(&c, rig.servers[0], false);
    const unsigned inbox = sim_conn_subscribe(&c, "acks.>");
    for (unsigned n = 0; n < b->stored; n++)
        CU_ASSERT_FATAL(is_acknowledged(&c, send_with_id(&c, 100 + n, b->size)));
    sim_disk_fail(disk(0),
                  (struct sim_disk_rule){
                      .ops = SIM_OP(SIM_OPEN), .path = "*/streams/S/*", .after = opens, .error = -EMFILE});
    for (unsigned n = 1; n <= b->sent; n++) {
        snprintf(text, sizeof text, "acks.b.1.fail.%u.%d.$FI", n, n > 1);
        sim_conn_publish(&c, "s.a", text, "", slice_make(body, b->size));
    }
    for (int error = 0; error != SIM_NO_REPLY;) {
        struct json *reply = sim_conn_take_json(&c, inbox, RIG_SECOND);
        error = sim_error_of(reply);
        const unsigned count = (unsigned)json_int_at(reply, "count"); /* A refusal ends the batch early. */
        if (error == 0)
            acknowledged = count > 0 ? count : (unsigned)json_int_at(reply, "seq");
        json_free(reply);
    }
    snprintf(text, sizeof text, "acks.b.1.fail.%u.3.$FI", b->sent + 1);
    sim_conn_publish(&c, "s.a", text, "", SLICE_EMPTY);
    struct json *last = sim_conn_take_json(&c, inbox, RIG_SECOND);
    const bool is_whole = json_int_at(last, "count") == b->sent;
    json_free(last);
    sim_conn_close(&c);
    sim_disk_heal(disk(0));
    rig_run(&rig, 3 * RIG_SECOND);
    snprintf(text, sizeof text, "\"last_seq\":%u,", b->stored + acknowledged);
    if (!rig_expect(&rig, 0, API "STREAM.INFO.S", "", text) || is_whole != (acknowledged == b->sent)) {
        printf("With %s, %s, %u opens: %u acknowledged, whole %d\n", mode, b->config, opens, acknowledged,
               is_whole);
        CU_FAIL("The stream has other messages than the acknowledged ones");
    }
    rig_close(&rig);
}

static void fast_batch_is_acknowledged_as_far_as_it_is_stored(void)
{
    static const struct burst bursts[] = {
        {"\"allow_batched\":true,\"max_bytes\":120000", 1, 8, 7000},
        {"\"allow_batched\":true,\"max_bytes\":120000,\"max_msgs\":1", 4, 1, 7000},
    };
    for (size_t i = 0; i < sizeof bursts / sizeof bursts[0]; i++) {
        for (unsigned kind = 0; kind < 3 * 8; kind++)
            fast_batch_without_descriptors(modes[kind % 3], &bursts[i], kind / 3);
    }
}

static void committed_publish_is_not_refused(void)
{
    enum { SIZE = 100000, IN_A_BLOCK = 83 };
    static char body[SIZE + 1];
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(create("\"num_replicas\":3") && rig_lead(&rig, 0) &&
                    rig_publish(&rig, 0, 1, IN_A_BLOCK, 1, SIZE));
    sim_disk_fail(disk(0),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .path = "*/streams/S/*", .error = -EMFILE});
    memset(body, 'x', SIZE);
    CU_ASSERT_PTR_NOT_NULL(
        strstr(rig_request(&rig, 0, false, "s.a", body, 2 * RIG_SECOND), "the result is unknown"));
    sim_disk_heal(disk(0));
    CU_ASSERT(rig_await_copy(&rig, 0, IN_A_BLOCK + 1));
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(journal_is_replayed_without_the_owners_record),
    UNIT_TEST(another_servers_files_are_kept),
    UNIT_TEST(replay_of_an_unsynced_edit_tears_no_file),
    UNIT_TEST(server_starts_on_a_full_disk),
    UNIT_TEST(workers_drain_a_queue_that_filled_the_disk),
    UNIT_TEST(full_server_purges_and_deletes),
    UNIT_TEST(full_cluster_purges_and_deletes),
    UNIT_TEST(cluster_that_others_filled_purges),
    UNIT_TEST(publish_refused_for_descriptors_is_not_stored),
    UNIT_TEST(publishes_with_ids_are_stored_only_if_acknowledged),
    UNIT_TEST(fast_batch_is_acknowledged_as_far_as_it_is_stored),
    UNIT_TEST(committed_publish_is_not_refused),
    UNIT_TEST(leader_without_room_steps_down),
    UNIT_TEST(leader_leaves_its_followers_room_to_purge),
    UNIT_TEST(removal_of_an_acknowledged_job_is_repeated),
    UNIT_TEST(purge_that_was_rolled_back_reports_it),
};
UNIT_MAIN("a full disk", tests)
