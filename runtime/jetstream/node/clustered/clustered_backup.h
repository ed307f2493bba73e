/* clustered_backup.h: collects the positions of a stream's consumers from their leaders before a backup.
 *
 * A leader reports its delivered sequence and ack floor, but not which messages wait for an ack. A consumer
 * with such messages is saved at its ack floor, and delivers some of them again after a restore.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_BACKUP_H
#define JETSTREAM_NODE_CLUSTERED_BACKUP_H

#include "jetstream/api/api.h"
#include "jetstream/node/clustered/clustered.h"

/* Passes a JS_STREAM_SNAPSHOT to js_task_snapshot when all leaders have replied, or after four seconds. On
 * allocation failure it completes the task with an error. */
void js_clustered_backup(struct js_clustered *, struct js_task *);
/* Records the consumer info in `body`. Returns false if no backup has that token. */
bool js_clustered_backup_on_reply(struct js_clustered *, slice token, slice body);
/* Drops the waiting tasks without completing them, when the API loop stops. */
void js_clustered_drop_backups(struct js_clustered *);

#endif
