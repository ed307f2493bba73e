/* bulk_removal.h: a removal that is a part of one change, but too large for one turn: that of a rollup, or of
 * stream_trim.
 *
 * A stream has at most one, and continues it in its turns. Until it ends:
 *  1. The stream stores nothing, so a start after a crash repeats the removal. stream_keeps_up is false, and
 *     a writer that does not check it completes the removal in one call.
 *  2. The stream's replies wait, so a publisher sees the whole rollup after its ack.
 *  3. A replica applies no entry and saves no snapshot.
 * A step is repeated after an allocation failure. Any other failure ends the removal as a failed write.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_BULK_REMOVAL_H
#define JETSTREAM_STREAM_BULK_REMOVAL_H

#include "jetstream/stream/stream.h"

bool stream_is_removing(const struct stream *);
/* Completes the removal, if there is one, in one call. After STORE_NO_MEMORY the removal is still pending. */
enum store_rc stream_finish_removal(struct stream *);

#endif
