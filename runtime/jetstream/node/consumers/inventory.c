#include "jetstream/node/consumers/inventory.h"

#include "jetstream/directory/known_consumers.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/stream/policy.h"

static bool should_track_durable_consumers(const struct hosted_stream *h)
{
    return h->shard->node->clustered == NULL && h->dir != NULL;
}

static struct asset_name name_of(const struct hosted_stream *h, slice consumer)
{
    return (struct asset_name){h->account->name, slice_str(h->name), consumer};
}

void hosted_add_known_consumer(const struct hosted_stream *h, slice consumer)
{
    const struct hosted_consumer *c =
        should_track_durable_consumers(h) ? hosted_consumer_find(h, consumer) : NULL;
    const struct consumer_config *config = c != NULL && c->engine != NULL ? consumer_config(c->engine) : NULL;
    const struct asset_name name = name_of(h, consumer);
    if (config != NULL && config->durable_name.len > 0 && !config->mem_storage && !config->direct &&
        consumer_store_is_created(c->instance.state))
        known_consumers_add(&h->shard->node->root, &name, stream_created(h->engine));
}

void hosted_remove_known_consumer(const struct hosted_stream *h, slice consumer)
{
    const struct asset_name name = name_of(h, consumer);
    if (should_track_durable_consumers(h))
        known_consumers_remove_later(&h->shard->node->root, h->shard->host.port, &name,
                                     stream_created(h->engine));
}

/* Removes the records of the stream's consumers (known_consumers.h). A leftover record is reported as a
 * missing consumer, which a user can delete. Records name their stream by its creation time, so only a
 * restored stream, which may have the old one's time, needs the removal to be fsynced. */
void hosted_clear_known_consumers(const struct hosted_stream *h, bool is_restored)
{
    const struct asset_name name = name_of(h, SLICE_EMPTY);
    if (should_track_durable_consumers(h))
        (void)known_consumers_remove(&h->shard->node->root, &name, stream_created(h->engine), is_restored);
}
