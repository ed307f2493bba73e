/* withheld.h: accounts for the messages that a connection's permissions drop without an error.
 *
 * Each such message is counted for its account. A connection logs only its first one for each reason, until
 * its permissions change. Any loop may call this with its own delivery state. */
#ifndef DELIVERY_WITHHELD_H
#define DELIVERY_WITHHELD_H

#include "delivery/delivery.h"

/* Counts a message of the account, which may be NULL. `logged` is the connection's set of reasons, which are
 * numbers below 32. Returns true if the reason is new there: the caller then logs the user and the rule. */
static inline bool withheld_count(const struct delivery *d, struct account *a, atomic_uint *logged,
                                  unsigned reason)
{
    unsigned bit = 1u << reason;
    if (a != NULL)
        atomic_fetch_add_explicit(&a->cells[d->slot].withheld, 1, memory_order_relaxed);
    return (atomic_load_explicit(logged, memory_order_relaxed) & bit) == 0 &&
           (atomic_fetch_or(logged, bit) & bit) == 0;
}

/* MQTT's readers number their deliveries, and take a gap for a loss. A leaf connection therefore replaces a
 * delivery that it withholds by a *placeholder*, which keeps only the reply subject and the size. */
struct placeholder {
    struct message message;
    struct message_sizes sizes;
    char hdr[64];
};

/* Returns the placeholder of a delivery. It points into `room` and `m`. */
struct message *placeholder_make(struct placeholder *room, const struct message *m);
/* Returns whether the message is a placeholder, and then sets *size to that of the withheld message. */
bool placeholder_read(const struct message *m, uint32_t *size);

#endif
