/* Session tickets. A resumed handshake verifies no certificate, so each ticket carries the period in which
 * the client's whole chain is valid. Outside that period the client gets a full handshake. Nothing else can
 * have changed: ticket keys belong to one context, and pins and user names are checked after every handshake.
 */
#include "net/tls_private.h"

#include "base/duration.h"

#include <string.h>
#include <time.h>

/* Seconds of Unix time. `until` is the first one in which a certificate has expired. */
struct validity {
    int64_t from, until;
};

static bool narrow_validity(struct validity *v, const X509 *cert)
{
    struct tm from, until;
    if (ASN1_TIME_to_tm(X509_get0_notBefore(cert), &from) != 1 ||
        ASN1_TIME_to_tm(X509_get0_notAfter(cert), &until) != 1)
        return false;
    int64_t first = timegm(&from), end = timegm(&until);
    v->from = first > v->from ? first : v->from;
    v->until = end < v->until ? end : v->until;
    return true;
}

/* A resumed session has no chain, and passes the period of its own ticket on to the next one. */
static int on_new_ticket(SSL *ssl, void *)
{
    const STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
    struct validity v = {INT64_MIN, INT64_MAX};
    if (SSL_session_reused(ssl) == 1 || sk_X509_num(chain) <= 0)
        return 1;
    for (int i = 0; i < sk_X509_num(chain); i++) {
        if (!narrow_validity(&v, sk_X509_value(chain, i)))
            return 1; /* a ticket without a period is never accepted */
    }
    return SSL_SESSION_set1_ticket_appdata(SSL_get_session(ssl), &v, sizeof v);
}

static bool is_valid(SSL_SESSION *session, int64_t now)
{
    struct validity v;
    void *data;
    size_t len;
    if (SSL_SESSION_get0_ticket_appdata(session, &data, &len) != 1 || len != sizeof v)
        return false;
    memcpy(&v, data, sizeof v);
    return v.from <= now && now < v.until;
}

static SSL_TICKET_RETURN on_ticket(SSL *ssl, SSL_SESSION *session, const unsigned char *, size_t,
                                   SSL_TICKET_STATUS status, void *)
{
    const struct net_tls *t = SSL_get_app_data(ssl);
    if ((status != SSL_TICKET_SUCCESS && status != SSL_TICKET_SUCCESS_RENEW) ||
        !is_valid(session, env_wall_ns(t->transport.env) / NS_PER_SECOND))
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW;
}

bool tls_ticket_check_expiry(struct net_tls_context *ctx)
{
    return SSL_CTX_set_session_ticket_cb(ctx->ssl, on_new_ticket, on_ticket, NULL) == 1;
}
