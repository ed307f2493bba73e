#include "jetstream/node/hosted/early_pulls.h"

#include "codec/bytes.h"
#include "delivery/mapped_reply.h"
#include "jetstream/consumer/consumer.h"
#include "jetstream/node/hosted/hosted_consumer.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "jetstream/node/shard.h"
#include "jetstream/stream/stream.h"

#include <stdlib.h>

#define GRACE INT64_C(2000000000) /* ns */
#define POLL  INT64_C(10000000)

struct early_pull {
    struct early_pull *next;
    int64_t deadline; /* monotonic */
    size_t size;
    struct consumer_request request; /* points into `bytes` */
    uint8_t bytes[];
};

bool js_reply_has_interest(const struct hosted_consumer *c, slice subject)
{
    static const struct origin from = {.from = FROM_INTERNAL};
    struct account *a = c->stream->account;
    struct delivery *d = c->stream->shard->delivery;
    return sublist_has_interest(a->sublist, subject, d->scratch) ||
           reply_map_find(d, &from, a, subject).len > 0;
}

/* A route keeps subscriptions and messages in order, but may forward what came by a gateway or a leaf node.
 */
static bool may_have_overtaken(const struct hosted_stream *h, enum delivery_from from)
{
    if (from == FROM_ROUTE)
        return h->shard->delivery->host->gateways_ctx != NULL || ledger_used(&h->account->leafnodes) > 0 ||
               atomic_load(&h->account->leafnodes_elsewhere) > 0;
    return from == FROM_GATEWAY || from == FROM_LEAF;
}

static void append(struct early_pulls *q, struct early_pull *p)
{
    p->next = NULL;
    *(q->first == NULL ? &q->first : &q->last->next) = p;
    q->last = p;
}

/* An overdue request goes to the consumer, too, which treats it as any other without interest. */
static void poll_interest(void *ctx)
{
    struct hosted_consumer *c = ctx;
    struct js_shard *s = c->stream->shard;
    struct early_pull *p = c->early.first;
    c->early.first = NULL;
    for (struct early_pull *next; p != NULL; p = next) {
        next = p->next;
        bool due = s->loop->now >= p->deadline || js_reply_has_interest(c, p->request.reply);
        if (!due || !stream_ready(c->stream->engine)) {
            append(&c->early, p);
            continue;
        }
        consumer_pull(c->engine, &p->request, js_shard_now(s));
        c->early.bytes -= p->size;
        free(p);
    }
    if (c->early.first != NULL)
        net_arm(s->loop, &c->early.timer, s->loop->now + POLL, poll_interest, c);
}

bool early_pulls_hold(struct hosted_consumer *c, const struct internal_msg *l)
{
    struct net_loop *loop = c->stream->shard->loop;
    size_t size = sizeof(struct early_pull) + l->subject.len + l->reply.len + l->hdr.len + l->data.len;
    if (l->reply.len == 0 || !may_have_overtaken(c->stream, l->from) || js_reply_has_interest(c, l->reply))
        return false;
    struct early_pull *p = c->early.bytes + size <= EARLY_PULLS_BYTES ? malloc(size) : NULL;
    if (p == NULL)
        return false;
    uint8_t *to = p->bytes;
    p->deadline = loop->now + GRACE;
    p->size = size;
    p->request = (struct consumer_request){.subject = SLICE_EMPTY};
    p->request.subject = bytes_keep(&to, l->subject);
    p->request.reply = bytes_keep(&to, l->reply);
    p->request.hdr = bytes_keep(&to, l->hdr);
    p->request.data = bytes_keep(&to, l->data);
    if (c->early.first == NULL)
        net_arm(loop, &c->early.timer, loop->now + POLL, poll_interest, c);
    append(&c->early, p);
    c->early.bytes += size;
    return true;
}

void early_pulls_close(struct hosted_consumer *c)
{
    net_disarm(c->stream->shard->loop, &c->early.timer);
    while (c->early.first != NULL) {
        struct early_pull *p = c->early.first;
        c->early.first = p->next;
        free(p);
    }
    c->early.bytes = 0;
}
