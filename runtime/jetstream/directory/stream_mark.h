/* stream_mark.h: marker files for what a cluster member knows about a stream but the meta group's log does
 * not record, such as the end of a restore.
 *
 * A marker file ("mark" in this module) is empty, and is named after its kind, the stream and the stream's
 * creation time. The files are read once and then cached, so a lookup cannot fail. A mark whose write fails
 * is still set in memory, and is *owed* until stream_marks_save succeeds.
 *
 * Any thread that may wait for the disk. */
#ifndef JETSTREAM_DIRECTORY_STREAM_MARK_H
#define JETSTREAM_DIRECTORY_STREAM_MARK_H

#include "jetstream/directory/root.h"

enum stream_mark {
    MARK_RECEIVING, /* The backup's messages are not in place yet. */
    MARK_CONSUMERS, /* The backup's consumers are not all assigned yet. */
    MARK_RESTORED,  /* Both are done. */
    MARK_AWAY,      /* This server's replica of the stream was on another volume or snapshot. */
    MARK_PARTIAL,   /* The volume was rolled back, so the stream's only copy may lack messages. */
    MARK_HELD,      /* This volume has held the stream's only replica. */
    STREAM_MARKS
};

#define MARK_BIT(kind) (1u << (kind))

struct stream_marks;

/* Reads all marks. The root must outlive them. Returns the disk's error if it cannot tell which there are. */
enum store_rc stream_marks_open(const struct store_root *, struct stream_marks **out);
/* NULL is allowed. */
void stream_marks_free(struct stream_marks *);

/* Sets or removes a mark, without an fsync. The mark exists after any failure. */
enum store_rc stream_mark_set(struct stream_marks *, enum stream_mark, slice stream, int64_t created,
                              bool on);
/* Sets *marks to the MARK_BIT of each kind of mark file that the stream has. */
void stream_marks_read(struct stream_marks *, slice stream, int64_t created, unsigned *marks);
/* Makes the changes of all marks that were written durable. */
enum store_rc stream_marks_sync(struct stream_marks *);
/* Writes the owed marks, and makes all durable. */
enum store_rc stream_marks_save(struct stream_marks *);
/* Returns whether a MARK_AWAY or MARK_PARTIAL is owed, or its fsync has failed. A restart could then serve an
 * incomplete replica. */
bool stream_marks_at_risk(struct stream_marks *);

#endif
