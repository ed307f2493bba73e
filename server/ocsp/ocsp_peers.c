/* Checks the revocation status of peers' certificates during their TLS handshakes. It runs in a job, or on a
 * loop if no responder has to be queried. */
#include "server/ocsp/ocsp_private.h"

#include "base/duration.h"
#include "base/must.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

struct peers {
    struct ocsp *ocsp;
    enum tls_purpose purpose;
    struct opt_ocsp_peer rules;
    /* The responder URL that overrides those in certificates, or NULL. Only routes and gateways use it. */
    char *url;
};

const char *ocsp_kind(enum tls_purpose p)
{
    return p == TLS_OF_ROUTES     ? "Router"
           : p == TLS_OF_GATEWAYS ? "Gateway"
           : p == TLS_OF_LEAFS    ? "Leafnode"
           : p == TLS_OF_HUBS     ? "Leafnode"
           : p == TLS_OF_RESOLVER ? "Resolver"
                                  : "Client";
}

/* One certificate of a chain, with its issuer. */
struct chain_link {
    X509 *cert, *issuer;
    char *name;
    char key[OCSP_KEY_CHARS + 1];
};

/* ---- the validity period of a response ---- */

static bool is_current(const struct peers *p, const struct ocsp_response *a)
{
    int64_t seconds = env_wall_ns(p->ocsp->env) / NS_PER_SECOND;
    double now = (double)seconds, skew = p->rules.skew_s;
    double until = a->until != 0 ? (double)a->until : (double)a->since + p->rules.ttl_s;
    return until >= now - skew && (double)a->since <= now + skew;
}

/* ---- checking one certificate of a chain ---- */

/* Returns true if the cache has a valid, current response, and stores it in *out. Sets *revoked if the cached
 * response says "revoked", even if it has expired. */
static bool find_cached_response(const struct peers *p, const struct chain_link *l, struct ocsp_response *out,
                                 bool *revoked)
{
    struct ocsp *o = p->ocsp;
    char err[OCSP_ERROR_MAX];
    slice kept = ocsp_cache_get(o->cache, l->key);
    if (kept.ptr == NULL)
        return false;
    bool read = ocsp_read(kept, l->cert, l->issuer, out, err) == OCSP_OK;
    bool current = read && is_current(p, out);
    free((void *)(uintptr_t)kept.ptr);
    *revoked = read && out->status == OCSP_REVOKED;
    if (!read)
        log_dbg(o->log, "Invalid cached OCSP response for [%s] with fingerprint [%s]", l->name, l->key);
    else
        log_dbg(o->log, "Cached OCSP response is %s, status [%s]", current ? "current" : "expired",
                ocsp_status_text(out->status));
    if (!current)
        ocsp_cache_remove(o->cache, l->key);
    return current;
}

static bool accepts_with_warning(const struct peers *p, const struct chain_link *l)
{
    if (p->rules.warn_only)
        log_wrn(p->ocsp->log, "OCSP verify fail for [%s] but WarnOnly is true so allowing", l->name);
    return p->rules.warn_only;
}

/* Logs that no responder has replied, and returns whether the rules accept the certificate anyway. */
static bool may_accept_without_response(const struct peers *p, const struct chain_link *l, const char *why,
                                        bool revoked)
{
    struct log *log = p->ocsp->log;
    log_wrn(log, "Attempt to obtain OCSP response from CA responder for [%s] failed: %s", l->name, why);
    if (accepts_with_warning(p, l))
        return true;
    if (p->rules.allow_unreachable)
        log_wrn(log, "Failed to obtain OCSP CA response for [%s] but AllowWhenCAUnreachable set; %s", l->name,
                revoked ? "cached revocation exists so rejecting" : "no cached revocation so allowing");
    return p->rules.allow_unreachable && !revoked;
}

enum ask_rc { ASK_ANSWERED, ASK_PASSES, ASK_REFUSED };

/* Queries the responder. Returns ASK_ANSWERED with a current response in *out, ASK_PASSES if the query failed
 * but the rules accept the certificate, or ASK_REFUSED with the reason in `why`. */
static enum ask_rc fetch_response(const struct peers *p, const struct chain_link *l, bool revoked,
                                  struct ocsp_response *out, char *why, size_t size)
{
    struct ocsp *o = p->ocsp;
    char err[OCSP_ERROR_MAX + HTTP_ERROR_MAX];
    const struct ocsp_query q = {.cert = l->cert,
                                 .issuer = l->issuer,
                                 .url = p->url,
                                 .timeout_s = p->rules.timeout_s > 0 ? p->rules.timeout_s : 2};
    slice der = ocsp_query(o, &q, err, sizeof err);
    if (der.ptr == NULL) {
        snprintf(why, size, "Failed OCSP response fetch");
        return may_accept_without_response(p, l, err, revoked) ? ASK_PASSES : ASK_REFUSED;
    }
    enum ocsp_rc rc = ocsp_read(der, l->cert, l->issuer, out, err);
    if (rc == OCSP_UNDELEGATED) {
        snprintf(why, size, "Invalid OCSP response delegation: %s", l->name);
        log_wrn(o->log, "%s", why);
    } else if (rc != OCSP_OK) {
        snprintf(why, size, "Failed OCSP response parse");
        log_err(o->log, "Could not parse OCSP CA response for [%s]: %s", l->name, err);
    } else if (!is_current(p, out)) {
        rc = OCSP_UNREADABLE;
        snprintf(why, size, "OCSP response not in effectivity window");
        log_wrn(o->log, "New OCSP CA response obtained for [%s] but not current", l->name);
    } else {
        ocsp_cache_put(o->cache, l->key, l->name, out, der);
    }
    free((void *)(uintptr_t)der.ptr);
    return rc == OCSP_OK ? ASK_ANSWERED : accepts_with_warning(p, l) ? ASK_PASSES : ASK_REFUSED;
}

static bool accepts_status(const struct peers *p, const struct chain_link *l, enum ocsp_status s, char *why,
                           size_t size)
{
    struct log *log = p->ocsp->log;
    if (s == OCSP_GOOD || (s == OCSP_UNKNOWN && p->rules.unknown_is_good)) {
        log_dbg(log, "OCSP verify pass for [%s]", l->name);
        return true;
    }
    log_wrn(log, "OCSP verify fail for [%s] with CA status [%s]", l->name, ocsp_status_text(s));
    snprintf(why, size, "Invalid OCSP response status: %s", ocsp_status_text(s));
    return accepts_with_warning(p, l);
}

static bool verify_certificate(const struct peers *p, X509 *cert, X509 *issuer, char *why, size_t size)
{
    struct chain_link l = {.cert = cert, .issuer = issuer, .name = ocsp_subject(cert)};
    struct ocsp_response answer;
    bool revoked = false, good;
    if (l.name == NULL || !ocsp_key(cert, l.key)) {
        free(l.name);
        snprintf(why, size, "out of memory");
        return false;
    }
    enum ask_rc rc = find_cached_response(p, &l, &answer, &revoked)
                         ? ASK_ANSWERED
                         : fetch_response(p, &l, revoked, &answer, why, size);
    good = rc == ASK_ANSWERED ? accepts_status(p, &l, answer.status, why, size) : rc == ASK_PASSES;
    free(l.name);
    return good;
}

/* ---- clients and leaf nodes: check each certificate that names a responder ---- */

static bool has_responder_url(X509 *cert)
{
    char *url = ocsp_responder(cert, 0);
    free(url);
    return url != NULL;
}

static bool verify_chain(void *ctx, const STACK_OF(X509) * chain, bool called, slice, char *err,
                         size_t err_size)
{
    const struct peers *p = ctx;
    char why[OCSP_ERROR_MAX + 64];
    int count = sk_X509_num(chain);
    for (int i = 0; i < count - 1; i++) {
        X509 *cert = sk_X509_value(chain, i);
        if (!has_responder_url(cert) ||
            verify_certificate(p, cert, sk_X509_value(chain, i + 1), why, sizeof why))
            continue;
        log_dbg(p->ocsp->log, "%s", why);
        snprintf(err, err_size, "%s not OCSP valid", called ? "server" : "client");
        ocsp_advise_invalid_link(p->ocsp, sk_X509_value(chain, 0), cert, why);
        ocsp_advise_reject(p->ocsp, ocsp_kind(p->purpose), sk_X509_value(chain, 0), err);
        return false;
    }
    return count > 0;
}

/* ---- routes and gateways: a dialed peer must send a staple; for an inbound peer the responder is queried
 * ---- */

static bool verify_staple(const struct peers *p, X509 *cert, X509 *issuer, slice staple, char *err,
                          size_t size)
{
    const char *kind = ocsp_kind(p->purpose);
    struct ocsp_response a;
    char why[OCSP_ERROR_MAX];
    enum ocsp_rc rc = staple.len == 0 ? OCSP_OK : ocsp_read(staple, cert, issuer, &a, why);
    if (staple.len == 0)
        snprintf(err, size, "%s peer missing OCSP Staple", kind);
    else if (rc == OCSP_UNDELEGATED)
        snprintf(err, size, "OCSP staple's signer missing authorization by CA to act as OCSP signer");
    else if (rc != OCSP_OK)
        snprintf(err, size, "failed to parse OCSP response from %s peer: %s", kind, why);
    else if (!is_current(p, &a))
        snprintf(err, size, "OCSP staple from %s peer not current", kind);
    else if (a.status != OCSP_GOOD)
        snprintf(err, size, "bad status for OCSP Staple from %s peer: %s", kind, ocsp_status_text(a.status));
    else
        return true;
    return false;
}

static bool verify_peer_server(void *ctx, const STACK_OF(X509) * chain, bool called, slice staple, char *err,
                               size_t err_size)
{
    const struct peers *p = ctx;
    if (sk_X509_num(chain) < 2) {
        snprintf(err, err_size, "failed to get issuer certificate for %s peer", ocsp_kind(p->purpose));
        return false;
    }
    X509 *cert = sk_X509_value(chain, 0), *issuer = sk_X509_value(chain, 1);
    return called ? verify_staple(p, cert, issuer, staple, err, err_size)
                  : verify_certificate(p, cert, issuer, err, err_size);
}

static void free_peers(void *ctx)
{
    struct peers *p = ctx;
    free(p->url);
    free(p);
}

void peer_verifier_new(struct ocsp *o, enum tls_purpose purpose, const struct opt_ocsp_peer *rules,
                       bool staples, struct net_tls_judge *out)
{
    struct peers *p = must_calloc(1, sizeof *p);
    *p = (struct peers){.ocsp = o, .purpose = purpose, .rules = *rules};
    if (staples) {
        p->rules = (struct opt_ocsp_peer){
            .verify = true, .timeout_s = 2, .skew_s = (double)o->skew_s, .ttl_s = 3600};
        p->url = o->url == NULL ? NULL : must_strdup(o->url);
    }
    *out = (struct net_tls_judge){.judge = staples ? verify_peer_server : verify_chain,
                                  .free = free_peers,
                                  .ctx = p,
                                  .staples = staples};
}
