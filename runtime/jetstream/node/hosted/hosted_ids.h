/* hosted_ids.h: saves the message IDs of a file stream's duplicate window in ids.db.
 *
 * With that file, the stream detects a duplicate after a restart even if the original message was removed.
 * A memory stream has no such file. A failed write is logged.
 *
 * Owner thread: the stream's loop. The stream must have an engine. */
#ifndef JETSTREAM_NODE_HOSTED_IDS_H
#define JETSTREAM_NODE_HOSTED_IDS_H

#include "jetstream/node/hosted/hosted_stream.h"

#define HOSTED_IDS_STEP 8192

/* Gives the saved IDs to the engine, before that gets its store. An unreadable file counts as empty. */
void hosted_ids_load(struct hosted_stream *);
/* Call it at the end of each turn. It saves the IDs at most every ten seconds, or at once after the store has
 * lost messages. A replica saves only a window that is too large for its Raft snapshot. The
 * periodic save of more than HOSTED_IDS_STEP IDs takes several turns. */
void hosted_ids_turn(struct hosted_stream *, int64_t now);
/* Replaces the file now if the IDs have changed, or deletes it if none is left. */
void hosted_ids_save(struct hosted_stream *);
/* Abandons a save in steps, if there is one. Call it before the engine is freed. */
void hosted_ids_cancel(struct hosted_stream *);

#endif
