/* stamp_tags.h: reads the tags of an account JWT that select subjects for stamps (delivery/stamp.h). */
#ifndef IDENTITY_STAMP_TAGS_H
#define IDENTITY_STAMP_TAGS_H

#include "codec/bytes.h"

#define STAMP_TAG "stamp_publisher:"

/* Returns whether the tag names a subject that gets stamps. If so, sets *subject, without validating it. */
static inline bool stamp_parse_subject_from_jwt_tag(slice tag, slice *subject)
{
    const slice prefix = SLICE_LIT(STAMP_TAG);
    if (!bytes_equal_folded(slice_first(tag, prefix.len), prefix))
        return false;
    *subject = slice_from(tag, prefix.len);
    return true;
}

#endif
