/* purge_report_private.h: carries the result of a purge from the store's hook to the consumers. Private to
 * this directory. All functions run on the stream's thread. */
#ifndef JETSTREAM_STREAM_PURGE_REPORT_PRIVATE_H
#define JETSTREAM_STREAM_PURGE_REPORT_PRIVATE_H

#include "jetstream/consumer/purge_list.h"
#include "jetstream/stream/stream.h"

/* The argument of stream_consumer_ops.purged is always the `range` of a report, valid during that call. */
struct purge_report {
    struct stream_purged range;
    const struct purge_list *list; /* NULL: the removed messages are not known one by one */
};

/* Records what store_hooks.changed reports during a step of a purge. */
void purge_note_change(struct stream *, int64_t msgs, uint64_t seq, slice subject);
/* Reports a purge like registry_purged, with the list of the removed messages if it is known. */
void registry_report_purge(struct stream *, struct purge_report, int64_t now);

#endif
