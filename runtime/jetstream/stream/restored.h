/* restored.h: what a stream does after a repair has changed the middle of its store (store/repair.h), and
 * after it has been created from a backup.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_RESTORED_H
#define JETSTREAM_STREAM_RESTORED_H

#include <stdbool.h>
#include <stdint.h>

struct stream;

/* Makes the consumers count their pending messages again, and the stream look for its schedules again. */
void stream_messages_restored(struct stream *, int64_t now);
/* Makes a replicated interest stream or work queue keep its messages, on any leader, until its present
 * durables have their groups. The stream then removes the acknowledged ones; a work queue with one replica
 * does so at once. Call it when a backup's consumers have joined. Returns false on allocation failure. */
bool stream_await_assignments(struct stream *);

#endif
