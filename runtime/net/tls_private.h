/* tls_private.h: what the files of TLS share; nobody else includes it. */
#ifndef NET_TLS_PRIVATE_H
#define NET_TLS_PRIVATE_H

#include "net/addr.h"
#include "net/tls.h"
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdatomic.h>

/* OpenSSL's type of what judges algorithms and keys. */
typedef int net_tls_security(const SSL *, const SSL_CTX *, int op, int bits, int nid, void *other, void *ex);

struct net_tls_context {
    atomic_uint refs;
    SSL_CTX *ssl;
    BIO_METHOD *bio;
    SSL_CTX **pairs; /* when there are several: each holds one with its chain, and `ssl` itself has none */
    size_t pair_count;
    bool insecure;  /* any server will do */
    bool of_system; /* trusts whom the system trusts */
    bool has_roots; /* ... and has read the file of them; under `roots` */
    pthread_mutex_t roots;
    net_tls_security *security; /* OpenSSL's own */
    int min_version;
    char *ciphers, *ciphersuites, *curves;
    pthread_mutex_t renewing;
    struct net_tls_context *newer; /* under the lock; NULL: it is the newest */
    struct net_staple *staple;
    struct net_tls_judge judge; /* .judge NULL: none */
    char (*pins)[65];
    size_t pin_count;
    uint32_t rate_limit;
    _Atomic uint64_t window; /* a second of monotonic time in the upper half, its handshakes in the lower */
};

struct tls_aside;

struct net_tls {
    SSL *ssl;
    struct net_tls_context *ctx;
    struct net_conn *conn;              /* NULL: the session runs on `transport` */
    struct net_tls_transport transport; /* with a connection, only `env` is set */
    struct net_tls *outer; /* inside which this one runs, through a proxy; NULL: on the pipe itself */
    uint8_t *first;        /* bytes read before TLS began, served first */
    size_t first_at, first_len;
    bool ready;
    bool starved;   /* the last read needed more bytes from below */
    bool throttled; /* it is over the rate limit, so its handshake fails */
    struct net_timer again;
    char *server;            /* whom we have called; NULL: we are the server */
    char *refusal;           /* why the peer's certificate was refused, or NULL */
    struct tls_aside *aside; /* its handshake is made beside the loop; NULL: on it, or it is done */
    /* The certificate may have this IP address in place of `server`. It is empty if only `server` counts. */
    char address[NET_ADDR_TEXT];
};

/* A reference to the newest that takes its place. */
struct net_tls_context *net_tls_newest(struct net_tls_context *ctx);

/* The first that a context shows, or NULL. */
X509 *net_tls_first_certificate(const struct net_tls_context *ctx);

/* Gives `ssl` the context's versions, algorithms and options. Returns false with a sentence in `err`. */
bool tls_set_protocol(struct net_tls_context *ctx, SSL_CTX *ssl, char *err, size_t size);
/* Verifies the peer's chain and name. A refusal is kept in the session, and sets the error of `store`. */
bool tls_verify_peer(struct net_tls *t, X509_STORE_CTX *store);
/* Returns whether the context has no pins, or the key of `cert`, which may be NULL. */
bool tls_pins_allow(const struct net_tls_context *ctx, const X509 *cert);

/* One step of OpenSSL's handshake. */
enum net_tls_step net_tls_shake(struct net_tls *t, char *err, size_t err_size);

/* tls_aside.c: the handshake of who is judged slowly. OpenSSL runs in jobs then and sees copies of
 * what has come; the loop alone reads and writes the pipe. */
bool tls_aside_begin(struct net_tls *t); /* false: out of memory */
enum net_tls_step tls_aside_handshake(struct net_tls *t, char *err, size_t err_size);
bool tls_aside_write(struct tls_aside *a, slice bytes);
/* The connection closes. true: the thread is still at it, and frees the session. */
bool tls_aside_leave(struct net_tls *t);

/* tls_ticket.c: resumes a client's session only while its certificates are valid. Returns false on failure.
 */
bool tls_ticket_check_expiry(struct net_tls_context *ctx);

/* tls_staple.c */
void tls_staple_use(struct net_tls_context *ctx);
/* Asks the context's judge; a refusal is kept. */
bool tls_judge_ask(struct net_tls *t, const STACK_OF(X509) * chain, slice staple);

BIO_METHOD *net_tls_bio_method(void);
/* What it runs on: the connection's pipe, or the TLS around it. */
ssize_t tls_below_read(struct net_tls *t, void *buf, size_t len);
ssize_t tls_below_write(struct net_tls *t, const void *buf, size_t len);
/* The reason of the last OpenSSL error, as a sentence; the queue is emptied. */
void net_tls_last_error(char *err, size_t size, const char *fallback);

#endif
