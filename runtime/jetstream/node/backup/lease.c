#include "jetstream/node/backup/lease.h"

#include "base/must.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/stream/policy.h"

struct js_lease {
    struct internal_sub box; /* Receives the renewals. Must be the first member. */
    struct js_lease *next;
    struct hosted_stream *stream; /* NULL once the lease has ended */
    struct js_saved_consumer *consumers;
    struct sub *renewals;
    struct net_timer lapse;
    uint64_t token;  /* from stream_lease_take */
    uint64_t losses; /* stream_losses at the start. The lease is void once the stream loses messages. */
    bool is_used;
    char id[JS_LEASE_ID_MAX + 1];
};

static void end(void *ctx)
{
    struct js_lease *l = ctx;
    struct hosted_stream *h = l->stream;
    SLIST_UNLINK(&h->leases, l, next);
    stream_lease_release(h->engine, l->token);
    js_unsubscribe(&l->box, h->account, &l->renewals, 1);
    net_disarm(h->shard->loop, &l->lapse);
    js_saved_free(l->consumers);
    l->stream = NULL;
    internal_sub_free(&l->box, NULL);
}

static void renew(struct js_lease *l)
{
    struct net_loop *loop = l->stream->shard->loop;
    net_arm(loop, &l->lapse, loop->now + LEASE_NS, end, l);
}

static bool on_lease_renewal(struct internal_sub *box, const struct internal_msg *)
{
    struct js_lease *l = (struct js_lease *)box;
    if (l->stream != NULL)
        renew(l);
    return true;
}

static struct js_lease *find(const struct hosted_stream *h, slice id)
{
    struct js_lease *l = h->leases;
    while (l != NULL && !slice_eq_str(id, l->id))
        l = l->next;
    return l;
}

/* Returns whether the lease is valid. A rollback of the stream invalidates its recorded consumer states. */
static bool is_lease_valid(const struct js_lease *l)
{
    return l != NULL && stream_lease_is_valid(l->stream->engine, l->token) &&
           stream_losses(l->stream->engine) == l->losses;
}

bool js_lease_start(struct hosted_stream *h, slice id, struct js_saved_consumer *consumers,
                    struct js_failure *why)
{
    JS_ASSERT_OWNER(h->shard);
    unsigned count = 0;
    if (find(h, id) != NULL) /* The client has repeated its request. */
        end(find(h, id));
    for (const struct js_lease *other = h->leases; other != NULL; other = other->next)
        count++;
    struct js_lease *l = count < LEASES_MAX ? must_calloc(1, sizeof *l) : NULL;
    if (l == NULL) {
        js_saved_free(consumers);
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    }
    *l = (struct js_lease){.next = h->leases,
                           .stream = h,
                           .consumers = consumers,
                           .token = stream_lease_take(h->engine),
                           .losses = stream_losses(h->engine)};
    h->leases = l;
    snprintf(l->id, sizeof l->id, "%.*s", LOG_SLICE(id));
    internal_sub_init(&l->box, h->shard->delivery, 16, (size_t)64 << 10, on_lease_renewal);
    if (!js_subscribe(&l->box, h->account, &l->renewals, 0, "$JS.SNAPSHOT.ACK.lease.%s", l->id)) {
        end(l);
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    }
    renew(l);
    return true;
}

bool js_lease_extract_saved_consumers(struct hosted_stream *h, slice id, struct js_saved_consumer **consumers)
{
    struct js_lease *l = find(h, id);
    if (l != NULL && l->is_used) { /* A second backup under one lease gets the current states. */
        end(l);
        return false;
    }
    if (!is_lease_valid(l))
        return false;
    js_saved_free(*consumers);
    *consumers = l->consumers;
    l->consumers = NULL;
    l->is_used = true;
    return true;
}

bool js_lease_release(struct hosted_stream *h, slice id, struct js_failure *why)
{
    JS_ASSERT_OWNER(h->shard);
    struct js_lease *l = find(h, id);
    bool has_held = is_lease_valid(l) && l->is_used;
    if (l != NULL)
        end(l);
    return has_held || js_fail_text(why, JS_ERR_STREAM_SNAPSHOT, "%s", "the lease has lapsed");
}

void js_leases_end(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    while (h->leases != NULL)
        end(h->leases);
}
