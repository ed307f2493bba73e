/* early.h: subscribes for a member's stored R1 streams before the meta group has confirmed them.
 *
 * A member opens a stream only when the table assigns it, and a restarted member has its table only after it
 * has reached a leader. Nobody else takes the messages of an R1 stream. So its publishes, pulls and acks wait
 * in a PREPARED stream, which touches no file, and the assignment takes that stream over. That assignment may
 * come from the member's own log and be out of date, so publishes go on waiting until the table is current.
 * If the stream is not assigned or is deleted by then, its waiting messages are dropped without a reply.
 *
 * Owner thread: the API loop. An allocation failure leaves a stream without early subscriptions. */
#ifndef JETSTREAM_NODE_EARLY_H
#define JETSTREAM_NODE_EARLY_H

#include <stdint.h>

struct hosted_stream;
struct js_account;
struct js_goal;

/* How long after the start messages wait for the table. Afterwards they find no responder. */
#define JS_EARLY_NS INT64_C(10000000000)

/* Reads the account's stored streams, and subscribes on their loops. The start waits for that (start.h). */
void js_early_begin(struct js_account *);
/* Returns the stream that has subscribed for the goal's stream, with the same creation time and subjects, and
 * gives up its ownership. Returns NULL if there is none, and drops any other stream of that name. */
struct hosted_stream *js_early_take(struct js_account *, const struct js_goal *);
/* Drops the streams and consumers that no goal has taken, and lets the others serve their messages. */
void js_early_end(struct js_account *);
/* [after the loops have ended] Frees the account's records. */
void js_early_free(struct js_account *);

#endif
