/* consumer_store.h: a consumer's state, kept in its folder (obs/NAME: meta.inf, meta.sum, meta.key, o.dat) or
 * only in memory. The rules of change are consumer_state.h's; this adds the files.
 *
 * Changes are in memory at once; consumer_store_flush hands them to the storage, whole, at most every 100 ms
 * and one write at a time. A crash loses at most what changed since the last write: then messages are
 * delivered again, never skipped. With `sync` what was written is on disk, too; without, a power cut may lose
 * more of it.
 *
 * A write costs all entries (pending and redelivered) however few have changed. A large state with few
 * deliveries and acks therefore waits 100 ms for each CONSUMER_FLUSH_ENTRIES entries, but no longer than
 * CONSUMER_FLUSH_MAX_NS, and only until one entry in CONSUMER_FLUSH_SHARE has changed.
 *
 * A write also costs one replaced file. Without `sync`, the deliveries and acks of many busy consumers on one
 * port therefore take turns (storage_book_replacement), again within CONSUMER_FLUSH_MAX_NS. No other change
 * waits.
 *
 * Owner: the stream's thread. Transitions and flush never wait for the disk, all others may. (A host without
 * a port has no storage: there flush writes itself.) STORE_BAD_STATE at open means that o.dat cannot be read:
 * nothing was changed on disk. */
#ifndef STORE_CONSUMER_STORE_H
#define STORE_CONSUMER_STORE_H

#include "store/consumer/consumer_state.h"
#include "store/file_store.h"

#define CONSUMER_FLUSH_NS      100000000LL
#define CONSUMER_FLUSH_MAX_NS  1000000000LL
#define CONSUMER_FLUSH_ENTRIES 50000
#define CONSUMER_FLUSH_SHARE   1000

struct consumer_store;

struct consumer_store_options {
    const struct store_host *host; /* NULL: in memory */
    const char *dir;               /* .../obs/NAME */
    slice stream;
    slice name;
    slice meta;             /* meta.inf document, written when there is none */
    struct store_keys keys; /* lent for the consumer's life */
    struct consumer_policy policy;
    bool sync;
    bool logged; /* a log has the state, too: one that can not be read is none */
    /* A power cut may tear o.dat, which is not synced. With `salvage` such a state opens as that of a
     * consumer that has delivered nothing, and `why` says so. A state of an unknown version is still refused.
     */
    bool salvage;
    bool sync_start; /* sync the first state: the start cannot be chosen again later */
    bool brief;      /* it ends when nobody uses it: a new one is not synced, and a power cut may take it */
};

/* `why` gets the Go server's words for a STORE_BAD_STATE, valid until the next call of this
 * function. */
enum store_rc consumer_store_open(const struct consumer_store_options *, struct consumer_store **out,
                                  char why[64]);
/* Write what is not written yet, free. What the storage has not begun to write is taken back. */
enum store_rc consumer_store_close(struct consumer_store *, int64_t now);
/* Remove the folder, free. After an error the consumer is there whole at the next start, or not at all. */
enum store_rc consumer_store_destroy(struct consumer_store *);

/* The present state; good until the next change. */
const struct consumer_state *consumer_store_state(const struct consumer_store *);
/* The state comes from somewhere: it was loaded, set, or something was delivered. */
bool consumer_store_has_state(const struct consumer_store *);

enum store_rc consumer_store_delivered(struct consumer_store *, const struct consumer_delivery *);
enum store_rc consumer_store_acked(struct consumer_store *, uint64_t dseq, uint64_t sseq);
/* Sets delivered_at or acked_at of the state. */
void consumer_store_note_activity(struct consumer_store *, bool ack, int64_t now);
void consumer_store_raise_floor(struct consumer_store *);
void consumer_store_forget(struct consumer_store *, uint64_t sseq);
void consumer_store_set_lasts_through(struct consumer_store *, uint64_t sseq);
/* Adds `step` to the delivery time of every pending message, after the wall clock has stepped. */
void consumer_store_shift_times(struct consumer_store *, int64_t step);
/* Replace the state (taken over, left empty). STORE_INVALID with the reason in `why`, or STORE_OLD_UPDATE.
 * `force`: no age check, and written at once. */
enum store_rc consumer_store_update(struct consumer_store *, struct consumer_state *, bool force, int64_t now,
                                    char why[64]);
/* Start (over) behind a stream sequence: written at once. */
enum store_rc consumer_store_reset(struct consumer_store *, uint64_t start, int64_t now);
void consumer_store_raise(struct consumer_store *, uint64_t start);
/* true when the state was ahead of the stream and had to change. */
bool consumer_store_reconcile(struct consumer_store *, uint64_t last);

/* Changes the option `sync`. */
void consumer_store_set_sync(struct consumer_store *, bool on);
/* Turns `sync` on, and writes the state at once unless it is durable. After an error a later flush writes it
 * again. */
enum store_rc consumer_store_sync_now(struct consumer_store *, int64_t now);
void consumer_store_set_policy(struct consumer_store *, const struct consumer_policy *);
enum store_rc consumer_store_write_meta(struct consumer_store *, slice meta);

/* Hand over what there is to write, if the last write is old enough and over; *due (may be NULL): when to
 * call again (STORE_TIME_NONE: not before the next change). The result is that of the write before; what
 * failed is written again. */
enum store_rc consumer_store_flush(struct consumer_store *, int64_t now, int64_t *due);
/* All changes are written, and so is the state that was found at the start: each change writes that again. */
bool consumer_store_is_saved(const struct consumer_store *);

#endif
