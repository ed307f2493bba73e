/* dormancy.h: saves a closing stream's in-memory state (hosted/dormant.h), and restores it on reopening.
 *
 * Owner thread: the stream's loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_DORMANCY_H
#define JETSTREAM_NODE_DORMANCY_H

#include "jetstream/node/control/goal.h"
#include "jetstream/node/hosted/dormant.h"

/* Closes the goal's stream, and moves its in-memory state to the goal's `dormant`. An allocation failure is
 * logged, and loses part of that state. Returns the result of closing. */
enum store_rc js_dormancy_close_stream(struct js_goal *);
/* Call it before the goal's stream opens. It gives the stream the consumer states of its dormant stream, or
 * frees the dormant stream if the stream was recreated or has another Raft group. */
void js_dormancy_prepare_reopen(const struct js_goal *);
/* Frees a dormant record on the loop that owns it. NULL is allowed. */
void js_dormant_free(struct dormant_stream *);
/* [API loop] Frees the account's dormant record of that stream, or all its records for an empty name. */
void js_dormant_drop_stream(struct js_account *, slice stream);

#endif
