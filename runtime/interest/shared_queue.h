/* shared_queue.h: the queue name of an MQTT shared subscription.
 *
 * MQTT identifies a group by its name and its filter, and NATS by its name alone. So the queue name is the
 * prefix, a hash of the filter, a dot and the share name, and every server routes each filter as a group of
 * its own. Permissions and the monitoring of clients use the share name. The format is part of the protocol
 * between servers. Any thread may call these functions. */
#ifndef INTEREST_SHARED_QUEUE_H
#define INTEREST_SHARED_QUEUE_H

#include <midge/memory.h>

#define SHARED_QUEUE_PREFIX "$_SHARE_."
enum { SHARED_QUEUE_HEAD = sizeof SHARED_QUEUE_PREFIX - 1 + 16 + 1 };

static inline bool shared_queue_is(slice queue)
{
    return queue.len > SHARED_QUEUE_HEAD && slice_starts(queue, SLICE_LIT(SHARED_QUEUE_PREFIX));
}

/* Returns the name that the subscriber chose, for any queue name. */
static inline slice shared_queue_name(slice queue)
{
    return shared_queue_is(queue) ? slice_from(queue, SHARED_QUEUE_HEAD) : queue;
}

/* Appends the queue name. The hash is FNV-1a, which is the same on every machine. */
static inline void shared_queue_put(struct codec_out *out, slice name, slice filter)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (size_t i = 0; i < filter.len; i++)
        hash = (hash ^ filter.ptr[i]) * UINT64_C(0x100000001b3);
    codec_out_put(out, SLICE_LIT(SHARED_QUEUE_PREFIX));
    for (int shift = 60; shift >= 0; shift -= 4)
        codec_out_byte(out, "0123456789abcdef"[hash >> shift & 15]);
    codec_out_byte(out, '.');
    codec_out_put(out, name);
}

#endif
