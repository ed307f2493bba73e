#include "server/operator/resolver_url.h"

#include "base/must.h"
#include "base/url.h"
#include "server/http_client/http_client.h"
#include <midge/quote.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#define TIMEOUT_NS INT64_C(2000000000)

enum { SHOWN_MAX = 300 }; /* bytes of a URL in an error text */

struct url_resolver {
    atomic_uint refs;
    struct env *env;
    struct net_tls_context *tls;
    char url[];
};

struct url_resolver *url_resolver_new(struct env *env, struct ocsp *ocsp, const struct opt_resolver *options,
                                      char err[SETTINGS_ERROR_MAX])
{
    struct url_resolver *r = must_calloc(1, sizeof *r + options->url.len + 1);
    atomic_init(&r->refs, 1);
    r->env = env;
    memcpy(r->url, slice_ptr(options->url), options->url.len);
    /* One context reads the system's authorities once for all fetches. */
    r->tls = options->tls != NULL
                 ? settings_tls(ocsp, TLS_OF_RESOLVER, options->tls, err)
                 : net_tls_context_new(&(struct net_tls_config){.dials = true}, err, SETTINGS_ERROR_MAX);
    if (r->tls == NULL) {
        free(r);
        return NULL;
    }
    return r;
}

struct url_resolver *url_resolver_ref(struct url_resolver *r)
{
    if (r != NULL)
        atomic_fetch_add(&r->refs, 1);
    return r;
}

void url_resolver_drop(struct url_resolver *r)
{
    if (r == NULL || atomic_fetch_sub(&r->refs, 1) != 1)
        return;
    net_tls_context_drop(r->tls);
    free(r);
}

/* Removes "user:password@" from a URL, in place. The URL need not be valid. */
static void remove_credentials(char *url)
{
    const struct url u = url_read(slice_str(url), URL_SERVER);
    memmove(url + strlen(url) - u.rest.len, u.address.ptr, u.address.len + u.target.len + 1);
}

/* Returns whether a failed fetch should be retried. `reason` begins with the HTTP status if there was one.
 * Only a 4xx status other than 408 and 429 means that the account is missing. */
static bool is_overload(const char *reason)
{
    return reason[0] != '4' || strncmp(reason, "429", 3) == 0 || strncmp(reason, "408", 3) == 0;
}

static uint8_t *get(const struct url_resolver *r, const char *account, size_t *len, bool *busy,
                    char err[JWT_ERROR_MAX])
{
    char *url = must_asprintf("%s%s", r->url, account), reason[HTTP_ERROR_MAX];
    const struct http_request request = {
        .env = r->env, .url = url, .tls = r->tls, .timeout_ns = TIMEOUT_NS, .max_body = JWT_MAX};
    uint8_t *body = http_fetch(&request, len, reason);
    if (body == NULL) {
        *busy = is_overload(reason);
        uint8_t quoted[4 * SHOWN_MAX + 3];
        struct codec_out out = codec_out_on(quoted, sizeof quoted);
        remove_credentials(url);
        codec_quote(&out, slice_first(slice_str(url), SHOWN_MAX));
        snprintf(err, JWT_ERROR_MAX, "could not fetch <%.*s>: %s", (int)out.len, (const char *)quoted,
                 reason);
    }
    free(url);
    return body;
}

uint8_t *url_resolver_get(const struct url_resolver *r, const char *account, size_t *len,
                          char err[JWT_ERROR_MAX])
{
    bool busy;
    return get(r, account, len, &busy, err);
}

void url_resolver_fetch(const struct url_resolver *r, const char *account, struct url_reply *reply)
{
    reply->busy = false;
    reply->body = get(r, account, &reply->len, &reply->busy, reply->err);
}
