/* segment_private.h: what the reader and the writer of segments share. */
#ifndef TIER_SEGMENT_PRIVATE_H
#define TIER_SEGMENT_PRIVATE_H

#include "base/crc32c.h"
#include "base/s2.h"
#include "store/format/crypt.h"
#include "tier/segment.h"

enum { INDEX_FORMAT = 2 }; /* In version 1 each chunk is one piece. */

/* Returns the key for the part at an offset. Each object has its own key, so the offset can be the nonce. */
static inline struct crypt_key key_of_part(const struct segment_layout *l, uint64_t at)
{
    struct crypt_key key = {.cipher = (l->flags & SEGMENT_AES) != 0 ? STORE_CIPHER_AES : STORE_CIPHER_CHACHA};
    memcpy(key.seed, l->key, sizeof key.seed);
    put_u64(key.nonce, at);
    return key;
}

#endif
