/* clustered_system.h: the requests of operators: leader step-down, removal or evacuation of a server, and the
 * rescue of a meta group that has lost its quorum.
 *
 * Owner thread: the API loop, unless a function names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_SYSTEM_H
#define JETSTREAM_NODE_CLUSTERED_SYSTEM_H

#include "jetstream/api/api.h"
#include "jetstream/cluster/groups/manager.h"
#include "jetstream/node/clustered/clustered.h"

/* [the group's loop] Transfers the group's leadership to a peer that matches the request's placement. Returns
 * false with the failure if there is no such peer, or Raft refuses. */
bool js_clustered_step_down(struct js_cluster *, struct raft_group *, const struct js_step_down_request *,
                            struct js_failure *);
/* Runs a JS_SERVER_REMOVE. A removal completes the task after it is committed, and only one may be in flight.
 * An evacuation keeps the server in the meta group, and completes the task at once. */
void js_clustered_remove_server(struct js_clustered *, struct js_task *);
/* Serves $JS.API.META.RESCUE: lowers the meta group's quorum on this server for five minutes, and replies. */
void js_clustered_rescue(struct js_clustered *, const struct internal_msg *);
/* Handles the committed removal of a server: the meta leader reassigns its assets, and the removed server
 * disables JetStream. The ID 0 means that this server is not the leader any more, and fails a waiting
 * removal. */
void js_clustered_server_removed(struct js_clustered *, raft_id);
/* Enables JetStream again if this server was removed, and the meta group has admitted it since. */
void js_clustered_members_changed(struct js_clustered *);

#endif
