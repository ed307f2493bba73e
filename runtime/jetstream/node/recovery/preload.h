/* preload.h: the files of a Raft group, opened by a job before the task that needs them runs.
 *
 * The tasks of a stream run in order. A task that creates something starts a preload, and waits for it at the
 * head of the stream's queue. Meanwhile the shard looks ahead in that queue, and starts the preloads of the
 * following consumers, too. When its turn comes a task offers its preload, and does what it would have done
 * without one: js_group_open takes what was opened for it, or its error.
 *
 * Invariant: nobody else touches a directory while a preload has it. So no preload starts for a name that is
 * in use, and the look-ahead stops at the first task that may change the stream.
 *
 * Owner: the stream's loop. NULL is a preload that has nothing and is finished. */
#ifndef JETSTREAM_PRELOAD_H
#define JETSTREAM_PRELOAD_H

#include "jetstream/node/hosted/hosted_stream.h"

struct js_preload;
struct replica_config;

/* Starts to open a consumer's group. Copies its arguments. Returns NULL if `group` is NULL, the name is in
 * use, or memory is short: the shard then opens the files itself. */
struct js_preload *js_preload_consumer(struct hosted_stream *, slice name,
                                       const struct replica_config *group);
/* The same for the group of a stream. */
struct js_preload *js_preload_group(struct hosted_stream *, const struct replica_config *group);

/* Returns false if the preload is finished. Otherwise `task`, which is the stream's current one, runs again
 * when it is, and the stream's later tasks wait. */
bool js_preload_await(struct js_preload *, struct net_task *task);
/* The finished preload serves the next opening of its group. */
void js_preload_offer(struct js_preload *);
/* Closes what nobody took, and sets *preload to NULL. A job that still runs is abandoned. */
void js_preload_end(struct js_preload **preload);

/* For hosted_stream_defer: starts the preloads of the tasks that wait. */
void js_preload_look_ahead(struct hosted_stream *);

#endif
