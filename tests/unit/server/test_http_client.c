/* The HTTP client against a scripted server on loopback, and its URL and proxy rules. */
#include "net/env_uv.h"
#include "server/http_client/http_client.h"
#include "unit.h"
#include <arpa/inet.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

enum { RESPONSES = 12, REQUEST_MAX = 4096 };

/* A server on loopback that accepts one connection for each response, in order. */
struct mock {
    int fd;
    uint16_t port;
    const char *responses[RESPONSES];
    bool stays;         /* It keeps each connection open until the client closes it. */
    bool bytewise;      /* It sends each byte separately. */
    const char *repeat; /* It sends this after the last response, until the client closes. */
    char requests[RESPONSES][REQUEST_MAX];
    char url[1200], error[HTTP_ERROR_MAX];
    struct http_request request;
};

static void read_request(int fd, char to[REQUEST_MAX])
{
    const char *end = "\r\n\r\n";
    for (size_t len = 0; len < REQUEST_MAX - 1 && strstr(to, end) == NULL && recv(fd, to + len, 1, 0) == 1;
         len++)
        end = strncmp(to, "POST", 4) == 0 ? "\r\n\r\nbody" : end;
}

static void *serve(void *ctx)
{
    struct mock *m = ctx;
    for (int i = 0, fd; m->responses[i] != NULL && (fd = accept(m->fd, NULL, NULL)) >= 0; i++) {
        char byte;
        ssize_t n = 1;
        read_request(fd, m->requests[i]);
        for (const char *at = m->responses[i]; *at != '\0' && n > 0; at += n > 0 ? n : 0)
            n = send(fd, at, m->bytewise ? 1 : strlen(at), MSG_NOSIGNAL);
        while (n > 0 && m->responses[i + 1] == NULL && m->repeat != NULL)
            n = send(fd, m->repeat, strlen(m->repeat), MSG_NOSIGNAL);
        while (m->stays && recv(fd, &byte, 1, 0) > 0)
            continue;
        close(fd);
    }
    return NULL;
}

static void listen_with(struct mock *m, const char *login, const char *path)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    m->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    CU_ASSERT_FATAL(bind(m->fd, (struct sockaddr *)&at, len) == 0 &&
                    (m->responses[0] == NULL || listen(m->fd, 4) == 0) &&
                    getsockname(m->fd, (struct sockaddr *)&at, &len) == 0);
    m->port = ntohs(at.sin_port);
    snprintf(m->url, sizeof m->url, "http://%s127.0.0.1:%u%s", login, m->port, path);
    m->request.url = m->url;
}

/* Fetches, and checks the body, or the start of the error if `body` is NULL. */
static void expect(struct mock *m, const char *body, const char *error)
{
    pthread_t thread;
    size_t len = 0;
    if (m->port == 0)
        listen_with(m, "me:secret@", "/a/here");
    m->request.env = env_uv_new();
    m->request.timeout_ns = m->request.timeout_ns != 0 ? m->request.timeout_ns : INT64_C(60000000000);
    m->request.max_body = m->request.max_body != 0 ? m->request.max_body : 1000;
    CU_ASSERT_PTR_NOT_NULL_FATAL(m->request.env);
    CU_ASSERT_FATAL(pthread_create(&thread, NULL, serve, m) == 0);
    char *got = (char *)http_fetch(&m->request, &len, m->error);
    shutdown(m->fd, SHUT_RDWR);
    pthread_join(thread, NULL);
    close(m->fd);
    env_uv_free(m->request.env);
    bool ok = body != NULL ? got != NULL && len == strlen(body) && strcmp(got, body) == 0
                           : got == NULL && strncmp(m->error, error, strlen(error)) == 0;
    if (!ok)
        printf("expected %s, got %s\n", body != NULL ? body : error, got != NULL ? got : m->error);
    CU_ASSERT(ok);
    free(got);
}

static bool has(const char *request, const char *text)
{
    return strstr(request, text) != NULL;
}

#define OK    "HTTP/1.1 200 OK\r\n"
#define FOUND OK "Content-Length: 5\r\n\r\nfound"

static void test_request(void)
{
    char host[64], login[1000];
    struct mock m = {.responses = {FOUND}}, name_only = m, long_login = m;
    listen_with(&m, "m%40e:p%3Aw@", "/a b?c=d#fragment");
    expect(&m, "found", NULL);
    snprintf(host, sizeof host, "\r\nHost: 127.0.0.1:%u\r\n", m.port);
    CU_ASSERT(has(m.requests[0], "GET /a%20b?c=d HTTP/1.1\r\n") && has(m.requests[0], host));
    CU_ASSERT(has(m.requests[0], "\r\nAuthorization: Basic bUBlOnA6dw==\r\n"));
    listen_with(&name_only, "me@", "");
    expect(&name_only, "found", NULL);
    CU_ASSERT(has(name_only.requests[0], "GET / ") && has(name_only.requests[0], "Basic bWU6\r\n"));
    snprintf(login, sizeof login, "me:%0900d@", 0);
    listen_with(&long_login, login, "/");
    expect(&long_login, "found", NULL);
    CU_ASSERT_FATAL(has(long_login.requests[0], "Basic bWU6MDAw"));
    CU_ASSERT_EQUAL(strcspn(strstr(long_login.requests[0], "bWU6"), "\r"), 1204);
}

static void test_body_framing(void)
{
    static const char *const self_delimiting[] = {
        FOUND "ignored",
        OK "Transfer-Encoding: chunked\r\n\r\n2;x=y\r\nfo\r\n3\r\nund\r\n0\r\nTrailer: t\r\n\r\n",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n" FOUND,
        "HTTP/1.0 200\ncontent-length: 5\n\nfound",
        OK "X-Note: one\r\n two\r\n\tthree\r\nContent-Length : 5\r\n\r\nfound",
        OK "Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nfound\r\n0\r\n\r\n",
    };
    for (size_t i = 0; i < 2 * sizeof self_delimiting / sizeof self_delimiting[0]; i++)
        expect(&(struct mock){.responses = {self_delimiting[i / 2]}, .stays = true, .bytewise = i % 2},
               "found", NULL);
    expect(&(struct mock){.responses = {OK "\r\nuntil close"}}, "until close", NULL);
    expect(&(struct mock){.responses = {OK "Content-Length: 0\r\n\r\n"}, .stays = true}, "", NULL);
    expect(&(struct mock){.responses = {OK "Content-Length: 9\r\n\r\nshort"}}, NULL, "unexpected EOF");
    expect(&(struct mock){.responses = {OK "Transfer-Encoding: chunked\r\n\r\n2\r\nfo\r\n"}}, NULL,
           "unexpected EOF");
    expect(&(struct mock){.responses = {OK}}, NULL, "unexpected EOF");
    expect(&(struct mock){.responses = {"INFO {}\r\n"}}, NULL, "invalid response: malformed");
}

static void test_status(void)
{
    expect(&(struct mock){.responses = {"HTTP/1.1 403 Forbidden\r\n\r\na JWT"}}, NULL, "403 Forbidden");
    expect(&(struct mock){.responses = {"HTTP/1.1 204 No Content\r\n\r\n"}}, NULL, "204 No Content");
    expect(&(struct mock){.responses = {"HTTP/1.1 302 Found\r\n\r\n"}}, NULL, "302 Found");
    expect(&(struct mock){.responses = {"HTTP/1.1 503\r\n\r\n"}}, NULL, "503");
}

static void test_limits(void)
{
    expect(&(struct mock){.responses = {FOUND}, .request.max_body = 5}, "found", NULL);
    expect(&(struct mock){.responses = {FOUND}, .request.max_body = 4}, NULL, "response too long");
    expect(&(struct mock){.responses = {OK "\r\n"}, .repeat = "0123456789"}, NULL, "response too long");
    expect(&(struct mock){.responses = {OK}, .repeat = "Again: and again, and again, and again\r\n"}, NULL,
           "invalid response: head longer");
    expect(&(struct mock){.responses = {""}, .repeat = "HTTP/1.1 100 Continue\r\n\r\n"}, NULL,
           "invalid response: head longer");
    expect(&(struct mock){.responses = {OK "Transfer-Encoding: chunked\r\n\r\n1;"},
                          .repeat = "an endless chunk extension "},
           NULL, "invalid response: line too long");
}

static void test_timeout_and_refusal(void)
{
    static const char *const partial[] = {"", OK "\r\nhalf"};
    for (size_t i = 0; i < 2; i++) {
        struct mock m = {.responses = {partial[i]}, .stays = true, .request.timeout_ns = 200000000};
        expect(&m, NULL, "");
        CU_ASSERT(has(m.error, "timeout"));
    }
    struct mock closed = {0};
    expect(&closed, NULL, "dial tcp 127.0.0.1:");
    CU_ASSERT(has(closed.error, ": connection refused"));
}

static void test_redirects(void)
{
    static const int statuses[] = {301, 302, 303, 307, 308};
    char redirect[128];
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        struct mock m = {.responses = {redirect, FOUND},
                         .request = {.content_type = "text/plain", .body = SLICE_LIT("body")}};
        snprintf(redirect, sizeof redirect, "HTTP/1.1 %d Moved\r\nlocation: there\r\n\r\n", statuses[i]);
        expect(&m, "found", NULL);
        CU_ASSERT(has(m.requests[0], "Content-Type: text/plain\r\nContent-Length: 4\r\n\r\nbody"));
        CU_ASSERT(has(m.requests[1], statuses[i] >= 307 ? "POST /a/there " : "GET /a/there "));
        CU_ASSERT_EQUAL(has(m.requests[1], "body"), statuses[i] >= 307);
        CU_ASSERT(has(m.requests[1], "Authorization: Basic bWU6c2VjcmV0"));
    }
    struct mock named = {.responses = {redirect, FOUND}}, loop = {0};
    listen_with(&named, "me:secret@", "/");
    snprintf(redirect, sizeof redirect, "HTTP/1.1 302 Found\r\nLocation: http://127.0.0.1:%u/b\r\n\r\n",
             named.port);
    expect(&named, "found", NULL);
    CU_ASSERT(has(named.requests[1], "GET /b ") && !has(named.requests[1], "Authorization"));
    for (int i = 0; i < 11; i++)
        loop.responses[i] = "HTTP/1.1 302 Found\r\nLocation: /\r\n\r\n";
    expect(&loop, NULL, "stopped after 10 redirects");
}

/* A certificate names its responder's URL, which must not smuggle a second request. */
static void test_control_characters(void)
{
    struct mock m = {.responses = {FOUND}};
    listen_with(&m, "", "/ HTTP/1.0\r\nMore: yes");
    expect(&m, NULL, "invalid control character in URL");
    CU_ASSERT_STRING_EQUAL(m.requests[0], "");
}

/* The mock is the proxy. The client never looks up the names of the URLs. */
static void test_proxy(void)
{
    struct mock m = {.responses = {FOUND}}, tunnel = {.responses = {"HTTP/1.1 407 Who\r\n\r\n"}};
    listen_with(&m, "u:p@", "");
    m.request =
        (struct http_request){.url = "http://ca.invalid/x", .proxies.http = m.url + strlen("http://")};
    expect(&m, "found", NULL);
    CU_ASSERT(has(m.requests[0], "GET http://ca.invalid/x HTTP/1.1\r\nHost: ca.invalid\r\n"));
    CU_ASSERT(has(m.requests[0], "\r\nProxy-Authorization: Basic dTpw\r\n"));
    listen_with(&tunnel, "u:p@", "");
    tunnel.request =
        (struct http_request){.url = "https://me:secret@ca.invalid/", .proxies.https = tunnel.url};
    expect(&tunnel, NULL, "proxy CONNECT failed: 407 Who");
    CU_ASSERT(has(tunnel.requests[0], "CONNECT ca.invalid:443 HTTP/1.1\r\n"));
    CU_ASSERT(has(tunnel.requests[0], "Basic dTpw\r\n") && !has(tunnel.requests[0], "bWU6"));
}

static void test_no_proxy(void)
{
    static const struct {
        const char *url, *none;
        bool proxied;
    } cases[] = {
        {"http://a.test", NULL, true},
        {"https://a.test", NULL, false}, /* Only HTTP_PROXY is set. */
        {"http://LOCALHOST:80", "", false},
        {"http://127.1.2.3", "", false},
        {"http://[::1]:80", "", false},
        {"http://a.test", "*", false},
        {"http://a.test", "b.test, A.test", false},
        {"http://x.a.test", "a.test", false},
        {"http://xa.test", "a.test", true},
        {"http://a.test", ".a.test,*.a.test", true},
        {"http://x.a.test", "*.a.test", false},
        {"http://a.test", "a.test:80", false},
        {"http://a.test:81", "a.test:80", true},
        {"http://192.0.2.7", "192.0.2.0/29", false},
        {"http://192.0.2.8", "192.0.2.0/29,2.8,192.0.2.0/33", true},
        {"http://192.0.2.8:81", "192.0.2.8:81", false},
        {"http://[2001:db8::1]", "2001:db8::/32", false},
        {"http://[2001:db8::1]", "[2001:db8::1]:80", false},
        {"http://[2001:db8::1]", "0.0.0.0/0,2001:db8::2", true},
    };
    static struct http_url url;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        CU_ASSERT_FATAL(http_url_parse(slice_str(cases[i].url), &url) == NULL);
        bool proxied = http_proxy_for(&(struct http_proxies){"p", NULL, cases[i].none}, &url) != NULL;
        if (proxied != cases[i].proxied)
            printf("case %zu\n", i);
        CU_ASSERT_EQUAL(proxied, cases[i].proxied);
    }
}

static void test_urls(void)
{
    static const char *const resolved[][2] = {
        {"g", "/b/c/g"},
        {"./g/", "/b/c/g/"},
        {"?y", "/b/c/d?y"},
        {"", "/b/c/d?q"},
        {".", "/b/c/"},
        {"..", "/b/"},
        {"../../../g", "/g"},
        {"/./g/../h", "/h"},
        {"g#s", "/b/c/g"},
        {"..g", "/b/c/..g"},
        {"g?y/../x", "/b/c/g?y/../x"},
        {"//other", "/"},
    };
    static const char *const invalid[] = {"",           "ftp://a",        "http:/a",      "http://",
                                          "http://a:0", "http://a:65536", "http://a:8x",  "http://[::1",
                                          "http://a b", "http://u:%4@a",  "http://[::1]x"};
    static struct http_url url;
    for (size_t i = 0; i < sizeof resolved / sizeof resolved[0]; i++) {
        CU_ASSERT_FATAL(http_url_parse(SLICE_LIT("HTTPS://a/b/c/d?q"), &url) == NULL);
        CU_ASSERT_PTR_NULL(http_url_resolve(&url, slice_str(resolved[i][0])));
        CU_ASSERT_STRING_EQUAL(url.target, resolved[i][1]);
        CU_ASSERT(url.tls && url.port == 443);
    }
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
        CU_ASSERT_PTR_NOT_NULL(http_url_parse(slice_str(invalid[i]), &url));
}

static const struct unit_test tests[] = {UNIT_TEST(test_request),
                                         UNIT_TEST(test_body_framing),
                                         UNIT_TEST(test_status),
                                         UNIT_TEST(test_limits),
                                         UNIT_TEST(test_timeout_and_refusal),
                                         UNIT_TEST(test_redirects),
                                         UNIT_TEST(test_control_characters),
                                         UNIT_TEST(test_proxy),
                                         UNIT_TEST(test_no_proxy),
                                         UNIT_TEST(test_urls)};

UNIT_ENTRY(argc, argv)
{
    return unit_run("http_client", tests, sizeof tests / sizeof tests[0], argc, argv);
}
