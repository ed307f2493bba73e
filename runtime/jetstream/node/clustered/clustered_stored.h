/* clustered_stored.h: reviews the directories that a member finds on its disk, and keeps their marks.
 *
 * copy_verdict.h decides what becomes of each. When the table first is current, every stored stream is
 * reviewed, and the Raft groups that no assignment has named since the start are deleted.
 *
 * The functions wait for the disk.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_STORED_H
#define JETSTREAM_NODE_CLUSTERED_STORED_H

#include "jetstream/node/clustered/clustered.h"
#include "jetstream/node/clustered/copy_verdict.h"

/* Records which Raft groups are on the disk. Call it before the meta group starts. */
void js_stored_open(struct js_clustered *);
/* Disarms the timer, when the API loop stops. */
void js_stored_end(struct js_clustered *);
/* [after the loops have ended] Frees the state, if there is any. */
void js_stored_free(struct js_clustered *);

/* Reports that the table, the meta group's state or an account has changed. A later turn checks whether the
 * table is current, and continues the adoption. */
void js_stored_wake(struct js_clustered *);
/* Returns whether the table has been current since the start. */
bool js_stored_is_current(const struct js_clustered *);
/* Returns whether the assignments that waited for a current table have received their goals. */
bool js_stored_is_reviewed(const struct js_clustered *);
/* Returns whether this server has that mark of the stream. The result is unknown if an allocation for a mark
 * has failed and the disk fails too, so each caller must choose the safe interpretation. */
enum copy_fact js_stored_find_mark(const struct js_clustered *, const struct stream_assignment *,
                                   enum stream_mark);
/* These set or remove a mark, and make the marks durable. If the disk fails, the mark still takes effect, and
 * a timer saves it later. */
void js_stored_set_mark(const struct js_clustered *, const struct stream_assignment *, enum stream_mark,
                        bool on);
void js_stored_sync_marks(const struct js_clustered *);
/* Schedules another review, in a second, of the streams that are not hosted. Call it after a disk error. */
void js_stored_review_later(struct js_clustered *);
/* Returns whether the meta group had files at the start. */
bool js_stored_had_log(const struct js_clustered *);
/* Finds stored Raft logs with no assignment. Call it between the meta log replay and meta_engine_settle. */
void js_stored_find_unassigned_raft_logs(struct js_clustered *);
/* Returns whether the disk has an unassigned Raft log. A power cut may have lost its assignment. */
bool js_stored_has_unassigned_raft_log(const struct js_clustered *);
/* Returns whether this server is one of the group's peers, or must keep running it until others have the
 * data. */
bool js_clustered_runs_here(const struct js_clustered *, const struct asset_group *);
/* Returns true if this server last ran on another volume, and has not had a current table since. */
bool js_stored_was_for_other_volume(const struct js_clustered *);
/* Keeps the Raft group of an assignment that concerns this server. Call it for every change of the table. */
void js_stored_note_group(struct js_clustered *, const struct meta_change *);

/* Carries out the verdict on the directory of a stream that is not hosted. Returns false if the directory
 * stays, and no stream of that name may be opened. `old` is the assignment that the table has just replaced
 * or removed, or NULL. It may be called at any time, and again. */
bool js_stored_review(struct js_clustered *, const struct asset_name *, const struct stream_assignment *old);

#endif
