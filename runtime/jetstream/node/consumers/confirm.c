#include "jetstream/node/consumers/consumer_replica.h"

#include "base/must.h"
#include "jetstream/stream/policy.h"

#define REMOVAL_TIMEOUT (30 * NS_PER_SECOND)

/* A reply or callback that waits until a consumer's state is durable. It is in h->consumers.confirmations
 * until a turn starts its waits, then known only to the stores that it waits for, and then in
 * h->consumers.confirmed. Both lists have the newest first. */
struct confirmation {
    struct confirmation *next;
    struct hosted_stream *stream;
    struct consumer_store_waiter saved;
    unsigned waits; /* The number of waits that have not ended. */
    enum store_rc rc;
    /* The callback. If it is NULL, `payload` is sent to the subject `to` instead. */
    void (*fn)(void *ctx, enum store_rc);
    void *ctx;
    struct confirmation *next_removal, **at_removal; /* in h->consumers.awaiting_removal */
    /* While in h->consumers.awaiting_log: the acked message, and the deadline for its removal. */
    uint64_t seq;
    int64_t deadline;
    slice consumer, to, payload;
    uint8_t bytes[];
};

static struct confirmation *add(struct hosted_stream *h, slice consumer, slice to, slice payload)
{
    JS_ASSERT_OWNER(h->shard);
    struct confirmation *c = must_malloc(sizeof *c + consumer.len + to.len + payload.len);
    uint8_t *at = c->bytes;
    *c = (struct confirmation){.next = h->consumers.confirmations, .stream = h};
    c->consumer = bytes_keep(&at, consumer);
    c->to = bytes_keep(&at, to);
    c->payload = bytes_keep(&at, payload);
    h->consumers.confirmations = c;
    hosted_stream_wake(h);
    return c;
}

void js_confirm(struct hosted_stream *h, slice consumer, slice to, slice payload)
{
    (void)add(h, consumer, to, payload);
}

void js_when_saved(struct hosted_stream *h, slice consumer, void (*fn)(void *, enum store_rc), void *ctx)
{
    struct confirmation *c = add(h, consumer, SLICE_EMPTY, SLICE_EMPTY);
    c->fn = fn;
    c->ctx = ctx;
}

void js_confirm_ack_after_removal(struct hosted_stream *h, slice to, uint64_t seq)
{
    if (!stream_will_remove_acked(h->engine, seq)) {
        js_shard_send(h->shard, h->account, &(struct js_outgoing){.to = to});
        return;
    }
    struct confirmation *c = add(h, SLICE_EMPTY, to, SLICE_EMPTY);
    h->consumers.confirmations = c->next;
    c->next = h->consumers.awaiting_log;
    h->consumers.awaiting_log = c;
    c->seq = seq;
    c->deadline = js_shard_now(h->shard) + REMOVAL_TIMEOUT;
}

/* ---- waiting ---- */

/* Ends one wait, and queues the confirmation after the last. It does not complete the confirmation, because
 * it runs inside the calls of a store. */
static void end_wait(struct confirmation *c, enum store_rc rc)
{
    c->rc = c->rc != STORE_OK ? c->rc : rc;
    if (--c->waits > 0)
        return;
    c->next = c->stream->consumers.confirmed;
    c->stream->consumers.confirmed = c;
}

static void on_saved(struct consumer_store_waiter *w, enum store_rc rc)
{
    struct confirmation *c = CONTAINER_OF(w, struct confirmation, saved);
    end_wait(c, rc);
    if (c->waits == 0)
        hosted_stream_wake(c->stream);
}

static void on_removal_durable(void *ctx, const struct js_failure *failure, uint64_t)
{
    struct confirmation *c = ctx;
    DLIST_UNLINK(c, next_removal, at_removal);
    end_wait(c, failure == NULL ? STORE_OK : STORE_IO);
    if (c->waits == 0)
        hosted_stream_wake(c->stream);
}

/* Starts waiting for the consumer's store, and for the stream's removals if an ack can remove messages. An
 * ack needs no saved state if its consumer has been deleted since. A consumer that has become replicated
 * since still has its store. */
static void start_waits(struct confirmation *c)
{
    struct hosted_stream *h = c->stream;
    const struct hosted_consumer *consumer = hosted_consumer_find(h, c->consumer);
    const struct consumer_replica *replica = c->fn == NULL ? consumer_replica_find(h, c->consumer) : NULL;
    bool has_store = replica != NULL || (consumer != NULL && consumer->replica == NULL);
    bool removes = c->fn == NULL && stream_config(h->engine)->retention != RETENTION_LIMITS;
    c->waits = 1u + has_store + removes;
    c->saved.done = on_saved;
    if (has_store)
        consumer_store_when_durable(replica != NULL ? replica->instance.state : consumer->instance.state,
                                    &c->saved, js_shard_wall(h->shard));
    if (removes) {
        DLIST_PUSH(&h->consumers.awaiting_removal, c, next_removal, at_removal);
        stream_when_durable(h->engine, on_removal_durable, c, 0);
    }
    bool deleted = consumer == NULL && c->fn == NULL;
    end_wait(c, has_store || deleted ? STORE_OK : STORE_CLOSED);
}

/* ---- completing ---- */

/* Empties a list, and returns its members from the oldest on. */
static struct confirmation *take_all(struct confirmation **list)
{
    struct confirmation *oldest = NULL;
    while (*list != NULL) {
        struct confirmation *c = *list;
        *list = c->next;
        c->next = oldest;
        oldest = c;
    }
    return oldest;
}

static void complete_all(struct hosted_stream *h, struct confirmation **list)
{
    for (struct confirmation *c = take_all(list), *next; c != NULL; c = next) {
        next = c->next;
        enum store_rc rc = h->engine != NULL ? c->rc : STORE_CLOSED;
        if (c->fn != NULL)
            c->fn(c->ctx, rc);
        else if (rc == STORE_OK)
            js_shard_send(h->shard, h->account, &(struct js_outgoing){.to = c->to, .data = c->payload});
        free(c);
    }
}

static void check_removals(struct hosted_stream *h)
{
    for (struct confirmation *c = take_all(&h->consumers.awaiting_log), *next; c != NULL; c = next) {
        bool is_owed = stream_will_remove_acked(h->engine, c->seq);
        bool waits = is_owed && js_shard_now(h->shard) < c->deadline;
        struct confirmation **list = waits ? &h->consumers.awaiting_log : &h->consumers.confirmed;
        next = c->next;
        c->rc = is_owed ? STORE_AGAIN : STORE_OK;
        c->next = *list;
        *list = c;
    }
}

void js_confirm_turn(struct hosted_stream *h)
{
    for (struct confirmation *c = take_all(&h->consumers.confirmations), *next; c != NULL; c = next) {
        next = c->next;
        start_waits(c);
    }
    check_removals(h);
    complete_all(h, &h->consumers.confirmed);
}

void js_confirm_close(struct hosted_stream *h)
{
    for (struct confirmation *c = h->consumers.awaiting_removal; c != NULL; c = c->next_removal)
        end_wait(c, STORE_CLOSED);
    h->consumers.awaiting_removal = NULL;
    complete_all(h, &h->consumers.confirmed);
    complete_all(h, &h->consumers.awaiting_log);
    complete_all(h, &h->consumers.confirmations);
}
