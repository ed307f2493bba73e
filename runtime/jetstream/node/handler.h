/* handler.h: takes the events of core/events.h to the parts that act on them. These files stand above all
 * parts:
 *
 *   node.c      lifecycle and options   view.c           monitoring
 *   accounts.c  accounts                view_health.c    what should run here, and does not
 *   handler.c   events                  view_problems.c  the problems of the node
 *                                       view_streams.c   the problems of its streams */
#ifndef JETSTREAM_NODE_HANDLER_H
#define JETSTREAM_NODE_HANDLER_H

#include "jetstream/node/core/events.h"

/* [API loop] Is the node's `on_event`. */
void js_node_on_event(struct js_event *);

#endif
