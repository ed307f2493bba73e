/* clustered_sweep.h: repeats the removals of a work queue or interest stream with one replica that a crash
 * has interrupted. A replicated stream does that after each election, and a single server in load.c.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_SWEEP_H
#define JETSTREAM_NODE_CLUSTERED_SWEEP_H

#include "jetstream/node/clustered/clustered.h"

/* Requests the sweep, after the goals of the stream and all its consumers have been posted. The stream keeps
 * its messages if a consumer may be missing, and after an allocation failure, which is logged. */
void js_clustered_sweep(const struct js_clustered *, const struct asset_stream *);

#endif
