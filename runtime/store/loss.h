/* loss.h: the record of the messages that damage has taken from a store. It outlasts restarts.
 *
 * For all stores; only a file store ever has a loss. Owner thread: the store's. Only store_drop_lost waits
 * for the disk.
 */
#ifndef STORE_LOSS_H
#define STORE_LOSS_H

#include "store/repair.h"

struct store_loss {
    /* From the first to the last lost sequence; `first` is 0 without a loss. If a store without peers has
     * lost its last block, `last` is the highest sequence that the block can have had. */
    struct store_range span;
    bool of_files; /* A block file is missing or truncated, and has not been repaired. */
};
struct store_loss store_loss_of(struct store *);

/* Recounts a store without peers, so that its counts leave out the unreadable messages. */
void store_drop_lost(struct store *);
/* Forgets the loss. Returns false, and changes nothing, while a replica is repairing its store. */
bool store_forget_loss(struct store *);

#endif
