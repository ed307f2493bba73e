/* notes.h: a side log of a file store, in which the owner keeps records (notes) that it derives from the
 * messages.
 *
 * The store does not interpret notes. It writes them in its next commit, before that commit's records and
 * with the same fsync. So a crash can keep a note without the message that followed it, but never the
 * reverse. With a sync interval that holds for a kill, and a power cut can take the last interval's notes.
 *
 * A note that the owner can derive from a stored message is *deferrable*. Large commits leave such notes out,
 * and so need no journal. The notes are written, in their order, with the next note of the other kind, before
 * the removal of one of their messages, or by the next maintenance.
 *
 * The owner shortens the log by starting a new file with a checkpoint. The log has at most two files.
 * docs/internals/file-formats.md has the bytes.
 *
 * Only for file stores, on the owner's thread. Call store_notes_read before the other functions.
 *
 * Tests: test_store_notes */
#ifndef STORE_NOTES_H
#define STORE_NOTES_H

#include "store/format/bytes.h"
#include "store/store.h"

#define NOTES_PREFIX "notes."

enum notes_state {
    NOTES_NONE,  /* the store has no log */
    NOTES_OPEN,  /* the log takes notes */
    NOTES_STALE, /* the log may describe changes that were undone: start a new one before the next append */
};

struct notes_status {
    enum notes_state state;
    uint64_t bytes;          /* The size of the newest file, including the notes that wait for a commit. */
    uint64_t previous_bytes; /* The size of the previous file, or 0. */
    bool lags;               /* the files may lack deferrable notes of durable messages */
};
struct notes_status store_notes_status(struct store *);

/* Calls `fn` with the notes of each commit, oldest first, up to the first torn or damaged one. Blocks on the
 * disk. Returns the first error of `fn` or of the disk, and the log is then stale. */
typedef enum store_rc (*store_notes_fn)(void *ctx, slice notes);
enum store_rc store_notes_read(struct store *, store_notes_fn fn, void *ctx);

/* Starts a file whose first notes are `checkpoint`. It replaces the older files, except the newest one if
 * `continues`, which needs an open log. Returns false on allocation failure, and the log is then stale. */
bool store_notes_start(struct store *, slice checkpoint, bool continues);
/* Copies a note into an open log. Returns false and changes nothing on allocation failure. */
bool store_note(struct store *, slice note);
/* Works like store_note for a deferrable note of the message `seq`, which is stored or is the next one. */
bool store_note_deferrable(struct store *, slice note, uint64_t seq);
/* Discards the notes that were added since notes_status.bytes was `bytes`. If a commit has taken them, the
 * log becomes stale. */
void store_notes_retract(struct store *, uint64_t bytes);
/* Counts the waiting notes as a change of the store, so that a commit writes them even without a record. */
void store_notes_flush(struct store *);
/* Makes an open log stale. A failed write does that too. */
void store_notes_invalidate(struct store *);
/* Removes the files of a stale log in the background, unless a commit may still write them. */
void store_notes_remove(struct store *);

#endif
