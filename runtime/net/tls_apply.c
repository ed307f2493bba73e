#include "net/tls_apply.h"

#include "base/must.h"
#include "net/tls_private.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Verifies the peer's certificate. Pinned keys are enforced even if the context is insecure. */
static int verify(X509_STORE_CTX *store, void *arg)
{
    struct net_tls *t = arg;
    if (!t->ctx->insecure && !tls_verify_peer(t, store))
        return 0;
    bool pinned = tls_pins_allow(t->ctx, X509_STORE_CTX_get0_cert(store));
    free(t->refusal);
    t->refusal = pinned ? NULL : must_strdup("certificate not pinned");
    X509_STORE_CTX_set_error(store, pinned ? X509_V_OK : X509_V_ERR_CERT_REJECTED);
    return pinned;
}

static bool copy_certificate(const struct net_tls_context *ctx, SSL_CTX *to)
{
    SSL_CTX *from = ctx->pair_count > 0 ? ctx->pairs[0] : ctx->ssl;
    X509 *leaf = SSL_CTX_get0_certificate(from);
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(from, &chain);
    return leaf == NULL || SSL_CTX_use_cert_and_key(to, leaf, SSL_CTX_get0_privatekey(from), chain, 1) == 1;
}

static bool configure(struct net_tls *t, SSL_CTX *ssl, char *err, size_t err_size)
{
    if (!tls_set_protocol(t->ctx, ssl, err, err_size))
        return false;
    SSL_CTX_set_keylog_callback(ssl, NULL); /* libcurl would honour SSLKEYLOGFILE. */
    SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_cert_verify_callback(ssl, verify, t);
    /* The library that runs the session may still change the ordinary certificate store, so the shared
     * authorities go into the separate verify store. */
    if (copy_certificate(t->ctx, ssl) && SSL_CTX_set1_param(ssl, SSL_CTX_get0_param(t->ctx->ssl)) == 1 &&
        SSL_CTX_set1_verify_cert_store(ssl, SSL_CTX_get_cert_store(t->ctx->ssl)) == 1)
        return true;
    net_tls_last_error(err, err_size, "out of memory");
    return false;
}

struct net_tls *net_tls_apply(struct net_tls_context *ctx, SSL_CTX *ssl, struct env *env, const char *server,
                              char *err, size_t err_size)
{
    assert(!ctx->judge.staples);
    struct net_tls *t = must_calloc(1, sizeof *t);
    t->ctx = net_tls_newest(ctx);
    t->transport.env = env;
    t->server = must_strdup(server);
    if (configure(t, ssl, err, err_size))
        return t;
    net_tls_free(t);
    return NULL;
}

const char *net_tls_refusal(const struct net_tls *t)
{
    return t != NULL ? t->refusal : NULL;
}
