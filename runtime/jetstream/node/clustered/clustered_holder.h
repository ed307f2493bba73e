/* clustered_holder.h: records which volume has a stream's only copy. A stream is *away* while
 * copy_verdict.h keeps it offline, because that is another volume or snapshot.
 *
 * A server *claims* a stream that has come to it or begun again: the meta leader then records its volume. It
 * also announces the streams that are away, so that the meta leader refuses to change them.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_HOLDER_H
#define JETSTREAM_NODE_CLUSTERED_HOLDER_H

#include "jetstream/node/clustered/clustered.h"
#include "jetstream/node/clustered/copy_verdict.h"

struct clustered_holder {
    char id[GROUP_HOLDER_LEN + 1]; /* this server and its volume, as in asset_group.holder */
    /* The servers' announcements of streams that are offline because their only copy is on another volume. */
    struct announcements away;
    /* The Raft group names of the streams whose loss js_holder_confirm_loss has confirmed. Each value is the
     * allocated name. */
    struct names given_up;
    struct net_timer timer; /* Repeats js_holder_report. It is armed only after the table has been current. */
};

/* Reads this server's ID as a holder. Call it before the meta group starts. Returns 0 or -errno. */
int js_holder_open(struct js_clustered *);
/* [after the loops have ended] Frees the holder's state. */
void js_holder_free(struct js_clustered *);
/* Records an operator's confirmation that the stream's data is lost. It lasts until the process ends. */
void js_holder_confirm_loss(struct js_clustered *, const struct stream_assignment *);
/* Returns whether js_holder_confirm_loss or `empty-volume=` has confirmed the loss of the stream's data. */
bool js_holder_accepts_loss(const struct js_clustered *, const struct stream_assignment *);
/* Returns where the assignment says that the only copy is, whether or not its loss is confirmed. */
enum copy_holder js_holder_of(const struct js_clustered *, const struct stream_assignment *);
/* Updates the stream's marker files after a change of its assignment, and schedules js_holder_report if
 * needed. Call it for every change of the table. */
void js_holder_note(struct js_clustered *, const struct meta_change *);
/* If this server's volume was rolled back to a snapshot, sets MARK_PARTIAL on the streams that have no other
 * copy, and closes them. Does nothing until this server has the current assignments. */
void js_holder_close_rolled_back_streams(void *clustered);
/* Marks this volume as having the stream's only copy (MARK_HELD), if it has it. Call it when a stream without
 * a Raft group has been opened or updated. */
void js_holder_note_open(const struct js_clustered *, slice account, slice stream, int64_t created);
/* Sends the claims and the announcement, and repeats them while there are any. The table must have been
 * current.
 */
void js_holder_report(void *clustered);
/* Returns whether a rollback of the meta group has just returned this server to a Raft group whose log it has
 * deleted. Its stream has continued without that log, so Raft could not notice that it differs. */
bool js_holder_has_left_group(const struct js_clustered *, const struct stream_assignment *);
/* Returns whether this server's replica must not lead while it is empty, because the stream's data is on
 * another server or volume. `is_new` says that this server has never been in the group. */
bool js_holder_awaits_copy(const struct js_clustered *, const struct stream_assignment *, bool is_new);
/* Returns whether the server of the stream's only copy has recently announced that it lacks that copy. */
bool js_holder_has_announced(const struct js_clustered *, const struct asset_stream *);
/* Returns false with the failure if the task would change a stream whose only copy is on another volume, or
 * one of its consumers. */
bool js_holder_allows(const struct js_clustered *, const struct js_task *, struct js_failure *);
/* Handles a message on $SYS.JSC.`what`. Returns false if it is none of this module's. */
bool js_holder_receive(struct js_clustered *, slice what, slice body);

#endif
