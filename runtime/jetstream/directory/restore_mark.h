/* restore_mark.h: records that a cluster member is receiving a backup.
 *
 * The meta group's log has the beginning of a restore, but not its end. A mark that outlasts its process
 * shows that the stream never got its messages. It is an empty file that is named after the stream and its
 * creation time. root.h says who may call these functions. */
#ifndef JETSTREAM_DIRECTORY_RESTORE_MARK_H
#define JETSTREAM_DIRECTORY_RESTORE_MARK_H

#include "jetstream/directory/root.h"

/* Sets or removes a mark, without an fsync. */
enum store_rc restore_mark_set(const struct store_root *, slice stream, int64_t created, bool on);
/* Makes the changes of all marks durable. */
enum store_rc restore_mark_sync(const struct store_root *);
/* Returns true if the mark is known to exist. */
bool restore_mark_exists(const struct store_root *, slice stream, int64_t created);

#endif
