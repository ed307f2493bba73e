#include "net/addr.h"
#include "net/tls_dial.h"
#include "net/tls_private.h"

#include "base/duration.h"
#include "base/must.h"

#include <assert.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* OpenSSL reads and writes the connection's pipe through a BIO of our own: no bytes are copied on the way and
 * the simulated world's pipes work as sockets do. */

/* ---- the BIO ---- */

ssize_t tls_below_read(struct net_tls *t, void *buf, size_t len)
{
    if (t->outer != NULL)
        return net_tls_read(t->outer, buf, len);
    return t->conn != NULL ? env_pipe_read(t->conn->pipe, buf, len)
                           : t->transport.read(t->transport.ctx, buf, len);
}

ssize_t tls_below_write(struct net_tls *t, const void *buf, size_t len)
{
    struct iovec iov = {.iov_base = (void *)(uintptr_t)buf, .iov_len = len};
    if (t->outer != NULL)
        return net_tls_write(t->outer, buf, len);
    return t->conn != NULL ? env_pipe_writev(t->conn->pipe, &iov, 1)
                           : t->transport.write(t->transport.ctx, buf, len);
}

static int bio_read(BIO *b, char *buf, int len)
{
    struct net_tls *t = BIO_get_data(b);
    BIO_clear_retry_flags(b);
    if (len <= 0)
        return 0;
    if (t->first_at < t->first_len) {
        size_t n = t->first_len - t->first_at;
        if (n > (size_t)len)
            n = (size_t)len;
        memcpy(buf, t->first + t->first_at, n);
        t->first_at += n;
        return (int)n;
    }
    if (t->aside != NULL) {
        BIO_set_retry_read(b);
        return -1;
    }
    ssize_t n = tls_below_read(t, buf, (size_t)len);
    if (n == -EAGAIN)
        BIO_set_retry_read(b);
    if (n < 0)
        errno = (int)-n;
    return n < 0 ? -1 : (int)n;
}

static int bio_write(BIO *b, const char *buf, int len)
{
    struct net_tls *t = BIO_get_data(b);
    BIO_clear_retry_flags(b);
    if (t->aside != NULL)
        return len > 0 && tls_aside_write(t->aside, slice_make(buf, (size_t)len)) ? len : -1;
    ssize_t n = tls_below_write(t, buf, len > 0 ? (size_t)len : 0);
    if (n == -EAGAIN)
        BIO_set_retry_write(b);
    if (n < 0)
        errno = (int)-n;
    return n < 0 ? -1 : (int)n;
}

static long bio_ctrl(BIO *, int cmd, long, void *)
{
    return cmd == BIO_CTRL_FLUSH ? 1 : 0;
}

BIO_METHOD *net_tls_bio_method(void)
{
    BIO_METHOD *m = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "midge pipe");
    if (m == NULL)
        return NULL;
    BIO_meth_set_read(m, bio_read);
    BIO_meth_set_write(m, bio_write);
    BIO_meth_set_ctrl(m, bio_ctrl);
    return m;
}

/* ---- sessions ---- */

/* An address is no name to ask for. */
static bool ask_for(SSL *ssl, const char *server)
{
    return net_addr_is_literal(server) || SSL_set_tlsext_host_name(ssl, server) == 1;
}

static struct net_tls *session_new(struct net_conn *c, struct net_tls_context *ctx, slice first,
                                   const char *server)
{
    struct net_tls *t = must_calloc(1, sizeof *t);
    t->conn = c;
    t->ctx = ctx = net_tls_newest(ctx);
    t->ssl = SSL_new(ctx->ssl);
    BIO *bio = BIO_new(ctx->bio);
    t->first = first.len > 0 ? (uint8_t *)must_copy_as_string(first.ptr, first.len) : NULL;
    t->server = server != NULL ? must_strdup(server) : NULL;
    if (t->ssl == NULL || bio == NULL || (server != NULL && !ask_for(t->ssl, server))) {
        BIO_free(bio);
        net_tls_free(t);
        return NULL;
    }
    t->first_len = first.len;
    SSL_set_app_data(t->ssl, t);
    BIO_set_data(bio, t);
    BIO_set_init(bio, 1);
    SSL_set_bio(t->ssl, bio, bio);
    bool asks = ctx->judge.judge != NULL, called = server != NULL;
    if (asks && ctx->judge.staples && called &&
        SSL_set_tlsext_status_type(t->ssl, TLSEXT_STATUSTYPE_ocsp) != 1) {
        net_tls_free(t);
        return NULL;
    }
    if (asks && c != NULL && !(ctx->judge.staples && called))
        tls_aside_begin(t);
    if (server != NULL) {
        SSL_set_connect_state(t->ssl);
        SSL_set_verify(t->ssl, ctx->insecure ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
    } else {
        SSL_set_accept_state(t->ssl);
    }
    return t;
}

/* Counts an accepted handshake in the second of `now`, unless that second has had its share. */
static bool within_rate(struct net_tls_context *ctx, int64_t now)
{
    uint64_t second = (uint32_t)(now / NS_PER_SECOND), old = atomic_load(&ctx->window), next;
    do {
        next = old >> 32 >= second ? old + 1 : second << 32 | 1;
        if ((uint32_t)next > ctx->rate_limit)
            return false;
    } while (!atomic_compare_exchange_weak(&ctx->window, &old, next));
    return true;
}

struct net_tls *net_tls_new(struct net_conn *c, struct net_tls_context *ctx, slice first, const char *server)
{
    struct net_tls *t = session_new(c, ctx, first, server);
    if (t == NULL) {
        net_tls_free(c->tls);
        return NULL;
    }
    t->transport.env = c->loop->env;
    t->outer = c->tls;
    t->throttled = server == NULL && t->ctx->rate_limit > 0 && !within_rate(t->ctx, c->loop->now);
    return t;
}

void net_tls_allow_address(struct net_tls *t, const char *address)
{
    snprintf(t->address, sizeof t->address, "%s", address);
}

struct net_tls *net_tls_new_on(const struct net_tls_transport *transport, struct net_tls *outer,
                               struct net_tls_context *ctx, const char *server)
{
    assert(!ctx->judge.staples && server != NULL);
    struct net_tls *t = session_new(NULL, ctx, SLICE_EMPTY, server);
    if (t != NULL) {
        t->transport = *transport;
        t->outer = outer;
    }
    return t;
}

void net_tls_move(struct net_tls *t, struct net_conn *to)
{
    t->conn = to;
    if (t->outer != NULL)
        net_tls_move(t->outer, to);
}

void net_tls_free(struct net_tls *t)
{
    if (t == NULL || tls_aside_leave(t))
        return;
    if (t->ready) {
        ERR_clear_error();
        SSL_shutdown(t->ssl); /* close_notify if the pipe takes it; nobody waits for the answer */
    }
    SSL_free(t->ssl);
    ERR_clear_error();
    net_tls_free(t->outer);
    net_tls_context_drop(t->ctx);
    free(t->first);
    free(t->server);
    free(t->refusal);
    free(t);
}

bool net_tls_is_pinned(struct net_tls_context *ctx, const struct net_tls *t)
{
    struct net_tls_context *newest = net_tls_newest(ctx);
    bool pinned = tls_pins_allow(newest, t != NULL ? SSL_get0_peer_certificate(t->ssl) : NULL);
    net_tls_context_drop(newest);
    return pinned;
}

enum net_tls_step net_tls_handshake(struct net_tls *t, char *err, size_t err_size)
{
    if (t->throttled) {
        snprintf(err, err_size, "connection_rate_limit exceeded");
        return NET_TLS_FAILED;
    }
    enum net_tls_step step =
        t->aside != NULL ? tls_aside_handshake(t, err, err_size) : net_tls_shake(t, err, err_size);
    if (step == NET_TLS_DONE && t->server != NULL && !net_tls_is_pinned(t->ctx, t)) {
        snprintf(err, err_size, "certificate not pinned");
        return NET_TLS_FAILED;
    }
    t->ready = step == NET_TLS_DONE;
    /* Otherwise OpenSSL reads a record's header and its body with a system call each. */
    if (t->ready && t->conn != NULL)
        SSL_set_read_ahead(t->ssl, 1);
    return step;
}

enum net_tls_step net_tls_shake(struct net_tls *t, char *err, size_t err_size)
{
    ERR_clear_error();
    int rc = SSL_do_handshake(t->ssl);
    if (rc == 1)
        return NET_TLS_DONE;
    switch (SSL_get_error(t->ssl, rc)) {
    case SSL_ERROR_WANT_READ:
        return NET_TLS_WANT_READ;
    case SSL_ERROR_WANT_WRITE:
        return NET_TLS_WANT_WRITE;
    default:
        if (t->refusal != NULL)
            snprintf(err, err_size, "%s", t->refusal);
        else
            net_tls_last_error(err, err_size, "EOF");
        return NET_TLS_FAILED;
    }
}

bool net_tls_ready(const struct net_tls *t)
{
    return t->ready;
}

/* The result of a read or write that did not succeed, as -errno (0: end of file). */
static ssize_t outcome(struct net_tls *t, int rc)
{
    int saved = errno;
    switch (SSL_get_error(t->ssl, rc)) {
    case SSL_ERROR_WANT_READ:
    case SSL_ERROR_WANT_WRITE:
        return -EAGAIN;
    case SSL_ERROR_ZERO_RETURN:
        return 0;
    case SSL_ERROR_SYSCALL:
        return saved != 0 ? -saved : 0;
    default:
        ERR_clear_error();
        return -EPROTO;
    }
}

/* ERR_clear_error visits every slot of the queue, even of an empty one. */
static void clear_errors(void)
{
    if (ERR_peek_error() != 0)
        ERR_clear_error();
    errno = 0;
}

ssize_t net_tls_read(struct net_tls *t, void *buf, size_t len)
{
    size_t n = 0;
    clear_errors();
    int rc = SSL_read_ex(t->ssl, buf, len, &n);
    t->starved = rc != 1 && SSL_want_read(t->ssl);
    return rc == 1 ? (ssize_t)n : outcome(t, rc);
}

ssize_t net_tls_write(struct net_tls *t, const void *buf, size_t len)
{
    size_t n = 0;
    clear_errors();
    int rc = SSL_write_ex(t->ssl, buf, len, &n);
    if (rc == 1)
        return (ssize_t)n;
    ssize_t err = outcome(t, rc);
    return err == 0 ? -EPIPE : err;
}

bool net_tls_pending(const struct net_tls *t)
{
    /* SSL_has_pending also counts an incomplete record. */
    return (!t->starved && SSL_has_pending(t->ssl) == 1) || t->first_at < t->first_len ||
           (t->outer != NULL && net_tls_pending(t->outer));
}

struct net_timer *net_tls_again_timer(struct net_tls *t)
{
    return &t->again;
}

const char *net_tls_version(const struct net_tls *t)
{
    return SSL_version(t->ssl) == TLS1_3_VERSION ? "1.3" : "1.2";
}

const char *net_tls_cipher(const struct net_tls *t)
{
    return SSL_CIPHER_standard_name(SSL_get_current_cipher(t->ssl));
}

static slice der_of(const X509 *cert)
{
    int len = cert == NULL ? 0 : i2d_X509(cert, NULL);
    uint8_t *der = len > 0 ? must_malloc((size_t)len) : NULL, *end = der;
    if (der == NULL)
        return SLICE_EMPTY;
    return slice_make(der, (size_t)i2d_X509(cert, &end));
}

slice net_tls_peer_der(const struct net_tls *t)
{
    return der_of(SSL_get0_peer_certificate(t->ssl));
}

slice net_tls_peer_der_at(const struct net_tls *t, bool verified, int i)
{
    if (i == 0)
        return net_tls_peer_der(t);
    /* Of a client's own certificates OpenSSL keeps the leaf apart. */
    bool apart = !verified && SSL_is_server(t->ssl);
    const STACK_OF(X509) *chain =
        verified ? SSL_get0_verified_chain(t->ssl) : SSL_get_peer_cert_chain(t->ssl);
    int at = apart ? i - 1 : i;
    return chain == NULL || at >= sk_X509_num(chain) ? SLICE_EMPTY : der_of(sk_X509_value(chain, at));
}

static void write_hex(const uint8_t md[32], char hex[65])
{
    for (int i = 0; i < 32; i++)
        snprintf(hex + 2 * (ptrdiff_t)i, 3, "%02x", md[i]);
}

static bool pin_of(const X509 *cert, char hex[65])
{
    uint8_t md[32], *der = NULL;
    if (cert == NULL)
        return false;
    int len = i2d_X509_PUBKEY(X509_get_X509_PUBKEY(cert), &der);
    if (len <= 0)
        return false;
    bool ok = EVP_Digest(der, (size_t)len, md, NULL, EVP_sha256(), NULL) == 1;
    OPENSSL_free(der);
    if (ok)
        write_hex(md, hex);
    return ok;
}

bool tls_pins_allow(const struct net_tls_context *ctx, const X509 *cert)
{
    char pin[65];
    bool pinned = ctx->pin_count == 0, known = !pinned && pin_of(cert, pin);
    for (size_t i = 0; known && !pinned && i < ctx->pin_count; i++)
        pinned = strcmp(ctx->pins[i], pin) == 0;
    return pinned;
}

bool net_tls_peer_pin(const struct net_tls *t, char hex[65])
{
    return pin_of(SSL_get0_peer_certificate(t->ssl), hex);
}

bool net_tls_hash_certificate(slice der, char pin[65], char whole[65])
{
    X509 *cert = d2i_X509(NULL, &der.ptr, (long)der.len);
    uint8_t md[32];
    bool ok = pin_of(cert, pin) && X509_digest(cert, EVP_sha256(), md, NULL) == 1;
    if (ok)
        write_hex(md, whole);
    X509_free(cert);
    return ok;
}
