#include "delivery/internal_sub.h"

#include "base/turn_work.h"
#include "base/container_of.h"
#include "delivery/msg_trace.h"
#include "net/await.h"

#include <assert.h>
#include <stdlib.h>

static uint8_t *copy(uint8_t *to, slice *s)
{
    if (s->len > 0)
        memcpy(to, s->ptr, s->len);
    s->ptr = to;
    return to + s->len;
}

/* Returns the queue space for the message. A large payload is shared, and everything else is copied after the
 * struct. */
static size_t room_for(const struct message *m, const struct body *shared)
{
    return sizeof(struct internal_msg) + m->subject.len + m->shown.len + m->reply.len +
           (shared != NULL ? 0 : message_size(m));
}

static inline __attribute__((always_inline)) void
write_internal_msg(struct internal_msg *l, const struct message *m, struct body *shared)
{
    l->subject = m->subject;
    l->shown = m->shown;
    l->reply = m->reply;
    l->hdr = m->hdr;
    l->data = m->data;
    uint8_t *at = copy(copy(copy((uint8_t *)(l + 1), &l->subject), &l->shown), &l->reply);
    if (shared != NULL)
        l->body = body_ref(shared);
    else
        copy(copy(at, &l->hdr), &l->data);
}

static inline struct internal_msg envelope(const struct delivery *d, const struct origin *from,
                                           const struct sub *sub)
{
    return (struct internal_msg){.tag = sub->max,
                                 .from = from->from,
                                 .client = from->client == NULL ? 0 : from->client->cid,
                                 .came = d->loop->now};
}

static bool declines(struct internal_sub *box, const struct origin *from, const struct sub *sub)
{
    return (from->self == box && from->no_echo) || sub_closed(sub) ||
           (sub_queue(sub).len > 0 && atomic_load_explicit(&box->yields, memory_order_relaxed) &&
            net_loop_stalled(box->mail.owner));
}

static enum delivery_verdict enqueue_message(struct delivery *d, struct origin *from, struct sub *sub,
                                             struct message *m)
{
    struct internal_sub *box = (struct internal_sub *)sub->target;
    if (declines(box, from, sub) || (box->wants != NULL && !box->wants(m)))
        return DELIVERY_NO;
    if (box->choose != NULL)
        box = box->choose(box, sub->max, m);
    struct body *shared = message_share(m);
    struct internal_msg *l = mailbox_room(&box->mail, room_for(m, shared));
    if (l == NULL)
        return DELIVERY_NO;
    *l = envelope(d, from, sub);
    l->traced = m->traced;
    l->number = m->number;
    write_internal_msg(l, m, shared);
    mailbox_put(&box->mail, &d->loop->touched);
    return DELIVERY_YES;
}

/* Queues a train of messages by copying them, as they are too small for shared bodies. The queue must have no
 * `wants` or `choose` callback. */
static size_t enqueue_message_train(struct delivery *d, struct origin *from, struct sub *sub,
                                    struct message_train train)
{
    struct internal_sub *box = (struct internal_sub *)sub->target;
    size_t taken = 0;
    assert(box->wants == NULL && box->choose == NULL);
    if (declines(box, from, sub))
        return 0;
    for (; taken < train.count; taken++) {
        const struct message m = message_train_at(train, taken);
        struct internal_msg *l =
            (taken == 0 ? mailbox_room : mailbox_more_room)(&box->mail, room_for(&m, NULL));
        if (l == NULL)
            break;
        *l = envelope(d, from, sub);
        write_internal_msg(l, &m, NULL);
    }
    if (taken > 0)
        mailbox_put(&box->mail, &d->loop->touched);
    return taken;
}

const struct delivery_ops internal_sub_ops = {.take = enqueue_message, .take_train = enqueue_message_train};

/* ---- the owner ---- */

static struct internal_sub *box_of(struct mailbox *m)
{
    return CONTAINER_OF(m, struct internal_sub, mail);
}

static void run(struct mailbox *m)
{
    struct internal_sub *box = box_of(m);
    uint64_t deadline = turn_deadline();
    for (unsigned n = 0; n < INTERNAL_MSGS_PER_TURN && turn_spent() < deadline; n++) {
        struct internal_msg *l = box->held != NULL ? box->held : mailbox_next(m);
        box->held = NULL;
        if (l == NULL)
            return;
        if (!box->read(box, l)) {
            box->held = l;
            return;
        }
        body_drop(l->body);
    }
    mailbox_again(m);
}

void internal_sub_resume(struct internal_sub *box)
{
    if (box->held != NULL)
        mailbox_again(&box->mail);
}

void internal_sub_init(struct internal_sub *box, struct delivery *owner, size_t max_count, size_t max_bytes,
                       bool (*read)(struct internal_sub *box, const struct internal_msg *l))
{
    *box = (struct internal_sub){.delivery = owner, .read = read};
    mailbox_init(&box->mail, owner->loop, max_count, max_bytes, run);
}

static struct sub *insert(struct internal_sub *box, struct account *a, struct sub *sub, uint32_t tag)
{
    if (sub == NULL)
        return NULL;
    sub->max = tag;
    delivery_set_kind(sub, DELIVERY_MAILBOX);
    sub->born = sub_time(box->mail.owner->now);
    if (sublist_insert(a->sublist, &box->mail.owner->reader, sub) < 0) {
        sub_free(sub);
        return NULL;
    }
    return sub;
}

struct sub *internal_sub_subscribe(struct internal_sub *box, struct account *a, slice subject, slice queue,
                                   uint32_t tag)
{
    return insert(box, a, sub_new(subject, queue, SLICE_EMPTY, (struct sub_target *)box), tag);
}

struct sub *internal_sub_withdraw(struct internal_sub *box, struct account *a, struct sub *sub)
{
    assert(sub_has_queue(sub));
    struct sub *hidden = sub_new(sub_subject(sub), sub_queue(sub), SLICE_EMPTY, (struct sub_target *)box);
    if (hidden != NULL)
        hidden->flags |= SUB_REMOTE;
    if (insert(box, a, hidden, sub->max) == NULL)
        return sub;
    internal_sub_unsubscribe(box, a, sub);
    return hidden;
}

bool internal_sub_follow(struct internal_sub *box, struct account *a, struct sub *sub)
{
    return shadows_follow(&box->shadows, a, sub, &box->mail.owner->reader);
}

void internal_sub_unsubscribe(struct internal_sub *box, struct account *a, struct sub *sub)
{
    shadows_leave(&box->shadows, sub, &box->mail.owner->reader);
    sublist_remove(a->sublist, &box->mail.owner->reader, sub);
}

static void on_mailbox_closed(struct mailbox *m)
{
    struct internal_sub *box = box_of(m);
    struct internal_msg *l = box->held != NULL ? box->held : mailbox_next(m);
    for (; l != NULL; l = mailbox_next(m)) {
        if (l->traced != NULL)
            msg_trace_part_end(l->traced, box->delivery, SLICE_EMPTY);
        body_drop(l->body);
    }
    if (box->gone != NULL)
        box->gone(box);
}

void internal_sub_close(struct internal_sub *box, void (*after)(struct internal_sub *box))
{
    box->gone = after;
    mailbox_close(&box->mail, on_mailbox_closed);
}

static void free_owner(struct epoch_node *n)
{
    free(CONTAINER_OF(n, struct internal_sub, dead));
}

static void retire(struct net_task *task, struct net_loop *l)
{
    struct internal_sub *box = CONTAINER_OF(task, struct internal_sub, last);
    if (box->busy != NULL && *box->busy)
        net_post(l, task);
    else
        epoch_retire(&l->reader, &box->dead, free_owner);
}

static void post_retire_task(struct internal_sub *box)
{
    box->last.fn = retire;
    net_post(box->mail.owner, &box->last);
}

void internal_sub_free(struct internal_sub *box, const bool *busy)
{
    box->busy = busy;
    internal_sub_close(box, post_retire_task);
}
