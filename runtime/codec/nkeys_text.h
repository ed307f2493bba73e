/* codec/nkeys_text.h: between nkeys.c, its grammar (grammar/nkeys.re) and identity/nkey_text.c. */
#ifndef CODEC_NKEYS_TEXT_H
#define CODEC_NKEYS_TEXT_H

#include <midge/slice.h>

/* Base32 without padding: writes at most cap bytes, returns how many there are; 0 when a character is none of
 * base32 (CR and LF are skipped) or when they are more than cap. */
size_t codec_base32_decode(slice text, uint8_t *out, size_t cap);

/* Decodes base32 into at most `cap` bytes. Returns the length before the checksum, or 0 if that is wrong. */
size_t codec_nkey_decode_checked(slice text, uint8_t *out, size_t cap);
/* Puts the checksum after the n bytes of `raw`, writes all to `text` in base32, and returns its length. */
size_t codec_nkey_encode_checked(uint8_t *raw, size_t n, char *text);

#endif
