/* transfer.h: backups on their way out ($JS.API.STREAM.SNAPSHOT) and in ($JS.API.STREAM.RESTORE), in chunks
 * that the other side acknowledges (docs/spec/jetstream-api.md 12). For node/.
 *
 * A snapshot is written by the loop of its stream, a piece a turn, and never more than its window is on the
 * way. A restore belongs to meta's loop; what it writes, a job writes, and the stream is there for everybody
 * when its backup is whole and lies in its place. */
#ifndef JETSTREAM_TRANSFER_H
#define JETSTREAM_TRANSFER_H

#include "jetstream/api/api.h"
#include "jetstream/node/hosted/hosted.h"
#include "store/consumer/consumer_state.h"

struct js_snapshot;
struct js_restore;

/* ---- out ---- */

/* A consumer as a backup has it. A list of them has one owner, and goes from loop to loop with him. */
struct js_saved_consumer {
    struct js_saved_consumer *next;
    struct codec_out config; /* JSON */
    struct consumer_state state;
    bool known; /* its state is */
    char name[JS_NAME_MAX + 1];
};
/* That of this name, added if it is not there; NULL without memory. */
struct js_saved_consumer *js_saved_consumer(struct js_saved_consumer **list, slice name,
                                            const struct consumer_config *);
void js_saved_free(struct js_saved_consumer *list);

/* [the stream's loop] The stream and its consumers as they are now. `elsewhere`, which is taken over, are
 * those that may be led by other servers; one whose state is not known ends the snapshot. Nothing is sent
 * before js_snapshot_go. false: see the failure. */
bool js_snapshot_begin(struct hosted_stream *, const struct js_task *, struct js_saved_consumer *elsewhere,
                       struct js_failure *);
/* [meta's loop] The answer to a snapshot of this stream has been sent: begin with the chunks. */
void js_snapshot_go(struct hosted_stream *);
/* [the stream's loop] The stream closes: whoever still takes a snapshot is told. */
void js_snapshots_end(struct hosted_stream *);

/* ---- in ---- */

/* [meta's loop] Take a stream in, whose name meta has reserved; answers the task. */
void js_restore_begin(struct js_node *, struct js_account *, struct js_task *);
/* [meta's loop] Is it on its way in? */
bool js_restore_runs(const struct js_node *, slice account, slice stream);
/* [meta's loop] The server ends: what has come in so far goes. */
void js_restores_stop(struct js_node *);
/* [meta's loop] The stream that a restore has brought was opened, with these consumers, or could not be. */
struct found_consumer;
void js_restore_opened(struct js_restore *, const struct js_answer *, const struct found_consumer *);
/* [any, until then] The folder where it lies. */
const char *js_restore_place(const struct js_restore *);

/* What does not live in the folder where a backup was unpacked, taken from there. [the stream's loop]
 * The messages come in pieces, with the turns of the stream, which is prepared and not open: fn is called
 * when hosted_stream_open may take them, unless the stream is closed before. false: nothing has begun. */
bool js_refill_begin(struct hosted_stream *, const struct stream_config *, void (*fn)(void *ctx), void *ctx,
                     struct js_failure *);
void js_refill_piece(struct hosted_stream *);
/* The store with all of them, which is the caller's now. NULL: see *rc, or nothing was to be taken. */
struct store *js_refill_take(struct hosted_stream *, const struct store_hooks *, enum store_rc *rc);
void js_refill_end(struct hosted_stream *);
enum store_rc js_refill_consumer(struct hosted_stream *, slice name, struct consumer_store *to);

#endif
