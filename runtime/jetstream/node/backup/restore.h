/* restore.h: receives a backup from a client and creates its stream ($JS.API.STREAM.RESTORE;
 * docs/spec/jetstream-api.md, section 12).
 *
 * Jobs unpack the chunks into a staging directory, one job at a time, and each chunk is acknowledged after
 * its job. Clients see the stream only after the whole backup is in place. The transfer fails after five
 * seconds without a chunk. A restore frees itself at its end.
 *
 * Owner thread: the API loop, unless a function names another. */
#ifndef JETSTREAM_NODE_RESTORE_H
#define JETSTREAM_NODE_RESTORE_H

#include "jetstream/api/api.h"

struct found_consumer;
struct js_account;
struct js_node;
struct js_restore;

/* Starts the restore of a stream whose name is reserved in meta/. Completes the task before it returns, with
 * the subject for the chunks or with an error. */
void js_restore_begin(struct js_node *, struct js_account *, struct js_task *);
/* Returns whether that stream is being restored. */
bool js_restore_is_running(const struct js_node *, slice account, slice stream);
/* Returns the creation time that the stream's running restore began with, or STORE_TIME_NONE if there is
 * none. */
int64_t js_restore_created(const struct js_node *, slice account, slice stream);
/* Ends a restore whose assignment has gone, without a reply or a report. It still runs until its current disk
 * job is done. The stream must not be open. */
void js_restore_cancel(struct js_node *, slice account, slice stream);
/* Ends a restore with the result of opening its stream, and replies to the last chunk. A failure deletes the
 * files. The caller keeps the list of consumers, and must not use the restore again. */
void js_restore_opened(struct js_restore *, const struct js_task_result *, const struct found_consumer *);
/* [any, until js_restore_opened] Returns the directory that holds the unpacked stream. */
const char *js_restore_dir(const struct js_restore *);
/* Aborts all restores and deletes their staging directories, when the API loop stops. */
void js_restores_stop(struct js_node *);

#endif
