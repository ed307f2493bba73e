/* clustered_stored.h: decides what becomes of the directories that a member finds on its disk.
 *
 * A stream is *stored* if it has a directory and is not hosted. It is *listed* while it waits for adoption
 * (clustered_adopt.h). The creation time tells streams of one name apart. The first row that applies decides:
 *
 *   listed  the table has                                   the stored stream
 *   yes     (the stream has several replicas)               is set aside
 *   yes     no such name; its subjects are free             is offered to the cluster
 *   yes     it, on this server alone                        runs
 *   yes     anything else                                   is set aside
 *   no      not this stream, and a tombstone is known       is deleted (clustered_deleted.h)
 *   no      not this stream                                 is set aside
 *   no      it, on this server                              runs
 *   no      it, on this server's former name alone          waits for the new assignment
 *   no      it elsewhere, after a group that we were in     is deleted
 *   no      it elsewhere                                    is set aside
 *
 * The table that a server reads from its own log may be older than its directories. So nothing is set aside
 * until the table has been *current* once: it has all that a leader has committed. At that moment every
 * stored stream is reviewed, and the Raft groups that no assignment has named since the start are deleted.
 *
 * Owner thread: the API loop. The functions wait for the disk. */
#ifndef JETSTREAM_NODE_CLUSTERED_STORED_H
#define JETSTREAM_NODE_CLUSTERED_STORED_H

#include "jetstream/node/clustered/clustered.h"
#include "jetstream/node/removal.h"

/* Notes the Raft groups on the disk. Call it before the meta group starts. Returns false on allocation
 * failure. */
bool js_stored_open(struct js_clustered *);
/* Disarms the timer, when the API loop stops. */
void js_stored_end(struct js_clustered *);
/* [after the loops have ended] Frees the state, if there is any. */
void js_stored_free(struct js_clustered *);

/* Reports that the table, the meta group's state or an account has changed. A later turn checks whether the
 * table is current, and continues the adoption. */
void js_stored_wake(struct js_clustered *);
/* Returns whether the table has been current since the start. */
bool js_stored_is_current(const struct js_clustered *);
/* Returns whether an assignment that makes this server the founder of a Raft group must wait until the table
 * is current, which runs it again. The group may have been founded long ago, while this disk was not mounted.
 */
bool js_stored_defers_founding(const struct js_clustered *, const struct stream_assignment *);
/* Keeps the Raft group of an assignment that concerns this server. Call it for every change of the table. */
void js_stored_note_group(struct js_clustered *, const struct meta_change *);

enum js_stored {
    JS_STORED_NONE,  /* no readable stream has that directory, or has it any longer */
    JS_STORED_RUNS,  /* the directory is that of the table's stream, which may be opened */
    JS_STORED_WAITS, /* the directory stays, and no stream of that name may be opened */
};
/* Applies the table above to a stream that is not hosted. `old` is the assignment that the table has just
 * replaced or removed, or NULL. It may be called at any time, and again. */
enum js_stored js_stored_review(struct js_clustered *, const struct asset_name *,
                                const struct stream_assignment *old);
/* Removes the directory of another consumer that had the name of a newly assigned one. */
void js_stored_review_consumer(struct js_clustered *, const struct meta_change *);
/* Returns why a hosted stream has to go after a change that removes it or takes it from this server. */
enum js_removal_reason js_stored_reason(const struct js_clustered *, const struct meta_change *);

#endif
