/* No reply, ack or consumer position rests on a write that is not committed and can still be lost. */
#include "sim/cluster_rig.h"
#include "sim/sim_disk.h"
#include "sim/sim_env.h"
#include "unit.h"

#include <errno.h>

#define API    "$JS.API."
#define CREATE API "CONSUMER.CREATE.S.C"
#define NEXT   API "CONSUMER.MSG.NEXT.S.C"
#define PURGE  API "STREAM.PURGE.S"
#define DELETE API "STREAM.MSG.DELETE.S"
#define FIRST  "{\"seq\":1,\"no_erase\":true}"
#define NEED   CU_ASSERT_TRUE_FATAL
#define CONSUMER(policy)                                                                                  \
    "{\"stream_name\":\"S\",\"config\":{\"name\":\"C\",\"ack_policy\":\"explicit\",\"mem_storage\":true," \
    "\"inactive_threshold\":3600000000000,\"filter_subject\":\"s.*\",\"deliver_policy\":\"" policy "\"}}"

enum { SEEDS = 3 };

static struct cluster_rig rig;

struct request {
    const char *subject, *body;
};

static void open_with_three_messages(uint64_t seed, int history)
{
    char config[128];
    snprintf(config, sizeof config, "{\"name\":\"S\",\"subjects\":[\"s.*\"],\"max_msgs_per_subject\":%d}",
             history);
    rig_open(&rig, seed, 1, "");
    NEED(rig_await(&rig, 0, API "STREAM.CREATE.S", config, "did_create"));
    NEED(rig_expect(&rig, 0, "s.a", "old-a", "\"seq\":1") &&
         rig_expect(&rig, 0, "s.b", "old-b", "\"seq\":2") &&
         rig_expect(&rig, 0, "s.c", "old-c", "\"seq\":3"));
}

/* Sends both requests while the storage thread hangs, and fails the next fsync of any thread. Returns the
 * replies. */
static const char *overlap(struct request failing, struct request second)
{
    struct sim_client *c = rig_client(&rig, 0, false);
    const struct request both[] = {failing, second};
    rig_run(&rig, RIG_SECOND);
    sim_server_stall(rig.servers[0], SIM_STALL_JOBS);
    sim_disk_fail(sim_server_disk(rig.servers[0]),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_SYNC), .times = 1, .error = -EIO});
    for (size_t i = 0; i < 2; i++) {
        sim_client_send(c, "PUB %s _A.%zu %zu\r\n%s\r\n", both[i].subject, i, strlen(both[i].body),
                        both[i].body);
        rig_run(&rig, RIG_SECOND / 20);
    }
    sim_server_stall(rig.servers[0], SIM_STALL_NONE);
    rig_run(&rig, 3 * RIG_SECOND);
    const char *replies = sim_client_sync(c);
    CU_ASSERT_PTR_NOT_NULL(strstr(replies, "input/output error"));
    return replies;
}

static void a_new_consumer_starts_by_what_the_stream_keeps(void)
{
    static const struct {
        int history;
        struct request failing;
        const char *consumer, *first;
    } cases[] = {
        {5, {PURGE, ""}, CONSUMER("all"), "old-a"},
        {1, {"s.a", "lost"}, CONSUMER("all"), "old-a"},
        {1, {"s.a", "lost"}, CONSUMER("last_per_subject"), "old-a"},
        {5, {"s.a", "lost"}, CONSUMER("last_per_subject"), "old-a"},
        {5, {"s.a", "lost"}, CONSUMER("last"), "old-c"},
        {5, {"s.a", "lost"}, CONSUMER("new"), "later"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        for (uint64_t seed = 1; seed <= SEEDS; seed++) {
            open_with_three_messages(seed, cases[i].history);
            (void)overlap(cases[i].failing, (struct request){CREATE, cases[i].consumer});
            NEED(rig_expect(&rig, 0, CREATE, cases[i].consumer, "\"config\""));
            NEED(rig_expect(&rig, 0, "s.z", "later", "\"seq\":4"));
            CU_ASSERT_TRUE(rig_expect(&rig, 0, NEXT, "1", cases[i].first));
            rig_close(&rig);
        }
    }
}

static void a_reset_keeps_a_message_whose_removal_fails(void)
{
    static const struct request removals[] = {{DELETE, FIRST}, {"s.a", "lost"}, {PURGE, ""}};
    for (size_t i = 0; i < sizeof removals / sizeof removals[0]; i++) {
        for (uint64_t seed = 1; seed <= SEEDS; seed++) {
            open_with_three_messages(seed, 1);
            NEED(rig_expect(&rig, 0, CREATE, CONSUMER("all"), "\"config\""));
            NEED(rig_expect(&rig, 0, NEXT, "1", "old-a") && rig_expect(&rig, 0, NEXT, "1", "old-b"));
            (void)overlap(removals[i], (struct request){API "CONSUMER.RESET.S.C", ""});
            CU_ASSERT_TRUE(rig_expect(&rig, 0, NEXT, "1", "old-a"));
            rig_close(&rig);
        }
    }
}

static void a_repeated_delete_waits_for_the_first(void)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        const struct request request = {DELETE, FIRST};
        open_with_three_messages(seed, 1);
        const char *reply = overlap(request, request);
        CU_ASSERT_TRUE(strstr(reply, "MSG _A.1 ") != NULL && strstr(reply, "found") == NULL);
        rig_close(&rig);
    }
}

static void a_backup_has_no_write_that_fails(void)
{
    open_with_three_messages(1, 1);
    struct sim_client *receiver = rig_client(&rig, 0, false);
    sim_client_send(receiver, "SUB backup 9\r\n");
    (void)overlap((struct request){PURGE, ""},
                  (struct request){API "STREAM.SNAPSHOT.S", "{\"deliver_subject\":\"backup\"}"});
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_sync(receiver), "NATS/1.0 500 "));
    rig_close(&rig);
}

/* Fails a write of the stream S on server 0, and the reload that follows it. */
static void fail_reload(void)
{
    rig_run(&rig, RIG_SECOND);
    sim_disk_fail(sim_server_disk(rig.servers[0]),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_SYNC), .times = 1, .error = -EIO});
    sim_disk_fail(sim_server_disk(rig.servers[0]),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_LIST), .path = "*/S/msgs", .error = -EIO});
    NEED(rig_expect(&rig, 0, "s.d", "lost", "input/output error"));
}

static void a_store_that_cannot_reload_does_not_look_empty(void)
{
    static const struct request requests[] = {
        {API "STREAM.SNAPSHOT.S", "{\"deliver_subject\":\"backup\"}"},
        {API "STREAM.INFO.S", ""},
        {API "STREAM.MSG.GET.S", "{\"last_by_subj\":\"s.a\"}"},
        {DELETE, FIRST},
        {PURGE, ""},
        {CREATE, CONSUMER("new")},
    };
    open_with_three_messages(1, 1);
    fail_reload();
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++)
        CU_ASSERT_TRUE(rig_expect(&rig, 0, requests[i].subject, requests[i].body, "input/output error"));
    CU_ASSERT_TRUE(rig_expect(&rig, 0, API "STREAM.LIST", "", "\"missing\":[\"S\"]"));
    sim_disk_heal(sim_server_disk(rig.servers[0]));
    CU_ASSERT_TRUE(rig_await(&rig, 0, API "STREAM.INFO.S", "", "\"messages\":3,"));
    rig_close(&rig);
}

static void a_store_that_cannot_reload_fills_no_empty_replicas(void)
{
    rig_open(&rig, 1, 3, "");
    rig.tag = "here";
    NEED(rig_reload(&rig, 0));
    NEED(rig_await(&rig, 0, API "STREAM.CREATE.S",
                   "{\"name\":\"S\",\"subjects\":[\"s.*\"],\"placement\":{\"tags\":[\"here\"]}}",
                   "did_create"));
    NEED(rig_expect(&rig, 0, "s.a", "", "\"seq\":1") && rig_expect(&rig, 0, "s.b", "", "\"seq\":2"));
    fail_reload();
    for (unsigned i = 0; i < rig.count; i++) {
        NEED(rig_lead_meta(&rig, i));
        struct sim_client *c = rig_client(&rig, i, false);
        sim_client_send(c, "PUB " API "STREAM.LIST _A.0 0\r\n\r\n");
        rig_run(&rig, 5 * RIG_SECOND); /* The meta leader waits four seconds for another server's info. */
        CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_sync(c), "\"missing\":[\"S\"]"));
    }
    sim_client_send(rig_client(&rig, 0, false), "PUB " API "STREAM.UPDATE.S nobody 48\r\n%s\r\n",
                    "{\"name\":\"S\",\"subjects\":[\"s.*\"],\"num_replicas\":3}");
    rig_run(&rig, 30 * RIG_SECOND);
    sim_disk_heal(sim_server_disk(rig.servers[0]));
    rig_run(&rig, 60 * RIG_SECOND);
    for (unsigned i = 0; i < rig.count; i++) {
        NEED(rig_lead(&rig, i));
        CU_ASSERT_TRUE(rig_await(&rig, i, API "STREAM.INFO.S", "", "\"messages\":2,"));
    }
    rig_close(&rig);
}

static void a_replicated_source_cuts_no_subject(void)
{
    char subject[3503] = "o.";
    memset(subject + 2, 'x', sizeof subject - 3);
    rig_open(&rig, 1, 3, "");
    NEED(rig_await(&rig, 0, API "STREAM.CREATE.O", "{\"name\":\"O\",\"subjects\":[\"o.*\"]}", "did_create"));
    NEED(rig_await(&rig, 0, API "STREAM.CREATE.S",
                   "{\"name\":\"S\",\"num_replicas\":3,\"sources\":[{\"name\":\"O\",\"subject_transforms\":[{"
                   "\"src\":\"o.*\","
                   "\"dest\":\"$1.$1.$1.$1.$1.$1.$1.$1.$1.$1.$1.$1.$1.$1.$1.$1.$1.$1.$1.$1\"}]}]}",
                   "did_create"));
    NEED(rig_expect(&rig, 0, subject, "", "\"seq\":1"));
    rig_run(&rig, 5 * RIG_SECOND);
    CU_ASSERT_TRUE(rig_expect(&rig, 0, API "STREAM.INFO.S", "", "\"messages\":0,"));
    CU_ASSERT_TRUE(rig_await(&rig, 0, API "STREAM.INFO.S", "", "10077"));
    rig_close(&rig);
}

/* Delays the followers' replies to server 0, and holds back what that sends to them. */
static void disturb_followers(int64_t delay, bool stalls)
{
    for (unsigned i = 1; i < rig.count; i++) {
        sim_delay(sim_server_host(rig.servers[i]), sim_server_host(rig.servers[0]), delay);
        rig_stall(&rig, 0, i, stalls);
    }
}

/* Server 0 has the interest stream O, and leads its mirror S. */
static void open_with_mirror(void)
{
    rig_open(&rig, 1, 3, "");
    rig.tag = "here";
    NEED(rig_reload(&rig, 0));
    NEED(rig_await(&rig, 0, API "STREAM.CREATE.O",
                   "{\"name\":\"O\",\"subjects\":[\"o.*\"],\"retention\":\"interest\",\"placement\":{"
                   "\"tags\":[\"here\"]}}",
                   "did_create"));
    NEED(rig_await(
        &rig, 0, API "STREAM.CREATE.S",
        "{\"name\":\"S\",\"num_replicas\":3,\"mirror\":{\"name\":\"O\",\"filter_subject\":\"o.a\"}}",
        "did_create"));
    NEED(rig_lead(&rig, 0));
    rig_run(&rig, 5 * RIG_SECOND);
    NEED(rig_expect(&rig, 0, "o.a", "", "\"seq\":1}") &&
         rig_await(&rig, 0, API "STREAM.INFO.O", "", "\"messages\":0,"));
}

static void a_mirror_that_attaches_again_proposes_no_copy_twice(void)
{
    char reset[96] = API "CONSUMER.RESET.O.";
    open_with_mirror();
    NEED(rig_expect(&rig, 0, API "CONSUMER.NAMES.O", "", "JS_MIRROR_"));
    NEED(sscanf(strstr(rig.reply, "JS_MIRROR_"), "%40[^\"]", reset + strlen(reset)) == 1);
    disturb_followers(2 * RIG_SECOND, false);
    for (int i = 0; i < 3; i++)
        NEED(rig_expect(&rig, 0, "o.a", "", "\"seq\":"));
    NEED(rig_expect(&rig, 0, reset, "", "reset_seq"));
    rig_run(&rig, 2 * RIG_SECOND);
    disturb_followers(0, false);
    CU_ASSERT_TRUE(rig_await(&rig, 0, API "STREAM.INFO.O", "", "\"messages\":0,"));
    CU_ASSERT_TRUE(rig_expect(&rig, 0, API "STREAM.INFO.S", "", "\"messages\":4,"));
    rig_close(&rig);
}

/* A gap and one copy get committed, and a second copy does not. */
static void a_mirror_acknowledges_no_uncommitted_copy_after_a_gap(void)
{
    open_with_mirror();
    disturb_followers(3 * RIG_SECOND / 2, false);
    for (int i = 0; i < 5; i++)
        NEED(rig_expect(&rig, 0, "o.b", "", "\"seq\":"));
    NEED(rig_expect(&rig, 0, "o.a", "committed", "\"seq\":7}"));
    rig_run(&rig, RIG_SECOND / 10);
    disturb_followers(3 * RIG_SECOND / 2, true);
    NEED(rig_expect(&rig, 0, "o.a", "uncommitted", "\"seq\":8}"));
    rig_run(&rig, 2 * RIG_SECOND);
    rig_kill(&rig, 0);
    rig_run(&rig, 30 * RIG_SECOND);
    disturb_followers(0, false);
    rig_start(&rig, 0);
    CU_ASSERT_TRUE(rig_await(&rig, 1, API "STREAM.INFO.S", "", "\"messages\":3,"));
    CU_ASSERT_TRUE(rig_await(&rig, 1, API "STREAM.INFO.O", "", "\"messages\":0,"));
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_new_consumer_starts_by_what_the_stream_keeps),
    UNIT_TEST(a_reset_keeps_a_message_whose_removal_fails),
    UNIT_TEST(a_repeated_delete_waits_for_the_first),
    UNIT_TEST(a_backup_has_no_write_that_fails),
    UNIT_TEST(a_store_that_cannot_reload_does_not_look_empty),
    UNIT_TEST(a_store_that_cannot_reload_fills_no_empty_replicas),
    UNIT_TEST(a_replicated_source_cuts_no_subject),
    UNIT_TEST(a_mirror_that_attaches_again_proposes_no_copy_twice),
    UNIT_TEST(a_mirror_acknowledges_no_uncommitted_copy_after_a_gap),
};
UNIT_MAIN("Uncommitted writes", tests)
