/* latency_remote.h: measures service latency when the responder is on another server
 * (docs/spec/accounts-auth.md, section 20).
 *
 * The requestor's server measures the total time. The responder's server measures the service time and
 * sends it through the system account. The requestor's server keeps whichever half arrives first and
 * publishes the metric when the other arrives. If the first half is older than LATENCY_REMOTE_TTL or was
 * evicted for space, no metric is published. */
#ifndef DELIVERY_LATENCY_REMOTE_H
#define DELIVERY_LATENCY_REMOTE_H

#include "base/duration.h"
#include "delivery/latency_metric.h"

#define LATENCY_REMOTE_SUBJECT   "$SYS.LATENCY.M2."    /* followed by the hash of the requestor's server */
#define LATENCY_REMOTE_TTL       (120 * NS_PER_SECOND) /* ns */
#define LATENCY_REMOTE_MAX_BYTES ((size_t)64 << 20)    /* bytes */

/* ---- the responder's server ---- */

/* [loop, online] Call this when `taker` receives a message from another server. Records the time if it is
 * a client and the message is a request that the other server measures. */
void latency_remote_on_request(struct delivery *d, const struct sub *taker, const struct message *m);
/* [loop, online] Call this when a client publishes on `subject`. If that is the reply to a recorded
 * request, sends the service time to the requestor's server. */
void latency_remote_on_response(struct delivery *d, const struct origin *from, const struct account *a,
                                slice subject);

/* ---- the requestor's server ---- */

/* [loop, online] Supplies the local half `m` after a response has arrived from another server on `reply`.
 * `subject` is where the metric is to be published. The arguments are copied. */
void latency_remote_add_local(struct delivery *d, struct account *exporter, slice reply, slice subject,
                              const struct latency_metric *m);
/* [loop, online] Supplies the half that the responder's server sent. Invalid JSON is ignored. */
void latency_remote_add_remote(struct delivery *d, slice json);

#endif
