/* What the HTTP client reads from outside: a URL, a Location header and a NO_PROXY list, one to a line. The
 * whole input is also read as the head of a response. */
#include "fuzz.h"
#include "net/http_head.h"
#include "server/http_client/http_url.h"

static slice next_line(slice *in)
{
    const uint8_t *end = in->len == 0 ? NULL : memchr(in->ptr, '\n', in->len);
    slice line = slice_first(*in, end == NULL ? in->len : (size_t)(end - in->ptr));
    *in = slice_from(*in, line.len + 1);
    return line;
}

/* Nothing in a parsed URL can end a request line or a header. */
static void check(const struct http_url *url)
{
    fuzz_check(url->port != 0 && url->host[0] != '\0' && url->target[0] == '/');
    fuzz_check(strpbrk(url->host, " \t\r\n/@") == NULL && strpbrk(url->target, " \t\r\n#") == NULL);
    fuzz_check(url->user_len + url->password_len < sizeof url->login);
}

/* A head that arrives in two parts is read as one that arrives whole. */
static void read_head(slice in)
{
    struct http_head whole, split;
    http_head_init(&whole);
    http_head_init(&split);
    enum http_head_rc rc = http_head_read(&split, slice_first(in, in.len / 2));
    rc = rc == HTTP_HEAD_MORE ? http_head_read(&split, in) : rc;
    fuzz_check(rc == http_head_read(&whole, in));
    if (rc != HTTP_HEAD_DONE)
        return;
    char status[64];
    slice value;
    fuzz_check(whole.length == split.length && whole.status == split.status);
    http_head_status(&whole, in, status, sizeof status);
    fuzz_check(strpbrk(status, "\r\n") == NULL);
    for (struct http_fields fields = http_head_fields(&whole, in);
         http_fields_next(&fields, "Location", &value);)
        fuzz_check(value.len < whole.length);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct http_url url;
    char none[512] = "";
    slice in = slice_make(data, size);
    read_head(in);
    if (http_url_parse(next_line(&in), &url) != NULL)
        return 0;
    check(&url);
    if (http_url_resolve(&url, next_line(&in)) != NULL)
        return 0;
    check(&url);
    memcpy(none, slice_ptr(in), slice_first(in, sizeof none - 1).len);
    if (http_proxy_for(&(struct http_proxies){none, none, none}, &url) != NULL &&
        http_proxy_parse(none, &url) == NULL)
        check(&url);
    return 0;
}
