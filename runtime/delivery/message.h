/* message.h: a message while the server routes it, and its encoding for clients.
 *
 * `subject` is matched against subscriptions, and `shown` is the subject that subscribers see. They differ
 * for JetStream consumers, whose deliveries match on the deliver subject and show the stored one.
 *
 * A message is used on the publisher's loop. Its slices belong to the publisher and are valid until
 * delivery_publish returns, so a receiver that keeps it must copy it. Headers and data need not be
 * adjacent, unless there is a `body`: it holds the headers, then the data, then room for CRLF. */
#ifndef DELIVERY_MESSAGE_H
#define DELIVERY_MESSAGE_H

#include "net/outbox.h"

struct share;
struct msg_trace_part;

struct message {
    slice subject;
    slice shown;        /* empty: same as `subject` */
    slice reply;        /* empty: none */
    slice mapped_reply; /* the reply with its gateway prefix (mapped_reply.h); empty: same as `reply` */
    slice hdr;          /* the whole block with its empty line, or empty */
    slice data;
    slice hdr_text, size_text; /* decimal header size and total size, set by message_sizes */
    /* The imports and exports under which the subject was mapped; NULL: the account's current ones. */
    const struct share *share;
    struct body *body; /* shared buffer of a large payload, created on demand */
    /* For internal_sub.h: the trace part that the reader of the queued message ends; NULL: none. */
    struct msg_trace_part *traced;
    /* The message's number, which is the same on every server of the cluster (peers.h), or 0. */
    uint64_t number;
};

/* Returns the subject that subscribers see. */
static inline slice message_shown(const struct message *m)
{
    return m->shown.len > 0 ? m->shown : m->subject;
}

/* Returns the size of headers and data together. */
static inline size_t message_size(const struct message *m)
{
    return m->hdr.len + m->data.len;
}

/* Storage for hdr_text and size_text. It must live as long as the message. */
struct message_sizes {
    char text[2][11];
};

/* Sets hdr_text and size_text from the current hdr and data, whose lengths must be below 4 GiB. */
void message_sizes(struct message *m, struct message_sizes *room);

/* Returns the reference-counted body that outboxes share. The first call copies hdr and data into it and
 * points them there. Returns NULL if there is none and the payload is below 16 KiB or allocation fails;
 * the caller then copies the payload. delivery_publish drops the message's reference when it ends. */
struct body *message_share(struct message *m);

/* ---- frames for clients ---- */

/* Appends "MSG shown sid [reply] size", or HMSG if `hmsg`, and the payload to a client's outbox, and
 * counts the message there. The caller holds the outbox lock. On allocation failure the outbox closes
 * itself. */
void message_frame(struct message *m, slice sid, bool hmsg, struct outbox *to, struct touched *t);

/* Small messages that have the same receivers (train.h). */
struct message_train {
    const struct train_item {
        slice subject, reply;
        slice payload; /* headers and data */
        slice size_text, hdr_text;
        size_t hdr_size;
    } *items;
    size_t count;
};

static inline struct message message_train_at(struct message_train train, size_t index)
{
    const struct train_item *i = &train.items[index];
    return (struct message){.subject = i->subject,
                            .reply = i->reply,
                            .hdr = slice_make(i->payload.ptr, i->hdr_size),
                            .data = slice_make(i->payload.ptr + i->hdr_size, i->payload.len - i->hdr_size),
                            .hdr_text = i->hdr_text,
                            .size_text = i->size_text};
}

/* Returns the size of all payloads. */
static inline size_t message_train_total_bytes(struct message_train train)
{
    size_t size = 0;
    for (size_t i = 0; i < train.count; i++)
        size += train.items[i].payload.len;
    return size;
}

/* Like message_frame, for each message of the train. `headers` says whether the client supports headers. */
void message_write_train_to_outbox(struct message_train, slice sid, bool headers, struct outbox *to,
                                   struct touched *t);

#endif
