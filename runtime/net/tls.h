/* tls.h: TLS on a connection, by OpenSSL.
 *
 * A context is made from files once and shared by connections; it is counted, so that a reload can replace it
 * while old connections still use it. The session of one connection belongs to the connection's loop. */
#ifndef NET_TLS_H
#define NET_TLS_H

#include "net/conn.h"

#define NET_TLS_ERROR_MAX 512 /* of a sentence that says why a handshake failed */
/* The one for a peer that speaks something else. */
#define NET_TLS_NO_TLS "tls: first record does not look like a TLS handshake"

/* PEM files: a certificate with those that lead to its authority behind it, and its key. */
struct net_tls_pair {
    const char *cert_file, *key_file;
};

/* An OCSP answer in DER that a server shows beside its certificate, replaced while contexts use it. Counted;
 * any thread. */
struct net_staple;
struct net_staple *net_staple_new(void); /* The result has no OCSP response yet. */
struct net_staple *net_staple_ref(struct net_staple *s);
void net_staple_drop(struct net_staple *s); /* NULL is allowed */
bool net_staple_set(struct net_staple *s, slice der);

/* Looks further into peers whose certificate is valid and whose authority is trusted. */
struct stack_st_X509;
struct net_tls_judge {
    /* `chain`: from the peer's certificate to the authority. false: refused, and why. `staple`: what a server
     * that we have called has shown beside its certificate, if `staples`. */
    bool (*judge)(void *ctx, const struct stack_st_X509 *chain, bool called, slice staple, char *err,
                  size_t err_size);
    void (*free)(void *ctx); /* with the context */
    void *ctx;
    /* Servers must show an answer, and are judged at once. Everybody else is judged in a job, which may take
     * its time. */
    bool staples;
};

struct net_tls_config {
    /* A client is shown the first one that bears the name it asked for (if it asked) and whose signatures it
     * understands; the first of all when none does. */
    const struct net_tls_pair *pairs;
    size_t pair_count;
    const char *ca_file;      /* PEM; NULL: the system's authorities */
    bool verify;              /* demand a client certificate: tls_verify.h */
    bool verify_optional;     /* Ask for a client certificate, and verify it if the client has one. */
    bool dials;               /* it connects, too: servers must show a certificate that bears their name */
    bool insecure;            /* ... or any */
    int min_version;          /* 0: TLS 1.2; 12 or 13 */
    const char *ciphers;      /* OpenSSL list for TLS 1.2; NULL, here and below: what Go's library offers */
    const char *ciphersuites; /* for TLS 1.3 */
    const char *curves;       /* colon-separated groups */
    /* A server that is dialled must have one of these keys, in the form of net_tls_peer_pin. They are copied.
     */
    const slice *pins;
    size_t pin_count;
    uint32_t rate_limit;               /* accepted handshakes a second; more fail at once. 0: no limit */
    struct net_staple *staple;         /* of the first pair; the context takes a reference. NULL: none */
    const struct net_tls_judge *judge; /* copied; the context's from here on, also on failure. NULL: none */
};

/* NULL on failure, with a sentence in err. */
struct net_tls_context *net_tls_context_new(const struct net_tls_config *config, char *err, size_t err_size);
struct net_tls_context *net_tls_context_ref(struct net_tls_context *ctx);
void net_tls_context_drop(struct net_tls_context *ctx); /* NULL is allowed */
/* [any] From here on new sessions of `ctx` are `newer`'s, which is the context's own; old ones go on. */
void net_tls_context_renew(struct net_tls_context *ctx, struct net_tls_context *newer);
/* When the first certificate expires, in seconds of Unix time; 0: unknown. */
int64_t net_tls_context_expiry(const struct net_tls_context *ctx);

/* What the peer showed, after a successful handshake. Slices of DER; valid while the connection lives. */
const char *net_tls_version(const struct net_tls *t); /* "1.3" */
const char *net_tls_cipher(const struct net_tls *t);
/* The peer's leaf certificate in DER, to be freed by the caller; empty when none was shown. */
slice net_tls_peer_der(const struct net_tls *t);
/* That of its certificates in DER, the leaf first, to be freed by the caller; empty behind the last one.
 * `verified`: of the chain up to the authority that is trusted, not of what it has sent. */
slice net_tls_peer_der_at(const struct net_tls *t, bool verified, int i);
/* Lower-case hex SHA-256 of the leaf's SubjectPublicKeyInfo; false when there is none. */
bool net_tls_peer_pin(const struct net_tls *t, char hex[65]);
/* Returns whether the newest settings of `ctx` have no pins, or the key of the peer of `t`, which may be
 * NULL. */
bool net_tls_is_pinned(struct net_tls_context *ctx, const struct net_tls *t);
/* Returns false if the peer's certificate was verified, but the newest settings of `ctx` no longer trust its
 * certificate authority. `ctx` and `t` may be NULL. Signatures are checked only if an authority was removed;
 * an allocation failure then returns false. */
bool net_tls_peer_is_still_trusted(struct net_tls_context *ctx, const struct net_tls *t);
#define NET_TLS_DISTRUSTED "the authority of its certificate is no longer in ca_file"
/* Writes the pin of a certificate in DER, and the hash of all of it in the same form. Returns false if it
 * cannot be read. */
bool net_tls_hash_certificate(slice der, char pin[65], char whole[65]);

/* Between conn.c and tls.c. */
/* server: the name that the peer must have; NULL: we are the server. On a connection that has TLS the new one
 * runs inside it, and owns it. */
struct net_tls *net_tls_new(struct net_conn *c, struct net_tls_context *ctx, slice first, const char *server);
/* What a session without a loop runs on. Both functions return a count or -errno, and must not block. */
struct net_tls_transport {
    struct env *env; /* its wall clock decides whether a certificate has expired */
    ssize_t (*read)(void *ctx, void *buf, size_t len);
    ssize_t (*write)(void *ctx, const void *buf, size_t len);
    void *ctx;
};
/* Creates a client session on a transport, which is copied. With `outer` it runs inside that session and owns
 * it. A judge runs inside the handshake. Returns NULL on allocation failure; `outer` is then still the
 * caller's.
 */
struct net_tls *net_tls_new_on(const struct net_tls_transport *transport, struct net_tls *outer,
                               struct net_tls_context *ctx, const char *server);
void net_tls_free(struct net_tls *t);
void net_tls_move(struct net_tls *t, struct net_conn *to); /* whose pipe it reads and writes from here on */
enum net_tls_step {
    NET_TLS_DONE,
    NET_TLS_WANT_READ,
    NET_TLS_WANT_WRITE,
    NET_TLS_AWAY, /* another thread is at it; net_conn_tls_back follows */
    NET_TLS_FAILED
};
enum net_tls_step net_tls_handshake(struct net_tls *t, char *err, size_t err_size);
bool net_tls_ready(const struct net_tls *t); /* the handshake is done */
/* As env_pipe_read and env_pipe_writev. */
ssize_t net_tls_read(struct net_tls *t, void *buf, size_t len);
ssize_t net_tls_write(struct net_tls *t, const void *buf, size_t len);
/* Decrypted bytes wait inside: the pipe will not report them. */
bool net_tls_pending(const struct net_tls *t);
struct net_timer *net_tls_again_timer(struct net_tls *t);

#endif
