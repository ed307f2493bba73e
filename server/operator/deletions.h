/* deletions.h: the accounts that were deleted from a directory resolver, so that they do not come back from a
 * server that missed the deletion, or from `resolver_preload`.
 *
 * An account's record has the operator's signed request, which lets another server verify it, and two
 * numbers:
 *
 *     cutoff   JWTs of the account that were issued up to this Unix second are covered.
 *     serial   Odd: they are deleted. Even: a push has restored the account since.
 *
 * Of two records for one account, the one with the greater cutoff wins, and then the one with the greater
 * serial. In the file and between servers, the records of one request form one line:
 *
 *     REQUEST ACCOUNT:CUTOFF:SERIAL ACCOUNT:CUTOFF:SERIAL ...
 *
 * The set does no I/O and verifies no request. It keeps the latest DELETIONS_MAX records, and a search takes
 * linear time. A zeroed set is empty. One thread may use it at a time. */
#ifndef SERVER_DELETIONS_H
#define SERVER_DELETIONS_H

#include "identity/jwt.h"
#include <midge/memory.h>

enum { DELETIONS_MAX = 16384 };

struct deletion {
    char account[CODEC_NKEY_PUBLIC];
    int64_t cutoff, serial;
    struct jwt_text *request;
};

struct deletions {
    struct deletion *list; /* oldest first; each holds a reference to its request */
    size_t count, room;
    bool dirty; /* a record has changed; the owner resets it */
};

void deletions_free(struct deletions *);

/* Returns whether a JWT of the account that was issued at that second is deleted. */
bool deletions_cover(const struct deletions *, slice account, int64_t issued);
/* Records a deletion that was requested from this server. Returns false on allocation failure. */
bool deletions_add(struct deletions *, slice account, int64_t cutoff, struct jwt_text *request);
/* Records that a push has restored the account, if it was deleted. */
void deletions_restore(struct deletions *, slice account);
/* Stores a record from a file or another server, if it wins over the account's existing record. Returns
 * whether it was stored. */
bool deletions_merge(struct deletions *, const struct deletion *);

/* Appends the line that begins with record *at, without a line feed, and advances *at past its records. */
void deletions_write_line(const struct deletions *, size_t *at, struct codec_out *);
/* Removes the request from the front of a line and returns it. */
slice deletions_read_request(slice *line);
/* Removes the next record from the front of a line, and fills in all but its request. Returns false at the
 * end of the line or at a malformed record. */
bool deletions_read_record(slice *line, struct deletion *);
/* Returns a hash of all records, by which servers compare their sets. */
uint64_t deletions_hash(const struct deletions *);

#endif
