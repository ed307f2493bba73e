#include "delivery/delivery.h"
#include "base/must.h"
#include "server/http_client/http_private.h"

#include <stdlib.h>

enum { REDIRECTS_MAX = 10, CANCEL_MS = 100 };

static bool fail(char error[HTTP_ERROR_MAX], const char *context, const char *reason)
{
    snprintf(error, HTTP_ERROR_MAX, "%.30s%.200s", context, reason);
    return false;
}

/* ---- connections ---- */

struct http_connection *http_connection_new(void)
{
    return must_calloc(1, sizeof(struct http_connection));
}

static bool create_handles(struct http_connection *c, char error[HTTP_ERROR_MAX])
{
    if (c->curl == NULL && (c->curl = libcurl_get(error, HTTP_ERROR_MAX)) == NULL)
        return false;
    c->multi = c->multi != NULL ? c->multi : c->curl->multi_init();
    c->easy = c->easy != NULL ? c->easy : c->curl->easy_init();
    return (c->multi != NULL && c->easy != NULL) || fail(error, "", "out of memory");
}

static void close_connection(struct http_connection *c)
{
    if (c->easy != NULL)
        c->curl->easy_cleanup(c->easy);
    if (c->multi != NULL)
        (void)c->curl->multi_cleanup(c->multi);
    net_tls_free(c->proxy_tls);
    net_tls_free(c->server_tls);
    net_tls_context_drop(c->system_tls);
    *c = (struct http_connection){0};
}

void http_connection_free(struct http_connection *c)
{
    if (c != NULL)
        close_connection(c);
    free(c);
}

/* ---- one request ---- */

/* Drives the transfer until it ends, and returns true on success. libcurl's own loop is not used, because it
 * would notice a cancellation only after a second, and measures stalls as averages. */
static bool drive_transfer(struct http_transfer *t)
{
    const struct http_connection *c = t->connection;
    const struct http_request *r = t->request;
    CURLMcode rc = c->curl->multi_add_handle(c->multi, c->easy);
    for (int count, ready = 1;
         rc == CURLM_OK && (rc = c->curl->multi_perform(c->multi, &count)) == CURLM_OK;) {
        const CURLMsg *done = c->curl->multi_info_read(c->multi, &count);
        if (done != NULL || t->failure[0] != '\0')
            return done != NULL && http_check_result(t, done->data.result);
        int64_t now = env_mono_ns(r->env);
        if (ready > 0 && r->stall_ns > 0)
            t->deadline = now + r->stall_ns;
        t->response->is_broken = now >= t->deadline;
        if (t->response->is_broken)
            return http_fail(t, "timeout");
        if (r->cancelled != NULL && atomic_load(r->cancelled))
            return http_fail(t, "operation canceled");
        int64_t ms = (t->deadline - now) / HTTP_NS_PER_MS + 1;
        rc = c->curl->multi_poll(c->multi, NULL, 0, ms < CANCEL_MS ? (int)ms : CANCEL_MS, &ready);
    }
    return http_fail(t, "libcurl: %s", c->curl->multi_strerror(rc));
}

/* Sends the request, directly or through its proxy. After a success `text` has the status, and otherwise the
 * reason. */
static bool transfer(struct http_transfer t, char text[HTTP_ERROR_MAX])
{
    struct http_connection *c = t.connection;
    struct http_url proxy;
    const char *setting = http_proxy_for(&t.request->proxies, t.url);
    const char *invalid = setting != NULL ? http_proxy_parse(setting, &proxy) : NULL;
    if (invalid != NULL)
        return fail(text, "proxy: ", invalid);
    if (!create_handles(c, text))
        return false;
    t.proxy = setting != NULL ? &proxy : NULL;
    t.response->status = 0;
    bool ok = http_set_options(&t) && drive_transfer(&t);
    (void)c->curl->multi_remove_handle(c->multi, c->easy);
    c->curl->easy_reset(c->easy);
    c->curl->slist_free_all(t.headers);
    c->curl->slist_free_all(t.proxy_headers);
    memcpy(text, ok ? t.status : t.failure, HTTP_ERROR_MAX);
    return ok;
}

static struct http_transfer make_transfer(struct http_connection *c, const struct http_request *request,
                                          const struct http_url *url, struct http_response *response)
{
    return (struct http_transfer){.connection = c,
                                  .request = request,
                                  .url = url,
                                  .has_body = request->content_type != NULL,
                                  .deadline = env_mono_ns(request->env) + request->timeout_ns,
                                  .response = response};
}

bool http_call(struct http_connection *c, const struct http_request *request, struct http_response *response,
               char error[HTTP_ERROR_MAX])
{
    struct http_url url;
    const char *invalid = http_url_parse(slice_str(request->url), &url);
    *response = (struct http_response){.body.grow = array_grow_out};
    return invalid == NULL ? transfer(make_transfer(c, request, &url, response), error)
                           : fail(error, "", invalid);
}

/* ---- redirects ---- */

/* Sends the request and follows its redirects. Returns true for a final status of 200. libcurl's own redirect
 * handling is not used, because each target needs its own choice of proxy and of TLS name. */
static bool follow_redirects(const struct http_request *request, struct http_response *response,
                             char error[HTTP_ERROR_MAX])
{
    struct http_connection c = {0};
    struct http_url url;
    const char *invalid = http_url_parse(slice_str(request->url), &url);
    if (invalid != NULL)
        return fail(error, "", invalid);
    struct http_transfer t = make_transfer(&c, request, &url, response);
    for (int redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
        bool ok = transfer(t, error), was_tls = url.tls;
        close_connection(&c);
        unsigned status = response->status;
        bool same_method = status == 307 || status == 308;
        if (!ok || (!same_method && (status < 301 || status > 303)) || response->location[0] == '\0')
            return ok && status == 200;
        invalid = http_url_resolve(&url, slice_str(response->location));
        if (invalid != NULL || (was_tls && !url.tls))
            return fail(error, "invalid redirect: ", invalid != NULL ? invalid : "from https to http");
        t.has_body &= same_method;
    }
    return fail(error, "", "stopped after 10 redirects");
}

uint8_t *http_fetch(const struct http_request *request, size_t *len, char error[HTTP_ERROR_MAX])
{
    struct http_response response = {.body.grow = array_grow_out};
    bool ok = follow_redirects(request, &response, error);
    *len = response.body.len;
    codec_out_byte(&response.body, '\0');
    if (ok && (codec_out_ok(&response.body) || fail(error, "", "out of memory")))
        return response.body.ptr;
    free(response.body.ptr);
    return NULL;
}
