/* Settings and jobs that must not disappear unnoticed: `pin_settings`, the expiry before max_age, late acks,
 * and the counts of what is still lost. Each case runs on one server and with three replicas. */
#include "sim/cluster_rig.h"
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

static void configure_servers(const char *keys)
{
    rig.jetstream = keys;
    for (unsigned i = 0; i < rig.count; i++)
        NEED(rig_reload(&rig, i));
    rig_run(&rig, RIG_SECOND);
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

/* ---- pin_settings ---- */

#define ORDERED ",'metadata':{'midge.order_by':'subject','midge.consumers':'X'}"

ON_BOTH(a_server_key_pins_existing_settings)
{
    stream("CREATE", "S", ORDERED);
    consumer(DEAD(""));
    configure_servers("pin_settings: true");
    stream("CREATE", "S", ORDERED);
    consumer_of("S", "create", DEAD(""));
    CU_ASSERT_FALSE(reply_has("midge.pin"));
    crash();
    stream("UPDATE", "S", ",'max_msgs':9");
    CU_ASSERT(reply_has("midge.order_by") && reply_has("'midge.pin':'true'"));
    consumer(",'max_deliver':3");
    CU_ASSERT(reply_has("midge_dead_letter") && reply_has("'midge.pin':'true'"));
    CU_ASSERT_EQUAL(lines_with("an update has removed"), 0);
    consumer(",'metadata':{'midge.pin':'true'}");
    CU_ASSERT_FALSE(reply_has("dead_letter"));
}

ON_BOTH(a_server_key_pins_only_new_settings_that_do_not_object)
{
    configure_servers("pin_settings: true");
    stream("CREATE", "P", ",'metadata':{'a':'b'}");
    CU_ASSERT_FALSE(reply_has("midge.pin"));
    stream("CREATE", "S", DEAD(""));
    CU_ASSERT(reply_has("'midge.pin':'true'"));
    stream("CREATE", "S", DEAD(""));
    for (int i = 0; i < 2; i++) { /* It has its settings from the stream, and can go on following them. */
        consumer_of("S", "create", "");
        CU_ASSERT(reply_has("midge_dead_letter") && !reply_has("midge.pin"));
    }
    consumer_of("P", "", DEAD(",'midge.pin':'false'"));
    consumer_of("P", "", "");
    CU_ASSERT_FALSE(reply_has("midge"));
}

/* ---- limits ---- */

#define AUTO      DEAD(",'midge.expire_after':'auto'")
#define NO_LETTER "without a dead letter"

ON_BOTH(an_automatic_expiry_comes_before_max_age)
{
    stream("CREATE", "S", QUEUE);
    consumer(",'ack_wait':2" SECONDS AUTO);
    publish("s.a", 3);
    rig_run(&rig, 5 * RIG_SECOND);
    NEED(has_messages("D", 0));
    stream("UPDATE", "S", QUEUE ",'max_age':20" SECONDS);
    rig_run(&rig, 10 * RIG_SECOND);
    NEED(has_messages("D", 0));
    take(); /* Its ack wait ends after the others have expired. */
    rig_run(&rig, 4 * RIG_SECOND);
    CU_ASSERT(has_messages("D", 3) && has_messages("S", 0));
    stream("UPDATE", "S", QUEUE ",'max_age':55" SECONDS);
    publish("s.a", 2);
    CU_ASSERT_EQUAL(lines_with("midge.expire_after"), 0);
    crash();
    CU_ASSERT(has_messages("D", 5));
    CU_ASSERT_EQUAL(lines_with(NO_LETTER), 0);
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
        answer(first, "+ACK");
        answer(second, "+ACK");
        NEED(says(API "CONSUMER.DELETE.S.C", "", "success"));
        rig_run(&rig, 20 * RIG_SECOND);
        CU_ASSERT(has_messages("S", seed % 2 * 300 + 2));
        rig_close(&rig);
    }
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

ON_BOTH(a_start_that_applies_to_a_new_origin_is_counted)
{
    stream("CREATE", "S", "");
    publish("s.a", 5);
    stream("CREATE", "G", ",'sources':[{'name':'S','opt_start_seq':4}]");
    NEED(has_messages("G", 2));
    crash();
    CU_ASSERT(says(INFO "G", "", "'state'") && !reply_has("midge_skipped"));
    NEED(says(API "STREAM.DELETE.S", "", "success"));
    stream("CREATE", "S", "");
    publish("s.a", 4);
    CU_ASSERT(has_messages("G", 3) && reply_has("'midge_skipped_by_start':3"));
    CU_ASSERT_EQUAL(lines_with("opt_start_seq applies again"), 1);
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

static const struct unit_test tests[] = {
    UNIT_TEST(a_server_key_pins_existing_settings),
    UNIT_TEST(a_server_key_pins_only_new_settings_that_do_not_object),
    UNIT_TEST(an_automatic_expiry_comes_before_max_age),
    UNIT_TEST(an_automatic_expiry_yields_to_that_of_the_stream),
    UNIT_TEST(each_job_that_a_limit_removes_is_counted),
    UNIT_TEST(a_bucket_reports_replaced_and_expired_jobs_apart),
    UNIT_TEST(a_redrive_skips_a_job_with_a_late_ack),
    UNIT_TEST(a_redrive_into_a_work_queue_skips_it_too),
    UNIT_TEST(a_redrive_that_skips_a_job_frees_its_stopped_key),
    UNIT_TEST(an_ack_cancels_no_termination_and_no_later_failure),
    UNIT_TEST(acks_outlast_a_consumer_that_is_deleted_during_an_election),
    UNIT_TEST(refused_copies_are_counted),
    UNIT_TEST(a_start_that_applies_to_a_new_origin_is_counted),
    UNIT_TEST(quick_changes_of_a_filter_copy_no_job_twice),
};
UNIT_MAIN("Kept jobs", tests)
