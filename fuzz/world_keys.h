/* world_keys.h: the JWTs and the TLS of fuzz_world.c, which a mutation could not produce.
 *
 * All keys are fixed. An account and its user are named by a letter: a, b, s (system), y (bystander) or k
 * (witness). Single-threaded. The functions abort on failure. */
#ifndef FUZZ_WORLD_KEYS_H
#define FUZZ_WORLD_KEYS_H

#include "store/format/bytes.h"

#include <openssl/ssl.h>

/* Returns the part of a configuration that has the operator, a full resolver and all accounts. It is static.
 */
const char *keys_operator_config(void);
/* Returns the static bearer JWT of an account's user. */
const char *keys_user(char account);
/* Return a JWT with these `nats` claims, of account b and of its user. In the claims "%" and a letter stand
 * for that account's public key. The caller frees the JWT. */
char *keys_sign_account(slice claims);
char *keys_sign_user(slice claims);

/* Returns the static path of a file with a key and a self-signed certificate for the first two servers. */
const char *keys_certificate_file(void);
/* Returns a TLS client that reads and writes memory. The caller frees it. */
SSL *keys_tls_client(void);
/* Gives it received bytes, and appends what it has decrypted to `plain`. */
void keys_tls_receive(SSL *, slice bytes, struct byte_buf *plain);
/* Encrypts the text if the handshake is complete, and appends all that the client has to send to `out`. */
void keys_tls_send(SSL *, slice text, struct byte_buf *out);

#endif
