/* inflight.h: messages that are on their way into a stream and not in it yet.
 *
 * Those that a leader has proposed and that its log has not given back, and those of a batch that is being
 * checked. Whoever checks the next message counts them in. One owner; zeroed memory but for `seed` is empty.
 */
#ifndef JETSTREAM_INFLIGHT_H
#define JETSTREAM_INFLIGHT_H

#include "base/table.h"

#include <midge/slice.h>

struct inflight {
    uint64_t seed; /* of the hash: random */
    uint64_t msgs;
    uint64_t bytes; /* as the store counts them */
    struct table subjects;
    struct table ids;
};

struct inflight_subject {
    struct table_item item; /* first */
    uint64_t msgs;
    uint64_t bytes;
    bool schedule; /* the last one is a schedule */
    slice hdr;     /* of the last one, where that was to be kept */
    slice data;
    uint8_t subject[];
};

/* One message more. With `keep`, hdr and data are copied: a counter's next increment adds to them. false
 * without memory: nothing has changed. An empty id is none. */
struct inflight_message {
    slice subject;
    slice id;
    uint64_t bytes;
    bool schedule;
    bool keep;
    slice hdr;
    slice data;
};
bool inflight_add(struct inflight *, const struct inflight_message *);
/* It has landed, or never will. */
void inflight_remove(struct inflight *, slice subject, slice id, uint64_t bytes);

const struct inflight_subject *inflight_find(const struct inflight *, slice subject); /* NULL: none */
bool inflight_has_id(const struct inflight *, slice id);
void inflight_free(struct inflight *); /* leaves an empty one */

#endif
