/* clustered_alternates.h: lists a stream and its mirrors, so that a client can read from the nearest one.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_ALTERNATES_H
#define JETSTREAM_NODE_CLUSTERED_ALTERNATES_H

#include <midge/json.h>

/* Writes the field `alternates` of a stream's info, or nothing if the stream has no mirror. `asker` is the
 * client's info as JSON, and the streams in its own cluster come first. `node` is a struct js_node. */
void js_clustered_put_alternates(void *node, slice account, slice stream, slice asker,
                                 struct codec_json_writer *);

#endif
