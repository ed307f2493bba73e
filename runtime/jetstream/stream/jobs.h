/* jobs.h: keeps max_age from removing a job before it is finished or has become a dead letter.
 *
 * In a work queue or interest stream, a message is *spared* while a consumer with a dead-letter subject needs
 * it, unless that consumer has `midge.expire_after: never`. The consumer makes the dead letter at max_age
 * (consumer/expire.c), and its ack then removes the message.
 *
 * The store expires messages only below the first one that may be spared. A *scan* of the overdue messages
 * after that one removes those that are not spared. Until the stream knows its consumers, all are spared.
 *
 * Owner thread: the stream's. The state is part of the stream, and allocates nothing. */
#ifndef JETSTREAM_STREAM_JOBS_H
#define JETSTREAM_STREAM_JOBS_H

#include "jetstream/stream/stream.h"

/* The messages that a scan has found to be older than max_age, and that await their dead letters. */
struct overdue_jobs {
    uint64_t count;
    uint64_t first; /* the sequence of the oldest of the counted messages */
    int64_t since;  /* the wall time at which the message `first` reached max_age */
};

struct stream_jobs {
    bool are_spared;      /* max_age spares a message that may still become a dead letter. */
    bool knows_consumers; /* All of the stream's consumers have been loaded since it was opened. */
    uint64_t pass_at;     /* the next sequence in the scan of messages past max_age; 0: no scan */
    int64_t rest_until;   /* the monotonic time before which no scan begins */
    struct overdue_jobs counting, overdue; /* the results of the running scan, and of the last complete one */
};

/* The store's `spared_from` hook: returns the first sequence that max_age must not remove, or UINT64_MAX. */
uint64_t jobs_first_seq_to_keep(void *stream);
/* Removes a newly opened R1 stream's expired messages, once all its consumers are registered with it. */
void jobs_run_initial_expiry(struct stream *, int64_t now);
/* Returns true while jobs_run_initial_expiry has yet to remove expired messages. Consumers get nothing
 * meanwhile. */
bool jobs_must_expire_after_open(const struct stream *, int64_t now);
/* Begins a scan of messages older than max_age, if needed. Call it when a message is due to expire. */
void jobs_begin_overdue_scan(struct stream *, int64_t now);
/* Takes one step of the scan of overdue messages. Returns true if more can be done at once. */
bool jobs_continue_overdue_scan(struct stream *, size_t budget, int64_t now);
/* Returns true if max_age leaves this message in the stream until it has its dead letter. */
bool stream_msg_awaits_dead_letter(const struct stream *, const struct store_msg *);
/* Returns the leader's last count of messages kept past max_age, or zeros if the oldest one is gone. */
struct overdue_jobs stream_overdue_jobs(const struct stream *);

#endif
