/* log_queue_private.h: the thread that writes a log's lines, so that no caller waits for a disk or a log
 * host.
 *
 * Private to the log. Any thread may call these functions, but log_queue_free must be the last call. Lines,
 * changes of the sink and reopenings take effect in the order in which they were queued.
 *
 * At most LOG_QUEUE_BYTES wait. Further lines are dropped, and a line in their place says how many. */
#ifndef BASE_LOG_QUEUE_PRIVATE_H
#define BASE_LOG_QUEUE_PRIVATE_H

#include "base/log_sink_private.h"

#define LOG_QUEUE_BYTES ((size_t)16 << 20)

struct log_queue;

/* Starts the thread, which owns `sink` from then on. Returns NULL on failure, and the sink stays the
 * caller's.
 */
struct log_queue *log_queue_new(struct log_sink *sink);
/* Writes the queued lines, joins the thread, closes the sink and frees the queue. */
void log_queue_free(struct log_queue *q);

/* Copies the line. Never waits for the sink. */
void log_queue_line(struct log_queue *q, const struct log_line *line);
/* Later lines go to `sink`, which the queue then owns. `now` is the template for the queue's own warnings. */
void log_queue_set_sink(struct log_queue *q, struct log_sink *sink, const struct log_line *now);
/* Makes the queue's thread call log_sink_reopen. */
void log_queue_reopen(struct log_queue *q, const struct log_line *now);
/* Waits until everything that is queued has been written, for `ms` at most. */
void log_queue_flush(struct log_queue *q, int ms);
/* Queues the line without allocating, and waits like log_queue_flush. The text is not copied. */
void log_queue_write_fatal_line(struct log_queue *q, const struct log_line *line, int ms);
/* Returns the number of lines that were dropped or could not be written. */
uint64_t log_queue_lost(struct log_queue *q);

#endif
