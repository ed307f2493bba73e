/* backup.h: a stream with its consumers as one stream of bytes, and back.
 *
 * What is written is what the Go server writes since 2.15: an S2 stream of an archive ("NATSARC1",
 * state.json, consumers, messages, an end mark). What is read is that, and the tar archives of servers before
 * (docs/internals/storage.md). A backup is never encrypted, even if the store is.
 *
 * Writing pulls: each backup_next appends a piece and holds at most one batch of messages. Reading pushes:
 * pieces of any size go to restore_feed, which holds at most one entry of the archive. A restore builds the
 * stream in a folder of its own and moves it to its place when it is complete and synced; until then, and
 * after any error, there is nothing there. Owner: the stream's thread; calls may block on the disk. */
#ifndef STORE_BACKUP_H
#define STORE_BACKUP_H

#include "store/consumer/consumer_state.h"
#include "store/file_store.h"

#define BACKUP_PIECE (1u << 20) /* archive bytes in a piece, about */
/* The limits of the writer and the reader, in bytes. A document is state.json or a consumer, which has about
 * 61 bytes for each pending message. */
#define BACKUP_ENTRY_MAX    (64u << 20) /* a message or an amendment */
#define BACKUP_DOCUMENT_MAX (1u << 30)

/* ---- writing ---- */

struct backup_consumer {
    slice name;
    slice config; /* its configuration, a JSON object without Created and Name */
    const struct consumer_state *state;
};

struct backup;

/* Begins a backup of the store's present state. If one of its messages is removed before it has been read,
 * the backup *follows* the store to its newest message instead, and is the state of that moment. *Amendments*
 * then list what was removed after it had been written. `consumers` is lent until backup_free. */
enum store_rc backup_new(struct store *, const struct backup_consumer *consumers, size_t count, int64_t now,
                         struct backup **out);
/* Sets a function that appends the stream's present sources.db, and returns the time of its last message. It
 * is called now, and for each amendment. Call this before backup_next. */
typedef int64_t backup_history_fn(void *ctx, struct byte_buf *sources);
void backup_set_history(struct backup *, backup_history_fn *, void *ctx);
bool backup_follows(const struct backup *);
/* Returns the number of messages in the state that the backup describes so far. */
uint64_t backup_messages(const struct backup *);
/* Returns the bytes of messages between two amendments. */
static inline uint64_t backup_amend_every(const struct store_state *announced)
{
    return announced->bytes / 8 + UINT64_C(8) * BACKUP_PIECE;
}
/* Continues on the store that holds the same messages now, because the stream may get a tier meanwhile. */
void backup_set_store(struct backup *, struct store *);
/* Appends the next piece to `out`, and sets *end after the last one. Returns STORE_TOO_MANY if the store
 * changes faster than the backup follows, and STORE_TOO_LARGE if a document exceeds its limit. */
enum store_rc backup_next(struct backup *, struct byte_buf *out, bool *end);
/* Returns a text that names that document, its size and the limit; or NULL. It is valid until backup_free. */
const char *backup_why(const struct backup *);
void backup_free(struct backup *);

/* ---- restoring ---- */

/* Takes the oldest messages of an archive in place of the disk. `finish` gets the stream's directory. */
struct restore_outlet {
    enum store_rc (*take)(struct restore_outlet *, const struct store_msg *);
    enum store_rc (*remove)(struct restore_outlet *, uint64_t first, uint64_t last);
    enum store_rc (*finish)(struct restore_outlet *, const char *dir);
};

struct restore_options {
    struct restore_outlet *outlet; /* for what the archive announces beyond `local_max` bytes; or NULL */
    uint64_t local_max;
    struct file_store_options store; /* of the new stream; `dir` is where it goes in the end */
    const char *staging;             /* folder to build it in, on the same disk; what lies there is removed */
    slice account;                   /* for error texts */
    bool for_memory;                 /* `admit` gets the bytes as a memory store counts them */
    /* If set, messages whose TTL has ended are restored too, so that the stream writes their delete markers.
     */
    bool has_delete_markers;
    /* The totals, false refuses them: those that the archive states, before anything is stored, and again
     * whenever what it holds turns out to be more. Of an old backup (`msgs` is 0) the bytes of its files so
     * far, before each is written. May be NULL. */
    bool (*admit)(void *ctx, uint64_t msgs, uint64_t bytes);
    void *ctx;
};

struct restore;

enum store_rc restore_new(const struct restore_options *, struct restore **out);
/* Any number of bytes. An error is final: restore_why says it in the Go server's words. */
enum store_rc restore_feed(struct restore *, slice bytes);
/* The bytes have ended: check that all is there, sync, move it to its place. STORE_OK: file_store_open and
 * consumer_store_open find it there. STORE_INVALID: a stream is there already. */
enum store_rc restore_finish(struct restore *);
/* Returns whether the backup has brought the positions of sources. */
bool restore_has_sources(const struct restore *);
/* Returns how many of the admitted bytes go to the outlet. */
uint64_t restore_diverted(const struct restore *);
const char *restore_why(const struct restore *);
/* Without a restore_finish that went well nothing is left. */
void restore_free(struct restore *);

#endif
