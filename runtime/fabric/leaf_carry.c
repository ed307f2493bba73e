/* Messages over a leaf connection: docs/spec/fabric.md 5.5.1 and 5.6. */
#include "fabric/frame.h"
#include "fabric/leaf.h"
#include "fabric/traced.h"

#include <stdlib.h>

/* ---- to the peer ---- */

/* It may answer this one, if its user is allowed to answer. */
static void note_reply(struct leaf *f, const struct leaf_rules *rules, slice reply, int64_t now)
{
    const struct permissions *user = leaf_rules_user(rules);
    if (reply.len == 0 || user == NULL || !permissions_tracks_replies(user))
        return;
    outbox_lock(&f->link.conn.out);
    permissions_note_reply(user, &f->replies, reply, now);
    outbox_unlock(&f->link.conn.out);
}

static bool send_message(struct delivery *d, struct origin *from, struct account *a,
                         const struct delivery_frame *to, struct message *whole)
{
    struct leaf *f = leaf_of(link_of_peer(to->peer));
    const struct leaf_rules *rules = leaf_rules_of(f);
    (void)from;
    (void)a; /* the other side calls it as it likes */
    if (!leaf_rules_to_peer(rules, whole->subject))
        return false;
    message_share(whole);
    struct message copy = *whole, *m = &copy;
    struct codec_out hdr = {.grow = delivery_text_grow};
    if (!f->headers)
        m->hdr = SLICE_EMPTY;
    bool known = leaf_rename_asker(f, m, &hdr);
    struct codec_fabric_event e = {.verb = m->hdr.len > 0 ? CODEC_VERB_HMSG : CODEC_VERB_LMSG};
    struct frame_texts texts;
    note_reply(f, rules, m->reply, d->loop->now);
    bool sent = frame_fill(&e, &texts, to, m) && known && link_send(&f->link, d, &e, m);
    frame_texts_free(&texts);
    free(hdr.ptr);
    return sent;
}

const struct delivery_ops leaf_delivery_ops = {.send = send_message};

/* ---- from the peer ---- */

static bool is_answer(struct leaf *f, slice subject)
{
    struct permissions *user = leaf_rules_user(leaf_rules_of(f));
    if (user == NULL || !permissions_tracks_replies(user))
        return false;
    outbox_lock(&f->link.conn.out);
    bool allowed = permissions_respond(user, &f->replies, subject, f->link.conn.loop->now);
    outbox_unlock(&f->link.conn.out);
    return allowed;
}

static bool is_allowed(struct leaf *f, slice subject)
{
    enum leaf_verdict v = leaf_rules_from_peer(leaf_rules_of(f), subject);
    if (v != LEAF_BREACH)
        return v == LEAF_FINE;
    if (is_answer(f, subject))
        return true;
    leaf_breach(f, true, subject);
    return false;
}

void leaf_on_message(struct link *l, const struct codec_fabric_msg *in, slice payload, struct body *body)
{
    struct leaf *f = leaf_of(l);
    struct delivery *d = delivery_on(l->terms->delivery, l->conn.loop);
    struct origin from = {.from = l->peer.spoke ? FROM_SPOKE : FROM_LEAF,
                          .self = &l->peer,
                          .cluster = l->peer.cluster,
                          .client = &f->who};
    struct frame_message m;
    struct traced t;
    if (f->at == NULL || !is_allowed(f, in->subject) || !frame_read(&m, &from, in, payload, body))
        return;
    if (traced_begin(&t, l, d, f->account, &m.message)) {
        slice before = m.message.subject;
        delivery_map(d, f->account, &m.message);
        from.mapped = from.group_count == 0 && !slice_eq(before, m.message.subject);
        if (t.on && t.tells && m.message.subject.ptr != in->subject.ptr)
            msg_trace_mapped(&t.trace, d, m.message.subject);
        if (m.message.subject.len > 0)
            delivery_publish(d, &from, f->account, &m.message);
    }
    traced_end(&t, d);
    frame_read_free(&m, &from);
}
