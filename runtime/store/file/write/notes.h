/* notes.h: how the commits of a file store carry its notes (store/notes.h). Owner thread only. */
#ifndef STORE_FILE_NOTES_H
#define STORE_FILE_NOTES_H

#include "store/file/state/state.h"

/* Returns true if notes need a commit although no record waits. */
bool notes_are_due(const struct file_store *);
/* Moves the waiting notes into the edits that precede a commit's records. With a sync interval it writes
 * them to their file instead. After an error the commit must fail. `bytes` are those of the records. */
enum store_rc notes_take(struct file_store *, size_t bytes, struct storage_edits *ahead);
/* Reports the removal of a message, or of unknown ones if `seq` is 0, before a commit has its record. */
void notes_precede_removal(struct file_store *, uint64_t seq);
/* Makes the next commit write the notes that earlier commits have left out, at most once a second. */
void notes_flush_deferred(struct file_store *, int64_t now);
/* Returns true if the directory may have notes. For a recovery, which precedes store_notes_read. */
bool notes_may_exist(struct file_store *);
/* Returns the edits of notes_take to the next commit, because no job has taken them. */
void notes_put_back(struct file_store *, struct storage_edits *ahead);
/* Reports that the commit has ended. After a failure the waiting notes are dropped. */
void notes_committed(struct file_store *, bool succeeded);
/* With a sync interval: makes the written notes durable in the background. */
void notes_sync_later(struct file_store *);
void notes_free(struct file_store *);

#endif
