/* ocsp_private.h: the state and helpers of ocsp.h, which defines the terms and threads. Private to this
 * directory. */
#ifndef SERVER_OCSP_PRIVATE_H
#define SERVER_OCSP_PRIVATE_H

#include "server/http_client/http_client.h"
#include "server/ocsp/ocsp.h"
#include <openssl/x509.h>

struct staple_watch;

struct ocsp {
    struct ocsp_config config;
    struct env *env;
    struct log *log;
    pthread_mutex_t lock;

    /* The next three fields are settings, and belong to the control thread. */
    enum opt_ocsp_mode mode;
    char *url;              /* overrides the responder of certificates; or NULL */
    char *store_dir;        /* NULL: staples are not saved */
    _Atomic int64_t skew_s; /* The clock skew, in seconds, that is tolerated in stapled responses. */

    struct staple_watch *watches; /* the stapled certificates; under the lock */
    /* Counts the calls of ocsp_configure, to tell old staples from new ones. */
    uint64_t generation;
    struct net_loop *loop; /* NULL: not started */
    struct net_timer staple_timer, save_timer;
    atomic_bool saving;
    struct ocsp_cache *cache;
    _Atomic int64_t save_ns;
};

/* Returns the certificate's subject for the log, which the caller frees. */
char *ocsp_subject(X509 *cert);

/* A query about `cert`. It goes to `url` or, if that is NULL, to each responder that the certificate names.
 * With `post`, HTTP POST is tried before GET. */
struct ocsp_query {
    X509 *cert, *issuer;
    const char *url;
    double timeout_s;
    bool post;
    /* Optional. If it returns false, with a reason in `why`, the next OCSP responder is asked. */
    bool (*accepts)(void *ctx, slice response, char why[HTTP_ERROR_MAX]);
    void *ctx;
};
/* [pool job or control thread] Blocks until a responder replies. Returns the DER response, which the caller
 * frees, or a slice with a NULL pointer and a message in `err`. */
slice ocsp_query(struct ocsp *o, const struct ocsp_query *ask, char *err, size_t err_size);

/* ocsp_staple.c: obtains the status of the first certificate of `t`, and schedules its renewal. *out gets a
 * reference to the staple, or NULL if none is needed. Returns false with a message in `err` on failure. */
bool staple_new(struct ocsp *o, enum tls_purpose purpose, const struct opt_tls *t, struct net_staple **out,
                char *err, size_t err_size);
/* Stops renewing the previous client staples if the new options are `in_force`, and otherwise the new
 * staples. */
void staples_commit(struct ocsp *o, bool in_force);
/* Stops renewing all staples. */
void staples_free(struct ocsp *o);
/* [first loop] Sets the timer for the next renewal. */
void staples_arm(struct ocsp *o);

/* ocsp_peers.c: fills `out` with a verifier of peer certificates, which the TLS context frees. If `staples`
 * is set (routes and gateways), an outbound connection's peer must staple a response, and `rules` is ignored.
 */
void peer_verifier_new(struct ocsp *o, enum tls_purpose purpose, const struct opt_ocsp_peer *rules,
                       bool staples, struct net_tls_judge *out);

/* ocsp_events.c: [any thread] these make the first loop publish an advisory about a rejected peer, and about
 * the invalid certificate `link` of its chain. `kind` must be static; `reason` is copied. */
void ocsp_advise_reject(struct ocsp *o, const char *kind, X509 *peer, const char *reason);
void ocsp_advise_invalid_link(struct ocsp *o, X509 *peer, X509 *link, const char *reason);
/* Writes the certificate's fingerprint, its key in the cache. Returns false on allocation failure. */
bool ocsp_key(X509 *cert, char key[OCSP_KEY_CHARS + 1]);

#endif
