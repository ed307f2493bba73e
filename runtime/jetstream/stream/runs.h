/* runs.h: lets a source find, without a clock, the point to which its origin was rolled back.
 *
 * A stream gives each server run in which it is open a random ID. An unreplicated stream records the ID in
 * the same commit as that run's first message. The record, FACT_RUNS, is the text "ID SEQUENCE ID SEQUENCE
 * ...", with the stream's last sequence before each run. It keeps the newest runs that fit into RUNS_TEXT_MAX
 * bytes. In a replicated stream each stream epoch (consumer/epochs.h) counts as a run. The epochs are copied
 * into the record, so that they outlast a restore and a change of the number of replicas.
 *
 * A machine that is rolled back together with its memory stays in the same run. A source that notices this
 * sends the stream a random *rollback marker*, by which it later recognizes backups taken after the rollback.
 * The stream keeps the last 32 markers.
 *
 * Owner thread: the stream's. The stream must be open, unless a comment says otherwise. */
#ifndef JETSTREAM_STREAM_RUNS_H
#define JETSTREAM_STREAM_RUNS_H

#include "jetstream/stream/stream.h"

#define RUNS_TEXT_MAX 512
#define RUNS_MARK_LEN 8

struct incoming;

/* Declares that this server run has created the stream, and that no earlier run had one with the same name
 * and creation time. The run's ID is then derived from that time, which saves recording it. Call it before
 * the stream is opened, on a new and empty store. */
void stream_mark_created_in_this_server_run(struct stream *);
/* Writes the stream's server runs as the JSON member midge_runs, for a source's consumer or a backup. Creates
 * FACT_RUNS if it is missing, and writes nothing if that fails. */
void stream_write_server_runs(struct stream *, struct codec_json_writer *);
/* Creates the record of the stream's server runs (FACT_RUNS) if it is missing, for the next backup. */
void stream_begin_recording_server_runs(struct stream *);
/* Writes the stream's earlier rollback markers, if any, as the JSON member midge_marks. Then records `mark`,
 * unless it is empty or malformed. A source sends that random marker when it has seen this stream rolled
 * back. */
void stream_exchange_rollback_markers(struct stream *, slice mark, struct codec_json_writer *);
/* [any] Formats a rollback marker into `text`, and returns that text. */
slice runs_format_rollback_marker(uint32_t mark, char text[RUNS_MARK_LEN + 1]);
/* [any] Returns true if `mark` is in `marks`, the list of rollback markers that an origin has reported. */
bool runs_has_rollback_marker(slice marks, slice mark);
/* Returns true if the leader must begin a stream epoch (consumer/epochs.h), to separate the server runs from
 * before the stream's present Raft group. No leader of that group has begun one yet. */
bool runs_recorded_before_first_epoch(const struct stream *);
/* [leader] Adds the stream epochs (consumer/epochs.h) to FACT_RUNS, if that fact exists. Each marks where a
 * rollback may have cut the stream. Call it before an epoch is overwritten. */
void runs_copy_leader_epochs_to_record(struct stream *);
bool must_record_server_run(struct stream *);
/* If the incoming message is the first that an unreplicated stream stores in this server run, adds the run to
 * FACT_RUNS in the same commit. history_begin calls this. Returns false on allocation failure. */
bool runs_record_current_server_run(struct incoming *);

#endif
