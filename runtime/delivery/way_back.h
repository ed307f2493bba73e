/* way_back.h: gateway reply mapping, which routes a response to the cluster that sent the request.
 *
 * A request may cross a gateway before the interest in its reply subject does. The sender therefore maps the
 * reply to "_GR_.<cluster hash>.<server hash>.<reply>", called the mapped reply. The local subscriber sees
 * the plain reply subject. If it publishes there within two seconds, the prefix is restored and the response
 * is routed by it. See docs/spec/fabric.md 4.10.
 *
 * Any loop may call these functions with its own `d`. */
#ifndef DELIVERY_WAY_BACK_H
#define DELIVERY_WAY_BACK_H

#include "delivery/delivery.h"

#define WAY_BACK_PREFIX "_GR_."

enum {
    WAY_BACK_HASH = 6,    /* characters of each hash */
    WAY_BACK_LEN = 19,    /* bytes before the reply */
    WAY_BACK_CLUSTER = 5, /* offset of the cluster hash */
    WAY_BACK_SERVER = 12,
};

/* Returns whether `subject` is a mapped reply. */
static inline bool way_back_is(slice subject)
{
    return subject.len > WAY_BACK_LEN && subject.ptr[0] == '_' && subject.ptr[1] == 'G' &&
           slice_starts(subject, SLICE_LIT(WAY_BACK_PREFIX));
}

#define WAY_BACK_LIFE (2 * INT64_C(1000000000)) /* ns */
#define WAY_BACK_ROOM ((size_t)256 << 20) /* bytes; a response without a mapping is routed by interest */

/* Remembers m->way_back for a response that the subscriber `taker` may publish on m->reply. */
void ways_back_note(struct delivery *d, const struct sub *taker, const struct message *m);

/* Returns the mapped reply for a message that `from` publishes on `subject`, or an empty slice if none is
 * remembered. The slice is valid until the next call with `d`. */
slice ways_back_find(struct delivery *d, const struct origin *from, const struct account *a, slice subject);

#endif
