/* unmatched.h: finds the subjects of a work queue's messages that no consumer's filter matches.
 *
 * Nothing removes such a job, so it is found when it is stored, or at the latest when it has become the
 * oldest message. The stream remembers a few of those subjects, and each search checks them again. Its cost
 * therefore does not depend on the number of messages.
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
    /* The oldest message and the digest of the consumers' filters, when that message was last checked. */
    uint64_t checked_seq, checked_filters;
    bool is_reading; /* The store is reading the oldest message, and may evict it before the next search. */
};

struct stream;

void unmatched_remember_subject(struct unmatched_jobs *, slice subject);
/* Checks whether the oldest message has a consumer. If that sets `is_reading`, repeat it after the read. */
void unmatched_check_oldest_message(struct stream *);
void unmatched_free(struct unmatched_jobs *);
/* Reports at most UNMATCHED_SUBJECTS subjects. `jobs` is the number of messages on the subject. */
void stream_each_subject_without_consumer(struct stream *,
                                          void (*fn)(void *ctx, slice subject, uint64_t jobs), void *ctx);

#endif
