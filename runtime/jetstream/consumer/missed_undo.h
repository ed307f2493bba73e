/* missed_undo.h: corrects a consumer's count of missed messages when a rollback restores evicted messages.
 *
 * missed.c keeps the count, and undo.c the removals that are not durable yet. All functions run on the
 * stream's thread, and cannot fail. */
#ifndef JETSTREAM_CONSUMER_MISSED_UNDO_H
#define JETSTREAM_CONSUMER_MISSED_UNDO_H

#include <stdint.h>

struct consumer;

/* Returns true if the count of missed messages includes the removal that the stream is reporting. The
 * consumer must not have forgotten the message yet. */
bool missed_is_removal_counted(const struct consumer *, uint64_t seq);
void missed_uncount_restored_messages(struct consumer *, uint64_t messages);
/* Logs that the count of missed messages has risen by `messages`, so that a rollback can subtract them. */
void undo_record_missed_messages(struct consumer *, uint64_t messages);

#endif
