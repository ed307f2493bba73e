/* traced.h: message tracing for messages received from another server (docs/spec/client-protocol.md,
 * section 23).
 *
 *     struct traced t;
 *     if (traced_begin(&t, link, d, account, &message)) {
 *         ... publish it ...
 *     }
 *     traced_end(&t, d);
 *
 * The functions run on the link's loop. */
#ifndef FABRIC_TRACED_H
#define FABRIC_TRACED_H

#include "delivery/msg_trace.h"
#include "fabric/link/link.h"

struct traced {
    bool on;              /* traced_end has work to do, and the fields below are set */
    bool tells;           /* a trace has been started */
    struct codec_out hdr; /* the message's rewritten headers, if any */
    struct message_sizes sizes;
    struct msg_trace trace;
};

/* Internal: the slow paths of traced_begin (the message has headers) and traced_end. */
bool traced_begin_slow(struct traced *t, struct link *l, struct delivery *d, struct account *a,
                       struct message *m);
void traced_finish(struct traced *t, struct delivery *d);

/* Starts a trace if the message's headers request one. May replace the headers of `m` with a copy in `t`
 * that disables tracing. Returns false if the message must not be published, for example because the peer
 * may not publish to the trace destination. The caller must call traced_end in either case. */
static inline bool traced_begin(struct traced *t, struct link *l, struct delivery *d, struct account *a,
                                struct message *m)
{
    t->on = false;
    return m->hdr.len == 0 || traced_begin_slow(t, l, d, a, m);
}
/* Completes the trace, if one was started, and frees rewritten headers. `m` must not be used afterwards. */
static inline void traced_end(struct traced *t, struct delivery *d)
{
    if (t->on)
        traced_finish(t, d);
}

#endif
