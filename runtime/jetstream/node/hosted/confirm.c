#include "jetstream/node/hosted/confirm.h"

#include "jetstream/node/checks.h"
#include "jetstream/node/hosted/hosted_consumer.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "jetstream/node/shard.h"

#include <stdlib.h>

struct confirmation {
    struct confirmation *before, *next;
    struct hosted_stream *stream;
    bool asked; /* the stream calls when it is safe */
    size_t len, consumer_len;
    uint8_t to[]; /* followed by the name of the consumer */
};

static void drop(struct confirmation *c)
{
    *(c->before != NULL ? &c->before->next : &c->stream->confirmations) = c->next;
    if (c->next != NULL)
        c->next->before = c->before;
    free(c);
}

static void answer(struct hosted_stream *h, slice to)
{
    const struct js_outgoing out = {.to = to};
    js_shard_send(h->shard, h->account, &out);
}

void js_confirm(struct hosted_stream *h, slice consumer, slice to)
{
    JS_ASSERT_OWNER(h->shard);
    struct confirmation *c = malloc(sizeof *c + to.len + consumer.len);
    if (c == NULL)
        return; /* the client repeats its ack */
    *c = (struct confirmation){
        .next = h->confirmations, .stream = h, .len = to.len, .consumer_len = consumer.len};
    memcpy(c->to, to.ptr, to.len);
    memcpy(c->to + to.len, consumer.ptr, consumer.len);
    if (c->next != NULL)
        c->next->before = c;
    h->confirmations = c;
    hosted_stream_wake(h);
}

/* If the removal was rolled back, the client gets no reply and repeats its ack. */
static void safe(void *ctx, const struct js_failure *failure, uint64_t count)
{
    struct confirmation *c = ctx;
    (void)count;
    if (failure == NULL)
        answer(c->stream, slice_make(c->to, c->len));
    drop(c);
}

/* Returns false if the consumer has gone or got a log since the ack, or the write fails. */
static bool save_consumer(const struct confirmation *c)
{
    struct hosted_consumer *consumer =
        hosted_consumer_find(c->stream, slice_make(c->to + c->len, c->consumer_len));
    return consumer != NULL && consumer->replica == NULL &&
           consumer_store_sync_now(consumer->instance.state, js_shard_wall(c->stream->shard)) == STORE_OK;
}

void js_confirm_turn(struct hosted_stream *h)
{
    struct confirmation *c = h->confirmations;
    while (c != NULL && !c->asked && c->next != NULL && !c->next->asked)
        c = c->next;
    for (struct confirmation *later; c != NULL && !c->asked; c = later) { /* in their order */
        later = c->before;
        c->asked = true;
        if (h->replica == NULL || save_consumer(c))
            stream_when_durable(h->engine, safe, c, 0);
        else
            drop(c);
    }
}

void js_confirm_close(struct hosted_stream *h)
{
    for (struct confirmation *c = h->confirmations, *next; c != NULL; c = next) {
        next = c->next;
        drop(c);
    }
}
