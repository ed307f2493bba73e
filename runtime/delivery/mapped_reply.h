/* mapped_reply.h: gateway reply mapping, which routes a response to the cluster that sent the request.
 *
 * A request may cross a gateway before the interest in its reply subject does. The sender therefore maps the
 * reply to "_GR_.<cluster hash>.<server hash>.<reply>", called the mapped reply. The local subscriber sees
 * the plain reply subject. If it publishes there within two seconds, the prefix is restored and the response
 * is routed by it. See docs/spec/fabric.md 4.10.
 *
 * Any loop may call these functions with its own `d`. */
#ifndef DELIVERY_MAPPED_REPLY_H
#define DELIVERY_MAPPED_REPLY_H

#include "base/duration.h"
#include "delivery/delivery.h"

#define MAPPED_REPLY_PREFIX "_GR_."

enum {
    MAPPED_REPLY_HASH = 6,    /* characters of each hash */
    MAPPED_REPLY_LEN = 19,    /* bytes before the reply */
    MAPPED_REPLY_CLUSTER = 5, /* offset of the cluster hash */
    MAPPED_REPLY_SERVER = 12,
};

/* Returns whether `subject` is a mapped reply. */
static inline bool is_mapped_reply(slice subject)
{
    return subject.len > MAPPED_REPLY_LEN && subject.ptr[0] == '_' && subject.ptr[1] == 'G' &&
           slice_starts(subject, SLICE_LIT(MAPPED_REPLY_PREFIX));
}

#define REPLY_MAP_TTL (2 * NS_PER_SECOND) /* ns */
#define REPLY_MAP_MAX_BYTES \
    ((size_t)256 << 20) /* bytes; a response without a mapping is routed by interest */

/* Remembers m->mapped_reply for a response that the subscriber `taker` may publish on m->reply. */
void reply_map_add(struct delivery *d, const struct sub *taker, const struct message *m);

/* Returns the mapped reply for a message that `from` publishes on `subject`, or an empty slice if none is
 * remembered. The slice is valid until the next call with `d`. */
slice reply_map_find(struct delivery *d, const struct origin *from, const struct account *a, slice subject);

#endif
