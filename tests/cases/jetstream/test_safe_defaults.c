/* What the JetStream keys of `safe_defaults` prevent. Each case also runs without its key, and shows the
 * loss. */
#include "sim/cluster_rig.h"
#include "sim/events.h"
#include "sim/sim_conn.h"
#include "unit.h"

#define API  "$JS.API."
#define NEED CU_ASSERT_TRUE_FATAL

static struct cluster_rig rig;
static bool is_safe;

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
        printf("%u servers, safe %d: %s lacks %s: %s\n", rig.count, is_safe, subject, wanted, rig.reply);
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

/* Plays on one server and on three, without the key and with it. */
static void play(const char *key, void (*steps)(void))
{
    for (unsigned n = 0; n < 4; n++) {
        is_safe = n & 1;
        rig_open(&rig, 1, n < 2 ? 1 : 3, is_safe ? key : "");
        steps();
        rig_close(&rig);
    }
}

static int64_t error_of_publish(const char *headers)
{
    struct sim_conn c = {0};
    sim_conn_open(&c, rig.servers[0], false);
    struct json *reply =
        sim_conn_take_json(&c, sim_conn_request(&c, "s.a", headers, SLICE_EMPTY), 5 * RIG_SECOND);
    int error = sim_error_of(reply);
    CU_ASSERT(error != 0 || json_int_at(reply, "seq") == 1);
    json_free(reply);
    sim_conn_close(&c);
    return error;
}

static void retry_a_conditional_publish(void)
{
#define FIRST "Nats-Expected-Last-Subject-Sequence: 0\r\n"
    stream("CREATE", "S", "");
    CU_ASSERT_EQUAL(error_of_publish("Nats-Msg-Id: a\r\n" FIRST), 0);
    CU_ASSERT_EQUAL(error_of_publish("Nats-Msg-Id: a\r\n" FIRST), 0);
    crash();
    CU_ASSERT_EQUAL(error_of_publish("Nats-Msg-Id: a\r\nNats-Expected-Last-Sequence: 0\r\n"), 0);
    CU_ASSERT_EQUAL(error_of_publish("Nats-Msg-Id: b\r\n" FIRST), 10071);
}

static void the_retry_of_a_stored_publish_is_a_duplicate(void)
{
    play("", retry_a_conditional_publish);
}

static void create_the_origin_again(void)
{
    for (unsigned copied = 0; copied <= 2; copied += 2) {
        stream("CREATE", "S", "");
        publish("s.a", 3 + copied);
        stream("CREATE", "G", ",'sources':[{'name':'S','opt_start_seq':4}]");
        NEED(settles_at("G", copied));
        NEED(says(API "STREAM.DELETE.S", "", "success"));
        stream("CREATE", "S", "");
        rig_run(&rig, 30 * RIG_SECOND);
        crash(); /* The stream remembers that the start is spent, although it has no copy from this origin. */
        publish("s.a", 2);
        CU_ASSERT(settles_at("G", copied + (is_safe ? 2 : 0)));
        crash();
        publish("s.a", 2);
        CU_ASSERT(settles_at("G", copied + (is_safe ? 4 : 1)));
        NEED(says(API "STREAM.DELETE.G", "", "success") && says(API "STREAM.DELETE.S", "", "success"));
    }
}

static void a_start_applies_only_to_the_first_origin(void)
{
    play("start_seq_once: true", create_the_origin_again);
}

/* ---- two sites with one domain ---- */

static struct sim_server *hub, *sites[2];

static const char *site_config(unsigned n)
{
    return text_of(
        "server_name: site%u\nlisten: \"10.0.0.%u:4222\"\n"
        "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: site, exclusive_copies: %s }\n"
        "leafnodes { remotes: [{url: \"nats://10.0.0.1:7422\"}] }\n",
        n, n + 2, is_safe ? "true" : "false");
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

static void open_sites(bool is_mirror)
{
    hub = sim_server_with_disk(
        1, 1,
        "server_name: hub\nlisten: \"10.0.0.1:4222\"\nleafnodes { listen: \"10.0.0.1:7422\" }\n"
        "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: hub }\n");
    if (getenv("LOG") != NULL)
        sim_server_log(hub, stdout);
    for (unsigned n = 0; n < 2; n++)
        sites[n] = sim_server_beside(hub, 1, site_config(n));
    sim_server_run(hub, 3 * RIG_SECOND);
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

static void a_second_live_site_never_takes_the_consumer(void)
{
    for (unsigned n = 0; n < 4; n++) {
        is_safe = n & 1;
        open_sites(n & 2);
        copy_at(1, n & 2);
        publish_at_hub(2);
        CU_ASSERT(answers(sites[1], API "STREAM.INFO.M", "",
                          is_safe ? "another site with the same" : "already in use"));
        sim_server_end(sites[1], SIM_END_STOP);
        sim_server_end(sites[0], SIM_END_STOP);
        sim_server_again(sites[1], site_config(1));
        publish_at_hub(3);
        CU_ASSERT(answers(sites[1], API "STREAM.INFO.M", "",
                          is_safe ? "another site with the same" : "'messages':3,"));
        if (is_safe) {
            NEED(answers(sites[1], API "STREAM.DELETE.M", "", "success"));
            sim_server_run(hub, RIG_SECOND);
            CU_ASSERT(answers(hub, API "STREAM.INFO.S", "", "'consumer_count':1"));
            sim_server_again(sites[0], site_config(0));
            CU_ASSERT(answers(sites[0], API "STREAM.INFO.M", "", "'messages':5,"));
        }
        sim_server_free(hub);
    }
}

/* The hub keeps the dead site's connection for minutes, and refuses its successor so long. */
static void a_rebuilt_site_takes_the_consumer_over(void)
{
    is_safe = true;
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
    is_safe = true;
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

static void remove_a_start_beyond_the_end(void)
{
    static const char *const kinds[] = {"", ",'retention':'workqueue'"};
    for (unsigned n = 0; n < 2; n++) {
        stream("CREATE", "S", kinds[n]);
        publish("s.a", 2);
        stream("CREATE", "G", ",'sources':[{'name':'S','opt_start_seq':100}]");
        NEED(settles_at("G", 0));
        stream("UPDATE", "G", ",'sources':[{'name':'S'}]");
        rig_run(&rig, 30 * RIG_SECOND);
        publish("s.a", 3);
        CU_ASSERT(settles_at("G", 5));
        NEED(says(API "STREAM.DELETE.G", "", "success") && says(API "STREAM.DELETE.S", "", "success"));
    }
}

static void a_removed_start_skips_nothing_more(void)
{
    play("start_seq_once: true", remove_a_start_beyond_the_end);
}

static const struct unit_test tests[] = {
    UNIT_TEST(the_retry_of_a_stored_publish_is_a_duplicate),
    UNIT_TEST(a_start_applies_only_to_the_first_origin),
    UNIT_TEST(a_removed_start_skips_nothing_more),
    UNIT_TEST(a_second_live_site_never_takes_the_consumer),
    UNIT_TEST(a_cluster_yields_only_to_another_site),
    UNIT_TEST(a_rebuilt_site_takes_the_consumer_over),
};
UNIT_MAIN("safe defaults", tests)
