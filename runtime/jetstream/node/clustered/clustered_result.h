/* clustered_result.h: handles a server's report that it could not run an assignment.
 *
 * Owner thread: the API loop of the meta leader. */
#ifndef JETSTREAM_NODE_CLUSTERED_RESULT_H
#define JETSTREAM_NODE_CLUSTERED_RESULT_H

#include "jetstream/node/clustered/clustered.h"

/* Forwards the error in the JSON `body` to the client. Proposes to delete the asset if its restore has
 * failed, or if it was created in the last five seconds and this was no update of a stream. Ignores an
 * invalid body. */
void js_clustered_result(struct js_clustered *, slice body);

#endif
