/* clustered_restored.h: makes a stream that was restored on this server known to the cluster.
 *
 * The stream's other replicas catch up from this server. Its consumers are not in the table yet, so this
 * server requests each from the meta leader, with its initial state, every second until the table has
 * it.
 *
 * The meta leader does not know when a restore ends, so it assigns the consumers that clients ask for
 * meanwhile. This server refuses them with "stream not found" and has them deleted. After the stream has
 * opened, it does so for the names of the backup's consumers until the table has those.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_RESTORED_H
#define JETSTREAM_NODE_CLUSTERED_RESTORED_H

#include "jetstream/node/clustered/clustered.h"
#include "jetstream/node/requests/requests.h"

struct clustered_restored {
    struct clustered_restored_consumer *consumers; /* The list of restored consumers that the table lacks. */
    struct net_timer timer;
    /* The Raft group names of the streams that stay offline, because their restore has left no message of the
     * backup on any replica. Each value is the allocated name. */
    struct names unrestored;
};

/* The subject on which the meta leader receives requests to assign a restored consumer. */
#define CLUSTERED_CREATE_CONSUMER "$SYS.JSC.CONSUMER.ASSIGNMENT.CREATE"

/* Handles each stage of a restore that runs on this server. Sets the failure to abort the restore. */
void js_clustered_on_restore(const struct js_restore_report *, struct js_failure *);
/* Must be called for every change of a consumer. Returns true if a restore refuses that consumer; the caller
 * must then not apply the change. Stops requesting a restored consumer once it has appeared in the table, so
 * that a later deletion is not undone. */
bool js_clustered_restore_intercepts(struct js_clustered *, const struct meta_change *);
/* Requests the consumers of a stored stream that an earlier process has restored, and runs the stream when
 * the table has them. */
void js_clustered_resume_restore(struct js_clustered *, const struct asset_stream *);
/* Keeps a replicated stream offline whose restore has left no message of the backup on any replica. The
 * stream is not deleted, because this volume may have been rolled back to before the restore finished. */
void js_clustered_keep_unrestored_offline(struct js_account *, slice stream, int64_t created);
bool js_clustered_is_restore_incomplete(const struct js_clustered *, const struct stream_assignment *);
/* Call it when the stream or restore with that creation time has left this server. A later turn runs the
 * assignment that has waited for the name, if the table has one. */
void js_clustered_name_freed(struct js_account *, slice stream, int64_t created);
/* Drops the repeated requests, when the API loop stops. */
void js_clustered_drop_restored(struct js_clustered *);

#endif
