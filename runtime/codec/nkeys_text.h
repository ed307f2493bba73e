/* nkeys_text.h: declarations shared by nkeys.c, grammar/nkeys.re and identity/nkey_text.c. */
#ifndef CODEC_NKEYS_TEXT_H
#define CODEC_NKEYS_TEXT_H

#include <midge/slice.h>

/* Base32 without padding: writes at most cap bytes, returns how many there are; 0 when a character is none of
 * base32 (CR and LF are skipped) or when they are more than cap. */
size_t codec_base32_decode(slice text, uint8_t *out, size_t cap);

/* Decodes base32 into at most `cap` bytes. Returns the length without the CRC, or 0 for invalid input. */
size_t codec_nkey_decode_with_crc(slice text, uint8_t *out, size_t cap);
/* Appends the checksum to the n bytes of `raw`, and writes both to `text` in base32. Returns the length. */
size_t codec_nkey_encode_with_crc(uint8_t *raw, size_t n, char *text);

#endif
