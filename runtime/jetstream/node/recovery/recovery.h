/* recovery.h: reads and opens what the store directory holds.
 *
 *   store_dir.c  the directory and its owner       early.c  subscriptions ahead of the meta group
 *   start.c      when clients are admitted         retry.c  failed loads and removals
 *   load.c       stored streams and consumers
 *
 * Tests: test_large_start, test_early_requests, test_inherited_files */
#ifndef JETSTREAM_NODE_RECOVERY_H
#define JETSTREAM_NODE_RECOVERY_H

#include "jetstream/config/consumer_config.h"
#include "jetstream/config/stream_config.h"
#include "jetstream/directory/owner.h"
#include "jetstream/directory/stored.h"
#include "jetstream/node/control/goal.h"

/* ==== store_dir.c: prepares the directory <store_dir>/jetstream.
 *
 * Before version 2.2.3 the Go server could put accounts beside that directory. They are moved into it if it
 * is empty. js_node_new calls the functions, which wait for the disk, before any loop uses the node. */

/* Creates the directory and locks it against other processes; js_writer_close releases the lock. Returns
 * false with a message in `err`. */
bool js_store_dir_open(struct js_node *, char err[OWNER_ERROR_MAX]);
/* Fills in the zeroed survey, which the caller frees, and checks that this server may use the store. Call it
 * before js_writer_open, so that a refused start changes no file. If it sets `before_replay`, call it again
 * afterwards, because the journal may have created or removed streams. Returns false with a message in `err`.
 */
bool js_store_dir_survey(struct js_node *, struct owner_survey *, char err[OWNER_ERROR_MAX]);
/* Records this server as the store's owner, after the storage and the shards were made. Returns false with a
 * message in `err`. */
bool js_store_dir_claim(struct js_node *, struct owner_survey *, char err[OWNER_ERROR_MAX]);
/* [API loop] Records that the server's former name has no streams any more. */
enum store_rc js_store_dir_end_rename(struct js_node *);
/* Logs how long an fsync takes in the directory. Logs nothing if it cannot write a test file. */
void js_store_dir_log_fsync(const struct js_node *);

/* ==== start.c: decides when a starting server may accept clients, and logs the progress of recovery.
 *
 * The `ready` callback of js_node_start is called when all stored streams and consumers are open. If a large
 * store has to be recovered (slow_open.c), it is called as soon as all of them have subscribed. A publish,
 * pull or ack then waits in the queue of its stream or consumer until that is open.
 *
 * Owner thread: the API loop. */

/* A stored stream that subscribes before it is opened. */
struct js_startup {
    struct net_task post; /* Must be the first member. */
    struct js_goal goal;  /* The goal owns its `consumers`, and points to `config`. */
    struct stream_config config;
    bool large; /* see hosted_stream_is_large_recovery */
    /* Runs on the stream's loop after it has subscribed. NULL for the streams of early.c. */
    void (*open)(struct net_task *, struct net_loop *);
};
/* Has the stream and its consumers subscribe. With `open`, the stream's tasks wait until it is open.
 * Otherwise its messages wait for the table. */
void js_start_subscribe(struct js_startup *);
/* Arms a timer that logs the progress once a second. */
void js_start_begin(struct js_node *);
/* Calls `ready` if its condition holds, unless it was called before. Call this function whenever an account
 * has been read, or a stream has subscribed or opened. */
void js_start_check_ready(struct js_node *);
/* Calls `ready` with the failure of a step of the start. */
void js_start_fail(struct js_node *, const char *why);

/* ==== load.c: finds the streams and consumers of an account in the store directory.
 *
 * A standalone server recovers all of them. The API loop reads the metadata of a few streams in each turn,
 * and each stream then opens on its own loop. A stream is "unrecovered", and fails the health check, until it
 * has opened. So is a stream whose directory is missing, but that does not fail the check. A clustered server
 * opens only what is assigned to it, through stored.h.
 *
 * Owner thread: the API loop, unless a function names another. Most functions wait for the disk. */

/* ---- a whole account ---- */

/* Starts to recover the account's streams, and calls `done` after it has read all metadata.
 * On a server that has clients it reads all of it in this call. Returns false on allocation failure. */
bool js_load_begin(struct js_account *, void (*done)(struct js_account *));
/* [also after the loops have ended] Frees the state of the account's recovery, if it has any. */
void js_load_end(struct js_account *);
/* [also after the loops have ended] Removes a stream from the unrecovered ones, or all for an empty name. */
void js_load_mark_recovered(struct js_account *, slice name);
/* Stores at most `most` unrecovered streams that are not being opened, and returns their number.
 * The name "*" stands for streams that could not be listed. The names are valid until the end of the turn. */
size_t js_load_failed_streams(const struct js_account *, struct js_failed_stream *, size_t most);

/* ---- one stream ---- */

/* Call it before a client's create request for an unrecovered stream, which opens the existing files. It
 * reads their consumers into the catalog and into `consumers`, which the caller owns whatever the result. It
 * sets `lacks_some` if there may be other consumers. For any other stream it does nothing. Returns false on
 * allocation failure. */
bool js_load_for_create(struct js_account *, slice stream, struct found_consumer **consumers,
                        bool *lacks_some);
/* Returns true if the stream is unrecovered, and nothing is about to open or remove it. */
bool js_load_has_failed(const struct js_account *, slice stream);
/* If js_load_has_failed is true for the stream, sets its directory aside, so that a restore can take its
 * place. Logs a failure. */
void js_load_set_aside(struct js_account *, slice stream);

/* Fits a stored consumer to its restored stream, which is not open, and sets its `state`. Returns false on a
 * failure. */
bool js_load_restored_again(const struct js_account *, const struct stream_config *, struct found_consumer *);
/* Reads the consumers of a backup that was unpacked into `dir`, validates each like a new one, and adds it to
 * the meta stream. Stops at the first invalid one and fills in the failure, which must be zeroed before. The
 * caller owns the returned list in either case. */
struct found_consumer *js_load_restored_consumers(struct js_account *, struct catalog_stream *,
                                                  const char *dir, struct js_failure *);

/* ==== early.c: subscribes for a member's stored R1 streams before the meta group has confirmed them.
 *
 * A member opens a stream only when the table assigns it, and a restarted member has its table only after it
 * has reached a leader. No other server takes the messages of an R1 stream. So its publishes, pulls and acks
 * wait in a PREPARED stream, which touches no file, and the assignment takes that stream over. That
 * assignment may come from the member's own log and be out of date, so publishes go on waiting until the
 * table is current. If the stream is not assigned or is deleted by then, its waiting messages are dropped
 * without a reply.
 *
 * Owner thread: the API loop. An allocation failure leaves a stream without early subscriptions. */

/* How long after the start messages wait for the table. Afterwards they find no responder. */
#define JS_EARLY_NS (10 * NS_PER_SECOND)

/* Reads the account's stored streams, and subscribes on their loops. The start waits for that (start.c). */
void js_early_begin(struct js_account *);
/* Returns the stream that has subscribed for the goal's stream, with the same creation time and subjects, and
 * gives up its ownership. Returns NULL if there is none, and drops any other stream of that name. */
struct hosted_stream *js_early_take(struct js_account *, const struct js_goal *);
/* Drops the streams and consumers that no goal has taken, and lets the others serve their messages. */
void js_early_end(struct js_account *);
/* [after the loops have ended] Frees the account's records. */
void js_early_free(struct js_account *);

/* ==== retry.c: repeats what a standalone server could not do, after 1 to 30 seconds: to load a stream for
 * which it had no memory, and to remove the files of an asset that its catalog has dropped.
 *
 * Owner thread: the API loop. The removals wait for the disk. */

void js_retry_load(struct js_account *, slice stream);
/* Schedules the retry of a failed JS_WANT_REMOVED, and takes over that goal's hold on the stream's
 * backlog. */
void js_retry_removal(const struct js_goal *);
/* If `rc` says that a delete ran out of file descriptors, takes over the task and returns true. An error
 * reply would mislead, as some files may be gone. The client gets its reply when a retry succeeds. */
bool js_retry_delete_if_out_of_fds(struct js_account *, struct js_task *, enum store_rc rc);
/* Call it before an asset is created. Returns false if the files of a deleted one are still in its place. */
bool js_retry_free_name(struct js_account *, slice stream, slice consumer);
void js_retries_stop(struct js_node *);
/* In load.c: loads a stream again if it is still unrecovered. Returns false if that has to wait. */
bool js_load_again(struct js_account *, slice stream);

#endif
