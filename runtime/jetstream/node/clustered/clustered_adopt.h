/* clustered_adopt.h: makes the cluster assign to this server the streams that it already stores.
 *
 * A single server that joins a cluster lists its streams and consumers (adopt_list.h), and so do the commands
 * of `midge store` that put one into a member's store. The server offers the listed ones to the meta leader
 * until each is *decided*: it has an assignment, or its directory is set aside (clustered_stored.c). Nothing
 * else is adopted. A renamed server likewise requests the streams that were assigned only to its former name.
 *
 * Until then /healthz fails, and no client may create a stream or consumer in the place of a listed one:
 *
 *   1. The server announces the undecided streams to all servers, four times a second. The meta leader
 *      replies with error 10008 to requests that would create one, or be told that it does not exist.
 *   2. A request can overtake the first announcement. So the server marks its own clients' requests
 *      (delivery_host.js_joining), and a leader without an announcement refuses them in the same way.
 *   3. A server that falls silent meanwhile may offer a consumer again, so that stream's consumers stay
 *      until the server has returned or is removed.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_ADOPT_H
#define JETSTREAM_NODE_CLUSTERED_ADOPT_H

#include "jetstream/node/clustered/clustered.h"

/* ---- the server that offers streams ---- */

/* Reads the list. Call it before the meta group starts. */
enum store_rc js_adopt_open(struct js_clustered *);
/* [after the loops have ended] Frees the state, if there is any. */
void js_adopt_free(struct js_clustered *);
/* Announces the listed streams whose adoption is undecided. If `current` says that the assignment table is up
 * to date, it also takes the decided assets off the list and offers the others to the meta leader. Returns
 * true if it must be called again soon. */
bool js_adopt_step(struct js_clustered *, bool current);
/* Returns whether nothing is listed, and no rename is unfinished. */
bool js_adopt_is_complete(const struct js_clustered *);
/* Returns whether the stream or consumer is on this server's list of assets that await adoption. */
bool js_adopt_is_listed(const struct js_clustered *, const struct asset_name *);
/* Returns whether a stored stream has listed consumers that the stream of that name, which the cluster has
 * adopted, lacks. */
bool js_adopt_has_consumers_for(const struct js_clustered *, const struct asset_name *);
/* Returns whether the group is this server alone, under the name that it had before a rename. */
bool js_adopt_is_on_former_name(const struct js_clustered *, const struct asset_group *);

/* ---- the receiving servers ---- */

/* [meta leader] Refuses to delete a consumer while an unresponsive server may still offer it for adoption. */
bool js_adopt_may_delete_consumer(struct js_clustered *, const struct js_task *, struct js_failure *);
/* Handles a message on $SYS.JSC.`what`. Returns false if it is none of this module's. */
bool js_adopt_receive(struct js_clustered *, slice what, slice body);

#endif
