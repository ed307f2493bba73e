/* purge_list.h: the messages that a small purge has removed, so that a consumer need not count again.
 *
 * The stream writes the list, and its consumers read it during one call on the stream's thread. */
#ifndef JETSTREAM_CONSUMER_PURGE_LIST_H
#define JETSTREAM_CONSUMER_PURGE_LIST_H

#include "store/format/bytes.h"

/* The most messages in a list. Every consumer that the purge concerns examines each of them. */
#define PURGE_LIST_MAX 256

struct consumer;

/* Zeroed memory is an empty list. The owner frees `entries` with buf_free. */
struct purge_list {
    struct byte_buf
        entries; /* for each message: the sequence (8 bytes), the subject's length (4), the subject */
    size_t count;
};

/* Appends a message. Returns false if the list is full or an allocation has failed. */
static inline bool purge_list_add(struct purge_list *l, uint64_t seq, slice subject)
{
    if (l->count == PURGE_LIST_MAX)
        return false;
    buf_u64(&l->entries, seq);
    buf_u32(&l->entries, (uint32_t)subject.len);
    buf_slice(&l->entries, subject);
    l->count++;
    return !l->entries.failed;
}

/* Reports a purge like consumer_purged. `list` is NULL or names all that the purge has removed; in that
 * case the consumer must not have counted or delivered since the first of these removals. */
void consumer_purged_listed(struct consumer *, slice filter, uint64_t first, uint64_t last,
                            const struct purge_list *list, int64_t now);

#endif
