/* Groups that are founded or grow while members are late or dead. All times are virtual.
 *
 * SEEDS in the environment sets how many seeds each case plays. */
#include "sim/cluster_rig.h"
#include "sim/sim_bytes.h"
#include "sim/sim_disk.h"
#include "unit.h"

#include <stdlib.h>

/* The first campaign starts after 50 ms and is repeated every 100 ms. The rest is for disks and polling. */
#define PROMPTLY (300 * RIG_MS)
#define STEP     (10 * RIG_MS)
#define CONFIG   "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3,\"storage\":\"file\"}"
#define ELECTED  "$JS.EVENT.ADVISORY.STREAM.LEADER_ELECTED.S"

enum { MESSAGES = 5 };

static struct cluster_rig rig;
static uint8_t backup[8192];
static size_t backup_len;

static uint64_t seeds(uint64_t usual)
{
    const char *text = getenv("SEEDS");
    return text == NULL ? usual : strtoull(text, NULL, 10);
}

static bool arrives(struct sim_client *c, const char *text, int64_t within)
{
    for (int64_t waited = 0; waited < within && strstr(sim_client_text(c), text) == NULL; waited += STEP)
        rig_run(&rig, STEP);
    return strstr(sim_client_text(c), text) != NULL;
}

static void send_request(struct sim_client *c, const char *subject, const char *body)
{
    sim_client_send(c, "PUB %s _A.1 %zu\r\n%s\r\n", subject, strlen(body), body);
}

static unsigned meta_leader(unsigned server)
{
    static const char key[] = "\"leader\":\"s";
    CU_ASSERT_FATAL(rig_await_monitor(&rig, server, "JSZ", key));
    const char *meta = strstr(rig.reply, "\"meta_cluster\"");
    CU_ASSERT_FATAL(meta != NULL && strstr(meta, key) != NULL);
    return (unsigned)(strstr(meta, key)[sizeof key - 1] - '1');
}

static void freeze(unsigned server, bool on)
{
    sim_env_freeze(sim_server_env(rig.servers[server]), on);
}

/* ---- restores ---- */

/* Stores the backup of S in `backup`, and deletes S. The backup fits one chunk. */
static void save_and_delete(unsigned server)
{
    struct sim_client *c = rig_client(&rig, server, false);
    sim_client_send(c, "SUB chunks 2\r\n");
    sim_client_sync(c);
    rig_run(&rig, 100 * RIG_MS);
    CU_ASSERT_FATAL(rig_await(&rig, server, "$JS.API.STREAM.SNAPSHOT.S", "{\"deliver_subject\":\"chunks\"}",
                              "\"state\""));
    sim_client_expect(c, "MSG chunks 2 ");
    const char *rest = sim_client_expect(c, "\r\n"), *space = strrchr(rest, ' ');
    backup_len = strtoul(space != NULL ? space : rest, NULL, 10);
    rig_run(&rig, 100 * RIG_MS);
    slice received = sim_client_received(c);
    CU_ASSERT_FATAL(backup_len <= sizeof backup && backup_len <= received.len);
    memcpy(backup, received.ptr, backup_len);
    sim_client_close(c);
    CU_ASSERT_FATAL(rig_await(&rig, server, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
    rig_run(&rig, RIG_SECOND);
}

/* Does the same after it has created S, unless that exists, and published to it. */
static void back_up_and_delete(unsigned server)
{
    CU_ASSERT_FATAL(rig_create(&rig, server, "\"num_replicas\":3"));
    CU_ASSERT_FATAL(rig_publish(&rig, server, 1, MESSAGES, 1, 20));
    save_and_delete(server);
}

struct upload {
    struct sim_client *client;
    char subject[128];
};

static struct upload begin_restore(unsigned server, const char *config)
{
    char body[256];
    struct upload u = {.client = rig_client(&rig, server, false)};
    snprintf(body, sizeof body, "{\"config\":%s,\"state\":{}}", config);
    send_request(u.client, "$JS.API.STREAM.RESTORE.S", body);
    sim_client_expect(u.client, "\"deliver_subject\":\"");
    snprintf(u.subject, sizeof u.subject, "%s", sim_client_expect(u.client, "\""));
    rig_run(&rig, STEP); /* the subscription for the chunks has reached this server */
    return u;
}

static void send_chunk(const struct upload *u)
{
    sim_client_send(u->client, "PUB %s _A.2 %zu\r\n", u->subject, backup_len);
    sim_client_put(u->client, slice_make(backup, backup_len));
    sim_client_send(u->client, "\r\n");
    sim_client_expect(u->client, "MSG _A.2 ");
}

static void send_backup(const struct upload *u)
{
    send_chunk(u);
    send_request(u->client, u->subject, "");
}

/* Restores S with an upload that takes `pause`. Returns true if S has a leader promptly after that. */
static bool restore(unsigned server, int64_t pause)
{
    const struct upload u = begin_restore(server, CONFIG);
    struct sim_client *c = u.client;
    sim_client_send(c, "SUB " ELECTED " 2\r\n");
    rig_run(&rig, pause);
    send_backup(&u);
    bool elected = arrives(c, "MSG " ELECTED, PROMPTLY);
    sim_client_close(c);
    return elected;
}

/* The other members open their groups at the same time, and long before the server that gets the backup. */
static void a_restored_stream_has_a_leader_at_once(void)
{
    for (uint64_t seed = 1; seed <= seeds(2); seed++) {
        rig_open(&rig, seed, 3, "");
        back_up_and_delete(0);
        for (unsigned i = 0; i < 9; i++)
            sim_delay(sim_server_host(rig.servers[i / 3]), sim_server_host(rig.servers[i % 3]), 5 * RIG_MS);
        for (int64_t pause = 0; pause <= 1100 * RIG_MS; pause += pause == 0 ? 900 * RIG_MS : 25 * RIG_MS) {
            CU_ASSERT(restore(0, pause));
            for (unsigned i = 0; i < 3; i++)
                CU_ASSERT(rig_await_copy(&rig, i, MESSAGES));
            CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
            rig_run(&rig, RIG_SECOND);
        }
        rig_close(&rig);
    }
}

static void a_restored_consumer_stays_deleted(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3"));
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.c",
                              "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\"}}", "num_pending"));
    back_up_and_delete(0);
    CU_ASSERT_FATAL(restore(0, 0));
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.CONSUMER.INFO.S.c", "", "num_pending"));
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.CONSUMER.DELETE.S.c", "", "\"success\":true"));
    rig_run(&rig, 12 * RIG_SECOND);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.NAMES.S", "", "\"total\":0"));
    rig_close(&rig);
}

#define CONSUMER(name) \
    "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"" name "\",\"ack_policy\":\"explicit\"}}"

#define FILTERED(subject)                                                                    \
    "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\"," \
    "\"filter_subject\":\"" subject "\"}}"
#define QUEUE                                                                                       \
    "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3,\"storage\":\"file\",\"retention\":" \
    "\"workqueue\"}"

/* Copies the reply subject of the message in rig.reply. */
static void read_ack_subject(char to[128])
{
    const char *subject = strstr(rig.reply, "$JS.ACK.");
    CU_ASSERT_FATAL(subject != NULL);
    snprintf(to, 128, "%.*s", (int)strcspn(subject, " "), subject);
}

/* Makes S with the consumer c, which gets all messages and acknowledges all but the first. */
static void leave_first_pending(const char *stream, const char *consumer)
{
    char ack[128];
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", stream, "\"created\""));
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.c", consumer, "num_pending"));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, MESSAGES, 1, 20));
    for (unsigned i = 1; i <= MESSAGES; i++) {
        CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.CONSUMER.MSG.NEXT.S.c", "1", "$JS.ACK."));
        read_ack_subject(ack);
        CU_ASSERT_FATAL(i == 1 || rig_expect(&rig, 0, ack, "+ACK", "MSG"));
    }
}

static void expect_first_pending(void)
{
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.CONSUMER.INFO.S.c", "", "num_pending"));
    CU_ASSERT(strstr(rig.reply, "\"num_ack_pending\":1,") != NULL);
    CU_ASSERT(strstr(rig.reply, "\"num_pending\":0,") != NULL);
}

/* The consumer's leader is on each server in turn, while the stream's leader stays. */
static void a_backup_has_the_acks_above_the_floor(void)
{
    static const char single[] = "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":"
                                 "\"explicit\",\"num_replicas\":1}}";
    for (unsigned i = 0; i < 6; i++) {
        rig_open(&rig, 1, 3, "");
        leave_first_pending(CONFIG, i < 3 ? CONSUMER("c") : single);
        CU_ASSERT_FATAL(rig_lead(&rig, i % 3));
        CU_ASSERT_FATAL(i >= 3 || rig_lead_consumer(&rig, 0, "c"));
        save_and_delete(0);
        CU_ASSERT_FATAL(restore(0, 0));
        expect_first_pending();
        rig_close(&rig);
    }
}

/* The consumer has passed the jobs of s.1 when its filter begins to match them. Nobody has acknowledged them.
 */
static void skip_a_job(const char *queue)
{
    char ack[128];
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", queue, "\"created\""));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 2, 2, 20));
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.c", FILTERED("s.0"), "num_pending"));
    CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.CONSUMER.MSG.NEXT.S.c", "1", "message-2-"));
    read_ack_subject(ack);
    CU_ASSERT_FATAL(rig_expect(&rig, 0, ack, "+ACK", "MSG"));
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.c", FILTERED("s.*"), "num_pending"));
}

static void restore_skipped_job(unsigned servers, const char *storage)
{
    char queue[128];
    snprintf(queue, sizeof queue,
             "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":%u,\"storage\":\"%s\",\"retention\":"
             "\"workqueue\"}",
             servers, storage);
    rig_open(&rig, 1, servers, "");
    skip_a_job(queue);
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.STREAM.INFO.S", "", "\"messages\":1,"));
    save_and_delete(0);
    const struct upload u = begin_restore(0, queue);
    send_backup(&u);
    CU_ASSERT_FATAL(arrives(u.client, "\"created\"", RIG_SECOND));
    sim_client_close(u.client);
    if (strcmp(storage, "file") == 0 && servers == 1) {
        rig_kill(&rig, 0);
        rig_start(&rig, 0);
    }
    for (unsigned i = 0; i < servers; i++) {
        CU_ASSERT_FATAL(servers == 1 || rig_lead(&rig, i));
        rig_run(&rig, 200 * RIG_SECOND); /* past the periodic check of retention */
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.INFO.S", "", "\"messages\":1,"));
    }
    rig_close(&rig);
}

static void a_restored_queue_keeps_skipped_jobs(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        restore_skipped_job(servers, "file");
        restore_skipped_job(servers, "memory");
    }
}

/* A client asks for the backup's consumer and for one that overlaps it. It does so during the upload, and
 * then in every millisecond around the end of the restore. */
static void restore_beside_a_client(const char *config, uint64_t seed)
{
    rig_open(&rig, seed, 3, "");
    leave_first_pending(config, CONSUMER("c"));
    save_and_delete(0);
    const struct upload u = begin_restore(0, config);
    CU_ASSERT(rig_expect(&rig, 1, "$JS.API.CONSUMER.CREATE.S.c", CONSUMER("c"), "10059"));
    CU_ASSERT(rig_expect(&rig, 2, "$JS.API.CONSUMER.CREATE.S.d", CONSUMER("d"), "10059"));
    struct sim_client *other = rig_client(&rig, 1, false);
    send_request(other, "$JS.API.CONSUMER.CREATE.S.d", CONSUMER("d"));
    send_backup(&u);
    for (unsigned i = 0; i < 100; i++) {
        send_request(other, "$JS.API.CONSUMER.CREATE.S.c", CONSUMER("c"));
        rig_run(&rig, RIG_MS);
    }
    CU_ASSERT(arrives(u.client, "\"created\"", RIG_SECOND));
    rig_run(&rig, 6 * RIG_SECOND);
    expect_first_pending();
    /* The last request for d can commit after the restore. Unless d overlaps c, it then succeeds. */
    bool has_d = strcmp(config, QUEUE) != 0 && strstr(sim_client_text(other), "\"name\":\"d\"") != NULL;
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.NAMES.S", "", has_d ? "\"total\":2," : "\"total\":1,"));
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_await_monitor(&rig, i, "HEALTHZ", "\"ok\""));
    sim_client_close(other);
    sim_client_close(u.client);
    rig_close(&rig);
}

static void a_restore_refuses_new_consumers(void)
{
    for (uint64_t seed = 1; seed <= seeds(3); seed++) {
        restore_beside_a_client(CONFIG, seed);
        restore_beside_a_client("{\"name\":\"S\",\"subjects\":[\"s.>\"],\"storage\":\"file\"}", seed);
        restore_beside_a_client(QUEUE, seed);
    }
}

/* The upload never begins. The stream is deleted and created again before the restore times out. */
static void a_stalled_restore_spares_a_later_stream(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.RESTORE.S", "{\"config\":" CONFIG ",\"state\":{}}",
                              "$JS.SNAPSHOT.RESTORE"));
    rig_request(&rig, 0, false, "$JS.API.STREAM.DELETE.S", "", 200 * RIG_MS);
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3"));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, MESSAGES, 1, 20));
    rig_run(&rig, 60 * RIG_SECOND);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_await_copy(&rig, i, MESSAGES));
    rig_close(&rig);
}

static void report_failure(const char *created, const char *kind)
{
    char body[256];
    snprintf(body, sizeof body, "{\"account\":\"A\",\"stream\":\"S\",%s\"%s\":{\"error\":{\"code\":500}}}",
             created, kind);
    rig_request(&rig, 0, true, "$SYS.JSC.STREAM.ASSIGNMENT.RESULT", body, 200 * RIG_MS);
}

/* The second report has no creation time, like those of a Go server. The third is about this stream. */
static void a_late_failure_report_spares_a_later_stream(void)
{
    char created[80];
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3"));
    const char *at = strstr(rig.reply, "\"created\":");
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    snprintf(created, sizeof created, "%.*s", (int)strcspn(at, ",") + 1, at);
    report_failure("\"created\":\"2026-01-01T00:00:00Z\",", "create_response");
    report_failure("", "restore_response");
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.NAMES", "", "[\"S\"]"));
    report_failure(created, "create_response");
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.NAMES", "", "\"total\":0"));
    rig_close(&rig);
}

static void a_stream_is_restored_beside_a_dead_server(void)
{
    for (uint64_t seed = 1; seed <= seeds(2); seed++) {
        rig_open(&rig, seed, 3, "");
        unsigned leader = meta_leader(0), dead = (leader + 1) % 3;
        back_up_and_delete(leader);
        rig_kill(&rig, dead);
        rig_run(&rig, 5 * RIG_SECOND);
        CU_ASSERT_FATAL(restore(leader, 0));
        CU_ASSERT(rig_publish(&rig, leader, MESSAGES + 1, MESSAGES + 1, 1, 20));
        rig_start(&rig, dead);
        for (unsigned i = 0; i < 3; i++)
            CU_ASSERT(rig_await_copy(&rig, i, MESSAGES + 1));
        rig_close(&rig);
    }
}

#define INTEREST                                                                                    \
    "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3,\"storage\":\"file\",\"retention\":" \
    "\"interest\"}"

static bool has_directory(unsigned server, const char *path)
{
    struct disk_stat st;
    return disk_stat(sim_disk_base(sim_server_disk(rig.servers[server])), path, &st) == 0;
}

static int note_staging(void *found, const char *name, bool is_dir)
{
    *(bool *)found |= is_dir && slice_starts(slice_str(name), SLICE_LIT(".snap-"));
    return 0;
}

static bool is_unpacking(unsigned server)
{
    bool found = false;
    (void)disk_list(sim_disk_base(sim_server_disk(rig.servers[server])), "/data/jetstream/A/streams",
                    note_staging, &found);
    return found;
}

/* The receiver fills the other replicas, and dies before its consumers have reached the meta leader. Returns
 * false if the meta leader has a replica. */
static bool lose_receiver_at_the_end(uint64_t seed, const char *consumer)
{
    enum { SERVERS = 4 };
    rig_open(&rig, seed, SERVERS, "");
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", INTEREST, "\"created\""));
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.c", consumer, "num_pending"));
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, MESSAGES, 1, 20));
    save_and_delete(0);
    unsigned meta = meta_leader(0), receiver = 0;
    const struct upload u = begin_restore(meta, INTEREST);
    send_chunk(&u);
    while (receiver < SERVERS - 1 && !is_unpacking(receiver))
        receiver++;
    bool applies = receiver != meta && !has_directory(meta, RIG_STREAM_DIR);
    if (applies) {
        rig_stall(&rig, receiver, meta, true);
        send_request(u.client, u.subject, "");
        rig_run(&rig, 2 * RIG_SECOND);
        rig_kill(&rig, receiver);
        rig_run(&rig, 30 * RIG_SECOND);
        CU_ASSERT_FATAL(rig_await(&rig, meta, "$JS.API.CONSUMER.NAMES.S", "", "\"total\":0"));
        CU_ASSERT_FATAL(rig_publish(&rig, meta, MESSAGES + 1, MESSAGES + 1, 1, 20));
        rig_stall(&rig, receiver, meta, false);
        rig_start(&rig, receiver);
        CU_ASSERT(rig_await(&rig, meta, "$JS.API.CONSUMER.INFO.S.c", "", "\"num_pending\":6"));
        for (unsigned i = 0; i < SERVERS; i++)
            CU_ASSERT(i == meta || rig_await_copy(&rig, i, MESSAGES + 1));
        CU_ASSERT(rig_await(&rig, meta, "$JS.API.CONSUMER.DELETE.S.c", "", "\"success\":true"));
        CU_ASSERT(rig_await(&rig, meta, "$JS.API.STREAM.INFO.S", "", "\"messages\":0,"));
    }
    rig_close(&rig);
    return applies;
}

static void an_interest_stream_outlasts_its_receiver(void)
{
    static const char *const consumers[] = {
        CONSUMER("c"),
        "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\","
        "\"deliver_subject\":\"copy\",\"sourcing\":true}}"};
    for (unsigned i = 0; i < 2; i++) {
        uint64_t played = 0;
        for (uint64_t seed = 1; played < seeds(2) && seed < 1000; seed++)
            played += lose_receiver_at_the_end(seed, consumers[i]);
        CU_ASSERT_EQUAL(played, seeds(2));
    }
}

/* ---- late members ---- */

/* Sends a request while two of five servers stand still for 700 ms. Returns true if `wanted` is in the reply
 * within so long after they continue. */
static bool with_late_members(unsigned leader, unsigned first, const char *subject, const char *body,
                              const char *wanted, int64_t within)
{
    unsigned late[2] = {(leader + 1 + first % 4) % 5, (leader + 1 + (first + 1) % 4) % 5};
    struct sim_client *c = rig_client(&rig, leader, false);
    rig_run(&rig, 100 * RIG_MS);
    for (unsigned i = 0; i < 2; i++)
        freeze(late[i], true);
    send_request(c, subject, body);
    rig_run(&rig, 700 * RIG_MS);
    for (unsigned i = 0; i < 2; i++)
        freeze(late[i], false);
    bool replied = arrives(c, wanted, within);
    sim_client_close(c);
    return replied;
}

/* A group of two needs the vote of its late member. */
static void streams_and_consumers_do_not_wait_longer_than_their_late_members(void)
{
    for (uint64_t seed = 1; seed <= seeds(2); seed++) {
        rig_open(&rig, seed, 5, "");
        unsigned leader = meta_leader(0);
        for (unsigned first = 0; first < 4; first++) {
            CU_ASSERT(with_late_members(leader, first, "$JS.API.STREAM.CREATE.S",
                                        "{\"name\":\"S\",\"num_replicas\":2}", "did_create", PROMPTLY));
            CU_ASSERT(with_late_members(leader, first, "$JS.API.CONSUMER.CREATE.S.C",
                                        "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}",
                                        "num_pending", PROMPTLY));
            CU_ASSERT_FATAL(rig_await(&rig, leader, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
        }
        rig_close(&rig);
    }
}

static bool has_settled(unsigned server)
{
    const char *info = rig_request(&rig, server, false, "$JS.API.STREAM.INFO.S", "", RIG_SECOND);
    return strstr(info, "\"leader\":") != NULL && strstr(info, "\"desired\"") == NULL;
}

/* The leader adds one member at a time and polls in between, but never waits for an election timeout. */
static void a_stream_grows_onto_late_members(void)
{
    for (uint64_t seed = 1; seed <= seeds(4); seed++) {
        rig_open(&rig, seed, 5, "");
        unsigned leader = meta_leader(0);
        char config[96];
        snprintf(config, sizeof config, "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":%d}",
                 seed % 2 == 0 ? 1 : 3);
        CU_ASSERT_FATAL(rig_await(&rig, leader, "$JS.API.STREAM.CREATE.S", config, "\"created\""));
        CU_ASSERT_FATAL(rig_publish(&rig, leader, 1, MESSAGES, 1, 20));
        CU_ASSERT(with_late_members(leader, (unsigned)seed, "$JS.API.STREAM.UPDATE.S",
                                    "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":5}",
                                    "\"num_replicas\":5", RIG_SECOND));
        rig_run(&rig, 3 * RIG_SECOND);
        CU_ASSERT(has_settled(leader));
        for (unsigned i = 0; i < 5; i++)
            CU_ASSERT(rig_await_copy(&rig, i, MESSAGES));
        rig_close(&rig);
    }
}

/* ---- a change of the meta leader ---- */

/* The followers store the assignment, and the meta leader dies before it has seen that. The next leader
 * commits it. No server has restarted, so all must know that the stream's group is new. */
static void a_stream_whose_meta_leader_dies_gets_a_leader(void)
{
    for (uint64_t seed = 1; seed <= seeds(3); seed++) {
        rig_open(&rig, seed, 3, "");
        unsigned leader = meta_leader(0), other = (leader + 1) % 3;
        struct sim_client *c = rig_client(&rig, leader, false);
        for (unsigned i = 1; i < 3; i++)
            sim_cut(sim_server_host(rig.servers[(leader + i) % 3]), sim_server_host(rig.servers[leader]),
                    true);
        send_request(c, "$JS.API.STREAM.CREATE.S", CONFIG);
        rig_run(&rig, 100 * RIG_MS);
        sim_server_end(rig.servers[leader], SIM_END_POWER);
        CU_ASSERT_FATAL(rig_publish(&rig, other, 1, MESSAGES, 1, 20));
        rig_close(&rig);
    }
}

/* The meta leader proposes the stream before it knows that it is alone. It steps down, and commits the entry
 * in a later term, when one of the others is back. */
static void a_stream_is_created_across_a_restart_beside_a_dead_server(void)
{
    for (uint64_t seed = 1; seed <= seeds(3); seed++) {
        rig_open(&rig, seed, 3, "");
        unsigned leader = meta_leader(0), back = (leader + 1) % 3;
        struct sim_client *c = rig_client(&rig, leader, false);
        sim_server_end(rig.servers[(leader + 2) % 3], SIM_END_POWER);
        sim_server_end(rig.servers[back], SIM_END_POWER);
        send_request(c, "$JS.API.STREAM.CREATE.S", CONFIG);
        rig_run(&rig, 20 * RIG_SECOND);
        rig_start(&rig, back);
        CU_ASSERT_FATAL(rig_publish(&rig, leader, 1, MESSAGES, 1, 20));
        rig_close(&rig);
    }
}

/* The stream's server is dead, so the meta leader replies. At first it cannot commit. */
static void the_delete_of_an_offline_stream_waits_for_its_commit(void)
{
    unsigned order[RIG_SERVERS_MAX], leader;
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\"}", "did_create"));
    CU_ASSERT_EQUAL_FATAL(rig_replicas(&rig, 0, order), 1);
    rig_kill(&rig, order[0]);
    rig_run(&rig, 15 * RIG_SECOND);
    leader = meta_leader(order[1]);
    struct sim_client *c = rig_client(&rig, leader, false);
    rig_isolate(&rig, leader, true);
    send_request(c, "$JS.API.STREAM.DELETE.S", "");
    CU_ASSERT_FALSE(arrives(c, "MSG ", RIG_SECOND));
    rig_isolate(&rig, leader, false);
    CU_ASSERT(arrives(c, "\"success\":true", RIG_SECOND));
    rig_close(&rig);
}

/* ---- a restore's assignment that runs again ---- */

static void kill_and_start(unsigned server)
{
    rig_kill(&rig, server);
    rig_start(&rig, server);
}

static void replace_disk(unsigned server)
{
    rig_kill(&rig, server);
    sim_server_wipe(rig.servers[server]);
    rig_start(&rig, server);
}

static void disable_and_enable_account(unsigned server)
{
    for (unsigned i = 0; i < 2; i++) {
        rig.limits = i == 0 ? "disabled" : NULL;
        CU_ASSERT(rig_reload(&rig, server));
        rig_run(&rig, RIG_SECOND);
    }
}

/* The event takes the stream from the server that has received the backup, which is the first leader. */
static void restore_and_lose_a_copy(const char *config, void (*event)(unsigned server))
{
    unsigned order[RIG_SERVERS_MAX];
    rig_open(&rig, 1, 3, "");
    back_up_and_delete(0);
    const struct upload u = begin_restore(0, config);
    send_backup(&u);
    CU_ASSERT_FATAL(rig_publish(&rig, 0, MESSAGES + 1, MESSAGES + 1, 1, 20));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                         "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}", "num_pending"));
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_await_copy(&rig, i, MESSAGES + 1));
    rig_replicas(&rig, 0, order);
    event(order[0]);
    rig_run(&rig, 20 * RIG_SECOND);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_await_copy(&rig, i, MESSAGES + 1));
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.INFO.S.C", "", "\"num_pending\":6"));
    rig_close(&rig);
}

static void a_restored_stream_outlives_the_copy_of_its_receiver(void)
{
    static const char in_memory[] =
        "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3,\"storage\":\"memory\"}";
    restore_and_lose_a_copy(CONFIG, replace_disk);
    restore_and_lose_a_copy(in_memory, kill_and_start);
    restore_and_lose_a_copy(in_memory, disable_and_enable_account);
}

/* Returns whether S is gone, or offline as an unfinished restore. It is deleted then. */
static bool is_unrestored(void)
{
    if (strstr(rig_request(&rig, 0, false, "$JS.API.STREAM.INFO.S", "", RIG_SECOND),
               "restore was not completed") != NULL)
        CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.DELETE.S", "", "\"success\":true"));
    return rig_expect(&rig, 0, "$JS.API.STREAM.INFO.S", "", "stream not found");
}

static void an_interrupted_restore_can_be_repeated(void)
{
    for (unsigned n = 0; n < 6; n++) {
        unsigned server = n % 3;
        rig_open(&rig, 1, 3, "");
        back_up_and_delete(0);
        begin_restore(0, n < 3 ? CONFIG : "{\"name\":\"S\"}");
        kill_and_start(server);
        rig_run(&rig, 20 * RIG_SECOND);
        CU_ASSERT(is_unrestored());
        for (unsigned i = 0; i < 3; i++)
            CU_ASSERT(rig_await_monitor(&rig, i, "HEALTHZ", "\"status\":\"ok\""));
        CU_ASSERT(restore(0, 0) && rig_await_copy(&rig, server, MESSAGES));
        rig_close(&rig);
    }
}

/* ---- crashes ---- */

static void crash_all(enum sim_end how)
{
    for (unsigned i = 0; i < rig.count; i++)
        (how == SIM_END_POWER ? sim_disk_crash : sim_disk_kill)(sim_server_disk(rig.servers[i]));
    for (unsigned i = 0; i < rig.count; i++)
        sim_server_end(rig.servers[i], how);
    for (unsigned i = 0; i < rig.count; i++)
        rig_start(&rig, i);
}

/* The mark of the skipped job comes back from the state's files with one replica, and from the log with
 * three. The crash comes at once, or after the state has been written. */
static void a_crash_keeps_a_skipped_job(void)
{
    for (unsigned i = 0; i < 8; i++) {
        rig_open(&rig, 1, i < 4 ? 1 : 3, "");
        skip_a_job(i < 4 ? "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"retention\":\"workqueue\"}" : QUEUE);
        rig_run(&rig, i / 2 % 2 * 2 * RIG_SECOND);
        crash_all(i % 2 == 0 ? SIM_END_KILL : SIM_END_POWER);
        for (unsigned k = 0; k < rig.count; k++) {
            CU_ASSERT_FATAL(rig.count == 1 || rig_lead(&rig, k));
            rig_run(&rig, 200 * RIG_SECOND); /* past the periodic check of retention */
            CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.INFO.S", "", "\"messages\":1,"));
        }
        rig_close(&rig);
    }
}

/* The assignment is the meta group's last entry, so it is applied again like a new one. */
static void a_crash_after_a_restore_keeps_the_stream(void)
{
    rig_open(&rig, 1, 3, "");
    back_up_and_delete(0);
    CU_ASSERT_FATAL(restore(0, 0));
    crash_all(SIM_END_POWER);
    rig_run(&rig, 60 * RIG_SECOND);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_await_copy(&rig, i, MESSAGES));
    rig_close(&rig);
}

/* Cuts the power ever later, first after the request and then after the last chunk. */
static void a_crash_leaves_all_of_a_restore_or_nothing(void)
{
    unsigned whole = 0;
    for (unsigned n = 0; n < 32; n++) {
        const char *config = n % 2 == 0 ? "{\"name\":\"S\",\"retention\":\"interest\"}"
                                        : "{\"name\":\"S\",\"retention\":\"interest\",\"num_replicas\":3}";
        char body[256];
        rig_open(&rig, 1 + n, 3, "");
        CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") &&
                        rig_publish(&rig, 0, 1, MESSAGES - 2, 1, 20));
        CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":"
                            "\"explicit\",\"deliver_policy\":\"new\"}}",
                            "num_pending"));
        CU_ASSERT_FATAL(rig_publish(&rig, 0, MESSAGES - 1, MESSAGES, 1, 20));
        save_and_delete(0);
        snprintf(body, sizeof body, "{\"config\":%s,\"state\":{}}", config);
        if (n < 12) {
            send_request(rig_client(&rig, 0, false), "$JS.API.STREAM.RESTORE.S", body);
            rig_run(&rig, (RIG_MS / 4) << (n / 2));
        } else {
            const struct upload u = begin_restore(0, config);
            send_backup(&u);
            if (n < 24)
                rig_run(&rig, (RIG_MS / 16) << (n / 2 - 6));
            else /* The consumer is not assigned yet. */
                sim_client_expect(u.client, "\"created\"");
        }
        crash_all(SIM_END_POWER);
        rig_run(&rig, 20 * RIG_SECOND);
        if (!is_unrestored()) {
            CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.INFO.S.C", "", "\"num_pending\":2"));
            whole++;
        }
        rig_close(&rig);
    }
    CU_ASSERT(whole > 0 && whole < 32);
}

/* The second cut can come after the receiver has created an empty replica. A receiver that has lost the
 * assignment can get it again in a snapshot. Every third seed has one replica. */
static void two_crashes_leave_no_empty_restore(void)
{
    for (uint64_t n = 0; n < seeds(48); n++) {
        rig_open(&rig, 1 + n, 3, "");
        send_request(rig_client(&rig, 0, false), "$JS.API.STREAM.RESTORE.S",
                     n % 3 != 2 ? "{\"config\":" CONFIG ",\"state\":{}}"
                                : "{\"config\":{\"name\":\"S\"},\"state\":{}}");
        rig_run(&rig, (int64_t)(1 + n % 16) * RIG_MS / 4);
        crash_all(SIM_END_POWER);
        rig_run(&rig, (int64_t)(1 + n % 23) * RIG_SECOND / 8);
        crash_all(SIM_END_POWER);
        rig_run(&rig, 30 * RIG_SECOND);
        CU_ASSERT(is_unrestored());
        rig_close(&rig);
    }
}

static bool is_unpacked(void)
{
    struct disk_stat st;
    bool found = false;
    for (unsigned i = 0; i < rig.count; i++)
        found |= disk_stat(sim_disk_base(sim_server_disk(rig.servers[i])), RIG_STREAM_DIR "/obs/C", &st) == 0;
    return found;
}

/* Like an older backup, that of a stream with limits retention does not say which jobs were skipped. */
static void a_crash_during_a_restore_keeps_skipped_jobs(void)
{
    unsigned whole = 0;
    for (unsigned n = 0; n < 32; n++) {
        rig_open(&rig, 1 + n, 3, "");
        CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_publish(&rig, 0, 1, 5, 1, 20));
        CU_ASSERT(rig_await(
            &rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\"}}",
            "num_pending"));
        CU_ASSERT(rig_await(&rig, 0, "$JS.API.CONSUMER.RESET.S.C", "{\"seq\":4}", "reset_seq"));
        save_and_delete(0);
        const struct upload u =
            begin_restore(0, n % 2 == 0 ? "{\"name\":\"S\",\"retention\":\"workqueue\"}"
                                        : "{\"name\":\"S\",\"retention\":\"workqueue\",\"num_replicas\":3}");
        send_backup(&u);
        for (unsigned step = 0; step < 100000 && !is_unpacked(); step++)
            rig_run(&rig, RIG_MS / 100);
        rig_run(&rig, (RIG_MS / 100 << n / 2) - RIG_MS / 100);
        crash_all(SIM_END_POWER);
        rig_run(&rig, 20 * RIG_SECOND);
        if (!is_unrestored()) {
            CU_ASSERT(strstr(rig.reply, "\"messages\":5,") != NULL);
            whole++;
        }
        rig_close(&rig);
    }
    CU_ASSERT(whole > 0);
}

/* The receiver is killed ever later in the first election, and stays down while the others could elect one of
 * theirs. */
static void a_restore_outlasts_a_crash_in_its_first_election(void)
{
    for (unsigned n = 0; n < 24; n++) {
        struct disk_stat st;
        unsigned receiver = 0;
        rig_open(&rig, 1, 3, "");
        back_up_and_delete(0);
        const struct upload u = begin_restore(0, CONFIG);
        rig_run(&rig, RIG_SECOND);
        while (disk_stat(sim_disk_base(sim_server_disk(rig.servers[receiver])), RIG_STREAM_DIR, &st) == 0)
            CU_ASSERT_FATAL(++receiver < 3);
        struct sim_client *watcher = rig_client(&rig, receiver, true);
        sim_client_send(watcher, "SUB $NRG.AE.* 2\r\n");
        send_backup(&u);
        sim_client_expect(watcher, "MSG $NRG.AE.S-");
        rig_run(&rig, n * (RIG_MS / 10));
        rig_kill(&rig, receiver);
        rig_run(&rig, 15 * RIG_SECOND);
        rig_start(&rig, receiver);
        for (unsigned i = 0; i < 3; i++)
            CU_ASSERT(rig_await_copy(&rig, i, MESSAGES));
        rig_close(&rig);
    }
}

/* A watcher's consumer has one replica in memory, and ends with its server. */
static void a_backup_goes_without_lost_watchers(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_publish(&rig, 0, 1, MESSAGES, 1, 20));
    for (unsigned i = 0; i < 12; i++)
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S",
                             "{\"stream_name\":\"S\",\"config\":{\"num_replicas\":1,\"mem_storage\":true,"
                             "\"ack_policy\":\"none\",\"inactive_threshold\":300000000000}}",
                             "num_pending"));
    CU_ASSERT_FATAL(rig_lead(&rig, 0) && rig_lead_meta(&rig, 0));
    rig_kill(&rig, 2);
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_client_send(rig_client(&rig, 0, false), "SUB chunks 2\r\n");
    sim_client_send(c, "SUB $JS.EVENT.ADVISORY.STREAM.SNAPSHOT_COMPLETE.S 3\r\n");
    send_request(c, "$JS.API.STREAM.SNAPSHOT.S", "{\"deliver_subject\":\"chunks\"}");
    sim_client_expect(c, "snapshot_complete");
    CU_ASSERT_PTR_NULL(strstr(sim_client_expect(c, "\r\n"), "failed to get"));
    rig_close(&rig);
}

/* The server that gets the backup is cut off before it can campaign, and the two empty replicas restart. */
static void only_the_restored_copy_leads_after_a_restart(void)
{
    struct disk_stat st;
    unsigned receiver = 0;
    rig_open(&rig, 1, 3, "");
    back_up_and_delete(0);
    struct upload u = begin_restore(0, CONFIG);
    rig_run(&rig, 2 * RIG_SECOND);
    while (disk_stat(sim_disk_base(sim_server_disk(rig.servers[receiver])), RIG_STREAM_DIR, &st) == 0)
        CU_ASSERT_FATAL(++receiver < 3);
    rig_isolate(&rig, receiver, true);
    u.client = rig_client(&rig, receiver, false);
    send_backup(&u);
    CU_ASSERT_FATAL(arrives(u.client, "\"created\"", RIG_SECOND));
    rig_kill(&rig, receiver);
    for (unsigned i = 1; i < 3; i++) {
        rig_stop(&rig, (receiver + i) % 3);
        rig_start(&rig, (receiver + i) % 3);
    }
    rig_isolate(&rig, receiver, false);
    rig.more = "lame_duck_grace_period: \"1m\"";
    rig_start(&rig, receiver);
    (void)rig_client(&rig, receiver, false);
    server_lame_duck(sim_server_core(rig.servers[receiver])); /* It votes, but does not campaign. */
    rig_run(&rig, 30 * RIG_SECOND);
    CU_ASSERT_PTR_NULL(
        strstr(rig_request(&rig, (receiver + 1) % 3, false, "s.0", "", RIG_SECOND), "\"seq\":1"));
    rig_stop(&rig, receiver);
    rig_start(&rig, receiver);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_await_copy(&rig, i, MESSAGES));
    rig_close(&rig);
}

static void a_failed_update_spares_a_new_consumer(void)
{
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3"));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                         "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}", "num_pending"));
    rig_request(&rig, 0, true, "$SYS.JSC.CONSUMER.ASSIGNMENT.RESULT",
                "{\"account\":\"A\",\"stream\":\"S\",\"consumer\":\"C\",\"response\":{},\"is_update\":true}",
                RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.NAMES.S", "", "[\"C\"]"));
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_restored_stream_has_a_leader_at_once),
    UNIT_TEST(a_restored_consumer_stays_deleted),
    UNIT_TEST(a_backup_has_the_acks_above_the_floor),
    UNIT_TEST(a_restored_queue_keeps_skipped_jobs),
    UNIT_TEST(a_restore_refuses_new_consumers),
    UNIT_TEST(a_stalled_restore_spares_a_later_stream),
    UNIT_TEST(a_late_failure_report_spares_a_later_stream),
    UNIT_TEST(an_interest_stream_outlasts_its_receiver),
    UNIT_TEST(a_stream_is_restored_beside_a_dead_server),
    UNIT_TEST(streams_and_consumers_do_not_wait_longer_than_their_late_members),
    UNIT_TEST(the_delete_of_an_offline_stream_waits_for_its_commit),
    UNIT_TEST(a_stream_grows_onto_late_members),
    UNIT_TEST(a_stream_whose_meta_leader_dies_gets_a_leader),
    UNIT_TEST(a_stream_is_created_across_a_restart_beside_a_dead_server),
    UNIT_TEST(a_restored_stream_outlives_the_copy_of_its_receiver),
    UNIT_TEST(an_interrupted_restore_can_be_repeated),
    UNIT_TEST(a_crash_keeps_a_skipped_job),
    UNIT_TEST(a_crash_after_a_restore_keeps_the_stream),
    UNIT_TEST(a_restore_outlasts_a_crash_in_its_first_election),
    UNIT_TEST(a_crash_leaves_all_of_a_restore_or_nothing),
    UNIT_LONG_TEST(two_crashes_leave_no_empty_restore),
    UNIT_LONG_TEST(a_crash_during_a_restore_keeps_skipped_jobs),
    UNIT_TEST(a_backup_goes_without_lost_watchers),
    UNIT_TEST(only_the_restored_copy_leads_after_a_restart),
    UNIT_TEST(a_failed_update_spares_a_new_consumer),
};
UNIT_MAIN("groups with late or dead members", tests)
