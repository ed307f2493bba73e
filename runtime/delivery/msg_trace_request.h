/* msg_trace_request.h: parses the headers that request message tracing. The functions are pure and may run on
 * any thread. See docs/spec/client-protocol.md, 23.1. */
#ifndef DELIVERY_MSG_TRACE_REQUEST_H
#define DELIVERY_MSG_TRACE_REQUEST_H

#include "delivery/encoding.h"
#include <midge/json.h>

#define MSG_TRACE_DEST "Nats-Trace-Dest"
#define MSG_TRACE_ONLY "Nats-Trace-Only"
/* This header asks for a more detailed trace. The ingress event names the permission rule, and a refused
 * trace-only message causes no -ERR. A user who may not publish to the destination gets an anonymous trace,
 * which shows only the kinds of receivers. A stream neither counts nor stores the trace's headers. */
#define MSG_TRACE_EXPLAIN  "Midge-Trace-Explain"
#define MSG_TRACE_HOP      "Nats-Trace-Hop"
#define MSG_TRACE_HOP_MAX  256              /* bytes */
#define MSG_TRACE_DISABLED "trace disabled" /* as the destination, disables tracing on every server */

/* A trace request. Its slices point into the headers. */
struct msg_trace_request {
    slice dest;     /* the subject for trace events; empty: the account's destination */
    bool only;      /* trace the message without delivering it */
    bool explains;  /* The request has the header MSG_TRACE_EXPLAIN. */
    slice obsolete; /* value of Nats-Trace-Origin-Account, which disables tracing; or empty */
    slice hop;      /* the Nats-Trace-Hop of the sending server; empty if absent or above MSG_TRACE_HOP_MAX */
    enum encoding encoding;
};

/* A fast prefilter: returns false if `hdr` cannot request a trace. With `external`, a W3C traceparent
 * header counts too. */
bool msg_trace_may_be_requested(slice hdr, bool external);

/* Fills `*out` and returns whether the headers request a trace, by a destination or a sampled traceparent. */
bool msg_trace_parse_request(slice hdr, struct msg_trace_request *out);

/* Writes the first 4,096 headers as a JSON object that maps each name, in sorted order, to a list of
 * values. */
void msg_trace_put_headers(struct codec_json_writer *w, slice hdr);

#endif
