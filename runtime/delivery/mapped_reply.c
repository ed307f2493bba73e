#include "delivery/mapped_reply.h"

#include "delivery/reply_notes.h"

void reply_map_add(struct delivery *d, const struct sub *taker, const struct message *m)
{
    const struct reply_key key = {.who = delivery_kind(taker) == DELIVERY_CLIENT ? taker->target : NULL,
                                  .account = d->account->id,
                                  .reply = m->reply};
    reply_notes_put(d->host->reply_map, &key, m->mapped_reply, d->loop->now);
}

slice reply_map_find(struct delivery *d, const struct origin *from, const struct account *a, slice subject)
{
    const struct reply_key key = {
        .who = from->from == FROM_CLIENT ? from->self : NULL, .account = a->id, .reply = subject};
    if (from->from != FROM_CLIENT && from->from != FROM_INTERNAL)
        return SLICE_EMPTY;
    return reply_notes_find(d->host->reply_map, &key, &d->mapped_reply, d->loop->now)
               ? codec_out_slice(&d->mapped_reply)
               : SLICE_EMPTY;
}
