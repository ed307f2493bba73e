/* snapshot.h: sends a backup of a stream to a client ($JS.API.STREAM.SNAPSHOT; docs/spec/jetstream-api.md,
 * section 12). This has nothing to do with a Raft snapshot.
 *
 * The stream's loop encodes one bounded step in each turn and sends it in chunks. At most the request's
 * window is unacknowledged. The transfer fails after five seconds without an ack. A snapshot frees itself at
 * its end.
 *
 * Owner thread: the stream's loop, unless a function names another. */
#ifndef JETSTREAM_NODE_SNAPSHOT_H
#define JETSTREAM_NODE_SNAPSHOT_H

#include "jetstream/node/hosted/hosted_stream.h"
#include "store/consumer/consumer_state.h"

struct js_task;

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
void js_snapshot_start_sending(struct hosted_stream *);
/* Fails all snapshots of a stream that is closing, and notifies their receivers. */
void js_snapshots_end(struct hosted_stream *);

#endif
