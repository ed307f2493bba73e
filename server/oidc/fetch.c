#include "server/oidc/fetch.h"

#include "account/oidc/document.h"
#include "base/config_tree.h"
#include "base/duration.h"
#include "base/errtext.h"
#include "server/http_client/http_client.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define TIMEOUT_NS (10 * NS_PER_SECOND)

enum { MEMORY_MAX = 16 * OIDC_KEY_SET_MAX };

struct fetch {
    const struct oidc_issuer *issuer;
    struct arena *arena;
    struct http_request request;
    char *error;
};

static bool fail(struct fetch *f, slice where, const char *why)
{
    snprintf(f->error, OIDC_ERROR_MAX, "%s: %.400s", oidc_quote(where).text, why);
    return false;
}

const char *oidc_url_fault(slice url)
{
    struct http_url u;
    const char *fault = http_url_parse(url, &u);
    if (fault != NULL)
        return fault;
    if (u.has_login)
        return "the URL may not contain a login";
    return u.tls || http_url_is_loopback(&u) ? NULL : "plain HTTP is allowed only to a loopback address";
}

static bool read_file(struct fetch *f, slice path, size_t limit, slice *text)
{
    char reason[ERRTEXT_MAX];
    bool opened;
    int rc =
        cfg_source_system.read(cfg_source_system.ctx, (const char *)path.ptr, limit, f->arena, text, &opened);
    return rc >= 0 || fail(f, path, errtext(rc, reason));
}

#define HEADERS "User-Agent: midge\r\nAccept: application/json, application/jwk-set+json, */*;q=0.1\r\n"

static bool set_headers(struct fetch *f)
{
    slice path = f->issuer->keys.token_file, token = SLICE_EMPTY;
    if (path.len > 0 && !read_file(f, path, OIDC_TOKEN_MAX, &token))
        return false;
    while (token.len > 0 && token.ptr[token.len - 1] <= ' ')
        token.len--;
    bool is_token = path.len == 0 || token.len > 0;
    for (size_t i = 0; i < token.len; i++)
        is_token &= token.ptr[i] > ' ' && token.ptr[i] <= '~';
    const slice parts[] = {SLICE_LIT(HEADERS), SLICE_LIT("Authorization: Bearer "), token, SLICE_LIT("\r\n")};
    f->request.headers = arena_concat(f->arena, parts, token.len > 0 ? 4 : 1);
    return is_token || fail(f, path, "the file must hold one bearer token");
}

/* Without a file, the HTTP client trusts the system's authorities. */
static bool set_authorities(struct fetch *f)
{
    char reason[NET_TLS_ERROR_MAX];
    slice path = f->issuer->keys.ca_file;
    if (path.len == 0)
        return true;
    const struct net_tls_config config = {.ca_file = (const char *)path.ptr, .dials = true};
    f->request.tls = net_tls_context_new(&config, reason, sizeof reason);
    return f->request.tls != NULL || fail(f, path, reason);
}

static bool get(struct fetch *f, slice url, slice *body)
{
    char reason[HTTP_ERROR_MAX] = "out of memory";
    struct http_response response = {.status = 0};
    const char *fault = oidc_url_fault(url);
    if (fault != NULL)
        return fail(f, url, fault);
    f->request.url = (const char *)arena_copy(f->arena, url).ptr;
    struct http_connection *connection = arena_failed(f->arena) ? NULL : http_connection_new();
    bool ok = connection != NULL && http_call(connection, &f->request, &response, reason);
    http_connection_free(connection);
    *body = ok ? arena_copy(f->arena, codec_out_slice(&response.body)) : SLICE_EMPTY;
    free(response.body.ptr);
    if (ok && response.status / 100 == 3)
        return fail(f, url, "it redirects, so configure the final address as jwks_url or discovery_url");
    return (ok && response.status == 200) || fail(f, url, reason);
}

static bool is_https(slice url)
{
    struct http_url u;
    return http_url_parse(url, &u) == NULL && u.tls;
}

static bool discover(struct fetch *f, slice *url)
{
    char why[OIDC_REASON_MAX];
    slice from = f->issuer->discovery_url, body;
    if (!get(f, from, &body))
        return false;
    const struct oidc_value *document = oidc_document_read(body, f->arena);
    slice name = oidc_string(document, "issuer");
    *url = oidc_string(document, "jwks_uri");
    if (url->len == 0)
        return fail(f, from, "it is no discovery document with a jwks_uri");
    if (is_https(from) && !is_https(*url))
        return fail(f, from, "its jwks_uri is no https URL");
    snprintf(why, sizeof why, "it names the issuer %s, not the configured one", oidc_quote(name).text);
    return slice_eq(name, f->issuer->name) || fail(f, from, why);
}

/* The bearer token goes only to the origin that the configuration names. Kubernetes advertises its keys under
 * another address of the same API server, so a request that fails without the token is repeated there. */
static bool get_discovered(struct fetch *f, slice url, slice *body)
{
    struct http_url home, named;
    const slice with_token = f->request.headers;
    if (f->issuer->keys.token_file.len == 0 || http_url_parse(url, &named) != NULL ||
        http_url_parse(f->issuer->discovery_url, &home) != NULL ||
        (home.tls == named.tls && home.port == named.port && strcasecmp(home.host, named.host) == 0))
        return get(f, url, body);
    f->request.headers = SLICE_LIT(HEADERS);
    if (get(f, url, body))
        return true;
    const bool is_ipv6 = strchr(home.host, ':') != NULL;
    const slice at_home =
        arena_printf(f->arena, "%s://%s%s%s:%u%s", home.tls ? "https" : "http", is_ipv6 ? "[" : "", home.host,
                     is_ipv6 ? "]" : "", home.port, named.target);
    f->request.headers = with_token;
    return get(f, at_home, body) ||
           fail(f, url,
                "the keys are at another origin, which gets no token_file, and it failed: set jwks_url");
}

static struct oidc_keys *fetch_keys(struct fetch *f)
{
    const struct oidc_origin *origin = &f->issuer->keys;
    slice where = origin->file.len > 0 ? origin->file : origin->url, text;
    const char *why;
    bool ok = origin->file.len > 0
                  ? read_file(f, where, OIDC_KEY_SET_MAX, &text)
                  : set_headers(f) && set_authorities(f) &&
                        (where.len > 0 ? get(f, where, &text)
                                       : discover(f, &where) && get_discovered(f, where, &text));
    if (!ok)
        return NULL;
    struct oidc_keys *keys = oidc_keys_read(text, env_mono_ns(f->request.env), &why);
    if (keys == NULL)
        fail(f, where, why);
    return keys;
}

struct oidc_keys *oidc_fetch(struct env *env, const struct oidc_issuer *issuer, const atomic_bool *cancelled,
                             char error[OIDC_ERROR_MAX])
{
    struct fetch f = {.issuer = issuer,
                      .arena = arena_new(MEMORY_MAX),
                      .request = {.env = env,
                                  .proxies = http_proxies_from_environment(),
                                  .timeout_ns = TIMEOUT_NS,
                                  .max_body = OIDC_KEY_SET_MAX,
                                  .cancelled = cancelled,
                                  .method = "GET"},
                      .error = error};
    struct oidc_keys *keys = f.arena == NULL ? NULL : fetch_keys(&f);
    if (keys == NULL && (f.arena == NULL || arena_failed(f.arena)))
        snprintf(error, OIDC_ERROR_MAX, "out of memory, or the response has too many values");
    net_tls_context_drop(f.request.tls);
    arena_free(f.arena);
    return keys;
}
