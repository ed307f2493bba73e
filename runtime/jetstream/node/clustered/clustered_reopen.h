/* clustered_reopen.h: posts the goals of a stream and its consumers again after a failure.
 *
 * The delay begins at one second and doubles up to 30. It is reset after two minutes without a failure.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_REOPEN_H
#define JETSTREAM_NODE_CLUSTERED_REOPEN_H

#include "jetstream/node/clustered/clustered.h"

/* Schedules an attempt to reopen the stream, unless `h` has ended. `h` may already be freed. If `closes` is
 * true, the attempt waits until the replica can write, and closes the replica first. */
void js_reopen_schedule(struct js_account *, slice stream, const struct hosted_stream *h, bool closes);
/* Handles JS_EVENT_DIVERGED: removes the replica's files, and runs it again. */
void js_reopen_reset(const struct js_report *);
/* These cancel the scheduled reopening of a stream that leaves this server, or of all streams. */
void js_reopen_cancel(struct js_clustered *, slice account, slice stream);
void js_reopen_end(struct js_clustered *);

#endif
