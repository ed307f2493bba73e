/* mailbox.h: a bounded queue through which one loop, its owner, receives messages from all loops.
 *
 * Any loop may add an entry, under the mailbox's spinlock. A sender wakes the owner once per turn, and the
 * owner takes the entries out in order of arrival. A full mailbox (in entries or bytes) refuses the new entry
 * and stays open: a flood never closes it.
 *
 * An entry is a block of bytes whose layout the caller defines. The receiver must release what an entry
 * refers to (a reference-counted body), so mailbox_close lets it take out the remaining entries.
 *
 * Lifecycle: the layer above removes the subscriptions that deliver to the mailbox, and closes it. `gone` is
 * called when no loop has the mailbox in a list any more. A delivery in progress may still try to add an
 * entry, so the memory is freed by epoch-based reclamation.
 *
 * Tests: test_mailbox */
#ifndef NET_MAILBOX_H
#define NET_MAILBOX_H

#include "net/loop.h"

struct mail_chunk;

struct mailbox {
    struct latch lock;
    struct mail_chunk *head, *tail; /* The chunks of entries that the owner has not taken yet. */
    size_t count, bytes;            /* The number and size of the entries that count against the limits. */
    size_t max_count, max_bytes;
    bool scheduled; /* The mailbox is in one sender's list or in the owner's inbox. */
    bool closed;
    struct mailbox *next; /* The link in the sender's list, while `scheduled`. */
    struct net_task task;
    /* Only the owner uses the fields below. */
    struct net_loop *owner;
    void (*run)(struct mailbox *m);
    void (*gone)(struct mailbox *m);
    struct mail_chunk *taken;
    size_t at; /* where the next entry of `taken` begins */
    /* The entries that were consumed, but are not yet subtracted from `count` and `bytes`. */
    size_t done_count, done_bytes;
};

/* Initializes the mailbox. `run` is called on the owner's loop when entries have arrived. It takes out as
 * many as its turn allows with mailbox_next, and calls mailbox_again if it leaves some. */
void mailbox_init(struct mailbox *m, struct net_loop *owner, size_t max_count, size_t max_bytes,
                  void (*run)(struct mailbox *m));

/* [any loop] Locks the mailbox and returns room for an entry of `size` bytes, aligned for any type. The
 * caller fills it at once and calls mailbox_put, which unlocks. Returns NULL, without the lock, if the
 * mailbox is full or closed, or on allocation failure. */
void *mailbox_room(struct mailbox *m, size_t size);
/* Adds another entry between mailbox_room and mailbox_put. The lock stays held even if it returns NULL. */
void *mailbox_more_room(struct mailbox *m, size_t size);
void mailbox_put(struct mailbox *m, struct touched *t);

/* [any] Returns the number of entries that count against the limit. */
size_t mailbox_count(struct mailbox *m);

/* [owner] Returns the next entry, or NULL. The entry is valid until the next call. */
void *mailbox_next(struct mailbox *m);
/* [owner] Returns the entry that mailbox_next will return after `skip` others, without taking it or the lock.
 * Returns NULL for one that came after the owner last took the lock. */
const void *mailbox_peek(const struct mailbox *m, size_t skip);
/* [owner] Schedules another call of `run` for the next turn. */
void mailbox_again(struct mailbox *m);

/* [owner] Closes the mailbox: it refuses new entries, and `run` is not called again. `gone` is called once,
 * later. It must take out the remaining entries and retire the memory. */
void mailbox_close(struct mailbox *m, void (*gone)(struct mailbox *m));

/* [loop.c] At the end of a turn, runs the mailboxes in `t` that `self` owns, and wakes the owners of the
 * others. */
void mailbox_flush(struct touched *t, struct net_loop *self);
/* [loop.c] In the middle of a turn, wakes the other loops that own mailboxes in `t`. The mailboxes of `self`
 * stay in the list. */
void mailbox_flush_foreign(struct touched *t, struct net_loop *self);

#endif
