/* resolver_url.h: fetches account JWTs from an account server by HTTP GET (docs/spec/accounts-auth.md, 14.3).
 *
 * A url_resolver is an immutable, reference-counted copy of the `resolver` and `resolver_tls` options, so a
 * fetch may outlive the configuration that started it. Any thread may take and drop references. Creating one
 * reads certificate files and a fetch blocks for up to two seconds, so neither runs on a connection loop. As
 * in the Go server, no proxy is used. */
#ifndef SERVER_RESOLVER_URL_H
#define SERVER_RESOLVER_URL_H

#include "server/wiring/settings.h"

struct url_resolver;

/* Returns a resolver with one reference, or NULL with a reason. `ocsp` checks the account server if
 * `ocsp_peer` is set; it must outlive the resolver, and may be NULL. */
struct url_resolver *url_resolver_new(struct env *env, struct ocsp *ocsp, const struct opt_resolver *options,
                                      char err[SETTINGS_ERROR_MAX]);

/* Both accept NULL. */
struct url_resolver *url_resolver_ref(struct url_resolver *r);
void url_resolver_drop(struct url_resolver *r);

/* Returns the body at the resolver's URL followed by `account`, which may be empty. The body has at most
 * JWT_MAX bytes, and the caller frees it. Returns NULL with the Go server's error text, which leaves out
 * the URL's credentials. */
uint8_t *url_resolver_get(const struct url_resolver *r, const char *account, size_t *len,
                          char err[JWT_ERROR_MAX]);

struct url_reply {
    uint8_t *body; /* the caller frees it; NULL after a failure */
    size_t len;
    bool busy; /* the account server is overloaded: it has timed out, or replied 429, 503 or 504 */
    char err[JWT_ERROR_MAX];
};

/* Does the same as url_resolver_get, and also classifies a failure. */
void url_resolver_fetch(const struct url_resolver *r, const char *account, struct url_reply *reply);

#endif
