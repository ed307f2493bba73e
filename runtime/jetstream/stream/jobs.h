/* jobs.h: keeps max_age from removing a job before it is finished or has become a dead letter.
 *
 * In a work queue or interest stream, a message is *spared* while a consumer with a dead-letter subject needs
 * it, unless that consumer has `midge.expire_after: never`. The consumer makes the dead letter at max_age
 * (consumer/expire.c), and its ack then removes the message.
 *
 * The store expires messages only below the first one that may be spared. A *pass* over the overdue messages
 * after that one removes those that are not spared. Until the stream knows its consumers, all are spared.
 *
 * Owner thread: the stream's. The state is part of the stream, and allocates nothing. */
#ifndef JETSTREAM_STREAM_JOBS_H
#define JETSTREAM_STREAM_JOBS_H

#include "jetstream/stream/stream.h"

/* The spared messages that a pass has found to be older than max_age. */
struct overdue_jobs {
    uint64_t count;
    uint64_t first; /* the sequence of the oldest */
    int64_t since;  /* the wall time at which that one reached max_age */
};

struct stream_jobs {
    bool are_spared;                       /* stream_spares_jobs of the configuration that is being applied */
    bool knows_consumers;                  /* sink.knows_consumers has returned true */
    uint64_t pass_at;                      /* the next sequence of the running pass; 0: none is running */
    int64_t rest_until;                    /* the monotonic time before which no pass begins */
    struct overdue_jobs counting, overdue; /* of the running pass, and of the last complete one */
};

/* Returns the first sequence that max_age must not remove, or UINT64_MAX. It is a store_hooks.spared_from. */
uint64_t jobs_spared_from(void *stream);
/* Notes that the stream's consumers have joined, if they have, and expires what has waited for that. */
void jobs_turn(struct stream *, int64_t now);
/* Returns true while consumers must see no messages, because some may only be waiting for jobs_turn. */
bool jobs_hide_messages(const struct stream *, int64_t now);
/* Begins a pass if one is needed. Call it when a message is due to expire. */
void jobs_begin_pass(struct stream *, int64_t now);
/* Takes one step of a pass. Returns true if more can be done at once. */
bool jobs_pass_step(struct stream *, size_t budget, int64_t now);
/* Returns true if max_age leaves this message in the stream until it has its dead letter. */
bool stream_spares_job(const struct stream *, const struct store_msg *);
/* Returns the result of the leader's last pass. The count is 0 if the oldest of those jobs has gone since. */
struct overdue_jobs stream_overdue_jobs(const struct stream *);

#endif
