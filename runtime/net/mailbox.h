/* mailbox.h: a loop as a receiver of messages from every other loop.
 *
 * Any loop may put an entry in, under the mailbox's short lock. The owner is woken once a turn of each sender
 * and takes them out in the order in which they came. A full mailbox (in entries or bytes) refuses the one
 * and goes on: it is never closed by a flood.
 *
 * An entry is a run of bytes whose layout is the users'. What it refers to (a counted body) is the receiver's
 * to drop, so mailbox_close hands out what is left.
 *
 * Life. The layer above removes the subscriptions that lead here and closes the mailbox. `gone` then says
 * that no loop has it in a list any more; a match under way may still try to put something in, so the memory
 * is retired by epoch. */
#ifndef NET_MAILBOX_H
#define NET_MAILBOX_H

#include "net/loop.h"

struct mail_chunk;

struct mailbox {
    struct latch lock;
    struct mail_chunk *head, *tail; /* what came since the owner looked */
    size_t count, bytes;            /* of the entries that are not done with */
    size_t max_count, max_bytes;
    bool scheduled; /* in one list of a sender or in the owner's inbox */
    bool closed;
    struct mailbox *next; /* in the list of one sender's turn, while `scheduled` */
    struct net_task task;
    /* The owner's. */
    struct net_loop *owner;
    void (*run)(struct mailbox *m);
    void (*gone)(struct mailbox *m);
    struct mail_chunk *taken;
    size_t at;                     /* where the next entry of `taken` begins */
    size_t done_count, done_bytes; /* not yet taken off the counts above */
};

/* `run` is called on the owner when something has come: it takes entries out by mailbox_next, as many as its
 * turn allows, and says mailbox_again when it left some. */
void mailbox_init(struct mailbox *m, struct net_loop *owner, size_t max_count, size_t max_bytes,
                  void (*run)(struct mailbox *m));

/* [any loop] Room for an entry of `size` bytes (aligned for any type), to be filled at once: NULL when the
 * mailbox is full or closed, or there is no memory. Not NULL: the lock is held until mailbox_put. */
void *mailbox_room(struct mailbox *m, size_t size);
/* Adds another entry between those two calls. The lock stays held even if it returns NULL. */
void *mailbox_more_room(struct mailbox *m, size_t size);
void mailbox_put(struct mailbox *m, struct touched *t);

/* [any] How many entries are not done with. */
size_t mailbox_count(struct mailbox *m);

/* [owner] The next entry, or NULL. Good until the next call. */
void *mailbox_next(struct mailbox *m);
/* [owner] Returns the entry that mailbox_next will return after `skip` others, without taking it or the lock.
 * Returns NULL for one that came after the owner last took the lock. */
const void *mailbox_peek(const struct mailbox *m, size_t skip);
/* [owner] Run again in the next turn. */
void mailbox_again(struct mailbox *m);

/* [owner] Nothing comes in any more, and `run` is not called again. `gone` is, once and later: it takes out
 * what is left and retires the memory. */
void mailbox_close(struct mailbox *m, void (*gone)(struct mailbox *m));

/* [loop.c] At the end of a turn: run own mailboxes, wake the owners of others. */
void mailbox_flush(struct touched *t, struct net_loop *self);
/* [loop.c] In the middle of a turn: wakes the owners of others, and keeps own mailboxes in the list. */
void mailbox_flush_foreign(struct touched *t, struct net_loop *self);

#endif
