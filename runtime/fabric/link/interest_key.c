#include "fabric/link/interest_key.h"

#include "base/array.h"
#include "base/must.h"
#include "codec/bytes.h"

#include <stdlib.h>

void interest_key_make(struct interest_key *key, enum codec_fabric_dialect dialect,
                       const struct codec_fabric_interest *in)
{
    const slice fields[] = {in->origin, in->account, in->subject, in->queue};
    const size_t count = countof(fields);
    const size_t first = dialect == CODEC_ROUTE ? 0 : dialect == CODEC_GATEWAY ? 1 : 2;
    size_t size = 0;
    for (size_t i = first; i < count; i++)
        size += fields[i].len + 1;
    key->allocated = size > sizeof key->room ? must_malloc(size) : NULL;
    uint8_t *at = size > sizeof key->room ? key->allocated : key->room;
    key->text = slice_make(at, size - 1); /* without the space after the last field */
    for (size_t i = first; i < count; i++) {
        bytes_copy(at, fields[i].ptr, fields[i].len);
        at += fields[i].len;
        *at++ = ' ';
    }
}

void interest_key_free(struct interest_key *key)
{
    free(key->allocated);
}

void interest_prefetch(const struct sid_map *subs, const struct sublist *sublist,
                       enum codec_fabric_dialect dialect, const struct codec_fabric_interest *in)
{
    struct interest_key key;
    interest_key_make(&key, dialect, in);
    sid_map_prefetch(subs, key.text);
    sublist_prefetch(sublist, in->subject);
    interest_key_free(&key);
}
