/* dial_private.h: the parts of opening a connection: URLs, TLS and credentials. Private to this directory. */
#ifndef SERVER_CLI_DIAL_PRIVATE_H
#define SERVER_CLI_DIAL_PRIVATE_H

#include "server/commands/cli/cli.h"

#include <midge/info.h>

struct net_tls_context;

struct server_url {
    const char *host;
    uint16_t port;
    bool tls;
    slice user, password; /* a user without a password is a token */
    const char *shown;    /* without credentials */
};

/* Fails if the text is not a URL of NATS over TCP. */
struct server_url dial_parse_url(slice text);
/* Returns the TLS context of the settings, which lives until the process exits. Nothing may be sent
 * through one that does not verify the server. */
struct net_tls_context *dial_tls(bool verifies);
/* Returns the CONNECT line that answers this INFO. */
slice dial_connect_line(const struct server_url *url, const struct codec_info *info, bool secured);

#endif
