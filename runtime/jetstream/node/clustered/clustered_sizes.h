/* clustered_sizes.h: reports the sizes of large streams to all members. The meta leader uses them to place
 * streams where they fit, and to check that added replicas fit the account's limits.
 *
 * A stream is *large* from 1% of the smallest storage limit of any server or of its account. Its leader
 * reports it on $SYS.JSC.STREAM.SIZES when it has changed by 3%, and otherwise every 30 seconds. A report has
 * the js_stream_key and the bytes of each stream, as two u64. A size that is not repeated is forgotten after
 * a minute. The Go server neither sends nor reads these reports.
 *
 * No function fails.
 *
 * Owner thread: the API loop, unless a comment names another.
 *
 * Tests: test_placement_room */
#ifndef JETSTREAM_NODE_CLUSTERED_SIZES_H
#define JETSTREAM_NODE_CLUSTERED_SIZES_H

#include "jetstream/node/clustered/clustered.h"

/* Reports the sizes that are due, and forgets old ones. Call it every 1.5 seconds. */
void js_sizes_round(struct js_clustered *);
void js_sizes_report_stream_if_due(struct js_clustered *, struct hosted_stream *);
bool js_sizes_fits_quota_after_scaling(struct js_clustered *, const struct catalog_stream *,
                                       const struct stream_config *next);
/* Takes a message on $SYS.JSC.<what>. Returns false if it is not a report of sizes. */
bool js_sizes_receive(struct js_clustered *, slice what, slice body);
/* Records the size of the stream with this js_stream_key. With 0 it forgets the size. */
void js_sizes_note(struct js_clustered *, uint64_t stream, uint64_t bytes);
/* Returns the size of the stream, or 0. The first argument is a struct js_clustered. */
uint64_t js_sizes_get(void *clustered, uint64_t stream);
/* [after the loops have ended] Frees the sizes. */
void js_sizes_free(struct js_clustered *);

#endif
