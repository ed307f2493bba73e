/* quota.h: counts the bytes that each account and the whole server store, and enforces their limits.
 *
 * The streams of all shards update atomic counters without a lock, so streams on different loops can together
 * pass a limit slightly. account_usage.h has the rules for an account.
 * A refusal is logged at most every ten seconds.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_QUOTA_H
#define JETSTREAM_NODE_QUOTA_H

#include "jetstream/node/hosted/hosted_stream.h"

/* Returns the callbacks through which the stream's engine reserves and releases bytes. */
struct stream_quota js_quota_of(struct hosted_stream *);
/* Adds the size of the stream's store to the counters after it was opened (`on`), or subtracts it before it
 * is closed. */
void js_quota_count(struct hosted_stream *, bool on);

/* Implements stream_options.overdraw. */
bool js_quota_overdraw(void *stream, int64_t bytes);

#endif
