/* backup.h: backups of streams. store/backup.h defines their bytes.
 *
 *   snapshot.c  sends one        restore.c  receives one        refill.c  loads one into memory */
#ifndef JETSTREAM_NODE_BACKUP_H
#define JETSTREAM_NODE_BACKUP_H

#include "jetstream/node/hosted/hosted.h"
#include "store/consumer/consumer_state.h"

/* ==== snapshot.c: sends a backup of a stream to a client ($JS.API.STREAM.SNAPSHOT;
 * docs/spec/jetstream-api.md, section 12). This has nothing to do with a Raft snapshot.
 *
 * The stream's loop encodes one bounded step in each turn and sends it in chunks. At most the request's
 * window is unacknowledged. The transfer fails after five seconds without an ack. A snapshot frees itself at
 * its end.
 *
 * Owner thread: the stream's loop, unless a function names another. */

/* A consumer as it goes into a backup. A list of them has one owner at a time, on any loop. */
struct js_saved_consumer {
    struct js_saved_consumer *next;
    struct codec_out config; /* JSON */
    struct consumer_state state;
    bool known; /* `state` is filled in */
    char name[JS_NAME_MAX + 1];
};
/* [the list's owner] Returns the entry with that name, after adding it if necessary. Returns NULL on
 * allocation failure. */
struct js_saved_consumer *js_saved_consumer(struct js_saved_consumer **list, slice name,
                                            const struct consumer_config *);
/* [the list's owner] Frees a list, which may be NULL. */
void js_saved_free(struct js_saved_consumer *list);

/* Prepares a backup of an open stream and its consumers as they are now, and sends nothing yet. Takes
 * ownership of `elsewhere`, the consumers that other servers may lead; the transfer fails if the state of one
 * stays unknown. Returns false with the failure. */
bool js_snapshot_begin(struct hosted_stream *, const struct js_task *, struct js_saved_consumer *elsewhere,
                       struct js_failure *);
/* [API loop] Lets the oldest prepared snapshot send its chunks. Call it after replying to its request. */
void js_snapshot_start_sending(struct js_shard *, struct hosted_stream *);
/* Fails all snapshots of a stream that is closing, and notifies their receivers. */
void js_snapshots_end(struct hosted_stream *);

/* ==== restore.c: receives a backup from a client and creates its stream ($JS.API.STREAM.RESTORE;
 * docs/spec/jetstream-api.md, section 12).
 *
 * Jobs unpack the chunks into a staging directory, one job at a time, and each chunk is acknowledged after
 * its job. Clients see the stream only after the whole backup is in place. The transfer fails after five
 * seconds without a chunk. A restore frees itself at its end.
 *
 * Owner thread: the API loop, unless a function names another. */

/* Starts the restore of a stream whose name is reserved in the catalog, and appends the subject for its
 * chunks as a JSON string. Keeps nothing of the task. Returns false on allocation failure. */
bool js_restore_begin(struct js_account *, const struct js_task *, struct codec_out *quoted);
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

/* ==== refill.c: loads a restored stream or consumer with memory storage from the files of its backup.
 *
 * A restore always unpacks to disk, into the directory that the stream's `restored` names. The messages are
 * copied in bounded steps during the turns of the stream, which is PREPARED, and keep their sequences.
 *
 * Owner thread: the stream's loop. */

/* Starts the copy, and pauses the stream's tasks. `fn` is called once: when the copy has finished or failed,
 * or when the shard stops. Returns false with the failure if nothing was
 * started. */
bool js_refill_begin(struct hosted_stream *, const struct stream_config *, void (*fn)(void *ctx), void *ctx,
                     struct js_failure *);
/* Copies the next messages, if a copy is running, and wakes the stream if more remain. */
void js_refill_step(struct hosted_stream *);
/* Gives the filled store, with the hooks installed, to the caller. Returns NULL with the error in *rc if the
 * copy has failed, or with STORE_OK if the stream had none. */
struct store *js_refill_take(struct hosted_stream *, const struct store_hooks *, enum store_rc *rc);
/* Cancels and frees the copy, if the stream has one. */
void js_refill_end(struct hosted_stream *);
/* Copies a consumer's state from the backup into `to`, and deletes that consumer's files. Returns the first
 * error of either store. */
enum store_rc js_refill_consumer(struct hosted_stream *, slice name, struct consumer_store *to);

#endif
