/* history.h: what a stream remembers of messages that it may no longer have, for the snapshots of its group:
 * the last message id, the ids of the duplicate window, and how far each source has been read.
 *
 * Owner thread: the stream's. The stream must be ready. */
#ifndef JETSTREAM_STREAM_HISTORY_H
#define JETSTREAM_STREAM_HISTORY_H

#include "jetstream/stream/stream.h"

/* A snapshot carries no ids of a larger duplicate window. An id takes about 18 bytes. */
#define STREAM_HISTORY_IDS_MAX 500000

/* Appends the last message id and the duplicate window. That includes the ids of stored messages, which a
 * later entry may remove. */
void stream_history_write(const struct stream *, struct byte_buf *);
/* Sets the history to that of sequence `last`, which the store has reached. `bytes` come from
 * stream_history_write; if they are empty, the stream keeps what it knows itself. Returns false if the
 * bytes are malformed. */
bool stream_history_read(struct stream *, slice bytes, uint64_t last);

/* Returns true if the position of every configured source is known. */
bool stream_knows_positions(const struct stream *);
/* Takes a source's position from a snapshot that ends at `as_of`, unless a later one is known. Ignores names
 * that are not tracked. */
void stream_restore_position(struct stream *, slice name, uint64_t seq, slice identity, uint64_t as_of);

/* Returns the timestamp of the stream's last message, even if that is gone, or STORE_TIME_NONE. A replica
 * that has caught up never saw a removed message, and knows the time only from the snapshot. */
int64_t stream_last_time(const struct stream *);
void stream_restore_last_time(struct stream *, int64_t ts);

/* Appends the content of sources.db as of the last durable message, and returns true, if the file is to be
 * written now. A start finds newer positions in the messages, so that is urgent only when one of those was
 * removed. */
bool stream_positions_to_save(struct stream *, bool at_once, int64_t now, struct byte_buf *out);

#endif
