/* ocsp.h: checks certificates for revocation by OCSP (docs/spec/accounts-auth.md, sections 27 and 28).
 *
 * With stapling, the server attaches the responder's signed status to its own certificate, and renews it
 * after half of its remaining validity. With peer verification, a background job queries the responder about
 * a peer's certificate during the handshake. Both are built into a TLS context by ocsp_setup_tls. OpenSSL
 * lets no TLS client send a staple, so the server queries the responder about an inbound route or gateway.
 *
 * Threads: the control thread, which creates and reloads the server, calls the functions that are not marked.
 * A reload calls ocsp_configure, creates its TLS contexts, and then calls ocsp_commit.
 *
 * Tests: client_js_ocsp */
#ifndef SERVER_OCSP_H
#define SERVER_OCSP_H

#include "server/ocsp/ocsp_cache.h"
#include "server/config/server_info.h"

struct ocsp;

/* The connections that a TLS context is for. */
enum tls_purpose {
    TLS_OF_CLIENTS,
    TLS_OF_MONITORING, /* the HTTPS monitoring port */
    TLS_OF_ROUTES,
    TLS_OF_GATEWAYS,
    TLS_OF_LEAFS,
    TLS_OF_HUBS,     /* outbound leaf connections */
    TLS_OF_RESOLVER, /* requests to an account server */
};

struct ocsp_config {
    struct server_info *info;
    /* [first loop, or the control thread] Called when the server's certificate is not in good standing and
     * the configuration requires a shutdown. */
    void (*revoked)(void *ctx);
    void *ctx;
};

/* config->info must outlive the result. */
struct ocsp *ocsp_new(const struct ocsp_config *config);
/* Saves the cache and frees `o`, after all its TLS contexts are gone. NULL is allowed. */
void ocsp_free(struct ocsp *o);

/* Copies the settings with which ocsp_setup_tls builds contexts from now on. */
void ocsp_configure(struct ocsp *o, const struct options *options);
/* Ends a start or reload. With the options now in force, it stops renewing the staples of the previous client
 * contexts and configures the cache, which may block. With NULL, the reload has failed, and it drops the new
 * staples. */
void ocsp_commit(struct ocsp *o, const struct options *in_force);

/* Stops renewing the previous staples of this purpose, after a reload has replaced all its contexts. */
void ocsp_replaced(struct ocsp *o, enum tls_purpose purpose);
/* Returns the static name of the purpose in the log, such as "Client". */
const char *ocsp_kind(enum tls_purpose p);

/* Adds stapling and peer verification to `config`, as the options and `t` require. The caller drops the
 * reference in config->staple, and `judge` is storage that must live as long as `config`. It may block for a
 * responder. Returns false with a message in `err` on allocation failure, or if a required staple is
 * unavailable at startup. Does nothing if `o` is NULL. */
bool ocsp_setup_tls(struct ocsp *o, enum tls_purpose purpose, const struct opt_tls *t,
                    struct net_tls_config *config, struct net_tls_judge *judge, char *err, size_t err_size);

/* [first loop] Start and stop the timers that renew staples and save the cache. */
void ocsp_start(struct ocsp *o, struct net_loop *loop);
void ocsp_stop(struct ocsp *o);

/* [any] Stores the cache's statistics. Returns false if the cache is off. */
bool ocsp_counts(struct ocsp *o, struct ocsp_cache_counts *counts);

#endif
