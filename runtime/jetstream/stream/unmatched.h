/* unmatched.h: finds the subjects of a work queue's messages that no consumer's filter matches.
 *
 * No consumer removes such a message, so it is noticed when it is stored, or at the latest when it becomes
 * the oldest one. The stream remembers a few of those subjects, and each report checks them again. So the
 * cost of a report does not depend on the number of messages.
 *
 * Owner thread: the stream's. A zeroed struct is empty. */
#ifndef JETSTREAM_STREAM_UNMATCHED_H
#define JETSTREAM_STREAM_UNMATCHED_H

#include <midge/slice.h>
#include <stdint.h>

enum { UNMATCHED_SUBJECTS = 4, UNMATCHED_SUBJECT_MAX = 4096 /* bytes; a longer subject is not reported */ };

struct unmatched_jobs {
    char *subjects[UNMATCHED_SUBJECTS];
    size_t count;
    /* The stream's first sequence and the digest of the consumers' filters at the last check. */
    uint64_t checked_seq, checked_filters;
    bool is_reading; /* The check of the oldest message's subject is waiting for a disk read. */
};

struct stream;

void unmatched_add_unconsumed_subject(struct unmatched_jobs *, slice subject);
/* Remembers the oldest message's subject if no consumer matches it. If that needs a disk read, it sets
 * unmatched_jobs.is_reading, and must be called again. */
void unmatched_check_oldest_message(struct stream *);
void unmatched_free(struct unmatched_jobs *);
/* Reports at most UNMATCHED_SUBJECTS subjects. `jobs` is the number of messages on the subject. */
void stream_each_subject_without_consumer(struct stream *,
                                          void (*fn)(void *ctx, slice subject, uint64_t jobs), void *ctx);

#endif
