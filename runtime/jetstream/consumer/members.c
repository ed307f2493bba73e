/* Redelivers the messages of a member that has left an MQTT shared subscription (docs/internals/mqtt.md).
 *
 * A member returns what it holds when it disconnects. It cannot return the deliveries that are still on their
 * way to it, nor anything if its server crashes. So the leader remembers to which reply subject each pending
 * message went, and takes the member for gone when that subject has no subscriber or its pull is cancelled.
 * Nothing is stored: after a change of leader or a failed allocation, the ack wait applies. */
#include "jetstream/consumer/consumer_private.h"

#include "base/must.h"

#define MEMBER_PREFIX SLICE_LIT("$MQTT.sub.")
#define CHECK_APART   (250 * MS)

struct member {
    struct seqmap messages; /* sequence -> a: its redeliveries when this member got it */
    /* The member has left. Its messages are redelivered only at the next check, so that its last acks are
     * handled first. */
    bool has_left;
    uint8_t reply[];
};

static struct member *add_member(struct consumer *c, slice reply)
{
    struct member *m = must_calloc(1, sizeof *m + reply.len);
    names_put(&c->members, slice_make(memcpy(m->reply, reply.ptr, reply.len), reply.len), m);
    return m;
}

static void free_member(struct member *m)
{
    seqmap_free(&m->messages);
    free(m);
}

void members_free(struct consumer *c)
{
    for (size_t i = 0; i < c->members.count; i++)
        free_member(c->members.items[i].value);
    free(c->members.items);
    c->members = (struct names){0};
}

void members_note_delivery(struct consumer *c, slice reply, uint64_t seq, int64_t now)
{
    if (!slice_starts(reply, MEMBER_PREFIX))
        return;
    struct member *m = names_get(&c->members, reply);
    m = m != NULL ? m : add_member(c, reply);
    struct seqmap_entry *e = seqmap_put(&m->messages, seq);
    e->a = redeliveries_of(c, seq);
    m->has_left = false;
    if (c->timers[TIMER_MEMBERS] == CONSUMER_IDLE)
        set_timer(c, TIMER_MEMBERS, now + CHECK_APART);
}

void members_note_leaving(struct consumer *c, slice reply)
{
    struct member *m = names_get(&c->members, reply);
    if (m != NULL)
        m->has_left = true;
}

/* Returns true if the member's delivery of this message still awaits an ack. A message with a delayed NAK
 * does not count, because the NAK has set the time of its redelivery. */
static bool is_still_held(const struct consumer *c, const struct seqmap_entry *e)
{
    return awaits_ack(c, e->key) != NULL && redeliveries_of(c, e->key) == e->a &&
           !seq_queue_has(&c->again, e->key) && remark_on(c, REMARK_DELAYED, e->key).a == 0;
}

static void check_member(struct consumer *c, struct member *m, slice reply, int64_t now)
{
    bool is_gone = m->has_left || !c->sink->interest(c->ctx, reply);
    const struct seqmap_entry *e;
    for (uint64_t seq = 0; (e = seqmap_after(&m->messages, seq)) != NULL;) {
        seq = e->key;
        bool is_held = is_still_held(c, e);
        if (is_held && is_gone)
            retry_early(c, seq, now);
        if (!is_held || is_gone)
            seqmap_remove(&m->messages, seq);
    }
}

void members_check(struct consumer *c, int64_t now)
{
    for (size_t i = c->members.count; i-- > 0;) {
        const struct named item = c->members.items[i];
        struct member *m = item.value;
        check_member(c, m, item.name, now);
        if (m->messages.count == 0)
            free_member(names_take(&c->members, item.name));
    }
    if (c->members.count > 0)
        set_timer(c, TIMER_MEMBERS, now + CHECK_APART);
}
