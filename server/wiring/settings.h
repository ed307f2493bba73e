/* settings.h: from options (what the operator wrote) to what the layers below take: client settings,
 * accounts, TLS.
 *
 * Each conversion makes something new and complete or fails with a sentence; nothing running is touched. */
#ifndef SERVER_SETTINGS_H
#define SERVER_SETTINGS_H

#include "client/host.h"
#include "server/process/identity.h"
#include "server/ocsp/ocsp.h"
#include "server/config/options.h"

#define SETTINGS_ERROR_MAX 512

/* What does not come from options. */
struct settings_context {
    const struct server_identity *identity;
    int port, websocket_port, mqtt_port; /* really bound */
    struct ocsp *ocsp;
};

/* Settings that point into the options and own them from here on, also on failure (they are freed then). */
struct client_settings *settings_new(struct options *o, const struct settings_context *ctx,
                                     char err[SETTINGS_ERROR_MAX]);
void settings_free(struct client_settings *s);
/* Free them when no loop can see them any more. */
void settings_retire(struct client_settings *s, struct epoch_reader *r);
static inline const struct options *settings_options(const struct client_settings *s)
{
    return s->owner;
}

/* What a tls block asks for. With OCSP it may take its time. */
struct net_tls_context *settings_tls(struct ocsp *ocsp, enum tls_purpose purpose, const struct opt_tls *t,
                                     char err[SETTINGS_ERROR_MAX]);

/* Why a server would not start with these options, or NULL; the text may be err. */
const char *settings_check(const struct options *o, char err[SETTINGS_ERROR_MAX]);

struct jwt_account_set;
/* In operator mode, the accounts that come from JWTs and not from the configuration file. */
struct settings_jwts {
    /* Sets the accounts, trusted operators and system account of `cfg`. Returns false if out of memory. */
    bool (*describe)(struct jwt_account_set *, int64_t now, struct arena *, struct accounts_config *cfg);
    struct jwt_account_set *set; /* the accounts from JWTs, or NULL */
};
/* Builds the table of accounts and users. See accounts_new for the meaning of `old`. */
struct accounts *settings_accounts(const struct options *o, struct client_host *h, unsigned slots,
                                   uint64_t *last_id, struct accounts *old, struct epoch_reader *r,
                                   struct settings_jwts jwts, char err[SETTINGS_ERROR_MAX]);

#endif
