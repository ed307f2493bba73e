/* tier.h: turns the block jetstream.tier into a bucket. The functions do no I/O, and any thread may call
 * them. */
#ifndef SERVER_WIRING_TIER_H
#define SERVER_WIRING_TIER_H

#include "jetstream/node/node.h"
#include "server/config/options.h"

/* Returns NULL, or a static text that says what is wrong with the block. */
const char *tier_check_options(const struct opt_tier *);
/* Returns the bucket of a checked block that has a URL, or NULL on allocation failure. The caller owns it. */
struct bucket *tier_open_bucket(struct env *, const struct opt_tier *);
/* Gives the node the block's bucket, or none, at a start or a reload. Logs a failure. */
void tier_follow_options(const struct js_node_options *, const struct opt_tier *, int64_t max_file_store);

#endif
