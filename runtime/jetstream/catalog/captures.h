/* captures.h: the only queries of the catalog that any thread may make. Each takes a short lock. */
#ifndef JETSTREAM_CATALOG_CAPTURES_H
#define JETSTREAM_CATALOG_CAPTURES_H

#include <midge/slice.h>

struct meta;
struct stream_config;

/* Returns a hash, other than 0, of the name of the account's stream that captures the subject and sends
 * publish acks; or 0 if there is none. Sets whether the account has JetStream. */
uint32_t meta_find_captor(struct meta *, slice account, slice subject, bool *has_account);

/* Returns whether such a stream has a subject that does not begin with "$". */
bool meta_has_captors(struct meta *, slice account);

/* Returns whether a stream of the account stores a subject of the pattern. A stream that records every inbox
 * does not count: one on ">", or one with a leading wildcard if the pattern begins with an underscore. */
bool meta_stores_replies(struct meta *, slice account, slice pattern);

/* Returns whether the account has JetStream. */
bool meta_has_account(struct meta *, slice account);

/* Copies a stream's configuration, which the caller frees. Returns false, and leaves *out empty, if there is
 * no such stream or an allocation fails. */
bool meta_copy_stream(struct meta *, slice account, slice stream, struct stream_config *out);

/* Returns whether that consumer exists, and has this deliver subject. */
bool meta_delivers_to(struct meta *, slice account, slice stream, slice consumer, slice subject);

#endif
