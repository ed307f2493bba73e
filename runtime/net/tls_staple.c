#include "net/tls_private.h"

#include "base/must.h"

#include <openssl/err.h>
#include <pthread.h>
#include <stdlib.h>

struct net_staple {
    atomic_uint refs;
    pthread_mutex_t lock;
    uint8_t *der;
    size_t len;
};

struct net_staple *net_staple_new(void)
{
    struct net_staple *s = must_calloc(1, sizeof *s);
    atomic_init(&s->refs, 1);
    pthread_mutex_init(&s->lock, NULL);
    return s;
}

struct net_staple *net_staple_ref(struct net_staple *s)
{
    atomic_fetch_add(&s->refs, 1);
    return s;
}

void net_staple_drop(struct net_staple *s)
{
    if (s == NULL || atomic_fetch_sub(&s->refs, 1) != 1)
        return;
    pthread_mutex_destroy(&s->lock);
    free(s->der);
    free(s);
}

bool net_staple_set(struct net_staple *s, slice der)
{
    uint8_t *own = malloc(der.len + 1);
    if (own == NULL)
        return false;
    memcpy(own, slice_ptr(der), der.len);
    pthread_mutex_lock(&s->lock);
    uint8_t *old = s->der;
    s->der = own;
    s->len = der.len;
    pthread_mutex_unlock(&s->lock);
    free(old);
    return true;
}

/* ---- OpenSSL's OCSP status callback ---- */

/* Staples the OCSP response to the handshake. The response is valid only for the context's first
 * certificate. */
static int staple_ocsp_response(SSL *ssl, const struct net_tls_context *ctx)
{
    struct net_staple *s = ctx->staple;
    const X509 *shown = SSL_get_certificate(ssl), *first = net_tls_first_certificate(ctx);
    if (s == NULL || shown == NULL || first == NULL || X509_cmp(shown, first) != 0)
        return SSL_TLSEXT_ERR_NOACK;
    pthread_mutex_lock(&s->lock);
    size_t len = s->len;
    uint8_t *copy = len == 0 ? NULL : OPENSSL_memdup(s->der, len);
    pthread_mutex_unlock(&s->lock);
    if (copy == NULL)
        return SSL_TLSEXT_ERR_NOACK;
    SSL_set_tlsext_status_ocsp_resp(ssl, copy, (long)len); /* OpenSSL takes ownership of `copy`. */
    return SSL_TLSEXT_ERR_OK;
}

static int on_status(SSL *ssl, void *arg)
{
    const struct net_tls_context *ctx = arg;
    if (SSL_is_server(ssl) == 1)
        return staple_ocsp_response(ssl, ctx);
    const uint8_t *der = NULL;
    long len = SSL_get_tlsext_status_ocsp_resp(ssl, &der);
    struct net_tls *t = SSL_get_app_data(ssl);
    return tls_run_peer_check(t, SSL_get0_verified_chain(ssl),
                              len > 0 ? slice_make(der, (size_t)len) : SLICE_EMPTY)
               ? 1
               : 0;
}

void tls_staple_use(struct net_tls_context *ctx)
{
    if (ctx->staple != NULL || ctx->judge.staples) {
        SSL_CTX_set_tlsext_status_cb(ctx->ssl, on_status);
        SSL_CTX_set_tlsext_status_arg(ctx->ssl, ctx);
    }
    if (ctx->judge.judge != NULL) { /* A resumed session would skip the peer check. */
        SSL_CTX_set_options(ctx->ssl, SSL_OP_NO_TICKET);
        SSL_CTX_set_num_tickets(ctx->ssl, 0);
    }
}

bool tls_run_peer_check(struct net_tls *t, const STACK_OF(X509) * chain, slice staple)
{
    const struct net_tls_judge *j = &t->ctx->judge;
    char err[NET_TLS_ERROR_MAX] = "";
    if (j->judge == NULL || j->judge(j->ctx, chain, t->server != NULL, staple, err, sizeof err))
        return true;
    free(t->refusal);
    t->refusal = must_strdup(err);
    return false;
}
