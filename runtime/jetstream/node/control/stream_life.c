/* Creates, opens, closes and frees a hosted stream (control.h). */
#include "delivery/client_info.h"
#include "base/must.h"
#include "jetstream/directory/known_streams.h"
#include "jetstream/node/backup/backup.h"
#include "jetstream/node/consumers/consumer_replica.h"
#include "jetstream/node/consumers/inventory.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/control/dormancy.h"
#include "jetstream/node/hosted/hosted.h"
#include "store/dispose.h"
#include "store/mem_store.h"
#include "store/sync_mode.h"

/* The room for direct gets in a stream's queue, in addition to the room for publishes. */
#define GETS_MSGS  100000
#define GETS_BYTES ((size_t)64 << 20)

static void describe_requester(const struct origin_client *who, struct client_info *out)
{
    const struct hosted_stream *h = CONTAINER_OF(who, struct hosted_stream, requester);
    *out = (struct client_info){.account = h->account->name,
                                .cluster = h->shard->node->options.clustering.name,
                                .kind = SLICE_LIT("JetStream")};
}

struct hosted_stream *hosted_stream_new(struct js_shard *s, struct js_account *a, slice name)
{
    JS_ASSERT_API_LOOP(s->node);
    struct {
        struct hosted_stream stream; /* Must be the first member. */
        struct stream_control control;
    } *both = must_calloc(1, sizeof *both);
    struct hosted_stream *h = &both->stream;
    js_ingest_init(h);
    if ((h->account = account_ref(a->account)) == NULL) {
        if (h->ingest.enqueue_sub != NULL)
            sub_free(h->ingest.enqueue_sub);
        free(both);
        return NULL;
    }
    h->control = &both->control;
    h->control->stream = h;
    h->shard = s;
    h->js_account = a;
    h->kind = stream_kind_of(name);
    h->dormant = names_take(&a->dormant, name);
    h->requester.tell = describe_requester;
    atomic_init(&h->role.led_since, s->node->api_loop->now);
    h->turn.fn = hosted_stream_on_turn;
    atomic_fetch_add(&h->account->streams, 1);
    atomic_fetch_add(&s->node->other_streams, !stream_kind_is_mqtt(h->kind));
    hash_name8(h->account->name, h->channel);
    hash_name8(name, h->channel + sizeof h->channel / 2);
    snprintf(h->name, sizeof h->name, "%.*s", (int)name.len, (const char *)name.ptr);
    const struct js_node_options *o = &s->node->options;
    internal_sub_init(&h->box, s->delivery, o->max_buffered_msgs + GETS_MSGS,
                      2 * o->max_buffered_size + GETS_BYTES, hosted_stream_on_message);
    return h;
}

/* Returns the store's sync mode. A replica always syncs, whatever the configuration says: a power cut may
 * take messages only from the end of its store (group_log/stream_group.h), or the replicas would differ. */
static enum store_sync sync_of(const struct hosted_stream *h, const struct stream_config *c)
{
    if (h->replica != NULL)
        return STORE_SYNC_ALWAYS;
    return c->persist_mode == PERSIST_ASYNC ? STORE_SYNC_INTERVAL : h->shard->node->options.sync;
}

/* A replica that opens after the creation learns from its leader where the stream begins. */
static uint64_t first_seq_of(const struct hosted_stream *h, const struct stream_config *c)
{
    return h->replica == NULL || replica_member(h)->creates ? c->first_seq : 0;
}

struct file_store_options hosted_store_options(const struct hosted_stream *h, const struct stream_config *c,
                                               int64_t created, struct codec_out *meta)
{
    const struct js_node_options *node = &h->shard->node->options;
    stream_meta_write(meta, created, c);
    struct file_store_options o = {.dir = h->dir,
                                   .name = c->name,
                                   .meta = codec_out_ok(meta) ? codec_out_slice(meta) : SLICE_EMPTY,
                                   .limits = h->replica != NULL ? stream_replica_store_limits(c)
                                                                : stream_store_limits(c),
                                   .keys = node->keys,
                                   .block_size = hosted_block_size(h->shard->node, c),
                                   .first_seq = first_seq_of(h, c),
                                   .sync = sync_of(h, c),
                                   .sync_interval_ns = node->sync_interval_ns,
                                   .compress = c->compression == COMPRESSION_S2,
                                   .track_subjects = true,
                                   .allow_schedules = c->allow_msg_schedules,
                                   .has_peers = h->replica != NULL,
                                   .is_copy = c->has_mirror || c->sources.count > 0,
                                   .now = js_shard_wall(h->shard)};
    o.keys.info = h->account->name;
    return o;
}

static enum store_rc open_files(struct hosted_stream *h, const struct stream_config *c, int64_t created,
                                struct store **store)
{
    SCOPED_OUT meta = js_out();
    const struct store_hooks hooks = stream_store_hooks(h->engine);
    enum store_rc rc = hosted_stream_take_store(h, &hooks, store);
    if (*store != NULL || rc != STORE_OK)
        return rc;
    struct file_store_options o = hosted_store_options(h, c, created, &meta);
    o.host = &h->shard->host;
    o.hooks = hooks;
    o.loop = h->shard->loop->el;
    return codec_out_ok(&meta) ? file_store_open(&o, store) : STORE_NO_MEMORY;
}

static enum store_rc open_memory(struct hosted_stream *h, const struct stream_config *c, struct store **store)
{
    enum store_rc rc;
    const struct store_hooks hooks = stream_store_hooks(h->engine);
    *store = js_refill_take(h, &hooks, &rc);
    if (*store != NULL || rc != STORE_OK)
        return rc;
    *store = dormant_take_store(h->dormant);
    if (*store != NULL) {
        mem_store_move(*store, &hooks);
        return STORE_OK;
    }
    struct mem_store_options o = {.limits = stream_store_limits(c),
                                  .hooks = hooks,
                                  .first_seq = first_seq_of(h, c),
                                  .track_subjects = true};
    env_random(h->shard->loop->env, o.hash_seed, sizeof o.hash_seed);
    return mem_store_new(&o, store);
}

static bool is_listed(const struct hosted_stream *h)
{
    return h->state != HOSTED_STREAM_NEW && h->state != HOSTED_STREAM_RELEASED;
}

/* Clears the state of the previous engine, because a stream that is reopened may have other replicas by
 * now. */
static void forget_last_engine(struct hosted_stream *h)
{
    atomic_store(&h->role.leaderless, 0);
    free(h->dir);
    h->dir = NULL;
}

bool hosted_stream_prepare(struct hosted_stream *h, const struct stream_config *c, int64_t created,
                           struct js_failure *why)
{
    JS_ASSERT_OWNER(h->shard);
    if (!is_listed(h)) {
        DLIST_PUSH(&h->shard->streams, h, next, link);
        h->shard->stream_count++;
    } else
        forget_last_engine(h);
    hosted_stream_publish_role(h, replica_leads(h->replica));
    h->engine = hosted_engine_new(h, c, created);
    if (h->engine != NULL)
        hosted_stream_set_state(h, HOSTED_STREAM_PREPARED);
    else if (h->state != HOSTED_STREAM_CLOSED)
        hosted_stream_set_state(h, HOSTED_STREAM_CLOSED);
    if (c->storage == STORE_FILE)
        h->dir =
            must_asprintf("%s/%.*s/streams/%s", h->shard->node->dir, LOG_SLICE(h->account->name), h->name);
    if (h->engine == NULL)
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    mqtt_hooks.node.open(h);
    return hosted_stream_subscribe(h) || js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
}

bool hosted_stream_open(struct hosted_stream *h, const struct stream_config *c, int64_t created,
                        struct js_failure *why)
{
    JS_ASSERT_OWNER(h->shard);
    struct store *store = NULL;
    enum store_rc rc =
        c->storage == STORE_FILE ? open_files(h, c, created, &store) : open_memory(h, c, &store);
    if (rc == STORE_OK)
        rc = stream_tier_open(h->engine, h->shard->node->options.tier, h->shard->loop, h->dir, &store);
    if (rc == STORE_OK)
        rc = hosted_checkpoint_load(h, store);
    if (rc != STORE_OK)
        return js_fail_text(why, JS_ERR_STREAM_STORE_FAILED, "%s", store_rc_text(rc));
    stream_open(h->engine, store, js_shard_now(h->shard));
    hosted_stream_set_state(h, HOSTED_STREAM_OPEN);
    js_quota_count(h, true);
    h->control->noted_last = hosted_store_state(h).last;
    hosted_stream_wake(h);
    return h->replica == NULL || hosted_stream_subscribe(h) || js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
}

static void free_hosted(struct epoch_node *n)
{
    struct hosted_stream *h = CONTAINER_OF(n, struct stream_control, dead)->stream;
    sub_free(h->ingest.enqueue_sub);
    free(h);
}

static void free_released_stream(struct net_task *task, struct net_loop *l)
{
    struct hosted_stream *h = CONTAINER_OF(task, struct stream_control, last)->stream;
    if (h->turn_queued) {
        net_post(l, task);
        return;
    }
    h->control->awaits_unpin = h->control->pins > 0;
    if (h->control->awaits_unpin)
        return;
    atomic_fetch_sub(&h->account->streams, 1);
    atomic_fetch_sub(&h->shard->node->other_streams, !stream_kind_is_mqtt(h->kind));
    account_unref(h->account, &l->reader);
    free(h->subs.subjects);
    free(h->consumers.hosted.items);
    free(h->consumers.prepared.items);
    free(h->consumers.members.items);
    hosted_states_free(&h->consumers.kept_states);
    js_dormant_free(h->dormant);
    memory_budget_follow(l->env->memory, MEMORY_QUEUES, (int64_t)h->ingest.waiting_bytes, 0);
    free(h->dir);
    epoch_retire(&l->reader, &h->control->dead, free_hosted);
}

void hosted_stream_unpin(struct hosted_stream *h)
{
    assert(h->control->pins > 0);
    if (--h->control->pins == 0 && h->control->awaits_unpin)
        free_released_stream(&h->control->last, h->shard->loop);
}

static void on_queue_closed(struct internal_sub *box)
{
    struct hosted_stream *h = (struct hosted_stream *)box;
    h->control->last.fn = free_released_stream;
    net_post(box->mail.owner, &h->control->last);
}

/* Ends the stream's subscriptions and consumers. Unless `destroy` is set, it writes the checkpoint files. */
static void begin_close(struct hosted_stream *h, bool destroy)
{
    js_snapshots_end(h);
    js_refill_end(h);
    h->restored = NULL;
    atomic_store(&h->ingest.accepts, false);
    if (destroy)
        hosted_source_leave(h);
    hosted_source_close(h);
    js_unsubscribe(&h->box, h->account, h->subs.subjects, h->subs.count);
    js_unsubscribe(&h->box, h->account, h->subs.direct, 2);
    js_unsubscribe(&h->box, h->account, &h->mqtt.copied, 1);
    (void)hosted_redrive_listen(h, false, HOSTED_TAG_REDRIVE); /* unsubscribing cannot fail */
    hosted_consumers_drop_prepared(h);
    if (destroy && hosted_stream_is_open(h) && h->dir != NULL && h->shard->node->clustered == NULL)
        known_streams_remove_later(&h->shard->node->root, h->shard->host.port, h->account->name,
                                   slice_str(h->name), h->shard->node->options.log);
    if (destroy && hosted_stream_is_open(h))
        hosted_clear_known_consumers(h, false);
    while (h->consumers.replicas != NULL)
        consumer_replica_close(h->consumers.replicas, destroy);
    while (h->consumers.hosted.count > 0)
        /* The storage logs a failure. */
        (void)hosted_consumer_close(h->consumers.hosted.items[h->consumers.hosted.count - 1].value,
                                    destroy ? CONSUMER_DELETED : CONSUMER_SHUTDOWN);
    net_disarm(h->shard->loop, &h->timer);
    if (hosted_stream_is_open(h))
        js_quota_count(h, false);
    if (hosted_stream_is_open(h) && !destroy)
        hosted_checkpoint_close(h);
    hosted_stream_set_state(h, HOSTED_STREAM_CLOSING);
}

void hosted_stream_begin_stop(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    if (h->engine == NULL)
        return;
    begin_close(h, false);
    if (stream_store(h->engine) != NULL)
        (void)store_sync_later(stream_store(h->engine)); /* store_close waits for this sync. */
}

enum store_rc hosted_stream_close(struct hosted_stream *h, bool destroy)
{
    JS_ASSERT_OWNER(h->shard);
    enum store_rc rc = STORE_OK;
    if (h->engine == NULL) {
        replica_close(h, false); /* The engine could not be allocated. */
        return rc;
    }
    /* The writes of the consumers and the stream then share one group commit. */
    storage_plug(h->shard->host.port);
    if (h->state != HOSTED_STREAM_CLOSING)
        begin_close(h, destroy);
    replica_close(h, destroy);
    struct store *store = stream_end(h->engine);
    if (store != NULL && h->control->keeps_store)
        dormant_put_store(h->dormant, store);
    else if (store != NULL)
        rc = destroy ? store_dispose(store, h->shard->loop->el) : store_close(store, js_shard_wall(h->shard));
    storage_unplug(h->shard->host.port);
    mqtt_hooks.node.close(h);
    stream_free(h->engine);
    h->engine = NULL;
    hosted_stream_set_state(h, HOSTED_STREAM_CLOSED);
    js_shard_cancel_stream_upkeep(h);
    js_confirm_close(h);
    js_goals_abandon(h);
    js_task_abandon(h);
    internal_sub_resume(&h->box);
    hosted_stream_unpark(h);
    assert(h->replica == NULL && h->role.raft == NULL);
    assert(h->consumers.hosted.count == 0 && h->consumers.members.count == 0);
    assert(h->control->updating == NULL && h->control->running == NULL);
    return rc;
}

void hosted_stream_release(struct hosted_stream *h)
{
    if (is_listed(h)) {
        JS_ASSERT_OWNER(h->shard);
        long_work_remove(&h->shard->upkeep, &h->control->upkeep);
        if (h->shard->next_maintained == h)
            h->shard->next_maintained = h->next;
        for (struct js_view_walk *w = h->shard->walks; w != NULL; w = w->next) {
            if (w->at == h)
                w->at = h->next;
        }
        DLIST_UNLINK(h, next, link);
        h->shard->stream_count--;
    }
    assert(h->control->predecessor == NULL);
    hosted_stream_set_state(h, HOSTED_STREAM_RELEASED);
    internal_sub_close(&h->box, on_queue_closed);
}
