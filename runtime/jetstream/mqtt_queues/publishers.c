/* Keeps the order of each publisher's pipelined writes (mqtt/writer.c), and stores a repeated one only once.
 *
 * The leader remembers the number of the last message that it has taken from each publisher. It refuses a
 * message unless it has taken the one before, or the publisher has a PubAck for that. This memory ends
 * whenever a write may be lost, so the publisher's oldest unconfirmed message is always stored first.
 *
 * The stream of another domain or account gets only some of the messages, and no retry. It skips repeats, and
 * takes all others. */
#include "jetstream/mqtt_queues/queues_private.h"

#define FORGET_AFTER (30 * QUEUES_TICK)

enum { PUBLISHERS_MAX = 1 << 20, STORE_FAILED = 10077 };

struct publisher {
    struct table_link link; /* first; its hash is the whole key */
    uint32_t last;
    bool is_active; /* since the last sweep */
};

static bool keep_active(void *ctx, struct table_link *link)
{
    struct publisher *p = CONTAINER_OF(link, struct publisher, link);
    bool keeps = p->is_active;
    (void)ctx;
    p->is_active = false;
    if (!keeps)
        free(p);
    return keeps;
}

void queues_forget_publishers(struct queues *t)
{
    if (t->now < t->term.forget_at)
        return;
    t->term.forget_at = t->now + FORGET_AFTER;
    table_sweep(&t->term.publishers, keep_active, NULL);
}

/* A publisher that cannot be remembered stores one message at a time. */
static void remember(struct queues *t, struct publisher *p, uint64_t key, uint32_t number)
{
    if (p == NULL) {
        if (t->term.publishers.count >= PUBLISHERS_MAX || (p = malloc(sizeof *p)) == NULL)
            return;
        table_add(&t->term.publishers, &p->link, key);
    }
    p->last = number;
    p->is_active = true;
}

static bool store(struct queues *t, const struct stream_publish *publish, bool can_wait)
{
    const struct stream_message *m = &publish->message;
    uint64_t size = m->subject.len + m->hdr.len + m->data.len + QUEUES_RECORD_OVERHEAD;
    enum store_rc rc = queues_check_limits(t, size);
    if (rc != STORE_OK)
        queues_refuse(t, m->reply, STORE_FAILED, store_rc_text(rc));
    else if (can_wait && queues_make_room(t, size))
        queues_refuse(t, m->reply, QUEUE_UNAVAILABLE, "offline queues are making room");
    else
        return stream_publish(t->stream, publish, t->now);
    return true;
}

bool queues_publish(struct queues *t, const struct stream_publish *publish, int64_t now)
{
    struct queue_order o;
    slice reply = publish->message.reply;
    t->now = now;
    if (!queue_order_read(reply, &o))
        return store(t, publish, false);
    uint64_t key = table_hash_u64(&t->term.publishers, o.publisher ^ o.store);
    struct publisher *p =
        t->state == QUEUES_STALE ? NULL : (struct publisher *)table_first(&t->term.publishers, key);
    bool is_home = o.store == t->store, is_known = p != NULL && p->last - o.number <= INT32_MAX;
    if (is_known && !(is_home && o.was_refused)) {
        if (is_home)
            queues_confirm_repeat(t, reply);
        return true;
    }
    if (is_home && !o.is_first && (p == NULL || p->last + 1 != o.number)) {
        queues_refuse(t, reply, QUEUE_UNAVAILABLE, QUEUE_OUT_OF_ORDER);
        return true;
    }
    uint64_t before = stream_last_proposed(t->stream);
    bool taken = store(t, publish, is_home);
    if (stream_last_proposed(t->stream) > before && t->state != QUEUES_STALE)
        remember(t, p, key, o.number);
    return taken;
}
