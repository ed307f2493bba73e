/* import_latency.h: service latency tracking for imported services (docs/spec/accounts-auth.md, section
 * 20). Each sampled request yields one metric in the exporting account, when its response arrives or it
 * fails. The functions run on the loop that owns `d`. */
#ifndef DELIVERY_IMPORT_LATENCY_H
#define DELIVERY_IMPORT_LATENCY_H

#include "delivery/import.h"

/* The measurement of one request: its requestor, start time and trace headers. The entry of the pending
 * response owns it. */
struct latency;

/* Starts a measurement if the export tracks latency and sampling or trace headers select the request.
 * Returns NULL otherwise, and on allocation failure. */
struct latency *latency_begin(struct delivery *d, const struct origin *from, const struct service_import *im,
                              const struct message *m);

/* [loop, online] Ends a measurement without a response and frees `l`, which may be NULL. Publishes a
 * metric with `status` (400, 408, 503 or 504), or none if it is 0. */
void latency_end(struct delivery *d, struct latency *l, int status);

/* [loop, online] Ends a measurement with the response that `responder` sent on `reply`, and frees `l`,
 * which may be NULL. For a responder on another server, latency_remote.h completes the metric. */
void latency_on_response(struct delivery *d, struct latency *l, const struct origin *responder, slice reply);

#endif
