/* msg_trace.h: message tracing, which records what happens to one message in this server and publishes
 * those events (docs/spec/client-protocol.md, section 23).
 *
 * A traced message is published like any other, but with `delivery.trace` set and `delivery.ops` replaced
 * by operations that record each receiver. Other messages pay nothing for this.
 *
 * A trace belongs to the publisher's loop; only a msg_trace_part may move to another. The slices in
 * msg_trace_start must stay valid until msg_trace_end. */
#ifndef DELIVERY_MSG_TRACE_H
#define DELIVERY_MSG_TRACE_H

#include "delivery/delivery.h"
#include "delivery/msg_trace_request.h"

/* The ingress of the message, and the trace options from its headers. */
struct msg_trace_start {
    struct account *account;
    enum delivery_kind kind; /* The kind of the sender's connection. */
    uint64_t cid;
    slice name; /* of the client or server; may be empty */
    slice hop;  /* The message's Nats-Trace-Hop header. Empty if it came from a client. */
    slice subject;
    slice hdr;
    size_t size;
    slice dest;
    bool only;
    bool explains; /* see MSG_TRACE_EXPLAIN */
    /* An anonymous trace says what kinds of receivers there are, and names no connection, subscription,
     * stream or other account. It is trace-only, stays on this server, and ends with
     * msg_trace_end_into_buffer. */
    bool is_anonymous;
    enum encoding encoding;
};

struct msg_trace {
    struct msg_trace_start start;
    const struct delivery_ops *ops[DELIVERY_KINDS];
    int64_t began;               /* Unix time in ns */
    struct codec_out fault;      /* The reason why the message was refused at ingress, or empty. */
    struct codec_out rule;       /* The permission entry that allowed or denied the message, or empty. */
    struct codec_out events;     /* the JSON of the events after ingress, each preceded by a comma */
    unsigned hops;               /* servers that it was forwarded to; each publishes its own trace */
    slice dest;                  /* the trace destination in the message's current account */
    struct msg_trace_rest *rest; /* NULL: no parts, so the trace is complete after the publish */
    /* These two are set while a stream import delivers the message. */
    const struct account *subscriber;
    slice subscription;
};

/* Initializes `t` and makes it the active trace of `d`. */
void msg_trace_begin(struct msg_trace *t, struct delivery *d, const struct msg_trace_start *start);
/* Deactivates the trace, publishes it and frees its contents. With unfinished parts, it is published when
 * the last one ends. On allocation failure nothing is published. */
void msg_trace_end(struct msg_trace *t, struct delivery *d);

/* Like msg_trace_end for a trace with `is_anonymous`, but appends it to `text` instead of publishing it. */
void msg_trace_end_into_buffer(struct msg_trace *t, struct delivery *d, struct codec_out *text);

/* Records the permission rule that allowed or denied the publish. `rule` is copied. */
void msg_trace_record_permission_rule(struct msg_trace *t, slice rule);
/* Records that the message was refused at ingress. `why` is copied. */
void msg_trace_refused(struct msg_trace *t, slice why);
/* Records that the subject was mapped to `subject`. */
void msg_trace_mapped(struct msg_trace *t, struct delivery *d, slice subject);
/* Records that a service import forwarded the message, or its response, to `account`. With `is_followed`,
 * tracing continues in that account. */
void msg_trace_service(struct msg_trace *t, struct delivery *d, slice account, slice from, slice to,
                       bool is_followed);
/* Records that a stream import carried the message to `account`. */
void msg_trace_stream(struct msg_trace *t, struct delivery *d, slice account, slice to, bool is_followed);
/* Records the delivery to a client's subscription. `error` is NULL, or the reason why it failed. */
void msg_trace_egress(struct msg_trace *t, struct delivery *d, uint64_t cid, slice name,
                      const struct sub *sub, const char *error);

/* An event that another loop supplies later, such as the result of storing the message in a stream. The
 * trace is published after all its parts have ended. */
struct msg_trace_part;
/* Creates a part of the trace, while the message is being delivered. Returns NULL if the account is gone, and
 * the trace then lacks the part's event. */
struct msg_trace_part *msg_trace_part_new(struct msg_trace *t);
/* Returns whether the message is trace-only and must have no other effect. */
bool msg_trace_part_only(const struct msg_trace_part *p);
bool msg_trace_part_is_detailed(const struct msg_trace_part *p);
/* [any loop, online] Ends the part; call it exactly once. `event` is a JSON object with a type and time,
 * or empty for no event. */
void msg_trace_part_end(struct msg_trace_part *p, struct delivery *d, slice event);

/* Used by msg_trace_end: supplies the publisher's part of the trace and takes ownership of `text`. */
void msg_trace_rest_end(struct msg_trace_rest *r, struct delivery *d, struct codec_out *text);

/* Suspends tracing, to publish another message or to enter an account that does not allow traces. Returns
 * the active trace, or NULL, for msg_trace_resume. */
static inline struct msg_trace *msg_trace_pause(struct delivery *d)
{
    struct msg_trace *t = d->trace;
    d->trace = NULL;
    d->ops = d->host->ops;
    return t;
}
/* Makes `t`, which may be NULL, the active trace again. */
static inline void msg_trace_resume(struct delivery *d, struct msg_trace *t)
{
    d->trace = t;
    d->ops = t == NULL ? d->host->ops : t->ops;
}

#endif
