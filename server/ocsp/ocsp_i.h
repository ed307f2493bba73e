/* ocsp_i.h: what the files of server/ocsp share; nobody else includes it. */
#ifndef SERVER_OCSP_I_H
#define SERVER_OCSP_I_H

#include "server/http/http_client.h"
#include "server/ocsp/ocsp.h"
#include <openssl/x509.h>

struct staple_watch;

struct ocsp {
    struct ocsp_config config;
    struct env *env;
    struct log *log;
    pthread_mutex_t lock;

    /* what the configuration says; the control thread's */
    enum opt_ocsp_mode mode;
    char *url;       /* of the responder, or NULL */
    char *store_dir; /* NULL: staples are not kept */

    struct staple_watch *watches; /* under the lock */
    uint64_t generation;
    struct net_loop *loop; /* NULL: not started */
    struct net_timer staple_timer, save_timer;
    atomic_bool saving;
    struct ocsp_cache *cache;
    _Atomic int64_t save_ns;
};

/* "subject" as the log has it, to be freed; never NULL but when out of memory. */
char *ocsp_subject(X509 *cert);

/* The answer of the first responder that has one; empty: none, and why. `post`: POST before GET. The
 * responder is `url` or those of the certificate. */
struct ocsp_ask {
    X509 *cert, *issuer;
    const char *url;
    double timeout_s;
    bool post;
};
slice ocsp_ask(struct ocsp *o, const struct ocsp_ask *ask, char *err, size_t err_size);

/* ocsp_staple.c: the server's own certificate. */
bool staple_new(struct ocsp *o, enum tls_purpose purpose, const struct opt_tls *t, struct net_staple **out,
                char *err, size_t err_size);
/* Those of clients that are replaced go, or the new ones. */
void staples_settle(struct ocsp *o, bool in_force);
void staples_free(struct ocsp *o);
void staples_arm(struct ocsp *o); /* [the first loop] */

/* ocsp_peers.c: those of others. `staples`: as routes and gateways do. */
bool peers_judge_new(struct ocsp *o, enum tls_purpose purpose, const struct opt_ocsp_peer *rules,
                     bool staples, struct net_tls_judge *out);

/* ocsp_events.c: [job] told in the system account. `reason` NULL: never. */
void ocsp_tell_reject(struct ocsp *o, const char *kind, X509 *peer, const char *reason);
void ocsp_tell_link(struct ocsp *o, X509 *peer, X509 *link, const char *reason);
/* The fingerprint by which the cache knows it. */
void ocsp_key(X509 *cert, char key[OCSP_KEY_CHARS + 1]);

#endif
