/* nkey_private.h: the parts of nkey.c that xwing.c shares. Private to this directory. */
#ifndef IDENTITY_NKEY_PRIVATE_H
#define IDENTITY_NKEY_PRIVATE_H

#include "identity/nkey.h"
#include <openssl/evp.h>

/* Returns an OpenSSL input parameter, which points to `value`. */
OSSL_PARAM nkey_param(const char *name, slice value);
/* Returns the key pair that the seed determines, which the caller frees, or NULL. */
EVP_PKEY *nkey_generate(const char *algorithm, slice seed);
bool nkey_derive_public_key(const struct nkey_seed *, struct nkey_public *);

#endif
