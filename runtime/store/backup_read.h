/* backup_read.h: splits the bytes of a backup into its parts, and checks a backup without a store.
 *
 * The bytes are untrusted and may arrive in pieces of any size. A reader holds one entry and one amendment,
 * within the limits of backup.h. An error is final. A reader belongs to one thread, and does no I/O.
 * docs/internals/file-formats.md has the format. */
#ifndef STORE_BACKUP_READ_H
#define STORE_BACKUP_READ_H

#include "base/s2.h"
#include "store/format/bytes.h"
#include "store/store.h"

/* The types of the skippable S2 chunks that hold an amendment. */
enum { BACKUP_CHUNK_PART = 0xb6, BACKUP_CHUNK_LAST = 0xb7 };

/* Each callback may be NULL, and ends the reading if it fails. Its slices are valid during the call. */
struct backup_sink {
    void *ctx;
    /* Reports the stream's state: first, and again with each amendment. `sources` is a sources.db or empty.
     */
    enum store_rc (*state)(void *ctx, const struct store_state *, slice sources);
    enum store_rc (*consumer)(void *ctx, slice name, slice json);
    enum store_rc (*message)(void *ctx, const struct store_msg *);
    /* Reports sequences that the stream no longer had at an amendment. */
    enum store_rc (*removed)(void *ctx, uint64_t first, uint64_t last);
    /* Gets all bytes of a version 1 backup, instead of the other callbacks. */
    enum store_rc (*tar)(void *ctx, slice bytes);
};

enum backup_form { BACKUP_UNKNOWN, BACKUP_ARCHIVE, BACKUP_TAR };

/* Zeroed memory is a reader without callbacks, which only checks. */
struct backup_reader {
    struct backup_sink sink;
    /* The caller may read these. The states have only `msgs`, `bytes`, `first`, `last` and `last_ts`. */
    enum backup_form form;
    struct store_state announced; /* The stream's state when the backup began. */
    struct store_state state;     /* The stream's state after the latest amendment. */
    uint64_t messages;            /* The messages read so far, including those that an amendment removes. */
    /* The reason for an error, in the Go server's words. A callback may set it. */
    char why[256];

    struct s2_reader s2;
    /* These buffer an incomplete S2 chunk, an incomplete entry and an incomplete amendment. */
    struct byte_buf packed, plain, amendment;
    uint64_t fed, next;
    bool has_state, awaits_amendment, ended;
};

enum store_rc backup_reader_feed(struct backup_reader *, slice bytes);
/* Checks that the backup is complete. Of version 1 it checks only the compression. */
enum store_rc backup_reader_finish(struct backup_reader *);
void backup_reader_free(struct backup_reader *);
/* Sets `why` and returns `rc`. */
enum store_rc backup_reader_fail(struct backup_reader *, enum store_rc rc, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

/* Returns whether an entry with that name and sequence may have so many bytes. Otherwise writes the reason.
 */
enum { BACKUP_WHY_MAX = 256 };
bool backup_entry_fits(slice name, uint64_t seq, uint64_t size, char why[BACKUP_WHY_MAX]);

/* Returns whether a client can have published to the subject. Any other subject could forge protocol
 * lines. */
bool backup_is_subject(slice);

#endif
