/* Losses that a user's settings or requests cause. The log reports each once, and nothing where no message is
 * lost. Most cases run on one server and with three replicas. */
#include "sim/cluster_rig.h"
#include "sim/events.h"
#include "sim/volume_snapshot.h"
#include "unit.h"

#include <stdlib.h>

#define API      "$JS.API."
#define COUNT(a) (sizeof(a) / sizeof((a)[0]))
#define INTEREST "\"retention\":\"interest\""
#define QUEUE    "\"retention\":\"workqueue\""
#define SECONDS  "000000000"

static struct cluster_rig rig;
static struct event_site site;
static FILE *log_file;
static char *logged;
static size_t log_size;

static void begin(unsigned servers)
{
    rig_open(&rig, 1, servers, "");
    rig_site(&rig, &site, NULL);
    log_file = open_memstream(&logged, &log_size);
    sim_server_log(rig.servers[0], log_file);
}

/* Checks how often the log has the text, and ends the servers. */
static void end(const char *text, unsigned wanted)
{
    unsigned found = 0;
    rig_run(&rig, 5 * RIG_SECOND);
    site_disconnect(&site);
    unsigned servers = rig.count;
    rig_close(&rig);
    fclose(log_file);
    for (const char *at = logged; (at = strstr(at, text)) != NULL; at++)
        found++;
    if (found != wanted)
        printf("%s\n%u servers have logged \"%s\" %u times instead of %u\n", logged, servers, text, found,
               wanted);
    CU_ASSERT_EQUAL(found, wanted);
    free(logged);
}

static void request(const char *subject, const char *body, const char *wanted)
{
    CU_ASSERT_FATAL(rig_await(&rig, 0, subject, body, wanted));
}

static void configure(const char *verb, const char *name, const char *more)
{
    request(text_of(API "STREAM.%s.%s", verb, name),
            text_of("{\"name\":\"%s\",\"num_replicas\":%u,%s}", name, rig.count, more), "\"state\"");
}

static void configure_origin(const char *verb, const char *more)
{
    configure(verb, "S", text_of("\"subjects\":[\"s.>\"],%s", more));
}

static void publish(const char *subject, const char *headers, const char *body)
{
    struct sim_conn *c = site_conn(&site, false);
    struct json *ack =
        sim_conn_take_json(c, sim_conn_request(c, subject, headers, slice_str(body)), 5 * RIG_SECOND);
    CU_ASSERT_EQUAL_FATAL(sim_error_of(ack), 0);
    json_free(ack);
}

static void publish_some(unsigned count)
{
    while (count-- > 0)
        publish("s.a", "", "job");
}

/* ---- jobs that a limit removes ---- */

#define NO_LETTER "without a dead letter"

static void begin_jobs(unsigned servers, const char *limits, const char *filter)
{
    begin(servers);
    configure("CREATE", "D", "\"subjects\":[\"dead\"]");
    configure_origin("CREATE", limits);
    request(API "CONSUMER.CREATE.S.w",
            text_of("{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"w\",\"ack_policy\":\"explicit\","
                    "\"filter_subject\":\"%s\",\"metadata\":{\"midge.dead_letter\":\"dead\",\"midge.expire_"
                    "after\":\"never\"}}}",
                    filter),
            "num_pending");
}

static void take_job(bool acknowledge)
{
    struct sim_conn *c = site_conn(&site, false);
    unsigned inbox = sim_conn_subscribe(c, "worker");
    rig_run(&rig, 20 * RIG_MS);
    sim_conn_publish(c, API "CONSUMER.MSG.NEXT.S.w", "worker", "", SLICE_EMPTY);
    struct sim_msg *m = sim_conn_take(c, inbox, 5 * RIG_SECOND);
    sim_conn_unsubscribe(c, inbox);
    CU_ASSERT_PTR_NOT_NULL_FATAL(m);
    if (acknowledge)
        request(m->reply, "+ACK", "MSG");
    free(m);
}

static void a_limit_that_removes_a_job_is_logged(void)
{
    static const char *const limits[] = {
        "\"max_msgs\":2", "\"max_bytes\":80," QUEUE, "\"max_msgs_per_subject\":2", "\"max_age\":3" SECONDS,
        "\"max_age\":3" SECONDS
        ",\"allow_msg_ttl\":true,\"allow_rollup_hdrs\":true,\"subject_delete_marker_ttl\":600" SECONDS};
    enum { UNREAD, DELIVERED, ACKNOWLEDGED, FOREIGN, FATES };
    for (unsigned n = 0; n < 2 * COUNT(limits) * FATES; n++) {
        unsigned fate = n / 2 % FATES;
        begin_jobs(1 + n % 2 * 2, limits[n / 2 / FATES], fate == FOREIGN ? "s.b" : "s.a");
        for (unsigned job = 0; job < 4; job++) {
            publish_some(1);
            if (fate == DELIVERED || fate == ACKNOWLEDGED)
                take_job(fate == ACKNOWLEDGED);
        }
        end(NO_LETTER, fate == UNREAD || fate == DELIVERED);
    }
}

static void a_requested_removal_is_not_logged(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        begin_jobs(servers, "\"max_msgs\":100,\"allow_rollup_hdrs\":true", "");
        publish_some(6);
        take_job(false);
        request(API "STREAM.MSG.DELETE.S", "{\"seq\":1}", "success");
        request(API "STREAM.MSG.DELETE.S", "{\"seq\":2}", "success");
        request(API "STREAM.PURGE.S", "{\"keep\":2}", "success");
        publish("s.a", "Nats-Rollup: sub\r\n", "");
        publish("s.a", "Nats-Rollup: all\r\n", "");
        end(NO_LETTER, 0);
    }
}

static void jobs_that_expire_in_an_outage_are_logged(void)
{
    for (unsigned finished = 0; finished < 2; finished++) {
        begin_jobs(1, "\"max_age\":20" SECONDS "," QUEUE, "");
        publish_some(1);
        if (finished)
            take_job(true);
        site_disconnect(&site);
        rig_stop(&rig, 0);
        rig_run(&rig, 30 * RIG_SECOND);
        rig_start(&rig, 0);
        end(NO_LETTER, !finished);
    }
}

/* ---- mirrors and sources ---- */

#define SOURCE   "\"sources\":[{\"name\":\"S\"}]"
#define FILTERED "\"sources\":[{\"name\":\"S\",\"filter_subject\":\"s.a\"}]"
#define EXTERNAL "\"external\":{\"api\":\"ext\"}"
#define MIRROR   "\"mirror\":{\"name\":\"S\"}"
#define REFUSING ",\"max_msgs\":1,\"discard\":\"new\""
#define DROPPED  "dropped them before this stream attached"

/* Starts servers on which the prefix of EXTERNAL leads to the account's own API. */
static void begin_with_import(unsigned servers)
{
    begin(servers);
    rig.limits = "enabled, exports: [{service: \"$JS.API.>\"}], "
                 "imports: [{service: {account: A, subject: \"$JS.API.>\"}, to: \"ext.>\"}]";
    for (unsigned i = 0; i < servers; i++)
        CU_ASSERT_FATAL(rig_reload(&rig, i));
}

static void begin_copy(unsigned servers, const char *retention, const char *copy)
{
    begin_with_import(servers);
    configure_origin("CREATE", retention);
    configure("CREATE", "G", copy);
    rig_run(&rig, 3 * RIG_SECOND);
    publish_some(1);
    request(API "STREAM.INFO.G", "", "\"messages\":1,");
}

/* An origin waits for the copies of its own account, but does not know the external ones. */
static const struct {
    const char *config;
    bool is_external;
} copies[] = {
    {SOURCE, false},
    {FILTERED, false},
    {"\"sources\":[{\"name\":\"S\"," EXTERNAL "}]", true},
    {"\"sources\":[{\"name\":\"S\",\"filter_subject\":\"s.a\"," EXTERNAL "}]", true},
    {MIRROR, false},
    {"\"mirror\":{\"name\":\"S\"," EXTERNAL "}", true},
};
enum { SOURCES = 4 };

/* The copy has one earlier and one later message, and those of the gap unless the log reports them. */
static void end_after_gap(unsigned gap, bool is_external)
{
    request(API "STREAM.INFO.G", "", text_of("\"messages\":%u,", is_external ? 2 : 2 + gap));
    end(DROPPED, is_external && gap > 0);
}

static void what_a_new_origin_drops_is_logged(void)
{
    for (unsigned n = 0; n < 4 * SOURCES; n++) {
        unsigned dropped = n / 2 % 2 * 3;
        begin_copy(1 + n % 2 * 2, INTEREST, copies[n / 4].config);
        request(API "STREAM.DELETE.S", "", "success");
        configure_origin("CREATE", INTEREST);
        publish_some(dropped);
        rig_run(&rig, 20 * RIG_SECOND);
        publish_some(1);
        end_after_gap(dropped, copies[n / 4].is_external);
    }
}

/* Makes another server than that of the origin the only one of the copy, and returns it. */
static unsigned place_apart(const char *copy)
{
    unsigned order[RIG_SERVERS_MAX];
    request(API "STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}", "\"state\"");
    rig_replicas(&rig, 0, order);
    for (unsigned attempt = 0; attempt < 20; attempt++) {
        request(API "STREAM.CREATE.G", text_of("{\"name\":\"G\",%s}", copy), "\"leader\":\"s");
        unsigned server = (unsigned)atoi(strstr(rig.reply, "\"leader\":\"s") + strlen("\"leader\":\"s")) - 1;
        if (server != order[0] && server != 0)
            return server;
        request(API "STREAM.DELETE.G", "", "success");
    }
    CU_FAIL_FATAL("the copy is always on the same servers");
    return 0;
}

static void what_a_new_retention_drops_is_logged(void)
{
    for (unsigned n = 0; n < 2 * COUNT(copies); n++) {
        unsigned dropped = n % 2 * 3;
        begin_with_import(3);
        unsigned server = place_apart(copies[n / 2].config);
        publish_some(1);
        request(API "STREAM.INFO.G", "", "\"messages\":1,");
        rig_stop(&rig, server);
        rig_run(&rig, 20 * RIG_SECOND);
        request(API "STREAM.UPDATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]," INTEREST "}", "\"state\"");
        publish_some(dropped);
        rig_start(&rig, server);
        rig_run(&rig, 20 * RIG_SECOND);
        publish_some(1);
        end_after_gap(dropped, copies[n / 2].is_external);
    }
}

static void a_copy_that_gives_up_a_backlog_is_logged(void)
{
    enum { DELETE, SEAL, REMOVE_SOURCE, CHANGE_FILTER, ENDS };
    for (unsigned n = 0; n < 2 * 2 * ENDS + 2; n++) {
        unsigned how = n / 4 % ENDS, backlog = n / 2 % 2 == 0;
        begin_copy(1 + n % 2 * 2, how == SEAL ? QUEUE : INTEREST,
                   n < 4 * ENDS ? SOURCE REFUSING : MIRROR REFUSING);
        publish_some(backlog);
        rig_run(&rig, 5 * RIG_SECOND);
        if (how == DELETE)
            request(API "STREAM.DELETE.G", "", "success");
        else
            configure("UPDATE", "G",
                      how == SEAL            ? SOURCE REFUSING ",\"sealed\":true"
                      : how == REMOVE_SOURCE ? "\"subjects\":[\"g\"]" REFUSING
                                             : FILTERED REFUSING);
        end("gives up its consumer", backlog && how != CHANGE_FILTER);
    }
}

static void a_copy_that_is_cut_off_and_deleted_is_logged(void)
{
    begin_copy(1, INTEREST, SOURCE);
    request(API "STREAM.DELETE.S", "", "success");
    rig_run(&rig, 10 * RIG_SECOND);
    request(API "STREAM.DELETE.G", "", "success");
    end("gives up its consumer", true);
}

/* ---- changes of servers and volumes ---- */

static void restart_all(int64_t skew)
{
    site_disconnect(&site);
    for (unsigned i = 0; i < rig.count; i++)
        rig_stop(&rig, i);
    for (unsigned i = 0; i < rig.count; i++) {
        sim_server_skew(rig.servers[i], skew);
        rig_start(&rig, i);
    }
    for (unsigned i = 0; i < rig.count; i++)
        CU_ASSERT(rig_await_monitor(&rig, i, "HEALTHZ", "\"status\":\"ok\""));
}

/* The snapshots stand for the real volumes, and the second run for that of their clones. */
static void a_candidate_on_a_clone_is_logged(void)
{
    for (unsigned cloned = 0; cloned < 2; cloned++) {
        begin(3);
        configure_origin("CREATE", QUEUE);
        rig_run(&rig, 3 * RIG_SECOND);
        volume_snapshot_take(rig.servers[0]);
        restart_all(0);
        request(API "STREAM.DELETE.S", "", "not found");
        for (unsigned i = 0; i < 3; i++)
            rig_kill(&rig, i);
        if (cloned)
            volume_snapshot_restore(rig.servers[0]);
        rig_start(&rig, 0);
        rig_start(&rig, 2);
        request(API "STREAM.INFO.S", "", "not found");
        rig_start(&rig, 1);
        end("from a run of the cluster that this server has not seen", cloned);
    }
}

static void a_start_names_the_cluster_of_its_store(void)
{
    begin(3);
    configure_origin("CREATE", QUEUE);
    rig_run(&rig, 5 * RIG_SECOND);
    restart_all(0);
    end("store has the cluster ID", 3);
}

static void a_clock_before_the_last_restart_is_logged(void)
{
    for (unsigned early = 0; early < 2; early++) {
        begin(3);
        restart_all(0);
        restart_all(early ? -3600 * RIG_SECOND : 0);
        end("Correct the clocks before you start", 3 * early);
    }
}

static void a_new_domain_is_logged(void)
{
    for (unsigned n = 0; n < 4; n++) {
        begin(1);
        configure_origin("CREATE", INTEREST);
        configure("CREATE", "M", "\"mirror\":{\"name\":\"S\",\"external\":{\"deliver\":\"copies\"}}");
        request(API "CONSUMER.NAMES.S", "", "JS_MIRROR_");
        publish_some(1);
        request(API "STREAM.INFO.M", "", "\"messages\":1,");
        rig.jetstream = n % 2 ? "domain: edge" : "";
        restart_all(0);
        end(n / 2 ? "keeps all messages for the old one" : "domain has changed", n % 2);
    }
}

static void dropped_memory_streams_are_logged(void)
{
    for (unsigned in_memory = 0; in_memory < 2; in_memory++) {
        begin(1);
        configure_origin("CREATE", in_memory ? "\"storage\":\"memory\"" : QUEUE);
        publish_some(1);
        rig.limits = "disabled";
        CU_ASSERT(rig_reload(&rig, 0));
        end("bytes of its memory streams", in_memory);
    }
}

static void the_removal_of_an_only_copy_is_logged(void)
{
    for (unsigned holds = 0; holds < 2; holds++) {
        unsigned order[RIG_SERVERS_MAX] = {0};
        begin(3);
        request(API "STREAM.CREATE.S", "{\"name\":\"S\"}", "\"state\"");
        CU_ASSERT(rig_replicas(&rig, 0, order) == 1 && rig_lead_meta(&rig, order[2]));
        CU_ASSERT(
            rig_await_system(&rig, order[2], API "SERVER.REMOVE",
                             text_of("{\"peer\":\"s%u\",\"midge_keep_copies\":false}", order[!holds] + 1),
                             "\"success\":true"));
        end("asked to give up copies", holds);
    }
}

/* The replicas that replace those of the removed server know no leader at first. */
static void a_removal_that_leaves_a_quorum_is_not_logged(void)
{
    for (int is_killed = 0; is_killed < 2; is_killed++) {
        begin(4);
        for (unsigned i = 0; i < 20; i++)
            request(text_of(API "STREAM.CREATE.S%u", i), text_of("{\"name\":\"S%u\",\"num_replicas\":3}", i),
                    "\"state\"");
        CU_ASSERT_FATAL(rig_lead_meta(&rig, 0));
        (is_killed ? rig_kill : rig_stop)(&rig, 2);
        CU_ASSERT(rig_await_system(&rig, 0, API "SERVER.REMOVE", "{\"peer\":\"s3\"}", "\"success\":true"));
        end("goes on without its removed replicas", 0);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_candidate_on_a_clone_is_logged),
    UNIT_TEST(a_start_names_the_cluster_of_its_store),
    UNIT_TEST(a_clock_before_the_last_restart_is_logged),
    UNIT_TEST(a_new_domain_is_logged),
    UNIT_TEST(dropped_memory_streams_are_logged),
    UNIT_TEST(the_removal_of_an_only_copy_is_logged),
    UNIT_TEST(a_removal_that_leaves_a_quorum_is_not_logged),
    UNIT_TEST(a_limit_that_removes_a_job_is_logged),
    UNIT_TEST(a_requested_removal_is_not_logged),
    UNIT_TEST(jobs_that_expire_in_an_outage_are_logged),
    UNIT_TEST(what_a_new_origin_drops_is_logged),
    UNIT_TEST(what_a_new_retention_drops_is_logged),
    UNIT_TEST(a_copy_that_gives_up_a_backlog_is_logged),
    UNIT_TEST(a_copy_that_is_cut_off_and_deleted_is_logged),
};
UNIT_MAIN("Loss warnings", tests)
