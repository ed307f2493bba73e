/* POST requests to simulated servers (docs/http.md). */
#include "delivery/stamp_lines.h"
#include "server/server.h"
#include "sim/cluster_rig.h"
#include "sim/sim_conn.h"
#include "sim/sim_disk.h"
#include "sim/sim_http.h"
#include "simulations/guard/guard_rig.h"

#define HTTP(more) "websocket { listen: \"10.0.0.1:8080\", no_tls: true, http_publish: true, " more " }\n"
#define USERS(account, user)                 \
    "accounts { A { jetstream: on, " account \
    "\nusers: [{user: s, password: s}, {user: u, password: p, " user "}] } }\n"
#define AS_S "Authorization: Basic czpz\r\n"
#define AS_U "Authorization: Basic dTpw\r\n"

static struct sim_conn admin;
static unsigned all;
static struct sim_response last;

static void create(const char *name, const char *members)
{
    struct json *reply = sim_conn_api(&admin, token_format("STREAM.CREATE.%s", name),
                                      token_format("{\"name\":\"%s\",%s}", name, members));
    CU_ASSERT_EQUAL(sim_error_of(reply), 0);
    json_free(reply);
}

/* The stream S takes s.>, and `all` gets what is published on subjects of two tokens. */
static void begin(const char *config)
{
    start(config);
    sim_conn_open(&admin, server, true);
    create("S", "\"subjects\":[\"s.>\"],\"max_msg_size\":200");
    all = sim_conn_subscribe(&admin, "*.*");
    sim_server_run(server, SECOND);
}

static void finish(void)
{
    sim_conn_close(&admin);
    end();
}

static int post(const char *target, const char *headers, const char *body)
{
    last = sim_http_post(server, target, headers, body);
    return last.status;
}

static int next_status(struct sim_client *c)
{
    last = sim_http_response(server, c);
    return last.status;
}

static bool says(const char *text)
{
    return strstr(last.text, text) != NULL;
}

/* Returns the next published message as "SUBJECT HEADERS DATA", or "". */
static const char *published(void)
{
    struct sim_msg *m = sim_conn_take(&admin, all, SECOND / 10);
    const char *text = m == NULL ? "" : token_format("%s %s%s", m->subject, m->headers, m->data);
    free(m);
    return text;
}

/* Like published, but without the 24 characters of the ID that stand for the sender and the subject. */
static const char *published_without_scope(void)
{
    const char *text = published(), *id = strstr(text, "Nats-Msg-Id: ");
    const int before = id == NULL ? 0 : (int)(id - text) + (int)strlen("Nats-Msg-Id: ");
    return id == NULL || strlen(text + before) < 24
               ? text
               : token_format("%.*s%s", before, text, text + before + 24);
}

static bool is_new(const char *target, const char *headers)
{
    CU_ASSERT_EQUAL(post(target, headers, "x"), 200);
    return !says("duplicate");
}

static void test_the_response_is_the_puback(void)
{
    begin(LISTEN JETSTREAM HTTP("http_publish_headers: [X-Event]") USERS("", ""));
    const char *headers =
        AS_U "idempotency-key: \"k1\"\r\nContent-Type: a/b\r\nx-event: push\r\nCookie: c=1\r\n"
             "Nats-Rollup: all\r\nMidge-Publisher: s\r\n";
    CU_ASSERT_EQUAL(post("/s.%C3%A4?utm=1", headers, "one"), 200);
    CU_ASSERT(says("\r\n\r\n{\"stream\":\"S\",\"seq\":1}"));
    CU_ASSERT_STRING_EQUAL(
        published_without_scope(),
        "s.\xc3\xa4 NATS/1.0\r\nContent-Type: a/b\r\nX-Event: push\r\nNats-Msg-Id: :k1\r\n\r\none");
    CU_ASSERT_EQUAL(post("/s.%c3%a4", AS_U "Idempotency-Key: k1\r\n", "again"), 200);
    CU_ASSERT(says("\"seq\":1") && says("\"duplicate\":") && says("true"));
    CU_ASSERT_EQUAL(post("/s.a", AS_U, ""), 200);
    CU_ASSERT(says("\"seq\":2"));
    finish();
}

static void test_a_key_belongs_to_one_sender_and_subject(void)
{
#define IMPORTER(name, password)                            \
    name " { users: [{user: u" name ", password: " password \
         "}], imports: [{service: {account: A, subject: s.a}}] }\n"
#define ACCOUNTS(password)                                                                    \
    LISTEN JETSTREAM HTTP("") "accounts { A { jetstream: on, exports: [{service: s.a}]\n"     \
                              "users: [{user: s, password: s}, {user: u, password: " password \
                              "}] }\n" IMPORTER("B", "p") "}"
    begin(ACCOUNTS("p"));
    CU_ASSERT(is_new("/s.a", AS_U "Idempotency-Key: 1001\r\n"));
    CU_ASSERT(is_new("/s.a", AS_S "Idempotency-Key: 1001\r\n"));
    CU_ASSERT(is_new("/s.b", AS_U "Idempotency-Key: 1001\r\n"));
    CU_ASSERT(is_new("/s.a", "Authorization: Basic dUI6cA==\r\nIdempotency-Key: 1001\r\n"));
    CU_ASSERT(is_new("/s.a", AS_U "Idempotency-Key: 1002\r\n"));
    CU_ASSERT_FALSE(is_new("/s.a", AS_S "Idempotency-Key: 1001\r\n"));
    CU_ASSERT(sim_server_reload(server, ACCOUNTS("q")));
    CU_ASSERT_FALSE(is_new("/s.a", "Authorization: Basic dTpx\r\nIdempotency-Key: 1001\r\n"));
    finish();
}

static void test_senders_with_one_token_differ_by_their_user(void)
{
    static const char *const logins[] = {"Basic YTpz", "Basic Yjpz", "Basic YTpz"}; /* a:s and b:s */
    char first[512] = "";
    start(LISTEN HTTP("") "authorization { token: s }");
    struct sim_client *reader = sim_client_new(server, false);
    sim_client_send(reader,
                    "CONNECT {\"auth_token\":\"s\",\"headers\":true,\"verbose\":false}\r\nSUB a 1\r\n");
    (void)sim_client_sync(reader);
    for (size_t i = 0; i < COUNT(logins); i++) {
        CU_ASSERT_EQUAL(post("/a?mode=publish",
                             token_format("Authorization: %s\r\nIdempotency-Key: 1\r\n", logins[i]), ""),
                        202);
        const char *id = strstr(sim_client_sync(reader), "Nats-Msg-Id: ");
        CU_ASSERT_PTR_NOT_NULL_FATAL(id);
        if (i == 0)
            snprintf(first, sizeof first, "%.*s", (int)strcspn(id, "\r"), id);
        CU_ASSERT_EQUAL(strncmp(id, first, strlen(first)) == 0, i != 1);
    }
    end();
}

static void test_the_configuration_names_the_id_and_prefixes(void)
{
    begin(LISTEN JETSTREAM HTTP("http_publish_headers: [\"X-GitHub-*\", X-Hub-, Nats-Msg-Id]\n"
                                "http_publish_id_headers: [X-GitHub-Delivery, Webhook-Id]") USERS("", ""));
    CU_ASSERT(is_new("/s.a",
                     AS_U "Webhook-Id: w\r\nx-github-DELIVERY: d\r\nX-Hub-Signature: s\r\nX-Other: o\r\n"
                          "Idempotency-Key: 1\r\n"));
    CU_ASSERT_STRING_EQUAL(
        published_without_scope(),
        "s.a NATS/1.0\r\nX-GitHub-delivery: d\r\nX-Hub-signature: s\r\nNats-Msg-Id: :d\r\n\r\nx");
    CU_ASSERT_FALSE(is_new("/s.a", AS_U "Idempotency-Key: 2\r\nX-GitHub-Delivery: d\r\n"));
    CU_ASSERT(is_new("/s.a", AS_U "Webhook-Id: w\r\n"));
    CU_ASSERT_FALSE(is_new("/s.a", AS_U "Webhook-Id: w\r\n"));
    while (*published() != '\0') {
    }
    CU_ASSERT(is_new("/s.a", AS_U "Nats-Msg-Id: own\r\nWebhook-Id: w\r\n"));
    CU_ASSERT_STRING_EQUAL(published(), "s.a NATS/1.0\r\nNats-Msg-Id: own\r\n\r\nx");
    static const char *const unclear[] = {"Webhook-Id: 1\r\nWebhook-Id: 2",
                                          "Webhook-Id:", "Idempotency-Key: \"\"",
                                          "Nats-Msg-Id: 1\r\nNats-Msg-Id: 2", "ce-id: 1\r\nCe-Id: 2"};
    for (size_t i = 0; i < COUNT(unclear); i++)
        CU_ASSERT(post("/s.a", token_format(AS_U "%s\r\n", unclear[i]), "x") == 400 && says("identifies"));
    finish();
}

static void test_a_cloud_event_keeps_its_attributes(void)
{
    begin(LISTEN JETSTREAM HTTP("") USERS("", ""));
    CU_ASSERT_EQUAL(post("/s.a?response=empty", AS_U "Ce-Id: 7\r\nCe-Source: /a\r\nCE-TYPE: T\r\n", "x"),
                    200);
    CU_ASSERT(says("Content-Length: 0\r\n\r\n") && !says("Content-Type"));
    CU_ASSERT_STRING_EQUAL(
        published_without_scope(),
        "s.a NATS/1.0\r\nce-id: 7\r\nce-source: /a\r\nce-type: T\r\nNats-Msg-Id: :7\r\n\r\nx");
    CU_ASSERT_FALSE(is_new("/s.a", AS_U "ce-source: /a\r\nce-id: 7\r\n"));
    CU_ASSERT(is_new("/s.a", AS_U "ce-source: /b\r\nce-id: 7\r\n"));
    CU_ASSERT(is_new("/s.a", AS_U "ce-id: 7\r\n") && is_new("/s.a", AS_U "ce-id: 7\r\n"));
    CU_ASSERT(post("/n.a?response=empty", AS_U, "x") == 404 && says("no stream"));
    finish();
}

static void test_the_first_request_has_the_errors_of_later_ones(void)
{
    begin(LISTEN JETSTREAM HTTP("handshake_timeout: 3") USERS("", ""));
    static const struct {
        const char *rest;
        int padding, status;
    } requests[] = {{AS_U "\r\n", 0, 400},
                    {AS_U "Host: a\r\nHost: a\r\n\r\n", 0, 400},
                    {AS_U "Host: a\r\nContent-Length: five\r\n\r\n", 0, 400},
                    {AS_U "Host: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\n0\r\n\r\n", 0, 400},
                    {"X: ", 70000, 431},
                    {"Host", 0, 408}};
    for (size_t i = 0; i < 2 * COUNT(requests); i++) {
        struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
        if (i % 2 == 1) {
            sim_http_send(c, "/nobody?mode=publish", AS_U, "");
            CU_ASSERT_EQUAL(next_status(c), 202);
        }
        sim_client_send(c, "POST /s.a HTTP/1.1\r\n%s%*s", requests[i / 2].rest, requests[i / 2].padding, "");
        CU_ASSERT(next_status(c) == requests[i / 2].status && says("{\"error\":{"));
    }
    CU_ASSERT_STRING_EQUAL(published(), "");
    finish();
}

static void test_an_idle_connection_outlasts_a_load_balancer(void)
{
    begin(LISTEN JETSTREAM HTTP("") "ping_interval: \"1h\"\n" USERS("", ""));
    struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
    for (int i = 0; i < 2; i++) { /* The spare line break begins no request. */
        sim_client_send(c, "POST /s.a HTTP/1.0\r\nConnection: keep-alive\r\n" AS_U "\r\n\r\n");
        CU_ASSERT_EQUAL(next_status(c), 200);
        sim_server_run(server, 610 * SECOND);
    }
    sim_client_send(c, "GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    CU_ASSERT(next_status(c) == 405 && says("Connection: close"));
    finish();
}

static void test_a_sender_that_has_gone_frees_its_place(void)
{
    begin(LISTEN JETSTREAM HTTP("") "max_connections: 2\n" USERS("", ""));
    static const char *const headers[] = {AS_U, AS_U "Connection: close\r\n"};
    for (size_t i = 0; i < 2 * COUNT(headers); i++) {
        struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
        for (size_t pipelined = 0; pipelined <= i % 2; pipelined++)
            sim_http_send(c, "/n.a?mode=request&timeout=60s", headers[i / 2], "");
        CU_ASSERT_STRING_EQUAL(published(), "n.a ");
        sim_client_close(c);
        sim_server_run(server, 2 * SECOND);
        CU_ASSERT_EQUAL(post("/nobody?mode=publish", AS_U, ""), 202);
        sim_server_run(server, SECOND);
    }
    finish();
}

static void test_a_probed_sender_gets_a_whole_response(void)
{
    begin(LISTEN JETSTREAM HTTP("") USERS("", ""));
    struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
    static const char *const targets[] = {"/n.a?mode=request&timeout=2s", "/n.a?mode=request&timeout=9s",
                                          "/s.a"};
    for (size_t i = 0; i < COUNT(targets); i++)
        sim_http_send(c, targets[i], AS_U, "");
    CU_ASSERT(next_status(c) == 504 && slice_starts(slice_str(last.text), SLICE_LIT("HTTP/1.1 504 G")));
    CU_ASSERT(next_status(c) == 504 && slice_starts(slice_str(last.text), SLICE_LIT("HTTP/1.1 504 G")));
    CU_ASSERT(next_status(c) == 200 && slice_starts(slice_str(last.text), SLICE_LIT("HTTP/1.1 200 OK")));
    finish();
}

static void test_lame_duck_mode_lets_requests_finish(void)
{
    start(LISTEN HTTP("") "lame_duck_grace_period: \"2s\"\nlame_duck_duration: \"30s\"");
    struct sim_client *silent = sim_peer_new(server, SIM_HTTP_PORT),
                      *slow = sim_peer_new(server, SIM_HTTP_PORT),
                      *stalled = sim_peer_new(server, SIM_HTTP_PORT);
    sim_server_run(server, SECOND);
    server_lame_duck(sim_server_core(server));
    sim_server_run(server, SECOND);
    sim_http_send(silent, "/a?mode=publish", "", "");
    CU_ASSERT(next_status(silent) == 202 && says("Connection: close"));
    sim_client_send(slow, "POST /a?mode=publish HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n");
    sim_client_send(stalled, "POST /a?mode=publish HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n");
    sim_server_run(server, 20 * SECOND);
    sim_client_send(slow, "x");
    CU_ASSERT(next_status(slow) == 202 && says("Connection: close"));
    CU_ASSERT(next_status(stalled) == 503 && says("Server Shutdown"));
    end();
}

static void test_the_log_names_the_senders_account(void)
{
    begin(LISTEN JETSTREAM HTTP("") USERS("", "permissions { publish: s.a }"));
    CU_ASSERT_EQUAL(post("/s.b", AS_U, ""), 403);
    CU_ASSERT_EQUAL(in_log("\"A/user:u\" - Publish Violation"), 1);
    finish();
}

static void test_the_status_says_what_to_do(void)
{
    begin(LISTEN JETSTREAM HTTP("") "max_payload: 1000\n" USERS("",
                                                                "permissions { publish: [s.a, n.a, f.a] }"));
    create("F", "\"subjects\":[\"f.>\"],\"max_bytes\":1,\"discard\":\"new\"");
    CU_ASSERT(post("/s.a", "", "x") == 401 && says("WWW-Authenticate") && says("Authorization Violation"));
    CU_ASSERT_EQUAL(post("/s.a", "Authorization: Basic dTpx\r\n", "x"), 401);
    CU_ASSERT(post("/s.a", "Authorization: Digest x\r\n", "x") == 401 && says("Bearer"));
    CU_ASSERT(post("/s.b", AS_U, "x") == 403 && says("Permissions Violation for Publish to \\\"s.b\\\""));
    CU_ASSERT(post("/n.a", AS_U, "x") == 404 && says("no stream"));
    CU_ASSERT(post("/s.a", AS_U, token_format("%1001s", "")) == 413 && says("max_payload of 1000"));
    static const char *const bad_targets[] = {"/",        "/s.*",           "/s..a",
                                              "/s.a%20b", "/s.a%0D%0APING", "/s.%00",
                                              "/s.a%zz",  "/s.a?mode=x",    "/s.a?timeout=2h"};
    for (size_t i = 0; i < COUNT(bad_targets); i++)
        CU_ASSERT_EQUAL(post(bad_targets[i], AS_S, "x"), 400);
    CU_ASSERT_EQUAL(post("/s.a", AS_S AS_U, "x"), 400);
    CU_ASSERT_EQUAL(post("/s.a", AS_S "Content-Type: a\rNats-Rollup: all\r\n", "x"), 400);
    CU_ASSERT_EQUAL(post("/s.a", AS_S "Content-Encoding: gzip\r\n", "x"), 415);
    CU_ASSERT_STRING_EQUAL(published(), "");
    CU_ASSERT(post("/s.a", AS_U, token_format("%300s", "")) == 413 && says("10054"));
    CU_ASSERT(post("/f.a", AS_U, "x") == 503 && says("Retry-After: 1") && says("maximum bytes"));
    finish();
}

static void test_plain_publishes_and_requests(void)
{
    begin(LISTEN JETSTREAM HTTP("") USERS("", "permissions { subscribe { deny: \">\" } }"));
    CU_ASSERT_EQUAL(post("/n.a?mode=publish", AS_U, "plain"), 202);
    CU_ASSERT_STRING_EQUAL(published(), "n.a plain");
    CU_ASSERT(post("/nobody?mode=request", AS_S, "") == 503 && says("no service"));
    CU_ASSERT(post("/n.a?mode=request&timeout=1s", AS_S, "") == 504 && says("within 1s"));
    CU_ASSERT_STRING_EQUAL(published(), "n.a ");
    CU_ASSERT_EQUAL(post("/n.a?mode=request", AS_U, ""), 403);
    CU_ASSERT_EQUAL(post("/s.a", AS_U, ""), 200);
    (void)published();
    static const struct {
        const char *headers;
        int status;
        const char *text;
    } replies[] = {{"Content-Type: text/html\r\n", 200, "sandbox\r\nContent-Type: text/html\r\n\r\npong"},
                   {"Content-Type: a\nSet-Cookie: b\r\n", 200, "octet-stream\r\n\r\npong"},
                   {"Nats-Service-Error-Code: 422\r\n", 422, "pong"},
                   {"Nats-Service-Error-Code: 101\r\n", 502, "pong"}};
    struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
    for (size_t i = 0; i < COUNT(replies); i++) {
        sim_http_send(c, "/n.a?mode=request", AS_S, "ping");
        struct sim_msg *m = sim_conn_take(&admin, all, SECOND);
        CU_ASSERT_PTR_NOT_NULL_FATAL(m);
        for (int twice = 0; twice < 2; twice++) /* The second reply must not answer the next request. */
            sim_conn_publish(&admin, m->reply, "", replies[i].headers, SLICE_LIT("pong"));
        CU_ASSERT(next_status(c) == replies[i].status && says(replies[i].text));
        free(m);
    }
    finish();
}

static void test_a_subscribers_reply_is_no_puback(void)
{
    begin(LISTEN JETSTREAM HTTP("") USERS("", ""));
    create("Q", "\"subjects\":[\"q.>\"],\"no_ack\":true");
    struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
    sim_http_send(c, "/q.a", AS_U, "x");
    struct sim_msg *m = sim_conn_take(&admin, all, SECOND);
    CU_ASSERT_PTR_NOT_NULL_FATAL(m);
    sim_conn_publish(&admin, m->reply, "", "", SLICE_LIT("{\"ok\":true}"));
    CU_ASSERT(next_status(c) == 504 && says("may still be stored"));
    free(m);
    finish();
}

static void test_each_request_on_a_connection_has_its_own_login(void)
{
    begin(LISTEN JETSTREAM HTTP("") USERS("stamp_publisher: s.a", "permissions { publish: s.a }"));
    struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
    static const struct {
        const char *login, *target;
        int status;
    } requests[] = {{AS_S, "/s.b", 200}, {AS_U, "/s.b", 403}, {AS_U, "/s.a", 200},
                    {AS_S, "/s.a", 200}, {AS_S, "/s.b", 200}, {"", "/s.a", 401}};
    for (size_t i = 0; i < COUNT(requests); i++) /* They are pipelined. */
        sim_http_send(c, requests[i].target, requests[i].login, token_format("%zu", i));
    for (size_t i = 0; i < COUNT(requests); i++)
        CU_ASSERT_EQUAL(next_status(c), requests[i].status);
    CU_ASSERT_STRING_EQUAL(published(), "s.b 0");
    CU_ASSERT_STRING_EQUAL(published(), "s.a NATS/1.0\r\nMidge-Publisher: u\r\n\r\n2");
    CU_ASSERT_STRING_EQUAL(published(), "s.a NATS/1.0\r\nMidge-Publisher: s\r\n\r\n3");
    CU_ASSERT_STRING_EQUAL(published(), "s.b 4");
    CU_ASSERT_STRING_EQUAL(published(), "");
    finish();
}

static void test_a_reload_reaches_a_kept_connection(void)
{
    begin(LISTEN JETSTREAM HTTP("") USERS("", ""));
    struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
    sim_http_send(c, "/s.a", AS_U, "");
    CU_ASSERT_EQUAL(next_status(c), 200);
    CU_ASSERT(sim_server_reload(server, LISTEN JETSTREAM HTTP("") USERS("", "permissions { publish: n }")));
    sim_http_send(c, "/s.a", AS_U, "");
    CU_ASSERT_EQUAL(next_status(c), 403);
    CU_ASSERT(sim_server_reload(server,
                                LISTEN JETSTREAM HTTP("") "accounts { A { jetstream: on, users: [{user: s, "
                                                          "password: s}, {user: u, password: new}] } }"));
    CU_ASSERT(sim_client_closed(c));
    CU_ASSERT_EQUAL(post("/s.a", AS_U, ""), 401);
    finish();
}

static void test_a_reload_changes_headers_and_stamps(void)
{
    begin(LISTEN JETSTREAM HTTP("") USERS("", ""));
    struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
    sim_http_send(c, "/s.a", AS_U "X-Event: a\r\n", "x");
    CU_ASSERT_EQUAL(next_status(c), 200);
    CU_ASSERT_STRING_EQUAL(published(), "s.a x");
    CU_ASSERT(sim_server_reload(server, LISTEN JETSTREAM HTTP("http_publish_headers: [X-Event]")
                                            USERS("stamp_publisher: s.a", "")));
    sim_http_send(c, "/s.a", AS_U "X-Event: a\r\n", "x");
    CU_ASSERT_EQUAL(next_status(c), 200);
    CU_ASSERT_STRING_EQUAL(published(), "s.a NATS/1.0\r\nX-Event: a\r\nMidge-Publisher: u\r\n\r\nx");
    finish();
}

static void test_chunks_and_continue(void)
{
    begin(LISTEN JETSTREAM HTTP("") "max_payload: 1000\n" USERS("", ""));
    struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
    const char *head =
        "POST /s.a HTTP/1.1\r\nHost: m\r\n" AS_U "Transfer-Encoding: chunked\r\nExpect: 100-continue\r\n\r\n";
    sim_client_send(c, "%s", head);
    CU_ASSERT_EQUAL(next_status(c), 100);
    for (const char *at = "2\r\nab\r\n1;x=y\r\nc\r\n0\r\nNats-Rollup: all\r\n\r\n"; *at != '\0'; at++) {
        sim_client_send(c, "%c", *at);
        sim_server_run(server, SECOND / 100);
    }
    CU_ASSERT_EQUAL(next_status(c), 200);
    CU_ASSERT_STRING_EQUAL(published(), "s.a abc");
    sim_client_send(c, "%s", head);
    for (int i = 0; i < 50; i++)
        sim_client_send(c, "64\r\n%100s\r\n", "");
    CU_ASSERT_EQUAL(next_status(c), 100);
    CU_ASSERT(next_status(c) == 413 && says("Connection: close"));
    c = sim_peer_new(server, SIM_HTTP_PORT);
    sim_client_send(c, "POST /s.a HTTP/1.1\r\nHost: m\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n");
    CU_ASSERT_EQUAL(next_status(c), 401);
    CU_ASSERT_STRING_EQUAL(published(), "");
    finish();
}

static void test_slow_and_endless_requests_end(void)
{
    begin(LISTEN JETSTREAM HTTP("handshake_timeout: 3") USERS("", ""));
    static const char *const stalls[] = {
        "POST /s.a HTTP/1.1\r\nHost", "POST /s.a HTTP/1.1\r\nHost: m\r\n" AS_U "Content-Length: 5\r\n\r\nab"};
    static const char *const floods[] = {"POST /s.a HTTP/1.1\r\nX: ", "POST /s.a HTTP/1.1\r\nHost: m\r\n" AS_U
                                                                      "Transfer-Encoding: chunked\r\n\r\n1;"};
    for (size_t i = 0; i < 4; i++) {
        struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
        sim_http_send(c, "/n.a?mode=publish", AS_U, "");
        CU_ASSERT_EQUAL(next_status(c), 202);
        (void)published();
        sim_client_send(c, "%s%0*d", i < 2 ? stalls[i] : floods[i - 2], i < 2 ? 1 : 200000, 0);
        CU_ASSERT_EQUAL(next_status(c), i < 2 ? 408 : i == 2 ? 431 : 400);
        sim_server_run(server, 3 * SECOND);
        CU_ASSERT(sim_client_closed(c));
    }
    CU_ASSERT_STRING_EQUAL(published(), "");
    finish();
}

static void test_only_listed_pages_publish(void)
{
    begin(LISTEN JETSTREAM HTTP("user_cookie: u, pass_cookie: p, allowed_origins: \"https://app.example\"")
              USERS("", ""));
    static const char *const origins[] = {"https://other.example", "null", "http://midge",
                                          "http://localhost:3000"};
    for (size_t i = 0; i < COUNT(origins); i++)
        CU_ASSERT(post("/s.a", token_format(AS_U "Origin: %s\r\n", origins[i]), "") == 403 &&
                  says("allowed_origins"));
    CU_ASSERT_EQUAL(post("/s.a", "Origin: https://app.example\r\nCookie: u=u; p=p\r\n", ""), 401);
    CU_ASSERT_STRING_EQUAL(published(), "");
    CU_ASSERT_EQUAL(post("/s.a", AS_U "Origin: https://app.example\r\n", ""), 200);
    finish();
}

static void test_no_way_leads_to_the_servers_subjects(void)
{
    begin(LISTEN JETSTREAM HTTP(
        "") "accounts { B { jetstream: on, mappings { inner: \"$JS.API.INFO\" }\n"
            "exports: [{service: inner}, {service: \"$JS.API.>\"}] }\n"
            "A { jetstream: on, users: [{user: s, password: s}]\n"
            "mappings { wipe: \"$JS.API.STREAM.DELETE.S\", ack: \"$JS.ACK.S.C.1.1.1.1.0\", old: s.new }\n"
            "imports: [{service: {account: B, subject: inner}, to: outer},"
            "{service: {account: B, subject: \"$JS.API.>\"}, to: \"b.>\"}] } }");
    static const char *const subjects[] = {"$JS.API.STREAM.DELETE.S",
                                           "%24JS.hub.API.INFO",
                                           "$JS.ACK.API.$KV.1",
                                           "$JS.FC.S.C.x",
                                           "$SYS.REQ.USER.INFO",
                                           "$MQTT.msgs.a",
                                           "_GR_.aaaaaa.bbbbbb.$JS.API.INFO",
                                           "wipe",
                                           "ack",
                                           "outer",
                                           "b.INFO"};
    static const char *const modes[] = {"stream", "publish", "request"};
    for (size_t i = 0; i < COUNT(subjects) * COUNT(modes); i++) {
        const char *target = token_format("/%s?mode=%s", subjects[i / COUNT(modes)], modes[i % COUNT(modes)]);
        CU_ASSERT(post(target, AS_S, "") == 403 && says("HTTP cannot use"));
    }
    CU_ASSERT_EQUAL(post("/old", AS_S, "x"), 200);
    create("KV_b", "\"subjects\":[\"$KV.b.>\"]");
    CU_ASSERT_EQUAL(post("/$KV.b.key", AS_S, "x"), 200);
    finish();
}

static void test_limits_apply(void)
{
    begin(LISTEN JETSTREAM HTTP("") "max_connections: 3\n" USERS("", "rate_limit { msgs: 1 }"));
    struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
    for (int i = 0; i < 4; i++) {
        sim_http_send(c, "/s.a", AS_U, "");
        CU_ASSERT_EQUAL(next_status(c), 200);
    }
    CU_ASSERT(post("/s.a?timeout=100ms", AS_U, "") == 429 && says("Retry-After"));
    sim_server_run(server, SECOND);
    CU_ASSERT(is_inside(log_in("u")));
    CU_ASSERT(post("/s.a", AS_S, "") == 503 && says("maximum connections"));
    sim_http_send(c, "/s.a", AS_U, "");
    CU_ASSERT(next_status(c) == 200 && says("\"seq\":5"));
    finish();
}

static void test_tokens_and_jwts_log_in(void)
{
    start(LISTEN HTTP("") "authorization { token: t }");
    CU_ASSERT_EQUAL(post("/a?mode=publish", "Authorization: Bearer t\r\n", ""), 202);
    CU_ASSERT_EQUAL(post("/a?mode=publish", "Authorization: Basic dDo=\r\n", ""), 202);
    CU_ASSERT_EQUAL(post("/a?mode=publish", "Authorization: Bearer u\r\n", ""), 401);
    end();
    start(operator_config(1, HTTP("")));
    CU_ASSERT_FALSE(push(account_jwt(TRUSTED, OWNER, 0, "\"tags\":[\"stamp_publisher:a,b\"],")));
    CU_ASSERT(push(account_jwt(TRUSTED, OWNER, 0, "\"tags\":[\"stamp_publisher:orders.*\"],")));
    struct sim_client *reader = bearer(server, OWNER, 0, "");
    sim_client_send(reader, "SUB Orders.new 1\r\n");
    (void)sim_client_sync(reader);
    const struct jwt_head head = {.subject = slice_str(token_key(CODEC_NKEY_USER, 9)),
                                  .name = SLICE_LIT("hook"),
                                  .issued = 1,
                                  .expires = wall() + 10};
    char login[2048];
    snprintf(login, sizeof login, "Authorization: Bearer %s\r\n",
             token_sign(CODEC_NKEY_ACCOUNT, OWNER, head, "user",
                        "\"bearer_token\":true,\"subs\":-1,\"payload\":-1,"));
    struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
    sim_http_send(c, "/Orders.new?mode=publish", login, "x");
    CU_ASSERT_EQUAL(next_status(c), 202);
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_sync(reader), "NATS/1.0\r\nMidge-Publisher: hook\r\n\r\nx"));
    sim_server_run(server, 12 * SECOND);
    CU_ASSERT(sim_client_closed(c));
    CU_ASSERT_EQUAL(post("/Orders.new?mode=publish", login, "x"), 401);
    end();
}

static void test_a_reply_stays_in_the_users_own_inbox(void)
{
    begin(LISTEN JETSTREAM HTTP("") USERS("", "permissions { publish: \">\", inbox: _INBOX_u }"));
    struct sim_client *c = sim_peer_new(server, SIM_HTTP_PORT);
    sim_http_send(c, "/n.a?mode=request", AS_U, "");
    struct sim_msg *m = sim_conn_take(&admin, all, SECOND);
    CU_ASSERT_PTR_NOT_NULL_FATAL(m);
    CU_ASSERT(slice_starts(slice_str(m->reply), SLICE_LIT("_INBOX_u.")));
    sim_conn_publish(&admin, m->reply, "", "", SLICE_LIT("pong"));
    CU_ASSERT(next_status(c) == 200 && says("pong"));
    free(m);
    finish();
}

static void test_an_outage_lets_the_sender_retry(void)
{
    const char *config = LISTEN JETSTREAM HTTP("") USERS("", "");
    begin(config);
    sim_conn_close(&admin);
    sim_server_end(server, SIM_END_STOP);
    CU_ASSERT_EQUAL(disk_unlink(sim_disk_base(sim_server_disk(server)), RIG_STREAM_DIR "/meta.sum"), 0);
    sim_server_again(server, config);
    sim_server_run(server, SECOND);
    CU_ASSERT(post("/s.a", AS_U, "") == 503 && says("offline"));
    end();
    start(token_format(LISTEN HTTP("") "authorization { users: [{user: s, password: s}], auth_callout { "
                                       "issuer: %s, auth_users: [s] } }",
                       account_key(1)));
    CU_ASSERT_EQUAL(post("/a?mode=publish", AS_U, ""), 503);
    end();
}

static void test_no_name_passes_for_another(void)
{
    static const char *const names[][2] = {
        {"ada lovelace", "ada lovelace"},     {" ada ", "%20ada%20"},
        {"ada\xc2\xa0", "ada%C2%A0"},         {"\xef\xbb\xbfzo\xc3\xab", "%EF%BB%BFzo\xc3\xab"},
        {"a (leaf node)", "a %28leaf node)"}, {"a\r\n%", "a%0D%0A%25"}};
    for (size_t i = 0; i < COUNT(names); i++) {
        char *value = stamp_value_new(slice_str(names[i][0]), "");
        CU_ASSERT_STRING_EQUAL(value, names[i][1]);
        free(value);
    }
}

static void test_the_listener_publishes_only_if_it_is_told_to(void)
{
    start(LISTEN "websocket { listen: \"10.0.0.1:8080\", no_tls: true }");
    CU_ASSERT_EQUAL(post("/a?mode=publish", "", "x"), 405);
    end();
    static const char *const names[] = {
        "authorization", "Cookie",  "midge-publisher", "Nats-Trace-Dest", "\"*\"",
        "\"X-*-Id\"",    "\"co*\"", "Proxy-",          "\"M*\"",          "\"Nats-Expected-*\""};
    for (size_t i = 0; i < COUNT(names); i++) {
        CU_ASSERT_FALSE(sim_config_is_good(token_format(HTTP("http_publish_headers: [%s]"), names[i])));
        CU_ASSERT_FALSE(sim_config_is_good(token_format(HTTP("http_publish_id_headers: [%s]"), names[i])));
    }
    CU_ASSERT_FALSE(sim_config_is_good(HTTP("http_publish_id_headers: [\"X-*\"]")));
}

/* No status but 200 ends a sender's attempts, so any other than 503 or 504 fails the test. */
static void test_a_sender_that_retries_has_each_event_once(void)
{
    enum { EVENTS = 60, EVERY = 10 };
    struct cluster_rig rig;
    rig_open(&rig, 1, 3, "");
    for (unsigned at = 0; at < 3; at++) {
        rig.more = token_format("websocket { listen: \"10.0.0.%u:8080\", no_tls: true, http_publish: true }",
                                at + 1);
        rig_stop(&rig, at);
        rig_start(&rig, at);
    }
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3,\"duplicate_window\":3600000000000"));
    for (unsigned event = 0, down = 3; event < EVENTS; event++) {
        for (unsigned tries = 0, at = event % 3; tries < 50; tries++, at = (at + 1) % 3) {
            if (at == down)
                continue;
            struct sim_client *c = sim_peer_new(rig.servers[at], SIM_HTTP_PORT);
            sim_http_send(c, "/s.a", token_format("Idempotency-Key: %u\r\n", event), "x");
            if (event % EVERY == 0 && tries == 0 && down == 3) {
                rig_run(&rig, (event / EVERY + 1) * RIG_MS / 2);
                rig_kill(&rig, down = event / EVERY % 3);
            }
            last = sim_http_response(rig.servers[(down + 1) % 3], c);
            sim_client_close(c);
            CU_ASSERT(last.status == 0 || last.status == 200 || last.status == 503 || last.status == 504);
            if (last.status == 200)
                break;
        }
        CU_ASSERT(says(token_format("\"seq\":%u", event + 1)));
        if (event % EVERY == EVERY / 2 && down < 3) {
            rig.more = token_format(
                "websocket { listen: \"10.0.0.%u:8080\", no_tls: true, http_publish: true }", down + 1);
            rig_start(&rig, down);
            down = 3;
        }
    }
    rig.more = NULL;
    for (unsigned at = 0; at < 3; at++)
        CU_ASSERT(rig_await_copy(&rig, at, EVENTS));
    CU_ASSERT_EQUAL(sim_http_post(rig.servers[1], "/typo", "", "").status, 404);
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_the_response_is_the_puback),
    UNIT_TEST(test_a_key_belongs_to_one_sender_and_subject),
    UNIT_TEST(test_senders_with_one_token_differ_by_their_user),
    UNIT_TEST(test_the_configuration_names_the_id_and_prefixes),
    UNIT_TEST(test_a_cloud_event_keeps_its_attributes),
    UNIT_TEST(test_the_first_request_has_the_errors_of_later_ones),
    UNIT_TEST(test_an_idle_connection_outlasts_a_load_balancer),
    UNIT_TEST(test_a_sender_that_has_gone_frees_its_place),
    UNIT_TEST(test_a_probed_sender_gets_a_whole_response),
    UNIT_TEST(test_lame_duck_mode_lets_requests_finish),
    UNIT_TEST(test_the_log_names_the_senders_account),
    UNIT_TEST(test_the_status_says_what_to_do),
    UNIT_TEST(test_plain_publishes_and_requests),
    UNIT_TEST(test_a_subscribers_reply_is_no_puback),
    UNIT_TEST(test_each_request_on_a_connection_has_its_own_login),
    UNIT_TEST(test_a_reload_reaches_a_kept_connection),
    UNIT_TEST(test_a_reload_changes_headers_and_stamps),
    UNIT_TEST(test_chunks_and_continue),
    UNIT_TEST(test_slow_and_endless_requests_end),
    UNIT_TEST(test_only_listed_pages_publish),
    UNIT_TEST(test_no_way_leads_to_the_servers_subjects),
    UNIT_TEST(test_limits_apply),
    UNIT_TEST(test_tokens_and_jwts_log_in),
    UNIT_TEST(test_a_reply_stays_in_the_users_own_inbox),
    UNIT_TEST(test_an_outage_lets_the_sender_retry),
    UNIT_TEST(test_no_name_passes_for_another),
    UNIT_TEST(test_the_listener_publishes_only_if_it_is_told_to),
    UNIT_TEST(test_a_sender_that_retries_has_each_event_once),
};
UNIT_MAIN("http_publish", tests)
