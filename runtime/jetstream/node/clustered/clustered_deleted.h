/* clustered_deleted.h: remembers which streams the cluster has deleted on request.
 *
 * A snapshot of the table does not say why it lacks a stream: a client may have deleted it, or the other
 * servers may have lost their disks. So each server keeps *tombstones* for the last removals that it has
 * applied, 15,000 or more with three replicas each, in the file "midge.deleted". A server that lacks the
 * tombstone sets the stream aside, queries the others, and discards the item when one of them confirms the
 * delete. Go servers do not reply.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_DELETED_H
#define JETSTREAM_NODE_CLUSTERED_DELETED_H

#include "jetstream/node/clustered/clustered.h"

/* Reads the file. An unreadable one counts as empty. Returns false on allocation failure. */
bool js_deleted_open(struct js_clustered *);
/* Notes the stream that a meta entry removes, if it does. Call it before the entry is applied. */
void js_deleted_note(struct js_clustered *, slice entry);
/* Writes new tombstones. Call it before a snapshot replaces their entries. */
void js_deleted_save(struct js_clustered *);
/* Returns whether the stream with that creation time is known to be deleted, while it was assigned to `peer`
 * unless that is empty. Only such a delete covers a server's copy: after a server is removed, its streams
 * with one replica start again elsewhere, empty, and a delete of those does not mean its messages. */
bool js_deleted_has(const struct js_clustered *, slice account, slice stream, int64_t created, slice peer);

/* Queries the other servers about the streams that are set aside for lack of an assignment. */
void js_deleted_query(struct js_clustered *);
/* Has every server that is online discard what it has set aside of an account. */
void js_deleted_purge(struct js_clustered *, slice account);
/* Handles a message on $SYS.JSC.`what`. Returns false if it is none of this module's. */
bool js_deleted_receive(struct js_clustered *, slice what, slice body);

/* [after the loops have ended] Frees the tombstones. */
void js_deleted_free(struct js_clustered *);

#endif
