/* run.h: delivery of a *run*, which is a series of small messages from one connection with the
 * same receivers. They have one subject, or subjects that differ only where the subscriptions have wildcards,
 * as acks do. The receivers are matched once, and each one's outbox or mailbox is locked and counted once.
 *
 * Every receiver sees the order of publication. A run is therefore possible only if all receivers are
 * clients, streams, mailboxes or other servers, and none has two matching subscriptions. The members of a
 * queue group must be on this server. They get equal, consecutive parts of a client's run, beginning with a
 * random member. The frames of another server's run name no queue group.
 *
 * All calls run on the publisher's loop, which must be online. Nothing is allocated or kept. */
#ifndef DELIVERY_RUN_H
#define DELIVERY_RUN_H

#include "delivery/delivery.h"

enum {
    RUN_MESSAGES_MAX = 64,
    RUN_BYTES_MAX = 16384, /* bytes of the publisher's input */
    RUN_RECEIVERS_MAX = 1024
};

/* Decides when the reader of a connection tries a run. It starts each read with RUN_TRIES_INIT. */
struct run_tries {
    size_t singles; /* messages since the last try; the reader counts them */
    size_t due_at;
};
enum { RUN_AFTER = 2, RUN_WORTHWHILE = 4 }; /* messages */
#define RUN_TRIES_INIT ((struct run_tries){.due_at = RUN_AFTER})

static inline bool run_is_due(const struct run_tries *t)
{
    return t->singles >= t->due_at;
}

/* Records the length of a run. After a short one, the next try waits for four times as many messages. */
static inline void run_tried(struct run_tries *t, size_t length)
{
    *t = (struct run_tries){.due_at = length >= RUN_WORTHWHILE ? 0 : 4 * t->due_at + RUN_AFTER};
}

/* Returns false if the headers may request a trace, or announce a stored copy for MQTT. */
bool delivery_run_allows_headers(struct account *, slice hdr);

enum run_scope { RUN_IMPOSSIBLE, RUN_ONE_SUBJECT, RUN_MANY_SUBJECTS };

/* Matches the subject of a run's first message. No other match or publish may come between these calls. */
enum run_scope delivery_run_begin(struct delivery *, const struct origin *, struct account *, slice subject);
/* After RUN_MANY_SUBJECTS: returns whether a message with another subject may join the run. */
bool delivery_run_admits(const struct delivery *, const struct origin *, const struct account *,
                         slice subject);
/* Delivers the run. Bit i of the result is set if message i found a receiver. */
uint64_t delivery_run_publish(struct delivery *, struct origin *, struct account *, struct message_run);

#endif
