/* trace_headers.h: decides from a request's distributed tracing headers whether its latency is sampled.
 * The function is pure and may run on any thread.
 *
 * It recognizes Jaeger, Zipkin (B3, as several headers or one) and W3C headers, in that order, and the
 * first one present decides (docs/spec/accounts-auth.md, section 20). Names are case-insensitive. */
#ifndef DELIVERY_TRACE_HEADERS_H
#define DELIVERY_TRACE_HEADERS_H

#include <midge/memory.h>

/* Returns whether the headers request sampling. If so, appends to `json` an object that maps the canonical
 * names of the deciding headers to lists of their values. `block` is a whole header block, or empty. */
bool trace_headers_sampled(slice block, struct codec_out *json);

#endif
