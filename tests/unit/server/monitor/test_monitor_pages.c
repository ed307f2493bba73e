/* What midge alone has on its monitoring port: metrics for Prometheus and pages for people. Names that a
 * client or operator chose must come out as text, and no secret may come out at all. */
#include "monitor_rig.h"
#include "unit.h"

#include <ctype.h>
#include <math.h>

static struct config_folder folder;
static struct peer midge = {.name = "midge", .config = "server.conf"};

static const char config[] = "server_name: \"a<b>&\\\"c\"\n"
                             "listen: \"127.0.0.1:-1\"\n"
                             "http: \"127.0.0.1:-1\"\n"
                             "http_base_path: \"/ops/<x>\"\n"
                             "accounts {\n"
                             "  \"<i>q&\" { users: [ { user: a, password: secret-a } ] }\n"
                             "}\n";

static char *body_of(char *answer)
{
    char *body = strstr(answer, "\r\n\r\n");
    CU_ASSERT_PTR_NOT_NULL_FATAL(body);
    return body + 4;
}

/* Behind a metric's name: {label="value",...}; NULL when it is not well formed. */
static const char *skip_labels(const char *p)
{
    if (*p++ != '{')
        return NULL;
    while (*p != '}') {
        while (isalnum((unsigned char)*p) || *p == '_')
            p++;
        if (strncmp(p, "=\"", 2) != 0)
            return NULL;
        for (p += 2; *p != '"'; p++) {
            if (*p == '\0' || *p == '\n' || (*p == '\\' && strchr("\\\"n", *++p) == NULL))
                return NULL;
        }
        if (*++p == ',')
            p++;
    }
    return p + 1;
}

/* A histogram has three kinds of samples. */
static const char *skip_name(const char *line, const char *name)
{
    static const char *const ends[] = {"_bucket", "_sum", "_count"};
    size_t len = strlen(name);
    if (strncmp(line, name, len) != 0)
        return NULL;
    for (int i = 0; i < 3; i++) {
        if (strncmp(line + len, ends[i], strlen(ends[i])) == 0)
            return line + len + strlen(ends[i]);
    }
    return line + len;
}

/* A line of the text format: a comment, or a sample of the metric that was declared last. */
static bool is_line(const char *line, char name[128])
{
    if (strncmp(line, "# HELP ", 7) == 0)
        return sscanf(line + 7, "%127s", name) == 1 && strlen(line) > 8 + strlen(name);
    if (strncmp(line, "# TYPE ", 7) == 0)
        return strncmp(line + 7, name, strlen(name)) == 0 &&
               (strcmp(line + 7 + strlen(name), " gauge") == 0 ||
                strcmp(line + 7 + strlen(name), " histogram") == 0);
    const char *p = skip_name(line, name) == NULL ? NULL : skip_labels(skip_name(line, name));
    char *end = NULL;
    if (p == NULL || *p != ' ')
        return false;
    strtod(p, &end);
    return end > p && *end == '\0';
}

/* What Prometheus itself says of it, where tests/prepare.sh could get promtool. */
#define PROMTOOL "PATH=$PATH:build/peer; "
static void judge(const char *metrics)
{
    if (system(PROMTOOL "command -v promtool >/dev/null") != 0)
        return;
    FILE *promtool = popen(PROMTOOL "promtool check metrics", "w");
    CU_ASSERT_PTR_NOT_NULL_FATAL(promtool);
    fputs(metrics, promtool);
    CU_ASSERT_EQUAL(pclose(promtool), 0);
}

static void test_metrics(void)
{
    char *answer = peer_get(&midge, "/ops/%3Cx%3E/metrics"), name[128] = "", *save = NULL;
    CU_ASSERT_PTR_NOT_NULL(strstr(answer, "Content-Type: text/plain; version=0.0.4; charset=utf-8\r\n"));
    CU_ASSERT_PTR_NOT_NULL(strstr(answer, "\ngnatsd_varz_connections{server_id=\"N"));
    CU_ASSERT_PTR_NOT_NULL(strstr(answer, ",account=\"<i>q&\","));
    CU_ASSERT_PTR_NOT_NULL(strstr(answer, ",value=\"a<b>&\\\"c\"} 1\n"));
    CU_ASSERT_PTR_NOT_NULL(strstr(answer, "\ngnatsd_disk_sync_seconds_bucket{server_id=\"N"));
    CU_ASSERT_PTR_NOT_NULL(strstr(answer, ",le=\"+Inf\"} "));
    CU_ASSERT_PTR_NULL(strstr(answer, "secret"));
    judge(body_of(answer));
    size_t lines = 0;
    for (char *line = strtok_r(body_of(answer), "\n", &save); line != NULL;
         line = strtok_r(NULL, "\n", &save)) {
        bool ok = is_line(line, name);
        CU_ASSERT_TRUE(ok);
        if (!ok)
            printf("\n  %s\n", line);
        lines++;
    }
    CU_ASSERT(lines > 100);
    free(answer);
}

static void make(struct peer *p, const char *subject, const char *body)
{
    char line[512];
    snprintf(line, sizeof line, "PUB %s in.box %zu\r\n%s\r\n", subject, strlen(body), body);
    send_text(p->clients[0], line);
    read_until(p->clients[0], "}\r\n");
}

/* The value of the first sample of `name` whose line contains `labels`; NAN if there is none. */
static double sample(const char *page, const char *name, const char *labels)
{
    char start[160];
    snprintf(start, sizeof start, "\n%s{", name);
    for (const char *at = strstr(page, start); at != NULL; at = strstr(at + 1, start)) {
        const char *end = strchr(at + 1, '\n');
        if (memmem(at, (size_t)(end - at), labels, strlen(labels)) != NULL)
            return strtod(memrchr(at, ' ', (size_t)(end - at)), NULL);
    }
    return NAN;
}

struct expected {
    const char *name, *labels;
    double min, max;
};

static void expect(const char *page, const struct expected *e)
{
    for (; e->name != NULL; e++) {
        double value = sample(page, e->name, e->labels);
        bool ok = value >= e->min && value <= e->max;
        CU_ASSERT_TRUE(ok);
        if (!ok)
            printf("\n  %s{%s} is %g\n", e->name, e->labels, value);
    }
}

static void start_jetstream(struct peer *p, const char *more)
{
    char text[8192];
    snprintf(text, sizeof text,
             "server_name: one\nlisten: \"127.0.0.1:-1\"\nhttp: \"127.0.0.1:-1\"\n"
             "jetstream { max_memory_store: 3000000, max_file_store: 4000000 }\nno_auth_user: a\n"
             "accounts { A { users: [{user: a, password: a}], jetstream { max_mem: 2000000 } }\n%s }\n",
             more);
    config_folder_text(p->config, text);
    start(p);
    say(p, 0, CONNECT("") "SUB in.box 1\r\n");
}

/* Streams and consumers, with the names of the exporter. */
static void test_stream_metrics(void)
{
    static const struct expected samples[] = {
        {"gnatsd_healthz_status", "", 0, 0},
        {"gnatsd_varz_jetstream_config_max_storage", "", 4000000, 4000000},
        {"gnatsd_varz_jetstream_stats_storage", "", 6, 1000},
        {"gnatsd_varz_start", "", 1e12, 1e13},
        {"gnatsd_connz_total", "", 1, 1},
        {"gnatsd_connz_in_msgs", "", 5, 5},
        {"gnatsd_routez_num_routes", "", 0, 0},
        {"gnatsd_leafz_conn_nodes_total", "", 0, 0},
        {"gnatsd_gatewayz_num_connections", "", 0, 0},
        {"jetstream_server_total_streams", "meta_leader=\"\",is_meta_leader=\"true\"", 1, 1},
        {"jetstream_server_omitted_consumers", "", 0, 0},
        {"jetstream_account_max_memory", "account_name=\"A\"", 2000000, 2000000},
        {"jetstream_account_storage_used", "account=\"A\"", 6, 1000},
        {"jetstream_stream_total_messages",
         "account=\"A\",account_id=\"A\",stream_name=\"S\",stream_leader=\"one\",is_stream_leader=\"true\"",
         2, 2},
        {"jetstream_stream_limit_messages", "", 7, 7},
        {"jetstream_stream_consumer_count", "", 1, 1},
        {"jetstream_consumer_num_pending",
         "consumer_name=\"c\\\"<\",consumer_leader=\"\",is_consumer_leader=\"true\"", 1, 1},
        {"jetstream_consumer_last_delivery_seconds", "", 0, 1e6},
        {0},
    };
    static const struct expected origins[] = {
        {"nats_varz_connections", "", 1, 1},
        {"nats_disk_sync_seconds_count", "", 0, 1e6},
        {"nats_stream_mirror_lag", "mirror_name=\"S\"", 0, 2},
        {"nats_stream_source_lag", "source_index=\"1\"", 0, 2},
        {"nats_stream_source_active_duration_ns", "source_name=\"S\"", -1, 1e15},
        {0},
    };
    struct peer p = {.name = "metrics-js", .program = midge.program, .config = "js.conf"};
    start_jetstream(&p, "");
    make(&p, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s\",\"t\"],\"max_msgs\":7}");
    make(&p, "$JS.API.CONSUMER.CREATE.S.c\"<",
         "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\\\"<\",\"ack_policy\":\"explicit\"}}");
    make(&p, "s", "{}");
    make(&p, "s", "{}");
    make(&p, "$JS.API.CONSUMER.MSG.NEXT.S.c\"<", "1");
    char *answer = peer_get(&p, "/metrics");
    judge(body_of(answer));
    expect(answer, samples);
    CU_ASSERT(isnan(sample(answer, "jetstream_consumer_last_ack_seconds", "")));
    free(answer);
    make(&p, "$JS.API.STREAM.CREATE.M", "{\"name\":\"M\",\"mirror\":{\"name\":\"S\"}}");
    make(&p, "$JS.API.STREAM.CREATE.T",
         "{\"name\":\"T\",\"sources\":[{\"name\":\"S\",\"filter_subject\":\"s\"},"
         "{\"name\":\"S\",\"filter_subject\":\"t\"}]}");
    answer = peer_get(&p, "/metrics?prefix=nats");
    expect(answer, origins);
    CU_ASSERT_PTR_NULL(strstr(answer, "gnatsd"));
    CU_ASSERT_PTR_NULL(strstr(answer, "\njetstream"));
    free(answer);
    stop(&p);
}

/* What exceeds the limits on series is counted. */
static void test_omitted(void)
{
    static const struct expected samples[] = {
        {"m_accstatz_omitted_accounts", "", 3 + 300 - 256, 3 + 300 - 256}, /* with A, $G and $SYS */
        {"m_accstatz_current_connections", "account=\"A\"", 1, 1},
        {"m_server_omitted_streams", "", 2, 2},
        {"m_server_omitted_consumers", "", 1, 1},
        {0},
    };
    char accounts[4096] = "", subject[64], body[128];
    struct peer p = {.name = "metrics-many", .program = midge.program, .config = "many.conf"};
    for (size_t i = 0, len = 0; i < 300; i++)
        len += (size_t)snprintf(accounts + len, sizeof accounts - len, "B%zu {}\n", i);
    start_jetstream(&p, accounts);
    for (int i = 0; i < 1002; i++) {
        snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.S%04d", i);
        snprintf(body, sizeof body, "{\"name\":\"S%04d\",\"storage\":\"memory\"}", i);
        make(&p, subject, body);
    }
    make(&p, "$JS.API.CONSUMER.CREATE.S1001.c",
         "{\"stream_name\":\"S1001\",\"config\":{\"durable_name\":\"c\"}}");
    char *answer = peer_get(&p, "/metrics?prefix=m"); /* the first megabyte, which has the counts */
    expect(answer, samples);
    free(answer);
    stop(&p);
}

static void test_bad_prefix(void)
{
    static const char *const prefixes[] = {
        "1a", "a%0Ab", "a-b", "a%00", "a1234567890123456789012345678901234567890123456789012345678901234"};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        char path[128];
        snprintf(path, sizeof path, "/ops/<x>/metrics?prefix=%s", prefixes[i]);
        char *answer = peer_get(&midge, path);
        CU_ASSERT_EQUAL(strncmp(answer, "HTTP/1.0 400 ", 13), 0);
        free(answer);
    }
}

static void test_openmetrics(void)
{
    int fd = dial(midge.http);
    char text[65536];
    size_t len = 0;
    send_text(
        fd,
        "GET /ops/<x>/metrics HTTP/1.0\r\nAccept: application/openmetrics-text;version=1.0.0,*/*\r\n\r\n");
    for (ssize_t n; len < sizeof text - 1 && (n = read(fd, text + len, sizeof text - 1 - len)) > 0;)
        len += (size_t)n;
    close(fd);
    text[len] = '\0';
    CU_ASSERT_PTR_NOT_NULL(strstr(text, "Content-Type: application/openmetrics-text; version=1.0.0; "));
    CU_ASSERT_FATAL(len > 7);
    CU_ASSERT_STRING_EQUAL(text + len - 7, "\n# EOF\n");

    fd = dial(midge.http);
    send_text(fd,
              "GET /ops/<x>/metrics HTTP/1.0\r\nAccept: application/openmetrics-text;q=0.0,*/*;q=1\r\n\r\n");
    len = 0;
    for (ssize_t n; len < sizeof text - 1 && (n = read(fd, text + len, sizeof text - 1 - len)) > 0;)
        len += (size_t)n;
    close(fd);
    text[len] = '\0';
    CU_ASSERT_PTR_NOT_NULL(strstr(text, "Content-Type: text/plain"));
}

/* One document: nothing is loaded from elsewhere, and its policy forbids it, too. */
static void test_dashboard(void)
{
    char *answer = peer_get(&midge, "/ops/<x>/dashboard"), *page = body_of(answer);
    CU_ASSERT_PTR_NOT_NULL(strstr(answer, "Content-Type: text/html; charset=utf-8\r\n"));
    CU_ASSERT_PTR_NOT_NULL(strstr(page, "default-src 'none'"));
    CU_ASSERT_PTR_NULL(strstr(page, "://"));
    CU_ASSERT_PTR_NULL(strstr(page, "innerHTML"));
    CU_ASSERT_PTR_NULL(strstr(page, "<img"));
    CU_ASSERT_PTR_NOT_NULL(strstr(page, "</html>"));
    free(answer);
}

static void test_root(void)
{
    char *answer = peer_get(&midge, "/ops/<x>");
    CU_ASSERT_EQUAL(strncmp(answer, "HTTP/1.0 200 OK\r\n", 17), 0);
    CU_ASSERT_PTR_NOT_NULL(strstr(answer, "<a href=\"./&#60;x&#62;/varz\">General"));
    CU_ASSERT_PTR_NULL(strstr(answer, "<x>"));
    for (const char *p = answer; *p != '\0'; p++)
        CU_ASSERT((unsigned char)*p < 0x80);
    free(answer);
}

/* Neither the command line nor any view shows what logs in. */
static void test_secrets(void)
{
    static const char *const paths[] = {"varz",
                                        "connz?auth=1&subs=detail&state=all",
                                        "accountz?acc=%24G",
                                        "debug/vars",
                                        "stacksz",
                                        "accstatz?unused=1",
                                        "subsz?subs=1"};
    say(&midge, 0, CONNECT(",\"user\":\"a\",\"pass\":\"secret-a\",\"name\":\"n\""));
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        char path[128];
        snprintf(path, sizeof path, "/ops/<x>/%s", paths[i]);
        char *answer = peer_get(&midge, path);
        CU_ASSERT_EQUAL(strncmp(answer, "HTTP/1.0 200 OK\r\n", 17), 0);
        CU_ASSERT_PTR_NULL(strstr(answer, "secret"));
        free(answer);
    }
}

static const struct unit_test tests[] = {UNIT_TEST(test_metrics),        UNIT_TEST(test_openmetrics),
                                         UNIT_TEST(test_stream_metrics), UNIT_TEST(test_dashboard),
                                         UNIT_TEST(test_root),           UNIT_TEST(test_secrets),
                                         UNIT_TEST(test_omitted),        UNIT_TEST(test_bad_prefix)};

UNIT_ENTRY(argc, argv)
{
    char program[PATH_MAX + 16];
    midge.program = rig_program(program);
    config_folder_enter(&folder);
    config_folder_text("server.conf", config);
    start(&midge);
    int rc = unit_run("monitor_pages", tests, sizeof tests / sizeof tests[0], argc, argv);
    stop(&midge);
    config_folder_leave(&folder);
    return rc;
}
