/* settings.h: where and as whom the client commands connect.
 *
 * A flag wins over its NATS_* variable, and that over the saved context of the `nats` tool. If a flag or a
 * variable names a user, a JWT or a seed, none of the context's credentials are used. A token replaces only
 * the context's user and token, because an auth callout may need it beside a JWT. */
#ifndef SERVER_CLI_SETTINGS_H
#define SERVER_CLI_SETTINGS_H

#include "server/commands/cli/arguments.h"

/* A text that is not set is NULL. */
struct settings {
    const char *urls; /* The server URLs, separated by commas. */
    const char *user, *password, *token, *token_file, *creds, *nkey, *jwt, *seed;
    const char *cert, *key, *ca;
    const char *name;
    const char *inbox_prefix; /* NULL: none was given (connection_inbox_prefix) */
    const char *api_prefix;   /* "$JS.API", or that of a domain or an import */
    /* The prefix was given directly instead of as a domain, so it may lead to another account. */
    bool api_imported;
    bool tls_first;
    /* An environment variable sets the --context's server or a part of its login, perhaps only the password.
     */
    bool overrides_context;
    /* An environment variable names another server or user than the --context does. */
    bool leaves_context;
    int64_t timeout; /* ns */
};

/* Returns the variable's value, or NULL if it is not set or empty. `name` may be NULL. */
const char *settings_variable(const char *name);

/* The flags that every client command takes. */
extern const struct flag connection_flags[];

/* Returns the settings, which the first call reads. That call must be outside any scope. */
const struct settings *settings_get(void);

enum { SETTINGS_CONTEXT_MAX = 1 << 20 }; /* bytes of a context's file */

/* Returns the path of a file in the configuration directory of the `nats` tool. */
const char *settings_path(const char *name);
/* Returns the context name that is stored in this file of the configuration directory, or NULL. */
const char *settings_name_in(const char *file);
/* Returns a context's JSON with its keys in lower case, because the `nats` tool reads them in any case. */
slice settings_lowercase_context_keys(slice json);
/* Returns the name of the context in use, or NULL. */
const char *settings_context_name(void);

#endif
