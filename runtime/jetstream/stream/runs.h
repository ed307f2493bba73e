/* runs.h: lets a source see, without a clock, where a rolled-back origin's history has branched.
 *
 * A stream's *run* is the part of a server's run from the stream's opening to its close, and has a random ID.
 * A stream without replicas records each run with the first message of that run, in the same commit. The
 * record is the text "ID SEQUENCE ID SEQUENCE ...", with the stream's last sequence before each run. It keeps
 * the newest runs that fit into RUNS_TEXT_MAX bytes. The runs of a replicated stream begin with its epochs
 * (consumer/epochs.h). The record takes those over, so that it outlasts a restore and a change of the number
 * of replicas.
 *
 * A machine that is rolled back with its memory stays in its run. A source that notices this gives the stream
 * a random *marker*, by which it later recognizes the backups of the new history. The stream keeps the last
 * 32.
 *
 * Owner thread: the stream's. The stream must be open, unless a comment says otherwise. */
#ifndef JETSTREAM_STREAM_RUNS_H
#define JETSTREAM_STREAM_RUNS_H

#include "jetstream/stream/stream.h"

#define RUNS_TEXT_MAX 512
#define RUNS_MARK_LEN 8

struct incoming;

/* Declares that no other server run has created a stream of this name and creation time, so this server run
 * need not be recorded. Call it before the stream is opened, on a new and empty store. */
void stream_mark_created_in_this_server_run(struct stream *);
/* Writes the stream's server runs as the member midge_runs, for a source's consumer or a backup, and begins
 * the record if there is none. Writes nothing if the stream cannot record now. */
void stream_write_server_runs(struct stream *, struct codec_json_writer *);
/* Does nothing if the record exists. Otherwise the next backup will contain the new record. */
void stream_begin_recording_server_runs(struct stream *);
/* Records a source's rollback marker, unless it is empty or malformed, and writes the member midge_marks if
 * the stream has any. */
void stream_record_and_write_rollback_markers(struct stream *, slice mark, struct codec_json_writer *);
/* [any] Returns the text of a rollback marker, which lies in `text`. */
slice runs_format_rollback_marker(uint32_t mark, char text[RUNS_MARK_LEN + 1]);
/* [any] Returns true if `marks`, the value of midge_marks, has this rollback marker. */
bool runs_has_rollback_marker(slice marks, slice mark);
/* Returns true if server runs predate the stream's Raft group, and no stream epoch follows them yet. */
bool runs_must_start_new_raft_epoch(const struct stream *);
/* [leader] Adds the stream epochs to an existing record of server runs. Call it before one is overwritten. */
void runs_save_raft_epochs_in_record(struct stream *);
bool runs_record_is_due(struct stream *);
/* Records the present server run if it is due, for history_begin. Returns false on allocation failure. */
bool runs_record_current_server_run(struct incoming *);

#endif
