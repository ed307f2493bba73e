/* xkey.h: encrypts and decrypts messages with XKeys, the X25519 and X-Wing NKeys (docs/spec/accounts-auth.md,
 * section 2). `peer` is the other side's encoded public key. `own` is this side's raw seed, of the same
 * algorithm.
 *
 * For X25519 the caller supplies the random nonce. A call takes 0.1 ms, or 1 ms with X-Wing, so make it in a
 * pool job. xkey_seal and xkey_open return NULL on success, or a static error text in the Go library's
 * wording. */
#ifndef IDENTITY_XKEY_H
#define IDENTITY_XKEY_H

#include <midge/memory.h>
#include <midge/nkeys.h>

enum { XKEY_NONCE = 24, XKEY_MORE = 4 + XKEY_NONCE + 16 }; /* bytes that sealing adds */

enum { XKEY_X_WING_MORE = 3560 }; /* The bytes that encryption with an X-Wing key adds to a message. */
#define XKEY_X_WING_VERSION "xkv2"

size_t xkey_overhead(slice peer);
/* Encrypts `plain` for `peer` and writes plain.len + xkey_overhead(peer) bytes to `to`. Returns NULL, or an
 * error text. */
const char *xkey_seal(const uint8_t own[CODEC_NKEY_KEY], slice peer, const uint8_t nonce[XKEY_NONCE],
                      slice plain, uint8_t *to);
/* Decrypts a message from `peer` into `to`, which has room for sealed.len bytes, and sets `*len`. */
const char *xkey_open(const uint8_t own[CODEC_NKEY_KEY], slice peer, slice sealed, uint8_t *to, size_t *len);

#endif
