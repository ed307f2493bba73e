#include "fabric/link/traced.h"

#include "account/permissions.h"

#include <midge/headers.h>
#include <midge/subject.h>
#include <stdlib.h>

/* Returns whether the peer may publish to the trace destination. */
static bool may_send_to(struct link *l, const struct account *a, slice dest)
{
    return !permissions_reserved_publish(dest, a->system) &&
           (l->kind->may_publish == NULL || l->kind->may_publish(l, dest));
}

/* Rewrites the headers so that no other server traces the message. Returns false on allocation failure, and
 * the message is then lost. */
static bool disable_tracing(struct traced *t, struct message *m)
{
    t->on = true;
    t->tells = false;
    t->hdr = (struct codec_out){.grow = array_grow_out};
    codec_headers_set_unchecked(&t->hdr, m->hdr, SLICE_LIT(MSG_TRACE_DEST), SLICE_LIT(MSG_TRACE_DISABLED));
    m->hdr = codec_out_slice(&t->hdr);
    m->body = NULL; /* The shared body still has the old headers. */
    message_sizes(m, &t->sizes);
    return codec_out_ok(&t->hdr);
}

static void begin_trace(struct traced *t, struct link *l, struct delivery *d, struct account *a,
                        const struct message *m, const struct msg_trace_request *ask)
{
    const struct msg_trace_start start = {.account = a,
                                          .kind = l->kind->delivery,
                                          .cid = l->peer.number,
                                          .name = delivery_peer_name(&l->peer),
                                          .hop = ask->hop,
                                          .subject = m->subject,
                                          .hdr = m->hdr,
                                          .size = message_size(m),
                                          .dest = ask->dest,
                                          .only = ask->only,
                                          .explains = ask->explains,
                                          .encoding = ask->encoding};
    t->on = t->tells = true;
    t->hdr = (struct codec_out){.grow = NULL};
    msg_trace_begin(&t->trace, d, &start);
}

bool traced_begin_slow(struct traced *t, struct link *l, struct delivery *d, struct account *a,
                       struct message *m)
{
    const struct share *share = account_share(a);
    slice to = share == NULL ? SLICE_EMPTY : share->trace_dest;
    struct msg_trace_request ask;
    if (!msg_trace_may_be_requested(m->hdr, to.len > 0) || !msg_trace_parse_request(m->hdr, &ask))
        return true;
    if (ask.obsolete.len > 0) {
        link_log(
            l, LOG_ERR,
            "Message tracing disabled because of header \"Nats-Trace-Origin-Account\" with value=\"%.*s\"",
            LOG_SLICE(ask.obsolete));
        return !ask.only && disable_tracing(t, m);
    }
    if (ask.dest.len == 0)
        ask.dest = to; /* The sending server has already made the sampling decision. */
    if (ask.dest.len == 0)
        return true;
    if (!codec_subject_is_literal(ask.dest)) {
        link_log(l, LOG_ERR, "Destination \"%.*s\" is not valid, won't be able to trace events",
                 LOG_SLICE(ask.dest));
        return !ask.only;
    }
    if (!may_send_to(l, a, ask.dest)) {
        link_log(l, LOG_ERR, "Publish Violation - Subject \"%.*s\"", LOG_SLICE(ask.dest));
        return false;
    }
    begin_trace(t, l, d, a, m, &ask);
    return true;
}

void traced_finish(struct traced *t, struct delivery *d)
{
    if (t->tells)
        msg_trace_end(&t->trace, d);
    free(t->hdr.ptr);
}
