/* repair_meta.h: what `midge store repair` does about a stream's meta.inf whose checksum fails. One thread.
 *
 * Tests: test_store_tool */
#ifndef STORE_TOOL_REPAIR_META_H
#define STORE_TOOL_REPAIR_META_H

#include "server/commands/store/tree.h"

/* Gives an encrypted stream's meta.inf the right meta.sum, in the overlay alone. Its cipher authenticates the
 * document, so a damaged one still fails to open. Returns false if the stream is not encrypted, or on an
 * error. */
bool repair_encrypted_sum(struct tree *, const struct tree_stream *);
/* Removes the limits from the document of an unencrypted stream, because one wrong digit would remove
 * messages for good. Appends a text such as "max_msgs 7" for each to `lifted`. Returns false on allocation
 * failure. */
bool repair_lift_limits(struct byte_buf *json, struct byte_buf *lifted);

#endif
