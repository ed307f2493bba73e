/* clustered_deleted.h: keeps the tombstones (assignments/tombstones.h) in the file "midge.deleted", and
 * shares them. A server that finds a stream with neither an assignment nor a tombstone sets the stream aside,
 * queries the others, and discards the item when one of them confirms the delete. Go servers do not reply.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_DELETED_H
#define JETSTREAM_NODE_CLUSTERED_DELETED_H

#include "jetstream/assignments/tombstones.h"
#include "jetstream/node/clustered/clustered.h"

struct clustered_deleted {
    struct tombstones tombstones;
    size_t next_queried; /* The index of the set-aside item with which the next query begins. */
};

/* Reads the file. An unreadable one counts as empty. */
void js_deleted_open(struct js_clustered *);
/* Writes new tombstones. Call it before a snapshot replaces their entries. */
void js_deleted_save(struct js_clustered *);
/* Queries the other servers about the streams that are set aside for lack of an assignment. */
void js_deleted_query(struct js_clustered *);
/* Makes every online server discard the items that it has set aside for an account. */
void js_deleted_purge(struct js_clustered *, slice account);
/* Handles a message on $SYS.JSC.`what`. Returns false if it is none of this module's. */
bool js_deleted_receive(struct js_clustered *, slice what, slice body);

#endif
