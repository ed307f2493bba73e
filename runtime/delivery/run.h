/* run.h: delivery of a *run*, which is a series of small messages of one client, without headers and with the
 * same receivers. They have one subject, or subjects that differ only where the subscriptions have wildcards,
 * as acks do. The receivers are matched once, and each one's outbox or mailbox is locked and counted once.
 *
 * Every receiver sees the order of publication. A run is therefore possible only if all receivers are
 * clients, streams or mailboxes of this server, and none has two matching subscriptions. The members of a
 * queue group get equal, consecutive parts of a run, beginning with a random member.
 *
 * All calls run on the publisher's loop, which must be online. Nothing is allocated or kept. */
#ifndef DELIVERY_RUN_H
#define DELIVERY_RUN_H

#include "delivery/delivery.h"

enum {
    RUN_MESSAGES_MAX = 64,
    RUN_BYTES_MAX = 16384, /* of the publisher's input */
    RUN_RECEIVERS_MAX = 1024
};

enum run_scope { RUN_IMPOSSIBLE, RUN_ONE_SUBJECT, RUN_MANY_SUBJECTS };

/* Matches the subject of a run's first message. No other match or publish may come between these calls. */
enum run_scope delivery_run_begin(struct delivery *, const struct origin *, struct account *, slice subject);
/* After RUN_MANY_SUBJECTS: returns whether a message with another subject may join the run. */
bool delivery_run_admits(const struct delivery *, const struct origin *, const struct account *,
                         slice subject);
/* Delivers the run. Bit i of the result is set if message i found a receiver. */
uint64_t delivery_run_publish(struct delivery *, struct origin *, struct account *, struct message_run);

#endif
