#include "net/pem.h"
#include "base/must.h"
#include "net/tls_private.h"
#include "net/tls_name.h"
#include "net/tls_verify.h"
#include "net/tls_groups.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>

/* What Go's library calls its secure suites, in its order of preference: no static RSA, no CBC with SHA-2. */
#define CIPHERS                                                  \
    "ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:" \
    "ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-AES256-GCM-SHA384:" \
    "ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305:" \
    "ECDHE-ECDSA-AES128-SHA:ECDHE-RSA-AES128-SHA:ECDHE-ECDSA-AES256-SHA:ECDHE-RSA-AES256-SHA"
#define CIPHERSUITES "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"

/* ---- contexts ---- */

static bool fail(char *err, size_t size, const char *what, const char *file)
{
    char reason[160];
    net_tls_last_error(reason, sizeof reason, "unknown error");
    snprintf(err, size, "error %s \"%s\": %s", what, file, reason);
    return false;
}

/* OpenSSL's security callback. A peer's keys and signatures must meet OpenSSL's level 1, which refuses RSA
 * below 1024 bits and SHA-1. The server's own certificate is never refused as weak: the operator has chosen
 * it, and Go serves it too. */
static int check_security_level(const SSL *ssl, const SSL_CTX *ctx, int op, int bits, int nid, void *other,
                                void *ex)
{
    if (op == SSL_SECOP_EE_KEY || op == SSL_SECOP_CA_KEY || op == SSL_SECOP_CA_MD)
        return 1;
    return ((struct net_tls_context *)ex)->security(ssl, ctx, op, bits, nid, other, NULL);
}

static void set_security(struct net_tls_context *ctx, SSL_CTX *ssl)
{
    SSL_CTX_set_security_level(ssl, 1);
    SSL_CTX_set0_security_ex_data(ssl, ctx);
    SSL_CTX_set_security_callback(ssl, check_security_level);
}

static bool load_chain(SSL_CTX *ssl, const char *path)
{
    BIO *in = pem_of_file(path);
    X509 *cert = in == NULL ? NULL : PEM_read_bio_X509_AUX(in, NULL, NULL, NULL);
    bool ok = cert != NULL && SSL_CTX_use_certificate(ssl, cert) == 1;
    X509_free(cert);
    while (ok && (cert = PEM_read_bio_X509(in, NULL, NULL, NULL)) != NULL) {
        ok = SSL_CTX_add1_chain_cert(ssl, cert) == 1;
        X509_free(cert);
    }
    /* As in Go, the file may end within a further certificate. */
    int reason = ERR_GET_REASON(ERR_peek_last_error());
    ok = ok && (reason == PEM_R_NO_START_LINE || (reason == PEM_R_BAD_END_LINE && BIO_eof(in)));
    if (ok)
        ERR_clear_error();
    BIO_free(in);
    return ok;
}

static bool load_key(SSL_CTX *ssl, const char *path)
{
    BIO *in = pem_of_file(path);
    char no_password[] = ""; /* an encrypted key is an error, not a prompt */
    EVP_PKEY *key = in == NULL ? NULL : PEM_read_bio_PrivateKey(in, NULL, NULL, no_password);
    bool ok = key != NULL && SSL_CTX_use_PrivateKey(ssl, key) == 1;
    EVP_PKEY_free(key);
    BIO_free(in);
    return ok;
}

static bool load_pair(SSL_CTX *ssl, const struct net_tls_pair *p, char *err, size_t size)
{
    if (!load_chain(ssl, p->cert_file))
        return fail(err, size, "loading certificate", p->cert_file);
    if (!load_key(ssl, p->key_file))
        return fail(err, size, "loading private key", p->key_file);
    if (SSL_CTX_check_private_key(ssl) != 1)
        return fail(err, size, "matching private key", p->key_file);
    return true;
}

static bool load_pairs(struct net_tls_context *ctx, const struct net_tls_config *c, char *err, size_t size)
{
    ctx->pairs = must_calloc(c->pair_count, sizeof(SSL_CTX *));
    for (; ctx->pair_count < c->pair_count; ctx->pair_count++) {
        SSL_CTX *ssl = SSL_CTX_new(TLS_server_method());
        if (ssl == NULL)
            break;
        SSL_CTX_set_security_level(ssl, 0); /* This context only holds the certificate and its key. */
        if (!load_pair(ssl, &c->pairs[ctx->pair_count], err, size)) {
            SSL_CTX_free(ssl);
            return false;
        }
        ctx->pairs[ctx->pair_count] = ssl;
    }
    if (ctx->pair_count < c->pair_count)
        net_tls_last_error(err, size, "out of memory");
    return ctx->pair_count == c->pair_count;
}

/* ---- selecting the certificate for a client ---- */

static STACK_OF(X509) * chain_of(SSL_CTX *pair)
{
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(pair, &chain);
    return chain;
}

static bool is_offered(SSL *ssl, const SSL_CIPHER *suite)
{
    const STACK_OF(SSL_CIPHER) *ours = SSL_get_ciphers(ssl);
    for (int i = 0; i < sk_SSL_CIPHER_num(ours); i++) {
        if (SSL_CIPHER_get_id(sk_SSL_CIPHER_value(ours, i)) == SSL_CIPHER_get_id(suite))
            return true;
    }
    return false;
}

/* Returns whether both sides have a cipher suite for this type of key. In TLS 1.2 the suite fixes the type of
 * the server's key, and a client may support only one type. */
static bool has_suite_for(SSL *ssl, EVP_PKEY *key)
{
    int wanted = EVP_PKEY_get_base_id(key) == EVP_PKEY_RSA ? NID_auth_rsa : NID_auth_ecdsa;
    const STACK_OF(SSL_CIPHER) *theirs = SSL_get_client_ciphers(ssl);
    for (int i = 0; i < sk_SSL_CIPHER_num(theirs); i++) {
        const SSL_CIPHER *suite = sk_SSL_CIPHER_value(theirs, i);
        if (SSL_CIPHER_get_auth_nid(suite) == wanted && is_offered(ssl, suite))
            return true;
    }
    return false;
}

static bool certificate_suits_client(SSL *ssl, SSL_CTX *pair, const char *name)
{
    X509 *leaf = SSL_CTX_get0_certificate(pair);
    if (name != NULL && !net_tls_name_matches(leaf, name))
        return false;
    /* CERT_PKEY_VALID is too strict: in TLS 1.2 it also requires that the client supports the authority's
     * signature. An RSA certificate from an EC authority would then never suit a client that supports only
     * RSA. */
    int wanted = CERT_PKEY_SIGN | CERT_PKEY_EE_PARAM;
    if (SSL_version(ssl) >= TLS1_3_VERSION)
        wanted |= CERT_PKEY_EE_SIGNATURE;
    else if (!has_suite_for(ssl, SSL_CTX_get0_privatekey(pair)))
        return false;
    return (SSL_check_chain(ssl, leaf, SSL_CTX_get0_privatekey(pair), chain_of(pair)) & wanted) == wanted;
}

/* Selects the first certificate that suits the client, or else the first of all. OpenSSL calls it after it
 * has read a ClientHello. */
static int select_certificate(SSL *ssl, void *arg)
{
    const struct net_tls_context *ctx = arg;
    const char *name = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);
    size_t i = 0;
    while (SSL_is_server(ssl) == 1 && i < ctx->pair_count &&
           !certificate_suits_client(ssl, ctx->pairs[i], name))
        i++;
    SSL_CTX *pair = ctx->pairs[i < ctx->pair_count ? i : 0];
    SSL_certs_clear(ssl);
    return SSL_use_cert_and_key(ssl, SSL_CTX_get0_certificate(pair), SSL_CTX_get0_privatekey(pair),
                                chain_of(pair), 1);
}

static void copy_pins(struct net_tls_context *ctx, const struct net_tls_config *c)
{
    if (c->pin_count > 0)
        ctx->pins = must_calloc(c->pin_count, sizeof *ctx->pins);
    for (; ctx->pin_count < c->pin_count; ctx->pin_count++) {
        slice pin = c->pins[ctx->pin_count];
        snprintf(ctx->pins[ctx->pin_count], sizeof *ctx->pins, "%.*s", (int)pin.len, (const char *)pin.ptr);
    }
}

bool tls_set_protocol(struct net_tls_context *ctx, SSL_CTX *ssl, char *err, size_t size)
{
    set_security(ctx, ssl);
    SSL_CTX_set_min_proto_version(ssl, ctx->min_version);
    SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_CIPHER_SERVER_PREFERENCE |
                                 SSL_OP_PRIORITIZE_CHACHA | SSL_OP_IGNORE_UNEXPECTED_EOF);
#ifdef SSL_OP_NO_RX_CERTIFICATE_COMPRESSION
    /* OpenSSL 3.2 would decompress what unauthenticated peers send. The Go server does not offer this
     * either. */
    SSL_CTX_set_options(ssl, SSL_OP_NO_RX_CERTIFICATE_COMPRESSION | SSL_OP_NO_TX_CERTIFICATE_COMPRESSION);
#endif
    /* With SSL_MODE_NO_AUTO_CHAIN, peers receive only the certificates in the configured file. */
    SSL_CTX_set_mode(ssl, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                              SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
    if (SSL_CTX_set_cipher_list(ssl, ctx->ciphers) != 1)
        return fail(err, size, "setting ciphers", ctx->ciphers);
    if (SSL_CTX_set_ciphersuites(ssl, ctx->ciphersuites) != 1)
        return fail(err, size, "setting cipher suites", ctx->ciphersuites);
    return SSL_CTX_set1_groups_list(ssl, ctx->curves) == 1 || fail(err, size, "setting curves", ctx->curves);
}

static void copy_protocol(struct net_tls_context *ctx, const struct net_tls_config *c)
{
    ctx->security = SSL_CTX_get_security_callback(ctx->ssl);
    ctx->min_version = c->min_version == 13 ? TLS1_3_VERSION : TLS1_2_VERSION;
    ctx->ciphers = must_strdup(c->ciphers != NULL ? c->ciphers : CIPHERS);
    ctx->ciphersuites = must_strdup(c->ciphersuites != NULL ? c->ciphersuites : CIPHERSUITES);
    ctx->curves = must_strdup(c->curves != NULL ? c->curves : net_tls_default_groups());
}

static bool configure(struct net_tls_context *ctx, const struct net_tls_config *c, char *err, size_t size)
{
    SSL_CTX *ssl = ctx->ssl;
    SSL_CTX_set_num_tickets(ssl, 1); /* The Go server sends one ticket. OpenSSL would make and encrypt two. */
    /* Clients resume their sessions with tickets. Without a session ID context, OpenSSL refuses to resume a
     * session that required a client certificate. */
    static const unsigned char sessions[] = "midge";
    const bool asks = c->verify || c->verify_optional;
    if (SSL_CTX_set_session_id_context(ssl, sessions, sizeof sessions - 1) != 1 ||
        (asks && !tls_ticket_check_expiry(ctx))) {
        net_tls_last_error(err, size, "out of memory");
        return false;
    }
    copy_pins(ctx, c);
    copy_protocol(ctx, c);
    if (!tls_set_protocol(ctx, ssl, err, size))
        return false;
    if (c->pair_count == 1) {
        if (!load_pair(ssl, &c->pairs[0], err, size))
            return false;
    } else if (c->pair_count > 1) {
        if (!load_pairs(ctx, c, err, size))
            return false;
        SSL_CTX_set_cert_cb(ssl, select_certificate, ctx);
    }
    if ((asks || c->dials) && !net_tls_trust(ctx, c->ca_file))
        return fail(err, size, "loading CA file", c->ca_file != NULL ? c->ca_file : "of the system");
    if (asks)
        SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER | (c->verify ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0), NULL);
    ctx->insecure = c->insecure;
    ctx->rate_limit = c->rate_limit;
    tls_staple_use(ctx);
    return true;
}

struct net_tls_context *net_tls_context_new(const struct net_tls_config *config, char *err, size_t err_size)
{
    struct net_tls_context *ctx = must_calloc(1, sizeof *ctx);
    atomic_init(&ctx->refs, 1);
    pthread_mutex_init(&ctx->roots, NULL);
    pthread_mutex_init(&ctx->renewing, NULL);
    ctx->staple = config->staple == NULL ? NULL : net_staple_ref(config->staple);
    if (config->judge != NULL)
        ctx->judge = *config->judge;
    ERR_clear_error();
    ctx->bio = net_tls_bio_method();
    ctx->ssl = SSL_CTX_new(config->dials ? TLS_method() : TLS_server_method());
    if (ctx->bio == NULL || ctx->ssl == NULL) {
        net_tls_last_error(err, err_size, "out of memory");
        net_tls_context_drop(ctx);
        return NULL;
    }
    if (!configure(ctx, config, err, err_size)) {
        net_tls_context_drop(ctx);
        return NULL;
    }
    return ctx;
}

struct net_tls_context *net_tls_context_ref(struct net_tls_context *ctx)
{
    atomic_fetch_add(&ctx->refs, 1);
    return ctx;
}

void net_tls_context_renew(struct net_tls_context *ctx, struct net_tls_context *newer)
{
    pthread_mutex_lock(&ctx->renewing);
    struct net_tls_context *old = ctx->newer;
    ctx->newer = newer;
    pthread_mutex_unlock(&ctx->renewing);
    net_tls_context_drop(old);
}

struct net_tls_context *net_tls_newest(struct net_tls_context *ctx)
{
    pthread_mutex_lock(&ctx->renewing);
    struct net_tls_context *newest = net_tls_context_ref(ctx->newer != NULL ? ctx->newer : ctx);
    pthread_mutex_unlock(&ctx->renewing);
    return newest;
}

void net_tls_context_drop(struct net_tls_context *ctx)
{
    if (ctx == NULL || atomic_fetch_sub(&ctx->refs, 1) != 1)
        return;
    for (size_t i = 0; i < ctx->pair_count; i++)
        SSL_CTX_free(ctx->pairs[i]);
    free(ctx->pairs);
    free(ctx->pins);
    free(ctx->authorities);
    free(ctx->ciphers);
    free(ctx->ciphersuites);
    free(ctx->curves);
    if (ctx->judge.free != NULL)
        ctx->judge.free(ctx->judge.ctx);
    net_staple_drop(ctx->staple);
    SSL_CTX_free(ctx->ssl);
    BIO_meth_free(ctx->bio);
    pthread_mutex_destroy(&ctx->roots);
    pthread_mutex_destroy(&ctx->renewing);
    net_tls_context_drop(ctx->newer);
    free(ctx);
}

X509 *net_tls_first_certificate(const struct net_tls_context *ctx)
{
    return SSL_CTX_get0_certificate(ctx->pair_count > 0 ? ctx->pairs[0] : ctx->ssl);
}

int64_t net_tls_context_expiry(const struct net_tls_context *ctx)
{
    const X509 *cert = net_tls_first_certificate(ctx);
    struct tm tm;
    return cert != NULL && ASN1_TIME_to_tm(X509_get0_notAfter(cert), &tm) == 1 ? (int64_t)timegm(&tm) : 0;
}
