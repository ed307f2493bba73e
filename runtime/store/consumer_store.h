/* consumer_store.h: a consumer's state, kept in its directory (obs/NAME) or only in memory. The rules of
 * change are those of consumer_state.h; this adds the files.
 *
 * A change is in memory at once. A *write* appends what has changed to o.log (consumer/state_log.h), through
 * the journal (storage_edit.h), so it costs what it changes and shares the fsync of its group. A store has
 * one write out at a time. It writes when somebody waits (consumer_store_when_durable), and otherwise when
 * its owner flushes it. A crash loses only changes for which nobody has waited: messages are then delivered
 * again, never skipped.
 *
 * A *checkpoint* is a write that replaces o.dat and starts a new log. The store makes one when the log has
 * outgrown the state or is old, after a failure, and when it closes. The directory and the metadata are
 * created, updated and removed through the journal, too.
 *
 * With a sync interval, the owner's thread appends to the log without the journal and without an fsync, and
 * a checkpoint follows within the interval. While that is out, the changes that somebody waits for go to
 * o.next.
 *
 * Owner: the stream's thread. Only consumer_store_open and consumer_store_sync_now wait for the disk. A host
 * without a port has no journal: there every write is a checkpoint with fsyncs of its own. */
#ifndef STORE_CONSUMER_STORE_H
#define STORE_CONSUMER_STORE_H

#include "store/consumer/consumer_state.h"
#include "store/file_store.h"

#define CONSUMER_FLUSH_NS 100000000LL /* from a change to its flush, and from a failed write to the next */

struct consumer_store;

struct consumer_store_options {
    const struct store_host *host; /* NULL: in memory */
    const char *dir;               /* .../obs/NAME */
    slice stream;
    slice name;
    slice meta;             /* meta.inf document, written when there is none */
    struct store_keys keys; /* lent for the consumer's life */
    struct consumer_policy policy;
    int64_t sync_interval_ns; /* 0: every write is fsynced */
};

/* Loads the consumer, or prepares a new one, whose first write creates the directory. Returns
 * STORE_BAD_STATE if o.dat has an unknown version, with the Go server's words in `why`.
 *
 * If o.dat is empty or damaged, the result is STORE_OK and `why` names the fault. The state is then the last
 * good one from o.log. Without that an empty file is the state of a new consumer, and a damaged one is no
 * state (consumer_store_has_state). Otherwise `why` is empty. */
enum store_rc consumer_store_open(const struct consumer_store_options *, struct consumer_store **out,
                                  char why[64]);
/* Hands a last checkpoint to the storage, if anything has changed, and frees the store. The waiters get
 * STORE_CLOSED. */
enum store_rc consumer_store_close(struct consumer_store *, int64_t now);
/* Hands the removal of the directory to the storage, and frees the store. The waiters get STORE_OK. The
 * removal is durable after storage_await_edits if storage_removal_error is 0. After a crash
 * before that, the consumer is there whole or not at all. */
enum store_rc consumer_store_destroy(struct consumer_store *);

/* The present state; good until the next change. */
const struct consumer_state *consumer_store_state(const struct consumer_store *);
/* The state comes from somewhere: it was loaded, set, or something was delivered. */
bool consumer_store_has_state(const struct consumer_store *);

enum store_rc consumer_store_delivered(struct consumer_store *, const struct consumer_delivery *);
enum store_rc consumer_store_acked(struct consumer_store *, uint64_t dseq, uint64_t sseq);
enum store_rc consumer_store_remark(struct consumer_store *, const struct remark *);
/* Sets delivered_at or acked_at of the state. */
void consumer_store_note_activity(struct consumer_store *, bool ack, int64_t now);
void consumer_store_raise_floor(struct consumer_store *);
void consumer_store_forget(struct consumer_store *, uint64_t sseq);
void consumer_store_track_again(struct consumer_store *, const struct consumer_tracked *);
void consumer_store_set_lasts_through(struct consumer_store *, uint64_t sseq);
/* Sets consumer_state.filters. */
void consumer_store_set_filters(struct consumer_store *, uint64_t digest);
/* Adds `step` to the delivery time of every pending message, after the wall clock has stepped. */
void consumer_store_shift_times(struct consumer_store *, int64_t step);
/* Replace the state (taken over, left empty). STORE_INVALID with the reason in `why`, or STORE_OLD_UPDATE.
 * `force`: no age check, and the write starts at once. */
enum store_rc consumer_store_update(struct consumer_store *, struct consumer_state *, bool force, int64_t now,
                                    char why[64]);
/* Starts (again) after a stream sequence. The write starts at once. */
enum store_rc consumer_store_reset(struct consumer_store *, uint64_t start, int64_t now);
void consumer_store_raise(struct consumer_store *, uint64_t start);
/* true when the state was ahead of the stream and had to change. */
bool consumer_store_reconcile(struct consumer_store *, uint64_t last);

void consumer_store_set_policy(struct consumer_store *, const struct consumer_policy *);
/* Replaces the document, together with the changes of the state so far. The write starts at once. */
enum store_rc consumer_store_write_meta(struct consumer_store *, slice meta, int64_t now);

/* Starts a write if one is needed and none is out. Sets *due (may be NULL) to when to call again, or to
 * STORE_TIME_NONE for not before the next change. Returns the error of the write before, which is repeated.
 */
enum store_rc consumer_store_flush(struct consumer_store *, int64_t now, int64_t *due);
/* Returns true unless the creation of the directory is still to become durable. */
bool consumer_store_is_created(const struct consumer_store *);
/* Returns true if all changes are written. */
bool consumer_store_is_saved(const struct consumer_store *);
/* Returns how many changes were made so far, and how many of them are written. `durable_seq` is 0. */
struct store_progress consumer_store_progress(const struct consumer_store *);
/* The changes that are not saved yet count as durable only after an fsync, also with a sync interval. */
void consumer_store_require_sync(struct consumer_store *);

struct consumer_store_waiter {
    /* Called once, possibly from inside storage_poll. It must not call the store. */
    void (*done)(struct consumer_store_waiter *, enum store_rc);
    struct consumer_store_waiter *next; /* from here on the store's */
    uint64_t mark;
};

/* Starts a write, and calls the waiter when all changes so far are durable or that has failed. With a sync
 * interval it waits only for a new document, and after a failure. The call may come before this returns. */
void consumer_store_when_durable(struct consumer_store *, struct consumer_store_waiter *, int64_t now);
/* Makes a checkpoint and waits for it, whatever the sync interval. */
enum store_rc consumer_store_sync_now(struct consumer_store *, int64_t now);
/* Starts that checkpoint without waiting. Returns true if the journal has it before any edit that is
 * submitted next, and all later changes after that edit. Otherwise the caller has to wait instead. */
bool consumer_store_sync_in_order(struct consumer_store *, int64_t now);

#endif
