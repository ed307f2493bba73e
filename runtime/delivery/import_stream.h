/* import_stream.h: subscriptions that hear streams of other accounts.
 *
 * A subscription whose subject overlaps the local subject of a stream import gets a *shadow*: a second
 * subscription in the exporter's sublist, on what it asks for as the exporter calls it. Taking a message
 * through a shadow means that the first one takes it under its local subject; so permissions, limits and
 * auto-unsubscribe are the first one's.
 *
 * A connection keeps its shadows in a `struct shadows`; {0} has none. Only its own loop calls these
 * functions, before a subscription is removed and after it is inserted.
 *
 * Leaf connections get one frame for each message, however many of their subscriptions match, and choose by
 * the rules of peers.h. So the shadows of a leaf connection have a peer as their target, one for each import,
 * which stands for the connection in the exporter's account. */
#ifndef DELIVERY_IMPORT_STREAM_H
#define DELIVERY_IMPORT_STREAM_H

#include "base/table.h"
#include "delivery/delivery.h"

struct shadow;

struct shadows {
    struct delivery_peer *peer; /* the leaf connection that they are of; NULL: a client's */
    struct shadow_peer *peers;
    struct table table; /* by the address of the subscription, which no peer chooses */
    uint64_t cleared;   /* the cursor of shadows_clear */
};

/* Make the shadows right that the account's present imports give it: also after a reload, when those that it
 * has already stay as they are. false when out of memory: some are missing. */
bool shadows_follow(struct shadows *t, struct account *a, struct sub *s, struct epoch_reader *r);

/* The subscription goes. */
void shadows_leave(struct shadows *t, const struct sub *s, struct epoch_reader *r);

/* All go, up to `budget` at a time: false while there are more. At the end it has none. */
bool shadows_clear(struct shadows *t, size_t budget, struct epoch_reader *r);

extern const struct delivery_ops import_stream_ops;

#endif
