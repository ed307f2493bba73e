/* stream_mark.h: records what a cluster member knows of a stream that the meta group's log does not have.
 *
 * That log has the beginning of a restore, but not its end. A mark is an empty file that is named after its
 * kind, the stream and the stream's creation time. root.h says who may call these functions. */
#ifndef JETSTREAM_DIRECTORY_STREAM_MARK_H
#define JETSTREAM_DIRECTORY_STREAM_MARK_H

#include "jetstream/directory/root.h"

enum stream_mark {
    MARK_RECEIVING, /* The backup's messages are not in place yet. */
    MARK_CONSUMERS, /* The backup's consumers are not all assigned yet. */
    MARK_RESTORED,  /* Both are done. */
    MARK_AWAY,      /* This server has had its copy on another volume or snapshot. */
    MARK_PARTIAL,   /* This disk is from a time when it was still fetching its copy. */
    MARK_HELD,      /* This volume has had the stream's only copy. */
    STREAM_MARKS
};

/* Sets or removes a mark, without an fsync. */
enum store_rc stream_mark_set(const struct store_root *, enum stream_mark, slice stream, int64_t created,
                              bool on);
/* Makes the changes of all marks durable. */
enum store_rc stream_mark_sync(const struct store_root *);
/* Returns true if the mark is known to exist. */
bool stream_mark_exists(const struct store_root *, enum stream_mark, slice stream, int64_t created);

#endif
