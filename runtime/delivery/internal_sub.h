/* internal_sub.h: internal subscriptions, through which streams, consumers and services receive messages.
 *
 * An internal subscription is a bounded queue (net/mailbox.h) owned by one loop, and may subscribe to several
 * subjects. Publishers on any loop copy matching messages into it. A full queue refuses a message as a closed
 * client does: the publisher sees no receiver, or another member of the queue group is tried. */
#ifndef DELIVERY_INTERNAL_SUB_H
#define DELIVERY_INTERNAL_SUB_H

#include "delivery/import_stream.h"
#include "net/mailbox.h"

enum { INTERNAL_MSGS_PER_TURN = 256 }; /* messages read before the loop does other work */

/* A queued message. It is valid until the next one is taken. */
struct internal_msg {
    uint32_t tag; /* The tag of the subscription that matched. */
    enum delivery_from from;
    uint64_t client; /* cid of the publisher on this server; 0: none */
    int64_t came;    /* arrival time in monotonic ns */
    uint64_t number; /* as in struct message */
    slice subject, shown, reply, hdr, data;
    /* The message's part of a trace (msg_trace.h), or NULL. `read` must end it before it returns true. */
    struct msg_trace_part *traced;
    struct body *body; /* holds hdr and data, or NULL; body_ref keeps them after the read */
};

/* The queue group in which the replicas and mirrors of a stream serve its direct gets. */
#define INTERNAL_QUEUE "_sys_"

struct internal_sub {
    struct mailbox mail;       /* first */
    struct delivery *delivery; /* The delivery state of the owning loop. */
    bool (*read)(struct internal_sub *box, const struct internal_msg *l);
    void (*gone)(struct internal_sub *box);
    /* [any loop] An optional filter that returns whether to queue the message. It must be pure. */
    bool (*wants)(const struct message *m);
    /* [any loop] Optional. Returns the queue of the same owner that takes the message in place of this one,
     * or this one. It must be pure. Queues are read in turn, so a flood in one does not delay the others. */
    struct internal_sub *(*choose)(struct internal_sub *box, uint32_t tag, const struct message *m);
    /* While the owner's loop is stalled (net/await.h), the queue leaves the messages of its queue groups to
     * the other members. The owner may change it at any time. */
    atomic_bool yields;
    /* If set, direct gets from this server's clients go to this subscriber rather than to other members of
     * INTERNAL_QUEUE. Set it only if they would all reply alike. The owner may change it at any time. */
    atomic_bool serves_own_clients;
    struct internal_msg *held; /* the message that `read` deferred; it is offered first */
    struct shadows shadows;    /* The shadows of the subscriptions that follow imported streams. */
    const bool *busy;          /* these three serve internal_sub_free */
    struct net_task last;
    struct epoch_node dead;
};

/* Initializes a queue that holds up to `max_count` messages and `max_bytes` bytes. `read` is called on the
 * owner's loop for each message, in arrival order. If it returns false, the message stays first in the queue,
 * and the queue sleeps until internal_sub_resume is called or another message arrives. */
void internal_sub_init(struct internal_sub *box, struct delivery *owner, size_t max_count, size_t max_bytes,
                       bool (*read)(struct internal_sub *box, const struct internal_msg *l));

/* [owner] Offers the message that `read` has deferred again, in the next turn. Does nothing if there is none.
 * Call it whenever the reason for deferring may have ended. */
void internal_sub_resume(struct internal_sub *box);

/* [owner] Subscribes in account `a`; the resulting messages carry `tag`. Returns the subscription, to be
 * ended with internal_sub_unsubscribe, or NULL if a subject is invalid. */
struct sub *internal_sub_subscribe(struct internal_sub *box, struct account *a, slice subject, slice queue,
                                   uint32_t tag);
/* [owner] Replaces a queue subscription by one that is not advertised, so that other servers send it only the
 * messages already in flight. Returns the new one, or the old one if a subject is invalid. */
struct sub *internal_sub_withdraw(struct internal_sub *box, struct account *a, struct sub *sub);
/* [owner] Extends `sub` to the account's stream imports. Call it again after a reload. Returns false on
 * allocation failure. */
bool internal_sub_follow(struct internal_sub *box, struct account *a, struct sub *sub);
/* [owner] Removes the subscription. Messages that are already queued are still read. */
void internal_sub_unsubscribe(struct internal_sub *box, struct account *a, struct sub *sub);

/* [owner] Closes the queue after all its subscriptions were removed, and drops unread messages. `gone` must
 * retire the memory by epoch, because a concurrent match may still see the queue. It may be NULL if the
 * memory outlives the loops. */
void internal_sub_close(struct internal_sub *box, void (*gone)(struct internal_sub *box));
/* [owner] Closes a queue that is the first member of a heap object, and frees that object later: after the
 * tasks that are in the owner's inbox now, when no loop can see it, and not while *busy is true. `busy` may
 * be NULL. */
void internal_sub_free(struct internal_sub *box, const bool *busy);

extern const struct delivery_ops internal_sub_ops; /* the delivery operations for DELIVERY_MAILBOX */

#endif
