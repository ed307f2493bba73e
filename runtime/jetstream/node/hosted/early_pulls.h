/* early_pulls.h: holds pull requests that have overtaken the interest in their reply subject.
 *
 * Gateways and leaf nodes can carry a request and its subscription on different connections. A consumer drops
 * a request whose reply subject has no interest, so such a request waits here until the interest arrives, for
 * two seconds at most. The Go server grants the same time. Requests from clients of this cluster never wait.
 *
 * Owner thread: the stream's loop. Requests beyond the bound of HELD_EARLY_PULLS go on at once. */
#ifndef JETSTREAM_NODE_EARLY_PULLS_H
#define JETSTREAM_NODE_EARLY_PULLS_H

#include "jetstream/node/held_queue.h"

struct hosted_consumer;

/* Part of a hosted consumer; zeroed at first. */
struct early_pulls {
    struct held_queue queue;
    struct held_budget budget;
    struct net_timer timer;
};

/* Returns whether a message on the subject would reach a subscriber, also by a gateway's reply mapping. */
bool js_reply_has_interest(const struct hosted_consumer *, slice subject);
/* Returns true if it has copied the request, and gives it to the consumer later. */
bool early_pulls_hold(struct hosted_consumer *, const struct internal_msg *);
/* Drops the requests that wait. */
void early_pulls_close(struct hosted_consumer *);

#endif
