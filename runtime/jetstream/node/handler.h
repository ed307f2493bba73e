/* handler.h: dispatches the events of core/events.h to the subdirectories that handle them. These files form
 * the top layer of the node:
 *
 *   node.c      lifecycle and options   view.c           monitoring
 *   accounts.c  accounts                view_health.c    what should run here, and does not
 *   handler.c   events                  view_problems.c  the problems of the node
 *                                       view_streams.c   the problems of its streams */
#ifndef JETSTREAM_NODE_HANDLER_H
#define JETSTREAM_NODE_HANDLER_H

#include "jetstream/node/core/events.h"

/* [API loop] Dispatches one event. It is the node's `on_event` callback. */
void js_node_on_event(struct js_event *);

#endif
