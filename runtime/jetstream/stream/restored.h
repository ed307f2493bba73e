/* restored.h: what a stream does after a repair has changed the middle of its store (store/repair.h).
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_RESTORED_H
#define JETSTREAM_STREAM_RESTORED_H

#include <stdint.h>

struct stream;

/* Makes the consumers count their pending messages again, and the stream look for its schedules again. */
void stream_messages_restored(struct stream *, int64_t now);

#endif
