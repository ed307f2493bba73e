/* captures.h: the only queries of the catalog that any thread may make. Each takes a short lock. */
#ifndef JETSTREAM_CATALOG_CAPTURES_H
#define JETSTREAM_CATALOG_CAPTURES_H

#include <midge/slice.h>

struct catalog;
struct consumer_config;
struct stream_config;

/* Finds the account's stream that captures the subject and sends PubAcks. Returns a nonzero hash of its name,
 * or 0 if there is none. Sets `*has_account` to whether the account has JetStream. */
uint32_t catalog_find_capturing_stream(struct catalog *, slice account, slice subject, bool *has_account);

/* Returns whether any stream of the account sends PubAcks and has a subject that does not start with "$". */
bool catalog_has_capturing_streams(struct catalog *, slice account);

/* Returns whether a stream of the account has a subject that overlaps the pattern. Catch-all subjects do not
 * count, as no inbox could avoid them: ">", and a leading wildcard if the pattern begins with "_". */
bool catalog_would_capture_replies(struct catalog *, slice account, slice pattern);
bool catalog_stores_subject(struct catalog *, slice account, slice subject);

/* Adds 1 (true) or -1 (false) to the count of unopened streams. The catalog may not know their subjects. */
void catalog_adjust_unopened_count(struct catalog *, bool is_unrecovered);
bool catalog_has_unopened_streams(struct catalog *);

bool catalog_has_account(struct catalog *, slice account);

/* Copies a stream's configuration, which the caller frees. Returns false, and leaves *out empty, if there is
 * no such stream or an allocation fails. */
bool catalog_copy_stream(struct catalog *, slice account, slice stream, struct stream_config *out);

/* Returns whether the consumer exists, and if so copies its configuration to *out, which the caller frees.
 * After an allocation failure the copy is empty, and so has no filters. */
bool catalog_copy_consumer(struct catalog *, slice account, slice stream, slice consumer,
                           struct consumer_config *out);

bool catalog_does_stream_remove_on_ack(struct catalog *, slice account, slice stream);

#endif
