/* clustered_begin.h: serves $JS.API.STREAM.BEGIN_AGAIN, which gives up the data of a stream that waits for a
 * lost volume.
 *
 * Each waiting member gets the request, and accepts the loss of that stream, as `empty-volume=` does for all
 * streams. It keeps that decision in memory only, and needs it until the meta leader has recorded the new
 * volume, or the stream's Raft group has a log. If it restarts before that, the stream waits again, and has
 * lost nothing.
 *
 * A stream is *abandoned* if all its copies are on servers that were removed from the cluster. The meta
 * leader then serves BEGIN_AGAIN, and assigns the stream to other servers.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_BEGIN_H
#define JETSTREAM_NODE_CLUSTERED_BEGIN_H

#include "jetstream/node/clustered/clustered.h"

#define JS_ABANDONED_TEXT                                                                                    \
    "its only copy is on a server that was removed from the cluster. Start that server, delete the stream, " \
    "or "                                                                                                    \
    "let it begin again, empty, with `midge cluster begin-again`"

/* Returns the stream if all its copies are on removed servers and this is the meta leader, or else NULL. */
const struct asset_stream *js_clustered_find_abandoned_stream(const struct js_clustered *, slice account,
                                                              slice stream);
/* Runs the stream and its consumers on this volume. Returns false with the failure, and without a change, if
 * the stream does not wait for a volume here. */
bool js_clustered_begin_again(struct js_clustered *, slice account, slice stream, struct js_failure *);

#endif
