/* ocsp.h: certificates that were taken back (docs/spec/accounts-auth.md, 27 and 28).
 *
 * The server shows beside its own certificate what the authority says of it ("stapling"), and asks the
 * authorities about those of its peers. Both are built into the TLS contexts that are made with it: a staple
 * is renewed at half its time, a peer is judged during its handshake in a job.
 *
 * OpenSSL lets no client show a staple, so a route or gateway that comes in is asked about at its authority.
 */
#ifndef SERVER_OCSP_H
#define SERVER_OCSP_H

#include "server/ocsp/ocsp_cache.h"
#include "server/system/server_info.h"

struct ocsp;

/* Whose connections a context is for. */
enum tls_purpose {
    TLS_OF_CLIENTS,
    TLS_OF_WATCHERS, /* monitoring */
    TLS_OF_ROUTES,
    TLS_OF_GATEWAYS,
    TLS_OF_LEAFS,
    TLS_OF_HUBS, /* this server is the leaf */
};

struct ocsp_config {
    struct server_info *info;
    /* [the first loop] The server's certificate was revoked, and the configuration wants it to end then. */
    void (*revoked)(void *ctx);
    void *ctx;
};

struct ocsp *ocsp_new(const struct ocsp_config *config);
void ocsp_free(struct ocsp *o); /* when no context of it is left; NULL is fine */

/* [the control thread] What contexts are made by from here on; those of clients that were made before are
 * replaced when the new ones are in force, or the new ones are given up. */
void ocsp_take(struct ocsp *o, const struct options *options);
void ocsp_settle(struct ocsp *o, const struct options *in_force); /* NULL: given up */

/* All contexts of this purpose have been made anew by this reload. */
void ocsp_replaced(struct ocsp *o, enum tls_purpose purpose);
const char *ocsp_kind(enum tls_purpose p); /* "Client" */

/* What a context of this purpose needs beside its files: config->staple (to be dropped) and ->judge. May ask
 * the authority, and then takes its time. false: it may not be used without an answer and there is none. `o`
 * NULL: nothing. */
bool ocsp_equip(struct ocsp *o, enum tls_purpose purpose, const struct opt_tls *t,
                struct net_tls_config *config, struct net_tls_judge *judge, char *err, size_t err_size);

/* [the first loop] */
void ocsp_start(struct ocsp *o, struct net_loop *loop);
void ocsp_stop(struct ocsp *o);

/* [any] About the answers that are kept; false: none are, or no certificate is asked about. */
bool ocsp_counts(struct ocsp *o, struct ocsp_cache_counts *counts);

#endif
