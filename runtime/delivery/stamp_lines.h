/* stamp_lines.h: finds, removes and writes the header line that names a publisher (stamp.h).
 *
 * The functions keep no state, and may run on any thread. They accept malformed header blocks, because the
 * server passes those on to subscribers. */
#ifndef DELIVERY_STAMP_LINES_H
#define DELIVERY_STAMP_LINES_H

#include <midge/memory.h>

#define STAMP_HEADER "Midge-Publisher"

/* A user with a longer name gets no header. */
enum { STAMP_NAME_MAX = 1024 };

/* Returns whether any client library might find the publisher's header in this block, or in these lines. */
bool stamp_is_in_headers(slice hdr);

/* Returns the header's value for a user, which the caller frees, or NULL for an empty or too long name. The
 * name is escaped, so that it cannot end in a remark such as " (leaf node)". `remark` may be empty. */
char *stamp_value_new(slice name, const char *remark);

/* Removes the first line from *rest, and returns it without its CR LF. */
slice stamp_take_line(slice *rest);
/* Appends the header lines up to the first empty one, leaving out the publisher's header. Then appends that
 * header with `value`, unless `value` is empty. */
void stamp_copy_headers_replacing_stamp(struct codec_out *out, slice lines, slice value);

void stamp_put_name(struct codec_out *out, slice name);

#endif
