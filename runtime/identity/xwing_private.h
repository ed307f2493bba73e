/* xwing_private.h: the format "xkv2" of xkey.h, for X-Wing keys. `own` is this side's raw seed. The functions
 * return false if OpenSSL fails or lacks the algorithms, or if the input is not authentic. */
#ifndef IDENTITY_XWING_PRIVATE_H
#define IDENTITY_XWING_PRIVATE_H

#include "identity/nkey_text.h"

bool xwing_derive_public_key(const uint8_t own[CODEC_NKEY_KEY], struct nkey_public *out);
/* Writes plain.len + XKEY_X_WING_MORE bytes to `to`. */
bool xwing_seal(const uint8_t own[CODEC_NKEY_KEY], const struct nkey_public *peer, slice plain, uint8_t *to);
/* `sealed` must have at least XKEY_X_WING_MORE bytes, and `to` needs room for sealed.len bytes. */
bool xwing_open(const uint8_t own[CODEC_NKEY_KEY], const struct nkey_public *peer, slice sealed, uint8_t *to);

#endif
