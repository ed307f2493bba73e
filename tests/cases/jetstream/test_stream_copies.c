/* Internal copies, pinned settings and absent consumers, each on one server and with three replicas. */
#include "delivery/targets.h"
#include "jetstream/config/copy_rules.h"
#include "sim/cluster_rig.h"
#include "unit.h"

#include <midge/headers.h>
#include <stdarg.h>

#define API   "$JS.API."
#define INFO  API "STREAM.INFO."
#define DEAD  ",'metadata':{'midge.dead_letter':'d.x'}"
#define QUEUE ",'retention':'workqueue'"

static struct cluster_rig rig;

/* Formats a text in which ' stands for a double quote. The last four results stay valid. */
__attribute__((format(printf, 1, 2))) static const char *text(const char *format, ...)
{
    static char room[4][1200];
    static unsigned used;
    char *out = room[used++ % 4];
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
    return rig_await(&rig, 0, subject, body, text("%s", wanted));
}

static bool stream(const char *verb, char name, const char *more, const char *wanted)
{
    return says(text(API "STREAM.%s.%c", verb, name),
                text("{'name':'%c','subjects':['%c.>'],'num_replicas':%u%s}", name, name - 'A' + 'a',
                     rig.count, more),
                wanted);
}

static void create(char name, const char *more)
{
    CU_ASSERT_FATAL(stream("CREATE", name, more, "did_create"));
}

static bool consumer(const char *more, const char *wanted)
{
    return says(API "CONSUMER.CREATE.S.C",
                text("{'stream_name':'S','config':{'durable_name':'C','ack_policy':'explicit'%s}}", more),
                wanted);
}

static void publish(const char *subject, const char *lines)
{
    size_t size = sizeof "NATS/1.0\r\n\r\n\r\n" - 1 + strlen(lines);
    sim_client_send(rig.clients[0][0], "HPUB %s %zu %zu\r\nNATS/1.0\r\n%s\r\n\r\n\r\n", subject, size, size,
                    lines);
}

static void answer_next(const char *ack)
{
    char to[128];
    CU_ASSERT_FATAL(says(API "CONSUMER.MSG.NEXT.S.C", "1", "$JS.ACK."));
    CU_ASSERT_FATAL(sscanf(strstr(rig.reply, "$JS.ACK."), "%127s", to) == 1);
    CU_ASSERT(rig_expect(&rig, 0, to, text("%s", ack), "MSG"));
}

static void crash(void)
{
    for (unsigned i = 0; i < rig.count; i++)
        rig_kill(&rig, i);
    for (unsigned i = 0; i < rig.count; i++)
        rig_start(&rig, i);
    CU_ASSERT_FATAL(says(INFO "S", "", "'messages'"));
    rig_run(&rig, 10 * RIG_SECOND);
}

static void on_both(void (*play)(void))
{
    for (unsigned count = 1; count <= 3; count += 2) {
        rig_open(&rig, 1, count, "");
        play();
        rig_close(&rig);
    }
}
#define ON_BOTH(name)              \
    static void play_##name(void); \
    static void name(void)         \
    {                              \
        on_both(play_##name);      \
    }                              \
    static void play_##name(void)

static void no_copy_keeps_a_condition_or_a_batch(void)
{
    const struct stream_config to = {.allow_atomic = true};
    for (enum copy_kind kind = COPY_SCHEDULE; kind < COPY_KINDS; kind++) {
        CU_ASSERT(copy_action_for(kind, SLICE_LIT("Nats-Batch-Id: b"), &to) != COPY_KEEP);
        CU_ASSERT(copy_action_for(kind, SLICE_LIT("Nats-Expected-Stream: S"), &to) != COPY_KEEP);
        CU_ASSERT(copy_action_for(kind, SLICE_LIT("Customer: 7"), &to) == COPY_KEEP);
    }
}

ON_BOTH(a_republished_part_of_a_batch_is_stored)
{
    create('R', ",'allow_atomic':true");
    create('S', ",'allow_atomic':true,'republish':{'src':'s.a','dest':'r.a'}");
    publish("s.a", "Nats-Batch-Id: b\r\nNats-Batch-Sequence: 1");
    publish("s.b", "Nats-Batch-Id: b\r\nNats-Batch-Sequence: 2\r\nNats-Batch-Commit: 1");
    CU_ASSERT(says(INFO "R", "", "'messages':1,"));
    crash();
    CU_ASSERT(says(INFO "R", "", "'messages':1,"));
}

ON_BOTH(a_republish_loop_ends)
{
    create('S', ",'max_msgs':30,'republish':{'src':'*.self','dest':'$1.self'}");
    create('A', ",'max_msgs':30,'republish':{'src':'a.>','dest':'b.x.>','headers_only':true}");
    create('B', ",'max_msgs':30,'republish':{'src':'b.>','dest':'a.>'}");
    for (int round = 1; round <= 2; round++) {
        publish("s.self", "A: b");
        publish("a.x", "A: b");
        rig_run(&rig, RIG_SECOND);
        CU_ASSERT(says(INFO "S", "", text("'last_seq':%d,", 9 * round)));
        CU_ASSERT(says(INFO "A", "", text("'last_seq':%d,", 9 * round)));
        CU_ASSERT(says(INFO "B", "", text("'last_seq':%d,", 8 * round)));
        crash();
    }
}

ON_BOTH(a_job_that_a_client_retries_often_is_republished)
{
#define THRICE(x) x x x
    static const char hdr[] = "NATS/1.0\r\n" THRICE(THRICE("Nats-Stream: S\r\n")) "\r\n";
    create('R', "");
    create('S', ",'republish':{'src':'s.a','dest':'r.a'}");
    sim_client_send(rig.clients[0][0], "HPUB s.a ack %zu %zu\r\n%s\r\n", strlen(hdr), strlen(hdr), hdr);
    CU_ASSERT(says(INFO "R", "", "'messages':1,"));
}

ON_BOTH(a_large_job_keeps_its_reason_and_is_redriven)
{
    create('S', QUEUE ",'max_msg_size':1024");
    CU_ASSERT(consumer(DEAD, "num_pending") && rig_publish(&rig, 0, 1, 1, 1, 1000));
    answer_next("+TERM out of stock");
    crash();
    create('D', ",'allow_direct':true");
    CU_ASSERT(says(API "DIRECT.GET.D.d.x", "", "Detail: out of stock") &&
              says(INFO "S", "", "'messages':0,"));
    CU_ASSERT(says(API "CONSUMER.REDRIVE.S.C", "", "'redriven':1,"));
}

ON_BOTH(a_schedule_outlasts_a_redrive_and_fires_once)
{
    create('D', "");
    create('S', QUEUE ",'allow_msg_schedules':true");
    CU_ASSERT(consumer(DEAD, "num_pending"));
    publish("s.plan", "Nats-Schedule: @every 60s\r\nNats-Schedule-Target: s.job");
    answer_next("+TERM");
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT(says(API "CONSUMER.REDRIVE.S.C", "", "'redriven':1,"));
    answer_next("+ACK");
    rig_run(&rig, 60 * RIG_SECOND);
    answer_next("+ACK");
    rig_run(&rig, 2 * RIG_SECOND);
    crash();
    CU_ASSERT(says(INFO "S", "", "'last_seq':3,"));
}

ON_BOTH(a_cancelled_schedule_stays_cancelled)
{
    create('S', ",'allow_msg_schedules':true,'allow_msg_ttl':true");
    publish("s.plan", "Nats-Schedule: @every 8s\r\nNats-Schedule-Target: s.job");
    publish("s.plan", "Nats-TTL: 1");
    rig_run(&rig, 4 * RIG_SECOND);
    crash();
    CU_ASSERT(says(INFO "S", "", "'last_seq':2,"));
}

ON_BOTH(a_marker_takes_the_place_of_its_message)
{
    create('S',
           ",'max_msgs':2,'max_msg_size':40,'allow_msg_ttl':true,'subject_delete_marker_ttl':2000000000");
    publish("s.kept", "A: b");
    publish("s.gone", "Nats-TTL: 2");
    rig_run(&rig, 3 * RIG_SECOND);
    CU_ASSERT(says(INFO "S", "", "'last_seq':3,") && strstr(rig.reply, "\"first_seq\":1,") != NULL);
}

ON_BOTH(a_purge_resets_a_busy_counter)
{
    create('S', ",'allow_msg_counter':true,'allow_direct':true");
    publish("s.n", "Nats-Incr: -1000000");
    for (unsigned i = 0; i < 600; i++) {
        if (i == 100)
            sim_client_send(rig.clients[0][0], "PUB " API "STREAM.PURGE.S _A.p 0\r\n\r\n");
        publish("s.n", "Nats-Incr: +1");
        rig_run(&rig, RIG_SECOND / 5000);
    }
    rig_run(&rig, RIG_SECOND / 5);
    CU_ASSERT(rig_expect(&rig, 0, INFO "S", "", "\"last_seq\":601,"));
    CU_ASSERT(says(API "DIRECT.GET.S.s.n", "", "'val'") && strstr(rig.reply, "\"val\":\"-") == NULL);
}

ON_BOTH(pinned_settings_outlast_updates)
{
    create('S', ",'metadata':{'midge.pin':'true','midge.order_by':'subject','midge.consumers':'X','a':'b'}");
    CU_ASSERT(stream("UPDATE", 'S', "", "midge.order_by") && strstr(rig.reply, "\"a\":") == NULL);
    CU_ASSERT(stream("CREATE", 'S', "", "midge.order_by"));
    CU_ASSERT(stream("UPDATE", 'S', ",'metadata':{'midge.pin':'yes'}", "must be"));
    CU_ASSERT(stream("UPDATE", 'S', ",'metadata':{'midge.pin':'true'}", "created") &&
              strstr(rig.reply, "order_by") == NULL);
    CU_ASSERT(consumer(",'metadata':{'midge.pin':'true','midge.dead_letter':'d.x'}", "num_pending"));
    crash();
    CU_ASSERT(consumer(",'max_deliver':3", "midge_dead_letter"));
    CU_ASSERT(consumer(",'metadata':{'midge.pin':'1'}", "must be"));
    CU_ASSERT(consumer(",'metadata':{'midge.pin':'false','midge.dead_letter':'d.x'}", "midge_dead_letter"));
    CU_ASSERT(consumer("", "num_pending") && strstr(rig.reply, "dead_letter") == NULL);
}

static bool worker_starts(const char *more, const char *wanted)
{
    return says(API "CONSUMER.CREATE.S.C",
                text("{'stream_name':'S','action':'create','config':{'durable_name':'C',"
                     "'ack_policy':'explicit'%s}}",
                     more),
                wanted);
}

ON_BOTH(a_create_stays_idempotent_when_the_streams_settings_change)
{
    create('S', ",'metadata':{'midge.order_by':'subject'}");
    CU_ASSERT(worker_starts("", "'midge.order_by':'subject'"));
    CU_ASSERT(stream("UPDATE", 'S', ",'metadata':{'midge.order_by':'token:2','midge.dead_letter':'d.x'}",
                     "'state'"));
    CU_ASSERT(worker_starts("", "'midge.order_by':'subject'") && strstr(rig.reply, "dead_letter") == NULL);
    CU_ASSERT(stream("UPDATE", 'S', "", "'state'") && worker_starts("", "'midge.order_by':'subject'"));
    CU_ASSERT(worker_starts(",'metadata':{'midge.order_by':'token:2'}", "10148"));
}

static void publish_block(const char *block, const char *data)
{
    sim_client_send(rig.clients[0][0], "HPUB s.a %zu %zu\r\n%s%s\r\n", strlen(block),
                    strlen(block) + strlen(data), block, data);
}

/* The second message is refused, because its record would look like one with a damaged header length. */
ON_BOTH(headers_without_an_empty_line_are_no_damage)
{
    create('S', "");
    publish_block("NATS/1.0\r\nA: b\r\n", "one");
    publish_block("NATS/1.0\r\nA: b\r\n", "\r\ntwo");
    publish_block("NATS/1.0\nA: b\n\n", "three");
    CU_ASSERT(says(INFO "S", "", "'last_seq':2,"));
    crash();
    CU_ASSERT(says(API "STREAM.MSG.GET.S", text("{'seq':1}"), "'data':'b25l'"));
    CU_ASSERT(says(API "STREAM.MSG.GET.S", text("{'seq':2}"), "'data':'dGhyZWU='"));
}

ON_BOTH(a_memory_consumer_finds_its_backlog_after_restarts)
{
    create('S', ",'retention':'interest'");
    CU_ASSERT(consumer(",'mem_storage':true", "num_pending") && rig_publish(&rig, 0, 1, 5, 1, 20));
    crash();
    crash();
    CU_ASSERT(consumer(",'mem_storage':true", "'num_pending':5"));
    CU_ASSERT(says(API "CONSUMER.DELETE.S.C", "", "success") && says(INFO "S", "", "'messages':0,"));
}

ON_BOTH(a_pause_keeps_the_backlog_of_an_interest_stream)
{
    create('S', ",'retention':'interest'");
    CU_ASSERT(consumer(",'inactive_threshold':2000000000,'pause_until':'2100-01-01T00:00:00Z'", "paused"));
    CU_ASSERT(rig_publish(&rig, 0, 1, 5, 1, 20));
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT(says(INFO "S", "", "'messages':5,"));
    CU_ASSERT(says(API "CONSUMER.PAUSE.S.C", "", "'paused':false") && says(INFO "S", "", "'messages':0,"));
}

ON_BOTH(a_delay_and_a_reset_outlast_a_crash)
{
    create('S', "");
    CU_ASSERT(consumer(",'ack_wait':900000000000", "num_pending") && rig_publish(&rig, 0, 1, 1, 1, 20));
    answer_next("-NAK {'delay':600000000000}");
    crash();
    CU_ASSERT(consumer(",'ack_wait':1000000000", "num_pending"));
    rig_run(&rig, 3 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, 0, API "CONSUMER.MSG.NEXT.S.C", "{\"no_wait\":true}", "NATS/1.0 404"));
    CU_ASSERT(says(API "CONSUMER.RESET.S.C", "{\"seq\":50}", "reset_seq"));
    crash();
    CU_ASSERT(says(API "CONSUMER.INFO.S.C", "", "'stream_seq':49"));
}

ON_BOTH(a_mirror_follows_a_change_of_retention)
{
    create('S', "");
    CU_ASSERT(says(API "STREAM.CREATE.M", text("{'name':'M','mirror':{'name':'S'}}"), "did_create"));
    CU_ASSERT(stream("UPDATE", 'S', ",'retention':'interest'", "interest") &&
              rig_publish(&rig, 0, 1, 5, 1, 20));
    CU_ASSERT(says(INFO "M", "", "'messages':5,") && says(INFO "S", "", "'messages':0,"));
    CU_ASSERT(says(API "CONSUMER.NAMES.S", "", "JS_MIRROR_"));
}

/* S refuses a real rollup header. Its consumer feeds R, which would obey one. */
ON_BOTH(a_redrive_activates_no_hidden_or_renamed_header)
{
    static const char *const hidden[] = {"A: b\nNats-Rollup: all", "Midge-Original-Nats-Rollup: all",
                                         "A: b\nMidge-Original-Nats-Rollup: all",
                                         "Midge-Dead-Letter-X: b\nNats-Rollup: all"};
    enum { COUNT = sizeof hidden / sizeof hidden[0] };
    create('D', "");
    create('S', QUEUE);
    create('R', ",'allow_rollup_hdrs':true");
    CU_ASSERT(consumer(DEAD, "num_pending") && says("r.old", "", "'seq':1"));
    for (unsigned i = 0; i < COUNT; i++) {
        publish("s.a", hidden[i]);
        for (unsigned round = 0; round < 2; round++) {
            answer_next("+TERM");
            CU_ASSERT(says(INFO "S", "", "'messages':0,") &&
                      says(API "CONSUMER.REDRIVE.S.C", "", "'redriven':1,"));
        }
        sim_client_send(rig.clients[0][0], "PUB " API "CONSUMER.MSG.NEXT.S.C r.new 0\r\n\r\n");
        CU_ASSERT(says(INFO "R", "", text("'last_seq':%u,", i + 2)));
        CU_ASSERT(strstr(rig.reply, text("'messages':%u,", i + 2)) != NULL);
        CU_ASSERT(says(API "STREAM.PURGE.S", "", "success"));
    }
}

ON_BOTH(a_dropped_header_uncovers_no_other)
{
    create('R', ",'allow_rollup_hdrs':true");
    create('S', ",'republish':{'src':'s.a','dest':'r.a'}");
    create('G', ",'allow_rollup_hdrs':true,'sources':[{'name':'S'}]");
    publish("s.a", "A: b");
    publish("s.a", "Nats-Expected-Nothing: b\nNats-Rollup: all");
    CU_ASSERT(says(INFO "R", "", "'last_seq':2,") && strstr(rig.reply, "\"messages\":2,") != NULL);
    CU_ASSERT(says(INFO "G", "", "'last_seq':2,") && strstr(rig.reply, "\"messages\":2,") != NULL);
}

static void a_mark_uncovers_no_header(void)
{
    struct message m = {.hdr =
                            SLICE_LIT("NATS/1.0\nNats-Rollup: all\r\nMidge-Dead-Letter-Subject: a\r\n\r\n")};
    struct unchecked_letter room;
    slice value;
    CU_ASSERT_FATAL(targets_mark_dead_letter_unverified(&m, &room));
    CU_ASSERT(targets_is_dead_letter(m.hdr) && !codec_headers_get(m.hdr, SLICE_LIT("Nats-Rollup"), &value));
    free(room.hdr.ptr);
}

ON_BOTH(a_redriven_job_is_copied_once)
{
    create('D', "");
    create('S', QUEUE);
    create('G', ",'sources':[{'name':'S'}]");
    CU_ASSERT(consumer(DEAD, "num_pending") && says(API "CONSUMER.NAMES.S", "", "JS_SRC_"));
    publish("s.a", "A: b");
    answer_next("+TERM");
    CU_ASSERT(says(INFO "S", "", "'messages':0,") && says(API "CONSUMER.REDRIVE.S.C", "", "'redriven':1,"));
    rig_run(&rig, 3 * RIG_SECOND);
    answer_next("+ACK");
    CU_ASSERT(says(INFO "S", "", "'messages':0,") && says(INFO "G", "", "'messages':1,"));
}

ON_BOTH(a_redrive_leaves_the_letter_of_a_message_that_will_be_passed_over)
{
    const char *config = DEAD ",'deliver_policy':'last_per_subject','filter_subject':'s.>'";
    create('D', "");
    create('S', "");
    CU_ASSERT(consumer(config, "num_pending"));
    publish("s.b", "A: b");
    publish("s.a", "A: b");
    answer_next("+ACK");
    answer_next("+TERM");
    publish("s.a", "A: c");
    CU_ASSERT(says(INFO "D", "", "'messages':1,") && says(API "CONSUMER.DELETE.S.C", "", "success"));
    CU_ASSERT(consumer(config, "num_pending") && says(API "CONSUMER.REDRIVE.S.C", "", "'left':1,"));
    answer_next("+ACK");
    answer_next("+ACK");
    CU_ASSERT(says(API "CONSUMER.REDRIVE.S.C", "", "'redriven':1,"));
    answer_next("+ACK");
}

ON_BOTH(a_queue_with_steady_traffic_frees_its_copied_jobs)
{
    create('S', QUEUE ",'max_msgs':20,'discard':'new'");
    create('G', ",'sources':[{'name':'S'}]");
    for (unsigned i = 0; i < 60; i++) {
        publish("s.a", "A: b");
        rig_run(&rig, RIG_SECOND / 5);
    }
    CU_ASSERT(says(INFO "G", "", "'messages':60,"));
}

static void change_filter(const char *filter)
{
    CU_ASSERT(
        stream("UPDATE", 'G', text(",'sources':[{'name':'S','filter_subject':'%s'}]", filter), "'state'"));
    rig_run(&rig, 3 * RIG_SECOND);
}

ON_BOTH(a_filter_that_comes_back_copies_nothing_twice)
{
    create('S', "");
    create('G', "");
    publish("g.a", "A: b");
    CU_ASSERT(says(API "STREAM.PURGE.G", "", "'purged':1"));
    for (unsigned n = 1; n <= 3; n++) {
        change_filter(n == 2 ? "s.*" : "s.a");
        publish("s.a", "A: b");
        rig_run(&rig, RIG_SECOND);
        CU_ASSERT(says(INFO "G", "", text("'messages':%u,", n)));
    }
}

static void a_drained_stream_keeps_its_place_on_a_new_replica(void)
{
    rig_open(&rig, 1, 3, "");
    create('S', "");
    create('G', ",'num_replicas':1,'sources':[{'name':'S','filter_subject':'s.a'}]");
    publish("s.a", "A: b");
    CU_ASSERT(says(API "STREAM.PURGE.G", "", "'purged':1"));
    change_filter("s.a");
    CU_ASSERT(says(API "STREAM.LEADER.STEPDOWN.G", "", "success"));
    change_filter("s.*");
    CU_ASSERT(says(INFO "G", "", "'last_seq':1,"));
    rig_close(&rig);
}

ON_BOTH(an_update_warns_that_consumers_keep_their_settings)
{
    static char log[1 << 16];
    FILE *f = fmemopen(log, sizeof log, "w");
    create('S', "");
    sim_server_log(rig.servers[0], f);
    CU_ASSERT(consumer("", "num_pending") && stream("UPDATE", 'S', DEAD, "'state'"));
    rig_run(&rig, RIG_SECOND);
    sim_server_log(rig.servers[0], NULL);
    fclose(f);
    CU_ASSERT_PTR_NOT_NULL(strstr(log, "Existing consumers keep theirs"));
}

/* It happens twice, because a longer backoff could end at a lucky moment. */
ON_BOTH(a_source_soon_finds_an_origin_that_is_created_late)
{
    create('G', ",'sources':[{'name':'S'},{'name':'T'}]");
    for (unsigned i = 0; i < 2; i++) {
        rig_run(&rig, 300 * RIG_SECOND);
        create("ST"[i], "");
        CU_ASSERT(rig_expect(&rig, 0, i == 0 ? "s.a" : "t.a", "m", "\"seq\":1"));
        rig_run(&rig, 10 * RIG_SECOND);
        CU_ASSERT(rig_expect(&rig, 0, INFO "G", "", text("'messages':%u,", i + 1)));
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_source_soon_finds_an_origin_that_is_created_late),
    UNIT_TEST(a_queue_with_steady_traffic_frees_its_copied_jobs),
    UNIT_TEST(a_redrive_activates_no_hidden_or_renamed_header),
    UNIT_TEST(a_dropped_header_uncovers_no_other),
    UNIT_TEST(a_mark_uncovers_no_header),
    UNIT_TEST(a_redriven_job_is_copied_once),
    UNIT_TEST(a_redrive_leaves_the_letter_of_a_message_that_will_be_passed_over),
    UNIT_TEST(a_filter_that_comes_back_copies_nothing_twice),
    UNIT_TEST(a_drained_stream_keeps_its_place_on_a_new_replica),
    UNIT_TEST(an_update_warns_that_consumers_keep_their_settings),
    UNIT_TEST(no_copy_keeps_a_condition_or_a_batch),
    UNIT_TEST(a_republished_part_of_a_batch_is_stored),
    UNIT_TEST(a_republish_loop_ends),
    UNIT_TEST(a_job_that_a_client_retries_often_is_republished),
    UNIT_TEST(a_large_job_keeps_its_reason_and_is_redriven),
    UNIT_TEST(a_schedule_outlasts_a_redrive_and_fires_once),
    UNIT_TEST(a_cancelled_schedule_stays_cancelled),
    UNIT_TEST(a_marker_takes_the_place_of_its_message),
    UNIT_TEST(a_purge_resets_a_busy_counter),
    UNIT_TEST(pinned_settings_outlast_updates),
    UNIT_TEST(a_create_stays_idempotent_when_the_streams_settings_change),
    UNIT_TEST(headers_without_an_empty_line_are_no_damage),
    UNIT_TEST(a_memory_consumer_finds_its_backlog_after_restarts),
    UNIT_TEST(a_pause_keeps_the_backlog_of_an_interest_stream),
    UNIT_TEST(a_delay_and_a_reset_outlast_a_crash),
    UNIT_TEST(a_mirror_follows_a_change_of_retention),
};
UNIT_MAIN("Stream copies", tests)
