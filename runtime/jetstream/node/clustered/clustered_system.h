/* clustered_system.h: the requests of operators: removal or evacuation of a server,
 * and the rescue of a meta group that has lost its quorum.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_SYSTEM_H
#define JETSTREAM_NODE_CLUSTERED_SYSTEM_H

#include "jetstream/node/clustered/clustered.h"

struct clustered_system {
    struct js_task *task; /* the request that waits until `server` has left the meta group; or NULL */
    raft_id server;
};

/* Runs a JS_SERVER_REMOVE. A removal completes the task after it is committed, and only one may be in flight.
 * An evacuation keeps the server in the meta group, and completes the task at once. */
void js_clustered_remove_server(struct js_clustered *, struct js_task *);
/* Serves $JS.API.META.RESCUE: lowers the meta group's quorum on this server for five minutes, and replies. */
void js_clustered_rescue(struct js_clustered *, const struct internal_msg *);
/* Handles the committed removal of a server: the meta leader reassigns its assets, and the removed server
 * disables JetStream. The ID 0 means that this server is not the leader any more, and fails a waiting
 * removal.
 * `was_current` is what js_stored_is_current returned when the entry was applied. */
void js_clustered_server_removed(struct js_clustered *, raft_id, bool was_current);
/* Enables JetStream again if this server was removed, and the meta group has admitted it since. */
void js_clustered_members_changed(struct js_clustered *);
/* Closes or opens this server's streams after the server was excluded from the cluster or admitted again. */
void js_clustered_exclusion_changed(void *clustered);
/* Notes and logs the old name of a renamed server while it is a member, and otherwise forgets it. */
void js_clustered_note_old_name(struct js_clustered *, slice name);
/* [meta leader] Returns whether a member replies to Raft heartbeats. The `online` flag is too slow: it stays
 * set for minutes after a server has lost power or hung. */
bool js_clustered_member_responds(struct js_clustered *, raft_id);

#endif
