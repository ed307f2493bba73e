/* traced.h: adds a stream's event to a message trace (docs/spec/jetstream-semantics.md, section 20).
 *
 * A trace is not sent before all of its parts (delivery/msg_trace.h) have ended. The stream's part is queued
 * with the message. */
#ifndef JETSTREAM_NODE_TRACED_H
#define JETSTREAM_NODE_TRACED_H

#include "jetstream/node/hosted/hosted_stream.h"

/* [the loop of the delivery] Ends the part with a "js" event. The caller must not use the part again. */
void js_trace_report(struct hosted_stream *, struct delivery *, struct msg_trace_part *,
                     const struct stream_trace_event *);
/* [stream's loop] Calls stream_publish for a traced message, and returns its result. After true the part has
 * ended. After false the caller keeps the part, and offers the message again later. */
bool js_trace_publish(struct hosted_stream *, struct stream_publish *, struct msg_trace_part *, int64_t now);

#endif
