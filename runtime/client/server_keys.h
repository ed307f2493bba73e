/* server_keys.h: the keys with which this server signs and encrypts its requests to auth callout services.
 *
 * The Ed25519 key is the server's ID. A post-quantum key is made at its first use, in about half a
 * millisecond. A key never changes and lives until server_keys_free. Any thread may call the functions. */
#ifndef CLIENT_SERVER_KEYS_H
#define CLIENT_SERVER_KEYS_H

#include "client/host.h"

struct server_key {
    struct nkey_seed seed;
    slice public, id; /* These point into the buffers below. */
    char public_room[NKEY_TEXT_MAX], id_room[NKEY_ID_MAX];
};

/* These return the signing key or the curve key of that algorithm, or NULL if OpenSSL cannot make it. */
const struct server_key *server_key(struct client_host *h, enum nkey_alg alg);
const struct server_key *server_xkey(struct client_host *h, enum nkey_alg alg);
/* Frees the keys after the loops have ended. */
void server_keys_free(struct client_host *h);

#endif
