/* Mirrors and sources miss nothing, repeat nothing and serve nothing that their origin has removed. */
#include "jetstream/source/source.h"
#include "raft/raft.h"
#include "sim/cluster_rig.h"
#include "sim/events.h"
#include "sim/sim_conn.h"
#include "sim/sim_disk.h"
#include "sim/volume_snapshot.h"
#include "unit.h"

#include <errno.h>

#define API  "$JS.API."
#define NEED CU_ASSERT_TRUE_FATAL

static struct cluster_rig rig;

/* Replaces each ' by a double quote. */
static const char *json(const char *text)
{
    char *copy = (char *)(uintptr_t)text_of("%s", text);
    for (char *at = copy; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    return copy;
}

static bool says(const char *subject, const char *body, const char *wanted)
{
    bool said = rig_await(&rig, 0, subject, json(body), json(wanted));
    if (!said)
        printf("%u servers: %s lacks %s: %s\n", rig.count, subject, wanted, rig.reply);
    return said;
}

/* The stream's subjects begin with the last letter of its name, in lower case. */
static void stream(const char *verb, const char *name, const char *more)
{
    NEED(says(text_of(API "STREAM.%s.%s", verb, name),
              text_of("{'name':'%s','subjects':['%c.>'],'num_replicas':%u%s}", name,
                      name[strlen(name) - 1] - 'A' + 'a', rig.count, more),
              "'state'"));
}

static void publish(const char *subject, unsigned count)
{
    while (count-- > 0)
        NEED(rig_expect(&rig, 0, subject, "1", "\"seq\""));
}

static bool settles_at(const char *name, unsigned count)
{
    rig_run(&rig, 30 * RIG_SECOND);
    return says(text_of(API "STREAM.INFO.%s", name), "", text_of("'messages':%u,", count));
}

static void crash(void)
{
    for (unsigned i = 0; i < rig.count; i++)
        rig_kill(&rig, i);
    for (unsigned i = 0; i < rig.count; i++)
        rig_start(&rig, i);
    NEED(says(API "STREAM.INFO.S", "", "'messages'"));
    rig_run(&rig, 10 * RIG_SECOND);
}

/* Plays on one server and on three. */
static void play(void (*steps)(void))
{
    for (unsigned count = 1; count <= 3; count += 2) {
        rig_open(&rig, 1, count, "");
        steps();
        rig_close(&rig);
    }
}

#define ON_BOTH(name)               \
    static void name##_steps(void); \
    static void name(void)          \
    {                               \
        play(name##_steps);         \
    }                               \
    static void name##_steps(void)

#define QUEUE    ",'retention':'workqueue'"
#define INTEREST ",'retention':'interest'"
#define FROM_S   ",'sources':[{'name':'S'}]"

static void delete_stream(const char *name)
{
    NEED(says(text_of(API "STREAM.DELETE.%s", name), "", "success"));
}

static void mirror(const char *name, const char *origin, const char *more)
{
    NEED(says(
        text_of(API "STREAM.CREATE.%s", name),
        text_of("{'name':'%s','mirror':{'name':'%s'},'num_replicas':%u%s}", name, origin, rig.count, more),
        "'state'"));
}

static void source_with(const char *verb, const char *members, const char *more)
{
    stream(verb, "G", text_of(",'sources':[{'name':'S',%s}]%s", members, more));
    rig_run(&rig, 5 * RIG_SECOND);
}

static void add_worker(void)
{
    NEED(says(API "CONSUMER.CREATE.S.W",
              "{'stream_name':'S','config':{'durable_name':'W','ack_policy':'explicit'}}", "num_pending"));
}

static void finish_job(void)
{
    char ack[128];
    NEED(rig_expect(&rig, 0, API "CONSUMER.MSG.NEXT.S.W", "1", "$JS.ACK."));
    NEED(sscanf(strstr(rig.reply, "$JS.ACK."), "%127s", ack) == 1);
    NEED(rig_expect(&rig, 0, ack, "+ACK", "MSG"));
}

static void restore(const char *name)
{
    struct event_site site;
    rig_site(&rig, &site, NULL);
    NEED(event_apply(&site, (struct event){.kind = EVENT_RESTORE, .stream = name}) == EVENT_APPLIED);
    site_disconnect(&site);
}

/* ---- where a source starts ---- */

ON_BOTH(a_start_applies_only_to_the_first_origin)
{
    for (unsigned copied = 0; copied <= 2; copied += 2) {
        stream("CREATE", "S", "");
        publish("s.a", 3 + copied);
        stream("CREATE", "G", ",'sources':[{'name':'S','opt_start_seq':4}]");
        NEED(settles_at("G", copied));
        delete_stream("S");
        stream("CREATE", "S", "");
        rig_run(&rig, 30 * RIG_SECOND);
        crash(); /* The stream remembers that the start is spent, although it has no copy from this origin. */
        source_with("UPDATE", "'opt_start_seq':4,'filter_subject':'s.*'", "");
        publish("s.a", 2);
        CU_ASSERT(settles_at("G", copied + 2));
        crash();
        publish("s.a", 2);
        CU_ASSERT(settles_at("G", copied + 4));
        delete_stream("G");
        delete_stream("S");
    }
}

ON_BOTH(a_removed_start_skips_nothing_more)
{
    static const char *const kinds[] = {"", QUEUE, INTEREST};
    for (unsigned n = 0; n < 6; n++) {
        stream("CREATE", "S", kinds[n / 2]);
        stream("CREATE", "G", ",'max_msgs':1");
        publish("g.a", 2);
        source_with("UPDATE", "'opt_start_seq':100", "");
        source_with("UPDATE", n % 2 == 0 ? "'filter_subject':''" : "'filter_subject':'s.a'", "");
        publish("s.a", 3);
        CU_ASSERT(settles_at("G", 4));
        delete_stream("G");
        delete_stream("S");
    }
}

ON_BOTH(an_added_source_copies_the_older_messages)
{
    stream("CREATE", "S", "");
    stream("CREATE", "T", "");
    stream("CREATE", "G", ",'max_msgs':1");
    publish("s.a", 2);
    publish("t.a", 3);
    publish("g.a", 2);
    stream("UPDATE", "G", FROM_S);
    CU_ASSERT(settles_at("G", 3));
    crash();
    stream("UPDATE", "G", ",'sources':[{'name':'S'},{'name':'T'}]");
    CU_ASSERT(settles_at("G", 6));
}

ON_BOTH(a_new_filter_gets_the_older_jobs_of_a_work_queue)
{
    for (unsigned n = 0; n < 3; n++) {
        stream("CREATE", "S", QUEUE);
        publish("s.b", 2);
        publish("s.a", 2);
        source_with("CREATE", n == 0 ? "'filter_subject':'s.a','opt_start_seq':3" : "'filter_subject':'s.a'",
                    "");
        if (n == 1)
            restore("G");
        if (n == 2) { /* The filter comes back with a new consumer. */
            stream("UPDATE", "G", "");
            rig_run(&rig, 5 * RIG_SECOND);
            source_with("UPDATE", "'filter_subject':'s.a'", "");
        }
        NEED(settles_at("G", 2));
        source_with("UPDATE", "'filter_subject':'s.c'", "");
        crash();
        source_with("UPDATE", "'filter_subject':'s.*'", "");
        CU_ASSERT(settles_at("G", 4) && settles_at("S", 0));
        delete_stream("G");
        delete_stream("S");
    }
}

/* ---- what an origin keeps ---- */

ON_BOTH(a_new_origin_keeps_its_messages_until_its_copies_attach)
{
    for (unsigned is_queue = 0; is_queue < 2; is_queue++) {
        stream("CREATE", "S", is_queue ? QUEUE : INTEREST);
        stream("CREATE", "G", FROM_S);
        mirror("M", "S", "");
        delete_stream("S");
        rig_run(&rig, 60 * RIG_SECOND);
        stream("CREATE", "S", is_queue ? QUEUE : INTEREST);
        publish("s.a", 2);
        if (is_queue) {
            add_worker();
            finish_job();
            finish_job();
        }
        crash();
        CU_ASSERT(settles_at("G", 2) && settles_at("M", 2) && settles_at("S", 0));
        delete_stream("M");
        delete_stream("G");
        delete_stream("S");
    }
}

ON_BOTH(a_new_origin_does_not_wait_for_a_stopped_mirror_or_a_deleted_source)
{
    stream("CREATE", "S", INTEREST);
    stream("CREATE", "G", FROM_S);
    mirror("M", "S", "");
    publish("s.a", 3);
    NEED(settles_at("M", 3));
    delete_stream("S");
    rig_run(&rig, 60 * RIG_SECOND);
    stream("CREATE", "S", INTEREST);
    publish("s.a", 1);
    delete_stream("G");
    CU_ASSERT(settles_at("S", 0));
    crash();
    publish("s.a", 1);
    CU_ASSERT(settles_at("S", 0) && settles_at("M", 3));
}

/* ---- a restored mirror as an origin ---- */

ON_BOTH(a_source_does_not_repeat_what_a_restored_mirror_gets_again)
{
    struct event_site site;
    struct byte_buf archive = {0};
    stream("CREATE", "S", "");
    mirror("M", "S", "");
    stream("CREATE", "G", ",'sources':[{'name':'M'}]");
    publish("s.a", 2);
    NEED(settles_at("G", 2));
    rig_site(&rig, &site, NULL);
    struct sim_conn *c = site_conn(&site, false);
    unsigned inbox = sim_conn_subscribe(c, "_BACKUP");
    struct json *reply = sim_conn_api(c, "STREAM.SNAPSHOT.M", "{\"deliver_subject\":\"_BACKUP\"}");
    NEED(site_download(&site, inbox, &archive));
    publish("s.a", 3);
    NEED(settles_at("G", 5));
    delete_stream("M");
    NEED(says(API "STREAM.MSG.DELETE.S", "{'seq':5}", "success"));
    NEED(site_upload(&site, (struct event){.stream = "M"}, reply, buf_view(&archive)));
    CU_ASSERT(settles_at("M", 4) && settles_at("G", 5));
    publish("s.a", 1);
    CU_ASSERT(settles_at("G", 6));
    site_disconnect(&site);
    json_free(reply);
    buf_free(&archive);
}

/* ---- malformed messages ---- */

/* Only a memory stream or a Go server takes such a message. */
ON_BOTH(copies_pass_a_message_with_unfinished_headers)
{
    stream("CREATE", "S", ",'storage':'memory'");
    mirror("M", "S", "");
    stream("CREATE", "G", FROM_S);
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_client_send(c, "HPUB s.a _A.1 16 22\r\nNATS/1.0\r\nA: b\r\nx\r\n\r\ny\r\n");
    sim_client_expect(c, "\"seq\":1");
    publish("s.a", 1);
    CU_ASSERT(settles_at("M", 2) && settles_at("G", 2));
    CU_ASSERT(says(API "STREAM.MSG.GET.M", "{'seq':1}", "'data':'eA0KDQp5'"));
}

/* ---- circles ---- */

static void push(const char *from, const char *to)
{
    NEED(says(text_of(API "CONSUMER.CREATE.%s.P", from),
              text_of("{'stream_name':'%s','config':{'durable_name':'P','deliver_subject':'%s'}}", from, to),
              "num_pending"));
}

ON_BOTH(a_circle_of_push_consumers_ends)
{
    /* A push consumer needs a subscription to exactly its subject. */
    for (int name = 'S'; name <= 'U'; name++)
        NEED(says(text_of(API "STREAM.CREATE.%c", name),
                  text_of("{'name':'%c','subjects':['%c.a'],'num_replicas':%u,'max_msgs':20,'discard':'new'}",
                          name, name - 'A' + 'a', rig.count),
                  "'state'"));
    push("S", "t.a");
    push("T", "u.a");
    push("U", "s.a");
    publish("s.a", 1);
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT(says(API "STREAM.INFO.S", "", "'messages':3,") &&
              says(API "STREAM.INFO.U", "", "'messages':2,"));
}

/* ---- gets in the origin's name ---- */

#define DIRECT ",'allow_direct':true"

/* A replica of the origin serves all clients of its own server. So a cluster gets one more server, without a
 * replica, whose clients reach the mirror too. */
static void add_server_for_gets(void)
{
    if (rig.count == 1)
        return;
    rig_grow(&rig);
    NEED(rig_await_monitor(&rig, rig.count - 1, "HEALTHZ", json("'status':'ok'")));
}

/* Returns how many of 40 gets through the last server have that text in their reply. */
static unsigned replies_with(const char *subject, const char *body, const char *text)
{
    unsigned count = 0;
    for (unsigned i = 0; i < 40; i++)
        count += strstr(rig_request(&rig, rig.count - 1, false, text_of(API "DIRECT.GET.%s", subject),
                                    json(body), RIG_SECOND),
                        text) != NULL;
    return count;
}

struct sourcing *__real_sourcing_new(const struct sourcing_options *, int64_t now);
struct sourcing *__wrap_sourcing_new(const struct sourcing_options *, int64_t now);

/* Each mirror takes itself for one in another cluster, because only those answer beside their origin. */
struct sourcing *__wrap_sourcing_new(const struct sourcing_options *options, int64_t now)
{
    struct sourcing_options elsewhere = *options;
    elsewhere.cluster = SLICE_LIT("elsewhere");
    return __real_sourcing_new(&elsewhere, now);
}

ON_BOTH(a_mirror_serves_nothing_that_its_origin_has_removed)
{
    stream("CREATE", "S", DIRECT);
    for (char key = 'a'; key <= 'c'; key++)
        publish(text_of("s.%c", key), 1);
    mirror("M", "S", DIRECT ",'mirror_direct':true");
    add_server_for_gets();
    NEED(settles_at("M", 3));
    NEED(replies_with("S.s.a", "", "Nats-Stream: M") > 0);
    NEED(says(API "STREAM.PURGE.S", "{'filter':'s.a'}", "success"));
    rig_run(&rig, 3 * RIG_SECOND);
    CU_ASSERT_EQUAL(replies_with("S.s.a", "", " 404 "), 40);
    CU_ASSERT_EQUAL(replies_with("S", "{'seq':1}", " 404 "), 40);
    CU_ASSERT_EQUAL(replies_with("S", "{'next_by_subj':'s.*'}", "Nats-Subject: s.b"), 40);
    CU_ASSERT_EQUAL(replies_with("S", "{'multi_last':['s.a']}", " 404 "), 40);
    CU_ASSERT(replies_with("S.s.b", "", "Nats-Stream: M") > 0);
    NEED(says(API "STREAM.MSG.DELETE.S", "{'seq':3}", "success"));
    for (unsigned i = 0; i < 15; i++) { /* Steady traffic postpones the usual heartbeats. */
        publish("s.d", 1);
        rig_run(&rig, 200 * RIG_MS);
    }
    CU_ASSERT_EQUAL(replies_with("S.s.c", "", " 404 "), 40);
    crash();
    CU_ASSERT_EQUAL(replies_with("S.s.c", "", " 404 "), 40);
    CU_ASSERT_EQUAL(replies_with("M.s.c", "", "Nats-Sequence: 3"), 40);
    CU_ASSERT_EQUAL(replies_with("M.s.a", "", "Nats-Sequence: 1"), 40);
    NEED(says(API "STREAM.MSG.DELETE.M", "{'seq':3}", "success"));
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT(replies_with("S.s.b", "", "Nats-Stream: M") > 0);
}

/* ---- a hub and its sites ---- */

static struct sim_server *hub, *sites[2];

static const char *site_config(unsigned n)
{
    return text_of("server_name: site%u\nlisten: \"10.0.0.%u:4222\"\n"
                   "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: site }\n"
                   "leafnodes { remotes: [{url: \"nats://10.0.0.1:7422\"}] }\n",
                   n, n + 2);
}

static bool answers(struct sim_server *s, const char *subject, const char *body, const char *wanted)
{
    struct sim_client *c = sim_client_new(s, true);
    sim_client_send(c, "SUB _A.* 1\r\n");
    bool said = sim_client_ask(c, subject, json(body), json(wanted), 60, RIG_SECOND) >= 0;
    sim_client_close(c);
    return said;
}

static void copy_at(unsigned site, bool is_mirror)
{
#define ORIGIN "{'name':'S','external':{'api':'$JS.hub.API'}}"
    NEED(answers(sites[site], API "STREAM.CREATE.M",
                 is_mirror ? "{'name':'M','mirror':" ORIGIN "}" : "{'name':'M','sources':[" ORIGIN "]}",
                 "'state'"));
}

static const char hub_config[] =
    "server_name: hub\nlisten: \"10.0.0.1:4222\"\nleafnodes { listen: \"10.0.0.1:7422\" }\n"
    "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: hub }\n";

static void open_hub(void)
{
    hub = sim_server_with_disk(1, 1, hub_config);
    if (getenv("LOG") != NULL)
        sim_server_log(hub, stdout);
    for (unsigned n = 0; n < 2; n++)
        sites[n] = sim_server_beside(hub, 1, site_config(n));
    sim_server_run(hub, 3 * RIG_SECOND);
}

static void open_sites(bool is_mirror)
{
    open_hub();
    NEED(answers(hub, API "STREAM.CREATE.S", "{'name':'S','subjects':['s'],'retention':'workqueue'}",
                 "'state'"));
    copy_at(0, is_mirror);
}

static void publish_at_hub(unsigned count)
{
    while (count-- > 0) {
        NEED(answers(hub, "s", "1", "'seq'"));
        sim_server_run(hub, 10 * RIG_SECOND);
    }
}

/* The second site sees that the first is alive, also while the queue is idle. */
static void a_second_live_site_never_takes_the_consumer(void)
{
    for (unsigned n = 0; n < 4; n++) {
        unsigned jobs = n & 2;
        open_sites(n & 1);
        copy_at(1, n & 1);
        publish_at_hub(jobs);
        sim_server_run(hub, 5 * RIG_SECOND);
        CU_ASSERT(answers(sites[1], API "STREAM.INFO.M", "", "another site with the same"));
        sim_server_end(sites[1], SIM_END_STOP);
        sim_server_end(sites[0], SIM_END_STOP);
        sim_server_again(sites[1], site_config(1));
        publish_at_hub(3);
        CU_ASSERT(answers(sites[1], API "STREAM.INFO.M", "", "another site with the same"));
        NEED(answers(sites[1], API "STREAM.DELETE.M", "", "success"));
        sim_server_run(hub, RIG_SECOND);
        CU_ASSERT(answers(hub, API "STREAM.INFO.S", "", "'consumer_count':1"));
        sim_server_again(sites[0], site_config(0));
        CU_ASSERT(answers(sites[0], API "STREAM.INFO.M", "", text_of("'messages':%u,", jobs + 3)));
        sim_server_free(hub);
    }
}

/* The hub keeps the dead site's connection for minutes, and refuses its successor so long. */
static void a_rebuilt_site_takes_the_consumer_over(void)
{
    for (unsigned n = 0; n < 2; n++) {
        open_sites(n);
        publish_at_hub(1);
        sim_server_end(sites[0], SIM_END_POWER);
        copy_at(1, n);
        publish_at_hub(3);
        CU_ASSERT(answers(sites[1], API "STREAM.INFO.M", "", "already in use"));
        sim_server_run(hub, 600 * RIG_SECOND);
        CU_ASSERT(answers(sites[1], API "STREAM.INFO.M", "", "'messages':3,"));
        sim_server_free(hub);
    }
}

/* The second site is a cluster. Its changes of leader neither end its yielding, nor make it its own rival. */
static void a_cluster_yields_only_to_another_site(void)
{
    for (unsigned has_rival = 0; has_rival < 2; has_rival++) {
        struct sim_server *members[3];
        open_sites(false);
        sim_server_end(sites[1], SIM_END_STOP);
        if (!has_rival)
            sim_server_end(sites[0], SIM_END_STOP);
        for (unsigned n = 0; n < 3; n++)
            members[n] = sim_server_beside(
                hub, 1,
                text_of(
                    "%scluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                    site_config(n + 2), n + 4, n == 0 ? 5u : 4u));
        NEED(answers(members[0], API "STREAM.CREATE.M",
                     "{'name':'M','num_replicas':3,'sources':[" ORIGIN "]}", "'state'"));
        publish_at_hub(6);
        if (has_rival)
            sim_server_end(sites[0], SIM_END_STOP);
        for (unsigned n = 0; n < 3; n++) { /* Each member loses its routes, and keeps its link to the hub. */
            for (int cut = 1; cut >= 0; cut--) {
                for (unsigned other = (n + 1) % 3; other != n; other = (other + 1) % 3) {
                    sim_cut(sim_server_host(members[n]), sim_server_host(members[other]), cut);
                    sim_cut(sim_server_host(members[other]), sim_server_host(members[n]), cut);
                }
                publish_at_hub(2);
            }
        }
        CU_ASSERT(answers(members[0], API "STREAM.INFO.M", "",
                          has_rival ? "another site with the same" : "'messages':18,"));
        CU_ASSERT(answers(hub, API "STREAM.INFO.S", "", has_rival ? "'messages':12," : "'messages':0,"));
        sim_server_free(hub);
    }
}

static void create_at(struct sim_server *s, const char *name, const char *members)
{
    NEED(answers(s, text_of(API "STREAM.CREATE.%s", name), text_of("{'name':'%s',%s}", name, members),
                 "'state'"));
}

static bool site_settles_at(unsigned count)
{
    sim_server_run(hub, 30 * RIG_SECOND);
    return answers(sites[0], API "STREAM.INFO.M", "", text_of("'messages':%u,", count));
}

static void a_circle_of_sources_ends(void)
{
    open_hub();
    sim_server_end(sites[1], SIM_END_STOP);
    create_at(hub, "S",
              "'subjects':['s'],'max_msgs':20,'sources':[{'name':'N','external':{'api':'$JS.site.API'}}]");
    copy_at(0, false);
    create_at(sites[0], "N", "'sources':[{'name':'M'}]");
    publish_at_hub(1);
    CU_ASSERT(site_settles_at(3));
    publish_at_hub(1);
    CU_ASSERT(site_settles_at(6));
    sim_server_free(hub);
}

static void a_change_to_interest_keeps_what_a_full_copy_has_refused(void)
{
    open_hub();
    create_at(hub, "S", "'subjects':['s']");
    create_at(sites[0], "M", "'max_msgs':1,'discard':'new','sources':[" ORIGIN "]");
    publish_at_hub(3);
    NEED(answers(hub, API "STREAM.UPDATE.S", "{'name':'S','subjects':['s']" INTEREST "}", "'state'"));
    sim_server_run(hub, 30 * RIG_SECOND);
    NEED(answers(sites[0], API "STREAM.UPDATE.M", "{'name':'M','sources':[" ORIGIN "]}", "'state'"));
    CU_ASSERT(site_settles_at(3) && answers(hub, API "STREAM.INFO.S", "", "'messages':0,"));
    sim_server_free(hub);
}

/* The site's disk hangs, so the hub has sent only a window of the messages when their removal begins. */
static void a_copy_does_not_pass_a_removal_that_fails(void)
{
    static const char *const removals[][2] = {{"STREAM.MSG.DELETE.S", "{\"seq\":15,\"no_erase\":true}"},
                                              {"STREAM.PURGE.S", "{\"seq\":16}"}};
    static const char body[1000];
    for (unsigned n = 0; n < 4; n++) {
        struct sim_conn c = {0};
        open_hub();
        create_at(hub, "S", n & 2 ? "'subjects':['s']" INTEREST : "'subjects':['s']");
        copy_at(0, n == 0 || n == 3);
        sim_conn_open(&c, hub, false);
        sim_server_stall(sites[0], SIM_STALL_JOBS);
        for (unsigned i = 0; i < 20; i++)
            json_free(sim_conn_take_json(&c, sim_conn_request(&c, "s", "", slice_make(body, sizeof body)),
                                         RIG_SECOND));
        sim_server_stall(hub, SIM_STALL_JOBS);
        unsigned reply = sim_conn_send_api(&c, removals[n & 1][0], removals[n & 1][1]);
        sim_server_run(hub, 100 * RIG_MS);
        sim_server_stall(sites[0], SIM_STALL_NONE);
        sim_server_run(hub, 2 * RIG_SECOND);
        sim_disk_fail(sim_server_disk(hub),
                      (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE) | SIM_OP(SIM_SYNC), .error = -EROFS});
        sim_server_stall(hub, SIM_STALL_NONE);
        struct json *result = sim_conn_take_json(&c, reply, 5 * RIG_SECOND);
        NEED(sim_error_of(result) != 0);
        json_free(result);
        sim_conn_close(&c);
        sim_disk_heal(sim_server_disk(hub));
        CU_ASSERT(site_settles_at(20));
        sim_server_free(hub);
    }
}

/* The origin returns from an image with an old time, and restarts with the right time before the source is
 * back. It then has fewer messages than the source has copied, or more. */
static void a_source_finds_the_end_of_an_image_without_a_clock(void)
{
    for (unsigned n = 0; n < 4; n++) {
        unsigned fresh = n & 1 ? 5 : 1;
        open_hub();
        create_at(hub, "S", n & 2 ? "'subjects':['s']" QUEUE : "'subjects':['s']");
        copy_at(0, false);
        publish_at_hub(2);
        sim_server_end(hub, SIM_END_STOP);
        volume_snapshot_take(hub);
        sim_server_again(hub, hub_config);
        sim_server_run(hub, 300 * RIG_SECOND);
        publish_at_hub(3);
        NEED(site_settles_at(5));
        sim_server_end(sites[0], SIM_END_STOP);
        sim_server_end(hub, SIM_END_STOP);
        volume_snapshot_restore(hub);
        sim_server_skew(hub, -300 * RIG_SECOND);
        sim_server_again(hub, hub_config);
        publish_at_hub(fresh);
        sim_server_end(hub, SIM_END_STOP);
        sim_server_skew(hub, 0);
        sim_server_again(hub, hub_config);
        sim_server_again(sites[0], site_config(0));
        CU_ASSERT(site_settles_at(5 + fresh));
        sim_server_free(hub);
    }
}

static void restart_hub_and_site(void)
{
    sim_server_end(sites[0], SIM_END_STOP);
    sim_server_end(hub, SIM_END_STOP);
    sim_server_again(hub, hub_config);
    sim_server_again(sites[0], site_config(0));
}

/* The origin has forgotten the run of the image, and only the source still knows it. */
static void a_source_finds_the_end_of_an_image_from_many_restarts_ago(void)
{
    enum { RESTARTS = 50 };
    open_hub();
    create_at(hub, "S", "'subjects':['s']");
    copy_at(0, false);
    publish_at_hub(2);
    volume_snapshot_take(hub);
    for (unsigned i = 0; i < RESTARTS; i++) {
        restart_hub_and_site();
        publish_at_hub(1);
    }
    NEED(site_settles_at(2 + RESTARTS));
    sim_server_end(hub, SIM_END_STOP);
    volume_snapshot_restore(hub);
    sim_server_again(hub, hub_config);
    publish_at_hub(1);
    CU_ASSERT(site_settles_at(3 + RESTARTS));
    sim_server_free(hub);
}

static struct sim_server *hubs[3];

static const char *hub_member_config(unsigned n)
{
    return text_of(
        "server_name: hub%u\nlisten: \"10.0.0.%u:4222\"\nleafnodes { listen: \"10.0.0.%u:7422\" }\n"
        "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: hub }\n"
        "cluster { name: hub, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
        n, n + 1, n + 1, n + 1, n == 0 ? 2u : 1u);
}

static void end_hubs(void)
{
    for (unsigned n = 0; n < 3; n++)
        sim_server_end(hubs[n], SIM_END_STOP);
}

static void start_hubs(int64_t skew)
{
    for (unsigned n = 0; n < 3; n++) {
        sim_server_skew(hubs[n], skew);
        sim_server_again(hubs[n], hub_member_config(n));
    }
    sim_server_run(hub, 20 * RIG_SECOND);
}

static void open_replicated_origin(const char *more)
{
    hub = hubs[0] = sim_server_with_disk(1, 1, hub_member_config(0));
    if (getenv("LOG") != NULL)
        sim_server_log(hub, stdout);
    for (unsigned n = 1; n < 3; n++)
        hubs[n] = sim_server_beside(hub, 1, hub_member_config(n));
    sites[0] = sim_server_beside(hub, 1, site_config(2));
    create_at(hub, "S", text_of("'subjects':['s'],'num_replicas':3%s", more));
    copy_at(0, false);
}

/* As above, with three replicas. From the fifth run on, the lost history has also begun under an early clock,
 * so both histories have the same term. */
static void a_source_finds_the_end_of_replicated_images_without_a_clock(void)
{
    for (unsigned n = 0; n < 8; n++) {
        unsigned fresh = n & 1 ? 5 : 1;
        open_replicated_origin(n & 2 ? QUEUE : "");
        end_hubs();
        start_hubs(0);
        publish_at_hub(2);
        end_hubs();
        for (unsigned i = 0; i < 3; i++)
            volume_snapshot_take(hubs[i]);
        start_hubs(n & 4 ? -3600 * RIG_SECOND : 0);
        for (unsigned i = 0; i < 3; i++)
            sim_server_skew(hubs[i], 0);
        sim_server_run(hub, 300 * RIG_SECOND);
        publish_at_hub(3);
        NEED(site_settles_at(5));
        sim_server_end(sites[0], SIM_END_STOP);
        end_hubs();
        for (unsigned i = 0; i < 3; i++)
            volume_snapshot_restore(hubs[i]);
        start_hubs((n & 4 ? -3600 : -300) * RIG_SECOND);
        publish_at_hub(fresh);
        end_hubs();
        start_hubs(0);
        sim_server_again(sites[0], site_config(2));
        CU_ASSERT(site_settles_at(5 + fresh));
        sim_server_free(hub);
    }
}

static void scale_origin(unsigned replicas)
{
    NEED(answers(hub, API "STREAM.UPDATE.S",
                 text_of("{'name':'S','subjects':['s'],'num_replicas':%u}", replicas), "'state'"));
    sim_server_run(hub, 20 * RIG_SECOND);
}

/* The origin changes between one replica and three, up to three times after the images were taken. */
static void a_source_finds_the_end_of_images_from_before_a_scaling(void)
{
    for (unsigned n = 0; n < 6; n++) {
        unsigned replicas = n & 1 ? 3 : 1, count = 2;
        open_replicated_origin("");
        scale_origin(replicas);
        publish_at_hub(count);
        NEED(site_settles_at(count));
        end_hubs();
        for (unsigned i = 0; i < 3; i++)
            volume_snapshot_take(hubs[i]);
        start_hubs(0);
        for (unsigned i = 0; i <= n / 2; i++) {
            scale_origin(replicas = 4 - replicas);
            publish_at_hub(1);
            NEED(site_settles_at(++count));
            sim_server_end(sites[0], SIM_END_STOP);
            sim_server_again(sites[0], site_config(2));
            NEED(site_settles_at(count));
        }
        end_hubs();
        for (unsigned i = 0; i < 3; i++)
            volume_snapshot_restore(hubs[i]);
        start_hubs(0);
        publish_at_hub(1);
        CU_ASSERT(site_settles_at(count + 1));
        sim_server_free(hub);
    }
}

/* The origin keeps its messages for a worker, and has more restarts than it remembers. Its first epoch comes
 * from many elections, which do not interrupt the source's consumer. */
static void restarts_of_a_replicated_origin_repeat_nothing(void)
{
    char *lines = NULL;
    size_t size = 0;
    FILE *log = open_memstream(&lines, &size);
    CU_ASSERT_PTR_NOT_NULL_FATAL(log);
    open_replicated_origin(INTEREST);
    sim_server_log(hub, log);
    NEED(answers(hub, API "CONSUMER.CREATE.S.W",
                 "{'stream_name':'S','config':{'durable_name':'W','ack_policy':'explicit'}}", "num_pending"));
    for (unsigned n = 1; n <= 12; n++) {
        if (n > 1) {
            end_hubs();
            start_hubs(0);
        }
        for (unsigned i = 0; n == 1 && i <= RAFT_TERM_LEAP; i++) {
            NEED(answers(hub, API "STREAM.LEADER.STEPDOWN.S", "", "success"));
            sim_server_run(hub, RIG_SECOND);
        }
        publish_at_hub(1);
        sim_server_end(sites[0], SIM_END_STOP);
        sim_server_again(sites[0], site_config(2));
        CU_ASSERT(site_settles_at(n));
    }
    sim_server_free(hub);
    fclose(log);
    CU_ASSERT(strstr(lines, "was recreated") == NULL && strstr(lines, "was rolled back") == NULL);
    free(lines);
}

/* The mirror stands in for its origin with earlier values of a key, but not with a message that was deleted.
 */
static void a_mirror_remembers_removals_while_its_origin_is_away(void)
{
    for (unsigned deleted = 0; deleted < 2; deleted++) {
        open_hub();
        create_at(hub, "S", "'subjects':['s','t','u'],'max_msgs_per_subject':1" DIRECT);
        create_at(sites[0], "M", "'mirror_direct':true,'mirror':" ORIGIN);
        publish_at_hub(1);
        NEED(answers(hub, "t", "1", "'seq'") && answers(hub, "u", "1", "'seq'"));
        publish_at_hub(2);
        NEED(!deleted || answers(hub, API "STREAM.MSG.DELETE.S", "{'seq':3}", "success"));
        sim_server_run(hub, 5 * RIG_SECOND);
        sim_server_end(hub, SIM_END_STOP);
        sim_server_end(sites[0], SIM_END_STOP);
        sim_server_again(sites[0], site_config(0));
        sim_server_run(hub, 10 * RIG_SECOND);
        CU_ASSERT(answers(sites[0], API "DIRECT.GET.S.u", "", "Midge-Stale") == !deleted);
        CU_ASSERT(deleted || answers(sites[0], API "DIRECT.GET.S", "{'seq':1}", " 404 "));
        sim_server_free(hub);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_start_applies_only_to_the_first_origin),
    UNIT_TEST(a_removed_start_skips_nothing_more),
    UNIT_TEST(an_added_source_copies_the_older_messages),
    UNIT_TEST(a_new_filter_gets_the_older_jobs_of_a_work_queue),
    UNIT_TEST(a_new_origin_keeps_its_messages_until_its_copies_attach),
    UNIT_TEST(a_new_origin_does_not_wait_for_a_stopped_mirror_or_a_deleted_source),
    UNIT_TEST(a_copy_does_not_pass_a_removal_that_fails),
    UNIT_TEST(a_source_does_not_repeat_what_a_restored_mirror_gets_again),
    UNIT_TEST(copies_pass_a_message_with_unfinished_headers),
    UNIT_TEST(a_circle_of_push_consumers_ends),
    UNIT_TEST(a_mirror_serves_nothing_that_its_origin_has_removed),
    UNIT_TEST(a_second_live_site_never_takes_the_consumer),
    UNIT_TEST(a_rebuilt_site_takes_the_consumer_over),
    UNIT_TEST(a_cluster_yields_only_to_another_site),
    UNIT_TEST(a_circle_of_sources_ends),
    UNIT_TEST(a_change_to_interest_keeps_what_a_full_copy_has_refused),
    UNIT_TEST(a_source_finds_the_end_of_an_image_without_a_clock),
    UNIT_TEST(a_source_finds_the_end_of_an_image_from_many_restarts_ago),
    UNIT_TEST(a_source_finds_the_end_of_replicated_images_without_a_clock),
    UNIT_TEST(a_source_finds_the_end_of_images_from_before_a_scaling),
    UNIT_TEST(restarts_of_a_replicated_origin_repeat_nothing),
    UNIT_TEST(a_mirror_remembers_removals_while_its_origin_is_away),
};
UNIT_MAIN("faithful copies", tests)
