/* missed_undo.h: takes an eviction out of a consumer's count of missed messages if a failed write undoes it.
 *
 * missed.c keeps the count, and undo.c the removals that are not durable yet. All functions run on the
 * stream's thread, and cannot fail. */
#ifndef JETSTREAM_CONSUMER_MISSED_UNDO_H
#define JETSTREAM_CONSUMER_MISSED_UNDO_H

#include <stdint.h>

struct consumer;

/* Returns true if the count of missed messages includes the removal that the stream is reporting. The
 * consumer must not have forgotten the message yet. */
bool missed_count_includes_message(const struct consumer *, uint64_t seq);
void missed_subtract_restored(struct consumer *, uint64_t messages);
/* Records that the count of missed messages has risen by this number, in case of a rollback. */
void undo_record_missed_messages(struct consumer *, uint64_t messages);

#endif
