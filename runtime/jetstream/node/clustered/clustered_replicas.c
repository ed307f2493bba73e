#include "jetstream/node/clustered/clustered_replicas.h"

#include "base/arena.h"
#include "jetstream/cluster/metagroup/group_builder.h"
#include "jetstream/config/document.h"
#include "jetstream/node/account.h"
#include "jetstream/node/checks.h"
#include "jetstream/node/clustered/clustered_reopen.h"
#include "jetstream/node/clustered/clustered_waiter.h"
#include "jetstream/node/hosted/consumer_instance.h"
#include "jetstream/node/hosted/hosted_consumer.h"
#include "jetstream/node/hosted/hosted_source.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "jetstream/node/hosted/task_queue.h"
#include "jetstream/node/node_state.h"
#include "jetstream/node/recovery/preload.h"
#include "jetstream/node/replica/consumer_replica.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/node/shard.h"
#include "jetstream/node/hosted/stream_goal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- orders ---- */

enum order_kind { MAKE, ALONE, END, MAKE_CONSUMER, END_CONSUMER, PROBE, CLOSE };

struct order {
    struct net_task post; /* first */
    enum order_kind kind;
    struct js_node *node;
    struct hosted_stream *stream;
    struct js_shard *shard;
    struct js_account *account;
    struct stream_config config;
    struct consumer_config consumer;
    slice consumer_name;
    int64_t created;
    bool replicated;
    bool founds;                /* the group's log begins with what is here */
    bool reset;                 /* what had its name has to go first, with all its files */
    enum js_removal_reason why; /* of END */
    bool writable;              /* the result of PROBE */
    uint64_t meta_index;        /* of the meta group's log, when it was given; 0: during a catch-up */
    struct replica_config replica;
    struct js_waiter *asked;    /* NULL: nobody waits */
    struct js_preload *preload; /* of the consumer that it creates; or NULL */
    struct stream_goal goal;    /* of a MAKE that opens the stream */
    struct arena *arena;
};

/* An order has a preload only while it is on the stream's loop. */
static void free_order(struct order *o)
{
    js_preload_end(&o->preload);
    stream_config_free(&o->config);
    consumer_config_free(&o->consumer);
    js_waiter_free(o->asked);
    arena_free(o->arena);
    free(o);
}

static void reply_to_client(struct order *o, const struct js_failure *why)
{
    if (o->asked != NULL && why != NULL)
        js_waiter_reply_result(o->asked, why, 0);
    else if (o->asked != NULL)
        js_waiter_reply_info(o->asked);
    o->asked = NULL;
}

/* ---- on the stream's loop ---- */

static void complain(const struct order *o, const char *what, const struct js_failure *why)
{
    const struct hosted_stream *h = o->stream;
    log_err(o->node->options.log, "JetStream could not %s '%.*s > %s%s%.*s': %s", what,
            LOG_SLICE(h->account->name), h->name, o->consumer_name.len > 0 ? " > " : "",
            (int)o->consumer_name.len, o->consumer_name.len > 0 ? (const char *)o->consumer_name.ptr : "",
            why->text);
}

static void finish(struct order *o);

static void stream_opened(struct stream_goal *g, enum stream_goal_result result)
{
    struct order *o = CONTAINER_OF(g, struct order, goal);
    struct hosted_stream *h = o->stream;
    o->asked = o->replica.waiter;
    if (result == STREAM_GOAL_STOPPED) {
        free_order(o);
        return;
    }
    if (result == STREAM_GOAL_REACHED) {
        hosted_stream_run(h);
        reply_to_client(o, NULL);
        hosted_stream_wake(h);
    } else {
        complain(o, "make", &g->failure);
        reply_to_client(o, &g->failure);
        if (o->replicated)
            js_replicas_reopen(h);
    }
    finish(o);
}

/* Opens the stream, and then finishes the order. */
static void make_stream(struct order *o)
{
    o->replica.waiter = o->asked;
    o->goal = (struct stream_goal){.stream = o->stream,
                                   .shard = o->shard,
                                   .config = &o->config,
                                   .created = o->created,
                                   .replica = o->replicated ? &o->replica : NULL,
                                   .done = stream_opened};
    stream_goal_reach(&o->goal);
}

/* [stream's loop] The API loop has dropped the stream's name. */
static void run_release(struct net_task *task, struct net_loop *l)
{
    struct order *o = (struct order *)task;
    (void)l;
    if (!o->shard->stopped) /* which releases them all */
        hosted_stream_release(o->stream);
    free_order(o);
}

static void probed(const struct order *o);

/* [API loop] A stream that has ended keeps its place while another one of its name is to have it. */
static void run_done(struct net_task *task, struct net_loop *l)
{
    struct order *o = (struct order *)task;
    struct hosted_stream *h = o->stream;
    (void)l;
    if (o->kind == MAKE)
        h->pending_creates--;
    if (o->kind == PROBE)
        probed(o);
    if (o->kind != END || h->pending_creates > 0 ||
        names_get(&o->account->streams, slice_str(h->name)) != h) {
        free_order(o);
        return;
    }
    names_take(&o->account->streams, slice_str(h->name));
    task->fn = run_release;
    net_post(o->shard->loop, task);
}

static void finish(struct order *o)
{
    JS_ASSERT_OWNER(o->shard);
    js_preload_end(&o->preload);
    o->stream->orders_done++;
    if (o->meta_index > o->stream->orders_index)
        o->stream->orders_index = o->meta_index;
    o->post.fn = run_done;
    net_post(o->node->api_loop, &o->post);
}

static void stream_changed(void *ctx, const struct js_failure *failure, uint64_t count)
{
    struct order *o = ctx;
    struct hosted_stream *h = o->stream;
    struct js_failure why = {0};
    (void)count;
    bool ok = failure == NULL;
    if (!ok)
        why = *failure;
    ok = ok && ((hosted_source_update(h, js_shard_now(h->shard)) && hosted_stream_subscribe(h)) ||
                js_fail(&why, JS_ERR_INSUFFICIENT_RESOURCES));
    if (!ok)
        complain(o, "change", &why);
    for (struct consumer_replica *r = h->consumer_replicas; ok && r != NULL; r = consumer_replica_next(r))
        consumer_replica_stream_updated(r);
    if (ok && h->replica != NULL && o->asked != NULL) {
        replica_add_waiter(h, o->asked);
        o->asked = NULL;
    }
    reply_to_client(o, ok ? NULL : &why);
    finish(o);
}

/* It joins the group that it has now, with its data when the others are to get that. false: it is on its way
 * out of another one. */
static bool regroup(struct order *o)
{
    struct hosted_stream *h = o->stream;
    struct js_failure why = {0};
    bool stays = o->replicated && h->replica != NULL && replica_is_in_group(h->replica, o->replica.group);
    if (stays && !o->replica.learner)
        replica_promote(h->replica);
    if (stays || (!o->replicated && h->replica == NULL))
        return true;
    if (o->replicated && !o->founds) { /* it was somewhere else meanwhile */
        js_replicas_reset(h);
        return true;
    }
    if (h->replica != NULL && !replica_release(h))
        return false;
    if (o->replicated && !replica_adopt(h, &o->replica, &why))
        complain(o, "share", &why);
    return true;
}

/* Does the update change more than where the stream runs? */
static bool changes_rules(const struct stream_config *old, const struct stream_config *next)
{
    struct stream_config moved = *next;
    moved.num_replicas = old->num_replicas;
    moved.placement = old->placement;
    moved.has_placement = old->has_placement;
    return !stream_config_equal(old, &moved);
}

/* It finishes the order. */
static void change_stream(struct order *o)
{
    struct codec_out meta = js_out();
    struct stream *engine = o->stream->engine;
    const struct js_failure none = {.error = JS_ERR_INSUFFICIENT_RESOURCES, .text = "insufficient resources"};
    if (o->stream->replica != NULL && changes_rules(stream_config(engine), &o->config))
        replica_updated(o->stream->replica, o->meta_index);
    stream_meta_write(&meta, stream_created(engine), &o->config);
    if (codec_out_ok(&meta))
        stream_update(engine, &o->config, codec_out_slice(&meta), stream_changed, o, js_shard_now(o->shard));
    else
        stream_changed(o, &none, 0);
    free(meta.ptr);
}

/* What runs of it here leaves a group that it is no longer of; and ends, when others know more by now. */
static void regroup_consumer(const struct order *o)
{
    struct hosted_stream *h = o->stream;
    struct js_failure why = {0};
    struct consumer_replica *r = consumer_replica_find(h, o->consumer_name);
    bool stays = r != NULL && o->replicated && consumer_replica_is_in_group(r, o->replica.group);
    if (stays && !o->replica.learner)
        consumer_replica_promote(r);
    if (stays)
        return;
    if (r != NULL && o->replicated && !o->founds)
        consumer_replica_close(r, true);
    else if (r != NULL && !consumer_replica_release(r, &why))
        complain(o, "keep", &why);
    struct hosted_consumer *c = hosted_consumer_find(h, o->consumer_name);
    if (c != NULL && o->replicated && !o->founds)
        hosted_consumer_close(c, CONSUMER_DELETED);
}

static struct hosted_consumer *open_alone(const struct order *o, struct js_failure *why)
{
    struct hosted_stream *h = o->stream;
    struct consumer_instance instance = {.state = NULL};
    int64_t wall = js_shard_wall(h->shard);
    if (consumer_instance_open(&instance, h, o->consumer_name, &o->consumer, o->created, why) &&
        consumer_instance_set_initial_state(&instance, o->replica.state, wall, why))
        return hosted_consumer_attach(h, o->consumer_name, &o->consumer, o->created, &instance, why);
    (void)consumer_instance_close(&instance, true, wall); /* it has told why */
    return NULL;
}

static void make_consumer(struct order *o)
{
    struct hosted_stream *h = o->stream;
    struct js_failure why = {0};
    regroup_consumer(o);
    struct hosted_consumer *c = hosted_consumer_find(h, o->consumer_name);
    struct consumer_replica *r = consumer_replica_find(h, o->consumer_name);
    bool is_new = c == NULL;
    if (o->replicated) {
        o->replica.waiter = o->asked;
        o->replica.meta_index = o->meta_index;
        if (r != NULL)
            consumer_replica_update(r, &o->consumer, &o->replica);
        if (r != NULL ||
            consumer_replica_open(h, o->consumer_name, &o->consumer, o->created, &o->replica, &why)) {
            o->asked = NULL;
            return;
        }
        complain(o, "make", &why);
        reply_to_client(o, &why);
        js_replicas_reopen(h);
        return;
    }
    bool ok = is_new ? (c = open_alone(o, &why)) != NULL : hosted_consumer_update(c, &o->consumer, &why);
    if (ok)
        hosted_group_set(&c->group, o->replica.group);
    if (!ok)
        complain(o, "make", &why);
    else if (is_new && o->asked != NULL)
        consumer_advise_action(c->engine, true, js_shard_now(h->shard));
    reply_to_client(o, ok ? NULL : &why);
}

static void end_consumer(struct order *o)
{
    struct hosted_consumer *c = hosted_consumer_find(o->stream, o->consumer_name);
    struct consumer_replica *r = consumer_replica_find(o->stream, o->consumer_name);
    if (c != NULL)
        consumer_advise_action(c->engine, false, js_shard_now(o->shard));
    bool leaderless = r != NULL && !js_group_has_live_leader(consumer_replica_group(r));
    if (r != NULL)
        consumer_replica_close(r, true);
    else if (c != NULL)
        hosted_consumer_close(c, CONSUMER_DELETED);
    if (c == NULL && !leaderless)
        return; /* who led it answers */
    if (o->asked != NULL)
        js_waiter_reply_result(o->asked, NULL, 0);
    o->asked = NULL;
}

/* Who leads it answers, or all when nobody does: the first answer counts. */
static void end_stream(struct order *o)
{
    struct hosted_stream *h = o->stream;
    const struct raft_group *g = h->replica == NULL ? NULL : replica_group(h->replica);
    bool answers = atomic_load(&h->leads) || g == NULL || !js_group_has_live_leader(g);
    struct js_failure why = {0};
    if (o->asked != NULL) /* Otherwise the replica moves or is reset, or the deletion is an old one. */
        hosted_consumers_advise_deleted(h);
    enum store_rc rc = js_remove_hosted(h, o->why);
    if (rc != STORE_OK)
        js_fail_text(&why, JS_ERR_STREAM_DELETE, "%s", store_rc_text(rc));
    if (o->asked != NULL && answers)
        js_waiter_reply_result(o->asked, rc == STORE_OK ? NULL : &why, 0);
    else
        js_waiter_free(o->asked);
    o->asked = NULL;
}

/* A store whose write has failed retries in store_maintain. It is only closed when all that it holds is safe.
 */
static bool is_writable(const struct order *o)
{
    const struct hosted_stream *h = o->stream;
    if (!hosted_stream_is_open(h))
        return true;
    struct store *store = stream_store(h->engine);
    return store_maintain(store, js_shard_wall(o->shard)) == STORE_OK && store_sync_now(store) == STORE_OK;
}

static struct js_preload *consumer_preload(struct order *o)
{
    if (o->preload == NULL)
        o->preload = js_preload_consumer(o->stream, o->consumer_name, &o->consumer, o->created,
                                         o->replicated ? &o->replica : NULL);
    return o->preload;
}

/* Returns true if the order is in the stream's queue, and runs again later. A stream that is reset or
 * reopened waits until its old Raft groups have released their files. */
static bool must_wait(struct order *o)
{
    struct hosted_stream *h = o->stream;
    return hosted_stream_defer(h, &o->post) ||
           (o->kind == MAKE && o->reset && hosted_stream_await_groups(h, &o->post)) ||
           (o->kind == MAKE_CONSUMER && js_preload_await(consumer_preload(o), &o->post)) ||
           ((o->kind == MAKE_CONSUMER || o->kind == END_CONSUMER) && hosted_stream_throttle(h, &o->post));
}

static void run_order(struct net_task *task, struct net_loop *l)
{
    struct order *o = (struct order *)task;
    struct hosted_stream *h = o->stream;
    (void)l;
    if (o->shard->stopped) {
        free_order(o);
        return;
    }
    if (must_wait(o)) {
        if (o->kind == MAKE_CONSUMER && !o->replicated)
            hosted_consumer_prepare(h, o->consumer_name, &o->consumer);
        return;
    }
    if ((o->kind == MAKE || o->kind == ALONE) && hosted_stream_is_open(h) && !regroup(o)) {
        hosted_stream_park(h, task);
        return;
    }
    if (o->kind == MAKE && hosted_stream_is_open(h)) {
        change_stream(o);
        hosted_stream_wake(h);
        return;
    }
    if (o->kind == MAKE && h->engine == NULL) {
        make_stream(o);
        return;
    }
    js_preload_offer(o->preload);
    if (o->kind == END)
        end_stream(o);
    else if (o->kind == PROBE)
        o->writable = is_writable(o);
    else if (o->kind == CLOSE)
        (void)hosted_stream_close(h, false); /* what was not saved comes from the log again */
    else if (o->kind == MAKE_CONSUMER && hosted_stream_is_open(h))
        make_consumer(o);
    else if (o->kind == END_CONSUMER && hosted_stream_is_open(h))
        end_consumer(o);
    if (hosted_stream_is_open(h))
        hosted_stream_wake(h);
    finish(o);
}

bool js_order_look_ahead(struct net_task *task)
{
    struct order *o = (struct order *)task;
    return task->fn == run_order && o->kind == MAKE_CONSUMER && consumer_preload(o) != NULL;
}

/* ---- orders, on the API loop ---- */

static void give(struct order *o)
{
    if (o == NULL)
        return;
    atomic_fetch_add(&o->stream->orders_posted, 1);
    o->post.fn = run_order;
    net_post(o->shard->loop, &o->post);
}

static struct order *new_order(struct js_node *n, struct js_account *a, enum order_kind kind,
                               struct hosted_stream *h)
{
    struct order *o = calloc(1, sizeof *o);
    if (o == NULL || (o->arena = arena_new(0)) == NULL) {
        free(o);
        log_err(n->options.log, "out of memory for this server's assignments");
        return NULL;
    }
    o->kind = kind;
    o->meta_index = n->clustered->staging ? 0 : n->clustered->applied;
    o->node = n;
    o->account = a;
    o->stream = h;
    o->shard = h->shard;
    return o;
}

/* Returns a waiter for the client that made the request, or NULL if the assignment names none. */
static struct js_waiter *asker(struct js_node *n, slice account, const struct client_info *client,
                               slice subject, slice reply, slice consumer)
{
    struct codec_out json = js_out();
    struct codec_json_writer w = codec_json_writer_on(&json);
    if (subject.len == 0)
        return NULL;
    codec_json_write(&w, &client_info_table, client);
    struct js_waiter *a = js_waiter_new(n, account, subject, reply,
                                        codec_out_ok(&json) ? codec_out_slice(&json) : SLICE_EMPTY, consumer);
    free(json.ptr);
    return a;
}

/* `predates_start`: a server that has lost its disk gets old assignments from the meta group's log again. Its
 * empty log is then a loss, and its vote must not elect a replica that lacks committed entries.
 * `restores`: the assignment creates the stream from a backup. Only then is a learner's group new; any
 * other learner may have been a member, and voted, before. */
static bool describe_replica(struct order *o, const struct asset_group *g, slice sync, bool fresh,
                             bool predates_start, bool restores)
{
    char text[9];
    raft_id_text(js_cluster_self(o->node->cluster), text);
    slice self = slice_make(text, 8);
    struct codec_json_strings me = {.count = 1, .items = &self};
    bool sole = group_founder(g, self);
    const struct codec_json_strings *peers = sole ? &me : &g->peers;
    bool lingers = group_lingers(g, self);
    raft_id *ids = arena_array(o->arena, peers->count + lingers, sizeof *ids);
    for (size_t i = 0; ids != NULL && i < peers->count; i++) {
        if (peers->items[i].len != 8)
            return false;
        ids[i] = raft_id_of((const char *)peers->items[i].ptr);
    }
    if (ids != NULL && lingers)
        ids[peers->count] = js_cluster_self(o->node->cluster);
    bool is_new = sole || (fresh && !predates_start); /* whatever a sole founder has, nobody else has more */
    bool learner = !sole && !lingers && group_learner(g, self, !fresh);
    o->replicated = group_has_log(g);
    o->founds = sole || (g->scale_up && !g->has_desired && slice_eq(g->preferred, self));
    o->replica = (struct replica_config){
        .group = arena_copy(o->arena, g->name),
        .peers = ids,
        .peer_count = peers->count + lingers,
        .memory = g->store == STORE_MEMORY,
        .fresh = is_new && (restores || !learner),
        .preferred = is_new && slice_eq(g->has_desired ? g->desired.preferred : g->preferred, self),
        .learner = learner,
        .sync = arena_copy(o->arena, sync)};
    return !arena_failed(o->arena);
}

static struct hosted_stream *add_stream(struct js_node *n, struct js_account *a, slice name)
{
    struct hosted_stream *h = hosted_stream_new(js_node_next_shard(n), a, name);
    if (h == NULL)
        return NULL;
    if (names_put(&a->streams, slice_str(h->name), h))
        return h;
    hosted_stream_release(h);
    return NULL;
}

/* A move that is called back has an answer of its own; a step on its way was asked for by nobody. */
static struct js_waiter *stream_asker(struct js_account *a, const struct stream_assignment *s,
                                      const struct stream_assignment *old)
{
    char back[JS_NAME_MAX + 40];
    bool called_back = s->group.has_desired && s->group.desired.cancel_move;
    if (old != NULL && slice_eq(old->reply, s->reply))
        return NULL;
    int n = snprintf(back, sizeof back, "$JS.API.STREAM.CANCEL_MOVE.%.*s", LOG_SLICE(s->config.name));
    return asker(a->node, a->account->name, &s->client,
                 called_back ? slice_make(back, (size_t)n) : s->subject, s->reply, SLICE_EMPTY);
}

/* `fresh`: it was assigned just now, in place of `old`. Otherwise it is recovered or reset here. */
static void order_stream(struct js_node *n, struct js_account *a, const struct stream_assignment *s,
                         const struct stream_assignment *old, bool fresh, bool reset)
{
    struct hosted_stream *h = names_get(&a->streams, s->config.name);
    if (h == NULL)
        h = add_stream(n, a, s->config.name);
    struct order *o = h == NULL ? NULL : new_order(n, a, MAKE, h);
    if (o == NULL)
        return;
    o->created = js_time_ns(s->created);
    o->reset = reset;
    if (fresh && s->restore_state.len == 0) /* else who gets the backup answers */
        o->asked = stream_asker(a, s, old);
    if (!stream_assignment_config(s, &o->config) ||
        !describe_replica(o, &s->group, s->sync, fresh, s->predates_start,
                          old == NULL && s->restore_state.len > 0 && !s->group.has_desired)) {
        log_err(n->options.log, "the assignment of stream '%.*s' cannot be applied",
                LOG_SLICE(s->config.name));
        free_order(o);
        return;
    }
    const struct asset_stream *known =
        fresh || s->config.retention == RETENTION_LIMITS
            ? NULL
            : meta_engine_stream(n->clustered->table, a->account->name, s->config.name);
    o->replica.consumers = known == NULL ? 0 : known->consumers.count;
    h->pending_creates++;
    give(o);
}

static void order_end(struct js_node *n, struct js_account *a, slice stream, enum js_removal_reason why,
                      struct js_waiter *asked)
{
    struct hosted_stream *h = names_get(&a->streams, stream);
    struct order *o = h == NULL ? NULL : new_order(n, a, END, h);
    if (o == NULL) {
        js_waiter_free(asked);
        return;
    }
    o->why = why;
    o->asked = asked;
    give(o);
}

void js_replicas_stream(struct js_clustered *c, const struct meta_change *m, enum js_removal_reason why)
{
    JS_ASSERT_API_LOOP(c->node);
    struct js_account *a = js_account_find(c->node, m->account);
    const struct stream_assignment *s = m->stream;
    if (a == NULL || a->state != JS_ACCOUNT_ON)
        return;
    if (m->effect == META_RUN) {
        order_stream(c->node, a, s, m->old_stream, !s->recovered, false);
        return;
    }
    order_end(c->node, a, s->config.name, why,
              m->effect == META_REMOVED && !s->recovered
                  ? asker(c->node, m->account, &s->client, s->subject, s->reply, SLICE_EMPTY)
                  : NULL);
}

void js_replicas_leave_group(struct js_account *a, slice stream)
{
    JS_ASSERT_API_LOOP(a->node);
    struct hosted_stream *h = names_get(&a->streams, stream);
    if (h != NULL)
        give(new_order(a->node, a, ALONE, h));
}

static void order_consumer(struct js_clustered *c, const struct meta_change *m, bool reset)
{
    const struct consumer_assignment *k = m->consumer;
    struct js_node *n = c->node;
    struct js_account *a = js_account_find(n, m->account);
    struct hosted_stream *h = a == NULL ? NULL : names_get(&a->streams, m->stream->config.name);
    bool make = m->effect == META_RUN, fresh = !m->consumer->recovered && !reset;
    struct order *o = h == NULL ? NULL : new_order(n, a, make ? MAKE_CONSUMER : END_CONSUMER, h);
    if (o == NULL)
        return;
    o->created = js_time_ns(k->created);
    o->consumer_name = arena_copy(o->arena, k->name);
    bool step = make && m->old_consumer != NULL && slice_eq(m->old_consumer->reply, k->reply);
    if (fresh && !step && (make || m->effect == META_REMOVED))
        o->asked = asker(n, m->account, &k->client, k->subject, k->reply, k->name);
    if (arena_failed(o->arena) ||
        (make && (!consumer_config_copy(&o->consumer, &k->config) ||
                  !describe_replica(o, &k->group, SLICE_EMPTY, fresh, k->predates_start, false)))) {
        log_err(n->options.log, "out of memory for consumer '%.*s'", LOG_SLICE(k->name));
        free_order(o);
        return;
    }
    o->replica.state = arena_copy(o->arena, k->state);
    o->founds |= k->state.len > 0; /* each of them begins with the same */
    give(o);
}

void js_replicas_consumer(struct js_clustered *c, const struct meta_change *m)
{
    JS_ASSERT_API_LOOP(c->node);
    order_consumer(c, m, false);
}

/* ---- resetting and reopening a stream ---- */

static bool runs_here(const struct js_clustered *c, const struct asset_group *g)
{
    return asset_group_has(g, slice_str(c->self)) || group_lingers(g, slice_str(c->self));
}

/* Orders the stream and its consumers again, after an order that closes them. If that has removed the files,
 * a consumer without other replicas has lost its state, and is only back when the server starts. */
static void again(struct js_clustered *c, struct js_account *a, const struct asset_stream *s, bool files_kept)
{
    order_stream(a->node, a, s->now, NULL, false, true);
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct asset_consumer *k = s->consumers.items[i].value;
        const struct meta_change m = {
            .effect = META_RUN, .account = s->account, .stream = s->now, .consumer = k->now};
        if (k->stopped == NULL && (files_kept || k->now->group.peers.count > 1) &&
            runs_here(c, &k->now->group))
            order_consumer(c, &m, true);
    }
}

/* The stream's assignment, if this server is to have one of its replicas. */
static const struct asset_stream *assigned_here(const struct js_account *a, slice stream)
{
    const struct js_clustered *c = a->node->clustered;
    const struct asset_stream *s =
        c->ended || a->state != JS_ACCOUNT_ON ? NULL : meta_engine_stream(c->table, a->account->name, stream);
    return s != NULL && s->now != NULL && s->stopped == NULL && runs_here(c, &s->now->group) ? s : NULL;
}

void js_replicas_probe(struct js_account *a, slice stream)
{
    JS_ASSERT_API_LOOP(a->node);
    struct hosted_stream *h = names_get(&a->streams, stream);
    if (h != NULL && assigned_here(a, stream) != NULL)
        give(new_order(a->node, a, PROBE, h));
}

static void probed(const struct order *o)
{
    struct js_clustered *c = o->node->clustered;
    slice name = slice_str(o->stream->name);
    const struct asset_stream *s = assigned_here(o->account, name);
    if (s == NULL || !group_has_log(&s->now->group) || names_get(&o->account->streams, name) != o->stream)
        return;
    if (!o->writable) {
        js_reopen_schedule(c, o->account, name, false);
        return;
    }
    log_inf(o->node->options.log, "JetStream cluster stream '%.*s > %.*s' is opened again",
            LOG_SLICE(s->account), LOG_SLICE(name));
    give(new_order(o->node, o->account, CLOSE, o->stream));
    again(c, o->account, s, true);
}

struct reset {
    struct net_task post; /* first */
    bool keep_files;
    struct js_account *account;
    char stream[JS_NAME_MAX + 1];
};

/* [API loop] */
static void run_again(struct net_task *task, struct net_loop *l)
{
    struct reset *g = (struct reset *)task;
    struct js_account *a = g->account;
    struct js_clustered *c = a->node->clustered;
    const struct asset_stream *s =
        c->ended ? NULL : meta_engine_stream(c->table, a->account->name, slice_str(g->stream));
    (void)l;
    if (s != NULL && s->now != NULL && g->keep_files) {
        js_reopen_schedule(c, a, s->name, true);
    } else if (s != NULL && s->now != NULL) {
        order_end(a->node, a, s->name, JS_REMOVAL_DIVERGED, NULL);
        again(c, a, s, false);
    }
    free(g);
}

static void post_again(struct hosted_stream *h, bool keep_files)
{
    JS_ASSERT_OWNER(h->shard);
    struct reset *g = calloc(1, sizeof *g);
    if (g == NULL) {
        log_err(h->shard->node->options.log, "out of memory: stream %s is not reset", h->name);
        return;
    }
    *g = (struct reset){.post = {.fn = run_again}, .keep_files = keep_files, .account = h->js_account};
    memcpy(g->stream, h->name, sizeof g->stream);
    net_post(h->shard->node->api_loop, &g->post);
}

void js_replicas_reset(struct hosted_stream *h)
{
    post_again(h, false);
}

void js_replicas_reopen(struct hosted_stream *h)
{
    post_again(h, true);
}
