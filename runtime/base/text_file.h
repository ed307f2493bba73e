/* text_file.h: converts a text file, as an editor has saved it, to UTF-8.
 *
 * Windows puts a byte order mark in front, and saves "Unicode" as UTF-16; this module removes the mark and
 * converts UTF-16. Other bytes are left unchanged and are not validated. The function is pure. */
#ifndef BASE_TEXT_FILE_H
#define BASE_TEXT_FILE_H

#include <midge/slice.h>

struct arena;

/* The error text for -EILSEQ from text_file_decode. */
#define TEXT_FILE_INVALID "not valid UTF-16: it is truncated, or has an unpaired surrogate or a NUL character"

/* Sets *out to the NUL-terminated text, which is a part of `raw` or is allocated in the arena. `raw` must be
 * NUL-terminated. Returns 0, -ENOMEM, or -EILSEQ for UTF-16 that is truncated, or has an unpaired
 * surrogate or a NUL character. */
int text_file_decode(slice raw, struct arena *arena, slice *out);

#endif
