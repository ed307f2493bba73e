/* The same history on midge and on the Go server, and then every question of the monitoring port to both: the
 * answers are equal byte for byte, but that values which depend on time, place or the inside of a server only
 * have the same type.
 *
 * covers: MO-4 MO-7 MO-8 MO-14 MO-15 MO-16 MO-19 MO-20 MO-21 MO-22 MO-23 MO-24 MO-25 MO-32 MO-34 MO-36 MO-37
 * covers: MO-38 MO-39 MO-40 MO-41 MO-42 MO-43 MO-44 MO-45 MO-46 MO-47 MO-48 MO-49 MO-53 MO-55 MO-59 MO-62
 * covers: MO-64 MO-65 MO-66 MO-67 MO-70 MO-71 MO-72 MO-73 MO-76 MO-77 MO-79 MO-80 MO-85 MO-88 MO-90
 * covers: MO-5 MO-11 MO-12 MO-31 MO-68 MO-81 */
#include "monitor_rig.h"
#include "unit.h"

static struct config_folder folder;

static struct peer midge = {.name = "midge", .config = "server.conf"},
                   go = {.name = "go", .config = "server.conf"};

/* ---- servers ---- */

static const char config[] = "server_name: \"mo<n>\"\n"
                             "listen: \"127.0.0.1:-1\"\n"
                             "http: \"127.0.0.1:-1\"\n"
                             "server_tags: [ \"Region: X\", b, B ]\n"
                             "server_metadata: { rack: \"7\", \"a&b\": \"<c>\" }\n"
                             "no_system_account: true\n"
                             "write_timeout: close\n"
                             "max_subscriptions: 1000\n"
                             "accounts {\n"
                             "  A { users: [ { user: a, password: secret-a } ] }\n"
                             "  B { users: [ { user: b, password: secret-b } ] }\n"
                             "}\n"
                             "no_auth_user: b\n";

/* ---- history ---- */

static void play(struct peer *p)
{
    say(p, 0,
        CONNECT(",\"user\":\"a\",\"pass\":\"secret-a\",\"name\":\"<first> "
                "\\u00e9\",\"lang\":\"c\",\"version\":\"1.2\"") "SUB foo.* 1\r\n");
    say(p, 1,
        CONNECT(",\"user\":\"a\",\"pass\":\"secret-a\"") "SUB foo.bar workers sid2\r\nUNSUB sid2 5\r\n");
    say(p, 2, CONNECT(",\"name\":\"third\""));
    say(p, 2, "PUB foo.bar 3\r\nabc\r\n");
    say(p, 1, "PUB foo.bar 5\r\nhello\r\nPUB foo.baz 1\r\n!\r\n");
    say(p, 3, CONNECT(",\"user\":\"a\",\"pass\":\"secret-a\",\"name\":\"gone\"") "SUB x 9\r\n");
    int stranger = dial(p->port);
    send_text(stranger, CONNECT(",\"user\":\"a\",\"pass\":\"wrong\"") "PING\r\n");
    read_until(stranger, "never");
    close(stranger);
    leave(p, 3);
}

/* ---- answers ---- */

/* Servers note the end of a connection when they have found the time. */
static void wait_for_closed(const struct peer *p, int count)
{
    char want[32];
    bool there = false;
    snprintf(want, sizeof want, "\"total\": %d,", count);
    for (int i = 0; i < 2000 && !there; i++) {
        char *answer = peer_get(p, "/connz?state=closed");
        there = strstr(answer, want) != NULL;
        free(answer);
        go_nap();
    }
    config_folder_need(there, "closed connections");
}

/* The Go server counts an API request as in flight until after its reply. Both servers get the same requests
 * here, because /varz counts them. */
static void wait_for_idle_api(const struct peer *a, const struct peer *b)
{
    bool idle = false;
    for (int i = 0; i < 2000 && !idle; i++) {
        char *first = peer_get(a, "/jsz"), *second = peer_get(b, "/jsz");
        idle = strstr(first, "\"inflight\"") == NULL && strstr(second, "\"inflight\"") == NULL;
        free(first);
        free(second);
        go_nap();
    }
    config_folder_need(idle, "the end of the API requests");
}

/* Values that are what they are: of them only the type is compared. */
static bool is_volatile(const char *path, const char *key)
{
    /* Answers of the API have times, which are not all of one length. */
    if (strcmp(path, "/varz?jetstream") == 0 &&
        (strcmp(key, "out_bytes") == 0 || strcmp(key, "out_client_bytes") == 0))
        return true;
    /* The Go server may be a later release. */
    if (strstr(path, "/varz") != NULL && strcmp(key, "version") == 0)
        return true;
    /* A server has subscriptions of its own for it. */
    if (strcmp(path, "/varz?jetstream") == 0 && strcmp(key, "subscriptions") == 0)
        return true;
    static const char *const keys[] = {
        "server_id",  "now",        "start",       "uptime",           "mem",           "cpu",
        "go",         "port",       "gomaxprocs",  "config_load_time", "last_activity", "stop",
        "rtt",        "idle",       "update_time", "num_cache",        "num_matches",   "cache_hit_rate",
        "max_fanout", "avg_fanout", "num_inserts", "num_removes",      "pending_bytes", "created",
        "ts",         "first_ts",   "last_ts",     "store_dir",        "/connz", /* asked for as long as it
                                                               took */
    };
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        if (strcmp(key, keys[i]) == 0)
            return true;
    }
    return false;
}

/* "T" for a time, "S" for another string, "N" for a number; the comma stays. */
static void mask(char *value)
{
    size_t len = strlen(value);
    bool comma = len > 0 && value[len - 1] == ',';
    const char *type = value[0] != '"' ? "N" : len > 20 && value[5] == '-' && value[11] == 'T' ? "T" : "S";
    snprintf(value, len + 1, "%s%s", type, comma ? "," : "");
}

static int by_text(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* The Go server is older than 2.15.4. Its /varz lacks two members, and its /connz counts before it filters.
 */
static bool go_is_old;

static bool has_narrow_filter(const char *path)
{
    return strstr(path, "cid=") != NULL || strstr(path, "user=") != NULL ||
           strstr(path, "mqtt_client=") != NULL;
}

/* Status line, content type and body with masked values. `sorted`: the lines in no order, without commas. */
static char *shape(const char *path, char *answer, bool sorted)
{
    char *body = strstr(answer, "\r\n\r\n"), *out = calloc(1, strlen(answer) + 64), *lines[8192];
    char *type = strstr(answer, "Content-Type: "), *save = NULL;
    size_t count = 0;
    CU_ASSERT_FATAL(body != NULL && type != NULL);
    sprintf(out, "%.*s\n%.*s\n", (int)strcspn(answer, "\r"), answer, (int)strcspn(type, "\r"), type);
    for (char *line = strtok_r(body + 4, "\n", &save); line != NULL && count < 8192;
         line = strtok_r(NULL, "\n", &save)) {
        char *quote = strchr(line, '"'), *colon = strstr(line, "\": "), key[64];
        if (quote != NULL && colon != NULL) {
            snprintf(key, sizeof key, "%.*s", (int)(colon - quote - 1), quote + 1);
            if (strncmp(key, "midge_", strlen("midge_")) == 0) /* midge's own members */
                continue;
            if (go_is_old && (strcmp(key, "version") == 0 || strcmp(key, "max_connect_line") == 0))
                continue;
            if (go_is_old && strcmp(key, "key_algorithms") == 0) {
                while (line != NULL && strchr(line, ']') == NULL)
                    line = strtok_r(NULL, "\n", &save);
                continue;
            }
            if (go_is_old && strcmp(key, "total") == 0 && has_narrow_filter(path))
                mask(colon + 3);
            if (is_volatile(path, key) && colon[3] != '{' && colon[3] != '[')
                mask(colon + 3);
        }
        if (sorted && line[strlen(line) - 1] == ',')
            line[strlen(line) - 1] = '\0';
        lines[count++] = line;
    }
    if (sorted)
        qsort(lines, count, sizeof lines[0], by_text);
    for (size_t i = 0; i < count; i++) {
        strcat(out, lines[i]);
        strcat(out, "\n");
    }
    free(answer);
    return out;
}

static void compare_both(const struct peer *a, const struct peer *b, const char *path, bool sorted)
{
    char *ours = shape(path, peer_get(a, path), sorted), *theirs = shape(path, peer_get(b, path), sorted);
    bool same = strcmp(ours, theirs) == 0;
    CU_ASSERT_TRUE(same);
    if (!same)
        printf("\n%s\n---- midge:\n%s\n---- Go:\n%s\n", path, ours, theirs);
    CU_ASSERT_PTR_NULL(strstr(ours, "secret"));
    free(ours);
    free(theirs);
}

static void compare(const char *path, bool sorted)
{
    compare_both(&midge, &go, path, sorted);
}

static void test_views(void)
{
    static const char *const paths[] = {
        "/varz",
        "/connz",
        "/connz?auth=1",
        "/connz?subs=1",
        "/connz?subs=detail&auth=true",
        "/connz?limit=1&offset=1",
        "/connz?offset=-1&limit=-5",
        "/connz?offset=99",
        "/connz?cid=1",
        "/connz?cid=1&auth=1&state=closed",
        "/connz?cid=4&state=all",
        "/connz?cid=99",
        "/connz?user=a",
        "/connz?user=a&limit=1",
        "/connz?acc=A&auth=1",
        "/connz?acc=A&state=closed",
        "/connz?acc=NOPE",
        "/connz?mqtt_client=x",
        "/connz?state=closed",
        "/connz?state=closed&sort=stop",
        "/connz?state=closed&sort=reason",
        "/connz?state=CLOSED&subs=detail&auth=1",
        "/connz?state=closed&subs=1",
        "/connz?state=any",
        "/connz?sort=cid",
        "/connz?sort=start",
        "/connz?sort=msgs_to&limit=1",
        "/connz?sort=msgs_from&limit=1",
        "/connz?sort=bytes_to&limit=1",
        "/connz?sort=bytes_from&limit=1",
        "/connz?sort=uptime",
        "/connz?sort=nope",
        "/connz?sort=stop",
        "/connz?sort=reason&state=all",
        "/connz?auth=maybe",
        "/connz?subs=x%22y",
        "/connz?offset=1.5",
        "/connz?limit=99999999999999999999",
        "/connz?cid=-1",
        "/connz?state=foo",
        "/connz?limit=1&limit=x&callback=f",
        "/routez",
        "/routez?subs=detail",
        "/routez?subs=2",
        "/gatewayz",
        "/gatewayz?gw_name=x",
        "/gatewayz?accs=x",
        "/leafz",
        "/leafz?subs=detail",
        "/subsz",
        "/subsz?acc=NOPE",
        "/subsz?subs=1&test=foo.*",
        "/subsz?subs=1&acc=A&test=foo.xyz",
        "/subsz?subs=1&acc=A&test=nobody",
        "/subsz?subs=1&offset=10",
        "/subsz?limit=x",
        "/subscriptionsz",
        "/accountz?acc=A",
        "/accountz?acc=NOPE",
        "/jsz",
        "/jsz?accounts=1&streams=1&consumers=1&config=1",
        "/jsz?leader-only=1",
        "/jsz?offset=x",
        "/healthz",
        "/healthz?details=1",
        "/healthz?js-enabled=true",
        "/healthz?js-enabled-only=true",
        "/healthz?js-server-only=true",
        "/healthz?stream=s",
        "/healthz?stream=s&details=true",
        "/healthz?consumer=c&account=A",
        "/ipqueuesz",
        "/ipqueuesz?all=1",
        "/ipqueuesz?all=1&queues=none",
        "/ipqueuesz?all=x",
        "/raftz",
        "/nope",
        "/varz/",
        "//varz?x=1",
        "/%76arz",
        "/varz", /* http_req_stats */
    };
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        compare(paths[i], false);
}

/* Lists that the Go server gives in any order. */
static void test_unordered(void)
{
    compare("/accountz", true);
    compare("/accstatz", true);
    compare("/accstatz?unused=1", true);
    compare("/subsz?subs=1&test=foo.bar", true);
}

/* ---- exports, imports, mappings ---- */

/* One of each kind: the Go server gives several in any order. */
static const char sharing_config[] =
    "no_system_account: true\n"
    "listen: \"127.0.0.1:-1\"\n"
    "http: \"127.0.0.1:-1\"\n"
    "accounts {\n"
    "  A {\n"
    "    users: [ { user: a, password: secret-a } ]\n"
    "    exports: [ { stream: \"s.>\", accounts: [ B ] }, { service: help, response_type: stream } ]\n"
    "    mappings {\n"
    "      m.a: m.b\n"
    "      \"x.*\": [ { destination: \"y.$1\", weight: 20 }, { destination: \"z.$1\", weight: 30 } ]\n"
    "    }\n"
    "  }\n"
    "  B {\n"
    "    users: [ { user: b, password: secret-b } ]\n"
    "    imports: [ { stream: { account: A, subject: \"s.>\" }, prefix: from }\n"
    "               { service: { account: A, subject: help }, to: ask, share: true } ]\n"
    "  }\n"
    "}\n";

static void test_sharing(void)
{
    struct peer a = {.name = "midge-sharing", .program = midge.program, .config = "sharing.conf"};
    struct peer b = {.name = "go-sharing", .program = go.program, .config = "sharing.conf"};
    config_folder_text("sharing.conf", sharing_config);
    start(&a);
    start(&b);
    compare_both(&a, &b, "/accountz?acc=A", false);
    compare_both(&a, &b, "/accountz?acc=B", false);
    stop(&a);
    stop(&b);
}

/* ---- JetStream ---- */

static const char js_config[] =
    "server_name: js\n"
    "listen: \"127.0.0.1:-1\"\n"
    "http: \"127.0.0.1:-1\"\n"
    "jetstream { max_memory_store: 1M, max_file_store: 2M, domain: hub }\n"
    "accounts {\n"
    "  A { jetstream: { max_file: 1M }, users: [ { user: a, password: secret-a } ] }\n"
    "  B { jetstream: enabled, users: [ { user: b, password: secret-b } ] }\n"
    "  C { users: [ { user: c, password: secret-c } ] }\n"
    "}\n";

/* A request whose answer is waited for. */
static void request(struct peer *p, int client, const char *subject, const char *body)
{
    char line[1024];
    snprintf(line, sizeof line, "PUB %s in.box %zu\r\n%s\r\n", subject, strlen(body), body);
    send_text(p->clients[client], line);
    read_until(p->clients[client], "}\r\n");
}

static void play_streams(struct peer *p)
{
    say(p, 0, CONNECT(",\"user\":\"a\",\"pass\":\"secret-a\"") "SUB in.box 1\r\n");
    say(p, 1, CONNECT(",\"user\":\"b\",\"pass\":\"secret-b\"") "SUB in.box 1\r\n");
    request(p, 0, "$JS.API.STREAM.CREATE.ORDERS",
            "{\"name\":\"ORDERS\",\"subjects\":[\"orders.>\"],\"storage\":\"file\",\"max_bytes\":5000}");
    request(p, 1, "$JS.API.STREAM.CREATE.M",
            "{\"name\":\"M\",\"subjects\":[\"m\"],\"storage\":\"memory\",\"max_bytes\":700}");
    request(p, 0, "orders.1", "one");
    request(p, 0, "orders.2", "two");
    request(p, 1, "m", "three");
    request(p, 0, "$JS.API.CONSUMER.CREATE.ORDERS.C",
            "{\"stream_name\":\"ORDERS\",\"config\":{\"durable_name\":\"C\",\"name\":\"C\",\"ack_policy\":"
            "\"explicit\"}}");
    request(p, 0, "$JS.API.STREAM.INFO.NOPE", "");
}

static void test_jetstream(void)
{
    static const char *const paths[] = {
        "/jsz",
        "/jsz?accounts=1",
        "/jsz?accounts=1&limit=1",
        "/jsz?accounts=1&offset=1",
        "/jsz?accounts=1&offset=5",
        "/jsz?streams=1",
        "/jsz?streams=1&config=1",
        "/jsz?consumers=1",
        "/jsz?consumers=1&config=1&direct-consumers=1",
        "/jsz?raft=1",
        "/jsz?leader-only=1",
        "/jsz?acc=B",
        "/jsz?acc=B&streams=1",
        "/jsz?acc=NOPE",
        "/jsz?acc=C&streams=1",
        "/healthz",
        "/healthz?js-enabled-only=1",
        "/healthz?account=A",
        "/healthz?account=C",
        "/healthz?account=NOPE",
        "/healthz?account=NOPE&stream=ORDERS&details=1",
        "/healthz?account=NOPE&js-enabled-only=1",
        "/healthz?account=A&stream=ORDERS",
        "/healthz?account=A&stream=NOPE",
        "/healthz?account=A&stream=NOPE&details=1",
        "/healthz?account=A&stream=ORDERS&consumer=C",
        "/healthz?account=A&stream=ORDERS&consumer=%3Cno%3E",
        "/healthz?account=A&stream=ORDERS&consumer=D&details=1",
        "/varz?jetstream",
    };
    struct peer a = {.name = "midge-js", .program = midge.program, .config = "js.conf"};
    struct peer b = {.name = "go-js", .program = go.program, .config = "js.conf"};
    config_folder_text("js.conf", js_config);
    start(&a);
    start(&b);
    play_streams(&a);
    play_streams(&b);
    wait_for_idle_api(&a, &b);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        compare_both(&a, &b, paths[i], false);
    stop(&a);
    stop(&b);
}

static const struct unit_test tests[] = {UNIT_TEST(test_views), UNIT_TEST(test_unordered),
                                         UNIT_TEST(test_sharing), UNIT_TEST(test_jetstream)};

UNIT_ENTRY(argc, argv)
{
    char program[PATH_MAX + 16];
    midge.program = rig_program(program);
    go.program = go_server_program();
    if (go.program == NULL) {
        printf("SKIP monitor parity: no Go server (NATS_SERVER)\n0 passed, 0 failed, %zu skipped\n",
               sizeof tests / sizeof tests[0]);
        return 0;
    }
    config_folder_enter(&folder);
    config_folder_text("server.conf", config);
    start(&midge);
    start(&go);
    char *varz = peer_get(&go, "/varz"), *own = peer_get(&midge, "/varz"); /* Both count the request. */
    go_is_old = strstr(varz, "max_connect_line") == NULL;
    free(varz);
    free(own);
    play(&midge);
    play(&go);
    wait_for_closed(&midge, 2);
    wait_for_closed(&go, 2);
    int rc = unit_run("monitor_parity", tests, sizeof tests / sizeof tests[0], argc, argv);
    stop(&midge);
    stop(&go);
    config_folder_leave(&folder);
    return rc;
}
