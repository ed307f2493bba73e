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
    uint64_t first; /* the sequence of the oldest such message */
    int64_t since;  /* the wall time at which that message reached max_age */
};

struct stream_jobs {
    bool are_spared;      /* max_age waits for dead letters under the configuration that is being applied */
    bool knows_consumers; /* sink.knows_consumers has returned true */
    uint64_t pass_at;     /* the next sequence of the running scan; 0: none is running */
    int64_t rest_until;   /* the monotonic time before which no scan begins */
    struct overdue_jobs counting, overdue; /* the results of the running scan, and of the last complete one */
};

/* Returns the first sequence that max_age must not remove, or UINT64_MAX. It is a store_hooks.spared_from. */
uint64_t jobs_first_kept_from_expiry(void *stream);
/* Expires the messages whose expiry was postponed until the opened stream's consumers had joined. */
void jobs_turn(struct stream *, int64_t now);
/* Returns true while consumers must see no messages, because some may have expired and await jobs_turn. */
bool jobs_is_initial_expiry_pending(const struct stream *, int64_t now);
/* Begins a scan of messages older than max_age, if needed. Call it when a message is due to expire. */
void jobs_begin_overdue_scan(struct stream *, int64_t now);
/* Takes one step of the scan of overdue messages. Returns true if more can be done at once. */
bool jobs_overdue_scan_step(struct stream *, size_t budget, int64_t now);
/* Returns true if max_age leaves this message in the stream until it has its dead letter. */
bool stream_keeps_for_dead_letter(const struct stream *, const struct store_msg *);
/* Returns the result of the leader's last scan. The count is 0 if its oldest message has since gone. */
struct overdue_jobs stream_overdue_jobs(const struct stream *);

#endif
