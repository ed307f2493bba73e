/* object_private.h: the parts of `midge object`, which uses the format of the NATS client libraries (ADR-20).
 *
 * An object of bucket B is a series of chunks on $O.B.C.<nuid>. Its *record* is JSON with that nuid, the size
 * and the digest, on $O.B.M.<name in base64>. The record is written last, and replaces the earlier one.
 * Results live in the current scope, and a failure ends the process (cli.h).
 *
 * Tests: commands_objects */
#ifndef SERVER_CLI_OBJECT_PRIVATE_H
#define SERVER_CLI_OBJECT_PRIVATE_H

#include "server/commands/cli/bucket.h"

#define OBJECT_ROLLUP SLICE_LIT("NATS/1.0\r\nNats-Rollup: sub\r\n\r\n")

/* ---- record.c ---- */

slice object_record_subject(const char *bucket, slice name);
/* Fails if the record's nuid could name the chunks of other objects. */
slice object_chunk_subject(const char *bucket, slice record);
/* Returns the record with the time at which it was stored, or an empty slice if the object is absent or
 * deleted. */
slice object_find(const char *bucket, slice name);
/* Like object_find, but fails if the object is absent or deleted. */
slice object_find_or_fail(const char *bucket, slice name);
/* Removes the chunks that a record names. */
void object_purge(const char *bucket, slice record);

/* These functions compute a SHA-256 digest, one at a time. object_digest_end returns it in the form that a
 * record has. */
void object_digest_begin(void);
void object_digest_add(slice bytes);
slice object_digest_end(void);

/* ---- put.c and get.c ---- */

void run_object_put(void);
void run_object_get(void);

#endif
