#include "jetstream/node/control/goal.h"

#include "base/log_fields.h"
#include "base/must.h"
#include "jetstream/node/consumers/consumer_replica.h"
#include "jetstream/node/consumers/inventory.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/control/dormancy.h"
#include "jetstream/node/control/removal.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/stream/policy.h"
#include "jetstream/stream/save_config.h"
#include "jetstream/stream/sync.h"
#include "store/storage_edit.h"

static bool opens_consumer(const struct js_goal *g)
{
    return g->want == JS_WANT_RUNNING && g->consumer.len > 0;
}

/* ---- results and clients ---- */

void js_goals_reply(struct hosted_stream *h)
{
    if (h->tasks.clients.first == NULL || !replica_is_configured_leader(h->replica) ||
        !hosted_source_is_settled(h))
        return;
    while (h->tasks.clients.first != NULL)
        js_task_describe(js_waiters_take(&h->tasks.clients), h);
}

static bool leaves_reply_to_leader(struct group_member *m, const struct js_waiter *client)
{
    bool leaves = group_member_passes_client(m, client) ||
                  (js_group_is_led_elsewhere(m->group) && !handover_delays_lead(&m->handover));
    if (leaves && client->meta_index > m->left_to_leader)
        m->left_to_leader = client->meta_index;
    return leaves;
}

void js_goals_add_client(struct hosted_stream *h, struct js_waiter *client)
{
    slice name = client->task->consumer;
    struct consumer_replica *r = name.len > 0 ? consumer_replica_find(h, name) : NULL;
    struct group_member *m = group_member_find(h, name);
    if (client->copied && m != NULL && leaves_reply_to_leader(m, client)) {
        js_waiter_free(client);
    } else if (r != NULL) {
        js_task_await_consumer(client, r);
        consumer_replica_reply(r);
    } else if (name.len > 0) {
        js_task_describe(client, h);
    } else {
        js_waiters_add(&h->tasks.clients, client);
        js_goals_reply(h);
    }
}

/* Returns the goal to the API loop, which may free it at once. */
static void finish_goal(struct js_goal *g, enum js_goal_result result)
{
    struct hosted_stream *h = g->stream;
    struct js_waiter *client = result == JS_GOAL_OPENED || result == JS_GOAL_UPDATED ? g->client : NULL;
    js_preload_end(&g->preload);
    if (!g->shard->stopped && h->control->wanted == g)
        h->control->wanted = NULL;
    if (client != NULL) {
        client->known = result == JS_GOAL_UPDATED && g->replica == NULL;
        client->meta_index = g->replica != NULL ? g->replica->meta_index : 0;
        g->client = NULL;
    }
    g->result = result;
    js_event_post(g->shard->node, &g->ended, JS_EVENT_GOAL_ENDED);
    if (client != NULL)
        js_goals_add_client(h, client);
}

static void fail(struct js_goal *g, enum js_goal_result result, enum js_error error)
{
    js_fail(&g->failure, error);
    finish_goal(g, result);
}

/* Returns true if the shard has stopped, which ends the goal. */
static bool fail_if_stopped(struct js_goal *g)
{
    if (!g->shard->stopped)
        return false;
    fail(g, JS_GOAL_INTERRUPTED, JS_ERR_STREAM_NOT_FOUND);
    return true;
}

static void log_regroup(const struct js_goal *g, const char *what, const struct js_failure *why)
{
    log_about(g->shard->node->options.log, LOG_ERR,
              log_consumer(g->stream->account->name, g->name, g->consumer),
              "JetStream could not %s '%.*s > %.*s%s%.*s': %s", what, LOG_SLICE(g->stream->account->name),
              LOG_SLICE(g->name), g->consumer.len > 0 ? " > " : "", ROOT_TEXT(g->consumer), why->text);
}

/* ---- removals ---- */

/* Makes an interest stream keep a durable consumer's backlog until the consumer's removal is durable, because
 * until then a crash of a single server brings the consumer back. In a cluster the meta group's log has the
 * delete already. */
static void hold_backlog(struct js_goal *g, const struct hosted_consumer *c)
{
    struct stream *s = g->stream->engine;
    g->holds_backlog = g->shard->node->clustered == NULL &&
                       stream_config(s)->retention == RETENTION_INTEREST &&
                       consumer_config(c->engine)->durable_name.len > 0;
    if (g->holds_backlog)
        stream_hold_retention(s, true);
}

static void end_removal(void *ctx)
{
    struct js_goal *g = ctx;
    if (g->holds_backlog && g->rc == STORE_OK &&
        hosted_stream_is_open(g->stream)) /* After a failure, retry.c ends the hold. */
        stream_hold_retention(g->stream->engine, false);
    free(g->removed_dir);
    g->removed_dir = NULL;
    if (g->rc != STORE_OK)
        js_fail_text(&g->failure, g->consumer.len > 0 ? JS_ERR_CONSUMER_STORE_FAILED : JS_ERR_STREAM_DELETE,
                     "%s", store_rc_text(g->rc));
    finish_goal(g, g->rc == STORE_OK       ? JS_GOAL_ENDED
                   : g->rc == STORE_CLOSED ? JS_GOAL_INTERRUPTED
                                           : JS_GOAL_FAILED);
}

static void removal_awaited(void *ctx)
{
    const struct js_goal *g = ctx;
    struct hosted_stream *h = g->stream;
    bool paused = g->consumer.len == 0 && !g->shard->stopped;
    end_removal(ctx);
    if (paused)
        hosted_stream_resume(h);
    hosted_stream_unpin(h);
}

/* [job] Blocks until the removal of the directory is durable, and stores the result in g->rc. */
static void await_removal(void *ctx)
{
    struct js_goal *g = ctx;
    struct storage *storage = g->shard->node->writer.storage;
    storage_await_edits(storage, g->removed_dir);
    g->rc = files_rc(storage_removal_error(storage, g->removal_failures));
}

/* Reaches the goal when the removal of its directory, whose result so far is g->rc, is durable. */
static void confirm_removal(struct js_goal *g)
{
    char dir[DISK_PATH_MAX];
    const struct js_node *n = g->shard->node;
    const struct asset_name name = {g->stream->account->name, g->name, g->consumer};
    if (g->rc != STORE_OK || !root_asset_path(&n->root, &name, dir)) {
        end_removal(g);
        return;
    }
    bool pending = storage_edits_pending(n->writer.storage, dir);
    g->removed_dir = pending ? must_strdup(dir) : NULL;
    /* STORE_CLOSED is the result if the pool job that awaits the removal never runs. */
    g->rc = pending ? STORE_CLOSED : files_rc(storage_removal_error(n->writer.storage, g->removal_failures));
    g->removal =
        (struct js_open_job){.shard = g->shard, .work = await_removal, .done = removal_awaited, .ctx = g};
    if (g->removed_dir != NULL && g->consumer.len == 0)
        hosted_stream_pause(g->stream); /* The goals for a stream end in their order. */
    if (g->removed_dir == NULL) {
        end_removal(g);
        return;
    }
    hosted_stream_pin(g->stream); /* A later goal may delete a consumer's stream before the job ends. */
    js_open_job_submit(&g->removal);
}

/* ---- streams ---- */

static void stream_opened(struct js_goal *g, enum js_goal_result result)
{
    if (result == JS_GOAL_INTERRUPTED)
        js_fail(&g->failure, JS_ERR_STREAM_NOT_FOUND);
    if (result == JS_GOAL_OPENED) {
        hosted_group_set(&g->stream->group, g->group);
        g->stream->just_created = g->replica == NULL;
        stream_set_migrating(g->stream->engine, g->replica != NULL && g->replica->migrating);
        js_quota_set_extra(g->stream, g->replica != NULL && g->replica->extra);
        hosted_stream_run(g->stream);
        hosted_stream_wake(g->stream);
    }
    finish_goal(g, result);
}

static void open_stream(struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    /* A stream that has subscribed early keeps its queue in either case. */
    if (h->state == HOSTED_STREAM_PREPARED && !stream_config_equal(stream_config(h->engine), g->config))
        (void)hosted_stream_close(h, false);
    assert(h->engine == NULL || (h->state == HOSTED_STREAM_PREPARED && g->replica == NULL));
    g->opened = stream_opened;
    g->step = h->engine != NULL ? STREAM_GOAL_GROUP : STREAM_GOAL_SUBSCRIBE;
    stream_goal_reach(g);
}

/* Rewinds an R1 consumer that is ahead of its R1 stream, which may have lost its last messages. The consumer
 * may be NULL. */
static void rewind_to_stream(const struct hosted_stream *h, const struct hosted_consumer *c)
{
    uint64_t last = hosted_store_state(h).last;
    if (c != NULL && c->replica == NULL && h->replica == NULL &&
        consumer_store_state(c->instance.state)->delivered.stream > last)
        consumer_rewound(c->engine, last, js_shard_now(h->shard));
}

/* Takes an open stream into the wanted Raft group, or out of any. Returns false if it cannot leave its old
 * group or found the new one yet. */
static bool regroup_stream(const struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    struct js_failure why = {0};
    if (group_member_stays(replica_member(h), g->replica))
        return true;
    if (g->replica != NULL && !g->founds) { /* The stream has run on other servers meanwhile. */
        js_replicas_reset(h);
        return true;
    }
    group_member_apply_log_tail(replica_member(h));
    bool leaves = h->replica != NULL;
    if (leaves && !replica_release(h))
        return false;
    if (leaves) /* Only messages stored without replicas raise the volume's generation, so skip the rest. */
        h->control->noted_last = hosted_store_state(h).last;
    for (size_t i = 0; leaves && i < h->consumers.hosted.count;
         i++) /* The consumers may have left their Raft groups before the stream did. */
        rewind_to_stream(h, h->consumers.hosted.items[i].value);
    if (g->replica == NULL)
        return true;
    if (!h->lacks_memory && !replica_adopt(h, g->replica, &stream_handover_ops, &why)) {
        log_regroup(g, "replicate", &why);
        /* The cause may also be the disk. The next maintenance clears the flag and allows another try. */
        h->lacks_memory = true;
    }
    return h->replica != NULL;
}

static void stream_updated(void *ctx, const struct js_failure *failure, uint64_t)
{
    struct js_goal *g = ctx;
    struct hosted_stream *h = g->stream;
    SLIST_UNLINK(&h->control->updating, g, next_updating);
    /* The engine applies a configuration only after saving it. If it has the new one, only a removal of
     * messages has failed, and the engine repeats that. */
    if (failure != NULL && !stream_config_equal(stream_config(h->engine), g->config)) {
        g->failure = *failure;
        finish_goal(g, JS_GOAL_FAILED);
        return;
    }
    h->lacks_memory |= !hosted_source_update(h, js_shard_now(h->shard)); /* The update is stored by now. */
    hosted_stream_resubscribe(h);
    for (struct consumer_replica *r = h->consumers.replicas; r != NULL; r = r->next)
        consumer_replica_stream_updated(r);
    finish_goal(g, JS_GOAL_UPDATED);
}

static void continue_update(struct net_task *task, struct net_loop *l);

/* Returns false while the store saves the configuration. The stream's later tasks wait for that. */
static bool update_stream(struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    SCOPED_OUT meta = js_out();
    bool waits = false;
    if (g->replica == NULL)
        hosted_group_set(&h->group, g->group);
    else if (h->replica != NULL && stream_rules_differ(stream_config(h->engine), g->config))
        replica_updated(h->replica, g->replica->meta_index);
    stream_set_migrating(h->engine, g->replica != NULL && g->replica->migrating);
    js_quota_set_extra(h, g->replica != NULL && g->replica->extra);
    stream_meta_write(&meta, stream_created(h->engine), g->config);
    /* On the second pass the store already has the metadata. */
    if (codec_out_ok(&meta) || g->post.fn == continue_update) {
        g->next_updating = h->control->updating;
        h->control->updating = g;
        waits = !stream_try_update(h->engine, g->config,
                                   codec_out_ok(&meta) ? codec_out_slice(&meta) : SLICE_EMPTY, stream_updated,
                                   g, js_shard_now(h->shard));
    } else {
        fail(g, JS_GOAL_FAILED, JS_ERR_INSUFFICIENT_RESOURCES);
    }
    if (waits) {
        h->control->updating = g->next_updating;
        g->post.fn = continue_update;
        hosted_stream_pause(h);
        hosted_stream_park(h, &g->post);
    }
    return !waits;
}

static void continue_update(struct net_task *task, struct net_loop *)
{
    struct js_goal *g = CONTAINER_OF(task, struct js_goal, post);
    struct hosted_stream *h = g->stream;
    if (fail_if_stopped(g))
        return;
    if (!hosted_stream_is_open(h))
        fail(g, JS_GOAL_ABSENT, JS_ERR_STREAM_NOT_FOUND);
    else if (!update_stream(g))
        return;
    hosted_stream_wake(h);
    hosted_stream_resume(h);
}

void js_goals_abandon(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    while (h->control->updating != NULL) {
        struct js_goal *g = h->control->updating;
        h->control->updating = g->next_updating;
        fail(g, h->shard->stopped ? JS_GOAL_INTERRUPTED : JS_GOAL_ABSENT, JS_ERR_STREAM_NOT_FOUND);
    }
    while (h->tasks.clients.first != NULL) {
        struct js_waiter *client = js_waiters_take(&h->tasks.clients);
        client->failed = !js_fail(&client->failure, JS_ERR_STREAM_NOT_FOUND);
        client->elsewhere = h->shard->stopped;
        js_waiter_return(client);
    }
}

static enum store_rc remove_asset(const struct js_goal *g, enum js_removal_reason why)
{
    const struct asset_name name = {g->stream->account->name, g->name, g->consumer};
    return js_remove(g->shard->node, &(struct js_removal){.why = why, .name = name, .hosted = g->stream});
}

static void end_stream(struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    const struct raft_group *group = replica_group(h);
    bool removes = g->want == JS_WANT_EMPTIED || g->want == JS_WANT_REMOVED;
    g->led = hosted_stream_leads(h) || group == NULL || !js_group_has_live_leader(group);
    if (g->advises)
        hosted_consumers_advise_deleted(h);
    if (g->want == JS_WANT_SUSPENDED)
        hosted_states_keep(h);
    g->rc = removes           ? remove_asset(g, g->why)
            : g->goes_dormant ? js_dormancy_close_stream(g)
                              : hosted_stream_close(h, false);
    if (removes)
        confirm_removal(g);
    else
        end_removal(g);
}

static void retry_regroup(struct net_task *, struct net_loop *);

/* Returns false if the goal has to wait for a later turn of the stream. */
static bool change_stream(struct js_goal *g)
{
    g->led = hosted_stream_leads(g->stream);
    if (regroup_stream(g)) {
        update_stream(g);
        return true;
    }
    g->post.fn = retry_regroup;
    hosted_stream_park(g->stream, &g->post);
    return false;
}

static void retry_regroup(struct net_task *task, struct net_loop *)
{
    struct js_goal *g = CONTAINER_OF(task, struct js_goal, post);
    struct hosted_stream *h = g->stream;
    if (fail_if_stopped(g))
        return;
    if (!hosted_stream_is_open(h))
        fail(g, JS_GOAL_ABSENT, JS_ERR_STREAM_NOT_FOUND);
    else if (h->control->wanted != g)
        finish_goal(g, JS_GOAL_UPDATED);
    else if (!hosted_stream_defer(h, task) && change_stream(g))
        hosted_stream_wake(h);
}

static void reconcile_stream(struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    h->control->wanted = g;
    if (g->want != JS_WANT_RUNNING && g->want != JS_WANT_UPDATED)
        end_stream(g);
    else if (hosted_stream_is_open(h))
        change_stream(g);
    else if (g->want == JS_WANT_RUNNING)
        open_stream(g);
    else
        fail(g, JS_GOAL_ABSENT, JS_ERR_STREAM_NOT_FOUND);
}

/* ---- consumers ---- */

/* Takes the consumer out of a Raft group that is not the wanted one. Deletes its state unless it goes on as
 * R1, or this server founds the new group. */
static void regroup_consumer(const struct js_goal *g)
{
    struct js_failure why = {0};
    struct consumer_replica *r = consumer_replica_find(g->stream, g->consumer);
    if (r != NULL && group_member_stays(&r->member, g->replica))
        return;
    if (g->replica != NULL && !g->founds)
        /* remove_asset logs a failure, and the group's log replaces the state in any case. */
        (void)remove_asset(g, JS_REMOVAL_LEFT_GROUP);
    else if (r != NULL && !consumer_replica_release(r, &why))
        log_regroup(g, "scale down to one replica", &why);
    else if (r != NULL)
        rewind_to_stream(g->stream, hosted_consumer_find(g->stream, g->consumer));
}

static enum js_goal_result run_replicated(struct js_goal *g)
{
    struct consumer_replica *r = consumer_replica_find(g->stream, g->consumer);
    if (r != NULL)
        consumer_replica_update(r, g->consumer_config);
    else if (!consumer_replica_open(g->stream, g->consumer, g->consumer_config, g->created, g->replica,
                                    &consumer_handover_ops, &g->failure))
        return JS_GOAL_NOT_OPENED;
    if (g->client != NULL)
        consumer_replica_find(g->stream, g->consumer)->meta_index = g->replica->meta_index;
    return r != NULL ? JS_GOAL_UPDATED : JS_GOAL_OPENED;
}

static void on_saved(void *ctx, enum store_rc rc)
{
    struct js_goal *g = ctx;
    g->rc = rc;
    net_post(g->shard->loop, &g->post);
}

/* Runs `next` as a separate task once the R1 consumer's changes are durable, or saving them has failed with
 * g->rc. */
static void when_saved(struct js_goal *g, void (*next)(struct net_task *, struct net_loop *))
{
    g->post.fn = next;
    js_when_saved(g->stream, g->consumer, on_saved, g);
}

static void fail_to_save(struct js_goal *g, enum js_goal_result result)
{
    js_fail_text(&g->failure, JS_ERR_CONSUMER_STORE_FAILED, "%s", store_rc_text(g->rc));
    finish_goal(g, result);
}

static void consumer_created_durably(struct net_task *task, struct net_loop *)
{
    struct js_goal *g = CONTAINER_OF(task, struct js_goal, post);
    if (fail_if_stopped(g))
        return;
    const struct hosted_consumer *c = hosted_consumer_find(g->stream, g->consumer);
    if (g->rc == STORE_OK || c == NULL || c->replica != NULL || consumer_created(c->engine) != g->created) {
        hosted_add_known_consumer(g->stream, g->consumer);
        finish_goal(g, JS_GOAL_OPENED); /* A later goal may have dealt with the consumer. */
        return;
    }
    (void)remove_asset(g, JS_REMOVAL_REQUESTED); /* remove_asset logs a failure. */
    fail_to_save(g, JS_GOAL_NOT_OPENED);
}

/* The consumer gets its new configuration only after that is durable, so a failed update changes nothing. */
static void update_saved_consumer(struct net_task *task, struct net_loop *)
{
    struct js_goal *g = CONTAINER_OF(task, struct js_goal, post);
    struct hosted_stream *h = g->stream;
    if (fail_if_stopped(g))
        return;
    struct hosted_consumer *c = hosted_consumer_find(h, g->consumer);
    if (c == NULL || c->replica != NULL) {
        fail(g, JS_GOAL_ABSENT, JS_ERR_CONSUMER_NOT_FOUND);
    } else if (g->rc != STORE_OK) {
        /* The store retries a failed write. */
        (void)hosted_consumer_save_config(c, consumer_config(c->engine), &g->failure);
        fail_to_save(g, JS_GOAL_FAILED);
    } else {
        finish_goal(g, hosted_consumer_update(c, g->consumer_config, &g->failure) ? JS_GOAL_UPDATED
                                                                                  : JS_GOAL_FAILED);
    }
    hosted_stream_wake(h);
    hosted_stream_resume(h);
}

static void update_r1_consumer(struct js_goal *g, struct hosted_consumer *c)
{
    hosted_group_set(&c->group, g->group);
    if (consumer_config_equal(consumer_config(c->engine), g->consumer_config) &&
        consumer_store_is_created(c->instance.state)) {
        finish_goal(g, JS_GOAL_UPDATED);
    } else if (hosted_consumer_save_config(c, g->consumer_config, &g->failure)) {
        hosted_stream_pause(g->stream);
        when_saved(g, update_saved_consumer);
    } else {
        finish_goal(g, JS_GOAL_FAILED);
    }
}

/* Opens or creates an R1 consumer. The reply waits for the files of a durable consumer, but not for those of
 * an ephemeral one. */
static void open_r1_consumer(struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    struct hosted_consumer *c =
        hosted_consumer_start(h, g->consumer, g->consumer_config, g->created,
                              &(struct consumer_origin){.initial = g->state}, &g->failure);
    if (c == NULL) {
        finish_goal(g, JS_GOAL_NOT_OPENED);
        return;
    }
    hosted_states_forget(h, g->consumer);
    hosted_group_set(&c->group, g->group);
    if (g->state.len == 0)
        rewind_to_stream(h, c);
    if (g->advises)
        consumer_advise_action(c->engine, true, js_shard_now(h->shard));
    if (g->consumer_config->durable_name.len > 0 && !consumer_store_is_created(c->instance.state))
        when_saved(g, consumer_created_durably);
    else
        finish_goal(g, JS_GOAL_OPENED);
}

static void reconcile_consumer(struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    const struct hosted_consumer *c = hosted_consumer_find(h, g->consumer);
    const struct consumer_replica *r = consumer_replica_find(h, g->consumer);
    assert(g->want == JS_WANT_RUNNING || g->want == JS_WANT_UPDATED || g->want == JS_WANT_REMOVED);
    bool offered = hosted_states_is_offered(h, g->consumer);
    if (g->want == JS_WANT_REMOVED || g->replica != NULL)
        hosted_states_forget(h, g->consumer);
    if (!hosted_stream_is_open(h)) {
        fail(g, JS_GOAL_ABSENT, JS_ERR_STREAM_NOT_FOUND);
    } else if (offered && g->want == JS_WANT_RUNNING && g->replica == NULL && g->client == NULL) {
        finish_goal(g, JS_GOAL_UPDATED); /* This server's table may be outdated. */
    } else if (c == NULL && r == NULL && g->want != JS_WANT_RUNNING &&
               !(g->want == JS_WANT_REMOVED && (offered || hosted_consumer_failed_to_open(h, g->consumer)))) {
        fail(g, JS_GOAL_ABSENT, JS_ERR_CONSUMER_NOT_FOUND);
    } else if (g->want == JS_WANT_REMOVED) {
        g->led = c != NULL || r == NULL || !js_group_has_live_leader(r->member.group);
        if (c != NULL) {
            consumer_advise_action(c->engine, false, js_shard_now(h->shard));
            hold_backlog(g, c);
        }
        g->rc = remove_asset(g, g->why);
        confirm_removal(g);
    } else if (h->replica == NULL && !stream_sync_removals_blocking(h->engine, js_shard_now(h->shard))) {
        /* The consumer's start position must not depend on a removal that a failed write may still undo. */
        g->rc = stream_read_error(h->engine) != STORE_OK ? stream_read_error(h->engine) : STORE_WRITE_FAILED;
        fail_to_save(g, c != NULL ? JS_GOAL_FAILED : JS_GOAL_NOT_OPENED);
    } else {
        js_preload_offer(g->preload);
        regroup_consumer(g);
        if (g->replica != NULL)
            finish_goal(g, run_replicated(g));
        else if (hosted_consumer_find(h, g->consumer) != NULL) /* The regrouping may have started it. */
            update_r1_consumer(g, hosted_consumer_find(h, g->consumer));
        else
            open_r1_consumer(g);
    }
}

/* ---- the order of goals ---- */

static struct js_preload *preload_of(struct js_goal *g)
{
    if (g->preload == NULL && opens_consumer(g))
        g->preload = js_preload_consumer(g->stream, g->consumer, g->replica);
    return g->preload;
}

/* Returns true if the goal is in the stream's queue, and runs again when its wait has ended. */
static bool queue_if_blocked(struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    return hosted_stream_defer(h, &g->post) || (g->reopens && hosted_stream_await_groups(h, &g->post)) ||
           js_preload_await(preload_of(g), &g->post) || hosted_stream_throttle(h, &g->post);
}

void js_goal_reconcile(struct net_task *task, struct net_loop *)
{
    struct js_goal *g = CONTAINER_OF(task, struct js_goal, post);
    struct hosted_stream *h = g->stream;
    if (fail_if_stopped(g))
        return;
    if (queue_if_blocked(g)) {
        if (opens_consumer(g) && g->replica == NULL) /* Its pulls and acks wait, too. */
            hosted_consumer_prepare(h, g->consumer, g->consumer_config);
        return;
    }
    if (g->assigned)
        h->tasks.mark = g->mark;
    g->removal_failures = storage_removal_failures(g->shard->node->writer.storage);
    (g->consumer.len > 0 ? reconcile_consumer : reconcile_stream)(g);
    if (hosted_stream_is_open(h))
        hosted_stream_wake(h);
}

bool js_goal_look_ahead(struct net_task *task)
{
    return task->fn == js_goal_reconcile && preload_of(CONTAINER_OF(task, struct js_goal, post)) != NULL;
}
