/* header_lines.h: splits a block of headers into lines the way that client libraries do.
 *
 * Code that filters headers must see every line that a receiver would see. Any thread may call the function.
 */
#ifndef BASE_HEADER_LINES_H
#define BASE_HEADER_LINES_H

#include <midge/slice.h>
#include <string.h>

/* Takes the next line off `rest`, and returns it without its end. A bare LF ends a line too. */
static inline slice header_lines_next(slice *rest)
{
    const uint8_t *lf = rest->len == 0 ? NULL : memchr(rest->ptr, '\n', rest->len);
    slice line = lf == NULL ? *rest : slice_first(*rest, (size_t)(lf - rest->ptr));
    *rest = slice_from(*rest, lf == NULL ? line.len : line.len + 1);
    if (line.len > 0 && line.ptr[line.len - 1] == '\r')
        line.len--;
    return line;
}

/* Streams and permission checks read a line after a bare LF as part of the previous header's value. Code that
 * copies headers must therefore never turn that line into a header of its own. */
static inline bool header_line_follows_bare_lf(slice block, slice line)
{
    return line.ptr > block.ptr && (line.ptr - block.ptr < 2 || line.ptr[-2] != '\r');
}

#endif
