/* requests.h: sends goals and tasks from the API loop to the streams, and takes their results.
 *
 *   goal_post.c  goals      task_start.c  tasks and their replies      restore.c  restores
 *
 * Owner thread: the API loop, unless a comment names another.
 *
 * Tests: tests/scenarios/jetstream/restore.scn, tests/scenarios/jetstream/requests.scn, test_removals */
#ifndef JETSTREAM_NODE_REQUESTS_H
#define JETSTREAM_NODE_REQUESTS_H

#include "jetstream/node/control/goal.h"

/* ==== goal_post.c: finds the hosted stream for a goal (control/goal.h), and frees it after its last one. */

/* Returns a new goal with copies of the names, and with empty configurations that it owns. */
struct js_goal *js_goal_new(enum js_want, slice stream, slice consumer);
/* Frees a goal that was not posted, with its client. It may be NULL. */
void js_goal_free(struct js_goal *);
/* Posts the goal to its stream, and takes ownership. JS_WANT_RUNNING adds a stream that is
 * missing. Returns false with the goal's failure, and keeps nothing, if there is no such stream or memory is
 * short. */
bool js_goal_post(struct js_goal *, struct js_account *);
/* The two halves of js_goal_post. An assigned goal gets its `mark` between them. */
bool js_goal_address(struct js_goal *, struct js_account *);
void js_goal_send(struct js_goal *);
/* Handles JS_EVENT_GOAL_ENDED: calls `finished`, and frees the goal. Returns NULL, or the client with its
 * result, which the caller completes. */
struct js_waiter *js_goal_finish(struct js_goal *);
/* Deletes a consumer that has no assignment, and frees its entry. Its stream must be hosted here. Returns
 * false on allocation failure, and then changes nothing. */
bool js_delete_local_consumer(struct js_account *, struct catalog_consumer *, enum js_removal_reason);

/* ==== task_start.c: starts the tasks of the JetStream API (api/api.h).
 *
 * A task is a checked request. One that creates, updates or deletes becomes a goal. Each is completed exactly
 * once, unless the server stops first, and must stay valid until then. */

/* Runs a standalone server's task, other than JS_ACCOUNT_PURGE. It may complete the task before it returns.
 */
void js_task_run(struct js_node *, struct js_task *);
/* Sends a task to its stream, and takes ownership of the lists in the extras. If the stream does not exist,
 * it returns a failed waiter, which the caller completes. On allocation failure it may complete the task. */
struct js_waiter *js_task_start(struct js_node *, struct js_task *, const struct js_task_extras *);
/* Completes a task of the API without running it: with that error, or with success for JS_OK. */
void js_task_end(const struct js_node *, struct js_task *, enum js_error);
/* Returns the size of js_task.room with which a delete starts without allocating. */
size_t js_task_room(void);
/* Returns the number of the stream's consumers in a cluster, or 0 on a standalone server. */
uint64_t js_task_count_consumers(const struct js_node *, const struct js_task *);
/* Sends the reply with a local waiter's result, and frees the waiter. */
void js_waiter_complete(struct js_waiter *);

/* ==== restore.c: receives a backup from a client and creates its stream ($JS.API.STREAM.RESTORE;
 * docs/spec/jetstream-api.md, section 12).
 *
 * Jobs unpack the chunks into a staging directory, one job at a time, and each chunk is acknowledged after
 * its job. Clients see the stream only after the whole backup is in place. The transfer fails after five
 * seconds without a chunk. A restore frees itself at its end.
 *
 * Owner thread: the API loop, unless a function names another. */

enum js_restore_stage {
    JS_RESTORE_UNPACKED, /* The backup's consumers are valid. A failure refuses the stream. */
    JS_RESTORE_OPENED,   /* The stream is open. A failure ends the restore with that error. */
    JS_RESTORE_FAILED,   /* The failure is set, and the restore was not cancelled. */
    JS_RESTORE_RELEASED, /* Its name is free. */
};
struct js_restore_report {
    enum js_restore_stage stage;
    struct js_account *account;
    slice stream;
    int64_t created;
    const struct found_consumer *consumers; /* The backup's consumers; set only at the first two stages. */
};
/* Is called at each stage of a restore that a cluster has assigned. */
typedef void js_restore_fn(const struct js_restore_report *, struct js_failure *);

/* Starts the restore of a stream whose name is reserved in the catalog, and appends the subject for its
 * chunks as a JSON string. Keeps nothing of the task. `report` is NULL on a standalone server. Returns false
 * on allocation failure. */
bool js_restore_begin(struct js_account *, const struct js_task *, js_restore_fn *report,
                      struct codec_out *quoted);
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
