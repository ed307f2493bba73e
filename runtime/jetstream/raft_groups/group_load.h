/* group_load.h: opens the files of a Raft group on another thread, for a later js_group_open on its shard.
 *
 * The caller makes sure that no other code opens the group meanwhile. Owner: the shard's loop, except for
 * js_group_load_run. */
#ifndef JETSTREAM_CLUSTER_GROUP_LOAD_H
#define JETSTREAM_CLUSTER_GROUP_LOAD_H

#include "jetstream/raft_groups/manager.h"

struct js_group_load;
struct storage;

/* Prepares a load and copies the configuration, of which `account`, `upper` and `ctx` are not used.
 * Returns NULL on failure, and while a group of the loop is being closed, because that may have the same
 * directory. */
struct js_group_load *js_group_load_new(struct js_cluster *, unsigned loop, const struct js_group_config *,
                                        struct storage *);
/* [any one thread] Creates or recovers the files. Blocks. */
void js_group_load_run(struct js_group_load *);
/* Offers the result: the next js_group_open of this group, which must have the same configuration, gets
 * the files or the error. Does nothing if the load has not run. */
void js_group_load_offer(struct js_group_load *);
/* Withdraws the offer and frees the load, which may be NULL. If js_group_open did not take the files, it
 * closes them, and removes them if they are new. */
void js_group_load_free(struct js_group_load *);

#endif
