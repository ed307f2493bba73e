/* Reads on replicas: none passes for current when it may not be, and none is left unfinished. */
#include "sim/cluster_rig.h"
#include "unit.h"

#define GET "$JS.API.DIRECT.GET.S"

static struct cluster_rig rig;

static void open_stream(const char *jetstream, uint64_t messages)
{
    rig_open(&rig, 1, 3, jetstream);
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3,\"allow_direct\":true"));
    CU_ASSERT_FATAL(rig_lead(&rig, 0) && rig_publish(&rig, 0, 1, messages, 1, 20));
    rig_run(&rig, 10 * RIG_SECOND);
}

/* A request may go to a queue member behind a link that is cut, and is then repeated. */
static const char *get(unsigned server, const char *body)
{
    CU_ASSERT(rig_await(&rig, server, GET, body, "MSG "));
    return rig.reply;
}

static unsigned count_of(const char *text, const char *part)
{
    unsigned n = 0;
    for (; (text = strstr(text, part)) != NULL; text++)
        n++;
    return n;
}

static void a_batch_comes_whole_from_a_quiet_stream(void)
{
    open_stream("", 500);
    for (unsigned server = 0; server < 3; server++) {
        struct sim_client *c = rig_client(&rig, server, false);
        sim_client_send(c, "PUB " GET " _A.1 21\r\n{\"seq\":1,\"batch\":200}\r\n");
        rig_run(&rig, 50 * RIG_MS);
        CU_ASSERT_EQUAL(count_of(sim_client_text(c), "HMSG "), 201);
    }
    rig_close(&rig);
}

static void a_cut_off_replica_marks_its_replies(void)
{
    open_stream("", 1);
    CU_ASSERT_PTR_NULL(strstr(get(2, "{\"seq\":1}"), "Midge-Stale"));
    rig_isolate(&rig, 2, true);
    CU_ASSERT(rig_publish(&rig, 0, 2, 2, 1, 20));
    CU_ASSERT_PTR_NOT_NULL(
        strstr(get(2, "{\"last_by_subj\":\"s.0\"}"), "\r\nMidge-Stale: true\r\n\r\nmessage-1-"));
    CU_ASSERT_PTR_NOT_NULL(strstr(get(2, "{\"seq\":2}"), "404 Message Not Found\r\nMidge-Stale: true\r\n"));
    CU_ASSERT_PTR_NOT_NULL(strstr(get(2, "{\"seq\":1,\"no_hdr\":true}"), "Midge-Stale: true"));
    CU_ASSERT_EQUAL(count_of(get(2, "{\"seq\":1,\"batch\":5}"), "Midge-Stale: true"), 2);
    rig_isolate(&rig, 2, false);
    CU_ASSERT(rig_await(&rig, 2, GET, "{\"last_by_subj\":\"s.0\"}", "message-2-"));
    CU_ASSERT(rig_await_copy(&rig, 2, 2));
    CU_ASSERT_PTR_NULL(strstr(get(2, "{\"seq\":1}"), "Midge-Stale"));
    rig_close(&rig);
}

static void a_cut_off_replica_can_refuse(void)
{
    open_stream("stale_reads: false", 1);
    rig_isolate(&rig, 2, true);
    CU_ASSERT_PTR_NOT_NULL(strstr(get(2, "{\"seq\":1}"), "NATS/1.0 503 No Quorum\r\n"));
    CU_ASSERT_PTR_NULL(strstr(rig.reply, "message-1-"));
    rig_isolate(&rig, 2, false);
    CU_ASSERT(rig_await(&rig, 2, GET, "{\"seq\":1}", "message-1-"));
    rig_close(&rig);
}

/* It still believes that it leads while the others elect another and acknowledge a write. */
static void a_cut_off_leader_gives_no_old_message(void)
{
    open_stream("", 1);
    struct sim_client *c = rig_client(&rig, 0, false);
    rig_isolate(&rig, 0, true);
    sim_client_send(c, "PUB $JS.API.STREAM.MSG.GET.S _A.1 22\r\n{\"last_by_subj\":\"s.0\"}\r\n");
    rig_run(&rig, 30 * RIG_SECOND);
    CU_ASSERT_PTR_NULL(strstr(sim_client_text(c), "\"message\":"));
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(c), "\"err_code\":10008"));
    rig_close(&rig);
}

static void a_restarted_server_never_denies_a_stream(void)
{
    open_stream("", 1);
    CU_ASSERT_FATAL(
        rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                  "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\"}}",
                  "num_pending"));
    for (unsigned server = 0; server < 3; server++) {
        rig_kill(&rig, server);
        rig_start(&rig, server);
        struct sim_client *c = rig_client(&rig, server, false);
        for (int i = 0; i < 200; i++) {
            sim_client_send(
                c, "PUB $JS.API.STREAM.INFO.S _A.1 0\r\n\r\nPUB $JS.API.CONSUMER.INFO.S.C _A.1 0\r\n\r\n");
            rig_run(&rig, (1 + i / 10) * RIG_MS);
        }
        CU_ASSERT_PTR_NULL(strstr(sim_client_sync(c), "not found"));
        CU_ASSERT(rig_await_copy(&rig, server, 1));
    }
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_batch_comes_whole_from_a_quiet_stream),
    UNIT_TEST(a_cut_off_replica_marks_its_replies),
    UNIT_TEST(a_cut_off_replica_can_refuse),
    UNIT_TEST(a_cut_off_leader_gives_no_old_message),
    UNIT_TEST(a_restarted_server_never_denies_a_stream),
};
UNIT_MAIN("reads on replicas", tests)
