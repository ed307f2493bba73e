/* The parts of a trace that other loops supply. The loop that ends the last part publishes the trace. */
#include "delivery/event.h"
#include "base/must.h"
#include "delivery/msg_trace.h"

#include <stdatomic.h>
#include <stdlib.h>

struct msg_trace_part {
    struct msg_trace_rest *rest;
    struct msg_trace_part *next;
    struct codec_out event; /* Only the part's owner may touch it until the part ends. */
};

struct msg_trace_rest {
    atomic_uint missing; /* The number of unfinished parts, including the publisher's. */
    bool only, explains;
    enum encoding encoding;
    struct account *account; /* a reference */
    struct msg_trace_part *first, **end;
    struct codec_out text; /* The trace's JSON as the publisher's loop has written it. */
    size_t dest_len;
    uint8_t dest[];
};

static struct msg_trace_rest *rest_new(const struct msg_trace_start *start)
{
    struct account *account = account_ref(start->account);
    if (account == NULL)
        return NULL;
    struct msg_trace_rest *r = must_calloc(1, sizeof *r + start->dest.len);
    r->account = account;
    atomic_init(&r->missing, 1);
    r->only = start->only;
    r->explains = start->explains;
    r->encoding = start->encoding;
    r->end = &r->first;
    r->dest_len = start->dest.len;
    memcpy(r->dest, slice_ptr(start->dest), start->dest.len);
    return r;
}

struct msg_trace_part *msg_trace_part_new(struct msg_trace *t)
{
    if (t->rest == NULL)
        t->rest = rest_new(&t->start);
    struct msg_trace_part *p = t->rest == NULL ? NULL : must_calloc(1, sizeof *p);
    if (p == NULL)
        return NULL;
    p->rest = t->rest;
    p->event = (struct codec_out){.grow = array_grow_out};
    *t->rest->end = p;
    t->rest->end = &p->next;
    atomic_fetch_add(&t->rest->missing, 1);
    return p;
}

bool msg_trace_part_only(const struct msg_trace_part *p)
{
    return p->rest->only;
}

bool msg_trace_part_is_detailed(const struct msg_trace_part *p)
{
    return p->rest->explains;
}

/* Inserts the parts' events before the closing bracket of the event list, with which the text ends. */
static void put_parts(struct msg_trace_rest *r)
{
    static const slice end = {(const uint8_t *)"]}", 2};
    r->text.len -= end.len;
    for (const struct msg_trace_part *p = r->first; p != NULL; p = p->next) {
        if (p->event.len == 0 || !codec_out_ok(&p->event))
            continue;
        codec_out_byte(&r->text, ',');
        codec_out_put(&r->text, codec_out_slice(&p->event));
    }
    codec_out_put(&r->text, end);
}

static void publish_if_last_part(struct msg_trace_rest *r, struct delivery *d)
{
    if (atomic_fetch_sub(&r->missing, 1) > 1)
        return;
    if (r->text.len > 0 && codec_out_ok(&r->text)) {
        put_parts(r);
        if (codec_out_ok(&r->text))
            event_send_with(d, r->account, slice_make(r->dest, r->dest_len),
                            encoding_compress(r->encoding, &r->text), &r->text);
    }
    for (struct msg_trace_part *p = r->first, *next; p != NULL; p = next) {
        next = p->next;
        free(p->event.ptr);
        free(p);
    }
    account_unref(r->account, &d->loop->reader);
    free(r->text.ptr);
    free(r);
}

void msg_trace_part_end(struct msg_trace_part *p, struct delivery *d, slice event)
{
    codec_out_put(&p->event, event);
    publish_if_last_part(p->rest, d);
}

void msg_trace_rest_end(struct msg_trace_rest *r, struct delivery *d, struct codec_out *text)
{
    r->text = *text;
    *text = (struct codec_out){0};
    publish_if_last_part(r, d);
}
