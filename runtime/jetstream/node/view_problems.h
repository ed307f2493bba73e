/* view_problems.h: finds the problems of this server's JetStream (base/problem.h).
 *
 * The functions report what holds now, and change nothing. The API loop knows the node, the accounts and the
 * assignments, and each shard knows its streams. Do not call them on a loop that has begun to stop. */
#ifndef JETSTREAM_NODE_VIEW_PROBLEMS_H
#define JETSTREAM_NODE_VIEW_PROBLEMS_H

#include "base/problem.h"
#include "jetstream/node/view.h"

/* For this long after its creation, a stream that is still starting passes the health check. */
#define JS_CREATION_NS (5 * NS_PER_SECOND)

/* [API loop] Reports what keeps this server from being a current member of the meta group, or from using its
 * store. */
void js_find_member_problems(const struct js_node *, const struct finding_sink *);
/* [API loop] Reports on the limits, the disk, the tier, the other members, the accounts, and the streams that
 * should run here and do not. It waits for the disk. */
void js_find_node_problems(const struct js_node *, const struct finding_sink *);
/* [API loop] Reports the streams and consumers of the whole cluster that lack their servers. It takes a short
 * step from the cursor, and returns false at the end. */
bool js_find_offline_assets(const struct js_node *, struct js_assignment_cursor *,
                            const struct finding_sink *);
/* [the walk's worker] Reports on the next streams of the walk and on their consumers, including the streams
 * that are not open yet. It takes a short step, and returns false at the end. */
bool js_find_stream_problems(struct js_view_walk *, const struct finding_sink *);

#endif
