/* epochs.h: the places at which a replicated stream's history can have been cut by a rollback.
 *
 * Disks can only be rolled back while their servers are stopped. The first leader after such a stop has a
 * term far above all earlier ones (raft/rollback.c), and records an *epoch*: where the stream ended when it
 * took over. A replica or consumer that got beyond that place in an earlier term has followed a history that
 * is lost.
 *
 * A consumer keeps the term of the stream under which it has moved in REMARK_EPOCH. Its `b` is the stream's
 * `group`, plus EPOCH_UNCONFIRMED from each election of the consumer until its new leader repeats the remark.
 * A leader that moves the consumer without that does not know epochs, and the remark is dropped.
 *
 * Owner thread: the stream's. Zeroed memory describes a stream without a Raft group. */
#ifndef JETSTREAM_CONSUMER_EPOCHS_H
#define JETSTREAM_CONSUMER_EPOCHS_H

#include <stdbool.h>
#include <stdint.h>

struct consumer_config;
struct consumer_state;

enum { EPOCHS_KEPT = 8, EPOCH_UNCONFIRMED = 1 };

struct stream_epoch {
    uint64_t term;  /* 0: the slot is free */
    uint64_t index; /* All log entries of earlier terms precede this index. */
    uint64_t last;  /* no message of an earlier term follows this sequence */
    /* The leader has not restarted since the previous epoch, so no rollback lies between the two. */
    bool continues;
};

struct stream_epochs {
    int64_t group;        /* an even hash of the group's name, because each Raft group has its own terms */
    uint64_t log_term;    /* The term of the last entry in this replica's log. */
    uint64_t opened_term; /* The stream's term when this replica opened. */
    uint64_t newest;      /* the highest term in `slots` */
    struct stream_epoch slots[EPOCHS_KEPT];
};

/* Returns the first epoch after that term, or NULL. */
const struct stream_epoch *epochs_after(const struct stream_epochs *, uint64_t term);
/* Returns the latest epoch at which a log that ends in `term` can have diverged from this replica's, or NULL.
 * That is normally the first epoch after `term`. But if no restart precedes that epoch (`continues`), and
 * `term` is far above the epoch before it, then `term` comes from a restart that this replica has not seen.
 * The result is then that earlier epoch. */
const struct stream_epoch *epochs_find_divergence(const struct stream_epochs *, uint64_t term);
/* Returns the last sequence about which the consumer's state is known to be right, or UINT64_MAX for all. */
uint64_t epochs_trusted_through(const struct stream_epochs *, const struct consumer_config *,
                                const struct consumer_state *);
/* Marks a state from a backup or an adoption as older than every epoch. The meta group can keep such a state
 * through a rollback in which the stream loses its messages. Returns false on allocation failure. */
bool epochs_date_initial_state(const struct stream_epochs *, struct consumer_state *);

#endif
