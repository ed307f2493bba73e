/* tls_private.h: the declarations that the tls*.c files share. No other file includes it. */
#ifndef NET_TLS_PRIVATE_H
#define NET_TLS_PRIVATE_H

#include "net/addr.h"
#include "net/tls.h"
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdatomic.h>

/* The type of OpenSSL's security callback, which accepts or refuses algorithms and keys. */
typedef int net_tls_security(const SSL *, const SSL_CTX *, int op, int bits, int nid, void *other, void *ex);

struct net_tls_context {
    atomic_uint refs;
    SSL_CTX *ssl;
    BIO_METHOD *bio;
    /* If there are several certificates, each has a context here with its key and chain, and `ssl` has
     * none. */
    SSL_CTX **pairs;
    size_t pair_count;
    bool insecure;  /* The certificate of a dialled server is not verified. */
    bool of_system; /* The context trusts the system's authorities. */
    /* The SHA-256 digests of the certificates in the CA file, in ascending order. */
    uint8_t (*authorities)[32];
    size_t authority_count;
    bool has_roots; /* The system's authorities have been loaded. `roots` guards it. */
    pthread_mutex_t roots;
    net_tls_security *security; /* OpenSSL's default callback. */
    int min_version;
    char *ciphers, *ciphersuites, *curves;
    pthread_mutex_t renewing;
    struct net_tls_context *newer; /* The context that replaces this one, or NULL. `renewing` guards it. */
    struct net_staple *staple;
    struct net_tls_judge judge; /* The extra check of peers. There is none if its `judge` is NULL. */
    char (*pins)[65];
    size_t pin_count;
    uint32_t rate_limit;
    /* The rate limit's state: the monotonic second in the upper 32 bits, and its number of handshakes in the
     * lower. */
    _Atomic uint64_t window;
};

struct tls_aside;

struct net_tls {
    SSL *ssl;
    struct net_tls_context *ctx;
    struct net_conn *conn;              /* NULL if the session runs on `transport`. */
    struct net_tls_transport transport; /* with a connection, only `env` is set */
    struct net_tls *outer; /* The TLS session with a proxy, inside which this session runs, or NULL. */
    uint8_t *first;        /* bytes read before TLS began, served first */
    size_t first_at, first_len;
    bool ready;
    bool starved;   /* The last read needed more bytes from the underlying transport. */
    bool throttled; /* The session is over the rate limit, so its handshake fails. */
    struct net_timer again;
    char *server;  /* The name of the dialled server, or NULL if this side is the server. */
    char *refusal; /* why the peer's certificate was refused, or NULL */
    /* The state of a handshake that runs in jobs. NULL if the handshake runs on the loop or is complete. */
    struct tls_aside *aside;
    /* The certificate may have this IP address in place of `server`. It is empty if only `server` counts. */
    char address[NET_ADDR_TEXT];
};

/* Returns a new reference to the context that replaces `ctx`, or to `ctx` if none does. */
struct net_tls_context *net_tls_newest(struct net_tls_context *ctx);

/* Returns the context's first certificate, or NULL. */
X509 *net_tls_first_certificate(const struct net_tls_context *ctx);

/* Gives `ssl` the context's versions, algorithms and options. Returns false with a sentence in `err`. */
bool tls_set_protocol(struct net_tls_context *ctx, SSL_CTX *ssl, char *err, size_t size);
/* Verifies the peer's chain and name. A refusal is kept in the session, and sets the error of `store`. */
bool tls_verify_peer(struct net_tls *t, X509_STORE_CTX *store);
/* Returns true if the context has no pins, or if the key of `cert` is pinned. `cert` may be NULL. */
bool tls_pins_allow(const struct net_tls_context *ctx, const X509 *cert);

/* One step of OpenSSL's handshake. */
enum net_tls_step net_tls_shake(struct net_tls *t, char *err, size_t err_size);

/* tls_aside.c: a handshake whose peer check may be slow. OpenSSL then runs in jobs, on copies of the input
 * and output. Only the loop reads and writes the socket. */
void tls_aside_begin(struct net_tls *t);
enum net_tls_step tls_aside_handshake(struct net_tls *t, char *err, size_t err_size);
bool tls_aside_write(struct tls_aside *a, slice bytes);
/* Call it when the connection closes. Returns true if a job is still running, whose completion then frees the
 * session. */
bool tls_aside_leave(struct net_tls *t);

/* tls_ticket.c: resumes a client's session only while its certificates are valid. Returns false on failure.
 */
bool tls_ticket_check_expiry(struct net_tls_context *ctx);

/* tls_staple.c */
void tls_staple_use(struct net_tls_context *ctx);
/* Runs the context's peer check. Returns false if it refuses, with the reason in `t->refusal`. */
bool tls_run_peer_check(struct net_tls *t, const STACK_OF(X509) * chain, slice staple);

BIO_METHOD *net_tls_bio_method(void);
/* These read and write the session's underlying transport: the connection's socket, or the outer TLS
 * session. */
ssize_t tls_below_read(struct net_tls *t, void *buf, size_t len);
ssize_t tls_below_write(struct net_tls *t, const void *buf, size_t len);
/* Writes the reason of the last OpenSSL error to `err`, and clears OpenSSL's error queue. */
void net_tls_last_error(char *err, size_t size, const char *fallback);

#endif
