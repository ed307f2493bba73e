/* clustered_restored.h: makes a stream that was restored on this server known to the cluster.
 *
 * The stream's other replicas catch up from this server. Its consumers are not in the table yet, so this
 * server requests each from the meta leader, with its initial state, every five seconds until the table has
 * it.
 *
 * The meta leader does not know when a restore ends, so it assigns the consumers that clients ask for
 * meanwhile. This server refuses them with "stream not found" and has them deleted. After the stream has
 * opened, it does so for the names of the backup's consumers until the table has those.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_RESTORED_H
#define JETSTREAM_NODE_CLUSTERED_RESTORED_H

#include "jetstream/node/clustered/clustered.h"
#include "jetstream/node/recovery/load.h"

/* The subject on which the meta leader receives those requests. */
#define CLUSTERED_CREATE_CONSUMER "$SYS.JSC.CONSUMER.ASSIGNMENT.CREATE"

/* Lets a restored, open stream join its Raft group, and requests its consumers. The caller keeps the list. */
void js_clustered_restored(struct js_clustered *, struct js_account *, slice stream,
                           const struct found_consumer *);
/* Takes every change of a consumer. Returns true if a restore refuses that consumer; the caller must then not
 * apply the change. Stops requesting a restored consumer once the table has had it, so that its deletion
 * lasts. */
bool js_clustered_restore_intercepts(struct js_clustered *, const struct meta_change *);
/* Appends the body of such a request, which is compressed if it has the state. After an allocation failure
 * codec_out_ok is false. */
void js_clustered_put_consumer(struct codec_out *, const struct asset_stream *,
                               const struct found_consumer_info *, bool with_state);
/* Delays an assignment until an older stream or restore of that name has left this server. Then calls
 * js_clustered_run, if the assignment is still current. */
void js_clustered_await_end(struct js_clustered *, const struct meta_change *);
/* Drops the repeated requests and delayed assignments, when the API loop stops. */
void js_clustered_drop_restored(struct js_clustered *);

#endif
