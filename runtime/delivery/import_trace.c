/* Forwards traced messages into another account. */
#include "delivery/import_private.h"
#include "delivery/msg_trace.h"

#include <midge/headers.h>
#include <stdlib.h>

/* The trace destination that the other account sees. It either disables tracing, or is a reply subject that
 * leads back to the original destination. */
struct passage {
    slice dest;
    struct answer *answer; /* The pending response for that reply subject, or NULL if tracing is disabled. */
    char text[REPLY_MEASURED_LEN];
};

static void map_trace_destination(struct delivery *d, const struct crossing *way, struct passage *p)
{
    p->answer = NULL;
    p->dest = SLICE_LIT(MSG_TRACE_DISABLED);
    if (way->import == NULL || !way->import->export->allow_trace)
        return;
    const struct answer_request r = {.owner = way->to,
                                     .requestor = way->import->importer->account,
                                     .reply = d->trace->dest,
                                     .response = SHARE_STREAM,
                                     .threshold = SHARE_THRESHOLD_NS};
    p->answer = import_expect_response(d, &r, p->text, &p->dest);
}

static uint32_t enter_with_trace_header(struct delivery *d, struct origin *from, struct account *to,
                                        const struct passage *p, struct message *m)
{
    SCOPED_OUT hdr = {.grow = array_grow_out};
    struct message there = *m;
    uint32_t n = 0;
    codec_headers_set_unchecked(&hdr, m->hdr, SLICE_LIT(MSG_TRACE_DEST), p->dest);
    there.hdr = codec_out_slice(&hdr);
    there.body = NULL; /* The shared body still has the old headers. */
    if (codec_out_ok(&hdr))
        n = import_enter(d, from, to, &there);
    return n;
}

uint32_t import_enter_traced(struct delivery *d, struct origin *from, const struct crossing *way,
                             struct message *m)
{
    struct passage p;
    struct msg_trace *t = d->trace;
    slice dest = t->dest;
    map_trace_destination(d, way, &p);
    msg_trace_service(t, d, way->to->name, way->before, m->subject, p.answer != NULL);
    if (p.answer == NULL && t->start.only)
        return 0;
    if (p.answer == NULL)
        msg_trace_pause(d);
    t->dest = p.dest;
    unsigned hops = t->hops;
    uint32_t n = enter_with_trace_header(d, from, way->to, &p, m);
    t->dest = dest;
    msg_trace_resume(d, t);
    if (p.answer != NULL && t->hops > hops)
        /* The entry stays, because other servers will send their trace events through it. */
        import_request_sent(d, way->to, p.answer, true);
    else if (p.answer != NULL)
        import_withdraw(d, way->to, p.answer, 0);
    return n;
}
