/* inflight.h: a summary of messages that have been admitted to a stream but are not stored yet.
 *
 * A leader keeps one for the entries that it has proposed and not yet applied, and another while it
 * validates an atomic batch. The checks of the next message (limits, duplicates, expected sequences) count
 * these messages as if they were stored.
 *
 * One thread owns the struct. Zeroed memory with a `seed` is an empty summary. */
#ifndef JETSTREAM_INFLIGHT_H
#define JETSTREAM_INFLIGHT_H

#include "base/table.h"

#include <midge/slice.h>

/* An upper bound of what in-flight messages add to the stream. It is less than their sum when they replace
 * each other under max_msgs_per_subject. The bound holds even if some of them are dropped or refused
 * later. */
struct inflight_growth {
    uint64_t msgs;
    uint64_t bytes;
};

struct inflight {
    uint64_t seed; /* random seed of the hash tables */
    uint64_t msgs;
    uint64_t bytes;   /* as the store counts them */
    uint64_t rollups; /* messages that roll up the whole stream */
    /* The stream's max_msgs_per_subject; 0 or less for none. The owner may change it at any time. */
    int64_t max_per_subject;
    struct inflight_growth growth; /* the sum over the subjects */
    struct table subjects;
    struct table ids;
};

/* The in-flight messages of one subject. */
struct inflight_subject {
    struct table_item item; /* Must be the first member. */
    uint64_t msgs;
    uint64_t bytes;
    uint64_t largest; /* bytes of the largest message since the entry was created */
    struct inflight_growth growth;
    bool schedule; /* the last message is a schedule */
    slice hdr;     /* with `data`, the last message that was added with `keep` */
    slice data;
    uint8_t subject[];
};

/* The argument of inflight_add. An empty `id` means that the message has none. With `keep`, `hdr` and
 * `data` are copied, because the next increment of a counter adds to them. */
struct inflight_message {
    slice subject;
    slice id;
    uint64_t bytes;
    bool schedule;
    bool rolls_up_all;
    bool keep;
    slice hdr;
    slice data;
};
/* Counts a message. Returns false on allocation failure; the counts are then unchanged. */
bool inflight_add(struct inflight *, const struct inflight_message *);
/* Removes a message that has been applied or dropped. The arguments must equal those of inflight_add. */
void inflight_remove(struct inflight *, slice subject, slice id, uint64_t bytes, bool rolls_up_all);

/* Returns the subject's entry, which is valid until the next change, or NULL. */
const struct inflight_subject *inflight_find(const struct inflight *, slice subject);
/* Returns true if the subject of a message matches the filter. With a wildcard, the cost is linear in the
 * subjects in flight. */
bool inflight_matches(const struct inflight *, slice filter);
/* Returns true if a message with this Nats-Msg-Id is in flight. */
bool inflight_has_id(const struct inflight *, slice id);
/* Frees all entries. The struct stays usable and keeps its seed and its limit. */
void inflight_free(struct inflight *);

#endif
