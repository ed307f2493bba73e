/* deletions.h: reads the file `deletions`, in which releases up to 0.7.0 recorded deleted accounts. A line is
 * the operator's request and the records of its accounts:
 *
 *     REQUEST ACCOUNT:CUTOFF:SERIAL ACCOUNT:CUTOFF:SERIAL ...
 *
 * An even SERIAL means that the account's JWT was pushed again after the deletion. The function is pure. */
#ifndef SERVER_DELETIONS_H
#define SERVER_DELETIONS_H

#include <midge/slice.h>

/* Returns 0, or a negative errno that ends the reading. The slices point into the file's text. */
typedef int (*deletions_fn)(void *ctx, slice account, slice request, bool is_restored);

/* Calls `fn` for each well-formed record, and returns its last result. */
int deletions_read(slice text, deletions_fn fn, void *ctx);

#endif
