/* clustered_meta.h: connects the table of assignments (clustered.h) to the meta group.
 *
 * It applies committed entries and snapshots to the table, saves a snapshot about once a minute, and keeps
 * the leader's state while this server leads. Each change of the table goes to js_clustered_run.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_META_H
#define JETSTREAM_NODE_CLUSTERED_META_H

#include "jetstream/cluster/groups/manager.h"
#include "jetstream/node/clustered/clustered.h"

/* The meta group's callbacks. Their context is a struct js_clustered. */
extern const struct js_meta_upper js_clustered_upper;

/* Creates the empty table, before the meta group starts. Returns false on allocation failure. */
bool js_clustered_open_table(struct js_clustered *);
/* Stops the snapshots and frees the leader's state. The table stays until js_clustered_free. */
void js_clustered_close_table(struct js_clustered *);
/* On the meta leader, gives groups that lack peers the servers that have become available since the last
 * call. Call it periodically. */
void js_clustered_use_new_servers(struct js_clustered *);
/* Returns the assignments as requests must see them: on the meta leader they include its proposals. Do not
 * keep the result across turns. */
const struct meta_engine *js_clustered_table(const struct js_clustered *);

#endif
