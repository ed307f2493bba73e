/* republished.h: prepares a message that one stream has republished for another stream that listens.
 *
 * The republished message has the headers that were addressed to the first stream. The second would refuse it
 * for them, and a republished message has no reply subject to report that to. Headers are only removed, so a
 * client that imitates a republish gains nothing. The functions run on the stream's thread. */
#ifndef JETSTREAM_STREAM_REPUBLISHED_H
#define JETSTREAM_STREAM_REPUBLISHED_H

#include "jetstream/stream/stream.h"

/* Returns true if the message was republished and has headers that do not apply to the stream. The header
 * block without them is then in `out`, unless that has run out of memory. The caller frees `out` in any
 * case. */
bool republished_strip(const struct stream_config *, const struct stream_message *, struct codec_out *out);

struct incoming;
/* Counts and logs the refusal of a message if it was republished or is a push consumer's delivery. Their
 * senders do not learn of a refusal. */
void republished_note_refusal(const struct incoming *);

#endif
