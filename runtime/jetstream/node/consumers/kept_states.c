/* Carries the states of consumers with one replica over a restart of their stream's replica, or to another
 * server. */
#include "jetstream/node/consumers/hosted_consumer.h"

#include "base/must.h"

static void free_state(struct kept_state *k)
{
    if (k != NULL)
        consumer_state_free(&k->state);
    free(k);
}

/* Only a consumer without acks may move. The state of one with acks can be large, and would lack the acks
 * that arrive during the move. */
bool hosted_consumer_may_move(const struct hosted_consumer *c)
{
    const struct consumer_config *config = consumer_config(c->engine);
    return c->replica == NULL && config->ack_policy == CONSUMER_ACK_NONE && !config->direct &&
           !config->sourcing && stream_config(c->stream->engine)->retention == RETENTION_LIMITS;
}

static bool keep(struct hosted_stream *h, const struct hosted_consumer *hosted)
{
    struct consumer *c = hosted->engine;
    slice name = consumer_name(c);
    struct kept_state *k = must_calloc(1, sizeof *k + name.len);
    k->created = consumer_created(c);
    k->group = hosted->group;
    k->may_move = hosted_consumer_may_move(hosted);
    memcpy(k->name, name.ptr, name.len);
    hosted_states_forget(h, name);
    if (consumer_state_copy(&k->state, consumer_store_state(consumer_state_store(c)))) {
        names_put(&h->consumers.kept_states, slice_make(k->name, name.len), k);
        return true;
    }
    free_state(k);
    return false;
}

void hosted_states_keep(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    for (size_t i = 0; i < h->consumers.hosted.count; i++) {
        const struct hosted_consumer *c = h->consumers.hosted.items[i].value;
        if (c->replica == NULL && consumer_store_has_state(c->instance.state) && !keep(h, c))
            log_wrn(h->shard->node->options.log, "out of memory: consumer '%.*s > %s > %.*s' may start over",
                    LOG_SLICE(h->account->name), h->name, LOG_SLICE(consumer_name(c->engine)));
    }
}

void hosted_states_strand(struct hosted_consumer *c)
{
    JS_ASSERT_OWNER(c->stream->shard);
    if (consumer_store_has_state(c->instance.state) && keep(c->stream, c))
        /* The kept state replaces whatever could not be saved. */
        (void)hosted_consumer_close(c, CONSUMER_SHUTDOWN);
}

bool hosted_states_is_offered(const struct hosted_stream *h, slice consumer)
{
    const struct kept_state *k = names_get(&h->consumers.kept_states, consumer);
    return k != NULL && k->offers > 0;
}

enum store_rc hosted_states_restore(const struct hosted_stream *h, slice consumer, int64_t created,
                                    struct consumer_store *to)
{
    char why[64];
    struct consumer_state copy = {0};
    const struct kept_state *k = names_get(&h->consumers.kept_states, consumer);
    if (k == NULL || k->created != created || consumer_store_has_state(to))
        return STORE_OK;
    enum store_rc rc = consumer_state_copy(&copy, &k->state)
                           ? consumer_store_update(to, &copy, true, js_shard_wall(h->shard), why)
                           : STORE_NO_MEMORY;
    consumer_state_free(&copy);
    return rc;
}

void hosted_states_forget(struct hosted_stream *h, slice consumer)
{
    free_state(names_take(&h->consumers.kept_states, consumer));
}

void hosted_states_free(struct names *states)
{
    for (size_t i = 0; i < states->count; i++)
        free_state(states->items[i].value);
    free(states->items);
}
