/* Trains of messages (delivery/train.h) that arrive from another server. */
#include "fabric/link/link_private.h"

#include "account/permissions.h"
#include "codec/bytes.h"
#include "delivery/mapped_reply.h"
#include "delivery/train.h"

/* Parses the next event, and returns whether it is a whole message for plain subscriptions that is published
 * as it came. A reserved reply may have a gateway's prefix or a consumer's subject, or may be timed. */
static bool next_is_plain(const struct link *l, struct codec_fabric *parser, slice *in,
                          struct codec_fabric_event *e)
{
    const struct codec_fabric_msg *m = &e->msg;
    return codec_fabric_next(parser, in, e) == CODEC_EVENT && e->kind == CODEC_FABRIC_MSG &&
           m->payload_complete && m->queue_count == 0 && m->origin.len == 0 && !link_is_too_large(l, m) &&
           !is_mapped_reply(m->subject) && !(m->reply.len > 0 && permissions_reserved_reply(m->reply));
}

static bool is_admitted(struct link *l, struct account *a, const struct codec_fabric_msg *m,
                        bool known_subject)
{
    return (m->hdr_size == 0 || delivery_train_allows_headers(a, slice_first(m->payload, m->hdr_size))) &&
           (l->kind->admits_to_train == NULL || l->kind->admits_to_train(l, m, known_subject));
}

static void count(struct link *l, struct delivery *d, struct account *a, struct message_train train)
{
    struct account_peer_cell *cell = link_account_cell(l, d, a);
    size_t bytes = message_train_total_bytes(train);
    link_count_in(l, train.count, bytes);
    account_add(&cell->in_msgs, train.count);
    account_add(&cell->in_bytes, bytes);
}

size_t link_receive_train(struct link *l, struct delivery *d, slice *in)
{
    struct train_item items[TRAIN_MESSAGES_MAX];
    struct codec_fabric parser = l->parser;
    struct codec_fabric_event e;
    const struct codec_fabric_msg *m = &e.msg;
    slice rest = slice_first(*in, in->len < TRAIN_BYTES_MAX ? in->len : TRAIN_BYTES_MAX);
    if (l->rate_limited || log_enabled(l->params->log, LOG_TRC) || !codec_fabric_at_verb(&parser) ||
        !next_is_plain(l, &parser, &rest, &e))
        return 0;
    const slice account = m->account, subject = m->subject;
    struct origin from;
    struct account *a = l->kind->account_of_train(l, account, &from);
    const enum train_scope scope = a != NULL && is_admitted(l, a, m, false)
                                       ? delivery_train_begin(d, &from, a, subject)
                                       : TRAIN_IMPOSSIBLE;
    if (scope == TRAIN_IMPOSSIBLE)
        return 0;
    const uint8_t *end;
    size_t n = 0;
    bool known;
    do {
        items[n++] =
            (struct train_item){m->subject, m->reply, m->payload, m->size_text, m->hdr_text, m->hdr_size};
        end = rest.ptr;
        if (n == TRAIN_MESSAGES_MAX || !next_is_plain(l, &parser, &rest, &e) ||
            !bytes_equal(m->account, account))
            break;
        known = bytes_equal(m->subject, subject);
    } while ((known ||
              (scope == TRAIN_MANY_SUBJECTS && delivery_train_may_add_subject(d, &from, a, m->subject))) &&
             is_admitted(l, a, m, known));
    codec_fabric_messages_taken(&l->parser, (size_t)(end - in->ptr));
    *in = slice_from(*in, (size_t)(end - in->ptr));
    count(l, d, a, (struct message_train){items, n});
    (void)delivery_train_publish(d, &from, a, (struct message_train){items, n}); /* A peer gets no 503. */
    if (d->pacing.pause > 0)
        link_report_pace(l, d, account, subject);
    return n;
}
