/* tier.h: turns the block jetstream.tier into a bucket. Any thread may call the functions. */
#ifndef SERVER_WIRING_TIER_H
#define SERVER_WIRING_TIER_H

#include "jetstream/node/node.h"
#include "server/config/options_tier.h"

/* Returns the bucket of a checked block that has a URL, or NULL on allocation failure. The caller owns it.
 * `store_dir` is that of a server, or NULL for a command. */
struct bucket *tier_open_bucket(struct env *, const struct opt_tier *, const char *store_dir, struct log *);
/* Passes the host name, the server name and the volume file's path to the tier service, before the loops
 * start. It reads a file. */
void tier_locate(const struct js_node_options *, slice server_name);
/* Gives the node the block's bucket, or none, at a start or a reload. Logs a failure. */
void tier_follow_options(const struct js_node_options *, const struct opt_tier *, int64_t max_file_store);

#endif
