/* Applies an account's subject mappings to a message. */
#include "account/mapping.h"
#include "delivery/delivery.h"

#include "base/array.h"

#include <stdlib.h>

slice delivery_mapped(struct delivery *d, const struct share *share, slice subject, unsigned depth)
{
    struct codec_out *text = &d->levels[depth].mapped;
    if (share == NULL || share->mappings == NULL)
        return subject;
    text->len = 0;
    switch (account_mappings_apply(share->mappings, subject, delivery_random64(d), text)) {
    case MAPPING_DONE:
        return codec_out_ok(text) ? codec_out_slice(text) : SLICE_EMPTY;
    case MAPPING_LOST:
        return SLICE_EMPTY;
    default:
        return subject;
    }
}
