/* clustered_backup.h: collects the states of a stream's consumers from their leaders before a backup.
 *
 * A leader replies with the consumer's whole state. A Go server reports only the delivered sequence and ack
 * floor. Such a consumer with pending messages is saved at its ack floor, and may repeat deliveries after a
 * restore.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_BACKUP_H
#define JETSTREAM_NODE_CLUSTERED_BACKUP_H

#include "jetstream/node/clustered/clustered.h"

struct clustered_query;

/* Passes a JS_STREAM_SNAPSHOT to js_task_start when all leaders have replied, or after four seconds. On
 * allocation failure it completes the task with an error. */
void js_clustered_backup(struct js_clustered *, struct js_task *);
/* Records the consumer state or info in `body`. */
void js_clustered_backup_on_reply(struct clustered_query *, slice body);
/* Serves another server's query for a consumer's whole state, to which only the consumer's leader replies.
 * Returns false if the query is to be served as one for the info. */
bool js_clustered_backup_on_query(struct js_clustered *, const struct asset_name *, slice reply, slice body);

#endif
