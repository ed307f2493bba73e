/* What a restore must bring back although a client could not send it, on one server and with three replicas.
 */
#include "sim/cluster_rig.h"
#include "sim/events.h"
#include "sim/volume_snapshot.h"
#include "unit.h"

#define API "$JS.API."

static struct cluster_rig rig;
static struct event_site site;

static void begin(unsigned servers, unsigned replicas)
{
    rig_open(&rig, 1, servers, "");
    rig_site(&rig, &site, NULL);
    CU_ASSERT_FATAL(rig_await(
        &rig, 0, API "STREAM.CREATE.S",
        text_of("{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":%u}", replicas), "\"created\""));
}

static void back_up_and_restore(void)
{
    CU_ASSERT_EQUAL_FATAL(event_apply(&site, (struct event){.kind = EVENT_RESTORE, .stream = "S"}),
                          EVENT_APPLIED);
    site_disconnect(&site);
}

static void a_message_above_max_payload_is_restored(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        begin(servers, servers);
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 2, 1, 100000));
        rig.more = "max_payload: 16K";
        for (unsigned i = 0; i < servers; i++)
            CU_ASSERT(rig_reload(&rig, i));
        back_up_and_restore();
        for (unsigned i = 0; i < servers; i++)
            CU_ASSERT(rig_await_copy(&rig, i, 2));
        rig_close(&rig);
    }
}

static void a_reset_beyond_the_end_is_restored(void)
{
    for (unsigned run = 0; run < 4; run++) {
        begin(run == 0 ? 1 : 3, run < 2 ? 1 : 3);
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 2, 1, 20));
        CU_ASSERT(
            rig_await(&rig, 0, API "CONSUMER.CREATE.S.C",
                      text_of("{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":"
                              "\"explicit\",\"num_replicas\":%u}}",
                              run == 3 ? 1 : 0),
                      "\"config\""));
        CU_ASSERT(rig_await(&rig, 0, API "CONSUMER.RESET.S.C", "{\"seq\":6}", "\"reset_seq\":6"));
        back_up_and_restore();
        CU_ASSERT(rig_await(&rig, 0, API "CONSUMER.INFO.S.C", "", "\"delivered\""));
        CU_ASSERT(rig_publish(&rig, 0, 3, 7, 1, 20));
        CU_ASSERT(rig_await(&rig, 0, API "CONSUMER.MSG.NEXT.S.C", "1", "message-"));
        CU_ASSERT(strstr(rig.reply, "message-6-") != NULL);
        rig_close(&rig);
    }
}

/* The server that has received the backup leads first. It then returns to a snapshot of its volume. */
static void a_member_from_before_a_restore_does_not_undo_it(void)
{
    for (unsigned run = 0; run < 6; run++) {
        unsigned server = run % 3;
        begin(3, 3);
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 5, 1, 20));
        (run < 3 ? rig_stop : rig_kill)(&rig, server);
        volume_snapshot_take(rig.servers[server]);
        rig_start(&rig, server);
        CU_ASSERT_FATAL(rig_await_copy(&rig, server, 5));
        for (unsigned n = 0;
             n < 20 && (n == 0 || strstr(rig.reply, text_of("\"leader\":\"s%u\"", server + 1)) == NULL);
             n++) {
            back_up_and_restore();
            CU_ASSERT_FATAL(rig_await(&rig, 0, API "STREAM.INFO.S", "", "\"leader\""));
        }
        CU_ASSERT_FATAL(strstr(rig.reply, text_of("\"leader\":\"s%u\"", server + 1)) != NULL);
        for (unsigned i = 0; i < 3; i++)
            CU_ASSERT_FATAL(rig_await_copy(&rig, i, 5));
        rig_stop(&rig, server);
        volume_snapshot_restore(rig.servers[server]);
        rig_start(&rig, server);
        rig_run(&rig, 30 * RIG_SECOND);
        for (unsigned i = 0; i < 3; i++)
            CU_ASSERT(rig_await_copy(&rig, i, 5));
        rig_close(&rig);
    }
}

/* With `had_predecessor`, the snapshot has the stream that the restore has replaced. */
static void check_member_from_before_a_restore(bool had_predecessor)
{
    unsigned order[RIG_SERVERS_MAX];
    begin(3, 1);
    CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 5, 1, 20) && rig_replicas(&rig, 0, order) == 1);
    const unsigned first = order[0];
    for (unsigned i = 0; i < 3; i++)
        volume_snapshot_take(rig.servers[i]);
    for (unsigned n = 0; n < 20 && (n == 0 || (order[0] == first) != had_predecessor); n++) {
        back_up_and_restore();
        CU_ASSERT_FATAL(rig_replicas(&rig, 0, order) == 1);
    }
    CU_ASSERT_FATAL((order[0] == first) == had_predecessor);
    struct sim_server *holder = rig.servers[order[0]];
    rig_stop(&rig, order[0]);
    volume_copy(holder, "/data", "/newest");
    volume_snapshot_restore(holder);
    rig_start(&rig, order[0]);
    rig_run(&rig, 30 * RIG_SECOND);
    CU_ASSERT(rig_await(&rig, order[1], API "STREAM.INFO.S", "", "10194"));
    rig_stop(&rig, order[0]);
    volume_copy(holder, "/newest", "/data");
    rig_start(&rig, order[0]);
    CU_ASSERT(rig_await(&rig, order[1], API "STREAM.INFO.S", "", "\"messages\":5,"));
    rig_close(&rig);
}

static void a_member_from_before_a_restore_keeps_its_stream_offline(void)
{
    check_member_from_before_a_restore(false);
    check_member_from_before_a_restore(true);
}

/* Under the early clock, the restore seems to have begun after the server's start. */
static void a_restored_memory_stream_runs_after_a_restart(void)
{
    unsigned order[RIG_SERVERS_MAX];
    rig_open(&rig, 1, 3, "");
    rig_site(&rig, &site, NULL);
    CU_ASSERT_FATAL(rig_await(&rig, 0, API "STREAM.CREATE.S",
                              "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"storage\":\"memory\"}",
                              "\"created\""));
    back_up_and_restore();
    CU_ASSERT_FATAL(rig_replicas(&rig, 0, order) == 1);
    rig_stop(&rig, order[0]);
    sim_server_skew(rig.servers[order[0]], -8 * RIG_SECOND);
    rig_start(&rig, order[0]);
    CU_ASSERT(rig_await(&rig, order[1], "s.0", "new", "\"seq\":1"));
    rig_close(&rig);
}

/* The receiver has started without a meta log, and is cut off until the others have compacted theirs. */
static void a_restore_that_arrives_in_a_snapshot_stays_offline(void)
{
    rig_open(&rig, 1, 3, "");
    rig.tag = "receiver";
    CU_ASSERT_FATAL(rig_reload(&rig, 2) && rig_lead_meta(&rig, 0));
    rig.tag = NULL;
    rig_run(&rig, 5 * RIG_SECOND);
    rig_isolate(&rig, 2, true);
    (void)rig_request(&rig, 0, false, API "STREAM.RESTORE.S",
                      "{\"config\":{\"name\":\"S\",\"placement\":{\"tags\":[\"receiver\"]}},\"state\":{}}",
                      RIG_SECOND);
    for (unsigned i = 0; i < 2; i++) {
        rig_stop(&rig, i);
        rig_start(&rig, i);
    }
    rig_run(&rig, 30 * RIG_SECOND);
    rig_isolate(&rig, 2, false);
    CU_ASSERT(rig_await(&rig, 0, API "STREAM.INFO.S", "", "restore was not completed"));
    rig_close(&rig);
}

/* The key expires between the backup and the restore. */
static void a_restore_writes_overdue_delete_markers(void)
{
    for (unsigned run = 0; run < 3; run++) {
        struct byte_buf bytes = {0};
        rig_open(&rig, 1, run == 2 ? 3 : 1, "");
        rig_site(&rig, &site, NULL);
        CU_ASSERT_FATAL(rig_create(&rig, 0,
                                   text_of("\"num_replicas\":%u,\"storage\":\"%s\",\"allow_msg_ttl\":true,"
                                           "\"subject_delete_marker_ttl\":60000000000",
                                           rig.count, run == 1 ? "memory" : "file")));
        struct sim_client *publisher = rig_client(&rig, 0, false);
        sim_client_send(publisher, "HPUB s.0 _A.1 27 27\r\nNATS/1.0\r\nNats-TTL: 70s\r\n\r\n\r\n");
        sim_client_expect(publisher, "\"seq\":1");
        struct sim_conn *c = site_conn(&site, false);
        unsigned inbox = sim_conn_subscribe(c, "_BACKUP");
        struct json *saved = sim_conn_api(c, "STREAM.SNAPSHOT.S", "{\"deliver_subject\":\"_BACKUP\"}");
        CU_ASSERT_FATAL(site_download(&site, inbox, &bytes) &&
                        rig_await(&rig, 0, API "STREAM.DELETE.S", "", "success"));
        rig_run(&rig, 75 * RIG_SECOND);
        CU_ASSERT(site_upload(&site, (struct event){.stream = "S"}, saved, buf_view(&bytes)));
        CU_ASSERT(rig_await(&rig, 0, API "STREAM.MSG.GET.S", "{\"last_by_subj\":\"s.0\"}", "\"seq\":2,"));
        json_free(saved);
        buf_free(&bytes);
        site_disconnect(&site);
        rig_close(&rig);
    }
}

/* Only a memory stream takes such a message. */
static void a_message_with_unfinished_headers_is_restored(void)
{
    rig_open(&rig, 1, 1, "");
    rig_site(&rig, &site, NULL);
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"storage\":\"memory\""));
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_client_send(c, "HPUB s.0 _A.1 16 22\r\nNATS/1.0\r\nA: b\r\nx\r\n\r\ny\r\n");
    sim_client_expect(c, "\"seq\":1");
    back_up_and_restore();
    CU_ASSERT(rig_expect(&rig, 0, API "STREAM.MSG.GET.S", "{\"seq\":1}", "\"data\":\"eA0KDQp5\""));
    rig_close(&rig);
}

/* ---- acks whose removals the backup lacks ---- */

static struct json *backup;
static struct byte_buf archive;

static void begin_queue(unsigned seed, const char *retention, const char *storage)
{
    rig_open(&rig, seed, 3, "");
    rig_site(&rig, &site, NULL);
    CU_ASSERT_FATAL(rig_create(
        &rig, 0, text_of("\"num_replicas\":3,\"retention\":\"%s\",\"storage\":\"%s\"", retention, storage)));
}

static void put_worker(const char *name, const char *filter)
{
    CU_ASSERT_FATAL(rig_await(&rig, 0, text_of(API "CONSUMER.CREATE.S.%s", name),
                              text_of("{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"%s\","
                                      "\"ack_policy\":\"explicit\",\"filter_subject\":\"%s\"}}",
                                      name, filter),
                              "\"config\""));
}

/* Fetches a job of consumer C, and returns its ack subject, which is valid until the next call. */
static const char *fetch_job(void)
{
    static char ack[128];
    CU_ASSERT_FATAL(rig_await(&rig, 0, API "CONSUMER.MSG.NEXT.S.C", "1", "$JS.ACK."));
    CU_ASSERT_FATAL(sscanf(strstr(rig.reply, "$JS.ACK."), "%127s", ack) == 1);
    return ack;
}

/* Backs S up after an ack of C that cannot commit yet, so the backup has all `messages`. Then deletes S. */
static void back_up_during_an_ack(unsigned messages)
{
    CU_ASSERT_FATAL(rig_lead(&rig, 0) && rig_lead_consumer(&rig, 0, "C"));
    struct sim_conn *c = site_conn(&site, false);
    unsigned inbox = sim_conn_subscribe(c, "_BACKUP");
    const char *ack = fetch_job();
    (void)sim_conn_request(c, ack, "", SLICE_LIT("+ACK"));
    backup = sim_conn_api(c, "STREAM.SNAPSHOT.S", "{\"deliver_subject\":\"_BACKUP\"}");
    CU_ASSERT_FATAL(site_download(&site, inbox, &archive));
    CU_ASSERT_FATAL(strstr(json_show(backup), text_of("\"messages\":%u,", messages)) != NULL);
    CU_ASSERT_FATAL(rig_await(&rig, 0, API "STREAM.DELETE.S", "", "success"));
}

static void restore_with(unsigned replicas)
{
    char text[2048];
    snprintf(text, sizeof text, "%s", json_show(backup));
    strstr(text, "\"num_replicas\":")[strlen("\"num_replicas\":")] = (char)('0' + replicas);
    struct json *changed = json_parse(text);
    CU_ASSERT_FATAL(site_upload(&site, (struct event){.stream = "S"}, changed, buf_view(&archive)));
    json_free(changed);
    json_free(backup);
    buf_free(&archive);
    site_disconnect(&site);
}

static bool settles_at(unsigned server, unsigned messages)
{
    rig_run(&rig, 15 * RIG_SECOND);
    return rig_await(&rig, server, API "STREAM.INFO.S", "", text_of("\"messages\":%u,", messages));
}

/* The backup goes to three replicas, to one replica, and to a single server. */
static void an_acknowledged_job_leaves_a_restored_stream(void)
{
    for (unsigned run = 0; run < 12; run++) {
        begin_queue(1 + run, run < 6 ? "workqueue" : "interest", run % 6 < 3 ? "file" : "memory");
        put_worker("C", "s.>");
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 4, 1, 20));
        (void)fetch_job(); /* This job stays pending. */
        back_up_during_an_ack(4);
        if (run % 3 == 2) {
            site_disconnect(&site);
            rig_close(&rig);
            rig_open(&rig, 1, 1, "");
            rig_site(&rig, &site, NULL);
        }
        restore_with(run % 3 == 0 ? 3 : 1);
        CU_ASSERT(settles_at(0, 3));
        CU_ASSERT(rig_expect(&rig, 0, API "STREAM.MSG.GET.S", "{\"seq\":2}", "no message found"));
        rig_close(&rig);
    }
}

static void a_restored_queue_keeps_its_skipped_jobs(void)
{
    for (unsigned run = 0; run < 4; run++) {
        begin_queue(1 + run, "workqueue", "file");
        put_worker("C", "s.0");
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 4, 2, 20));
        if (run < 2)
            CU_ASSERT_FATAL(rig_await(&rig, 0, API "CONSUMER.RESET.S.C", "{\"seq\":3}", "reset_seq"));
        (void)fetch_job();
        put_worker("C", "s.>");
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 5, 5, 2, 20));
        back_up_during_an_ack(5);
        restore_with(run % 2 == 0 ? 3 : 1);
        CU_ASSERT(settles_at(0, 4));
        rig_close(&rig);
    }
}

/* Creates the consumer of a source. Its large configuration takes long on a narrow link. */
static void put_large_copier(const char *name)
{
    static char noise[120000], body[sizeof noise + 400];
    uint32_t x = 1;
    for (size_t i = 0; i + 1 < sizeof noise; i++) {
        x = x * 1664525 + 1013904223;
        noise[i] = (char)('a' + (x >> 24) % 26);
    }
    snprintf(body, sizeof body,
             "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"%s\",\"sourcing\":true,"
             "\"ack_policy\":\"flow_control\",\"deliver_subject\":\"d\",\"flow_control\":true,"
             "\"idle_heartbeat\":1000000000,\"metadata\":{\"a\":\"%s\"}}}",
             name, noise);
    CU_ASSERT_FATAL(rig_await(&rig, 0, text_of(API "CONSUMER.CREATE.S.%s", name), body, "\"config\""));
}

/* The leader crashes at various times after the restore. */
static void a_restored_queue_drains_under_another_leader(void)
{
    for (unsigned run = 0; run < 8; run++) {
        unsigned order[RIG_SERVERS_MAX];
        begin_queue(1 + run, "workqueue", "file");
        put_worker("C", "s.>");
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 3, 1, 20));
        back_up_during_an_ack(3);
        restore_with(3);
        rig_run(&rig, run * RIG_MS);
        CU_ASSERT_FATAL(rig_replicas(&rig, 0, order) == 3);
        rig_kill(&rig, order[0]);
        rig_run(&rig, 15 * RIG_SECOND);
        rig_start(&rig, order[0]);
        CU_ASSERT(settles_at(order[1], 2));
        rig_close(&rig);
    }
}

/* A source has yet to copy the job. In some runs the new leader has the worker, but not that consumer. */
static void a_restored_queue_waits_for_all_its_consumers(void)
{
    for (unsigned run = 0; run < 16; run++) {
        unsigned order[RIG_SERVERS_MAX];
        begin_queue(1 + run, "workqueue", "file");
        put_worker("C", "s.>");
        put_large_copier(run % 2 == 0 ? "B" : "D");
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 3, 1, 20));
        back_up_during_an_ack(3);
        CU_ASSERT_FATAL(rig_lead_meta(&rig, 2));
        rig_narrow(&rig, 2, 100000);
        restore_with(3);
        rig_run(&rig, 700 * RIG_MS);
        CU_ASSERT_FATAL(rig_replicas(&rig, 0, order) == 3);
        if (order[0] != 2) {
            rig_stall(&rig, order[0], 2, true);
            (void)rig_request(&rig, order[0], false, API "STREAM.LEADER.STEPDOWN.S",
                              text_of("{\"placement\":{\"preferred\":\"s%u\"}}", 2 - order[0]), RIG_SECOND);
            rig_run(&rig, 3 * RIG_SECOND);
            rig_stall(&rig, order[0], 2, false);
        }
        rig_narrow(&rig, 2, 0);
        CU_ASSERT(settles_at(0, 3));
        rig_close(&rig);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_acknowledged_job_leaves_a_restored_stream),
    UNIT_TEST(a_restored_queue_keeps_its_skipped_jobs),
    UNIT_TEST(a_restored_queue_drains_under_another_leader),
    UNIT_TEST(a_restored_queue_waits_for_all_its_consumers),
    UNIT_TEST(a_message_above_max_payload_is_restored),
    UNIT_TEST(a_member_from_before_a_restore_does_not_undo_it),
    UNIT_TEST(a_member_from_before_a_restore_keeps_its_stream_offline),
    UNIT_TEST(a_restored_memory_stream_runs_after_a_restart),
    UNIT_TEST(a_restore_that_arrives_in_a_snapshot_stays_offline),
    UNIT_TEST(a_restore_writes_overdue_delete_markers),
    UNIT_TEST(a_message_with_unfinished_headers_is_restored),
    UNIT_TEST(a_reset_beyond_the_end_is_restored),
};
UNIT_MAIN("edges of restores", tests)
