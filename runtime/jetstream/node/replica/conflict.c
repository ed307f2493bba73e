#include "jetstream/node/replica/conflict.h"

#include "codec/bytes.h"
#include "jetstream/node/checks.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "jetstream/node/replica/leader_check.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/node/shard.h"

#include <stdlib.h>

#define HELD_BYTES_MAX ((size_t)64 << 20)

struct conflict {
    struct leader_waiter waiter; /* first */
    struct hosted_stream *stream;
    struct js_outgoing reply; /* its slices lie in `bytes` */
    size_t size;
    uint8_t bytes[];
};

static void on_verdict(struct leader_waiter *w, enum leader_verdict verdict)
{
    struct conflict *c = (struct conflict *)w;
    if (verdict == LEADER_CONFIRMED)
        js_shard_send(c->stream->shard, c->stream->account, &c->reply);
    c->stream->conflict_bytes -= c->size;
    free(c);
}

void js_conflict_reply(void *hosted_stream, const struct stream_message *m)
{
    struct hosted_stream *h = hosted_stream;
    JS_ASSERT_OWNER(h->shard);
    size_t size = sizeof(struct conflict) + m->subject.len + m->data.len;
    struct conflict *c = h->conflict_bytes + size <= HELD_BYTES_MAX ? malloc(size) : NULL;
    if (c == NULL)
        return;
    *c = (struct conflict){.waiter = {.fn = on_verdict}, .stream = h, .size = size};
    uint8_t *to = c->bytes;
    c->reply.to = bytes_keep(&to, m->subject);
    c->reply.data = bytes_keep(&to, m->data);
    h->conflict_bytes += size;
    replica_check_lead(h, &c->waiter);
}
