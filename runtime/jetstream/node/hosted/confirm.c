#include "jetstream/node/hosted/confirm.h"

#include "jetstream/node/checks.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/node/shard.h"

#include <stdlib.h>

struct confirmation {
    struct confirmation *before, *next;
    struct hosted_stream *stream;
    bool asked;           /* the stream calls when it is safe */
    uint64_t term, index; /* of the log entry that it waits for; 0: none */
    size_t len;
    uint8_t to[];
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

void js_confirm(struct hosted_stream *h, slice to)
{
    JS_ASSERT_OWNER(h->shard);
    struct confirmation *c = malloc(sizeof *c + to.len);
    if (c == NULL)
        return; /* the client repeats its ack */
    *c = (struct confirmation){.next = h->confirmations, .stream = h, .len = to.len};
    memcpy(c->to, to.ptr, to.len);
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

/* Only the leader removes messages, and by entries of the log. A confirmation is dropped if this server does
 * not lead until they are applied. */
static void follow_log(struct hosted_stream *h)
{
    struct raft_status s = {.leading = false};
    if (atomic_load(&h->leads))
        js_group_status(replica_group(h->replica), &s);
    for (struct confirmation *c = h->confirmations, *next; c != NULL && !c->asked; c = next) {
        next = c->next;
        if (c->index == 0) {
            c->term = s.term;
            c->index = s.pindex;
        }
        bool leads = s.leading && s.term == c->term;
        if (leads && s.applied >= c->index)
            answer(h, slice_make(c->to, c->len));
        if (!leads || s.applied >= c->index)
            drop(c);
    }
}

void js_confirm_turn(struct hosted_stream *h)
{
    if (h->confirmations != NULL && replica_uses_log(h->replica)) {
        follow_log(h);
        return;
    }
    struct confirmation *c = h->confirmations;
    while (c != NULL && !c->asked && c->next != NULL && !c->next->asked)
        c = c->next;
    for (struct confirmation *later; c != NULL && !c->asked; c = later) { /* in their order */
        later = c->before;
        c->asked = true;
        stream_when_durable(h->engine, safe, c, 0);
    }
}

void js_confirm_close(struct hosted_stream *h)
{
    for (struct confirmation *c = h->confirmations, *next; c != NULL; c = next) {
        next = c->next;
        drop(c);
    }
}
