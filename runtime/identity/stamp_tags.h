/* stamp_tags.h: the tags of an account's JWT that choose the subjects of delivery/stamp.h. Pure. */
#ifndef IDENTITY_STAMP_TAGS_H
#define IDENTITY_STAMP_TAGS_H

#include "codec/bytes.h"

#define STAMP_TAG "stamp_publisher:"

/* Returns whether a JWT's tag names a subject that gets stamps, and then sets the unvalidated *subject. */
static inline bool stamp_tag_read(slice tag, slice *subject)
{
    const slice prefix = SLICE_LIT(STAMP_TAG);
    if (!bytes_equal_folded(slice_first(tag, prefix.len), prefix))
        return false;
    *subject = slice_from(tag, prefix.len);
    return true;
}

#endif
