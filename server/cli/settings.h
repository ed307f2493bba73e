/* settings.h: where and as whom the client commands connect.
 *
 * A flag wins over its NATS_* variable, and that over the saved context of the `nats` tool. If a flag or a
 * variable names any credentials, none of the context's are used. */
#ifndef SERVER_CLI_SETTINGS_H
#define SERVER_CLI_SETTINGS_H

#include "server/cli/arguments.h"

/* A text that is not set is NULL. */
struct settings {
    const char *urls; /* with commas between them */
    const char *user, *password, *token, *creds, *nkey, *jwt, *seed;
    const char *cert, *key, *ca;
    const char *name, *inbox_prefix;
    const char *api_prefix; /* "$JS.API", or that of a domain or an import */
    bool api_imported;      /* the prefix was given as such, so it may lead to another account */
    bool tls_first;
    int64_t timeout; /* ns */
};

/* The flags that every client command takes. */
extern const struct flag connection_flags[];

/* Returns the settings, which the first call reads. That call must be outside any scope. */
const struct settings *settings_get(void);

#endif
