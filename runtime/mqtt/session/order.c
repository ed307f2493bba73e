/* Keeps a live message from overtaking the stored and retained ones that its session has yet to send.
 *
 * While `order.ahead` is not 0, publishers post their messages to the session's loop instead of writing them
 * to the outbox. A posted message waits for the newest stored message that the session knows of, and for the
 * retained messages of a SUBSCRIBE that has arrived before it. The order is given up before a message would
 * be lost or held for ever: when too many wait, and when the client makes no progress. wait.c has the
 * publisher's part. */
#include "mqtt/session/queue_private.h"

#include "base/array.h"
#include "base/list.h"
#include "base/must.h"
#include "codec/bytes.h"
#include "mqtt/retained/retained.h"
#include <stdlib.h>

#define HELD_BYTES_MAX ((size_t)1 << 20)
#define STALL_TIMEOUT  NS_PER_SECOND

struct mqtt_live {
    struct net_task task;
    struct mqtt_session *session; /* a reference, until the task has run */
    struct mqtt_live *next;
    uint64_t after;        /* the sequence of the stored message that it follows */
    bool follows_retained; /* It must wait for the retained messages or SUBSCRIBE pending at its arrival. */
    slice fetched_for;
    size_t size;
    struct mqtt_out out;
    uint8_t bytes[];
};

/* Returns the sequence up to which no stored message waits for a packet id or is yet to arrive. */
static uint64_t stored_sent_through(const struct mqtt_session *s)
{
    return s->reader != NULL && s->reader->waiting > 0 ? s->queue.heap.items[0]->source.seq - 1
                                                       : s->reading.last;
}

void mqtt_order_update(struct mqtt_session *s)
{
    struct mqtt_order *o = &s->order;
    bool behind = o->first != NULL || o->subscribes || s->queue.retained.first != NULL ||
                  (s->reader != NULL &&
                   (s->queue.publishes.unsent != NULL || stored_sent_through(s) < s->reading.newest));
    if (behind && !o->behind) {
        o->progress_at = s->loop->now;
        atomic_fetch_add(&o->ahead, 1);
    } else if (!behind && o->behind) {
        atomic_fetch_sub(&o->ahead, 1);
    }
    o->behind = behind;
}

static void send_first_held(struct mqtt_session *s)
{
    struct mqtt_live *m = s->order.first;
    struct client *c = s->client;
    s->order.first = m->next;
    s->order.bytes -= m->size;
    if (!s->closed &&
        client_may_receive(c, client_delivery(c), client_account(c), m->out.subject, SLICE_EMPTY)) {
        outbox_lock(&c->conn.out);
        if (c->conn.out.state == OUTBOX_OPEN)
            mqtt_put_publish(c, &m->out, NULL, client_delivery(c));
        outbox_unlock(&c->conn.out);
    }
    free(m);
}

bool mqtt_order_is_next(const struct mqtt_session *s)
{
    return s->order.first != NULL && s->order.first->after <= stored_sent_through(s) &&
           (!s->order.first->follows_retained || (s->queue.retained.first == NULL && !s->order.subscribes));
}

int64_t mqtt_order_send(struct mqtt_session *s)
{
    struct mqtt_order *o = &s->order;
    while (o->first != NULL &&
           ((mqtt_order_is_next(s) && s->queue.publishes.unsent == NULL) || o->bytes > HELD_BYTES_MAX ||
            s->loop->now - o->progress_at >= STALL_TIMEOUT || s->closed))
        send_first_held(s);
    return o->first == NULL ? 0 : o->progress_at + STALL_TIMEOUT;
}

static int compare_subject(const void *subject, const void *item)
{
    return slice_cmp(*(const slice *)subject, (*(struct mqtt_message *const *)item)->subject);
}

void mqtt_order_omit_superseded_retained(const struct mqtt_session *s, const struct mqtt_filter *f,
                                         struct mqtt_matches *found)
{
    if (s->order.first == NULL || found->count == 0)
        return;
    bool *omits = must_calloc(found->count, sizeof *omits);
    size_t kept = 0;
    for (const struct mqtt_live *m = s->order.first; m != NULL; m = m->next) {
        struct mqtt_message **same = bsearch(&m->out.subject, found->items, found->count,
                                             sizeof(struct mqtt_message *), compare_subject);
        if (same != NULL && mqtt_retain_flag(MQTT_AS_PUBLISHED, m->out.hdr) != 0 &&
            ((m->out.options ^ f->options) & MQTT_OPTIONS_ID) == 0)
            omits[same - found->items] |= !slice_eq((*same)->payload, m->out.payload);
    }
    for (size_t i = 0; i < found->count; i++) {
        if (omits[i])
            mqtt_message_drop(found->items[i]);
        else
            found->items[kept++] = found->items[i];
    }
    found->count = kept;
    free(omits);
}

/* Returns the filter for which this retained value was fetched from another domain, or NULL. */
static struct mqtt_filter *find_filter_of_fetched_value(const struct mqtt_session *s,
                                                        const struct mqtt_live *m)
{
    const slice parent = SLICE_LIT(" fwc");
    if (m->fetched_for.len == 0 || s->closed)
        return NULL;
    bool is_parent = m->fetched_for.len > parent.len &&
                     slice_eq(slice_from(m->fetched_for, m->fetched_for.len - parent.len), parent);
    SCOPED_OUT key = MUST_JOIN(slice_first(m->fetched_for, m->fetched_for.len - (is_parent ? parent.len : 0)),
                               slice_str(is_parent ? ".>" : ""));
    return table_get(&s->filters, codec_out_slice(&key));
}

/* Appends a posted live message to the session's held messages, and sends those that need not wait any
 * longer. */
static void run_live(struct net_task *task, struct net_loop *)
{
    struct mqtt_live *m = CONTAINER_OF(task, struct mqtt_live, task);
    struct mqtt_session *s = m->session;
    m->after = s->reader != NULL ? s->reading.newest : 0;
    m->follows_retained = s->queue.retained.first != NULL || s->order.subscribes;
    struct mqtt_filter *f = find_filter_of_fetched_value(s, m);
    if (f != NULL && (f->awaits_retained || f->qos > 0)) {
        if (!f->awaits_retained) /* Otherwise the SUBSCRIBE will look up this retained value itself. */
            mqtt_queue_add_retained_from_hub(s, f, m->out.subject);
        free(m);
    } else {
        s->order.bytes += m->size;
        QUEUE_APPEND(&s->order, m, next);
    }
    if (mqtt_order_send(s) != 0) {
        mqtt_order_update(s);
        mqtt_session_wake(s);
    }
    atomic_fetch_sub(&s->order.ahead, 1);
    mqtt_session_drop(s);
}

bool mqtt_order_post(struct mqtt_session *s, const struct mqtt_out *p, slice fetched_for)
{
    size_t size = sizeof(struct mqtt_live) + p->subject.len + p->payload.len + p->hdr.len + p->reply.len +
                  fetched_for.len;
    struct mqtt_live *m = malloc(size);
    if (m == NULL)
        return false;
    uint8_t *at = m->bytes;
    *m =
        (struct mqtt_live){.task = {.fn = run_live}, .session = mqtt_session_ref(s), .size = size, .out = *p};
    m->out.subject = bytes_keep(&at, p->subject);
    m->out.payload = bytes_keep(&at, p->payload);
    m->out.hdr = bytes_keep(&at, p->hdr);
    m->out.reply = bytes_keep(&at, p->reply);
    m->fetched_for = bytes_keep(&at, fetched_for);
    atomic_fetch_add(&s->order.ahead, 1);
    net_post(s->loop, &m->task);
    return true;
}
