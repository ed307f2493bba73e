/* tls_apply.h: the server's TLS settings and certificate rules, for a session that another library runs.
 *
 * The thread that makes the handshake calls these functions. A context's peer check (struct net_tls_judge)
 * runs inside the handshake. */
#ifndef NET_TLS_APPLY_H
#define NET_TLS_APPLY_H

#include "net/tls.h"

struct ssl_ctx_st;

/* Makes the one client session of `ssl` use the versions, ciphers, certificate, authorities and pins of
 * `ctx`, and verify its peer as `server`. The result only holds the state of the verification, and does no
 * I/O. The caller frees it with net_tls_free when it no longer uses that session. Returns NULL on failure,
 * with a sentence in `err`. */
struct net_tls *net_tls_apply(struct net_tls_context *ctx, struct ssl_ctx_st *ssl, struct env *env,
                              const char *server, char *err, size_t err_size);

/* Returns why the peer's certificate was refused, or NULL. `t` may be NULL. */
const char *net_tls_refusal(const struct net_tls *t);

#endif
