#include "jetstream/node/control/dormancy.h"

#include "base/must.h"
#include "jetstream/node/consumers/consumer_replica.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/replica/replica.h"

static bool is_consumer_state_in_memory(const struct hosted_stream *h, const struct consumer_config *c)
{
    return !c->direct && (c->mem_storage || h->dir == NULL);
}

static bool has_anything_in_memory(const struct hosted_stream *h)
{
    bool has = h->dir == NULL;
    for (size_t i = 0; !has && i < h->consumers.hosted.count; i++) {
        const struct hosted_consumer *c = h->consumers.hosted.items[i].value;
        has = c->replica == NULL && is_consumer_state_in_memory(h, consumer_config(c->engine));
    }
    for (size_t i = 0; !has && i < h->consumers.members.count; i++)
        has = ((const struct group_member *)h->consumers.members.items[i].value)->config.memory;
    return has;
}

static bool keep_consumer(struct dormant_stream *d, const struct consumer *c)
{
    slice name = consumer_name(c);
    struct found_consumer *f = must_calloc(1, sizeof *f);
    if (!consumer_config_copy(&f->config, consumer_config(c))) {
        free(f);
        return false;
    }
    assert(name.len <= sizeof f->own_name);
    f->name = slice_make(memcpy(f->own_name, name.ptr, name.len), name.len);
    f->created = consumer_created(c);
    f->next = d->consumers;
    d->consumers = f;
    return true;
}

static bool save_in_memory_raft_log(struct dormant_stream *d, const struct group_member *m)
{
    return m == NULL || m->group == NULL || !m->config.memory ||
           dormant_save_raft_log(d, m->config.name, m->group);
}

/* Saves the stream's in-memory Raft logs and consumers in `d`. Returns false on allocation failure. */
static bool save_in_memory_state(struct dormant_stream *d, struct hosted_stream *h)
{
    bool ok = save_in_memory_raft_log(d, replica_member(h));
    for (size_t i = 0; i < h->consumers.members.count; i++)
        ok = save_in_memory_raft_log(d, h->consumers.members.items[i].value) && ok;
    for (size_t i = 0; d->node->clustered == NULL && i < h->consumers.hosted.count; i++) {
        const struct hosted_consumer *c = h->consumers.hosted.items[i].value;
        ok = (!is_consumer_state_in_memory(h, consumer_config(c->engine)) || keep_consumer(d, c->engine)) &&
             ok;
    }
    hosted_states_keep(h);
    assert(d->states.items == NULL);
    d->states = h->consumers.kept_states;
    h->consumers.kept_states = (struct names){0};
    return ok;
}

static struct dormant_stream *new_dormant_stream(const struct hosted_stream *h)
{
    struct dormant_stream *d = must_calloc(1, sizeof *d);
    if (!stream_config_copy(&d->config, stream_config(h->engine))) {
        free(d);
        return NULL;
    }
    d->node = h->shard->node;
    d->created = stream_created(h->engine);
    return d;
}

enum store_rc js_dormancy_close_stream(struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    JS_ASSERT_OWNER(h->shard);
    if (hosted_stream_is_open(h) && has_anything_in_memory(h)) {
        js_dormant_free(h->dormant);
        h->dormant = new_dormant_stream(h);
        if (h->dormant == NULL || !save_in_memory_state(h->dormant, h))
            log_err(h->shard->node->options.log,
                    "out of memory: stream '%.*s > %s' loses what it has in memory",
                    LOG_SLICE(h->account->name), h->name);
        h->control->keeps_store = h->dormant != NULL && h->dir == NULL;
    } else if (hosted_stream_is_open(h)) {
        return hosted_stream_close(h, false);
    }
    enum store_rc rc = hosted_stream_close(h, false);
    g->dormant = h->dormant; /* If the stream never opened, this is still its earlier dormant state. */
    h->dormant = NULL;
    return rc;
}

void js_dormancy_prepare_reopen(const struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    struct dormant_stream *d = h->dormant;
    if (d == NULL)
        return;
    /* A replica's messages are useless without the Raft log that produced them. */
    bool fits = g->replica == NULL || g->founds || d->store == NULL ||
                dormant_find_log(d, g->replica->group.name) != NULL;
    if (d->created != g->created || !fits) {
        js_dormant_free(d);
        h->dormant = NULL;
    } else if (h->consumers.kept_states.items == NULL) {
        h->consumers.kept_states = d->states;
        d->states = (struct names){0};
    }
}

void js_dormant_free(struct dormant_stream *d)
{
    if (d == NULL)
        return;
    struct store *store = dormant_take_store(d);
    if (store != NULL)
        (void)store_close(store, 0); /* Closing a memory store cannot fail. */
    while (d->logs.count > 0)
        dormant_drop_log(d, d->logs.items[d->logs.count - 1].name);
    free(d->logs.items);
    hosted_states_free(&d->states);
    stored_free_consumers(d->consumers);
    stream_config_free(&d->config);
    free(d);
}

void js_dormant_drop_stream(struct js_account *a, slice stream)
{
    js_dormant_free(names_take(&a->dormant, stream));
    while (stream.len == 0 && a->dormant.count > 0)
        js_dormant_free(names_take(&a->dormant, a->dormant.items[a->dormant.count - 1].name));
}
