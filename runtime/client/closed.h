/* closed.h: the connections that closed last, for monitoring.
 *
 * A ring of views, the oldest dropped first: at most `max` of them (max_closed_clients), and at most
 * CLOSED_SUBS_TOTAL subscriptions with them. A high limit takes no memory until connections have closed. If
 * the ring cannot grow, it drops the oldest view early. All functions may be called from any thread; the lock
 * is held for as long as it takes to count references, or to copy the slots of a ring that grows. */
#ifndef CLIENT_CLOSED_H
#define CLIENT_CLOSED_H

#include "client/client_view.h"

/* The most subscriptions that are kept for all closed connections together. */
#define CLOSED_SUBS_TOTAL (1 << 18)

struct closed_ring;

/* `max` may be 0, and the ring then keeps nothing. */
struct closed_ring *closed_ring_new(size_t max);
void closed_ring_free(struct closed_ring *r); /* NULL is allowed */

/* Takes over the caller's reference. */
void closed_ring_add(struct closed_ring *r, struct client_view *v);

/* Returns all views, oldest first, each with a reference, in an array that the caller frees. Returns NULL if
 * there are none (*count is 0), and on allocation failure (*count is not 0). */
struct client_view **closed_ring_all(struct closed_ring *r, size_t *count);

#endif
