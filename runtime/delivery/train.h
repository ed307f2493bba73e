/* train.h: delivery of a *train*, which is a series of small messages from one connection with the
 * same receivers. They have one subject, or subjects that differ only where the subscriptions have wildcards,
 * as acks do. The receivers are matched once, and each one's outbox or mailbox is locked and counted once.
 *
 * Every receiver sees the order of publication. A train is therefore possible only if all receivers are
 * clients, streams, mailboxes or other servers, and none has two matching subscriptions. The members of a
 * queue group must be on this server. They get equal, consecutive parts of a client's train, beginning with a
 * random member. The frames of another server's train name no queue group.
 *
 * All calls run on the publisher's loop, which must be online. Nothing is allocated or kept. */
#ifndef DELIVERY_TRAIN_H
#define DELIVERY_TRAIN_H

#include "delivery/delivery.h"

enum {
    TRAIN_MESSAGES_MAX = 64,
    TRAIN_BYTES_MAX = 16384, /* bytes of the publisher's input */
    TRAIN_RECEIVERS_MAX = 1024
};

/* Decides when a connection's parser next tries to form a train. Each read starts with TRAIN_TRIES_INIT. */
struct train_tries {
    size_t singles; /* messages since the last try; the reader counts them */
    size_t due_at;
};
enum { TRAIN_AFTER = 2, TRAIN_WORTHWHILE = 4 }; /* messages */
#define TRAIN_TRIES_INIT ((struct train_tries){.due_at = TRAIN_AFTER})

static inline bool train_is_attempt_due(const struct train_tries *t)
{
    return t->singles >= t->due_at;
}

/* Records the length of a train. After a short one, the parser handles about four times as many messages one
 * by one as last time, before it tries to form another train. */
static inline void train_record_attempt(struct train_tries *t, size_t length)
{
    *t = (struct train_tries){.due_at = length >= TRAIN_WORTHWHILE ? 0 : 4 * t->due_at + TRAIN_AFTER};
}

/* Returns false if the headers may request a trace, or announce a stored copy for MQTT. */
bool delivery_train_allows_headers(struct account *, slice hdr);

enum train_scope { TRAIN_IMPOSSIBLE, TRAIN_ONE_SUBJECT, TRAIN_MANY_SUBJECTS };

/* Matches the subject of a train's first message. Match or publish nothing else until the train is sent. */
enum train_scope delivery_train_begin(struct delivery *, const struct origin *, struct account *,
                                      slice subject);
/* Returns whether a message with another subject may join the train. Call it only if delivery_train_begin has
 * returned TRAIN_MANY_SUBJECTS. */
bool delivery_train_may_add_subject(const struct delivery *, const struct origin *, const struct account *,
                                    slice subject);
/* Delivers the train. Bit i of the result is set if message i found a receiver. */
uint64_t delivery_train_publish(struct delivery *, struct origin *, struct account *, struct message_train);

#endif
