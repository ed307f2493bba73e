/* captures.h: the only query of the catalog that any thread may make. It takes a short lock, and cannot
 * fail. */
#ifndef JETSTREAM_CATALOG_CAPTURES_H
#define JETSTREAM_CATALOG_CAPTURES_H

#include <midge/slice.h>

struct meta;

/* Returns whether a stream of the account captures the subject and sends publish acks. */
bool meta_captures(struct meta *, slice account, slice subject);

#endif
