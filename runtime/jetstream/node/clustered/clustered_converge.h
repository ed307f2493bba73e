/* clustered_converge.h: migrates streams and consumers. A migration changes the members of a Raft group,
 * one step at a time, until they are the desired peers of its assignment. Moving and scaling are both
 * migrations.
 *
 * Every replica tracks the migration, and the group's leader takes the steps that
 * assignments/converge.h chooses.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_CONVERGE_H
#define JETSTREAM_NODE_CLUSTERED_CONVERGE_H

#include "jetstream/node/clustered/clustered.h"

void js_converge_on_change(struct js_clustered *, const struct meta_change *);
/* Handles JS_EVENT_MEMBERS_DIFFER. `consumer` is empty for the stream's group. */
void js_converge_request(struct js_account *, slice stream, slice consumer);
/* Handles a message on $SYS.JSC.`what`. Returns false if it is none of this module's. */
bool js_converge_receive(struct js_clustered *, slice what, slice body);
/* Records a peer's last sequence (peer_state.h). Returns false if no migration has that token. */
bool js_converge_on_reply(struct js_clustered *, slice token, slice body);
/* Returns false unless `body` queries the state of this server's replica. Otherwise the stream's loop sends
 * the reply, if the stream is ready. */
bool js_converge_on_query(struct js_clustered *, const struct asset_stream *, slice reply, slice body);
/* Adds the field `desired` to `cluster`, a complete JSON object of a stream's info, if the stream migrates.
 */
void js_converge_add_info(struct js_clustered *, slice account, slice stream, struct codec_out *cluster);
/* Adds the field `desired` to the complete JSON info of the task's consumer, if the consumer migrates. */
void js_converge_add_consumer_info(struct js_clustered *, const struct js_task *, struct codec_out *info);
/* Stops all migrations and scheduled reopens, when the API loop stops. */
void js_converge_end(struct js_clustered *);
/* [after the loops have ended] Frees the migrations. */
void js_converge_free(struct js_clustered *);

#endif
