/* loss.h: lets an operator give up the messages that a stream's store has lost (store/loss.h).
 *
 * The decision is the stream's metadata `midge.accept_loss`, with a value FIRST-LAST. It therefore reaches
 * every replica, and covers no later loss outside that range. Owner thread: the stream's, which must have its
 * store. */
#ifndef JETSTREAM_STREAM_LOSS_H
#define JETSTREAM_STREAM_LOSS_H

#include "jetstream/stream/stream.h"
#include "store/loss.h"

enum { STREAM_LOSS_COMMAND_MAX = 360 };

/* Returns true if the store has a loss, and the metadata covers it. */
bool stream_accepts_loss(struct stream *);
/* Makes the store forget a loss that the metadata covers, unless a repair is running, and logs that. */
void stream_forget_accepted_loss(struct stream *);
/* Writes the command that accepts the present loss, and returns `text`. */
const char *stream_loss_command(struct stream *, char text[STREAM_LOSS_COMMAND_MAX]);

#endif
