/* notes.h: writes the notes of a file store as part of its commits. Notes are records that the stream keeps
 * beside its messages, such as the IDs of removed messages (store/notes.h). Owner thread only. */
#ifndef STORE_FILE_NOTES_H
#define STORE_FILE_NOTES_H

#include "store/file/state/state.h"

/* Returns true if notes need a commit although no record waits. */
bool notes_are_due(const struct file_store *);
/* Moves the waiting notes into the edits that precede a commit's records. With a sync interval it writes
 * them to their file instead. After an error the commit must fail. `bytes` are those of the records. */
enum store_rc notes_take(struct file_store *, size_t bytes, struct storage_edits *ahead);
/* Call this before the removal of message `seq` (0: of unknown messages) is committed. If waiting notes may
 * concern that message, the next commit must write them. */
void notes_precede_removal(struct file_store *, uint64_t seq);
/* Makes the next commit write the notes that earlier commits have left out, at most once a second. */
void notes_flush_deferred(struct file_store *, int64_t now);
/* Returns true if the store's directory has files notes.N, or cannot be listed. Recovery uses this before
 * store_notes_read has run. */
bool notes_may_exist(struct file_store *);
/* Returns the edits of notes_take to the next commit, because no job has taken them. */
void notes_put_back(struct file_store *, struct storage_edits *ahead);
/* Reports that the commit has ended. After a failure the waiting notes are dropped. */
void notes_committed(struct file_store *, bool succeeded);
/* With a sync interval: makes the written notes durable in the background. */
void notes_sync_later(struct file_store *);
void notes_free(struct file_store *);

#endif
