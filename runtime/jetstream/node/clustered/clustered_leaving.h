/* clustered_leaving.h: tells the cluster that a server is about to stop or was evacuated, so that it
 * gets nothing new. The meta leader also moves the ephemeral consumers off a server that is about to stop.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_LEAVING_H
#define JETSTREAM_NODE_CLUSTERED_LEAVING_H

#include "jetstream/node/clustered/clustered.h"

struct clustered_leaving {
    struct net_timer timer;
    /* Set while ephemeral consumers are moving away, so that the server should not stop yet. Any thread may
     * read it. */
    atomic_bool moves_consumers;
};

/* Announces that this server leaves, and hands the meta group over. */
void js_leaving_begin(struct js_clustered *);
/* Announces that the server, which may be NULL, is evacuated. */
void js_leaving_note_evacuation(struct js_clustered *, const struct js_peer *);
/* Repeats the announcement if this server is evacuated, because the new meta leader may have started after
 * the evacuation was announced. */
void js_leaving_on_new_leader(struct js_clustered *);
/* Handles a message on $SYS.JSC.<what>. Returns false if it is none of these notices. */
bool js_leaving_receive(struct js_clustered *, slice what, slice body);

#endif
