/* hosted_schedules.h: saves the next firing time of a file stream's schedules in the Go server's sched.db.
 *
 * After a restart, the messages alone do not always determine those times. Memory streams and streams without
 * allow_msg_schedules have no such file. A failed write is logged.
 *
 * Owner thread: the stream's loop. The stream must have an engine, but for hosted_schedules_write. */
#ifndef JETSTREAM_NODE_HOSTED_SCHEDULES_H
#define JETSTREAM_NODE_HOSTED_SCHEDULES_H

#include "jetstream/node/hosted/hosted_stream.h"

struct byte_buf;

/* Gives the saved times to the engine, before that gets its store. An unreadable file counts as empty. */
void hosted_schedules_load(struct hosted_stream *);
/* Call it at the end of each turn. It saves the times at most every two minutes. */
void hosted_schedules_turn(struct hosted_stream *, int64_t now);
/* Initializes the buffer with the file's content, or empty if there is nothing to save yet. The stream must
 * still have its store. Pass the buffer to hosted_schedules_write. */
void hosted_schedules_encode(struct hosted_stream *, struct byte_buf *);
/* Replaces the file unless the buffer is empty, and frees the buffer. The store may be closed by then. */
void hosted_schedules_write(struct hosted_stream *, struct byte_buf *);

#endif
