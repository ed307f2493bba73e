/* What may reach the JetStream API, what a stream's creator may read, and the warnings about open logins. The
 * simulation `api-target` has the random cases of the first. */
#include "delivery/api_guard.h"
#include "server/server_private.h"
#include "sim/json_edit.h"
#include "sim/volume_snapshot.h"
#include "simulations/guard/guard_rig.h"
#include "store/meta_file.h"

#define DELETE_V "$JS.API.STREAM.DELETE.V"
#define REFUSED  "Permissions Violation"

/* In `body`, ' stands for a double quote. */
static const char *api(struct sim_client *c, const char *call, const char *body)
{
    char json[512];
    snprintf(json, sizeof json, "%s", body);
    for (char *at = json; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    return request(c, text_of("$JS.API.%s", call), "_INBOX.r", "", json);
}

static bool has(const char *text, const char *part)
{
    return strstr(text, part) != NULL;
}

static bool creates(struct sim_client *c, const char *name, const char *members)
{
    return has(api(c, text_of("STREAM.CREATE.%s", name), text_of("{'name':'%s'%s}", name, members)),
               "\"state\"");
}

/* ---- only requests reach the API ---- */

static void test_which_subjects_are_calls(void)
{
    static const char *const calls[] = {DELETE_V,
                                        "$JS.hub.API.INFO",
                                        "$JS.API.API.INFO",
                                        "$JS.S.API.INFO",
                                        ("_GR_.cccccc.ssssss." DELETE_V),
                                        "$GR.cccc.$JS.hub.API.INFO"};
    static const char *const others[] = {"",
                                         "$JS.",
                                         "$JS.API",
                                         "$JS.APIS.x",
                                         "$JS.ACK.API.c.1.1.1.1.0",
                                         "$JS.FC.API.c.x",
                                         "$JS.hub.API.$KV.b.k",
                                         "$JS.EVENT.ADVISORY.API",
                                         "JS.API.INFO",
                                         "_GR_.cccccc.ssssss.x"};
    for (size_t i = 0; i < COUNT(calls); i++)
        CU_ASSERT(api_guard_is_call(slice_str(calls[i])));
    for (size_t i = 0; i < COUNT(others); i++)
        CU_ASSERT_FALSE(api_guard_is_call(slice_str(others[i])));
}

static void test_a_reader_deletes_no_stream(void)
{
    start(LISTEN JETSTREAM ACCOUNT("jetstream: on", "permissions {publish: \"$JS.API.DIRECT.GET.C.>\"}"));
    struct sim_client *admin = log_in("admin"), *reader = log_in("u");
    CU_ASSERT(creates(admin, "C", ",'allow_direct':true") && creates(admin, "V", ""));
    for (int i = 0; i < 8; i++) /* Several in one read would form a run. */
        sim_client_send(reader, "PUB $JS.API.DIRECT.GET.C.none " DELETE_V " 0\r\n\r\n");
    CU_ASSERT_EQUAL(sim_client_count(reader, REFUSED " for Publish with Reply of \"" DELETE_V "\""), 8);
    CU_ASSERT(has(
        api(admin, "CONSUMER.CREATE.C.c", "{'stream_name':'C','config':{'deliver_subject':'" DELETE_V "'}}"),
        "10112"));
    CU_ASSERT(has(api(admin, "STREAM.INFO.V", ""), "\"state\""));
    sim_client_send(admin, "PUB " DELETE_V " 0\r\n\r\n");
    sim_server_run(server, SECOND);
    CU_ASSERT(has(api(admin, "STREAM.INFO.V", ""), "10059"));
    end();
}

static void test_a_stream_named_api_is_acked_and_mirrored(void)
{
    char big[200];
    struct guest_message m;
    start(LISTEN JETSTREAM ACCOUNT("jetstream: on", ""));
    struct sim_client *admin = log_in("admin");
    struct guest *worker = join(0, GUEST_NATS, "u", "jobs");
    CU_ASSERT(creates(admin, "API", "") && creates(admin, "M", ",'mirror':{'name':'API'}"));
    CU_ASSERT(has(request(admin, "API", "_INBOX.r", "", "x"), "\"seq\":1"));
    api(admin, "CONSUMER.CREATE.API.c",
        "{'stream_name':'API','config':{'ack_policy':'explicit','deliver_subject':'jobs'}}");
    CU_ASSERT_FATAL(guest_next(worker, &m));
    guest_publish(worker, m.reply, "", "", 0);
    sim_server_run(server, SECOND);
    CU_ASSERT(has(api(admin, "CONSUMER.INFO.API.c", ""), "\"num_ack_pending\":0"));
    api(admin, "CONSUMER.DELETE.API.c", "");
    memset(big, 'x', sizeof big);
    for (int i = 0; i < 30000; i++) /* The mirror needs flow control for so much. */
        sim_client_send(admin, "PUB API %zu\r\n%.*s\r\n", sizeof big, (int)sizeof big, big);
    sim_client_sync(admin);
    sim_server_run(server, 2 * SECOND);
    CU_ASSERT(has(api(admin, "STREAM.INFO.M", ""), "\"messages\":30001,") && in_log("Withheld") == 0);
    end();
}

/* Gives the consumer a deliver subject that only an earlier release accepts. */
static void redirect_stored_consumer(void)
{
    const char *dir = "/data/jetstream/A/streams/C/obs/c";
    const struct hash_key key = hash_key_consumer(SLICE_LIT("C"), SLICE_LIT("c"));
    struct byte_buf file = {0};
    CU_ASSERT_EQUAL_FATAL(files_read(volume_disk(server), text_of("%s/meta.inf", dir), 4096, &file),
                          STORE_OK);
    uint8_t *at = memmem(file.ptr, file.len, "XJS.API", 7);
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    *at = '$';
    CU_ASSERT_EQUAL(meta_write(volume_disk(server), dir, &key, NULL, NULL, NULL, buf_view(&file)), STORE_OK);
    buf_free(&file);
}

static void test_a_stored_consumer_opens_and_delivers_nothing(void)
{
    const char *config = LISTEN JETSTREAM ACCOUNT("jetstream: on", "");
    start(config);
    struct sim_client *admin = log_in("admin");
    CU_ASSERT(creates(admin, "C", "") && creates(admin, "V", ""));
    request(admin, "C", "_INBOX.r", "", "");
    api(admin, "CONSUMER.CREATE.C.c",
        "{'stream_name':'C','config':{'durable_name':'c','deliver_subject':'XJS.API.STREAM.DELETE.V'}}");
    sim_server_end(server, SIM_END_STOP);
    redirect_stored_consumer();
    sim_server_again(server, config);
    sim_server_run(server, 30 * SECOND);
    admin = log_in("admin");
    CU_ASSERT(has(api(admin, "CONSUMER.INFO.C.c", ""), "\"num_pending\":1"));
    CU_ASSERT(has(api(admin, "STREAM.INFO.V", ""), "\"state\""));
    CU_ASSERT_EQUAL(in_log("its consumer c delivers to " DELETE_V), 1);
    end();
}

static struct sim_client *mqtt5_client(void)
{
    static const char connect[] = "\x10\x17\0\4MQTT\5\xc2\0\0\0\0\0\0\5admin\0\1p";
    static const char subscribe[] = "\x82\x09\0\1\0\0\3ask\0";
    struct sim_client *c = sim_peer_new(server, 1883);
    sim_client_put(c, slice_make(connect, sizeof connect - 1));
    sim_server_run(server, 2 * SECOND);
    sim_client_put(c, slice_make(subscribe, sizeof subscribe - 1));
    sim_server_run(server, SECOND);
    return c;
}

static bool has_received(struct sim_client *c, const char *part)
{
    const slice all = sim_client_received(c);
    return memmem(all.ptr, all.len, part, strlen(part)) != NULL;
}

static void test_no_response_topic_leads_to_the_api(void)
{
    static const char mapped[] = "\x30\x0e\0\3ask\7\x08\0\4killx";
    start(LISTEN MQTT ACCOUNT("jetstream: on, mappings {kill: \"" DELETE_V "\"}",
                              "permissions {publish: ask}"));
    struct sim_client *device = mqtt5_client();
    struct guest *service = join(0, GUEST_NATS, "admin", "ask");
    struct guest_message m;
    sim_client_put(device, slice_make(mapped, sizeof mapped - 1));
    sim_server_run(server, SECOND);
    CU_ASSERT(guest_next(service, &m) && m.reply[0] == '\0');
    CU_ASSERT(has(request(log_in("u"), "ask", "", "Nmqtt-Reply: kill\r\n", "first"), REFUSED));
    request(log_in("admin"), "ask", "", "Nmqtt-Reply: " DELETE_V "\r\n", "second");
    CU_ASSERT(!has_received(device, "first") && has_received(device, "second") &&
              !has_received(device, "DELETE"));
    end();
}

/* ---- hardening.check_reads ---- */

#define CREATOR                                                                                       \
    ACCOUNT("jetstream: on",                                                                          \
            "permissions {subscribe {allow: [\"own.>\", \"_INBOX.>\"], deny: own.secret}, publish: [" \
            "\"$JS.API.STREAM.*.*\", \"$JS.API.STREAM.MSG.GET.OPEN\", "                               \
            "\"$JS.API.CONSUMER.CREATE.HR.*.hr.open.>\","                                             \
            "\"$JS.far.API.DIRECT.GET.FAR.>\"]}")

static const struct {
    const char *name, *members;
    bool is_allowed;
} streams[] = {
    {"S", ",'subjects':['own.a','own.b.>']", true},
    {"S", ",'subjects':['own.a','other']", false},
    {"S", ",'subjects':['own.*']", false},
    {"S", ",'Subjects':['other']", false},
    {"other", "", false},
    {"KV_b", ",'subjects':['$KV.b.>']", true},
    {"KV_b", ",'subjects':['$KV.b.>','$KV.c.>']", false},
    {"OBJ_b", ",'subjects':['$O.b.C.>','$O.b.M.>']", true},
    {"S", ",'mirror':{'name':'OPEN'}", true},
    {"S", ",'mirror':{'name':'HR'}", false},
    {"S", ",'sources':[{'name':'OPEN'},{'name':'HR','filter_subject':'hr.open.*'}]", true},
    {"S", ",'sources':[{'name':'OPEN'},{'name':'HR','filter_subject':'hr.*.*'}]", false},
    {"S", ",'sources':[{'name':'HR','subject_transforms':[{'src':'hr.open.a','dest':'a'}]}]", true},
    {"S", ",'sources':[{'name':'HR','subject_transforms':[{'src':'hr.open.a'},{'src':'hr.pay'}]}]", false},
    {"S", ",'mirror':{'name':'OPEN','consumer':{'name':'c','deliver_subject':'other'}}", false},
    {"S", ",'mirror':{'name':'FAR','external':{'api':'$JS.far.API'},'filter_subject':'far.>'}", true},
    {"S", ",'mirror':{'name':'OPEN','external':{'api':'$JS.far.API'}}", false},
};

static void test_a_stream_reads_only_what_its_creator_may(void)
{
    start(LISTEN JETSTREAM "hardening { check_reads: true }\n" CREATOR);
    struct sim_client *c = log_in("u");
    CU_ASSERT(creates(log_in("admin"), "OPEN", ",'subjects':['open.>']"));
    for (size_t i = 0; i < COUNT(streams); i++) {
        CU_ASSERT_EQUAL(creates(c, streams[i].name, streams[i].members), streams[i].is_allowed);
        api(c, text_of("STREAM.DELETE.%s", streams[i].name), "");
    }
    CU_ASSERT(in_log("stream subject \"other\": hardening.check_reads") > 0 && in_log("origin \"HR\"") > 0);
    CU_ASSERT(creates(c, "S", ",'subjects':['own.a']"));
    CU_ASSERT(has(api(c, "STREAM.UPDATE.S", "{'name':'S','subjects':['own.a','other']}"), REFUSED));
    CU_ASSERT(has(api(c, "STREAM.RESTORE.R", "{}"), REFUSED));
    CU_ASSERT(creates(log_in("admin"), "other", ""));
    end();
}

static void test_a_leaf_node_is_a_creator_too(void)
{
    start(LISTEN JETSTREAM LEAFS "hardening { check_reads: true }\n" CREATOR);
    struct guest *leaf = join(0, GUEST_LEAF, "u", NULL);
    guest_publish(leaf, "$JS.API.STREAM.CREATE.S", "", "{\"name\":\"S\",\"subjects\":[\"other\"]}", 0);
    guest_publish(leaf, "$JS.API.STREAM.CREATE.T", "", "{\"name\":\"T\",\"subjects\":[\"own.a\"]}", 0);
    sim_server_run(server, SECOND);
    CU_ASSERT(has(api(log_in("admin"), "STREAM.NAMES", ""), "[\"T\"]"));
    end();
}

static void test_check_targets_leaves_reads_alone(void)
{
    start(LISTEN JETSTREAM "hardening { check_targets: true, check_reads: false }\n" CREATOR);
    CU_ASSERT(creates(log_in("u"), "S", ",'subjects':['other'],'sources':[{'name':'HR'}]"));
    end();
}

/* ---- warnings ---- */

#define ISSUER(name, rules) "oidc { issuers: [{issuer: \"" name "\", audience: nats, rules: [" rules "]}] }"
#define GITHUB(rules)       ISSUER("https://token.actions.githubusercontent.com", rules)
#define USERS(users)        "authorization { users: [" users "] }\n"

static void test_open_logins_get_a_warning(void)
{
    static const char *const rows[][2] = {
        {GITHUB("{match {repository_owner_id: \"7\"}}"), NULL},
        {ISSUER("https://token.actions.githubusercontent.com/enterprise", "{}"), NULL},
        {ISSUER("https://own.example", "{}, {match {sub: a}}"), "the rules after it never apply"},
        {JETSTREAM ISSUER("https://own.example", "{permissions {publish: \"$JS.API.INFO\"}}"), NULL},
        {USERS("{user: a, password: p}, {user: b, password: \"\"}"), "user \"b\" has an empty password"},
        {"accounts { A { users: [{user: a}, {user: b}] } }", "the same holds for other users"},
        {"authorization { user: a }", "user \"a\" has an empty password"},
        {"leafnodes { listen: \"127.0.0.1:7422\", authorization { user: site } }",
         "user \"site\" has an empty"},
        {USERS("{user: guest}") "no_auth_user: guest", NULL},
        {JETSTREAM USERS("{user: a, password: p, permissions {publish: \"$JS.ACK.S.c.>\"}}"), NULL},
        {JETSTREAM "hardening { check_targets: false }\n" USERS(
             "{user: a, password: p, permissions {publish: \"$JS.ACK.S.c.>\"}}"),
         "check_targets"},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct options *o = sim_options_of(text_of("listen: \"127.0.0.1:4222\"\n%s\n", rows[i][0]));
        const char *first = options_advice(o, 0);
        CU_ASSERT(rows[i][1] == NULL ? first == NULL : first != NULL && has(first, rows[i][1]));
        CU_ASSERT_PTR_NULL(options_advice(o, 1));
        options_free(o);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_which_subjects_are_calls),
    UNIT_TEST(test_a_reader_deletes_no_stream),
    UNIT_TEST(test_a_stream_named_api_is_acked_and_mirrored),
    UNIT_TEST(test_a_stored_consumer_opens_and_delivers_nothing),
    UNIT_TEST(test_no_response_topic_leads_to_the_api),
    UNIT_TEST(test_a_stream_reads_only_what_its_creator_may),
    UNIT_TEST(test_a_leaf_node_is_a_creator_too),
    UNIT_TEST(test_check_targets_leaves_reads_alone),
    UNIT_TEST(test_open_logins_get_a_warning),
};
UNIT_MAIN("guards of the API", tests)
