/* hosted_source.h: connects the engine of a mirror or of sources (source/source.h) to the stream's account.
 *
 * An origin is a stream that this one copies from. The engine runs only on the stream's leader, and the first
 * turn after the stream is ready starts it. It has "settled" when each origin has a consumer for it or has
 * failed to create one; before that, an origin with interest retention may drop messages. The positions in
 * the origins are kept in sources.db, and the identity of a mirror's origin in origin.db. A mirror with
 * mirror_direct also serves its origin's direct gets, while it is complete and current.
 *
 * Owner thread: the stream's loop. All functions accept a stream that has no mirror or sources. */
#ifndef JETSTREAM_NODE_HOSTED_SOURCE_H
#define JETSTREAM_NODE_HOSTED_SOURCE_H

#include "jetstream/node/hosted/hosted_stream.h"

/* Starts or runs the engine. The leader calls it at the end of each turn of the stream. */
void hosted_source_turn(struct hosted_stream *, int64_t now);
/* Offers the stream the origin's message again that it could not take. */
void hosted_source_resume(struct hosted_stream *);
/* Extends its subscriptions to the account's current imports, after a reload. */
void hosted_source_reload(struct hosted_stream *);
/* Applies the stream's new configuration. Returns false on allocation failure. */
bool hosted_source_update(struct hosted_stream *, int64_t now);
/* Calls `fn` when the engine has settled, after one second at the latest, and perhaps before it returns. Only
 * one caller waits; further ones are called at once. `fn` is not called if the engine is closed first. */
void hosted_source_when_settled(struct hosted_stream *, void (*fn)(void *ctx), void *ctx);
/* Returns whether the engine has settled, or was configured more than a second ago. After false, the stream
 * gets a turn when the result changes. */
bool hosted_source_is_settled(struct hosted_stream *);
/* Appends the JSON values of `mirror` and `sources` for the stream's info. An absent one stays empty. */
void hosted_source_write(struct hosted_stream *, struct codec_out *mirror, struct codec_out *sources);
/* Makes a follower track the positions of its current sources. Returns false on allocation failure. */
bool hosted_source_track(struct hosted_stream *);
/* Writes sources.db, unless some messages are not durable yet. That file is the only record of a position
 * whose message was removed. A failure is logged. */
void hosted_source_save(struct hosted_stream *);
/* Asks the origins to delete this stream's consumers. Call it before closing a stream that is deleted. */
void hosted_source_leave(struct hosted_stream *);
/* Saves the positions and stops the engine. A later hosted_source_turn starts a new one. */
void hosted_source_close(struct hosted_stream *);

#endif
