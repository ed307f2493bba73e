/* Suggests the key that a mistyped one resembles. */
#include "base/spelling.h"
#include "server/config/options_read_private.h"

slice opt_nearest(const struct opt_block *block, slice key)
{
    struct spelling s = spelling_of(key);
    slice name;
    for (size_t i = 0; i < block->count; i++) {
        for (size_t k = 0; (name = opt_key_name(&block->keys[i], k)).len > 0; k++)
            spelling_offer(&s, name);
    }
    return s.nearest;
}
