/* What the server does on a user's behalf: the default rules for reply subjects, streams and consumers,
 * beside the strict ones and none. The simulation `behalf` has the random cases. */
#include "server/config/options.h"
#include "server/server_private.h"
#include "sim/json_edit.h"
#include "simulations/guard/guard_rig.h"

#include <midge/mqtt.h>

#define REFUSED "Permissions Violation for Publish"

/* The levels of both keys, as bits of the set of levels that allow a row. */
enum { OFF = 1, DEFAULT = 2, STRICT = 4, USUAL = OFF | DEFAULT, ALWAYS = USUAL | STRICT };

static const char *hardening(unsigned level)
{
    return level == DEFAULT ? ""
           : level == OFF   ? "hardening { check_targets: false, check_reads: false }\n"
                            : "hardening { check_targets: true, check_reads: true }\n";
}

/* In the text, ' stands for a double quote. */
static const char *quoted(const char *text)
{
    char copy[2048];
    snprintf(copy, sizeof copy, "%s", text);
    for (char *at = copy; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    return token_format("%s", copy);
}

static const char *api(struct sim_client *c, const char *call, const char *body)
{
    return request(c, text_of("$JS.API.%s", call), "_INBOX.r", "", quoted(body));
}

static bool has(const char *text, const char *part)
{
    return strstr(text, part) != NULL;
}

static const char *create(struct sim_client *c, const char *name, const char *members)
{
    return api(c, text_of("STREAM.CREATE.%s", name), text_of("{'name':'%s'%s}", name, members));
}

static void add_stream(struct sim_client *c, const char *name, const char *members)
{
    CU_ASSERT(has(create(c, name, members), "\"state\""));
}

static const char *config_with(unsigned level, const char *permissions)
{
    return token_format(LISTEN JETSTREAM LEAFS "%s" ACCOUNT("jetstream: on", "permissions {%s}"),
                        hardening(level), quoted(permissions));
}

/* ---- new streams and consumers ---- */

struct row {
    const char *call, *body;
    unsigned allowed;
    const char *rule; /* a part of the refusal by the default rules */
};

static void play(const char *permissions, const struct row *rows, size_t count)
{
    for (unsigned level = OFF; level <= STRICT; level *= 2) {
        start(config_with(level, permissions));
        struct sim_client *admin = log_in("admin"), *c = log_in("u");
        add_stream(admin, "HR", ",'subjects':['hr.>'],'allow_direct':true");
        add_stream(admin, "OPEN", ",'subjects':['open.>'],'allow_direct':true");
        add_stream(admin, "JOBS", ",'subjects':['jobs.>'],'retention':'workqueue'");
        for (const struct row *r = rows; r < rows + count; r++) {
            const char *got = api(c, r->call, r->body);
            const bool is_right = has(got, REFUSED) == ((r->allowed & level) == 0) &&
                                  (level != DEFAULT || r->rule == NULL || has(got, quoted(r->rule)));
            if (!is_right)
                printf("level %u: %s %s: %s\n", level, r->call, r->body, got);
            CU_ASSERT(is_right);
            api(admin, "STREAM.DELETE.S", "");
        }
        end();
    }
}

#define STREAM(members)  "STREAM.CREATE.S", "{'name':'S'," members "}"
#define RESTORE(members) "STREAM.RESTORE.R", "{'config':{" members "}}"
#define PUSH(stream, to) \
    "CONSUMER.CREATE." stream, "{'stream_name':'" stream "','config':{'deliver_subject':" to "}}"
#define EXTERNAL(name, more)  \
    "'mirror':{'name':'" name \
    "','filter_subject':'far.>','external':{'api':'team.api','deliver':'team.to'}}" more

static void test_a_team_configures_only_what_it_may_do(void)
{
    static const struct row rows[] = {
        {STREAM("'subjects':['team.>']"), ALWAYS, NULL},
        {STREAM("'subjects':['out.>']"), USUAL, NULL},
        {STREAM("'subjects':['team.a','pay.>']"), OFF,
         "(stream subject 'pay.>'): hardening.check_reads: it needs"},
        {STREAM("'subjects':['news.*']"), OFF, "deny entry 'news.secret'"},
        {STREAM("'subjects':['_INBOX_other.>']"), OFF, "it includes inboxes"},
        {STREAM("'max_msgs':1"), OFF, "(stream subject 'S')"},
        {STREAM("'subjects':['team.*'],'republish':{'src':'team.*','dest':'live.{{wildcard(1)}}'}"), ALWAYS,
         NULL},
        {STREAM("'subjects':['team.*'],'republish':{'src':'team.*','dest':'live.{{split(1,-)}}'}"), OFF,
         "'live.>'"},
        {STREAM("'subjects':['team.a'],'republish':{'src':'team.a','dest':'news.a'}"), OFF,
         "an entry in publish"},
        {STREAM("'subjects':['team.a'],'subject_transform':{'src':'team.a','dest':'out.a'}"), ALWAYS, NULL},
        {STREAM("'subjects':['team.a'],'subject_transform':{'src':'team.a','dest':'alarm'}"), OFF,
         "transform to"},
        {STREAM("'sources':[{'name':'OPEN','subject_transforms':[{'src':'open.a','dest':'alarm'}]}]"), OFF,
         "'alarm'"},
        {STREAM("'mirror':{'name':'OPEN'}"), ALWAYS, NULL},
        {STREAM("'mirror':{'name':'HR'}"), OFF, "'$JS.API.CONSUMER.CREATE.HR.>' in publish"},
        {STREAM("'sources':[{'name':'JOBS'}]"), OFF, "(origin 'JOBS')"},
        {STREAM(EXTERNAL("HR", "")), ALWAYS, NULL},
        {STREAM(EXTERNAL("S", ",'mirror_direct':true")), ALWAYS, NULL},
        {STREAM(EXTERNAL("HR", ",'mirror_direct':true")), OFF, "'$JS.API.STREAM.UPDATE.HR' in publish"},
        {STREAM(EXTERNAL("*", ",'mirror_direct':true")), OFF, "mirror_direct"},
        {STREAM("'mirror':{'name':'OPEN','consumer':{'name':'c','deliver_subject':'team.a'}}"), OFF,
         "mirror_direct"},
        {STREAM("'sources':[{'name':'X','external':{'api':'team.api','deliver':'hr'}}]"), OFF,
         "external deliver"},
        {STREAM("'retention':'none'"), OFF, "its body cannot be read"},
        {PUSH("OPEN", "'out.a'"), ALWAYS, NULL},
        {PUSH("OPEN", "'news.a'"), USUAL, NULL},
        {PUSH("OPEN", "'work','deliver_group':'packers'"), USUAL, NULL},
        {PUSH("OPEN", "'work'"), OFF, "an entry in subscribe or publish"},
        {PUSH("OPEN", "'jobs.a'"), OFF,
         "a stream captures it, so it needs an entry in publish or reply_subjects"},
        {"STREAM.SNAPSHOT.OPEN", "{'deliver_subject':'alarm'}", OFF, "deliver_subject"},
        {RESTORE("'subjects':['team.r']"), USUAL, NULL},
        {RESTORE("'subjects':['pay.>']"), OFF, "'pay.>'"},
    };
    play("publish: ['team.>', 'out.>', 'live.*', '_INBOX_other.>', '$JS.API.STREAM.*.S', "
         "'$JS.API.STREAM.RESTORE.R',"
         "  '$JS.API.CONSUMER.CREATE.OPEN', '$JS.API.STREAM.SNAPSHOT.OPEN', '$JS.API.STREAM.MSG.GET.JOBS']\n"
         "subscribe {allow: ['team.>', 'news.*', 'jobs.a', 'work packers', '_INBOX.>'], deny: news.secret}",
         rows, COUNT(rows));
}

static void test_only_deny_entries_hold_an_administrator(void)
{
    static const struct row rows[] = {
        {STREAM("'subjects':['pay.>'],'republish':{'src':'pay.>','dest':'live.>'}"), USUAL, NULL},
        {STREAM("'subjects':['*.stock.*'],'no_ack':true"), OFF, "deny entry 'hr.stock.*'"},
        {STREAM("'subjects':['*.inventory.*'],'no_ack':true"), USUAL, NULL},
        {STREAM("'subjects':['$SYS.ACCOUNT.>']"), OFF, "deny entry '$SYS.>'"},
        {STREAM("'subjects':['_INBOX_other.>']"), OFF, "it includes inboxes"},
        {STREAM("'subjects':['a'],'republish':{'src':'a','dest':'alarm'}"), OFF,
         "publish has the deny entry 'alarm'"},
        {STREAM("'sources':[{'name':'HR'}]"), OFF, "(copy of 'HR')"},
        {STREAM("'sources':[{'name':'HR','filter_subject':'hr.news'}]"), ALWAYS, NULL},
        {STREAM("'sources':[{'name':'HR','subject_transforms':[{'src':'>','dest':'x.>'}]}]"), OFF,
         "'hr.stock.*'"},
        {STREAM("'mirror':{'name':'HR'},'republish':{'src':'>','dest':'x.>'}"), OFF, "needs a filter"},
        {STREAM("'sources':[{'name':'OPEN','subject_transforms':[{'src':'>','dest':'x.>'}]}]"), ALWAYS, NULL},
        {STREAM("'sources':[{'name':'JOBS'}]"), OFF, "(origin 'JOBS')"},
        {STREAM("'mirror':{'name':'FAR','external':{'api':'$JS.far.API','deliver':'far'},'filter_subject':'"
                "far.>'},'mirror_direct':true"),
         USUAL, NULL},
        {PUSH("OPEN", "'deliver.billing'"), USUAL, NULL},
        {PUSH("OPEN", "'alarm'"), OFF, "deny entry 'alarm'"},
        {RESTORE("'subjects':['pay.>']"), USUAL, NULL},
    };
    play("publish {allow: '$JS.API.>', deny: [alarm, '$SYS.>', '$JS.API.CONSUMER.*.JOBS', "
         "'$JS.API.CONSUMER.*.JOBS.>',"
         "  '$JS.API.CONSUMER.DURABLE.CREATE.JOBS.*', '$JS.API.STREAM.UPDATE.JOBS']}\n"
         "subscribe {allow: '_INBOX.>', deny: ['$SYS.>', 'hr.stock.*']}",
         rows, COUNT(rows));
}

static void test_a_user_who_cannot_read_a_stream_declares_it_for_others(void)
{
#define TO_TEAM ",'republish':{'src':'>','dest':'team.>'}"
#define DECLARES(more)                                                                    \
    "publish: ['team.>', '$JS.API.STREAM.CREATE.S', '$JS.API.STREAM.UPDATE.S'" more "]\n" \
    "subscribe {allow: ['team.>', '_INBOX.>'], deny: news.secret}"
    static const struct row rows[] = {
        {STREAM("'subjects':['pay.>']"), USUAL, NULL},
        {STREAM("'subjects':['pay.>']" TO_TEAM), OFF, "(stream subject 'pay.>')"},
        {STREAM("'subjects':['news.*']"), OFF, "deny entry 'news.secret'"},
        {STREAM("'subjects':['_INBOX_other.>']"), OFF, "it includes inboxes"},
        {STREAM("'sources':[{'name':'HR'}]"), OFF, "(origin 'HR')"}};
    static const struct row refused = {STREAM("'subjects':['pay.>']"), OFF, "(stream subject 'pay.>')"};
    static const char *const readers[] = {DECLARES(", '$JS.API.STREAM.MSG.GET.S'"),
                                          DECLARES(", '$JS.API.DIRECT.GET.S.pay.a'"),
                                          DECLARES(", '$JS.API.CONSUMER.CREATE.*.c'"),
                                          DECLARES(", '$JS.hub.API.STREAM.SNAPSHOT.S'"),
                                          DECLARES(", '$JS.API.CONSUMER.MSG.NEXT.S.work'"),
                                          DECLARES(", '$JS.API.CONSUMER.DURABLE.CREATE.S.c'")};
    play(DECLARES(""), rows, COUNT(rows));
    for (size_t i = 0; i < COUNT(readers); i++)
        play(readers[i], &refused, 1);

    start(config_with(DEFAULT, DECLARES("")));
    struct sim_client *c = log_in("u");
    add_stream(c, "S", ",'subjects':['pay.>']");
    CU_ASSERT(has(api(c, "STREAM.UPDATE.S", "{'name':'S','subjects':['pay.>']" TO_TEAM "}"), REFUSED));
    end();
}

static void test_a_backup_user_restores_any_stream(void)
{
    static const struct row rows[] = {
        {RESTORE("'subjects':['pay.>'],'republish':{'src':'>','dest':'live.>'},'sources':[{'name':'HR'}]"),
         USUAL, NULL}};
    play("publish: '$JS.API.STREAM.RESTORE.*', subscribe: '_INBOX.>'", rows, COUNT(rows));
}

static void test_grants_stay_strict(void)
{
    static const struct row rows[] = {{STREAM("'subjects':['team.>']"), ALWAYS, NULL},
                                      {STREAM("'subjects':['out.>']"), 0, "an entry in subscribe"},
                                      {STREAM(EXTERNAL("HR", "")), ALWAYS, NULL},
                                      {STREAM(EXTERNAL("HR", ",'mirror_direct':true")), 0, "mirror_direct"}};
    play("manage_stream: S, publish: ['team.>', 'out.>'], subscribe: ['team.>', '_INBOX.>']", rows,
         COUNT(rows));
}

/* ---- updates ---- */

static void test_an_update_is_judged_by_what_it_adds(void)
{
#define PRESENT "'sources':[{'name':'HR'}],'republish':{'src':'pay.a','dest':'alarm'}"
    static const struct {
        const char *members;
        bool allowed;
    } rows[] = {
        {"'subjects':['pay.>','tax.>'],'max_msgs':9," PRESENT, true},
        {"'subjects':['pay.>','team.a']," PRESENT, true},
        {"'subjects':['pay.>','tax.>']," PRESENT, false},
        {"'subjects':['pay.>'],'sources':[{'name':'HR'},{'name':'X'}]", false},
        {"'subjects':['pay.>','team.a'],'republish':{'src':'team.a','dest':'alarm'}", false},
        {"'subjects':['pay.>'],'republish':{'src':'pay.b','dest':'team.b'}", false},
        {"'subjects':['pay.a']", true},
    };
    start(config_with(DEFAULT,
                      "publish: ['team.>', '$JS.API.*.*.S', '$JS.API.*.*.S.*'], subscribe: '_INBOX.>'"));
    struct sim_client *admin = log_in("admin"), *c = log_in("u");
    add_stream(admin, "S", ",'subjects':['pay.>','tax.>']," PRESENT);
    add_stream(c, "S", ",'subjects':['pay.>','tax.>']," PRESENT);
    for (size_t i = 0; i < COUNT(rows); i++)
        CU_ASSERT(has(api(c, "STREAM.UPDATE.S", text_of("{'name':'S',%s}", rows[i].members)),
                      rows[i].allowed ? "\"state\"" : REFUSED));
#define DURABLE(name, more)    \
    "CONSUMER.CREATE.S." name, \
        "{'stream_name':'S','config':{'durable_name':'" name "','deliver_subject':'alarm'" more "}}"
    CU_ASSERT(has(api(admin, DURABLE("c", "")), "\"created\""));
    CU_ASSERT(has(api(c, DURABLE("c", ",'max_deliver':3")), "\"max_deliver\":3"));
    CU_ASSERT(has(api(c, DURABLE("d", "")), REFUSED));
    end();
}

/* ---- reply subjects ---- */

static bool may_name(struct sim_client *c, const char *subject, const char *reply)
{
    return !has(request(c, subject, reply, "", ""), REFUSED);
}

static void test_a_readable_reply_subject_ends_when_a_stream_takes_it(void)
{
    start(config_with(DEFAULT,
                      "publish: ask, subscribe {allow: ['prices.>', '_viewer.>', 'one.*'], deny: prices.x}"));
    struct sim_client *admin = log_in("admin"), *c = log_in("u");
    CU_ASSERT(may_name(c, "ask", "one.a") && !may_name(c, "ask", "one.a.b") &&
              !may_name(c, "ask", "_INBOX.r"));
    CU_ASSERT(may_name(c, "ask", "prices.a") && !may_name(c, "ask", "prices.x") &&
              may_name(c, "ask", "prices.a.b"));
    add_stream(admin, "WIDE", ",'subjects':['*.*.*'],'no_ack':true");
    for (int i = 0; i < 8; i++) /* Several in one read would form a run. */
        sim_client_send(c, "PUB ask prices.a.b 0\r\n\r\n");
    CU_ASSERT_EQUAL(sim_client_count(c, "a stream captures it"), 8);
    CU_ASSERT(may_name(c, "ask", "_viewer.a.b"));
    add_stream(admin, "NARROW", ",'subjects':['_viewer.a']");
    CU_ASSERT(may_name(c, "ask", "_viewer.a.b") && !may_name(c, "ask", "_viewer.a"));
    CU_ASSERT(sim_server_reload(server, config_with(DEFAULT, "publish: ask, subscribe: other")));
    CU_ASSERT_FALSE(may_name(c, "ask", "_viewer.a.b"));
    end();
}

static void test_jetstream_replies_to_nothing_that_a_leaf_node_may_store(void)
{
    start(config_with(DEFAULT, "publish: [ask, '$JS.API.DIRECT.GET.P'], subscribe: 'prices.>'"));
    struct sim_client *c = log_in("u");
    struct guest *leaf = join(0, GUEST_LEAF, "admin", ">");
    CU_ASSERT(may_name(c, "$JS.API.DIRECT.GET.P", "prices.a"));
    guest_subscribe(leaf, "prices.*", "", 2, 0);
    sim_server_run(server, SECOND);
    CU_ASSERT(may_name(c, "ask", "prices.a") && !may_name(c, "$JS.API.DIRECT.GET.P", "prices.a"));
    end();
}

/* Starts a leaf node without JetStream, whose user "u" has a prefix of its own for its inbox. */
static struct sim_server *start_site(unsigned n, unsigned hub, const char *more)
{
    return sim_server_beside(
        server, 1,
        token_format("server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nleafnodes { listen: \"10.0.0.%u:7422\"\n"
                     "remotes: [{url: \"nats://admin:p@10.0.0.%u:7422\", account: A}] }\n%s\n" ACCOUNT(
                         "", "permissions {publish: \"$JS.hub.API.*.*.P.>\", subscribe: \"app.u.>\"}"),
                     n, n, n, hub, more));
}

static const char *push_to(const char *last)
{
    return text_of("{'stream_name':'P','config':{'name':'c','deliver_subject':'app.u.%s'}}", last);
}

#define SITE_CLUSTER(own, other) \
    "cluster { name: site, listen: \"10.0.0." #own ":6222\", routes: [\"nats://10.0.0." #other ":6222\"] }"

/* The user's server is a leaf node of the hub, of another leaf node, or a member of a leaf cluster. */
static void test_a_hub_distinguishes_its_streams_from_its_subscribers(void)
{
    enum { ALONE, CHAINED, CLUSTERED };
    for (int shape = ALONE; shape <= CLUSTERED; shape++) {
        start(LISTEN LEAFS "jetstream { store_dir: \"/data\", domain: hub }\n" ACCOUNT("jetstream: on", ""));
        struct sim_server *site = start_site(2, 1, shape == CLUSTERED ? SITE_CLUSTER(2, 3) : "");
        if (shape != ALONE)
            site = shape == CHAINED ? start_site(3, 2, "") : start_site(3, 1, SITE_CLUSTER(3, 2));
        struct sim_client *admin = log_in("admin");
        add_stream(admin, "P", ",'subjects':['p'],'allow_direct':true");
        add_stream(admin, "KEPT", ",'subjects':['app.u.kept']");
        CU_ASSERT(has(request(admin, "p", "_INBOX.r", "", "value"), "\"seq\":1"));
        join(0, GUEST_NATS, "admin", "app.>");
        sim_server_run(server, 3 * SECOND);
        struct sim_client *c = connect_to(site, "\"user\":\"u\",\"pass\":\"p\"");
        sim_client_send(c, "SUB app.u.> 7\r\n");
        const char *const get = "$JS.hub.API.DIRECT.GET.P.p", *const push = "$JS.hub.API.CONSUMER.CREATE.P.c";
        CU_ASSERT(has(request(c, get, "app.u.r", "", ""), "value"));
        CU_ASSERT(has(request(c, push, "app.u.r", "", quoted(push_to("to"))), "\"created\""));
        CU_ASSERT(has(api(admin, "CONSUMER.DELETE.P.c", ""), "\"success\":true"));
        CU_ASSERT_FALSE(has(request(c, get, "app.u.kept", "", ""), "value"));
        CU_ASSERT_FALSE(has(request(c, push, "app.u.r", "", quoted(push_to("kept"))), "\"created\""));
        CU_ASSERT(has(request(c, push, "app.u.r", "", quoted(push_to("a b"))), REFUSED));
        CU_ASSERT(has(api(admin, "STREAM.INFO.KEPT", ""), "\"messages\":0"));
        CU_ASSERT_EQUAL(in_log("\"app.u.kept\": hardening.check_targets: a stream captures it"), 2);
        /* The subscriber of another leaf node may be a stream. */
        join(1, GUEST_LEAF, "admin", "app.u.far");
        CU_ASSERT_FALSE(has(request(c, get, "app.u.far", "", ""), "value"));
        CU_ASSERT(has(request(c, get, "app.u.r", "", ""), "value"));
        end();
    }
}

/* The user's server has the responder and, unless it is in a cluster, the stream P. The stream KEPT and a
 * subscriber above the user's inbox lie on another server. */
static void test_a_server_asks_its_peers_which_subscribers_are_streams(void)
{
#define OWN_USER \
    ACCOUNT("jetstream: on", "permissions {publish: [ask, p, \"$JS.API.*.*.P.>\"], subscribe: \"app.u.>\"}")
#define SERVER(n)    "server_name: s" #n "\nlisten: \"10.0.0." #n ":4222\"\n"
#define DOMAIN(name) "jetstream { store_dir: \"/data\", domain: " name " }\n"
#define DIALS(n)     "leafnodes { remotes: [{url: \"nats://admin:p@10.0.0." #n ":7422\", account: A}] }\n"
#define LISTENS(n)   "leafnodes { listen: \"10.0.0." #n ":7422\" }\n"
#define GATEWAY(own, other)                                                                   \
    "gateway { name: g" #own ", listen: \"10.0.0." #own ":7222\", gateways: [{name: g" #other \
    ", url: \"nats://10.0.0." #other ":7222\"}] }\n"
    static const struct {
        const char *own, *between, *far;
        bool has_jetstream;
    } rows[] = {
        {DOMAIN("own") DIALS(2), NULL, DOMAIN("far") LISTENS(2), true},
        {DOMAIN("own") LISTENS(1), NULL, DOMAIN("far") DIALS(1), true},
        {DOMAIN("own") DIALS(2), LISTENS(2), DOMAIN("far") DIALS(2), true},
        {SITE_CLUSTER(1, 2), SITE_CLUSTER(2, 1) "\n" LISTENS(2), DOMAIN("far") DIALS(2), false},
        {GATEWAY(1, 2), GATEWAY(2, 1) LISTENS(2), DOMAIN("far") DIALS(2), false},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(token_format(SERVER(1) "%s\n" OWN_USER, rows[i].own));
        if (rows[i].between != NULL)
            sim_server_beside(server, 1, token_format(SERVER(2) "%s\n" OWN_USER, rows[i].between));
        struct sim_server *far = sim_server_beside(
            server, 1,
            token_format("%s%s\n" OWN_USER, rows[i].between != NULL ? SERVER(3) : SERVER(2), rows[i].far));
        sim_server_run(server, 5 * SECOND);
        struct sim_client *admin = log_in("admin"), *c = log_in("u"),
                          *other = connect_to(far, "\"user\":\"admin\",\"pass\":\"p\"");
        add_stream(other, "KEPT", ",'subjects':['app.u.kept']");
        sim_client_send(other, "SUB app.> 7\r\n");
        sim_client_send(admin, "SUB ask 7\r\n");
        sim_client_send(c, "SUB app.u.> 7\r\n");
        sim_server_run(server, 5 * SECOND);
        sim_client_send(
            c, "PUB ask app.u.1 5\r\nfirst\r\nPUB ask app.u.kept 6\r\nsecond\r\nPUB ask 5\r\nthird\r\n");
        sim_server_run(server, SECOND);
        const char *asked = sim_client_sync(admin);
        CU_ASSERT(has(asked, "first") && !has(asked, "second") &&
                  strstr(asked, "third") > strstr(asked, "first"));
        CU_ASSERT_EQUAL(occurrences(sim_client_sync(c), REFUSED), 1);
        if (rows[i].has_jetstream) {
            const char *const push = "$JS.API.CONSUMER.CREATE.P.c";
            add_stream(admin, "P", ",'subjects':['p']");
            CU_ASSERT(has(request(c, "p", "app.u.2", "", "value"), "\"seq\":1"));
            CU_ASSERT(has(request(c, "p", "app.u.kept", "", "value"), REFUSED));
            CU_ASSERT(has(request(c, push, "app.u.3", "", quoted(push_to("kept"))), REFUSED));
            CU_ASSERT(has(request(c, push, "app.u.4", "", quoted(push_to("to"))), "\"created\""));
        }
        CU_ASSERT(has(api(other, "STREAM.INFO.KEPT", ""), "\"messages\":0"));
        /* A stream takes the very subject that only a client had. */
        CU_ASSERT(
            has(api(other, "STREAM.UPDATE.KEPT", "{'name':'KEPT','subjects':['app.>']}"), "\"created\""));
        sim_server_run(server, 3 * SECOND);
        CU_ASSERT(has(request(c, "ask", "app.u.5", "", ""), REFUSED));
        end();
    }
}

static void send_mqtt(struct sim_client *c, struct codec_mqtt_event e)
{
    uint8_t bytes[512];
    e.version = 5;
    sim_client_put(c, slice_make(bytes, codec_mqtt_encode(&e, bytes, sizeof bytes)));
}

/* The response topic is that of a publish or of a will. Beyond the leaf connection, a stream or a client
 * subscribes to it. */
static void test_an_mqtt_client_waits_for_the_verdict_on_its_response_topic(void)
{
    const slice properties = SLICE_LIT("\x08\0\x07"
                                       "app/u/r");
    for (unsigned i = 0; i < 4; i++) {
        const bool is_stream = i % 2 == 1, is_will = i >= 2;
        start(SERVER(1) DOMAIN("own") DIALS(2) "mqtt { listen: \"10.0.0.1:1883\" }\n" OWN_USER);
        struct sim_server *far = sim_server_beside(server, 1, SERVER(2) DOMAIN("far") LISTENS(2) OWN_USER);
        sim_server_run(server, 5 * SECOND);
        struct sim_client *responder = log_in("admin"),
                          *other = connect_to(far, "\"user\":\"admin\",\"pass\":\"p\"");
        if (is_stream)
            add_stream(other, "KEPT", ",'subjects':['app.u.r']");
        else
            sim_client_send(other, "SUB app.u.r 7\r\n");
        sim_client_send(responder, "SUB ask 7\r\n");
        sim_server_run(server, SECOND);
        struct sim_client *c = sim_peer_new(server, 1883);
        send_mqtt(
            c, (struct codec_mqtt_event){.type = CODEC_MQTT_CONNECT,
                                         .connect = {.level = 5,
                                                     .has_will = is_will,
                                                     .has_user = true,
                                                     .has_password = true,
                                                     .client_id = SLICE_LIT("d"),
                                                     .will_topic = is_will ? SLICE_LIT("ask") : SLICE_EMPTY,
                                                     .will_properties = is_will ? properties : SLICE_EMPTY,
                                                     .user_name = SLICE_LIT("u"),
                                                     .password = SLICE_LIT("p")}});
        sim_server_run(server, 2 * SECOND);
        if (is_will) { /* The next process publishes the will that the login has stored. */
            sim_server_end(server, SIM_END_KILL);
            sim_server_again(server, SERVER(1) DOMAIN("own")
                                         DIALS(2) "mqtt { listen: \"10.0.0.1:1883\" }\n" OWN_USER);
            responder = log_in("admin");
            sim_client_send(responder, "SUB ask 7\r\n");
        } else {
            send_mqtt(c, (struct codec_mqtt_event){
                             .type = CODEC_MQTT_PUBLISH,
                             .publish = {.topic = SLICE_LIT("ask"), .properties = properties}});
        }
        sim_server_run(server, 15 * SECOND);
        CU_ASSERT_EQUAL(occurrences(sim_client_sync(responder), "MSG ask 7 app.u.r "), !is_stream);
        end();
    }
}

static void test_a_hub_passes_only_an_administrators_restore_to_an_import(void)
{
    for (int administers = 0; administers < 2; administers++) {
        start(LISTEN LEAFS JETSTREAM
              "accounts { B { jetstream: on, exports: [{service: \"$JS.API.>\"}] }\n"
              "A { imports: [{service: {account: B, subject: \"$JS.API.>\"}, to: \"$JS.b.API.>\"}]\n"
              "users: [{user: admin, password: p}] } }");
        struct sim_server *site = sim_server_beside(
            server, 1,
            token_format(SERVER(2) DIALS(1)
                             ACCOUNT("", "permissions {publish: \"$JS.b.API.STREAM.RESTORE.%s\"}"),
                         administers ? "*" : "KV_b"));
        sim_server_run(server, 3 * SECOND);
        const char *reply = request(
            connect_to(site, "\"user\":\"u\",\"pass\":\"p\""), "$JS.b.API.STREAM.RESTORE.KV_b", "_INBOX.r",
            "", quoted("{'config':{'name':'KV_b','subjects':['$KV.b.>'],'storage':'file'},'state':{}}"));
        CU_ASSERT_EQUAL(has(reply, "deliver_subject"), administers);
        CU_ASSERT_EQUAL(in_log("a restore from a leaf node was dropped"), !administers);
        end();
    }
}

static void test_a_reload_changes_the_levels_of_open_connections(void)
{
    static const char lists[] = "publish: ask, subscribe: [mine, '_INBOX.>']";
    static const unsigned levels[] = {OFF, DEFAULT, STRICT, OFF, STRICT, DEFAULT};
    start(config_with(DEFAULT, lists));
    struct sim_client *c = log_in("u");
    for (size_t i = 0; i < COUNT(levels); i++) {
        CU_ASSERT(sim_server_reload(server, config_with(levels[i], lists)));
        sim_server_run(server, SECOND);
        CU_ASSERT_EQUAL(has(sim_client_sync(c), "\"_INBOX.>\" (sid"), i > 0 && levels[i - 1] == OFF);
        CU_ASSERT_EQUAL(may_name(c, "ask", "results"), levels[i] == OFF);
        CU_ASSERT_EQUAL(may_name(c, "ask", "mine"), levels[i] != STRICT);
        sim_client_send(c, "SUB _INBOX.> 7\r\n");
        CU_ASSERT_EQUAL(has(sim_client_sync(c), "Violation"), levels[i] != OFF);
    }
    end();
}

static void test_a_one_way_link_carries_requests_without_their_reply_subjects(void)
{
    struct guest_message m;
    start(config_with(DEFAULT, "publish: 'site.>', subscribe: 'to.site'"));
    struct guest *admin = join(0, GUEST_NATS, "admin", "site.a"), *leaf = join(1, GUEST_LEAF, "u", NULL);
    guest_publish(leaf, "site.a", "alarm", "", 0);
    guest_publish(leaf, "site.a", "to.site", "", 0);
    sim_server_run(server, SECOND);
    CU_ASSERT(guest_next(admin, &m) && m.reply[0] == '\0');
    CU_ASSERT(guest_next(admin, &m) && strcmp(m.reply, "to.site") == 0);
    CU_ASSERT_EQUAL(in_log("passed without its reply subject - User \"u\" (reply \"alarm\""), 1);
    end();
}

static void test_a_user_who_receives_nothing_publishes_without_its_inbox(void)
{
    static const char *const lists[] = {"publish: data, subscribe {deny: '>'}",
                                        "publish: data, subscribe: []"};
    for (size_t i = 0; i < COUNT(lists); i++) {
        start(config_with(DEFAULT, lists[i]));
        struct sim_client *admin = log_in("admin"), *c = log_in("u");
        sim_client_send(admin, "SUB data 7\r\n");
        sim_client_sync(admin);
        sim_client_send(c, "PUB data _INBOX.x.1 0\r\n\r\nPUB data _INBOX.x.2 0\r\n\r\n");
        CU_ASSERT_FALSE(has(sim_client_sync(c), REFUSED));
        CU_ASSERT_EQUAL(occurrences(sim_client_sync(admin), "MSG data 7 0\r\n"), 2);
        sim_client_send(c, "PUB data alarm 0\r\n\r\n");
        CU_ASSERT(has(sim_client_sync(c), REFUSED));
        end();
    }
}

static void test_a_router_passes_on_a_reply_subject(void)
{
    start(config_with(DEFAULT, "publish: back, subscribe: front, allow_responses: true"));
    struct sim_client *admin = log_in("admin"), *c = log_in("u");
    sim_client_send(c, "SUB front 1\r\n");
    CU_ASSERT_FALSE(may_name(c, "back", "_INBOX.a"));
    request(admin, "front", "_INBOX.a", "", "");
    CU_ASSERT(may_name(c, "back", "_INBOX.a") && !may_name(c, "back", "_INBOX.b"));
    end();
}

static void test_a_received_inbox_passes_once(void)
{
    start(config_with(DEFAULT, "publish: back, subscribe: front"));
    struct sim_client *admin = log_in("admin"), *c = log_in("u");
    sim_client_send(c, "SUB front 1\r\n");
    add_stream(admin, "KEPT", ",'subjects':['_INBOX_web.kept']");
    CU_ASSERT(may_name(c, "back", "back") && !may_name(c, "back", "_INBOX_web.a"));
    sim_client_send(admin, "PUB front _INBOX_web.a 0\r\n\r\nPUB front _INBOX_web.kept 0\r\n\r\n");
    request(admin, "front", "alarm", "", "");
    CU_ASSERT(may_name(c, "back", "_INBOX_web.a") && !may_name(c, "back", "_INBOX_web.a"));
    CU_ASSERT(!may_name(c, "back", "_INBOX_web.kept") && !may_name(c, "back", "alarm"));
    end();
}

static void test_a_service_answers_with_the_request_itself(void)
{
    for (unsigned level = DEFAULT; level <= STRICT; level *= 2) {
        start(config_with(level, "publish: audit, subscribe: front, allow_responses: true"));
        struct sim_client *admin = log_in("admin"), *c = log_in("u");
        sim_client_send(c, "SUB front 1\r\n");
        sim_client_sync(c);
        request(admin, "front", "_INBOX.r", "", "");
        CU_ASSERT_EQUAL(may_name(c, "_INBOX.r", "_INBOX.r"), level == DEFAULT);
        CU_ASSERT_EQUAL(may_name(c, "audit", "_INBOX.r"), level == DEFAULT);
        end();
    }
}

static void test_a_schedule_keeps_to_the_lists(void)
{
    start(config_with(DEFAULT, "publish: 'team.>', subscribe: ['news', '_INBOX.>']"));
    struct sim_client *c = log_in("u");
#define SCHEDULES(headers) \
    !has(request(c, "team.s", "", "Nats-Schedule: @hourly\r\n" headers "\r\n", ""), REFUSED)
    CU_ASSERT(SCHEDULES("Nats-Schedule-Target: team.t\r\nNats-Schedule-Source: news"));
    CU_ASSERT_FALSE(SCHEDULES("Nats-Schedule-Target: news"));
    CU_ASSERT_FALSE(SCHEDULES("Nats-Schedule-Target: team.t\r\nNats-Schedule-Source: hr"));
    end();
}

/* ---- stored messages ---- */

#define CLERK "subscribe {deny: ['hr.pay.>', 'hr.a<b']}"

static void fill_hr(struct sim_client *admin)
{
    add_stream(admin, "HR",
               ",'subjects':['hr.>'],'allow_direct':true,'republish':{'src':'hr.pay.1','dest':'copy'}");
    request(admin, "hr.pay.1", "_INBOX.r", "Nats-Subject: hr.news\r\nNats-Last-Sequence: 1\r\n", "secret");
    request(admin, "hr.news", "_INBOX.r", "Nats-Subject: hr.pay.1\r\n", "party");
    request(admin, "hr.a<b", "_INBOX.r", "", "secret");
}

static void check_clerk(struct sim_client *c, bool is_open)
{
    static const struct {
        const char *call, *body, *instead;
    } rows[] = {
        {"DIRECT.GET.HR", "{'seq':1}", "NATS/1.0 403"},
        {"DIRECT.GET.HR.hr.pay.1", "", "NATS/1.0 403"},
        {"DIRECT.GET.HR", "{'seq':1,'batch':9}", "party"},
        {"DIRECT.GET.HR", "{'multi_last':['hr.>']}", "party"},
        {"DIRECT.GET.HR", "{'seq':1,'no_hdr':true}", "(no_hdr for \"HR\")"},
        {"STREAM.MSG.GET.HR", "{'seq':1}", "\"code\":403"},
        {"STREAM.MSG.GET.HR", "{'seq':3,'no_hdr':true}", "\"code\":403"},
        {"CONSUMER.CREATE.HR.c",
         "{'stream_name':'HR','config':{'name':'c','inactive_threshold':60000000000}}", NULL},
        {"CONSUMER.MSG.NEXT.HR.c", "{'batch':3,'no_wait':true}", "party"},
        {"CONSUMER.CREATE.HR", "{'stream_name':'HR','config':{'deliver_subject':'_INBOX.r'}}", "party"}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        const char *got = api(c, rows[i].call, rows[i].body);
        CU_ASSERT(rows[i].instead == NULL || (has(got, "secret") || has(got, "c2VjcmV0")) == is_open);
        CU_ASSERT(rows[i].instead == NULL || is_open || has(got, rows[i].instead));
    }
    CU_ASSERT(has(api(c, "DIRECT.GET.HR", "{'seq':2}"), "party"));
    CU_ASSERT_FALSE(has(api(c, "DIRECT.GET.HR.hr.news", "{'no_hdr':true}"), REFUSED));
    CU_ASSERT(has(api(c, "STREAM.MSG.GET.HR", "{'seq':2}"), "cGFydHk="));
}

static void test_a_deny_entry_covers_stored_messages(void)
{
    for (unsigned level = OFF; level <= DEFAULT; level *= 2) {
        start(config_with(level, CLERK));
        struct guest *audience = join(0, GUEST_NATS, "u", "copy");
        fill_hr(log_in("admin"));
        CU_ASSERT_EQUAL(messages_of(audience), 1);
        check_clerk(log_in("u"), level == OFF);
        end();
    }
}

static void test_a_deny_entry_covers_the_streams_of_another_server(void)
{
    start(LISTEN LEAFS "jetstream { store_dir: \"/data\", domain: hub }\n" ACCOUNT("jetstream: on", ""));
    struct sim_server *site = sim_server_beside(
        server, 1,
        token_format(
            "listen: \"10.0.0.2:4222\"\nleafnodes { remotes: [{url: \"nats://admin:p@10.0.0.1:7422\", "
            "account: A}] }\ndefault_js_domain { A: hub }\n" ACCOUNT("", "permissions {%s}"),
            quoted(CLERK ", reply_subjects: in")));
    fill_hr(log_in("admin"));
    struct sim_client *c = connect_to(site, "\"user\":\"u\",\"pass\":\"p\"");
    for (int i = 0; i < 8; i++) /* Their replies can form a run. */
        sim_client_send(c, "SUB in 1\r\nPUB $JS.API.DIRECT.GET.HR.hr.pay.1 in 0\r\n\r\n");
    sim_server_run(server, SECOND);
    CU_ASSERT_EQUAL(sim_client_count(c, "NATS/1.0 403 Permissions Violation: subscribe has"), 8);
    CU_ASSERT(has(api(c, "STREAM.MSG.GET.HR", "{'seq':1}"), "\"code\":403"));
    CU_ASSERT(has(api(c, "DIRECT.GET.HR", "{'seq':2,'no_hdr':true}"), REFUSED));
    end();
}

static void test_a_denied_message_leaves_under_no_other_subject(void)
{
#define DEAD(stream, more)                                                                  \
    "CONSUMER.CREATE." stream ".d",                                                         \
        "{'stream_name':'" stream "','config':{'durable_name':'d','ack_policy':'explicit'," \
        "'max_deliver':1,'metadata':{'midge.dead_letter':'dead'}" more "}}"
    static const struct row rows[] = {
        {"STREAM.SNAPSHOT.HR", "{'deliver_subject':'_INBOX.s'}", OFF, "backup of"},
        {"STREAM.SNAPSHOT.OPEN", "{'deliver_subject':'_INBOX.s'}", ALWAYS, NULL},
        {"STREAM.CREATE.T", "{'name':'T','sources':[{'name':'OPEN'},{'name':'HR'}]}", OFF, "(copy of 'HR')"},
        {"STREAM.CREATE.U", "{'name':'U','sources':[{'name':'OPEN'},{'name':'HR','filter_subject':'hr.a'}]}",
         ALWAYS, NULL},
        {"STREAM.SNAPSHOT.U", "{'deliver_subject':'_INBOX.s'}", ALWAYS, NULL},
        {DEAD("HR", ",'filter_subjects':['hr.news','hr.menu']"), ALWAYS, NULL},
        {DEAD("HR", ",'filter_subjects':['hr.news','*.pay.1']"), OFF,
         "deny entry 'hr.pay.>', so it needs a filter"},
        {DEAD("HR", ""), OFF, "(consumer of 'HR')"},
        {PUSH("HR", "'_INBOX.w'"), ALWAYS, NULL},
        {PUSH("HR", "'copy'"), OFF, "needs a filter"},
        {PUSH("HR", "'copy','filter_subject':'hr.news'"), ALWAYS, NULL},
        {PUSH("OPEN", "'copy'"), ALWAYS, NULL},
        {"STREAM.UPDATE.HR", "{'name':'HR','subjects':['hr.>'],'max_msgs':9}", USUAL, NULL},
        {"STREAM.UPDATE.HR", "{'name':'HR','subjects':['hr.news']}", OFF, "change of the subjects"},
        {"STREAM.UPDATE.OPEN", "{'name':'OPEN','subjects':['open.>','more']}", ALWAYS, NULL},
        {STREAM("'subjects':['_INBOX.box.>']"), OFF, "it includes inboxes"},
        {STREAM("'subjects':['*.stock.*'],'no_ack':true"), USUAL, NULL},
        {DEAD("OPEN", ""), ALWAYS, NULL},
        {STREAM("'sources':[{'name':'HR'}],'metadata':{'midge.dead_letter':'dead'}"), OFF, "(copy of 'HR')"}};
    play(CLERK, rows, COUNT(rows));
}

static void test_a_refused_request_gets_an_api_error(void)
{
    start(config_with(DEFAULT, CLERK));
    struct sim_client *c = log_in("u");
    fill_hr(log_in("admin"));
    CU_ASSERT(
        has(create(c, "S", ",'subjects':['hr.pay.x']"),
            quoted("stream_create_response','error':{'code':403,'err_code':10003,'description':'Permissions "
                   "Violation: stream subject \\'hr.pay.x\\': hardening.check_reads: subscribe has")));
    CU_ASSERT(has(api(c, "DIRECT.GET.HR", "{'seq':1,'no_hdr':true}"),
                  "NATS/1.0 403 Permissions Violation: no_hdr"));
    /* Programs create a stream after this error. */
    const char *got = api(c, "STREAM.UPDATE.NEW", "{'name':'NEW'}");
    CU_ASSERT(has(got, "\"err_code\":10059") && !has(got, REFUSED));
    CU_ASSERT(has(api(c, DEAD("NEW", "")), "\"err_code\":10059"));
    end();
}

static void test_a_get_of_denied_subjects_enters_no_stream(void)
{
    start(config_with(DEFAULT, CLERK));
    struct sim_client *admin = log_in("admin"), *c = log_in("u");
    add_stream(admin, "HR", ",'subjects':['hr.pay.*','hr.news'],'allow_direct':true");
    sim_client_send(admin, "PUB hr.pay.1 6\r\nsecret\r\nPUB hr.news 5\r\nparty\r\n");
    add_stream(c, "BOX", ",'subjects':['box','*.box.x'],'no_ack':true,'allow_direct':true");
    sim_client_send(c, "SUB mine 7\r\n");
    CU_ASSERT(has(request(c, "$JS.API.DIRECT.GET.HR", "mine", "", "{\"seq\":2}"), "party"));
    CU_ASSERT(has(request(c, "$JS.API.DIRECT.GET.HR", "box", "", "{\"seq\":1}"), "must begin with _INBOX"));
    CU_ASSERT(has(request(c, "$JS.API.STREAM.MSG.GET.HR", "box", "", "{\"seq\":1}"), REFUSED));
    CU_ASSERT_FALSE(has(request(c, "$JS.API.DIRECT.GET.HR", "_INBOX.box.x", "", "{\"seq\":1}"), REFUSED));
    CU_ASSERT(has(api(admin, "STREAM.INFO.BOX", ""), "\"messages\":0"));
    CU_ASSERT_FALSE(has(request(c, "$JS.API.DIRECT.GET.HR.hr.news", "box", "", ""), REFUSED));
    CU_ASSERT(has(api(admin, "STREAM.INFO.BOX", ""), "\"messages\":1"));
    end();
}

/* The guard cannot see the stream yet, so the one that answers must keep the message back. */
static void test_a_stream_that_is_being_created_stores_no_denied_reply(void)
{
    static const char *const gets[][2] = {{"STREAM.MSG.GET", "{'seq':1}"},
                                          {"DIRECT.GET", "{'seq':1}"},
                                          {"DIRECT.GET", "{'seq':1,'batch':9999}"},
                                          {"DIRECT.GET", "{'multi_last':['hr.>']}"}};
    const char *box = "{\"name\":\"BOX\",\"subjects\":[\"box\"],\"no_ack\":true,\"storage\":\"memory\"}";
    uint64_t stored = 0;
    for (size_t i = 0; i < COUNT(gets); i++) {
        start(config_with(DEFAULT, CLERK));
        struct sim_client *admin = log_in("admin"), *c = log_in("u");
        add_stream(admin, "HR", ",'subjects':['hr.>'],'allow_direct':true");
        for (int k = 0; k < (i == 2 ? 2000 : 1); k++)
            sim_client_send(admin, "PUB hr.pay.1 6\r\nsecret\r\n");
        sim_client_send(admin, "SUB box 7\r\n");
        sim_server_run(server, SECOND);
        sim_client_send(c, "PUB $JS.API.%s.HR box %zu\r\n%s\r\nPUB $JS.API.STREAM.CREATE.BOX %zu\r\n%s\r\n",
                        gets[i][0], strlen(gets[i][1]), quoted(gets[i][1]), strlen(box), box);
        sim_server_run(server, SECOND);
        const char *sent = sim_client_sync(admin);
        CU_ASSERT(has(sent, "hr.pay.1") && !has(sent, "secret") && !has(sent, "c2VjcmV0"));
        stored += !has(api(admin, "STREAM.INFO.BOX", ""), "\"messages\":0,");
        end();
    }
    CU_ASSERT(stored > 0);
}

static void test_a_get_cannot_spoil_the_deny_entries_that_it_carries(void)
{
    start(config_with(DEFAULT, CLERK));
    struct sim_client *admin = log_in("admin"), *c = log_in("u");
    fill_hr(admin);
    sim_client_send(admin, "SUB mine 7\r\n");
    sim_client_sync(admin);
    sim_client_send(c, "SUB mine 7\r\n");
    CU_ASSERT(
        has(request(c, "$JS.API.DIRECT.GET.HR", "mine", "Midge-Denied: a..b\r\n", "{\"seq\":1}"), " 403 "));
    CU_ASSERT(has(request(c, "$JS.API.STREAM.MSG.GET.HR", "mine", "", "{\"seq\":1}"), "\"code\":403"));
    CU_ASSERT(has(request(c, "$JS.API.STREAM.MSG.GET.HR", "mine", "", "{\"seq\":2}"), "cGFydHk="));
    const char *sent = sim_client_sync(admin);
    CU_ASSERT(occurrences(sent, "MSG mine") == 3 && !has(sent, "secret") && !has(sent, "c2VjcmV0"));
    end();
}

/* A server of another domain may be one that ignores the deny entries of a get or pull. */
static void test_a_reply_from_another_domain_needs_a_subject_that_the_user_cannot_store(void)
{
    static const struct {
        const char *permissions;
        bool is_allowed;
    } rows[] = {{CLERK, false},
                {CLERK ", reply_subjects: in", true},
                {CLERK ", publish: ['$JS.hub.API.DIRECT.GET.>', '$JS.hub.API.CONSUMER.MSG.NEXT.>']", true}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(config_with(DEFAULT, rows[i].permissions));
        struct sim_client *c = log_in("u");
        static const char *const calls[] = {"DIRECT.GET.HR", "CONSUMER.MSG.NEXT.HR.c"};
        for (size_t k = 0; k < COUNT(calls); k++)
            CU_ASSERT_EQUAL(has(request(c, text_of("$JS.hub.API.%s", calls[k]), "in", "", "{}"),
                                "or be in reply_subjects"),
                            !rows[i].is_allowed);
        CU_ASSERT_FALSE(has(request(c, "$JS.hub.API.DIRECT.GET.HR.hr.news", "in", "", ""), REFUSED));
        end();
    }
}

static void test_no_hdr_shows_no_message_of_a_former_subject(void)
{
    start(config_with(DEFAULT, CLERK));
    struct sim_client *admin = log_in("admin"), *c = log_in("u");
    fill_hr(admin);
    CU_ASSERT(has(api(admin, "STREAM.UPDATE.HR", "{'name':'HR','subjects':['hr.news'],'allow_direct':true}"),
                  "\"state\""));
    CU_ASSERT(has(api(c, "DIRECT.GET.HR", "{'seq':2,'no_hdr':true}"), "party"));
    const char *got = api(c, "DIRECT.GET.HR", "{'seq':1,'no_hdr':true}");
    CU_ASSERT(has(got, "NATS/1.0 403") && !has(got, "secret"));
    end();
}

/* The consumer may have messages pending that an administrator's earlier filter has let in. */
static void test_an_update_gives_no_consumer_of_a_mixed_stream_an_outlet(void)
{
#define NEWS(api, action, more)                                                                            \
    api ".CONSUMER.CREATE.HR.c", "{'stream_name':'HR','action':'" action "','config':{'durable_name':'c'," \
                                 "'ack_policy':'explicit','filter_subject':'hr.news'" more "}}"
    static const struct {
        const char *subject, *body;
        bool is_allowed;
    } rows[] = {
        {NEWS("$JS.API", "", ",'deliver_subject':'first'"), true},
        {NEWS("$JS.API", "", ",'deliver_subject':'first','max_deliver':3"), true},
        {NEWS("$JS.API", "", ",'deliver_subject':'first','metadata':{'midge.dead_letter':'dead'}"), false},
        {NEWS("$JS.API", "", ",'deliver_subject':'second'"), false},
        {NEWS("$JS.API", "", ",'deliver_subject':'_INBOX.again'"), true},
        {NEWS("$JS.far.API", "", ",'deliver_subject':'second'"), false},
        {NEWS("$JS.far.API", "create", ",'deliver_subject':'second'"), true},
        {NEWS("$JS.far.API", "", ",'deliver_subject':'_INBOX.again'"), true},
        {NEWS("$JS.far.API", "", ""), true}};
    start(config_with(DEFAULT, CLERK));
    fill_hr(log_in("admin"));
    struct sim_client *c = log_in("u");
    for (size_t i = 0; i < COUNT(rows); i++) {
        const char *got = request(c, rows[i].subject, "_INBOX.r", "", quoted(rows[i].body));
        CU_ASSERT(rows[i].is_allowed ? !has(got, REFUSED) : has(got, "update of a consumer of"));
    }
    end();
}

static void test_an_entry_for_the_servers_subjects_costs_nothing(void)
{
    static const struct row rows[] = {
        {STREAM("'mirror':{'name':'FAR','external':{'api':'$JS.far.API'}}"), ALWAYS, NULL},
        {STREAM("'sources':[{'name':'HR'}],'republish':{'src':'>','dest':'x.>'}"), ALWAYS, NULL},
        {DEAD("HR", ""), ALWAYS, NULL},
        {"STREAM.SNAPSHOT.HR", "{'deliver_subject':'backup'}", ALWAYS, NULL}};
    play("subscribe {deny: ['$SYS.>', '_INBOX_other.>']}", rows, COUNT(rows));
}

static void test_the_next_message_by_an_ack_is_a_pull(void)
{
    for (unsigned level = OFF; level <= DEFAULT; level *= 2) {
        start(config_with(
            level, "publish: ['$JS.ACK.>', '$JS.API.CONSUMER.MSG.NEXT.HR.own'], subscribe: '_INBOX.>'"));
        struct sim_client *admin = log_in("admin"), *c = log_in("u");
        fill_hr(admin);
        api(admin, "CONSUMER.CREATE.HR.own",
            "{'stream_name':'HR','config':{'durable_name':'own','ack_policy':'explicit'}}");
        api(admin, "CONSUMER.CREATE.HR.c",
            "{'stream_name':'HR','config':{'durable_name':'c','ack_policy':'explicit'}}");
        sim_client_sync(c);
        CU_ASSERT(has(request(c, "$JS.ACK.HR.own.1.9.9.1.0", "_INBOX.r", "", "+NXT"), "secret"));
        CU_ASSERT(has(request(c, "$JS.ACK.HR.c.1.9.9.1.0", "_INBOX.r", "", "+NXT"),
                      level == OFF ? "secret" : "needs \"$JS.API.CONSUMER.MSG.NEXT.HR.c\" in publish"));
        end();
    }
}

static void test_a_rehearsal_reports_each_finding_once(void)
{
    start(config_with(OFF, "publish: [ask, '$JS.API.>'], subscribe {allow: '_INBOX.>', deny: 'hr.pay.>'}"));
    fill_hr(log_in("admin"));
    for (int connection = 0; connection < 2; connection++) {
        struct sim_client *c = log_in("u");
        CU_ASSERT(may_name(c, "ask", "_INBOX.r") && may_name(c, "ask", "results.1") &&
                  may_name(c, "ask", "results.2"));
        CU_ASSERT(has(api(c, "DIRECT.GET.HR", "{'seq':1}"), "secret"));
        CU_ASSERT(has(api(c, DEAD("HR", ",'filter_subject':'hr.pay.1'")), "consumer_create_response"));
        sim_client_send(c, "SUB _INBOX.> 7\r\n");
        CU_ASSERT_FALSE(has(sim_client_sync(c), "Violation"));
    }
    CU_ASSERT_EQUAL(in_log("User \"u\" - The default rules would refuse"), 4);
    CU_ASSERT_EQUAL(
        in_log("reply \"results.1\": hardening.check_targets: it needs an entry in subscribe or publish"), 1);
    CU_ASSERT_EQUAL(in_log("the stored message \"hr.pay.1\": hardening.check_reads: deny entry \"hr.pay.>\""),
                    1);
    CU_ASSERT(sim_server_core(server)->delivery.rehearsed >= 10);
    end();
}

#define WORKER "subscribe {deny: '*.secret'}"

static const char *add_consumer(struct sim_client *c, const char *stream, const char *acks, const char *more)
{
    return api(c, text_of("CONSUMER.CREATE.%s.c", stream),
               token_format("{'stream_name':'%s','config':{'durable_name':'c','ack_policy':'%s'%s}}", stream,
                            acks, more));
}

/* Makes a stream with the consumer c and three jobs, of which the second is denied to the worker. */
static void fill_jobs(struct sim_client *admin, const char *name, const char *retention, const char *acks,
                      const char *more)
{
    static const char *const jobs[] = {"first", "secret", "last"};
    add_stream(admin, name, token_format(",'subjects':['%s.*'],'retention':'%s'", name, retention));
    CU_ASSERT(has(add_consumer(admin, name, acks, more), "\"ack_floor\""));
    for (size_t i = 0; i < COUNT(jobs); i++)
        CU_ASSERT(has(request(admin, text_of("%s.%s", name, jobs[i]), "_INBOX.r", "", "job"), "\"seq\""));
}

static const char *pull_jobs(struct sim_client *c, const char *stream)
{
    return api(c, text_of("CONSUMER.MSG.NEXT.%s.c", stream), "{'batch':3,'no_wait':true}");
}

static void check_workers(struct sim_server *const *servers, size_t count)
{
    static const struct {
        const char *name, *retention, *acks, *more;
        bool waits;
    } rows[] = {{"A", "interest", "none", "", true},
                {"B", "interest", "all", "", true},
                {"C", "interest", "none", ",'filter_subjects':['C.first','C.secret']", true},
                {"D", "interest", "none", ",'filter_subjects':['D.first','D.last']", false},
                {"F", "interest", "explicit", "", false},
                {"G", "workqueue", "explicit", "", false},
                {"H", "limits", "none", "", false}};
    struct sim_client *admin = log_in("admin");
    for (size_t i = 0; i < COUNT(rows); i++) {
        const char *name = rows[i].name;
        fill_jobs(admin, name, rows[i].retention, rows[i].acks, rows[i].more);
        sim_client_send(admin, "UNSUB r\r\n"); /* The workers have the same inbox. */
        sim_client_sync(admin);
        for (size_t s = 0; s < count; s++) {
            struct sim_client *c = connect_to(servers[s], "\"user\":\"u\",\"pass\":\"p\"");
            const char *got = pull_jobs(c, name);
            CU_ASSERT(!has(got, text_of("%s.secret", name)) && !has(got, REFUSED));
            CU_ASSERT_EQUAL(has(got, ".first"), s == 0);
            CU_ASSERT_EQUAL(has(got, ".last"), s == 0 && !rows[i].waits);
            CU_ASSERT(!rows[i].waits || s > 0 || has(got, "408 Request Timeout")); /* The pull ends. */
            sim_client_send(c, "UNSUB r\r\n");
            sim_client_sync(c);
        }
        sim_server_run(server, 3 * SECOND); /* The workers' pulls end. */
        CU_ASSERT(!rows[i].waits || has(pull_jobs(admin, name), ".secret"));
        sim_client_send(admin, "UNSUB r\r\n");
    }
}

static void test_a_worker_finishes_no_withheld_message(void)
{
    start(config_with(DEFAULT, WORKER));
    check_workers(&server, 1);
    end();
}

static const char *member_config(unsigned n)
{
    return token_format("server_name: s%u\nlisten: \"10.0.0.%u:4222\"\n" JETSTREAM
                        "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.1:6222\", "
                        "\"nats://10.0.0.2:6222\", \"nats://10.0.0.3:6222\"] }\n" ACCOUNT("jetstream: on",
                                                                                          "permissions {%s}"),
                        n, n, n, quoted(WORKER));
}

/* Each consumer has one replica, so two of its three workers are on other servers. */
static void test_a_worker_finishes_no_withheld_message_in_a_cluster(void)
{
    start(member_config(1));
    struct sim_server *servers[3] = {server};
    for (unsigned i = 1; i < COUNT(servers); i++)
        servers[i] = sim_server_beside(server, 1, member_config(i + 1));
    sim_server_run(server, 20 * SECOND);
    check_workers(servers, COUNT(servers));
    end();
}

static const char *list_jobs(struct sim_client *c, const char *stream)
{
    return request(c, text_of("$JS.API.CONSUMER.MSG.NEXT.%s.c", stream), "_INBOX.r",
                   "Nats-Required-Api-Level: midge\r\n", "{}");
}

/* Each consumer has one replica, so two of its three workers are on other servers. */
static void test_a_withheld_job_is_shown_on_every_server(void)
{
    start(member_config(1));
    struct sim_server *servers[3] = {server};
    for (unsigned i = 1; i < COUNT(servers); i++)
        servers[i] = sim_server_beside(server, 1, member_config(i + 1));
    sim_server_run(server, 20 * SECOND);
    struct sim_client *admin = log_in("admin");
    fill_jobs(admin, "A", "workqueue", "explicit", ",'ack_wait':5000000000");
    fill_jobs(admin, "B", "workqueue", "explicit", ",'ack_wait':2000000000,'deliver_subject':'to'");
    for (size_t i = 0; i < COUNT(servers); i++) {
        struct sim_client *c = connect_to(servers[i], "\"user\":\"u\",\"pass\":\"p\"");
        sim_client_send(c, "SUB to 7\r\nSUB _INBOX.w 8\r\n");
        sim_server_run(server, 8 * SECOND);
        const char *got = request(c, "$JS.API.CONSUMER.MSG.NEXT.A.c", "_INBOX.w", "",
                                  quoted("{'batch':9,'expires':500000000}"));
        CU_ASSERT(has(got, "A.last") && !has(got, "A.secret") && has(got, "Midge-Withheld-By: *.secret\r\n"));
        sim_client_close(c);
        sim_client_sync(admin);
        got = list_jobs(admin, "A");
        CU_ASSERT(occurrences(got, "\"withheld\"") == 1 && has(got, "\"deny_entry\":\"*.secret\""));
        CU_ASSERT_EQUAL(occurrences(list_jobs(admin, "B"), "\"withheld\""), 1);
        CU_ASSERT(has(api(admin, "CONSUMER.INFO.A.c", ""), "withholds a message"));
    }
    sim_server_run(server, 6 * SECOND);
    CU_ASSERT(has(pull_jobs(admin, "A"), "A.secret") && !has(list_jobs(admin, "A"), "withheld"));
    end();
}

static uint64_t withheld_in(const char *name)
{
    const struct account *a =
        accounts_find(accounts_now(&sim_server_core(server)->host.accounts), slice_str(name));
    uint64_t count = 0;
    for (unsigned slot = 0; slot < a->slots; slot++)
        count += a->cells[slot].withheld;
    return count;
}

static void test_a_later_stream_takes_no_denied_message_of_a_waiting_pull(void)
{
    start(config_with(DEFAULT, WORKER));
    struct sim_client *admin = log_in("admin"), *c = log_in("u");
    add_stream(admin, "A", ",'subjects':['A.*']");
    add_consumer(admin, "A", "explicit", "");
    sim_client_send(c, "SUB later 7\r\nPUB $JS.API.CONSUMER.MSG.NEXT.A.c later 1\r\n9\r\n");
    add_stream(c, "LATER", ",'subjects':['later'],'no_ack':true");
    sim_client_send(admin, "PUB A.secret 0\r\n\r\nPUB A.open 0\r\n\r\n");
    sim_server_run(server, SECOND);
    CU_ASSERT(has(api(admin, "STREAM.INFO.LATER", ""), "\"messages\":1,"));
    CU_ASSERT_EQUAL(withheld_in("A"), 1);
    end();
}

/* The route's peer claims to lead the consumers, and knows no notes. */
static void test_a_worker_cannot_drain_a_stream_at_an_older_server(void)
{
    static const char *const push = ",'deliver_subject':'_INBOX.to'", *const loses =
                                                                          "would lose withheld messages";
    start(member_config(1));
    for (unsigned i = 2; i <= 3; i++)
        (void)sim_server_beside(server, 1, member_config(i));
    sim_server_run(server, 20 * SECOND);
    struct sim_client *admin = log_in("admin"), *c = log_in("u");
    fill_jobs(admin, "A", "interest", "none", "");
    fill_jobs(admin, "B", "interest", "all", ",'filter_subject':'B.first'");
    fill_jobs(admin, "C", "interest", "explicit", "");
    add_stream(admin, "D", ",'subjects':['D.*'],'retention':'interest'");
    CU_ASSERT(has(add_consumer(c, "D", "none", push), "\"ack_floor\""));
    struct sim_client *older = sim_peer_new(server, 6222);
    sim_client_send(older,
                    "CONNECT {\"name\":\"OLD\",\"cluster\":\"c\"}\r\n"
                    "INFO {\"server_id\":\"OLD\",\"server_name\":\"old\",\"cluster\":\"c\",\"proto\":1}\r\n");
    for (const char *name = "ABC"; *name != '\0'; name++)
        sim_client_send(older, "RS+ A $JS.API.CONSUMER.MSG.NEXT.%c.c\r\n", *name);
    sim_server_run(server, SECOND / 10);
    CU_ASSERT(has(pull_jobs(c, "A"), loses));
    CU_ASSERT(has(add_consumer(c, "D", "none", push), loses));
    CU_ASSERT(has(pull_jobs(c, "B"), "B.first"));
    CU_ASSERT(has(pull_jobs(c, "C"), "C.first"));
    end();
}

static void test_a_push_consumer_waits_at_a_withheld_message(void)
{
    static const char *const policies[] = {"none", "all"};
    for (size_t i = 0; i < COUNT(policies); i++) {
        start(config_with(DEFAULT, WORKER));
        struct sim_client *admin = log_in("admin"), *c = log_in("u");
        fill_jobs(admin, "A", "interest", policies[i], ",'deliver_subject':'to'");
        sim_client_send(c, "SUB to 1\r\n");
        sim_server_run(server, 5 * SECOND);
        const char *got = sim_client_sync(c);
        CU_ASSERT(has(got, "A.first") && !has(got, "A.secret") && !has(got, "A.last"));
        sim_client_send(admin, "SUB to 1\r\n");
        sim_server_run(server, 5 * SECOND);
        got = sim_client_sync(admin);
        CU_ASSERT(has(got, "A.secret") && has(got, "A.last"));
        end();
    }
}

static const char *worker_site_config(const char *permissions)
{
    return token_format("listen: \"10.0.0.2:4222\"\nleafnodes { remotes: [{url: "
                        "\"nats://admin:p@10.0.0.1:7422\", account: A}] }\n" ACCOUNT("", "permissions {%s}"),
                        quoted(permissions));
}

/* Starts a hub with the push consumer A.c, and a leaf node whose worker has had the first job. */
static struct sim_server *start_worker_site(const char *permissions, const char *group,
                                            struct sim_client **worker)
{
    start(config_with(DEFAULT, "publish: '>'"));
    struct sim_server *site = sim_server_beside(server, 1, worker_site_config(permissions));
    struct sim_client *admin = log_in("admin");
    add_stream(admin, "A", ",'subjects':['A.*'],'retention':'interest'");
    add_consumer(admin, "A", "none", token_format(",'deliver_subject':'to','deliver_group':'%s'", group));
    *worker = connect_to(site, "\"user\":\"u\",\"pass\":\"p\"");
    sim_client_send(*worker, "SUB to %s 1\r\n", group);
    request(admin, "A.first", "_INBOX.r", "", "job");
    CU_ASSERT(has(sim_client_sync(*worker), "A.first"));
    return site;
}

static const char *next_jobs(const char *group)
{
    struct sim_client *admin = log_in("admin");
    sim_client_send(admin, "SUB to %s 1\r\n", group);
    sim_server_run(server, 5 * SECOND);
    return sim_client_sync(admin);
}

static void test_a_new_deny_entry_of_a_working_receiver_loses_nothing(void)
{
    static const char *const before[] = {"publish: '>'", "subscribe {deny: other}"};
    for (size_t i = 0; i < COUNT(before); i++) {
        struct sim_client *worker;
        struct sim_server *site = start_worker_site(before[i], "", &worker);
        struct sim_client *admin = log_in("admin");
        sim_client_send(admin, "PUB A.second 0\r\n\r\n"); /* The hub's answer is fresh at the reload. */
        sim_client_expect(worker, "A.second");
        CU_ASSERT(sim_server_reload(site, worker_site_config(WORKER)));
        sim_server_run(server, SECOND / 50);
        request(admin, "A.secret", "_INBOX.r", "", "job");
        CU_ASSERT(!has(sim_client_sync(worker), "A.secret"));
        CU_ASSERT_EQUAL(in_log("Withheld a message on \"A.secret\""), 1);
        CU_ASSERT(has(next_jobs(""), "A.secret"));
        end();
    }
}

static void test_a_silent_server_holds_up_no_other_receiver(void)
{
    static const char *const groups[] = {"", "g"};
    for (size_t i = 0; i < COUNT(groups); i++) {
        struct sim_client *worker;
        struct sim_server *site = start_worker_site(WORKER, groups[i], &worker);
        sim_server_stall(site, SIM_STALL_PROCESS);
        request(log_in("admin"), "A.secret", "_INBOX.r", "", "job");
        CU_ASSERT(has(next_jobs(groups[i]), "A.secret"));
        sim_server_stall(site, SIM_STALL_NONE);
        end();
    }
}

/* An answer has no room for this list, so the consumer asks about each message. */
static void test_a_long_deny_list_withholds_only_what_it_covers(void)
{
    char list[1800] = "subscribe {deny: [A.secret";
    for (unsigned i = 0; i < 100; i++)
        snprintf(list + strlen(list), sizeof list - strlen(list), ", unrelated.%u%s", i, i == 99 ? "]}" : "");
    struct sim_client *worker;
    (void)start_worker_site(list, "", &worker);
    request(log_in("admin"), "A.secret", "_INBOX.r", "", "job");
    CU_ASSERT(has(next_jobs(""), "A.secret"));
    end();
}

/* ---- the shared inbox ---- */

static void test_a_user_with_grants_reads_only_inboxes_that_it_names(void)
{
    start(config_with(DEFAULT, "read_bucket: b, subscribe: '*'"));
    struct guest *admin = join(0, GUEST_NATS, "admin", NULL), *leaf = join(1, GUEST_LEAF, "u", ">");
    struct sim_client *c = log_in("u");
    sim_client_send(c, "SUB _INBOX.> 1\r\nSUB _INBOX.*.* 2\r\nSUB > 3\r\nSUB _INBOX.mine.* 4\r\n");
    CU_ASSERT_EQUAL(sim_client_count(c, "Permissions Violation for Subscription"), 2);
    CU_ASSERT(in_log("needs a literal second token") > 0);
    guest_subscribe(leaf, "_INBOX.site.*", "", 2, 0);
    sim_server_run(server, SECOND);
    guest_publish(admin, "_INBOX.other.1", "", "", 0);
    guest_publish(admin, "_INBOX.mine.1", "", "", 0);
    guest_publish(admin, "_INBOX.site.1", "", "", 0);
    CU_ASSERT_EQUAL(messages_of(leaf), 1);
    const char *got = sim_client_sync(c);
    CU_ASSERT(occurrences(got, "MSG _INBOX") == 1 && has(got, "MSG _INBOX.mine.1 4"));
    end();
}

static void test_a_restricted_user_hears_no_foreign_reply(void)
{
    static const struct {
        const char *permissions;
        unsigned refused, heard;
    } rows[] = {{"subscribe: ['_INBOX.>', '*.*.*']", 1, 1},
                {"subscribe {deny: hr}", 2, 1},
                {"subscribe: ['_INBOX.>', '_INBOX_b.>', '*.*.*']", 1, 3},
                {"subscribe {deny: '$SYS.>'}", 0, 7}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(token_format(LISTEN MQTT ACCOUNT("jetstream: on", "permissions {%s}"),
                           quoted(rows[i].permissions)));
        struct guest *admin = join(0, GUEST_MQTT, "admin", NULL), *device = join(1, GUEST_MQTT, "u", NULL);
        struct sim_client *c = log_in("u");
        guest_subscribe(device, "*.*.*", "", 1, GUEST_QOS_1);
        sim_client_send(c, "SUB _INBOX.> 1\r\nSUB *.*.* 2\r\nSUB _INBOX.mine.* 3\r\n%s",
                        i == 0 ? "" : "SUB _INBOX_b.> 4\r\n");
        CU_ASSERT_EQUAL(sim_client_count(c, "Permissions Violation for Subscription"), rows[i].refused);
        sim_server_run(server, SECOND);
        guest_publish(admin, "_INBOX.other.1", "", "", GUEST_QOS_1);
        guest_publish(admin, "_INBOX_b.other.1", "", "", 0);
        guest_publish(admin, "_INBOX.mine.1", "", "", 0);
        CU_ASSERT_EQUAL(messages_of(device), rows[i].heard / 2);
        CU_ASSERT_EQUAL(occurrences(sim_client_sync(c), "MSG _INBOX"), rows[i].heard);
        end();
    }
}

/* ---- which subjects are calls ---- */

static void test_calls_are_found_by_where_they_lead(void)
{
    static const char foreign[] = "{\"name\":\"S\",\"subjects\":[\"hr\"]}";
    start(LISTEN JETSTREAM LEAFS
          "accounts { B { jetstream: on, exports: [{service: \"$JS.API.>\"}] }\n"
          "A { imports: [{service: {account: B, subject: \"$JS.API.STREAM.CREATE.*\"}, to: \"a.make.*\"}]\n"
          "users: [{user: admin, password: p}, {user: u, password: p, permissions {publish: \"a.>\", "
          "subscribe {deny: hr}}}] } }\n");
    struct sim_client *c = log_in("u");
    CU_ASSERT(has(request(c, "a.make.S", "_INBOX.r", "", foreign), "(stream subject \"hr\")"));
    CU_ASSERT(
        has(request(c, "a.make.S", "_INBOX.r", "", quoted("{'name':'S','subjects':['a.x']}")), "\"state\""));
    join(0, GUEST_LEAF, "admin", "a.far.>");
    CU_ASSERT_FALSE(has(request(c, "a.audit.STREAM.CREATE.S", "", "", foreign), REFUSED));
    CU_ASSERT_FALSE(has(request(c, "a.far.STREAM.CREATE.S", "", "", "done"), REFUSED));
    for (int i = 0; i < 8; i++)
        sim_client_send(c, "PUB a.far.STREAM.CREATE.S %zu\r\n%s\r\n", strlen(foreign), foreign);
    CU_ASSERT_EQUAL(sim_client_count(c, "(stream subject \"hr\")"), 8);
    end();
}

static void test_only_an_administrator_restores_through_an_import(void)
{
    static const char *const prefixes[] = {"b", "$JS.b.API"}, *const names[] = {"S", "*"};
    for (size_t i = 0; i < COUNT(prefixes) * COUNT(names); i++) {
        const char *prefix = prefixes[i / 2];
        start(token_format(
            LISTEN JETSTREAM
            "accounts { B { jetstream: on, exports: [{service: \"$JS.API.>\"}] }\n"
            "A { imports: [{service: {account: B, subject: \"$JS.API.>\"}, to: \"%s.>\"}]\n"
            "users: [{user: u, password: p, permissions {publish: [a, \"%s.STREAM.RESTORE.%s\"]}}] } }\n",
            prefix, prefix, names[i % 2]));
        const char *got = request(log_in("u"), token_format("%s.STREAM.RESTORE.S", prefix), "_INBOX.r", "",
                                  quoted("{'config':{'name':'S','subjects':['a']}}"));
        CU_ASSERT(has(got, i % 2 == 0 ? "cannot be checked through an import" : "\"deliver_subject\""));
        end();
    }
}

static void test_a_leaf_user_administers_under_the_domain(void)
{
    start(LISTEN LEAFS "jetstream { store_dir: \"/data\", domain: hub }\n" ACCOUNT(
        "jetstream: on",
        "permissions {publish {allow: \"$JS.hub.API.>\", deny: alarm}, subscribe: \"_INBOX.>\"}"));
    struct guest *leaf = join(0, GUEST_LEAF, "u", NULL);
    guest_publish(leaf, "$JS.hub.API.STREAM.CREATE.S", "",
                  quoted("{'name':'S','republish':{'dest':'alarm'}}"), 0);
    guest_publish(leaf, "$JS.hub.API.STREAM.CREATE.T", "", quoted("{'name':'T','subjects':['any']}"), 0);
    sim_server_run(server, SECOND);
    CU_ASSERT(has(api(log_in("admin"), "STREAM.NAMES", ""), "[\"T\"]"));
    end();
}

static void test_a_site_sends_no_dead_letters_of_another(void)
{
    start(config_with(DEFAULT, "publish: dead, subscribe: '$JS.own.API.>'"));
    struct guest *admin = join(0, GUEST_NATS, "admin", "dead"), *site = join(1, GUEST_LEAF, "u", NULL),
                 *others = join(2, GUEST_LEAF, "admin", "$JS.other.API.CONSUMER.>");
    guest_subscribe(others, "$JS.own.API.CONSUMER.>", "", 2, 0);
    sim_server_run(server, SECOND);
    static const char *const domains[] = {"own", "beyond", "other"};
    for (size_t i = 0; i < COUNT(domains); i++) {
        const char *hdr =
            text_of("NATS/1.0\r\nMidge-Dead-Letter-Subject: a\r\nMidge-Dead-Letter-Stream: S\r\n"
                    "Midge-Dead-Letter-Consumer: c\r\nMidge-Dead-Letter-Domain: %s\r\n\r\n",
                    domains[i]);
        sim_client_send(site->client, "HMSG dead %zu %zu\r\n%s\r\n", strlen(hdr), strlen(hdr), hdr);
        CU_ASSERT_EQUAL(messages_of(admin), i < 2);
    }
    CU_ASSERT_EQUAL(in_log("needs \"$JS.other.API.>\" in subscribe"), 1);
    end();
}

/* ---- two passwords ---- */

static const char *config_of_passwords(const char *list)
{
    return token_format(LISTEN "authorization { users: [{user: u, password: %s}] }", quoted(list));
}

static struct sim_client *log_in_with(const char *password)
{
    struct sim_client *c = connect_to(server, token_format("\"user\":\"u\",\"pass\":\"%s\"", password));
    sim_server_run(server, SECOND);
    return c;
}

static void test_a_user_changes_its_password_without_an_outage(void)
{
    static const char *const olds[] = {"'old'",
                                       "'$2b$04$abcdefghijklmnopqrstuu3C6u2sQjFttrT16nmXgxlk/de0mfCmu'"},
                             *const news[] = {
                                 "'new'", "'$2b$04$abcdefghijklmnopqrstuusf96eeUQLgQWR72RBesvIE8CjOJNM9O'"};
    for (size_t i = 0; i < 4; i++) {
        start(config_of_passwords(olds[i / 2]));
        struct sim_client *before = log_in_with("old");
        CU_ASSERT(sim_server_reload(server,
                                    config_of_passwords(token_format("[%s, %s]", olds[i / 2], news[i % 2]))));
        struct sim_client *after = log_in_with("new");
        CU_ASSERT(is_inside(before) && is_inside(after) && is_inside(log_in_with("old")));
        CU_ASSERT(!is_inside(log_in_with("other")) && !is_inside(log_in_with("")));
        CU_ASSERT(sim_server_reload(server, config_of_passwords(news[i % 2])));
        sim_server_run(server, 2 * SECOND);
        CU_ASSERT(!is_inside(before) && is_inside(after));
        end();
    }
}

/* ---- notices ---- */

static void test_each_user_that_is_held_more_strictly_gets_a_notice(void)
{
    static const struct {
        const char *permissions, *notice;
    } rows[] = {
        {"publish: a, subscribe: '_INBOX_u.>'", NULL},
        {"publish: '$JS.API.>', subscribe: '_INBOX.>'", NULL},
        {"publish: ['$JS.API.CONSUMER.MSG.NEXT.>', '$JS.ACK.>', '$JS.FC.>'], subscribe: '_INBOX.>'", NULL},
        {"publish: ['$JS.SNAPSHOT.>', '$JS.EVENT.>'], subscribe: '_INBOX.>'", NULL},
        {"publish: a, subscribe: b", "user \"u\" may name only reply subjects"},
        {"publish: '$JS.API.STREAM.CREATE.S'", "may give a stream only"},
        {"publish: '$JS.hub.API.CONSUMER.CREATE.S.>'", "may give a consumer only"},
        {"publish {deny: '$SYS.>'}, subscribe {deny: ['$SYS.>', '_INBOX.>']}", NULL},
        {"publish {deny: '$JS.API.STREAM.DELETE.>'}", NULL},
        {"publish: ['$JS.API.CONSUMER.CREATE.S.>', '$JS.ACK.S.>'], subscribe: '_INBOX.>'", NULL},
        {"publish {deny: alarm}", "deny entries of user \"u\" also apply"},
        {"publish: '$JS.API.DIRECT.GET.S', subscribe {deny: a}", "also withhold the stored messages"}};
    for (size_t i = 0; i < 2 * COUNT(rows); i++) {
        const char *wanted = i % 2 == 0 ? rows[i / 2].notice : NULL;
        struct options *o = sim_options_of(config_with(i % 2 == 0 ? DEFAULT : OFF, rows[i / 2].permissions));
        unsigned count = 0;
        for (const struct opt_notice *n = o->notices; n != NULL; n = n->next) {
            const char *text = text_of("%.*s", (int)n->text.len, (const char *)n->text.ptr);
            count += has(text, "user \"u\"");
            CU_ASSERT(!has(text, "user \"u\"") || (wanted != NULL && has(text, wanted)));
        }
        CU_ASSERT_EQUAL(count, wanted != NULL);
        options_free(o);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_team_configures_only_what_it_may_do),
    UNIT_TEST(test_only_deny_entries_hold_an_administrator),
    UNIT_TEST(test_a_user_who_cannot_read_a_stream_declares_it_for_others),
    UNIT_TEST(test_a_backup_user_restores_any_stream),
    UNIT_TEST(test_grants_stay_strict),
    UNIT_TEST(test_an_update_is_judged_by_what_it_adds),
    UNIT_TEST(test_a_readable_reply_subject_ends_when_a_stream_takes_it),
    UNIT_TEST(test_jetstream_replies_to_nothing_that_a_leaf_node_may_store),
    UNIT_TEST(test_a_hub_distinguishes_its_streams_from_its_subscribers),
    UNIT_TEST(test_a_server_asks_its_peers_which_subscribers_are_streams),
    UNIT_TEST(test_an_mqtt_client_waits_for_the_verdict_on_its_response_topic),
    UNIT_TEST(test_a_hub_passes_only_an_administrators_restore_to_an_import),
    UNIT_TEST(test_a_reload_changes_the_levels_of_open_connections),
    UNIT_TEST(test_a_one_way_link_carries_requests_without_their_reply_subjects),
    UNIT_TEST(test_a_user_who_receives_nothing_publishes_without_its_inbox),
    UNIT_TEST(test_a_router_passes_on_a_reply_subject),
    UNIT_TEST(test_a_received_inbox_passes_once),
    UNIT_TEST(test_a_service_answers_with_the_request_itself),
    UNIT_TEST(test_a_schedule_keeps_to_the_lists),
    UNIT_TEST(test_a_refused_request_gets_an_api_error),
    UNIT_TEST(test_a_get_of_denied_subjects_enters_no_stream),
    UNIT_TEST(test_a_stream_that_is_being_created_stores_no_denied_reply),
    UNIT_TEST(test_a_get_cannot_spoil_the_deny_entries_that_it_carries),
    UNIT_TEST(test_a_reply_from_another_domain_needs_a_subject_that_the_user_cannot_store),
    UNIT_TEST(test_no_hdr_shows_no_message_of_a_former_subject),
    UNIT_TEST(test_an_update_gives_no_consumer_of_a_mixed_stream_an_outlet),
    UNIT_TEST(test_an_entry_for_the_servers_subjects_costs_nothing),
    UNIT_TEST(test_the_next_message_by_an_ack_is_a_pull),
    UNIT_TEST(test_a_rehearsal_reports_each_finding_once),
    UNIT_TEST(test_a_restricted_user_hears_no_foreign_reply),
    UNIT_TEST(test_a_deny_entry_covers_stored_messages),
    UNIT_TEST(test_a_deny_entry_covers_the_streams_of_another_server),
    UNIT_TEST(test_a_denied_message_leaves_under_no_other_subject),
    UNIT_TEST(test_a_worker_finishes_no_withheld_message),
    UNIT_TEST(test_a_worker_finishes_no_withheld_message_in_a_cluster),
    UNIT_TEST(test_a_withheld_job_is_shown_on_every_server),
    UNIT_TEST(test_a_later_stream_takes_no_denied_message_of_a_waiting_pull),
    UNIT_TEST(test_a_worker_cannot_drain_a_stream_at_an_older_server),
    UNIT_TEST(test_a_push_consumer_waits_at_a_withheld_message),
    UNIT_TEST(test_a_new_deny_entry_of_a_working_receiver_loses_nothing),
    UNIT_TEST(test_a_silent_server_holds_up_no_other_receiver),
    UNIT_TEST(test_a_long_deny_list_withholds_only_what_it_covers),
    UNIT_TEST(test_a_user_with_grants_reads_only_inboxes_that_it_names),
    UNIT_TEST(test_calls_are_found_by_where_they_lead),
    UNIT_TEST(test_only_an_administrator_restores_through_an_import),
    UNIT_TEST(test_a_leaf_user_administers_under_the_domain),
    UNIT_TEST(test_a_site_sends_no_dead_letters_of_another),
    UNIT_TEST(test_a_user_changes_its_password_without_an_outage),
    UNIT_TEST(test_each_user_that_is_held_more_strictly_gets_a_notice),
};
UNIT_MAIN("on a user's behalf", tests)
