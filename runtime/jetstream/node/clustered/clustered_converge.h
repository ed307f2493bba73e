/* clustered_converge.h: migrates streams and consumers. A migration changes the members of a Raft group, one
 * step at a time, until they are the desired peers of its assignment. Moving and scaling are both migrations.
 *
 * Every replica tracks the migration, and the group's leader takes the steps that
 * cluster/metagroup/converge.h chooses.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_CONVERGE_H
#define JETSTREAM_NODE_CLUSTERED_CONVERGE_H

#include "jetstream/node/clustered/clustered.h"

/* Starts, wakes or ends the migration of the asset that a committed change concerns. */
void js_converge_on_change(struct js_clustered *, const struct meta_change *);
/* Records a peer's last sequence (peer_state.h). Returns false if no migration has that token. */
bool js_converge_on_reply(struct js_clustered *, slice token, slice body);
/* Returns false unless `body` queries the state of this server's replica. Otherwise the stream's loop sends
 * the reply, if the stream is ready. */
bool js_converge_on_query(struct js_clustered *, const struct asset_stream *, slice reply, slice body);
/* Returns a description of a stream's current step, valid for this turn, and sets *type to its kind. Returns
 * NULL if the stream is not migrating or this server does not lead it. */
const char *js_converge_status(const struct js_clustered *, slice account, slice stream, const char **type);
/* Adds the field `desired` to `cluster`, a complete JSON object of a stream's info, if the stream migrates.
 */
void js_converge_add_info(const struct js_clustered *, slice account, slice stream,
                          struct codec_out *cluster);
/* Stops all migrations and scheduled reopens, when the API loop stops. */
void js_converge_end(struct js_clustered *);
/* [after the loops have ended] Frees the migrations. */
void js_converge_free(struct js_clustered *);

#endif
