/* import_stream.h: delivers the messages of imported streams to the importing account's subscriptions.
 *
 * A subscription whose subject overlaps the local subject of a stream import gets a shadow: a second
 * subscription in the exporter's sublist, on the exporter's form of that subject. A message that matches
 * the shadow is delivered to the original subscription under the local subject, so the original's
 * permissions, limits and auto-unsubscribe apply.
 *
 * A connection keeps its shadows in a struct shadows; {0} is empty. Only its own loop calls these
 * functions, with its epoch reader `r`, after it inserts a subscription and before it removes one.
 *
 * A leaf connection gets one frame per message, however many subscriptions match, by the rules of peers.h.
 * Its shadows therefore target a proxy peer, one per import, that represents the connection in the
 * exporter's account. */
#ifndef DELIVERY_IMPORT_STREAM_H
#define DELIVERY_IMPORT_STREAM_H

#include "base/table.h"
#include "delivery/delivery.h"

struct shadow;

struct shadows {
    struct delivery_peer *peer; /* the leaf connection that owns them; NULL: a client does */
    struct shadow_peer *peers;
    /* The shadows, keyed by the original subscription's address, which a peer cannot choose. */
    struct table table;
    uint64_t cleared; /* the cursor of shadows_clear */
};

/* Creates and removes shadows of `s` to match the current imports of account `a`. Call it again after a
 * reload; shadows that still apply are kept. Returns false if an allocation failure left some missing. */
bool shadows_follow(struct shadows *t, struct account *a, struct sub *s, struct epoch_reader *r);

/* Removes the shadows of `s`. */
void shadows_leave(struct shadows *t, const struct sub *s, struct epoch_reader *r);

/* Removes all shadows, in steps bounded by `budget`. Returns true when none are left; otherwise call it
 * again. */
bool shadows_clear(struct shadows *t, size_t budget, struct epoch_reader *r);

/* The delivery operations for DELIVERY_STREAM_IMPORT. */
extern const struct delivery_ops import_stream_ops;

struct stream_import;
/* Intersects `asked`, a subject in the importing account, with the import, and writes the result as a subject
 * of the exporting account. Returns 1, or 0 if they do not overlap, or -ENOMEM. */
int import_stream_map_to_exporter(const struct stream_import *, slice asked, struct codec_out *);

#endif
