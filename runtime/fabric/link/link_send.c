/* Writes messages to the peer. */
#include "fabric/link/link_private.h"

#include "delivery/train.h"
#include "client/host.h"

/* A peer closes the link for a longer line than its limit, which is taken to be the same as this server's. */
static bool is_too_long(const struct link *l, size_t line)
{
    const size_t frame = sizeof "RMSG \r\n" - 1;
    return line > (size_t)CODEC_FABRIC_LINE_LIMIT + frame &&
           line - frame > link_settings_of(l->params)->max_control_line;
}

/* Returns false, with nothing written, on allocation failure or if the line cannot be encoded or is too long.
 * The peer would read a payload without its line as protocol. */
static bool write_frame(struct link *l, struct touched *t, const struct codec_fabric_event *e, size_t line,
                        struct message *m)
{
    struct outbox *o = &l->conn.out;
    struct body *shared = message_share(m);
    size_t size = message_size(m);
    uint8_t *at = outbox_room(o, line + (shared != NULL ? 0 : size + 2));
    if (at == NULL) {
        outbox_touch(o, t);
        return false;
    }
    size_t n = codec_fabric_encode(l->kind->dialect, e, at, line);
    if (n == 0 || is_too_long(l, n))
        return false;
    if (shared == NULL) {
        if (m->hdr.len > 0)
            memcpy(at + n, m->hdr.ptr, m->hdr.len);
        if (m->data.len > 0)
            memcpy(at + n + m->hdr.len, m->data.ptr, m->data.len);
        at[n + size] = '\r';
        at[n + size + 1] = '\n';
        n += size + 2;
    }
    outbox_put(o, n, t);
    if (shared != NULL)
        outbox_put_body(o, shared, m->hdr.len > 0 ? m->hdr.ptr : m->data.ptr, size + 2, t);
    o->msgs++;
    o->bytes += size;
    return true;
}

size_t link_send(struct link *l, struct delivery *d, const struct codec_fabric_event *e, struct message *m)
{
    struct outbox *o = &l->conn.out;
    outbox_lock(o);
    bool sent =
        o->state == OUTBOX_OPEN && write_frame(l, &d->loop->touched, e, codec_fabric_msg_room(&e->msg), m);
    bool invalid = !sent && o->state == OUTBOX_OPEN;
    size_t waits = sent ? o->pending : 0;
    if (sent)
        link_charge_pace(l, d, &e->msg);
    outbox_unlock(o);
    if (sent) {
        counter_add(&d->peer_out_msgs, 1);
        counter_add(&d->peer_out_bytes, message_size(m));
    } else if (invalid) {
        log_limited(l->params->log, LOG_WRN,
                    "A message was not sent to another server: its subject, reply or account has white "
                    "space, or they are too long");
    }
    return waits;
}

size_t link_send_train(struct link *l, struct delivery *d, struct account *a, slice name,
                       struct message_train train, size_t *pending)
{
    struct outbox *o = &l->conn.out;
    struct account_peer_cell *cell = link_account_cell(l, d, a);
    struct codec_fabric_event e = {.kind = CODEC_FABRIC_MSG, .msg = {.account = name}};
    const enum codec_fabric_verb plain = l->kind->dialect == CODEC_LEAF ? CODEC_VERB_LMSG : CODEC_VERB_RMSG;
    struct message m = {0};
    size_t sent = 0, bytes = 0;
    outbox_lock(o);
    for (; sent < train.count && o->state == OUTBOX_OPEN; sent++) {
        const struct train_item *item = &train.items[sent];
        e.verb = item->hdr_size > 0 ? CODEC_VERB_HMSG : plain;
        e.msg.subject = item->subject;
        e.msg.reply = item->reply;
        e.msg.size = (uint32_t)item->payload.len;
        e.msg.hdr_size = (uint32_t)item->hdr_size;
        m.data = item->payload; /* It is too small to get a shared body. */
        if (!write_frame(l, &d->loop->touched, &e, codec_fabric_msg_room(&e.msg), &m))
            break;
        bytes += item->payload.len;
        if (l->heard != NULL || item->payload.len >= LINK_LARGE_REQUEST)
            link_charge_pace(l, d, &e.msg);
    }
    *pending = o->pending;
    outbox_unlock(o);
    counter_add(&d->peer_out_msgs, sent);
    counter_add(&d->peer_out_bytes, bytes);
    account_add(&cell->out_msgs, sent);
    account_add(&cell->out_bytes, bytes);
    return sent;
}
