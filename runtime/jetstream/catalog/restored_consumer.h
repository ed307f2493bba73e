/* restored_consumer.h: admits the consumers of a backup to the catalog. Owner thread: the API loop. */
#ifndef JETSTREAM_CATALOG_RESTORED_CONSUMER_H
#define JETSTREAM_CATALOG_RESTORED_CONSUMER_H

#include "jetstream/catalog/catalog.h"

/* Validates a consumer from a backup and creates it, taking the configuration. The limits of the account and
 * the server apply. Rules that a later update can break do not: the stream's own limits, overlaps with its
 * subjects or other filters, and dead-letter loops. Returns NULL with a failure if it is refused. */
struct catalog_consumer *catalog_consumer_restore(struct catalog_stream *, slice name,
                                                  struct consumer_config *, int64_t created,
                                                  struct js_failure *);

#endif
