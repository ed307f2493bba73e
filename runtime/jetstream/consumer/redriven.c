/* Tracks the messages that were redriven in place until they are finished (redrive.c). */
#include "jetstream/consumer/consumer_private.h"

#include "base/must.h"

#define LATE_ACKS_MAX 16384

void redriven_open(struct consumer *c)
{
    if (c->redriven == NULL)
        c->redriven = must_calloc(1, sizeof *c->redriven);
}

void redriven_free(struct consumer *c)
{
    redriven_reset(c);
    if (c->redriven != NULL)
        buf_free(&c->redriven->unconfirmed);
    free(c->redriven);
    c->redriven = NULL;
}

void redriven_list_held(struct consumer *c)
{
    const struct seqmap *pending = &state_of(c)->pending;
    redriven_open(c);
    for (const struct seqmap_entry *e = seqmap_after(pending, 0); e != NULL;
         e = seqmap_after(pending, e->key)) {
        if (e->b == CONSUMER_HELD)
            seqmap_put(&c->redriven->unseen, e->key);
    }
}

void redriven_finished(struct consumer *c, uint64_t seq, int64_t now)
{
    if (c->redriven == NULL && remarked(c, REMARK_KEPT)->count == 0)
        return;
    const struct remark kept = remark_on(c, REMARK_KEPT, seq);
    if (kept.a != 0 &&
        remark(c, (struct remark){.kind = REMARK_SPENT, .key = kept.a, .a = seq, .b = kept.b}, now) &&
        c->timers[TIMER_REDRIVE] == CONSUMER_IDLE && c->redrive == NULL)
        set_timer(c, TIMER_REDRIVE, CONSUMER_NOW);
    redriven_removed(c, seq, false, now);
}

void redriven_removed(struct consumer *c, uint64_t seq, bool may_finish, int64_t now)
{
    /* Forget the message's dead letter, unless a late ack may still delete it and few such records are kept.
     */
    if (!may_finish || remarked(c, REMARK_KEPT)->count > state_of(c)->pending.count + LATE_ACKS_MAX)
        (void)remark(c, (struct remark){.kind = REMARK_KEPT, .key = seq}, now);
    if (c->redriven != NULL)
        seqmap_remove(&c->redriven->unseen, seq);
}

/* A repeated ack of a message without a dead letter cannot be told from a late ack. No redrive ever removes
 * its remark, so the oldest remarks are dropped above LATE_ACKS_MAX. */
void redriven_note_late_ack(struct consumer *c, uint64_t seq, int64_t ts, int64_t now)
{
    if (ts < 0 || !remark(c, (struct remark){REMARK_LATE_ACK, seq, .a = 1, .b = ts}, now))
        return;
    const struct seqmap *all = remarked(c, REMARK_LATE_ACK);
    if (all->count > LATE_ACKS_MAX)
        (void)remark(c, (struct remark){.kind = REMARK_LATE_ACK, .key = seqmap_after(all, 0)->key}, now);
}

uint64_t redriven_dead_letter_sequence(const struct consumer *c, uint64_t seq)
{
    const struct seqmap *spent = remarked(c, REMARK_SPENT);
    uint64_t kept = remark_on(c, REMARK_KEPT, seq).a;
    if (kept != 0 || spent->count == 0 || awaits_ack(c, seq) != NULL)
        return kept;
    const struct seqmap_entry *e = seqmap_after(spent, 0); /* After an ack, it may await deletion. */
    while (e != NULL && e->a != seq)
        e = seqmap_after(spent, e->key);
    return e != NULL ? e->key : 0;
}

bool redriven_delay_ack_reply(struct consumer *c, uint64_t letter, uint64_t seq, slice reply)
{
    if (remark_on(c, REMARK_SPENT, letter).a == 0)
        return false;
    if (c->redrive == NULL) /* A client is waiting, so start the cleanup now, without the retry delay. */
        set_timer(c, TIMER_REDRIVE, CONSUMER_NOW);
    redriven_open(c);
    struct byte_buf *list = &c->redriven->unconfirmed;
    buf_u64(list, letter);
    buf_u64(list, seq);
    buf_counted(list, reply);
    return true; /* After an allocation failure the client gets no reply, and repeats its ack. */
}

void redriven_send_delayed_ack_replies(struct consumer *c, bool all)
{
    if (c->redriven == NULL)
        return;
    SCOPED_BUF list = c->redriven->unconfirmed;
    c->redriven->unconfirmed = (struct byte_buf){0};
    for (struct byte_reader r = byte_reader_of(buf_view(&list)); !list.failed && reader_left(&r) > 0;) {
        const uint8_t *begin = r.p;
        uint64_t letter = take_u64(&r), seq = take_u64(&r);
        slice reply = take_counted(&r);
        if (all || remark_on(c, REMARK_SPENT, letter).a == 0)
            send_ack_confirmation(c, reply, seq);
        else
            buf_bytes(&c->redriven->unconfirmed, begin, (size_t)(r.p - begin));
    }
}

void redriven_reset(struct consumer *c)
{
    if (c->redriven != NULL)
        seqmap_free(&c->redriven->unseen);
}
