/* What a browser may lend to a page: its cookies, its certificate, and its place on the server's machine. */
#include "unit.h"
#include "websocket/handshake.h"

#include <stdio.h>

enum port { PUBLIC, LOOPBACK, SECURE, VERIFYING };
#define PROXY "X-Forwarded-For: 192.0.2.1\r\n"

static struct websocket_request upgrade(struct websocket_settings s, enum port port, const char *host,
                                        const char *origin, const char *more)
{
    static char head[512];
    struct websocket_request request;
    s.cookies[WEBSOCKET_COOKIE_TOKEN] = SLICE_LIT("t");
    s.on_loopback = port == LOOPBACK;
    s.verifies = port == VERIFYING;
    snprintf(
        head, sizeof head,
        "GET / HTTP/1.1\r\nHost: %s\r\nOrigin: %s\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\nCookie: t=x\r\n%s\r\n",
        host, origin, more);
    websocket_validate(slice_str(head), port >= SECURE, &s, &request);
    CU_ASSERT_EQUAL(request.status, 101);
    return request;
}

static void test_a_page_of_another_site_gets_nothing_for_free(void)
{
    static const struct {
        const char *host, *origin, *more;
        enum port port;
        bool has_cookie, needs_secret;
    } rows[] = {
        {"a.invalid", "https://b.invalid", "", PUBLIC, false, false},
        {"a.invalid", "null", "", SECURE, false, false},
        {"a.invalid", "http://a.invalid", "", SECURE, false, false},
        {"a.invalid:8443", "https://A.invalid", "", SECURE, true, false},
        {"a.invalid", "https://a.invalid", "", PUBLIC, true, false},
        {"a.invalid", "https://b.invalid", PROXY, VERIFYING, false, true},
        {"a.invalid:8443", "https://a.invalid", "", VERIFYING, true, false},
        {"127.0.0.1:1", "https://b.invalid", "", LOOPBACK, false, true},
        {"127.0.0.1:1", "https://localhost.b.invalid", "", LOOPBACK, false, true},
        {"b.invalid:1", "http://b.invalid:1", "", LOOPBACK, true, true}, /* a name that points at loopback */
        {"127.0.0.1:1", "https://b.invalid", PROXY, LOOPBACK, false, false},
        {"127.0.0.1:1", "http://app.localhost:3000", "", LOOPBACK, true, false},
        {"127.0.0.1:1", "http://[::1]:3000", "", LOOPBACK, true, false},
        {"127.0.0.1:1", "app://desktop", "", LOOPBACK, true, false},
        {"127.0.0.1:1", "", "", LOOPBACK, true, false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct websocket_request r = upgrade((struct websocket_settings){.site = NULL}, rows[i].port,
                                                   rows[i].host, rows[i].origin, rows[i].more);
        CU_ASSERT_EQUAL(r.cookies[WEBSOCKET_COOKIE_TOKEN].len > 0, rows[i].has_cookie);
        CU_ASSERT_EQUAL(r.has_foreign_cookies, !rows[i].has_cookie);
        CU_ASSERT_EQUAL(r.needs_secret != NULL, rows[i].needs_secret);
    }
}

static void test_a_listed_site_is_trusted(void)
{
    struct websocket_origin listed;
    CU_ASSERT_PTR_NULL(websocket_origin_read(SLICE_LIT("https://b.invalid"), &listed));
    for (enum port port = PUBLIC; port <= VERIFYING; port++) {
        const struct websocket_request r =
            upgrade((struct websocket_settings){.origins = &listed, .origin_count = 1}, port, "a.invalid",
                    "https://b.invalid", "");
        CU_ASSERT(r.cookies[WEBSOCKET_COOKIE_TOKEN].len > 0 && r.needs_secret == NULL);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_page_of_another_site_gets_nothing_for_free),
    UNIT_TEST(test_a_listed_site_is_trusted),
};
UNIT_MAIN("websocket_pages", tests)
