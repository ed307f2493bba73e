/* Loads the assignment table from a snapshot, and saves it as one. */
#include "jetstream/assignments/meta_engine_private.h"

struct restoring {
    /* The complete table of the snapshot, which is read before the engine's table changes. */
    struct names accounts;
    struct stream_node *last;
};

static bool restore_stream(void *ctx, struct stream_assignment *a)
{
    struct restoring *r = ctx;
    struct account_node *account = meta_node_account(&r->accounts, client_info_owner(&a->client));
    r->last = meta_node_stream(account, a->config.name);
    a->recovered = true;
    meta_node_put_stream(r->last, a);
    return true;
}

static bool restore_consumer(void *ctx, struct consumer_assignment *a)
{
    const struct restoring *r = ctx;
    struct consumer_node *c = meta_node_consumer(r->last, a->name);
    a->recovered = true;
    meta_node_put_consumer(c, a);
    return true;
}

static bool same_stream(const struct stream_assignment *a, const struct stream_assignment *b)
{
    return js_time_cmp(a->created, b->created) == 0 && slice_eq(a->stream, b->stream) &&
           slice_eq(a->sync, b->sync) && a->has_group == b->has_group &&
           asset_group_equal(&a->group, &b->group);
}
static bool same_consumer(const struct consumer_assignment *a, const struct consumer_assignment *b)
{
    return js_time_cmp(a->created, b->created) == 0 && slice_eq(a->consumer, b->consumer) &&
           a->has_group == b->has_group && asset_group_equal(&a->group, &b->group);
}

/* Marks the stream as removed, because the snapshot has a different stream of the same name. */
static void mark_stream_removed(struct stream_node *s)
{
    if (s->removed == NULL)
        s->removed = stream_assignment_ref(stream_now(s));
    meta_node_put_stream(s, NULL);
}
static void mark_consumer_removed(struct consumer_node *c)
{
    if (c->removed == NULL)
        c->removed = consumer_assignment_ref(consumer_now(c));
    meta_node_put_consumer(c, NULL);
}

/* Replaces the consumers of `to` with those of the snapshot's node `from`. An unchanged assignment stays, and
 * so is not reported. */
static void merge_consumers(struct stream_node *to, const struct stream_node *from)
{
    for (size_t i = 0; i < to->shown.consumers.count; i++) {
        struct consumer_node *c = consumer_node_at(to, i);
        if (names_get(&from->shown.consumers, c->shown.name) == NULL)
            meta_node_put_consumer(c, NULL);
    }
    for (size_t i = 0; i < from->shown.consumers.count; i++) {
        struct consumer_node *f = consumer_node_at(from, i), *c = meta_node_consumer(to, f->shown.name);
        if (c->shown.now != NULL && same_consumer(c->shown.now, f->shown.now))
            continue;
        struct consumer_assignment *a = consumer_now(f);
        f->shown.now = NULL;
        if (c->shown.now != NULL && consumer_is_another(c->shown.now, a))
            mark_consumer_removed(c);
        meta_node_put_consumer(c, a);
    }
}

static void merge_stream(struct stream_node *to, struct stream_node *from)
{
    if (to->shown.now == NULL || !same_stream(to->shown.now, from->shown.now)) {
        struct stream_assignment *a = stream_now(from);
        from->shown.now = NULL;
        if (to->shown.now != NULL && stream_is_another(to->shown.now, a))
            mark_stream_removed(to);
        meta_node_put_stream(to, a);
    }
    merge_consumers(to, from);
}

static void forget_missing(const struct names *table, const struct names *accounts)
{
    for (size_t i = 0; i < table->count; i++) {
        const struct account_node *a = table->items[i].value;
        const struct account_node *from = names_get(accounts, a->name);
        for (size_t j = 0; j < a->streams.count; j++) {
            struct stream_node *s = stream_node_at(a, j);
            if (from != NULL && names_get(&from->streams, s->shown.name) != NULL)
                continue;
            for (size_t k = 0; k < s->shown.consumers.count; k++)
                meta_node_put_consumer(consumer_node_at(s, k), NULL);
            meta_node_put_stream(s, NULL);
        }
    }
}

static void merge(struct meta_engine *e, const struct names *accounts)
{
    forget_missing(&e->accounts, accounts);
    for (size_t i = 0; i < accounts->count; i++) {
        const struct account_node *from = accounts->items[i].value;
        struct account_node *to = meta_node_account(&e->accounts, from->name);
        for (size_t j = 0; j < from->streams.count; j++) {
            struct stream_node *f = stream_node_at(from, j), *s = meta_node_stream(to, f->shown.name);
            merge_stream(s, f);
        }
    }
}

bool meta_engine_restore(struct meta_engine *e, slice block, struct js_failure *why)
{
    struct restoring r = {.last = NULL};
    const struct meta_snapshot_reader reader = {&r, restore_stream, restore_consumer};
    if (e->failed)
        return meta_engine_fail(e, why);
    bool ok = meta_snapshot_read(block, &reader, why);
    if (ok)
        merge(e, &r.accounts);
    meta_nodes_free(&r.accounts);
    if (!ok)
        return why->error != JS_OK ? meta_engine_fail(e, why) : meta_engine_no_memory(e, why);
    if (!e->staged) {
        if (!meta_engine_settle(e))
            return meta_engine_no_memory(e, why);
        if (e->sink.sweep != NULL)
            e->sink.sweep(e->sink.ctx);
    }
    return true;
}

bool meta_engine_save(const struct meta_engine *e, uint8_t **block, size_t *len)
{
    struct meta_snapshot s;
    meta_snapshot_begin(&s);
    for (size_t i = 0; i < e->accounts.count; i++) {
        const struct account_node *a = e->accounts.items[i].value;
        for (size_t j = 0; j < a->streams.count; j++) {
            const struct stream_node *stream = stream_node_at(a, j);
            if (stream->shown.now == NULL)
                continue;
            meta_snapshot_stream(&s, stream->shown.now);
            for (size_t k = 0; k < stream->shown.consumers.count; k++) {
                const struct consumer_node *c = consumer_node_at(stream, k);
                if (c->shown.now != NULL)
                    meta_snapshot_consumer(&s, c->shown.now);
            }
            meta_snapshot_stream_end(&s);
        }
    }
    return meta_snapshot_end(&s, block, len);
}
