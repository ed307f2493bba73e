/* stamp_lines.h: finds, removes and writes the header line that names a publisher (stamp.h).
 *
 * The functions keep no state, and may run on any thread. They accept malformed header blocks, because the
 * server passes those on to subscribers. */
#ifndef DELIVERY_STAMP_LINES_H
#define DELIVERY_STAMP_LINES_H

#include <midge/memory.h>

#define STAMP_HEADER "Midge-Publisher"

/* A user with a longer name gets no stamp. */
enum { STAMP_NAME_MAX = 1024 };

/* Returns whether any client library might find a stamp in `hdr`, which is a header block or some lines. */
bool stamp_is_in_headers(slice hdr);

/* Returns the user's name, followed by `remark`, such as "(leaf node)" or "". The name is escaped, so that it
 * cannot imitate a remark. The caller frees the result. An empty or too long name gives NULL. */
char *stamp_value_new(slice name, const char *remark);

/* Removes the first line from *rest, and returns it without its CR LF. */
slice stamp_next_header_line(slice *rest);
/* Appends the header lines up to the first empty one, without any stamp. Then appends a stamp with `value`,
 * unless `value` is empty. */
void stamp_replace_in_headers(struct codec_out *out, slice lines, slice value);

void stamp_put_escaped_name(struct codec_out *out, slice name);

#endif
