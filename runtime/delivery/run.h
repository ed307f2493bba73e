/* run.h: delivery of a *run*, which is a series of small messages of one client with the same subject and no
 * headers. The subject is matched once, and each receiver's outbox or mailbox is locked and counted once.
 *
 * Every receiver sees the order of publication. A run is therefore possible only if all receivers are clients
 * or streams of this server, and none has two matching subscriptions. The members of a queue group get equal,
 * consecutive parts of a run, beginning with a random member.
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

/* Matches the subject, and returns whether its messages can go out as runs. */
bool delivery_run_begin(struct delivery *, const struct origin *, struct account *, slice subject);
/* Delivers a run to the receivers that delivery_run_begin has found. No other match or publish may come
 * between the two. Returns how many messages found a receiver; those are the first ones. */
size_t delivery_run_publish(struct delivery *, struct origin *, struct account *, struct message_run);

#endif
