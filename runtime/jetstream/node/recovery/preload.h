/* preload.h: the files of a consumer or a Raft group, opened by a job before the task that needs them runs.
 *
 * The tasks of a stream run in order. A task that creates something starts a preload, and waits for it at the
 * head of the stream's queue. Meanwhile the shard looks ahead in that queue, and starts the preloads of the
 * following consumers, too. When its turn comes a task offers its preload, and does what it would have done
 * without one: consumer_instance_open and js_group_open take what was opened for them, or its error.
 *
 * Invariant: nobody else touches a directory while a preload has it. So no preload starts for a name that is
 * in use, and the look-ahead stops at the first task that may change the stream.
 *
 * Owner: the stream's loop. NULL is a preload that has nothing and is finished. */
#ifndef JETSTREAM_PRELOAD_H
#define JETSTREAM_PRELOAD_H

#include "jetstream/node/hosted/hosted_stream.h"

struct consumer_config;
struct consumer_store;
struct js_preload;
struct replica_config;

/* Starts to open a consumer's store, and its group if `group` is not NULL. Copies its arguments. Returns NULL
 * if there is nothing to sync, the name is in use, or memory is short: the shard then opens the files itself.
 */
struct js_preload *js_preload_consumer(struct hosted_stream *, slice name, const struct consumer_config *,
                                       int64_t created, const struct replica_config *group);
/* The same for the group of a stream. */
struct js_preload *js_preload_group(struct hosted_stream *, const struct replica_config *group);

/* Returns false if the preload is finished. Otherwise `task`, which is the stream's current one, runs again
 * when it is, and the stream's later tasks wait. */
bool js_preload_await(struct js_preload *, struct net_task *task);
/* The finished preload serves the next opening of its consumer and group. */
void js_preload_offer(struct js_preload *);
/* Closes what nobody took, and sets *preload to NULL. A job that still runs is abandoned. */
void js_preload_end(struct js_preload **preload);

/* For consumer_instance_open. Returns whether the stream is offered that consumer's store. If so, the caller
 * gets the results of consumer_store_open. */
bool js_preload_take_store(struct hosted_stream *, slice name, enum store_rc *rc,
                           struct consumer_store **store, char why[64]);

/* For hosted_stream_defer: starts the preloads of the tasks that wait. */
void js_preload_look_ahead(struct hosted_stream *);

#endif
