/* removal.h: the one way in which a server takes the files of a stream or consumer out of service.
 *
 * The caller gives the reason, and the reason decides. Files are deleted if a request asked for that, or if
 * they belong to a Raft group that the server has left. Files that only look obsolete are set aside
 * (set_aside.h) and logged with the command that restores them. The same holds for an account and a Raft
 * group.
 *
 * Call it on the stream's loop if the stream is hosted, and otherwise on the API loop. It waits for the
 * disk. */
#ifndef JETSTREAM_NODE_REMOVAL_H
#define JETSTREAM_NODE_REMOVAL_H

#include "jetstream/directory/root.h"
#include "jetstream/directory/set_aside.h"
#include "jetstream/node/core/removal_reason.h"

struct hosted_stream;
struct js_node;

struct js_removal {
    enum js_removal_reason why;
    struct asset_name name;
    struct hosted_stream *hosted; /* the stream, if it or its consumer is to be closed first; or NULL */
    slice group;                  /* a Raft group that is not open, instead of `name` */
};

/* Returns STORE_OK if the directory's name is free afterwards, or a diverged replica is empty, and
 * STORE_NOT_FOUND if there was neither a directory nor a hosted stream. It logs other failures. */
enum store_rc js_remove(struct js_node *, const struct js_removal *);

/* ==== set_aside_watch.c: keeps track of what is set aside in the store (set_aside.h), so that it fills no
 * disk unnoticed.
 *
 * The totals are logged at the start and once a day, and monitoring reads them (js_view_set_aside). While
 * there are items, the watch checks every ten seconds whether `midge store discard` has removed one.
 *
 * The functions wait for the disk. */

/* Lists the directories that were set aside, and logs their totals. Only js_node_new calls this. */
void js_set_aside_open(struct js_node *);
/* These start and stop the timer, when the API loop starts and stops. */
void js_set_aside_start(struct js_node *);
void js_set_aside_stop(struct js_node *);
/* [after the loops have ended] Frees the watch, if there is one. */
void js_set_aside_free(struct js_node *);

/* [any worker] Makes the API loop list the items again soon. */
void js_set_aside_changed(struct js_node *);
/* Returns the items as they were last listed. The list is valid until the end of the turn. */
const struct set_aside_list *js_set_aside_items(const struct js_node *);
/* Discards the items of an account that is purged. */
enum store_rc js_set_aside_purge(struct js_node *, slice account);

#endif
