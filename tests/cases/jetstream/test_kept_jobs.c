/* Settings and jobs that must not disappear unnoticed: omitted settings, max_age, power cuts, late acks,
 * and the counts of what is still lost. Each case runs on one server and with three replicas. */
#include "sim/cluster_rig.h"
#include "sim/sim_disk.h"
#include "unit.h"

#include <stdarg.h>

#define API        "$JS.API."
#define INFO       API "STREAM.INFO."
#define C_INFO     API "CONSUMER.INFO.S.C"
#define REDRIVE    API "CONSUMER.REDRIVE.S.C"
#define SECONDS    "000000000"
#define QUEUE      ",'retention':'workqueue'"
#define DEAD(more) ",'metadata':{'midge.dead_letter':'d.x'" more "}"
#define IMPATIENT  ",'max_deliver':1,'ack_wait':1" SECONDS
#define NEED       CU_ASSERT_TRUE_FATAL

static struct cluster_rig rig;
static FILE *log_file;
static char *logged;
static size_t log_size;

/* Formats a text in which ' stands for a double quote. The last eight results stay valid. */
__attribute__((format(printf, 1, 2))) static const char *text(const char *format, ...)
{
    static char room[8][600];
    static unsigned used;
    char *out = room[used++ % 8];
    va_list args;
    va_start(args, format);
    vsnprintf(out, sizeof room[0], format, args);
    va_end(args);
    for (char *at = out; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    return out;
}

static bool says(const char *subject, const char *body, const char *wanted)
{
    bool said = rig_await(&rig, 0, subject, body, text("%s", wanted));
    if (!said)
        printf("%u servers: %s lacks %s: %s\n", rig.count, subject, wanted, rig.reply);
    return said;
}

static bool reply_has(const char *wanted)
{
    return strstr(rig.reply, text("%s", wanted)) != NULL;
}

static unsigned lines_with(const char *wanted)
{
    unsigned found = 0;
    fflush(log_file);
    for (const char *at = logged; (at = strstr(at, wanted)) != NULL; at++)
        found++;
    return found;
}

/* The stream's subjects begin with the last letter of its name, in lower case. */
static void stream(const char *verb, const char *name, const char *more)
{
    NEED(says(text(API "STREAM.%s.%s", verb, name),
              text("{'name':'%s','subjects':['%c.>'],'num_replicas':%u%s}", name,
                   name[strlen(name) - 1] - 'A' + 'a', rig.count, more),
              "'state'"));
}

static void consumer_of(const char *name, const char *action, const char *more)
{
    NEED(says(
        text(API "CONSUMER.CREATE.%s.C", name),
        text("{'stream_name':'%s','action':'%s','config':{'durable_name':'C','ack_policy':'explicit'%s}}",
             name, action, more),
        "num_pending"));
}

static void consumer(const char *more)
{
    consumer_of("S", "", more);
}

static void publish(const char *subject, unsigned count)
{
    while (count-- > 0)
        NEED(rig_expect(&rig, 0, subject, "1", "\"seq\""));
}

struct job {
    char ack[128];
};

static struct job take(void)
{
    struct job j;
    NEED(says(API "CONSUMER.MSG.NEXT.S.C", "1", "$JS.ACK."));
    NEED(sscanf(strstr(rig.reply, "$JS.ACK."), "%127s", j.ack) == 1);
    return j;
}

static void answer(struct job j, const char *body)
{
    NEED(rig_expect(&rig, 0, j.ack, body, "MSG"));
}

static bool has_messages(const char *name, unsigned count)
{
    return says(text(INFO "%s", name), "", text("'messages':%u,", count));
}

static void crash(void)
{
    for (unsigned i = 0; i < rig.count; i++)
        rig_kill(&rig, i);
    for (unsigned i = 0; i < rig.count; i++)
        rig_start(&rig, i);
    NEED(says(INFO "S", "", "'messages'"));
    rig_run(&rig, 10 * RIG_SECOND);
}

static void on_both(void (*play)(void))
{
    for (unsigned count = 1; count <= 3; count += 2) {
        rig_open(&rig, 1, count, "");
        log_file = open_memstream(&logged, &log_size);
        sim_server_log(rig.servers[0], log_file);
        stream("CREATE", "D", "");
        play();
        rig_close(&rig);
        fclose(log_file);
        free(logged);
    }
}
#define ON_BOTH(name)              \
    static void play_##name(void); \
    static void name(void)         \
    {                              \
        on_both(play_##name);      \
    }                              \
    static void play_##name(void)

/* ---- settings that an update omits ---- */

#define ORDERED ",'metadata':{'midge.order_by':'subject','midge.consumers':'X','own':'1'}"

ON_BOTH(an_update_keeps_the_settings_that_it_omits)
{
    stream("CREATE", "S", ORDERED);
    consumer(DEAD(",'midge.expire_after':'1h'"));
    crash();
    stream("UPDATE", "S", ",'max_msgs':9");
    CU_ASSERT(reply_has("midge.order_by") && !reply_has("'own'") && !reply_has("midge.pin"));
    stream("CREATE", "S", ",'max_msgs':9");
    consumer(",'max_deliver':3");
    CU_ASSERT(reply_has("midge_dead_letter") && reply_has("'1h'") && !reply_has("midge.pin"));
    consumer_of("S", "create", ",'max_deliver':3");
    CU_ASSERT_EQUAL(lines_with("an update has removed"), 0);
}

ON_BOTH(an_empty_value_or_the_pin_removes_a_setting)
{
    stream("CREATE", "S", ORDERED);
    stream("UPDATE", "S", ",'metadata':{'midge.order_by':'','own':''}");
    CU_ASSERT(!reply_has("order_by") && reply_has("midge.consumers") && reply_has("'own':''"));
    consumer(DEAD(",'midge.expire_after':'1h','midge.order_by':''"));
    CU_ASSERT_FALSE(reply_has("order_by"));
    consumer(",'metadata':{'midge.expire_after':''}");
    CU_ASSERT(reply_has("midge_dead_letter") && !reply_has("expire_after"));
    consumer(",'metadata':{'midge.pin':'true'}");
    CU_ASSERT_FALSE(reply_has("dead_letter"));
    consumer(DEAD(",'midge.pin':'false'"));
    consumer("");
    CU_ASSERT_FALSE(reply_has("midge"));
}

ON_BOTH(an_update_keeps_no_command)
{
    stream("CREATE", "S", ",'metadata':{'midge.accept_loss':'5-6','midge.consumers':'X'}");
    stream("UPDATE", "S", "");
    CU_ASSERT(reply_has("midge.consumers") && !reply_has("accept_loss"));
    stream("UPDATE", "S", ",'metadata':{'midge.accept_loss':'5-6','midge.pin':'true'}");
    stream("UPDATE", "S", "");
    CU_ASSERT(reply_has("midge.pin") && !reply_has("accept_loss"));
}

ON_BOTH(a_consumer_follows_its_stream_unless_it_has_its_own_value)
{
    stream("CREATE", "S", DEAD(""));
    consumer("");
    stream("UPDATE", "S", ",'metadata':{'midge.dead_letter':'d.y'}");
    consumer("");
    CU_ASSERT(reply_has("'d.y'") && !reply_has("midge.pin"));
    consumer(",'metadata':{'midge.dead_letter':'d.own'}");
    consumer("");
    CU_ASSERT(reply_has("'d.own'"));
    consumer(",'metadata':{'midge.dead_letter':''}");
    CU_ASSERT(reply_has("'d.y'"));
}

/* ---- power cuts ---- */

static void cut_power(void)
{
    for (unsigned i = 0; i < rig.count; i++)
        sim_server_cut_off(rig.servers[i], SIM_END_POWER);
    for (unsigned i = 0; i < rig.count; i++)
        rig_kill(&rig, i);
    for (unsigned i = 0; i < rig.count; i++)
        rig_start(&rig, i);
}

static void a_job_outlasts_a_power_cut_of_a_stream_that_syncs_late(void)
{
    for (unsigned run = 0; run < 8; run++) {
        bool redrives = run % 2 != 0;
        rig_open(&rig, 1 + run, 1, "");
        stream("CREATE", "D", redrives ? "" : ",'persist_mode':'async'");
        stream("CREATE", "S", redrives ? QUEUE ",'persist_mode':'async'" : QUEUE);
        consumer(DEAD(""));
        publish("s.a", 5);
        for (unsigned i = 0; i < 5; i++)
            answer(take(), "+TERM");
        NEED(has_messages("S", 0));
        NEED(!redrives || (says(REDRIVE, "", "'redriven':5") && has_messages("D", 0)));
        rig_run(&rig, RIG_SECOND);
        cut_power();
        CU_ASSERT(has_messages(redrives ? "S" : "D", 5));
        rig_close(&rig);
    }
}

/* ---- limits ---- */

#define AUTO      DEAD(",'midge.expire_after':'auto'")
#define NO_LETTER "without a dead letter"
#define INTEREST  ",'retention':'interest'"
#define AGE(n)    ",'max_age':" #n SECONDS

static unsigned count_of(const char *name)
{
    unsigned count = 0;
    NEED(says(text(INFO "%s", name), "", "'messages'"));
    NEED(sscanf(strstr(rig.reply, "\"messages\":"), "\"messages\":%u", &count) == 1);
    return count;
}

static void second_consumer(const char *more)
{
    NEED(says(API "CONSUMER.CREATE.S.O",
              text("{'stream_name':'S','config':{'durable_name':'O','ack_policy':'explicit'%s}}", more),
              "num_pending"));
}

ON_BOTH(a_queue_keeps_a_job_until_max_age_and_then_makes_a_dead_letter)
{
    stream("CREATE", "S", QUEUE AGE(20));
    consumer(DEAD(""));
    publish("s.a", 3);
    rig_run(&rig, 19 * RIG_SECOND);
    const struct job slow = take();
    CU_ASSERT_EQUAL(count_of("D"), 0);
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT(count_of("D") == 2 && count_of("S") == 1);
    answer(slow, "-NAK");
    CU_ASSERT(has_messages("D", 3) && has_messages("S", 0));
    CU_ASSERT_EQUAL(lines_with(NO_LETTER), 0);
}

ON_BOTH(neither_a_restart_nor_an_update_expires_a_job_without_its_dead_letter)
{
    stream("CREATE", "S", QUEUE);
    consumer(DEAD(""));
    publish("s.a", 3);
    rig_run(&rig, 40 * RIG_SECOND);
    stream("UPDATE", "S", QUEUE AGE(20));
    CU_ASSERT(has_messages("D", 3));
    publish("s.a", 2);
    for (unsigned i = 0; i < rig.count; i++)
        rig_stop(&rig, i);
    rig_run(&rig, 60 * RIG_SECOND);
    for (unsigned i = 0; i < rig.count; i++)
        rig_start(&rig, i);
    CU_ASSERT(has_messages("D", 5) && has_messages("S", 0));
}

ON_BOTH(overdue_jobs_wait_for_their_dead_letters_and_delay_no_other_expiry)
{
    static const char *const retentions[] = {QUEUE AGE(5), INTEREST AGE(5)};
    for (unsigned i = 0; i < 2; i++) {
        NEED(says(API "STREAM.DELETE.D", "", "success"));
        stream("CREATE", "S", retentions[i]);
        consumer(",'filter_subject':'s.a','max_ack_pending':2" DEAD(""));
        second_consumer(i == 0 ? ",'filter_subject':'s.b'" : "");
        publish("s.a", 3);
        publish("s.b", 4);
        rig_run(&rig, 30 * RIG_SECOND);
        CU_ASSERT_EQUAL(count_of("S"), 3);
        publish("s.a", 1);
        answer(take(), "+ACK"); /* The expired jobs do not count against max_ack_pending. */
        crash();
        CU_ASSERT_EQUAL(count_of("S"), 3);
        stream("CREATE", "D", "");
        CU_ASSERT(has_messages("D", 3) && has_messages("S", 0));
        NEED(says(API "STREAM.DELETE.S", "", "success"));
    }
}

ON_BOTH(max_age_removes_the_jobs_of_a_consumer_that_opts_out)
{
    stream("CREATE", "S", QUEUE AGE(5));
    consumer(DEAD(",'midge.expire_after':'never'"));
    stream("CREATE", "KV_B", AGE(5));
    consumer_of("KV_B", "", DEAD(""));
    publish("s.a", 2);
    publish("b.a", 2);
    rig_run(&rig, 7 * RIG_SECOND);
    CU_ASSERT(count_of("S") == 0 && count_of("KV_B") == 0 && count_of("D") == 0);
}

ON_BOTH(a_plain_queue_delivers_no_job_that_expired_while_it_was_down)
{
    stream("CREATE", "S", QUEUE AGE(20));
    consumer("");
    publish("s.a", 2);
    for (unsigned i = 0; i < rig.count; i++)
        rig_stop(&rig, i);
    rig_run(&rig, 60 * RIG_SECOND);
    for (unsigned i = 0; i < rig.count; i++)
        rig_start(&rig, i);
    CU_ASSERT(rig.count > 1 ? has_messages("S", 0) : count_of("S") == 0);
    CU_ASSERT(says(API "CONSUMER.MSG.NEXT.S.C", "{\"no_wait\":true}", "404"));
}

ON_BOTH(a_limits_stream_gets_dead_letters_before_max_age_which_still_wins)
{
    stream("CREATE", "S", AGE(20));
    consumer(",'ack_wait':600" SECONDS DEAD(""));
    publish("s.a", 3);
    rig_run(&rig, 14 * RIG_SECOND);
    take(); /* Its worker never replies. */
    CU_ASSERT_EQUAL(count_of("D"), 0);
    rig_run(&rig, 5 * RIG_SECOND);
    CU_ASSERT(count_of("D") == 3 && count_of("S") == 3);
    NEED(says(API "STREAM.DELETE.D", "", "success"));
    publish("s.a", 1);
    rig_run(&rig, 21 * RIG_SECOND);
    CU_ASSERT_EQUAL(count_of("S"), 0);
}

static void expiry_begins_earlier_for_a_large_backlog(void)
{
    enum { JOBS = 20000 };
    rig_open(&rig, 1, 1, "");
    stream("CREATE", "D", ",'storage':'memory'");
    stream("CREATE", "S", ",'storage':'memory'" AGE(20));
    consumer(",'ack_wait':1" SECONDS DEAD(""));
    struct sim_client *publisher = rig_client(&rig, 0, false);
    for (unsigned i = 0; i < JOBS; i++)
        sim_client_send(publisher, "PUB s.a 1\r\n1\r\n");
    rig_run(&rig, 14 * RIG_SECOND);
    CU_ASSERT(count_of("D") > 0);
    rig_run(&rig, 7 * RIG_SECOND);
    CU_ASSERT(count_of("D") == JOBS && count_of("S") == 0);
    rig_close(&rig);
}

ON_BOTH(an_automatic_expiry_yields_to_that_of_the_stream)
{
    stream("CREATE", "S", DEAD(",'midge.expire_after':'1h'"));
    consumer(AUTO);
    CU_ASSERT(reply_has("'midge.expire_after':'1h'"));
}

ON_BOTH(each_job_that_a_limit_removes_is_counted)
{
    stream("CREATE", "S", ",'max_msgs':2");
    consumer(",'filter_subject':'s.a'" DEAD(""));
    publish("s.a", 2);
    answer(take(), "+ACK");
    take();
    publish("s.a", 4);
    publish("s.b", 5);
    CU_ASSERT(says(C_INFO, "", "'evicted':5,"));
    CU_ASSERT_EQUAL(lines_with(NO_LETTER), 1);
}

ON_BOTH(a_bucket_reports_replaced_and_expired_jobs_apart)
{
    stream("CREATE", "KV_B", ",'max_msgs_per_subject':1,'max_age':5" SECONDS);
    consumer_of("KV_B", "", DEAD(""));
    publish("b.a", 4);
    CU_ASSERT(says(API "CONSUMER.INFO.KV_B.C", "", "'evicted':3,"));
    CU_ASSERT_EQUAL(lines_with(NO_LETTER), 1);
    CU_ASSERT(says(API "CONSUMER.INFO.KV_B.C", "", "'evicted':4,"));
    CU_ASSERT_EQUAL(lines_with(NO_LETTER), 2); /* The notice of the first does not delay this warning. */
}

/* ---- late acks ---- */

static void skip_a_finished_job(const char *retention, const char *settings)
{
    stream("CREATE", "S", retention);
    consumer(settings);
    publish("s.a", 1);
    publish("s.b", 1);
    const struct job slow = take();
    take();
    NEED(has_messages("D", 2));
    rig_run(&rig, RIG_SECOND);
    publish("s.a", 1);
    answer(slow, "+ACK");
    crash();
    CU_ASSERT(says(REDRIVE, "", "'redriven'") && reply_has("'redriven':1,") && reply_has("'skipped':1,"));
    CU_ASSERT(has_messages("D", 0));
    CU_ASSERT(says(C_INFO, "", "'num_pending':2,"));
    answer(take(), "+ACK");
    answer(take(), "+ACK");
}

ON_BOTH(a_redrive_skips_a_job_with_a_late_ack)
{
    skip_a_finished_job("", IMPATIENT DEAD(""));
}

ON_BOTH(a_redrive_into_a_work_queue_skips_it_too)
{
    skip_a_finished_job(QUEUE, IMPATIENT DEAD(""));
}

ON_BOTH(a_redrive_that_skips_a_job_frees_its_stopped_key)
{
    skip_a_finished_job("", IMPATIENT DEAD(",'midge.order_by':'subject','midge.stop_key':'true'"));
}

ON_BOTH(an_ack_cancels_no_termination_and_no_later_failure)
{
    stream("CREATE", "S", "");
    consumer(IMPATIENT DEAD(""));
    publish("s.a", 2);
    const struct job failed = take(), done = take();
    answer(failed, "+TERM");
    answer(done, "+ACK");
    NEED(has_messages("D", 1));
    answer(failed, "+ACK");
    answer(done, "+ACK");
    NEED(says(API "CONSUMER.RESET.S.C", "{\"seq\":2}", "reset_seq"));
    take();
    NEED(has_messages("D", 2));
    CU_ASSERT(says(REDRIVE, "", "'redriven'") && reply_has("'redriven':2,") && !reply_has("skipped"));
}

ON_BOTH(an_ack_deletes_the_dead_letter_of_a_redriven_job_that_has_left_its_stream)
{
    stream("CREATE", "S", AGE(20));
    consumer(",'ack_wait':600" SECONDS DEAD(""));
    publish("s.a", 2);
    answer(take(), "+TERM");
    answer(take(), "+TERM");
    NEED(has_messages("D", 2) && says(REDRIVE, "", "'redriven':2"));
    const struct job done = take(), failed = take();
    NEED(has_messages("S", 0));
    crash();
    answer(done, "+ACK");
    answer(failed, "+TERM");
    rig_run(&rig, 5 * RIG_SECOND);
    CU_ASSERT_EQUAL(count_of("D"), 1);
    CU_ASSERT(says(REDRIVE, "", "'redriven':1,"));
}

ON_BOTH(a_confirmed_ack_leaves_no_dead_letter_if_its_consumer_is_deleted)
{
    stream("CREATE", "S", AGE(3600));
    consumer(DEAD(""));
    publish("s.a", 1);
    answer(take(), "+TERM");
    NEED(has_messages("D", 1) && says(REDRIVE, "", "'redriven':1"));
    const struct job done = take();
    struct sim_client *worker = rig_client(&rig, 0, false);
    sim_client_send(worker, "PUB %s _A.1 0\r\n\r\n", done.ack);
    sim_client_expect(worker, "MSG _A.1");
    sim_client_send(worker, "PUB " INFO "D _A.2 0\r\n\r\nPUB " API "CONSUMER.DELETE.S.C _A.3 0\r\n\r\n");
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_EQUAL(sim_client_count(worker, "\"messages\":0,"), 1);
    CU_ASSERT_EQUAL(count_of("D"), 0);
}

ON_BOTH(a_redrive_gives_another_consumer_no_backlog)
{
    stream("CREATE", "S", INTEREST);
    consumer(DEAD(""));
    second_consumer("");
    publish("s.a", 2);
    answer(take(), "+TERM");
    answer(take(), "+TERM");
    NEED(has_messages("D", 2) && says(API "STREAM.PURGE.S", "", "success"));
    publish("s.b", 1); /* The other consumer has not read this one. */
    answer(take(), "+ACK");
    NEED(says(REDRIVE, "", "'redriven':2"));
    for (unsigned i = 0; i < 2; i++) {
        CU_ASSERT(says(API "CONSUMER.INFO.S.O", "", "'num_pending':1,"));
        answer(take(), "+ACK");
        CU_ASSERT(has_messages("S", 2 - i));
        crash();
    }
}

/* ---- pauses ---- */

ON_BOTH(a_pause_suspends_the_inactivity_timer)
{
    stream("CREATE", "S", "");
    consumer(",'inactive_threshold':10" SECONDS);
    NEED(says(API "CONSUMER.PAUSE.S.C", "{\"pause_until\":\"2200-01-01T00:00:00Z\"}", "\"paused\":true"));
    rig_run(&rig, 39 * RIG_SECOND);
    NEED(says(API "CONSUMER.PAUSE.S.C", "", "\"paused\":false"));
    rig_run(&rig, 9 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, 0, C_INFO, "", "num_pending"));
    CU_ASSERT(says(C_INFO, "", "consumer not found"));
}

/* ---- elections ---- */

static void acks_outlast_a_consumer_that_is_deleted_during_an_election(void)
{
    for (unsigned seed = 1; seed <= 4; seed++) {
        rig_open(&rig, seed, 3, "");
        stream("CREATE", "S", QUEUE);
        consumer(seed % 2 == 0 ? "" : ",'filter_subject':'s.a'");
        publish("s.b", seed % 2 * 300);
        publish("s.a", 4);
        NEED(rig_lead_meta(&rig, 0) && rig_lead(&rig, 1) && rig_lead_consumer(&rig, 0, "C"));
        take(); /* This job stays pending, and the last one is never delivered. */
        const struct job first = take(), second = take();
        rig_isolate(&rig, 1, true);
        sim_client_send(rig_client(&rig, 0, false), "PUB %s 0\r\n\r\nPUB %s 0\r\n\r\n", first.ack,
                        second.ack);
        rig_run(&rig, 100 * RIG_MS);
        NEED(says(API "CONSUMER.DELETE.S.C", "", "success"));
        rig_run(&rig, 20 * RIG_SECOND);
        CU_ASSERT(has_messages("S", seed % 2 * 300 + 2));
        rig_close(&rig);
    }
}

static void a_queue_confirms_an_ack_after_it_has_removed_the_job(void)
{
    for (unsigned seed = 1; seed <= 2; seed++) {
        rig_open(&rig, seed, 3, "");
        stream("CREATE", "S", seed == 1 ? QUEUE : INTEREST);
        consumer("");
        publish("s.a", 2);
        NEED(rig_lead_meta(&rig, 0) && rig_lead(&rig, 1) && rig_lead_consumer(&rig, 0, "C"));
        const struct job done = take();
        rig_isolate(&rig, 1, true);
        CU_ASSERT_PTR_NOT_NULL(strstr(rig_request(&rig, 0, false, done.ack, "", 25 * RIG_SECOND), "MSG"));
        NEED(says(API "CONSUMER.DELETE.S.C", "", "success"));
        consumer("");
        rig_isolate(&rig, 1, false);
        crash();
        CU_ASSERT(says(API "STREAM.MSG.GET.S", "{\"seq\":1}", "no message found"));
        CU_ASSERT_EQUAL(count_of("S"), seed == 1 ? 1 : 0);
        rig_close(&rig);
    }
}

static void a_full_queue_has_room_once_an_ack_is_confirmed(void)
{
    rig_open(&rig, 1, 3, "");
    stream("CREATE", "S", QUEUE ",'max_msgs':1,'discard':'new'");
    consumer("");
    NEED(rig_lead(&rig, 1) && rig_lead_consumer(&rig, 0, "C"));
    publish("s.a", 1);
    const struct job done = take();
    rig_stall(&rig, 0, 1, true); /* The stream's leader learns of the ack late. */
    struct sim_client *worker = rig_client(&rig, 0, false);
    sim_client_send(worker, "PUB %s _A.1 0\r\n\r\n", done.ack);
    rig_run(&rig, 500 * RIG_MS);
    CU_ASSERT_EQUAL(sim_client_count(worker, "MSG _A.1"), 0);
    rig_stall(&rig, 0, 1, false);
    sim_client_expect(worker, "MSG _A.1");
    CU_ASSERT(rig_expect(&rig, 1, "s.a", "1", "\"seq\":2"));
    rig_close(&rig);
}

/* ---- keys ---- */

#define BY_SUBJECT ",'ack_wait':60" SECONDS ",'metadata':{'midge.order_by':'subject'}"

static void a_crash_repeats_no_message_of_a_key_that_has_gone_on(void)
{
    rig_open(&rig, 1, 1, "");
    stream("CREATE", "S", "");
    consumer(",'ack_wait':1" SECONDS ",'metadata':{'midge.order_by':'subject'}");
    publish("s.a", 2);
    const struct job first = take();
    rig_run(&rig, 500 * RIG_MS);
    struct sim_client *worker = rig_client(&rig, 0, false);
    sim_client_send(worker, "PUB %s 0\r\n\r\nPUB " API "CONSUMER.MSG.NEXT.S.C _A.1 0\r\n\r\n", first.ack);
    sim_client_expect(worker, "$JS.ACK.S.C.1.2.");
    crash();
    unsigned seq = 0;
    CU_ASSERT(sscanf(take().ack, "$JS.ACK.S.C.%*u.%u", &seq) == 1 && seq == 2);
    rig_close(&rig);
}

static bool has_nothing_to_deliver(void)
{
    return says(API "CONSUMER.MSG.NEXT.S.C", "{\"no_wait\":true}", "MSG") && reply_has("404");
}

ON_BOTH(a_removed_message_holds_its_key_while_a_worker_has_it)
{
    stream("CREATE", "S", ",'max_msgs_per_subject':1");
    consumer(BY_SUBJECT);
    publish("s.a", 1);
    const struct job replaced = take();
    publish("s.a", 1);
    CU_ASSERT(has_nothing_to_deliver());
    CU_ASSERT(says(API "CONSUMER.INFO.S.C", "", "'num_ack_pending'") && reply_has("'num_ack_pending':0,"));
    rig_run(&rig, RIG_SECOND);
    crash();
    CU_ASSERT(has_nothing_to_deliver());
    publish("s.b", 1);
    answer(take(), "+ACK");
    answer(replaced, "+ACK");
    take(); /* This worker never replies. */
    publish("s.a", 1);
    CU_ASSERT(has_nothing_to_deliver());
    rig_run(&rig, 61 * RIG_SECOND);
    CU_ASSERT_PTR_NOT_NULL(strstr(take().ack, "$JS.ACK.S.C.1.4."));
}

/* ---- redriven messages that are stored again ---- */

ON_BOTH(a_redriven_message_is_not_the_last_of_its_subject)
{
    static const char *const policies[] = {"last", "last_per_subject"};
    stream("CREATE", "S", ",'allow_direct':true");
    consumer(DEAD(""));
    publish("s.a", 2);
    answer(take(), "+TERM");
    NEED(has_messages("D", 1) && says(API "STREAM.MSG.DELETE.S", "{\"seq\":1}", "success"));
    NEED(says(REDRIVE, "", "'redriven':1,"));
    crash();
    CU_ASSERT(says(API "STREAM.MSG.GET.S", "{\"last_by_subj\":\"s.a\"}", "'seq'") && reply_has("'seq':2,"));
    CU_ASSERT(says(API "DIRECT.GET.S.s.a", "", "Nats-Sequence") && reply_has("Nats-Sequence: 2"));
    CU_ASSERT(says(API "DIRECT.GET.S", "{\"multi_last\":[\"s.>\"]}", "Nats-Sequence") &&
              reply_has("Nats-Sequence: 2"));
    for (unsigned i = 0; i < 2; i++) {
        second_consumer(text(",'filter_subject':'s.*','deliver_policy':'%s'", policies[i]));
        CU_ASSERT(reply_has("'num_pending':1,"));
        CU_ASSERT(says(API "CONSUMER.MSG.NEXT.S.O", "{\"no_wait\":true}", "MSG") &&
                  reply_has("$JS.ACK.S.O.1.2.1."));
        NEED(says(API "CONSUMER.DELETE.S.O", "", "success"));
    }
    static const char header[] = "NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: 2\r\n\r\n";
    struct sim_client *writer = rig_client(&rig, 0, false);
    sim_client_send(writer, "HPUB s.a _A.1 %zu %zu\r\n%s\r\n", strlen(header), strlen(header), header);
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_EQUAL(sim_client_count(writer, "\"seq\":4"), 1);
}

ON_BOTH(a_redrive_counts_the_dead_letters_from_before_a_rename)
{
    static const char header[] = "NATS/1.0\r\nNats-Msg-Id: formerly.S.C.1\r\nMidge-Dead-Letter-Stream: S\r\n"
                                 "Midge-Dead-Letter-Consumer: C\r\nMidge-Dead-Letter-Subject: s.a\r\n\r\n";
    stream("CREATE", "S", "");
    consumer(DEAD(""));
    sim_client_send(rig_client(&rig, 0, false), "HPUB d.x %zu %zu\r\n%s\r\n", strlen(header), strlen(header),
                    header);
    publish("d.x", 1);
    NEED(has_messages("D", 2));
    CU_ASSERT(says(REDRIVE, "", "'redriven':0,") && reply_has("'left':1,") && reply_has("another account"));
}

/* ---- copies between streams ---- */

ON_BOTH(refused_copies_are_counted)
{
    stream("CREATE", "R", ",'allow_msg_counter':true");
    stream("CREATE", "S", ",'republish':{'src':'s.a','dest':'r.a'}");
    NEED(rig_expect(&rig, 0, "r.a", "", "error")); /* This publisher learns of it. */
    CU_ASSERT(says(INFO "R", "", "'state'") && !reply_has("midge_refused"));
    publish("s.a", 5);
    CU_ASSERT(says(INFO "R", "", "'midge_refused_copies':5"));
    sim_client_send(rig_client(&rig, 0, false), "SUB r.b 9\r\n");
    consumer(",'deliver_subject':'r.b','max_deliver':1");
    CU_ASSERT(says(INFO "R", "", "'midge_refused_copies':10"));
    CU_ASSERT_EQUAL(lines_with("has refused a message"), 1);
}

static void source_filter(const char *verb, const char *filter)
{
    stream(verb, "G", text(",'sources':[{'name':'S','filter_subject':'%s'}]", filter));
}

ON_BOTH(quick_changes_of_a_filter_copy_no_job_twice)
{
    static const char *const lasts[] = {"s.*", "s.a"};
    static const int pauses[] = {0, 20, 300, 1500, 4000};
    for (unsigned n = 0; n < 20; n++) {
        stream("CREATE", "S", QUEUE);
        source_filter("CREATE", "s.a");
        rig_run(&rig, 3 * RIG_SECOND);
        publish("s.a", 3);
        rig_run(&rig, 20 * RIG_MS);
        source_filter("UPDATE", "s.b");
        rig_run(&rig, pauses[n / 4] * RIG_MS);
        if (n % 4 >= 2)
            crash();
        source_filter("UPDATE", lasts[n % 2]);
        rig_run(&rig, 15 * RIG_SECOND);
        publish("s.a", 1);
        rig_run(&rig, 5 * RIG_SECOND);
        CU_ASSERT(has_messages("G", 4));
        CU_ASSERT(has_messages("S", 0));
        NEED(says(API "STREAM.DELETE.G", "", "success") && says(API "STREAM.DELETE.S", "", "success"));
    }
}

/* ---- removals and outages that a consumer does not see ---- */

ON_BOTH(a_message_that_expires_while_its_consumer_is_down_holds_its_key)
{
    stream("CREATE", "S", AGE(5));
    consumer(",'ack_wait':600" SECONDS ",'metadata':{'midge.order_by':'subject'}");
    publish("s.a", 1);
    const struct job expired = take();
    rig_run(&rig, RIG_SECOND);
    for (unsigned i = 0; i < rig.count; i++)
        rig_kill(&rig, i);
    rig_run(&rig, 10 * RIG_SECOND);
    for (unsigned i = 0; i < rig.count; i++)
        rig_start(&rig, i);
    NEED(has_messages("S", 0));
    stream("UPDATE", "S", "");
    publish("s.a", 1);
    publish("s.b", 1);
    CU_ASSERT_PTR_NOT_NULL(strstr(take().ack, "$JS.ACK.S.C.1.3."));
    CU_ASSERT(has_nothing_to_deliver());
    answer(expired, "+ACK");
    CU_ASSERT_PTR_NOT_NULL(strstr(take().ack, "$JS.ACK.S.C.1.2."));
}

static struct job take_redriven(unsigned letters)
{
    stream("CREATE", "S", AGE(3600));
    consumer(",'ack_wait':600" SECONDS DEAD(""));
    publish("s.a", letters);
    for (unsigned i = 0; i < letters; i++)
        answer(take(), "+TERM");
    NEED(has_messages("D", letters) && says(REDRIVE, "{\"max\":1}", "'redriven':1"));
    return take();
}

ON_BOTH(an_ack_is_confirmed_during_a_redrive_once_its_dead_letter_is_gone)
{
    const struct job done = take_redriven(20);
    struct sim_client *worker = rig_client(&rig, 0, false);
    sim_client_send(worker, "PUB " REDRIVE " _A.1 15\r\n{\"start_seq\":2}\r\nPUB %s _A.2 0\r\n\r\n",
                    done.ack);
    sim_client_expect(worker, "MSG _A.2");
    CU_ASSERT(rig_expect(&rig, 0, API "STREAM.MSG.GET.D", "{\"seq\":1}", "no message found"));
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT(says(C_INFO, "", "'num_pending':19,") && count_of("D") == 19);
}

static void an_ack_is_not_confirmed_while_its_dead_letter_cannot_be_deleted(void)
{
    rig_open(&rig, 1, 1, "");
    stream("CREATE", "D", "");
    const struct job done = take_redriven(1);
    rig_stop(&rig, 0);
    struct sim_disk *disk = sim_server_disk(rig.servers[0]);
    sim_disk_fail(disk,
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_LIST), .path = "*/D/msgs", .error = -EACCES});
    rig_start(&rig, 0);
    for (unsigned i = 0; i < 2; i++)
        CU_ASSERT_FALSE(rig_expect(&rig, 0, done.ack, "", "MSG"));
    rig_stop(&rig, 0);
    sim_disk_heal(disk);
    rig_start(&rig, 0);
    answer(done, "+ACK");
    CU_ASSERT_EQUAL(count_of("D"), 0);
    rig_close(&rig);
}

ON_BOTH(an_ack_is_confirmed_if_nobody_may_delete_its_dead_letter)
{
    const struct job job = take_redriven(1);
    stream("UPDATE", "D", ",'deny_delete':true");
    answer(job, "+ACK");
    CU_ASSERT_EQUAL(count_of("D"), 1);
    CU_ASSERT(says(REDRIVE, "", "so nothing was redriven"));
    CU_ASSERT(says(C_INFO, "", "'num_ack_pending':0,"));
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_update_keeps_the_settings_that_it_omits),
    UNIT_TEST(an_empty_value_or_the_pin_removes_a_setting),
    UNIT_TEST(an_update_keeps_no_command),
    UNIT_TEST(a_consumer_follows_its_stream_unless_it_has_its_own_value),
    UNIT_TEST(a_job_outlasts_a_power_cut_of_a_stream_that_syncs_late),
    UNIT_TEST(a_queue_keeps_a_job_until_max_age_and_then_makes_a_dead_letter),
    UNIT_TEST(neither_a_restart_nor_an_update_expires_a_job_without_its_dead_letter),
    UNIT_TEST(overdue_jobs_wait_for_their_dead_letters_and_delay_no_other_expiry),
    UNIT_TEST(max_age_removes_the_jobs_of_a_consumer_that_opts_out),
    UNIT_TEST(a_plain_queue_delivers_no_job_that_expired_while_it_was_down),
    UNIT_TEST(a_limits_stream_gets_dead_letters_before_max_age_which_still_wins),
    UNIT_TEST(expiry_begins_earlier_for_a_large_backlog),
    UNIT_TEST(an_automatic_expiry_yields_to_that_of_the_stream),
    UNIT_TEST(each_job_that_a_limit_removes_is_counted),
    UNIT_TEST(a_bucket_reports_replaced_and_expired_jobs_apart),
    UNIT_TEST(a_redrive_skips_a_job_with_a_late_ack),
    UNIT_TEST(a_redrive_into_a_work_queue_skips_it_too),
    UNIT_TEST(a_redrive_that_skips_a_job_frees_its_stopped_key),
    UNIT_TEST(an_ack_cancels_no_termination_and_no_later_failure),
    UNIT_TEST(an_ack_deletes_the_dead_letter_of_a_redriven_job_that_has_left_its_stream),
    UNIT_TEST(a_confirmed_ack_leaves_no_dead_letter_if_its_consumer_is_deleted),
    UNIT_TEST(a_redrive_gives_another_consumer_no_backlog),
    UNIT_TEST(a_pause_suspends_the_inactivity_timer),
    UNIT_TEST(acks_outlast_a_consumer_that_is_deleted_during_an_election),
    UNIT_TEST(a_queue_confirms_an_ack_after_it_has_removed_the_job),
    UNIT_TEST(a_full_queue_has_room_once_an_ack_is_confirmed),
    UNIT_TEST(a_crash_repeats_no_message_of_a_key_that_has_gone_on),
    UNIT_TEST(a_removed_message_holds_its_key_while_a_worker_has_it),
    UNIT_TEST(a_redriven_message_is_not_the_last_of_its_subject),
    UNIT_TEST(a_redrive_counts_the_dead_letters_from_before_a_rename),
    UNIT_TEST(refused_copies_are_counted),
    UNIT_TEST(quick_changes_of_a_filter_copy_no_job_twice),
    UNIT_TEST(a_message_that_expires_while_its_consumer_is_down_holds_its_key),
    UNIT_TEST(an_ack_is_confirmed_during_a_redrive_once_its_dead_letter_is_gone),
    UNIT_TEST(an_ack_is_not_confirmed_while_its_dead_letter_cannot_be_deleted),
    UNIT_TEST(an_ack_is_confirmed_if_nobody_may_delete_its_dead_letter),
};
UNIT_MAIN("Kept jobs", tests)
