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

void hosted_inventory_add_consumer(const struct hosted_stream *h, slice consumer)
{
    const struct hosted_consumer *c =
        should_track_durable_consumers(h) ? hosted_consumer_find(h, consumer) : NULL;
    const struct consumer_config *config = c != NULL && c->engine != NULL ? consumer_config(c->engine) : NULL;
    const struct asset_name name = name_of(h, consumer);
    if (config != NULL && config->durable_name.len > 0 && !config->mem_storage && !config->direct &&
        consumer_store_is_created(c->instance.state))
        known_consumers_add(&h->shard->node->root, &name, stream_created(h->engine));
}

void hosted_inventory_remove_consumer(const struct hosted_stream *h, slice consumer)
{
    const struct asset_name name = name_of(h, consumer);
    if (should_track_durable_consumers(h))
        known_consumers_remove_later(&h->shard->node->root, h->shard->host.port, &name,
                                     stream_created(h->engine));
}

/* The removal is synced only for a restore, because a restored stream may have the creation time of the one
 * that it replaces. An entry that stays is reported as a missing consumer, which can be deleted then. */
void hosted_inventory_clear_consumers(const struct hosted_stream *h, bool is_restored)
{
    const struct asset_name name = name_of(h, SLICE_EMPTY);
    if (should_track_durable_consumers(h))
        (void)known_consumers_remove(&h->shard->node->root, &name, stream_created(h->engine), is_restored);
}
