/* captures.h: the only queries of the catalog that any thread may make. Each takes a short lock. */
#ifndef JETSTREAM_CATALOG_CAPTURES_H
#define JETSTREAM_CATALOG_CAPTURES_H

#include <midge/slice.h>

struct catalog;
struct consumer_config;
struct stream_config;

/* Returns a hash, other than 0, of the name of the account's stream that captures the subject and sends
 * publish acks; or 0 if there is none. Sets whether the account has JetStream. */
uint32_t catalog_find_capturing_stream(struct catalog *, slice account, slice subject, bool *has_account);

/* Returns whether an account's stream that sends PubAcks has a subject that does not begin with "$". */
bool catalog_has_capturing_streams(struct catalog *, slice account);

/* Returns whether a stream of the account stores a subject of the pattern. Streams that capture all inboxes
 * do not count: those on ">", and those with a leading wildcard if the pattern begins with an underscore. */
bool catalog_would_capture_replies(struct catalog *, slice account, slice pattern);
bool catalog_stores_subject(struct catalog *, slice account, slice subject);

/* These count the stored streams that have not opened yet, whose subjects the catalog may lack. */
void catalog_adjust_unrecovered_streams(struct catalog *, bool is_unrecovered);
bool catalog_has_unrecovered_streams(struct catalog *);

bool catalog_has_account(struct catalog *, slice account);

/* Copies a stream's configuration, which the caller frees. Returns false, and leaves *out empty, if there is
 * no such stream or an allocation fails. */
bool catalog_copy_stream(struct catalog *, slice account, slice stream, struct stream_config *out);

/* Returns whether the consumer exists. It then copies its configuration, which the caller frees. After an
 * allocation failure the copy is empty, and so has no filters. */
bool catalog_copy_consumer(struct catalog *, slice account, slice stream, slice consumer,
                           struct consumer_config *out);

bool catalog_stream_removes_acked(struct catalog *, slice account, slice stream);

#endif
